//! Draws the [versions](crate::api::configurations::versions) of a configuration, and the differences between two of
//! them. The URL parameters `from` and `to` have their numbers.

use maud::{Markup, html};

use super::stored::Stored;
use super::{author, href, plan, text, words};
use crate::api::configurations::versions::{Place, Version};
use crate::console::table::{actions_head, paginate, table};
use crate::console::view::View;
use crate::console::widgets::{DATE_AND_TIME, Severity, badge, size, status, time};
use crate::console::words::fill;
use crate::model::configuration::Operation;

pub(super) fn draw(view: &View, stored: &Stored) -> Markup {
    let (words, own) = (view.words, words::of(view));
    if stored.changes() == 0 {
        return html! { section.card #history { div.empty { p { (own.no_history) } } } };
    }
    let steps = &stored.versions;
    let params = view.params();
    let place =
        |name| steps.iter().position(|step| params.raw(name).and_then(|raw| raw.parse().ok()) == Some(step.number));
    let to_at = place("to").unwrap_or(0);
    let to = steps.get(to_at);
    // A change is compared with the previous state of the same text, and a new variant with the text for all.
    let previous = |variant: &Option<String>| steps.iter().skip(to_at + 1).find(|step| step.variant == *variant);
    let usual = || previous(&to?.variant).filter(|step| step.text.is_some()).or_else(|| previous(&None));
    let from = place("from").map_or_else(usual, |at| steps.get(at));
    let address = |step: Option<&Version>| {
        step?.text.as_ref().map(|(place, content)| text::address(view, &stored.key, *place, content))
    };
    let (shown, footer) = paginate(view, steps);
    let heads = html! {
        th.tick { (own.from) } th.tick { (own.to) } th { (own.time) } th { (own.change) } th { (own.published_by) }
        th.num { (own.size) } (actions_head(words))
    };
    let chosen = [from, to].map(|step| step.map(|step| step.number));
    html! {
        section.card #history {
            (table(heads, html! { @for step in shown { (row(view, stored, step, chosen)) } }))
            footer { (footer) }
        }
        section.card #compared {
            header {
                h2 { (own.differences) } span.soft { (name(view, from)) " → " (name(view, to)) }
                @if let Some(from) = from.filter(|from| to.is_some_and(|to| to.variant == from.variant && to.number > from.number)) {
                    span.end { (rollback_button(view, stored, from, own.restore_earlier)) }
                }
            }
            div.diff data-kept data-before=[address(from)] data-after=(address(to).unwrap_or_default()) {}
        }
    }
}

fn name(view: &View, step: Option<&Version>) -> Markup {
    let own = words::of(view);
    match step.map(|step| &step.change) {
        Some(Some((_, by))) => time(by.time_ms(), DATE_AND_TIME),
        Some(None) => html! { (own.earlier) },
        None => html! { (own.nothing) },
    }
}

pub(super) fn operation(view: &View, operation: Operation) -> Markup {
    match operation {
        Operation::Create => status(Severity::Good, view.words.created),
        Operation::Update => status(Severity::Idle, view.words.updated),
        Operation::Remove => status(Severity::Bad, words::of(view).deleted),
    }
}

/// `chosen` has the numbers of the two steps that the page compares.
fn row(view: &View, stored: &Stored, step: &Version, chosen: [Option<u64>; 2]) -> Markup {
    let (words, own, number) = (view.words, words::of(view), step.number.to_string());
    let [from, to] = chosen.map(|number| number.map(|number| number.to_string()).unwrap_or_default());
    let link = |from: &str, to: &str| view.here(&[("from", from), ("to", to)]) + "#compared";
    let pick = |[column, label]: [&str; 2], is_chosen: bool, from: &str, to: &str| {
        html! { td.tick data-label=(column) { a.dot href=(link(from, to)) aria-label=(label) title=(label) aria-current=[is_chosen.then_some("true")] {} } }
    };
    html! {
        tr id={ "change-" (number) } {
            (pick([own.from, own.compare_from], from == number, &number, &to))
            (pick([own.to, own.compare_to], to == number, &from, &number))
            td.when { a href=(link("", &number)) title=(own.show_changes) { (name(view, Some(step))) } }
            td.when {
                @match step.change {
                    _ if step.is_rollback => (status(Severity::Warn, own.rolled_back)),
                    Some((one, _)) => (operation(view, one)),
                    None => (words.unknown),
                }
                @if let Some(name) = &step.variant { " " (badge(Severity::Warn, name)) }
            }
            td.when { (step.change.as_ref().map_or_else(|| words.unknown.to_owned(), |(_, by)| author(by))) }
            td.num { (step.text.as_ref().map_or_else(|| words.unknown.to_owned(), |(_, content)| size(content.text.size() as u64))) }
            td.act {
                @match step.text {
                    Some((Place::Current | Place::Variant, _)) => (badge(Severity::Good, own.is_current)),
                    _ => (rollback_button(view, stored, step, own.roll_back_more)),
                }
            }
        }
    }
}

/// Draws the button that brings back the text of a step, if that is possible.
fn rollback_button(view: &View, stored: &Stored, step: &Version, label: &str) -> Markup {
    if !stored.may_write || !matches!(step.text, Some((Place::History(_), _))) {
        return html! {};
    }
    let own = words::of(view);
    let rollback = plan::Change {
        address: plan::address("v1/cs/history/rollback", &stored.key, ("version", &step.number.to_string())),
        title: fill(own.roll_back_one, &[&stored.key.data_id()]),
        action: own.roll_back,
        then: Some(href(view, "configuration", &stored.key, &[("part", "history")])),
    };
    rollback.button(label)
}

/// Draws the button that brings back a deleted configuration.
pub(super) fn restore_button(view: &View, stored: &Stored) -> Markup {
    let last = stored.versions.iter().find(|step| step.variant.is_none() && step.text.is_some());
    last.map(|last| rollback_button(view, stored, last, words::of(view).restore_more)).unwrap_or_default()
}
