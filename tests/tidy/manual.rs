//! Checks that a reader can reach every guide, and that links work both in the Markdown files and in rustdoc.

use std::collections::{BTreeMap, BTreeSet};

use regex::Regex;

use crate::report;
use crate::source::{files, text};

const INDEX: &str = "src/guide/README.md";
/// The targets of named links in rustdoc.
const LINKS: &str = "src/guide/links.md";
const MODULES: &str = "src/guide.rs";
const READMES: [&str; 4] = ["README.md", "benches/README.md", "conf/README.md", "tests/README.md"];

/// Returns the module of each page that rustdoc shows, by the page's file.
fn modules() -> BTreeMap<String, String> {
    let included = Regex::new(r#"include_str!\("([^"]+)"\)\)\]\s+pub mod ([a-z_]+)"#).expect("a valid expression");
    let map = text(MODULES).expect("the modules of the manual");
    let pages = included.captures_iter(&map).map(|found| (resolve(MODULES, &found[1]), found[2].to_owned()));
    pages.collect()
}

/// Returns the path in the repository to which a link in `file` leads.
fn resolve(file: &str, target: &str) -> String {
    let mut parts: Vec<&str> = file.split('/').collect();
    parts.pop();
    for part in target.split('/') {
        if part == ".." {
            parts.pop();
        } else {
            parts.push(part);
        }
    }
    parts.join("/")
}

/// Returns the lines `[name]: target` of a Markdown text, by their names.
fn definitions(markdown: &str) -> BTreeMap<&str, &str> {
    markdown.lines().filter_map(|line| line.strip_prefix('[')?.split_once("]: ")).collect()
}

/// Returns the anchors of the headings in a Markdown text. A heading `## Read the logs` has the anchor `read-the-logs`.
fn anchors(markdown: &str) -> BTreeSet<String> {
    let headings = markdown.lines().filter_map(|line| line.strip_prefix('#')).map(|line| line.trim_start_matches('#'));
    let anchor = |heading: &str| {
        let kept = heading.trim().to_lowercase().replace(' ', "-");
        kept.chars().filter(|char| char.is_alphanumeric() || matches!(char, '-' | '_')).collect()
    };
    headings.map(anchor).collect()
}

#[test]
fn links_in_the_readme_and_the_guides_lead_somewhere() {
    let link = Regex::new(r"(?:\]\(|^\[[^\]]+\]: )([^)\s#]*)(?:#([^)\s]+))?\)?").expect("a valid expression");
    let guides = files("src/guide").into_iter().filter(|file| !file.ends_with("links.md"));
    let mut faults = Vec::new();
    for file in guides.chain(READMES.map(str::to_owned)) {
        let own = text(&file).unwrap_or_default();
        let folder = std::path::Path::new(&file).parent().expect("a folder");
        for found in own.lines().flat_map(|line| link.captures_iter(line)) {
            let (target, anchor) = (&found[1], found.get(2).map(|anchor| anchor.as_str()));
            if target.starts_with("http") {
                continue;
            }
            let path = folder.join(target);
            let linked = if target.is_empty() { Some(own.clone()) } else { std::fs::read_to_string(&path).ok() };
            let has_anchor = |anchor| linked.as_ref().is_some_and(|linked| anchors(linked).contains(anchor));
            if (!target.is_empty() && !path.exists()) || anchor.is_some_and(|anchor| !has_anchor(anchor)) {
                faults.push(format!("{file}: {}", &found[0]));
            }
        }
    }
    report("A link leads nowhere. Correct the file or the heading that it names.", &faults);
}

#[test]
fn links_lead_to_the_same_place_in_markdown_and_in_rustdoc() {
    let link = Regex::new(r"\]\[([a-z][a-z0-9 -]*)\]|\]\(([^)]+)\)").expect("a valid expression");
    let modules = modules();
    let links = text(LINKS).expect("the targets for rustdoc");
    let in_rustdoc = definitions(&links);
    let mut unused = in_rustdoc.clone();
    let mut faults = Vec::new();
    for page in modules.keys() {
        let content = text(page).expect(page);
        let in_markdown = definitions(&content);
        for found in link.captures_iter(&content) {
            let name = found.get(1).map(|name| name.as_str());
            let Some(target) = name.map_or_else(|| Some(&found[2]), |name| in_markdown.get(name).copied()) else {
                faults.push(format!("{page} doesn't define {}", &found[0]));
                continue;
            };
            // A URL or another file has no module in rustdoc, so it needs no second target.
            let (file, anchor) = target.split_at(target.find('#').unwrap_or(target.len()));
            let Some(module) = modules.get(&resolve(page, file)) else { continue };
            let wanted = format!("crate::guide::{module}{anchor}");
            match name {
                Some(name) if in_rustdoc.get(name) == Some(&wanted.as_str()) => drop(unused.remove(name)),
                Some(name) => faults.push(format!("{page} needs this line in {LINKS}: [{name}]: {wanted}")),
                None => faults.push(format!("{page} needs a name for its link to {target}")),
            }
        }
    }
    faults.extend(unused.keys().map(|name| format!("no page uses [{name}] of {LINKS}")));
    report("A link between pages needs a name. Define it at the end of its page, and for rustdoc.", &faults);
}

#[test]
fn the_index_and_rustdoc_have_every_page() {
    let index = text(INDEX).expect("the index of the manual");
    let modules = modules();
    let mut faults = Vec::new();
    for file in files("src/guide").into_iter().filter(|file| file != INDEX && file != LINKS) {
        let name = file.trim_start_matches("src/guide/");
        let is_page = name.ends_with(".md") && !name.contains('/');
        if is_page && !index.contains(&format!("]({name})")) {
            faults.push(format!("{INDEX} lacks {name}"));
        }
        if is_page && name != "readme.zh.md" && !modules.contains_key(&file) {
            faults.push(format!("{MODULES} lacks {name}"));
        }
    }
    report("A page of the manual can't be found. List it under the task that it helps with.", &faults);
}
