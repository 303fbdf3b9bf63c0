//! Draws the change sets of a namespace, or the one in the parameter `number` with its keys. The script `plan.js` undoes
//! one.

use std::collections::HashMap;
use std::sync::Arc;

use maud::{Markup, html};

use super::{absent, author, history, href_of, list, refusal, stored, words};
use crate::api::configurations::change_sets;
use crate::console::Content;
use crate::console::table::{actions_head, paginate, table};
use crate::console::view::View;
use crate::console::widgets::{DATE_AND_TIME, Severity, badge, element_id, number, time};
use crate::console::words::fill;
use crate::model::configuration::{ChangeSet, Key, Operation};
use crate::model::plural::first_of;

pub(super) const PART: &str = "change-sets";
/// A row of the list names this many keys.
const MAX_NAMED: usize = 5;
/// The row of a change set with more keys names none, because the list is drawn every two seconds.
const MAX_LOOKED_UP: usize = 500;

pub(super) fn draw(view: &View) -> Content {
    let own = words::of(view);
    let all = match view.admitted().and_then(|admitted| change_sets::list(&view.app, admitted, &view.namespace)) {
        Ok(all) => all,
        Err(error) => return refusal(view, &error),
    };
    let undone_by: HashMap<u64, u64> = all.iter().filter_map(|(id, set)| Some((set.undoes?, *id))).collect();
    let params = view.params();
    let Some(wanted) = params.given("number") else { return overview(view, &all, &undone_by) };
    match all.iter().find(|(id, _)| wanted.parse() == Ok(*id)) {
        Some((id, set)) => one(view, *id, set, undone_by.get(id)),
        None => absent(view, own.no_such_change_set, own.no_such_change_set_hint),
    }
}

fn overview(view: &View, all: &[(u64, Arc<ChangeSet>)], undone_by: &HashMap<u64, u64>) -> Content {
    let (words, own) = (view.words, words::of(view));
    let (shown, footer) = paginate(view, all);
    let may_write = stored::may_write_in(view, &view.namespace);
    let heads = html! {
        th { (own.change_set) } th { (own.configurations) } th { (own.time) } th { (own.published_by) } (actions_head(words))
    };
    let rows = html! {
        @for (id, set) in shown {
            tr id={ "change-set-" (id) } {
                td.long { a href=(link(view, *id)) { "#" (id) " " (set.message) } " " (undoing(view, set, undone_by.get(id))) }
                td.long { a href=(link(view, *id)) { (totals(view, set)) } small { (first_keys(view, set)) } }
                td.when.soft { (time(set.by.time_ms(), DATE_AND_TIME)) }
                td.when.soft { (author(&set.by)) }
                td.act { @if may_write { button.small type="button" data-undoes=(id) { (own.undo_more) } } }
            }
        }
    };
    let main = html! {
        div.head { div { h1 { (words.configurations) } p.long { (fill(own.change_sets_facts, &[&view.namespace_name()])) } } }
        (list::tabs(view, PART))
        section.card.configurations #change-sets {
            @if shown.is_empty() { div.empty { p { (own.no_change_sets) } } } @else { (table(heads, rows)) footer { (footer) } }
        }
    };
    Content::new(own.change_sets, main)
}

fn one(view: &View, id: u64, set: &ChangeSet, undone_by: Option<&u64>) -> Content {
    let (words, own) = (view.words, words::of(view));
    let keys = keys(view, set);
    let missing = set.size().saturating_sub(keys.len());
    let (shown, footer) = paginate(view, &keys);
    let heads = html! { th { (own.data_id) } th { (own.change) } th { (words.group) } th { (words.namespace) } };
    let title = format!("{} {id}", own.change_set);
    let main = html! {
        div.head {
            div {
                p.crumbs { a href=(view.href("configurations", &[("part", PART)])) { (own.change_sets) } }
                h1 { (title) " " (undoing(view, set, undone_by)) }
                p.long { (time(set.by.time_ms(), DATE_AND_TIME)) " · " (author(&set.by)) " · " (totals(view, set)) }
            }
            @if stored::may_write_in(view, &view.namespace) { button #undoes type="button" data-undoes=(id) { (own.undo_more) } }
        }
        @if !set.message.is_empty() { p.verbatim #message { (set.message) } }
        @if missing > 0 { p.note #missing { (fill(own.keys_missing, &[&number(missing)])) } }
        section.card.configurations #changed-keys {
            (table(heads, html! { @for (key, operation) in shown { (key_row(view, key, *operation, set.revision)) } }))
            footer { (footer) }
        }
    };
    Content::new(title, main)
}

/// Draws a key with a link to the entry of its history that has the number `revision`.
fn key_row(view: &View, key: &Key, operation: Operation, revision: u64) -> Markup {
    let change = href_of("configuration", key, &[("part", "history"), ("to", &revision.to_string())]);
    html! {
        tr id=(element_id(&["changed", key.as_str()])) {
            td.long { a href=(change) title=(words::of(view).show_changes) { (key.data_id()) } }
            td.when { (history::operation(view, operation)) }
            td.group { small { (key.group()) } }
            td { small { (view.labels.shown(key.namespace())) } }
        }
    }
}

fn keys(view: &View, set: &ChangeSet) -> Vec<(Key, Operation)> {
    view.admitted().map(|admitted| change_sets::keys(&view.app, admitted, set)).unwrap_or_default()
}

fn first_keys(view: &View, set: &ChangeSet) -> String {
    let keys = if set.size() <= MAX_LOOKED_UP { keys(view, set) } else { Vec::new() };
    first_of(keys.iter().map(|(key, _)| key.data_id()), MAX_NAMED)
}

fn link(view: &View, id: u64) -> String {
    view.href("configurations", &[("part", PART), ("number", &id.to_string())])
}

fn totals(view: &View, set: &ChangeSet) -> String {
    let own = words::of(view);
    let counts = [(own.count_new, set.created), (own.count_changed, set.updated), (own.count_removed, set.removed)];
    let occurring = counts.into_iter().filter(|(_, count)| *count > 0);
    occurring.map(|(text, count)| fill(text, &[&number(count)])).collect::<Vec<_>>().join(", ")
}

/// Says which change set this one undoes, and which one has undone it.
fn undoing(view: &View, set: &ChangeSet, undone_by: Option<&u64>) -> Markup {
    let own = words::of(view);
    html! {
        @if let Some(id) = set.undoes { (badge(Severity::Idle, &fill(own.undoes, &[&id]))) " " }
        @if let Some(id) = undone_by { (badge(Severity::Warn, &fill(own.undone_by, &[id]))) }
    }
}
