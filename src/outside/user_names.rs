//! Chooses the stored user for a person from outside. It is never a local user.

use super::Person;
use super::directory::folded;
use crate::model::account::MAX_NAME_CHARS;
use crate::model::account::outsider::{LDAP_PREFIX, OIDC_PREFIX};
use crate::registry::Settings;

/// A name that is taken or too long ends with this many characters of the subject.
const SUFFIX_CHARS: usize = 8;

/// Returns the user with the name in the person's entry. Nacos has stored names as they were `typed`, so a user with that
/// spelling of the same name wins if an admin has given it roles.
pub(crate) fn of_directory(settings: &Settings, typed: &str, person: &Person) -> String {
    let as_typed = format!("{LDAP_PREFIX}{typed}");
    let is_own = folded(typed) == folded(&person.name) && !settings.granted_to(&as_typed).is_empty();
    if is_own { as_typed } else { format!("{LDAP_PREFIX}{}", person.name) }
}

/// Returns the user with the person's subject, or a free name. People may choose their names at a provider, so a name
/// never leads to an existing user.
pub(crate) fn of_provider(settings: &Settings, person: &Person) -> String {
    let is_own = |user: &str| settings.outsider(user).is_some_and(|record| record.subject == person.subject);
    if let Some((user, _)) = settings.users().iter().find(|(user, _)| is_own(user)) {
        return user.to_string();
    }
    let wanted = format!("{OIDC_PREFIX}{}", person.name);
    let start: String = wanted.chars().take(MAX_NAME_CHARS - SUFFIX_CHARS - 4).collect();
    let suffix: String = person.subject.chars().take(SUFFIX_CHARS).collect();
    let others = (2_u64..).map(|number| format!("{start}-{suffix}{number}"));
    let first = Some(wanted).filter(|name| name.chars().count() <= MAX_NAME_CHARS);
    let mut names = first.into_iter().chain([format!("{start}-{suffix}")]).chain(others);
    names.find(|name| settings.user(name).is_none() && settings.granted_to(name).is_empty()).unwrap_or_default()
}
