//! Decides which commands are replicated by Raft and which ones each node applies on its own (`spec/persistent.md` 1,
//! `spec/members.md` 8).

use crate::model::command::{Address, Command, Scope, SwitchChange};
use crate::registry::Registry;

/// The two parts of a command.
#[derive(Debug)]
pub(super) struct Parts {
    /// The part of the command that Raft replicates, if there is one.
    pub(super) agreed: Option<Command>,
    /// The part of the command that only this node carries out, if there is one.
    pub(super) own: Option<Command>,
}

/// Returns whether at least a part of `command` must be replicated by Raft.
pub(super) fn is_agreed(registry: &Registry, command: &Command) -> bool {
    let has_persistent = |address: &Address| registry.find(&address.instance_key(false)).is_some();
    match command {
        Command::Register(key, _) | Command::Deregister(key) | Command::Replace(key, ..) => !key.ephemeral,
        Command::Patch(address, _) | Command::Amend(address, _) => has_persistent(address),
        Command::ChangeMetadata(_, Scope::All(ephemeral), _) => !ephemeral,
        Command::ChangeMetadata(_, Scope::Instances(keys), _) => keys.iter().any(|key| !key.ephemeral),
        Command::CreateService(..) | Command::UpdateService(..) | Command::DeleteService(_) => true,
        Command::DeleteEmptyService(_) | Command::DeleteServiceAsOf(..) => true,
        Command::Override(..) | Command::OverrideAnew(..) | Command::ResetOverride(_) | Command::Withdraw(_) => false,
        Command::PatchEphemeral(..) | Command::PutBack(..) | Command::Bury(..) => false,
        // Raft only replicates services that are stored on disk. All other services exist only because of ephemeral
        // instances, and each node removes them on its own.
        Command::CleanService(key) => registry.find_service(key).is_some_and(|service| service.is_stored()),
        // This command removes clusters of a service that have neither instances nor settings. Such clusters are not
        // stored, and each node removes them on its own.
        Command::CleanClusters(..) => false,
        Command::UpdateCluster(..) | Command::Label(_) | Command::Account(_) => true,
        Command::Configuration(_) | Command::Maintenance(_) => true,
        Command::If(..) | Command::AmendService(..) | Command::AmendCluster(..) => true,
        Command::Switch(SwitchChange { debug, .. }) => !debug,
        // The health of instances is not replicated by Raft. The node that is responsible for a service sends it to the
        // others.
        Command::SetHealth(..) | Command::CheckedHealth { .. } | Command::CheckedPort(..) | Command::PeerHealth(..) => {
            false
        }
        Command::TurnHealthy(_)
        | Command::Reopen(_)
        | Command::TurnUnhealthy { .. }
        | Command::Presume { .. }
        | Command::Expire { .. } => false,
        Command::Subscriptions(_) | Command::Merge(_) | Command::Forget(_) => false,
        Command::Exchange { .. } | Command::Install(_) | Command::InstallPiece(_) | Command::Nothing => false,
    }
}

/// Splits a command into the part that Raft replicates and the part that only this node applies. A change of
/// metadata and a deletion without a stamp have both parts, because Raft doesn't replicate ephemeral instances.
pub(super) fn split(registry: &Registry, command: Command) -> Parts {
    if !is_agreed(registry, &command) {
        return Parts { agreed: None, own: Some(command) };
    }
    match command {
        Command::ChangeMetadata(service, Scope::Instances(keys), change) => {
            let (ephemeral, persistent): (Vec<_>, Vec<_>) = keys.into_iter().partition(|key| key.ephemeral);
            let own = (!ephemeral.is_empty())
                .then(|| Command::ChangeMetadata(service.clone(), Scope::Instances(ephemeral), change.clone()));
            Parts { agreed: Some(Command::ChangeMetadata(service, Scope::Instances(persistent), change)), own }
        }
        Command::DeleteService(key) => {
            let slots = registry.find_service(&key).map(|service| service.slots()).unwrap_or_default();
            let keys: Vec<_> = slots.iter().filter(|slot| slot.is_ephemeral()).map(|slot| slot.key(&key)).collect();
            Parts {
                agreed: Some(Command::DeleteService(key)),
                own: (!keys.is_empty()).then_some(Command::Withdraw(keys)),
            }
        }
        command => Parts { agreed: Some(command), own: None },
    }
}
