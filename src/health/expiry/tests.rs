use super::*;
use crate::model::fixtures::{connected_to, instance_row, key, key_at, with_metadata};
use crate::model::lifetime::Lifetime;
use crate::model::{BEAT_TIMEOUT_KEY, DELETE_TIMEOUT_KEY, Instance, InstanceKey, Row};
use crate::registry::{Change, Registry};

/// Name of a service that another node owns.
const NOT_OURS: &str = "DEFAULT_GROUP@@theirs";

struct World {
    registry: Registry,
    expiry: Expiry,
    now_ms: u64,
    enabled: bool,
    /// Whether this node owns [`NOT_OURS`] too.
    owns_all: bool,
}

impl World {
    fn new(remove: bool) -> Self {
        Self {
            registry: Registry::default(),
            expiry: Expiry::new(0, remove, None),
            now_ms: 0,
            enabled: true,
            owns_all: false,
        }
    }

    /// Creates a node that can ask other nodes about silent clients.
    fn member() -> Self {
        Self { expiry: Expiry::new(0, true, Some(1)), ..Self::new(true) }
    }

    fn put(&mut self, key: InstanceKey, instance: Instance) {
        let change = self.registry.apply(instance_row(key, instance), self.now_ms, true);
        if let Some(Change::Put { service, slot, .. }) = change {
            self.expiry.watch(&self.registry, service, slot, self.now_ms);
        }
    }

    fn with_limits(&mut self, ip: &str, limits: &[(&str, &str)]) {
        self.put(key_at(ip), with_metadata(limits));
    }

    /// Adds an instance with the default timeouts at `1.1.1.1`.
    fn with_instance(mut self) -> Self {
        self.put(key_at("1.1.1.1"), Instance::default());
        self
    }

    /// Simulates `ms` milliseconds without beats, and checks what happens in them.
    fn expect(&mut self, ms: u64, expected: &[(u64, &str, &str)]) {
        assert_near(&self.run(ms, |_, _| {}), expected);
    }

    /// Simulates `ms` milliseconds and carries out all commands. Returns the time, the type and the instance of each
    /// command.
    fn run(&mut self, ms: u64, mut beat: impl FnMut(u64, &Registry)) -> Vec<(u64, &'static str, String)> {
        let mut log = Vec::new();
        for _ in 0..ms / TICK_MS {
            self.now_ms += TICK_MS;
            beat(self.now_ms, &self.registry);
            let expirations =
                self.expiry.tick(&self.registry, self.now_ms, self.enabled, &|name| self.owns_all || name != NOT_OURS);
            log.extend(expirations.silent.into_iter().map(|key| (self.now_ms, "ask", key.ip.to_string())));
            for command in expirations.commands {
                match command {
                    Command::TurnUnhealthy { key, .. } => {
                        let before = self.registry.find(&key).unwrap().instance();
                        let instance = Instance { healthy: false, ..(*before).clone() };
                        log.push((self.now_ms, "unhealthy", key.ip.to_string()));
                        self.registry.apply(instance_row(key, instance), self.now_ms, false);
                    }
                    Command::Expire { key, .. } => {
                        log.push((self.now_ms, "expire", key.ip.to_string()));
                        self.registry.apply(Row::Instance(key, None), self.now_ms, false);
                    }
                    other => panic!("{other:?}"),
                }
            }
        }
        log
    }
}

fn assert_near(log: &[(u64, &str, String)], expected: &[(u64, &str, &str)]) {
    let shown = format!("{log:?} for {expected:?}");
    assert_eq!(log.len(), expected.len(), "{shown}");
    for ((at, what, who), (limit, wanted, whose)) in log.iter().zip(expected) {
        assert_eq!((*what, who.as_str()), (*wanted, *whose), "{shown}");
        let (soonest, latest) = (limit + EXPIRY_GRACE_MS, limit + EXPIRY_GRACE_MS + 500);
        assert!(*at > soonest && *at < latest, "{shown}");
    }
}

#[test]
fn a_silent_instance_is_unhealthy_after_15_s_and_expires_after_30_s() {
    let mut world = World::new(true).with_instance();
    world.expect(60_000, &[(15_000, "unhealthy", "1.1.1.1"), (30_000, "expire", "1.1.1.1")]);
    assert_eq!(world.registry.instance_count(), 0);
    world.run(60_000, |_, _| {});
    assert_eq!(world.expiry.planned(), 0, "what is gone is no longer looked at");
}

#[test]
fn each_beat_restarts_the_whole_timeout() {
    let mut world = World::new(true).with_instance();
    let beat = |now: u64, registry: &Registry| {
        if now.is_multiple_of(14_000) && now <= 140_000 {
            registry.find(&key_at("1.1.1.1")).unwrap().touch(now);
        }
    };
    let log = world.run(200_000, beat);
    assert_near(&log, &[(155_000, "unhealthy", "1.1.1.1"), (170_000, "expire", "1.1.1.1")]);
}

#[test]
fn every_instance_has_its_own_timeouts() {
    let mut world = World::new(true);
    world.with_limits("1.1.1.1", &[(BEAT_TIMEOUT_KEY, "3000"), (DELETE_TIMEOUT_KEY, "1000")]);
    world.with_limits("1.1.1.2", &[(BEAT_TIMEOUT_KEY, "2000"), (DELETE_TIMEOUT_KEY, "4000")]);
    world.with_limits("1.1.1.3", &[(BEAT_TIMEOUT_KEY, "5s"), (DELETE_TIMEOUT_KEY, "-1")]);
    world.with_limits("1.1.1.4", &[(BEAT_TIMEOUT_KEY, "99999999999999999999999")]);
    let log = world.run(40_000, |_, _| {});
    let by = |ip: &str| log.iter().filter(|(_, _, who)| who == ip).cloned().collect::<Vec<_>>();
    assert_near(&by("1.1.1.1"), &[(1_000, "expire", "1.1.1.1")]);
    assert_near(&by("1.1.1.2"), &[(2_000, "unhealthy", "1.1.1.2"), (4_000, "expire", "1.1.1.2")]);
    assert_near(&by("1.1.1.3"), &[(15_000, "unhealthy", "1.1.1.3"), (30_000, "expire", "1.1.1.3")]);
    assert_near(&by("1.1.1.4"), &[(15_000, "unhealthy", "1.1.1.4"), (30_000, "expire", "1.1.1.4")]);
}

#[test]
fn shorter_timeouts_replace_the_timer() {
    let mut world = World::new(true).with_instance();
    world.run(1_000, |_, _| {});
    for _ in 0..100 {
        world.with_limits("1.1.1.1", &[(BEAT_TIMEOUT_KEY, "2000"), (DELETE_TIMEOUT_KEY, "3000")]);
    }
    world.expect(10_000, &[(3_000, "unhealthy", "1.1.1.1"), (4_000, "expire", "1.1.1.1")]);
}

#[test]
fn without_expiry_an_instance_only_becomes_unhealthy() {
    let mut world = World::new(false).with_instance();
    world.expect(100_000, &[(15_000, "unhealthy", "1.1.1.1")]);
    world.put(key_at("1.1.1.1"), Instance::default());
    let start = world.now_ms;
    world.expect(40_000, &[(start + 15_000, "unhealthy", "1.1.1.1")]);
}

#[test]
fn removed_instances_leave_memory_before_their_timeout() {
    let mut world = World::new(true);
    world.with_limits("1.1.1.1", &[(BEAT_TIMEOUT_KEY, "900000000000"), (DELETE_TIMEOUT_KEY, "900000000000")]);
    world.registry.apply(Row::Instance(key_at("1.1.1.1"), None), world.now_ms, false);
    world.run(110_000, |_, _| {});
    assert_eq!(world.expiry.planned(), 0);
}

#[test]
fn many_instances_expire_over_several_ticks() {
    let mut world = World::new(true);
    for number in 0..3_500 {
        world.put(key_at(&format!("10.0.{}.{}", number / 256, number % 256)), Instance::default());
    }
    let mut at_once = std::collections::BTreeMap::new();
    for (at, what, _) in world.run(40_000, |_, _| {}) {
        *at_once.entry((what, at)).or_insert(0) += 1;
    }
    assert!(at_once.values().all(|count| *count <= MAX_COMMANDS), "{at_once:?}");
    assert_eq!(at_once.values().sum::<usize>(), 7_000);
    assert_eq!(world.registry.instance_count(), 0);
}

#[test]
fn marked_instances_are_left_alone() {
    let mut world = World::new(true);
    world.put(key_at("1.1.1.1"), Instance { lifetime: Lifetime::Unlimited, ..Instance::default() });
    world.expect(100_000, &[]);
}

#[test]
fn instances_expire_only_while_health_checks_are_enabled() {
    let mut world = World::new(true).with_instance();
    world.enabled = false;
    world.expect(60_000, &[]);
    world.enabled = true;
    let log = world.run(2_000, |_, _| {});
    assert_eq!(log.iter().map(|(_, what, _)| *what).collect::<Vec<_>>(), ["expire"]);
    world.put(key_at("1.1.1.2"), Instance::default());
    world.enabled = false;
    world.run(20_000, |_, _| {});
    world.enabled = true;
    let log = world.run(2_000, |_, _| {});
    assert_eq!(log.iter().map(|(_, what, _)| *what).collect::<Vec<_>>(), ["unhealthy"]);
}

#[test]
fn only_the_owner_uses_timeouts_below_the_defaults() {
    let mut world = World::new(true);
    let limits = with_metadata(&[(BEAT_TIMEOUT_KEY, "2000"), (DELETE_TIMEOUT_KEY, "4000")]);
    world.put(key(NOT_OURS, "1.1.1.1"), limits);
    world.expect(60_000, &[(15_000, "unhealthy", "1.1.1.1"), (30_000, "expire", "1.1.1.1")]);
}

#[test]
fn a_new_owner_asks_before_it_uses_a_short_timeout() {
    for (is_answered, expected) in [(true, "ask"), (false, "unhealthy")] {
        let mut world = World::member();
        let address = key(NOT_OURS, "1.1.1.1");
        world.put(address.clone(), with_metadata(&[(BEAT_TIMEOUT_KEY, "5000")]));
        world.expect(8_000, &[]);
        world.owns_all = true;
        assert_eq!(world.run(4_200, |_, _| {}), [(12_050, "ask", "1.1.1.1".to_owned())]);
        if is_answered {
            world.registry.find(&address).unwrap().hear(11_000);
        }
        assert_eq!(world.run(4_000, |_, _| {})[0].1, expected);
    }
}

#[test]
fn peers_are_asked_before_an_instance_expires() {
    let mut world = World::member().with_instance();
    let log = world.run(60_000, |_, _| {});
    let (asked, judged): (Vec<_>, Vec<_>) = log.into_iter().partition(|(_, what, _)| *what == "ask");
    assert_near(&judged, &[(15_000, "unhealthy", "1.1.1.1"), (30_000, "expire", "1.1.1.1")]);
    assert!((12_000..12_500).contains(&asked[0].0), "{asked:?}");
    let pauses: Vec<u64> = asked.windows(2).map(|two| two[1].0 - two[0].0).collect();
    assert!(pauses.iter().all(|pause| (1_000..=ASK_AGAIN_MS + AGAIN_MS + 500).contains(pause)), "{asked:?}");
    assert!(asked.len() <= 7, "{asked:?}");
}

#[test]
fn an_instance_does_not_expire_if_a_peer_has_received_a_beat() {
    let mut world = World::member().with_instance();
    // Whenever this node asks about the client, another node answers that it has received a recent heartbeat.
    let heard = |now_ms: u64, registry: &Registry| {
        let slot = registry.find(&key_at("1.1.1.1")).unwrap();
        if now_ms > slot.last_beat_ms() + 12_500 {
            slot.hear(now_ms - 3_000);
        }
    };
    let log = world.run(100_000, heard);
    assert!(log.iter().all(|(_, what, _)| *what == "ask") && log.len() > 5, "{log:?}");
}

#[test]
fn clients_of_a_dead_member_have_time_to_connect_to_another_one() {
    let mut world = World::member();
    world.put(key_at("1.1.1.1"), connected_to(1));
    world.put(key_at("1.1.1.2"), connected_to(2));
    let mut log = world.run(200_000, |_, _| {});
    log.retain(|(_, what, _)| *what != "ask");
    assert_near(&log, &[(15_000, "expire", "1.1.1.1"), (AWAY_MS, "expire", "1.1.1.2")]);

    let mut world = World::new(true);
    world.put(key_at("1.1.1.2"), connected_to(2));
    world.expect(60_000, &[(15_000, "expire", "1.1.1.2")]);
}

#[test]
fn a_cut_off_member_only_judges_the_clients_that_it_has_heard_since() {
    let mut world = World::member().with_instance();
    world.registry.hearing().note_cut(crate::registry::Cut { since_ms: 1_000, until_ms: u64::MAX });
    world.run(2_000, |_, _| {});
    world.put(key_at("1.1.1.2"), Instance::default());
    let mut log = world.run(AWAY_MS - 2_000, |_, _| {});
    log.retain(|(_, what, _)| *what != "ask");
    assert_near(&log, &[(17_000, "unhealthy", "1.1.1.2"), (32_000, "expire", "1.1.1.2")]);
    world.run(6_000, |_, _| {});
    assert_eq!(world.registry.instance_count(), 0);
}
