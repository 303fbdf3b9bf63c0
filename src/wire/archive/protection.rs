//! Works out what the list `ignore` of a manifest means for the files beside it.
//!
//! A mistyped pattern must not cost a key. So each pattern is understood, or refused with its line. If its meaning is in
//! doubt, it still spares the keys that it may mean.

use super::manifest::{self, PATTERN_FORM, Pattern};
use crate::error::Result;
use crate::model::configuration::Key;
use crate::wire::source::patterns::{self, fits};

/// The list `ignore`, as patterns for `DATAID` or `GROUP/DATAID`.
#[derive(Default)]
pub(super) struct Protection {
    /// An apply never writes these keys, and passes over these files without a remark.
    pub(super) unwritten: Vec<String>,
    /// It writes these keys only if the server lacks them.
    pub(super) of_applications: Vec<String>,
    /// It removes none of these.
    pub(super) spared: Vec<String>,
}

impl Protection {
    /// The folder has the files or items `paths`, and is that of one of the `namespaces`.
    pub(super) fn of(list: &[Pattern], paths: &[&str], namespaces: &[&str]) -> Result<Self> {
        let (mut protection, mut searched) = (Self::default(), Vec::new());
        for Pattern { text, line, is_of_application } in list {
            let slashed = text.replace('\\', "/");
            let whole = slashed.trim_start_matches("./");
            let key = whole.rmatch_indices('/').nth(1).and_then(|(at, _)| whole.get(at + 1..)).unwrap_or(whole);
            let outer = whole.strip_suffix(key).unwrap_or_default().trim_end_matches('/');
            let names = if *is_of_application { &mut protection.of_applications } else { &mut protection.unwritten };
            if can_match_key(key) && (outer.is_empty() || namespaces.contains(&outer)) {
                names.push(key.to_owned());
                names.extend((whole != key).then(|| whole.to_owned()));
                protection.spared.push(key.to_owned());
                continue;
            }
            // It may name a file in a subfolder, or one whose name no key can have.
            searched.push(text);
            patterns::check(&searched)?;
            names.push(whole.to_owned());
            let names_file = paths
                .iter()
                .map(|path| path.split_once('/').unwrap_or(("", path)))
                .any(|(group, name)| fits(whole, group, name));
            match (names_file, can_match_key(key)) {
                (true, _) => protection.spared.push(whole.to_owned()),
                (false, true) => protection.spared.push(key.to_owned()),
                (false, false) => return Err(manifest::illegal(*line, PATTERN_FORM)),
            }
        }
        Ok(protection)
    }
}

fn can_match_key(pattern: &str) -> bool {
    let example = pattern.replace('*', "a");
    let (group, data_id) = example.split_once('/').unwrap_or(("a", &example));
    Key::new("", group, data_id).is_ok_and(|key| !key.has_blanks())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_pattern_is_understood_or_refused() {
        let paths = ["G/a", "G/my notes.txt", "backup/G/a", "old dump.sql"];
        // Each pattern has what is not written, and what is spared.
        for (text, expected) in [
            ("a", "a | a"),
            ("./G/*", "G/* | G/*"),
            (r".\G\a", "G/a | G/a"),
            ("prod/G/a", "G/a, prod/G/a | G/a"),
            ("test/G/a", "test/G/a | G/a"),
            ("settings/prod/G/a", "settings/prod/G/a | G/a"),
            ("backup/G/*", "backup/G/* | backup/G/*"),
            ("G/my notes.*", "G/my notes.* | G/my notes.*"),
            ("old dump.sql", "old dump.sql | old dump.sql"),
        ] {
            let list = [Pattern { text: text.into(), line: 7, is_of_application: false }];
            let found = Protection::of(&list, &paths, &["prod"]).unwrap();
            assert_eq!(format!("{} | {}", found.unwritten.join(", "), found.spared.join(", ")), expected);
        }
        for text in ["a, b", "a b", "a;b", "{a,b}.yml", "^a$", "G//a", "../a", r"G\", " a", "'a'", "a#b", "prod/G/a,b"]
        {
            let list = [Pattern { text: text.into(), line: 7, is_of_application: false }];
            let error = Protection::of(&list, &paths, &["prod"]).err().expect(text);
            assert!(error.message().starts_with("line 7 of .metadata.yml"), "{error}");
        }
    }
}
