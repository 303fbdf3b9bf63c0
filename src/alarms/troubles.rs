//! Notes in the journal when the node needs an operator, and when that is over.
//!
//! A condition only becomes a *trouble* when it lasts. So the restart of a member causes none. The node's own crashes
//! are judged like those of a service.

use std::collections::HashMap;

use super::Node;
use super::falls::Falls;
use crate::commit::date_ms;
use crate::journal::{Journal, Memo};
use crate::model::journal::{Action, Entry, Kind, Subject, Why};
use crate::model::swing::Fall;

/// The topic of the memos that name the open troubles.
const TOPIC: &str = "trouble";
/// The topic of the memo that holds the node's own crashes.
const CRASHES: &str = "own-crashes";

/// The result of checking one condition.
pub(crate) struct Finding {
    pub(crate) name: &'static str,
    /// How many times as long as an outage the condition has to last.
    pub(crate) times: u64,
    /// What is wrong at present, if anything.
    pub(crate) found: Option<String>,
    /// What the end of the trouble would say.
    pub(crate) end: &'static str,
    /// Whether the condition can't come and go, so that its end needs no time to prove itself.
    pub(crate) is_steady: bool,
}

pub(super) struct Troubles {
    /// Since when a condition has differed from what the journal says, on the clock for heartbeats.
    changed_ms: HashMap<&'static str, u64>,
    crashes: Falls,
}

impl Troubles {
    /// Reads the memos, and counts a crash that has ended the previous run.
    pub(super) async fn restored(node: &impl Node, journal: &Journal) -> Self {
        let (open, crashes) =
            journal.ask_until_answered(|database| Ok((database.memos(TOPIC)?, database.memo(CRASHES, "")?))).await;
        let mut crashes: Falls = crashes.and_then(|json| serde_json::from_str(&json).ok()).unwrap_or_default();
        if node.has_crashed() {
            let now_ms = date_ms();
            crashes.advance(now_ms, node.rules().unstable_ms);
            crashes.add(&Fall::new(now_ms, String::new(), Why::Death), false);
            crashes.advance(now_ms, node.rules().unstable_ms);
            let value = serde_json::to_string(&crashes).ok();
            journal.record(Vec::new(), vec![Memo { topic: CRASHES, key: String::new(), value }]);
        }
        node.alarms().troubles.lock().extend(open);
        Self { changed_ms: HashMap::new(), crashes }
    }

    fn find_crash_loop(&mut self, node: &impl Node) -> Finding {
        self.crashes.advance(date_ms(), node.rules().unstable_ms);
        let found = self.crashes.is_unstable().then(|| {
            let times = self.crashes.counted().count();
            format!("{}: the node has crashed or was killed {times} times in a row", node.address())
        });
        Finding { name: "crashes", times: 0, found, end: "the node has stopped crashing", is_steady: false }
    }

    pub(super) fn look(&mut self, node: &impl Node, journal: &Journal, grace_ms: u64) {
        let now_ms = node.awake_ms();
        for Finding { name, times, found, end, is_steady } in
            node.findings().into_iter().chain([self.find_crash_loop(node)])
        {
            let mut open = node.alarms().troubles.lock();
            if found.is_some() == open.contains_key(name) {
                self.changed_ms.remove(name);
                // The journal keeps how a trouble has begun, but the status says what is wrong now.
                open.extend(found.map(|detail| (name.to_owned(), detail)));
                continue;
            }
            let wait_ms = if found.is_some() { grace_ms * times } else { grace_ms / 2 * u64::from(!is_steady) };
            if now_ms < *self.changed_ms.entry(name).or_insert(now_ms) + wait_ms {
                continue;
            }
            self.changed_ms.remove(name);
            let (action, detail) = match &found {
                Some(detail) => (Action::Began, open.entry(name.to_owned()).or_insert(detail.clone()).clone()),
                None => {
                    // The address keeps the ends of one trouble on several members apart.
                    let place = format!("{}: ", node.address());
                    let is_own = open.remove(name).is_some_and(|detail| detail.starts_with(&place));
                    (Action::Ended, if is_own { place + end } else { end.to_owned() })
                }
            };
            let entry = Entry { detail, ..Entry::new(date_ms(), Subject::named(Kind::Trouble, name), action) };
            journal.record(vec![entry], vec![Memo { topic: TOPIC, key: name.to_owned(), value: found }]);
        }
    }
}
