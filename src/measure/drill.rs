//! Runs `nacre drill`, which restarts a server and measures what its clients notice.
//!
//! ```text
//! clients     register an instance, then send heartbeats like the Java client 1.4.2
//! consumers   read all instance lists several times a second
//! subscriber  waits for UDP pushes, which are messages about changed services
//!
//! server      run ... stop | down | start ... run until all lists stay complete
//!                    |---------- one round ---------------------------------|
//! ```
//!
//! With `--grpc`, the clients and the subscriber behave like the Java client 2.5 instead. Each keeps a connection open
//! and sends no heartbeats. The subscriber receives the pushes on its connection.
//!
//! The server is stopped and started again in several rounds. Clients and consumers write their observations to an
//! event log, and the results of each round are calculated from that log.
//!
//! With `--configurations`, the clients use configurations instead of instances, see the module `configurations`.
//! With `--watch`, the clients are the user's own applications, see the module `watch`.

mod changes;
mod client;
mod configurations;
mod events;
mod figures;
pub(crate) mod flags;
pub(super) mod gap;
mod guard;
mod outline;
mod process;
mod report;
mod round;
mod subscriber;
mod timeline;
mod watch;

use std::sync::Arc;
use std::time::Duration;

use self::process::ServerProcess;
use self::report::DrillFigures;
use self::round::Drill;
use self::timeline::Timeline;
use crate::error::{Error, Result};
use crate::measure::drill::flags::{ConfigDrillFlags, DrillFlags, WatchFlags};
use crate::measure::loadgen::client::Session;
use crate::measure::loadgen::report::Progress;
use crate::measure::loadgen::{RunInfo, allow_connections, check_system, signal};
use crate::model::verdict::Verdict;

/// Runs `nacre drill`, which restarts a server and measures what its clients notice.
///
/// # Errors
/// [`Error::Input`] for invalid flags; other errors when the server can't be started, stopped or used.
pub(crate) fn run(flags: &DrillFlags, configurations: &ConfigDrillFlags) -> Result<Verdict> {
    check_system("drill")?;
    check_spans(flags)?;
    if configurations.configurations.is_none() && flags.services > flags.clients {
        return Err(Error::Input("--services must not be more than --clients".into()));
    }
    let earlier = flags.with.iter().map(|path| Timeline::read(path)).collect::<Result<Vec<_>>>()?.concat();
    let session = Session::from_flags(&flags.target)?;
    allow_connections(flags.clients);
    let runtime = tokio::runtime::Builder::new_current_thread().enable_all().build();
    let runtime = runtime.map_err(|error| Error::Setup(format!("the tool can't start: {error}")))?;
    let mut server = ServerProcess::new(flags, session.server.address)?;
    if let Some(count) = configurations.configurations {
        let figures = runtime.block_on(configurations::run(flags, count, &session, &mut server));
        return figures.map_err(|error| with_log(error, &mut server))?.publish(flags);
    }
    let rounds = runtime.block_on(until_signal(run_rounds(flags, &session, &mut server)));
    let (info, rounds) = rounds.map_err(|error| with_log(error, &mut server))?;
    let figures = DrillFigures::new(info, flags, rounds);
    figures.report(&earlier).publish(&figures, flags.target.json.as_deref(), flags.html.as_deref())
}

/// Runs `nacre drill --watch`, which restarts a server and measures what that does to the user's own applications.
///
/// # Errors
/// The same as [`run`]. It is also an error if there is nothing to watch, or if a probe fails before the restart.
pub(crate) fn watch(flags: &DrillFlags, watch: &WatchFlags) -> Result<Verdict> {
    check_system("drill")?;
    check_spans(flags)?;
    watch::run(flags, watch)
}

/// Runs `work`, but fails at once when the user interrupts the drill.
pub(super) async fn until_signal<T>(work: impl Future<Output = Result<T>>) -> Result<T> {
    tokio::select! {
        result = work => result,
        () = signal() => Err(Error::Unavailable("interrupted".into())),
    }
}

/// Keeps the output of the server, and adds its path to the error. A mistake of the user needs no such output.
fn with_log(error: Error, server: &mut ServerProcess) -> Error {
    if matches!(error, Error::Input(_)) {
        return error;
    }
    Error::Unavailable(format!("{error} (the output of the server is in {})", server.keep_log().display()))
}

fn check_spans(flags: &DrillFlags) -> Result<()> {
    for (name, value, min) in [
        ("beat-interval", flags.beat_interval, Duration::from_millis(100)),
        ("poll", flags.poll, Duration::from_millis(20)),
        ("patience", flags.patience, Duration::from_secs(1)),
    ] {
        if value < min {
            return Err(Error::Input(format!("--{name} must be at least {min:?}")));
        }
    }
    Ok(())
}

async fn run_rounds(
    flags: &DrillFlags,
    session: &Arc<Session>,
    server: &mut ServerProcess,
) -> Result<(RunInfo, Vec<round::Round>)> {
    let progress = Progress::new();
    let mut drill = Drill::start(flags, session, server, &progress).await?;
    let info = RunInfo::new("nacre drill", session).await?;
    let mut rounds = Vec::new();
    for number in 1..=flags.rounds {
        rounds.push(drill.round(number).await?);
    }
    drill.finish().await?;
    Ok((info, rounds))
}
