//! Notes in the journal when the node needs an operator, and when that is over.
//!
//! A condition only becomes a *trouble* when it lasts. So the restart of a member causes none.

use std::collections::HashMap;

use crate::api::{App, backups};
use crate::commit::{clock_error_s, date_ms};
use crate::journal::{Journal, Memo};
use crate::model::journal::{Action, Entry, Kind, Subject};
use crate::model::member::State;
use crate::store::budget::{Fullness, NO_COMPACTION, with_advice};

/// The topic of the memos that name the open troubles.
pub(super) const TOPIC: &str = "trouble";
/// The texts are a trouble when they take this share of the quota, in percent.
const QUOTA_PERCENT: usize = 90;

/// Returns what is wrong at present, if anything.
type Condition = fn(&App) -> Option<String>;

/// The name of each trouble, how many times as long as an outage it has to last, and its condition.
const TROUBLES: [(&str, u64, Condition); 8] = [
    ("unfit", 1, |app| {
        Some(of_node(app, &app.unfit().map(|unfit| unfit.trouble.to_string()).or(app.cluster_trouble())?))
    }),
    ("leader", 1, |app| (!app.consensus.as_ref()?.has_leader()).then(|| "the cluster has no leader".to_owned())),
    ("member", 10, down),
    ("clock", 1, wrong_clock),
    ("disk", 0, |app| {
        (app.commit.budget().fullness() != Fullness::Fits).then(|| of_node(app, &with_advice(NO_COMPACTION)))
    }),
    ("backup", 0, |app| Some(of_node(app, &backups::timer(app)?.trouble()?))),
    ("quota", 1, |app| {
        let is_tight = app.registry.configurations().usage().text_bytes() > app.quota().bytes / 100 * QUOTA_PERCENT;
        is_tight.then(|| format!("the configurations take more than {QUOTA_PERCENT} % of their quota"))
    }),
    ("doubt", 1, |app| {
        app.registry.configurations().doubt_us().map(|_| "configurations may have been lost".to_owned())
    }),
];

fn of_node(app: &App, text: &str) -> String {
    format!("{}: {text}", app.members.own().address())
}

fn wrong_clock(app: &App) -> Option<String> {
    let error_s = clock_error_s()?;
    let (seconds, direction) = (error_s.unsigned_abs(), if error_s > 0 { "ahead of" } else { "behind" });
    Some(of_node(app, &format!("the clock is {seconds} s {direction} most members, so this one uses their dates")))
}

fn down(app: &App) -> Option<String> {
    let down: Vec<_> =
        app.members.others().iter().filter(|peer| peer.state == State::Down).map(|peer| peer.address()).collect();
    (!down.is_empty()).then(|| format!("no answer from {}", down.join(", ")))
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

    pub(super) fn look(&mut self, app: &App, journal: &Journal, grace_ms: u64) {
        let now_ms = app.clock.now_ms();
        for (name, times, condition) in TROUBLES {
            let found = condition(app);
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
