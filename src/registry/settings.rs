//! Keeps in memory the settings that operators have made. These are switches, names of namespaces, users, roles and
//! permissions.
//!
//! There are few settings, and people change them by hand. So one ordered map is enough for all of them. [`SettingKey`]
//! is ordered in such a way that settings of one type are neighbours. The switches are also kept outside the map,
//! because every request reads them.

use std::collections::BTreeMap;
use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering};

use parking_lot::RwLock;

use crate::model::Row;
use crate::model::account::grantee::Grantee;
use crate::model::account::outsider::{LDAP_PREFIX, OIDC_PREFIX, Outsider};
use crate::model::account::{ADMIN_ROLE, is_ldap_user};
use crate::model::kind::RowKind;
use crate::model::labels::Labels;
use crate::model::settings::{Namespace, Setting, SettingKey, Switches, User};

/// All settings that operators have made, as this node knows them.
#[derive(Default)]
pub(crate) struct Settings {
    /// The switches that are in force. They differ from the stored ones after a change that is only for debugging, see
    /// [`override_switches`](Self::override_switches).
    switches: RwLock<Arc<Switches>>,
    stored: RwLock<BTreeMap<SettingKey, Arc<Setting>>>,
    account_changes: AtomicU64,
}

impl Settings {
    /// Returns the settings that a tool has read from a store.
    pub(crate) fn of(stored: Vec<(SettingKey, Arc<Setting>)>) -> Self {
        let settings = Self::default();
        stored.into_iter().for_each(|(key, setting)| settings.apply(key, Some(setting)));
        settings
    }

    /// Returns the switches that are in force.
    pub(crate) fn switches(&self) -> Arc<Switches> {
        self.switches.read().clone()
    }

    /// Returns the switches as they are stored. Changes that an operator made only for debugging are not included.
    pub(crate) fn stored_switches(&self) -> Arc<Switches> {
        match self.get(&SettingKey::Switches).as_deref() {
            Some(Setting::Switches(switches)) => Arc::new((**switches).clone()),
            _ => Arc::default(),
        }
    }

    /// Changes the switches on this node without storing them. The change lasts until somebody stores a change of a
    /// switch, or until the node restarts.
    pub(crate) fn override_switches(&self, switches: Switches) {
        *self.switches.write() = Arc::new(switches);
    }

    /// Finds a setting by its key.
    pub(crate) fn get(&self, key: &SettingKey) -> Option<Arc<Setting>> {
        self.stored.read().get(key).cloned()
    }

    /// Finds the name and description that an operator gave to the namespace with this id.
    pub(crate) fn namespace(&self, id: &str) -> Option<Namespace> {
        match self.get(&SettingKey::Namespace(id.into())).as_deref() {
            Some(Setting::Namespace(namespace)) => Some(namespace.clone()),
            _ => None,
        }
    }

    pub(crate) fn labels(&self) -> Labels {
        self.namespaces().into_iter().map(|(id, namespace)| (id, namespace.name)).collect()
    }

    /// The ids of all namespaces that operators have created, with their names and descriptions, in order of creation.
    pub(crate) fn namespaces(&self) -> Vec<(Arc<str>, Namespace)> {
        let mut all = self.collect(|key, setting| match (key, setting) {
            (SettingKey::Namespace(id), Setting::Namespace(namespace)) => Some((id.clone(), namespace.clone())),
            _ => None,
        });
        all.sort_by_key(|(_, namespace)| namespace.created);
        all
    }

    /// Finds a user by name.
    pub(crate) fn user(&self, name: &str) -> Option<User> {
        match self.get(&SettingKey::User(name.into())).as_deref() {
            Some(Setting::User(user)) => Some(user.clone()),
            _ => None,
        }
    }

    /// All users with their names, in order of creation.
    pub(crate) fn users(&self) -> Vec<(Arc<str>, User)> {
        let mut all = self.collect(|key, setting| match (key, setting) {
            (SettingKey::User(name), Setting::User(user)) => Some((name.clone(), user.clone())),
            _ => None,
        });
        all.sort_by_key(|(_, user)| user.created);
        all
    }

    /// All `(role, user)` pairs, in the order in which they were granted.
    pub(crate) fn roles(&self) -> Vec<(Arc<str>, Arc<str>)> {
        let mut all = self.collect(|key, setting| match (key, setting) {
            (SettingKey::Role { role, user }, Setting::Role(at)) => Some((*at, (role.clone(), user.clone()))),
            _ => None,
        });
        all.sort_by_key(|(at, _)| *at);
        all.into_iter().map(|(_, pair)| pair).collect()
    }

    /// Whether at least one user has been granted this role.
    pub(crate) fn is_granted(&self, role: &str) -> bool {
        self.roles().iter().any(|(known, _)| **known == *role)
    }

    /// All `(role, resource, action)` triples, in the order in which they were granted.
    pub(crate) fn permissions(&self) -> Vec<(Arc<str>, Arc<str>, Arc<str>)> {
        let mut all = self.collect(|key, setting| match (key, setting) {
            (SettingKey::Permission { role, resource, action }, Setting::Permission(at)) => {
                Some((*at, (role.clone(), resource.clone(), action.clone())))
            }
            _ => None,
        });
        all.sort_by_key(|(at, _)| *at);
        all.into_iter().map(|(_, triple)| triple).collect()
    }

    /// Finds the record of a user from a directory or an identity provider.
    pub(crate) fn outsider(&self, user: &str) -> Option<Outsider> {
        let has_prefix = user.starts_with(LDAP_PREFIX) || user.starts_with(OIDC_PREFIX);
        has_prefix.then(|| Outsider::read(&self.user(user)?.password_hash))?
    }

    /// Finds what is known about the person of a directory who has the granted roles of `user`.
    pub(crate) fn grantee(&self, user: &str) -> Option<Grantee> {
        match self.get(&SettingKey::Grantee(user.into())).as_deref() {
            Some(Setting::Grantee(grantee)) => Some(grantee.clone()),
            _ => None,
        }
    }

    /// Whether `role` was granted to an earlier person with the name of `user`, so that it doesn't count.
    pub(crate) fn is_unconfirmed(&self, role: &str, user: &str) -> bool {
        let setting = self.get(&SettingKey::Grantee(user.into()));
        matches!(setting.as_deref(), Some(Setting::Grantee(grantee)) if grantee.unconfirmed.contains(role))
    }

    /// The names of the roles that a user has, from an admin or from groups, in alphabetical order.
    pub(crate) fn roles_of(&self, user: &str) -> Vec<Arc<str>> {
        let mut roles = self.granted_to(user);
        let Some(outsider) = self.outsider(user) else { return roles };
        let Some(of_groups) = outsider.roles else { return Vec::new() };
        roles.retain(|role| !self.is_unconfirmed(role, user));
        roles.extend(of_groups.into_iter().map(Arc::from));
        roles.sort();
        roles.dedup();
        roles
    }

    /// Whether `user` has been granted the admin role and must keep it. A person from outside may leave, so they can
    /// lose it unless they are the last to have it.
    pub(crate) fn is_permanent_admin(&self, user: &str) -> bool {
        let is_from_outside = is_ldap_user(user) || self.outsider(user).is_some();
        let has_other = || self.roles().iter().any(|(role, other)| **role == *ADMIN_ROLE && **other != *user);
        self.is_granted_admin(user) && !(is_from_outside && has_other())
    }

    /// Whether `user` has the admin role by itself, and not from a group.
    pub(crate) fn is_granted_admin(&self, user: &str) -> bool {
        self.granted_to(user).contains(&ADMIN_ROLE.into())
    }

    /// The roles that an admin has granted to a user.
    pub(crate) fn granted_to(&self, user: &str) -> Vec<Arc<str>> {
        let first = SettingKey::Role { role: "".into(), user: "".into() };
        let stored = self.stored.read();
        let roles = stored.range(first..).map_while(|(key, _)| match key {
            SettingKey::Role { role, user } => Some((role, user)),
            _ => None,
        });
        roles.filter(|(_, grantee)| ***grantee == *user).map(|(role, _)| role.clone()).collect()
    }

    /// Whether a role has a permission for which `fits` returns `true`. `fits` gets the resource and the action of each
    /// permission.
    pub(crate) fn any_permission(&self, role: &str, fits: impl Fn(&str, &str) -> bool) -> bool {
        let first = SettingKey::Permission { role: role.into(), resource: "".into(), action: "".into() };
        let stored = self.stored.read();
        let mut permissions = stored.range(first..).map_while(|(key, _)| match key {
            SettingKey::Permission { role: of, resource, action } if **of == *role => Some((resource, action)),
            _ => None,
        });
        permissions.any(|(resource, action)| fits(resource, action))
    }

    /// Returns how often users, roles or permissions have changed since this process began.
    pub(crate) fn account_changes(&self) -> u64 {
        self.account_changes.load(Ordering::SeqCst)
    }

    /// Returns the number for the next new namespace, user, role or permission. It is greater than all existing
    /// numbers. So sorting by number gives the order of creation.
    pub(crate) fn next_number(&self) -> u64 {
        let number = |setting: &Setting| match setting {
            Setting::Switches(_) | Setting::RaftPosition(_) | Setting::Grantee(_) => 0,
            Setting::Namespace(namespace) => namespace.created,
            Setting::User(user) => user.created,
            Setting::Role(at) | Setting::Permission(at) => *at,
        };
        self.stored.read().values().map(|setting| number(setting)).max().unwrap_or(0) + 1
    }

    /// Calls `pick` for each stored setting and returns its results, without those that are `None`.
    fn collect<T>(&self, pick: impl Fn(&SettingKey, &Setting) -> Option<T>) -> Vec<T> {
        self.stored.read().iter().filter_map(|(key, setting)| pick(key, setting)).collect()
    }

    /// Whether this change could take a right or a password from somebody.
    pub(crate) fn would_end_rights(&self, key: &SettingKey, setting: Option<&Setting>) -> bool {
        match (key, self.get(key).as_deref()) {
            (SettingKey::User(_), Some(before)) => setting != Some(before),
            (SettingKey::Role { .. } | SettingKey::Permission { .. }, Some(_)) => setting.is_none(),
            _ => false,
        }
    }

    /// Stores a setting, or removes it if `setting` is `None`.
    pub(super) fn apply(&self, key: SettingKey, setting: Option<Arc<Setting>>) {
        if key == SettingKey::Switches {
            *self.switches.write() = match setting.as_deref() {
                Some(Setting::Switches(switches)) => Arc::new((**switches).clone()),
                _ => Arc::default(),
            };
        }
        let mut stored = self.stored.write();
        if matches!(
            key,
            SettingKey::User(_) | SettingKey::Role { .. } | SettingKey::Permission { .. } | SettingKey::Grantee(_)
        ) {
            self.account_changes.fetch_add(1, Ordering::SeqCst);
        }
        match setting {
            Some(setting) => stored.insert(key, setting),
            None => stored.remove(&key),
        };
    }

    /// Returns all settings that are equal on all members of a cluster, because Raft replicates them.
    pub(crate) fn agreed_rows(&self) -> Vec<Row> {
        let stored = self.stored.read();
        let rows = stored.iter().map(|(key, setting)| Row::Setting(key.clone(), Some(setting.clone())));
        rows.filter(|row| RowKind::of(row).is_agreed()).collect()
    }

    /// The position in the Raft log up to which this node has applied all entries. It is a text that only the module
    /// `consensus` can read.
    pub(crate) fn agreed(&self) -> Option<Arc<str>> {
        match self.get(&SettingKey::RaftPosition).as_deref() {
            Some(Setting::RaftPosition(position)) => Some(position.clone()),
            _ => None,
        }
    }

    pub(super) fn keys(&self) -> Vec<SettingKey> {
        self.stored.read().keys().cloned().collect()
    }
}
