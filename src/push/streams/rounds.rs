//! Lets the subscribers of a large list share it while memory is short.
//!
//! Each client gets the latest list when its connection is free. If a service changes faster than its list can be sent,
//! each client then holds a list of its own. So the transport can let a subscription wait for the next *round*, which
//! prints one list for all that wait. That list is never older than the one they would have got.
//!
//! ```text
//!  due ── Streams::hold ──> waiting ── Round::hand_out ──> handed ── Outbox::poll_next ──> sent
//! ```

use std::collections::HashMap;
use std::sync::{Arc, Weak};

use super::{Outbox, OutboxState, Streams, Topic};
use crate::registry::DatedList;

/// The time between two rounds in ms.
const ROUND_MS: u64 = 2_000;

/// The subscriptions that wait.
#[derive(Default)]
pub(super) struct Rounds {
    waiting: HashMap<Arc<Topic>, Vec<Weak<Outbox>>>,
    next_ms: u64,
}

/// Whether a subscription takes part in a round.
#[derive(Clone, Copy, Default, PartialEq, Eq)]
pub(super) enum Turn {
    #[default]
    None,
    Waiting,
    /// Its list is being printed or was handed out. The value says whether another one has become due since.
    Served(bool),
}

/// The clients that get the next list of one topic.
pub(crate) struct Round {
    pub(crate) topic: Arc<Topic>,
    outboxes: Vec<Arc<Outbox>>,
}

impl Rounds {
    pub(super) fn is_empty(&self) -> bool {
        self.waiting.is_empty()
    }
}

impl Streams {
    /// Lets a subscription whose list is due wait for the next round.
    pub(crate) fn hold(&self, outbox: &Arc<Outbox>, topic: &Arc<Topic>) {
        let mut state = self.state.lock();
        let OutboxState { topics, due, .. } = &mut *outbox.state.lock();
        let Some(of_topic) = topics.get_mut(topic) else { return };
        of_topic.due.take().and_then(|number| due.remove(&number));
        of_topic.turn = Turn::Waiting;
        state.rounds.waiting.entry(topic.clone()).or_default().push(Arc::downgrade(outbox));
    }

    /// Whether a subscription to `topic` waits for a round.
    pub(crate) fn is_held(&self, topic: &Topic) -> bool {
        self.state.lock().rounds.waiting.contains_key(topic)
    }

    /// Begins the rounds that are due at `now_ms`. The caller has to print each list afterwards, and to hand it out.
    pub(crate) fn begin_rounds(&self, now_ms: u64) -> Vec<Round> {
        let rounds = &mut self.state.lock().rounds;
        if rounds.is_empty() || now_ms < rounds.next_ms {
            return Vec::new();
        }
        rounds.next_ms = now_ms + ROUND_MS;
        let begin = |(topic, waiting): (Arc<Topic>, Vec<Weak<Outbox>>)| {
            let outboxes =
                waiting.iter().filter_map(Weak::upgrade).filter(|outbox| outbox.begin_turn(&topic)).collect();
            Round { topic, outboxes }
        };
        rounds.waiting.drain().map(begin).collect()
    }
}

impl Round {
    /// Gives all clients the list. `None` stands for one that can't be printed.
    pub(crate) fn hand_out(self, list: Option<&DatedList>) {
        for outbox in self.outboxes {
            let mut state = outbox.state.lock();
            state.handed.push_back((self.topic.clone(), list.cloned()));
            if let Some(waker) = state.waker.take() {
                waker.wake();
            }
        }
    }
}

impl Outbox {
    /// Returns `false` if the client has ended or repeated its subscription meanwhile.
    fn begin_turn(&self, topic: &Topic) -> bool {
        let mut state = self.state.lock();
        let Some(of_topic) = state.topics.get_mut(topic).filter(|one| one.turn == Turn::Waiting) else { return false };
        of_topic.turn = Turn::Served(false);
        of_topic.receipt.note_building();
        true
    }
}

impl OutboxState {
    /// Returns the next list that a round has handed out.
    pub(super) fn take_handed(&mut self) -> Option<(Arc<Topic>, DatedList)> {
        while let Some((topic, list)) = self.handed.pop_front() {
            let Some(of_topic) = self.topics.get_mut(&topic) else { continue };
            let Turn::Served(is_due_again) = of_topic.turn else { continue };
            of_topic.turn = Turn::None;
            if is_due_again {
                self.make_due(&topic);
            }
            if let Some(list) = list {
                return Some((topic, list));
            }
        }
        None
    }
}
