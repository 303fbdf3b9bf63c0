//! Asks the peers for their pulses, and records the results in [`Links`](crate::cluster::links::Links).

use std::collections::HashMap;
use std::sync::Arc;
use std::time::Duration;

use tokio::task::JoinHandle;
use tokio::time::{Instant, sleep};

use super::pool::Retry;
use super::{Bounds, Outgoing, Peers};
use crate::cluster::links::Link;
use crate::cluster::message::{Answer, CLUSTERLESS, FOREIGN, Failure, Request};
use crate::model::format;
use crate::model::member::{Member, State};
use crate::os::clock::wall_now_ms;
use crate::os::task::erased;
use crate::registry::PulseResult;

/// Where a member answers with its pulse.
pub(crate) const PATH: &str = "/v1/core/cluster/pulse";
/// The probe that answers strangers too.
pub(crate) const READINESS: &str = "/v1/console/health/readiness";
const PAUSE: Duration = Duration::from_secs(1);
/// The pause while one of the two members may be about to become ready.
const SHORT_PAUSE: Duration = Duration::from_millis(200);
const BOUNDS: Bounds =
    Bounds { connect: Duration::from_millis(1_500), total: Duration::from_millis(2_500), max_answer_bytes: 1 << 20 };
/// The HTTP status with which a member refuses a stranger.
const STRANGER: u16 = 403;

/// Learns the result of each request for a pulse, with the address of the peer.
type NotePulse = Arc<dyn Fn(&str, PulseResult) + Send + Sync>;

impl Peers {
    /// Watches the links to all peers. This function never returns.
    pub(crate) async fn watch_links(self: Arc<Self>, note: NotePulse) {
        let mut tasks: HashMap<String, JoinHandle<()>> = HashMap::new();
        loop {
            tasks.retain(|_, task| !task.is_finished());
            for address in self.members.others().iter().map(Member::address) {
                let watch = || tokio::spawn(erased(Arc::clone(&self).watch_link(address.clone(), note.clone())));
                tasks.entry(address.clone()).or_insert_with(watch);
            }
            sleep(PAUSE).await;
        }
    }

    async fn watch_link(self: Arc<Self>, address: String, note: NotePulse) {
        let (own, mut direct_at, mut is_logged) = (self.members.own().address(), Instant::now(), false);
        while let Some(member) = self.members.find(&address) {
            let link = match self.ask_link(&member).await {
                Ok(link) => link,
                Err(Failure::Refused) => Link::Absent,
                Err(Failure::Status(STRANGER, _)) => Link::Refuses { is_ready: self.is_ready(&address).await },
                Err(Failure::Status(status @ (FOREIGN | CLUSTERLESS), _)) => {
                    // The successor of this node doesn't know it until it has asked a member that stays.
                    let is_expected = !self.members.lists_itself() && !self.members.voters().contains(&address);
                    if !is_expected && !matches!(self.links.get(&address), Some(Link::Foreign { .. })) {
                        if status == FOREIGN {
                            tracing::error!(member = address, "the node at this address is not of this cluster");
                        } else {
                            tracing::warn!(member = address, "the node at this address is not of this cluster yet");
                        }
                    }
                    Link::Foreign { is_ready: self.is_ready(&address).await, has_cluster: status == FOREIGN }
                }
                Err(Failure::Status(..)) => Link::NoPulse,
                Err(Failure::Broken(_)) => Link::Silent,
            };
            let is_settling =
                link.pulse().is_some_and(|pulse| pulse.trouble.is_some() || !pulse.reaches.contains(&own));
            let pause = if is_settling || link == Link::Absent { SHORT_PAUSE } else { PAUSE };
            self.links.set(&address, Some(link));
            note(&address, self.links.result(&address, &own));
            // A member that has just died seems to be behind a detour until the others have noticed too.
            match self.links.detour(&address) {
                None => (direct_at, is_logged) = (Instant::now(), false),
                Some(through) if !is_logged && direct_at.elapsed() > BOUNDS.total * 3 => {
                    tracing::warn!(member = address, through, "a member can only be reached through another one");
                    is_logged = true;
                }
                Some(_) => {}
            }
            sleep(pause).await;
        }
        self.links.set(&address, None);
        note(&address, self.links.result(&address, &own));
    }

    /// Asks the readiness probe of a member, which answers strangers too.
    async fn is_ready(&self, address: &str) -> bool {
        let outgoing = Outgoing::get([&self.context, READINESS].concat(), BOUNDS);
        self.send(address, outgoing).await.is_ok_and(|answer| answer.is_good())
    }

    async fn ask_link(&self, member: &Member) -> Result<Link, Failure> {
        let address = member.address();
        if member.format_level() < format::FLOOR {
            if member.state == State::Up && member.is_nacos() {
                return Ok(Link::NoPulse);
            }
            // A Nacos node must only get requests that it knows.
            let Answer::Member(told) = self.call(&address, &Request::Own).await? else { return Ok(Link::NoPulse) };
            if told.is_outdated() != member.is_outdated() {
                self.members.note_report(&address, told.extend.clone(), wall_now_ms());
            }
            if told.format_level() < format::FLOOR {
                return Ok(if told.is_outdated() { Link::Outdated } else { Link::NoPulse });
            }
        }
        let outgoing = Outgoing::get([&self.context, PATH].concat(), BOUNDS);
        let answer = self.send_directly(&self.pool(&address), outgoing, Retry::Yes).await?;
        let pulse = serde_json::from_slice(&answer.body).ok().filter(|_| answer.is_good());
        pulse.map(Link::Answers).ok_or_else(|| Failure::Status(answer.status, answer.text()))
    }
}
