//! Measures how many heartbeats, list requests and registrations nacre answers per second, compared with a bare HTTP
//! server. The comparison shows whether a change of the code has made nacre slower.
//!
//! ```text
//! cargo bench --bench rates -- [--seconds 2s] [--rounds 5] [--modes synced] [any other flag of `nacre bench`]
//! ```
//!
//! This program only runs `nacre bench --only rates` with the binary that cargo has just built.

#[path = "nodes/part.rs"]
mod part;

fn main() -> std::process::ExitCode {
    part::run("rates")
}
