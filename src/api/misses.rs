//! Explains why an application doesn't find a service or a configuration.
//!
//! A *miss* is a request for a name that doesn't exist, while a near one does. Each pair of names gets one entry in the
//! journal of the member that was asked.
//!
//! ```text
//!  a read finds nothing -> inbox -> search (a second later, in the background) -> journal
//! ```
//!
//! A read never searches. Connected clients ask only once, so a request is kept for a while, in case the near name
//! comes later. Every table here has a fixed limit, because clients choose the names.

mod inbox;
mod near;
mod search;

use std::collections::{HashMap, HashSet};
use std::sync::Arc;
use std::time::{Duration, Instant};

use tokio::sync::Notify;

use super::journal::{self, Filter};
use super::{Admitted, App};
use crate::commit::date_ms;
use crate::error::Result;
use crate::model::ServiceKey;
use crate::model::configuration::Key;
use crate::model::journal::{Entry, Kind, Subject};
pub(crate) use inbox::Asker;
use inbox::{Asked, Forms, Inbox, MAX_ASKED};
use search::Search;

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
const DAY_MS: u64 = 86_400_000;
/// At most this many pairs of names are noted in a day.
const MAX_PAIRS: usize = 1_000;
/// At most this many of them have the same existing name, or come from the same address.
const MAX_OF_NAME: usize = 20;
const MAX_OF_ADDRESS: usize = 200;

/// What the readers share with the task.
#[derive(Default)]
pub(crate) struct Misses {
    inbox: Inbox,
    forms: Forms,
    arrived: Notify,
}

impl Misses {
    fn add(&self, kind: Kind, names: [&str; 3], admitted: &Admitted, asker: Asker<'_>) {
        if self.inbox.add(kind, names, asker, admitted.user()) {
            self.arrived.notify_one();
        }
    }
}

/// Notes that a client has asked for a service without instances.
pub(crate) fn note_service(app: &App, admitted: &Admitted, key: &ServiceKey, asker: Asker<'_>) {
    app.state().misses.add(Kind::Service, [&key.namespace, key.group(), key.plain_name()], admitted, asker);
}

/// Notes that a client has asked for a configuration.
pub(super) fn note_read(app: &App, admitted: &Admitted, key: &Key, asker: Asker<'_>, is_found: bool) {
    let (misses, names) = (&app.state().misses, [key.namespace(), key.group(), key.data_id()]);
    misses.forms.note(asker.address, names);
    if !is_found {
        misses.add(Kind::Configuration, names, admitted, asker);
    }
}

/// Returns the latest misses of the last day that the caller may see, as far as they are still true.
pub(crate) fn current(app: &Arc<App>, admitted: &Admitted) -> Result<Vec<Entry>> {
    let from_ms = Some(date_ms().saturating_sub(DAY_MS));
    let mut entries =
        journal::entries(app, admitted, Filter { kinds: vec![Kind::Miss], from_ms, size: 50, ..Filter::default() })?
            .entries;
    let exists = |subject: &Subject| search::exists(&app.registry, subject);
    entries.retain(|Entry { subject, hints, .. }| {
        hints.near.as_ref().is_some_and(|near| exists(near) && !exists(&Subject { kind: near.kind, ..subject.clone() }))
    });
    Ok(entries)
}

/// Judges the requests that have found nothing, until the node stops.
pub(crate) async fn run(app: Arc<App>) {
    let (misses, mut judge) = (&app.state().misses, Judge::default());
    loop {
        tokio::select! {
            () = misses.arrived.notified() => {}
            () = tokio::time::sleep(AGAIN), if !judge.kept.is_empty() => {}
        }
        let (asked, app) = (misses.inbox.take(), app.clone());
        tokio::time::sleep(DELAY).await;
        let rest;
        (rest, judge) = tokio::task::spawn_blocking(move || (judge.look(&app, asked), judge)).await.unwrap_or_default();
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
    counts: HashMap<Option<String>, usize>,
    has_warned: bool,
}

impl Judge {
    /// Judges the `new` requests and the kept ones. Returns for how long the task has to rest.
    fn look(&mut self, app: &App, new: Vec<Asked>) -> Duration {
        let (misses, now_ms, began) = (&app.state().misses, app.clock.now_ms(), Instant::now());
        if self.day.number != now_ms / DAY_MS {
            self.day = Day { number: now_ms / DAY_MS, ..Day::default() };
        }
        let (mutes, mut seen) = (app.state().notifications.settings.read().mutes.clone(), HashSet::new());
        let labels = app.registry.settings().labels();
        self.kept.splice(..0, new.into_iter().map(|asked| (asked, now_ms)));
        self.kept.retain(|(Asked { subject, .. }, at_ms)| {
            now_ms < at_ms + KEPT_MS
                && !mutes.cover(&labels, subject.names())
                && !search::exists(&app.registry, subject)
                && seen.insert(subject.clone())
        });
        let search = Search::new(&app.registry, seen.iter());
        let found: Vec<_> = self.kept.iter().map(|(asked, _)| search.miss(asked, &misses.forms, date_ms())).collect();
        misses.inbox.set_existing(search.existing);
        let (rest, mut found) = ((began.elapsed() * REST_TIMES).min(MAX_REST), found.into_iter());
        // If the journal is busy, the request stays for the next look.
        self.kept.retain(|_| found.next().flatten().is_none_or(|miss| self.day.record(app, miss).is_err()));
        self.kept.truncate(MAX_ASKED);
        rest
    }
}

impl Day {
    /// Writes a `miss` to the journal, unless it is known or beyond the limits.
    fn record(&mut self, app: &App, miss: Entry) -> Result<()> {
        let Some(near) = miss.hints.near.as_deref().cloned() else { return Ok(()) };
        let of_name = self.pairs.get(&near).map_or(&[][..], Vec::as_slice);
        if of_name.contains(&miss.subject) {
            return Ok(());
        }
        if of_name.len() >= MAX_OF_NAME
            || self.counts.get(&miss.address) >= Some(&MAX_OF_ADDRESS)
            || self.counts.values().sum::<usize>() >= MAX_PAIRS
        {
            if !std::mem::replace(&mut self.has_warned, true) {
                tracing::warn!(
                    address = miss.address,
                    "there are too many misses, so the journal leaves some out today"
                );
            }
            return Ok(());
        }
        let (journal, subject) = (app.journal()?, miss.subject.clone());
        let (told, past) = journal.read(move |database| {
            Ok((database.latest_about(&subject)?, database.latest_about(&Subject { kind: Kind::Instance, ..subject })?))
        })?;
        // A service that has had instances lately is down, and its namesake elsewhere is no way out.
        let is_down = near.kind == Kind::Service && past.iter().any(|one| one.time_ms + DAY_MS > miss.time_ms);
        self.pairs.entry(near).or_default().push(miss.subject.clone());
        *self.counts.entry(miss.address.clone()).or_default() += 1;
        if !is_down && told.iter().all(|one| one.hints != miss.hints) {
            journal.record(vec![miss], Vec::new());
        }
        Ok(())
    }
}
