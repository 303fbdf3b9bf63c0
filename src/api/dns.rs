//! Finds what a name in DNS stands for.
//!
//! | name, before the suffix | stands for |
//! |---|---|
//! | `orders`, `orders.shop` | a service of the default namespace, in the default group or in `SHOP` |
//! | `orders.dev.ns`, `orders.shop.dev.ns` | the same in the namespace `dev` |
//! | `_http._tcp.` and one of these | the same service |
//! | `0a000005.addr` | the address 10.0.0.5, which is the target of an SRV record |
//!
//! Resolvers change the letter case of a question, and the names of services and groups may contain dots. So several
//! services can fit one name, and [`rank`] chooses. A look-up takes two searches in a hash table, however many services
//! there are. It makes nobody a subscriber.
//!
//! A proxy drops its list when it hears that a service has no instance, so the node only says that if it knows:
//!
//! | a service without usable instances that has had no heard one in this run is [unknown](Found::Unknown) | to |
//! |---|---|
//! | while the node alert `empty` lasts, or the settings let DNS serve no namespace | all questions |
//! | while restored instances wait for their clients after a long downtime | all questions |
//! | for five minutes after a start without stored instances | questions for SRV, which no search list asks |

mod faults;

use std::sync::Arc;
use std::sync::atomic::{AtomicBool, AtomicU64, Ordering};

use parking_lot::{Mutex, RwLock};

use super::admit::callers;
use super::{Admitted, App, empty};
use crate::auth::Area;
use crate::model::ServiceKey;
use crate::model::address::is_label;
use crate::model::dns::{ADDRESS_LABEL, MAX_NAME_CHARS, NAMESPACE_LABEL, Records};
use crate::model::plural::some_of;
use crate::model::restart::Restart;
use crate::push::list::{callable, host};
use crate::registry::{Namespace, Service, ServiceView};
use crate::settings::Config;
use crate::settings::dns::{DnsSettings, NAMESPACES_KEY};
use crate::wire::dns::{Zone, address_in, is_foreign_target};
pub(crate) use faults::check_reload;
pub(super) use faults::trouble;

/// After a start without stored instances, their clients have this many ms to register.
const RETURN_MS: u64 = 300_000;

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
    /// The node can't know yet whether the service has instances.
    Unknown,
}

/// The labels of the outcomes in the metrics, in the order of their variants.
const OUTCOMES: [&str; 8] = ["answered", "empty", "ambiguous", "refused", "malformed", "unready", "limited", "unknown"];

/// The settings and the counters of DNS.
pub(crate) struct Shared {
    pub(crate) settings: RwLock<DnsSettings>,
    counts: [AtomicU64; OUTCOMES.len()],
    pub(super) refusals: Warnings,
    /// The warnings about names that the asker has probably meant well.
    failures: Warnings,
    /// Until this time in ms, a service may only be missing because the node has started without stored instances.
    pub(crate) unsure_until_ms: AtomicU64,
    /// Whether the log has said that the node can't resolve the host names of instances.
    has_explained_hosts: AtomicBool,
    faults: Mutex<faults::Faults>,
}

/// Returns until when a node that starts at `now_ms` can't know of all services.
pub(super) fn unsure_until_ms(restart: &Restart, now_ms: u64) -> u64 {
    if restart.restored.instances == 0 { now_ms + RETURN_MS } else { 0 }
}

impl Shared {
    pub(super) fn new(settings: &DnsSettings, unsure_until_ms: u64) -> Self {
        Self {
            unsure_until_ms: unsure_until_ms.into(),
            has_explained_hosts: AtomicBool::new(false),
            faults: Mutex::default(),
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
    *app.dns.faults.lock() = faults::Faults::of(&settings, config);
}

/// Returns the ids of the namespaces that DNS serves.
fn namespaces<'s>(app: &App, settings: &'s DnsSettings) -> impl Iterator<Item = &'s str> + use<'s> {
    settings.served(app.auth.guards(Area::Clients))
}

/// What a name stands for.
pub(crate) enum Found {
    /// The name doesn't end with the suffix.
    Outside,
    /// The name is the suffix itself.
    Zone,
    /// No service has this name, or a name below it.
    Missing,
    /// The name exists, but has no records.
    Nothing,
    /// The node can't know yet whether a service of this name has instances.
    Unknown,
    Records(Arc<Records>),
    Ambiguous,
}

/// Looks up a name, which is in lower case and has no final dot. `is_srv` says whether SRV records are wanted.
pub(crate) fn look_up(app: &App, _: &Admitted, name: &str, is_srv: bool) -> Found {
    let settings = app.dns.settings.read();
    let zone = Zone { suffix: &settings.suffix, ttl_s: settings.ttl_s };
    let Some(below) = before(name, zone.suffix) else {
        return if name == zone.suffix { Found::Zone } else { Found::Outside };
    };
    if let Some(ip) = before(below, ADDRESS_LABEL).and_then(address_in) {
        return Found::Records(Arc::new(zone.records_of_addresses([ip])));
    }
    let asked = Asked::new(app, &settings, below);
    let may_lack_services = || {
        empty::is_raised(app)
            || asked.namespaces.is_empty() && !namespaces(app, &settings).any(|id| faults::exists(app, id))
            || is_srv && app.clock.now_ms() < app.dns.unsure_until_ms.load(Ordering::Relaxed)
    };
    let fits = asked.best_fits();
    match fits.as_slice() {
        [] => {
            asked.warn_if_unserved(app);
            // A resolver that asks label by label must get past the names above a service.
            let is_above = asked.is_above_service(app);
            if (is_srv || !is_above) && may_lack_services() && !asked.has_departed(app) {
                return Found::Unknown;
            }
            return if is_above { Found::Nothing } else { Found::Missing };
        }
        [service] => {
            let records = service.records(|view| encode(app, zone, service.key(), view));
            if !records.is_empty() {
                return Found::Records(records);
            }
        }
        several if several.iter().any(|service| !service.is_empty()) => {
            let describe = |key: &ServiceKey| format!("{} in {}", key.name, key.namespace);
            let mut names: Vec<String> = several.iter().map(|service| describe(service.key())).collect();
            names.sort_unstable();
            app.dns.failures.warn(app, format!("DNS can't answer for {name}, because it fits {}", some_of(&names)));
            return Found::Ambiguous;
        }
        _ => {}
    }
    let is_heard = || fits.iter().any(|service| service.has_been_heard()) || asked.has_departed(app);
    let is_unknown = may_lack_services() && !is_heard() || fits.iter().any(|service| service.awaits_its_clients());
    if is_unknown { Found::Unknown } else { Found::Nothing }
}

fn encode(app: &App, zone: Zone<'_>, key: &ServiceKey, view: &ServiceView) -> Records {
    let usable = callable(view);
    if !app.dns.has_explained_hosts.load(Ordering::Relaxed)
        && let Some((slot, _)) = usable.iter().find(|(slot, _)| is_foreign_target(slot.ip()))
        && !app.dns.has_explained_hosts.swap(true, Ordering::Relaxed)
    {
        tracing::warn!(
            service = &*key.name,
            host = slot.ip(),
            "DNS can't resolve the host name of an instance, so a proxy needs a resolver that forwards {} to this node",
            zone.suffix
        );
    }
    zone.records(usable.iter().map(host))
}

/// Returns what stands before the last `labels` of a name, if it ends with these.
fn before<'n>(name: &'n str, labels: &str) -> Option<&'n str> {
    name.strip_suffix(labels)?.strip_suffix('.')
}

/// Returns a name without a prefix of this many labels that begin with `_`, if it has one.
fn after_prefix(name: &str, labels: usize) -> Option<&str> {
    (0..labels).try_fold(name, |name, _| Some(name.strip_prefix('_')?.split_once('.')?.1))
}

/// A name without its suffix, taken apart.
struct Asked<'a> {
    settings: &'a DnsSettings,
    whole: &'a str,
    /// The part before the namespace, which may be empty.
    local: &'a str,
    /// The id of the namespace, in any letter case.
    id: &'a str,
    /// The ids of the served namespaces that the name can mean, each with its services if it has any.
    namespaces: Vec<(&'a str, Option<Arc<Namespace>>)>,
}

impl<'a> Asked<'a> {
    fn new(app: &App, settings: &'a DnsSettings, whole: &'a str) -> Self {
        let (local, id) = match before(whole, NAMESPACE_LABEL) {
            Some(both) => both.rsplit_once('.').unwrap_or(("", both)),
            None => (whole, settings.default_namespace()),
        };
        let ids = namespaces(app, settings).filter(|served| served.eq_ignore_ascii_case(id));
        Self { settings, whole, local, id, namespaces: ids.map(|id| (id, app.registry.namespace(id))).collect() }
    }

    /// Tells the operator why a name in an existing namespace is not found. The asker learns nothing.
    fn warn_if_unserved(&self, app: &App) {
        if self.namespaces.is_empty() && app.registry.namespace(self.id).is_some() {
            let line = format!("DNS is asked about the namespace {}, which {NAMESPACES_KEY} lacks", self.id);
            app.dns.failures.warn(app, line);
        }
    }

    /// Returns the part that names a service.
    fn service(&self) -> &'a str {
        after_prefix(self.local, 2).unwrap_or(self.local)
    }

    fn in_default_group(&self, name: &str) -> String {
        let mut dotted = [name, ".", &self.settings.default_group].concat();
        dotted.make_ascii_lowercase();
        dotted
    }

    fn populated(&self) -> impl Iterator<Item = &Arc<Namespace>> {
        self.namespaces.iter().filter_map(|(_, namespace)| namespace.as_ref())
    }

    fn fits(&self, name: &str) -> Vec<Arc<Service>> {
        let (in_default_group, mut fits) = (self.in_default_group(name), Vec::new());
        for namespace in self.populated() {
            let unnamed = namespace.dotted(&in_default_group).into_iter();
            fits.extend(unnamed.filter(|service| service.key().group() == self.settings.default_group));
            fits.extend(namespace.dotted(name));
        }
        fits
    }

    /// Returns those services with the best [`rank`] among all that fit.
    fn best_fits(&self) -> Vec<Arc<Service>> {
        let mut fits = self.fits(self.service());
        if fits.len() > 1 {
            let best = fits.iter().map(|service| rank(self.settings, service)).max();
            fits.retain(|service| Some(rank(self.settings, service)) >= best);
        }
        fits
    }

    /// Whether a service or an address has a name that ends with this one.
    fn is_above_service(&self, app: &App) -> bool {
        let is_above = |namespace: &Arc<Namespace>| {
            self.local.is_empty() || namespace.has_below([self.local, &self.in_default_group(self.local)])
        };
        self.whole == ADDRESS_LABEL
            || self.whole == NAMESPACE_LABEL
                && namespaces(app, self.settings).any(|id| app.registry.namespace(id).is_some())
            || self.populated().any(is_above)
            || after_prefix(self.local, 1).is_some_and(|name| !self.fits(name).is_empty())
    }

    fn has_departed(&self, app: &App) -> bool {
        let names = [self.service(), &self.in_default_group(self.service())];
        self.namespaces.iter().any(|(id, _)| names.iter().any(|name| app.registry.has_departed(id, name)))
    }
}

/// Of the services that fit one name, the greatest rank wins: first the default group, then one with instances, and then
/// lower case. A service without instances is mostly a leftover that waits for its removal.
fn rank(settings: &DnsSettings, service: &Service) -> [bool; 6] {
    let key = service.key();
    let is_lower = |text: &str| !text.contains(|c: char| c.is_ascii_uppercase());
    [
        key.group().eq_ignore_ascii_case(&settings.default_group),
        !service.is_empty(),
        key.group() == settings.default_group,
        is_lower(key.plain_name()),
        is_lower(key.group()),
        is_lower(&key.namespace),
    ]
}

/// Returns how many seconds a resolver may keep an address of this service, if this node serves its namespace by DNS.
pub(super) fn ttl_s(app: &App, key: &ServiceKey) -> Option<u32> {
    let settings = app.dns.settings.read();
    let is_served = settings.is_enabled && namespaces(app, &settings).any(|id| *id == *key.namespace);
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
            && matches!(Asked::new(app, &settings, &lower).best_fits().as_slice(), [only] if Arc::ptr_eq(only, service))
    };
    let names = [plain.to_owned(), grouped.clone(), in_namespace(plain), in_namespace(&grouped)];
    names
        .into_iter()
        .find(leads_here)
        .map_or(Naming::Nameless, |below| Naming::Named(format!("{below}.{}", settings.suffix)))
}
