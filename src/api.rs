//! Decides about every request and carries it out, whichever protocol has brought it.
//!
//! ```text
//!  http or grpc: decode -> admit (does the node serve? who? allowed?) -> use case -> http or grpc: encode
//! ```
//!
//! A *use case* is one thing that a caller can ask for, such as a registration. Each is one function in `instances`,
//! `services`, `subscriptions`, `watches`, `configurations`, `namespaces`, `accounts`, `members` or `journal`. It takes an
//! [`Admitted`], which only `admit` can make. A use case that changes something returns a command, and `change` carries it
//! out; a transport never makes or opens one. Conditions on the state, such as "only if the service is empty", are part of
//! the command. On a member, `age` refuses a change that has waited through a pause, and `unrepeated` waits for the peers.
//!
//! `answered` counts and logs every request after its answer. `incidents`, `misses` and `notifications` are tasks that work with the
//! journal.
//!
//! This module imports neither `http` nor `grpc`.

pub(crate) mod accounts;
pub(crate) mod admit;
pub(crate) mod age;
pub(crate) mod answered;
pub mod app;
pub(crate) mod backups;
pub(crate) mod clients;
pub(crate) mod configurations;
pub(crate) mod current;
pub(crate) mod fitness;
pub(crate) mod incidents;
#[doc(hidden)]
pub mod instances;
pub(crate) mod journal;
pub mod live;
pub(crate) mod members;
pub(crate) mod misses;
pub(crate) mod names;
pub(crate) mod namespaces;
pub(crate) mod notifications;
pub mod records;
pub(crate) mod room;
pub(crate) mod selection;
pub(crate) mod services;
pub(crate) mod settled;
pub(crate) mod state;
pub(crate) mod subscriptions;
pub(crate) mod survey;
pub mod traffic;
mod unrepeated;
pub(crate) mod watches;

pub use admit::Admitted;
pub(crate) use admit::admit;
pub use app::{Actuator, App, Collect, SwitchLookup};

use crate::error::Result;
use crate::model::command::{Command, Outcome};
use crate::model::fact::Stamp;

/// Carries out the command of a request. `stamp` is given if the request got its time earlier or on another node.
pub(crate) async fn change(app: &App, admitted: &Admitted, command: Command, stamp: Option<Stamp>) -> Result<Outcome> {
    configurations::preload::check_change(app, admitted, &command)?;
    names::check(app, &command)?;
    room::check_growth(app, &command)?;
    // A heartbeat that heals its instance undoes nothing, however old it is.
    if !command.is_observed() {
        age::check(app, admitted).await?;
    }
    let mut changed = unrepeated::of(app, &command);
    let outcome = match &app.consensus {
        Some(group) if group.is_agreed(&command) => {
            age::until_old(app, admitted, Box::pin(group.run_by(command, admitted.author(app)))).await?
        }
        Some(_) | None => app.run_by(command, stamp, admitted.author(app)).await?,
    };
    if let Outcome::Updated(keys) = &outcome {
        changed.extend_from_slice(keys);
    }
    unrepeated::spread(app, changed, stamp).await.map(|()| outcome)
}

/// Queues a command about ephemeral instances at once, and returns a future for its outcome. Commands take effect in
/// the order of these calls.
pub(crate) fn enqueue(
    app: &App,
    admitted: &Admitted,
    command: Command,
    stamp: Stamp,
) -> Result<impl Future<Output = Result<Outcome>> + Send + use<>> {
    names::check(app, &command)?;
    room::check_growth(app, &command)?;
    app.commit.enqueue_by(command, stamp, admitted.author(app))
}
