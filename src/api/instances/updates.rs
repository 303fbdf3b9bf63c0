//! Says what an update does, for each dialect and kind of instance.
//!
//! Scripts were written against three versions of Nacos, which disagree on what happens to the fields that an update
//! doesn't name. A dialect and a verb give one of three *ways*, and [`effect`] is the table of ways and kinds.

use super::meant::{Choice, exists, meant};
use super::{Dialect, Request, address_of, checked_weight};
use crate::error::{Error, Refusal, Result};
use crate::model::command::{Command, Patch};
use crate::model::{Instance, InstanceKey, Metadata};
use crate::registry::Registry;
use crate::wire::number;

/// The form of an update.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Verb {
    /// The request describes an instance.
    Put,
    /// The request names some fields.
    Patch,
}

/// How much of an instance an update is about.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum Way {
    Whole,
    /// The named fields, of which the metadata are one.
    Fields,
    /// The named fields and keys of the metadata, but never the health. The library of Nacos 3.x sends health and
    /// metadata also when its caller has only set a weight.
    Keys,
}

/// The instance that an update means.
#[derive(Debug, Clone, Copy)]
pub(crate) enum Found {
    Nothing,
    /// It doesn't exist, and connected clients use its service.
    NothingAmongConnected,
    /// It lives by heartbeats, or it is persistent.
    Plain,
    /// It is persistent, and the request doesn't say so or connected clients use its service. Such a request is hardly
    /// meant for Nacos 1.4.
    PersistentOfLater,
    /// It lives by heartbeats and the request says so, but a persistent instance has the same address.
    Shadowed,
    Connected,
}

enum Effect {
    /// The instance gets all fields anew, and is created if the request allows that.
    Replace,
    /// It gets the named fields.
    Patch,
    /// It gets the named fields and keys, but keeps its health.
    Amend,
    /// The same, by replacing the instance, because the other commands would find the persistent one.
    Rewrite,
    /// Its override gets the named fields and keys. For Nacos 3, these keys replace those of earlier updates.
    Override,
    /// The request is refused, in the words of Nacos for `PUT` and for `PATCH`.
    NotExist,
    NotFound,
}

fn way(dialect: Dialect, verb: Verb) -> Way {
    match (dialect, verb) {
        (Dialect::Nacos1, Verb::Put) => Way::Whole,
        (Dialect::Nacos1, Verb::Patch) => Way::Fields,
        (Dialect::Nacos2 | Dialect::Nacos3 | Dialect::Connection, Verb::Put | Verb::Patch) => Way::Keys,
    }
}

fn effect(way: Way, found: Found) -> Effect {
    let [whole, fields, keys] = match found {
        Found::Nothing => [Effect::Replace, Effect::NotFound, Effect::NotFound],
        Found::NothingAmongConnected => [Effect::NotExist, Effect::NotFound, Effect::NotFound],
        Found::Plain => [Effect::Replace, Effect::Patch, Effect::Amend],
        Found::PersistentOfLater => [Effect::Amend, Effect::Patch, Effect::Amend],
        Found::Shadowed => [Effect::Replace, Effect::Patch, Effect::Rewrite],
        Found::Connected => [Effect::Override, Effect::Override, Effect::Override],
    };
    match way {
        Way::Whole => whole,
        Way::Fields => fields,
        Way::Keys => keys,
    }
}

impl Request {
    /// Returns the command that changes the instance.
    ///
    /// # Errors
    /// A refusal if a field is invalid, or if the instance doesn't exist and is not to be created.
    pub fn update(mut self, registry: &Registry, verb: Verb) -> Result<Command> {
        self.key = self.search.locate(registry, self.key, Choice::NamedFirst)?;
        let way = way(self.dialect, verb);
        let whole = (way == Way::Whole).then(|| self.described()).transpose()?;
        let (key, found) = self.find(registry, way);
        let Patch { metadata, app, weight, healthy, enabled } = self.named;
        let (app, healthy) = (app.filter(|_| way != Way::Whole), healthy.filter(|_| way != Way::Keys));
        let replaces_keys = self.dialect == Dialect::Nacos3 && matches!(metadata, Some(Some(_)));
        let named = || Ok(Patch { metadata, app, weight: weight.map(checked_weight).transpose()?, healthy, enabled });
        match effect(way, found) {
            Effect::Replace if self.may_create => Ok(Command::Register(key, whole.unwrap_or_default())),
            Effect::Replace => Ok(replacement(key, whole.unwrap_or_default())),
            Effect::Patch => named().map(|named| Command::Patch(address_of(key), named)),
            Effect::Amend => named().map(|named| amendment(key, named)),
            Effect::Rewrite => rewritten(registry, key, named()?),
            Effect::Override if replaces_keys => named().map(|named| Command::OverrideAnew(key, named)),
            Effect::Override => named().map(|named| Command::Override(key, named)),
            Effect::NotExist => Err(not_exist(&key)),
            Effect::NotFound => Err(Refusal::UnknownInstance.about("")),
        }
    }

    pub(crate) fn find(&self, registry: &Registry, way: Way) -> (InstanceKey, Found) {
        let named = || meant(registry, self.key.clone(), Choice::Named);
        let is_named = self.names_kind && self.key.ephemeral;
        let choice = match way {
            Way::Whole => Choice::AsIn14 { names_kind: self.names_kind },
            _ if is_named && registry.is_connected(&named()) => Choice::Named,
            Way::Fields | Way::Keys => Choice::PersistentFirst,
        };
        let key = meant(registry, self.key.clone(), choice);
        if way == Way::Keys && is_named && !key.ephemeral && exists(registry, &named()) {
            return (named(), Found::Shadowed);
        }
        // This looks at all instances of the service, and only one way depends on it.
        let has_connected = || way == Way::Whole && registry.has_connected(&key.service);
        let found = match exists(registry, &key) {
            false if has_connected() => Found::NothingAmongConnected,
            false => Found::Nothing,
            true if registry.is_connected(&key) => Found::Connected,
            true if !key.ephemeral && (self.key.ephemeral || has_connected()) => Found::PersistentOfLater,
            true => Found::Plain,
        };
        (key, found)
    }
}

pub(crate) fn not_exist(key: &InstanceKey) -> Error {
    Error::Refused(format!("instance not exist: {}", key.printed()))
}

/// Returns the command that replaces an instance, with the description that Nacos gives if it doesn't exist.
fn replacement(key: InstanceKey, instance: Instance) -> Command {
    let mut weight = Vec::new();
    number::java_decimal(instance.weight, &mut weight);
    let weight = String::from_utf8_lossy(&weight);
    let text = format!("{}_{weight}_{}_{}_{}", key.printed(), instance.healthy, instance.is_marked(), key.cluster);
    Command::Replace(key, instance, text)
}

fn rewritten(registry: &Registry, key: InstanceKey, named: Patch) -> Result<Command> {
    let mut instance = Instance::clone(&registry.find(&key).ok_or_else(|| not_exist(&key))?.instance());
    if let Some(Some(keys)) = &named.metadata {
        instance.metadata = Some(instance.metadata.iter().chain([keys]).flat_map(Metadata::iter).collect());
    }
    instance.app = named.app.or(instance.app);
    instance.weight = named.weight.unwrap_or(instance.weight);
    instance.enabled = named.enabled.unwrap_or(instance.enabled);
    Ok(replacement(key, instance))
}

/// Without keys, a patch does the same, and its stored form has a lower format level.
fn amendment(key: InstanceKey, named: Patch) -> Command {
    let has_keys = named.metadata.iter().flatten().any(|keys| !keys.is_empty());
    let named = Patch { healthy: None, metadata: named.metadata.filter(|_| has_keys), ..named };
    if has_keys { Command::Amend(address_of(key), named) } else { Command::Patch(address_of(key), named) }
}

#[cfg(test)]
mod tests;
