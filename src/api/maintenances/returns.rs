//! Finds out whether the instances at an address are *back*, for `nacre online --wait`.
//!
//! The record of a killed process may still be there, and look healthy. So an instance is only back if all members that
//! answer have it as healthy, one of them has had a sign of life since the wait began, and its port accepts:
//!
//! | instance | sign of life | the port is probed |
//! |---|---|---|
//! | of a connected client | a message on an open connection that has registered it | if it is on that client's machine |
//! | with heartbeats | a heartbeat or a registration | if the caller could aim a health check there |
//! | persistent, with a health check | a passed check | likewise |
//! | any other | none is needed | likewise |
//!
//! A port that doesn't answer at all may be behind a firewall. That only counts against an instance whose port has been
//! open, or that gives no signs of life.

use std::collections::{BTreeMap, BTreeSet, HashMap};
use std::net::SocketAddr;

use futures_util::StreamExt as _;
use futures_util::stream;
use serde::{Deserialize, Serialize};
use tokio::time::Instant;

use super::{Presence, Presences};
use crate::api::instances::connected::{CONNECT_WAIT, MAX_ATTEMPTS, try_port};
use crate::api::instances::keeper::{self, Port};
use crate::api::survey::clients::connections;
use crate::api::survey::{self, Question};
use crate::api::{Admitted, App, health_checks};
use crate::model::address::with_port;
use crate::model::check::Reason;
use crate::model::clock::TICK_MS;
use crate::model::maintenance::Endpoint;
use crate::model::{InstanceKey, ServiceKey};
use crate::registry::{Lookup, Service, Slot};

/// What one member knows of one instance.
#[derive(Serialize, Deserialize)]
pub(crate) struct Sighting {
    key: InstanceKey,
    is_healthy: bool,
    is_enabled: bool,
    /// Whether this member has had a sign of life within the time of the wait.
    is_heard: bool,
    /// Whether no sign of life can be expected.
    is_mute: bool,
    /// Whether a client on the instance's machine is connected to this member.
    is_with_client: bool,
}

/// Describes the instances for a wait that has lasted `waited_ms`.
pub(in crate::api) fn sightings(app: &App, keys: &[InstanceKey], waited_ms: u64) -> Vec<Sighting> {
    // The clock advances in ticks, so a sign of life from just before the wait could look a tick later.
    let since_ms = app.clock.now_ms().saturating_sub(waited_ms) + TICK_MS;
    let mut holders = connections(app).map(|all| all.holders(keys, since_ms)).unwrap_or_default().into_iter();
    let describe = |key: &InstanceKey| {
        let holder = holders.next().unwrap_or_default();
        let mut sighting = Sighting {
            key: key.clone(),
            is_healthy: false,
            is_enabled: false,
            is_heard: holder.is_heard,
            is_mute: false,
            is_with_client: holder.is_on_its_machine,
        };
        let Lookup { service: Some(service), slot: Some(slot) } = app.registry.look_up(key) else { return sighting };
        let Some(shown) = slot.for_clients() else { return sighting };
        (sighting.is_healthy, sighting.is_enabled) = (shown.healthy, shown.enabled);
        if shown.is_marked() {
            sighting.is_mute = true;
        } else if !key.ephemeral {
            let times = service.cluster(slot.cluster()).map(|cluster| cluster.times);
            sighting.is_heard = times.is_some_and(|times| times.passed_ms(&slot) >= Some(since_ms));
            sighting.is_mute = is_unchecked(app, key, &service, &slot);
        } else if shown.connected_client().is_none() {
            sighting.is_heard = slot.last_beat_ms() >= since_ms;
        }
        sighting
    };
    keys.iter().map(describe).collect()
}

fn is_unchecked(app: &App, key: &InstanceKey, service: &Service, slot: &Slot) -> bool {
    let failure = service.cluster(slot.cluster()).and_then(|cluster| cluster.times.failure(slot));
    let is_skipped = failure.is_some_and(|failure| matches!(failure.reason, Reason::NotAllowed | Reason::NotBound));
    is_skipped || app.registry.is_unchecked(key) || !app.switches().health_check_enabled
}

/// The port of an instance that is back in all other respects.
struct Probe {
    address: SocketAddr,
    must_answer: bool,
}

/// Returns why each service that is not back is not.
pub(super) async fn lacks(
    app: &App,
    admitted: &Admitted,
    found: &Presences,
    endpoint: &Endpoint,
    waited_ms: u64,
) -> BTreeMap<ServiceKey, String> {
    let keys: Vec<_> = found.iter().flat_map(|(key, one)| one.slots.iter().map(|slot| slot.key(key))).collect();
    let survey = survey::ask(app, admitted, Question::Returns(keys.clone(), waited_ms)).await.join(app);
    let mut sightings = HashMap::<_, Vec<_>>::new();
    for (member, sighting) in &survey.returns {
        sightings.entry(&sighting.key).or_default().push((&**member, sighting));
    }
    let missing = found.iter().filter_map(|(key, one)| Some((key.clone(), missing(one, endpoint)?)));
    let mut lacks: BTreeMap<_, _> = missing.collect();
    let mut note = |key: &InstanceKey, lack: &str| {
        lacks.entry(key.service.clone()).or_insert_with(|| format!("{} {lack}", with_port(&key.ip, key.port)));
    };
    let mut probes = Vec::new();
    for key in &keys {
        match judge(app, admitted, key, sightings.get(key).map_or(&[], Vec::as_slice)).await {
            Ok(probe) => probes.extend(probe.map(|probe| (key, probe))),
            Err(lack) => note(key, &lack),
        }
    }
    let ports = try_ports(app, probes.iter().map(|(_, probe)| probe.address).collect()).await;
    for (key, Probe { address, must_answer }) in probes {
        match ports.get(&address) {
            Some(Port::Refused) => note(key, "refuses connections"),
            Some(Port::Silent) if must_answer => note(key, "doesn't answer connections"),
            Some(Port::Open | Port::Silent | Port::Unknown) | None => {}
        }
    }
    lacks
}

/// Says which instances of a service have not registered. On a whole host, those are expected that were there when the
/// maintenance began, unless a new port shows that the service changes its ports.
fn missing(Presence { slots, maintenances, .. }: &Presence, endpoint: &Endpoint) -> Option<String> {
    if slots.is_empty() {
        return Some("no instance is registered".to_owned());
    }
    let former = maintenances.iter().flat_map(|(key, one)| one.ports.iter().chain(&key.endpoint.port));
    let former: BTreeSet<_> = former.copied().filter(|port| endpoint.covers(&endpoint.host, *port)).collect();
    let present: BTreeSet<_> = slots.iter().map(|slot| slot.port()).collect();
    let port = former.difference(&present).next()?;
    if present.is_subset(&former) { Some(format!("no instance is registered at port {port}")) } else { None }
}

/// Returns what an instance lacks, or else the port that is still to be tried. This node's sighting comes first.
async fn judge(
    app: &App,
    admitted: &Admitted,
    key: &InstanceKey,
    sightings: &[(&str, &Sighting)],
) -> Result<Option<Probe>, String> {
    let any = |test: fn(&Sighting) -> bool| sightings.iter().any(|(_, one)| test(one));
    let own = sightings.first().map(|(_, own)| own).filter(|own| own.is_healthy).ok_or("is unhealthy")?;
    if !any(|one| one.is_heard || one.is_mute) {
        let lack = if key.ephemeral { "has given no sign of life" } else { "has passed no health check" };
        return Err(format!("{lack} since the wait began"));
    }
    if let Some((member, _)) = sightings.iter().find(|(_, one)| !one.is_healthy || (own.is_enabled && !one.is_enabled))
    {
        return Err(format!("is not offered by the member {member} yet"));
    }
    let Some(address) = keeper::address(key) else { return Ok(None) };
    let (may_probe, must_answer) = match keeper::is_known_reachable(&app.registry, key) {
        Some(was_open) => (any(|one| one.is_with_client), was_open),
        None => (health_checks::may_connect(app, admitted, &key.ip).await, !any(|one| one.is_heard)),
    };
    Ok(if may_probe { Some(Probe { address, must_answer }) } else { None })
}

async fn try_ports(app: &App, addresses: BTreeSet<SocketAddr>) -> HashMap<SocketAddr, Port> {
    let attempt = |address| async move { (address, try_port(app, address, Instant::now() + CONNECT_WAIT).await) };
    stream::iter(addresses).map(attempt).buffer_unordered(MAX_ATTEMPTS).collect().await
}
