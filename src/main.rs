//! The program `nacre`. Its commands are in the module `cli` of the library.

#[global_allocator]
static ALLOCATOR: mimalloc::MiMalloc = mimalloc::MiMalloc;

fn main() -> std::process::ExitCode {
    nacre::run_cli()
}
