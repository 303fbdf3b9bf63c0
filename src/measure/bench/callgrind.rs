//! Runs a server under valgrind's `callgrind`, and reads how many instructions it has executed.

use std::fs;
use std::io;
use std::path::{Path, PathBuf};
use std::process::Command;

use super::server::{Server, command, number_after};
use crate::error::{Error, Result};
use crate::measure::bench::flags::Mode;

/// callgrind writes each profile to a file with this name and a number, in the folder of the server.
const PROFILE: &str = "profile";

/// A running server whose instructions are counted.
pub(super) struct Counted {
    pub(super) server: Server,
    folder: PathBuf,
}

/// Fails with advice if valgrind is missing.
pub(super) fn check_installed() -> Result<()> {
    let found = Command::new("valgrind").arg("--version").output();
    found.map(drop).map_err(|error| Error::Setup(format!("the part instructions needs valgrind: {error}")))
}

fn launcher(program: &Path) -> Command {
    let mut valgrind = command(Path::new("valgrind"));
    // valgrind runs one thread at a time. By default, a busy one can starve the others until their timeouts pass.
    valgrind.args(["--tool=callgrind", "--fair-sched=yes", "--quiet"]);
    // The pipes to `vgdb` lie in the server's folder, because a killed server leaves them behind.
    valgrind.arg("--vgdb-prefix=./vgdb").arg(format!("--callgrind-out-file={PROFILE}")).arg(program);
    valgrind
}

impl Counted {
    pub(super) fn nacre(program: &Path, folder: &Path, mode: Mode) -> Result<Self> {
        let server = Server::nacre(launcher(program), folder, mode, 0, true)?;
        Ok(Self { server, folder: folder.to_owned() })
    }

    /// Starts the bare server of `program`, see [`Server::bare_with`].
    pub(super) fn bare(program: &Path, folder: &Path, answer: &[u8], uses_grpc: bool) -> Result<Self> {
        let server = Server::bare_by(launcher(program), folder, answer, uses_grpc)?;
        Ok(Self { server, folder: folder.to_owned() })
    }

    /// Sets the count to zero.
    pub(super) fn reset(&self) -> Result<()> {
        self.order("zero").map_err(failed)
    }

    /// Returns the count since the last reset. The profile behind it is copied to `keep_as`.
    pub(super) fn read(&self, keep_as: Option<&Path>) -> Result<u64> {
        self.take_profile(keep_as).map_err(failed)
    }

    fn take_profile(&self, keep_as: Option<&Path>) -> io::Result<u64> {
        self.order("dump")?;
        let start = format!("{PROFILE}.");
        let mut files = fs::read_dir(&self.folder)?.flatten();
        let file = files.find(|file| file.file_name().to_string_lossy().starts_with(&start));
        let path = file.ok_or_else(|| io::Error::other("it has written no profile"))?.path();
        let text = fs::read_to_string(&path)?;
        fs::remove_file(&path)?;
        keep_as.map(|kept| fs::write(kept, &text)).transpose()?;
        let count = number_after(&text, "totals:");
        if count > 0.0 { Ok(count as u64) } else { Err(io::Error::other("its profile has no total")) }
    }

    /// Sends a command to callgrind, and waits until it is carried out.
    fn order(&self, word: &str) -> io::Result<()> {
        let mut vgdb = Command::new("vgdb");
        vgdb.current_dir(&self.folder).args(["--vgdb-prefix=./vgdb", &format!("--pid={}", self.server.id()), word]);
        let output = vgdb.output()?;
        if output.status.success() {
            return Ok(());
        }
        Err(io::Error::other(String::from_utf8_lossy(&output.stderr).trim().replace('\n', " ")))
    }
}

fn failed(error: io::Error) -> Error {
    Error::Unavailable(format!("callgrind gives no count: {error}"))
}
