//! Erases at a start what Nacos only keeps in memory, for `--forget-instances`.

use std::sync::Arc;

use super::{Start, apply_rows};
use crate::error::{Error, Result};
use crate::model::{Instance, Row};
use crate::store::StoreError;

impl Start<'_> {
    /// Removes the ephemeral instances, the services that only they have made, and the subscriptions. The removals are
    /// stored first, so the next start brings nothing back. `failure` says why no generation could be opened.
    pub(super) fn forget_instances(&mut self, failure: Option<StoreError>) -> Result<()> {
        let mut rows = Vec::new();
        for service in self.registry.services() {
            for slot in service.slots().into_iter().filter(|slot| slot.is_ephemeral()) {
                // Nacos 2 stores what operators have set. So the instance of a connected client expires, which lets its
                // override wait for the client.
                let known = Some(slot.instance()).filter(|known| known.connected_client().is_some());
                let expired = known.map(|known| Instance { version: known.version.flipped(), ..(*known).clone() });
                rows.push(Row::Instance(slot.key(service.key()), expired.map(Arc::new)));
            }
        }
        let instances = rows.len();
        rows.extend(self.registry.subscriptions().all().into_iter().map(|(key, _)| Row::Subscription(key, None)));
        if let Err(error) = self.store.append(&rows).map_err(StoreError::into_error) {
            return Err(Error::Setup(format!("--forget-instances: {}", failure.unwrap_or(error.into()))));
        }
        apply_rows(self.registry, &rows, self.now_ms);
        self.registry.remove_idle();
        tracing::warn!(instances, "--forget-instances has erased the ephemeral instances");
        self.report.rows = self.registry.row_count() as u64;
        self.report.subscriptions = 0;
        self.report.unhealthy_until_beat = 0;
        Ok(())
    }
}
