//! Defines the `tracing` targets of the alarms.
//!
//! They lie below `nacre::api`, so the lines go to `naming-server.log`. A log filter may also name them by the paths of
//! their modules, which are *aliases*. For example, the filter `nacre::alarms=warn` matches the alias
//! `nacre::alarms::incidents`, so it applies to the lines with the target `nacre::api::incidents`.

pub(crate) const INCIDENTS: &str = "nacre::api::incidents";
pub(crate) const MISSES: &str = "nacre::api::misses";
pub(crate) const NOTIFICATIONS: &str = "nacre::api::notifications";
pub(crate) const UNMATCHED: &str = "nacre::api::notifications::unmatched";

/// Each alias with its target.
const ALIASES: [(&str, &str); 4] = [
    ("nacre::alarms::incidents", INCIDENTS),
    ("nacre::alarms::misses", MISSES),
    ("nacre::alarms::notifications", NOTIFICATIONS),
    ("nacre::alarms::notifications::unmatched", UNMATCHED),
];

/// Returns `filter` together with the directives that its aliases stand for.
pub(super) fn resolve_aliases(filter: &str) -> String {
    let mut directives: Vec<_> =
        filter.split(',').map(|one| one.split_at(one.find(['=', '[']).unwrap_or(one.len()))).collect();
    // The last directive for a target wins, so the most specific one has to come last.
    directives.sort_by_key(|(prefix, _)| prefix.len());
    let mut resolved = String::new();
    for (prefix, rest) in directives {
        for (alias, target) in ALIASES {
            if alias.starts_with(prefix) && !target.starts_with(prefix) {
                resolved.extend([target, rest, ","]);
            }
        }
    }
    resolved + filter
}
