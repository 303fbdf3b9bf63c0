//! Works out who is a member while an operator edits the lists.
//!
//! An *edit* lasts from the first list that asks for a change, or from a repair, until the cluster has settled. Meanwhile
//! the group may have any of the old and the new members.

use crate::episodes::MEMBERS;
use crate::history::{Fault, Group, History, Span};

struct Edit {
    span: Span,
    old: Group,
    new: Group,
    /// Until when the members that leave must serve, because none of their successors has run yet.
    awaited_until_ms: u64,
    is_repair: bool,
}

pub(crate) struct Roster {
    first: Group,
    edits: Vec<Edit>,
}

impl Roster {
    pub(crate) fn of(history: &History) -> Self {
        let nodes = history.nodes.iter().enumerate();
        let mut faults: Vec<_> =
            nodes.flat_map(|(node, one)| one.faults.iter().map(move |(span, fault)| (*span, node, *fault))).collect();
        faults.sort_by_key(|(span, ..)| (span.from, span.to));
        let first = Group::of(0..history.nodes.len().min(MEMBERS));
        let mut members = first;
        let mut edits: Vec<Edit> = Vec::new();
        for (span, node, fault) in &faults {
            let begun = |old, new| Edit {
                span: Span::new(span.from, u64::MAX),
                old,
                new,
                awaited_until_ms: 0,
                is_repair: *fault == Fault::GoOnAlone,
            };
            match (edits.last_mut().filter(|edit| edit.span.to == u64::MAX), *fault) {
                (None, Fault::GoOnAlone) => edits.push(begun(Group::of([*node]), Group::of([*node]))),
                // The members refuse a list that names none of them.
                (None, Fault::List(new)) if new != members && new.0 & members.0 != 0 => edits.push(begun(members, new)),
                (Some(edit), Fault::List(new)) => edit.new = new,
                (Some(edit), Fault::Settled(new)) => {
                    edit.span.to = span.to;
                    members = new;
                }
                _ => {}
            }
        }
        for edit in edits.iter_mut().filter(|edit| edit.new.size() >= edit.old.size()) {
            let is_successor = |node: usize| edit.new.has(node) && !edit.old.has(node);
            let comes = |node: usize, fault| matches!(fault, Fault::List(_) | Fault::Start) && is_successor(node);
            let stops = |node: usize, fault| matches!(fault, Fault::End(_)) && !edit.new.has(node);
            let mut later = faults.iter().filter(|(span, ..)| span.from >= edit.span.from);
            let end = later.find(|(_, node, fault)| comes(*node, *fault) || stops(*node, *fault));
            edit.awaited_until_ms = end.map_or(edit.span.to, |(span, ..)| span.from.min(edit.span.to));
        }
        Self { first, edits }
    }

    fn edit_at(&self, at_ms: u64) -> Option<&Edit> {
        self.edits.iter().rfind(|edit| edit.span.from <= at_ms)
    }

    /// Returns when the latest edit has begun.
    pub(crate) fn begin_ms(&self, at_ms: u64) -> u64 {
        self.edit_at(at_ms).map_or(0, |edit| edit.span.from)
    }

    pub(crate) fn is_edited(&self, at_ms: u64) -> bool {
        self.edit_at(at_ms).is_some_and(|edit| at_ms <= edit.span.to)
    }

    /// Whether a repair has begun before the end of this time, and the cluster had not settled at its beginning.
    pub(crate) fn is_repaired(&self, span: Span) -> bool {
        self.edits.iter().any(|edit| edit.is_repair && edit.span.touches(span))
    }

    /// Returns the members before and after the edit that is under way. Without one, both are the same.
    pub(crate) fn sides(&self, at_ms: u64) -> [Group; 2] {
        let sides = |edit: &Edit| [if at_ms <= edit.span.to { edit.old } else { edit.new }, edit.new];
        self.edit_at(at_ms).map_or([self.first; 2], sides)
    }

    /// Returns the nodes that are members for certain.
    pub(crate) fn members(&self, at_ms: u64) -> Group {
        let [old, new] = self.sides(at_ms);
        if self.edit_at(at_ms).is_some_and(|edit| at_ms < edit.awaited_until_ms) { old } else { Group(old.0 & new.0) }
    }

    /// Returns the nodes that may be members at some moment of this time.
    pub(crate) fn candidates(&self, span: Span) -> Group {
        let edits = self.edits.iter().filter(|edit| edit.span.touches(span)).flat_map(|edit| [edit.old, edit.new]);
        Group(edits.chain(self.sides(span.from)).fold(0, |bits, group| bits | group.0))
    }

    /// Returns from when on a node is no member for good.
    pub(crate) fn gone_from(&self, node: usize) -> u64 {
        let last = self.edits.iter().rfind(|edit| edit.old.has(node) || edit.new.has(node));
        match last {
            _ if self.members(u64::MAX - 1).has(node) => u64::MAX,
            Some(edit) if !edit.new.has(node) => edit.span.to,
            // A repair has left it out, or it has never been a member.
            _ => {
                let next = self.edits.iter().find(|edit| last.is_none_or(|last| edit.span.from > last.span.to));
                next.filter(|_| last.is_some() || self.first.has(node)).map_or(0, |edit| edit.span.from)
            }
        }
    }
}
