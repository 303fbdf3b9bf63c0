//! Keeps the state of each service in a memo of the journal, and reads the memos of the releases up to 0.5.0.

use foldhash::HashMap;
use serde::Deserialize;
use serde_json::from_str;

use super::state::State;
use super::watch::Phase;
use crate::alarms::falls::Falls;
use crate::journal::Memo;
use crate::model::ServiceKey;
use crate::model::journal::{Suspect, Why};
use crate::model::swing::Fall;

/// The first topic holds the states. In the others, earlier releases have their watches, series and write-offs.
pub(super) const TOPICS: [&str; 4] = ["incidents", "outage", "crashes", "written-off"];

/// What the releases from 0.3.0 to 0.5.0 have stored about an unstable or reduced service.
#[derive(Debug, Clone, Deserialize)]
struct Series {
    crashes: Vec<(Fall, bool)>,
    #[serde(default)]
    blackouts: Vec<(Fall, bool)>,
    unstable: Option<Fall>,
    shortfall: Option<Shortfall>,
    below_ms: Option<u64>,
    phase: Phase,
    suspects: Vec<Suspect>,
}

#[derive(Debug, Clone, Deserialize)]
struct Shortfall {
    first: Fall,
    size: usize,
    halved_ms: Option<u64>,
}

impl Series {
    fn put_into(self, state: &mut State, unstable_ms: u64) {
        let mut falls = Falls { marks: self.crashes, unstable: self.unstable, calm_ms: 0 };
        for (fall, _) in self.blackouts {
            falls.add(&Fall { is_orderly: matches!(fall.cause, Why::Request | Why::Peer), ..fall }, true);
        }
        falls.calm_ms = falls.all().map(|fall| fall.at_ms + unstable_ms).max().unwrap_or_default();
        state.falls = falls;
        state.low_ms = self.shortfall.iter().filter_map(|shortfall| shortfall.halved_ms).chain(self.below_ms).min();
        state.dismissal = self.phase.dismissed_ms().map(|_| Box::new(self.phase.clone()));
        if let Some(Shortfall { first, size, .. }) = self.shortfall.filter(|_| state.dismissal.is_none()) {
            state.count.usual = size;
            state.missing = Some(first);
        }
        state.phase = self.phase;
        state.suspects = self.suspects;
    }
}

pub(super) fn of(service: &ServiceKey, state: Option<&State>) -> Memo {
    let key = serde_json::to_string(service).unwrap_or_default();
    Memo { topic: TOPICS[0], key, value: state.and_then(|state| serde_json::to_string(state).ok()) }
}

/// Reads the memos of the [`TOPICS`]. Also returns the memos that replace those of earlier releases.
pub(super) fn read(
    stored: [Vec<(String, String)>; 4],
    unstable_ms: u64,
) -> (HashMap<ServiceKey, Box<State>>, Vec<Memo>) {
    let mut states = HashMap::<ServiceKey, Box<State>>::default();
    let mut outdated = Vec::new();
    for (topic, memos) in TOPICS.into_iter().zip(stored) {
        for (key, json) in memos {
            let Ok(service) = from_str::<ServiceKey>(&key) else { continue };
            let state = states.entry(service.clone()).or_default();
            match topic {
                "outage" => state.watch = from_str(&json).ok(),
                "crashes" => from_str::<Series>(&json).into_iter().for_each(|one| one.put_into(state, unstable_ms)),
                "written-off" => state.written_off_ms = json.parse().ok(),
                _ => *state = from_str(&json).unwrap_or_default(),
            }
            if topic != TOPICS[0] {
                outdated.extend([Memo { topic, key, value: None }, of(&service, Some(state))]);
            }
        }
    }
    (states, outdated)
}
