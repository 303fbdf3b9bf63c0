//! Remembers which connections have registered which instances. The server uses
//! [`keeper`](crate::api::instances::keeper) instead; this module stays for programs that call it.
//!
//! An instance stays registered as long as **any** connection that has registered it is open. This one rule decides all
//! cases in which events overtake each other. For example, a client may connect again before the node notices that its
//! old connection has ended. Then both connections have registered the same instance, and the end of the old one
//! doesn't affect it.
//!
//! When the last of these connections ends, the instance becomes an *orphan*. It stays registered for a while, because
//! its client usually returns and registers it again. After a restart of the node, all instances of connected clients
//! are orphans.
//!
//! The methods that register or remove instances return commands for the module `commit`. The caller adds them to the
//! queue of `commit` before it calls the next method. So they are carried out in the order in which [`Holders`] has
//! changed.
//!
//! This module does no I/O and reads no clock, so that a test can simulate connections that end at any moment.

use std::collections::HashMap;

use crate::model::command::Command;
use crate::model::fact::{Stamp, Version};
use crate::model::{Instance, InstanceKey, ServiceKey};
use crate::registry::{Arrival, Registry};

/// The instances of all connected clients, and those that wait for the return of their clients.
#[derive(Debug, Default)]
pub struct Holders {
    /// The instances that each open connection has registered, by the number of the connection and by service. The
    /// number of an instance is that of its latest registration over this connection.
    connections: HashMap<u64, HashMap<ServiceKey, HashMap<InstanceKey, u64>>>,
    /// The number of the latest registration. Later registrations have higher numbers.
    registrations: u64,
    /// How many open connections have registered each instance.
    counts: HashMap<InstanceKey, u32>,
    /// The instances that wait for the return of their clients. The number is the time at which this began, in ms on
    /// the `AwakeClock`.
    orphans: HashMap<InstanceKey, u64>,
}

impl Holders {
    /// Adds a new connection, which has no instances yet.
    pub fn open(&mut self, connection: u64) {
        self.connections.insert(connection, HashMap::new());
    }

    /// Removes a connection that has ended at `now_ms`. Returns the instances that have become orphans.
    pub fn close(&mut self, connection: u64, now_ms: u64) -> Vec<InstanceKey> {
        let of_services = self.connections.remove(&connection).unwrap_or_default();
        let mut keys: Vec<InstanceKey> = of_services.into_values().flat_map(HashMap::into_keys).collect();
        keys.retain(|key| self.release(key));
        self.orphans.extend(keys.iter().map(|key| (key.clone(), now_ms)));
        keys
    }

    /// Registers instances of a service over a connection. Returns the number of this registration and its commands.
    /// When they have succeeded, pass the number to [`remove_earlier`](Self::remove_earlier). Returns `None` if the
    /// connection has ended in the meantime.
    pub fn register(
        &mut self,
        connection: u64,
        service: &ServiceKey,
        instances: Vec<(InstanceKey, Instance)>,
    ) -> Option<(u64, Vec<Command>)> {
        let number = self.hold(connection, service, instances.iter().map(|(key, _)| key))?;
        Some((number, instances.into_iter().map(|(key, instance)| Command::Register(key, instance)).collect()))
    }

    /// Removes the instances of a service that the connection had registered before the registration `number`, which
    /// replaces them. This is a separate step after the registration. So a registration that fails removes nothing, and
    /// the new instances are in the service's list before the old ones disappear.
    pub fn remove_earlier(&mut self, connection: u64, service: &ServiceKey, number: u64) -> Vec<Command> {
        self.drop_earlier(connection, service, number).into_iter().map(Command::Deregister).collect()
    }

    /// Removes all instances that the connection has registered for the service of `named`. As in Nacos, the address of
    /// `named` doesn't matter for that. Also removes the instance `named` itself if it is an orphan, because a client
    /// may connect again and end before it has repeated its registration. Returns `None` if the connection has ended in
    /// the meantime.
    pub fn deregister(&mut self, connection: u64, named: InstanceKey) -> Option<Vec<Command>> {
        if !self.connections.contains_key(&connection) {
            return None;
        }
        let mut gone = self.drop_earlier(connection, &named.service, u64::MAX);
        if self.forget_orphan(&named) {
            gone.push(named);
        }
        Some(gone.into_iter().map(Command::Deregister).collect())
    }

    /// Removes an orphan whose process has ended. `version` is the version that the instance had before the process was
    /// checked. Returns the command and its stamp, or `None` if the client has returned in the meantime.
    ///
    /// The stamp is only a microsecond later than `version`. So if the client has registered the instance through
    /// another node since, that change is later, and the removal has no effect.
    pub fn remove_dead(&mut self, key: &InstanceKey, version: Version) -> Option<(Command, Stamp)> {
        self.forget_orphan(key).then(|| (Command::Deregister(key.clone()), version.stamp.successor()))
    }

    /// Notes that a connection has registered the instances `keys` of a service. Returns the number of this
    /// registration, or `None` if the connection has ended.
    fn hold<'k>(
        &mut self,
        connection: u64,
        service: &ServiceKey,
        keys: impl Iterator<Item = &'k InstanceKey>,
    ) -> Option<u64> {
        let held = self.connections.get_mut(&connection)?.entry(service.clone()).or_default();
        self.registrations += 1;
        for key in keys {
            self.orphans.remove(key);
            if held.insert(key.clone(), self.registrations).is_none() {
                *self.counts.entry(key.clone()).or_default() += 1;
            }
        }
        Some(self.registrations)
    }

    /// Forgets what a connection had registered for a service before the registration `number`. Of these instances,
    /// returns those that no connection has registered any more.
    fn drop_earlier(&mut self, connection: u64, service: &ServiceKey, number: u64) -> Vec<InstanceKey> {
        let Some(of_connection) = self.connections.get_mut(&connection) else { return Vec::new() };
        let Some(held) = of_connection.get_mut(service) else { return Vec::new() };
        let mut earlier: Vec<InstanceKey> = held.extract_if(|_, latest| *latest < number).map(|(key, _)| key).collect();
        if held.is_empty() {
            of_connection.remove(service);
        }
        earlier.retain(|key| self.release(key));
        earlier
    }

    /// Notes that an instance has been waiting for the return of its client since `since_ms`. Does nothing if an open
    /// connection has registered the instance.
    pub fn add_orphan(&mut self, key: InstanceKey, since_ms: u64) {
        if !self.has_connection(&key) {
            self.orphans.insert(key, since_ms);
        }
    }

    /// Notes that an instance is no orphan any more. This doesn't remove the instance itself. Returns `false` if it was
    /// no orphan, for example because its client has returned.
    pub fn forget_orphan(&mut self, key: &InstanceKey) -> bool {
        self.orphans.remove(key).is_some()
    }

    /// Returns the time since which the instance has been waiting for the return of its client, in ms. Returns `None`
    /// if it is no orphan.
    pub fn orphan_since_ms(&self, key: &InstanceKey) -> Option<u64> {
        self.orphans.get(key).copied()
    }

    /// Returns all instances that wait for the return of their clients.
    pub fn orphans(&self) -> Vec<InstanceKey> {
        self.orphans.keys().cloned().collect()
    }

    /// Whether an open connection has registered the instance.
    pub fn has_connection(&self, key: &InstanceKey) -> bool {
        self.counts.contains_key(key)
    }

    /// Returns the instances that a connection has registered.
    pub fn of(&self, connection: u64) -> Vec<InstanceKey> {
        let of_services = self.connections.get(&connection).into_iter().flat_map(HashMap::values);
        of_services.flat_map(HashMap::keys).cloned().collect()
    }

    /// Notes that one connection less has registered an instance. Returns `true` if that was the last one.
    fn release(&mut self, key: &InstanceKey) -> bool {
        let Some(count) = self.counts.get_mut(key) else { return false };
        *count -= 1;
        let is_last = *count == 0;
        if is_last {
            self.counts.remove(key);
        }
        is_last
    }
}

/// Records a heartbeat for an instance whose client is connected to this node. Returns a command if the instance also
/// has to become healthy again or has to be registered again. `member` is the number of this node if it is a member of
/// a cluster.
pub fn beat(registry: &Registry, key: InstanceKey, now_ms: u64, member: Option<u32>) -> Option<Command> {
    // An operator may have removed the instance. It then stays removed until its client registers it again.
    let slot = registry.find(&key)?;
    match slot.beat(now_ms) {
        // The client may have been connected to another node before, and a late request there may have been the last to
        // change the instance. Then the other node would decide when the instance expires, although it has no
        // connection to the client any more. So register the instance again through this node.
        Arrival::InTime => {
            let sent = slot.with(|known| known.registered_through(member?))?;
            Some(Command::Register(key, sent))
        }
        Arrival::Late => Some(Command::TurnHealthy(key)),
        // This node was so busy that it recorded no heartbeats, and has just decided to remove the instance. But the
        // client is still connected, so register the instance again.
        Arrival::TooLate => Some(Command::Register(key, (*slot.instance()).clone())),
    }
}
