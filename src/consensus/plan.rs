//! Turns the answers of the members into the voters that the group should have, and the guests of this node.
//!
//! The voters' lists decide together, so one wrong list changes nothing:
//!
//! - A voter is *outvoted* if more than half of all voters answer with a list that lacks it. It is removed when that has
//!   lasted a while, or at once if it is stopping or its port refuses. A silent one goes at once if another voter is
//!   stopping, because the rest may have no majority afterwards.
//! - Another node is wanted if at least half of the answering lists name it, unless the same lists would remove it again.
//! - An empty list counts for nothing.
//!
//! The data are never left behind. A wanted node gets a vote when it has them. For each one that is still awaited, one
//! outvoted voter stays. A silent voter only stays for a silent address, because it may be starting there.

#[cfg(test)]
mod tests;

use std::collections::{BTreeMap, BTreeSet};

use super::message::GroupStatus;
use super::round::Round;
use super::types::{Group, Id};

/// What a node knows after a round of questions.
pub(super) struct Findings<'a> {
    pub(super) own: &'a GroupStatus,
    pub(super) round: &'a Round,
    pub(super) group: &'a Group,
    pub(super) leader: Option<Id>,
    /// The current addresses of the nodes that have answered and may be in the group, including this node.
    pub(super) addresses: BTreeMap<Id, String>,
    /// The nodes that have nearly all of the log. Only the leader knows them.
    pub(super) having_log: BTreeSet<Id>,
    /// The voters that have been outvoted for long enough.
    pub(super) overdue: BTreeSet<Id>,
}

/// What follows from the [`Findings`].
pub(super) struct Plan {
    /// The voters that the group should have now.
    pub(super) voters: BTreeSet<Id>,
    /// The addresses that this node has to talk to, even if they are neither listed nor voters. `None` keeps the last ones.
    pub(super) guests: Option<BTreeSet<String>>,
    pub(super) outvoted: BTreeSet<Id>,
    /// The addresses that at least half of the lists name.
    pub(super) named: BTreeSet<String>,
    /// The addresses of the members that the cluster will have in the end.
    pub(super) agreed: BTreeSet<String>,
    /// Whether those members are voters already, but too few for a majority until the others are removed.
    pub(super) is_shrinking: bool,
}

pub(super) fn plan(found: &Findings<'_>) -> Plan {
    let voters: BTreeSet<Id> = found.group.voter_ids().collect();
    let outvoted = found.outvoted_among(&voters);
    let named = found.named_by(&voters);
    // In the end, the cluster has the named nodes that would stay, and the voters that are not outvoted.
    let mut agreed = named.clone();
    for hopeless in found.outvoted_in_future(&voters).difference(&voters) {
        agreed.retain(|address| Some(address) != found.address(*hopeless));
    }
    agreed.extend(voters.difference(&outvoted).filter_map(|id| found.address(*id)).cloned());
    // For now, it also keeps the outvoted voters whose removal still has to wait.
    let mut asked = agreed.clone();
    asked.extend(outvoted.iter().filter(|id| !found.may_go(**id)).filter_map(|id| found.address(*id)).cloned());
    let staying = voters.len() - outvoted.len();
    let is_shrinking = staying > 0 && staying == agreed.len() && staying <= outvoted.len();
    let guests = found.guests(&agreed);
    Plan { voters: found.wanted_voters(&voters, asked), guests, outvoted, named, agreed, is_shrinking }
}

impl Findings<'_> {
    fn status(&self, id: Id) -> Option<&GroupStatus> {
        if id == self.own.id { Some(self.own) } else { self.round.others.get(self.addresses.get(&id)?) }
    }

    /// Returns the address at which a node answers, or else its stored one.
    fn address(&self, id: Id) -> Option<&String> {
        self.addresses.get(&id).or_else(|| Some(&self.group.get_node(&id)?.addr))
    }

    fn lists(&self, voters: &BTreeSet<Id>) -> Vec<BTreeSet<String>> {
        voters.iter().filter_map(|id| self.status(*id)?.ballot()).collect()
    }

    fn outvoted_among(&self, voters: &BTreeSet<Id>) -> BTreeSet<Id> {
        let lists = self.lists(voters);
        let is_outvoted = |id: &Id| {
            let lacking = lists.iter().filter(|list| self.address(*id).is_none_or(|address| !list.contains(address)));
            lacking.count() * 2 > voters.len()
        };
        voters.iter().copied().filter(is_outvoted).collect()
    }

    /// Plays through what the present lists would do to the group, and returns the nodes that are outvoted on the way.
    /// Otherwise an edit that stops halfway could add and remove a node in turn.
    fn outvoted_in_future(&self, voters: &BTreeSet<Id>) -> BTreeSet<Id> {
        let mut voters = voters.clone();
        let mut earlier = BTreeSet::new();
        let mut outvoted = BTreeSet::new();
        while earlier.insert(voters.clone()) {
            let named = self.named_by(&voters);
            voters.extend(self.addresses.iter().filter(|(_, address)| named.contains(*address)).map(|(id, _)| *id));
            for id in self.outvoted_among(&voters) {
                voters.remove(&id);
                outvoted.insert(id);
            }
        }
        outvoted
    }

    /// Returns the addresses that at least half of the answering `voters` list.
    fn named_by(&self, voters: &BTreeSet<Id>) -> BTreeSet<String> {
        let lists = self.lists(voters);
        if lists.is_empty() {
            // The last list still counts, so that one of two members gets its vote back after a restart.
            return self.own.members.iter().cloned().collect();
        }
        let is_named =
            |address: &&String| lists.iter().filter(|list| list.contains(*address)).count() * 2 >= lists.len();
        lists.iter().flatten().filter(is_named).cloned().collect()
    }

    fn is_leaving(&self, id: Id) -> bool {
        self.status(id).is_some_and(|status| status.is_leaving)
    }

    fn has_data(&self, id: Id) -> bool {
        self.having_log.contains(&id) && self.status(id).is_some_and(|status| !status.lacks_instances)
    }

    /// Whether the removal of an outvoted voter has waited long enough, or takes nothing from its clients.
    fn may_go(&self, id: Id) -> bool {
        let refuses = self.address(id).is_some_and(|one| self.round.refusing.contains(one));
        let is_urgent = self.group.voter_ids().any(|voter| self.is_leaving(voter));
        self.overdue.contains(&id) || self.is_leaving(id) || (self.status(id).is_none() && (refuses || is_urgent))
    }

    /// Returns the voters that come closest to the `asked` addresses without leaving the data behind.
    fn wanted_voters(&self, voters: &BTreeSet<Id>, asked: BTreeSet<String>) -> BTreeSet<Id> {
        let answers = |id: &Id| self.addresses.contains_key(id);
        let is_silent = |address: &String| self.addresses.values().all(|taken| taken != address);
        let may_vote = |id: &Id| voters.contains(id) || (self.has_data(*id) && !self.is_leaving(*id));
        let mut awaited = asked;
        let mut wanted = BTreeSet::new();
        for (id, node) in self.group.nodes().filter(|(id, _)| may_vote(id)) {
            // Another node may have taken the address of one that has lost its disk.
            let address = self.addresses.get(id).or(Some(&node.addr).filter(|stored| is_silent(stored)));
            if address.is_some_and(|address| awaited.remove(address)) {
                wanted.insert(*id);
            }
        }
        let is_of_use = |id: &Id| !self.is_leaving(*id) && (answers(id) || awaited.iter().any(is_silent));
        let mut spare: Vec<Id> = voters.difference(&wanted).copied().filter(is_of_use).collect();
        spare.sort_by_key(|id| (!answers(id), *id != self.own.id));
        spare.truncate(awaited.len());
        wanted.extend(spare);
        if wanted.len() == 2 {
            // In a group of two, the remaining member can't continue unless the stopping one loses its vote.
            wanted.retain(|id| !self.is_leaving(*id));
        }
        // Nobody leaves unless most of those that remain could go on.
        if wanted.iter().filter(|id| self.has_data(**id)).count() * 2 <= wanted.len() {
            wanted.extend(voters);
        }
        wanted
    }

    /// Returns the value for [`Plan::guests`]. The leader has to admit the `agreed` nodes, even if its own list lacks them.
    fn guests(&self, agreed: &BTreeSet<String>) -> Option<BTreeSet<String>> {
        let own = self.own;
        // A node that joins a successor gives up its log, and then knows no voters.
        let of_successor = self.circle(|other| other.lineage.succeeds(&own.lineage));
        let is_in_log = |id: Id| self.group.get_node(&id).is_some();
        match self.leader {
            _ if of_successor.is_some() => of_successor,
            Some(leader) if leader == own.id => Some(agreed.clone()),
            Some(leader) if is_in_log(leader) && is_in_log(own.id) => Some(BTreeSet::new()),
            Some(_) => None,
            // The leader may be missing from this node's list.
            None => self.circle(|other| other.is_led && other.lineage == own.lineage),
        }
    }

    /// Returns the nodes that have a log, take this one for a member and pass `test`, together with their peers.
    fn circle(&self, test: impl Fn(&GroupStatus) -> bool) -> Option<BTreeSet<String>> {
        let own = self.addresses.get(&self.own.id)?;
        let mut circle = BTreeSet::new();
        for (address, other) in &self.round.others {
            if other.last.is_some() && other.talks_to(own) && test(other) {
                circle.extend(other.peers.iter().chain([address]).cloned());
            }
        }
        if circle.is_empty() { None } else { Some(circle) }
    }
}
