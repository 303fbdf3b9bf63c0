//! Keeps a node from losing its authentication by accident, for example because a variable got lost in a deploy.
//!
//! An [`Area`] is *unset* if no setting says whether it needs a login. Such an area keeps the login that it has needed
//! before. The file [`AUTHENTICATION`] remembers the guarded areas as a set, in one decimal number. A member that starts
//! with an empty store is a *newcomer*, and takes these areas from its peers. Any other member only raises an alert if
//! a peer guards one of its unset areas, which is a *lapse*.

use std::io::Write as _;
use std::sync::atomic::{AtomicBool, AtomicU8, Ordering};

use crate::api::App;
use crate::auth::{ALL_AREAS, Area};
use crate::cluster::links::Link;
use crate::model::Durability;
use crate::settings::Config;
use crate::settings::auth::{ADMIN_KEY, CONSOLE_KEY, ENABLED_KEY};
use crate::store::datadir::DataDir;
use crate::store::datadir::layout::{AUTHENTICATION, TOKEN_KEY, TOKEN_LOANS};

/// Each property, and the set of the areas about which it decides.
const SWITCHES: [(&str, u8); 3] =
    [(ENABLED_KEY, ALL_AREAS), (CONSOLE_KEY, Area::Console as u8), (ADMIN_KEY, Area::Admin as u8)];

#[derive(Default)]
pub(crate) struct Lapse {
    /// The set of the areas that are unset and need no login.
    unset: AtomicU8,
    is_newcomer: AtomicBool,
}

/// Returns the set of the areas about which the settings say nothing.
fn unset(config: &Config) -> u8 {
    SWITCHES.iter().filter(|(key, _)| config.is_set(key)).fold(ALL_AREAS, |set, (_, areas)| set & !areas)
}

fn read(dir: &DataDir) -> Option<u8> {
    str::from_utf8(&dir.read(AUTHENTICATION).ok()?).ok()?.trim().parse().ok()
}

fn has_trace(dir: &DataDir) -> bool {
    [AUTHENTICATION, TOKEN_KEY, TOKEN_LOANS].iter().any(|name| dir.read(name).is_ok())
}

/// Returns the set of the areas that the data directory has guarded in its last run.
pub(crate) fn stored(config: &Config) -> u8 {
    let dir = DataDir::at(&config.data_dir);
    // Releases before 0.6.0 lack the file. Their keys show that there was authentication, but not for which area.
    // So all areas count then, unless the settings decide about any of them.
    read(&dir).unwrap_or(if has_trace(&dir) && unset(config) == ALL_AREAS { ALL_AREAS } else { 0 })
}

/// Whether clients have needed a login in the last run. An import has no file that says so, but only logins bring users.
pub(crate) fn has_guarded_clients(config: &Config, has_users: bool) -> bool {
    read(&DataDir::at(&config.data_dir)).map_or(has_users, |areas| areas & Area::Clients as u8 != 0)
}

/// Lets `config` guard those of the `areas` that are unset. Returns whether that has changed anything.
pub(crate) fn keep(config: &mut Config, areas: u8) -> bool {
    let kept = areas & unset(config);
    let before = (config.auth.enabled, config.guards.console, config.guards.admin);
    config.auth.enabled |= kept & Area::Clients as u8 != 0;
    config.guards.console |= kept & Area::Console as u8 != 0;
    config.guards.admin |= kept & Area::Admin as u8 != 0;
    before != (config.auth.enabled, config.guards.console, config.guards.admin)
}

/// Takes note of the settings, once they are in effect after a start or a reload.
pub(crate) fn follow(app: &App, config: &Config) {
    let (dir, guarded) = (DataDir::at(&config.data_dir), app.auth.guarded());
    let unset = unset(config) & !guarded;
    app.lapse.unset.store(unset, Ordering::Relaxed);
    if unset == 0 {
        set_newcomer(app, false);
    }
    let is_worth_a_file = has_trace(&dir) || guarded != 0 && config.store.durability != Durability::Off;
    if is_worth_a_file
        && read(&dir) != Some(guarded)
        && let Err(error) = dir.replace(AUTHENTICATION, |file| writeln!(file, "{guarded}"))
    {
        tracing::warn!(%error, "the file {AUTHENTICATION} can't be written, so set {ENABLED_KEY} before the next start");
    }
}

pub(crate) fn set_newcomer(app: &App, is_newcomer: bool) {
    app.lapse.is_newcomer.store(is_newcomer, Ordering::Release);
}

#[inline]
pub(crate) fn is_newcomer(app: &App) -> bool {
    app.lapse.is_newcomer.load(Ordering::Acquire)
}

/// Returns why a newcomer serves nobody yet. A cluster that has no users guards nothing.
#[inline]
pub(in crate::api) fn obstacle(app: &App) -> Option<&'static str> {
    let may_be_guarded = is_newcomer(app) && !app.registry.settings().users().is_empty();
    if may_be_guarded { Some("this new member has not heard yet whether its peers require a login") } else { None }
}

/// Returns the set of the areas that the peers of a newcomer guard, once it knows them.
pub(crate) fn areas_of_peers(app: &App) -> Option<u8> {
    let (links, group) = (&app.cluster.as_ref()?.peers().links, app.consensus.as_ref()?);
    // A pulse that is read afterwards is at least as new as the data.
    let has_data = group.has_caught_up();
    let has_users = !app.registry.settings().users().is_empty();
    let peers = app.members.others();
    let pulses: Vec<_> = peers.iter().filter_map(|peer| Some(links.get(&peer.address())?.pulse()?.guarded)).collect();
    // Another newcomer names no areas.
    let told = pulses.iter().flatten().copied().reduce(|set, areas| set | areas);
    let is_settled = has_data && (told.is_some() || !has_users || pulses.len() == peers.len());
    if is_settled || told.is_some_and(|areas| areas != 0) { Some(told.unwrap_or(0)) } else { None }
}

/// Describes the lapse of this node, if it has one.
pub(in crate::api) fn trouble(app: &App) -> Option<String> {
    let unset = app.lapse.unset.load(Ordering::Relaxed);
    let guards_more = |link: &Link| link.pulse().and_then(|pulse| pulse.guarded).unwrap_or(0) & unset != 0;
    let peers = app.cluster.as_ref()?.peers().links.peers_where(guards_more);
    Some(format!("authentication is off, but is on at {}; switch it on, or set {ENABLED_KEY}=false", peers.first()?))
}
