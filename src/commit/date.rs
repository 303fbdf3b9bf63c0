//! Tells the *date*, which is the time that people read in the history, the journal and the console.
//!
//! The date is that of the system clock at the moment. It may therefore jump in either direction, and nothing is ordered
//! or aged by it. Members tell each other their system clocks. One that is over a minute from the majority is
//! *overruled*, and counts on from the majority's date with the monotonic clock. Like the system clock, this holds for
//! the whole process.

use std::time::Instant;

use parking_lot::RwLock;

use crate::os::clock::wall_now_us;

/// Two clocks agree if they differ by no more than this many µs.
const TOLERANCE_US: u64 = 60_000_000;

static MAJORITY: RwLock<Option<Majority>> = RwLock::new(None);

/// The latest date on which most members have agreed.
#[derive(Clone, Copy)]
struct Majority {
    date_us: u64,
    at: Instant,
    /// Whether the clock of this member was overruled then.
    has_overruled: bool,
}

/// Returns the date as Unix time in µs.
pub(crate) fn date_us() -> u64 {
    let own_us = wall_now_us();
    overruling_us(own_us).unwrap_or(own_us)
}

/// Returns the date as Unix time in ms.
pub(crate) fn date_ms() -> u64 {
    date_us() / 1_000
}

/// Returns by how many seconds the system clock is ahead of the majority, if it is overruled.
pub(crate) fn clock_error_s() -> Option<i64> {
    let own_us = wall_now_us();
    overruling_us(own_us).map(|date_us| own_us.wrapping_sub(date_us).cast_signed() / 1_000_000)
}

fn overruling_us(own_us: u64) -> Option<u64> {
    let majority = (*MAJORITY.read())?;
    let date_us = majority.date_us.saturating_add(majority.at.elapsed().as_micros() as u64);
    (date_us.abs_diff(own_us) > TOLERANCE_US).then_some(date_us)
}

/// Takes in what the system clocks of the answering peers show now, in Unix ms. The cluster has so many `members`.
pub(crate) fn compare_clocks(peers_ms: &[u64], members: usize) {
    let own_us = wall_now_us();
    let at = Instant::now();
    let peers_us: Vec<u64> = peers_ms.iter().map(|ms| ms.saturating_mul(1_000)).collect();
    let agreed = agreed_us(own_us, &peers_us, members).filter(|_| members > 1);
    let mut majority = MAJORITY.write();
    *majority = match agreed {
        Some(date_us) => Some(Majority { date_us, at, has_overruled: date_us != own_us }),
        // A clock that is known to be wrong doesn't become right because a peer restarts.
        None => majority.filter(|last| last.has_overruled && members > 1),
    };
}

/// Returns a clock with which most `members` agree. This member's own is the first choice.
fn agreed_us(own_us: u64, peers_us: &[u64], members: usize) -> Option<u64> {
    let clocks = || [own_us].into_iter().chain(peers_us.iter().copied());
    clocks().find(|one| clocks().filter(|other| one.abs_diff(*other) <= TOLERANCE_US).count() * 2 > members)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_a_majority_overrules_a_clock() {
        let cases: [(u64, &[u64], usize, Option<u64>); 7] = [
            (1_000, &[1_059, 1_060], 3, Some(1_000)),
            (1_000, &[1_061, 1_062], 3, Some(1_061)),
            (9_000, &[1_000, 1_001], 3, Some(1_000)),
            (1_000, &[9_000, 1_001], 3, Some(1_000)),
            (1_000, &[9_000], 3, None),
            (1_000, &[5_000, 9_000], 3, None),
            (1_000, &[9_000, 9_000], 5, None),
        ];
        for (own_s, peers_s, members, expected_s) in cases {
            let peers_us: Vec<u64> = peers_s.iter().map(|s| s * 1_000_000).collect();
            let agreed_s = agreed_us(own_s * 1_000_000, &peers_us, members).map(|us| us / 1_000_000);
            assert_eq!(agreed_s, expected_s, "{own_s} and {peers_s:?} of {members}");
        }
    }
}
