//! Reads from the nodes of a cluster how much processor time and network traffic they have needed.

use std::collections::BTreeMap;
use std::time::Duration;

use nacre::internals::measure::cpu_us;

use crate::Result;
use crate::client::Client;
use crate::servers::Server;

/// The sums of the counters of all nodes at one moment.
#[derive(Debug, Clone, Default)]
pub(crate) struct Sample {
    /// Bytes that the nodes have sent to each other. The key is the type of the call, such as `change` or `compare`.
    pub(crate) bytes: BTreeMap<String, u64>,
    /// Number of calls between the nodes. The key is the type of the call, such as `change` or `compare`.
    pub(crate) calls: BTreeMap<String, u64>,
    /// Processor time of all nodes in microseconds.
    pub(crate) cpu_us: u64,
}

impl Sample {
    pub(crate) fn take(servers: &[Server]) -> Result<Self> {
        let mut sample = Self::default();
        for server in servers {
            sample.cpu_us += cpu_us(server.pid()).ok_or("the processor time is not available")?;
        }
        for server in servers {
            let page = Client::new(server.address()).get("/nacos/actuator/prometheus");
            let page = page.map_err(|error| format!("the metrics can't be read: {error}"))?.text();
            for line in page.lines() {
                let sums = if line.starts_with("nacre_cluster_calls_total{") {
                    &mut sample.calls
                } else if line.starts_with("nacre_cluster_sent_bytes_total{")
                    || line.starts_with("nacre_cluster_received_bytes_total{")
                {
                    &mut sample.bytes
                } else {
                    continue;
                };
                let kind = line.split('"').nth(1).unwrap_or_default().to_owned();
                let value = line.rsplit(' ').next().and_then(|value| value.parse::<f64>().ok());
                *sums.entry(kind).or_default() += value.ok_or_else(|| format!("this is not a metric: {line}"))? as u64;
            }
        }
        if sample.calls.is_empty() {
            return Err("the metrics don't contain the calls between members".to_owned());
        }
        Ok(sample)
    }

    /// Returns how much the counters have grown since the earlier sample `before`.
    pub(crate) fn since(&self, before: &Self) -> Self {
        let minus = |now: &BTreeMap<String, u64>, then: &BTreeMap<String, u64>| {
            let one =
                |(kind, count): (&String, &u64)| (kind.clone(), count - then.get(kind).copied().unwrap_or_default());
            now.iter().map(one).filter(|(_, count)| *count > 0).collect()
        };
        Self {
            bytes: minus(&self.bytes, &before.bytes),
            calls: minus(&self.calls, &before.calls),
            cpu_us: self.cpu_us - before.cpu_us,
        }
    }

    /// Returns the bytes of all calls of the given types, such as `change` or `compare`.
    pub(crate) fn bytes_of(&self, kinds: &[&str]) -> u64 {
        kinds.iter().filter_map(|kind| self.bytes.get(*kind)).sum()
    }
}

/// Formats a time in whole milliseconds.
pub(crate) fn ms(time: Duration) -> String {
    format!("{:.0} ms", time.as_secs_f64() * 1e3)
}
