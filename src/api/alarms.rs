//! Shows this node to the module `alarms`: its parts, its peers, and the conditions that are troubles.

use std::sync::Arc;

use super::accounts::directory::grantees;
use super::accounts::{directory, lapse};
use super::admit::callers;
use super::configurations::unknown;
use super::fitness::Trouble;
use super::survey::{self, Question};
use super::values::{hazards, rights, troubles};
use super::{App, backups, dns, empty};
use crate::alarms::incidents::Sight;
use crate::alarms::notifications::{Progress, Token};
use crate::alarms::troubles::Finding;
use crate::alarms::{Alarms, Node};
use crate::commit::clock_error_s;
use crate::journal::Journal;
use crate::model::ServiceKey;
use crate::model::journal::Ending;
use crate::model::member::State;
use crate::os::task::spawn_blocking;
use crate::push::Push;
use crate::registry::Registry;
use crate::settings::{JournalSettings, WAYS_OUT};
use crate::store::budget::{Fullness, NO_COMPACTION, with_advice};

/// The texts are a trouble when they take this share of the quota, in percent.
const QUOTA_PERCENT: usize = 90;

/// Returns what is wrong at present, if anything.
type Condition = fn(&App) -> Option<String>;

/// The name of each trouble, how many times as long as an outage it has to last, its all-clear, and its condition.
const TROUBLES: [(&str, u64, &str, Condition); 22] = [
    (empty::ALERT, 0, "the node no longer seems to have lost its data", |app| {
        Some(of_node(app, &empty::trouble(app)?))
    }),
    ("dns", 0, "the settings for DNS are in order again", |app| Some(of_node(app, &dns::trouble(app)?))),
    ("unfit", 1, "the node is ready again", |app| {
        Some(of_node(app, &app.unfit().map(|unfit| unfit.trouble.to_string()).or(app.cluster_trouble())?))
    }),
    ("leader", 1, "the cluster has a leader again", |app| {
        let group = app.consensus.as_ref().filter(|group| !group.has_leader())?;
        Some(group.advice().map_or_else(|| "the cluster has no leader".to_owned(), |advice| of_node(app, &advice)))
    }),
    ("member", 10, "all members answer again", down),
    ("list", 20, "the member list is no longer outvoted", |app| {
        Some(of_node(app, &app.consensus.as_ref()?.dissent()?))
    }),
    ("clock", 1, "the clock is right again", wrong_clock),
    ("isolated", 0, "the node no longer seems to be isolated", |app| {
        let text = "no other machine answers, so the node keeps their silent instances";
        app.registry.hearing().isolation.is_isolated().then(|| of_node(app, text))
    }),
    ("disk", 0, "the disk has enough space again", |app| {
        (app.commit.budget().fullness() != Fullness::Fits).then(|| of_node(app, &with_advice(NO_COMPACTION)))
    }),
    ("backup", 0, "backups are in order again", |app| Some(of_node(app, &backups::timer(app)?.trouble()?))),
    ("directory", 1, "the directory answers again", |app| {
        Some(of_node(app, &format!("the directory can't be asked: {}", directory::outage(app)?.reason)))
    }),
    (grantees::ALERT, 0, "no granted role waits for a confirmation", grantees::trouble),
    ("authentication", 1, "authentication is as intended again", |app| Some(of_node(app, &lapse::trouble(app)?))),
    ("refused", 0, "the node no longer refuses other machines", |app| Some(of_node(app, &callers::trouble(app)?))),
    ("quota", 1, "the configurations have enough room again", |app| {
        let is_tight = app.registry.configurations().usage().text_bytes() > app.quota().bytes / 100 * QUOTA_PERCENT;
        is_tight.then(|| format!("the configurations take more than {QUOTA_PERCENT} % of their quota"))
    }),
    ("doubt", 1, "data loss is no longer suspected", |app| {
        app.registry.configurations().doubt_us().map(|_| "configurations may have been lost".to_owned())
    }),
    (unknown::ALERT, 0, "no application has a configuration that the node lacks", |app| {
        Some(of_node(app, &unknown::trouble(app)?))
    }),
    (troubles::UNFILLED, 0, "all configurations have their values again", troubles::unfilled),
    (troubles::MISREAD, 0, "applications read all values exactly again", hazards::trouble),
    (troubles::KEY, 0, "the node has the keys of all secrets again", |app| {
        Some(of_node(
            app,
            &troubles::lacking_key(app.registry.configurations()).or_else(|| troubles::retired_key(app))?,
        ))
    }),
    (troubles::LOCKED_OUT, 0, "no listener lacks the permission for a secret", |app| {
        Some(of_node(app, &rights::trouble(app)?))
    }),
    ("alone", 0, "the node no longer runs alone against its settings", |app| {
        Some(of_node(app, &format!("{}, but the node runs alone; {WAYS_OUT}", app.unmet_cluster?)))
    }),
];

/// Says why the condition of a trouble doesn't hold, since that needn't be a recovery.
fn ending(app: &App, name: &str) -> Ending {
    match name {
        "isolated" => app.registry.hearing().isolation.ending(),
        "backup" if backups::timer(app).is_none() => Ending::Off,
        "directory" if !directory::is_configured(app) => Ending::Off,
        "leader" | "member" | "list" | "clock" if !app.is_member() => Ending::Off,
        _ => Ending::Well,
    }
}

fn of_node(app: &App, text: &str) -> String {
    format!("{}: {text}", app.members.own().address())
}

fn wrong_clock(app: &App) -> Option<String> {
    let error_s = clock_error_s()?;
    let (seconds, direction) = (error_s.unsigned_abs(), if error_s > 0 { "ahead of" } else { "behind" });
    Some(of_node(app, &format!("the clock is {seconds} s {direction} most members, so this one uses their dates")))
}

fn down(app: &App) -> Option<String> {
    let down: Vec<_> =
        app.members.others().iter().filter(|peer| peer.state == State::Down).map(|peer| peer.address()).collect();
    (!down.is_empty()).then(|| format!("no answer from {}", down.join(", ")))
}

impl Node for App {
    fn alarms(&self) -> &Alarms {
        &self.alarms
    }

    fn rules(&self) -> &JournalSettings {
        &self.journal_settings
    }

    fn registry(&self) -> &Registry {
        &self.registry
    }

    fn push(&self) -> &Push {
        &self.push
    }

    fn journal(&self) -> &Journal {
        &self.journal
    }

    fn awake_ms(&self) -> u64 {
        self.clock.now_ms()
    }

    fn started_ms(&self) -> u64 {
        self.console.restart.started_ms
    }

    fn downtime_ms(&self) -> u64 {
        self.console.restart.report.downtime_ms.unwrap_or_default()
    }

    fn has_crashed(&self) -> bool {
        self.commit.last_ending.is_crash()
    }

    fn address(&self) -> String {
        self.members.own().address()
    }

    fn is_member(&self) -> bool {
        App::is_member(self)
    }

    fn is_apart(&self) -> bool {
        let peers = self.members.counted();
        let trouble = self.unfit().map(|unfit| unfit.trouble);
        matches!(trouble, Some(Trouble::CutOff | Trouble::Refused | Trouble::Unreached | Trouble::Dismissed))
            || peers.iter().filter(|peer| peer.state != State::Up).count() * 2 > peers.len() + 1
    }

    fn findings(&self) -> Vec<Finding> {
        let check = |(name, times, well, condition): (_, _, _, Condition)| Finding {
            name,
            times,
            found: condition(self),
            is_steady: name == empty::ALERT,
            end: ending(self, name).detail(well),
        };
        TROUBLES.map(check).into()
    }

    async fn ask_sights(self: &Arc<Self>, keys: Vec<ServiceKey>) -> Vec<Sight> {
        let replies = survey::ask_peers(self, Question::Outages(keys)).await;
        let app = Arc::clone(self);
        spawn_blocking(move || replies.join(&app).sights).await.unwrap_or_default()
    }

    async fn ask_progress(&self, tokens: Vec<Token>) -> Vec<(Arc<str>, Vec<Progress>)> {
        survey::ask_peers(self, Question::Deliveries(tokens)).await.deliveries()
    }
}
