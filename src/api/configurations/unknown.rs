//! Protects applications from a node that has lost its configurations.
//!
//! A key is *unknown* if this node has neither its current text nor its deletion. If a listener has content under such a
//! key, the node has probably started on the wrong data directory, or has lost its volume. "Not found" would make that
//! client empty its application's configuration, and delete its local copy. So the listener hears nothing, its reads are
//! "unavailable", and a node alert names the key. Every other client still hears "not found", so that it can start.

use std::collections::BTreeMap;
use std::net::IpAddr;

use parking_lot::Mutex;

use super::shared;
use crate::api::{App, empty};
use crate::error::{Error, Result};
use crate::model::configuration::Key;
use crate::model::plural::first_of;
use crate::push::listeners::{Identity, Listener};
use crate::store::datadir::origin::Sign;

/// The name of the node alert. Its text names keys of all namespaces.
pub(crate) const ALERT: &str = "unknown-configurations";
/// Some clients send the MD5 of the empty text if they have none.
const MD5_OF_NOTHING: &str = "d41d8cd98f00b204e9800998ecf8427e";
/// The node remembers at most this many unknown keys, and the alert names the first few.
const MAX_KEYS: usize = 1_000;
const MAX_NAMED: usize = 5;
/// The alert waits this many ms for further clients, because its text doesn't change afterwards.
const GATHER_MS: u64 = 3_000;
/// A key stays in the alert for this many ms after its last listener has gone, because long polls have pauses.
const MEMORY_MS: u64 = 60_000;

/// The unknown keys under which listeners have content.
#[derive(Default)]
pub(super) struct Claims(Mutex<BTreeMap<Key, Claim>>);

/// When a key was first and last found with such a listener, in ms.
struct Claim {
    first_ms: u64,
    last_ms: u64,
}

/// Tells which listeners belong to the client that reads a key.
#[derive(Clone, Copy)]
pub(crate) enum Own<'a> {
    /// A connection has at most one.
    Connection(Option<&'a Listener>),
    /// A read over HTTP belongs to the long polls of the library with this name at its address.
    Polls { address: IpAddr, agent: &'a str },
}

fn is_content(md5: &str) -> bool {
    !md5.is_empty() && md5 != MD5_OF_NOTHING
}

/// Returns the MD5s under a key of the listeners that `is_meant` chooses. They are copied, so that no listener stays locked
/// while the registry is asked about them.
fn md5s(app: &App, key: &Key, is_meant: impl Fn(&Identity) -> bool) -> Vec<String> {
    let all = app.push.listeners().describe(key, |identity, md5| is_meant(identity).then(|| md5.to_owned()));
    all.into_iter().flatten().collect()
}

/// Whether the node doesn't know what has become of the text with this `md5`.
fn is_unknown(app: &App, key: &Key, md5: &str) -> bool {
    is_content(md5) && !app.registry.configurations().accounts_for(key, md5)
}

/// Notes that a listener has the text with this `md5` under an unknown key.
pub(super) fn note(app: &App, key: &Key, md5: &str) {
    if is_content(md5) {
        empty::note(app, Sign::Configuration);
    }
    let now_ms = app.clock.now_ms();
    let mut claims = shared(app).claims.0.lock();
    if let Some(claim) = claims.get_mut(key) {
        claim.last_ms = if is_content(md5) { now_ms } else { claim.last_ms };
    } else if is_content(md5) && claims.len() < MAX_KEYS {
        claims.insert(key.clone(), Claim { first_ms: now_ms, last_ms: now_ms });
    }
}

/// Fails if "not found" would take content from a client, under a key that this node doesn't know.
pub(super) fn check_read(app: &App, key: &Key, own: Own<'_>) -> Result<()> {
    let had = match own {
        Own::Connection(listener) => listener.and_then(|listener| listener.md5(key)).into_iter().collect(),
        Own::Polls { address, agent } => {
            md5s(app, key, |one| one.is_poll && one.reader.address == address.to_canonical() && *one.agent == *agent)
        }
    };
    if !had.iter().any(|md5| is_unknown(app, key, md5)) {
        return Ok(());
    }
    Err(Error::Unavailable(
        "this node has neither the configuration that the client has, nor its deletion; check the node's data directory, \
         or publish the configuration again"
            .into(),
    ))
}

/// Returns the text of the node alert, if there is a reason for one.
pub(in crate::api) fn trouble(app: &App) -> Option<String> {
    let now_ms = app.clock.now_ms();
    let mut claims = shared(app).claims.0.lock();
    claims.retain(|key, claim| {
        if md5s(app, key, |_| true).iter().any(|md5| is_unknown(app, key, md5)) {
            empty::note(app, Sign::Configuration);
            claim.last_ms = now_ms;
        }
        now_ms < claim.last_ms + MEMORY_MS && !app.registry.configurations().knows(key)
    });
    claims.values().find(|claim| now_ms >= claim.first_ms + GATHER_MS)?;
    Some(format!(
        "applications have configurations that this node lacks, such as {}; it may have started on the wrong data \
         directory, or lost its volume",
        first_of(claims.keys(), MAX_NAMED)
    ))
}
