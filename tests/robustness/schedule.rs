//! Turns a seed into a schedule: the settings of the nodes, a minute of faults, and the clients.
//!
//! The faults of a single node are a random walk, so no combination is written down here. Each seed leaves out some kinds of faults,
//! which makes the others meet more often.

use fastrand::Rng;

use crate::episodes::{self, MEMBERS};
use crate::history::{Durability, End, Fault, Kind, MAX_DOWNTIME_MS, Record, Transport};
use crate::lan::MACHINES;
use crate::{edits, slips};

const FAULTS_MS: u64 = 60_000;
/// The time to return that a Java client has by default.
const RETURN_MS: u64 = 15_000;
/// That of a Python client, which only registers again by a timer.
pub(crate) const PYTHON_RETURN_MS: u64 = 40_000;
/// The calm after the faults is longer than the timeout of every client that dies.
const CALM_MS: u64 = 32_000;
/// A downtime of this many ms counts as long, however the node has ended.
const LONG_MS: u64 = MAX_DOWNTIME_MS * 13 / 10;
/// The clients of a single node use these namespaces, and the same service in each.
const NAMESPACES: [&str; 3] = ["", "prod", REMOTE];
/// Only the clients on other machines use this namespace.
pub(crate) const REMOTE: &str = "remote";
/// After this many ms without a fault, the node has heard each remote client twice.
pub(crate) const HEARD_MS: u64 = 5_000;
/// An outage of this many ms is longer than a timeout, and shorter than the longest isolation.
pub(crate) const OUTAGE_MS: u64 = 18_000;
/// A link that is up for this many ms lets each remote client act.
const MOMENT_MS: u64 = 2_000;
/// The instance of a fainting client is unhealthy after this many ms.
pub(crate) const FAINT_MS: u64 = 5_000;
/// A member may also stay unfit for a while.
const CLUSTER_CALM_MS: u64 = 60_000;

#[derive(Debug, Clone, Copy, PartialEq)]
pub(crate) struct Planned {
    /// The time since the previous fault.
    pub(crate) wait_ms: u64,
    pub(crate) node: usize,
    pub(crate) fault: Fault,
}

/// How a client behaves.
#[derive(Debug, Clone, Copy, PartialEq)]
pub(crate) enum Habit {
    /// It comes and goes, and in a cluster it moves between the members.
    Restless,
    /// It only moves if its member fails it.
    Steady,
    /// It is steady, and a guest comes and goes at its address.
    Sharing,
    /// It dies for good when its member fails it, as if both were on one machine.
    Doomed,
    /// It is restless, and registers the next subject too, in one batch.
    Batching,
    /// The client of the previous subject acts for it.
    Batched,
    /// It is steady, and runs on the other machine with this number.
    Remote(usize),
    /// It is steady and slow to return. After a start of the node, it first closes its port for a moment.
    Reloading,
    /// It only acts during a [`Fault::Faint`].
    Fainting,
}

/// The client that owns one instance or configuration.
#[derive(Debug, Clone, Copy, PartialEq)]
pub(crate) struct Role {
    pub(crate) kind: Kind,
    pub(crate) transport: Transport,
    pub(crate) is_healthy: bool,
    pub(crate) habit: Habit,
    pub(crate) namespace: &'static str,
    /// The seed of its own decisions.
    pub(crate) seed: u64,
}

#[derive(Debug, PartialEq)]
pub(crate) struct Schedule {
    pub(crate) seed: u64,
    pub(crate) nodes: usize,
    /// The member that runs the last release.
    pub(crate) old_member: Option<usize>,
    pub(crate) durability: Durability,
    pub(crate) has_auth: bool,
    /// Whether health probes and scrapes come from a neighbour that no outage cuts off.
    pub(crate) has_monitor: bool,
    /// Whether the store is compacted all the time.
    pub(crate) compacts: bool,
    /// The longest pause of a publisher or the operator, in ms. A long one lets the store come to rest.
    pub(crate) pace_ms: u64,
    /// The space that is left when other files fill the disk.
    pub(crate) left_kib: u64,
    /// In the end, all nodes run, reach each other, and have room on their disks.
    pub(crate) faults: Vec<Planned>,
    pub(crate) calm_ms: u64,
    pub(crate) roles: Vec<Role>,
}

impl Schedule {
    /// Returns the schedule of a single node, which has operators too.
    pub(crate) fn of(seed: u64) -> Self {
        let mut rng = Rng::with_seed(seed.rotate_left(16));
        let mut schedule = Self { has_auth: rng.u8(..3) > 0, ..Self::basic(seed) };
        let role = |kind, transport, habit| Role { kind, transport, is_healthy: true, habit, namespace: "", seed: 0 };
        let batched = Kind::Connected { timeout_ms: RETURN_MS, is_probed: false };
        schedule.roles.extend([Habit::Batching, Habit::Batched].map(|habit| role(batched, Transport::Grpc, habit)));
        let mut records = vec![Record::Namespace, Record::ServiceSettings, Record::GrayRelease];
        records.extend([Record::User, Record::Role, Record::Permission].into_iter().filter(|_| schedule.has_auth));
        schedule.roles.extend(records.into_iter().map(|one| role(Kind::Record(one), Transport::Http, Habit::Restless)));
        let mut namespace = "";
        for role in &mut schedule.roles {
            namespace = match (role.habit, role.kind) {
                (Habit::Batched, _) => namespace,
                (_, Kind::Record(Record::Namespace)) => "",
                _ => pick(&mut rng, &NAMESPACES[..2]),
            };
            *role = Role { namespace, seed: rng.u64(..), ..*role };
        }
        schedule.faults = with_mistakes(&schedule, &mut rng);
        add_silences(&mut schedule, &mut rng);
        if rng.bool() {
            add_rejection(&mut schedule.faults, &mut rng);
        }
        schedule.has_monitor = rng.bool();
        for machine in 0..MACHINES {
            let connected = |is_probed| (Kind::Connected { timeout_ms: RETURN_MS, is_probed }, Transport::Grpc);
            let beating = (Kind::Beating { unhealthy_ms: 15_000, timeout_ms: 20_000 }, Transport::Http);
            for (kind, transport) in [connected(true), connected(false), beating] {
                schedule.roles.push(Role { namespace: REMOTE, ..role(kind, transport, Habit::Remote(machine)) });
            }
        }
        let python = Kind::Connected { timeout_ms: PYTHON_RETURN_MS, is_probed: true };
        schedule.roles.push(Role { namespace: REMOTE, ..role(python, Transport::Grpc, Habit::Remote(1)) });
        schedule.roles.push(Role { seed: rng.u64(..), ..role(python, Transport::Grpc, Habit::Reloading) });
        let fainting = Kind::Beating { unhealthy_ms: FAINT_MS, timeout_ms: 3 * FAINT_MS };
        schedule.roles.push(role(fainting, Transport::Http, Habit::Fainting));
        add_faint(&mut schedule.faults, &mut rng);
        schedule
    }

    /// Returns the namespaces in which the clients are.
    pub(crate) fn namespaces(&self) -> &'static [&'static str] {
        if self.nodes == 1 { &NAMESPACES } else { &NAMESPACES[..1] }
    }

    /// Returns the part that a single node and a cluster have in common.
    fn basic(seed: u64) -> Self {
        let mut rng = Rng::with_seed(seed);
        Self {
            has_auth: false,
            has_monitor: false,
            seed,
            nodes: 1,
            old_member: None,
            calm_ms: CALM_MS,
            durability: [Durability::Synced, Durability::Written, Durability::Interval][(seed % 3) as usize],
            compacts: rng.bool(),
            pace_ms: pick(&mut rng, &[1_000, 4_000, 30_000]),
            faults: faults(&mut rng).into_iter().map(|(wait_ms, fault)| Planned { wait_ms, node: 0, fault }).collect(),
            roles: roles(&mut rng),
            left_kib: pick(&mut rng, &[0, 0, 100, 1_100]),
        }
    }

    /// Returns the schedule of three members. In every other seed, their lists change.
    pub(crate) fn of_cluster(seed: u64) -> Self {
        let mut rng = Rng::with_seed(seed.rotate_left(32));
        let is_edited = seed.is_multiple_of(4);
        let faults = match seed % 4 {
            0 => edits::faults(seed, &mut rng),
            2 => slips::faults(seed / 4, &mut rng),
            _ => episodes::faults(seed, &mut rng),
        };
        // On a busy machine, 0.4.0 carries out requests that have waited through its pause.
        let is_unpaused = |node: &usize| !faults.iter().any(|one| one.node == *node && one.fault == Fault::Pause);
        let old_member = (0..MEMBERS).find(is_unpaused).filter(|_| seed % 4 == 3);
        let mut schedule = Self {
            nodes: if is_edited { edits::MACHINES } else { MEMBERS },
            faults,
            old_member,
            durability: Durability::Synced,
            pace_ms: pick(&mut rng, &[2_500, 6_000]),
            calm_ms: CLUSTER_CALM_MS,
            ..Self::basic(seed)
        };
        // Neighbours in the list begin at different members, so each member gets a client of each habit.
        for habit in [Habit::Steady, Habit::Sharing, Habit::Doomed].into_iter().flat_map(|habit| [habit; MEMBERS]) {
            let kind = Kind::Connected { timeout_ms: RETURN_MS, is_probed: false };
            schedule.roles.push(Role {
                kind,
                transport: Transport::Grpc,
                is_healthy: true,
                habit,
                namespace: "",
                seed: rng.u64(..),
            });
        }
        schedule
    }
}

pub(crate) fn pick<T: Copy>(rng: &mut Rng, choices: &[T]) -> T {
    choices[rng.usize(..choices.len())]
}

fn roles(rng: &mut Rng) -> Vec<Role> {
    let cast = [
        (2, Kind::Beating { unhealthy_ms: 5_000, timeout_ms: 8_000 }, Transport::Http),
        (4, Kind::Beating { unhealthy_ms: 15_000, timeout_ms: 20_000 }, Transport::Http),
        (3, Kind::Connected { timeout_ms: RETURN_MS, is_probed: true }, Transport::Grpc),
        (3, Kind::Connected { timeout_ms: RETURN_MS, is_probed: false }, Transport::Grpc),
        (1, Kind::Persistent, Transport::Http),
        (1, Kind::Persistent, Transport::Grpc),
        (1, Kind::Configuration, Transport::Http),
        (1, Kind::Configuration, Transport::Grpc),
    ];
    let all = cast.into_iter().flat_map(|(count, kind, transport)| vec![(kind, transport); count]);
    all.map(|(kind, transport)| Role {
        kind,
        transport,
        is_healthy: rng.u8(..5) > 0,
        habit: Habit::Restless,
        namespace: "",
        seed: rng.u64(..),
    })
    .collect()
}

/// Adds the mistakes of operators to the faults: starts that can't succeed, and removals of files from a running node.
fn with_mistakes(schedule: &Schedule, rng: &mut Rng) -> Vec<Planned> {
    let mut faults = Vec::new();
    let mut losses = rng.u8(..2);
    let mut is_full = false;
    for mut planned in schedule.faults.iter().copied() {
        if planned.fault == Fault::Start && planned.wait_ms == LONG_MS && schedule.has_auth && rng.bool() {
            planned.wait_ms /= 2;
            faults.push(Planned { fault: Fault::BlockedStart, ..planned });
        }
        faults.push(planned);
        is_full ^= matches!(planned.fault, Fault::FillDisk | Fault::FreeDisk);
        if planned.fault == Fault::Start && !is_full && losses > 0 && rng.bool() {
            losses -= 1;
            faults.push(Planned { wait_ms: rng.u64(..2_000), fault: Fault::LoseFile, ..planned });
        }
    }
    faults
}

/// Whether the last of the `earlier` faults that is one of `opening` and `closing` is the first of them.
fn is_in(earlier: &[Planned], opening: Fault, closing: Fault) -> bool {
    earlier.iter().map(|one| one.fault).rfind(|one| [opening, closing].contains(one)) == Some(opening)
}

/// Inserts a `group` of faults at a place that `fits`, and returns where it ends. A fault of the network waits for the
/// requests under way, so the node must run there, and not be paused.
fn insert(
    faults: &mut Vec<Planned>,
    rng: &mut Rng,
    fits: impl Fn(&[Planned]) -> bool,
    group: &[(u64, Fault)],
) -> usize {
    let is_up = |earlier: &[Planned]| {
        let is_of_process = |one: &Fault| matches!(one, Fault::Start | Fault::Resume | Fault::Pause | Fault::End(_));
        earlier
            .iter()
            .map(|one| one.fault)
            .rfind(is_of_process)
            .is_none_or(|one| matches!(one, Fault::Start | Fault::Resume))
    };
    let places: Vec<_> = (0..=faults.len()).filter(|at| is_up(&faults[..*at]) && fits(&faults[..*at])).collect();
    let at = pick(rng, &places);
    faults.splice(at..at, group.iter().map(|&(wait_ms, fault)| Planned { wait_ms, node: 0, fault }));
    at + group.len()
}

/// Adds the death of a machine, and an outage of the node's network. In even seeds, the outage is long, and at most a
/// restart or a short return of the link disturbs it. In odd ones, any faults overlap it, and one machine loses its link.
fn add_silences(schedule: &mut Schedule, rng: &mut Rng) {
    let faults = &mut schedule.faults;
    let died = insert(faults, rng, |_| true, &[(HEARD_MS, Fault::PowerOff)]);
    if !schedule.seed.is_multiple_of(3) {
        insert(faults, rng, |earlier| earlier.len() >= died, &[(0, Fault::PowerOn)]);
    }
    let end = Fault::End(pick(rng, &[End::Kill, End::Stop]));
    if schedule.seed.is_multiple_of(2) {
        let mut outage = vec![(HEARD_MS + 100, Fault::Unplug)];
        if schedule.seed.is_multiple_of(4) {
            outage.extend([(rng.u64(..4_000), end), (0, Fault::Start)]);
        }
        outage.push((OUTAGE_MS, Fault::Plug));
        if schedule.seed % 8 == 2 {
            outage.extend([(MOMENT_MS, Fault::Unplug), (rng.u64(3_000..12_000), Fault::Plug)]);
        }
        insert(faults, rng, |_| true, &outage);
        return;
    }
    let unplugged = insert(faults, rng, |_| true, &[(0, Fault::Unplug)]);
    insert(faults, rng, |earlier| earlier.len() >= unplugged, &[(0, Fault::Plug)]);
    let mut blip = vec![(HEARD_MS, Fault::LinkDown)];
    if rng.u8(..4) == 0 {
        blip.extend([(OUTAGE_MS, end), (0, Fault::Start), (rng.u64(..3_000), Fault::LinkUp)]);
    } else {
        blip.push((pick(rng, &[5_000, 13_000, 16_000, 16_000, 20_000, 25_000]), Fault::LinkUp));
    }
    // Without the first machine, this would be another outage.
    let has_network = |earlier: &[Planned]| {
        !is_in(earlier, Fault::PowerOff, Fault::PowerOn) && !is_in(earlier, Fault::Unplug, Fault::Plug)
    };
    let next = insert(faults, rng, has_network, &blip);
    faults.get_mut(next).into_iter().for_each(|next| next.wait_ms = next.wait_ms.max(MOMENT_MS));
}

/// Lets the other machines reject the node's connections for the first seconds after one of its starts.
fn add_rejection(faults: &mut Vec<Planned>, rng: &mut Rng) {
    let fits = |at: &usize| {
        let is_dark =
            is_in(&faults[..*at], Fault::Unplug, Fault::Plug) || is_in(&faults[..*at], Fault::LinkDown, Fault::LinkUp);
        faults[*at].fault == Fault::Start && !is_dark
    };
    let starts: Vec<_> = (0..faults.len()).filter(fits).collect();
    if let Some(at) = rng.choice(starts) {
        let planned = |wait_ms, fault| Planned { wait_ms, node: 0, fault };
        let start = faults[at];
        faults.splice(at..=at, [planned(0, Fault::Reject), start, planned(rng.u64(1_000..4_000), Fault::Admit)]);
    }
}

/// Lets the node crash just after it has found an instance unhealthy. That is outside of the faults of the network, whose
/// lengths matter.
fn add_faint(faults: &mut Vec<Planned>, rng: &mut Rng) {
    let has_network = |earlier: &[Planned]| {
        let kinds = [(Fault::Unplug, Fault::Plug), (Fault::LinkDown, Fault::LinkUp), (Fault::Reject, Fault::Admit)];
        !kinds.into_iter().any(|(opening, closing)| is_in(earlier, opening, closing))
    };
    let end = Fault::End(pick(rng, &[End::Kill, End::Kill, End::PowerCut]));
    insert(faults, rng, has_network, &[(0, Fault::Faint), (0, end), (0, Fault::Start)]);
}

#[derive(Clone, Copy, PartialEq)]
enum State {
    Up,
    Paused,
    Down,
}

fn faults(rng: &mut Rng) -> Vec<(u64, Fault)> {
    let [fills, steps, pauses, cuts] = [2, 1, 2, 2].map(|thirds| rng.u8(..3) < thirds);
    let mut faults = Vec::new();
    let mut state = State::Up;
    let mut is_full = false;
    while faults.iter().map(|(wait_ms, _)| wait_ms).sum::<u64>() < FAULTS_MS {
        let mut choices = match state {
            State::Up => [End::Kill, End::Stop, End::BrokenStop(rng.u64(..100))].map(Fault::End).into(),
            State::Paused => {
                vec![Fault::Resume, Fault::Resume, Fault::Resume, Fault::End(End::Kill), Fault::End(End::Stop)]
            }
            State::Down => {
                vec![Fault::Start, Fault::Start, Fault::Start, Fault::FreshShm, Fault::FailedStart(rng.u64(..250))]
            }
        };
        choices.extend(fills.then_some(if is_full { Fault::FreeDisk } else { Fault::FillDisk }));
        choices.extend(steps.then(|| Fault::Clock(pick(rng, &[-86_400, -600, -4, 4, 600, 86_400]))));
        choices.extend((pauses && state == State::Up).then_some(Fault::Pause));
        choices.extend(cuts.then_some(Fault::End(End::PowerCut)));
        let fault = pick(rng, &choices);
        let wait_ms = match (state, fault) {
            (State::Down, Fault::Start) => {
                pick(rng, &[0, 0, 0, 0, 1_500, MAX_DOWNTIME_MS * 87 / 100, LONG_MS, LONG_MS])
            }
            (State::Down, _) => 0,
            (State::Up | State::Paused, _) => pick(rng, &[0, 0, 1_000, 2_500, 2_500, 4_000, LONG_MS]) + rng.u64(..800),
        };
        match fault {
            Fault::Start | Fault::Resume => state = State::Up,
            Fault::Pause => state = State::Paused,
            Fault::End(_) => state = State::Down,
            Fault::FillDisk | Fault::FreeDisk => is_full = !is_full,
            _ => {}
        }
        faults.push((wait_ms, fault));
    }
    faults.extend((state == State::Down).then_some((0, Fault::Start)));
    faults.extend((state == State::Paused).then_some((1_000, Fault::Resume)));
    faults.extend(is_full.then_some((1_000, Fault::FreeDisk)));
    faults
}
