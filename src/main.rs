//! Reads the command line of `nacre`, runs the server or one of the tools, and chooses the exit code.

use std::io::{self, Write as _};
use std::os::unix::process::CommandExt as _;
use std::path::{Path, PathBuf};
use std::process::ExitCode;

use clap::error::ErrorKind;
use clap::{CommandFactory, FromArgMatches, Parser, Subcommand};
use nacre::config::flags::{
    BenchFlags, ConfigDrillFlags, ConfigLoadFlags, ConfigsFlags, DrillFlags, JournalFlags, LightnessFlags, LoadFlags,
    MigrateFlags, NotifyCommand, StartFlags, UserCommand, UserFlags, WatchFlags,
};
use nacre::config::{self, Config, Flags, Source, StoreCommand, StoreFlags};
use nacre::error::{Error, Result, one_line};
use nacre::model::release;
use nacre::node;
use nacre::store::tools::{self, Job, Owner};
use nacre::telemetry::progress::Bar;
use nacre::telemetry::{self, Logging};
use nacre::tools::Verdict;

#[global_allocator]
static ALLOCATOR: mimalloc::MiMalloc = mimalloc::MiMalloc;

/// Exit code when the node could not start or failed while it was running.
const FAILED: u8 = 1;
/// Exit code for wrong flags and a wrong configuration. Starting again without correcting them would fail as well.
const MISCONFIGURED: u8 = 2;
/// Exit code of `nacre load`, `nacre drill` and `nacre bench` after a test with a bad result, for example because the
/// server has lost data. `nacre migrate` ends with it if it had to leave something out.
const BAD_RESULT: u8 = 1;
/// Exit code of `nacre load`, `nacre drill` and `nacre bench` if the test could not be run, for example because the
/// server can't be reached. `nacre migrate` ends with it if it has copied nothing.
const NO_RESULT: u8 = 3;

const EPILOGUE: &str = "\
Examples:
  nacre                                    listen on the ports 8848 and 9848, keep the data in ./data
  nacre --home /srv/nacre --port 8849      use another folder and port
  nacre --durability written               write faster; survive a killed process, but no power loss
  nacre --preload config.sql               start with the configurations of an SQL dump
  nacre --owned --home /tmp/test           take free ports, print them, end with the parent process
  nacre --check-config                     show all properties and where their values come from
  SERVER_PORT=8849 nacre                   set a property by an environment variable

Flags win over environment variables, and variables over the file HOME/conf/application.properties. \
`nacre init` writes this file, which lists every property with its default. Properties have the same names as in Nacos.

Files:
  HOME/conf/application.properties    the configuration
  HOME/conf/cluster.conf              the members of the cluster
  HOME/data                           the store; locked while the node runs
  HOME/logs                           log files; the log also goes to standard error

Signals:
  SIGTERM, Ctrl-C    finish the requests in progress and stop; a second signal stops at once
  SIGHUP             read the configuration again

Exit codes:
  0  the node was stopped by a signal or with its parent, or --check-config found no error
  1  the node could not start or failed; one line on standard error says why
  2  the flags or the configuration are wrong; one line on standard error says where";

const MIGRATE_EPILOGUE: &str = "\
Examples:
  nacre migrate --from http://nacos.example:8848 --dry-run            show what would be copied
  nacre migrate --from http://nacos.example:8848 --home /srv/nacre    copy into /srv/nacre/data
  nacre migrate --from nacos.example --home /srv/nacre --verify       name what has changed since the copy
  NACRE_PASSWORD=... nacre migrate --from nacos.example --username nacos

The command copies namespaces, configurations with their variants, services, clusters, persistent and ephemeral \
instances, users with their passwords, roles, permissions and switches. It changes nothing in Nacos. The data folder \
gets the whole copy or nothing.

Afterwards, stop Nacos and start nacre at its address. The ephemeral instances wait for their clients as after a \
restart. For a cluster, copy into the folder of one member before any member is started.

Exit codes:
  0  everything was copied; with --verify, nothing has changed in Nacos
  1  the copy was made, but some things had to be left out; with --verify, Nacos has changed; the result names them
  2  the flags or the configuration are wrong; one line on standard error says what
  3  nothing was copied or compared, for example because the password is wrong or the folder has data";

const CONFIGS_EPILOGUE: &str = "\
Examples:
  nacre configs pull configs --namespace prod          write a namespace to the folder configs
  nacre configs check configs                          find mistakes in names and syntax
  nacre configs diff configs --namespace prod          show what would change
  nacre configs apply configs --namespace prod --wait  change it, and wait for the applications
  nacre configs apply namespace:dev --namespace test   copy one namespace to another
  nacre configs apply config.sql                       load an SQL dump of Nacos, with its namespaces
  nacre configs undo 12                                take a change set back

Exit codes:
  0  check and diff have found nothing, or the command is done
  1  check has found mistakes or diff differences; an apply was declined, or its plan was outdated; listeners stay behind
  2  an error; one line on standard error says what";

const JOURNAL_EPILOGUE: &str = "\
Examples:
  nacre journal                                              the latest entries of the node in this folder
  nacre journal --server localhost --follow                  those of a running node, and all that follow
  nacre journal --kind configuration --user ann --since -7d  what one user has published
  nacre journal --service orders --at \"2026-12-26 03:12\"     the list of a service as it was then

A time is a date with a time of day, a time of day alone, a span such as -2h or -30m, a Unix time, or `now`. Without \
a zone, it is in that of this machine.

Exit codes:
  0  the entries or the list were printed
  1  the time lies in a gap or before what the journal keeps; one line on standard error says which
  2  the flags are wrong, or the time is in the future
  3  the journal can't be read";

const LOAD_EPILOGUE: &str = "\
Examples:
  nacre load --server http://127.0.0.1:8848
  nacre load --server http://127.0.0.1:8848 --scenario beat-light --connections 64 --duration 30s
  nacre load --server http://127.0.0.1:8848 --scenario register --rate 20000 --json load.json
  nacre load --server http://127.0.0.1:8848 --grpc --services 500 --duration 2m
  nacre load --server http://127.0.0.1:8848 --grpc --scenario churn --services 100 --subscribers 300
  nacre load --server http://127.0.0.1:8848 --scenario config-read --configurations 1000
  nacre load --server http://127.0.0.1:8848 --scenario config-listen --listeners 500 --grpc

The tool registers instances in services named nacre-load-SEED-*, and removes them at the end (unless --keep is given). \
Before that it reads all lists and compares them with the acknowledged requests.

With --grpc, the scenarios register, list and churn are sent over gRPC. A connection holds one instance of a service, \
so --connections must be at least --instances. The last lists that --subscribers receive are compared too.

With --grpc and no scenario it sends no load. Instead, each instance has a client of its own, which registers it and \
stays connected, like an application with the Java client 2.5. The tool measures how long all clients take to register. \
When you restart the server meanwhile, it also measures how long they take to return.

The scenarios config-* publish configurations named nacre-load-SEED-*.yaml, check every text that they read, and remove \
the configurations at the end (unless --keep is given). With --grpc they send the same requests over gRPC.

Exit codes:
  0  the server has everything that was acknowledged
  1  something that was acknowledged is missing or wrong, a listener has missed a text, or nothing was acknowledged
  2  the flags are wrong; one line on standard error says what
  3  the load could not be sent, for example because there is no server";

const DRILL_EPILOGUE: &str = "\
Examples:
  nacre drill --server http://127.0.0.1:8848 --start 'nacre serve --home /srv/nacre --port 8848' --html drill.html
  nacre drill --server http://127.0.0.1:8848 --start 'nacre serve --durability off' --clients 500 --rounds 3
  nacre drill --server http://127.0.0.1:8848 --start 'bash nacos/bin/startup.sh -m standalone' --kill TERM --down 2s
  nacre drill --server http://127.0.0.1:8848 --start 'bash nacos/bin/startup.sh -m standalone' --grpc
  nacre drill --server http://127.0.0.1:8848 --start 'nacre serve --home /srv/nacre' --configurations 100
  nacre drill --server http://127.0.0.1:8848 --start 'nacre serve' --pid 4711 --watch --probe http://127.0.0.1:8080/

The drill starts a server, kills it and starts it again. Meanwhile its clients beat like the Java client 1.4.2, \
register again when the server doesn't know them any more, and receive pushes. At the end the server is stopped \
(unless --leave-running is given).

With --grpc, the clients behave like the Java client 2.5. They have no heartbeats but keep a connection open. After a \
restart, all of them connect and register again. The drill only counts those whose instance the server had lost.

With --configurations, the clients publish, read and listen to configurations named nacre-drill-SEED-*.yaml instead, \
which are removed at the end. The server must never lose an acknowledged text, answer that a configuration doesn't \
exist, or go back to an older text.

With --watch, the drill registers nothing and watches your own applications. It shows for each service how long its \
list was short, which instances never came back, and which lost an operator's change. A server that ran before the \
drill is left running, even if the drill is killed.

Reports hide the passwords and keys in --start, --stop and --probe that a name or a URL shows to be one.

Exit codes:
  0  all results are within the limits (--max-missing and the other flags --max-*)
  1  a limit was exceeded, the lists did not become complete again, or a configuration was lost or wrong
  2  the flags are wrong; one line on standard error says what
  3  the drill could not be run, for example because the server doesn't start or there is nothing to watch";

const BENCH_EPILOGUE: &str = "\
Examples:
  nacre bench                                               measure the usual parts, print tables
  nacre bench --html bench.html --json bench.json           also write the results to files
  nacre bench --only persistence                            what does persistence cost on this machine?
  nacre bench --only lightness --baseline ./nacre-old       compare memory and CPU time with another version
  nacre bench --only rates --modes synced,off --rounds 9    compare two durability modes
  nacre bench --only scale --scale 10k,100k,1m              measure restarts, memory and disk
  nacre bench --only service                                measure one service with 10,000 instances
  nacre bench --only config-read,config-scale               measure reads and memory of configurations

The tool starts nodes on free ports of the loopback interface. Their data are in a new folder in the working directory \
(or in --dir, to measure another disk). At the end the nodes are stopped and the folder is removed.

Exit codes:
  0  everything was measured
  1  everything was measured, but something that was acknowledged is missing
  2  the flags are wrong; one line on standard error says what
  3  the measurement failed, for example because a node doesn't start";

/// A service registry and configuration service for Nacos clients that does not forget its instances
#[derive(Debug, Parser)]
#[command(name = "nacre", version, long_version = release::description())]
#[command(after_help = EPILOGUE, args_conflicts_with_subcommands = true)]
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
    /// Run a node. This is what nacre does without a command
    #[command(after_help = EPILOGUE)]
    Serve {
        #[command(flatten)]
        flags: Box<Flags>,
        #[command(flatten)]
        start: StartFlags,
    },
    /// Check, compare and apply configurations from files, and undo that
    #[command(after_help = CONFIGS_EPILOGUE)]
    Configs(Box<ConfigsFlags>),
    /// Copy all data of a running Nacos 1.4, 2.x or 3.x into a new data folder
    #[command(after_help = MIGRATE_EPILOGUE)]
    Migrate(Box<MigrateFlags>),
    /// Print what has happened on a node, or the list of a service at a past time
    #[command(after_help = JOURNAL_EPILOGUE)]
    Journal(Box<JournalFlags>),
    /// Try the notifications of a node
    #[command(subcommand)]
    Notify(NotifyCommand),
    /// Send requests to a server and check that it keeps what it acknowledges. Works with nacre and Nacos
    #[command(after_help = LOAD_EPILOGUE)]
    Load {
        #[command(flatten)]
        flags: Box<LoadFlags>,
        #[command(flatten)]
        configurations: ConfigLoadFlags,
    },
    /// Kill and restart a server and measure what its clients notice. Works with nacre and Nacos
    #[command(after_help = DRILL_EPILOGUE)]
    Drill {
        #[command(flatten)]
        flags: Box<DrillFlags>,
        #[command(flatten)]
        configurations: ConfigDrillFlags,
        #[command(flatten)]
        watch: WatchFlags,
    },
    /// Measure how fast each durability mode is on this machine
    #[command(after_help = BENCH_EPILOGUE)]
    Bench {
        #[command(flatten)]
        flags: Box<BenchFlags>,
        #[command(flatten)]
        lightness: LightnessFlags,
    },
    /// Write conf/application.properties with all properties and their explanations. Never replaces a file
    Init {
        /// Home folder of the node [env: NACOS_HOME] [default: the working directory]
        #[arg(long, value_name = "DIR")]
        home: Option<PathBuf>,
    },
    /// Inspect, check, back up and move the data of a node
    Store {
        #[command(flatten)]
        flags: StoreFlags,
        /// Folder for temporary copies of a store [default: the system's folder for temporary files]. On a full disk,
        /// compact needs this flag, with a folder on another disk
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

fn main() -> ExitCode {
    let cli = match parse() {
        Ok(cli) => cli,
        Err(error) => return usage(&error),
    };
    match cli.command.unwrap_or_else(|| Command::Serve { flags: Box::new(cli.flags), start: cli.start }) {
        Command::Serve { flags, start } => serve(*flags, start),
        // As with diff and grep, every error has the exit code 2.
        Command::Configs(flags) => {
            exit_code(nacre::configs::run(&flags).map_err(|error| Error::Input(error.message().to_owned())))
        }
        Command::Migrate(flags) => migrate(&flags),
        Command::Journal(flags) => exit_code(nacre::recall::run(&flags, &mut io::stdout().lock(), &mut io::stderr())),
        Command::Notify(NotifyCommand::Test { home }) => notify(home),
        Command::Load { flags, configurations } => exit_code(nacre::tools::load::run_with(&flags, &configurations)),
        Command::Drill { flags, watch, .. } if watch.watch => exit_code(nacre::tools::drill::watch(&flags, &watch)),
        Command::Drill { flags, configurations, .. } => {
            exit_code(nacre::tools::drill::run_with(&flags, &configurations))
        }
        Command::Bench { flags, lightness } => exit_code(nacre::tools::bench::run_with(&flags, &lightness)),
        Command::Init { home } => match config::write_template(home, config::environment()) {
            Ok(path) => print(|out| writeln!(out, "wrote {}", path.display())),
            Err(error) => fail(FAILED, error.message()),
        },
        Command::Store { flags, scratch } => store(&flags.command, scratch.as_deref()),
        Command::User(UserFlags { command: UserCommand::Passwd { user, stdin, home } }) => passwd(&user, stdin, home),
        Command::Completions { shell } => print(|out| {
            clap_complete::generate(shell, &mut Cli::command(), "nacre", out);
            Ok(())
        }),
        Command::Man => print(|out| clap_mangen::Man::new(Cli::command()).render(out)),
    }
}

/// Parses the command line.
fn parse() -> Result<Cli, clap::Error> {
    let given = Cli::command().try_get_matches()?;
    if let Some(load) = given.subcommand_matches("load") {
        LoadFlags::check_given(load).map_err(|error| clap::Error::raw(ErrorKind::ArgumentConflict, error))?;
    }
    let mut cli = Cli::from_arg_matches(&given)?;
    if let (Some(Command::Drill { watch, .. }), Some(drill)) = (&mut cli.command, given.subcommand_matches("drill")) {
        watch.narrow(drill);
    }
    Ok(cli)
}

/// Returns the exit code of the subcommands that work with a server, such as `nacre load`.
fn exit_code(verdict: Result<Verdict>) -> ExitCode {
    match verdict {
        Ok(Verdict::Good) => ExitCode::SUCCESS,
        Ok(Verdict::Bad) => ExitCode::from(BAD_RESULT),
        Err(Error::Input(text)) => fail(MISCONFIGURED, &text),
        Err(error) => fail(NO_RESULT, error.message()),
    }
}

/// Runs `nacre migrate`, which copies a Nacos server.
fn migrate(flags: &MigrateFlags) -> ExitCode {
    let of_node = Flags { home: flags.home.clone(), data_dir: flags.data_dir.clone(), ..Flags::default() };
    let config = match Config::load(&of_node, config::environment()) {
        Ok(config) => config,
        Err(error) => return fail(MISCONFIGURED, error.message()),
    };
    let bar = Bar::on_terminal();
    let progress = |what: &str, done, of| bar.show(what, done, of);
    let result = if flags.verify {
        nacre::migrate::verify(flags, &config, &progress).map(|found| (found.to_string(), found.is_source_unchanged()))
    } else {
        nacre::migrate::run(flags, &config, &progress).map(|report| (report.to_string(), report.is_complete()))
    };
    bar.clear();
    exit_code(result.map(|(text, is_good)| {
        let is_printed = print(|out| out.write_all(text.as_bytes())) == ExitCode::SUCCESS;
        if is_printed && is_good { Verdict::Good } else { Verdict::Bad }
    }))
}

/// Runs `nacre notify test`.
fn notify(home: Option<PathBuf>) -> ExitCode {
    let config = Config::load(&Flags { home, ..Flags::default() }, config::environment());
    match config.and_then(|config| nacre::webhook::send_test(&config)) {
        Ok(line) => print(|out| writeln!(out, "{line}")),
        Err(Error::Unavailable(reason)) => fail(FAILED, &reason),
        Err(error) => fail(MISCONFIGURED, error.message()),
    }
}

/// Runs `nacre user passwd`, which sets a new password for `user`.
fn passwd(user: &str, stdin: bool, home: Option<PathBuf>) -> ExitCode {
    let flags = Flags { home, ..Flags::default() };
    let config = match Config::load(&flags, config::environment()) {
        Ok(config) => config,
        Err(error) => return fail(MISCONFIGURED, error.message()),
    };
    let given = match stdin.then(|| config::read_password(io::stdin().lock())).transpose() {
        Ok(given) => given.unwrap_or_default(),
        Err(error) => return fail(MISCONFIGURED, error.message()),
    };
    match node::check_user(&config, user).and_then(|()| node::set_password(&config.data_dir, user, &given)) {
        Ok(password) => print(|out| {
            let shown = if given.is_empty() { format!("the password {password}") } else { "the new password".into() };
            writeln!(out, "When the node starts, the user {user} gets {shown}")
        }),
        Err(error) => fail(FAILED, error.message()),
    }
}

/// Runs a subcommand of `nacre store`, such as `nacre store export`.
fn store(command: &StoreCommand, scratch: Option<&Path>) -> ExitCode {
    let (data, file) = match command.paths() {
        Ok(paths) => paths,
        Err(text) => return fail(MISCONFIGURED, &format!("{text} (see nacre store --help)")),
    };
    let flags = Flags { home: data.home, ..Flags::default() };
    let dir = data.dir.map_or_else(|| Config::load(&flags, config::environment()).map(|config| config.data_dir), Ok);
    let dir = match dir {
        Ok(dir) => dir,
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
    let owner = Owner::of(&job.dir);
    let done = run_store(command, &job, file.as_deref(), scratch);
    // These commands create files, also when they fail. If root has run them, the node could not read the files.
    let writes =
        matches!(command, StoreCommand::Import { .. } | StoreCommand::Compact { .. } | StoreCommand::GoOnAlone { .. });
    let has_written = writes && !matches!(done, Err(Error::Setup(_)));
    let taken = owner.filter(|_| has_written).map_or(Ok(()), |owner| owner.take_files());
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

/// Runs a subcommand of `nacre store` on the store. Returns the text to print and the exit code.
fn run_store(
    command: &StoreCommand,
    job: &Job<'_>,
    file: Option<&Path>,
    scratch: Option<&Path>,
) -> Result<(String, ExitCode)> {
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
        StoreCommand::Import { merge, .. } => tools::import(job, file, *merge)?.to_string(),
        StoreCommand::Compact { .. } => match scratch {
            Some(scratch) => tools::compact_with_scratch(job, scratch)?.to_string(),
            None => tools::compact(job)?.to_string(),
        },
        StoreCommand::GoOnAlone { .. } => node::go_on_alone(&job.dir)?,
    };
    Ok((text, ExitCode::SUCCESS))
}

fn json_of(found: &impl serde::Serialize) -> Result<String> {
    let json = serde_json::to_string_pretty(found).map_err(|error| Error::Storage(error.to_string()))?;
    Ok(json + "\n")
}

/// Prints the text that `write` produces, and returns the exit code.
fn print(write: impl FnOnce(&mut Vec<u8>) -> io::Result<()>) -> ExitCode {
    let mut text = Vec::new();
    let printed = write(&mut text).and_then(|()| io::stdout().lock().write_all(&text));
    // A reader such as `head` closes the pipe when it has seen enough. That is no error.
    let is_closed = printed.as_ref().is_err_and(|error| error.kind() == io::ErrorKind::BrokenPipe);
    if printed.is_ok() || is_closed { ExitCode::SUCCESS } else { ExitCode::from(FAILED) }
}

fn serve(flags: Flags, start: StartFlags) -> ExitCode {
    let (flags, config, logging) = match configure(flags, &start) {
        Ok(all) => all,
        Err(error) => return fail(MISCONFIGURED, error.message()),
    };
    if flags.check_config {
        return if show(&config).is_ok() { ExitCode::SUCCESS } else { ExitCode::from(FAILED) };
    }
    config.warnings.iter().for_each(|text| tracing::warn!("{text}"));
    if !config.unused.is_empty() {
        tracing::info!("these properties have no effect in nacre: {}", config.unused.join(", "));
    }
    let served = node::run_as_program(config, flags, start);
    // Write the waiting log lines first, so that the error is the last line on standard error.
    logging.stop();
    match served {
        Ok(false) => ExitCode::SUCCESS,
        Ok(true) => {
            let exec = |program| std::process::Command::new(program).args(std::env::args_os().skip(1)).exec();
            fail(FAILED, &format!("the node can't start again: {}", std::env::current_exe().map_or_else(|e| e, exec)))
        }
        Err(error) => fail(FAILED, error.message()),
    }
}

/// Reads the configuration and starts logging.
fn configure(flags: Flags, start: &StartFlags) -> Result<(Flags, Config, Logging)> {
    let flags = start.complete(flags, config::environment())?;
    let config = Config::load(&flags, config::environment())?;
    let logging = telemetry::start(&config.log)?;
    Ok((flags, config, logging))
}

/// Prints the answer to `--check-config`: every property with its value, and where the value was set.
fn show(config: &Config) -> io::Result<()> {
    let mut out = io::stdout().lock();
    writeln!(out, "# configuration is good; home {}, data {}", config.home.display(), config.data_dir.display())?;
    for line in config.summary() {
        writeln!(out, "# {line}")?;
    }
    for warning in &config.warnings {
        writeln!(out, "# warning: {warning}")?;
    }
    if let Some(advice) = config.advice() {
        writeln!(out, "# advice: {advice}")?;
    }
    if !config.unused.is_empty() {
        writeln!(out, "# ignored, because only Nacos needs them: {}", config.unused.join(", "))?;
    }
    for setting in &config.settings {
        match &setting.source {
            Source::Default => writeln!(out, "{}={}", setting.key.name, setting.value())?,
            source => writeln!(out, "{}={}    (from {source})", setting.key.name, setting.value())?,
        }
    }
    out.flush()
}

/// Handles a command line that doesn't lead to a command. Prints the help and the version in the format of the library
/// `clap`, and any error as a single line.
fn usage(error: &clap::Error) -> ExitCode {
    if matches!(error.kind(), ErrorKind::DisplayHelp | ErrorKind::DisplayVersion) {
        return if error.print().is_ok() { ExitCode::SUCCESS } else { ExitCode::from(FAILED) };
    }
    let text = error.to_string();
    let lines: Vec<&str> = text
        .lines()
        .map(str::trim)
        .take_while(|line| !line.starts_with("Usage:") && !line.starts_with("For more information"))
        .filter(|line| !line.is_empty())
        .collect();
    let line = lines.join("; ");
    fail(MISCONFIGURED, &format!("{} (see nacre --help)", line.strip_prefix("error: ").unwrap_or(&line)))
}

/// Prints an error as one line on standard error and returns the exit code.
fn fail(code: u8, text: &str) -> ExitCode {
    // If standard error can't be written, the exit code alone has to say that something failed.
    let _ = writeln!(io::stderr().lock(), "nacre: {}", one_line(text));
    ExitCode::from(code)
}
