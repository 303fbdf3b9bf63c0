//! Draws the comparison of the open namespace with the one in the parameter `with`.
//!
//! The node compares only checksums and details. The script `texts.js` fetches two texts when their row is opened.

use maud::{Markup, html};

use super::{href_of, list, refusal, text, transfer, words};
use crate::api::configurations::browse::{self, Pair};
use crate::api::configurations::search::Found;
use crate::console::table::{choice, filters, paginate, search_field};
use crate::console::view::View;
use crate::console::widgets::{DATE_AND_TIME, Severity, element_id, number, size, status, time};
use crate::console::words::fill;
use crate::console::{Content, landing};
use crate::model::pattern::Part;

pub(super) const PART: &str = "compare";

#[derive(Clone, Copy, PartialEq, Eq)]
enum State {
    Different,
    OnlyHere,
    OnlyThere,
    Equal,
}

impl State {
    const ALL: [Self; 4] = [Self::Different, Self::OnlyHere, Self::OnlyThere, Self::Equal];

    fn of(pair: &Pair) -> Self {
        let (Some((_, here)), Some((_, there))) = (&pair[0], &pair[1]) else {
            return if pair[0].is_some() { Self::OnlyHere } else { Self::OnlyThere };
        };
        let (here, there) = (&here.content, &there.content);
        if here.text == there.text && here.values().eq(there.values()) { Self::Equal } else { Self::Different }
    }

    /// Returns the value of the parameter `state` that selects this state.
    fn name(self) -> &'static str {
        match self {
            Self::Different => "different",
            Self::OnlyHere => "here",
            Self::OnlyThere => "there",
            Self::Equal => "equal",
        }
    }

    fn describe(self, view: &View, other: &str) -> (Severity, String) {
        let own = words::of(view);
        match self {
            Self::Different => (Severity::Warn, own.different.to_owned()),
            Self::OnlyHere => (Severity::Idle, fill(own.only_in, &[&view.namespace_name()])),
            Self::OnlyThere => (Severity::Idle, fill(own.only_in, &[&view.labels.shown(other)])),
            Self::Equal => (Severity::Good, own.equal.to_owned()),
        }
    }
}

pub(super) fn draw(view: &View) -> Content {
    let (words, own, params) = (view.words, words::of(view), view.params());
    let mut others = landing::choices(view);
    others.retain(|(id, _)| *id != view.namespace);
    let other = params.given("with").filter(|id| others.iter().any(|(known, _)| known == id));
    let compared = other.map(|other| browse::compare(&view.app, view.admitted()?, [&view.namespace, other]));
    let (mut pairs, unreadable) = match compared.transpose() {
        Ok(compared) => compared.unwrap_or_default(),
        Err(error) => return refusal(view, &error),
    };
    let part = Part::new(params.optional("dataId", ""));
    pairs.retain(|pair| part.matches_all() || pair.iter().flatten().any(|(key, _)| part.is_in(key.data_id())));
    let may_clone = |other: &&str| transfer::targets(view).iter().any(|(id, _)| id == other);
    let fields = html! {
        select name="with" aria-label=(own.compare_with) {
            option value="" { (own.compare_with) }
            @for (id, name) in &others { option value=(id) selected[Some(&**id) == other] { (name) } }
        }
        (search_field(view, "dataId", 26, own.data_id_contains))
        noscript { button { (words.show) } }
    };
    let main = html! {
        div.head {
            div { h1 { (words.configurations) } p.long { (fill(own.compare_facts, &[&view.namespace_name()])) } }
            @if let Some(other) = other.filter(may_clone) {
                button #clones type="button" data-opens="clone" { (own.clone_all) }
                (transfer::clone_all(view, other))
            }
        }
        (list::tabs(view, PART))
        (filters(view, &["with", "dataId"], fields))
        @if unreadable > 0 { p.note #unreadable { (fill(own.unreadable, &[&number(unreadable)])) } }
        @if let Some(other) = other { (comparison(view, other, &pairs)) }
        @else { section.card { div.empty { p { (own.choose_namespace) } } } }
    };
    Content::new(own.compare, main)
}

fn comparison(view: &View, other: &str, pairs: &[Pair]) -> Markup {
    let (words, params) = (view.words, view.params());
    let mut rows: Vec<(State, &Pair)> = pairs.iter().map(|pair| (State::of(pair), pair)).collect();
    let mut states = vec![("", html! { (words.all) small { (number(rows.len())) } })];
    for state in State::ALL {
        let count = rows.iter().filter(|(one, _)| *one == state).count();
        states.push((state.name(), html! { (state.describe(view, other).1) small { (number(count)) } }));
    }
    let chosen = params.optional("state", "");
    rows.retain(|(state, _)| chosen.is_empty() || state.name() == chosen);
    rows.sort_by_key(|(state, _)| *state as u8);
    let (shown, footer) = paginate(view, &rows);
    html! {
        div.row { (choice(view, words.filter_state, "state", chosen, states)) }
        section.card #comparison {
            @if shown.is_empty() { div.empty { p { (words::of(view).no_match) } } }
            @else {
                div.sides.heads { b.long { (view.namespace_name()) } b.long { (view.labels.shown(other)) } }
                @for (state, pair) in shown { (row(view, pair, state.describe(view, other))) }
                footer { (footer) }
            }
        }
    }
}

fn row(view: &View, pair: &Pair, (severity, state): (Severity, String)) -> Markup {
    let Some((key, _)) = pair.iter().flatten().next() else { return html! {} };
    let [before, after] = pair.each_ref().map(|side| {
        let address = |(key, one): &Found| href_of(text::PATH, key, &[("md5", &one.content.text.md5.hex())]);
        side.as_ref().map(address).unwrap_or_default()
    });
    html! {
        details id=(element_id(&["pair", key.group(), key.data_id()])) {
            summary.sides {
                @for side in pair {
                    span.long { @if side.is_some() { (key.data_id()) " " small { (key.group()) } } @else { span.soft { (view.words.unknown) } } }
                }
                (status(severity, &state))
            }
            div.sides { (facts(view, &pair[0], &pair[1])) (facts(view, &pair[1], &pair[0])) }
            div.diff data-kept data-split data-before=(before) data-after=(after) {}
        }
    }
}

/// Links to one side, and names the fields in which it differs from the `other`.
fn facts(view: &View, side: &Option<Found>, other: &Option<Found>) -> Markup {
    let Some((key, one)) = side else { return html! { span {} } };
    let pairs = other.iter().flat_map(|(_, other)| one.content.values().zip(other.content.values()));
    html! {
        div.long {
            a href=(href_of("configuration", key, &[])) { (fill(words::of(view).open_in, &[&view.labels.shown(key.namespace())])) } " "
            small { (size(one.content.text.size() as u64)) " · " (time(one.modified.time_ms(), DATE_AND_TIME)) }
            @for ((name, value), _) in pairs.filter(|(own, theirs)| own != theirs) { p { b { (words::of_field(view, name)) } " " (if value.is_empty() { view.words.unknown } else { value }) } }
        }
    }
}
