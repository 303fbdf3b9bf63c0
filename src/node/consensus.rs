//! Starts this node's part in the Raft group, and connects it to the rest of the node. This module sets the options of
//! Raft, sends its messages to other members, and publishes the state of the group.

use std::path::PathBuf;
use std::pin::Pin;
use std::result::Result;
use std::sync::Arc;
use std::sync::atomic::Ordering;
use std::time::Duration;

use bytes::Bytes;
use tokio::runtime::Handle;

use super::cluster::SharedState;
use crate::cluster::Cluster;
use crate::cluster::members::Members;
use crate::cluster::message::Failure;
use crate::cluster::peer::{Bounds, Outgoing, Peers};
use crate::commit::Commit;
use crate::consensus::{Consensus, FOLDER, GroupState, Options, Transport};
use crate::error::Error;
use crate::model::command::Command;
use crate::model::member::Member;
use crate::os::clock::wall_now_ms;
use crate::os::task::erased;
use crate::settings::{Config, RaftSettings};
use crate::store::RestoreReport;
use crate::store::datadir::origin::Origin;

/// Limits for sending one Raft message to another member. The sender often gives up earlier, because Raft has shorter
/// limits of its own.
const BOUNDS: Bounds =
    Bounds { connect: Duration::from_millis(500), total: Duration::from_secs(30), max_answer_bytes: 16 << 20 };
/// HTTP status of a successful answer.
const OK: u16 = 200;
/// The member list of the API also shows the state of the Raft group. The node updates that state at this interval.
const PUBLISH_INTERVAL: Duration = Duration::from_millis(500);
/// A write through Raft fails if the majority of the members hasn't stored it within this many milliseconds. If a long
/// election timeout is configured, the limit is higher.
const WRITE_TIMEOUT_MS: u64 = 5_000;

/// Starts this node's part in the Raft group. Returns `None` when the node runs alone and has never been in a group.
/// Must be called within the Tokio runtime and before the node accepts clients.
///
/// Some commands come from the node itself and not from a client, for example the removal of an empty service. After
/// the start, these commands go through Raft too if they change data that all members share.
///
/// # Errors
/// [`Error::Setup`] when the folder of the Raft log can't be used.
pub(super) async fn start(
    config: &Config,
    shared: &SharedState,
    restored: &RestoreReport,
    cluster: Option<&Arc<Cluster>>,
) -> Result<Option<Consensus>, Error> {
    let mut options = options(config.raft, config.data_dir.join(FOLDER));
    options.durability = config.store.durability;
    options.rows_may_be_missing = restored.damage.is_some();
    options.cluster = Origin::read(&config.data_dir).and_then(|origin| origin.cluster);
    options.is_restored = restored.restoration.is_some();
    let target = [&config.context_path, "/v1/core/raft"].concat();
    let transport = Arc::new(PeerTransport { peers: cluster.map(|cluster| cluster.peers().clone()), target });
    let SharedState { registry, members, commit, .. } = shared.clone();
    let (budget, apply) = (commit.budget().clone(), Arc::new(commit.clone()));
    let group = Consensus::start(budget, options, apply, registry, members, transport).await?;
    if let Some(group) = &group {
        route_own_commands(&commit, group, Handle::current());
    }
    Ok(group)
}

/// Waits for `wait_ms` milliseconds and then lets the node accept clients, even if it hasn't received the latest data
/// of the Raft group yet. When the majority of the members is down, a node can't receive them, but it can still serve
/// ephemeral instances.
pub(super) async fn serve_after(group: Consensus, members: Arc<Members>, wait_ms: u64) {
    // A new node may wait long until a member lists it, and only then learns that there is a group.
    while members.lacks_instances.load(Ordering::Acquire) {
        tokio::time::sleep(PUBLISH_INTERVAL / 10).await;
    }
    tokio::time::sleep(Duration::from_millis(wait_ms)).await;
    group.serve_anyway();
}

/// Sends Raft messages over the same HTTP connections as all other messages between members. `peers` is `None` when the
/// node runs alone.
struct PeerTransport {
    peers: Option<Arc<Peers>>,
    target: String,
}

impl Transport for PeerTransport {
    fn send(&self, to: &str, body: Bytes) -> Pin<Box<dyn Future<Output = Result<Bytes, Failure>> + Send>> {
        let (peers, to, target) = (self.peers.clone(), to.to_owned(), self.target.clone());
        Box::pin(async move {
            // Send the message only once. If a command were sent twice, the second one could fail because the first one
            // has already done the work.
            let peers = peers.ok_or(Failure::Refused)?;
            let answer = peers.send_once(&to, Outgoing::post(target, "application/json", body, BOUNDS)).await?;
            if answer.status == OK { Ok(answer.body) } else { Err(Failure::Status(answer.status, answer.text())) }
        })
    }
}

/// Writes the state of the Raft group into the member list, which the API shows, whenever the state has changed.
pub(super) async fn publish_state(group: Consensus, members: Arc<Members>) {
    let mut published = None;
    loop {
        if let Some(state) = group.state() {
            let text = meta_data(&state);
            if published.as_ref() != Some(&text) {
                members.set_raft_meta(text.clone(), wall_now_ms());
                published = Some(text);
            }
        }
        tokio::time::sleep(PUBLISH_INTERVAL).await;
    }
}

/// Derives the Raft options from the configured election timeout. The leader sends five heartbeats during one election
/// timeout, so a few lost messages don't cause an election.
fn options(settings: RaftSettings, dir: PathBuf) -> Options {
    let longest = settings.election_timeout_ms;
    Options {
        heartbeat_ms: longest / 5,
        election_ms: (longest / 2, longest),
        // A write may have to wait until a new leader has been elected.
        write_timeout_ms: WRITE_TIMEOUT_MS.max(longest * 3),
        snapshot_interval_ms: settings.snapshot_interval_s * 1_000,
        ..Options::new(dir)
    }
}

/// Some commands come from the node itself and not from a client, for example the removal of an empty service. This
/// function makes them go through Raft if they change data that all members share. This node carries out all other
/// commands alone.
fn route_own_commands(commit: &Commit, group: &Consensus, runtime: Handle) {
    let group = group.weak();
    commit.intercept_posts(Box::new(move |command: &Command| {
        // Once the group is gone, the node has stopped, and nothing may change any more.
        let Some(group) = group() else { return true };
        if !group.is_agreed(command) {
            return false;
        }
        let command = command.clone();
        runtime.spawn(erased(async move {
            if let Err(error) = group.run(command).await {
                tracing::debug!(%error, "the Raft group refused a command of this node; it will be repeated");
            }
        }));
        true
    }));
}

/// Returns the JSON of the field `raftMetaData` in the member list (`spec/members.md` 2). Like Nacos, it names each
/// node by its Raft address, which has another port than its HTTP address.
pub(super) fn meta_data(state: &GroupState) -> String {
    let leader = state.leader.as_deref().map(raft_address);
    let group = serde_json::json!({
        "leader": leader.unwrap_or_default(),
        "raftGroupMember": state.voters.iter().map(|address| raft_address(address)).collect::<Vec<_>>(),
        "term": state.term,
    });
    serde_json::json!({ "metaDataMap": { crate::consensus::GROUP: group } }).to_string()
}

fn raft_address(address: &str) -> String {
    Member::at(address).map_or_else(|| address.to_owned(), |member| format!("{}:{}", member.ip, member.raft_port()))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn times_follow_the_properties() {
        let settings = RaftSettings { election_timeout_ms: 5_000, snapshot_interval_s: 60 };
        let options = options(settings, PathBuf::new());
        assert_eq!((options.heartbeat_ms, options.election_ms), (1_000, (2_500, 5_000)));
        assert_eq!((options.write_timeout_ms, options.snapshot_interval_ms), (15_000, 60_000));
    }

    #[test]
    fn meta_data_have_the_addresses_of_the_reference() {
        let state = GroupState {
            leader: Some("127.0.0.1:18311".into()),
            term: 1,
            voters: vec!["127.0.0.1:18301".into(), "127.0.0.1:18311".into(), "[::1]:18321".into()],
            is_leader: false,
            last_entry: None,
            applied: None,
            snapshot: None,
        };
        assert_eq!(
            meta_data(&state),
            "{\"metaDataMap\":{\"naming_persistent_service\":{\"leader\":\"127.0.0.1:17311\",\
             \"raftGroupMember\":[\"127.0.0.1:17301\",\"127.0.0.1:17311\",\"[::1]:17321\"],\"term\":1}}}"
        );
    }
}
