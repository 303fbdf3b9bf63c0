//! Carries out `nacre man`, which prints the manual page.

pub(super) fn command(program: clap::Command) -> std::process::ExitCode {
    super::exit::print(|out| clap_mangen::Man::new(program).render(out))
}
