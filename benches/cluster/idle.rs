//! Measures the traffic of a cluster whose gRPC clients change nothing, first without instances and then with them.
//!
//! The figure is what the loopback interface carries, so it includes pulses, Raft and all headers, and the machine has
//! to be idle otherwise. Each instance has a service of its own, which gives the longest checksums.

use std::fs;
use std::time::Duration;

use tokio::time::{Instant, sleep};

use crate::grpc_client::Client;
use crate::servers::{self, Server};
use crate::{Options, Result};

/// After this time, the members have exchanged everything about the last change.
const SETTLING: Duration = Duration::from_secs(12);

/// Returns how many bytes the loopback interface has carried.
fn loopback_bytes() -> Result<u64> {
    let table = fs::read_to_string("/proc/net/dev").map_err(|error| error.to_string())?;
    let bytes = table.lines().find_map(|line| line.trim_start().strip_prefix("lo:")?.split_whitespace().next());
    bytes.and_then(|text| text.parse().ok()).ok_or_else(|| "there is no loopback interface".to_owned())
}

/// Returns the traffic in bytes per second.
async fn traffic(options: &Options) -> Result<f64> {
    let (settling, seconds) = if options.smoke { (Duration::ZERO, 1) } else { (SETTLING, options.seconds) };
    sleep(settling).await;
    let (began, before) = (Instant::now(), loopback_bytes()?);
    sleep(Duration::from_secs(seconds)).await;
    Ok((loopback_bytes()? - before) as f64 / began.elapsed().as_secs_f64())
}

pub(crate) fn measure(options: &Options) -> Result<()> {
    let mut servers: Vec<Server> = (0..3).map(|_| servers::stopped()).collect();
    let ports: Vec<u16> = servers.iter_mut().map(Server::enable_grpc).collect();
    servers::start_all(&mut servers);
    let runtime = tokio::runtime::Runtime::new().map_err(|error| error.to_string())?;
    runtime.block_on(async {
        let mut clients = Vec::new();
        for port in &ports {
            clients.push(Client::connect_lively(*port).await);
        }
        let without = traffic(options).await?;
        for (first, client) in (0..).zip(&mut clients) {
            for number in (first..options.idle_instances).step_by(ports.len()) {
                client.register(&format!("idle-{number:05}"), "10.0.0.1").await;
            }
        }
        let with = traffic(options).await?;
        println!("## {} idle instances of gRPC clients", options.idle_instances);
        println!(
            "- {:.1} kB/s, beside {:.1} kB/s without them: {:.2} times",
            with / 1e3,
            without / 1e3,
            with / without
        );
        Ok(())
    })
}
