//! The use cases of instances, and the one home of every rule about them.
//!
//! A transport makes a [`Request`], and calls `register`, `update` or `deregister`, which carry it out. The rules are
//! methods of the request that only read the registry, so a test or a simulation needs no node for them.
//!
//! - `meant` says which instance a request means.
//! - `updates` has the table of what an update does for each dialect and kind of instance.
//! - `beats` and `lists` answer heartbeats and readers, who never wait.
//! - `connected` and `keeper` have the life of instances whose clients keep a connection instead of sending heartbeats.
//! - `rejected` notes which clients authentication has kept out.

pub(crate) mod beats;
pub(crate) mod connected;
pub(crate) mod keeper;
pub(crate) mod lists;
mod meant;
pub(crate) mod rejected;
mod to_the_end;
pub(crate) mod updates;

pub use beats::record_beat;
pub(crate) use meant::Search;
pub use updates::Verb;

use super::services::check_format;
use crate::api::current::{self, Standing};
use crate::api::health_checks::expect_settings;
use crate::api::kit::recovery;
use crate::api::{self, Admitted, App, Guard, change_with, maintenances};
use crate::cluster::Quorum;
use crate::error::{Error, Refusal, Result};
use crate::model::command::{Address, Command, MetadataChange, Outcome, Patch, Scope};
use crate::model::fact::{Stamp, Version};
use crate::model::guard::Expect;
use crate::model::lifetime::Lifetime;
use crate::model::weight::{MAX_WEIGHT, bounded_weight, is_weight};
use crate::model::{ClusterKey, HealthChecker, Instance, InstanceKey, MAX_ROW_BYTES, Metadata, ServiceKey};
use crate::registry::Registry;
use meant::{Choice, meant};

/// Says whose rules a request follows.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Dialect {
    /// The HTTP API of Nacos 1.4.
    Nacos1,
    /// The routes below `/v1` of Nacos 2.5.
    Nacos2,
    /// The HTTP API of Nacos 3.x.
    Nacos3,
    /// A request over a connection.
    Connection,
}

/// What a request says about one instance.
#[derive(Debug, Clone)]
pub struct Request {
    /// The address as the request spells it. The kind is the usual one, unless the request `names_kind`.
    pub(crate) key: InstanceKey,
    pub(crate) names_kind: bool,
    pub(crate) named: Patch,
    /// The id that a connected client has chosen.
    pub(crate) id: Option<Box<str>>,
    pub(crate) dialect: Dialect,
    pub(crate) search: Search,
    /// Whether a client library of Nacos speaks for its own instance. Otherwise the request is an operator's.
    pub(crate) is_of_library: bool,
    /// Whether an update of an unknown instance creates it, as Nacos 1.4 does for all but its Java client.
    pub(crate) may_create: bool,
}

impl Request {
    /// Creates a request of an operator that names the kind of the instance, and no fields.
    pub fn new(key: InstanceKey, dialect: Dialect) -> Self {
        Self {
            key,
            names_kind: true,
            named: Patch::default(),
            id: None,
            dialect,
            search: Search::of(dialect),
            is_of_library: false,
            may_create: true,
        }
    }

    /// Adds the fields that the request names.
    #[must_use]
    pub fn naming(self, named: Patch) -> Self {
        Self { named, ..self }
    }

    /// Makes this the request of a client library.
    #[must_use]
    pub fn of_library(self) -> Self {
        Self { is_of_library: true, ..self }
    }

    /// Checks the request, and returns the instance that it describes. What it doesn't name has its usual value.
    fn described(&self) -> Result<Instance> {
        check_key(&self.key)?;
        let (Patch { metadata, app, weight, healthy, enabled }, usual) = (self.named.clone(), Instance::default());
        let instance = Instance {
            healthy: healthy.unwrap_or(usual.healthy),
            enabled: enabled.unwrap_or(usual.enabled),
            metadata: metadata.unwrap_or_else(|| Some(Metadata::default())),
            id: self.id.clone(),
            app,
            ..usual
        };
        check_room(&self.key, &instance)?;
        Ok(Instance { weight: weight.map_or(Ok(instance.weight), checked_weight)?, ..instance })
    }

    /// Returns the command that registers the instance at the node with the number `node`.
    ///
    /// # Errors
    /// A refusal if a field is invalid.
    pub fn registration(self, registry: &Registry, node: u32) -> Result<Command> {
        let request = Self { key: meant(registry, self.key, Choice::Own), ..self };
        if request.is_switch(registry, node) {
            return Self { dialect: Dialect::Nacos1, ..request }.update(registry, Verb::Put);
        }
        let mut instance = request.described()?;
        if request.is_of_library && request.key.ephemeral {
            instance.version = Version::of_client(Stamp::default());
        }
        Ok(Command::Register(request.key, instance))
    }

    /// Whether a registration comes from a deploy script that drains the instance of a gRPC client or puts it back. No
    /// heartbeats follow such a request.
    fn is_switch(&self, registry: &Registry, node: u32) -> bool {
        let Patch { enabled, weight, ref metadata, .. } = self.named;
        if self.is_of_library || (enabled.is_none() && weight.is_none()) {
            return false;
        }
        let Ok(key) = self.search.meant(registry, self.key.clone(), Choice::AsIn14 { names_kind: true }) else {
            return false;
        };
        let Some(known) = registry.fact(&key).filter(|known| known.is_detached() || registry.is_connected(&key)) else {
            return false;
        };
        let has_left = known
            .connected_client()
            .is_some_and(|client| !known.is_listed() || (client.node == node && !registry.held().contains(&key)));
        let is_bare = metadata.is_none() && key.ephemeral == self.key.ephemeral;
        let only_switches = enabled.is_some() || weight == Some(0.0) || known.weight == 0.0;
        enabled.is_some_and(|to| !(to && known.enabled)) || (is_bare && only_switches && !has_left)
    }

    /// Returns the command that removes the instance, if it exists. A library that sends heartbeats only removes its own
    /// instance, and a connected client at its address is another one.
    ///
    /// # Errors
    /// A refusal if the request names no service or no address, or if it fits the instances of several clusters.
    pub fn removal(self, registry: &Registry) -> Result<Command> {
        check_key(&self.key)?;
        let choice = if self.dialect == Dialect::Connection { Choice::Own } else { Choice::Named };
        let key = self.search.meant(registry, self.key, choice)?;
        Ok(if self.is_of_library && key.ephemeral { Command::Withdraw(vec![key]) } else { Command::Deregister(key) })
    }
}

/// Registers an instance that belongs to no connection.
pub(crate) async fn register(app: &App, admitted: &Admitted, request: Request) -> Result<()> {
    api::checks::kit(app)?;
    let is_of_connection = request.dialect == Dialect::Connection;
    let is_of_library = request.is_of_library;
    let quorum = if is_of_library { Quorum::Half } else { Quorum::Most };
    let mut command = request.registration(&app.registry, app.commit.time().node())?;
    if is_of_connection && let Command::Register(_, instance) = &mut command {
        instance.lifetime = Lifetime::Detached;
    }
    let registered = if let Command::Register(key, _) = &command { Some(key.clone()) } else { None };
    // Some clients send no heartbeats, and register again and again.
    let listed = registered.as_ref().and_then(|key| app.registry.find(key));
    if let Some(slot) = &listed {
        beats::note_origin(&app.registry, slot, admitted);
    }
    if registered.as_ref().is_some_and(|key| !key.ephemeral) {
        // The check of its target may add a guard.
        Box::pin(change_with(app, || api::change(app, admitted, command.clone()))).await?;
    } else {
        api::change_for(quorum, app, admitted, Guard::default(), command).await?;
    }
    if let Some(slot) = listed.filter(|slot| is_of_library && slot.is_ephemeral()) {
        beats::note_registration(&slot);
    }
    if let Some(key) = registered {
        recovery::note_registration(app, key);
    }
    Ok(())
}

/// Changes the instances at an address, see [`Request::updates`].
pub(crate) async fn update(app: &App, admitted: &Admitted, request: Request, verb: Verb) -> Result<()> {
    // A member that is behind may lack a persistent instance. It would then replace it, or add a twin.
    let may_be_persistent = !(request.names_kind && request.key.ephemeral);
    if may_be_persistent && app.has_group() && !request.finds_any(&app.registry, verb)? {
        match current::standing(app).await {
            Standing::Current => {}
            // Some clients register by this request, which needs no majority.
            Standing::Unsure if request.key.ephemeral => {}
            stale => return Err(stale.refusal()),
        }
    }
    let put_online = if request.only_enables() { Some(request.key.clone()) } else { None };
    // Only the first command can be about a persistent instance, so no other is repeated.
    change_with(app, || async {
        for command in request.clone().updates(&app.registry, verb)? {
            api::change_if(app, admitted, Guard::of_read(updates::found_by(&command)), command).await?;
        }
        Ok(())
    })
    .await?;
    match put_online {
        Some(key) => Box::pin(maintenances::end_for(app, admitted, &key)).await,
        None => Ok(()),
    }
}

/// Fails unless an instance of any kind has the address in `request`.
pub(crate) fn require(app: &App, _: &Admitted, request: &Request) -> Result<()> {
    let key = request.search.meant(&app.registry, request.key.clone(), Choice::NamedFirst)?;
    let is_known = meant::exists(&app.registry, &key);
    if is_known { Ok(()) } else { Err(Refusal::UnknownInstance.about("")) }
}

/// Removes an instance that belongs to no connection of the caller. If an operator names no kind, and the address has no
/// instance of the usual one, the other kind is meant.
pub(crate) async fn deregister(app: &App, admitted: &Admitted, mut request: Request) -> Result<()> {
    let find = |choice| request.search.meant(&app.registry, request.key.clone(), choice);
    let is_missing = || find(Choice::Named).map(|key| !meant::exists(&app.registry, &key));
    // A member that is behind would not find a persistent instance, and so remove nothing.
    if !request.names_kind && !request.is_of_library && is_missing()? {
        match current::standing(app).await {
            Standing::Current => {}
            // The request repeats the removal of an ephemeral instance, which needs no majority.
            Standing::Unsure if app.registry.fact(&request.key).is_some() => {}
            stale => return Err(stale.refusal()),
        }
        request.key = find(Choice::NamedFirst)?;
    } else if !request.key.ephemeral && request.search.goes_on(&app.registry, &request.key, Choice::Named) {
        current::require(app).await?;
    }
    let command = request.removal(&app.registry)?;
    api::change(app, admitted, command).await.map(drop)
}

/// Takes back all that operators have set for the instance of a connected client.
pub(crate) async fn reset_override(app: &App, admitted: &Admitted, request: Request) -> Result<()> {
    api::change(app, admitted, Command::ResetOverride(ephemeral_key(app, request)?)).await.map(drop)
}

/// Returns the key of the ephemeral instance at the address in `request`.
pub(super) fn ephemeral_key(app: &App, request: Request) -> Result<InstanceKey> {
    request.search.meant(&app.registry, InstanceKey { ephemeral: true, ..request.key }, Choice::Named)
}

/// Sets the health of an instance that has no health checks. For a persistent instance this goes through Raft,
/// because no check would tell a member that is away.
pub(crate) async fn set_health(app: &App, admitted: &Admitted, request: Request, healthy: bool) -> Result<()> {
    change_with(app, || async {
        let key = request.search.meant(&app.registry, request.key.clone(), Choice::PersistentFirst)?;
        if request.dialect == Dialect::Nacos2 {
            require_no_checks(app, &key)?;
        }
        let cluster = ClusterKey { service: key.service.clone(), name: key.cluster.clone() };
        let settings = app.registry.cluster_settings(&cluster);
        let address = address_of(key);
        let persistent = address.instance_key(false);
        if !app.has_group() || !app.registry.is_unchecked(&persistent) {
            return api::change(app, admitted, Command::SetHealth(address, healthy)).await;
        }
        let guard = Guard::of_read([Expect::Instance(persistent, true), expect_settings(&cluster, &settings)]);
        let command = Command::Patch(address, Patch { healthy: Some(healthy), ..Patch::default() });
        api::change_if(app, admitted, guard, command).await
    })
    .await
    .map(drop)
}

/// Gives the one refusal that Nacos 2 has for a cluster with checks and for one that doesn't exist.
fn require_no_checks(app: &App, InstanceKey { service, cluster, .. }: &InstanceKey) -> Result<()> {
    let settings = app.registry.find_service(service).and_then(|found| found.cluster(cluster)?.settings);
    if settings.is_some_and(|settings| settings.checker == HealthChecker::None) {
        return Ok(());
    }
    Err(Error::Input(format!("health check is still working, service: {}, cluster: {cluster}", service.name)))
}

/// The instances of a service whose metadata a request changes.
pub(crate) enum Among {
    All,
    /// All ephemeral ones (`true`), or all persistent ones.
    Kind(bool),
    Listed(Vec<InstanceKey>),
}

/// Changes the metadata of several instances of a service, and returns those that it has changed.
pub(crate) async fn change_metadata(
    app: &App,
    admitted: &Admitted,
    (service, among): (ServiceKey, Among),
    dialect: Dialect,
    change: MetadataChange,
) -> Result<Vec<InstanceKey>> {
    let choice = if dialect == Dialect::Nacos1 { Choice::AsIn14 { names_kind: true } } else { Choice::NamedFirst };
    let scope = match among {
        Among::Kind(ephemeral) => Scope::All(ephemeral),
        Among::Listed(keys) => {
            let keys = keys.into_iter().map(|key| Search::of(dialect).meant(&app.registry, key, choice));
            Scope::Instances(keys.collect::<Result<_>>()?)
        }
        Among::All => match app.registry.find_service(&service).filter(|found| found.has_persistent()) {
            None => Scope::All(true),
            Some(found) if !found.has_ephemeral() => Scope::All(false),
            Some(found) => Scope::Instances(found.view().slots.iter().map(|slot| slot.key(&service)).collect()),
        },
    };
    let outcome = api::change(app, admitted, Command::ChangeMetadata(service, scope, change)).await?;
    Ok(if let Outcome::Updated(keys) = outcome { keys } else { Vec::new() })
}

fn address_of(InstanceKey { service, cluster, ip, port, .. }: InstanceKey) -> Address {
    Address { service, cluster, ip, port }
}

fn checked_weight(asked: f64) -> Result<f64> {
    check_weight(asked).map(|()| bounded_weight(asked))
}

/// Returns an error if a weight is outside of the allowed range. This applies to registrations. A wrong weight in a
/// heartbeat is corrected instead.
pub(crate) fn check_weight(weight: f64) -> Result<()> {
    if is_weight(weight) { Ok(()) } else { Err(Refusal::Weight.about(&format!("0.0 to {MAX_WEIGHT:.1}"))) }
}

/// Fails unless `key` names a service and an address.
fn check_key(key: &InstanceKey) -> Result<()> {
    check_format(&key.service.name)?;
    if key.ip.trim().is_empty() { Err(Error::Input("Param 'ip' is required.".into())) } else { Ok(()) }
}

/// Returns an error if an instance is too large for the store. The store would refuse the instance too, but until then
/// the instance would wait in a queue and take megabytes of memory.
pub(crate) fn check_room(key: &InstanceKey, instance: &Instance) -> Result<()> {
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
