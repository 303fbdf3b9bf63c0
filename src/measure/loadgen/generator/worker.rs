//! Sends the requests of one connection of the load generator, and keeps track of what the server has acknowledged.

use std::sync::Arc;

use serde::Deserialize;

use super::engine::{Failure, Work};
use super::link::Link;
use super::{Generator, Settings};
use crate::measure::load::flags::Scenario;
use crate::measure::loadgen::fleet::{Fleet, RequestKind};
use crate::measure::loadgen::workload::{Expected, Script, Step, Workload};

/// The code in the answer to a heartbeat when the server knows the instance.
const CODE_OK: i64 = 10_200;
/// The fault of a heartbeat when the server doesn't know the instance.
const UNKNOWN_INSTANCE: &str = "code 20404";

pub(super) struct Worker {
    pub(super) script: Script,
    /// The expected state of each instance that this connection sends requests about. It follows from the server's
    /// answers so far.
    pub(super) expected: Vec<Expected>,
    pub(super) link: Link,
    /// Number of registered instances that the server turned out to have lost.
    pub(super) forgotten: u64,
    fleet: Arc<Fleet>,
    checker: AnswerChecker,
}

impl Work for Worker {
    type Kind = RequestKind;
    type Request = Step;

    fn next(&mut self) -> Option<(RequestKind, Step)> {
        self.script.next(&self.expected).map(|step| (step.kind, step))
    }

    async fn send(&mut self, step: Step) -> Result<usize, Failure> {
        self.reconnect().await;
        let outcome = match self.link.send(&self.fleet, step).await {
            Ok(body) => match self.checker.check(step.kind, body, self.fleet.instances_of(step.number).len()) {
                Ok(()) => Ok(body.len()),
                Err(wrong) => Err(Failure::Refused(wrong, String::from_utf8_lossy(body).into_owned())),
            },
            Err((failure, true)) => Err(failure),
            Err((unsent, false)) => return Err(unsent),
        };
        self.update_expected(step, &outcome);
        outcome
    }
}

impl Worker {
    /// Prepares the connection `number` of a generator for a load test.
    pub(super) fn new(generator: &Generator, workload: Workload, number: u32, link: Link) -> Self {
        let (Settings { connections, seed, .. }, is_grpc) = (generator.settings, matches!(link, Link::Grpc(_)));
        let script = if is_grpc { Script::consecutive } else { Script::new };
        let mut script = script(workload, &generator.fleet, number, connections, seed);
        let state = |instance: u32| generator.expected.get(instance as usize).copied().unwrap_or_default();
        let expected: Vec<Expected> = script.instances().map(state).collect();
        script.resume(&expected);
        let expects_full_lists = workload == Workload::Scenario(Scenario::List);
        let checker = AnswerChecker { last_beat: Vec::new(), expects_full_lists, is_grpc };
        Self { script, expected, link, forgotten: 0, fleet: Arc::clone(&generator.fleet), checker }
    }

    /// Replaces a gRPC connection that was lost.
    async fn reconnect(&mut self) {
        let Link::Grpc(link) = &mut self.link else { return };
        if !link.is_open() {
            let states = self.script.instances().zip(&self.expected);
            let registered =
                states.filter_map(|(instance, state)| (*state == Expected::Registered).then_some(instance));
            self.forgotten += link.reopen(&self.fleet, registered.collect()).await;
        }
    }

    /// Updates the expected state of an instance after a request about it that may have reached the server.
    fn update_expected(&mut self, step: Step, outcome: &Result<usize, Failure>) {
        let Some(expected) = self.expected.get_mut(step.slot as usize) else { return };
        match (step.kind, outcome) {
            (_, Err(Failure::Refused(fault, _))) if fault == UNKNOWN_INSTANCE => {
                self.forgotten += u64::from(*expected == Expected::Registered);
                self.script.register_again(step.slot);
            }
            (RequestKind::BeatLight | RequestKind::List, _) => {}
            (RequestKind::Register | RequestKind::BeatFull, Ok(_)) => expected.update(Expected::Registered),
            (RequestKind::Deregister, Ok(_)) => expected.update(Expected::Deregistered),
            (_, Err(Failure::Refused(..))) => expected.update(Expected::Unknown),
            (_, Err(Failure::Timeout | Failure::NoAnswer(..))) => expected.update(Expected::InDoubt),
        }
    }
}

/// Checks the answers of one connection.
#[derive(Debug, Default)]
struct AnswerChecker {
    /// The last correct answer to a heartbeat. An answer with the same bytes is correct too, so it need not be parsed.
    last_beat: Vec<u8>,
    /// Whether an incomplete instance list is an error. Lists can only be checked in this way while all instances stay
    /// registered.
    expects_full_lists: bool,
    is_grpc: bool,
}

#[derive(Deserialize)]
struct BeatAnswer {
    /// The result code; `None` from old servers, which send no code.
    code: Option<i64>,
}

impl AnswerChecker {
    /// Checks the answer to a request of type `kind`. An instance list is expected to have `size` instances.
    fn check(&mut self, kind: RequestKind, body: &[u8], size: usize) -> Result<(), String> {
        // Lists aren't parsed. This name occurs once for each instance.
        let field = if self.is_grpc { r#""ip""# } else { r#""instanceId""# };
        let is_good = match kind {
            RequestKind::List if self.expects_full_lists && memchr::memmem::find_iter(body, field).count() < size => {
                return Err("incomplete list".into());
            }
            RequestKind::List => memchr::memmem::find(body, br#""hosts""#).is_some(),
            _ if self.is_grpc => true,
            RequestKind::Register | RequestKind::Deregister => body == b"ok",
            RequestKind::BeatFull | RequestKind::BeatLight if body == self.last_beat => !body.is_empty(),
            RequestKind::BeatFull | RequestKind::BeatLight => match serde_json::from_slice(body) {
                Ok(BeatAnswer { code: Some(code) }) if code != CODE_OK => return Err(format!("code {code}")),
                parsed => parsed.inspect(|_| self.last_beat = body.to_vec()).is_ok(),
            },
        };
        if is_good { Ok(()) } else { Err("unexpected answer".into()) }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_correct_answers_count() {
        let mut checker = AnswerChecker { expects_full_lists: true, ..AnswerChecker::default() };
        let wrong = |what: &str| Err(what.to_owned());
        for (kind, body, verdict) in [
            (RequestKind::Register, "ok", Ok(())),
            (RequestKind::Register, "ok\n", wrong("unexpected answer")),
            (RequestKind::BeatLight, r#"{"code":10200,"clientBeatInterval":5000}"#, Ok(())),
            (RequestKind::BeatLight, r#"{"code":10200,"clientBeatInterval":5000}"#, Ok(())),
            (RequestKind::BeatLight, r#"{"code":20404}"#, wrong(UNKNOWN_INSTANCE)),
            (RequestKind::BeatFull, r#"{"code":20400}"#, wrong("code 20400")),
            (RequestKind::BeatFull, r#"{"clientBeatInterval":5000}"#, Ok(())),
            (RequestKind::BeatFull, "", wrong("unexpected answer")),
            (RequestKind::List, r#"{"hosts":[{"instanceId":"a"},{"instanceId":"b"}]}"#, Ok(())),
            (RequestKind::List, r#"{"hosts":[{"instanceId":"a"}]}"#, wrong("incomplete list")),
        ] {
            assert_eq!(checker.check(kind, body.as_bytes(), 2), verdict, "{kind:?} {body}");
        }
        let list = |body: &str| AnswerChecker::default().check(RequestKind::List, body.as_bytes(), 2);
        assert_eq!([list(r#"{"hosts":[]}"#), list("<html>")], [Ok(()), wrong("unexpected answer")]);
        assert!(Failure::unless_ok(crate::measure::loadgen::client::Answer { status: 500, body: b"ok" }).is_err());
    }
}
