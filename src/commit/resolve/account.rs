//! Finds out which rows have to be written for commands that change users, roles and permissions. The rules are those
//! of Nacos (`spec/auth.md` 6).

use std::sync::Arc;

use super::Resolved;
use crate::error::{Error, Result};
use crate::model::Row;
use crate::model::account::grantee::Grantee;
use crate::model::account::outsider::Outsider;
use crate::model::account::{ADMIN_ROLE, AccountChange, PasswordHash};
use crate::model::settings::{Setting, SettingKey, User};
use crate::registry::Settings;

pub(super) fn resolve(settings: &Settings, change: &AccountChange) -> Result<Resolved> {
    match change {
        AccountChange::FirstAdmin { user, hash } => first_admin(settings, user, hash),
        AccountChange::AddUser { user, hash } => add_user(settings, user, hash),
        AccountChange::SetPassword { user, hash } => set_password(settings, user, hash),
        AccountChange::DeleteUser { user } => delete_user(settings, user),
        AccountChange::Grant { role, user } => grant(settings, role, user),
        AccountChange::Revoke { role, user } => revoke(settings, role, user.as_deref()),
        AccountChange::Permit { role, resource, action } => permit(settings, role, resource, action),
        AccountChange::Forbid { role, resource, action } => forbid(settings, permission(role, resource, action)),
        AccountChange::NoteGrantee { user, record, hash, is_newcomer } => {
            note_grantee(settings, user, record, hash, *is_newcomer)
        }
    }
}

fn put(key: SettingKey, setting: Setting) -> Row {
    Row::Setting(key, Some(Arc::new(setting)))
}

fn removal(key: SettingKey) -> Row {
    Row::Setting(key, None)
}

fn grant_key(role: &str, user: &str) -> SettingKey {
    SettingKey::Role { role: role.into(), user: user.into() }
}

fn permission(role: &str, resource: &str, action: &str) -> SettingKey {
    SettingKey::Permission { role: role.into(), resource: resource.into(), action: action.into() }
}

fn user_row(user: &str, hash: &PasswordHash, created: u64) -> Row {
    put(SettingKey::User(user.into()), Setting::User(User { password_hash: hash.0.clone(), created }))
}

fn first_admin(settings: &Settings, user: &str, hash: &PasswordHash) -> Result<Resolved> {
    if settings.is_granted(ADMIN_ROLE) {
        return Ok(Resolved::nothing());
    }
    let number = settings.next_number();
    Resolved::rows(vec![user_row(user, hash, number), put(grant_key(ADMIN_ROLE, user), Setting::Role(number + 1))])
}

fn add_user(settings: &Settings, user: &str, hash: &PasswordHash) -> Result<Resolved> {
    if settings.user(user).is_some() {
        return Err(Error::Input(format!("user '{user}' already exist!")));
    }
    Resolved::rows(vec![user_row(user, hash, settings.next_number())])
}

fn set_password(settings: &Settings, user: &str, hash: &PasswordHash) -> Result<Resolved> {
    let known = settings.user(user).ok_or_else(|| Error::Input(format!("user {user} not exist!")))?;
    let mut changed = vec![user_row(user, hash, known.created)];
    if settings.grantee(user).is_some() && Outsider::read(&hash.0).is_none() {
        changed.push(removal(SettingKey::Grantee(user.into())));
    }
    Resolved::rows(changed)
}

fn note_grantee(
    settings: &Settings,
    user: &str,
    record: &PasswordHash,
    hash: &PasswordHash,
    is_newcomer: bool,
) -> Result<Resolved> {
    let known = settings.user(user).ok_or_else(|| Error::Input(format!("user {user} not exist!")))?;
    let granted = settings.granted_to(user);
    let unconfirmed = granted.iter().filter(|role| is_newcomer || settings.is_unconfirmed(role, user));
    let grantee = Grantee { hash: hash.clone(), unconfirmed: unconfirmed.map(ToString::to_string).collect() };
    // The rows take effect in their order, so the roles wait before a token of the new record counts.
    let mut changed = if granted.is_empty() { Vec::new() } else { vec![grantee_row(user, grantee)] };
    changed.push(user_row(user, record, known.created));
    Resolved::rows(changed)
}

fn grantee_row(user: &str, grantee: Grantee) -> Row {
    put(SettingKey::Grantee(user.into()), Setting::Grantee(grantee))
}

/// Returns the row after which `role` no longer waits for a confirmation, if it does now.
fn end_wait(settings: &Settings, role: &str, user: &str) -> Option<Row> {
    let mut grantee = settings.grantee(user)?;
    if grantee.unconfirmed.remove(role) { Some(grantee_row(user, grantee)) } else { None }
}

fn delete_user(settings: &Settings, user: &str) -> Result<Resolved> {
    let granted: Vec<Arc<str>> =
        settings.roles().into_iter().filter(|(_, grantee)| **grantee == *user).map(|(role, _)| role).collect();
    if settings.is_permanent_admin(user) {
        return Err(Error::Input(format!("cannot delete admin: {user}")));
    }
    let mut changed = vec![removal(SettingKey::User(user.into()))];
    for role in granted {
        changed.extend(revocations(settings, &role, Some(user)));
    }
    changed.extend(settings.grantee(user).map(|_| removal(SettingKey::Grantee(user.into()))));
    if settings.user(user).is_none() && changed.len() == 1 {
        return Ok(Resolved::nothing());
    }
    Resolved::rows(changed)
}

fn grant(settings: &Settings, role: &str, user: &str) -> Result<Resolved> {
    if settings.user(user).is_none() {
        return Err(Error::Input(format!("user '{user}' not found!")));
    }
    if let Some(confirmation) = end_wait(settings, role, user) {
        return Resolved::rows(vec![confirmation]);
    }
    if role == ADMIN_ROLE {
        return Err(Error::Input(format!("role '{role}' is not permitted to create!")));
    }
    let key = grant_key(role, user);
    if settings.get(&key).is_some() {
        return Ok(Resolved::nothing());
    }
    Resolved::rows(vec![put(key, Setting::Role(settings.next_number()))])
}

fn revoke(settings: &Settings, role: &str, user: Option<&str>) -> Result<Resolved> {
    let may_lose_it = |user| settings.is_granted_admin(user) && !settings.is_permanent_admin(user);
    if role == ADMIN_ROLE && !user.is_some_and(may_lose_it) {
        return Err(Error::Input(format!("role '{role}' is not permitted to delete!")));
    }
    let mut changed = revocations(settings, role, user);
    for (_, loser) in
        settings.roles().iter().filter(|(one, of)| **one == *role && user.is_none_or(|user| **of == *user))
    {
        if settings.granted_to(loser).len() > 1 {
            changed.extend(end_wait(settings, role, loser));
        } else if settings.grantee(loser).is_some() {
            changed.push(removal(SettingKey::Grantee(loser.clone())));
        }
    }
    Resolved::rows(changed)
}

/// Returns the rows that have to be written so that `user` loses `role`. If `user` is `None`, all users lose it. Each
/// row deletes one entry. If nobody has the role afterwards, its permissions are deleted too.
fn revocations(settings: &Settings, role: &str, user: Option<&str>) -> Vec<Row> {
    let grantees: Vec<Arc<str>> =
        settings.roles().into_iter().filter(|(known, _)| **known == *role).map(|(_, grantee)| grantee).collect();
    let (losing, keeping): (Vec<_>, Vec<_>) =
        grantees.into_iter().partition(|grantee| user.is_none_or(|user| **grantee == *user));
    let mut changed: Vec<Row> = losing.iter().map(|grantee| removal(grant_key(role, grantee))).collect();
    if keeping.is_empty() {
        let all = settings.permissions().into_iter().filter(|(of, ..)| **of == *role);
        changed.extend(all.map(|(role, resource, action)| removal(permission(&role, &resource, &action))));
    }
    changed
}

fn permit(settings: &Settings, role: &str, resource: &str, action: &str) -> Result<Resolved> {
    if !settings.is_granted(role) {
        return Err(Error::Input(format!("role {role} not found!")));
    }
    let key = permission(role, resource, action);
    if settings.get(&key).is_some() {
        return Ok(Resolved::nothing());
    }
    Resolved::rows(vec![put(key, Setting::Permission(settings.next_number()))])
}

fn forbid(settings: &Settings, key: SettingKey) -> Result<Resolved> {
    if settings.get(&key).is_none() {
        return Ok(Resolved::nothing());
    }
    Resolved::rows(vec![removal(key)])
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_an_admin_from_outside_can_be_demoted_and_never_the_last_one() {
        for (admins, user, is_allowed) in
            [("nacos LDAP_a", "LDAP_a", true), ("nacos LDAP_a", "nacos", false), ("LDAP_a", "LDAP_a", false)]
        {
            let rows = admins.split(' ').map(|admin| (grant_key(ADMIN_ROLE, admin), Arc::new(Setting::Role(1))));
            let settings = Settings::of(rows.collect::<Vec<_>>());
            assert_eq!(delete_user(&settings, user).is_ok(), is_allowed, "{user} of {admins}");
            assert_eq!(revoke(&settings, ADMIN_ROLE, Some(user)).is_ok(), is_allowed, "{user} of {admins}");
        }
    }
}
