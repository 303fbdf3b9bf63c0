//! Draws the dialogs that edit, remove and add instances. All rows of the table share these dialogs: the button in a
//! row contains the values of its instance, and the script `console.js` copies them to the fields.

use std::sync::Arc;

use maud::{Markup, html};

use crate::api::instances::lists::Slot;
use crate::api::services::Service;
use crate::console::form::{Dialog, editable_text, field, field_values, hidden, metadata_field, service_fields};
use crate::console::online;
use crate::console::view::View;
use crate::model::weight::MAX_WEIGHT;
use crate::model::{ClusterSettings, HealthChecker, Instance, Metadata};

/// Maximum length in bytes of metadata that users can edit in the console. The page of a service contains the metadata
/// of every instance in its table, so longer metadata would make the page too large.
const MAX_EDITED_BYTES: usize = 4 << 10;

/// Draws the button that opens the dialog for editing an instance. The button contains the values of the instance.
pub(in crate::console) fn button(view: &View, slot: &Slot, instance: &Instance) -> Markup {
    let metadata = instance.metadata.as_ref().map(editable_text).unwrap_or_default();
    let (port, weight) = (slot.port().to_string(), instance.weight.to_string());
    let address = format!("{}:{port}", slot.ip());
    let ephemeral = slot.is_ephemeral().to_string();
    let fields = [
        ("address", &*address),
        ("ip", slot.ip()),
        ("port", &port),
        ("clusterName", slot.cluster()),
        ("ephemeral", &ephemeral),
        ("weight", &weight),
    ];
    let metadata = (metadata.len() <= MAX_EDITED_BYTES).then_some(("metadata", &*metadata));
    html! { button.small type="button" data-opens="edit" data-fills=(field_values(fields.into_iter().chain(metadata))) { (view.words.edit) } }
}

pub(in crate::console) fn dialogs(view: &View, service: &Arc<Service>) -> Markup {
    html! { (edit(view, service)) (remove(view, service)) (add(view, service)) (online::dialog(view)) }
}

/// Draws the hidden form fields that tell the API which instance is meant. When the user opens the dialog for an
/// instance, the script `console.js` fills in its IP address, port and cluster.
fn instance_fields(service: &Service) -> Markup {
    html! {
        (service_fields(service.key()))
        (hidden([("ip", ""), ("port", ""), ("clusterName", ""), ("ephemeral", "")]))
    }
}

fn edit(view: &View, service: &Service) -> Markup {
    let words = view.words;
    let is_unchecked = |settings: &ClusterSettings| settings.checker == HealthChecker::None;
    let has_unchecked = service.clusters().iter().any(|cluster| cluster.settings.as_deref().is_some_and(is_unchecked));
    let health = html! {
        select name="healthy" { option value="" { (words.unchanged) } option value="true" { (words.is_healthy) } option value="false" { (words.unhealthy) } }
    };
    // The script `console.js` disables this field if the metadata are too long to edit. Its placeholder then explains
    // why. While the field is enabled, the style sheet hides the placeholder.
    let metadata = html! { textarea name="metadata" rows="4" spellcheck="false" data-by-key="v1/ns/instance/metadata/batch" placeholder=(words.too_long) {} };
    let fields = html! {
        (instance_fields(service))
        (field(words.weight, html! { input type="number" name="weight" min="0" max=(MAX_WEIGHT) step="any" required; }, words.weight_hint))
        @if has_unchecked { (field(words.state, health, words.health_hint)) }
        (field(words.metadata, metadata, words.metadata_hint))
    };
    let title = html! { (words.edit) " " output name="address" {} };
    let more = html! { button.quiet.start type="button" data-closes data-opens="remove" { (words.remove_more) } };
    Dialog { is_partial: true, more, ..Dialog::new("edit", title, "PATCH v1/ns/instance", fields, words.save) }
        .draw(view)
}

fn remove(view: &View, service: &Service) -> Markup {
    let words = view.words;
    let fields = html! { (instance_fields(service)) p { (words.remove_effect) } };
    let title = html! { (words.remove) " " output name="address" {} };
    Dialog::new("remove", title, "DELETE v1/ns/instance", fields, words.remove).draw(view)
}

fn add(view: &View, service: &Service) -> Markup {
    let words = view.words;
    let fields = html! {
        (service_fields(service.key()))
        (hidden([("ephemeral", "false")]))
        p { (words.add_effect) }
        (field(words.ip, html! { input name="ip" required autocomplete="off"; }, ""))
        (field(words.port, html! { input type="number" name="port" min="0" max="65535" required; }, ""))
        (field(words.cluster, html! { input name="clusterName" placeholder="DEFAULT" autocomplete="off"; }, ""))
        (field(words.weight, html! { input type="number" name="weight" value="1" min="0" max=(MAX_WEIGHT) step="any"; }, words.weight_hint))
        (field(words.metadata, metadata_field(&Metadata::default()), words.lines_hint))
    };
    Dialog::new("add", html! { (words.add_instance) }, "POST v1/ns/instance", fields, words.add).draw(view)
}
