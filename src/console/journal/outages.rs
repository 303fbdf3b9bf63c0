//! Draws the services that have no usable instance, for the box "Needs attention".

use maud::{Markup, html};

use super::{lines, words};
use crate::api::outages::{self, Watch};
use crate::auth::access::WRITE;
use crate::console::form::service_fields;
use crate::console::view::View;
use crate::console::widgets::{Severity, badge, duration, element_id, namespace_badge, number, time};
use crate::console::words::fill;

/// Returns the outages that the user may see, the oldest first.
pub(in crate::console) fn current(view: &View) -> Vec<Watch> {
    view.admitted().map(|admitted| outages::current(&view.app, admitted)).unwrap_or_default()
}

pub(in crate::console) fn row(view: &View, watch: &Watch) -> Markup {
    let (own, loss, key) = (words::of(view), &watch.loss, &watch.loss.service);
    let age = duration(view.words, view.app.wall_now_ms().saturating_sub(loss.at_ms));
    html! {
        tr.bad id=(element_id(&["outage", &key.namespace, &key.name])) {
            td.long colspan="2" {
                @if view.may_for(WRITE, key) {
                    form.beside data-api="DELETE v1/journal/outage" { (service_fields(key)) button.small { (own.dismiss) } }
                }
                a href=(view.service_href(key, "timeline")) { (key.plain_name()) } (namespace_badge(view, key))
                @if watch.is_open() { " " (badge(Severity::Bad, own.outage)) }
                br; small { (own.unusable_since) " " (time(loss.at_ms, "%H:%M:%S")) " (" (age) ")" }
                br; small { (own.last_instance) " " code { (loss.instance) } ", " (lines::cause(own, loss.cause)) }
                br; small {
                    (fill(own.waiting, &[&number(watch.subscribers)]))
                    @if !watch.waiting.is_empty() { " · " (watch.waiting.join(", ")) }
                }
            }
        }
    }
}
