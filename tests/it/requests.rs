//! Sends HTTP requests to a node and checks the answers.
//!
//! A *target* is the part of a URL after the context path `/nacos`, such as `/v1/ns/instance?serviceName=s`. A request
//! to a [`Server`] or an address opens a connection of its own. A [`Client`] keeps its connection, so a loop with many
//! requests uses one of those. A method that returns no `Result` fails the test if the node doesn't answer.

use std::collections::BTreeMap;
use std::io::{self, Write};
use std::net::{SocketAddr, TcpStream};
use std::time::Duration;

use serde_json::Value;

use crate::client::{Answer, Client, form};
use crate::server::Server;
use crate::wait::{wait_for_part, wait_until};

/// The content type of a form.
pub(crate) const FORM: &str = "application/x-www-form-urlencoded";

/// The content type of what [`multipart`] returns.
pub(crate) const MULTIPART: &str = "multipart/form-data; boundary=X";

/// The names and values of headers, or of parameters that are not encoded yet.
pub(crate) type Pairs<'a> = [(&'a str, &'a str)];

/// The health of the instances in a list, by address and port.
pub(crate) type Seen = BTreeMap<(String, u64), bool>;

/// Something that leads to one node.
pub(crate) trait Requests: Sized {
    /// Sends one request. All other methods end here.
    fn exchange(self, method: &str, target: &str, headers: &Pairs<'_>, body: Option<&[u8]>) -> io::Result<Answer>;

    /// Sends a request that has no headers and no body of its own.
    #[track_caller]
    fn ask(self, method: &str, target: &str) -> Answer {
        self.ask_with(method, target, &[])
    }

    #[track_caller]
    fn ask_with(self, method: &str, target: &str, headers: &Pairs<'_>) -> Answer {
        self.exchange(method, target, headers, None).expect("an answer")
    }

    /// Sends a request that is written as one text, such as `GET /v2/ns/client/list`.
    #[track_caller]
    fn ask_line(self, request: &str) -> Answer {
        let (method, target) = request.split_once(' ').expect("a method and a target");
        self.ask(method, target)
    }

    #[track_caller]
    fn fetch(self, target: &str) -> Answer {
        self.ask("GET", target)
    }

    /// Returns the JSON at a target. The status must be 200.
    #[track_caller]
    fn fetch_json(self, target: &str) -> Value {
        self.fetch(target).expect_ok(target).json()
    }

    /// Sends a request whose answer must have the status 200.
    #[track_caller]
    fn change(self, method: &str, target: &str) -> Answer {
        self.ask(method, target).expect_ok(&format!("{method} {target}"))
    }

    /// Like [`change`](Self::change), but another status or a missing answer is an error.
    fn try_change(self, method: &str, target: &str) -> Result<(), String> {
        self.exchange(method, target, &[], None).map_err(|error| error.to_string())?.require_ok().map(drop)
    }

    /// Sends a request that has these parameters as its query.
    #[track_caller]
    fn call(self, method: &str, path: &str, pairs: &Pairs<'_>) -> Answer {
        self.try_call(method, path, pairs).expect("an answer")
    }

    fn try_call<V: AsRef<str>>(self, method: &str, path: &str, pairs: &[(&str, V)]) -> io::Result<Answer> {
        self.exchange(method, &format!("{path}?{}", form(pairs)), &[], None)
    }

    /// Like [`call`](Self::call), but the answer must be `ok`.
    #[track_caller]
    fn call_ok(self, method: &str, path: &str, pairs: &Pairs<'_>) {
        let answer = self.call(method, path, pairs);
        assert_eq!((answer.status, answer.text().as_str()), (200, "ok"), "{method} {path} {pairs:?}");
    }

    #[track_caller]
    fn post(self, target: &str, content_type: &str, body: &[u8]) -> Answer {
        self.exchange("POST", target, &[("Content-Type", content_type)], Some(body)).expect("an answer")
    }

    /// Posts an archive as a browser does.
    #[track_caller]
    fn upload(self, target: &str, archive: &[u8]) -> Answer {
        self.post(target, MULTIPART, &multipart(archive))
    }

    fn try_post_form(self, target: &str, fields: &Pairs<'_>, headers: &Pairs<'_>) -> io::Result<Answer> {
        let mut headers = headers.to_vec();
        headers.push(("Content-Type", FORM));
        self.exchange("POST", target, &headers, Some(form(fields).as_bytes()))
    }

    /// Repeats a request until its answer has this status.
    fn wait_for_status(self, limit: Duration, method: &str, target: &str, status: u16)
    where
        Self: Copy,
    {
        wait_until(limit, &format!("{status} for {method} {target}"), || {
            let answer = self.ask(method, target);
            if answer.status == status { Ok(()) } else { Err(format!("{} {}", answer.status, answer.text())) }
        });
    }

    /// Waits until the text at a target contains `part`.
    fn wait_for_text(self, limit: Duration, target: &str, part: &str)
    where
        Self: Copy,
    {
        wait_for_part(limit, part, || self.fetch(target).text());
    }

    /// Registers an instance. `more` holds further parameters, which are already encoded.
    #[track_caller]
    fn register(self, service: &str, ip: &str, port: u16, more: &str) {
        assert_eq!(self.change("POST", &instance_target(service, ip, port, more)).text(), "ok");
    }

    /// Requests the list of a service. The inner error contains the status and the text of a refusal.
    fn instances(self, service: &str) -> io::Result<Result<Seen, String>> {
        let answer =
            self.try_call("GET", "/v1/ns/instance/list", &[("serviceName", service), ("healthyOnly", "false")])?;
        let entry = |host: &Value| {
            let place = (host["ip"].as_str().expect("an address").to_owned(), host["port"].as_u64().expect("a port"));
            (place, host["healthy"].as_bool().expect("a health"))
        };
        Ok(answer.require_ok().map(|list| list.hosts().iter().map(entry).collect()))
    }

    /// Returns the sorted addresses of the instances of a service.
    fn listed(self, service: &str) -> Result<Vec<String>, String> {
        let seen = self.instances(service).map_err(|error| error.to_string())??;
        Ok(seen.into_keys().map(|(ip, _)| ip).collect())
    }

    /// Publishes a configuration in the group `G`.
    #[track_caller]
    fn publish(self, name: &str, text: &str) {
        assert_eq!(self.try_publish(name, text, &[]).expect("an answer").text(), "true", "{name}");
    }

    fn try_publish(self, name: &str, text: &str, headers: &Pairs<'_>) -> io::Result<Answer> {
        self.try_post_form("/v1/cs/configs", &[("dataId", name), ("group", "G"), ("content", text)], headers)
    }

    /// Requests a configuration of the group `G`.
    #[track_caller]
    fn configuration(self, name: &str) -> Answer {
        self.fetch(&format!("/v1/cs/configs?group=G&dataId={name}"))
    }

    /// Logs in and returns the token.
    #[track_caller]
    fn log_in(self, user: &str, password: &str) -> String {
        self.ask_for_token(user, password).expect_ok(user).token()
    }

    #[track_caller]
    fn ask_for_token(self, user: &str, password: &str) -> Answer {
        self.call("POST", "/v1/auth/login", &[("username", user), ("password", password)])
    }
}

impl Requests for &mut Client {
    fn exchange(self, method: &str, target: &str, headers: &Pairs<'_>, body: Option<&[u8]>) -> io::Result<Answer> {
        let headers: Vec<_> = headers.iter().map(|(name, value)| ((*name).to_owned(), (*value).to_owned())).collect();
        Client::send(self, method, &format!("/nacos{target}"), &headers, body)
    }
}

impl Requests for SocketAddr {
    fn exchange(self, method: &str, target: &str, headers: &Pairs<'_>, body: Option<&[u8]>) -> io::Result<Answer> {
        Client::new(self).exchange(method, target, headers, body)
    }
}

impl Requests for &Server {
    fn exchange(self, method: &str, target: &str, headers: &Pairs<'_>, body: Option<&[u8]>) -> io::Result<Answer> {
        self.address().exchange(method, target, headers, body)
    }
}

impl Answer {
    #[track_caller]
    pub(crate) fn json(&self) -> Value {
        match serde_json::from_slice(&self.body) {
            Ok(value) => value,
            Err(error) => panic!("{error}: {} {}", self.status, self.text()),
        }
    }

    /// Fails the test unless the status is 200. `what` names the request.
    #[track_caller]
    pub(crate) fn expect_ok(self, what: &str) -> Self {
        assert_eq!(self.status, 200, "{what}: {}", self.text());
        self
    }

    /// Fails the test unless the answer has this status, and its text contains `reason`.
    #[track_caller]
    pub(crate) fn expect_refusal(&self, status: u16, reason: &str) {
        assert!(self.status == status && self.text().contains(reason), "{} {:.1000}", self.status, self.text());
    }

    /// Turns an answer whose status is not 200 into an error with its status and its text.
    pub(crate) fn require_ok(self) -> Result<Self, String> {
        if self.status == 200 { Ok(self) } else { Err(format!("{} {}", self.status, self.text())) }
    }

    /// Returns the instances in a list of `/v1`.
    #[track_caller]
    pub(crate) fn hosts(&self) -> Vec<Value> {
        let Value::Array(hosts) = self.json()["hosts"].take() else { panic!("no hosts in {}", self.text()) };
        hosts
    }

    /// Returns the token in the answer to a login.
    #[track_caller]
    pub(crate) fn token(&self) -> String {
        self.json()["accessToken"].as_str().expect("a token").to_owned()
    }
}

/// Returns a form whose only field is an archive.
pub(crate) fn multipart(archive: &[u8]) -> Vec<u8> {
    let head = "--X\r\nContent-Disposition: form-data; name=\"file\"; filename=\"a.zip\"\r\n\r\n";
    [head.as_bytes(), archive, b"\r\n--X--\r\n"].concat()
}

/// Opens a connection and sends exactly this text, which need not be a whole request. A read gives up after `limit`.
pub(crate) fn send_raw(to: SocketAddr, limit: Option<Duration>, text: &str) -> TcpStream {
    let mut stream = TcpStream::connect(to).expect("a connection");
    stream.set_read_timeout(limit).expect("a time limit");
    stream.write_all(text.as_bytes()).expect("an open connection");
    stream
}

/// Returns all that the node sends until it closes the connection.
pub(crate) fn read_rest(stream: TcpStream) -> String {
    io::read_to_string(stream).expect("an answer and the end of the connection")
}

/// Returns the target for one instance. `more` holds further parameters, which are already encoded.
pub(crate) fn instance_target(service: &str, ip: &str, port: u16, more: &str) -> String {
    let target = format!("/v1/ns/instance?{}&port={port}", form(&[("serviceName", service), ("ip", ip)]));
    if more.is_empty() { target } else { format!("{target}&{more}") }
}
