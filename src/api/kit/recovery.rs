//! Finds out whether clients have recovered from a fault by their own doing.
//!
//! The kit fetches the [ties](crate::model::tie) before a fault, and hands them back afterwards, because a killed node
//! can't keep them. In a cluster, it adds those that the other members have now.
//!
//! The registry can't tell who is back, since it also has what was restored or replicated. So heard ties come from
//! open gRPC connections, and from a [`Roll`] of HTTP requests that only the node of a kit keeps. A *roll call* makes all
//! clients unheard until their next message.
//!
//! An instance that was usable has to be usable again, unless an operator is the reason, because that is the test itself.
//! So only what its client has registered counts against it.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;
use std::sync::atomic::{AtomicUsize, Ordering::Relaxed};

use parking_lot::Mutex;
use serde::Deserialize;

use super::{configuration_key, listed, service_key};
use crate::api::App;
use crate::api::survey::clients::connections;
use crate::error::{Error, Result};
use crate::model::configuration::Key;
use crate::model::fault::Fault;
use crate::model::lifetime::Lifetime;
use crate::model::overrides::Entry as Registered;
use crate::model::parts::Parts;
use crate::model::tie::{self, Subject, Tie};
use crate::model::{Instance, InstanceKey, ServiceKey};
use crate::push::life_ms;

/// An HTTP client whose next request is this many ms overdue has given up its subscription or listener.
const OVERDUE_MS: u64 = 5_000;

/// The warning about a recovery in which no client had anything.
pub(crate) const NOTHING_AWAITED: &str = "no client had an instance, a subscription or a listener before the fault, so \
                                          this recovery proves nothing; wait for your application first";

/// What the node of a kit has heard from its HTTP clients.
#[derive(Default)]
pub(crate) struct Roll {
    /// Their ties, by subject and [client](Tie::client).
    entries: Mutex<BTreeMap<(Subject, String), Entry>>,
    /// The size of `entries` after the ended ones were last removed. That happens again when it has doubled.
    kept: AtomicUsize,
    /// The [lack](Tie::lack) of each instance whose latest registration has one, until it is usable.
    lacks: Mutex<BTreeMap<Subject, String>>,
    /// The time in ms at which the last answer that `slow` delays arrives, for each subject. It includes gRPC.
    late_answers: Mutex<BTreeMap<Subject, u64>>,
}

#[derive(Clone, Copy)]
enum Entry {
    /// A request has come, and the next one is expected before `until_ms`.
    Request { is_heard: bool, until_ms: u64 },
    /// A long poll waits. Its client has nothing to say until the answer, so the open connection is its sign of life.
    Poll,
}

impl Roll {
    fn note(&self, app: &App, subject: Subject, client: String, lasts_ms: u64) {
        let until_ms = app.clock.now_ms().saturating_add(lasts_ms);
        if self.entries.lock().len() > 2 * self.kept.load(Relaxed) {
            self.remove_ended(app);
        }
        self.entries.lock().insert((subject, client), Entry::Request { is_heard: true, until_ms });
    }

    fn remove_ended(&self, app: &App) {
        let now_ms = app.clock.now_ms();
        let mut entries = self.entries.lock();
        entries.retain(|(subject, _), entry| match entry {
            Entry::Request { until_ms, .. } => {
                now_ms <= *until_ms && is_listed(app, subject, |instance| instance.lifetime == Lifetime::Beats)
            }
            Entry::Poll => true,
        });
        self.kept.store(entries.len(), Relaxed);
        self.lacks.lock().retain(|subject, _| is_listed(app, subject, |instance| !is_usable(instance)));
    }
}

/// Returns the instance that `subject` stands for, if clients get it.
fn find(app: &App, subject: &Subject) -> Option<Arc<Instance>> {
    app.registry.find(&subject.instance_key()?)?.for_clients()
}

/// Like [`find`], but without a maintenance on top, because that doesn't count against the client.
fn find_stored(app: &App, subject: &Subject) -> Option<Arc<Instance>> {
    let slot = app.registry.find(&subject.instance_key()?)?;
    slot.for_clients().map(|_| slot.instance())
}

/// Whether clients get the instance that `subject` stands for, and it passes `test`. Any other subject passes.
fn is_listed(app: &App, subject: &Subject, test: fn(&Instance) -> bool) -> bool {
    subject.instance_key().is_none() || find(app, subject).is_some_and(|instance| test(&instance))
}

/// Whether callers can use any of the entries at the address of `instance`.
fn is_usable(instance: &Instance) -> bool {
    instance.is_usable() || instance.further_entries().iter().any(Instance::is_usable)
}

/// Notes a registration over HTTP. Unlike that of a connected client, it isn't stored apart from later updates.
pub(in crate::api) fn note_registration(app: &App, key: InstanceKey) {
    if let Some(roll) = app.roll.get()
        && let subject = Subject::instance(&key)
        && let Some(instance) = find_stored(app, &subject).filter(|_| key.ephemeral)
    {
        match tie::lack(&Registered::of(&instance)) {
            Some(lack) => roll.lacks.lock().insert(subject, lack),
            None => roll.lacks.lock().remove(&subject),
        };
    }
    note_instance(app, || key);
}

/// Notes a sign of life of an instance over HTTP.
#[inline]
pub(in crate::api) fn note_instance(app: &App, key: impl FnOnce() -> InstanceKey) {
    if let Some(roll) = app.roll.get()
        && let key @ InstanceKey { ephemeral: true, .. } = key()
    {
        roll.note(app, Subject::instance(&key), String::new(), u64::MAX);
    }
}

/// Notes a request for a list that names an address for pushes.
#[inline]
pub(in crate::api) fn note_subscriber(app: &App, service: &ServiceKey, address: impl FnOnce() -> String) {
    if let Some(roll) = app.roll.get() {
        roll.note(app, Subject::subscriber(service), address(), life_ms(&app.switches()) + OVERDUE_MS);
        note_answer(app, || Subject::subscriber(service));
    }
}

/// Notes that a client is answered with a list or a configuration. No acknowledgement will say when that has arrived.
pub(crate) fn note_answer(app: &App, subject: impl FnOnce() -> Subject) {
    if let Some(roll) = app.roll.get()
        && let Fault::Slow(delay) = app.faults.now()
    {
        roll.late_answers.lock().insert(subject(), app.clock.now_ms() + delay.as_millis() as u64);
    }
}

/// Whether `slow` still holds back an answer about `subject`.
pub(super) fn is_answer_late(app: &App, subject: &Subject) -> bool {
    let due_ms = app.roll.get().and_then(|roll| roll.late_answers.lock().get(subject).copied());
    matches!(app.faults.now(), Fault::Slow(_)) && due_ms.is_some_and(|due_ms| app.clock.now_ms() < due_ms)
}

/// Notes a long poll that doesn't wait, or no longer does. Its client still listens while it reads the changed texts.
pub(in crate::api) fn note_poll<'k>(app: &App, keys: impl Iterator<Item = &'k Key>) {
    if let Some(roll) = app.roll.get() {
        keys.for_each(|key| roll.note(app, Subject::listener(key), String::new(), OVERDUE_MS));
    }
}

/// A long poll that stays on the roll until this value is dropped.
pub(in crate::api) struct WaitingPoll<'a> {
    roll: &'a Roll,
    ties: Vec<(Subject, String)>,
}

impl<'a> WaitingPoll<'a> {
    pub(in crate::api) fn begin<'k>(app: &'a App, keys: impl Iterator<Item = &'k Key>) -> Option<Self> {
        let roll = app.roll.get()?;
        let client = format!("poll {:x}", fastrand::u64(..));
        let ties: Vec<_> = keys.map(|key| (Subject::listener(key), client.clone())).collect();
        let mut entries = roll.entries.lock();
        for tie @ (subject, _) in &ties {
            // This replaces the entry of `note_poll`, which would outlast a client that dies.
            entries.remove(&(subject.clone(), String::new()));
            entries.insert(tie.clone(), Entry::Poll);
        }
        Some(Self { roll, ties })
    }
}

impl Drop for WaitingPoll<'_> {
    fn drop(&mut self) {
        let mut entries = self.roll.entries.lock();
        for tie in &self.ties {
            entries.remove(tie);
        }
    }
}

/// Makes all clients unheard.
pub(crate) fn call_roll(app: &App) {
    let Some(roll) = app.roll.get() else { return };
    connections(app).iter().for_each(|all| all.call_roll());
    for entry in roll.entries.lock().values_mut() {
        if let Entry::Request { is_heard, .. } = entry {
            *is_heard = false;
        }
    }
}

/// Returns the ties that clients have with this node.
pub(crate) fn ties(app: &App) -> Vec<Tie> {
    let mut ties = ties_with_unhealthy(app);
    ties.retain(|tie| tie.is_connected || is_listed(app, &tie.subject, |instance| instance.healthy));
    ties
}

/// Also returns the ties of instances that were registered as unhealthy over HTTP. These may have no client at all.
fn ties_with_unhealthy(app: &App) -> Vec<Tie> {
    let Some(roll) = app.roll.get() else { return Vec::new() };
    let mut ties = connections(app).map(|all| all.ties()).unwrap_or_default();
    roll.remove_ended(app);
    let entries = roll.entries.lock().clone();
    for ((subject, client), entry) in entries {
        let is_connected = matches!(entry, Entry::Poll);
        let is_heard = matches!(entry, Entry::Poll | Entry::Request { is_heard: true, .. });
        // A listener only polls again when it has read all changed texts.
        let is_outdated = subject.is_listener() && !is_connected;
        let lack = roll.lacks.lock().get(&subject).cloned();
        if lack.is_some() || is_listed(app, &subject, |instance| instance.healthy) {
            ties.push(Tie { client, is_connected, is_heard, is_outdated, lack, ..Tie::new(subject) });
        }
    }
    let is_serving = app.faults.now().serves();
    ties.iter_mut().for_each(|tie| tie.is_heard &= is_serving);
    add_unheard_instances(app, &mut ties);
    ties.iter_mut().for_each(|tie| note_usability(app, tie));
    ties
}

/// Completes the tie of an instance with what this node has of it.
fn note_usability(app: &App, tie: &mut Tie) {
    let Some(instance) = find(app, &tie.subject) else { return };
    tie.is_usable = is_usable(&instance);
    if let Some(Parts { first, further, .. }) = find_stored(app, &tie.subject).as_deref().and_then(Parts::of) {
        let has_usable_entry = further.iter().any(|entry| tie::lack(entry).is_none());
        tie.lack = if has_usable_entry { None } else { tie::lack(&first) };
    }
}

/// Adds an unheard tie for each healthy instance of a client that has none yet. Such a client may be about to
/// reconnect, or may have crashed just before the fault.
fn add_unheard_instances(app: &App, ties: &mut Vec<Tie>) {
    let known: BTreeSet<_> = ties.iter().map(|tie| tie.subject.clone()).collect();
    for service in app.registry.services() {
        for slot in service.slots().iter().filter(|slot| slot.is_ephemeral()) {
            let subject = Subject::instance(&slot.key(service.key()));
            if !known.contains(&subject) && slot.with(|instance| instance.healthy && !instance.is_marked()) {
                ties.push(Tie::new(subject));
            }
        }
    }
}

/// The argument of the verb `recovered`. It may have further fields, so that an answer to `ties` fits as it is.
#[derive(Deserialize)]
pub(crate) struct Awaited {
    /// The ties of all members before the fault.
    ties: Vec<Tie>,
    /// The ties that the members have now.
    #[serde(default)]
    elsewhere: Vec<Tie>,
}

/// Describes what was awaited if all of it is back, and this node lists its instances. Otherwise the error names what is
/// missing, and the unheard connections are asked for a sign of life.
pub(crate) fn check(app: &App, awaited: Awaited) -> Result<BTreeSet<String>> {
    let mut now = [awaited.elsewhere, ties_with_unhealthy(app)].concat();
    now.retain(|tie| is_listed(app, &tie.subject, |_| true));
    now.iter_mut().for_each(|tie| note_usability(app, tie));
    let missing = tie::missing(&awaited.ties, &now);
    if missing.is_empty() {
        return Ok(awaited.ties.iter().map(|tie| tie.subject.to_string()).collect());
    }
    connections(app).iter().for_each(|all| all.question_unheard());
    let faults = &app.faults;
    let hint =
        if faults.now().serves() && !faults.is_refusing() { "" } else { "; this node's fault lasts until `heal`" };
    Err(Error::Refused(format!("not back: {}{hint}", listed(missing.into_iter()))))
}

/// The argument of the verb `connected`.
#[derive(Deserialize)]
#[serde(deny_unknown_fields)]
pub(crate) struct Sought {
    role: Role,
    name: String,
    group: Option<String>,
    namespace: Option<String>,
}

#[derive(Deserialize)]
#[serde(rename_all = "lowercase")]
enum Role {
    Provider,
    Subscriber,
    Listener,
}

/// Whether such a client has an open connection to this node.
pub(crate) fn is_connected(app: &App, Sought { role, name, group, namespace }: &Sought) -> Result<bool> {
    let subjects: Vec<_> = ties(app).into_iter().filter(|tie| tie.is_connected).map(|tie| tie.subject).collect();
    let service = service_key(namespace, group, name)?;
    Ok(match role {
        Role::Provider => subjects.iter().filter_map(Subject::instance_key).any(|key| key.service == service),
        Role::Subscriber => subjects.contains(&Subject::subscriber(&service)),
        Role::Listener => subjects.contains(&Subject::listener(&configuration_key(namespace, group, name)?)),
    })
}
