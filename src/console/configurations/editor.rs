//! Draws the editor, in which a user writes a new configuration or changes one. With `start=NAME` in the address, it
//! begins with the variant of this name.

use maud::{Markup, html};

use super::stored::{self, Stored};
use super::{breadcrumbs, href, key_fields, refusal, variants, words};
use crate::console::form::{field, hidden};
use crate::console::view::View;
use crate::console::words::fill;
use crate::console::{Content, login};
use crate::model::DEFAULT_GROUP;
use crate::model::configuration::variant::Rule;
use crate::model::configuration::{Configuration, Kind, detail};
use crate::wire::syntax::language;

/// The characters of data ids and groups, as a pattern for a form field.
const NAME: &str = r"[\p{Alphabetic}\p{N}_.:\-]+";

pub(in crate::console) fn draw(view: &View) -> Content {
    let own = words::of(view);
    let stored = match view.params().given("dataId").map(|_| Stored::read(view)).transpose() {
        Ok(stored) => stored,
        Err(error) => return refusal(view, &error),
    };
    let stored = stored.as_ref();
    if !stored.map_or_else(|| stored::may_write_in(view, &view.namespace), |stored| stored.may_write) {
        return login::not_allowed(view);
    }
    let key = stored.map(|stored| &stored.key);
    let start = stored.and_then(|stored| stored.variant(view.params().raw("start")?));
    let title = key.map_or_else(|| own.new.to_owned(), |key| fill(own.edit_one, &[&key.data_id()]));
    let back = key.map_or_else(|| view.href("configurations", &[]), |key| href(view, "configuration", key, &[]));
    let main = html! {
        div.head { div { (breadcrumbs(view, key.map(|key| key.group()))) h1.long { (title) } } }
        @if let Some(stored) = stored.filter(|_| start.is_none()) { (variants::notice(view, stored)) }
        form.card #draft data-kept data-stored[stored.is_some()] data-seen=[stored.map(|stored| stored.seen)]
            data-start-name=[start.and_then(|start| start.content.variant())] {
            (fields(view, stored, start))
            div.text {}
            dl.in.facts #references aria-label=(own.values) hidden {}
            noscript { p.note { (own.needs_script) } }
            footer {
                button #fills type="button" aria-pressed="false" { (own.full_window) }
                small.keys { (own.editor_keys) }
                p.note.bad #meanwhile role="status" hidden { (own.meanwhile) }
                p.note #syntax role="status" hidden {}
                span.end { a.button href=(back) { (view.words.cancel) } button.main disabled { (own.review) } }
            }
        }
        (review(view, stored.is_some(), start))
    };
    Content::new(title, main)
}

fn fields(view: &View, stored: Option<&Stored>, start: Option<&Configuration>) -> Markup {
    let (words, own) = (view.words, words::of(view));
    let current = stored.and_then(|stored| stored.current.as_deref());
    let kind = start.or(current).map(|one| one.content.kind).unwrap_or_default();
    let kind = language(kind, stored.map_or("", |stored| stored.key.data_id()));
    let kinds =
        html! { select name="type" { @for one in Kind::ALL { option selected[one == kind] { (one.name()) } } } };
    let name = |name: &str, value: &str, most: usize| {
        html! { input name=(name) value=(value) required pattern=(NAME) maxlength=(most) title=(own.name_rule) autocomplete="off"; }
    };
    let input = |name: &str, hint: &str| {
        // What a variant leaves unset is taken from the current text, as in a promotion.
        let value = start.into_iter().chain(current).find_map(|one| one.content.detail(name));
        html! { input name=(name) value=[value] placeholder=(hint) autocomplete="off"; }
    };
    html! {
        div.in.details {
            @if let Some(stored) = stored { (key_fields(&stored.key)) } @else {
                (hidden([("tenant", &*view.namespace)]))
                (field(own.data_id, name("dataId", "", 256), ""))
                (field(words.group, name("group", DEFAULT_GROUP, 128), ""))
            }
            (field(own.kind, kinds, ""))
            (field(words.application, input(detail::APP, ""), ""))
            (field(own.tags, input(detail::TAGS, own.tags_hint), ""))
            (field(words.description, input(detail::DESCRIPTION, ""), ""))
        }
    }
}

/// Draws the dialog that shows the differences and publishes the text. The script `draft.js` fills and sends it.
fn review(view: &View, offers_variants: bool, start: Option<&Configuration>) -> Markup {
    let own = words::of(view);
    html! {
        dialog #review aria-labelledby="review-h" data-kept {
            form data-api="POST v1/cs/configs" {
                div { h2 #review-h tabindex="-1" { (own.review_title) } p.soft.long #reviewed {} }
                p.note.bad #conflict hidden {}
                p.note #broken hidden {}
                p.note.bad #risks hidden {}
                @if offers_variants { (audience(view, start.and_then(|start| start.content.rule()))) }
                div.fields {}
                div.diff {}
                p.note.bad role="alert" hidden {}
                menu { button type="button" data-closes { (view.words.cancel) } button.main { (own.publish) } }
            }
        }
    }
}

/// Draws the fields that say who gets the text. The script shows those of the chosen kind of rule.
fn audience(view: &View, start: Option<Rule<'_>>) -> Markup {
    let own = words::of(view);
    let (chosen, name, priority) = match start {
        None => ("", "canary", 0),
        Some(Rule::Addresses(_)) => ("beta", "canary", 0),
        Some(Rule::Tag(_)) => ("tag", "canary", 0),
        Some(Rule::Labels { name, priority, .. }) => ("labels", name, priority),
    };
    let kinds = [("", own.everybody), ("labels", own.by_labels), ("tag", own.by_tag), ("beta", own.by_addresses)];
    let kinds = html! {
        select name="audience" { @for (kind, title) in kinds { option value=(kind) selected[kind == chosen] { (title) } } }
    };
    let rule = |kind: &str, name: &str, example: &str| {
        let value = start.filter(|_| kind == chosen).map(Rule::text);
        html! { input name=(name) value=[value] placeholder=(example) required autocomplete="off"; }
    };
    html! {
        (field(own.publish_for, kinds, if start.is_some() { own.promotion_hint } else { "" }))
        div data-audience="labels" hidden {
            (field(own.rule, rule("labels", detail::EXPRESSION, "nacos.config.gray.label=canary"), own.rule_hint))
            div.details {
                (field(own.variant_name, html! { input name=(detail::VARIANT) value=(name) required autocomplete="off"; }, ""))
                (field(own.priority, html! { input name=(detail::PRIORITY) type="number" value=(priority); }, ""))
            }
        }
        div data-audience="tag" hidden { (field(own.tag, rule("tag", "tag", ""), own.tag_hint)) }
        div data-audience="beta" hidden { (field(own.addresses, rule("beta", detail::BETA_ADDRESSES, ""), own.addresses_hint)) }
        p.note #reach role="status" hidden {}
    }
}
