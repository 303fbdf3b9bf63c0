//! A simulated Nacos server for `nacre migrate`. It has the routes, the logins and the oddities of one version
//! (`spec/config-service-2x.md` 8). A request for any other route gets status 404.

use std::collections::HashMap;
use std::sync::{Arc, Mutex, MutexGuard};

use serde_json::{Value, json};

use super::data::{Data, PASSWORD};
use crate::receiver::{ReceivedRequest, reply, serve};

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum Version {
    V1,
    V2,
    V3,
}

impl Version {
    pub(super) fn name(self) -> &'static str {
        ["1.4.8", "2.5.1", "3.0.3"][self as usize]
    }
}

/// The parameters of a request.
pub(super) struct Params(HashMap<String, String>);

impl Params {
    pub(super) fn get(&self, name: &str) -> &str {
        self.0.get(name).map_or("", String::as_str)
    }

    fn number(&self, name: &str) -> usize {
        self.get(name).parse().expect("a number")
    }

    /// Cuts the wanted page out of `all`.
    pub(super) fn cut(&self, all: &[Value]) -> Vec<Value> {
        let size = self.number("pageSize");
        all.iter().skip((self.number("pageNo") - 1) * size).take(size).cloned().collect()
    }

    /// Returns a page from the database. Its order is another one for each page.
    pub(super) fn page(&self, mut all: Vec<Value>) -> Value {
        let shift = (self.number("pageNo") - 1).min(all.len());
        all.rotate_right(shift);
        json!({"totalCount": all.len(), "pageNumber": self.number("pageNo"), "pageItems": self.cut(&all)})
    }

    /// Whether the page is larger than this number of items.
    pub(super) fn exceeds(&self, count: usize) -> bool {
        self.number("pageSize") > count
    }
}

/// The status and the body of an answer.
pub(super) type Answer = (u16, String);

/// What happens instead of an ordinary answer.
pub(super) enum Mishap {
    Disconnect,
    /// The head of the answer announces a gigabyte.
    Oversize,
    Answer(Answer),
}

/// Sees each request first, with the path and the query. It may change the data.
type Hook = Box<dyn FnMut(&str, &mut Data) -> Option<Mishap> + Send>;

pub(super) struct State {
    pub(super) data: Data,
    pub(super) context: &'static str,
    pub(super) hook: Hook,
    /// The token of the administrator is this number.
    logins: usize,
    /// The method and the path of all requests.
    pub(super) requests: Vec<String>,
}

pub(super) struct StandIn {
    pub(super) url: String,
    state: Arc<Mutex<State>>,
}

impl StandIn {
    pub(super) fn start(data: Data) -> Self {
        let state = State { data, context: "/nacos", hook: Box::new(|_, _| None), logins: 0, requests: Vec::new() };
        let state = Arc::new(Mutex::new(state));
        let shared = Arc::clone(&state);
        let address = serve(move |request| shared.lock().expect("a lock").respond(request));
        Self { url: format!("http://{address}"), state }
    }

    pub(super) fn state(&self) -> MutexGuard<'_, State> {
        self.state.lock().expect("a lock")
    }
}

impl State {
    /// Returns the answer as it is sent, or `None` if the connection is to end.
    fn respond(&mut self, request: &ReceivedRequest) -> Option<String> {
        let (status, text) = match (self.hook)(&request.target, &mut self.data) {
            Some(Mishap::Disconnect) => return None,
            Some(Mishap::Oversize) => return Some("HTTP/1.1 200 X\r\nContent-Length: 1000000000\r\n\r\n".to_owned()),
            Some(Mishap::Answer(answer)) => answer,
            None => self.answer(request),
        };
        Some(reply(status, "", &text))
    }

    fn answer(&mut self, request: &ReceivedRequest) -> Answer {
        let (path, query) = request.target.split_once('?').unwrap_or((request.path(), ""));
        let token = request.header("Authorization").and_then(|value| value.strip_prefix("Bearer "));
        let body = request.body.as_slice();
        self.requests.push(format!("{} {path}", request.method));
        let pairs = [query.as_bytes(), body].into_iter().flat_map(|form| form_urlencoded::parse(form).into_owned());
        let (params, version) = (Params(pairs.collect()), self.data.version);
        let missing = (404, "<html>Not Found</html>".to_owned());
        let Some(route) = path.strip_prefix(self.context) else { return missing };
        let state = json!({"version": version.name()});
        match (route, version == Version::V3) {
            ("/v1/console/server/state", false) => (200, state.to_string()),
            ("/v3/admin/core/state", true) => wrapped(&state),
            ("/v1/auth/users/login", _) | ("/v3/auth/user/login", true) => self.log_in(&params),
            (_, true) if route.starts_with("/v1/") && params.get("tag").is_empty() => (410, String::new()),
            (_, is_3) => {
                match if is_3 { self.data.since_3(route, &params) } else { self.data.before_3(route, &params) } {
                    None => missing,
                    Some(answer) if token == Some(&self.logins.to_string()) => answer,
                    Some(_) => (403, json!({"status": 403, "message": "authorization failed!"}).to_string()),
                }
            }
        }
    }

    fn log_in(&mut self, params: &Params) -> Answer {
        if params.get("password") != PASSWORD {
            return (403, "user not found!".into());
        }
        self.logins += 1;
        let token = if params.get("username") == "root" { self.logins.to_string() } else { "of-a-user".into() };
        (200, json!({"accessToken": token, "tokenTtl": 18000}).to_string())
    }
}

/// Returns a success in the envelope of `/v2` and `/v3`.
pub(super) fn wrapped(data: &Value) -> Answer {
    (200, json!({"code": 0, "message": "success", "data": data}).to_string())
}
