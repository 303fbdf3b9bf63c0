//! Notes where the data of a folder come from, in one object of JSON.
//!
//! Each store gets a random id. Members collect those of their peers, a backup carries them, and a restore takes them over.
//! So a restore can tell the backups of a node or cluster from those of others.
//!
//! The remaining fields belong to the node alert `empty`, and to the Raft group.

use std::collections::BTreeSet;
use std::io::{self, Write as _};
use std::path::Path;

use serde::{Deserialize, Serialize};

use super::DataDir;
use super::layout::ORIGIN;
use crate::model::restart::RestoreReport;

/// Members that have this many ids only take more from a peer with which they share none.
const MAX_IDS: usize = 16;

#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default, rename_all = "camelCase")]
pub(crate) struct Origin {
    pub(crate) ids: BTreeSet<String>,
    /// When a start has last found the store damaged, in Unix ms.
    pub(crate) damaged_ms: Option<u64>,
    /// Whether this store has begun empty. Other files of its folder may then be those of a lost one.
    pub(crate) began_empty: bool,
    /// When the oldest store of this node or its cluster began, in Unix ms. It is `None` if one of them came with data,
    /// or if an administrator has said that nothing is missing.
    pub(crate) empty_since_ms: Option<u64>,
    /// The path of a backup with data from before that time.
    pub(crate) older_backup: Option<String>,
    /// The latest sign by which a client has shown such data, and its time in Unix ms.
    pub(crate) sign: Option<(Sign, u64)>,
    /// The identity of the cluster whose agreed data this store has.
    pub(crate) cluster: Option<u64>,
    /// Whether that cluster had run or had data before this store joined it.
    pub(crate) is_copy: bool,
}

/// What a client has that can only be from an earlier store.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub(crate) enum Sign {
    Token,
    Configuration,
}

impl Origin {
    /// Returns the origin of a store that has data. Without `ids`, it gets a new one.
    pub(in crate::store) fn with_data(mut ids: BTreeSet<String>) -> Self {
        if ids.is_empty() {
            ids.insert(uuid::Uuid::new_v4().simple().to_string());
        }
        Self { ids, ..Self::default() }
    }

    /// Adds the `ids` of another member.
    pub(crate) fn relate(&mut self, ids: &BTreeSet<String>) {
        if self.ids.len() < MAX_IDS || self.ids.is_disjoint(ids) {
            self.ids.extend(ids.iter().cloned());
        }
    }

    pub(crate) fn read(dir: &Path) -> Option<Self> {
        serde_json::from_slice(&DataDir::at(dir).read(ORIGIN).ok()?).ok()
    }

    pub(crate) fn write(&self, dir: &Path) -> io::Result<()> {
        DataDir::at(dir).replace(ORIGIN, |file| file.write_all(&serde_json::to_vec(self)?))
    }

    /// Brings the file up to date at a start. The data of a node that runs without a Raft log are its own from now on.
    pub(crate) fn begin(dir: &Path, report: &RestoreReport, now_ms: u64, is_alone: bool) -> io::Result<()> {
        let stored = Self::read(dir).filter(|_| !report.created);
        let new = || Self { began_empty: report.created, ..Self::with_data(BTreeSet::new()) };
        let mut origin = stored.clone().unwrap_or_else(new);
        origin.damaged_ms = report.damage.as_ref().map(|_| now_ms).or(origin.damaged_ms);
        // Damage can take all rows too. Evidence from before that was about another loss.
        if report.created || report.damage.is_some() && report.rows == 0 {
            origin = Self { empty_since_ms: Some(now_ms), older_backup: None, sign: None, ..origin };
        }
        origin.cluster.take_if(|_| is_alone);
        if stored.as_ref() == Some(&origin) { Ok(()) } else { origin.write(dir) }
    }
}
