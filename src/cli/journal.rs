//! Implements `nacre journal`, which prints the journal of a node, or the list of a service at a past time.
//!
//! With `--server` or `NACRE_SERVER`, the command asks the routes of a running node. Otherwise it reads the file in the data
//! folder.

pub(crate) mod flags;
mod source;

use std::io::{self, Write};
use std::time::Duration;

use jiff::ZonedDateTime;

use crate::cli::journal::flags::JournalFlags;
use crate::cli::time;
use crate::client::namespaces::Namespaces;
use crate::error::{Error, Result, escaped_json, one_line};
use crate::journal::{Filter, MAX_PAGE, Past};
use crate::model::address::with_port;
use crate::model::journal::{Entry, Kind};
use crate::model::plural::counted;
use crate::model::verdict::Verdict;
use crate::model::{DEFAULT_GROUP, DEFAULT_NAMESPACE, GROUP_SEPARATOR, ServiceKey};
use source::Source;

/// This many entries are printed unless `--limit` or `--since` is given.
const DEFAULT_LIMIT: usize = 50;
/// `--follow` asks this often.
const FOLLOW_PAUSE: Duration = Duration::from_millis(300);
/// An entry of these kinds shows that something has existed in its namespace.
const KINDS_OF_DATA: [Kind; 5] = [Kind::Instance, Kind::Service, Kind::Configuration, Kind::Value, Kind::Namespace];

/// Prints what `flags` ask for to `out`, and remarks to `remarks`. The verdict is bad if the journal doesn't know the
/// time that was asked for.
///
/// # Errors
/// [`Error::Input`] for wrong flags. Any other error means that the journal can't be read.
pub(crate) fn run(flags: &JournalFlags, out: &mut dyn Write, remarks: &mut dyn Write) -> Result<Verdict> {
    let now = ZonedDateTime::now();
    let time = |flag, text: &Option<String>| text.as_deref().map(|text| time::parse(flag, text, &now)).transpose();
    let (group, name) = match flags.service.as_deref().and_then(|name| name.split_once(GROUP_SEPARATOR)) {
        Some((group, name)) => (Some(group), Some(name)),
        None => (flags.group.as_deref(), flags.service.as_deref()),
    };
    let mut kinds = Kind::list(flags.kind.as_deref().unwrap_or_default())
        .map_err(|list| Error::Input(format!("--kind must be {list}")))?;
    if kinds.is_empty() && name.is_some() {
        kinds = [&Kind::OF_SERVICES[..], &[Kind::Miss]].concat();
    }
    let mut filter = Filter {
        kinds,
        group: group.map(str::to_owned),
        exact_name: name.map(str::to_owned),
        name: flags.name.clone(),
        user: flags.user.clone(),
        from_ms: time("--since", &flags.since)?,
        to_ms: time("--until", &flags.until)?,
        ..Filter::default()
    };
    let at_ms = time("--at", &flags.at)?;
    if let Some(future_ms) = at_ms.or(filter.from_ms).filter(|ms| *ms as i64 > now.timestamp().as_millisecond()) {
        return Err(Error::Input(format!("{} is in the future", time::shown(future_ms))));
    }
    if filter.from_ms.zip(filter.to_ms).is_some_and(|(from_ms, to_ms)| from_ms > to_ms) || name == Some("") {
        return Err(Error::Input("--since must not be later than --until, and --service must not be empty".into()));
    }
    let source = Source::of(flags)?;
    let namespaces = source.namespaces();
    if let Some(text) = &flags.namespace {
        // A name counts as an id if data have existed under it. If several namespaces share the name, any entry is
        // enough, because refusing the name would hide the failed lookups under it.
        let kinds: &[Kind] = if namespaces.is_ambiguous(text) { &[] } else { &KINDS_OF_DATA };
        filter.namespace = Some(namespaces.id_of(text, || source.has_entries_in(text, kinds))?);
    }
    let mut printer = Printer { source, namespaces, is_json: flags.json, out, remarks };
    let printed = match at_ms {
        Some(at_ms) => {
            let name = [group.unwrap_or(DEFAULT_GROUP), GROUP_SEPARATOR, name.unwrap_or_default()].concat();
            printer.list(&ServiceKey::new(filter.namespace.as_deref().unwrap_or(DEFAULT_NAMESPACE), &name), at_ms)
        }
        None => {
            let limit = flags.limit.unwrap_or(if flags.since.is_some() { usize::MAX } else { DEFAULT_LIMIT });
            // If a client sends the name of a namespace in place of its id, the entry is under that name.
            let mut filters = vec![Filter { namespace: flags.namespace.clone(), ..filter.clone() }, filter];
            filters.dedup_by(|a, b| a.namespace == b.namespace);
            printer.entries(filters, limit, flags.follow)
        }
    };
    match printed {
        Ok(verdict) => Ok(verdict),
        Err(Stop::Failed(error)) => Err(error),
        // A reader such as `head` closes the pipe when it has seen enough.
        Err(Stop::Output(error)) if error.kind() == io::ErrorKind::BrokenPipe => Ok(Verdict::Good),
        Err(Stop::Output(error)) => Err(Error::Unavailable(format!("the output can't be written: {error}"))),
    }
}

enum Stop {
    Failed(Error),
    Output(io::Error),
}

impl From<Error> for Stop {
    fn from(error: Error) -> Self {
        Self::Failed(error)
    }
}

impl From<io::Error> for Stop {
    fn from(error: io::Error) -> Self {
        Self::Output(error)
    }
}

struct Printer<'p> {
    source: Source,
    namespaces: Namespaces,
    is_json: bool,
    out: &'p mut dyn Write,
    remarks: &'p mut dyn Write,
}

impl Printer<'_> {
    /// Prints the latest entries that pass one of `filters` with the newest last, as a log has them.
    fn entries(&mut self, mut filters: Vec<Filter>, limit: usize, follows: bool) -> Result<Verdict, Stop> {
        let mut entries = Vec::new();
        let mut kept_from_ms = 0;
        for filter in &mut filters {
            let page = self.source.latest(filter, limit)?;
            entries.extend(page.entries);
            kept_from_ms = page.kept_from_ms;
            filter.after = Some(page.last);
        }
        entries.sort_by_key(|entry| (entry.time_ms, entry.id));
        entries.iter().skip(entries.len().saturating_sub(limit)).try_for_each(|entry| self.entry(entry))?;
        let is_too_early = |ms: Option<u64>| ms.is_some_and(|ms| ms < kept_from_ms);
        let ends_too_early = filters.iter().any(|filter| is_too_early(filter.to_ms));
        if ends_too_early || filters.iter().any(|filter| is_too_early(filter.from_ms)) {
            writeln!(self.remarks, "nacre: the journal is only complete from {}", time::shown(kept_from_ms))?;
        }
        if follows { self.follow(filters) } else { Ok(if ends_too_early { Verdict::Bad } else { Verdict::Good }) }
    }

    /// Prints new entries until the process is ended. It waits for a node that restarts.
    fn follow(&mut self, mut filters: Vec<Filter>) -> Result<Verdict, Stop> {
        let mut is_away = false;
        loop {
            self.out.flush()?;
            let mut entries = Vec::new();
            let read = filters.iter_mut().try_for_each(|filter| self.source.advance(filter, &mut entries));
            entries.sort_by_key(|entry| entry.id);
            entries.iter().try_for_each(|entry| self.entry(entry))?;
            match read {
                Ok(()) => is_away = false,
                Err(Error::Unavailable(reason)) if !is_away => {
                    is_away = true;
                    writeln!(self.remarks, "nacre: waiting: {}", one_line(&reason))?;
                }
                Err(Error::Unavailable(_)) => {}
                Err(error) => return Err(error.into()),
            }
            if entries.len() < MAX_PAGE {
                std::thread::sleep(FOLLOW_PAUSE);
            }
        }
    }

    fn entry(&mut self, entry: &Entry) -> io::Result<()> {
        if self.is_json {
            return writeln!(self.out, "{}", escaped_json(&serde_json::to_string(entry)?));
        }
        let mut entry = entry.clone();
        entry.subjects_mut().for_each(|subject| subject.namespace = self.namespaces.shown(&subject.namespace));
        writeln!(self.out, "{}  {}", time::shown(entry.time_ms), one_line(&entry.to_string()))
    }

    fn list(&mut self, key: &ServiceKey, at_ms: u64) -> Result<Verdict, Stop> {
        let past = self.source.past(key, at_ms)?;
        if self.is_json {
            writeln!(self.out, "{}", escaped_json(&serde_json::to_string(&past).map_err(io::Error::from)?))?;
        }
        let Past::Known { hosts, disabled } = &past else {
            writeln!(self.remarks, "nacre: {}", past.excuse(time::shown).unwrap_or_default())?;
            return Ok(Verdict::Bad);
        };
        if self.is_json {
            return Ok(Verdict::Good);
        }
        let name = one_line(&format!("{}/{}", self.namespaces.shown(&key.namespace), key.name));
        writeln!(self.out, "{name} at {}: {}", time::shown(at_ms), counted(hosts.len() + disabled.len(), "instance"))?;
        for host in hosts.iter().chain(disabled) {
            let state = if !host.enabled {
                "drained"
            } else if host.healthy {
                "healthy"
            } else {
                "unhealthy"
            };
            let metadata: Vec<_> =
                host.metadata.iter().flatten().map(|(key, value)| format!("{key}={value}")).collect();
            let (address, cluster) = (with_port(&host.place.ip, host.place.port), &host.place.cluster);
            let line = format!("{address:<21} {state:<9} weight {:<4} {cluster} {}", host.weight, metadata.join(" "));
            writeln!(self.out, "{}", one_line(line.trim_end()))?;
        }
        Ok(Verdict::Good)
    }
}
