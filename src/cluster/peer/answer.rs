//! Translates the HTTP answers of other members to an [`Answer`].

use bytes::Bytes;

use super::outgoing::Incoming;
use crate::cluster::message::{Answer, Failure, NacosRequest, Request};
use crate::error::{Error, Result};
use crate::os::task::spawn_blocking;
use crate::wire::{datum, member, statuses};

/// Bodies that are larger than this are parsed on a thread for blocking work. Parsing 40 MB takes some tenths of a
/// second.
const SLOW_BYTES: usize = 256 << 10;
/// If a Nacos node is asked for the health of a service that it doesn't know, its error message contains this text.
const NOT_FOUND: &str = "not found";

/// What the body of an HTTP answer contains. This depends on the request that was sent.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
enum Kind {
    Done,
    Known,
    Member,
    Lists,
    Health,
}

impl Kind {
    fn of(request: &Request) -> Self {
        match request {
            Request::Report(_) => Kind::Known,
            Request::Own => Kind::Member,
            Request::Nacos(NacosRequest::Fetch(_) | NacosRequest::FetchAll) => Kind::Lists,
            Request::Nacos(NacosRequest::Statuses(_)) => Kind::Health,
            Request::Nacos(_) | Request::Leave(_) | Request::Sync(_) => Kind::Done,
        }
    }

    fn read(self, body: &Bytes) -> Result<Answer> {
        Ok(match self {
            Kind::Done => Answer::Done,
            Kind::Known => Answer::Known(member::report_answer(body)?),
            Kind::Member => Answer::Member(Box::new(member::own(body)?)),
            Kind::Lists => Answer::Lists(datum::parse(body)?),
            Kind::Health => Answer::Health(statuses::parse(body)?),
        })
    }
}

/// Converts the HTTP response of a member to an [`Answer`]. `request` is the request that was sent to the member.
pub(super) async fn read(request: &Request, answer: Incoming) -> Result<Answer, Failure> {
    let is_cluster = matches!(request, Request::Report(_) | Request::Own);
    let is_health = matches!(request, Request::Nacos(NacosRequest::Statuses(_)));
    match answer.status {
        200 => read_body(Kind::of(request), answer.body).await,
        304 => Ok(Answer::Done),
        // Members regularly report to each other that they are alive. A server that doesn't know the path for such
        // reports is probably not a member. The caller counts the answer `Unknown` as a failure.
        404 | 501 if matches!(request, Request::Report(_)) => Ok(Answer::Unknown),
        503 if !is_cluster => Ok(Answer::Empty),
        500 if is_health && answer.text().contains(NOT_FOUND) => Ok(Answer::Unknown),
        status => Err(Failure::Status(status, answer.text())),
    }
}

async fn read_body(kind: Kind, body: Bytes) -> Result<Answer, Failure> {
    let answer = if body.len() < SLOW_BYTES {
        kind.read(&body)
    } else {
        let parsing = spawn_blocking(move || kind.read(&body));
        parsing.await.unwrap_or_else(|error| Err(Error::Unavailable(error.to_string())))
    };
    answer.map_err(|error| Failure::Broken(format!("can't parse the answer: {error}")))
}
