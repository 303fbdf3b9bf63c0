//! Defines what is stored about a *grantee*, a user of a directory to whom an admin has granted roles.
//!
//! Such roles are granted to a name, but are meant for a person. A directory gives the name of a leaver to a newcomer
//! without a word, and it gives new ids to everybody when it is rebuilt. Only the password tells these two apart.

use std::collections::BTreeSet;

use serde::{Deserialize, Serialize};

use super::PasswordHash;

/// A user has this record from their first login with a granted role on, and until they have none left.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct Grantee {
    /// The bcrypt hash of the SHA-256 digest of the latest password. No login is checked against it.
    pub(crate) hash: PasswordHash,
    /// The roles that were granted to an earlier person of this name. Each only counts once an admin grants it again.
    pub(crate) unconfirmed: BTreeSet<String>,
}
