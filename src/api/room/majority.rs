//! Decides which disks limit a cluster. This is only arithmetic.

use std::sync::Arc;

use crate::store::budget::{DiskLimits, Fullness};

/// The disk of one member.
#[derive(Debug, Clone)]
pub(in crate::api) struct Disk {
    pub(in crate::api) limits: DiskLimits,
    /// The address of the member. It is `None` for this node.
    pub(in crate::api) member: Option<Arc<str>>,
}

impl Disk {
    pub(super) fn whose(&self) -> &str {
        self.member.as_deref().unwrap_or("this node")
    }
}

/// What the disks of all members allow together.
#[derive(Debug, Clone)]
pub(in crate::api) struct Disks {
    /// A majority can carry no more than this disk.
    pub(super) limiting: Option<Disk>,
    /// No compaction fits on this disk, and there is no better majority without it.
    pub(super) tight: Option<Disk>,
}

impl Disks {
    pub(super) fn alone(own: Option<Disk>) -> Self {
        Self { tight: own.clone().filter(|disk| disk.limits.fullness != Fullness::Fits), limiting: own }
    }

    /// `present` has an item for each of the `members` that answers. A disk that is unknown limits nothing.
    pub(in crate::api) fn of_cluster(mut present: Vec<Option<Disk>>, members: usize) -> Self {
        let mut known: Vec<&Disk> = present.iter().flatten().collect();
        known.sort_by_key(|disk| disk.limits.planned);
        let limiting = known.get(members / 2).copied().cloned();
        present.sort_by_key(|disk| disk.as_ref().map(|disk| disk.limits.fullness));
        present.truncate(members / 2 + 1);
        Self { limiting, ..Self::alone(present.pop().flatten()) }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_shortage_of_a_minority_is_its_own() {
        // A digit is the size of a disk, on which no compaction fits if it is 0. `?` is unknown, and `-` is away.
        let cases = [
            ("990", Some(9), false),
            ("921", Some(2), false),
            ("900", Some(0), true),
            ("90-", Some(9), true),
            ("21-", Some(2), false),
            ("1--", None, false),
            ("0??", None, false),
            ("91", Some(9), false),
            ("90", Some(9), true),
            ("99900", Some(9), false),
        ];
        for (members, planned, is_tight) in cases {
            let disk = |size: char| {
                let planned = size.to_digit(10)?.into();
                let fullness = if planned == 0 { Fullness::Tight } else { Fullness::Fits };
                Some(Disk { limits: DiskLimits { planned, most: planned, fullness }, member: None })
            };
            let disks = Disks::of_cluster(members.replace('-', "").chars().map(disk).collect(), members.len());
            let found = (disks.limiting.map(|disk| disk.limits.planned), disks.tight.is_some());
            assert_eq!(found, (planned, is_tight), "{members}");
        }
    }
}
