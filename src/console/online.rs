//! Draws the buttons that take instances offline and put them back online. There are buttons for a single row and for
//! all selected rows of a table.
//!
//! A page has only one form for this purpose, with the id `batch`. The checkbox and the button in the row of an
//! instance contain the API parameters that name this instance. The script `console.js` sends the form once for each
//! chosen instance.

use form_urlencoded::Serializer;
use maud::{Markup, html};

use super::words::Words;
use crate::api::instances::lists::Slot;
use crate::model::{Instance, ServiceKey};

/// The checkbox and the button in the row of an instance.
pub(super) struct Toggle {
    /// The API parameters that name the instance, as a query string.
    identity: String,
    /// IP address and port of the instance. Screen readers read this text out for the checkbox that selects the
    /// instance.
    address: String,
    is_enabled: bool,
    /// True if clients use the instance now: it is healthy and online.
    is_serving: bool,
}

impl Toggle {
    pub(super) fn new(key: &ServiceKey, slot: &Slot, instance: &Instance) -> Self {
        let port = slot.port().to_string();
        let identity = [
            ("namespaceId", &*key.namespace),
            ("serviceName", &*key.name),
            ("clusterName", slot.cluster()),
            ("ip", slot.ip()),
            ("port", &port),
        ];
        Self {
            identity: Serializer::new(String::new()).extend_pairs(identity).finish(),
            address: format!("{}:{port}", slot.ip()),
            is_enabled: instance.enabled,
            is_serving: instance.healthy && instance.enabled,
        }
    }

    /// Draws the cell with the checkbox that selects the row.
    pub(super) fn checkbox(&self) -> Markup {
        html! {
            td { input type="checkbox" name="each" form="batch" value=(self.identity) data-enabled=(self.is_enabled) data-serves[self.is_serving] aria-label=(self.address); }
        }
    }

    /// Draws the button that takes the instance offline, or puts it back online if it is offline.
    pub(super) fn button(&self, words: &Words) -> Markup {
        button(words, !self.is_enabled, Some(self))
    }
}

/// Draws the form with the buttons that take all selected instances offline or online. The page hides the buttons while
/// no row is selected.
///
/// The number `serving` says how many instances clients can use now. Before the last one goes offline, the script
/// `console.js` asks for confirmation.
pub(super) fn form(words: &Words, serving: Option<usize>) -> Markup {
    html! {
        form #batch .ticked data-api="PATCH v1/ns/instance" data-serving=[serving] data-last=(words.none_left) data-undo=(words.undo)
            data-gone=(words.left_meanwhile) {
            (button(words, false, None)) " " (button(words, true, None))
        }
    }
}

/// Draws the head of the column of checkboxes, with a checkbox that selects all rows.
pub(super) fn select_all(words: &Words) -> Markup {
    html! { th data-label=(words.select_all) { input type="checkbox" data-switches="all" aria-label=(words.select_all); } }
}

fn button(words: &Words, to_enable: bool, row: Option<&Toggle>) -> Markup {
    let (text, done) =
        if to_enable { (words.put_online, words.put_back_online) } else { (words.take_offline, words.taken_offline) };
    html! {
        button.small form="batch" name="enabled" value=(to_enable) data-said=(done) data-each=[row.map(|row| &row.identity)]
            data-serves[row.is_some_and(|row| row.is_serving)] { (text) }
    }
}
