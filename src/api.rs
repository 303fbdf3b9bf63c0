//! Decides about every request and carries it out, whichever protocol has brought it.
//!
//! ```text
//!  transport: decode -> admit (does the node serve? who? allowed?) -> use case -> transport: encode
//! ```
//!
//! A *use case* is one thing that a caller can ask for, such as a registration. Each is one function in `instances`,
//! `services`, `maintenances`, `subscriptions`, `watches`, `configurations`, `values`, `namespaces`, `accounts`,
//! `members`, `journal` or `dns`. It takes an [`Admitted`], which only `admit` can make. A use case is whole: it checks,
//! makes a command, carries it out with the private function `change`, and returns plain values. So no transport ever has
//! a command.
//! Whatever it has read of the agreed data goes into the `guard` of that command.
//!
//! Every change passes the list in `checks`. On a member, `forwarding` decides which node handles a request, and
//! `unrepeated` waits for the peers.
//!
//! `answered` counts and logs every request after its answer. `incidents` and `misses` have the requests about
//! alarms. `kit` has the use cases of the test that has started a node.
//!
//! This module imports none of the transports, which are `http`, `grpc` and `dns`.

pub(crate) mod accounts;
pub(crate) mod admit;
pub(crate) mod age;
mod alarms;
pub(crate) mod answered;
pub(crate) mod app;
pub(crate) mod backups;
pub(crate) mod balance;
mod checks;
pub(crate) mod clients;
pub(crate) mod configurations;
pub(crate) mod current;
pub(crate) mod dns;
pub(crate) mod empty;
pub(crate) mod fitness;
pub(crate) mod former;
pub(crate) mod forwarding;
mod guard;
mod health_checks;
pub(crate) mod incidents;
pub(crate) mod instances;
pub(crate) mod inventory;
pub(crate) mod journal;
pub(crate) mod kit;
pub(crate) mod live;
pub(crate) mod maintenances;
pub(crate) mod members;
pub(crate) mod misses;
pub(crate) mod namespaces;
pub(crate) mod records;
pub(crate) mod room;
pub(crate) mod selection;
pub(crate) mod services;
pub(crate) mod settled;
pub(crate) mod status;
pub(crate) mod subscriptions;
pub(crate) mod survey;
pub(crate) mod traffic;
mod unrepeated;
pub(crate) mod values;
pub(crate) mod watches;

pub(crate) use admit::Admitted;
pub(crate) use admit::admit;
pub(crate) use app::{App, AppParts, SLOW_ANSWERS_WAITING, SwitchLookup};

use crate::cluster::Quorum;
use crate::error::Result;
use crate::model::command::{Command, Outcome};
use crate::model::fact::Stamp;
use crate::telemetry::slow;
use guard::{Guard, change_with};

/// Carries out the command of a request, by the rules that all use cases share.
fn change(app: &App, admitted: &Admitted, command: Command) -> impl Future<Output = Result<Outcome>> {
    change_if(app, admitted, Guard::default(), command)
}

/// Like [`change`], for a change of agreed data that fails unless `guard` is met. Call it within [`change_with`].
fn change_if(app: &App, admitted: &Admitted, guard: Guard, command: Command) -> impl Future<Output = Result<Outcome>> {
    change_for(Quorum::Most, app, admitted, guard, command)
}

/// Like [`change_if`]. A removal or update of ephemeral instances is acknowledged when a `quorum` of the members has it.
async fn change_for(
    quorum: Quorum,
    app: &App,
    admitted: &Admitted,
    mut guard: Guard,
    mut command: Command,
) -> Result<Outcome> {
    // The member that has forwarded the request gets the state of these instances, even if the change fails.
    if let Some(forwarded) = admitted.forwarded() {
        forwarded.note(&command.instances());
    }
    checks::all(app, admitted, &mut guard, &mut command).await?;
    let mut changed = unrepeated::of(app, &command);
    let (command, given) = guard.around(command);
    let outcome = match &app.consensus {
        Some(group) if group.is_agreed(&command) => {
            let proposal = group.run_by(command, admitted.author(app));
            let proposal = Box::pin(slow::watched(admitted.arrival(), proposal, || group.why_slow()));
            let outcome = age::until_old(app, admitted, proposal).await?;
            if let Some(forwarded) = admitted.forwarded() {
                forwarded.note_agreement();
            }
            outcome
        }
        Some(_) | None => app.run_by(command, admitted.stamp(), admitted.author(app)).await?,
    };
    match &outcome {
        Outcome::Updated(keys) => changed.extend_from_slice(keys),
        Outcome::Unmet(unmet) => return Err(guard::refusal(unmet, &given)),
        _ => {}
    }
    unrepeated::spread(app, changed, admitted.stamp(), quorum).await?;
    // A change of metadata only names its instances in its outcome.
    if let (Some(forwarded), Outcome::Updated(keys)) = (admitted.forwarded(), &outcome) {
        forwarded.note(keys);
    }
    Ok(outcome)
}

/// Queues a command about ephemeral instances at once, and returns a future for its outcome. Commands take effect in
/// the order of these calls. The caller has checked the age of the request.
fn enqueue(
    app: &App,
    admitted: &Admitted,
    mut command: Command,
    stamp: Stamp,
) -> Result<impl Future<Output = Result<Outcome>> + Send + use<>> {
    checks::at_once(app, admitted, &mut command)?;
    app.commit.enqueue_by(command, stamp, admitted.author(app))
}
