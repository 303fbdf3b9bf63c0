//! Carries out `nacre store`, which inspects, checks, backs up and moves the data of a node.

mod restore;

use std::io::{self, Write as _};
use std::path::{Path, PathBuf};
use std::process::ExitCode;

use self::restore::RestoreFlags;
use super::exit::{FAILED, MISCONFIGURED, fail};
use crate::error::{Error, Result};
use crate::model::restart::MAX_DOWNTIME_MS;
use crate::node;
use crate::settings::Config;
use crate::store::tools::{self, Job, Owner};
use crate::telemetry::progress::Bar;

/// Text below the help of `nacre store`.
const EXAMPLES: &str = "\
inspect, verify and export change nothing. They also work while a node is running on the data, so export can make \
backups. The other commands write, and refuse to work while a node is running.

Unless you name it, the data directory is the one that a node would use.

Examples:
  nacre store inspect                        show what is in ./data
  nacre store verify --home /srv/nacre       check all that a start checks
  nacre store export backup.jsonl            make a backup, with password hashes
  nacre store export - | gzip > all.gz       make a compressed one
  nacre store verify all.gz                  check a backup
  nacre store restore all.gz                 replace the data by it
  nacre store restore --at -2h               or by an automatic backup
  nacre store import data nacos/data/naming  take over the data of Nacos 1.x
  nacre store compact --scratch /var/tmp     compact the files on a full disk
  nacre store go-on-alone --home /srv/nacre  continue without the other members

Exit codes:
  0  done; for verify: the store or the backup has no damage
  1  the store is damaged or in use, or the command failed; one line says why
  2  wrong flags";

/// Inspect, check, back up and move the data of a node
#[derive(Debug, Clone, PartialEq, Eq, clap::Args)]
#[command(after_long_help = EXAMPLES)]
pub(crate) struct StoreFlags {
    /// The subcommand, such as `inspect`.
    #[command(subcommand)]
    pub command: StoreCommand,
}

/// A subcommand of `nacre store`.
#[derive(Debug, Clone, PartialEq, Eq, clap::Subcommand)]
pub(crate) enum StoreCommand {
    /// Show what is in a store
    ///
    /// This includes counts, sizes, the last write, and when the node was last alive.
    Inspect {
        /// The store to show.
        #[command(flatten)]
        data: DataFlags,
        /// Print JSON
        #[arg(long)]
        json: bool,
    },
    /// Check a store or a backup for damage
    ///
    /// A store is checked in the same way as by a starting node. To check a backup, name its file in place of the data
    /// directory, or - for standard input. Exit code 1 means damage. Nothing is changed.
    Verify {
        /// The store to check.
        #[command(flatten)]
        data: DataFlags,
        /// Print JSON
        #[arg(long)]
        json: bool,
    },
    /// Make a backup, as lines of JSON
    ///
    /// Only the current user can read the file, because it contains password hashes.
    Export {
        /// The store to export.
        #[command(flatten)]
        data: DataFlags,
        /// File to write, or - for standard output [default: -]
        file: Option<PathBuf>,
        /// Export the undamaged part of a damaged store
        #[arg(long)]
        despite_damage: bool,
    },
    /// Replace the data of a stopped node by a backup
    ///
    /// This takes the latest sound backup, shows it, and asks. Among several series of backups it only chooses if they are
    /// from one cluster. The old data move to a directory before-restore-DATE in the data directory.
    Restore(RestoreFlags),
    /// Read a backup into an empty data directory, or merge it
    ///
    /// The source can also be the directory data/naming of Nacos 1.x. The command reads everything or nothing.
    Import {
        /// The store to import into.
        #[command(flatten)]
        data: DataFlags,
        /// File from `nacre store export`, or - for standard input, or the directory data/naming of a Nacos server
        file: Option<PathBuf>,
        /// Import into a store that already has data
        ///
        /// An imported entry replaces the stored entry with the same name. Replaced content stays in the history. Values
        /// and secrets are only added where they are missing. The ephemeral instances of an old backup are skipped.
        #[arg(long)]
        merge: bool,
    },
    /// Free the disk space of outdated data
    ///
    /// This rewrites the files of the store. If the disk is full, add --scratch.
    Compact {
        /// The store to rewrite.
        #[command(flatten)]
        data: DataFlags,
    },
    /// Let a member continue after its cluster has lost the majority
    ///
    /// Then persistent data can be changed again. Run this once, on one stopped member, and only if the majority is
    /// lost for good. The other members join it when they come back, if it lists them.
    GoOnAlone {
        /// The store of the member.
        #[command(flatten)]
        data: DataFlags,
    },
}

/// Says where a node stores its data. The user names either the data folder itself or the home folder of the node.
#[derive(Debug, Clone, Default, PartialEq, Eq, clap::Args)]
pub(crate) struct DataFlags {
    /// Data directory of the node [default: HOME/data]
    pub dir: Option<PathBuf>,
    /// Home directory [env: NACOS_HOME] [default: .]
    ///
    /// The settings in it say where the data directory is.
    #[arg(long, value_name = "HOME")]
    pub home: Option<PathBuf>,
}

impl StoreCommand {
    /// Returns where the data of the node are, and the file to export to or to import from. The file is `None` for
    /// standard output or standard input. The error says which argument is missing or superfluous. `data_dir` is the
    /// value of `--data-dir`.
    pub(crate) fn paths(&self, data_dir: Option<PathBuf>) -> Result<(DataFlags, Option<PathBuf>), String> {
        let (DataFlags { dir: first, home }, second) = match self.clone() {
            Self::Inspect { data, .. }
            | Self::Verify { data, .. }
            | Self::Compact { data }
            | Self::GoOnAlone { data } => (data, None),
            Self::Restore(flags) => return Ok((DataFlags { dir: data_dir, home: flags.home }, None)),
            Self::Export { data, file, .. } | Self::Import { data, file, .. } => (data, file),
        };
        let has_flag = home.is_some() || data_dir.is_some();
        let takes_file = matches!(self, Self::Export { .. } | Self::Import { .. });
        let (dir, file) = match (first, second) {
            (None, _) => (data_dir, None),
            (Some(file), None) if takes_file && (has_flag || self.is_file(&file)) => (data_dir, Some(file)),
            _ if has_flag => return Err("with --home or --data-dir, name no other data directory".to_owned()),
            both => both,
        };
        if file.is_none() && matches!(self, Self::Import { .. }) {
            return Err("name what to import: a file, - for standard input, or a folder of Nacos".to_owned());
        }
        Ok((DataFlags { dir, home }, file.filter(|path| path.as_os_str() != "-")))
    }

    /// Whether the single path in `export PATH` or `import PATH` is the backup, and not the data directory. An export
    /// needs an extension for that, so that a mistyped directory is an error instead of a new file. The extension `.d`
    /// is usual for directories, so an export creates no such file either.
    fn is_file(&self, path: &Path) -> bool {
        let is_import = matches!(self, Self::Import { .. });
        let is_named_so = path.as_os_str() == "-" || path.extension().is_some();
        let is_mistyped_dir = !is_import && !path.exists() && path.extension().is_some_and(|ending| ending == "d");
        !path.is_dir() && !is_mistyped_dir && (is_named_so || (is_import && path.exists()))
    }
}

/// Returns the data directory and the file of a command.
fn find(command: &StoreCommand, data_dir: Option<PathBuf>) -> Result<(PathBuf, Option<PathBuf>), String> {
    let (data, file) = command.paths(data_dir).map_err(|text| format!("{text} (see nacre store --help)"))?;
    if let Some(dir) = data.dir {
        return Ok((dir, file));
    }
    let must_exist = data.home.is_none() && !matches!(command, StoreCommand::Import { .. } | StoreCommand::Restore(_));
    let dir = Config::of_home(data.home).map_err(|error| error.message().to_owned())?.data_dir;
    if must_exist && !dir.exists() {
        return Err(format!("{} doesn't exist; name the data directory with --home or --data-dir", dir.display()));
    }
    Ok((dir, file))
}

/// Runs a subcommand of `nacre store`, such as `nacre store export`.
pub(super) fn command(command: &StoreCommand, data_dir: Option<PathBuf>, scratch: Option<&Path>) -> ExitCode {
    let (dir, file) = match find(command, data_dir) {
        Ok(paths) => paths,
        Err(text) => return fail(MISCONFIGURED, &text),
    };
    let wish = if let StoreCommand::Restore(flags) = command { flags.wish() } else { Ok(None) };
    let wish = match wish {
        Ok(wish) => wish,
        Err(error) => return fail(MISCONFIGURED, error.message()),
    };
    if let Some(scratch) = scratch
        && let Err(error) = use_scratch(scratch)
    {
        return fail(
            FAILED,
            &format!("--scratch {}: must be a folder that can be written: {}", scratch.display(), error.kind()),
        );
    }
    let bar = Bar::on_terminal();
    let job = Job { dir, progress: &|what, done, of| bar.show(what, done, of) };
    let file_owner = Owner::of(&job.dir);
    let done = run(command, &job, &bar, Inputs { file: file.as_deref(), scratch, wish });
    // These commands create files, also when they fail. If root has run them, the node could not read the files.
    let writes =
        matches!(command, StoreCommand::Import { .. } | StoreCommand::Compact { .. } | StoreCommand::GoOnAlone { .. });
    let has_written = writes && !matches!(done, Err(Error::Setup(_)));
    let taken = file_owner.filter(|_| has_written).map_or(Ok(()), |file_owner| file_owner.take_files());
    let done = done.and_then(|done| taken.map(|()| done));
    bar.clear();
    match done {
        Ok((text, code)) => {
            let printed = if matches!(command, StoreCommand::Export { .. }) {
                // The exported data may go to standard output, so this summary goes to standard error.
                io::stderr().lock().write_all(text.as_bytes())
            } else {
                io::stdout().lock().write_all(text.as_bytes())
            };
            if printed.is_ok() { code } else { ExitCode::from(FAILED) }
        }
        Err(error) => fail(FAILED, error.message()),
    }
}

/// Makes `folder` the place for all temporary files of this process. Fails if nothing can be created there.
fn use_scratch(folder: &Path) -> io::Result<()> {
    tempfile::tempdir_in(folder)?.close()?;
    // Only a second call can fail, and this is the only one.
    let _ = tempfile::env::override_temp_dir(folder);
    Ok(())
}

/// What the flags name beside the data directory.
struct Inputs<'a> {
    file: Option<&'a Path>,
    scratch: Option<&'a Path>,
    wish: Option<restore::Wish>,
}

/// Runs a subcommand of `nacre store` on the store. Returns the text to print and the exit code.
fn run(command: &StoreCommand, job: &Job<'_>, bar: &Bar, inputs: Inputs<'_>) -> Result<(String, ExitCode)> {
    let Inputs { file, scratch, wish } = inputs;
    let text = match command {
        StoreCommand::Inspect { json, .. } => {
            let found = tools::inspect(job)?;
            if *json { json_of(&found)? } else { found.to_string() }
        }
        StoreCommand::Verify { json, .. } => {
            let found = tools::verify(job)?;
            node::check_format(&job.dir)?;
            let code = if found.is_sound() { ExitCode::SUCCESS } else { ExitCode::from(FAILED) };
            return Ok((if *json { json_of(&found)? } else { found.to_string() }, code));
        }
        StoreCommand::Export { despite_damage, .. } => tools::export(job, file, *despite_damage)?.to_string(),
        StoreCommand::Restore(flags) => restore::run(flags, wish.as_ref(), job, bar)?,
        StoreCommand::Import { merge: false, .. } => tools::import(job, file, false, MAX_DOWNTIME_MS)?.to_string(),
        StoreCommand::Import { merge: true, data, .. } => {
            tools::import(job, file, true, max_downtime_ms(data.home.as_deref(), &job.dir))?.to_string()
        }
        StoreCommand::Compact { .. } => match scratch {
            Some(scratch) => tools::compact_with_scratch(job, scratch)?.to_string(),
            None => tools::compact(job)?.to_string(),
        },
        StoreCommand::GoOnAlone { .. } => node::go_on_alone(&job.dir)?,
    };
    Ok((text, ExitCode::SUCCESS))
}

/// Returns the `nacre.restore.max-downtime-ms` of the node whose data are in `dir`. Without a `home`, its settings are
/// looked for beside that folder, and then where a start would look.
fn max_downtime_ms(home: Option<&Path>, dir: &Path) -> u64 {
    let home = home.or(dir.parent().filter(|above| above.join("conf").is_dir() && !above.as_os_str().is_empty()));
    Config::of_home(home.map(Path::to_owned)).map_or_else(
        |error| {
            // The rows can be merged all the same, also if this warning can't be shown.
            let _ = writeln!(io::stderr(), "nacre: the merge uses the default settings: {}", error.message());
            MAX_DOWNTIME_MS
        },
        |config| config.restore.max_downtime_ms,
    )
}

fn json_of(found: &impl serde::Serialize) -> Result<String> {
    let json = serde_json::to_string_pretty(found).map_err(|error| Error::Storage(error.to_string()))?;
    Ok(crate::error::escaped_json(&json) + "\n")
}
