//! Records what the clients of configurations have written and read, and asks Porcupine whether that is linearizable.
//!
//! Each key is a register. A write without a clear answer may take effect at any later time, or never. It only matters
//! if somebody reads its text, so the register counts such writes, and a read of an unexpected text uses one of them
//! up. This allows the same histories as writes that never end, but the search stays short.
//!
//! A listener goes back if it takes a text that was not in effect at any time since its previous read. So the
//! taking of a text counts as a read that lasts for all that time.

use std::collections::BTreeMap;
use std::sync::LazyLock;
use std::time::Duration;

use jiff::Timestamp;
use porcupine_rs::{CheckResult, Model, Operation, check_operations_timeout};

pub(super) const KEYS: usize = 3;
/// What a key can have. There are few texts, so that they repeat. The empty one stands for a missing configuration.
pub(super) const TEXTS: [&str; 4] = ["", "red", "green", "blue"];
const MAX_SEARCH: Duration = Duration::from_secs(20);
/// A finding shows this many operations.
const SHOWN: usize = 8;

/// An index into [`TEXTS`].
pub(super) type Text = usize;

#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub(super) enum Kind {
    Write,
    /// A write that got an error or no answer.
    Undecided,
    /// A read whose answer was not marked as stale.
    Read,
    /// A listener has replaced its text.
    Taken,
}

#[derive(Debug, Clone, Default, PartialEq, Eq, Hash)]
struct Register {
    text: Text,
    /// For each text, the number of undecided writes that nobody has seen yet.
    unseen: [usize; TEXTS.len()],
}

impl Model for Register {
    type State = Self;
    type Op = (Kind, Text);
    /// The number of the member.
    type Metadata = usize;

    fn init() -> Self {
        Self::default()
    }

    fn step(before: &Self, &(kind, text): &(Kind, Text)) -> (bool, Self) {
        let mut after = before.clone();
        match kind {
            Kind::Write => after.text = text,
            Kind::Undecided => after.unseen[text] += 1,
            Kind::Read | Kind::Taken if text == before.text => {}
            Kind::Read | Kind::Taken if before.unseen[text] == 0 => return (false, after),
            Kind::Read | Kind::Taken => (after.text, after.unseen[text]) = (text, before.unseen[text] - 1),
        }
        (true, after)
    }
}

/// Returns the Unix time in nanoseconds, on a clock that never jumps.
pub(super) fn now() -> i64 {
    static START: LazyLock<(Timestamp, std::time::Instant)> =
        LazyLock::new(|| (Timestamp::now(), std::time::Instant::now()));
    i64::try_from((START.0 + START.1.elapsed()).as_nanosecond()).expect("a time of this century")
}

/// All that the clients of configurations have done in a round.
#[derive(Clone, Default)]
pub(super) struct History {
    operations: [Vec<Operation<Register>>; KEYS],
    /// The text that a listener has under each key, and when it has last read it.
    listeners: BTreeMap<String, [(Text, i64); KEYS]>,
    last_read: [Option<Text>; KEYS],
    pub(super) stale_reads: usize,
}

impl History {
    /// Records an operation that began at `call_time` and has just ended.
    pub(super) fn add(&mut self, key: usize, kind: Kind, text: Text, member: usize, call_time: i64) {
        let return_time = if kind == Kind::Undecided { call_time + 1 } else { now() };
        let operation = Operation { client_id: None, call_time, return_time, op: (kind, text), metadata: Some(member) };
        self.operations[key].push(operation);
        if kind == Kind::Read {
            self.last_read[key] = Some(text);
        }
    }

    /// Returns the texts that a listener has. It begins without any.
    pub(super) fn held(&mut self, listener: &str) -> [Text; KEYS] {
        self.listeners.entry(listener.to_owned()).or_insert([(0, now()); KEYS]).map(|(text, _)| text)
    }

    /// Records that a listener has read `text` after it was told of a change.
    pub(super) fn take(&mut self, listener: &str, key: usize, text: Text, member: usize) {
        let (held, since) = self.listeners[listener][key];
        if text != held {
            self.add(key, Kind::Taken, text, member, since);
        }
        self.listeners.get_mut(listener).expect("a known listener")[key] = (text, now());
    }

    /// Forgets the last reads, so that only later ones count for [`disagreements`](Self::disagreements).
    pub(super) fn forget_reads(&mut self) {
        self.last_read = [None; KEYS];
    }

    /// Describes where a listener has another text than the last reader got.
    pub(super) fn disagreements(&self) -> Vec<String> {
        let mut found = Vec::new();
        for (listener, held) in &self.listeners {
            for (key, (&(text, _), read)) in held.iter().zip(self.last_read).enumerate() {
                if Some(text) != read {
                    let (text, read) = (TEXTS[text], read.map(|read| TEXTS[read]));
                    found.push(format!("key {key}: {listener} has {text:?}, and the last read gave {read:?}"));
                }
            }
        }
        found
    }

    pub(super) fn counts(&self) -> BTreeMap<Kind, usize> {
        let mut counts = BTreeMap::new();
        self.operations.iter().flatten().for_each(|operation| *counts.entry(operation.op.0).or_default() += 1);
        counts
    }

    /// Returns the findings, each with the operations that lead to it.
    pub(super) fn check(&self) -> Vec<(String, Vec<String>)> {
        let mut findings = Vec::new();
        for (key, all) in self.operations.iter().enumerate() {
            let without = |kind: Option<Kind>| all.iter().filter(|one| Some(one.op.0) != kind).cloned().collect();
            let reads = explain(without(Some(Kind::Taken)));
            // Wrong reads would hide whether the listeners are right.
            let listeners = explain(without(reads.is_some().then_some(Kind::Read)));
            findings.extend(reads.map(|lines| (format!("key {key}: writes and reads are not linearizable"), lines)));
            findings.extend(listeners.map(|lines| (format!("key {key}: a listener has gone back"), lines)));
        }
        findings
    }
}

/// Returns `None` if the operations are linearizable, and otherwise those up to the first that can't be explained.
fn explain(mut operations: Vec<Operation<Register>>) -> Option<Vec<String>> {
    match check_operations_timeout(&operations, MAX_SEARCH) {
        CheckResult::Ok => return None,
        CheckResult::Unknown => {
            return Some(vec![format!("or maybe not: Porcupine has given up after {MAX_SEARCH:?}")]);
        }
        CheckResult::Illegal => operations.sort_by_key(|one| one.return_time),
    }
    let right = operations.partition_point(|last| {
        let counts = |one: &&Operation<Register>| one.return_time <= last.return_time || one.op.0 == Kind::Write;
        let prefix: Vec<_> = operations.iter().filter(counts).cloned().collect();
        check_operations_timeout(&prefix, MAX_SEARCH) == CheckResult::Ok
    });
    let time = |nanoseconds: i64| {
        let time = Timestamp::from_nanosecond(nanoseconds.into()).expect("a time");
        time.to_zoned_datetime(jiff::tz::TimeZone::system()).strftime("%T%.3f").to_string()
    };
    let describe = |Operation { call_time, return_time, op: (kind, text), metadata, .. }: &Operation<Register>| {
        let member = metadata.expect("a member");
        format!("{} to {} {kind:?} {:?} at {member}", time(*call_time), time(*return_time), TEXTS[*text])
    };
    Some(operations[(right + 1).saturating_sub(SHOWN)..=right].iter().map(describe).collect())
}

#[test]
fn only_an_undecided_write_explains_an_old_text_and_only_once() {
    use Kind::{Read, Taken, Undecided, Write};
    let (reads, listener) = ("key 0: writes and reads are not linearizable", "key 0: a listener has gone back");
    let cases: [(&[_], &[&str]); 7] = [
        (&[(Write, 1), (Write, 2), (Read, 2), (Write, 1), (Read, 1)], &[]),
        (&[(Write, 1), (Write, 2), (Read, 1)], &[reads]),
        (&[(Undecided, 1), (Write, 2), (Read, 2), (Read, 1)], &[]),
        (&[(Undecided, 1), (Read, 1), (Write, 2), (Read, 1)], &[reads]),
        (&[(Write, 2), (Read, 1), (Undecided, 1)], &[reads]),
        // A listener may be late, but it may not return to a text from before its previous one.
        (&[(Write, 1), (Write, 2), (Taken, 1), (Taken, 2)], &[]),
        (&[(Write, 1), (Write, 2), (Taken, 2), (Taken, 1)], &[listener]),
    ];
    for (steps, expected) in cases {
        let mut history = History::default();
        history.held("listener");
        for &(kind, text) in steps {
            std::thread::sleep(Duration::from_micros(10));
            if kind == Taken { history.take("listener", 0, text, 0) } else { history.add(0, kind, text, 0, now()) }
        }
        let findings: Vec<String> = history.check().into_iter().map(|(finding, _)| finding).collect();
        assert_eq!(findings, expected, "{steps:?}");
    }
}
