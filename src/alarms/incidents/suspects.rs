//! Chooses the changes that may have caused an incident.

use std::collections::{BTreeSet, HashSet};

use crate::model::ServiceKey;
use crate::model::configuration::Key;
use crate::model::journal::{Action, Entry, Kind, Subject, Suspect};

/// A change is a suspect for this many ms.
pub(super) const SPAN_MS: u64 = 600_000;
/// An incident names at most this many suspects.
const MAX_SUSPECTS: usize = 3;

/// Returns the suspects for the failures of `service`, whose instances have `listened` to these keys.
/// `changes` are ordered from the newest to the oldest.
pub(super) fn among(
    changes: &[Entry],
    service: &ServiceKey,
    listened: &BTreeSet<Key>,
    failures_ms: &[u64],
) -> Vec<Suspect> {
    let own = (&*service.namespace, service.group(), service.plain_name());
    let listened: HashSet<Subject> = listened.iter().map(Subject::of_configuration).collect();
    let concerns = |Entry { subject, action, .. }: &Entry| match subject.kind {
        Kind::Configuration => listened.contains(subject),
        Kind::Switch => true,
        _ => {
            matches!(
                action,
                Action::Updated | Action::Drained | Action::Enabled | Action::Deregistered | Action::Unhealthy
            ) && (&*subject.namespace, &*subject.group, &*subject.name) == own
        }
    };
    let suspect = |change: &Entry| {
        let before_ms = failures_ms.iter().filter_map(|ms| ms.checked_sub(change.time_ms)).min()?;
        (before_ms <= SPAN_MS).then(|| Suspect { before_ms, change: change.clone() })
    };
    let mut suspects: Vec<_> = changes.iter().filter(|change| concerns(change)).filter_map(suspect).collect();
    // A change after the first failure is more likely a repair. Applications on one machine share an address, so what is
    // named after the service goes before the rest.
    suspects.sort_by_key(|Suspect { change, .. }| {
        (failures_ms.iter().any(|ms| *ms < change.time_ms), !change.subject.name.contains(service.plain_name()))
    });
    let mut seen = HashSet::new();
    suspects.into_iter().filter(|one| seen.insert(one.change.subject.clone())).take(MAX_SUSPECTS).collect()
}
