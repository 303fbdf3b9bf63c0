//! Draws entries of the journal, as a table or as a short list.

use maud::{Markup, html};

use super::details;
use super::words::{self, Words};
use crate::api::journal;
use crate::console::table;
use crate::console::view::{View, in_namespace};
use crate::console::widgets::{DATE_AND_TIME, Severity, badge, duration, number, status, time};
use crate::console::words::fill;
use crate::model::journal::{Action, Entry, Kind, Suspect, Why};

const DAY_MS: u64 = 86_400_000;

pub(super) fn kind(own: &Words, kind: Kind) -> &'static str {
    match kind {
        Kind::Instance => own.instance,
        Kind::Service => own.service,
        Kind::Configuration => own.configuration,
        Kind::Value => own.value,
        Kind::Namespace => own.namespace,
        Kind::Account => own.account,
        Kind::Switch => own.switch,
        Kind::Node => own.node,
        Kind::Outage => own.outage,
        Kind::Incident => own.incident,
        Kind::Miss => own.miss,
        Kind::Trouble => own.trouble,
    }
}

pub(super) fn cause(own: &Words, cause: Why) -> &'static str {
    match cause {
        Why::Request => own.by_request,
        Why::Beat => own.by_beat,
        Why::Silence => own.by_silence,
        Why::Death => own.by_death,
        Why::Check => own.by_check,
        Why::Peer => own.by_peer,
        Why::Empty => own.was_empty,
        Why::Store => own.from_store,
        Why::Downtime => own.by_downtime,
        Why::Flood => own.by_flood,
        Why::Room => own.by_room,
        Why::Clock => own.by_clock,
        Why::Age => own.by_age,
    }
}

/// Draws the action after its kind, as in "outage began". Instances are the usual kind, and need no word.
fn event(own: &Words, entry: &Entry) -> Markup {
    let (severity, text) = verb(own, entry);
    let kind = kind(own, entry.subject.kind);
    match (entry.subject.kind, entry.action) {
        (Kind::Instance, _) | (_, Action::Gap) => status(severity, text),
        (Kind::Miss, _) => status(severity, kind),
        _ => status(severity, &fill(own.event, &[&kind, &text])),
    }
}

fn verb(own: &Words, entry: &Entry) -> (Severity, &'static str) {
    match entry.action {
        Action::Registered => (Severity::Idle, own.registered),
        Action::Unhealthy => (Severity::Warn, own.unhealthy),
        Action::Recovered => (Severity::Good, own.recovered),
        Action::Drained => (Severity::Idle, own.drained),
        Action::Enabled => (Severity::Idle, own.enabled),
        Action::Expired => (Severity::Bad, own.expired),
        Action::Deregistered => (Severity::Idle, own.deregistered),
        Action::Created => (Severity::Idle, own.created),
        Action::Updated => (Severity::Idle, own.updated),
        Action::Removed if entry.cause == Some(Why::Death) => (Severity::Bad, own.removed),
        Action::Removed => (Severity::Idle, own.removed),
        Action::Started => (Severity::Good, own.started),
        Action::Stopped => (Severity::Idle, own.stopped),
        Action::Unfit => (Severity::Warn, own.unfit),
        Action::Fit => (Severity::Good, own.fit),
        Action::Gap => (Severity::Warn, own.gap),
        Action::Began => (Severity::Bad, own.began),
        Action::Ended if entry.is_closure() => (Severity::Idle, own.ended),
        Action::Ended => (Severity::Good, own.ended),
        Action::Dismissed => (Severity::Idle, own.dismissed),
        Action::Requested => (Severity::Warn, own.requested),
    }
}

/// Draws the name of the subject. It leads to the list of that moment, or to the diff if the history still has it.
fn name(view: &View, entry: &Entry) -> Markup {
    let subject = &entry.subject;
    let of_service = subject
        .service()
        .map(|key| view.href_about(&key, "service", &[("part", "timeline"), ("at", &entry.time_ms.to_string())]));
    let of_text = journal::revision(&view.app, entry).map(|number| {
        let params =
            [("dataId", &*subject.name), ("group", &subject.group), ("part", "history"), ("to", &number.to_string())];
        in_namespace(&subject.namespace, "configuration", &params) + "#compared"
    });
    html! {
        @match of_service.or(of_text) { Some(href) => a href=(href) { (subject.name) }, None => (details::name(view, subject)) }
        @if !subject.namespace.is_empty() && (subject.namespace != view.namespace || subject.name.is_empty()) {
            " " (badge(Severity::Idle, &view.labels.shown(&subject.namespace)))
        }
    }
}

/// Draws a line for each suspect. The name of a configuration leads to its diff.
pub(super) fn suspects(view: &View, suspects: &[Suspect]) -> Markup {
    let own = words::of(view);
    html! {
        @for Suspect { before_ms, change } in suspects {
            br; small.suspect {
                b { (fill(own.suspect, &[&duration(view.words, *before_ms)])) } " "
                (kind(own, change.subject.kind)) " " (name(view, change)) " "
                @if let Some(instance) = &change.instance { code { (instance) } " " }
                @if change.is_publication() { (own.published) } @else { (verb(own, change).1) }
                @if let Some(user) = &change.user { " " (fill(own.by_user, &[user])) }
                @if !change.detail.is_empty() { " (" (details::of(view, change)) ")" }
            }
        }
    }
}

/// Draws where the provider of an outage has moved, if it has.
fn destination(view: &View, entry: &Entry) -> Markup {
    html! {
        @if let Some(to) = entry.moved_to() {
            br; small { (words::of(view).moved_to) " " (view.labels.shown(&to.namespace)) "/" (to.group) "/" (to.name) }
        }
    }
}

/// Returns the cause, unless it goes without saying, and the detail.
fn remark(view: &View, entry: &Entry) -> String {
    let own = words::of(view);
    let detail = details::of(view, entry);
    let parts = entry.notable_cause().map(|why| cause(own, why)).into_iter().chain([detail.as_str()]);
    parts.filter(|part| !part.is_empty()).collect::<Vec<_>>().join(own.comma)
}

pub(super) fn table(view: &View, entries: &[Entry]) -> Markup {
    let own = words::of(view);
    let heads = html! { th { (own.time) } th { (own.kind) } th { (own.name) } th { (own.change) } th { (own.details) } th { (own.author) } };
    let rows = html! {
        @for entry in entries {
            tr id={ "e" (entry.id) } {
                td.soft.whole { (time(entry.time_ms, DATE_AND_TIME)) }
                td.whole { (kind(own, entry.subject.kind)) }
                td.long title=[Some(&entry.subject.group).filter(|group| !group.is_empty())] { (name(view, entry)) }
                td { @let (severity, text) = verb(own, entry); (status(severity, text)) }
                td.long {
                    @if let Some(instance) = &entry.instance { code { (instance) } " " }
                    small { (remark(view, entry)) } (destination(view, entry)) (suspects(view, &entry.hints.suspects))
                }
                td.long {
                    @if let Some(user) = &entry.user { (fill(own.by_user, &[user])) " " }
                    @if let Some(address) = &entry.address { small.whole { (address) } }
                }
            }
        }
    };
    table::table(heads, rows)
}

/// Draws the first lines of `entries`. Neighbours with the same meaning share a line, such as "3 instances".
pub(super) fn list(view: &View, entries: &[Entry], max_lines: usize) -> Markup {
    let own = words::of(view);
    let is_same = |a: &Entry, b: &Entry| {
        a.subject.kind == Kind::Instance
            && (&a.subject, a.action, a.cause, &a.user, &a.detail)
                == (&b.subject, b.action, b.cause, &b.user, &b.detail)
    };
    html! {
        ul.events {
            @for group in entries.chunk_by(is_same).take(max_lines) {
                @if let (Some(newest), Some(oldest)) = (group.first(), group.last()) {
                    @let is_recent = view.app.date_ms().saturating_sub(newest.time_ms) < DAY_MS;
                    // Newer entries can join the line, so it has the id of the oldest.
                    li id={ "e" (oldest.id) } {
                        (time(newest.time_ms, if is_recent { "%H:%M:%S" } else { "%m-%d" }))
                        (event(own, newest))
                        span.place {
                            (name(view, newest))
                            @match (&newest.instance, group.len()) {
                                (Some(instance), 1) => { " " code { (instance) } },
                                (Some(_), count) => { " " (fill(view.words.instance_count, &[&number(count)])) },
                                (None, _) => {},
                            }
                            " " small { (remark(view, newest)) }
                            @if let Some(user) = &newest.user { " " small { (fill(own.by_user, &[user])) } }
                        }
                    }
                }
            }
        }
    }
}
