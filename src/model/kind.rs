//! Lists the kinds of rows.
//!
//! Code that consumes rows matches on them, so the compiler finds it when a kind is added. Code that produces rows,
//! such as a compaction or a snapshot, gets the same check by matching on each element of [`RowKind::ALL`].

use serde::Serialize;

use super::Row;
use super::configuration::RecordKey;
use super::format::{BASE, CHANGE_SETS, CONFIGURATIONS, Level, VARIANTS};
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
            Row::Subscription(..) => RowKind::Subscriptions,
            Row::Configuration(RecordKey::Current(_), _) => RowKind::Configurations,
            Row::Configuration(RecordKey::Beta(_), _) => RowKind::BetaTexts,
            Row::Configuration(RecordKey::History(..), _) => RowKind::Revisions,
            Row::Configuration(RecordKey::Piece(..), _) => RowKind::TextPieces,
            Row::Configuration(RecordKey::Doubt, _) => RowKind::Doubt,
            Row::Configuration(RecordKey::ChangeSet(_), _) => RowKind::ChangeSets,
            Row::Configuration(RecordKey::Variant(..), _) => RowKind::Variants,
        }
    }

    /// Returns the name that is printed for people.
    pub(crate) fn name(self) -> &'static str {
        match self {
            RowKind::EphemeralInstances => "ephemeral instances",
            RowKind::PersistentInstances => "persistent instances",
            RowKind::Services => "service settings",
            RowKind::Clusters => "cluster settings",
            RowKind::Switches => "switches",
            RowKind::Namespaces => "namespaces",
            RowKind::Users => "users",
            RowKind::Roles => "roles",
            RowKind::Permissions => "permissions",
            RowKind::RaftPosition => "positions in the Raft log",
            RowKind::Subscriptions => "subscriptions",
            RowKind::Configurations => "configurations",
            RowKind::BetaTexts => "beta texts",
            RowKind::Revisions => "entries of the history",
            RowKind::TextPieces => "pieces of texts",
            RowKind::Doubt => "notes that configurations may be lost",
            RowKind::ChangeSets => "change sets",
            RowKind::Variants => "texts by tag or labels",
        }
    }

    /// Whether Raft replicates rows of this kind, so that they are part of its snapshots.
    pub(crate) fn is_agreed(self) -> bool {
        match self {
            Self::PersistentInstances | Self::Services | Self::Clusters => true,
            Self::Switches | Self::Namespaces | Self::Users | Self::Roles | Self::Permissions => true,
            Self::Configurations | Self::BetaTexts | Self::Revisions | Self::TextPieces | Self::Doubt => true,
            Self::ChangeSets | Self::Variants => true,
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
        }
    }
}
