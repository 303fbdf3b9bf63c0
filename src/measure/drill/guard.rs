//! Starts the user's server again if the drill ends between its stop and its start.
//!
//! No handler can catch every end of a process. So before the stop, the drill starts a shell, the *guard*, and keeps a
//! pipe to it. The guard has its own process group, which the signals of a terminal don't reach. It becomes the start
//! command when the drill says so. If the pipe closes instead, the drill has ended, and the guard waits for the end of the
//! old server by itself. Either way the start command runs once.

use std::fs::File;
use std::io::{self, Write};
use std::process::{Child, Stdio};
use std::time::Duration;

use crate::os::process::{SHELL_PROBES, shell};

/// The arguments are the id of the server (negative for a group, 0 if unknown), its port in hex, and the number of checks.
/// A line from the drill is `start`, `gone` or the process group of the stop command. The start command comes in a variable,
/// so that a search for the command line of the drill or the server doesn't find the guard. Another server may have the same
/// port at another address, so the port of a known process only delays the start by some seconds.
const SCRIPT: &str = r#"
command=$GUARDED_START stop=0 port=$2 left=$3 grace=15 gone=
unset GUARDED_START
while read -r line; do
    case $line in
    start) exec sh -c "$command" </dev/null ;;
    gone) gone=yes ;;
    *) stop=-$line ;;
    esac
done
while [ -z "$gone" ] && [ "$left" -gt 0 ] && sleep 0.2; do
    runs "$1" || runs "$stop" || { listens && { [ "$1" = 0 ] || [ $((grace -= 1)) -gt 0 ]; }; } || gone=yes
    left=$((left - 1))
done
[ -n "$gone" ] || { [ "$1" != 0 ] && ! runs "$1"; } || ! listens || exit
runs "$1" || exec sh -c "$command" </dev/null
"#;
/// The time between two checks in the script.
const CHECK_MS: u128 = 200;

/// A waiting shell. After this value is dropped, it starts the server as soon as the old one is gone.
pub(super) struct Guard(Child);

impl Guard {
    /// Starts a guard for the process `id` on `port`. If that process still runs `patience` after the end of the drill,
    /// the guard gives up. The output of `start` goes to `log`.
    pub(super) fn post(start: &str, id: Option<i32>, port: u16, patience: Duration, log: &File) -> io::Result<Self> {
        let checks = (patience.as_millis() / CHECK_MS).min(i32::MAX as u128);
        let probes =
            SHELL_PROBES.ok_or_else(|| io::Error::other("that needs Linux; let the drill start the server itself"))?;
        let mut shell = shell(&format!("{probes}{SCRIPT}"));
        shell.args(["guard", &id.unwrap_or(0).to_string(), &format!("{port:04X}"), &checks.to_string()]);
        shell.env("GUARDED_START", start).env_remove("NACRE_PASSWORD");
        shell.stdin(Stdio::piped()).stdout(log.try_clone()?).stderr(log.try_clone()?).spawn().map(Self)
    }

    fn tell(&mut self, line: &str) -> bool {
        self.0.stdin.as_mut().is_some_and(|pipe| pipe.write_all(format!("{line}\n").as_bytes()).is_ok())
    }

    /// Lets the guard also wait for the stop command.
    pub(super) fn note_stop(&mut self, stopping: &Child) {
        self.tell(&stopping.id().to_string());
    }

    /// Says that the old server has ended.
    pub(super) fn note_end(&mut self) {
        self.tell("gone");
    }

    /// Turns the guard into the start command. Returns `None` if somebody has ended it.
    pub(super) fn start(mut self) -> Option<Child> {
        self.tell("start").then_some(self.0)
    }

    /// Ends the guard without a start.
    pub(super) fn dismiss(mut self) {
        // An error only means that it has ended already.
        let _ = self.0.kill().and_then(|()| self.0.wait());
    }
}
