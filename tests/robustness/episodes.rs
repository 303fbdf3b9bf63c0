//! Draws the faults of a cluster. A member takes longer to notice a fault than a random walk would keep it up. So the
//! faults come in *episodes*, each with a beginning and an end, which overlap at random.

use fastrand::Rng;

use crate::history::{End, Fault};
use crate::schedule::{Planned, pick};

pub(crate) const MEMBERS: usize = 3;
/// The first episode of each seed is longer than all timeouts.
const LONG_MS: u64 = 50_000;
/// All episodes are over by this time.
const FAULTS_MS: u64 = 70_000;

#[derive(Clone, Copy)]
enum Episode {
    CrashLoop,
    /// The ways that are cut. 0 stands for the episode's member, and 1 and 2 for its peers.
    Cut(&'static [(usize, usize)]),
    Pause,
    RestartOfAll,
    LostFolder,
    Downtime,
    FullDisk,
}

const EPISODES: [Episode; 11] = [
    Episode::CrashLoop,
    Episode::Cut(&[(0, 1), (0, 2)]),
    Episode::Pause,
    Episode::LostFolder,
    Episode::Cut(&[(0, 1), (0, 2), (1, 0), (2, 0)]),
    Episode::RestartOfAll,
    Episode::Cut(&[(1, 0), (2, 0)]),
    Episode::Downtime,
    Episode::Cut(&[(0, 1), (1, 0)]),
    Episode::FullDisk,
    Episode::Cut(&[(0, 1)]),
];

/// Returns the faults of an episode, each with the ms since its beginning.
fn faults_of(episode: Episode, length_ms: u64, rng: &mut Rng) -> Vec<(u64, usize, Fault)> {
    let node = rng.usize(..MEMBERS);
    let broken_stop = End::BrokenStop(rng.u64(..100));
    let end = Fault::End(pick(rng, &[End::Kill, End::Stop, broken_stop, End::PowerCut]));
    let around = |node, first, last| vec![(0, node, first), (length_ms, node, last)];
    match episode {
        Episode::CrashLoop => {
            let crashes = (0..length_ms).step_by(rng.usize(4_000..10_000));
            crashes.flat_map(|at_ms| [(at_ms, node, end), (at_ms + 1_000, node, Fault::Start)]).collect()
        }
        Episode::Cut(ways) => {
            let ways = ways.iter().map(|(from, to)| ((node + from) % MEMBERS, (node + to) % MEMBERS));
            ways.flat_map(|(from, to)| around(from, Fault::Cut(to), Fault::Mend(to))).collect()
        }
        Episode::Pause => around(node, Fault::Pause, Fault::Resume),
        Episode::RestartOfAll => {
            (0..MEMBERS).flat_map(|one| [(0, one, end), (1 + rng.u64(..length_ms / 3), one, Fault::Start)]).collect()
        }
        Episode::LostFolder => vec![(0, node, end), (0, node, Fault::LoseFolder), (length_ms / 3, node, Fault::Start)],
        Episode::Downtime => around(node, end, Fault::Start),
        Episode::FullDisk => around(node, Fault::FillDisk, Fault::FreeDisk),
    }
}

/// Whether a fault can follow the `earlier` ones. Overlapping episodes ask for some that can't, such as a second start.
fn is_possible(earlier: &[Planned], node: usize, fault: Fault) -> bool {
    let own = || earlier.iter().filter(|one| one.node == node).map(|one| one.fault);
    let process = own().rfind(|one| matches!(one, Fault::Start | Fault::End(_) | Fault::Pause | Fault::Resume));
    let is_down = matches!(process, Some(Fault::End(_)));
    let is_in = |opening, closing| own().rfind(|one| [opening, closing].contains(one)) == Some(opening);
    match fault {
        Fault::Start | Fault::FailedStart(_) | Fault::FreshShm => is_down,
        Fault::End(_) => !is_down,
        Fault::Pause => !is_down && process != Some(Fault::Pause),
        Fault::Resume => process == Some(Fault::Pause),
        // Two lost folders can be a lost majority, and a new folder needs room. Both take an operator.
        Fault::LoseFolder => {
            is_down && earlier.iter().all(|one| one.fault != fault) && !is_in(Fault::FillDisk, Fault::FreeDisk)
        }
        Fault::FillDisk => !is_in(fault, Fault::FreeDisk) && !is_in(Fault::LoseFolder, Fault::Start),
        Fault::FreeDisk => is_in(Fault::FillDisk, fault),
        Fault::Cut(to) => !is_in(fault, Fault::Mend(to)),
        Fault::Mend(to) => is_in(Fault::Cut(to), fault),
        Fault::Clock(_) => true,
        _ => false,
    }
}

/// Returns one short episode among the first three of `members`, in which a majority goes on.
pub(crate) fn short_one(members: &[usize], rng: &mut Rng) -> Vec<Planned> {
    let episode = pick(rng, &[Episode::Downtime, Episode::Downtime, Episode::Pause, EPISODES[1], EPISODES[4]]);
    let mut faults = faults_of(episode, 1, rng);
    faults.sort_by_key(|(at_ms, ..)| *at_ms);
    let mut waits_ms = std::iter::repeat_n(0, faults.len() / 2).chain([4_000]);
    let plan = |(_, node, fault): (u64, usize, Fault)| {
        let fault = match fault {
            Fault::Cut(to) => Fault::Cut(members[to]),
            Fault::Mend(to) => Fault::Mend(members[to]),
            other => other,
        };
        Planned { wait_ms: waits_ms.next().unwrap_or(0), node: members[node], fault }
    };
    faults.into_iter().map(plan).collect()
}

/// The seed chooses the long episode in turn, so that a short range of seeds has all of them.
pub(crate) fn faults(seed: u64, rng: &mut Rng) -> Vec<Planned> {
    let mut episodes = vec![(EPISODES[seed as usize % EPISODES.len()], LONG_MS)];
    for _ in 0..rng.u8(1..6) {
        episodes.push((pick(rng, &EPISODES), pick(rng, &[2_000, 6_000, 6_000, 15_000, 35_000])));
    }
    let mut wanted = Vec::new();
    for (episode, length_ms) in episodes {
        let begin_ms = rng.u64(..FAULTS_MS - length_ms);
        wanted.extend(faults_of(episode, length_ms, rng).into_iter().map(|(ms, node, one)| (begin_ms + ms, node, one)));
    }
    wanted.sort_by_key(|(at_ms, ..)| *at_ms);
    let mut planned = Vec::new();
    let mut last_ms = 0;
    for (at_ms, node, fault) in wanted {
        if is_possible(&planned, node, fault) {
            planned.push(Planned { wait_ms: at_ms - last_ms, node, fault });
            last_ms = at_ms;
        }
    }
    planned
}
