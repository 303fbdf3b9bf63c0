//! Draws the maintenances, so that nobody forgets one. They are listed even if their instances or services are gone.

use maud::{Markup, html};

use super::form::{hidden, service_fields};
use super::table::{actions_head, table};
use super::view::View;
use super::widgets::{DATE_AND_TIME, Severity, badge, element_id, namespace_badge, number, time};
use super::words::fill;
use crate::api::maintenances;
use crate::auth::access::WRITE;
use crate::model::ServiceKey;
use crate::wire::inventory::Maintenance;

/// A card shows this many maintenances, the oldest first. The search by address finds the others.
const MAX_ROWS: usize = 100;

/// Draws a card with the maintenances that the user may read and `is_wanted` chooses, if there are any.
pub(super) fn card(view: &View, is_wanted: impl Fn(&Maintenance) -> bool) -> Markup {
    let words = view.words;
    let mut all = view.admitted().map(|admitted| maintenances::list(&view.app, admitted, None)).unwrap_or_default();
    all.retain(is_wanted);
    all.sort_by_key(|one| one.since_ms);
    let heads = html! {
        th { (words.service) } th { (words.address) } th { (words.maintenance_since) } th { (words.maintenance_by) }
        th { (words.reason) } (actions_head(words))
    };
    html! {
        @if !all.is_empty() {
            section.card #maintenances {
                header { h2 { (words.maintenances) } (badge(Severity::Warn, &number(all.len()))) }
                (table(heads, html! { @for one in all.iter().take(MAX_ROWS) { (row(view, one)) } }))
                @if all.len() > MAX_ROWS { footer { (fill(words.more_maintenances, &[&number(all.len() - MAX_ROWS)])) } }
            }
        }
    }
}

pub(super) fn of_service(view: &View, key: &ServiceKey) -> Markup {
    card(view, |one| one.service.key() == *key)
}

fn row(view: &View, one: &Maintenance) -> Markup {
    let (words, key, address) = (view.words, one.service.key(), one.address());
    let port = one.port.map(|port| port.to_string()).unwrap_or_default();
    html! {
        tr id=(element_id(&["maintenance", &key.namespace, &key.name, &address])) {
            td.long.name { a href=(view.service_href(&key, "")) { (key.plain_name()) } (namespace_badge(view, &key)) }
            td.mono { (address) }
            td.soft data-label=(words.maintenance_since) { (time(one.since_ms, DATE_AND_TIME)) }
            td.long data-label=(words.maintenance_by) { (one.author()) }
            td.long { (one.reason) }
            td.act { @if view.may_for(WRITE, &key) {
                form data-api="DELETE v1/maintenances" {
                    (service_fields(&key)) (hidden([("ip", &*one.ip), ("port", &port)]))
                    button.small { (words.end_maintenance) }
                }
            } }
        }
    }
}
