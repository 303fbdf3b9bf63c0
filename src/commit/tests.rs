mod account;
mod agreed;
mod broken;
mod connected;
mod followers;
mod ids;
mod merge;
mod order;
mod settings;
mod silence;
mod subscriptions;

use std::sync::Arc;
use std::sync::atomic::{AtomicUsize, Ordering};

use futures_util::FutureExt;

use super::*;
use crate::model::Durability;
use crate::model::command::{Facts, MetadataChange, Patch, Scope};
use crate::model::fact::Fact;
use crate::model::fixtures::{address_of, key, key_at, with_metadata};
use crate::model::lifetime::Lifetime;
use crate::model::{ClusterKey, ClusterSettings, HealthChecker, Instance, InstanceKey, Metadata, ServiceKey};
use crate::store::{Options as StoreOptions, StoreStats};

/// Returns the key that tests use for their first or only instance.
fn first() -> InstanceKey {
    key_at("1.1.1.1")
}

fn register(key: InstanceKey) -> Command {
    Command::Register(key, Instance::default())
}

/// Returns the command that merges another node's copy of the instance [`first`].
fn announced(instance: Instance) -> Command {
    let fact = Fact { key: first(), instance: Arc::new(instance), age_ms: None };
    Command::Merge(Facts { services: Vec::new(), instances: vec![fact] })
}

fn request(command: Command, time_us: u64) -> Request {
    Request::new(command, Stamp { time_us, node: 1 })
}

/// A committer that runs in a temporary folder. The test fails unless it stops cleanly when this value is dropped.
struct World {
    registry: Arc<Registry>,
    clock: AwakeClock,
    commit: Commit,
    thread: Option<JoinHandle<Result<()>>>,
    runtime: tokio::runtime::Runtime,
    changes: Arc<AtomicUsize>,
    stats: Arc<StoreStats>,
    dir: tempfile::TempDir,
}

impl World {
    fn new(durability: Durability) -> Self {
        Self::with_listener(durability, Box::new(|_| {}))
    }

    fn with_listener(durability: Durability, listener: Listener) -> Self {
        let dir = tempfile::tempdir().unwrap();
        let registry = Arc::new(Registry::default());
        let clock = AwakeClock::starting_at(1_000);
        let store_options = StoreOptions { durability, ..StoreOptions::new(dir.path().join("data")) };
        let changes = Arc::new(AtomicUsize::new(0));
        let seen = changes.clone();
        let options = Options { batch_rows: 100, ..Options::new(store_options) };
        let counter: Listener = Box::new(move |changes: &[Change]| {
            seen.fetch_add(changes.len(), Ordering::Relaxed);
        });
        let started = start(registry.clone(), clock.clone(), options, vec![counter, listener], &|_| {}).unwrap();
        let Started { commit, thread, stats, .. } = started;
        let runtime = tokio::runtime::Builder::new_current_thread().enable_all().build().unwrap();
        Self { registry, clock, commit, thread: Some(thread), runtime, changes, stats, dir }
    }

    fn run(&self, command: Command) -> Result<Outcome> {
        self.runtime.block_on(self.commit.run(command))
    }

    /// Sends all commands before waiting for the first outcome. So they are usually written to disk together.
    fn together(&self, commands: Vec<Command>) -> Vec<Result<Outcome>> {
        let waiting: Vec<_> = commands
            .into_iter()
            .map(|command| self.commit.enqueue(command, self.commit.time().stamp()).unwrap())
            .collect();
        waiting.into_iter().map(|answer| self.runtime.block_on(answer)).collect()
    }

    fn metadata(&self, key: &InstanceKey) -> Option<Metadata> {
        self.registry.find(key).unwrap().instance().metadata.clone()
    }

    /// Replaces the data folder by a file, so that nothing can be written to disk any more.
    fn break_store(&self) {
        let data = self.dir.path().join("data");
        std::fs::remove_dir_all(&data).unwrap();
        std::fs::write(&data, "").unwrap();
        assert!(matches!(self.run(register(key("g@@broken", "0.0.0.0"))), Err(Error::Storage(_))));
    }

    /// Removes the file that has replaced the data folder, and waits until the disk works again.
    fn mend_store(&self) {
        std::fs::remove_file(self.dir.path().join("data")).unwrap();
        while self.commit.status().failure().is_some() {
            std::thread::sleep(Duration::from_millis(10));
        }
    }

    /// Returns how many changes have been reported so far.
    fn reported(&self) -> usize {
        // Changes may be reported after the caller gets its outcome. When another command has been carried out, all
        // earlier changes have been reported.
        self.run(Command::CleanService(ServiceKey::new("public", "g@@none"))).unwrap();
        self.changes.load(Ordering::Relaxed)
    }

    /// Runs `command` and returns how many changes are reported for it.
    fn reported_for(&self, command: Command) -> usize {
        let before = self.reported();
        self.run(command).unwrap();
        self.reported() - before
    }

    fn stop(&mut self) {
        if let Some(thread) = self.thread.take() {
            self.commit.stop();
            thread.join().unwrap().unwrap();
        }
    }

    /// Stops the committer, and returns what the next start would read from the disk.
    fn restore(mut self) -> (Registry, RestoreReport) {
        self.stop();
        let registry = Registry::default();
        let mut take = |rows: Vec<Row>| rows.into_iter().for_each(|row| drop(registry.apply(row, 0, false)));
        let (_, report) = Store::open(StoreOptions::new(self.dir.path().join("data")), 0, &mut take, &|_| {}).unwrap();
        (registry, report)
    }
}

impl Drop for World {
    fn drop(&mut self) {
        // After a failed assertion, the committer may wait for the test forever.
        if !std::thread::panicking() {
            self.stop();
        }
    }
}

#[test]
fn an_acknowledged_command_is_visible_and_reported() {
    let world = World::new(Durability::Synced);
    assert_eq!(world.run(Command::Register(first(), with_metadata(&[("x", "1")]))), Ok(Outcome::Done));
    assert_eq!(world.metadata(&first()), Some([("x", "1")].into_iter().collect()));
    assert_eq!(world.registry.find(&first()).unwrap().last_beat_ms(), 1_000);
    assert_eq!(world.run(Command::Deregister(first())), Ok(Outcome::Done));
    assert!(world.registry.find(&first()).is_none());
    assert_eq!(world.registry.service_count(), 1, "the service stays");
    assert_eq!(world.run(Command::Deregister(first())), Ok(Outcome::Done), "what isn't there is no error");
    assert_eq!(world.reported(), 3);
}

#[test]
fn a_restart_knows_when_instances_were_changed() {
    let world = World::new(Durability::Synced);
    let [a, b] = ["1.1.1.1", "1.1.1.2"].map(key_at);
    let together = [&a, &b].map(|key| Command::Register(key.clone(), with_metadata(&[("x", "1")])));
    assert!(world.together(together.to_vec()).iter().all(Result::is_ok));
    world.run(Command::Register(a.clone(), with_metadata(&[("x", "2")]))).unwrap();
    let [changed, before] = [&a, &b].map(|key| world.registry.find(key).unwrap().instance().version);
    assert!(changed > before && before.stamp.wall_ms() > 1_700_000_000_000);
    let (restored, _) = world.restore();
    assert_eq!([&a, &b].map(|key| restored.find(key).unwrap().instance().version), [changed, before]);
}

#[test]
fn cluster_time_is_not_behind_after_a_restart() {
    let mut world = World::new(Durability::Synced);
    let time_us = world.commit.time().now_us() + 300_000_000;
    world.commit.time().see(time_us);
    world.stop();
    let options = Options::new(StoreOptions::new(world.dir.path().join("data")));
    let Started { commit, thread, .. } =
        start(Arc::default(), AwakeClock::starting_at(1), options, Vec::new(), &|_| {}).unwrap();
    assert!(commit.time().stamp().time_us > time_us, "another node was five minutes ahead");
    commit.stop();
    thread.join().unwrap().unwrap();
}

#[test]
fn registering_the_same_instance_again_is_reported_but_not_stored() {
    let world = World::new(Durability::Synced);
    let same = || Command::Register(first(), with_metadata(&[("x", "1")]));
    world.run(same()).unwrap();
    let rows = || world.stats.batches.spread().sum;
    let stored = rows();
    world.clock.advance(4_000);
    world.run(same()).unwrap();
    assert_eq!((rows(), world.registry.find(&first()).unwrap().last_beat_ms()), (stored, 5_000));
    world.run(Command::Register(first(), with_metadata(&[("x", "2")]))).unwrap();
    assert_eq!(rows(), stored + 1);
    assert_eq!(world.reported(), 3, "listeners are told each time");
    // Registering an unhealthy instance again doesn't make it healthy. Only a heartbeat does.
    world.run(Command::TurnUnhealthy { key: first(), last_beat_ms: 5_000 }).unwrap();
    assert!(world.commit.status().commands().contains(&("turn_unhealthy", "changed", 1)), "the metrics count it");
    let stored = rows();
    world.run(Command::Register(first(), with_metadata(&[("x", "2")]))).unwrap();
    assert_eq!((rows(), world.registry.find(&first()).unwrap().instance().healthy), (stored, false));
}

#[test]
fn commands_do_not_overwrite_each_others_changes() {
    let world = World::new(Durability::Written);
    let service = first().service;
    let merge = |k: &str, v: &str| {
        let change = MetadataChange::Merge([(k, v)].into_iter().collect());
        Command::ChangeMetadata(service.clone(), Scope::All(true), change)
    };
    let weigh = Command::Patch(address_of(&first()), Patch { weight: Some(7.0), ..Patch::default() });
    let mut commands = vec![register(first())];
    commands.extend((0..40).map(|i| merge(&format!("k{i}"), &i.to_string())));
    commands.push(weigh);
    commands.extend((40..80).map(|i| merge(&format!("k{i}"), &i.to_string())));
    let outcomes = world.together(commands);
    assert!(outcomes.iter().all(|outcome| outcome.is_ok()), "{outcomes:?}");
    assert_eq!(outcomes[1], Ok(Outcome::Updated(vec![first()])), "it saw the registration of the same batch");
    let instance = world.registry.find(&first()).unwrap().instance();
    assert_eq!(instance.metadata.as_ref().unwrap().iter().count(), 80);
    assert_eq!(instance.weight, 7.0);
}

#[test]
fn registering_again_keeps_health_and_id_and_deregistering_in_between_does_not() {
    let world = World::new(Durability::Written);
    let ill = Instance { healthy: false, ..with_metadata(&[("preserved.instance.id.generator", "snowflake")]) };
    world.run(Command::Register(first(), ill)).unwrap();
    let outcomes = world.together(vec![
        register(first()),
        Command::Register(key_at("1.1.1.2"), with_metadata(&[("preserved.instance.id.generator", "SnowFlake")])),
    ]);
    assert_eq!(outcomes, [Ok(Outcome::Done), Ok(Outcome::Done)]);
    let again = world.registry.find(&first()).unwrap().instance();
    assert_eq!((again.healthy, again.id.as_deref()), (false, Some("0")));
    assert_eq!(world.registry.find(&key_at("1.1.1.2")).unwrap().instance().id.as_deref(), Some("1"));
    world.together(vec![Command::Deregister(first()), register(first())]);
    let fresh = world.registry.find(&first()).unwrap().instance();
    assert_eq!((fresh.healthy, fresh.id.as_deref()), (true, None));
}

#[test]
fn names_are_checked_when_something_is_created() {
    let world = World::new(Durability::Off);
    let error = world.run(register(key("g@@a b", "1.1.1.1"))).unwrap_err();
    let text = "dom name can only have these characters: 0-9a-zA-Z-._:, current: g@@a b";
    assert_eq!(error, Error::Input(text.into()));
    assert_eq!(world.registry.service_count(), 0);
    let odd = InstanceKey { cluster: "a_b".into(), ..first() };
    let error = world.run(register(odd.clone())).unwrap_err();
    let text = "cluster name can only have these characters: 0-9a-zA-Z-, current: a_b";
    assert_eq!(error, Error::Input(text.into()));
    assert_eq!(world.registry.service_count(), 1, "the service was made before the cluster was refused");
    assert!(world.run(Command::Deregister(odd)).is_err());
}

#[test]
fn commands_about_silent_instances_do_nothing_after_a_beat() {
    let world = World::new(Durability::Off);
    world.run(register(first())).unwrap();
    let slot = world.registry.find(&first()).unwrap();
    let seen = slot.last_beat_ms();
    world.clock.advance(10);
    slot.touch(world.clock.now_ms());
    world.run(Command::TurnUnhealthy { key: first(), last_beat_ms: seen }).unwrap();
    world.run(Command::Expire { key: first(), last_beat_ms: seen }).unwrap();
    assert!(slot.instance().healthy && world.registry.find(&first()).is_some());
    let seen = slot.last_beat_ms();
    world.run(Command::TurnUnhealthy { key: first(), last_beat_ms: seen }).unwrap();
    assert!(!slot.instance().healthy);
    world.run(Command::TurnHealthy(first())).unwrap();
    assert!(slot.instance().healthy);
    assert_eq!(slot.last_beat_ms(), seen, "flips don't renew the beat");
    world.run(Command::Expire { key: first(), last_beat_ms: seen }).unwrap();
    assert!(world.registry.find(&first()).is_none() && slot.is_gone());
}

#[test]
fn results_of_checks_are_always_reported() {
    let world = World::new(Durability::Synced);
    let key = InstanceKey { ephemeral: false, ..key("g@@checked", "1.1.1.1") };
    world.run(register(key.clone())).unwrap();
    let found = |healthy| {
        let reported = world.reported_for(Command::CheckedHealth { key: key.clone(), healthy });
        (reported, world.registry.find(&key).unwrap().instance().healthy)
    };
    assert_eq!(found(true), (1, true));
    assert_eq!(found(false), (1, false));
    assert_eq!(found(false), (1, false));
    world.run(Command::Deregister(key.clone())).unwrap();
    let reported = world.reported_for(Command::CheckedHealth { key: key.clone(), healthy: true });
    assert!(reported == 0 && world.registry.find(&key).is_none(), "an instance that is gone stays away");
}

#[test]
fn some_commands_without_changes_are_reported_to_subscribers() {
    let world = World::new(Durability::Synced);
    let known = key("g@@told", "1.1.1.1");
    let unknown = key("g@@told", "1.1.1.2");
    world.run(register(known.clone())).unwrap();
    let cluster = ClusterKey { service: known.service.clone(), name: known.cluster.clone() };
    let settings = ClusterSettings { checker: HealthChecker::None, ..ClusterSettings::default() };
    world.run(Command::UpdateCluster(cluster, settings)).unwrap();
    assert_eq!(world.reported_for(Command::SetHealth(address_of(&known), true)), 1);
    assert_eq!(world.reported_for(Command::Deregister(unknown)), 1);
    assert_eq!(world.reported_for(Command::Deregister(key("g@@nobody", "1.1.1.1"))), 0);
    assert_eq!(world.reported_for(Command::TurnHealthy(known.clone())), 0);
}

#[test]
fn a_deleted_service_takes_its_instances_and_clusters_with_it() {
    let world = World::new(Durability::Written);
    let service = ServiceKey::new("public", "g@@s");
    world.run(Command::CreateService(service.clone(), Default::default())).unwrap();
    let cluster = ClusterKey { service: service.clone(), name: "C".into() };
    let settings = ClusterSettings { checker: HealthChecker::None, ..ClusterSettings::default() };
    world.run(Command::UpdateCluster(cluster, settings)).unwrap();
    for ip in ["1.1.1.1", "1.1.1.2"] {
        world.run(register(key_at(ip))).unwrap();
    }
    assert!(world.run(Command::CreateService(service.clone(), Default::default())).is_err());
    world.run(Command::CleanService(service.clone())).unwrap();
    assert_eq!(world.registry.service_count(), 1, "only empty services are cleaned");
    world.run(Command::DeleteService(service.clone())).unwrap();
    assert_eq!((world.registry.service_count(), world.registry.instance_count()), (0, 0));
    assert_eq!(world.registry.rows().count(), 0);
    assert!(world.run(Command::DeleteService(service)).is_err());
}

#[test]
fn a_row_that_is_too_large_is_refused_and_nothing_changes() {
    let world = World::new(Durability::Written);
    let big = "x".repeat(70_000);
    let error = world.run(Command::Register(first(), with_metadata(&[("k", &big)]))).unwrap_err();
    assert!(matches!(error, Error::Input(_)), "{error:?}");
    assert!(world.registry.find(&first()).is_none());
    assert_eq!(world.run(register(first())), Ok(Outcome::Done));
}

#[test]
fn a_refused_registration_leaves_no_service_that_could_not_be_stored() {
    let world = World::new(Durability::Written);
    let long = InstanceKey { service: ServiceKey::new(&"n".repeat(70_000), "g@@s"), cluster: "!".into(), ..first() };
    assert!(matches!(world.run(register(long)), Err(Error::Input(_))));
    assert_eq!(world.registry.service_count(), 0);
}

#[test]
fn a_full_queue_refuses_at_once() {
    let (queue, requests) = sync_channel(1);
    let time = Arc::new(ClusterTime::new(0, 0));
    let commit = Commit {
        lookout: Arc::default(),
        budget: Arc::default(),
        queue,
        status: Arc::default(),
        interceptor: Arc::default(),
        time,
        last_ending: Ending::Closed,
        author: None,
    };
    let beat = || Command::TurnHealthy(first());
    commit.post(beat()).unwrap();
    assert!(matches!(commit.post(beat()), Err(Error::Limit(_))));
    drop(requests);
    assert!(matches!(commit.post(beat()), Err(Error::Unavailable(_))));
}

#[test]
fn beats_do_not_change_a_marked_instance() {
    let world = World::new(Durability::Off);
    let marked = |healthy| Instance { lifetime: Lifetime::Unlimited, healthy, ..Instance::default() };
    world.run(Command::Register(first(), marked(true))).unwrap();
    let slot = world.registry.find(&first()).unwrap();
    world.run(Command::TurnUnhealthy { key: first(), last_beat_ms: slot.last_beat_ms() }).unwrap();
    world.run(Command::Expire { key: first(), last_beat_ms: slot.last_beat_ms() }).unwrap();
    assert!(slot.instance().healthy && !slot.is_gone());
    world.run(Command::Deregister(first())).unwrap();
    world.run(Command::Register(first(), marked(false))).unwrap();
    world.run(Command::TurnHealthy(first())).unwrap();
    assert!(!world.registry.find(&first()).unwrap().instance().healthy);
}

#[test]
fn a_persistent_instance_refused_for_its_cluster_leaves_a_stored_service() {
    let world = World::new(Durability::Off);
    let odd = InstanceKey { cluster: "a_b".into(), ephemeral: false, ..first() };
    assert!(world.run(register(odd.clone())).is_err());
    assert!(world.registry.find_service(&odd.service).unwrap().is_stored());
}

#[test]
fn a_deregistration_sees_a_service_created_in_the_same_batch() {
    let world = World::new(Durability::Off);
    let odd = InstanceKey { cluster: "a_b".into(), ..first() };
    for _ in 0..20 {
        let answers = world.together(vec![
            register(first()),
            Command::Deregister(odd.clone()),
            Command::DeleteService(first().service),
            Command::Deregister(odd.clone()),
        ]);
        assert_eq!(answers.iter().map(Result::is_ok).collect::<Vec<_>>(), [true, false, true, true]);
    }
}

#[test]
fn a_change_is_not_acknowledged_before_the_listeners_know_it() {
    let meeting = Arc::new(std::sync::Barrier::new(2));
    let in_listener = meeting.clone();
    let listener: Listener = Box::new(move |_| {
        in_listener.wait();
        in_listener.wait();
    });
    let mut world = World::with_listener(Durability::Synced, listener);
    let mut answer = Box::pin(world.commit.enqueue(register(first()), world.commit.time().stamp()).unwrap());
    meeting.wait();
    assert_eq!(answer.as_mut().now_or_never(), None);
    meeting.wait();
    world.stop();
    assert_eq!(answer.now_or_never(), Some(Ok(Outcome::Done)));
}

#[test]
fn the_committer_shows_progress_until_it_hangs() {
    let stuck = Arc::new(parking_lot::Mutex::new(()));
    let free = Arc::new(AtomicUsize::new(0));
    let waits_for = stuck.clone();
    let seen = free.clone();
    let listener: Listener = Box::new(move |_| {
        seen.fetch_add(1, Ordering::SeqCst);
        drop(waits_for.lock());
    });
    let world = World::with_listener(Durability::Off, listener);
    let moves_within = |limit_ms: u32| {
        let before = world.commit.status().turns();
        (0..limit_ms / 10).any(|_| {
            std::thread::sleep(Duration::from_millis(10));
            world.commit.status().turns() != before
        })
    };
    assert!(moves_within(10_000), "also when nothing is written");
    let guard = stuck.lock();
    world.commit.post(register(key_at("10.0.0.1"))).unwrap();
    while free.load(Ordering::SeqCst) == 0 {
        std::thread::sleep(Duration::from_millis(1));
    }
    assert!(!moves_within(500));
    drop(guard);
    assert!(moves_within(10_000));
}

#[test]
fn a_store_that_is_mended_row_by_row_is_not_stuck() {
    let registry = Arc::new(Registry::default());
    for at in 0..500 {
        registry.apply(Row::Instance(key_at(&format!("10.0.0.{at}")), Some(Arc::default())), 1, true);
    }
    let dir = tempfile::tempdir().unwrap();
    let store_options = StoreOptions::new(dir.path());
    let (mut store, _) = Store::open(store_options.clone(), 0, &mut |_| {}, &|_| {}).unwrap();
    store.start_generation(&mut std::iter::empty()).unwrap();
    // Delete the files on disk, so that the committer has to write all rows again.
    std::fs::remove_dir_all(dir.path()).unwrap();
    let mut committer = Committer {
        notes: Default::default(),
        access: Default::default(),
        registry,
        store,
        clock: AwakeClock::starting_at(1),
        options: Options::new(store_options),
        listeners: Vec::new(),
        feed: None,
        time: Arc::new(ClusterTime::new(0, 0)),
        requests: sync_channel(1).1,
        status: Arc::default(),
        deferred: None,
        retry: None,
        compaction: None,
    };
    committer.mend(upkeep::MIN_RETRY_PAUSE);
    assert!(committer.status.turns() >= 500, "{}", committer.status.turns());
    committer.store.close(500, 1).unwrap();
}
