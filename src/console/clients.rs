//! Draws the page that says what each machine uses in a namespace. With the parameter `ip`, it shows one machine with
//! everything that each of its clients uses. `skip` leaves out so many of its oldest connections.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use itertools::Itertools;
use maud::{Markup, html};

use super::service::instances::state_of;
use super::services::time_since;
use super::table::{filters, needed_rows, open_rows, paginate_first, search_field, table};
use super::view::View;
use super::widgets::{DATE_AND_TIME, Severity, application, element_id, number, status, time};
use super::words::{Words, fill};
use super::{Content, Status, configurations, gaps, instance};
use crate::api;
use crate::api::survey::Question;
use crate::api::survey::clients::{Connection, Visible};
use crate::api::survey::machines::{CONNECTIONS_AT_ONCE, Machines, Page};
use crate::api::survey::users::{Used, User};
use crate::auth::access::READ_ALL;
use crate::model::address::{Host, ip_in};
use crate::model::pattern::Part;
use crate::model::plural::first_of;
use crate::model::{DEFAULT_GROUP, ServiceKey, is_app_name};

/// A cell of the list names this many things.
const MAX_NAMED: usize = 3;

/// The clients of one machine, each with the member that knows it.
type Users = [(Arc<str>, User)];

pub(super) fn question(view: &View) -> Question {
    Question::Machines(wanted(view))
}

fn wanted(view: &View) -> Machines {
    let has_idle = view.may_for(READ_ALL, &ServiceKey::new("*", ""));
    Machines {
        visible: Visible { namespace: view.namespace.as_str().into(), has_idle },
        reader: view.user.clone().filter(|_| view.needs_login()),
        only: view.params().given("ip").map(host_in),
        // A machine may match by a client of another member, so no peer can filter by itself.
        limit: if filter(view).is_empty() { needed_rows(view) } else { usize::MAX },
    }
}

/// Returns the machine of an address, which may have a port as that of a connection has.
fn host_in(address: &str) -> Host {
    ip_in(address).map_or_else(|| Host::parse(address), Host::Ip)
}

fn filter(view: &View) -> String {
    view.params().given("filter").unwrap_or_default().to_owned()
}

pub(super) fn draw(view: &View) -> Content {
    let words = view.words;
    if let Some(ip) = view.params().given("ip") {
        return one_machine(view, &host_in(ip));
    }
    let text = filter(view);
    let part = Part::new(&text);
    let Page { total, machines: shown, left_out } =
        wanted(view).page(&view.app, &view.survey.machines, &part, |total| open_rows(view, total).0);
    let (_, footer) = open_rows(view, total);
    let nobody = if text.is_empty() { words.no_clients } else { words.no_client_matches };
    let heads = html! { th { (words.machine) } th { (words.registers) } th { (words.subscribes_to) } th { (words.listens_to) } };
    let main = html! {
        div.head { div { h1 { (words.clients) } p.long { (fill(words.clients_in, &[&view.namespace_name()])) } } }
        (filters(view, &["filter", "client"], search_field(view, "filter", 52, words.client_contains)))
        section.card.clients {
            @if shown.is_empty() { div.empty { h2 { (words.nothing_found) } p { (gaps::nobody(view, nobody)) } } }
            @else {
                (table(heads, html! { @for (host, users) in &shown { (row(view, host, users, left_out.get(host), &part)) } }))
                footer { (footer) }
            }
        }
    };
    Content::new(words.clients, main)
}

/// Returns the place of a kind among the columns, and its name.
fn relation(words: &Words, used: &Used) -> (usize, &'static str) {
    match used {
        Used::Instance(_) => (0, words.registers),
        Used::Service(_) => (1, words.subscribes_to),
        Used::Configuration(_) => (2, words.listens_to),
    }
}

/// Draws a machine. If some of its connections are `left_out`, it may use more than is known here.
fn row(view: &View, host: &Host, users: &Users, left_out: Option<&usize>, part: &Part) -> Markup {
    let (words, href) = (view.words, href(view, host));
    // The machine is only up to date if all its clients are.
    let mut uses = BTreeMap::new();
    for (used, is_current) in users.iter().flat_map(|(_, user)| &user.uses) {
        *uses.entry(used).or_insert(true) &= is_current;
    }
    let mut uses: Vec<_> = uses.into_iter().collect();
    uses.sort_by_cached_key(|(used, is_current)| (!used.as_use().has_name(part), *is_current));
    let cell = |column: usize, label: &str| {
        let all: Vec<_> = uses.iter().filter(|(used, _)| relation(words, used).0 == column).collect();
        html! { td.long data-label=(label) { ul {
            @for (used, is_current) in all.iter().take(MAX_NAMED) { li { (link(view, used)) " " (state(view, used, *is_current)) } }
            @if left_out.is_some() { li { a href=(href) { "…" } } }
            @else if all.len() > MAX_NAMED { li { a href=(href) { (fill(words.and_more, &[&number(all.len() - MAX_NAMED)])) } } }
        } } }
    };
    let apps = users.iter().map(|(_, user)| &*user.app).filter(|name| is_app_name(name));
    let agents = users.iter().map(|(_, user)| &*user.agent).filter(|agent| !agent.is_empty());
    let members = users.iter().filter(|(_, user)| user.connection.is_some()).map(|(member, _)| &**member);
    let members = some_of(members.filter(|_| view.app.is_member()));
    html! {
        tr id=(element_id(&["machine", &host.to_string()])) {
            td.long.name {
                a.mono href=(href) { (host) } " " (some_of(apps))
                small { (some_of(agents)) }
                @if !members.is_empty() { small { (words.connected_to) " " (members) } }
                @if let Some(count) = left_out { small { a href=(href) { (fill(words.more_connections, &[&number(*count)])) } } }
            }
            (cell(0, words.registers)) (cell(1, words.subscribes_to)) (cell(2, words.listens_to))
        }
    }
}

/// Joins the first few of the different `texts`.
fn some_of<'a>(texts: impl Iterator<Item = &'a str>) -> String {
    first_of(texts.collect::<BTreeSet<_>>().iter(), MAX_NAMED)
}

/// Returns the link to the page of one machine.
pub(super) fn href(view: &View, host: &Host) -> String {
    view.href("clients", &[("ip", &host.to_string())])
}

/// Clients also ask for services and configurations that don't exist. These have no page.
fn link(view: &View, used: &Used) -> Markup {
    let href = match used {
        Used::Instance(key) => Some(instance::href(view, key)),
        Used::Service(key) => {
            api::services::find(&view.app, &key.namespace, &key.name).map(|_| view.service_href(key, ""))
        }
        Used::Configuration(key) => configurations::listeners::href(view, key),
    };
    let (name, group) = used.as_use().names();
    html! {
        @if let Some(href) = href { a href=(href) { (name) } } @else { (name) }
        @if let Used::Instance(key) = used { " " small.whole { ":" (key.port) } }
        @if group != DEFAULT_GROUP { " " small { (group) } }
    }
}

fn state(view: &View, used: &Used, is_current: bool) -> Markup {
    let words = view.words;
    let is_missing = match used {
        Used::Instance(key) => {
            let service = api::services::find(&view.app, &key.service.namespace, &key.service.name);
            let place = (&*key.cluster, &*key.ip, key.port);
            let slot = |service| api::instances::lists::find(&view.app, service, place, Some(key.ephemeral));
            return match service.as_deref().and_then(|service| Some((service, slot(service)?))) {
                Some((service, slot)) => state_of(view, service, &slot, &slot.shown()).1,
                None => status(Severity::Warn, words.not_listed),
            };
        }
        Used::Service(key) => api::services::find(&view.app, &key.namespace, &key.name).is_none(),
        Used::Configuration(key) => configurations::listeners::href(view, key).is_none(),
    };
    match (is_current, is_missing) {
        (false, _) => status(Severity::Warn, words.is_outdated),
        (true, true) => status(Severity::Idle, words.does_not_exist),
        (true, false) => status(Severity::Good, words.is_up_to_date),
    }
}

/// Draws who a client is, and where and since when it is connected.
pub(super) fn facts(view: &View, member: &str, client: &Connection) -> Markup {
    let words = view.words;
    html! {
        dl.facts.long {
            dt { (words.application) } dd { (application(words, &client.app)) }
            dt { (words.client_version) } dd { (client.agent) }
            dt { (words.address) } dd { code { (client.address) } }
            dt { (words.connected_to) } dd { code { (member) } }
            dt { (words.connected_since) }
            dd { (time(client.since_ms, DATE_AND_TIME)) " " small { "(" (time_since(view, client.since_ms)) ")" } }
        }
    }
}

/// A row on the page of one machine: what is used, by which client, and the member that knows it.
type UseRow<'a> = (Option<&'a (Used, bool)>, &'a User, &'a Arc<str>);

fn order<'a>(&(used, user, _): &UseRow<'a>) -> impl Ord + use<'a> {
    (used.is_none(), used, &user.app, &user.agent, user.connection)
}

fn one_machine(view: &View, host: &Host) -> Content {
    let words = view.words;
    let skipped = view.params().given("skip").and_then(|count| count.parse().ok()).unwrap_or(0);
    let (machines, left_out) = wanted(view).one(&view.app, &view.survey.machines, skipped);
    let (mut all, mut unconnected) = (Vec::new(), Vec::new());
    for (member, user) in machines.values().flatten() {
        let rows = if user.connection.is_some() { &mut all } else { &mut unconnected };
        rows.extend(user.uses.iter().sorted().dedup().map(|used| (Some(used), user, member)));
        if user.uses.is_empty() {
            rows.push((None, user, member));
        }
    }
    // A client of Nacos 1.x asks the members in turn, and so is subscribed on several of them.
    all.extend(unconnected.into_iter().sorted_by_key(order).dedup_by(|a, b| order(a) == order(b)));
    let first = all.iter().k_smallest_by_key(needed_rows(view).min(all.len()), |row| order(row)).collect_vec();
    let (shown, footer) = paginate_first(view, &first, all.len());
    let heads = html! {
        th { (words.client_use) } th { (words.used) } th { (words.state) } th { (words.application) } th { (words.connection) }
    };
    let main = html! {
        div.head { div { p.crumbs { a href=(view.href("clients", &[])) { (words.clients) } } h1.long { (host) } (other_connections(view, skipped, left_out)) } }
        section.card.machine {
            @if shown.is_empty() { div.empty { h2 { (words.nothing_found) } p { (gaps::nobody(view, words.client_left)) } } }
            @else {
                (table(heads, html! { @for (used, user, member) in shown { (use_row(view, host, *used, user, member)) } }))
                footer { (footer) }
            }
        }
    };
    Content { title: host.to_string(), main, status: if all.is_empty() { Status::Missing } else { Status::Found } }
}

/// Draws the links to the connections before and after those that the page of a crowded machine shows.
fn other_connections(view: &View, skipped: usize, left_out: usize) -> Markup {
    let link = |skip: usize, text: &str, count: usize| {
        let href = view.here(&[("skip", &skip.to_string()), ("page", "")]);
        html! { @if count > 0 { p { a href=(href) { (fill(text, &[&number(count)])) } } } }
    };
    html! {
        (link(skipped.saturating_sub(CONNECTIONS_AT_ONCE), view.words.older_connections, skipped))
        (link(skipped.saturating_add(CONNECTIONS_AT_ONCE), view.words.more_connections, left_out))
    }
}

fn use_row(view: &View, host: &Host, used: Option<&(Used, bool)>, user: &User, member: &str) -> Markup {
    let words = view.words;
    html! {
        tr {
            @if let Some((used, is_current)) = used {
                td.when { (relation(words, used).1) } td.long { (link(view, used)) } td { (state(view, used, *is_current)) }
            } @else {
                td.soft colspan="3" { (words.uses_nothing) }
            }
            td.long.rest data-label=(words.application) { (application(words, &user.app)) " " small { (user.agent) }
                @if user.host != *host { small { (words.machine) " " a.mono href=(href(view, &user.host)) { (user.host) } } }
            }
            td.when {
                @if let Some((address, since_ms)) = user.connection {
                    code { (address) @if view.app.is_member() { " → " (member) } }
                    small { "gRPC, " (words.since) " " (time(since_ms, DATE_AND_TIME)) }
                } @else {
                    span.soft { (words.no_connection) }
                }
            }
        }
    }
}
