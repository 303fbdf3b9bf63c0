//! Binds and searches on one connection to an LDAP server, and explains its failures.

use std::time::Duration;

use futures_util::FutureExt;
use ldap3::{
    Ldap, LdapConnAsync, LdapConnSettings, LdapError, LdapResult, Scope, SearchEntry, SearchOptions, SearchResult,
};
use tokio::task::JoinSet;

use super::Directory;
use super::entry::Entry;
use crate::os::task::erased;
use crate::outside::{Cause, Failure, Trail};
use crate::settings::Secret;
use crate::settings::outside::{LdapSettings, PASSWORD_KEY, READER_KEY, START_TLS_KEY, TIMEOUT_KEY, URL_KEY};

/// The filter that matches every entry.
pub(super) const ANY: &str = "(objectClass=*)";
/// A search for this attribute returns only DNs.
const NO_ATTRIBUTE: &str = "1.1";

// These are result codes of RFC 4511.
pub(super) const SUCCESS: u32 = 0;
pub(super) const TOO_MANY: u32 = 4;
pub(super) const NO_SUCH_OBJECT: u32 = 32;
/// The server wants TLS.
const NEEDS_TLS: [u32; 2] = [8, NEEDS_CONFIDENTIALITY];
const NEEDS_CONFIDENTIALITY: u32 = 13;
/// The server is busy or unavailable.
const AWAY: [u32; 2] = [51, 52];
/// The server is busy, shuts down or has a fault of its own.
const UNABLE: [u32; 6] = [1, 3, 11, 51, 52, 80];
/// An entry is elsewhere, missing, misspelled or forbidden.
pub(super) const UNREADABLE: [u32; 4] = [10, NO_SUCH_OBJECT, 34, 50];

/// An open connection.
pub(super) struct Link<'a> {
    pub(super) settings: &'a LdapSettings,
    url: &'a str,
    ldap: Ldap,
    /// Whether the previous question has met an outage. An answer that is too weak to begin one doesn't end it either.
    was_down: bool,
    /// Dropping this task closes the connection.
    _driver: JoinSet<()>,
}

impl<'a> Link<'a> {
    pub(super) async fn open(directory: &'a Directory, url: &'a str, trail: &mut Trail) -> Result<Self, Failure> {
        let settings = &directory.settings;
        let options = LdapConnSettings::new().set_config(directory.tls.clone()).set_starttls(settings.starts_tls);
        let (connection, ldap) = within(settings, url, "connect", LdapConnAsync::with_settings(options, url)).await?;
        let mut driver = JoinSet::new();
        driver.spawn(erased(connection.drive().map(drop)));
        let has_tls = settings.starts_tls || url.starts_with("ldaps:");
        trail.push(("connect", format!("{url}, {}", if has_tls { "with a valid certificate" } else { "without TLS" })));
        Ok(Self { settings, url, ldap, was_down: directory.is_down(), _driver: driver })
    }

    async fn bind(&self, step: &'static str, dn: &str, password: &str) -> Result<LdapResult, Failure> {
        let mut result = within(self.settings, self.url, step, self.ldap.clone().simple_bind(dn, password)).await?;
        result.text = result.text.replace(password, "***");
        with_enough_tls(step, result)
    }

    pub(super) async fn bind_reader(&self, trail: &mut Trail) -> Result<(), Failure> {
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

    pub(super) async fn bind_person(&self, dn: &str, password: &str, trail: &mut Trail) -> Result<(), Failure> {
        let result = self.bind("password", dn, password).await?;
        let reason = format!("{dn} is refused: {}", shown(&result));
        if UNABLE.contains(&result.rc) {
            let cause = if self.was_down && AWAY.contains(&result.rc) { Cause::Outage } else { Cause::Undecided };
            return Err(cause.at("password", reason, "look into the directory's log"));
        } else if result.rc != SUCCESS {
            return Err(Cause::Refused.at("password", reason, "check the password, and whether the account is locked"));
        }
        trail.push(("password", "it is right".to_owned()));
        Ok(())
    }

    /// Finds out without any account whether the server works. A hanging one still accepts connections, so it takes an
    /// answer to show that. A refusal is one too, because many servers refuse every anonymous request.
    pub(super) async fn probe(&self) -> Result<(), Failure> {
        let mut ldap = self.ldap.clone();
        let search = ldap.search("", Scope::Base, ANY, vec![NO_ATTRIBUTE]);
        let SearchResult(_, result) = within(self.settings, self.url, "search", search).await?;
        if AWAY.contains(&result.rc) {
            let reason = format!("{} answers: {}", self.url, shown(&result));
            return Err(Cause::Outage.at("search", reason, "look into the directory's log"));
        } else if self.was_down && result.rc == NEEDS_CONFIDENTIALITY {
            // Logins fail for lack of TLS too, so the outage goes on. With their step, it isn't logged as a new one.
            with_enough_tls("password", result)?;
        }
        Ok(())
    }

    /// Returns up to two entries that match.
    pub(super) async fn search(
        &self,
        step: &'static str,
        base: &str,
        scope: Scope,
        filter: &str,
        attributes: Vec<&str>,
    ) -> Result<(Vec<Entry>, LdapResult), Failure> {
        let mut ldap = self.ldap.clone();
        let search =
            ldap.with_search_options(SearchOptions::new().sizelimit(2)).search(base, scope, filter, attributes);
        let SearchResult(entries, result) = within(self.settings, self.url, step, search).await?;
        Ok((entries.into_iter().map(SearchEntry::construct).map(Entry::from).collect(), with_enough_tls(step, result)?))
    }

    /// Like [`search`](Self::search), but the entries have only their DNs.
    pub(super) async fn locate(
        &self,
        step: &'static str,
        base: &str,
        scope: Scope,
        filter: &str,
    ) -> Result<(Vec<Entry>, LdapResult), Failure> {
        self.search(step, base, scope, filter, vec![NO_ATTRIBUTE]).await
    }

    pub(super) async fn close(self) {
        drop(within(self.settings, self.url, "unbind", self.ldap.clone().unbind()).await);
    }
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
        let remedy = format!("{}; then check the firewalls, or raise {TIMEOUT_KEY}", no_ldap(url).remedy);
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

pub(super) fn no_ldap(url: &str) -> Failure {
    let remedy = format!("check that the server runs, and {URL_KEY}: port 636 needs ldaps://, and port 389 ldap://");
    Cause::Outage.at("connect", format_args!("{url} has closed the connection, or doesn't speak LDAP"), remedy)
}

fn with_enough_tls(step: &'static str, result: LdapResult) -> Result<LdapResult, Failure> {
    if NEEDS_TLS.contains(&result.rc) {
        return Err(Cause::Outage.at(step, shown(&result), format_args!("use ldaps://, or set {START_TLS_KEY}=true")));
    }
    Ok(result)
}

/// Returns a result without its empty parts.
pub(super) fn shown(result: &LdapResult) -> String {
    result.to_string().replace(", dn: \"\"", "").replace(", text: \"\"", "")
}
