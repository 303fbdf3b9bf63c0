//! Says which keys a folder doesn't speak for: those under `ignore` in its manifest, and those that git ignores.

use std::collections::HashSet;

use ignore::gitignore::{Gitignore, GitignoreBuilder};
use serde::{Deserialize, Serialize};

use super::patterns::{self, fits};
use crate::error::{Error, Result};
use crate::model::encoding;

/// The size of the patterns in all files `.gitignore` of a source, in bytes, and the number of these files.
const MAX_GIT_BYTES: usize = 64 << 10;
const MAX_GIT_FILES: usize = 1_000;
/// The length of the longest path in bytes.
const MAX_PATH_BYTES: usize = 4_096;
/// Only a pattern that matches every file matches this path.
const ANY_PATH: &str = "\u{1}/\u{1}";

/// The list `ignore` of a manifest. It may name thousands of keys, but only few patterns.
pub(crate) struct Ignored<'a> {
    names: HashSet<&'a str>,
    patterns: Vec<&'a str>,
}

impl<'a> Ignored<'a> {
    pub(crate) fn new(list: &'a [String]) -> Result<Self> {
        let (patterns, names): (Vec<_>, Vec<_>) = list.iter().map(String::as_str).partition(|one| one.contains('*'));
        patterns::check(&patterns)?;
        Ok(Self { names: names.into_iter().collect(), patterns })
    }

    pub(crate) fn has(&self, group: &str, data_id: &str) -> bool {
        self.names.contains(data_id)
            || self.names.contains(&*format!("{group}/{data_id}"))
            || self.patterns.iter().any(|pattern| fits(pattern, group, data_id))
    }

    /// Whether the list has this name alone. That is a data ID, but its author may have meant a group, as in git.
    pub(crate) fn has_name(&self, name: &str) -> bool {
        self.names.contains(name)
    }
}

/// A file `.gitignore` above a folder, in it or in one of its groups, or the `.git/info/exclude` of its repository.
#[derive(Default, Clone, Serialize, Deserialize)]
#[serde(default, deny_unknown_fields)]
pub(crate) struct GitFile {
    /// The way from the file down to the folder. It is empty or ends with a slash.
    pub(crate) above: String,
    /// The way from the folder down to the file, in the same form.
    pub(crate) below: String,
    pub(crate) patterns: Vec<String>,
}

impl GitFile {
    pub(crate) const NAME: &str = ".gitignore";

    pub(crate) fn of(bytes: &[u8]) -> Self {
        // Git can't read the UTF-16 that PowerShell writes, but its author has meant these patterns.
        let bytes = encoding::to_utf8(bytes);
        let text = String::from_utf8_lossy(&bytes).replace('\u{feff}', "");
        let patterns =
            text.lines().filter(|line| !line.is_empty() && !line.starts_with('#')).map(str::to_owned).collect();
        Self { patterns, ..Self::default() }
    }
}

/// Drops the patterns that match every file, such as `out/*`, if git ignores all `paths` of a folder. A build has made such
/// a folder, so these patterns say nothing about a file that it lacks.
pub(crate) fn discount_generated(files: &mut Vec<GitFile>, paths: &[String]) {
    if !Git::new(files).is_ok_and(|git| paths.iter().all(|path| git.ignores(path))) {
        return;
    }
    for GitFile { above, below, patterns } in &mut *files {
        patterns.retain(|pattern| {
            let alone = [GitFile { above: above.clone(), below: below.clone(), patterns: vec![pattern.clone()] }];
            !Git::new(&alone).is_ok_and(|git| git.ignores(ANY_PATH))
        });
    }
    files.retain(|file| !file.patterns.is_empty());
}

/// The files `.gitignore` of a source, the deepest first.
pub(crate) struct Git<'a>(Vec<(&'a GitFile, Gitignore)>);

impl<'a> Git<'a> {
    pub(crate) fn new(files: &'a [GitFile]) -> Result<Self> {
        let bytes: usize = files.iter().flat_map(|file| &file.patterns).map(|pattern| pattern.len() + 1).sum();
        let is_deep = files.iter().any(|file| file.above.len() > MAX_PATH_BYTES);
        if bytes > MAX_GIT_BYTES || files.len() > MAX_GIT_FILES || is_deep {
            let limits = format!("{MAX_GIT_FILES} files .gitignore with {} KiB of patterns", MAX_GIT_BYTES >> 10);
            return Err(Error::Input(format!("a source may have {limits}")));
        }
        let mut all = Vec::new();
        for file in files {
            let mut rules = GitignoreBuilder::new(".");
            // Git also takes a malformed pattern as one that matches nothing. Its braces are ordinary characters, which
            // no key has.
            file.patterns.iter().filter(|one| !one.contains('{')).for_each(|pattern| _ = rules.add_line(None, pattern));
            let unusable = |_| Error::Input("the patterns of a file .gitignore are too complex".into());
            all.push((file, rules.build().map_err(unusable)?));
        }
        all.sort_by_key(|(file, _)| (file.above.len(), file.below.is_empty()));
        Ok(Self(all))
    }

    /// Whether git ignores the folder as a whole: by its name or that of a folder above, or by a pattern that matches every
    /// file, with no exception among its `paths`.
    pub(crate) fn ignores_folder(&self, paths: &[String]) -> bool {
        let by_name = self.0.iter().filter(|(file, _)| !file.above.is_empty()).find_map(|(file, rules)| {
            let found = rules.matched_path_or_any_parents(file.above.trim_end_matches('/'), true);
            if found.is_none() { None } else { Some(found.is_ignore()) }
        });
        by_name == Some(true) || self.ignores(ANY_PATH) && paths.iter().all(|path| self.ignores(path))
    }

    /// Whether git ignores the file at `path` in the folder. It doesn't count that git ignores the folder itself, which
    /// a build may have made.
    pub(crate) fn ignores(&self, path: &str) -> bool {
        let ignores = |path: &str, is_folder: bool| {
            let verdict = self.0.iter().find_map(|(file, rules)| {
                let found = rules.matched([&file.above, path.strip_prefix(&file.below)?].concat(), is_folder);
                (!found.is_none()).then(|| found.is_ignore())
            });
            verdict == Some(true)
        };
        path.split_once('/').is_some_and(|(group, _)| ignores(group, true)) || ignores(path, false)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_deepest_file_of_git_decides_unless_the_group_is_ignored() {
        let files = [
            GitFile { above: "prod/".into(), ..GitFile::of(b"*.key\n/prod/G/top\n/G/other\nprod/\n") },
            GitFile::of("\u{feff}SECRET/\r\n# a\r\n!SECRET/open\r\n!shown.key\r\n[z-a]".as_bytes()),
            GitFile { below: "G/".into(), ..GitFile::of(b"/local\nshown.key") },
        ];
        let git = Git::new(&files).unwrap();
        for path in ["G/a.key", "a.key", "G/top", "SECRET/open", "G/local", "G/shown.key"] {
            assert!(git.ignores(path), "{path}");
        }
        for path in ["G/a", "G/other", "H/top", "H/local", "H/shown.key", "G/SECRET"] {
            assert!(!git.ignores(path), "{path}");
        }
    }

    #[test]
    fn a_pattern_for_all_files_only_counts_if_git_takes_some_of_the_folder() {
        for (patterns, expected) in [
            ("out/*", [false, false]),
            ("/out/**\n*.key", [false, true]),
            ("*\n!.gitignore", [false, false]),
            ("*\n!*/\n!a.yml", [true, true]),
            ("*.yml", [true, false]),
        ] {
            let mut files = vec![GitFile { above: "out/".into(), ..GitFile::of(patterns.as_bytes()) }];
            discount_generated(&mut files, &["G/a.yml".into()]);
            let git = Git::new(&files).unwrap();
            assert_eq!(["G/gone.yml", "G/secret.key"].map(|path| git.ignores(path)), expected, "{patterns}");
        }
    }
}
