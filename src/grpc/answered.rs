//! Describes an answered gRPC request for the metrics and the logs.
//!
//! The logs show it like an HTTP request: `GRPC /InstanceRequest?type=registerInstance&serviceName=orders`. They show
//! only the type and the names. Headers and all other fields are left out, because they can contain secrets.

use std::borrow::Cow;
use std::convert::Infallible;
use std::sync::Arc;
use std::time::Instant;

use hyper::body::Incoming;
use serde::Deserialize;
use tonic::{Code, Status};

use super::client::Client;
use super::payload::Payload;
use super::requests::known_kind;
use super::{Grpc, stream};
use crate::api::App;
use crate::api::answered::{self, Counter, Exchange};
use crate::telemetry::access::Request;

/// The `resultCode` of a successful answer.
const SUCCESS: u16 = 200;
/// The code under which a message is recorded that could not be received, or that names an unknown method.
const BAD_MESSAGE: u16 = 400;
/// All types of requests that this node doesn't know are counted under this one.
const UNKNOWN: &str = "unknown";
/// A larger request is logged without its names, because reading it once more would take too long.
const MAX_READ_BYTES: usize = 64 << 10;

/// A request and its answer.
#[derive(Clone, Copy)]
pub(super) struct Answered<'a> {
    pub(super) client: &'a Client,
    /// It is `None` if the message could not be received.
    pub(super) request: Option<&'a Payload>,
    /// The code and the reason, if the request was refused.
    pub(super) refusal: Option<(u16, &'a str)>,
    /// The size of the answer.
    pub(super) bytes: usize,
}

/// The fields of a request that the logs show.
#[derive(Default, Deserialize)]
#[serde(rename_all = "camelCase")]
struct Names {
    r#type: Option<String>,
    namespace: Option<String>,
    group_name: Option<String>,
    service_name: Option<String>,
    tenant: Option<String>,
    group: Option<String>,
    data_id: Option<String>,
}

/// Answers one HTTP/2 request, and records it if it fails with a status of gRPC before it has become a [`Payload`].
pub(super) async fn answer(
    grpc: Arc<Grpc>,
    client: Arc<Client>,
    request: (Option<stream::Method>, Incoming),
) -> Result<hyper::Response<tonic::body::Body>, Infallible> {
    let begun = Instant::now();
    let response = stream::answer(Arc::clone(&grpc), Arc::clone(&client), request).await?;
    if let Some(status) = Status::from_header_map(response.headers()).filter(|status| status.code() != Code::Ok) {
        let reason = format!("{:?} {}", status.code(), status.message());
        Answered { client: &client, request: None, refusal: Some((BAD_MESSAGE, &reason)), bytes: 0 }
            .record(&grpc.app, begun);
    }
    Ok(response)
}

impl Answered<'_> {
    /// Counts and logs the request, which arrived at `begun`.
    pub(super) fn record(self, app: &App, begun: Instant) {
        answered::record(app, Counter::Kind(self.kind()), begun, self);
    }

    fn kind(&self) -> &'static str {
        self.request.and_then(|request| known_kind(request.kind())).unwrap_or(UNKNOWN)
    }
}

impl Exchange for Answered<'_> {
    fn status(&self) -> u16 {
        self.refusal.map_or(SUCCESS, |(code, _)| code)
    }

    fn is_refused(&self) -> bool {
        self.refusal.is_some()
    }

    fn target(&self) -> Cow<'_, str> {
        let json = self.request.map(Payload::json).filter(|json| json.len() <= MAX_READ_BYTES);
        let names: Names = json.and_then(|json| serde_json::from_slice(json).ok()).unwrap_or_default();
        let fields = [
            ("type", names.r#type),
            ("namespace", names.namespace),
            ("groupName", names.group_name),
            ("serviceName", names.service_name),
            ("tenant", names.tenant),
            ("group", names.group),
            ("dataId", names.data_id),
        ];
        let given = fields.into_iter().filter_map(|(name, value)| Some((name, value?)));
        let query = form_urlencoded::Serializer::new(String::new()).extend_pairs(given).finish();
        format!("/{}?{query}", self.kind()).into()
    }

    fn line<'a>(&'a self, target: &'a str) -> Request<'a> {
        Request {
            peer: self.client.conn.peer().ip(),
            method: "GRPC",
            target,
            version: "HTTP/2.0",
            agent: self.client.outbox.client().map(|client| client.agent.as_bytes()),
            source: None,
            status: self.status(),
            bytes: self.bytes as u64,
        }
    }

    fn reason(&self) -> Cow<'_, str> {
        self.refusal.map_or("", |(_, reason)| reason).into()
    }
}
