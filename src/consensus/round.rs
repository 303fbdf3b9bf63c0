//! Asks the other nodes for their status, and finds out which node answers at each spelling.
//!
//! A status names the address that its node has chosen at its start. Only a node with the identity of this cluster is
//! taken at its word. Any other keeps the spelling by which it was asked.

use std::collections::{BTreeMap, BTreeSet};

use tokio::task::JoinSet;

use super::group::ASK_LIMIT;
use super::message::{GroupStatus, Request, Response};
use super::types::Group;
use super::{Consensus, Inner};
use crate::cluster::message::{CLUSTERLESS, FOREIGN, Failure};

/// The answers to one round of questions.
#[derive(Default)]
pub(super) struct Round {
    /// The status of each other node that has answered, by its address.
    pub(super) others: BTreeMap<String, GroupStatus>,
    /// The addresses whose ports have refused.
    pub(super) refusing: BTreeSet<String>,
}

/// What an answer says about the spelling at which it was given.
#[derive(Debug, PartialEq)]
enum Meaning {
    /// The spelling stands for the node of this cluster that has this address.
    Node(String),
    /// The node is not known to be of this cluster.
    Stranger,
    /// The spelling is another voter's address, so DNS is probably outdated.
    Misled,
}

impl Consensus {
    /// Finds out at once which nodes the latest list names.
    pub(crate) async fn resolve_list(&self) {
        self.inner.ask_all(&BTreeSet::new()).await;
        self.members_changed();
    }
}

impl Inner {
    /// Asks all other nacre nodes for their status, and also those at the `further` spellings.
    pub(super) async fn ask_all(&self, further: &BTreeSet<String>) -> Round {
        let network = self.running.read().await.network.clone();
        let stored = self.metrics().await.membership_config;
        let group = stored.membership();
        let listed = self.listed();
        let has_unlisted_voter = group.nodes().any(|(_, node)| !listed.contains(&node.addr));
        let mut spellings = self.members.spellings_to_ask(has_unlisted_voter);
        spellings.extend(further.iter().filter(|one| ***one != *network.own && !self.members.knows(one)).cloned());
        let mut asking = JoinSet::new();
        for spelling in spellings.iter().cloned() {
            let network = network.clone();
            asking.spawn(async move {
                let answer = network.ask_anybody(&spelling, None, Request::GroupStatus, ASK_LIMIT).await;
                (spelling, answer)
            });
        }
        let mut round = Round::default();
        let mut answers = BTreeMap::new();
        let mut found = BTreeMap::new();
        while let Some(asked) = asking.join_next().await {
            let Ok((spelling, answer)) = asked else { continue };
            match answer {
                Ok(Response::GroupStatus(status)) => {
                    answers.insert(spelling, status);
                }
                Err(Failure::Refused) => {
                    round.refusing.insert(self.members.resolve(&spelling));
                }
                Err(Failure::Status(FOREIGN | CLUSTERLESS, _)) => {
                    found.insert(spelling, None);
                }
                Ok(_) | Err(_) => {}
            }
        }
        let own = self.group_status().await;
        for (spelling, status) in &answers {
            match meaning(spelling, status, &own, &answers, group) {
                Meaning::Node(address) => {
                    round.others.insert(address.clone(), status.clone());
                    found.insert(spelling.clone(), Some(address));
                }
                Meaning::Stranger => {
                    round.others.insert(spelling.clone(), status.clone());
                    found.insert(spelling.clone(), None);
                }
                Meaning::Misled => {
                    found.insert(spelling.clone(), None);
                }
            }
        }
        round.others.remove(&*network.own);
        self.members.note_answers(found);
        for (address, status) in &mut round.others {
            status.members = status.members.iter().map(|spelling| self.members.resolve(spelling)).collect();
            network.note(address, Some(status.id));
        }
        for address in spellings.iter().flat_map(|spelling| [spelling.clone(), self.members.resolve(spelling)]) {
            if !round.others.contains_key(&address) && *address != *network.own {
                network.note(&address, None);
            }
        }
        round
    }
}

/// Judges the `status` that was given at `spelling`. `answers` has all of the round, by their spellings.
fn meaning(
    spelling: &str,
    status: &GroupStatus,
    own: &GroupStatus,
    answers: &BTreeMap<String, GroupStatus>,
    group: &Group,
) -> Meaning {
    // A node without a log joins the cluster that its list leads to.
    let identity = status.lineage.0.first();
    if identity.is_none() || (own.last.is_some() && identity != own.lineage.0.first()) {
        return Meaning::Stranger;
    }
    let id_at = |address: &str| {
        if own.address == address { Some(own.id) } else { Some(answers.get(address)?.id) }
    };
    let address = status.address.as_str();
    if address == spelling {
        Meaning::Node(address.to_owned())
    } else if group.nodes().any(|(id, node)| node.addr == spelling && *id != status.id) {
        Meaning::Misled
    } else if id_at(address).is_some_and(|id| id != status.id) {
        Meaning::Stranger
    } else {
        Meaning::Node(address.to_owned())
    }
}

#[cfg(test)]
mod tests {
    use openraft::{BasicNode, CommittedLeaderId};

    use super::*;
    use crate::consensus::group::Lineage;
    use crate::consensus::types::{Id, Position};

    fn status(id: Id, address: &str, lineage: &[u64]) -> GroupStatus {
        let last = Some(Position::new(CommittedLeaderId::new(1, 1), 1));
        let address = address.to_owned();
        GroupStatus { id, address, lineage: Lineage(lineage.to_vec()), last, ..GroupStatus::default() }
    }

    #[test]
    fn a_spelling_stands_for_the_node_of_this_cluster_that_answers_there() {
        let nodes: BTreeMap<Id, BasicNode> = (1..=3).map(|id| (id, BasicNode::new(format!("ip{id}")))).collect();
        let group = Group::new(vec![nodes.keys().copied().collect()], nodes);
        let own = status(1, "ip1", &[7]);
        let answers = BTreeMap::from([("ip2".to_owned(), status(2, "ip2", &[7]))]);
        let node = |address: &str| Meaning::Node(address.to_owned());
        for (story, spelling, answer, expected) in [
            ("a name of a peer", "name2", status(2, "ip2", &[7]), node("ip2")),
            ("a name of this node", "name1", status(1, "ip1", &[7]), node("ip1")),
            ("a peer has taken its name", "ip3", status(3, "name3", &[7]), node("name3")),
            ("a peer has gone on alone", "name3", status(3, "ip3", &[7, 8]), node("ip3")),
            ("a peer has moved to another's address", "ip3", status(2, "ip3", &[7]), node("ip3")),
            ("a copy", "ip4", status(2, "ip4", &[7]), node("ip4")),
            ("old DNS", "ip3", status(2, "ip2", &[7]), Meaning::Misled),
            ("another cluster", "name3", status(3, "ip3", &[9]), Meaning::Stranger),
            ("no cluster", "name4", status(4, "ip4", &[]), Meaning::Stranger),
            ("it claims a peer's address", "ip4", status(4, "ip2", &[7]), Meaning::Stranger),
            ("it claims this node's address", "ip4", status(4, "ip1", &[7]), Meaning::Stranger),
        ] {
            assert_eq!(meaning(spelling, &answer, &own, &answers, &group), expected, "{story}");
        }
    }
}
