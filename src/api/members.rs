//! The use cases of a cluster's members and of the switches, which are settings for the whole cluster.

use std::sync::Arc;

use crate::api::{self, Admitted, App};
use crate::cluster::ownership::Owner;
pub(crate) use crate::consensus::{GROUP, GroupState};
use crate::error::Result;
use crate::model::command::{Command, SwitchChange};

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

/// Makes a snapshot of the Raft group. A node without a group has nothing to do.
pub(crate) async fn make_snapshot(app: &App, _: &Admitted) -> Result<()> {
    match &app.consensus {
        Some(group) => group.make_snapshot().await,
        None => Ok(()),
    }
}

pub(crate) async fn change_switch(app: &App, admitted: &Admitted, change: SwitchChange) -> Result<()> {
    api::change(app, admitted, Command::Switch(change)).await.map(drop)
}
