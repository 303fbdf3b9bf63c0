//! Remembers which members the cluster has, and which of them can be reached (`spec/members.md` 3).
//!
//! A member is UP, SUSPICIOUS or DOWN. The state changes when a request to the member succeeds or fails, and when the
//! member reports itself. All members that are not DOWN share the ownership of the services (see [`Ownership`]). This
//! module reads no clock. Callers pass the time, so that tests and simulations can choose it.

use std::collections::BTreeMap;
use std::net::IpAddr;
use std::sync::Arc;

use parking_lot::RwLock;

use super::host::Host;
use super::ownership::Ownership;
use crate::error::{Error, Result};
use crate::model::format::{self, Level};
use crate::model::member::{Extend, FORMAT_LEVEL, Member, State};
use crate::wire::member::state_word;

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
}

struct List {
    own: Member,
    own_host: Arc<Host>,
    /// The peers by address.
    others: BTreeMap<String, Entry>,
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
    /// The format level that counts until the member reports itself.
    assumed_level: Level,
}

impl Entry {
    fn new(mut member: Member, is_known: bool) -> Self {
        member.state = State::Down;
        let host = Host::new(&member.ip);
        Self { member, is_known, failed_ms: 0, heard: 0, host, assumed_level: format::BASE }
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
    pub fn alone(own: Member) -> Self {
        Self::new(own, [], 0)
    }

    /// Creates the list of this node and `others`, whose state is still unknown. A member is DOWN after more than
    /// `max_failures` failed requests in a row.
    pub fn new(mut own: Member, others: impl IntoIterator<Item = Member>, max_failures: u32) -> Self {
        let address = own.address();
        let others = others.into_iter().map(|other| (other.address(), Entry::new(other, false)));
        let others: BTreeMap<String, Entry> = others.filter(|(other, _)| *other != address).collect();
        own.extend.nacre = (!others.is_empty()).then_some(PROTOCOL);
        if own.is_nacre() {
            own.extend.others.push((FORMAT_LEVEL.to_owned(), format::KNOWN.to_string()));
        }
        let mut list = List { own_host: Host::new(&own.ip), own, others };
        list.drop_aliases();
        let ownership = RwLock::new(Arc::new(list.ownership()));
        Self { list: RwLock::new(list), ownership, max_failures, identity: RwLock::default() }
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
    pub fn all(&self) -> Vec<Member> {
        let list = self.list.read();
        let mut all: Vec<Member> = list.others.values().map(|entry| entry.member.clone()).collect();
        all.push(list.own.clone());
        all.sort_by_cached_key(Member::address);
        all
    }

    /// Returns all members except this node, ordered by address.
    pub fn others(&self) -> Vec<Member> {
        self.list.read().others.values().map(|entry| entry.member.clone()).collect()
    }

    /// Returns the member with this address.
    pub fn find(&self, address: &str) -> Option<Member> {
        let list = self.list.read();
        if list.own.address() == address {
            return Some(list.own.clone());
        }
        list.others.get(address).map(|entry| entry.member.clone())
    }

    /// Returns true if a member has this address.
    pub fn knows(&self, address: &str) -> bool {
        self.find(address).is_some()
    }

    /// Returns true if the member at `address` has reported that it is a nacre node.
    pub fn is_nacre(&self, address: &str) -> bool {
        self.list.read().others.get(address).is_some_and(|entry| entry.member.is_nacre())
    }

    /// Returns true if the member at `address` has reported itself and is an original Nacos server. The result is false
    /// for a member that hasn't reported itself yet.
    pub fn is_nacos(&self, address: &str) -> bool {
        self.list.read().others.get(address).is_some_and(|entry| entry.member.is_nacos())
    }

    /// Returns the format levels of the peers that know more than the first one, by their addresses.
    pub(crate) fn newer_levels(&self) -> BTreeMap<String, Level> {
        let list = self.list.read();
        let levels = list.others.iter().map(|(address, entry)| (address.clone(), entry.format_level()));
        levels.filter(|(_, level)| *level > format::BASE).collect()
    }

    /// Lets these format levels count for the peers that haven't reported themselves yet.
    pub(crate) fn assume_levels(&self, levels: &BTreeMap<String, Level>) {
        for (address, entry) in &mut self.list.write().others {
            entry.assumed_level = levels.get(address).copied().unwrap_or(format::BASE);
        }
    }

    /// Fails with the names of the peers that haven't reported the format level `needed`. Nacos nodes don't count,
    /// because they get no data in nacre's formats.
    pub(crate) fn require_level(&self, needed: Level) -> Result<()> {
        let list = self.list.read();
        let behind = list.others.iter().filter(|(_, entry)| !entry.member.is_nacos() && entry.format_level() < needed);
        let behind: Vec<&str> = behind.map(|(address, _)| address.as_str()).collect();
        if behind.is_empty() {
            return Ok(());
        }
        let behind = behind.join(", ");
        Err(Error::Refused(format!("this change needs format level {needed}; upgrade these members first: {behind}")))
    }

    /// Returns the state of the member at `address`, or `None` if there is no such member.
    pub fn state(&self, address: &str) -> Option<State> {
        let list = self.list.read();
        match list.others.get(address) {
            Some(entry) => Some(entry.member.state),
            None => (list.own.address() == address).then_some(list.own.state),
        }
    }

    /// Returns true if the list contains no member except this node.
    pub fn is_alone(&self) -> bool {
        self.ownership.read().is_alone()
    }

    /// Returns the list of healthy members. From this list, a node computes which member handles the writes and
    /// heartbeats of a service.
    pub fn ownership(&self) -> Arc<Ownership> {
        self.ownership.read().clone()
    }

    /// Returns true if a member has the IP address `ip`. Host names are not looked up for this.
    pub fn is_from_member(&self, ip: IpAddr) -> bool {
        let list = self.list.read();
        list.own_host.is_at(ip) || list.others.values().any(|entry| entry.host.is_at(ip))
    }

    /// Returns true if the member at `address` has the IP address `ip`. Its host name is not looked up for this.
    pub fn is_from(&self, address: &str, ip: IpAddr) -> bool {
        self.host(address).is_some_and(|host| host.is_at(ip))
    }

    /// Returns the host name and the known IP addresses of the peer at `address`, or `None` if there is no such peer.
    pub fn host(&self, address: &str) -> Option<Arc<Host>> {
        self.list.read().others.get(address).map(|entry| entry.host.clone())
    }

    /// Sets this node's description of the Raft group, which it regularly sends to the other members. `meta` is compact
    /// JSON, and `now_ms` is the Unix time of the change.
    pub fn set_raft_meta(&self, meta: String, now_ms: u64) {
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
            entry.member.extend = Extend { refreshed_ms: Some(now_ms), ..extend };
            entry.note_alive();
            true
        })
    }

    /// Marks the member at `address` as UP, because a request to it has succeeded.
    pub fn note_success(&self, address: &str) {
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
    /// they answer a request. This node stays a member, even if the new list doesn't contain it.
    pub fn replace(&self, members: impl IntoIterator<Item = Member>) {
        self.change(|list| {
            let own = list.own.address();
            let mut before = std::mem::take(&mut list.others);
            for member in members {
                let address = member.address();
                if address != own {
                    let entry = before.remove(&address).unwrap_or_else(|| Entry::new(member, true));
                    list.others.insert(address, entry);
                }
            }
        });
    }

    /// Removes the members at `addresses`. This node never leaves its own list.
    pub fn remove(&self, addresses: &[String]) {
        self.change(|list| addresses.iter().for_each(|address| drop(list.others.remove(address))));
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
        self.set_state(State::Up);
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

#[cfg(test)]
mod tests {
    use super::*;

    fn three(max_failures: u32) -> Members {
        let others = [2, 3].map(|n| Member::new(&format!("10.0.0.{n}"), 8848));
        Members::new(Member::new("10.0.0.1", 8848), others, max_failures)
    }

    fn healthy(members: &Members) -> Vec<String> {
        members.ownership().healthy().iter().map(|address| address.trim_end_matches(":8848").to_owned()).collect()
    }

    #[test]
    fn only_reports_about_members_count() {
        let members = Members::alone(Member::new("10.0.0.1", 8848));
        assert!(!members.note_report("10.0.0.2:8848", Extend::default(), 5));
        assert_eq!(members.own().extend.refreshed_ms, None);
        assert!(members.note_report("10.0.0.1:8848", Extend::default(), 5));
        assert_eq!((members.own().extend.refreshed_ms, members.all().len()), (Some(5), 1));
        assert!(members.is_alone());
    }

    #[test]
    fn a_member_counts_as_healthy_until_its_state_is_known() {
        let members = three(3);
        assert_eq!(members.others().iter().map(|m| m.state).collect::<Vec<_>>(), [State::Down; 2]);
        assert_eq!(healthy(&members), ["10.0.0.1", "10.0.0.2", "10.0.0.3"]);
        members.note_refusal("10.0.0.2:8848", 0, 1);
        assert_eq!(healthy(&members), ["10.0.0.1", "10.0.0.3"]);
    }

    #[test]
    fn four_failures_in_a_row_are_one_too_many() {
        let members = three(3);
        for (failures, now_ms) in [(1, 1_000), (1, 1_400), (2, 2_000), (3, 3_000)] {
            members.note_failure("10.0.0.2:8848", now_ms);
            let member = members.find("10.0.0.2:8848").unwrap();
            // The member is shown as DOWN from the start, because it has never answered.
            assert_eq!((member.failures, member.state), (failures, State::Down));
        }
        members.note_success("10.0.0.2:8848");
        for now_ms in [10_000, 11_000, 12_000] {
            members.note_failure("10.0.0.2:8848", now_ms);
            assert_eq!(members.find("10.0.0.2:8848").unwrap().state, State::Suspicious);
            assert_eq!(healthy(&members).len(), 3);
        }
        members.note_failure("10.0.0.2:8848", 13_000);
        assert_eq!(members.find("10.0.0.2:8848").unwrap().state, State::Down);
        assert_eq!(healthy(&members), ["10.0.0.1", "10.0.0.3"]);
        members.note_report("10.0.0.2:8848", Extend::default(), 7);
        assert_eq!((members.find("10.0.0.2:8848").unwrap().failures, healthy(&members).len()), (0, 3));
    }

    #[test]
    fn a_refusal_is_ignored_if_the_member_has_answered_since() {
        let members = three(3);
        let heard = members.heard("10.0.0.2:8848");
        members.note_report("10.0.0.2:8848", Extend::default(), 5);
        members.note_refusal("10.0.0.2:8848", heard, 1_000);
        assert_eq!(members.find("10.0.0.2:8848").map(|member| (member.failures, member.state)), Some((0, State::Up)));
        members.note_refusal("10.0.0.2:8848", members.heard("10.0.0.2:8848"), 1_001);
        assert_eq!(members.state("10.0.0.2:8848"), Some(State::Down));
    }

    #[test]
    fn each_change_of_a_state_is_logged_once() {
        let mut entry = Entry::new(Member::new("10.0.0.2", 8848), false);
        assert_eq!(entry.describe_change(State::Up).as_deref(), Some("member 10.0.0.2:8848 is UP, was unknown"));
        entry.note_alive();
        assert_eq!(entry.describe_change(State::Up), None);
        entry.member.failures = 1;
        let message = entry.describe_change(State::Suspicious);
        assert_eq!(message.as_deref(), Some("member 10.0.0.2:8848 is SUSPICIOUS, was UP, failed requests in a row: 1"));
        entry.set_state(State::Suspicious);
        entry.member.failures = 2;
        assert_eq!(entry.describe_change(State::Suspicious), None);
        assert!(entry.describe_change(State::Down).is_some_and(|message| message.contains("is DOWN, was SUSPICIOUS")));
    }

    #[test]
    fn a_new_list_keeps_the_state_of_known_members() {
        let members = three(3);
        members.note_success("10.0.0.2:8848");
        members.replace(["10.0.0.2", "10.0.0.4"].map(|ip| Member::new(ip, 8848)));
        assert_eq!(healthy(&members), ["10.0.0.1", "10.0.0.2"]);
        assert_eq!(members.find("10.0.0.4:8848").unwrap().state, State::Down);
        members.remove(&["10.0.0.2:8848".into(), "10.0.0.1:8848".into()]);
        assert_eq!(members.all().len(), 2);
        assert!(!members.is_alone());
    }

    #[tokio::test]
    async fn connections_from_members() {
        let members = three(0);
        let from = |ip: &str| members.is_from_member(ip.parse().unwrap());
        assert!(from("10.0.0.1") && from("10.0.0.3") && from("::ffff:10.0.0.3"));
        assert!(!from("10.0.0.4") && !from("127.0.0.1"));
        let speaks = |address: &str| members.is_from(address, "10.0.0.3".parse().unwrap());
        assert!(speaks("10.0.0.3:8848") && !speaks("10.0.0.2:8848") && !speaks("10.0.0.4:8848"));
        members.replace([Member::new("localhost", 1)]);
        assert!(!from("10.0.0.3") && !from("127.0.0.1"));
        members.host("localhost:1").unwrap().look_up().await;
        assert!(from("127.0.0.1") && members.is_from("localhost:1", "127.0.0.1".parse().unwrap()));
    }
}
