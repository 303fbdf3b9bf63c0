//! Carries out `nacre migrate`, which copies a running Nacos 1.4, 2.x or 3.x into a new data folder.
//!
//! The command reads the server through the routes that its own console uses (`spec/config-service-2x.md` 8), and
//! turns the answers into rows in memory. Only when all is read does it write them, as one batch.
//!
//! ```text
//!  reader (version, pages, repetitions) -> settings -> configurations -> services -> store
//!                                              '-------------'--------------'-----> report
//! ```
//!
//! The accounts come first, because a user who isn't an administrator fails there. The instances come last, because
//! they change most often. With `--verify`, the same reading is compared with the copy instead (module `changes`).
//!
//! These rules always hold:
//! - Nothing on the server is changed.
//! - If the server can't be read to the end, nothing is written.
//! - A single thing that nacre can't keep doesn't stop the copy. The [`Report`] names it.

mod changes;
mod clients;
mod configurations;
pub(crate) mod flags;
mod report;
mod services;
mod settings;

use std::collections::BTreeSet;
use std::io::Write as _;
use std::process::ExitCode;

use crate::cli::exit::{self, MISCONFIGURED, fail, print};
use crate::cli::migrate::flags::MigrateFlags;
use crate::client::Login;
use crate::client::endpoint::encoded;
use crate::client::reader::{Generation, Reader};
use crate::error::{Error, Result};
use crate::model::verdict::Verdict;
use crate::os::clock::wall_now_us;
use crate::settings::{Config, Flags, environment};
use crate::store::tools::{self, Job, Owner};
use crate::telemetry::progress::Bar;
use crate::wire::inventory::Status;
pub(crate) use changes::Changes;
use changes::Fingerprints;
pub(crate) use configurations::read_namespace;
use report::Harvest;
pub(crate) use report::Report;

const ONE_PART: &str = "This server runs only one of its two parts, so it has none of these";
const NO_FINGERPRINTS: &str = "The copy is complete, but --verify won't work, because its file can't be written";

/// Runs the command, and prints its report.
pub(super) fn command(flags: &MigrateFlags) -> ExitCode {
    let of_node = Flags { home: flags.home.clone(), data_dir: flags.data_dir.clone(), ..Flags::default() };
    let config = match Config::load(&of_node, environment()) {
        Ok(config) => config,
        Err(error) => return fail(MISCONFIGURED, error.message()),
    };
    let bar = Bar::on_terminal();
    let progress = |what: &str, done, of| bar.show(what, done, of);
    let result = if flags.verify {
        verify(flags, &config, &progress).map(|found| (found.to_string(), found.is_source_unchanged()))
    } else {
        run(flags, &config, &progress).map(|report| (report.to_string(), report.is_complete()))
    };
    bar.clear();
    exit::code(result.map(|(text, is_good)| {
        let is_printed = print(|out| out.write_all(text.as_bytes())) == ExitCode::SUCCESS;
        if is_printed && is_good { Verdict::Good } else { Verdict::Bad }
    }))
}

/// Copies the server that `flags` name into the data folder of `config`. `progress` is that of [`Job`].
///
/// # Errors
/// [`Error::Input`] for a wrong URL. Other errors say that the server can't be read, or
/// that the folder can't take the data.
pub(crate) fn run(
    flags: &MigrateFlags,
    config: &Config,
    progress: &(dyn Fn(&str, u64, Option<u64>) + Sync),
) -> Result<Report> {
    let job = Job { dir: config.data_dir.clone(), progress };
    tools::check_vacant(&job)?;
    let source = open(flags, progress)?;
    let (harvest, created) = read(&source, flags, config)?;
    check_all_is_read(&source, created.iter().chain(&harvest.namespaces_in_use()))?;
    let fingerprints = harvest.fingerprints();
    let advice = config.advice_after_nacos_2().filter(|_| source.generation != Generation::One);
    let (rows, mut report) = harvest.finish(&source, &created, (!flags.dry_run).then(|| job.dir.clone()), advice);
    if !flags.dry_run {
        let file_owner = Owner::of(&job.dir);
        tools::fill(&job, rows)?;
        if let Err(error) = fingerprints.write(&job.dir) {
            report.remark(NO_FINGERPRINTS, &error);
        }
        file_owner.map_or(Ok(()), |file_owner| file_owner.take_files())?;
    }
    Ok(report)
}

/// Finds what has changed since [`run`] copied the server that `flags` name into the data folder of `config`.
///
/// # Errors
/// The same as [`run`]. It is also an error if the folder has no copy.
pub(crate) fn verify(
    flags: &MigrateFlags,
    config: &Config,
    progress: &(dyn Fn(&str, u64, Option<u64>) + Sync),
) -> Result<Changes> {
    let copy = Fingerprints::read(&config.data_dir)?;
    let (harvest, _) = read(&open(flags, progress)?, flags, config)?;
    let stored = tools::stored_rows(&Job { dir: config.data_dir.clone(), progress })?;
    Ok(Changes::since(&copy, &harvest.fingerprints(), &Fingerprints::of(stored.iter())))
}

fn open<'a>(flags: &MigrateFlags, progress: &'a (dyn Fn(&str, u64, Option<u64>) + Sync)) -> Result<Reader<'a>> {
    Reader::open(&flags.from, Login::of(flags.username.as_deref(), flags.password.as_deref())?, progress)
}

/// Fails if the server is a nacre with values or maintenances, for which Nacos has no routes.
fn check_all_is_read<'n>(source: &Reader<'_>, namespaces: impl Iterator<Item = &'n String>) -> Result<()> {
    let Some(status) = source.glance("/v1/status").and_then(|json| serde_json::from_value::<Status>(json).ok()) else {
        return Ok(());
    };
    let mut has_values = false;
    for id in BTreeSet::from_iter(namespaces) {
        has_values |= !source.array(&format!("/v1/cs/values?namespaceId={}", encoded(id)))?.is_empty();
    }
    if has_values || !status.maintenances.is_empty() {
        return Err(Error::Refused(
            "nothing was copied: the server is a nacre with values or maintenances, which this command would leave behind. \
             Make a backup there, and use `nacre store restore`"
                .into(),
        ));
    }
    Ok(())
}

/// Reads all data of the server. Also returns the ids of the namespaces that somebody has created.
fn read(source: &Reader<'_>, flags: &MigrateFlags, config: &Config) -> Result<(Harvest, BTreeSet<String>)> {
    let began_us = wall_now_us();
    let mut harvest = Harvest::default();
    settings::copy_accounts(source, &mut harvest)?;
    let created = settings::copy_namespaces(source, &mut harvest)?;
    if source.only_runs("naming", &format!("{}&pageNo=1&pageSize=1", configurations::list_route(source))) {
        harvest.remark(ONE_PART, &"configurations");
    } else {
        configurations::copy(source, &flags.tags, config.configurations.quota_bytes, &mut harvest)?;
    }
    if source.only_runs("config", settings::switches_route(source)) {
        harvest.remark(ONE_PART, &"services, instances and switches");
    } else {
        settings::copy_switches(source, &mut harvest)?;
        services::copy(source, &created, began_us, &mut harvest)?;
    }
    Ok((harvest, created))
}
