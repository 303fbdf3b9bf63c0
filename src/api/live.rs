//! Holds the settings of the HTTP API that can change without a restart: `nacre.cors.allow-origins`,
//! `nacre.http.allowed-hosts`, `nacre.http.max-body-bytes` and `nacre.cluster.max-body-bytes`. Every request reads
//! them, so reading has to be fast. It usually takes one atomic load.

use std::sync::Arc;
use std::sync::atomic::{AtomicBool, AtomicUsize, Ordering};

use parking_lot::RwLock;

/// The current values of the settings for CORS and for the size of request bodies. They can change without a restart.
pub(crate) struct LiveSettings {
    /// The websites whose pages may call the API (CORS).
    origins: List,
    /// The host names under which browsers may use the node.
    hosts: List,
    max_body_bytes: AtomicUsize,
    max_peer_body_bytes: AtomicUsize,
}

/// A list of names that is empty on most nodes. A request doesn't have to take its lock then.
#[derive(Default)]
struct List {
    has_names: AtomicBool,
    names: RwLock<Arc<[String]>>,
}

impl List {
    fn set(&self, names: Vec<String>) {
        let any = !names.is_empty();
        *self.names.write() = names.into();
        self.has_names.store(any, Ordering::Release);
    }

    #[inline]
    fn get(&self) -> Option<Arc<[String]>> {
        self.has_names.load(Ordering::Acquire).then(|| self.names.read().clone())
    }
}

impl LiveSettings {
    /// Creates the settings. `origins` are the websites whose pages may call the API, and `*` stands for all websites.
    /// The other two values are the maximum sizes of request bodies from clients and from members of the cluster.
    pub(crate) fn new(origins: Vec<String>, max_body_bytes: usize, max_peer_body_bytes: usize) -> Self {
        Self {
            origins: List { has_names: AtomicBool::new(!origins.is_empty()), names: RwLock::new(origins.into()) },
            hosts: List::default(),
            max_body_bytes: AtomicUsize::new(max_body_bytes),
            max_peer_body_bytes: AtomicUsize::new(max_peer_body_bytes),
        }
    }

    /// Replaces the list of websites that may call the API, and the maximum sizes of request bodies. The new values
    /// apply to all requests that arrive from now on.
    pub(crate) fn set(&self, origins: Vec<String>, max_body_bytes: usize, max_peer_body_bytes: usize) {
        self.origins.set(origins);
        self.max_body_bytes.store(max_body_bytes, Ordering::Relaxed);
        self.max_peer_body_bytes.store(max_peer_body_bytes, Ordering::Relaxed);
    }

    /// Returns the origins of the websites whose pages may call the API.
    pub(crate) fn origins(&self) -> Origins {
        Origins(self.origins.get())
    }

    pub(crate) fn set_hosts(&self, hosts: Vec<String>) {
        self.hosts.set(hosts);
    }

    /// Whether the operator has listed host names.
    #[inline]
    pub(crate) fn has_hosts(&self) -> bool {
        self.hosts.has_names.load(Ordering::Acquire)
    }

    /// Returns the patterns of these names.
    pub(crate) fn hosts(&self) -> Arc<[String]> {
        self.hosts.names.read().clone()
    }

    /// Returns the maximum size of a request body from a client, in bytes.
    pub(crate) fn max_body_bytes(&self) -> usize {
        self.max_body_bytes.load(Ordering::Relaxed)
    }

    /// Returns the maximum size of a request body from a member of the cluster, in bytes.
    pub(crate) fn max_peer_body_bytes(&self) -> usize {
        self.max_peer_body_bytes.load(Ordering::Relaxed)
    }
}

/// The websites whose pages may call the API. `None` stands for an empty list.
pub(crate) struct Origins(Option<Arc<[String]>>);

impl std::ops::Deref for Origins {
    type Target = [String];

    fn deref(&self) -> &[String] {
        self.0.as_deref().unwrap_or_default()
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_latest_settings_count() {
        let live = LiveSettings::new(Vec::new(), 1, 10);
        assert_eq!((live.origins().len(), live.max_body_bytes(), live.max_peer_body_bytes()), (0, 1, 10));
        live.set(vec!["*".into()], 2, 20);
        assert_eq!((&*live.origins(), live.max_body_bytes()), (&["*".to_owned()][..], 2));
        assert_eq!(live.max_peer_body_bytes(), 20);
        live.set(Vec::new(), 3, 30);
        assert!(live.origins().is_empty());
    }
}
