//! Draws the tab with the instances of a service. One table shows the instances of all its clusters.

use std::collections::HashMap;
use std::net::IpAddr;
use std::sync::Arc;

use maud::{Markup, html};

use super::edits;
use crate::api;
use crate::api::instances::lists::Slot;
use crate::api::services::Service;
use crate::console::services::time_since;
use crate::console::table::{actions_head, choice, filters, paginate, table};
use crate::console::view::View;
use crate::console::widgets::{PLUS, Severity, badge, duration, element_id, icon, number, status};
use crate::console::words::{Words, fill};
use crate::console::{instance, online};
use crate::error::shortened;
use crate::model::address::names;
use crate::model::pattern::Part;
use crate::model::{HealthChecker, Instance, InstanceKey, Metadata, ServiceKey};

/// Metadata whose names begin with this prefix, such as `preserved.heart.beat.interval`, are instructions of the client
/// to the server.
const RESERVED: &str = "preserved.";
/// Parts of the names by which an operator tells the instances of a deploy apart.
const TELLING: [&str; 5] = ["version", "zone", "tag", "gray", "canary"];
/// The page shows up to this number of clusters as links beside each other. For more clusters, it shows a drop-down
/// list.
const MAX_CLUSTER_LINKS: usize = 12;
/// Number of metadata pairs that a row shows. The page of the instance has all.
const SHOWN_PAIRS: usize = 4;
/// Longer names and values of metadata are cut after this number of characters.
const SHOWN_CHARS: usize = 60;

/// An instance in the table. The [`Slot`] is its place in the registry and contains its address, which never changes.
/// The `Instance` contains all other properties, as they were when the page was drawn.
type Row = (Arc<Slot>, Arc<Instance>);

pub(super) fn draw(view: &View, service: &Arc<Service>) -> Markup {
    let words = view.words;
    let params = view.params();
    let (cluster, filter) = (params.given("cluster"), params.given("filter").unwrap_or_default());
    let all = service.view().instances();
    let part = Part::new(filter);
    let mut rows: Vec<&Row> = all
        .iter()
        .filter(|(slot, _)| cluster.is_none_or(|cluster| **slot.cluster() == *cluster))
        .filter(|(slot, instance)| names(filter, slot.ip(), slot.port()) || matches(&part, slot, instance))
        .collect();
    rows.sort_by_cached_key(|(slot, instance)| {
        let is_fine = !instance.enabled || instance.healthy;
        (is_fine, slot.cluster().clone(), slot.ip().parse::<IpAddr>().ok(), slot.ip().to_owned(), slot.port())
    });
    let (shown, footer) = paginate(view, &rows);
    let usable = service.counts().usable;
    let has_cluster_list = service.clusters().len() > MAX_CLUSTER_LINKS;
    let filter_names: &[&str] = if has_cluster_list { &["filter", "cluster"] } else { &["filter"] };
    let filter_field = html! {
        input type="search" name="filter" size="26" value=(filter) aria-label=(words.filter) placeholder=(words.filter_hint)
            title=(words.pattern_hint);
    };
    let heads = html! {
        @if view.may_write() { (online::select_all(words)) }
        th { (words.address) } th { (words.cluster) } th { (words.state) } th.num { (words.weight) }
        th { (words.metadata) } th.num { (words.changed) }
        @if view.may_write() { (actions_head(words)) }
    };
    html! {
        section.card {
            header {
                (cluster_choice(view, service, &all, cluster.unwrap_or_default()))
                @if view.may_write() { (online::form(words)) }
                div.end {
                    (filters(view, filter_names, filter_field))
                    @if view.may_write() { button type="button" data-opens="add" { (icon(PLUS)) (words.add) } }
                }
            }
            @if shown.is_empty() {
                div.empty { h2 { (words.nothing_found) } p { @if all.is_empty() { (words.no_instances) } @else { (words.no_instance_matches) } } }
            } @else {
                (table(heads, html! { @for (slot, instance) in shown { (row(view, service, usable, slot, instance)) } }))
                footer { (footer) span.end { (words.beat_rule) } }
            }
        }
        @if view.may_write() { (edits::dialogs(view, service)) }
    }
}

/// Draws the choice of a cluster: links with the number of instances, or a drop-down list for many clusters. A service
/// with a single cluster needs no choice.
fn cluster_choice(view: &View, service: &Service, all: &[Row], current: &str) -> Markup {
    let (words, clusters) = (view.words, service.clusters());
    if clusters.len() > MAX_CLUSTER_LINKS {
        return html! {
            select name="cluster" form="filters" aria-label=(words.cluster) {
                option value="" { (words.all_clusters) }
                @for one in &clusters { option selected[*one.name == *current] { (one.name) } }
            }
        };
    }
    if clusters.len() < 2 {
        return html! {};
    }
    let mut sizes: HashMap<&str, usize> = HashMap::new();
    for (slot, _) in all {
        *sizes.entry(slot.cluster()).or_default() += 1;
    }
    let of_cluster = clusters.iter().map(|one| {
        let size = sizes.get(&*one.name).copied().unwrap_or_default();
        (&*one.name, html! { (one.name) small { (number(size)) } })
    });
    let every = [("", html! { (words.all_clusters) })];
    choice(view, words.cluster, "cluster", current, every.into_iter().chain(of_cluster))
}

/// Returns true if `filter` is a part of the address, or of a metadata pair in the form `name=value`.
fn matches(filter: &Part, slot: &Slot, instance: &Instance) -> bool {
    let is_pair = |(name, value): (&str, &str)| filter.is_in(&format!("{name}={value}"));
    let address = format!("{}:{}", slot.ip(), slot.port());
    filter.is_in(&address) || instance.metadata.as_ref().is_some_and(|metadata| metadata.iter().any(is_pair))
}

fn row(view: &View, service: &Service, usable: usize, slot: &Slot, instance: &Instance) -> Markup {
    let (severity, state) = state_of(view, service, slot, instance);
    let class = match severity {
        Severity::Bad => "bad",
        Severity::Idle => "off",
        Severity::Good | Severity::Warn => "",
    };
    let toggle = online::Toggle::new(view, service.key(), usable, slot, instance);
    let check_title = if slot.is_ephemeral() { view.words.last_beat } else { view.words.checker };
    let sign_of_life = last_beat_or_check(view, service, slot).unwrap_or_default();
    let (port, is_ephemeral) = (slot.port().to_string(), slot.is_ephemeral().to_string());
    html! {
        tr id=(element_id(&["instance", slot.cluster(), slot.ip(), &port, &is_ephemeral])) class=(class) {
            @if view.may_write() { (toggle.checkbox()) }
            (address_cell(view, service.key(), slot))
            td data-label=(view.words.cluster) { (slot.cluster()) }
            td.state { (state) (badges(view.words, &slot.instance())) " " small title=(check_title) { (sign_of_life) } }
            td.num data-label=(view.words.weight) { (instance.weight) }
            td.rest { (metadata_tags(view, &slot.key(service.key()), instance.metadata.as_ref())) }
            td.num.soft data-label=(view.words.changed) { (time_since(view, instance.changed_ms())) }
            @if view.may_write() { td.act { (toggle.button(view.words)) " " (edits::button(view, slot, instance)) } }
        }
    }
}

/// Points to what only the page of the instance shows.
fn badges(words: &Words, instance: &Instance) -> Markup {
    let entries = 1 + instance.further_entries().len();
    html! {
        @if !instance.overridden().is_empty() { " " (badge(Severity::Warn, words.overridden)) }
        @if entries > 1 { " " (badge(Severity::Idle, &fill(words.entry_count, &[&entries]))) }
    }
}

/// Returns the state of an instance, and how serious this state is.
pub(in crate::console) fn state_of(
    view: &View,
    service: &Service,
    slot: &Slot,
    instance: &Instance,
) -> (Severity, Markup) {
    let words = view.words;
    let (severity, text) = match (instance.enabled, instance.healthy) {
        (false, _) if slot.is_under_maintenance() => (Severity::Idle, words.is_under_maintenance),
        (false, _) => (Severity::Idle, words.is_offline),
        (true, true) => (Severity::Good, words.is_healthy),
        (true, false) if api::instances::rejected::of(&view.app, service, slot).is_some() => {
            (Severity::Bad, words.is_rejected)
        }
        (true, false) if instance.connected_client().is_some() => (Severity::Bad, words.turned_unhealthy),
        (true, false) if slot.is_ephemeral() => (Severity::Bad, words.no_heartbeat),
        (true, false) => (Severity::Bad, words.check_failed),
    };
    (severity, status(severity, text))
}

/// Returns the time since the last heartbeat of an ephemeral instance, or the name of the health check of a persistent
/// one.
pub(in crate::console) fn last_beat_or_check(view: &View, service: &Service, slot: &Slot) -> Option<String> {
    let (app, words) = (&view.app, view.words);
    if !slot.is_ephemeral() {
        let settings = service.cluster(slot.cluster()).and_then(|cluster| cluster.settings);
        return Some(match settings.as_deref().map(|settings| &settings.checker) {
            None | Some(HealthChecker::Tcp) => fill(words.check_of, &[&"TCP"]),
            Some(HealthChecker::Http { .. }) => fill(words.check_of, &[&"HTTP"]),
            Some(HealthChecker::Mysql { .. }) => fill(words.check_of, &[&"MySQL"]),
            Some(HealthChecker::None) => words.no_check.to_owned(),
        });
    }
    // Only the owner of the service receives the heartbeats. Other members don't know their exact times.
    let is_owner = api::members::is_owner(app, &service.key().name);
    let silent_ms = match slot.last_beat_ms() {
        // Only its own member hears a connected client, so the other members show the time since that member's pulse.
        1.. if slot.with(|known| known.connected_client().is_some()) => {
            app.date_ms().saturating_sub(api::instances::lists::last_beat_ms(app, service, slot))
        }
        last_ms if is_owner && last_ms > 0 => app.clock.now_ms().saturating_sub(last_ms),
        _ => return None,
    };
    Some(fill(words.heard_ago, &[&duration(words, silent_ms)]))
}

/// Draws the address of an instance as a link, with its kind below.
pub(in crate::console) fn address_cell(view: &View, service: &ServiceKey, slot: &Slot) -> Markup {
    html! { td.mono { (instance::link(view, &slot.key(service))) " " small { (instance::kind(view.words, slot)) } } }
}

/// Draws the first pairs of the metadata, and a link to the rest. Dubbo registers about twenty, so those with
/// [`TELLING`] names come first, and long values and [`RESERVED`] names last.
fn metadata_tags(view: &View, key: &InstanceKey, metadata: Option<&Metadata>) -> Markup {
    let mut pairs: Vec<_> = metadata.into_iter().flat_map(Metadata::iter).collect();
    pairs.sort_by_cached_key(|(name, value)| {
        let is_telling = TELLING.iter().any(|part| name.contains(part));
        (name.starts_with(RESERVED), !is_telling, value.len() > SHOWN_CHARS, *name)
    });
    let cut = |text: &str| shortened(text, SHOWN_CHARS).concat();
    html! {
        div.tags {
            @for (name, value) in pairs.iter().take(SHOWN_PAIRS) { code { b { (cut(name)) "=" } wbr; (cut(value)) } " " }
            @if pairs.len() > SHOWN_PAIRS {
                a href={ (instance::href(view, key)) "#metadata" } { (fill(view.words.more_metadata, &[&(pairs.len() - SHOWN_PAIRS)])) }
            }
        }
    }
}
