//! Decides when the waiting entries are sent, and by which member. This reads no clock and asks nobody.

use std::collections::{BTreeSet, HashMap, VecDeque};

use serde::{Deserialize, Serialize};
use sha2::{Digest, Sha256};

use super::sieve::Sieve;
use crate::model::journal::{Action, Entry, Kind};
use crate::webhook::{Obstacle, Telling};

/// No more entries are read while this many wait.
const MAX_WAITING: usize = 10_000;
/// A message is due when no further entry has come for this many ms.
const SETTLE_MS: u64 = 2_000;
/// It is due at the latest when its first entry has waited for this many ms.
const GATHER_MS: u64 = 15_000;
/// Two messages are at least this many ms apart, because chats take about 20 in a minute.
const APART_MS: u64 = 4_000;
/// A failed message is sent again after this many ms. The pause doubles with each further failure.
const FIRST_RETRY_MS: u64 = 2_000;
/// The pause between two attempts grows to at most this many ms.
const MAX_RETRY_MS: u64 = 300_000;
/// A receiver can ask for a pause of at most this many ms.
const MAX_PAUSE_MS: u64 = 3_600_000;
/// After this many failures in a row, a refusal for an unknown reason may be about the text.
const PLAIN_RETRIES: u32 = 2;
/// A member asks the others this often while it waits for one of them.
const ASK_MS: u64 = 1_000;
/// Two members have the same entry if the times of their own observations differ by no more than this many ms.
const SAME_TIME_MS: u64 = 5_000;
/// The outbox remembers at most this many delivered entries.
const MAX_DELIVERED: usize = 30_000;
/// A delivered outage is remembered across restarts for this many ms after its beginning.
const LASTING_MS: u64 = 2 * 86_400_000;

/// Identifies an entry on all members: a hash of what it says, and its time.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
pub(crate) struct Token(u64, u64);

/// How far a member has come with an entry.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) enum Progress {
    /// It doesn't have the entry, or can't reach the receiver.
    None,
    Waiting,
    Sending,
    Delivered,
}

impl Token {
    fn of(entry: &Entry) -> Self {
        let Entry { subject, action, instance, detail, reference, time_ms, .. } = entry;
        // Only the member that has removed an instance knows why.
        let action = if matches!(action, Action::Deregistered | Action::Expired) { &Action::Removed } else { action };
        let json = match (subject.kind, reference) {
            // Members may begin the same incident a moment apart.
            (Kind::Incident, _) => serde_json::to_vec(&(subject, action)),
            (Kind::Outage, _) | (_, Some(_)) => serde_json::to_vec(&(subject, action, reference)),
            // What happens to one node is never the same as what happens to another.
            (Kind::Node, _) => serde_json::to_vec(&fastrand::u64(..)),
            _ => serde_json::to_vec(&(subject, action, instance, detail)),
        };
        let hash =
            Sha256::digest(json.unwrap_or_default()).iter().take(8).fold(0, |hash, byte| hash << 8 | u64::from(*byte));
        Self(hash, reference.filter(|_| subject.kind.is_incident()).unwrap_or(*time_ms))
    }

    fn is_in(self, tokens: &BTreeSet<Token>) -> bool {
        let Self(hash, time_ms) = self;
        tokens
            .range(Self(hash, time_ms.saturating_sub(SAME_TIME_MS))..=Self(hash, time_ms.saturating_add(SAME_TIME_MS)))
            .next()
            .is_some()
    }
}

struct Waiting {
    entry: Entry,
    token: Token,
    /// When it came, on the clock for heartbeats.
    since_ms: u64,
    is_sending: bool,
}

/// The entries that wait for their notification, and those that have had it.
#[derive(Default)]
pub(super) struct Outbox {
    waiting: Vec<Waiting>,
    /// Nothing is sent or asked before this time, on the clock for heartbeats.
    next_ms: u64,
    /// The attempts that have failed since the last success.
    failures: u32,
    /// Whether the receiver has asked for the present pause. No other member takes over then.
    is_told_to_wait: bool,
    /// Whether the receiver has refused even a notice since the last success, so that no text is to blame.
    refuses_all: bool,
    sieve: Sieve,
    /// The time of the last entry with each hash, and how many with that hash came right before it.
    recent: HashMap<u64, (u64, u64)>,
    delivered: BTreeSet<Token>,
    /// The `delivered` tokens in the order of their delivery, so that the oldest can be forgotten.
    order: VecDeque<Token>,
    /// The delivered tokens of outages, each with whether the journal has a memo for it.
    lasting: Vec<(Token, bool)>,
}

impl Outbox {
    pub(super) fn len(&self) -> usize {
        self.waiting.len()
    }

    pub(super) fn has_room(&self) -> bool {
        self.len() < MAX_WAITING
    }

    pub(super) fn first_id(&self) -> Option<i64> {
        self.waiting.first().map(|first| first.entry.id)
    }

    pub(super) fn clear(&mut self) {
        self.waiting = Vec::new();
    }

    pub(super) fn forget_failures(&mut self) {
        (self.failures, self.next_ms, self.sieve) = (0, 0, Sieve::Idle);
    }

    pub(super) fn telling(&self) -> Telling {
        self.sieve.telling()
    }

    pub(super) fn add(&mut self, entries: Vec<Entry>, since_ms: u64) {
        for entry in entries {
            let Token(hash, time_ms) = Token::of(&entry);
            // The same thing can happen again at once. Members then count the repetitions alike.
            let last = self.recent.get(&hash).filter(|(last_ms, _)| last_ms.abs_diff(time_ms) <= 2 * SAME_TIME_MS);
            let count = last.filter(|_| entry.reference.is_none()).map_or(0, |(_, count)| count + 1);
            self.recent.insert(hash, (time_ms, count));
            if self.recent.len() > MAX_WAITING {
                self.recent.clear();
            }
            self.waiting.push(Waiting {
                token: Token(hash.wrapping_add(count), time_ms),
                entry,
                since_ms,
                is_sending: false,
            });
        }
    }

    /// Takes over the outages that were delivered before the start.
    pub(super) fn remember(&mut self, tokens: impl Iterator<Item = Token>) {
        for token in tokens {
            self.note_delivered(token);
            self.lasting.push((token, true));
        }
    }

    fn note_delivered(&mut self, token: Token) {
        if self.delivered.insert(token) {
            self.order.push_back(token);
        }
        if self.order.len() > MAX_DELIVERED {
            self.order.pop_front().map(|oldest| self.delivered.remove(&oldest));
        }
    }

    /// Returns the tokens whose memos have to be written (`true`) or removed.
    pub(super) fn take_lasting(&mut self, wall_ms: u64) -> Vec<(Token, bool)> {
        let mut changes = Vec::new();
        self.lasting.retain_mut(|(token, is_stored)| {
            let is_kept = token.1.abs_diff(wall_ms) < LASTING_MS;
            if std::mem::replace(is_stored, is_kept) != is_kept {
                changes.push((*token, is_kept));
            }
            is_kept
        });
        changes
    }

    pub(super) fn progress(&self, tokens: &[Token]) -> Vec<Progress> {
        let (sending, waiting): (Vec<_>, Vec<_>) =
            self.waiting.iter().partition(|one| one.is_sending || self.is_told_to_wait);
        let [sending, waiting] =
            [sending, waiting].map(|some| some.iter().map(|one| one.token).collect::<BTreeSet<_>>());
        let progress = |token: &Token| match token {
            _ if token.is_in(&self.delivered) => Progress::Delivered,
            _ if token.is_in(&sending) => Progress::Sending,
            _ if token.is_in(&waiting) && self.failures == 0 => Progress::Waiting,
            _ => Progress::None,
        };
        tokens.iter().map(progress).collect()
    }

    /// Returns the tokens of all waiting entries if a message is due. Ask the other members about them, and then
    /// call [`claim`](Self::claim).
    pub(super) fn due(&mut self, now_ms: u64) -> Option<Vec<Token>> {
        let (first, last) = self.waiting.first().zip(self.waiting.last())?;
        let is_complete = now_ms >= last.since_ms + SETTLE_MS || now_ms >= first.since_ms + GATHER_MS;
        if !is_complete || now_ms < self.next_ms {
            return None;
        }
        (self.next_ms, self.is_told_to_wait) = (now_ms + ASK_MS, false);
        Some(self.waiting.iter().map(|one| one.token).collect())
    }

    /// Returns the entries that this member has to send now, the urgent ones first. Each of the `peers` is a pair:
    /// whether that member has a lower address than this one, and its progress with each waiting entry.
    pub(super) fn claim(&mut self, peers: &[(bool, Vec<Progress>)]) -> Vec<Entry> {
        let mut done = Vec::new();
        for (index, one) in self.waiting.iter_mut().enumerate() {
            let mut all = peers.iter().filter_map(|(is_lower, progress)| Some((*is_lower, *progress.get(index)?)));
            done.push(all.clone().any(|(_, progress)| progress == Progress::Delivered));
            one.is_sending = all.all(|peer| matches!(peer, (_, Progress::None) | (false, Progress::Waiting)));
        }
        self.remove(done);
        if self.waiting.is_empty() {
            self.failures = 0;
        }
        match self.sieve.chosen() {
            Some(ids) if self.waiting.iter().any(|one| one.is_sending && ids.contains(&one.entry.id)) => {
                self.waiting.iter_mut().for_each(|one| one.is_sending &= ids.contains(&one.entry.id));
            }
            _ => self.sieve = Sieve::Idle,
        }
        let mut entries: Vec<_> =
            self.waiting.iter().filter(|one| one.is_sending).map(|one| one.entry.clone()).collect();
        entries.sort_by_key(|entry| entry.subject.kind.rank());
        entries
    }

    /// Notes how the attempt for the claimed entries has ended. Returns whether they are done: delivered or given up.
    pub(super) fn finish(&mut self, obstacle: Option<Obstacle>, now_ms: u64) -> bool {
        self.refuses_all = obstacle.is_some() && (self.refuses_all || self.telling() == Telling::Counts);
        let may_be_text = self.failures >= PLAIN_RETRIES || !matches!(self.sieve, Sieve::Idle);
        let sent = self.waiting.iter().filter(|one| one.is_sending).map(|one| &one.entry);
        let (is_done, has_advanced) = match obstacle {
            None => (self.sieve.taken(), true),
            Some(Obstacle::Content) => (self.sieve.refused(sent), !self.refuses_all),
            Some(Obstacle::Unknown) if may_be_text => (self.sieve.refused(sent), false),
            Some(Obstacle::Unknown | Obstacle::Receiver | Obstacle::Pause(_)) => (false, false),
        };
        let done = self.waiting.iter_mut().map(|one| std::mem::take(&mut one.is_sending) && is_done).collect();
        self.remove(done);
        (self.next_ms, self.failures) = if has_advanced || is_done {
            (now_ms + APART_MS, 0)
        } else {
            (now_ms + (FIRST_RETRY_MS << self.failures.min(16)).min(MAX_RETRY_MS), self.failures.saturating_add(1))
        };
        if let Some(Obstacle::Pause(ms)) = obstacle {
            (self.next_ms, self.is_told_to_wait) = (self.next_ms.max(now_ms + ms.min(MAX_PAUSE_MS)), true);
        }
        is_done
    }

    /// Removes the entries that are `done`, which has a flag for each.
    fn remove(&mut self, done: Vec<bool>) {
        for (one, is_done) in std::mem::take(&mut self.waiting).into_iter().zip(done) {
            if !is_done {
                self.waiting.push(one);
                continue;
            }
            self.note_delivered(one.token);
            if one.entry.subject.kind.is_incident() {
                self.lasting.push((one.token, false));
            }
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::model::journal::Subject;

    fn outage(id: i64, name: &str) -> Entry {
        Entry {
            id,
            reference: Some(7),
            ..Entry::new(id as u64 * 60_000, Subject::named(Kind::Outage, name), Action::Began)
        }
    }

    /// Returns the times at which `outbox` sends, and how many entries, while `arrives` adds entries.
    fn messages(outbox: &mut Outbox, works: bool, until_ms: u64, arrives: impl Fn(u64) -> bool) -> Vec<(u64, usize)> {
        let mut sent = Vec::new();
        for now_ms in (0..until_ms).step_by(500) {
            if arrives(now_ms) {
                outbox.add(vec![outage(1, &now_ms.to_string())], now_ms);
            }
            if outbox.due(now_ms).is_some() {
                sent.push((now_ms / 1_000, outbox.claim(&[]).len()));
                outbox.finish((!works).then_some(Obstacle::Receiver), now_ms);
            }
        }
        sent
    }

    #[test]
    fn a_storm_is_one_message_and_an_endless_one_is_sent_in_parts() {
        assert_eq!(messages(&mut Outbox::default(), true, 60_000, |ms| ms <= 10_000), [(12, 21)]);
        assert_eq!(messages(&mut Outbox::default(), true, 32_000, |_| true), [(15, 31), (30, 31)]);
    }

    #[test]
    fn the_pauses_grow_up_to_five_minutes() {
        let sent = messages(&mut Outbox::default(), false, 1_200_000, |ms| ms == 0);
        let pauses: Vec<_> = sent.windows(2).map(|pair| pair[1].0 - pair[0].0).collect();
        assert_eq!(pauses, [2, 4, 8, 16, 32, 64, 128, 256, 300, 300]);
    }

    /// Sends entries with these `names` to a receiver that `refuses` by time and text. Returns the texts that it took.
    fn taken(names: &str, obstacle: Obstacle, refuses: impl Fn(u64, &str) -> bool) -> Vec<String> {
        let (mut outbox, mut taken) = (Outbox::default(), Vec::new());
        for (id, name) in (1..).zip(names.split(' ')) {
            let kind = if name == "down" { Kind::Outage } else { Kind::Configuration };
            outbox.add(vec![Entry { subject: Subject::named(kind, name), ..outage(id, name) }], 0);
        }
        for now_ms in (0..900_000).step_by(500) {
            if outbox.due(now_ms).is_some() {
                let names: Vec<_> = outbox.claim(&[]).into_iter().map(|entry| entry.subject.name).collect();
                let text = if outbox.telling() == Telling::Counts { names.len().to_string() } else { names.join(" ") };
                let is_refused = refuses(now_ms, &text);
                outbox.finish(is_refused.then_some(obstacle), now_ms);
                taken.extend((!is_refused).then_some(text));
            }
        }
        assert_eq!(outbox.len(), 0);
        taken
    }

    #[test]
    fn a_refused_text_becomes_a_notice_and_holds_up_no_other() {
        for obstacle in [Obstacle::Content, Obstacle::Unknown] {
            assert_eq!(taken("a bad b bad down", obstacle, |_, text| text.contains("bad")), ["down b", "2", "a"]);
        }
    }

    #[test]
    fn a_receiver_that_refuses_everything_for_a_while_loses_nothing() {
        for until_ms in (0..300_000).step_by(4_000) {
            for obstacle in [Obstacle::Content, Obstacle::Unknown] {
                let all = taken("a b c", obstacle, |now_ms, _| now_ms < until_ms).concat();
                assert!(['a', 'b', 'c'].iter().all(|name| all.matches(*name).count() == 1), "{until_ms}: {all}");
            }
        }
    }

    #[test]
    fn all_members_keep_the_pause_that_the_receiver_asks_for() {
        let mut outbox = Outbox::default();
        outbox.add(vec![outage(1, "orders")], 0);
        let tokens = outbox.due(2_000).unwrap();
        outbox.claim(&[]);
        outbox.finish(Some(Obstacle::Pause(30_000)), 2_000);
        assert_eq!((outbox.due(31_999), outbox.progress(&tokens)), (None, vec![Progress::Sending]));
        assert!(outbox.due(32_000).is_some());
    }

    #[test]
    fn members_agree_on_the_changes_of_an_instance_that_comes_and_goes() {
        let of_member = |actions: &[Action]| {
            let (mut outbox, entry) =
                (Outbox::default(), |action: &Action| Entry::new(9, Subject::named(Kind::Instance, "s"), *action));
            outbox.add(actions.iter().map(entry).collect(), 0);
            outbox
        };
        let mut first = of_member(&[Action::Registered, Action::Deregistered]);
        first.claim(&[]);
        first.finish(None, 0);
        let tokens = of_member(&[Action::Registered, Action::Removed, Action::Registered]).due(SETTLE_MS).unwrap();
        assert_eq!(first.progress(&tokens), [Progress::Delivered, Progress::Delivered, Progress::None]);
    }

    #[test]
    fn one_member_sends_and_the_next_takes_over() {
        let [mut low, mut high] = [1, 2].map(|id| {
            let mut outbox = Outbox::default();
            outbox.add(vec![outage(id, "orders")], 0);
            outbox
        });
        let turn = |own: &mut Outbox, other: &Outbox, is_lower, now_ms| {
            let tokens = own.due(now_ms).unwrap();
            own.claim(&[(is_lower, other.progress(&tokens))]).len()
        };
        assert_eq!(turn(&mut high, &low, true, 2_000), 0);
        assert_eq!(turn(&mut low, &high, false, 2_000), 1);
        assert_eq!(turn(&mut high, &low, true, 3_000), 0);
        low.finish(Some(Obstacle::Receiver), 3_000);
        assert_eq!(turn(&mut high, &low, true, 4_000), 1);
        high.finish(None, 4_000);
        assert_eq!((turn(&mut low, &high, false, 5_000), low.len(), high.len()), (0, 0, 0));
        assert_eq!(low.take_lasting(0), high.take_lasting(0));
        assert_eq!(low.take_lasting(LASTING_MS + 7), [(Token::of(&outage(3, "orders")), false)]);
    }
}
