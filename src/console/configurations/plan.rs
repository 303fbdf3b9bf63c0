//! Draws the dialog that shows a plan and applies it. The script `plan.js` fills it, for imports, clones and undos.

use maud::{Markup, html};

use super::words;
use crate::console::assets::PLAN;
use crate::console::view::View;

/// The call by which the dialogs for imports and clones get their plan.
pub(super) const API: &str = "POST v1/cs/plan";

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
