//! A small network for three nodes, in which they can be cut off from each other in one or both directions.
//!
//! The test program starts itself again in a Linux network namespace with a bridge. Each node has its own namespace
//! behind this bridge. The test itself can always reach all nodes. To cut a connection, a node gets a wrong hardware
//! address for its peer. It then sends packets that nobody accepts, as on a real network.

use std::io::Read;
use std::net::Ipv4Addr;
use std::process::{Child, Command, Output, Stdio};
use std::thread;
use std::time::{Duration, Instant};

use super::trio::Trio;
use crate::abilities::skip;
use crate::population::say;
use crate::server::Server;
use crate::wait::wait_until;

/// The environment variable with the name of the scene that a test must run in the namespace.
const SCENE: &str = "SCENE_IN_OWN_NETWORK";
/// The time limit for a whole test. Afterwards, helper processes end by themselves.
const LIMIT: Duration = Duration::from_secs(300);
const NOBODY: &str = "02:00:00:00:0f:0f";

/// Runs a program. The error says why it has failed.
pub(super) fn output(program: &str, arguments: &[&str]) -> Result<Output, String> {
    let result = Command::new(program).args(arguments).stdin(Stdio::null()).output();
    let output = result.map_err(|error| format!("{program}: {error}"))?;
    let fault = String::from_utf8_lossy(&output.stderr).into_owned();
    if output.status.success() { Ok(output) } else { Err(format!("{program} {}: {fault}", arguments.join(" "))) }
}

fn is_root() -> bool {
    std::fs::metadata("/proc/self").is_ok_and(|own| std::os::unix::fs::MetadataExt::uid(&own) == 0)
}

/// The scene that this process must run, if it was started in a namespace.
pub(crate) fn scene() -> Option<String> {
    std::env::var(SCENE).ok()
}

/// Runs `test` once for each of `scenes`. All of them run at the same time, each in its own namespace. The name of the
/// test must be complete.
pub(crate) fn run(test: &str, scenes: &[&str]) {
    let user: &[&str] = if is_root() { &[] } else { &["--map-root-user"] };
    let set_up = "ip link set lo up && ip link add hub type bridge && ip link add port0 type veth peer name port9";
    let mut probe = vec!["--net", "--mount"];
    probe.extend(user);
    probe.extend(["sh", "-c", set_up]);
    if let Err(why) = output("unshare", &probe).and_then(|_| output("nsenter", &["--version"])) {
        return skip(test, &format!("no network of its own can be made: {}", why.trim()));
    }
    thread::scope(|scope| {
        for name in scenes {
            scope.spawn(move || run_one(test, name, user));
        }
    });
}

fn run_one(test: &str, name: &str, user: &[&str]) {
    let own = std::env::current_exe().expect("a path of this program");
    let mut command = Command::new("unshare");
    command.args(["--net", "--mount"]).args(user).arg(own).args(["--exact", test, "--nocapture"]).env(SCENE, name);
    command.stdin(Stdio::null()).stdout(Stdio::piped()).stderr(Stdio::inherit());
    let mut child = command.spawn().expect("unshare starts");
    let mut stdout = child.stdout.take().expect("its output");
    let reader = thread::spawn(move || {
        let mut text = String::new();
        stdout.read_to_string(&mut text).map(|_| text).unwrap_or_default()
    });
    let deadline = Instant::now() + LIMIT;
    let status = loop {
        if let Some(status) = child.try_wait().expect("a child to ask") {
            break Some(status);
        }
        if Instant::now() > deadline {
            child.kill().expect("a child to kill");
            child.wait().expect("it ends");
            break None;
        }
        thread::sleep(Duration::from_millis(20));
    };
    let text = reader.join().expect("the reader does not panic");
    assert!(
        status.is_some_and(|status| status.success()),
        "{name} in its own network: {status:?}
    {text}"
    );
    assert!(text.contains("1 passed"), "{test} did not run:\n{text}");
}

/// Three nodes in their own network namespaces.
pub(crate) struct Lan {
    pub(crate) trio: Trio,
    holders: Vec<Holder>,
}

struct Holder(Child);

impl Holder {
    fn new() -> Self {
        let seconds = LIMIT.as_secs().to_string();
        Self(Command::new("unshare").args(["--net", "sleep", &seconds]).spawn().expect("unshare starts"))
    }

    fn namespace(&self) -> String {
        format!("--net=/proc/{}/ns/net", self.0.id())
    }

    /// Runs the command `ip` in the namespace.
    fn ip(&self, arguments: &str) {
        let namespace = self.namespace();
        let words: Vec<&str> = [namespace.as_str(), "ip"].into_iter().chain(arguments.split(' ')).collect();
        output("nsenter", &words).unwrap_or_else(|why| panic!("{why}"));
    }
}

impl Drop for Holder {
    fn drop(&mut self) {
        // The process may have ended already.
        let _ = self.0.kill();
        let _ = self.0.wait();
    }
}

fn address(number: usize) -> Ipv4Addr {
    Ipv4Addr::new(10, 98, 0, u8::try_from(number + 1).expect("a few servers"))
}

fn ip(arguments: &str) {
    let words: Vec<&str> = arguments.split(' ').collect();
    output("ip", &words).unwrap_or_else(|why| panic!("{why}"));
}

impl Lan {
    /// Creates the bridge and the namespaces, and starts a node in each of them. All nodes can reach each other.
    pub(crate) fn start(properties: &str) -> Self {
        let Self { trio, holders } = Self::stopped(properties);
        Self { trio: trio.started(), holders }
    }

    /// Creates the network and the nodes without starting the nodes.
    pub(crate) fn stopped(properties: &str) -> Self {
        ip("link set lo up");
        ip("link add hub type bridge");
        ip("addr add 10.98.0.254/24 dev hub");
        ip("link set hub up");
        let mut holders = Vec::new();
        let servers = [0, 1, 2].map(|number| {
            let holder = Holder::new();
            holder.wait_apart();
            ip(&format!("link add port{number} type veth peer name eth0 netns {}", holder.0.id()));
            ip(&format!("link set port{number} master hub up"));
            holder.ip("link set lo up");
            holder.ip(&format!("addr add {}/24 dev eth0", address(number)));
            holder.ip("link set eth0 up");
            let mut server = Server::prepared(&[], &format!("nacre.auth.anonymous-from=10.98.0.0/24\n{properties}"));
            server.move_to(address(number), &["nsenter", &holder.namespace()]);
            holders.push(holder);
            server
        });
        Self { trio: Trio::of(servers), holders }
    }

    /// Kills a node and gives it a new address for its next start, as it happens when a pod is replaced. The old
    /// address is removed first, so that the peers don't notice that their connections were closed.
    pub(crate) fn give_new_address(&mut self, number: usize, address: Ipv4Addr) {
        let (server, holder) = (&mut self.trio.servers[number], &self.holders[number]);
        holder.ip(&format!("addr del {}/24 dev eth0", server.address().ip()));
        server.kill9();
        holder.ip(&format!("addr add {address}/24 dev eth0"));
        server.move_to(address, &["nsenter", &holder.namespace()]);
    }

    /// Stops all packets on these ways. Each way leads from one node to another, in this direction only.
    pub(crate) fn cut(&self, ways: &[(usize, usize)]) {
        for &(from, to) in ways {
            self.holders[from].ip(&format!("neigh replace {} lladdr {NOBODY} dev eth0 nud permanent", address(to)));
        }
    }

    /// Stops the requests of the peers to a node. Its own requests still get their answers.
    pub(crate) fn block_port(&self, node: usize) {
        let port = self.trio.addresses()[node].port();
        for holder in [1, 2].map(|step| &self.holders[(node + step) % 3]) {
            holder.ip(&format!("rule add to {} ipproto tcp dport {port} blackhole", address(node)));
        }
    }

    /// Limits the traffic to a node to this many kilobits per second. `None` removes the limit.
    pub(crate) fn limit_rate(&self, to: usize, kbit: Option<u32>) {
        let arguments = match kbit {
            Some(kbit) => format!("qdisc add dev port{to} root tbf rate {kbit}kbit burst 8kb latency 300ms"),
            None => format!("qdisc del dev port{to} root"),
        };
        output("tc", &arguments.split(' ').collect::<Vec<_>>()).unwrap_or_else(|why| panic!("{why}"));
    }

    /// Undoes [`cut`](Self::cut).
    pub(crate) fn reconnect(&self, ways: &[(usize, usize)]) {
        for &(from, to) in ways {
            self.holders[from].ip(&format!("neigh del {} dev eth0", address(to)));
        }
    }
}

impl Holder {
    /// Waits until the helper process is in its own namespace.
    fn wait_apart(&self) {
        let own = std::fs::read_link("/proc/self/ns/net").expect("a namespace");
        wait_until(Duration::from_secs(10), "a namespace of its own", || {
            let its = std::fs::read_link(format!("/proc/{}/ns/net", self.0.id())).map_err(|error| error.to_string())?;
            if its == own { Err("it is the same".to_owned()) } else { Ok(()) }
        });
    }
}

/// Returns all ways to and from one node.
pub(crate) fn ways_of(node: usize) -> Vec<(usize, usize)> {
    (0..3).filter(|other| *other != node).flat_map(|other| [(node, other), (other, node)]).collect()
}

/// Prints a line from a test in a namespace.
pub(crate) fn tell(text: &str) {
    say(&format!("cluster partition test: {text}"));
}
