//! Reads the name of the one configuration that a subcommand is about.

use super::flags::{ConfigsFlags, NameFlags};
use crate::cli::remote::Remote;
use crate::cli::terminal;
use crate::error::{Error, Result};
use crate::model::configuration::Key;
use crate::model::verdict::Verdict;
use crate::model::{DEFAULT_GROUP, DEFAULT_NAMESPACE};
use crate::wire::inventory::Name;

/// Logs in to the server, and returns the name with the id of its namespace.
pub(super) fn find(flags: &ConfigsFlags, NameFlags { data_id: name, group }: &NameFlags) -> Result<(Remote, Name)> {
    // The other commands print these forms.
    let mut parts = name.rsplitn(3, '/');
    let data_id = parts.next().unwrap_or_default();
    let group = flag_or_part(name, "--group", group.as_deref(), parts.next())?.unwrap_or(DEFAULT_GROUP);
    let namespace = flag_or_part(name, "--namespace", flags.namespace.as_deref(), parts.next())?;
    Key::new(DEFAULT_NAMESPACE, group, data_id)
        .map_err(|illegal| Error::Input(format!("{name}: {}", Error::from(illegal).message())))?;
    let remote = Remote::find(&flags.server)?;
    let namespace_id = remote.enter(namespace)?;
    Ok((remote, Name { namespace_id, group_name: group.to_owned(), name: data_id.to_owned() }))
}

/// Returns the value of a `flag`, or the `part` of the `name` that says the same.
fn flag_or_part<'a>(name: &str, flag: &str, value: Option<&'a str>, part: Option<&'a str>) -> Result<Option<&'a str>> {
    match (value, part) {
        (Some(value), Some(part)) if value != part => {
            Err(Error::Input(format!("{name} doesn't agree with {flag} {value}")))
        }
        _ => Ok(value.or(part)),
    }
}

/// Returns the parameters by which the API finds a configuration, and `more`.
pub(super) fn params<'a>(name: &'a Name, more: &[(&'a str, &'a str)]) -> Vec<(&'a str, &'a str)> {
    [&[("tenant", &*name.namespace_id), ("group", &name.group_name), ("dataId", &name.name)], more].concat()
}

/// Says that there is no such configuration, and what exists in its place.
pub(super) fn not_found(remote: &Remote, asked: &Name) -> Verdict {
    terminal::remark(&format!("configuration {asked} not found{}", remote.advice("dataId", asked)));
    Verdict::Bad
}
