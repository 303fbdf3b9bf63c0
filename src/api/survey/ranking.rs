//! Finds the connections that have a row near the top of a machine's page, so that the others need not be described.

use std::cell::RefCell;
use std::collections::BTreeSet;
use std::hash::BuildHasher;
use std::net::SocketAddr;

use foldhash::HashMap;
use foldhash::quality::RandomState;

use super::users::{Glance, Test, Used};

/// A use, with the application, the library and the source of its connection. The page has its rows in this order.
type Row = (Used, String, String, SocketAddr);

pub(super) struct Ranking {
    limit: usize,
    first: BTreeSet<Row>,
    /// The number of different uses of each connection.
    counts: HashMap<SocketAddr, usize>,
    hasher: RandomState,
}

impl Ranking {
    pub(super) fn new(limit: usize) -> Self {
        Self { limit, first: BTreeSet::new(), counts: HashMap::default(), hasher: RandomState::default() }
    }

    /// Takes in those uses of a connection that are shown. Returns whether it has any.
    pub(super) fn add(&mut self, glance: &Glance<'_>, source: SocketAddr, is_shown: Test<'_>) -> bool {
        // A client may subscribe to a service several times. Equal hashes tell that without a copy of the names.
        let found = RefCell::new((&mut self.first, Vec::new()));
        (glance.uses_any)(&|used| {
            if is_shown(used) {
                let (first, hashes) = &mut *found.borrow_mut();
                hashes.push(self.hasher.hash_one(used));
                let row = (used, glance.app, glance.agent, source);
                let precedes = |(used, app, agent, source): &Row| row < (used.as_use(), app, agent, *source);
                if first.len() < self.limit || first.last().is_some_and(precedes) {
                    first.insert((used.to_used(), glance.app.into(), glance.agent.into(), source));
                }
                if first.len() > self.limit {
                    first.pop_last();
                }
            }
            false
        });
        let (_, mut hashes) = found.into_inner();
        hashes.sort_unstable();
        hashes.dedup();
        if !hashes.is_empty() {
            self.counts.insert(source, hashes.len());
        }
        !hashes.is_empty()
    }

    /// Returns the connections without a row among the first, each with the number of its rows.
    pub(super) fn into_rest(mut self) -> HashMap<SocketAddr, usize> {
        for (.., source) in &self.first {
            self.counts.remove(source);
        }
        self.counts
    }
}
