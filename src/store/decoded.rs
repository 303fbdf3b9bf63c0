//! Carries decoded rows from the thread that reads the log to the one that applies them.

use std::sync::Arc;

use crate::model::stored::{KeyRef, Origin, StoredRow};
use crate::model::{Instance, Row};

/// Some rows of the log, in their order.
#[derive(Default)]
pub(crate) struct Decoded {
    /// The texts of the keys of all instances, one after the other.
    texts: String,
    rows: Vec<Item>,
}

enum Item {
    Instance {
        /// The lengths of its namespace, service, cluster and host in the texts.
        lengths: [u32; 4],
        port: i32,
        ephemeral: bool,
        instance: Arc<Instance>,
        origin: Option<Origin>,
    },
    /// The box halves the size of an item, and so the memory that has to move to another core.
    Other(Box<Row>),
}

impl Decoded {
    /// Moves the rows to new memory, and keeps this one for the next rows. Another core has read the new memory last,
    /// so writing it row by row would wait for that core each time.
    #[expect(clippy::drain_collect, reason = "the memory has to stay")]
    pub(super) fn take(&mut self) -> Self {
        let taken = Self { texts: self.texts.clone(), rows: self.rows.drain(..).collect() };
        self.texts.clear();
        taken
    }

    pub(crate) fn len(&self) -> usize {
        self.rows.len()
    }

    /// Takes back the rows after the first `len`.
    pub(super) fn truncate(&mut self, len: usize) {
        while self.rows.len() > len {
            if let Some(Item::Instance { lengths, .. }) = self.rows.pop() {
                self.texts.truncate(self.texts.len() - lengths.iter().sum::<u32>() as usize);
            }
        }
    }

    pub(super) fn push(&mut self, row: StoredRow<'_>) {
        let item = match row {
            StoredRow::Instance(KeyRef { namespace, name, cluster, ip, port, ephemeral }, instance, origin) => {
                self.texts.extend([namespace, name, cluster, ip]);
                // The length of a whole row is stored in 32 bits.
                let lengths = [namespace.len() as u32, name.len() as u32, cluster.len() as u32, ip.len() as u32];
                Item::Instance { lengths, port, ephemeral, instance, origin }
            }
            StoredRow::Other(row) => Item::Other(Box::new(row)),
        };
        self.rows.push(item);
    }

    pub(crate) fn drain(&mut self) -> impl Iterator<Item = StoredRow<'_>> {
        let mut rest = self.texts.as_str();
        let mut take = move |length: u32| {
            let text;
            (text, rest) = rest.split_at_checked(length as usize).unwrap_or_default();
            text
        };
        self.rows.drain(..).map(move |item| match item {
            Item::Instance { lengths: [namespace, name, cluster, ip], port, ephemeral, instance, origin } => {
                let key = KeyRef {
                    namespace: take(namespace),
                    name: take(name),
                    cluster: take(cluster),
                    ip: take(ip),
                    port,
                    ephemeral,
                };
                StoredRow::Instance(key, instance, origin)
            }
            Item::Other(row) => StoredRow::Other(*row),
        })
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::model::fixtures::{instance_row, key, user_row};

    #[test]
    fn rows_that_are_taken_back_leave_nothing_behind() {
        let row = |name| instance_row(key(name, "höst"), Instance::default());
        let mut decoded = Decoded::default();
        [row("a"), row("服务"), user_row("u", "", 1)].iter().for_each(|row| decoded.push(row.into()));
        decoded.truncate(1);
        decoded.push((&row("")).into());
        assert_eq!(Vec::from_iter(decoded.drain().map(Row::from)), [row("a"), row("")]);
    }
}
