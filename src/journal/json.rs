//! Writes the JSON that every change of an instance needs: its look, and its steps in the backlog.
//!
//! serde reads these texts. It could write them too, but it searches every name of a field for characters to escape,
//! which takes three times the instructions (`nacre bench --only instructions`).

use serde::Serialize;

/// A JSON text that is being written. Each method appends to it.
pub(super) struct Json(Vec<u8>);

impl Json {
    pub(super) fn with_capacity(bytes: usize) -> Self {
        Self(Vec::with_capacity(bytes))
    }

    /// Appends text that is JSON already, such as punctuation and the names of fields.
    #[inline(always)]
    pub(super) fn raw(&mut self, json: &str) -> &mut Self {
        self.0.extend_from_slice(json.as_bytes());
        self
    }

    pub(super) fn value(&mut self, value: &(impl Serialize + ?Sized)) -> &mut Self {
        // Writing to memory can't fail, and the journal has no map whose keys are not texts.
        let _ = serde_json::to_writer(&mut self.0, value);
        self
    }

    pub(super) fn text(&mut self, text: &str) -> &mut Self {
        let is_plain = text.bytes().all(|byte| byte > b'"' && byte != b'\\');
        if is_plain { self.raw("\"").raw(text).raw("\"") } else { self.value(text) }
    }

    pub(super) fn optional(&mut self, text: Option<&str>) -> &mut Self {
        match text {
            Some(text) => self.text(text),
            None => self.raw("null"),
        }
    }

    /// Lets `write` append each item, and puts a comma between two of them.
    pub(super) fn separated<T>(&mut self, items: impl Iterator<Item = T>, write: impl Fn(T, &mut Self)) -> &mut Self {
        for (index, item) in items.enumerate() {
            if index > 0 {
                self.raw(",");
            }
            write(item, self);
        }
        self
    }

    pub(super) fn into_bytes(self) -> Vec<u8> {
        self.0
    }
}
