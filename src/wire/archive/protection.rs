//! Works out what the list `ignore` of a manifest means for the files beside it.
//!
//! A pattern may name keys, or files that no key can have, such as `*~`. Files come and go, so only a pattern that is no
//! path at all is refused. But a mistyped pattern must not cost a key. So one that matches no existing file spares the
//! keys that it may mean, and gets a remark.

use super::MANIFEST;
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
    /// Sentences about the patterns that may be mistyped.
    pub(super) remarks: Vec<String>,
}

impl Protection {
    /// The folder has the files or items `paths`, and is that of one of the `namespaces`.
    pub(super) fn of(list: &[Pattern], paths: &[&str], namespaces: &[&str]) -> Result<Self> {
        let (mut protection, mut searched) = (Self::default(), Vec::new());
        for Pattern { text, line, is_of_application } in list {
            let slashed = text.replace('\\', "/");
            let whole = slashed.trim_start_matches("./");
            let names = if *is_of_application { &mut protection.of_applications } else { &mut protection.unwritten };
            if let Some(key) = own_key(whole, namespaces) {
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
            if names_file {
                protection.spared.push(whole.to_owned());
                continue;
            }
            let key = key_of(whole);
            if can_match_key(key) && !whole.contains(is_separator) {
                protection.spared.push(key.to_owned());
                continue;
            }
            if key.split('/').any(|part| ["", ".."].contains(&part)) {
                return Err(manifest::illegal(*line, PATTERN_FORM));
            }
            // Words that are all complete names, each with its ending, are a list whose dashes were forgotten.
            if words(whole).all(|word| word.contains('.') && can_match_key(key_of(word))) {
                names.extend(words(whole).filter_map(|word| own_key(word, namespaces)).map(str::to_owned));
            }
            let guesses = guesses(whole);
            let effect = if guesses.is_empty() { "nothing".to_owned() } else { guesses.join(" and ") };
            protection.remarks.push(format!(
                "line {line} of {MANIFEST}: `{text}` matches no file and can match no key; it spares {effect} from --prune"
            ));
            protection.spared.extend(guesses.into_iter().map(str::to_owned));
        }
        Ok(protection)
    }
}

/// Returns the last two parts of a path, which may be `GROUP/DATAID`.
fn key_of(path: &str) -> &str {
    path.rmatch_indices('/').nth(1).and_then(|(at, _)| path.get(at + 1..)).unwrap_or(path)
}

/// Returns a pattern without its namespace, if it can match a key in one of the `namespaces`.
fn own_key<'a>(pattern: &'a str, namespaces: &[&str]) -> Option<&'a str> {
    let key = key_of(pattern);
    let outer = pattern.strip_suffix(key).unwrap_or_default().trim_end_matches('/');
    (can_match_key(key) && (outer.is_empty() || namespaces.contains(&outer))).then_some(key)
}

fn is_separator(character: char) -> bool {
    character.is_whitespace() || ",;，；、'\"`‘’“”".contains(character)
}

fn words(pattern: &str) -> impl Iterator<Item = &str> {
    pattern.split(is_separator).filter(|word| !word.is_empty()).map(|word| word.trim_start_matches("./"))
}

/// Returns patterns for the keys that `pattern` means if it is a mistyped list, or is written in another syntax.
fn guesses(pattern: &str) -> Vec<&str> {
    let has_alternatives = pattern.contains('|') || pattern.contains('{') && pattern.contains(',');
    if has_alternatives || pattern.starts_with('^') || pattern.ends_with('$') {
        return vec!["*"];
    }
    // In `a.yaml#old`, the comment lacks its blank, so YAML has made it a part of the name.
    let names = words(pattern).filter_map(|word| word.split('#').next());
    // The lone `*` in `* copy.yaml` doesn't mean all keys.
    names.filter(|name| name.contains(char::is_alphanumeric)).map(key_of).filter(|key| can_match_key(key)).collect()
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
            ("*~", "*~ | "),
            ("*.yml~", "*.yml~ | "),
            ("#*.yml#", "#*.yml# | "),
            ("~$*", "~$* | "),
            ("* copy.yml", "* copy.yml | copy.yml"),
            ("old a.yml", "old a.yml | old, a.yml"),
            ("a;b", "a;b | a, b"),
            ("a#b", "a#b | a"),
            ("'a.yml'", "'a.yml', a.yml | a.yml"),
            ("a.yml *.key", "a.yml *.key, a.yml, *.key | a.yml, *.key"),
            ("prod/G/a.yml，test/G/b.yml", "prod/G/a.yml，test/G/b.yml, G/a.yml | G/a.yml, G/b.yml"),
            ("{a,b}.yml", "{a,b}.yml | *"),
            ("^a$", "^a$ | *"),
        ] {
            let list = [Pattern { text: text.into(), line: 7, is_of_application: false }];
            let found = Protection::of(&list, &paths, &["prod"]).unwrap();
            assert_eq!(format!("{} | {}", found.unwritten.join(", "), found.spared.join(", ")), expected);
        }
        for text in ["G//a", "../a", r"G\"] {
            let list = [Pattern { text: text.into(), line: 7, is_of_application: false }];
            let error = Protection::of(&list, &paths, &["prod"]).err().expect(text);
            assert!(error.message().starts_with("line 7 of .metadata.yml"), "{error}");
        }
    }

    proptest::proptest! {
        #[test]
        fn a_pattern_for_a_file_is_accepted_with_and_without_it(path in "(G/)?[ ,;~#(){}|^$'+][a. ,;~#(){}|^$'+]{0,8}") {
            let list = [Pattern { text: path.clone(), line: 7, is_of_application: false }];
            let remarks = |paths: &[&str]| Protection::of(&list, paths, &["prod"]).unwrap().remarks.len();
            proptest::prop_assert_eq!([remarks(&[&path]), remarks(&[])], [0, 1]);
        }
    }
}
