//! Plays the clients that register instances. They start, move between nodes, change what they register, and end.

use nacre::internals::api::{self, Dialect, by_address, is_known_reachable, record_beat};
use nacre::internals::model::{Command, ConnectedClient, Instance, Lifetime, Patch};

use super::breach::Breach;
use super::history::{Client, Connection, Request, Revision, Tenure};
use super::node::Origin;
use super::peers::{Purpose, Question};
use super::records::Shown;
use super::world::{Event, World};
use super::{ADDRESSES, NEVER, RETURN_MS};

/// Clients give a sign of life at this interval.
const BEAT_MS: u64 = 5_000;
/// A node closes a half-open connection after this time at the latest.
const CLOSE_MS: u64 = 14_000;

impl World {
    /// Starts an application at an address that has none. Some applications register before they listen.
    pub(super) fn deploy(&mut self, address: usize) {
        let listens_ms = self.now_ms + if self.one_in(3) { self.rng.u64(..15_000) } else { 0 };
        self.note(format_args!("address {address}: a new application will listen from {listens_ms}"));
        self.history.places[address].tenures.push(Tenure { clients: Vec::new(), listens_ms, farewell: None });
        let is_beating = !self.is_crowded && self.one_in(7);
        self.add_client(address, is_beating);
    }

    pub(super) fn add_client(&mut self, address: usize, is_beating: bool) -> usize {
        let (client, tenures) = (self.history.clients.len(), &mut self.history.places[address].tenures);
        tenures.last_mut().unwrap().clients.push(client);
        self.history.clients.push(Client {
            address,
            tenure: tenures.len() - 1,
            is_beating,
            revision: 0,
            connection: None,
            has_sent: false,
            due_ms: self.now_ms,
            leaves_ms: NEVER,
            ended_ms: NEVER,
            has_deregistered: false,
            favourite: self.is_crowded.then_some(client % self.nodes.len()),
        });
        self.revise(client);
        client
    }

    fn revise(&mut self, client: usize) {
        let is_beating = self.history.clients[client].is_beating;
        let (enabled, healthy) = (!self.one_in(8), is_beating || !self.one_in(8));
        let values = [self.rng.u8(1..=3), enabled.into(), healthy.into(), self.rng.u8(..3), self.rng.u8(..3)];
        let entries = if !is_beating && self.one_in(5) { 2 } else { 1 };
        let one = &mut self.history.clients[client];
        (one.revision, one.has_sent) = (self.history.revisions.len(), false);
        self.history.revisions.push(Revision { client, values, entries });
    }

    pub(super) fn disturb_client(&mut self) {
        let address = self.rng.usize(..ADDRESSES);
        let living: Vec<_> = self.history.living(address).collect();
        let Some(&client) = self.rng.choice(&living) else { return self.deploy(address) };
        let Client { is_beating, connection, .. } = self.history.clients[client];
        let has_room = !is_beating && living.len() < if self.is_crowded { 3 } else { 2 };
        match (self.rng.u8(..16), connection) {
            (0..=2 | 4 | 6 | 7 | 10 | 14, _) if self.is_crowded && has_room => _ = self.add_client(address, false),
            (10 | 14 | 15, _) if self.is_crowded && living.len() > 1 => self.depart(*living.last().unwrap()),
            (0..=3, Some(connection)) => self.cut(connection, 3_000),
            (4 | 5, Some(connection)) => self.cut(connection, 45_000),
            (6..=8, _) => self.revise(client),
            (9, _) if has_room && living.len() == 1 => _ = self.add_client(address, false),
            // The application changes its protocol, and its old client leaves a little later.
            (10, _) if living.len() == 1 && (is_beating || self.rng.bool()) => {
                self.history.clients[client].leaves_ms = self.now_ms + self.rng.u64(..3_000);
                self.add_client(address, !is_beating);
            }
            (11 | 12, _) => self.depart(client),
            // The client deregisters over a new connection, without having registered there.
            (13, Some(connection)) => {
                self.cut(connection, 0);
                self.connect(client);
                self.leave(client);
            }
            (14 | 15, _) => living.into_iter().for_each(|client| self.end(client)),
            _ => {}
        }
    }

    pub(super) fn tick_clients(&mut self) {
        for client in 0..self.history.clients.len() {
            let Client { is_beating, connection, due_ms, leaves_ms, ended_ms, .. } = self.history.clients[client];
            match connection {
                _ if ended_ms != NEVER => {}
                _ if leaves_ms <= self.now_ms => self.leave(client),
                _ if leaves_ms != NEVER || self.now_ms < due_ms => {}
                _ if is_beating => self.beat(client),
                Some(connection) => self.talk(client, connection),
                None => self.connect(client),
            }
        }
    }

    fn connect(&mut self, client: usize) {
        let favourite = self.history.clients[client].favourite.filter(|node| self.nodes[*node].serves(self.now_ms));
        let Some(node) = favourite.or_else(|| self.pick_node()) else { return };
        let (number, one) = (self.history.connections.len(), &mut self.history.clients[client]);
        (one.connection, one.has_sent, one.due_ms) = (Some(number), false, self.now_ms + self.rng.u64(..1_500));
        let place = &mut self.history.places[one.address];
        place.connections.push(number);
        self.nodes[node].keeper.open(number as u64, [10, 0, place.is_behind_nat.into(), 1].into());
        let (heard_ms, [registered_ms, cut_ms, closed_ms]) = (self.now_ms, [NEVER; 3]);
        self.history.connections.push(Connection { client, node, heard_ms, registered_ms, cut_ms, closed_ms });
    }

    /// Sends the registration or a sign of life. A client may give up on a node that doesn't answer.
    fn talk(&mut self, client: usize, connection: usize) {
        let node = self.history.connections[connection].node;
        if !self.nodes[node].serves(self.now_ms) {
            if self.one_in(80) {
                self.cut(connection, 1_000);
            }
            return;
        }
        self.history.connections[connection].heard_ms = self.now_ms;
        let one = &mut self.history.clients[client];
        one.due_ms = self.now_ms + BEAT_MS;
        if !std::mem::replace(&mut one.has_sent, true) {
            self.register(client, node, connection);
        }
    }

    fn register(&mut self, client: usize, node: usize, connection: usize) {
        let Client { address, revision, .. } = self.history.clients[client];
        let Revision { values, entries, .. } = self.history.revisions[revision];
        self.note(format_args!("address {address}: client {client} sends {values:?} to node {node} ({connection})"));
        let (key, one) = (&self.keys[address], &mut self.nodes[node]);
        let known = is_known_reachable(&one.registry, key);
        let is_open = !self.history.places[address].is_behind_nat && self.history.listens(address, self.now_ms);
        let (return_ms, is_reachable) = (RETURN_MS as u32, known.unwrap_or(is_open));
        let sender = ConnectedClient { node: node as u32, return_ms, is_reachable, registered: None };
        let entry = |protocol| {
            let lifetime = Lifetime::Connection(Box::new(sender.clone()));
            (key.clone(), Instance { lifetime, ..Shown { revision, values }.entry(protocol) })
        };
        let batch = by_address((0..entries).map(entry).collect()).unwrap();
        let (pending, command) =
            one.keeper.register(connection as u64, key.service.clone(), batch, Ok).unwrap().unwrap();
        self.enqueue(node, command, Origin::Registration(revision, Some((connection, pending))));
    }

    /// Sends a heartbeat over HTTP. The client registers if the node doesn't know its instance, and repeats a
    /// registration that was not answered.
    fn beat(&mut self, client: usize) {
        let Some(node) = self.pick_node() else { return };
        self.history.clients[client].due_ms = self.now_ms + BEAT_MS;
        let Client { address, revision, .. } = self.history.clients[client];
        let is_answered = self.history.places[address].registrations.iter().any(|one| one.revision == revision);
        let key = self.keys[address].clone();
        let slot = self.nodes[node].registry.find(&key).filter(|_| is_answered);
        if let Some(heals) = slot.and_then(|slot| record_beat(&slot, self.now_ms)) {
            self.replicate(node, &key);
            if heals {
                self.enqueue(node, Command::TurnHealthy(key), Origin::Node);
            }
            return;
        }
        self.note(format_args!("address {address}: client {client} registers over HTTP at node {node}"));
        let Instance { weight, healthy, enabled, metadata, app, .. } =
            Shown { revision, values: self.history.revisions[revision].values }.entry(0);
        let named = Patch {
            weight: Some(weight),
            healthy: Some(healthy),
            enabled: Some(enabled),
            metadata: Some(metadata),
            app,
        };
        let request = api::Request::new(key, Dialect::Nacos1).naming(named).of_library();
        let command = request.registration(&self.nodes[node].registry, node as u32).unwrap();
        self.enqueue(node, command, Origin::Registration(revision, None));
    }

    /// Lets one of the clients of a node leave.
    pub(super) fn depart_from(&mut self, node: usize) {
        let connections = self.history.connections.iter().filter(|one| one.node == node && one.cut_ms == NEVER);
        let clients: Vec<_> = connections.map(|one| one.client).collect();
        if let Some(client) = self.rng.choice(clients) {
            self.depart(client);
        }
    }

    /// Lets the latest client of an address leave, while the questions of its node get lost until `until_ms`.
    pub(super) fn depart_unheard(&mut self, until_ms: u64) {
        let Some(client) = self.history.living(self.rng.usize(..ADDRESSES)).last() else { return };
        let Some(connection) = self.history.clients[client].connection else { return };
        let node = self.history.connections[connection].node;
        self.nodes[node].deaf_until = until_ms.max(self.nodes[node].deaf_until);
        self.note(format_args!("node {node} loses questions until {until_ms}"));
        self.depart(client);
    }

    fn depart(&mut self, client: usize) {
        if !(self.one_in(3) && self.replace(client)) {
            self.leave(client);
        }
    }

    /// Ends a client, which first replaces its address by an empty batch. Returns false if it can't do that now.
    pub(super) fn replace(&mut self, client: usize) -> bool {
        let Client { address, connection: Some(connection), .. } = self.history.clients[client] else { return false };
        let Connection { node, registered_ms, .. } = self.history.connections[connection];
        if registered_ms == NEVER || !self.nodes[node].serves(self.now_ms) || !self.nodes[node].queue.is_empty() {
            return false;
        }
        self.end(client);
        self.note(format_args!("address {address}: client {client} has replaced it at node {node}"));
        self.history.clients[client].has_deregistered = true;
        let (stamp, key, keeper) = (self.stamp(node), self.keys[address].clone(), &mut self.nodes[node].keeper);
        let (pending, command) =
            keeper.register(connection as u64, key.service.clone(), Vec::new(), Ok).unwrap().unwrap();
        let replaced = keeper.settle(&pending, true, self.now_ms);
        let removal = keeper.removal(replaced);
        let is_whole = matches!(&command, Command::Exchange { remove, .. } if !remove.is_empty());
        match removal {
            _ if is_whole => self.enqueue_stamped(node, command, stamp, Origin::Farewell(client)),
            Some(removal) if self.breach == Some(Breach::ReplacementAsksNobody) => {
                self.enqueue_stamped(node, removal, stamp, Origin::Farewell(client));
            }
            Some(_) => self.ask(node, Question { key, purpose: Purpose::Farewell(client, stamp) }),
            None => {}
        }
        true
    }

    /// Ends a client, which deregisters first if it reaches a node.
    pub(super) fn leave(&mut self, client: usize) {
        let Client { address, is_beating, connection, .. } = self.history.clients[client];
        let own = connection.map(|number| self.history.connections[number].node);
        let node = if is_beating { self.pick_node() } else { own.filter(|at| self.nodes[*at].serves(self.now_ms)) };
        self.end(client);
        let Some(node) = node else { return };
        self.note(format_args!("address {address}: client {client} has deregistered at node {node}"));
        self.history.clients[client].has_deregistered = true;
        let key = self.keys[address].clone();
        let Some(connection) = connection else {
            let removal = api::Request::new(key, Dialect::Nacos1).of_library().removal(&self.nodes[node].registry);
            return self.enqueue(node, removal.unwrap(), Origin::Node);
        };
        let stamp = self.stamp(node);
        match self.nodes[node].keeper.deregister(connection as u64, key, self.now_ms).unwrap().pop() {
            Some(key) => self.ask(node, Question { key, purpose: Purpose::Farewell(client, stamp) }),
            None => self.history.note_farewell(client, Request { stamp, done_ms: self.now_ms }),
        }
    }

    pub(super) fn end(&mut self, client: usize) {
        let Client { address, connection, ended_ms, .. } = self.history.clients[client];
        self.note(format_args!("address {address}: client {client} ends"));
        self.history.clients[client].ended_ms = ended_ms.min(self.now_ms);
        if let Some(connection) = connection {
            self.cut(connection, 0);
        }
    }

    /// Breaks a connection. Its client connects again within `away_ms`, and the node may notice the end much later.
    pub(super) fn cut(&mut self, connection: usize, away_ms: u64) {
        let Connection { client, node, cut_ms: NEVER, .. } = self.history.connections[connection] else { return };
        self.history.connections[connection].cut_ms = self.now_ms;
        let one = &mut self.history.clients[client];
        (one.connection, one.due_ms) = (None, self.now_ms + self.rng.u64(..=away_ms));
        let (address, is_alive) = (one.address, one.ended_ms == NEVER);
        self.note(format_args!("address {address}: client {client} loses connection {connection}"));
        let unaware_ms = if self.one_in(if is_alive { 2 } else { 6 }) { CLOSE_MS } else { 50 };
        self.later(node, unaware_ms, Event::Closed(connection));
    }

    pub(super) fn close(&mut self, connection: usize) {
        let Connection { client, node, .. } = self.history.connections[connection];
        let address = self.history.clients[client].address;
        self.note(format_args!("address {address}: node {node} closes connection {connection}"));
        self.history.connections[connection].closed_ms = self.now_ms;
        self.nodes[node].keeper.close(connection as u64, self.now_ms);
    }
}
