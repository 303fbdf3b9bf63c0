//! Reads the settings that decide what is logged, in which format, and how much disk space the log files may take
//! (`spec/configuration.md` 7).

use std::path::{Path, PathBuf};

use super::folder_of;
use super::keys::{key, live, settings};
use super::sources::{Source, Sources};
use super::value::{self, boolean, one_of, size, whole};
use crate::error::Result;

const LEVEL_KEY: &str = "nacre.log.level";
const DIR_KEY: &str = "nacre.log.dir";
const LEVELS: &[(&str, &str)] =
    &[("off", "off"), ("error", "error"), ("warn", "warn"), ("info", "info"), ("debug", "debug"), ("trace", "trace")];
const MAX_DAYS: u32 = 3650;

/// How a log line looks.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum LogFormat {
    /// Text for people.
    Text,
    /// One JSON object per line.
    Json,
}

settings! {
    /// The properties about logging as they are in the configuration. [`LogSettings`] is made from them.
    pub(super) struct LogProperties {
        level: &'static str = live(LEVEL_KEY, "info"), one_of(LEVELS);
        format: LogFormat = key("nacre.log.format", "text"),
            one_of(&[("text", LogFormat::Text), ("json", LogFormat::Json)]);
        files: bool = key("nacre.log.files", "true"), boolean;
        dir: String = key(DIR_KEY, ""), value::text;
        file_bytes: u64 = key("nacre.log.max-file-bytes", "16MB"), size("4KB", "1024GB");
        days: Option<u32> = key("nacre.log.max-days", "7"), days;
        total_bytes: u64 = key("nacre.log.max-total-bytes", "64MB"), size("4KB", "1024GB");
        access: bool = key("server.tomcat.accesslog.enabled", "false"), boolean;
        access_days: Option<u32> = key("server.tomcat.accesslog.max-days", "7"), days;
        access_total_bytes: u64 = key("nacre.log.access-max-total-bytes", "256MB"), size("4KB", "1024GB");
    }
}

/// What is logged, and where.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct LogSettings {
    /// The filter that decides which lines are logged. It has the format of the variable `RUST_LOG`, for example
    /// `info,nacre::store=debug`.
    pub(crate) filter: String,
    /// The format of log lines, both on standard error and in files.
    pub(crate) format: LogFormat,
    /// The log files; `None` to log to standard error only.
    pub files: Option<LogFileSettings>,
}

/// The folder of the log files, and the limits for their size and age.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct LogFileSettings {
    /// Absolute path of the folder. It is created with the first log file.
    pub dir: PathBuf,
    /// Limits for each log except the access log.
    pub(crate) limits: LogLimits,
    /// Limits for the access log, which has a line for each HTTP request. `None` to have no access log.
    pub access: Option<LogLimits>,
}

/// Limits for the files of one log, such as `nacos` or `naming-event`. Each log consists of several files.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct LogLimits {
    /// Largest size of one file in bytes. When a file would become larger, the log continues in a new file.
    pub file_bytes: u64,
    /// Files older than this number of days are deleted; `None` to keep them.
    pub(crate) days: Option<u32>,
    /// Largest total size of all files of one log, in bytes. The oldest files are deleted first.
    pub(crate) total_bytes: u64,
}

impl LogSettings {
    pub(super) fn read(sources: &mut Sources, home: &Path) -> Result<Self> {
        let log = LogProperties::read(sources)?;
        // The flag `--log-level` wins over the variable `RUST_LOG`, because a flag applies to this start only.
        let is_flag = matches!(sources.source(LEVEL_KEY), Source::Flag(_));
        let filter =
            sources.variable("RUST_LOG").filter(|_| !is_flag).map_or_else(|| Self::filter(log.level), str::to_owned);
        let limits = LogLimits { file_bytes: log.file_bytes, days: log.days, total_bytes: log.total_bytes };
        let access = LogLimits { days: log.access_days, total_bytes: log.access_total_bytes, ..limits };
        let dir = match log.dir.as_str() {
            // Don't check the default folder here. If it can't be written, the node starts without log files and
            // reports the problem.
            "" => home.join("logs"),
            _ if !log.files => PathBuf::new(),
            dir => folder_of(sources, DIR_KEY, home, dir)?,
        };
        let files = LogFileSettings { dir, limits, access: log.access.then_some(access) };
        Ok(Self { filter, format: log.format, files: log.files.then_some(files) })
    }

    /// Returns the log filter for `level`, which is `off`, `error`, `warn`, `info`, `debug` or `trace`. The filter has
    /// the format of `RUST_LOG`. Only nacre itself logs lines of the levels `info`, `debug` and `trace`. Libraries log
    /// at most warnings and errors.
    ///
    /// If `level` is `warn` or `info`, the Raft library `openraft` logs nothing. Otherwise it would repeat a warning
    /// for every message to a member that is down. nacre itself reports such a member once. The same goes for
    /// `ldap3`, and for `rustls`, which would warn of every odd handshake.
    pub(crate) fn filter(level: &str) -> String {
        match level {
            "off" | "error" => level.to_owned(),
            "debug" | "trace" => format!("warn,nacre={level}"),
            _ => format!("warn,ldap3=off,openraft=off,rustls=off,nacre={level}"),
        }
    }
}

fn days(text: &str) -> Result<Option<u32>, String> {
    if text == "-1" {
        return Ok(None);
    }
    let days = whole(1, MAX_DAYS.into())(text);
    days.map(Some).map_err(|_| format!("a number of days from 1 to {MAX_DAYS}, or -1 for ever"))
}
