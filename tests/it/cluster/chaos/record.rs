//! Records what was acknowledged to the clients and what members and subscribers list, and compares the two.
//!
//! Each instance has an address of its own that is never used again. A request without a clear answer may take effect
//! at any later time, or never. Nothing is expected of an instance that such a request could change, except that all
//! agree on it.

use std::collections::{BTreeMap, BTreeSet};
use std::net::Ipv4Addr;
use std::sync::{LazyLock, Mutex, MutexGuard};
use std::time::{Duration, Instant};

use serde_json::Value;

use super::faults::Fault;
use super::history::History;
use crate::cluster::trio::owned_by;

/// The service with the persistent instances.
pub(super) const PERSISTENT: &str = "persistent";
/// A finding shows at most this many examples.
const MAX_EXAMPLES: usize = 8;

/// The service and the IP address of an instance.
pub(super) type Key = (String, String);
/// The instances that a member or a subscriber lists, and whether they are healthy.
pub(super) type View = BTreeMap<Key, bool>;

/// Returns the record of the round that this process plays.
pub(super) fn record() -> MutexGuard<'static, Record> {
    static RECORD: LazyLock<Mutex<Record>> = LazyLock::new(Mutex::default);
    RECORD.lock().expect("no panic with the lock")
}

/// Returns all services that are watched. Each member owns one for each transport.
pub(super) fn services() -> Vec<String> {
    let owned = (0..3).flat_map(|owner| ["http", "grpc"].map(|name| owned_by(owner, 3, name)));
    owned.chain([PERSISTENT.to_owned()]).collect()
}

/// Replaces the instances of a service by those in `list`. The health of persistent instances is ignored, because
/// nothing listens at their addresses.
pub(super) fn take_list(view: &mut View, service: &str, list: &Value) {
    view.retain(|key, _| key.0 != service);
    for host in list["hosts"].as_array().expect("a list of instances") {
        let key = (service.to_owned(), host["ip"].as_str().expect("an address").to_owned());
        view.insert(key, service == PERSISTENT || host["healthy"] == true);
    }
}

/// The permission to make one change. The cluster is not at rest while a client holds one.
pub(super) struct Turn(());

impl Turn {
    pub(super) fn take() -> Option<Self> {
        let mut record = record();
        if !record.allows_changes {
            return None;
        }
        record.turns += 1;
        Some(Self(()))
    }
}

impl Drop for Turn {
    fn drop(&mut self) {
        record().turns -= 1;
    }
}

/// The latest answers of a member.
#[derive(Default)]
struct Member {
    is_ready: bool,
    view: Option<View>,
    /// Since when the member has been wrong about an instance, while it was ready and a fit majority existed.
    wrong_since: BTreeMap<Key, Instant>,
}

/// All that is known about a round.
#[derive(Default)]
pub(super) struct Record {
    /// The faults that are in effect.
    pub(super) faults: Vec<Fault>,
    pub(super) allows_changes: bool,
    pub(super) subscribers: BTreeMap<usize, View>,
    pub(super) acknowledged: usize,
    pub(super) texts: History,
    members: [Member; 3],
    turns: usize,
    /// Whether an instance has to be listed or has to be missing.
    expected: BTreeMap<Key, bool>,
    /// The instances with a registration that may still be on its way.
    in_doubt: BTreeSet<Key>,
    /// The requests for each instance.
    histories: BTreeMap<Key, String>,
    events: Vec<String>,
    has_findings: bool,
}

fn time_of_day() -> String {
    jiff::ZonedDateTime::now().strftime("%T%.3f").to_string()
}

impl Record {
    pub(super) fn new_instance(&mut self, service: &str) -> Key {
        let number = u32::try_from(self.histories.len()).expect("few instances");
        let key = (service.to_owned(), Ipv4Addr::from(Ipv4Addr::new(127, 9, 0, 1).to_bits() + number).to_string());
        self.histories.insert(key.clone(), String::new());
        key
    }

    /// Records the outcome of a registration that was sent to `member`.
    pub(super) fn registered(&mut self, key: &Key, member: usize, is_acknowledged: bool) {
        self.remember(key, "register", member, is_acknowledged);
        if is_acknowledged {
            self.expected.insert(key.clone(), true);
        } else {
            self.in_doubt.insert(key.clone());
        }
    }

    /// Must be called before a deregistration is sent.
    pub(super) fn release(&mut self, key: &Key) {
        self.expected.remove(key);
        *self.histories.entry(key.clone()).or_default() += &format!("; {} given up by its client", time_of_day());
    }

    /// Records the outcome of a deregistration that was sent to `member`.
    pub(super) fn deregistered(&mut self, key: &Key, member: usize, is_acknowledged: bool) {
        self.remember(key, "deregister", member, is_acknowledged);
        if is_acknowledged && !self.in_doubt.contains(key) {
            self.expected.insert(key.clone(), false);
        }
    }

    fn remember(&mut self, key: &Key, request: &str, member: usize, is_acknowledged: bool) {
        self.acknowledged += usize::from(is_acknowledged);
        let outcome = if is_acknowledged { "ok" } else { "failed" };
        *self.histories.entry(key.clone()).or_default() +=
            &format!("; {} {request} at {member} {outcome}", time_of_day());
    }

    /// Records the answers of a member. It is a finding if they have been wrong for more than `limit`.
    pub(super) fn observe(
        &mut self,
        number: usize,
        readiness: Result<(), String>,
        view: Option<View>,
        limit: Duration,
    ) {
        let (before, is_ready) = (std::mem::take(&mut self.members[number]), readiness.is_ok());
        if before.is_ready != is_ready {
            self.note(&format!("readiness of member {number}: {readiness:?}"));
        }
        self.members[number].is_ready = is_ready;
        let (mut wrong_since, mut overdue) = (BTreeMap::new(), Vec::new());
        if is_ready && self.has_fit_majority() {
            // A ready member that gives no lists is as wrong as one that gives empty lists.
            let view = view.clone().unwrap_or_default();
            for key in self.expected.keys().filter(|key| self.is_wrong(&view, key)) {
                let since = before.wrong_since.get(key).copied().unwrap_or_else(Instant::now);
                if since.elapsed() > limit {
                    overdue.push(key.clone());
                }
                wrong_since.insert(key.clone(), since);
            }
        }
        self.members[number] = Member { is_ready, view, wrong_since };
        if !overdue.is_empty() {
            let examples: Vec<_> = overdue.iter().map(|key| self.describe(key)).collect();
            self.find(&format!("member {number} is ready and has been wrong for {limit:?}"), &examples);
            self.members[number].wrong_since.clear();
        }
    }

    /// Forgets the lists of the members and the texts that were read, so that only later answers count.
    pub(super) fn forget_lists(&mut self) {
        self.members.iter_mut().for_each(|member| member.view = None);
        self.texts.forget_reads();
    }

    fn has_fit_majority(&self) -> bool {
        [[0, 1], [0, 2], [1, 2]].into_iter().any(|pair| {
            pair.iter().all(|number| self.members[*number].is_ready)
                && !self.faults.iter().any(|fault| fault.breaks(pair))
        })
    }

    fn is_wrong(&self, view: &View, key: &Key) -> bool {
        match self.expected.get(key) {
            Some(true) => view.get(key) != Some(&true),
            Some(false) => view.contains_key(key),
            None => false,
        }
    }

    fn member_views(&self) -> impl Iterator<Item = &View> {
        self.members.iter().filter_map(|member| member.view.as_ref())
    }

    /// Describes where members, subscribers and listeners differ from each other or from what was acknowledged.
    pub(super) fn disagreements(&self) -> Vec<String> {
        if let Some(number) = self.members.iter().position(|member| member.view.is_none()) {
            return vec![format!("member {number} gives no lists")];
        }
        let views: Vec<_> = self.member_views().chain(self.subscribers.values()).collect();
        let differs =
            |key: &&Key| views.iter().any(|view| self.is_wrong(view, key) || view.get(*key) != views[0].get(*key));
        self.histories.keys().filter(differs).map(|key| self.describe(key)).chain(self.texts.disagreements()).collect()
    }

    /// Describes the acknowledged changes that no member has.
    pub(super) fn losses(&self) -> Vec<String> {
        let is_lost = |key: &&Key| self.member_views().all(|view| self.is_wrong(view, key));
        self.expected.keys().filter(is_lost).map(|key| self.describe(key)).collect()
    }

    /// Describes why the next episode can't begin yet.
    pub(super) fn unrest(&self) -> Vec<String> {
        let mut reasons = self.disagreements();
        let unready = (0..3).filter(|number| !self.members[*number].is_ready);
        reasons.extend(unready.map(|number| format!("member {number} is not ready")));
        reasons.extend((self.turns > 0).then(|| "a change is on its way".to_owned()));
        reasons.extend((self.acknowledged == 0).then(|| "no change was acknowledged".to_owned()));
        reasons
    }

    fn describe(&self, key: &Key) -> String {
        let sign = |view: &View| match view.get(key) {
            Some(true) => '+',
            Some(false) => 'u',
            None => '-',
        };
        let members: String = self.members.iter().map(|member| member.view.as_ref().map_or('?', sign)).collect();
        let subscribers: String = self.subscribers.values().map(sign).collect();
        format!("{} {}: members {members}, subscribers {subscribers}{}", key.0, key.1, self.histories[key])
    }

    pub(super) fn note(&mut self, event: &str) {
        self.events.push(format!("{} {event}", time_of_day()));
    }

    pub(super) fn find(&mut self, finding: &str, examples: &[String]) {
        self.has_findings = true;
        self.note(&format!("FINDING: {finding} ({} cases)", examples.len()));
        self.events.extend(examples.iter().take(MAX_EXAMPLES).map(|example| format!("    {example}")));
    }

    /// Returns the events of the round if there are findings among them.
    pub(super) fn report(&self) -> Option<String> {
        self.has_findings
            .then(|| format!("(+ listed, u unhealthy, - missing, ? no answer)\n{}", self.events.join("\n")))
    }
}

#[test]
fn a_missing_instance_is_noticed_by_all_three_checks() {
    let mut record = Record { faults: vec![Fault::Stall(1), Fault::Cut(0, 2)], ..Record::default() };
    let key = record.new_instance("s");
    record.registered(&key, 0, true);
    let observe = |record: &mut Record| {
        for number in [0, 1, 2, 0, 1, 2] {
            std::thread::sleep(Duration::from_millis(1));
            record.observe(number, Ok(()), Some(View::new()), Duration::ZERO);
        }
    };
    observe(&mut record);
    assert_eq!((record.losses().len(), record.disagreements().len()), (1, 1));
    assert_eq!(record.report(), None, "there is no fit majority");
    record.faults.pop();
    observe(&mut record);
    assert!(record.report().is_some());
}
