//! Reads the system clock, and starts nodes for which it is wrong.

use std::path::Path;
use std::process::Command;
use std::time::{SystemTime, UNIX_EPOCH};

use crate::abilities::skip;

/// This library gives a process a wrong wall clock. It is part of the Debian package `libfaketime`. The dynamic loader
/// replaces `$LIB`.
const FAKETIME: &str = "/usr/$LIB/faketime/libfaketimeMT.so.1";

/// Returns the Unix time in milliseconds.
pub(crate) fn now_ms() -> u64 {
    SystemTime::now().duration_since(UNIX_EPOCH).expect("a time after 1970").as_millis() as u64
}

type Variables = [(&'static str, String); 5];

/// `offset` is the variable from which the library learns how wrong the clock is.
fn variables(offset: (&'static str, String)) -> Variables {
    [
        ("LD_PRELOAD", FAKETIME.to_owned()),
        offset,
        ("FAKETIME_CACHE_DURATION", "1".to_owned()),
        ("FAKETIME_DONT_FAKE_MONOTONIC", "1".to_owned()),
        ("NO_FAKE_STAT", "1".to_owned()),
    ]
}

/// Returns environment variables for a process whose wall clock follows the offset in a `file`, such as `+60s`.
pub(crate) fn set_by(file: &Path) -> Variables {
    variables(("FAKETIME_TIMESTAMP_FILE", file.display().to_string()))
}

/// Returns environment variables for a process whose wall clock has to be wrong by `offset_s` seconds. Returns `None`
/// if this machine can't do that.
pub(crate) fn wrong_by(offset_s: i64) -> Option<Variables> {
    let variables = variables(("FAKETIME", format!("{offset_s:+}s")));
    let seconds = Command::new("date").arg("+%s").envs(variables.clone()).output().expect("the command date");
    let shown: i64 = String::from_utf8_lossy(&seconds.stdout).trim().parse().expect("seconds");
    if (shown - i64::try_from(now_ms() / 1_000).expect("a time")).abs() < offset_s.abs() / 2 {
        skip("a test of wrong clocks", "libfaketime is missing");
        return None;
    }
    Some(variables)
}
