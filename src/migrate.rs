//! Carries out `nacre migrate`, which copies a running Nacos 1.4, 2.x or 3.x into a new data folder.
//!
//! The command reads the server through the routes that its own console uses (`spec/config-service-2x.md` 8), and
//! turns the answers into rows in memory. Only when all is read does it write them, as one batch.
//!
//! ```text
//!  source (version, pages, repetitions) -> settings -> configurations -> services -> store
//!                                              '-------------'--------------'-----> report
//! ```
//!
//! The accounts come first, because a user who isn't an administrator fails there. The instances come last, because
//! they change most often.
//!
//! These rules always hold:
//! - Nothing on the server is changed.
//! - If the server can't be read to the end, nothing is written.
//! - A single thing that nacre can't keep doesn't stop the copy. The [`Report`] names it.

mod clients;
mod configurations;
mod report;
mod services;
mod settings;

use std::time::{SystemTime, UNIX_EPOCH};

use crate::config::Config;
use crate::config::flags::MigrateFlags;
use crate::error::Result;
use crate::store::tools::{self, Job, Owner};
use crate::tools::source::{self, Source};
use report::Harvest;
pub use report::Report;

/// Copies the server that `flags` name into the data folder of `config`. `progress` is that of [`Job`].
///
/// # Errors
/// [`Error::Input`](crate::error::Error::Input) for a wrong URL. Other errors say that the server can't be read, or
/// that the folder can't take the data.
pub fn run(
    flags: &MigrateFlags,
    config: &Config,
    progress: &(dyn Fn(&str, u64, Option<u64>) + Sync),
) -> Result<Report> {
    let job = Job { dir: config.data_dir.clone(), progress };
    tools::check_vacant(&job)?;
    let source = Source::open(flags, progress)?;
    let began_us = SystemTime::now().duration_since(UNIX_EPOCH).map_or(0, |time| time.as_micros() as u64);

    let mut harvest = Harvest::default();
    settings::copy_accounts(&source, &mut harvest)?;
    settings::copy_switches(&source, &mut harvest)?;
    let created = settings::copy_namespaces(&source, &mut harvest)?;
    configurations::copy(&source, config.configurations()?.quota_bytes, &mut harvest)?;
    services::copy(&source, &created, began_us, &mut harvest)?;

    let (rows, report) = harvest.finish(&source, &created, (!flags.dry_run).then(|| job.dir.clone()));
    if !flags.dry_run {
        let owner = Owner::of(&job.dir);
        tools::fill(&job, rows)?;
        owner.map_or(Ok(()), |owner| owner.take_files())?;
    }
    Ok(report)
}
