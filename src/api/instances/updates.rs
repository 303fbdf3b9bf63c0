//! Says what an update does, for each dialect and kind of instance.
//!
//! An update keeps the fields that it doesn't name. But scripts were written against three versions of Nacos, which
//! disagree on the metadata, the health and unknown instances. A dialect and a verb give one of three *ways*, and
//! [`effect`] is the table of ways and kinds.

use super::meant::{Choice, exists, meant};
use super::{Dialect, Request, address_of, checked_weight};
use crate::error::{Error, Refusal, Result};
use crate::model::command::{Command, Keys, Patch};
use crate::model::guard::Expect;
use crate::model::{Instance, InstanceKey};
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
enum Way {
    /// The named fields, but not the health. The request also describes an instance, in case there is none.
    Whole,
    /// The named fields, of which the metadata are one.
    Fields,
    /// The named fields and keys of the metadata, but never the health. The library of Nacos 3.x sends health and
    /// metadata also when its caller has only set a weight.
    Keys,
}

/// The instance that an update means.
#[derive(Debug, Clone, Copy)]
enum Found {
    Nothing,
    /// It doesn't exist, and connected clients use its service.
    NothingAmongConnected,
    /// It lives by heartbeats, or it is persistent.
    Plain,
    /// It is persistent, and the request doesn't say so or connected clients use its service. Such a request is hardly
    /// meant for Nacos 1.4.
    PersistentOfLater,
    Connected,
}

#[derive(Clone, Copy)]
enum Effect {
    /// The instance is created if the request allows that.
    Create,
    /// It gets the named fields.
    Patch(Keys),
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
    let [replacing, merging] = [Keys::Replaced, Keys::Kept].map(Effect::Patch);
    let [whole, fields, keys] = match found {
        Found::Nothing => [Effect::Create, Effect::NotFound, Effect::NotFound],
        Found::NothingAmongConnected => [Effect::NotExist, Effect::NotFound, Effect::NotFound],
        Found::Plain => [replacing, replacing, merging],
        Found::PersistentOfLater => [merging, replacing, merging],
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
    pub fn update(self, registry: &Registry, verb: Verb) -> Result<Command> {
        let way = way(self.dialect, verb);
        let whole = (way == Way::Whole).then(|| self.described()).transpose()?;
        let (key, found) = self.find(registry, way)?;
        let Patch { metadata, app, weight, healthy, enabled } = self.named;
        // A library adds the name of its own application to every request.
        let app = if way == Way::Whole && self.is_of_library { None } else { app };
        let sets_health = way == Way::Fields || (way == Way::Whole && matches!(found, Found::Connected));
        let healthy = if sets_health { healthy } else { None };
        let replaces_keys = self.dialect == Dialect::Nacos3 && matches!(metadata, Some(Some(_)));
        let named = || Ok(Patch { metadata, app, weight: weight.map(checked_weight).transpose()?, healthy, enabled });
        match effect(way, found) {
            Effect::Create if self.may_create => Ok(Command::Register(key, whole.unwrap_or_default())),
            Effect::Create => Ok(replacement(key, whole.unwrap_or_default())),
            Effect::Patch(keys) => named().map(|named| patch(key, named, keys)),
            Effect::Override if replaces_keys => named().map(|named| Command::OverrideAnew(key, named)),
            Effect::Override => named().map(|named| Command::Override(key, named)),
            Effect::NotExist => Err(not_exist(&key)),
            Effect::NotFound => Err(Refusal::UnknownInstance.about("")),
        }
    }

    /// Returns the commands of an update, that of a persistent instance first.
    ///
    /// Callers get an address while any of its instances is enabled. So an update that disables one, and names no kind,
    /// also reaches the instance of the other kind. One that enables it undoes that.
    pub(super) fn updates(self, registry: &Registry, verb: Verb) -> Result<Vec<Command>> {
        let mut commands = vec![self.clone().update(registry, verb)?];
        if self.names_kind {
            return Ok(commands);
        }
        let Some(enabled) = self.named.enabled else { return Ok(commands) };
        let (key, _) = self.find(registry, way(self.dialect, verb))?;
        let twin = meant(registry, InstanceKey { ephemeral: !key.ephemeral, ..key }, Choice::Named);
        if exists(registry, &twin) {
            let named = if enabled { Patch { enabled: Some(true), ..Patch::default() } } else { self.named };
            let place = usize::from(twin.ephemeral);
            commands.insert(place, Self { key: twin, names_kind: true, named, ..self }.update(registry, verb)?);
        }
        Ok(commands)
    }

    /// Whether an update names `enabled=true` and no other field. Only that ends a maintenance, because libraries send the
    /// flag with every weight.
    pub(super) fn only_enables(&self) -> bool {
        let Patch { metadata, app, weight, healthy, enabled } = &self.named;
        // A library adds the name of its own application to every request.
        let names_app = app.is_some() && !self.is_of_library;
        *enabled == Some(true) && metadata.is_none() && weight.is_none() && healthy.is_none() && !names_app
    }

    /// Whether an update finds an instance.
    pub(super) fn finds_any(&self, registry: &Registry, verb: Verb) -> Result<bool> {
        let (key, _) = self.find(registry, way(self.dialect, verb))?;
        Ok(exists(registry, &key))
    }

    fn find(&self, registry: &Registry, way: Way) -> Result<(InstanceKey, Found)> {
        let choice = match way {
            Way::Whole => Choice::AsIn14 { names_kind: self.names_kind },
            Way::Fields | Way::Keys if self.names_kind => Choice::NamedFirst,
            Way::Fields | Way::Keys => Choice::PersistentFirst,
        };
        let key = self.search.meant(registry, self.key.clone(), choice)?;
        // This looks at all instances of the service, and only one way depends on it.
        let has_connected = || way == Way::Whole && registry.has_connected(&key.service);
        let found = match exists(registry, &key) {
            false if has_connected() => Found::NothingAmongConnected,
            false => Found::Nothing,
            true if registry.is_connected(&key) => Found::Connected,
            true if !key.ephemeral && (self.key.ephemeral || has_connected()) => Found::PersistentOfLater,
            true => Found::Plain,
        };
        Ok((key, found))
    }
}

/// Says whether an update has found its instance, if that is a persistent one. It has chosen `command` for that reason.
pub(super) fn found_by(command: &Command) -> Option<Expect> {
    match command {
        Command::Patch(address, _) | Command::Amend(address, _) => {
            Some(Expect::Instance(address.instance_key(false), true))
        }
        Command::Register(key, _) | Command::Replace(key, ..) if !key.ephemeral => {
            Some(Expect::Instance(key.clone(), false))
        }
        _ => None,
    }
}

pub(crate) fn not_exist(key: &InstanceKey) -> Error {
    Error::Refused(format!("instance not exist: {}", key.printed()))
}

/// Returns the command that adds an instance whose address another cluster has, and otherwise fails in the words of Nacos.
fn replacement(key: InstanceKey, instance: Instance) -> Command {
    let mut weight = Vec::new();
    number::java_decimal(instance.weight, &mut weight);
    let weight = String::from_utf8_lossy(&weight);
    let text = format!("{}_{weight}_{}_{}_{}", key.printed(), instance.healthy, instance.is_marked(), key.cluster);
    Command::Replace(key, instance, text)
}

fn patch(key: InstanceKey, mut named: Patch, mut keys: Keys) -> Command {
    // Without keys to merge, `Patch` does the same as `Amend`, and its stored form needs a lower format level.
    if keys == Keys::Kept && named.metadata.iter().flatten().all(|added| added.is_empty()) {
        named.metadata = None;
        keys = Keys::Replaced;
    }
    match keys {
        _ if key.ephemeral => Command::PatchEphemeral(address_of(key), named, keys),
        Keys::Replaced => Command::Patch(address_of(key), named),
        Keys::Kept => Command::Amend(address_of(key), named),
    }
}

#[cfg(test)]
mod tests;
