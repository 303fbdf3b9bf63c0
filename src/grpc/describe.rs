//! Lets operators and kits see the connected clients, and move them.

use std::collections::{BTreeSet, HashSet};
use std::net::SocketAddr;
use std::sync::Arc;
use std::sync::atomic::Ordering::Relaxed;

use super::Grpc;
use super::client::Client;
use super::liveness::question;
use crate::api::balance::{Destination, Open};
use crate::api::configurations::listen;
use crate::api::services;
use crate::api::survey::clients::{Choice, Connection, Connections, Excerpt, Holder};
use crate::api::survey::users::{Glance, Test, Use, Used, User};
use crate::error::shortened;
use crate::model::address::Host;
use crate::model::return_time::Rhythm;
use crate::model::tie::{Subject, Tie};
use crate::model::{InstanceKey, ServiceKey};
use crate::push::streams::ClientInfo;

/// Clients choose the names of their application and library. Longer ones are cut after this number of characters.
const MAX_NAME_CHARS: usize = 200;

fn cut(name: &str) -> &str {
    let [start, _] = shortened(name, MAX_NAME_CHARS);
    start
}

fn source(info: &ClientInfo) -> SocketAddr {
    SocketAddr::new(info.address.ip().to_canonical(), info.address.port())
}

impl Grpc {
    fn glance_at<T>(&self, client: &Client, info: &ClientInfo, look: impl FnOnce(&Glance<'_>) -> T) -> T {
        let uses_any = &|test: Test<'_>| {
            client.outbox.any_service(|key| test(Use::Service(key)))
                || self.instances.any_service(client.number, |key| test(Use::Service(key)))
                || client.listener().is_some_and(|listener| listener.any(|key| test(Use::Configuration(key))))
        };
        let host = &Host::of_client(client.address(), info.address.ip());
        look(&Glance { host, source: Some(source(info)), app: info.app(), agent: &info.agent, uses_any })
    }

    fn chosen(&self, choice: Choice<'_>) -> Vec<Arc<Client>> {
        let numbers: BTreeSet<u64> = match choice {
            Choice::All => return self.all_clients(),
            Choice::From(address) => {
                let is_there = |client: &&Arc<Client>| client.outbox.client().map(source) == Some(address);
                return self.clients.lock().values().filter(is_there).cloned().collect();
            }
            Choice::OfService(key) => {
                let slots = services::find(&self.app, &key.namespace, &key.name).map(|service| service.slots());
                let holders = slots.iter().flatten().flat_map(|slot| self.instances.holders(&slot.key(key)));
                holders.map(|(number, _)| number).chain(self.app.push.streams().connections_of(key)).collect()
            }
            Choice::Holding(key) => self.instances.holders(key).into_iter().map(|(number, _)| number).collect(),
        };
        let clients = self.clients.lock();
        numbers.iter().filter_map(|number| clients.get(number).cloned()).collect()
    }
}

impl Connections for Grpc {
    fn count(&self) -> usize {
        self.clients.lock().values().filter(|client| client.outbox.client().is_some()).count()
    }

    fn describe(&self, choice: Choice<'_>) -> Box<dyn Iterator<Item = Connection> + '_> {
        Box::new(self.chosen(choice).into_iter().filter_map(|client| {
            let info = client.outbox.client()?;
            let instances = self.instances.of(client.number);
            Some(Connection {
                address: source(info),
                host: Some(Host::of_client(client.address(), info.address.ip())),
                app: cut(info.app()).into(),
                agent: cut(&info.agent).into(),
                since_ms: client.since_ms,
                instances: Excerpt::whole(instances),
                subscriptions: Excerpt::whole(client.outbox.services()),
            })
        }))
    }

    fn open(&self) -> Vec<Open> {
        let now_ms = self.app.clock.now_ms();
        let open = self.all_clients().into_iter().filter_map(|client| {
            let info = client.outbox.client()?;
            Some(Open {
                number: client.number,
                address: source(info),
                reported: client.address().to_canonical(),
                app: cut(info.app()).into(),
                agent: cut(&info.agent).into(),
                labels: client.labels.get().cloned().unwrap_or_default(),
                since_ms: client.since_ms,
                silent_ms: client.silent_ms(now_ms),
            })
        });
        open.collect()
    }

    fn glance(&self, visit: &mut dyn FnMut(&Glance<'_>)) {
        for client in self.all_clients() {
            client.outbox.client().into_iter().for_each(|info| self.glance_at(&client, info, &mut *visit));
        }
    }

    fn sources_using(&self, test: Test<'_>) -> HashSet<SocketAddr> {
        let (streams, has_service) = (self.app.push.streams(), |key: &ServiceKey| test(Use::Service(key)));
        let mut numbers: HashSet<u64> = self.instances.connections_where(has_service).into_iter().collect();
        numbers.extend(streams.services(has_service).iter().flat_map(|service| streams.connections_of(service)));
        let listeners = self.app.push.listeners().numbers_where(|key| test(Use::Configuration(key)));
        let listens = |client: &Client| client.listener().is_some_and(|one| listeners.contains(&one.number()));
        let mut clients = self.all_clients();
        clients.retain(|client| numbers.contains(&client.number) || (!listeners.is_empty() && listens(client)));
        clients.iter().filter_map(|client| client.outbox.client().map(source)).collect()
    }

    fn users(&self, is_wanted: &mut dyn FnMut(&Glance<'_>) -> bool) -> Vec<User> {
        let (mut users, mut clients) = (Vec::new(), self.all_clients());
        clients.sort_by_cached_key(|client| client.number);
        for client in clients {
            let Some(info) = client.outbox.client() else { continue };
            let Some(host) = self.glance_at(&client, info, |glance| is_wanted(glance).then(|| glance.host.clone()))
            else {
                continue;
            };
            let mut uses: Vec<_> =
                self.instances.of(client.number).into_iter().map(|key| (Used::Instance(key), true)).collect();
            let subscriptions = self.app.push.streams().subscriptions_of(&client.outbox);
            uses.extend(subscriptions.into_iter().map(|(key, is_current)| (Used::Service(key), is_current)));
            if let Some(listener) = client.listener() {
                for (key, md5) in listener.cached() {
                    let is_current = listen::is_current(&self.app, listener.identity(), &key, &md5);
                    uses.push((Used::Configuration(key), is_current));
                }
            }
            users.push(User {
                host,
                app: cut(info.app()).into(),
                agent: cut(&info.agent).into(),
                connection: Some((source(info), client.since_ms)),
                uses,
            });
        }
        users
    }

    fn refer(&self, connection: u64, to: Option<&Destination>) {
        let client = self.clients.lock().get(&connection).cloned();
        client.iter().for_each(|client| client.refer(to));
    }

    fn holders(&self, keys: &[InstanceKey], since_ms: u64) -> Vec<Holder> {
        let now_ms = self.app.clock.now_ms();
        let describe = |key: &InstanceKey| {
            let mut holder = Holder::default();
            for (connection, may_probe) in self.instances.holders(key) {
                let Some(client) = self.clients.lock().get(&connection).cloned() else { continue };
                let is_heard = now_ms - client.silent_ms(now_ms) >= since_ms;
                if !is_heard && client.rhythm() == Rhythm::Quick {
                    question(&client);
                }
                holder.is_heard |= is_heard;
                holder.is_on_its_machine |= may_probe;
            }
            holder
        };
        keys.iter().map(describe).collect()
    }

    fn ties(&self) -> Vec<Tie> {
        let mut ties = Vec::new();
        for client in self.all_clients() {
            // The numbers of connections repeat among members, so the name includes the process.
            let name = format!("connection {} of process {}", client.number, std::process::id());
            let is_heard = client.is_heard.load(Relaxed);
            let tie = |subject| Tie { client: name.clone(), is_connected: true, is_heard, ..Tie::new(subject) };
            // An instance counts once, however many connections hold it.
            for key in self.instances.of(client.number) {
                ties.push(Tie { client: String::new(), ..tie(Subject::instance(&key)) });
            }
            ties.extend(client.outbox.services().iter().map(Subject::subscriber).map(tie));
            if let Some(listener) = client.listener() {
                for (key, md5) in listener.cached() {
                    let is_outdated = !listen::is_current(&self.app, listener.identity(), &key, &md5);
                    ties.push(Tie { is_outdated, ..tie(Subject::listener(&key)) });
                }
            }
            if let Some(watches) = client.watches() {
                ties.extend(watches.watcher().patterns().iter().map(|pattern| tie(Subject::watcher(pattern))));
            }
        }
        ties
    }

    fn call_roll(&self) {
        self.all_clients().iter().for_each(|client| client.is_heard.store(false, Relaxed));
    }

    fn question_unheard(&self) {
        self.all_clients().iter().filter(|client| !client.is_heard.load(Relaxed)).for_each(|client| question(client));
    }
}
