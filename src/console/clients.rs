//! Draws the page of the clients that are connected to any member by gRPC. With the parameters `client` and `member`,
//! it shows one of them with all its instances and subscriptions in the namespace.

use maud::{Markup, html};

use super::services::time_since;
use super::table::{filters, needed_rows, paginate, paginate_first, search_field, table};
use super::view::View;
use super::widgets::{DATE_AND_TIME, element_id, number, time};
use super::words::fill;
use super::{Content, Status, gaps, instance};
use crate::api;
use crate::api::survey::Question;
use crate::api::survey::clients::{Connection, Visible};
use crate::auth::access::READ_ALL;
use crate::model::{DEFAULT_APP, DEFAULT_GROUP, InstanceKey, ServiceKey};

pub(super) fn question(view: &View) -> Option<Question> {
    let params = view.params();
    let has_idle = view.may_for(READ_ALL, &ServiceKey::new("*", ""));
    let visible = Visible { namespace: view.namespace.as_str().into(), has_idle };
    if let Some(address) = params.given("client") {
        return Some(Question::Client { visible, address: address.parse().ok()? });
    }
    Some(Question::Clients { visible, filter: params.optional("filter", "").to_owned(), limit: needed_rows(view) })
}

pub(super) fn draw(view: &View) -> Content {
    let (words, survey, params) = (view.words, &view.survey, view.params());
    if let Some(address) = params.given("client") {
        return one_client(view, address);
    }
    let (shown, footer) = paginate_first(view, &survey.clients, survey.client_count);
    let nobody = if params.given("filter").is_some() { words.no_client_matches } else { words.no_clients };
    let heads = html! {
        th { (words.application) } th { (words.address) } th { (words.connected_to) }
        th { (words.registers) } th { (words.subscribes_to) }
    };
    let main = html! {
        div.head { div { h1 { (words.clients) } p.long { (fill(words.clients_in, &[&view.namespace_name()])) } } }
        (filters(view, &["filter"], search_field(view, "filter", 44, words.client_contains)))
        section.card.clients {
            @if shown.is_empty() { div.empty { h2 { (words.nothing_found) } p { (gaps::nobody(view, nobody)) } } }
            @else {
                (table(heads, html! { @for (member, client) in shown { (row(view, member, client)) } }))
                footer { (footer) }
            }
        }
    };
    Content::new(words.clients, main)
}

fn row(view: &View, member: &str, client: &Connection) -> Markup {
    let href = href(view, member, client);
    let more = |count: usize| html! { @if count > 0 { li { a href=(href) { (fill(view.words.and_more, &[&number(count)])) } } } };
    html! {
        tr id=(element_id(&["client", member, &client.address.to_string()])) {
            td.long { (application(view, &client.app)) br; small { (client.agent) } }
            td.mono { a href=(href) { (client.address) } }
            td.when data-label=(view.words.connected_to) { code { (member) } br; small { (view.words.since) " " (time(client.since_ms, DATE_AND_TIME)) } }
            td.long data-label=(view.words.registers) { ul {
                @for key in &client.instances.first { li { a href=(instance::href(view, key)) { (name(&key.service)) } } }
                (more(client.instances.more))
            } }
            td.long data-label=(view.words.subscribes_to) { ul {
                @for key in &client.subscriptions.first { li { (service_link(view, key)) } }
                (more(client.subscriptions.more))
            } }
        }
    }
}

/// Returns the link to the page of one client.
pub(super) fn href(view: &View, member: &str, client: &Connection) -> String {
    view.href("clients", &[("client", &client.address.to_string()), ("member", member)])
}

fn application<'a>(view: &View, name: &'a str) -> &'a str {
    if name == DEFAULT_APP { view.words.unknown } else { name }
}

fn name(key: &ServiceKey) -> Markup {
    html! { (key.plain_name()) @if key.group() != DEFAULT_GROUP { " " small { (key.group()) } } }
}

/// Clients also subscribe to services that don't exist. These have no page.
fn service_link(view: &View, key: &ServiceKey) -> Markup {
    let exists = api::services::find(&view.app, &key.namespace, &key.name).is_some();
    html! { @if exists { a href=(view.service_href(key, "")) { (name(key)) } } @else { (name(key)) } }
}

/// Draws who a client is, and where and since when it is connected.
pub(super) fn facts(view: &View, member: &str, client: &Connection) -> Markup {
    let words = view.words;
    html! {
        dl.facts.long {
            dt { (words.application) } dd { (application(view, &client.app)) }
            dt { (words.client_version) } dd { (client.agent) }
            dt { (words.address) } dd { code { (client.address) } }
            dt { (words.connected_to) } dd { code { (member) } }
            dt { (words.connected_since) }
            dd { (time(client.since_ms, DATE_AND_TIME)) " " small { "(" (time_since(view, client.since_ms)) ")" } }
        }
    }
}

fn one_client(view: &View, address: &str) -> Content {
    let (words, params) = (view.words, view.params());
    let found = view.survey.clients.iter().find(|(at, _)| params.given("member").is_none_or(|member| **at == *member));
    let main = html! {
        div.head { div { p.crumbs { a href=(view.href("clients", &[])) { (words.clients) } } h1.long { (address) } } }
        @if let Some((member, client)) = found {
            section.card { div.in { (facts(view, member, client)) } }
            (services(view, client))
        } @else {
            section.card { div.empty { h2 { (words.nothing_found) } p { (gaps::nobody(view, words.client_left)) } } }
        }
    };
    Content { title: address.to_owned(), main, status: if found.is_some() { Status::Found } else { Status::Missing } }
}

fn services(view: &View, client: &Connection) -> Markup {
    let words = view.words;
    let registered = client.instances.first.iter().map(|key| (&key.service, Some(key)));
    let subscribed = client.subscriptions.first.iter().map(|key| (key, None));
    let all: Vec<(&ServiceKey, Option<&InstanceKey>)> = registered.chain(subscribed).collect();
    let (shown, footer) = paginate(view, &all);
    let heads = html! { th { (words.client_use) } th { (words.service) } th { (words.instance) } };
    let rows = html! {
        @for (service, key) in shown { tr {
            td.when { @if key.is_some() { (words.registers) } @else { (words.subscribes_to) } }
            td.long { (service_link(view, service)) }
            td.mono { @if let Some(key) = key { (instance::link(view, key)) } }
        } }
    };
    html! { @if !shown.is_empty() { section.card.clients { (table(heads, rows)) footer { (footer) } } } }
}
