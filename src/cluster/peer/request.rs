//! Builds the HTTP request for a [`Request`] to another member.

use std::time::Duration;

use bytes::Bytes;
use hyper::Method;
use hyper::header::{ACCEPT_ENCODING, CONTENT_TYPE, HeaderMap, HeaderName, HeaderValue};
use tokio::runtime::{Handle, RuntimeFlavor};

use super::outgoing::{Bounds, Outgoing};
use super::query::Query;
use crate::cluster::encoding;
use crate::cluster::message::{NacosRequest, Request};
use crate::wire::datum::Datum;
use crate::wire::{datum, distro, member, service};

const JSON: HeaderValue = HeaderValue::from_static("application/json;charset=UTF-8");
const GZIP: HeaderValue = HeaderValue::from_static("gzip");
/// The version of Nacos whose API this node implements. The node reports it to its peers.
const VERSION: &str = "1.4.8";
/// The path for the messages between nacre nodes.
pub(super) const SYNC: &str = "/v1/core/cluster/sync";
/// The path at which a member takes the report of another one.
pub(super) const REPORT: &str = "/v1/core/cluster/report";
/// The path at which a member describes itself.
pub(super) const OWN: &str = "/v1/core/cluster/self";
/// Members regularly report to each other that they are alive. Nacos recognises such a report by this header.
const SERVER: HeaderName = HeaderName::from_static("nacos-server");
/// Serialising more instances than this takes longer than a millisecond. Other tasks on the same thread would have to
/// wait too long, so the runtime first moves these tasks to another thread.
const SLOW_INSTANCES: usize = 2_000;

/// The timeout for opening a connection. TCP repeats a lost packet after one second, so this leaves time for a second
/// attempt.
const CONNECT_TIMEOUT: Duration = Duration::from_secs(2);
/// Members regularly report to each other that they are alive. If a member doesn't answer a report within this time,
/// the report counts as failed.
const REPORT_TIMEOUT: Duration = Duration::from_millis(2_500);
/// The timeout of most requests. It has to be long because of the checksums that this node sends to Nacos nodes. A
/// Nacos node first fetches all data that differ from its own, and only then answers.
const USUAL_TIMEOUT: Duration = Duration::from_secs(10);
/// The timeout for fetching all instances of a Nacos node. 100,000 instances are 40 MB.
const FETCH_ALL_TIMEOUT: Duration = Duration::from_secs(30);

/// The size limit in bytes for answers that only say `ok` or contain an error message.
const SMALL_BYTES: usize = 1 << 20;
/// The size limit in bytes for an answer with the health of all instances of one service. It is enough for 300,000
/// instances.
const HEALTH_BYTES: usize = 16 << 20;
/// The size limit in bytes for an answer with the instances of some services. It is enough for 300,000 instances of 400
/// bytes.
const FETCH_BYTES: usize = 128 << 20;
/// The size limit in bytes for an answer with the instances of all services. It is enough for 1.3 million instances,
/// which is more than a Nacos node can handle. The answer is read into memory as a whole, so without a limit a faulty
/// member could use up all memory.
const FETCH_ALL_BYTES: usize = 512 << 20;

/// Translates `request` to an HTTP request. `context` is the first part of all API paths, such as `/nacos`.
pub(super) fn outgoing(context: &str, request: &Request) -> Outgoing {
    let path = |path| Query::of(&[context, path], 200);
    let (method, target, total, max_answer_bytes) = match request {
        Request::Report(_) => (Method::POST, path(REPORT), REPORT_TIMEOUT, SMALL_BYTES),
        Request::Own => (Method::GET, path(OWN), REPORT_TIMEOUT, SMALL_BYTES),
        Request::Sync(_) => (Method::POST, path(SYNC), USUAL_TIMEOUT, encoding::MAX_BYTES),
        Request::Leave(_) => {
            let target = path("/v1/core/cluster/server/leave").with("notifyOtherMembers", "false");
            (Method::POST, target, USUAL_TIMEOUT, SMALL_BYTES)
        }
        Request::Nacos(request) => to_nacos(&path, request),
    };
    let mut headers = HeaderMap::from_iter([(CONTENT_TYPE, JSON), (ACCEPT_ENCODING, GZIP)]);
    if let Request::Report(_) = request {
        headers.insert(SERVER, HeaderValue::from_static(VERSION));
    }
    let bounds = Bounds { connect: CONNECT_TIMEOUT, total, max_answer_bytes };
    Outgoing { method, target: target.into_text(), headers, body: body(request), bounds }
}

fn to_nacos(path: &dyn Fn(&'static str) -> Query, request: &NacosRequest) -> (Method, Query, Duration, usize) {
    let read_as = |query: Query| query.with("encoding", "UTF-8").with("nofix", "1");
    match request {
        NacosRequest::Push(_) => (Method::PUT, path("/v1/ns/distro/datum"), USUAL_TIMEOUT, SMALL_BYTES),
        NacosRequest::Checksums { source, .. } => {
            (Method::PUT, path("/v1/ns/distro/checksum").with("source", source), USUAL_TIMEOUT, SMALL_BYTES)
        }
        NacosRequest::Fetch(_) => (Method::GET, path("/v1/ns/distro/datum"), USUAL_TIMEOUT, FETCH_BYTES),
        NacosRequest::FetchAll => {
            (Method::GET, read_as(path("/v1/ns/distro/datums")), FETCH_ALL_TIMEOUT, FETCH_ALL_BYTES)
        }
        NacosRequest::Status { .. } => (Method::POST, path("/v1/ns/service/status"), USUAL_TIMEOUT, SMALL_BYTES),
        NacosRequest::Statuses(service) => {
            let key = [&*service.namespace, "##", &*service.name].concat();
            (Method::GET, read_as(path("/v1/ns/instance/statuses").with("key", &key)), USUAL_TIMEOUT, HEALTH_BYTES)
        }
    }
}

fn body(request: &Request) -> Bytes {
    let mut out = Vec::new();
    match request {
        Request::Report(own) => member::write(own, Some(VERSION), &mut out),
        Request::Leave(addresses) => member::write_addresses(addresses, &mut out),
        Request::Nacos(NacosRequest::Push(data)) => write_lists(data, || datum::write(data, &mut out)),
        Request::Nacos(NacosRequest::Checksums { sums, .. }) => distro::write_checksums(sums, &mut out),
        Request::Nacos(NacosRequest::Fetch(services)) => distro::write_keys(services, &mut out),
        Request::Nacos(NacosRequest::Status { source, namespace, sums }) => {
            service::write_report(source, namespace, sums, &mut out);
        }
        Request::Own | Request::Sync(_) | Request::Nacos(NacosRequest::FetchAll | NacosRequest::Statuses(_)) => {}
    }
    out.into()
}

/// Calls `write` to serialise `data`. If `data` contains many instances, the runtime first moves the other tasks of
/// this thread to another thread.
fn write_lists(data: &[Datum], write: impl FnOnce()) {
    let is_slow = data.iter().map(|datum| datum.instances.len()).sum::<usize>() > SLOW_INSTANCES;
    if is_slow && Handle::try_current().is_ok_and(|handle| handle.runtime_flavor() == RuntimeFlavor::MultiThread) {
        tokio::task::block_in_place(write);
    } else {
        write();
    }
}
