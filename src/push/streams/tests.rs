//! Tests of the times at which connected clients get their lists.

use std::task::Waker;

use super::*;
use crate::model::Instance;
use crate::model::fixtures::{instance_row, key};
use crate::registry::Registry;

#[derive(Default)]
struct World {
    registry: Registry,
    streams: Streams,
}

fn topic(name: &str) -> Topic {
    Topic { service: ServiceKey::new("public", name), clusters: "".into() }
}

fn outbox(number: u64) -> Arc<Outbox> {
    Arc::new(Outbox::new(number))
}

/// Takes everything out of an outbox and returns the names of the services.
fn taken(outbox: &Outbox) -> Vec<String> {
    let mut cx = Context::from_waker(Waker::noop());
    let next = || match outbox.poll_next(&mut cx) {
        Poll::Ready((topic, _)) => Some(topic.service.name.to_string()),
        Poll::Pending => None,
    };
    std::iter::from_fn(next).collect()
}

impl World {
    /// Advances the time to `now_ms`, and returns the services whose lists are then due in `outbox`.
    fn offers(&self, outbox: &Outbox, now_ms: u64) -> Vec<String> {
        self.streams.tick(now_ms);
        taken(outbox)
    }

    fn change(&self, name: &str, weight: f64) {
        let row = instance_row(key(name, "a"), Instance { weight, ..Instance::default() });
        self.streams.note(&[self.registry.apply(row, 1, true).unwrap()]);
    }
}

#[test]
fn changes_within_the_pause_come_together() {
    let (world, client) = (World::default(), outbox(1));
    assert!(world.streams.subscribe(&client, topic("g@@a"), 0));
    assert_eq!(world.offers(&client, 499), [""; 0]);
    assert_eq!(world.offers(&client, 500), ["g@@a"], "a new subscriber always gets the list");
    world.change("g@@a", 1.0);
    world.change("g@@other", 1.0);
    assert_eq!(world.offers(&client, 1_000), ["g@@a"]);
    world.change("g@@a", 2.0);
    world.change("g@@a", 3.0);
    assert_eq!(world.offers(&client, 1_499), [""; 0]);
    assert_eq!(world.streams.pending().len(), 1);
    assert_eq!(world.offers(&client, 1_500), ["g@@a"]);
    assert_eq!(world.streams.pending().len(), 0);
    world.change("g@@a", 3.0);
    assert_eq!(world.offers(&client, 3_000), [""; 0], "the instance is as before");
}

#[test]
fn a_new_subscriber_gets_no_list_together_with_the_answer() {
    let (world, old, new) = (World::default(), outbox(1), outbox(2));
    world.streams.subscribe(&old, topic("g@@a"), 0);
    world.offers(&old, 500);
    world.streams.subscribe(&new, topic("g@@a"), 1_000);
    world.change("g@@a", 1.0);
    world.streams.tick(1_001);
    assert_eq!((taken(&old).len(), taken(&new).len()), (1, 0));
    world.streams.tick(1_500);
    assert_eq!((taken(&old).len(), taken(&new).len()), (0, 1));

    world.streams.subscribe(&old, topic("g@@a"), 3_000);
    world.change("g@@a", 2.0);
    world.streams.tick(3_001);
    assert_eq!((taken(&old).len(), taken(&new).len()), (0, 1), "a repeated subscription begins anew");
    world.streams.tick(3_500);
    assert_eq!((taken(&old).len(), taken(&new).len(), world.streams.count()), (1, 0, 2));
}

#[test]
fn a_slow_client_gets_one_list_for_many_changes() {
    let (world, client) = (World::default(), outbox(1));
    world.streams.subscribe(&client, topic("g@@a"), 0);
    for number in 0..10_u32 {
        world.change("g@@a", f64::from(number));
        world.streams.tick(u64::from(number) * 1_000);
    }
    assert_eq!(taken(&client), ["g@@a"]);
}

#[test]
fn a_list_is_repeated_until_it_is_acknowledged() {
    let (world, client) = (World::default(), outbox(1));
    world.streams.subscribe(&client, topic("g@@a"), 0);
    assert_eq!(world.offers(&client, 500).len(), 1);
    let topic = Arc::new(topic("g@@a"));
    world.streams.sent(&client, &topic, 7, 500);
    assert_eq!(world.offers(&client, 500 + ANSWER_MS).len(), 1);
    world.streams.sent(&client, &topic, 8, 10_000);
    client.acknowledged(7);
    assert_eq!(world.offers(&client, 10_000 + ANSWER_MS).len(), 1, "only the latest message counts");
    world.streams.sent(&client, &topic, 9, 20_000);
    client.acknowledged(9);
    assert_eq!(world.offers(&client, 60_000).len(), 0);
}

#[test]
fn nothing_is_left_of_a_client_that_has_gone() {
    let (world, client, other) = (World::default(), outbox(1), outbox(2));
    for name in ["g@@a", "g@@b"] {
        world.streams.subscribe(&client, topic(name), 0);
        world.streams.subscribe(&other, topic(name), 0);
    }
    world.streams.unsubscribe(&client, &topic("g@@a"));
    assert_eq!(world.streams.count(), 3);
    world.streams.remove(&client);
    assert!(!world.streams.subscribe(&client, topic("g@@c"), 0), "a late request of an ended connection");
    assert_eq!((world.streams.count(), Arc::strong_count(&client)), (2, 1));
    world.streams.remove(&other);
    assert!(world.streams.state.lock().services.is_empty());
}

#[test]
fn a_withheld_list_is_offered_again_until_it_is_sent() {
    let (world, client, topic) = (World::default(), outbox(1), Arc::new(topic("g@@a")));
    let offers = |now_ms| world.offers(&client, now_ms).len();
    world.streams.subscribe(&client, (*topic).clone(), 0);
    assert_eq!(offers(500), 1);
    assert!(world.streams.withhold(&client, &topic, 500));
    assert!(!world.streams.withhold(&client, &topic, 900), "only the first time is logged");
    assert_eq!((offers(500 + RETRY_MS), offers(900 + RETRY_MS)), (0, 1));
    world.streams.withhold(&client, &topic, 2_000);
    world.streams.sent(&client, &topic, 1, 2_500);
    assert_eq!(offers(2_000 + RETRY_MS), 0);
}

#[test]
fn a_list_is_delivered_when_its_latest_push_is_acknowledged() {
    let (world, client, topic) = (World::default(), outbox(1), Arc::new(topic("g@@a")));
    let is_delivered = || world.streams.has_delivered(&topic.service);
    let push = |message, now_ms| {
        assert_eq!(world.offers(&client, now_ms), ["g@@a"]);
        world.streams.sent(&client, &topic, message, now_ms);
        assert!(!is_delivered(), "{message} is on its way");
    };
    assert!(is_delivered());
    world.streams.subscribe(&client, Topic::clone(&topic), 0);
    assert!(!is_delivered());
    push(1, 500);
    world.change("g@@a", 1.0);
    push(2, 600);
    client.acknowledged(1);
    assert!(!is_delivered());
    client.acknowledged(2);
    assert!(is_delivered());
    world.change("g@@a", 2.0);
    assert!(!is_delivered());
    assert!(world.offers(&client, 700).is_empty() && !is_delivered(), "the change waits for the end of the pause");
    push(3, 1_100);
    push(4, 1_100 + ANSWER_MS);
    client.acknowledged(4);
    assert!(is_delivered());
}

#[test]
fn held_subscribers_share_one_list_and_miss_no_later_change() {
    let (world, clients) = (World::default(), [1, 2, 3].map(outbox));
    let (streams, held) = (&world.streams, Arc::new(topic("g@@a")));
    let lists = |outbox: &Outbox| {
        let mut cx = Context::from_waker(Waker::noop());
        let next = || if let Poll::Ready((_, list)) = outbox.poll_next(&mut cx) { Some(list) } else { None };
        std::iter::from_fn(next).map(|list| list.map(|list| list.printed().as_ptr())).collect::<Vec<_>>()
    };
    clients.iter().for_each(|client| assert!(streams.subscribe(client, topic("g@@a"), 0)));
    for client in &clients {
        assert_eq!(world.offers(client, 500), ["g@@a"]);
        streams.hold(client, &held);
    }
    world.change("g@@a", 1.0);
    assert_eq!(world.offers(&clients[0], 1_000), [""; 0], "the round will have this change");
    assert!(streams.is_held(&held) && !streams.is_idle() && !streams.has_delivered(&held.service));
    streams.unsubscribe(&clients[2], &held);

    let round = streams.begin_rounds(1_000).pop().unwrap();
    world.change("g@@a", 2.0);
    assert_eq!(world.offers(&clients[0], 1_500), [""; 0], "no list passes that of the round");
    let list = DatedList::new("[]".into());
    round.hand_out(Some(&list));
    let expected = vec![Some(list.printed().as_ptr()), None];
    assert_eq!(clients.each_ref().map(|client| lists(client)), [expected.clone(), expected, Vec::new()]);

    streams.hold(&clients[0], &held);
    assert_eq!([2_999, 3_000].map(|now_ms| streams.begin_rounds(now_ms).len()), [0, 1]);
}
