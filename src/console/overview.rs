//! Draws the overview, which is the first page of the console. It shows charts of the last minutes, recent events, and
//! the services that need attention. With `events=all` in the address, it is the page of the journal.

mod first_steps;
mod tiles;

use std::collections::HashSet;

use maud::{Markup, html};

use super::journal::{self, outages};
use super::services::row_class;
use super::table::choice;
use super::view::View;
use super::widgets::{Severity, badge, duration, element_id, health_bar, namespace_badge, number};
use super::words::fill;
use super::{Content, backups, restart};
use crate::api;
use crate::api::outages::Watch;
use crate::api::records::summary::{ServiceSummary, Trouble};
use crate::auth::access::READ;
use crate::telemetry::history::Span;

/// The maximum number of services in the box "Needs attention" on the overview page.
const MOST_TROUBLED: usize = 10;

pub(super) fn draw(view: &View) -> Content {
    let words = view.words;
    if view.params().raw("events") == Some("all") {
        return journal::draw(view);
    }
    let (span, range) =
        if view.params().raw("range") == Some("hour") { (Span::Hour, "hour") } else { (Span::Minutes, "") };
    let ranges = [("", html! { (words.five_minutes) }), ("hour", html! { (words.one_hour) })];
    let outages = outages::current(view);
    let main = html! {
        div.head {
            div { h1 { (words.overview) } p { (uptime(view)) } }
            (choice(view, words.time_range, "range", range, ranges))
        }
        (tiles::draw(view, span))
        div.split {
            (journal::recent(view))
            @if api::services::count(&view.app).services == 0 && outages.is_empty() { (first_steps::draw(view)) }
            @else { (attention(view, &outages)) }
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
        a href=(view.href("restart", &[])) { (words.details) } (backups::link(view))
    }
}

/// Draws the box "Needs attention" of the overview page. It lists the `outages`, and then the services with unhealthy
/// instances that the user may read, the most serious problems first.
fn attention(view: &View, outages: &[Watch]) -> Markup {
    let (words, summaries) = (view.words, view.summaries());
    let mut troubled: Vec<_> =
        summaries.iter().filter_map(|service| service.trouble().map(|trouble| (trouble, service))).collect();
    let listed: HashSet<_> = outages.iter().map(|outage| &outage.loss.service).collect();
    troubled
        .retain(|(_, summary)| !listed.contains(summary.service.key()) && view.may_for(READ, summary.service.key()));
    let count = outages.len() + troubled.len();
    troubled.sort_by_key(|(trouble, _)| *trouble);
    html! {
        section.card #attention {
            header {
                h2 { (words.attention) }
                @if count > 0 { (badge(Severity::Bad, &number(count))) }
                span.end { a href=(view.href("services", &[])) { (words.all_services) } }
            }
            @if count == 0 { div.empty { p { (words.all_well) } } }
            @else {
                table { tbody { @for outage in outages.iter().take(MOST_TROUBLED) { (outages::row(view, outage)) }
                @for (trouble, summary) in troubled.iter().take(MOST_TROUBLED.saturating_sub(outages.len())) {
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
