//! Deals with this process, its parent and its children, and reads what Linux says about processes and the machine.

use std::fs;
use std::io;
#[cfg(unix)]
use std::os::unix::process::CommandExt;
use std::path::{Path, PathBuf};
use std::process::Command;

use anstream::stream::RawStream;
use anstream::{AutoStream, ColorChoice};

/// Whether the system has `sh`, and signals that a process can send to others.
pub(crate) const CONTROLS_PROCESSES: bool = cfg!(unix);
/// Whether [`start_again`] can work.
pub(crate) const CAN_START_AGAIN: bool = cfg!(unix);
const HAS_PROC: bool = cfg!(target_os = "linux");

/// Defines two functions for `sh`. `runs ID` is like [`is_running`], and `listens` says whether anything listens on
/// `$port`, which is in hex. Only Linux has them.
pub(crate) const SHELL_PROBES: Option<&str> = if HAS_PROC { Some(PROBES_OF_LINUX) } else { None };
const PROBES_OF_LINUX: &str = r#"
runs() {
    case $1 in
    0) false ;;
    -*) grep -qs ") [^ZX] [0-9]* ${1#-} " /proc/[0-9]*/stat ;;
    *) grep -qs ') [^ZX] ' "/proc/$1/stat" ;;
    esac
}
listens() {
    grep -qs ":$port [0-9A-F:]* 0A " /proc/net/tcp /proc/net/tcp6
}"#;

/// Returns the text of a file below `/proc`, such as `self/status`. It is empty on other systems than Linux.
pub(crate) fn proc_text(name: impl AsRef<Path>) -> String {
    text_on_linux(&Path::new("/proc").join(name))
}

/// Returns the paths in a folder below `/proc`. There are none on other systems than Linux.
pub(crate) fn proc_entries(name: &str) -> impl Iterator<Item = PathBuf> + use<> {
    let entries = HAS_PROC.then(|| fs::read_dir(Path::new("/proc").join(name)).ok()).flatten();
    entries.into_iter().flatten().flatten().map(|entry| entry.path())
}

/// Returns the memory limit of the control group as a text, which is empty if there is no such group.
pub(crate) fn memory_limit_text() -> String {
    text_on_linux(Path::new("/sys/fs/cgroup/memory.max"))
}

fn text_on_linux(path: &Path) -> String {
    if HAS_PROC { fs::read_to_string(path).unwrap_or_default() } else { String::new() }
}

/// Returns whether a process with this id is running. When `id` is negative, returns whether any process of the group
/// `-id` is running.
///
/// A signal also reaches zombies, which are processes that have ended, but whose parent hasn't asked for their exit
/// status yet. In a container, the parent may never do that. So Linux is asked for the state of each process.
pub(crate) fn is_running(id: i32) -> bool {
    if !HAS_PROC {
        return takes_signals(id);
    }
    let wanted = id.unsigned_abs().to_string();
    proc_entries("").map(|process| proc_text(process.join("stat"))).any(|stat| {
        // The file has the format `PID (NAME) STATE PARENT GROUP ...`. The name may contain any character.
        let (Some((pid, _)), Some((_, rest))) = (stat.split_once(' '), stat.rsplit_once(") ")) else { return false };
        let fields: Vec<&str> = rest.split(' ').take(3).collect();
        let [state, _, group] = fields[..] else { return false };
        (if id < 0 { group } else { pid }) == wanted && !matches!(state, "Z" | "X")
    })
}

fn takes_signals(_id: i32) -> bool {
    cfg_select! {
        unix => {
            use rustix::process::{Pid, test_kill_process, test_kill_process_group};
            let Some(pid) = Pid::from_raw(_id.saturating_abs()) else { return false };
            if _id < 0 { test_kill_process_group(pid).is_ok() } else { test_kill_process(pid).is_ok() }
        }
        windows => false,
    }
}

/// Prepares `sh -c SCRIPT` in a process group of its own, which the signals of a terminal don't reach.
pub(crate) fn shell(script: &str) -> Command {
    let mut shell = Command::new("sh");
    shell.arg("-c").arg(script);
    #[cfg(unix)]
    shell.process_group(0);
    shell
}

/// Runs this program anew in this process, with the same arguments. It only returns if that fails.
pub(crate) fn start_again() -> io::Error {
    cfg_select! {
        unix => match std::env::current_exe() {
            Ok(program) => Command::new(program).args(std::env::args_os().skip(1)).exec(),
            Err(error) => error,
        },
        windows => io::ErrorKind::Unsupported.into(),
    }
}

/// Returns the id of the parent process, on systems where it changes when the parent ends.
pub(crate) fn parent_id() -> Option<u32> {
    cfg_select! {
        unix => Some(std::os::unix::process::parent_id()),
        windows => None,
    }
}

/// Whether standard input comes from another process.
pub(crate) fn has_piped_input() -> bool {
    cfg_select! {
        unix => {
            use rustix::fs::{FileType, fstat};
            // Node.js gives its children sockets in place of pipes.
            let input = fstat(io::stdin()).map(|status| FileType::from_raw_mode(status.st_mode));
            matches!(input, Ok(FileType::Fifo | FileType::Socket))
        }
        windows => winapi_util::file::typ(winapi_util::HandleRef::stdin()).is_ok_and(|kind| kind.is_pipe()),
    }
}

/// Whether `output` gets colours, by its kind and by variables such as `NO_COLOR`.
pub(crate) fn shows_colours(output: impl RawStream) -> bool {
    AutoStream::auto(output).current_choice() == ColorChoice::AlwaysAnsi
}

/// Tries to let this process open `wanted` files, and returns its limit then.
pub(crate) fn raise_file_limit(wanted: u64) -> io::Result<u64> {
    cfg_select! {
        unix => rlimit::increase_nofile_limit(wanted),
        windows => Ok(wanted),
    }
}

/// Returns how many files this process may open, if there is a limit.
pub(crate) fn file_limit() -> Option<u64> {
    cfg_select! {
        unix => rlimit::Resource::NOFILE.get_soft().ok(),
        windows => None,
    }
}

/// Turns off the transparent huge pages of Linux. With them, the small heap of every thread takes 2 MiB, which adds
/// 20 MiB to an idle node. The node also works when this fails.
pub(crate) fn use_small_pages() {
    #[cfg(target_os = "linux")]
    let _ = rustix::thread::disable_transparent_huge_pages(true);
}

#[cfg(test)]
#[cfg(unix)]
mod tests {
    use super::*;

    #[test]
    fn a_process_and_its_group_run_until_they_have_ended() {
        let mut child = shell("exec sleep 600").spawn().unwrap();
        let id = child.id().cast_signed();
        let answers = || [is_running(id), is_running(-id), takes_signals(id), takes_signals(-id)];
        let before = answers();
        child.kill().and_then(|()| child.wait()).unwrap();
        assert_eq!((before, answers()), ([true; 4], [false; 4]));
    }
}
