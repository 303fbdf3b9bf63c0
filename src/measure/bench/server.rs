//! Starts the servers that `nacre bench` measures, each as a child process. Asks the operating system how much
//! processor time and memory a server uses, and how much it has written to the disk.

use std::fs::{self, File};
use std::net::SocketAddr;
use std::path::{Path, PathBuf};
use std::process::{Child, Command, Stdio};
use std::sync::Arc;
use std::time::{Duration, Instant};

use crate::error::{Error, Result};
use crate::measure::bench::flags::Mode;
use crate::measure::loadgen::client::{self, Connection, Session};
use crate::measure::loadgen::fleet::{Fleet, RequestKind};
use crate::measure::loadgen::fleet_connection::FleetConnection;
use crate::os::process::proc_text;

const START_TIMEOUT: Duration = Duration::from_secs(120);
/// A server logs this text as soon as it accepts requests. The server's address follows on the same line.
pub(super) const STARTED: &str = "started successfully";
/// The arguments with which the program runs the bare server.
const BARE: [&str; 2] = ["bench", "--bare-server"];

/// Where a node keeps its journal. The mode `off` can only keep it in memory, so nodes that are compared with that mode
/// must do the same.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum Journal {
    OnDisk,
    InMemory,
    /// In memory, and too small to record any changes once the node has about 4,000 instances. With the usual size,
    /// each mode would stop recording at another time, because a store tells the journal how large the instances are.
    Minimal,
}

impl Journal {
    /// Returns the environment variables that give a node this journal.
    pub(super) fn variables(self) -> &'static [(&'static str, &'static str)] {
        match self {
            Self::OnDisk => &[],
            Self::InMemory => &[("NACRE_JOURNAL_ON_DISK", "false")],
            Self::Minimal => &[("NACRE_JOURNAL_ON_DISK", "false"), ("NACRE_JOURNAL_MAX_BYTES", "1MB")],
        }
    }
}

/// A running server. Dropping this value kills the process.
pub(super) struct Server {
    child: Child,
    /// The file with the server's output.
    log: PathBuf,
    /// Sends requests to this server without a login.
    pub(super) session: Arc<Session>,
    /// Time from the start of the process until it accepted requests.
    pub(super) start_time: Duration,
}

/// Prepares a command that starts a server. Removes environment variables that would change the settings of the server.
pub fn command(program: &Path) -> Command {
    const SETTINGS: [&str; 5] = ["NACRE_", "NACOS_", "SERVER_", "MANAGEMENT_", "RUST_LOG"];
    let mut command = Command::new(program);
    for (name, _) in std::env::vars_os() {
        let upper = name.to_string_lossy().to_uppercase();
        if SETTINGS.iter().any(|prefix| upper.starts_with(prefix)) {
            command.env_remove(name);
        }
    }
    command.stdin(Stdio::null());
    command
}

fn own_command() -> Result<Command> {
    std::env::current_exe().map(|program| command(&program)).map_err(|error| Error::Setup(error.to_string()))
}

impl Server {
    /// Starts nacre with its data in `folder`, by a `command` that only lacks the arguments. Port 0 is any free port.
    pub(super) fn nacre(mut command: Command, folder: &Path, mode: Mode, port: u16, has_grpc: bool) -> Result<Self> {
        command.args(["serve", "--bind", "127.0.0.1", "--port", &port.to_string(), "--durability", mode.name()]);
        // By default, nacre doesn't serve its metrics, and accepts fewer clients than the benchmark can have.
        command.arg("--home").arg(folder).env("MANAGEMENT_ENDPOINTS_WEB_EXPOSURE_INCLUDE", "health,info,prometheus");
        command.env("SERVER_TOMCAT_MAX_CONNECTIONS", "30000").envs((!has_grpc).then_some(("NACRE_GRPC_PORT", "off")));
        Self::start(command, folder)
    }

    /// Starts the bare server that nacre is compared with. It is an HTTP server that answers every request with `ok`.
    pub(super) fn bare(folder: &Path) -> Result<Self> {
        let mut command = own_command()?;
        command.args(BARE);
        Self::start(command, folder)
    }

    /// Starts a bare server that answers every request with `answer`, either over HTTP or over gRPC.
    pub(super) fn bare_with(folder: &Path, answer: &[u8], uses_grpc: bool) -> Result<Self> {
        Self::bare_by(own_command()?, folder, answer, uses_grpc)
    }

    /// Like [`bare_with`](Self::bare_with), with a `command` that runs the program and only lacks its arguments.
    pub(super) fn bare_by(mut command: Command, folder: &Path, answer: &[u8], uses_grpc: bool) -> Result<Self> {
        let file = folder.join("answer");
        let written = fs::create_dir_all(folder).and_then(|()| fs::write(&file, answer));
        written.map_err(|error| Error::Setup(format!("{} can't be written: {error}", file.display())))?;
        command.args(BARE).arg("--bare-answer").arg(file).args(uses_grpc.then_some("--bare-grpc"));
        let mut bare = Self::start(command, folder)?;
        let only_port = bare.session.server.address.port();
        bare.session = Session::anonymous(client::Server { grpc_port: only_port, ..bare.session.server.clone() });
        Ok(bare)
    }

    /// Returns a session whose requests use gRPC.
    pub(super) fn grpc_session(&self) -> Arc<Session> {
        Session::anonymous(client::Server { uses_grpc: true, ..self.session.server.clone() })
    }

    /// Runs a command in `folder` and waits until its output says that the server has started.
    fn start(mut command: Command, folder: &Path) -> Result<Self> {
        let failed = |error: std::io::Error| Error::Unavailable(format!("the server does not start: {error}"));
        fs::create_dir_all(folder).map_err(failed)?;
        let log = folder.join("output");
        let output = File::create(&log).map_err(failed)?;
        command.current_dir(folder).stdout(output.try_clone().map_err(failed)?).stderr(output);
        let began = Instant::now();
        let mut child = command.spawn().map_err(failed)?;
        loop {
            let text = fs::read_to_string(&log).unwrap_or_default();
            if let Some(address) = address_beside(STARTED, &text) {
                let server = client::Server::parse(&address.to_string(), false)?;
                return Ok(Self { child, log, session: Session::anonymous(server), start_time: began.elapsed() });
            }
            let has_ended = child.try_wait().is_ok_and(|status| status.is_some());
            if has_ended || began.elapsed() > START_TIMEOUT {
                // An error only means that the process has ended already, so it can be ignored.
                let _ = child.kill().and_then(|()| child.wait());
                return Err(Error::Unavailable(format!("the server does not start: {}", last_line(&text))));
            }
            std::thread::sleep(Duration::from_millis(1));
        }
    }

    /// Returns the address at which the server answers queries by DNS, if it does.
    pub(super) fn dns_address(&self) -> Option<SocketAddr> {
        address_beside("DNS answers", &fs::read_to_string(&self.log).ok()?)
    }

    /// Returns the process id of the server.
    pub(super) fn id(&self) -> u32 {
        self.child.id()
    }

    /// Ends the process at once, as `kill -9` does.
    pub(super) fn kill(&mut self) {
        // An error only means that the process has ended already, so it can be ignored.
        let _ = self.child.kill().and_then(|()| self.child.wait());
    }

    /// Returns the answer to a request of this kind. A service in the middle has addresses of a usual length.
    pub(super) async fn answer(&self, fleet: &Arc<Fleet>, kind: RequestKind, uses_grpc: bool) -> Result<Vec<u8>> {
        let number = fleet.services / 2;
        let answer = if uses_grpc {
            FleetConnection::new(&self.session, fleet).send(kind, number).await.map_err(|fault| fault.to_string())
        } else {
            let mut connection = Connection::new(&self.session, super::TIMEOUT);
            let mut request = client::Request::default();
            fleet.write_request(kind, number, &mut request);
            connection.send(&request).await.map(|answer| answer.body.to_vec()).map_err(|fault| fault.to_string())
        };
        answer.map_err(|fault| Error::Unavailable(format!("a request `{}` failed: {fault}", kind.name())))
    }

    /// Sends a GET request and returns the body of the answer.
    pub(super) async fn get(&self, path: &str) -> Result<String> {
        let mut connection = Connection::new(&self.session, Duration::from_secs(10));
        match connection.send(&client::Request::get(path)).await {
            Ok(answer) if answer.status == 200 => Ok(String::from_utf8_lossy(answer.body).into_owned()),
            other => {
                let output = fs::read_to_string(&self.log).unwrap_or_default();
                let fault = other.map_or_else(|fault| fault.to_string(), |answer| format!("status {}", answer.status));
                Err(Error::Unavailable(format!("{path} failed with {fault}: {}", last_line(&output))))
            }
        }
    }
}

impl Drop for Server {
    fn drop(&mut self) {
        self.kill();
    }
}

fn last_line(text: &str) -> &str {
    text.lines().last().unwrap_or_default()
}

/// Finds the address in the line of a log that has `text`. The line must be complete, because otherwise the last
/// digits of the port could be missing.
fn address_beside(text: &str, log: &str) -> Option<SocketAddr> {
    let line = log.split_inclusive('\n').find(|line| line.contains(text) && line.ends_with('\n'))?;
    let address = line.get(line.find("127.0.0.1:")?..)?;
    let end = address.find(|c: char| !c.is_ascii_digit() && c != '.' && c != ':')?;
    address.get(..end)?.parse().ok()
}

/// Returns the processor time that a process has used, in microseconds. `None` means that the operating system doesn't
/// provide it.
pub fn cpu_us(id: u32) -> Option<u64> {
    /// Linux counts processor time in units of 10 ms.
    const TICK_US: u64 = 10_000;
    let stat = proc_text(format!("{id}/stat"));
    // The file `/proc/PID/stat` has the format `PID (NAME) STATE ...`. The name may contain any character, so search
    // for the last parenthesis.
    let mut fields = stat.rsplit_once(") ")?.1.split(' ').skip(11);
    let (user, system): (u64, u64) = (fields.next()?.parse().ok()?, fields.next()?.parse().ok()?);
    Some((user + system) * TICK_US)
}

/// Returns the number of bytes that a process has written to the disk, or `NaN` when the operating system doesn't
/// provide it.
pub(super) fn written_bytes(id: u32) -> f64 {
    number_after(&proc_text(format!("{id}/io")), "write_bytes:")
}

/// Returns the resident memory of a process in MiB, or `NaN` when the operating system doesn't provide it.
pub(super) fn memory_mib(id: u32) -> f64 {
    number_after(&proc_text(format!("{id}/status")), "VmRSS:") / 1_024.0
}

/// Returns the number on the line that begins with `name`, or `NaN` when there is none.
pub(super) fn number_after(text: &str, name: &str) -> f64 {
    let value = text.lines().find_map(|line| line.strip_prefix(name)?.split_whitespace().next());
    value.and_then(|value| value.parse().ok()).unwrap_or(f64::NAN)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_port_is_read_from_a_complete_line() {
        let line = "INFO Nacos started successfully in stand alone mode on 127.0.0.1:18848, x";
        assert_eq!(address_beside(STARTED, line), None);
        assert_eq!(address_beside(STARTED, &format!("{line}\nmore")), Some(SocketAddr::from(([127, 0, 0, 1], 18_848))));
        assert_eq!(address_beside(STARTED, "127.0.0.1:5\n"), None);
    }

    #[test]
    fn the_system_provides_figures_about_processes() {
        let text = "a: 1\nwrite_bytes: 4096\ncancelled_write_bytes: 7\n";
        assert_eq!(number_after(text, "write_bytes:").to_string(), "4096");
        assert!(number_after(text, "b:").is_nan());
        if crate::os::skips_without_linux() {
            return;
        }
        assert!(cpu_us(std::process::id()).is_some() && memory_mib(std::process::id()) > 0.1);
    }
}
