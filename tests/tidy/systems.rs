//! Checks that only the module `os` knows the operating system, and makes the calls that Windows or macOS treats differently.

use regex::Regex;

use crate::report;
use crate::source::{Source, parse, sources};

/// What the other modules must not contain outside their tests, and what they use instead.
const RULES: &[(&str, &str)] = &[
    (r"\bstd::os\b|\bsignal::(unix|windows)\b|\braw_os_error\b", "a function of os"),
    (
        r"\bcfg(_attr)?!?\(.*\b(unix|windows|target_os|target_family)\b|\bcfg_select\b|\bconsts::OS\b",
        "a function of os",
    ),
    (r#"["\s]/(proc|sys)[/"]"#, "os::process::proc_text"),
    (r"\bUNIX_EPOCH(\.elapsed|\))|\bTimestamp::now\(\)\.as_", "os::clock"),
    (r"\bfs::rename\b", "os::names::rename"),
    (r"\bremove_dir_all\b", "os::names::remove_folder"),
    (r"\bsync_(all|data)\b", "os::sync"),
    (r"\bset_len\b", "os::files::truncate"),
    (r"\b(try_)?lock_shared\b|\bTryLockError\b", "os::locks"),
    (r"\bset_reuse_address\b", "os::network::share_with_closing"),
];

/// Returns the lines of `source` that break a rule, each with what to use instead.
pub(crate) fn breaches(source: &Source, rules: &[(Regex, &'static str)]) -> Vec<(usize, &'static str)> {
    let lines: Vec<&str> = source.text.lines().map(str::trim_start).collect();
    // An attribute belongs to the item that follows it, and a line within a text to the code after the text.
    let is_test = |at: usize| {
        let item = (at..lines.len()).find(|at| !lines[*at].starts_with("#[")).unwrap_or(at);
        source
            .idents
            .iter()
            .filter(|ident| ident.line > item)
            .min_by_key(|ident| ident.line)
            .is_some_and(|ident| ident.test)
    };
    let mut found = Vec::new();
    for (at, line) in lines.iter().enumerate().filter(|(_, line)| !line.starts_with("//")) {
        let broken = rules.iter().filter(|(pattern, _)| pattern.is_match(line) && !is_test(at));
        found.extend(broken.map(|(_, instead)| (at + 1, *instead)));
    }
    found
}

#[test]
fn only_the_module_os_knows_the_system() {
    let rules: Vec<_> = RULES.iter().map(|(pattern, instead)| (Regex::new(pattern).unwrap(), *instead)).collect();
    let mut faults = Vec::new();
    for source in sources("src").iter().filter(|source| !source.is_in("os")) {
        let found = breaches(source, &rules);
        faults.extend(found.iter().map(|(line, instead)| format!("{}:{line}: use {instead}", source.file)));
    }
    report("This line would not work alike on Linux, macOS and Windows. src/os.rs says why.", &faults);
    let text = "use std::os::unix::fs::FileExt;\n#[cfg(unix)]\nfn a() { log.set_len(0); }\n// fs::rename\n\
                fn b() { read(\"/proc/stat\") }\n#[cfg(test)]\n#[cfg(unix)]\nfn c() { fs::rename(a, b) }\n";
    let lines: Vec<usize> = breaches(&parse("src/a.rs", text), &rules).iter().map(|(line, _)| *line).collect();
    assert_eq!(lines, [1, 2, 3, 5]);
}
