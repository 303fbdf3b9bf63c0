//! Reads the settings for logins through a directory (LDAP) or an identity provider (OpenID Connect).
//!
//! Files made for Nacos often have such properties without using them. So their values are only looked at if logins are on
//! and `nacos.core.auth.system.type` names their kind.

use std::net::IpAddr;
use std::path::Path;

use url::Url;

use super::Secret;
use super::auth::{LOGIN_SWITCHES, TYPE_KEY};
use super::journal::console_url;
use super::keys::{live, secret, settings};
use super::names::canonical;
use super::properties::Property;
use super::sources::{Source, Sources};
use super::tls::{Certificates, read_trusted};
use super::value::{boolean, optional, parts, text, whole};
use crate::error::Result;
use crate::model::account::is_role_name;

pub(crate) const URL_KEY: &str = "nacos.core.auth.ldap.url";
pub(crate) const BASE_KEY: &str = "nacos.core.auth.ldap.basedc";
pub(crate) const READER_KEY: &str = "nacos.core.auth.ldap.userDn";
pub(crate) const PASSWORD_KEY: &str = "nacos.core.auth.ldap.password";
pub(crate) const TIMEOUT_KEY: &str = "nacos.core.auth.ldap.timeout";
pub(crate) const ATTRIBUTE_KEY: &str = "nacos.core.auth.ldap.filter.prefix";
pub(super) const CASE_KEY: &str = "nacos.core.auth.ldap.case.sensitive";
pub(crate) const PATTERN_KEY: &str = "nacre.auth.ldap.user-pattern";
pub(crate) const FILTER_KEY: &str = "nacre.auth.ldap.user-filter";
pub(crate) const START_TLS_KEY: &str = "nacre.auth.ldap.starttls";
pub(crate) const GROUPS_KEY: &str = "nacre.auth.ldap.roles";
pub(crate) const TRUST_KEY: &str = "nacre.auth.tls.trust";
pub(crate) const ISSUER_KEY: &str = "nacos.plugin.auth.oidc.issuer-uri";
pub(crate) const CLIENT_KEY: &str = "nacos.plugin.auth.oidc.client-id";
pub(crate) const SECRET_KEY: &str = "nacos.plugin.auth.oidc.client-secret";
pub(crate) const SCOPE_KEY: &str = "nacos.plugin.auth.oidc.scope";
pub(super) const NAME_CLAIM_KEY: &str = "nacos.plugin.auth.oidc.username-claim";
pub(crate) const ROLES_CLAIM_KEY: &str = "nacos.plugin.auth.oidc.roles-claim";
pub(crate) const ADMIN_VALUE_KEY: &str = "nacos.plugin.auth.oidc.admin-role";
pub(crate) const CONSOLE_URL_KEY: &str = "nacre.auth.oidc.console-url";
pub(crate) const USUAL_ROLES_CLAIM: &str = "roles";
const GROUP_FILTER: &str = "(|(member={dn})(uniqueMember={dn})(memberUid={name}))";

/// A role, and a group whose members get it.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(crate) struct GroupRole {
    pub(crate) role: String,
    pub(crate) group: String,
}

settings! {
    /// How people are found in a directory.
    pub(crate) struct LdapSettings {
        /// The servers, which are replicas of each other.
        pub(crate) urls: Vec<String> = live(URL_KEY, "ldap://localhost:389"), servers;
        pub(crate) base: String = live(BASE_KEY, "dc=example,dc=org"), text;
        /// The account that searches. It only counts with a password.
        pub(crate) reader: String = live(READER_KEY, "cn=admin,dc=example,dc=org"), text;
        pub(crate) password: Option<Secret<String>> = secret(PASSWORD_KEY), optional(hidden);
        /// The limit for each step.
        pub(crate) timeout_ms: u64 = live(TIMEOUT_KEY, "3000"), whole(1, 600_000);
        /// The attribute with the name that people log in with.
        pub(crate) attribute: String = live(ATTRIBUTE_KEY, "uid"), attribute;
        pub(crate) keeps_case: bool = live(CASE_KEY, "true"), boolean;
        /// The DN of a person, with `{0}` for the name. It only counts without an account that searches.
        pub(crate) pattern: Option<String> = live(PATTERN_KEY, ""), optional(pattern);
        pub(crate) user_filter: Option<String> = live(FILTER_KEY, ""), optional(filter);
        pub(crate) starts_tls: bool = live(START_TLS_KEY, "false"), boolean;
        pub(crate) roles: Vec<GroupRole> = live(GROUPS_KEY, ""), roles_by_dn;
        pub(crate) group_filter: String = live("nacre.auth.ldap.group-filter", GROUP_FILTER), group_filter;
    }
}

/// A value in the claims of an identity provider that makes an admin.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub(crate) struct AdminValue {
    pub(crate) text: String,
    /// Whether no setting names it.
    pub(crate) is_default: bool,
}

fn admin_value(given: &str) -> Result<AdminValue, String> {
    text(given).map(|text| AdminValue { text, is_default: false })
}

settings! {
    /// How an identity provider is asked, and what its claims mean.
    pub(crate) struct OidcSettings {
        pub(crate) issuer: String = live(ISSUER_KEY, ""), issuer;
        pub(crate) client: String = live(CLIENT_KEY, ""), client;
        pub(crate) secret: Option<Secret<String>> = secret(SECRET_KEY), optional(hidden);
        pub(crate) scope: String = live(SCOPE_KEY, "openid profile email"), scope;
        pub(crate) name_claim: String = live(NAME_CLAIM_KEY, "preferred_username"), text;
        pub(crate) roles_claim: String = live(ROLES_CLAIM_KEY, USUAL_ROLES_CLAIM), text;
        /// The value of that claim that makes an admin.
        pub(crate) admin_value: AdminValue = live(ADMIN_VALUE_KEY, "nacos-admin"), admin_value;
        /// If this is empty, the values of the claim are names of roles.
        pub(crate) roles: Vec<GroupRole> = live("nacre.auth.oidc.roles", ""), roles;
        /// The address of the console as browsers see it. It ends with a slash.
        pub(crate) console_url: Option<String> = live(CONSOLE_URL_KEY, ""), optional(console_url);
    }
}

settings! {
    /// The file with the certificates of [`OutsideSettings`].
    pub(super) struct TrustProperties {
        file: String = live(TRUST_KEY, ""), text;
    }
}

/// The servers that may vouch for a user.
#[derive(Debug, Clone, Default, PartialEq)]
pub(crate) struct OutsideSettings {
    pub(crate) ldap: Option<LdapSettings>,
    pub(crate) oidc: Option<OidcSettings>,
    /// The certificates to trust. Without any, those of the system count.
    pub(crate) trusted: Certificates,
}

impl OutsideSettings {
    /// The type and the switches of logins must have been read before.
    pub(super) fn read(sources: &mut Sources, home: &Path) -> Result<Self> {
        let has_logins = LOGIN_SWITCHES.iter().any(|key| boolean(sources.text(key)) == Ok(true));
        let types = if has_logins { sources.text(TYPE_KEY).to_ascii_lowercase() } else { String::new() };
        if !parts(&types).all(|one| ["nacos", "ldap", "oidc"].contains(&one)) {
            return Err(sources.refuse(TYPE_KEY, "nacos, ldap, oidc, or ldap,oidc"));
        }
        let unless = |kind: &str| format!("unless logins are on and {TYPE_KEY} is {kind}");
        let mut all = Self::default();
        if parts(&types).any(|one| one == "ldap") {
            all.ldap = Some(LdapSettings::read(sources)?.checked(sources)?);
        } else {
            sources.pass_over(LdapSettings::KEYS, &unless("ldap"));
        }
        if parts(&types).any(|one| one == "oidc") {
            all.oidc = Some(OidcSettings::read(sources)?.checked(sources));
        } else {
            sources.pass_over(OidcSettings::KEYS, &unless("oidc"));
        }
        if all.ldap.is_none() && all.oidc.is_none() {
            sources.pass_over(TrustProperties::KEYS, &unless("ldap or oidc"));
        } else if let Some(file) = Some(TrustProperties::read(sources)?.file).filter(|file| !file.is_empty()) {
            all.trusted =
                read_trusted(sources, TRUST_KEY, home, &file).map_err(|allowed| sources.refuse(TRUST_KEY, &allowed))?;
        }
        Ok(all)
    }
}

impl OidcSettings {
    fn checked(mut self, sources: &mut Sources) -> Self {
        if is_exposed(&self.issuer) {
            sources.warnings.push(format!("{ISSUER_KEY} has no https, so the network can forge logins"));
        }
        self.admin_value.is_default = *sources.source(ADMIN_VALUE_KEY) == Source::Default;
        self
    }
}

impl LdapSettings {
    fn checked(mut self, sources: &mut Sources) -> Result<Self> {
        if self.password.is_some() {
            self.pattern = None;
        } else if *sources.source(READER_KEY) != Source::Default {
            let allowed = format!("the password of {READER_KEY}; leave both out to search anonymously");
            return Err(sources.refuse(PASSWORD_KEY, &allowed));
        }
        if !self.starts_tls && self.urls.iter().any(|url| is_exposed(url)) {
            let remedy = format!("use ldaps:// in {URL_KEY}, or set {START_TLS_KEY}=true");
            sources.warnings.push(format!("passwords go to the directory as plain text; {remedy}"));
        }
        Ok(self)
    }
}

/// Returns the property that a line means. Nacos has both `userDn`, an account, and `userdn`, a pattern. Their names only
/// differ in case, which a variable doesn't show, so the value tells them apart.
pub(super) fn meant<'n>(name: &'n str, value: &str) -> &'n str {
    if value.contains("{0}") && canonical(name) == canonical(READER_KEY) { PATTERN_KEY } else { name }
}

/// Removes a `userdn` that is no pattern from a file that has a `userDn` too, and returns a warning if it has done so.
pub(super) fn drop_second_account(file: &mut Vec<Property>) -> Option<String> {
    let is_account = |line: &Property, name: &str| line.name == name && meant(name, &line.value) == name;
    let account = file.iter().rfind(|line| is_account(line, READER_KEY) && !line.value.is_empty())?.line;
    let other = READER_KEY.to_lowercase();
    let line = file.extract_if(.., |line| is_account(line, &other)).last()?.line;
    Some(format!("{other} (line {line}) is ignored, as in Nacos; the account is {READER_KEY} (line {account})"))
}

/// Whether a connection to this URL leaves the machine without TLS.
fn is_exposed(url: &str) -> bool {
    let Ok(url) = Url::parse(url) else { return false };
    let host = url.host_str().unwrap_or_default().trim_matches(['[', ']']);
    !url.scheme().ends_with('s') && host != "localhost" && !host.parse().is_ok_and(|ip: IpAddr| ip.is_loopback())
}

fn allowed_if(is_allowed: bool, text: &str, allowed: &str) -> Result<String, String> {
    if is_allowed { Ok(text.to_owned()) } else { Err(allowed.to_owned()) }
}

fn hidden(text: &str) -> Result<Secret<String>, String> {
    Ok(Secret(text.to_owned()))
}

fn servers(text: &str) -> Result<Vec<String>, String> {
    let server = |text: &str| {
        let url = Url::parse(text).ok().filter(|url| matches!(url.scheme(), "ldap" | "ldaps") && url.has_host())?;
        (url.path().len() <= 1 && !text.contains(['@', '?', '#'])).then(|| url.into())
    };
    let all: Option<Vec<String>> = parts(text).flat_map(str::split_whitespace).map(server).collect();
    let allowed = || format!("addresses such as ldaps://ldap.example:636, without the base, which is in {BASE_KEY}");
    all.filter(|all| !all.is_empty()).ok_or_else(allowed)
}

fn attribute(text: &str) -> Result<String, String> {
    let is_name = text.bytes().all(|byte| byte.is_ascii_alphanumeric() || b"-.".contains(&byte));
    allowed_if(is_name, text, "the name of an attribute, such as uid or sAMAccountName")
}

fn pattern(text: &str) -> Result<String, String> {
    allowed_if(text.contains("{0}"), text, "a DN with {0} for the name, such as uid={0},dc=example,dc=org")
}

fn filter(text: &str) -> Result<String, String> {
    let is_filter = text.starts_with('(') && ldap3::parse_filter(text).is_ok();
    allowed_if(is_filter, text, "an LDAP filter in brackets, such as (objectClass=person)")
}

fn group_filter(text: &str) -> Result<String, String> {
    let names_person = text.contains("{dn}") || text.contains("{name}");
    allowed_if(names_person && filter(text).is_ok(), text, "an LDAP filter with {dn} or {name}, such as (member={dn})")
}

fn roles(text: &str) -> Result<Vec<GroupRole>, String> {
    let pair = |pair: &str| {
        let (role, group) = pair.split_once(':')?;
        let pair = GroupRole { role: role.trim().to_owned(), group: group.trim().to_owned() };
        (is_role_name(&pair.role) && !pair.group.is_empty()).then_some(pair)
    };
    let pairs: Option<_> = text.split(';').filter(|pair| !pair.trim().is_empty()).map(pair).collect();
    pairs.ok_or_else(|| "pairs ROLE:GROUP with ; between them".to_owned())
}

fn roles_by_dn(text: &str) -> Result<Vec<GroupRole>, String> {
    // A colon before the `=` shows that a comma stands between two pairs.
    let runs_on = |part: &str| part.split_once('=').is_some_and(|(attribute, _)| attribute.contains(':'));
    let is_dn = |pair: &GroupRole| pair.group.contains('=') && !pair.group.split(',').any(runs_on);
    let allowed = "pairs of a role and a group's DN with ; between them, such as shop:cn=shop,dc=example,dc=org";
    roles(text).ok().filter(|pairs| pairs.iter().all(is_dn)).ok_or_else(|| allowed.to_owned())
}

fn issuer(text: &str) -> Result<String, String> {
    let text = text.trim_end_matches("/.well-known/openid-configuration");
    let is_url = Url::parse(text).is_ok_and(|url| matches!(url.scheme(), "http" | "https"));
    let allowed = "the URL of the identity provider, such as https://sso.example/realms/staff";
    allowed_if(is_url && !text.contains(['@', '?', '#', ' ']), text, allowed)
}

fn client(text: &str) -> Result<String, String> {
    allowed_if(!text.is_empty(), text, "the ID of nacre's client at the identity provider")
}

fn scope(text: &str) -> Result<String, String> {
    let scopes: Vec<_> = parts(text).flat_map(str::split_whitespace).collect();
    allowed_if(scopes.contains(&"openid"), &scopes.join(" "), "a list of scopes with openid among them")
}
