//! Appends lines to the files of one log, begins new files and deletes old ones.
//!
//! Lines are appended to the *current* file of the log. When a new day has begun, or when the next lines would make the
//! current file too large, the log is rolled: the current file is renamed after its day, and a new one begins. Then the
//! oldest rolled files are deleted until the log is within its limits ([`LogLimits`]).
//!
//! ```text
//! nacos.log                       current file
//! nacos.log.2026-11-22.1          rolled today
//! nacos.log.2026-11-22.0          rolled today, earlier
//!
//! access_log.2026-11-22.log       current file of the access log, which has the day in its name
//! access_log.2026-11-22.log.0     rolled today
//! access_log.2026-11-21.log       last file of yesterday
//! ```
//!
//! The current file is opened again whenever lines are written. So nothing has to be remembered in the meantime. When
//! somebody moves or deletes the file, the next lines simply begin a new one.

use std::fs::{self, File, Metadata};
use std::io::{self, ErrorKind, Write as _};
use std::path::{Path, PathBuf};

use jiff::civil::Date;
use jiff::tz::TimeZone;
use jiff::{Span, Timestamp};

use crate::os::rights::{self, WithMode as _};
use crate::os::{files, names};
use crate::settings::LogLimits;

/// Length in bytes of the day in a file name, such as `2026-11-22`.
const DAY_BYTES: usize = 10;

/// One log, such as `nacos`. It consists of a current file and of older files with the day in their names.
pub(super) struct RollingLog {
    dir: PathBuf,
    /// The text before the day in the name of an old file: `nacos.log.` in `nacos.log.2026-11-22.0`.
    before_day: String,
    /// The text between the day and the number in the name of an old file: `.log` in `access_log.2026-11-22.log.0`, and
    /// nothing in `nacos.log.2026-11-22.0`.
    after_day: &'static str,
    /// Name of the current file; `None` for the access log, whose current file has the day in its name.
    current: Option<String>,
    limits: LogLimits,
}

/// An old file of a log, such as `nacos.log.2026-11-22.0`. No more lines are appended to it.
#[derive(Debug, PartialEq, Eq, PartialOrd, Ord)]
struct RolledFile {
    day: Date,
    /// The number at the end of the file name, for example 3 in `nacos.log.2026-11-22.3`. In the access log, the last
    /// file of a day has no number. It gets `u32::MAX` here, because it is the newest file of the day.
    number: u32,
    name: String,
    bytes: u64,
}

impl RollingLog {
    /// Describes the log whose current file is `NAME.log`. No file is read or written yet.
    pub(super) fn new(dir: &Path, name: &str, limits: LogLimits) -> Self {
        let current = Some(format!("{name}.log"));
        Self { dir: dir.to_owned(), before_day: format!("{name}.log."), after_day: "", current, limits }
    }

    /// Describes the log whose current file is `NAME.YYYY-MM-DD.log`. No file is read or written yet.
    pub(super) fn with_day(dir: &Path, name: &str, limits: LogLimits) -> Self {
        Self { dir: dir.to_owned(), before_day: format!("{name}."), after_day: ".log", current: None, limits }
    }

    /// Returns the maximum size of the current file in bytes. It is at most half of the size that the whole log may
    /// have, so that the log can always keep an older file.
    pub(super) fn max_file_bytes(&self) -> u64 {
        self.limits.file_bytes.min(self.limits.total_bytes / 2)
    }

    /// Appends complete lines to the current file. If necessary, begins a new file first. When an error is returned,
    /// none of the lines is in the log.
    pub(super) fn append(&self, lines: &[u8], today: Date) -> io::Result<()> {
        fs::DirBuilder::new().recursive(true).with_mode(0o750).create(&self.dir)?;
        let path = self.dir.join(self.current_name(today));
        let open = || File::options().create(true).append(true).with_mode(0o640).open(&path);
        let mut file = open()?;
        let metadata = file.metadata()?;
        let mut length = metadata.len();
        let day = if self.current.is_some() { last_written(&metadata).unwrap_or(today) } else { today };
        if length > 0 && (day != today || length + lines.len() as u64 > self.max_file_bytes()) {
            self.roll(&path, day)?;
            self.delete_old_files(today)?;
            (file, length) = (open()?, 0);
        }
        // When the disk is full, perhaps only half a line was written. Remove that half, so that the next line doesn't
        // continue it.
        file.write_all(lines).inspect_err(|_| _ = files::truncate(&path, length))
    }

    fn current_name(&self, today: Date) -> String {
        self.current.clone().unwrap_or_else(|| format!("{}{today}{}", self.before_day, self.after_day))
    }

    /// Renames the current file, so that a new one can begin. `day` is the day of its last line.
    fn roll(&self, path: &Path, day: Date) -> io::Result<()> {
        let numbers = self.rolled_files()?.into_iter().filter(|file| file.day == day && file.number < u32::MAX);
        let number = numbers.map(|file| file.number + 1).max().unwrap_or(0);
        names::rename(path, &self.dir.join(format!("{}{day}{}.{number}", self.before_day, self.after_day)))
    }

    /// Deletes old files of the log. A file is deleted if it is older than allowed. If the log takes more disk space
    /// than allowed, only its newest files are kept. Some space is reserved, so that the current file can grow.
    pub(super) fn delete_old_files(&self, today: Date) -> io::Result<()> {
        let current = self.current_name(today);
        let max_age = self.limits.days.map(|days| Span::new().days(days));
        let oldest_day = max_age.and_then(|age| today.checked_sub(age).ok());
        let mut room = self.limits.total_bytes.saturating_sub(self.max_file_bytes());
        let mut files = self.rolled_files()?;
        // Earlier releases have left their logs open to all users. A file of another owner stays as it is.
        for name in files.iter().map(|file| &file.name).chain([&current]) {
            let _ = rights::close_to_others(&self.dir.join(name));
        }
        files.retain(|file| file.name != current);
        files.sort_unstable();
        for file in files.iter().rev() {
            if oldest_day.is_none_or(|oldest| file.day >= oldest) && file.bytes <= room {
                room -= file.bytes;
                continue;
            }
            // Everything older than a deleted file is deleted too, so that the log has no gaps.
            room = 0;
            match fs::remove_file(self.dir.join(&file.name)) {
                Err(error) if error.kind() != ErrorKind::NotFound => return Err(error),
                _ => {}
            }
        }
        Ok(())
    }

    /// Finds the old files of this log by their names. Files with other names belong to somebody else and are never
    /// touched.
    fn rolled_files(&self) -> io::Result<Vec<RolledFile>> {
        let mut files = Vec::new();
        let entries = match fs::read_dir(&self.dir) {
            Err(error) if error.kind() == ErrorKind::NotFound => return Ok(files),
            entries => entries?,
        };
        for entry in entries {
            let entry = entry?;
            if let Ok(name) = entry.file_name().into_string()
                && let Some((day, number)) = self.day_and_number(&name)
                && let Ok(metadata) = entry.metadata()
            {
                files.push(RolledFile { day, number, name, bytes: metadata.len() });
            }
        }
        Ok(files)
    }

    /// Parses the day and the number in the name of an old log file. Returns `None` for every name that this log would
    /// not give to a file.
    fn day_and_number(&self, name: &str) -> Option<(Date, u32)> {
        let (day, rest) = name.strip_prefix(&self.before_day)?.split_at_checked(DAY_BYTES)?;
        let number = match rest.strip_prefix(self.after_day)? {
            "" if self.current.is_none() => u32::MAX,
            number => number.strip_prefix('.').filter(|digits| !digits.starts_with('+'))?.parse().ok()?,
        };
        Some((day.parse().ok()?, number))
    }
}

/// Returns the local day on which a file was last written.
fn last_written(metadata: &Metadata) -> Option<Date> {
    let written = Timestamp::try_from(metadata.modified().ok()?).ok()?;
    Some(written.to_zoned_datetime(TimeZone::system()).date())
}

#[cfg(test)]
mod tests {
    use std::time::SystemTime;

    use super::*;

    const SMALL: LogLimits = LogLimits { file_bytes: 10, days: Some(7), total_bytes: 60 };
    const LARGE: LogLimits = LogLimits { file_bytes: 1 << 20, days: Some(7), total_bytes: 1 << 30 };

    fn day(text: &str) -> Date {
        text.parse().unwrap()
    }

    fn names(dir: &Path) -> Vec<String> {
        let names = fs::read_dir(dir).unwrap().map(|entry| entry.unwrap().file_name().into_string().unwrap());
        let mut names: Vec<String> = names.collect();
        names.sort_unstable();
        names
    }

    /// Changes the file's time, as if it had last been written at noon of the day `written`.
    fn date_back(path: &Path, written: Date) {
        let noon = written.at(12, 0, 0, 0).to_zoned_datetime(TimeZone::system()).unwrap();
        File::options()
            .append(true)
            .open(path)
            .unwrap()
            .set_modified(SystemTime::try_from(noon.timestamp()).unwrap())
            .unwrap();
    }

    #[test]
    fn files_roll_by_size_and_stay_below_the_total_size() {
        let home = tempfile::tempdir().unwrap();
        let dir = home.path().join("logs");
        let log = RollingLog::new(&dir, "nacos", SMALL);
        let today = jiff::ZonedDateTime::now().date();
        for line in ["one\n", "two\n", "three\n", "longer than a file\n", "x\n", "y\n"] {
            log.append(line.as_bytes(), today).unwrap();
        }
        let read = |name: &str| fs::read_to_string(dir.join(name)).unwrap();
        assert_eq!(read("nacos.log"), "x\ny\n");
        assert_eq!(read(&format!("nacos.log.{today}.0")), "one\ntwo\n");
        assert_eq!(read(&format!("nacos.log.{today}.2")), "longer than a file\n");
        for number in 0..100 {
            log.append(format!("{number:08}\n").as_bytes(), today).unwrap();
            let total: u64 = names(&dir).iter().map(|name| fs::metadata(dir.join(name)).unwrap().len()).sum();
            assert!(total <= SMALL.total_bytes, "{total}");
        }
        assert_eq!(read("nacos.log"), "00000099\n");
        assert!(names(&dir).contains(&format!("nacos.log.{today}.100")), "10 comes after 9: {:?}", names(&dir));
    }

    #[test]
    fn files_roll_by_day_and_old_ones_are_deleted() {
        let home = tempfile::tempdir().unwrap();
        let (dir, limits) = (home.path(), LogLimits { days: Some(2), ..LARGE });
        for old in ["nacos.log.2026-11-19.3", "nacos.log.2024-02-29.0", "nacos.log.2026-11-20.0"] {
            fs::write(dir.join(old), "old\n").unwrap();
        }
        let log = RollingLog::new(dir, "nacos", limits);
        log.append(b"1\n", jiff::ZonedDateTime::now().date()).unwrap();
        date_back(&dir.join("nacos.log"), day("2026-11-21"));
        log.append(b"2\n", day("2026-11-22")).unwrap();
        assert_eq!(names(dir), ["nacos.log", "nacos.log.2026-11-20.0", "nacos.log.2026-11-21.0"]);
        assert_eq!(fs::read_to_string(dir.join("nacos.log")).unwrap(), "2\n");
    }

    #[test]
    fn the_access_log_has_the_day_in_the_name_of_every_file() {
        let home = tempfile::tempdir().unwrap();
        let log = RollingLog::with_day(home.path(), "access_log", LogLimits { file_bytes: 2, ..LARGE });
        for (text, today) in
            [("1\n", "2026-11-14"), ("2\n", "2026-11-21"), ("3\n", "2026-11-22"), ("4\n", "2026-11-22")]
        {
            log.append(text.as_bytes(), day(today)).unwrap();
        }
        let kept = ["access_log.2026-11-21.log", "access_log.2026-11-22.log", "access_log.2026-11-22.log.0"];
        assert_eq!(names(home.path()), kept);
        assert_eq!(fs::read_to_string(home.path().join(kept[1])).unwrap(), "4\n");
        log.delete_old_files(day("2026-12-22")).unwrap();
        assert_eq!(names(home.path()), [] as [&str; 0]);
    }

    #[test]
    fn files_of_others_are_never_deleted() {
        let home = tempfile::tempdir().unwrap();
        let others = [
            "access_log.2026-01-01.logs",
            "nacos.log.2026-01-01",
            "nacos.log.2026-01-01.",
            "nacos.log.2026-01-01.+1",
            "nacos.log.2026-01-01.0.gz",
            "nacos.log.2026-01-01.x",
            "nacos.log.2026-1-1.0",
            "nacos.log.bak",
            "nacos2.log.2026-01-01.0",
            "naming-event.log.2026-01-01.0",
        ];
        let others: Vec<_> = others.into_iter().filter(|name| crate::os::names::is_possible(name)).collect();
        for name in &others {
            fs::write(home.path().join(name), "other\n").unwrap();
        }
        for log in
            [RollingLog::new(home.path(), "nacos", SMALL), RollingLog::with_day(home.path(), "access_log", SMALL)]
        {
            log.delete_old_files(day("2026-11-22")).unwrap();
        }
        assert_eq!(names(home.path()), others);
    }

    #[test]
    fn a_file_that_was_moved_away_is_created_again() {
        let home = tempfile::tempdir().unwrap();
        let (log, today) = (RollingLog::new(home.path(), "nacos", LARGE), jiff::ZonedDateTime::now().date());
        let path = home.path().join("nacos.log");
        log.append(b"a\n", today).unwrap();
        log.append(b"b\n", today).unwrap();
        assert_eq!(fs::read_to_string(&path).unwrap(), "a\nb\n");
        fs::rename(&path, home.path().join("moved")).unwrap();
        log.append(b"c\n", today).unwrap();
        assert_eq!(fs::read_to_string(&path).unwrap(), "c\n");
    }
}
