//! Keeps the `tracing` targets that users' log filters name. A module that moves would otherwise change its target.

use std::collections::BTreeSet;

use regex::Regex;

use crate::report;
use crate::source::{sources, text};

#[test]
fn every_log_target_stays() {
    let call = Regex::new(r"\b(?:error|warn|info|debug|trace)!\(\s*(?://.*\s*)*(target:)?").unwrap();
    let named = Regex::new(r#"(?:target:|&str =) "(nacre::[\w:]+)""#).unwrap();
    let mut targets = BTreeSet::new();
    for source in sources("src").iter().filter(|source| !source.file.contains("/tests")) {
        targets.extend(named.captures_iter(&source.text).map(|found| found[1].to_owned()));
        if call.captures_iter(&source.text).any(|found| found.get(1).is_none()) {
            targets.insert(format!("nacre::{}", source.module.join("::")));
        }
    }
    let listed: BTreeSet<_> = text("tests/tidy/log_targets.txt").unwrap().lines().map(str::to_owned).collect();
    let gone: Vec<_> = listed.difference(&targets).cloned().collect();
    report("Give the lines that have moved their earlier target, as in src/store/targets.rs.", &gone);
    let new: Vec<_> = targets.difference(&listed).cloned().collect();
    report("Add these targets to tests/tidy/log_targets.txt, unless their lines have only moved.", &new);
}
