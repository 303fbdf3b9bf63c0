//! Plays the operators, who send their requests to any member, and checks the rules 4 and 6 about those requests.

use nacre::internals::api::{self, Dialect, Verb};
use nacre::internals::commit::direct;
use nacre::internals::model::{Command, Instance, InstanceKey, MetadataChange, Patch, Scope};

use super::ADDRESSES;
use super::breach::Breach;
use super::history::{Edit, Request};
use super::node::Origin;
use super::records::{ENABLED, FIELDS, HEALTHY, KEYS, Shown, WEIGHT, metadata};
use super::world::World;

/// What an operator wants for the instance of a connected client.
#[derive(Debug, Clone, Copy)]
pub(super) enum Wish {
    /// A field gets a value.
    Set(usize, u8),
    /// A key gets a value, and the other keys that have got one follow the client again, as in Nacos 3.
    SetAnew(usize, u8),
    Reset,
    Remove,
}

impl World {
    pub(super) fn operate(&mut self) {
        let Some(node) = self.pick_node() else { return };
        let address = self.rng.usize(..ADDRESSES);
        let is_beating = self.nodes[node].shown.map(|shown| Some(self.history.sender(shown?.revision).is_beating));
        let (key, is_listed) = (self.keys[address].clone(), is_beating[address].is_some());
        let field = KEYS[self.rng.usize(..KEYS.len())];
        let (wish, command) = match self.rng.u8(..16) {
            0 | 1 => return self.delete_service(node),
            // Clients that send heartbeats have the rules of Nacos 1.x, and so has a service without other clients.
            _ if is_beating[address] == Some(true) || !is_beating.contains(&Some(false)) => return,
            2 => (Wish::Reset, Command::ResetOverride(key)),
            3..=5 if !is_listed || !self.nodes[node].queue.is_empty() => return,
            3 => return self.remove(node, address),
            4 | 5 => {
                let change = MetadataChange::Remove(metadata([(FIELDS[field], 0)]));
                (Wish::Set(field, 0), Command::ChangeMetadata(key.service.clone(), Scope::Instances(vec![key]), change))
            }
            choice => {
                let field = [WEIGHT, ENABLED, WEIGHT, field, HEALTHY][usize::from(choice) % 5];
                let value = if matches!(field, ENABLED | HEALTHY) { self.rng.u8(..2) } else { self.rng.u8(1..=3) };
                return self.update(node, address, field, value);
            }
        };
        self.enqueue(node, command, Origin::Operator(address, wish));
    }

    pub(super) fn remove(&mut self, node: usize, address: usize) {
        let request = api::Request::new(self.keys[address].clone(), Dialect::Nacos1);
        let command = request.removal(&self.nodes[node].registry).unwrap();
        self.enqueue(node, command, Origin::Operator(address, Wish::Remove));
    }

    pub(super) fn update(&mut self, node: usize, address: usize, field: usize, value: u8) {
        let mut named = Patch::default();
        match field {
            WEIGHT => named.weight = Some(value.into()),
            ENABLED => named.enabled = Some(value > 0),
            HEALTHY => named.healthy = Some(value > 0),
            _ => named.metadata = Some(Some(metadata([(FIELDS[field], value.into())]))),
        }
        let key = InstanceKey { ephemeral: self.rng.bool(), ..self.keys[address].clone() };
        // The later dialects never set the health, and their choice of the instance is the same.
        let dialect = if field == HEALTHY || key.ephemeral { Dialect::Nacos1 } else { Dialect::Nacos3 };
        let registry = &self.nodes[node].registry;
        let planned = if self.breach == Some(Breach::UpdateRegisters) && registry.find(&key).is_none() {
            Ok(Command::Register(key, Instance::default()))
        } else {
            api::Request::new(key, dialect).naming(named).update(registry, Verb::Put)
        };
        let wish = if dialect == Dialect::Nacos3 && KEYS.contains(&field) { Wish::SetAnew } else { Wish::Set };
        match planned {
            Ok(command) => self.enqueue(node, command, Origin::Operator(address, wish(field, value))),
            Err(_) if self.nodes[node].shown[address].is_none() => {}
            Err(error) => self.fail(4, format_args!("address {address}: node {node} refuses an update: {error}")),
        }
    }

    /// Adds a request to the history just before `node` carries it out. It means the registration that this node has.
    pub(super) fn record_wish(&mut self, node: usize, address: usize, wish: Wish, request: Request) {
        self.note(format_args!("address {address}: an operator asks node {node} for {wish:?}"));
        let known = self.nodes[node].registry.fact(&self.keys[address]).and_then(|known| Shown::of(&known));
        let Some(seen) = known.filter(|seen| !self.history.sender(seen.revision).is_beating) else { return };
        let tenure = self.history.sender(seen.revision).tenure;
        let (sent, place) = (self.history.revisions[seen.revision].values, &mut self.history.places[address]);
        let mut edit = |field: usize, value, is_binding| {
            place.edits[field].push(Edit { request, tenure, value, is_binding });
            place.edits[field].sort_by_key(|edit| edit.request.stamp);
        };
        match wish {
            Wish::Set(field, value) => edit(field, (value != sent[field]).then_some(value), true),
            Wish::SetAnew(field, value) => {
                edit(field, (value != sent[field]).then_some(value), true);
                for other in KEYS.into_iter().filter(|other| *other != field && seen.values[*other] > 0) {
                    edit(other, None, seen.values[other] != sent[other]);
                }
            }
            Wish::Reset => {
                for (field, (shown, sent)) in seen.values.into_iter().zip(sent).enumerate() {
                    // An instance may also be unhealthy because its client is silent.
                    edit(field, None, shown != sent && (field, shown) != (HEALTHY, 0));
                }
            }
            Wish::Remove => place.removals.push(request),
        }
    }

    fn has_majority(&self, node: usize) -> bool {
        let count = self.nodes.len();
        2 * (1 + (0..count).filter(|peer| self.reaches(node, *peer)).count()) > count
    }

    fn delete_service(&mut self, node: usize) {
        if self.has_majority(node) {
            self.note(format_args!("the service is deleted through node {node}"));
            let stamp = self.stamp(node);
            self.deletions.push(stamp);
        }
    }

    /// Lets a node carry out the next entry of the Raft log, which may be very old.
    pub(super) fn follow_log(&mut self, node: usize) {
        let Some(&asked) = self.deletions.get(self.nodes[node].disk.applied) else { return };
        if !self.has_majority(node) || self.now_ms < self.nodes[node].disk_stalls_until || !self.one_in(4) {
            return;
        }
        self.nodes[node].disk.applied += 1;
        let as_of = if self.breach == Some(Breach::DeletionHasNoAge) { self.stamp(node) } else { asked };
        let (before, command) =
            (self.nodes[node].shown, Command::DeleteServiceAsOf(self.keys[0].service.clone(), as_of));
        let done = direct::carry_out_agreed(&self.nodes[node].registry, command, self.now_ms);
        for (address, shown) in before.into_iter().enumerate() {
            let Some(shown) = shown else { continue };
            let first = self.history.places[address].registrations.iter().find(|one| one.revision == shown.revision);
            let after = self.nodes[node].registry.find(&self.keys[address]).and_then(|slot| slot.with(Shown::of));
            if after != Some(shown) && first.is_some_and(|first| first.request.stamp > asked) {
                self.fail(6, format_args!("address {address}: node {node} applies a deletion to a younger instance"));
            }
        }
        self.oracle.deleted_ms = self.now_ms;
        self.publish(node, "DeleteServiceAsOf", done);
    }
}
