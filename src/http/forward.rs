//! Forwards a client's request to the owner, the node that is responsible for the service, and returns the owner's
//! answer to the client (`spec/distro.md` 5).
//!
//! ```text
//!  client -> this node: gives the request a stamp -> owner: applies the request, unless it knows a later change
//!  client <- this node: stores the resulting fact <- owner: sends its answer and the resulting fact
//! ```
//!
//! A *stamp* is the time of a change: of two changes, the one with the later stamp wins. A *fact* is the resulting
//! state of an instance with its stamp. This node stores the fact before it answers, so that the client finds its own
//! change here.
//!
//! If the owner can't be reached or can't store anything, this node applies the request itself, with the same stamp.
//! The owner may still apply it later. That changes nothing, because both changes have the same stamp.

use std::net::IpAddr;
use std::time::Duration;

use base64::Engine;
use base64::engine::general_purpose::STANDARD;
use bytes::Bytes;
use hyper::Method;
use hyper::header::{
    CONNECTION, CONTENT_ENCODING, CONTENT_LENGTH, CONTENT_TYPE, EXPECT, HeaderMap, HeaderName, HeaderValue, ORIGIN,
    PROXY_AUTHENTICATE, PROXY_AUTHORIZATION, TE, TRAILER, TRANSFER_ENCODING, UPGRADE,
};

use super::call::{CLIENT_AGENT, Call};
use super::params::BodyParams;
use super::proxied;
use super::reply::Reply;
use super::routes::{Executor, FindService};
use crate::api::{App, age};
use crate::cluster::message::Failure;
use crate::cluster::ownership::Owner;
use crate::cluster::peer::query::Query;
use crate::cluster::peer::{Bounds, Incoming, Outgoing, REQUEST_SOURCE};
use crate::cluster::{Cluster, encoding};
use crate::consensus::Consensus;
use crate::model::clock::LATEST_US;
use crate::model::command::Facts;
use crate::model::fact::Stamp;
use crate::model::member::State;
use crate::model::{InstanceKey, ServiceKey};

/// Limits for a forwarded request: the time to connect, the total time, and the size of the answer. Nacos uses the same
/// times. Most answers are short, but the answer to a change of many instances lists all of them.
const BOUNDS: Bounds =
    Bounds { connect: Duration::from_secs(2), total: Duration::from_secs(2), max_answer_bytes: 16 << 20 };
/// The maximum length of a query in a forwarded request. Longer parameters are sent as a form in the body, because a
/// nacre node accepts at most 64 KiB for the request line and all headers.
const MAX_QUERY_BYTES: usize = 32 << 10;
const FORM: HeaderValue = HeaderValue::from_static("application/x-www-form-urlencoded;charset=UTF-8");
/// A part of the `User-Agent` header that every Nacos and nacre node sends.
const SERVER: &str = "Nacos-Server";
const NO_AGENT: HeaderValue = HeaderValue::from_static("");
/// A header between nacre nodes. It contains the index of the last Raft log entry that the sender has applied.
const APPLIED_INDEX: HeaderName = HeaderName::from_static("nacre-carried-out");
/// A header of forwarded requests. It contains the time at which the client's request arrived, and the number of the
/// node that received it. This *stamp* decides which of two conflicting changes wins.
///
/// Further headers of this name have the client's user in Base64, and its address. Every release removes this name from
/// the requests of clients, while an earlier release would pass on a forged header with a new name.
const STAMP: HeaderName = HeaderName::from_static("nacre-stamp");
/// A header in the answer to a forwarded request. The body of this answer has two parts: the body for the client, and
/// the new state of the instances that the request has changed. The header gives the length of the second part in
/// bytes.
const FACTS: HeaderName = HeaderName::from_static("nacre-facts");
/// A node that sends or receives a forwarded request may first have to apply more entries of the Raft log. It waits for
/// that at most this long, and then goes on with the request anyway.
const SETTLE: Duration = Duration::from_millis(600);
/// Parameters that describe how the other parameters are encoded. This node always encodes a forwarded request as
/// UTF-8, so it replaces these two.
const READING: [&str; 2] = ["encoding", "nofix"];
/// A text in the answer of a node that refuses a forwarded request, for example because it doesn't own the service.
const MISDIRECTED: &[u8] = b"receive invalid redirect request";
/// Texts in the answer to a heartbeat, in the API of Nacos 1.x and in the one of Nacos 3.x. They mean that the node
/// doesn't know the instance that has sent the heartbeat.
const UNKNOWN: [&[u8]; 2] = [b"\"code\":20404", b"\"code\":21003"];
/// With up to this many parameters, duplicates are found by comparing each name with all earlier ones. That is faster
/// than a hash set.
const FEW_PARAMS: usize = 32;
/// Headers of the client's request that are not forwarded. Most of them only describe the connection or the encoding of
/// the body. `Origin` is left out because this node has already checked it, and what says where the client is, because
/// the owner may trust this node like a proxy. The last three may only come from a nacre node, which adds them to the requests that it
/// forwards.
const NOT_OF_REQUEST: [HeaderName; 18] = [
    CONNECTION,
    HeaderName::from_static("keep-alive"),
    HeaderName::from_static("proxy-connection"),
    PROXY_AUTHENTICATE,
    PROXY_AUTHORIZATION,
    TE,
    TRAILER,
    TRANSFER_ENCODING,
    UPGRADE,
    EXPECT,
    ORIGIN,
    CONTENT_LENGTH,
    proxied::FORWARDED_FOR,
    proxied::MARK,
    super::auth::peer::UNCERTIFIED,
    CLIENT_AGENT,
    APPLIED_INDEX,
    STAMP,
];

/// Says which node handles a request.
enum Destination {
    /// This node handles the request.
    Here,
    /// Another node owns the service, and handles the request.
    Owner,
    /// The request is refused with this answer.
    Refused(Reply),
}

/// Forwards `call` to the owner of the service, which is the node that is responsible for it, and returns the owner's
/// answer. Returns `None` if this node has to handle the request itself. Also stores in `origin` when and through which
/// node the request came into the cluster.
pub(super) async fn ask_owner(call: &Call<'_>, origin: &mut Origin) -> Option<Reply> {
    let cluster = call.app.cluster.as_ref()?;
    if super::ns::instance::may_be_update(call)
        && !is_from_nacre_node(call)
        && let Ok(key) = super::ns::instance::ephemeral_key(call)
    {
        Box::pin(cluster.refresh(key)).await;
    }
    let find_service = match call.route.executor {
        Executor::Any => return None,
        Executor::Owner(find_service) | Executor::OwnerIfEphemeral(find_service) => find_service,
    };
    *origin = Origin::of(call, cluster, find_service);
    if let Some((group, index)) = origin.forwarded.as_ref().and_then(|forwarded| forwarded.lacks(call.app)) {
        if !group.has_caught_up() {
            // The sender has the later data, and handles the request sooner than this node could get them.
            return Some(Reply::misdirected(call.peer, call.path));
        }
        Box::pin(group.wait_for(index, SETTLE)).await;
    }
    match destination(call, cluster, find_service) {
        Destination::Here => None,
        Destination::Refused(reply) => Some(reply),
        Destination::Owner => {
            let stamp = origin.stamp.unwrap_or_else(|| call.app.commit.time().stamp());
            Box::pin(forward(call, cluster, find_service, stamp)).await
        }
    }
}

/// Decides which node handles `call`. A request is forwarded at most once: if another member has forwarded it to this
/// node, this node handles it. That is true even if this node believes that a third member is the owner, because the
/// members may disagree for a moment.
fn destination(call: &Call<'_>, cluster: &Cluster, find_service: FindService) -> Destination {
    if !call.switches.distro_enabled {
        return Destination::Here;
    }
    // If the service name is missing or invalid, the handler on this node answers with the right error.
    let Ok(service) = find_service(call) else { return Destination::Here };
    if cluster.obstacle().is_some() && is_from_nacre_node(call) {
        // This node has not loaded its data yet, so it refuses the forwarded request. The node that has forwarded the
        // request then handles it. If this node handled a heartbeat now, it would register the instance again and lose
        // the changes that an operator has made to it.
        return Destination::Refused(Reply::misdirected(call.peer, call.path));
    }
    if cluster.members().ownership().is_owner(&service.name) || is_decided_by_group(call) || is_about_connected(call) {
        return Destination::Here;
    }
    if !call.agent_text().contains(SERVER) {
        return Destination::Owner;
    }
    let source = call.headers.get(REQUEST_SOURCE).and_then(|source| source.to_str().ok());
    if source.is_some_and(|source| cluster.members().state(source).is_some()) {
        Destination::Here
    } else {
        Destination::Refused(Reply::misdirected(call.peer, call.path))
    }
}

/// Whether `call` changes the instance of a connected client. The owner may not know this instance yet, because such
/// clients register through any node.
fn is_about_connected(call: &Call<'_>) -> bool {
    !call.is_beat() && super::ns::instance::ephemeral_key(call).is_ok_and(|key| call.app.registry.is_connected(&key))
}

/// Whether `call` was forwarded by a nacre node. This only looks at headers, which a client could forge.
fn is_from_nacre_node(call: &Call<'_>) -> bool {
    call.headers.contains_key(CLIENT_AGENT) && call.agent_text().contains(SERVER)
}

/// Whether `call` changes a persistent instance in a cluster. Such changes go through the Raft log, and any node can
/// send them there. So this node doesn't forward the request to the owner of the service.
fn is_decided_by_group(call: &Call<'_>) -> bool {
    call.app.consensus.is_some()
        && matches!(call.route.executor, Executor::OwnerIfEphemeral(_))
        && !super::ns::instance::is_ephemeral(call)
        // An update of Nacos 2 finds its instance whatever kind it names.
        && !(*call.method == Method::PUT && call.is_like_2())
}

/// Forwards `call` to the node that is responsible for the service (its owner) and returns the owner's answer. `stamp`
/// is the time at which the request came into the cluster. Returns `None` if this node has to handle the request
/// itself.
async fn forward(call: &Call<'_>, cluster: &Cluster, find_service: FindService, stamp: Stamp) -> Option<Reply> {
    let name = find_service(call).ok()?.name;
    if call.is_beat() {
        // The heartbeat is forwarded to the node that is responsible for the service. But this node records it as well.
        // So it knows that the client is alive, even if the other node fails.
        super::ns::instance::hear(call, find_service);
    }
    let (members, peers) = (cluster.members(), cluster.peers());
    // If the owner refuses the connection, this node marks it as DOWN, and another member becomes the owner. The next
    // round of this loop then tries the new owner.
    for _ in 0..members.ownership().healthy().len() {
        // The owner can't tell that a request has waited here through a pause.
        if age::is_old(call.app, &*call.admitted().ok()?) {
            return None;
        }
        let view = members.ownership();
        let Owner::Peer(owner) = view.owner(&name) else { return None };
        if members.state(owner) == Some(State::Suspicious) || peers.links.is_to_avoid(owner) {
            return None;
        }
        let permit = peers.forward_permit(owner)?;
        let heard = members.heard(owner);
        let is_nacre = members.is_nacre(owner);
        let outgoing = outgoing(call, is_nacre.then_some(stamp))?;
        let group = call.app.consensus.as_ref().filter(|_| depends_on_log(call));
        match peers.forward(permit, outgoing).await {
            Ok(answer) if was_not_handled(&answer) => return None,
            Ok(answer) if is_nacre && is_unknown(call, &answer) => return None,
            Ok(answer) if is_nacre => {
                if let (Some(group), Some(index)) = (group, applied_index(&answer.headers)) {
                    group.wait_for(index, SETTLE).await;
                }
                let content_type = answer.headers.get(CONTENT_TYPE);
                let (body, facts) = split(&answer);
                if let Ok(facts) = encoding::decode::<Facts>(call.app.commit.time(), &facts) {
                    // The node that has handled the request has already stored the change, so the client gets that
                    // node's answer in any case. An error here only means that this node has not stored the change yet.
                    let _ = cluster.merge(facts).await;
                }
                return Some(Reply::of_owner(answer.status, content_type, body));
            }
            Ok(answer) => return Some(Reply::forwarded(answer.status, answer.body)),
            Err(failure) => {
                let refused = failure == Failure::Refused;
                let now_ms = call.app.clock.now_ms();
                if refused {
                    members.note_refusal(owner, heard, now_ms);
                } else {
                    members.note_failure(owner, now_ms);
                }
                tracing::debug!(to = &**owner, path = call.path, %failure, "could not forward a request to the owner of its service");
                if !refused {
                    return None;
                }
            }
        }
    }
    None
}

/// Whether `answer` says that the owner of the service doesn't know the instance that has sent a heartbeat. The owner
/// may have become responsible for the service only a moment ago, and may not have received the instance yet. So this
/// node then handles the heartbeat itself.
fn is_unknown(call: &Call<'_>, answer: &Incoming) -> bool {
    call.is_beat() && UNKNOWN.iter().any(|text| contains(answer, text))
}

/// Splits the body of the answer to a forwarded request into two parts: the body for the client, and the encoded state
/// of the instances that the request has changed.
fn split(answer: &Incoming) -> (Bytes, Bytes) {
    let length = answer.headers.get(FACTS).and_then(|length| length.to_str().ok()?.parse::<usize>().ok());
    let end = answer.body.len().saturating_sub(length.unwrap_or_default());
    (answer.body.slice(..end), answer.body.slice(end..))
}

fn contains(answer: &Incoming, text: &[u8]) -> bool {
    answer.body.windows(text.len()).any(|part| part == text)
}

/// Whether the answer means that the other node has not handled the request. That node may refuse forwarded requests at
/// the moment, the request may be too large for it, or its context path may be different.
fn was_not_handled(answer: &Incoming) -> bool {
    answer.is_too_large() || answer.is_not_there() || (answer.is_bad_request() && contains(answer, MISDIRECTED))
}

/// Whether both nodes must have applied the same entries of the Raft log for a forwarded request. A heartbeat never
/// waits for that. Neither does the registration of an ephemeral instance, once deletions spare younger instances.
fn depends_on_log(call: &Call<'_>) -> bool {
    let registers = || {
        *call.method == Method::POST
            && matches!(call.route.executor, Executor::OwnerIfEphemeral(_))
            && !super::ns::instance::may_be_update(call)
    };
    !(call.is_beat() || (registers() && call.app.registry.has_layers()))
}

/// Returns the index of the last Raft log entry that the sender of these headers has applied, or `None` if the headers
/// don't contain it.
fn applied_index(headers: &HeaderMap) -> Option<u64> {
    headers.get(APPLIED_INDEX)?.to_str().ok()?.parse().ok()
}

/// Returns the header that tells another node how far this node has applied the Raft log. The other node waits until it
/// has applied the log as far. So a client that changes something through one node finds the change on every node.
fn applied_index_header(app: &App) -> Option<(HeaderName, HeaderValue)> {
    let index = app.consensus.as_ref()?.applied_index()?;
    Some((APPLIED_INDEX, index.into()))
}

/// When a request came into the cluster, and through which node. Both fields are `None` for routes whose requests are
/// never forwarded, and on a node without a cluster.
#[derive(Default)]
pub(super) struct Origin {
    /// The time at which the client's request arrived at this node, or at the node that has forwarded it to this one.
    /// Of two conflicting changes, the one with the later time wins.
    pub(super) stamp: Option<Stamp>,
    /// The data that another nacre node has added to the request when it forwarded the request to this node. `None` if
    /// no nacre node has forwarded the request.
    pub(super) forwarded: Option<Forwarded>,
}

impl Origin {
    fn of(call: &Call<'_>, cluster: &Cluster, find_service: FindService) -> Self {
        let time = call.app.commit.time();
        let forwarded = Forwarded::of(call, cluster, find_service);
        let given = forwarded.as_ref().and_then(|forwarded| forwarded.stamp);
        given.iter().for_each(|stamp| time.see(stamp.time_us));
        Self { stamp: Some(given.unwrap_or_else(|| time.stamp())), forwarded }
    }
}

/// The data that a nacre node adds to a request when it forwards the request to another node.
pub(super) struct Forwarded {
    service: ServiceKey,
    /// The time at which the forwarding node received the request from the client. Of two conflicting changes, the one
    /// with the later time wins.
    stamp: Option<Stamp>,
    /// The index of the last Raft log entry that the forwarding node has applied. The client may have seen the effect
    /// of this entry on that node, so this node has to apply the entry before it answers.
    applied_index: Option<u64>,
}

impl Forwarded {
    fn of(call: &Call<'_>, cluster: &Cluster, find_service: FindService) -> Option<Self> {
        if !is_from_nacre_node(call) {
            return None;
        }
        let from = call.headers.get(REQUEST_SOURCE)?.to_str().ok()?;
        let is_member = cluster.members().is_nacre(from) && call.app.auth.is_peer(call.app, call.headers, call.peer);
        let service = find_service(call).ok().filter(|_| is_member)?.key();
        let stamp = call.headers.get(STAMP).and_then(|stamp| parse_stamp(stamp.to_str().ok()?));
        let applied_index = applied_index(call.headers).filter(|_| depends_on_log(call));
        Some(Self { service, stamp, applied_index })
    }

    /// Returns the Raft group and the index of the log entry that this node still has to apply before it handles the
    /// request. Returns `None` if this node has already applied that entry.
    fn lacks<'a>(&self, app: &'a App) -> Option<(&'a Consensus, u64)> {
        let (Some(group), Some(index)) = (&app.consensus, self.applied_index) else { return None };
        group.applied_index().is_none_or(|at| at < index).then_some((group, index))
    }

    /// Appends to `reply` the new state of all instances that the request has changed. The node that has forwarded the
    /// request stores this state before it answers the client.
    pub(super) fn add_facts(&self, app: &App, instances: &[InstanceKey], reply: Reply) -> Reply {
        let facts = app.cluster.as_ref().map(|cluster| cluster.facts(&self.service, instances)).unwrap_or_default();
        // The new state of the changed instances is appended to the answer for the node that has forwarded the request.
        // If encoding this state fails, that node gets the changes a little later by replication.
        let encoded = encoding::encode(app.commit.time(), &facts).unwrap_or_default();
        let reply = reply.followed_by(&encoded).with_header((FACTS, encoded.len().into()));
        match applied_index_header(app) {
            Some(header) => reply.with_header(header),
            None => reply,
        }
    }
}

/// Returns the user and the address of the client, as the forwarding member has named them in these headers.
pub(super) fn caller(headers: &HeaderMap) -> (Option<String>, Option<IpAddr>) {
    let more = || headers.get_all(STAMP).iter().skip(1);
    let user = more().find_map(|value| String::from_utf8(STANDARD.decode(value).ok()?).ok());
    (user, more().find_map(|value| value.to_str().ok()?.parse().ok()))
}

fn parse_stamp(text: &str) -> Option<Stamp> {
    let (time_us, node) = text.split_once('.')?;
    let stamp = Stamp { time_us: time_us.parse().ok()?, node: node.parse().ok()? };
    (stamp.time_us <= LATEST_US).then_some(stamp)
}

/// Builds the request that is sent to the owner of the service. `stamp` is the time at which the request came into the
/// cluster. It is `None` if the owner is a Nacos node, which can't use it. Returns `None` when the request is too large
/// to be forwarded.
fn outgoing(call: &Call<'_>, stamp: Option<Stamp>) -> Option<Outgoing> {
    let in_body = BodyParams::of(call.method, call.headers.get(CONTENT_TYPE)) != BodyParams::None;
    let bytes = call.params.iter().map(|(name, value)| name.len() + 2 * value.len() + 2).sum::<usize>();
    let query = with_params(call, Query::of(&[call.path], bytes + 32));
    let mut headers = headers_of(call);
    let is_nacre = stamp.is_some();
    if let Some(Stamp { time_us, node }) = stamp {
        headers.extend(applied_index_header(call.app));
        headers.insert(STAMP, HeaderValue::from_str(&format!("{time_us}.{node}")).unwrap_or(NO_AGENT));
        if !call.is_beat() || call.params.given("beat").is_some() {
            let user = call.caller.user().map(|user| STANDARD.encode(user.as_bytes()));
            for text in user.into_iter().chain([call.peer.to_string()]) {
                headers.append(STAMP, HeaderValue::from_str(&text).unwrap_or(NO_AGENT));
            }
        }
        // The `User-Agent` header of the forwarded request names this node. So the `User-Agent` of the client goes into
        // another header.
        headers.insert(CLIENT_AGENT, HeaderValue::from_str(call.agent_text()).unwrap_or(NO_AGENT));
    }
    let body = if in_body || call.body.is_empty() {
        headers.insert(CONTENT_TYPE, FORM);
        headers.remove(CONTENT_ENCODING);
        Bytes::new()
    } else {
        Bytes::copy_from_slice(call.body)
    };
    let method = call.method.clone();
    if query.len() <= MAX_QUERY_BYTES {
        return Some(Outgoing { method, target: query.into_text(), headers, body, bounds: BOUNDS });
    }
    // The parameters are too long for the query, so they have to go into the body. Nacos nodes ignore parameters in the
    // body of a `POST` request, so such a request can only be forwarded to a nacre node.
    let forms = *call.method != Method::GET && (*call.method != Method::POST || is_nacre);
    let body = (forms && body.is_empty()).then(|| with_params(call, Query::form()).into_text())?;
    Some(Outgoing { method, target: call.path.to_owned(), headers, body: body.into(), bounds: BOUNDS })
}

/// Adds the parameters of `call` to `query`. If a parameter was sent more than once, only its first value is added.
fn with_params(call: &Call<'_>, mut query: Query) -> Query {
    let params = &call.params;
    let mut seen = std::collections::HashSet::new();
    for (number, (name, value)) in params.iter().enumerate() {
        let again = if params.iter().len() <= FEW_PARAMS {
            params.iter().take(number).any(|(before, _)| before == name)
        } else {
            !seen.insert(name)
        };
        if !again && !READING.contains(&name) {
            query.push(name, value);
        }
    }
    query.with("encoding", "UTF-8").with("nofix", "1")
}

/// Copies the headers that belong to the request itself. Headers that only concern the connection to the client are
/// left out.
fn headers_of(call: &Call<'_>) -> HeaderMap {
    let named_by_client = |name: &HeaderName| {
        let tokens = call.headers.get_all(CONNECTION).iter().flat_map(|value| value.as_bytes().split(|b| *b == b','));
        tokens.into_iter().any(|token| token.trim_ascii().eq_ignore_ascii_case(name.as_str().as_bytes()))
    };
    let mut headers = HeaderMap::with_capacity(call.headers.len() + 8);
    for (name, value) in call.headers {
        if !NOT_OF_REQUEST.contains(name) && !named_by_client(name) {
            headers.append(name.clone(), value.clone());
        }
    }
    headers
}

#[cfg(test)]
mod tests;
