//! Lets a test skip itself where the machine lacks what it needs, as a Mac lacks `/proc`.
//!
//! Each function `lacks_*` tries one ability. If that is missing, it reports the current test as skipped and returns
//! true. The test then returns, or only leaves out the checks that need the ability. Either way it counts as skipped,
//! unless it fails. The tests of the command line and the benchmarks include this file too.

use std::io::{self, Write};
use std::net::{Ipv4Addr, UdpSocket};
use std::os::unix::fs::MetadataExt;
use std::path::Path;
use std::process::Command;

/// Writes the line by which `tests/run` counts the current test as skipped. The test harness names each thread after
/// its test.
pub(crate) fn report_skipped(why: &str) {
    let thread = std::thread::current();
    // The harness may have begun a line. A single write keeps the output of other tests out of this one.
    let line = format!("\nSKIPPED: {}: {}\n", thread.name().unwrap_or("a test"), why.trim().replace('\n', " "));
    io::stderr().write_all(line.as_bytes()).expect("standard error takes text");
}

/// Reports that this machine can't run a test. In CI, root on Linux can run all tests, so there this is a failure.
pub(crate) fn skip(what: &str, why: &str) {
    let root = std::fs::metadata("/proc/self").is_ok_and(|own| own.uid() == 0);
    let ci = std::env::var("CI").is_ok_and(|value| value == "true");
    assert!(!(ci && root), "{what} can't be skipped here: {why}");
    report_skipped(why);
}

fn lacks(is_there: bool, why: &str) -> bool {
    if !is_there {
        skip("this test", why);
    }
    !is_there
}

/// Whether `/proc` describes processes, as on Linux. This reports nothing, so it suits figures that are only printed.
pub(crate) fn has_proc() -> bool {
    Path::new("/proc/self/status").exists()
}

/// Whether `/proc` is missing. Tests and nacre itself read the memory, the files and the state of processes there.
pub(crate) fn lacks_proc() -> bool {
    lacks(has_proc(), "this system has no /proc")
}

/// Whether 127.0.0.1 is the only loopback address. Linux has all of 127.0.0.0/8.
pub(crate) fn lacks_loopback_network() -> bool {
    // The owner of a Mac may have added 127.0.0.2, but tests need hundreds of addresses.
    let is_there = UdpSocket::bind((Ipv4Addr::new(127, 7, 0, 1), 0)).is_ok();
    lacks(is_there, "this system doesn't have all loopback addresses of 127.0.0.0/8")
}

/// Whether the command is missing that sets the limits of another process.
pub(crate) fn lacks_prlimit() -> bool {
    lacks(Command::new("prlimit").arg("--version").output().is_ok(), "prlimit is missing")
}
