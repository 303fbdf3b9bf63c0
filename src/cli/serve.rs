//! Carries out `nacre serve`, which runs a node as the only job of this process.
//!
//! Everything that concerns the whole process is here, and not in `node`: the logger, the signals, the service manager
//! and the parent process.

mod parent;
mod signals;
mod systemd;

use std::io::{self, Write as _};
use std::process::ExitCode;
use std::time::Duration;

use futures_util::future::OptionFuture;

use super::exit::{FAILED, MISCONFIGURED, fail};
use crate::error::{Result, without_passwords};
use crate::node::{self, Controls, Parts, Serving};
use crate::os::process::{self, CAN_START_AGAIN};
use crate::os::task::erased;
use crate::settings::flags::StartFlags;
use crate::settings::{self, Config, Flags, Source};
use crate::store::Progress;
use crate::store::tools::settle_restore;
use crate::telemetry::progress::Bar;
use crate::telemetry::{self, Logging};

/// Text below the help of this command.
pub(super) const HELP: &str = "\
Examples:
  nacre                                  use port 8848 and the directory ./data
  nacre --home /srv/nacre --port 8849    use another directory and port
  nacre --durability written             write faster, but risk a power loss
  nacre --preload config.sql             load the configurations of an SQL dump
  nacre --owned --home /tmp/test         take free ports, end with the parent
  nacre --check-config                   show all properties and their origins
  SERVER_PORT=8849 nacre                 set a property in the environment

Flags win over environment variables, and variables over the file HOME/conf/application.properties. \
`nacre init` writes this file, which lists every property with its default. Properties have the same names as in Nacos.

Files:
  HOME/conf/application.properties    the configuration
  HOME/conf/cluster.conf              the members of the cluster
  HOME/data                           the store; locked while the node runs
  HOME/logs                           log files; the log also goes to standard error

Signals:
  SIGTERM, Ctrl-C    finish the requests in progress and stop; a second signal stops at once
  SIGHUP             read the configuration again; on Windows, restart the node instead

Exit codes:
  0  the node was stopped by a signal, or by or with its parent, or --check-config found no error
  1  the node could not start or failed; one line on standard error says why
  2  the flags or the configuration are wrong; one line on standard error says where";

/// Why a node has stopped without an error.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(crate) enum Ending {
    /// A signal has asked for it.
    Signal,
    /// The parent has written `stop`.
    Parent,
    /// The list of members has come to name the node, which has to start again to join them.
    Join,
}

pub(super) fn command(flags: Flags, start: &StartFlags) -> ExitCode {
    let (flags, config, logging) = match configure(flags, start) {
        Ok(all) => all,
        Err(error) => return fail(MISCONFIGURED, error.message()),
    };
    if flags.check_config {
        return if show(&config).is_ok() { ExitCode::SUCCESS } else { ExitCode::from(FAILED) };
    }
    node::introduce(&config);
    let mut served = run(config, flags.clone(), start, true);
    // Where the process can't be replaced, the next node runs in this one, and goes on with its log.
    while served == Ok(Ending::Join) && !CAN_START_AGAIN {
        let config = Config::load(&flags, settings::environment());
        served = config.and_then(|config| run(config, flags.clone(), start, true));
    }
    // Write the waiting log lines first, so that the error is the last line on standard error.
    logging.stop();
    match served {
        Ok(Ending::Signal | Ending::Parent) => ExitCode::SUCCESS,
        Ok(Ending::Join) => fail(FAILED, &format!("the node can't start again: {}", process::start_again())),
        Err(error) => fail(FAILED, error.message()),
    }
}

/// Runs a node until it has to stop. After a SIGHUP, it reads its configuration again with the same `flags`. The
/// result is only [`Ending::Join`] if the caller `can_restart` the process.
pub(crate) fn run(config: Config, flags: Flags, start: &StartFlags, can_restart: bool) -> Result<Ending> {
    let lines = start.owned.then(parent::follow).transpose()?;
    process::use_small_pages();
    let mut parts = Parts::new()?;
    let may_join = can_restart && !start.owned && !start.forget_instances;
    let served = serve(&mut parts, config, flags, start, lines, may_join);
    // A process that ends now waits for no work that is left, such as a notification.
    let goes_on = served == Ok(Ending::Join) && !CAN_START_AGAIN;
    let stopped = parts.stop(if goes_on { node::STOP_PATIENCE } else { Duration::ZERO });
    if served == Ok(Ending::Parent) {
        parent::confirm_stop(stopped.clone());
    }
    served.and_then(|ending| stopped.map(|()| ending)).inspect(|_| tracing::info!("stopped"))
}

fn serve(
    parts: &mut Parts,
    config: Config,
    flags: Flags,
    start: &StartFlags,
    lines: Option<parent::Lines>,
    may_join: bool,
) -> Result<Ending> {
    let runtime = parts.runtime().clone();
    let hangups = signals::hangups(&runtime)?;
    let opened = parts.open(config, start, Box::new(show_progress()))?;
    // Until here, a signal simply ends the process. Once a client can get an answer, the stop has to be orderly.
    let signal = signals::stop_requested(&runtime)?;
    let controls = start.owned.then(|| opened.controls()).inspect(|kit| kit.set_refusing(start.hold_registrations));
    let Serving { app, addresses, reloader, drain, failure, listed } = parts.serve(opened)?;
    systemd::ready(&systemd::status(&app));
    let obey = |(controls, lines)| runtime.spawn(erased(parent::obey(app.clone(), addresses, controls, lines)));
    let obeying = OptionFuture::from(controls.clone().zip(lines).map(obey));
    let watching = runtime.spawn(erased(systemd::watch(app.clone())));
    let reloading = runtime.spawn(erased(signals::reload(hangups, flags, reloader, app)));
    let ending = runtime.block_on(async {
        tokio::select! {
            () = signal => Ok(Ending::Signal),
            Some(Ok(())) = obeying => Ok(Ending::Parent),
            error = failure => Err(error),
            () = listed, if may_join => Ok(Ending::Join),
        }
    });
    reloading.abort();
    if ending == Ok(Ending::Join) {
        systemd::reloading()
    } else {
        systemd::stopping(drain())
    }
    controls.iter().for_each(Controls::prepare_stop);
    parts.close_ports();
    watching.abort();
    ending
}

/// Returns a function that shows how many of the stored data have been read, both on the terminal and in the status of
/// the service manager, until it is dropped.
fn show_progress() -> impl Fn(Progress) {
    let bar = Bar::on_terminal();
    let service_manager = systemd::RestoreNotifier::start();
    move |progress| {
        bar.show("restoring rows", progress.rows, progress.expected_rows);
        service_manager.show(progress);
    }
}

/// Reads the configuration and starts logging.
fn configure(flags: Flags, start: &StartFlags) -> Result<(Flags, Config, Logging)> {
    let flags = start.complete(flags, settings::environment())?;
    let mut config = Config::load(&flags, settings::environment())?;
    if !flags.check_config {
        // The checks below read the data folder. If this fails, it fails again at the start, with the right exit code.
        let _ = settle_restore(&config.data_dir);
    }
    node::access::complete(&mut config)?;
    node::check_members(&config)?;
    if flags.check_config {
        node::access::check_list(&config)?;
    }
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
        let (name, value) = (setting.key.name, without_passwords(setting.value()));
        match &setting.source {
            Source::Default => writeln!(out, "{name}={value}")?,
            source => writeln!(out, "{name}={value}    (from {source})")?,
        }
    }
    out.flush()
}
