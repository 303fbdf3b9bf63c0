//! Carries out `nacre services`, which lists the services of a namespace, or the instances and subscribers of one.

use super::remote::{self, Remote, ServiceFlags};
use super::terminal;
use crate::error::{Error, Result};
use crate::model::address::with_port;
use crate::model::plural::counted;
use crate::model::verdict::Verdict;
use crate::model::{DEFAULT_GROUP, GROUP_SEPARATOR};
use crate::wire::inventory::{Instance, Maintenance, Name, Service, ServiceCounts, Subscriber};

/// Text below the help of this command.
pub(super) const HELP: &str = "\
An instance is usable if it is healthy and online, and its weight is above 0. Long texts are
shortened, except with --json.

Examples:
  nacre services --namespace prod     all services of a namespace
  nacre services orders --group SHOP  the instances and subscribers of one

Exit codes:
  0  the list was printed
  1  there is no such service
  2  another error; one line on standard error says what";

#[derive(Debug, clap::Args)]
pub(super) struct ServicesFlags {
    /// Name of one service, in DEFAULT_GROUP unless --group is given
    #[arg(value_parser = remote::filled)]
    name: Option<String>,
    #[command(flatten)]
    common: ServiceFlags,
}

/// The verdict is bad if the named service doesn't exist.
pub(super) fn run(ServicesFlags { name, common: flags }: &ServicesFlags) -> Result<Verdict> {
    let remote = Remote::find(&flags.server)?;
    let namespace_id = remote.enter(flags.namespace.as_deref())?;
    let Some(name) = name else { return list(&remote, flags, &namespace_id).map(|()| Verdict::Good) };
    let (group, name) = match (name.split_once(GROUP_SEPARATOR), flags.group.as_deref()) {
        (Some((own, _)), Some(group)) if own != group => {
            return Err(Error::Input(format!("{name} names another group than --group {group}")));
        }
        (Some(names), _) => names,
        (None, group) => (group.unwrap_or(DEFAULT_GROUP), &**name),
    };
    one(&remote, flags, &Name { namespace_id, group_name: group.to_owned(), name: name.to_owned() })
}

fn list(remote: &Remote, flags: &ServiceFlags, namespace: &str) -> Result<()> {
    let all: Vec<ServiceCounts> = remote.get("/v1/inventory/services", &flags.scope(namespace))?;
    if flags.json {
        return terminal::print(&terminal::json(&all));
    }
    if all.is_empty() {
        return terminal::print(&terminal::sentence(&format!("There are no services in {}.", flags.place())));
    }
    let row = |ServiceCounts { service, usable_instances, instances, .. }: &ServiceCounts| {
        [service.name.clone(), service.group_name.clone(), usable_instances.to_string(), instances.to_string()]
    };
    let mut parts = vec![terminal::table(["SERVICE", "GROUP", "USABLE", "INSTANCES"], all.iter().map(row))];
    parts.extend(maintenance_table(all.iter().flat_map(|one| &one.maintenances).collect()));
    terminal::print(&parts.join("\n"))
}

fn maintenance_table(all: Vec<&Maintenance>) -> Option<String> {
    if all.is_empty() {
        return None;
    }
    let row = |one: &Maintenance| {
        let Name { name, group_name, .. } = one.service.clone();
        let service = if group_name == DEFAULT_GROUP { name } else { one.service.grouped() };
        [one.address(), service, terminal::time(one.since_ms), one.author().to_owned(), one.reason.clone()]
    };
    Some(terminal::table(["MAINTENANCE", "SERVICE", "SINCE", "BY", "REASON"], all.into_iter().map(row)))
}

fn one(remote: &Remote, flags: &ServiceFlags, asked: &Name) -> Result<Verdict> {
    let params = [("namespaceId", &*asked.namespace_id), ("serviceName", &asked.grouped())];
    let Some(service) = remote.get::<Option<Service>>("/v1/inventory/service", &params)? else {
        terminal::remark(&format!("service {asked} not found{}", remote.advice("serviceName", asked)));
        return Ok(Verdict::Bad);
    };
    terminal::print(&if flags.json { terminal::json(&service) } else { text(&service) })?;
    if service.subscribers.is_none() {
        terminal::remark("the subscribers are only shown to users who may read the whole namespace");
    } else if !service.missing_members.is_empty() {
        terminal::remark(&format!("the subscribers at {} are not known", service.missing_members.join(", ")));
    }
    // An empty service outlasts its last instance for a while, and its provider may have moved.
    let advice = if service.instances.is_empty() { remote.advice("serviceName", asked) } else { String::new() };
    if !advice.is_empty() {
        terminal::remark(&format!("service {asked} is empty{advice}"));
    }
    Ok(Verdict::Good)
}

fn text(Service { service, instances, subscribers, maintenances, .. }: &Service) -> String {
    let usable = instances.iter().filter(|one| one.usable).count();
    let all = counted(instances.len(), "instance");
    let waiting = subscribers.as_ref().map(|all| format!(", {}", counted(all.len(), "subscriber")));
    let summary = format!("{service}: {usable} of {all} usable{}", waiting.unwrap_or_default());
    let mut parts = vec![terminal::sentence(&summary)];
    if !instances.is_empty() {
        let heads = ["INSTANCE", "STATE", "WEIGHT", "CLUSTER", "KIND", "METADATA"];
        parts.push(terminal::table(heads, instances.iter().map(instance_row)));
    }
    parts.extend(maintenance_table(maintenances.iter().collect()));
    if let Some(subscribers) = subscribers.as_ref().filter(|all| !all.is_empty()) {
        parts.push(terminal::table(["SUBSCRIBER", "APPLICATION", "CLIENT"], subscribers.iter().map(subscriber_row)));
    }
    parts.join("\n")
}

fn instance_row(one: &Instance) -> [String; 6] {
    let state = match (one.enabled, one.healthy) {
        (false, _) => "offline",
        (true, true) => "healthy",
        (true, false) => "unhealthy",
    };
    let kind = if one.ephemeral { "ephemeral" } else { "persistent" };
    let metadata: Vec<_> = one.metadata.iter().map(|(key, value)| format!("{key}={value}")).collect();
    let address = with_port(&one.ip, one.port);
    [address, state.into(), one.weight.to_string(), one.cluster_name.clone(), kind.into(), metadata.join(" ")]
}

fn subscriber_row(Subscriber { ip, port, app, agent }: &Subscriber) -> [String; 3] {
    [with_port(ip, (*port).into()), app.as_deref().unwrap_or("-").to_owned(), agent.clone()]
}
