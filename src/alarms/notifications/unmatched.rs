//! Warns of namespaces in the settings that don't exist, because a typo or a new name would silence all alarms.

use crate::alarms::Node;
use crate::error::one_line;
use crate::model::pattern;
use crate::settings::NotifySettings;
use crate::telemetry::targets;

/// A namespace in a property that is neither created nor in use.
#[derive(Clone, PartialEq)]
pub(crate) struct Unmatched {
    pub(crate) property: &'static str,
    pub(crate) namespace: String,
}

/// Compares the settings with the namespaces, and logs what has become unmatched since the last time.
pub(super) fn check(node: &impl Node, settings: &NotifySettings) {
    let found = find(node, settings);
    let known = std::mem::replace(&mut *node.alarms().notifications.unmatched.lock(), found.clone());
    for Unmatched { property, namespace } in found.iter().filter(|one| !known.contains(one)) {
        tracing::warn!(
            target: targets::UNMATCHED,
            "{property} names {}, but no namespace has this name or id at present", one_line(namespace)
        );
    }
}

fn find(node: &impl Node, settings: &NotifySettings) -> Vec<Unmatched> {
    if settings.namespaces.is_empty() && settings.mutes.namespaces().next().is_none() {
        return Vec::new();
    }
    let labels = node.registry().settings().labels();
    let with_services = node.registry().namespaces();
    let with_configurations = node.registry().configurations().counts();
    let mut existing: Vec<&str> = labels.ids().flat_map(|id| labels.spellings(id)).collect();
    existing.extend(with_services.iter().map(|namespace| &**namespace.name()));
    existing.extend(with_configurations.keys().map(|id| &**id));
    let chosen = settings.namespaces.iter().map(String::as_str).filter(|text| !existing.contains(text));
    let muted = settings.mutes.namespaces().filter(|text| !existing.iter().any(|one| pattern::matches(text, one)));
    let of = |property| move |text: &str| Unmatched { property, namespace: text.to_owned() };
    chosen.map(of("nacre.notify.namespaces")).chain(muted.map(of("nacre.incidents.mute"))).collect()
}
