//! Decides which nodes a member talks to: those in its list, the voters of its Raft group, and its guests.
//!
//! An operator edits the lists on one machine after the other, so they differ for a while. A list therefore only asks
//! for a change. A voter stays a member of every node until the group has removed it.

use std::collections::BTreeSet;

use crate::model::member::Member;

#[derive(Default)]
pub(super) struct Roster {
    /// The list that is in effect.
    pub(super) listed: Vec<Member>,
    /// A later list that is refused. It takes effect as soon as one of its entries votes.
    pub(super) refused: Option<Vec<Member>>,
    /// The addresses of the voters, with this node's. It is empty while this node has no group whose addresses count.
    pub(super) voters: BTreeSet<String>,
    /// The addresses that this node has from other members, while it needs them to follow or lead its group.
    pub(super) guests: BTreeSet<String>,
}

impl Roster {
    /// Takes a new list, unless this node votes and the list names no voter. Such nodes would found a cluster of their
    /// own, without the data.
    pub(super) fn ask(&mut self, list: Vec<Member>, own: &str) {
        if !self.voters.contains(own) || list.iter().any(|member| self.voters.contains(&member.address())) {
            self.listed = list;
            self.refused = None;
        } else {
            self.refused = Some(list);
        }
    }

    pub(super) fn lists(&self, address: &str) -> bool {
        self.listed.iter().any(|member| member.address() == address)
    }

    /// Returns all nodes to talk to. A node may come twice, and this node may be among them.
    pub(super) fn nodes(&self) -> impl Iterator<Item = Member> {
        let unlisted = self.voters.iter().chain(&self.guests).filter_map(|address| Member::at(address));
        self.listed.iter().cloned().chain(unlisted)
    }
}
