//! Subscribes clients to services, and admits them again before every list that they get.
//!
//! A subscription outlives its request, so the caller is kept with it, in memory only. The caller's rights and password
//! count as they are at the time of each list. The expiry of the token doesn't matter, because an idle subscriber sends
//! no request in which it could show a new one.
//!
//! A UDP subscription ends with its right, and the client's next allowed query begins a new one. A connected client
//! never asks again, so its subscription stays, and the list is withheld until it is allowed.

use std::net::IpAddr;
use std::sync::Arc;

use super::admit::callers::Verdict;
use super::admit::{Credentials, Need, callers, would_admit};
use super::kit::recovery;
use super::services::check_format;
use super::{Admitted, App};
use crate::auth::Area;
use crate::auth::access::{Names, READ};
use crate::error::{Error, Result};
use crate::model::ServiceKey;
use crate::net::proxy::Caller;
use crate::os::clock::wall_now_ms;
use crate::push::streams::{Outbox, Topic};
use crate::push::{Gate, Proof, Sender, SubscribeRequest, life_ms};
use crate::wire::agent::{Agent, ClientType, Version};

/// Running applications have connected and registered again this many ms after a start.
const RETURN_MS: u64 = 15_000;
/// The maximum length of all names in the subscription of a connected client together, in bytes.
const MAX_TOPIC_BYTES: usize = 2048;
/// The maximum length of the names of the clusters in a UDP subscription, in bytes. This node has to build a list for
/// them after every change.
const MAX_CLUSTERS_BYTES: usize = 1024;

/// Creates or renews a subscription to datagrams. Returns `false` if the client gets none.
#[inline]
pub(crate) fn subscribe_udp(
    app: &App,
    admitted: &Admitted,
    service: ServiceKey,
    request: &SubscribeRequest<'_>,
) -> bool {
    recovery::note_subscriber(app, &service, || format!("UDP {}:{}", request.client_ip, request.udp_port));
    let is_known = admitted.login().is_some() || admitted.is_member();
    let proof = is_known.then(|| Box::new(admitted.clone()) as Proof);
    request.clusters.len() <= MAX_CLUSTERS_BYTES && app.push.subscribe(service, request, proof)
}

/// Starts the thread that sends datagrams to the subscribers that may read them.
pub(crate) fn start_sender(app: &Arc<App>, bind: Option<IpAddr>) -> Result<Sender> {
    let shared = Arc::clone(app);
    // On a node that starts with logins, only restored subscriptions lack a caller. Their rights still held at the start. So
    // they count until their clients have had the time to ask again, unless any right is taken away.
    let restored_until_ms =
        app.auth.is_enabled().then(|| app.clock.now_ms() + life_ms(&app.registry.settings().switches()));
    let voidings = app.registry.subscriptions().voidings();
    let gate: Gate = Box::new(move |service, addresses, proof| {
        let is_restored = proof.is_none()
            && restored_until_ms.is_some_and(|end_ms| shared.clock.now_ms() < end_ms)
            && shared.registry.subscriptions().voidings() == voidings;
        let caller = proof.and_then(|proof| proof.downcast_ref());
        addresses.into_iter().map(Caller::At).all(|to| {
            callers::verdict(&shared, to) != Verdict::Refused && (is_restored || may_read(&shared, caller, to, service))
        })
    });
    Sender::start(app.push.clone(), app.registry.clone(), app.commit.clone(), bind, gate, app.faults.clone())
}

/// Subscribes a connected client. Call this before reading the list for the answer, so that no change is missed.
pub(crate) fn subscribe(app: &App, _: &Admitted, outbox: &Arc<Outbox>, topic: &Topic) -> Result<()> {
    check_format(&topic.service.name)?;
    if topic.service.namespace.len() + topic.service.name.len() + topic.clusters.len() > MAX_TOPIC_BYTES {
        return Err(Error::Input(format!("the names may have {MAX_TOPIC_BYTES} bytes together")));
    }
    let is_subscribed = app.push.streams().subscribe(outbox, topic.clone(), app.clock.now_ms());
    app.former.arrival.notify_one();
    if is_subscribed { Ok(()) } else { Err(Error::Limit("too many subscriptions".into())) }
}

/// Fails if a connected client with this `agent` had better subscribe again later, because the node has just been restored
/// from a backup, and the service's instances are not back yet.
///
/// After a reconnect, the Java client hands the answer to its subscription straight to the application, even an empty
/// list that it was told to ignore. From 2.5.0 on, it uses its own list if the request fails, and repeats that.
pub(crate) fn check_is_known(app: &App, service: &ServiceKey, agent: impl FnOnce() -> Option<Agent>) -> Result<()> {
    let restart = &app.console.restart;
    let is_too_early = restart.report.is_from_backup()
        && restart.serving_ms().is_some_and(|ms| wall_now_ms().abs_diff(ms) < RETURN_MS)
        && agent().is_some_and(|agent| agent.client == ClientType::Java && agent.version >= Version(2, 5, 0))
        && app.registry.find_service(service).is_some_and(|one| !one.has_usable() && one.awaits_its_clients());
    if is_too_early {
        Err(Error::Unavailable("the instances of this service are not back yet after a restore".into()))
    } else {
        Ok(())
    }
}

/// Ends a subscription of a connected client.
pub(crate) fn unsubscribe(app: &App, _: &Admitted, outbox: &Outbox, topic: &Topic) -> Result<()> {
    check_format(&topic.service.name)?;
    app.push.streams().unsubscribe(outbox, topic);
    Ok(())
}

/// Decides whether a connected client gets a list that is due. If not, the list becomes due again later.
pub(crate) fn admit_list(
    app: &App,
    caller: Option<&Admitted>,
    to: Caller,
    outbox: &Arc<Outbox>,
    topic: &Arc<Topic>,
) -> bool {
    let is_allowed = may_read(app, caller, to, &topic.service);
    if !is_allowed && app.push.streams().withhold(outbox, topic, app.clock.now_ms()) {
        tracing::info!(
            target: "nacre::push",
            to = outbox.client().map(|client| tracing::field::display(client.address)),
            namespace = &*topic.service.namespace,
            service = &*topic.service.name,
            user = caller.and_then(Admitted::user).map(|user| &**user),
            "lists are withheld from a subscriber, because it lacks a login or a right"
        );
    }
    is_allowed
}

/// Whether the caller of an earlier request may read `service` now, on the machine `from`.
fn may_read(app: &App, caller: Option<&Admitted>, from: Caller, service: &ServiceKey) -> bool {
    let credentials = || caller.map_or(Credentials::None, Admitted::credentials);
    would_admit(app, Need { status: None, from, area: Area::Clients, access: READ }, credentials, |_| {
        Names::of(service)
    })
}
