//! Lets the commands of the program talk to a server: finds it, logs in, and sends their requests.
//!
//! A [`Client`] first looks for the server. It takes the first address of the host that answers, and stays with it,
//! because a token or a plan may only be valid on one member. If the URL has no path, it tries `/nacos` and then none.
//!
//! These rules always hold:
//! - No redirect is followed and no proxy is used, so a password or a token only goes to the server that the user names.
//! - A request that may change something is sent once.
//!
//! [`endpoint`] parses the URL, [`namespaces`] finds a namespace by its name, and [`reader`] reads whole lists.

pub(crate) mod endpoint;
pub(crate) mod namespaces;
pub(crate) mod reader;

use std::collections::VecDeque;
use std::error::Error as StdError;
use std::io::{self, Read as _};
use std::net::SocketAddr;
use std::time::Duration;
use std::{fmt, iter};

use parking_lot::Mutex;
use reqwest::blocking::RequestBuilder;
use reqwest::header::{CONTENT_LENGTH, CONTENT_TYPE, LOCATION};
use serde::de::DeserializeOwned;
use serde_json::Value;

use self::endpoint::{DEFAULT_CONTEXT, Endpoint, Fault, MAX_BODY_BYTES, encoded, tls};
use crate::error::{Error, Result};
use crate::outbound;

/// The routes at which a server says its version without a login. Nacos 3 only has the second one.
const STATES: [&str; 2] = ["/v1/console/server/state", "/v3/admin/core/state"];
/// An address has this long to answer if the host has further ones.
const ADDRESS_TIMEOUT: Duration = Duration::from_secs(3);
/// A connection is closed after this pause, before a firewall may forget it.
const IDLE_TIMEOUT: Duration = Duration::from_secs(15);
/// The login routes in the order in which they are tried. Nacos 3 may lack the first one.
const LOGINS: [&str; 2] = ["/v1/auth/users/login", "/v3/auth/user/login"];
/// A node that requires TLS has these words in its answer to a plain request.
const ONLY_HTTPS: &str = "only accepts https";
/// A message repeats at most this many characters of an answer.
const QUOTED_CHARS: usize = 200;

/// An answer of the server.
pub(crate) struct Reply {
    status: u16,
    /// Where a redirect leads, without the query.
    location: Option<String>,
    /// The right that the user lacks, if the server is nacre.
    needed_right: Option<String>,
    /// Whether the server is nacre, and refuses all requests of this machine.
    is_machine_refused: bool,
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

    pub(crate) fn needed_right(&self) -> Option<&str> {
        self.needed_right.as_deref()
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
        if let Some(location) = &self.location {
            return format!("a redirect to {location}, which is not followed; give the final URL of the server");
        }
        let message = self.json().and_then(|json| Some(json.get("message")?.as_str()?.to_owned()));
        message.unwrap_or_else(|| String::from_utf8_lossy(&self.body).into_owned())
    }

    /// Returns the server's explanation without the frame that Nacos puts around it.
    pub(crate) fn reason(&self) -> String {
        let text = self.explanation();
        text.strip_prefix("caused: ").and_then(|inner| inner.strip_suffix(';')).unwrap_or(&text).to_owned()
    }

    /// Returns the state of a server, if this is one. Nacos 3 puts it into an envelope.
    pub(crate) fn state(&self) -> Option<Value> {
        let json = self.json().filter(|_| self.is_ok())?;
        [json.get("data"), Some(&json)].into_iter().flatten().find(|state| state.get("version").is_some()).cloned()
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

/// The user as whom a command logs in.
#[derive(Clone)]
pub(crate) struct Login {
    name: String,
    password: String,
    /// The flag that names the user.
    flag: &'static str,
    /// Whether the login waits until the server asks for one.
    is_on_demand: bool,
}

impl Login {
    /// Returns the user that `flag` names. An empty name is none.
    pub(crate) fn named(flag: &'static str, name: Option<&str>, password: Option<&str>) -> Result<Option<Self>> {
        let Some(name) = name.filter(|name| !name.is_empty()) else { return Ok(None) };
        let password = password.ok_or_else(|| Error::Input(format!("{flag} needs a password")))?;
        Ok(Some(Self { name: name.to_owned(), password: password.to_owned(), flag, is_on_demand: false }))
    }

    /// Returns the user of `--username`, or else that of the variable `NACRE_USERNAME`. The variable may be meant for
    /// another server, so its user only logs in if this one asks for that.
    pub(crate) fn of(name: Option<&str>, password: Option<&str>) -> Result<Option<Self>> {
        if name.is_some() || password.is_none() {
            return Self::named("--username", name, password);
        }
        let login = Self::named("NACRE_USERNAME", std::env::var("NACRE_USERNAME").ok().as_deref(), password)?;
        Ok(login.map(|login| Self { is_on_demand: true, ..login }))
    }
}

/// The connections to one server, and the user who has logged in. The methods block, and several threads may call them.
pub(crate) struct Client {
    http: Connections,
    endpoint: Endpoint,
    context: String,
    /// The answer with the [state](Reply::state) of the server. If there is none, this is the first answer.
    pub(crate) greeting: Result<Reply, Fault>,
    login: Option<Login>,
    token: Mutex<Option<String>>,
    /// The longest time for one request.
    timeout: Duration,
}

impl Client {
    /// Finds the server that `endpoint` names. [`Client::log_in`] is the next step.
    pub(crate) fn find(endpoint: Endpoint, login: Option<Login>, timeout: Duration) -> Result<Self> {
        let limit = if endpoint.other_addresses.is_empty() { timeout } else { ADDRESS_TIMEOUT };
        let mut queue: VecDeque<_> = endpoint.other_addresses.iter().map(|address| (*address, limit)).collect();
        let mut attempt = (endpoint.address, limit);
        let http = Connections::to(&endpoint, endpoint.address)?;
        let context = endpoint.context.clone().unwrap_or_else(|| DEFAULT_CONTEXT.to_owned());
        let greeting = Err(Fault::Closed);
        let mut client = Self { http, endpoint, context, greeting, login, token: Mutex::default(), timeout };
        let mut reason = None;
        loop {
            let (address, limit) = attempt;
            client.greeting = client.greet(&client.context, limit);
            let Err(fault) = client.greeting else { break };
            // An address that is only slow gets the whole time, after all others have had their turn.
            if fault == Fault::Timeout && limit < timeout {
                queue.push_back((address, timeout));
            }
            // An address that can't be reached explains least, so its fault replaces no earlier one.
            if !matches!(fault, Fault::Unreachable(_)) {
                reason = None;
            }
            let fault = *reason.get_or_insert(fault);
            attempt = match queue.pop_front() {
                Some(next) => next,
                // A gateway may close the connection for the routes of the state, and still pass the command's on.
                None if client.greeting.as_ref().err() == Some(&Fault::Closed) => return Ok(client),
                None => return Err(Error::Unavailable(format!("{} can't be reached: {fault}", client.place()))),
            };
            client.http = Connections::to(&client.endpoint, attempt.0)?;
        }
        if client.greeting.as_ref().is_ok_and(|reply| reply.is_bad_request() && reply.says(ONLY_HTTPS)) {
            return Err(Error::Input(format!("{} only accepts TLS; begin its URL with https://", client.place())));
        }
        if client.endpoint.context.is_none() {
            client.try_without_context();
        }
        if let Some(refusal) = client.greeting.as_ref().ok().filter(|reply| reply.is_machine_refused) {
            let json = refusal.json().unwrap_or_default();
            let reason = json.get("message").and_then(Value::as_str).unwrap_or_default();
            return Err(Error::Denied(format!("{}: {reason}", client.place())));
        }
        Ok(client)
    }

    /// Leaves out the context path from now on, if the server has no state below it, but has one without it.
    pub(crate) fn try_without_context(&mut self) {
        let has_state = |greeting: &Result<Reply, Fault>| greeting.as_ref().is_ok_and(|reply| reply.state().is_some());
        if !has_state(&self.greeting) {
            let at_root = self.greet("", self.timeout);
            if has_state(&at_root) {
                (self.context, self.greeting) = (String::new(), at_root);
            }
        }
    }

    /// Asks for the state of the server below `context`. Returns the first answer if there is none.
    fn greet(&self, context: &str, limit: Duration) -> Result<Reply, Fault> {
        let [first, second] =
            STATES.map(|route| move || send(self.http.fresh.get(self.url(context, route)).timeout(limit)));
        let first = first()?;
        if first.state().is_some() {
            return Ok(first);
        }
        Ok(second().ok().filter(|reply| reply.state().is_some()).unwrap_or(first))
    }

    /// Returns the host, the port and the context path of the server.
    pub(crate) fn place(&self) -> String {
        format!("{}:{}{}", self.endpoint.host, self.endpoint.port, self.context)
    }

    fn url(&self, context: &str, target: &str) -> String {
        let Endpoint { uses_tls, host, port, .. } = &self.endpoint;
        format!("{}://{host}:{port}{context}{target}", if *uses_tls { "https" } else { "http" })
    }

    /// Returns the user who has logged in.
    pub(crate) fn user(&self) -> Option<&str> {
        self.login.as_ref().filter(|_| self.token.lock().is_some()).map(|login| login.name.as_str())
    }

    /// Gets a new token, unless there is no user or the login waits for the server to ask.
    pub(crate) fn log_in(&self) -> Result<()> {
        self.login.as_ref().filter(|login| !login.is_on_demand).map_or(Ok(()), |login| self.ask_for_token(login))
    }

    fn ask_for_token(&self, Login { name, password, flag, .. }: &Login) -> Result<()> {
        let failed = |why: &dyn fmt::Display| format!("{name} can't log in to {}: {why}", self.place());
        let body = format!("username={}&password={}", encoded(name), encoded(password));
        for route in LOGINS {
            let request = self.http.fresh.post(self.url(&self.context, route)).timeout(self.timeout).body(body.clone());
            let reply = send(request.header(CONTENT_TYPE, "application/x-www-form-urlencoded;charset=UTF-8"));
            let reply = reply.map_err(|fault| Error::Unavailable(failed(&fault)))?;
            if reply.is_missing() {
                continue;
            }
            if reply.status == 503 || reply.location.is_some() {
                return Err(Error::Unavailable(failed(&reply)));
            }
            // The status 500 doesn't rule out a wrong password, so it also gets the advice below.
            if !reply.is_ok() && !reply.is_denied() && reply.status != 500 {
                return Err(Error::Denied(failed(&reply)));
            }
            if !reply.is_ok() {
                return Err(Error::Denied(failed(&format_args!("check {flag} and the password ({reply})"))));
            }
            let json = reply.json().unwrap_or_default();
            let token = json.get("accessToken").and_then(Value::as_str);
            let token = token.filter(|token| token.bytes().all(|byte| byte.is_ascii_graphic()));
            let token = token.ok_or_else(|| Error::Unavailable(failed(&"the answer has no valid token")))?;
            *self.token.lock() = Some(token.to_owned());
            return Ok(());
        }
        Err(Error::Unavailable(failed(&format_args!("the server has no logins; leave out {flag}"))))
    }

    /// Sends a GET request. `target` is the path after the context path, with the query. If the server denies it, the
    /// token may have expired, so the user logs in and asks once more. The outer error says that this login has failed.
    pub(crate) fn get(&self, target: &str) -> Result<Result<Reply, Fault>> {
        let ask = || self.send(self.http.kept.get(self.url(&self.context, target)));
        match (ask(), &self.login) {
            (Ok(reply), Some(login)) if reply.is_denied() => self.ask_for_token(login).map(|()| ask()),
            // The server may have closed the connection while it was idle.
            (Err(Fault::Closed), _) => Ok(ask()),
            (reply, _) => Ok(reply),
        }
    }

    /// Sends JSON, and never repeats that.
    pub(crate) fn post_json(&self, target: &str, body: Vec<u8>) -> Result<Reply, Fault> {
        self.send(
            self.http.fresh.post(self.url(&self.context, target)).header(CONTENT_TYPE, "application/json").body(body),
        )
    }

    /// Sends a POST request that has its parameters in the `target`, and never repeats it.
    pub(crate) fn post_query(&self, target: &str) -> Result<Reply, Fault> {
        self.send(self.http.fresh.post(self.url(&self.context, target)))
    }

    /// Sends a DELETE request, and never repeats it.
    pub(crate) fn delete(&self, target: &str) -> Result<Reply, Fault> {
        self.send(self.http.fresh.delete(self.url(&self.context, target)))
    }

    /// Sends a PUT request that has its parameters in the `target`, and never repeats it. It uses a connection of an
    /// earlier request, so call this right after one.
    pub(crate) fn put(&self, target: &str) -> Result<Reply, Fault> {
        self.send(self.http.kept.put(self.url(&self.context, target)))
    }

    fn send(&self, mut request: RequestBuilder) -> Result<Reply, Fault> {
        if let Some(token) = &*self.token.lock() {
            request = request.bearer_auth(token);
        }
        send(request.timeout(self.timeout))
    }
}

/// The connections to one address of a server.
struct Connections {
    /// Keeps its connections for later requests.
    kept: reqwest::blocking::Client,
    /// Opens a connection for each request, so that none fails because the server has just closed an idle one.
    fresh: reqwest::blocking::Client,
}

impl Connections {
    fn to(endpoint: &Endpoint, address: SocketAddr) -> Result<Self> {
        let tls = if endpoint.uses_tls { outbound::tls::trusting(&[])? } else { outbound::tls::trusting_nobody()? };
        let keeping = |idle_connections| {
            let builder = reqwest::blocking::Client::builder()
                .tls_backend_preconfigured(tls.clone())
                .resolve(&endpoint.host, address)
                .no_proxy()
                .redirect(reqwest::redirect::Policy::none())
                .retry(reqwest::retry::never())
                .pool_max_idle_per_host(idle_connections)
                .pool_idle_timeout(IDLE_TIMEOUT)
                .http1_title_case_headers();
            builder.build().map_err(|error| Error::Setup(format!("the HTTP client can't start: {error}")))
        };
        Ok(Self { kept: keeping(usize::MAX)?, fresh: keeping(0)? })
    }
}

fn send(request: RequestBuilder) -> Result<Reply, Fault> {
    // Nacos gives its answers the form that the version of the client knows.
    let request = request.header("User-Agent", "Nacos-Java-Client:v1.4.2").header("Client-Version", "1.4.2");
    let (http, request) = request.build_split();
    let mut request = request.map_err(|_| Fault::Malformed("the URL can't be sent"))?;
    // Every request says its length, because simple servers rely on that.
    if request.body().is_none() {
        request.headers_mut().insert(CONTENT_LENGTH, 0.into());
    }
    let response = http.execute(request).map_err(|error| fault_of(&error))?;
    if response.content_length().is_some_and(|length| length > MAX_BODY_BYTES) {
        return Err(Fault::TooLarge);
    }
    let location = response.headers().get(LOCATION).filter(|_| response.status().is_redirection());
    let location = location.and_then(|location| Some(location.to_str().ok()?.split('?').next()?.to_owned()));
    let needed_right = response.headers().get("nacre-needed-right");
    let needed_right = needed_right.map(|right| String::from_utf8_lossy(right.as_bytes()).into_owned());
    let is_machine_refused = response.headers().contains_key("nacre-refused");
    let mut reply =
        Reply { status: response.status().as_u16(), location, needed_right, is_machine_refused, body: Vec::new() };
    let length = response.take(MAX_BODY_BYTES + 1).read_to_end(&mut reply.body).map_err(|error| fault_of(&error))?;
    if length as u64 > MAX_BODY_BYTES { Err(Fault::TooLarge) } else { Ok(reply) }
}

/// Finds the reason for a failure among the causes of `error`.
fn fault_of(error: &(dyn StdError + 'static)) -> Fault {
    // An `io::Error` skips the error that it wraps when it is asked for its source.
    let causes = || {
        iter::successors(Some(error), |&error| match error.downcast_ref::<io::Error>() {
            Some(error) => error.get_ref().map(|inner| inner as _),
            None => error.source(),
        })
    };
    let is = |test: fn(&reqwest::Error) -> bool| causes().filter_map(|cause| cause.downcast_ref()).any(test);
    if is(reqwest::Error::is_timeout) {
        Fault::Timeout
    } else if is(reqwest::Error::is_connect) {
        let innermost = causes().filter_map(|cause| cause.downcast_ref()).last();
        innermost.map_or(Fault::Unreachable(io::ErrorKind::Other), tls::fault_of)
    } else if causes().filter_map(|cause| cause.downcast_ref()).any(hyper::Error::is_parse) {
        Fault::Malformed("this is not HTTP")
    } else {
        Fault::Closed
    }
}

#[cfg(test)]
mod tests {
    use std::io::{BufRead as _, BufReader, Write as _};
    use std::net::TcpListener;
    use std::sync::mpsc;

    use super::*;

    /// Starts a server without a context path. It redirects logins, and cuts off other POST requests.
    fn server() -> (Endpoint, mpsc::Receiver<String>) {
        let listener = TcpListener::bind("127.0.0.1:0").unwrap();
        let endpoint = Endpoint::parse("--server", &listener.local_addr().unwrap().to_string(), false).unwrap();
        let (seen, requests) = mpsc::channel();
        std::thread::spawn(move || {
            for mut stream in listener.incoming().flatten() {
                let head: Vec<String> =
                    BufReader::new(&stream).lines().map_while(Result::ok).take_while(|line| !line.is_empty()).collect();
                let request = head[0].trim_end_matches(" HTTP/1.1");
                seen.send(request.to_owned()).unwrap();
                let answer = match request {
                    "GET /v1/console/server/state" => "200 OK\r\nContent-Length: 15\r\n\r\n{\"version\":\"2\"}",
                    "POST /v1/auth/users/login" => "307 Go\r\nLocation: /other?a=b\r\nContent-Length: 0\r\n\r\n",
                    "POST /change" => continue,
                    _ => "404 No\r\nContent-Length: 0\r\n\r\n",
                };
                stream.write_all(format!("HTTP/1.1 {answer}").as_bytes()).unwrap();
                // Closing a socket with unread bytes would reset it.
                let _ = io::copy(&mut stream, &mut io::sink());
            }
        });
        (endpoint, requests)
    }

    #[test]
    fn a_client_passes_dead_addresses_follows_no_redirect_and_repeats_no_change() {
        let (living, requests) = server();
        // Nothing listens at the first address, and the second one accepts connections but never answers.
        let at = |last: u8| SocketAddr::from(([127, 0, 0, last], living.port));
        let silent = TcpListener::bind(at(3));
        let is_missing = silent.as_ref().is_err_and(|error| error.kind() == std::io::ErrorKind::AddrNotAvailable);
        if crate::os::skips_without("a second loopback address", is_missing) {
            return;
        }
        let _silent = silent.unwrap();
        let endpoint =
            Endpoint { host: "registry.test".into(), address: at(2), other_addresses: vec![at(3), at(1)], ..living };
        let login = Login::named("--username", Some("ann"), Some("secret")).unwrap();
        let client = Client::find(endpoint, login, Duration::from_secs(30)).unwrap();
        assert_eq!(client.place(), format!("registry.test:{}", living.port));
        requests.try_iter().for_each(drop);
        assert!(client.log_in().unwrap_err().message().contains("a redirect to /other, which is not followed"));
        assert_eq!(client.post_json("/change", Vec::new()).err(), Some(Fault::Closed));
        assert_eq!(requests.try_iter().collect::<Vec<_>>(), ["POST /v1/auth/users/login", "POST /change"]);
    }

    #[test]
    fn a_path_in_the_url_is_never_left_out() {
        let (endpoint, _requests) = server();
        let endpoint = Endpoint { context: Some("/staging".into()), ..endpoint };
        assert!(Client::find(endpoint, None, Duration::from_secs(30)).unwrap().place().ends_with("/staging"));
    }
}
