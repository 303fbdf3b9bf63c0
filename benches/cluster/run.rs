//! Measures replication in a cluster: registering many instances, the costs while nothing changes, single changes, and
//! the recovery of a node that has lost its store.

use std::fs;
use std::thread;
use std::time::{Duration, Instant};

use nacre::internals::measure::{Latencies, LatencySummary, Until};

use crate::client::{Client, form};
use crate::figures::{Sample, ms};
use crate::servers::{self, Server};
use crate::wait::wait_until;
use crate::{Options, Result, loads};

/// Number of connections that register instances.
const LOADERS: usize = 16;
/// Longest time to wait until all nodes have the same instances.
const PATIENCE: Duration = Duration::from_secs(120);
/// Time between two changes, so that each change is replicated separately.
const PAUSE: Duration = Duration::from_millis(20);
/// The default interval at which the nodes of a cluster compare their data with each other.
const ROUND: Duration = Duration::from_secs(5);
/// A restarted node that has lost its store should have all instances again within this time.
const GOAL: Duration = Duration::from_secs(5);
const AGENT: &str = "Nacos-Java-Client:v1.4.2";

/// The number of services and of instances in each of them.
#[derive(Debug, Clone, Copy)]
pub(crate) struct Shape {
    pub(crate) services: u64,
    pub(crate) size: u64,
}

impl Shape {
    fn all(self) -> u64 {
        self.services * self.size
    }
}

/// Returns the request parameters that register instance `number`. The instance sends no heartbeats, so its metadata
/// asks the node to keep it for an hour.
fn pairs(shape: Shape, number: u64, version: u64) -> Vec<(&'static str, String)> {
    let (service, slot) = (number % shape.services, number / shape.services);
    let ip = format!("10.{}.{}.{}", slot >> 16 & 255, slot >> 8 & 255, slot & 255);
    let metadata = format!(
        r#"{{"preserved.heart.beat.timeout":"3600000","preserved.ip.delete.timeout":"3600000","version":"{version}"}}"#
    );
    vec![
        ("serviceName", format!("cluster-{service:05}")),
        ("ip", ip),
        ("port", "8080".to_owned()),
        ("metadata", metadata),
    ]
}

fn register(client: &mut Client, shape: Shape, number: u64, version: u64) -> Result<()> {
    let target = format!("/nacos/v1/ns/instance?{}", form(&pairs(shape, number, version)));
    let headers = [("User-Agent".to_owned(), AGENT.to_owned())];
    let answer = client.send("POST", &target, &headers, None).map_err(|error| format!("a registration: {error}"))?;
    if answer.status == 200 { Ok(()) } else { Err(format!("a registration: {} {}", answer.status, answer.text())) }
}

/// Returns the version in the metadata of an instance, or 0 when the node doesn't know the instance.
fn version(client: &mut Client, shape: Shape, number: u64) -> Result<u64> {
    let mut query = pairs(shape, number, 0);
    query.pop();
    let answer = client.get(&format!("/nacos/v1/ns/instance?{}", form(&query))).map_err(|error| error.to_string())?;
    let body: Option<serde_json::Value> = serde_json::from_slice(&answer.body).ok();
    let text = body.as_ref().and_then(|body| body.get("metadata")?.get("version")?.as_str());
    Ok(text.and_then(|text| text.parse().ok()).unwrap_or_default())
}

/// Returns the number of instances that a node has, or `None` when the node gives no valid answer.
fn count(server: &Server) -> Option<u64> {
    let answer = Client::new(server.address()).get("/nacos/v1/ns/operator/metrics").ok()?;
    serde_json::from_slice::<serde_json::Value>(&answer.body).ok()?.get("instanceCount")?.as_u64()
}

/// Waits until every node has `wanted` instances and returns how long that took.
fn wait_all(servers: &[Server], wanted: u64) -> Result<Duration> {
    let began = Instant::now();
    while !servers.iter().all(|server| count(server) == Some(wanted)) {
        if began.elapsed() > PATIENCE {
            let counts: Vec<_> = servers.iter().map(count).collect();
            return Err(format!("not all nodes have {wanted} instances: {counts:?}"));
        }
        thread::sleep(Duration::from_millis(5));
    }
    Ok(began.elapsed())
}

/// Runs all measurements with services of one size and prints the results.
pub(crate) fn measure(shape: Shape, options: &Options) -> Result<()> {
    let mut servers = servers::start(3);
    println!("## {} services of {} instances", shape.services, shape.size);
    fill(&servers, shape)?;
    let idle = rest(&servers, options)?;
    change(&servers, shape, options, &idle)?;
    lose_a_store(&mut servers, shape, options)
}

/// Registers all instances, spread over all nodes, and prints how fast that was.
fn fill(servers: &[Server], shape: Shape) -> Result<()> {
    let (before, query) = (Sample::take(servers)?, move |number| form(&pairs(shape, number, 1)));
    let stats = loads::register((servers, LOADERS), (0..shape.all(), Until::Done), query)?;
    let late = wait_all(servers, shape.all())?;
    let cost = Sample::take(servers)?.since(&before);
    let each = |sum: u64| sum as f64 / shape.all() as f64;
    println!(
        "- {:.0} registrations/s through all nodes; complete on all nodes {} after the last one; {:.0} bytes between members and {:.0} us of \
         processor time per instance",
        stats.per_second(shape.all()),
        ms(late),
        each(cost.bytes_of(&["change", "open", "repair"])),
        each(cost.cpu_us)
    );
    println!("  bytes by kind of call: {:?}", cost.bytes);
    Ok(())
}

/// Measures the costs of a cluster in which nothing changes.
fn rest(servers: &[Server], options: &Options) -> Result<Sample> {
    // Wait for two rounds of comparisons first, because the nodes may still exchange the last registrations.
    thread::sleep(if options.smoke { Duration::ZERO } else { 2 * ROUND });
    let before = Sample::take(servers)?;
    thread::sleep(Duration::from_secs(options.seconds));
    let idle = Sample::take(servers)?.since(&before);
    let rounds = options.seconds as f64 / ROUND.as_secs_f64();
    let fetched = idle.bytes_of(&["change", "open", "repair"]);
    println!(
        "- idle cluster, per comparison round of 5 s: {:.1} KiB between members, {:.1} ms of processor time; {fetched} \
         bytes of repairs in {rounds:.1} rounds",
        idle.bytes_of(&["compare"]) as f64 / 1024.0 / rounds,
        idle.cpu_us as f64 / 1e3 / rounds
    );
    if fetched > 0 && !options.smoke {
        println!("  the members repaired data although nothing had changed: {:?}", idle.calls);
    }
    Ok(idle)
}

/// Changes one instance after the other and waits each time until all nodes show the change.
fn change(servers: &[Server], shape: Shape, options: &Options, idle: &Sample) -> Result<()> {
    let mut clients: Vec<Client> = servers.iter().map(|server| Client::new(server.address())).collect();
    let mut times = Latencies::default();
    let (began, before) = (Instant::now(), Sample::take(servers)?);
    for change in 0..options.changes {
        let number = change * 7_919 % shape.all();
        let sent = Instant::now();
        let taker = clients.get_mut(change as usize % servers.len()).ok_or("no server")?;
        register(taker, shape, number, change + 2)?;
        for client in &mut clients {
            while version(client, shape, number)? != change + 2 {
                if sent.elapsed() > PATIENCE {
                    return Err(format!("change {change} does not arrive on all nodes"));
                }
                thread::sleep(Duration::from_millis(1));
            }
        }
        times.add(sent.elapsed());
        thread::sleep(PAUSE);
    }
    let took = began.elapsed();
    let cost = Sample::take(servers)?.since(&before);
    let LatencySummary { p50_ms, p90_ms, p99_ms, max_ms, .. } = times.summary();
    let idle_us = idle.cpu_us as f64 / options.seconds as f64 * took.as_secs_f64();
    let each = |sum: f64| sum / options.changes as f64;
    println!("- ms until all nodes show a change: p50 {p50_ms:.0}, p90 {p90_ms:.0}, p99 {p99_ms:.0}, max {max_ms:.0}");
    println!(
        "  each change costs {:.0} bytes of replication, {:.0} bytes of forwarding and repairs, and {:.2} ms of processor \
         time (including the polls of this program)",
        each(cost.bytes_of(&["change"]) as f64),
        each(cost.bytes_of(&["forward", "repair"]) as f64),
        each((cost.cpu_us as f64 - idle_us) / 1e3)
    );
    Ok(())
}

/// Removes the data of a node and measures how fast the node gets it back from its peers.
fn lose_a_store(servers: &mut [Server], shape: Shape, options: &Options) -> Result<()> {
    let lost = servers.get_mut(1).ok_or("no server")?;
    lost.kill9();
    fs::remove_dir_all(lost.home().join("data")).map_err(|error| format!("the data can't be removed: {error}"))?;
    let began = Instant::now();
    lost.spawn();
    let mut client = Client::new(lost.address());
    wait_until(PATIENCE, "a list", || match client.get("/nacos/v1/ns/instance/list?serviceName=nobody") {
        Ok(answer) if answer.status == 200 => Ok(()),
        other => Err(format!("{other:?}")),
    });
    let serves = began.elapsed();
    let first = count(lost);
    wait_all(servers, shape.all())?;
    let complete = began.elapsed();
    println!(
        "- a node that has lost its store serves clients {} after its start, with {} of {} instances; complete after {}",
        ms(serves),
        first.unwrap_or_default(),
        shape.all(),
        ms(complete)
    );
    if first != Some(shape.all()) {
        return Err("the node served clients before it had all instances".to_owned());
    }
    if complete > GOAL && !options.smoke {
        println!("  this is slower than the goal of {}", ms(GOAL));
    }
    Ok(())
}
