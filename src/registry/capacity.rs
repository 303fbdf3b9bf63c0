//! Decides when a hash table gives memory back.

/// Hash tables with a smaller capacity than this never shrink, because that would save hardly any memory.
const MIN_CAPACITY: usize = 128;

/// Returns the capacity to which a hash table should shrink after a removal that has left `len` entries.
///
/// Hash tables don't shrink by themselves, and shrinking moves every entry. So a table shrinks only when seven of eight
/// places are free, and then it keeps room for twice its entries. This way, removals stay cheap on average, and a table
/// whose size goes up and down a little is left alone.
pub(crate) fn fitting_capacity(len: usize, capacity: usize) -> usize {
    if capacity >= MIN_CAPACITY && len <= capacity / 8 { len * 2 } else { capacity }
}
