//! The use cases of a *kit*: the program, usually a test, that has started a node with `--owned`.
//!
//! The kit has the node's folder, so it needs no login. Its calls come through a pipe and not through a port, which
//! lets them work during every [fault](crate::model::fault).

pub(crate) mod delivery;
pub(crate) mod recovery;

use std::collections::{BTreeMap, BTreeSet};
use std::net::{IpAddr, Ipv4Addr};

use serde::{Deserialize, Serialize};

use super::configurations::publish::{self, Publication, Publisher};
use super::instances::{self, Dialect, Request, lists};
use super::survey::{self, Question};
use super::{Admitted, App};
use crate::error::{Error, Result};
use crate::model::command::{Command, Patch};
use crate::model::configuration::{Condition, Key, Kind};
use crate::model::lifetime::Lifetime;
use crate::model::plural::counted;
use crate::model::tie::{Subject, full_name};
use crate::model::{
    DEFAULT_CLUSTER, DEFAULT_GROUP, DEFAULT_NAMESPACE, GROUP_SEPARATOR, InstanceKey, Metadata, ServiceKey,
};

/// The journal and the history show this user for the kit's changes.
const AUTHOR: &str = "nacre --owned";
const ADDRESS: IpAddr = IpAddr::V4(Ipv4Addr::LOCALHOST);
/// An error names at most this many instances or services.
const MAX_NAMED: usize = 10;

/// A configuration that the kit publishes.
#[derive(Deserialize)]
#[serde(rename_all = "camelCase", deny_unknown_fields)]
pub(crate) struct Text {
    data_id: String,
    content: String,
    group: Option<String>,
    namespace: Option<String>,
    /// Without it, the ending of `data_id` decides.
    r#type: Option<Kind>,
}

/// An instance that the kit registers or removes.
#[derive(Deserialize)]
#[serde(deny_unknown_fields)]
pub(crate) struct Given {
    service: String,
    group: Option<String>,
    namespace: Option<String>,
    cluster: Option<String>,
    ip: String,
    port: u16,
    weight: Option<f64>,
    metadata: Option<BTreeMap<String, String>>,
}

/// A service that the kit asks about, and what it expects of that.
#[derive(Deserialize)]
#[serde(deny_unknown_fields)]
pub(crate) struct Asked {
    service: String,
    group: Option<String>,
    namespace: Option<String>,
    /// The exact number of instances that are healthy and enabled.
    count: Option<usize>,
    /// The least number of subscribers in the whole cluster.
    subscribers: Option<usize>,
}

/// A configuration whose listeners the kit expects.
#[derive(Deserialize)]
#[serde(rename_all = "camelCase", deny_unknown_fields)]
pub(crate) struct Listened {
    data_id: String,
    group: Option<String>,
    namespace: Option<String>,
    /// The least number of listeners in the whole cluster. The default is 1.
    count: Option<usize>,
}

/// An instance as the kit sees it.
#[derive(Serialize)]
pub(crate) struct Found {
    ip: String,
    port: i64,
    cluster: String,
    weight: f64,
    healthy: bool,
    enabled: bool,
    ephemeral: bool,
    metadata: BTreeMap<String, String>,
}

fn admitted() -> Admitted {
    Admitted::of_node(AUTHOR).at(ADDRESS)
}

fn given_or<'a>(name: &'a Option<String>, usual: &'a str) -> &'a str {
    name.as_deref().filter(|name| !name.is_empty()).unwrap_or(usual)
}

fn service_key(namespace: &Option<String>, group: &Option<String>, name: &str) -> Result<ServiceKey> {
    if name.trim().is_empty() {
        return Err(Error::Input("the name of the service is empty".into()));
    }
    let grouped = match group {
        None if name.contains(GROUP_SEPARATOR) => name.to_owned(),
        _ => [given_or(group, DEFAULT_GROUP), name].join(GROUP_SEPARATOR),
    };
    Ok(ServiceKey::new(given_or(namespace, DEFAULT_NAMESPACE), &grouped))
}

fn configuration_key(namespace: &Option<String>, group: &Option<String>, data_id: &str) -> Result<Key> {
    Ok(Key::new(given_or(namespace, ""), given_or(group, DEFAULT_GROUP), data_id)?)
}

pub(crate) async fn publish(app: &App, text: Text) -> Result<()> {
    let key = configuration_key(&text.namespace, &text.group, &text.data_id)?;
    let kind = text.r#type.unwrap_or_else(|| Kind::of_file(&text.data_id));
    let by = Publisher {
        admitted: admitted(),
        peer: ADDRESS,
        address: ADDRESS,
        named_user: Some(AUTHOR.into()),
        checks: publish::Checks::All,
        goes_back: false,
        seen: None,
    };
    let publication = Publication { key, text: text.content, kind, details: Metadata::default() };
    publish::publish(app, &by, publication, Condition::Overwrite).await
}

impl Given {
    fn request(self) -> Result<Request> {
        let key = InstanceKey {
            service: service_key(&self.namespace, &self.group, &self.service)?,
            cluster: given_or(&self.cluster, DEFAULT_CLUSTER).into(),
            ip: self.ip.as_str().into(),
            port: self.port.into(),
            ephemeral: true,
        };
        let metadata = self.metadata.iter().flatten().map(|(name, value)| (&**name, &**value)).collect();
        let named = Patch { weight: self.weight, metadata: Some(Some(metadata)), ..Patch::default() };
        Ok(Request::new(key, Dialect::Nacos2).naming(named))
    }
}

/// Registers an ephemeral instance that needs no beats. It stands for a living provider, however long the test takes.
pub(crate) async fn register(app: &App, given: Given) -> Result<()> {
    let mut command = given.request()?.of_library().registration(&app.registry, app.commit.time().node())?;
    if let Command::Register(_, instance) = &mut command {
        instance.lifetime = Lifetime::Unlimited;
    }
    super::change(app, &admitted(), command).await.map(drop)
}

pub(crate) async fn deregister(app: &App, given: Given) -> Result<()> {
    instances::deregister(app, &admitted(), Request { names_kind: false, ..given.request()? }).await
}

impl Asked {
    fn key(&self) -> Result<ServiceKey> {
        service_key(&self.namespace, &self.group, &self.service)
    }
}

/// Returns all instances of a service in the order of their addresses.
pub(crate) fn instances(app: &App, asked: &Asked) -> Result<Vec<Found>> {
    Ok(instances_of(app, &asked.key()?))
}

fn instances_of(app: &App, key: &ServiceKey) -> Vec<Found> {
    let mut found = Vec::new();
    for (slot, instance) in app.registry.find_service(key).iter().flat_map(|service| lists::list(service, "")) {
        let InstanceKey { cluster, ip, port, ephemeral, .. } = slot.key(key);
        let pairs = instance.metadata.iter().flat_map(Metadata::iter);
        found.push(Found {
            ip: ip.to_string(),
            port: port.into(),
            cluster: cluster.to_string(),
            weight: instance.weight,
            healthy: instance.healthy,
            enabled: instance.enabled,
            ephemeral,
            metadata: pairs.map(|(name, value)| (name.to_owned(), value.to_owned())).collect(),
        });
    }
    found.sort_by(|a, b| (&a.ip, a.port, &a.cluster).cmp(&(&b.ip, b.port, &b.cluster)));
    found
}

/// Returns the instances that are healthy and enabled, if the service is as expected. Otherwise the error says what is
/// there instead.
pub(crate) async fn expect(app: &App, asked: &Asked) -> Result<Vec<Found>> {
    let (key, mut found) = (asked.key()?, instances(app, asked)?);
    let usable = found.iter().filter(|one| one.is_usable()).count();
    if let Some(count) = asked.count.filter(|count| *count != usable) {
        let instead = if found.is_empty() { other_services(app, &key) } else { listed(found.iter().map(Found::named)) };
        return Err(Error::Refused(format!(
            "{} has {}, not {count}: {instead}",
            named(&key),
            counted(usable, "usable instance")
        )));
    }
    if let Some(wanted @ 1..) = asked.subscribers {
        let there = survey::ask_peers(app, Question::Subscribers(key.clone())).await.join(app).subscribers.len();
        if there < wanted {
            return Err(Error::Refused(format!("{} has {}, not {wanted}", named(&key), counted(there, "subscriber"))));
        }
    }
    found.retain(Found::is_usable);
    Ok(found)
}

/// Fails unless a configuration has enough listeners. The error names what else the clients of this node listen to.
pub(crate) async fn expect_listeners(app: &App, asked: &Listened) -> Result<()> {
    let key = configuration_key(&asked.namespace, &asked.group, &asked.data_id)?;
    let wanted = asked.count.unwrap_or(1);
    let there = survey::ask_peers(app, Question::Listeners(key.clone())).await.join(app).listeners.len();
    if there >= wanted {
        return Ok(());
    }
    let mut others: BTreeSet<_> = recovery::ties(app).into_iter().map(|tie| tie.subject).collect();
    others.retain(|subject| subject.is_listener() && *subject != Subject::listener(&key));
    let name = full_name(key.namespace(), key.group(), key.data_id());
    let mut reason = format!("{name} has {}, not {wanted}", counted(there, "listener"));
    if !others.is_empty() {
        reason += &format!("; there is {}", listed(others.iter().map(Subject::to_string)));
    }
    Err(Error::Refused(reason))
}

impl Found {
    fn is_usable(&self) -> bool {
        self.enabled && self.healthy
    }

    fn lack(&self) -> &'static str {
        match (self.enabled, self.healthy) {
            (false, _) => " (disabled)",
            (true, false) => " (unhealthy)",
            (true, true) => "",
        }
    }

    fn named(&self) -> String {
        format!("{}:{}{}", self.ip, self.port, self.lack())
    }
}

/// Names the services that have instances. Those come first that only differ from `key` in group, namespace or case.
fn other_services(app: &App, key: &ServiceKey) -> String {
    let mut services = app.registry.services();
    services.retain(|service| !service.is_empty());
    services
        .sort_by_cached_key(|one| (!one.key().plain_name().eq_ignore_ascii_case(key.plain_name()), named(one.key())));
    if services.is_empty() {
        return "no service has an instance".into();
    }
    format!("the services with instances are {}", listed(services.iter().map(|service| named(service.key()))))
}

fn named(key: &ServiceKey) -> String {
    full_name(&key.namespace, key.group(), key.plain_name())
}

fn listed(names: impl ExactSizeIterator<Item = String>) -> String {
    let more = (names.len() > MAX_NAMED).then(|| format!("and {} more", names.len() - MAX_NAMED));
    names.take(MAX_NAMED).chain(more).collect::<Vec<_>>().join(", ")
}

/// Returns when the journal's files have all changes up to now.
pub(crate) async fn flush_journal(app: &App) -> Result<()> {
    app.journal.ask(|_| Ok(())).await
}
