//! Looks up the users of a directory without their passwords, and stores what has changed.
//!
//! Clients keep a token for hours, and a connection keeps its subscriptions without showing one again. So all users are
//! reviewed at least twice in the life of a token. A directory that is being restored lacks people or groups for a while.
//! So a user who has just lost a role or has been refused gets a *recheck*, which is a review within seconds.

use std::collections::HashMap;
use std::net::Ipv4Addr;
use std::sync::Arc;
use std::time::Duration;

use parking_lot::Mutex;
use tokio::time::{Instant, sleep};

use super::{ask, outage, shared};
use crate::api::accounts::outsiders::{self, author, servers};
use crate::api::{App, current};
use crate::model::account::outsider::LDAP_PREFIX;
use crate::model::account::{ADMIN_USER, is_ldap_user};
use crate::net::work_queue::permit;
use crate::outside::directory::{Directory, folded};
use crate::outside::{Cause, Failure, records};

/// The longest time between two reviews of a user. A user who has lost a role gets rechecks for this long.
const REVIEW: Duration = Duration::from_mins(10);
/// The time between two rechecks, and between two reviews during an outage.
const RETRY: Duration = Duration::from_secs(10);

/// The users who get rechecks, and until when. A time in the past still gives one recheck.
pub(super) type Rechecks = Mutex<HashMap<Arc<str>, Instant>>;

/// Plans one recheck for a user who was refused, because the directory may give the missing role by now.
pub(in crate::api) fn note_refusal(app: &App, user: &Arc<str>) {
    if is_ldap_user(user) {
        shared(app).rechecks.lock().entry(user.clone()).or_insert_with(Instant::now);
    }
}

/// Reviews the users that are due. This never ends.
pub(crate) async fn run(app: Arc<App>) {
    let mut last: Option<(Instant, Arc<Directory>)> = None;
    loop {
        let interval = REVIEW.min(Duration::from_secs(app.auth.policy().tokens.ttl_s()) / 2);
        let begun = Instant::now();
        let rechecks = shared(&app).rechecks.lock().keys().cloned().collect();
        shared(&app).rechecks.lock().retain(|_, until| *until >= begun);
        if let Some(directory) = servers(&app).directory {
            let is_recent =
                last.as_ref().is_some_and(|(at, asked)| at.elapsed() < interval && Arc::ptr_eq(asked, &directory));
            if is_recent && outage(&app).is_none() {
                Box::pin(review(&app, &directory, rechecks)).await;
            } else {
                // Any name shows whether the directory works, also before the first login.
                drop(Box::pin(ask(&app, &directory, ADMIN_USER, None)).await);
                let all = app.registry.settings().users().into_iter().map(|(user, _)| user).collect();
                last = Box::pin(review(&app, &directory, all)).await.map(|()| (begun, directory));
            }
        }
        sleep(RETRY.min(interval / 2)).await;
    }
}

/// Returns `None` if the review could not be finished.
async fn review(app: &App, directory: &Directory, users: Vec<Arc<str>>) -> Option<()> {
    let settings = app.registry.settings();
    for user in users.into_iter().filter(|_| directory.settings.pattern.is_none()) {
        let Some(name) = user.strip_prefix(LDAP_PREFIX).filter(|_| settings.outsider(&user).is_some()) else {
            continue;
        };
        if outage(app).is_some() {
            return None;
        }
        let _turn = permit(shared(app).names.of(folded(name))).await.ok()?;
        let person = match ask(app, directory, name, None).await {
            Ok(person) => Some(person),
            Err(Failure { cause: Cause::Absent, .. }) => None,
            Err(_) => continue,
        };
        if person.is_none() {
            shared(app).memory.lock().forget(&user);
        }
        let update = |record| records::after_review(record, person.as_ref());
        let changing = || settings.outsider(&user).filter(|record| update(record.clone()) != *record);
        // A member that is behind might write back a record whose tokens have ended since.
        if changing().is_some() && !current::is_current(app).await {
            tracing::warn!("a change in the directory has no effect yet, for lack of a majority");
            return None;
        }
        let Some(before) = changing() else { continue };
        if !before.loses_nothing_in(&update(before.clone())) {
            shared(app).rechecks.lock().insert(user.clone(), Instant::now() + REVIEW);
        }
        let author = author("LDAP", Ipv4Addr::LOCALHOST.into());
        if let Err(error) = outsiders::store(app, &author, || user.to_string(), "", update).await {
            tracing::warn!(%error, "a change in the directory has no effect yet");
            return None;
        }
    }
    Some(())
}
