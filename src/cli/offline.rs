//! Carries out `nacre offline` and `nacre online`, which set `enabled` for all instances at an address.
//!
//! The command finds the instances, and changes each with a request of its own. So the API applies its usual rights and
//! rules, and one instance may fail while the others change.

use std::sync::OnceLock;
use std::sync::atomic::{AtomicUsize, Ordering::Relaxed};
use std::thread;

use serde_json::json;

use super::remote::{Remote, ServiceFlags, target};
use super::terminal;
use crate::error::Result;
use crate::model::address::{ip_of, with_port};
use crate::model::plural::counted;
use crate::model::verdict::Verdict;
use crate::wire::inventory::Found;

/// Text below the help of both commands.
pub(super) const HELP: &str = "\
An offline instance stays registered, but callers no longer get it. Both commands change nothing
else, and print the instances that they have changed.

Examples:
  nacre offline 10.0.3.9                       all instances of a machine, in all services
  nacre online 10.0.3.9:8080 --namespace prod  those of one process

Exit codes:
  0  all instances at the address are in the wanted state
  1  there is no instance at the address, or one can't be changed
  2  another error; one line on standard error says what";

/// This many changes are under way at once, so that they share the waits for disks and peers.
const PARALLEL: usize = 32;

#[derive(Debug, clap::Args)]
pub(super) struct AddressFlags {
    /// Address of the instances; with a port, write an IPv6 address in brackets
    #[arg(value_name = "IP[:PORT]", value_parser = address)]
    address: Address,
    #[command(flatten)]
    common: ServiceFlags,
}

#[derive(Debug, Clone, PartialEq, Eq)]
struct Address {
    host: String,
    port: Option<u16>,
}

/// Instances may also be registered under a host name.
fn address(text: &str) -> Result<Address, &'static str> {
    let (host, port) = match text.rsplit_once(':') {
        Some((host, port)) if ip_of(text).is_none() => {
            (host, Some(port.parse().map_err(|_| "the port must be a number up to 65535")?))
        }
        _ => (text, None),
    };
    let is_name = host.contains(char::is_alphabetic) && host.chars().all(|c| c.is_alphanumeric() || ".-_".contains(c));
    if ip_of(host).is_none() && !is_name {
        return Err("it must be an IP address or a host name, such as 10.0.3.9 or 10.0.3.9:8080");
    }
    Ok(Address { host: host.to_owned(), port })
}

/// The verdict is bad if there is no instance at the address, or if one can't be changed.
pub(super) fn run(AddressFlags { address, common: flags }: &AddressFlags, enabled: bool) -> Result<Verdict> {
    let remote = Remote::find(&flags.server)?;
    let namespace = remote.enter(flags.namespace.as_deref())?;
    let port = address.port.map(|port| port.to_string()).unwrap_or_default();
    let params = [flags.scope(&namespace), [("ip", &address.host), ("port", &port)]].concat();
    let found: Vec<Found> = remote.get("/v1/inventory/instances", &params)?;
    if found.is_empty() {
        let address = address.port.map_or_else(|| address.host.clone(), |port| with_port(&address.host, port.into()));
        let advice = remote.near(&params).map(|found| {
            let (flag, value) = if found.namespace_id == namespace {
                ("--group", &found.group_name)
            } else {
                ("--namespace", &found.namespace_id)
            };
            format!(", but {found} has one; use {flag} {}", terminal::argument(value))
        });
        terminal::remark(&format!(
            "there is no instance at {address} in {}{}",
            flags.place(),
            advice.unwrap_or_default()
        ));
        return Ok(Verdict::Bad);
    }
    let (unchanged, due): (Vec<_>, Vec<_>) = found.into_iter().partition(|one| one.instance.enabled == enabled);
    let (mut changed, mut failed) = (Vec::new(), Vec::new());
    for (result, mut one) in change_all(&remote, &due, enabled).into_iter().zip(due) {
        match result {
            Ok(()) => {
                one.instance.enabled = enabled;
                one.instance.usable = enabled && one.instance.healthy && one.instance.weight > 0.0;
                changed.push(one);
            }
            Err(reason) => failed.push((one, reason)),
        }
    }
    let state = if enabled { "online" } else { "offline" };
    terminal::print(&if flags.json {
        let failed: Vec<_> = failed.iter().map(|(one, reason)| json!({ "instance": one, "reason": reason })).collect();
        terminal::json(&json!({ "changed": changed, "unchanged": unchanged, "failed": failed }))
    } else {
        text(&changed, unchanged.len(), state)
    })?;
    if enabled {
        remark_unusable(changed.iter().chain(&unchanged));
    }
    let Some((Found { service, instance }, reason)) = failed.first() else { return Ok(Verdict::Good) };
    let more = if failed.len() > 1 { format!(" and {} more", failed.len() - 1) } else { String::new() };
    let address = with_port(&instance.ip, instance.port);
    terminal::remark(&format!("can't set {address} of {service}{more} {state}: {reason}"));
    Ok(Verdict::Bad)
}

/// Says which online instances still get no calls.
fn remark_unusable<'f>(online: impl Iterator<Item = &'f Found>) {
    let mut unusable = online.filter(|one| !one.instance.usable);
    let Some(Found { service, instance }) = unusable.next() else { return };
    let why = if instance.healthy { "has the weight 0" } else { "is unhealthy" };
    let more = match unusable.count() {
        0 => String::new(),
        count => format!("; {count} more can't be used either"),
    };
    terminal::remark(&format!("{} of {service} is online, but {why}{more}", with_port(&instance.ip, instance.port)));
}

/// Returns the result for each instance. After a request without an answer, no further one is sent.
fn change_all(remote: &Remote, all: &[Found], enabled: bool) -> Vec<Result<(), String>> {
    let results: Vec<OnceLock<Result<(), String>>> = all.iter().map(|_| OnceLock::new()).collect();
    let next = AtomicUsize::new(0);
    let work = || {
        while let Some((one, result)) = Some(next.fetch_add(1, Relaxed)).and_then(|at| all.get(at).zip(results.get(at)))
        {
            let reply = remote.client.put(&request(one, enabled));
            if reply.is_err() {
                next.store(all.len(), Relaxed);
            }
            result.get_or_init(|| match reply {
                Err(fault) if fault.may_have_arrived() => Err(format!("{fault}; it may have changed all the same")),
                Ok(reply) if reply.is_missing() => Err("the instance has left meanwhile".to_owned()),
                reply => remote.accept(reply).map(drop).map_err(|error| error.message().to_owned()),
            });
        }
    };
    thread::scope(|scope| (0..PARALLEL.min(all.len())).for_each(|_| drop(scope.spawn(work))));
    let untried = || Err("the server has stopped answering".to_owned());
    results.into_iter().map(|result| result.into_inner().unwrap_or_else(untried)).collect()
}

/// Of the routes of 0.7.0, only that of Nacos 3 tells an ephemeral instance from a persistent one at the same address.
fn request(Found { service, instance }: &Found, enabled: bool) -> String {
    let params = [
        ("namespaceId", &*service.namespace_id),
        ("serviceName", &service.grouped()),
        ("clusterName", &instance.cluster_name),
        ("ip", &instance.ip),
        ("port", &instance.port.to_string()),
        ("ephemeral", &instance.ephemeral.to_string()),
        ("enabled", &enabled.to_string()),
    ];
    target("/v3/admin/ns/instance/partial", &params)
}

fn text(changed: &[Found], unchanged: usize, state: &str) -> String {
    let row = |Found { service, instance }: &Found| {
        [service.name.clone(), service.group_name.clone(), with_port(&instance.ip, instance.port), state.to_owned()]
    };
    let mut text = String::new();
    if !changed.is_empty() {
        text += &terminal::table(["SERVICE", "GROUP", "INSTANCE", "NOW"], changed.iter().map(row));
    }
    if unchanged > 0 {
        text += &terminal::sentence(&format!("Already {state}: {}.", counted(unchanged, "instance")));
    }
    text
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn an_address_is_a_host_with_or_without_a_port() {
        for (text, host, port) in [
            ("10.0.0.1", "10.0.0.1", None),
            ("10.0.0.1:80", "10.0.0.1", Some(80)),
            ("fd00::1:80", "fd00::1:80", None),
            ("[fd00::1]:80", "[fd00::1]", Some(80)),
            ("db-1.example:3306", "db-1.example", Some(3306)),
        ] {
            assert_eq!(address(text), Ok(Address { host: host.into(), port }));
        }
        for wrong in ["", ":80", "10.0.0.1:", "10.0.0.1:65536", "10.0.0", "10.0.0.*", "10.0.0.0/8", "http://a:80"] {
            assert!(address(wrong).is_err(), "{wrong}");
        }
    }
}
