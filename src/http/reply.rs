//! Turns results and errors into HTTP answers. No other module chooses a status code (`spec/instance-api.md` 3).

mod administration;
mod configuration;
mod failure;
mod like_2;

pub(crate) use failure::Failure;

use std::net::IpAddr;
use std::sync::LazyLock;

use bytes::Bytes;
use http_body_util::Full;
use hyper::header::{
    ACCEPT, AUTHORIZATION, CACHE_CONTROL, CONTENT_SECURITY_POLICY, CONTENT_TYPE, HeaderMap, HeaderName, HeaderValue,
    LOCATION, REFERRER_POLICY, RETRY_AFTER, SET_COOKIE, X_CONTENT_TYPE_OPTIONS, X_FRAME_OPTIONS,
};
use hyper::{Method, Response, StatusCode};
use serde::Serialize;

use super::body::BodyError;
use super::outgoing::Streamed;
use crate::api::backups::Download;
use crate::api::instances::lists::DatedList;
use crate::error::Error;
use crate::model::member::OUTDATED;
use crate::model::rejection::Rejection;
use crate::wire::answer::Envelope;
use crate::wire::wrapped;

/// The header that names the right that a refused caller lacks, such as `permission w for dev:*:*`.
const NEEDED_RIGHT: HeaderName = HeaderName::from_static("nacre-needed-right");
const TEXT: HeaderValue = HeaderValue::from_static("text/plain;charset=UTF-8");
const JSON: HeaderValue = HeaderValue::from_static("application/json");
const FORWARDED: HeaderValue = HeaderValue::from_static("application/json;charset=UTF-8");
const HTML: HeaderValue = HeaderValue::from_static("text/html;charset=UTF-8");
const ACTUATOR: HeaderValue = HeaderValue::from_static("application/vnd.spring-boot.actuator.v3+json");
const OCTETS: HeaderValue = HeaderValue::from_static("application/octet-stream");
const METRICS: HeaderValue = HeaderValue::from_static("text/plain;version=0.0.4;charset=utf-8");

/// The content security policy of all answers except the pages of the web console. It is the same as in Nacos.
const SCRIPTS: HeaderValue = HeaderValue::from_static("script-src 'self'");

/// The standard headers of all answers but the texts of configurations.
static STANDARD: LazyLock<HeaderMap> =
    LazyLock::new(|| HeaderMap::from_iter([(CONTENT_TYPE, JSON), (CONTENT_SECURITY_POLICY, SCRIPTS)]));

/// Headers for the pages of the web console. They forbid the browser to load anything from other websites, to show the
/// page inside another one, and to store it.
const PAGE_HEADERS: [(HeaderName, HeaderValue); 5] = [
    (
        CONTENT_SECURITY_POLICY,
        HeaderValue::from_static(
            "default-src 'none'; script-src 'self'; style-src 'self'; img-src 'self'; connect-src 'self'; \
             form-action 'self'; base-uri 'none'; frame-ancestors 'none'",
        ),
    ),
    (X_FRAME_OPTIONS, HeaderValue::from_static("DENY")),
    (X_CONTENT_TYPE_OPTIONS, NOSNIFF),
    (REFERRER_POLICY, HeaderValue::from_static("no-referrer")),
    (CACHE_CONTROL, HeaderValue::from_static("no-store")),
];
const NOSNIFF: HeaderValue = HeaderValue::from_static("nosniff");
const FOR_A_YEAR: HeaderValue = HeaderValue::from_static("public, max-age=31536000, immutable");

/// The type of a file that the pages of the web console use.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum File {
    /// A CSS file.
    Style,
    /// A JavaScript file.
    Script,
    /// An SVG image.
    Icon,
}

/// An answer to a request. [`Reply::into_response`] turns it into an HTTP response, which also depends on the method
/// and the headers of the request.
#[derive(Debug, Clone)]
pub(crate) struct Reply {
    status: StatusCode,
    content_type: Option<HeaderValue>,
    /// The standard headers, of which the first is a content type. Copying a finished map costs much less than filling one.
    standard: &'static HeaderMap,
    /// Additional headers of this answer. They replace standard headers with the same name, such as
    /// `Content-Security-Policy`.
    headers: Vec<(HeaderName, HeaderValue)>,
    body: Bytes,
    substitute: Option<Box<Substitute>>,
}

/// What the server sends in place of the body. It becomes an extension of the response.
#[derive(Debug, Clone)]
enum Substitute {
    /// The large list whose printed text is the body.
    List(DatedList),
    Download(Streamed),
}

/// The JSON body of an error, in the format of Spring, the web framework of Nacos.
#[derive(Serialize)]
struct ErrorBody<'a> {
    timestamp: String,
    status: u16,
    error: &'a str,
    message: &'a str,
    path: &'a str,
}

/// The JSON body of an answer to a change of users, roles or permissions.
#[derive(Serialize)]
struct ResultBody<'a> {
    code: u16,
    message: &'a str,
    data: Option<()>,
}

impl Reply {
    fn new(status: StatusCode, content_type: Option<HeaderValue>, body: impl Into<Bytes>) -> Self {
        Self { status, content_type, standard: &STANDARD, headers: Vec::new(), body: body.into(), substitute: None }
    }

    /// Creates the answer `ok`. Nacos clients compare the body with this word.
    pub(crate) fn ok() -> Self {
        Self::text("ok")
    }

    /// A plain text with status 200.
    pub(crate) fn text(body: impl Into<Bytes>) -> Self {
        Self::new(StatusCode::OK, Some(TEXT), body)
    }

    /// A JSON text with status 200.
    pub(crate) fn json(body: impl Into<Bytes>) -> Self {
        Self::new(StatusCode::OK, Some(JSON), body)
    }

    /// A list of instances with status 200.
    pub(crate) fn list(list: DatedList) -> Self {
        if !list.is_large() {
            return Self::json(list.joined());
        }
        let printed = list.printed().clone();
        Self { substitute: Some(Box::new(Substitute::List(list))), ..Self::json(printed) }
    }

    /// A large file that a browser saves.
    pub(super) fn download(download: Download) -> Self {
        let empty = Self::archive(&download.name, Vec::new()).with_header((X_CONTENT_TYPE_OPTIONS, NOSNIFF));
        Self { substitute: Some(Box::new(Substitute::Download(Streamed::new(download)))), ..empty }
    }

    /// A page of the web console.
    pub(crate) fn page(html: impl Into<Bytes>) -> Self {
        Self { headers: PAGE_HEADERS.into(), ..Self::new(StatusCode::OK, Some(HTML), html) }
    }

    /// Creates a page of the web console with status 404, which says that something doesn't exist.
    pub(crate) fn missing_page(html: impl Into<Bytes>) -> Self {
        Self { status: StatusCode::NOT_FOUND, ..Self::page(html) }
    }

    /// Creates a page of the web console that explains `error`. Its status code is the one that the API uses for this
    /// error.
    pub(crate) fn failed_page(error: &Error, html: impl Into<Bytes>) -> Self {
        Self { status: Self::error(error).status, ..Self::page(html) }
    }

    /// Creates the answer with a file of the web console, such as its style sheet. The URL of the file changes whenever
    /// its content changes, so browsers may cache it for a year.
    pub(crate) fn asset(file: File, text: &'static str) -> Self {
        let content_type = HeaderValue::from_static(match file {
            File::Style => "text/css;charset=UTF-8",
            File::Script => "text/javascript;charset=UTF-8",
            File::Icon => "image/svg+xml",
        });
        let headers = vec![(CACHE_CONTROL, FOR_A_YEAR), (X_CONTENT_TYPE_OPTIONS, NOSNIFF)];
        Self { headers, ..Self::new(StatusCode::OK, Some(content_type), text) }
    }

    /// Creates an answer with a JSON text and the content type that Spring Boot uses below `/actuator`.
    pub(crate) fn actuator(body: impl Into<Bytes>) -> Self {
        Self::new(StatusCode::OK, Some(ACTUATOR), body)
    }

    /// Creates the answer of Spring Boot to a readiness probe that fails.
    pub(super) fn out_of_service() -> Self {
        Self::new(StatusCode::SERVICE_UNAVAILABLE, Some(ACTUATOR), "{\"status\":\"OUT_OF_SERVICE\"}")
    }

    /// Creates an answer with metrics in the text format of Prometheus.
    pub(crate) fn metrics(text: impl Into<Bytes>) -> Self {
        Self::new(StatusCode::OK, Some(METRICS), text)
    }

    /// Creates an answer with binary data for another member of the cluster (`spec/distro.md` 8).
    pub(crate) fn octets(body: impl Into<Bytes>) -> Self {
        Self::new(StatusCode::OK, Some(OCTETS), body)
    }

    /// Redirects a browser to another address.
    pub(crate) fn redirect(address: impl AsRef<str>) -> Self {
        let reply = Self::new(StatusCode::FOUND, None, Bytes::new());
        // The address of a redirect contains parts of the request. If a client has sent parts that are not allowed in a
        // header, the answer has no `Location` header.
        match HeaderValue::from_bytes(address.as_ref().as_bytes()) {
            Ok(address) => reply.with_header((LOCATION, address)),
            Err(_) => reply,
        }
    }

    /// Refuses a request to a URL that an operator has blocked (`spec/instance-api.md` 1, step 1). The operator has
    /// chosen `status` as the status code for this URL.
    pub(crate) fn limited(status: i32) -> Self {
        let status = u16::try_from(status).ok().and_then(|code| StatusCode::from_u16(code).ok());
        Self::new(status.unwrap_or(StatusCode::SERVICE_UNAVAILABLE), None, Bytes::new())
    }

    /// Refuses a request because the status of this node, such as DOWN, doesn't allow it (`spec/instance-api.md` 1,
    /// step 2). `obstacle` says why the node can't serve clients yet. It is `None` if only a setting of an operator
    /// keeps clients away (`spec/distro.md` 11).
    pub(crate) fn closed(status: &str, obstacle: Option<&str>) -> Self {
        let body = match obstacle {
            None => format!("server is {status}now, please try again later!"),
            Some(obstacle) => format!("server is {status}now, detailed error message: Optional[{obstacle}]"),
        };
        Self::new(StatusCode::SERVICE_UNAVAILABLE, None, body)
    }

    /// Passes on the answer of a Nacos node to which this node has forwarded a request. Like Nacos, this always sets
    /// the content type to JSON (`spec/distro.md` 5).
    pub(crate) fn forwarded(status: u16, body: Bytes) -> Self {
        let status = StatusCode::from_u16(status).unwrap_or(StatusCode::INTERNAL_SERVER_ERROR);
        Self::new(status, Some(FORWARDED), body)
    }

    /// Passes on the answer of a nacre node to which this node has forwarded a request. Plain text and JSON keep their
    /// content type. Any other content type is replaced by JSON, so that another node can't make this one send a web
    /// page.
    pub(crate) fn of_owner(status: u16, content_type: Option<&HeaderValue>, body: Bytes) -> Self {
        let content_type =
            content_type.map(|label| if [TEXT, JSON].contains(label) { label.clone() } else { FORWARDED });
        Self { content_type, ..Self::forwarded(status, body) }
    }

    /// Appends `more` to the body.
    #[must_use]
    pub(crate) fn followed_by(mut self, more: &[u8]) -> Self {
        if let Some(Substitute::List(list)) = self.substitute.take().map(|substitute| *substitute) {
            self.body = list.joined();
        }
        self.body = [&*self.body, more].concat().into();
        self
    }

    /// Refuses a request that another node has forwarded, because this node can't handle it (`spec/distro.md` 5). If
    /// the other node runs nacre, it then handles the request itself.
    pub(crate) fn misdirected(peer: IpAddr, path: &str) -> Self {
        let message = format!("receive invalid redirect request from peer {}", peer.to_canonical());
        Self::framework_error(StatusCode::BAD_REQUEST, &message, path)
    }

    /// Tells a node that this one is not of its cluster.
    pub(crate) fn of_another_cluster() -> Self {
        Self::new(StatusCode::CONFLICT, Some(TEXT), "this node is not of your cluster".to_owned())
    }

    /// Tells a readiness probe why this node is not ready for clients.
    pub(crate) fn not_ready(reason: &str) -> Self {
        Self::new(StatusCode::INTERNAL_SERVER_ERROR, Some(TEXT), reason.to_owned())
    }

    /// Creates the answer for an operation that has failed (`spec/instance-api.md` 3.2).
    pub(crate) fn error(error: &Error) -> Self {
        let status = match error {
            Error::Input(_) => StatusCode::BAD_REQUEST,
            Error::Denied(_) => StatusCode::FORBIDDEN,
            Error::Refused(_) | Error::Storage(_) | Error::Undecided(_) | Error::Setup(_) => {
                StatusCode::INTERNAL_SERVER_ERROR
            }
            Error::Limit(_) | Error::Unavailable(_) => StatusCode::SERVICE_UNAVAILABLE,
        };
        match error {
            Error::Denied(text) => Self::new(status, Some(TEXT), text.clone()),
            other => Self::caused(status, other.message()),
        }
    }

    /// Creates the answer to a successful request to the API of Nacos 2.x or 3.x. `data` must be JSON.
    pub(crate) fn success(data: &[u8]) -> Self {
        Self::success_of(&[data])
    }

    /// Like [`success`](Self::success), but prints the data itself. Fails if the answer would be too large.
    pub(crate) fn printed(data: &impl Serialize) -> Result<Self, Error> {
        Envelope::success().print(data).map(Self::json)
    }

    /// Like [`success`](Self::success), but the data come in several pieces.
    pub(crate) fn success_of(data: &[&[u8]]) -> Self {
        Self::json(wrapped::object_of(0, Some("success"), data))
    }

    /// Creates the answer to a request to the API of Nacos 2.x or 3.x that has failed. `text` explains the failure to
    /// people.
    pub(crate) fn failure(failure: Failure, text: &str) -> Self {
        Self::coded(failure.parts(), text)
    }

    /// Answers with JSON that says why there is nothing to show.
    pub(super) fn missing_json(body: Vec<u8>) -> Self {
        Self { status: StatusCode::NOT_FOUND, ..Self::json(body) }
    }

    /// Refuses a request whose path is ambiguous, for example because it contains `//`.
    pub(crate) fn bad_path(fault: &str) -> Self {
        Self::caused(StatusCode::BAD_REQUEST, fault)
    }

    /// Refuses a request whose body could not be read.
    pub(super) fn unread(error: &BodyError) -> Self {
        match error {
            BodyError::TooLarge { limit_bytes } => {
                let fault = format!("the body is larger than {limit_bytes} bytes");
                Self::caused(StatusCode::PAYLOAD_TOO_LARGE, &fault)
            }
            BodyError::Broken(_) => Self::error(&Error::Input(error.to_string())),
        }
    }

    pub(crate) fn caused(status: StatusCode, fault: &str) -> Self {
        Self::new(status, Some(TEXT), format!("caused: {fault};"))
    }

    /// Refuses a CORS preflight request from a website that is not allowed.
    pub(crate) fn foreign_origin() -> Self {
        Self::new(StatusCode::FORBIDDEN, Some(TEXT), "Invalid CORS request")
    }

    /// Refuses a change because the page of another website may have made the browser send it.
    pub(crate) fn foreign_page(path: &str) -> Self {
        let message = "pages of other origins may not change anything here, unless nacre.cors.allow-origins names them";
        Self::forbidden(message, path)
    }

    /// Creates the answer to an unknown path or method of the naming API, which is below `/v1/ns`
    /// (`spec/instance-api.md` 3.3). `path` is the path as the client sent it.
    pub(crate) fn no_such_api(method: &Method, path: &str) -> Self {
        Self::framework_error(StatusCode::NOT_IMPLEMENTED, &format!("no such api:{method}:{path}"), path)
    }

    /// Creates the answer to an unknown path outside of the naming API `/v1/ns` (`spec/instance-api.md` 3.3).
    pub(crate) fn not_found(path: &str) -> Self {
        Self::framework_error(StatusCode::NOT_FOUND, "No message available", path)
    }

    /// Creates the answer to a request whose path exists, but not for this HTTP method. As in Nacos, the status is 500.
    /// The naming API `/v1/ns` uses [`no_such_api`](Self::no_such_api) instead.
    pub(crate) fn wrong_method(method: &Method) -> Self {
        Self::caused(StatusCode::INTERNAL_SERVER_ERROR, &format!("Request method '{method}' not supported"))
    }

    /// Answers `OPTIONS` for a path that has routes with these methods.
    pub(super) fn options<'a>(methods: impl Iterator<Item = &'a Method>) -> Self {
        let names = methods.map(|method| if method == Method::GET { "GET,HEAD" } else { method.as_str() });
        let allowed = HeaderValue::try_from(names.chain(["OPTIONS"]).collect::<Vec<_>>().join(","));
        allowed.into_iter().fold(Self::text(""), |reply, allowed| reply.with_header((hyper::header::ALLOW, allowed)))
    }

    /// Refuses a request because the caller lacks the rights for it (`spec/auth.md` 3.2). Nacos clients recognize
    /// certain words in `message`, and then log in again.
    pub(crate) fn forbidden(message: &str, path: &str) -> Self {
        Self::framework_error(StatusCode::FORBIDDEN, message, path)
    }

    /// Refuses a machine that may not call this node at all. The header tells the commands that no login would help.
    pub(crate) fn to_refused_caller(message: &str, path: &str) -> Self {
        let header = (HeaderName::from_static("nacre-refused"), HeaderValue::from_static("machine"));
        Self::forbidden(message, path).with_header(header)
    }

    /// Refuses a request of a member whose format level is too low. If that member has forwarded it for a client, the
    /// status is 404, because the member then handles the request itself, and would pass any other refusal on.
    pub(crate) fn to_outdated_member(path: &str) -> Self {
        let status = if path.contains("/v1/core/") { StatusCode::FORBIDDEN } else { StatusCode::NOT_FOUND };
        Self::framework_error(status, &format!("the sender {OUTDATED}"), path)
    }

    /// Adds a header that names the right that the caller lacks. The body can't name it, because clients expect the
    /// text of Nacos.
    pub(crate) fn naming_needed_right(self, needed: &str) -> Self {
        match HeaderValue::from_bytes(needed.as_bytes()) {
            Ok(value) => self.with_header((NEEDED_RIGHT, value)),
            Err(_) => self,
        }
    }

    /// Returns what the caller lacks, if authentication has given this answer for that reason.
    pub(super) fn rejection(&self) -> Option<Rejection> {
        match self.status {
            _ if self.headers.iter().any(|(name, _)| *name == NEEDED_RIGHT) => Some(Rejection::Permission),
            StatusCode::FORBIDDEN | StatusCode::TOO_MANY_REQUESTS => Some(Rejection::Login),
            _ => None,
        }
    }

    /// Refuses a login after too many wrong passwords. The client may try again after `wait_s` seconds.
    pub(crate) fn locked_out(wait_s: u64) -> Self {
        let body = format!("too many failed logins, try again in {wait_s} s");
        Self::new(StatusCode::TOO_MANY_REQUESTS, Some(TEXT), body).with_header((RETRY_AFTER, wait_s.into()))
    }

    /// Confirms that users, roles or permissions have been changed (`spec/auth.md` 6).
    pub(crate) fn done(message: &str) -> Self {
        Self::result(StatusCode::OK, message)
    }

    /// Refuses to change the password of another user. As in Nacos, the HTTP status is 200, and only the code in the
    /// body is 403 (`spec/auth.md` 6.1).
    pub(crate) fn not_yours() -> Self {
        Self { status: StatusCode::OK, ..Self::result(StatusCode::FORBIDDEN, "authorization failed!") }
    }

    fn result(status: StatusCode, message: &str) -> Self {
        let body = serde_json::to_vec(&ResultBody { code: status.as_u16(), message, data: None });
        Self::new(status, Some(JSON), body.unwrap_or_default())
    }

    fn framework_error(status: StatusCode, message: &str, path: &str) -> Self {
        let body = ErrorBody {
            timestamp: jiff::ZonedDateTime::now().strftime("%Y-%m-%dT%H:%M:%S%.3f%:z").to_string(),
            status: status.as_u16(),
            error: status.canonical_reason().unwrap_or_default(),
            message,
            path,
        };
        Self::new(status, Some(JSON), serde_json::to_vec(&body).unwrap_or_default())
    }

    /// Adds a header with the token of a successful login, as Nacos does.
    pub(crate) fn with_bearer(self, token: &str) -> Self {
        let Ok(mut value) = HeaderValue::try_from(format!("Bearer {token}")) else { return self };
        value.set_sensitive(true);
        self.with_header((AUTHORIZATION, value))
    }

    /// Adds a cookie for the browser.
    pub(crate) fn with_cookie(self, cookie: HeaderValue) -> Self {
        self.with_header((SET_COOKIE, cookie))
    }

    /// Adds a header to the answer.
    #[must_use]
    pub(crate) fn with_header(mut self, header: (HeaderName, HeaderValue)) -> Self {
        self.headers.push(header);
        self
    }

    /// Builds the HTTP response to a request with this method and these headers. As in Nacos, a plain text is labelled
    /// as JSON if the client asks for JSON. But it is never labelled as HTML. The text may repeat something from the
    /// request, and a browser would run scripts in it.
    pub(crate) fn into_response(self, method: &Method, headers: &HeaderMap) -> Response<Full<Bytes>> {
        let content_type =
            self.content_type.map(|label| if label == TEXT && wants_json(headers) { JSON } else { label });
        let (body, substitute) =
            if *method == Method::HEAD { (Bytes::new(), None) } else { (self.body, self.substitute) };
        let mut response = Response::new(Full::new(body));
        match substitute.map(|substitute| *substitute) {
            Some(Substitute::List(list)) => drop(response.extensions_mut().insert(list)),
            Some(Substitute::Download(download)) => drop(response.extensions_mut().insert(download)),
            None => {}
        }
        *response.status_mut() = self.status;
        let headers = response.headers_mut();
        *headers = self.standard.clone();
        match content_type {
            // The first standard header is the content type. It is replaced in place, because `insert` would grow the map.
            Some(label) => drop(headers.values_mut().next().map(|first| std::mem::replace(first, label))),
            None => drop(headers.remove(CONTENT_TYPE)),
        }
        for (name, value) in self.headers {
            if name == SET_COOKIE {
                headers.append(name, value);
            } else {
                headers.insert(name, value);
            }
        }
        response
    }
}

fn wants_json(headers: &HeaderMap) -> bool {
    let accept = headers.get(ACCEPT).map(HeaderValue::as_bytes).unwrap_or_default();
    let first = accept.split(|byte| *byte == b',' || *byte == b';').next().unwrap_or_default();
    first.trim_ascii().eq_ignore_ascii_case(b"application/json")
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn each_class_of_error_has_its_status() {
        let status = |error: Error| Reply::error(&error).status.as_u16();
        assert_eq!(status(Error::Input("x".into())), 400);
        assert_eq!(status(Error::Refused("x".into())), 500);
        assert_eq!(status(Error::Denied("x".into())), 403);
        assert_eq!(status(Error::Limit("x".into())), 503);
        assert_eq!(status(Error::Storage("x".into())), 500);
        assert_eq!(status(Error::Unavailable("x".into())), 503);
        assert_eq!(status(Error::Undecided("x".into())), 500);
        assert_eq!(Reply::error(&Error::Input("x".into())).body, "caused: x;");
    }

    #[test]
    fn texts_are_labelled_json_on_request_but_never_html() {
        let label = |accept: Option<&'static str>| {
            let mut headers = HeaderMap::new();
            accept.map(|text| headers.insert(ACCEPT, HeaderValue::from_static(text)));
            let response = Reply::ok().into_response(&Method::GET, &headers);
            response.headers().get(CONTENT_TYPE).unwrap().to_str().unwrap().to_owned()
        };
        assert_eq!(label(None), "text/plain;charset=UTF-8");
        assert_eq!(label(Some("*/*")), "text/plain;charset=UTF-8");
        assert_eq!(label(Some("application/json")), "application/json");
        assert_eq!(label(Some("application/json;q=0.9, text/plain")), "application/json");
        assert_eq!(label(Some("text/html")), "text/plain;charset=UTF-8");
    }

    #[test]
    fn what_an_operator_ends_has_no_label() {
        let response = Reply::limited(429).into_response(&Method::GET, &HeaderMap::new());
        assert_eq!((response.status().as_u16(), response.headers().get(CONTENT_TYPE)), (429, None));
        let response = Reply::closed("DOWN", None).into_response(&Method::GET, &HeaderMap::new());
        assert_eq!((response.status().as_u16(), response.headers().get(CONTENT_TYPE)), (503, None));
        assert_eq!(Reply::closed("DOWN", None).body, "server is DOWNnow, please try again later!");
        let why = "server is DOWNnow, detailed error message: Optional[Distro protocol is not initialized]";
        assert_eq!(Reply::closed("DOWN", Some("Distro protocol is not initialized")).body, why);
    }

    #[test]
    fn a_redirect_has_a_place_and_nothing_else() {
        let response = Reply::redirect("http://h/nacos/").into_response(&Method::GET, &HeaderMap::new());
        assert_eq!(response.status().as_u16(), 302);
        assert_eq!(response.headers().get(LOCATION).unwrap(), "http://h/nacos/");
        assert_eq!(response.headers().get(CONTENT_TYPE), None);
        let forged = Reply::redirect("http://h\r\nX: y/").into_response(&Method::GET, &HeaderMap::new());
        assert!(forged.headers().get(LOCATION).is_none());
    }

    #[test]
    fn the_error_object_has_the_members_of_the_reference_and_escapes_the_path() {
        let body = Reply::no_such_api(&Method::GET, "/nacos/v1/ns/\"x").body;
        let value: serde_json::Value = serde_json::from_slice(&body).unwrap();
        assert_eq!(value["status"], 501);
        assert_eq!(value["error"], "Not Implemented");
        assert_eq!(value["message"], "no such api:GET:/nacos/v1/ns/\"x");
        assert_eq!(value["path"], "/nacos/v1/ns/\"x");
        let pattern = regex::Regex::new(r"^\d{4}-\d\d-\d\dT\d\d:\d\d:\d\d\.\d{3}[+-]\d\d:\d\d$").unwrap();
        assert!(pattern.is_match(value["timestamp"].as_str().unwrap()), "{value}");
    }
}
