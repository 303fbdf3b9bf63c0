//! Draws the section about the store on the console's restart page. The store keeps the data of the node on disk. The
//! section shows whether the store accepts writes, how large it is, how many writes are waiting, and how long disk
//! syncs take.

use std::sync::atomic::{AtomicU64, Ordering};

use maud::{Markup, html};

use crate::api;
use crate::api::room::{Survey, store_view};
use crate::console::chart::{Window, scale_end, tall};
use crate::console::view::View;
use crate::console::widgets::{Severity, badge, decimal, duration, number, size, status};
use crate::console::words::{Words, fill};
use crate::model::Durability;
use crate::telemetry::history::{Point, Span, sync_time, sync_times};

pub(super) fn draw(view: &View) -> Markup {
    let (words, settings) = (view.words, &view.app.store_settings);
    let failure = store_view(&view.app).failure;
    let is_off = settings.durability == Durability::Off;
    html! {
        section.card #store {
            header {
                h2 { (words.store) }
                @if is_off { (status(Severity::Warn, words.store_off)) }
                @else if failure.is_some() { (status(Severity::Bad, words.store_refuses)) }
                @else { (status(Severity::Good, words.store_accepts)) }
                span.end { (badge(Severity::Idle, settings.durability.as_str())) }
            }
            div.in {
                @if is_off { p { (words.store_off_effect) } pre tabindex="0" { "nacre.store.durability=synced" } }
                @else { div.halves { (facts(view)) (sync_chart(view)) } }
            }
        }
    }
}

fn facts(view: &View) -> Markup {
    let (words, console) = (view.words, view.console());
    let (stats, settings, store) = (&console.store, &view.app.store_settings, store_view(&view.app));
    let load = |counter: &AtomicU64| counter.load(Ordering::Relaxed);
    let rows = store.rows as u64;
    let live_bytes = rows * load(&stats.row_bytes);
    let survey = store.survey;
    let limit = settings.compact_min_bytes.max(live_bytes.saturating_mul(settings.compact_factor));
    let limit = survey.map_or(limit, |survey| limit.min(survey.compacted_at()));
    let batches = stats.batches.spread();
    html! {
        dl.facts {
            dt { (words.acknowledged) } dd { (acknowledged(words, settings.durability, settings.interval_ms)) }
            dt { (words.rows) } dd { (fill(words.records_and_size, &[&number(rows), &size(live_bytes)])) }
            dt { (words.file) } dd { (size(load(&stats.file_bytes))) " " small { (fill(words.compacted_at, &[&size(limit)])) } }
            @if let Some(survey) = survey { (room(view, &survey)) }
            @if batches.count() > 0 {
                dt { (words.batching) } dd { (fill(words.rows_per_batch, &[&decimal(batches.sum as f64 / batches.count() as f64)])) }
            }
            dt { (words.queued_writes) } dd { (fill(words.of_most, &[&number(store.queued_writes), &number(view.app.queue_len)])) }
            dt { (words.failures) } dd { (number(load(&stats.failures))) }
            dt { (words.compactions) } dd { (number(load(&stats.compactions))) }
        }
    }
}

/// Draws the facts about the room on the disk.
fn room(view: &View, survey: &Survey) -> Markup {
    let (words, app, quota) = (view.words, &view.app, view.app.quota());
    let given_way = &view.app.given_way;
    let [entries, publications, registrations] =
        [&given_way.history_entries, &given_way.publications, &given_way.registrations]
            .map(|counter| number(counter.load(Ordering::Relaxed)));
    let taken = size(api::configurations::usage(app).bytes as u64);
    html! {
        dt { (words.capacity) } dd #capacity { (size(survey.capacity())) " " small { (fill(words.taken, &[&size(survey.used + survey.kept)])) } }
        dt { (words.quota_in_force) } dd #quota {
            (size(quota.bytes as u64)) " " small { (fill(words.taken, &[&taken])) }
            @if quota.limited_by.is_some() { " " (badge(Severity::Warn, words.limited_by_disk)) }
        }
        dt { (words.given_way) } dd #given-way { (fill(words.given_way_counts, &[&entries, &publications, &registrations])) }
    }
}

/// Explains when a write is acknowledged, and which failures it survives from then on.
fn acknowledged(words: &Words, durability: Durability, interval_ms: u64) -> String {
    match durability {
        Durability::Synced => words.when_synced.to_owned(),
        Durability::Written => words.when_written.to_owned(),
        Durability::Interval => fill(words.when_interval, &[&duration(words, interval_ms)]),
        Durability::Off => words.nothing_stored.to_owned(),
    }
}

fn sync_chart(view: &View) -> Markup {
    let words = view.words;
    let samples = view.console().history.samples(Span::Minutes);
    let (median, slow) = (sync_times(&samples, 0.5), sync_times(&samples, 0.99));
    let text =
        |share| sync_time(&samples, share).map_or_else(|| words.unknown.to_owned(), |us| milliseconds(words, us));
    let all: Vec<Point> = median.iter().chain(&slow).copied().collect();
    html! {
        div {
            div.row {
                h2 { (words.disk_sync) }
                div.legend { span { "p50 " (text(0.5)) } " " span { "p99 " (text(0.99)) } }
            }
            (tall(Window::of(&samples, Span::Minutes), &median, &slow))
            div.axis {
                span { (words.five_minutes_ago) } @if !all.is_empty() { span { (fill(words.from_zero_to, &[&milliseconds(words, scale_end(&all))])) } } span { (words.now) }
            }
        }
    }
}

fn milliseconds(words: &Words, us: f64) -> String {
    format!("{} {}", decimal(us / 1e3), words.milliseconds)
}
