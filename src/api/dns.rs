//! Finds what a name in DNS stands for.
//!
//! | name, before the suffix | stands for |
//! |---|---|
//! | `orders`, `orders.shop` | a service of `public`, in the default group or in `SHOP` |
//! | `orders.dev.ns`, `orders.shop.dev.ns` | the same in the namespace `dev` |
//! | `_http._tcp.` and one of these | the same service |
//! | `0a000005.addr` | the address 10.0.0.5, which is the target of an SRV record |
//!
//! Resolvers change the letter case of a question, and the names of services and groups may contain dots. So several
//! services can fit one name, and [`rank`] chooses. A look-up takes two searches in a hash table, however many services
//! there are. It makes nobody a subscriber.

use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering};

use parking_lot::{Mutex, RwLock};

use super::admit::callers;
use super::{Admitted, App};
use crate::auth::Area;
use crate::model::address::is_label;
use crate::model::dns::{ADDRESS_LABEL, NAMESPACE_LABEL, Records};
use crate::model::plural::some_of;
use crate::model::{DEFAULT_NAMESPACE, ServiceKey};
use crate::push::list::{callable, host};
use crate::registry::Service;
use crate::settings::Config;
use crate::settings::dns::{DnsSettings, NAMESPACES_KEY};
use crate::wire::dns::{Zone, address_in};

/// The longest name in DNS has this many characters.
const MAX_NAME_CHARS: usize = 253;

/// What has become of a query.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum Outcome {
    Answered,
    Empty,
    /// Several services fit the name.
    Ambiguous,
    Refused,
    Malformed,
    /// The node doesn't serve lists now, and has stayed silent.
    Unready,
    /// The asker has sent too many, and gets no answer.
    Limited,
}

/// The labels of the outcomes in the metrics, in the order of their variants.
const OUTCOMES: [&str; 7] = ["answered", "empty", "ambiguous", "refused", "malformed", "unready", "limited"];

/// The settings and the counters of DNS.
pub(crate) struct Shared {
    pub(crate) settings: RwLock<DnsSettings>,
    counts: [AtomicU64; OUTCOMES.len()],
    pub(super) refusals: Warnings,
    /// The warnings about names that the asker has probably meant well.
    failures: Warnings,
}

impl Shared {
    pub(super) fn new(settings: &DnsSettings) -> Self {
        Self {
            settings: RwLock::new(settings.clone()),
            counts: Default::default(),
            refusals: Warnings::default(),
            failures: Warnings::default(),
        }
    }

    pub(crate) fn count(&self, outcome: Outcome) {
        if let Some(count) = self.counts.get(outcome as usize) {
            count.fetch_add(1, Ordering::Relaxed);
        }
    }

    /// Returns the label of each outcome with its number of queries, or nothing if DNS is off.
    pub(crate) fn counts(&self) -> Vec<(&'static str, u64)> {
        if !self.settings.read().is_enabled {
            return Vec::new();
        }
        OUTCOMES.into_iter().zip(self.counts.iter().map(|count| count.load(Ordering::Relaxed))).collect()
    }
}

/// The lines that have been logged lately, each with its time in ms. A resolver repeats its query every few seconds.
#[derive(Default)]
pub(super) struct Warnings(Mutex<Vec<(String, u64)>>);

impl Warnings {
    pub(super) fn warn(&self, app: &App, line: String) {
        if callers::is_due(&mut self.0.lock(), &line, app.clock.now_ms()) {
            tracing::warn!("{line}");
        }
    }
}

/// Lets the live settings of a start or a reload take effect. Authentication must be in effect before.
pub(crate) fn follow(app: &App, config: &Config) {
    let mut settings = app.dns.settings.write();
    if settings.networks != config.dns.networks {
        settings.networks.clone_from(&config.dns.networks);
        callers::forget(app);
    }
    settings.namespaces.clone_from(&config.dns.namespaces);
    if settings.is_enabled && namespaces(app, &settings).is_empty() {
        tracing::warn!("DNS has no login, so with authentication it finds no service until {NAMESPACES_KEY} is set");
    }
}

/// Returns the ids of the namespaces that DNS serves.
fn namespaces<'s>(app: &App, settings: &'s DnsSettings) -> Vec<&'s str> {
    if settings.namespaces.is_empty() && !app.auth.guards(Area::Clients) {
        return vec![DEFAULT_NAMESPACE];
    }
    settings.namespaces.iter().map(String::as_str).collect()
}

/// What a name stands for.
pub(crate) enum Found {
    /// The name doesn't end with the suffix.
    Outside,
    /// The name is the suffix itself.
    Zone,
    Nothing,
    Records(Arc<Records>),
    Ambiguous,
}

/// Looks up a name, which is in lower case and has no final dot.
pub(crate) fn look_up(app: &App, _: &Admitted, name: &str) -> Found {
    let settings = app.dns.settings.read();
    let zone = Zone { suffix: &settings.suffix, ttl_s: settings.ttl_s };
    let Some(below) = before(name, zone.suffix) else {
        return if name == zone.suffix { Found::Zone } else { Found::Outside };
    };
    if let Some(ip) = before(below, ADDRESS_LABEL).and_then(address_in) {
        return Found::Records(Arc::new(zone.records_of_addresses([ip])));
    }
    match best_fits(app, &settings, below).as_slice() {
        [service] => Found::Records(service.records(|view| zone.records(callable(view).iter().map(host)))),
        several if several.iter().any(|service| !service.is_empty()) => {
            let describe = |key: &ServiceKey| format!("{} in {}", key.name, key.namespace);
            let mut names: Vec<String> = several.iter().map(|service| describe(service.key())).collect();
            names.sort_unstable();
            app.dns.failures.warn(app, format!("DNS can't answer for {name}, because it fits {}", some_of(&names)));
            Found::Ambiguous
        }
        _ => {
            warn_if_unserved(app, &settings, below);
            Found::Nothing
        }
    }
}

/// Returns what stands before the last `labels` of a name, if it ends with these.
fn before<'n>(name: &'n str, labels: &str) -> Option<&'n str> {
    name.strip_suffix(labels)?.strip_suffix('.')
}

/// Splits a name without its suffix into the part that names a service, and the id of the namespace in lower case.
fn split(below: &str) -> Option<(&str, &str)> {
    let (service, namespace) = match before(below, NAMESPACE_LABEL) {
        Some(both) => both.rsplit_once('.')?,
        None => (below, DEFAULT_NAMESPACE),
    };
    let mut labels = service.splitn(3, '.');
    let has_pair = labels.by_ref().take(2).all(|label| label.starts_with('_'));
    match labels.next() {
        Some(after_pair) if has_pair => Some((after_pair, namespace)),
        Some(_) | None => Some((service, namespace)),
    }
}

/// Returns those services with the best [`rank`] among all that fit a name without its suffix.
fn best_fits(app: &App, settings: &DnsSettings, below: &str) -> Vec<Arc<Service>> {
    let Some((name, namespace)) = split(below) else { return Vec::new() };
    let mut in_default_group = [name, ".", &settings.default_group].concat();
    in_default_group.make_ascii_lowercase();
    let mut fits = Vec::new();
    let ids = namespaces(app, settings).into_iter().filter(|id| id.eq_ignore_ascii_case(namespace));
    for namespace in ids.filter_map(|id| app.registry.namespace(id)) {
        let unnamed = namespace.dotted(&in_default_group).into_iter();
        fits.extend(unnamed.filter(|service| service.key().group() == settings.default_group));
        fits.extend(namespace.dotted(name));
    }
    if fits.len() > 1 {
        let best = fits.iter().map(|service| rank(settings, service)).max();
        fits.retain(|service| Some(rank(settings, service)) >= best);
    }
    fits
}

/// Of the services that fit one name, the greatest rank wins: first the default group, and then lower case. A service
/// without instances is mostly a leftover that waits for its removal, so it loses a tie.
fn rank(settings: &DnsSettings, service: &Service) -> [bool; 5] {
    let key = service.key();
    let is_lower = |text: &str| !text.contains(|c: char| c.is_ascii_uppercase());
    [
        key.group() == settings.default_group,
        is_lower(key.plain_name()),
        is_lower(key.group()),
        is_lower(&key.namespace),
        !service.is_empty(),
    ]
}

/// Tells the operator why a name in an existing namespace gets an empty answer. The asker learns nothing.
fn warn_if_unserved(app: &App, settings: &DnsSettings, below: &str) {
    if let Some((_, id)) = split(below)
        && !namespaces(app, settings).iter().any(|served| served.eq_ignore_ascii_case(id))
        && app.registry.namespace(id).is_some()
    {
        app.dns.failures.warn(app, format!("DNS is asked about the namespace {id}, which {NAMESPACES_KEY} lacks"));
    }
}

/// Returns how many seconds a resolver may keep an address of this service, if this node serves its namespace by DNS.
pub(super) fn ttl_s(app: &App, key: &ServiceKey) -> Option<u32> {
    let settings = app.dns.settings.read();
    let is_served = settings.is_enabled && namespaces(app, &settings).contains(&&*key.namespace);
    if is_served { Some(settings.ttl_s) } else { None }
}

/// What a service is called in the DNS of this node.
#[derive(Debug, PartialEq, Eq)]
pub(crate) enum Naming {
    Off,
    /// DNS doesn't serve its namespace.
    Unserved,
    /// Its name has characters that no host name has, or leads to another service.
    Nameless,
    Named(String),
}

/// Returns the shortest name under which this node answers for the service.
pub(crate) fn name_of(app: &App, service: &Arc<Service>) -> Naming {
    let key = service.key();
    let is_served = ttl_s(app, key).is_some();
    let settings = app.dns.settings.read();
    if !is_served {
        return if settings.is_enabled { Naming::Unserved } else { Naming::Off };
    }
    let plain = key.plain_name();
    let grouped = format!("{plain}.{}", key.group());
    let in_namespace = |name: &str| format!("{name}.{}.{NAMESPACE_LABEL}", key.namespace);
    let leads_here = |below: &String| {
        let lower = below.to_ascii_lowercase();
        lower.split('.').all(is_label)
            && lower.len() + ".".len() + settings.suffix.len() <= MAX_NAME_CHARS
            && before(&lower, ADDRESS_LABEL).and_then(address_in).is_none()
            && matches!(best_fits(app, &settings, &lower).as_slice(), [only] if Arc::ptr_eq(only, service))
    };
    let names = [plain.to_owned(), grouped.clone(), in_namespace(plain), in_namespace(&grouped)];
    names
        .into_iter()
        .find(leads_here)
        .map_or(Naming::Nameless, |below| Naming::Named(format!("{below}.{}", settings.suffix)))
}
