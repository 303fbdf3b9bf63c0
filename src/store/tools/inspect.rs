//! Shows what a store contains and how much space it takes.

use std::collections::HashSet;
use std::fmt;
use std::fs;
use std::path::{Path, PathBuf};

use jiff::Timestamp;
use serde::Serialize;

use super::kind::Counts;
use super::{HumanBytes, Job, reading};
use crate::error::Result;
use crate::model::plural::counted;
use crate::model::{RowKey, ServiceKey};
use crate::os::clock::wall_now_ms;
use crate::store::codec;
use crate::store::datadir::DataDir;

/// The result of [`inspect`]: what the data folder of a node contains, how large the data are, and whether they are
/// damaged. It can be printed as text or serialized as JSON.
#[derive(Debug, Clone, Serialize)]
#[serde(rename_all = "camelCase")]
pub(crate) struct Inspection {
    dir: PathBuf,
    /// True while a node is running on the data folder.
    in_use: bool,
    /// The format level in which the rows are stored.
    version: u8,
    /// Names and sizes of the folders in which the rows are stored, the oldest folder first.
    generations: Vec<NamedSize>,
    rows: u64,
    /// Size of all valid rows in bytes. The files are larger, because they also contain outdated rows.
    live_bytes: u64,
    kinds: Counts,
    services: u64,
    namespaces: u64,
    /// Number of the last batch in the store.
    sequence: u64,
    last_alive: Option<WallTime>,
    not_alive_for_ms: Option<u64>,
    /// Descriptions of all damaged or missing data. A starting node logs the same descriptions.
    damage: Vec<String>,
    /// Damaged folders that an earlier start of the node has renamed and kept for examination.
    aside: Vec<NamedSize>,
}

/// The name of a folder and the size of all files in it.
#[derive(Debug, Clone, Serialize)]
#[serde(rename_all = "camelCase")]
struct NamedSize {
    name: String,
    bytes: u64,
}

#[derive(Debug, Clone, Serialize)]
#[serde(rename_all = "camelCase")]
struct WallTime {
    unix_ms: u64,
    utc: String,
}

/// Describes the store in the data folder of `job`. Nothing is changed, and a node may be running on the folder.
///
/// # Errors
/// [`Error::Setup`](crate::error::Error::Setup) when there is no store or another version of nacre wrote it.
pub(crate) fn inspect(job: &Job<'_>) -> Result<Inspection> {
    let reading = reading::read(job)?;
    let folder = DataDir::at(&job.dir);
    let named_size = |path: &Path| NamedSize {
        name: path.file_name().unwrap_or_default().to_string_lossy().into_owned(),
        bytes: bytes_of(path),
    };
    let mut encoded = Vec::new();
    let live_bytes = reading.rows.0.values().map(|row| {
        encoded.clear();
        codec::push(&mut encoded, row).map(|()| encoded.len() as u64)
    });
    let services: HashSet<&ServiceKey> = reading.rows.0.keys().filter_map(service_of).collect();
    let namespaces: HashSet<_> = services.iter().map(|service| &service.namespace).collect();
    let time = |unix_ms: u64| {
        let utc = i64::try_from(unix_ms).ok().and_then(|ms| Timestamp::from_millisecond(ms).ok());
        WallTime { unix_ms, utc: utc.map_or_else(|| unix_ms.to_string(), |utc| utc.to_string()) }
    };
    let alive_ms = reading.found.checkpoint.map(|checkpoint| checkpoint.alive_ms).filter(|alive_ms| *alive_ms > 0);
    Ok(Inspection {
        dir: job.dir.clone(),
        in_use: reading.is_in_use,
        version: reading.found.level,
        generations: folder.generations()?.into_iter().map(|first| named_size(&folder.generation(first))).collect(),
        rows: reading.rows.len(),
        live_bytes: live_bytes.sum::<Result<u64>>()?,
        kinds: reading.rows.counts(),
        services: services.len() as u64,
        namespaces: namespaces.len() as u64,
        sequence: reading.found.last,
        last_alive: alive_ms.map(time),
        not_alive_for_ms: alive_ms.map(|alive_ms| wall_now_ms().saturating_sub(alive_ms)),
        damage: reading.found.damage,
        aside: folder.damaged_generations().iter().map(|path| named_size(path)).collect(),
    })
}

/// Returns the service to which the row with this key belongs; `None` for a setting or a configuration.
fn service_of(key: &RowKey) -> Option<&ServiceKey> {
    match key {
        RowKey::Instance(key) => Some(&key.service),
        RowKey::Service(key) => Some(key),
        RowKey::Cluster(key) => Some(&key.service),
        RowKey::Subscription(key) => Some(&key.service),
        RowKey::Maintenance(key) => Some(&key.service),
        RowKey::Setting(_) | RowKey::Configuration(_) => None,
    }
}

/// Returns the size of a file, or of all files in a folder. A missing file has size 0.
pub(super) fn bytes_of(path: &Path) -> u64 {
    crate::store::datadir::sum_of_files(path, fs::Metadata::len)
}

impl fmt::Display for Inspection {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let state = if self.in_use { " (a server is running on it)" } else { "" };
        writeln!(f, "data folder  {}{state}", self.dir.display())?;
        writeln!(f, "version      {}", self.version)?;
        for NamedSize { name, bytes } in &self.generations {
            writeln!(f, "generation   {name}: {}", HumanBytes(*bytes))?;
        }
        writeln!(f, "live rows    {} in {}", HumanBytes(self.live_bytes), counted(self.rows, "row"))?;
        writeln!(f, "last batch   {}", self.sequence)?;
        if let Some(WallTime { utc, .. }) = &self.last_alive {
            writeln!(f, "last alive   {utc} ({} s ago)", self.not_alive_for_ms.unwrap_or_default() / 1000)?;
        }
        self.damage.iter().try_for_each(|damage| writeln!(f, "damage       {damage}"))?;
        for NamedSize { name, bytes } in &self.aside {
            writeln!(f, "moved aside  {name}: {}", HumanBytes(*bytes))?;
        }
        writeln!(f, "holds        {} in {}", counted(self.services, "service"), counted(self.namespaces, "namespace"))?;
        self.kinds.iter().try_for_each(|(kind, rows)| writeln!(f, "             {rows} {}", kind.name_for(*rows)))
    }
}
