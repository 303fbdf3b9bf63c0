//! Three nodes that form a cluster through conf/cluster.conf.

use std::net::{Ipv4Addr, SocketAddr};
use std::thread;
use std::time::Duration;

use nacre::internals::cluster::hash;
use serde_json::Value;

use crate::client::Client;
use crate::server::{Server, name_members, settled};

/// An address at which the peers can't reach a node.
const HIDDEN: Ipv4Addr = Ipv4Addr::new(127, 0, 0, 2);

/// Three nodes, sorted by their addresses as text. The number of a node is therefore also its number in the calculation
/// of owners.
pub(crate) struct Trio {
    pub(crate) servers: [Server; 3],
}

/// The content of conf/cluster.conf.
pub(crate) fn conf(addresses: &[SocketAddr]) -> String {
    addresses.iter().map(|address| format!("{address}\n")).collect()
}

/// Returns the data in the answer at a path below `/v1/core/cluster`, or `None` if the node gives no such answer.
fn cluster_data(server: SocketAddr, path: &str) -> Option<Value> {
    let answer = Client::new(server).get(&format!("/nacos/v1/core/cluster/{path}")).ok()?;
    serde_json::from_slice::<Value>(&answer.body).ok()?.get("data").cloned()
}

/// The addresses and states of all members as this node sees them.
pub(crate) fn states(server: SocketAddr) -> Option<Vec<(String, String)>> {
    let nodes = cluster_data(server, "nodes")?;
    let word = |value: &Value| value.as_str().unwrap_or_default().to_owned();
    Some(nodes.as_array()?.iter().map(|node| (word(&node["address"]), word(&node["state"]))).collect())
}

/// The members that this node regards as healthy.
pub(crate) fn healthy(server: SocketAddr) -> Option<Vec<String>> {
    let mut healthy: Vec<String> = serde_json::from_value(cluster_data(server, "simple/nodes")?).ok()?;
    healthy.sort();
    Some(healthy)
}

/// The leader and the voters, sorted by address, as the node at `asked` knows them.
pub(super) fn group_of(asked: SocketAddr) -> Option<(Option<SocketAddr>, Vec<SocketAddr>)> {
    let nodes = cluster_data(asked, "nodes")?;
    let own = nodes.as_array()?.iter().find(|node| node["address"] == asked.to_string())?;
    let group = &own["extendInfo"]["raftMetaData"]["metaDataMap"]["naming_persistent_service"];
    // These addresses contain the port that Nacos uses for Raft.
    let address = |node: &Value| {
        let node: SocketAddr = node.as_str()?.parse().ok()?;
        Some(SocketAddr::new(node.ip(), node.port() + 1_000))
    };
    let mut voters: Vec<SocketAddr> = group["raftGroupMember"].as_array()?.iter().filter_map(address).collect();
    voters.sort_by_key(SocketAddr::to_string);
    Some((address(&group["leader"]), voters))
}

/// Whether the node answers clients.
pub(crate) fn serves(server: SocketAddr) -> bool {
    let answer = Client::new(server).get("/nacos/v1/ns/instance/list?serviceName=nobody");
    answer.is_ok_and(|answer| answer.status == 200)
}

/// Finds the name of a service that is owned by member `place` of `count` while all members are up.
pub(crate) fn owned_by(place: usize, count: usize, hint: &str) -> String {
    let name = |number: u32| format!("{hint}-{number}");
    let owner = |name: &String| hash(&format!("DEFAULT_GROUP@@{name}")) as usize % count;
    (0..).map(name).find(|name| owner(name) == place).expect("every member owns something")
}

impl Trio {
    /// Starts three nodes on the loopback interface, and waits as [`started`](Self::started) does.
    pub(crate) fn start(properties: &str) -> Self {
        Self::stopped(properties).started()
    }

    /// Creates three nodes without starting them.
    pub(crate) fn stopped(properties: &str) -> Self {
        Self::of([(); 3].map(|()| Server::prepared(&[], properties)))
    }

    /// Makes members of three nodes that don't run.
    pub(crate) fn of(mut servers: [Server; 3]) -> Self {
        servers.sort_by_key(|server| server.address().to_string());
        let trio = Self { servers };
        trio.name_all();
        trio
    }

    /// Writes the addresses of all three nodes to the cluster.conf of each.
    fn name_all(&self) {
        let addresses = self.addresses();
        self.servers.iter().for_each(|server| name_members(server, &addresses));
    }

    /// Gives all nodes new addresses and new member lists. None of them may be running.
    pub(crate) fn move_all(&mut self) {
        self.servers.iter_mut().for_each(Server::take_new_port);
        self.servers.sort_by_key(|server| server.address().to_string());
        self.name_all();
    }

    /// Starts all nodes and waits until the cluster is [`settled`].
    pub(crate) fn started(mut self) -> Self {
        self.start_again(&[0, 1, 2]);
        self
    }

    pub(crate) fn addresses(&self) -> [SocketAddr; 3] {
        self.servers.each_ref().map(Server::address)
    }

    /// From its next start on, this node listens at another address than its peers know. They can't connect to it, but
    /// it can still send to them. A test must first ask `lacks_loopback_network`.
    pub(crate) fn hide(&mut self, number: usize) {
        self.servers[number].move_to(HIDDEN, &[]);
    }

    /// Undoes [`hide`](Self::hide) for the next start.
    pub(crate) fn show(&mut self, number: usize) {
        self.servers[number].move_to(Ipv4Addr::LOCALHOST, &[]);
    }

    /// Kills these nodes at the same moment with SIGKILL.
    pub(crate) fn kill9(&mut self, numbers: &[usize]) {
        thread::scope(|scope| {
            for (number, server) in self.servers.iter_mut().enumerate() {
                if numbers.contains(&number) {
                    scope.spawn(|| server.kill9());
                }
            }
        });
    }

    /// Starts these nodes together and waits until each of them is ready.
    pub(crate) fn restart(&mut self, numbers: &[usize]) {
        numbers.iter().for_each(|number| self.servers[*number].spawn());
        for number in numbers {
            self.servers[*number].wait_ready().unwrap_or_else(|reason| panic!("{reason}"));
        }
    }

    /// Starts these nodes and waits until the cluster is [`settled`].
    pub(crate) fn start_again(&mut self, numbers: &[usize]) {
        self.restart(numbers);
        self.settled();
    }

    /// Waits until the cluster is [`settled`]. Returns how long that took.
    pub(crate) fn settled(&self) -> Duration {
        settled(&self.addresses())
    }
}
