//! Finds the entries whose text the receiver refuses, so that they hold up no others.
//!
//! A refused message is halved until one subject is left. The entries of a subject stay together, so an end never
//! overtakes its beginning. A notice then counts these entries without naming anything. They are only given up if the
//! receiver takes the notice and refuses them once more, because a receiver that was merely broken doesn't do that.

use std::cmp::Reverse;
use std::collections::{HashMap, HashSet};

use crate::model::journal::{Entry, Subject};
use crate::webhook::Telling;

/// The ids of the entries of one subject.
type Ids = Vec<i64>;

/// The state of the search for a refused text.
#[derive(Default)]
pub(super) enum Sieve {
    #[default]
    Idle,
    /// The text is among these. The next message has the first half of them.
    Among(Vec<Ids>),
    Notice(Ids),
    LastTry(Ids),
}

impl Sieve {
    /// Returns the entries that the next message is limited to.
    pub(super) fn chosen(&self) -> Option<HashSet<i64>> {
        match self {
            Self::Idle => None,
            Self::Among(all) => Some(all.iter().take(all.len().div_ceil(2)).flatten().copied().collect()),
            Self::Notice(ids) | Self::LastTry(ids) => Some(ids.iter().copied().collect()),
        }
    }

    pub(super) fn telling(&self) -> Telling {
        match self {
            Self::Idle => Telling::Whole,
            Self::Among(_) | Self::LastTry(_) => Telling::Unlinked,
            Self::Notice(_) => Telling::Counts,
        }
    }

    /// Notes that the receiver has taken the message. Returns whether its entries are done.
    pub(super) fn taken(&mut self) -> bool {
        *self = match std::mem::take(self) {
            Self::Among(mut all) if all.len() > 1 => Self::Among(all.split_off(all.len().div_ceil(2))),
            Self::Notice(ids) => Self::LastTry(ids),
            Self::Idle | Self::Among(_) | Self::LastTry(_) => Self::Idle,
        };
        !matches!(self, Self::LastTry(_))
    }

    /// Notes that the receiver has refused the message about the entries `sent`. Returns whether they are given up.
    pub(super) fn refused<'e>(&mut self, sent: impl Iterator<Item = &'e Entry>) -> bool {
        match std::mem::take(self) {
            Self::LastTry(_) => return true,
            Self::Notice(_) => return false,
            Self::Idle | Self::Among(_) => {}
        }
        let mut by_subject = HashMap::<&Subject, Ids>::new();
        for entry in sent {
            by_subject.entry(&entry.subject).or_default().push(entry.id);
        }
        // A search delivers all that stands before the first refused text. So urgent and new entries wait for one
        // search, however many old ones are refused.
        let mut all: Vec<_> = by_subject.into_iter().collect();
        all.sort_by_key(|(subject, ids)| (subject.kind.rank(), Reverse(ids.first().copied())));
        let all: Vec<Ids> = all.into_iter().map(|(_, ids)| ids).collect();
        *self = if all.len() > 1 { Self::Among(all) } else { Self::Notice(all.concat()) };
        false
    }
}
