//! Carries out `nacre configs listeners`, which lists the clients of all members that listen to one configuration.

use super::flags::{ConfigsFlags, NameFlags};
use super::name;
use crate::cli::terminal;
use crate::error::Result;
use crate::model::is_app_name;
use crate::model::verdict::Verdict;
use crate::wire::change_set::{Audience, Listener};
use crate::wire::json;

/// The verdict is bad if there is no such configuration, and nobody waits for it either.
pub(super) fn run(flags: &ConfigsFlags, name: &NameFlags) -> Result<Verdict> {
    let (remote, asked) = name::find(flags, name)?;
    let key = [&*asked.namespace_id, &asked.group_name, &asked.name].join("/");
    let mut audience: Audience = remote.read(remote.client.post_json("/v1/cs/audience", json::to_vec(&[key])))?;
    audience.listeners.sort_by(|one, other| (one.is_current, one).cmp(&(other.is_current, other)));
    audience.gaps().iter().for_each(|sentence| terminal::remark(sentence));
    if audience.listeners.is_empty() {
        let found: Option<serde_json::Value> =
            remote.get("/v1/cs/configs", &name::params(&asked, &[("show", "all")]))?;
        if found.is_none() {
            return Ok(name::not_found(&remote, &asked));
        }
    }
    if flags.json {
        terminal::print(&terminal::json(&audience))?;
    } else if audience.listeners.is_empty() {
        terminal::remark(&format!("no client listens to {asked}"));
    } else {
        let heads = ["ADDRESS", "STATE", "GRAY RELEASE", "APPLICATION", "CLIENT"];
        terminal::print(&terminal::table(heads, audience.listeners.into_iter().map(row)))?;
    }
    Ok(Verdict::Good)
}

fn row(Listener { address, app, agent, variant, is_current, .. }: Listener) -> [String; 5] {
    let state = if is_current { "up to date" } else { "outdated" };
    let app = if is_app_name(&app) { app } else { String::new() };
    [address, state.into(), variant.unwrap_or_default(), app, agent]
        .map(|cell| if cell.is_empty() { "-".into() } else { cell })
}
