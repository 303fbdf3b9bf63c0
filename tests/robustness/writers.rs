//! Plays those who change something: the client of each instance or configuration, guests, and an operator.

use std::net::TcpListener;
use std::time::Duration;

use fastrand::Rng;
use serde_json::{Value, json};

use crate::grpc_client::instance_request;
use crate::history::{Act, Answer, Kind, Setting, Transport};
use crate::schedule::{Habit, Role, pick};
use crate::stage::{SERVICE, Seat, Stage};
use crate::transports::{Failure, Grpc, Http, PATIENCE, Reply, SHORT_PATIENCE, answer_of};
use crate::wait::wait_for_ok;

/// What a client is doing until its next decision.
#[derive(Clone, Copy, PartialEq)]
enum Phase {
    /// It registers or publishes until that succeeds.
    Putting,
    /// It gives signs of life, if its subject needs any.
    Holding,
    Removing,
    Removed,
    CutOff,
    Dead,
}

/// The client that owns one subject.
struct Owner<'s> {
    stage: &'s Stage<'s>,
    seat: Seat<'s>,
    subject: usize,
    role: Role,
    phase: Phase,
    version: u32,
    http: Http,
    grpc: Option<Grpc>,
    /// The port of the instance, which is open while its process lives.
    port: Option<TcpListener>,
}

/// Plays the client of a subject until the run is over.
pub(crate) fn own(stage: &Stage<'_>, subject: usize) {
    let role = stage.schedule.roles[subject];
    let mut rng = Rng::with_seed(role.seed);
    let mut owner = Owner::new(stage, subject);
    let (period_ms, longest_ms) = match role.kind {
        Kind::Configuration => (200, stage.schedule.pace_ms),
        _ => (rng.u64(500..3_000), pick(&mut rng, &[6_000, 25_000, 60_000]).max(stage.schedule.pace_ms)),
    };
    let mut decision_ms = 0;
    loop {
        if stage.now_ms() >= decision_ms && !stage.is_calm() {
            owner.decide(&mut rng);
            decision_ms = if role.habit == Habit::Restless { stage.now_ms() + rng.u64(..longest_ms) } else { u64::MAX };
        }
        owner.work();
        if !stage.wait(period_ms) {
            return;
        }
    }
}

/// Plays a second client at the address of a subject, until the calm begins. It comes through any member, and
/// deregisters or just disappears.
pub(crate) fn visit(stage: &Stage<'_>, subject: usize) {
    let mut guest = Owner { version: 1, ..Owner::new(stage, subject) };
    let mut rng = Rng::with_seed(!guest.role.seed);
    while stage.wait(rng.u64(1_000..10_000)) && !stage.is_calm() {
        let seat = stage.at(rng.usize(..stage.schedule.nodes));
        guest.grpc = Grpc::connect(seat, SHORT_PATIENCE).ok();
        let from = stage.now_ms();
        if guest.change_by_grpc(true) == Err(Failure::Unsent) {
            continue;
        }
        let stay_ms = pick(&mut rng, &[100, 3_000, 15_000]);
        let has_stayed = guest.grpc.as_mut().is_some_and(|grpc| grpc.listen(stay_ms).is_ok());
        seat.record(subject, from, Act::GuestStays);
        let from = stage.now_ms();
        if has_stayed && rng.u8(..4) > 0 && guest.change_by_grpc(false) != Err(Failure::Unsent) {
            seat.record(subject, from, Act::GuestLeaves);
        }
        guest.grpc = None;
    }
}

fn patience(stage: &Stage<'_>, role: Role) -> Duration {
    let is_ephemeral = matches!(role.kind, Kind::Beating { .. } | Kind::Connected { .. });
    if is_ephemeral && stage.schedule.nodes > 1 { SHORT_PATIENCE } else { PATIENCE }
}

/// Returns the parameters that name an instance.
fn naming(stage: &Stage<'_>, subject: usize, service: &str) -> Vec<(&'static str, String)> {
    let address = stage.address(subject);
    vec![
        ("serviceName", format!("G@@{service}")),
        ("ip", address.ip().to_string()),
        ("port", address.port().to_string()),
    ]
}

impl<'s> Owner<'s> {
    fn new(stage: &'s Stage<'s>, subject: usize) -> Self {
        let role = stage.schedule.roles[subject];
        let seat = stage.at(subject % stage.schedule.nodes);
        let http = Http::of_library(seat, patience(stage, role));
        Self { stage, seat, subject, role, phase: Phase::Dead, version: 0, http, grpc: None, port: None }
    }

    /// Goes on to the next member, if there is one.
    fn move_on(&mut self) {
        if self.stage.schedule.nodes > 1 {
            self.seat = self.stage.at((self.seat.node + 1) % self.stage.schedule.nodes);
            self.http = Http::of_library(self.seat, patience(self.stage, self.role));
            self.grpc = None;
        }
    }

    fn die(&mut self) {
        let from = self.stage.now_ms();
        self.phase = Phase::Dead;
        self.port = None;
        self.grpc = None;
        self.seat.record(self.subject, from, Act::Died);
    }

    fn decide(&mut self, rng: &mut Rng) {
        let from = self.stage.now_ms();
        let choices: &[Phase] = match (self.role.kind, self.phase) {
            (Kind::Configuration, _) => &[Phase::Putting, Phase::Putting, Phase::Putting, Phase::Removing],
            (_, Phase::Putting | Phase::Holding) => {
                &[Phase::Putting, Phase::Removing, Phase::CutOff, Phase::Dead, Phase::Dead]
            }
            (Kind::Beating { .. }, Phase::CutOff) => &[Phase::Holding, Phase::Putting],
            _ => &[Phase::Putting],
        };
        let before = std::mem::replace(&mut self.phase, pick(rng, choices));
        match self.phase {
            Phase::Putting if self.role.kind == Kind::Configuration => self.version += 1,
            Phase::Putting if before == Phase::Dead => {
                self.version += 1;
                let bind = || TcpListener::bind(self.stage.address(self.subject)).map_err(|error| error.to_string());
                let port = self.port.insert(wait_for_ok(Duration::from_secs(10), "the port of an instance", bind));
                port.set_nonblocking(true).expect("an open socket");
                self.seat.record(self.subject, from, Act::Launched);
            }
            Phase::CutOff => {
                self.grpc = None;
                self.seat.record(self.subject, from, Act::CutOff);
            }
            Phase::Dead => self.die(),
            _ => {}
        }
        if self.role.habit == Habit::Restless && rng.bool() {
            self.move_on();
        }
    }

    fn work(&mut self) {
        while self.port.as_ref().is_some_and(|port| port.accept().is_ok()) {}
        if self.phase == Phase::Holding {
            self.beat();
        }
        let is_put = match self.phase {
            Phase::Putting => true,
            Phase::Removing => false,
            _ => return,
        };
        if self.role.transport == Transport::Grpc && self.grpc.as_mut().is_none_or(|grpc| grpc.listen(0).is_err()) {
            self.grpc = Grpc::connect(self.seat, patience(self.stage, self.role)).ok();
        }
        let from = self.stage.now_ms();
        let reply = match self.role.transport {
            Transport::Http => self.change_by_http(is_put),
            Transport::Grpc => self.change_by_grpc(is_put),
        };
        let Some(answer) = answer_of(reply) else { return self.move_on() };
        let has_failed = answer != Answer::Done;
        match answer {
            Answer::Done => self.phase = if is_put { Phase::Holding } else { Phase::Removed },
            Answer::Lost => self.grpc = None,
            Answer::NotFound | Answer::Refused(_) => {}
        }
        self.seat.record(self.subject, from, if is_put { Act::Put(self.version, answer) } else { Act::Remove(answer) });
        if has_failed {
            self.move_on();
        }
    }

    fn beat(&mut self) {
        let from = self.stage.now_ms();
        let answer = match (self.role.kind, &mut self.grpc) {
            (Kind::Beating { .. }, _) => {
                answer_of(self.http.call("PUT", "/ns/instance/beat", &naming(self.stage, self.subject, SERVICE)))
            }
            (Kind::Connected { .. }, Some(grpc)) => answer_of(grpc.listen(0).and_then(|_| grpc.check_health())),
            _ => return,
        };
        let Some(answer) = answer else { return self.move_on() };
        let has_failed = !matches!(answer, Answer::Done | Answer::NotFound);
        if answer == Answer::NotFound || (answer != Answer::Done && self.grpc.take().is_some()) {
            self.phase = Phase::Putting;
        }
        self.seat.record(self.subject, from, Act::Beat(answer));
        if has_failed && self.role.habit == Habit::Doomed {
            self.die();
        } else if has_failed {
            self.move_on();
        }
    }

    fn metadata(&self) -> Value {
        let mut metadata = json!({"version": self.version.to_string()});
        if let Kind::Beating { unhealthy_ms, timeout_ms } = self.role.kind {
            metadata["preserved.heart.beat.interval"] = "3000".into();
            metadata["preserved.heart.beat.timeout"] = unhealthy_ms.to_string().into();
            metadata["preserved.ip.delete.timeout"] = timeout_ms.to_string().into();
        }
        metadata
    }

    /// Returns the version, and noise that soon uses up what the store has reserved on a full disk.
    fn text(&self) -> String {
        let mut rng = Rng::with_seed(self.version.into());
        format!("{} {}", self.version, (0..3_000).map(|_| rng.alphanumeric()).collect::<String>())
    }

    fn change_by_http(&mut self, is_put: bool) -> Reply<()> {
        let method = if is_put { "POST" } else { "DELETE" };
        if self.role.kind == Kind::Configuration {
            let pairs = [("dataId", self.subject.to_string()), ("group", "G".into()), ("content", self.text())];
            return self.http.call(method, "/cs/configs", &pairs).map(drop);
        }
        let mut pairs = naming(self.stage, self.subject, SERVICE);
        pairs.push(("ephemeral", (self.role.kind != Kind::Persistent).to_string()));
        pairs.extend([("healthy", self.role.is_healthy.to_string()), ("metadata", self.metadata().to_string())]);
        self.http.call(method, "/ns/instance", &pairs).map(drop)
    }

    fn change_by_grpc(&mut self, is_put: bool) -> Reply<()> {
        let (kind, content) = if self.role.kind == Kind::Configuration {
            let content = json!({"dataId": self.subject.to_string(), "group": "G", "content": self.text()});
            (if is_put { "ConfigPublishRequest" } else { "ConfigRemoveRequest" }, content)
        } else {
            let address = self.stage.address(self.subject);
            let is_ephemeral = self.role.kind != Kind::Persistent;
            let instance = json!({
                "ip": address.ip(), "port": address.port(), "ephemeral": is_ephemeral,
                "healthy": self.role.is_healthy, "metadata": self.metadata(),
            });
            let content =
                instance_request(if is_put { "registerInstance" } else { "deregisterInstance" }, SERVICE, instance);
            (if is_ephemeral { "InstanceRequest" } else { "PersistentInstanceRequest" }, content)
        };
        self.grpc.as_mut().ok_or(Failure::Unsent)?.call(kind, content).map(drop)
    }
}

/// Drains and updates instances, and gives their addresses to other services, until the calm begins.
pub(crate) fn operate(stage: &Stage<'_>) {
    let mut rng = Rng::with_seed(!stage.schedule.seed);
    let instances: Vec<_> = stage.instances().collect();
    for weight in 2.. {
        if !stage.wait(rng.u64(..stage.schedule.pace_ms / 2)) || stage.is_calm() {
            return;
        }
        let subject = pick(&mut rng, &instances);
        let from = stage.now_ms();
        let seat = stage.at(rng.usize(..stage.schedule.nodes));
        let mut http = Http::of_operator(seat, patience(stage, stage.schedule.roles[subject]));
        let act = if rng.u8(..3) == 0 {
            let pairs = naming(stage, subject, &format!("newcomer-{weight}"));
            answer_of(http.call("POST", "/ns/instance", &pairs)).map(|_| Act::Takeover)
        } else {
            let setting = Setting { weight, is_enabled: rng.u8(..4) > 0 };
            let mut pairs = naming(stage, subject, SERVICE);
            pairs.extend([("weight", weight.to_string()), ("enabled", setting.is_enabled.to_string())]);
            answer_of(http.call("PATCH", "/ns/instance", &pairs)).map(|answer| Act::Update(setting, answer))
        };
        if let Some(act) = act {
            seat.record(subject, from, act);
        }
    }
}
