//! Defines the entries of the journal, which says what has happened on a node.
//!
//! An entry has a time, a [`Subject`], an [`Action`], the reason [`Why`], and the user with their address. It never
//! holds the text of a configuration, a password or a token. The words of the enums are part of the API and of the
//! journal's file, so they never change.

use std::fmt;

use serde::{Deserialize, Serialize};

use super::configuration::Key;
use super::configuration::value::ValueKey;
use super::plural::counted;
use super::rejection::Rejection;
use super::{GROUP_SEPARATOR, Instance, ServiceKey, group_end};

/// Defines an enum whose variants each have one word.
macro_rules! worded {
    ($(#[$about:meta])* $name:ident { $($(#[$meaning:meta])* $variant:ident = $word:literal,)* }) => {
        $(#[$about])*
        #[derive(Debug, Clone, Copy, PartialEq, Eq, Hash, PartialOrd, Ord, Serialize, Deserialize)]
        pub(crate) enum $name { $($(#[$meaning])* #[serde(rename = $word)] $variant,)* }

        impl $name {
            pub(crate) const ALL: &[Self] = &[$(Self::$variant),*];

            pub(crate) fn word(self) -> &'static str {
                match self { $(Self::$variant => $word,)* }
            }

            pub(crate) fn named(word: &str) -> Option<Self> {
                Self::ALL.iter().copied().find(|one| one.word() == word)
            }
        }
    };
}

worded! {
    /// The sort of thing that an entry is about.
    Kind {
        Instance = "instance",
        Service = "service",
        Configuration = "configuration",
        Namespace = "namespace",
        Account = "account",
        Switch = "switch",
        /// A start, a stop or an unfit spell of the node, or a gap in all lists.
        Node = "node",
        /// A time in which a service has no usable instance.
        Outage = "outage",
        /// A condition of the node that needs an operator.
        Trouble = "trouble",
        /// A time in which a service is unstable or reduced.
        Incident = "incident",
        /// A request for a name that doesn't exist, while a near one does, or for a configuration that the client may not read.
        Miss = "miss",
        /// A value that configurations refer to.
        Value = "value",
    }
}

worded! {
    /// What has happened to the subject of an entry.
    Action {
        Registered = "registered",
        Unhealthy = "unhealthy",
        Recovered = "recovered",
        Drained = "drained",
        Enabled = "enabled",
        Expired = "expired",
        Deregistered = "deregistered",
        Created = "created",
        Updated = "updated",
        Removed = "removed",
        Started = "started",
        Stopped = "stopped",
        Unfit = "unfit",
        Fit = "fit",
        /// Changes of instances are left out from here on.
        Gap = "gap",
        Began = "began",
        Ended = "ended",
        Dismissed = "dismissed",
        Requested = "requested",
    }
}

worded! {
    /// The cause of an entry.
    Why {
        Request = "request",
        Beat = "beat",
        /// The client gave no sign of life within its timeout.
        Silence = "silence",
        /// The connection of the client has ended, and its port is closed.
        Death = "death",
        Check = "check",
        /// Another member has sent the change.
        Peer = "peer",
        /// The service had no instances for a while.
        Empty = "empty",
        /// The journal has missed the change, and has found it in the store.
        Store = "store",
        /// The node was not running.
        Downtime = "downtime",
        /// There were more changes than the journal takes.
        Flood = "flood",
        /// The journal had no room, or could not be written.
        Room = "room",
        /// The system clock was set.
        Clock = "clock",
        /// The outage has lasted for a day.
        Age = "age",
    }
}

impl Kind {
    /// The kinds whose subject is a service or belongs to one.
    pub(crate) const OF_SERVICES: [Self; 4] = [Self::Instance, Self::Service, Self::Outage, Self::Incident];

    /// The kinds that a journal's file only has from its version 2 on.
    pub(crate) const SINCE_0_3: [Self; 3] = [Self::Incident, Self::Miss, Self::Value];

    /// Whether the entries are about an incident of any form.
    pub(crate) fn is_incident(self) -> bool {
        matches!(self, Self::Outage | Self::Incident)
    }

    /// Returns the place of the kind in a message. What needs an operator comes first.
    pub(crate) fn rank(self) -> usize {
        [Self::Outage, Self::Incident, Self::Trouble].iter().take_while(|urgent| **urgent != self).count()
    }

    /// Reads a list such as `outage,trouble`. The error says what is allowed.
    pub(crate) fn list(text: &str) -> Result<Vec<Self>, String> {
        let words = text.split(',').map(str::trim).filter(|word| !word.is_empty());
        words.map(|word| Self::named(&word.to_lowercase())).collect::<Option<_>>().ok_or_else(Self::allowed)
    }

    /// Describes a valid list of kinds, for an error message.
    pub(crate) fn allowed() -> String {
        let all: Vec<_> = Self::ALL.iter().map(|kind| kind.word()).collect();
        format!("a list of {}", all.join(", "))
    }
}

/// Explains a [`Why::Request`] that has only set the health. It has no word of its own, because 0.7.0 couldn't read one.
pub(crate) const MARKED_UNHEALTHY: &str = "it was marked as unhealthy";

/// The detail of an entry begins with this word if a maintenance has taken its instance offline or put it online.
const MAINTENANCE: &str = "maintenance";

/// Returns the detail of such an entry.
pub(crate) fn maintenance_detail(reason: &str) -> String {
    if reason.is_empty() { MAINTENANCE.to_owned() } else { format!("{MAINTENANCE}: {reason}") }
}

impl Why {
    /// Returns the cause as the end of a sentence.
    pub(crate) fn explained(self) -> &'static str {
        match self {
            Self::Request => "it was deregistered or drained",
            Self::Beat => "a heartbeat came",
            Self::Silence => "its client was silent",
            Self::Death => "its process has ended",
            Self::Check => "found by a health check",
            Self::Peer => "reported by another member",
            Self::Empty => "it was empty",
            Self::Store => "found in the store afterwards",
            Self::Downtime => "the node was down",
            Self::Flood => "there were too many changes at once",
            Self::Room => "the journal had no room",
            Self::Clock => "the clock was set",
            Self::Age => "a day has passed",
        }
    }
}

/// The thing that an entry is about. Names that it doesn't have are empty.
#[derive(Debug, Clone, PartialEq, Eq, Hash, Serialize, Deserialize)]
pub(crate) struct Subject {
    pub(crate) kind: Kind,
    #[serde(rename = "namespaceId")]
    pub(crate) namespace: String,
    #[serde(rename = "groupName")]
    pub(crate) group: String,
    /// The name of a service, user or role, or the data id of a configuration.
    pub(crate) name: String,
}

impl Subject {
    pub(crate) fn named(kind: Kind, name: &str) -> Self {
        Self { kind, namespace: String::new(), group: String::new(), name: name.to_owned() }
    }

    pub(crate) fn of_service(kind: Kind, key: &ServiceKey) -> Self {
        let (group, name) = match group_end(&key.name).and_then(|end| key.name.split_at_checked(end)) {
            Some((group, rest)) => (group, rest.strip_prefix(GROUP_SEPARATOR).unwrap_or(rest)),
            None => ("", &*key.name),
        };
        Self { kind, namespace: String::from(&*key.namespace), group: group.to_owned(), name: name.to_owned() }
    }

    pub(crate) fn of_configuration(key: &Key) -> Self {
        let (namespace, group, name) = (key.namespace().into(), key.group().into(), key.data_id().into());
        Self { kind: Kind::Configuration, namespace, group, name }
    }

    pub(crate) fn of_value(key: &ValueKey) -> Self {
        Self { namespace: key.namespace().into(), ..Self::named(Kind::Value, key.name()) }
    }

    pub(crate) fn value(&self) -> Option<ValueKey> {
        (self.kind == Kind::Value).then(|| ValueKey::new(&self.namespace, &self.name))
    }

    pub(crate) fn names(&self) -> [&str; 3] {
        [&self.namespace, &self.group, &self.name]
    }

    /// Returns the service, if the subject is one or belongs to one.
    pub(crate) fn service(&self) -> Option<ServiceKey> {
        let name = || [&self.group, GROUP_SEPARATOR, &self.name].concat();
        Kind::OF_SERVICES.contains(&self.kind).then(|| ServiceKey::new(&self.namespace, &name()))
    }

    pub(crate) fn configuration(&self) -> Option<Key> {
        (self.kind == Kind::Configuration).then(|| Key::new(&self.namespace, &self.group, &self.name).ok()).flatten()
    }
}

impl fmt::Display for Subject {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let names: Vec<_> = self.names().into_iter().filter(|name| !name.is_empty()).collect();
        f.write_str(format!("{} {}", self.kind.word(), names.join("/")).trim_end())
    }
}

/// One line of the journal.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub(crate) struct Entry {
    /// The entries of one node are numbered in the order in which they were written. This is 0 before that.
    pub(crate) id: i64,
    /// Unix time in ms. An agreed change has the same time on all members.
    pub(crate) time_ms: u64,
    #[serde(flatten)]
    pub(crate) subject: Subject,
    pub(crate) action: Action,
    /// The instance as `ip:port`.
    pub(crate) instance: Option<String>,
    /// What has changed, such as `weight: 1 → 0.2`. It may be empty.
    pub(crate) detail: String,
    pub(crate) cause: Option<Why>,
    pub(crate) user: Option<String>,
    /// The IP address that the request came from.
    pub(crate) address: Option<String>,
    /// For a configuration, the number of the change in its history. For an outage, the time of its [`Loss`], and for
    /// another incident, the time of its first entry.
    pub(crate) reference: Option<u64>,
    #[serde(flatten)]
    pub(crate) hints: Hints,
}

/// What an entry says about other subjects than its own. A reader needs the right to each of them.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct Hints {
    /// The changes that may have caused an incident, the most likely first.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub(crate) suspects: Vec<Suspect>,
    /// What the client of a miss has meant to read, or where the provider of an outage has moved.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub(crate) near: Option<Box<Subject>>,
}

/// A change shortly before an incident.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub(crate) struct Suspect {
    /// The time from the change to the failure.
    pub(crate) before_ms: u64,
    #[serde(flatten)]
    pub(crate) change: Entry,
}

impl fmt::Display for Suspect {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let Entry { subject, action, instance, user, detail, .. } = &self.change;
        let what = instance.as_ref().map_or_else(|| subject.to_string(), |instance| format!("instance {instance}"));
        let verb = if self.change.is_publication() { "published" } else { action.word() };
        write!(f, "{} s after {what} was {verb}", self.before_ms / 1_000)?;
        user.iter().try_for_each(|user| write!(f, " by {user}"))?;
        if self.change.is_about_maintenance() { write!(f, " ({detail})") } else { Ok(()) }
    }
}

impl Entry {
    pub(crate) fn new(time_ms: u64, subject: Subject, action: Action) -> Self {
        let (instance, detail, user, address) = (None, String::new(), None, None);
        Self {
            id: 0,
            time_ms,
            subject,
            action,
            instance,
            detail,
            cause: None,
            user,
            address,
            reference: None,
            hints: Hints::default(),
        }
    }

    /// Returns the subject and those of the hints.
    pub(crate) fn subjects_mut(&mut self) -> impl Iterator<Item = &mut Subject> {
        let suspects = self.hints.suspects.iter_mut().map(|suspect| &mut suspect.change.subject);
        suspects.chain(self.hints.near.as_deref_mut()).chain([&mut self.subject])
    }

    /// Returns the service to which the provider of an outage has moved.
    pub(crate) fn moved_to(&self) -> Option<&Subject> {
        self.hints.near.as_deref().filter(|_| self.subject.kind == Kind::Outage)
    }

    pub(crate) fn is_about_maintenance(&self) -> bool {
        self.subject.kind == Kind::Instance && self.detail.starts_with(MAINTENANCE)
    }

    pub(crate) fn is_publication(&self) -> bool {
        self.subject.kind == Kind::Configuration && self.action != Action::Removed
    }

    /// Returns what is left of a service whose incident has ended below its usual number, such as `1 of 4 instances`.
    pub(crate) fn remainder(&self) -> Option<&str> {
        self.detail.split_once(CLOSED_WITH).map(|(_, remainder)| remainder)
    }

    /// Whether this is the end of an incident or a trouble, and is no all-clear.
    pub(crate) fn is_closure(&self) -> bool {
        self.action == Action::Ended && (Ending::of(self) != Ending::Well || self.remainder().is_some())
    }

    /// Returns why the client of a silent instance was rejected, if it was.
    pub(crate) fn rejection(&self) -> Option<Rejection> {
        if matches!(self.cause, Some(Why::Silence | Why::Peer)) { Rejection::in_detail(&self.detail) } else { None }
    }

    /// Returns the reason at the end of the detail, which people see in place of the cause.
    pub(crate) fn exact_reason(&self) -> Option<&'static str> {
        let is_marked = self.cause == Some(Why::Request) && self.detail.ends_with(MARKED_UNHEALTHY);
        if is_marked { Some(MARKED_UNHEALTHY) } else { self.rejection().map(Rejection::explained) }
    }

    /// Returns the cause if people need to be told. Most changes come from a request, so that is only said of an outage.
    pub(crate) fn notable_cause(&self) -> Option<Why> {
        let is_usual = self.cause == Some(Why::Request) && self.subject.kind != Kind::Outage;
        if is_usual || self.exact_reason().is_some() { None } else { self.cause }
    }
}

/// Prints the entry without its time. The names in it come from users, and may contain any characters.
impl fmt::Display for Entry {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{} {}", self.subject, self.action.word())?;
        let parts = [self.instance.as_deref(), self.notable_cause().map(Why::explained), Some(&self.detail)];
        let parts: Vec<_> = parts.into_iter().flatten().filter(|part| !part.is_empty()).collect();
        if !parts.is_empty() {
            write!(f, ": {}", parts.join(", "))?;
        }
        if let Some(service) = self.moved_to() {
            write!(f, "; its provider seems to have moved to {service}")?;
        }
        for (index, suspect) in self.hints.suspects.iter().enumerate() {
            write!(f, "{} {suspect}", if index == 0 { "; it began to fail" } else { ", and" })?;
        }
        match (&self.user, &self.address) {
            (Some(user), Some(address)) => write!(f, " (by {user} from {address})"),
            (Some(user), None) => write!(f, " (by {user})"),
            (None, Some(address)) => write!(f, " (from {address})"),
            (None, None) => Ok(()),
        }
    }
}

/// Why an incident or a trouble ends without a dismissal. Entries have no field for it, so their detail tells it.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum Ending {
    /// No rule finds a fault any more. A service may still [lack instances](Entry::remainder).
    Well,
    Deleted,
    Muted,
    Age,
    /// The other members have ended an outage, and this one doesn't know why.
    Missed,
    /// An isolation has reached its time limit.
    TimeLimit,
    /// An isolation has ended with the previous run of the node.
    Restart,
    /// The subject of a trouble has been switched off.
    Off,
}

/// These words precede the [remainder](Entry::remainder) in a detail.
const CLOSED_WITH: &str = "closed with ";

impl Ending {
    /// Returns the detail of the entry for this ending. The caller gives the text for a recovery as `well`.
    pub(crate) fn detail(self, well: &str) -> &str {
        match self {
            Self::Well => well,
            Self::Deleted => "the service was deleted",
            Self::Muted => "the service is muted",
            Self::Age => "",
            Self::Missed => "it ended while this member was away",
            Self::TimeLimit => "the isolation has reached its time limit, so silent instances expire",
            Self::Restart => "the node has restarted, and has heard no other machine since",
            Self::Off => "the feature is switched off",
        }
    }

    /// Completes the `entry` of an incident. `size` was the usual number at its beginning, and `usable` instances are left.
    pub(crate) fn explain(self, entry: Entry, well: &str, usable: usize, size: usize) -> Entry {
        let mut detail = self.detail(well).to_owned();
        if usable < size && matches!(self, Self::Well | Self::Age) {
            let comma = if detail.is_empty() { "" } else { ", " };
            detail += &format!("{comma}{CLOSED_WITH}{usable} of {}", counted(size, "instance"));
        }
        Entry { detail, cause: (self == Self::Age).then_some(Why::Age), ..entry }
    }

    /// Returns the ending that an entry tells of.
    fn of(entry: &Entry) -> Self {
        let told = [Self::Deleted, Self::Muted, Self::Missed, Self::TimeLimit, Self::Restart, Self::Off];
        let other = if entry.cause == Some(Why::Age) { Self::Age } else { Self::Well };
        told.into_iter().find(|ending| entry.detail.ends_with(ending.detail(""))).unwrap_or(other)
    }
}

/// Says that a service has lost its last usable instance.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct Loss {
    pub(crate) service: ServiceKey,
    /// Unix time in ms.
    pub(crate) at_ms: u64,
    /// The last instance as `ip:port`.
    pub(crate) instance: String,
    pub(crate) cause: Why,
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub(crate) rejection: Option<Rejection>,
    /// Whether the instance was deregistered or drained, as far as this node knows.
    pub(crate) is_orderly: bool,
}

impl Instance {
    /// Whether clients would send requests to the instance.
    pub(crate) fn is_usable(&self) -> bool {
        self.healthy && self.enabled && self.weight > 0.0
    }
}
