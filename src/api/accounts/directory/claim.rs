//! Decides whose heartbeats may pause a timeout while the directory is down (`registry::unchecked`).
//!
//! A restart forgets the confirmed passwords. A client that sends its password is then refused at once, and one with a
//! token when it can't renew that. Neither is known to be wrong, so their instances must stay.
//! A password that the directory refuses pauses nothing, however long the refusal takes.

use std::net::IpAddr;
use std::sync::Arc;
use std::time::Duration;

use tokio::time::timeout;

use super::{guess_of, outage, shared, users_named};
use crate::api::App;
use crate::api::accounts::outsiders::servers;
use crate::api::accounts::{Checked, Purpose, log_in};
use crate::api::instances::beats::Pause;
use crate::auth::access::{Names, WRITE};
use crate::auth::now_s;
use crate::auth::password::Attempt;
use crate::error::Result;
use crate::model::ServiceKey;
use crate::model::account::is_ldap_user;
use crate::net::work_queue::stopping;
use crate::os::task::erased;
use crate::registry::unchecked::MAX_PAUSE_MS;

/// After this time, a heartbeat counts as pending. Its client may hang up before a silent directory has timed out.
const BEAT_PATIENCE: Duration = Duration::from_millis(1_200);

/// Checks the password that has come with a request. `pause` is called if the check is slow or has no result, and
/// returns a pause if the request is a heartbeat.
pub(crate) async fn check_password(
    app: &Arc<App>,
    attempt: Attempt,
    address: IpAddr,
    pause: impl FnOnce(Claim<'_>) -> Option<Pause>,
) -> Result<Checked> {
    let attempt = Arc::new(attempt);
    let mut check = Box::pin({
        let app = app.clone();
        let attempt = attempt.clone();
        async move { log_in(&app, &attempt, address, Purpose::Request).await }
    });
    let early = match timeout(BEAT_PATIENCE, &mut check).await {
        Ok(Ok(checked)) => return Ok(checked),
        Ok(Err(error)) => Some(error),
        Err(_) => None,
    };
    // Heartbeats may come faster than refusals, and one of them would then always be pending. But a refusal may
    // have been the first sign of an outage, so it doesn't count during one.
    let was_refused = shared(app).memory.lock().was_refused(&guess_of(app, &attempt), app.clock.now_ms());
    let pause = if was_refused && outage(app).is_none() { None } else { pause(Claim::Name(&attempt.user)) };
    match (early, pause) {
        (Some(error), pause) => {
            pause.into_iter().for_each(Pause::keep);
            Err(error)
        }
        (None, None) => check.await,
        // The pause waits for the result in a task of its own, because the client may hang up.
        (None, Some(pause)) => {
            let settle = async move {
                let checked = check.await;
                if !matches!(checked, Ok(Checked::Wrong | Checked::Wait(_))) {
                    pause.keep();
                }
                checked
            };
            tokio::spawn(erased(settle)).await.map_err(|_| stopping())?
        }
    }
}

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
