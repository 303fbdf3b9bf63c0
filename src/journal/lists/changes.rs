//! Writes changes of instances to the table `states`, and the checkpoints between them.
//!
//! Each change also needs the row of its service, and moves it on. These rows are kept in [`Services`] and written once
//! for each commit, because reading and updating a row costs more than the change itself.

use std::sync::Arc;

use foldhash::HashMap;
use rusqlite::types::ValueRef;
use rusqlite::{Result, params};
use serde::Deserialize;

use crate::journal::database::{Database, signed};
use crate::journal::look::{Look, LookJson, Place};
use crate::model::ServiceKey;

/// Even an empty list gets this many rows between two checkpoints.
const LEAST_SPARE: i64 = 64;
const STATE_COLUMNS: usize = 8;

/// One change of an instance. A change without a look is a removal.
#[derive(Debug, Clone, PartialEq, Deserialize)]
pub(in crate::journal) struct InstanceChange {
    pub(in crate::journal) namespace: Arc<str>,
    pub(in crate::journal) service: Arc<str>,
    pub(in crate::journal) at_ms: u64,
    pub(in crate::journal) place: Place,
    pub(in crate::journal) look: Option<LookJson>,
}

impl InstanceChange {
    pub(in crate::journal) fn new(key: &ServiceKey, at_ms: u64, place: Place, look: Option<LookJson>) -> Self {
        Self { namespace: key.namespace.clone(), service: key.name.clone(), at_ms, place, look }
    }

    pub(in crate::journal) fn key(&self) -> ServiceKey {
        ServiceKey { namespace: self.namespace.clone(), name: self.service.clone() }
    }
}

/// A row of the table `services`.
#[derive(Clone, Copy)]
pub(in crate::journal) struct Recorded {
    pub(in crate::journal) id: i64,
    /// The time of its last row. No later row gets an earlier one.
    pub(super) last_ms: i64,
    /// How many more rows it gets before the next checkpoint.
    spare: i64,
}

/// The rows of the services that have changed lately, each with whether it is ahead of the table.
pub(in crate::journal) type Services = HashMap<ServiceKey, (Recorded, bool)>;

impl Database {
    /// Reads the row of a service from the table, where all but its id may be behind.
    pub(in crate::journal) fn find_service(&self, key: &ServiceKey) -> Result<Option<Recorded>> {
        let sql = "SELECT id, last_ms, spare FROM services WHERE namespace = ? AND name = ?";
        self.first(sql, [&*key.namespace, &*key.name], |row| {
            Ok(Recorded { id: row.get(0)?, last_ms: row.get(1)?, spare: row.get(2)? })
        })
    }

    /// Finds or adds a service, for rows at `at_ms`.
    pub(super) fn service_at(&mut self, key: &ServiceKey, at_ms: u64) -> Result<Recorded> {
        let at_ms = signed(self.laps.list_time(at_ms));
        let service = match self.cache.services.get(key) {
            Some((service, _)) => *service,
            None => self.find_service(key)?.map_or_else(|| self.add_service(key, at_ms), Ok)?,
        };
        Ok(Recorded { last_ms: service.last_ms.max(at_ms), ..service })
    }

    fn add_service(&self, key: &ServiceKey, last_ms: i64) -> Result<Recorded> {
        let values = params![&*key.namespace, &*key.name, last_ms, LEAST_SPARE];
        self.run("INSERT INTO services VALUES (NULL, ?, ?, ?, ?)", values)?;
        Ok(Recorded { id: self.connection()?.last_insert_rowid(), last_ms, spare: LEAST_SPARE })
    }

    /// Brings the table `services` up to date.
    pub(in crate::journal) fn write_services(&mut self) -> Result<()> {
        let mut ahead = self.cache.services.values().filter(|(_, is_ahead)| *is_ahead).peekable();
        if ahead.peek().is_some() {
            let sql = "UPDATE services SET last_ms = ?, spare = ? WHERE id = ?";
            let mut update = self.connection()?.prepare_cached(sql)?;
            for (Recorded { id, last_ms, spare }, _) in ahead {
                update.execute([last_ms, spare, id])?;
            }
        }
        self.cache.services.values_mut().for_each(|(_, is_ahead)| *is_ahead = false);
        Ok(())
    }

    /// Records changes of the instances of one service. A change without a look is a removal.
    pub(in crate::journal) fn change_list<'c>(
        &mut self,
        key: &ServiceKey,
        at_ms: u64,
        changes: impl IntoIterator<Item = (&'c Place, Option<&'c Look>)>,
    ) -> Result<()> {
        let change = |(place, look): (&Place, Option<&Look>)| {
            InstanceChange::new(key, at_ms, place.clone(), look.cloned().map(LookJson::from))
        };
        let changes: Vec<_> = changes.into_iter().map(change).collect();
        self.change_lists(&changes.iter().collect::<Vec<_>>())
    }

    /// Records changes of any services, and then the checkpoints that have become due.
    pub(in crate::journal) fn change_lists(&mut self, changes: &[&InstanceChange]) -> Result<()> {
        let mut values = Vec::with_capacity(changes.len() * STATE_COLUMNS);
        let mut due = Vec::new();
        for run in changes.chunk_by(|one, next| one.service == next.service && one.namespace == next.namespace) {
            let Some(first) = run.first() else { continue };
            let key = first.key();
            let mut service = self.service_at(&key, first.at_ms)?;
            for change in run {
                service.last_ms = service.last_ms.max(signed(self.laps.list_time(change.at_ms)));
                values.extend(self.next_state(&service, Some(&change.place), change.look.as_ref()));
                service.spare -= 1;
            }
            if service.spare <= 0 {
                due.push(key.clone());
            }
            self.cache.services.insert(key, (service, true));
        }
        self.insert_rows("states", STATE_COLUMNS, &values)?;
        due.into_iter().try_for_each(|key| self.renew_spare(key))
    }

    /// Gives a service that has no rows to spare more of them. It gets a checkpoint unless its list has grown enough.
    fn renew_spare(&mut self, key: ServiceKey) -> Result<()> {
        let mut service = self.service_at(&key, 0)?;
        if service.spare > 0 {
            return Ok(());
        }
        let (list, rows) = self.replay_stored(service.id, i64::MAX)?;
        let allowed = 3 * list.len() as i64 + LEAST_SPARE;
        service.spare = allowed - rows;
        if service.spare < allowed / 4 {
            let mut values = Vec::from(self.next_state(&service, None, None));
            for (place, look) in &list {
                values.extend(self.next_state(&service, Some(place), Some(look)));
            }
            self.insert_rows("states", STATE_COLUMNS, &values)?;
            service.spare = allowed - list.len() as i64;
        }
        self.cache.services.insert(key, (service, true));
        Ok(())
    }

    /// Returns the values of the next row of the table `states`. The caller has to insert it.
    fn next_state<'v>(
        &mut self,
        service: &Recorded,
        place: Option<&'v Place>,
        look: Option<&'v LookJson>,
    ) -> [ValueRef<'v>; STATE_COLUMNS] {
        use ValueRef::{Integer, Null};
        self.marks.last_state += 1;
        self.backlog.bytes += look.map_or(0, |look| look.as_str().len()) as u64;
        let [cluster, ip, port, is_ephemeral] = place.map_or([Null; 4], |Place { cluster, ip, port, ephemeral }| {
            [cluster.as_str().into(), ip.as_str().into(), Integer((*port).into()), Integer((*ephemeral).into())]
        });
        let number = Integer(self.marks.last_state);
        let look = look.map(LookJson::as_str).into();
        [Integer(service.id), Integer(service.last_ms), number, cluster, ip, port, is_ephemeral, look]
    }
}
