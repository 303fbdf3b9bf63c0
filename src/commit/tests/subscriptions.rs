//! Tests for storing subscriptions. They need no sync to disk of their own, and they must not get lost if the disk
//! fails for a while.

use super::*;
use crate::model::fixtures::user_row;
use crate::model::subscription::{SubscriberKey, Subscription, SubscriptionKey};

type Change = (SubscriptionKey, Option<Arc<Subscription>>);

fn made(port: u16) -> Change {
    let to = ([127, 0, 0, 1], port).into();
    let subscriber = SubscriberKey { listed: to, to, clusters: "".into(), agent: "Nacos-Go".into() };
    let key = SubscriptionKey { service: ServiceKey::new("public", "g@@s"), subscriber: subscriber.into() };
    (key, Some(Arc::new(Subscription { source: to.ip(), app: "shop".into(), grouped_names: false })))
}

fn gone(port: u16) -> Change {
    (made(port).0, None)
}

#[test]
fn subscriptions_are_restored_and_need_no_sync() {
    let world = World::new(Durability::Synced);
    world.run(Command::Subscriptions((1..=1_000).map(made).collect())).unwrap();
    for port in 1..=100 {
        world.run(Command::Subscriptions(vec![gone(port)])).unwrap();
    }
    while world.stats.batches.spread().sum < 1_100 {
        std::thread::sleep(Duration::from_millis(10));
    }
    assert_eq!(world.stats.syncs.spread().count(), 0);
    assert_eq!(world.registry.subscriptions().count(), 900);
    assert_eq!(world.changes.load(Ordering::Relaxed), 0, "nothing that is told");
    // The same batch also contains an instance, so a sync to disk is necessary.
    let commands = vec![Command::Subscriptions(vec![gone(101)]), register(first())];
    assert!(world.together(commands).iter().all(Result::is_ok));
    assert_eq!(world.stats.syncs.spread().count(), 1);
    assert_eq!(world.registry.rows().count(), 900);
    let (restored, report) = world.restore();
    assert_eq!(report.damage, None);
    let (key, one) = made(1_000);
    let last = Row::Subscription(key, one);
    assert!(restored.rows().any(|row| row == last));
}

#[test]
fn subscriptions_take_effect_while_the_store_is_broken() {
    let registry = Registry::default();
    let mut batch = Batch::default();
    let commands =
        [register(first()), Command::Subscriptions(vec![made(1), made(2)]), Command::Subscriptions(vec![gone(1)])];
    for command in commands {
        assert!(!batch.conflicts_with(&command));
        batch.add(request(command, 1), &registry, Stamp::default(), 1);
    }
    let refused = Stored::Refused(Error::Storage("broken".into()));
    batch.apply(&registry, 1, &refused, &Status::default(), None);
    let (key, one) = made(2);
    assert_eq!(registry.rows().collect::<Vec<_>>(), [Row::Subscription(key, one)]);
}

#[test]
fn the_write_that_ends_a_right_removes_all_subscriptions() {
    let registry = Registry::default();
    let (key, one) = made(1);
    for row in [user_row("u", "hash", 1), Row::Subscription(key, one)] {
        registry.apply(row, 0, false);
    }
    let mut batch = Batch::default();
    for command in [Command::Subscriptions(vec![made(2)]), Command::InstallPiece(vec![user_row("u", "other", 1)])] {
        batch.add(request(command, 1), &registry, Stamp::default(), 1);
    }
    assert_eq!(batch.rows().filter(|row| matches!(row, Row::Subscription(_, None))).count(), 2);
    batch.apply(&registry, 1, &Stored::Yes, &Status::default(), None);
    assert_eq!((registry.subscriptions().count(), registry.subscriptions().voidings()), (0, 1));
}
