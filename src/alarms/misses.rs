//! Explains why an application doesn't find a service or a configuration.
//!
//! A *miss* is a request for a name that doesn't exist, while a near one does. Each pair of names gets one entry in the
//! journal of the member that was asked.
//!
//! ```text
//!  a read finds nothing -> inbox -> search (a second later, in the background) -> journal
//! ```
//!
//! A service that has had instances lately is down. It only has a miss if its provider has moved to the near name.
//!
//! A read never searches. Connected clients ask only once, so a request is kept for a while, in case the near name
//! comes later. Every table here has a fixed limit, because clients choose the names.

mod advice;
mod inbox;
mod moves;
mod near;
mod search;

use std::collections::{HashMap, HashSet};
use std::hash::BuildHasher;
use std::net::IpAddr;
use std::sync::Arc;
use std::time::{Duration, Instant};

use foldhash::fast::FixedState;
use tokio::sync::Notify;

use super::Node;
use crate::commit::date_ms;
use crate::error::Result;
use crate::model::ServiceKey;
use crate::model::configuration::Key;
use crate::model::journal::{Action, Entry, Kind, Subject};
use crate::os::task::spawn_blocking;
use crate::registry::Registry;
use crate::telemetry::targets;
pub(crate) use inbox::Asker;
use inbox::{Asked, Forms, Inbox, MAX_ASKED};
use search::Search;
pub(crate) use search::near_names;

/// A request is judged after this time, when its client has made the others that belong to it.
const DELAY: Duration = Duration::from_secs(1);
/// Without new requests, the kept ones are judged again at this interval.
const AGAIN: Duration = Duration::from_secs(5);
/// After a search, the task rests for this many times as long, which keeps it to 2 % of a processor.
const REST_TIMES: u32 = 50;
/// It never rests for longer than this, because a pause of the process may have lengthened the search.
const MAX_REST: Duration = Duration::from_secs(10);
/// A request is kept for this many ms.
const KEPT_MS: u64 = 600_000;
pub(crate) const DAY_MS: u64 = 86_400_000;
/// At most this many pairs of names are noted in a day.
const MAX_PAIRS: usize = 1_000;
/// At most this many of them have the same existing name, or come from the same address.
const MAX_OF_NAME: usize = 20;
const MAX_OF_ADDRESS: usize = 200;
/// At most this many judgements are remembered.
const MAX_JUDGED: usize = 10 * MAX_PAIRS;
/// Of outages that begin together, this many are explained at once. The others get a miss a little later.
const MAX_EXPLAINED: usize = 10;

/// What the readers share with the task.
#[derive(Default)]
pub(crate) struct Misses {
    inbox: Inbox,
    forms: Forms,
    arrived: Notify,
}

impl Misses {
    /// Notes that a client has asked for a service without instances.
    pub(crate) fn note_service(&self, key: &ServiceKey, asker: Asker<'_>, user: Option<&Arc<str>>) {
        self.add(Kind::Service, [&key.namespace, key.group(), key.plain_name()], asker, user);
    }

    /// Notes that a client has asked for a configuration.
    pub(crate) fn note_read(&self, key: &Key, asker: Asker<'_>, user: Option<&Arc<str>>, is_found: bool) {
        let names = key.names();
        self.forms.note(asker.address, names);
        if !is_found {
            self.add(Kind::Configuration, names, asker, user);
        }
    }

    fn add(&self, kind: Kind, names: [&str; 3], asker: Asker<'_>, user: Option<&Arc<str>>) {
        if self.inbox.add(kind, names, asker, user) {
            self.arrived.notify_one();
        }
    }
}

/// Lets the outages that begin among the `entries` say where their providers have moved. A provider may also turn up
/// later, and subscribers don't ask again, so each outage counts as a request. This blocks.
pub(super) fn explain_outages(node: &impl Node, entries: &mut [Entry]) {
    let begun = entries.iter_mut().filter(|entry| entry.subject.kind == Kind::Outage && entry.action == Action::Began);
    let outages: Vec<_> =
        begun.map(|entry| (Subject { kind: Kind::Service, ..entry.subject.clone() }, entry)).collect();
    if outages.is_empty() {
        return;
    }
    let misses = &node.alarms().misses;
    outages.iter().for_each(|(service, _)| misses.inbox.add_outage(service.clone()));
    misses.arrived.notify_one();
    let search = Search::new(node.registry(), outages.iter().map(|(service, _)| service));
    for (service, entry) in
        outages.into_iter().filter(|(service, _)| !search.near(service).is_empty()).take(MAX_EXPLAINED)
    {
        // If the journal can't be read, the alarms go out without this hint.
        let Ok(found) =
            moves::past(node, &service).and_then(|past| moves::destination(node, &past, &search.near(&service)))
        else {
            return;
        };
        entry.hints.near = found.cloned().map(Box::new);
    }
}

/// Whether the name of a miss is still missing, and the near one still exists.
pub(crate) fn is_still_true(registry: &Registry, Entry { subject, hints, .. }: &Entry) -> bool {
    let exists = |subject: &Subject| search::exists(registry, subject);
    hints.near.as_ref().is_some_and(|near| exists(near) && !exists(&Subject { kind: near.kind, ..subject.clone() }))
}

/// Judges the requests that have found nothing, until the node stops.
pub(crate) async fn run(node: Arc<impl Node>) {
    let (misses, mut judge) = (&node.alarms().misses, Judge::default());
    loop {
        tokio::select! {
            () = misses.arrived.notified() => {}
            () = tokio::time::sleep(AGAIN), if !judge.kept.is_empty() => {}
        }
        let (asked, node) = (misses.inbox.take(), node.clone());
        tokio::time::sleep(DELAY).await;
        let rest;
        (rest, judge) = spawn_blocking(move || (judge.look(&*node, asked), judge)).await.unwrap_or_default();
        tokio::time::sleep(rest).await;
    }
}

#[derive(Default)]
struct Judge {
    /// The requests that are no misses so far, the latest first, each with its time on the clock for heartbeats.
    kept: Vec<(Asked, u64)>,
    day: Day,
}

/// The pairs of names that were dealt with on one day of the node's run.
#[derive(Default)]
struct Day {
    number: u64,
    /// The requested names for each existing one.
    pairs: HashMap<Subject, Vec<Subject>>,
    counts: HashMap<Option<IpAddr>, usize>,
    /// For each requested name, a hash of what was near it at its last judgement, and whether that was final. The journal
    /// is only read again when the hash changes.
    judged: HashMap<Subject, (u64, bool)>,
    has_warned: bool,
}

impl Judge {
    /// Judges the `new` requests and the kept ones. Returns for how long the task has to rest.
    fn look(&mut self, node: &impl Node, new: Vec<Asked>) -> Duration {
        let (misses, now_ms, began) = (&node.alarms().misses, node.awake_ms(), Instant::now());
        if self.day.number != now_ms / DAY_MS {
            self.day = Day { number: now_ms / DAY_MS, ..Day::default() };
        }
        let (mutes, mut seen) = (node.alarms().notifications.settings.read().mutes.clone(), HashSet::new());
        let labels = node.registry().settings().labels();
        // A request without an address stands for a new outage, which outdates the last judgement of its service.
        for outage in new.iter().filter(|asked| asked.address.is_none()) {
            self.day.judged.remove(&outage.subject);
        }
        self.kept.splice(..0, new.into_iter().map(|asked| (asked, now_ms)));
        self.kept.retain(|(Asked { subject, .. }, at_ms)| {
            now_ms < at_ms + KEPT_MS
                && !mutes.cover(&labels, subject.names())
                && !search::exists(node.registry(), subject)
                && seen.insert(subject.clone())
        });
        let search = Search::new(node.registry(), seen.iter());
        let found: Vec<_> = self.kept.iter().map(|(asked, _)| search.candidates(asked, &misses.forms)).collect();
        let hashes: Vec<_> = found.iter().map(|near| state_of(node, near)).collect();
        let rest = (began.elapsed() * REST_TIMES).min(MAX_REST);
        let mut found = found.into_iter().zip(hashes);
        self.kept.retain(|(asked, _)| {
            found.next().is_some_and(|(near, hash)| !self.day.is_done(node, &search, asked, &near, hash))
        });
        self.kept.truncate(MAX_ASKED);
        misses.inbox.set_existing(search.existing);
        rest
    }
}

/// Returns a hash of some names and their instances.
fn state_of(node: &impl Node, subjects: &[&Subject]) -> u64 {
    let services = subjects.iter().filter_map(|subject| node.registry().find_service(&subject.service()?));
    let instances: Vec<_> = services.map(|service| (service.len(), service.digest())).collect();
    FixedState::default().hash_one((subjects, instances))
}

impl Day {
    /// Judges a request, unless the `hash` of what is `near` it is unchanged. Returns whether it needs no further look.
    fn is_done(&mut self, node: &impl Node, search: &Search, asked: &Asked, near: &[&Subject], hash: u64) -> bool {
        let Some(nearest) = near.first() else { return false };
        if let Some((_, is_final)) = self.judged.get(&asked.subject).filter(|(known, _)| *known == hash) {
            return *is_final;
        }
        // The name may have come since it was looked up.
        if !self.has_room(asked, nearest) || search::exists(node.registry(), &asked.subject) {
            return true;
        }
        // If the journal is busy, the request stays for the next look.
        let Ok(is_final) = self.judge(node, search, asked, near) else { return false };
        if self.judged.len() >= MAX_JUDGED {
            self.judged.clear();
        }
        self.judged.insert(asked.subject.clone(), (hash, is_final));
        is_final
    }

    fn has_room(&mut self, asked: &Asked, found: &Subject) -> bool {
        let has_room = self.pairs.get(found).map_or(0, Vec::len) < MAX_OF_NAME
            && self.counts.get(&asked.address) < Some(&MAX_OF_ADDRESS)
            && self.counts.values().sum::<usize>() < MAX_PAIRS;
        if !has_room && !std::mem::replace(&mut self.has_warned, true) {
            let address = asked.address.map(|address| address.to_canonical().to_string());
            tracing::warn!(
                target: targets::MISSES,
                address, "there are too many misses, so the journal leaves some out today"
            );
        }
        has_room
    }

    /// Writes the miss of a request to the journal, unless it is there. Returns `false` if the request is none so far.
    fn judge(&mut self, node: &impl Node, search: &Search, asked: &Asked, near: &[&Subject]) -> Result<bool> {
        let now_ms = date_ms();
        let past = if asked.subject.kind == Kind::Service { moves::past(node, &asked.subject)? } else { Vec::new() };
        let gone_ms = past.first().map(|last| last.time_ms).filter(|ms| ms + DAY_MS > now_ms);
        let is_down = gone_ms.is_some() || asked.address.is_none();
        let found = if is_down { moves::destination(node, &past, near)? } else { near.first().copied() };
        let Some(found) = found else { return Ok(false) };
        let miss = search.miss(asked, found, is_down, now_ms);
        let subject = miss.subject.clone();
        let told = node.journal().read(move |database| database.latest_about(&subject, MAX_OF_NAME as i64))?;
        // A miss from before the service went down says nothing of a move.
        let is_new = told.iter().all(|one| one.hints != miss.hints || Some(one.time_ms) < gone_ms);
        let of_name = self.pairs.entry(found.clone()).or_default();
        if is_new || !of_name.contains(&miss.subject) {
            of_name.push(miss.subject.clone());
            *self.counts.entry(asked.address).or_default() += 1;
        }
        if is_new {
            node.journal().record(vec![miss], Vec::new());
        }
        Ok(true)
    }
}
