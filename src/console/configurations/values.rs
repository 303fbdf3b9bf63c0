//! Draws the values that hold in a namespace, with the configurations that use each. The script `values.js` sets one.

use std::collections::HashMap;

use maud::{Markup, html};

use super::{href_of, list, refusal, words};
use crate::api::values::browse;
use crate::console::Content;
use crate::console::assets::VALUES;
use crate::console::form::{Dialog, field, field_values, hidden};
use crate::console::table::{actions_head, paginate, table};
use crate::console::view::View;
use crate::console::widgets::{DATE_AND_TIME, PLUS, Severity, badge, icon, time};
use crate::console::words::fill;
use crate::error::Result;
use crate::model::configuration::Key;
use crate::model::configuration::reference::PREFIX;
use crate::model::configuration::value::{MAX_NAME_BYTES, SHARED, ValueKey};
use crate::wire::values::{Listed, MASK, State};

pub(super) const PART: &str = "values";
/// A row shows this many characters of a text, and names this many configurations before it is unfolded.
const MAX_CHARS: usize = 200;
const MAX_NAMED: usize = 5;
/// The page offers this many removed values. The command line can bring back any.
const MAX_REMOVED: usize = 200;

pub(super) fn draw(view: &View) -> Content {
    let (words, own) = (view.words, words::of(view));
    let all = match listed(view) {
        Ok(all) => all,
        Err(error) => return refusal(view, &error),
    };
    let removed = view.admitted().map(|admitted| browse::removed(&view.app, admitted, &view.namespace));
    let (shown, footer) = paginate(view, &all);
    let heads = html! {
        th { (words.name) } th { (own.value_text) } th { (own.used_by) } th { (own.changed_at) } (actions_head(words))
    };
    let may_create = may_set(view, &view.namespace, None) || may_set(view, &view.namespace, Some("*"));
    let main = html! {
        div.head {
            div {
                h1 { (words.configurations) }
                p.long { (fill(own.values_facts, &[&view.namespace_name()])) " " code { (PREFIX) "NAME}" } }
            }
            @if may_create { button.main #creates type="button" data-opens="value" { (icon(PLUS)) (own.new_value) } }
        }
        (list::tabs(view, PART))
        section.card.configurations #values {
            @if shown.is_empty() { div.empty { p { (own.no_values) } } }
            @else { (table(heads, html! { @for one in shown { (row(view, one)) } })) footer { (footer) } }
        }
        (removed_values(view, &removed.unwrap_or_default()))
        (dialogs(view))
        script type="module" src=(VALUES.link()) {}
    };
    Content::new(own.values, main)
}

/// Returns the values of the namespace. A shared one comes with its users in all namespaces, since a change reaches them.
fn listed(view: &View) -> Result<Vec<Listed>> {
    let admitted = view.admitted()?;
    let mut all = browse::list(&view.app, admitted, &view.namespace)?;
    if all.iter().any(|one| one.kind == State::Shared) {
        let shared = browse::list(&view.app, admitted, SHARED)?;
        let mut users: HashMap<_, _> = shared.into_iter().map(|one| (one.name, one.used_by)).collect();
        for one in all.iter_mut().filter(|one| one.kind == State::Shared) {
            one.used_by = users.remove(&one.name).unwrap_or_default();
        }
    }
    Ok(all)
}

/// Draws the removed values that still have their last text.
fn removed_values(view: &View, all: &[(ValueKey, bool)]) -> Markup {
    let own = words::of(view);
    let row = |(key, was_secret): &(ValueKey, bool)| {
        let fills = field_values([("name", key.name()), ("namespaceId", key.namespace()), ("seen", "0")]);
        html! {
            tr id={ "removed-" (key.as_str()) } {
                td.long {
                    code { (key.name()) } " "
                    @if key.is_shared() { (badge(Severity::Idle, own.is_shared)) }
                    @if *was_secret { (badge(Severity::Warn, own.is_secret)) }
                }
                td.act { button.small type="button" data-opens="undo" data-fills=(fills) { (own.restore_value_more) } }
            }
        }
    };
    html! {
        section.card #removed-values hidden[all.is_empty()] {
            header { h2 { (own.removed_values) } }
            table { tbody { @for one in all.iter().take(MAX_REMOVED) { (row(one)) } } }
        }
    }
}

fn may_set(view: &View, namespace: &str, secret: Option<&str>) -> bool {
    view.admitted().is_ok_and(|admitted| browse::may_set(&view.app, admitted, namespace, secret))
}

fn row(view: &View, one: &Listed) -> Markup {
    let (words, own) = (view.words, words::of(view));
    let namespace = if one.kind == State::Shared { SHARED } else { &*view.namespace };
    let may_change = may_set(view, namespace, (one.kind == State::Secret).then_some(&*one.name));
    let kind = serde_json::to_value(one.kind).unwrap_or_default();
    let kind = kind.as_str().unwrap_or_default();
    let seen = one.version.to_string();
    let fills = field_values([("name", &*one.name), ("namespaceId", namespace), ("kind", kind), ("seen", &seen)]);
    let text = one.text.as_deref().unwrap_or_default();
    let is_in_use = !one.used_by.is_empty() || may_change && browse::is_in_use(&view.app, namespace, &one.name);
    html! {
        tr id={ "value-" (kind) "-" (one.name) } {
            td.long {
                code { (one.name) } " "
                @match one.kind {
                    State::Plain => {},
                    State::Shared if one.overridden => (badge(Severity::Idle, own.is_overridden)),
                    State::Shared => (badge(Severity::Idle, own.is_shared)),
                    State::Secret if one.lacks_key => (badge(Severity::Bad, own.lacks_key)),
                    State::Secret => (badge(Severity::Warn, own.is_secret)),
                    State::Missing => (badge(Severity::Bad, own.is_missing)),
                }
            }
            td.long {
                @if one.kind == State::Secret { code { (MASK) } }
                @if !text.is_empty() { code { (text.chars().take(MAX_CHARS).collect::<String>()) } }
                @if text.chars().nth(MAX_CHARS).is_some() { "…" }
            }
            td.long data-label=(own.used_by) {
                @if !one.used_by.is_empty() { (users(view, &one.used_by)) }
                @else { span.soft { (if is_in_use { own.used_by_others } else { own.unused }) } }
            }
            td.when.soft {
                @if let Some(ms) = one.time_ms { (time(ms, DATE_AND_TIME)) }
                @if let Some(user) = &one.user { " · " (user) }
            }
            td.act {
                @if may_change { button.small type="button" data-opens="value" data-sets=(fills) { (own.set_more) } }
                @if may_change && one.has_previous {
                    " " button.small type="button" data-opens="undo" data-fills=(fills) { (own.undo_value_more) }
                }
                @if may_change && !is_in_use {
                    " " button.small type="button" data-opens="delete" data-fills=(fills) { (words.delete_more) }
                } @else if may_change && one.kind != State::Missing {
                    br; small.soft { (own.kept_while_used) }
                }
            }
        }
    }
}

fn users(view: &View, all: &[String]) -> Markup {
    let key = |name: &String| {
        let (namespace, rest) = name.split_once('/')?;
        let (group, data_id) = rest.split_once('/')?;
        Key::new(namespace, group, data_id).ok()
    };
    let links = |names: &[String]| {
        html! {
            @for (index, key) in names.iter().filter_map(key).enumerate() {
                @if index > 0 { ", " }
                a href=(href_of("configuration", &key, &[])) title=(key.group()) {
                    @if key.namespace() != &*view.namespace { (view.labels.shown(key.namespace())) "/" }
                    (key.data_id())
                }
            }
        }
    };
    let (first, rest) = all.split_at(all.len().min(MAX_NAMED));
    html! {
        (links(first))
        @if !rest.is_empty() { details { summary { (fill(words::of(view).more_users, &[&rest.len()])) } (links(rest)) } }
    }
}

fn dialogs(view: &View) -> Markup {
    let (words, own) = (view.words, words::of(view));
    let name = html! {
        input name="name" required pattern="[A-Za-z0-9_.\\-]+" maxlength=(MAX_NAME_BYTES) title=(own.value_name_rule)
            autocomplete="off" spellcheck="false";
    };
    let text = html! { textarea name="text" rows="4" autocomplete="off" spellcheck="false" {} };
    let kinds = html! {
        select name="kind" {
            option value="plain" { (own.plain_value) }
            option value="secret" { (own.secret_value) }
            @if may_set(view, SHARED, None) { option value="shared" { (own.shared_value) } }
        }
    };
    let set = html! {
        (hidden([("namespaceId", &*view.namespace)]))
        (field(words.name, name, ""))
        (field(own.value_kind, kinds, ""))
        (field(own.value_text, text, own.value_effect))
    };
    let effect = |text: &str| html! { (hidden([("namespaceId", ""), ("name", ""), ("seen", "")])) p { (text) } };
    let title = |verb: &str| html! { (verb) " " output name="name" {} };
    let undo = effect(own.undo_value_effect);
    let delete = effect(own.delete_value_effect);
    html! {
        (Dialog::new("value", html! { (own.set_value) }, "POST v1/cs/values", set, words.save).draw(view))
        (Dialog::new("undo", title(own.undo_value), "POST v1/cs/values/undo", undo, own.bring_back).draw(view))
        (Dialog::new("delete", title(words.delete), "DELETE v1/cs/values", delete, words.delete).draw(view))
    }
}
