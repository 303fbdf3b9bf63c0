//! The use case of misses. Their rules are in `alarms::misses`, and for refused reads in `configurations::refusals`.

use std::sync::Arc;

use super::configurations::refusals;
use super::journal::{self, Filter};
use super::{Admitted, App};
pub(crate) use crate::alarms::misses::Asker;
use crate::alarms::misses::{DAY_MS, is_still_true};
use crate::commit::date_ms;
use crate::error::Result;
use crate::model::journal::{Entry, Kind};

/// Returns the latest misses of the last day that the caller may see, as far as they are still true.
pub(crate) fn current(app: &Arc<App>, admitted: &Admitted) -> Result<Vec<Entry>> {
    let from_ms = Some(date_ms().saturating_sub(DAY_MS));
    let filter = Filter { kinds: vec![Kind::Miss], from_ms, size: 50, ..Filter::default() };
    let mut entries = journal::entries(app, admitted, filter)?.entries;
    let refused = refusals::current(app);
    let is_refused =
        |entry: &Entry| refused.iter().any(|(_, one)| one.subject == entry.subject && one.detail == entry.detail);
    entries.retain(|entry| is_still_true(&app.registry, entry) || is_refused(entry));
    Ok(entries)
}
