//! Handles requests to `/v1/ns/distro`, by which Nacos nodes of the same cluster replicate ephemeral instances
//! (`spec/distro.md` 8).
//!
//! A handler parses the body of a request, passes the request to [`Cluster::handle`], and sends the answer that it gets
//! back. All decisions are made in [`Cluster`]. Large bodies and answers are parsed and written on threads for slow
//! work, so that they don't delay other requests. A node without a cluster answers all these paths as if they didn't
//! exist.

use std::collections::HashSet;
use std::sync::Arc;

use crate::cluster::Cluster;
use crate::cluster::message::{Answer, NacosRequest, Request};
use crate::cluster::peer::relay::RELAYED_FOR;
use crate::error::{Error, Result};
use crate::http::call::{Call, Step};
use crate::http::gzip;
use crate::http::reply::Reply;
use crate::registry::{Registry, check_service_name};
use crate::wire::datum::{self, Datum};
use crate::wire::distro;

/// The header that contains the address of the Nacos node that sends the request.
const SOURCE: &str = "request-source";
/// Request bodies with more bytes than this are parsed on another thread, so that they don't delay other requests. A
/// body of this size contains about 150 instances.
const SHORT_BODY_BYTES: usize = 64 << 10;
/// Answers with more instances than this are encoded on another thread, so that they don't delay other requests.
const SHORT_ANSWER_INSTANCES: usize = 200;
/// The message with which a node answers that it has no data yet. Nacos nodes use the same text.
const NOT_INITIALIZED: &str = "Distro protocol is not initialized";

/// The sender of a request from another node, and the [`Cluster`] that handles this request.
pub(in crate::http) struct PeerCall {
    cluster: Arc<Cluster>,
    /// The address of the member that sent the request. `None` if the sender is unknown.
    from: Option<String>,
}

impl PeerCall {
    /// Finds out which member has sent the request `call`. Returns `None` if this node is not in a cluster.
    pub(in crate::http) fn of(call: &Call<'_>) -> Option<Self> {
        Some(Self { cluster: call.app.cluster.clone()?, from: sender(call) })
    }

    /// Passes `request` to [`Cluster::handle`], and answers with the result.
    pub(in crate::http) fn send(self, request: NacosRequest) -> Step {
        Step::Wait(Box::pin(async move {
            answered(self.cluster.handle(self.from.as_deref(), Request::Nacos(request)).await?)
        }))
    }
}

/// Returns the address of the member that sent a request. A header names this address. It is only trusted if the
/// connection comes from that address, or if the sender knows the server identity (the secret of the members).
pub(in crate::http) fn sender(call: &Call<'_>) -> Option<String> {
    let said = call.headers.get(SOURCE).and_then(|value| value.to_str().ok());
    let may_say = |address: &&str| call.app.auth.speaks_for(call.app, address, call.peer);
    let mut member = said.filter(may_say).and_then(|address| call.app.members.find(address));
    if let Some(origin) = call.headers.get(RELAYED_FOR) {
        member = member.and_then(|_| call.app.members.find(origin.to_str().ok()?));
    }
    member.map(|member| member.address())
}

/// Converts the result of [`Cluster::handle`] to an HTTP answer.
fn answered(answer: Answer) -> Result<Step> {
    match answer {
        Answer::Done => Ok(Step::Answer(Reply::ok())),
        Answer::Lists(data) => {
            let instances: usize = data.iter().map(|datum| datum.instances.len()).sum();
            let write = move || {
                let mut out = Vec::new();
                datum::write(&data, &mut out);
                Ok(Step::Answer(Reply::octets(out)))
            };
            if instances <= SHORT_ANSWER_INSTANCES { write() } else { Ok(Step::Bulk(Box::new(write))) }
        }
        Answer::Empty => Ok(Step::Answer(Reply::closed("DOWN", Some(NOT_INITIALIZED)))),
        _ => Err(Error::Refused("this node does not know this request".into())),
    }
}

/// Decompresses the body of a request if necessary, parses it with `parse`, and passes the result to
/// [`Cluster::handle`]. If `parse` returns `None`, there is nothing to do, and the answer is `ok`.
fn with_body<P>(call: &Call<'_>, parse: P) -> Result<Step>
where
    P: FnOnce(&[u8]) -> Result<Option<NacosRequest>> + Send + 'static,
{
    let Some(peer_call) = PeerCall::of(call) else { return no_such_api(call) };
    if call.body.is_empty() {
        return Err(Error::Input("Required request body is missing".into()));
    }
    let handle = move |body: &[u8]| {
        let request = parse(body)?;
        Ok(request.map_or_else(|| Step::Answer(Reply::ok()), |request| peer_call.send(request)))
    };
    let packed = gzip::is_packed(call.body);
    if !packed && call.body.len() <= SHORT_BODY_BYTES {
        return handle(call.body);
    }
    let (body, limit_bytes) = (call.body.clone(), call.app.live.max_peer_body_bytes());
    Ok(Step::Bulk(Box::new(move || {
        if !packed {
            return handle(&body);
        }
        match gzip::unpack(&body, limit_bytes) {
            Ok(plain) => handle(&plain),
            Err(error) => Ok(Step::Answer(Reply::unread(&error))),
        }
    })))
}

/// Answers as if the path didn't exist, because this node is not in a cluster.
fn no_such_api(call: &Call<'_>) -> Result<Step> {
    Ok(Step::Answer(Reply::no_such_api(call.method, call.path)))
}

/// Returns an error if `data` contains a new service with an invalid name. The names of existing services are not
/// checked again.
fn check_names<'d>(registry: &Registry, data: impl IntoIterator<Item = &'d Datum>) -> Result<()> {
    let mut new = data.into_iter().filter(|datum| registry.find_service(&datum.service).is_none());
    new.try_for_each(|datum| check_service_name(&datum.service.name))
}

/// Handles `PUT distro/datum`: a Nacos node sends the instances of services that have changed. A body without any
/// service is accepted, because Nacos would repeat a refused request again and again.
pub(crate) fn push(call: &Call<'_>) -> Result<Step> {
    let registry = call.app.registry.clone();
    with_body(call, move |body| pushed(&registry, body))
}

/// Parses the services and instances that a Nacos node has sent.
fn pushed(registry: &Registry, body: &[u8]) -> Result<Option<NacosRequest>> {
    let data = datum::parse(body)?;
    check_names(registry, &data)?;
    Ok((!data.is_empty()).then_some(NacosRequest::Push(data)))
}

/// Handles `PUT distro/checksum`: a Nacos node sends the checksums of all services that it owns. If a checksum differs,
/// this node requests the service from the address in the parameter `source`. That address must belong to another
/// member. Otherwise anybody could make this node send requests to any address.
pub(crate) fn checksum(call: &Call<'_>) -> Result<Step> {
    if call.app.cluster.is_none() {
        return no_such_api(call);
    }
    let source = call.present("source")?;
    let members = &call.app.members;
    let may_say = call.app.auth.speaks_for(call.app, source, call.peer);
    if !may_say || !members.knows(source) || members.own().address() == source {
        return Err(Error::Denied(format!("source {source} is no other member of this cluster")));
    }
    let source: Arc<str> = source.into();
    with_body(call, move |body| Ok(Some(NacosRequest::Checksums { source, sums: distro::parse_checksums(body)? })))
}

/// Handles `GET distro/datum`: a Nacos node requests the instances of the services that the body names.
pub(crate) fn fetch(call: &Call<'_>) -> Result<Step> {
    with_body(call, wanted)
}

/// Parses the names of the services whose instances a Nacos node wants to have.
fn wanted(body: &[u8]) -> Result<Option<NacosRequest>> {
    let mut services = distro::parse_keys(body).map_err(|error| Error::Input(error.message().to_owned()))?;
    // Return each service only once, even if the body names it several times.
    let mut seen = HashSet::with_capacity(services.len());
    services.retain(|service| seen.insert(service.clone()));
    Ok(Some(NacosRequest::Fetch(services)))
}

/// Handles `GET distro/datums`: answers with the instances of all services. A Nacos node sends this request when it
/// starts.
pub(crate) fn snapshot(call: &Call<'_>) -> Result<Step> {
    match PeerCall::of(call) {
        Some(peer_call) => Ok(peer_call.send(NacosRequest::FetchAll)),
        None => no_such_api(call),
    }
}

#[cfg(test)]
mod tests;
