//! Simulates clients that send heartbeats and read instance lists while `nacre drill` restarts the server.

use std::sync::Arc;
use std::time::{Duration, Instant};

use serde::Deserialize;
use tokio::sync::Notify;

use super::events::{Event, EventLog, Survey};
use crate::measure::loadgen::client::{Connection, Request, Session};
use crate::measure::loadgen::fleet::{Fleet, RequestKind};
use crate::measure::loadgen::lists::ListReader;

/// Number of times that a simulated client tries a request before it gives up. The Java client also tries three times.
const ATTEMPTS: u32 = 3;
/// Longest time to wait for an answer. Real clients wait up to 50 s. But a server that needs more than a few seconds
/// has failed the test anyway.
const TIMEOUT: Duration = Duration::from_secs(5);
/// The code in the answer to a heartbeat when the server doesn't know the instance.
const CODE_UNKNOWN: i64 = 20_404;

#[derive(Deserialize)]
#[serde(rename_all = "camelCase")]
struct BeatAnswer {
    code: Option<i64>,
    /// The time in milliseconds after which the server wants the next heartbeat.
    client_beat_interval: Option<u64>,
    /// Whether the next heartbeat may be a light one, which only names the instance.
    #[serde(default)]
    light_beat_enabled: bool,
}

/// A client that registers one instance and keeps it alive by heartbeats. It behaves like the Java client 1.4.2
/// (`spec/clients.md` 3.1). Its first heartbeat contains the whole instance. When the server doesn't know the instance,
/// the client registers it again.
pub(super) struct BeatingClient {
    instance: u32,
    connection: Connection,
    fleet: Arc<Fleet>,
    log: Arc<EventLog>,
    interval: Duration,
    /// Whether the next heartbeat is a light one, which only names the instance. A full heartbeat contains all data of
    /// the instance.
    is_light: bool,
    request: Request,
}

impl BeatingClient {
    pub(super) fn new(
        instance: u32,
        session: &Arc<Session>,
        fleet: &Arc<Fleet>,
        log: &Arc<EventLog>,
        interval: Duration,
    ) -> Self {
        let (connection, request) = (Connection::new(session, TIMEOUT), Request::default());
        Self { instance, connection, fleet: fleet.clone(), log: log.clone(), interval, is_light: false, request }
    }

    /// Sends a request until it succeeds, at most [`ATTEMPTS`] times. Returns the body of the answer, or the last error
    /// when all attempts have failed.
    pub(super) async fn send(&mut self, kind: RequestKind) -> Result<Vec<u8>, String> {
        self.fleet.write_request(kind, self.instance, &mut self.request);
        let mut fault = String::new();
        for _ in 0..ATTEMPTS {
            match self.connection.send(&self.request).await {
                Ok(answer) if answer.status == 200 => return Ok(answer.body.to_vec()),
                Ok(answer) => fault = format!("status {} {}", answer.status, String::from_utf8_lossy(answer.body)),
                Err(error) => fault = error.to_string(),
            }
        }
        Err(fault)
    }

    /// Sends heartbeats until the task is cancelled. The first one is sent after `delay`.
    pub(super) async fn run(mut self, delay: Duration) {
        tokio::time::sleep(delay).await;
        loop {
            self.beat().await;
            tokio::time::sleep(self.interval).await;
        }
    }

    async fn beat(&mut self) {
        let kind = if self.is_light { RequestKind::BeatLight } else { RequestKind::BeatFull };
        let answer = self.send(kind).await.ok().and_then(|body| serde_json::from_slice::<BeatAnswer>(&body).ok());
        let Some(answer) = answer else { return self.log.add(Event::BeatFailed) };
        self.is_light = answer.light_beat_enabled;
        if let Some(ms) = answer.client_beat_interval {
            self.interval = Duration::from_millis(ms.clamp(50, 3_600_000));
        }
        if answer.code == Some(CODE_UNKNOWN) {
            self.log.add(Event::Forgotten);
            let registered = self.send(RequestKind::Register).await;
            self.log.add(if registered.is_ok() { Event::Reregistered } else { Event::RegistrationFailed });
        }
    }
}

/// Reads the instance lists of all services every `interval`, until the task is cancelled. `restarted` signals that the
/// server was started again. Then the lists are read at once, so that the time of the first answer is measured exactly.
pub(super) async fn survey_lists(
    session: Arc<Session>,
    fleet: Arc<Fleet>,
    log: Arc<EventLog>,
    interval: Duration,
    restarted: Arc<Notify>,
) {
    /// Time between two attempts to read the instance lists while the server is down. It is short, so that the end of
    /// the outage is measured exactly.
    const DOWN_INTERVAL: Duration = Duration::from_millis(3);
    let services: Vec<u32> = (0..fleet.services).collect();
    let mut reader = ListReader::new(&session, &fleet, TIMEOUT);
    let mut last_logged: Option<Instant> = None;
    let mut is_down = false;
    loop {
        let began = Instant::now();
        let mut lists = reader.read(&services).await;
        // When the server comes back in the middle of a survey, ask again for the lists that it did not serve yet. By
        // the next survey, clients have registered again, and a part of the loss would go unnoticed.
        if is_down && lists.values().any(Result::is_ok) {
            let refused: Vec<u32> =
                lists.iter().filter(|(_, list)| list.is_err()).map(|(service, _)| *service).collect();
            lists.extend(reader.read(&refused).await);
        }
        let mut survey = Survey::default();
        for (service, list) in lists {
            let Ok(list) = list else {
                survey.refused += 1;
                continue;
            };
            survey.served += 1;
            survey.missing += (fleet.instances_of(service).len() - list.numbers.len()) as u32;
            survey.unhealthy += list.unhealthy;
            survey.empty += u32::from(list.numbers.is_empty());
        }
        survey.took = began.elapsed();
        // While the server is down, the lists are read more often than every `interval`. These additional attempts are
        // not logged, because a real client would not make them.
        is_down = survey.served == 0;
        if !is_down || last_logged.is_none_or(|last| last.elapsed() >= interval) {
            last_logged = Some(began);
            log.add(Event::Survey(survey));
        }
        let pause = if is_down { DOWN_INTERVAL } else { interval.saturating_sub(began.elapsed()) };
        // Wait before the instance lists are read again. A restart of the server ends this wait early.
        let _ = tokio::time::timeout(pause, restarted.notified()).await;
    }
}

#[cfg(test)]
mod tests {
    use std::sync::atomic::{AtomicUsize, Ordering};

    use parking_lot::Mutex;

    use super::*;
    use crate::measure::drill::events::surveys;
    use crate::measure::loadgen::client::fake::FakeServer;

    #[tokio::test]
    async fn the_first_survey_after_an_outage_covers_all_lists() {
        // The server refuses the first survey, and three of the four lists of the second.
        let requests = AtomicUsize::new(0);
        let server = FakeServer::start(move |_| match requests.fetch_add(1, Ordering::Relaxed) {
            ..7 => "HTTP/1.1 503 No\r\nContent-Length: 0\r\n\r\n".into(),
            _ => FakeServer::ok(r#"{"hosts":[]}"#),
        })
        .await;
        let (fleet, log) = (Arc::new(Fleet::new(4, 20, "p", ("public", "G"), None)), Arc::new(EventLog::new()));
        tokio::spawn(survey_lists(server.session(), fleet, Arc::clone(&log), Duration::from_secs(60), Arc::default()));
        while !log.has_served(Duration::ZERO) {
            tokio::time::sleep(Duration::from_millis(1)).await;
        }
        let entries = log.since(Duration::ZERO);
        let seen: Vec<_> =
            surveys(&entries).map(|(_, survey)| (survey.refused, survey.empty, survey.missing)).collect();
        assert_eq!(seen, [(4, 0, 0), (0, 4, 20)]);
    }

    #[tokio::test]
    async fn a_client_behaves_like_the_java_client() {
        let (requests, beats) = (Arc::new(Mutex::new(Vec::new())), AtomicUsize::new(0));
        let seen = Arc::clone(&requests);
        let server = FakeServer::start(move |request| {
            let kind = if request.contains("\r\n\r\nbeat=") { " full" } else { "" };
            let method = request.split(' ').next().unwrap_or_default();
            seen.lock().push(format!("{method}{kind}"));
            if method == "POST" {
                return FakeServer::ok("ok");
            }
            match beats.fetch_add(1, Ordering::Relaxed) {
                2 => FakeServer::ok(r#"{"clientBeatInterval":50,"code":20404}"#),
                4..=6 => "HTTP/1.1 503 No\r\nContent-Length: 0\r\n\r\n".into(),
                _ => FakeServer::ok(r#"{"clientBeatInterval":50,"code":10200,"lightBeatEnabled":true}"#),
            }
        })
        .await;
        let (session, log) = (server.session(), Arc::new(EventLog::new()));
        let fleet = Arc::new(Fleet::new(1, 1, "p", ("public", "G"), Some(Duration::from_millis(50))));
        let mut client = BeatingClient::new(0, &session, &fleet, &log, Duration::from_secs(5));
        for _ in 0..6 {
            client.beat().await;
        }
        assert_eq!(*requests.lock(), ["PUT full", "PUT", "PUT", "POST", "PUT full", "PUT", "PUT", "PUT", "PUT"]);
        let events: Vec<Event> = log.since(Duration::ZERO).into_iter().map(|(_, event)| event).collect();
        assert_eq!(events, [Event::Forgotten, Event::Reregistered, Event::BeatFailed]);
        assert_eq!(client.interval, Duration::from_millis(50));
    }
}
