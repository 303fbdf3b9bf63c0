//! Draws the page that lists the services of a namespace.
//!
//! Filters, order and page number are parameters in the address. When the user opens a service and then goes back, the
//! list therefore shows the same rows again. When the search box contains an IP address, the page lists the instances
//! with this address instead. Configurations whose names contain the text stand above the list.

use std::collections::HashSet;
use std::sync::Arc;

use itertools::Itertools;
use maud::{Markup, html};

use super::form::{Dialog, field, hidden, metadata_field};
use super::journal::incidents;
use super::table::{Sorting, choice, filters, needed_rows, paginate_first, search_field, table};
use super::view::View;
use super::widgets::{PLUS, Severity, badge, duration, element_id, health_bar, icon, number};
use super::words::{Text, fill};
use super::{Content, by_address, configurations};
use crate::api;
use crate::api::incidents::Form;
use crate::api::records::summary::{ServiceSummary, Trouble};
use crate::api::selection::Selection;
use crate::api::services::{Namespace, Service};
use crate::auth::access::READ;
use crate::model::pattern::Part;
use crate::model::{DEFAULT_GROUP, Metadata, group_name, plain_name};

/// A service in the list.
struct Line {
    service: Arc<Service>,
    /// The place of its incident among all, the most urgent first, and its form.
    incident: Option<(usize, Form)>,
    /// The place of a service that is not urgent, in the order of names. It is cheaper to compare than the name.
    place: Option<usize>,
}

/// The services of the namespace whose names pass the filters.
struct Named {
    /// Those that the registry has. It leaves out an empty one after a while, even if that has an incident.
    present: Selection,
    /// Those that have an incident or an unhealthy instance, the most urgent first.
    urgent: Vec<Line>,
    /// The number of services with an incident that the registry lacks, whatever their names are.
    all_absent: usize,
    /// The number of services in each of the [`STATES`].
    counts: [usize; 4],
}

impl Named {
    fn find(view: &View, name: &str, group: &str) -> Self {
        let [of_name, of_group] = [name, group].map(Part::new);
        let fits = |grouped: &str| of_name.is_in(plain_name(grouped)) && of_group.is_in(group_name(grouped));
        let select = |admitted| api::services::select(&view.app, admitted, &view.namespace, None);
        let mut present = view.admitted().map_or(Selection::Filtered(Vec::new()), select);
        if !of_name.matches_all() || !of_group.matches_all() {
            present = present.containing(&of_name).containing(&of_group).filter(|service| fits(&service.key().name));
        }
        let (incidents, mut urgent) = (incidents::current(view), Vec::new());
        let (mut all_absent, mut absent) = (0, 0);
        for (at, one) in incidents.iter().enumerate().filter(|(_, one)| *one.service.namespace == *view.namespace) {
            let service = api::services::find(&view.app, &view.namespace, &one.service.name);
            all_absent += usize::from(service.is_none());
            if fits(&one.service.name) {
                absent += usize::from(service.is_none());
                let service = service.unwrap_or_else(|| Arc::new(Service::new(one.service.clone())));
                urgent.push(Line { service, incident: Some((at, one.form)), place: None });
            }
        }
        let listed: HashSet<_> = incidents.iter().map(|one| &one.service).collect();
        let unwell =
            api::services::namespaces(&view.app, Some(&view.namespace)).into_iter().flat_map(|one| one.unwell());
        let unwell = unwell.filter(|service| !listed.contains(service.key()) && fits(&service.key().name));
        urgent.extend(unwell.map(|service| Line { service, incident: None, place: None }));
        let trouble = |line: &Line| ServiceSummary::of(line.service.clone()).trouble;
        urgent.sort_by_cached_key(|line| (line.incident.map_or(usize::MAX, |(place, _)| place), trouble(line)));
        let (all, populated) = (present.len() + absent, present.clone().populated().len());
        let down = urgent.iter().filter(|line| line.service.is_empty()).count();
        Self {
            counts: [populated + down, urgent.len(), all.saturating_sub(populated), all],
            present,
            urgent,
            all_absent,
        }
    }

    /// Returns the first `limit` services in a state: the urgent ones, and then the others in the order of their names.
    fn first(self, state: &StateFilter, limit: usize) -> Vec<Line> {
        let Self { present, urgent: mut lines, .. } = self;
        let urgent: foldhash::HashSet<_> = lines.iter().map(|line| line.service.number()).collect();
        let is_calm =
            |service: &Service| (state.includes)(false, service.is_empty()) && !urgent.contains(&service.number());
        let has_calm = [false, true].into_iter().any(|is_empty| (state.includes)(false, is_empty));
        let calm = present.page_of(0..if has_calm { limit } else { 0 }, is_calm);
        lines.retain(|line| (state.includes)(true, line.service.is_empty()));
        lines.extend(calm.into_iter().zip(0..).map(|(service, at)| Line { service, incident: None, place: Some(at) }));
        lines
    }
}

pub(super) fn draw(view: &View) -> Content {
    let words = view.words;
    let params = view.params();
    let (name, group) = (params.given("q").unwrap_or_default(), params.given("group").unwrap_or_default());
    if by_address::is_address(name) {
        return by_address::draw(view, name);
    }
    let named = Named::find(view, name, group);
    let namespace = api::services::namespaces(&view.app, Some(&view.namespace)).pop();
    let all = named.all_absent + namespace.as_ref().map_or(0, |namespace| namespace.count(""));
    let instances = namespace.map_or(0, |namespace| namespace.counts().instances);
    // By default, the list leaves out services without instances, unless they are down. But somebody who searches
    // for a name also wants to find such a service.
    let default = if name.is_empty() { "active" } else { "all" };
    let state_name = params.optional("state", default);
    let [active, ..] = &STATES;
    let counted = STATES.iter().zip(named.counts);
    let (state, total) =
        counted.clone().find(|(state, _)| state.name == state_name).unwrap_or((active, named.counts[0]));
    let states = counted.map(|(state, count)| (state.name, html! { ((state.text)(words)) small { (number(count)) } }));
    let sorting = Sorting::read(view, "state");
    let is_by_urgency = sorting.column == "state" && !sorting.is_descending;
    let lines = sorted(view, named.first(state, if is_by_urgency { needed_rows(view) } else { usize::MAX }), &sorting);
    let (shown, footer) = paginate_first(view, &lines, total);
    let fields = html! {
        (search_field(view, "q", 30, words.name_contains))
        (search_field(view, "group", 16, words.group))
        (choice(view, words.filter_state, "state", state.name, states))
    };
    let main = html! {
        div.head {
            div {
                h1 { (words.services) }
                p { (fill(words.services_in, &[&number(all), &number(instances), &view.namespace_name()])) }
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
            @if shown.is_empty() { (nothing_found(view, all == 0, name)) }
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
    /// Decides by whether a service is urgent, and whether it is empty.
    includes: fn(bool, bool) -> bool,
}

const STATES: [StateFilter; 4] = [
    StateFilter { name: "active", text: |words| words.active, includes: |is_urgent, is_empty| is_urgent || !is_empty },
    StateFilter { name: "unhealthy", text: |words| words.unhealthy, includes: |is_urgent, _| is_urgent },
    StateFilter { name: "empty", text: |words| words.empty, includes: |_, is_empty| is_empty },
    StateFilter { name: "all", text: |words| words.all, includes: |_, _| true },
];

/// Returns the services up to the end of the open page, sorted by the chosen column. Services with equal values are in
/// the order of their names.
fn sorted(view: &View, mut lines: Vec<Line>, sorting: &Sorting) -> Vec<Line> {
    fn by<K: Ord>(lines: Vec<Line>, (count, is_descending): (usize, bool), value: impl Fn(&Service) -> K) -> Vec<Line> {
        let order = |(a, one): &(K, Line), (b, other): &(K, Line)| {
            let order = a.cmp(b).then_with(|| match (one.place, other.place) {
                (Some(one), Some(other)) => one.cmp(&other),
                _ => one.service.key().name.cmp(&other.service.key().name),
            });
            if is_descending { order.reverse() } else { order }
        };
        let valued = lines.into_iter().map(|line| (value(&line.service), line));
        valued.k_smallest_relaxed_by(count, order).map(|(_, line)| line).collect()
    }
    // The first lines are likely to stay, so that most others need one comparison.
    if sorting.is_descending {
        lines.reverse();
    }
    let wanted = (needed_rows(view).min(lines.len()), sorting.is_descending);
    match &*sorting.column {
        "name" => by(lines, wanted, |service| service.key().plain_name().to_lowercase()),
        "group" => by(lines, wanted, |service| service.key().group().to_lowercase()),
        "clusters" => by(lines, wanted, Service::cluster_count),
        "subscribers" => {
            let counts = view.survey.subscriber_counts(&view.app, &view.namespace);
            by(lines, wanted, |service| counts.get(&service.number()))
        }
        // The column shows how long ago the last change was, so the latest change is the smallest value.
        "changed" => by(lines, wanted, |service| u64::MAX - service.changed_ms()),
        _ => lines,
    }
}

fn subscribers(view: &View, service: &Service) -> usize {
    view.survey.subscriber_count(&view.app, service.key())
}

fn services_table(view: &View, sorting: &Sorting, services: &[Line]) -> Markup {
    let words = view.words;
    let head = |column, text, class| sorting.head(view, column, text, class);
    let heads = html! {
        (head("name", words.service, "")) (head("group", words.group, "")) (head("state", words.healthy, ""))
        (head("clusters", words.clusters, "num")) (head("subscribers", words.subscribers, "num")) (head("changed", words.last_change, "num"))
    };
    table(heads, html! { @for service in services { (row(view, service)) } })
}

fn row(view: &View, Line { service, incident, .. }: &Line) -> Markup {
    let summary = &ServiceSummary::of(service.clone());
    let class = if incident.is_some() { Severity::Bad.class() } else { row_class(summary) };
    let part = if incident.is_some() && summary.counts.instances == 0 { "timeline" } else { "" };
    let former_size = if let Some((_, Form::Reduced { size, .. })) = incident { *size } else { 0 };
    let (words, key) = (view.words, summary.service.key());
    html! {
        tr id=(element_id(&["service", &key.name])) class=(class) {
            td.long.name {
                a href=(view.service_href(key, part)) { (key.plain_name()) } " "
                @if let Some((_, form)) = incident { (incidents::mark(view, *form)) " " }
                @match summary.trouble {
                    Some(Trouble::Dead) if incident.is_none() => (badge(Severity::Bad, words.no_healthy)),
                    Some(Trouble::Protected) => (badge(Severity::Warn, words.protected)),
                    Some(Trouble::Dead | Trouble::Unhealthy) | None => {},
                }
            }
            td.group { small { (key.group()) } }
            td { (health_bar(words, summary, former_size)) }
            td.num data-label=(words.clusters) { (summary.service.cluster_count()) }
            td.num data-label=(words.subscribers) { @match subscribers(view, &summary.service) { 0 => (words.unknown), count => (number(count)) } }
            td.num.soft data-label=(words.last_change) { (time_since(view, summary.service.changed_ms())) }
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
    match service.trouble {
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
    let (words, part) = (view.words, Part::new(sought));
    let has_it = |namespace: &Namespace| {
        let found = namespace.containing(&part);
        found.iter().any(|service| part.is_in(service.key().plain_name()) && view.may_for(READ, service.key()))
    };
    let mut others = view.populated();
    others.retain(|namespace| !sought.is_empty() && **namespace.name() != *view.namespace && has_it(namespace));
    let other_namespaces: Vec<&str> = others.iter().map(|namespace| &**namespace.name()).collect();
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
