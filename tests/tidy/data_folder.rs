//! Checks that files are only written by `store::datadir`, and by a few modules that have a reason to do without it.

use regex::Regex;

use crate::report;
use crate::source::{Source, parse, sources};

/// The modules that may write files, with the files that they write.
const WRITERS: &[(&str, &str)] = &[
    ("store::datadir", "the data folder"),
    ("store::wal::sled", "a generation, whose path the fence has checked"),
    ("store::upgrade", "a locked folder, before its store is open"),
    ("store::format1", "a temporary copy"),
    ("store::tools", "exports, and the locked folder of a stopped node"),
    ("os", "what its callers ask for, and marks in memory"),
    ("backup::round", "backups"),
    ("telemetry::rolling", "logs"),
    ("settings::template", "the settings of `nacre init`"),
    ("cli::configs::pull", "the user's folder of configurations"),
    ("cli::values::key", "the key for secrets"),
    ("cli::store", "a scratch folder"),
    ("measure::bench", "a scratch folder"),
    ("measure::drill::process", "the output of a server"),
    ("measure::loadgen::report", "reports"),
];

/// The paths of all that creates, changes or removes a file by its name.
const WRITES: &str = concat!(
    r"\bfs::(write|copy|rename|hard_link|set_permissions|create_\w+|remove_\w+)\b|\bFile::(create|options)",
    r"|\b(OpenOptions|DirBuilder|LockedFile|tempfile|replace_file|set_mode)\b",
    r"|\bnames::(rename|remove_|finish_)|\bfiles::truncate\b",
);

/// Returns the places outside of tests at which `source` uses or imports a path that matches `pattern`.
fn uses(source: &Source, pattern: &Regex) -> Vec<String> {
    let paths = source.inner.iter().chain(&source.outer).filter(|at| !at.test).map(|at| (at.line, at.what.join("::")));
    paths
        .filter(|(_, path)| pattern.is_match(path))
        .map(|(line, path)| format!("{}:{line}: {path}", source.file))
        .collect()
}

#[test]
fn only_datadir_and_a_few_other_modules_write_files() {
    let writes = Regex::new(WRITES).unwrap();
    let mut idle = WRITERS.to_vec();
    let mut faults = Vec::new();
    for source in sources("src") {
        let found = uses(&source, &writes);
        idle.retain(|(module, _)| found.is_empty() || !source.is_in(module));
        if !WRITERS.iter().any(|(module, _)| source.is_in(module)) {
            faults.extend(found);
        }
    }
    report("Write files in the data folder through DataDir. For other files, extend WRITERS.", &faults);
    assert!(idle.is_empty(), "these modules write no files, so take them out of WRITERS: {idle:?}");
    for (text, count) in [
        ("use std::fs::{read, write};", 1),
        ("fn a() { File::create_new(b); tokio::fs::remove_file(b); crate::store::replace_file(b) }", 3),
        ("fn a() { File::open(b) }\n#[cfg(test)]\nfn c() { fs::write(b) }", 0),
    ] {
        assert_eq!(uses(&parse("src/a.rs", text), &writes).len(), count, "{text}");
    }
}

#[test]
fn only_the_store_calls_the_fence() {
    let fence = Regex::new(r"\bdatadir::fence\b").unwrap();
    let (store, others): (Vec<_>, Vec<_>) = sources("src").into_iter().partition(|source| source.is_in("store"));
    assert!(store.iter().any(|source| !uses(source, &fence).is_empty()));
    let faults: Vec<_> = others.iter().flat_map(|source| uses(source, &fence)).collect();
    report("Use a method of DataDir, which asks the fence itself.", &faults);
}
