//! Decides whose heartbeats may pause a timeout while the directory is down (`registry::unchecked`).
//!
//! A restart forgets the confirmed passwords. A client that sends its password is then refused at once, and one with a
//! token when it can't renew that. Neither is known to be wrong, so their instances must stay.

use super::{outage, users_named};
use crate::api::App;
use crate::api::accounts::outsiders::servers;
use crate::auth::access::{Names, WRITE};
use crate::auth::now_s;
use crate::model::ServiceKey;
use crate::model::account::is_ldap_user;
use crate::registry::unchecked::MAX_PAUSE_MS;

/// Who the sender of a refused heartbeat claims to be.
#[derive(Clone, Copy)]
pub(crate) enum Claim<'a> {
    /// The name that came with a password about which the directory has not decided.
    Name(&'a str),
    ExpiredToken(&'a str),
}

/// A service whose timeouts the sender of a heartbeat may pause.
pub(crate) struct Pausable(pub(in crate::api) ServiceKey);

impl Claim<'_> {
    /// Returns `None` if the sender couldn't change `service` even with the directory's consent.
    pub(crate) fn on(self, app: &App, service: ServiceKey) -> Option<Pausable> {
        let directory = servers(app).directory?;
        let settings = app.registry.settings();
        let may_write = |user: &str| is_ldap_user(user) && WRITE.check(settings, user, |_| Names::of(&service)).is_ok();
        let is_plausible = match self {
            // Only the directory knows which user has a principal name.
            Self::Name(name) if directory.principal(name).is_some() => true,
            Self::Name(name) => users_named(app, name).iter().any(|user| may_write(user)),
            Self::ExpiredToken(token) => {
                outage(app)?;
                let yesterday_s = now_s().saturating_sub(MAX_PAUSE_MS / 1_000);
                app.auth.read_token_at(settings, token, yesterday_s).is_ok_and(|(claims, _)| may_write(&claims.user))
            }
        };
        is_plausible.then_some(Pausable(service))
    }
}
