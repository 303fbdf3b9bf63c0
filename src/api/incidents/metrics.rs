//! Shows the metrics that name services, and those of the journal and the notifications.

use std::collections::HashMap;
use std::sync::atomic::Ordering::Relaxed;

use super::Form;
use crate::api::{Admitted, App, journal};
use crate::auth::access::{Names, READ};
use crate::model::ServiceKey;
use crate::model::journal::{Kind, Subject};
use crate::telemetry::page::Page;

const OUTAGE: Form = Form::Down { is_outage: true };

#[derive(Default, Clone, Copy)]
struct Figures {
    usable: u64,
    subscribers: u64,
    incident: Option<Form>,
}

/// Returns the metrics as text. A caller who was `admitted` only gets the services that they may read. This looks at
/// every service.
pub(crate) fn page(app: &App, admitted: Option<&Admitted>) -> String {
    let mut services = HashMap::<ServiceKey, Figures>::new();
    for service in app.registry.services() {
        services.entry(service.key().clone()).or_default().usable = service.counts().usable as u64;
    }
    for (key, count) in app.push.counts() {
        services.entry(key).or_default().subscribers = count as u64;
    }
    let mut outages = 0;
    for incident in super::all(app) {
        services.entry(incident.service).or_default().incident = Some(incident.form);
        outages += u64::from(incident.form == OUTAGE);
    }
    let may_read = |key: &ServiceKey| admitted.is_none_or(|admitted| admitted.would_have(app, READ, || Names::of(key)));
    let mut services: Vec<_> = services.into_iter().filter(|(key, _)| may_read(key)).collect();
    // What matters most stays within the limit. The names come last, so that the choice is the same at each scrape.
    let rank = |figures: &Figures| (figures.incident.is_none(), figures.subscribers == 0, figures.usable == 0);
    services.sort_unstable_by(|a, b| (rank(&a.1), &a.0).cmp(&(rank(&b.1), &b.0)));
    let left_out = services.len().saturating_sub(app.journal_settings.metric_services);
    services.truncate(services.len() - left_out);

    let (mut page, subjects) =
        (Page::default(), services.iter().map(|(key, _)| Subject::of_service(Kind::Service, key)));
    let subjects: Vec<_> = subjects.collect();
    let mut for_each = |name, help, value: fn(&Figures) -> u64| {
        let mut family = page.gauge(name, help);
        for (Subject { namespace, group, name, .. }, (_, figures)) in subjects.iter().zip(&services) {
            family.count(&[("namespace_id", namespace), ("group", group), ("service_name", name)], value(figures));
        }
    };
    for_each("nacre_service_usable_instances", "Instances that are healthy, enabled and have a weight.", |one| {
        one.usable
    });
    for_each("nacre_service_subscribers", "Subscribers of the service on this node.", |one| one.subscribers);
    for_each("nacre_service_outage", "Whether the service has an outage.", |one| (one.incident == Some(OUTAGE)).into());
    for_each("nacre_service_unstable", "Whether instances crash, or the last one is lost, again and again.", |one| {
        matches!(one.incident, Some(Form::Unstable { .. })).into()
    });
    for_each(
        "nacre_service_reduced",
        "Whether the service is below its minimum, or has half of its usual number or fewer.",
        |one| matches!(one.incident, Some(Form::Reduced { .. })).into(),
    );
    page.gauge("nacre_services_without_metrics", "Services beyond nacre.metrics.max-services.")
        .count(&[], left_out as u64);
    page.gauge("nacre_outages", "Services that have an outage.").count(&[], outages);
    show_maintenances(app, may_read, &mut page);
    show_journal(app, &mut page);
    page.text()
}

/// If there are more maintenances than `nacre.metrics.max-services`, the oldest ones are named.
fn show_maintenances(app: &App, may_read: impl Fn(&ServiceKey) -> bool, page: &mut Page) {
    let mut all = app.registry.maintenances().all();
    page.gauge("nacre_maintenances", "Maintenances, each of one service at one address.").count(&[], all.len() as u64);
    all.retain(|(key, _)| may_read(&key.service));
    all.sort_by_key(|(_, one)| one.by.time_us);
    let mut family = page.gauge("nacre_maintenance_start_time_seconds", "When a maintenance began, as Unix time.");
    for (key, one) in all.iter().take(app.journal_settings.metric_services) {
        let Subject { namespace, group, name, .. } = Subject::of_service(Kind::Service, &key.service);
        let address = key.endpoint.to_string();
        let labels = [("namespace_id", &*namespace), ("group", &group), ("service_name", &name), ("address", &address)];
        family.count(&labels, one.by.time_ms() / 1_000);
    }
}

fn show_journal(app: &App, page: &mut Page) {
    let (journal, notifications) = (journal::condition(app), &app.alarms.notifications);
    page.gauge("nacre_journal_bytes", "Size of the journal.").count(&[], journal.bytes);
    page.gauge("nacre_journal_limit_bytes", "The journal's size limit in force.").count(&[], journal.limit_bytes);
    page.gauge("nacre_journal_healthy", "Whether the journal can be written.")
        .count(&[], journal.failure.is_none().into());
    page.counter("nacre_notifications_total", "Attempts to send a notification, by result.")
        .count(&[("result", "delivered")], notifications.delivered.load(Relaxed))
        .count(&[("result", "failed")], notifications.failed.load(Relaxed));
    page.gauge("nacre_notifications_waiting", "Entries that wait for their notification.")
        .count(&[], notifications.waiting());
}
