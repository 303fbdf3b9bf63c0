//! Keeps the names that one client has for one pattern, and compares them with what exists.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use super::Share;
use crate::model::watch::{MAX_NAME_BYTES, Name, Notice, Pattern};

/// The largest number of names of one watch. A client repeats all of them in one request, which may have 10 MiB.
pub(crate) const MAX_NAMES: usize = 5_000;
/// The memory of a watch with its pattern and its path in the index, and that of a name without its text, in bytes.
const WATCH_BYTES: usize = 8 << 10;
const NAME_BYTES: usize = 200;
/// One round looks at no more names than this.
const ROUND_NAMES: usize = 100;

/// What a node can say to one client about a name.
#[derive(Clone, Copy)]
pub(crate) enum Finding {
    Exists,
    Missing,
    /// The node doesn't have the name, but can't be sure that it has all data.
    SeemsMissing,
    /// The node has the name and may be wrong.
    Withheld,
    /// The client may not read the name.
    Forbidden,
}

/// Whether the client has a name.
#[derive(Clone, Copy, PartialEq, Eq)]
enum Known {
    No,
    /// The client has brought the name along, and this node has not found it yet.
    Claimed,
    Yes,
    /// A notice about the name is not answered, or may have crossed a request. The client is told in any case.
    Maybe,
}

/// One pattern of one client.
pub(super) struct Watch {
    share: Share,
    names: BTreeMap<Name, Known>,
    /// Those of `names` that have to be looked at.
    due: BTreeSet<Name>,
    /// Whether the client waits for the notice that it has all its first names.
    is_initializing: bool,
    is_searched: bool,
    /// Whether all names of the client's latest request have found room.
    has_all_claims: bool,
    /// Whether a name has found no room since the last search.
    is_cut: bool,
}

impl Watch {
    /// Returns `None` if there is no memory for another watch.
    pub(super) fn new(mut share: Share) -> Option<Self> {
        share.grow(WATCH_BYTES).then(|| Self {
            share,
            names: BTreeMap::new(),
            due: BTreeSet::new(),
            is_initializing: false,
            is_searched: false,
            has_all_claims: false,
            is_cut: false,
        })
    }

    /// Notes the names that the client says it has. A search has to follow.
    pub(super) fn claim(&mut self, mut claimed: BTreeSet<Name>, is_initializing: bool) {
        for (name, known) in &mut self.names {
            match (*known, claimed.remove(name)) {
                (Known::No, true) | (Known::Yes | Known::Claimed, false) => *known = Known::Maybe,
                _ => {}
            }
        }
        // Once this node has all names that the client has brought along, further ones can only be from this node.
        let known = if self.has_all_claims { Known::Maybe } else { Known::Claimed };
        let wanted = self.names.len() + claimed.len();
        for name in claimed {
            self.make_due(name, known);
        }
        self.has_all_claims = self.names.len() == wanted;
        self.is_initializing |= is_initializing;
    }

    /// Makes all names due.
    pub(super) fn review(&mut self) {
        self.due = self.names.keys().cloned().collect();
    }

    /// Makes all names due, and adds those that a search has `found`. Returns whether there is room for all.
    pub(super) fn compare(&mut self, found: Vec<Name>) -> bool {
        self.review();
        (self.is_searched, self.is_cut) = (true, false);
        for name in found {
            self.note(name);
        }
        self.has_all_claims && !self.is_cut
    }

    /// Notes that a name may have appeared or gone.
    pub(super) fn note(&mut self, name: Name) {
        self.make_due(name, Known::No);
    }

    /// `known` only counts if the name is new.
    fn make_due(&mut self, name: Name, known: Known) {
        if !self.names.contains_key(&name) {
            if self.names.len() >= MAX_NAMES || !self.share.grow(NAME_BYTES + name.bytes()) {
                // Names that the client may no longer read can make room.
                if !std::mem::replace(&mut self.is_cut, true) {
                    self.review();
                }
                return;
            }
            self.names.insert(name.clone(), known);
        }
        self.due.insert(name);
    }

    fn forget(&mut self, name: &Name) {
        if self.names.remove(name).is_some() {
            self.share.shrink(NAME_BYTES + name.bytes());
        }
    }

    /// Whether a name was left out, and there is now room for the longest one.
    pub(super) fn wants_search(&self) -> bool {
        self.is_cut && self.names.len() < MAX_NAMES && self.share.could_grow(NAME_BYTES + MAX_NAME_BYTES)
    }

    pub(super) fn has_work(&self) -> bool {
        self.is_searched && (self.is_initializing || !self.due.is_empty())
    }

    /// Looks at some of the due names, and returns what the client has to hear. The second argument of `find` says
    /// whether these are the client's first names.
    pub(super) fn round(&mut self, pattern: &Arc<Pattern>, find: impl Fn(&Name, bool) -> Finding) -> Vec<Notice> {
        let (mut notices, mut first) = (Vec::new(), Vec::new());
        for _ in 0..ROUND_NAMES {
            let Some(name) = self.due.pop_first() else { break };
            let Some(known) = self.names.get_mut(&name) else { continue };
            match (find(&name, self.is_initializing), *known) {
                (Finding::Exists, Known::Yes | Known::Claimed) => *known = Known::Yes,
                (Finding::Exists, Known::No | Known::Maybe) => {
                    *known = Known::Maybe;
                    if self.is_initializing { first.push(name) } else { notices.push(Notice::Added(name)) }
                }
                (_, Known::No) => self.forget(&name),
                // Such a name is only kept for the day when the right returns, so it makes room for readable ones.
                (Finding::Forbidden, _) if self.is_cut => self.forget(&name),
                (Finding::Withheld | Finding::Forbidden, _) | (Finding::SeemsMissing, Known::Claimed) => {}
                (Finding::Missing | Finding::SeemsMissing, _) => {
                    *known = Known::Maybe;
                    notices.push(Notice::Removed(name));
                }
            }
        }
        if !first.is_empty() {
            notices.push(Notice::First(Arc::clone(pattern), first));
        } else if self.is_initializing && self.due.is_empty() {
            // All first names were answered in earlier rounds.
            notices.push(Notice::Complete(Arc::clone(pattern)));
        }
        notices
    }

    /// Notes that the client has carried out a notice.
    pub(super) fn answered(&mut self, notice: &Notice) {
        for name in notice.names() {
            let Some(known) = self.names.get_mut(name) else { continue };
            *known = if matches!(notice, Notice::Removed(_)) { Known::No } else { Known::Yes };
            if *known == Known::No && !self.due.contains(name) {
                self.forget(name);
            }
        }
        self.is_initializing &= !matches!(notice, Notice::Complete(_));
    }

    /// Notes that the client may have missed a notice.
    pub(super) fn lost(&mut self, notice: &Notice) {
        notice.names().iter().for_each(|name| self.make_due(name.clone(), Known::Maybe));
    }
}
