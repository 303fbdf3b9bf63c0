//! Turns changes into entries.
//!
//! A change of a configuration has a row in its history, which says all that the entry needs. For each other agreed
//! row, the journal keeps a *summary* without secrets, and an entry is the difference between two summaries. So a
//! request, a snapshot from the leader and the comparison after a crash all give their entries in the same way.

use std::collections::{BTreeMap, HashMap};

use rusqlite::Result;
use serde_json::{Value, json};

use super::backlog::Step;
use super::database::{Database, damage};
use super::detail::Detail;
use super::look::Place;
use crate::commit::feed::Deed;
use crate::model::account::outsider::Outsider;
use crate::model::address::with_port;
use crate::model::configuration::{Operation, Record, RecordKey, Signature};
use crate::model::journal::{Action, Entry, Kind, Subject, Why, maintenance_detail};
use crate::model::labels::Labels;
use crate::model::plural::counted;
use crate::model::rejection::Rejection;
use crate::model::restart::RestoreReport;
use crate::model::settings::{Setting, SettingKey, Switches};
use crate::model::transition::{Difference, Effect, Transition};
use crate::model::{ClusterSettings, HealthChecker, Metadata, Row, Selector, ServiceKey, ServiceSettings, release};
use crate::os::clock::timestamp;
use crate::registry::Registry;

/// The topic of the memos that hold the summaries.
pub(super) const SUMMARIES: &str = "summary";

/// The fields of a row by their names.
type Summary = BTreeMap<String, String>;

/// Returns the entries of a start at `at_ms`.
pub(super) fn start(at_ms: u64, restored: &RestoreReport, registry: &Registry) -> Vec<Entry> {
    let (version, instances, services) = (release::VERSION, registry.instance_count(), registry.service_count());
    let detail = if restored.created {
        format!("nacre {version} with a new store")
    } else {
        format!("nacre {version} has restored {} of {}", counted(instances, "instance"), counted(services, "service"))
    };
    let started = Entry { detail, ..Entry::new(at_ms, Subject::named(Kind::Node, ""), Action::Started) };
    let damage =
        restored.damage.as_ref().map(|damage| trouble(at_ms, "store", format!("the store was damaged: {damage}")));
    let restoration = restored.new_restoration().map(|restoration| Entry {
        detail: restoration.describe(utc),
        ..Entry::new(at_ms, Subject::named(Kind::Node, "backup"), Action::Updated)
    });
    [started].into_iter().chain(restoration).chain(damage).collect()
}

/// Formats a Unix time in ms for a detail, whose readers may be in any zone.
fn utc(ms: u64) -> String {
    timestamp(ms).strftime("%Y-%m-%d %H:%M:%S UTC").to_string()
}

pub(super) fn trouble(at_ms: u64, name: &str, detail: String) -> Entry {
    Entry { detail, ..Entry::new(at_ms, Subject::named(Kind::Trouble, name), Action::Began) }
}

/// Returns the entry that says `what` the history or the journal has lost, and by which `setting`.
pub(super) fn erasure(at_ms: u64, name: &str, what: &str, setting: &str) -> Entry {
    let detail = format!("{what} erased by {setting}");
    Entry { detail, ..Entry::new(at_ms, Subject::named(Kind::Node, name), Action::Removed) }
}

/// Returns the entry that says that others are missing from `at_ms` on.
pub(super) fn dropped(at_ms: u64, detail: String) -> Entry {
    Entry { detail, cause: Some(Why::Room), ..Entry::new(at_ms, Subject::named(Kind::Node, ""), Action::Gap) }
}

/// Returns an entry with the time, cause and author of a change.
pub(super) fn entry(at_ms: u64, deed: &Deed, subject: Subject, action: Action) -> Entry {
    let author = deed.author.as_ref();
    let time_ms = author.filter(|_| deed.is_agreed).map_or(at_ms, Signature::time_ms);
    let user = author.and_then(|author| author.user.as_deref()).map(str::to_owned);
    let address = author.map(|author| author.address.to_string());
    Entry { cause: Some(deed.cause), user, address, ..Entry::new(time_ms, subject, action) }
}

/// An entry has one action. If `enabled` and the health change together, it names the former.
fn update(Difference { before, after, healthy, enabled, weight }: Difference<'_>) -> (Action, String) {
    let action = match (enabled, healthy) {
        (Some(false), _) => Action::Drained,
        (Some(true), _) => Action::Enabled,
        (None, Some(false)) => Action::Unhealthy,
        (None, Some(true)) => Action::Recovered,
        (None, None) => Action::Updated,
    };
    let mut detail = Detail::default();
    let [old, new] = [before, after].map(|one| Vec::from_iter(one.metadata.iter().flat_map(Metadata::iter)));
    detail.compare("metadata.", &old, &new);
    if let Some(weight) = weight {
        detail.add(["", "weight"], Some(&before.weight.to_string()), Some(&weight.to_string()));
    }
    (action, detail.finish())
}

/// Returns the entry for a change of an instance.
pub(super) fn instance(at_ms: u64, deed: &Deed, service: &ServiceKey, place: &Place, change: &Transition) -> Entry {
    let (action, detail) = match (change.effect(), deed.cause) {
        (Effect::Added, _) => (Action::Registered, String::new()),
        (Effect::Removed, Why::Silence) => (Action::Expired, String::new()),
        (Effect::Removed, Why::Request) => (Action::Deregistered, String::new()),
        (Effect::Removed, _) => (Action::Removed, String::new()),
        (Effect::Changed(difference), _) => update(difference),
    };
    let mut entry = entry(at_ms, deed, Subject::of_service(Kind::Instance, service), action);
    entry.instance = Some(with_port(&place.ip, place.port));
    entry.detail = match &deed.maintenance {
        Some(_) if action == Action::Registered => "under maintenance".to_owned(),
        Some(maintenance) => maintenance_detail(&maintenance.reason),
        None => Rejection::append(detail, deed.rejection),
    };
    entry
}

/// Names the fields that differ, such as `weight: 1 → 0.2`.
fn difference(before: &Summary, after: &Summary) -> String {
    let [before, after] =
        [before, after].map(|all| Vec::from_iter(all.iter().map(|(name, value)| (&**name, &**value))));
    let mut detail = Detail::default();
    detail.compare("", &before, &after);
    detail.finish()
}

/// Flattens JSON to fields such as `metadata.zone`.
fn summary(value: Value) -> Summary {
    let (mut summary, mut open) = (Summary::new(), vec![(String::new(), value)]);
    while let Some((name, value)) = open.pop() {
        match value {
            Value::Object(fields) => {
                let path = |key| if name.is_empty() { key } else { format!("{name}.{key}") };
                open.extend(fields.into_iter().map(|(key, value)| (path(key), value)));
            }
            Value::Null => {}
            Value::String(text) => drop(summary.insert(name, text)),
            other => drop(summary.insert(name, other.to_string())),
        }
    }
    summary
}

/// Returns `value` as it is printed. Taken directly, a number with single precision would gain digits.
fn printed(value: &impl serde::Serialize) -> Value {
    serde_json::to_string(value).and_then(|json| serde_json::from_str(&json)).unwrap_or_default()
}

/// Returns a byte or two that usually change with a secret, and are too few to find it by.
fn trace_of(secret: &str) -> u16 {
    crc32fast::hash(secret.as_bytes()) as u16
}

fn pairs(metadata: &Metadata) -> BTreeMap<&str, &str> {
    metadata.iter().collect()
}

fn of_service(settings: &ServiceSettings) -> Summary {
    let selector = match &settings.selector {
        Selector::None => None,
        Selector::Label { expression, .. } => Some(expression),
    };
    let threshold = Some(settings.protect_threshold).filter(|threshold| *threshold != 0.0);
    summary(
        json!({ "protectThreshold": printed(&threshold), "selector": selector, "metadata": pairs(&settings.metadata) }),
    )
}

fn of_cluster(settings: &ClusterSettings) -> Summary {
    let mut fields = summary(match &settings.checker {
        HealthChecker::Tcp => json!({ "checker": "TCP" }),
        HealthChecker::None => json!({ "checker": "NONE" }),
        HealthChecker::Http { path, headers, expected_code } => {
            let path = path.split('?').next();
            json!({ "checker": "HTTP", "path": path, "headers": trace_of(headers) as u8, "code": expected_code })
        }
        HealthChecker::Mysql { user, pwd, cmd } => {
            json!({ "checker": "MYSQL", "user": user, "password": pwd.as_deref().map(|pwd| trace_of(pwd) as u8), "cmd": cmd })
        }
    });
    let shown = settings.shown_metadata();
    let (port, use_own, metadata) = (settings.check_port, settings.use_instance_port, pairs(&shown));
    fields.extend(summary(json!({ "checkPort": port, "useInstancePort": use_own, "metadata": metadata })));
    fields
}

/// An agreed row as the journal sees it.
struct Item {
    subject: Subject,
    /// Tells the rows of one subject apart, such as `role ops`.
    part: String,
    /// `None` if the row is removed.
    summary: Option<Summary>,
}

impl Item {
    fn of(row: &Row) -> Option<Self> {
        let account = |name: &str| Subject::named(Kind::Account, name);
        let (subject, part, summary) = match row {
            Row::Service(key, settings) => {
                (Subject::of_service(Kind::Service, key), String::new(), settings.as_deref().map(of_service))
            }
            Row::Cluster(key, settings) => {
                let part = format!("cluster {}", key.name);
                (Subject::of_service(Kind::Service, &key.service), part, settings.as_deref().map(of_cluster))
            }
            Row::Setting(key, setting) => {
                let (subject, part) = match key {
                    SettingKey::Switches => (Subject::named(Kind::Switch, ""), String::new()),
                    SettingKey::Namespace(id) => {
                        (Subject { namespace: id.to_string(), ..Subject::named(Kind::Namespace, "") }, String::new())
                    }
                    SettingKey::User(user) => (account(user), String::new()),
                    SettingKey::Role { role, user } => (account(user), format!("role {role}")),
                    SettingKey::Permission { role, resource, action } => {
                        (account(role), format!("permission {action} for {resource}"))
                    }
                    SettingKey::Grantee(user) => (account(user), "granted roles".to_owned()),
                    SettingKey::RaftPosition => return None,
                };
                (subject, part, setting.as_deref().map(of_setting))
            }
            Row::Maintenance(key, maintenance) => {
                let fields = maintenance.as_ref().map(|one| summary(json!({ "reason": one.reason })));
                (Subject::of_service(Kind::Instance, &key.service), key.endpoint.to_string(), fields)
            }
            Row::Instance(..) | Row::Subscription(..) | Row::Configuration(..) => return None,
        };
        Some(Self { subject, part, summary })
    }

    fn key(&self) -> String {
        serde_json::to_string(&(&self.subject, &self.part)).unwrap_or_default()
    }

    /// Returns the summary that holds while there is no row. Such a row is never created or removed, only changed.
    fn default_summary(&self) -> Option<Summary> {
        match self.subject.kind {
            Kind::Switch => Some(summary(printed(&Switches::default()))),
            Kind::Service if !self.part.is_empty() => Some(of_cluster(&ClusterSettings::default())),
            _ => None,
        }
    }
}

fn of_setting(setting: &Setting) -> Summary {
    summary(match setting {
        Setting::Switches(switches) => printed(switches),
        Setting::Namespace(namespace) => json!({ "name": namespace.name, "description": namespace.description }),
        Setting::User(user) => match Outsider::read(&user.password_hash) {
            Some(outsider) => json!({ "roles": outsider.shown_roles() }),
            None => json!({ "password": trace_of(&user.password_hash) }),
        },
        Setting::Grantee(grantee) => json!({ "unconfirmed": Vec::from_iter(grantee.unconfirmed.clone()).join(" ") }),
        Setting::Role(_) | Setting::Permission(_) | Setting::RaftPosition(_) => json!({}),
    })
}

/// Returns the entry for a row about configurations, if it has one.
fn of_configuration(key: &RecordKey, record: Option<&Record>, at_ms: u64, deed: &Deed) -> Option<Entry> {
    let beta =
        |key, action| Entry { detail: "beta".into(), ..entry(at_ms, deed, Subject::of_configuration(key), action) };
    let (entry, by) = match (key, record) {
        (RecordKey::History(key, number), Some(Record::History(revision))) => {
            let action = match revision.operation {
                Operation::Create => Action::Created,
                Operation::Update => Action::Updated,
                Operation::Remove => Action::Removed,
            };
            let (reference, detail) = (Some(*number), revision.content.variant().unwrap_or_default().into());
            (Entry { reference, detail, ..entry(at_ms, deed, Subject::of_configuration(key), action) }, &revision.by)
        }
        (RecordKey::Beta(key), Some(Record::Beta(text))) if !text.content.has_history() => {
            (beta(key, if text.created == text.modified { Action::Created } else { Action::Updated }), &text.modified)
        }
        (RecordKey::Beta(key), None) => return Some(beta(key, Action::Removed)),
        (RecordKey::Value(key), Some(Record::Value(value))) => {
            let action = if value.created == value.modified { Action::Created } else { Action::Updated };
            let detail = if value.is_secret() { "secret" } else { "" }.into();
            (Entry { detail, ..entry(at_ms, deed, Subject::of_value(key), action) }, &value.modified)
        }
        (RecordKey::Value(key), None) => return Some(entry(at_ms, deed, Subject::of_value(key), Action::Removed)),
        (RecordKey::Doubt, None) => {
            return Some(entry(at_ms, deed, Subject::named(Kind::Node, "doubt"), Action::Dismissed));
        }
        _ => return None,
    };
    let entry = Entry { time_ms: by.time_ms(), ..entry };
    // As in Nacos, the history has the address that the client claims, and without a login also the user.
    let (user, address) = (by.user.as_deref().map(str::to_owned), Some(by.address.to_string()));
    Some(if deed.author.is_some() { entry } else { Entry { cause: Some(Why::Store), user, address, ..entry } })
}

impl Database {
    /// Returns the names of the namespaces, for a reader that has only the journal.
    pub(crate) fn labels(&self) -> Result<Labels> {
        let mut all: HashMap<_, _> =
            self.memos(SUMMARIES)?.into_iter().map(|(key, value)| (key, Some(value))).collect();
        for step in self.unapplied().iter().flat_map(|backlog| &backlog.steps) {
            if let Step::Memo { topic, key, value } = step
                && topic == SUMMARIES
            {
                all.insert(key.clone(), value.clone());
            }
        }
        let label = |(key, value): (String, Option<String>)| {
            let (subject, _): (Subject, String) = serde_json::from_str(&key).ok()?;
            let name = serde_json::from_str::<Summary>(&value?).ok()?.remove("name")?;
            (subject.kind == Kind::Namespace).then_some((subject.namespace, name))
        };
        Ok(all.into_iter().filter_map(label).collect())
    }

    /// Adds the entry for a row that is no instance. `had_service` says whether its service was there, stored or not.
    pub(super) fn note_row(&mut self, row: &Row, had_service: bool, at_ms: u64, deed: &Deed) -> Result<()> {
        if let Row::Configuration(key, record) = row {
            return of_configuration(key, record.as_ref(), at_ms, deed).map_or(Ok(()), |entry| self.add_once(&entry));
        }
        let Some(item) = Item::of(row) else { return Ok(()) };
        let known = self.memo(SUMMARIES, &item.key())?;
        let unstored = had_service.then(|| of_service(&ServiceSettings::default()));
        self.change_item(item, known.as_deref(), unstored, Some((at_ms, deed)))
    }

    /// Keeps the summary of a maintenance. It gets an entry of its own if it has a `deed`.
    pub(super) fn note_maintenance(&mut self, row: &Row, deed: Option<(u64, &Deed)>) -> Result<()> {
        let Some(item) = Item::of(row) else { return Ok(()) };
        let known = self.memo(SUMMARIES, &item.key())?;
        self.change_item(item, known.as_deref(), None, deed)
    }

    /// Replaces the `known` summary of an item. The difference becomes an entry if the change has a time and a `deed`.
    fn change_item(
        &mut self,
        item: Item,
        known: Option<&str>,
        unstored: Option<Summary>,
        deed: Option<(u64, &Deed)>,
    ) -> Result<()> {
        let json = item.summary.as_ref().and_then(|summary| serde_json::to_string(summary).ok());
        if json.as_deref() != known {
            self.keep_memo(&super::Memo { topic: SUMMARIES, key: item.key(), value: json })?;
        }
        let Some((at_ms, deed)) = deed else { return Ok(()) };
        let known = known.map(|json| serde_json::from_str(json).map_err(|_| damage("a summary"))).transpose()?;
        let (default, none) = (item.default_summary(), Summary::new());
        let (before, after) = (known.or(unstored).or(default.clone()), item.summary.or(default));
        let (action, fields) = match (&before, &after) {
            _ if before == after => return Ok(()),
            // The only items about instances are maintenances.
            _ if item.subject.kind == Kind::Instance => {
                let action = if after.is_some() { Action::Drained } else { Action::Enabled };
                let detail =
                    maintenance_detail(&after.or(before).and_then(|mut all| all.remove("reason")).unwrap_or_default());
                let instance = Some(item.part);
                return self.add(&Entry { instance, detail, ..entry(at_ms, deed, item.subject, action) }, false);
            }
            // Of a new account, only the roles from groups are worth showing.
            (None, Some(after)) if item.subject.kind != Kind::Account || after.contains_key("roles") => {
                (Action::Created, difference(&none, after))
            }
            (None, _) => (Action::Created, String::new()),
            (Some(_), None) => (Action::Removed, String::new()),
            (Some(before), Some(after)) => (Action::Updated, difference(before, after)),
        };
        let detail = [item.part, fields].into_iter().filter(|part| !part.is_empty()).collect::<Vec<_>>().join(", ");
        self.add(&Entry { detail, ..entry(at_ms, deed, item.subject, action) }, deed.is_routine)
    }

    /// Compares the journal with all agreed `rows`, and adds the entries that it has missed. A journal that `is_new`
    /// can't know what has changed, so it only gets those of the history of configurations.
    pub(super) fn fill_in(&mut self, rows: &[Row], at_ms: u64, is_new: bool) -> Result<()> {
        let mut known: HashMap<String, String> = self.memos(SUMMARIES)?.into_iter().collect();
        let (found, mut published) = ((!is_new).then_some((at_ms, &Deed::FOUND)), Vec::new());
        for row in rows {
            if let Row::Configuration(key, record) = row {
                published.extend(of_configuration(key, record.as_ref(), at_ms, &Deed::FOUND));
            } else if let Some(item) = Item::of(row) {
                let known = known.remove(&item.key());
                self.change_item(item, known.as_deref(), None, found)?;
            }
        }
        for (key, known) in known {
            let (subject, part) = serde_json::from_str(&key).map_err(|_| damage("a summary"))?;
            self.change_item(Item { subject, part, summary: None }, Some(&known), None, found)?;
        }
        published.sort_by_key(|entry| (entry.time_ms, entry.reference));
        published.iter().try_for_each(|entry| self.add_once(entry))
    }
}
