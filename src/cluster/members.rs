//! Remembers which members the cluster has, and which of them can be reached (`spec/members.md` 3).
//!
//! A member is UP, SUSPICIOUS or DOWN. The state changes when a request to the member succeeds or fails, and when the
//! member reports itself. All members that are not DOWN share the ownership of the services (see [`Ownership`]). This
//! module reads no clock. Callers pass the time, so that tests and simulations can choose it.

mod roster;
mod spelling;
#[cfg(test)]
mod tests;

use std::collections::{BTreeMap, BTreeSet};
use std::net::IpAddr;
use std::sync::Arc;
use std::sync::atomic::AtomicBool;

use parking_lot::RwLock;

use super::host::Host;
use super::ownership::Ownership;
use crate::error::{Refusal, Result};
use crate::model::format::{self, Level};
use crate::model::member::{Extend, FORMAT_LEVEL, Member, OUTDATED, RELEASE, State};
use crate::model::release;
use crate::wire::member::state_word;
use roster::{Contact, Roster};

/// When a member fails, many requests often fail at the same moment. All failures within this time count as one.
const FAILURE_MS: u64 = 500;
/// The version of the protocol between nacre nodes. A node reports it to its peers.
const PROTOCOL: u32 = 1;

/// All members of the cluster, including this node.
pub struct Members {
    list: RwLock<List>,
    /// The healthy members in `list`, from which the owner of each service is computed. They are stored here because
    /// every request needs them, and are only updated when `list` changes.
    ownership: RwLock<Arc<Ownership>>,
    /// A member is DOWN after more than this number of failed requests in a row.
    max_failures: u32,
    identity: RwLock<Option<u64>>,
    /// Whether this node runs without a cluster, so that it ignores the voters of a stored group.
    pub(crate) is_single: bool,
    /// Whether this node still waits for its first copy of the ephemeral instances.
    pub(crate) lacks_instances: AtomicBool,
}

struct List {
    own: Member,
    own_host: Arc<Host>,
    roster: Roster,
    /// The addresses that were listed at the start.
    first: BTreeSet<String>,
    /// The peers by address.
    others: BTreeMap<String, Entry>,
    /// The stored format levels of those that had joined before the start, until they have an entry.
    stored_levels: BTreeMap<String, Level>,
}

struct Entry {
    member: Member,
    /// False while the state of the member is still unknown after the start of this node. The member then counts as
    /// healthy, although its state is shown as DOWN.
    is_known: bool,
    /// When a failure of the member was last counted, in ms on the monotonic `AwakeClock`. Further requests that fail
    /// within [`FAILURE_MS`] after this time belong to the same failure.
    failed_ms: u64,
    /// Counts the signs of life of the member: its own reports, and its answers to the reports of this node.
    heard: u64,
    host: Arc<Host>,
    /// The spelling and the host by which this node reaches the member, if the list doesn't have the member's own.
    way: Option<(String, Arc<Host>)>,
    /// The format level that counts until the member reports itself.
    assumed_level: Level,
    /// Whether the member has had a vote. One of two members gives its vote up while it is stopped.
    has_joined: bool,
}

impl Entry {
    fn new(mut member: Member, is_known: bool) -> Self {
        member.state = State::Down;
        let host = Host::new(&member.ip);
        Self {
            member,
            is_known,
            failed_ms: 0,
            heard: 0,
            host,
            way: None,
            assumed_level: format::FLOOR,
            has_joined: false,
        }
    }

    fn is_at(&self, ip: IpAddr) -> bool {
        self.host.is_at(ip) || self.way.as_ref().is_some_and(|(_, host)| host.is_at(ip))
    }

    fn format_level(&self) -> Level {
        if self.member.is_nacre() || self.member.is_nacos() { self.member.format_level() } else { self.assumed_level }
    }

    fn is_healthy(&self) -> bool {
        !self.is_known || matches!(self.member.state, State::Up | State::Suspicious)
    }
}

impl Members {
    /// Creates the member list of a node that runs alone, without a cluster.
    pub(crate) fn alone(own: Member) -> Self {
        Self { is_single: true, ..Self::new(own, [], 0) }
    }

    /// Creates the list of this node and `others`, whose state is still unknown. A member is DOWN after more than
    /// `max_failures` failed requests in a row.
    pub fn new(mut own: Member, others: impl IntoIterator<Item = Member>, max_failures: u32) -> Self {
        let roster = Roster::new(own.address(), others.into_iter().collect());
        let first: BTreeSet<String> = roster.spellings().collect();
        own.extend.nacre = first.iter().any(|other| *other != own.address()).then_some(PROTOCOL);
        if own.is_nacre() {
            own.extend.others.push((FORMAT_LEVEL.to_owned(), format::KNOWN.to_string()));
            own.extend.others.push((RELEASE.to_owned(), format!("\"{}\"", release::VERSION)));
        }
        let own_host = Host::new(&own.ip);
        let mut list = List { own, own_host, roster, first, others: BTreeMap::new(), stored_levels: BTreeMap::new() };
        list.follow_roster(false);
        list.drop_aliases();
        Self {
            ownership: RwLock::new(Arc::new(list.ownership())),
            list: RwLock::new(list),
            max_failures,
            identity: RwLock::default(),
            is_single: false,
            lacks_instances: AtomicBool::new(false),
        }
    }

    /// Returns the [identity](super::peer::identity) of the cluster, once this node has it.
    pub(crate) fn identity(&self) -> Option<u64> {
        *self.identity.read()
    }

    pub(crate) fn set_identity(&self, identity: Option<u64>) {
        *self.identity.write() = identity;
    }

    /// Returns this node.
    pub fn own(&self) -> Member {
        self.list.read().own.clone()
    }

    /// Returns all members, including this node, ordered by address.
    pub(crate) fn all(&self) -> Vec<Member> {
        let list = self.list.read();
        let mut all: Vec<Member> = list.others.values().map(|entry| entry.member.clone()).collect();
        all.push(list.own.clone());
        all.sort_by_cached_key(Member::address);
        all
    }

    /// Returns all members except this node, ordered by address.
    pub(crate) fn others(&self) -> Vec<Member> {
        self.list.read().others.values().map(|entry| entry.member.clone()).collect()
    }

    /// Returns the members that this node's list names, and this node, ordered by address.
    pub(crate) fn listed(&self) -> Vec<Member> {
        let mut all = self.all();
        let list = self.list.read();
        all.retain(|member| member.address() == list.own.address() || list.roster.lists(&member.address()));
        all
    }

    /// Whether the list that is in effect names this node.
    pub(crate) fn lists_itself(&self) -> bool {
        let list = self.list.read();
        list.roster.lists(&list.own.address())
    }

    /// Whether the source of the list names nobody at present, so that an earlier list is in effect.
    pub(crate) fn has_empty_list(&self) -> bool {
        self.list.read().roster.is_blank
    }

    /// Notes that the source of the list names nobody, until the next list.
    pub(crate) fn note_empty_list(&self) {
        self.list.write().roster.is_blank = true;
    }

    /// Whether the list had `address` at the start of this node.
    pub(crate) fn was_listed_at_start(&self, address: &str) -> bool {
        self.list.read().first.contains(address)
    }

    /// Returns the peers that count for a majority. Once there is a Raft group, those are its voters and the Nacos nodes.
    pub(crate) fn counted(&self) -> Vec<Member> {
        let List { roster, others, .. } = &*self.list.read();
        let counts = |member: &Member| roster.voters.is_empty() || member.is_nacos() || roster.votes(&member.address());
        others.values().map(|entry| &entry.member).filter(|member| counts(member)).cloned().collect()
    }

    /// Returns the addresses of the voters. There are none while this node has no group whose addresses count.
    pub(crate) fn voters(&self) -> BTreeSet<String> {
        let roster = &self.list.read().roster;
        roster.voters.iter().map(|voter| roster.resolve(voter).to_owned()).collect()
    }

    /// Makes the voters of the Raft group members, whether or not they are listed.
    pub(crate) fn set_voters(&self, voters: BTreeSet<String>) {
        if self.is_single || self.list.read().roster.voters == voters {
            return;
        }
        self.change(|list| {
            // The leader has only let a new voter join because it knows the level in use.
            let level = if list.roster.voters.is_empty() { format::FLOOR } else { list.level_in_use() };
            list.roster.voters = voters;
            list.follow_roster(true);
            for (address, entry) in list.others.iter_mut().filter(|(_, entry)| !entry.has_joined) {
                if list.roster.votes(address) {
                    entry.has_joined = true;
                    entry.assumed_level = level;
                }
            }
        });
    }

    /// Makes the nodes at these addresses members until the next call.
    pub(crate) fn set_guests(&self, guests: BTreeSet<String>) {
        if !self.is_single && self.list.read().roster.guests != guests {
            self.change(|list| {
                list.roster.guests = guests;
                list.follow_roster(true);
            });
        }
    }

    /// Returns why the latest list is not in effect.
    pub(crate) fn refusal(&self) -> Option<String> {
        if !self.list.read().roster.is_refusing() {
            return None;
        }
        let voters = Vec::from_iter(self.voters()).join(", ");
        Some(format!(
            "the new list names none of the members that have the data ({voters}); keep one of them until the new nodes \
             have joined"
        ))
    }

    /// Returns the member with this address.
    pub(crate) fn find(&self, address: &str) -> Option<Member> {
        let list = self.list.read();
        if list.own.address() == address {
            return Some(list.own.clone());
        }
        list.others.get(address).map(|entry| entry.member.clone())
    }

    /// Returns true if a member has this address.
    pub(crate) fn knows(&self, address: &str) -> bool {
        self.find(address).is_some()
    }

    /// Returns true if the member at `address` has reported that it is a nacre node.
    pub(crate) fn is_nacre(&self, address: &str) -> bool {
        self.list.read().others.get(address).is_some_and(|entry| entry.member.is_nacre())
    }

    /// Returns true if the member at `address` has reported itself and is an original Nacos server. The result is false
    /// for a member that hasn't reported itself yet.
    pub(crate) fn is_nacos(&self, address: &str) -> bool {
        self.list.read().others.get(address).is_some_and(|entry| entry.member.is_nacos())
    }

    /// Returns the format levels of the peers that have joined the Raft group, by their addresses.
    pub(crate) fn joined_levels(&self) -> BTreeMap<String, Level> {
        let list = self.list.read();
        let joined = list.others.iter().filter(|(_, entry)| entry.has_joined);
        joined.map(|(address, entry)| (address.clone(), entry.format_level())).collect()
    }

    /// Takes the [`joined_levels`](Self::joined_levels) of the last run. Each counts until its member reports itself.
    pub(crate) fn assume_levels(&self, levels: &BTreeMap<String, Level>) {
        self.change(|list| {
            list.stored_levels = levels.clone();
            list.follow_roster(true);
        });
    }

    /// Whether the peer at `address` knows the format level that all members may use, and that which the Raft log has.
    pub(crate) fn knows_level_in_use(&self, address: &str, logged: Level) -> bool {
        let list = self.list.read();
        list.others.get(address).is_some_and(|entry| entry.format_level() >= list.level_in_use().max(logged))
    }

    /// Whether the peer at `address` is [outdated](Member::is_outdated). It is then DOWN, and this node only
    /// takes its reports, and asks it to describe itself.
    pub(crate) fn is_outdated(&self, address: &str) -> bool {
        self.list.read().others.get(address).is_some_and(|entry| entry.member.is_outdated())
    }

    /// Fails with the names of the peers that hold back the format level `needed`.
    pub(crate) fn require_level(&self, needed: Level) -> Result<()> {
        let list = self.list.read();
        let behind: Vec<&str> =
            list.levels().filter(|(_, level)| *level < needed).map(|(address, _)| address).collect();
        if behind.is_empty() {
            return Ok(());
        }
        let behind = behind.join(", ");
        Err(Refusal::Level.about(&format!("{needed}; upgrade these members first: {behind}")))
    }

    /// Returns the state of the member at `address`, or `None` if there is no such member.
    pub(crate) fn state(&self, address: &str) -> Option<State> {
        let list = self.list.read();
        match list.others.get(address) {
            Some(entry) => Some(entry.member.state),
            None => (list.own.address() == address).then_some(list.own.state),
        }
    }

    /// Returns true if the list contains no member except this node.
    pub(crate) fn is_alone(&self) -> bool {
        self.ownership.read().is_alone()
    }

    /// Returns the list of healthy members. From this list, a node computes which member handles the writes and
    /// heartbeats of a service.
    pub fn ownership(&self) -> Arc<Ownership> {
        self.ownership.read().clone()
    }

    /// Returns true if a member has the IP address `ip`. Host names are not looked up for this.
    pub(crate) fn is_from_member(&self, ip: IpAddr) -> bool {
        let list = self.list.read();
        list.own_host.is_at(ip) || list.others.values().any(|entry| entry.is_at(ip))
    }

    /// Returns true if the member at `address` has the IP address `ip`. Its host name is not looked up for this.
    pub(crate) fn is_from(&self, address: &str, ip: IpAddr) -> bool {
        self.list.read().others.get(address).is_some_and(|entry| entry.is_at(ip))
    }

    /// Returns the host name and the known IP addresses of the peer at `address`, or `None` if there is no such peer.
    pub(crate) fn host(&self, address: &str) -> Option<Arc<Host>> {
        let list = self.list.read();
        list.others.get(address).map(|entry| entry.way.as_ref().map_or(&entry.host, |(_, host)| host).clone())
    }

    /// Sets this node's description of the Raft group, which it regularly sends to the other members. `meta` is compact
    /// JSON, and `now_ms` is the Unix time of the change.
    pub(crate) fn set_raft_meta(&self, meta: String, now_ms: u64) {
        let mut list = self.list.write();
        list.own.extend.raft_meta = Some(meta);
        list.own.extend.refreshed_ms = Some(now_ms);
    }

    /// Marks the member at `address` as UP, because it has reported itself at the Unix time `now_ms`. Returns false if
    /// there is no such member. If `address` is this node itself, only the time of the report is stored.
    pub fn note_report(&self, address: &str, extend: Extend, now_ms: u64) -> bool {
        self.change(|list| {
            if list.own.address() == address {
                list.own.extend.refreshed_ms = Some(now_ms);
                return true;
            }
            let Some(entry) = list.others.get_mut(address) else { return false };
            let was_outdated = entry.member.is_outdated();
            entry.member.extend = Extend { refreshed_ms: Some(now_ms), ..extend };
            if entry.member.is_outdated() && !was_outdated {
                tracing::error!("member {address} is refused, because it {OUTDATED}");
            }
            entry.note_alive();
            true
        })
    }

    /// Marks the member at `address` as UP, because a request to it has succeeded.
    pub(crate) fn note_success(&self, address: &str) {
        self.change(|list| list.others.get_mut(address).map(Entry::note_alive));
    }

    /// Returns a counter that grows whenever the member at `address` shows that it is alive. Callers read the counter
    /// before a request and pass it to [`note_refusal`](Self::note_refusal) if the request fails.
    pub fn heard(&self, address: &str) -> u64 {
        self.list.read().others.get(address).map_or(0, |entry| entry.heard)
    }

    /// Marks the member at `address` as DOWN, because it refused a connection at `now_ms`, a time on the monotonic
    /// `AwakeClock`.
    ///
    /// `heard` is the member's counter of signs of life (see [`heard`](Self::heard)), read before the request was sent.
    /// If the counter has grown since then, the member is running again, and the refusal is ignored.
    pub fn note_refusal(&self, address: &str, heard: u64, now_ms: u64) {
        self.fail(address, Some(heard), now_ms);
    }

    /// Counts a request to the member at `address` that failed at `now_ms`, a time on the monotonic `AwakeClock`. The
    /// member becomes SUSPICIOUS, and after too many failures DOWN.
    pub fn note_failure(&self, address: &str, now_ms: u64) {
        self.fail(address, None, now_ms);
    }

    /// Counts a failed request to a member. If the member refused the connection, `refused` is its counter of signs of
    /// life from the time before the request. If the counter has grown since then, the member is running again, and the
    /// failure is ignored. For all other failures, `refused` is `None`.
    fn fail(&self, address: &str, refused: Option<u64>, now_ms: u64) {
        let max_failures = self.max_failures;
        self.change(|list| {
            let Some(entry) = list.others.get_mut(address) else { return };
            if refused.is_some_and(|heard| heard != entry.heard) {
                return;
            }
            let is_same_failure = entry.member.failures > 0 && now_ms < entry.failed_ms.saturating_add(FAILURE_MS);
            if !is_same_failure {
                entry.failed_ms = now_ms;
                entry.member.failures = entry.member.failures.saturating_add(1);
            }
            let is_down =
                refused.is_some() || entry.member.failures > max_failures || entry.member.state == State::Down;
            entry.set_state(if is_down { State::Down } else { State::Suspicious });
        });
    }

    /// Replaces the list of members. Members that were in the old list keep their state. New members are DOWN until
    /// they answer a request. This node and the voters of its Raft group stay members, even if the new list doesn't
    /// contain them. A list without any of these voters only takes effect once one of its entries votes.
    pub fn replace(&self, members: impl IntoIterator<Item = Member>) {
        self.change(|list| {
            list.roster.is_blank = false;
            list.roster.ask(members.into_iter().collect());
            list.follow_roster(true);
        });
    }

    /// Removes the members at `addresses` from the list. This node and the voters stay members, as with a new list.
    pub(crate) fn remove(&self, addresses: &[String]) {
        self.change(|list| {
            list.roster.remove(addresses);
            list.follow_roster(true);
        });
    }

    /// Changes the member list, and then computes again which member owns which service.
    fn change<R>(&self, change: impl FnOnce(&mut List) -> R) -> R {
        let mut list = self.list.write();
        let result = change(&mut list);
        list.drop_aliases();
        let new = list.ownership();
        if *self.ownership() != new {
            *self.ownership.write() = Arc::new(new);
        }
        result
    }
}

impl Entry {
    fn note_alive(&mut self) {
        self.member.failures = 0;
        self.heard += 1;
        self.set_state(if self.member.is_outdated() { State::Down } else { State::Up });
    }

    /// Sets the state of the member and logs a change. After a change, some services may be handled by another member.
    fn set_state(&mut self, state: State) {
        if let Some(message) = self.describe_change(state) {
            if state == State::Up {
                tracing::info!("{message}");
            } else {
                tracing::warn!("{message}");
            }
        }
        self.is_known = true;
        self.member.state = state;
    }

    /// Returns the log message for a new state of the member. Returns `None` if the member was already known to be in
    /// this state.
    fn describe_change(&self, state: State) -> Option<String> {
        if self.is_known && state == self.member.state {
            return None;
        }
        let (address, failures) = (self.member.address(), self.member.failures);
        let was = if self.is_known { state_word(self.member.state) } else { "unknown" };
        let reason = if failures == 0 { String::new() } else { format!(", failed requests in a row: {failures}") };
        Some(format!("member {address} is {}, was {was}{reason}", state_word(state)))
    }
}

impl List {
    /// Gives each node of the roster an entry, and drops the others. `is_known` is the value for new entries.
    fn follow_roster(&mut self, is_known: bool) {
        self.roster.review();
        let mut before = std::mem::take(&mut self.others);
        let mut contacts = self.roster.contacts();
        contacts.remove(&self.own.address());
        for (address, Contact { member, host }) in contacts {
            let is_as_named = host == member.ip;
            let known = before.remove(&address).unwrap_or_else(|| Entry::new(member, is_known));
            let entry = self.others.entry(address.clone()).or_insert(known);
            if is_as_named {
                entry.way = None;
            } else if entry.way.as_ref().is_none_or(|(spelling, _)| *spelling != host) {
                entry.way = Some((host.clone(), Host::new(&host)));
            }
            if let Some(level) = self.stored_levels.remove(&address) {
                entry.has_joined = true;
                // A member that had less may have been upgraded since.
                entry.assumed_level = level.max(format::FLOOR);
            }
        }
    }

    /// Returns the peers that can hold back a format level, each with its own. Nacos nodes get no data in nacre's formats,
    /// and a node that has never joined an existing group has to know the level in use. An outdated member only comes
    /// back when it knows the floor.
    fn levels(&self) -> impl Iterator<Item = (&str, Level)> {
        let counts = |entry: &Entry| !entry.member.is_nacos() && (entry.has_joined || self.roster.voters.is_empty());
        self.others
            .iter()
            .filter(move |(_, entry)| counts(entry))
            .map(|(address, entry)| (&**address, entry.format_level().max(format::FLOOR)))
    }

    fn level_in_use(&self) -> Level {
        self.levels().map(|(_, level)| level).fold(format::KNOWN, Level::min)
    }

    /// Removes the entries that are only further addresses of a listed member.
    fn drop_aliases(&mut self) {
        let all = self.others.values().map(|entry| &entry.member).chain([&self.own]);
        let aliases: Vec<String> = all.flat_map(Member::aliases).collect();
        self.others.retain(|address, _| !aliases.contains(address));
    }

    fn ownership(&self) -> Ownership {
        let healthy =
            self.others.iter().filter(|(_, entry)| entry.is_healthy()).map(|(address, _)| Arc::from(&**address));
        Ownership::new(self.own.address().into(), healthy, self.others.is_empty())
    }
}
