//! Limits the memory that requests and answers take on their way through the node. All ports share one [`Budget`].
//!
//! Code that keeps such memory while it waits also keeps a [`Charge`] for it. There are three kinds:
//!
//! - Bytes that have arrived belong to their connection.
//! - An answer belongs to all connections that are sending it, and counts once. Many clients get the same list.
//! - Decoded data may outlive their connection in the queue of the committer. So they are [reserved](Budget::reserve)
//!   before they are decoded, and a request waits until there is room.
//!
//! When the budget is exceeded, connections are closed in the order of their *burden*: their bytes, multiplied by the
//! time for which they have kept them. The address with the greatest burden comes first. A client that sends and reads
//! promptly has next to no burden, so it keeps its connection even if it shares its address with an offender.

use std::cmp::Reverse;
use std::collections::HashMap;
use std::net::IpAddr;
use std::sync::{Arc, Weak};

use bytes::Bytes;
use parking_lot::Mutex;
use tokio::sync::{OwnedSemaphorePermit, Semaphore};
use tokio::time::Instant;

use super::conn::{Conn, Order};
use super::connections::network_of;

/// Reservations take at most the budget divided by this number.
const SHARE_TO_RESERVE: usize = 4;
/// Memory is short when the budget divided by this number is in use.
const SHARE_WHEN_SHORT: usize = 3;
/// Closing connections leaves 1/64 of the budget free, so that the next request needn't repeat the search.
const SHARE_TO_FREE: usize = 64;

/// The memory of a node for requests and answers.
#[derive(Debug)]
pub(crate) struct Budget {
    max_bytes: usize,
    ledger: Mutex<Ledger>,
    /// Has one permit for each byte that can still be reserved.
    reservable: Arc<Semaphore>,
}

#[derive(Debug, Default)]
struct Ledger {
    next_number: u64,
    /// One claim for each [`Charge`], by its number.
    claims: foldhash::HashMap<u64, Claim>,
    usage: Usage,
}

#[derive(Debug, Clone)]
struct Claim {
    /// The connection whose end frees the memory. A reservation has none.
    conn: Weak<Conn>,
    bytes: usize,
    /// Where an answer lies in memory. Claims with the same place and size are about the same bytes.
    place: Option<usize>,
    since: Instant,
}

/// The sum of some claims, in which shared bytes count once.
#[derive(Debug, Default)]
struct Usage {
    bytes: usize,
    /// The number of claims to each answer, by its place and size.
    readers: foldhash::HashMap<(usize, usize), usize>,
}

impl Usage {
    fn add(&mut self, claim: &Claim) {
        if let Some(place) = claim.place {
            *self.readers.entry((place, claim.bytes)).or_default() += 1;
        }
        if self.readers_of(claim) == 1 {
            self.bytes += claim.bytes;
        }
    }

    fn remove(&mut self, claim: &Claim) {
        let others = self.readers_of(claim) - 1;
        if others == 0 {
            self.bytes -= claim.bytes;
        }
        let Some(place) = claim.place else { return };
        match others {
            0 => self.readers.remove(&(place, claim.bytes)),
            _ => self.readers.insert((place, claim.bytes), others),
        };
    }

    fn readers_of(&self, claim: &Claim) -> usize {
        claim.place.and_then(|place| self.readers.get(&(place, claim.bytes))).copied().unwrap_or(1)
    }
}

impl Budget {
    pub(crate) fn new(max_bytes: usize) -> Arc<Self> {
        let reservable = Arc::new(Semaphore::new(max_reserved(max_bytes) as usize));
        Arc::new(Self { max_bytes, ledger: Mutex::default(), reservable })
    }

    /// Returns how many bytes are in use.
    pub(crate) fn taken(&self) -> usize {
        self.ledger.lock().usage.bytes
    }

    /// Whether so much is in use that answers which can wait should do so.
    pub(crate) fn is_short(&self) -> bool {
        self.taken() > self.max_bytes / SHARE_WHEN_SHORT
    }

    /// Counts memory that only `conn` keeps.
    pub(super) fn charge(self: &Arc<Self>, conn: Weak<Conn>, bytes: usize) -> Charge {
        self.claim(Claim { conn, bytes, place: None, since: Instant::now() })
    }

    /// Counts the answer that lies at `place` in memory, which other connections may be sending too.
    pub(super) fn share(self: &Arc<Self>, conn: Weak<Conn>, place: usize, bytes: usize) -> Charge {
        // A single answer always fits, because a peer needs the snapshot of the registry however large it is.
        let bytes = bytes.min(self.max_bytes - self.max_bytes / 3);
        self.claim(Claim { conn, bytes, place: Some(place), since: Instant::now() })
    }

    /// Waits until there is room for decoded data of this size, and counts them. Callers are served in order.
    pub(crate) async fn reserve(self: &Arc<Self>, bytes: usize) -> Charge {
        let permits = u32::try_from(bytes).unwrap_or(u32::MAX).min(max_reserved(self.max_bytes));
        // Nobody closes the semaphore, so this doesn't fail.
        let room = Arc::clone(&self.reservable).acquire_many_owned(permits).await.ok();
        let mut charge = self.charge(Weak::new(), bytes);
        charge._room = room;
        charge
    }

    fn claim(self: &Arc<Self>, claim: Claim) -> Charge {
        let number = self.update(|ledger| {
            ledger.next_number += 1;
            ledger.usage.add(&claim);
            ledger.claims.insert(ledger.next_number, claim);
            ledger.next_number
        });
        Charge { budget: Arc::clone(self), number, _room: None }
    }

    /// Changes the ledger, and closes connections if the budget is exceeded then.
    fn update<T>(&self, change: impl FnOnce(&mut Ledger) -> T) -> T {
        let mut ledger = self.ledger.lock();
        let result = change(&mut ledger);
        if ledger.usage.bytes > self.max_bytes {
            let claims = ledger.claims.values().cloned().collect();
            // The search may drop the last reference to a connection, whose charge then needs the lock.
            drop(ledger);
            make_room(claims, self.max_bytes - self.max_bytes / SHARE_TO_FREE);
        }
        result
    }
}

fn max_reserved(max_bytes: usize) -> u32 {
    u32::try_from((max_bytes / SHARE_TO_RESERVE).min(Semaphore::MAX_PERMITS)).unwrap_or(u32::MAX)
}

/// Closes connections until the remaining claims take at most `goal_bytes`.
fn make_room(claims: Vec<Claim>, goal_bytes: usize) {
    let mut usage = Usage::default();
    let mut by_conn: HashMap<*const Conn, (Arc<Conn>, Vec<Claim>)> = HashMap::new();
    for claim in claims {
        match claim.conn.upgrade() {
            // This memory is about to be freed.
            Some(conn) if conn.order() == Order::Cut => {}
            Some(conn) => {
                usage.add(&claim);
                by_conn.entry(Arc::as_ptr(&conn)).or_insert((conn, Vec::new())).1.push(claim);
            }
            None => usage.add(&claim),
        }
    }
    let now = Instant::now();
    let burden_of = |claim: &Claim| {
        (claim.bytes / usage.readers_of(claim)) as u128 * (now.duration_since(claim.since).as_millis() + 1)
    };
    let mut of_address: HashMap<IpAddr, u128> = HashMap::new();
    let mut candidates = Vec::new();
    for (conn, claims) in by_conn.into_values() {
        let (address, burden) = (network_of(conn.peer().ip()), claims.iter().map(burden_of).sum::<u128>());
        *of_address.entry(address).or_default() += burden;
        candidates.push((address, burden, conn, claims));
    }
    candidates.sort_by_cached_key(|(address, burden, ..)| Reverse((of_address.get(address).copied(), *burden)));
    for (_, _, conn, claims) in candidates {
        if usage.bytes <= goal_bytes {
            break;
        }
        claims.iter().for_each(|claim| usage.remove(claim));
        let bytes: usize = claims.iter().map(|claim| claim.bytes).sum();
        tracing::warn!(peer = %conn.peer(), bytes, "requests and answers take too much memory; a connection is closed");
        conn.close();
    }
}

/// Memory that counts against a [`Budget`] until this value is dropped.
#[derive(Debug)]
pub(crate) struct Charge {
    budget: Arc<Budget>,
    number: u64,
    _room: Option<OwnedSemaphorePermit>,
}

impl Charge {
    /// Changes the size of the memory. `size` gets the old size and returns the new one.
    pub(crate) fn resize(&self, size: impl FnOnce(usize) -> usize) {
        self.budget.update(|ledger| {
            if let Some(claim) = ledger.claims.get_mut(&self.number) {
                ledger.usage.remove(claim);
                claim.bytes = size(claim.bytes);
                ledger.usage.add(claim);
            }
        });
    }

    /// Returns the same bytes without copying them. They keep this charge until the last part of them is dropped.
    pub(crate) fn attach(self, bytes: Bytes) -> Bytes {
        Bytes::from_owner(Charged { bytes, _charge: self })
    }
}

impl Drop for Charge {
    fn drop(&mut self) {
        let mut ledger = self.budget.ledger.lock();
        if let Some(claim) = ledger.claims.remove(&self.number) {
            ledger.usage.remove(&claim);
        }
    }
}

struct Charged {
    bytes: Bytes,
    _charge: Charge,
}

impl AsRef<[u8]> for Charged {
    fn as_ref(&self) -> &[u8] {
        &self.bytes
    }
}

/// Appends a piece of a request that has at most `max_bytes`, and returns by how much the memory has grown. The memory
/// follows what has arrived, because announcing a length costs a client nothing.
pub(crate) fn append(buffer: &mut Vec<u8>, piece: &[u8], max_bytes: usize) -> usize {
    let (before, needed) = (buffer.capacity(), buffer.len() + piece.len());
    if needed > before {
        buffer.reserve_exact(before.saturating_mul(4).min(max_bytes).max(needed) - buffer.len());
    }
    buffer.extend_from_slice(piece);
    buffer.capacity() - before
}

#[cfg(test)]
mod tests {
    use std::time::Duration;

    use tokio::time::{advance, timeout};

    use super::*;
    use crate::net::connections::Connections;

    /// Returns connections of one address, each to a port of its own.
    fn conns<const N: usize>(budget: &Arc<Budget>) -> [Arc<Conn>; N] {
        [(); N].map(|()| Conn::new(([127, 0, 0, 1], 1).into(), Arc::new(Connections::new(Arc::clone(budget)))))
    }

    #[test]
    fn an_answer_counts_once_until_its_last_reader_is_done() {
        let (budget, list) = (Budget::new(1000), Bytes::from(vec![0; 600]));
        let conns = conns::<2>(&budget);
        let [first, second] = conns.each_ref().map(|conn| conn.sending(list.clone()));
        drop(first);
        assert_eq!((budget.taken(), conns.map(|conn| conn.is_ending())), (600, [false, false]));
        drop(second);
        assert_eq!(budget.taken(), 0);
    }

    #[tokio::test(start_paused = true)]
    async fn a_stalled_connection_gives_way_to_a_larger_prompt_one() {
        let budget = Budget::new(1000);
        let [stalled, small, prompt] = conns(&budget);
        let _old = (stalled.charge(400), small.charge(10));
        advance(Duration::from_secs(1)).await;
        let _new = (prompt.charge(600), prompt.charge(100));
        assert_eq!([stalled, small, prompt].map(|conn| conn.is_ending()), [true, false, false]);
    }

    #[tokio::test(start_paused = true)]
    async fn a_reservation_waits_for_room() {
        let budget = Budget::new(1000);
        let first = budget.reserve(200).await;
        assert!(timeout(Duration::from_secs(1), budget.reserve(200)).await.is_err());
        drop(first);
        let _above_the_share = budget.reserve(400).await;
        assert_eq!(budget.taken(), 400);
    }
}
