//! Logs people in to the console through an identity provider.

use std::collections::VecDeque;
use std::net::IpAddr;
use std::sync::Arc;
use std::time::Duration;

use parking_lot::Mutex;

use super::outsiders::{self, author, servers};
use super::{Proof, note_login};
use crate::api::App;
use crate::error::{Error, Result};
use crate::model::account::outsider::Outsider;
use crate::net::work_queue::WorkQueue;
use crate::outside::flow::Flow;
use crate::outside::provider::{Callback, Provider};
use crate::outside::{Cause, Failure, Trail, WARNING, user_names};

const THREADS: usize = 4;
const MAX_WAITING: usize = 64;
/// A browser waits this long for its turn and for the provider.
const MAX_WAIT: Duration = Duration::from_secs(30);
/// This many finished flows are remembered. Beyond that, and at another member, it is the provider that refuses a code.
const MAX_FINISHED: usize = 1_000;

pub(super) struct Shared {
    calls: WorkQueue,
    /// The states of the latest flows that have succeeded.
    finished: Mutex<VecDeque<String>>,
}

impl Default for Shared {
    fn default() -> Self {
        Self {
            calls: WorkQueue::new(THREADS, MAX_WAITING, "too many logins at once, try again later"),
            finished: Mutex::default(),
        }
    }
}

pub(crate) fn configured(app: &App) -> Result<Arc<Provider>> {
    servers(app).provider.ok_or_else(|| Error::Input("this node has no logins through OpenID Connect".into()))
}

/// Returns the address at which the browser logs in.
pub(crate) async fn begin(app: &App, flow: Flow, address: IpAddr) -> Result<String> {
    call(app, address, move |provider, trail| provider.login_url(&flow, trail)).await.map(|(url, _)| url)
}

/// Finds out who has logged in, and stores that user.
pub(crate) async fn finish(app: &App, flow: Flow, callback: Callback, address: IpAddr) -> Result<Proof> {
    let state = flow.state();
    let (person, trail) = call(app, address, move |provider, trail| provider.finish(&flow, &callback, trail)).await?;
    use_up(app, state)?;
    let choose = || user_names::of_provider(app.registry.settings(), &person);
    let update = |record| Outsider { roles: Some(person.roles.clone()), ..record };
    let login = outsiders::store(app, &author("OIDC", address), choose, &person.subject, update).await?;
    if let Some((step, result)) = trail.last().filter(|_| person.roles.is_empty()) {
        tracing::info!(user = &*login.user, step, result, "the provider gives this user no role");
    }
    for (_, warning) in trail.iter().filter(|(step, _)| *step == WARNING) {
        tracing::warn!(user = &*login.user, "{warning}");
    }
    note_login(app, &login.user, address);
    Ok(Proof::of(app, login))
}

fn use_up(app: &App, state: String) -> Result<()> {
    let mut finished = app.outsiders.of_provider.finished.lock();
    if finished.contains(&state) {
        return Err(Error::Denied("code: it has been used before; log in again".into()));
    }
    finished.truncate(MAX_FINISHED - 1);
    finished.push_front(state);
    Ok(())
}

async fn call<T: Send + 'static>(
    app: &App,
    address: IpAddr,
    work: impl FnOnce(&Provider, &mut Trail) -> Result<T, Failure> + Send + 'static,
) -> Result<(T, Trail)> {
    let provider = configured(app)?;
    let answer = app.outsiders.of_provider.calls.run(address, move || {
        let mut trail = Trail::new();
        work(&provider, &mut trail).map(|result| (result, trail))
    });
    let late = |_| Error::Unavailable("the identity provider doesn't answer in time".into());
    tokio::time::timeout(MAX_WAIT, answer).await.map_err(late)??.map_err(|failure| match failure.cause {
        Cause::Outage | Cause::Undecided => Error::Unavailable(failure.to_string()),
        Cause::Absent | Cause::Refused => Error::Denied(failure.to_string()),
    })
}
