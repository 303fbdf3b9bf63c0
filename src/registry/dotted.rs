//! Finds services by their [dotted names](crate::model::ServiceKey::dotted), as DNS asks for them.

use std::hash::BuildHasher;
use std::sync::Arc;

use foldhash::fast::RandomState;
use hashbrown::{HashMap, HashTable};
use parking_lot::Mutex;

use super::traces::Traces;
use super::{Registry, Service, fitting_capacity};
use crate::model::address::is_label;
use crate::model::dns::MAX_NAME_CHARS;

/// The index of one namespace.
#[derive(Default)]
pub(super) struct Dotted {
    services: HashTable<Arc<Service>>,
    /// The number of services below each domain, by the hash of that.
    domains: HashMap<u64, usize, RandomState>,
    hasher: RandomState,
}

/// Returns the domains above a dotted name, such as `eu.shop` and `shop` for `pay.eu.shop`. A name for which nobody can
/// ask has none.
fn domains(dotted: &str) -> impl Iterator<Item = &str> {
    let is_name = dotted.len() <= MAX_NAME_CHARS && dotted.split('.').all(is_label);
    std::iter::successors(is_name.then_some(dotted), |name| Some(name.split_once('.')?.1)).skip(1)
}

impl Dotted {
    pub(super) fn of<'s>(services: impl ExactSizeIterator<Item = &'s Arc<Service>>) -> Self {
        let mut index = Self { services: HashTable::with_capacity(services.len()), ..Self::default() };
        services.for_each(|service| index.add(service));
        index
    }

    pub(super) fn add(&mut self, service: &Arc<Service>) {
        let dotted = service.key().dotted();
        let hash = |service: &Arc<Service>| self.hasher.hash_one(service.key().dotted());
        self.services.insert_unique(self.hasher.hash_one(&dotted), service.clone(), hash);
        domains(&dotted).for_each(|domain| *self.domains.entry(self.hasher.hash_one(domain)).or_default() += 1);
    }

    pub(super) fn remove(&mut self, service: &Arc<Service>) {
        let dotted = service.key().dotted();
        if let Ok(entry) = self.services.find_entry(self.hasher.hash_one(&dotted), |known| Arc::ptr_eq(known, service))
        {
            entry.remove();
        }
        let hash = |service: &Arc<Service>| self.hasher.hash_one(service.key().dotted());
        self.services.shrink_to(fitting_capacity(self.services.len(), self.services.capacity()), hash);
        for domain in domains(&dotted).map(|domain| self.hasher.hash_one(domain)) {
            match self.domains.get_mut(&domain) {
                Some(count @ 2..) => *count -= 1,
                _ => _ = self.domains.remove(&domain),
            }
        }
        self.domains.shrink_to(fitting_capacity(self.domains.len(), self.domains.capacity()));
    }

    pub(super) fn find(&self, dotted: &str) -> Vec<Arc<Service>> {
        let found = self.services.iter_hash(self.hasher.hash_one(dotted));
        found.filter(|service| service.key().is_dotted(dotted)).cloned().collect()
    }

    pub(super) fn has_below(&self, domain: &str) -> bool {
        self.domains.contains_key(&self.hasher.hash_one(domain))
    }
}

/// The removed services that [have been heard](Service::has_been_heard), by their namespaces and dotted names.
#[derive(Default)]
pub(super) struct Departed {
    traces: Mutex<Traces>,
    hasher: RandomState,
}

impl Departed {
    pub(super) fn note(&self, service: &Service) {
        if service.has_been_heard() {
            let key = service.key();
            self.traces.lock().note(self.hasher.hash_one((&*key.namespace, &*key.dotted())));
        }
    }
}

impl Registry {
    /// Whether a service with this dotted name has had a heard instance in this run, and has been removed since.
    pub(crate) fn has_departed(&self, namespace: &str, dotted: &str) -> bool {
        self.departed.traces.lock().has(self.departed.hasher.hash_one((namespace, dotted)))
    }
}
