//! Checks that the pages in `src/guide/internals/spec` have the sections and numbered items that comments cite.

use std::sync::LazyLock;

use regex::Regex;

use crate::report;
use crate::source::{files, text};

const PAGES: &str = "src/guide/internals/spec";
/// Numbers such as `1, 2.1 and 3`. Of a range such as `2 to 4`, only the ends are checked.
const LIST: &str = r"\d+(?:\.\d+)?(?:(?:, | and | to )\d+(?:\.\d+)?)*";
const NAME: &str = r"`?(?P<folder>spec/)?(?P<page>[a-z0-9-]+\.md)`?";

/// A line break with the comment sign of the next line. A citation may continue after it.
static BREAK: LazyLock<Regex> = LazyLock::new(|| expression(r"[ \t]*\n[ \t]*(?://[/!]?[ \t]*)?"));
static NUMBER: LazyLock<Regex> = LazyLock::new(|| expression(r"\d+(?:\.\d+)?"));
/// A citation that names its sections first. It is turned into the usual order before [`CITATION`] reads it.
static REVERSED: LazyLock<Regex> = LazyLock::new(|| {
    expression(&format!(r"(?:rule (?P<rule>\d+) in )?[Ss]ections? (?P<sections>{LIST}) (?:of|in) (?P<name>{NAME})"))
});
/// A page with its sections and items. The last test has an example of each form.
static CITATION: LazyLock<Regex> = LazyLock::new(|| {
    let after = format!(r"(?:(?:, sections?)? (?P<after>{LIST})(?:, (?:row|step|rule|item)s? (?P<items>{LIST}))?)?");
    let later = format!(r"(?:,[a-z ]* sections? (?P<later>{LIST}) of the same (?:file|page))?");
    expression(&format!("{NAME}{after}{later}"))
});

fn expression(pattern: &str) -> Regex {
    Regex::new(pattern).expect("a valid expression")
}

/// One mention of a page.
struct Citation {
    page: String,
    sections: Vec<String>,
    /// Numbers of list items or table rows in the last of the sections.
    items: Vec<String>,
}

/// Finds the citations in the text of a file. Within `src/guide/internals/spec`, they lack the prefix `spec/`.
fn citations(content: &str, is_page: bool) -> Vec<Citation> {
    let joined = BREAK.replace_all(content, " ");
    let ordered = REVERSED.replace_all(&joined, "${name} ${sections}, rule ${rule};");
    let mut all = Vec::new();
    for found in CITATION.captures_iter(&ordered) {
        let numbers = |groups: &[&str]| -> Vec<String> {
            let lists = groups.iter().filter_map(|group| found.name(group));
            lists.flat_map(|list| NUMBER.find_iter(list.as_str())).map(|number| number.as_str().to_owned()).collect()
        };
        // On a page, a name without backticks is a link, which another rule checks.
        if found.name("folder").is_some() || is_page && found[0].contains('`') {
            let (sections, items) = (numbers(&["after", "later"]), numbers(&["items"]));
            all.push(Citation { page: found["page"].to_owned(), sections, items });
        }
    }
    all
}

/// Returns the lines between the heading with this number and the next heading.
fn section<'a>(page: &'a str, number: &str) -> Option<Vec<&'a str>> {
    let mut lines = page.lines();
    lines.find(|line| line.starts_with("##") && line.split(' ').nth(1) == Some(number))?;
    Some(lines.take_while(|line| !line.starts_with("##")).collect())
}

/// Names the first cited section or item that `page` lacks.
fn missing(citation: &Citation, page: &str) -> Option<String> {
    let mut lines = Vec::new();
    for number in &citation.sections {
        match section(page, number) {
            Some(found) => lines = found,
            None => return Some(format!("section {number}")),
        }
    }
    let item = citation.items.iter().find(|item| {
        let starts = [format!("{item}. "), format!("| {item} |")];
        !lines.iter().any(|line| starts.iter().any(|start| line.starts_with(start.as_str())))
    })?;
    Some(format!("item {item} in the cited section"))
}

#[test]
fn cited_sections_exist() {
    let mut faults = Vec::new();
    let mut count = 0;
    let all = ["src", "tests", "benches", "conf"].into_iter().flat_map(files).chain(["README.md".to_owned()]);
    for file in all {
        let Some(content) = text(&file).filter(|content| content.contains(".md")) else { continue };
        for citation in citations(&content, file.starts_with(PAGES)) {
            count += 1;
            let name = &citation.page;
            match text(&format!("{PAGES}/{name}")) {
                Some(page) => {
                    faults.extend(missing(&citation, &page).map(|what| format!("{file}: {name} has no {what}")))
                }
                None => faults.push(format!("{file}: there is no page {name}")),
            }
        }
    }
    assert!(count > 0, "no citation was found");
    report(&format!("A citation leads nowhere. Correct it, or add the fact to the page in {PAGES}."), &faults);
}

#[test]
fn each_form_of_a_citation_is_checked() {
    let page = "# Title\n## 1 List\n1. One\n## 2 Table\n| 20 | x |\n### 2.1 Part\n3. Three\n";
    // `PAGE` keeps these examples from being citations themselves.
    let cases = [
        ("(`PAGE`)", None),
        ("(`PAGE` 1, 2 and 2.1).", None),
        ("(`PAGE` 2, row 20)", None),
        ("(`PAGE`\n    /// 2.2)", Some("section 2.2")),
        ("(`PAGE` 1 to\n//! 3)", Some("section 3")),
        ("read PAGE 4 and add it", Some("section 4")),
        ("`PAGE`, sections 1 and 5, has", Some("section 5")),
        ("sections 6 and 1 of `PAGE`", Some("section 6")),
        ("`PAGE` 1, the rest in section 7 of the same file", Some("section 7")),
        ("(`PAGE` 1, steps 1 and 2)", Some("item 2 in the cited section")),
        ("rule 3 in section 2 of `PAGE`", Some("item 3 in the cited section")),
    ];
    for (example, expected) in cases {
        let found = citations(&example.replace("PAGE", concat!("spec/", "a.md")), false);
        assert_eq!(found.len(), 1, "{example}");
        assert_eq!(missing(&found[0], page).as_deref(), expected, "{example}");
    }
}
