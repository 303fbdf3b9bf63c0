//! Draws the dialog that shows a plan and applies it. The script `plan.js` fills it, for imports, clones, undos,
//! rollbacks and promotions.

use form_urlencoded::Serializer;
use maud::{Markup, html};

use super::words;
use crate::console::assets::PLAN;
use crate::console::view::View;
use crate::model::configuration::Key;

/// The call by which the dialogs for imports and clones get their plan.
pub(super) const API: &str = "POST v1/cs/plan";

/// A change of one configuration, whose plan the dialog shows first.
pub(super) struct Change {
    /// At this address of the API, `GET` answers with the plan, and `POST` carries it out.
    pub(super) address: String,
    pub(super) title: String,
    /// The text of the button that confirms the plan.
    pub(super) action: &'static str,
    /// The address that the page has afterwards, unless it stays.
    pub(super) then: Option<String>,
}

impl Change {
    /// Draws the button that opens the dialog.
    pub(super) fn button(&self, label: &str) -> Markup {
        html! {
            button.small type="button" data-plans=(self.address) data-title=(self.title) data-action=(self.action)
                data-then=[&self.then] { (label) }
        }
    }
}

/// Returns the address of a route for a configuration, with one `more` parameter.
pub(super) fn address(path: &str, key: &Key, more: (&str, &str)) -> String {
    let params = [("tenant", key.namespace()), ("group", key.group()), ("dataId", key.data_id()), more];
    format!("{path}?{}", Serializer::new(String::new()).extend_pairs(params).finish())
}

/// The dialog stands outside of the content of the page, so no refresh changes it.
pub(super) fn dialog(view: &View) -> Markup {
    let own = words::of(view);
    html! {
        script type="module" src=(PLAN.link()) {}
        dialog #plan aria-labelledby="plan-h" {
            form {
                h2.long #plan-h tabindex="-1" {}
                p.note.bad.verbatim role="alert" hidden {}
                div.summary role="status" {}
                label { input type="checkbox" name="keepExisting"; " " (own.keep_existing) }
                label { input type="checkbox" name="force"; " " (own.force) }
                div.entries {}
                menu {
                    input name="message" autocomplete="off" aria-label=(own.message_optional) placeholder=(own.message_optional);
                    button type="button" data-closes { (view.words.cancel) }
                    button.main { (own.apply) }
                }
            }
        }
    }
}
