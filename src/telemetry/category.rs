//! Decides which log file a log line belongs to.
//!
//! Nacos writes one log file per topic, for example `naming-push.log` (`spec/configuration.md` 7). nacre uses the same
//! file names, because operators know them. Every line that is logged through `tracing` has a *target*: the path of the
//! module that logs it, or a name such as `nacre::event` that the module chose. The table [`LOGS`] maps targets to log
//! files. Operators can also change the log level of a single log file through the API, see [`levels`](super::levels).

/// Name of the log for all lines that belong to no other log.
pub(super) const MAIN: &str = "nacos";

/// All logs. Each entry has the name of the log file without `.log`, and the *targets* whose lines belong to it. A
/// target is the path of a module that logs, such as `nacre::http`, and includes all modules below it. If several
/// targets match a line, the longest one decides.
pub(super) const LOGS: &[(&str, &[&str])] = &[
    (MAIN, &["nacre"]),
    ("naming-server", &["nacre::http", "nacre::grpc", "nacre::api", "nacre::net", "nacre::console", SERVICES, REFUSED]),
    ("naming-event", &["nacre::health", EVENTS]),
    ("naming-push", &["nacre::push"]),
    ("naming-rt", &[CHECKS]),
    ("naming-performance", &[PERFORMANCE]),
    ("naming-raft", &["nacre::consensus", "openraft"]),
    ("protocol-distro", &["nacre::cluster::core", "nacre::cluster::driver"]),
    ("nacos-cluster", &["nacre::cluster"]),
    (
        "core-auth",
        &[
            "nacre::auth",
            "nacre::api::accounts",
            "nacre::api::admit",
            "nacre::http::auth",
            "nacre::node::accounts",
            ACCOUNTS,
        ],
    ),
];

/// `tracing` target of the log lines about changed instances.
const EVENTS: &str = "nacre::event";
/// `tracing` target of the log lines about new, removed and expired services and instances.
const SERVICES: &str = "nacre::service";
/// `tracing` target of the log lines about changed users, roles and permissions.
const ACCOUNTS: &str = "nacre::account";
/// `tracing` target of the log lines about requests that were answered with an error.
const REFUSED: &str = "nacre::refused";
/// `tracing` target of the log lines about single health checks of persistent instances.
const CHECKS: &str = "nacre::rt";
/// `tracing` target of the log line that reports the numbers of services and instances every five minutes.
pub(super) const PERFORMANCE: &str = "nacre::performance";

/// Returns whether log lines with this `tracing` target only go to the log files and not to standard error. These lines
/// are so frequent that they would hide everything else there. Without log files, they go to standard error as well.
pub(super) fn is_for_files(target: &str) -> bool {
    [EVENTS, SERVICES, REFUSED, CHECKS, PERFORMANCE].contains(&target)
}

/// Returns whether log lines with this `tracing` target report changes of the data, such as a removed instance. These
/// lines have a higher limit per minute than others, because each one reports a different change.
pub(super) fn is_change(target: &str) -> bool {
    [EVENTS, SERVICES, ACCOUNTS].contains(&target)
}

/// Returns the log file for lines with this `tracing` target, as an index in [`LOGS`].
pub(super) fn log_of(target: &str) -> usize {
    let matching =
        |prefix: &&&str| target.strip_prefix(**prefix).is_some_and(|rest| rest.is_empty() || rest.starts_with("::"));
    let longest_match =
        |(_, targets): &(&str, &[&str])| targets.iter().filter(matching).map(|prefix| prefix.len()).max();
    let matches = LOGS.iter().enumerate().filter_map(|(index, log)| Some((longest_match(log)?, index)));
    matches.max().map_or(0, |(_, index)| index)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn lines_go_to_the_log_with_the_longest_matching_target() {
        for (target, name) in [
            ("nacre", "nacos"),
            ("nacre::node", "nacos"),
            ("nacre::store::log", "nacos"),
            ("nacre::commit", "nacos"),
            ("sled::pagecache", "nacos"),
            ("nacre::node::accounts", "core-auth"),
            ("nacre::http::auth::login", "core-auth"),
            ("nacre::http::router", "naming-server"),
            ("nacre::httpd", "nacos"),
            ("nacre::service", "naming-server"),
            ("nacre::event", "naming-event"),
            ("nacre::health::checks", "naming-event"),
            ("nacre::push::sender", "naming-push"),
            ("nacre::rt", "naming-rt"),
            ("nacre::performance", "naming-performance"),
            ("nacre::cluster::members", "nacos-cluster"),
            ("nacre::cluster::core::verify", "protocol-distro"),
            ("openraft::core", "naming-raft"),
        ] {
            assert_eq!(LOGS[log_of(target)].0, name, "{target}");
        }
    }
}
