//! Drops the log lines below the configured level, and lets operators change the levels while the node runs.
//!
//! Operators can change the level of single loggers by an API (`spec/operator-api.md` 1.5 and 5.6). Such a change lasts
//! until the next restart. The API uses the logger names of Nacos. Each logger stands for the lines of one log file.

use std::collections::BTreeMap;
use std::sync::OnceLock;

use parking_lot::Mutex;
use tracing_subscriber::filter::LevelFilter;
use tracing_subscriber::{EnvFilter, Registry, reload};

use super::category::{LOGS, MAIN};
use super::targets::resolve_aliases;
use crate::error::{Error, Result, one_line};

/// The loggers whose level the API can change, each with the name of its log file. `PUT ns/operator/log` changes the
/// loggers that begin with `naming`, and `PUT core/ops/log` changes the others.
const LOGGERS: &[(&str, &str)] = &[
    ("naming-push", "naming-push"),
    ("naming-rt", "naming-rt"),
    ("naming-server", "naming-server"),
    ("naming-event", "naming-event"),
    ("naming-raft", "naming-raft"),
    ("naming-distro", "protocol-distro"),
    ("naming-performance", "naming-performance"),
    ("core-auth", "core-auth"),
    ("core", MAIN),
    ("core-raft", "naming-raft"),
    ("core-distro", "protocol-distro"),
    ("core-cluster", "nacos-cluster"),
];

const LEVEL_NAMES: [&str; 7] = ["OFF", "ERROR", "WARN", "INFO", "DEBUG", "TRACE", "ALL"];

/// The log levels of this process; empty until logging has started.
static LEVELS: OnceLock<Levels> = OnceLock::new();

/// A logger whose level the API can change.
pub(crate) struct Logger {
    /// Name in the API.
    pub name: &'static str,
    /// The modules whose log lines belong to this logger.
    pub targets: &'static [&'static str],
    /// The level that an operator has set since the start of the node; `None` while the configured level applies.
    pub level: Option<String>,
}

/// Returns the loggers that the API path `ns/operator/log` shows and changes.
pub(crate) fn naming() -> Vec<Logger> {
    loggers("naming")
}

/// Returns the loggers that the API path `core/ops/log` shows and changes.
pub(crate) fn core() -> Vec<Logger> {
    loggers("core")
}

/// Returns the logger that the API path `cs/ops/log` changes. Its lines are in the file `naming-server`.
pub(crate) fn configurations() -> Logger {
    logger("config-server", &["nacre::api::configurations"])
}

fn logger(name: &'static str, targets: &'static [&'static str]) -> Logger {
    let level = LEVELS.get().and_then(|levels| levels.level_of(targets));
    Logger { name, targets, level: level.map(|level| level.to_string().to_uppercase()) }
}

fn loggers(prefix: &str) -> Vec<Logger> {
    let targets = |log: &str| LOGS.iter().find(|(name, _)| *name == log).map_or(&[][..], |(_, targets)| targets);
    LOGGERS.iter().filter(|(name, _)| name.starts_with(prefix)).map(|(name, log)| logger(name, targets(log))).collect()
}

/// Sets the level of a logger whose name begins with `naming`, until the process ends. An unknown logger is ignored. An
/// unknown level means `DEBUG`, as in Nacos.
pub(crate) fn set_naming(logger: &str, level: &str) {
    set(&naming(), logger, level);
}

/// Sets the level of a logger whose name begins with `core`, until the process ends. An unknown logger is ignored. An
/// unknown level means `DEBUG`, as in Nacos.
pub(crate) fn set_core(logger: &str, level: &str) {
    set(&core(), logger, level);
}

/// Sets the level of one of `loggers`, until the process ends. An unknown logger or level is an error.
pub(crate) fn set_known(loggers: &[Logger], name: &str, level: &str) -> Result<()> {
    let names: Vec<&str> = loggers.iter().map(|logger| logger.name).collect();
    if !names.contains(&name) {
        return Err(Error::Input(format!("logName must be one of: {}", names.join(", "))));
    }
    if !LEVEL_NAMES.iter().any(|known| known.eq_ignore_ascii_case(level)) {
        return Err(Error::Input(format!("logLevel must be one of: {}", LEVEL_NAMES.join(", "))));
    }
    set(loggers, name, level);
    Ok(())
}

fn set(loggers: &[Logger], name: &str, level: &str) {
    let (Some(logger), Some(levels)) = (loggers.iter().find(|logger| logger.name == name), LEVELS.get()) else {
        return;
    };
    match levels.set(logger.targets, parse_level(level)) {
        Ok(()) => tracing::info!(logger = name, level, "the log level was changed"),
        Err(error) => tracing::error!(logger = name, level, %error, "the log level could not be changed"),
    }
}

fn parse_level(name: &str) -> LevelFilter {
    if name.eq_ignore_ascii_case("ALL") { LevelFilter::TRACE } else { name.parse().unwrap_or(LevelFilter::DEBUG) }
}

/// Replaces the log filter of the configuration, such as `info,nacre::store=debug`. Log levels that operators have set
/// through the API stay in effect. If the new filter is invalid, nothing changes.
pub(crate) fn set_filter(filter: &str) -> Result<()> {
    LEVELS.get().map_or(Ok(()), |levels| levels.set_filter(filter))
}

/// Decides which lines are logged. This depends on the log filter of the configuration, and on the log levels that
/// operators have set since the start.
pub(super) struct Levels {
    state: Mutex<State>,
    active: reload::Handle<EnvFilter, Registry>,
}

struct State {
    /// The log filter of the configuration. It has the format of the variable `RUST_LOG`, such as
    /// `info,nacre::store=debug`.
    filter: String,
    /// The log levels that operators have set, by target (the module that logs).
    set: BTreeMap<&'static str, LevelFilter>,
}

impl State {
    fn parse(&self) -> Result<EnvFilter> {
        let set = self.set.iter().map(|(target, level)| format!(",{target}={level}"));
        let directives = resolve_aliases(&self.filter) + &set.collect::<String>();
        EnvFilter::builder().parse(directives).map_err(|fault| {
            let (filter, fault) = (one_line(&self.filter), one_line(&fault.to_string()));
            Error::Setup(format!("RUST_LOG={filter}: must be such as info or info,nacre::store=debug ({fault})"))
        })
    }
}

impl Levels {
    /// Creates the `tracing` layer that drops log lines according to `filter`, for example `info,nacre::store=debug`.
    /// Also returns the [`Levels`] that can change this layer later.
    pub(super) fn new(filter: &str) -> Result<(reload::Layer<EnvFilter, Registry>, Self)> {
        let state = State { filter: filter.to_owned(), set: BTreeMap::new() };
        let (layer, active) = reload::Layer::new(state.parse()?);
        Ok((layer, Self { state: Mutex::new(state), active }))
    }

    /// Makes `self` the log levels of the whole process.
    pub(super) fn install(self) {
        // This can't fail. Logging is started only once, so no levels have been installed yet.
        let _ = LEVELS.set(self);
    }

    /// Sets the log level of the modules `targets`, for example `nacre::http`. The level also applies to their
    /// submodules, except those that have a level of their own.
    pub(super) fn set(&self, targets: &[&'static str], level: LevelFilter) -> Result<()> {
        self.change(|state| state.set.extend(targets.iter().map(|target| (*target, level))))
    }

    pub(super) fn set_filter(&self, filter: &str) -> Result<()> {
        self.change(|state| filter.clone_into(&mut state.filter))
    }

    fn change(&self, change: impl FnOnce(&mut State)) -> Result<()> {
        let mut state = self.state.lock();
        let mut changed = State { filter: state.filter.clone(), set: state.set.clone() };
        change(&mut changed);
        let filter = changed.parse()?;
        self.active.reload(filter).map_err(|_| Error::Setup("logging has been stopped".to_owned()))?;
        *state = changed;
        Ok(())
    }

    /// Returns the level that operators have set for the modules `targets`. The result is `None` unless all of them
    /// have the same level.
    fn level_of(&self, targets: &[&str]) -> Option<LevelFilter> {
        let state = self.state.lock();
        let level = *state.set.get(targets.first()?)?;
        targets.iter().all(|target| state.set.get(target) == Some(&level)).then_some(level)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn levels_have_the_names_of_nacos() {
        for (name, level) in [
            ("OFF", LevelFilter::OFF),
            ("error", LevelFilter::ERROR),
            ("Warn", LevelFilter::WARN),
            ("info", LevelFilter::INFO),
            ("DEBUG", LevelFilter::DEBUG),
            ("trace", LevelFilter::TRACE),
            ("ALL", LevelFilter::TRACE),
            ("loud", LevelFilter::DEBUG),
        ] {
            assert_eq!(parse_level(name), level, "{name}");
        }
    }

    #[test]
    fn every_logger_stands_for_the_lines_of_a_log() {
        assert!(naming().iter().chain(&core()).all(|logger| !logger.targets.is_empty()));
    }
}
