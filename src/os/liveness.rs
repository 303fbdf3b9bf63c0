//! Keeps the time at which a process was last alive where a kill doesn't take it, and where it wears no disk.
//!
//! Even one overwritten byte makes ext4 commit its own journal five seconds later. So a process at rest leaves its file
//! alone, and writes a *liveness mark* to a file system in memory: "this file, in this state, was still current at this
//! time".
//!
//! A mark is only a refinement. It is lost with the machine or the container, and only Linux has a place for it. So the
//! file itself still has to get the time now and then.

use std::fs::{self, File, Metadata};
use std::path::{Path, PathBuf};
use std::sync::Once;
use std::time::Duration;

use super::files::{AtOffset, Identity, is_same_file};
use super::rights::{Account, WithMode};

const FOLDER: &str = "/dev/shm";
const PREFIX: &str = "nacre-alive-";
/// The marks of killed processes are removed at this age, at which a minute more or less no longer matters.
const MAX_AGE: Duration = Duration::from_secs(3_600);

/// The mark of one file. Dropping it removes it.
#[derive(Debug, Default)]
pub(crate) struct LivenessMark(Option<(File, PathBuf)>);

impl LivenessMark {
    /// Notes that the `state` of the file at `path` is current at `at_ms`. Returns `false` if that can't be noted.
    pub(crate) fn write(&mut self, path: &Path, state: &[u8], at_ms: u64) -> bool {
        let Some(place) = place_of(path) else { return false };
        if !self.0.as_ref().is_some_and(|(file, _)| is_same_file(file, &place)) {
            *self = Self(create(&place).map(|file| (file, place)));
        }
        self.0.as_ref().is_some_and(|(file, _)| file.write_whole_at(&encode(state, at_ms), 0).is_ok())
    }

    /// Whether the file at `path` has a mark, for whichever state.
    pub(crate) fn exists(path: &Path) -> bool {
        let Some(place) = trusted_place(path) else { return false };
        // A new file may get the number of a removed one, whose killed process has left a mark behind.
        let written = fs::metadata(place).and_then(|mark| mark.modified());
        let created = fs::metadata(path).and_then(|file| file.created());
        written.ok().zip(created.ok()).is_none_or(|(written, created)| written >= created)
    }

    /// Returns the last time that was noted for exactly this `state` of the file at `path`.
    pub(crate) fn read(path: &Path, state: &[u8]) -> Option<u64> {
        let bytes = fs::read(trusted_place(path)?).ok()?;
        let at_ms = u64::from_be_bytes(*bytes.first_chunk()?);
        (bytes == encode(state, at_ms)).then_some(at_ms)
    }
}

impl Drop for LivenessMark {
    fn drop(&mut self) {
        if let Some((_, place)) = self.0.take().filter(|(file, place)| is_same_file(file, place)) {
            // A mark that stays is still true.
            let _ = fs::remove_file(place);
        }
    }
}

fn place_of(path: &Path) -> Option<PathBuf> {
    let Identity { device, number } = cfg!(target_os = "linux").then(|| Identity::at(path))??;
    Some(Path::new(FOLDER).join(format!("{PREFIX}{device}-{number}")))
}

/// Returns where the mark of the file at `path` is, if there is one that counts.
fn trusted_place(path: &Path) -> Option<PathBuf> {
    let place = place_of(path)?;
    let found = fs::symlink_metadata(&place).ok()?;
    (found.is_file() && is_trusted(&found, &fs::metadata(path).ok()?)).then_some(place)
}

fn encode(state: &[u8], at_ms: u64) -> Vec<u8> {
    let time = at_ms.to_be_bytes();
    [&time[..], &crc32fast::hash(&[state, &time].concat()).to_be_bytes()].concat()
}

/// All users can write to the folder, so a mark only counts if it is from this user or from the owner of its file.
fn is_trusted(mark: &Metadata, file: &Metadata) -> bool {
    let trusted = [Account::of_process(), Account::of_file(file)];
    Account::of_file(mark).is_some_and(|account| trusted.iter().flatten().any(|one| one.user == account.user))
}

/// Always makes a new file, so that it follows no link that another user has put there.
fn create(place: &Path) -> Option<File> {
    static SWEEP: Once = Once::new();
    let _ = fs::remove_file(place);
    let file = File::options().write(true).create_new(true).with_mode(0o640).open(place).ok()?;
    SWEEP.call_once(|| _ = remove_old(Path::new(FOLDER), &file));
    Some(file)
}

/// Removes the marks in `folder` that are much older than the `new` one. A living process writes its own again.
fn remove_old(folder: &Path, new: &File) -> std::io::Result<()> {
    let now = new.metadata()?.modified()?;
    for entry in fs::read_dir(folder)?.flatten() {
        let age = || now.duration_since(entry.metadata().ok()?.modified().ok()?).ok();
        if entry.file_name().to_string_lossy().starts_with(PREFIX) && age() > Some(MAX_AGE) {
            // Those of other users can't be removed.
            let _ = fs::remove_file(entry.path());
        }
    }
    Ok(())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_mark_belongs_to_one_state_of_one_file_and_leaves_nothing_behind() {
        let [file, other] = [(); 2].map(|()| tempfile::NamedTempFile::new().unwrap());
        let (path, mut mark) = (file.path(), LivenessMark::default());
        if crate::os::skips_without("a file system in memory", !mark.write(path, b"a", 7)) {
            return;
        }
        assert_eq!(LivenessMark::read(path, b"a"), Some(7));
        assert_eq!([LivenessMark::read(path, b"b"), LivenessMark::read(other.path(), b"a")], [None, None]);
        let place = place_of(path).unwrap();
        fs::remove_file(&place).unwrap();
        assert!(mark.write(path, b"a", 8));
        assert_eq!(LivenessMark::read(path, b"a"), Some(8));
        drop(mark);
        assert!(!place.exists());
    }

    #[test]
    fn the_mark_of_an_earlier_file_with_the_same_number_does_not_count() {
        let file = tempfile::NamedTempFile::new().unwrap();
        let created = file.as_file().metadata().unwrap().created();
        let mut mark = LivenessMark::default();
        if crate::os::skips_without(
            "liveness marks and times of creation",
            created.is_err() || !mark.write(file.path(), b"", 0),
        ) {
            return;
        }
        assert!(LivenessMark::exists(file.path()));
        mark.0.as_ref().unwrap().0.set_modified(created.unwrap() - Duration::from_secs(1)).unwrap();
        assert!(!LivenessMark::exists(file.path()));
    }

    #[test]
    fn only_old_marks_are_swept() {
        let folder = tempfile::tempdir().unwrap();
        let paths = ["nacre-alive-1-1", "nacre-alive-1-2", "other"].map(|name| folder.path().join(name));
        let [new, old @ ..] = paths.each_ref().map(|path| File::create(path).unwrap());
        old.into_iter().for_each(|file| file.set_modified(std::time::SystemTime::now() - 2 * MAX_AGE).unwrap());
        remove_old(folder.path(), &new).unwrap();
        assert_eq!(paths.map(|path| path.exists()), [true, false, true]);
    }
}
