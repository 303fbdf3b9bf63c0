//! Plans the faults of a round, and causes them.

use std::fs;
use std::path::{Path, PathBuf};
use std::process::{Child, Command};
use std::thread;
use std::time::{Duration, Instant};

use fastrand::Rng;

use super::record::record;
use super::{PATIENCE, grpc};
use crate::cluster::lan::{Lan, output};
use crate::disk_full::SmallDisk;
use crate::wait::wait_until;

/// A fault, with the numbers of the members that it hits.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum Fault {
    Kill(usize),
    Stall(usize),
    FullDisk(usize),
    HangingDisk(usize),
    /// The member restarts with the data that it had before the previous episode. This only happens while all members
    /// agree. At other times it could destroy a copy that an acknowledgement relies on, which no cluster survives.
    OldDisk(usize),
    SlowLink {
        to: usize,
        kbit: u32,
    },
    Cut(usize, usize),
    OneWayCut(usize, usize),
}

impl Fault {
    /// Returns one fault of each kind, at random places.
    fn each_kind(rng: &mut Rng) -> [Self; 8] {
        let mut members = [0, 1, 2];
        rng.shuffle(&mut members);
        let [a, b, c] = members;
        [
            Self::Kill(a),
            Self::FullDisk(b),
            Self::OneWayCut(a, c),
            Self::SlowLink { to: c, kbit: 250 << rng.u32(..6) },
            Self::OldDisk(a),
            Self::Stall(b),
            Self::HangingDisk(c),
            Self::Cut(a, b),
        ]
    }

    /// Whether this fault keeps two members from being a fit majority.
    pub(super) fn breaks(self, pair: [usize; 2]) -> bool {
        match self {
            Self::Kill(a) | Self::Stall(a) | Self::FullDisk(a) | Self::HangingDisk(a) => pair.contains(&a),
            Self::Cut(a, b) | Self::OneWayCut(a, b) => pair.contains(&a) && pair.contains(&b),
            Self::OldDisk(_) | Self::SlowLink { .. } => false,
        }
    }

    /// Names what this fault takes hold of. Two faults of an episode never share it.
    fn target(self) -> (&'static str, usize) {
        match self {
            Self::Kill(a) | Self::Stall(a) | Self::FullDisk(a) | Self::HangingDisk(a) => ("process", a),
            Self::Cut(a, b) | Self::OneWayCut(a, b) => ("link", a + b),
            Self::SlowLink { to, .. } => ("port", to),
            Self::OldDisk(_) => ("the past", 0),
        }
    }
}

/// Faults that overlap. Each begins in the first sixth of the episode and ends in the last one.
pub(super) struct Episode {
    faults: Vec<Fault>,
    /// The times in milliseconds at which a fault begins (`true`) or ends, in order.
    steps: Vec<(u64, Fault, bool)>,
}

impl Episode {
    fn new(faults: &[Fault], seconds: u64, rng: &mut Rng) -> Self {
        let (length, mut steps) = (seconds * 1_000, Vec::new());
        for fault in faults {
            steps.push((rng.u64(500..length / 6), *fault, true));
            steps.push((length - rng.u64(..length / 6), *fault, false));
        }
        steps.sort_by_key(|step| step.0);
        Self { faults: faults.to_vec(), steps }
    }

    /// Returns an episode without faults, in which the clients connect.
    fn quiet() -> Self {
        Self { faults: Vec::new(), steps: Vec::new() }
    }

    pub(super) fn short_round(rng: &mut Rng) -> Vec<Self> {
        let faults = Fault::each_kind(rng);
        vec![Self::quiet(), Self::new(&faults[..4], 10, rng), Self::new(&faults[4..], 10, rng)]
    }

    pub(super) fn long_round(rng: &mut Rng) -> Vec<Self> {
        let mut lengths = [rng.u64(4..10), rng.u64(10..30), rng.u64(50..65)];
        rng.shuffle(&mut lengths);
        let mut episodes = vec![Self::quiet()];
        for seconds in lengths {
            let mut faults: Vec<_> = (0..rng.u32(1..=4)).map(|_| Fault::each_kind(rng)[rng.usize(..8)]).collect();
            faults.sort_by_key(|fault| fault.target());
            faults.dedup_by_key(|fault| fault.target());
            episodes.push(Self::new(&faults, seconds, rng));
        }
        episodes
    }

    pub(super) fn faults(&self) -> &[Fault] {
        &self.faults
    }
}

/// Fails if this machine can't cause all faults.
pub(super) fn check_tools() -> Result<(), String> {
    let slow = "--net tc qdisc add dev lo root tbf rate 1mbit burst 8kb latency 1ms";
    output("unshare", &slow.split(' ').collect::<Vec<_>>())?;
    output("strace", &["-e", "inject=fsync:delay_enter=1s", "true"])?;
    SmallDisk::of_mib(16).map(drop)
}

/// Delays every sync of a process until this value is dropped.
struct Tracer(Child);

impl Tracer {
    fn attach(pid: u32) -> Self {
        let calls = "fdatasync,fsync,sync_file_range";
        let arguments = format!("-p {pid} -f -qq -o /dev/null -e trace={calls} -e inject={calls}:delay_enter=100s");
        Self(Command::new("strace").args(arguments.split(' ')).spawn().expect("strace starts"))
    }
}

impl Drop for Tracer {
    fn drop(&mut self) {
        if let Ok(Some(status)) = self.0.try_wait() {
            return record().find("strace has ended early", &[status.to_string()]);
        }
        let _ = self.0.kill();
        let _ = self.0.wait();
    }
}

/// Three members with their network and their disks. The fields are dropped in this order.
pub(super) struct Machines {
    tracers: [Option<Tracer>; 3],
    pub(super) lan: Lan,
    disks: [SmallDisk; 3],
}

/// A process takes a moment to stop, so a file may vanish during the first attempt.
fn replace_folder(from: &Path, to: &Path) {
    wait_until(PATIENCE, "a copy of a data folder", || {
        if to.exists() {
            fs::remove_dir_all(to).expect("a removed folder");
        }
        output("cp", &["-a", &from.to_string_lossy(), &to.to_string_lossy()]).map(drop)
    });
}

impl Machines {
    pub(super) fn start() -> Self {
        let disks = [(); 3].map(|()| SmallDisk::of_mib(16).expect("a small disk"));
        let mut machines = Self { tracers: [None, None, None], lan: Lan::stopped(""), disks };
        for number in 0..3 {
            let server = &mut machines.lan.trio.servers[number];
            machines.disks[number].hold_data_of(server);
            server.set_variable("NACRE_GRPC_PORT", &grpc::port(server.address()).to_string());
            std::env::var("NACRE_CHAOS_PROGRAM").iter().for_each(|program| server.set_program(program));
        }
        machines.lan.trio.start_again(&[0, 1, 2]);
        machines
    }

    /// Returns the data folder of a member and the place of its older copy.
    fn folders(&self, number: usize) -> (PathBuf, PathBuf) {
        (self.disks[number].path().join("data"), self.lan.trio.servers[number].home().join("older"))
    }

    /// Lets the clients make changes while the faults come and go. The cluster must be at rest.
    pub(super) fn play(&mut self, episode: &Episode) {
        for number in 0..3 {
            let (data, older) = self.folders(number);
            let server = &mut self.lan.trio.servers[number];
            if episode.faults.contains(&Fault::OldDisk(number)) {
                server.kill9();
                replace_folder(&older, &data);
                server.spawn();
            } else {
                server.signal("STOP");
                replace_folder(&data, &older);
                server.signal("CONT");
            }
        }
        record().allows_changes = true;
        thread::sleep(Duration::from_secs(1));
        let began = Instant::now();
        for &(at_ms, fault, begins) in &episode.steps {
            thread::sleep(Duration::from_millis(at_ms).saturating_sub(began.elapsed()));
            record().note(&format!("{fault:?} {}", if begins { "begins" } else { "ends" }));
            if begins { self.begin(fault) } else { self.end(fault) }
        }
        record().allows_changes = false;
        record().forget_lists();
    }

    fn begin(&mut self, fault: Fault) {
        record().faults.push(fault);
        let servers = &mut self.lan.trio.servers;
        match fault {
            Fault::Kill(a) => servers[a].kill9(),
            Fault::Stall(a) => servers[a].signal("STOP"),
            Fault::FullDisk(a) => self.disks[a].fill(),
            Fault::HangingDisk(a) => self.tracers[a] = Some(Tracer::attach(servers[a].pid())),
            Fault::OldDisk(_) => {}
            Fault::SlowLink { to, kbit } => self.lan.limit_rate(to, Some(kbit)),
            Fault::OneWayCut(a, b) => self.lan.cut(&[(a, b)]),
            Fault::Cut(a, b) => self.lan.cut(&[(a, b), (b, a)]),
        }
    }

    fn end(&mut self, fault: Fault) {
        let servers = &mut self.lan.trio.servers;
        match fault {
            Fault::Kill(a) => servers[a].spawn(),
            Fault::Stall(a) => servers[a].signal("CONT"),
            Fault::FullDisk(a) => self.disks[a].empty(),
            Fault::HangingDisk(a) => self.tracers[a] = None,
            Fault::OldDisk(_) => {}
            Fault::SlowLink { to, .. } => self.lan.limit_rate(to, None),
            Fault::OneWayCut(a, b) => self.lan.reconnect(&[(a, b)]),
            Fault::Cut(a, b) => self.lan.reconnect(&[(a, b), (b, a)]),
        }
        record().faults.retain(|other| *other != fault);
    }
}
