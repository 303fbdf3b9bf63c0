//! Calls a URL of the user's application again and again, and records which calls fail.

use std::sync::Arc;
use std::time::{Duration, Instant};

use hyper::Uri;
use parking_lot::Mutex;
use tokio::time::MissedTickBehavior;

use crate::error::{Error, Result};
use crate::measure::loadgen::client::{Connection, Request, Session};
use crate::measure::loadgen::flags::TargetFlags;
use crate::measure::loadgen::report::secrets::without_secrets;

/// The longest time for one call.
const TIMEOUT: Duration = Duration::from_secs(5);

/// One finished call of a probe.
#[derive(Clone)]
pub(super) struct Call {
    pub(super) began: Instant,
    pub(super) ended: Instant,
    /// Why the call has failed, such as `status 500`.
    pub(super) fault: Option<String>,
}

/// One URL from `--probe`, with all its calls so far.
pub(super) struct Probe {
    /// The URL without its secrets.
    pub(super) name: String,
    session: Arc<Session>,
    request: Request,
    calls: Mutex<Vec<Call>>,
}

impl Probe {
    pub(super) fn new(url: &str, allow_remote: bool) -> Result<Arc<Self>> {
        let name = without_secrets(url);
        let invalid = || Error::Input(format!("--probe {name}: must be http[s]://HOST[:PORT]/PATH, without a login"));
        let url: Uri = url.parse().map_err(|_| invalid())?;
        let (scheme, default_port) = match url.scheme_str() {
            Some("http") => ("http", 80),
            Some("https") => ("https", 443),
            _ => return Err(invalid()),
        };
        let (authority, host) = url.authority().zip(url.host()).ok_or_else(invalid)?;
        let port = if authority == host { default_port } else { url.port_u16().ok_or_else(invalid)? };
        if authority.as_str().contains('@') {
            return Err(invalid());
        }
        let target = TargetFlags { server: format!("{scheme}://{host}:{port}"), allow_remote, ..Default::default() };
        let session = Session::for_flag("--probe", &target)?.without_context();
        let query = url.query().map_or(String::new(), |query| format!("?{query}"));
        let request = Request::get(format!("{}{query}", url.path()));
        Ok(Arc::new(Self { name, session, request, calls: Mutex::default() }))
    }

    /// Calls the URL at these intervals for ever. A slow call delays the next one.
    pub(super) async fn run(self: Arc<Self>, interval: Duration) {
        let mut connection = Connection::new(&self.session, TIMEOUT);
        let mut ticks = tokio::time::interval(interval);
        ticks.set_missed_tick_behavior(MissedTickBehavior::Delay);
        loop {
            ticks.tick().await;
            let began = Instant::now();
            let fault = match connection.send(&self.request).await {
                Ok(answer) => (!(200..300).contains(&answer.status)).then(|| format!("status {}", answer.status)),
                Err(fault) => Some(fault.to_string()),
            };
            self.calls.lock().push(Call { began, ended: Instant::now(), fault });
        }
    }

    /// Returns the calls that have ended `since` this time.
    pub(super) fn calls(&self, since: Instant) -> Vec<Call> {
        self.calls.lock().iter().filter(|call| call.ended >= since).cloned().collect()
    }

    /// Fails if a call has failed `since` this time.
    pub(super) fn check(&self, since: Instant) -> Result<()> {
        match self.calls(since).into_iter().find_map(|call| call.fault) {
            Some(fault) => Err(Error::Unavailable(format!("--probe {} fails already: {fault}", self.name))),
            None => Ok(()),
        }
    }

    /// Returns whether there have been calls `since` this time, and all have succeeded.
    pub(super) fn has_succeeded(&self, since: Instant) -> bool {
        let calls = self.calls(since);
        !calls.is_empty() && calls.iter().all(|call| call.fault.is_none())
    }
}
