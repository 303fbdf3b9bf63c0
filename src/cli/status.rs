//! Carries out `nacre status`, which says whether a node is ready and what needs an operator.

use serde_json::json;

use super::remote::{self, Remote, ServerFlags};
use super::terminal::{self, span};
use crate::error::{Error, Result};
use crate::model::plural::counted;
use crate::model::restart::Restoration;
use crate::model::verdict::Verdict;
use crate::wire::inventory::{Backups, Incident, Maintenance, Member, RefusedLookup, Start, Status};

/// Text below the help of this command.
pub(super) const HELP: &str = "\
Exit codes:
  0  the node is ready and accepts changes, even if it has incidents or node alerts
  1  the node is not ready, refuses changes, or doesn't answer
  2  another error, such as a wrong password";

/// Only this many incidents and maintenances are printed as text, so that the rest of the status stays on the screen.
const MAX_LINES: usize = 20;

#[derive(Debug, clap::Args)]
pub(super) struct StatusFlags {
    #[command(flatten)]
    server: ServerFlags,
    /// Name or id of the namespace for counts, incidents and maintenances [default: all]
    #[arg(long, short = 'n', value_name = "NAME", value_parser = remote::namespace)]
    namespace: Option<String>,
    /// Print the result as JSON
    #[arg(long)]
    json: bool,
}

/// The verdict is bad unless the node is ready and accepts changes.
pub(super) fn run(flags: &StatusFlags) -> Result<Verdict> {
    match report(flags) {
        Err(Error::Unavailable(reason)) => {
            terminal::remark(&reason);
            Ok(Verdict::Bad)
        }
        verdict => verdict,
    }
}

fn report(flags: &StatusFlags) -> Result<Verdict> {
    let remote = Remote::find(&flags.server)?;
    let place = remote.client.place();
    let namespace = remote.enter(flags.namespace.as_deref());
    let status = match namespace.and_then(|id| remote.status(flags.namespace.as_ref().and(Some(&id)))) {
        Ok(status) => status,
        // A node that is not ready may be unable to check a login, but its probe needs none.
        Err(error) => {
            let Some(reason) = unreadiness(&remote) else { return Err(error) };
            if flags.json {
                terminal::print(&terminal::json(&json!({ "ready": false, "reason": reason })))?;
            }
            return Err(Error::Unavailable(format!("{place} is not ready: {reason}")));
        }
    };
    terminal::print(&if flags.json { terminal::json(&status) } else { text(&place, &status) })?;
    Ok(if status.ready && status.refusal.is_none() { Verdict::Good } else { Verdict::Bad })
}

/// Returns the reason with which the readiness probe fails, if it does.
fn unreadiness(remote: &Remote) -> Option<String> {
    let reply = remote.client.get("/v1/console/health/readiness").ok()?.ok()?;
    Some(reply.text()?.split_once("not in readiness: ")?.1.to_owned())
}

fn text(place: &str, status: &Status) -> String {
    let Status { version, commit, counts, .. } = status;
    let state = match (&status.reason, &status.refusal) {
        (Some(reason), _) => format!("not ready: {reason}"),
        (None, Some(reason)) => format!("refuses changes: {reason}"),
        (None, None) => "ready".to_owned(),
    };
    let alerts = status.node_alerts.iter().map(|alert| format!("{}: {}", alert.name, alert.detail)).collect();
    let or = |word: &str, lines: Vec<String>| if lines.is_empty() { vec![word.to_owned()] } else { lines };
    terminal::facts(&[
        ("Server", vec![format!("{place}, nacre {version} (commit {commit})")]),
        ("State", vec![state]),
        ("Members", or("standalone", status.members.iter().map(member).collect())),
        ("Services", vec![counts.services.to_string()]),
        ("Instances", vec![format!("{} usable of {}", counts.usable_instances, counts.instances)]),
        ("Configurations", vec![counts.configurations.to_string()]),
        ("Last start", start(&status.last_start)),
        ("Last restore", status.last_restore.iter().map(restore).collect()),
        ("Backups", or("none", status.backups.iter().map(backups).collect())),
        ("Incidents", or("none", first(&status.incidents, incident))),
        ("Maintenances", or("none", first(&status.maintenances, maintenance))),
        ("Failed lookups", first(&status.refused_lookups, refused)),
        ("Node alerts", or("none", alerts)),
    ])
}

/// Returns the lines for the first of `all`.
fn first<T>(all: &[T], line: fn(&T) -> String) -> Vec<String> {
    let mut lines: Vec<_> = all.iter().take(MAX_LINES).map(line).collect();
    if all.len() > MAX_LINES {
        lines.push(format!("and {} more, which --json lists", all.len() - MAX_LINES));
    }
    lines
}

fn refused(RefusedLookup { configuration, time_ms, detail }: &RefusedLookup) -> String {
    format!("{configuration} at {}: {detail}", terminal::time(*time_ms))
}

fn maintenance(one: &Maintenance) -> String {
    let reason = if one.reason.is_empty() { String::new() } else { format!(": {}", one.reason) };
    format!("{} of {} since {} by {}{reason}", one.address(), one.service, terminal::time(one.since_ms), one.author())
}

fn member(Member { address, state, leader, is_self, reason }: &Member) -> String {
    let roles = [(*leader, ", leader"), (*is_self, ", this node")].map(|(has, role)| if has { role } else { "" });
    // The line `State` already says why this node is not ready.
    let unready =
        reason.as_ref().map(|why| if *is_self { ", not ready".to_owned() } else { format!(", not ready: {why}") });
    format!("{address} {state}{}{}", roles.concat(), unready.unwrap_or_default())
}

fn incident(Incident { service, detail, reason, since_ms, subscribers }: &Incident) -> String {
    let reason = reason.as_ref().map(|reason| format!("; {reason}")).unwrap_or_default();
    format!("{service} is {detail} since {}, {}{reason}", terminal::time(*since_ms), counted(subscribers, "subscriber"))
}

fn start(start: &Start) -> Vec<String> {
    let mut line = terminal::time(start.time_ms);
    if start.new_store {
        line += ", without stored data";
    } else if start.from_backup {
        line += &format!(", from a backup; restored {}", counted(start.restored_instances, "instance"));
    } else {
        let downtime = start.downtime_ms.map(|ms| span(ms) + " ").unwrap_or_default();
        let end = if start.after_crash { "a crash or kill" } else { "a stop" };
        line += &format!(", {downtime}after {end}; restored {}", counted(start.restored_instances, "instance"));
    }
    [line].into_iter().chain(start.damage.iter().map(|damage| format!("the store was damaged: {damage}"))).collect()
}

fn restore(last: &Restoration) -> String {
    format!("{}; {}", terminal::time(last.time_ms), last.describe(terminal::time))
}

fn backups(Backups { latest_ms, unsaved_for_ms }: &Backups) -> String {
    let latest = latest_ms.map_or_else(|| "none yet".to_owned(), |ms| format!("latest at {}", terminal::time(ms)));
    match unsaved_for_ms {
        Some(ms) => format!("{latest}; the oldest unsaved change is {} old", span(*ms)),
        None => format!("{latest}; no unsaved change"),
    }
}
