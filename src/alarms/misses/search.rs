//! Finds what exists in place of the names that clients have asked for, in one pass over all names.

use std::collections::{HashMap, HashSet};
use std::hash::BuildHasher;

use foldhash::fast::FixedState;

use super::advice::Evidence;
use super::inbox::{Asked, Families, Forms};
use super::near;
use crate::model::configuration::Key;
use crate::model::journal::{Action, Entry, Hints, Kind, Subject};
use crate::model::labels::Labels;
use crate::model::pattern::Part;
use crate::registry::Registry;

/// No more near names than this are examined for one request.
const MAX_NEAR: usize = 10;

fn group_hash(kind: Kind, namespace: &str, group: &str) -> u64 {
    FixedState::default().hash_one((kind, namespace, group))
}

/// Whether a client that asks for `subject` gets something. An empty service doesn't count.
pub(super) fn exists(registry: &Registry, subject: &Subject) -> bool {
    subject.service().and_then(|key| registry.find_service(&key)).is_some_and(|service| !service.is_empty())
        || subject.configuration().is_some_and(|key| registry.configurations().current(&key).is_some())
}

/// Returns those of `found` that are near `asked`, the nearest first.
fn nearest<'s>(asked: &Subject, found: impl Iterator<Item = &'s Subject>, labels: &Labels) -> Vec<&'s Subject> {
    let others = found.filter(|found| *found != asked);
    let mut near: Vec<_> = others.filter_map(|found| Some((near::distance(asked, found, labels)?, found))).collect();
    near.sort_by_key(|(distance, _)| *distance);
    near.into_iter().map(|(_, found)| found).take(MAX_NEAR).collect()
}

/// Returns the existing names that are near a single one, the nearest first. This needs no pass over all names.
pub(crate) fn near_names(registry: &Registry, asked: &Subject) -> Vec<Subject> {
    let stem = Part::new(near::split(asked.kind, &asked.name).0);
    let found: Vec<_> = if asked.kind == Kind::Configuration {
        let all = registry.configurations().containing(Key::range(None, ""), &stem, |key, _| stem.is_in(key.data_id()));
        all.iter().map(|(key, _)| Subject::of_configuration(key)).collect()
    } else {
        let all = registry.namespaces().into_iter().flat_map(|namespace| namespace.containing(&stem));
        all.filter(|service| !service.is_empty())
            .map(|service| Subject::of_service(Kind::Service, service.key()))
            .collect()
    };
    nearest(asked, found.iter(), &registry.settings().labels()).into_iter().cloned().collect()
}

/// The existing names that are near some requests.
pub(super) struct Search {
    by_family: HashMap<u64, Vec<Subject>>,
    /// The keys of all configurations, in order.
    keys: Vec<Key>,
    /// The hashes of the groups that have services or configurations.
    groups: HashSet<u64>,
    labels: Labels,
    pub(super) existing: Families,
}

impl Search {
    pub(super) fn new<'a>(registry: &Registry, asked: impl Iterator<Item = &'a Subject>) -> Self {
        let mut by_family: HashMap<_, _> = asked.map(|one| (near::family(one.kind, &one.name), Vec::new())).collect();
        let mut existing = Families::default();
        let mut groups = HashSet::new();
        let mut note = |family, subject: &dyn Fn() -> Subject| {
            existing.insert(family);
            by_family.entry(family).and_modify(|found| found.push(subject()));
        };
        for key in registry.services().iter().filter(|service| !service.is_empty()).map(|service| service.key()) {
            groups.insert(group_hash(Kind::Service, &key.namespace, key.group()));
            note(near::family(Kind::Service, key.plain_name()), &|| Subject::of_service(Kind::Service, key));
        }
        let keys: Vec<Key> = registry.configurations().list(None).into_iter().map(|(key, _)| key).collect();
        for key in &keys {
            groups.insert(group_hash(Kind::Configuration, key.namespace(), key.group()));
            note(near::family(Kind::Configuration, key.data_id()), &|| Subject::of_configuration(key));
        }
        Self { by_family, keys, groups, labels: registry.settings().labels(), existing }
    }

    /// Returns what exists near a name, the nearest first.
    pub(super) fn near(&self, subject: &Subject) -> Vec<&Subject> {
        let family = self.by_family.get(&near::family(subject.kind, &subject.name)).into_iter().flatten();
        nearest(subject, family, &self.labels)
    }

    /// Returns what a request may have meant, the nearest first. That is nothing if it is no miss.
    pub(super) fn candidates(&self, asked: &Asked, forms: &Forms) -> Vec<&Subject> {
        let near = self.near(&asked.subject);
        let is_optional = |found: &&Subject| {
            found.kind == Kind::Configuration && self.is_optional(&asked.subject, found, forms.may_be_both(asked))
        };
        if near.first().is_some_and(is_optional) { Vec::new() } else { near }
    }

    /// Returns the entry for a request that has missed `found`.
    pub(super) fn miss(&self, asked: &Asked, found: &Subject, has_moved: bool, now_ms: u64) -> Entry {
        let Asked { subject, address, app, user } = asked;
        let is_rival = |other: &&Subject| other.namespace == found.namespace && other.group != found.group;
        let is_group_wrong = !self.groups.contains(&group_hash(subject.kind, &found.namespace, &subject.group))
            && !self.near(subject).iter().any(is_rival);
        let evidence = Evidence { asked: subject, found, labels: &self.labels, has_moved, is_group_wrong };
        Entry {
            detail: super::inbox::introduction(app) + &evidence.detail(),
            user: user.as_deref().map(str::to_owned),
            address: address.map(|address| address.to_canonical().to_string()),
            hints: Hints { near: Some(Box::new(found.clone())), ..Hints::default() },
            ..Entry::new(now_ms, Subject { kind: Kind::Miss, ..subject.clone() }, Action::Requested)
        }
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
