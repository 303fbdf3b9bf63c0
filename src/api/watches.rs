//! The use cases of clients that watch which services or configurations match a pattern (`fuzzyWatch`).
//!
//! A client names a pattern and the names that it already has. A task for its connection then tells it of every
//! difference between these names and what exists (`push::watches`). A service exists while it has an instance, and a
//! configuration while it has a current text.
//!
//! The client may have its names from another member, or from this node before a restart. So it only hears what this
//! node is sure of (see [`Outlook::find`]). It hears nothing of a name that it may not read at that moment, not even of
//! its removal. Whenever the rights or the node's certainty change, all names are compared again.

use std::collections::BTreeSet;
use std::net::IpAddr;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::Duration;

use tokio::task::{AbortHandle, yield_now};
use tokio::time::{Instant, sleep, timeout, timeout_at};

use super::admit::{self, Credentials, Denial, Need, callers, would_admit};
use super::configurations::{has_doubt, preload};
use super::current::{self, Standing};
use super::{Admitted, App};
use crate::auth::Area;
use crate::auth::access::{Access, Action, Names, READ};
use crate::error::{Error, Result, one_line};
use crate::model::GROUP_SEPARATOR;
use crate::model::configuration::Key;
use crate::model::pattern::Part;
use crate::model::watch::{Kind, Name, Pattern};
use crate::net::connections::network_of;
use crate::net::proxy::Caller;
use crate::net::work_queue::{WorkQueue, spare_threads};
use crate::os::task::erased;
use crate::push::watches::{Finding, MAX_NAMES, Watcher};

/// How often a watcher's task looks whether rights or the node's certainty have changed.
const LOOK: Duration = Duration::from_secs(1);
/// Notices are repeated if the client answers none of them for this long.
const REPEAT_AFTER: Duration = Duration::from_secs(5);
/// How long a node that may lack ephemeral instances waits for them, in ms. Their clients connect again and repeat
/// their registrations within this time.
const SETTLE_MS: u64 = 15_000;
/// How many client addresses may wait for a thread that searches for their names.
const MAX_WAITING: usize = 8192;

/// Creates the queue in which names are searched for.
pub(super) fn queue() -> WorkQueue {
    WorkQueue::new(spare_threads(), MAX_WAITING, "too many watches begin at once, try again later")
}

/// How a request to watch has ended.
#[derive(Clone, Copy)]
pub(crate) enum Outcome {
    Watching,
    /// The watch has begun, but leaves out some names.
    TooManyNames,
    /// The watch has not begun.
    TooManyPatterns,
}

/// The watches of one connection. They end when this value is dropped.
pub(crate) struct Watches {
    session: Arc<Session>,
    task: AbortHandle,
}

/// What the requests of a watching connection share with its task.
struct Session {
    app: Arc<App>,
    watcher: Arc<Watcher>,
    /// Returns the latest caller that has shown a login on the connection.
    caller: Box<dyn Fn() -> Option<Admitted> + Send + Sync>,
    from: Caller,
    /// The time of the first request, in ms on the `AwakeClock`.
    since_ms: u64,
    /// Whether this node was current at some time since then. From that time on, it has all that the client has heard
    /// elsewhere, and it applies later changes in their order.
    was_current: AtomicBool,
}

/// Everything that decides what a client hears, apart from the names that exist.
#[derive(PartialEq, Eq)]
struct Outlook {
    from: Caller,
    /// The number of changes of accounts, and the caller. It is `None` while the client needs no login.
    rights: Option<(u64, Option<Admitted>)>,
    was_current: bool,
    /// Whether this node has compared its ephemeral instances with those of a peer, or needn't.
    has_compared: bool,
    /// Whether a service that this node doesn't have is really gone.
    has_all_services: bool,
    has_doubt: bool,
}

/// Reads a pattern that a client has sent.
pub(crate) fn pattern(kind: Kind, text: &str) -> Result<Arc<Pattern>> {
    Pattern::read(kind, text).map(Arc::new).map_err(Error::Input)
}

/// Prepares the watches of a connection from `peer`.
pub(crate) fn open(
    app: &Arc<App>,
    admitted: &Admitted,
    peer: IpAddr,
    caller: impl Fn() -> Option<Admitted> + Send + Sync + 'static,
) -> Watches {
    let session = Arc::new(Session {
        app: Arc::clone(app),
        watcher: app.push.watchers().open(network_of(peer)),
        caller: Box::new(caller),
        from: admitted.caller(),
        since_ms: app.clock.now_ms(),
        was_current: AtomicBool::new(admitted.standing() == Standing::Current),
    });
    let (own, outlook) = (Arc::clone(&session), session.outlook());
    let task = tokio::spawn(erased(async move {
        futures_util::future::join(own.become_current(), own.follow(outlook)).await;
    }));
    Watches { session, task: task.abort_handle() }
}

/// Begins or renews a watch. `claimed` are the names that the client has, with `None` for each unreadable one.
pub(crate) async fn watch(
    watches: &Watches,
    admitted: &Admitted,
    pattern: &Arc<Pattern>,
    claimed: impl Iterator<Item = Option<Name>>,
    is_initializing: bool,
) -> Result<Outcome> {
    let Session { app, watcher, was_current, from, .. } = &*watches.session;
    check_serving(app, admitted, pattern.kind)?;
    was_current.fetch_or(admitted.standing() == Standing::Current, Ordering::Relaxed);
    let (mut names, mut strangers, caller) = (BTreeSet::new(), 0, (watches.session.caller)());
    for name in claimed.take(MAX_NAMES + 1) {
        match name.filter(|name| is_matched(pattern, name)) {
            // The client would hear nothing of a name that it may not read, so that gets no memory.
            Some(name) => names.extend(may_read(app, caller.as_ref(), *from, &name).then_some(name)),
            None => strangers += 1,
        }
    }
    if strangers > 0 {
        // A refusal would not help, because the client can't drop such a name.
        tracing::info!(pattern = one_line(&pattern.text), strangers, "a watcher has names that don't fit its pattern");
    }
    if is_initializing && pattern.has_inner_star() {
        // Nacos accepts such a pattern, and after a refusal the application would wait for its first names for ever.
        tracing::warn!(
            pattern = one_line(&pattern.text),
            "a * only works at the start or end of a watched name or group"
        );
    }
    if !app.push.watchers().add(watcher, pattern, names, is_initializing) {
        tracing::warn!(peer = %watcher.peer, "a watch was refused, because there is no room for another pattern");
        return Ok(Outcome::TooManyPatterns);
    }
    Ok(if watches.session.search(pattern).await? { Outcome::Watching } else { Outcome::TooManyNames })
}

/// Ends a watch, if there is one.
pub(crate) fn cancel(watches: &Watches, _: &Admitted, pattern: &Pattern) {
    watches.session.app.push.watchers().remove(&watches.session.watcher, pattern);
}

/// Fails unless this node has data of this kind. Services can be watched without a majority, as they can be registered.
fn check_serving(app: &App, admitted: &Admitted, kind: Kind) -> Result<()> {
    let obstacle = match kind {
        Kind::Services => {
            admit::check_status(app, &app.switches(), Action::Read).map_err(Denial::Closed)?;
            app.obstacle().map(str::to_owned)
        }
        Kind::Configurations => preload::obstacle(app),
    };
    obstacle.map_or(Ok(()), |reason| Err(Error::Unavailable(reason)))?;
    if (kind, admitted.standing()) == (Kind::Services, Standing::Unsure) { Ok(()) } else { admitted.require_current() }
}

fn is_matched(pattern: &Pattern, name: &Name) -> bool {
    name.split().is_some_and(|split| pattern.matches(split))
}

impl Watches {
    pub(crate) fn watcher(&self) -> &Watcher {
        &self.session.watcher
    }
}

impl Drop for Watches {
    fn drop(&mut self) {
        self.task.abort();
        self.session.app.push.watchers().close(&self.session.watcher);
    }
}

impl Session {
    async fn become_current(&self) {
        while !self.was_current.load(Ordering::Relaxed) && !current::is_current(&self.app).await {
            sleep(LOOK).await;
        }
        self.was_current.store(true, Ordering::Relaxed);
    }

    /// Keeps the client up to date. `known` is the outlook before the first search. This function never returns.
    async fn follow(&self, mut known: Outlook) {
        let (mut unsearched, mut next_look) = (BTreeSet::new(), Instant::now());
        loop {
            let outlook = self.outlook();
            if outlook.has_all_services != known.has_all_services {
                // This only concerns names that the client has, so it needs no search.
                known.has_all_services = outlook.has_all_services;
                self.watcher.review();
            }
            if outlook != known {
                known = outlook;
                unsearched = self.watcher.patterns().into_iter().collect();
            }
            if Instant::now() >= next_look {
                unsearched.extend(self.watcher.patterns_with_room());
                next_look = Instant::now() + LOOK;
            }
            // Rounds and searches take turns, so that the searches for many patterns delay no change.
            let had_round = self.round(&known).await;
            if let Some(pattern) = unsearched.pop_first() {
                if self.search(&pattern).await.is_err() {
                    unsearched.insert(pattern);
                    sleep(LOOK).await;
                }
            } else if !had_round {
                let _ = timeout_at(next_look, self.watcher.has_work.notified()).await;
            }
        }
    }

    /// Tells the client of some differences, and waits for its answers. Returns `false` if no name was due.
    async fn round(&self, outlook: &Outlook) -> bool {
        if !self.watcher.begin_round(|name, is_first| outlook.find(&self.app, name, is_first)) {
            return false;
        }
        let answer = || timeout(REPEAT_AFTER, self.watcher.has_answered.notified());
        while self.watcher.awaits_answers() && answer().await.is_ok() {}
        self.watcher.end_round();
        yield_now().await;
        true
    }

    /// Compares a watch with all names that exist. Returns whether it has room for them.
    async fn search(&self, pattern: &Arc<Pattern>) -> Result<bool> {
        let (app, watcher, pattern) = (Arc::clone(&self.app), Arc::clone(&self.watcher), Arc::clone(pattern));
        let caller = (self.caller)();
        let from = self.from;
        let work = move || {
            let is_wanted = |name: &Name| is_matched(&pattern, name) && may_read(&app, caller.as_ref(), from, name);
            let found = candidates(&app, &pattern).filter(is_wanted).take(MAX_NAMES + 1).collect();
            let has_room = watcher.compare(&pattern, found);
            if !has_room {
                tracing::warn!(peer = %watcher.peer, pattern = one_line(&pattern.text), "a watch has no room for all names");
            }
            has_room
        };
        self.app.searches_of_watches.run(self.watcher.peer, work).await
    }

    fn outlook(&self) -> Outlook {
        let app = &*self.app;
        let (report, was_current) = (&app.console.restart.report, self.was_current.load(Ordering::Relaxed));
        let has_compared = app.cluster.as_ref().is_none_or(|cluster| cluster.has_started());
        let has_waited = |since_ms| app.clock.now_ms() >= since_ms + SETTLE_MS;
        let has_all_services = if app.is_member() {
            // The member that the client has left may have died before it could pass on its latest instances.
            was_current && has_compared && app.unfit().is_none() && has_waited(self.since_ms)
        } else {
            // The doubt alone is not enough, because only a store with configurations records it. A whole store may
            // be new or come from a backup, so the clients get the time to register again.
            report.damage.is_none() && has_waited(app.registry.silent_since_ms())
        };
        // The standing and the address of a caller don't matter for the rights.
        let caller = || (self.caller)().map(|caller| caller.with_standing(Standing::Unsure).at(self.watcher.peer));
        let needs_login = callers::needs_login(app, self.from, Area::Clients);
        let rights = needs_login.then(|| (app.registry.settings().account_changes(), caller()));
        Outlook { from: self.from, rights, was_current, has_compared, has_all_services, has_doubt: has_doubt(app) }
    }
}

impl Outlook {
    /// Returns what the client may hear about a name. A client that gets its first names has no later knowledge that
    /// they could undo.
    fn find(&self, app: &App, name: &Name, is_first: bool) -> Finding {
        if self.rights.as_ref().is_some_and(|(_, caller)| !may_read(app, caller.as_ref(), self.from, name)) {
            return Finding::Forbidden;
        }
        let (exists, is_sure) = match name {
            Name::Service(key) => match app.registry.find_service(key).filter(|service| !service.is_empty()) {
                Some(service) => {
                    (true, self.has_compared && (self.was_current || service.any(|slot| slot.is_ephemeral())))
                }
                None => (false, self.has_all_services && !self.has_doubt),
            },
            Name::Configuration(key) => {
                let table = app.registry.configurations();
                (table.current(key).is_some(), table.knows(key) && !table.doubts(key))
            }
        };
        match (exists, is_sure) {
            (true, false) if !is_first => Finding::Withheld,
            (true, _) => Finding::Exists,
            (false, true) => Finding::Missing,
            (false, false) => Finding::SeemsMissing,
        }
    }
}

/// Returns the names that exist in the namespace of a pattern, or at least those that could match it.
fn candidates(app: &App, pattern: &Pattern) -> impl Iterator<Item = Name> {
    let (mut services, mut configurations) = (Vec::new(), Vec::new());
    match (pattern.kind, &pattern.parts) {
        (Kind::Services, [group, name]) => {
            let prefix = match (group.is_at_start, group.is_at_end, name.is_at_start) {
                (true, true, true) => [&*group.literal, GROUP_SEPARATOR, &name.literal].concat(),
                (true, ..) => group.literal.to_string(),
                (false, ..) => String::new(),
            };
            let namespace = app.registry.namespace(&pattern.namespace);
            services =
                namespace.map(|namespace| namespace.page(&prefix, 0..usize::MAX, |_, _| true)).unwrap_or_default();
        }
        (Kind::Configurations, [group, name]) => {
            let keys = Key::range(Some(&pattern.namespace), if group.is_at_start { &group.literal } else { "" });
            configurations = app.registry.configurations().containing(keys, &Part::new(&name.literal), |_, _| true);
        }
    }
    let services = services.into_iter().filter(|service| !service.is_empty());
    let configurations = configurations.into_iter().map(|(key, _)| Name::Configuration(key));
    services.map(|service| Name::Service(service.key().clone())).chain(configurations)
}

/// Whether the caller of an earlier request may read `name` now, on the machine `from`.
fn may_read(app: &App, caller: Option<&Admitted>, from: Caller, name: &Name) -> bool {
    let access = match name {
        Name::Service(_) => READ,
        Name::Configuration(_) => Access::Configuration(Action::Read),
    };
    let names = |_| match name {
        Name::Service(key) => Names::of(key),
        Name::Configuration(key) => Names::of_configuration(key),
    };
    let credentials = || caller.map_or(Credentials::None, Admitted::credentials);
    would_admit(app, Need { status: None, from, area: Area::Clients, access }, credentials, names)
}
