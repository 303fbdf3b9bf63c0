//! Draws the services that are down, unstable or reduced.

use maud::{Markup, html};

use super::{lines, words};
use crate::api::incidents::{self, Ended, Form, Incident};
use crate::auth::access::WRITE;
use crate::console::form::service_fields;
use crate::console::view::View;
use crate::console::widgets::{Severity, badge, duration, element_id, namespace_badge, number, rejected, time};
use crate::console::words::fill;
use crate::model::ServiceKey;

/// Returns the incidents that the user may see, the most urgent first.
pub(in crate::console) fn current(view: &View) -> Vec<Incident> {
    view.admitted().map(|admitted| incidents::current(&view.app, admitted)).unwrap_or_default()
}

pub(in crate::console) fn mark(view: &View, form: Form) -> Markup {
    let own = words::of(view);
    let text = match form {
        Form::Down { is_outage: true } => own.outage,
        Form::Down { is_outage: false } => own.down,
        Form::Unstable { .. } => own.unstable,
        Form::Reduced { .. } => own.reduced,
    };
    badge(Severity::Bad, text)
}

pub(in crate::console) fn row(view: &View, incident: &Incident) -> Markup {
    let (own, Incident { service: key, form, since_ms, ended, subscribers, suspects }) = (words::of(view), incident);
    let age = duration(view.words, view.app.date_ms().saturating_sub(*since_ms));
    let (state, which) = match *form {
        Form::Down { .. } if ended.is_none() => (own.wanted_since.to_owned(), ""),
        Form::Down { .. } => (own.unusable_since.to_owned(), own.last_instance),
        Form::Unstable { times, has_crashed } => {
            (fill(if has_crashed { own.crashing_since } else { own.vanishing_since }, &[&times]), own.first_instance)
        }
        Form::Reduced { usable, size, is_stated } => (
            fill(if is_stated { own.below_since } else { own.reduced_since }, &[&number(usable), &number(size)]),
            own.first_instance,
        ),
    };
    html! {
        tr.bad id=(element_id(&["outage", &key.namespace, &key.name])) {
            td.long colspan="2" {
                @if view.may_for(WRITE, key) {
                    form.beside data-api="DELETE v1/journal/outage" { (service_fields(key)) button.small { (own.dismiss) } }
                }
                a href=(view.service_href(key, "timeline")) { (key.plain_name()) } (namespace_badge(view, key)) " " (mark(view, *form))
                br; small { (state) " " (time(*since_ms, "%H:%M:%S")) " (" (age) ")" }
                @if let Some(ended @ Ended { instance, cause, rejection, .. }) = ended {
                    @let cause = if ended.is_marked() { own.by_mark } else { lines::cause(own, *cause) };
                    br; small {
                        (which) " " code { (instance) } ", "
                        (rejection.map_or(cause, |reason| rejected(view.words, reason)))
                    }
                }
                br; small {
                    (fill(own.waiting, &[&number(subscribers.count)]))
                    @if !subscribers.names.is_empty() { " · " (subscribers.names.join(", ")) }
                }
                (lines::suspects(view, suspects))
            }
        }
    }
}

/// Draws the incident of one service for its page, if it has one.
pub(in crate::console) fn of_service(view: &View, key: &ServiceKey) -> Markup {
    let found =
        current(view).into_iter().find(|one| one.service == *key && one.form != Form::Down { is_outage: false });
    html! { @if let Some(incident) = found { section.card #incident { table { tbody { (row(view, &incident)) } } } } }
}
