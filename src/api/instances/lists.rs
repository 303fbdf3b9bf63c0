//! Finds instances for readers.
//!
//! [`list`] returns the chosen instances. Applications ask for the same list again and again, so the other functions
//! return it as JSON that the service keeps until it changes.

use std::sync::Arc;

use bytes::Bytes;

use super::meant::{Choice, Place, Search, key_at, listed, meant};
use crate::api::misses::Asker;
use crate::api::{Admitted, App};
use crate::error::Result;
use crate::model::{Instance, ServiceKey};
use crate::push;
use crate::push::list::{build, check_size, chosen, unknown_service_info, with_further_entries};
pub(crate) use crate::registry::{DatedList, ListForm, ListKey, Slot};
use crate::registry::{Placed, Service};

/// Returns the instances of a service, also the disabled ones. `clusters` are the names of the wanted clusters, separated
/// by commas, or empty for all.
pub(crate) fn list(service: &Service, clusters: &str) -> Vec<(Arc<Slot>, Arc<Instance>)> {
    chosen(&with_further_entries(service.view().instances()), clusters).into_iter().cloned().collect()
}

/// Finds the instance at an address in any spelling. Without a kind, a persistent instance goes first.
pub(crate) fn find(app: &App, service: &Service, place: Place<'_>, ephemeral: Option<bool>) -> Option<Arc<Slot>> {
    let Some(ephemeral) = ephemeral else { return listed(&app.registry, service, place) };
    app.registry.find(&meant(&app.registry, key_at(service, place, ephemeral), Choice::Named))
}

/// Returns the instances at what a user has typed, which is `ip` or `ip:port` in any spelling. They are in the order of
/// their services. This is slow work.
pub(crate) fn at(app: &App, typed: &str) -> Vec<Placed> {
    let mut found = app.registry.at(typed, None);
    if let Some((host, Ok(port))) = typed.rsplit_once(':').map(|(host, port)| (host, port.parse())) {
        found.extend(app.registry.at(host, Some(port)));
        found.sort_by(|a, b| a.0.key().cmp(b.0.key()));
    }
    found
}

/// Finds the instance that a reader of the API names. A persistent instance goes first.
pub(crate) fn named(app: &App, service: &Service, place: Place<'_>, search: Search) -> Result<Option<Arc<Slot>>> {
    let key = search.meant(&app.registry, key_at(service, place, false), Choice::PersistentFirst)?;
    Ok(app.registry.find(&key))
}

/// Returns the time of the last heartbeat of an instance, in milliseconds since 1970. If the client has sent no
/// heartbeat since this process was started, returns the time of the start instead. If the process was paused after the
/// last heartbeat, returns the end of the pause.
pub(crate) fn last_beat_ms(app: &App, service: &Service, slot: &Slot) -> u64 {
    app.date_ms().saturating_sub(app.clock.now_ms().saturating_sub(app.registry.silent_from_ms(service, slot)))
}

/// Finds the service whose list a client wants. One that has no instances may be a miss.
#[inline]
pub(crate) fn wanted<'a>(
    app: &App,
    (admitted, asker): (&Admitted, impl FnOnce() -> Asker<'a>),
    namespace: &str,
    name: &str,
) -> Option<Arc<Service>> {
    let found = app.registry.service(namespace, name);
    if found.as_ref().is_none_or(|service| service.is_empty()) {
        app.alarms.misses.note_service(&ServiceKey::new(namespace, name), asker(), admitted.user());
    }
    found
}

/// Returns the list of a service in the form that `key` names. Fails if it is too large for an answer.
#[inline]
pub(crate) fn printed(app: &App, service: &Service, key: &ListKey<'_>) -> Result<DatedList> {
    push::list::dated(service, key, now_ms(app))
}

/// Like [`printed`], for a list that repeats the parameter `env` of Nacos 1.4. Such a list is not kept.
pub(crate) fn printed_with_env(app: &App, service: &Service, key: &ListKey<'_>, env: &str) -> Result<Bytes> {
    let view = service.view();
    check_size(service, &view, key)?;
    Ok(build(service, &view, key, env, now_ms(app)))
}

/// Returns the list of a service in a form of Nacos 2.x or 3.x. A service that doesn't exist has no instances.
pub(crate) fn since_2x<'a>(
    app: &App,
    caller: (&Admitted, impl FnOnce() -> Asker<'a>),
    service: &ServiceKey,
    form: ListForm,
    healthy_only: bool,
    clusters: &str,
) -> Result<DatedList> {
    match wanted(app, caller, &service.namespace, &service.name) {
        Some(found) => printed(app, &found, &list_key(app, form, healthy_only, clusters)),
        None => dated_list(app, service, form, healthy_only, clusters),
    }
}

/// Like [`since_2x`], for a subscriber who has been admitted before.
pub(crate) fn dated_list(
    app: &App,
    service: &ServiceKey,
    form: ListForm,
    healthy_only: bool,
    clusters: &str,
) -> Result<DatedList> {
    let key = list_key(app, form, healthy_only, clusters);
    match app.registry.find_service(service) {
        Some(service) => printed(app, &service, &key),
        None => Ok(DatedList::new(unknown_service_info(&service.name, &key, now_ms(app)))),
    }
}

pub(crate) fn list_key<'a>(app: &App, form: ListForm, healthy_only: bool, clusters: &'a str) -> ListKey<'a> {
    let cache_ms = u64::try_from(app.switches().default_push_cache_millis).unwrap_or_default();
    ListKey { form, healthy_only, cache_ms, clusters }
}

/// Returns the time for a list that is built now, in Unix milliseconds.
pub(crate) fn now_ms(app: &App) -> u64 {
    push::list::now_ms(&app.registry, &app.commit)
}
