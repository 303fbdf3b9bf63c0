//! Measures how the costs of Raft grow with the data that the members agree on.
//!
//! A run loads persistent instances with large metadata into three nodes, and then adds an empty fourth node. All
//! the while, another client registers ephemeral instances. A round has two runs, the second with ten times the data.
//!
//! The client also uses a second cluster that gets no data. Its latency shows how much comes from sharing one machine.

use std::net::SocketAddr;
use std::sync::Arc;
use std::sync::atomic::Ordering;
use std::time::{Duration, Instant};
use std::{fs, thread};

use nacre::internals::measure::median;

use crate::client::Client;
use crate::servers::{self, Server};
use crate::{Options, Result, loads};

/// Size of the metadata of one persistent instance. Only these bytes count as data.
const INSTANCE_BYTES: u64 = 16_000;
const SERVICE_SIZE: u64 = 10;
/// Ephemeral registrations per second in each cluster.
const RATE: f64 = 100.0;
/// Longest time for which a refused request is repeated.
const PATIENCE: Duration = Duration::from_secs(120);
const MIB: f64 = 1_048_576.0;

/// Repeats `attempt` until it succeeds.
fn insist(mut attempt: impl FnMut() -> Result<()>) -> Result<()> {
    let began = Instant::now();
    loop {
        match attempt() {
            Err(_) if began.elapsed() < PATIENCE => thread::sleep(Duration::from_millis(10)),
            result => return result,
        }
    }
}

fn submit(client: &mut Client, method: &str, path: &str, form: &str) -> Result<()> {
    let headers = [("Content-Type".to_owned(), "application/x-www-form-urlencoded".to_owned())];
    insist(|| match client.send(method, &format!("/nacos/v1/ns/{path}"), &headers, Some(form.as_bytes())) {
        Ok(answer) if answer.status == 200 => Ok(()),
        Ok(answer) => Err(format!("{path}: {} {}", answer.status, answer.text())),
        Err(error) => Err(format!("{path}: {error}")),
    })
}

/// Registers the persistent instances of so many services, one after the other.
fn load(address: SocketAddr, services: u64) -> Result<()> {
    let (mut client, mut random) = (Client::new(address), fastrand::Rng::with_seed(1));
    (0..services * SERVICE_SIZE).try_for_each(|number| {
        let (service, port) = (number / SERVICE_SIZE, number % SERVICE_SIZE + 1);
        let text: String = (0..INSTANCE_BYTES).map(|_| random.alphanumeric()).collect();
        let form = format!("serviceName=agreed-{service}&ip=127.0.0.1&port={port}&ephemeral=false&metadata=a%3D{text}");
        submit(&mut client, "POST", "instance", &form)
    })
}

/// Fails unless the node lists all instances of this service.
fn check(client: &mut Client, service: u64) -> Result<()> {
    let list = client.get(&format!("/nacos/v1/ns/instance/list?serviceName=agreed-{service}"));
    let listed = list.map_err(|error| format!("a list: {error}"))?.text().matches("\"port\"").count() as u64;
    if listed == SERVICE_SIZE { Ok(()) } else { Err(format!("service {service} has {listed} instances")) }
}

/// Registers ephemeral instances in the loaded and the idle cluster while `work` runs, and prints their latency.
/// Returns how long `work` took, and the p99 of the loaded cluster.
fn phase(
    name: &'static str,
    clusters: [SocketAddr; 2],
    work: impl FnOnce() -> Result<()> + Send,
) -> Result<(Duration, f64)> {
    let (began, stop) = (Instant::now(), &Arc::default());
    // The metadata differ each time, so every registration has to be stored.
    let step = move |client: &mut Client, number| {
        let form = format!("serviceName=probe-{}&ip=127.0.0.1&port=1&metadata={name}%3D{number}", number % 100);
        submit(client, "POST", "instance", &form)
    };
    thread::scope(|scope| {
        let probes = clusters.map(|at| scope.spawn(move || loads::repeat((Client::new(at), Some(RATE), stop), step)));
        let (worked, time) = (scope.spawn(work).join(), began.elapsed());
        stop.store(true, Ordering::Relaxed);
        worked.map_err(|_| format!("the phase {name} panicked"))??;
        let [loaded, idle] = probes.map(|probe| probe.join().map_err(|_| "a probe panicked")?);
        let ((_, loaded), (_, idle)) = (loaded?, idle?);
        println!("  {name}: {time:.1?}; ephemeral registrations: {loaded}\n    in the idle cluster: {idle}");
        Ok((time, loaded.total().latencies.summary().p99_ms))
    })
}

/// Reads one figure of each node from `/proc`, and divides it by `unit`. A missing figure is `NaN`.
fn figures(servers: &[Server], file: &str, name: &str, unit: f64) -> Vec<f64> {
    let read = |server: &Server| {
        let text = fs::read_to_string(format!("/proc/{}/{file}", server.pid())).ok()?;
        text.lines().find_map(|line| line.strip_prefix(name)?.split_whitespace().next()?.parse::<f64>().ok())
    };
    servers.iter().map(|server| read(server).unwrap_or(f64::NAN) / unit).collect()
}

/// The results of one run.
struct Costs {
    loading_s: f64,
    joining_s: f64,
    /// The bytes that a node has written for one byte of data: the mean of the four nodes, and the highest.
    written: [f64; 2],
    peak_mib: f64,
    /// The p99 of the ephemeral registrations during the load, divided by that of the quiet cluster.
    p99_factor: f64,
}

fn highest(figures: &[f64]) -> f64 {
    figures.iter().copied().fold(f64::NAN, f64::max)
}

/// Loads `bytes` bytes of persistent data into a new cluster, and then adds a fourth node.
fn run_with(bytes: u64, options: &Options) -> Result<Costs> {
    let services = bytes.div_ceil(INSTANCE_BYTES * SERVICE_SIZE);
    println!("{} MB of agreed data in {services} services", bytes as f64 / 1e6);
    let mut servers = servers::start(3);
    let address = servers.first().ok_or("no server")?.address();
    let idle = servers::start(3);
    let clusters = [address, idle.first().ok_or("no server")?.address()];
    submit(&mut Client::new(address), "PUT", "operator/switches?entry=check&value=false", "")?;
    let (_, quiet_p99) = phase("quiet", clusters, || {
        thread::sleep(options.writes * 2);
        Ok(())
    })?;
    let written_per_byte = |servers: &[Server]| figures(servers, "io", "write_bytes:", bytes as f64);
    let before = written_per_byte(&servers).into_iter().chain([0.0]);
    let (loading, load_p99) = phase("load", clusters, || load(address, services))?;
    let (joining, join_p99) = phase("join", clusters, || {
        let mut client = Client::new(servers::add(&mut servers));
        insist(|| check(&mut client, services - 1))
    })?;
    let [load_factor, join_factor] = [load_p99, join_p99].map(|p99| p99 / quiet_p99);
    println!("  p99 over its quiet value: load {load_factor:.1}, join {join_factor:.1}");
    let each: Vec<f64> = written_per_byte(&servers).iter().zip(before).map(|(now, before)| now - before).collect();
    let all: f64 = each.iter().sum();
    println!("  written by all nodes: {:.0} MB; by each for one byte of data: {each:.1?}", all * bytes as f64 / 1e6);
    let (peaks, goal) = (figures(&servers, "status", "VmHWM:", 1_024.0), 2.0 * bytes as f64 / MIB + 100.0);
    println!("  peak memory of each node: {peaks:.0?} MiB; twice the data plus 100 MiB is {goal:.0} MiB");
    let mut client = Client::new(servers.last().ok_or("no server")?.address());
    (0..services).try_for_each(|service| insist(|| check(&mut client, service)))?;
    Ok(Costs {
        loading_s: loading.as_secs_f64(),
        joining_s: joining.as_secs_f64(),
        written: [all / each.len() as f64, highest(&each)],
        peak_mib: highest(&peaks),
        p99_factor: load_factor,
    })
}

/// Runs all rounds and prints their medians. A quick test only has the smaller run.
pub(crate) fn measure(options: &Options) -> Result<()> {
    let sizes = [options.megabytes * 100_000, options.megabytes * 1_000_000];
    if options.smoke {
        return run_with(sizes[0], options).map(drop);
    }
    let round = |_| Ok([run_with(sizes[0], options)?, run_with(sizes[1], options)?]);
    let rounds: Vec<[Costs; 2]> = (0..options.rounds).map(round).collect::<Result<_>>()?;
    println!("medians of {} rounds, for {} MB and {} MB", rounds.len(), sizes[0] as f64 / 1e6, sizes[1] as f64 / 1e6);
    let print = |name: &str, figure: fn(&Costs) -> f64| {
        let small = median(rounds.iter().map(|[small, _]| figure(small)));
        println!("  {name}: {small:.1} and {:.1}", median(rounds.iter().map(|[_, large]| figure(large))));
    };
    print("seconds to load", |costs| costs.loading_s);
    print("seconds to join", |costs| costs.joining_s);
    print("bytes written for one byte of data, mean of the nodes", |costs| costs.written[0]);
    print("the same, highest node", |costs| costs.written[1]);
    print("peak memory of a node in MiB", |costs| costs.peak_mib);
    print("p99 during the load over its quiet value", |costs| costs.p99_factor);
    let factor = |figure: fn(&Costs) -> f64| median(rounds.iter().map(|[small, large]| figure(large) / figure(small)));
    let (time, bytes) = (factor(|costs| costs.loading_s + costs.joining_s), 10.0 * factor(|costs| costs.written[0]));
    println!("10 times the data take {time:.1} times as long and write {bytes:.1} times as much");
    Ok(())
}
