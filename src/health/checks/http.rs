//! Checks the health of an instance by sending it an HTTP request (`spec/health.md` 2.5). A healthy instance answers
//! with the expected status.

use std::net::SocketAddr;
use std::pin::pin;
use std::time::{Duration, Instant};

use bytes::Bytes;
use http_body_util::Empty;
use hyper::client::conn::http1;
use hyper::header::{CONNECTION, HOST, HeaderValue, LOCATION, USER_AGENT};
use hyper::{HeaderMap, Request, Response, StatusCode};
use hyper_util::rt::TokioIo;
use tokio::net::TcpStream;
use tokio::time::timeout;
use url::Url;

use super::result::{CheckResult, Finding};
use super::target;
use crate::model::address::{canonical, with_port};
use crate::model::check::Reason;
use crate::model::check::http::{final_status, headers_of};

/// Time limit from sending the request to receiving the response headers. Nacos has a limit of 500 ms, but only looks
/// at it once a second. So it accepts responses that take up to 1 s.
const ANSWER_LIMIT: Duration = Duration::from_millis(1_000);
/// The user agent that Nacos sends with its health checks. Instances may recognize the checks by it.
const AGENT: HeaderValue = HeaderValue::from_static("VIPServer");

/// Sends a GET request to the instance at `address`, which is registered as `host` (an IP address or a host name). Only
/// the response headers are read. An `expected_code` that no answer can have, such as 0, means 200.
pub(super) async fn check(address: SocketAddr, host: &str, path: &str, headers: &str, expected_code: i32) -> Finding {
    let checked = async {
        let request = request(host, address.port().into(), path, headers)
            .ok_or(Finding::new(CheckResult::Fail, Reason::BadPath))?;
        let start = Instant::now();
        let stream = target::connect(address).await?;
        let answer = timeout(ANSWER_LIMIT, ask(stream, request)).await.map_err(|_| CheckResult::Busy)?;
        let answer = answer.map_err(|_| CheckResult::Fail)?;
        let has_location = answer.headers().contains_key(LOCATION);
        let result = if answer.status() == final_status(expected_code).unwrap_or(StatusCode::OK.as_u16()) {
            CheckResult::Ok(start.elapsed().as_secs_f64() * 1_000.0)
        } else {
            failure(answer.status(), has_location)
        };
        Ok(Finding::new(result, Reason::HttpStatus(answer.status().as_u16())))
    };
    checked.await.unwrap_or_else(|result| result)
}

/// Creates the GET request that checks the health of an instance. Returns `None` if `path` is invalid or would lead to
/// another host or port.
fn request(host: &str, port: i32, path: &str, headers: &str) -> Option<Request<Empty<Bytes>>> {
    let base = Url::parse(&format!("http://{}/", with_port(&canonical(host), port))).ok()?;
    let target = base.join(path).ok()?;
    if target.scheme() != base.scheme() || target.host() != base.host() || target.port() != base.port() {
        return None;
    }
    let query = target.query().map(|query| format!("?{query}")).unwrap_or_default();
    let mut request = Request::get(format!("{}{query}", target.path())).body(Empty::new()).ok()?;
    let shown = match base.port() {
        Some(port) => format!("{}:{port}", base.host_str()?),
        None => base.host_str()?.to_owned(),
    };
    let map = request.headers_mut();
    map.insert(HOST, HeaderValue::from_str(&shown).ok()?);
    map.insert(USER_AGENT, AGENT);
    map.insert(CONNECTION, HeaderValue::from_static("close"));
    // These replace the usual ones. Only settings from Nacos or an earlier release can have invalid headers.
    let header = |(name, value): (&str, &str)| Some((name.parse().ok()?, value.as_bytes().try_into().ok()?));
    map.extend(headers_of(headers).flatten().filter_map(header).collect::<HeaderMap>());
    Some(request)
}

/// Sends the request and returns the response. Only its status and headers can be used, because the connection is
/// closed when this function returns.
async fn ask(stream: TcpStream, request: Request<Empty<Bytes>>) -> hyper::Result<Response<hyper::body::Incoming>> {
    let (mut sender, connection) = http1::handshake(TokioIo::new(stream)).await?;
    let mut answer = pin!(sender.send_request(request));
    tokio::select! {
        biased;
        answer = &mut answer => answer,
        // The server may close the connection right after it has sent the response. The response is still available
        // then.
        _ = connection => answer.await,
    }
}

/// Says how serious an unexpected status is.
fn failure(status: StatusCode, has_location: bool) -> CheckResult {
    match status {
        StatusCode::SERVICE_UNAVAILABLE => CheckResult::Busy,
        StatusCode::MOVED_PERMANENTLY | StatusCode::FOUND | StatusCode::SEE_OTHER | StatusCode::TEMPORARY_REDIRECT
            if has_location =>
        {
            CheckResult::Fail
        }
        // As in Nacos, these statuses make the instance unhealthy only if they come several times in a row.
        StatusCode::NO_CONTENT | StatusCode::RESET_CONTENT | StatusCode::NOT_MODIFIED => CheckResult::Fail,
        _ => CheckResult::FailNow,
    }
}

#[cfg(test)]
mod tests;
