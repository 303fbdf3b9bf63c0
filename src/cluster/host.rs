//! Finds the IP addresses of a member that is listed by its host name.
//!
//! A member list may contain names, such as `nacre-1.nacre:8848` in a Kubernetes StatefulSet. The pods of a StatefulSet
//! get another IP address whenever they are created again. A node needs the current address to connect to the member,
//! and to recognise connections that come from the member.
//!
//! A node looks a name up before each new connection to the member, and when a request from an unknown address claims
//! to come from the member. A new address is therefore found as soon as one of the two nodes connects to the other.
//! There is at most one lookup of each name per second. Neither an unreachable member nor an attacker with false claims
//! can flood the DNS server. When a lookup fails, the last known addresses stay valid.

use std::net::{IpAddr, SocketAddr};
use std::sync::Arc;
use std::time::Duration;

use tokio::net::lookup_host;
use tokio::sync::watch;
use tokio::time::{Instant, timeout};

use crate::os::task::erased;

/// The shortest time between two DNS lookups of the same host name.
const FRESH: Duration = Duration::from_secs(1);
/// How long a caller waits for a lookup before it continues with the last known addresses. This must be well below 500
/// ms, because opening a connection for Raft messages may take at most 500 ms in total.
const PATIENCE: Duration = Duration::from_millis(250);

/// The host of a member: a name, or an IP address, which needs no lookup.
pub(crate) struct Host {
    name: Box<str>,
    is_name: bool,
    state: watch::Sender<State>,
}

#[derive(Default)]
struct State {
    /// The IP addresses of the member, sorted. For a host name, they come from the last successful DNS lookup. IPv4
    /// addresses that are mapped to IPv6 are stored as plain IPv4 addresses.
    addresses: Vec<IpAddr>,
    /// The time at which the last DNS lookup began.
    began: Option<Instant>,
    /// True while a DNS lookup is running.
    is_running: bool,
}

impl Host {
    /// Creates a host from a name or an IP address. An IPv6 address may stand in brackets.
    pub(crate) fn new(host: &str) -> Arc<Self> {
        let bare = host.trim_matches(['[', ']']);
        let addresses: Vec<IpAddr> = bare.parse().into_iter().map(|ip: IpAddr| ip.to_canonical()).collect();
        let is_name = addresses.is_empty();
        let state = State { addresses, began: None, is_running: false };
        Arc::new(Self { name: bare.into(), is_name, state: watch::Sender::new(state) })
    }

    /// Returns true if `ip` is a known IP address of the member. This never starts a DNS lookup.
    pub(crate) fn is_at(&self, ip: IpAddr) -> bool {
        self.state.borrow().addresses.contains(&ip.to_canonical())
    }

    /// Starts a DNS lookup of the member's host name in the background. Does nothing if the last lookup began less than
    /// a second ago.
    pub(crate) fn begin_look_up(self: &Arc<Self>) {
        if !self.is_name {
            return;
        }
        let is_due = self.state.send_if_modified(|state| {
            let is_due = !state.is_running && state.began.is_none_or(|began| began.elapsed() >= FRESH);
            if is_due {
                (state.is_running, state.began) = (true, Some(Instant::now()));
            }
            is_due
        });
        if is_due {
            // The lookup runs in a task of its own, so that it completes even if the caller is cancelled.
            let host = self.clone();
            tokio::spawn(erased(async move { host.resolve().await }));
        }
    }

    /// Looks up the IP addresses of the member's host name, and waits up to `PATIENCE` for the result. If the result
    /// comes later, the next caller gets it.
    pub(crate) async fn look_up(self: &Arc<Self>) {
        self.begin_look_up();
        let mut state = self.state.subscribe();
        let _ = timeout(PATIENCE, state.wait_for(|state| !state.is_running)).await;
    }

    async fn resolve(&self) {
        let answer = lookup_host((&*self.name, 0)).await;
        let mut found: Vec<IpAddr> = Vec::new();
        match answer {
            Ok(answer) => found.extend(answer.map(|address| address.ip().to_canonical())),
            Err(error) => tracing::debug!(host = &*self.name, %error, "can't look up the host name of a member"),
        }
        found.sort_unstable();
        found.dedup();
        self.state.send_modify(|state| {
            state.is_running = false;
            if found.is_empty() || found == state.addresses {
                return;
            }
            if !state.addresses.is_empty() {
                tracing::info!(host = &*self.name, before = ?state.addresses, now = ?found, "a member has a new IP address");
            }
            state.addresses = found;
        });
    }

    /// Looks up the member's host name in the DNS. Returns the IP addresses together with `port`.
    pub(super) async fn socket_addresses(self: &Arc<Self>, port: u16) -> Vec<SocketAddr> {
        self.look_up().await;
        let mut state = self.state.subscribe();
        // If no address is known yet, wait until the running lookup ends. This can't take forever, because the caller
        // has a timeout for the whole connection.
        let state = state.wait_for(|state| !state.addresses.is_empty() || !state.is_running).await;
        state.map(|state| state.addresses.iter().map(|ip| SocketAddr::new(*ip, port)).collect()).unwrap_or_default()
    }

    /// Sets the IP address of the member, as if a DNS lookup had returned it.
    #[cfg(test)]
    pub(super) fn move_to(&self, ip: IpAddr) {
        self.state.send_modify(|state| state.addresses = vec![ip]);
    }

    /// Waits until a lookup shows that the host no longer has the address `ip`.
    pub(super) async fn has_left(&self, ip: IpAddr) {
        if self.is_name {
            let mut state = self.state.subscribe();
            // `wait_for` can't fail here. It only fails after `self.state` has been dropped.
            let _ = state.wait_for(|state| !state.addresses.contains(&ip.to_canonical())).await;
        } else {
            std::future::pending().await
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[tokio::test]
    async fn a_name_is_looked_up_when_it_is_needed_and_an_address_never() {
        let localhost = Host::new("localhost");
        let ip: IpAddr = [127, 0, 0, 1].into();
        assert!(!localhost.is_at(ip));
        assert!(localhost.socket_addresses(7).await.contains(&SocketAddr::new(ip, 7)));
        assert!(localhost.is_at(ip) && localhost.is_at("::ffff:127.0.0.1".parse().unwrap()));
        for (host, ip) in [("10.0.0.1", "10.0.0.1"), ("[2001:db8::1]", "2001:db8::1"), ("2001:DB8::1", "2001:db8::1")] {
            let host = Host::new(host);
            assert_eq!(host.socket_addresses(7).await, [SocketAddr::new(ip.parse().unwrap(), 7)]);
            assert!(host.state.borrow().began.is_none());
        }
    }

    #[tokio::test]
    async fn nobody_has_a_name_looked_up_more_than_once_a_second() {
        let host = Host::new("localhost");
        host.look_up().await;
        let first = host.state.borrow().began;
        for _ in 0..100 {
            host.look_up().await;
        }
        assert_eq!(host.state.borrow().began, first);
        // While a lookup is running, no second one starts.
        let long_ago = first.and_then(|first| first.checked_sub(FRESH));
        host.state.send_modify(|state| (state.is_running, state.began) = (true, long_ago));
        host.look_up().await;
        assert_eq!(host.state.borrow().began, long_ago);
        host.state.send_modify(|state| state.is_running = false);
        host.look_up().await;
        assert!(host.state.borrow().began > first);
    }

    #[tokio::test]
    async fn the_last_addresses_stay_when_a_name_is_not_found() {
        // The resolver refuses a name with two dots in a row without asking a name server.
        let host = Host::new("nowhere..invalid");
        let ip: IpAddr = [10, 0, 0, 3].into();
        host.move_to(ip);
        host.look_up().await;
        assert!(host.is_at(ip));
        let leaving = tokio::spawn({
            let host = host.clone();
            async move { host.has_left(ip).await }
        });
        host.move_to([10, 0, 0, 4].into());
        leaving.await.unwrap();
    }
}
