//! Encodes commands for the Raft log, and their outcomes for messages between members.
//!
//! An encoded command consists of its format level and a [`LoggedCommand`] in bincode format. During an update of a
//! cluster, old and new versions of nacre read the same log. The existing variants of [`LoggedCommand`] must therefore
//! never change. Add a new variant at the end instead, with a new level. A test compares the encoded bytes.

use base64::Engine as _;
use openraft::EntryPayload;
use serde::{Deserialize, Deserializer, Serialize, Serializer};

use super::types::Entry;
use crate::commit::Author;
use crate::error::{Error, Result};
use crate::model::account::AccountChange;
use crate::model::command::{
    Address, Command, LabelChange, MetadataChange, NamedClusterSettings, NamedSettings, Outcome, Patch, Scope, Switch,
    SwitchChange,
};
use crate::model::configuration::{ConfigurationChange, Key, Signature, detail};
use crate::model::fact::Stamp;
use crate::model::format::{self, Level};
use crate::model::guard::Expect;
use crate::model::maintenance::MaintenanceChange;
use crate::model::{ClusterKey, ClusterSettings, Instance, InstanceKey, ServiceKey, ServiceSettings};
use crate::os::processor::BASE64;
use crate::registry::is_service_name;
use crate::store::codec;

/// Maximum size of an encoded command in bytes. The limit exists because the messages that replicate commands have a
/// maximum size too.
pub(super) const MAX_BYTES: usize = 1024 * 1024;
/// A change set can't be split, so its command may have this many bytes.
pub(super) const MAX_CHANGE_SET_BYTES: usize = 4 * MAX_BYTES;

/// A command in the format of the Raft log.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(super) struct EncodedCommand(pub(super) Vec<u8>);

/// The commands of one log entry, which are applied one after the other. They share an entry because writing it to disk
/// takes the same time for one command as for many.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub(super) struct CommandList(pub(super) Vec<EncodedCommand>);

impl CommandList {
    /// Returns the total size of the commands in bytes.
    pub(super) fn bytes(&self) -> usize {
        self.0.iter().map(|command| command.0.len()).sum()
    }
}

impl Serialize for EncodedCommand {
    fn serialize<S: Serializer>(&self, serializer: S) -> Result<S::Ok, S::Error> {
        serializer.serialize_str(&BASE64.encode(&self.0))
    }
}

impl<'de> Deserialize<'de> for EncodedCommand {
    fn deserialize<D: Deserializer<'de>>(deserializer: D) -> Result<Self, D::Error> {
        let text = <std::borrow::Cow<'de, str>>::deserialize(deserializer)?;
        BASE64.decode(text.as_bytes()).map(EncodedCommand).map_err(serde::de::Error::custom)
    }
}

/// The commands that can be in the Raft log. Their encoding must stay the same, because nodes with different versions
/// of nacre read the same log.
#[derive(Serialize, Deserialize)]
enum LoggedCommand {
    Register(InstanceKey, Instance),
    Deregister(InstanceKey),
    Replace(InstanceKey, Instance, String),
    Patch(Address, Patch),
    ChangeMetadata(ServiceKey, Scope, MetadataChange),
    CreateService(ServiceKey, ServiceSettings),
    UpdateService(ServiceKey, ServiceSettings),
    DeleteService(ServiceKey),
    CleanService(ServiceKey),
    UpdateCluster(ClusterKey, ClusterSettings),
    Switch(Switch),
    /// All switches as JSON. So members can exchange them even if one release has more switches.
    AllSwitches(String),
    Label(LabelChange),
    Account(AccountChange),
    DeleteServiceAsOf(ServiceKey, Stamp),
    Configuration(ConfigurationChange),
    Amend(Address, Patch),
    /// Another command with its author.
    Signed(Signature, Box<LoggedCommand>),
    Maintenance(Box<MaintenanceChange>),
    If(Vec<Expect>, Box<LoggedCommand>),
    AmendService(ServiceKey, NamedSettings),
    AmendCluster(ClusterKey, NamedClusterSettings),
}

impl LoggedCommand {
    fn of(command: &Command) -> Result<Self> {
        if let Command::If(expects, command) = command {
            return Ok(Self::If(expects.clone(), Box::new(Self::of(command)?)));
        }
        Ok(match command.clone() {
            Command::Register(key, instance) => Self::Register(key, instance),
            Command::Deregister(key) => Self::Deregister(key),
            Command::Replace(key, instance, described) => Self::Replace(key, instance, described),
            Command::Patch(address, patch) => Self::Patch(address, patch),
            Command::Amend(address, patch) => Self::Amend(address, patch),
            Command::ChangeMetadata(service, scope, change) => Self::ChangeMetadata(service, scope, change),
            Command::CreateService(key, settings) => Self::CreateService(key, settings),
            Command::UpdateService(key, settings) => Self::UpdateService(key, settings),
            Command::DeleteService(key) => Self::DeleteService(key),
            Command::DeleteServiceAsOf(key, asked) => Self::DeleteServiceAsOf(key, asked),
            // Both store the same rows, so the deletion needs no format level of its own.
            Command::CleanService(key) | Command::DeleteEmptyService(key) => Self::CleanService(key),
            Command::UpdateCluster(key, settings) => Self::UpdateCluster(key, settings),
            Command::Switch(SwitchChange { switch: Switch::All(all), .. }) => {
                let json = serde_json::to_string(&all);
                Self::AllSwitches(json.map_err(|fault| Error::Refused(format!("can't encode the switches: {fault}")))?)
            }
            Command::Switch(SwitchChange { switch, .. }) => Self::Switch(switch),
            Command::Label(change) => Self::Label(change),
            Command::Account(change) => Self::Account(change),
            Command::Configuration(change) => Self::Configuration(change),
            Command::Maintenance(change) => Self::Maintenance(change),
            Command::AmendService(key, named) => Self::AmendService(key, named),
            Command::AmendCluster(key, named) => Self::AmendCluster(key, named),
            Command::If(..)
            | Command::SetHealth(..)
            | Command::TurnHealthy(_)
            | Command::Reopen(_)
            | Command::TurnUnhealthy { .. }
            | Command::Presume { .. }
            | Command::Expire { .. }
            | Command::CheckedHealth { .. }
            | Command::CheckedPort(..)
            | Command::PatchEphemeral(..)
            | Command::CleanClusters(..)
            | Command::Subscriptions(_)
            | Command::Merge(_)
            | Command::Forget(_)
            | Command::PeerHealth(..)
            | Command::Exchange { .. }
            | Command::Override(..)
            | Command::OverrideAnew(..)
            | Command::ResetOverride(_)
            | Command::PutBack(..)
            | Command::Bury(..)
            | Command::Withdraw(_)
            | Command::Nothing
            | Command::Install(_)
            | Command::InstallPiece(_) => return Err(Error::Refused("this command is not replicated by Raft".into())),
        })
    }

    fn into_command(self) -> Result<Command> {
        let switch = |switch| Command::Switch(SwitchChange { switch, debug: false });
        Ok(match self {
            Self::Signed(..) => return Err(Error::Storage("a command has two authors".into())),
            Self::Register(key, instance) => Command::Register(key, instance),
            Self::Deregister(key) => Command::Deregister(key),
            Self::Replace(key, instance, described) => Command::Replace(key, instance, described),
            Self::Patch(address, patch) => Command::Patch(address, patch),
            Self::Amend(address, patch) => Command::Amend(address, patch),
            Self::ChangeMetadata(service, scope, change) => Command::ChangeMetadata(service, scope, change),
            Self::CreateService(key, settings) => Command::CreateService(key, settings),
            Self::UpdateService(key, settings) => Command::UpdateService(key, settings),
            Self::DeleteService(key) => Command::DeleteService(key),
            Self::DeleteServiceAsOf(key, asked) => Command::DeleteServiceAsOf(key, asked),
            Self::CleanService(key) => Command::CleanService(key),
            Self::UpdateCluster(key, settings) => Command::UpdateCluster(key, settings),
            Self::Switch(one) => switch(one),
            Self::AllSwitches(json) => {
                let all = serde_json::from_str(&json);
                switch(Switch::All(Box::new(
                    all.map_err(|fault| Error::Storage(format!("can't decode the switches: {fault}")))?,
                )))
            }
            Self::Configuration(change) => Command::Configuration(change),
            Self::Maintenance(change) => Command::Maintenance(change),
            Self::Label(change) => Command::Label(change),
            Self::Account(change) => Command::Account(change),
            Self::If(expects, command) => Command::If(expects, Box::new(command.into_command()?)),
            Self::AmendService(key, named) => Command::AmendService(key, named),
            Self::AmendCluster(key, named) => Command::AmendCluster(key, named),
        })
    }

    /// Returns the lowest format level that knows this command.
    fn level(&self) -> Level {
        match self {
            Self::If(..) | Self::AmendService(..) | Self::AmendCluster(..) | Self::Switch(Switch::Named(..)) => {
                format::GUARDS
            }
            Self::Configuration(
                ConfigurationChange::PutValue(..)
                | ConfigurationChange::PromoteAs(..)
                | ConfigurationChange::Restore { .. },
            ) => format::GUARDS,
            Self::Configuration(ConfigurationChange::ReplaceValue { .. } | ConfigurationChange::DropPrevious(_)) => {
                format::PREVIOUS_TEXTS
            }
            Self::Configuration(change)
                if change.drafts().iter().any(|one| one.content.level_of_references() == Some(format::ENCODINGS)) =>
            {
                format::ENCODINGS
            }
            Self::Account(AccountChange::NoteGrantee { .. }) => format::GRANTEES,
            Self::Register(InstanceKey { service, .. }, _)
            | Self::CreateService(service, _)
            | Self::UpdateService(service, _)
            | Self::UpdateCluster(ClusterKey { service, .. }, _)
                if !is_service_name(&service.name) =>
            {
                format::WIDE_NAMES
            }
            Self::Register(_, instance) if instance.needs_layers() => format::LAYERS,
            Self::Register(..) | Self::Deregister(_) | Self::Replace(..) | Self::Patch(..) => format::BASE,
            Self::ChangeMetadata(..) | Self::CreateService(..) | Self::UpdateService(..) => format::BASE,
            Self::DeleteService(_) | Self::CleanService(_) | Self::UpdateCluster(..) => format::BASE,
            Self::Switch(_) | Self::AllSwitches(_) | Self::Label(_) | Self::Account(_) => format::BASE,
            Self::DeleteServiceAsOf(..) => format::LAYERS,
            Self::Configuration(
                ConfigurationChange::SetValue { .. }
                | ConfigurationChange::Checked(..)
                | ConfigurationChange::Guarded(..),
            ) => format::VALUES,
            Self::Configuration(ConfigurationChange::Trim(_)) => format::TRIM,
            Self::Configuration(ConfigurationChange::Apply { .. }) => format::CHANGE_SETS,
            Self::Configuration(ConfigurationChange::EndVariant(..) | ConfigurationChange::Promote(..)) => {
                format::VARIANTS
            }
            Self::Configuration(ConfigurationChange::Publish { drafts, .. })
                if drafts.iter().any(|draft| draft.content.detail(detail::VARIANT).is_some()) =>
            {
                format::VARIANTS
            }
            Self::Configuration(_) => format::CONFIGURATIONS,
            Self::Amend(..) => format::AMEND,
            Self::Maintenance(_) => format::MAINTENANCES,
            Self::Signed(_, command) => command.level().max(format::AUTHORS),
        }
    }
}

/// Returns the commands in `entries`.
pub(super) fn commands_in<'e>(
    entries: impl IntoIterator<Item = &'e Entry>,
) -> impl Iterator<Item = &'e EncodedCommand> {
    entries.into_iter().flat_map(|entry| match &entry.payload {
        EntryPayload::Normal(commands) => commands.0.as_slice(),
        EntryPayload::Blank | EntryPayload::Membership(_) => &[],
    })
}

impl EncodedCommand {
    /// Returns the format level that a member needs to read this command.
    pub(super) fn level(&self) -> Level {
        self.0.first().copied().unwrap_or(format::BASE)
    }

    #[cfg(test)]
    pub(super) fn of(command: &Command) -> Result<Self> {
        Self::by(command, None)
    }

    /// Encodes `command` for the Raft log.
    ///
    /// # Errors
    /// [`Error::Input`] if the command is too large, and [`Error::Refused`] if commands of this type are not replicated
    /// by Raft.
    pub(super) fn by(command: &Command, author: Option<&Signature>) -> Result<Self> {
        let form = LoggedCommand::of(command)?;
        let form = match author {
            Some(author) => LoggedCommand::Signed(author.clone(), Box::new(form)),
            None => form,
        };
        let mut bytes = vec![form.level()];
        bytes.extend(codec::encode(&form)?);
        let is_change_set = matches!(command.unguarded(), Command::Configuration(change) if change.is_change_set());
        let max_bytes = if is_change_set { MAX_CHANGE_SET_BYTES } else { MAX_BYTES };
        if bytes.len() > max_bytes {
            return Err(Error::Input(format!("one change can't have more than {max_bytes} bytes")));
        }
        Ok(Self(bytes))
    }

    /// Decodes a command from the Raft log.
    ///
    /// # Errors
    /// [`Error::Storage`] if this version of nacre doesn't know the format. The node must then not apply any later
    /// entries.
    pub(super) fn command(&self) -> Result<Command> {
        self.with_author().map(|(command, _)| command)
    }

    /// Like [`command`](Self::command), together with the author.
    pub(super) fn with_author(&self) -> Result<(Command, Author)> {
        let form = match self.0.split_first() {
            Some((level, form)) if format::is_readable(*level) => codec::decode(form, MAX_CHANGE_SET_BYTES)?,
            Some((version, _)) => {
                return Err(Error::Storage(format!("the Raft log has a command of the unknown version {version}")));
            }
            None => return Err(Error::Storage("the Raft log has an empty command".into())),
        };
        let (form, author) = match form {
            LoggedCommand::Signed(author, form) => (*form, Some(author)),
            form => (form, None),
        };
        Ok((form.into_command()?, author))
    }
}

/// The outcome of a command, in a form that the leader can send to other members.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub(super) enum CommandOutcome {
    /// The command was applied.
    Done,
    /// The object to create exists already.
    Exists,
    /// The metadata of these instances were changed. See [`Outcome::Updated`].
    Updated(Vec<InstanceKey>),
    /// The command was refused with this type of error and this message.
    Failed(Class, String),
    /// These keys were not published. See [`Outcome::Taken`].
    Taken(Vec<Key>),
    /// See [`Outcome::Applied`].
    Applied(u64),
    /// See [`Outcome::Outdated`].
    Outdated(Vec<Key>),
    /// See [`Outcome::Unmet`].
    Unmet(Vec<Expect>),
}

/// The type of an error. The variants correspond to those of [`Error`].
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
#[allow(missing_docs, reason = "named as the variants of Error")]
pub(super) enum Class {
    Input,
    Refused,
    Denied,
}

impl From<Result<Outcome>> for CommandOutcome {
    fn from(outcome: Result<Outcome>) -> Self {
        match outcome {
            Ok(Outcome::Exists) => CommandOutcome::Exists,
            Ok(Outcome::Taken(keys)) => CommandOutcome::Taken(keys),
            Ok(Outcome::Applied(number)) => CommandOutcome::Applied(number),
            Ok(Outcome::Outdated(keys)) => CommandOutcome::Outdated(keys),
            Ok(Outcome::Unmet(expects)) => CommandOutcome::Unmet(expects),
            Ok(Outcome::Updated(keys)) => CommandOutcome::Updated(keys),
            Ok(Outcome::Done | Outcome::Merged(_)) => CommandOutcome::Done,
            Err(Error::Input(text)) => CommandOutcome::Failed(Class::Input, text),
            Err(Error::Denied(text)) => CommandOutcome::Failed(Class::Denied, text),
            Err(error) => CommandOutcome::Failed(Class::Refused, error.message().to_owned()),
        }
    }
}

impl From<CommandOutcome> for Result<Outcome> {
    fn from(outcome: CommandOutcome) -> Self {
        match outcome {
            CommandOutcome::Done => Ok(Outcome::Done),
            CommandOutcome::Exists => Ok(Outcome::Exists),
            CommandOutcome::Taken(keys) => Ok(Outcome::Taken(keys)),
            CommandOutcome::Applied(number) => Ok(Outcome::Applied(number)),
            CommandOutcome::Outdated(keys) => Ok(Outcome::Outdated(keys)),
            CommandOutcome::Unmet(expects) => Ok(Outcome::Unmet(expects)),
            CommandOutcome::Updated(keys) => Ok(Outcome::Updated(keys)),
            CommandOutcome::Failed(Class::Input, text) => Err(Error::Input(text)),
            CommandOutcome::Failed(Class::Denied, text) => Err(Error::Denied(text)),
            CommandOutcome::Failed(Class::Refused, text) => Err(Error::Refused(text)),
        }
    }
}
