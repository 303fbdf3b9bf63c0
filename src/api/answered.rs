//! Records each request after it has been answered, whichever transport has brought it.
//!
//! Every request is counted and timed. If the access log is on, it gets a line there. A refused request also gets a
//! line with the reason in the log of refusals. Texts are only built for lines that are written.

use std::borrow::Cow;
use std::fmt;
use std::time::Instant;

use super::App;
use crate::telemetry::access::{self, Request};

/// The maximum length of the reason in the log line for a refused request, in characters.
const REASON_CHARS: usize = 300;
/// From this status on, the fault may lie with the node, so the log line is a warning.
const FIRST_SERVER_ERROR: u16 = 500;

/// Says under which labels a request is counted.
#[derive(Clone, Copy)]
pub(crate) enum Counter {
    /// An HTTP request is counted under the index of its route.
    Route(usize),
    /// A gRPC request is counted under its type.
    Kind(&'static str),
}

/// A request with its answer, as a transport describes them.
pub(crate) trait Exchange: Copy {
    /// Returns the HTTP status, or the code in a gRPC answer.
    fn status(&self) -> u16;
    fn is_refused(&self) -> bool;
    /// Returns what was asked for, as a path with a query. The logs hide the values of secret parameters.
    fn target(&self) -> Cow<'_, str>;
    /// Returns the fields of the line in the access log.
    fn line<'a>(&'a self, target: &'a str) -> Request<'a>;
    /// Returns why the request was refused.
    fn reason(&self) -> Cow<'_, str>;
}

/// Records a request that arrived at `begun` and has just been answered.
#[inline]
pub(crate) fn record(app: &App, counter: Counter, begun: Instant, exchange: impl Exchange) {
    let (took, status) = (begun.elapsed(), exchange.status());
    match counter {
        Counter::Route(index) => app.traffic.note(index, status, took),
        Counter::Kind(kind) => app.traffic.note_grpc(kind, exchange.is_refused().then_some(status), took),
    }
    if access::is_on() {
        access::log(&exchange.line(&exchange.target()), begun);
    }
    if exchange.is_refused() {
        log_refusal(exchange);
    }
}

#[cold]
fn log_refusal(exchange: impl Exchange) {
    if exchange.status() >= FIRST_SERVER_ERROR {
        tracing::warn!(target: "nacre::refused", "{}", RefusalLine(exchange));
    } else {
        tracing::info!(target: "nacre::refused", "{}", RefusalLine(exchange));
    }
}

/// Builds its text only if neither the log level nor the rate limit suppresses the line.
struct RefusalLine<E>(E);

impl<E: Exchange> fmt::Display for RefusalLine<E> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let (target, reason) = (access::shown(&self.0.target()), self.0.reason());
        let Request { peer, method, status, .. } = self.0.line(&target);
        write!(f, "{method} {target} from {} answered {status}: {reason:.REASON_CHARS$}", peer.to_canonical())
    }
}
