//! Knows the operating system: Linux, macOS or Windows. No other module asks which one it runs on (`tests/tidy.rs`).
//!
//! Each function has one meaning on all systems. Where a system lacks something, such as the owner of a file, the
//! function returns `None` or does nothing.
//!
//! | module | covers |
//! |---|---|
//! | [`clock`] | the system clock |
//! | [`files`] | reading at an offset, the identity of a file, space, and mounts |
//! | [`sync`] | syncs of files and folders, also where a network share lacks the usual call |
//! | [`names`] | renaming and removing, which Windows refuses for open files, and the names that a file can have |
//! | [`locks`] | the lock of a folder, and that of sled |
//! | [`rights`] | modes and owners |
//! | [`process`] | this process, its parent and children, and the figures of Linux about them |
//! | [`processor`] | vector instructions |
//! | [`liveness`] | a time that survives a kill without a write to the disk |
//! | [`mount`] | the file system that a path leads to |
//! | [`signals`] | requests to stop and to reload |
//! | [`network`] | ports, the name and the addresses of the host, and the errors of sockets |
//! | [`systemd`] | messages to the service manager |
//! | [`task`] | background tasks, and work on the threads that may block |
//!
//! The program for Windows is tested under Wine, which allows three things that Windows refuses. So each of them has a
//! check that also fails on Linux:
//!
//! | Windows refuses to | the mend | the check |
//! |---|---|---|
//! | read a file that another handle has locked | [`locks`] leaves no file locked | a test of `store::wal::sled` |
//! | rename a folder with an open file in it | [`names::rename`] waits until it is closed | debug builds refuse it too |
//! | shorten a file through a handle that appends | [`files::truncate`] opens its own | `tests/tidy.rs` |

pub(crate) mod clock;
pub(crate) mod files;
pub(crate) mod liveness;
pub(crate) mod locks;
pub(crate) mod mount;
pub(crate) mod names;
pub(crate) mod network;
pub(crate) mod process;
pub(crate) mod processor;
pub(crate) mod rights;
pub(crate) mod signals;
pub(crate) mod sync;
pub(crate) mod systemd;
pub(crate) mod task;

/// Returns `is_missing`, and then lets `tests/run` count the current test as skipped because of `what`.
#[cfg(test)]
pub(crate) fn skips_without(what: &str, is_missing: bool) -> bool {
    use std::io::Write;
    if is_missing {
        let line =
            format!("\nSKIPPED: {}: this system lacks {what}\n", std::thread::current().name().unwrap_or("a test"));
        std::io::stderr().write_all(line.as_bytes()).unwrap();
    }
    is_missing
}

#[cfg(test)]
pub(crate) fn skips_without_linux() -> bool {
    skips_without("the files and the error numbers of Linux", !cfg!(target_os = "linux"))
}

/// Skips a test that removes or renames a folder while a store has it open. Windows may refuse that.
#[cfg(test)]
pub(crate) fn skips_without_movable_folders() -> bool {
    skips_without("a way to move or remove a folder that is in use", cfg!(windows))
}
