//! Reads the command line of the program `nacre`, and runs the command that it names.
//!
//! Each command has a module of its name, with its flags and its help. Those of `load`, `drill` and `bench` are in
//! [`measure`](crate::measure). [`exit`] has the exit codes, and [`usage`] explains a wrong command line. [`remote`]
//! and [`terminal`] send the requests and print the results of the commands about a running node.

mod completions;
pub(crate) mod configs;
mod exit;
mod init;
pub(crate) mod journal;
mod man;
pub(crate) mod migrate;
pub(crate) mod notify;
mod offline;
mod online;
mod remote;
pub(crate) mod serve;
mod services;
mod site;
mod status;
pub(crate) mod store;
mod terminal;
mod time;
mod usage;
pub(crate) mod user;
mod values;
mod wait;
mod whereabouts;

use std::io;
use std::path::PathBuf;
use std::process::ExitCode;

use clap::error::ErrorKind;
use clap::parser::ValueSource;
use clap::{CommandFactory, FromArgMatches, Parser, Subcommand};

use self::configs::flags::ConfigsFlags;
use self::journal::flags::JournalFlags;
use self::migrate::flags::MigrateFlags;
use self::notify::NotifyCommand;
use self::offline::OfflineFlags;
use self::online::OnlineFlags;
use self::services::ServicesFlags;
use self::status::StatusFlags;
use self::store::StoreFlags;
use self::user::{UserCommand, UserFlags};
use crate::measure::bench::flags::{BenchFlags, LightnessFlags};
use crate::measure::drill::flags::{ConfigDrillFlags, DrillFlags, WatchFlags};
use crate::measure::load::flags::{ConfigLoadFlags, LoadFlags};
use crate::measure::{bench, drill, load};
use crate::model::release;
use crate::os::signals;
use crate::settings::flags::{Flags, StartFlags};

/// A server for Nacos clients that does not forget its instances
#[derive(Debug, Parser)]
#[command(name = "nacre", version, long_version = release::description())]
#[command(after_long_help = serve::HELP, args_conflicts_with_subcommands = true)]
#[command(help_template = "{about}\n{usage-heading} {name} [OPTIONS | <COMMAND>]\n\n{all-args}{after-help}")]
struct Cli {
    #[command(subcommand)]
    command: Option<Command>,
    #[command(flatten)]
    flags: Flags,
    #[command(flatten)]
    start: StartFlags,
}

#[derive(Debug, Subcommand)]
enum Command {
    /// Run a node, as nacre also does without a command
    #[command(after_long_help = serve::HELP)]
    Serve {
        #[command(flatten)]
        flags: Box<Flags>,
        #[command(flatten)]
        start: StartFlags,
    },
    /// Show whether a node is ready, and what needs attention
    #[command(after_long_help = status::HELP)]
    Status(StatusFlags),
    /// List the services, or the instances and subscribers of one
    #[command(after_long_help = services::HELP)]
    Services(ServicesFlags),
    /// Take all instances at an address offline
    #[command(after_long_help = offline::HELP)]
    Offline(OfflineFlags),
    /// Put all instances at an address back online
    #[command(after_long_help = online::HELP)]
    Online(OnlineFlags),
    /// Print a configuration, or check and apply them from files
    #[command(after_long_help = configs::flags::HELP)]
    Configs(Box<ConfigsFlags>),
    /// Set the values and secrets that configurations refer to
    #[command(after_long_help = values::HELP)]
    Values(values::ValuesFlags),
    /// Copy all data of a running Nacos 1.4, 2.x or 3.x
    #[command(after_long_help = migrate::flags::HELP)]
    Migrate(Box<MigrateFlags>),
    /// Print what has happened, or a service's list at a past time
    #[command(after_long_help = journal::flags::HELP)]
    Journal(Box<JournalFlags>),
    /// Try the notifications of a node
    #[command(subcommand)]
    Notify(NotifyCommand),
    /// Put load on nacre or Nacos, and check that it loses nothing
    #[command(after_long_help = load::flags::HELP)]
    Load {
        #[command(flatten)]
        flags: Box<LoadFlags>,
        #[command(flatten)]
        configurations: ConfigLoadFlags,
    },
    /// Kill and restart nacre or Nacos, and measure what clients notice
    #[command(after_long_help = drill::flags::HELP)]
    Drill {
        #[command(flatten)]
        flags: Box<DrillFlags>,
        #[command(flatten)]
        configurations: ConfigDrillFlags,
        #[command(flatten)]
        watch: WatchFlags,
    },
    /// Measure how fast each durability mode is on this machine
    #[command(after_long_help = bench::flags::HELP)]
    Bench {
        #[command(flatten)]
        flags: Box<BenchFlags>,
        #[command(flatten)]
        lightness: LightnessFlags,
    },
    /// Write conf/application.properties
    ///
    /// The file lists and explains all properties. An existing file is never replaced.
    Init {
        /// Home directory [env: NACOS_HOME] [default: .]
        #[arg(long, value_name = "DIR")]
        home: Option<PathBuf>,
    },
    /// Inspect, check, back up and move the data of a node
    Store {
        #[command(flatten)]
        flags: StoreFlags,
        /// Data directory of the node [default: HOME/data]
        // A global flag needs an id of its own, or it would also fill `--data-dir` of the node.
        #[arg(id = "store_dir", long = "data-dir", value_name = "DIR", global = true)]
        data_dir: Option<PathBuf>,
        /// Directory for temporary copies of a store
        ///
        /// The default is the system's directory for temporary files. On a full disk, compact needs one on another disk.
        #[arg(long, value_name = "DIR", global = true)]
        scratch: Option<PathBuf>,
    },
    /// Help users who can't log in any more
    User(UserFlags),
    /// Print a completion script for a shell
    #[command(after_help = "nacre completions bash > /usr/share/bash-completion/completions/nacre")]
    Completions {
        /// Name of the shell
        shell: clap_complete::Shell,
    },
    /// Print the manual page
    #[command(after_help = "nacre man | man -l -")]
    Man,
}

/// Runs the command in the arguments of this process, and returns its exit code.
pub fn run() -> ExitCode {
    signals::end_as_first_process();
    let cli = match parse() {
        Ok(cli) => cli,
        Err(error) => return usage::explain(&error, program()),
    };
    match cli.command.unwrap_or_else(|| Command::Serve { flags: Box::new(cli.flags), start: cli.start }) {
        Command::Serve { flags, start } => serve::command(*flags, &start),
        Command::Status(flags) => exit::code_as_grep(status::run(&flags)),
        Command::Services(flags) => exit::code_as_grep(services::run(&flags)),
        Command::Offline(flags) => exit::code_as_grep(offline::run(&flags)),
        Command::Online(flags) => exit::code_as_grep(online::run(&flags)),
        Command::Configs(flags) => exit::code_as_grep(configs::run(&flags)),
        Command::Values(flags) => exit::code_as_grep(values::run(&flags)),
        Command::Migrate(flags) => migrate::command(&flags),
        Command::Journal(flags) => exit::code(journal::run(&flags, &mut io::stdout().lock(), &mut io::stderr())),
        Command::Notify(NotifyCommand::Test { home }) => self::notify::test(home),
        Command::Load { flags, configurations } => exit::code(load::run(&flags, &configurations)),
        Command::Drill { flags, watch, .. } if watch.watch => exit::code(drill::watch(&flags, &watch)),
        Command::Drill { flags, configurations, .. } => exit::code(drill::run(&flags, &configurations)),
        Command::Bench { flags, lightness } => exit::code(bench::run(&flags, &lightness)),
        Command::Init { home } => init::command(home),
        Command::Store { flags, data_dir, scratch } => store::command(&flags.command, data_dir, scratch.as_deref()),
        Command::User(UserFlags { command: UserCommand::Try(flags) }) => user::trial::run(&flags),
        Command::User(UserFlags { command: UserCommand::Passwd { user, stdin, home } }) => {
            user::passwd(&user, stdin, home)
        }
        Command::Completions { shell } => completions::command(shell, program()),
        Command::Man => man::command(program()),
    }
}

/// Returns the definition of all commands and flags.
fn program() -> clap::Command {
    // With so many commands, the first screen has no line for these flags. `nacre serve -h` shows them.
    let is_left_out = |flag: &clap::Arg| matches!(flag.get_long(), Some("check-config" | "data-dir" | "dns"));
    usage::shorten(Cli::command()).mut_args(|flag| if is_left_out(&flag) { flag.hide_short_help(true) } else { flag })
}

/// Parses the command line.
fn parse() -> Result<Cli, clap::Error> {
    let given = program().try_get_matches()?;
    if let Some(load) = given.subcommand_matches("load") {
        LoadFlags::check_given(load).map_err(|error| clap::Error::raw(ErrorKind::ArgumentConflict, error))?;
    }
    let mut cli = Cli::from_arg_matches(&given)?;
    if let (Some(Command::Drill { watch, .. }), Some(drill)) = (&mut cli.command, given.subcommand_matches("drill")) {
        watch.narrow(drill);
    }
    let target = match &mut cli.command {
        Some(Command::Load { flags, .. }) => &mut flags.target,
        Some(Command::Drill { flags, .. }) => &mut flags.target,
        _ => return Ok(cli),
    };
    if given.subcommand().is_some_and(|(_, flags)| flags.value_source("server") != Some(ValueSource::CommandLine)) {
        target.server = whereabouts::url(None, None).map_err(|error| clap::Error::raw(ErrorKind::Io, error))?;
    }
    Ok(cli)
}

#[cfg(test)]
mod tests {
    use crate::measure::bench::operations::assert_coverage;

    /// Returns the names of all commands that have no commands below them.
    fn commands(command: &clap::Command, name: &str) -> Vec<String> {
        let below = command.get_subcommands().flat_map(|one| commands(one, &format!("{name} {}", one.get_name())));
        if command.has_subcommands() { below.collect() } else { vec![name.to_owned()] }
    }

    #[test]
    fn every_command_is_timed_by_the_benchmark_or_omitted_with_a_reason() {
        assert_coverage(&commands(&super::program(), "nacre"), |name| name.starts_with("nacre "));
    }
}
