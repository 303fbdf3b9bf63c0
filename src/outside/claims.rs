//! Reads a person's name and roles from the claims of an identity provider.

use std::collections::BTreeSet;

use serde_json::Value;

use super::{Cause, Failure, Person, Trail, WARNING, listed};
use crate::auth::digest;
use crate::model::account::{ADMIN_ROLE, is_role_name};
use crate::settings::outside::{ADMIN_VALUE_KEY, OidcSettings, ROLES_CLAIM_KEY, SCOPE_KEY, USUAL_ROLES_CLAIM};

/// Each request of a user looks at all of their roles.
const MAX_ROLES: usize = 256;

/// Returns a claim, unless it is blank or no text.
pub(super) fn text<'c>(claims: &'c Value, name: &str) -> Option<&'c str> {
    find(claims, name)?.as_str().filter(|text| !text.trim().is_empty())
}

/// Returns one text, those of a list, or the keys of an object.
pub(super) fn texts(value: &Value) -> Vec<&str> {
    match value {
        Value::Array(items) => items.iter().filter_map(Value::as_str).collect(),
        Value::Object(fields) => fields.keys().map(String::as_str).collect(),
        other => other.as_str().into_iter().collect(),
    }
}

/// Finds a claim by a path such as `realm_access.roles`. The names in it may have dots themselves.
fn find<'c>(claims: &'c Value, path: &str) -> Option<&'c Value> {
    let below = |(name, value): (&String, &'c Value)| find(value, path.strip_prefix(name)?.strip_prefix('.')?);
    claims.get(path).or_else(|| claims.as_object()?.iter().find_map(below))
}

/// Whether both the name and the roles are where the settings expect them first.
pub(super) fn are_complete(claims: &Value, settings: &OidcSettings) -> bool {
    text(claims, &settings.name_claim).is_some() && find(claims, &settings.roles_claim).is_some()
}

pub(super) fn person(claims: &Value, settings: &OidcSettings, trail: &mut Trail) -> Result<Person, Failure> {
    trail.push(("claims", listed(texts(claims))));
    let name = [&settings.name_claim, "email", "sub"].into_iter().find_map(|claim| text(claims, claim));
    let (values, is_fallback) = groups(claims, settings, trail);
    let admin_value = settings.admin_value.text.as_str();
    let mut roles: BTreeSet<&str> = if settings.roles.is_empty() && is_fallback {
        if !values.is_empty() {
            let remedy = format!("map them in nacre.auth.oidc.roles, or set {ROLES_CLAIM_KEY}=groups");
            trail.push((
                WARNING,
                format!("these groups give no roles, because anybody may be able to create one; {remedy}"),
            ));
        }
        BTreeSet::new()
    } else if settings.roles.is_empty() {
        values
            .iter()
            .copied()
            .filter(|value| is_role_name(value) && ![ADMIN_ROLE, admin_value].contains(value))
            .collect()
    } else {
        settings.roles.iter().filter(|pair| values.contains(&&*pair.group)).map(|pair| &*pair.role).collect()
    };
    if values.contains(&admin_value) {
        // At some providers, anybody can create a group. So a value that the operator has never written only makes an
        // admin where all values are meant as roles.
        if !settings.admin_value.is_default || (settings.roles.is_empty() && !is_fallback) {
            roles.insert(ADMIN_ROLE);
        } else if !roles.contains(ADMIN_ROLE) {
            trail.push((
                WARNING,
                format!("{admin_value} only makes this person an admin if {ADMIN_VALUE_KEY} names it"),
            ));
        }
    }
    if roles.len() > MAX_ROLES {
        let reason = format!("the provider names more than {MAX_ROLES} roles");
        return Err(Cause::Refused.at("roles", reason, "choose those that count in nacre.auth.oidc.roles"));
    }
    Ok(Person {
        name: name.unwrap_or_default().trim().replace(char::is_control, "_"),
        subject: digest(&["iss", "sub"].map(|claim| text(claims, claim).unwrap_or_default()).join(" ")),
        roles: roles.into_iter().map(str::to_owned).collect(),
    })
}

/// Returns the values that can give roles. Unless the operator has chosen a claim, the places of Keycloak count too, and
/// `groups` if there is nothing else. The flag is true in that last case.
fn groups<'c>(claims: &'c Value, settings: &OidcSettings, trail: &mut Trail) -> (Vec<&'c str>, bool) {
    if settings.roles_claim == "email" && is_false(claims, "email_verified") {
        trail.push(("groups", "none, because email_verified is false; verify the address at the provider".to_owned()));
        return (Vec::new(), false);
    }
    let of_client = format!("resource_access.{}.roles", settings.client);
    let mut paths = vec![&*settings.roles_claim];
    let mut is_fallback = false;
    if settings.roles_claim == USUAL_ROLES_CLAIM {
        paths.extend(["realm_access.roles", &of_client]);
        is_fallback = paths.iter().all(|path| find(claims, path).is_none());
        if is_fallback {
            paths.push("groups");
        }
    }
    let values: Vec<&str> = paths.iter().filter_map(|path| find(claims, path)).flat_map(group_names).collect();
    let none = || format!("none in {}; {}", paths.join(", "), remedy_for_no_groups(claims));
    trail.push(("groups", if values.is_empty() { none() } else { listed(&values) }));
    (values, is_fallback)
}

/// Like [`texts`], but a list may also have objects with a `name`, as Casdoor sends them.
fn group_names(value: &Value) -> Vec<&str> {
    let enabled = value.as_array().into_iter().flatten().filter(|item| !is_false(item, "isEnabled"));
    texts(value).into_iter().chain(enabled.filter_map(|item| text(item, "name"))).collect()
}

/// Whether a field says `false`. Some providers send that as a text.
fn is_false(object: &Value, name: &str) -> bool {
    object.get(name).is_some_and(|value| value == false || value == "false")
}

fn remedy_for_no_groups(claims: &Value) -> String {
    if ["_claim_names.groups", "hasgroups"].iter().any(|sign| find(claims, sign).is_some()) {
        return "the person has too many groups for a token; in Entra ID, use app roles, or send only the groups assigned \
                to the application"
            .to_owned();
    }
    format!(
        "let the provider add roles to the ID token, or check {ROLES_CLAIM_KEY}; Dex needs the scope groups in {SCOPE_KEY}"
    )
}
