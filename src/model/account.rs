//! Defines the commands that change user accounts, roles and permissions (`spec/auth.md` 4 and 6).

pub(crate) mod grantee;
pub(crate) mod outsider;

use std::fmt;
use std::sync::Arc;

use serde::{Deserialize, Serialize};

/// Name of the file in the data folder that contains the key for signing login tokens, if the node has generated one.
pub(crate) const KEY_FILE: &str = "token.key";

/// Name of the role whose holders may do everything.
pub(crate) const ADMIN_ROLE: &str = "ROLE_ADMIN";
/// Name of the administrator account that is created at the very first start.
pub(crate) const ADMIN_USER: &str = "nacos";
/// The password that this account has in every new Nacos up to 2.3. Attackers try it first.
pub(crate) const DEFAULT_PASSWORD: &str = "nacos";

/// Whether this is a name that Nacos gives to a person of a directory.
pub(crate) fn is_ldap_user(user: &str) -> bool {
    user.starts_with(outsider::LDAP_PREFIX)
}

/// The maximum length of the name of a local user or of a role, in characters.
pub(crate) const MAX_NAME_CHARS: usize = 50;

/// Whether a text is not blank, not too long, and without a control character.
pub(crate) fn is_usable(text: &str, max_chars: usize) -> bool {
    !text.trim().is_empty() && text.chars().count() <= max_chars && !text.contains(char::is_control)
}

pub(crate) fn is_role_name(text: &str) -> bool {
    is_usable(text, MAX_NAME_CHARS)
}

/// A bcrypt hash of a password. Its `Debug` output hides the hash, so that logging a command can't reveal it.
#[derive(Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct PasswordHash(pub String);

impl fmt::Debug for PasswordHash {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("PasswordHash(..)")
    }
}

/// A change of users, roles or permissions.
///
/// Some rules depend on existing accounts, for example that the name of a new user must not be taken. The module
/// `commit` checks these rules when it carries out the change.
#[derive(Debug, Clone, Serialize, Deserialize)]
pub enum AccountChange {
    /// Creates a user with the admin role, unless a user already has that role.
    FirstAdmin {
        /// Name of the new administrator.
        user: Arc<str>,
        /// Hash of the new administrator's password.
        hash: PasswordHash,
    },
    /// Creates a user. The change fails if the name is taken.
    AddUser {
        /// Name of the new user.
        user: Arc<str>,
        /// Hash of the new user's password.
        hash: PasswordHash,
    },
    /// Changes the password of an existing user.
    SetPassword {
        /// Name of the user.
        user: Arc<str>,
        /// Hash of the new password.
        hash: PasswordHash,
    },
    /// Deletes a user and takes away the user's roles. A local admin can't be deleted. Deleting an unknown user
    /// changes nothing and is not an error.
    DeleteUser {
        /// Name of the user to delete.
        user: Arc<str>,
    },
    /// Gives a role to an existing user, or confirms it for a [grantee]. The admin role can only be confirmed.
    Grant {
        /// Name of the role.
        role: Arc<str>,
        /// Name of the user who gets the role.
        user: Arc<str>,
    },
    /// Takes a role away from one user or from all users. When nobody has the role any more, its permissions are
    /// deleted too. The admin role can only be taken from a user of a directory or an identity provider.
    Revoke {
        /// Name of the role.
        role: Arc<str>,
        /// Name of the user who loses the role, or `None` to take it away from all users.
        user: Option<Arc<str>>,
    },
    /// Gives a permission to a role. At least one user must have the role.
    Permit {
        /// Name of the role.
        role: Arc<str>,
        /// Pattern of the resources that the permission is for, such as `dev:*:*`.
        resource: Arc<str>,
        /// What the permission allows: `r` (read), `w` (write) or `rw`.
        action: Arc<str>,
    },
    /// Takes a permission away from a role. It is not an error if the role doesn't have it.
    Forbid {
        /// Name of the role.
        role: Arc<str>,
        /// Pattern of the resources that the permission is for, such as `dev:*:*`.
        resource: Arc<str>,
        /// What the permission allows: `r` (read), `w` (write) or `rw`.
        action: Arc<str>,
    },
    /// Stores what a login through a directory has shown about a [grantee].
    NoteGrantee {
        /// Name of the user.
        user: Arc<str>,
        /// The user's record as an [outsider].
        record: PasswordHash,
        /// The new hash of the grantee.
        hash: PasswordHash,
        /// Whether this is another person than before, so that all granted roles become unconfirmed.
        is_newcomer: bool,
    },
}
