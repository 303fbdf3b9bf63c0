//! Writes the notes of the feed to the database, and ends gaps with what the registry has at present.

use std::collections::HashSet;
use std::sync::Arc;
use std::time::Instant;

use rusqlite::Result;

use super::backlog::Step;
use super::database::Database;
use super::describe;
use super::lists::{InstanceChange, List};
use super::look::{Look, LookJson, Place};
use crate::commit::date_ms;
use crate::commit::feed::{Deed, Note, Noted};
use crate::model::configuration::RecordKey;
use crate::model::journal::{Action, Entry, Kind, Subject, Why};
use crate::model::transition::Transition;
use crate::model::{Row, ServiceKey};
use crate::registry::{Listed, Listing, Registry};

/// A note adds about this many bytes to the journal, besides the metadata of an instance.
const NOTE_BYTES: u64 = 250;

/// What the registry has at one moment.
pub(super) struct Present {
    pub(super) at_ms: u64,
    /// A reading of the monotonic clock just before `at_ms`. It helps to notice that the system clock was set.
    pub(super) at: Instant,
    pub(super) contents: Contents,
}

/// The data that the journal compares itself with. They share their values with the registry.
pub(crate) enum Contents {
    /// The agreed rows and all lists. The lists are `None` if the journal has no room for them.
    All { rows: Vec<Row>, lists: Option<Arc<Listing>> },
    /// The lists of single services, to end their gaps.
    Lists(Vec<(ServiceKey, Vec<Listed>)>),
}

impl Contents {
    pub(crate) fn of(registry: &Registry, listing: Arc<Listing>) -> Self {
        let mut rows = registry.agreed_rows();
        rows.retain(|row| !matches!(row, Row::Instance(..) | Row::Configuration(RecordKey::Piece(..), _)));
        Self::All { rows, lists: Some(listing) }
    }
}

impl Present {
    pub(super) fn of(registry: &Registry) -> Self {
        Self::with(Contents::of(registry, Arc::new(registry.listing())))
    }

    pub(super) fn of_lists(registry: &Registry, keys: Vec<ServiceKey>) -> Self {
        let instances = |key: &ServiceKey| {
            let slots = registry.find_service(key).map(|service| service.slots()).unwrap_or_default();
            slots.into_iter().map(|slot| (slot.clone(), slot.shown())).collect()
        };
        Self::with(Contents::Lists(keys.into_iter().map(|key| (key.clone(), instances(&key))).collect()))
    }

    /// The time is read last, so that no change in the lists is later.
    fn with(contents: Contents) -> Self {
        Self { contents, at: Instant::now(), at_ms: date_ms() }
    }
}

/// Returns about how many bytes a note adds to the journal.
pub(super) fn bytes(note: &Note) -> u64 {
    let metadata = match &note.what {
        Noted::Instance(_, _, Transition { after: Some(after), .. }) => after.metadata.as_ref(),
        Noted::Instance(..) | Noted::Row(..) | Noted::Maintenance(..) | Noted::Gap(_) => None,
    };
    let pairs = metadata.iter().flat_map(|metadata| metadata.iter());
    NOTE_BYTES + pairs.map(|(key, value)| (key.len() + value.len()) as u64).sum::<u64>()
}

impl Database {
    /// Writes the notes in their order. The changes of instances between two other notes are written together.
    pub(super) fn write_notes(&mut self, notes: &[Note], started_ms: u64) -> Result<()> {
        let has_lists = self.has_lists()?;
        let mut steps = Vec::with_capacity(2 * notes.len());
        for Note { at_ms, deed, what } in notes {
            match what {
                Noted::Instance(service, slot, change @ Transition { before, after }) => {
                    let look = after.as_deref().map(LookJson::of);
                    // Clients see no difference if only the version or the lifetime has changed. Health and weight are
                    // compared first, because that is cheaper than printing the old instance as JSON.
                    if let (Some(before), Some(after)) = (before, after)
                        && before.healthy == after.healthy
                        && before.weight.to_bits() == after.weight.to_bits()
                        && Some(LookJson::of(before)) == look
                    {
                        continue;
                    }
                    let (key, place) = (service.key(), Place::of(slot));
                    let entry = describe::instance(*at_ms, deed, key, &place, change);
                    if has_lists {
                        steps.push(Step::Instance(InstanceChange::new(key, *at_ms, place, look)));
                    }
                    // After a crash, Raft may apply an entry of its log once more.
                    if deed.is_agreed && entry.time_ms < started_ms {
                        self.take_steps(&mut steps)?;
                        self.add_once(&entry)?;
                    } else {
                        steps.push(self.next_entry(entry, deed.is_routine));
                    }
                }
                Noted::Row(row, had_service) => {
                    self.take_steps(&mut steps)?;
                    self.note_row(row, *had_service, *at_ms, deed)?;
                }
                Noted::Maintenance(row, is_told) => {
                    self.take_steps(&mut steps)?;
                    self.note_maintenance(row, if *is_told { None } else { Some((*at_ms, deed)) })?;
                }
                Noted::Gap(key) => {
                    self.take_steps(&mut steps)?;
                    self.write_gap(Some(key), *at_ms, deed.cause)?;
                }
            }
        }
        self.take_steps(&mut steps)
    }

    pub(super) fn write_gap(&mut self, key: Option<&ServiceKey>, from_ms: u64, cause: Why) -> Result<()> {
        // A downtime has the entry of the next start.
        if !self.begin_gap(key, from_ms, cause)? || cause == Why::Downtime {
            return Ok(());
        }
        let subject =
            key.map_or_else(|| Subject::named(Kind::Node, ""), |key| Subject::of_service(Kind::Instance, key));
        self.add(&Entry { cause: Some(cause), ..Entry::new(from_ms, subject, Action::Gap) }, true)
    }

    /// Ends gaps with the present state.
    pub(super) fn catch_up(&mut self, Present { at_ms, contents, .. }: &Present) -> Result<()> {
        let is_new = self.memo("journal", "compared")?.is_none();
        // While the lists had no room, they fell behind entries that were written all the same.
        let fills_in = !is_new && self.has_lists()?;
        match contents {
            Contents::All { rows, lists } => {
                self.fill_in(rows, *at_ms, is_new)?;
                self.keep("journal", "compared", Some(""))?;
                self.end_gap(None, *at_ms)?;
                let Some(lists) = lists else { return self.write_gap(None, *at_ms, Why::Room) };
                let there: HashSet<_> = lists.iter().map(|(service, _)| service.key()).collect();
                let gone: Vec<_> = self.services()?.into_iter().filter(|key| !there.contains(key)).collect();
                for (service, instances) in lists.iter() {
                    self.catch_up_list(service.key(), instances, *at_ms, fills_in)?;
                }
                gone.iter().try_for_each(|key| self.catch_up_list(key, &[], *at_ms, fills_in))
            }
            Contents::Lists(lists) => lists.iter().try_for_each(|(key, instances)| {
                self.catch_up_list(key, instances, *at_ms, fills_in)?;
                self.end_gap(Some(key), *at_ms)
            }),
        }
    }

    /// Records the present list of a service. If the journal `fills_in`, missed changes of persistent instances get entries.
    fn catch_up_list(&mut self, key: &ServiceKey, instances: &[Listed], at_ms: u64, fills_in: bool) -> Result<()> {
        let now: List = instances.iter().map(|(slot, instance)| (Place::of(slot), Look::of(instance))).collect();
        let known = self.set_list(key, at_ms, &now)?;
        let places = known.keys().chain(now.keys().filter(|place| !known.contains_key(place)));
        for place in places.filter(|place| !place.ephemeral && fills_in && known.get(place) != now.get(place)) {
            let change =
                Transition { before: known.get(place).map(Look::instance), after: now.get(place).map(Look::instance) };
            self.add(&describe::instance(at_ms, &Deed::FOUND, key, place, &change), false)?;
        }
        Ok(())
    }
}
