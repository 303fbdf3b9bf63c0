//! Recognizes the filler password of the users that Nacos creates for logins through LDAP.
//!
//! Nacos stores each person of a directory as the user `LDAP_NAME`, to hold their roles, and gives that user the
//! password `nacos` (alibaba/nacos#11182). Such users can arrive by a migration, a backup or a peer. So their hashes stay
//! as they are, and the filler is refused wherever it is used: in a login, as a new password, and behind a token.

use std::collections::HashMap;

use parking_lot::Mutex;

use super::password;
use crate::error::{Error, Result};
use crate::model::account::{DEFAULT_PASSWORD, is_ldap_user};

/// Whether `password` is only a filler for this user.
pub(crate) fn is_filler(user: &str, password: &str) -> bool {
    is_ldap_user(user) && password::is_default(password)
}

/// Refuses the filler as a new password, because its user could not log in with it.
pub(crate) fn check_new_password(user: &str, password: &str) -> Result<()> {
    if is_filler(user, password) {
        return Err(Error::Input(
            "Nacos gives this password to all LDAP users, so it opens nothing; choose another".into(),
        ));
    }
    Ok(())
}

/// Remembers for the latest password hash of each LDAP user whether it is that of the filler.
#[derive(Default)]
pub(super) struct Fillers(Mutex<HashMap<String, (String, bool)>>);

impl Fillers {
    /// Whether `hash` is that of the filler of `user`. The first answer for a hash takes about 50 ms, so only ask on
    /// behalf of a token whose signature is valid.
    pub(super) fn has(&self, user: &str, hash: &str) -> bool {
        if !is_ldap_user(user) {
            return false;
        }
        let mut known = self.0.lock();
        if let Some((_, is_filler)) = known.get(user).filter(|(checked, _)| checked == hash) {
            return *is_filler;
        }
        let is_filler = password::fits(DEFAULT_PASSWORD, hash);
        known.insert(user.to_owned(), (hash.to_owned(), is_filler));
        is_filler
    }
}
