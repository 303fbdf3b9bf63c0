//! Decides whether a request may create a service with a wide name, which Nacos 2.x allows and Nacos 1.x doesn't.
//!
//! The HTTP API of Nacos 1.x creates no such service. The other APIs do, as soon as every member would keep it. Once
//! the service exists, every API can use it.

use super::configurations::preload;
use super::{Admitted, App};
use crate::error::{Error, Result};
use crate::model::command::Command;
use crate::model::format::WIDE_NAMES;
use crate::model::lifetime::Lifetime;
use crate::model::member::Member;
use crate::registry::{check_service_name, is_service_name, is_storable_name};

/// Fails if `command` would create a service that Nacos 1.x refuses.
pub(super) fn check_for_1x(app: &App, command: &Command) -> Result<()> {
    new_wide_name(app, command).map_or(Ok(()), check_service_name)
}

/// Fails if `command` would create a service that this node or another member can't keep.
pub(super) fn check(app: &App, command: &Command) -> Result<()> {
    let Some(name) = new_wide_name(app, command) else { return Ok(()) };
    if !is_storable_name(name) {
        let rule = "names may have no white space or control characters, and groups no '*' or '/'";
        return Err(Error::Input(format!("Param 'serviceName' is illegal, {rule}")));
    }
    if app.members.others().iter().any(Member::is_nacos) {
        return check_service_name(name);
    }
    // Stored rows can prove the level of a member that has been down since this node started.
    if app.registry.has_layers() { Ok(()) } else { app.members.require_level(WIDE_NAMES) }
}

/// Returns the name of the service that `command` would create, unless Nacos 1.x allows it.
fn new_wide_name<'c>(app: &App, command: &'c Command) -> Option<&'c str> {
    let service = command.created_service().filter(|service| !is_service_name(&service.name))?;
    app.registry.find_service(service).is_none().then_some(&*service.name)
}

/// Lets a command that replaces an instance of the owner keep its lifetime, because no client sends beats for it.
/// This does nothing on a node without an owner, which has no roll.
pub(super) fn keep_lifetime(app: &App, command: &mut Command) {
    if app.state().roll.get().is_some()
        && let Command::Register(key, instance) | Command::Replace(key, instance, _) = command
        && key.ephemeral
        && instance.lifetime == Lifetime::Beats
        && app.registry.find(key).is_some_and(|slot| slot.with(|known| known.is_marked()))
    {
        instance.lifetime = Lifetime::Unlimited;
    }
}

/// Fails if a client's change would make the cluster count as filled before it is.
#[inline]
pub(super) fn check_preload(app: &App, admitted: &Admitted, command: &Command) -> Result<()> {
    let Some(group) = &app.consensus else { return Ok(()) };
    let reason = preload::obstacle(app).filter(|_| !admitted.is_member() && group.is_agreed(command));
    reason.map_or(Ok(()), |reason| Err(Error::Unavailable(reason)))
}
