//! Decides which requests a connection of the load generator sends, and in which order.
//!
//! Every instance belongs to exactly one connection. So there are never two requests about one instance at the same
//! time, and the load generator always knows which state the server has acknowledged last. This module does no I/O.
//! With the same seed it chooses the same requests, as long as the server answers in the same way.

use fastrand::Rng;

use super::fleet::{Fleet, RequestKind};
use crate::measure::load::flags::Scenario;

/// How often a real client asks for a list, sends a heartbeat and restarts within 10 minutes. It reads 3 lists every 10
/// s, sends a heartbeat every 5 s, and restarts once.
const MIX: [u32; 3] = [180, 120, 1];

/// What a load generator does with its services and instances.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum Workload {
    /// Register every instance once.
    RegisterAll,
    /// Deregister every instance that the server may still have.
    DeregisterAll,
    /// Send the requests of a scenario, such as heartbeats only, until the load test ends.
    Scenario(Scenario),
}

/// The state that an instance should have on the server, according to the answers so far.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Default)]
pub(crate) enum Expected {
    /// No request about this instance was sent yet.
    #[default]
    Untouched,
    /// The last acknowledged request was a registration.
    Registered,
    /// The last acknowledged request was a deregistration.
    Deregistered,
    /// The last request about this instance was answered with an error. Its state stays unknown until the next request
    /// about it succeeds.
    Unknown,
    /// A request got no answer. The server may carry it out at any later time, so the state of the instance stays
    /// unknown for good.
    InDoubt,
}

impl Expected {
    /// Sets the expected state of an instance after a request about it. The state [`InDoubt`](Self::InDoubt) never
    /// changes again.
    pub(crate) fn update(&mut self, state: Self) {
        if *self != Self::InDoubt {
            *self = state;
        }
    }
}

/// The next request of a connection.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) struct Step {
    /// The type of the request.
    pub kind: RequestKind,
    /// Identifies the instance that the request is about. For a list request, identifies the service.
    pub number: u32,
    /// Each connection sends requests about its own instances. This is the position of the instance among them, counted
    /// from 0. Requests for an instance list don't use it.
    pub slot: u32,
}

/// Chooses the requests of one connection.
#[derive(Debug)]
pub(crate) struct Script {
    workload: Workload,
    /// Number of services that the load generator has registered.
    services: u32,
    /// The number of the first instance of this connection.
    first: u32,
    /// The distance to its next instance. The connections share the instances evenly: for example, connection 1 of 4
    /// sends the requests about the instances 1, 5, 9 and so on.
    stride: u32,
    /// Number of instances that this connection sends requests about. A *slot* is the position of an instance among
    /// them, counted from 0.
    slots: u32,
    /// The next instance, for workloads that go through all instances in order. The value is the instance's position
    /// among those that this connection sends requests about.
    next: u32,
    rng: Rng,
    /// In the scenario `churn`, the number of instances that are registered now.
    registered: u32,
    /// In the scenario `mixed`, whether each instance has sent its first heartbeat, which contains the whole instance.
    has_beaten: Vec<bool>,
    /// If this is set, the next request of this connection must register an instance. The value is the instance's
    /// position among those that this connection sends requests about.
    must_register: Option<u32>,
}

impl Script {
    /// Creates a script that chooses the requests of one connection. `connection` is the number of this connection,
    /// counted from 0. The same `seed` leads to the same requests.
    pub(crate) fn new(workload: Workload, fleet: &Fleet, connection: u32, connections: u32, seed: u64) -> Self {
        let slots = fleet.instances.saturating_sub(connection).div_ceil(connections.max(1));
        Self {
            workload,
            services: fleet.services.max(1),
            first: connection,
            stride: connections,
            slots,
            next: 0,
            rng: Rng::with_seed(seed.wrapping_mul(0x9e37_79b9_7f4a_7c15) ^ u64::from(connection)),
            registered: 0,
            has_beaten: vec![false; slots as usize],
            must_register: None,
        }
    }

    /// Does the same as [`Script::new`], but gives the connection consecutive instances. They are in different services
    /// if no service has more instances than there are connections. gRPC needs this, because a registration replaces
    /// the instance that its connection has in the same service.
    pub(crate) fn consecutive(workload: Workload, fleet: &Fleet, connection: u32, connections: u32, seed: u64) -> Self {
        let (share, rest) = (fleet.instances / connections.max(1), fleet.instances % connections.max(1));
        let first = connection * share + connection.min(rest);
        Self { first, stride: 1, ..Self::new(workload, fleet, connection, connections, seed) }
    }

    /// Lets the scenario `churn` go on where an earlier load has ended, so that it registers no instance twice.
    pub(crate) fn resume(&mut self, expected: &[Expected]) {
        let is_registered = |slot: u32| expected.get((slot % self.slots) as usize) == Some(&Expected::Registered);
        if self.workload == Workload::Scenario(Scenario::Churn) {
            let newest = (0..self.slots).find(|slot| is_registered(*slot) && !is_registered(slot + 1));
            self.registered = (0..self.slots).filter(|slot| is_registered(*slot)).count() as u32;
            self.next = newest.map_or(0, |slot| (slot + 1) % self.slots);
        }
    }

    /// Returns the numbers of the instances that this connection sends requests about.
    pub(crate) fn instances(&self) -> impl Iterator<Item = u32> + use<> {
        let (first, stride) = (self.first, self.stride);
        (0..self.slots).map(move |slot| first + slot * stride)
    }

    /// Returns the next request, or `None` when the workload is done. `expected` contains the expected state of each
    /// instance that this connection sends requests about.
    pub(crate) fn next(&mut self, expected: &[Expected]) -> Option<Step> {
        if let Some(slot) = self.must_register.take() {
            return Some(self.step(RequestKind::Register, slot));
        }
        let scenario = match self.workload {
            Workload::Scenario(scenario) => scenario,
            once => return self.next_of_all(once, expected),
        };
        if scenario == Scenario::List {
            return Some(self.list());
        }
        if self.slots == 0 {
            return None;
        }
        Some(match scenario {
            Scenario::Register => self.next_slot(RequestKind::Register),
            Scenario::BeatFull => self.next_slot(RequestKind::BeatFull),
            Scenario::BeatLight => self.next_slot(RequestKind::BeatLight),
            Scenario::Churn => self.churn(),
            Scenario::Mixed | Scenario::List => self.mixed(),
            // These scenarios send no requests about instances.
            Scenario::ConfigRead | Scenario::ConfigPublish | Scenario::ConfigListen => return None,
        })
    }

    /// Makes the next request register an instance again. `slot` is the instance's position among those that this
    /// connection sends requests about. The Java client also registers again when the server answers a heartbeat with
    /// "unknown instance".
    pub(crate) fn register_again(&mut self, slot: u32) {
        self.must_register = Some(slot);
        if let Some(has_beaten) = self.has_beaten.get_mut(slot as usize) {
            *has_beaten = false;
        }
    }

    fn step(&self, kind: RequestKind, slot: u32) -> Step {
        Step { kind, number: self.first + slot * self.stride, slot }
    }

    /// Returns the next request of a workload that visits every instance once.
    fn next_of_all(&mut self, workload: Workload, expected: &[Expected]) -> Option<Step> {
        while self.next < self.slots {
            let slot = self.next;
            self.next += 1;
            match expected.get(slot as usize).copied().unwrap_or_default() {
                _ if workload == Workload::RegisterAll => return Some(self.step(RequestKind::Register, slot)),
                Expected::Untouched | Expected::Deregistered => {}
                _ => return Some(self.step(RequestKind::Deregister, slot)),
            }
        }
        None
    }

    /// Returns a request for the next instance of this connection. After the last instance, the first one follows
    /// again.
    fn next_slot(&mut self, kind: RequestKind) -> Step {
        let slot = self.next;
        self.next = (self.next + 1) % self.slots;
        self.step(kind, slot)
    }

    fn list(&mut self) -> Step {
        Step { kind: RequestKind::List, number: self.rng.u32(..self.services), slot: 0 }
    }

    /// Returns the next request of the scenario `churn`. It first registers half of the instances. From then on it
    /// alternates: it deregisters the oldest instance and registers another one.
    fn churn(&mut self) -> Step {
        if self.registered > self.slots / 2 {
            let oldest = (self.next + self.slots - self.registered) % self.slots;
            self.registered -= 1;
            return self.step(RequestKind::Deregister, oldest);
        }
        self.registered += 1;
        self.next_slot(RequestKind::Register)
    }

    /// Chooses a random request, such that the types of requests are as frequent as with real clients.
    fn mixed(&mut self) -> Step {
        let [lists, beats, restarts] = MIX;
        let choice = self.rng.u32(..lists + beats + restarts);
        if choice < lists {
            return self.list();
        }
        let slot = self.rng.u32(..self.slots);
        if choice >= lists + beats {
            self.register_again(slot);
            return self.step(RequestKind::Deregister, slot);
        }
        // Only the first heartbeat of a client contains the whole instance.
        let has_beaten = self.has_beaten.get_mut(slot as usize).is_some_and(|beaten| std::mem::replace(beaten, true));
        self.step(if has_beaten { RequestKind::BeatLight } else { RequestKind::BeatFull }, slot)
    }
}

#[cfg(test)]
mod tests {
    use std::collections::{BTreeMap, BTreeSet};

    use super::*;

    fn fleet(services: u32, instances: u32) -> Fleet {
        Fleet::new(services, instances, "p", ("public", "G"), None)
    }

    fn steps(scenario: Scenario, seed: u64, count: usize) -> Vec<Step> {
        let mut script = Script::new(Workload::Scenario(scenario), &fleet(10, 100), 0, 1, seed);
        std::iter::from_fn(|| script.next(&[])).take(count).collect()
    }

    #[test]
    fn connections_share_the_instances_without_overlap() {
        let mut seen = BTreeSet::new();
        for connection in 0..4 {
            let mut script = Script::new(Workload::RegisterAll, &fleet(3, 10), connection, 4, 1);
            let steps: Vec<_> = std::iter::from_fn(|| script.next(&[])).collect();
            assert_eq!(
                steps.iter().map(|step| step.number).collect::<Vec<_>>(),
                script.instances().collect::<Vec<_>>()
            );
            assert!(steps.iter().all(|step| step.kind == RequestKind::Register && seen.insert(step.number)));
        }
        assert_eq!(seen, (0..10).collect());
        let without_instances = Script::new(Workload::Scenario(Scenario::Register), &fleet(3, 10), 11, 12, 1).next(&[]);
        assert_eq!(without_instances, None);
    }

    #[test]
    fn consecutive_instances_of_a_connection_are_in_different_services() {
        for (services, per_service, connections) in [(4, 3, 3), (10, 2, 3), (7, 5, 8), (1, 4, 4), (2, 1, 5)] {
            let (fleet, mut all) = (fleet(services, services * per_service), Vec::new());
            for connection in 0..connections {
                let script = Script::consecutive(Workload::RegisterAll, &fleet, connection, connections, 1);
                let used: BTreeSet<_> = script.instances().map(|instance| instance % services).collect();
                assert_eq!(used.len(), script.instances().count());
                all.extend(script.instances());
            }
            assert_eq!(all, (0..fleet.instances).collect::<Vec<_>>());
        }
    }

    #[test]
    fn everything_that_may_be_registered_is_deregistered() {
        let expected =
            [Expected::Registered, Expected::Deregistered, Expected::Untouched, Expected::Unknown, Expected::InDoubt];
        let mut script = Script::new(Workload::DeregisterAll, &fleet(1, 5), 0, 1, 1);
        let slots: Vec<_> = std::iter::from_fn(|| script.next(&expected)).map(|step| step.slot).collect();
        assert_eq!(slots, [0, 3, 4]);
    }

    #[test]
    fn mixed_has_the_proportions_of_real_clients() {
        let steps = steps(Scenario::Mixed, 7, 300_000);
        let mut counts = BTreeMap::new();
        for step in &steps {
            *counts.entry(step.kind).or_insert(0_u32) += 1;
        }
        let is_near = |kind, share: f64| (f64::from(counts[&kind]) / 300_000.0 - share).abs() < 0.1 * share;
        // Within 10 minutes, a simulated client sends 302 requests. 180 of them are list requests, and 119 are light
        // heartbeats. The client also restarts once: it deregisters, registers again and sends a full heartbeat.
        assert!(
            is_near(RequestKind::List, 180.0 / 302.0) && is_near(RequestKind::BeatLight, 119.0 / 302.0),
            "{counts:?}"
        );
        for kind in [RequestKind::Register, RequestKind::Deregister, RequestKind::BeatFull] {
            assert!(is_near(kind, 1.0 / 302.0), "{counts:?}");
        }
    }

    #[test]
    fn a_client_of_mixed_begins_each_life_with_a_full_beat() {
        let mut has_beaten = [false; 100];
        let mut restarting = None;
        for step in steps(Scenario::Mixed, 3, 200_000) {
            let beaten = &mut has_beaten[step.slot as usize];
            match step.kind {
                RequestKind::Deregister => restarting = Some(step.slot),
                RequestKind::Register => {
                    assert_eq!(restarting.take(), Some(step.slot));
                    *beaten = false;
                }
                RequestKind::BeatFull => assert!(!std::mem::replace(beaten, true)),
                RequestKind::BeatLight => assert!(*beaten),
                RequestKind::List => {}
            }
        }
    }

    #[test]
    fn churn_keeps_half_of_the_instances() {
        let mut registered = BTreeSet::new();
        for (index, step) in steps(Scenario::Churn, 1, 2_000).into_iter().enumerate() {
            match step.kind {
                RequestKind::Register => assert!(registered.insert(step.slot)),
                _ => assert!(registered.remove(&step.slot)),
            }
            assert!(index < 50 || (50..=51).contains(&registered.len()), "{}", registered.len());
        }
    }

    #[test]
    fn the_seed_decides_about_the_requests() {
        for scenario in [Scenario::Mixed, Scenario::List] {
            assert_eq!(steps(scenario, 5, 1_000), steps(scenario, 5, 1_000));
            assert_ne!(steps(scenario, 5, 1_000), steps(scenario, 6, 1_000));
        }
    }

    #[test]
    fn an_instance_that_the_server_forgot_registers_first() {
        let mut script = Script::new(Workload::Scenario(Scenario::BeatLight), &fleet(1, 5), 0, 1, 1);
        let mut next = || script.next(&[]).map(|step| (step.kind, step.slot));
        assert_eq!(next(), Some((RequestKind::BeatLight, 0)));
        script.register_again(0);
        let mut next = || script.next(&[]).map(|step| (step.kind, step.slot));
        assert_eq!([next(), next()], [Some((RequestKind::Register, 0)), Some((RequestKind::BeatLight, 1))]);
    }

    #[test]
    fn an_unanswered_request_leaves_the_state_in_doubt() {
        let mut expected = Expected::default();
        expected.update(Expected::Unknown);
        expected.update(Expected::Registered);
        assert_eq!(expected, Expected::Registered);
        expected.update(Expected::InDoubt);
        expected.update(Expected::Deregistered);
        assert_eq!(expected, Expected::InDoubt);
    }
}
