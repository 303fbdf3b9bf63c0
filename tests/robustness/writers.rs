//! Plays those who change something: the client of each instance or configuration, guests, and an operator.

use std::net::TcpListener;
use std::time::Duration;

use fastrand::Rng;
use serde_json::{Value, json};

use crate::episodes::MEMBERS;
use crate::grpc_client::{batch_request, instance_request};
use crate::history::{Act, Answer, Complaint, Kind, Setting, Transport};
use crate::lan::{RemoteMachine, State};
use crate::schedule::{FAINT_MS, Habit, PYTHON_RETURN_MS, Role, pick};
use crate::stage::{SERVICE, Seat, Stage};
use crate::timeline::HEALING_MS;
use crate::transports::{Failure, Grpc, Http, PATIENCE, Reply, SHORT_PATIENCE, answer_of, parse};
use crate::wait::wait_for_ok;
use crate::{readers, records};

/// A client on another machine acts at this interval in ms.
pub(crate) const REMOTE_PERIOD_MS: u64 = 800;
/// After a cut, the timer of a Python client lets it register again within 30 s. This many ms leave it the end of the calm.
const PYTHON_TIMER_MS: u64 = 25_000;
/// A process that reloads has its port closed for this many ms.
const RELOAD_MS: u64 = 1_500;
const MAX_MAINTENANCES: usize = 4;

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
    /// Whether the last registration was made on this gRPC connection.
    is_registered: bool,
    /// The port of the instance, which is open while its process lives.
    port: Option<TcpListener>,
}

/// Plays the client of a subject until the run is over.
pub(crate) fn own(stage: &Stage<'_>, subject: usize) {
    let role = stage.schedule.roles[subject];
    let mut rng = Rng::with_seed(role.seed);
    let mut owner = Owner::new(stage, subject);
    let (period_ms, longest_ms) = match role.kind {
        Kind::Configuration | Kind::Record(_) => (200, stage.schedule.pace_ms),
        _ => (rng.u64(500..3_000), pick(&mut rng, &[6_000, 25_000, 60_000]).max(stage.schedule.pace_ms)),
    };
    let mut decision_ms = 0;
    loop {
        if stage.now_ms() >= decision_ms && !stage.is_calm() {
            owner.decide(&mut rng);
            decision_ms = if matches!(role.habit, Habit::Restless | Habit::Batching) {
                stage.now_ms() + rng.u64(..longest_ms)
            } else {
                u64::MAX
            };
        }
        owner.work();
        if !stage.wait(period_ms) {
            return;
        }
    }
}

/// Plays a client on another machine until the run is over. After a cut, it registers again as soon as its library would.
pub(crate) fn own_remotely(stage: &Stage<'_>, subject: usize, machine: &RemoteMachine) {
    machine.enter();
    let mut owner = Owner::new(stage, subject);
    owner.seat.http.set_ip(machine.gateway().into());
    let mut known = None;
    let mut timer_ms = 0;
    loop {
        let state = machine.state.read();
        if !state.is_dark() {
            if known.is_none_or(|known: State| known.boots != state.boots) {
                owner.phase = Phase::Dead;
                owner.port = None;
                owner.grpc = None;
                owner.decide(&mut Rng::with_seed(0));
            } else if known.is_some_and(|known| known.cuts != state.cuts) {
                owner.phase = if owner.grpc.take().is_some() { Phase::Putting } else { owner.phase };
                owner.http = Http::of_library(owner.seat, PATIENCE);
                if owner.is_python() && stage.now_ms() >= timer_ms {
                    timer_ms = stage.now_ms() + PYTHON_TIMER_MS;
                }
            }
            known = Some(*state);
            if stage.now_ms() >= timer_ms {
                owner.work();
            } else {
                owner.accept_probes();
            }
        }
        drop(state);
        if !stage.wait(REMOTE_PERIOD_MS) {
            return;
        }
    }
}

/// Plays a client that reloads its web server after each start of the node, before its library has connected again.
pub(crate) fn own_and_reload(stage: &Stage<'_>, subject: usize) {
    let mut owner = Owner::new(stage, subject);
    let mut rng = Rng::with_seed(owner.role.seed);
    owner.decide(&mut rng);
    // The library connects again at this time, unless the node starts before that.
    let mut timer_ms = 0;
    let mut worked_ms = stage.now_ms();
    while stage.wait(REMOTE_PERIOD_MS) {
        if owner.phase == Phase::Putting && stage.last_start_ms() > worked_ms {
            stage.wait(rng.u64(..1_500));
            owner.reload();
            stage.wait(HEALING_MS + 1_500);
            timer_ms = 0;
        }
        owner.accept_probes();
        if stage.now_ms() >= timer_ms {
            owner.work();
            worked_ms = stage.now_ms();
            timer_ms = if owner.phase == Phase::Putting { worked_ms + PYTHON_TIMER_MS / 2 } else { 0 };
        }
    }
}

/// Plays a client that dies at once, and an operator who updates its instance. Returns just after a reader has got the
/// instance as unhealthy.
pub(crate) fn faint(stage: &Stage<'_>) {
    let subject = stage.schedule.roles.iter().position(|role| role.habit == Habit::Fainting).expect("such a role");
    let mut owner = Owner::new(stage, subject);
    owner.decide(&mut Rng::with_seed(0));
    owner.work();
    owner.die();
    stage.wait(FAINT_MS * 3 / 4);
    update(owner.seat, subject, Setting { weight: 9_999, is_enabled: true });
    let deadline_ms = stage.now_ms() + FAINT_MS;
    let mut is_healthy = || {
        let found = owner.http.call("GET", "/ns/instance", &naming(stage, subject, SERVICE));
        found.is_ok_and(|text| parse(&text)["healthy"] == true)
    };
    while is_healthy() && stage.now_ms() < deadline_ms {
        stage.wait(20);
    }
    // The usual readers complain if the node doesn't answer.
    let _ = readers::list_by_http(owner.seat, &mut owner.http);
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
    if role.kind.is_ephemeral() && stage.schedule.nodes > 1 { SHORT_PATIENCE } else { PATIENCE }
}

/// Returns the content of a configuration: its version, and noise that soon uses up what the store has reserved on a
/// full disk.
pub(crate) fn text_of(version: u32) -> String {
    let mut rng = Rng::with_seed(version.into());
    format!("{version} {}", (0..3_000).map(|_| rng.alphanumeric()).collect::<String>())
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
        let seat = stage.seat_of(subject, subject % stage.schedule.nodes.min(MEMBERS));
        let http = Http::of_library(seat, patience(stage, role));
        Self {
            stage,
            seat,
            subject,
            role,
            phase: Phase::Dead,
            version: 0,
            http,
            grpc: None,
            is_registered: false,
            port: None,
        }
    }

    /// Returns the subjects that this client acts for.
    fn subjects(&self) -> std::ops::RangeInclusive<usize> {
        self.subject..=self.subject + usize::from(self.role.habit == Habit::Batching)
    }

    fn record(&self, from: u64, act: &Act) {
        self.subjects().for_each(|subject| self.seat.record(subject, from, act.clone()));
    }

    /// Notes that a request which began at `from` has found no node.
    fn miss(&mut self, from: u64) {
        self.seat.complain(from, Complaint::Unreachable);
        self.move_on();
    }

    /// Goes on to the next member, if there is one.
    fn move_on(&mut self) {
        if self.stage.schedule.nodes > 1 {
            self.seat = self.stage.seat_of(self.subject, (self.seat.node + 1) % self.stage.schedule.nodes);
            self.http = Http::of_library(self.seat, patience(self.stage, self.role));
            self.grpc = None;
        }
    }

    fn open_port(&mut self) {
        let bind = || TcpListener::bind(self.stage.address(self.subject)).map_err(|error| error.to_string());
        let port = self.port.insert(wait_for_ok(Duration::from_secs(10), "the port of an instance", bind));
        port.set_nonblocking(true).expect("an open socket");
    }

    fn reload(&mut self) {
        let from = self.stage.now_ms();
        self.port = None;
        self.stage.wait(RELOAD_MS);
        self.open_port();
        self.record(from, &Act::Reloaded);
    }

    fn die(&mut self) {
        let from = self.stage.now_ms();
        self.phase = Phase::Dead;
        self.port = None;
        self.grpc = None;
        self.record(from, &Act::Died);
    }

    fn decide(&mut self, rng: &mut Rng) {
        let from = self.stage.now_ms();
        let choices: &[Phase] = match (self.role.kind, self.phase) {
            (Kind::Configuration, _) => &[Phase::Putting, Phase::Putting, Phase::Putting, Phase::Removing],
            (Kind::Record(_), _) => &[Phase::Putting, Phase::Removing],
            (_, Phase::Putting | Phase::Holding) => {
                &[Phase::Putting, Phase::Removing, Phase::CutOff, Phase::Dead, Phase::Dead]
            }
            (Kind::Beating { .. }, Phase::CutOff) => &[Phase::Holding, Phase::Putting],
            _ => &[Phase::Putting],
        };
        let before = std::mem::replace(&mut self.phase, pick(rng, choices));
        // A node may end a connection that has been idle, which would look like a lost answer.
        self.http = Http::of_library(self.seat, patience(self.stage, self.role));
        self.grpc.take_if(|_| !self.role.kind.is_ephemeral() || before == Phase::Removed);
        match self.phase {
            Phase::Putting if matches!(self.role.kind, Kind::Record(record) if records::is_account(record)) => {
                self.version = 1
            }
            Phase::Putting if !self.role.kind.is_instance() => self.version += 1,
            Phase::Putting if before == Phase::Dead => {
                self.version += 1;
                self.open_port();
                self.record(from, &Act::Launched);
            }
            Phase::CutOff => {
                self.grpc = None;
                self.record(from, &Act::CutOff);
            }
            Phase::Dead => self.die(),
            _ => {}
        }
        if self.role.habit == Habit::Restless && rng.bool() {
            self.move_on();
        }
    }

    fn is_python(&self) -> bool {
        matches!(self.role.kind, Kind::Connected { timeout_ms: PYTHON_RETURN_MS, .. })
    }

    fn accept_probes(&self) {
        while self.port.as_ref().is_some_and(|port| port.accept().is_ok()) {}
    }

    fn work(&mut self) {
        self.accept_probes();
        if self.phase == Phase::Holding {
            self.beat();
        }
        if !matches!(self.phase, Phase::Putting | Phase::Removing) {
            return;
        }
        let connecting_ms = self.stage.now_ms();
        if self.role.transport == Transport::Grpc && self.grpc.as_mut().is_none_or(|grpc| grpc.listen(0).is_err()) {
            let connect = if self.is_python() { Grpc::connect_as_python } else { Grpc::connect };
            self.grpc = connect(self.seat, patience(self.stage, self.role)).ok();
            self.is_registered = false;
        }
        // A deregistration only removes a whole batch on its own connection. The Java client also registers again first.
        let is_put = self.phase == Phase::Putting || (self.role.habit == Habit::Batching && !self.is_registered);
        let from = self.stage.now_ms();
        let reply = match (self.role.kind, self.role.transport) {
            (Kind::Record(record), _) if is_put => {
                records::put(Http::of_operator(self.seat, PATIENCE), record, self.version)
            }
            (Kind::Record(record), _) => records::remove(Http::of_operator(self.seat, PATIENCE), record),
            (_, Transport::Http) => self.change_by_http(is_put),
            (_, Transport::Grpc) => self.change_by_grpc(is_put),
        };
        let Some(answer) = answer_of(reply) else { return self.miss(connecting_ms) };
        let has_failed = answer != Answer::Done;
        match answer {
            Answer::Done if is_put => {
                self.is_registered = true;
                self.phase = if self.phase == Phase::Putting { Phase::Holding } else { self.phase };
            }
            Answer::Done | Answer::NotFound if !is_put => self.phase = Phase::Removed,
            Answer::Lost => self.grpc = None,
            Answer::Done | Answer::NotFound | Answer::Refused(_) => {}
        }
        self.record(from, &if is_put { Act::Put(self.version, answer) } else { Act::Remove(answer) });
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
        let Some(answer) = answer else { return self.miss(from) };
        let has_failed = !matches!(answer, Answer::Done | Answer::NotFound);
        if answer == Answer::NotFound || (answer != Answer::Done && self.grpc.take().is_some()) {
            self.phase = Phase::Putting;
        }
        self.record(from, &Act::Beat(answer));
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

    fn change_by_http(&mut self, is_put: bool) -> Reply<()> {
        let method = if is_put { "POST" } else { "DELETE" };
        if self.role.kind == Kind::Configuration {
            let pairs =
                [("dataId", self.subject.to_string()), ("group", "G".into()), ("content", text_of(self.version))];
            return self.http.call(method, "/cs/configs", &pairs).map(drop);
        }
        let mut pairs = naming(self.stage, self.subject, SERVICE);
        pairs.push(("ephemeral", (self.role.kind != Kind::Persistent).to_string()));
        pairs.extend([("healthy", self.role.is_healthy.to_string()), ("metadata", self.metadata().to_string())]);
        self.http.call(method, "/ns/instance", &pairs).map(drop)
    }

    fn change_by_grpc(&mut self, is_put: bool) -> Reply<()> {
        let (kind, content) = if self.role.kind == Kind::Configuration {
            let content = json!({"dataId": self.subject.to_string(), "group": "G", "content": text_of(self.version)});
            (if is_put { "ConfigPublishRequest" } else { "ConfigRemoveRequest" }, content)
        } else {
            let is_ephemeral = self.role.kind != Kind::Persistent;
            let instance = |subject| {
                let address = self.stage.address(subject);
                json!({
                    "ip": address.ip(), "port": address.port(), "ephemeral": is_ephemeral,
                    "healthy": self.role.is_healthy, "metadata": self.metadata(),
                })
            };
            let action = if is_put { "registerInstance" } else { "deregisterInstance" };
            if is_put && self.role.habit == Habit::Batching {
                ("BatchInstanceRequest", batch_request(SERVICE, &self.subjects().map(instance).collect::<Vec<_>>()))
            } else {
                let content = instance_request(action, SERVICE, instance(self.subject));
                (if is_ephemeral { "InstanceRequest" } else { "PersistentInstanceRequest" }, content)
            }
        };
        self.grpc.as_mut().ok_or(Failure::Unsent)?.call(kind, content).map(drop)
    }
}

fn all_instances(stage: &Stage<'_>) -> Vec<usize> {
    stage.schedule.namespaces().iter().flat_map(|one| stage.at(0).within(one).instances()).collect()
}

/// Begins and ends maintenances through any member, until the calm begins.
pub(crate) fn maintain(stage: &Stage<'_>) {
    let mut rng = Rng::with_seed(stage.schedule.seed.rotate_left(32));
    let instances = all_instances(stage);
    let mut begun = Vec::new();
    while stage.wait(rng.u64(..stage.schedule.pace_ms)) && !stage.is_calm() {
        // A maintenance hides other faults from callers, so only a few exist at once.
        let begins = rng.usize(..MAX_MAINTENANCES) >= begun.len();
        let subject = if begins { pick(&mut rng, &instances) } else { begun.swap_remove(rng.usize(..begun.len())) };
        let seat = stage.seat_of(subject, rng.usize(..stage.schedule.nodes));
        let (from, method) = (stage.now_ms(), if begins { "POST" } else { "DELETE" });
        let reply = Http::of_operator(seat, PATIENCE).call(method, "/maintenances", &naming(stage, subject, SERVICE));
        let may_last = match answer_of(reply) {
            Some(answer) => {
                let may_last = if begins { answer != Answer::NotFound } else { answer != Answer::Done };
                seat.record(subject, from, Act::Maintain(begins, answer));
                may_last
            }
            None => {
                seat.complain(from, Complaint::Unreachable);
                !begins
            }
        };
        if may_last && !begun.contains(&subject) {
            begun.push(subject);
        }
    }
}

/// Drains and updates instances, and gives their addresses to other services, until the calm begins.
pub(crate) fn operate(stage: &Stage<'_>) {
    let mut rng = Rng::with_seed(!stage.schedule.seed);
    let instances = all_instances(stage);
    for weight in 2.. {
        if !stage.wait(rng.u64(..stage.schedule.pace_ms / 2)) || stage.is_calm() {
            return;
        }
        let subject = pick(&mut rng, &instances);
        let seat = stage.seat_of(subject, rng.usize(..stage.schedule.nodes));
        if rng.u8(..3) == 0 {
            request(seat, subject, "POST", &naming(stage, subject, &format!("newcomer-{weight}")), Act::Takeover);
        } else {
            update(seat, subject, Setting { weight, is_enabled: rng.u8(..4) > 0 });
        }
    }
}

fn update(seat: Seat<'_>, subject: usize, setting: Setting) {
    let mut pairs = naming(seat.stage, subject, SERVICE);
    pairs.extend([("weight", setting.weight.to_string()), ("enabled", setting.is_enabled.to_string())]);
    request(seat, subject, "PATCH", &pairs, |answer| Act::Update(setting, answer));
}

/// Sends an operator's request about an instance, and records it.
fn request(seat: Seat<'_>, subject: usize, method: &str, pairs: &[(&str, String)], act: impl FnOnce(Answer) -> Act) {
    let from = seat.stage.now_ms();
    let mut http = Http::of_operator(seat, patience(seat.stage, seat.stage.schedule.roles[subject]));
    match answer_of(http.call(method, "/ns/instance", pairs)) {
        Some(answer) => seat.record(subject, from, act(answer)),
        None => seat.complain(from, Complaint::Unreachable),
    }
}
