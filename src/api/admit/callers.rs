//! Decides which machines may call without a login.
//!
//! A node is *bounded* while `nacre.auth.anonymous-from` names networks, and while it is *undecided*, which means that no
//! setting says who may call. A machine that is neither the node's own nor in these networks is then *unlisted*:
//!
//! | the node has | an unlisted machine |
//! |---|---|
//! | networks, and logins in any area | needs a login in every area |
//! | anything else | is refused |
//!
//! Every transport asks [`check`] before it reads a request, and for the [`verdict`] before it pushes. The log and the node
//! alert `refused` name the refused callers, and `registry::hearing` learns of them, so that their restored instances stay
//! listed.

use std::net::IpAddr;
use std::sync::atomic::{AtomicBool, Ordering};

use ipnet::IpNet;
use itertools::Itertools as _;
use parking_lot::{Mutex, RwLock};

use super::{Admitted, Closed, Denial};
use crate::api::App;
use crate::api::accounts::lapse;
use crate::auth::Area;
use crate::auth::token::TokenError;
use crate::model::address::{ip_of, is_within};
use crate::model::status::ServerStatus;
use crate::net::proxy::{Caller, is_own_address};
use crate::settings::Config;
use crate::settings::auth::{NETWORKS_KEY, WAYS_TO_DECIDE};

/// The log and the alert name at most this many callers at a time.
const MAX_NAMED: usize = 16;
/// The log names a caller once in this many ms.
const LOG_PAUSE_MS: u64 = 60_000;
/// The alert names a caller for this many ms after its latest line in the log.
const MEMORY_MS: u64 = 600_000;

/// What the node does with the requests of a machine.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum Verdict {
    /// It only needs a login for the areas that ask everybody for one.
    Served,
    NeedsLogin,
    Refused,
}

/// Who may call this node, and who has tried in vain.
pub(crate) struct Callers {
    is_bounded: AtomicBool,
    networks: RwLock<Vec<IpNet>>,
    /// The refused callers, each with the time of its latest line in the log, in ms.
    refused: Mutex<Vec<(Caller, u64)>>,
    /// Whether a request has been refused since the start. A query by DNS doesn't count.
    has_refused: AtomicBool,
}

impl Callers {
    pub(in crate::api) fn new(config: &Config) -> Self {
        Self {
            is_bounded: AtomicBool::new(config.is_bounded()),
            networks: RwLock::new(config.guards.anonymous_from.clone()),
            refused: Mutex::default(),
            has_refused: AtomicBool::new(false),
        }
    }

    #[inline]
    pub(crate) fn is_bounded(&self) -> bool {
        self.is_bounded.load(Ordering::Acquire)
    }

    /// Whether the node serves no other machine at all.
    pub(crate) fn are_all_local(&self) -> bool {
        self.is_bounded() && self.networks.read().is_empty()
    }

    /// Takes over the networks of `config`, and whether they bound the node.
    pub(crate) fn set(&self, config: &Config) {
        self.networks.write().clone_from(&config.guards.anonymous_from);
        self.is_bounded.store(config.is_bounded(), Ordering::Release);
    }

    /// Whether the settings let another machine in. It is `None` if its address is unknown.
    fn allow(&self, ip: Option<IpAddr>) -> bool {
        let networks = self.networks.read();
        !self.is_bounded()
            || ip
                .map_or_else(|| networks.iter().any(|network| network.prefix_len() == 0), |ip| is_within(&networks, ip))
    }
}

/// Lets the settings of a start or a reload take effect. Authentication must be in effect before.
pub(crate) fn follow(app: &App, config: &Config) {
    app.callers.set(config);
    let is_let_in = |host: &str| app.auth.is_enabled() || app.callers.allow(ip_of(host));
    app.registry.hearing().refusals.end(is_let_in, app.clock.now_ms());
    if app.callers.are_all_local() {
        note_restored_machines(app);
    }
}

/// Counts the machines of the restored instances as refused, unless the settings name them. Behind NAT, their calls come
/// from other addresses than those of their instances.
fn note_restored_machines(app: &App) {
    let refused = app.registry.machines().addresses().into_iter().filter(|host| !app.callers.allow(ip_of(host)));
    refused.for_each(|host| app.registry.hearing().refusals.note(&host));
}

/// Whether `caller` is on the node's machine.
#[inline]
pub(crate) fn is_local(app: &App, caller: Caller) -> bool {
    match caller {
        Caller::Local => true,
        Caller::At(ip) => is_own_address(ip, || app.interfaces.addresses()),
        Caller::Behind(_) => false,
    }
}

/// Whether the bounds of the node, if it has any, let `caller` in.
#[inline]
fn is_listed(app: &App, caller: Caller) -> bool {
    let has = |ip| app.callers.allow(Some(ip)) || is_local(app, Caller::At(ip));
    match caller {
        Caller::Local => true,
        _ if !app.callers.is_bounded() => true,
        Caller::At(ip) => has(ip),
        // Any machine can mark its request as forwarded, so that must give it nothing that it lacks by itself.
        Caller::Behind(proxy) => app.callers.allow(None) && has(proxy),
    }
}

/// Returns what the node does with the requests of `caller`. Nothing is logged.
#[inline]
pub(crate) fn verdict(app: &App, caller: Caller) -> Verdict {
    if is_listed(app, caller) {
        Verdict::Served
    } else if app.auth.has_logins() && !app.callers.are_all_local() {
        Verdict::NeedsLogin
    } else {
        Verdict::Refused
    }
}

/// Whether `caller` needs a login for `area`. That is never so on a node without logins.
#[inline]
pub(crate) fn needs_login(app: &App, caller: Caller, area: Area) -> bool {
    app.auth.guards(area) || app.auth.has_logins() && !is_listed(app, caller)
}

/// Fails unless a request may go on, whose `caller` has got this `verdict`.
#[inline]
pub(crate) fn check(app: &App, caller: Caller, verdict: Verdict) -> Result<(), Denial> {
    if verdict == Verdict::Refused {
        return Err(refuse(app, caller));
    }
    let obstacle = lapse::obstacle(app);
    if obstacle.is_none() { Ok(()) } else { Err(Denial::Closed(Closed { status: ServerStatus::Down, obstacle })) }
}

/// Fails if a reload has shut out the machine of a request that has waited since it was admitted.
pub(in crate::api) fn check_again(app: &App, admitted: &Admitted) -> Result<(), Denial> {
    if verdict(app, admitted.caller()) == Verdict::Refused { Err(refuse(app, admitted.caller())) } else { Ok(()) }
}

/// Takes note of the final `denial` of a request, and returns what `caller` is told. If other machines need no login
/// for this `area`, a missing one counts as a refusal of the machine, because the operator may have forgotten the list.
pub(crate) fn explain(app: &App, caller: Caller, area: Area, denial: Denial) -> Denial {
    if app.auth.guards(area) || is_listed(app, caller) {
        return denial;
    }
    match denial {
        Denial::NoLogin => refuse(app, caller),
        // This may be a token that granted nothing. Its client must still recognize the text, and log in again.
        Denial::Token(TokenError::OtherPassword) => {
            refuse(app, caller);
            denial
        }
        _ => denial,
    }
}

#[cold]
fn refuse(app: &App, caller: Caller) -> Denial {
    if let Some(ip) = caller.address() {
        app.registry.hearing().refusals.note(&ip.to_string());
    }
    report(app, caller);
    if !app.callers.has_refused.swap(true, Ordering::Relaxed) {
        note_restored_machines(app);
    }
    Denial::Foreign(refusal(app, &[caller]))
}

/// Names a refused caller in the log and in the alert, unless they have just done so.
pub(super) fn report(app: &App, caller: Caller) {
    if is_due(&mut app.callers.refused.lock(), &caller, app.clock.now_ms()) {
        tracing::warn!("{}", refusal(app, &[caller]));
    }
}

/// Whether the log may name `item` now. If so, it becomes the first of those that were `logged`, each with its time.
pub(in crate::api) fn is_due<T: PartialEq + Clone>(logged: &mut Vec<(T, u64)>, item: &T, now_ms: u64) -> bool {
    let mut recent = logged.iter().filter(|(_, logged_ms)| now_ms < logged_ms + LOG_PAUSE_MS);
    if recent.clone().count() >= MAX_NAMED || recent.any(|(known, _)| known == item) {
        return false;
    }
    logged.retain(|(known, _)| known != item);
    logged.insert(0, (item.clone(), now_ms));
    logged.truncate(MAX_NAMED);
    true
}

/// Ends the alert. A caller that is still refused raises it again.
pub(in crate::api) fn forget(app: &App) {
    app.callers.refused.lock().clear();
}

/// Returns the text that tells the `callers` and the operator what to do.
fn refusal(app: &App, callers: &[Caller]) -> String {
    let names = callers.iter().join(", ");
    let has_proxy = callers.iter().any(|caller| matches!(caller, Caller::Behind(_)));
    let of_proxy = if has_proxy { "; for networks, nacre.trusted-proxies must name the proxy" } else { "" };
    let networks = app.callers.networks.read().iter().join(",");
    if networks.is_empty() {
        return format!(
            "nacre refuses {names}, because no setting lets other machines call it; {WAYS_TO_DECIDE}{of_proxy}"
        );
    }
    let with_login = if app.auth.has_logins() { "give the caller a login" } else { "require logins with --auth" };
    format!(
        "nacre refuses {names}, because {NETWORKS_KEY} only lets {networks} call without a login; add the caller's \
         network there, or {with_login}{of_proxy}"
    )
}

/// Describes the callers that the node has refused lately, and still would.
pub(in crate::api) fn trouble(app: &App) -> Option<String> {
    let now_ms = app.clock.now_ms();
    let refused = app.callers.refused.lock().clone();
    let recent = refused.into_iter().filter(|(_, logged_ms)| now_ms < logged_ms + MEMORY_MS);
    let callers: Vec<Caller> = recent.map(|(caller, _)| caller).filter(|caller| !is_listed(app, *caller)).collect();
    if callers.is_empty() || app.auth.is_enabled() { None } else { Some(refusal(app, &callers)) }
}
