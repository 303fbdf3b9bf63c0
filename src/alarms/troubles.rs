//! Notes in the journal when the node needs an operator, and when that is over.
//!
//! A condition only becomes a *trouble* when it lasts. So the restart of a member causes none.

use std::collections::HashMap;

use super::Node;
use crate::commit::date_ms;
use crate::journal::{Journal, Memo};
use crate::model::journal::{Action, Entry, Kind, Subject};

/// The topic of the memos that name the open troubles.
pub(super) const TOPIC: &str = "trouble";

/// The result of checking one condition.
pub(crate) struct Finding {
    pub(crate) name: &'static str,
    /// How many times as long as an outage the condition has to last.
    pub(crate) times: u64,
    /// What is wrong at present, if anything.
    pub(crate) found: Option<String>,
}

pub(super) struct Troubles {
    /// The details of the troubles that have begun, by their names.
    open: HashMap<String, String>,
    /// Since when a condition has differed from what the journal says, on the clock for heartbeats.
    changed_ms: HashMap<&'static str, u64>,
}

impl Troubles {
    pub(super) fn new(open: Vec<(String, String)>) -> Self {
        Self { open: open.into_iter().collect(), changed_ms: HashMap::new() }
    }

    pub(super) fn look(&mut self, node: &impl Node, journal: &Journal, grace_ms: u64) {
        let now_ms = node.awake_ms();
        for Finding { name, times, found } in node.findings() {
            if found.is_some() == self.open.contains_key(name) {
                self.changed_ms.remove(name);
                continue;
            }
            let wait_ms = if found.is_some() { grace_ms * times } else { grace_ms / 2 };
            if now_ms < *self.changed_ms.entry(name).or_insert(now_ms) + wait_ms {
                continue;
            }
            self.changed_ms.remove(name);
            let (action, detail) = match &found {
                Some(detail) => (Action::Began, self.open.entry(name.to_owned()).or_insert(detail.clone()).clone()),
                None => (Action::Ended, self.open.remove(name).unwrap_or_default()),
            };
            let entry = Entry { detail, ..Entry::new(date_ms(), Subject::named(Kind::Trouble, name), action) };
            journal.record(vec![entry], vec![Memo { topic: TOPIC, key: name.to_owned(), value: found }]);
        }
    }
}
