//! Holds what operators have set on top of the registration of a connected client.
//!
//! An *override* has one mark for each field that an operator has named. Of two marks for a field, the later one wins.
//! So changes of different fields on different members all survive, in whatever order the members learn of them.
//!
//! An override belongs to one process. Each mark names the registration that the operator saw, and the override knows
//! when the previous process at this address ended. A mark for an earlier registration is dropped, however late it
//! arrives.
//!
//! A process can be wrongly taken for ended, when another client leaves its address. It has then *outlived* that end.
//! Its marks name the end as their registration from then on, also those that are still on their way.

use std::collections::BTreeMap;

use serde::{Deserialize, Serialize};

use super::Metadata;
use super::fact::Stamp;

/// A mark that takes a change back is dropped when another mark is this much younger: a day, as for tombstones.
const KEEP_US: u64 = 86_400_000_000;
/// The mark of this key names the latest outlived end. It has no value, so no list shows it, and releases up to 0.4.0
/// store it and pass it on like that of a key which an operator has reset.
const OUTLIVED: &str = "nacre.outlived-end";

/// Something that an operator can set.
#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub(crate) enum Field {
    Weight,
    Enabled,
    Healthy,
    App,
    /// One key of the metadata.
    Key(Box<str>),
}

/// The value of a [`Field`].
#[derive(Debug, Clone, PartialEq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub(crate) enum Value {
    Number(f64),
    Flag(bool),
    Text(Box<str>),
    /// The metadata don't have the key, or the application has no name.
    Absent,
}

impl Value {
    fn of_text(text: Option<&str>) -> Self {
        text.map_or(Self::Absent, |text| Self::Text(text.into()))
    }
}

/// One element of a list of instances, without its address.
#[derive(Debug, Clone, PartialEq, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub(crate) struct Entry {
    pub(crate) weight: f64,
    pub(crate) enabled: bool,
    pub(crate) healthy: bool,
    pub(crate) id: Option<Box<str>>,
    pub(crate) app: Option<Box<str>>,
    pub(crate) metadata: Metadata,
}

impl Entry {
    pub(crate) fn get(&self, field: &Field) -> Value {
        match field {
            Field::Weight => Value::Number(self.weight),
            Field::Enabled => Value::Flag(self.enabled),
            Field::Healthy => Value::Flag(self.healthy),
            Field::App => Value::of_text(self.app.as_deref()),
            Field::Key(key) => Value::of_text(self.metadata.get(key)),
        }
    }

    /// Returns the weight, the flag `enabled` and the metadata of `other`, as far as they differ from this entry's.
    pub(crate) fn differences(&self, other: &Self) -> Vec<(Field, Value)> {
        let keys = self.metadata.iter().chain(other.metadata.iter()).map(|(key, _)| Field::Key(key.into()));
        let fields = [Field::Weight, Field::Enabled].into_iter().chain(keys);
        let values = fields.map(|field| (field.clone(), other.get(&field)));
        values.filter(|(field, value)| self.get(field) != *value).collect()
    }
}

/// The latest thing that an operator has said about one field.
#[derive(Debug, Clone, PartialEq, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub(crate) struct Mark {
    /// The stamp of the operator's request.
    pub(crate) stamp: Stamp,
    /// The stamp of the registration that the request has found.
    pub(crate) registration: Stamp,
    /// `None` if the field follows the client again.
    pub(crate) value: Option<Value>,
}

impl Mark {
    /// Two members may have carried out the same request with different results, so more than the stamp counts.
    fn rank(&self) -> (Stamp, Stamp, bool) {
        (self.stamp, self.registration, self.value.is_some())
    }
}

/// All that operators have set for one instance.
#[derive(Debug, Clone, Default, PartialEq, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub(crate) struct Override {
    /// When the previous process at this address ended.
    pub(crate) since: Stamp,
    /// The marks in the order of their fields.
    pub(crate) marks: Vec<(Field, Mark)>,
}

fn outlived(marks: &[(Field, Mark)]) -> Stamp {
    let ends = marks.iter().filter(|(field, _)| matches!(field, Field::Key(key) if &**key == OUTLIVED));
    // An operator may set that key too. Such a mark is stamped later than its registration, unlike one from `outlive`.
    ends.filter(|(_, mark)| mark.stamp <= mark.registration)
        .map(|(_, mark)| mark.registration)
        .max()
        .unwrap_or_default()
}

impl Override {
    /// Iterates over the fields that are overridden now.
    pub(crate) fn values(&self) -> impl Iterator<Item = (&Field, &Value)> {
        self.marks.iter().filter_map(|(field, mark)| Some((field, mark.value.as_ref()?)))
    }

    /// Whether a field is overridden for a process that would have ended at `end`.
    pub(crate) fn has_values_before(&self, end: Stamp) -> bool {
        self.marks.iter().any(|(_, mark)| mark.value.is_some() && mark.registration < end)
    }

    /// Returns `entry` with this override on top.
    pub(crate) fn cover(&self, mut entry: Entry) -> Entry {
        let mut keys = Vec::new();
        for (field, value) in self.values() {
            match (field, value) {
                (Field::Weight, Value::Number(weight)) => entry.weight = *weight,
                (Field::Enabled, Value::Flag(flag)) => entry.enabled = *flag,
                (Field::Healthy, Value::Flag(flag)) => entry.healthy = *flag,
                (Field::App, Value::Text(app)) => entry.app = Some(app.clone()),
                (Field::Key(key), Value::Text(text)) => keys.push((&**key, &**text)),
                _ => {}
            }
        }
        if !self.marks.is_empty() {
            entry.metadata = entry.metadata.iter().filter(|(key, _)| !self.covers(key)).chain(keys).collect();
        }
        entry
    }

    /// Whether an operator has set or removed this key of the metadata.
    pub(crate) fn covers(&self, key: &str) -> bool {
        let wanted = Field::Key(key.into());
        let found = self.marks.binary_search_by(|(field, _)| field.cmp(&wanted)).ok();
        found.and_then(|at| self.marks.get(at)).is_some_and(|(_, mark)| mark.value.is_some())
    }

    /// Adds what `other` knows. The result doesn't depend on which of the two is `self`.
    pub(crate) fn join(&mut self, other: Self) {
        self.since = self.since.max(other.since);
        let mut marks: Vec<_> = self.marks.drain(..).chain(other.marks).collect();
        marks.retain(|(_, mark)| mark.registration >= self.since);
        let outlived = outlived(&marks);
        marks.iter_mut().for_each(|(_, mark)| mark.registration = mark.registration.max(outlived));
        marks.sort_by_key(|(_, mark)| mark.rank());
        let oldest_us = marks.last().map_or(0, |(_, mark)| mark.stamp.time_us.saturating_sub(KEEP_US));
        let mut latest = BTreeMap::new();
        latest.extend(marks);
        latest.retain(|_, mark: &mut Mark| mark.value.is_some() || mark.stamp.time_us >= oldest_us);
        self.marks = latest.into_iter().collect();
    }

    /// Returns the override of a process that has started after `ended`.
    pub(crate) fn after(ended: Stamp) -> Self {
        Self { since: ended, marks: Vec::new() }
    }

    /// Keeps the marks of a process that was wrongly taken for ended at `ended`.
    pub(crate) fn outlive(&mut self, ended: Stamp) {
        let mark = Mark { stamp: ended, registration: ended, value: None };
        self.join(Self { since: self.since, marks: vec![(Field::Key(OUTLIVED.into()), mark)] });
    }

    /// Returns the latest end that the process has outlived, or the earliest stamp if there is none.
    pub(crate) fn outlived(&self) -> Stamp {
        outlived(&self.marks)
    }

    /// Drops what is only needed to agree with other members.
    pub(crate) fn forget_history(&mut self) {
        self.since = Stamp::default();
        self.marks.retain(|(_, mark)| mark.value.is_some());
    }
}
