//! Says which services and instances there are, for the commands `services`, `offline` and `online`.
//!
//! Unlike the lists of clients, these answers include offline instances, no protect threshold changes them, and a wrong
//! name raises no alarm. Each is slow work.

use std::collections::BTreeMap;
use std::sync::Arc;

use super::instances::lists::Slot;
use super::journal::may_see;
use super::services::{self, Service};
use super::survey::Replies;
use super::{Admitted, App, maintenances};
use crate::alarms::misses;
use crate::auth::access::{Names, READ, READ_NAMESPACE};
use crate::error::{Error, Result};
use crate::model::journal::{Kind, Subject};
use crate::model::{ServiceKey, is_app_name};
use crate::wire::inventory::{self as shape, Found, Name, ServiceCounts, Subscriber};

/// The services of a namespace, or of one of its groups. The caller has been admitted for all of them.
pub(crate) struct Scope {
    pub(crate) namespace: String,
    pub(crate) group: Option<String>,
}

impl Scope {
    fn services(&self, app: &App, admitted: &Admitted) -> Result<Vec<Arc<Service>>> {
        check_loaded(app)?;
        Ok(services::select(app, admitted, &self.namespace, self.group.as_deref()).page(0..usize::MAX))
    }
}

/// Fails while a starting member lacks its data, because the caller would take a part for the whole.
pub(super) fn check_loaded(app: &App) -> Result<()> {
    app.obstacle().map_or(Ok(()), |obstacle| Err(Error::Unavailable(obstacle.into())))
}

pub(crate) fn list(app: &App, admitted: &Admitted, scope: &Scope) -> Result<Vec<ServiceCounts>> {
    let mut all = BTreeMap::new();
    for service in scope.services(app, admitted)? {
        let counts = ServiceCounts {
            service: name_of(service.key()),
            usable_instances: service.counts().usable,
            instances: service.len(),
            maintenances: Vec::new(),
        };
        all.insert(service.key().name.clone(), counts);
    }
    let in_group = |one: &shape::Maintenance| scope.group.as_ref().is_none_or(|group| *group == one.service.group_name);
    for one in maintenances::list(app, admitted, Some(&scope.namespace)).into_iter().filter(in_group) {
        // A maintenance outlasts its service.
        let service = one.service.clone();
        let entry = all.entry(service.grouped().into());
        let absent = ServiceCounts { service, usable_instances: 0, instances: 0, maintenances: Vec::new() };
        entry.or_insert(absent).maintenances.push(one);
    }
    Ok(all.into_values().collect())
}

/// Returns the instances at a host in any of its spellings, on one port or on all.
pub(crate) fn at(app: &App, admitted: &Admitted, scope: &Scope, host: &str, port: Option<i32>) -> Result<Vec<Found>> {
    check_loaded(app)?;
    let selection = services::select(app, admitted, &scope.namespace, scope.group.as_deref());
    let mut there = app.registry.at(host, port);
    there.retain(|(service, _)| *service.key().namespace == *scope.namespace && selection.contains(service));
    Ok(there
        .iter()
        .map(|(service, slot)| Found { service: name_of(service.key()), instance: describe(slot) })
        .collect())
}

/// Returns a service with an instance at an address that the caller may read, in `namespace` or else in any other.
pub(crate) fn service_at(
    app: &App,
    admitted: &Admitted,
    namespace: &str,
    host: &str,
    port: Option<i32>,
) -> Option<Name> {
    let found = app.registry.at(host, port);
    let keys = found.iter().map(|(service, _)| service.key());
    let readable = keys.filter(|key| admitted.would_have(app, READ, || Names::of(key)));
    readable.min_by_key(|key| *key.namespace != *namespace).map(name_of)
}

/// Describes a service if it exists or has a maintenance. The `replies` name its subscribers.
pub(crate) fn service(
    app: &App,
    admitted: &Admitted,
    key: &ServiceKey,
    replies: Replies,
) -> Result<Option<shape::Service>> {
    check_loaded(app)?;
    let service = app.registry.find_service(key);
    let maintenances = maintenances::of_service(app, key);
    if service.is_none() && maintenances.is_empty() {
        return Ok(None);
    }
    let may_see_subscribers = admitted.would_have(app, READ_NAMESPACE, || Names::group(&key.namespace, "*"));
    let survey = replies.join(app);
    let subscribers = survey.subscribers.into_iter().map(|(_, one)| Subscriber {
        ip: one.ip,
        port: one.port,
        app: Some(one.app).filter(|name| is_app_name(name)),
        agent: one.agent,
    });
    Ok(Some(shape::Service {
        service: name_of(key),
        instances: describe_all(service.map(|service| service.slots()).unwrap_or_default()),
        maintenances,
        subscribers: if may_see_subscribers { Some(subscribers.collect()) } else { None },
        missing_members: survey.gaps.iter().map(|(member, _)| member.to_string()).collect(),
    }))
}

/// Returns the nearest existing name that the caller may read, by the rules of a [miss](misses).
pub(crate) fn near(app: &App, admitted: &Admitted, asked: &Subject) -> Option<Name> {
    misses::near_names(&app.registry, asked).into_iter().find(|found| may_see(app, admitted, found)).map(named)
}

pub(super) fn name_of(key: &ServiceKey) -> Name {
    named(Subject::of_service(Kind::Service, key))
}

fn named(Subject { namespace, group, name, .. }: Subject) -> Name {
    Name { namespace_id: namespace, group_name: group, name }
}

fn describe_all(mut slots: Vec<Arc<Slot>>) -> Vec<shape::Instance> {
    slots.sort_unstable_by(|a, b| (a.ip(), a.port(), a.cluster()).cmp(&(b.ip(), b.port(), b.cluster())));
    slots.iter().map(|slot| describe(slot)).collect()
}

pub(super) fn describe(slot: &Slot) -> shape::Instance {
    let instance = slot.shown();
    shape::Instance {
        ip: slot.ip().to_owned(),
        port: slot.port(),
        cluster_name: slot.cluster().to_string(),
        ephemeral: slot.is_ephemeral(),
        usable: instance.is_usable(),
        healthy: instance.healthy,
        enabled: instance.enabled,
        maintenance: slot.is_under_maintenance(),
        weight: instance.weight,
        metadata: instance.metadata.clone().unwrap_or_default(),
    }
}
