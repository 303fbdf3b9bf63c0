//! Writes entries, and finds a page of them.
//!
//! Every filter but the time is a test of the *subject* of an entry. If many subjects pass, a page is first sought among
//! the latest entries. Otherwise each subject that passes is asked for its latest entries. So the time for a page grows
//! with the number of those subjects, and not with that of entries.

use std::borrow::Cow;
use std::collections::{BTreeSet, HashMap, HashSet};

use itertools::Itertools;
use rusqlite::types::ValueRef;
use rusqlite::{Result, Row, params};
use serde::{Deserialize, Serialize};

use super::backlog::Step;
use super::database::{Database, VERSION_WITH_MORE_KINDS, damage, signed, unsigned};
use crate::model::address;
use crate::model::journal::{Action, Entry, Kind, Subject, Why};
use crate::model::pattern::Part;

/// The largest number of entries on one page.
pub(crate) const MAX_PAGE: usize = 1_000;
/// An entry takes about this many bytes besides its detail, with its subject and its indexes.
pub(super) const ENTRY_BYTES: u64 = 160;
const ENTRY_COLUMNS: usize = 10;
const ENTRIES_WITHOUT_IDS: &str =
    "entries (time_ms, subject, action, instance, detail, cause, address, reference, is_routine)";
/// For this many entries, it is worth a query to find out whether their ids can be left to SQLite.
const MANY_ENTRIES: usize = 4;
/// This many of the latest entries are looked at before the subjects are.
const LATEST: i64 = 2_000;
/// Up to this many subjects are asked without that look.
const FEW_SUBJECTS: usize = 100;
/// An address with fewer entries has them read by their ids. Those of a busier one soon turn up among all.
const FEW_ENTRIES: usize = 500;
/// One page of a reader that follows the journal looks at no more entries than this.
const FOLLOWED: i64 = 10_000;
/// The search for suspects looks at no more changes than this.
const MAX_DELIBERATE: i64 = 10_000;

/// Says whether the reader may see the entries of a subject.
pub(crate) type Visible = Box<dyn Fn(&Subject) -> bool + Send>;

/// The entries that a reader wants.
#[derive(Debug, Clone, Default)]
pub(crate) struct Filter {
    /// An empty list allows all.
    pub(crate) kinds: Vec<Kind>,
    pub(crate) namespace: Option<String>,
    pub(crate) group: Option<String>,
    /// The whole name.
    pub(crate) exact_name: Option<String>,
    /// A part of the name, in any case.
    pub(crate) name: Option<String>,
    pub(crate) user: Option<String>,
    /// What the filters of the console ask of the name and the user.
    pub(crate) name_part: Part,
    pub(crate) user_part: Part,
    /// The address of an instance, as `ip` or `ip:port`.
    pub(crate) address: Option<String>,
    /// Whether a search by address ends after the latest entries.
    pub(crate) is_quick: bool,
    /// The first and the last time, in Unix ms.
    pub(crate) from_ms: Option<u64>,
    pub(crate) to_ms: Option<u64>,
    /// The page begins behind the entry with this id.
    pub(crate) before: Option<i64>,
    /// Asks for the entries that were written after this one instead, the first written first.
    pub(crate) after: Option<i64>,
    pub(crate) size: usize,
}

impl Filter {
    /// Whether it asks for a kind, a namespace, a name or a user.
    fn narrows(&self) -> bool {
        !self.kinds.is_empty() || self.namespace.is_some() || self.asks_for_names()
    }

    /// Whether it asks for a name or a user.
    pub(super) fn asks_for_names(&self) -> bool {
        let has_text = [&self.exact_name, &self.name, &self.user].iter().any(|text| text.is_some());
        has_text || !self.name_part.matches_all() || !self.user_part.matches_all()
    }
}

/// Some entries, the newest first.
#[derive(Debug, Default, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub(crate) struct Page {
    pub(crate) entries: Vec<Entry>,
    /// The value of `before` for the next page, if there is one.
    pub(crate) next: Option<i64>,
    /// The value of `after` for the entries that will follow.
    pub(crate) last: i64,
    /// Entries before this Unix time in ms may be missing, because they were removed or the journal is younger.
    pub(crate) kept_from_ms: u64,
    /// The journal has no lists and no routine changes of instances before this Unix time in ms.
    pub(crate) instances_from_ms: u64,
}

/// The time and the id of an entry, by which pages are ordered.
type Position = (i64, i64);

const SUBJECT: &str = "SELECT id, kind, namespace, group_name, name, user FROM subjects";
const ENTRY: &str = "SELECT id, kind, namespace, group_name, name, user, time_ms, action, instance, detail, cause, address, \
    reference, is_routine FROM journal";

pub(super) fn text<'r>(row: &'r Row<'_>, column: usize) -> Result<&'r str> {
    Ok(row.get_ref(column)?.as_str_or_null()?.unwrap_or_default())
}

fn subject(row: &Row<'_>) -> Result<Subject> {
    let kind = Kind::named(text(row, 1)?).ok_or_else(|| damage("the kind of an entry"))?;
    Ok(Subject { kind, namespace: row.get(2)?, group: row.get(3)?, name: row.get(4)? })
}

fn entry(row: &Row<'_>) -> Result<Entry> {
    let (subject, stored) = (subject(row)?, text(row, 9)?);
    // Hints are the last line of the column `detail`. In other kinds, a user may have written such a line.
    let parts = stored.rsplit_once('\n').filter(|_| subject.kind.is_incident() || subject.kind == Kind::Miss);
    let (detail, hints) = parts.unwrap_or((stored, "{}"));
    Ok(Entry {
        id: row.get(0)?,
        subject,
        hints: serde_json::from_str(hints).map_err(|_| damage("the hints of an entry"))?,
        user: row.get(5)?,
        time_ms: unsigned(row, 6)?,
        action: Action::named(text(row, 7)?).ok_or_else(|| damage("the action of an entry"))?,
        instance: row.get(8)?,
        detail: detail.to_owned(),
        cause: Why::named(text(row, 10)?),
        address: row.get(11)?,
        reference: row.get::<_, Option<i64>>(12)?.map(|number| number as u64),
    })
}

/// Returns the column `detail` of an entry.
fn stored_detail(Entry { detail, hints, .. }: &Entry) -> Cow<'_, str> {
    let has_hints = !hints.suspects.is_empty() || hints.near.is_some();
    if has_hints { format!("{detail}\n{}", serde_json::json!(hints)).into() } else { detail.into() }
}

/// A filter together with the rights of its reader.
struct Search<'s> {
    filter: &'s Filter,
    part: Option<String>,
    visible: &'s Visible,
    /// The results for the subjects that were tested already.
    known: HashMap<i64, bool>,
    /// The tested subjects whose kind is `miss`.
    misses: HashSet<i64>,
}

impl Search<'_> {
    fn passes(&mut self, row: &Row<'_>) -> Result<bool> {
        let Filter { kinds, namespace, group, exact_name, user, .. } = self.filter;
        for (column, wanted) in [(2, namespace), (3, group), (4, exact_name), (5, user)] {
            if wanted.is_some() && wanted.as_deref() != Some(text(row, column)?) {
                return Ok(false);
            }
        }
        let (kind, name) = (text(row, 1)?, text(row, 4)?);
        if kind == Kind::Miss.word() {
            self.misses.insert(row.get(0)?);
        }
        Ok((kinds.is_empty() || kinds.iter().any(|wanted| wanted.word() == kind))
            && self.part.as_ref().is_none_or(|part| name.to_lowercase().contains(part))
            && self.filter.name_part.is_in(name)
            && self.filter.user_part.is_in(text(row, 5)?)
            && (self.visible)(&subject(row)?))
    }

    /// Whether the reader may see an entry of a subject that has passed. A miss needs the right to both of its names.
    fn shows(&self, database: &Database, subject: i64, id: i64) -> Result<bool> {
        if !self.misses.contains(&subject) {
            return Ok(true);
        }
        let names = database.entry(id)?.and_then(|miss| Some((miss.subject, miss.hints.near?)));
        Ok(names.is_some_and(|(asked, near)| {
            (self.visible)(&near) && (self.visible)(&Subject { kind: near.kind, ..asked })
        }))
    }

    fn wants(&mut self, database: &Database, subject: i64) -> Result<bool> {
        if let Some(known) = self.known.get(&subject) {
            return Ok(*known);
        }
        let passes = database.first(&format!("{SUBJECT} WHERE id = ?"), [subject], |row| self.passes(row))?;
        Ok(*self.known.entry(subject).or_insert(passes == Some(true)))
    }
}

impl Database {
    /// Returns the id of the subject of an entry, which is added if it is new.
    fn subject_id(&mut self, entry: &Entry) -> Result<i64> {
        let Subject { kind, namespace, group, name } = &entry.subject;
        let names = [namespace, name, group, kind.word(), entry.user.as_deref().unwrap_or_default()];
        // No text has the byte 0xff.
        let joined = names.map(str::as_bytes).join(&0xff);
        if let Some(id) = self.cache.subjects.get(&joined) {
            return Ok(*id);
        }
        let find = "SELECT id FROM subjects WHERE (namespace, name, group_name, kind, user) = (?, ?, ?, ?, ?)";
        let id = match self.first(find, names, |row| row.get(0))? {
            Some(id) => id,
            None => {
                if Kind::SINCE_0_3.contains(kind) {
                    self.connection()?.pragma_update(None, "user_version", VERSION_WITH_MORE_KINDS)?;
                }
                self.run("INSERT INTO subjects VALUES (NULL, ?, ?, ?, ?, ?)", names)?;
                self.connection()?.last_insert_rowid()
            }
        };
        self.cache.subjects.insert(joined, id);
        Ok(id)
    }

    /// Adds an entry with the next id. A routine entry gives way first when the journal is full.
    pub(super) fn add(&mut self, entry: &Entry, is_routine: bool) -> Result<()> {
        let step = self.next_entry(entry.clone(), is_routine);
        self.take_steps(&mut vec![step])
    }

    /// Gives an entry the next id, and returns the step that adds it. The caller has to take that step.
    pub(super) fn next_entry(&mut self, mut entry: Entry, is_routine: bool) -> Step {
        self.marks.last_reference = self.marks.last_reference.max(entry.reference.unwrap_or_default());
        self.marks.last_id += 1;
        if matches!(entry.subject.kind, Kind::Node | Kind::Trouble) {
            self.own_bytes += ENTRY_BYTES + entry.detail.len() as u64;
        }
        entry.id = self.marks.last_id;
        Step::Entry(entry, is_routine)
    }

    /// Whether the ids of `entries` follow the highest one in the table without a hole, as those that SQLite chooses do.
    fn has_next_ids(&self, entries: &[(&Entry, bool)]) -> Result<bool> {
        let last_id: Option<i64> = self.first("SELECT id FROM entries ORDER BY id DESC", [], |row| row.get(0))?;
        Ok(entries.iter().zip(1..).all(|((entry, _), count)| entry.id - count == last_id.unwrap_or_default()))
    }

    /// Writes the rows of entries that have their ids. Each comes with whether it is routine.
    pub(super) fn insert_entries(&mut self, entries: &[(&Entry, bool)]) -> Result<()> {
        use ValueRef::{Integer, Null};
        // If an INSERT names the ids of several rows, SQLite copies each page that it changes, so that it can undo the
        // statement. It makes no copies if it chooses the ids itself.
        let omits_ids = entries.len() >= MANY_ENTRIES && self.has_next_ids(entries)?;
        let omitted = usize::from(omits_ids);
        let details: Vec<_> = entries.iter().map(|(entry, _)| stored_detail(entry)).collect();
        let mut values = Vec::with_capacity(entries.len() * ENTRY_COLUMNS);
        for ((entry, is_routine), detail) in entries.iter().zip(&details) {
            let row: [ValueRef<'_>; ENTRY_COLUMNS] = [
                Integer(entry.id),
                Integer(signed(entry.time_ms)),
                Integer(self.subject_id(entry)?),
                entry.action.word().into(),
                entry.instance.as_deref().into(),
                ValueRef::Text(detail.as_bytes()),
                entry.cause.map(Why::word).into(),
                entry.address.as_deref().into(),
                entry.reference.map_or(Null, |number| Integer(signed(number))),
                Integer((*is_routine).into()),
            ];
            values.extend_from_slice(row.split_at(omitted).1);
        }
        self.insert_rows(if omits_ids { ENTRIES_WITHOUT_IDS } else { "entries" }, ENTRY_COLUMNS - omitted, &values)
    }

    /// Adds an entry of an agreed change that may have been seen before, unless the journal has it or has had it.
    pub(super) fn add_once(&mut self, entry: &Entry) -> Result<()> {
        let Entry { time_ms, subject: Subject { kind, namespace, group, name }, action, instance, reference, .. } =
            entry;
        let same = "SELECT 1 FROM subjects CROSS JOIN entries ON subject = subjects.id WHERE (namespace, name, group_name, kind) \
            = (?, ?, ?, ?) AND time_ms = ? AND action = ? AND instance IS ? AND reference IS ? AND detail = ?";
        let (at_ms, reference) = (signed(*time_ms), reference.map(signed));
        let values =
            params![namespace, name, group, kind.word(), at_ms, action.word(), instance, reference, entry.detail];
        // The numbers of the history grow, so most publications need no search.
        let may_be_known = entry.reference.is_none_or(|number| number <= self.marks.last_reference);
        let was_removed = entry.cause == Some(Why::Store) && *time_ms < self.marks.entries_from_ms;
        if was_removed || may_be_known && self.first(same, values, |_| Ok(()))?.is_some() {
            return Ok(());
        }
        self.add(entry, false)
    }

    /// Moves the entries after an id that have one of these `dates`, unless they have it from the history.
    pub(super) fn redate(&self, after_id: i64, dates: std::ops::RangeInclusive<u64>, by_ms: i64) -> Result<()> {
        let sql =
            "UPDATE entries SET time_ms = time_ms + ? WHERE id > ? AND time_ms BETWEEN ? AND ? AND reference IS NULL";
        self.run(sql, [by_ms, after_id, signed(*dates.start()), signed(*dates.end())]).map(drop)
    }

    /// Returns the entries that were written after the one with this id, each with whether it is routine.
    pub(super) fn entries_after(&self, id: i64, limit: i64) -> Result<Vec<(Entry, bool)>> {
        self.all(&format!("{ENTRY} WHERE id > ? ORDER BY id LIMIT ?"), [id, limit], |row| {
            Ok((entry(row)?, row.get(13)?))
        })
    }

    /// Returns the publications and the changes of operators since `from_ms`, the newest first.
    pub(crate) fn deliberate_changes(&self, from_ms: u64) -> Result<Vec<Entry>> {
        // Operators also set a weight by a registration, which is routine.
        let sql = format!(
            "{ENTRY} WHERE time_ms >= ? AND (NOT is_routine OR detail LIKE '%weight: %') AND action != 'registered' \
             AND kind IN ('configuration', 'value', 'service', 'instance', 'switch') ORDER BY time_ms DESC LIMIT ?"
        );
        self.all(&sql, [signed(from_ms), MAX_DELIBERATE], entry)
    }

    /// Returns the latest `limit` entries about exactly this subject.
    pub(crate) fn latest_about(
        &self,
        Subject { kind, namespace, group, name }: &Subject,
        limit: i64,
    ) -> Result<Vec<Entry>> {
        let sql = "SELECT entries.id FROM subjects CROSS JOIN entries ON subject = subjects.id \
            WHERE (namespace, name, group_name, kind) = (?, ?, ?, ?) ORDER BY time_ms DESC LIMIT ?";
        let ids: Vec<i64> = self.all(sql, params![namespace, name, group, kind.word(), limit], |row| row.get(0))?;
        self.entries(&ids)
    }

    /// Finds the entries that pass `filter` and are `visible`.
    pub(crate) fn page(&self, filter: &Filter, visible: &Visible) -> Result<Page> {
        let to_ms = filter.to_ms.map_or(i64::MAX, signed);
        let mut start = self.start(filter.before, to_ms)?;
        let Some(backlog) = self.unapplied() else { return self.page_from(start, filter, visible) };
        let mut recent = Self::open(None)?;
        recent.marks = self.marks;
        recent.insert_entries(&backlog.entries().collect::<Vec<_>>())?;
        if backlog.entries().any(|(entry, _)| Some(entry.id) == filter.before) {
            start = recent.start(filter.before, to_ms)?;
        }
        let mut page = self.page_from(start, filter, visible)?;
        let Page { entries, next, last, .. } = recent.page_from(start, filter, visible)?;
        if let Some(after) = filter.after {
            // A follower gets the backlog once it has seen all that is committed.
            return Ok(if self.entries_after(after, 1)?.is_empty() { Page { entries, last, ..page } } else { page });
        }
        page.entries.extend(entries);
        page.entries.sort_by_key(|entry| std::cmp::Reverse((entry.time_ms, entry.id)));
        let has_more = page.next.or(next).is_some() || page.entries.len() > filter.size;
        page.entries.truncate(filter.size);
        page.next = page.entries.last().filter(|_| has_more).map(|entry| entry.id);
        Ok(page)
    }

    /// Finds a page among the rows of the tables. Unless it is for a follower, it lies before `start`.
    fn page_from(&self, start: Position, filter: &Filter, visible: &Visible) -> Result<Page> {
        let part = filter.name.as_deref().map(str::to_lowercase);
        let mut search = Search { filter, part, visible, known: HashMap::new(), misses: HashSet::new() };
        let kept_from_ms = self.marks.entries_from_ms.max(self.marks.begun_ms);
        let instances_from_ms = self.lists_from_ms().max(kept_from_ms);
        let mut page = Page { last: self.marks.last_id, kept_from_ms, instances_from_ms, ..Page::default() };
        let from_ms = signed(filter.from_ms.unwrap_or_default());
        let to_ms = filter.to_ms.map_or(i64::MAX, signed);
        let mut ids = match (&filter.address, filter.after) {
            (Some(address), _) => self.at_address(&mut search, address, from_ms, start)?,
            (None, Some(after)) => self.following(&mut search, after, (from_ms, to_ms), &mut page.last)?,
            (None, None) => self.newest(&mut search, from_ms, start)?,
        };
        if ids.len() > filter.size {
            ids.truncate(filter.size);
            page.next = ids.last().copied();
        }
        page.entries = self.entries(&ids)?;
        for entry in &mut page.entries {
            entry.hints.suspects.retain(|suspect| visible(&suspect.change.subject));
            entry.hints.near.take_if(|near| !visible(near));
        }
        Ok(page)
    }

    fn entry(&self, id: i64) -> Result<Option<Entry>> {
        self.first(&format!("{ENTRY} WHERE id = ?"), [id], entry)
    }

    /// Returns the entries in the order of the `ids`. It uses one statement, because every statement locks the file.
    fn entries(&self, ids: &[i64]) -> Result<Vec<Entry>> {
        if ids.is_empty() {
            return Ok(Vec::new());
        }
        let mut statement = self.connection()?.prepare(&format!("{ENTRY} WHERE id IN ({})", ids.iter().format(",")))?;
        let mut entries: Vec<_> = statement.query_map([], entry)?.try_collect()?;
        let places: foldhash::HashMap<_, _> = ids.iter().zip(0..).collect();
        entries.sort_by_cached_key(|entry| places.get(&entry.id).copied());
        Ok(entries)
    }

    /// Returns the position that a page lies before. If the entry `before` has been removed, the one that was written
    /// before it takes its place.
    fn start(&self, before: Option<i64>, to_ms: i64) -> Result<Position> {
        let Some(before) = before else { return Ok((to_ms, i64::MAX)) };
        let time_ms =
            self.first("SELECT time_ms FROM entries WHERE id <= ? ORDER BY id DESC", [before], |row| row.get(0))?;
        Ok((time_ms.unwrap_or(-1), before).min((to_ms, i64::MAX)))
    }

    fn following(&self, search: &mut Search<'_>, after: i64, times: (i64, i64), last: &mut i64) -> Result<Vec<i64>> {
        let sql = "SELECT id, time_ms, subject FROM entries WHERE id > ? ORDER BY id LIMIT ?";
        let rows: Vec<[i64; 3]> =
            self.all(sql, [after, FOLLOWED], |row| Ok([row.get(0)?, row.get(1)?, row.get(2)?]))?;
        let mut ids = Vec::new();
        for [id, time_ms, subject] in rows {
            *last = id;
            if (times.0..=times.1).contains(&time_ms)
                && search.wants(self, subject)?
                && search.shows(self, subject, id)?
            {
                ids.push(id);
            }
            if ids.len() >= search.filter.size {
                break;
            }
        }
        Ok(ids)
    }

    /// Like [`newest`](Self::newest), for the entries about instances at `typed`.
    fn at_address(&self, search: &mut Search<'_>, typed: &str, from_ms: i64, start: Position) -> Result<Vec<i64>> {
        // SQLite first drops the entries that lack a text which every spelling of the address has. For IPv6, that is `[`.
        let host = address::ip_in(typed);
        let part = host.map(|ip| if ip.is_ipv4() { ip.to_string() } else { "[".into() }).unwrap_or_default();
        let (ids, limit) = match search.filter.is_quick {
            true => (None, LATEST),
            false => (Some(self.ids_at(typed, FEW_ENTRIES)?).filter(|ids| ids.len() < FEW_ENTRIES), i64::MAX),
        };
        let among = ids.map_or("INDEXED BY entries_by_time WHERE".into(), |ids| {
            format!("NOT INDEXED WHERE id IN ({}) AND", ids.iter().format(","))
        });
        let mut statement = self.connection()?.prepare(&format!(
            "SELECT * FROM (SELECT id, subject, instance FROM entries {among} time_ms BETWEEN ?1 AND ?2 \
             AND (time_ms < ?2 OR id < ?3) ORDER BY time_ms DESC, id DESC LIMIT ?4) WHERE instr(instance, ?5)"
        ))?;
        let mut rows = statement.query(params![from_ms, start.0, start.1, limit, part])?;
        let mut ids = Vec::new();
        while ids.len() <= search.filter.size
            && let Some(row) = rows.next()?
        {
            let (host, port) = text(row, 2)?.rsplit_once(':').unwrap_or_default();
            if port.parse().is_ok_and(|port: i32| address::names(typed, host, port))
                && search.wants(self, row.get(1)?)?
                && search.shows(self, row.get(1)?, row.get(0)?)?
            {
                ids.push(row.get(0)?);
            }
        }
        Ok(ids)
    }

    /// Looks for a page among the latest entries of the `candidates`, or of all subjects. Returns `None` if that is not enough.
    fn latest(
        &self,
        search: &mut Search<'_>,
        candidates: Option<&[i64]>,
        from_ms: i64,
        (to_ms, before): Position,
    ) -> Result<Option<Vec<i64>>> {
        let mut latest = self.connection()?.prepare_cached(
            "SELECT id, subject FROM entries INDEXED BY entries_by_time WHERE time_ms BETWEEN ?1 AND ?2 \
             AND (time_ms < ?2 OR id < ?3) ORDER BY time_ms DESC, id DESC LIMIT ?4",
        )?;
        let (mut rows, mut ids, mut seen) = (latest.query([from_ms, to_ms, before, LATEST])?, Vec::new(), 0);
        while ids.len() <= search.filter.size
            && let Some(row) = rows.next()?
        {
            let (id, subject) = (row.get(0)?, row.get(1)?);
            seen += 1;
            if candidates.is_none_or(|all| all.binary_search(&subject).is_ok())
                && search.wants(self, subject)?
                && search.shows(self, subject, id)?
            {
                ids.push(id);
            }
        }
        Ok(if ids.len() > search.filter.size || seen < LATEST { Some(ids) } else { None })
    }

    /// Returns the ids of a page, and one more if there is a next page.
    fn newest(&self, search: &mut Search<'_>, from_ms: i64, (to_ms, before): Position) -> Result<Vec<i64>> {
        let wanted = search.filter.size + 1;
        let candidates = if search.filter.narrows() { Some(self.candidates(search.filter)?) } else { None };
        if candidates.as_ref().is_none_or(|all| all.len() > FEW_SUBJECTS)
            && let Some(ids) = self.latest(search, candidates.as_deref(), from_ms, (to_ms, before))?
        {
            return Ok(ids);
        }
        let candidates = candidates.map_or_else(|| self.candidates(search.filter), Ok)?;
        let mut of_subject = self.connection()?.prepare_cached(
            "SELECT time_ms, id FROM entries INDEXED BY entries_by_subject WHERE subject = ?4 AND time_ms BETWEEN ?1 AND ?2 \
             AND (time_ms < ?2 OR id < ?3) ORDER BY time_ms DESC, id DESC",
        )?;
        let mut best = BTreeSet::<Position>::new();
        // Later subjects tend to have later entries, so the page is good soon, and the other subjects cost one look each.
        for subject in candidates.into_iter().rev() {
            let worst = |best: &BTreeSet<Position>| best.first().copied().filter(|_| best.len() == wanted);
            let mut rows = of_subject.query([worst(&best).map_or(from_ms, |worst| worst.0), to_ms, before, subject])?;
            while let Some(row) = rows.next()? {
                let position = (row.get(0)?, row.get(1)?);
                if worst(&best).is_some_and(|worst| position < worst) || !search.wants(self, subject)? {
                    break;
                }
                best.extend(search.shows(self, subject, position.1)?.then_some(position));
                if best.len() > wanted {
                    best.pop_first();
                }
            }
        }
        Ok(best.into_iter().rev().map(|(_, id)| id).collect())
    }
}
