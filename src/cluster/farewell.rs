//! Makes sure that the other members hear of a client's deregistration before it is acknowledged.
//!
//! A member that is cut off would otherwise be the only one to know, and the majority would list the instance until it
//! expires. A client library that gets an error tells another member.
//!
//! Only one such message to a peer is under way at a time. The deregistrations that arrive meanwhile share the next one.

use std::collections::HashMap;
use std::sync::Arc;
use std::time::Duration;

use parking_lot::Mutex;
use tokio::sync::mpsc::{UnboundedSender, unbounded_channel};
use tokio::time::{Instant, timeout, timeout_at};

use super::Cluster;
use super::message::{Failure, Request, Sync};
use crate::error::{Error, Result};
use crate::model::InstanceKey;
use crate::model::command::Facts;
use crate::model::fact::Stamp;

/// A member that has been silent for this long is not waited for. If it runs, it has dropped this node's clients by then.
const LOST: Duration = Duration::from_secs(180);
/// A request is answered this long after its arrival, because clients wait for 3 s.
const PATIENCE: Duration = Duration::from_millis(2_700);
/// The peers get at least this much time, even if the request has already taken long.
const LEAST_PATIENCE: Duration = Duration::from_millis(500);

/// The removed instances of a request, and the channel on which it learns of each peer that is not silent.
type Farewell = (Vec<InstanceKey>, UnboundedSender<()>);

/// The farewells that wait for the next message to each peer. A peer has an entry while a task sends to it.
#[derive(Default)]
pub(super) struct Farewells(Mutex<HashMap<String, Vec<Farewell>>>);

impl Cluster {
    /// Sends what this node knows about `keys` to all peers. The request has arrived at `stamp`. Fails if most members are
    /// silent, because they may form a majority that this node is cut off from. A member that doesn't run is not silent.
    pub(crate) async fn spread_farewell(self: &Arc<Self>, keys: &[InstanceKey], stamp: Option<Stamp>) -> Result<()> {
        let age_us = stamp.map_or(0, |stamp| self.commit.time().now_us().saturating_sub(stamp.time_us));
        let deadline = Instant::now() + PATIENCE.saturating_sub(Duration::from_micros(age_us)).max(LEAST_PATIENCE);
        let (others, (heard, mut answers), mut silent) = (self.members.others(), unbounded_channel(), 0);
        for to in others.iter().filter(|member| !member.is_nacos()).map(|member| member.address()) {
            let silence = self.peers.links.silence(&to);
            silent += usize::from(silence.is_none_or(|silence| silence < LOST));
            if silence.is_none() {
                self.queue_farewell(to, (keys.to_vec(), heard.clone()));
            }
        }
        drop(heard);
        while silent * 2 > others.len() + 1 {
            let why = "this node has removed the instance, but most members don't answer; tell another one too";
            timeout_at(deadline, answers.recv()).await.ok().flatten().ok_or_else(|| Error::Unavailable(why.into()))?;
            silent -= 1;
        }
        Ok(())
    }

    fn queue_farewell(self: &Arc<Self>, to: String, farewell: Farewell) {
        let mut queues = self.farewells.0.lock();
        if !queues.contains_key(&to) {
            tokio::spawn(Arc::clone(self).send_farewells(to.clone()));
        }
        queues.entry(to).or_default().push(farewell);
    }

    /// Takes the farewells that wait for the peer `to`. If there are none, its task has to end.
    fn take_farewells(&self, to: &str) -> Option<Vec<Farewell>> {
        let mut queues = self.farewells.0.lock();
        let waiting = queues.remove(to).filter(|waiting| !waiting.is_empty())?;
        queues.insert(to.to_owned(), Vec::new());
        Some(waiting)
    }

    async fn send_farewells(self: Arc<Self>, to: String) {
        while let Some(farewells) = self.take_farewells(&to) {
            let now = super::now(&self.clock, &self.commit);
            let known = farewells.iter().flat_map(|(keys, _)| keys).filter_map(|key| self.registry.known(key, now));
            let request = Request::Sync(Sync::Change(Facts { services: Vec::new(), instances: known.collect() }));
            // A peer that is too busy for this message gets the removals by the usual replication.
            if let Ok(Ok(_) | Err(Failure::Refused | Failure::Status(..))) =
                timeout(PATIENCE, self.exchange(&to, request)).await
            {
                // Sending fails if the request has its answer already.
                farewells.iter().for_each(|(_, heard)| heard.send(()).unwrap_or_default());
            }
        }
    }
}
