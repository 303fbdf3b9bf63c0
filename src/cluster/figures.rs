//! Counts the requests to other members for the metrics page.

use std::sync::atomic::{AtomicU64, Ordering::Relaxed};

use super::message::{Request, Sync};

/// The names of the kinds of requests. [`kind`] returns an index into this list.
const KINDS: [&str; 9] = ["report", "own", "leave", "change", "compare", "open", "repair", "nacos", "forward"];

/// The index in [`KINDS`] for client requests that this node forwards to another member.
pub(super) const FORWARD: usize = KINDS.len() - 1;

/// Returns the index of a request in [`KINDS`].
pub(super) fn kind(request: &Request) -> usize {
    match request {
        Request::Report(_) => 0,
        Request::Own => 1,
        Request::Leave(_) => 2,
        Request::Sync(Sync::Change(_) | Sync::Holds { .. } | Sync::Copy(_)) => 3,
        Request::Sync(Sync::Compare { .. }) => 4,
        Request::Sync(Sync::Open { .. }) => 5,
        Request::Sync(Sync::Repair(_)) => 6,
        Request::Nacos(_) => 7,
    }
}

/// Counts the requests to other members since the start of this node, separately for each kind.
#[derive(Debug, Default)]
pub(crate) struct Figures([Counts; KINDS.len()]);

#[derive(Debug, Default)]
struct Counts {
    calls: AtomicU64,
    failures: AtomicU64,
    sent_bytes: AtomicU64,
    received_bytes: AtomicU64,
}

/// The counters of one kind of requests.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) struct Calls {
    /// The kind of request, such as `report`.
    pub kind: &'static str,
    /// Number of requests that have ended.
    pub calls: u64,
    /// Number of requests that ended without an answer.
    pub failures: u64,
    /// Size of all request bodies in bytes.
    pub sent_bytes: u64,
    /// Size of all answer bodies in bytes.
    pub received_bytes: u64,
}

impl Figures {
    /// Counts a request that has ended. `received_bytes` is `None` if there was no answer.
    pub(super) fn note(&self, kind: usize, sent_bytes: usize, received_bytes: Option<usize>) {
        let Some(counts) = self.0.get(kind) else { return };
        counts.calls.fetch_add(1, Relaxed);
        counts.sent_bytes.fetch_add(sent_bytes as u64, Relaxed);
        match received_bytes {
            Some(bytes) => counts.received_bytes.fetch_add(bytes as u64, Relaxed),
            None => counts.failures.fetch_add(1, Relaxed),
        };
    }

    /// Returns the counters for all kinds of requests.
    pub(crate) fn all(&self) -> Vec<Calls> {
        let calls = |(kind, counts): (&&'static str, &Counts)| Calls {
            kind,
            calls: counts.calls.load(Relaxed),
            failures: counts.failures.load(Relaxed),
            sent_bytes: counts.sent_bytes.load(Relaxed),
            received_bytes: counts.received_bytes.load(Relaxed),
        };
        KINDS.iter().zip(&self.0).map(calls).collect()
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn calls_are_counted_by_kind() {
        let figures = Figures::default();
        figures.note(kind(&Request::Own), 0, Some(700));
        figures.note(kind(&Request::Own), 0, None);
        figures.note(FORWARD, 10, Some(2));
        let all = figures.all();
        let of = |kind| *all.iter().find(|calls| calls.kind == kind).unwrap();
        let own = Calls { kind: "own", calls: 2, failures: 1, sent_bytes: 0, received_bytes: 700 };
        let forward = Calls { kind: "forward", calls: 1, failures: 0, sent_bytes: 10, received_bytes: 2 };
        assert_eq!((of("own"), of("forward"), of("leave").calls), (own, forward, 0));
    }
}
