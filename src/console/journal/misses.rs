//! Draws the box of the overview that says which clients ask for a name that is nearly right.

use maud::{Markup, html};

use super::{details, lines, words};
use crate::api::misses;
use crate::console::view::{View, in_namespace};
use crate::console::widgets::time;
use crate::model::journal::{Entry, Subject};

const MAX_ROWS: usize = 5;

pub(in crate::console) fn draw(view: &View) -> Markup {
    let own = words::of(view);
    // The box "Recent events" says why the journal can't be read.
    let entries = view.admitted().and_then(|admitted| misses::current(&view.app, admitted)).unwrap_or_default();
    html! {
        @if !entries.is_empty() {
            section.card #misses {
                header { h2 { (own.misses) } span.end { a href=(view.href("journal", &[("kind", "miss")])) { (own.view_all) } } }
                table { tbody { @for entry in entries.iter().take(MAX_ROWS) {
                    @if let Some(near) = &entry.hints.near { (row(view, entry, near)) }
                } } }
            }
        }
    }
}

fn row(view: &View, entry: &Entry, near: &Subject) -> Markup {
    let own = words::of(view);
    let href = match near.service() {
        Some(key) => view.service_href(&key, ""),
        None => in_namespace(&near.namespace, "configuration", &[("dataId", &near.name), ("group", &near.group)]),
    };
    html! {
        tr.warn id={ "miss-" (entry.id) } {
            td.long {
                (lines::kind(own, near.kind)) " " code { (view.labels.shown(&entry.subject.namespace)) "/" (entry.subject.group) "/" (entry.subject.name) } " "
                small {
                    @if let Some(address) = &entry.address { (own.asked_by) " " (address) } @else { (own.outage) }
                    @if let Some(user) = &entry.user { " (" (user) ")" }
                    " · " (time(entry.time_ms, "%H:%M:%S"))
                }
                br; small { (details::of(view, entry)) }
            }
            td.act { a href=(href) { (if near.names() == entry.subject.names() { own.open_refused } else { own.exists_instead }) } }
        }
    }
}
