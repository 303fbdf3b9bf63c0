//! Sends Raft messages to other members of the cluster.
//!
//! openraft identifies each member by a number. It also stores an address for each member, but a member may get a new
//! address. So this module remembers at which address each member was last seen, and sends messages there.
//!
//! openraft waits only one heartbeat interval for the answer to an append, and then repeats it. A slow link or disk needs
//! longer. So a message with entries is sent by a task of its own, and a repeated append waits for the same task.

use std::collections::BTreeMap;
use std::pin::Pin;
use std::sync::Arc;
use std::time::Duration;

use bytes::Bytes;
use openraft::error::{InstallSnapshotError, NetworkError, RPCError, RaftError, RemoteError, Unreachable};
use openraft::network::{Backoff, RPCOption, RaftNetwork, RaftNetworkFactory};
use openraft::raft::{
    AppendEntriesRequest, AppendEntriesResponse, InstallSnapshotRequest, InstallSnapshotResponse, VoteRequest,
    VoteResponse,
};
use openraft::{AnyError, BasicNode};
use parking_lot::Mutex;
use tokio::task::JoinSet;

use super::entry::commands_in;
use super::group::Lineage;
use super::message::{Envelope, GROUP, Request, Response};
use super::types::{Config, Id, Metrics, Position};
use crate::cluster::members::Members;
use crate::cluster::message::Failure;

/// A message with entries may take this many heartbeat intervals, plus the time for its bytes.
const TRANSFER_HEARTBEATS: u32 = 3;
/// The slowest link on which a member still catches up carries this many bytes of commands in a millisecond.
pub(super) const MIN_BYTES_PER_MS: usize = 48;
/// openraft has one time limit for all parts of a snapshot, but the answer to the last part waits for the installation.
/// So that limit consists of this many periods. A part gets one, and the last one another for each [`PERIOD_BYTES`].
pub(super) const SNAPSHOT_PERIODS: u32 = 256;
const PERIOD_BYTES: u64 = 64 << 20;

/// Transports messages to other nodes. In production this is HTTP, and tests use a simulated network.
pub(crate) trait Transport: Send + Sync + 'static {
    /// Sends `body` to the node at `to` (`ip:port`) and returns its response. The receiver must pass the body to
    /// [`Consensus::handle_message`](super::Consensus::handle_message).
    ///
    /// [`Failure::Refused`] means that the message was certainly not delivered. Dropping the future cancels the
    /// request.
    fn send(&self, to: &str, body: Bytes) -> Pin<Box<dyn Future<Output = Result<Bytes, Failure>> + Send>>;
}

/// Sends Raft messages to other members. Clones share the known addresses.
#[derive(Clone)]
pub(super) struct Network {
    transport: Arc<dyn Transport>,
    members: Arc<Members>,
    /// HTTP address of this node.
    pub(super) own: Arc<str>,
    id: Id,
    /// Identifies the Raft group of this node. Every message contains it, and members of another group don't accept the
    /// message.
    pub(super) lineage: Lineage,
    /// For each HTTP address, the number of the node that was last seen there.
    addresses: Arc<Mutex<BTreeMap<String, Id>>>,
    /// Pause before openraft tries again to reach an unreachable member.
    backoff: Duration,
}

impl Network {
    /// Creates the part of this node that sends Raft messages. `id` is the number of this node. Call
    /// [`with`](Self::with) to set the Raft group to which the messages belong.
    pub(super) fn new(transport: Arc<dyn Transport>, members: Arc<Members>, id: Id, backoff: Duration) -> Self {
        let own: Arc<str> = members.own().address().into();
        let addresses = Arc::new(Mutex::new([(own.to_string(), id)].into()));
        Self { transport, members, own, id, lineage: Lineage::default(), addresses, backoff }
    }

    /// Returns a copy of this `Network` for the Raft group `lineage`. Members of other groups don't accept its
    /// messages.
    pub(super) fn with(&self, lineage: Lineage) -> Self {
        Self { lineage, ..self.clone() }
    }

    /// Records that the node with the number `id` answers at `address`. `None` means that no node answers there.
    pub(super) fn note(&self, address: &str, id: Option<Id>) {
        let mut addresses = self.addresses.lock();
        match id.filter(|_| self.members.knows(address)) {
            Some(id) => addresses.insert(address.to_owned(), id),
            None => addresses.remove(address),
        };
    }

    /// Returns the address at which the member `id` was last seen. If it hasn't been seen yet, returns the address in
    /// `node`, which the Raft group has stored.
    pub(super) fn address_of(&self, id: Id, node: &BasicNode) -> String {
        let addresses = self.addresses.lock();
        let is_home = addresses.get(&node.addr) == Some(&id);
        let found = addresses.iter().find(|(_, known)| **known == id).filter(|_| !is_home);
        found.map_or(&node.addr, |(address, _)| address).clone()
    }

    /// Sends a request to the node at `to` and waits for the response. If `id` is given, only the node with this number
    /// may answer, because another node may have taken over the address. Only members get requests.
    pub(super) async fn ask(
        &self,
        to: &str,
        id: Option<Id>,
        request: Request,
        limit: Duration,
    ) -> Result<Response, Failure> {
        if !self.members.knows(to) {
            return Err(Failure::Refused);
        }
        self.ask_anybody(to, id, request, limit).await
    }

    /// Like [`ask`](Self::ask), but `to` may be any spelling from a list.
    pub(super) async fn ask_anybody(
        &self,
        to: &str,
        id: Option<Id>,
        request: Request,
        limit: Duration,
    ) -> Result<Response, Failure> {
        let (group, from, lineage) = (GROUP.to_owned(), self.own.to_string(), self.lineage.clone());
        let body = Envelope { group, from, id: self.id, to: id, lineage, request }.encode();
        let body = body.map_err(|error| Failure::Broken(error.message().to_owned()))?;
        let answer = tokio::time::timeout(limit, self.transport.send(to, body)).await;
        let bytes = answer.map_err(|_| Failure::Broken(format!("no answer from {to} within {limit:?}")))??;
        serde_json::from_slice(&bytes).map_err(|fault| Failure::Broken(format!("an unreadable answer: {fault}")))
    }

    /// Sends a request to all other voters at once. Dropping the result cancels the requests.
    pub(super) fn ask_voters(&self, metrics: &Metrics, request: impl Fn() -> Request, limit: Duration) -> Answers {
        let membership = metrics.membership_config.membership();
        let mut answers = JoinSet::new();
        for id in membership.voter_ids().filter(|id| *id != self.id) {
            let Some(node) = membership.get_node(&id) else { continue };
            let (network, address, request) = (self.clone(), self.address_of(id, node), request());
            answers.spawn(async move { network.ask(&address, Some(id), request, limit).await });
        }
        answers
    }
}

impl RaftNetworkFactory<Config> for Network {
    type Network = Peer;

    async fn new_client(&mut self, target: Id, node: &BasicNode) -> Peer {
        Peer { network: self.clone(), target, node: node.clone(), transfer: None, is_silent: false }
    }
}

/// Sends messages to one other member of the Raft group. openraft creates one `Peer` for each member.
pub(super) struct Peer {
    network: Network,
    target: Id,
    node: BasicNode,
    transfer: Option<Transfer>,
    /// Whether the last transfer has failed. The next one then carries no entries, so that it costs little and its time
    /// limit is short.
    is_silent: bool,
}

type Answers = JoinSet<Result<Response, Failure>>;

/// An append that is under way. It carries the entries after `previous` up to `last`.
struct Transfer {
    previous: Option<Position>,
    last: Option<Position>,
    answer: Answers,
}

fn last_of(request: &AppendEntriesRequest<Config>) -> Option<Position> {
    request.entries.last().map(|entry| entry.log_id).or(request.prev_log_id)
}

type RpcResult<T, E = RaftError<Id>> = Result<T, RPCError<Id, BasicNode, E>>;

impl Peer {
    async fn ask<E: std::error::Error>(&self, request: Request, option: RPCOption) -> RpcResult<Response, E> {
        let address = self.network.address_of(self.target, &self.node);
        self.accept(self.network.ask(&address, Some(self.target), request, option.hard_ttl()).await)
    }

    fn begin_transfer(&self, mut request: AppendEntriesRequest<Config>, heartbeat: Duration) -> Transfer {
        if self.is_silent && request.prev_log_id.is_some() {
            request.entries.clear();
        }
        let bytes: usize = commands_in(&request.entries).map(|command| command.0.len()).sum();
        let limit = heartbeat * TRANSFER_HEARTBEATS + Duration::from_millis((bytes / MIN_BYTES_PER_MS) as u64);
        let mut transfer = Transfer { previous: request.prev_log_id, last: last_of(&request), answer: JoinSet::new() };
        let (network, target) = (self.network.clone(), self.target);
        let address = network.address_of(target, &self.node);
        transfer
            .answer
            .spawn(async move { network.ask(&address, Some(target), Request::Append(request), limit).await });
        transfer
    }

    /// Sends the entries of `request`, unless the first of them are under way already. The transfer goes on if this
    /// future is dropped. openraft uses a `Peer` for one term only, so the positions identify the message.
    async fn send_entries(&mut self, request: AppendEntriesRequest<Config>, option: RPCOption) -> RpcResult<Response> {
        let wanted = last_of(&request);
        let begun = self.transfer.take().filter(|one| one.previous == request.prev_log_id && one.last <= wanted);
        let transfer = begun.unwrap_or_else(|| self.begin_transfer(request, option.hard_ttl()));
        let sent = transfer.last;
        let answer = self.transfer.insert(transfer).answer.join_next().await.and_then(Result::ok);
        let answer: RpcResult<Response> =
            self.accept(answer.unwrap_or_else(|| Err(Failure::Broken("the transfer was cancelled".into()))));
        self.transfer = None;
        self.is_silent = answer.is_err();
        Ok(match answer? {
            Response::Append(Ok(AppendEntriesResponse::Success)) if sent < wanted => {
                Response::Append(Ok(AppendEntriesResponse::PartialSuccess(sent)))
            }
            other => other,
        })
    }

    fn accept<E: std::error::Error>(&self, answer: Result<Response, Failure>) -> RpcResult<Response, E> {
        let why = match answer {
            Ok(Response::AnotherId | Response::AnotherGroup | Response::Closed) => {
                let address = self.network.address_of(self.target, &self.node);
                format!("{address} is not {:016x} of this group, or not there", self.target)
            }
            Ok(answer) => return Ok(answer),
            Err(failure) => failure.to_string(),
        };
        // After this type of error, openraft makes a pause before it tries again.
        Err(Unreachable::from(AnyError::error(why)).into())
    }

    fn result<T, E: std::error::Error>(&self, result: Result<T, E>) -> RpcResult<T, E> {
        result.map_err(|error| RPCError::RemoteError(RemoteError::new(self.target, error)))
    }

    fn wrong<E: std::error::Error>(&self, answer: &Response) -> RPCError<Id, BasicNode, E> {
        let text = format!("{:016x} gave an answer to something else: {answer:?}", self.target);
        NetworkError::from(AnyError::error(text)).into()
    }
}

impl RaftNetwork<Config> for Peer {
    async fn append_entries(
        &mut self,
        request: AppendEntriesRequest<Config>,
        option: RPCOption,
    ) -> RpcResult<AppendEntriesResponse<Id>> {
        let answer = if request.entries.is_empty() {
            self.ask(Request::Append(request), option).await
        } else {
            self.send_entries(request, option).await
        };
        match answer? {
            Response::Append(result) => self.result(result),
            other => Err(self.wrong(&other)),
        }
    }

    async fn vote(&mut self, request: VoteRequest<Id>, option: RPCOption) -> RpcResult<VoteResponse<Id>> {
        match self.ask(Request::Vote(request), option).await? {
            Response::Vote(result) => self.result(result),
            other => Err(self.wrong(&other)),
        }
    }

    async fn install_snapshot(
        &mut self,
        request: InstallSnapshotRequest<Config>,
        option: RPCOption,
    ) -> RpcResult<InstallSnapshotResponse<Id>, RaftError<Id, InstallSnapshotError>> {
        let installed_bytes = if request.done { request.offset } else { 0 };
        let periods = u32::try_from(1 + installed_bytes / PERIOD_BYTES).unwrap_or(SNAPSHOT_PERIODS);
        let option = RPCOption::new(option.hard_ttl() / SNAPSHOT_PERIODS * periods);
        match self.ask(Request::Snapshot(request), option).await? {
            Response::Snapshot(result) => self.result(result),
            other => Err(self.wrong(&other)),
        }
    }

    fn backoff(&self) -> Backoff {
        Backoff::new(std::iter::repeat(self.network.backoff))
    }
}
