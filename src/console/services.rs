//! Draws the page that lists the services of a namespace.
//!
//! Filters, order and page number are parameters in the address. When the user opens a service and then goes back, the
//! list therefore shows the same rows again. When the search box contains an IP address, the page lists the instances
//! with this address instead. Configurations whose names contain the text stand above the list.

use std::collections::{HashMap, HashSet};

use maud::{Markup, html};

use super::form::{Dialog, field, hidden, metadata_field};
use super::journal::incidents;
use super::table::{Sorting, choice, filters, paginate, search_field, table};
use super::view::View;
use super::widgets::{PLUS, Severity, badge, duration, element_id, health_bar, icon, number};
use super::words::{Text, fill};
use super::{Content, by_address, configurations};
use crate::api::incidents::Form;
use crate::api::records::summary::{ServiceSummary, Trouble};
use crate::auth::access::READ;
use crate::model::pattern::Part;
use crate::model::{DEFAULT_GROUP, Metadata};

/// A service in the list.
#[derive(Clone, Copy)]
struct Line<'a> {
    summary: &'a ServiceSummary,
    /// The place of its incident among all, the most urgent first, and its form.
    incident: Option<(usize, Form)>,
}

pub(super) fn draw(view: &View) -> Content {
    let words = view.words;
    let params = view.params();
    let (name, group) = (params.given("q").unwrap_or_default(), params.given("group").unwrap_or_default());
    if by_address::is_address(name) {
        return by_address::draw(view, name);
    }
    let (summaries, incidents) = (view.summaries(), incidents::current(view));
    let forms: HashMap<_, _> = incidents.iter().enumerate().map(|(at, one)| (&one.service, (at, one.form))).collect();
    let present: HashSet<_> =
        summaries.iter().map(|one| one.service.key()).filter(|key| forms.contains_key(key)).collect();
    let absent: Vec<_> = incidents
        .iter()
        .filter(|one| !present.contains(&one.service))
        .map(|one| ServiceSummary::of_absent(&one.service))
        .collect();
    let all = summaries.iter().chain(&absent).filter(|service| service.is_in(&view.namespace));
    let all: Vec<_> =
        all.map(|summary| Line { summary, incident: forms.get(summary.service.key()).copied() }).collect();
    let instances: usize = all.iter().map(|line| line.summary.counts.instances).sum();
    let [of_name, of_group] = [name, group].map(Part::new);
    let mut named = all.clone();
    named.retain(|Line { summary, .. }| {
        let key = summary.service.key();
        of_name.is_in(key.plain_name()) && of_group.is_in(key.group())
    });
    // By default, the list leaves out services without instances, unless they are down. But somebody who searches
    // for a name also wants to find such a service.
    let default = if name.is_empty() { "active" } else { "all" };
    let state_name = params.optional("state", default);
    let [active, ..] = &STATES;
    let state = STATES.iter().find(|state| state.name == state_name).unwrap_or(active);
    let states = STATES.iter().map(|state| {
        let count = named.iter().filter(|service| (state.includes)(service)).count();
        (state.name, html! { ((state.text)(words)) small { (number(count)) } })
    });
    let mut matching: Vec<Line<'_>> = named.iter().copied().filter(|service| (state.includes)(service)).collect();
    let sorting = Sorting::read(view, "state");
    sort(view, &mut matching, &sorting);
    let (shown, footer) = paginate(view, &matching);
    let fields = html! {
        (search_field(view, "q", 30, words.name_contains))
        (search_field(view, "group", 16, words.group))
        (choice(view, words.filter_state, "state", state.name, states))
    };
    let main = html! {
        div.head {
            div {
                h1 { (words.services) }
                p { (fill(words.services_in, &[&number(all.len()), &number(instances), &view.namespace_name()])) }
            }
            @if view.may_write() {
                button.main type="button" data-opens="new" { (icon(PLUS)) (words.new_service) }
                (new_service(view))
            }
        }
        (filters(view, &["q", "group"], fields))
        (configurations::found::draw(view, name))
        @if !name.is_empty() { (configurations::contents::offer(view, name)) }
        section.card #services {
            @if shown.is_empty() { (nothing_found(view, all.is_empty(), name)) }
            @else { (services_table(view, &sorting, shown)) footer { (footer) } }
        }
    };
    Content::new(words.services, main)
}

/// A filter that only shows services in a certain state, for example those with unhealthy instances.
struct StateFilter {
    /// The value of the URL parameter `state` that selects this filter.
    name: &'static str,
    text: Text,
    includes: fn(&Line<'_>) -> bool,
}

const STATES: [StateFilter; 4] = [
    StateFilter {
        name: "active",
        text: |words| words.active,
        includes: |line| line.summary.counts.instances > 0 || line.incident.is_some(),
    },
    StateFilter {
        name: "unhealthy",
        text: |words| words.unhealthy,
        includes: |line| line.summary.trouble().is_some() || line.incident.is_some(),
    },
    StateFilter { name: "empty", text: |words| words.empty, includes: |line| line.summary.counts.instances == 0 },
    StateFilter { name: "all", text: |words| words.all, includes: |_| true },
];

/// Sorts the services by the chosen column. Services with equal values stay in the order of their names.
fn sort(view: &View, services: &mut [Line<'_>], sorting: &Sorting) {
    match &*sorting.column {
        "name" => services.sort_by_key(|Line { summary, .. }| summary.service.key().plain_name().to_lowercase()),
        "group" => services.sort_by_key(|Line { summary, .. }| summary.service.key().group().to_lowercase()),
        "clusters" => services.sort_by_key(|Line { summary, .. }| summary.counts.clusters),
        "subscribers" => services.sort_by_key(|Line { summary, .. }| subscribers(view, summary)),
        // The column shows how long ago the last change was, so the latest change is the smallest value.
        "changed" => services.sort_by_key(|Line { summary, .. }| u64::MAX - summary.counts.changed_ms),
        _ => services.sort_by_key(|Line { summary, incident }| {
            (incident.map_or(usize::MAX, |(place, _)| place), summary.trouble().is_none(), summary.trouble())
        }),
    }
    if sorting.is_descending {
        services.reverse();
    }
}

fn subscribers(view: &View, summary: &ServiceSummary) -> usize {
    view.survey.subscriber_counts.get(&summary.service.key().name).copied().unwrap_or_default()
}

fn services_table(view: &View, sorting: &Sorting, services: &[Line<'_>]) -> Markup {
    let words = view.words;
    let head = |column, text, class| sorting.head(view, column, text, class);
    let heads = html! {
        (head("name", words.service, "")) (head("group", words.group, "")) (head("state", words.healthy, ""))
        (head("clusters", words.clusters, "num")) (head("subscribers", words.subscribers, "num")) (head("changed", words.last_change, "num"))
    };
    table(heads, html! { @for service in services { (row(view, service)) } })
}

fn row(view: &View, Line { summary, incident }: &Line<'_>) -> Markup {
    let class = if incident.is_some() { Severity::Bad.class() } else { row_class(summary) };
    let part = if incident.is_some() && summary.counts.instances == 0 { "timeline" } else { "" };
    let former_size = if let Some((_, Form::Reduced { size, .. })) = incident { *size } else { 0 };
    let (words, key) = (view.words, summary.service.key());
    html! {
        tr id=(element_id(&["service", &key.name])) class=(class) {
            td.long.name {
                a href=(view.service_href(key, part)) { (key.plain_name()) } " "
                @if let Some((_, form)) = incident { (incidents::mark(view, *form)) " " }
                @match summary.trouble() {
                    Some(Trouble::Dead) if incident.is_none() => (badge(Severity::Bad, words.no_healthy)),
                    Some(Trouble::Protected) => (badge(Severity::Warn, words.protected)),
                    Some(Trouble::Dead | Trouble::Unhealthy) | None => {},
                }
            }
            td.group { small { (key.group()) } }
            td { (health_bar(words, summary, former_size)) }
            td.num data-label=(words.clusters) { (summary.counts.clusters) }
            td.num data-label=(words.subscribers) { @match subscribers(view, summary) { 0 => (words.unknown), count => (number(count)) } }
            td.num.soft data-label=(words.last_change) { (time_since(view, summary.counts.changed_ms)) }
        }
    }
}

/// Formats how long ago the stamp `changed_ms` was. A value of 0 means that the time is unknown.
pub(super) fn time_since(view: &View, changed_ms: u64) -> String {
    if changed_ms == 0 {
        return view.words.unknown.to_owned();
    }
    let ms = view.app.date_ms().saturating_sub(view.app.date_of(changed_ms));
    fill(view.words.ago, &[&duration(view.words, ms)])
}

/// Returns the CSS class for the row of a service. It colours the left edge if the service has unhealthy instances.
pub(super) fn row_class(service: &ServiceSummary) -> &'static str {
    match service.trouble() {
        None => "",
        Some(Trouble::Protected) => Severity::Warn.class(),
        Some(Trouble::Dead | Trouble::Unhealthy) => Severity::Bad.class(),
    }
}

fn new_service(view: &View) -> Markup {
    let words = view.words;
    let fields = html! {
        (hidden([("namespaceId", &*view.namespace)]))
        (field(words.service, html! { input name="serviceName" required autocomplete="off"; }, ""))
        (field(words.group, html! { input name="groupName" placeholder=(DEFAULT_GROUP) autocomplete="off"; }, ""))
        (field(words.threshold, html! { input type="number" name="protectThreshold" value="0" min="0" max="1" step="any"; }, words.threshold_hint))
        (field(words.metadata, metadata_field(&Metadata::default()), words.lines_hint))
    };
    Dialog {
        then: Some(view.href("service", &[])),
        carries: "serviceName groupName",
        ..Dialog::new("new", html! { (words.new_service) }, "POST v1/ns/service", fields, words.create)
    }
    .draw(view)
}

/// Draws the message for a search without results. If services with the name `sought` exist in other namespaces, the
/// message links to them.
fn nothing_found(view: &View, is_empty: bool, sought: &str) -> Markup {
    let (words, summaries) = (view.words, view.summaries());
    let part = Part::new(sought);
    let mut other_namespaces: Vec<&str> = summaries
        .iter()
        .map(|summary| summary.service.key())
        .filter(|key| !sought.is_empty() && *key.namespace != *view.namespace && part.is_in(key.plain_name()))
        .filter(|key| view.may_for(READ, key))
        .map(|key| &*key.namespace)
        .collect();
    other_namespaces.dedup();
    html! {
        div.empty {
            h2 { (words.nothing_found) }
            p { @if is_empty { (words.no_services) } @else { (words.no_service_matches) } }
            @if !other_namespaces.is_empty() {
                p { (words.also_in) @for namespace in other_namespaces { " " a href=(view.here(&[("namespaceId", namespace)])) { (view.labels.shown(namespace)) } } }
            }
            @if !is_empty { p { a href=(view.href("services", &[("state", "all")])) { (words.remove_filters) } } }
        }
    }
}
