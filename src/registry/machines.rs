//! Keeps the addresses of a single node's [remote](Slot::is_remote) instances, so that the node can note them for its
//! next start without a look at every instance.

use foldhash::HashMap;
use parking_lot::Mutex;

use super::{Registry, Slot};

#[derive(Default)]
pub(crate) struct Machines(Mutex<Counts>);

#[derive(Default)]
struct Counts {
    /// The number of remote instances at each address.
    instances: HashMap<Box<str>, usize>,
    /// This grows whenever an address comes or goes.
    version: u64,
    is_stopping: bool,
}

impl Machines {
    pub(crate) fn version(&self) -> u64 {
        self.0.lock().version
    }

    pub(crate) fn len(&self) -> usize {
        self.0.lock().instances.len()
    }

    /// Returns the addresses in order.
    pub(crate) fn addresses(&self) -> Vec<Box<str>> {
        let mut addresses: Vec<_> = self.0.lock().instances.keys().cloned().collect();
        addresses.sort_unstable();
        addresses
    }

    /// Keeps all addresses from now on, because it is the node that ends the connections.
    pub(crate) fn note_stop(&self) {
        self.0.lock().is_stopping = true;
    }

    #[cold]
    fn set_remote(&self, slot: &Slot, is_remote: bool) {
        let counts = &mut *self.0.lock();
        if (is_remote && slot.is_gone()) || !slot.set_remote(is_remote) {
            return;
        }
        match counts.instances.get_mut(slot.ip()) {
            Some(count) if is_remote => *count += 1,
            Some(count) if *count > 1 => *count -= 1,
            Some(_) if counts.is_stopping => {}
            Some(_) => {
                counts.instances.remove(slot.ip());
                counts.version += 1;
            }
            None => {
                counts.instances.insert(slot.ip().into(), 1);
                counts.version += 1;
            }
        }
    }
}

impl Registry {
    pub(crate) fn machines(&self) -> &Machines {
        &self.machines
    }

    /// Notes whether the client of an instance, which has just been heard or has left, counts as remote.
    #[inline]
    pub(crate) fn note_origin(&self, slot: &Slot, is_remote: bool) {
        if slot.is_remote() != is_remote && !self.is_member() {
            self.machines.set_remote(slot, is_remote);
        }
        slot.set_spared(false);
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::model::fixtures::{instance_row, key};
    use crate::model::{Instance, Row};

    #[test]
    fn an_address_stays_while_it_has_a_remote_instance() {
        let registry = Registry::default();
        let keys = [key("g@@a", "10.0.0.1"), key("g@@b", "10.0.0.1"), key("g@@a", "10.0.0.2"), key("g@@a", "10.0.0.3")];
        let slots = keys.each_ref().map(|key| {
            registry.apply(instance_row(key.clone(), Instance::default()), 1, true);
            registry.find(key).unwrap()
        });
        let addresses = || registry.machines().addresses().join(" ");
        slots[..3].iter().chain(&slots[..3]).for_each(|slot| registry.note_origin(slot, true));
        assert_eq!((addresses(), registry.machines().version()), ("10.0.0.1 10.0.0.2".into(), 2));

        registry.note_origin(&slots[0], false);
        registry.apply(Row::Instance(keys[2].clone(), None), 2, false);
        registry.note_origin(&slots[2], true);
        assert_eq!(addresses(), "10.0.0.1");

        registry.machines().note_stop();
        registry.note_origin(&slots[1], false);
        assert_eq!(addresses(), "10.0.0.1");
    }
}
