//! Lists the kinds of rows.
//!
//! Code that consumes rows matches on them, so the compiler finds it when a kind is added. Code that produces rows,
//! such as a compaction or a snapshot, gets the same check by matching on each element of [`RowKind::ALL`].

use serde::Serialize;

use super::Row;
use super::account::{ADMIN_ROLE, ADMIN_USER};
use super::configuration::RecordKey;
use super::format::{
    BASE, CHANGE_SETS, CONFIGURATIONS, GRANTEES, Level, MAINTENANCES, PREVIOUS_TEXTS, VALUES, VARIANTS,
};
use super::settings::SettingKey;

/// Defines the enum and the list of its variants from the same names, so that the list can't lack one.
macro_rules! row_kinds {
    ($($(#[$attribute:meta])* $kind:ident,)*) => {
        /// What a row describes. `nacre store inspect` prints its counts in the order of these variants.
        #[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Serialize)]
        #[serde(rename_all = "camelCase")]
        pub(crate) enum RowKind {
            $($(#[$attribute])* $kind,)*
        }

        impl RowKind {
            /// Every kind of row.
            pub(crate) const ALL: &[Self] = &[$(Self::$kind,)*];
        }
    };
}

row_kinds! {
    EphemeralInstances,
    PersistentInstances,
    Services,
    Clusters,
    Switches,
    Namespaces,
    Users,
    Roles,
    Permissions,
    #[serde(rename = "agreed")]
    RaftPosition,
    Subscriptions,
    Configurations,
    BetaTexts,
    Revisions,
    TextPieces,
    Doubt,
    ChangeSets,
    Variants,
    Maintenances,
    Values,
    Grantees,
    PreviousTexts,
}

impl Row {
    /// Whether this is the user or the role that a first start with logins creates.
    pub(crate) fn is_of_first_admin(&self) -> bool {
        match self {
            Row::Setting(SettingKey::User(user), _) => **user == *ADMIN_USER,
            Row::Setting(SettingKey::Role { role, user }, _) => (&**role, &**user) == (ADMIN_ROLE, ADMIN_USER),
            _ => false,
        }
    }
}

impl RowKind {
    pub(crate) fn of(row: &Row) -> Self {
        match row {
            Row::Instance(key, _) if key.ephemeral => RowKind::EphemeralInstances,
            Row::Instance(..) => RowKind::PersistentInstances,
            Row::Service(..) => RowKind::Services,
            Row::Cluster(..) => RowKind::Clusters,
            Row::Setting(SettingKey::Switches, _) => RowKind::Switches,
            Row::Setting(SettingKey::Namespace(_), _) => RowKind::Namespaces,
            Row::Setting(SettingKey::User(_), _) => RowKind::Users,
            Row::Setting(SettingKey::Role { .. }, _) => RowKind::Roles,
            Row::Setting(SettingKey::Permission { .. }, _) => RowKind::Permissions,
            Row::Setting(SettingKey::RaftPosition, _) => RowKind::RaftPosition,
            Row::Setting(SettingKey::Grantee(_), _) => RowKind::Grantees,
            Row::Subscription(..) => RowKind::Subscriptions,
            Row::Configuration(RecordKey::Current(_), _) => RowKind::Configurations,
            Row::Configuration(RecordKey::Beta(_), _) => RowKind::BetaTexts,
            Row::Configuration(RecordKey::History(..), _) => RowKind::Revisions,
            Row::Configuration(RecordKey::Piece(..), _) => RowKind::TextPieces,
            Row::Configuration(RecordKey::Doubt, _) => RowKind::Doubt,
            Row::Configuration(RecordKey::ChangeSet(_), _) => RowKind::ChangeSets,
            Row::Configuration(RecordKey::Variant(..), _) => RowKind::Variants,
            Row::Configuration(RecordKey::Value(_), _) => RowKind::Values,
            Row::Configuration(RecordKey::Previous(_), _) => RowKind::PreviousTexts,
            Row::Maintenance(..) => RowKind::Maintenances,
        }
    }

    /// Returns the name that is printed for people.
    pub(crate) fn name(self) -> &'static str {
        self.name_for(0)
    }

    /// Returns the name that follows this number.
    pub(crate) fn name_for(self, count: u64) -> &'static str {
        let [one, many] = match self {
            RowKind::EphemeralInstances => ["ephemeral instance", "ephemeral instances"],
            RowKind::PersistentInstances => ["persistent instance", "persistent instances"],
            RowKind::Services => ["set of service settings", "service settings"],
            RowKind::Clusters => ["set of cluster settings", "cluster settings"],
            RowKind::Switches => ["set of switches", "switches"],
            RowKind::Namespaces => ["namespace", "namespaces"],
            RowKind::Users => ["user", "users"],
            RowKind::Roles => ["role", "roles"],
            RowKind::Permissions => ["permission", "permissions"],
            RowKind::RaftPosition => ["position in the Raft log", "positions in the Raft log"],
            RowKind::Subscriptions => ["subscription", "subscriptions"],
            RowKind::Configurations => ["configuration", "configurations"],
            RowKind::BetaTexts => ["beta text", "beta texts"],
            RowKind::Revisions => ["entry of the history", "entries of the history"],
            RowKind::TextPieces => ["piece of texts", "pieces of texts"],
            RowKind::Doubt => ["note that configurations may be lost", "notes that configurations may be lost"],
            RowKind::ChangeSets => ["change set", "change sets"],
            RowKind::Variants => ["text by tag or labels", "texts by tag or labels"],
            RowKind::Maintenances => ["maintenance", "maintenances"],
            RowKind::Values => ["value", "values"],
            RowKind::Grantees => ["hash of an LDAP password", "hashes of LDAP passwords"],
            RowKind::PreviousTexts => ["previous text of a value", "previous texts of values"],
        };
        if count == 1 { one } else { many }
    }

    pub(crate) fn is_of_accounts(self) -> bool {
        matches!(self, Self::Users | Self::Roles | Self::Permissions | Self::Grantees)
    }

    /// Whether rows of this kind are worth a backup. The others change when clients merely read, or at an election.
    pub(crate) fn is_data(self) -> bool {
        !matches!(self, Self::RaftPosition | Self::Subscriptions)
    }

    /// Whether Raft replicates rows of this kind, so that they are part of its snapshots.
    pub(crate) fn is_agreed(self) -> bool {
        match self {
            Self::PersistentInstances | Self::Services | Self::Clusters => true,
            Self::Switches | Self::Namespaces | Self::Users | Self::Roles | Self::Permissions => true,
            Self::Configurations | Self::BetaTexts | Self::Revisions | Self::TextPieces | Self::Doubt => true,
            Self::ChangeSets | Self::Variants | Self::Maintenances | Self::Values | Self::Grantees => true,
            Self::PreviousTexts => true,
            Self::EphemeralInstances | Self::RaftPosition | Self::Subscriptions => false,
        }
    }

    /// Returns the lowest format level that knows rows of this kind.
    pub(crate) fn level(self) -> Level {
        match self {
            Self::EphemeralInstances | Self::PersistentInstances | Self::Services | Self::Clusters => BASE,
            Self::Switches | Self::Namespaces | Self::Users | Self::Roles | Self::Permissions => BASE,
            Self::RaftPosition | Self::Subscriptions => BASE,
            Self::Configurations | Self::BetaTexts | Self::Revisions | Self::TextPieces | Self::Doubt => CONFIGURATIONS,
            Self::ChangeSets => CHANGE_SETS,
            Self::Variants => VARIANTS,
            Self::Maintenances => MAINTENANCES,
            Self::Values => VALUES,
            Self::Grantees => GRANTEES,
            Self::PreviousTexts => PREVIOUS_TEXTS,
        }
    }
}
