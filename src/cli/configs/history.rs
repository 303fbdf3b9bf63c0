//! Carries out `nacre configs history` and `nacre configs rollback`, which count versions as the console does
//! (`api::configurations::versions`).

use super::flags::{ConfigsFlags, NameFlags, WaitFlags};
use super::screen::Screen;
use super::server::Server;
use super::{carry_out, name};
use crate::cli::remote::Remote;
use crate::cli::terminal;
use crate::error::{Error, Result};
use crate::model::verdict::Verdict;
use crate::wire::change_set::Version;
use crate::wire::inventory::Name;

fn versions(remote: &Remote, asked: &Name) -> Result<Vec<Version>> {
    remote.get("/v1/cs/history/versions", &name::params(asked, &[]))
}

/// The verdict is bad if the configuration has neither a content nor a history.
pub(super) fn list(flags: &ConfigsFlags, name: &NameFlags) -> Result<Verdict> {
    let (remote, asked) = name::find(flags, name)?;
    let versions = versions(&remote, &asked)?;
    if versions.is_empty() {
        return Ok(name::not_found(&remote, &asked));
    }
    if flags.json {
        terminal::print(&terminal::json(&versions))?;
    } else {
        let heads = ["VERSION", "TIME", "CHANGE", "GRAY RELEASE", "BYTES", "BY"];
        terminal::print(&terminal::table(heads, versions.into_iter().map(row)))?;
    }
    Ok(Verdict::Good)
}

fn row(Version { version, change, time_ms, user, address, variant, size, is_current }: Version) -> [String; 6] {
    let change = change.unwrap_or_else(|| "earlier".into());
    let change = if is_current { format!("{change}, current") } else { change };
    let size = size.map(|size| size.to_string());
    [Some(version.to_string()), time_ms.map(terminal::time), Some(change), variant, size, user.or(address)]
        .map(|cell| cell.unwrap_or_else(|| "-".into()))
}

/// The verdict is bad if there is no such configuration, and otherwise that of an apply.
pub(super) fn roll_back(
    flags: &ConfigsFlags,
    name: &NameFlags,
    version: u64,
    is_forced: bool,
    wait: &WaitFlags,
    screen: &mut Screen,
) -> Result<Verdict> {
    let (remote, asked) = name::find(flags, name)?;
    if versions(&remote, &asked)?.is_empty() {
        return Ok(name::not_found(&remote, &asked));
    }
    let server = Server::entered(flags, remote)?;
    screen.namespaces = server.namespaces.clone();
    let version = version.to_string();
    let [diffs, force] = [flags.shows_texts(), is_forced].map(|switch| switch.to_string());
    let plan = server.plan_rollback(&name::params(&asked, &[("version", &version), ("diffs", &diffs)]))?;
    carry_out(&server, flags, plan, wait, screen, |plan| {
        let seen = plan.entries.first().ok_or_else(|| Error::Refused("the plan has no entry".into()))?;
        server.roll_back(&name::params(&asked, &[("version", &version), ("seen", &seen.token), ("force", &force)]))?;
        Ok(None)
    })
}
