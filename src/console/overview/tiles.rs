//! Draws the charts at the top of the overview. They describe the whole node, not the namespace that is selected.
//! Only the counts leave out the namespaces in which the user has no right.

use std::sync::Arc;

use maud::{Markup, html};

use crate::api::services::Counts;
use crate::console::chart::{Window, small};
use crate::console::configurations;
use crate::console::view::View;
use crate::console::widgets::{decimal, number};
use crate::console::words::fill;
use crate::telemetry::history::{Point, RequestSample, Sample, Span, rates, rates_of, sync_time, sync_times, total};

/// A small chart at the top of the overview page, together with its newest value as a number.
struct Tile<'a> {
    name: &'a str,
    /// A short text beside the name of the chart, such as "3 unhealthy". It may be empty.
    note: String,
    value: String,
    unit: &'a str,
    points: Vec<Point>,
}

pub(super) fn draw(view: &View, span: Span) -> Markup {
    let (words, console) = (view.words, view.console());
    let (samples, grpc) = (console.history.samples(span), console.history.grpc.samples(span));
    let counts: Counts = view.populated().iter().map(|namespace| namespace.counts()).sum();
    let history = if view.sight().has_all() { &samples[..] } else { &[] };
    let unhealthy = counts.unhealthy();
    let grown = |counter: fn(&Sample) -> u64| total(&samples, counter);
    let rate = |name, note, points: Vec<Point>| {
        let value = points.last().map_or_else(|| words.unknown.to_owned(), |now| decimal(now.value));
        Tile { name, note, value, unit: words.per_second, points }
    };
    let unknown_beats = match grown(|sample| sample.unknown_beats) {
        0 => String::new(),
        count => fill(words.unknown_beats, &[&number(count)]),
    };
    let delivered = delivered(view, grown(|sample| sample.pushes), grown(|sample| sample.lost_pushes));
    let slowest_us = sync_time(&samples, 0.99);
    let connections: Vec<Point> = console.history.connections.samples(span).iter().map(|point| **point).collect();
    let tiles = [
        Tile {
            name: words.instances,
            note: if unhealthy > 0 { fill(words.unhealthy_count, &[&number(unhealthy)]) } else { String::new() },
            value: number(counts.instances),
            unit: "",
            points: history.iter().map(|one| Point { at_ms: one.at_ms, value: one.instances as f64 }).collect(),
        },
        rate(words.heartbeats, unknown_beats, rates(&samples, |sample| sample.beats + sample.unknown_beats)),
        Tile {
            name: words.connections,
            note: "gRPC".to_owned(),
            value: number(connections.last().map_or(0, |now| now.value as u64)),
            unit: "",
            points: connections,
        },
        rate(words.grpc_requests, refused_and_mean(view, &grpc), rates_of(&grpc, |one| one.at_ms, |one| one.count)),
        rate(words.changes, String::new(), rates(&samples, |sample| sample.changes)),
        rate(words.pushes, delivered, rates(&samples, |sample| sample.pushes)),
        Tile {
            name: words.disk_sync,
            note: view.app.store_settings.durability.as_str().to_owned(),
            value: slowest_us.map_or_else(|| words.unknown.to_owned(), |us| decimal(us / 1e3)),
            unit: if slowest_us.is_some() { words.ms_p99 } else { "" },
            points: sync_times(&samples, 0.99),
        },
    ];
    let window = Window::of(&samples, span);
    html! {
        div.tiles.eight {
            @for tile in &tiles {
                section.card.tile {
                    h2 { (tile.name) @if !tile.note.is_empty() { " " small { (tile.note) } } }
                    strong { (tile.value) @if !tile.unit.is_empty() { small { (tile.unit) } } }
                    (small(window, &tile.points))
                }
            }
            (configurations::tile(view))
        }
    }
}

/// Says how many requests were refused and how long an answer took. The text is empty if there were no requests.
fn refused_and_mean(view: &View, samples: &[Arc<RequestSample>]) -> String {
    match samples {
        [first, .., last] if last.count > first.count => {
            let mean_ms = (last.sum_ns - first.sum_ns) as f64 / (last.count - first.count) as f64 / 1e6;
            fill(view.words.refused_and_mean, &[&number(last.refused - first.refused), &decimal(mean_ms)])
        }
        _ => String::new(),
    }
}

/// Formats the percentage of pushes (notifications of subscribers) that were not lost. The text is empty if there were
/// no pushes.
fn delivered(view: &View, pushes: u64, lost: u64) -> String {
    if pushes == 0 {
        return String::new();
    }
    // Round down, so that a single lost push never results in "100 %".
    let permille = pushes.saturating_sub(lost) * 1_000 / pushes;
    fill(view.words.delivered, &[&(permille as f64 / 10.0)])
}
