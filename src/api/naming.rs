//! The use cases of services and instances.

use std::ops::Range;
use std::sync::Arc;

use bytes::Bytes;

use super::selection::Selection;
use super::{Admitted, App};
use crate::error::{Error, Refusal, Result};
use crate::model::command::{Address, Command, Patch, Scope};
use crate::model::weight::{MAX_WEIGHT, bounded_weight, is_weight};
use crate::model::{GROUP_SEPARATOR, Instance, InstanceKey, MAX_ROW_BYTES, Metadata, ServiceKey, format, group_end};
use crate::push;
use crate::push::list::unknown_service_info;
use crate::registry::{Arrival, DatedList, ListForm, ListKey, Namespace, Service, Slot};
use crate::wire::filter::Filter;

/// The name that selects the services of all groups.
const EVERY_GROUP: &str = "*";

/// Registers an instance.
pub(crate) fn register(admitted: &Admitted, key: InstanceKey, instance: Instance) -> Result<Command> {
    let instance = registration(admitted, &key, instance)?;
    Ok(Command::Register(key, instance))
}

/// Checks what a caller wants to register, and returns the instance as it is stored.
pub(crate) fn registration(_: &Admitted, key: &InstanceKey, instance: Instance) -> Result<Instance> {
    check_key(key)?;
    check_room(key, &instance)?;
    Ok(Instance { weight: weight(instance.weight)?, ..instance })
}

/// Removes an instance. It is no error if the instance doesn't exist.
pub(crate) fn deregister(_: &Admitted, key: InstanceKey) -> Result<Command> {
    check_key(&key)?;
    Ok(Command::Deregister(key))
}

/// Removes an instance for its own client, which sends heartbeats. A connected client at this address is another one.
pub(crate) fn withdraw(_: &Admitted, key: InstanceKey) -> Result<Command> {
    check_key(&key)?;
    Ok(if key.ephemeral { Command::Withdraw(vec![key]) } else { Command::Deregister(key) })
}

/// Returns the key of the instance that an update means.
pub(crate) fn updated_key(app: &App, key: InstanceKey) -> InstanceKey {
    app.registry.updated_key(key)
}

/// Whether an operator can change this instance.
pub(crate) fn exists(app: &App, key: &InstanceKey) -> bool {
    app.registry.can_update(key)
}

/// Updates an instance, see [`Registry::plan_update`](crate::registry::Registry::plan_update).
pub(crate) fn update(
    app: &App,
    _: &Admitted,
    key: InstanceKey,
    named: Patch,
    as_in_1x: impl FnOnce(InstanceKey) -> Command,
) -> Result<Command> {
    app.registry.plan_update(key, named, as_in_1x)
}

/// Returns the update of a persistent instance that changes only what is `named`. This applies if the request
/// doesn't name a kind or connected clients use the service, unless it means an ephemeral instance at the address.
pub(crate) fn update_persistent(app: &App, key: &InstanceKey, names_kind: bool, named: &Patch) -> Option<Command> {
    let InstanceKey { service, cluster, ip, port, ephemeral } = app.registry.key_for_change(key.clone());
    let address = Address { service, cluster, ip, port };
    let known = app.registry.find(&address.instance_key(false))?.instance();
    let is_meant = (ephemeral && !names_kind) || app.registry.has_connected(&key.service);
    let metadata = with_other_keys(&known, named);
    let applies = is_meant && !(ephemeral && exists(app, &address.instance_key(true)));
    applies.then(|| Command::Patch(address, Patch { metadata, ..named.clone() }))
}

/// Returns the metadata for a patch that adds the keys in `named` to an instance and removes none.
fn with_other_keys(known: &Instance, named: &Patch) -> Option<Option<Metadata>> {
    let added = named.metadata.iter().flatten().find(|added| !added.is_empty());
    // The committer keeps the other keys of a detached instance by itself.
    let kept = known.metadata.iter().filter(|_| !known.is_detached());
    added.map(|added| Some(kept.chain([added]).flat_map(Metadata::iter).collect()))
}

/// Turns the result of [`patch`] into an update of Nacos 3.x, which neither sets the health nor removes registered
/// metadata. Its client library always sends both, also when the caller has only set a weight.
pub(crate) fn as_in_3x(app: &App, command: Command) -> Command {
    match command {
        Command::Override(key, patch) => Command::Override(key, Patch { healthy: None, ..patch }),
        Command::Patch(address, mut patch) => {
            let slot = [false, true].into_iter().find_map(|kind| app.registry.find(&address.instance_key(kind)));
            if let Some(known) = slot.map(|slot| slot.instance()).filter(|known| known.connected_client().is_none()) {
                patch.metadata = with_other_keys(&known, &patch);
            }
            Command::Patch(address, Patch { healthy: None, ..patch })
        }
        other => other,
    }
}

/// Returns the key of the instance at an address, whatever its kind is. If there are two, `key` decides.
pub(crate) fn key_of_any_kind(app: &App, key: InstanceKey) -> InstanceKey {
    let key = app.registry.key_for_change(key);
    if exists(app, &key) { key } else { InstanceKey { ephemeral: !key.ephemeral, ..key } }
}

/// Selects all instances of a service, whether they are ephemeral or persistent.
pub(crate) fn whole_service(app: &App, _: &Admitted, key: &ServiceKey) -> Scope {
    match app.registry.find_service(key).filter(|service| service.has_persistent()) {
        None => Scope::All(true),
        Some(service) if !service.has_ephemeral() => Scope::All(false),
        Some(service) => Scope::Instances(service.view().slots.iter().map(|slot| slot.key(key)).collect()),
    }
}

/// Returns the time of the last heartbeat of an instance, in milliseconds since 1970. If the client has sent no
/// heartbeat since this process was started, returns the time of the start instead. If the process was paused after the
/// last heartbeat, returns the end of the pause.
pub(crate) fn last_beat_ms(app: &App, service: &Service, slot: &Slot) -> u64 {
    app.wall_now_ms().saturating_sub(app.clock.now_ms().saturating_sub(app.registry.silent_from_ms(service, slot)))
}

/// Removes a service with the instances that it has now, except those of connected clients.
pub(crate) fn delete_service(app: &App, _: &Admitted, key: ServiceKey) -> Command {
    if app.consensus.is_some() && app.members.require_level(format::LAYERS).is_ok() {
        Command::DeleteServiceAsOf(key, app.commit.time().stamp())
    } else {
        Command::DeleteService(key)
    }
}

/// Changes some properties of an instance. A persistent one goes first, unless the request `names_ephemeral` and a
/// connected client has the address too.
pub(crate) fn patch(app: &App, _: &Admitted, address: Address, names_ephemeral: bool, patch: Patch) -> Result<Command> {
    let (key, patch) = (address.instance_key(true), Patch { weight: patch.weight.map(weight).transpose()?, ..patch });
    let is_override = names_ephemeral && app.registry.is_connected(&key);
    Ok(if is_override { Command::Override(key, patch) } else { Command::Patch(address, patch) })
}

/// Sets the health of an instance that has no health checks. For a persistent instance this goes through Raft while
/// there is a majority, because no check would tell a member that is away.
pub(crate) fn set_health(app: &App, _: &Admitted, address: Address, healthy: bool) -> Command {
    let can_agree = app.consensus.as_ref().is_some_and(|group| group.takes_commands());
    if can_agree && app.registry.is_unchecked(&address.instance_key(false)) {
        Command::Patch(address, Patch { healthy: Some(healthy), ..Patch::default() })
    } else {
        Command::SetHealth(address, healthy)
    }
}

/// Returns what this node does alone if the members can't agree on `command`. Only a change of health has such a way.
pub(super) fn without_majority(app: &App, command: &Command) -> Option<Command> {
    let Command::Patch(address, patch) = command else { return None };
    let Patch { healthy: Some(healthy), metadata: None, app: None, weight: None, enabled: None } = patch else {
        return None;
    };
    app.registry.is_unchecked(&address.instance_key(false)).then(|| Command::SetHealth(address.clone(), *healthy))
}

/// Records the heartbeat of a known instance. Returns `true` if a command has to make the instance healthy again.
///
/// Returns `None` if the instance is just being removed, because its heartbeats were missing for too long. The client
/// then gets the same answer as for an unknown instance.
pub(crate) fn beat(app: &App, _: &Admitted, slot: &Slot) -> Option<bool> {
    if !slot.is_ephemeral() {
        return Some(false);
    }
    match slot.beat(app.clock.now_ms()) {
        Arrival::InTime => Some(slot.with(|known| !known.healthy && !known.is_marked() && known.may_be_healthy())),
        Arrival::Late => Some(true),
        Arrival::TooLate => None,
    }
}

/// Returns a service with its instances, if it exists. `name` has the form `group@@name`.
pub(crate) fn service(app: &App, _: &Admitted, namespace: &str, name: &str) -> Option<Arc<Service>> {
    app.registry.service(namespace, name)
}

/// Returns the instances of a service in the form of Nacos 2.x or 3.x, see [`service_info`].
pub(crate) fn instances(
    app: &App,
    _: &Admitted,
    service: &ServiceKey,
    form: ListForm,
    healthy_only: bool,
    clusters: &str,
) -> Result<DatedList> {
    dated_list(app, service, form, healthy_only, clusters)
}

/// Returns the time for a list that is built now, in Unix milliseconds.
pub(crate) fn now_ms(app: &App) -> u64 {
    push::list::now_ms(&app.registry, &app.commit)
}

/// Returns the instances of a service in the form of Nacos 2.x or 3.x. `clusters` are the names of the wanted clusters,
/// separated by commas, or empty for all clusters. A service that doesn't exist has no instances.
pub fn service_info(app: &App, service: &ServiceKey, form: ListForm, healthy_only: bool, clusters: &str) -> Bytes {
    let key = list_key(app, form, healthy_only, clusters);
    match app.registry.find_service(service) {
        Some(service) => push::list::list(&service, &key, || now_ms(app)),
        None => unknown_service_info(&service.name, &key, now_ms(app)),
    }
}

/// Returns the same list as [`service_info`] without copying it. Fails if it is too large for an answer.
pub(crate) fn dated_list(
    app: &App,
    service: &ServiceKey,
    form: ListForm,
    healthy_only: bool,
    clusters: &str,
) -> Result<DatedList> {
    let key = list_key(app, form, healthy_only, clusters);
    match app.registry.find_service(service) {
        Some(service) => push::list::dated(&service, &key, now_ms(app)),
        None => Ok(DatedList::new(unknown_service_info(&service.name, &key, now_ms(app)))),
    }
}

fn list_key<'a>(app: &App, form: ListForm, healthy_only: bool, clusters: &'a str) -> ListKey<'a> {
    let cache_ms = u64::try_from(app.registry.settings().switches().default_push_cache_millis).unwrap_or_default();
    ListKey { form, healthy_only, cache_ms, clusters }
}

/// Returns the namespace `only`, or all namespaces. Namespaces without services are left out.
pub(crate) fn namespaces(app: &App, _: &Admitted, only: Option<&str>) -> Vec<Arc<Namespace>> {
    only.map_or_else(|| app.registry.namespaces(), |name| app.registry.namespace(name).into_iter().collect())
}

/// Selects the services of one group, or all services of the namespace.
pub(crate) fn services(app: &App, _: &Admitted, namespace: &str, group: Option<&str>) -> Selection {
    Selection::new(&app.registry, namespace, group.map(|group| [group, GROUP_SEPARATOR].concat()).unwrap_or_default())
}

/// Returns one page of the names of the services in a group, and the number of services on all pages. The group `*`
/// selects all services, whose names then contain their groups.
pub(crate) fn service_names(
    app: &App,
    admitted: &Admitted,
    (namespace, group): (&str, &str),
    filter: &Filter,
    (page_no, page_size): (i64, i64),
) -> Result<(Vec<String>, usize)> {
    let group = Some(group).filter(|group| *group != EVERY_GROUP);
    let mut services = services(app, admitted, namespace, group);
    if *filter != Filter::All {
        services = services.filter(|service| keeps(filter, service));
    }
    let count = services.len();
    let prefix_bytes = group.map_or(0, |group| group.len() + GROUP_SEPARATOR.len());
    let page = services.page(cut(page_no, page_size, count)?);
    let names = page.iter().filter_map(|service| service.key().name.get(prefix_bytes..).map(str::to_owned));
    Ok((names.collect(), count))
}

/// Whether `service` passes the filter that the request has chosen.
fn keeps(filter: &Filter, service: &Service) -> bool {
    match filter {
        Filter::All => true,
        Filter::Service(pair) => pair.is_in(&service.settings().metadata),
        Filter::Instance(pair) => {
            service.any(|slot| slot.with(|known| known.metadata.as_ref().is_some_and(|metadata| pair.is_in(metadata))))
        }
    }
}

/// Returns the indexes of the services that belong on page `page_no`, out of `count` services. The first page has the
/// number 1. A smaller number also gives the first page.
fn cut(page_no: i64, page_size: i64, count: usize) -> Result<Range<usize>> {
    if page_size < 0 && count > 0 {
        return Err(Error::Input(format!("pageSize must not be negative: {page_size}")));
    }
    let start = usize::try_from((page_no - 1) * page_size).unwrap_or_default().min(count);
    let end = start.saturating_add(usize::try_from(page_size).unwrap_or_default()).min(count);
    Ok(start..end)
}

fn weight(asked: f64) -> Result<f64> {
    check_weight(asked).map(|()| bounded_weight(asked))
}

/// Returns an error if a weight is outside of the allowed range. This applies to registrations. A wrong weight in a
/// heartbeat is corrected instead.
pub fn check_weight(weight: f64) -> Result<()> {
    if is_weight(weight) { Ok(()) } else { Err(Refusal::Weight.about(&format!("0.0 to {MAX_WEIGHT:.1}"))) }
}

/// Fails unless `key` names a service and an address.
pub(crate) fn check_key(key: &InstanceKey) -> Result<()> {
    check_format(&key.service.name)?;
    if key.ip.trim().is_empty() { Err(Error::Input("Param 'ip' is required.".into())) } else { Ok(()) }
}

/// Returns an error if an instance is too large for the store. The store would refuse the instance too, but until then
/// the instance would wait in a queue and take megabytes of memory.
pub fn check_room(key: &InstanceKey, instance: &Instance) -> Result<()> {
    let names = [&key.service.namespace, &key.service.name, &key.cluster, &key.ip].map(|name| name.len());
    let pairs = instance.metadata.iter().flat_map(Metadata::iter).map(|(key, value)| key.len() + value.len());
    let bytes = names.into_iter().chain(pairs).sum::<usize>() + instance.app.as_deref().map_or(0, str::len);
    if bytes > MAX_ROW_BYTES {
        return Err(Error::Input(format!(
            "an instance of {bytes} bytes is more than the {MAX_ROW_BYTES} that can be stored"
        )));
    }
    Ok(())
}

/// Checks that a service name has the form `group@@name` with a group that is not empty (`spec/instance-api.md` 1.3).
/// As in Nacos, a name with `@@` at its end is accepted too, such as `group@@name@@`.
///
/// # Errors
/// Returns [`Error::Input`] with a message that says what is wrong with the name.
pub fn check_format(name: &str) -> Result<()> {
    // This quick check accepts nearly all valid names: a group, then `@@`, then a name that doesn't begin with `@`.
    // Only the names that it doesn't accept need the slower check below.
    if group_end(name).is_some_and(|end| end > 0 && name.as_bytes().get(end + 2).is_some_and(|byte| *byte != b'@')) {
        return Ok(());
    }
    let mut parts = name.split(GROUP_SEPARATOR);
    let group = parts.next().unwrap_or_default();
    if parts.all(str::is_empty) {
        let rule = "it should be format as 'groupName@@serviceName'";
        return Err(Error::Input(format!("Param 'serviceName' is illegal, {rule}")));
    }
    if group.is_empty() {
        return Err(Error::Input("Param 'serviceName' is illegal, groupName can't be empty".into()));
    }
    Ok(())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn pages_of_a_list() {
        assert_eq!(cut(1, 2, 5), Ok(0..2));
        assert_eq!(cut(3, 2, 5), Ok(4..5));
        assert_eq!(cut(4, 2, 5), Ok(5..5));
        assert_eq!((cut(0, 2, 5), cut(-4, 2, 5)), (Ok(0..2), Ok(0..2)));
        assert_eq!((cut(1, 0, 5), cut(3, 0, 5)), (Ok(0..0), Ok(0..0)));
        assert!(cut(1, -1, 5).is_err() && cut(0, -9, 5).is_err());
        assert_eq!(cut(1, -1, 0), Ok(0..0));
        let far = i64::from(i32::MAX);
        assert_eq!((cut(far, far, 5), cut(1, far, 5), cut(-far, far, 5)), (Ok(5..5), Ok(0..5), Ok(0..5)));
    }
}
