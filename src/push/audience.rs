//! Remembers which addresses have listened to the configurations that have changed lately.
//!
//! A process that a publication kills takes its listener with it, so the listeners can't tell this afterwards.
//!
//! Applications on one machine share an address. A connection that has survived the death of a process belongs to another
//! one, so a key whose listeners there have all survived is that of a neighbour.

use std::collections::{HashMap, HashSet, VecDeque};
use std::net::IpAddr;
use std::time::{Duration, Instant};

use crate::model::configuration::Key;

/// A generation has at most this many changed keys, and as many addresses.
const MAX_LEN: usize = 7_000;
/// The latest this many keys of an address are kept.
const MAX_KEYS_OF_ADDRESS: usize = 32;

/// A changed key that a client at some address has listened to, and when such a client has last stopped doing so.
pub(super) type Attended = (Key, Option<Instant>);

/// The ends of the processes at one address, each as the time that has passed since.
pub(crate) struct Deaths {
    pub(crate) ages: Vec<Duration>,
    /// A change can only have caused a death within this time, so a listener that has left earlier doesn't count.
    pub(crate) span: Duration,
}

/// When a listener was opened, and when its client has last sent a message. A long poll never has the latter.
#[derive(Clone, Copy)]
pub(super) struct Presence {
    pub(super) opened: Instant,
    pub(super) heard: Option<Instant>,
}

impl Deaths {
    /// Whether a listener that has `left` may have been one of the dead.
    pub(super) fn may_include(&self, left: Instant) -> bool {
        self.ages.iter().any(|age| left.elapsed() <= *age + self.span)
    }

    /// Whether some `listeners` were there before the latest death, and all of these have survived one.
    pub(super) fn have_spared(&self, listeners: impl Iterator<Item = Presence>) -> bool {
        let ages_in = |one: Presence| self.ages.iter().filter(move |age| one.opened.elapsed() > **age);
        let has_survived = |one: Presence| ages_in(one).any(|age| one.heard.is_some_and(|at| at.elapsed() < *age));
        let mut earlier = listeners.filter(|one| ages_in(*one).next().is_some()).peekable();
        earlier.peek().is_some() && earlier.all(has_survived)
    }
}

/// Each array has the present generation and the previous one, which goes when the present one is full.
#[derive(Default)]
pub(super) struct Audience {
    changed: [HashSet<Key>; 2],
    keys_at: [HashMap<IpAddr, VecDeque<Attended>>; 2],
}

impl Audience {
    pub(super) fn note_change(&mut self, key: &Key) {
        self.changed[0].insert(key.clone());
        if self.changed[0].len() >= MAX_LEN {
            self.age();
        }
    }

    /// Forgets the changes from before the previous call, so that they displace no later ones.
    pub(super) fn age(&mut self) {
        let [present, previous] = &mut self.changed;
        *previous = std::mem::take(present);
    }

    /// Notes a listener with these `addresses`, and whether it `has_left`, if `key` has changed lately.
    pub(super) fn note_listener(&mut self, key: &Key, addresses: [IpAddr; 2], has_left: bool) {
        if !self.changed.iter().any(|keys| keys.contains(key)) {
            return;
        }
        let [present, previous] = &mut self.keys_at;
        if present.len() >= MAX_LEN {
            *previous = std::mem::take(present);
        }
        for address in addresses {
            let keys = present.entry(address).or_default();
            let known = keys.iter().position(|(known, _)| known == key).and_then(|index| keys.remove(index));
            let left = if has_left { Some(Instant::now()) } else { known.and_then(|(_, left)| left) };
            keys.truncate(MAX_KEYS_OF_ADDRESS - 1);
            keys.push_front((key.clone(), left));
        }
    }

    pub(super) fn keys_at(&self, address: IpAddr) -> Vec<Attended> {
        self.keys_at.iter().filter_map(|all| all.get(&address)).flatten().cloned().collect()
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn listeners_are_spared_if_each_that_saw_a_death_was_heard_after_one() {
        // All numbers are seconds before now. A listener has the times of its beginning and of its latest message.
        for (deaths, listeners, expected) in [
            (&[5][..], &[(9, Some(1))][..], true),
            (&[5], &[(9, Some(7))], false),
            (&[5], &[(9, None)], false),
            (&[5], &[(9, Some(1)), (9, Some(7))], false),
            (&[5], &[(9, Some(1)), (2, None)], true),
            (&[5], &[(2, Some(1))], false),
            (&[5], &[], false),
            (&[], &[(9, Some(1))], false),
            (&[6, 1], &[(9, Some(3))], true),
            (&[6, 1], &[(9, Some(3)), (4, Some(3))], false),
        ] {
            let ago = |seconds| Instant::now() - Duration::from_secs(seconds);
            let all = listeners.iter().map(|(opened, heard)| Presence { opened: ago(*opened), heard: heard.map(ago) });
            let ages = deaths.iter().copied().map(Duration::from_secs).collect();
            assert_eq!(Deaths { ages, span: Duration::ZERO }.have_spared(all), expected, "{deaths:?} {listeners:?}");
        }
    }
}
