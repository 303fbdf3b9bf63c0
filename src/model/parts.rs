//! Takes the instance of a connected client apart, and puts it together again.
//!
//! Such an instance has three parts, each with one writer:
//!
//! | part | writer | content |
//! |---|---|---|
//! | registration | the client | the entries that it sent for this address; the version of the instance is theirs |
//! | override | operators | the fields that they named, each with a stamp of its own |
//! | liveness | the nodes | which node has the connection, and whether the port has ever accepted one |
//!
//! All three are in one row, so they are stored and replicated together. The fields of the [`Instance`] hold what
//! lists show: the first entry with the override on top. [`Layers`] holds the rest. Most instances have one healthy
//! entry and no override, and need no `Layers`.

use serde::{Deserialize, Serialize};

use super::fact::{Stamp, Version};
use super::lifetime::{ConnectedClient, Lifetime, Registered};
use super::overrides::{Entry, Mark, Override};
pub(crate) use super::overrides::{Field, Value};
use super::{Instance, Metadata};

/// What the fields of an [`Instance`] don't show of its three parts.
#[derive(Debug, Clone, PartialEq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase", deny_unknown_fields)]
pub struct Layers {
    pub(crate) client: ConnectedClient,
    /// The first entry as it was registered. Of its metadata, only the overridden keys are here.
    pub(crate) first: Entry,
    pub(crate) further: Vec<Entry>,
    #[serde(rename = "override")]
    pub(crate) over: Override,
    /// Whether the instance is a tombstone because an operator has removed it.
    pub(crate) is_hidden: bool,
}

/// Whether a registration is in force.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum State {
    /// The instance is listed, unless it has expired.
    Registered,
    /// An operator has removed the instance. It returns with its override when the client registers again.
    Hidden,
    /// The client has deregistered or is dead. The next registration starts without the override.
    Ended,
}

/// The instance of a connected client, in the form in which it is changed.
#[derive(Debug, Clone, PartialEq)]
pub(crate) struct Parts {
    pub(crate) first: Entry,
    /// A batch may have several entries for one address.
    pub(crate) further: Vec<Entry>,
    pub(crate) over: Override,
    pub(crate) client: ConnectedClient,
    /// Whether this node shows the instance as unhealthy because it hasn't heard of the client.
    pub(crate) is_silent: bool,
    pub(crate) state: State,
    pub(crate) version: Version,
}

impl Entry {
    /// Returns what a list shows of `instance`.
    pub(crate) fn of(instance: &Instance) -> Self {
        let Instance { weight, enabled, healthy, .. } = *instance;
        let metadata = instance.metadata.clone().unwrap_or_default();
        Self { weight, enabled, healthy, id: instance.id.clone(), app: instance.app.clone(), metadata }
    }

    fn into_instance(self, lifetime: Lifetime, version: Version) -> Instance {
        let Self { weight, enabled, healthy, id, app, metadata } = self;
        Instance { weight, healthy, enabled, lifetime, metadata: Some(metadata), id, app, removed: false, version }
    }
}

impl Parts {
    /// Creates a registration with one entry.
    pub(crate) fn new(first: Entry, client: ConnectedClient) -> Self {
        let (further, over, version) = Default::default();
        Self { first, further, over, client, is_silent: false, state: State::Registered, version }
    }

    /// Takes an instance apart. Returns `None` if it has no connected client.
    pub(crate) fn of(instance: &Instance) -> Option<Self> {
        let (mut client, state) = (instance.connected_client()?.clone(), instance.state()?);
        let (registered, shown) = (client.registered.take(), Entry { healthy: true, ..Entry::of(instance) });
        let is_silent = !instance.healthy && instance.may_be_healthy();
        let mut parts = Self { is_silent, state, version: instance.version, ..Self::new(shown, client) };
        if let Some(Layers { first, further, over, .. }) = instance.layers().cloned() {
            let uncovered = parts.first.metadata.iter().filter(|(key, _)| !over.covers(key));
            let metadata = uncovered.chain(first.metadata.iter()).collect();
            (parts.first, parts.further, parts.over) = (Entry { metadata, ..first }, further, over);
        } else if let Some(Registered { weight, enabled, metadata }) = registered {
            // Rows that were stored at level 2 have no marks. Whatever differs from the registration is the work of an operator.
            let first = Entry { weight, enabled, metadata: metadata.unwrap_or_default(), ..parts.first.clone() };
            let mut shown = std::mem::replace(&mut parts.first, first);
            if shown.metadata.is_empty() {
                // At level 2, an update that names no metadata removes them all. No operator has asked for that.
                shown.metadata = parts.first.metadata.clone();
            }
            parts.follow(&shown, instance.version.stamp);
        }
        Some(parts)
    }

    /// Sets fields for an operator. A field that gets the value of the registration follows the client again.
    pub(crate) fn set(&mut self, values: impl IntoIterator<Item = (Field, Value)>, stamp: Stamp) {
        let registration = self.version.stamp;
        let mark = |(field, value): (Field, Value)| {
            let value = (!self.has_registered(&field, &value)).then_some(value);
            (field, Mark { stamp, registration, value })
        };
        let marks = values.into_iter().map(mark).collect();
        self.over.join(Override { marks, ..Override::default() });
    }

    fn has_registered(&self, field: &Field, value: &Value) -> bool {
        let mut registered = std::iter::once(&self.first).chain(&self.further).map(|entry| entry.get(field));
        match value {
            // Tools read one entry and send all its metadata back. That must not make the other entries equal to it.
            Value::Text(_) => registered.clone().any(|own| own == *value) && registered.all(|own| own != Value::Absent),
            Value::Number(_) | Value::Flag(_) | Value::Absent => registered.all(|own| own == *value),
        }
    }

    /// Sets the fields in which `wanted` differs from what lists show.
    pub(crate) fn follow(&mut self, wanted: &Entry, stamp: Stamp) {
        self.set(self.over.cover(self.first.clone()).differences(wanted), stamp);
    }

    /// Lets all fields follow the client again.
    pub(crate) fn reset(&mut self, stamp: Stamp) {
        self.reset_where(|_, _| true, stamp);
    }

    /// Lets some of the overridden fields follow the client again.
    pub(crate) fn reset_where(&mut self, is_meant: impl Fn(&Field, &Value) -> bool, stamp: Stamp) {
        let mark = Mark { stamp, registration: self.version.stamp, value: None };
        let meant = self.over.values().filter(|(field, value)| is_meant(field, value));
        let marks = meant.map(|(field, _)| (field.clone(), mark.clone())).collect();
        self.over.join(Override { marks, ..Override::default() });
    }

    /// Turns the instance into a tombstone. It keeps the override, because the client may turn out to be alive.
    pub(crate) fn removed(self, state: State) -> Self {
        Self { first: Entry::of(&Instance::default()), further: Vec::new(), is_silent: false, state, ..self }
    }

    /// Puts the instance together.
    pub(crate) fn into_instance(self) -> Instance {
        let Self { mut first, further, over, client, is_silent, state, version } = self;
        let is_hidden = state == State::Hidden;
        let shown = over.cover(first.clone());
        let lifetime = if first.healthy && further.is_empty() && over == Override::default() && !is_hidden {
            Lifetime::Connection(Box::new(ConnectedClient { registered: None, ..client }))
        } else {
            first.metadata = first.metadata.iter().filter(|(key, _)| over.covers(key)).collect::<Metadata>();
            Lifetime::Layered(Box::new(Layers { client, first, further, over, is_hidden }))
        };
        let (healthy, removed) = (shown.healthy && !is_silent, state != State::Registered);
        Instance { healthy, removed, ..shown.into_instance(lifetime, version) }
    }
}

impl Instance {
    pub(crate) fn layers(&self) -> Option<&Layers> {
        if let Lifetime::Layered(layers) = &self.lifetime { Some(layers) } else { None }
    }

    /// Whether the instance has [`Lifetime::Detached`].
    pub(crate) fn is_detached(&self) -> bool {
        matches!(self.lifetime, Lifetime::Detached)
    }

    /// Whether only members that know [`Layers`] can read this instance.
    pub(crate) fn needs_layers(&self) -> bool {
        self.layers().is_some() || self.is_detached()
    }

    /// Returns the state of the registration, or `None` if the instance has no connected client.
    pub(crate) fn state(&self) -> Option<State> {
        self.connected_client().map(|_| match self.layers() {
            _ if !self.removed => State::Registered,
            Some(layers) if layers.is_hidden => State::Hidden,
            Some(_) | None => State::Ended,
        })
    }

    /// Returns the override that a later registration at this address takes over.
    pub(crate) fn bequest(&self) -> Override {
        let living = Parts::of(self).filter(|parts| parts.state != State::Ended);
        living.map_or_else(|| Override::after(self.version.stamp), |parts| parts.over)
    }

    /// Whether a sign of life makes the instance healthy. It doesn't if the client or an operator has said otherwise.
    pub(crate) fn may_be_healthy(&self) -> bool {
        self.layers().is_none_or(|layers| {
            let set = layers.over.values().find(|(field, _)| **field == Field::Healthy);
            set.map_or(layers.first.healthy, |(_, value)| *value == Value::Flag(true))
        })
    }

    /// Returns the Unix time in ms of the latest change by the client or an operator, or 0 if it is unknown.
    pub(crate) fn changed_ms(&self) -> u64 {
        let marks = self.layers().into_iter().flat_map(|layers| &layers.over.marks);
        marks.map(|(_, mark)| mark.stamp).fold(self.version.stamp, Ord::max).wall_ms()
    }

    /// Returns each overridden field with the operator's value and the registered one.
    pub(crate) fn overridden(&self) -> Vec<(Field, Value, Value)> {
        let Some(Parts { first, over, .. }) = Parts::of(self) else { return Vec::new() };
        over.values().map(|(field, value)| (field.clone(), value.clone(), first.get(field))).collect()
    }

    /// Returns what lists show at this address besides the instance itself.
    pub(crate) fn further_entries(&self) -> Vec<Instance> {
        let Some(Layers { client, further, over, .. }) = self.layers() else { return Vec::new() };
        let shown = |entry: &Entry| {
            let mut entry = over.cover(entry.clone());
            // A generated number belongs to the address.
            entry.id = entry.id.or_else(|| self.id.clone().filter(|_| self.wants_number_id()));
            entry.healthy &= self.healthy || !self.may_be_healthy();
            entry.into_instance(Lifetime::Connection(Box::new(client.clone())), self.version)
        };
        further.iter().map(shown).collect()
    }

    /// Whether consumers can't tell this instance from `other`.
    pub(crate) fn looks_like(&self, other: &Self) -> bool {
        if self.connected_client().is_none() || other.connected_client().is_none() {
            return self == other;
        }
        let shown = |one: &Self| one.further_entries().iter().chain([one]).map(Entry::of).collect::<Vec<_>>();
        self == other || shown(self) == shown(other)
    }
}
