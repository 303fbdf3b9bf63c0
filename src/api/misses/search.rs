//! Finds what exists in place of the names that clients have asked for, in one pass over all names.

use std::collections::HashMap;

use super::inbox::{Asked, Families, Forms};
use super::near;
use crate::model::DEFAULT_APP;
use crate::model::configuration::Key;
use crate::model::journal::{Action, Entry, Hints, Kind, Subject};
use crate::registry::Registry;

/// Whether a client that asks for `subject` gets something. An empty service doesn't count.
pub(super) fn exists(registry: &Registry, subject: &Subject) -> bool {
    subject.service().and_then(|key| registry.find_service(&key)).is_some_and(|service| !service.is_empty())
        || subject.configuration().is_some_and(|key| registry.configurations().current(&key).is_some())
}

/// The existing names that are near some requests.
pub(super) struct Search {
    by_family: HashMap<u64, Vec<Subject>>,
    /// The keys of all configurations, in order.
    keys: Vec<Key>,
    /// The names of the namespaces, by their ids.
    labels: HashMap<String, String>,
    pub(super) existing: Families,
}

impl Search {
    pub(super) fn new<'a>(registry: &Registry, asked: impl Iterator<Item = &'a Subject>) -> Self {
        let mut by_family: HashMap<_, _> = asked.map(|one| (near::family(one.kind, &one.name), Vec::new())).collect();
        let mut existing = Families::default();
        let mut note = |family, subject: &dyn Fn() -> Subject| {
            existing.insert(family);
            by_family.entry(family).and_modify(|found| found.push(subject()));
        };
        for key in registry.services().iter().filter(|service| !service.is_empty()).map(|service| service.key()) {
            note(near::family(Kind::Service, key.plain_name()), &|| Subject::of_service(Kind::Service, key));
        }
        let keys: Vec<Key> = registry.configurations().list(None).into_iter().map(|(key, _)| key).collect();
        for key in &keys {
            note(near::family(Kind::Configuration, key.data_id()), &|| Subject::of_configuration(key));
        }
        let labels = registry.settings().namespaces().into_iter().map(|(id, one)| (id.to_string(), one.name)).collect();
        Self { by_family, keys, labels, existing }
    }

    /// Returns the entry for a request, if it is a miss.
    pub(super) fn miss(&self, asked: &Asked, forms: &Forms, now_ms: u64) -> Option<Entry> {
        let Asked { subject, address, app, user } = asked;
        let is_named = |found: &Subject| {
            self.labels.get(&found.namespace).is_some_and(|name| name.eq_ignore_ascii_case(&subject.namespace))
        };
        let family = self.by_family.get(&near::family(subject.kind, &subject.name))?.iter();
        let near = family.filter_map(|found| Some((near::distance(subject, found, is_named(found))?, found)));
        let (_, found) = near.min_by_key(|(distance, _)| *distance)?;
        if found == subject
            || (subject.kind == Kind::Configuration && self.is_optional(subject, found, forms.may_be_both(asked)))
        {
            return None;
        }
        let by =
            if matches!(&**app, "" | "unknown" | "-" | DEFAULT_APP) { String::new() } else { format!("by {app}, ") };
        Some(Entry {
            detail: by + &near::advice(subject, found, is_named(found)),
            user: user.as_deref().map(str::to_owned),
            address: Some(address.to_canonical().to_string()),
            hints: Hints { near: Some(Box::new(found.clone())), ..Hints::default() },
            ..Entry::new(now_ms, Subject { kind: Kind::Miss, ..subject.clone() }, Action::Requested)
        })
    }

    /// Whether a client does well without a configuration. Spring asks for `shop`, `shop.yaml` and `shop-dev.yaml`, and
    /// is content with any of them.
    fn is_optional(&self, asked: &Subject, found: &Subject, uses_both_forms: bool) -> bool {
        let (stem, ending) = near::split(asked.kind, &asked.name);
        let is_beside = (&asked.namespace, &asked.group) == (&found.namespace, &found.group);
        if uses_both_forms && (ending.is_empty() || (is_beside && found.name == stem)) {
            return true;
        }
        // If the client finds another of its files, its namespace and group are right.
        let start = format!("{}/{}/{}", asked.namespace, asked.group, stem.split('-').next().unwrap_or_default());
        let from = self.keys.iter().skip(self.keys.partition_point(|key| *key.as_str() < *start));
        !is_beside
            && from
                .take_while(|key| key.as_str().starts_with(&start))
                .any(|key| near::are_profiles(key.data_id(), &asked.name))
    }
}
