//! Carries out `nacre online`, which offers the instances at an address to callers again, and may wait until they are back.

use std::collections::BTreeSet;
use std::thread::sleep;
use std::time::{Duration, Instant};

use serde_json::json;

use super::site::{AddressFlags, PAUSE, Progress, Report, SiteClient};
use super::terminal;
use crate::error::Result;
use crate::model::address::with_port;
use crate::model::verdict::Verdict;
use crate::settings::span::span;
use crate::wire::inventory::{Found, Name};
use crate::wire::maintenance::{Changed, Omission, Site};

/// Text below the help of this command.
pub(super) const HELP: &str = "\
This ends the maintenances at the address, and enables the instances there that are disabled. With
--wait, it does so for each service when its instance is back: healthy, heard since the command
began, and with a port that accepts connections.

Examples:
  nacre online 10.0.3.9:8080 --wait       after a deploy
  nacre online 10.0.3.9 --namespace '*'   a whole machine

Exit codes:
  0  all instances at the address are online
  1  there is nothing at the address, an instance can't be changed, or other namespaces have it too;
     with --wait: an instance is not back in time, and its maintenance stays
  2  another error; one line on standard error says what";

#[derive(Debug, clap::Args)]
pub(super) struct OnlineFlags {
    #[command(flatten)]
    place: AddressFlags,
    /// Put each instance online when it is back, and return when all are
    #[arg(long)]
    wait: bool,
    /// How long --wait waits
    #[arg(long, value_name = "SPAN", value_parser = span, default_value = "2m", requires = "wait")]
    timeout: Duration,
}

pub(super) fn run(flags: &OnlineFlags) -> Result<Verdict> {
    let began = Instant::now();
    let client = SiteClient::enter(&flags.place)?;
    let before = client.site()?;
    // A wait may begin before the new process has registered.
    if before.services.is_empty() && (!flags.wait || client.has_other_namespaces(&before)) {
        client.remark_nothing(&before);
        return Ok(Verdict::Bad);
    }
    let mut report = Report::new(&client, &before, true);
    let (after, behind) = if flags.wait {
        wait(&client, &mut report, before, began, flags.timeout)
    } else {
        let after = put_online(&client, &mut report, &before)?;
        let behind = Vec::from_iter(doubt(&after));
        (after, behind)
    };
    report.print_text(&after)?;
    report.print_json(&after, if flags.wait { json!({ "behind": behind }) } else { json!({}) })?;
    remark_unusable(after.instances.iter().filter(|one| one.instance.enabled));
    behind.iter().for_each(|sentence| terminal::remark(sentence));
    Ok(Verdict::of(client.remark_other_namespaces(&after) & report.remark_failures() && behind.is_empty()))
}

/// Returns what is at the address afterwards.
fn put_online(client: &SiteClient<'_>, report: &mut Report<'_>, before: &Site) -> Result<Site> {
    if !before.maintenances.is_empty() {
        match client.end(None) {
            Ok(changed) => report.note_denied(before, &changed.denied),
            Err(error) => report.fail_all(before, error.message()),
        }
    }
    enable(client, report, |_| true).map(|(site, _)| site)
}

/// Enables the disabled instances of the services that `is_meant` chooses. Returns what is at the address afterwards, and
/// whether there were any.
fn enable(client: &SiteClient<'_>, report: &mut Report<'_>, is_meant: impl Fn(&Name) -> bool) -> Result<(Site, bool)> {
    let site = client.site()?;
    let is_due = |one: &&Found| !one.instance.enabled && !one.instance.maintenance && is_meant(&one.service);
    let due: Vec<_> = site.instances.iter().filter(is_due).collect();
    if due.is_empty() {
        return Ok((site, false));
    }
    report.set_enabled(due);
    Ok((client.site()?, true))
}

/// Returns what is at the address in the end, and a sentence for each service that is not back after `timeout`.
fn wait(
    client: &SiteClient<'_>,
    report: &mut Report<'_>,
    mut site: Site,
    began: Instant,
    timeout: Duration,
) -> (Site, Vec<String>) {
    let mut progress = Progress::default();
    // The record of the old process may go, and with it all trace of its service.
    let mut expected: BTreeSet<Name> = site.services.iter().map(|share| share.service.clone()).collect();
    loop {
        let had_maintenances = site.maintenances.len();
        let round = client.end(Some(began.elapsed())).and_then(|changed| {
            report.note_denied(&site, &changed.denied);
            let done: BTreeSet<_> = changed.done.iter().collect();
            let (after, has_enabled) = enable(client, report, |service| done.contains(service))?;
            site = after;
            Ok((changed, has_enabled || site.maintenances.len() != had_maintenances))
        });
        expected.extend(site.services.iter().map(|share| share.service.clone()));
        let (behind, has_changed) = match round {
            Ok((changed, has_changed)) => {
                (doubt(&site).into_iter().chain(lacks(client, &expected, &changed)).collect(), has_changed)
            }
            Err(error) => (vec![format!("the instances are not known: {}", error.message())], false),
        };
        // After a change, a further round shows whether all members offer the instances.
        if report.has_failures() || (behind.is_empty() && !has_changed) {
            return (site, Vec::new());
        }
        if began.elapsed() >= timeout {
            if !behind.is_empty() {
                terminal::remark("the wait has timed out, and what is not back stays offline");
            }
            return (site, behind);
        }
        progress.show(&behind);
        sleep(if behind.is_empty() { PAUSE / 5 } else { PAUSE });
    }
}

/// Returns a sentence for each of the `expected` services that is not back.
fn lacks(client: &SiteClient<'_>, expected: &BTreeSet<Name>, changed: &Changed) -> Vec<String> {
    if expected.is_empty() {
        return vec![client.nothing()];
    }
    let judged: BTreeSet<_> = changed.done.iter().chain(changed.waiting.iter().map(|one| &one.service)).collect();
    let gone = expected.iter().filter(|service| !judged.contains(service));
    let gone = gone.map(|service| format!("{service} is not back: no instance is registered"));
    let waiting = changed.waiting.iter().map(|Omission { service, reason }| format!("{service} is not back: {reason}"));
    waiting.chain(gone).collect()
}

/// Says that the address may be offline at other members.
fn doubt(site: &Site) -> Option<String> {
    site.is_stale.then(|| "this member is not sure of its data, and others may keep the address offline".to_owned())
}

/// Says which online instances still get no calls.
fn remark_unusable<'f>(online: impl Iterator<Item = &'f Found>) {
    let mut unusable = online.filter(|one| !one.instance.usable);
    let Some(Found { service, instance }) = unusable.next() else { return };
    let why = if instance.healthy { "has the weight 0" } else { "is unhealthy" };
    let more = match unusable.count() {
        0 => String::new(),
        count => format!("; {count} more can't be used either"),
    };
    terminal::remark(&format!("{} of {service} is online, but {why}{more}", with_port(&instance.ip, instance.port)));
}
