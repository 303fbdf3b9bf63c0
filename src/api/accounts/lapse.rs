//! Notices when a node runs without authentication by accident, for example because a variable got lost in a deploy.
//!
//! An [`Area`] is *undecided* if it needs no login only because that is the default. This is a *lapse* if the area needs
//! a login at a peer, or has needed one here since its property was last set to `false`. The file [`AUTHENTICATION`]
//! remembers the latter as a set of areas, in one decimal number.

use std::io::Write as _;

use crate::api::App;
use crate::auth::{ALL_AREAS, Area};
use crate::model::Durability;
use crate::settings::Config;
use crate::settings::auth::{ADMIN_KEY, CONSOLE_KEY, ENABLED_KEY};
use crate::store::datadir::DataDir;
use crate::store::datadir::layout::{AUTHENTICATION, TOKEN_KEY, TOKEN_LOANS};

/// Each property, and the set of the areas about which it decides.
const SWITCHES: [(&str, u8); 3] =
    [(ENABLED_KEY, ALL_AREAS), (CONSOLE_KEY, Area::Console as u8), (ADMIN_KEY, Area::Admin as u8)];

/// What the settings say about a lapse. Each field is a set of areas.
#[derive(Default, Clone, Copy)]
pub(crate) struct Lapse {
    undecided: u8,
    /// The areas that have needed a login here since they were last opened on purpose.
    expected: u8,
}

/// Takes note of the settings, once they are in effect after a start or a reload.
pub(crate) fn follow(app: &App, config: &Config) {
    let dir = DataDir::at(&config.data_dir);
    let guarded = app.auth.guarded();
    let decided = SWITCHES.iter().filter(|(key, _)| config.is_set(key)).fold(guarded, |set, (_, areas)| set | areas);
    let stored = dir.read(AUTHENTICATION).ok().and_then(|bytes| str::from_utf8(&bytes).ok()?.trim().parse().ok());
    // Releases before 0.6.0 lack the file. Their keys show that there was authentication, but not for which area.
    // So all areas count then, unless the settings decide about any of them.
    let has_trace = [AUTHENTICATION, TOKEN_KEY, TOKEN_LOANS].iter().any(|name| dir.read(name).is_ok());
    let before = stored.unwrap_or(if has_trace && decided == 0 { ALL_AREAS } else { 0 });
    let undecided = ALL_AREAS & !decided;
    // The set in memory counts too, because the file may not have been written.
    let expected = guarded | ((before | app.lapse.read().expected) & undecided);
    *app.lapse.write() = Lapse { undecided, expected };
    let is_worth_a_file = has_trace || expected != 0 && config.store.durability != Durability::Off;
    if is_worth_a_file
        && stored != Some(expected)
        && let Err(error) = dir.replace(AUTHENTICATION, |file| writeln!(file, "{expected}"))
    {
        tracing::warn!(%error, "the file {AUTHENTICATION} can't be written, so the next start may raise a wrong alert, or none");
    }
}

/// Describes the lapse of this node, if it has one.
pub(in crate::api) fn trouble(app: &App) -> Option<String> {
    let Lapse { undecided, expected } = *app.lapse.read();
    let evidence = if expected & undecided != 0 {
        "was on before".to_owned()
    } else {
        let links = &app.cluster.as_ref()?.peers().links;
        let peers =
            links.peers_where(|link| link.pulse().and_then(|pulse| pulse.guarded).unwrap_or(0) & undecided != 0);
        format!("is on at {}", peers.first()?)
    };
    Some(format!("authentication is off, but {evidence}; switch it on, or set {ENABLED_KEY}=false"))
}
