//! Decides which commands can be written to disk together. Such a group of commands is called a batch.
//!
//! Before a command is added to a batch, it must be known which rows the command writes. At that time, the earlier
//! commands of the batch have not taken effect yet. So the command must not read anything that they change. Otherwise
//! two commands that each add an entry to the same metadata would overwrite each other's entry.
//!
//! The footprint of a batch records what its commands read and write. If the next command touches any of this, it has
//! to wait for the next batch.

use std::collections::HashSet;
use std::hash::{BuildHasher, Hash};

use foldhash::fast::FixedState;

use crate::model::command::Command;
use crate::model::configuration::{ConfigurationChange, Draft, Key, NumberedPiece};
use crate::model::fact::Fact;
use crate::model::guard::Expect;
use crate::model::{Instance, InstanceKey, ServiceKey};
use crate::registry::is_cluster_name;

/// The data that the commands of a batch read or write. Only hashes of the keys are kept, so a command may rarely wait
/// without need.
#[derive(Default)]
pub(super) struct Footprint {
    instances: Hashes,
    /// All services in which a command of the batch reads or writes something, for example a single instance.
    services: Hashes,
    /// The services in which commands of the batch take ids. These commands don't count for `services`.
    numbered: Hashes,
    /// The services that a command of the batch reads or writes completely.
    whole_services: Hashes,
    node_wide: HashSet<Table>,
    /// The keys of the configurations that the batch changes, and the ids of the texts of which it stores pieces.
    configurations: Hashes,
    /// Whether the batch contains a command that may read or write all data.
    everything: bool,
}

type Hashes = HashSet<u64, FixedState>;

fn hash<T: Hash>(key: &T) -> u64 {
    FixedState::default().hash_one(key)
}

/// Data of the whole node, which are only told apart by their kind.
#[derive(PartialEq, Eq, Hash)]
enum Table {
    Switches,
    Labels,
    Accounts,
    Maintenances,
}

/// The part of the registry that a command reads and writes.
enum Reach<'a> {
    Instance(&'a InstanceKey),
    /// The command registers an instance that takes a free id. Within its service it can only follow commands of the
    /// same kind, because others may free or occupy ids.
    Numbered(&'a InstanceKey),
    Facts(&'a [Fact]),
    Exchange(&'a [(InstanceKey, Instance)], &'a [InstanceKey]),
    WholeService(&'a ServiceKey),
    NodeWide(Table),
    /// The command stores these pieces and publishes these drafts.
    Texts(&'a [NumberedPiece], &'a [Draft]),
    Configurations(&'a [Key]),
    /// The command reads nothing, and no other command reads what it writes.
    Nothing,
    /// The command may read or write all services and instances.
    Everything,
}

fn reach(command: &Command) -> Reach<'_> {
    match command {
        Command::Register(key, instance) if !instance.wants_number_id() && key.ephemeral => Reach::Instance(key),
        Command::Register(key, instance) if takes_id(key, instance) => Reach::Numbered(key),
        Command::PutBack(key, sent, _) if sent.wants_number_id() => Reach::WholeService(&key.service),
        // If the cluster name is invalid, the answer depends on whether the service exists. So this command reads the
        // service and not only the instance.
        Command::Deregister(key) if !is_cluster_name(&key.cluster) => Reach::WholeService(&key.service),
        Command::Deregister(key)
        | Command::Override(key, _)
        | Command::OverrideAnew(key, _)
        | Command::ResetOverride(key)
        | Command::PutBack(key, ..)
        | Command::Bury(key, _)
        | Command::TurnHealthy(key)
        | Command::Reopen(key)
        | Command::TurnUnhealthy { key, .. }
        | Command::Presume { key, .. }
        | Command::Expire { key, .. }
        | Command::CheckedPort(key, _)
        | Command::CheckedHealth { key, .. } => Reach::Instance(key),
        Command::Register(key, _) | Command::Replace(key, ..) => Reach::WholeService(&key.service),
        Command::Exchange { register, remove } => match register.iter().find(|(_, new)| new.wants_number_id()) {
            Some((key, new)) if register.len() == 1 && remove.is_empty() && takes_id(key, new) => Reach::Numbered(key),
            Some((key, _)) => Reach::WholeService(&key.service),
            None => Reach::Exchange(register, remove),
        },
        Command::Patch(address, _)
        | Command::Amend(address, _)
        | Command::PatchEphemeral(address, ..)
        | Command::SetHealth(address, _) => Reach::WholeService(&address.service),
        Command::ChangeMetadata(key, ..)
        | Command::CreateService(key, _)
        | Command::UpdateService(key, _)
        | Command::AmendService(key, _)
        | Command::DeleteService(key)
        | Command::DeleteServiceAsOf(key, _)
        | Command::DeleteEmptyService(key)
        | Command::CleanService(key)
        | Command::CleanClusters(key, _) => Reach::WholeService(key),
        Command::Withdraw(keys) => Reach::Exchange(&[], keys),
        Command::UpdateCluster(key, _) | Command::AmendCluster(key, _) => Reach::WholeService(&key.service),
        Command::Switch(_) => Reach::NodeWide(Table::Switches),
        Command::Label(_) => Reach::NodeWide(Table::Labels),
        Command::Account(_) => Reach::NodeWide(Table::Accounts),
        Command::Maintenance(_) => Reach::NodeWide(Table::Maintenances),
        Command::If(_, command) => reach(command),
        Command::PeerHealth(key, _) => Reach::WholeService(key),
        // This command adopts instances from another node and may also create services. Creating a service twice does
        // no harm, so only the instances can conflict with other commands.
        Command::Merge(facts) => Reach::Facts(&facts.instances),
        Command::Configuration(change) => match change {
            ConfigurationChange::Store(pieces) => Reach::Texts(pieces, &[]),
            ConfigurationChange::Publish { pieces, drafts, .. } => Reach::Texts(pieces, drafts),
            ConfigurationChange::Remove(keys, _) => Reach::Configurations(keys),
            ConfigurationChange::StopBeta(key)
            | ConfigurationChange::EndVariant(key, ..)
            | ConfigurationChange::PromoteAs(Draft { key, .. }, _)
            | ConfigurationChange::Promote(key, ..) => Reach::Configurations(std::slice::from_ref(key)),
            ConfigurationChange::Prune { .. } | ConfigurationChange::Trim(_) => Reach::Everything,
            ConfigurationChange::EndDoubt | ConfigurationChange::Apply { .. } => Reach::Everything,
            ConfigurationChange::SetValue { .. } | ConfigurationChange::Checked(..) => Reach::Everything,
            ConfigurationChange::Guarded(..) | ConfigurationChange::PutValue(..) => Reach::Everything,
            ConfigurationChange::Restore { .. } | ConfigurationChange::ReplaceValue { .. } => Reach::Everything,
            ConfigurationChange::DropPrevious(_) => Reach::Everything,
        },
        Command::Subscriptions(_) | Command::Nothing => Reach::Nothing,
        Command::Install(_) | Command::InstallPiece(_) | Command::Forget(_) => Reach::Everything,
    }
}

/// Returns what the guard of `command` reads.
fn reach_of_guard(command: &Command) -> impl Iterator<Item = Reach<'_>> {
    let expects = if let Command::If(expects, _) = command { expects.as_slice() } else { &[] };
    expects.iter().map(|expect| match expect {
        Expect::Version(key, _) | Expect::Current(key, _) | Expect::Traits(key, _) | Expect::Md5(key, ..) => {
            Reach::Configurations(std::slice::from_ref(key))
        }
        // A command that writes a value has a batch of its own.
        Expect::Value(..) | Expect::Previous(..) => Reach::Nothing,
        Expect::Uses(..) => Reach::Everything,
        Expect::Service(key) | Expect::NoPersistent(key) => Reach::WholeService(key),
        Expect::Cluster(key, _) | Expect::Hosts(key, _) => Reach::WholeService(&key.service),
        Expect::Instance(key, _) => Reach::Instance(key),
        Expect::Maintenance(_) | Expect::Spare(..) => Reach::NodeWide(Table::Maintenances),
        Expect::Password(..) | Expect::Role(_) => Reach::NodeWide(Table::Accounts),
    })
}

fn takes_id(key: &InstanceKey, instance: &Instance) -> bool {
    key.ephemeral && instance.id.is_none() && instance.wants_number_id()
}

impl Footprint {
    /// Returns whether `command` reads or writes something that an earlier command in the batch also reads or writes.
    pub(super) fn conflicts_with(&self, command: &Command) -> bool {
        self.everything || self.meets(reach(command)) || reach_of_guard(command).any(|reach| self.meets(reach))
    }

    fn meets(&self, reach: Reach<'_>) -> bool {
        match reach {
            Reach::Instance(key) => self.touches(key),
            Reach::Numbered(key) => self.touches(key) || self.services.contains(&hash(&key.service)),
            Reach::Facts(facts) => facts.iter().any(|fact| self.touches(&fact.key)),
            Reach::Exchange(new, old) => new.iter().map(|(key, _)| key).chain(old).any(|key| self.touches(key)),
            Reach::WholeService(key) => self.services.contains(&hash(key)) || self.numbered.contains(&hash(key)),
            Reach::NodeWide(kind) => self.node_wide.contains(&kind),
            // Storing a piece twice does no harm. So a text only matters if the command doesn't bring all of it.
            Reach::Texts(pieces, drafts) => drafts.iter().any(|Draft { key, content }| {
                let brings = || pieces.iter().filter(|(id, ..)| *id == content.text.id).count();
                self.configurations.contains(&hash(key))
                    || self.configurations.contains(&hash(&content.text.id)) && brings() < content.text.piece_count()
            }),
            Reach::Configurations(keys) => keys.iter().any(|key| self.configurations.contains(&hash(key))),
            Reach::Nothing => false,
            Reach::Everything => true,
        }
    }

    /// Records which data `command` reads and writes.
    pub(super) fn add(&mut self, command: &Command) {
        self.cover(reach(command));
        reach_of_guard(command).for_each(|reach| self.cover(reach));
    }

    fn cover(&mut self, reach: Reach<'_>) {
        match reach {
            Reach::Instance(key) => self.touch(key),
            Reach::Numbered(key) => {
                self.instances.insert(hash(key));
                self.numbered.insert(hash(&key.service));
            }
            Reach::Facts(facts) => facts.iter().for_each(|fact| self.touch(&fact.key)),
            Reach::Exchange(new, old) => new.iter().map(|(key, _)| key).chain(old).for_each(|key| self.touch(key)),
            Reach::WholeService(key) => {
                self.whole_services.insert(hash(key));
                self.services.insert(hash(key));
            }
            Reach::NodeWide(kind) => {
                self.node_wide.insert(kind);
            }
            Reach::Texts(pieces, drafts) => {
                self.configurations.extend(pieces.iter().map(|(id, ..)| hash(id)));
                self.configurations.extend(drafts.iter().map(|draft| hash(&draft.key)));
            }
            Reach::Configurations(keys) => self.configurations.extend(keys.iter().map(hash)),
            Reach::Nothing => {}
            Reach::Everything => self.everything = true,
        }
    }

    fn touches(&self, key: &InstanceKey) -> bool {
        self.whole_services.contains(&hash(&key.service)) || self.instances.contains(&hash(key))
    }

    fn touch(&mut self, key: &InstanceKey) {
        self.instances.insert(hash(key));
        self.services.insert(hash(&key.service));
    }
}
