//! Notices that this node's list differs from what the voters have decided together. The node goes on serving, but one more
//! wrong list could change the cluster. So it says so when the difference has outlasted any edit.

use std::collections::BTreeSet;
use std::time::Duration;

use tokio::time::Instant;

use super::message::GroupStatus;
use super::{Consensus, Inner};

/// The log only names a difference that has lasted this long.
const PATIENCE: Duration = Duration::from_secs(600);

/// A difference between this node's list and the voters' decision, for as long as it lasts.
pub(super) struct Dissent {
    /// The addresses on which the voters have agreed.
    agreed: String,
    since: Instant,
    is_logged: bool,
}

impl Dissent {
    fn text(&self) -> String {
        format!("the member list of this node is outvoted; the cluster keeps to {}", self.agreed)
    }
}

impl Consensus {
    /// Returns what the voters have decided, if this node's list asks for something else.
    pub(crate) fn dissent(&self) -> Option<String> {
        self.inner.dissent.lock().as_ref().map(Dissent::text)
    }
}

impl Inner {
    /// Compares the list in this node's status with the `agreed` members.
    pub(super) fn compare_list(&self, own: &GroupStatus, agreed: &BTreeSet<String>) {
        let differs = self.members.refusal().is_some() || own.ballot().is_some_and(|list| list != *agreed);
        let mut dissent = self.dissent.lock();
        if !differs || !own.voters.contains(&own.id) {
            *dissent = None;
            return;
        }
        let dissent =
            dissent.get_or_insert_with(|| Dissent { agreed: String::new(), since: Instant::now(), is_logged: false });
        dissent.agreed = agreed.iter().map(String::as_str).collect::<Vec<_>>().join(", ");
        if !dissent.is_logged && dissent.since.elapsed() >= PATIENCE {
            dissent.is_logged = true;
            tracing::warn!("{}", dissent.text());
        }
    }
}
