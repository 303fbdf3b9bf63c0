//! Logs in to the tested server, and adds the login token to every request. All connections to the server share the
//! token.

use std::io::Write as _;
use std::sync::Arc;
use std::time::Duration;

use parking_lot::Mutex;
use serde::Deserialize;

use super::transport::{self, Stream, Tls};
use super::{Connection, Fault, Request, Server, encoded};
use crate::error::{Error, Result};
use crate::measure::loadgen::flags::TargetFlags;
use crate::os::task::erased;

/// Time between two attempts to renew a login token after a failure.
const RETRY_INTERVAL: Duration = Duration::from_secs(5);
const LOGIN_TIMEOUT: Duration = Duration::from_secs(10);
/// A new login token is assumed to be valid for at least this time. Otherwise a server that announces a validity of 0 s
/// would make the client log in again and again.
const MIN_TOKEN_LIFE: Duration = Duration::from_secs(2);
const AGENT: &str = "User-Agent: Nacos-Java-Client:v1.4.2\r\n";

/// A server and the user that sends requests to it.
pub struct Session {
    /// The server that all connections of this session talk to.
    pub server: Server,
    /// Encrypts the connections if the URL of the server begins with `https://`.
    tls: Option<Tls>,
    /// The form parameters of a login, or `None` for anonymous requests.
    credentials: Option<String>,
    /// The headers that every HTTP request carries. Each line ends in CRLF.
    headers: String,
    /// The token of the last login.
    token: Mutex<Option<String>>,
}

#[derive(Deserialize)]
#[serde(rename_all = "camelCase")]
struct Token {
    access_token: String,
    /// Seconds until the token expires.
    token_ttl: u64,
}

impl Session {
    /// Creates a session without a login.
    pub fn anonymous(server: Server) -> Arc<Self> {
        Self::new(server, None, None)
    }

    /// Creates the session with the server and the user from the command line. Call [`Session::log_in`] as soon as the
    /// server runs.
    ///
    /// # Errors
    /// The same as [`Server::parse`].
    pub(crate) fn from_flags(flags: &TargetFlags) -> Result<Arc<Self>> {
        Self::for_flag("--server", flags)
    }

    /// Does the same as [`Session::from_flags`] for a command that takes the URL in another `flag`.
    pub(crate) fn for_flag(flag: &str, flags: &TargetFlags) -> Result<Arc<Self>> {
        let (mut server, uses_tls) = Server::parse_flag(flag, &flags.server, flags.allow_remote)?;
        let tls = uses_tls.then(|| Tls::new(server.name().trim_matches(['[', ']']))).transpose()?;
        server.uses_grpc = flags.grpc;
        server.grpc_port = flags.grpc_port.unwrap_or(server.grpc_port);
        let credentials = flags.username.as_ref().zip(flags.password.as_ref());
        let form =
            |(name, password): (&String, &String)| format!("username={}&password={}", encoded(name), encoded(password));
        Ok(Self::new(server, tls, credentials.map(form)))
    }

    /// Returns a session with the same server, whose request paths don't begin with the context path.
    pub(crate) fn without_context(&self) -> Arc<Self> {
        let server = Server { context: String::new(), ..self.server.clone() };
        Self::new(server, self.tls.clone(), self.credentials.clone())
    }

    fn new(server: Server, tls: Option<Tls>, credentials: Option<String>) -> Arc<Self> {
        let headers = headers(&server);
        Arc::new(Self { server, tls, credentials, headers, token: Mutex::default() })
    }

    /// Returns the URL of the server, such as `https://localhost:8848/nacos`.
    pub(crate) fn url(&self) -> String {
        format!("{}://{}{}", self.scheme(), self.server.host, self.server.context)
    }

    pub(super) fn scheme(&self) -> &'static str {
        if self.tls.is_some() { "https" } else { "http" }
    }

    /// Opens a connection to a `port` of the server, in order to speak `protocol`.
    pub(super) async fn connect(&self, port: u16, protocol: &[u8]) -> Result<Box<dyn Stream>, Fault> {
        let mut address = self.server.address;
        address.set_port(port);
        transport::connect(address, self.tls.as_ref(), protocol).await
    }

    /// Logs in and starts a task that renews the token before it expires. Does nothing in an anonymous session.
    ///
    /// # Errors
    /// [`Error::Denied`] when the server rejects the login; [`Error::Unavailable`] when it gives no valid answer.
    pub(crate) async fn log_in(self: &Arc<Self>) -> Result<()> {
        let Some(credentials) = self.credentials.clone() else { return Ok(()) };
        let mut life = self.renew_token(&credentials).await?;
        let session = Arc::clone(self);
        tokio::spawn(erased(async move {
            loop {
                tokio::time::sleep(life.mul_f64(0.9)).await;
                life = session.renew_token(&credentials).await.unwrap_or(RETRY_INTERVAL);
            }
        }));
        Ok(())
    }

    /// Requests a new token for all connections and returns how long it is valid.
    async fn renew_token(&self, credentials: &str) -> Result<Duration> {
        // Log in without the token of this session. It may have expired, which could make the server reject the login.
        let anonymous = Self::new(self.server.clone(), self.tls.clone(), None);
        let mut connection = Connection::new(&anonymous, LOGIN_TIMEOUT);
        // The password is sent in the body because access logs contain the query.
        let request = Request { method: "POST", target: "/v1/auth/users/login".into(), body: credentials.to_owned() };
        let answer = connection.send(&request).await;
        let answer = answer.map_err(|fault| Error::Unavailable(format!("the login failed: {fault}")))?;
        if answer.status != 200 {
            let text = String::from_utf8_lossy(answer.body);
            return Err(Error::Denied(format!("the login was rejected with status {}: {text}", answer.status)));
        }
        let token = serde_json::from_slice::<Token>(answer.body).ok();
        let token = token.filter(|token| token.access_token.bytes().all(|byte| byte.is_ascii_graphic()));
        let token = token.ok_or_else(|| Error::Unavailable("the login was answered without a valid token".into()))?;
        *self.token.lock() = Some(token.access_token);
        Ok(Duration::from_secs(token.token_ttl).max(MIN_TOKEN_LIFE))
    }

    /// Returns the token of the last login. It is `None` in an anonymous session.
    pub(super) fn token(&self) -> Option<String> {
        self.token.lock().clone()
    }

    /// Writes a whole HTTP request into `out`. Each line of the additional `headers` ends in CRLF.
    pub(crate) fn write(&self, request: &Request, headers: &str, out: &mut Vec<u8>) {
        const FORM: &str = "Content-Type: application/x-www-form-urlencoded;charset=UTF-8\r\n";
        let Request { method, target, body } = request;
        out.clear();
        // Writing to a vector never fails.
        let _ = write!(out, "{method} {}{target} HTTP/1.1\r\n{}{headers}", self.server.context, self.headers);
        if !headers.contains("User-Agent:") {
            out.extend_from_slice(AGENT.as_bytes());
        }
        if let Some(token) = &*self.token.lock() {
            let _ = write!(out, "Authorization: Bearer {token}\r\n");
        }
        if !body.is_empty() && !headers.contains("Content-Type:") {
            out.extend_from_slice(FORM.as_bytes());
        }
        let _ = write!(out, "Content-Length: {}\r\n\r\n{body}", body.len());
    }
}

/// Returns the headers that every HTTP request carries. They are the same as those of the Nacos Java client 1.4.2.
fn headers(server: &Server) -> String {
    format!("Host: {}\r\nClient-Version: 1.4.2\r\n", server.host)
}
