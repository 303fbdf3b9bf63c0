//! A simple model of the registry: what it has to hold and to answer after a sequence of commands.
//!
//! The model follows the rules of the API and not the code under test: sections 2.1 to 2.3 and 5 of
//! `spec/instance-api.md`, section 1.4 of `spec/service-api.md`, and sections 1 and 3 of `spec/health.md`.

use std::collections::{BTreeMap, BTreeSet};

use nacre::internals::model::{
    Address, ClusterKey, ClusterSettings, Command, Expect, HealthChecker, Instance, InstanceKey, Metadata,
    MetadataChange, Patch, Row, Scope, ServiceKey, ServiceSettings, SettingKey, SubscriptionKey, Version,
};
use nacre::internals::registry::Registry;

/// Larger metadata can't be stored. Random metadata are either much smaller or much larger than this limit.
const MAX_METADATA_BYTES: usize = 64 * 1024;

/// The expected answer to a command.
#[derive(Debug, Clone, PartialEq)]
pub(crate) enum Answer {
    Done,
    Updated(BTreeSet<InstanceKey>),
    /// The request itself is wrong. The text is part of the API.
    Input(String),
    /// The request can't be carried out. `None` means that the API doesn't define the text.
    Refused(Option<String>),
    TooLarge,
    Unmet(Vec<Expect>),
}

/// All services of the model.
#[derive(Debug, Clone, Default, PartialEq)]
pub(crate) struct Reference {
    services: BTreeMap<ServiceKey, Service>,
}

#[derive(Debug, Clone, Default, PartialEq)]
struct Service {
    /// `None` while the service is only kept in memory.
    settings: Option<ServiceSettings>,
    /// The clusters by name, with their settings if they were ever set.
    clusters: BTreeMap<String, Option<ClusterSettings>>,
    instances: BTreeMap<InstanceKey, Entry>,
}

#[derive(Debug, Clone)]
struct Entry {
    instance: Instance,
    last_beat_ms: u64,
    /// Whether a silence has made the instance unhealthy, and no sign of life has come since.
    is_given_up: bool,
    /// Whether its present bad health has begun with a silence. After a restart, the node doesn't know of later signs.
    fell_silent: bool,
}

impl PartialEq for Entry {
    fn eq(&self, other: &Self) -> bool {
        self.instance == other.instance && self.last_beat_ms == other.last_beat_ms
    }
}

impl Entry {
    fn new(instance: Instance, last_beat_ms: u64) -> Self {
        Self { instance, last_beat_ms, is_given_up: false, fell_silent: false }
    }

    /// Sets the health for an operator, who can't speak for a silent client.
    fn set_health(&mut self, healthy: bool) {
        self.fell_silent &= !self.instance.healthy;
        self.instance.healthy = healthy && (self.instance.healthy || !self.is_given_up);
    }

    /// Whether the instance may be judged by this last beat: no later beat has come, and the instance isn't marked by
    /// an operator.
    fn is_silent_since(&self, last_beat_ms: u64) -> bool {
        self.last_beat_ms <= last_beat_ms && !self.instance.is_marked()
    }
}

/// The key of a row.
#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) enum RowKey {
    Service(ServiceKey),
    Cluster(ClusterKey),
    Instance(InstanceKey),
    Setting(SettingKey),
    Subscription(SubscriptionKey),
}

impl RowKey {
    /// The service to which the row belongs.
    pub(crate) fn service(&self) -> Option<&ServiceKey> {
        match self {
            Self::Service(key) => Some(key),
            Self::Cluster(key) => Some(&key.service),
            Self::Instance(key) => Some(&key.service),
            Self::Setting(_) | Self::Subscription(_) => None,
        }
    }

    pub(crate) fn of(row: &Row) -> Self {
        match row {
            Row::Service(key, _) => Self::Service(key.clone()),
            Row::Cluster(key, _) => Self::Cluster(key.clone()),
            Row::Instance(key, _) => Self::Instance(key.clone()),
            Row::Setting(key, _) => Self::Setting(key.clone()),
            Row::Subscription(key, _) => Self::Subscription(key.clone()),
            Row::Configuration(..) | Row::Maintenance(..) => unreachable!("no generated operation writes {row:?}"),
        }
    }
}

fn is_name_with(name: &str, signs: &str) -> bool {
    !name.is_empty() && name.chars().all(|c| c.is_ascii_alphanumeric() || signs.contains(c))
}

fn service_name_fault(name: &str) -> Option<Answer> {
    let text = format!("dom name can only have these characters: 0-9a-zA-Z-._:, current: {name}");
    (!is_name_with(name, "@.:_-")).then_some(Answer::Input(text))
}

fn cluster_name_fault(name: &str) -> Option<Answer> {
    let text = format!("cluster name can only have these characters: 0-9a-zA-Z-, current: {name}");
    (!is_name_with(name, "-")).then_some(Answer::Input(text))
}

fn fits(metadata: Option<&Metadata>) -> bool {
    metadata.is_none_or(|m| m.iter().map(|(k, v)| k.len() + v.len()).sum::<usize>() < MAX_METADATA_BYTES)
}

fn wants_numbered_id(metadata: Option<&Metadata>) -> bool {
    let generator = metadata.and_then(|m| m.get("preserved.instance.id.generator"));
    generator.is_some_and(|text| text.to_lowercase() == "snowflake")
}

/// Removes the version of an instance. Versions order the changes of several nodes, and this test has only one node.
fn unversioned(instance: &Instance) -> Instance {
    Instance { version: Version::default(), ..instance.clone() }
}

impl Service {
    /// The smallest number that no instance of the same type uses as its id (section 2.3 of `spec/instance-api.md`).
    fn free_id(&self, ephemeral: bool) -> String {
        let of_kind = self.instances.iter().filter(|(key, _)| key.ephemeral == ephemeral);
        let taken: BTreeSet<_> = of_kind.filter_map(|(_, entry)| entry.instance.id.clone()).collect();
        let mut numbers = (0..).map(|number: u32| number.to_string());
        numbers.find(|number| !taken.contains(number.as_str())).unwrap()
    }

    /// The persistent instance at this address, or else the ephemeral one.
    fn instance_at(&mut self, address: &Address) -> Option<&mut Entry> {
        let kind = [false, true].into_iter().find(|kind| self.instances.contains_key(&address.instance_key(*kind)))?;
        self.instances.get_mut(&address.instance_key(kind))
    }
}

impl Reference {
    /// Reads the content of a registry through its queries.
    pub(crate) fn of(registry: &Registry) -> Self {
        let services = registry.services().into_iter().map(|service| {
            let view = service.view();
            let names = view.clusters.iter().map(|(name, _)| name.to_string());
            let instances = view.slots.iter().map(|slot| {
                let key = slot.key(service.key());
                assert!(registry.find(&key).is_some() && !slot.is_gone(), "{key:?} is listed but can't be found");
                (key, Entry::new(unversioned(&slot.instance()), slot.last_beat_ms()))
            });
            let held = Service {
                settings: service.is_stored().then(|| (*service.settings()).clone()),
                clusters: names.map(|name| (name.clone(), settings_of(&service, &name))).collect(),
                instances: instances.collect(),
            };
            assert_eq!((view.slots.len(), view.clusters.len()), (held.instances.len(), held.clusters.len()), "twice");
            (service.key().clone(), held)
        });
        Self { services: services.collect() }
    }

    /// The rows that the registry wants to be stored.
    pub(crate) fn rows_of(registry: &Registry) -> BTreeMap<RowKey, Row> {
        let unversioned = |row| match row {
            Row::Instance(key, Some(instance)) => Row::Instance(key, Some(unversioned(&instance).into())),
            row => row,
        };
        let rows: Vec<_> = registry.rows().map(unversioned).collect();
        let keyed: BTreeMap<_, _> = rows.iter().map(|row| (RowKey::of(row), row.clone())).collect();
        assert_eq!(keyed.len(), rows.len(), "a row is listed twice");
        keyed
    }

    /// The rows that have to be stored according to the model.
    pub(crate) fn rows(&self) -> BTreeMap<RowKey, Row> {
        let mut rows = Vec::new();
        for (key, service) in &self.services {
            rows.extend(service.settings.iter().map(|s| Row::Service(key.clone(), Some(s.clone().into()))));
            for (name, settings) in &service.clusters {
                let key = ClusterKey { service: key.clone(), name: name.as_str().into() };
                rows.extend(settings.iter().map(|s| Row::Cluster(key.clone(), Some(s.clone().into()))));
            }
            let instances = service.instances.iter();
            rows.extend(instances.map(|(key, entry)| Row::Instance(key.clone(), Some(entry.instance.clone().into()))));
        }
        rows.into_iter().map(|row| (RowKey::of(&row), row)).collect()
    }

    pub(crate) fn service_count(&self) -> usize {
        self.services.len()
    }

    pub(crate) fn instance_count(&self) -> usize {
        self.services.values().map(|service| service.instances.len()).sum()
    }

    /// The time of the last beat of an instance. For an unknown instance, this is some time in the past.
    pub(crate) fn last_beat_ms(&self, key: &InstanceKey) -> u64 {
        self.services.get(&key.service).and_then(|s| s.instances.get(key)).map_or(500, |entry| entry.last_beat_ms)
    }

    /// Notes a beat. Returns whether the instance exists.
    pub(crate) fn beat(&mut self, key: &InstanceKey, now_ms: u64) -> bool {
        let Some(entry) = self.entry(key) else { return false };
        entry.last_beat_ms = now_ms;
        entry.is_given_up = false;
        true
    }

    /// Restarts the node. Everything that was only in memory is gone. The node hasn't received any beats yet, so every
    /// client gets the full time to send one. The health of the instances stays.
    pub(crate) fn restart(&mut self) {
        for service in self.services.values_mut() {
            let used: BTreeSet<_> = service.instances.keys().map(|key| key.cluster.to_string()).collect();
            service.clusters.retain(|name, settings| settings.is_some() || used.contains(name));
            for entry in service.instances.values_mut() {
                entry.last_beat_ms = 0;
                entry.is_given_up = entry.fell_silent && !entry.instance.healthy;
            }
        }
        self.services.retain(|_, service| service.settings.is_some() || !service.clusters.is_empty());
    }

    fn entry(&mut self, key: &InstanceKey) -> Option<&mut Entry> {
        self.services.get_mut(&key.service)?.instances.get_mut(key)
    }

    /// Carries out a command at the time `now_ms`, either completely or not at all.
    pub(crate) fn apply(&mut self, command: &Command, now_ms: u64) -> Answer {
        let before = self.clone();
        let answer = self.carry_out(command, now_ms);
        let mut entries = self.services.values().flat_map(|service| service.instances.values());
        if entries.all(|entry| fits(entry.instance.metadata.as_ref())) {
            return answer;
        }
        // One instance has become too large, so nothing of this command takes effect.
        *self = before;
        Answer::TooLarge
    }

    fn carry_out(&mut self, command: &Command, now_ms: u64) -> Answer {
        match command {
            Command::Register(key, instance) => self.register(key, instance, now_ms),
            Command::Deregister(key) => self.deregister(key),
            Command::Replace(key, instance, text) => self.replace(key, instance, text, now_ms),
            Command::Patch(address, patch) => self.patch(address, patch),
            Command::ChangeMetadata(service, scope, change) => self.change_metadata(service, scope, change),
            Command::SetHealth(address, healthy) => self.set_health(address, *healthy),
            Command::TurnHealthy(key) => {
                if let Some(entry) = self.entry(key).filter(|entry| !entry.instance.is_marked()) {
                    entry.instance.healthy = true;
                }
                Answer::Done
            }
            Command::TurnUnhealthy { key, last_beat_ms } => {
                if let Some(entry) = self.entry(key).filter(|entry| entry.is_silent_since(*last_beat_ms))
                    && std::mem::take(&mut entry.instance.healthy)
                    && key.ephemeral
                {
                    entry.is_given_up = true;
                    entry.fell_silent = true;
                }
                Answer::Done
            }
            Command::Expire { key, last_beat_ms } => {
                if self.entry(key).is_some_and(|entry| entry.is_silent_since(*last_beat_ms)) {
                    self.deregister(key);
                }
                Answer::Done
            }
            Command::CreateService(key, settings) => self.create_service(key, settings),
            Command::UpdateService(key, settings) => match self.services.get_mut(key) {
                Some(service) => {
                    service.settings = Some(settings.clone());
                    service.give_clusters_settings();
                    Answer::Done
                }
                None => Answer::Refused(Some(format!("service {} not found!", key.name))),
            },
            Command::If(expects, command) => {
                let [Expect::NoPersistent(key)] = expects.as_slice() else { panic!("the model lacks {expects:?}") };
                if self.services.get(key).is_some_and(|service| service.instances.keys().any(|key| !key.ephemeral)) {
                    Answer::Unmet(expects.clone())
                } else {
                    self.carry_out(command, now_ms)
                }
            }
            Command::DeleteService(key) => match self.services.remove(key) {
                Some(_) => Answer::Done,
                None => Answer::Input(format!("specified service not exist, serviceName : {}", key.name)),
            },
            Command::CleanService(key) => {
                self.services.retain(|known, service| known != key || !service.instances.is_empty());
                Answer::Done
            }
            Command::CleanClusters(key, names) => {
                if let Some(service) = self.services.get_mut(key) {
                    let used: BTreeSet<_> = service.instances.keys().map(|key| key.cluster.to_string()).collect();
                    service.clusters.retain(|name, settings| {
                        settings.is_some() || used.contains(name) || !names.contains(name.as_str())
                    });
                }
                Answer::Done
            }
            Command::UpdateCluster(key, settings) => self.update_cluster(key, settings),
            Command::CheckedHealth { key, healthy } => {
                let settings = self.services.get(&key.service).and_then(|s| s.clusters.get(&*key.cluster)?.clone());
                let is_checked = settings.unwrap_or_default().checker != HealthChecker::None;
                if let Some(entry) = self.entry(key).filter(|_| is_checked) {
                    entry.instance.healthy = *healthy;
                }
                Answer::Done
            }
            other => panic!("the model only knows commands about services: {other:?}"),
        }
    }

    fn register(&mut self, key: &InstanceKey, instance: &Instance, now_ms: u64) -> Answer {
        if !self.services.contains_key(&key.service)
            && let Some(fault) = service_name_fault(&key.service.name)
        {
            return fault;
        }
        let service = self.services.entry(key.service.clone()).or_default();
        if !key.ephemeral {
            service.settings.get_or_insert_default();
        }
        // A cluster with an illegal name is not created, but the service is.
        if let Some(fault) = cluster_name_fault(&key.cluster) {
            return fault;
        }
        service.clusters.entry(key.cluster.to_string()).or_default();
        let mut instance = instance.clone();
        let chosen_id = instance.id.take().filter(|_| !key.ephemeral);
        match service.instances.get(key).map(|entry| &entry.instance) {
            Some(known) => (instance.healthy, instance.id) = (known.healthy, known.id.clone()),
            None if wants_numbered_id(instance.metadata.as_ref()) => {
                instance.id = Some(service.free_id(key.ephemeral).into());
            }
            None => {}
        }
        instance.id = chosen_id.or(instance.id);
        let fell_silent = service.instances.get(key).is_some_and(|known| known.fell_silent);
        service.instances.insert(key.clone(), Entry { fell_silent, ..Entry::new(instance, now_ms) });
        Answer::Done
    }

    fn deregister(&mut self, key: &InstanceKey) -> Answer {
        let Some(service) = self.services.get_mut(&key.service) else { return Answer::Done };
        service.instances.remove(key);
        cluster_name_fault(&key.cluster).unwrap_or(Answer::Done)
    }

    fn replace(&mut self, key: &InstanceKey, instance: &Instance, text: &str, now_ms: u64) -> Answer {
        if let Some(Entry { instance: known, .. }) = self.entry(key).filter(|_| key.ephemeral) {
            known.weight = instance.weight;
            known.enabled = instance.enabled;
            known.metadata.clone_from(&instance.metadata);
            return Answer::Done;
        }
        let Some(service) = self.services.get(&key.service) else {
            let (namespace, name) = (&key.service.namespace, &key.service.name);
            let text = format!("service not found, namespace: {namespace}, service: {name}");
            return Answer::Refused(Some(text));
        };
        let mut known = service.instances.keys().filter(|known| known.ephemeral == key.ephemeral);
        if known.any(|known| known.ip == key.ip && (known.port == key.port || key.port == 0)) {
            self.register(key, instance, now_ms)
        } else {
            Answer::Refused(Some(format!("instance not exist: {text}")))
        }
    }

    fn patch(&mut self, address: &Address, patch: &Patch) -> Answer {
        let Some(entry) = self.services.get_mut(&address.service).and_then(|service| service.instance_at(address))
        else {
            return Answer::Input("instance not found".into());
        };
        patch.healthy.iter().for_each(|healthy| entry.set_health(*healthy));
        let instance = &mut entry.instance;
        patch.metadata.iter().for_each(|metadata| instance.metadata = metadata.clone());
        patch.app.iter().for_each(|app| instance.app = Some(app.clone()));
        patch.weight.iter().for_each(|weight| instance.weight = *weight);
        patch.enabled.iter().for_each(|enabled| instance.enabled = *enabled);
        Answer::Done
    }

    fn change_metadata(&mut self, service: &ServiceKey, scope: &Scope, change: &MetadataChange) -> Answer {
        let mut updated = BTreeSet::new();
        for (key, entry) in self.services.get_mut(service).into_iter().flat_map(|service| &mut service.instances) {
            let meant = match scope {
                Scope::All(ephemeral) => key.ephemeral == *ephemeral,
                Scope::Instances(keys) => keys.contains(key),
            };
            if !meant {
                continue;
            }
            let known = entry.instance.metadata.iter().flat_map(Metadata::iter);
            let mut pairs: BTreeMap<String, String> = known.map(|(k, v)| (k.into(), v.into())).collect();
            match change {
                MetadataChange::Merge(added) => pairs.extend(added.iter().map(|(k, v)| (k.into(), v.into()))),
                MetadataChange::Remove(gone) => pairs.retain(|k, _| gone.iter().all(|(gone, _)| gone != k)),
            }
            entry.instance.metadata = Some(pairs.into_iter().collect());
            updated.insert(key.clone());
        }
        Answer::Updated(updated)
    }

    fn set_health(&mut self, address: &Address, healthy: bool) -> Answer {
        let service = self.services.get_mut(&address.service);
        let Some(service) = service.filter(|s| s.clusters.contains_key(&*address.cluster)) else {
            return Answer::Refused(None);
        };
        let checker = service.clusters[&*address.cluster].clone().unwrap_or_default().checker;
        if checker != HealthChecker::None {
            let text = format!("health check is still working, service: {}", address.service.name);
            return Answer::Input(text);
        }
        if let Some(entry) = service.instance_at(address) {
            entry.set_health(healthy);
        }
        Answer::Done
    }

    fn create_service(&mut self, key: &ServiceKey, settings: &ServiceSettings) -> Answer {
        if self.services.contains_key(key) {
            return Answer::Input(format!("specified service already exists, serviceName : {}", key.name));
        }
        if let Some(fault) = service_name_fault(&key.name) {
            return fault;
        }
        let service = Service { settings: Some(settings.clone()), ..Service::default() };
        self.services.insert(key.clone(), service);
        Answer::Done
    }

    fn update_cluster(&mut self, key: &ClusterKey, settings: &ClusterSettings) -> Answer {
        let Some(service) = self.services.get_mut(&key.service) else {
            return Answer::Refused(Some(format!("service not found:{}", key.service.name)));
        };
        if let Some(fault) = cluster_name_fault(&key.name) {
            return fault;
        }
        service.settings.get_or_insert_default();
        service.give_clusters_settings();
        service.clusters.insert(key.name.to_string(), Some(settings.clone()));
        Answer::Done
    }
}

impl Service {
    /// Gives every cluster settings. Clusters are stored together with the settings of their service (section 1.4 of
    /// `spec/service-api.md`).
    fn give_clusters_settings(&mut self) {
        self.clusters.values_mut().for_each(|settings| {
            settings.get_or_insert_default();
        });
    }
}

fn settings_of(service: &nacre::internals::registry::Service, cluster: &str) -> Option<ClusterSettings> {
    service.cluster(cluster).expect("a listed cluster is found").settings.map(|settings| (*settings).clone())
}
