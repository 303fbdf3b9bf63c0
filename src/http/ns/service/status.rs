//! Handles requests by which Nacos nodes compare the health of their instances (`spec/service-api.md` 2.8, 2.9).

use crate::cluster::message::NacosRequest;
use crate::error::{Error, Result};
use crate::http::call::{Call, Step};
use crate::http::ns::distro::PeerCall;
use crate::http::percent::unescape;
use crate::http::reply::Reply;
use crate::push::list::checksum_of;
use crate::wire::service::StatusReport;

/// Handles `PUT service/checksum`: answers with the checksum of a service.
pub(crate) fn checksum(call: &Call<'_>) -> Result<Step> {
    let named = call.service_unchecked()?;
    let unknown = || Error::Refused(format!("serviceName not found: {}", named.name));
    let service = call.find(&named)?.ok_or_else(unknown)?;
    Step::json(format!("{{\"checksum\":\"{}\"}}", checksum_of(&service)))
}

/// Handles `POST service/status`: a Nacos node of the same cluster sends the checksums of the services that it owns. If
/// a checksum differs, this node asks the sender for the health of the instances. As in Nacos, the answer is `ok` even
/// if the checksums can't be read.
pub(crate) fn status(call: &Call<'_>) -> Result<Step> {
    let body = unescape(call.body, true).ok_or_else(|| Error::Input("the body is not URL-encoded".into()))?;
    let report = StatusReport::parse(&String::from_utf8_lossy(&body))?;
    let members = &call.app.members;
    // The request contains the address of its sender. As in Nacos, a part of a member's address is enough, for example
    // the address without the port. But the checksums in the request are only used if the address is complete and
    // belongs to another member.
    if !members.all().iter().any(|member| member.address().contains(&report.sender)) {
        return Err(Error::Refused(format!("ip: {} is not in serverlist", report.sender)));
    }
    if report.is_null() {
        return Ok(Step::Answer(Reply::text("fail")));
    }
    let is_peer = members.knows(&report.sender) && members.own().address() != report.sender;
    match (PeerCall::of(call), report.sums()) {
        (Some(peer_call), Some((namespace, sums))) if is_peer => {
            Ok(peer_call.send(NacosRequest::Status { source: report.sender.into(), namespace, sums }))
        }
        _ => Ok(Step::Answer(Reply::ok())),
    }
}
