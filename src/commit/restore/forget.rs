//! Erases at a start what Nacos only keeps in memory, for `--forget-instances`.

use std::sync::Arc;

use crate::error::Result;
use crate::model::{Instance, Row};
use crate::registry::Registry;
use crate::store::{RestoreReport, Store};

/// Removes the ephemeral instances, the services that only they have made, and the subscriptions. The removals are
/// stored first, so the next start brings nothing back.
pub(super) fn run(registry: &Registry, store: &mut Store, report: &mut RestoreReport, now_ms: u64) -> Result<()> {
    let mut rows = Vec::new();
    for service in registry.services() {
        for slot in service.slots().into_iter().filter(|slot| slot.is_ephemeral()) {
            // Nacos 2 stores what operators have set. So the instance of a connected client expires, which lets its
            // override wait for the client.
            let known = Some(slot.instance()).filter(|known| known.connected_client().is_some());
            let expired = known.map(|known| Instance { version: known.version.flipped(), ..(*known).clone() });
            rows.push(Row::Instance(slot.key(service.key()), expired.map(Arc::new)));
        }
    }
    let instances = rows.len();
    rows.extend(registry.subscriptions().all().into_iter().map(|(key, _)| Row::Subscription(key, None)));
    store.append(&rows)?;
    for row in rows {
        super::apply(registry, row, now_ms);
    }
    registry.remove_idle();
    tracing::warn!(instances, "--forget-instances has erased the ephemeral instances");
    (report.rows, report.subscriptions, report.unhealthy_until_beat) = (registry.row_count() as u64, 0, 0);
    Ok(())
}
