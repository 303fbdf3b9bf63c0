//! Compares what clients had before a fault with what they have now.
//!
//! A *tie* is something that a client keeps up by itself, and has to bring back after a fault: an ephemeral instance, a
//! subscription, a listener of a configuration, or a fuzzy watch. Nothing identifies a client across its connections, so
//! the comparison counts the clients of each [`Subject`].

use std::collections::{BTreeMap, BTreeSet};
use std::fmt;

use serde::{Deserialize, Serialize};

use super::configuration::Key;
use super::overrides::Entry;
use super::watch::{self, Pattern};
use super::{DEFAULT_GROUP, DEFAULT_NAMESPACE, GROUP_SEPARATOR, InstanceKey, ServiceKey};

#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
enum Kind {
    Instance,
    Subscriber,
    Listener,
    ServiceWatcher,
    ConfigurationWatcher,
}

/// What a tie is about. It is the same before and after a fault, and on every member.
#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
pub(crate) struct Subject {
    kind: Kind,
    namespace: String,
    group: String,
    /// The plain name of a service, a data ID, or a whole pattern.
    name: String,
    /// Only an instance has a cluster and an address.
    cluster: String,
    address: String,
}

/// One tie of one client, as a node sees it.
#[derive(Debug, Clone, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub(crate) struct Tie {
    pub(crate) subject: Subject,
    /// Tells the clients of a subject apart. If it is empty, the tie only shows that there is at least one.
    pub(crate) client: String,
    /// Whether it depends on an open connection to this node, so that a fault of this node is sure to hit it.
    pub(crate) is_connected: bool,
    /// Whether the node serves the client, and has heard it since the last fault.
    pub(crate) is_heard: bool,
    /// Whether a listener has yet to read the latest text.
    pub(crate) is_outdated: bool,
    /// Whether this is an instance that callers can use.
    #[serde(default)]
    pub(crate) is_usable: bool,
    /// Why callers couldn't use the instance as its client has registered it. What operators have set plays no part.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub(crate) lack: Option<String>,
}

impl Tie {
    /// Returns a tie of which nothing is known but its subject.
    pub(crate) fn new(subject: Subject) -> Self {
        let client = String::new();
        Self { subject, client, is_connected: false, is_heard: false, is_outdated: false, is_usable: false, lack: None }
    }
}

/// Says why callers can't use an instance that has this entry.
pub(crate) fn lack(Entry { enabled, healthy, weight, .. }: &Entry) -> Option<String> {
    let lacks = [(!enabled, "it is disabled"), (!healthy, "it is unhealthy"), (*weight <= 0.0, "it has weight 0")];
    let lacks: Vec<_> = lacks.into_iter().filter(|(is_lacking, _)| *is_lacking).map(|(_, words)| words).collect();
    (!lacks.is_empty()).then(|| lacks.join(" and "))
}

impl Subject {
    fn new(kind: Kind, [namespace, group, name]: [&str; 3]) -> Self {
        Self {
            kind,
            namespace: namespace.into(),
            group: group.into(),
            name: name.into(),
            cluster: String::new(),
            address: String::new(),
        }
    }

    pub(crate) fn instance(key: &InstanceKey) -> Self {
        let address = format!("{}:{}", key.ip, key.port);
        Self { kind: Kind::Instance, cluster: key.cluster.to_string(), address, ..Self::subscriber(&key.service) }
    }

    pub(crate) fn subscriber(service: &ServiceKey) -> Self {
        let (group, name) = service.name.split_once(GROUP_SEPARATOR).unwrap_or((DEFAULT_GROUP, &service.name));
        Self::new(Kind::Subscriber, [&service.namespace, group, name])
    }

    pub(crate) fn listener(key: &Key) -> Self {
        Self::new(Kind::Listener, [key.namespace(), key.group(), key.data_id()])
    }

    pub(crate) fn watcher(pattern: &Pattern) -> Self {
        let kind = match pattern.kind {
            watch::Kind::Services => Kind::ServiceWatcher,
            watch::Kind::Configurations => Kind::ConfigurationWatcher,
        };
        Self::new(kind, [&pattern.namespace, DEFAULT_GROUP, &pattern.text])
    }

    pub(crate) fn is_listener(&self) -> bool {
        self.kind == Kind::Listener
    }

    /// Returns the key if this is an instance.
    pub(crate) fn instance_key(&self) -> Option<InstanceKey> {
        let (ip, port) = self.address.rsplit_once(':')?;
        Some(InstanceKey {
            service: ServiceKey::new(&self.namespace, &[&*self.group, &*self.name].join(GROUP_SEPARATOR)),
            cluster: self.cluster.as_str().into(),
            ip: ip.into(),
            port: port.parse().ok()?,
            ephemeral: true,
        })
    }
}

impl fmt::Display for Subject {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let name = full_name(&self.namespace, &self.group, &self.name);
        match self.kind {
            Kind::Instance => write!(f, "the instance {} of {name}", self.address),
            Kind::Subscriber => write!(f, "a subscriber of {name}"),
            Kind::Listener => write!(f, "a listener of {name}"),
            Kind::ServiceWatcher => write!(f, "a watcher of the services {}", self.name),
            Kind::ConfigurationWatcher => write!(f, "a watcher of the configurations {}", self.name),
        }
    }
}

/// Names a service or a configuration for people, without the default group and namespace.
pub(crate) fn full_name(namespace: &str, group: &str, name: &str) -> String {
    let mut text = name.to_owned();
    if group != DEFAULT_GROUP {
        text += &format!(" in the group {group}");
    }
    if namespace != DEFAULT_NAMESPACE {
        text += &format!(" in the namespace {namespace}");
    }
    text
}

/// Describes each subject that has fewer heard clients `now` than it had clients `before`. A listener that had the
/// latest text must have the latest text again, and the client of a usable instance must not have made it unusable.
pub(crate) fn missing(before: &[Tie], now: &[Tie]) -> Vec<String> {
    let back = count(now, |tie| tie.is_heard);
    let current_before = count(before, |tie| !tie.is_outdated);
    let current_now = count(now, |tie| tie.is_heard && !tie.is_outdated);
    let unusable_before = count(before, |tie| !tie.is_usable);
    let unusable_now = now.iter().filter(|tie| tie.is_heard && !tie.is_usable);
    let lacks: BTreeMap<_, _> = unusable_now.filter_map(|tie| Some((&tie.subject, tie.lack.as_ref()?))).collect();
    let mut missing = Vec::new();
    for (subject, wanted) in count(before, |_| true) {
        match back.get(subject).copied() {
            None => missing.push(subject.to_string()),
            Some(found) if found < wanted => missing.push(format!("{subject} (only {found} of {wanted})")),
            Some(_) if current_now.get(subject) < current_before.get(subject) => {
                missing.push(format!("{subject} (it has an old text)"));
            }
            Some(_) if unusable_before.contains_key(subject) => {}
            Some(_) => missing.extend(lacks.get(subject).map(|lack| format!("{subject} ({lack})"))),
        }
    }
    missing
}

/// Counts the clients of each subject. Several members may report the same one.
fn count(ties: &[Tie], counts: fn(&Tie) -> bool) -> BTreeMap<&Subject, usize> {
    let mut clients = BTreeMap::<_, BTreeSet<_>>::new();
    for tie in ties.iter().filter(|tie| counts(tie)) {
        clients.entry(&tie.subject).or_default().extend((!tie.client.is_empty()).then_some(&tie.client));
    }
    clients.into_iter().map(|(subject, names)| (subject, names.len().max(1))).collect()
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Each word is a data ID of one letter and the number of a client. `?` means unheard, and `!` outdated.
    fn listeners(words: &str) -> Vec<Tie> {
        let tie = |word: &str| Tie {
            client: word[1..].trim_end_matches(['?', '!']).into(),
            is_connected: true,
            is_heard: !word.contains('?'),
            is_outdated: word.contains('!'),
            ..Tie::new(Subject::listener(&Key::new("", DEFAULT_GROUP, &word[..1]).unwrap()))
        };
        words.split_whitespace().map(tie).collect()
    }

    #[test]
    fn clients_are_counted_for_each_subject() {
        for (before, now, expected) in [
            ("", "a1", ""),
            ("a1", "a2", ""),
            ("a1", "a1?", "a listener of a"),
            ("a1?", "", "a listener of a"),
            ("a1 b1", "a2 a3", "a listener of b"),
            ("a1 a2", "a3 a3 a", "a listener of a (only 1 of 2)"),
            ("a1 a1 a", "a2", ""),
            ("a", "", "a listener of a"),
            ("a1 a2", "a1 a2!", "a listener of a (it has an old text)"),
            ("a1!", "a2!", ""),
        ] {
            assert_eq!(missing(&listeners(before), &listeners(now)).join(", "), expected, "{before} / {now}");
        }
    }
}
