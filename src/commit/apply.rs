//! Applies changes to the registry, which holds all data in memory. Normally, the same changes have been written to
//! disk before.

use std::sync::Arc;

use super::logging;
use super::resolve::{Source, Step};
use crate::model::command::Cause;
use crate::model::{Instance, Row};
use crate::registry::{Before, Change, Lookup, Registry};

/// Applies `step` to the registry, and returns the change for the listeners, if there is one.
pub(super) fn apply(step: Step, cause: Cause, user: Option<&str>, registry: &Registry, now_ms: u64) -> Option<Change> {
    match step {
        Step::Row { row, found, source } => apply_row(row, found, source, cause, user, registry, now_ms),
        Step::CreateService(key) => {
            let known = registry.service_count();
            let service = registry.ensure_service(&key);
            if registry.service_count() == known {
                return None;
            }
            logging::log_new_service(&key, user);
            // The peer has told all members. If each told the others again, an echo could undo a deletion.
            (cause != Cause::Peer).then_some(Change::ServiceCreated { service })
        }
        Step::NotifyInstance { service, slot, renew } => {
            if renew {
                slot.touch(now_ms);
            }
            Some(Change::Put { service, slot, before: Before::Same, cause })
        }
        Step::NotifyService(service) => Some(Change::Unchanged { service }),
        Step::CleanClusters(key, names) => {
            registry.remove_idle_clusters(&key, &names);
            None
        }
        Step::OverrideSwitches(switches) => {
            registry.settings().override_switches(*switches);
            None
        }
        Step::SetHealth { slot, .. } if slot.is_gone() => None,
        Step::SetHealth { service, slot, healthy, .. } => {
            let instance = Arc::new(Instance { healthy, ..(*slot.instance()).clone() });
            let row = Row::Instance(slot.key(service.key()), Some(instance));
            let found = Lookup { service: Some(service), slot: Some(slot) };
            apply_row(row, found, Source::Request { renew: false }, cause, user, registry, now_ms)
        }
        // If an earlier step has made the instance healthy, that has ended the presumption and told the subscribers.
        Step::Revive(service, slot) => slot.is_presumed_dead().then(|| {
            slot.end_presumption();
            service.drop_lists();
            Change::Presumption { service }
        }),
        Step::Conceal(service, slot, last_beat_ms, why) => slot.presume_dead(last_beat_ms, why).then(|| {
            service.drop_lists();
            Change::Presumption { service }
        }),
        Step::NotePort(service, slot, is_closed) => {
            slot.set_closed_port(is_closed);
            service.drop_lists();
            Some(Change::Put { service, slot, before: Before::Same, cause })
        }
        Step::Renew(slot) => {
            slot.touch(now_ms);
            None
        }
        Step::RecordBeat(slot, heard_ms) => {
            slot.hear(heard_ms);
            None
        }
    }
}

fn apply_row(
    row: Row,
    found: Lookup,
    source: Source,
    cause: Cause,
    user: Option<&str>,
    registry: &Registry,
    now_ms: u64,
) -> Option<Change> {
    let known = registry.service_count();
    let is_listed = matches!(&row, Row::Instance(_, Some(instance)) if instance.is_listed());
    let (beat_ms, renew) = match source {
        Source::Request { renew } => (now_ms, renew),
        Source::Peer { heard_ms } if is_listed => (heard_ms, false),
        Source::Peer { .. } | Source::Silence { .. } => (now_ms, false),
    };
    let mut unlisted = None;
    if let Row::Instance(key, Some(instance)) = &row
        && !is_listed
        && cause != Cause::Peer
    {
        unlisted = instance.connected_client().map(|_| Change::Unlisted(key.clone()));
    }
    let change = registry.apply_found(row, found, beat_ms, renew).or(unlisted)?.because_of(cause);
    if let Change::Put { slot, .. } = &change
        && let Source::Peer { heard_ms } = source
    {
        slot.hear(heard_ms);
    }
    if let Change::Put { service, .. } | Change::Settings { service, .. } = &change
        && registry.service_count() > known
    {
        logging::log_new_service(service.key(), user);
    }
    logging::log_change(&change, user);
    Some(change)
}
