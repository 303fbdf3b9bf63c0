//! Sends HTTP requests to the other members of the cluster (`spec/distro.md` 14).
//!
//! Replication, forwarded requests and Raft messages to one member share a pool of connections. Every request contains
//! a header with the address of its sender, has a timeout, and only accepts an answer up to a certain size.

mod answer;
mod connection;
#[cfg(test)]
pub(crate) mod fake;
pub(crate) mod identity;
mod outgoing;
mod pool;
pub(crate) mod pulse;
pub(crate) mod query;
pub(crate) mod relay;
mod request;
#[cfg(test)]
mod tests;

use std::collections::HashMap;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, AtomicU64, Ordering};

use bytes::Bytes;
use hyper::header::{ACCEPT_CHARSET, HeaderMap, HeaderName, HeaderValue, USER_AGENT};
use parking_lot::RwLock;
use tokio::sync::Semaphore;
use tokio::time::Instant;

use super::figures::{FORWARD, Figures, kind};
use super::host::Host;
use super::links::Links;
use super::members::Members;
use super::message::{Answer, Failure, Request};
use super::tls::MemberTls;
use crate::error::{Error, Result};
use crate::model::member::OUTDATED;
pub(crate) use outgoing::{Bounds, Incoming, Outgoing};
pub(crate) use pool::ForwardPermit;
use pool::{IDLE, Pool, Retry, Way};

/// Every request to another member has this `User-Agent` header. A node that is still starting refuses requests of
/// clients, but it already answers requests that have this header.
const AGENT: HeaderValue = HeaderValue::from_static("Nacos-Server:1.4.8");
const VERSION: HeaderValue = HeaderValue::from_static("1.4.8");
const CHARSET: HeaderValue = HeaderValue::from_static("UTF-8");
const CLIENT_VERSION: HeaderName = HeaderName::from_static("client-version");
/// The header with the address of the member that sends a request.
pub(crate) const REQUEST_SOURCE: HeaderName = HeaderName::from_static("request-source");
/// This node forwards requests of clients to the members that own the services. At most this number of forwarded
/// requests, counted over all members, may be unanswered at the same time.
const MAX_ALL_FORWARDS: usize = 1_024;

/// The settings of [`Peers`].
pub(crate) struct PeerOptions {
    /// The prefix of all API paths, such as `/nacos`. All members must have the same one.
    pub context: String,
    /// The member list, which contains the addresses to connect to.
    pub members: Arc<Members>,
    /// The name and the secret value of the header with which members authenticate each other.
    pub identity: Option<(String, String)>,
}

/// Sends requests to the other members of the cluster.
pub(crate) struct Peers {
    context: String,
    /// The address of this node.
    own: HeaderValue,
    members: Arc<Members>,
    identity: RwLock<Option<(HeaderName, HeaderValue)>>,
    tls: RwLock<Option<Arc<MemberTls>>>,
    /// The same as in `tls`, for the requests of clients, which should not take its lock.
    requires_tls: AtomicBool,
    pools: RwLock<HashMap<Box<str>, Arc<Pool>>>,
    forwards: Arc<Semaphore>,
    figures: Figures,
    pub(crate) links: Links,
    began: Instant,
    /// When this node last closed idle connections, in ms since `began`.
    swept_ms: AtomicU64,
}

impl Peers {
    /// Creates the HTTP client for requests to other members. A connection is only opened when the first request is
    /// sent.
    pub(crate) fn new(options: PeerOptions) -> Result<Self> {
        let own = HeaderValue::try_from(options.members.own().address());
        Ok(Self {
            context: options.context.trim_end_matches('/').to_owned(),
            own: own.map_err(|_| {
                Error::Setup("the address of this node contains characters that are invalid in an HTTP header".into())
            })?,
            members: options.members,
            identity: RwLock::new(identity(options.identity)?),
            tls: RwLock::default(),
            requires_tls: AtomicBool::new(false),
            pools: RwLock::default(),
            forwards: Arc::new(Semaphore::new(MAX_ALL_FORWARDS)),
            figures: Figures::default(),
            links: Links::default(),
            began: Instant::now(),
            swept_ms: AtomicU64::new(0),
        })
    }

    /// Replaces the header with which members authenticate each other. If the new header is invalid, this returns an
    /// error and keeps the old header.
    pub(crate) fn set_identity(&self, replacement: Option<(String, String)>) -> Result<()> {
        *self.identity.write() = identity(replacement)?;
        Ok(())
    }

    /// Decides how all further requests are encrypted.
    pub(crate) fn set_tls(&self, tls: Option<Arc<MemberTls>>) {
        self.requires_tls.store(tls.as_ref().is_some_and(|tls| tls.is_required), Ordering::Relaxed);
        *self.tls.write() = tls;
    }

    pub(crate) fn requires_tls(&self) -> bool {
        self.requires_tls.load(Ordering::Relaxed)
    }

    /// Returns the prefix of all API paths, such as `/nacos`.
    pub(crate) fn context(&self) -> &str {
        &self.context
    }

    /// Sends `request` to the member at `to` and reads the answer. The timeout depends on the request and is between
    /// 2.5 s and 30 s.
    ///
    /// # Errors
    /// [`Failure::Status`] for most HTTP statuses other than 200 and 304. Some statuses count as answers instead: 503
    /// means [`Answer::Empty`] if the request is about instances, and 404 or 501 to a report means [`Answer::Unknown`].
    pub(crate) async fn call(&self, to: &str, request: &Request) -> Result<Answer, Failure> {
        let outgoing = request::outgoing(&self.context, request);
        let answer = self.counted(kind(request), &self.pool(to), outgoing).await?;
        answer::read(request, answer).await
    }

    /// Sends a request to the nacre node at `to` and returns the body of the answer. Both bodies have the
    /// [encoding](super::encoding) for messages between nacre nodes.
    pub(super) async fn exchange(&self, to: &str, request: &Request, body: Vec<u8>) -> Result<Bytes, Failure> {
        let outgoing = Outgoing { body: body.into(), ..request::outgoing(&self.context, request) };
        let answer = self.counted(kind(request), &self.pool(to), outgoing).await?;
        if answer.is_good() { Ok(answer.body) } else { Err(Failure::Status(answer.status, answer.text())) }
    }

    /// Sends an HTTP request to the member at `to` and returns the answer, whatever its status is. If an idle
    /// connection turns out to be broken, the request is sent again over a new one. The member may therefore receive it
    /// twice.
    pub(crate) async fn send(&self, to: &str, outgoing: Outgoing) -> Result<Incoming, Failure> {
        self.send_over(&self.pool(to), outgoing, Retry::Yes).await
    }

    /// Sends an HTTP request that the member must not receive twice. It is only sent again if the first attempt
    /// certainly didn't reach the member. After [`Failure::Refused`], the member has not received the request.
    pub(crate) async fn send_once(&self, to: &str, outgoing: Outgoing) -> Result<Incoming, Failure> {
        self.send_over(&self.pool(to), outgoing, Retry::No).await
    }

    /// Returns a permit to forward a client's request to the member at `to`, or `None` if too many forwarded requests
    /// are unanswered. Without this limit, a member that hangs would make this node keep ever more requests in memory.
    pub(crate) fn forward_permit(&self, to: &str) -> Option<ForwardPermit> {
        ForwardPermit::take(self.pool(to), &self.forwards)
    }

    /// Forwards a client's request to the member for which `permit` was taken. If an old connection breaks, the request
    /// is sent again over a new one, so the member may receive it twice.
    pub(crate) async fn forward(&self, permit: ForwardPermit, outgoing: Outgoing) -> Result<Incoming, Failure> {
        self.counted(FORWARD, permit.pool(), outgoing).await
    }

    /// Returns the counters of all requests to other members, for the metrics.
    pub(crate) fn figures(&self) -> &Figures {
        &self.figures
    }

    async fn counted(&self, kind: usize, pool: &Pool, outgoing: Outgoing) -> Result<Incoming, Failure> {
        let sent_bytes = outgoing.body.len();
        let result = self.send_over(pool, outgoing, Retry::Yes).await;
        self.figures.note(kind, sent_bytes, result.as_ref().ok().map(|answer| answer.body.len()));
        result
    }

    async fn send_over(&self, pool: &Pool, outgoing: Outgoing, retry: Retry) -> Result<Incoming, Failure> {
        match self.relay_for(pool.address(), &outgoing) {
            Some(relay) => Box::pin(self.send_through(relay, pool.address(), outgoing, retry)).await,
            None => self.send_directly(pool, outgoing, retry).await,
        }
    }

    async fn send_directly(&self, pool: &Pool, mut outgoing: Outgoing, retry: Retry) -> Result<Incoming, Failure> {
        // An outdated member could not read what this node sends. It is only asked whether it has been upgraded.
        if self.members.is_outdated(pool.address()) && !outgoing.target.ends_with(request::OWN) {
            return Err(Failure::Broken(format!("the member {OUTDATED}")));
        }
        self.add_headers(&mut outgoing.headers);
        let max_bytes = outgoing.bounds.max_answer_bytes;
        // If the member has just been removed from the member list, the list no longer contains its host. Then take the
        // host from the address of the connection pool.
        let host = self.members.host(pool.address()).unwrap_or_else(|| host_of(pool.address()));
        let way = Way { host, tls: self.tls.read().clone() };
        let answer = pool.send(&way, outgoing, retry).await?;
        if let Some(status) = identity::rebuff_status(answer.status, &answer.headers) {
            // The member may have a new address by now.
            way.host.begin_look_up();
            return Err(Failure::Status(status, answer.text()));
        }
        outgoing::unpack(answer, max_bytes).await
    }

    /// Adds the headers that every request between members has.
    fn add_headers(&self, headers: &mut HeaderMap) {
        headers.insert(USER_AGENT, AGENT);
        headers.insert(CLIENT_VERSION, VERSION);
        headers.insert(ACCEPT_CHARSET, CHARSET);
        headers.insert(REQUEST_SOURCE, self.own.clone());
        headers.insert(identity::HEADER, identity::header(&self.members));
        if let Some((name, value)) = self.identity.read().as_ref() {
            headers.insert(name, value.clone());
        }
    }

    fn pool(&self, to: &str) -> Arc<Pool> {
        self.sweep();
        if let Some(pool) = self.pools.read().get(to) {
            return pool.clone();
        }
        self.pools.write().entry(to.into()).or_insert_with(|| Arc::new(Pool::new(to))).clone()
    }

    /// Closes connections that have been idle for a long time, and drops the connection pools of members that get no
    /// requests any more. Does nothing if this was already done a short time ago.
    fn sweep(&self) {
        let now = Instant::now();
        let now_ms = u64::try_from(now.duration_since(self.began).as_millis()).unwrap_or(u64::MAX);
        let swept_ms = self.swept_ms.load(Ordering::Relaxed);
        let is_due = u128::from(now_ms.saturating_sub(swept_ms)) >= IDLE.as_millis();
        // If several threads get here at the same time, only one of them closes the idle connections.
        let is_first =
            is_due && self.swept_ms.compare_exchange(swept_ms, now_ms, Ordering::Relaxed, Ordering::Relaxed).is_ok();
        if is_first {
            self.pools.write().retain(|_, pool| pool.sweep(now) > 0 || Arc::strong_count(pool) > 1);
        }
    }
}

/// Sends a request to a server that is not a member of the cluster. The request has none of the headers with which
/// members recognise and authenticate each other.
pub(crate) async fn ask_outsider(address: &str, outgoing: Outgoing) -> Result<Incoming, Failure> {
    let max_bytes = outgoing.bounds.max_answer_bytes;
    let answer = Pool::new(address).send(&Way { host: host_of(address), tls: None }, outgoing, Retry::No).await?;
    outgoing::unpack(answer, max_bytes).await
}

/// Returns the host in an address of the form `host:port`.
fn host_of(address: &str) -> Arc<Host> {
    Host::new(address.rsplit_once(':').map_or(address, |(host, _)| host))
}

fn identity(pair: Option<(String, String)>) -> Result<Option<(HeaderName, HeaderValue)>> {
    let Some((name, value)) = pair else { return Ok(None) };
    let invalid = |part| Error::Setup(format!("the server identity has an invalid header {part}"));
    let name = HeaderName::try_from(name).map_err(|_| invalid("name"))?;
    let mut value = HeaderValue::try_from(value).map_err(|_| invalid("value"))?;
    value.set_sensitive(true);
    Ok(Some((name, value)))
}
