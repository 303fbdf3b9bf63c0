//! Takes the requests that have found nothing from the threads that answer them.

use std::collections::HashMap;
use std::hash::BuildHasher;
use std::net::IpAddr;
use std::sync::Arc;
use std::sync::atomic::AtomicU32;
use std::sync::atomic::Ordering::Relaxed;

use foldhash::fast::FixedState;
use parking_lot::Mutex;

use super::near;
use crate::model::is_app_name;
use crate::model::journal::{Kind, Subject};

/// At most this many requests wait whose names may be near an existing one, and as many others.
pub(super) const MAX_ASKED: usize = 512;
/// One address has at most this many of either.
const MAX_OF_ADDRESS: usize = 128;
/// Names that have more bytes than this together are not looked at.
const MAX_NAME_BYTES: usize = 512;
/// The name of an application is cut off after this many characters.
const MAX_APP_CHARS: usize = 60;
/// The number of places in the tables whose keys are hashes.
const PLACES: usize = 1 << 14;
/// The two lowest bits of a place in [`Forms`].
const BARE: u32 = 1;
const WITH_ENDING: u32 = 2;

/// The client behind a request.
#[derive(Clone, Copy)]
pub(crate) struct Asker<'a> {
    pub(crate) address: IpAddr,
    /// The name of its application. It may be empty.
    pub(crate) app: &'a str,
}

impl Asker<'_> {
    /// Returns how the detail of a miss begins.
    pub(crate) fn introduction(self) -> String {
        introduction(&String::from_iter(self.app.chars().take(MAX_APP_CHARS)))
    }
}

pub(super) fn introduction(app: &str) -> String {
    if is_app_name(app) { format!("by {app}, ") } else { String::new() }
}

/// A request for a service or configuration that didn't exist.
pub(super) struct Asked {
    pub(super) subject: Subject,
    /// `None` if an outage asks in place of its subscribers.
    pub(super) address: Option<IpAddr>,
    pub(super) app: String,
    pub(super) user: Option<Arc<str>>,
}

/// A set of [families](near::family) of names with one bit for each. It may also say yes to others.
#[derive(Default)]
pub(super) struct Families(Vec<u64>);

impl Families {
    pub(super) fn insert(&mut self, family: u64) {
        self.0.resize(PLACES, 0);
        if let Some(bits) = self.0.get_mut(family as usize % PLACES) {
            *bits |= 1 << (family >> 58);
        }
    }

    fn may_have(&self, family: u64) -> bool {
        self.0.get(family as usize % PLACES).is_some_and(|bits| bits >> (family >> 58) & 1 == 1)
    }
}

/// The requests since the last look, each name once.
#[derive(Default)]
pub(super) struct Inbox(Mutex<State>);

#[derive(Default)]
struct State {
    /// What existed at the last look. Requests near it have their own room, which random names can't fill.
    existing: Families,
    likely: Tray,
    others: Tray,
}

#[derive(Default)]
struct Tray {
    /// The requests by the hashes of their names.
    asked: HashMap<u64, Asked>,
    counts: HashMap<IpAddr, usize>,
}

impl Inbox {
    /// Adds a request, if there is room. Returns whether it is new.
    pub(super) fn add(&self, kind: Kind, names: [&str; 3], asker: Asker<'_>, user: Option<&Arc<str>>) -> bool {
        if names.iter().map(|name| name.len()).sum::<usize>() > MAX_NAME_BYTES {
            return false;
        }
        let (hash, family) = (FixedState::default().hash_one((kind, names)), near::family(kind, names[2]));
        let State { existing, likely, others } = &mut *self.0.lock();
        let Tray { asked, counts } = if existing.may_have(family) { likely } else { others };
        if asked.len() >= MAX_ASKED || asked.contains_key(&hash) || counts.get(&asker.address) >= Some(&MAX_OF_ADDRESS)
        {
            return false;
        }
        *counts.entry(asker.address).or_default() += 1;
        let ([namespace, group, name], app) =
            (names.map(str::to_owned), asker.app.chars().take(MAX_APP_CHARS).collect());
        let subject = Subject { kind, namespace, group, name };
        asked.insert(hash, Asked { subject, address: Some(asker.address), app, user: user.cloned() });
        true
    }

    /// Adds a service whose outage has begun, if there is room.
    pub(super) fn add_outage(&self, subject: Subject) {
        let asked = &mut self.0.lock().likely.asked;
        if asked.len() < MAX_ASKED {
            let hash = FixedState::default().hash_one((subject.kind, subject.names()));
            asked.entry(hash).or_insert(Asked { subject, address: None, app: String::new(), user: None });
        }
    }

    pub(super) fn take(&self) -> Vec<Asked> {
        let State { likely, others, .. } = &mut *self.0.lock();
        [likely, others].map(std::mem::take).into_iter().flat_map(|tray| tray.asked.into_values()).collect()
    }

    pub(super) fn set_existing(&self, existing: Families) {
        self.0.lock().existing = existing;
    }
}

/// Remembers whether an address has asked for a data id with an ending, without one, or both ways as Spring does.
///
/// Each place has a part of a hash and two flags. It takes no lock, because every read of a configuration comes here.
pub(super) struct Forms(Box<[AtomicU32]>);

impl Default for Forms {
    fn default() -> Self {
        Self((0..PLACES).map(|_| AtomicU32::new(0)).collect())
    }
}

impl Forms {
    /// Returns the place of a request, and the value that it has if only this form was used.
    fn place(&self, address: IpAddr, [namespace, group, name]: [&str; 3]) -> Option<(&AtomicU32, u32)> {
        let (stem, ending) = near::split(Kind::Configuration, name);
        let hash = FixedState::default().hash_one((address, namespace, group, stem));
        let flag = if ending.is_empty() { BARE } else { WITH_ENDING };
        Some((self.0.get(hash as usize % PLACES)?, ((hash >> 32) as u32) << 2 | flag))
    }

    pub(super) fn note(&self, address: IpAddr, names: [&str; 3]) {
        if let Some((place, value)) = self.place(address, names) {
            let next =
                |old: u32| Some(if old >> 2 == value >> 2 { old | value } else { value }).filter(|new| *new != old);
            // The error says that there was nothing to change.
            let _ = place.try_update(Relaxed, Relaxed, next);
        }
    }

    /// Whether the client may also have used the other form. That is assumed if another request has taken the place.
    pub(super) fn may_be_both(&self, Asked { subject, address, .. }: &Asked) -> bool {
        address
            .and_then(|address| self.place(address, subject.names()))
            .is_none_or(|(place, value)| place.load(Relaxed) != value)
    }
}
