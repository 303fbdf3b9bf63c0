//! Handles requests to `/actuator`, by which monitoring tools read the health, the version and the metrics of this node
//! (`spec/operator-api.md` 6 and 8).
//!
//! The paths and formats are those of Spring Boot, the framework that Nacos is built on. Nacos can also expose its
//! environment variables, its memory and its loggers below `/actuator`. nacre never does.

use std::sync::Arc;

use bytes::Bytes;
use http_body_util::Full;
use hyper::body::Incoming;
use hyper::header::HOST;
use hyper::{Method, Request, Response};

use super::auth::session::is_https;
use super::call::{Call, Step};
use super::path::{self, Path};
use super::reply::Reply;
use crate::error::{Error, Result};
use crate::os::task::spawn_blocking;
use crate::wire::json;

const HEALTH: &str = "/actuator/health";
const PROMETHEUS: &str = "/actuator/prometheus";

/// Returns the scheme, host and port by which the client reached this node, such as `https://nacos.example:8848`.
/// Returns an empty text if the request has no `Host` header.
pub(crate) fn origin(call: &Call<'_>) -> String {
    let host = call.headers.get(HOST).and_then(|host| host.to_str().ok());
    let scheme = if is_https(call.headers) { "https" } else { "http" };
    host.map(|host| format!("{scheme}://{host}")).unwrap_or_default()
}

/// Handles `GET /actuator`: answers with links to the parts of `/actuator` that clients can read.
pub(crate) fn links(call: &Call<'_>) -> Result<Step> {
    let base = format!("{}{}/actuator", origin(call), call.app.context.trim_end_matches('/'));
    let actuator = &call.app.actuator;
    let all = [
        ("self", "", true),
        ("health", "/health", true),
        ("info", "/info", actuator.info),
        ("prometheus", "/prometheus", actuator.prometheus),
    ];
    let mut out = b"{\"_links\":{".to_vec();
    json::separated(all.into_iter().filter(|(.., exposed)| *exposed), &mut out, |(name, place, _), out| {
        json::string(name, out);
        out.extend_from_slice(b":{\"href\":");
        json::string(&format!("{base}{place}"), out);
        out.extend_from_slice(b",\"templated\":false}");
    });
    out.extend_from_slice(b"}}");
    Ok(Step::Answer(Reply::actuator(out)))
}

/// Handles `GET /actuator/health`: answers `UP` as long as the process can answer at all, as Nacos does. Orchestrators
/// use this answer to decide whether to restart a process. Another path, `/v1/console/health/readiness`, says whether
/// the node is ready for clients.
pub(crate) fn health(_: &Call<'_>) -> Result<Step> {
    Ok(Step::Answer(up()))
}

/// Handles `GET /actuator/health/readiness`, the readiness probe of Spring Boot.
pub(super) fn readiness(call: &Call<'_>) -> Result<Step> {
    Ok(Step::Answer(if super::console::unready(call)?.is_none() { up() } else { Reply::out_of_service() }))
}

fn up() -> Reply {
    Reply::actuator("{\"status\":\"UP\"}")
}

/// Handles `GET /actuator/info`: answers with the version of nacre, or with status 404 if the settings hide it.
pub(crate) fn info(call: &Call<'_>) -> Result<Step> {
    if !call.app.actuator.info {
        return Ok(Step::Answer(Reply::not_found(call.path)));
    }
    let version = crate::model::release::VERSION;
    let body = format!("{{\"build\":{{\"artifact\":\"nacre\",\"name\":\"nacre\",\"version\":\"{version}\"}}}}");
    Ok(Step::Answer(Reply::actuator(body)))
}

/// Handles `GET /actuator/prometheus`: answers with the metrics, or with status 404 if the settings hide them.
pub(crate) fn prometheus(call: &Call<'_>) -> Result<Step> {
    if !call.app.actuator.prometheus {
        return Ok(Step::Answer(Reply::not_found(call.path)));
    }
    let (app, admitted) = (call.app.clone(), call.admitted()?.clone());
    Ok(Step::Blocking(Box::new(move || {
        let page = (app.actuator.collect)(&app)? + &crate::api::incidents::metrics::page(&app, Some(&admitted));
        Ok(Step::Answer(Reply::metrics(page)))
    })))
}

/// Answers requests on the separate port for metrics, which needs no login. Every path works with and without the
/// context path: `/nacos/actuator/prometheus` and `/actuator/prometheus` give the same answer.
pub(crate) struct MetricsServer {
    /// The context path, which all paths of the API begin with, such as `/nacos`. It may be empty.
    pub context: String,
    /// The function that collects the metrics.
    pub collect: Arc<dyn Fn() -> Result<String> + Send + Sync>,
}

impl MetricsServer {
    /// Answers one request. The body of the request is ignored.
    pub(crate) async fn answer(&self, request: Request<Incoming>) -> Response<Full<Bytes>> {
        let reply = self.reply(request.method(), request.uri().path()).await;
        reply.into_response(request.method(), request.headers())
    }

    async fn reply(&self, method: &Method, sent: &str) -> Reply {
        if !matches!(*method, Method::GET | Method::HEAD | Method::OPTIONS) {
            return Reply::not_found(sent);
        }
        let inside = match path::resolve(sent, &self.context) {
            Path::Outside => path::resolve(sent, ""),
            found => found,
        };
        match inside {
            Path::Inside(path) if path == HEALTH => up(),
            Path::Inside(path) if path == PROMETHEUS => self.page().await,
            Path::Inside(_) | Path::Outside => Reply::not_found(sent),
            Path::Refused(fault) => Reply::bad_path(fault),
        }
    }

    async fn page(&self) -> Reply {
        let collect = self.collect.clone();
        let page = spawn_blocking(move || collect()).await;
        let page = page.unwrap_or_else(|_| Err(Error::Unavailable("the metrics could not be written".into())));
        page.map_or_else(|error| Reply::error(&error), Reply::metrics)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[tokio::test]
    async fn the_port_for_metrics_serves_nothing_else() {
        let server = MetricsServer { context: "/nacos".into(), collect: Arc::new(|| Ok("up 1\n".into())) };
        let headers = hyper::HeaderMap::new();
        for (method, path, status) in [
            (Method::GET, "/actuator/prometheus", 200),
            (Method::GET, "/nacos/actuator/prometheus/", 200),
            (Method::HEAD, "/nacos/actuator/health", 200),
            (Method::GET, "/actuator/health", 200),
            (Method::OPTIONS, "/actuator/health", 200),
            (Method::POST, "/actuator/prometheus", 404),
            (Method::GET, "/actuator", 404),
            (Method::GET, "/", 404),
            (Method::GET, "/nacos/v1/ns/instance/list", 404),
            (Method::GET, "/nacos//actuator/health", 400),
        ] {
            let response = server.reply(&method, path).await.into_response(&method, &headers);
            assert_eq!(response.status().as_u16(), status, "{method} {path}");
        }
    }

    #[tokio::test]
    async fn metrics_that_fail_are_an_error() {
        let server = MetricsServer { context: String::new(), collect: Arc::new(|| Err(Error::Refused("no".into()))) };
        let reply = server.reply(&Method::GET, PROMETHEUS).await;
        assert_eq!(reply.into_response(&Method::GET, &hyper::HeaderMap::new()).status().as_u16(), 500);
    }
}
