//! Starts and stops the server that `nacre drill` tests.
//!
//! The command that starts the server runs in its own process group. A signal to this group reaches the server even
//! when a script has started it. `nacre drill` never sends signals to other processes, except to the one that the user
//! names with `--pid` or `--pid-file`.

use std::fs::File;
use std::net::{SocketAddr, TcpStream};
use std::path::PathBuf;
use std::process::{Child, ExitStatus, Stdio};
use std::time::{Duration, Instant};

use tempfile::TempPath;

use super::guard::Guard;
use crate::error::{Error, Result};
use crate::measure::drill::flags::DrillFlags;
use crate::measure::loadgen::report::Progress;
use crate::measure::loadgen::report::secrets::program_of;
use crate::os::process::{is_running, shell};

/// Time between two checks whether a process has ended.
const CHECK_INTERVAL: Duration = Duration::from_millis(2);
const CONNECT_TIMEOUT: Duration = Duration::from_secs(2);

/// The server that `nacre drill` tests. Dropping this value kills all processes that `nacre drill` has started, unless
/// [`ServerProcess::release`] or [`ServerProcess::guard`] was called.
pub(super) struct ServerProcess {
    start: String,
    /// The command that stops the server. If it is `None`, the server gets the signal `signal` instead.
    stop: Option<String>,
    signal: String,
    /// The id of a server process that was already running, from the flag `--pid`.
    pid: Option<i32>,
    pid_file: Option<PathBuf>,
    /// The shell that runs the start command. Its id is also the id of the process group.
    shell: Option<Child>,
    /// The shell that waits to run the next start command.
    guard: Option<Guard>,
    /// Whether the server has to outlive the drill, however that ends.
    is_guarded: bool,
    /// Whether the server ran before the drill.
    pub(super) was_running: bool,
    leave_running: bool,
    address: SocketAddr,
    /// The file that receives the output of the server, and of the commands that start and stop it.
    log: File,
    log_path: PathBuf,
    /// Removes the log file when this value is dropped. It is `None` when the user has chosen the file, because then
    /// the file must stay.
    temporary_log: Option<TempPath>,
}

impl ServerProcess {
    /// Prepares the server at `address` without starting it.
    pub(super) fn new(flags: &DrillFlags, address: SocketAddr) -> Result<Self> {
        let created = match &flags.server_log {
            Some(path) => File::create(path).map(|file| (file, path.clone(), None)),
            // The server's output may contain secrets. `tempfile` creates a file that only the current user can read.
            None => tempfile::Builder::new().prefix("nacre-drill-").suffix(".log").tempfile().map(|file| {
                let (file, path) = file.into_parts();
                (file, path.to_path_buf(), Some(path))
            }),
        };
        let created = created.map_err(|error| Error::Setup(format!("the server's log can't be created: {error}")));
        let (log, log_path, temporary_log) = created?;
        Ok(Self {
            start: flags.start.clone(),
            stop: flags.stop.clone(),
            signal: flags.kill.to_uppercase(),
            pid: flags.pid,
            pid_file: flags.pid_file.clone(),
            shell: None,
            guard: None,
            is_guarded: false,
            was_running: flags.running || flags.pid.is_some() || flags.pid_file.is_some(),
            leave_running: flags.leave_running,
            address,
            log,
            log_path,
            temporary_log,
        })
    }

    /// Keeps the file with the server's output after `nacre drill` has ended. Returns the path of this file.
    pub(super) fn keep_log(&mut self) -> PathBuf {
        if let Some(path) = self.temporary_log.take() {
            // Ignore a failure here. It only means that the user can't read the server's output afterwards.
            let _ = path.keep();
        }
        self.log_path.clone()
    }

    /// Returns whether any process listens at the address of the server.
    pub(super) fn listens(&self) -> bool {
        TcpStream::connect_timeout(&self.address, CONNECT_TIMEOUT).is_ok()
    }

    /// Starts the server at `url` for the first time, unless the user has said that it runs already.
    pub(super) fn start_unless_running(&mut self, url: &str, progress: &Progress) -> Result<()> {
        if self.was_running {
            return Ok(());
        }
        if self.listens() {
            let text = format!("something listens at {url} already: stop it, or use --pid, --pid-file or --running");
            return Err(Error::Input(text));
        }
        progress.show("starting the server");
        self.start()
    }

    /// Returns whether the drill has run the start command and not stopped that server since.
    pub(super) fn is_started(&self) -> bool {
        self.shell.is_some()
    }

    /// Lets the server run on after the drill. Returns the file to which it writes.
    pub(super) fn release(&mut self) -> PathBuf {
        self.shell = None;
        self.keep_log()
    }

    /// Makes sure that a start follows the next stop, even if the drill is killed in between.
    pub(super) fn guard(&mut self, patience: Duration) -> Result<()> {
        let guard = Guard::post(&self.start, self.id()?, self.address.port(), patience, &self.log);
        self.guard = Some(guard.map_err(|error| Error::Setup(format!("the restart can't be guarded: {error}")))?);
        self.is_guarded = true;
        Ok(())
    }

    /// Lets the guard start the server without a wait, because the old one has ended.
    pub(super) fn tell_guard_of_end(&mut self) {
        self.guard.iter_mut().for_each(Guard::note_end);
    }

    /// Gives up the start after a stop that has had no effect.
    pub(super) fn dismiss_guard(&mut self) {
        self.guard.take().into_iter().for_each(Guard::dismiss);
    }

    /// Runs the start command.
    pub(super) fn start(&mut self) -> Result<()> {
        // Forget the process that the user named with `--pid`, because it has been stopped. From now on, the server to
        // stop is the one that is started here.
        self.pid = None;
        let guard = self.guard.take().and_then(Guard::start);
        self.shell = Some(guard.map_or_else(|| self.spawn(&self.start), Ok)?);
        Ok(())
    }

    fn spawn(&self, command: &str) -> Result<Child> {
        let fault = |error: std::io::Error| Error::Setup(format!("`{}` can't be run: {error}", program_of(command)));
        let (stdout, stderr) = (self.log.try_clone().map_err(fault)?, self.log.try_clone().map_err(fault)?);
        let mut shell = shell(command);
        shell.stdin(Stdio::null()).stdout(stdout).stderr(stderr);
        // `NACRE_PASSWORD` contains the password with which `nacre drill` logs in. Don't pass it on to the started
        // command.
        shell.env_remove("NACRE_PASSWORD").spawn().map_err(fault)
    }

    /// Returns the exit status of the start command if it failed and none of its processes is running any more. As long
    /// as one of them runs, it may still become the server.
    pub(super) fn failure(&mut self) -> Option<ExitStatus> {
        let shell = self.shell.as_mut()?;
        let status = shell.try_wait().ok().flatten().filter(|status| !status.success())?;
        (!is_running(-(shell.id() as i32))).then_some(status)
    }

    /// Stops the server and waits up to `patience` until it is gone.
    pub(super) async fn stop(&mut self, patience: Duration) -> Result<()> {
        let deadline = Instant::now() + patience;
        let id = self.id()?;
        let command = match (&self.stop, id) {
            (Some(command), _) => command.clone(),
            (None, Some(id)) => format!("kill -s {} -- {id}", self.signal),
            (None, None) => return Err(Error::Input("use --pid, --pid-file or --stop to stop the server".into())),
        };
        let mut stopping = self.spawn(&command)?;
        self.guard.iter_mut().for_each(|guard| guard.note_stop(&stopping));
        let command = program_of(&command);
        loop {
            let stopped = stopping.try_wait().map_err(|error| Error::Setup(format!("{command}: {error}")))?;
            let shell_ended = self.shell.as_mut().is_none_or(|shell| shell.try_wait().is_ok_and(|end| end.is_some()));
            match stopped {
                Some(status) if !status.success() => {
                    return Err(Error::Setup(format!("the server can't be stopped by `{command}`: {status}")));
                }
                Some(_) if shell_ended && !self.listens() && !id.is_some_and(is_running) => break,
                _ if Instant::now() < deadline => tokio::time::sleep(CHECK_INTERVAL).await,
                _ => {
                    // The stop command may still be running, so end it. An error only means that it has ended by
                    // itself.
                    let _ = stopping.kill();
                    return Err(Error::Setup(format!("the server still runs {patience:?} after `{command}`")));
                }
            }
        }
        self.shell = None;
        Ok(())
    }

    /// Waits up to `time` for the end of the server, and returns whether it is gone.
    pub(super) fn ends_within(&self, time: Duration) -> bool {
        let (deadline, id) = (Instant::now() + time, self.id().ok().flatten());
        while id.is_some_and(is_running) || self.listens() {
            if Instant::now() >= deadline {
                return false;
            }
            std::thread::sleep(25 * CHECK_INTERVAL);
        }
        true
    }

    /// Returns the id of the process to stop, which comes from the pid file or from `--pid`. If `nacre drill` has
    /// started the server itself, returns the negative id of its process group. The command `kill` uses negative
    /// numbers for groups.
    fn id(&self) -> Result<Option<i32>> {
        let Some(path) = &self.pid_file else {
            return Ok(self.pid.or_else(|| self.shell.as_ref().map(|shell| -(shell.id() as i32))));
        };
        let text = std::fs::read_to_string(path);
        let text = text.map_err(|error| Error::Setup(format!("{} can't be read: {error}", path.display())))?;
        let id = text.trim().parse().ok().filter(|id: &i32| *id > 1);
        id.map(Some).ok_or_else(|| Error::Setup(format!("{} contains no process id", path.display())))
    }

    /// Stops the server at the end of the test, unless the user wants to keep it running.
    pub(super) async fn finish(&mut self, patience: Duration) -> Result<()> {
        if self.leave_running {
            self.release();
            return Ok(());
        }
        "TERM".clone_into(&mut self.signal);
        self.stop(patience).await
    }
}

impl Drop for ServerProcess {
    fn drop(&mut self) {
        if let Some(mut shell) = self.shell.take().filter(|_| !self.is_guarded) {
            // Ignore errors here, because `drop` can't return them.
            let _ = self.spawn(&format!("kill -s KILL -- -{}", shell.id())).and_then(|mut kill| {
                kill.wait().and_then(|_| shell.wait()).map_err(|error| Error::Setup(error.to_string()))
            });
        }
    }
}

#[cfg(test)]
#[cfg(unix)]
mod tests {
    use std::path::Path;

    use super::*;

    fn process(start: &str, stop: Option<&str>, folder: &Path) -> ServerProcess {
        let flags = DrillFlags {
            start: start.into(),
            stop: stop.map(str::to_owned),
            kill: "TERM".into(),
            server_log: Some(folder.join("log")),
            ..DrillFlags::default()
        };
        ServerProcess::new(&flags, SocketAddr::from(([127, 0, 0, 1], 1))).unwrap()
    }

    #[tokio::test]
    async fn a_signal_reaches_what_a_script_has_started() {
        let folder = tempfile::tempdir().unwrap();
        let pids = folder.path().join("pids");
        let start = format!("sleep 600 & echo $! >{0}; sleep 601 & echo $! >>{0}; wait", pids.display());
        let mut process = process(&start, None, folder.path());
        process.start().unwrap();
        let read = || std::fs::read_to_string(&pids).unwrap_or_default();
        while read().lines().count() < 2 {
            tokio::time::sleep(CHECK_INTERVAL).await;
        }
        assert_eq!(process.failure(), None);
        let ids: Vec<i32> = read().lines().map(|line| line.parse().unwrap()).collect();
        assert!(ids.iter().all(|id| is_running(*id)));
        process.stop(Duration::from_secs(20)).await.unwrap();
        assert!(!ids.iter().any(|id| is_running(*id)));
    }

    #[tokio::test]
    async fn commands_that_fail_are_reported() {
        let folder = tempfile::tempdir().unwrap();
        let mut failing = process("echo broken; exit 3", Some("exit 4"), folder.path());
        failing.start().unwrap();
        let deadline = Instant::now() + Duration::from_secs(20);
        let status = loop {
            match failing.failure() {
                Some(status) => break status,
                None => assert!(Instant::now() < deadline),
            }
            tokio::time::sleep(CHECK_INTERVAL).await;
        };
        assert_eq!(status.code(), Some(3));
        assert_eq!(std::fs::read_to_string(&failing.log_path).unwrap(), "broken\n");
        let stopped = failing.stop(Duration::from_secs(20)).await;
        assert!(matches!(&stopped, Err(Error::Setup(text)) if text.contains("exit status: 4")), "{stopped:?}");
        let slow = process("", Some("exec sleep 600"), folder.path()).stop(Duration::from_millis(50)).await;
        assert!(matches!(&slow, Err(Error::Setup(text)) if text.contains("still runs")), "{slow:?}");
    }
}
