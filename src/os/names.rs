//! Renames and removes files and folders, and knows which names they can have.
//!
//! Unix doesn't care whether a file is open. Windows does, in two ways:
//!
//! - It renames no folder with an open file in it, and may not remove one. So the caller closes its files first. The
//!   functions here then wait for what is still open for a moment, such as a database that is closing or a virus scanner.
//! - Except on NTFS since Windows 10, an open file keeps its name even if it is removed, and can't be replaced. It can
//!   be renamed, though. So it is *set aside* under a name such as `snapshot.5f0c29ab.replaced` first. If the process is
//!   killed right after that, [`finish_interrupted`] puts it back.

use std::fs;
use std::io::{self, ErrorKind};
use std::path::{Path, PathBuf};
use std::time::{Duration, Instant};

/// Whether `a/b/..` leads to `a` even if `b` doesn't exist.
pub(crate) const RESOLVES_DOTS_AS_TEXT: bool = cfg!(windows);
/// Whether a file that one program has open can be removed by another, however it was opened.
pub(crate) const CAN_REMOVE_OPEN_FILES: bool = !cfg!(windows);
/// How long the rename of a folder waits for open files. Only starts and tools do that, and they fail otherwise.
const FOLDER_PATIENCE: Duration = Duration::from_secs(10);
/// How long other changes wait. A running node makes them, and can try again later.
const PATIENCE: Duration = Duration::from_secs(2);
const RETRY_PAUSE: Duration = Duration::from_millis(2);
/// The extensions of files that are set aside.
const REPLACED: &str = "replaced";
const REMOVED: &str = "removed";

/// Renames a file or a folder. A file replaces the one at `to`, even if that is open.
pub(crate) fn rename(from: &Path, to: &Path) -> io::Result<()> {
    if from.is_dir() {
        return patiently(FOLDER_PATIENCE, || check_closed(from).and_then(|()| fs::rename(from, to)));
    }
    patiently(PATIENCE, || match fs::rename(from, to) {
        Err(error) if is_in_use(&error) && to.is_file() && !is_read_only(to) => replace_open(from, to),
        renamed => renamed,
    })
}

fn is_read_only(path: &Path) -> bool {
    fs::metadata(path).is_ok_and(|found| found.permissions().readonly())
}

fn replace_open(from: &Path, to: &Path) -> io::Result<()> {
    let aside = set_aside(to, REPLACED)?;
    if let Err(error) = fs::rename(from, to) {
        return fs::rename(&aside, to).and(Err(error));
    }
    // If the old file stays, `finish_interrupted` removes it.
    let _ = fs::remove_file(aside);
    Ok(())
}

fn set_aside(path: &Path, extension: &str) -> io::Result<PathBuf> {
    let aside = path.with_added_extension(format!("{:08x}.{extension}", fastrand::u32(..)));
    fs::rename(path, &aside).map(|()| aside)
}

/// Removes a file that may be open. Its name is free at once.
pub(crate) fn remove_file(path: &Path) -> io::Result<()> {
    if cfg!(windows) && path.is_file() {
        fs::remove_file(patiently(PATIENCE, || set_aside(path, REMOVED))?)
    } else {
        fs::remove_file(path)
    }
}

/// Removes a folder with all that is in it.
pub(crate) fn remove_folder(path: &Path) -> io::Result<()> {
    patiently(PATIENCE, || fs::remove_dir_all(path))
}

/// Puts back the files in `dir` that a killed process has set aside and not replaced, and removes the others. Every
/// system does this, because a folder may come from another one.
pub(crate) fn finish_interrupted(dir: &Path) -> io::Result<()> {
    for entry in fs::read_dir(dir)? {
        let path = entry?.path();
        let name = path.file_name().unwrap_or_default().to_string_lossy();
        let [extension, number, original] = name.rsplitn(3, '.').collect::<Vec<_>>()[..] else { continue };
        if ![REPLACED, REMOVED].contains(&extension) || number.len() != 8 || u32::from_str_radix(number, 16).is_err() {
            continue;
        }
        if extension == REPLACED && !dir.join(original).try_exists()? {
            fs::rename(&path, dir.join(original))?;
        } else {
            // Another process may still have the file open, and it does no harm.
            let _ = fs::remove_file(&path);
        }
    }
    Ok(())
}

fn patiently<T>(patience: Duration, mut attempt: impl FnMut() -> io::Result<T>) -> io::Result<T> {
    let end = Instant::now() + patience;
    loop {
        match attempt() {
            Err(error) if is_in_use(&error) && Instant::now() < end => std::thread::sleep(RETRY_PAUSE),
            result => return result,
        }
    }
}

fn is_in_use(error: &io::Error) -> bool {
    match error.raw_os_error() {
        // These are ERROR_ACCESS_DENIED, _SHARING_VIOLATION, _DIR_NOT_EMPTY and _DELETE_PENDING.
        Some(number) => cfg!(windows) && matches!(number, 5 | 32 | 145 | 303),
        None => error.kind() == ErrorKind::ResourceBusy,
    }
}

/// Fails in a debug build for Linux if this process has a file below `dir` open, so that tests notice what Windows
/// would refuse.
fn check_closed(dir: &Path) -> io::Result<()> {
    if !cfg!(debug_assertions) {
        return Ok(());
    }
    let dir = fs::canonicalize(dir)?;
    let mut open = super::process::proc_entries("self/fd").filter_map(|link| fs::read_link(link).ok());
    match open.find(|path| *path != dir && path.starts_with(&dir) && path.exists()) {
        Some(path) => Err(io::Error::new(ErrorKind::ResourceBusy, format!("{} is open", path.display()))),
        None => Ok(()),
    }
}

/// Whether this system can give a file the name.
pub(crate) fn is_possible(name: &str) -> bool {
    !name.contains('/') && name != ".." && (cfg!(unix) || is_possible_on_windows(name))
}

fn is_possible_on_windows(name: &str) -> bool {
    let stem = name.split('.').next().unwrap_or_default().trim_end_matches(' ').to_ascii_uppercase();
    let port = stem.strip_prefix("COM").or_else(|| stem.strip_prefix("LPT"));
    let is_port = port.is_some_and(|digit| digit.chars().count() == 1 && "0123456789¹²³".contains(digit));
    let is_device = is_port || ["CON", "CONIN$", "CONOUT$", "PRN", "AUX", "NUL"].contains(&&*stem);
    !is_device && !name.ends_with(['.', ' ']) && !name.contains(|letter| letter < ' ' || r#"<>:"\|?*"#.contains(letter))
}

/// Whether two names lead to one file in `dir`. That depends on the file system, so this tries it out.
pub(crate) fn are_one(dir: &Path, one: &str, other: &str) -> io::Result<bool> {
    let scratch = tempfile::tempdir_in(dir)?;
    fs::write(scratch.path().join(one), "")?;
    scratch.path().join(other).try_exists()
}

#[cfg(test)]
mod tests {
    use std::fs::File;

    use super::*;

    fn listing(dir: &Path) -> Vec<(String, String)> {
        let read = |path: PathBuf| (path.file_name().unwrap().display().to_string(), fs::read_to_string(path).unwrap());
        let mut files: Vec<_> = fs::read_dir(dir).unwrap().map(|entry| read(entry.unwrap().path())).collect();
        files.sort();
        files
    }

    #[test]
    fn an_open_file_is_replaced_or_removed_and_stays_readable() {
        let dir = tempfile::tempdir().unwrap();
        let (path, new) = (dir.path().join("snapshot"), dir.path().join("snapshot.new"));
        let mut open = Vec::new();
        for (text, replace) in [("1", rename as fn(&Path, &Path) -> _), ("2", rename), ("3", replace_open)] {
            fs::write(&new, text).unwrap();
            replace(&new, &path).unwrap();
            open.push(File::open(&path).unwrap());
        }
        remove_file(&path).unwrap();
        fs::write(&path, "4").unwrap();
        assert_eq!(open.into_iter().map(|file| io::read_to_string(file).unwrap()).collect::<String>(), "123");
        assert_eq!(listing(dir.path()), [("snapshot".into(), "4".into())]);
    }

    #[test]
    fn a_kill_while_a_file_is_set_aside_loses_nothing_and_revives_nothing() {
        let dir = tempfile::tempdir().unwrap();
        for (name, extension) in [("token.key", REPLACED), ("members.last", REPLACED), ("snapshot", REMOVED)] {
            fs::write(dir.path().join(name), "old").unwrap();
            set_aside(&dir.path().join(name), extension).unwrap();
        }
        fs::write(dir.path().join("members.last"), "new").unwrap();
        fs::write(dir.path().join("notes.txt.removed"), "of a user").unwrap();
        finish_interrupted(dir.path()).unwrap();
        let expected = [("members.last", "new"), ("notes.txt.removed", "of a user"), ("token.key", "old")];
        assert_eq!(listing(dir.path()), expected.map(|(name, text)| (name.into(), text.into())));
    }

    #[test]
    #[cfg(debug_assertions)]
    fn a_folder_is_only_renamed_when_its_files_are_closed() {
        if crate::os::skips_without_linux() {
            return;
        }
        let dir = tempfile::tempdir().unwrap();
        let (from, to) = (dir.path().join("from"), dir.path().join("to"));
        fs::create_dir(&from).unwrap();
        let file = File::create(from.join("db")).unwrap();
        std::thread::scope(|scope| {
            let renaming = scope.spawn(|| rename(&from, &to));
            std::thread::sleep(Duration::from_millis(50));
            assert!(from.exists());
            drop(file);
            renaming.join().unwrap().unwrap();
        });
        assert!(to.join("db").exists());
    }

    #[test]
    fn knows_the_names_that_windows_refuses() {
        for name in ["app.yaml", "null", "COM", "com10.txt", "console.yml", "a b", "订单.yaml", ".env"] {
            assert!(is_possible_on_windows(name), "{name}");
        }
        for name in ["a:b", "a\\b", "a.", "a ", "NUL", "nul.yaml", "Aux .tar.gz", "COM1", "lpt².x", "a*", "a\tb"] {
            assert!(!is_possible_on_windows(name), "{name}");
        }
    }
}
