//! Sends the requests of one connection of the load generator, and counts the results.

use std::sync::Arc;
use std::time::{Duration, Instant};

use parking_lot::Mutex;
use serde::Deserialize;

use super::link::{Link, Reply};
use super::schedule::Schedule;
use crate::tools::client::{Answer, Fault};
use crate::tools::fleet::{Fleet, RequestKind};
use crate::tools::stats::LoadStats;
use crate::tools::workload::{Expected, Script, Step};

/// Pause after a refused connection. Without the pause, the load generator would use a whole processor core while the
/// server is down.
const REFUSED_PAUSE: Duration = Duration::from_millis(20);
/// The code in the answer to a heartbeat when the server knows the instance.
const CODE_OK: i64 = 10_200;
/// The code in the answer to a heartbeat when the server doesn't know the instance.
const CODE_UNKNOWN: i64 = 20_404;

/// Sends the requests of one connection and counts the results.
pub(super) struct Worker {
    pub(super) script: Script,
    /// The expected state of each instance that this connection sends requests about. It follows from the server's
    /// answers so far.
    pub(super) expected: Vec<Expected>,
    /// The number of this connection, counted from 0.
    pub(super) number: u32,
    pub(super) link: Link,
    pub(super) fleet: Arc<Fleet>,
    pub(super) schedule: Arc<Schedule>,
    /// The results of this connection, together with those of all other connections that the same thread serves.
    pub(super) stats: Arc<Mutex<LoadStats>>,
    pub(super) checker: AnswerChecker,
}

impl Worker {
    /// Sends requests until the load test ends.
    pub(super) async fn run(mut self) -> Self {
        let mut index = 0;
        while let Some(turn) = self.schedule.turn(self.number, index).await {
            index += 1;
            let Some(step) = self.script.next(&self.expected) else { break };
            if turn.is_overdue {
                self.stats.lock().add_fault(step.kind, "not sent in time", Some(turn.start.elapsed()), b"");
                continue;
            }
            self.reconnect().await;
            let sent = Instant::now();
            let answer = self.link.send(&self.fleet, step).await;
            let end = Instant::now();
            let latency = end.saturating_duration_since(turn.start);
            let size = self.fleet.instances_of(step.number).len();
            let verdict = match answer {
                Reply::Http(answer) => self.checker.check(step.kind, answer, size),
                Reply::Grpc(content) if step.kind == RequestKind::List => {
                    self.checker.check_list(content, b"\"ip\"", size)
                }
                Reply::Grpc(_) => Verdict::Good,
                Reply::Refused(code, _) => Verdict::Wrong(format!("error {code}")),
                Reply::Missing(fault, _) => Verdict::NoAnswer(fault),
            };
            let body = answer.body();
            if turn.counts {
                let mut stats = self.stats.lock();
                stats.send_delays.add(sent.saturating_duration_since(turn.start));
                stats.extend_span(self.schedule.elapsed(turn.start), self.schedule.elapsed(end));
                match &verdict {
                    Verdict::Good => stats.add_good(step.kind, latency, body.len()),
                    Verdict::UnknownInstance => stats.add_fault(step.kind, "code 20404", Some(latency), body),
                    Verdict::Wrong(what) => stats.add_fault(step.kind, what, Some(latency), body),
                    Verdict::NoAnswer(fault) => {
                        let latency = (*fault == Fault::Timeout).then_some(latency);
                        stats.add_fault(step.kind, &fault.to_string(), latency, body);
                    }
                }
            }
            self.update_expected(step, &verdict);
            if matches!(verdict, Verdict::NoAnswer(fault) if !fault.may_have_arrived()) {
                tokio::time::sleep(REFUSED_PAUSE).await;
            }
        }
        self
    }

    /// Replaces a gRPC connection that was lost.
    async fn reconnect(&mut self) {
        let Link::Grpc(link) = &mut self.link else { return };
        if !link.is_open() {
            let states = self.script.instances().zip(&self.expected);
            let registered =
                states.filter_map(|(instance, state)| (*state == Expected::Registered).then_some(instance));
            let forgotten = link.reopen(&self.fleet, registered.collect()).await;
            self.stats.lock().forgotten += forgotten;
        }
    }

    /// Updates the expected state of an instance after a request about it. `verdict` says how the server answered.
    fn update_expected(&mut self, step: Step, verdict: &Verdict) {
        let Some(expected) = self.expected.get_mut(step.slot as usize) else { return };
        if *verdict == Verdict::UnknownInstance {
            self.stats.lock().forgotten += u64::from(*expected == Expected::Registered);
            return self.script.register_again(step.slot);
        }
        let requested = match step.kind {
            RequestKind::Register | RequestKind::BeatFull => Expected::Registered,
            RequestKind::Deregister => Expected::Deregistered,
            RequestKind::BeatLight | RequestKind::List => return,
        };
        match verdict {
            Verdict::Good => expected.update(requested),
            Verdict::NoAnswer(fault) if fault.may_have_arrived() => expected.update(Expected::InDoubt),
            Verdict::NoAnswer(_) => {}
            Verdict::Wrong(_) | Verdict::UnknownInstance => expected.update(Expected::Unknown),
        }
    }
}

/// The result of checking one answer.
#[derive(Debug, PartialEq, Eq)]
enum Verdict {
    /// The answer is correct.
    Good,
    /// The server answered a heartbeat with the message that it doesn't know the instance.
    UnknownInstance,
    /// The answer is an error or not what was asked for. The text says why.
    Wrong(String),
    /// There was no answer.
    NoAnswer(Fault),
}

/// Checks the answers of one connection.
#[derive(Debug, Default)]
pub(super) struct AnswerChecker {
    /// The last correct answer to a heartbeat. An answer with the same bytes is correct too, so it need not be parsed.
    last_beat: Vec<u8>,
    /// Whether an incomplete instance list is an error. Lists can only be checked in this way while all instances stay
    /// registered.
    expects_full_lists: bool,
}

#[derive(Deserialize)]
struct BeatAnswer {
    /// The result code; `None` from old servers, which send no code.
    code: Option<i64>,
}

impl AnswerChecker {
    pub(super) fn new(expects_full_lists: bool) -> Self {
        Self { last_beat: Vec::new(), expects_full_lists }
    }

    /// Checks the answer to a request of type `kind`. An instance list is expected to have `size` instances.
    fn check(&mut self, kind: RequestKind, answer: Answer<'_>, size: usize) -> Verdict {
        if answer.status != 200 {
            return Verdict::Wrong(format!("status {}", answer.status));
        }
        match kind {
            RequestKind::Register | RequestKind::Deregister if answer.body == b"ok" => Verdict::Good,
            RequestKind::Register | RequestKind::Deregister => Verdict::Wrong("unexpected answer".into()),
            RequestKind::BeatFull | RequestKind::BeatLight => self.check_beat(answer.body),
            RequestKind::List => self.check_list(answer.body, br#""instanceId""#, size),
        }
    }

    /// Checks a list without parsing it. `field` is a name that occurs once for each instance.
    fn check_list(&self, body: &[u8], field: &[u8], size: usize) -> Verdict {
        if self.expects_full_lists && memchr::memmem::find_iter(body, field).count() < size {
            Verdict::Wrong("incomplete list".into())
        } else if memchr::memmem::find(body, br#""hosts""#).is_none() {
            Verdict::Wrong("unexpected answer".into())
        } else {
            Verdict::Good
        }
    }

    fn check_beat(&mut self, body: &[u8]) -> Verdict {
        if !self.last_beat.is_empty() && body == self.last_beat {
            return Verdict::Good;
        }
        match serde_json::from_slice(body) {
            Ok(BeatAnswer { code: None | Some(CODE_OK) }) => {
                self.last_beat = body.to_vec();
                Verdict::Good
            }
            Ok(BeatAnswer { code: Some(CODE_UNKNOWN) }) => Verdict::UnknownInstance,
            Ok(BeatAnswer { code: Some(code) }) => Verdict::Wrong(format!("code {code}")),
            Err(_) => Verdict::Wrong("unexpected answer".into()),
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_correct_answers_count() {
        let mut checker = AnswerChecker::new(true);
        let wrong = |what: &str| Verdict::Wrong(what.to_owned());
        for (kind, status, body, verdict) in [
            (RequestKind::Register, 200, "ok", Verdict::Good),
            (RequestKind::Register, 200, "ok\n", wrong("unexpected answer")),
            (RequestKind::Deregister, 500, "ok", wrong("status 500")),
            (RequestKind::BeatLight, 200, r#"{"code":10200,"clientBeatInterval":5000}"#, Verdict::Good),
            (RequestKind::BeatLight, 200, r#"{"code":10200,"clientBeatInterval":5000}"#, Verdict::Good),
            (RequestKind::BeatLight, 200, r#"{"code":20404}"#, Verdict::UnknownInstance),
            (RequestKind::BeatFull, 200, r#"{"code":20400}"#, wrong("code 20400")),
            (RequestKind::BeatFull, 200, r#"{"clientBeatInterval":5000}"#, Verdict::Good),
            (RequestKind::BeatFull, 200, "", wrong("unexpected answer")),
            (RequestKind::List, 200, r#"{"hosts":[{"instanceId":"a"},{"instanceId":"b"}]}"#, Verdict::Good),
            (RequestKind::List, 200, r#"{"hosts":[{"instanceId":"a"}]}"#, wrong("incomplete list")),
        ] {
            let answer = Answer { status, body: body.as_bytes() };
            assert_eq!(checker.check(kind, answer, 2), verdict, "{kind:?} {status} {body}");
        }
        let mut checker = AnswerChecker::new(false);
        let mut list = |body: &str| checker.check(RequestKind::List, Answer { status: 200, body: body.as_bytes() }, 2);
        assert_eq!([list(r#"{"hosts":[]}"#), list("<html>")], [Verdict::Good, wrong("unexpected answer")]);
    }
}
