//! Asks an LDAP server about a person.
//!
//! ```text
//!  connect -> bind as the reader -> search for the name -> ask each group that gives a role -> bind as the person
//! ```
//!
//! Each question has a connection of its own, so no bind outlives it. With a pattern instead of a reader, the person binds
//! first and reads their own entry. Referrals are never followed, because they would take a password to another server.
//!
//! The name and the roles always come from the entry whose DN has been bound with the password. A bind by a *principal
//! name*, such as `ann@example.org`, doesn't tell which entry it has checked. So it only opens the directory for the search.

mod entry;
mod groups;
mod link;

use std::panic::AssertUnwindSafe;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, AtomicUsize, Ordering};

use futures_util::FutureExt;
use ldap3::{Scope, dn_escape, ldap_escape};
use tokio_rustls::rustls::ClientConfig;

use super::{Cause, Failure, Person, Trail, listed};
use crate::error::Result;
use crate::outbound::tls;
use crate::settings::outside::{
    ATTRIBUTE_KEY, BASE_KEY, FILTER_KEY, LdapSettings, OutsideSettings, PATTERN_KEY, READER_KEY,
};
use entry::{Entry, PRINCIPAL_NAME, SHORT_NAME};
use link::{Link, SUCCESS, TOO_MANY, UNREADABLE, no_ldap, shown};

const MAX_NAME_BYTES: usize = 200;
const MAX_PASSWORD_BYTES: usize = 2_048;

/// The servers of one directory.
pub(crate) struct Directory {
    pub(crate) settings: LdapSettings,
    tls: Arc<ClientConfig>,
    /// The index of the server that has answered last. It is asked first.
    preferred: AtomicUsize,
    /// Whether a question has met an outage of all servers, and no later one has been answered.
    is_down: AtomicBool,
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
        Ok(Some(Self { settings, tls: Arc::new(tls), preferred: AtomicUsize::new(0), is_down: AtomicBool::new(false) }))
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
        // Only a question that begins during an outage can end it. The answer to an earlier one is no news.
        let was_down = self.is_down();
        let mut outage: Option<Failure> = None;
        for (index, url) in urls.iter().enumerate().cycle().skip(first).take(urls.len()) {
            trail.extend(outage.take().map(|failure| ("next server", format!("after this failure at {failure}"))));
            // The library panics at a malformed answer.
            let answer = AssertUnwindSafe(self.ask_server(url, &name, password, trail)).catch_unwind().await;
            match answer.unwrap_or_else(|_| Err(no_ldap(url))) {
                Err(failure) if failure.cause == Cause::Outage => outage = Some(failure),
                answer => {
                    self.preferred.store(index, Ordering::Relaxed);
                    self.is_down.fetch_and(!was_down, Ordering::Relaxed);
                    return answer;
                }
            }
        }
        self.is_down.store(true, Ordering::Relaxed);
        Err(outage.unwrap_or_else(|| no_ldap("the directory")))
    }

    pub(crate) fn is_down(&self) -> bool {
        self.is_down.load(Ordering::Relaxed)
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
        let principal = self.principal(name);
        let own_dn = self.dn_pattern().map(|pattern| pattern.replace("{0}", &dn_escape(name)));
        let own_account = own_dn.as_ref().or(principal.as_ref()).filter(|_| settings.pattern.is_some());
        match (own_account, password) {
            (Some(account), Some(password)) => link.bind_person(account, password, trail).await?,
            (Some(_), None) => {
                link.probe().await?;
                let reason = format!("with {PATTERN_KEY}, only the person's password opens the directory");
                return Err(Cause::Undecided.at("password", reason, "give it with --stdin"));
            }
            (None, _) => link.bind_reader(trail).await?,
        }
        let name = match &principal {
            Some(principal) => self.name_behind(&link, principal, name).await?,
            None => name.to_owned(),
        };
        let entry = self.find(&link, &name, own_dn.as_deref(), trail).await?;
        let Some(name) = entry.spelling(self.attribute(), &name).map(str::trim) else {
            let reason = format!("the entry shows these names: {}", listed(entry.names(self.attribute())));
            let remedy = format!("type it like that; {} must be allowed to read the name", self.searcher());
            return Err(Cause::Refused.at("name", reason, remedy));
        };
        if entry.is_disabled() {
            return Err(Cause::Absent.at("account", "it is disabled", "enable it in the directory"));
        }
        let roles = groups::roles(&link, &entry, name, trail).await?;
        if let (None, Some(password)) = (own_dn, password) {
            // A server that has answered so far works. It may be slow for this person, or delay wrong passwords.
            link.bind_person(&entry.dn, password, trail).await.map_err(|failure| match failure.cause {
                Cause::Outage => Failure { cause: Cause::Undecided, ..failure },
                _ => failure,
            })?;
        }
        link.close().await;
        Ok(Person { name: self.spelled(name), subject: entry.id(), roles })
    }

    /// Returns the principal name that a typed name stands for in Active Directory, if any.
    pub(crate) fn principal(&self, name: &str) -> Option<String> {
        match &self.settings.pattern {
            Some(pattern) => self.dn_pattern().is_none().then(|| pattern.replace("{0}", name)),
            None => (name.contains('@') && self.attribute().eq_ignore_ascii_case(SHORT_NAME)).then(|| name.to_owned()),
        }
    }

    fn dn_pattern(&self) -> Option<&str> {
        self.settings.pattern.as_deref().filter(|pattern| pattern.contains('='))
    }

    /// Returns the attribute with the name that people log in with.
    fn attribute(&self) -> &str {
        let in_pattern = self.dn_pattern().and_then(|pattern| pattern.split_once("={0},"));
        in_pattern.map_or(&self.settings.attribute, |(attribute, _)| attribute)
    }

    /// Returns who runs the searches, for a message that advises to give them read access.
    fn searcher(&self) -> String {
        match (&self.settings.pattern, &self.settings.password) {
            (Some(_), _) => "the person".to_owned(),
            (None, Some(_)) => format!("the account in {READER_KEY}"),
            (None, None) => format!("an anonymous client (or an account that you name in {READER_KEY})"),
        }
    }

    /// Returns the name of the entry that has this principal name, or the `typed` name if no entry has it.
    async fn name_behind(&self, link: &Link<'_>, principal: &str, typed: &str) -> Result<String, Failure> {
        let attribute = self.attribute();
        let filter = format!("({PRINCIPAL_NAME}={})", ldap_escape(principal));
        let wanted = vec![attribute, PRINCIPAL_NAME];
        let (entries, _) = link.search("search", &self.settings.base, Scope::Subtree, &filter, wanted).await?;
        let entry = entries.iter().find(|entry| entry.spelling(PRINCIPAL_NAME, principal).is_some());
        let name =
            entry.and_then(|entry| entry.spelling(attribute, typed).or(entry.names(attribute).into_iter().min()));
        Ok(name.unwrap_or(typed).to_owned())
    }

    /// Returns the only entry with this name, or the one with the DN that a pattern gives.
    async fn find(&self, link: &Link<'_>, name: &str, dn: Option<&str>, trail: &mut Trail) -> Result<Entry, Failure> {
        let settings = &self.settings;
        let (base, scope) = dn.map_or((&*settings.base, Scope::Subtree), |dn| (dn, Scope::Base));
        let attribute = self.attribute();
        let mut filter = format!("({attribute}={})", ldap_escape(name));
        if let Some(further) = &settings.user_filter {
            filter = format!("(&{filter}{further})");
        }
        let mut wanted: Vec<&str> = entry::details().filter(|other| !other.eq_ignore_ascii_case(attribute)).collect();
        wanted.push(attribute);
        let (mut entries, result) = link.search("search", base, scope, &filter, wanted).await?;
        let is_hidden = entries.is_empty() && (result.rc == SUCCESS || UNREADABLE.contains(&result.rc));
        let rights = format!("{} must be allowed to read the person's own entry", self.searcher());
        if entries.len() > 1 || result.rc == TOO_MANY {
            return Err(ambiguous(&filter, &entries));
        } else if dn.is_some() && is_hidden && settings.user_filter.is_none() {
            trail.push(("search", format!("{base} can't be read, so only this DN is known")));
            return Ok(Entry::unread(base, attribute, name));
        } else if result.rc != SUCCESS {
            let reason = format!("{base} can't be read: {}", shown(&result));
            return Err(Cause::Outage.at("search", reason, format_args!("check {BASE_KEY}; {rights}")));
        }
        let Some(entry) = entries.pop().filter(|entry| !entry.dn.is_empty()) else {
            let cause = if self.is_being_restored(link).await? { Cause::Outage } else { Cause::Absent };
            let remedy = format!(
                "check the name, {BASE_KEY}, and {ATTRIBUTE_KEY}, which is {SHORT_NAME} in Active Directory; {rights}"
            );
            return Err(cause.at("search", format_args!("no entry in {base} matches {filter}"), remedy));
        };
        trail.push(("search", format!("{filter} finds {}", entry.dn)));
        Ok(entry)
    }

    /// Whether the directory has come back from an outage without any person. It is then probably being restored, so a
    /// missing person must not count as a leaver.
    async fn is_being_restored(&self, link: &Link<'_>) -> Result<bool, Failure> {
        if !self.is_down.load(Ordering::Relaxed) {
            return Ok(false);
        }
        let anybody = format!("({}=*)", self.attribute());
        let (people, result) = link.locate("search", &self.settings.base, Scope::Subtree, &anybody).await?;
        Ok(people.is_empty() && result.rc == SUCCESS)
    }
}

fn ambiguous(filter: &str, entries: &[Entry]) -> Failure {
    let reason = format!("several entries match {filter}: {}", listed(entries.iter().map(|entry| &entry.dn)));
    let remedy = match entries.iter().find_map(|entry| entry.dn.split_once(",cn=compat,")) {
        Some((_, root)) => format!("FreeIPA repeats its people below cn=compat, so set {BASE_KEY}=cn=accounts,{root}"),
        None => format!("narrow {BASE_KEY} or {FILTER_KEY}, or name a unique attribute in {ATTRIBUTE_KEY}"),
    };
    Cause::Refused.at("search", reason, remedy)
}
