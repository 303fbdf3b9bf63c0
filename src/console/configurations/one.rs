//! Draws the page of one configuration. Its tabs show the text, the history, the listeners and the variants.

use maud::{Markup, html};

use super::stored::Stored;
use super::{absent, author, breadcrumbs, history, href, listeners, refusal, text, transfer, variants, words};
use crate::api::configurations::versions::Place;
use crate::api::values::browse::flaw_of;
use crate::console::tabs::{Tab, tabs};
use crate::console::view::View;
use crate::console::widgets::{DATE_AND_TIME, size, time};
use crate::console::{Content, messages};
use crate::model::configuration::detail;

type DrawTab = fn(&View, &Stored) -> Markup;

pub(in crate::console) fn draw(view: &View) -> Content {
    let (words, own) = (view.words, words::of(view));
    let stored = match Stored::read(view) {
        Ok(stored) if stored.is_unknown() => return absent(view, own.no_such, own.no_such_hint),
        Ok(stored) => stored,
        Err(error) => return refusal(view, &error),
    };
    let key = &stored.key;
    let first = Tab { name: "", title: own.text, count: None, draw: current as DrawTab };
    let mut others: Vec<Tab<DrawTab>> = vec![
        Tab { name: "history", title: own.history, count: Some(stored.changes()), draw: history::draw },
        Tab {
            name: "listeners",
            title: own.listeners,
            count: Some(view.survey.listeners.len()),
            draw: listeners::draw,
        },
    ];
    if !stored.variants.is_empty() {
        let count = Some(stored.variants.len());
        others.push(Tab { name: variants::PART, title: own.variants, count, draw: variants::draw });
    }
    let (draw_tab, links) = tabs(view, &first, &others);
    let exists = stored.current.is_some();
    let main = html! {
        div.head {
            div { (breadcrumbs(view, Some(key.group()))) h1.long { (key.data_id()) } }
            div.row {
                @if exists && !transfer::targets(view).is_empty() {
                    button #clones type="button" data-opens="clone" { (own.clone) }
                    (transfer::clone_one(view, key))
                }
                @if exists && stored.may_write {
                    button #deletes type="button" data-opens="delete" { (words.delete_more) }
                    (transfer::delete_one(view, &stored))
                }
                @if stored.may_write { a.button.main #edits href=(href(view, "editor", key, &[])) { (words.edit) } }
            }
        }
        @if let Some(flaw) = flaw_of(&view.app, key) {
            p.note.bad #unfilled { span { b { (own.unfilled) } " " (messages::explain(view, &flaw.to_string())) } }
        }
        @if !exists { p.note #is-deleted { (own.is_deleted) (history::restore_button(view, &stored)) } }
        @if view.params().raw("part") != Some(variants::PART) { (variants::notice(view, &stored)) }
        (links)
        (draw_tab(view, &stored))
    };
    Content::new(key.data_id(), main)
}

fn current(view: &View, stored: &Stored) -> Markup {
    let (words, own) = (view.words, words::of(view));
    let Some(current) = &stored.current else { return history::draw(view, stored) };
    let content = &current.content;
    let details =
        [(words.application, detail::APP), (own.tags, detail::TAGS), (words.description, detail::DESCRIPTION)];
    html! {
        section.card #current {
            dl.in.details {
                div { dt { (own.published) } dd { (time(current.modified.time_ms(), DATE_AND_TIME)) } }
                div { dt { (own.published_by) } dd.long { (author(&current.modified)) } }
                div { dt { (own.listeners) } dd { (listeners::summary(view)) } }
                @for (label, name) in details {
                    @if let Some(value) = content.detail(name) { div { dt { (label) } dd.long { (value) } } }
                }
            }
            (text::viewer(view, &stored.key, Place::Current, content))
            footer {
                span { (content.kind.name()) } span { (size(content.text.size() as u64)) }
                code.end.long { "MD5 " (content.text.md5.hex()) }
            }
        }
    }
}
