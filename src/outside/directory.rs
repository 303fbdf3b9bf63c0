//! Asks an LDAP server about a person.
//!
//! ```text
//!  connect -> bind as the reader -> search for the name -> ask each group that gives a role -> bind as the person
//! ```
//!
//! Each question has a connection of its own, so no bind outlives it. With a pattern instead of a reader, the person binds
//! first and reads their own entry. Referrals are never followed, because they would take a password to another server.

use std::collections::BTreeSet;
use std::panic::AssertUnwindSafe;
use std::sync::Arc;
use std::sync::atomic::{AtomicUsize, Ordering};
use std::time::Duration;

use futures_util::FutureExt;
use futures_util::future::try_join_all;
use ldap3::{
    Ldap, LdapConnAsync, LdapConnSettings, LdapError, LdapResult, Scope, SearchEntry, SearchOptions, SearchResult,
    dn_escape, ldap_escape,
};
use tokio::task::JoinSet;
use tokio_rustls::rustls::ClientConfig;

use super::{Cause, Failure, Person, Trail, listed};
use crate::error::Result;
use crate::os::task::erased;
use crate::outbound::tls;
use crate::settings::Secret;
use crate::settings::outside::{
    ATTRIBUTE_KEY, BASE_KEY, FILTER_KEY, GROUPS_KEY, LdapSettings, OutsideSettings, PASSWORD_KEY, PATTERN_KEY,
    READER_KEY, START_TLS_KEY, TIMEOUT_KEY, URL_KEY,
};

const MAX_NAME_BYTES: usize = 200;
const MAX_PASSWORD_BYTES: usize = 2_048;
/// This many groups are asked at once. Servers close a connection that has too many open requests.
const GROUPS_AT_ONCE: usize = 16;
const MEMBER_OF: &str = "memberOf";

// These are result codes of RFC 4511.
const SUCCESS: u32 = 0;
const TOO_MANY: u32 = 4;
const NO_SUCH_OBJECT: u32 = 32;
/// The server wants TLS.
const NEEDS_TLS: [u32; 2] = [8, 13];
/// The server is busy, shuts down or has a fault of its own.
const UNABLE: [u32; 6] = [1, 3, 11, 51, 52, 80];
/// An entry is elsewhere, missing, misspelled or forbidden.
const UNREADABLE: [u32; 4] = [10, NO_SUCH_OBJECT, 34, 50];

/// The servers of one directory.
pub(crate) struct Directory {
    pub(crate) settings: LdapSettings,
    tls: Arc<ClientConfig>,
    /// The index of the server that has answered last. It is asked first.
    preferred: AtomicUsize,
}

/// Returns the form in which two spellings of a name are equal.
pub(crate) fn folded(name: &str) -> String {
    name.trim().to_lowercase()
}

/// Refuses what must not reach a server. Many take a bind with an empty password for an anonymous one, which succeeds.
pub(crate) fn check_form(name: &str, password: Option<&str>) -> Result<(), Failure> {
    if name.trim().is_empty() || name.len() > MAX_NAME_BYTES || name.contains(char::is_control) {
        return Err(Cause::Refused.at("name", "it is empty, too long or has a control character", "type it again"));
    }
    if password.is_some_and(|text| text.is_empty() || text.len() > MAX_PASSWORD_BYTES || text.contains('\0')) {
        return Err(Cause::Refused.at("password", "it is empty, too long or has a zero byte", "type it again"));
    }
    Ok(())
}

impl Directory {
    /// Returns the directory that the settings name, if any. It is not contacted yet.
    pub(crate) fn of(outside: &OutsideSettings) -> Result<Option<Self>> {
        let Some(settings) = outside.ldap.clone() else { return Ok(None) };
        let has_tls = settings.starts_tls || settings.urls.iter().any(|url| url.starts_with("ldaps:"));
        let tls = if has_tls { tls::trusting(&outside.trusted)? } else { tls::trusting_nobody()? };
        Ok(Some(Self { settings, tls: Arc::new(tls), preferred: AtomicUsize::new(0) }))
    }

    /// Returns a name in the spelling that Nacos would store it with.
    pub(crate) fn spelled(&self, name: &str) -> String {
        if self.settings.keeps_case { name.trim().to_owned() } else { folded(name) }
    }

    /// Finds the person with this name, and checks the password if there is one.
    pub(crate) async fn ask(&self, name: &str, password: Option<&str>, trail: &mut Trail) -> Result<Person, Failure> {
        check_form(name, password)?;
        let name = self.spelled(name);
        let urls = &self.settings.urls;
        let first = self.preferred.load(Ordering::Relaxed);
        let mut outage: Option<Failure> = None;
        for (index, url) in urls.iter().enumerate().cycle().skip(first).take(urls.len()) {
            trail.extend(outage.take().map(|failure| ("next server", format!("after this failure at {failure}"))));
            // The library panics at a malformed answer.
            let answer = AssertUnwindSafe(self.ask_server(url, &name, password, trail)).catch_unwind().await;
            match answer.unwrap_or_else(|_| Err(no_ldap(url))) {
                Err(failure) if failure.cause == Cause::Outage => outage = Some(failure),
                answer => {
                    self.preferred.store(index, Ordering::Relaxed);
                    return answer;
                }
            }
        }
        Err(outage.unwrap_or_else(|| no_ldap("the directory")))
    }

    async fn ask_server(
        &self,
        url: &str,
        name: &str,
        password: Option<&str>,
        trail: &mut Trail,
    ) -> Result<Person, Failure> {
        let settings = &self.settings;
        let link = Link::open(self, url, trail).await?;
        let own_dn = settings.pattern.as_ref().map(|pattern| pattern.replace("{0}", &dn_escape(name)));
        match (&own_dn, password) {
            (Some(dn), Some(password)) => link.bind_person(dn, password, trail).await?,
            (Some(_), None) => {
                let reason = format!("with {PATTERN_KEY}, only the person's password opens the directory");
                return Err(Cause::Undecided.at("password", reason, "give it with --stdin"));
            }
            (None, _) => link.bind_reader(trail).await?,
        }
        // Active Directory also binds `NAME@DOMAIN`, which is no DN.
        let entry = link.find(name, own_dn.as_deref().filter(|dn| dn.contains('=')), trail).await?;
        let name = name_in(&entry, name)?;
        let roles = link.roles(&entry, &name, trail).await?;
        if let (None, Some(password)) = (own_dn, password) {
            // A server that has answered so far works. It may be slow for this person, or delay wrong passwords.
            link.bind_person(&entry.dn, password, trail).await.map_err(|failure| match failure.cause {
                Cause::Outage => Failure { cause: Cause::Undecided, ..failure },
                _ => failure,
            })?;
        }
        drop(within(settings, url, "unbind", link.ldap.clone().unbind()).await);
        Ok(Person { name: self.spelled(&name), subject: String::new(), roles })
    }
}

/// An open connection.
struct Link<'a> {
    settings: &'a LdapSettings,
    url: &'a str,
    ldap: Ldap,
    /// Dropping this task closes the connection.
    _driver: JoinSet<()>,
}

impl<'a> Link<'a> {
    async fn open(directory: &'a Directory, url: &'a str, trail: &mut Trail) -> Result<Self, Failure> {
        let settings = &directory.settings;
        let options = LdapConnSettings::new().set_config(directory.tls.clone()).set_starttls(settings.starts_tls);
        let (connection, ldap) = within(settings, url, "connect", LdapConnAsync::with_settings(options, url)).await?;
        let mut driver = JoinSet::new();
        driver.spawn(erased(connection.drive().map(drop)));
        let has_tls = settings.starts_tls || url.starts_with("ldaps:");
        trail.push(("connect", format!("{url}, {}", if has_tls { "with a valid certificate" } else { "without TLS" })));
        Ok(Self { settings, url, ldap, _driver: driver })
    }

    async fn bind(&self, step: &'static str, dn: &str, password: &str) -> Result<LdapResult, Failure> {
        let mut result = within(self.settings, self.url, step, self.ldap.clone().simple_bind(dn, password)).await?;
        result.text = result.text.replace(password, "***");
        with_enough_tls(step, result)
    }

    async fn bind_reader(&self, trail: &mut Trail) -> Result<(), Failure> {
        let reader = &self.settings.reader;
        let Some(Secret(password)) = &self.settings.password else {
            trail.push(("bind", format!("anonymous, because {PASSWORD_KEY} is not set")));
            return Ok(());
        };
        let result = self.bind("bind", reader, password).await?;
        if result.rc != SUCCESS {
            let remedy = format!("check {READER_KEY}, which is a whole DN, and {PASSWORD_KEY}");
            return Err(Cause::Outage.at("bind", format_args!("{reader} is refused: {}", shown(&result)), remedy));
        }
        trail.push(("bind", reader.clone()));
        Ok(())
    }

    async fn bind_person(&self, dn: &str, password: &str, trail: &mut Trail) -> Result<(), Failure> {
        let result = self.bind("password", dn, password).await?;
        let reason = format!("{dn} is refused: {}", shown(&result));
        if UNABLE.contains(&result.rc) {
            return Err(Cause::Undecided.at("password", reason, "look into the directory's log"));
        } else if result.rc != SUCCESS {
            return Err(Cause::Refused.at("password", reason, "check the password, and whether the account is locked"));
        }
        trail.push(("password", "it is right".to_owned()));
        Ok(())
    }

    /// Returns up to two entries that match.
    async fn search(
        &self,
        step: &'static str,
        base: &str,
        scope: Scope,
        filter: &str,
        attributes: Vec<&str>,
    ) -> Result<(Vec<SearchEntry>, LdapResult), Failure> {
        let mut ldap = self.ldap.clone();
        let search =
            ldap.with_search_options(SearchOptions::new().sizelimit(2)).search(base, scope, filter, attributes);
        let SearchResult(entries, result) = within(self.settings, self.url, step, search).await?;
        Ok((entries.into_iter().map(SearchEntry::construct).collect(), with_enough_tls(step, result)?))
    }

    /// Returns the only entry with this name, or the one with the DN that a pattern gives.
    async fn find(&self, name: &str, dn: Option<&str>, trail: &mut Trail) -> Result<SearchEntry, Failure> {
        let settings = self.settings;
        let (base, scope) = dn.map_or((&*settings.base, Scope::Subtree), |dn| (dn, Scope::Base));
        let in_pattern = dn.and(settings.pattern.as_deref()).and_then(|pattern| pattern.split_once("={0},"));
        let attribute = in_pattern.map_or(&*settings.attribute, |(attribute, _)| attribute);
        let mut filter = format!("({attribute}={})", ldap_escape(name));
        if let Some(further) = &settings.user_filter {
            filter = format!("(&{filter}{further})");
        }
        let (mut entries, result) = self.search("search", base, scope, &filter, vec![attribute, MEMBER_OF]).await?;
        if entries.len() > 1 || result.rc == TOO_MANY {
            let reason = format!("several entries match {filter}: {}", listed(entries.iter().map(|entry| &entry.dn)));
            let remedy = format!("narrow {BASE_KEY} or {FILTER_KEY}, or name a unique attribute in {ATTRIBUTE_KEY}");
            return Err(Cause::Refused.at("search", reason, remedy));
        } else if result.rc != SUCCESS {
            let remedy = format!("check {BASE_KEY}, and that the account in {READER_KEY} may read it");
            return Err(Cause::Outage.at("search", format_args!("{base} can't be read: {}", shown(&result)), remedy));
        }
        let Some(entry) = entries.pop().filter(|entry| !entry.dn.is_empty()) else {
            let remedy = format!(
                "check the name, {BASE_KEY}, and {ATTRIBUTE_KEY}, which is sAMAccountName in Active Directory; the \
                 account in {READER_KEY} must be allowed to read people"
            );
            return Err(Cause::Absent.at("search", format_args!("no entry in {base} matches {filter}"), remedy));
        };
        trail.push(("search", format!("{filter} finds {}", entry.dn)));
        Ok(entry)
    }

    /// Returns the roles of the groups that the entry names, or that name the entry.
    async fn roles(&self, entry: &SearchEntry, name: &str, trail: &mut Trail) -> Result<BTreeSet<String>, Failure> {
        let named = values(entry, true);
        trail.push((MEMBER_OF, listed(&named)));
        let parts = self.settings.group_filter.split("{dn}").map(|part| part.replace("{name}", &ldap_escape(name)));
        let filter = parts.collect::<Vec<_>>().join(&ldap_escape(&entry.dn));
        let mut roles = BTreeSet::new();
        for pairs in self.settings.roles.chunks(GROUPS_AT_ONCE) {
            // The attribute `1.1` stands for none.
            let searches: Vec<_> =
                pairs.iter().map(|pair| self.search("group", &pair.group, Scope::Base, &filter, vec!["1.1"])).collect();
            for (pair, (found, result)) in pairs.iter().zip(try_join_all(searches).await?) {
                let unread = || format!("{} can't be read: {}", pair.group, shown(&result));
                let finding = if !found.is_empty() || named.iter().any(|dn| dn.eq_ignore_ascii_case(&pair.group)) {
                    roles.insert(pair.role.clone());
                    format!("{} gives {}", pair.group, pair.role)
                } else if result.rc == SUCCESS {
                    format!("not in {}", pair.group)
                } else if UNREADABLE.contains(&result.rc) {
                    format!("{}; check its DN in {GROUPS_KEY}", unread())
                } else {
                    return Err(Cause::Undecided.at("group", unread(), "look into the directory's log"));
                };
                trail.push(("group", finding));
            }
        }
        Ok(roles)
    }
}

/// Returns the values of `memberOf`, or those of the name. A server may call the name's attribute by an alias.
fn values(entry: &SearchEntry, of_groups: bool) -> Vec<&String> {
    let is_of_groups = |name: &str| name.split(';').next().is_some_and(|name| name.eq_ignore_ascii_case(MEMBER_OF));
    entry.attrs.iter().filter(|(name, _)| is_of_groups(name) == of_groups).flat_map(|(_, values)| values).collect()
}

/// Returns the entry's spelling of a name. Servers also match variants such as full-width letters. Those are refused,
/// because each would have wrong guesses of its own.
fn name_in(entry: &SearchEntry, typed: &str) -> Result<String, Failure> {
    let names = values(entry, false);
    let same = names.iter().filter(|name| folded(name) == folded(typed)).min_by_key(|name| name.as_str() != typed);
    same.map(|name| name.trim().to_owned()).ok_or_else(|| {
        let remedy = format!("type it like that; the account in {READER_KEY} must be allowed to read the name");
        Cause::Refused.at("name", format_args!("the entry shows these names: {}", listed(&names)), remedy)
    })
}

/// Waits for one step.
async fn within<T>(
    settings: &LdapSettings,
    url: &str,
    step: &'static str,
    work: impl Future<Output = Result<T, LdapError>>,
) -> Result<T, Failure> {
    let ms = settings.timeout_ms;
    let Ok(answer) = tokio::time::timeout(Duration::from_millis(ms), work).await else {
        let remedy = format!("check the server and the firewalls, or raise {TIMEOUT_KEY}");
        return Err(Cause::Outage.at(step, format_args!("{url} has not answered within {ms} ms"), remedy));
    };
    answer.map_err(|error| match error {
        LdapError::LdapResult { result } => {
            let remedy = format!("give the server a certificate, or use ldaps:// instead of {START_TLS_KEY}");
            Cause::Outage.at(step, format_args!("{url} refuses StartTLS: {}", shown(&result)), remedy)
        }
        LdapError::ResultRecv { .. } | LdapError::OpSend { .. } | LdapError::EndOfStream => no_ldap(url),
        error => Failure::of_connection(step, url, &error, no_ldap(url).remedy),
    })
}

fn no_ldap(url: &str) -> Failure {
    let remedy = format!("check that the server runs, and {URL_KEY}: ldap:// usually has port 389, and ldaps:// 636");
    Cause::Outage.at("connect", format_args!("{url} has closed the connection, or doesn't speak LDAP"), remedy)
}

fn with_enough_tls(step: &'static str, result: LdapResult) -> Result<LdapResult, Failure> {
    if NEEDS_TLS.contains(&result.rc) {
        return Err(Cause::Outage.at(step, shown(&result), format_args!("use ldaps://, or set {START_TLS_KEY}=true")));
    }
    Ok(result)
}

/// Returns a result without its empty parts.
fn shown(result: &LdapResult) -> String {
    result.to_string().replace(", dn: \"\"", "").replace(", text: \"\"", "")
}
