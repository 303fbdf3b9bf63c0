//! Keeps callers from turning the health checks of persistent instances against the node or a database.
//!
//! A check connects to an address and sends a text that a caller has chosen. An address is *inner* if only the node's
//! machine can reach it, as with loopback or the metadata service of a cloud. Only a caller on that machine or an
//! administrator may aim a check there. If `nacre.health.allow-networks` is set, that list decides instead.
//!
//! The rule applies to a change, so stored instances keep their checks. A host name is looked up at that time.

use std::collections::BTreeSet;
use std::time::Duration;

use futures_util::future::join_all;
use tokio::net::lookup_host;
use tokio::time::timeout;

use super::admit::callers;
use super::{Admitted, App, accounts, guard};
use crate::error::{Error, Result};
use crate::model::address::{bare, ip_of, is_inner};
use crate::model::check::http;
use crate::model::command::{Command, NamedClusterSettings, Outcome};
use crate::model::guard::{Expect, checksum};
use crate::model::{ClusterKey, ClusterSettings, HealthChecker, InstanceKey};
use crate::net::proxy::Caller;

/// A client waits 3 s for its answer.
const LOOKUP_LIMIT: Duration = Duration::from_millis(1_500);

/// Fails if the caller may not give a cluster the `named` settings. Returns what that answer depends on.
pub(super) async fn admit_settings(
    app: &App,
    admitted: &Admitted,
    key: &ClusterKey,
    named: &NamedClusterSettings,
) -> Result<Option<Expect>> {
    let before = app.registry.cluster_settings(key);
    let settings = named.over(&before, &[]).map_err(Error::Input)?;
    http::check_settings(&settings.checker).map_err(Error::Input)?;
    if settings.checker == HealthChecker::None || may_aim_anywhere(app, admitted) {
        return Ok(None);
    }
    let port = |one: &ClusterSettings| if one.use_instance_port { None } else { Some(one.check_port) };
    if settings.checker == before.checker && port(&settings) == port(&before) {
        return Ok(Some(expect_settings(key, &before)));
    }
    let hosts = app.registry.persistent_hosts(key);
    check_hosts(app, admitted, hosts.iter().map(String::as_str).collect()).await?;
    Ok(Some(Expect::Hosts(key.clone(), checksum(hosts.iter().map(String::as_str)))))
}

pub(super) fn expect_settings(key: &ClusterKey, settings: &ClusterSettings) -> Expect {
    Expect::Cluster(key.clone(), Box::new(settings.clone()))
}

/// Returns the persistent instance that `command` may add.
pub(super) fn new_instance<'c>(app: &App, command: &'c Command) -> Option<&'c InstanceKey> {
    let (Command::Register(key, _) | Command::Replace(key, ..)) = command else { return None };
    Some(key).filter(|key| !key.ephemeral && app.registry.find(key).is_none())
}

/// Fails if the caller may not have this new instance checked, and returns what that answer depends on. A MySQL password of
/// an earlier release is bound first, so that it is not sent to the new address.
pub(super) async fn admit_instance(app: &App, admitted: &Admitted, key: &InstanceKey) -> Result<Option<Expect>> {
    let cluster = ClusterKey { service: key.service.clone(), name: key.cluster.clone() };
    let settings = app.registry.cluster_settings(&cluster);
    if settings.checker == HealthChecker::None {
        return Ok(if may_aim_anywhere(app, admitted) { None } else { Some(expect_settings(&cluster, &settings)) });
    }
    check_hosts(app, admitted, BTreeSet::from([&*key.ip])).await?;
    if settings.has_unbound_password() {
        let expects = vec![expect_settings(&cluster, &settings)];
        let instances = app.registry.persistent_in(&cluster);
        let bound = ClusterSettings::clone(&settings).completed(&settings, &instances).map_err(Error::Input)?;
        let binding = Command::If(expects, Box::new(Command::UpdateCluster(cluster, bound)));
        if let Outcome::Unmet(unmet) = app.run(binding).await? {
            return Err(guard::refusal(&unmet, &[]));
        }
    }
    Ok(None)
}

/// Whether the caller could have a health check aimed at `host`.
pub(super) async fn may_connect(app: &App, admitted: &Admitted, host: &str) -> bool {
    check_hosts(app, admitted, BTreeSet::from([host])).await.is_ok()
}

async fn check_hosts(app: &App, admitted: &Admitted, hosts: BTreeSet<&str>) -> Result<()> {
    if may_aim_anywhere(app, admitted) {
        return Ok(());
    }
    let inner = join_all(hosts.iter().map(|host| leads_inwards(host))).await;
    match hosts.iter().zip(inner).find(|(_, is_inner)| *is_inner) {
        Some((host, _)) => Err(Error::Input(format!(
            "the health check of {host} would reach the server's own loopback or a link-local address; from another \
             machine, that needs an administrator, the checker NONE, or the address in nacre.health.allow-networks"
        ))),
        None => Ok(()),
    }
}

/// With a list of allowed networks, each check obeys that list by itself.
fn may_aim_anywhere(app: &App, admitted: &Admitted) -> bool {
    !app.allowed_networks.is_empty() || may_aim_inwards(app, admitted)
}

fn may_aim_inwards(app: &App, admitted: &Admitted) -> bool {
    let is_admin = admitted.user().is_some_and(|user| accounts::is_administrator(app, user));
    let is_local = |caller| callers::is_local(app, caller);
    match admitted.forwarded() {
        // The member's own rights don't count, and its client may have come over its loopback.
        Some(_) => is_admin || is_local(admitted.caller()) && admitted.address().map(Caller::At).is_some_and(is_local),
        None => is_admin || admitted.is_member() || is_local(admitted.caller()),
    }
}

async fn leads_inwards(host: &str) -> bool {
    if let Some(ip) = ip_of(host) {
        return is_inner(ip);
    }
    let Ok(Ok(mut found)) = timeout(LOOKUP_LIMIT, lookup_host((bare(host), 0))).await else { return false };
    found.any(|address| is_inner(address.ip()))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[tokio::test]
    async fn every_spelling_of_an_inner_address_counts() {
        for host in
            "127.0.0.9 0.0.0.0 [::1] :: ::ffff:127.0.0.1 localhost 127.1 2130706433 169.254.0.9 fe80::1%lo".split(' ')
        {
            assert!(leads_inwards(host).await, "{host}");
        }
        for host in ["10.0.0.1", "fd00::1", "nowhere..invalid"] {
            assert!(!leads_inwards(host).await, "{host}");
        }
    }
}
