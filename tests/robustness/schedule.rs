//! Turns a seed into a schedule: the settings of the node, a minute of faults, and the clients.
//!
//! The faults are a random walk, so no combination is written down here. Each seed leaves out some kinds of faults,
//! which makes the others meet more often.

use fastrand::Rng;

use crate::history::{Durability, End, Fault, Kind, MAX_DOWNTIME_MS, Transport};

const FAULTS_MS: u64 = 60_000;
/// The node's `nacre.grpc.return-ms`.
pub(crate) const RETURN_MS: u64 = 14_000;
/// The calm after the faults is longer than every timeout.
pub(crate) const CALM_MS: u64 = 32_000;

/// The client that owns one instance or configuration.
#[derive(Debug, Clone, Copy, PartialEq)]
pub(crate) struct Role {
    pub(crate) kind: Kind,
    pub(crate) transport: Transport,
    pub(crate) is_healthy: bool,
    /// The seed of its own decisions.
    pub(crate) seed: u64,
}

#[derive(Debug, PartialEq)]
pub(crate) struct Schedule {
    pub(crate) seed: u64,
    pub(crate) durability: Durability,
    /// Whether the store is compacted all the time.
    pub(crate) compacts: bool,
    /// The longest pause of a publisher or the operator, in ms. A long one lets the store come to rest.
    pub(crate) pace_ms: u64,
    /// The space that is left when other files fill the disk.
    pub(crate) left_kib: u64,
    /// Each fault, with the ms to wait before it. In the end, the node runs and its disk has room.
    pub(crate) faults: Vec<(u64, Fault)>,
    pub(crate) roles: Vec<Role>,
}

impl Schedule {
    pub(crate) fn of(seed: u64) -> Self {
        let mut rng = Rng::with_seed(seed);
        Self {
            seed,
            durability: [Durability::Synced, Durability::Written, Durability::Interval][(seed % 3) as usize],
            compacts: rng.bool(),
            pace_ms: pick(&mut rng, &[1_000, 4_000, 30_000]),
            faults: faults(&mut rng),
            roles: roles(&mut rng),
            left_kib: pick(&mut rng, &[0, 0, 100, 1_100]),
        }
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
    all.map(|(kind, transport)| Role { kind, transport, is_healthy: rng.u8(..5) > 0, seed: rng.u64(..) }).collect()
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
        let long_ms = MAX_DOWNTIME_MS * 13 / 10;
        let wait_ms = match (state, fault) {
            (State::Down, Fault::Start) => {
                pick(rng, &[0, 0, 0, 0, 1_500, MAX_DOWNTIME_MS * 87 / 100, long_ms, long_ms])
            }
            (State::Down, _) => 0,
            (State::Up | State::Paused, _) => pick(rng, &[0, 0, 1_000, 2_500, 2_500, 4_000, long_ms]) + rng.u64(..800),
        };
        match fault {
            Fault::Start | Fault::Resume => state = State::Up,
            Fault::Pause => state = State::Paused,
            Fault::End(_) => state = State::Down,
            Fault::FillDisk | Fault::FreeDisk => is_full = !is_full,
            Fault::FailedStart(_) | Fault::FreshShm | Fault::Clock(_) => {}
        }
        faults.push((wait_ms, fault));
    }
    faults.extend((state == State::Down).then_some((0, Fault::Start)));
    faults.extend((state == State::Paused).then_some((1_000, Fault::Resume)));
    faults.extend(is_full.then_some((1_000, Fault::FreeDisk)));
    faults
}
