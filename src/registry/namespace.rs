//! Keeps the services of one namespace, and finds them by name or page by page.
//!
//! Every service is in two indexes. Heartbeats look up a service by its name. Among 5,000 services, this takes 0.05 µs
//! in a hash table and 0.3 µs in an ordered map. The API shows services page by page in order of names, and an ordered
//! map can return a page without sorting. One lock guards both indexes, so they always hold the same services.
//!
//! DNS ignores letter case, so it needs a third index. The first query builds it, and without DNS it takes no memory.

use std::collections::BTreeMap;
use std::ops::{Bound, Range};
use std::sync::{Arc, OnceLock};

use hashbrown::HashMap;
use parking_lot::RwLock;

use super::census::{Census, Counts};
use super::dotted::Dotted;
use super::lowered::Lowered;
use super::{Service, fitting_capacity};
use crate::model::pattern::Part;
use crate::model::{GROUP_SEPARATOR, ServiceKey, group_end};

/// A namespace with at least one service. The registry removes a namespace together with its last service.
pub(crate) struct Namespace {
    name: Arc<str>,
    services: RwLock<Services>,
    census: Arc<Census>,
}

#[derive(Default)]
struct Services {
    by_name: HashMap<Arc<str>, Arc<Service>, foldhash::fast::RandomState>,
    in_order: BTreeMap<Arc<str>, Arc<Service>>,
    by_dotted: OnceLock<Dotted>,
    lowered: OnceLock<Lowered<Arc<Service>>>,
    /// The number of services for each beginning `group@@` of their names.
    groups: HashMap<String, usize, foldhash::fast::RandomState>,
}

/// Returns the beginning `group@@` of a name.
fn group_of(name: &str) -> &str {
    group_end(name).and_then(|end| name.get(..end + GROUP_SEPARATOR.len())).unwrap_or(name)
}

impl Services {
    fn dotted(&self) -> &Dotted {
        self.by_dotted.get_or_init(|| Dotted::of(self.by_name.values()))
    }

    /// The services whose names start with `prefix`, sorted by name. The names begin with the group (`group@@name`).
    fn starting_with(&self, prefix: &str) -> impl Iterator<Item = (&Arc<str>, &Arc<Service>)> + use<'_> {
        // The name of a service can't contain the greatest of all characters. So `end` is greater than every name that
        // starts with `prefix`.
        let end = [prefix, "\u{10ffff}"].concat();
        let range = (Bound::Included(prefix), Bound::Excluded(&*end));
        self.in_order.range::<str, _>(range)
    }
}

impl Namespace {
    pub(super) fn new(name: Arc<str>) -> Self {
        Self { name, services: RwLock::default(), census: Arc::default() }
    }

    /// The id of the namespace, for example `public`.
    pub(crate) fn name(&self) -> &Arc<str> {
        &self.name
    }

    /// Finds a service by its name, which contains the group (`group@@name`).
    pub(crate) fn service(&self, name: &str) -> Option<Arc<Service>> {
        self.services.read().by_name.get(name).cloned()
    }

    /// Finds the services with this [dotted name](ServiceKey::dotted).
    pub(crate) fn dotted(&self, dotted: &str) -> Vec<Arc<Service>> {
        self.services.read().dotted().find(dotted)
    }

    /// Whether the dotted name of a service ends with a dot and one of these `domains`.
    pub(crate) fn has_below(&self, domains: [&str; 2]) -> bool {
        let services = self.services.read();
        domains.iter().any(|domain| services.dotted().has_below(domain))
    }

    /// All services, sorted by name.
    pub(crate) fn services(&self) -> Vec<Arc<Service>> {
        self.services.read().in_order.values().cloned().collect()
    }

    /// The number of services whose names start with `prefix`. The names begin with the group (`group@@name`).
    pub(crate) fn count(&self, prefix: &str) -> usize {
        let services = self.services.read();
        let kept = if prefix.is_empty() { Some(services.in_order.len()) } else { services.groups.get(prefix).copied() };
        kept.unwrap_or_else(|| services.starting_with(prefix).count())
    }

    /// One page of the services whose grouped names (`group@@name`) start with `prefix` and that pass `test`, in order
    /// of names. `range` says which of these services are on the page, counted from 0. The namespace stays locked while
    /// `test` runs, so it must be quick.
    pub(crate) fn page(
        &self,
        prefix: &str,
        range: Range<usize>,
        test: impl Fn(&str, &Service) -> bool,
    ) -> Vec<Arc<Service>> {
        let services = self.services.read();
        let passing = services.starting_with(prefix).filter(|(name, service)| test(name, service));
        passing.skip(range.start).take(range.len()).map(|(_, service)| service.clone()).collect()
    }

    /// The services whose names (`group@@name`) have `part`, sorted by name.
    pub(crate) fn containing(&self, part: &Part) -> Vec<Arc<Service>> {
        let services = self.services.read();
        let lowered = || Lowered::of(services.in_order.iter().map(|(name, service)| (&**name, service.clone())));
        services.lowered.get_or_init(lowered).containing(part).cloned().collect()
    }

    /// Finds the services with this [name](ServiceKey::plain_name) in all groups.
    pub(crate) fn named(&self, plain_name: &str) -> Vec<Arc<Service>> {
        let services = self.services.read();
        let mut found = Vec::from_iter(services.by_name.get(plain_name).cloned());
        for name in services.groups.keys().map(|group| [group, plain_name].concat()) {
            found.extend(services.by_name.get(&*name).cloned());
            found.extend(services.starting_with(&(name + GROUP_SEPARATOR)).map(|(_, service)| service.clone()));
        }
        found.retain(|service| service.key().plain_name() == plain_name);
        found.sort_unstable_by(|a, b| a.key().cmp(b.key()));
        found.dedup_by(|a, b| a.key() == b.key());
        found
    }

    /// The numbers of the instances in all services.
    pub(crate) fn counts(&self) -> Counts {
        self.census.counts()
    }

    /// The number of services that have an instance.
    pub(crate) fn populated(&self) -> usize {
        self.census.populated()
    }

    /// The services that have an [unhealthy](Counts::unhealthy) instance, sorted by name.
    pub(crate) fn unwell(&self) -> Vec<Arc<Service>> {
        self.census.unwell().iter().filter_map(|name| self.service(name)).collect()
    }

    pub(crate) fn unwell_count(&self) -> usize {
        self.census.unwell_count()
    }

    /// Returns the service with this name, and whether it is new. A missing service is created.
    pub(super) fn ensure_service(&self, name: &Arc<str>) -> (Arc<Service>, bool) {
        let mut services = self.services.write();
        if let Some(service) = services.by_name.get(name) {
            return (service.clone(), false);
        }
        let key = ServiceKey { namespace: self.name.clone(), name: name.clone() };
        let service = Arc::new(Service::counted_in(key, self.census.clone()));
        *services.groups.entry_ref(group_of(name)).or_default() += 1;
        services.by_name.insert(name.clone(), service.clone());
        services.in_order.insert(name.clone(), service.clone());
        services.lowered.take();
        if let Some(index) = services.by_dotted.get_mut() {
            index.add(&service);
        }
        (service, true)
    }

    /// Removes the service with this name. Returns the service, and whether the namespace is empty now.
    pub(super) fn remove_service(&self, name: &str) -> Option<(Arc<Service>, bool)> {
        let mut services = self.services.write();
        let service = services.by_name.remove(name)?;
        services.in_order.remove(name);
        services.lowered.take();
        match services.groups.get_mut(group_of(name)) {
            Some(count @ 2..) => *count -= 1,
            _ => _ = services.groups.remove(group_of(name)),
        }
        if let Some(index) = services.by_dotted.get_mut() {
            index.remove(&service);
        }
        let capacity = fitting_capacity(services.by_name.len(), services.by_name.capacity());
        services.by_name.shrink_to(capacity);
        Some((service, services.by_name.is_empty()))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn namespace(names: impl IntoIterator<Item = String>) -> Namespace {
        let namespace = Namespace::new("ns".into());
        names.into_iter().for_each(|name| drop(namespace.ensure_service(&name.into())));
        namespace
    }

    fn names(services: &[Arc<Service>]) -> Vec<&str> {
        services.iter().map(|service| &*service.key().name).collect()
    }

    #[test]
    fn a_page_holds_the_services_of_a_group_in_order_of_names() {
        let namespace = namespace(["G@@c", "G2@@a", "G@@a", "F@@z", "G@@b", "G@@Z"].map(String::from));
        assert_eq!(names(&namespace.services()), ["F@@z", "G2@@a", "G@@Z", "G@@a", "G@@b", "G@@c"]);
        assert_eq!((namespace.count("G@@"), namespace.count(""), namespace.count("H@@")), (4, 6, 0));
        assert_eq!(names(&namespace.page("G@@", 1..3, |_, _| true)), ["G@@a", "G@@b"]);
        assert_eq!(names(&namespace.page("", 5..9, |_, _| true)), ["G@@c"]);
        assert!(namespace.remove_service("G@@a").is_some_and(|(_, is_empty)| !is_empty));
        assert_eq!(names(&namespace.page("G@@", 1..3, |_, _| true)), ["G@@b", "G@@c"]);
    }

    #[test]
    fn dotted_names_are_found_before_and_after_the_first_query() {
        let namespace = namespace(["G@@a.b", "b.G@@A", "G@@a.b@@c", "G@@a"].map(String::from));
        assert!(namespace.services.read().by_dotted.get().is_none());
        assert_eq!(namespace.dotted("a.b.g").len(), 2);
        namespace.ensure_service(&"g@@A.B".into());
        namespace.remove_service("G@@a.b");
        let mut found = namespace.dotted("a.b.g");
        found.sort_by(|one, other| one.key().cmp(other.key()));
        assert_eq!(names(&found), ["b.G@@A", "g@@A.B"]);
    }

    #[test]
    fn an_empty_namespace_gives_its_memory_back() {
        let namespace = namespace((0..10_000).map(|number| format!("g@@{number}")));
        for number in 1..10_000 {
            namespace.remove_service(&format!("g@@{number}"));
        }
        assert!(namespace.services.read().by_name.capacity() < 100);
        assert!(namespace.service("g@@0").is_some() && namespace.services().len() == 1);
        assert!(namespace.remove_service("g@@0").is_some_and(|(_, is_empty)| is_empty));
    }
}
