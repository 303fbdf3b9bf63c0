//! Proposes the commands of format level 7 while a member only knows level 6, as during an upgrade from 0.8.0.
//!
//! This node then checks the guard against its own data, and sends the command with those guards that level 6 has. They
//! say that the configurations and values concerned are still as they were at that check. So these changes stay safe.
//!
//! Level 6 has no guard for services, instances and users, and no update that names only some settings. This node merges
//! such updates itself, one at a time. Two members can then undo each other's change, as two of 0.8.0 can. It keeps no
//! previous text of a value either.
//!
//! Nothing else knows these forms, apart from the code that applies stored logs. This module goes when the floor rises.

use tokio::time::Instant;

use super::Consensus;
use crate::commit::Author;
use crate::error::{Error, Refusal, Result};
use crate::model::command::{Command, Outcome, Switch, SwitchChange};
use crate::model::configuration::{Condition, ConfigurationChange, Draft};
use crate::model::guard::Expect;
use crate::registry::{Configurations, Registry};

/// Whether `command` names only some settings, so that it would have to be merged here.
pub(super) fn is_merge(command: &Command) -> bool {
    matches!(
        command.unguarded(),
        Command::AmendService(..)
            | Command::AmendCluster(..)
            | Command::Switch(SwitchChange { switch: Switch::Named(..), .. })
    )
}

impl Consensus {
    pub(super) async fn propose_at_level_6(
        &self,
        command: Command,
        author: &Author,
        deadline: Instant,
    ) -> Result<Outcome> {
        let registry = &self.inner.base.registry;
        let _turn = if is_merge(&command) { Some(self.inner.merging.write().await) } else { None };
        let mut first = None;
        for (expects, command) in steps(registry.configurations(), command) {
            // The old guards are read before the new one is checked, so a change in between fails them.
            let logged = at_level_6(registry, &expects, command.clone())?;
            let sent = self.check_and_send(&Command::If(expects, Box::new(command)), &logged, author, deadline).await;
            match (overtaken_if_outdated(sent), &first) {
                (Ok(Outcome::Unmet(_)) | Err(_), Some(_)) => {
                    return Err(Error::Undecided(
                        "only a part of the change is sure to be made; look at the result".into(),
                    ));
                }
                (Ok(outcome @ Outcome::Unmet(_)), None) => return Ok(outcome),
                (outcome, _) => _ = first.get_or_insert(outcome?),
            }
        }
        Ok(first.unwrap_or(Outcome::Done))
    }
}

/// The old guards are this node's own, so their failure only asks for another attempt.
fn overtaken_if_outdated(outcome: Result<Outcome>) -> Result<Outcome> {
    let overtaken = || Err(Refusal::Overtaken.about("the same data"));
    match outcome {
        Ok(Outcome::Outdated(_)) => overtaken(),
        Err(error) if Refusal::of(&error) == Some(Refusal::OutdatedPlan) => overtaken(),
        outcome => outcome,
    }
}

/// Returns the commands that do the work of `command`, each with its guard. At level 6, one command can only publish one
/// text of a key.
fn steps(table: &Configurations, command: Command) -> Vec<(Vec<Expect>, Command)> {
    let (expects, command) = match command {
        Command::If(expects, command) => (expects, *command),
        command => (Vec::new(), command),
    };
    let Command::Configuration(change) = command else { return vec![(expects, command)] };
    let publish = |draft: &Draft, condition, by| ConfigurationChange::Publish {
        pieces: Vec::new(),
        drafts: vec![draft.clone()],
        condition,
        by,
    };
    let mut later: Vec<Expect> = expects.iter().filter(|expect| matches!(expect, Expect::Value(..))).cloned().collect();
    let changes = match change {
        ConfigurationChange::PromoteAs(draft, by) => {
            let Draft { key, content } = &draft;
            let name = content.variant().unwrap_or_default();
            let promote = ConfigurationChange::Promote(key.clone(), name.into(), Condition::Overwrite, by.clone());
            later.push(Expect::Current(key.clone(), table.current(key).map_or(0, |current| current.version())));
            later.push(Expect::Md5(key.clone(), Some(name.into()), content.text.md5.hex()));
            let is_stored = table.text(key, Some(name)).is_some_and(|variant| variant.content == *content);
            if is_stored { vec![promote] } else { vec![publish(&draft, Condition::Overwrite, by), promote] }
        }
        ConfigurationChange::Restore { drafts, by, terms } => Vec::from_iter(drafts.iter().map(|draft| {
            if draft.content.variant().is_some() {
                return publish(draft, Condition::Skip, by.clone());
            }
            let (drafts, condition) = (vec![draft.clone()], Condition::Overwrite);
            ConfigurationChange::Apply { pieces: Vec::new(), drafts, condition, by: by.clone(), terms: terms.clone() }
        })),
        change => vec![change],
    };
    let guards = [expects].into_iter().chain(std::iter::repeat(later));
    guards.zip(changes.into_iter().map(Command::Configuration)).collect()
}

fn at_level_6(registry: &Registry, expects: &[Expect], command: Command) -> Result<Command> {
    Ok(match command {
        Command::AmendService(key, named) => {
            let settings = named.over(&registry.service_settings(&key));
            Command::UpdateService(key, settings)
        }
        Command::AmendCluster(key, named) => {
            let settings = named.over(&registry.cluster_settings(&key), &registry.persistent_in(&key));
            Command::UpdateCluster(key, settings.map_err(Error::Input)?)
        }
        Command::Switch(SwitchChange { switch: Switch::Named(name, json), debug }) => {
            let all = registry.settings().stored_switches().with(&name, &json).map_err(Error::Input)?;
            Command::Switch(SwitchChange { switch: Switch::All(Box::new(all)), debug })
        }
        Command::Maintenance(mut change) => {
            for expect in expects {
                if let Expect::Spare(service, others) = expect
                    && let Some(target) = change.targets.iter_mut().find(|target| target.service == *service)
                {
                    target.others.clone_from(others);
                }
            }
            Command::Maintenance(change)
        }
        Command::Configuration(change) => Command::Configuration(guarded(registry.configurations(), expects, change)),
        command => command,
    })
}

/// Returns `change` with guards that fail if the texts or values which `expects` are about change from now on.
fn guarded(table: &Configurations, expects: &[Expect], mut change: ConfigurationChange) -> ConfigurationChange {
    if let ConfigurationChange::PutValue(key, value) | ConfigurationChange::ReplaceValue { key, value, .. } = change {
        return ConfigurationChange::SetValue { seen: table.version_around(&key), key, value };
    }
    let keys = expects.iter().filter_map(|expect| match expect {
        Expect::Version(key, _) | Expect::Current(key, _) | Expect::Md5(key, ..) => Some(key),
        _ => None,
    });
    let mut versions: Vec<_> = keys.map(|key| (key.clone(), table.version(key))).collect();
    if let ConfigurationChange::Apply { terms, .. } = &mut change {
        terms.guards = std::mem::take(&mut versions);
    }
    if change.drafts().iter().any(|draft| draft.content.has_references()) {
        change = ConfigurationChange::Checked(table.version_for(change.drafts()), Box::new(change));
    }
    // This guard has one version for all keys of the change.
    match versions.first() {
        Some((_, version)) if versions.iter().all(|(_, other)| other == version) => {
            ConfigurationChange::Guarded(*version, Box::new(change))
        }
        _ => change,
    }
}
