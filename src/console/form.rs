//! Draws the forms by which users of the console change something. The script `console.js` sends them to the HTTP API,
//! so all rules of the API apply. When the API refuses a change, the form shows the error message.
//!
//! Attributes tell the script how to send a form. `data-api` contains the method and the path of the call. A field
//! whose name has a dot, such as `healthChecker.type`, becomes a member of a JSON object. The lines `name=value` of a
//! text area with `data-lines` become a JSON object too. An empty field with `data-random` is sent as a UUID that stays
//! the same while its dialog is open. With `data-changed`, the script sends only the fields that the user has changed,
//! so that two people who edit the same instance do not undo each other's changes. For the same reason, only the
//! changed and removed keys of a text area with `data-by-key` are sent, to the path in this attribute. Before a dialog
//! replaces or deletes something, the script fetches the page again, and asks once more if a field or a warning
//! (`output.note`) has another stored value by now.

use maud::{Markup, html};

use super::view::View;
use crate::model::{Metadata, ServiceKey};
use crate::wire::json;
use crate::wire::metadata::write_map;

/// A dialog with a form that calls the API.
pub(super) struct Dialog<'a> {
    /// The id of the dialog's HTML element. A button with this id in its attribute `data-opens` opens the dialog.
    pub(super) id: &'a str,
    pub(super) title: Markup,
    /// The HTTP method and path of the API call, such as `PATCH v1/ns/instance`.
    pub(super) api: &'a str,
    pub(super) fields: Markup,
    /// The text of the button that sends the form.
    pub(super) action: &'a str,
    /// True if only the fields that the user has changed are sent.
    pub(super) is_partial: bool,
    /// The address of the page that opens after the API call of this form has succeeded. If it is `None`, the current
    /// page stays open.
    pub(super) then: Option<String>,
    /// Names of form fields, separated by blanks. Their values become URL parameters of the page that opens after the
    /// API call (see `then`). For example, the form for a new service opens the page of this service, whose URL
    /// contains the service's name.
    pub(super) carries: &'static str,
    /// Additional buttons of the dialog, to the left of the button "Cancel".
    pub(super) more: Markup,
}

impl<'a> Dialog<'a> {
    pub(super) fn new(id: &'a str, title: Markup, api: &'a str, fields: Markup, action: &'a str) -> Self {
        Dialog { id, title, api, fields, action, is_partial: false, then: None, carries: "", more: html! {} }
    }

    pub(super) fn draw(&self, view: &View) -> Markup {
        let heading = format!("{}-h", self.id);
        // The class `risk` makes the button red, because the call deletes something.
        let class = if self.api.starts_with("DELETE") { "risk" } else { "main" };
        html! {
            dialog id=(self.id) aria-labelledby=(heading) {
                form data-api=(self.api) data-then=[&self.then] data-carries=(self.carries) data-changed[self.is_partial] {
                    h2.long id=(heading) { (self.title) }
                    (self.fields)
                    p.note.bad.verbatim role="alert" hidden {}
                    menu {
                        (self.more)
                        button type="button" data-closes { (view.words.cancel) }
                        button.(class) { (self.action) }
                    }
                }
            }
        }
    }
}

/// Returns a JSON object with names of form fields and their values, for the attribute `data-fills` of a button. The
/// button opens a dialog, and the script `console.js` copies the values into the fields of the dialog. In this way, one
/// dialog can serve all rows of a table.
pub(super) fn field_values<'a>(values: impl IntoIterator<Item = (&'a str, &'a str)>) -> String {
    let mut object = vec![b'{'];
    json::separated(values, &mut object, |(name, value), out| {
        json::string(name, out);
        out.push(b':');
        json::string(value, out);
    });
    object.push(b'}');
    String::from_utf8_lossy(&object).into_owned()
}

/// Draws a label with its control. `hint` explains the control in a sentence and may be empty.
pub(super) fn field(label: &str, control: Markup, hint: &str) -> Markup {
    html! { label.field { span { (label) } (control) @if !hint.is_empty() { small { (hint) } } } }
}

/// Draws hidden fields with these names and values.
pub(super) fn hidden<'a>(fields: impl IntoIterator<Item = (&'a str, &'a str)>) -> Markup {
    html! { @for (name, value) in fields { input type="hidden" name=(name) value=(value); } }
}

/// Draws hidden fields with the namespace and the name of a service. The API needs them to find the service.
pub(super) fn service_fields(key: &ServiceKey) -> Markup {
    hidden([("namespaceId", &*key.namespace), ("serviceName", &*key.name)])
}

/// Draws a text area in which the user edits metadata as lines `name=value`.
pub(super) fn metadata_field(metadata: &Metadata) -> Markup {
    html! { textarea name="metadata" rows="4" spellcheck="false" data-lines { (editable_text(metadata)) } }
}

/// Formats metadata as lines `name=value`, which the user can edit. Some metadata don't fit into such lines, for
/// example values with line breaks. In this case, all metadata are formatted as a JSON object.
pub(super) fn editable_text(metadata: &Metadata) -> String {
    let is_plain = |text: &str| text.trim() == text && !text.contains(['\n', '\r']);
    let fits = |(name, value): (&str, &str)| {
        is_plain(name) && is_plain(value) && !name.is_empty() && !name.contains('=') && !name.starts_with('{')
    };
    if metadata.iter().all(fits) {
        return metadata.iter().map(|(name, value)| format!("{name}={value}\n")).collect();
    }
    let mut object = Vec::new();
    write_map(metadata, &mut object);
    String::from_utf8_lossy(&object).into_owned()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn metadata_are_lines_unless_those_would_lose_something() {
        let text = |name: &str, value: &str| editable_text(&[(name, value), ("zone", "a")].into_iter().collect());
        assert_eq!(text("formula", "a=b"), "formula=a=b\nzone=a\n");
        assert_eq!(text("a=b", "c"), r#"{"a=b":"c","zone":"a"}"#);
        assert_eq!(text("n", "l1\nl2"), r#"{"n":"l1\nl2","zone":"a"}"#);
        assert_eq!(text("n", " x"), r#"{"n":" x","zone":"a"}"#);
    }
}
