//! Decides which machines may call an *undecided* node, which is one without a setting that says who may call.
//!
//! Such a node only serves its own machine and the networks in `nacre.auth.anonymous-from`. Every transport asks
//! [`check`] before it reads a request, and [`is_served`] before it pushes. The log and the node alert `refused` name the
//! refused callers, and `registry::hearing` learns of them, so that their restored instances stay listed.

use std::net::IpAddr;
use std::sync::atomic::{AtomicBool, Ordering};

use ipnet::IpNet;
use parking_lot::{Mutex, RwLock};

use super::{Closed, Denial};
use crate::api::App;
use crate::api::accounts::lapse;
use crate::model::address::{ip_of, is_within};
use crate::model::status::ServerStatus;
use crate::net::proxy::{Caller, is_own_address};
use crate::settings::Config;
use crate::settings::auth::WAYS_TO_DECIDE;

/// The log and the alert name at most this many callers at a time.
const MAX_NAMED: usize = 16;
/// The log names a caller once in this many ms.
const LOG_PAUSE_MS: u64 = 60_000;
/// The alert names a caller for this many ms after its latest line in the log.
const MEMORY_MS: u64 = 600_000;

/// Who may call this node, and who has tried in vain.
pub(crate) struct Callers {
    is_undecided: AtomicBool,
    networks: RwLock<Vec<IpNet>>,
    /// The refused callers, each with the time of its latest line in the log, in ms.
    refused: Mutex<Vec<(Caller, u64)>>,
    /// Whether a request has been refused since the start. A query by DNS doesn't count.
    has_refused: AtomicBool,
}

impl Callers {
    pub(in crate::api) fn new(config: &Config) -> Self {
        Self {
            is_undecided: AtomicBool::new(!config.is_decided()),
            networks: RwLock::new(config.guards.anonymous_from.clone()),
            refused: Mutex::default(),
            has_refused: AtomicBool::new(false),
        }
    }

    #[inline]
    pub(crate) fn is_undecided(&self) -> bool {
        self.is_undecided.load(Ordering::Acquire)
    }

    /// Whether the node serves no other machine at all.
    pub(crate) fn are_all_local(&self) -> bool {
        self.is_undecided() && self.networks.read().is_empty()
    }

    /// Whether the settings let another machine in. It is `None` if its address is unknown.
    fn allow(&self, ip: Option<IpAddr>) -> bool {
        let networks = self.networks.read();
        !self.is_undecided()
            || ip
                .map_or_else(|| networks.iter().any(|network| network.prefix_len() == 0), |ip| is_within(&networks, ip))
    }
}

/// Lets the settings of a start or a reload take effect. Authentication must be in effect before.
pub(crate) fn follow(app: &App, config: &Config) {
    app.callers.networks.write().clone_from(&config.guards.anonymous_from);
    app.callers.is_undecided.store(!config.is_decided(), Ordering::Release);
    app.registry.hearing().refusals.end(|host| app.callers.allow(ip_of(host)), app.clock.now_ms());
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

/// Whether the node serves `caller`. Nothing is logged.
#[inline]
pub(crate) fn is_served(app: &App, caller: Caller) -> bool {
    caller == Caller::Local
        || !app.callers.is_undecided()
        || app.callers.allow(caller.address())
        || is_local(app, caller)
}

/// Fails unless the node serves `caller`, who has sent a request.
#[inline]
pub(crate) fn check(app: &App, caller: Caller) -> Result<(), Denial> {
    if !is_served(app, caller) {
        return Err(refuse(app, caller));
    }
    let obstacle = lapse::obstacle(app);
    if obstacle.is_none() { Ok(()) } else { Err(Denial::Closed(Closed { status: ServerStatus::Down, obstacle })) }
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
    Denial::Foreign(caller)
}

/// Names a refused caller in the log and in the alert, unless they have just done so.
pub(super) fn report(app: &App, caller: Caller) {
    if is_due(&mut app.callers.refused.lock(), &caller, app.clock.now_ms()) {
        tracing::warn!("{}", refusal(&[caller]));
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
pub(super) fn refusal(callers: &[Caller]) -> String {
    let names: Vec<String> = callers.iter().map(Caller::to_string).collect();
    let has_proxy = callers.iter().any(|caller| matches!(caller, Caller::Behind(_)));
    let of_proxy = if has_proxy { "; for networks, nacre.trusted-proxies must name the proxy" } else { "" };
    format!(
        "nacre refuses {}, because no setting lets other machines call it; {WAYS_TO_DECIDE}{of_proxy}",
        names.join(", ")
    )
}

/// Describes the callers that the node has refused lately, and still would.
pub(in crate::api) fn trouble(app: &App) -> Option<String> {
    let now_ms = app.clock.now_ms();
    let refused = app.callers.refused.lock().clone();
    let recent = refused.into_iter().filter(|(_, logged_ms)| now_ms < logged_ms + MEMORY_MS);
    let callers: Vec<Caller> = recent.map(|(caller, _)| caller).filter(|caller| !is_served(app, *caller)).collect();
    if callers.is_empty() { None } else { Some(refusal(&callers)) }
}
