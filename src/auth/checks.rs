//! Lets equal password checks share one comparison.
//!
//! After a restart, no result is remembered, and a whole fleet logs in at once with the same password. Each client would
//! take a place in the queue, and most would find it full. So only the first one enters it, and the others wait for its
//! result. Each of them still counts for its own source, as if it had been compared.

use std::collections::HashMap;
use std::sync::{Arc, Weak};

use parking_lot::Mutex;
use tokio::sync::OnceCell;

/// The digest of an attempt, and whether its user is logged in.
type Key = (u64, bool);

/// The comparisons that requests are waiting for. Each request has a connection, so their number is limited.
#[derive(Default)]
pub(super) struct SharedChecks(Mutex<HashMap<Key, Weak<OnceCell<bool>>>>);

impl SharedChecks {
    /// Returns the place for the result of the check with this `digest`. It lasts while a request holds it. Users who are
    /// logged in have their own queue, so they don't wait for others here either.
    pub(super) fn result_of(&self, digest: u64, is_logged_in: bool) -> Arc<OnceCell<bool>> {
        let mut checks = self.0.lock();
        if let Some(result) = checks.get(&(digest, is_logged_in)).and_then(Weak::upgrade) {
            return result;
        }
        if checks.len() == checks.capacity() {
            checks.retain(|_, result| result.strong_count() > 0);
        }
        let result = Arc::default();
        checks.insert((digest, is_logged_in), Arc::downgrade(&result));
        result
    }
}
