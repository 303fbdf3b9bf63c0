//! Draws the restart page, which shows what the last start of the node restored from the store. The page also shows
//! what has happened to the restored instances since then, and the state of the store.
//!
//! All values were measured by this node or by its store. The page leaves out values that are unknown, for example the
//! downtime before the first start.

mod store;

use std::sync::Arc;

use maud::{Markup, html};

use super::view::View;
use super::widgets::{Severity, copy_button, duration, number, status, time};
use super::words::{Words, fill};
use super::{Content, backups};
use crate::api;
use crate::model::Durability;
use crate::model::restart::{Restart, RestoreReport};

/// The format of times on this page. It includes milliseconds, because a restart often takes less than a second.
const TIME_FORMAT: &str = "%H:%M:%S%.3f";

/// Whether this node got its data back when it was last started. The headline of the restart page depends on it.
#[derive(Debug, Clone, PartialEq, Eq)]
enum Outcome {
    /// The store is turned off by the configuration, so nothing was restored.
    StoreOff,
    /// The node was started for the first time and had no store yet.
    FirstStart,
    /// The node had no data of its own, so it copied the data of the peer with this address.
    FromPeer(Arc<str>),
    /// This is the first start on the data of a backup.
    FromBackup,
    /// The store was damaged, and this number of its entries could not be read.
    Damaged(u64),
    /// The store had failed before the node stopped. Changes after this Unix time in ms are missing.
    Incomplete(u64),
    /// The node was down for so long that instances are presumed dead until their clients are back.
    LongDowntime,
    /// The node restored everything.
    Complete,
}

impl Outcome {
    /// Determines whether the node got its data back. `report` describes what the node read from its disk. `peer` is
    /// the address of the peer from which the node copied its data, or `None` if it copied nothing.
    fn of(report: &RestoreReport, durability: Durability, peer: Option<Arc<str>>) -> Self {
        let has_nothing = report.created || durability == Durability::Off;
        match (has_nothing, peer) {
            (true, Some(peer)) => return Self::FromPeer(peer),
            (true, None) if durability == Durability::Off => return Self::StoreOff,
            (true, None) => return Self::FirstStart,
            (false, _) => {}
        }
        if report.damage.is_some() {
            return Self::Damaged(report.skipped_rows);
        }
        if report.is_from_backup() {
            return Self::FromBackup;
        }
        if let (Some(complete_ms), Some(alive_ms)) = (report.complete_ms, report.last_alive_ms)
            && complete_ms < alive_ms
        {
            return Self::Incomplete(complete_ms);
        }
        if report.unhealthy_until_beat > 0 { Self::LongDowntime } else { Self::Complete }
    }

    fn headline(&self, words: &Words, downtime: &str) -> String {
        match self {
            Self::StoreOff => words.nothing_stored.to_owned(),
            Self::FirstStart => words.first_start.to_owned(),
            Self::FromPeer(peer) => fill(words.from_peer, &[peer]),
            Self::FromBackup => words.from_backup.to_owned(),
            Self::Damaged(0) => fill(words.back_damaged, &[&downtime]),
            Self::Damaged(rows) => fill(words.back_with_losses, &[&downtime, &number(*rows)]),
            Self::Incomplete(_) => fill(words.back_incomplete, &[&downtime]),
            Self::LongDowntime => fill(words.back_after_long, &[&downtime]),
            Self::Complete => fill(words.back_whole, &[&downtime]),
        }
    }
}

fn outcome(view: &View) -> Outcome {
    let console = view.console();
    let peer = api::members::loaded_from(&view.app);
    Outcome::of(console.restart.current_report(), view.app.store_settings.durability, peer)
}

/// Formats the time during which clients got no answer. It began when the node was last known to be alive and ended
/// when the node accepted requests again.
fn downtime(words: &Words, restart: &Restart) -> String {
    if restart.report.is_downtime_unknown() {
        let corrected_ms = restart.current_report().downtime_ms;
        return corrected_ms.map_or_else(|| words.unknown_time.to_owned(), |ms| short_duration(words, ms));
    }
    let from_ms = restart.report.last_alive_ms.unwrap_or(restart.started_ms);
    let to_ms = restart.serving_ms().unwrap_or(restart.started_ms);
    short_duration(words, to_ms.saturating_sub(from_ms))
}

/// Formats a duration. Below one second the result is in milliseconds.
fn short_duration(words: &Words, ms: u64) -> String {
    if ms < 1_000 { format!("{ms} {}", words.milliseconds) } else { duration(words, ms) }
}

/// Returns one sentence for the overview page. It says whether this node got its data back when it was last started.
pub(super) fn sentence(view: &View) -> String {
    let (words, restart) = (view.words, &view.console().restart);
    match outcome(view) {
        Outcome::Complete if view.sight().has_all() => {
            let took = short_duration(words, restart.report.time_ms);
            fill(words.brought_back, &[&number(restart.restored.instances), &took])
        }
        other => fill(words.sentence, &[&other.headline(words, &downtime(words, restart))]),
    }
}

/// Returns the message for users who had a page open during the restart. The script `console.js` shows it when the node
/// answers again.
pub(super) fn notice(view: &View) -> String {
    let (words, restart) = (view.words, &view.console().restart);
    match outcome(view) {
        Outcome::Complete if view.sight().has_all() => {
            fill(words.back_with_all, &[&number(restart.restored.instances)])
        }
        other => other.headline(words, &downtime(words, restart)),
    }
}

pub(super) fn draw(view: &View) -> Content {
    // The rest of the page counts the data of all namespaces.
    if !view.sight().has_all() {
        let headline = outcome(view).headline(view.words, &downtime(view.words, &view.console().restart));
        return Content::new(
            view.words.restart,
            html! { section.card.hero { h1 { (headline) } } (backups::draw(view)) },
        );
    }
    let main = html! {
        (headline_card(view))
        div.halves { (since_restart(view)) (try_it(view)) }
        (backups::draw(view))
        (store::draw(view))
    };
    Content::new(view.words.restart, main)
}

fn headline_card(view: &View) -> Markup {
    let (words, restart) = (view.words, &view.console().restart);
    let outcome = outcome(view);
    html! {
        section.card.hero {
            h1 { (outcome.headline(words, &downtime(words, restart))) }
            p { (explain(words, &outcome, restart)) }
            @if restart.current_report().is_downtime_unknown() { p { (words.clock_not_set) } }
            @if let Outcome::Damaged(_) = outcome { (damage(words, &restart.report)) }
            (timeline(words, restart))
        }
    }
}

fn explain(words: &Words, outcome: &Outcome, restart: &Restart) -> Markup {
    let restored = &restart.restored;
    let (instances, services) = (number(restored.instances), number(restored.services));
    html! {
        @match outcome {
            Outcome::StoreOff => (words.nothing_stored_effect),
            Outcome::FirstStart => (words.first_start_effect),
            Outcome::FromPeer(_) => (words.from_peer_effect),
            Outcome::FromBackup => (words.from_backup_effect),
            Outcome::Damaged(_) => (fill(words.restored_rest, &[&instances, &services])),
            Outcome::Incomplete(complete_ms) => { (words.incomplete_effect) " " (time(*complete_ms, TIME_FORMAT)) },
            Outcome::LongDowntime => (fill(words.long_effect, &[&number(restart.current_report().unhealthy_until_beat), &instances])),
            Outcome::Complete => {
                (fill(words.restored_all, &[&instances, &services]))
                @if restart.lost_clients() == 0 { " " (words.nobody_registers) }
            },
        }
    }
}

/// Describes the damage of the store. It also names the folder with the damaged data, and the command with which the
/// user can examine them.
fn damage(words: &Words, report: &RestoreReport) -> Markup {
    html! {
        p.long { (report.damage.as_deref().unwrap_or_default()) }
        @if let Some(folder) = &report.moved_aside {
            p.long { (words.damage_kept) " " code { (folder.display()) } }
            p.long { (words.damage_verify) " " code { "nacre store verify " (folder.display()) } }
        }
    }
}

/// Draws the steps of the restart in order: last sign of life, start of the process, end of the restore, first request.
fn timeline(words: &Words, restart: &Restart) -> Markup {
    let (report, started_ms) = (&restart.report, restart.started_ms);
    let alive_ms = if report.is_from_backup() { None } else { report.last_alive_ms };
    html! {
        ol.course {
            @if let Some(alive_ms) = alive_ms { li.gap { b { (time(alive_ms, TIME_FORMAT)) } span.soft { (words.last_alive) } } }
            li {
                // The old process was last known to run at `alive_ms`. Show how much later the new process was started.
                // If the system clock was set back between these two times, show the time of day of the start instead.
                b { @match alive_ms.and_then(|alive_ms| started_ms.checked_sub(alive_ms)) {
                    Some(later_ms) => (fill(words.later, &[&short_duration(words, later_ms)])),
                    None => (time(started_ms, TIME_FORMAT)),
                } }
                span.soft { (words.process_started) }
            }
            @if !report.created {
                li { b { (short_duration(words, report.time_ms)) } span.soft { (fill(words.rows_restored, &[&number(report.rows)])) } }
            }
            @if let Some(serving_ms) = restart.serving_ms() { li { b { (time(serving_ms, TIME_FORMAT)) } span.soft { (words.ready) } } }
        }
    }
}

/// How many ephemeral instances the node restored at its start, and what has become of them.
struct RestoredInstances {
    all: u64,
    /// Instances whose clients have sent a heartbeat since the restart.
    heard: u64,
    /// Instances that expired without a heartbeat, because their clients had died while the node was down.
    expired: u64,
}

impl RestoredInstances {
    fn of(view: &View) -> Self {
        let console = view.console();
        let all = console.restart.restored.ephemeral;
        let expired = console.events.never_heard().min(all);
        let unheard = if expired < all { console.unheard.count(&view.app) as u64 } else { 0 };
        Self { all, expired, heard: all.saturating_sub(expired + unheard) }
    }

    fn bar(&self, words: &Words) -> Markup {
        let Self { all, heard, .. } = *self;
        let text = fill(words.heard_of, &[&number(heard), &number(all)]);
        html! {
            span.share {
                svg viewBox={ "0 0 " (all) " 1" } preserveAspectRatio="none" role="img" aria-label=(text) {
                    rect.good x="0" width=(heard) height="1" {} rect.idle x=(heard) width=(all - heard) height="1" {}
                }
                span { (number(heard)) " / " (number(all)) }
            }
        }
    }
}

fn since_restart(view: &View) -> Markup {
    let (words, restart, instances) = (view.words, &view.console().restart, RestoredInstances::of(view));
    let events =
        view.href("journal", &[("kind", "instance"), ("from", &view.console().restart.started_ms.to_string())]);
    html! {
        section.card #since {
            header { h2 { (words.since_restart) } }
            div.in { dl.facts {
                dt { (words.beating_again) } dd { @if instances.all > 0 { (instances.bar(words)) } @else { (words.unknown) } }
                dt { (words.died_meanwhile) }
                dd {
                    (number(instances.expired))
                    @if instances.expired > 0 { " " a href=(events) { (words.show_them) } }
                }
                dt { (words.registered_again) } dd #registered-again { (number(restart.lost_clients())) }
                dt { (words.subscriptions) } dd { (fill(words.restored_count, &[&number(restart.restored.subscriptions)])) }
                dt { (words.damaged_data) }
                dd { @if restart.report.damage.is_none() { (status(Severity::Good, words.none)) } @else { (status(Severity::Bad, words.found_damage)) } }
            } }
        }
    }
}

fn try_it(view: &View) -> Markup {
    let words = view.words;
    let command = format!("kill -9 {}", std::process::id());
    html! {
        section.card {
            header { h2 { (words.try_it) } span.end { (copy_button(words, &command)) } }
            div.in {
                p.soft { (words.try_it_hint) }
                pre tabindex="0" { (command) }
                p.soft { code { "nacre drill" } " " (words.drill_hint) }
            }
        }
    }
}

#[cfg(test)]
mod tests;
