//! Counts the instructions for each kind of request, beside a bare server and another nacre program. It needs valgrind.
//!
//! ```text
//! cargo bench --profile release --bench instructions -- [--baseline FILE] [--profiles DIR] [any other flag of `nacre bench`]
//! ```
//!
//! This program only runs `nacre bench --only instructions` with the binary that cargo has just built.

#[path = "nodes/part.rs"]
mod part;

fn main() -> std::process::ExitCode {
    part::run("instructions")
}
