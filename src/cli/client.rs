//! Sends single requests to a server for `nacre migrate`, `nacre drill --watch` and `nacre configs`.
//!
//! The methods of a [`Reader`] block, and several threads may call them at once. A reader doesn't use the login of
//! [`Session`], because it has to try the login routes of several versions, and to log in again when a token is refused.

use std::fmt;
use std::sync::Arc;
use std::time::Duration;

use parking_lot::Mutex;
use serde::de::DeserializeOwned;
use serde_json::Value;
use tokio::runtime::Runtime;

use crate::cli::loadgen::client::{Connection, Fault, Request, Session, encoded};
use crate::cli::loadgen::flags::TargetFlags;
use crate::error::{Error, Result};

/// The login routes in the order in which they are tried. Nacos 3 may lack the first one.
const LOGINS: [&str; 2] = ["/v1/auth/users/login", "/v3/auth/user/login"];
/// A message repeats at most this many characters of an answer.
const QUOTED_CHARS: usize = 200;

/// An answer of the server.
pub(crate) struct Reply {
    status: u16,
    body: Vec<u8>,
}

impl Reply {
    pub(crate) fn status(&self) -> u16 {
        self.status
    }

    pub(crate) fn is_ok(&self) -> bool {
        self.status == 200
    }

    /// Whether the server doesn't have the route, or the thing that the request names.
    pub(crate) fn is_missing(&self) -> bool {
        matches!(self.status, 404 | 410)
    }

    pub(crate) fn is_denied(&self) -> bool {
        matches!(self.status, 401 | 403)
    }

    /// Whether the server refuses a parameter of the request.
    pub(crate) fn is_bad_request(&self) -> bool {
        self.status == 400
    }

    /// Returns the body as JSON, or `None` if it is something else. An empty body counts as `null`. If an object has a
    /// member twice, the last one counts.
    pub(crate) fn json(&self) -> Option<Value> {
        if self.body.is_empty() { Some(Value::Null) } else { serde_json::from_slice(&self.body).ok() }
    }

    /// Returns the body, if it is UTF-8.
    pub(crate) fn text(&self) -> Option<&str> {
        str::from_utf8(&self.body).ok()
    }

    pub(crate) fn parsed<T: DeserializeOwned>(&self) -> Option<T> {
        serde_json::from_slice(&self.body).ok()
    }

    /// Returns what the server says about a failure.
    pub(crate) fn explanation(&self) -> String {
        let message = self.json().and_then(|json| Some(json.get("message")?.as_str()?.to_owned()));
        message.unwrap_or_else(|| String::from_utf8_lossy(&self.body).into_owned())
    }

    pub(crate) fn says(&self, words: &str) -> bool {
        String::from_utf8_lossy(&self.body).contains(words)
    }
}

impl fmt::Display for Reply {
    /// Writes the status and the server's explanation. The body of a success may hold secrets, so it is left out.
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let text = self.explanation();
        write!(f, "status {}", self.status)?;
        if self.is_ok() || text.trim().is_empty() || text.trim_start().starts_with('<') {
            return Ok(());
        }
        write!(f, ": {}", text.trim().chars().take(QUOTED_CHARS).collect::<String>())
    }
}

/// The connections to one server, and the user who reads it.
pub(crate) struct Reader {
    idle: Mutex<Vec<Connection>>,
    session: Arc<Session>,
    /// The name and the password.
    user: Option<(String, String)>,
    /// The header with the token of the last login, or an empty text.
    authorization: Mutex<String>,
    /// The longest time for one request.
    timeout: Duration,
    runtime: Runtime,
}

impl Reader {
    /// Prepares the reading of the server that `flags` name. Its URL comes from `flag`. With `at_root`, the server has
    /// no context path.
    pub(crate) fn new(flag: &str, flags: &TargetFlags, at_root: bool, timeout: Duration) -> Result<Self> {
        // The session is anonymous as long as nobody calls its `log_in`.
        let session = Session::for_flag(flag, flags)?;
        let session = if at_root { session.without_context() } else { session };
        let (idle, authorization, user) =
            (Mutex::default(), Mutex::default(), flags.username.clone().zip(flags.password.clone()));
        Ok(Self { idle, session, user, authorization, timeout, runtime: crate::cli::loadgen::runtime(1)? })
    }

    /// Returns the host, the port and the context path of the server.
    pub(crate) fn place(&self) -> String {
        format!("{}{}", self.session.server.host, self.session.server.context)
    }

    pub(crate) fn user(&self) -> Option<&str> {
        self.user.as_ref().map(|(name, _)| name.as_str())
    }

    /// Logs in, if there is a user.
    pub(crate) fn log_in(&self) -> Result<()> {
        let Some((name, password)) = &self.user else { return Ok(()) };
        let failed = |why: &dyn fmt::Display| format!("{name} can't log in to {}: {why}", self.place());
        let body = format!("username={}&password={}", encoded(name), encoded(password));
        for route in LOGINS {
            let request = Request { method: "POST", target: route.into(), body: body.clone() };
            let reply = self.send(&request, "").map_err(|fault| Error::Unavailable(failed(&fault)))?;
            if reply.is_missing() {
                continue;
            }
            if reply.status == 503 {
                return Err(Error::Unavailable(failed(&reply)));
            }
            if !reply.is_ok() {
                return Err(Error::Denied(failed(&format_args!("check --username and the password ({reply})"))));
            }
            let json = reply.json().unwrap_or_default();
            let token = json.get("accessToken").and_then(Value::as_str);
            let token = token.filter(|token| token.bytes().all(|byte| byte.is_ascii_graphic()));
            let token = token.ok_or_else(|| Error::Unavailable(failed(&"the answer has no valid token")))?;
            *self.authorization.lock() = format!("Authorization: Bearer {token}\r\n");
            return Ok(());
        }
        Err(Error::Unavailable(failed(&"the server has no logins; leave out --username")))
    }

    /// Sends one GET request. `target` is the path after the context path, with the query.
    pub(crate) fn get(&self, target: &str) -> Result<Reply, Fault> {
        let authorization = self.authorization.lock().clone();
        self.send(&Request::get(target), &authorization)
    }

    /// Sends JSON. The request is never repeated, so it gets a new connection, which the server can't have closed.
    pub(crate) fn post_json(&self, target: &str, body: String) -> Result<Reply, Fault> {
        self.idle.lock().clear();
        let headers = format!("{}Content-Type: application/json\r\n", self.authorization.lock());
        self.send(&Request { method: "POST", target: target.into(), body }, &headers)
    }

    fn send(&self, request: &Request, headers: &str) -> Result<Reply, Fault> {
        let idle = self.idle.lock().pop();
        let mut connection = idle.unwrap_or_else(|| Connection::new(&self.session, self.timeout));
        let answer = self.runtime.block_on(connection.long_poll(request, headers, Duration::ZERO));
        let reply = answer.map(|answer| Reply { status: answer.status, body: answer.body.to_vec() });
        let mut idle = self.idle.lock();
        // If the server has closed one idle connection, it has probably closed all of them.
        if reply.is_ok() {
            idle.push(connection)
        } else {
            idle.clear()
        }
        reply
    }
}
