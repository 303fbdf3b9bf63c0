//! Answers the requests to watch patterns, and sends watchers their notices (`spec/grpc.md` 7).

use std::sync::Arc;
use std::task::{Context, Poll, Waker, ready};

use super::Grpc;
use super::client::Client;
use super::frames::Message;
use super::payload::Payload;
use super::requests::Refusal;
use crate::api::Admitted;
use crate::api::watches::{self, Outcome, Watches};
use crate::error::Error;
use crate::model::watch::Kind;
use crate::push::watches::{MAX_NAMES, MAX_PATTERNS};
use crate::wire::grpc::watch::{Request, notification};

pub(super) const WATCH_SERVICES: &str = "NamingFuzzyWatchRequest";
pub(super) const WATCH_CONFIGURATIONS: &str = "ConfigFuzzyWatchRequest";
/// The error codes of Nacos after which clients tell their applications of a limit.
const TOO_MANY_PATTERNS: u16 = 50310;
const TOO_MANY_NAMES: u16 = 50311;

/// Whether a connection watches patterns. Most never do.
pub(super) enum Watching {
    /// The waker is that of the client's stream, which has to look again when the client begins to watch.
    Not(Option<Waker>),
    Yes(Arc<Watches>),
}

impl Client {
    pub(super) fn watches(&self) -> Option<Arc<Watches>> {
        match &*self.watching.lock() {
            Watching::Yes(watches) => Some(Arc::clone(watches)),
            Watching::Not(_) => None,
        }
    }

    /// Returns the next request that tells the client of names.
    pub(super) fn poll_notice(&self, cx: &Context<'_>) -> Poll<Message> {
        let mut watching = self.watching.lock();
        let Watching::Yes(watches) = &*watching else {
            *watching = Watching::Not(Some(cx.waker().clone()));
            return Poll::Pending;
        };
        let (number, notice) = ready!(watches.watcher().poll_notice(cx, || self.next_request()));
        let (kind, json) = notification(&number.to_string(), &notice);
        Poll::Ready(Payload::new(kind, json).into())
    }
}

impl Grpc {
    /// Begins, renews or ends a watch.
    pub(super) async fn answer_watch(
        &self,
        client: &Arc<Client>,
        admitted: &Admitted,
        kind: Kind,
        request: Request,
    ) -> Result<(), Refusal> {
        let pattern = watches::pattern(kind, &request.group_key_pattern);
        let outcome = match &*request.watch_type {
            "WATCH" => {
                let (pattern, watches) = (pattern?, self.watches_of(client, admitted));
                watches::watch(&watches, admitted, &pattern, request.names(kind), request.initializing).await?
            }
            "CANCEL_WATCH" => {
                // A client must be able to give up a pattern that was refused.
                if let (Ok(pattern), Some(watches)) = (pattern, client.watches()) {
                    watches::cancel(&watches, admitted, &pattern);
                }
                return Ok(());
            }
            _ => return Err(Error::Input("watchType must be WATCH or CANCEL_WATCH".into()).into()),
        };
        let (code, limit) = match outcome {
            Outcome::Watching => return Ok(()),
            Outcome::TooManyNames => (TOO_MANY_NAMES, format!("a pattern may match {MAX_NAMES} names")),
            Outcome::TooManyPatterns => (TOO_MANY_PATTERNS, format!("a connection may watch {MAX_PATTERNS} patterns")),
        };
        Err(Refusal::new(code, &format!("{limit}, or fewer if the memory for watches is used up")))
    }

    fn watches_of(&self, client: &Arc<Client>, admitted: &Admitted) -> Arc<Watches> {
        let mut watching = client.watching.lock();
        match &mut *watching {
            Watching::Yes(watches) => Arc::clone(watches),
            Watching::Not(waker) => {
                waker.take().into_iter().for_each(Waker::wake);
                let (peer, client) = (client.conn.peer().ip(), Arc::downgrade(client));
                let watches = Arc::new(watches::open(&self.app, admitted, peer, move || client.upgrade()?.caller()));
                *watching = Watching::Yes(Arc::clone(&watches));
                watches
            }
        }
    }
}
