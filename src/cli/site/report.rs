//! Sets `enabled` for single instances, and tells what `nacre offline` or `nacre online` has changed.
//!
//! Each instance gets a request of its own. So the API applies its usual rights and rules, and one instance may fail
//! while the others change.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::OnceLock;
use std::sync::atomic::{AtomicUsize, Ordering::Relaxed};
use std::thread;

use serde_json::{Value, json};

use super::{ALL_NAMESPACES, SiteClient};
use crate::cli::remote::{Remote, target};
use crate::cli::terminal;
use crate::error::Result;
use crate::model::address::with_port;
use crate::model::plural::counted;
use crate::wire::inventory::{Found, Maintenance, Name};
use crate::wire::maintenance::{Omission, Site};

/// This many changes are under way at once, so that they share the waits for disks and peers.
const PARALLEL: usize = 32;

/// The service, the address, the cluster and the kind of an instance.
type Id = (Name, String, String, bool);

fn id(Found { service, instance }: &Found) -> Id {
    (service.clone(), with_port(&instance.ip, instance.port), instance.cluster_name.clone(), instance.ephemeral)
}

/// The course of one command.
pub(in crate::cli) struct Report<'c> {
    client: &'c SiteClient<'c>,
    /// The state that the command wants.
    enabled: bool,
    /// The flags `enabled` and `maintenance` of the instances at the command's start.
    before: BTreeMap<Id, (bool, bool)>,
    maintenances_before: Vec<Maintenance>,
    /// The instances that the command has failed to change, each with the reason.
    failed: BTreeMap<Id, (Found, String)>,
    /// The same for maintenances without an instance.
    kept: BTreeMap<Name, (Maintenance, String)>,
}

impl<'c> Report<'c> {
    pub(in crate::cli) fn new(client: &'c SiteClient<'c>, site: &Site, enabled: bool) -> Self {
        let before = site.instances.iter().map(|one| (id(one), (one.instance.enabled, one.instance.maintenance)));
        let (failed, kept) = Default::default();
        Self { client, enabled, before: before.collect(), maintenances_before: site.maintenances.clone(), failed, kept }
    }

    /// Notes the services whose maintenances the user may not change.
    pub(in crate::cli) fn note_denied(&mut self, site: &Site, denied: &[Omission]) {
        let reasons: BTreeMap<_, _> = denied.iter().map(|one| (&one.service, &*one.reason)).collect();
        self.fail(site, |service| reasons.get(service).copied());
    }

    /// Notes that no maintenance has changed.
    pub(in crate::cli) fn fail_all(&mut self, site: &Site, reason: &str) {
        self.fail(site, |_| Some(reason));
    }

    fn fail<'r>(&mut self, site: &Site, reason: impl Fn(&Name) -> Option<&'r str>) {
        for one in site.instances.iter().filter(|one| one.instance.maintenance == self.enabled) {
            self.failed.extend(reason(&one.service).map(|reason| (id(one), (one.clone(), reason.to_owned()))));
        }
        if self.enabled {
            for one in without_instance(&site.maintenances, site) {
                self.kept.extend(reason(&one.service).map(|why| (one.service.clone(), (one.clone(), why.to_owned()))));
            }
        }
    }

    /// Gives each instance the wanted value of Nacos' flag `enabled`.
    pub(in crate::cli) fn set_enabled(&mut self, due: Vec<&Found>) {
        for (result, one) in change_all(&self.client.remote, &due, self.enabled).into_iter().zip(due) {
            self.failed.extend(result.err().map(|reason| (id(one), (one.clone(), reason))));
        }
    }

    pub(in crate::cli) fn has_failures(&self) -> bool {
        !self.failed.is_empty() || !self.kept.is_empty()
    }

    /// Names the first failure, and returns `true` if there is none.
    pub(in crate::cli) fn remark_failures(&self) -> bool {
        let instances = self.failed.iter().map(|((service, address, ..), (_, why))| (service, address.clone(), why));
        let mut all = instances.chain(self.kept.iter().map(|(service, (one, why))| (service, one.address(), why)));
        let Some((service, address, reason)) = all.next() else { return true };
        let more = match all.count() {
            0 => String::new(),
            count => format!(" and {count} more"),
        };
        terminal::remark(&format!("can't set {address} of {service}{more} {}: {reason}", self.state()));
        false
    }

    fn state(&self) -> &'static str {
        if self.enabled { "online" } else { "offline" }
    }

    /// Returns the instances in the wanted state that the command has changed, and those that it hasn't.
    fn sorted<'s>(&self, after: &'s Site) -> (Vec<&'s Found>, Vec<&'s Found>) {
        let is_done = |one: &&Found| one.instance.enabled == self.enabled && !self.failed.contains_key(&id(one));
        let is_changed = |one: &&Found| self.before.get(&id(one)) != Some(&(self.enabled, one.instance.maintenance));
        after.instances.iter().filter(is_done).partition(is_changed)
    }

    /// Returns the maintenances that the command has ended.
    fn ended(&self, after: &Site) -> Vec<Maintenance> {
        let remaining: BTreeSet<_> = after.maintenances.iter().map(|one| (&one.service, one.port)).collect();
        self.maintenances_before.iter().filter(|one| !remaining.contains(&(&one.service, one.port))).cloned().collect()
    }

    /// Prints the result, unless the user has asked for JSON.
    pub(in crate::cli) fn print_text(&self, after: &Site) -> Result<()> {
        if self.client.flags.common.json {
            return Ok(());
        }
        let ((changed, unchanged), state) = (self.sorted(after), self.state());
        let row = |service: &Name, address: String, now: &str| {
            let is_ambiguous = self.client.namespace == ALL_NAMESPACES;
            let name =
                if is_ambiguous { format!("{}/{}", service.namespace_id, service.name) } else { service.name.clone() };
            [name, service.group_name.clone(), address, now.to_owned()]
        };
        let mut rows: Vec<_> = changed
            .iter()
            .map(|one| row(&one.service, with_port(&one.instance.ip, one.instance.port), state))
            .collect();
        let (maintenances, now) = if self.enabled {
            (self.ended(after), "no instance, no maintenance")
        } else {
            (after.maintenances.clone(), "no instance, under maintenance")
        };
        rows.extend(without_instance(&maintenances, after).map(|one| row(&one.service, one.address(), now)));
        let mut text = String::new();
        if !rows.is_empty() {
            text += &terminal::table(["SERVICE", "GROUP", "INSTANCE", "NOW"], rows);
        }
        if !unchanged.is_empty() {
            text += &terminal::sentence(&format!("Already {state}: {}.", counted(unchanged.len(), "instance")));
        }
        terminal::print(&text)
    }

    /// Prints the result with the further fields of a wait, if the user has asked for JSON.
    pub(in crate::cli) fn print_json(&self, after: &Site, mut fields: Value) -> Result<()> {
        if !self.client.flags.common.json {
            return Ok(());
        }
        let (changed, unchanged) = self.sorted(after);
        let failed: Vec<_> =
            self.failed.values().map(|(one, reason)| json!({ "instance": one, "reason": reason })).collect();
        let mut lists = vec![("changed", json!(changed)), ("unchanged", json!(unchanged)), ("failed", json!(failed))];
        if !after.maintenances.is_empty() {
            lists.push(("maintenances", json!(after.maintenances)));
        }
        if self.client.has_other_namespaces(after) {
            lists.push(("otherNamespaces", json!(after.other_namespaces)));
        }
        if let Some(object) = fields.as_object_mut() {
            object.extend(lists.into_iter().map(|(name, list)| (name.to_owned(), list)));
        }
        terminal::print(&terminal::json(&fields))
    }
}

/// Returns those `maintenances` whose services have no instance at the site.
fn without_instance<'m>(maintenances: &'m [Maintenance], site: &'m Site) -> impl Iterator<Item = &'m Maintenance> {
    let present: BTreeSet<_> = site.instances.iter().map(|one| &one.service).collect();
    maintenances.iter().filter(move |one| !present.contains(&one.service))
}

/// Returns the result for each instance. After a request without an answer, no further one is sent.
fn change_all(remote: &Remote, all: &[&Found], enabled: bool) -> Vec<Result<(), String>> {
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

/// Only the route of Nacos 3 tells an ephemeral instance from a persistent one at the same address.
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
