//! Sums up the state of this node for `nacre status`.
//!
//! It waits neither for peers nor for the disk, because operators ask when those fail.

use std::sync::Arc;

use super::incidents::{self, Form};
use super::inventory::name_of;
use super::{Admitted, App, backups, configurations, current, journal, maintenances, members, room, services};
use crate::alarms::Node as _;
use crate::auth::access::{Action, Names, READ, READ_NAMESPACE};
use crate::model::journal::{Kind, Subject};
use crate::model::release;
use crate::model::status::ServerStatus;
use crate::registry::{self, Found, Service};
use crate::wire::inventory::{Backups, Counts, Incident, Member, NodeAlert, RefusedLookup, Start, Status};
use crate::wire::member::state_word;

/// Returns the status. Its counts, incidents and maintenances are those that the caller may read, in one `namespace` or
/// in all. For a caller who may only read parts of a namespace, this is slow work.
pub(crate) fn of(app: &App, admitted: &Admitted, namespace: Option<&str>) -> Status {
    let reason = app.unready();
    Status {
        version: release::VERSION.into(),
        commit: release::COMMIT.into(),
        ready: reason.is_none(),
        reason,
        refusal: refusal(app),
        server_status: app.status(&app.switches()).name().into(),
        members: if app.is_member() { all_members(app) } else { Vec::new() },
        counts: count(app, admitted, namespace),
        last_start: last_start(app),
        incidents: open_incidents(app, admitted, namespace),
        node_alerts: node_alerts(app, admitted),
        maintenances: maintenances::list(app, admitted, namespace),
        backups: backups::timer(app).map(|timer| Backups {
            latest_ms: timer.report().latest.map(|(date_ms, _)| date_ms),
            unsaved_for_ms: timer.unsaved_for_ms(),
        }),
        last_restore: backups::last_restore(app),
        refused_lookups: refused_lookups(app, admitted, namespace),
    }
}

fn refused_lookups(app: &App, admitted: &Admitted, namespace: Option<&str>) -> Vec<RefusedLookup> {
    let mut all = configurations::refusals::current(app);
    all.retain(|(key, _)| {
        namespace.is_none_or(|id| id == key.namespace()) && configurations::may(app, admitted, Action::Read, key)
    });
    all.into_iter()
        .map(|(key, entry)| RefusedLookup {
            configuration: key.to_string(),
            time_ms: entry.time_ms,
            detail: entry.detail,
        })
        .collect()
}

/// Returns why valid changes would fail, for a cause that leaves the node ready because it still serves its clients.
fn refusal(app: &App) -> Option<String> {
    let status = app.status(&app.switches());
    if status != ServerStatus::Up && app.obstacle().is_none() {
        return Some(format!("an operator has set the status {}", status.name()));
    }
    if app.has_group() && !current::is_led(app) {
        let usual = || "this member reaches no leader, which needs a majority of the members".into();
        return Some(app.consensus.as_ref().and_then(|group| group.advice()).unwrap_or_else(usual));
    }
    room::lack_of_space(app, true)
}

fn all_members(app: &App) -> Vec<Member> {
    let own = app.members.own().address();
    let leader = members::group_state(app).and_then(|group| group.leader);
    let mut all = Vec::new();
    for member in app.members.all() {
        let address = member.address();
        let state = state_word(member.state).into();
        let (is_self, reason) = (address == own, app.trouble_of(&address));
        all.push(Member { state, leader: leader.as_ref() == Some(&address), is_self, reason, address });
    }
    all
}

fn count(app: &App, admitted: &Admitted, namespace: Option<&str>) -> Counts {
    let mut counts = Counts::default();
    let mut add = |services: usize, of_instances: registry::Counts| {
        counts.services += services;
        counts.instances += of_instances.instances;
        counts.usable_instances += of_instances.usable;
    };
    for one in services::namespaces(app, namespace) {
        if admitted.would_have(app, READ_NAMESPACE, || Names::group(one.name(), "*")) {
            add(one.count(""), one.counts());
            continue;
        }
        let may_read = |service: &&Arc<Service>| admitted.would_have(app, READ, || Names::of(service.key()));
        one.services().iter().filter(may_read).for_each(|service| add(1, service.counts()));
    }
    let table = app.registry.configurations();
    for (id, count) in table.counts().into_iter().filter(|(id, _)| namespace.is_none_or(|wanted| *wanted == **id)) {
        let may_read = |(key, _): &&Found| configurations::may(app, admitted, Action::Read, key);
        let reads_all = configurations::reads_all(app, admitted, &id);
        counts.configurations += if reads_all { count } else { table.list(Some(&id)).iter().filter(may_read).count() };
    }
    counts
}

fn last_start(app: &App) -> Start {
    let restart = &app.console.restart;
    let report = restart.current_report();
    Start {
        time_ms: restart.started_ms,
        new_store: report.created,
        from_backup: report.is_from_backup(),
        after_crash: app.has_crashed(),
        downtime_ms: report.downtime_ms,
        restored_instances: restart.restored.instances,
        damage: report.damage.clone(),
    }
}

fn open_incidents(app: &App, admitted: &Admitted, namespace: Option<&str>) -> Vec<Incident> {
    let mut all = incidents::current(app, admitted);
    all.retain(|one| one.form != Form::Down { is_outage: false });
    all.retain(|one| namespace.is_none_or(|id| *id == *one.service.namespace));
    let describe = |one: &incidents::Incident| Incident {
        service: name_of(&one.service),
        detail: one.form.to_string(),
        reason: one.ended.as_ref().map(|end| end.explained().into()),
        since_ms: one.since_ms,
        subscribers: one.subscribers.count,
    };
    all.iter().map(describe).collect()
}

fn node_alerts(app: &App, admitted: &Admitted) -> Vec<NodeAlert> {
    let mut open = app.alarms().troubles.lock().clone();
    open.retain(|name, _| journal::may_see(app, admitted, &Subject::named(Kind::Trouble, name)));
    // The journal reports its own failure, so that is not among the troubles.
    if let Some(failure) = journal::condition(app).failure {
        open.insert("journal".into(), format!("the journal is kept in memory: {failure}"));
    }
    // The journal has this as an event without an end.
    if let Some(damage) = &app.console.restart.report.damage {
        open.insert("store".into(), format!("the store was damaged: {damage}"));
    }
    open.into_iter().map(|(name, detail)| NodeAlert { name, detail }).collect()
}
