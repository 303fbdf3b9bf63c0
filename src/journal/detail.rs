//! Writes the detail of an entry, which names the fields that have changed, such as `weight: 1 → 0.2`.

use std::cmp::Ordering;

use crate::error::shortened;

/// A detail is cut off after this many characters, and each value in it after a quarter of them.
const MAX_CHARS: usize = 400;
/// Fields with these names are said to have changed, but their values are not shown.
const HIDDEN: [&str; 2] = ["password", "headers"];

/// A detail that is being written.
#[derive(Default)]
pub(super) struct Detail(String);

impl Detail {
    /// Adds the fields that differ between two lists, each in the order of its names. `prefix` goes before each name.
    pub(super) fn compare(&mut self, prefix: &str, before: &[(&str, &str)], after: &[(&str, &str)]) {
        let (mut before, mut after) = (before.iter().peekable(), after.iter().peekable());
        loop {
            let order = before.peek().zip(after.peek()).map_or(Ordering::Equal, |(old, new)| old.0.cmp(new.0));
            let old = before.next_if(|_| order.is_le());
            let new = after.next_if(|_| order.is_ge());
            let Some((name, _)) = old.or(new) else { return };
            if old != new {
                self.add([prefix, name], old.map(|(_, value)| *value), new.map(|(_, value)| *value));
            }
        }
    }

    /// Adds a field that has changed. Its `name` has a prefix, and a value is `None` if the field is missing.
    pub(super) fn add(&mut self, name: [&str; 2], old: Option<&str>, new: Option<&str>) {
        let text = &mut self.0;
        // However wide its characters are, such a text is cut off anyway.
        if text.len() > MAX_CHARS * char::MAX.len_utf8() {
            return;
        }
        text.reserve(64);
        if !text.is_empty() {
            text.push_str(", ");
        }
        text.extend(name);
        if matches!(name, ["", plain] if HIDDEN.contains(&plain)) {
            return;
        }
        text.push_str(": ");
        if let Some(old) = old {
            text.extend(shortened(old, MAX_CHARS / 4));
            text.push_str(" → ");
        }
        text.extend(shortened(new.unwrap_or("–"), MAX_CHARS / 4));
    }

    pub(super) fn finish(self) -> String {
        if self.0.len() <= MAX_CHARS { self.0 } else { shortened(&self.0, MAX_CHARS).concat() }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn detail(prefix: &str, before: &[(&str, &str)], after: &[(&str, &str)]) -> String {
        let mut detail = Detail::default();
        detail.compare(prefix, before, after);
        detail.finish()
    }

    #[test]
    fn each_field_that_differs_is_named_in_order() {
        let before = [("a", "1"), ("b", "2"), ("d", "4"), ("password", "x"), ("z", "9")];
        let after = [("b", "2"), ("c", "3"), ("d", "5"), ("password", "y")];
        assert_eq!(detail("", &before, &after), "a: 1 → –, c: 3, d: 4 → 5, password, z: 9 → –");
        assert_eq!(detail("m.", &[], &after[2..]), "m.d: 5, m.password: y");
        assert_eq!(detail("", &before, &before), "");
    }

    #[test]
    fn long_values_and_details_are_cut_between_characters() {
        let (long, names) = ("🙂".repeat(101), Vec::from_iter((1_000..9_000).map(|number| number.to_string())));
        assert_eq!(detail("", &[], &[("a", &long)]), format!("a: {}…", "🙂".repeat(100)));
        let many = detail("", &[], &Vec::from_iter(names.iter().map(|name| (&**name, &*long))));
        assert!(many.chars().count() == MAX_CHARS + 1 && many.ends_with('…'), "{many}");
    }
}
