//! Draws the values that hold in a namespace, with the configurations that use each. The script `values.js` sets one.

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
use crate::model::configuration::Key;
use crate::model::configuration::reference::PREFIX;
use crate::model::configuration::value::{MAX_NAME_BYTES, SHARED};
use crate::wire::values::{Listed, MASK, State};

pub(super) const PART: &str = "values";
/// A row shows this many characters of a text, and names this many configurations.
const MAX_CHARS: usize = 200;
const MAX_NAMED: usize = 5;

pub(super) fn draw(view: &View) -> Content {
    let (words, own) = (view.words, words::of(view));
    let all = match view.admitted().and_then(|admitted| browse::list(&view.app, admitted, &view.namespace)) {
        Ok(all) => all,
        Err(error) => return refusal(view, &error),
    };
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
        (dialogs(view))
        script type="module" src=(VALUES.link()) {}
    };
    Content::new(own.values, main)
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
            td.long data-label=(own.used_by) { (users(view, &one.used_by)) }
            td.when.soft {
                @if let Some(ms) = one.time_ms { (time(ms, DATE_AND_TIME)) }
                @if let Some(user) = &one.user { " · " (user) }
            }
            td.act {
                @if may_change { button.small type="button" data-opens="value" data-sets=(fills) { (own.set_more) } }
                @if may_change && one.used_by.is_empty() {
                    " " button.small type="button" data-opens="delete" data-fills=(fills) { (words.delete_more) }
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
    html! {
        @if all.is_empty() { span.soft { (words::of(view).unused) } }
        @for (index, key) in all.iter().take(MAX_NAMED).filter_map(key).enumerate() {
            @if index > 0 { ", " }
            a href=(href_of("configuration", &key, &[])) title=(key.group()) { (key.data_id()) }
        }
        @if all.len() > MAX_NAMED { ", … (" (all.len()) ")" }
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
    let delete = html! { (hidden([("namespaceId", ""), ("name", ""), ("seen", "")])) p { (own.delete_value_effect) } };
    let title = html! { (words.delete) " " output name="name" {} };
    html! {
        (Dialog::new("value", html! { (own.set_value) }, "POST v1/cs/values", set, words.save).draw(view))
        (Dialog::new("delete", title, "DELETE v1/cs/values", delete, words.delete).draw(view))
    }
}
