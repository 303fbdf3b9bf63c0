//! Draws the search result for an IP address. It lists the instances with this address in all services that the user
//! may read. One process often provides many services, and this page can take all of its instances offline at once.
//! Below them, the journal says what has happened at the address, also to instances that are gone.

use std::sync::Arc;

use maud::{Markup, html};

use super::service::instances::{address_cell, state_of};
use super::table::{actions_head, paginate, table};
use super::view::View;
use super::widgets::{element_id, namespace_badge, number};
use super::words::fill;
use super::{Content, configurations, journal, maintenances, online};
use crate::api;
use crate::api::instances::lists::Slot;
use crate::api::services::Service;
use crate::auth::access::{READ, WRITE};
use crate::model::address::{ip_in, names};

/// Returns true if `text` is an IP address, with or without a port.
pub(super) fn is_address(text: &str) -> bool {
    ip_in(text).is_some()
}

pub(super) fn draw(view: &View, address: &str) -> Content {
    let words = view.words;
    let mut found = api::instances::lists::at(&view.app, address);
    found.retain(|(service, _)| view.may_for(READ, service.key()));
    let service_count = found.chunk_by(|one, next| Arc::ptr_eq(&one.0, &next.0)).count();
    let (shown, footer) = paginate(view, &found);
    let has_actions = shown.iter().any(|(service, _)| view.may_for(WRITE, service.key()));
    let heads = html! {
        @if has_actions { (online::select_all(words)) }
        th { (words.service) } th { (words.group) } th { (words.address) } th { (words.cluster) } th { (words.state) }
        th.num { (words.weight) }
        @if has_actions { (actions_head(words)) }
    };
    let rows = html! { @for (service, slot) in shown { (row(view, service, slot, has_actions)) } };
    let title = fill(words.instances_at, &[&address]);
    let main = html! {
        div.head { div {
            h1.long { (title) }
            p { (fill(words.instances_found, &[&number(found.len()), &number(service_count)])) }
        } }
        section.card {
            @if shown.is_empty() { div.empty { h2 { (words.nothing_found) } p { (words.no_instance_there) } } }
            @else {
                @if has_actions { header.ticked-only { (online::form(words)) } }
                (table(heads, rows)) footer { (footer) }
            }
        }
        (maintenances::card(view, |one| names(address, &one.ip, one.port)))
        (journal::at_address(view, address, found.is_empty()))
        p { a href=(view.href("clients", &[("filter", address)])) { (words.clients_there) } }
        (configurations::contents::offer(view, address))
        @if has_actions { (online::dialog(view)) }
    };
    Content::new(title, main)
}

fn row(view: &View, service: &Service, slot: &Slot, has_actions: bool) -> Markup {
    let key = service.key();
    let (words, instance, port) = (view.words, slot.shown(), slot.port().to_string());
    let toggle = online::Toggle::new(view, key, service.counts().usable, slot, &instance);
    let may_write = has_actions && view.may_for(WRITE, key);
    let kind = if slot.is_ephemeral() { "ephemeral" } else { "persistent" };
    html! {
        tr id=(element_id(&["found", &key.namespace, &key.name, slot.cluster(), slot.ip(), &port, kind])) {
            @if may_write { (toggle.checkbox()) } @else if has_actions { td {} }
            td.long.name { a href=(view.service_href(key, "")) { (key.plain_name()) } (namespace_badge(view, key)) }
            td.group { small { (key.group()) } }
            (address_cell(view, key, slot))
            td data-label=(words.cluster) { (slot.cluster()) }
            td { (state_of(view, service, slot, &instance).1) }
            td.num data-label=(words.weight) { (instance.weight) }
            @if may_write { td.act { (toggle.button(words)) } } @else if has_actions { td {} }
        }
    }
}
