//! Draws what operators have set on top of a client's registration, and the button that resets it.

use maud::{Markup, html};

use crate::console::form::{Dialog, hidden, service_fields};
use crate::console::table::table;
use crate::console::view::View;
use crate::console::words::Words;
use crate::model::parts::{Field, Value};
use crate::model::{Instance, InstanceKey};

pub(super) fn draw(view: &View, key: &InstanceKey, instance: &Instance) -> Markup {
    let (words, overridden) = (view.words, instance.overridden());
    if overridden.is_empty() {
        return html! {};
    }
    let heads = html! { th { (words.overridden_field) } th { (words.operators_value) } th { (words.clients_value) } };
    let rows = html! {
        @for (field, set, registered) in &overridden {
            tr { td.long { (name(words, field)) } td data-label=(words.operators_value) { (value(words, set)) } td data-label=(words.clients_value) { (value(words, registered)) } }
        }
    };
    html! {
        section.card #overrides {
            header { h2 { (words.overrides) } @if view.may_write() { div.end { (reset(view, key)) } } }
            (table(heads, rows))
        }
    }
}

fn name(words: &Words, field: &Field) -> Markup {
    html! {
        @match field {
            Field::Weight => (words.weight),
            Field::Enabled => (words.field_enabled),
            Field::Healthy => (words.field_healthy),
            Field::App => (words.application),
            Field::Key(key) => { (words.metadata) " " code { (key) } },
        }
    }
}

fn value(words: &Words, value: &Value) -> Markup {
    html! {
        @match value {
            Value::Number(number) => (number),
            Value::Flag(true) => (words.flag_on),
            Value::Flag(false) => (words.flag_off),
            Value::Text(text) => { code.verbatim { (text) } },
            Value::Absent => { span.soft { (words.absent) } },
        }
    }
}

fn reset(view: &View, key: &InstanceKey) -> Markup {
    let (words, port) = (view.words, key.port.to_string());
    let fields = html! {
        (service_fields(&key.service))
        (hidden([("ip", &*key.ip), ("port", &*port), ("clusterName", &*key.cluster)]))
        p { (words.reset_override_effect) }
    };
    let title = html! { (words.reset_override) " " (key.ip) ":" (port) };
    html! {
        button.small type="button" data-opens="reset" { (words.reset_override_more) }
        (Dialog::new("reset", title, "DELETE v1/ns/instance/override", fields, words.reset_override).draw(view))
    }
}
