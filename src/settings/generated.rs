//! Helps tests to keep the generated parts of the guides true.
//!
//! Such a test fails when a guide differs from what the code says. If the variable [`RENEW`] is set, the test writes the
//! guide instead.

use std::path::Path;
use std::{env, fs};

const RENEW: &str = "RENEW_GUIDE";

/// Checks that `renew` leaves the text of the guide `name` as it is. `filter` selects the calling test for `cargo test`.
pub(crate) fn check_guide(name: &str, filter: &str, renew: impl FnOnce(&str) -> String) {
    let file = Path::new(env!("CARGO_MANIFEST_DIR")).join("src/guide").join(name);
    let guide = fs::read_to_string(&file).unwrap();
    let wanted = renew(&guide);
    if env::var_os(RENEW).is_some() {
        return fs::write(&file, wanted).unwrap();
    }
    let difference = guide.lines().zip(wanted.lines()).find(|(has, wants)| has != wants);
    assert!(guide == wanted, "{difference:?}: run `{RENEW}=1 cargo test --lib {filter}` to renew the guide");
}

/// Replaces the text between the comments `<!-- begin NAME -->` and `<!-- end NAME -->` in a guide.
pub(crate) fn with_part(guide: &str, name: &str, part: &str) -> String {
    let (begin, end) = (format!("<!-- begin {name} -->"), format!("<!-- end {name} -->"));
    let (before, rest) = guide.split_once(&begin).expect(&begin);
    let (_, after) = rest.split_once(&end).expect(&end);
    format!("{before}{begin}\n\n{}\n\n{end}{after}", part.trim())
}

/// Returns the head of a Markdown table.
pub(crate) fn table_head(columns: &[&str]) -> String {
    format!("| {} |\n|{}\n", columns.join(" | "), "---|".repeat(columns.len()))
}

/// Formats each name as code, with commas between them.
pub(crate) fn code_list(names: impl IntoIterator<Item = impl AsRef<str>>) -> String {
    names.into_iter().map(|name| format!("`{}`", name.as_ref())).collect::<Vec<_>>().join(", ")
}

/// Turns plain text into a cell of a Markdown table. Names of properties become code, and so do all words that Markdown
/// or rustdoc would read as markup.
pub(crate) fn cell(text: &str) -> String {
    let words = text.split_whitespace().map(|word| {
        let rest = word.trim_start_matches(['(', '"']);
        let core = rest.trim_end_matches([')', '"', '.', ',', ';', ':']);
        let is_property = ["nacre.", "nacos.", "server.", "management."].iter().any(|prefix| core.starts_with(prefix));
        let has_markup = core.contains(['<', '>', '[', ']', '*', '_', '~', '\\']) || core.contains("--");
        let is_code = is_property || has_markup || core.contains("://");
        if is_code { word.replacen(core, &format!("`{core}`"), 1) } else { word.to_owned() }
    });
    words.collect::<Vec<_>>().join(" ").replace('|', r"\|")
}

#[test]
fn markup_in_a_cell_becomes_code() {
    for (text, expected) in [
        ("Plain  words, 0 to 5.", "Plain words, 0 to 5."),
        ("See nacre.data-dir (--data-dir).", "See `nacre.data-dir` (`--data-dir`)."),
        ("[::1]:9100 or *; <host>", "`[::1]:9100` or `*`; `<host>`"),
        ("https://a.example, a|b", r"`https://a.example`, a\|b"),
    ] {
        assert_eq!(cell(text), expected);
    }
}
