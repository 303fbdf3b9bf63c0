//! Waits until the listeners of some keys have their texts.
//!
//! A client of Nacos 1.x doesn't listen between two polls, and one that fails on its new text may never poll again. So
//! the listeners are counted before the change, and as many of each application have to come back.

use std::collections::BTreeMap;
use std::time::{Duration, Instant};

use crate::error::Result;
use crate::model::is_app_name;
use crate::wire::change_set::{Audience, Listener};

const PAUSE: Duration = Duration::from_millis(250);
const USUAL_TIMEOUT: Duration = Duration::from_secs(30);
/// A node stops missing its former listeners before this time has passed.
const TIMEOUT_AFTER_START: Duration = Duration::from_secs(65);

/// A key, and the address and the application of its listeners.
type Place = (String, String, String);

/// Asks a server who listens to some keys.
type Asking<'s> = &'s dyn Fn(&[String]) -> Result<Audience>;

pub(super) struct Watch<'s> {
    audience: Asking<'s>,
    keys: Vec<String>,
    /// The number of listeners before the change.
    expected: BTreeMap<Place, usize>,
}

impl<'s> Watch<'s> {
    /// This must be called before the change. The `keys` have the form `NAMESPACE/GROUP/DATAID`.
    pub(super) fn begin(audience: Asking<'s>, keys: Vec<String>) -> Result<Self> {
        let expected = counts(audience(&keys)?.listeners.into_iter());
        Ok(Self { audience, keys, expected })
    }

    /// Returns the number of listeners that have their texts, and a sentence for each that doesn't after `timeout`.
    pub(super) fn finish(&self, timeout: Option<Duration>) -> (usize, Vec<String>) {
        let began = Instant::now();
        loop {
            let audience = (self.audience)(&self.keys);
            let follows_start = audience.as_ref().is_ok_and(|audience| !audience.awaited.is_empty());
            let timeout = timeout.unwrap_or(if follows_start { TIMEOUT_AFTER_START } else { USUAL_TIMEOUT });
            let (count, behind) = match audience {
                Ok(audience) => judge(&self.expected, audience),
                Err(error) => (0, vec![format!("the listeners are not known: {error}")]),
            };
            if behind.is_empty() || began.elapsed() >= timeout {
                return (count, behind);
            }
            std::thread::sleep(PAUSE);
        }
    }
}

/// Sums up what [`Watch::finish`] has returned.
pub(super) fn summary(count: usize, behind: &[String]) -> String {
    match (count, behind.len()) {
        (0, 0) => "No client listens to these configurations.".to_owned(),
        (_, behind) => format!("Listeners: {count} up to date, {behind} not."),
    }
}

fn counts(listeners: impl Iterator<Item = Listener>) -> BTreeMap<Place, usize> {
    let mut counts = BTreeMap::new();
    listeners.for_each(|one| *counts.entry((one.key, one.address, one.app)).or_default() += 1);
    counts
}

fn judge(expected: &BTreeMap<Place, usize>, audience: Audience) -> (usize, Vec<String>) {
    let gaps = audience.gaps();
    let (current, outdated): (Vec<_>, Vec<_>) = audience.listeners.into_iter().partition(|one| one.is_current);
    let (count, current, outdated) = (current.len(), counts(current.into_iter()), counts(outdated.into_iter()));
    let is_gone =
        |(place, before): &(&Place, &usize)| !outdated.contains_key(*place) && current.get(*place) < Some(before);
    let name =
        |(_, address, app): &Place| if is_app_name(app) { format!("{app} at {address}") } else { address.clone() };
    let mut behind: Vec<String> =
        outdated.keys().map(|place| format!("{} has an old text of {}", name(place), place.0)).collect();
    behind.extend(
        expected
            .iter()
            .filter(is_gone)
            .map(|(place, _)| format!("{} has stopped listening to {}", name(place), place.0)),
    );
    behind.extend(gaps);
    (count, behind)
}
