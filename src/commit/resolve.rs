//! Finds out which steps carry out a command. A step is, for example, "write this row to disk and to the registry".
//! This module only returns the steps, and they are applied a little later.
//!
//! Many steps depend on the current data. For example, a command may change only the weight of an instance, but the row
//! contains all properties of the instance. So the other properties are read from the registry.
//!
//! These data can't change before the steps are applied. A command that would change them has to wait until then (see
//! [`footprint`](super::footprint)). All times in ms are those of the `AwakeClock`.

mod account;
mod configuration;
mod connected;
mod guard;
mod health;
mod install;
mod instance;
mod label;
mod maintenance;
mod merge;
mod service;
mod switch;
mod visible;

use std::collections::HashSet;
use std::sync::Arc;

use crate::error::{Error, Result};
use crate::model::command::{Command, Keys, Outcome, Patch, Presumption};
use crate::model::fact::Stamp;
use crate::model::settings::Switches;
use crate::model::{Instance, InstanceKey, Row, ServiceKey};
use crate::registry::{Lookup, Registry, Service, Slot};
use crate::store::{check_size, codec};
pub(super) use visible::Visible;

/// An instance may grow by this many bytes even on a full disk, so that operators can still change its weight.
const GROWTH_BYTES: usize = 64;

/// One step of a command that is being carried out.
pub(super) enum Step {
    /// Writes a row to disk and then applies it to the registry.
    Row {
        row: Row,
        /// The place of the row's instance in the registry. If it is empty, the instance is looked up later.
        found: Lookup,
        source: Source,
    },
    /// Creates a service in memory. It isn't written to disk.
    CreateService(ServiceKey),
    /// Removes the clusters with these names if they have neither instances nor settings. This isn't written to disk,
    /// because such clusters are not stored.
    CleanClusters(ServiceKey, HashSet<Arc<str>>),
    /// Reports an instance to the health checks, to subscribers and to other nodes, although it hasn't changed.
    NotifyInstance {
        service: Arc<Service>,
        slot: Arc<Slot>,
        /// Whether the request counts as a heartbeat of the client.
        renew: bool,
    },
    /// Reports a service to the health checks, to subscribers and to other nodes, although it hasn't changed.
    NotifyService(Arc<Service>),
    /// Replaces the switches in the memory of this node, for debugging. The stored switches stay the same.
    OverrideSwitches(Box<Switches>),
    /// Changes the health of an ephemeral instance. This isn't written to disk. After a restart, heartbeats show again
    /// which instances are healthy.
    SetHealth {
        service: Arc<Service>,
        slot: Arc<Slot>,
        healthy: bool,
        /// The last heartbeat when this step was planned. After a later one, the instance stays healthy.
        last_beat_ms: u64,
    },
    /// Ends the presumption that an instance is dead, because its client is back. This isn't written to disk.
    Revive(Arc<Service>, Arc<Slot>),
    /// Presumes an instance dead, unless it has had a heartbeat after this time. Clients don't get it while it is unhealthy.
    Conceal(Arc<Service>, Arc<Slot>, u64, Presumption),
    /// Notes whether the port of a persistent instance has closed. This isn't written to disk.
    NotePort(Arc<Service>, Arc<Slot>, bool),
    /// Records that the client is alive, because it has registered the instance again. This isn't written to disk.
    Renew(Arc<Slot>),
    /// Records that another node has received a heartbeat at this time. This isn't written to disk.
    RecordBeat(Arc<Slot>, u64),
}

/// Says why a row is changed. This decides which time is recorded as the last heartbeat of the instance.
#[derive(Debug, Clone, Copy)]
pub(super) enum Source {
    /// A client or an operator has sent a request. It counts as a heartbeat if `renew` is true.
    Request { renew: bool },
    /// This node has removed the instance or made it unhealthy, because no heartbeat has come since `last_beat_ms`.
    Silence { last_beat_ms: u64 },
    /// The instance in the row already has the right version, usually because it comes from another node.
    Peer {
        /// The time of the client's last heartbeat, or 0 if none is known.
        heard_ms: u64,
    },
}

impl Step {
    pub(super) fn row(row: Row) -> Self {
        Step::Row { row, found: Lookup::default(), source: Source::Request { renew: false } }
    }

    /// Creates a step that changes only the health of an instance, unless it has that health already.
    fn health(found: Lookup, healthy: bool) -> Option<Self> {
        let Lookup { service: Some(service), slot: Some(slot) } = found else { return None };
        let before = slot.instance();
        if before.healthy == healthy || !before.may_be_healthy() {
            return None;
        }
        if slot.is_ephemeral() {
            let last_beat_ms = slot.last_beat_ms();
            return Some(Step::SetHealth { service, slot, healthy, last_beat_ms });
        }
        let row = Row::Instance(slot.key(service.key()), Some(Arc::new(Instance { healthy, ..(*before).clone() })));
        Some(Step::Row {
            row,
            found: Lookup { service: Some(service), slot: Some(slot) },
            source: Source::Peer { heard_ms: 0 },
        })
    }

    /// Creates the step that notes whether the port of an instance has closed, unless that is known already.
    fn port(found: &Lookup, is_closed: bool) -> Option<Self> {
        let slot = found.slot.as_ref().filter(|slot| slot.has_closed_port() != is_closed)?;
        Some(Step::NotePort(found.service.clone()?, slot.clone(), is_closed))
    }

    /// Creates the step that follows a sign of life. Returns `None` unless the instance is presumed dead.
    fn revive(found: &Lookup) -> Option<Self> {
        let slot = found.slot.as_ref().filter(|slot| slot.is_presumed_dead())?;
        Some(Step::Revive(found.service.clone()?, slot.clone()))
    }

    /// Creates the steps that presume an instance dead. It is concealed first, so that no client gets it as unhealthy.
    fn presume(found: Lookup, cause: Presumption) -> Vec<Self> {
        let Lookup { service: Some(service), slot: Some(slot) } = &found else { return Vec::new() };
        let mut steps = vec![Step::Conceal(service.clone(), slot.clone(), slot.last_beat_ms(), cause)];
        steps.extend(Step::health(found, false));
        steps
    }

    /// Returns the size of the row if it is a new or a clearly larger instance, or the settings of a service or cluster.
    pub(super) fn growth(&self, registry: &Registry) -> usize {
        let Step::Row { row, .. } = self else { return 0 };
        let grows = if let Row::Instance(key, Some(new)) = row {
            let old = registry.find(key).map(|slot| Row::Instance(key.clone(), Some(slot.instance())));
            new.is_listed() && old.is_none_or(|old| codec::size(row) > codec::size(&old) + GROWTH_BYTES)
        } else {
            matches!(row, Row::Service(_, Some(_)) | Row::Cluster(_, Some(_)))
        };
        if grows { codec::size(row) } else { 0 }
    }

    fn put(key: InstanceKey, instance: Instance, found: Lookup, renew: bool) -> Self {
        Step::Row { row: Row::Instance(key, Some(Arc::new(instance))), found, source: Source::Request { renew } }
    }

    fn remove(key: InstanceKey, found: Lookup) -> Self {
        Step::Row { row: Row::Instance(key, None), found, source: Source::Request { renew: false } }
    }
}

/// The steps that carry out a command, and the answer for its caller.
pub(super) struct Resolved {
    /// The steps in the order in which they have to be applied.
    pub(super) steps: Vec<Step>,
    /// The answer for the sender of the command. Even a command that fails can have steps. For example, a registration
    /// with an invalid cluster name fails but still creates the service, as in Nacos.
    pub(super) outcome: Result<Outcome>,
}

impl Resolved {
    fn nothing() -> Self {
        Self { steps: Vec::new(), outcome: Ok(Outcome::Done) }
    }

    /// Like [`steps`](Self::steps), for rows that are known to be small enough.
    fn unchecked(steps: impl IntoIterator<Item = Step>) -> Self {
        Self { steps: steps.into_iter().collect(), ..Self::nothing() }
    }

    /// Fails with [`Error::Input`] if a row is too large for the store, because repeating the command doesn't help
    /// then.
    fn steps(steps: Vec<Step>) -> Result<Self> {
        for step in &steps {
            if let Step::Row { row, .. } = step {
                check_row(row)?;
            }
        }
        Ok(Self { steps, ..Self::nothing() })
    }

    fn rows(rows: Vec<Row>) -> Result<Self> {
        Self::steps(rows.into_iter().map(Step::row).collect())
    }

    /// Creates the result for a command that leaves an instance as it is, for example because a client has registered
    /// the same instance again. The instance is still reported to subscribers. If `renew` is true, the command counts
    /// as a heartbeat.
    fn notify(found: Lookup, renew: bool) -> Self {
        let Lookup { service: Some(service), slot: Some(slot) } = found else { return Self::nothing() };
        Self::unchecked([Step::NotifyInstance { service, slot, renew }])
    }

    /// Creates the result for a client that has connected again and repeats its registration. This only shows that the
    /// client is alive. There is nothing to store, and subscribers need no new list.
    fn renew(found: Lookup) -> Self {
        Self::unchecked(found.slot.map(Step::Renew))
    }
}

fn check_row(row: &Row) -> Result<()> {
    check_size(row).map_err(|error| match error {
        Error::Limit(text) => Error::Input(text),
        other => other,
    })
}

/// Finds the steps that carry out `command`, without changing anything yet. An error means that the command is not
/// possible, for example because a service is unknown.
pub(super) fn resolve(visible: Visible<'_>, command: &Command, stamp: Stamp, now_ms: u64) -> Result<Resolved> {
    let registry = visible.registry;
    match command {
        Command::Register(key, instance) => instance::register(visible, key, instance.clone()),
        Command::Deregister(key) => instance::deregister(registry, key),
        Command::Exchange { register, remove } => instance::exchange(visible, register, remove, stamp),
        Command::Replace(key, Instance { weight, enabled, metadata, .. }, _)
            if key.ephemeral && (registry.is_connected(key) || registry.find(key).is_some()) =>
        {
            let patch = Patch { weight: Some(*weight), enabled: Some(*enabled), ..Patch::default() };
            let patch = Patch { metadata: Some(metadata.clone()), ..patch };
            instance::patch_one(visible, key.clone(), &patch, Keys::Replaced, stamp)
        }
        Command::Replace(key, instance, text) => instance::replace(visible, key, instance.clone(), text),
        Command::Patch(address, patch) => instance::patch(visible, address, patch, Keys::Replaced, stamp),
        Command::Amend(address, patch) => instance::patch(visible, address, patch, Keys::Kept, stamp),
        Command::PatchEphemeral(address, patch, keys) => {
            instance::patch_one(visible, address.instance_key(true), patch, *keys, stamp)
        }
        Command::ChangeMetadata(service, scope, change) => {
            instance::change_metadata(visible, service, scope, change, stamp)
        }
        Command::SetHealth(address, healthy) => health::set(registry, address, *healthy, stamp),
        Command::TurnHealthy(key) => Ok(health::turn_healthy(registry, key)),
        Command::Reopen(key) => Ok(health::reopen(registry, key)),
        Command::TurnUnhealthy { key, last_beat_ms } => Ok(health::turn_unhealthy(registry, key, *last_beat_ms)),
        Command::Presume { key, last_beat_ms, cause } => Ok(health::presume(registry, key, *last_beat_ms, *cause)),
        Command::Expire { key, last_beat_ms } => Ok(health::expire(registry, key, *last_beat_ms)),
        Command::CheckedHealth { key, healthy } => health::checked(registry, key, *healthy),
        Command::CheckedPort(key, is_closed) => Ok(Resolved::unchecked(Step::port(&registry.look_up(key), *is_closed))),
        Command::CreateService(key, settings) => service::create(visible, key, settings),
        Command::UpdateService(key, settings) => service::update(visible, key, settings),
        Command::DeleteService(key) => service::delete(visible, key, None),
        Command::DeleteServiceAsOf(key, asked) => service::delete(visible, key, Some(*asked)),
        Command::OverrideAnew(key, patch) => connected::patch_anew(registry, key, patch, stamp),
        Command::Override(key, patch) => connected::patch(registry, key, patch, stamp),
        Command::ResetOverride(key) => connected::edit(registry, key, |parts| parts.reset(stamp)),
        Command::PutBack(key, sent, seen) if sent.connected_client().is_none() => {
            instance::describe(registry, key, sent, *seen)
        }
        Command::PutBack(key, sent, seen) => {
            connected::put_back(registry, key, &instance::with_id(visible, key, sent.clone()), *seen, stamp, now_ms)
        }
        Command::Bury(key, seen) => Ok(connected::bury(registry, key, *seen)),
        Command::Withdraw(keys) => instance::withdraw(registry, keys),
        Command::DeleteEmptyService(key) => service::delete_empty(visible, key),
        Command::CleanService(key) => service::clean(visible, key),
        Command::CleanClusters(key, names) => {
            Ok(Resolved::unchecked([Step::CleanClusters(key.clone(), names.clone())]))
        }
        Command::UpdateCluster(key, settings) => service::update_cluster(visible, key, settings),
        Command::Switch(change) => switch::change(registry, change),
        Command::Label(change) => label::change(registry, change),
        Command::Account(change) => account::resolve(registry.settings(), change),
        Command::Subscriptions(changes) => {
            Resolved::rows(changes.iter().map(|(key, one)| Row::Subscription(key.clone(), one.clone())).collect())
        }
        Command::Merge(facts) => Ok(merge::merge(registry, facts, now_ms)),
        Command::Forget(known) => Ok(merge::forget(registry, known)),
        Command::PeerHealth(service, reported) => Ok(merge::health(registry, service, reported)),
        Command::Install(rows) => Ok(install::install(registry, rows)),
        Command::InstallPiece(rows) => Ok(install::install_piece(registry, rows)),
        Command::Configuration(change) => configuration::resolve(registry, change),
        Command::Maintenance(change) => maintenance::change(registry.maintenances(), change),
        Command::Nothing => Ok(Resolved::nothing()),
        Command::If(expects, command) => match guard::unmet(registry, expects) {
            unmet if unmet.is_empty() => resolve(visible, command, stamp, now_ms),
            unmet => Ok(Resolved { outcome: Ok(Outcome::Unmet(unmet)), ..Resolved::nothing() }),
        },
        Command::AmendService(key, named) => {
            service::update(visible, key, &named.over(&registry.service_settings(key)))
        }
        Command::AmendCluster(key, named) => {
            let settings = named.over(&registry.cluster_settings(key), &registry.persistent_in(key));
            service::update_cluster(visible, key, &settings.map_err(Error::Input)?)
        }
    }
}
