//! Writes the texts of a server to a folder that `apply` takes unchanged.

use std::collections::{BTreeSet, HashMap};
use std::fs;
use std::io::{self, ErrorKind};
use std::path::Path;

use serde_json::json;

use super::screen::Screen;
use crate::error::{Error, Result};
use crate::sources::folder;
use crate::tools::Verdict;
use crate::wire::archive::layout::{self, MANIFEST_FILE};
use crate::wire::source::{Choice, Source, Wanted, plain};

/// The length of the longest name of a file on the usual file systems, in bytes.
const MAX_NAME_BYTES: usize = 255;

/// What a pull does to a folder. Each item is a path in it.
#[derive(Default)]
struct Work<'s> {
    new: Vec<(String, &'s str)>,
    changed: Vec<(String, &'s str)>,
    /// The files of chosen configurations that the server lacks.
    strays: Vec<String>,
}

pub(super) fn run(
    source: &Source,
    root: &Path,
    (only, prune): (&[String], bool),
    yes: bool,
    screen: &mut Screen,
) -> Result<Verdict> {
    if source.texts.is_empty() {
        return Err(Error::Input("no configuration of the namespace is chosen; check the patterns of --only".into()));
    }
    if prune {
        source.reach.check_pruning()?;
    }
    source.texts.iter().try_for_each(check_name)?;
    let failed = |name: &str, error: io::Error| Error::Input(format!("{}: {error}", root.join(name).display()));
    let real = fs::create_dir_all(root).and_then(|()| fs::canonicalize(root)).map_err(|error| failed("", error))?;
    let pulled: BTreeSet<String> = source.texts.iter().map(path_of).collect();
    let (mut work, mut targets) = (Work::default(), HashMap::new());
    for one in &source.texts {
        let path = path_of(one);
        if let Ok(target) = fs::canonicalize(real.join(&path))
            && let Some(other) = targets.insert(target, one).filter(|other| other.text != one.text)
        {
            return Err(Error::Input(format!("a link joins {} and {path}, but their texts differ", path_of(other))));
        }
        match read(&real, &path)? {
            None => work.new.push((path, &one.text)),
            Some(old) if old == one.text.as_bytes() || str::from_utf8(&old).is_ok_and(|old| plain(old) == one.text) => {
            }
            Some(_) => work.changed.push((path, &one.text)),
        }
    }
    let earlier = String::from_utf8_lossy(&read(&real, MANIFEST_FILE)?.unwrap_or_default()).into_owned();
    let choice = Choice { only: only.to_vec(), ..Choice::default() };
    let present: BTreeSet<String> = folder::list(&real)?.into_iter().map(|(path, _)| path).collect();
    let groups = source.texts.iter().map(|one| &*one.group).collect();
    work.strays = layout::chosen(&present, &earlier, &groups, &choice)?;
    work.strays.retain(|path| !pulled.contains(path));
    let removed: BTreeSet<&str> = work.strays.iter().filter(|_| prune).map(String::as_str).collect();
    let stays = |path: &str| present.contains(path) && !pulled.contains(path) && !removed.contains(path);
    let manifest = layout::manifest_for(&source.texts, &earlier, stays)?;

    let loses = !work.changed.is_empty() || !removed.is_empty();
    screen.asks(loses && !yes);
    show(&work, prune, source, screen);
    if loses && !yes && !screen.confirm("Replace these files?")? {
        screen.remark("nothing was written");
        screen.json(&json!({ "written": false }));
        return Ok(Verdict::Bad);
    }
    for (path, text) in
        work.new.iter().chain(&work.changed).map(|(path, text)| (&**path, *text)).chain([(MANIFEST_FILE, &*manifest)])
    {
        let file = real.join(path);
        file.parent()
            .map_or(Ok(()), fs::create_dir_all)
            .and_then(|()| fs::write(&file, text))
            .map_err(|error| failed(path, error))?;
    }
    removed.iter().try_for_each(|path| fs::remove_file(real.join(path)).map_err(|error| failed(path, error)))?;
    let (new, changed, unchanged) =
        (work.new.len(), work.changed.len(), pulled.len() - work.new.len() - work.changed.len());
    screen.line(&format!("Pulled: {new} new, {changed} changed, {} removed, {unchanged} unchanged.", removed.len()));
    screen.json(
        &json!({ "written": true, "new": new, "changed": changed, "removed": removed.len(), "unchanged": unchanged }),
    );
    Ok(Verdict::Good)
}

fn path_of(one: &Wanted) -> String {
    format!("{}/{}", one.group, one.data_id)
}

/// Fails unless a file with the name of a configuration would be read as that configuration.
fn check_name(one: &Wanted) -> Result<()> {
    let path = path_of(one);
    let is_plain = |name: &String| name.len() <= MAX_NAME_BYTES && !name.contains('/') && name != "..";
    if [&one.group, &one.data_id].into_iter().all(is_plain)
        && one.group != MANIFEST_FILE
        && layout::path_of(path.as_bytes()).as_ref() == Some(&path)
    {
        return Ok(());
    }
    Err(Error::Input(format!("{path} can't be the name of a file; choose the others with --only")))
}

/// Returns the bytes of a file, if it exists. Fails if writing it would follow a link out of the folder.
fn read(root: &Path, path: &str) -> Result<Option<Vec<u8>>> {
    for name in [path.split('/').next().unwrap_or_default(), path] {
        match fs::symlink_metadata(root.join(name)) {
            Err(error) if error.kind() == ErrorKind::NotFound => return Ok(None),
            _ => folder::inside(root, name, &root.join(name))?,
        };
    }
    folder::read_file(root, path, &root.join(path)).map(Some)
}

fn show(work: &Work<'_>, prune: bool, source: &Source, screen: &mut Screen) {
    source.remarks.iter().for_each(|remark| screen.remark(remark));
    work.new.iter().for_each(|(path, _)| screen.marked('+', path));
    work.changed.iter().for_each(|(path, _)| screen.marked('~', path));
    for path in &work.strays {
        if prune {
            screen.marked('-', path)
        } else {
            screen.remark(&format!("the server has no {path}; --prune removes the file"))
        }
    }
}
