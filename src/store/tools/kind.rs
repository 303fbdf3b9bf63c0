//! Counts the rows of a store by what they describe, such as instances or users. The store tools print these numbers.

use std::collections::BTreeMap;

use crate::model::Row;
use crate::model::kind::RowKind;

/// How many rows of each kind a store contains. Kinds without any row are missing.
pub(crate) type Counts = BTreeMap<RowKind, u64>;

pub(super) fn count(counts: &mut Counts, row: &Row) {
    *counts.entry(RowKind::of(row)).or_default() += 1;
}
