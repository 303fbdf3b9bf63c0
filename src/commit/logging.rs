//! Writes log lines about changes of the registry.
//!
//! The lines have the same words as in the log files of Nacos, so that people can search for what they know
//! (`spec/configuration.md` 7). The target of a line, for example `nacre::event`, decides to which file it is written.
//! The number of lines per minute is limited, so some lines may be missing. A line ends with the field `user` if a
//! user has asked for the change.

use super::resolve::Step;
use crate::model::account::AccountChange;
use crate::model::account::outsider::Outsider;
use crate::model::command::{Cause, Command, LabelChange, Switch, SwitchChange};
use crate::model::configuration::RecordKey;
use crate::model::transition::{Effect, Transition};
use crate::model::{Row, ServiceKey};
use crate::registry::{Change, Slot};

const EVENT: &str = "nacre::event";
const SERVICE: &str = "nacre::service";
const ACCOUNT: &str = "nacre::account";

/// Returns the reason why the health of an instance has changed, for the log. Returns `None` if `cause` doesn't stand
/// for a change of health.
fn health_reason(cause: Cause) -> Option<&'static str> {
    match cause {
        Cause::Beat => Some("a beat came"),
        Cause::Silence => Some("no beat came"),
        Cause::Check => Some("found by checks"),
        Cause::HealthRequest => Some("set from outside"),
        Cause::Death | Cause::Empty | Cause::Peer | Cause::Request => None,
    }
}

/// Logs a change of the registry.
pub(super) fn log_change(change: &Change, user: Option<&str>) {
    match change {
        Change::Put { service, slot, cause, .. } | Change::Removed { service, slot, cause } => {
            let transition = change.transition().map(|(.., transition)| transition);
            log_instance(service.key(), slot, transition.as_ref().map(Transition::effect), *cause, user);
        }
        Change::ServiceRemoved { service, cause } => {
            let key = service.key();
            tracing::info!(target: SERVICE, user, "[DEAD-SERVICE] namespace: {}, service: {}", key.namespace, key.name);
            if *cause == Cause::Empty {
                tracing::info!(
                    target: SERVICE,
                    "namespace: {}, [{}] services are automatically cleaned", key.namespace, key.name
                );
            }
        }
        Change::Settings { service, new: false } => {
            let key = service.key();
            tracing::info!(target: SERVICE, user, "[SERVICE-UPDATE] namespace: {}, service: {}", key.namespace, key.name);
        }
        Change::ServiceCreated { .. } | Change::Unchanged { .. } | Change::Unlisted(_) | Change::Settings { .. } => {}
        Change::Configuration(_) | Change::Filled(_) | Change::Presumption { .. } | Change::Maintenance { .. } => {}
    }
}

/// Logs what has happened to an instance. A repeated registration has no `effect`.
fn log_instance(key: &ServiceKey, slot: &Slot, effect: Option<Effect<'_>>, cause: Cause, user: Option<&str>) {
    let ServiceKey { namespace, name } = key;
    let place = std::fmt::from_fn(|f| {
        write!(f, "namespace: {namespace}, service: {name}, ip: {}:{}@{}", slot.ip(), slot.port(), slot.cluster())
    });
    match (effect, health_reason(cause)) {
        (Some(Effect::Removed), _) => {
            if cause == Cause::Silence {
                tracing::info!(target: SERVICE, "[AUTO-DELETE-IP] {place}");
            }
            tracing::info!(target: EVENT, user, "[IP-UPDATED] {{IP-DEAD}} {place}");
        }
        (_, Some(why)) if slot.with(|known| known.healthy) => {
            tracing::info!(target: EVENT, user, "{{IP-ENABLED}} {place}, {why}");
        }
        (_, Some(why)) => tracing::info!(target: EVENT, user, "{{IP-DISABLED}} {place}, {why}"),
        (Some(Effect::Added), None) => tracing::info!(target: EVENT, user, "[IP-UPDATED] {{IP-NEW}} {place}"),
        (Some(Effect::Changed(_)) | None, None) => tracing::info!(target: EVENT, user, "[IP-UPDATED] {place}"),
    }
}

/// Logs that a service was created.
pub(super) fn log_new_service(key: &ServiceKey, user: Option<&str>) {
    tracing::info!(target: SERVICE, user, "[NEW-SERVICE] namespace: {}, service: {}", key.namespace, key.name);
}

/// The log line about a command that changes no service, so that no [`Change`] reports it.
pub(super) enum SettingLine {
    Account(String),
    Other(String),
}

impl SettingLine {
    /// Returns the lines for a command that changes accounts, switches, namespaces, configurations or maintenances.
    pub(super) fn of(command: &Command, steps: &[Step]) -> Vec<Self> {
        match command {
            Command::Account(change) => vec![Self::Account(account_line(change))],
            Command::Switch(change) => vec![Self::Other(switch_line(change))],
            Command::Label(change) if !steps.is_empty() => vec![Self::Other(namespace_line(change))],
            Command::Configuration(_) => steps.iter().filter_map(configuration_line).map(Self::Other).collect(),
            Command::Maintenance(_) => steps.iter().filter_map(maintenance_line).map(Self::Other).collect(),
            _ => Vec::new(),
        }
    }

    /// Writes the line. Call this after the change has taken effect.
    pub(super) fn log(&self, user: Option<&str>) {
        match self {
            Self::Account(text) => tracing::info!(target: ACCOUNT, user, "{text}"),
            Self::Other(text) => tracing::info!(target: SERVICE, user, "{text}"),
        }
    }
}

fn switch_line(SwitchChange { switch, debug }: &SwitchChange) -> String {
    let scope = if *debug { " on this node only" } else { "" };
    match switch {
        Switch::All(_) => format!("all switches were replaced{scope}"),
        one => format!("the switch {one:?} was set{scope}"),
    }
}

/// Describes the change of a configuration. It never contains a text.
fn configuration_line(step: &Step) -> Option<String> {
    let Step::Row { row: Row::Configuration(key, record), .. } = step else { return None };
    let what = if record.is_some() { "published" } else { "removed" };
    match key {
        RecordKey::Current(key) => Some(format!("configuration {key} was {what}")),
        RecordKey::Beta(key) => Some(format!("the beta text of configuration {key} was {what}")),
        RecordKey::Variant(key, name) => Some(format!("the variant {name} of configuration {key} was {what}")),
        RecordKey::Doubt => Some("the doubt about lost configurations was ended".to_owned()),
        RecordKey::ChangeSet(number) => record.as_ref().map(|_| format!("change set {number} was applied")),
        RecordKey::Value(key) => Some(format!("value {key} was {}", if record.is_some() { "set" } else { what })),
        RecordKey::Piece(..) | RecordKey::History(..) | RecordKey::Previous(_) => None,
    }
}

fn maintenance_line(step: &Step) -> Option<String> {
    let Step::Row { row: Row::Maintenance(key, maintenance), .. } = step else { return None };
    let what = if maintenance.is_some() { "is under maintenance" } else { "is no longer under maintenance" };
    Some(format!("{} of the service {}/{} {what}", key.endpoint, key.service.namespace, key.service.name))
}

fn namespace_line(change: &LabelChange) -> String {
    match change {
        LabelChange::Create(id, _) => format!("namespace {id} was created"),
        LabelChange::Rename(id, _) => format!("namespace {id} was renamed"),
        LabelChange::Remove(id) => format!("namespace {id} was deleted"),
    }
}

/// Describes a change of users, roles or permissions. The text never contains passwords.
fn account_line(change: &AccountChange) -> String {
    match change {
        AccountChange::FirstAdmin { user, .. } => format!("the first admin, {user}, was made"),
        AccountChange::AddUser { user, hash } | AccountChange::SetPassword { user, hash }
            if let Some(outsider) = Outsider::read(&hash.0) =>
        {
            format!("user {user} has these roles from groups: {}", outsider.shown_roles())
        }
        AccountChange::AddUser { user, .. } => format!("user {user} was added"),
        AccountChange::SetPassword { user, .. } => format!("user {user} has another password"),
        AccountChange::DeleteUser { user } => format!("user {user} was deleted"),
        AccountChange::Grant { role, user } => format!("user {user} was given the role {role}"),
        AccountChange::Revoke { role, user: Some(user) } => format!("user {user} lost the role {role}"),
        AccountChange::Revoke { role, user: None } => format!("all users lost the role {role}"),
        AccountChange::Permit { role, resource, action } => format!("role {role} may {action} {resource}"),
        AccountChange::Forbid { role, resource, action } => format!("role {role} may no longer {action} {resource}"),
        AccountChange::NoteGrantee { user, record, is_newcomer, .. } => {
            let roles = Outsider::read(&record.0).map(|outsider| outsider.shown_roles()).unwrap_or_default();
            let news = if *is_newcomer { "is another person, whose granted roles wait" } else { "has a new hash" };
            format!("user {user} {news}, and has these roles from groups: {roles}")
        }
    }
}
