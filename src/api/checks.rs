//! Has the one list of checks that the change of a request passes, in this order:
//!
//! | check | applies to | why |
//! |---|---|---|
//! | kit | a client's registration | A test has asked for its refusal, with the verb `hold`. |
//! | lifetime | the replacement of a kit's own instance | No client sends beats for it, so it must not begin to expire. |
//! | names of 1.x | a new service, through the API of Nacos 1.x | That API refuses the *wide* names that Nacos 2.x allows. |
//! | preloading | a client's agreed change, while a cluster awaits `--preload` | The cluster would count as filled before it is. |
//! | wide names | a new service with such a name | Every member must be able to keep it. |
//! | disk space | a change that adds to instances or services | The next compaction must still fit. |
//! | target | a new persistent instance | Its health check must not be turned against the node or a database. |
//! | age | all but heartbeats, on a member that was paused | The sender may have gone elsewhere. An old heartbeat undoes nothing. |
//!
//! A registration calls [`kit`] before it has a command, because making one already has effects, such as a probe.
//! A refusal for age comes late on purpose. So a use case that queues its command under a lock calls [`age::check`] before
//! it takes that lock, and then [`at_once`]. What the node does by itself, such as an expiry, passes no check.

use super::configurations::preload;
use super::{Admitted, App, Guard, age, health_checks, room};
use crate::error::{Error, Refusal, Result};
use crate::model::command::Command;
use crate::model::lifetime::Lifetime;
use crate::model::member::Member;
use crate::registry::{check_service_name, is_service_name, is_storable_name};

/// Fails while a kit has the node refuse registrations.
pub(super) fn kit(app: &App) -> Result<()> {
    if app.faults.is_refusing() { Err(Refusal::ByKit.about("")) } else { Ok(()) }
}

/// Runs all checks of a command, and adds the agreed data that they depend on to its `guard`.
pub(super) async fn all(app: &App, admitted: &Admitted, guard: &mut Guard, command: &mut Command) -> Result<()> {
    at_once(app, admitted, command)?;
    if let Some(key) = health_checks::new_instance(app, command) {
        guard.read.extend(Box::pin(health_checks::admit_instance(app, admitted, key)).await?);
    }
    if command.is_observed() { Ok(()) } else { age::check(app, admitted).await }
}

/// Runs all checks but those of the target and the age.
pub(super) fn at_once(app: &App, admitted: &Admitted, command: &mut Command) -> Result<()> {
    keep_lifetime(app, command);
    let wide_name = new_wide_name(app, command);
    wide_name.filter(|_| admitted.has_names_of_1x()).map_or(Ok(()), check_service_name)?;
    check_preload(app, admitted, command)?;
    wide_name.map_or(Ok(()), |name| check_wide_name(app, name))?;
    room::check_growth(app, command)
}

/// Only the node of a kit has a roll.
fn keep_lifetime(app: &App, command: &mut Command) {
    if app.roll.get().is_some()
        && let Command::Register(key, instance) | Command::Replace(key, instance, _) = command
        && key.ephemeral
        && instance.lifetime == Lifetime::Beats
        && app.registry.find(key).is_some_and(|slot| slot.with(|known| known.is_marked()))
    {
        instance.lifetime = Lifetime::Unlimited;
    }
}

/// Returns the name of the service that `command` would create, unless Nacos 1.x allows it.
fn new_wide_name<'c>(app: &App, command: &'c Command) -> Option<&'c str> {
    let service = command.created_service().filter(|service| !is_service_name(&service.name))?;
    app.registry.find_service(service).is_none().then_some(&*service.name)
}

fn check_preload(app: &App, admitted: &Admitted, command: &Command) -> Result<()> {
    let Some(group) = &app.consensus else { return Ok(()) };
    let reason = preload::obstacle(app).filter(|_| !admitted.is_member() && group.is_agreed(command));
    reason.map_or(Ok(()), |reason| Err(Error::Unavailable(reason)))
}

fn check_wide_name(app: &App, name: &str) -> Result<()> {
    if !is_storable_name(name) {
        let rule = "names may have no white space or control characters, and groups no '*' or '/'";
        return Err(Error::Input(format!("Param 'serviceName' is illegal, {rule}")));
    }
    if app.members.others().iter().any(Member::is_nacos) {
        return check_service_name(name);
    }
    Ok(())
}
