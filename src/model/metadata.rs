//! Defines [`Metadata`], the key-value pairs of instances, services and clusters.
//!
//! Metadata are the largest part of a usual instance, and many instances have the same. So a value packs all its texts
//! into one, and equal values share their memory. They find each other through a fixed table of the values that were
//! made last, whether from a request, a peer or the store. A value that the table has lost merely takes memory twice.

use std::borrow::Cow;
use std::fmt;
use std::hash::BuildHasher;
use std::sync::{Arc, LazyLock, Weak};

use foldhash::fast::FixedState;
use parking_lot::Mutex;
use serde::de::{SeqAccess, Visitor};
use serde::{Deserialize, Deserializer, Serialize, Serializer};

/// The number of places in [`RECENT`].
const PLACES: usize = 4_096;
/// The texts of most metadata take fewer bytes than this.
const USUAL_BYTES: usize = 128;
/// Up to this many pairs, a look at each is faster than a binary search, because most keys differ in their length.
const FEW_PAIRS: usize = 16;

/// The latest value with each hash. The table keeps no value alive.
static RECENT: [Mutex<Option<Weak<Packed>>>; PLACES] = [const { Mutex::new(None) }; PLACES];
static EMPTY: LazyLock<Metadata> = LazyLock::new(|| Metadata(Arc::default()));

/// Key-value pairs that clients attach to instances, services and clusters. The pairs are sorted by key, and every key
/// occurs once.
#[derive(Clone, PartialEq, Eq)]
pub struct Metadata(Arc<Packed>);

#[derive(Default, PartialEq, Eq)]
struct Packed {
    /// All keys and values, one after the other.
    text: Box<str>,
    /// For each pair, the positions in `text` at which its key begins, and its key and its value end.
    bounds: Box<[[u32; 3]]>,
}

impl Metadata {
    /// Creates metadata from pairs whose keys are in order, and occur once.
    pub(crate) fn of_sorted(pairs: impl IntoIterator<Item = (impl AsRef<str>, impl AsRef<str>)>) -> Self {
        let mut builder = Builder::default();
        for (key, value) in pairs {
            builder.push(key.as_ref(), value.as_ref());
        }
        builder.finish()
    }

    fn of_unsorted(mut pairs: Vec<(Box<str>, Box<str>)>) -> Self {
        if !pairs.is_sorted_by(|one, next| one.0 < next.0) {
            // `dedup_by` keeps the first of equal keys, and the sort is stable. So after the reversal, the last value wins.
            pairs.reverse();
            pairs.sort_by(|one, other| one.0.cmp(&other.0));
            pairs.dedup_by(|one, other| one.0 == other.0);
        }
        Self::of_sorted(pairs)
    }

    /// Returns the value of `key`.
    pub fn get(&self, key: &str) -> Option<&str> {
        let Packed { text, bounds } = &*self.0;
        let key_at = |[start, middle, _]: &[u32; 3]| text.as_bytes().get(*start as usize..*middle as usize);
        let key = Some(key.as_bytes());
        let [_, middle, end] = if bounds.len() <= FEW_PAIRS {
            bounds.iter().find(|pair| key_at(pair) == key)?
        } else {
            bounds.get(bounds.binary_search_by(|pair| key_at(pair).cmp(&key)).ok()?)?
        };
        text.get(*middle as usize..*end as usize)
    }

    /// Iterates over all key-value pairs in the order of their keys.
    pub fn iter(&self) -> impl ExactSizeIterator<Item = (&str, &str)> {
        let mut rest = &*self.0.text;
        self.0.bounds.iter().map(move |[start, middle, end]| {
            let (key, after) = rest.split_at_checked((middle - start) as usize).unwrap_or_default();
            let (value, after) = after.split_at_checked((end - middle) as usize).unwrap_or_default();
            rest = after;
            (key, value)
        })
    }

    /// Returns whether there are no key-value pairs.
    pub(crate) fn is_empty(&self) -> bool {
        self.0.bounds.is_empty()
    }
}

impl Default for Metadata {
    fn default() -> Self {
        EMPTY.clone()
    }
}

impl<K: Into<Box<str>>, V: Into<Box<str>>> FromIterator<(K, V)> for Metadata {
    /// Sorts the key-value pairs by key. If a key occurs several times, its last value is kept.
    fn from_iter<I: IntoIterator<Item = (K, V)>>(pairs: I) -> Self {
        Self::of_unsorted(pairs.into_iter().map(|(k, v)| (k.into(), v.into())).collect())
    }
}

impl fmt::Debug for Metadata {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_tuple("Metadata").field(&Vec::from_iter(self.iter())).finish()
    }
}

/// The pairs of a value that is being made.
#[derive(Default)]
struct Builder {
    text: String,
    bounds: Vec<[u32; 3]>,
}

impl Builder {
    fn push(&mut self, key: &str, value: &str) {
        if self.bounds.is_empty() {
            self.text = String::with_capacity(USUAL_BYTES);
        }
        let start = self.text.len();
        self.text.push_str(key);
        self.text.push_str(value);
        // No row or request comes near 4 GiB.
        self.bounds.push([start, start + key.len(), self.text.len()].map(|at| u32::try_from(at).unwrap_or(u32::MAX)));
    }

    #[allow(clippy::indexing_slicing, reason = "a number modulo the length is an index")]
    fn finish(self) -> Metadata {
        if self.bounds.is_empty() {
            return Metadata::default();
        }
        let mut place = RECENT[FixedState::default().hash_one(&self.text) as usize % PLACES].lock();
        if let Some(known) = place.as_ref().and_then(Weak::upgrade)
            && *known.text == self.text
            && *known.bounds == self.bounds
        {
            return Metadata(known);
        }
        // Copies have no spare room, which an allocator may leave to a block that shrinks.
        let packed = Arc::new(Packed { text: self.text.as_str().into(), bounds: self.bounds.as_slice().into() });
        *place = Some(Arc::downgrade(&packed));
        Metadata(packed)
    }
}

/// Metadata are stored and sent as a sequence of pairs.
impl Serialize for Metadata {
    fn serialize<S: Serializer>(&self, out: S) -> Result<S::Ok, S::Error> {
        out.collect_seq(self.iter())
    }
}

impl<'de> Deserialize<'de> for Metadata {
    fn deserialize<D: Deserializer<'de>>(source: D) -> Result<Self, D::Error> {
        source.deserialize_seq(Builder::default())
    }
}

impl<'de> Visitor<'de> for Builder {
    type Value = Metadata;

    fn expecting(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("a sequence")
    }

    fn visit_seq<A: SeqAccess<'de>>(mut self, mut pairs: A) -> Result<Metadata, A::Error> {
        while let Some((Text(key), Text(value))) = pairs.next_element()? {
            self.push(&key, &value);
        }
        Ok(self.finish())
    }
}

/// A text that borrows from its input, if the format allows that.
#[derive(PartialEq, Eq, PartialOrd, Ord, Deserialize)]
#[serde(transparent)]
pub(crate) struct Text<'a>(#[serde(borrow)] pub(crate) Cow<'a, str>);

#[cfg(test)]
mod tests {
    use std::collections::BTreeMap;

    use proptest::collection::vec;
    use proptest::prelude::*;

    use super::*;

    proptest! {
        #[test]
        fn metadata_are_a_map_that_is_written_as_pairs(pairs in vec(("[aé\"]{0,3}", "[aé\"]{0,2}"), 0..60), key in "[aé]{0,3}") {
            let map: BTreeMap<_, _> = pairs.iter().map(|(key, value)| (&**key, &**value)).collect();
            let metadata: Metadata = pairs.iter().cloned().collect();
            prop_assert_eq!(Vec::from_iter(metadata.iter()), Vec::from_iter(map.clone()));
            prop_assert_eq!(metadata.get(&key), map.get(&*key).copied());
            let json = serde_json::to_string(&Vec::from_iter(map)).unwrap();
            prop_assert_eq!(&serde_json::to_string(&metadata).unwrap(), &json);
            prop_assert_eq!(&serde_json::from_str::<Metadata>(&json).unwrap(), &metadata);
            prop_assert_eq!(&serde_json::from_reader::<_, Metadata>(json.as_bytes()).unwrap(), &metadata);
        }
    }

    #[test]
    fn equal_metadata_share_their_memory_while_one_is_in_use() {
        // The table is shared with other tests, which can take a single place at the wrong moment.
        let shared = (0..100).filter(|number| {
            let make = || Metadata::of_sorted([("shared", number.to_string())]);
            let first = make();
            Arc::ptr_eq(&first.0, &make().0) && Arc::strong_count(&first.0) == 1
        });
        assert!(shared.count() > 50);
        assert_ne!(Metadata::of_sorted([("ab", "c")]), Metadata::of_sorted([("a", "bc")]));
    }
}
