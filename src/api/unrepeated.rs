//! Holds back the answer to a change of ephemeral instances that nobody will repeat, until the peers have it.
//!
//! A client whose instance is missing registers it again. But nobody notices a lost removal or update.

use super::App;
use crate::cluster::Quorum;
use crate::error::Result;
use crate::model::command::Command;
use crate::model::fact::Stamp;
use crate::model::{Instance, InstanceKey};

/// Returns the instances that `command` is about to remove or update. Those of a change of metadata are in its outcome.
pub(super) fn of(app: &App, command: &Command) -> Vec<InstanceKey> {
    match command {
        _ if !app.is_member() => Vec::new(),
        Command::Register(key, new) => {
            // A drain counts even if this member has it already, because it may be the second try after an error.
            let is_drain = !new.enabled || new.weight == 0.0;
            let differs =
                |old: &Instance| (old.enabled, old.weight, &old.metadata) != (new.enabled, new.weight, &new.metadata);
            let is_update = app.registry.find(key).is_some_and(|slot| is_drain || slot.with(differs));
            Vec::from_iter(is_update.then(|| key.clone()))
        }
        other => other.instances(),
    }
}

/// Fails if a `quorum` of the cluster may not learn what has become of `keys`. The request has arrived at `stamp`.
pub(super) async fn spread(app: &App, mut keys: Vec<InstanceKey>, stamp: Option<Stamp>, quorum: Quorum) -> Result<()> {
    let Some(cluster) = &app.cluster else { return Ok(()) };
    keys.retain(|key| key.ephemeral && app.registry.fact(key).is_some());
    if keys.is_empty() { Ok(()) } else { Box::pin(cluster.spread(keys.into(), stamp, quorum)).await }
}
