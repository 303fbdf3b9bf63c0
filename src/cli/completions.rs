//! Carries out `nacre completions`, which prints a completion script for a shell.

pub(super) fn command(shell: clap_complete::Shell, mut program: clap::Command) -> std::process::ExitCode {
    super::exit::print(|out| {
        clap_complete::generate(shell, &mut program, "nacre", out);
        Ok(())
    })
}
