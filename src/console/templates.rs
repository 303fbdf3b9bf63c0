//! Fills the places in the texts of the console, and translates finished texts of the node by templates.
//!
//! In a template for a finished text, `{}` is a value that stays as it is, and `{~}` is a text that is translated in turn.
//! The first template that matches counts.

use std::fmt::Display;

use crate::model::plural;

/// Texts are translated down to this depth, because a user's text in a message can have any number of parts.
const MAX_DEPTH: usize = 24;

/// Templates, each with the text that takes its place.
pub(super) type Table<'a> = &'a [(&'a str, &'a str)];

/// Replaces each `{}` in `text` by the next value. When a translation needs the values in another order, it contains
/// their indexes, such as `{1}`. `{row|rows}` takes the form that fits the value before it, or else the first value.
pub(super) fn fill(text: &str, values: &[&dyn Display]) -> String {
    let mut filled = String::new();
    let (mut rest, mut next) = (text, 0_usize);
    while let Some((before, (place, after))) =
        rest.split_once('{').and_then(|(before, from)| Some((before, from.split_once('}')?)))
    {
        filled.push_str(before);
        if let Some((one, many)) = place.split_once('|') {
            let is_one = values.get(next.saturating_sub(1)).is_some_and(plural::is_one);
            filled.push_str(if is_one { one } else { many });
            rest = after;
            continue;
        }
        let at = place.parse().unwrap_or(next);
        if let Some(value) = values.get(at) {
            filled.push_str(&value.to_string());
        }
        (rest, next) = (after, next + 1);
    }
    filled + rest
}

/// Translates `text`. What no template matches stays as it is.
pub(super) fn translate(table: Table<'_>, text: &str) -> String {
    translate_to_depth(table, text, MAX_DEPTH)
}

/// Returns the text that takes the place of the first template that matches `text`.
pub(super) fn target_of<'t>(table: Table<'t>, text: &str) -> Option<&'t str> {
    table.iter().find(|(template, _)| places(template, text).is_some()).map(|(_, target)| *target)
}

fn translate_to_depth(table: Table<'_>, text: &str, depth: usize) -> String {
    let found = table.iter().find_map(|(template, target)| Some((places(template, text)?, target)));
    let Some((places, target)) = found else { return text.to_owned() };
    let value = |(mark, value): (&str, &str)| {
        if mark == "~" && depth > 0 { translate_to_depth(table, value, depth - 1) } else { value.to_owned() }
    };
    let values: Vec<_> = places.into_iter().map(value).collect();
    fill(target, &values.iter().map(|value| value as &dyn Display).collect::<Vec<_>>())
}

/// Returns the mark and the value of each place of a template, if it matches the whole text.
fn places<'a>(template: &'a str, text: &'a str) -> Option<Vec<(&'a str, &'a str)>> {
    let mut parts = template.split('{').peekable();
    let mut rest = text.strip_prefix(parts.next()?)?;
    let mut places = Vec::new();
    while let Some(part) = parts.next() {
        let (mark, literal) = part.split_once('}')?;
        let value;
        (value, rest) =
            if parts.peek().is_some() { rest.split_once(literal)? } else { (rest.strip_suffix(literal)?, "") };
        places.push((mark, value));
    }
    rest.is_empty().then_some(places)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn values_are_inserted_in_order_or_by_index() {
        assert_eq!(fill("{} of {} up", &[&1, &"three"]), "1 of three up");
        assert_eq!(fill("{1} 个中 {0} 个", &[&1, &3]), "3 个中 1 个");
        assert_eq!(fill("{its|all} {} {row|rows} of {} {user|users}", &[&2, &1]), "all 2 rows of 1 user");
        assert_eq!(fill("nothing", &[]), "nothing");
    }

    #[test]
    fn a_text_with_very_many_parts_keeps_them_all() {
        let text = "a; ".repeat(100_000) + "a";
        let translated = translate(&[("a", "b"), ("{~}; {~}", "{}; {}")], &text);
        assert!(translated.starts_with("b; b; ") && translated.ends_with("a; a") && translated.len() == text.len());
    }
}
