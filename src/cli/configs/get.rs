//! Carries out `nacre configs get`, which prints the content of one configuration.

use std::io::{self, IsTerminal as _};

use serde_json::json;

use super::flags::ConfigsFlags;
use crate::cli::remote::Remote;
use crate::cli::terminal;
use crate::client::reader::text;
use crate::error::{Error, Result};
use crate::model::configuration::Key;
use crate::model::verdict::Verdict;
use crate::model::{DEFAULT_GROUP, DEFAULT_NAMESPACE};
use crate::wire::inventory::Name;

/// The verdict is bad if there is no such configuration.
pub(super) fn run(flags: &ConfigsFlags, group: Option<&str>, name: &str, is_filled: bool) -> Result<Verdict> {
    if flags.no_texts {
        return Err(Error::Input("get prints the content of a configuration, which --no-texts forbids".into()));
    }
    // The other commands print these forms.
    let mut parts = name.rsplitn(3, '/');
    let data_id = parts.next().unwrap_or_default();
    let group = flag_or_part(name, "--group", group, parts.next())?.unwrap_or(DEFAULT_GROUP);
    let namespace = flag_or_part(name, "--namespace", flags.namespace.as_deref(), parts.next())?;
    Key::new(DEFAULT_NAMESPACE, group, data_id)
        .map_err(|illegal| Error::Input(format!("{name}: {}", Error::from(illegal).message())))?;
    let remote = Remote::find(&flags.server)?;
    let namespace_id = remote.enter(namespace)?;
    let asked = Name { namespace_id, group_name: group.to_owned(), name: data_id.to_owned() };
    // Read as a client does, this could be a gray release, and a typing error would be reported as a failed lookup.
    let params = [("show", "all"), ("tenant", &asked.namespace_id), ("group", group), ("dataId", data_id)];
    let path = if is_filled { "/v1/cs/values/filled" } else { "/v1/cs/configs" };
    let Some(found) = remote.get::<Option<serde_json::Value>>(path, &params)? else {
        terminal::remark(&format!("configuration {asked} not found{}", remote.advice("dataId", &asked)));
        return Ok(Verdict::Bad);
    };
    let content = text(&found, "content");
    if flags.json {
        let (kind, md5) = (text(&found, "type"), text(&found, "md5"));
        terminal::print(&terminal::json(&json!({
            "namespaceId": asked.namespace_id, "groupName": group, "dataId": data_id,
            "type": kind, "md5": md5, "content": content,
        })))?;
    } else if io::stdout().is_terminal() {
        terminal::print(&terminal::escaped_lines(content))?;
    } else {
        terminal::print(content)?;
    }
    Ok(Verdict::Good)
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
