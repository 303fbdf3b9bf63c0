//! Draws the overview, which is the first page of the console. It shows charts of the last minutes, recent events, and
//! the services that need attention. With `events=all` in the address, the page lists all events that the node
//! remembers.

mod first_steps;
mod tiles;

use maud::{Markup, html};

use super::event_list;
use super::services::row_class;
use super::table::{choice, filters, paginate, search_field};
use super::view::View;
use super::widgets::{Severity, badge, duration, element_id, health_bar, namespace_badge, number};
use super::words::fill;
use super::{Content, restart};
use crate::api::records::events::Entry;
use crate::api::records::summary::{ServiceSummary, Trouble};
use crate::auth::access::READ;
use crate::telemetry::history::Span;

/// The maximum number of lines in the box "Recent events" on the overview page.
const RECENT_EVENTS: usize = 10;
/// The maximum number of services in the box "Needs attention" on the overview page.
const MOST_TROUBLED: usize = 10;

pub(super) fn draw(view: &View) -> Content {
    let words = view.words;
    if view.params().raw("events") == Some("all") {
        return all_events(view);
    }
    let (span, range) =
        if view.params().raw("range") == Some("hour") { (Span::Hour, "hour") } else { (Span::Minutes, "") };
    let ranges = [("", html! { (words.five_minutes) }), ("hour", html! { (words.one_hour) })];
    let main = html! {
        div.head {
            div { h1 { (words.overview) } p { (uptime(view)) } }
            (choice(view, words.time_range, "range", range, ranges))
        }
        (tiles::draw(view, span))
        div.split {
            (recent_events(view))
            @if view.app.registry.service_count() == 0 { (first_steps::draw(view)) } @else { (attention(view)) }
        }
    };
    Content::new(words.overview, main)
}

/// Says for how long the node has been running and what it restored when it started.
fn uptime(view: &View) -> Markup {
    let words = view.words;
    let running_ms = view.app.wall_now_ms().saturating_sub(view.console().restart.started_ms);
    html! {
        (fill(words.running_for, &[&duration(words, running_ms)])) " " (restart::sentence(view)) " "
        a href=(view.href("restart", &[])) { (words.details) }
    }
}

/// Returns the events of the services that the user may read. Every user who is logged in can open the overview, so the
/// permissions for each service are checked here.
fn readable_events(view: &View) -> Vec<Entry> {
    let mut events = view.console().events.entries();
    events.retain(|entry| view.may_for(READ, &entry.event.service));
    events
}

fn recent_events(view: &View) -> Markup {
    let (words, events) = (view.words, readable_events(view));
    let groups = event_list::groups(&events);
    html! {
        section.card #events {
            header {
                h2 { (words.recent_events) }
                @if !events.is_empty() {
                    span.end { a href=(view.href("./", &[("events", "all")])) { (fill(words.view_all, &[&number(events.len())])) } }
                }
            }
            @if events.is_empty() { div.empty { p { (words.no_events) } } }
            @else { (event_list::draw(view, groups.get(..RECENT_EVENTS).unwrap_or(&groups))) }
        }
    }
}

fn all_events(view: &View) -> Content {
    let words = view.words;
    let readable = readable_events(view);
    let no_match = if readable.is_empty() { words.no_events } else { words.no_event_matches };
    let events = event_list::filter(view, readable);
    let groups = event_list::groups(&events);
    let (shown, footer) = paginate(view, &groups);
    let fields = html! {
        (search_field(view, "q", 30, words.event_contains))
        (event_list::kind_field(view))
        noscript { button { (words.show) } }
    };
    let main = html! {
        div.head { div {
            p.crumbs { a href=(view.href("./", &[])) { (words.overview) } }
            h1 { (words.events) }
            p { (words.events_kept) }
        } }
        (filters(view, &["q", "kind"], fields))
        section.card {
            @if shown.is_empty() { div.empty { p { (no_match) } } }
            @else { (event_list::draw(view, shown)) footer { (footer) } }
        }
    };
    Content::new(words.events, main)
}

/// Draws the box "Needs attention" of the overview page. It lists the services with unhealthy instances that the user
/// may read, the most serious problems first.
fn attention(view: &View) -> Markup {
    let (words, summaries) = (view.words, view.summaries());
    let mut troubled: Vec<_> =
        summaries.iter().filter_map(|service| service.trouble().map(|trouble| (trouble, service))).collect();
    troubled.retain(|(_, summary)| view.may_for(READ, summary.service.key()));
    troubled.sort_by_key(|(trouble, _)| *trouble);
    html! {
        section.card #attention {
            header {
                h2 { (words.attention) }
                @if !troubled.is_empty() { (badge(Severity::Bad, &number(troubled.len()))) }
                span.end { a href=(view.href("services", &[])) { (words.all_services) } }
            }
            @if troubled.is_empty() { div.empty { p { (words.all_well) } } }
            @else {
                table { tbody { @for (trouble, summary) in troubled.iter().take(MOST_TROUBLED) {
                    @let key = summary.service.key();
                    tr id=(element_id(&["attention", &key.namespace, &key.name])) class=(row_class(summary)) {
                        td.long {
                            a href=(view.service_href(key, "")) { (key.plain_name()) } (namespace_badge(view, key)) br;
                            small { (explain(view, *trouble, summary)) }
                        }
                        td { (health_bar(words, summary)) }
                    }
                } } }
            }
        }
    }
}

fn explain(view: &View, trouble: Trouble, summary: &ServiceSummary) -> String {
    let words = view.words;
    match trouble {
        Trouble::Dead => words.dead_effect.to_owned(),
        Trouble::Unhealthy => fill(words.unhealthy_count, &[&number(summary.unhealthy())]),
        Trouble::Protected => {
            let percent = |share: f64| (share * 100.0).round();
            let healthy = percent(summary.counts.healthy as f64 / summary.counts.instances.max(1) as f64);
            let threshold = percent(f64::from(summary.service.settings().protect_threshold));
            fill(words.protected_at, &[&healthy, &threshold])
        }
    }
}

#[cfg(test)]
mod tests;
