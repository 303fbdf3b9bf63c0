//! Carries out `nacre init`, which writes the file `conf/application.properties`.

use std::io::Write as _;
use std::path::PathBuf;
use std::process::ExitCode;

use super::exit::{FAILED, fail, print};
use crate::settings;

pub(super) fn command(home: Option<PathBuf>) -> ExitCode {
    match settings::write_template(home, settings::environment()) {
        Ok(path) => print(|out| writeln!(out, "wrote {}", path.display())),
        Err(error) => fail(FAILED, error.message()),
    }
}
