//! Finds the usual ways in which a decision comes to depend on the words of an error.

use regex::Regex;

use crate::report;
use crate::source::{parse, sources};
use crate::systems::breaches;

const COMPARISON: &str = concat!(
    r"\b(error|reason|why|message\(\)|to_string\(\))(\.to_lowercase\(\))?",
    r#"(\.(contains|starts_with|ends_with|strip_prefix)\(| [=!]= ("|(\w+::)*[A-Z_]+\b))"#,
);

/// The files that have nothing but the words, each with the reason.
const EXCEPTIONS: &[(&str, &str)] = &[
    ("src/cluster/tls.rs", "rustls has no variant for this fault, and only the wording of a message depends on it"),
    ("src/import.rs", "it chooses the punctuation before the text"),
];

#[test]
fn no_decision_reads_the_text_of_an_error() {
    let rules = [(Regex::new(COMPARISON).unwrap(), "a variant")];
    let mut faults = Vec::new();
    for source in sources("src").iter().filter(|source| EXCEPTIONS.iter().all(|(file, _)| *file != source.file)) {
        faults.extend(breaches(source, &rules).iter().map(|(line, _)| format!("{}:{line}", source.file)));
    }
    report("Give this error a variant, as in StoreError. If it has to travel as an Error, add it to Refusal.", &faults);
    let text =
        "fn a() { reason.contains(\"no space\") }\nfn b() { e.to_string() == c::KIND }\nfn d() { why == Why::Age }\n";
    assert_eq!(breaches(&parse("src/a.rs", text), &rules), [(1, "a variant"), (2, "a variant")]);
}
