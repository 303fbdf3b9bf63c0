//! Chooses the changes that may have caused an incident.

use std::cmp::Reverse;
use std::collections::{BTreeSet, HashMap, HashSet};
use std::net::IpAddr;
use std::sync::Arc;
use std::time::Duration;

use super::board::Board;
use super::state::State;
use crate::model::ServiceKey;
use crate::model::address::ip_of;
use crate::model::configuration::Key;
use crate::model::configuration::value::ValueKey;
use crate::model::journal::{Action, Entry, Kind, Subject, Suspect, Why, maintenance_detail};
use crate::model::maintenance::{Maintenance, MaintenanceKey};
use crate::push::audience::Deaths;
use crate::push::listeners::Listeners;
use crate::registry::{Configurations, Maintenances, Registry};

/// A change is a suspect for this many ms.
pub(super) const SPAN_MS: u64 = 600_000;
/// An incident names at most this many maintenances, and as many other suspects.
const MAX_SUSPECTS: usize = 3;
/// Falls that are this many ms before the latest one have no suspects.
const RELATED_MS: u64 = 3_600_000;

/// For each service, the keys that its lost instances have listened to.
pub(super) type Listened = HashMap<ServiceKey, BTreeSet<Key>>;

/// Returns the changed keys that the lost instances of a service may have listened to on this member.
pub(super) fn listened(state: &State, listeners: &Listeners, now_ms: u64) -> BTreeSet<Key> {
    let falls = state.falls.counted().chain(state.first()).map(|fall| (&fall.instance, fall.cause, fall.at_ms));
    let losses = state.watch.iter().map(|watch| (&watch.loss.instance, watch.loss.cause, watch.loss.at_ms));
    let mut ends = HashMap::<IpAddr, Vec<_>>::new();
    for (instance, cause, at_ms) in falls.chain(losses) {
        let Some(address) = instance.rsplit_once(':').and_then(|(host, _)| ip_of(host)) else { continue };
        ends.entry(address.to_canonical()).or_default().push((cause, at_ms));
    }
    let mut keys = BTreeSet::new();
    for (address, ends) in ends {
        // A process that hangs or has deregistered may still listen. The cause of a peer's removal is not known yet.
        let have_died = ends.iter().all(|(cause, _)| matches!(cause, Why::Death | Why::Peer));
        let deaths = ends.iter().filter(|(cause, _)| have_died && *cause == Why::Death);
        let ages = deaths.map(|(_, at_ms)| Duration::from_millis(now_ms.saturating_sub(*at_ms))).collect();
        keys.extend(listeners.changed_keys_at(address, &Deaths { ages, span: Duration::from_millis(SPAN_MS) }));
    }
    keys
}

/// Returns the times of the failures that the suspects of an incident may have caused.
pub(super) fn failures_ms(state: &State) -> Vec<u64> {
    let falls = state.falls.counted().chain(state.first()).map(|fall| fall.at_ms);
    let mut times: Vec<_> = falls.chain(state.watch.iter().map(|watch| watch.loss.at_ms)).chain(state.low_ms).collect();
    let latest_ms = times.iter().copied().max().unwrap_or_default();
    times.retain(|ms| latest_ms - ms <= RELATED_MS);
    times
}

/// Gives the incidents that begin among the `entries` their suspects.
pub(super) fn name(
    board: &mut Board,
    entries: &mut [Entry],
    listened: &Listened,
    changes: &[Entry],
    registry: &Registry,
) {
    for entry in entries.iter_mut().filter(|entry| entry.action == Action::Began) {
        let Some(key) = entry.subject.service() else { continue };
        let Some(state) = board.states.get_mut(&key) else { continue };
        let read = listened
            .get(&key)
            .into_iter()
            .flatten()
            .flat_map(|key| subjects_of(registry.configurations(), key))
            .collect();
        let failures_ms = failures_ms(state);
        let lasting =
            lasting(registry.maintenances(), &key, failures_ms.iter().copied().min().unwrap_or(entry.time_ms));
        let mut recent = among(changes, &key, &read, &failures_ms);
        recent.retain(|one| lasting.is_empty() || !one.change.is_about_maintenance());
        entry.hints.suspects = lasting.into_iter().chain(recent).collect();
        let of_outage = state.watch.as_mut().filter(|_| entry.subject.kind == Kind::Outage);
        of_outage.map_or(&mut state.suspects, |watch| &mut watch.suspects).clone_from(&entry.hints.suspects);
        board.changed.insert(key);
    }
}

/// Returns what decides about the text that applications read under a key: the configuration and its values.
fn subjects_of(table: &Configurations, key: &Key) -> Vec<Subject> {
    let mut subjects = vec![Subject::of_configuration(key)];
    for name in table.filled_of(key).iter().flat_map(|filled| &filled.template.names) {
        // A value of the namespace counts even if it has just given way to a shared one.
        subjects.push(Subject::of_value(&ValueKey::new(key.namespace(), name)));
        subjects.extend(table.value_named(key.namespace(), name).map(|(value, _)| Subject::of_value(&value)));
    }
    subjects
}

/// Returns the maintenances of a service that has failed at `failure_ms`. They are suspects whatever their age.
fn lasting(maintenances: &Maintenances, service: &ServiceKey, failure_ms: u64) -> Vec<Suspect> {
    let mut all = maintenances.of(service);
    all.sort_by_key(|(_, one)| Reverse(one.by.time_us));
    let suspect = |(key, one): (MaintenanceKey, Arc<Maintenance>)| {
        let change = Entry {
            instance: Some(key.endpoint.to_string()),
            detail: maintenance_detail(&one.reason),
            cause: Some(Why::Request),
            user: one.by.user.as_deref().map(str::to_owned),
            address: Some(one.by.address.to_string()),
            ..Entry::new(one.by.time_ms(), Subject::of_service(Kind::Instance, service), Action::Drained)
        };
        Suspect { before_ms: failure_ms.saturating_sub(change.time_ms), change }
    };
    all.into_iter().take(MAX_SUSPECTS).map(suspect).collect()
}

/// Returns the suspects for the failures of `service`, whose instances have `listened` to these configurations and values.
/// `changes` are ordered from the newest to the oldest.
fn among(changes: &[Entry], service: &ServiceKey, listened: &HashSet<Subject>, failures_ms: &[u64]) -> Vec<Suspect> {
    let own = (&*service.namespace, service.group(), service.plain_name());
    let concerns = |Entry { subject, action, .. }: &Entry| match subject.kind {
        Kind::Configuration | Kind::Value => listened.contains(subject),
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
