//! Translates forwarded requests and their answers to HTTP and back (`spec/distro.md` 5).
//!
//! [`forwarding`] decides which member handles a request, and takes it there. A Nacos node gets the client's request as
//! it is. Between nacre nodes, further headers carry the stamp and the caller, and the answer ends with the new facts.

use std::net::IpAddr;
use std::time::Duration;

use base64::Engine;
use base64::engine::general_purpose::STANDARD;
use bytes::Bytes;
use hyper::Method;
use hyper::header::{
    CONNECTION, CONTENT_ENCODING, CONTENT_LENGTH, CONTENT_TYPE, EXPECT, FORWARDED, HeaderMap, HeaderName, HeaderValue,
    ORIGIN, PROXY_AUTHENTICATE, PROXY_AUTHORIZATION, TE, TRAILER, TRANSFER_ENCODING, UPGRADE,
};

use super::call::{CLIENT_AGENT, Call, RequestedService};
use super::ns::instance;
use super::params::BodyParams;
use super::proxied;
use super::reply::Reply;
use super::routes::Executor;
use crate::api::Admitted;
use crate::api::forwarding::{
    self, Bounds, Destination, Incoming, Marks, Outgoing, Purpose, Query, REQUEST_SOURCE, Receipt, Request, Sender,
};
use crate::error::Result;
use crate::model::clock::LATEST_US;
use crate::model::fact::Stamp;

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
/// A header in the answer to a forwarded request whose change has gone through the Raft log.
const AGREED: HeaderName = HeaderName::from_static("nacre-agreed");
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
const NOT_OF_REQUEST: [HeaderName; 20] = [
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
    FORWARDED,
    HeaderName::from_static("x-real-ip"),
    proxied::MARK,
    super::auth::peer::UNCERTIFIED,
    CLIENT_AGENT,
    APPLIED_INDEX,
    STAMP,
];

/// Returns the answer of the member that owns the service, or `None` if this node has to handle the request itself.
/// `admitted` learns when and through which node the request came into the cluster.
pub(super) async fn ask_owner(call: &Call<'_>, admitted: &mut Admitted) -> Result<Option<Reply>> {
    if instance::may_be_update(call) && !is_from_nacre_node(call) {
        Box::pin(forwarding::refresh(call.app, admitted, || instance::addressed(call).ok())).await;
    }
    let find_service = match call.route.executor {
        Executor::Any => return Ok(None),
        Executor::Owner(find_service) | Executor::OwnerIfEphemeral(find_service) => find_service,
    };
    // If the service name is missing or invalid, the handler on this node answers with the right error.
    let Ok(service) = find_service(call) else { return Ok(None) };
    let request = described(call, &service);
    match forwarding::destination(call.app, admitted, call.switches, &request, || instance::addressed(call).ok()).await
    {
        Destination::Here => Ok(None),
        Destination::Sender => Ok(Some(Reply::misdirected(call.peer, call.path))),
        Destination::Owner => {
            let lacking = if call.is_beat() { instance::hear(call, find_service) } else { None };
            let (encode, decode) = (|marks| outgoing(call, marks), |answer, is_nacre| decoded(call, answer, is_nacre));
            Box::pin(forwarding::forward(call.app, admitted, &request, lacking, encode, decode)).await
        }
    }
}

/// Reads what the destination of `call` depends on.
fn described<'a>(call: &'a Call<'_>, service: &'a RequestedService<'_>) -> Request<'a> {
    let kind_matters = matches!(call.route.executor, Executor::OwnerIfEphemeral(_));
    let purpose = if call.is_beat() {
        Purpose::Beat
    } else if kind_matters && *call.method == Method::POST && !instance::may_be_update(call) {
        Purpose::Registration
    } else {
        Purpose::Change
    };
    Request {
        namespace: service.namespace,
        service: &service.name,
        purpose,
        is_persistent: kind_matters && !instance::is_ephemeral(call),
        sender: call.agent_text().contains(SERVER).then(|| sender(call)),
    }
}

fn sender<'a>(call: &'a Call<'_>) -> Sender<'a> {
    let (headers, is_nacre) = (call.headers, is_from_nacre_node(call));
    let marks = (is_nacre && call.app.auth.is_peer(call.app, headers, call.peer)).then(|| Marks {
        stamp: headers.get(STAMP).and_then(|stamp| parse_stamp(stamp.to_str().ok()?)),
        applied_index: applied_index(headers),
    });
    Sender { address: headers.get(REQUEST_SOURCE).and_then(|source| source.to_str().ok()), is_nacre, marks }
}

/// Whether `call` was forwarded by a nacre node. This only looks at headers, which a client could forge.
fn is_from_nacre_node(call: &Call<'_>) -> bool {
    call.headers.contains_key(CLIENT_AGENT) && call.agent_text().contains(SERVER)
}

/// Returns the owner's answer for the client, unless the owner has left the request to this node, and the receipt of a
/// nacre node.
fn decoded(call: &Call<'_>, answer: Incoming, is_nacre: bool) -> (Option<Reply>, Option<Receipt>) {
    let is_handled = !was_not_handled(&answer);
    if !is_nacre {
        return (is_handled.then(|| Reply::forwarded(answer.status, answer.body)), None);
    }
    let (body, facts) = split(&answer);
    let reply = (is_handled && !is_unknown(call, &answer))
        .then(|| Reply::of_owner(answer.status, answer.headers.get(CONTENT_TYPE), body));
    let is_agreed = answer.headers.contains_key(AGREED);
    (reply, Some(Receipt { facts, applied_index: applied_index(&answer.headers), is_agreed }))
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

/// Returns the index of the last Raft log entry that the sender of these headers has applied, or `None` if the headers
/// don't contain it.
fn applied_index(headers: &HeaderMap) -> Option<u64> {
    headers.get(APPLIED_INDEX)?.to_str().ok()?.parse().ok()
}

/// Appends the receipt to the answer to a forwarded request.
pub(super) fn with_receipt(reply: Reply, Receipt { facts, applied_index, is_agreed }: Receipt) -> Reply {
    let reply = reply.followed_by(&facts).with_header((FACTS, facts.len().into()));
    let reply = if is_agreed { reply.with_header((AGREED, 1.into())) } else { reply };
    match applied_index {
        Some(index) => reply.with_header((APPLIED_INDEX, index.into())),
        None => reply,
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

/// Builds the request that is sent to the owner of the service. There are no `marks` if that is a Nacos node. Returns
/// `None` when the request is too large to be forwarded.
fn outgoing(call: &Call<'_>, marks: Option<Marks>) -> Option<Outgoing> {
    let in_body = BodyParams::of(call.method, call.headers.get(CONTENT_TYPE)) != BodyParams::None;
    let bytes = call.params.iter().map(|(name, value)| name.len() + 2 * value.len() + 2).sum::<usize>();
    let query = with_params(call, Query::of(&[call.path], bytes + 32));
    let mut headers = headers_of(call);
    let is_nacre = marks.is_some();
    if let Some(Marks { stamp: Some(Stamp { time_us, node }), applied_index }) = marks {
        headers.extend(applied_index.map(|index| (APPLIED_INDEX, HeaderValue::from(index))));
        headers.insert(STAMP, HeaderValue::from_str(&format!("{time_us}.{node}")).unwrap_or(NO_AGENT));
        if !call.is_beat() || call.params.given("beat").is_some() {
            let user = call.user().map(|user| STANDARD.encode(user.as_bytes()));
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
