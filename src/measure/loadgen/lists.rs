//! Compares the instance lists of a server with the changes that the server acknowledged. For this purpose, it reads
//! the lists of all services that a test tool such as `nacre load` has registered.

use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::{Duration, Instant};

use serde::{Deserialize, Serialize};
use tokio::task::JoinSet;

use super::client::{Connection, Fault, Request, Session};
use super::fleet::{Fleet, RequestKind};
use super::fleet_connection::FleetConnection;
use super::workload::Expected;

/// Number of connections that read instance lists at the same time.
const READERS: u32 = 16;
/// Time after which an instance list is read again when it doesn't show all acknowledged changes yet.
const RETRY_INTERVAL: Duration = Duration::from_millis(100);
/// Maximum number of problems that a report describes one by one.
const MAX_EXAMPLES: usize = 10;

/// The server's answer to a request for the instances of a service. Fields that are not needed here are left out.
#[derive(Debug, Deserialize)]
pub(crate) struct InstanceList {
    /// The name of the service, with or without its group, such as `orders` or `DEFAULT_GROUP@@orders`.
    #[serde(default)]
    pub name: String,
    /// All instances of the service.
    pub hosts: Vec<Host>,
    /// Time in milliseconds after which a client should request the instance list again.
    #[serde(rename = "cacheMillis", default)]
    pub cache_millis: u64,
}

impl InstanceList {
    /// Reads the list in the content of a gRPC message. Returns `None` if there is none.
    pub(crate) fn from_grpc(content: &[u8]) -> Option<Self> {
        #[derive(Deserialize)]
        #[serde(rename_all = "camelCase")]
        struct Content {
            service_info: InstanceList,
        }
        serde_json::from_slice::<Content>(content).ok().map(|content| content.service_info)
    }
}

/// One instance in an instance list.
#[derive(Debug, Deserialize)]
pub(crate) struct Host {
    /// The IP address.
    pub ip: String,
    /// The port.
    pub port: u32,
    /// Whether the server considers the instance healthy.
    #[serde(default)]
    pub healthy: bool,
}

/// The instances that the server listed for one service. Instances that other clients registered are left out.
#[derive(Debug, Clone, Default)]
pub(crate) struct ListedInstances {
    /// The listed instances in ascending order. Each instance is identified by its number, counted from 0.
    pub numbers: Vec<u32>,
    /// Number of listed instances that the server showed as unhealthy.
    pub unhealthy: u32,
}

impl ListedInstances {
    /// Finds the instances of `fleet` in the list of a service.
    pub(crate) fn new(fleet: &Fleet, service: u32, list: &InstanceList) -> Self {
        let mut listed = Self::default();
        for host in &list.hosts {
            let Some(instance) = fleet.instance_at(service, &host.ip, host.port) else { continue };
            listed.numbers.push(instance);
            listed.unhealthy += u32::from(!host.healthy);
        }
        listed.numbers.sort_unstable();
        listed.numbers.dedup();
        listed
    }
}

/// The instance lists of several services. The key is the number of the service. An error is the reason why the list
/// could not be read.
pub(crate) type Lists = BTreeMap<u32, Result<ListedInstances, String>>;

/// Reads instance lists from the tested server, over gRPC or HTTP.
pub(crate) struct ListReader {
    session: Arc<Session>,
    fleet: Arc<Fleet>,
    /// The longest time for an HTTP request.
    timeout: Duration,
    /// The connection for gRPC. It is `None` if the tool uses HTTP.
    grpc: Option<FleetConnection>,
}

impl ListReader {
    /// Creates a reader without connecting it.
    pub(crate) fn new(session: &Arc<Session>, fleet: &Arc<Fleet>, timeout: Duration) -> Self {
        let grpc = session.server.uses_grpc.then(|| FleetConnection::new(session, fleet));
        Self { session: Arc::clone(session), fleet: Arc::clone(fleet), timeout, grpc }
    }

    /// Reads the instance lists of `services`.
    pub(crate) async fn read(&mut self, services: &[u32]) -> Lists {
        match &mut self.grpc {
            Some(connection) => read_over_grpc(connection, &self.fleet, services).await,
            None => read_over_http(&self.session, &self.fleet, services, self.timeout).await,
        }
    }
}

/// Reads instance lists one after the other. When the connection is lost, the remaining lists are skipped, because
/// waiting for each of them could take very long.
async fn read_over_grpc(connection: &mut FleetConnection, fleet: &Fleet, services: &[u32]) -> Lists {
    let (mut lists, mut lost) = (Lists::new(), None);
    for service in services {
        let list = match &lost {
            Some(fault) => Err(String::clone(fault)),
            None => match connection.send(RequestKind::List, *service).await {
                Ok(answer) => InstanceList::from_grpc(&answer)
                    .map(|answer| ListedInstances::new(fleet, *service, &answer))
                    .ok_or_else(|| "the answer is not a list".to_owned()),
                Err(fault) => Err(fault.to_string()),
            },
        };
        if !connection.is_open() {
            lost = list.as_ref().err().cloned();
        }
        lists.insert(*service, list);
    }
    lists
}

/// Reads instance lists over several connections. When a request times out, its connection skips its remaining lists,
/// because waiting for each of them could take very long.
async fn read_over_http(session: &Arc<Session>, fleet: &Arc<Fleet>, services: &[u32], timeout: Duration) -> Lists {
    let mut readers = JoinSet::new();
    for part in services.chunks(services.len().div_ceil(READERS as usize).max(1)) {
        let (mut connection, fleet, part) = (Connection::new(session, timeout), Arc::clone(fleet), part.to_vec());
        readers.spawn(async move {
            let (mut request, mut lists, mut is_stuck) = (Request::default(), Lists::new(), false);
            for service in part {
                fleet.write_request(RequestKind::List, service, &mut request);
                let answer = if is_stuck { Err(Fault::Timeout) } else { connection.send(&request).await };
                is_stuck |= answer == Err(Fault::Timeout);
                let list = match answer {
                    Ok(answer) if answer.status == 200 => serde_json::from_slice(answer.body)
                        .map(|list| ListedInstances::new(&fleet, service, &list))
                        .map_err(|_| "the answer is not a list".to_owned()),
                    Ok(answer) => Err(format!("status {}", answer.status)),
                    Err(fault) => Err(fault.to_string()),
                };
                lists.insert(service, list);
            }
            lists
        });
    }
    let mut lists = Lists::new();
    while let Some(Ok(part)) = readers.join_next().await {
        lists.extend(part);
    }
    lists
}

/// The differences between the instance lists of a server and the changes that the server acknowledged.
#[derive(Debug, Clone, PartialEq, Eq, Default, Serialize)]
pub(crate) struct Verification {
    /// Number of instances whose last acknowledged request was a registration.
    pub registered: u64,
    /// Number of registered instances that are missing in the list of their service.
    pub missing: u64,
    /// Number of instances whose last acknowledged request was a deregistration.
    pub deregistered: u64,
    /// Number of deregistered instances that are still in a list.
    pub undead: u64,
    /// Number of instances that are listed as unhealthy.
    pub unhealthy: u64,
    /// Number of instances whose state is unknown, because a request failed or got no answer.
    pub in_doubt: u64,
    /// Number of services whose instance list could not be read.
    pub unread: u64,
    /// Descriptions of the first few problems.
    pub examples: Vec<String>,
}

impl Verification {
    /// Returns whether all lists could be read and contain every acknowledged change.
    pub(crate) fn is_good(&self) -> bool {
        self.missing == 0 && self.undead == 0 && self.unread == 0
    }

    /// Adds the result of another verification.
    pub(crate) fn add(&mut self, other: Self) {
        self.registered += other.registered;
        self.missing += other.missing;
        self.deregistered += other.deregistered;
        self.undead += other.undead;
        self.unhealthy += other.unhealthy;
        self.in_doubt += other.in_doubt;
        self.unread += other.unread;
        self.examples.extend(other.examples);
        self.examples.truncate(MAX_EXAMPLES);
    }

    /// Describes missing instances and other differences in sentences for the report.
    pub(crate) fn sentences(&self) -> Vec<String> {
        let mut counts = format!(
            "{} instances are registered, {} of them are missing; {} are deregistered, {} of them are still listed",
            self.registered, self.missing, self.deregistered, self.undead
        );
        for (count, what) in [
            (self.in_doubt, "are in an unknown state after faults"),
            (self.unhealthy, "are shown as unhealthy"),
            (self.unread, "lists can't be read"),
        ] {
            if count > 0 {
                counts += &format!("; {count} {what}");
            }
        }
        [counts + "."].into_iter().chain(self.examples.iter().cloned()).collect()
    }

    fn problem(&mut self, text: String) {
        if self.examples.len() < MAX_EXAMPLES {
            self.examples.push(text);
        }
    }

    /// Counts the differences between the list of one service and the expected state of its instances.
    pub(crate) fn compare(
        &mut self,
        fleet: &Fleet,
        service: u32,
        list: &Result<ListedInstances, String>,
        expected: &[Expected],
    ) {
        let name = fleet.service_name(service);
        let listed = match list {
            Ok(listed) => listed,
            Err(why) => {
                self.unread += 1;
                return self.problem(format!("the list of {name} can't be read: {why}"));
            }
        };
        self.unhealthy += u64::from(listed.unhealthy);
        for instance in fleet.instances_of(service) {
            let is_listed = listed.numbers.binary_search(&instance).is_ok();
            match expected.get(instance as usize) {
                Some(Expected::Registered) if !is_listed => {
                    self.missing += 1;
                    self.problem(format!("missing: instance {instance} of {name}"));
                }
                Some(Expected::Deregistered) if is_listed => {
                    self.undead += 1;
                    self.problem(format!("still listed: instance {instance} of {name}"));
                }
                _ => {}
            }
        }
    }
}

/// Checks whether the server's instance lists contain all changes that the server acknowledged. Lists with differences
/// are read again for up to `patience`, because some servers show a change a little later than they acknowledge it.
pub(crate) async fn verify(
    session: &Arc<Session>,
    fleet: &Arc<Fleet>,
    expected: &[Expected],
    patience: Duration,
) -> Verification {
    const REQUEST_TIMEOUT: Duration = Duration::from_secs(30);
    let began = Instant::now();
    let count = |state| expected.iter().filter(|expected| **expected == state).count() as u64;
    let mut good = Verification {
        registered: count(Expected::Registered),
        deregistered: count(Expected::Deregistered),
        in_doubt: count(Expected::Unknown) + count(Expected::InDoubt),
        ..Verification::default()
    };
    let mut services: Vec<u32> = (0..fleet.services).collect();
    let mut reader = ListReader::new(session, fleet, REQUEST_TIMEOUT);
    loop {
        let lists = reader.read(&services).await;
        let (mut bad, mut retry) = (Verification::default(), Vec::new());
        for (service, list) in &lists {
            let mut found = Verification::default();
            found.compare(fleet, *service, list, expected);
            if found.is_good() {
                good.add(found);
            } else {
                bad.add(found);
                retry.push(*service);
            }
        }
        if retry.is_empty() || began.elapsed() >= patience {
            good.add(bad);
            return good;
        }
        services = retry;
        tokio::time::sleep(RETRY_INTERVAL).await;
    }
}

#[cfg(test)]
mod tests {
    use std::sync::atomic::{AtomicU32, Ordering};

    use super::*;
    use crate::measure::loadgen::client::fake::FakeServer;
    use crate::measure::loadgen::client::fake_grpc::FakeGrpcServer;

    fn fleet() -> Arc<Fleet> {
        Arc::new(Fleet::new(2, 6, "p", ("public", "G"), None))
    }

    fn list(instances: &[u32]) -> String {
        let host = |i: &u32| format!(r#"{{"ip":"10.0.0.{i}","port":8080,"healthy":true}}"#);
        format!(r#"{{"hosts":[{}]}}"#, instances.iter().map(host).collect::<Vec<_>>().join(","))
    }

    #[tokio::test]
    async fn a_missing_and_an_undead_instance_are_found() {
        // The server doesn't list instance 2, which is registered. It still lists the instances 3 and 5, which were
        // deregistered. Instance 4 is in doubt, so a list with it and a list without it are both correct.
        let server = FakeServer::start(|request| {
            FakeServer::ok(&if request.contains("p-00000") { list(&[0, 4]) } else { list(&[1, 3, 5]) })
        })
        .await;
        let session = server.session();
        let mut expected = [
            Expected::Registered,
            Expected::Registered,
            Expected::Registered,
            Expected::Deregistered,
            Expected::InDoubt,
            Expected::Deregistered,
        ];
        let found = verify(&session, &fleet(), &expected, Duration::ZERO).await;
        assert_eq!((found.registered, found.missing, found.deregistered, found.undead), (3, 1, 2, 2));
        assert_eq!((found.in_doubt, found.unread, found.is_good()), (1, 0, false));
        assert_eq!(found.examples[0], "missing: instance 2 of p-00000");

        expected = [Expected::Registered; 6];
        expected[2] = Expected::Deregistered;
        assert!(verify(&session, &fleet(), &expected, Duration::ZERO).await.is_good());
    }

    #[tokio::test]
    async fn lists_are_read_over_grpc_if_the_tool_uses_it() {
        let server = FakeGrpcServer::start(Vec::new(), |kind, content| {
            assert_eq!(kind, "ServiceQueryRequest");
            let name = content["serviceName"].as_str().unwrap();
            let hosts = if name == "p-00000" { list(&[0, 2, 4]) } else { list(&[1, 5]) };
            let mut service = serde_json::from_str::<serde_json::Value>(&hosts).unwrap();
            service["name"] = name.into();
            serde_json::json!({"resultCode": 200, "serviceInfo": service})
        })
        .await;
        let found = verify(&server.session(), &fleet(), &[Expected::Registered; 6], Duration::ZERO).await;
        assert_eq!((found.registered, found.missing, found.unread), (6, 1, 0));
        assert_eq!(found.examples, ["missing: instance 3 of p-00001"]);
    }

    #[tokio::test]
    async fn a_change_may_become_visible_a_little_later() {
        let requests = AtomicU32::new(0);
        let server = FakeServer::start(move |_| {
            let is_late = requests.fetch_add(1, Ordering::Relaxed) >= 4;
            FakeServer::ok(&list(if is_late { &[0, 1, 2, 3, 4, 5] } else { &[] }))
        })
        .await;
        let (session, expected) = (server.session(), [Expected::Registered; 6]);
        assert_eq!(verify(&session, &fleet(), &expected, Duration::ZERO).await.missing, 6);
        assert!(verify(&session, &fleet(), &expected, Duration::from_secs(20)).await.is_good());
    }

    #[tokio::test]
    async fn unread_lists_are_a_problem_of_their_own() {
        let server =
            FakeServer::start(|_| "HTTP/1.1 503 Service Unavailable\r\nContent-Length: 0\r\n\r\n".into()).await;
        let found = verify(&server.session(), &fleet(), &[Expected::Untouched; 6], Duration::ZERO).await;
        assert_eq!((found.unread, found.missing, found.is_good()), (2, 0, false));
        assert_eq!(found.examples[0], "the list of p-00000 can't be read: status 503");
    }
}
