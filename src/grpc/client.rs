//! Holds what a node knows about one connected client.

use std::net::IpAddr;
use std::sync::atomic::{AtomicBool, AtomicU8, AtomicU64, Ordering};
use std::sync::{Arc, OnceLock};
use std::time::Duration;

use parking_lot::Mutex;
use tokio::sync::{Mutex as AsyncMutex, SetOnce, mpsc};
use tokio::time::timeout;

use super::configuration::Listening;
use super::payload::Payload;
use super::watches::Watching;
use crate::api::Admitted;
use crate::api::admit::callers::Verdict;
use crate::api::misses::Asker;
use crate::model::address::ip_of;
use crate::model::{Metadata, is_app_name};
use crate::net::conn::Conn;
use crate::os::clock::wall_now_ms;
use crate::push::streams::Outbox;

/// A client may send a request at the same moment as its introduction. If the request arrives first, it waits for the
/// introduction, but at most this long.
const SETUP_WAIT: Duration = Duration::from_secs(1);
/// How many requests of this node may wait until they are written to the connection. Lists of instances are not among
/// them. In practice, there are never more than two.
const MAX_WAITING: usize = 4;

/// What a client says about itself in its first message.
#[derive(Debug)]
pub(crate) struct Introduction {
    /// Name of the client's application, if it has one.
    pub app: Option<Box<str>>,
    /// How long the client's instances wait for its return after the connection has ended, in ms.
    pub return_ms: u32,
}

/// A client with an open connection.
pub(crate) struct Client {
    /// Number of the connection. No other connection of this process has the same one.
    pub number: u64,
    /// The TCP connection.
    pub conn: Arc<Conn>,
    /// The services whose lists the client still has to get.
    pub outbox: Arc<Outbox>,
    /// Locked while a batch of instances is registered. So a client registers only one batch at a time, and can't fill
    /// the queue of the module `commit`.
    pub batch_turn: AsyncMutex<()>,
    /// Locked while a list is built for a request of the client.
    pub(super) list_turn: Arc<AsyncMutex<()>>,
    /// Unix time in ms at which the connection was opened.
    pub(super) since_ms: u64,
    /// The address that the client has reported in its first message.
    pub(super) reported: OnceLock<IpAddr>,
    /// The labels in its first message that the rules of variants can see.
    pub(super) labels: OnceLock<Metadata>,
    pub(super) listening: Mutex<Listening>,
    pub(super) watching: Mutex<Watching>,
    introduction: SetOnce<Introduction>,
    /// The caller of the latest admitted request that had a login. Its rights decide which lists the client gets.
    caller: Mutex<Option<Admitted>>,
    /// Time of the client's latest message, in ms on the `AwakeClock`.
    heard_ms: AtomicU64,
    /// Whether the client was asked for a sign of life and has sent nothing since.
    is_asked: AtomicBool,
    /// Whether the client has sent anything since the last roll call, see `api::kit::recovery`.
    pub(super) is_heard: AtomicBool,
    /// The verdicts that the client's machine has got on this connection, each as one bit.
    verdicts: AtomicU8,
    /// Passes requests of this node to the stream that sends them. `None` if the client has no open stream.
    requests: Mutex<Option<mpsc::Sender<Payload>>>,
    next_request: AtomicU64,
}

impl Client {
    /// Creates a client that has connected at `now_ms`.
    pub(crate) fn new(number: u64, conn: Arc<Conn>, now_ms: u64) -> Self {
        Self {
            number,
            conn,
            outbox: Arc::new(Outbox::new(number)),
            batch_turn: AsyncMutex::default(),
            list_turn: Arc::default(),
            since_ms: wall_now_ms(),
            reported: OnceLock::new(),
            labels: OnceLock::new(),
            listening: Mutex::new(Listening::Not(None)),
            watching: Mutex::new(Watching::Not(None)),
            introduction: SetOnce::new(),
            caller: Mutex::default(),
            heard_ms: AtomicU64::new(now_ms),
            is_asked: AtomicBool::new(false),
            is_heard: AtomicBool::new(false),
            verdicts: AtomicU8::new(0),
            requests: Mutex::default(),
            next_request: AtomicU64::new(1),
        }
    }

    /// Records what the client says about itself. From now on, it may keep its connection open without a time limit.
    /// Only the first call has an effect.
    pub(crate) fn introduce(&self, introduction: Introduction) {
        if self.introduction.set(introduction).is_ok() {
            self.conn.keep_open();
        }
    }

    /// Returns what the client has said about itself. If it has said nothing yet, this waits a short time for it, and
    /// then returns `None`.
    pub(crate) async fn introduction(&self) -> Option<&Introduction> {
        match self.introduction.get() {
            Some(known) => Some(known),
            None => Box::pin(timeout(SETUP_WAIT, self.introduction.wait())).await.ok(),
        }
    }

    /// Tells the connection which address the client reports in `message`, and returns that address.
    pub(super) fn note_reported(&self, message: &Payload) -> Option<IpAddr> {
        ip_of(message.client_ip()).inspect(|reported| self.conn.origin().note_reported(*reported))
    }

    /// Takes the name of the application from a request, unless the client has sent one before. The libraries for Go and
    /// Python only name it there.
    pub(super) fn note_app(&self, request: &Payload) {
        if let Some(info) = self.outbox.client().filter(|info| info.app.get().is_none())
            && let Some(name) = request.header("app").filter(|name| is_app_name(name))
        {
            info.app.get_or_init(|| name.into());
        }
    }

    /// Returns the address that decides about beta texts. As in Nacos, it is the one that the client has reported.
    pub(super) fn address(&self) -> IpAddr {
        self.reported.get().map_or_else(|| self.conn.peer().ip(), |reported| *reported)
    }

    /// Describes the client for a miss.
    pub(super) fn asker(&self) -> Asker<'_> {
        Asker { address: self.conn.peer().ip(), app: self.outbox.client().map_or("", |info| info.app()) }
    }

    /// Keeps the login of an admitted request, if it has one.
    pub(super) fn note_caller(&self, admitted: &Admitted) {
        if admitted.login().is_some() {
            *self.caller.lock() = Some(admitted.clone());
        }
    }

    /// Returns the latest caller that has shown a login on this connection.
    pub(super) fn caller(&self) -> Option<Admitted> {
        self.caller.lock().clone()
    }

    /// Records what the node does with the client's machine, for a request or a push.
    pub(super) fn note_verdict(&self, verdict: Verdict) {
        self.verdicts.fetch_or(1 << verdict as u8, Ordering::Relaxed);
    }

    /// Whether the connection has got another verdict than this one.
    pub(super) fn had_other_verdict(&self, verdict: Verdict) -> bool {
        self.verdicts.load(Ordering::Relaxed) & !(1 << verdict as u8) != 0
    }

    /// Records that a message of the client has arrived at `now_ms`.
    pub(crate) fn hear(&self, now_ms: u64) {
        self.heard_ms.fetch_max(now_ms, Ordering::Relaxed);
        self.is_heard.store(true, Ordering::Relaxed);
        self.is_asked.store(false, Ordering::Relaxed);
    }

    /// Returns for how many ms the client has sent nothing.
    pub(crate) fn silent_ms(&self, now_ms: u64) -> u64 {
        now_ms.saturating_sub(self.heard_ms.load(Ordering::Relaxed))
    }

    /// Returns a new number for a request of this node to this client.
    pub(crate) fn next_request(&self) -> u64 {
        self.next_request.fetch_add(1, Ordering::Relaxed)
    }

    /// Opens the stream for requests of this node. An earlier stream of the same connection ends. Returns the receiver
    /// of these requests, and a value that stands for this stream in [`end_stream`](Self::end_stream).
    pub(crate) fn open_stream(&self) -> (mpsc::Receiver<Payload>, mpsc::WeakSender<Payload>) {
        let (sender, receiver) = mpsc::channel(MAX_WAITING);
        let weak = sender.downgrade();
        *self.requests.lock() = Some(sender);
        (receiver, weak)
    }

    /// Ends a stream for requests of this node. The connection stays open. If the client has opened another stream
    /// since, that one stays open too.
    pub(crate) fn end_stream(&self, stream: &mpsc::WeakSender<Payload>) {
        let mut current = self.requests.lock();
        if current.as_ref().is_some_and(|current| stream.upgrade().is_some_and(|ended| ended.same_channel(current))) {
            *current = None;
        }
    }

    /// Sends a request of this node to the client. Does nothing if the client has no stream or doesn't read it.
    pub(crate) fn send(&self, request: Payload) {
        if let Some(sender) = &*self.requests.lock() {
            let _ = sender.try_send(request);
        }
    }

    /// Records that the client is being asked for a sign of life. Returns `false` if it was asked before and has sent
    /// nothing since.
    pub(crate) fn begin_question(&self) -> bool {
        !self.is_asked.swap(true, Ordering::Relaxed)
    }
}
