//! Copies users, roles, permissions, switches and namespaces.

use std::collections::BTreeSet;
use std::sync::Arc;

use serde_json::Value;

use super::report::Harvest;
use crate::client::endpoint::encoded;
use crate::client::reader::{Generation, LARGE_PAGE, Reader, catalog, text};
use crate::error::Result;
use crate::model::account::{ADMIN_USER, DEFAULT_PASSWORD, is_ldap_user};
use crate::model::command::Switch;
use crate::model::kind::RowKind;
use crate::model::settings::{Namespace, Setting, SettingKey, Switches, User};
use crate::model::{DEFAULT_NAMESPACE, Row};
use crate::wire::switches;

const NO_HASH: &str = "Nacos shows no password hash for these users, so they need new passwords (nacre user passwd)";
const PUBLIC_PASSWORD: &str = "This user has the password `nacos`, which everybody knows. A start with logins is \
                               refused unless NACRE_AUTH_ADMIN_PASSWORD has a new one, or you set \
                               nacre.auth.allow-public-secrets=true";
const OF_LDAP: &str = "These users have logged in through LDAP. Their filler password `nacos` opens nothing here, so \
                       give nacre the LDAP properties of Nacos, or give them passwords (nacre user passwd)";
/// A hash with a higher cost is not one that Nacos has made, and could take hours to check.
const MAX_COST: u32 = 12;

/// Returns the route of the switches.
pub(super) fn switches_route(source: &Reader<'_>) -> &'static str {
    source.either("/v1/ns/operator/switches", "/v3/admin/ns/ops/switches")
}

fn is_default_password(hash: &str) -> bool {
    let is_cheap = hash.parse::<bcrypt::HashParts>().is_ok_and(|parts| parts.get_cost() <= MAX_COST);
    is_cheap && bcrypt::verify(DEFAULT_PASSWORD, hash).unwrap_or_default()
}

fn row(key: SettingKey, setting: Setting) -> Row {
    Row::Setting(key, Some(Arc::new(setting)))
}

/// Reads a list of accounts. Each item comes with a number that keeps its place in the list.
fn numbered(source: &Reader<'_>, route: &str) -> Result<impl Iterator<Item = (Value, u64)>> {
    // Nacos 2.x fails without the parameter `search`.
    let items = source.list(&format!("{route}?search=accurate"), LARGE_PAGE, |item| item)?;
    Ok(items.into_iter().map(|(item, _)| item).zip(1..))
}

pub(super) fn copy_accounts(source: &Reader<'_>, harvest: &mut Harvest) -> Result<()> {
    for (user, created) in numbered(source, source.either("/v1/auth/users", "/v3/auth/user/list"))? {
        let (name, hash) = (text(&user, "username"), text(&user, "password"));
        let hash = Some(hash).filter(|hash| hash.parse::<bcrypt::HashParts>().is_ok());
        if hash.is_none() {
            harvest.remark(NO_HASH, &name);
        } else if is_ldap_user(name) {
            harvest.remark(OF_LDAP, &name);
        } else if name == ADMIN_USER && hash.is_some_and(is_default_password) {
            harvest.remark(PUBLIC_PASSWORD, &name);
        }
        let user = User { password_hash: hash.unwrap_or_default().to_owned(), created };
        harvest.add(&name, row(SettingKey::User(name.into()), Setting::User(user)));
    }
    for (grant, number) in numbered(source, source.either("/v1/auth/roles", "/v3/auth/role/list"))? {
        let (role, user) = (text(&grant, "role"), text(&grant, "username"));
        let key = SettingKey::Role { role: role.into(), user: user.into() };
        harvest.add(&format_args!("{role} of {user}"), row(key, Setting::Role(number)));
    }
    for (permission, number) in numbered(source, source.either("/v1/auth/permissions", "/v3/auth/permission/list"))? {
        let [role, resource, action] = ["role", "resource", "action"].map(|name| text(&permission, name));
        let name = format!("{action} on {resource} for {role}");
        let in_public = resource.strip_prefix(DEFAULT_NAMESPACE).filter(|rest| rest.starts_with(':'));
        if let Some(rest) = in_public.filter(|_| source.generation != Generation::Three) {
            let why = format!("it would open the public namespace, which in this Nacos only {rest} does");
            harvest.leave_out(RowKind::Permissions, &name, &why);
            continue;
        }
        let resource = in_public.unwrap_or(resource).into();
        let key = SettingKey::Permission { role: role.into(), resource, action: action.into() };
        harvest.add(&name, row(key, Setting::Permission(number)));
    }
    Ok(())
}

/// Copies the switches, if an operator has changed any.
pub(super) fn copy_switches(source: &Reader<'_>, harvest: &mut Harvest) -> Result<()> {
    let mut shown = source.get(switches_route(source))?;
    if let Some(members) = shown.as_object_mut() {
        // These describe the old servers. The status, for example, may have been set to send their clients away.
        members.retain(|name, _| !["overriddenServerStatus", "masters", "checksum", "name"].contains(&name.as_str()));
        for (earlier, new) in switches::RENAMED {
            let value = members.remove(new);
            members.extend(value.map(|value| (earlier.to_owned(), value)));
        }
    }
    match switches::parse("batch", &shown.to_string()) {
        Ok(Some(Switch::All(all))) if *all != Switches::default() => {
            harvest.add(&"all", row(SettingKey::Switches, Setting::Switches(all)));
        }
        Ok(_) => {}
        Err(error) => harvest.leave_out(RowKind::Switches, &"all", &error.message()),
    }
    Ok(())
}

/// Copies the namespaces that somebody has created. Returns their ids and that of the public one.
pub(super) fn copy_namespaces(source: &Reader<'_>, harvest: &mut Harvest) -> Result<BTreeSet<String>> {
    let listed = catalog::created_namespaces(source)?;
    let mut ids = BTreeSet::from([DEFAULT_NAMESPACE.to_owned()]);
    for (namespace, created) in listed.iter().zip(1..) {
        let id = text(namespace, "namespace");
        if id.is_empty() || !ids.insert(id.to_owned()) {
            continue;
        }
        // Older servers only have the description in the details of a namespace.
        let details = || source.glance(&format!("/v1/console/namespaces?show=all&namespaceId={}", encoded(id)));
        let description = description_of(namespace).or_else(|| description_of(&details()?));
        let namespace = Namespace { name: text(namespace, "namespaceShowName").to_owned(), description, created };
        harvest.add(&id, row(SettingKey::Namespace(id.into()), Setting::Namespace(namespace)));
    }
    Ok(ids)
}

fn description_of(namespace: &Value) -> Option<String> {
    Some(namespace.get("namespaceDesc")?.as_str()?.to_owned())
}
