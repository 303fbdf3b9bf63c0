//! Records the instances of each service, and rebuilds its list for any moment.
//!
//! Each change of an instance is one row of the table `states`. Now and then, a row without an instance begins a
//! *checkpoint*, after which the whole list is written again. A list is read backwards from its moment to the previous
//! checkpoint. A checkpoint is due when the rows since the last one outnumber the instances twice, so reading a list
//! takes as long as its size demands, however long its past is.
//!
//! A *gap* is a time for which the rows may be wrong. It belongs to one service or to all.
//!
//! Callers pass and get dates. The tables have list times (see `laps`), and so do all times of the type `i64`.

mod changes;

use std::collections::BTreeMap;

use rusqlite::{Result, Row, params};
use serde::{Deserialize, Serialize};

use super::backlog::Step;
use super::database::{Database, damage, signed, unsigned};
use super::look::{Look, LookJson, Place};
use crate::model::ServiceKey;
use crate::model::journal::Why;
pub(super) use changes::{InstanceChange, Services};

/// The service of a gap that belongs to all of them.
const ALL: i64 = 0;
/// A timeline covers no more changes than this. It begins later if there are more.
const MAX_CHANGES: i64 = 4_000;
/// A timeline shows at most this many gaps of its service, and as many gaps of all services.
const MAX_GAPS: i64 = 500;

pub(super) type List = BTreeMap<Place, Look>;

/// An instance in a list of the past, with the names of Nacos.
#[derive(Debug, Clone, PartialEq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub(crate) struct Host {
    pub(crate) instance_id: String,
    #[serde(flatten)]
    pub(crate) place: Place,
    pub(crate) service_name: String,
    pub(crate) weight: f64,
    pub(crate) healthy: bool,
    pub(crate) enabled: bool,
    pub(crate) metadata: Option<BTreeMap<String, String>>,
}

/// A time for which the journal doesn't know a list, in Unix ms.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub(crate) struct Gap {
    pub(crate) from_ms: u64,
    /// The first moment that is known again. It is `None` while the gap lasts.
    pub(crate) to_ms: Option<u64>,
    pub(crate) cause: Why,
}

/// What the journal knows of the list of a service at one moment.
#[derive(Debug, Clone, PartialEq, Serialize, Deserialize)]
#[serde(untagged)]
pub(crate) enum Past {
    /// Clients got the `hosts`, but not the `disabled` instances.
    Known {
        hosts: Vec<Host>,
        disabled: Vec<Host>,
    },
    Unknown {
        gap: Gap,
    },
    /// The moment is earlier than the lists that are kept.
    Forgotten {
        #[serde(rename = "keptFromMs")]
        kept_from_ms: u64,
    },
}

/// The instances of a service over some time, in Unix ms.
#[derive(Debug, Default)]
pub(crate) struct Timeline {
    pub(crate) from_ms: u64,
    pub(crate) to_ms: u64,
    /// The changes of each instance, in order. A change without a look is a removal.
    pub(crate) instances: BTreeMap<Place, Vec<(u64, Option<Look>)>>,
    pub(crate) gaps: Vec<Gap>,
}

impl Host {
    fn new(look: Look, place: &Place, service: &str) -> Self {
        let Look { healthy, enabled, weight, metadata, id, .. } = look;
        let instance_id = id.unwrap_or_else(|| format!("{}#{}#{}#{service}", place.ip, place.port, place.cluster));
        Self { instance_id, place: place.clone(), service_name: service.to_owned(), weight, healthy, enabled, metadata }
    }
}

impl Gap {
    /// Turns the list times of a stored gap into dates.
    fn dated(self, date: impl Fn(u64) -> u64) -> Self {
        Self { from_ms: date(self.from_ms), to_ms: self.to_ms.map(date), ..self }
    }
}

impl Past {
    /// Says why the list is not known, with the times as `shown` prints them.
    pub(crate) fn excuse(&self, shown: impl Fn(u64) -> String) -> Option<String> {
        match self {
            Self::Known { .. } => None,
            Self::Unknown { gap: Gap { from_ms, to_ms, cause } } => {
                let (from, to) = (shown(*from_ms), to_ms.map_or("now".to_owned(), &shown));
                Some(format!("the journal has a gap from {from} to {to}: {}", cause.explained()))
            }
            Self::Forgotten { kept_from_ms } => Some(format!(
                "the time is before the retention: the journal has no lists before {}",
                shown(*kept_from_ms)
            )),
        }
    }
}

const STATE: &str = "SELECT at_ms, cluster, ip, port, is_ephemeral, look FROM states";

/// Reads the instance of a row. A checkpoint has none.
pub(super) fn place(row: &Row<'_>) -> Result<Option<Place>> {
    let mut place = Place::default();
    Ok(if read_place(row, &mut place)? { Some(place) } else { None })
}

/// Overwrites `place` with the instance of a row, and returns whether it has one.
fn read_place(row: &Row<'_>, place: &mut Place) -> Result<bool> {
    let Some(ip) = row.get_ref(2)?.as_str_or_null()? else { return Ok(false) };
    ip.clone_into(&mut place.ip);
    row.get_ref(1)?.as_str()?.clone_into(&mut place.cluster);
    place.port = row.get(3)?;
    place.ephemeral = row.get(4)?;
    Ok(true)
}

fn stored_look(row: &Row<'_>) -> Result<Option<LookJson>> {
    Ok(row.get_ref(5)?.as_str_or_null()?.map(LookJson::stored))
}

fn look(row: &Row<'_>) -> Result<Option<Look>> {
    stored_look(row)?.map(|json| json.parse()).transpose()
}

fn gap(row: &Row<'_>) -> Result<Gap> {
    let cause = Why::named(&row.get::<_, String>(2)?).ok_or_else(|| damage("a gap"))?;
    Ok(Gap { from_ms: unsigned(row, 0)?, to_ms: row.get::<_, Option<i64>>(1)?.map(|ms| ms as u64), cause })
}

impl Database {
    pub(super) fn services(&self) -> Result<Vec<ServiceKey>> {
        let key = |row: &Row<'_>| Ok(ServiceKey::new(row.get_ref(0)?.as_str()?, row.get_ref(1)?.as_str()?));
        self.all("SELECT namespace, name FROM services", [], key)
    }

    /// Returns the list that the rows give for a moment, and the number of rows that it took.
    pub(super) fn replay(&self, service: i64, at_ms: i64) -> Result<(List, i64)> {
        let (stored, rows) = self.replay_stored(service, at_ms)?;
        let mut list = List::new();
        for (place, look) in stored {
            list.insert(place, look.parse()?);
        }
        Ok((list, rows))
    }

    /// Like [`replay`](Self::replay), with the looks as they are stored.
    fn replay_stored(&self, service: i64, at_ms: i64) -> Result<(Vec<(Place, LookJson)>, i64)> {
        let sql = format!("{STATE} WHERE service = ? AND at_ms <= ? ORDER BY at_ms DESC, number DESC");
        let mut statement = self.connection()?.prepare_cached(&sql)?;
        let (mut rows, mut latest, mut count) = (statement.query([service, at_ms])?, BTreeMap::new(), 0);
        // Most rows repeat an instance that is known by then, so they are read into the same memory.
        let mut place = Place::default();
        while let Some(row) = rows.next()?
            && read_place(row, &mut place)?
        {
            count += 1;
            if !latest.contains_key(&place) {
                latest.insert(place.clone(), stored_look(row)?);
            }
        }
        Ok((latest.into_iter().filter_map(|(place, look)| Some((place, look?))).collect(), count))
    }

    /// Records that the service has the list `now`, and returns the list that it had according to the journal.
    pub(super) fn set_list(&mut self, key: &ServiceKey, at_ms: u64, now: &List) -> Result<List> {
        let known = self.find_service(key)?.map(|service| self.replay(service.id, i64::MAX)).transpose()?;
        let (known, _) = known.unwrap_or_default();
        let gone = known.keys().filter(|place| !now.contains_key(place)).map(|place| (place, None));
        let changed = now.iter().filter(|(place, look)| known.get(place) != Some(look));
        let changes: Vec<_> = gone.chain(changed.map(|(place, look)| (place, Some(look)))).collect();
        if !changes.is_empty() {
            self.change_list(key, at_ms, changes)?;
        }
        Ok(known)
    }

    /// Begins a gap of one service, or of all. Returns `false` if there is one already.
    pub(super) fn begin_gap(&mut self, key: Option<&ServiceKey>, from_ms: u64, cause: Why) -> Result<bool> {
        let service = key.map(|key| self.service_at(key, from_ms)).transpose()?.map_or(ALL, |service| service.id);
        let last = self.last_gap(service, i64::MAX)?;
        let Some(free_ms) = last.map_or(Some(0), |last| last.to_ms) else { return Ok(false) };
        self.run(
            "INSERT INTO gaps VALUES (?, ?, NULL, ?)",
            params![service, signed(self.laps.list_time(from_ms).max(free_ms)), cause.word()],
        )?;
        Ok(true)
    }

    /// Ends the gap of one service, or all gaps.
    pub(super) fn end_gap(&mut self, key: Option<&ServiceKey>, to_ms: u64) -> Result<()> {
        match key {
            Some(key) => {
                let service = self.service_at(key, to_ms)?;
                let sql = "UPDATE gaps SET to_ms = max(from_ms, ?1) WHERE to_ms IS NULL AND rowid = \
                    (SELECT rowid FROM gaps WHERE service = ?2 ORDER BY from_ms DESC, rowid DESC)";
                self.run(sql, [service.last_ms, service.id])
            }
            None => self.run(
                "UPDATE gaps SET to_ms = max(from_ms, ?) WHERE to_ms IS NULL",
                [signed(self.laps.list_time(to_ms))],
            ),
        }
        .map(drop)
    }

    pub(super) fn last_gap(&self, service: i64, at_ms: i64) -> Result<Option<Gap>> {
        let sql = "SELECT from_ms, to_ms, cause FROM gaps WHERE service = ? AND from_ms <= ? ORDER BY from_ms DESC, rowid DESC";
        self.first(sql, [service, at_ms], gap)
    }

    /// Notes that the journal has not seen the time from its last transaction up to `to_ms`.
    pub(super) fn skip_to(&mut self, to_ms: u64, cause: Why) -> Result<()> {
        if self.begin_gap(None, self.marks.until_ms, cause)? {
            self.run(
                "UPDATE gaps SET to_ms = ? WHERE rowid = last_insert_rowid()",
                [signed(self.laps.list_time(to_ms))],
            )?;
        }
        Ok(())
    }

    /// Whether lists are recorded at present. They aren't while there is no room for them.
    pub(super) fn has_lists(&self) -> Result<bool> {
        Ok(self.last_gap(ALL, i64::MAX)?.is_none_or(|gap| gap.to_ms.is_some() || gap.cause != Why::Room))
    }

    /// Returns the earliest date of the lists that are kept.
    pub(super) fn lists_from_ms(&self) -> u64 {
        self.laps.ordered_date(self.marks.lists_from_ms, u64::MAX)
    }

    /// Begins a new lap, because the date has gone back to `at_ms`.
    pub(super) fn rewind(&mut self, at_ms: u64) -> Result<()> {
        let marks = &mut self.marks;
        marks.lists_from_ms = marks.lists_from_ms.max(self.laps.begin(marks.until_ms, at_ms, marks.last_id));
        for mark in [&mut marks.until_ms, &mut marks.entries_from_ms, &mut marks.begun_ms] {
            *mark = at_ms.min(*mark);
        }
        self.keep("journal", "laps", serde_json::to_string(&self.laps).ok().as_deref())
    }

    /// Returns the list time at which the node has last seen a date, unless that is forgotten.
    fn find_date(&self, at_ms: u64) -> Result<Option<i64>> {
        let mut skipped = None;
        for (list_ms, lap_ms) in self.laps.list_times(at_ms).filter(|(ms, _)| *ms >= self.marks.lists_from_ms) {
            let is_skipped = self.gap_at(ALL, signed(list_ms))?.is_some_and(|gap| {
                gap.from_ms > lap_ms && gap.to_ms.is_some() && matches!(gap.cause, Why::Clock | Why::Downtime)
            });
            if !is_skipped {
                return Ok(Some(signed(list_ms)));
            }
            skipped = skipped.or(Some(signed(list_ms)));
        }
        Ok(skipped)
    }

    fn gap_at(&self, service: i64, at: i64) -> Result<Option<Gap>> {
        Ok(self.last_gap(service, at)?.filter(|gap| gap.to_ms.is_none_or(|to_ms| at < signed(to_ms))))
    }

    /// Returns the list of a service as it was at `at_ms`.
    pub(crate) fn past(&self, key: &ServiceKey, at_ms: u64) -> Result<Past> {
        let Some(at) = self.find_date(at_ms)? else {
            return Ok(Past::Forgotten { kept_from_ms: self.lists_from_ms() });
        };
        if at_ms > self.marks.until_ms {
            return Ok(Past::Unknown { gap: Gap { from_ms: self.marks.until_ms, to_ms: None, cause: Why::Downtime } });
        }
        let (service, last_ms) = self.find_service(key)?.map(|service| (service.id, service.last_ms)).unzip();
        for id in [ALL].into_iter().chain(service) {
            if let Some(gap) = self.gap_at(id, at)? {
                return Ok(Past::Unknown { gap: gap.dated(|ms| self.laps.ordered_date(ms, at as u64)) });
            }
        }
        let (mut list, _) = service.map(|service| self.replay(service, at)).transpose()?.unwrap_or_default();
        if last_ms <= Some(at) {
            self.add_unapplied(key, at, &mut list)?;
        }
        let hosts = list.into_iter().flat_map(|(place, mut look)| {
            let further = std::mem::take(&mut look.further);
            [look].into_iter().chain(further).map(move |look| Host::new(look, &place, &key.name))
        });
        let (hosts, disabled) = hosts.partition(|host| host.enabled);
        Ok(Past::Known { hosts, disabled })
    }

    /// Brings the last committed `list` of a service up to the list time `at`.
    fn add_unapplied(&self, key: &ServiceKey, at: i64, list: &mut List) -> Result<()> {
        for step in self.unapplied().iter().flat_map(|backlog| &backlog.steps) {
            if let Step::Instance(InstanceChange { namespace, service, at_ms, place, look }) = step
                && (namespace, service) == (&key.namespace, &key.name)
            {
                match look {
                    _ if signed(self.laps.list_time(*at_ms)) > at => break,
                    Some(look) => list.insert(place.clone(), look.parse()?),
                    None => list.remove(place),
                };
            }
        }
        Ok(())
    }

    /// Returns the changes of a service between two times. The timeline begins later if the earlier lists are gone, or
    /// if there are too many changes.
    pub(crate) fn timeline(&self, key: &ServiceKey, from_ms: u64, to_ms: u64) -> Result<Timeline> {
        let Some(to) = self.find_date(to_ms)? else {
            return Ok(Timeline { from_ms: to_ms, to_ms, ..Timeline::default() });
        };
        let first_ms = self.laps.list_times(from_ms.min(to_ms)).map(|(ms, _)| ms).find(|ms| signed(*ms) <= to);
        let mut from = signed(first_ms.unwrap_or_default().max(self.marks.lists_from_ms));
        let mut timeline = Timeline { to_ms, ..Timeline::default() };
        let service = self.find_service(key)?.map(|service| service.id);
        if let Some(service) = service {
            let beyond = "SELECT at_ms FROM states WHERE service = ? AND at_ms <= ? ORDER BY at_ms DESC, number DESC LIMIT 1 OFFSET ?";
            from = from.max(self.first(beyond, [service, to, MAX_CHANGES], |row| row.get(0))?.unwrap_or_default());
            let first = self.replay(service, from)?.0.into_iter();
            timeline.instances = first.map(|(place, look)| (place, vec![(from as u64, Some(look))])).collect();
            let sql = format!(
                "{STATE} WHERE service = ? AND at_ms > ? AND at_ms <= ? AND ip NOT NULL ORDER BY at_ms, number"
            );
            for (place, change) in
                self.all(&sql, [service, from, to], |row| Ok((place(row)?, (unsigned(row, 0)?, look(row)?))))?
            {
                timeline.instances.entry(place.ok_or_else(|| damage("an instance"))?).or_default().push(change);
            }
        }
        for id in [ALL].into_iter().chain(service) {
            let sql = "SELECT from_ms, to_ms, cause FROM gaps WHERE service = ? AND from_ms <= ? ORDER BY from_ms DESC LIMIT ?";
            let gaps = self.all(sql, [id, to, MAX_GAPS], gap)?;
            if let Some(first) = gaps.last().filter(|_| gaps.len() as i64 == MAX_GAPS) {
                from = from.max(signed(first.from_ms));
            }
            timeline.gaps.extend(gaps);
        }
        // A checkpoint repeats what has not changed.
        timeline.instances.values_mut().for_each(|changes| changes.dedup_by(|later, earlier| later.1 == earlier.1));
        timeline.gaps.retain(|gap| gap.to_ms.is_none_or(|to_ms| to_ms > from as u64));
        let date = |list_ms| self.laps.ordered_date(list_ms, to as u64);
        timeline.from_ms = date(from as u64);
        timeline.instances.values_mut().flatten().for_each(|(at_ms, _)| *at_ms = date(*at_ms));
        timeline.gaps.iter_mut().for_each(|gap| *gap = gap.dated(date));
        Ok(timeline)
    }
}
