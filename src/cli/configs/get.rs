//! Carries out `nacre configs get`, which prints the content of one configuration.

use std::io::{self, IsTerminal as _};

use serde_json::json;

use super::flags::{ConfigsFlags, NameFlags};
use super::name;
use crate::cli::terminal;
use crate::client::reader::text;
use crate::error::{Error, Result};
use crate::model::verdict::Verdict;

/// The verdict is bad if there is no such configuration.
pub(super) fn run(flags: &ConfigsFlags, name: &NameFlags, is_filled: bool) -> Result<Verdict> {
    if flags.no_texts {
        return Err(Error::Input("get prints the content of a configuration, which --no-texts forbids".into()));
    }
    let (remote, asked) = name::find(flags, name)?;
    // Read as a client does, this could be a gray release, and a typing error would be reported as a failed lookup.
    let params = name::params(&asked, &[("show", "all")]);
    let path = if is_filled { "/v1/cs/values/filled" } else { "/v1/cs/configs" };
    let Some(found) = remote.get::<Option<serde_json::Value>>(path, &params)? else {
        return Ok(name::not_found(&remote, &asked));
    };
    let content = text(&found, "content");
    if flags.json {
        let (kind, md5) = (text(&found, "type"), text(&found, "md5"));
        terminal::print(&terminal::json(&json!({
            "namespaceId": asked.namespace_id, "groupName": asked.group_name, "dataId": asked.name,
            "type": kind, "md5": md5, "content": content,
        })))?;
    } else if io::stdout().is_terminal() {
        terminal::print(&terminal::escaped_lines(content))?;
    } else {
        terminal::print(content)?;
    }
    Ok(Verdict::Good)
}
