//! Finds out which rows have to be written for the commands that clients and operators send for instances
//! (`spec/instance-api.md` 5).

use std::collections::HashSet;
use std::sync::Arc;

use super::{Resolved, Source, Step, Visible, check_row, connected, health};
use crate::commit::stamp;
use crate::error::{Error, Refusal, Result};
use crate::model::command::{Address, Keys, MetadataChange, Outcome, Patch, Scope};
use crate::model::fact::{Stamp, Version};
use crate::model::{Instance, InstanceKey, Metadata, Row, ServiceKey};
use crate::registry::{Lookup, Registry, Service, check_cluster_name, check_storable_name, is_cluster_name};

/// The most memory that one change of metadata may add to ephemeral instances, in bytes. Each may get a copy.
const MAX_ADDED_BYTES: usize = 64 << 20;

pub(super) fn register(visible: Visible<'_>, key: &InstanceKey, instance: Instance) -> Result<Resolved> {
    register_numbered(visible, key, instance, &mut FreeNumbers::default())
}

/// Joins the steps of several registrations and removals. If one of them is refused, there are no steps at all.
pub(super) fn exchange(
    visible: Visible<'_>,
    new: &[(InstanceKey, Instance)],
    old: &[InstanceKey],
    stamp: Stamp,
) -> Result<Resolved> {
    let mut seen = foldhash::HashSet::default();
    let mut numbers = FreeNumbers::default();
    let mut steps = Vec::new();
    let last_of_each: Vec<_> = new.iter().rev().filter(|(key, _)| seen.insert(key)).collect();
    for (key, instance) in last_of_each.into_iter().rev() {
        let part = register_numbered(visible, key, instance.clone(), &mut numbers)?;
        part.outcome?;
        steps.extend(part.steps);
    }
    for key in old.iter().filter(|key| seen.insert(*key)) {
        steps.extend(Resolved::steps(Vec::from_iter(connected::deregister(visible.registry, key, stamp)))?.steps);
    }
    Ok(Resolved::unchecked(steps))
}

/// Removes instances that live by heartbeats.
pub(super) fn withdraw(registry: &Registry, keys: &[InstanceKey]) -> Result<Resolved> {
    let mut steps = Vec::new();
    for key in keys {
        let found = registry.look_up(key);
        if stamp::known(registry, key, &found).is_none_or(|known| known.connected_client().is_none()) {
            steps.extend(remove_unconnected(registry, key, found)?.steps);
        }
    }
    Ok(Resolved::unchecked(steps))
}

fn register_numbered(
    visible: Visible<'_>,
    key: &InstanceKey,
    mut instance: Instance,
    numbers: &mut FreeNumbers,
) -> Result<Resolved> {
    let found = visible.find(key);
    let service = found.service.as_deref();
    if service.is_none() {
        check_storable_name(&key.service.name)?;
    }
    let is_stored = service.is_some_and(Service::is_stored);
    let service_row = (!key.ephemeral && !is_stored).then(|| Row::Service(key.service.clone(), Some(Arc::default())));
    let has_cluster =
        found.slot.is_some() || service.is_some_and(|service| visible.cluster(service, &key.cluster).is_some());
    if !has_cluster && let Err(error) = check_cluster_name(&key.cluster) {
        // The cluster name is invalid, so the instance is refused. As in Nacos, its service is created nevertheless
        // (`spec/instance-api.md` 1.3). For a persistent instance, the service is also stored (2.1).
        check_row(&Row::Service(key.service.clone(), Some(Arc::default())))?;
        let made = service_row.map_or_else(|| Step::CreateService(key.service.clone()), Step::row);
        return Ok(Resolved { steps: vec![made], outcome: Err(error) });
    }
    let by_connection = instance.connected_client().is_some();
    let known = found.slot.as_ref().map(|slot| slot.instance());
    // A library's registration marks its values as the client's own, which lets a heartbeat replace them after a
    // restart. But deploy tools use libraries too, so a listed instance only keeps a mark that it already has for the
    // same values. `api::instances::beats` sets it again when a heartbeat repeats the new ones.
    if instance.version.is_of_client() && known.as_ref().is_some_and(|known| !repeats_own_values(known, &instance)) {
        instance.version = Version::new(instance.version.stamp);
    }
    // A client that sends heartbeats takes nothing over from a connected one.
    let known = known.filter(|known| by_connection || known.connected_client().is_none());
    numbers.assign(visible, key, &mut instance, service, known.as_deref());
    // An instance that is presumed dead takes its health from this registration, as if the node had forgotten it.
    let revival = Step::revive(&found);
    if by_connection {
        instance = connected::registered(visible.registry, key, instance);
    } else if let Some(known) = known.filter(|_| revival.is_none()) {
        instance.healthy = known.healthy;
    }
    // Some clients register the same instance again and again. If nothing has changed, a node without peers doesn't
    // write the instance to disk again.
    //
    // A node with peers always writes an ephemeral instance, to store the time of the registration. Another node may
    // have removed the instance a moment ago, and the later of the two changes wins.
    let has_peers = key.ephemeral && visible.registry.is_member();
    // The first registration of a copied instance is stored too, so that later ones count as changes by the client.
    let is_same = |known: &Instance| {
        // The health of an ephemeral instance isn't logged, so a registration that only heals needs no row.
        let is_healed = || key.ephemeral && !known.healthy && Instance { healthy: true, ..known.clone() } == instance;
        (*known == instance || is_healed()) && !connected::is_copy(known)
    };
    let is_known = !has_peers && found.slot.as_ref().is_some_and(|slot| slot.with(is_same));
    if service_row.is_none() && is_known {
        let healing = Step::health(found.clone(), instance.healthy);
        let mut resolved = if by_connection { Resolved::renew(found) } else { Resolved::notify(found, true) };
        resolved.steps.extend(healing.or(revival));
        return Ok(resolved);
    }
    let mut steps = Vec::with_capacity(2);
    steps.extend(service_row.map(Step::row));
    steps.push(Step::put(key.clone(), instance, found, true));
    steps.extend(revival);
    Resolved::steps(steps)
}

/// Whether `sent` has the weight and the metadata of `known`, and these are known to be its client's own.
fn repeats_own_values(known: &Instance, sent: &Instance) -> bool {
    known.version.is_of_client() && known.weight == sent.weight && known.metadata == sent.metadata
}

/// Gives a listed instance the weight, the metadata and the mark that follow from a heartbeat, unless it has changed
/// since `seen`. The new version loses against every later request, so it undoes nothing that an operator has done
/// through another member.
pub(super) fn describe(
    registry: &Registry,
    key: &InstanceKey,
    sent: &Instance,
    seen: Option<Stamp>,
) -> Result<Resolved> {
    let found = registry.look_up(key);
    let known = found.slot.as_ref().map(|slot| slot.instance()).filter(|known| Some(known.version.stamp) == seen);
    let Some(known) = known else { return Ok(Resolved::nothing()) };
    let version = Version { stamp: known.version.stamp.successor(), ..sent.version };
    let instance = Instance { weight: sent.weight, metadata: sent.metadata.clone(), version, ..(*known).clone() };
    let row = Row::Instance(key.clone(), Some(Arc::new(instance)));
    Resolved::steps(vec![Step::Row { row, found, source: Source::Peer { heard_ms: 0 } }])
}

/// Returns a registration that is put back, with its id. Another instance may have got its former number.
pub(super) fn with_id(visible: Visible<'_>, key: &InstanceKey, mut sent: Instance) -> Instance {
    let Lookup { service, slot } = visible.find(key);
    let known = slot.map(|slot| slot.instance());
    FreeNumbers::default().assign(visible, key, &mut sent, service.as_deref(), known.as_deref());
    sent
}

/// Hands out the ids for the new instances of one command: the smallest numbers that no other instance of the service
/// uses as its id. Ephemeral and persistent instances are numbered separately (`spec/instance-api.md` 2.3).
#[derive(Default)]
struct FreeNumbers {
    next: u64,
}

impl FreeNumbers {
    /// Gives `instance` its id: the one that its client chose, that of the instance `known`, or a new number.
    fn assign(
        &mut self,
        visible: Visible<'_>,
        key: &InstanceKey,
        instance: &mut Instance,
        service: Option<&Service>,
        known: Option<&Instance>,
    ) {
        let by_connection = instance.connected_client().is_some();
        let own_id = instance.id.take().filter(|_| by_connection || !key.ephemeral);
        instance.id = match known {
            _ if own_id.is_some() => own_id,
            Some(known) if !by_connection || (known.wants_number_id() && instance.wants_number_id()) => {
                known.id.clone()
            }
            _ => instance.wants_number_id().then(|| self.take(visible, service, key)),
        };
    }

    fn take(&mut self, visible: Visible<'_>, service: Option<&Service>, key: &InstanceKey) -> Box<str> {
        let from = self.next.max(visible.next_ids.map_or(0, |ids| ids.first_for(key)));
        let free = service.map_or(from, |service| service.free_number(key.ephemeral, from));
        self.next = free + 1;
        free.to_string().into()
    }
}

pub(super) fn deregister(registry: &Registry, key: &InstanceKey) -> Result<Resolved> {
    if let Some(step) = connected::hide(registry, key) {
        return Resolved::steps(vec![step]);
    }
    remove_unconnected(registry, key, registry.look_up(key))
}

fn remove_unconnected(registry: &Registry, key: &InstanceKey, found: Lookup) -> Result<Resolved> {
    if found.slot.is_some() {
        return Resolved::steps(vec![Step::remove(key.clone(), found)]);
    }
    let mut steps = Vec::new();
    if let Some(service) = found.service {
        if service.cluster(&key.cluster).is_none() {
            check_cluster_name(&key.cluster)?;
        }
        steps.push(Step::NotifyService(service));
    }
    // This node doesn't know the instance, but another node may. So store a tombstone, a row that says that the
    // instance was removed. The other node will receive this row.
    if key.ephemeral && registry.may_merge() && is_cluster_name(&key.cluster) {
        steps.push(Step::remove(key.clone(), Lookup::default()));
    }
    Resolved::steps(steps)
}

/// Replaces the properties of an instance. If no cluster of the service has an instance with this IP address and port,
/// the caller gets an error that contains `text`, a description of the instance. If only another cluster has one, a new
/// instance is added to the cluster in `key`.
pub(super) fn replace(visible: Visible<'_>, key: &InstanceKey, instance: Instance, text: &str) -> Result<Resolved> {
    let ServiceKey { namespace, name } = &key.service;
    let Some(service) = visible.service(&key.service) else {
        return Err(Error::Refused(format!("service not found, namespace: {namespace}, service: {name}")));
    };
    let is_known = service.any(|slot| {
        let has_port = key.port == 0 || slot.port() == key.port;
        has_port && slot.ip() == &*key.ip && slot.is_ephemeral() == key.ephemeral
    });
    if !is_known {
        return Err(Error::Refused(format!("instance not exist: {text}")));
    }
    register(visible, key, instance)
}

/// Finds the instance at an address. If there is a persistent and an ephemeral instance, the persistent one is
/// returned.
pub(super) fn at_address(visible: Visible<'_>, address: &Address) -> Option<(InstanceKey, Lookup)> {
    let of_kind = |ephemeral| {
        let key = address.instance_key(ephemeral);
        let found = visible.find(&key);
        found.slot.is_some().then_some((key, found))
    };
    of_kind(false).or_else(|| of_kind(true))
}

pub(super) fn patch(
    visible: Visible<'_>,
    address: &Address,
    patch: &Patch,
    keys: Keys,
    stamp: Stamp,
) -> Result<Resolved> {
    let has_persistent = visible.registry.find(&address.instance_key(false)).is_some();
    patch_one(visible, address.instance_key(!has_persistent), patch, keys, stamp)
}

/// Changes some properties of an instance. That is no sign of life, because it may come from an operator.
pub(super) fn patch_one(
    visible: Visible<'_>,
    key: InstanceKey,
    patch: &Patch,
    keys: Keys,
    stamp: Stamp,
) -> Result<Resolved> {
    if key.ephemeral && !visible.only_agreed && visible.registry.is_connected(&key) {
        return connected::patch(visible.registry, &key, patch, stamp);
    }
    let found = visible.find(&key);
    let slot = found.slot.as_ref().ok_or_else(|| Refusal::UnknownInstance.about(""))?;
    let before = slot.instance();
    let mut instance = (*before).clone();
    match &patch.metadata {
        Some(named) if keys == Keys::Kept || before.is_detached() => {
            instance.metadata = Some(before.metadata.iter().chain(named).flat_map(Metadata::iter).collect());
        }
        Some(metadata) => instance.metadata = metadata.clone(),
        None => {}
    }
    if let Some(app) = &patch.app {
        instance.app = Some(app.clone());
    }
    instance.weight = patch.weight.unwrap_or(instance.weight);
    instance.healthy = patch.healthy.map_or(instance.healthy, |wanted| health::granted(slot, wanted));
    instance.enabled = patch.enabled.unwrap_or(instance.enabled);
    Resolved::steps(vec![Step::put(key, instance, found, false)])
}

pub(super) fn change_metadata(
    visible: Visible<'_>,
    service: &ServiceKey,
    scope: &Scope,
    change: &MetadataChange,
    stamp: Stamp,
) -> Result<Resolved> {
    let Some(service) = visible.service(service) else {
        return Ok(Resolved { outcome: Ok(Outcome::Updated(Vec::new())), ..Resolved::nothing() });
    };
    let mut keys: Vec<InstanceKey> = match scope {
        Scope::All(ephemeral) => {
            let slots = service.view().slots;
            slots.iter().filter(|slot| slot.is_ephemeral() == *ephemeral).map(|slot| slot.key(service.key())).collect()
        }
        Scope::Instances(keys) => {
            let mut seen = HashSet::new();
            keys.iter().filter(|key| seen.insert(*key)).cloned().collect()
        }
    };
    // Persistent instances don't count, because a stored Raft log must replay with the same result.
    check_added(change, keys.iter().filter(|key| key.ephemeral).count())?;
    keys.sort_by_key(|key| key.ephemeral);
    let mut steps = Vec::with_capacity(keys.len());
    let mut updated = Vec::with_capacity(keys.len());
    for key in keys {
        if !visible.only_agreed && visible.registry.is_connected(&key) {
            steps.extend(connected::change_metadata(visible.registry, &key, change, stamp)?.steps);
            updated.push(key);
            continue;
        }
        let found = visible.find(&key);
        let Some(slot) = &found.slot else { continue };
        let before = slot.instance();
        let metadata = Some(changed_metadata(before.metadata.as_ref(), change));
        let instance = Instance { metadata, ..(*before).clone() };
        // Each row is checked at once, so that metadata that are too large are not copied for every instance first.
        steps.extend(Resolved::steps(vec![Step::put(key.clone(), instance, found, false)])?.steps);
        updated.push(key);
    }
    Ok(Resolved { outcome: Ok(Outcome::Updated(updated)), ..Resolved::unchecked(steps) })
}

fn check_added(change: &MetadataChange, instances: usize) -> Result<()> {
    // An override also keeps the names of removed keys.
    let (MetadataChange::Merge(added) | MetadataChange::Remove(added)) = change;
    let bytes: usize = added.iter().map(|pair| size_of_val(&pair) + pair.0.len() + pair.1.len()).sum();
    if bytes.saturating_mul(instances) > MAX_ADDED_BYTES {
        return Err(Error::Input(format!("one request may add {MAX_ADDED_BYTES} bytes of metadata to all instances")));
    }
    Ok(())
}

fn changed_metadata(before: Option<&Metadata>, change: &MetadataChange) -> Metadata {
    let before = before.into_iter().flat_map(Metadata::iter);
    match change {
        MetadataChange::Merge(added) => before.chain(added.iter()).collect(),
        MetadataChange::Remove(gone) => before.filter(|(key, _)| gone.get(key).is_none()).collect(),
    }
}
