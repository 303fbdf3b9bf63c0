//! Draws the pages about configurations: their list, the comparison of two namespaces, the change sets, the values, the
//! page of one configuration, and the editor.
//!
//! A page never contains a text. A text may have 8 MiB, which is too much for a refresh every two seconds, and HTML can't
//! carry every character. A page names the text instead, and the script `texts.js` fetches it as JSON.
//!
//! ```text
//!  page -> texts.js -> GET configuration-text -> editor.js (CodeMirror), worker.js (differences)
//!       -> draft.js -> POST v1/cs/syntax, and the publication
//!       -> plan.js  -> the plan of an import, a clone, an undo, a rollback or a promotion, and then that change
//! ```
//!
//! Each change names the version of what the user has seen, so it does what its dialog has shown, or nothing.
//!
//! The differences on a page are computed in the browser, so no text can make a refresh a burden for the node. The
//! libraries are two bundles in `libraries/`, which the browser only loads when it needs them.
//!
//! The routes of these pages only require a login. The use cases of [`crate::api::configurations`] check the rights for
//! each key.

mod change_sets;
mod compare;
pub(super) mod contents;
pub(super) mod editor;
pub(super) mod found;
mod history;
pub(super) mod list;
pub(super) mod listeners;
pub(super) mod one;
mod plan;
pub(super) mod stored;
pub(super) mod text;
mod transfer;
mod values;
mod variants;
mod words;

use maud::{Markup, html};

use super::assets::{CODEMIRROR, DRAFT, EDITOR, PARSERS, TEXTS, WORKER};
use super::form::{Dialog, hidden};
use super::view::{View, in_namespace};
use super::widgets::{number, size};
use super::words::fill;
use super::{Content, Status, messages};
use crate::api;
use crate::auth::access::ADMIN;
use crate::error::Error;
use crate::model::Durability;
use crate::model::configuration::{Key, Signature};
use stored::Stored;

/// The paths of the pages about configurations.
pub(super) const PAGES: [&str; 3] = ["configurations", "configuration", "editor"];

/// Draws the element that loads `texts.js` and tells it the addresses of the other scripts, if the page needs it.
pub(super) fn script(view: &View) -> Markup {
    html! {
        @if PAGES.contains(&view.page) {
            script #texts type="module" src=(TEXTS.link()) data-editor=(EDITOR.link()) data-worker=(WORKER.link())
                data-codemirror=(CODEMIRROR.link()) data-parsers=(PARSERS.link())
                data-words=(words::of_script(view)) data-phrases=(words::of_codemirror(view)) {}
            @if view.page == "editor" { script type="module" src=(DRAFT.link()) {} } @else { (plan::dialog(view)) }
        }
    }
}

/// Draws the warnings that configurations may have been lost, or will be lost by a restart. The first one is on every
/// page, because it lasts until an operator acts.
pub(super) fn warnings(view: &View) -> Markup {
    let own = words::of(view);
    let is_relevant =
        PAGES.contains(&view.page) || (view.page == "./" && api::configurations::usage(&view.app).current > 0);
    let effect = html! { p { (own.end_doubt_effect) } };
    html! {
        @if api::configurations::has_doubt(&view.app) {
            p.note.bad #doubt {
                span { b { (own.doubt) } " " (own.doubt_effect) }
                @if view.may(ADMIN) { button.small type="button" data-opens="end-doubt" { (own.end_doubt_more) } }
            }
            @if view.may(ADMIN) {
                (Dialog::new("end-doubt", html! { (own.end_doubt) }, "DELETE v1/cs/doubt", effect, own.confirm).draw(view))
            }
        }
        @if is_relevant && view.app.store_settings.durability == Durability::Off {
            p.note #not-kept {
                span { b { (own.not_kept) } " " (own.not_kept_effect) " " code { "nacre.store.durability=synced" } }
            }
        }
    }
}

/// Draws the tile of the overview, which counts the configurations of the namespaces in which the user has a right.
pub(super) fn tile(view: &View) -> Markup {
    let (own, usage) = (words::of(view), api::configurations::usage(&view.app));
    let sight = view.sight();
    let count = if sight.has_all() { usage.current } else { sight.with_configurations().values().sum() };
    html! {
        section.card.tile {
            h2 { (own.tile) @if sight.has_all() { " " small { (fill(own.stored_size, &[&size(usage.bytes as u64)])) } } }
            strong { (number(count)) }
            p { a href=(view.href("configurations", &[])) { (own.open_list) } }
        }
    }
}

/// Returns a link to a page about the configuration `key`.
fn href(view: &View, page: &str, key: &Key, more: &[(&str, &str)]) -> String {
    view.href(page, &[&[("dataId", key.data_id()), ("group", key.group())], more].concat())
}

/// Like [`href`], for a key that may be in another namespace than the open page.
fn href_of(page: &str, key: &Key, more: &[(&str, &str)]) -> String {
    in_namespace(key.namespace(), page, &[&[("dataId", key.data_id()), ("group", key.group())], more].concat())
}

/// Draws the hidden fields by which the API finds a configuration.
fn key_fields(key: &Key) -> Markup {
    hidden([("tenant", key.namespace()), ("group", key.group()), ("dataId", key.data_id())])
}

/// Draws the hidden fields of a change that is refused if the configuration is no longer as the page shows it.
fn guarded_fields(stored: &Stored) -> Markup {
    html! { (key_fields(&stored.key)) (hidden([("seen", &*stored.seen.to_string())])) }
}

fn breadcrumbs(view: &View, group: Option<&str>) -> Markup {
    html! {
        p.crumbs.long {
            a href=(view.href("configurations", &[])) { (view.words.configurations) }
            @if let Some(group) = group { " / " (group) }
        }
    }
}

/// Names who has made a change: the user and the address, or only the address if there was no login.
fn author(by: &Signature) -> String {
    let address = by.address.to_canonical();
    by.user.as_ref().map_or_else(|| address.to_string(), |user| format!("{user} · {address}"))
}

/// Draws the page that says why a configuration can't be shown.
fn refusal(view: &View, error: &Error) -> Content {
    let own = words::of(view);
    let title = match error {
        Error::Denied(_) => return super::login::not_allowed(view),
        Error::Input(_) | Error::Refused(_) => own.no_such,
        _ => own.unavailable,
    };
    absent(view, title, &messages::explain(view, error.message()))
}

fn absent(view: &View, title: &str, reason: &str) -> Content {
    let main = html! {
        div.head { div { (breadcrumbs(view, None)) h1 { (title) } } }
        section.card { div.empty { h2.long { (view.params().optional("dataId", "")) } p.long { (reason) } } }
    };
    Content { title: title.to_owned(), main, status: Status::Missing }
}
