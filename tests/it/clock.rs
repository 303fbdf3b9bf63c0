//! Reads the system clock, and starts nodes for which it is wrong.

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

/// Returns environment variables for a process whose wall clock has to be wrong by `offset_s` seconds. Returns `None`
/// if this machine can't do that.
pub(crate) fn wrong_by(offset_s: i64) -> Option<[(&'static str, String); 4]> {
    let variables = [
        ("LD_PRELOAD", FAKETIME.to_owned()),
        ("FAKETIME", format!("{offset_s:+}s")),
        ("FAKETIME_DONT_FAKE_MONOTONIC", "1".to_owned()),
        ("NO_FAKE_STAT", "1".to_owned()),
    ];
    let seconds = Command::new("date").arg("+%s").envs(variables.clone()).output().expect("the command date");
    let shown: i64 = String::from_utf8_lossy(&seconds.stdout).trim().parse().expect("seconds");
    if (shown - i64::try_from(now_ms() / 1_000).expect("a time")).abs() < offset_s.abs() / 2 {
        skip("a test of wrong clocks", "libfaketime is missing");
        return None;
    }
    Some(variables)
}
