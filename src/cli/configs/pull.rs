//! Writes the texts of a server to a folder that `apply` takes unchanged.

use std::collections::{BTreeSet, HashMap};
use std::fs;
use std::io::{self, ErrorKind, Write};
use std::path::Path;

use serde_json::json;

use super::screen::Screen;
use crate::error::{Error, Result};
use crate::import::folder;
use crate::model::encoding;
use crate::model::verdict::Verdict;
use crate::os::names;
use crate::os::rights::{self, WithMode as _};
use crate::wire::archive::layout::{self, MANIFEST_FILE};
use crate::wire::archive::pulled::Earlier;
use crate::wire::source::{Choice, Source, Wanted, plain};

/// The length of the longest name of a file on the usual file systems, in bytes.
const MAX_NAME_BYTES: usize = 255;

/// The folder of a pull, which may not exist yet.
pub(super) struct Folder<'p> {
    root: &'p Path,
    manifest: Earlier,
    manifest_bytes: Option<Vec<u8>>,
}

/// What a pull does to a folder. Each item is a path in it.
#[derive(Default)]
struct Work<'s> {
    new: Vec<(String, &'s str)>,
    changed: Vec<(String, &'s str)>,
    /// The files of chosen configurations that the server lacks.
    strays: Vec<String>,
    /// What was in the files that are to be written.
    seen: Vec<(String, Option<Vec<u8>>)>,
}

impl<'p> Folder<'p> {
    pub(super) fn open(root: &'p Path) -> Result<Self> {
        let manifest_bytes = fs::canonicalize(root).map_or(Ok(None), |real| read(&real, MANIFEST_FILE))?;
        Ok(Self { root, manifest: Earlier::read(manifest_bytes.clone().unwrap_or_default())?, manifest_bytes })
    }

    pub(super) fn namespace(&self) -> Option<&str> {
        self.manifest.namespace()
    }

    pub(super) fn has_items(&self) -> bool {
        self.manifest.has_items()
    }

    pub(super) fn has_empty_manifest(&self) -> bool {
        self.manifest_bytes.is_some() && self.manifest.is_empty()
    }
}

pub(super) fn run(
    source: &Source,
    Folder { root, manifest: earlier, manifest_bytes }: &Folder<'_>,
    (choice, prune): (&Choice, bool),
    yes: bool,
    screen: &mut Screen,
) -> Result<Verdict> {
    if source.texts.is_empty() && !choice.only.is_empty() {
        return Err(Error::Input("no configuration of the namespace is chosen; check the patterns of --only".into()));
    }
    if prune {
        source.reach.check_pruning()?;
    }
    source.texts.iter().try_for_each(check_name)?;
    let failed = |name: &str, error: io::Error| Error::Input(format!("{}: {error}", root.join(name).display()));
    let real = fs::create_dir_all(root).and_then(|()| fs::canonicalize(root)).map_err(|error| failed("", error))?;
    let pulled: BTreeSet<String> = source.texts.iter().map(Wanted::path).collect();
    let present: BTreeSet<String> = folder::list(&real)?.into_iter().map(|(path, _)| path).collect();
    check_apart(&pulled, &present, |one, other| names::are_one(&real, one, other))?;
    let mut work = compare(source, &real)?;
    work.seen.push((MANIFEST_FILE.to_owned(), manifest_bytes.clone()));
    work.strays = earlier.chosen(&present, &source.texts.iter().map(|one| &*one.group).collect(), choice)?;
    work.strays.retain(|path| !pulled.contains(path));
    let removed: BTreeSet<String> = work.strays.iter().filter(|_| prune).cloned().collect();
    let manifest = earlier.renew(source, choice, &(&present - &removed))?;

    let loses = !work.changed.is_empty() || !removed.is_empty() || manifest.loses;
    screen.asks(loses && !yes);
    show(&work, prune, source, screen);
    if manifest.loses {
        screen.marked('~', MANIFEST_FILE);
    }
    if let Some((own, other)) = earlier.namespace().zip(choice.namespace.as_deref()).filter(|(a, b)| a != b) {
        let [own, other] = [own, other].map(|id| screen.namespaces.shown(id));
        screen.remark(&format!("the folder has been that of the namespace {own}, and these texts are from {other}"));
    }
    for path in &manifest.newly_ignored {
        screen.remark(&format!("{path} belongs to an application, so it goes under `ignore` in {MANIFEST_FILE}"));
    }
    if loses && !yes && !screen.confirm("Replace these files?")? {
        screen.remark("nothing was written");
        screen.json(&json!({ "written": false }));
        return Ok(Verdict::Bad);
    }
    for (path, bytes) in &work.seen {
        if read(&real, path)? != *bytes {
            return Err(Error::Input(format!("nothing was written, because {path} was edited meanwhile")));
        }
    }
    // The manifest comes first, so that a folder never has texts without their namespace.
    if manifest_bytes.as_deref() != Some(manifest.text.as_bytes()) {
        replace(&real.join(MANIFEST_FILE), &manifest.text).map_err(|error| failed(MANIFEST_FILE, error))?;
    }
    for (path, text) in work.new.iter().chain(&work.changed) {
        let file = real.join(path);
        file.parent()
            .map_or(Ok(()), fs::create_dir_all)
            .and_then(|()| write_closed(&file, text))
            .map_err(|error| failed(path, error))?;
    }
    removed.iter().try_for_each(|path| fs::remove_file(real.join(path)).map_err(|error| failed(path, error)))?;
    let (new, changed, unchanged) =
        (work.new.len(), work.changed.len(), pulled.len() - work.new.len() - work.changed.len());
    screen.line(&format!("Pulled: {new} new, {changed} changed, {} removed, {unchanged} unchanged.", removed.len()));
    if pulled.is_empty() {
        screen.remark("the namespace is empty; add a file GROUP/DATAID for each configuration, and apply the folder");
    }
    screen.json(
        &json!({ "written": true, "new": new, "changed": changed, "removed": removed.len(), "unchanged": unchanged }),
    );
    Ok(Verdict::Good)
}

/// Writes a configuration, which may hold passwords, so that other users of the machine can't read it.
fn write_closed(file: &Path, text: &str) -> io::Result<()> {
    let mut writer = fs::File::options().write(true).create(true).truncate(true).with_mode(0o600).open(file)?;
    // Only its owner may change the mode of a file that is there already, and some file systems have no modes.
    let _ = rights::close_to_others(file);
    writer.write_all(text.as_bytes())
}

/// Gives a file all of its new text or none, also on a full disk. A link stays one.
fn replace(file: &Path, text: &str) -> io::Result<()> {
    let file = fs::canonicalize(file).unwrap_or_else(|_| file.to_owned());
    // The library's own way to create the file would close it to all other users.
    let mut draft = tempfile::Builder::new().make_in(file.with_file_name(""), |path| fs::File::create_new(path))?;
    draft.write_all(text.as_bytes())?;
    if let Ok(old) = fs::metadata(&file) {
        draft.as_file().set_permissions(old.permissions())?;
    }
    names::rename(&draft.into_temp_path(), &file)
}

/// Finds the texts that the folder lacks, or has in another version.
fn compare<'s>(source: &'s Source, root: &Path) -> Result<Work<'s>> {
    let (mut work, mut targets) = (Work::default(), HashMap::new());
    for one in &source.texts {
        let path = one.path();
        if let Ok(target) = fs::canonicalize(root.join(&path))
            && let Some(other) = targets.insert(target, one).filter(|other| other.text != one.text)
        {
            return Err(Error::Input(format!("a link joins {} and {path}, but their texts differ", other.path())));
        }
        let old = read(root, &path)?;
        match old.as_deref().map(encoding::to_utf8).as_deref().map(str::from_utf8) {
            None => work.new.push((path.clone(), &one.text)),
            Some(Ok(old)) if old == one.text || plain(old) == one.text => continue,
            Some(_) => work.changed.push((path.clone(), &one.text)),
        }
        work.seen.push((path, old));
    }
    Ok(work)
}

/// Fails unless a file with the name of a configuration would be read as that configuration.
fn check_name(one: &Wanted) -> Result<()> {
    let path = one.path();
    let is_plain = |name: &String| name.len() <= MAX_NAME_BYTES && names::is_possible(name);
    if [&one.group, &one.data_id].into_iter().all(is_plain)
        && one.group != MANIFEST_FILE
        && layout::path_of(path.as_bytes()).as_ref() == Some(&path)
    {
        return Ok(());
    }
    Err(Error::Input(format!("{path} can't be the name of a file; choose the others with --only")))
}

/// Fails if a `pulled` path would share its file or its folder with one of another spelling, as on the usual disks of
/// macOS and Windows. `are_one` says that of two names that only differ in the case of their letters.
fn check_apart(
    pulled: &BTreeSet<String>,
    present: &BTreeSet<String>,
    are_one: impl Fn(&str, &str) -> io::Result<bool>,
) -> Result<()> {
    fn with_groups(paths: &BTreeSet<String>) -> BTreeSet<(&str, &str)> {
        let parts = paths.iter().map(|path| path.split_once('/').unwrap_or((path, "")));
        parts.flat_map(|(group, name)| [("", group), (group, name.trim_end_matches('/'))]).collect()
    }
    let (pulled, mut spellings) = (with_groups(pulled), HashMap::<_, Vec<&str>>::new());
    let folded = |name: &str| name.to_uppercase().to_lowercase();
    for (group, name) in with_groups(present).into_iter().chain([("", MANIFEST_FILE)]).chain(pulled.iter().copied()) {
        spellings.entry((group, folded(name))).or_default().push(name);
    }
    for (group, name) in pulled {
        for other in spellings.get(&(group, folded(name))).into_iter().flatten().filter(|other| **other != name) {
            let path = |name: &str| if group.is_empty() { name.to_owned() } else { format!("{group}/{name}") };
            if are_one(name, other).map_err(|error| Error::Input(format!("{}: {error}", path(name))))? {
                return Err(Error::Input(format!(
                    "nothing was written, because {} and {} are the same name on this disk; choose one with --only, and \
                     pull it into a folder that lacks the other",
                    path(name),
                    path(other)
                )));
            }
        }
    }
    Ok(())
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

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn two_spellings_are_only_refused_where_they_are_one_file() {
        let cases: [(&[&str], &[&str], Option<&str>); 7] = [
            (&["G/App.yaml", "G/app.yaml"], &[], Some("G/App.yaml and G/app.yaml")),
            (&["G/Ä", "G/ä"], &[], Some("G/Ä and G/ä")),
            (&["DEV/a", "dev/b"], &[], Some("DEV and dev")),
            (&["G/App.yaml"], &["G/app.yaml"], Some("G/App.yaml and G/app.yaml")),
            (&["DEV/a"], &["dev/b"], Some("DEV and dev")),
            (&[".METADATA.yml/a"], &[], Some(".METADATA.yml and .metadata.yml")),
            (&["G/a", "H/A"], &["G/a", "G/B", "G/b"], None),
        ];
        let set = |paths: &[&str]| paths.iter().map(ToString::to_string).collect();
        for (pulled, present, clash) in cases {
            assert_eq!(check_apart(&set(pulled), &set(present), |_, _| Ok(false)), Ok(()));
            match (check_apart(&set(pulled), &set(present), |_, _| Ok(true)), clash) {
                (Err(error), Some(clash)) => assert!(error.message().contains(clash), "{error}"),
                (checked, clash) => assert_eq!((checked, clash), (Ok(()), None)),
            }
        }
    }
}
