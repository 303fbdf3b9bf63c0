//! Writes the commented properties file for a program that was installed without the repository.

use std::fs;
use std::io::{ErrorKind, Write};
use std::path::PathBuf;

use super::sources::Sources;
use super::{Flags, properties_path};
use crate::error::{Error, Result};
use crate::os::rights::WithMode as _;

pub(super) const TEMPLATE: &str = include_str!("../../conf/application.properties");

/// Writes `conf/application.properties` with all properties and their explanations into the home folder. Returns the path
/// of the file.
///
/// # Errors
/// [`Error::Setup`] when the file exists already. It is never replaced.
pub(crate) fn write_template(
    home: Option<PathBuf>,
    environment: impl IntoIterator<Item = (String, String)>,
) -> Result<PathBuf> {
    let flags = Flags { home, ..Flags::default() };
    let home = super::home(&flags, &mut Sources::new(&flags, &[], environment))?;
    let path = properties_path(&home);
    let fault = |fault: String| Error::Setup(format!("{} {fault}", path.display()));
    let unwritable = |error| fault(format!("can't be written: {error}"));
    fs::create_dir_all(home.join("conf")).map_err(unwritable)?;
    // The file will hold keys and passwords.
    let created = fs::File::options().write(true).create_new(true).with_mode(0o600).open(&path);
    let mut file = created.map_err(|error| match error.kind() {
        ErrorKind::AlreadyExists => fault("exists already and stays as it is; choose another --home".to_owned()),
        _ => unwritable(error),
    })?;
    if let Err(error) = file.write_all(TEMPLATE.as_bytes()) {
        // A part of the file would stand in the way of the next attempt.
        let _ = fs::remove_file(&path);
        return Err(unwritable(error));
    }
    Ok(path)
}
