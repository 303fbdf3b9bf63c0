//! Draws the page of one service. Its tabs show the instances, the subscribers, the settings, the timeline, and code
//! for clients.

mod code;
pub(super) mod edits;
pub(super) mod instances;
mod settings;
mod subscribers;

use std::sync::Arc;

use maud::{Markup, html};

use super::journal::{incidents, timeline};
use super::tabs::{Tab, tabs};
use super::view::View;
use super::widgets::copy_button;
use super::words::fill;
use super::{Content, Status, maintenances};
use crate::api;
use crate::api::dns::Naming;
use crate::api::services::Service;
use crate::api::survey::Question;
use crate::auth::access::READ_NAMESPACE;
use crate::http::call::grouped_name;
use crate::model::ServiceKey;

type DrawTab = fn(&View, &Arc<Service>) -> Markup;

pub(super) fn question(view: &View) -> Option<Question> {
    let service = find(view).filter(|_| view.may(READ_NAMESPACE))?;
    Some(Question::Subscribers(service.key().clone()))
}

/// Returns the service that the address of the page names.
pub(super) fn find(view: &View) -> Option<Arc<Service>> {
    api::services::find(&view.app, &view.namespace, &grouped_name(&view.params())?)
}

pub(super) fn draw(view: &View) -> Content {
    let words = view.words;
    let params = view.params();
    let name = grouped_name(&params).unwrap_or_default();
    let Some(service) = find(view) else {
        // A service that is gone still has a past.
        let key = ServiceKey::new(&view.namespace, &name);
        if params.given("part") == Some("timeline") {
            let head =
                html! { (breadcrumbs(view, key.group())) h1.long { (key.plain_name()) } p { (words.no_such_service) } };
            let main =
                html! { div.head { div { (head) } } (incidents::of_service(view, &key)) (timeline::draw(view, &key)) };
            return Content::new(key.plain_name(), main);
        }
        let main = html! {
            div.head { div { (breadcrumbs(view, "")) h1 { (words.no_such_service) } } }
            section.card { div.empty { h2.long { (name) } p { (words.no_such_service_hint) }
                p { a href=(view.service_href(&key, "timeline")) { (words.timeline) } } } }
            (maintenances::of_service(view, &key))
        };
        return Content { title: words.no_such_service.to_owned(), main, status: Status::Missing };
    };
    let key = service.key();
    let first = Tab { name: "", title: words.instances, count: Some(service.len()), draw: instances::draw as DrawTab };
    let mut others: Vec<Tab<DrawTab>> = vec![
        Tab { name: "settings", title: words.settings, count: None, draw: settings::draw },
        Tab {
            name: "timeline",
            title: words.timeline,
            count: None,
            draw: |view, service| timeline::draw(view, service.key()),
        },
        Tab { name: "code", title: words.client_code, count: None, draw: code::draw },
    ];
    // The API returns subscribers only to users who may read the whole namespace, so the console does the same.
    if view.may(READ_NAMESPACE) {
        let count = Some(view.survey.subscribers.len());
        others.insert(0, Tab { name: "subscribers", title: words.subscribers, count, draw: subscribers::draw });
    }
    let (draw_tab, links) = tabs(view, &first, &others);
    let main = html! {
        div.head {
            div { (breadcrumbs(view, key.group())) h1.long { (key.plain_name()) } (dns_name(view, &service)) }
            @if view.may_write() { (settings::deletion(view, &service)) }
        }
        (incidents::of_service(view, key))
        (maintenances::of_service(view, key))
        (protection_notice(view, &service))
        (links)
        (draw_tab(view, &service))
    };
    Content::new(key.plain_name(), main)
}

fn breadcrumbs(view: &View, group: &str) -> Markup {
    html! { p.crumbs { a href=(view.href("services", &[])) { (view.words.services) } @if !group.is_empty() { " / " (group) } } }
}

fn dns_name(view: &View, service: &Arc<Service>) -> Markup {
    let words = view.words;
    match api::dns::name_of(&view.app, service) {
        Naming::Off => html! {},
        Naming::Unserved => html! { p #dns { (words.dns_namespace) } },
        Naming::Nameless => html! { p #dns { (words.no_dns_name) } },
        Naming::Named(name) => {
            html! { p.long #dns { (words.dns_name) " " code { (name) } " " (copy_button(words, &name)) } }
        }
    }
}

/// Draws a notice if too few instances of the service are healthy. Clients then also get the unhealthy instances, so
/// that the few healthy ones aren't overloaded.
fn protection_notice(view: &View, service: &Service) -> Markup {
    let settings = service.settings();
    let Some((healthy, all)) = service.any_protection().filter(|(healthy, all)| healthy < all) else { return html! {} };
    let words = view.words;
    let percent = (f64::from(settings.protect_threshold) * 1000.0).round() / 10.0;
    let effect = if healthy == 0 { words.protection_of_none } else { words.protection_effect };
    html! {
        p.note #protected { span {
            b { (words.protection_active) } " " (fill(effect, &[&healthy, &all, &percent, &service.counts().enabled]))
            @if settings.protect_threshold <= 0.0 { " " (words.protection_of_old_clients) }
        } }
    }
}
