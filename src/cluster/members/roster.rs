//! Decides which nodes a member talks to: those in its list, the voters of its Raft group, and its guests.
//!
//! An operator edits the lists on one machine after the other, so they differ for a while. A list therefore only asks
//! for a change. A voter stays a member of every node until the group has removed it.
//!
//! Each node has one address, which it chooses at its start. Lists may reach it by other *spellings*, such as a host name
//! for an IP address. A spelling stands for the node that has last answered there, so no node is a member twice.

use std::collections::{BTreeMap, BTreeSet};

use crate::model::member::Member;

#[derive(Default)]
pub(super) struct Roster {
    /// The address of this node.
    own: String,
    /// The list that is in effect.
    listed: Vec<Member>,
    /// A later list that is refused. It takes effect as soon as one of its entries votes.
    refused: Option<Vec<Member>>,
    /// Whether the source of the list names nobody at present, so that `listed` is an earlier list or the stored group.
    pub(super) is_blank: bool,
    /// The spellings of the voters, with this node's. It is empty while this node has no group whose addresses count.
    pub(super) voters: BTreeSet<String>,
    /// The spellings that this node has from other members, while it needs them to follow or lead its group.
    pub(super) guests: BTreeSet<String>,
    /// For each spelling at which a node of this cluster has answered, the address of that node.
    pub(super) answers: BTreeMap<String, String>,
    /// An entry that leads to this machine. A node can't always call itself there, as with a name for 127.0.1.1.
    pub(super) own_entry: Option<String>,
}

/// A node to talk to.
pub(super) struct Contact {
    pub(super) member: Member,
    /// The host by which this node reaches it.
    pub(super) host: String,
}

impl Roster {
    pub(super) fn new(own: String, listed: Vec<Member>) -> Self {
        Self { own, listed, ..Self::default() }
    }

    /// Returns the address of the node that `spelling` stands for.
    pub(super) fn resolve<'a>(&'a self, spelling: &'a str) -> &'a str {
        match self.answers.get(spelling) {
            Some(address) => address,
            // A voter's name never stands for this node, because outdated DNS can lead it to this machine.
            None if self.own_entry.as_deref() == Some(spelling) && !self.voters.contains(spelling) => &self.own,
            None => spelling,
        }
    }

    /// Takes a new list, unless this node votes and the list names no voter. Such nodes would found a cluster of their
    /// own, without the data.
    pub(super) fn ask(&mut self, list: Vec<Member>) {
        if !self.votes(&self.own) || list.iter().any(|member| self.votes(self.resolve(&member.address()))) {
            self.listed = list;
            self.refused = None;
        } else {
            self.refused = Some(list);
        }
    }

    /// Takes the refused list if it names a voter by now, and forgets the spellings that nobody uses any more.
    pub(super) fn review(&mut self) {
        if let Some(refused) = self.refused.take() {
            self.ask(refused);
        }
        let in_use: BTreeSet<String> = self.spellings().chain(self.refused_spellings()).collect();
        self.answers.retain(|spelling, _| in_use.contains(spelling));
    }

    /// Takes the nodes with these addresses out of the list.
    pub(super) fn remove(&mut self, addresses: &[String]) {
        let gone: Vec<String> = addresses.iter().map(|address| self.resolve(address).to_owned()).collect();
        let mut listed = std::mem::take(&mut self.listed);
        listed.retain(|member| !gone.iter().any(|address| address == self.resolve(&member.address())));
        self.listed = listed;
    }

    pub(super) fn lists(&self, address: &str) -> bool {
        self.listed.iter().any(|member| self.resolve(&member.address()) == address)
    }

    pub(super) fn votes(&self, address: &str) -> bool {
        self.voters.iter().any(|voter| self.resolve(voter) == address)
    }

    /// Returns the spellings of the nodes to talk to. Some may come twice.
    pub(super) fn spellings(&self) -> impl Iterator<Item = String> {
        self.listed.iter().map(Member::address).chain(self.voters.iter().chain(&self.guests).cloned())
    }

    pub(super) fn is_refusing(&self) -> bool {
        self.refused.is_some()
    }

    pub(super) fn refused_spellings(&self) -> impl Iterator<Item = String> {
        self.refused.iter().flatten().map(Member::address)
    }

    /// Returns all nodes to talk to by their addresses. This node may be among them.
    pub(super) fn contacts(&self) -> BTreeMap<String, Contact> {
        // The first spelling of a node gives its host. Those of the list come first, because this machine may not know
        // the name that a node has chosen for itself.
        let (mut listed, respelled): (Vec<Member>, Vec<Member>) =
            self.listed.iter().cloned().partition(|entry| self.resolve(&entry.address()) == entry.address());
        listed.extend(respelled);
        let unlisted = self.voters.iter().chain(&self.guests).filter_map(|spelling| Member::at(spelling));
        let mut contacts = BTreeMap::new();
        for entry in listed.into_iter().chain(unlisted) {
            let address = self.resolve(&entry.address()).to_owned();
            // Connections use the port in the node's address, so an entry with another port is no way to it.
            let contact = match Member::at(&address) {
                Some(member) if member.port != entry.port => Contact { host: member.ip.clone(), member },
                Some(member) if address != entry.address() => Contact { host: entry.ip, member },
                _ => Contact { host: entry.ip.clone(), member: entry },
            };
            contacts.entry(address).or_insert(contact);
        }
        contacts
    }
}
