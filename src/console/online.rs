//! Draws the buttons that take instances offline and put them back online. There are buttons for a single row and for
//! all selected rows of a table.
//!
//! A page has only one form for this purpose, with the id `batch`. The checkbox and the button in the row of an
//! instance contain the API parameters that name this instance. The script `console.js` sends the form once for each
//! chosen instance. Before it takes any offline, a dialog asks whether that is a maintenance.

use form_urlencoded::Serializer;
use maud::{Markup, html};

use super::form::{Dialog, field};
use super::view::View;
use super::words::Words;
use crate::api::instances::lists::Slot;
use crate::model::maintenance::MAX_REASON_CHARS;
use crate::model::{Instance, ServiceKey};

/// The checkbox and the button in the row of an instance.
pub(super) struct Toggle {
    /// The API parameters that name the instance, as a query string.
    identity: String,
    /// IP address and port of the instance. Screen readers read this text out for the checkbox that selects the
    /// instance.
    address: String,
    is_enabled: bool,
    is_under_maintenance: bool,
    /// What the warning about the last usable instance calls the service.
    service: String,
    /// The number of usable instances in the service, if this is one of them.
    serves: Option<usize>,
}

impl Toggle {
    /// `usable` is the number of usable instances in the service.
    pub(super) fn new(view: &View, key: &ServiceKey, usable: usize, slot: &Slot, instance: &Instance) -> Self {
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
            is_under_maintenance: slot.is_under_maintenance(),
            service: [&*view.labels.shown(&key.namespace), key.group(), key.plain_name()].join("/"),
            serves: if slot.is_usable() { Some(usable) } else { None },
        }
    }

    /// Draws the cell with the checkbox that selects the row.
    pub(super) fn checkbox(&self) -> Markup {
        html! {
            td { input type="checkbox" name="each" form="batch" value=(self.identity) data-enabled=(self.is_enabled) data-serves=[self.serves]
                data-service=(self.service)                data-maintenance[self.is_under_maintenance] aria-label=(self.address); }
        }
    }

    /// Draws the button that takes the instance offline, or puts it back online if it is offline.
    pub(super) fn button(&self, words: &Words) -> Markup {
        button(words, !self.is_enabled, Some(self))
    }
}

/// Draws the form with the buttons that take all selected instances offline or online. The page hides the buttons while
/// no row is selected.
pub(super) fn form(words: &Words) -> Markup {
    html! {
        form #batch .ticked data-api="PATCH v1/ns/instance" data-undo=(words.undo)
            data-gone=(words.left_meanwhile) {
            (button(words, false, None)) " " (button(words, true, None))
        }
    }
}

/// Draws the dialog that takes the chosen instances offline. The script writes their addresses into its heading, and
/// warns of each service that would lose its last usable instance.
pub(super) fn dialog(view: &View) -> Markup {
    let words = view.words;
    let fields = html! {
        p.note.bad.long data-last hidden { span { (words.none_left) br; b data-services {} } }
        fieldset.choices {
            legend { (words.offline_how_long) }
            label { input type="radio" name="until" value="restart" checked; (words.until_restart) }
            label { input type="radio" name="until" value="online"; (words.until_online) }
        }
        (field(words.reason, html! { input name="reason" maxlength=(MAX_REASON_CHARS) autocomplete="off"; }, words.reason_hint))
    };
    let title = html! { (words.take_offline) " " span data-addresses {} };
    Dialog::new("offline", title, "POST v1/maintenances", fields, words.take_offline).draw(view)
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
            data-serves=[row.and_then(|row| row.serves)] data-service=[row.map(|row| &row.service)]
            data-maintenance[row.is_some_and(|row| row.is_under_maintenance)] { (text) }
    }
}
