//! Tests the judge with rehearsals, as `verdicts` does for what clients see.

use crate::history::Act::{Put, Remove};
use crate::history::Answer::Done;
use crate::history::Fault::{BlockedStart, Clock, Start};
use crate::history::Origin::{Backup, Copy, Spoilt, SpoiltKey};
use crate::history::Outcome::{Damaged, Failed, Whole};
use crate::history::{History, Kind, Origin, Outcome, Record, Rehearsal, Shown, Span};
use crate::judge::Rule::NeverLies;
use crate::verdicts::{KILL, assert_breaks, history};

/// A user is removed in the second 10, and an instance in the second 11. A configuration gets its version 2 in the second
/// 12. The node is down from 50 to 55.
fn with_rehearsal(rehearsal: Rehearsal) -> History {
    let faults = [(50, KILL), (55, Start)];
    let mut all = history(Kind::Record(Record::User), &faults, &[(10, Remove(Done))]);
    let lasting = Kind::Beating { unhealthy_ms: 90_000, timeout_ms: 90_000 };
    all.subjects.extend(history(lasting, &faults, &[(11, Remove(Done))]).subjects);
    all.subjects.extend(history(Kind::Configuration, &faults, &[(12, Put(2, Done))]).subjects);
    History { rehearsals: vec![rehearsal], ..all }
}

/// Returns a state with these versions of the three subjects. 0 stands for a missing one.
fn state(versions: [u32; 3]) -> Outcome {
    Whole(versions.map(|version| (version > 0).then_some(Shown::plain(version))).into())
}

fn rehearsal(origin: Origin, taken_s: u64, is_sound: bool, outcome: Outcome) -> Rehearsal {
    let taken = Span::new(taken_s * 1_000 + 100, taken_s * 1_000 + 200);
    Rehearsal { origin, steps: Vec::new(), taken, merged: None, is_sound, outcome, run_ms: 100 }
}

#[test]
fn a_copy_is_whole_or_damaged() {
    let reported = || Damaged("users, passwords and permissions".into());
    for (is_lie, origin, taken_s, is_sound, outcome) in [
        (false, Copy, 51, true, state([0, 0, 2])),
        (true, Copy, 51, true, state([1, 0, 2])),
        (true, Copy, 51, true, state([0, 0, 0])),
        (false, Copy, 12, true, state([1, 1, 1])),
        (true, Copy, 12, true, state([1, 1, 2])),
        (true, Copy, 30, true, state([1, 1, 1])),
        (false, Copy, 30, false, reported()),
        (true, Copy, 51, false, reported()),
        (true, Backup, 30, false, reported()),
        (false, Spoilt, 51, false, reported()),
        (true, Spoilt, 51, false, Damaged("batch 7".into())),
        (true, Spoilt, 51, true, reported()),
        (true, Spoilt, 51, false, state([0, 0, 2])),
        (true, Spoilt, 51, false, Failed(String::new())),
        (false, SpoiltKey, 51, false, Failed(String::new())),
        (true, SpoiltKey, 51, true, Failed(String::new())),
    ] {
        assert_breaks(&with_rehearsal(rehearsal(origin, taken_s, is_sound, outcome)), is_lie.then_some(NeverLies));
    }
}

#[test]
fn only_a_blocked_start_during_the_copy_can_tear_it() {
    let reported = Damaged("users, passwords and permissions".into());
    for (is_lie, start_ms, is_sound, outcome) in [
        (false, 51_150, false, reported.clone()),
        (true, 51_150, true, state([1, 0, 2])),
        (true, 51_000, false, reported.clone()),
        (true, 51_300, false, reported),
    ] {
        let mut history = with_rehearsal(rehearsal(Copy, 51, is_sound, outcome));
        history.nodes[0].faults.insert(2, (Span::new(start_ms, start_ms + 10), BlockedStart));
        assert_breaks(&history, is_lie.then_some(NeverLies));
    }
}

#[test]
fn a_merge_brings_back_all_but_old_ephemeral_instances() {
    for (is_lie, taken_s, versions) in
        [(false, 51, [1, 0, 1]), (true, 51, [1, 1, 1]), (true, 51, [0, 0, 2]), (false, 16, [1, 1, 1])]
    {
        let merged =
            Rehearsal { merged: Some(Span::new(8_000, 8_100)), ..rehearsal(Copy, taken_s, true, state(versions)) };
        assert_breaks(&with_rehearsal(merged), is_lie.then_some(NeverLies));
    }
}

#[test]
fn a_backup_may_look_young_after_the_clock_was_set_back() {
    let merged = Rehearsal { merged: Some(Span::new(8_000, 8_100)), ..rehearsal(Copy, 56, true, state([1, 1, 1])) };
    let mut history = with_rehearsal(merged);
    assert_breaks(&history, Some(NeverLies));
    history.nodes[0].faults.insert(2, (Span::new(52_000, 52_010), Clock(-600)));
    assert_breaks(&history, None);
}
