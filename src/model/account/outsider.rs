//! Defines what is stored about an *outsider*, a user whom a directory or an identity provider vouches for.
//!
//! An outsider has no password here, so a record takes the place of the password hash:
//!
//! ```text
//!  !outside SALT SUBJECT <tab> member <tab> ROLE <tab> ROLE ... [<tab> ENTRY]
//!  !outside SALT SUBJECT <tab> gone [<tab> ENTRY]
//! ```
//!
//! It is no bcrypt hash, so no password fits it in any release. The roles are those that groups have given. They change
//! with one write, and never mix with the roles that an admin has granted. Tokens are bound only to the [`credential`]
//! before the first tab, so they outlast a change of groups.
//!
//! The [`Entry`] is JSON, and longer than any role's name. Release 0.5.0 reads it as a role without permissions.

use std::collections::BTreeSet;

use serde::{Deserialize, Serialize};

use super::{PasswordHash, is_role_name};

pub(crate) const LDAP_PREFIX: &str = "LDAP_";
pub(crate) const OIDC_PREFIX: &str = "OIDC_";
const MARK: &str = "!outside ";
const MEMBER: &str = "member";
const GONE: &str = "gone";

/// The record of one outsider. None of its texts has a control character.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(crate) struct Outsider {
    /// Tells this user from an earlier one of the same name. It has no space.
    pub(crate) salt: String,
    /// Identifies the person at an identity provider. It is empty for a user of a directory.
    pub(crate) subject: String,
    /// The roles from groups. `None` if the person has left the directory, which also suspends all other roles.
    pub(crate) roles: Option<BTreeSet<String>>,
    /// `None` for a user of a provider, and for one that release 0.5.0 has stored.
    pub(crate) entry: Option<Entry>,
}

/// The entry of a directory to which a user's tokens belong.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct Entry {
    /// The SHA-256 digest of the entry's id.
    pub(crate) id: String,
    /// The roles that this entry had when it was last seen. No other entry can give its tokens more than these.
    pub(crate) roles: BTreeSet<String>,
}

impl Outsider {
    /// Reads a stored password hash. Returns `None` if it is a real one.
    pub(crate) fn read(stored: &str) -> Option<Self> {
        let mut parts = stored.strip_prefix(MARK)?.split('\t');
        let (salt, subject) = parts.next()?.split_once(' ')?;
        let is_member = parts.next()? == MEMBER;
        let (roles, rest): (Vec<_>, Vec<_>) = parts.partition(|part| is_role_name(part));
        Some(Self {
            salt: salt.to_owned(),
            subject: subject.to_owned(),
            roles: is_member.then(|| roles.into_iter().map(str::to_owned).collect()),
            entry: rest.first().and_then(|json| serde_json::from_str(json).ok()),
        })
    }

    pub(crate) fn stored(&self) -> PasswordHash {
        let head = format!("{MARK}{} {}", self.salt, self.subject);
        let mut parts = vec![head.as_str(), if self.roles.is_some() { MEMBER } else { GONE }];
        parts.extend(self.roles.iter().flatten().map(String::as_str));
        let entry = self.entry.as_ref().and_then(|entry| serde_json::to_string(entry).ok());
        parts.extend(entry.as_deref());
        PasswordHash(parts.join("\t"))
    }

    /// Whether a token of this record keeps all its rights under the `later` one.
    pub(crate) fn loses_nothing_in(&self, later: &Self) -> bool {
        let both = self.roles.as_ref().zip(later.roles.as_ref());
        self.salt == later.salt && both.is_some_and(|(before, after)| before.is_subset(after))
    }

    /// Returns the roles for a log.
    pub(crate) fn shown_roles(&self) -> String {
        let list = |roles: &BTreeSet<String>| format!("[{}]", Vec::from_iter(roles.iter().cloned()).join(" "));
        self.roles.as_ref().map_or_else(|| GONE.to_owned(), list)
    }
}

/// Returns the part of a stored password hash that tokens are bound to.
pub(crate) fn credential(stored: &str) -> &str {
    if stored.starts_with(MARK) { stored.split('\t').next().unwrap_or(stored) } else { stored }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn stored_records_keep_their_form_and_only_the_roles_are_outside_of_the_credential() {
        let entry = format!(r#"{{"id":"{}","roles":[]}}"#, "x".repeat(43));
        for (stored, roles) in [
            ("!outside s u\tmember", "[]"),
            ("!outside s u\tmember\tgone\t运维 a", "[gone 运维 a]"),
            ("!outside s u\tgone", "gone"),
            (&format!("!outside s u\tmember\ta\t{entry}"), "[a]"),
            (&format!("!outside s u\tgone\t{entry}"), "gone"),
        ] {
            let record = Outsider::read(stored).unwrap();
            assert_eq!(record.shown_roles(), roles);
            assert_eq!(record.stored().0, stored);
            assert_eq!(credential(stored), "!outside s u");
        }
        assert_eq!(Outsider::read("$2a$10$abc"), None);
    }
}
