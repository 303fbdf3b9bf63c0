//! Tests of data that three nodes agree on with Raft: persistent instances, settings of services, switches and users.

mod checked;
mod failover;
mod first;
pub(super) mod history;
mod lost;
mod minority;
mod reshaped;
pub(super) mod writer;

use std::net::SocketAddr;
use std::time::Duration;

use super::trio::{Trio, group_of};
use crate::wait::wait_for_ok;

/// Empty services must not be removed during these tests.
pub(super) const PROPERTIES: &str = "nacos.naming.empty-service.auto-clean=false\n";
/// The nodes must agree on a leader within this time.
const LEADER_LIMIT: Duration = Duration::from_secs(20);

/// The address of the leader as the node at `asked` knows it.
pub(super) fn leader_of(asked: SocketAddr) -> Option<SocketAddr> {
    group_of(asked)?.0
}

/// Waits until the nodes `among` agree on a leader. Returns its number.
pub(super) fn leader(trio: &Trio, among: &[usize]) -> usize {
    let addresses = trio.addresses();
    wait_for_ok(LEADER_LIMIT, "one leader", || {
        let known: Vec<_> = among.iter().map(|number| leader_of(addresses[*number])).collect();
        let leader = known[0].and_then(|first| addresses.iter().position(|address| *address == first));
        let agreed = known.windows(2).all(|two| two[0] == two[1]);
        leader.filter(|leader| agreed && among.contains(leader)).ok_or_else(|| format!("{known:?}"))
    })
}

/// The median and the 99th percentile.
fn quantiles(mut times: Vec<Duration>) -> (Duration, Duration) {
    times.sort();
    let at = |percent: usize| times[(times.len() * percent).div_ceil(100).saturating_sub(1)];
    (at(50), at(99))
}
