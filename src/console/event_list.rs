//! Draws a list of recorded events on a page of the console. Neighbouring events with the same meaning share one line,
//! such as "3 instances registered".

use maud::{Markup, html};

use crate::api::records::events::{Entry, Event, Kind, Reason};
use crate::console::view::View;
use crate::console::widgets::{Severity, duration, namespace_badge, number, status, time};
use crate::console::words::{Text, Words, fill};

/// Every kind of event with its value for the parameter `kind`, its severity and its text.
const KINDS: [(Kind, &str, Severity, Text); 8] = [
    (Kind::Registered, "registered", Severity::Idle, |words| words.registered),
    (Kind::Updated, "updated", Severity::Idle, |words| words.updated),
    (Kind::Unhealthy, "unhealthy", Severity::Warn, |words| words.turned_unhealthy),
    (Kind::Recovered, "recovered", Severity::Good, |words| words.recovered),
    (Kind::Expired, "expired", Severity::Bad, |words| words.expired),
    (Kind::Deregistered, "deregistered", Severity::Idle, |words| words.deregistered),
    (Kind::Created, "created", Severity::Idle, |words| words.created),
    (Kind::Removed, "removed", Severity::Idle, |words| words.removed),
];

const DAY_MS: u64 = 86_400_000;

/// Splits `events` into groups, each of which is shown as one line. A group contains neighbouring events with the same
/// kind, reason and user for instances of one service.
pub(in crate::console) fn groups(events: &[Entry]) -> Vec<&[Entry]> {
    let is_same = |one: &Event, other: &Event| {
        one.address.is_some()
            && other.address.is_some()
            && (one.kind, one.reason) == (other.kind, other.reason)
            && one.service == other.service
    };
    events.chunk_by(|one, other| one.author == other.author && is_same(&one.event, &other.event)).collect()
}

/// Draws the list of events, the newest first. The function [`groups`] has put neighbouring events with the same
/// meaning into one group. Each group is one line.
pub(in crate::console) fn draw(view: &View, groups: &[&[Entry]]) -> Markup {
    html! {
        ul.events {
            @for group in groups {
                @if let [newest, ..] = group { (line(view, newest, group)) }
            }
        }
    }
}

fn line(view: &View, Entry { event: newest, author }: &Entry, group: &[Entry]) -> Markup {
    let words = view.words;
    // A line stands for a group of events, and newer events can join the group. The id of the line must stay the same
    // then. So it contains the number of the oldest event in the group.
    let oldest = group.last().map_or(newest, |entry| &entry.event);
    let age_ms = view.app.wall_now_ms().saturating_sub(newest.at_ms);
    html! {
        li id={ "e" (oldest.number) } {
            (time(newest.at_ms, if age_ms < DAY_MS { "%H:%M:%S" } else { "%m-%d" }))
            @for (_, _, severity, text) in KINDS.iter().filter(|(kind, ..)| *kind == newest.kind) { (status(*severity, text(words))) }
            span.place {
                a href=(view.service_href(&newest.service, "")) { (newest.service.plain_name()) }
                (namespace_badge(view, &newest.service))
                @match (&newest.address, group.len()) {
                    (Some((ip, port)), 1) => { " " code { (ip) ":" (port) } },
                    (Some(_), count) => { " " (fill(words.instance_count, &[&number(count)])) },
                    (None, _) => {},
                }
                " " small { (reason(words, newest.reason)) }
                @if let Some(user) = author { " " small { (fill(words.by_user, &[user])) } }
            }
        }
    }
}

fn reason(words: &Words, reason: Reason) -> String {
    let text = match reason {
        Reason::None => "",
        Reason::Silence(ms) => return fill(words.silent_for, &[&duration(words, ms)]),
        Reason::Weight(weight) => return fill(words.weight_set, &[&weight]),
        Reason::Beat => words.beat_came,
        Reason::Check => words.by_check,
        Reason::Request => words.by_request,
        Reason::Empty => words.was_empty,
        Reason::Peer => words.by_peer,
        Reason::Offline => words.went_offline,
        Reason::Online => words.went_online,
        Reason::Metadata => words.metadata,
        Reason::Settings => words.settings,
    };
    text.to_owned()
}

/// Keeps the events that match the parameters `kind` and `q` of the page. `q` is a part of the name of a service or a
/// user, or of an address.
pub(in crate::console) fn filter(view: &View, mut events: Vec<Entry>) -> Vec<Entry> {
    let params = view.params();
    let wanted = params.given("kind").and_then(|name| KINDS.iter().find(|(_, known, ..)| *known == name));
    let sought = params.given("q").unwrap_or_default().to_lowercase();
    events.retain(|Entry { event, author }| {
        let is_by_user = author.as_ref().is_some_and(|user| user.to_lowercase().contains(&sought));
        let is_wanted = wanted.is_none_or(|(kind, ..)| *kind == event.kind);
        is_wanted && (sought.is_empty() || is_by_user || is_about(event, &sought))
    });
    events
}

fn is_about(event: &Event, sought: &str) -> bool {
    let address = event.address.as_ref().map(|(ip, port)| format!("{ip}:{port}"));
    event.service.name.to_lowercase().contains(sought)
        || address.is_some_and(|address| address.to_lowercase().contains(sought))
}

/// Draws the drop-down list that filters the events by their kind.
pub(in crate::console) fn kind_field(view: &View) -> Markup {
    let words = view.words;
    let params = view.params();
    let current = params.given("kind").unwrap_or_default();
    html! {
        select name="kind" aria-label=(words.event_kind) {
            option value="" { (words.all_kinds) }
            @for (_, name, _, text) in KINDS { option value=(name) selected[name == current] { (text(words)) } }
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::model::ServiceKey;

    #[test]
    fn equal_neighbours_are_one_line() {
        let event = |number: u64, service: &str, kind, port: Option<i32>| Event {
            number,
            at_ms: 0,
            service: ServiceKey::new("public", service),
            address: port.map(|port| ("10.0.0.1".into(), port)),
            kind,
            reason: Reason::None,
        };
        let events = [
            event(7, "g@@a", Kind::Registered, Some(3)),
            event(6, "g@@a", Kind::Registered, Some(2)),
            event(5, "g@@a", Kind::Deregistered, Some(2)),
            event(4, "g@@b", Kind::Deregistered, Some(1)),
            event(3, "g@@b", Kind::Removed, None),
            event(2, "g@@b", Kind::Removed, None),
        ];
        let mut events = events.map(|event| Entry { event, author: None });
        let sizes: Vec<usize> = groups(&events).iter().map(|group| group.len()).collect();
        assert_eq!(sizes, [2, 1, 1, 1, 1]);
        events[0].author = Some("ann".into());
        assert_eq!(groups(&events).len(), 6);
    }
}
