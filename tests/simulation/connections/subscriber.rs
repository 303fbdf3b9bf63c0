//! Plays a subscriber that moves between the nodes, and checks rule 7. Like real clients, it drops a list whose
//! `lastRefTime` is earlier than that of the list it has.

use std::collections::BTreeMap;

use nacre::internals::model::Instance;
use nacre::internals::push::{dated, unknown_service_info};
use nacre::internals::registry::{ListForm, ListKey};
use serde::Deserialize;

use super::breach::Breach;
use super::records::{ENABLED, Shown};
use super::world::World;

/// A node sends a changed list at this interval at most.
const PUSH_MS: u64 = 4_000;

#[derive(Default)]
pub(super) struct Subscriber {
    node: usize,
    /// When the subscriber last got a list.
    sent_ms: u64,
    list: List,
}

#[derive(Default, Deserialize)]
#[serde(rename_all = "camelCase")]
struct List {
    last_ref_time: u64,
    hosts: Vec<Host>,
}

#[derive(Deserialize)]
struct Host {
    weight: f64,
    healthy: bool,
    metadata: BTreeMap<String, String>,
}

impl Host {
    fn shown(&self) -> Option<Shown> {
        let metadata = Some(self.metadata.iter().map(|(key, text)| (key.as_str(), text.as_str())).collect());
        Shown::of(&Instance { weight: self.weight, healthy: self.healthy, metadata, ..Instance::default() })
    }
}

impl World {
    pub(super) fn tick_subscriber(&mut self) {
        let Subscriber { node, sent_ms, .. } = self.subscriber;
        if !self.nodes[node].serves(self.now_ms) || self.one_in(60) {
            if let Some(node) = self.pick_node() {
                self.push(node);
            }
        } else if self.nodes[node].changed_ms > sent_ms && self.now_ms >= sent_ms + PUSH_MS {
            self.push(node);
        }
    }

    fn push(&mut self, node: usize) {
        let (one, service) = (&self.nodes[node], &self.keys[0].service);
        let time_ms =
            if self.breach == Some(Breach::ListsCarryTheTimeOfTheChange) { one.changed_ms } else { self.now_ms };
        let form = ListKey { form: ListForm::Grpc, healthy_only: false, cache_ms: 10_000, clusters: "" };
        let text = match one.registry.find_service(service) {
            Some(service) => dated(&service, &form, time_ms).unwrap().joined(),
            None => unknown_service_info(&service.name, &form, time_ms),
        };
        let sent: List = serde_json::from_slice(&text).unwrap();
        (self.subscriber.node, self.subscriber.sent_ms) = (node, self.now_ms);
        if sent.last_ref_time >= self.subscriber.list.last_ref_time {
            self.subscriber.list = sent;
        }
        let offered = self.keys.iter().filter_map(|key| Shown::of(&*one.registry.find(key)?.for_clients()?));
        let enabled = offered.filter(|shown| shown.values[ENABLED] > 0);
        let entries = |shown: Shown| std::iter::repeat_n(shown, self.history.revisions[shown.revision].entries);
        let mut right: Vec<_> = enabled.flat_map(entries).collect();
        let mut held: Vec<_> = self.subscriber.list.hosts.iter().filter_map(Host::shown).collect();
        right.sort_by_key(|shown| shown.revision);
        held.sort_by_key(|shown| shown.revision);
        if held != right {
            self.fail(7, format_args!("the subscriber has {held:?}, but node {node} has {right:?}"));
        }
    }
}
