//! The program `nacre`. Its commands are in the module `cli` of the library.

use std::process::ExitCode;
use std::thread;
use std::time::Duration;

#[global_allocator]
static ALLOCATOR: mimalloc::MiMalloc = mimalloc::MiMalloc;

/// How often unused memory goes back to the system.
const COLLECT_INTERVAL: Duration = Duration::from_secs(1);

fn main() -> ExitCode {
    // The program works without this thread too.
    _ = thread::Builder::new().name("memory".to_owned()).spawn(return_unused_memory);
    nacre::run_cli()
}

/// mimalloc only returns memory while it frees more. So an idle node would keep all that its restore has needed.
fn return_unused_memory() {
    loop {
        thread::sleep(COLLECT_INTERVAL);
        mimalloc::collect(false);
    }
}
