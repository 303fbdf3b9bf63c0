//! Draws the clients of all members that listen to a configuration, and whether each has the text that is meant for it.

use maud::{Markup, html};

use super::stored::{Stored, key_in};
use super::words;
use crate::api::configurations::{self, listen::Listening, variants};
use crate::api::survey::Question;
use crate::auth::access::Action;
use crate::console::gaps;
use crate::console::table::{paginate, table};
use crate::console::view::View;
use crate::console::widgets::{Severity, application, number, status};
use crate::console::words::fill;
use crate::model::configuration::Key;
use crate::wire::configuration::rule::IMPLIED_LABELS;

pub(in crate::console) fn question(view: &View) -> Option<Question> {
    let key = key_in(&view.params()).ok()?;
    configurations::may(&view.app, view.admitted().ok()?, Action::Read, &key).then_some(Question::Listeners(key))
}

/// Returns the link to the listeners of a configuration, unless it has no content.
pub(in crate::console) fn href(view: &View, key: &Key) -> Option<String> {
    configurations::exists(&view.app, key).then(|| super::href_of("configuration", key, &[("part", "listeners")]))
}

/// Says how many listeners have the text that is meant for them.
pub(super) fn summary(view: &View) -> Markup {
    let all = view.survey.listeners.len();
    if all == 0 {
        return html! { (view.words.unknown) };
    }
    let current = view.survey.listeners.iter().filter(|(_, one)| one.is_current).count();
    let severity = if current == all { Severity::Good } else { Severity::Warn };
    status(severity, &fill(words::of(view).up_to_date, &[&number(current), &number(all)]))
}

pub(super) fn draw(view: &View, _: &Stored) -> Markup {
    let (words, own) = (view.words, words::of(view));
    let mut all: Vec<_> = view.survey.listeners.iter().collect();
    all.sort_by_key(|(_, one)| one.is_current);
    let (shown, footer) = paginate(view, &all);
    let has_members = view.app.is_member();
    let heads = html! {
        th { (words.address) } th { (words.state) } th { (words.application) } th { (words.client) } th { "MD5" }
        @if has_members { th { (words.connected_to) } }
    };
    let or_dash = |text: &str| html! { @if text.is_empty() { (words.unknown) } @else { (text) } };
    let rows = html! {
        @for (member, one) in shown {
            tr.warn[!one.is_current] {
                td.mono { (one.address) }
                td.state { (state(view, one)) }
                td.long data-label=(words.application) { (application(words, &one.app)) @for (name, value) in one.labels.iter().filter(|(name, _)| !IMPLIED_LABELS.contains(name)) { small { (name) "=" (value) } } }
                td.long { (or_dash(&one.agent)) }
                td.mono.soft data-label="MD5" { (or_dash(&one.md5)) }
                @if has_members { td.mono data-label=(words.connected_to) { (member) } }
            }
        }
    };
    html! {
        section.card.listeners #listeners {
            @if all.is_empty() { div.empty { p { (gaps::nobody(view, own.no_listeners)) } } }
            @else { header { (summary(view)) } (table(heads, rows)) footer { (footer) } }
        }
    }
}

fn state(view: &View, listener: &Listening) -> Markup {
    let own = words::of(view);
    let variant = variants::read_by(&view.app, listener);
    let has_own = variant.map_or_else(|| own.has_newest.to_owned(), |name| fill(own.has_variant, &[&name]));
    match (listener.is_current, listener.md5.is_empty() && !listener.has_hidden_text) {
        (true, true) => status(Severity::Idle, own.has_none),
        (true, false) => status(Severity::Good, &has_own),
        (false, true) => status(Severity::Warn, own.has_none),
        (false, false) => status(Severity::Warn, own.has_other),
    }
}
