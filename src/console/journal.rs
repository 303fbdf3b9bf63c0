//! Draws the journal: the page of all changes, and the box with the latest ones on the overview.

pub(super) mod details;
pub(super) mod incidents;
mod lines;
pub(super) mod misses;
pub(super) mod timeline;
mod words;

use jiff::Timestamp;
use jiff::tz::TimeZone;
use maud::{Markup, html};

use super::table::{filters, search_field};
use super::view::View;
use super::widgets::{DATE_AND_TIME, size, time};
use super::words::fill;
use super::{Content, messages};
use crate::api::journal::{self, Filter, Page};
use crate::auth::access::ADMIN;
use crate::error::Result;
use crate::http;
use crate::model::journal::Kind;
use crate::model::pattern::Part;

const PAGE_SIZE: usize = 50;
/// The box on the overview shows at most this many lines.
const RECENT_LINES: usize = 10;
/// The box reads this many entries, because several entries can share a line.
const RECENT_ENTRIES: usize = 200;

fn page(view: &View, filter: Filter) -> Result<Page> {
    journal::entries(&view.app, view.admitted()?, filter)
}

/// Draws what was read, or why it could not be read.
fn or_reason<T>(view: &View, read: Result<T>, draw: impl FnOnce(T) -> Markup) -> Markup {
    read.map_or_else(|error| html! { div.empty { p { (messages::explain(view, error.message())) } } }, draw)
}

/// Draws a field for a moment. The script converts it between the time zone of the browser and Unix ms.
fn time_field(label: &str, name: &str, at_ms: Option<u64>) -> Markup {
    let at = at_ms.and_then(|ms| Timestamp::from_millisecond(i64::try_from(ms).ok()?).ok());
    let value = at.map(|at| at.to_zoned_datetime(TimeZone::system()).strftime("%Y-%m-%dT%H:%M:%S").to_string());
    html! { label.moment { small { (label) } input type="datetime-local" step="1" name=(name) value=[value] data-ms=[at_ms]; } }
}

pub(super) fn draw(view: &View) -> Content {
    let (words, own, params) = (view.words, words::of(view), view.params());
    // `namespaceId` is that of the whole console, but this page begins with all namespaces.
    let namespace = params.given("in").map(str::to_owned);
    let [name_part, user_part] = ["name", "user"].map(|name| Part::new(params.optional(name, "")));
    let filter = http::journal::filter(&params).map(|filter| Filter {
        namespace,
        name: None,
        user: None,
        name_part,
        user_part,
        address: params.given("ip").map(|address| address.trim().to_owned()),
        size: PAGE_SIZE,
        ..filter
    });
    let Filter { from_ms, to_ms, .. } = filter.clone().unwrap_or_default();
    let option = |name, value: &str, text: &str| html! { option value=(value) selected[params.given(name) == Some(value)] { (text) } };
    let fields = html! {
        (search_field(view, "name", 18, own.name_contains))
        (search_field(view, "user", 10, own.user))
        (search_field(view, "ip", 16, own.instance_address))
        select name="kind" aria-label=(own.kind) {
            option value="" { (own.all_kinds) }
            @for kind in Kind::ALL { (option("kind", kind.word(), lines::kind(own, *kind))) }
        }
        select name="in" aria-label=(own.in_namespace) {
            option value="" { (own.all_namespaces) }
            @for (id, name) in view.namespaces() { (option("in", &id, &name)) }
        }
        (time_field(own.from, "from", from_ms)) (time_field(own.to, "to", to_ms))
        noscript { button { (words.show) } }
    };
    let (condition, found) = (journal::condition(&view.app), filter.and_then(|filter| page(view, filter)));
    let main = html! {
        div.head { div {
            h1 { (words.journal) }
            p { (own.about) " " (fill(own.size_of, &[&size(condition.bytes), &size(condition.limit_bytes)])) }
        } }
        (filters(view, &["name", "user", "ip", "kind", "in", "from", "to", "before", "after"], fields))
        // A search by address may read the whole journal, so it isn't repeated every two seconds.
        section.card #entries data-still[params.given("ip").is_some()] { (or_reason(view, found, |page| listing(view, &page, from_ms.or(to_ms)))) }
    };
    Content::new(words.journal, main)
}

/// Draws a page of entries with the links to the others. `earliest_ms` is the earliest time that was asked for.
fn listing(view: &View, page: &Page, earliest_ms: Option<u64>) -> Markup {
    let (own, is_later_page) = (words::of(view), view.params().given("before").is_some());
    let is_too_early = earliest_ms.is_some_and(|ms| ms < page.kept_from_ms);
    html! {
        @if page.entries.is_empty() { div.empty { p { (own.no_entries) } } } @else { (lines::table(view, &page.entries)) }
        @if is_later_page || page.next.is_some() || is_too_early {
            footer {
                @if is_too_early { span { (own.kept_from) " " (time(page.kept_from_ms, DATE_AND_TIME)) } }
                @if is_later_page { a href=(view.here(&[("before", "")])) { (own.newest) } }
                @if let Some(next) = page.next { a href=(view.here(&[("before", &next.to_string())])) rel="next" { (own.older) } }
            }
        }
    }
}

/// Draws the box "Recent events" of the overview.
pub(super) fn recent(view: &View) -> Markup {
    let own = words::of(view);
    let found = page(view, Filter { size: RECENT_ENTRIES, ..Filter::default() });
    html! {
        section.card #events {
            header { h2 { (own.recent) } span.end { a href=(view.href("journal", &[])) { (own.view_all) } } }
            (or_reason(view, found, |page| lines::list(view, &page.entries, RECENT_LINES)))
        }
    }
}

/// Draws the latest entries about instances at `address`. A thorough search may read the whole journal, so the page stays
/// still then.
pub(super) fn at_address(view: &View, address: &str, is_thorough: bool) -> Markup {
    let own = words::of(view);
    let filter =
        Filter { address: Some(address.to_owned()), is_quick: !is_thorough, size: RECENT_LINES, ..Filter::default() };
    let none = if is_thorough { own.no_entries } else { own.nothing_recent };
    let draw = |page: Page| {
        html! {
            @if page.entries.is_empty() { p.in.soft { (none) } } @else { (lines::table(view, &page.entries)) }
        }
    };
    html! {
        section.card #entries data-still[is_thorough] {
            header { h2 { (own.at_address) } span.end { a href=(view.href("journal", &[("ip", address)])) { (own.view_all) } } }
            (or_reason(view, page(view, filter), draw))
        }
    }
}

/// Draws the warnings about the journal and the notifications that every page shows.
pub(super) fn warnings(view: &View) -> Markup {
    let own = words::of(view);
    html! {
        @if let Some(reason) = journal::condition(&view.app).failure {
            p.note #journal-failed { span { b { (own.in_memory) } " " (messages::explain(view, &reason)) } }
        }
        @if view.app.alarms.notifications.failure().is_some() {
            p.note #notify-failed { span { b { (own.undelivered) } " " (own.undelivered_hint) " " code { "nacre notify test" } } }
        }
        @for one in view.app.alarms.notifications.unmatched().iter().filter(|_| view.may(ADMIN)) {
            p.note.unmatched { span.long { b { (own.unmatched) } " " code { (one.property) ": " (one.namespace) } } }
        }
    }
}
