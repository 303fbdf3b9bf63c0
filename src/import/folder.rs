//! Reads the files of a folder, and never follows a link out of it.

use std::collections::HashMap;
use std::fs::{self, File};
use std::io::{self, Read};
use std::path::{Path, PathBuf};
use std::process::Command;

use crate::error::{Error, Result};
use crate::model::configuration::MAX_TEXT_BYTES;
use crate::wire::archive::layout;
use crate::wire::archive::pulled::Earlier;
use crate::wire::source::ignored::GitFile;
use crate::wire::source::{self, Choice, Source};

/// The most files that a folder may have, including those that are not chosen.
const MAX_FILES: usize = 10 * source::MAX_TEXTS;

pub(super) fn read(root: &Path, choice: &Choice) -> Result<Source> {
    let root = fs::canonicalize(root).map_err(|error| Error::Input(error.to_string()))?;
    check_submodules(&root)?;
    let files = with_subfolders(list(&root)?).into_iter().map(|(name, path)| (name.clone(), (name, path))).collect();
    let (outer, gap) = match outer_git_files(&root) {
        Ok(outer) => (outer, None),
        Err(error) => (Vec::new(), Some(error.message().to_owned())),
    };
    let mut source = layout::of_files(files, (choice, outer), |(name, path)| read_file(&root, &name, &path))?;
    source.reach.gap = source.reach.gap.or(gap);
    ask_git(&root, &mut source);
    Ok(source)
}

/// Corrects which files git ignores by what only git knows: that it tracks a file, and the patterns in a user's own
/// settings. Outside of a repository or without git, nothing changes.
fn ask_git(root: &Path, source: &mut Source) {
    let git = |words: &str| {
        // The settings of a repository could otherwise name a program to run.
        let done =
            Command::new("git").args(["-c", "core.fsmonitor=false"]).args(words.split(' ')).current_dir(root).output();
        done.ok().filter(|done| done.status.success()).map(|done| String::from_utf8_lossy(&done.stdout).into_owned())
    };
    if !root.ancestors().any(|folder| folder.join(".git").exists()) {
        return;
    }
    // Each file that a pattern matches has the tag `?`, or another one if it is tracked.
    let listed = git("ls-files -z -t --cached --others --ignored --exclude-standard").unwrap_or_default();
    let tags: HashMap<&str, &str> =
        listed.split('\0').filter_map(|line| line.split_once(' ')).map(|(tag, path)| (path, tag)).collect();
    let is_generated = !tags.is_empty() && git("check-ignore --quiet --no-index any-group/any-data-id").is_some();
    for one in &mut source.texts {
        match tags.get(&*one.place) {
            Some(&"?") if !is_generated => one.ignored_by_git = Some("git ignores it".into()),
            Some(&"?") | None => {}
            Some(_) => one.ignored_by_git = None,
        }
    }
}

/// Replaces the folders that lie too deep by their files, whose keys must not be pruned. `*` stands for the files of a
/// folder that can't be listed.
fn with_subfolders(mut waiting: Vec<(String, PathBuf)>) -> Vec<(String, PathBuf)> {
    let (mut files, mut room) = (Vec::new(), source::MAX_TEXTS);
    while let Some((name, path)) = waiting.pop() {
        if !name.ends_with('/') || name.split('/').any(|part| part.starts_with('.')) {
            files.push((name, path));
            continue;
        }
        match (room > 0 && !path.is_symlink()).then(|| entries(&path, &name)) {
            Some(Ok(inner)) if inner.is_empty() => files.push((name, path)),
            Some(Ok(inner)) => {
                room = room.saturating_sub(inner.len());
                waiting.extend(inner.into_iter().map(|(inner, path)| (name_in(&name, &inner, &path), path)));
            }
            Some(Err(_)) | None => files.push((name + "*", path)),
        }
    }
    files
}

fn name_in(folder: &str, name: &str, path: &Path) -> String {
    format!("{}/{name}{}", folder.trim_end_matches('/'), if path.is_dir() { "/" } else { "" })
}

/// Reads the files `.gitignore` above `root` up to the top of its repository, and then that repository's own list. A
/// pipeline may get the files without `.git`.
fn outer_git_files(root: &Path) -> Result<Vec<GitFile>> {
    let (mut above, mut paths) = (String::new(), Vec::new());
    for inner in root.ancestors() {
        if inner.join(".git").exists() {
            paths.push((above, git_folder(inner).join("info/exclude")));
            break;
        }
        let Some((outer, name)) = inner.parent().zip(inner.file_name()) else { break };
        above = format!("{}/{above}", name.to_string_lossy());
        paths.push((above.clone(), outer.join(GitFile::NAME)));
    }
    let mut files = Vec::new();
    for (above, path) in paths.into_iter().filter(|(_, path)| path.is_file()) {
        let bytes = fs::read(&path).map_err(|error| unreadable(&path.display().to_string(), &error))?;
        files.extend(Some(GitFile { above, ..GitFile::of(&bytes) }).filter(|file| !file.patterns.is_empty()));
    }
    Ok(files)
}

/// Returns the folder in which git keeps the repository at `top`. In a submodule or a worktree, `.git` is a file that
/// names a folder, and that of a worktree names the shared one.
fn git_folder(top: &Path) -> PathBuf {
    let link = fs::read_to_string(top.join(".git")).unwrap_or_default();
    let own = top.join(link.strip_prefix("gitdir:").map_or(".git", str::trim));
    own.join(fs::read_to_string(own.join("commondir")).unwrap_or_default().trim())
}

/// Whether `path` is a group or a text of a folder whose manifest names a namespace or keys to ignore.
pub(super) fn is_part_of_another(path: &Path) -> bool {
    let Ok(path) = fs::canonicalize(path) else { return false };
    let outer = path.ancestors().nth(if path.is_dir() { 1 } else { 2 }).map(|outer| outer.join(layout::MANIFEST_FILE));
    let bytes = outer
        .filter(|file| file.is_file() && !path.join(layout::MANIFEST_FILE).exists())
        .and_then(|file| fs::read(file).ok());
    bytes.and_then(|bytes| Earlier::read(bytes).ok()).is_some_and(|manifest| manifest.has_bounds())
}

/// Returns the dump, archive or backup in a folder that has nothing else. Containers often get a file in this way.
pub(super) fn lone_collection(root: &Path) -> Option<PathBuf> {
    let root = fs::canonicalize(root).ok()?;
    let mut files =
        entries(&root, "").ok()?.into_iter().filter(|(name, _)| !name.starts_with('.') && !layout::is_note(name));
    let (name, path) = files.next().filter(|(name, path)| layout::is_collection(name) && path.is_file())?;
    (files.next().is_none() && inside(&root, &name, &path).is_ok()).then_some(path)
}

/// Fails if a group is a submodule of git that was not checked out. It would look like a group without configurations.
fn check_submodules(root: &Path) -> Result<()> {
    for repository in root.ancestors() {
        let modules = fs::read_to_string(repository.join(".gitmodules")).unwrap_or_default();
        let paths = modules.lines().filter_map(|line| line.split_once('=')).filter(|(name, _)| name.trim() == "path");
        for (_, path) in paths {
            let folder = repository.join(path.trim());
            if folder.parent() == Some(root) && fs::read_dir(&folder).is_ok_and(|mut files| files.next().is_none()) {
                return Err(Error::Input(format!(
                    "the submodule {} is empty; run git submodule update --init",
                    path.trim()
                )));
            }
        }
    }
    Ok(())
}

/// Lists the files in `root` and in its folders, each with its name in the layout. A name that ends with a slash is a
/// folder that lies too deep. `root` must have no links in it.
pub(crate) fn list(root: &Path) -> Result<Vec<(String, PathBuf)>> {
    let mut files = Vec::new();
    for (name, path) in entries(root, "the folder")? {
        if !path.is_dir() {
            files.push((name, path));
            continue;
        }
        // A folder of some tool may lead anywhere, and be closed.
        let inner = inside(root, &name, &path).and_then(|folder| entries(&folder, &name));
        for (inner, path) in
            if name.starts_with('.') { inner.unwrap_or_else(|_| vec![("*".into(), PathBuf::new())]) } else { inner? }
        {
            files.push((name_in(&name, &inner, &path), path));
        }
        if files.len() > MAX_FILES {
            return Err(too_many());
        }
    }
    Ok(files)
}

fn entries(folder: &Path, name: &str) -> Result<Vec<(String, PathBuf)>> {
    let mut found = Vec::new();
    for entry in fs::read_dir(folder).map_err(|error| unreadable(name, &error))? {
        let entry = entry.map_err(|error| unreadable(name, &error))?;
        found.extend(layout::path_of(entry.file_name().as_encoded_bytes()).map(|name| (name, entry.path())));
        if found.len() > MAX_FILES {
            return Err(too_many());
        }
    }
    Ok(found)
}

/// Returns where `path` really is, if that is in `root`.
pub(crate) fn inside(root: &Path, name: &str, path: &Path) -> Result<PathBuf> {
    let real = fs::canonicalize(path).map_err(|error| unreadable(name, &error))?;
    if real.starts_with(root) {
        Ok(real)
    } else {
        Err(Error::Input(format!("{name} is a link that leaves the folder")))
    }
}

pub(crate) fn read_file(root: &Path, name: &str, path: &Path) -> Result<Vec<u8>> {
    let (real, mut bytes) = (inside(root, name, path)?, Vec::new());
    // Opening a pipe would wait for ever.
    if !real.is_file() {
        return Err(Error::Input(format!("{name} is no ordinary file")));
    }
    let read = File::open(real).and_then(|file| file.take(MAX_TEXT_BYTES as u64 + 1).read_to_end(&mut bytes));
    if read.map_err(|error| unreadable(name, &error))? > MAX_TEXT_BYTES {
        return Err(Error::Input(format!("{name} is too large: a text may have {} MiB", MAX_TEXT_BYTES >> 20)));
    }
    Ok(bytes)
}

fn unreadable(name: &str, error: &io::Error) -> Error {
    Error::Input(format!("{name} can't be read: {error}"))
}

fn too_many() -> Error {
    Error::Input(format!("a folder may have {MAX_FILES} files"))
}
