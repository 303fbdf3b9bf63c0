//! Notes where the data of a folder come from, in one object of JSON.
//!
//! A backup carries the id of its store, and a restore takes it over. So a restore can tell the backups of a node from
//! those of others. The remaining fields belong to the node alert `empty`, and to the Raft group.

use std::io::{self, Write as _};
use std::path::Path;

use serde::{Deserialize, Serialize};

use super::datadir::DataDir;
use super::datadir::layout::ORIGIN;

#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default, rename_all = "camelCase")]
pub(crate) struct Origin {
    pub(crate) id: String,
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
    /// Returns the origin of a store that has data. Without an `id`, it gets a new one.
    pub(super) fn with_data(id: Option<String>) -> Self {
        Self { id: id.unwrap_or_else(|| uuid::Uuid::new_v4().simple().to_string()), ..Self::default() }
    }

    pub(crate) fn read(dir: &Path) -> Option<Self> {
        serde_json::from_slice(&DataDir::at(dir).read(ORIGIN).ok()?).ok()
    }

    pub(crate) fn write(&self, dir: &Path) -> io::Result<()> {
        DataDir::at(dir).replace(ORIGIN, |file| file.write_all(&serde_json::to_vec(self)?))
    }

    /// Brings the file up to date at a start. `created_ms` is the date of a store that is new. The data of a node that
    /// runs without a Raft log are its own from now on.
    pub(crate) fn begin(dir: &Path, created_ms: Option<u64>, is_alone: bool) -> io::Result<()> {
        let stored = Self::read(dir).filter(|_| created_ms.is_none());
        let new = || Self { began_empty: created_ms.is_some(), empty_since_ms: created_ms, ..Self::with_data(None) };
        let mut origin = stored.clone().unwrap_or_else(new);
        origin.cluster.take_if(|_| is_alone);
        if stored.as_ref() == Some(&origin) { Ok(()) } else { origin.write(dir) }
    }
}
