//! Tests for commands in a running group, including the failure and return of members.

use tokio::time::sleep;

use super::*;
use crate::error::Error;
use crate::model::ServiceSettings;

#[tokio::test(start_paused = true)]
async fn a_write_reaches_all_nodes_and_is_visible_at_once_on_its_own() {
    let world = World::with_real_limits().with_group().await;
    for node in ALL {
        let port = node as i32;
        assert_eq!(world.run(node, register(port)).await, Ok(Outcome::Done));
        assert!(world.ports(node).contains(&port), "read your writes");
    }
    world.until_ports(&ALL, [1, 2, 3]).await;
    world.until("all have caught up", |world| ALL.iter().all(|node| world.group(*node).has_caught_up())).await;
    // A refused command gives the same error on every node and changes nothing.
    let create = || Command::CreateService(service(), ServiceSettings::default());
    for node in ALL {
        let refused = world.run(node, create()).await.unwrap_err();
        assert!(matches!(&refused, Error::Input(text) if text.contains("already exists")), "{refused:?}");
    }
    let missing = Command::DeleteService(ServiceKey::new("public", "DEFAULT_GROUP@@none"));
    assert!(matches!(world.run(2, missing).await, Err(Error::Input(_))));
}

#[tokio::test(start_paused = true)]
async fn a_killed_leader_is_replaced_and_takes_part_again() {
    let mut world = World::with_real_limits().with_group().await;
    let mut expected = Vec::new();
    for round in 0..3 {
        let port = round * 10;
        assert_eq!(world.run(1, register(port)).await, Ok(Outcome::Done));
        let leader = world.led(&ALL, &ALL).await;
        let rest = without(&ALL, leader);
        world.kill(leader);
        let since = Instant::now();
        // At this moment there may be no leader, so the command has to wait.
        let outcome = world.run(rest[1], register(port + 1)).await;
        let again = world.run(rest[0], register(port + 1)).await;
        assert_eq!((again, outcome.is_ok() || since.elapsed() < PATIENCE), (Ok(Outcome::Done), true));
        expected.extend([port, port + 1]);
        world.start(leader, &ALL).await;
        world.until_ports(&ALL, expected.clone()).await;
    }
}

#[tokio::test(start_paused = true)]
async fn a_restart_of_all_nodes_loses_nothing() {
    let mut world = World::on_disk();
    // The entries have to come from the log, and not from a snapshot.
    world.tune = |options| Options { snapshot_entries: 5_000, ..options };
    world.start_group(&ALL).await;
    for port in 1..=20 {
        world.run(ALL[port as usize % 3], register(port)).await.unwrap();
    }
    world.run(2, Command::Deregister(key(7, false))).await.unwrap();
    let ids = ALL.map(|node| world.id(node));
    world.close(&ALL).await;
    world.start_group(&ALL).await;
    assert_eq!(ALL.map(|node| world.id(node)), ids);
    world.until_ports(&ALL, (1..=20).filter(|port| *port != 7)).await;
    for node in ALL {
        assert_eq!(world.run(node, register(100)).await, Ok(Outcome::Done));
    }
    world.close(&ALL).await;
}

#[tokio::test(start_paused = true)]
async fn a_command_for_persistent_and_ephemeral_instances_is_split() {
    use crate::model::Metadata;
    use crate::model::command::{MetadataChange, Scope};
    let world = World::with_real_limits().with_group().await;
    let ephemeral = Command::Register(key(2, true), Instance::default());
    assert!(!world.group(1).is_agreed(&ephemeral) && world.group(1).is_agreed(&register(1)));
    world.run_locally(1, ephemeral).await.unwrap();
    world.run(1, register(1)).await.unwrap();
    let added: Metadata = [("zone", "a")].into_iter().collect();
    let both = Scope::Instances(vec![key(2, true), key(1, false), key(9, false)]);
    let change = Command::ChangeMetadata(service(), both, MetadataChange::Merge(added.clone()));
    assert_eq!(world.run(1, change).await, Ok(Outcome::Updated(vec![key(1, false), key(2, true)])));
    for node in ALL {
        let metadata = || world.registry(node).find(&key(1, false)).and_then(|slot| slot.instance().metadata.clone());
        world.until("the persistent one has changed", |_| metadata() == Some(added.clone())).await;
    }
    assert!(world.registry(2).find(&key(2, true)).is_none(), "ephemeral instances go other ways");
}

#[tokio::test(start_paused = true)]
async fn only_one_of_many_equal_requests_succeeds() {
    let world = World::with_real_limits().with_group().await;
    let mut asking = tokio::task::JoinSet::new();
    for number in 0..300 {
        let group = world.group(ALL[number % 3]);
        asking.spawn(async move {
            let name = format!("DEFAULT_GROUP@@s{}", number % 10);
            group.run(Command::CreateService(ServiceKey::new("public", &name), ServiceSettings::default())).await
        });
    }
    let mut made = 0;
    while let Some(outcome) = asking.join_next().await {
        match outcome.unwrap() {
            Ok(_) => made += 1,
            Err(Error::Input(text)) => assert!(text.contains("already exists"), "{text}"),
            Err(error) => panic!("{error:?}"),
        }
    }
    assert_eq!(made, 10);
    // Commands that were sent at the same time share log entries. There must be far fewer entries than commands.
    for node in ALL {
        world.until("it has all services", |world| world.registry(node).service_count() == 10).await;
        assert!(world.state(node).last_entry < Some(200), "{:?}", world.state(node));
    }
}

#[tokio::test(start_paused = true)]
async fn acknowledged_changes_survive_the_loss_of_any_node() {
    let mut world = World::with_real_limits().with_group().await;
    let acknowledged: Arc<Mutex<BTreeSet<i32>>> = Arc::default();
    let ended = Arc::new(AtomicBool::new(false));
    let mut writers = tokio::task::JoinSet::new();
    for writer in 0..4 {
        let (wires, acknowledged, ended) = (world.wires.clone(), acknowledged.clone(), ended.clone());
        writers.spawn(async move {
            let mut random = fastrand::Rng::with_seed(writer as u64);
            let mut port = writer * 100_000;
            while !ended.load(Ordering::Relaxed) {
                // A refusal can come at once, and virtual time only passes while all tasks wait.
                sleep(Duration::from_millis(random.u64(1..200))).await;
                let group = wires.nodes.lock().get(&address(random.usize(1..4))).cloned();
                let Some(group) = group else { continue };
                port += 1;
                if group.run(register(port)).await.is_ok() {
                    acknowledged.lock().insert(port);
                }
            }
        });
    }
    for _ in 0..6 {
        let node = world.dice.usize(1..4);
        world.kill(node);
        // The node is back before an election in some rounds, and after it in others.
        world.pause(3_000).await;
        world.start(node, &ALL).await;
        sleep(Duration::from_millis(world.dice.u64(1_000..3_000))).await;
    }
    ended.store(true, Ordering::Relaxed);
    writers.join_all().await;
    world.led(&ALL, &ALL).await;
    let acknowledged = std::mem::take(&mut *acknowledged.lock());
    assert!(acknowledged.len() > 50, "{} writes are too few to tell anything", acknowledged.len());
    for node in ALL {
        world.until("it has all that was acknowledged", |world| acknowledged.is_subset(&world.ports(node))).await;
    }
    world.until("all have the same", |world| ALL.iter().all(|node| world.ports(*node) == world.ports(1))).await;
}

/// The member that checks the deletion doesn't know of the registrations yet.
#[tokio::test(start_paused = true)]
async fn deleting_an_empty_service_never_removes_a_registration() {
    let world = World::with_real_limits().with_group().await;
    let delete = || world.run(2, Command::DeleteEmptyService(service()));
    let is_gone = |world: &World| ALL.iter().all(|node| world.registry(*node).find_service(&service()).is_none());
    for node in ALL {
        world.registry(node).ensure_service(&service());
    }
    delete().await.unwrap();
    world.until("a service that was only in memory is gone", is_gone).await;

    world.run(2, Command::CreateService(service(), <_>::default())).await.unwrap();
    world.run_locally(3, Command::Register(key(2, true), Instance::default())).await.unwrap();
    delete().await.unwrap();
    world.run(2, Command::CreateService(service(), <_>::default())).await.unwrap();
    let (registered, _) = tokio::join!(world.run(2, register(1)), delete());
    registered.unwrap();
    world.until_ports(&ALL, [1]).await;
    assert!(world.registry(3).find(&key(2, true)).is_some());
    assert_eq!(crate::error::Refusal::of(&delete().await.unwrap_err()), Some(crate::error::Refusal::ServiceInUse));
}
