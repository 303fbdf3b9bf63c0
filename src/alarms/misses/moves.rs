//! Finds out from the journal whether the provider of a service that is down has moved to a near name.
//!
//! A deploy that loses a property does that. A namesake that has been running in another environment all along is no
//! explanation, even if it is deployed at the same time.

use std::collections::BTreeSet;

use super::{DAY_MS, KEPT_MS};
use crate::alarms::Node;
use crate::error::Result;
use crate::model::address::with_port;
use crate::model::journal::{Action, Entry, Kind, Subject, Why};
use crate::registry::Registry;

/// A new instance may be there this many ms before the old one ends.
const OVERLAP_MS: u64 = 60_000;
/// The steps of a slow deploy are at most this many ms apart.
const STEP_MS: u64 = 600_000;
/// This many entries of a service are read, which covers the deploy of about a hundred instances.
const MAX_ENTRIES: i64 = 300;
/// Instances that register within this many ms of each other were started together.
const TOGETHER_MS: u64 = 3_000;

/// Returns the latest entries about the instances of a service, the newest first.
pub(super) fn past(node: &impl Node, service: &Subject) -> Result<Vec<Entry>> {
    let instances = Subject { kind: Kind::Instance, ..service.clone() };
    node.journal().read(move |database| database.latest_about(&instances, MAX_ENTRIES))
}

/// Returns the one of the `near` services to which the provider with the past `old` has moved.
pub(super) fn destination<'n>(node: &impl Node, old: &[Entry], near: &[&'n Subject]) -> Result<Option<&'n Subject>> {
    for found in near {
        if is_move(old, &past(node, found)?, &addresses(node.registry(), found)) {
            return Ok(Some(found));
        }
    }
    Ok(None)
}

/// Returns the instances of a service as `ip:port`.
fn addresses(registry: &Registry, subject: &Subject) -> BTreeSet<String> {
    let service = subject.service().and_then(|key| registry.find_service(&key));
    service.iter().flat_map(|service| service.slots()).map(|slot| with_port(slot.ip(), slot.port())).collect()
}

/// Returns the earliest time at which the first new instance may have come, if a deploy has ended the instances with
/// the past `old`. The last of these has registered at `started_ms`.
fn deploy_from_ms(old: &[Entry], started_ms: u64) -> u64 {
    let Some(mut first_end) = old.first() else { return 0 };
    let mut overlap_ms = OVERLAP_MS;
    let since_start = old.iter().take_while(|entry| entry.action != Action::Registered);
    for end in
        since_start.filter(|entry| matches!(entry.action, Action::Deregistered | Action::Expired | Action::Removed))
    {
        let step_ms = first_end.time_ms.saturating_sub(end.time_ms);
        if step_ms > STEP_MS {
            break;
        }
        // The first step of a rolling deploy takes about as long as the others.
        overlap_ms = overlap_ms.max(2 * step_ms);
        first_end = end;
    }
    // An orderly end may have waited for a slow start, if the old instances had run for much longer than that took.
    if matches!(first_end.cause, Some(Why::Request | Why::Peer)) {
        overlap_ms = overlap_ms.max(first_end.time_ms.saturating_sub(started_ms) / 2);
    }
    first_end.time_ms.saturating_sub(overlap_ms.min(STEP_MS))
}

/// `old` and `new` are the pasts of two services, and `present` has the addresses of the second.
fn is_move(old: &[Entry], new: &[Entry], present: &BTreeSet<String>) -> bool {
    let Some(gone_ms) = old.first().map(|last| last.time_ms) else { return false };
    let is_about = |entry: &Entry, address: &String| entry.instance.as_ref() == Some(address);
    // A process that registers in both places has not moved.
    let started_ms = old.iter().find(|entry| entry.action == Action::Registered).map_or(0, |entry| entry.time_ms);
    let from_ms = deploy_from_ms(old, started_ms).max(started_ms + TOGETHER_MS).min(gone_ms);
    // An earlier move doesn't matter if the provider has come back since.
    let is_relevant = |entry: &Entry| entry.time_ms >= started_ms.max(gone_ms.saturating_sub(DAY_MS));
    let arrival_ms = |address| {
        let first = new.iter().rfind(|entry| is_about(entry, address) && is_relevant(entry))?;
        (first.action == Action::Registered && first.time_ms >= from_ms).then_some(first.time_ms)
    };
    let has_same_address =
        present.iter().any(|one| arrival_ms(one).is_some() && old.iter().any(|entry| is_about(entry, one)));
    // A container gets another address, so a service that is wholly new at that time counts too.
    let mut involved = new.iter().filter(|entry| is_relevant(entry)).flat_map(|entry| &entry.instance).chain(present);
    has_same_address
        || (!present.is_empty() && involved.all(|one| arrival_ms(one).is_some_and(|ms| ms <= gone_ms + KEPT_MS)))
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Reads a past such as `a+0 a-100`, in which the instance `a` comes at second 0 and goes at second 100.
    /// `!` is a crash.
    fn read(text: &str) -> Vec<Entry> {
        let entry = |step: &str| {
            let (address, second) = step.split_once(['+', '-', '!']).unwrap();
            let action = if step.contains('+') { Action::Registered } else { Action::Deregistered };
            let entry = Entry::new(second.parse::<u64>().unwrap() * 1_000, Subject::named(Kind::Instance, "s"), action);
            let cause = Some(if step.contains('!') { Why::Death } else { Why::Request });
            Entry { instance: Some(address.into()), cause, ..entry }
        };
        text.split_whitespace().rev().map(entry).collect()
    }

    #[test]
    fn only_a_namesake_that_has_taken_over_is_a_move() {
        for (story, old, new, present, expected) in [
            ("the same address", "a+0 a-900", "a+920", "a", true),
            ("beside a namesake, hours later", "a+0 a-900", "b+0 a+9000", "a b", true),
            ("a new container", "a+0 a-900", "b+880", "b", true),
            ("a rolling deploy", "a+0 b+0 c+0 a-35 b-60 c-85", "d+10 e+35 f+60", "d e f", true),
            ("one that is slow and kills", "a+0 b+0 c+0 a!400 b!700 c!1000", "d+90 e+400 f+700", "d e f", true),
            ("a slow start", "a+0 a-9000", "b+8700", "b", true),
            ("a namesake minutes before a crash", "a+0 a!9000", "b+8700", "b", false),
            ("one since a scale-down", "a+0 b+0 a-900 b-9000", "c+890", "c", false),
            ("one from before the rollout", "a+0 b+0 a-900 b-925", "c+100", "c", false),
            ("a second time", "a+0 a-100 a+300 a-900", "a+110 a-290 a+920", "a", true),
            ("a namesake all along", "a+0 a-900", "b+100", "b", false),
            ("one that is older than the journal", "a+0 a-900", "c+910", "b c", false),
            ("a deploy of the namesake", "a+0 a-900", "c+910 b-915", "c", false),
            ("a namesake hours later", "a+0 a-900", "b+9000", "b", false),
            ("one process in both places", "a+0 a-20", "a+1", "a", false),
            ("its restart in one of them", "a+0 a-900", "a+1 a-900 a+920", "a", false),
            ("no past", "", "a+0", "a", false),
        ] {
            let present = present.split(' ').map(str::to_owned).collect();
            assert_eq!(is_move(&read(old), &read(new), &present), expected, "{story}");
        }
    }
}
