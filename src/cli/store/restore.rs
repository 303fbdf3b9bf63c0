//! Carries out `nacre store restore`, which finds a backup, asks, and puts it in the place of a stopped node's data.

use std::path::{Path, PathBuf};

use crate::backup::{Candidate, Found, search};
use crate::cli::{terminal, time};
use crate::error::{Error, Result, one_line};
use crate::model::configuration::value::key_id;
use crate::model::kind::RowKind;
use crate::model::plural::some_of;
use crate::os::clock::wall_now_ms;
use crate::settings::Config;
use crate::store::tools::{self, Accounts, Comparison, Job, Source};
use crate::telemetry::progress::Bar;

/// The lines of a plan, each with its title.
type Facts = Vec<(&'static str, Vec<String>)>;

#[derive(Debug, Clone, PartialEq, Eq, clap::Args)]
pub(crate) struct RestoreFlags {
    /// A backup, or a directory of backups [default: nacre.backup.dir]
    #[arg(value_name = "FILE or DIRECTORY")]
    source: Option<PathBuf>,
    /// Take the latest backup up to this time, such as "2026-12-26 03:12", 03:12 or -2h
    #[arg(long, value_name = "TIME", allow_hyphen_values = true)]
    at: Option<String>,
    /// Only move the data aside, on each other member of a cluster that is restored
    #[arg(long, conflicts_with_all = ["source", "at"])]
    empty: bool,
    /// Also take the users, roles and permissions of the backup
    ///
    /// Otherwise the present ones stay, if the data directory has those of the same node or cluster.
    #[arg(long, conflicts_with = "empty")]
    accounts: bool,
    /// Don't ask
    #[arg(long, short = 'y')]
    yes: bool,
    /// Home directory [env: NACOS_HOME] [default: .]
    ///
    /// The settings in it say where the data directory and the backups are.
    #[arg(long, value_name = "HOME")]
    pub(super) home: Option<PathBuf>,
}

/// Where to look for the backup, and the latest date that it may have, in Unix ms.
pub(super) struct Wish {
    source: PathBuf,
    until_ms: Option<u64>,
}

impl RestoreFlags {
    /// Returns `None` for `--empty`. An error is a mistake in the flags or the settings.
    pub(super) fn wish(&self) -> Result<Option<Wish>> {
        if self.empty {
            return Ok(None);
        }
        let until_ms = self.at.as_deref().map(|at| time::parse("--at", at, &jiff::ZonedDateTime::now())).transpose()?;
        let source = match &self.source {
            Some(source) => source.clone(),
            None => backup_dir(&Config::of_home(self.home.clone())?)?,
        };
        // The backup is read once to show it, and once to import it.
        if source.as_os_str() == "-" || source.exists() && !source.is_file() && !source.is_dir() {
            return Err(Error::Input("a restore can't read a pipe: save the backup to a file first".into()));
        }
        Ok(Some(Wish { source, until_ms }))
    }
}

fn backup_dir(config: &Config) -> Result<PathBuf> {
    config.backup.folder(&config.home)?.ok_or_else(|| {
        Error::Input(format!(
            "name a backup or a directory of backups, because the settings in {} have no nacre.backup.dir",
            config.home.display()
        ))
    })
}

/// Shows the plan, and carries it out if the user agrees. Returns the text to print afterwards.
pub(super) fn run(flags: &RestoreFlags, wish: Option<&Wish>, job: &Job<'_>, bar: &Bar) -> Result<String> {
    tools::check_stopped(&job.dir)?;
    let backup = wish.map(|wish| choose(job, wish, bar)).transpose()?;
    let effects = backup.as_ref().map(|backup| effects(flags, job, backup)).unwrap_or_default();
    bar.clear();
    terminal::print(&plan(&job.dir, backup.as_ref(), effects))?;
    let question = if backup.is_some() { "Restore this backup?" } else { "Empty the data directory?" };
    if !flags.yes && !terminal::confirm(question)? {
        return Err(Error::Setup("nothing was changed".into()));
    }
    let was_member = tools::has_raft_log(&job.dir);
    let source =
        backup.as_ref().map(|Candidate { file, summary, .. }| Source { file, summary, wants_accounts: flags.accounts });
    let restored = tools::restore(job, source)?;
    let next = match &backup {
        None => "In a cluster, start the members when one has the backup and all others are empty.",
        Some(backup) if was_member || backup.summary.position.is_some() => {
            "In a cluster, run `nacre store restore --empty` on every other member before you start any."
        }
        Some(_) => "Start the node now.",
    };
    Ok(terminal::escaped_lines(&restored.to_string()) + &terminal::sentence(next))
}

fn choose(job: &Job<'_>, Wish { source, until_ms }: &Wish, bar: &Bar) -> Result<Candidate> {
    let found = search(job, source, until_ms.unwrap_or(u64::MAX))?;
    bar.clear();
    if let (true, [(file, why)]) = (source.is_file(), &*found.damaged) {
        return Err(Error::Setup(format!("{} can't be restored: {why}", file.display())));
    }
    for (file, why) in &found.damaged {
        terminal::remark(&format!("{} is skipped, because it is damaged: {why}", file.display()));
    }
    if let Some(choice) = found.choice() {
        return Ok(choice.clone());
    }
    let source = source.display();
    if found.candidates.is_empty() {
        let until = until_ms.map(|ms| format!(" up to {}", terminal::time(ms))).unwrap_or_default();
        return Err(Error::Setup(format!("{source} has no sound backup{until}")));
    }
    terminal::print(&list(&found))?;
    Err(Error::Setup(format!(
        "{source} has {} series of backups, and a later one may be from a node that had lost its data: name the file \
         to restore",
        found.series
    )))
}

/// Describes the latest sound backup of each series. A path is never shortened, so that it can be copied.
fn list(found: &Found) -> String {
    let describe = |backup: &Candidate| {
        let path = one_line(&backup.file.display().to_string());
        format!("{path}\n{}\n", terminal::facts(&facts(backup)))
    };
    found.candidates.iter().map(describe).collect()
}

fn plan(dir: &Path, backup: Option<&Candidate>, effects: Facts) -> String {
    let dir = std::path::absolute(dir).unwrap_or_else(|_| dir.to_owned());
    let old = if tools::has_files_to_move(&dir) { "its data are moved aside" } else { "it has no data" };
    let mut text = backup.map(|backup| one_line(&backup.file.display().to_string()) + "\n").unwrap_or_default();
    let mut all = backup.map(facts).unwrap_or_default();
    all.extend(effects);
    all.push(("Data directory", vec![format!("{}; {old}", dir.display())]));
    text += &terminal::facts(&all);
    text
}

/// Says what becomes of the accounts and the secrets.
fn effects(flags: &RestoreFlags, job: &Job<'_>, backup: &Candidate) -> Facts {
    let found = Comparison::new(job, &backup.summary, flags.accounts);
    let age = backup
        .date_ms
        .map_or_else(|| "of unknown age".to_owned(), |ms| terminal::span(wall_now_ms().saturating_sub(ms)) + " old");
    let whose = match found.accounts {
        Accounts::Present if found.differences.is_empty() => {
            "the present ones stay; the backup has the same".to_owned()
        }
        Accounts::Present => "the present ones stay; --accounts takes those of the backup".to_owned(),
        Accounts::Backup => format!("those of the backup, which are {age}; access that was withdrawn since is back"),
        Accounts::Completed => "the present ones stay, and those of the backup that damage has taken return".to_owned(),
    };
    let admins =
        found.added_admins.iter().map(|user| format!("the administrator {user} is added, because these have none"));
    let accounts = found.has_accounts.then_some(whose).into_iter().chain(found.differences).chain(admins);
    let mut secrets = Vec::from_iter(
        found.older_secrets.iter().map(|key| format!("{key} has changed since, and goes back to an older text")),
    );
    // With --data-dir, these may not be the node's settings, so the line names them.
    if let Ok(config) = Config::of_home(flags.home.clone()) {
        let keys = Vec::from_iter(config.secret_keys.0.iter().filter_map(|key| key_id(key)));
        let locked = backup.summary.secrets_without(&keys);
        secrets.extend(
            locked.iter().map(|key| format!("{key} needs a key that the settings in {} lack", config.home.display())),
        );
    }
    vec![("Accounts", accounts.collect()), ("Secrets", secrets)]
}

fn facts(Candidate { date_ms, summary, .. }: &Candidate) -> Facts {
    let damage = if summary.broken.is_empty() { Vec::new() } else { vec![some_of(&summary.broken)] };
    let shown = summary.kinds.iter().filter(|(kind, _)| !matches!(kind, RowKind::TextPieces | RowKind::RaftPosition));
    let contents: Vec<String> = shown.map(|(kind, rows)| format!("{rows} {}", kind.name_for(*rows))).collect();
    vec![
        ("Date", vec![date_ms.map_or_else(|| "unknown".to_owned(), terminal::time)]),
        ("Contents", vec![if contents.is_empty() { "nothing".to_owned() } else { contents.join(", ") }]),
        ("Raft entry", summary.position.iter().map(|position| position.index.to_string()).collect()),
        ("Damage", damage),
    ]
}
