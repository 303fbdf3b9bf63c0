use super::*;
use crate::model::lifetime::Lifetime;
use crate::model::{ClusterKey, Instance, InstanceKey, Row, ServiceKey};
use crate::registry::{Before, Change, Registry};

const OK: CheckResult = CheckResult::Ok(1.0);
/// Name of a service that another node owns.
const NOT_OURS: &str = "g@@not-ours";

/// A registry, and a schedule to which each new persistent instance is added.
struct World {
    registry: Registry,
    schedule: Schedule,
    params: CheckParams,
    now_ms: u64,
}

impl World {
    fn new() -> Self {
        let (registry, schedule) = (Registry::default(), Schedule::new(1));
        Self { registry, schedule, params: CheckParams::default(), now_ms: 1 }
    }

    /// Creates a world with a healthy instance at each of the `ports`.
    fn with_ports(ports: &[i32]) -> Self {
        let mut world = Self::new();
        ports.iter().for_each(|port| world.put(&key("public", *port), Instance::default()));
        world
    }

    fn apply(&mut self, row: Row) {
        if let Some(Change::Put { service, slot, before: Before::Missing, .. }) =
            self.registry.apply(row, self.now_ms, true)
        {
            self.schedule.watch(service, slot, self.now_ms, &self.params);
        }
    }

    fn put(&mut self, key: &InstanceKey, instance: Instance) {
        self.apply(Row::Instance(key.clone(), Some(Arc::new(instance))));
    }

    fn set_checker(&mut self, service: &ServiceKey, checker: HealthChecker) {
        let key = ClusterKey { service: service.clone(), name: "DEFAULT".into() };
        let settings = ClusterSettings { checker, ..ClusterSettings::default() };
        self.apply(Row::Cluster(key, Some(Arc::new(settings))));
    }

    /// Advances the time until checks are due, but by at most `limit_ms`. Returns the time and the checks.
    fn next_run(&mut self, limit_ms: u64) -> Option<(u64, Vec<Job>)> {
        let end_ms = self.now_ms + limit_ms;
        while self.now_ms < end_ms {
            self.now_ms += 50;
            let jobs = self.schedule.tick(self.now_ms, &self.params, &|name| name != NOT_OURS);
            if !jobs.is_empty() {
                return Some((self.now_ms, jobs));
            }
        }
        None
    }

    /// Waits for the next checks and gives each of them this `result`. Returns what is reported.
    fn round(&mut self, result: CheckResult) -> Vec<(InstanceKey, bool)> {
        let (_, jobs) = self.next_run(8_000).unwrap();
        self.finish(jobs, result)
    }

    fn finish(&mut self, jobs: Vec<Job>, result: CheckResult) -> Vec<(InstanceKey, bool)> {
        let mut reported = Vec::new();
        for job in jobs {
            match self.schedule.finish(job.number, result, &self.params) {
                Some(Command::CheckedHealth { key, healthy }) => reported.push((key, healthy)),
                None => {}
                Some(other) => panic!("{other:?}"),
            }
        }
        reported
    }
}

fn service(namespace: &str) -> ServiceKey {
    ServiceKey::new(namespace, "g@@s")
}

fn key(namespace: &str, port: i32) -> InstanceKey {
    let service = service(namespace);
    InstanceKey { service, cluster: "DEFAULT".into(), ip: "10.0.0.1".into(), port, ephemeral: false }
}

#[test]
fn the_first_round_starts_two_to_seven_seconds_after_the_first_instance() {
    let mut firsts = Vec::new();
    for _ in 0..50 {
        let mut world = World::with_ports(&[1]);
        let (at, jobs) = world.next_run(7_200).unwrap();
        assert!((2_001..=7_151).contains(&at), "{at}");
        assert_eq!((jobs.len(), jobs[0].kind), (1, CheckType::Tcp));
        firsts.push(at);
    }
    firsts.dedup();
    assert!(firsts.len() > 10, "not random: {firsts:?}");
    let mut world = World::new();
    world.params.tcp.max_ms = 0;
    world.put(&key("public", 1), Instance::default());
    assert!((2_001..=2_151).contains(&world.next_run(7_200).unwrap().0));
}

#[test]
fn every_result_moves_the_pause_of_the_cluster() {
    let mut world = World::with_ports(&[1, 2]);
    for _ in 0..20 {
        let (_, jobs) = world.next_run(8_000).unwrap();
        assert_eq!(jobs.len(), 2);
        assert!(world.schedule.tick(world.now_ms, &world.params, &|_| true).is_empty());
        let _ = world.finish(jobs, OK);
    }
    let pause = |world: &mut World, result| {
        world.round(result);
        let first_ms = world.now_ms;
        world.round(result);
        world.now_ms - first_ms
    };
    assert!((1_000..=1_100).contains(&pause(&mut world, OK)), "the shortest pause of TCP");
    let _ = (0..10).map(|_| pause(&mut world, CheckResult::Busy)).count();
    assert!((5_000..=5_100).contains(&pause(&mut world, CheckResult::Busy)), "the longest");
}

#[test]
fn a_running_check_is_not_started_twice_and_makes_the_pause_longer() {
    let mut world = World::with_ports(&[1]);
    let (first, running) = world.next_run(8_000).unwrap();
    assert_eq!(running.len(), 1);
    assert!(world.next_run(60_000).is_none(), "started twice");
    assert!(first < 8_000);
    assert!(world.finish(running, CheckResult::FailNow) == [(key("public", 1), false)]);
    assert_eq!(world.next_run(6_000).unwrap().1.len(), 1);
    let rt = world.schedule.clusters.values().next().unwrap().rt_ms;
    assert_eq!(rt, 5_000.0, "2 * rt for each run that found it running");
}

#[test]
fn three_successes_make_healthy_and_one_refusal_makes_unhealthy() {
    let mut world = World::new();
    let sick = Instance { healthy: false, ..Instance::default() };
    world.put(&key("public", 1), sick);
    for reported in [vec![], vec![], vec![(key("public", 1), true)]] {
        assert_eq!(world.round(OK), reported);
    }
    world.put(&key("public", 1), Instance::default());
    assert_eq!(world.round(OK), [], "known as healthy");
    assert_eq!(world.round(CheckResult::FailNow), [(key("public", 1), false)]);
}

#[test]
fn equal_names_in_two_namespaces_share_nothing() {
    let mut world = World::new();
    for namespace in ["a", "b"] {
        world.put(&key(namespace, 1), Instance { healthy: false, ..Instance::default() });
    }
    assert_eq!((world.schedule.clusters.len(), world.schedule.instances.len()), (2, 2));
    let (mut reported, mut runs) = (Vec::new(), HashMap::<_, u32>::new());
    while reported.len() < 2 {
        for job in world.next_run(8_000).unwrap().1 {
            let (number, healthy) = (job.number, !world.finish(vec![job], OK).is_empty());
            let run = runs.entry(number).or_default();
            *run += 1;
            assert_eq!(healthy, *run >= 3, "{number} after {run}");
            if *run == 3 {
                reported.push(number);
            }
        }
    }
    assert_ne!(reported[0], reported[1]);
}

#[test]
fn results_are_counted_from_zero_for_a_new_instance() {
    let mut world = World::new();
    let sick = Instance { healthy: false, ..Instance::default() };
    world.put(&key("public", 1), sick.clone());
    world.put(&key("public", 2), Instance::default());
    for _ in 0..2 {
        assert_eq!(world.round(OK), []);
    }
    let running = world.next_run(8_000).unwrap().1;
    world.apply(Row::Instance(key("public", 1), None));
    world.put(&key("public", 1), sick);
    assert_eq!(world.finish(running, OK), [(key("public", 2), true)], "what is gone is not judged");
    for reported in [vec![], vec![], vec![(key("public", 1), true)]] {
        let jobs = world.next_run(8_000).unwrap().1;
        assert_eq!(jobs.len(), 2);
        assert_eq!(world.finish(jobs, OK), reported);
    }
}

#[test]
fn clusters_without_instances_leave_the_schedule() {
    let mut world = World::new();
    world.put(&key("a", 1), Instance::default());
    world.put(&key("b", 1), Instance::default());
    world.apply(Row::Instance(key("a", 1), None));
    world.apply(Row::Instance(key("b", 1), None));
    world.apply(Row::Service(service("b"), None));
    assert!(world.next_run(8_000).is_none());
    assert_eq!((world.schedule.clusters.len(), world.schedule.instances.len()), (0, 0));
    assert_eq!(world.schedule.wheel.len(), 0);
    // The first service `b` was removed, so this is a new service with the same name.
    world.put(&key("b", 1), Instance::default());
    assert_eq!(world.next_run(8_000).unwrap().1.len(), 1);
}

#[test]
fn marked_instances_and_those_of_the_checker_none_are_skipped() {
    let mut world = World::new();
    world.put(&key("public", 1), Instance { lifetime: Lifetime::Unlimited, ..Instance::default() });
    world.put(&key("public", 2), Instance::default());
    let (_, jobs) = world.next_run(8_000).unwrap();
    assert_eq!(jobs.iter().map(|job| job.slot.port()).collect::<Vec<_>>(), [2]);
    let _ = world.finish(jobs, OK);
    world.set_checker(&service("public"), HealthChecker::None);
    assert!(world.next_run(20_000).is_none());
    let http = HealthChecker::Http { path: "/".into(), headers: String::new(), expected_code: 200 };
    let mysql = HealthChecker::Mysql { user: None, pwd: None, cmd: None };
    for (checker, kind) in [(http, CheckType::Http), (mysql, CheckType::Mysql), (HealthChecker::Tcp, CheckType::Tcp)] {
        world.set_checker(&service("public"), checker.clone());
        let (_, jobs) = world.next_run(8_000).unwrap();
        assert_eq!(jobs[0].kind, kind);
        assert_eq!(jobs[0].settings.as_ref().unwrap().checker, checker);
        let _ = world.finish(jobs, OK);
    }
}

#[test]
fn the_switch_and_the_whitelist_are_read_at_each_run() {
    let mut world = World::with_ports(&[1]);
    world.params.enabled = false;
    assert!(world.next_run(20_000).is_none());
    world.params.whitelist.insert("g@@s".into());
    world.round(OK);
    let http = HealthChecker::Http { path: "/".into(), headers: String::new(), expected_code: 200 };
    world.set_checker(&service("public"), http);
    assert!(world.next_run(20_000).is_none(), "the whitelist is not for HTTP");
    world.params.enabled = true;
    assert!(world.next_run(8_000).is_some());
}

#[test]
fn the_number_of_results_that_is_needed_can_be_changed() {
    let mut world = World::with_ports(&[1]);
    world.params.check_times = 1;
    assert_eq!(world.round(CheckResult::Fail), [(key("public", 1), false)]);
}

#[test]
fn unexpected_results_are_ignored() {
    let mut world = World::with_ports(&[1]);
    let jobs = world.next_run(8_000).unwrap().1;
    let number = jobs[0].number;
    assert_eq!(world.finish(jobs, CheckResult::FailNow).len(), 1);
    for number in [number, 0, 77] {
        assert!(world.schedule.finish(number, CheckResult::FailNow, &world.params).is_none());
    }
}

#[test]
fn services_of_other_nodes_are_not_checked() {
    let mut world = World::new();
    let theirs = InstanceKey { service: ServiceKey::new("public", NOT_OURS), ..key("public", 1) };
    world.put(&theirs, Instance::default());
    assert!(world.next_run(60_000).is_none());
    // When this node becomes the owner of the service, the next round includes its instances.
    world.now_ms += 8_000;
    assert_eq!(world.schedule.tick(world.now_ms, &world.params, &|_| true).len(), 1);
}
