//! Plays one schedule: starts the nodes and their clients, and causes the faults.

use std::net::{Ipv4Addr, SocketAddr, TcpListener};
use std::panic::{AssertUnwindSafe, catch_unwind};
use std::thread;
use std::time::Duration;

use fastrand::Rng;

use crate::client::Client;
use crate::episodes::MEMBERS;
use crate::history::{Act, Answer, Complaint, End, Fault, Group, History, MAX_DOWNTIME_MS, MEMBER_LOST_MS, Spelling};
use crate::lan::{RemoteMachine, State};
use crate::machine::Machine;
use crate::roster::Roster;
use crate::schedule::{Habit, Planned, REMOTE, Schedule};
use crate::server::{Server, settled, tested_program, write_members};
use crate::stage::{SERVICE, Seat, Stage};
use crate::transports::{Failure, Http, PASSWORD, SHORT_PATIENCE, parse};
use crate::wait::wait_for_ok;
use crate::{firewall, readers, records, rehearsals, starvation, writers};

/// A start or a stop that takes longer than this hangs.
const PATIENCE: Duration = Duration::from_secs(20);
/// The first fault waits this many ms, so that the set-up is durable in every mode.
const WARM_UP_MS: u64 = 2_000;

/// A node notices within this many ms that a file of its log is gone, and writes its data again.
const REWRITE_MS: u64 = 3_000;
const MONITOR_PERIOD_MS: u64 = 2_000;

pub(crate) struct Run {
    pub(crate) history: History,
    /// Why the run can't be judged.
    pub(crate) starvation: Option<String>,
    /// The output of the nodes.
    pub(crate) log: String,
}

/// A node with its machine.
struct Node {
    server: Server,
    machine: Machine,
    clock_offset_s: i64,
    rng: Rng,
    /// What its list names, and how.
    listed: Group,
    spelling: Spelling,
}

fn properties(schedule: &Schedule) -> String {
    let durability = format!("{:?}", schedule.durability).to_lowercase();
    let compaction =
        if schedule.compacts { "nacre.store.compact-min-bytes=4096\nnacre.store.compact-factor=2" } else { "" };
    // The steps of the clock must not end the token.
    let auth = format!(
        "nacos.core.auth.enabled=true\nnacre.auth.admin.password={PASSWORD}\n\
         nacos.core.auth.default.token.expire.seconds=10000000"
    );
    let auth = if schedule.has_auth { &auth } else { "nacos.core.auth.enabled=false" };
    format!(
        "nacre.store.durability={durability}\nnacre.restore.max-downtime-ms={MAX_DOWNTIME_MS}\n\
         nacre.grpc.member-lost-ms={MEMBER_LOST_MS}\n\
         nacre.grpc.override-ms=600000\n{compaction}\n{auth}\n"
    )
}

/// `old_program` is that of the last release.
pub(crate) fn play(schedule: &Schedule, old_program: Option<&str>) -> Run {
    let mut nodes: Vec<_> = (0..schedule.nodes).map(|_| Node::new(schedule)).collect();
    if let Some(old) = schedule.old_member {
        nodes[old].server.set_program(old_program.expect("the last release"));
    }
    let locally = |server: &Server| match server.address() {
        any if any.ip().is_unspecified() => SocketAddr::from((Ipv4Addr::LOCALHOST, any.port())),
        own => own,
    };
    let ports = nodes.iter_mut().map(|node| (locally(&node.server), node.server.enable_grpc())).collect();
    let stage = &Stage::new(schedule, ports);
    let anchor = set_up(stage, &mut nodes);
    let data = &nodes[0].machine.data();
    let slack_ms = thread::scope(|scope| {
        for (subject, role) in schedule.roles.iter().enumerate() {
            if matches!(role.habit, Habit::Batched | Habit::Fainting) {
                continue;
            }
            scope.spawn(move || match stage.machine_of(subject) {
                Some(machine) => writers::own_remotely(stage, subject, machine),
                None if role.habit == Habit::Reloading => writers::own_and_reload(stage, subject),
                None => writers::own(stage, subject),
            });
            if role.habit == Habit::Sharing && schedule.old_member.is_none() {
                scope.spawn(move || writers::visit(stage, subject));
            }
        }
        for node in 0..schedule.nodes {
            for (namespace, reader) in
                schedule.namespaces().iter().flat_map(|one| readers::READERS.map(|reader| (one, reader)))
            {
                scope.spawn(move || readers::repeat(stage.at(node).within(namespace), reader));
            }
        }
        if schedule.nodes == 1 {
            scope.spawn(move || rehearsals::operate(stage, data, &|| Server::prepared(&[], &properties(schedule))));
        }
        if schedule.has_monitor {
            scope.spawn(|| monitor(stage.at(0)));
        }
        scope.spawn(|| writers::operate(stage));
        if schedule.old_member.is_none() {
            scope.spawn(|| writers::maintain(stage));
        }
        scope.spawn(|| {
            while stage.wait(1_000) {
                while anchor.accept().is_ok() {}
            }
        });
        let watch = scope.spawn(|| starvation::watch(stage));
        // The harness panics if a node doesn't start or stop. The other threads have to end then too.
        if let Err(panic) = catch_unwind(AssertUnwindSafe(|| follow(stage, &mut nodes))) {
            stage.at(0).complain(stage.now_ms(), Complaint::Broken(panic.downcast_ref().cloned().unwrap_or_default()));
            stage.begin_calm(0);
        }
        nodes.iter_mut().for_each(|node| node.server.kill9());
        watch.join().expect("the watch doesn't panic")
    });
    let history = History { slack_ms: *slack_ms.as_ref().unwrap_or(&0), ..stage.history.lock().clone() };
    let logs = nodes.iter().enumerate().map(|(number, node)| format!("== node {number}\n{}", node.server.whole_log()));
    Run { history, starvation: slack_ms.err(), log: logs.collect() }
}

fn addresses(stage: &Stage<'_>, members: Group) -> Vec<SocketAddr> {
    members.nodes().map(|node| stage.at(node).http).collect()
}

/// Returns the host of a member as a list names it.
fn host(member: SocketAddr, spelling: Spelling) -> String {
    match spelling {
        Spelling::Address => member.ip().to_string(),
        Spelling::ShortName => format!("node-{}", member.port()),
        Spelling::FullName => format!("node-{}.nacre.test", member.port()),
    }
}

/// Starts the nodes, and returns the open port of the anchor.
fn set_up(stage: &Stage<'_>, nodes: &mut [Node]) -> TcpListener {
    let count = nodes.len().min(MEMBERS);
    let nodes = &mut nodes[..count];
    let members = (count > 1).then(|| addresses(stage, Group::of(0..count)));
    for (number, node) in nodes.iter_mut().enumerate() {
        if let Some(members) = &members {
            let spellings = [Spelling::Address, Spelling::FullName, Spelling::ShortName];
            let lines = members.iter().map(|member| spellings.map(|spelling| host(*member, spelling)).join(" ") + "\n");
            node.machine.add_hosts(&lines.collect::<String>());
            node.write_list(stage, Group::of(0..count));
        }
        node.suffer(stage.at(number), Fault::Start);
    }
    if let Some(members) = members {
        settled(&members);
    }
    let anchor = TcpListener::bind(("127.0.0.1", stage.anchor.number)).expect("a free port");
    anchor.set_nonblocking(true).expect("an open socket");
    let instance = [
        ("serviceName", format!("G@@{SERVICE}")),
        ("ip", "127.0.0.1".into()),
        ("port", stage.anchor.number.to_string()),
        ("ephemeral", "false".into()),
    ];
    for node in 0..nodes.len() {
        for seat in stage.schedule.namespaces().iter().map(|namespace| stage.at(node).within(namespace)) {
            let mut http = Http::of_operator(seat, PATIENCE);
            if seat.namespace == REMOTE {
                create_unprotected(&mut http);
            } else {
                http.call("POST", "/ns/instance", &instance).expect("a first instance");
            }
        }
    }
    if stage.schedule.has_auth {
        records::set_up(&mut Http::of_operator(stage.at(0), PATIENCE)).expect("a user with a role");
    }
    stage.history.lock().begin_ms = stage.now_ms();
    anchor
}

/// Creates the service with a protect threshold that is never reached. An anchor would keep an isolation from counting.
fn create_unprotected(http: &mut Http) {
    let service = ("serviceName", format!("G@@{SERVICE}"));
    http.call("POST", "/ns/service", &[service.clone(), ("protectThreshold", "-1".into())]).expect("a service");
    let cluster = [
        ("clusterName", "DEFAULT"),
        ("checkPort", "80"),
        ("useInstancePort4Check", "true"),
        ("healthChecker", r#"{"type":"TCP"}"#),
    ];
    let pairs: Vec<_> = cluster.into_iter().map(|(name, value)| (name, value.to_owned())).chain([service]).collect();
    http.call("PUT", "/ns/cluster", &pairs).expect("a cluster");
}

/// Causes a fault of the other machines, and records what it means for their clients.
fn silence(seat: Seat<'_>, fault: Fault) {
    let stage = seat.stage;
    let from = stage.now_ms();
    let is_hit = |number: usize| match fault {
        Fault::PowerOff | Fault::PowerOn => number == 0,
        Fault::LinkDown | Fault::LinkUp => number == 1,
        _ => true,
    };
    for (number, machine) in stage.machines.iter().enumerate().filter(|(number, _)| is_hit(*number)) {
        let [before, after] = machine.change(|state| {
            match fault {
                Fault::PowerOff => state.is_off = true,
                Fault::PowerOn => *state = State { is_off: false, boots: state.boots + 1, ..*state },
                Fault::LinkDown | Fault::LinkUp => state.is_unlinked = fault == Fault::LinkDown,
                Fault::Reject | Fault::Admit => state.rejects = fault == Fault::Reject,
                _ => state.is_unreachable = fault == Fault::Unplug,
            }
            state.cuts += u32::from(matches!(fault, Fault::Unplug | Fault::LinkDown | Fault::Reject));
        });
        let act = match fault {
            Fault::PowerOff => Act::Vanished,
            _ if before.is_dark() == after.is_dark() => continue,
            Fault::Unplug => Act::Unheard,
            Fault::LinkDown => Act::Unlinked,
            _ => Act::Reachable,
        };
        let roles = stage.schedule.roles.iter().enumerate();
        roles
            .filter(|(_, role)| role.habit == Habit::Remote(number))
            .for_each(|(at, _)| seat.record(at, from, act.clone()));
    }
}

/// Plays a kubelet and a Prometheus beside the node, which reach it even when it has lost its network.
fn monitor(mut seat: Seat<'_>) {
    let neighbour = RemoteMachine::new();
    neighbour.enter();
    seat.http.set_ip(neighbour.gateway().into());
    while seat.stage.wait(MONITOR_PERIOD_MS) {
        for path in ["/nacos/v1/console/health/readiness", "/nacos/actuator/prometheus", "/nacos/prometheus"] {
            // Only the requests matter here. The readers check that the node answers.
            let _ = Client::with_timeout(seat.http, SHORT_PATIENCE).send("GET", path, &[], None);
        }
    }
}

fn follow(stage: &Stage<'_>, nodes: &mut [Node]) {
    stage.wait(WARM_UP_MS);
    for Planned { wait_ms, node, fault } in &stage.schedule.faults {
        stage.wait(*wait_ms);
        nodes[*node].suffer(stage.at(*node), *fault);
    }
    stage.begin_calm(stage.schedule.calm_ms);
    stage.wait(stage.schedule.calm_ms);
    let members = Roster::of(&stage.history.lock()).members(stage.now_ms());
    if nodes.len() > 1 {
        // A member doesn't call the cluster settled while its own list is wrong.
        members.nodes().for_each(|node| nodes[node].write_list(stage, members));
        settled(&addresses(stage, members));
    }
}

impl Node {
    fn new(schedule: &Schedule) -> Self {
        let machine = Machine::new().expect("a machine");
        let mut server = Server::prepared(&[], &properties(schedule));
        // These are the networks of the other machines. No packet can leave the namespace of this test.
        server.set_variable("NACRE_HEALTH_ALLOW_NETWORKS", "127.0.0.0/8,10.77.0.0/16,10.78.0.0/16");
        let address =
            if schedule.nodes == 1 { Ipv4Addr::UNSPECIFIED } else { firewall::add_member(server.address().port()) };
        machine.host_at(&mut server, address);
        let rng = Rng::with_seed(schedule.seed);
        Self { server, machine, clock_offset_s: 0, rng, listed: Group(0), spelling: Spelling::Address }
    }

    fn write_list(&mut self, stage: &Stage<'_>, members: Group) {
        self.listed = members;
        let entry = |member: SocketAddr| format!("{}:{}", host(member, self.spelling), member.port());
        write_members(&self.server, addresses(stage, members).into_iter().map(entry));
    }

    fn suffer(&mut self, seat: Seat<'_>, fault: Fault) {
        let stage = seat.stage;
        assert_eq!(self.server.ended(), None, "the node has ended by itself");
        let needs_disk = matches!(fault, Fault::End(End::PowerCut) | Fault::BlockedStart | Fault::LoseFile);
        let _disk = needs_disk.then(|| stage.disk.lock());
        let from = stage.now_ms();
        let mut has_served = false;
        match fault {
            Fault::Start => has_served = self.start(seat),
            Fault::BlockedStart => self.machine.without_token_key(|| {
                self.server.spawn();
                assert!(!self.server.wait_end(PATIENCE).success(), "a start without its token key");
            }),
            Fault::LoseFile => {
                let mut files = rehearsals::files(&self.machine.data());
                files.retain(|file| rehearsals::is_of_log(file));
                // A compaction may have been faster.
                let _ = std::fs::remove_file(&files[self.rng.usize(..files.len())]);
                stage.wait(REWRITE_MS);
            }
            Fault::FailedStart(ms) => {
                self.server.spawn();
                stage.wait(ms);
                seat.record_fault(from, fault);
                return self.suffer(seat, Fault::End(End::Kill));
            }
            Fault::End(End::Stop) => {
                // Like systemd, this also wakes a node that is paused.
                self.server.signal("TERM");
                self.server.signal("CONT");
                self.server.wait_end(PATIENCE);
            }
            Fault::End(End::BrokenStop(ms)) => {
                self.server.signal("TERM");
                stage.wait(ms);
                self.server.kill9();
            }
            Fault::End(End::Kill) => self.server.kill9(),
            Fault::End(End::PowerCut) => {
                self.server.kill9();
                self.machine.write_back_some(self.rng.u64(..));
                self.machine.cut_power();
            }
            Fault::Faint => writers::faint(stage),
            Fault::Pause => self.server.signal("STOP"),
            Fault::Resume => self.server.signal("CONT"),
            Fault::FillDisk => self.machine.fill_disk(stage.schedule.left_kib),
            Fault::FreeDisk => self.machine.free_disk(),
            Fault::FreshShm => self.machine.renew_shm(),
            Fault::LoseFolder => self.machine.lose_folder(),
            Fault::Cut(to) | Fault::Mend(to) => {
                firewall::set_cut(seat.http.port(), stage.at(to).http.port(), fault == Fault::Cut(to))
            }
            Fault::Unplug | Fault::Plug | Fault::PowerOff | Fault::PowerOn => silence(seat, fault),
            Fault::LinkDown | Fault::LinkUp | Fault::Reject | Fault::Admit => silence(seat, fault),
            Fault::List(members) | Fault::Miswrite(members) => self.write_list(stage, members),
            Fault::Respell(spelling) => {
                self.spelling = spelling;
                self.write_list(stage, self.listed);
            }
            Fault::GoOnAlone => self.machine.go_on_alone(&tested_program()),
            Fault::Settled(members) => drop(settled(&addresses(stage, members))),
            Fault::Clock(step_s) => {
                self.clock_offset_s += step_s;
                self.machine.set_clock(self.clock_offset_s);
            }
        }
        seat.record_fault(from, fault);
        if has_served {
            let report = Http::of_operator(seat, PATIENCE).call("GET", "/ns/operator/restore", &[]).expect("a report");
            assert!(parse(&report)["damage"].is_null(), "{report}");
        }
    }

    /// Starts the process, and waits for its first answer. Returns whether that is a list.
    fn start(&mut self, seat: Seat<'_>) -> bool {
        let stage = seat.stage;
        self.server.spawn();
        if stage.schedule.has_auth && stage.token.get().is_none() {
            self.server.wait_ready().expect("a first start");
            let token = Http::of_operator(seat, PATIENCE).log_in().expect("a login");
            stage.token.set(token).expect("the first token");
        }
        // On a full disk, the node serves without being ready. A member may refuse, if it lacks data.
        wait_for_ok(PATIENCE, "the first list", || {
            match readers::list_by_http(seat, &mut Http::of_library(seat, PATIENCE)) {
                Err(Failure::Sent(Answer::Refused(_))) if stage.schedule.nodes > 1 => Ok(false),
                reply => reply.map(|()| true).map_err(|why| format!("{why:?}")),
            }
        })
    }
}
