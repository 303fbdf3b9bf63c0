//! Draws the page of one instance: its state, its client, what an operator has overridden, and all its metadata.
//! Everybody who may read the service can open it.

mod check;
mod overrides;

use std::sync::Arc;

use maud::{Markup, html};

use super::service::instances::{last_beat_or_check, state_of};
use super::service::{self, edits};
use super::view::View;
use super::widgets::{DATE_AND_TIME, application, rejected, time};
use super::words::{Words, fill};
use super::{Content, Status, clients, gaps, maintenances, online};
use crate::api;
use crate::api::instances::lists::Slot;
use crate::api::services::Service;
use crate::api::survey::Question;
use crate::auth::access::READ_NAMESPACE;
use crate::model::address::Host;
use crate::model::{DEFAULT_CLUSTER, Instance, InstanceKey, Metadata};

/// Returns the link to the page of an instance.
pub(super) fn href(view: &View, key: &InstanceKey) -> String {
    let (port, ephemeral) = (key.port.to_string(), key.ephemeral.to_string());
    let params = [("ip", &*key.ip), ("port", &port), ("clusterName", &key.cluster), ("ephemeral", &ephemeral)];
    view.href_about(&key.service, "instance", &params)
}

/// Draws the address of an instance as a link to its page.
pub(super) fn link(view: &View, key: &InstanceKey) -> Markup {
    html! { a href=(href(view, key)) { (key.ip) ":" (key.port) } }
}

pub(super) fn kind(words: &Words, slot: &Slot) -> &'static str {
    if slot.is_ephemeral() { words.is_ephemeral } else { words.is_persistent }
}

fn find(view: &View) -> Option<(Arc<Service>, Arc<Slot>)> {
    let (service, params) = (service::find(view)?, view.params());
    let (ip, port) = (params.given("ip")?, params.given("port")?.parse().ok()?);
    let cluster = params.optional("clusterName", DEFAULT_CLUSTER);
    let ephemeral = params.given("ephemeral").map(|ephemeral| ephemeral == "true");
    let slot = api::instances::lists::find(&view.app, &service, (cluster, ip, port), ephemeral);
    Some((service, slot?))
}

pub(super) fn question(view: &View) -> Option<Question> {
    let (service, slot) = find(view)?;
    let sends_beats = slot.is_ephemeral() && slot.with(|instance| instance.connected_client().is_none());
    (!sends_beats).then(|| Question::Instance(slot.key(service.key())))
}

pub(super) fn draw(view: &View) -> Content {
    let words = view.words;
    let Some((service, slot)) = find(view) else {
        let main = html! {
            div.head { div { (breadcrumbs(view)) h1 { (words.no_such_instance) } } }
            section.card { div.empty { p { (words.no_such_instance_hint) } } }
        };
        return Content { title: words.no_such_instance.to_owned(), main, status: Status::Missing };
    };
    let (instance, title) = (slot.shown(), format!("{}:{}", slot.ip(), slot.port()));
    let main = html! {
        div.head { div { (breadcrumbs(view)) h1.long { (title) } } }
        div.halves {
            (state(view, &service, &slot, &instance))
            @if slot.is_ephemeral() { (client(view, &service, &slot, &instance)) }
            @else { (check::draw(view, &service, &slot)) }
        }
        (maintenances::card(view, |one| one.service.key() == *service.key() && one.endpoint().covers(slot.ip(), slot.port())))
        (overrides::draw(view, &slot.key(service.key()), &slot.instance()))
        section.card #metadata { header { h2 { (words.metadata) } } (metadata(view, instance.metadata.as_ref())) }
        @for (entry, number) in instance.further_entries().iter().zip(2..) { (further_entry(view, &service, &slot, entry, number)) }
        @if view.may_write() { (edits::dialogs(view, &service)) }
    };
    Content::new(title, main)
}

fn breadcrumbs(view: &View) -> Markup {
    html! {
        p.crumbs.long {
            a href=(view.href("services", &[])) { (view.words.services) }
            @if let Some(service) = service::find(view) {
                @let key = service.key();
                " / " (key.group()) " / " a href=(view.service_href(key, "")) { (key.plain_name()) }
            }
        }
    }
}

fn state(view: &View, service: &Service, slot: &Slot, instance: &Instance) -> Markup {
    let (words, changed_ms) = (view.words, instance.changed_ms());
    html! {
        section.card #state {
            header {
                h2 { (words.instance) }
                @if view.may_write() { div.end {
                    (online::form(words))
                    (online::Toggle::new(view, service.key(), service.counts().usable, slot, instance).button(words))
                    (edits::button(view, slot, instance))
                } }
            }
            div.in { dl.facts.long {
                dt { (words.state) } dd { (state_of(view, service, slot, instance).1) }
                dt { (words.instance_kind) } dd { (kind(words, slot)) }
                dt { (words.cluster) } dd { (slot.cluster()) }
                dt { (words.weight) } dd { (instance.weight) }
                @if let Some(id) = &instance.id { dt { (words.instance_id) } dd { code { (id) } } }
                @if changed_ms > 0 { dt { (words.last_change) } dd { (time(view.app.date_of(changed_ms), DATE_AND_TIME)) } }
            } }
        }
    }
}

fn client(view: &View, service: &Service, slot: &Slot, instance: &Instance) -> Markup {
    let (words, holders) = (view.words, &view.survey.clients);
    let sends_beats = instance.connected_client().is_none();
    let host =
        if sends_beats { Some(Host::parse(slot.ip())) } else { holders.iter().find_map(|(_, one)| one.host.clone()) };
    html! {
        section.card #client {
            header { h2 { (words.client) } }
            div.in {
                @for (member, client) in holders {
                    (clients::facts(view, member, client))
                }
                @if holders.is_empty() {
                    @if let Some(reason) = api::instances::rejected::of(&view.app, service, slot) {
                        p.note.bad { (fill(words.client_rejected, &[&rejected(words, reason)])) }
                    } @else {
                        p { @if sends_beats { (words.client_beats) } @else { (gaps::nobody(view, words.client_away)) } }
                    }
                    dl.facts.long {
                        dt { (words.application) } dd { (application(words, instance.app.as_deref().unwrap_or_default())) }
                        @if sends_beats { dt { (words.heartbeats) } dd { (last_beat_or_check(view, service, slot).as_deref().unwrap_or(words.unknown)) } }
                    }
                }
                @if let (Some(host), true) = (&host, view.may(READ_NAMESPACE)) {
                    p { a href=(clients::href(view, host)) { (words.client_services) } }
                }
            }
        }
    }
}

/// Draws another entry that the client has registered at the same address, such as a second protocol.
fn further_entry(view: &View, service: &Service, slot: &Slot, entry: &Instance, number: usize) -> Markup {
    let words = view.words;
    html! {
        section.card {
            header {
                h2 { (fill(words.further_entry, &[&number])) }
                (state_of(view, service, slot, entry).1)
                span { (words.weight) " " (entry.weight) }
                @if let Some(id) = &entry.id { code.long { (id) } }
            }
            (metadata(view, entry.metadata.as_ref()))
        }
    }
}

fn metadata(view: &View, metadata: Option<&Metadata>) -> Markup {
    let mut pairs: Vec<_> = metadata.into_iter().flat_map(Metadata::iter).collect();
    pairs.sort_unstable();
    html! {
        div.in {
            @if pairs.is_empty() { p.soft { (view.words.none) } }
            @else { dl.facts.pairs.mono { @for (name, value) in pairs { dt { (name) } dd { (value) } } } }
        }
    }
}
