//! Finds the files in a data folder that the manual doesn't list. A unit test keeps that list equal to the table in
//! `src/store/datadir/layout.rs`.

use std::fs;
use std::path::Path;

use regex::RegexSet;

const RAFT_LOG: &str = "protocol/raft/naming_persistent_service";

/// Returns the paths of the unlisted files and folders, relative to `data`.
pub(crate) fn unlisted(data: &Path) -> Vec<String> {
    let guide =
        fs::read_to_string(concat!(env!("CARGO_MANIFEST_DIR"), "/src/guide/internals/design.md")).expect("the guide");
    let rows = guide.lines().skip_while(|line| !line.starts_with("| name | content |")).skip(2);
    let names = rows.map_while(|row| row.split('`').nth(1));
    let patterns = names.map(|name| regex::escape(name).replace(r"\*", ".*").replace("NNNNNN", "[0-9]{6,}"));
    let listed = RegexSet::new(patterns.map(|pattern| format!("^({RAFT_LOG}/)?{pattern}$"))).expect("escaped names");
    let mut found = Vec::new();
    for folder in Path::new(RAFT_LOG).ancestors() {
        let entries = fs::read_dir(data.join(folder)).into_iter().flatten().flatten();
        found.extend(entries.map(|entry| folder.join(entry.file_name()).display().to_string()));
    }
    found.retain(|path| !Path::new(RAFT_LOG).starts_with(path) && !listed.is_match(path));
    found
}
