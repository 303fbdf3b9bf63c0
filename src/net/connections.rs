//! Keeps the open connections of a server, and limits their number. No client may shut out the others by taking all
//! places.
//!
//! When the places run out, **the address that has most of them has to give some back**. The server closes connections
//! of that address. On the port for HTTP, it begins with those that have been idle for longest, and on the port for
//! gRPC with the newest ones. It never interrupts an HTTP request that is being answered. A single address, such as
//! that of a proxy, may use everything as long as nobody else needs it.

use std::cmp::Reverse;
use std::collections::HashMap;
use std::net::{IpAddr, Ipv6Addr};
use std::sync::atomic::{AtomicU64, Ordering};
use std::sync::{Arc, OnceLock};

use parking_lot::Mutex;

use super::budget::Budget;
use super::conn::{Conn, Order, Phase};
use super::faulty::Exposure;
use super::proxy::Proxies;
use super::server::Limits;

/// When the server is full, it closes 1/64 of all connections at once. If it closed only a single one, it would have to
/// repeat the slow search for connections to close for every new client.
const SHARE_TO_FREE: usize = 64;

/// The open connections of one server.
#[derive(Debug)]
pub(crate) struct Connections {
    /// The time in milliseconds since the server started. The server advances this clock every `reap_every_ms`.
    clock_ms: AtomicU64,
    /// All open connections. The key is the number of the connection.
    open: Mutex<HashMap<u64, Arc<Conn>>>,
    /// The number of connections since the start. It is also the number that the next connection gets.
    accepted: AtomicU64,
    pub(super) budget: Arc<Budget>,
    pub(super) proxies: Arc<Proxies>,
    /// This stays empty unless a test owns the node.
    pub(super) exposure: OnceLock<Exposure>,
}

impl Connections {
    pub(crate) fn new(budget: Arc<Budget>) -> Self {
        let (clock_ms, open, accepted, proxies, exposure) = Default::default();
        Self { clock_ms, open, accepted, budget, proxies, exposure }
    }

    /// Creates the connections of another port of the same node.
    pub(super) fn beside(other: &Self) -> Self {
        Self { proxies: Arc::clone(&other.proxies), ..Self::new(Arc::clone(&other.budget)) }
    }

    pub(crate) fn now_ms(&self) -> u64 {
        self.clock_ms.load(Ordering::Relaxed)
    }

    pub(crate) fn advance(&self, now_ms: u64) {
        self.clock_ms.store(now_ms, Ordering::Relaxed);
    }

    /// Adds a connection. Returns the number of the connection, which `remove` needs.
    pub(crate) fn add(&self, conn: Arc<Conn>) -> u64 {
        let number = self.accepted.fetch_add(1, Ordering::Relaxed);
        self.open.lock().insert(number, conn);
        number
    }

    pub(crate) fn remove(&self, number: u64) {
        self.open.lock().remove(&number);
    }

    /// Returns the number of open connections, and the number of all connections since the start.
    pub(crate) fn count(&self) -> (usize, u64) {
        (self.open.lock().len(), self.accepted.load(Ordering::Relaxed))
    }

    /// Returns the number of connections that are in one of the phases for which `is_meant` returns true.
    pub(crate) fn count_in(&self, is_meant: impl Fn(Phase) -> bool) -> usize {
        self.open.lock().values().filter(|conn| is_meant(conn.phase())).count()
    }

    /// Gives the instruction `order`, such as to close, to all connections for which `is_meant` returns true. Returns
    /// the number of these connections.
    pub(crate) fn order(&self, order: Order, is_meant: impl Fn(&Conn) -> bool) -> usize {
        let open = self.open.lock();
        open.values().filter(|conn| is_meant(conn)).map(|conn| conn.give(order)).count()
    }

    /// Closes all connections that exceed one of the time limits in `limits`, such as the time to send the headers of a
    /// request. Returns the number of these connections.
    pub(crate) fn cut_overdue(&self, now_ms: u64, limits: &Limits) -> usize {
        self.order(Order::Cut, |conn| {
            let is_overdue = conn.order() != Order::Cut && conn.is_overdue(now_ms, limits);
            if is_overdue {
                tracing::debug!(peer = %conn.peer(), phase = ?conn.phase(), "a connection is over its time limit");
            }
            is_overdue
        })
    }

    /// Closes some connections, because the server is full and a new client at the address `newcomer` wants to connect.
    /// Returns whether it has found any.
    pub(crate) fn free_places(&self, newcomer: IpAddr) -> bool {
        let open = self.open.lock();
        give_way(&open, open.len().div_ceil(SHARE_TO_FREE), newcomer)
    }
}

/// Closes some connections of `ports` that share their places. The port at which one address has most goes first.
pub(super) fn free_shared_places(ports: &[Arc<Connections>], newcomer: IpAddr) {
    let mut ports: Vec<_> = ports.iter().collect();
    ports.sort_by_cached_key(|port| Reverse(totals(&port.open.lock()).into_values().max()));
    for port in ports {
        if port.free_places(newcomer) {
            break;
        }
    }
}

/// Counts the connections of each address.
fn totals(open: &HashMap<u64, Arc<Conn>>) -> HashMap<IpAddr, usize> {
    let mut totals = HashMap::new();
    for conn in open.values().filter(|conn| conn.order() != Order::Cut) {
        *totals.entry(network_of(conn.peer().ip())).or_default() += 1;
    }
    totals
}

/// Closes `needed` connections to make room for the client `newcomer`.
///
/// The address with most connections loses them first, even if it is `newcomer` itself. Addresses that have fewer than
/// `newcomer` lose none.
fn give_way(open: &HashMap<u64, Arc<Conn>>, needed: usize, newcomer: IpAddr) -> bool {
    let totals = totals(open);
    let total = |ip: IpAddr| totals.get(&network_of(ip)).copied().unwrap_or_default();
    let can_end = |conn: &&Arc<Conn>| conn.order() == Order::Serve && conn.phase() != Phase::Serving;
    let mut candidates: Vec<&Arc<Conn>> = open.values().filter(can_end).collect();
    candidates.retain(|conn| total(conn.peer().ip()) >= total(newcomer));
    candidates.sort_by_cached_key(|conn| (Reverse(total(conn.peer().ip())), closing_order(conn)));
    for conn in candidates.iter().take(needed) {
        // The client of an idle connection may be sending a request at this moment. `Drain` still answers such a
        // request, and then closes the connection.
        conn.give(if conn.phase() == Phase::Idle { Order::Drain } else { Order::Cut });
    }
    !candidates.is_empty()
}

/// Returns a key for sorting the connections of one address. The connection with the lowest key is closed first.
fn closing_order(conn: &Conn) -> (u8, u64) {
    let began_ms = conn.phase_began_ms();
    match conn.phase() {
        Phase::Idle => (0, began_ms),
        // Close the newest connections first. A faulty client may open more and more connections. Other clients at the
        // same address, which have been connected for longer, then keep theirs.
        Phase::Lasting => (2, u64::MAX - began_ms),
        _ => (1, began_ms),
    }
}

/// Returns the address under which the connections of a client are counted together. For IPv6 this is the /64 network,
/// because a single client usually has a whole /64 network.
pub(crate) fn network_of(ip: IpAddr) -> IpAddr {
    match ip.to_canonical() {
        IpAddr::V6(ip) => Ipv6Addr::from_bits(ip.to_bits() & !u128::from(u64::MAX)).into(),
        ip => ip,
    }
}
