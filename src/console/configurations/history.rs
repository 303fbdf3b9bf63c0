//! Draws the history of a configuration, and the differences between two of its versions.
//!
//! As in Nacos, a stored entry has the text *before* an update or a removal. People ask what a change has published, so
//! this page pairs each change with the text that the following entry has kept, or with the current text. Each
//! variant is followed in the same way.

use std::collections::BTreeMap;
use std::sync::Arc;

use maud::{Markup, html};

use super::stored::Stored;
use super::text::{self, Version};
use super::{author, href, key_fields, words};
use crate::api::configurations::change_sets;
use crate::console::form::{Dialog, field_values, hidden};
use crate::console::table::{actions_head, paginate, table};
use crate::console::view::View;
use crate::console::widgets::{DATE_AND_TIME, Severity, badge, size, status, time};
use crate::console::words::fill;
use crate::model::configuration::{Content, Operation, Revision, Signature};

/// The state of a configuration after one change.
struct Step<'a> {
    /// The number of the change. The URL parameters `from` and `to` contain such numbers.
    number: u64,
    /// It is `None` for the text that was there before the oldest entry of the history.
    change: Option<(Operation, &'a Signature)>,
    /// The name of the variant that has changed, unless it was the current text.
    variant: Option<&'a str>,
    /// It is `None` after a removal.
    text: Option<(Version, &'a Content)>,
}

/// Returns the steps of a history, the newest first. `present` has the current text and the variants.
fn steps<'a>(history: &'a [(u64, Arc<Revision>)], present: impl Iterator<Item = &'a Content>) -> Vec<Step<'a>> {
    let version = |content: &Content| if content.variant().is_some() { Version::Variant } else { Version::Current };
    let mut later: BTreeMap<_, _> = present.map(|content| (content.variant(), (version(content), content))).collect();
    let mut steps = Vec::new();
    for (number, revision) in history {
        let (kept, variant) = ((Version::History(*number), &revision.content), revision.content.variant());
        let after = later.remove(&variant);
        let text = match revision.operation {
            Operation::Create => after.or(Some(kept)),
            Operation::Update => after,
            Operation::Remove => None,
        };
        steps.push(Step { number: *number, change: Some((revision.operation, &revision.by)), variant, text });
        later.extend((revision.operation != Operation::Create).then_some((variant, kept)));
    }
    let earlier = later.into_iter().zip(0..);
    steps.extend(earlier.map(|((variant, text), number)| Step { number, change: None, variant, text: Some(text) }));
    steps
}

pub(super) fn draw(view: &View, stored: &Stored) -> Markup {
    let (words, own) = (view.words, words::of(view));
    if stored.history.is_empty() {
        return html! { section.card #history { div.empty { p { (own.no_history) } } } };
    }
    let steps = steps(&stored.history, stored.current.iter().chain(&stored.variants).map(|one| &one.content));
    let params = view.params();
    let place =
        |name| steps.iter().position(|step| params.raw(name).and_then(|raw| raw.parse().ok()) == Some(step.number));
    let to_at = place("to").unwrap_or(0);
    let to = steps.get(to_at);
    // A change is compared with the previous state of the same text, and a new variant with the text for all.
    let previous = |variant| steps.iter().skip(to_at + 1).find(|step| step.variant == variant);
    let usual = || previous(to?.variant).filter(|step| step.text.is_some()).or_else(|| previous(None));
    let from = place("from").map_or_else(usual, |at| steps.get(at));
    let address = |step: Option<&Step<'_>>| {
        step?.text.map(|(version, content)| text::address(view, &stored.key, version, content))
    };
    let (shown, footer) = paginate(view, &steps);
    let heads = html! {
        th.tick { (own.from) } th.tick { (own.to) } th { (own.time) } th { (own.change) } th { (own.published_by) }
        th.num { (own.size) } (actions_head(words))
    };
    let rollbacks = change_sets::rollbacks(&view.app, &stored.key);
    let chosen = [from, to].map(|step| step.map(|step| step.number));
    html! {
        section.card #history {
            (table(heads, html! { @for step in shown { (row(view, stored, step, chosen, rollbacks.contains(&step.number))) } }))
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
        @if stored.may_write { (rollback(view, stored)) }
    }
}

fn name(view: &View, step: Option<&Step<'_>>) -> Markup {
    let own = words::of(view);
    match step.map(|step| step.change) {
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
fn row(view: &View, stored: &Stored, step: &Step<'_>, chosen: [Option<u64>; 2], is_rollback: bool) -> Markup {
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
                    Some((Operation::Create | Operation::Update, _)) if is_rollback => (status(Severity::Warn, own.rolled_back)),
                    Some((one, _)) => (operation(view, one)),
                    None => (words.unknown),
                }
                @if let Some(name) = step.variant { " " (badge(Severity::Warn, name)) }
            }
            td.when { (step.change.map_or_else(|| words.unknown.to_owned(), |(_, by)| author(by))) }
            td.num { (step.text.map_or_else(|| words.unknown.to_owned(), |(_, content)| size(content.text.size() as u64))) }
            td.act {
                @match step.text {
                    Some((Version::Current | Version::Variant, _)) => (badge(Severity::Good, own.is_current)),
                    _ => (rollback_button(view, stored, step, own.roll_back_more)),
                }
            }
        }
    }
}

/// Draws the button that brings back the text of a step, if that is possible.
fn rollback_button(view: &View, stored: &Stored, step: &Step<'_>, label: &str) -> Markup {
    let Some((version @ Version::History(entry), content)) = step.text.filter(|_| stored.may_write) else {
        return html! {};
    };
    let replaced = step.variant.map_or(stored.current.as_deref(), |name| stored.variant(name));
    let replaced_md5 = replaced.map(|one| one.content.text.md5.hex()).unwrap_or_default();
    html! {
        button.small type="button" data-opens="rollback" data-fills=(field_values([("nid", &*entry.to_string()), ("casMd5", &*replaced_md5)]))
            data-restores=(text::address(view, &stored.key, version, content)) { (label) }
    }
}

fn rollback(view: &View, stored: &Stored) -> Markup {
    let (own, key) = (words::of(view), &stored.key);
    // The element `output` makes `console.js` fill the fields with the values of the row.
    let fields = html! {
        (key_fields(key)) (hidden([("nid", ""), ("casMd5", "")])) output hidden {}
        p { (own.roll_back_effect) }
        @if stored.history.iter().any(|(_, one)| one.content.has_references()) { p.note #values-stay { (own.values_stay) } }
        div.diff data-kept data-before=[text::current_address(view, stored)] {}
    };
    let title = html! { (fill(own.roll_back_one, &[&key.data_id()])) };
    let dialog = Dialog::new("rollback", title, "POST v1/cs/history/rollback", fields, own.roll_back);
    Dialog { then: Some(href(view, "configuration", key, &[("part", "history")])), ..dialog }.draw(view)
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::model::Metadata;
    use crate::model::configuration::{Kind, Text};

    /// Returns a content that is recognized by the size of its text.
    fn content(size: usize) -> Content {
        Content { text: Text::of(&vec![b'x'; size]), kind: Kind::Text, details: Metadata::default() }
    }

    #[test]
    fn each_change_is_paired_with_the_text_that_it_published() {
        let by = Signature { time_us: 1, user: None, address: [127, 0, 0, 1].into() };
        let entry = |(number, operation, size)| {
            (number, Arc::new(Revision { operation, content: content(size), by: by.clone() }))
        };
        let history = [
            (9, Operation::Update, 3),
            (8, Operation::Create, 3),
            (7, Operation::Remove, 2),
            (6, Operation::Update, 1),
        ];
        let (history, current) = (history.map(entry), content(4));
        let steps = steps(&history, [&current].into_iter());
        let texts: Vec<_> =
            steps.iter().map(|step| step.text.map(|(version, one)| (version, one.text.size()))).collect();
        let kept = |number, size| Some((Version::History(number), size));
        assert_eq!(texts, [Some((Version::Current, 4)), kept(9, 3), None, kept(7, 2), kept(6, 1)]);
    }
}
