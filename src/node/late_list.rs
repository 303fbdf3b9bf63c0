//! Lets a node join whose list of members only names it after its start.
//!
//! A node takes its address and its role when it starts, and all its parts rely on them. So it starts again to join.

use std::future::pending;
use std::sync::Arc;
use std::time::Duration;

use tokio::sync::watch;

use super::access::{Lacks, listed_hosts};
use super::{address, lookup};
use crate::api::App;
use crate::model::Row;
use crate::os::task::spawn_blocking;
use crate::settings::{self, Config};

/// The list is searched again at this interval, because DNS may learn a name late.
const AGAIN: Duration = Duration::from_secs(5);

/// Ends when this node has to start again to become the member that its list names. `config` is that of its start.
pub(super) async fn names_this_node(
    mut config: Config,
    app: Arc<App>,
    mut lists: watch::Receiver<Vec<settings::Member>>,
) {
    let own = app.members.own().address();
    let mut has_warned = false;
    loop {
        config.members = lists.borrow_and_update().clone();
        // A member that is removed later must not take the name of another one, whatever DNS says.
        if app.is_member() && config.members.iter().any(|named| lookup::member(named).address() == own) {
            break;
        }
        // The group already knows a voter, however a list spells it.
        if app.members.voters().contains(&own) {
            break;
        }
        if config.members.iter().any(|named| !config.is_own(named)) {
            let found = address::find(&config, app.port).await;
            if found.is_listed && found.has_peers(&config) {
                if !app.is_member() && has_data_to_lose(&app) {
                    break;
                }
                let (address, lacks, hosts) = (found.own.address(), Lacks::of_running(&app), listed_hosts(&config));
                let Ok(Err(error)) = spawn_blocking(move || lacks.check(&hosts)).await else {
                    return tracing::warn!(
                        "the list of members now names this node as {address}; it starts again to join"
                    );
                };
                // That start would fail, so the node goes on serving until a reload brings what it lacks.
                if !std::mem::replace(&mut has_warned, true) {
                    tracing::error!("the list of members now names this node, but it can't join: {}", error.message());
                }
            }
        }
        if let Ok(Err(_)) = tokio::time::timeout(AGAIN, lists.changed()).await {
            break;
        }
    }
    pending().await
}

/// Whether a single node has services or configurations that those of a cluster could replace.
fn has_data_to_lose(app: &App) -> bool {
    !app.has_group() && app.registry.agreed_rows().iter().any(|row| !matches!(row, Row::Setting(..)))
}
