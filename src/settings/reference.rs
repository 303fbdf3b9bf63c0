//! Generates the tables of properties in `src/guide/reference.md`. The test in `node::figures::reference` checks the page.
//!
//! Names, defaults, flags and variables come from the tables by which the configuration is read. The sections, the order
//! and the descriptions are those of `conf/application.properties`.

use std::collections::BTreeMap;

use super::generated::{cell, code_list, table_head, with_part};
use super::ignored::{EXPECTATIONS, FOREIGN, HARMLESS_LOGINS};
use super::keys::RETIRED;
use super::names::{self, VARIABLES};
use super::template::TEMPLATE;
use super::{Flags, Key, keys};

/// Returns the guide with current tables of properties.
pub(crate) fn renew(guide: &str) -> String {
    let guide = with_part(guide, "properties", &properties());
    let guide = with_part(&guide, "warnings", &warnings());
    let silent = FOREIGN.split_whitespace().chain(HARMLESS_LOGINS.split_whitespace());
    with_part(&guide, "unused", &code_list(silent))
}

fn properties() -> String {
    let mut undescribed: BTreeMap<&str, &Key> = keys().map(|key| (key.name, key)).collect();
    let mut text = String::new();
    for paragraph in TEMPLATE.split("\n\n") {
        let comment: Vec<&str> = paragraph.lines().filter_map(|line| line.strip_prefix("# ")).collect();
        for line in paragraph.lines() {
            if let Some(section) = line.strip_prefix("#----- ") {
                text += &format!("\n### {section}\n\n");
                text += &table_head(&["property", "default", "meaning", "also set by"]);
            }
            let name = line.strip_prefix('#').and_then(|line| line.split_once('=')).map(|(name, _)| name);
            if let Some(key) = name.filter(|_| !comment.is_empty()).and_then(|name| undescribed.remove(name)) {
                text += &row(key, &comment.join(" "));
            }
        }
    }
    assert!(undescribed.is_empty(), "conf/application.properties doesn't describe {:?}", undescribed.keys());
    text
}

fn row(key: &Key, comment: &str) -> String {
    let flag = flag_of(key);
    // The last column has the flag. It leaves out the variable that follows from the name.
    let meaning = comment.replace(&format!("Flag: {}.", flag.unwrap_or_default()), "");
    let mut other_names: Vec<&str> = flag.into_iter().collect();
    other_names.extend(VARIABLES.iter().filter(|variable| variable.key == key.name).map(|variable| variable.name));
    other_names.extend(names::of(key.name).into_iter().filter(|name| *name != key.name));
    let default = if key.default.is_empty() { String::new() } else { format!("`{}`", key.default) };
    assert_eq!(meaning.starts_with("Live. "), key.is_live, "the description of {} must say if it is live", key.name);
    format!("| `{}` | {default} | {} | {} |\n", key.name, cell(&meaning), code_list(other_names))
}

fn flag_of(key: &Key) -> Option<&'static str> {
    let given = || Some(String::new());
    // All fields are named, so that the compiler finds this place when a flag is added.
    let all = Flags {
        home: None,
        port: given(),
        bind: given(),
        ip: given(),
        data_dir: given(),
        durability: given(),
        members: vec![String::new()],
        auth: true,
        dns: true,
        metrics_bind: given(),
        check_config: false,
        log_level: given(),
        log_format: given(),
    };
    all.properties().find(|(_, name, _)| *name == key.name).map(|(flag, ..)| flag)
}

/// Returns the table of the names that are accepted with a warning.
fn warnings() -> String {
    let mut text = table_head(&["names that begin with", "values without a warning", "why they have no effect"]);
    for expected in &EXPECTATIONS {
        let (names, harmless) = (code_list(expected.names.split_whitespace()), code_list(expected.harmless));
        // Markdown has no empty code.
        let harmless = harmless.replace("``", "blank");
        text += &format!("| {names} | {harmless} | {} |\n", cell(expected.advice));
    }
    text += "\n";
    text += &table_head(&["property of an earlier release", "why it has no effect"]);
    for (name, reason) in RETIRED {
        text += &format!("| `{name}` | {} |\n", cell(reason));
    }
    text
}
