//! The other names of properties: those of later versions of Nacos, and the variables of its container image.
//!
//! nacre declares each property under the name of Nacos 1.4. All names are compared in their [`canonical`] form.

use super::auth::{
    ADMIN_KEY, CACHING_KEY, CONSOLE_KEY, ENABLED_KEY, HEADER_KEY, IDENTITY_KEY, TOKEN_KEY, TRUST_AGENTS_KEY, TTL_KEY,
    TYPE_KEY,
};
use super::keys::keys;
use super::{CONTEXT_PATH_KEY, MEMBERS_KEY, outside};

pub(super) const TOKEN_KEY_OF_3_3: &str = "nacos.plugin.auth.nacos.token.secret.key";

/// All names of the properties that have several. If one place sets two of them, the first counts, as in the versions of
/// Nacos that know the later name. Only of good keys for tokens, the one with the earliest name counts.
const SYNONYMS: [&[&str]; 21] = [
    &["server.port", "nacos.server.main.port"],
    &[CONTEXT_PATH_KEY, "nacos.server.contextPath"],
    &["server.max-http-request-header-size", "server.max-http-header-size"],
    &[TOKEN_KEY_OF_3_3, "nacos.core.auth.plugin.nacos.token.secret.key", TOKEN_KEY],
    &["nacos.plugin.auth.nacos.token.expire.seconds", "nacos.core.auth.plugin.nacos.token.expire.seconds", TTL_KEY],
    &["nacos.plugin.auth.nacos.caching.enabled", CACHING_KEY],
    &["nacos.plugin.auth.type", TYPE_KEY],
    &["nacos.plugin.auth.ldap.url", outside::URL_KEY],
    &["nacos.plugin.auth.ldap.base-dn", outside::BASE_KEY],
    &["nacos.plugin.auth.ldap.user-dn", outside::READER_KEY],
    &["nacos.plugin.auth.ldap.password", outside::PASSWORD_KEY],
    &["nacos.plugin.auth.ldap.timeout", outside::TIMEOUT_KEY],
    &["nacos.plugin.auth.ldap.filter-prefix", outside::ATTRIBUTE_KEY],
    &["nacos.plugin.auth.ldap.case-sensitive", outside::CASE_KEY],
    &[outside::ISSUER_KEY, "nacos.core.auth.plugin.oidc.issuer-uri"],
    &[outside::CLIENT_KEY, "nacos.core.auth.plugin.oidc.client-id"],
    &[outside::SECRET_KEY, "nacos.core.auth.plugin.oidc.client-secret"],
    &[outside::SCOPE_KEY, "nacos.core.auth.plugin.oidc.scope"],
    &[outside::NAME_CLAIM_KEY, "nacos.core.auth.plugin.oidc.username-claim"],
    &[outside::ROLES_CLAIM_KEY, "nacos.core.auth.plugin.oidc.roles-claim"],
    &[outside::ADMIN_VALUE_KEY, "nacos.core.auth.plugin.oidc.admin-role"],
];

/// Variables with options for Java, whose `-Dname=value` and `--name=value` set properties.
pub(super) const JAVA_OPTIONS: [&str; 2] = ["JAVA_OPT_EXT", "JAVA_OPT"];

/// Whether an option for Java is meant for the server, and not for Java itself or a library.
pub(super) fn is_of_server(option: &str) -> bool {
    let first = option.split('.').next().unwrap_or_default();
    ["nacos", "nacre", "server", "spring", "management", "address", "tls"].contains(&first)
}

/// An environment variable of Nacos' container image that sets a property.
pub(super) struct Variable {
    pub(super) name: &'static str,
    /// The name of the property.
    pub(super) key: &'static str,
    /// The start script of the image turns some variables into options for Java, which win over the properties file.
    /// The others only fill gaps in the image's own file, so they lose against a value that somebody has written there.
    pub(super) wins_over_file: bool,
    /// Returns the value of the property, or `None` if this text doesn't set it.
    pub(super) translate: fn(&str) -> Option<String>,
}

const fn option(name: &'static str, key: &'static str) -> Variable {
    Variable { name, key, wins_over_file: true, translate: |text| Some(text.to_owned()) }
}

const fn gap(name: &'static str, key: &'static str) -> Variable {
    Variable { wins_over_file: false, ..option(name, key) }
}

/// The variables of the image, except those that are a property's name in upper case, such as `NACOS_SERVER_IP`.
pub(super) static VARIABLES: [Variable; 17] = [
    Variable {
        translate: |mode| mode.eq_ignore_ascii_case("standalone").then(|| "true".to_owned()),
        ..option("MODE", "nacos.standalone")
    },
    Variable {
        translate: |mode| ["naming", "config"].contains(&mode).then(|| mode.to_owned()),
        ..option("FUNCTION_MODE", "nacos.functionMode")
    },
    Variable {
        translate: |members| Some(members.split_whitespace().collect::<Vec<_>>().join(",")),
        ..option("NACOS_SERVERS", MEMBERS_KEY)
    },
    option("MEMBER_LIST", MEMBERS_KEY),
    option("NACOS_AUTH_ENABLE", ENABLED_KEY),
    option("NACOS_AUTH_ADMIN_ENABLE", ADMIN_KEY),
    option("NACOS_AUTH_CONSOLE_ENABLE", CONSOLE_KEY),
    gap("NACOS_APPLICATION_PORT", "server.port"),
    gap("NACOS_SERVER_PORT", "server.port"),
    gap("NACOS_AUTH_TOKEN", TOKEN_KEY),
    gap("NACOS_AUTH_TOKEN_EXPIRE_SECONDS", TTL_KEY),
    gap("NACOS_AUTH_IDENTITY_KEY", HEADER_KEY),
    gap("NACOS_AUTH_IDENTITY_VALUE", IDENTITY_KEY),
    gap("NACOS_AUTH_SYSTEM_TYPE", TYPE_KEY),
    gap("NACOS_AUTH_CACHE_ENABLE", CACHING_KEY),
    gap("NACOS_AUTH_USER_AGENT_AUTH_WHITE_ENABLE", TRUST_AGENTS_KEY),
    gap("TOMCAT_ACCESSLOG_ENABLED", "server.tomcat.accesslog.enabled"),
];

/// Returns all names of the property `key`, the one that counts first.
pub(super) fn of(key: &'static str) -> Vec<&'static str> {
    SYNONYMS.iter().find(|names| names.contains(&key)).map_or_else(|| vec![key], |names| names.to_vec())
}

/// Returns all names of all properties.
pub(super) fn all() -> impl Iterator<Item = &'static str> {
    keys().flat_map(|key| of(key.name))
}

/// Returns only the letters and digits of a name, in lower case. Two names mean the same property if this form is
/// equal: `server.port` and `SERVER_PORT` both become `serverport`.
pub(super) fn canonical(name: &str) -> String {
    name.chars().filter(char::is_ascii_alphanumeric).map(|c| c.to_ascii_lowercase()).collect()
}

/// Returns the environment variable for a property, such as `SERVER_PORT` for `server.port`.
pub(super) fn variable(key: &str) -> String {
    key.to_ascii_uppercase().replace(['.', '-'], "_")
}

/// Finds the one of the `known` names that is most similar to `name`. Also returns the number of letters that differ.
pub(super) fn nearest(name: &str, known: impl Iterator<Item = &'static str>) -> (&'static str, usize) {
    let name = canonical(name);
    let distances = known.map(|known| (known, strsim::osa_distance(&name, &canonical(known))));
    distances.min_by_key(|(_, distance)| *distance).unwrap_or(("", usize::MAX))
}
