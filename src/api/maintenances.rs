//! The use cases of [maintenances](crate::model::maintenance).
//!
//! A request names an address and a [`Scope`]. It finds the services that have an instance or a maintenance there, and
//! changes all that the caller may write with one command. The two waits of a deploy have modules of their own:
//!
//! - `spread` finds out whether all subscribers know that the address is offline.
//! - `returns` finds out whether the instances at the address are back.

pub(crate) mod returns;
pub(crate) mod spread;

use std::collections::{BTreeMap, BTreeSet};
use std::net::Ipv4Addr;
use std::sync::Arc;
use std::time::Duration;

use super::current::{self, Standing};
use super::inventory::{self, name_of};
use super::{Admitted, App, Guard, change_with};
use crate::auth::access::{Names, READ, WRITE};
use crate::error::{Error, Refusal, Result};
use crate::model::command::Command;
use crate::model::configuration::Signature;
use crate::model::guard::Expect;
use crate::model::maintenance::{
    Endpoint, MAX_REASON_CHARS, Maintenance, MaintenanceChange, MaintenanceKey, Target, Verb,
};
use crate::model::member::Member;
use crate::model::plural::some_of;
use crate::model::{InstanceKey, ServiceKey};
use crate::net::work_queue::stopping;
use crate::os::task::spawn_blocking;
use crate::registry::{Service, Slot};
use crate::wire::inventory::{self as shape, Found};
use crate::wire::maintenance::{Changed, Omission, Share, Site};

/// A guard names at most this many other instances of a service, so that the command stays small.
const MAX_OTHERS: usize = 8;

/// The services that a request is about. The route has checked that the caller may read the named ones.
#[derive(Clone)]
pub(crate) enum Scope {
    Service(ServiceKey),
    /// The services of a group, or of all groups. Without a namespace, it means all that the caller may read.
    Group {
        namespace: Option<String>,
        group: Option<String>,
    },
}

impl Scope {
    fn has(&self, key: &ServiceKey) -> bool {
        match self {
            Self::Service(own) => own == key,
            Self::Group { namespace, group } => {
                namespace.as_deref().is_none_or(|id| *id == *key.namespace)
                    && group.as_deref().is_none_or(|group| group == key.group())
            }
        }
    }

    /// Returns the same group in all namespaces.
    fn widened(&self) -> Self {
        match self {
            Self::Service(_) => self.clone(),
            Self::Group { group, .. } => Self::Group { namespace: None, group: group.clone() },
        }
    }
}

/// What one service has at an address.
#[derive(Default)]
struct Presence {
    service: Option<Arc<Service>>,
    slots: Vec<Arc<Slot>>,
    maintenances: Vec<(MaintenanceKey, Arc<Maintenance>)>,
}

type Presences = BTreeMap<ServiceKey, Presence>;

/// Finds the services of `scope` that have an instance or a maintenance at `endpoint`, and that the caller may read.
/// The first search is slow work.
fn find(app: &App, admitted: &Admitted, scope: &Scope, endpoint: &Endpoint) -> Presences {
    let mut found = Presences::new();
    for (service, slot) in app.registry.at(&endpoint.host, endpoint.port) {
        if scope.has(service.key()) {
            let presence = found.entry(service.key().clone()).or_default();
            presence.slots.push(slot);
            presence.service = Some(service);
        }
    }
    for (key, maintenance) in app.registry.maintenances().all() {
        let is_at_port = match (endpoint.port, key.endpoint.port) {
            (Some(port), None) => maintenance.ports.contains(&port) || found.contains_key(&key.service),
            (asked, own) => asked.is_none() || asked == own,
        };
        if is_at_port && key.endpoint.host == endpoint.host && scope.has(&key.service) {
            let presence = found.entry(key.service.clone()).or_default();
            presence.service = app.registry.find_service(&key.service);
            presence.maintenances.push((key, maintenance));
        }
    }
    found.retain(|key, _| admitted.would_have(app, READ, || Names::of(key)));
    found
}

/// Does the slow part of the first [search](find) on another thread.
async fn prepare(app: &App) -> Result<()> {
    if app.registry.has_addresses() {
        return Ok(());
    }
    let registry = app.registry.clone();
    spawn_blocking(move || drop(registry.addresses())).await.map_err(|_| stopping())
}

impl Presence {
    fn all_slots(&self) -> impl Iterator<Item = Arc<Slot>> {
        self.service.iter().flat_map(|service| service.slots())
    }

    fn usable_here(&self) -> usize {
        self.slots.iter().filter(|slot| slot.is_usable()).count()
    }

    fn usable_elsewhere(&self, endpoint: &Endpoint) -> impl Iterator<Item = Arc<Slot>> {
        self.all_slots().filter(|slot| slot.is_usable() && !endpoint.covers(slot.ip(), slot.port()))
    }

    /// Returns the service's part of a command.
    fn target(&self, service: &ServiceKey, endpoint: &Endpoint) -> Target {
        let host = endpoint.with_port(None);
        let on_host = self.all_slots().filter(|slot| host.covers(slot.ip(), slot.port()));
        Target { service: service.clone(), ports: on_host.map(|slot| slot.port()).collect(), others: Vec::new() }
    }
}

/// Describes all that `scope` has at an address. This is slow work.
pub(crate) fn site(app: &App, admitted: &Admitted, scope: &Scope, endpoint: &Endpoint) -> Result<Site> {
    inventory::check_loaded(app)?;
    let may_serve = |member: &Member| absence(app, &member.address()).is_none();
    let is_stale = is_unsure(app, admitted) && app.members.others().iter().any(may_serve);
    let mut site = Site { is_stale, ..Site::default() };
    let mut other_namespaces = BTreeSet::new();
    for (key, presence) in find(app, admitted, &scope.widened(), endpoint) {
        if !scope.has(&key) {
            other_namespaces.insert(key.namespace.to_string());
            continue;
        }
        let usable = presence.service.as_ref().map_or(0, |service| service.counts().usable);
        let usable_here = presence.usable_here();
        site.services.push(Share {
            service: name_of(&key),
            usable_here,
            usable_elsewhere: usable.saturating_sub(usable_here),
        });
        site.maintenances.extend(presence.maintenances.iter().map(describe));
        let instances = presence.slots.iter().map(|slot| inventory::describe(slot));
        site.instances.extend(instances.map(|instance| Found { service: name_of(&key), instance }));
    }
    site.other_namespaces = other_namespaces.into_iter().collect();
    Ok(site)
}

/// Returns the maintenances that the caller may read, in one `namespace` or in all.
pub(crate) fn list(app: &App, admitted: &Admitted, namespace: Option<&str>) -> Vec<shape::Maintenance> {
    let mut all = app.registry.maintenances().all();
    all.retain(|(MaintenanceKey { service, .. }, _)| {
        namespace.is_none_or(|id| *id == *service.namespace) && admitted.would_have(app, READ, || Names::of(service))
    });
    all.iter().map(describe).collect()
}

/// Returns the maintenances of a service that the caller has been admitted for.
pub(crate) fn of_service(app: &App, service: &ServiceKey) -> Vec<shape::Maintenance> {
    app.registry.maintenances().of(service).iter().map(describe).collect()
}

fn describe((key, maintenance): &(MaintenanceKey, Arc<Maintenance>)) -> shape::Maintenance {
    shape::Maintenance {
        service: name_of(&key.service),
        ip: key.endpoint.host.to_string(),
        port: key.endpoint.port,
        since_ms: maintenance.by.time_ms(),
        user: maintenance.by.user.as_deref().map(str::to_owned),
        from: maintenance.by.address.to_string(),
        reason: maintenance.reason.clone(),
    }
}

/// What a request to begin maintenances asks for.
pub(crate) struct Beginning {
    pub(crate) reason: String,
    /// Whether nothing changes if a service would lose its last usable instance.
    pub(crate) keeps_last: bool,
}

/// Begins a maintenance for each service of `scope` at an address.
pub(crate) async fn begin(
    app: &App,
    admitted: &Admitted,
    (scope, endpoint): (Scope, Endpoint),
    Beginning { reason, keeps_last }: Beginning,
) -> Result<Changed> {
    if reason.chars().count() > MAX_REASON_CHARS {
        return Err(Error::Input(format!("a reason may have {MAX_REASON_CHARS} characters")));
    }
    inventory::check_loaded(app)?;
    prepare(app).await?;
    let address = admitted.address().unwrap_or(Ipv4Addr::LOCALHOST.into());
    let by = Signature { time_us: crate::commit::date_us(), user: admitted.user().cloned(), address };
    change_with(app, || async {
        let mut found = find(app, admitted, &scope, &endpoint);
        if found.is_empty() {
            return Err(Refusal::UnknownInstance.about(""));
        }
        let denied = take_denied(app, admitted, &scope, &mut found)?;
        check_possible(app, admitted)?;
        let mut guard = guard_of(&found);
        if keeps_last {
            guard.read.extend(spares(&found, &endpoint)?);
        }
        let verb = Verb::Begin { by: by.clone(), reason: reason.clone() };
        carry_out(app, admitted, guard, (&endpoint, verb), &found).await?;
        Ok(Changed { done: found.keys().map(name_of).collect(), denied, waiting: Vec::new() })
    })
    .await
}

/// Ends the maintenances of `scope` at an address. With `waited_ms`, a service's only end if its instances there have
/// [come back](returns) within that time.
pub(crate) async fn end(
    app: &App,
    admitted: &Admitted,
    (scope, endpoint): (Scope, Endpoint),
    waited_ms: Option<u64>,
) -> Result<Changed> {
    inventory::check_loaded(app)?;
    // A stale member would take a maintenance that it doesn't know for one that has ended.
    if waited_ms.is_none() && is_unsure(app, admitted) {
        return Err(admitted.standing().refusal());
    }
    prepare(app).await?;
    change_with(app, || async {
        let mut found = find(app, admitted, &scope, &endpoint);
        let mut changed = Changed::default();
        if let Some(waited_ms) = waited_ms {
            for (service, reason) in returns::lacks(app, admitted, &found, &endpoint, waited_ms).await {
                found.remove(&service);
                changed.waiting.push(Omission { service: name_of(&service), reason });
            }
        }
        // A service without a maintenance needs no change, and so no right.
        let (mut ending, mut untouched): (Presences, Presences) =
            found.into_iter().partition(|(_, presence)| !presence.maintenances.is_empty());
        changed.denied = take_denied(app, admitted, &scope, &mut ending)?;
        changed.done = ending.keys().chain(untouched.keys()).map(name_of).collect();
        if !ending.is_empty() {
            // A maintenance that begins meanwhile must end for all of its services, or for none.
            ending.extend(untouched.extract_if(.., |key, _| admitted.would_have(app, WRITE, || Names::of(key))));
            carry_out(app, admitted, guard_of(&ending), (&endpoint, Verb::End), &ending).await?;
        }
        Ok(changed)
    })
    .await
}

/// Ends the maintenance that covers an instance, if there is one. The caller may change its service.
pub(super) async fn end_for(app: &App, admitted: &Admitted, key: &InstanceKey) -> Result<()> {
    // The maintenance may have begun through another member a moment ago. Without a majority, this node's data decide.
    current::standing(app).await;
    if app.registry.maintenances().covering(&key.service, &key.ip, key.port).is_none() {
        return Ok(());
    }
    let endpoint = Endpoint::new(&key.ip, Some(key.port));
    let presence = Presence { service: app.registry.find_service(&key.service), ..Presence::default() };
    let found = Presences::from([(key.service.clone(), presence)]);
    carry_out(app, admitted, Guard::default(), (&endpoint, Verb::End), &found).await
}

/// Takes out the services that the caller may not change. A request for a single service fails instead.
fn take_denied(app: &App, admitted: &Admitted, scope: &Scope, found: &mut Presences) -> Result<Vec<Omission>> {
    let mut denied = Vec::new();
    for key in found.keys().cloned().collect::<Vec<_>>() {
        let Err(denial) = admitted.require(app, WRITE, || Names::of(&key)) else { continue };
        if matches!(scope, Scope::Service(_)) {
            return Err(denial.into());
        }
        denied.push(Omission { service: name_of(&key), reason: Error::from(denial).message().to_owned() });
        found.remove(&key);
    }
    Ok(denied)
}

/// Whether the cluster may have maintenances that this member doesn't know.
fn is_unsure(app: &App, admitted: &Admitted) -> bool {
    admitted.standing() != Standing::Current && !app.members.others().iter().any(Member::is_nacos)
}

/// Returns for how long another member has been without a process.
fn absence(app: &App, member: &str) -> Option<Duration> {
    app.cluster.as_ref()?.peers().links.absence(member)
}

/// Fails unless all members can learn of a maintenance.
fn check_possible(app: &App, admitted: &Admitted) -> Result<()> {
    let obstacle = if app.members.others().iter().any(Member::is_nacos) {
        Error::Refused("the cluster has Nacos members".into())
    } else if admitted.standing() != Standing::Current {
        admitted.standing().refusal()
    } else {
        return Ok(());
    };
    Err(Refusal::NoMaintenance.about(obstacle.message()))
}

/// Expects the maintenances that a search has found to stay.
fn guard_of(found: &Presences) -> Guard {
    let maintenances = found.values().flat_map(|presence| &presence.maintenances);
    Guard::of_read(maintenances.map(|(key, _)| Expect::Maintenance(key.clone())))
}

/// Expects each service that loses a usable instance to keep another. Fails if one of them has no other.
fn spares(found: &Presences, endpoint: &Endpoint) -> Result<Vec<Expect>> {
    let mut expects = Vec::new();
    let mut last_of = Vec::new();
    for (service, presence) in found.iter().filter(|(_, presence)| presence.usable_here() > 0) {
        let others = presence.usable_elsewhere(endpoint).take(MAX_OTHERS);
        let others: Vec<_> = others.map(|slot| Endpoint::new(slot.ip(), Some(slot.port()))).collect();
        if others.is_empty() {
            last_of.push(name_of(service));
        }
        expects.push(Expect::Spare(service.clone(), others));
    }
    if last_of.is_empty() { Ok(expects) } else { Err(Refusal::LastInstance.about(&some_of(&last_of))) }
}

/// An empty change is left out, because even that would raise the format level.
async fn carry_out(
    app: &App,
    admitted: &Admitted,
    guard: Guard,
    (endpoint, verb): (&Endpoint, Verb),
    found: &Presences,
) -> Result<()> {
    if found.is_empty() {
        return Ok(());
    }
    let targets = found.iter().map(|(key, presence)| presence.target(key, endpoint)).collect();
    let change = MaintenanceChange { endpoint: endpoint.clone(), verb, targets };
    super::change_if(app, admitted, guard, Command::Maintenance(Box::new(change))).await.map(drop)
}
