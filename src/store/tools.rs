//! Carries out the subcommands of `nacre store`: [`inspect()`], [`verify()`], [`export()`], [`import()`],
//! [`restore()`] and [`compact()`].
//!
//! `inspect`, `verify` and `export` only read. They use the same code as a starting node, so they report exactly the
//! damage that a start would report. They also work while a node is running on the data folder. In that case they read
//! at least all data that were stored before the tool began.
//!
//! `import`, `restore` and `compact` write to the store, and they fail while a node is running. If the disk has no
//! room for a compaction, [`compact_with_scratch`] borrows another one.

mod behind;
mod compact;
mod comparison;
mod drains;
mod export;
mod file_owner;
mod format;
mod import;
mod incoming;
mod index;
mod inspect;
mod kind;
mod line;
mod merge;
mod nacos;
mod reading;
mod rescue;
mod restore;
mod saved;
mod summary;
mod texts;
mod verify;

use std::path::{Path, PathBuf};

pub(crate) use crate::telemetry::progress::HumanBytes;
pub(crate) use compact::{compact, compact_with_scratch};
pub(crate) use comparison::{Accounts, Comparison};
pub use export::export;
pub(crate) use export::export_rows;
pub(crate) use file_owner::Owner;
pub(crate) use format::Export;
pub use import::import;
pub(crate) use import::{check_vacant, fill};
pub(crate) use incoming::{check_importable, check_row, rows_of_export};
pub(crate) use inspect::inspect;
pub(crate) use nacos::{nacos_cluster, nacos_service};
pub(crate) use reading::{check_stopped, has_raft_log, has_store, has_user, settings, stored_rows};
pub(crate) use restore::{Source, has_files_to_move, restore, settle_restore};
pub(crate) use summary::{Summary, summarize};
pub use verify::verify;

use crate::error::Result;

/// Fails if a command that replaces the files in the data folder `dir` has begun and is not finished.
pub(super) fn check_not_interrupted(dir: &Path) -> Result<()> {
    restore::check_finished(dir)?;
    rescue::check_not_interrupted(dir)
}

/// The data folder on which a command such as `nacre store verify` works, and a callback that reports the progress.
pub struct Job<'a> {
    /// The data folder of a node.
    pub dir: PathBuf,
    /// A callback that receives the name of the current step, the amount done, and the total amount if it is known.
    pub progress: &'a (dyn Fn(&str, u64, Option<u64>) + Sync),
}
