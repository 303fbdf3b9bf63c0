//! The use cases of a cluster's members and of the switches, which are settings for the whole cluster.

use std::sync::Arc;

use tokio::sync::oneshot;

use crate::api::{self, Admitted, App, SwitchLookup, current};
use crate::cluster::ownership::Owner;
pub(crate) use crate::consensus::{GROUP, GroupState};
use crate::error::{Error, Result};
use crate::model::command::{Command, SwitchChange};
use crate::settings::Lookup;
use crate::wire::switches;

/// Returns the state of the Raft group, or `None` if this node is in none.
pub(crate) fn group_state(app: &App) -> Option<GroupState> {
    app.consensus.as_ref()?.state()
}

/// Returns the address of every peer with the number of changes that still have to be sent to it.
pub(crate) fn waiting_changes(app: &App) -> Vec<(String, usize)> {
    app.cluster.as_ref().map(|cluster| cluster.waiting()).unwrap_or_default()
}

/// Returns the peer from which this node has copied its first data, if it had none of its own.
pub(crate) fn loaded_from(app: &App) -> Option<Arc<str>> {
    app.cluster.as_ref()?.loaded_from()
}

/// Returns a function that names the member that owns a service. Without Distro, every node owns all services.
pub(crate) fn owners(app: &App) -> impl Fn(&str) -> Arc<str> + use<> {
    let (view, has_one_owner) = (app.members.ownership(), app.switches().distro_enabled);
    move |name| match view.owner(name) {
        Owner::Peer(address) if has_one_owner => address.clone(),
        _ => view.own().clone(),
    }
}

/// Whether this node owns the service `name`.
pub(crate) fn is_owner(app: &App, name: &str) -> bool {
    app.cluster.as_ref().is_none_or(|cluster| cluster.is_owner(name))
}

/// Removes members from the cluster. If `notify` is true, the other members are asked to remove them too.
pub(crate) async fn leave(app: &App, _: &Admitted, addresses: Vec<String>, notify: bool) {
    let Some(cluster) = &app.cluster else { return };
    cluster.leave(addresses, notify).await;
    app.consensus.iter().for_each(|group| group.members_changed());
}

/// Sends a request to the task that follows the list of members, see [`SwitchLookup`].
pub(crate) async fn ask_lookup(app: &App, to: Option<Lookup>) -> Result<()> {
    let (outcome, answer) = oneshot::channel();
    // If that task has ended, `outcome` is dropped, and the wait for the answer fails.
    let _ = app.switch_lookup.send(SwitchLookup { to, outcome }).await;
    answer.await.unwrap_or_else(|_| Err(Error::Unavailable("this node is stopping".into())))
}

/// Makes a snapshot of the Raft group. A node without a group has nothing to do.
pub(crate) async fn make_snapshot(app: &App, _: &Admitted) -> Result<()> {
    match &app.consensus {
        Some(group) => group.make_snapshot().await,
        None => Ok(()),
    }
}

/// Gives the switch `entry` a new value. With `debug`, only this node has it, until the next change.
pub(crate) async fn change_switch(
    app: &App,
    admitted: &Admitted,
    (entry, value): (&str, &str),
    debug: bool,
) -> Result<()> {
    let switch = match switches::parse(entry, value)? {
        Some(switch) => switch,
        None => {
            current::require(app).await?;
            switches::with_one(&app.registry.settings().stored_switches(), entry, value)?
        }
    };
    api::change(app, admitted, Command::Switch(SwitchChange { switch, debug })).await.map(drop)
}
