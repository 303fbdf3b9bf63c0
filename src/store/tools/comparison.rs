//! Compares a backup with the data that it is to replace, and chooses the accounts that the node has afterwards.
//!
//! A restore undoes a mistake or a loss, but must not let anybody in again whose access was withdrawn since. So the present
//! accounts stay if they are readable, and are those of the backup's node or cluster. That shows by a common *mark*, which is
//! a random text that only related data can share: the id of a store, the number of a member, a generated key for tokens, or
//! the salted hash of a password. The first administrator's hash is no mark, because equal settings can give an equal one.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use super::behind::raft_position;
use super::export::key_of;
use super::reading::{Rows, read_where};
use super::{Job, Summary};
use crate::model::account::ADMIN_ROLE;
use crate::model::configuration::value::{KeyId, Value, ValueKey};
use crate::model::configuration::{Record, RecordKey};
use crate::model::kind::RowKind;
use crate::model::settings::{Setting, SettingKey};
use crate::model::{Row, RowKey};
use crate::store::datadir::origin::Origin;
use crate::store::withdrawals::Withdrawals;

/// What is compared of a backup or a store.
#[derive(Debug, Clone, Default)]
pub(super) struct Side {
    pub(super) marks: BTreeSet<String>,
    accounts: Rows,
    secrets: BTreeMap<ValueKey, Arc<Value>>,
}

impl Side {
    pub(super) fn take(&mut self, row: Row) {
        self.marks.extend(raft_position(&row).into_iter().flat_map(|position| position.members));
        if let Row::Setting(_, Some(setting)) = &row
            && let Setting::User(user) = &**setting
            && !row.is_of_first_admin()
            && !user.password_hash.is_empty()
        {
            self.marks.insert(user.password_hash.clone());
        }
        match row {
            Row::Configuration(RecordKey::Value(key), Some(Record::Value(value))) if value.is_secret() => {
                self.secrets.insert(key, value);
            }
            row if RowKind::of(&row).is_of_accounts() => self.accounts.apply(row),
            _ => {}
        }
    }

    /// Reads the folder of `job`, and says whether its store is sound.
    fn of_store(job: &Job<'_>, origin: &Origin) -> (Self, bool) {
        let is_wanted = |row: &Row| matches!(row, Row::Setting(..) | Row::Configuration(RecordKey::Value(_), _));
        let (content, mut side) = (read_where(job, is_wanted), Self { marks: origin.ids.clone(), ..Self::default() });
        let is_sound = content.as_ref().is_ok_and(|content| content.found.damage.is_empty());
        content.into_iter().flat_map(|content| content.rows.0.into_values()).for_each(|row| side.take(row));
        if !origin.began_empty {
            side.marks.extend(key_of(&job.dir).unwrap_or_default());
        }
        (side, is_sound)
    }
}

/// Whose accounts a node has after a restore.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum Accounts {
    Present,
    /// Those of the backup, because the user wants them, or because the folder has none of the backup's node.
    Backup,
    /// The present ones, and those of the backup that damage has taken since. Nobody has withdrawn these.
    Completed,
}

/// What a restore would do to accounts and secrets.
pub(crate) struct Comparison {
    pub(crate) accounts: Accounts,
    /// Whether the backup or the folder has any accounts.
    pub(crate) has_accounts: bool,
    /// How the accounts of the backup differ from the present ones of the same node, one line each.
    pub(crate) differences: Vec<String>,
    /// The administrators that are added, because the chosen accounts have none.
    pub(crate) added_admins: Vec<Arc<str>>,
    /// The secrets that have been set or removed since the backup.
    pub(crate) older_secrets: Vec<ValueKey>,
    /// The rows of the chosen accounts.
    pub(super) rows: Vec<Row>,
    /// The key for tokens that goes with them, unless it is the backup's.
    pub(super) token_key: Option<String>,
    /// The ids of the present store, if it is of the backup's node.
    pub(super) ids: BTreeSet<String>,
}

impl Comparison {
    /// Compares a `backup` with the folder of `job`. With `wants_accounts`, those of the backup count in any case.
    pub(crate) fn new(job: &Job<'_>, backup: &Summary, wants_accounts: bool) -> Self {
        let origin = Origin::read(&job.dir).unwrap_or_default();
        let (present, is_sound) = Side::of_store(job, &origin);
        let is_whole = is_sound && origin.damaged_ms <= backup.date_ms;
        let backup = &backup.side;
        let is_same_node = !backup.marks.is_disjoint(&present.marks);
        let (accounts, mut chosen, other) = match (is_same_node && !wants_accounts, is_whole) {
            (true, true) => (Accounts::Present, present.accounts.clone(), &backup.accounts),
            (true, false) => (Accounts::Completed, backup.accounts.clone(), &present.accounts),
            (false, _) => (Accounts::Backup, backup.accounts.clone(), &present.accounts),
        };
        if accounts == Accounts::Completed {
            // A start after the damage may have created the first administrator anew.
            chosen.0.extend(present.accounts.0.clone().into_iter().filter(|(_, row)| !row.is_of_first_admin()));
            let repairs = Withdrawals::read(&job.dir).repairs(|key| chosen.setting(key));
            repairs.into_iter().for_each(|row| chosen.apply(row));
        }
        let added_admins = if admins(&chosen).is_empty() { admins(other) } else { Vec::new() };
        for user in &added_admins {
            for key in
                [SettingKey::User(user.clone()), SettingKey::Role { role: ADMIN_ROLE.into(), user: user.clone() }]
            {
                chosen.apply(Row::Setting(key.clone(), other.setting(&key)));
            }
        }
        let is_later = |key, old: &Arc<Value>| match present.secrets.get(key) {
            Some(now) => now.version != old.version && now.modified.time_us > old.modified.time_us,
            None => is_same_node && is_whole,
        };
        Self {
            accounts,
            has_accounts: backup.accounts.len() + present.accounts.len() > 0,
            differences: if is_same_node && is_whole {
                differences(&backup.accounts, &present.accounts)
            } else {
                Vec::new()
            },
            added_admins,
            older_secrets: backup
                .secrets
                .iter()
                .filter(|(key, old)| is_later(*key, old))
                .map(|(key, _)| key.clone())
                .collect(),
            rows: chosen.0.into_values().collect(),
            token_key: key_of(&job.dir).unwrap_or_default().filter(|_| accounts != Accounts::Backup),
            ids: if is_same_node { origin.ids } else { BTreeSet::new() },
        }
    }
}

impl Summary {
    /// Returns the secrets that none of these `keys` decrypts.
    pub(crate) fn secrets_without(&self, keys: &[KeyId]) -> Vec<ValueKey> {
        let is_locked = |value: &Value| value.sealed().is_some_and(|sealed| !keys.contains(&sealed.key));
        self.side.secrets.iter().filter(|(_, value)| is_locked(value)).map(|(key, _)| key.clone()).collect()
    }
}

fn admins(accounts: &Rows) -> Vec<Arc<str>> {
    let granted = accounts.0.keys().filter_map(|key| match key {
        RowKey::Setting(SettingKey::Role { role, user }) if **role == *ADMIN_ROLE => Some(user.clone()),
        _ => None,
    });
    granted.filter(|user| accounts.setting(&SettingKey::User(user.clone())).is_some()).collect()
}

fn differences(backup: &Rows, present: &Rows) -> Vec<String> {
    let describe = |key: &RowKey| {
        let RowKey::Setting(key) = key else { return None };
        let name = match key {
            SettingKey::User(user) => format!("the user {user}"),
            SettingKey::Role { role, user } => format!("the role {role} of {user}"),
            SettingKey::Permission { role, resource, action } => {
                format!("the permission {action} on {resource} for {role}")
            }
            SettingKey::Switches | SettingKey::Namespace(_) | SettingKey::RaftPosition | SettingKey::Grantee(_) => {
                return None;
            }
        };
        match (backup.setting(key).as_deref(), present.setting(key).as_deref()) {
            (Some(_), None) => Some(format!("the backup has {name}")),
            (None, Some(_)) => Some(format!("the backup lacks {name}")),
            (Some(Setting::User(old)), Some(Setting::User(now))) if old.password_hash != now.password_hash => {
                Some(format!("the backup has another password for {name}"))
            }
            _ => None,
        }
    };
    BTreeSet::from_iter(backup.0.keys().chain(present.0.keys())).into_iter().filter_map(describe).collect()
}
