//! Finds what has changed since a copy, for `nacre migrate --verify`.
//!
//! The copy leaves a file in the data folder with a *fingerprint* of each thing: its name and a checksum of its content.
//! A later reading of Nacos is compared with that file and not with the store, so changes in nacre are never taken for
//! changes in Nacos. They are listed apart, because going back to Nacos would undo them.
//!
//! Fingerprints leave out what changes by itself, such as the health of instances and the places in lists.

use std::collections::{BTreeMap, BTreeSet};
use std::io::{self, Write};
use std::path::Path;
use std::{fmt, fs};

use serde::{Deserialize, Serialize};
use serde_json::{Value, json};

use super::services::name_of;
use crate::error::{Error, Result, one_line};
use crate::model::address::{canonical, with_port};
use crate::model::configuration::RecordKey;
use crate::model::kind::RowKind;
use crate::model::settings::{Setting, SettingKey};
use crate::model::{Instance, Row};
use crate::store::datadir::DataDir;
use crate::store::datadir::layout::MIGRATED;

/// For the name of each kind, the checksums of its things by their names.
#[derive(Default, Serialize, Deserialize)]
pub(super) struct Fingerprints(BTreeMap<String, BTreeMap<String, u32>>);

impl Fingerprints {
    pub(super) fn of<'r>(rows: impl Iterator<Item = &'r Row>) -> Self {
        let mut all = Self::default();
        for (kind, (name, content)) in rows.filter_map(|row| Some((RowKind::of(row), describe(row)?))) {
            let sum = crc32fast::hash(content.to_string().as_bytes());
            all.0.entry(kind.name().to_owned()).or_default().insert(name, sum);
        }
        all
    }

    pub(super) fn add_left_out(&mut self, kind: RowKind, name: &str) {
        self.0.entry(format!("{} that can't be copied", kind.name())).or_default().insert(name.to_owned(), 0);
    }

    pub(super) fn read(dir: &Path) -> Result<Self> {
        let path = dir.join(MIGRATED);
        let read = fs::read(&path).and_then(|bytes| Ok(serde_json::from_slice(&bytes)?));
        read.map_err(|error| {
            Error::Setup(format!("there is no copy to verify, because {} can't be read: {error}", path.display()))
        })
    }

    pub(super) fn write(&self, dir: &Path) -> io::Result<()> {
        DataDir::at(dir).replace(MIGRATED, |file| file.write_all(&serde_json::to_vec(self)?))
    }

    /// Returns a line for each thing of this kind that is different in `later`.
    fn changes(&self, later: &Self, kind: &str) -> Vec<String> {
        let none = BTreeMap::new();
        let [before, after] = [self, later].map(|all| all.0.get(kind).unwrap_or(&none));
        let names: BTreeSet<&String> = before.keys().chain(after.keys()).collect();
        let line = |name: &String| match (before.get(name), after.get(name)) {
            (None, _) => Some(format!("new: {name}")),
            (_, None) => Some(format!("removed: {name}")),
            (before, after) => (before != after).then(|| format!("changed: {name}")),
        };
        names.into_iter().filter_map(line).collect()
    }
}

/// Returns the name and the content of a row, or `None` if Nacos has no such thing.
fn describe(row: &Row) -> Option<(String, Value)> {
    Some(match row {
        Row::Instance(key, instance) => {
            let address = with_port(&canonical(&key.ip), key.port);
            let name = format!("{address} of {} in {}", key.cluster, name_of(&key.service));
            let instance = instance.as_deref()?;
            let entry = |one: &Instance| json!([one.weight, one.enabled, one.metadata]).to_string();
            (name, json!(instance.further_entries().iter().chain([instance]).map(entry).collect::<BTreeSet<_>>()))
        }
        Row::Service(key, settings) => (name_of(key), json!(settings)),
        Row::Cluster(key, settings) => (format!("{} in {}", key.name, name_of(&key.service)), json!(settings)),
        Row::Setting(key, setting) => (name_of_setting(key)?, content_of_setting(setting.as_deref()?)),
        Row::Configuration(RecordKey::Current(key) | RecordKey::Beta(key), Some(record)) => {
            (key.to_string(), json!(record.content()))
        }
        Row::Configuration(RecordKey::Variant(key, name), Some(record)) => {
            (format!("{key} ({name})"), json!(record.content()))
        }
        Row::Configuration(..) | Row::Subscription(..) | Row::Maintenance(..) => return None,
    })
}

fn name_of_setting(key: &SettingKey) -> Option<String> {
    match key {
        SettingKey::Switches => Some("all".to_owned()),
        SettingKey::Namespace(name) | SettingKey::User(name) => Some(name.to_string()),
        SettingKey::Role { role, user } => Some(format!("{role} of {user}")),
        SettingKey::Permission { role, resource, action } => Some(format!("{action} on {resource} for {role}")),
        SettingKey::RaftPosition | SettingKey::Grantee(_) => None,
    }
}

fn content_of_setting(setting: &Setting) -> Value {
    match setting {
        Setting::Switches(switches) => json!(switches),
        Setting::Namespace(namespace) => json!([namespace.name, namespace.description]),
        Setting::User(user) => json!(user.password_hash),
        Setting::Role(_) | Setting::Permission(_) | Setting::RaftPosition(_) | Setting::Grantee(_) => Value::Null,
    }
}

/// What has changed since a copy. It prints as one list for each server and kind.
#[derive(Debug)]
pub(crate) struct Changes {
    in_nacos: BTreeMap<String, Vec<String>>,
    in_nacre: BTreeMap<String, Vec<String>>,
}

impl Changes {
    pub(super) fn since(copy: &Fingerprints, nacos: &Fingerprints, nacre: &Fingerprints) -> Self {
        let compare = |later: &Fingerprints, kinds: Vec<&str>| {
            let lists = kinds.into_iter().map(|kind| (kind.to_owned(), copy.changes(later, kind)));
            lists.filter(|(_, lines)| !lines.is_empty()).collect()
        };
        // Clients bring their ephemeral instances along when they go back.
        let lasting = RowKind::ALL.iter().filter(|kind| kind.is_agreed()).map(|kind| kind.name());
        Self {
            in_nacos: compare(nacos, copy.0.keys().chain(nacos.0.keys()).map(String::as_str).collect()),
            in_nacre: compare(nacre, lasting.collect()),
        }
    }

    /// Whether Nacos still has exactly what was copied.
    pub(crate) fn is_source_unchanged(&self) -> bool {
        self.in_nacos.is_empty()
    }
}

impl fmt::Display for Changes {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        for (server, lists) in [("nacre", &self.in_nacre), ("Nacos", &self.in_nacos)] {
            for (kind, lines) in lists {
                writeln!(f, "Changes of the {kind} in {server}:")?;
                lines.iter().try_for_each(|line| writeln!(f, "  {}", one_line(line)))?;
                writeln!(f)?;
            }
        }
        if !self.in_nacre.is_empty() {
            writeln!(f, "Going back to Nacos would undo the changes in nacre.")?;
        }
        match self.in_nacos.values().map(Vec::len).sum() {
            0_usize => writeln!(f, "Nothing has changed in Nacos since the copy."),
            count if !self.in_nacre.is_empty() => {
                writeln!(f, "Changes in Nacos since the copy: {count}. A new copy would lack the changes in nacre.")
            }
            count => writeln!(f, "Changes in Nacos since the copy: {count}. Copy again, or repeat them in nacre."),
        }
    }
}
