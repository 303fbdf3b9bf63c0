//! Selects the services that a request asks for, and returns one page of them.
//!
//! Most requests select all services of a namespace or of a group. In this case the registry only returns the services
//! of the wanted page, and no other service is read. This matters because consoles and clients ask for such pages all
//! the time, on the same threads that answer heartbeats.

use std::ops::Range;
use std::sync::Arc;

use crate::model::pattern::Part;
use crate::registry::{Namespace, Registry, Service};

/// The services that a request selects, sorted by group and name.
#[derive(Clone)]
pub(crate) enum Selection {
    /// All services of this namespace whose names, in the form `group@@name`, start with this prefix.
    Prefix(Arc<Namespace>, String),
    /// All services of this namespace that have an instance.
    Populated(Arc<Namespace>),
    /// The services that are left after a filter was applied.
    Filtered(Vec<Arc<Service>>),
}

impl Selection {
    /// Selects the services of a namespace whose names, in the form `group@@name`, start with `prefix`. If the
    /// namespace doesn't exist, no service is selected.
    pub(crate) fn new(registry: &Registry, namespace: &str, prefix: String) -> Self {
        match registry.namespace(namespace) {
            Some(namespace) => Self::Prefix(namespace, prefix),
            None => Self::Filtered(Vec::new()),
        }
    }

    /// Keeps only the services that `keep` accepts. This has to check every selected service, so it can be slow.
    pub(crate) fn filter(self, keep: impl Fn(&Service) -> bool) -> Self {
        let mut services = self.page(0..usize::MAX);
        services.retain(|service| keep(service));
        Self::Filtered(services)
    }

    /// Keeps only the services whose names, in the form `group@@name`, have `part`.
    pub(crate) fn containing(self, part: &Part) -> Self {
        match self {
            all if part.matches_all() => all,
            Self::Prefix(namespace, prefix) if prefix.is_empty() => Self::Filtered(namespace.containing(part)),
            other => other.filter(|service| part.is_in(&service.key().name)),
        }
    }

    /// Keeps only the services that have an instance.
    pub(crate) fn populated(self) -> Self {
        match self {
            Self::Prefix(namespace, prefix) if prefix.is_empty() => Self::Populated(namespace),
            other => other.filter(|service| !service.is_empty()),
        }
    }

    /// Whether this service of the selection's namespace is selected.
    pub(crate) fn contains(&self, service: &Service) -> bool {
        match self {
            Self::Prefix(_, prefix) => service.key().name.starts_with(prefix),
            Self::Populated(_) => !service.is_empty(),
            Self::Filtered(services) => services.binary_search_by(|one| one.key().cmp(service.key())).is_ok(),
        }
    }

    /// Number of selected services.
    pub(crate) fn len(&self) -> usize {
        match self {
            Self::Prefix(namespace, prefix) => namespace.count(prefix),
            Self::Populated(namespace) => namespace.populated(),
            Self::Filtered(services) => services.len(),
        }
    }

    /// Returns the selected services whose indexes are in `range`.
    pub(crate) fn page(&self, range: Range<usize>) -> Vec<Arc<Service>> {
        self.page_of(range, |_| true)
    }

    /// Like [`page`](Self::page), for those that pass `test`. It may run under a lock, so it must be quick.
    pub(crate) fn page_of(&self, range: Range<usize>, test: impl Fn(&Service) -> bool) -> Vec<Arc<Service>> {
        match self {
            Self::Prefix(namespace, prefix) => namespace.page(prefix, range, |_, service| test(service)),
            Self::Populated(namespace) => namespace.page("", range, |_, service| !service.is_empty() && test(service)),
            Self::Filtered(services) => {
                services.iter().filter(|service| test(service)).skip(range.start).take(range.len()).cloned().collect()
            }
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::model::ServiceKey;

    #[test]
    fn a_page_of_many_services_only_touches_the_services_on_it() {
        let registry = Registry::default();
        let key = |number| ServiceKey::new("public", &format!("G@@{number:04}"));
        let services: Vec<_> = (0..5_000).map(|number| registry.ensure_service(&key(number))).collect();
        let references = || services.iter().map(Arc::strong_count).sum::<usize>();
        let before = references();
        let selection = Selection::new(&registry, "public", "G@@".into());
        assert_eq!(selection.len(), 5_000);
        let page = selection.page(20..30);
        assert_eq!(references(), before + 10);
        assert!(Arc::ptr_eq(&page[0], &services[20]) && Arc::ptr_eq(&page[9], &services[29]));
        let filtered = selection.filter(|service| service.key().name.ends_with('7'));
        assert_eq!((filtered.len(), &*filtered.page(1..2)[0].key().name), (500, "G@@0017"));
        assert_eq!(Selection::new(&registry, "other", String::new()).len(), 0);
    }
}
