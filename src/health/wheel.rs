//! Holds items with deadlines, and returns each one after its deadline has passed. Such a data structure is called a
//! timing wheel.
//!
//! Time is divided into buckets of 50 ms. An item is put into the bucket of its deadline, and each tick empties the
//! buckets that have passed. Adding and returning an item therefore takes constant time, no matter how many items there
//! are. The wheel doesn't read a clock; the caller passes in the time.

/// Each bucket holds the items whose deadlines lie within the same period of this many ms.
const BUCKET_MS: u64 = 50;
/// Number of buckets in the timing wheel. Together they cover 102.4 s. An item with a later deadline is put into the
/// last bucket. When that bucket is emptied, the item is inserted again.
const BUCKETS: usize = 2048;

struct Entry<T> {
    deadline_ms: u64,
    item: T,
}

/// A collection of items with deadlines, which returns each item soon after its deadline and never before.
pub(crate) struct Wheel<T> {
    buckets: Vec<Vec<Entry<T>>>,
    /// Number of the next bucket whose items will be returned. Bucket 0 is due at time 0, and each further bucket is
    /// due 50 ms after the previous one.
    next: u64,
    len: usize,
}

impl<T> Wheel<T> {
    /// Creates a timing wheel without items. `now_ms` is the current time.
    pub(crate) fn new(now_ms: u64) -> Self {
        Self { buckets: (0..BUCKETS).map(|_| Vec::new()).collect(), next: now_ms / BUCKET_MS, len: 0 }
    }

    /// Returns the number of items.
    pub(crate) fn len(&self) -> usize {
        self.len
    }

    /// Adds an item. [`tick`](Self::tick) returns the item soon after `deadline_ms`, and never before.
    pub(crate) fn insert(&mut self, deadline_ms: u64, item: T) {
        // An item with a distant deadline is put into the last bucket. When `tick` empties this bucket, it finds that
        // the item is too early and inserts it again.
        let furthest = self.next + BUCKETS as u64 - 1;
        let bucket = (deadline_ms / BUCKET_MS + 1).clamp(self.next, furthest);
        self.len += 1;
        self.bucket(bucket).push(Entry { deadline_ms, item });
    }

    /// Removes and returns the items whose deadlines have passed at `now_ms`, each with its deadline.
    pub(crate) fn tick(&mut self, now_ms: u64) -> Vec<(u64, T)> {
        let end = now_ms / BUCKET_MS;
        let mut due = Vec::new();
        // If more time has passed than all buckets together cover, empty each bucket only once.
        let start = self.next.max((end + 1).saturating_sub(BUCKETS as u64));
        let mut early = Vec::new();
        for bucket in start..=end {
            self.next = bucket + 1;
            let entries = std::mem::take(self.bucket(bucket));
            self.len -= entries.len();
            for entry in entries {
                if entry.deadline_ms <= now_ms {
                    due.push((entry.deadline_ms, entry.item));
                } else {
                    early.push(entry);
                }
            }
        }
        for entry in early {
            self.insert(entry.deadline_ms, entry.item);
        }
        due
    }

    #[allow(clippy::indexing_slicing, reason = "a number modulo the length is an index")]
    fn bucket(&mut self, number: u64) -> &mut Vec<Entry<T>> {
        &mut self.buckets[(number % BUCKETS as u64) as usize]
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn items(due: Vec<(u64, u64)>) -> Vec<u64> {
        let mut items: Vec<u64> = due.into_iter().map(|(deadline, item)| deadline.min(item)).collect();
        items.sort_unstable();
        items
    }

    #[test]
    fn items_come_back_after_their_deadline_and_soon() {
        let mut wheel = Wheel::new(0);
        for deadline in [0, 49, 50, 51, 15_000, 30_000] {
            wheel.insert(deadline, deadline);
        }
        let mut seen = Vec::new();
        for now in (0..31_000).step_by(50) {
            for (deadline, item) in wheel.tick(now) {
                assert_eq!(deadline, item);
                assert!(now >= deadline && now <= deadline + 2 * BUCKET_MS, "{deadline} came at {now}");
                seen.push(item);
            }
        }
        seen.sort_unstable();
        assert_eq!(seen, [0, 49, 50, 51, 15_000, 30_000]);
        assert_eq!(wheel.len(), 0);
    }

    #[test]
    fn a_deadline_beyond_the_last_bucket_is_kept() {
        let mut wheel = Wheel::new(1_000);
        let far = 3 * BUCKETS as u64 * BUCKET_MS;
        wheel.insert(far, far);
        for now in (1_000..far).step_by(500) {
            assert_eq!(items(wheel.tick(now)), [] as [u64; 0]);
            assert_eq!(wheel.len(), 1);
        }
        assert_eq!(items(wheel.tick(far + 100)), [far]);
    }

    #[test]
    fn a_long_pause_loses_no_items() {
        let mut wheel = Wheel::new(0);
        for deadline in (0..200_000).step_by(997) {
            wheel.insert(deadline, deadline);
        }
        let jump = 10 * BUCKETS as u64 * BUCKET_MS;
        assert_eq!(wheel.tick(jump).len(), 201);
        assert_eq!(wheel.len(), 0);
        wheel.insert(5, 5);
        assert_eq!(items(wheel.tick(jump + 100)), [5], "what is already past comes at the next tick");
    }
}
