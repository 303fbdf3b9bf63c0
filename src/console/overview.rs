//! Draws the overview, which is the first page of the console. It shows charts of the last minutes, recent events, and
//! the services that need attention. With `events=all` in the address, it is the page of the journal. With
//! `attention=all`, it lists all services that need attention.

mod first_steps;
mod tiles;

use std::collections::HashSet;

use maud::{Markup, html};

use super::journal::{self, incidents, misses};
use super::services::row_class;
use super::table::{choice, paginate};
use super::view::View;
use super::widgets::{Severity, badge, duration, element_id, health_bar, namespace_badge, number};
use super::words::fill;
use super::{Content, backups, maintenances, restart};
use crate::api::incidents::Incident;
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
    let incidents = incidents::current(view);
    if view.params().raw("attention") == Some("all") {
        return Content::new(
            words.attention,
            html! { div.head { h1 { (words.overview) } } (attention(view, &incidents, true)) },
        );
    }
    let (span, range) =
        if view.params().raw("range") == Some("hour") { (Span::Hour, "hour") } else { (Span::Minutes, "") };
    let ranges = [("", html! { (words.five_minutes) }), ("hour", html! { (words.one_hour) })];
    let main = html! {
        div.head {
            div { h1 { (words.overview) } p { (uptime(view)) } }
            (choice(view, words.time_range, "range", range, ranges))
        }
        @if incidents.is_empty() {
            (tiles::draw(view, span))
            div.split {
                (journal::recent(view))
                @if view.populated().is_empty() { (first_steps::draw(view)) }
                @else { (attention(view, &[], false)) }
            }
        } @else {
            (attention(view, &incidents, false)) (tiles::draw(view, span)) (journal::recent(view))
        }
        (maintenances::card(view, |_| true))
        (misses::draw(view))
    };
    Content::new(words.overview, main)
}

/// Says for how long the node has been running and what it restored when it started.
fn uptime(view: &View) -> Markup {
    let words = view.words;
    let running_ms = view.app.date_ms().saturating_sub(view.console().restart.started_ms);
    html! {
        (fill(words.running_for, &[&duration(words, running_ms)])) " " (restart::sentence(view)) " "
        a href=(view.href("restart", &[])) { (words.details) } (backups::link(view))
    }
}

/// A row of the box "Needs attention".
enum Concern<'a> {
    Incident(&'a Incident),
    Unhealthy(Trouble, &'a ServiceSummary),
}

/// Draws the box "Needs attention". It lists the `incidents`, and then the services with unhealthy instances that the
/// user may read, the most serious problems first. Unless it `has_pages`, it ends with a link to the rest.
fn attention(view: &View, incidents: &[Incident], has_pages: bool) -> Markup {
    let words = view.words;
    let listed: HashSet<_> = incidents.iter().map(|incident| &incident.service).collect();
    let mut unwell: Vec<_> = view.populated().iter().flat_map(|namespace| namespace.unwell()).collect();
    unwell.retain(|service| !listed.contains(service.key()) && view.may_for(READ, service.key()));
    let mut summaries: Vec<_> = unwell.into_iter().map(ServiceSummary::of).collect();
    summaries.sort_by_key(|summary| summary.trouble);
    let troubled = summaries.iter().filter_map(|summary| Some(Concern::Unhealthy(summary.trouble?, summary)));
    let all: Vec<_> = incidents.iter().map(Concern::Incident).chain(troubled).collect();
    let (shown, footer) = if has_pages {
        paginate(view, &all)
    } else {
        let link =
            html! { a href=(view.here(&[("attention", "all")])) { (fill(words.show_all_of, &[&number(all.len())])) } };
        (all.get(..MOST_TROUBLED).unwrap_or(&all), link)
    };
    html! {
        section.card #attention {
            header {
                h2 { (words.attention) }
                @if !all.is_empty() { (badge(Severity::Bad, &number(all.len()))) }
                span.end { a href=(view.href("services", &[])) { (words.all_services) } }
            }
            @if all.is_empty() { div.empty { p { (words.all_well) } } }
            @else { table { tbody { @for concern in shown { (row(view, concern)) } } } }
            @if shown.len() < all.len() { footer { (footer) } }
        }
    }
}

fn row(view: &View, concern: &Concern<'_>) -> Markup {
    let (trouble, summary, key) = match concern {
        Concern::Incident(incident) => return incidents::row(view, incident),
        Concern::Unhealthy(trouble, summary) => (*trouble, summary, summary.service.key()),
    };
    html! {
        tr id=(element_id(&["attention", &key.namespace, &key.name])) class=(row_class(summary)) {
            td.long {
                a href=(view.service_href(key, "")) { (key.plain_name()) } (namespace_badge(view, key)) br;
                small { (explain(view, trouble, summary)) }
            }
            td { (health_bar(view.words, summary, 0)) }
        }
    }
}

fn explain(view: &View, trouble: Trouble, summary: &ServiceSummary) -> String {
    let words = view.words;
    match trouble {
        Trouble::Dead => words.dead_effect.to_owned(),
        Trouble::Unhealthy => fill(words.unhealthy_count, &[&number(summary.counts.unhealthy())]),
        Trouble::Protected => {
            let percent = |share: f64| (share * 100.0).round();
            let counts = (summary.counts.healthy, summary.counts.instances);
            let (healthy, all) = summary.service.any_protection().unwrap_or(counts);
            let healthy = percent(healthy as f64 / all.max(1) as f64);
            let threshold = percent(f64::from(summary.service.settings().protect_threshold));
            fill(words.protected_at, &[&healthy, &threshold])
        }
    }
}

#[cfg(test)]
mod tests;
