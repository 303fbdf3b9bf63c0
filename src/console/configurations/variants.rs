//! Draws the variants of a configuration, which some clients read instead of the current text.

use maud::{Markup, html};

use super::stored::Stored;
use super::{author, guarded_fields, href, plan, text, words};
use crate::api::configurations::variants;
use crate::api::configurations::versions::Place;
use crate::console::form::hidden;
use crate::console::table::{actions_head, table};
use crate::console::view::View;
use crate::console::widgets::{DATE_AND_TIME, Severity, element_id, number, status, time};
use crate::console::words::fill;
use crate::model::configuration::variant::Rule;
use crate::model::configuration::{Configuration, detail};

/// The name of the tab in the address of the page.
pub(super) const PART: &str = "variants";

fn name(variant: &Configuration) -> &str {
    variant.content.variant().unwrap_or_default()
}

fn link(view: &View, stored: &Stored, variant: &Configuration) -> Markup {
    html! { a href=(href(view, "configuration", &stored.key, &[("part", PART), ("variant", name(variant))])) { (name(variant)) } }
}

/// Says that there are variants, because a publication for all doesn't reach their clients.
pub(super) fn notice(view: &View, stored: &Stored) -> Markup {
    html! {
        @if !stored.variants.is_empty() {
            p.note #variants-running { span.long {
                (words::of(view).variants_running)
                @for variant in &stored.variants { " " (link(view, stored, variant)) }
            } }
        }
    }
}

/// Draws all variants in the order in which their rules are tried, and the text of the one that the address names.
pub(super) fn draw(view: &View, stored: &Stored) -> Markup {
    let (words, own, key) = (view.words, words::of(view), &stored.key);
    let chosen = view.params().raw("variant").and_then(|name| stored.variant(name));
    let Some(chosen) = chosen.or(stored.variants.first().map(|first| &**first)) else { return html! {} };
    let heads = html! {
        th { (own.variant) } th { (own.audience) } th { (own.listeners) } th { (own.published) } (actions_head(words))
    };
    let after = text::address(view, key, Place::Variant, &chosen.content);
    html! {
        section.card #variants {
            (table(heads, html! { @for variant in &stored.variants { (row(view, stored, variant)) } }))
            @if stored.may_write { footer { span.long { (own.variant_effects) } } }
        }
        section.card #variant-differences {
            header { h2.long { (fill(own.variant_differences, &[&name(chosen)])) } }
            div.diff data-kept data-before=[text::current_address(view, stored)] data-after=(after) {}
        }
        section.card #variant-text {
            header { h2.long { (fill(own.variant_text, &[&name(chosen)])) } }
            (text::viewer(view, key, Place::Variant, &chosen.content))
        }
    }
}

fn row(view: &View, stored: &Stored, variant: &Configuration) -> Markup {
    let (own, key) = (words::of(view), &stored.key);
    let named = (detail::VARIANT, name(variant));
    let promotion = plan::Change {
        address: plan::address("v1/cs/variants/promote", key, named),
        title: fill(own.promote_one, &[&name(variant)]),
        action: own.promote,
        then: None,
    };
    html! {
        tr id=(element_id(&["variant", name(variant)])) {
            td.long { (link(view, stored, variant)) }
            td.long { @if let Some(rule) = variant.content.rule() { (audience(view, rule)) } }
            td.state data-label=(own.listeners) { (readers(view, variant)) }
            td.when { (time(variant.modified.time_ms(), DATE_AND_TIME)) small { (author(&variant.modified)) } }
            td.act { @if stored.may_write { div.row {
                a.button.small href=(href(view, "editor", key, &[("start", name(variant))])) { (view.words.edit) }
                form data-api="DELETE v1/cs/variants" { (guarded_fields(stored)) (hidden([named])) button.small { (own.end_variant) } }
                (promotion.button(own.promote_more))
            } } }
        }
    }
}

fn audience(view: &View, rule: Rule<'_>) -> Markup {
    let own = words::of(view);
    html! {
        code { (rule.text()) }
        small { @match rule {
            Rule::Addresses(_) => (own.by_addresses),
            Rule::Tag(_) => (own.by_tag),
            Rule::Labels { priority, .. } => { (own.by_labels) " · " (own.priority) " " (priority) },
        } }
    }
}

/// Says how many listeners are meant to read a variant, and how many of them have it.
fn readers(view: &View, variant: &Configuration) -> Markup {
    let all = view.survey.listeners.iter().map(|(_, one)| one);
    let meant: Vec<_> = all.filter(|one| variants::read_by(&view.app, one).as_deref() == Some(name(variant))).collect();
    if meant.is_empty() {
        return status(Severity::Idle, words::of(view).reaches_nobody);
    }
    let have = meant.iter().filter(|one| one.has_newest(&view.app)).count();
    let severity = if have == meant.len() { Severity::Good } else { Severity::Warn };
    status(severity, &fill(words::of(view).up_to_date, &[&number(have), &number(meant.len())]))
}
