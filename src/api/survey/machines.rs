//! Finds out what each machine uses in a namespace: its instances, its subscriptions and its configurations.
//!
//! One process may have several connections, and nothing says which belong together. So the clients of all protocols are
//! only grouped by their [`Host`]. Each member reports its own clients. Instances without a connection are in every
//! registry, so the member that asks adds them.
//!
//! A page takes two steps. A [`Glance`] at each client finds the hosts, and then only those on the page are described.

use std::collections::{BTreeMap, HashSet};
use std::net::SocketAddr;
use std::ops::Range;
use std::sync::Arc;

use serde::{Deserialize, Serialize};

use super::clients::{Visible, connections};
use super::users::{Glance, Use, Used, User, glance, without_connection};
use crate::api::App;
use crate::auth::access::{Access, Action, Names};
use crate::model::address::Host;
use crate::model::is_app_name;
use crate::model::pattern::Part;
use crate::registry::{Placed, Service};

/// The list of machines describes this many connections of each, so that a crowded one costs no more than its row.
const MAX_CONNECTIONS: usize = 50;
/// The page of one machine describes this many of its connections at a time.
pub(crate) const CONNECTIONS_AT_ONCE: usize = 100;

/// The machines that a survey asks for.
#[derive(Debug, Serialize, Deserialize)]
pub(crate) struct Machines {
    pub(crate) visible: Visible,
    /// The user whose rights decide about configurations. Without authentication, there is none.
    pub(crate) reader: Option<Arc<str>>,
    pub(crate) only: Option<Host>,
    /// A peer describes the clients of this many machines. It only names the others.
    pub(crate) limit: usize,
}

/// The clients of each machine. Those beyond the limit have none.
pub(super) type Answer = Vec<(Host, Vec<User>)>;

/// The clients of each machine, each with the member that knows it.
pub(crate) type ByHost = BTreeMap<Host, Vec<(Arc<str>, User)>>;

/// A part of the list of machines.
pub(crate) struct Page {
    /// The number of machines on all pages.
    pub(crate) total: usize,
    pub(crate) machines: ByHost,
    pub(crate) left_out: LeftOut,
}

/// The number of later connections that are left out, for each machine that has too many.
type LeftOut = BTreeMap<Host, usize>;

/// What a user has typed into the filter, and the sources of this node's connections that use something of that name.
#[derive(Default)]
struct Search {
    part: Part,
    sources: HashSet<SocketAddr>,
}

impl Search {
    /// Whether the client itself has the part: in its addresses, its application or its library.
    fn names(&self, glance: &Glance<'_>) -> bool {
        let Self { part, .. } = self;
        let may_be_address = part.consists_of(|byte| byte.is_ascii_hexdigit() || b".:[]".contains(byte));
        let is_in_address = || {
            part.is_in(&glance.host.to_string()) || glance.source.is_some_and(|source| part.is_in(&source.to_string()))
        };
        part.is_in(glance.agent)
            || (is_app_name(glance.app) && part.is_in(glance.app))
            || (may_be_address && is_in_address())
    }
}

impl Machines {
    /// Returns the clients that only this node knows.
    pub(super) fn on_this_node(&self, app: &App) -> Answer {
        let hosts = match &self.only {
            Some(only) => vec![only.clone()],
            None => self.hosts_of_clients(app, &Search::default()),
        };
        let (described, named) = hosts.split_at(self.limit.min(hosts.len()));
        let mut by_host: BTreeMap<_, _> = named.iter().map(|host| (host.clone(), Vec::new())).collect();
        for user in self.clients_at(app, described, 0..usize::MAX, &HashSet::new()).0 {
            by_host.entry(user.host.clone()).or_default().push(user);
        }
        by_host.into_iter().collect()
    }

    /// Finds the machines that have `part`, and describes those in the range that `rows` chooses for their number.
    /// `peers` are the reports of the other members.
    pub(crate) fn page(
        &self,
        app: &App,
        peers: &ByHost,
        part: &Part,
        rows: impl FnOnce(usize) -> Range<usize>,
    ) -> Page {
        let (namespace, mut search) = (&*self.visible.namespace, Search { part: part.clone(), ..Search::default() });
        let mut hosts = Vec::new();
        if !part.matches_all() {
            let is_sought = |used: Use<'_>| used.has_name(part) && self.shows(app, used);
            search.sources = connections(app).map(|all| all.sources_using(&is_sought)).unwrap_or_default();
            hosts = hosts_of_instances(app, namespace, part);
        }
        hosts.extend(self.hosts_of_clients(app, &search));
        let has_part = |(_, user): &(Arc<str>, User)| {
            user.glance(|glance| search.names(glance) || (glance.uses_any)(&|used| used.has_name(part)))
        };
        let of_peers = peers.iter().filter(|(_, users)| part.matches_all() || users.iter().any(has_part));
        hosts.extend(of_peers.map(|(host, _)| host.clone()));
        hosts.sort();
        hosts.dedup();
        let (total, hosts) = if part.matches_all() {
            with_all_instances(app, namespace, hosts, rows)
        } else {
            (hosts.len(), hosts.get(rows(hosts.len())).unwrap_or_default().to_vec())
        };
        let (users, left_out) = self.clients_at(app, &hosts, 0..MAX_CONNECTIONS, &search.sources);
        Page { total, machines: self.join(app, peers, &hosts, users), left_out }
    }

    /// Returns the clients of the [`only`](Self::only) machine, and the number of later connections that are left out.
    /// The first part, in which no connection is `skipped`, also has the clients of peers and those without a connection.
    pub(crate) fn one(&self, app: &App, peers: &ByHost, skipped: usize) -> (ByHost, usize) {
        let (hosts, numbers) = (self.only.as_slice(), skipped..skipped.saturating_add(CONNECTIONS_AT_ONCE));
        let (mut users, left_out) = self.clients_at(app, hosts, numbers, &HashSet::new());
        let machines = if skipped == 0 {
            self.join(app, peers, hosts, users)
        } else {
            users.retain(|user| user.connection.is_some());
            self.join(app, &ByHost::new(), &[], users)
        };
        (machines, left_out.values().sum())
    }

    /// Joins this node's `users` with the clients of the `peers` and the loose instances on the `hosts`, which are in order.
    fn join(&self, app: &App, peers: &ByHost, hosts: &[Host], mut users: Vec<User>) -> ByHost {
        let own: Arc<str> = app.members.own().address().into();
        let of_peers = peers.iter().filter(|(host, _)| self.only.is_some() || hosts.binary_search(host).is_ok());
        let mut all: ByHost = of_peers.map(|(host, users)| (host.clone(), users.clone())).collect();
        for host in hosts {
            let instances = app.registry.addresses().loose_at(&self.visible.namespace, host);
            users.extend(instances.iter().map(|instance| user_of(host, instance)));
        }
        for user in users {
            all.entry(user.host.clone()).or_default().push((own.clone(), user));
        }
        all
    }

    /// Returns the hosts of this node's clients that are shown and sought, in order.
    fn hosts_of_clients(&self, app: &App, search: &Search) -> Vec<Host> {
        let [mut hosts, mut idle] = [(); 2].map(|()| foldhash::HashSet::default());
        glance(app, |glance| {
            let uses_part = || match glance.source {
                Some(source) => search.sources.contains(&source),
                None => (glance.uses_any)(&|used| used.has_name(&search.part) && self.shows(app, used)),
            };
            if hosts.contains(glance.host) || !(search.names(glance) || uses_part()) {
                return;
            }
            if (glance.uses_any)(&|used| self.shows(app, used)) {
                hosts.insert(glance.host.clone());
            } else if self.visible.has_idle && !(glance.uses_any)(&|_| true) {
                idle.insert(glance.host.clone());
            }
        });
        idle.retain(|host| !hosts.contains(host));
        if !idle.is_empty() {
            // An idle connection belongs to no namespace, so it would put a machine of another one on this page.
            glance(app, |glance| {
                if idle.contains(glance.host) && self.is_elsewhere(app, glance) {
                    idle.remove(glance.host);
                }
            });
        }
        hosts.extend(idle);
        let mut hosts = Vec::from_iter(hosts);
        hosts.sort_unstable();
        hosts
    }

    /// Returns this node's clients on the `hosts`, which are in order, with what they may show. It numbers the
    /// connections of each machine from the oldest, and takes those with these `numbers`. The connections that a filter
    /// has `sought` get numbers of their own, so that the others can't crowd them out.
    fn clients_at(
        &self,
        app: &App,
        hosts: &[Host],
        numbers: Range<usize>,
        sought: &HashSet<SocketAddr>,
    ) -> (Vec<User>, LeftOut) {
        let is_there = |host: &Host| hosts.binary_search(host).is_ok();
        let (mut counts, mut left_out, mut elsewhere) = (BTreeMap::new(), LeftOut::new(), HashSet::new());
        let mut is_wanted = |glance: &Glance<'_>| {
            // One machine is also found by the address that a connection comes from, because the pages show that too.
            let by_source =
                self.only.as_ref().filter(|only| glance.source.is_some_and(|at| **only == Host::Ip(at.ip())));
            let Some(machine) = by_source.or(is_there(glance.host).then_some(glance.host)) else { return false };
            let is_sought = glance.source.is_some_and(|source| sought.contains(&source));
            let count: &mut usize = counts.entry((machine.clone(), is_sought)).or_default();
            if *count >= numbers.end {
                *left_out.entry(machine.clone()).or_default() += 1;
                return false;
            }
            if self.is_elsewhere(app, glance) {
                elsewhere.insert(glance.host.clone());
                return false;
            }
            *count += 1;
            *count > numbers.start
        };
        let mut users: Vec<User> = connections(app).map(|all| all.users(&mut is_wanted)).unwrap_or_default();
        users.extend(without_connection(app, is_there));
        let (idle, mut shown): (Vec<_>, Vec<_>) = users.into_iter().partition(|user| user.uses.is_empty());
        shown.iter_mut().for_each(|user| user.uses.retain(|(used, _)| self.shows(app, used.as_use())));
        elsewhere.extend(shown.extract_if(.., |user| user.uses.is_empty()).map(|user| user.host));
        shown.extend(idle.into_iter().filter(|user| self.visible.has_idle && !elsewhere.contains(&user.host)));
        (shown, left_out)
    }

    /// Whether a client only uses what is not shown.
    fn is_elsewhere(&self, app: &App, glance: &Glance<'_>) -> bool {
        !(glance.uses_any)(&|used| self.shows(app, used)) && (glance.uses_any)(&|_| true)
    }

    /// The user may read all services of the namespace, but configurations have rights of their own.
    fn shows(&self, app: &App, used: Use<'_>) -> bool {
        let may_read = |user: &str, key| {
            let names = |_| Names::of_configuration(key);
            Access::Configuration(Action::Read).check(app.registry.settings(), user, names).is_ok()
        };
        *used.namespace() == *self.visible.namespace
            && match (used, &self.reader) {
                (Use::Configuration(key), Some(user)) => may_read(user, key),
                _ => true,
            }
    }
}

/// Adds the hosts of all instances without a connection to `hosts`, which are in order. Returns the number of all, and
/// those in the range that `rows` chooses for it.
fn with_all_instances(
    app: &App,
    namespace: &str,
    mut hosts: Vec<Host>,
    rows: impl FnOnce(usize) -> Range<usize>,
) -> (usize, Vec<Host>) {
    let index = app.registry.addresses();
    hosts.retain(|host| !index.has_host(namespace, host));
    let total = hosts.len() + index.host_count(namespace);
    let rows = rows(total);
    hosts.extend(index.hosts(namespace, &Part::default()).take(rows.end));
    drop(index);
    hosts.sort();
    (total, hosts.get(rows).unwrap_or_default().to_vec())
}

/// Returns the hosts of the instances without a connection that have `part` in their address, service or application.
fn hosts_of_instances(app: &App, namespace: &str, part: &Part) -> Vec<Host> {
    let Some(services) = app.registry.namespace(namespace) else { return Vec::new() };
    let index = app.registry.addresses();
    let (mut hosts, of_apps): (Vec<_>, _) =
        (index.hosts(namespace, part).collect(), index.services_of_apps(namespace, part));
    drop(index);
    let mut add = |service: &Service, has_part: &dyn Fn(&str) -> bool| {
        for slot in service.slots() {
            if slot
                .with(|known| known.connected_client().is_none() && has_part(known.app.as_deref().unwrap_or_default()))
            {
                hosts.push(Host::parse(slot.ip()));
            }
        }
    };
    for service in services.containing(part).iter().filter(|service| Use::Service(service.key()).has_name(part)) {
        add(service, &|_| true);
    }
    for service in of_apps.iter().filter_map(|name| services.service(name)) {
        add(&service, &|app| is_app_name(app) && part.is_in(app));
    }
    hosts
}

fn user_of(host: &Host, (service, slot): &Placed) -> User {
    User {
        host: host.clone(),
        app: slot.with(|known| known.app.as_deref().unwrap_or_default().to_owned()),
        agent: String::new(),
        connection: None,
        uses: vec![(Used::Instance(slot.key(service.key())), true)],
    }
}
