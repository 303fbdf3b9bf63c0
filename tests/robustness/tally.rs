//! Counts what a batch of seeds has exercised, because seeds in which nothing happens would pass too.

use crate::history::{Act, Answer, History, Outcome};

/// A batch of at least this many seeds must have exercised everything. Smaller ones serve to repeat a failure.
const FULL_BATCH: usize = 10;

#[derive(Debug, Default)]
pub(crate) struct Tally {
    pub(crate) passed: usize,
    pub(crate) failed: Vec<u64>,
    pub(crate) starved: Vec<u64>,
    pub(crate) changes: usize,
    pub(crate) maintenances: usize,
    pub(crate) compactions: usize,
    pub(crate) refusals_on_full_disk: usize,
    /// The numbers of rehearsals with a whole state, and with reported damage. Only a single node has any.
    pub(crate) rehearsals: Option<(usize, usize)>,
    /// How often a single node has found itself isolated.
    pub(crate) isolations: Option<usize>,
    /// How often it has hidden a restored instance because of a closed port.
    pub(crate) closed_ports: Option<usize>,
}

impl Tally {
    /// Counts the history of a seed, and the output of its nodes.
    pub(crate) fn count(&mut self, history: &History, log: &str) {
        let acts = history.subjects.iter().flat_map(|subject| &subject.events).map(|event| &event.act);
        self.maintenances += acts.clone().filter(|act| **act == Act::Maintain(true, Answer::Done)).count();
        for answer in acts.filter(|act| !matches!(act, Act::Beat(_))).filter_map(Act::answer) {
            self.changes += usize::from(*answer == Answer::Done);
            self.refusals_on_full_disk += usize::from(matches!(answer, Answer::Refused(why) if why.contains("space")));
        }
        self.compactions += log.matches("the store has been compacted").count();
        if history.nodes.len() == 1 {
            *self.isolations.get_or_insert_default() += log.matches("seems to have lost its network").count();
            *self.closed_ports.get_or_insert_default() += log.matches("while its port is closed").count();
            let (whole, damaged) = self.rehearsals.get_or_insert_default();
            *whole += history.rehearsals.iter().filter(|one| matches!(one.outcome, Outcome::Whole(_))).count();
            *damaged += history.rehearsals.iter().filter(|one| matches!(one.outcome, Outcome::Damaged(_))).count();
        }
    }

    /// Returns why the batch fails.
    pub(crate) fn fault(&self) -> Option<&'static str> {
        let seeds = self.passed + self.failed.len() + self.starved.len();
        let (whole, damaged) = self.rehearsals.unwrap_or((1, 1));
        let [isolations, closed_ports] = [self.isolations, self.closed_ports].map(|count| count.unwrap_or(1));
        let lacks_any =
            [self.maintenances, self.compactions, self.refusals_on_full_disk, whole, damaged, isolations, closed_ports]
                .contains(&0);
        if !self.failed.is_empty() {
            Some("some seeds have failed")
        } else if seeds > 1 && self.starved.len() * 2 > seeds {
            Some("over half of the seeds were starved")
        } else if (self.passed > 0 && self.changes == 0) || (seeds >= FULL_BATCH && lacks_any) {
            Some("the seeds have not exercised everything")
        } else {
            None
        }
    }
}
