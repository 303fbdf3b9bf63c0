//! Draws the past of a service: one bar for each instance, the list at a chosen moment, and the latest entries.
//!
//! The parameter `range` is the width of the timeline and `to` its end. `at` is the chosen moment, which `console.js`
//! sets on a click. Each state has a shape of its own, so that colour isn't needed to tell them apart.

use maud::{Markup, html};

use super::words::{self, Words};
use super::{lines, listing, or_reason, page, time_field};
use crate::api::journal::{self, Filter, Host, Look, Past, Timeline};
use crate::console::table::{choice, filters, paginate, table};
use crate::console::view::View;
use crate::console::widgets::{DATE_AND_TIME, Severity, number, status, time};
use crate::console::words::fill;
use crate::error::Result;
use crate::http;
use crate::model::ServiceKey;
use crate::model::address::with_port;
use crate::model::journal::{Action, Entry, Kind, Subject};

const MINUTE_MS: u64 = 60_000;
/// The values of `range`, with their lengths in minutes and their labels.
type Range = (&'static str, u64, fn(&Words) -> &'static str);
const RANGES: [Range; 5] = [
    ("5m", 5, |own| own.five_minutes),
    ("", 60, |own| own.one_hour),
    ("1d", 1_440, |own| own.one_day),
    ("7d", 10_080, |own| own.one_week),
    ("30d", 43_200, |own| own.one_month),
];
/// No more instances than this get a bar. Those that have changed last come first.
const MAX_BARS: usize = 60;
/// No more marks of each sort are drawn.
const MAX_MARKS: usize = 300;
const ENTRIES: usize = 20;
/// Even a moment takes this many percent of the width, so that it can be seen.
const LEAST_PERCENT: f64 = 0.2;

#[derive(Clone, Copy, PartialEq, Eq)]
enum State {
    Healthy,
    Unhealthy,
    Drained,
    Gone,
    Gap,
}

impl State {
    fn of(look: Option<&Look>) -> Self {
        match look {
            None => Self::Gone,
            Some(look) if look.is_usable() => Self::Healthy,
            Some(look) if look.enabled && !look.healthy => Self::Unhealthy,
            Some(_) => Self::Drained,
        }
    }

    /// Returns the class, the height in a bar of 16 px, and the word.
    fn style(self, own: &Words) -> (&'static str, u8, &'static str) {
        match self {
            Self::Healthy => ("good", 10, own.healthy),
            Self::Unhealthy => ("bad", 16, own.unhealthy),
            Self::Drained => ("idle", 6, own.drained),
            Self::Gone => ("gone", 1, own.gone),
            Self::Gap => ("gap", 16, own.gap),
        }
    }

    fn rect(self, own: &Words, x: f64, width: f64) -> Markup {
        let (class, height, word) = self.style(own);
        let (x, width) = (percent(x.min(100.0 - LEAST_PERCENT)), percent(width.max(LEAST_PERCENT)));
        html! { rect.(class) x=(x) width=(width) y=((16 - height) / 2) height=(height) { title { (word) } } }
    }
}

fn percent(share: f64) -> String {
    format!("{share:.2}%")
}

/// Returns where a time lies on the timeline, in percent.
fn x(timeline: &Timeline, at_ms: u64) -> f64 {
    let Timeline { from_ms, to_ms, .. } = *timeline;
    100.0 * at_ms.min(to_ms).saturating_sub(from_ms) as f64 / to_ms.saturating_sub(from_ms).max(1) as f64
}

pub(in crate::console) fn draw(view: &View, key: &ServiceKey) -> Markup {
    let (own, params) = (words::of(view), view.params());
    let range = RANGES.iter().find(|(name, ..)| Some(*name) == params.given("range"));
    let (range, span_ms) = range.map_or(("", 60 * MINUTE_MS), |(name, minutes, _)| (*name, minutes * MINUTE_MS));
    let (at, to) = (http::journal::time(&params, "at"), http::journal::time(&params, "to"));
    let at_ms = at.clone().unwrap_or_default();
    let found = to.and_then(|to_ms| {
        let shows_moment =
            |to_ms: &u64| at_ms.is_none_or(|at_ms| (to_ms.saturating_sub(span_ms)..=*to_ms).contains(&at_ms));
        let to_ms = to_ms.filter(shows_moment).or(at_ms.map(|at_ms| at_ms.saturating_add(span_ms / 2)));
        journal::timeline(&view.app, view.admitted()?, key.clone(), span_ms, to_ms)
    });
    let Subject { namespace, group, name, .. } = Subject::of_service(Kind::Service, key);
    let filter = Filter {
        kinds: Kind::OF_SERVICES.into(),
        namespace: Some(namespace),
        group: Some(group),
        exact_name: Some(name),
        to_ms: found.as_ref().ok().map(|timeline| timeline.to_ms),
        before: params.given("before").and_then(|id| id.parse().ok()),
        size: ENTRIES,
        ..Filter::default()
    };
    let ranges = RANGES.map(|(name, _, label)| (name, html! { (label(own)) }));
    html! {
        div.row {
            (choice(view, view.words.time_range, "range", range, ranges))
            (filters(view, &["at", "before"], html! { (time_field(own.list_at, "at", at_ms)) noscript { button { (view.words.show) } } }))
            @if params.given("at").or(params.given("to")).is_some() { a href=(view.here(&[("at", ""), ("to", ""), ("before", "")])) { (own.now) } }
        }
        section.card #timeline { (or_reason(view, found, |timeline| chart(view, key, &timeline, (span_ms, at_ms)))) }
        @if at != Ok(None) { section.card #then { (or_reason(view, at.and_then(|at_ms| list(view, key, at_ms)), |list| list)) } }
        section.card #entries { (or_reason(view, page(view, filter), |page| listing(view, &page, None))) }
    }
}

fn chart(view: &View, key: &ServiceKey, timeline: &Timeline, (span_ms, at_ms): (u64, Option<u64>)) -> Markup {
    let (own, from_ms, to_ms) = (words::of(view), timeline.from_ms, timeline.to_ms);
    let mut bars: Vec<_> = timeline.instances.iter().collect();
    bars.sort_by_key(|(_, changes)| std::cmp::Reverse(changes.last().map(|(at_ms, _)| *at_ms)));
    bars.truncate(MAX_BARS);
    bars.sort_by_key(|(at, _)| (at.ip.parse::<std::net::IpAddr>().ok(), *at));
    let of_time = |kind, namespace| {
        let (from_ms, to_ms) = (Some(from_ms), Some(to_ms));
        let found =
            page(view, Filter { kinds: vec![kind], namespace, from_ms, to_ms, size: MAX_MARKS, ..Filter::default() });
        found.map(|page| page.entries).unwrap_or_default()
    };
    let mut starts = of_time(Kind::Node, None);
    starts.retain(|entry| entry.action == Action::Started);
    let marks = [
        (own.starts, "start", starts),
        (own.publications, "published", of_time(Kind::Configuration, Some(key.namespace.to_string()))),
    ];
    let format = if to_ms - from_ms > 720 * MINUTE_MS { "%m-%d %H:%M" } else { "%H:%M:%S" };
    let step = |to_ms: u64| view.here(&[("to", &to_ms.to_string()), ("at", ""), ("before", "")]);
    html! {
        header {
            h2 { (view.words.timeline) } span.soft { (own.click_hint) }
            span.end { a href=(step(from_ms)) { (own.earlier) } " · " a href=(step(to_ms + span_ms)) { (own.later) } }
        }
        div.timeline data-from=(from_ms) data-to=(to_ms) {
            @for (label, class, entries) in &marks {
                small { (label) }
                svg role="img" aria-label={ (label) ": " (entries.len()) } { @for entry in entries { (mark(timeline, class, entry)) } }
            }
            @for (at, changes) in &bars {
                code title=(at.cluster) { (with_port(&at.ip, at.port)) }
                (bar(own, timeline, changes, at_ms))
            }
            @if bars.is_empty() { small { (own.no_instances) } (bar(own, timeline, &[], at_ms)) }
            span {} div.axis { (time(from_ms, format)) (time(from_ms.midpoint(to_ms), format)) (time(to_ms, format)) }
        }
        footer.states {
            @for state in [State::Healthy, State::Unhealthy, State::Drained, State::Gone, State::Gap] {
                span { svg aria-hidden="true" { (state.rect(own, 0.0, 100.0)) } (state.style(own).2) }
            }
            @if bars.len() < timeline.instances.len() { span { (fill(own.some_bars, &[&bars.len(), &number(timeline.instances.len())])) } }
            svg.patterns aria-hidden="true" {
                pattern #hatched width="5" height="5" patternUnits="userSpaceOnUse" patternTransform="rotate(45)" {
                    rect width="5" height="5" {} rect.idle width="2" height="5" {}
                }
            }
        }
    }
}

fn mark(timeline: &Timeline, class: &str, entry: &Entry) -> Markup {
    html! { circle.(class) cx=(percent(x(timeline, entry.time_ms))) cy="8" r="4" { title { (entry) } } }
}

fn bar(own: &Words, timeline: &Timeline, changes: &[(u64, Option<Look>)], at_ms: Option<u64>) -> Markup {
    let mut states = vec![(0.0, State::Gone)];
    states.extend(changes.iter().map(|(at_ms, look)| (x(timeline, *at_ms), State::of(look.as_ref()))));
    states.dedup_by_key(|(_, state)| *state);
    let ends = states.iter().skip(1).map(|(x, _)| *x).chain([100.0]);
    let mut parts: Vec<_> = states.iter().zip(ends).map(|((from, state), to)| (*state, *from, to)).collect();
    parts.retain(|(_, _, to)| *to > 0.0);
    // Unhealthy spells are drawn last, so that a neighbour can't cover a short one.
    parts.sort_by_key(|(state, ..)| *state == State::Unhealthy);
    let gaps = timeline
        .gaps
        .iter()
        .map(|gap| (State::Gap, x(timeline, gap.from_ms), x(timeline, gap.to_ms.unwrap_or(u64::MAX))));
    let last = states.last().map_or(State::Gone, |(_, state)| *state);
    html! {
        svg.bar role="img" aria-label=(last.style(own).2) {
            @for (state, from, to) in parts.into_iter().chain(gaps) { (state.rect(own, from, to - from)) }
            @if let Some(at) = at_ms.map(|at_ms| percent(x(timeline, at_ms))) { line x1=(at) x2=(at) y1="-3" y2="19" {} }
        }
    }
}

/// Draws the list as it was at a moment.
fn list(view: &View, key: &ServiceKey, at_ms: Option<u64>) -> Result<Markup> {
    let (words, own) = (view.words, words::of(view));
    let row = |host: &Host| {
        let (severity, state) = match (host.enabled, host.healthy) {
            (false, _) => (Severity::Idle, own.drained),
            (true, false) => (Severity::Bad, own.unhealthy),
            (true, true) => (Severity::Good, own.healthy),
        };
        html! { tr {
            td { code { (with_port(&host.place.ip, host.place.port)) } } td data-label=(own.cluster) { (host.place.cluster) } td { (status(severity, state)) }
            td.num data-label=(own.weight) { (host.weight) }
            td.long { small { @for (name, value) in host.metadata.iter().flatten() { (format!("{name:.100}={value:.100}")) " " } } }
        } }
    };
    let content = match journal::past(&view.app, view.admitted()?, key.clone(), at_ms)? {
        Past::Known { hosts, disabled } if hosts.is_empty() && disabled.is_empty() => {
            html! { div.empty { p { (own.no_instances) } } }
        }
        Past::Known { hosts, disabled } => {
            let all = [hosts, disabled].concat();
            let (shown, footer) = paginate(view, &all);
            let heads = html! { th { (words.instance) } th { (own.cluster) } th { (own.state) } th.num { (own.weight) } th { (words.metadata) } };
            html! { (table(heads, html! { @for host in shown { (row(host)) } })) footer { (footer) } }
        }
        Past::Unknown { gap } => html! { div.empty { p {
            (own.in_gap) " " (time(gap.from_ms, DATE_AND_TIME)) " – "
            @if let Some(to_ms) = gap.to_ms { (time(to_ms, DATE_AND_TIME)) } ", " (lines::cause(own, gap.cause))
        } } },
        Past::Forgotten { kept_from_ms } => {
            html! { div.empty { p { (own.kept_from) " " (time(kept_from_ms, DATE_AND_TIME)) } } }
        }
    };
    Ok(html! { header { h2 { (own.list_at) " " (time(at_ms.unwrap_or_default(), DATE_AND_TIME)) } } (content) })
}
