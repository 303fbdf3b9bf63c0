//! Lets the Raft group find out and note which node each spelling stands for, see [`roster`](super::roster).

use std::collections::{BTreeMap, BTreeSet};

use super::Members;

impl Members {
    /// Returns the address of the node that `spelling` stands for.
    pub(crate) fn resolve(&self, spelling: &str) -> String {
        self.list.read().roster.resolve(spelling).to_owned()
    }

    /// Returns the spellings at which this node asks who answers. A Nacos node must only get requests that it knows, so
    /// an entry of unknown kind is left out, unless `has_unlisted_voter` suggests that it is a voter's other spelling.
    pub(crate) fn spellings_to_ask(&self, has_unlisted_voter: bool) -> BTreeSet<String> {
        let list = self.list.read();
        let roster = &list.roster;
        let is_asked = |spelling: &String| match list.others.get(spelling).map(|entry| &entry.member) {
            Some(peer) if peer.is_nacos() => false,
            // A node that refuses this one reports nothing about itself.
            Some(peer) => peer.is_nacre() || peer.failures > 0 || roster.votes(spelling) || has_unlisted_voter,
            None => roster.resolve(spelling) != spelling || roster.refused_spellings().any(|one| one == *spelling),
        };
        let mut spellings: BTreeSet<String> =
            roster.spellings().chain(roster.refused_spellings()).filter(is_asked).collect();
        spellings.remove(&list.own.address());
        spellings
    }

    /// Notes the address of the node that has answered at each spelling. `None` means that it is not of this cluster.
    pub(crate) fn note_answers(&self, answers: BTreeMap<String, Option<String>>) {
        let is_known = |(spelling, address): (&String, &Option<String>)| {
            self.list.read().roster.answers.get(spelling) == address.as_ref()
        };
        if answers.iter().all(is_known) {
            return;
        }
        self.change(|list| {
            let is_new = |address: &&String| !list.others.contains_key(*address);
            let renamed: Vec<String> = answers.values().flatten().filter(is_new).cloned().collect();
            for (spelling, address) in answers {
                match address {
                    Some(address) => list.roster.answers.insert(spelling, address),
                    None => list.roster.answers.remove(&spelling),
                };
            }
            list.follow_roster(true);
            // They have just answered, so the replication needn't wait for their next reports.
            for address in renamed {
                if let Some(entry) = list.others.get_mut(&address) {
                    entry.note_alive();
                }
            }
        });
    }

    /// Notes which entry of the latest list leads to this machine, if any.
    pub(crate) fn set_own_entry(&self, spelling: Option<String>) {
        self.change(|list| {
            list.roster.own_entry = spelling;
            list.follow_roster(true);
        });
    }

    /// Whether the latest list names all voters and no other nacre node, each by the address that it gives itself.
    pub(crate) fn lists_the_voters(&self) -> bool {
        let list = self.list.read();
        let roster = &list.roster;
        let is_plain = |spelling: String| roster.resolve(&spelling) == spelling;
        let mut peers = list.others.iter().filter(|(_, entry)| !entry.member.is_nacos());
        !roster.is_refusing()
            && roster.spellings().all(is_plain)
            && roster.lists(&list.own.address())
            && peers.all(|(address, _)| roster.lists(address) == roster.votes(address))
    }
}
