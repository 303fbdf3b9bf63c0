//! Carries out `nacre offline`, which takes all instances at an address from callers, and may wait until those know.

use std::collections::BTreeSet;
use std::thread::sleep;
use std::time::{Duration, Instant};

use serde_json::json;

use super::site::{AddressFlags, PAUSE, Progress, Report, SiteClient};
use super::terminal;
use crate::error::{Error, Refusal, Result};
use crate::model::maintenance::MAX_REASON_CHARS;
use crate::model::plural::{counted, some_of};
use crate::model::verdict::Verdict;
use crate::settings::span::span;
use crate::wire::inventory::Name;
use crate::wire::maintenance::{Site, Spread};

/// A cache that counts whole seconds, like that of nginx, keeps an answer this much longer than its TTL.
const DNS_MARGIN: Duration = Duration::from_secs(1);
/// A member that lacks an instance for longer than this is not merely a moment behind the others.
const LAG: Duration = Duration::from_secs(1);

/// Text below the help of this command.
pub(super) const HELP: &str = "\
This begins a maintenance for each service that has an instance at the address. The instances stay
registered, but callers no longer get them, also after a restart, until `nacre online`.

Examples:
  nacre offline 10.0.3.9:8080 --wait                       before a deploy
  nacre offline 10.0.3.9 --namespace '*' --reason kernel   a whole machine
  nacre offline 10.0.3.9:8080 --until-restart --wait       in a hook of Kubernetes

Exit codes:
  0  all instances at the address are offline, and with --wait, their callers know
  1  there is no instance at the address, one can't be changed, or other namespaces have it too;
     with --wait: it is the last usable one of a service, or subscribers stay behind
  2  another error; one line on standard error says what";

#[derive(Debug, clap::Args)]
pub(super) struct OfflineFlags {
    #[command(flatten)]
    place: AddressFlags,
    /// Why the instances are offline; status, services and the console show it
    #[arg(long, value_name = "TEXT", value_parser = reason, conflicts_with = "until_restart")]
    reason: Option<String>,
    /// Set Nacos' enabled=false, which ends with the process, instead of beginning a maintenance
    #[arg(long)]
    until_restart: bool,
    /// Return when all subscribers have a list without the address, and the TTL of DNS and --settle have passed
    #[arg(long)]
    wait: bool,
    /// How long the callers' own caches may keep the address after that
    #[arg(long, value_name = "SPAN", value_parser = span, default_value = "40s", requires = "wait")]
    settle: Duration,
    /// How long --wait waits for the subscribers
    #[arg(long, value_name = "SPAN", value_parser = span, default_value = "2m", requires = "wait")]
    timeout: Duration,
    /// Let --wait take the last usable instance of a service too
    #[arg(long)]
    force: bool,
}

fn reason(text: &str) -> Result<String, String> {
    let is_short = text.chars().count() <= MAX_REASON_CHARS;
    if is_short { Ok(text.to_owned()) } else { Err(format!("it may have {MAX_REASON_CHARS} characters")) }
}

pub(super) fn run(flags: &OfflineFlags) -> Result<Verdict> {
    let client = SiteClient::enter(&flags.place)?;
    let before = client.site()?;
    if before.services.is_empty() {
        client.remark_nothing(&before);
        return Ok(Verdict::Bad);
    }
    let mut report = Report::new(&client, &before, false);
    if let Some(refusal) = take_offline(&client, flags, &before, &mut report) {
        terminal::remark(&format!("{}; --force takes it offline all the same", refusal.message()));
        report.fail_all(&before, refusal.message());
        report.print_json(&before, json!({}))?;
        return Ok(Verdict::Bad);
    }
    let after = client.site()?;
    report.print_text(&after)?;
    let services: Vec<Name> = before.services.iter().map(|share| share.service.clone()).collect();
    remark_emptied(&client, &services, &emptied(&before, &after));
    let is_whole = client.remark_other_namespaces(&after) & report.remark_failures();
    if !flags.wait || report.has_failures() {
        report.print_json(&after, json!({}))?;
        return Ok(Verdict::of(is_whole));
    }
    let Spread { subscribers, behind, .. } = wait(&client, flags, &services);
    behind.iter().for_each(|sentence| terminal::remark(sentence));
    report.print_json(&after, json!({ "subscribers": subscribers, "behind": behind }))?;
    Ok(Verdict::of(is_whole && behind.is_empty()))
}

/// Begins the maintenances, or sets `enabled=false`. Returns the refusal if a service would lose its last usable instance,
/// so that all stays as it was.
fn take_offline(
    client: &SiteClient<'_>,
    flags: &OfflineFlags,
    before: &Site,
    report: &mut Report<'_>,
) -> Option<Error> {
    let keeps_last = flags.wait && !flags.force;
    if !flags.until_restart {
        let reason = flags.reason.as_deref().unwrap_or_default();
        // An undo couldn't give an earlier maintenance its reason back.
        let defers_reason = keeps_last && !reason.is_empty() && !before.maintenances.is_empty();
        let error = match client.begin(if defers_reason { "" } else { reason }, keeps_last) {
            Ok(changed) => {
                report.note_denied(before, &changed.denied);
                let undo = || end_new_maintenances(client, before);
                let refusal = if keeps_last { undo_if_emptied(client, before, undo) } else { None };
                if defers_reason
                    && refusal.is_none()
                    && let Err(error) = client.begin(reason, false)
                {
                    terminal::remark(&format!("the reason is not stored: {}", error.message()));
                }
                return refusal;
            }
            Err(error) => error,
        };
        match Refusal::of(&error) {
            Some(Refusal::LastInstance) => return Some(error),
            Some(Refusal::NoMaintenance) => terminal::remark(&format!(
                "{}; Nacos' enabled=false is set instead, which ends with the process",
                error.message()
            )),
            _ => {
                report.fail_all(before, error.message());
                return None;
            }
        }
    }
    let last = before.services.iter().filter(|share| share.usable_here > 0 && share.usable_elsewhere == 0);
    if keeps_last && let Some(refusal) = refusal(&last.map(|share| &share.service).collect::<Vec<_>>()) {
        return Some(refusal);
    }
    let due: Vec<_> = before.instances.iter().filter(|one| one.instance.enabled).collect();
    report.set_enabled(due.clone());
    let undo = || {
        let mut report = Report::new(client, before, true);
        report.set_enabled(due);
        report.remark_failures();
    };
    if keeps_last { undo_if_emptied(client, before, undo) } else { None }
}

fn refusal(last_of: &[&Name]) -> Option<Error> {
    if last_of.is_empty() { None } else { Some(Refusal::LastInstance.about(&some_of(last_of))) }
}

/// Looks at all members after the change, and calls `undo` if a service has no other usable instance. No guard covers
/// ephemeral instances, but of two deploys at once, the later one to look sees the other.
fn undo_if_emptied(client: &SiteClient<'_>, before: &Site, undo: impl FnOnce()) -> Option<Error> {
    let served = before.services.iter().filter(|share| share.usable_here > 0).map(|share| share.service.clone());
    let served: Vec<Name> = served.collect();
    let deadline = Instant::now() + LAG;
    let refusal = loop {
        let here = emptied(before, &client.site().ok()?);
        if !here.is_empty() {
            break refusal(&here);
        }
        let anywhere = client.spread(&served).ok()?.without_others;
        // Another member may not know yet of an instance that has just been put online.
        if anywhere.is_empty() || Instant::now() >= deadline {
            break refusal(&Vec::from_iter(&anywhere));
        }
        sleep(PAUSE / 5);
    };
    refusal.inspect(|_| undo())
}

/// Ends the maintenances of those instances that had none `before`. So an earlier one at another port of the host stays.
fn end_new_maintenances(client: &SiteClient<'_>, before: &Site) {
    for one in before.instances.iter().filter(|one| !one.instance.maintenance) {
        if let Err(error) = client.end_for(one) {
            terminal::remark(&format!("the maintenance of {} stays: {}", one.service, error.message()));
        }
    }
}

/// Returns the services that have lost their last usable instance.
fn emptied<'s>(before: &'s Site, after: &Site) -> Vec<&'s Name> {
    let unserved = after.services.iter().filter(|share| share.usable_here + share.usable_elsewhere == 0);
    let unserved: BTreeSet<_> = unserved.map(|share| &share.service).collect();
    let served_here = before.services.iter().filter(|share| share.usable_here > 0).map(|share| &share.service);
    served_here.filter(|service| unserved.contains(service)).collect()
}

/// Names these services, and the subscribers that won't notice that their lists are empty.
fn remark_emptied(client: &SiteClient<'_>, services: &[Name], emptied: &[&Name]) {
    if !emptied.is_empty() {
        terminal::remark(&format!("no usable instance is left of {}", some_of(emptied)));
    }
    // A subscriber of some clusters can lose its last instance while the service has others.
    for subscriber in client.spread(services).map(|spread| spread.ignoring_empty_lists).unwrap_or_default() {
        terminal::remark(&format!("{subscriber} ignores empty lists by default, and may go on calling the address"));
    }
}

/// Waits for the subscribers, and then for the callers' caches. The result says what has kept the wait from succeeding.
fn wait(client: &SiteClient<'_>, flags: &OfflineFlags, services: &[Name]) -> Spread {
    let deadline = Instant::now() + flags.timeout;
    let mut progress = Progress::default();
    let mut was_complete = false;
    // A member shows a change a moment before it notes that its subscribers lack it. So two answers have to agree.
    let spread = loop {
        let spread = client.spread(services).unwrap_or_else(|error| Spread {
            behind: vec![format!("the subscribers are not known: {}", error.message())],
            ..Spread::default()
        });
        let is_complete = spread.behind.is_empty();
        if is_complete && was_complete {
            break spread;
        }
        if !is_complete && Instant::now() >= deadline {
            terminal::remark("the wait has timed out, and the address stays offline");
            return spread;
        }
        was_complete = is_complete;
        progress.show(&spread.behind);
        sleep(if is_complete { PAUSE / 5 } else { PAUSE });
    };
    let informed = match spread.subscribers {
        0 => "there are no subscribers".to_owned(),
        count => format!("the new list has reached {}, and nobody lacks it", counted(count, "subscriber")),
    };
    let of_dns = spread.dns_ttl_s.map_or(Duration::ZERO, |ttl_s| Duration::from_secs(ttl_s.into()) + DNS_MARGIN);
    let caches = [(of_dns, "DNS answers to expire"), (flags.settle, "the callers' own caches (--settle)")];
    let waits = caches.iter().filter(|(time, _)| !time.is_zero());
    let waits: Vec<String> = waits.map(|(time, what)| format!("{} s more for {what}", time.as_secs_f64())).collect();
    if waits.is_empty() {
        terminal::remark(&informed);
        return spread;
    }
    terminal::remark(&format!("{informed}; waiting {}", waits.join(", and ")));
    Spread { behind: settle(client, of_dns + flags.settle, services), ..spread }
}

/// Lets `time` pass, unless the address is offered again meanwhile. A node that is down can offer nothing.
fn settle(client: &SiteClient<'_>, time: Duration, services: &[Name]) -> Vec<String> {
    let end = Instant::now() + time;
    while let Some(rest) = end.checked_duration_since(Instant::now()) {
        sleep(rest.min(4 * PAUSE));
        let offered = client.spread(services).map(|spread| spread.offered).unwrap_or_default();
        if !offered.is_empty() {
            return vec![format!("the address is online again for {}", some_of(&offered))];
        }
    }
    Vec::new()
}
