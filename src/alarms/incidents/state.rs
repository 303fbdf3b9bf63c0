//! Decides whether one service is down, unstable or reduced. This is the state machine of incidents. It reads no clock
//! and asks nobody.
//!
//! [`note`](State::note) takes in a swing, [`review`](State::review) lets time pass and ends what is over, and
//! [`compare`](State::compare) begins an incident with what all members see. The forms make one incident, because an outage
//! stays open while the service is unstable, and no milder form begins or ends during an outage.

use serde::{Deserialize, Serialize};

use super::count::Count;
use super::sight::{Sight, Subscribers};
use super::watch::{DAY_MS, Phase, Watch};
use super::{Ended, Form, Incident, Now, PATIENCE_TIMES, explained};
use crate::alarms::falls::{Falls, MOMENTS};
use crate::model::ServiceKey;
use crate::model::journal::{Action, Ending, Entry, Kind, Loss, Subject, Suspect, Why};
use crate::model::swing::{Fall, Swing};

/// For this many ms after a fall, a member asks the others for their marks.
const STIRRED_MS: u64 = 10_000;
/// A service is *in flux* while the pauses between its swings are shorter than this many ms.
const FLUX_PAUSE_MS: u64 = 2_000;
/// The memo of a service in flux waits for at most this many ms.
const FLUX_WAIT_MS: u64 = 10_000;

/// All that a member knows of one service. It is stored and sent to peers as JSON. Times are Unix ms.
#[derive(Debug, Clone, Default, Serialize, Deserialize)]
#[serde(default)]
pub(super) struct State {
    pub(super) count: Count,
    /// Since when this member has counted without a gap. It is `None` if it has never seen a usable instance.
    pub(super) counted_ms: Option<u64>,
    pub(super) falls: Falls,
    /// The first crash since the service last had its usual number.
    pub(super) missing: Option<Fall>,
    /// Since when the service has been halved or below its minimum.
    pub(super) low_ms: Option<u64>,
    /// The service is neither down nor reduced before this time, because it may be starting together with the node.
    pub(super) patient_ms: u64,
    /// The number of instances that an all-clear needs. It is the usual number, and stays while an incident is open.
    pub(super) size: usize,
    /// The form *down*.
    pub(super) watch: Option<Box<Watch>>,
    /// The phase and the suspects of the other two forms.
    pub(super) phase: Phase,
    pub(super) suspects: Vec<Suspect>,
    /// The latest dismissal, for members that were away.
    pub(super) dismissal: Option<Box<Phase>>,
    /// When a dismissal, a deletion or a day of outage has made the service unwanted, until it is usable again.
    pub(super) written_off_ms: Option<u64>,
    /// Since when the service has had subscribers or a minimum, but neither a usable instance nor a watch. This is a
    /// *demand*. A restart begins it anew, since all applications may be starting too.
    pub(super) demanded_ms: Option<u64>,
    /// When the service was last seen with subscribers or a minimum.
    #[serde(skip)]
    pub(super) asked_ms: u64,
    /// When the service has had a fall, if that is recent.
    #[serde(skip)]
    pub(super) stirred_ms: Option<u64>,
    /// When the service has had its latest swing.
    #[serde(skip)]
    swung_ms: u64,
    /// The time of the first swing in flux that no memo has.
    #[serde(skip)]
    pub(super) flux_ms: Option<u64>,
    /// Since when the service has been neither down nor low.
    #[serde(skip)]
    whole_ms: Option<u64>,
    /// The latest fall to zero. The next comparison tells whether anybody has missed the service.
    #[serde(skip)]
    blackout: Option<Box<Fall>>,
    #[serde(skip)]
    pub(super) minimum: usize,
    #[serde(skip)]
    pub(super) subscribers: Subscribers,
}

impl State {
    /// Whether nothing can begin or end before the next swing.
    pub(super) fn is_at_rest(&self) -> bool {
        self.is_untroubled() && self.stirred_ms.is_none() && self.count.leavers == 0
    }

    /// Whether nothing points to an incident. Instances may have come, or left in order.
    fn is_untroubled(&self) -> bool {
        let is_waiting = self.low_ms.or(self.demanded_ms).is_some() || self.watch.is_some() || self.minimum > 0;
        let is_short = self.count.usable > 0 && self.count.is_halved();
        !is_waiting && !is_short && self.phase == Phase::Waiting && self.falls.marks.is_empty()
    }

    /// Whether a memo would only have a count that is about to change again. A start corrects the count anyway.
    pub(super) fn is_fleeting(&self, now_ms: u64) -> bool {
        let may_wait = self.flux_ms.is_some_and(|ms| now_ms.abs_diff(ms) < FLUX_WAIT_MS);
        may_wait
            && now_ms.abs_diff(self.swung_ms) < FLUX_PAUSE_MS
            && self.is_untroubled()
            && self.written_off_ms.is_none()
    }

    pub(super) fn is_open(&self) -> bool {
        self.phase.is_open() || self.watch.as_ref().is_some_and(|watch| watch.phase.is_open())
    }

    /// Whether the service has an outage, even a dismissed one.
    fn has_outage(&self) -> bool {
        self.watch.as_ref().is_some_and(|watch| watch.phase != Phase::Waiting)
    }

    fn is_awaited(&self) -> bool {
        self.minimum > 0 || self.subscribers.count > 0
    }

    pub(super) fn is_due(&self, now: Now) -> bool {
        now.is_settled && now.ms >= self.patient_ms && self.watch.as_ref().is_some_and(|watch| watch.is_due(now))
    }

    pub(super) fn is_demand_due(&self, now: Now) -> bool {
        self.demanded_ms.is_some_and(|ms| now.ms >= ms + PATIENCE_TIMES * now.outage_ms)
    }

    /// Returns the fall with which the service began to be unstable or halved.
    pub(super) fn first(&self) -> Option<&Fall> {
        self.falls.unstable.as_ref().or(self.missing.as_ref().filter(|_| self.count.is_halved()))
    }

    pub(super) fn since_ms(&self) -> Option<u64> {
        self.first().map(|first| first.at_ms).or(self.low_ms)
    }

    /// Returns the milder form that the service has at present.
    pub(super) fn form(&self, now: Now) -> Option<Form> {
        if self.falls.is_unstable() {
            let crashes = self.falls.counted().filter(|fall| !fall.is_orderly).count();
            let has_crashed = crashes >= MOMENTS.min(self.falls.counted().count());
            let times = if has_crashed { crashes } else { self.falls.counted().count() };
            return Some(Form::Unstable { times, has_crashed });
        }
        let due_ms = self.patient_ms.max(self.low_ms? + now.reduced_ms);
        let Count { usable, usual, .. } = self.count;
        let is_stated = usable < self.minimum;
        let form = Form::Reduced { usable, size: if is_stated { self.minimum } else { usual }, is_stated };
        ((self.phase.is_open() || now.ms >= due_ms) && (is_stated || usable > 0)).then_some(form)
    }

    /// Continues after a start of the node, which may have missed anything.
    pub(super) fn resume(&mut self, now: Now) {
        self.counted_ms = self.counted_ms.and(Some(now.ms));
        self.demanded_ms = None;
        self.watch.iter_mut().for_each(|watch| watch.is_hearsay = true);
        // The service has stopped together with the node, and gets the same time to start as a restored instance.
        if let Some(watch) = self.watch.take_if(|watch| watch.is_of_shutdown(now)) {
            self.patient_ms = now.ms + now.patience_ms;
            let loss = Loss { at_ms: now.ms, ..watch.loss.clone() };
            self.watch = (!loss.is_orderly).then(|| Box::new(Watch { loss, ..*watch }));
        }
    }

    pub(super) fn note(&mut self, key: &ServiceKey, mut swing: Swing, now: Now) {
        if now.ms.abs_diff(self.swung_ms) < FLUX_PAUSE_MS {
            self.flux_ms.get_or_insert(now.ms);
        }
        self.swung_ms = now.ms;
        self.count.change(&swing, now);
        self.counted_ms = self.counted_ms.filter(|_| now.is_settled).or(Some(now.ms));
        self.written_off_ms = None;
        self.demanded_ms = None;
        self.stirred_ms = (swing.before + swing.rises > swing.after).then_some(now.ms).or(self.stirred_ms);
        let is_job = !self.count.has_served(now.ms);
        for fall in &mut swing.falls {
            let is_young = fall.age_ms < now.unstable_ms;
            fall.is_harmless = fall.is_orderly || is_job || !(is_young || fall.left < self.count.usual);
            fall.is_belated &= now.patience_ms > 0 && (!fall.is_orderly || fall.is_unsure);
            self.patient_ms = if fall.is_belated { now.ms + now.patience_ms } else { 0 };
            if !now.is_apart {
                self.mark(fall, false);
            }
        }
        if let Some(last) = swing.falls.pop().filter(|_| swing.after == 0) {
            if !self.has_outage() {
                self.watch = Some(Box::new(Watch::new(key, &last, is_job, !now.is_settled)));
            }
            self.blackout = (!now.is_apart).then(|| Box::new(last));
        }
    }

    /// Adds the mark of a fall. Returns how many crashes were news.
    pub(super) fn mark(&mut self, fall: &Fall, is_hearsay: bool) -> usize {
        let crashes = self.falls.add(fall, is_hearsay);
        if crashes > 0 && !fall.is_orderly {
            self.missing.get_or_insert_with(|| fall.clone());
        }
        crashes
    }

    pub(super) fn review(&mut self, key: &ServiceKey, now: Now, entries: &mut Vec<Entry>) {
        // A member notices late that it is apart, so it doesn't trust what it saw shortly before that either.
        if now.is_apart && self.phase == Phase::Waiting {
            self.falls = Falls::default();
        }
        self.stirred_ms.take_if(|ms| now.ms.abs_diff(*ms) >= STIRRED_MS);
        self.falls.advance(now.ms, now.unstable_ms);
        self.count.advance(now);
        let Count { usable, usual, leavers, up_ms, .. } = self.count;
        // An incident of an earlier release has no size, and a service that never had an instance has no usual number.
        if !self.is_open() || self.size == 0 {
            self.size = if usual > 0 { usual } else { self.minimum.max(1) };
        }
        let has_lasted = |ms: u64| now.is_settled && now.ms >= ms + now.outage_ms;
        let is_back = usable > 0 && (!self.has_outage() || (has_lasted(up_ms) && !self.falls.is_unstable()));
        if let Some(watch) = self.watch.take_if(|_| is_back) {
            // The end has the date of the return, so the entries of an outage enclose the time that it has lasted.
            entries.extend(watch.end(up_ms, Ending::Well, usable, self.size));
        } else if let Some(watch) = self.watch.take_if(|watch| watch.is_outdated(now.ms)) {
            entries.extend(watch.end(now.ms, Ending::Age, usable, self.size));
            if watch.phase != Phase::Waiting {
                self.write_off(now.ms);
            }
        }
        // Without a watch, a service that has no usable instance is meant to have none.
        let is_down = usable == 0 && self.watch.is_some();
        let is_low = usable < self.minimum || (self.count.is_halved() && (usable > 0 || is_down));
        let is_trusted = !now.is_apart || self.phase != Phase::Waiting;
        self.low_ms = (is_low && is_trusted).then(|| self.low_ms.unwrap_or(now.ms));
        self.whole_ms = (!is_low && !is_down).then(|| self.whole_ms.unwrap_or(now.ms));
        self.missing.take_if(|_| usable + leavers >= usual);
        let is_well = self.whole_ms.is_some_and(|ms| !self.phase.is_open() || has_lasted(ms));
        if self.falls.unstable.as_ref().is_some_and(|first| now.ms.abs_diff(first.at_ms) >= DAY_MS) {
            entries.extend(self.end(key, now.ms, Ending::Age));
            self.falls = Falls::default();
        } else if is_well && !self.falls.is_unstable() && !self.has_outage() {
            entries.extend(self.end(key, now.ms, Ending::Well));
        }
    }

    /// Decides with what all members see, this one included.
    pub(super) fn compare(&mut self, key: &ServiceKey, sights: &[Sight], now: Now, entries: &mut Vec<Entry>) {
        self.subscribers = Subscribers::of(sights);
        if let Some(fall) = self.blackout.take().filter(|_| self.is_awaited()) {
            self.falls.add(&Fall { is_harmless: false, ..*fall }, true);
        }
        self.learn(sights, now);
        self.review(key, now, entries);
        // A member that joins an incident late doesn't know the number that it began with.
        let witnesses = sights.iter().filter(|sight| sight.is_settled && sight.state.is_open() && sight.state.size > 0);
        self.size = witnesses.map(|sight| sight.state.size).max().unwrap_or(self.size);
        self.weigh_demand(key, sights, now);
        let is_due = self.is_due(now);
        let is_awaited = self.is_awaited();
        self.watch.iter_mut().for_each(|watch| watch.was_awaited = Some(is_awaited));
        self.watch.take_if(|watch| !watch.compare(sights, is_due, now, entries));
        if let Some(dismissal) = self.find_dismissal(sights, now) {
            entries.extend(self.dismiss_milder(key, dismissal));
        }
        // A member that has missed the beginning of an outage has no watch while an instance is back.
        let is_down = self.has_outage() || sights.iter().filter_map(Sight::watch).any(|watch| watch.phase.is_open());
        if let Some((form, since_ms)) = self.form(now).zip(self.since_ms())
            && (now.is_settled && !is_down && self.phase == Phase::Waiting)
        {
            // With the time of the member that was first, all send one message for it.
            let open = sights.iter().filter(|sight| sight.is_settled && sight.state.phase.is_open());
            self.phase = open.map(|sight| sight.state.phase.clone()).min().unwrap_or(Phase::Open { at_ms: now.ms });
            let span = match now.ms.saturating_sub(since_ms) / 1_000 {
                seconds @ ..7_200 => format!("{seconds} s"),
                seconds => format!("{} h", seconds / 3_600),
            };
            let detail = format!("{form} in the last {span}, subscribers: {}", self.subscribers.count);
            entries.extend(
                self.entry(key, now.ms, Action::Began).map(|one| explained(one, detail, self.first().map(ended))),
            );
        }
    }

    /// Gives the service a watch if it has been *wanted* for long enough.
    fn weigh_demand(&mut self, key: &ServiceKey, sights: &[Sight], now: Now) {
        if self.is_awaited() {
            self.asked_ms = now.ms;
        }
        // A subscriber that only reconnects doesn't begin the time anew.
        self.demanded_ms.take_if(|_| self.watch.is_some() || now.ms >= self.asked_ms + now.outage_ms);
        let is_due = now.is_settled && self.is_awaited() && self.is_demand_due(now);
        if !is_due || sights.iter().any(|sight| sight.has_usable) {
            return;
        }
        // If the service is not wanted, a new demand begins. So a member that didn't answer is asked again.
        self.demanded_ms = None;
        let written_off_ms = sights.iter().filter_map(|sight| sight.state.written_off_ms).max();
        if written_off_ms.is_some() && sights.iter().all(|sight| sight.week.came_ms <= written_off_ms) {
            self.written_off_ms = written_off_ms;
        } else if self.minimum > 0 || sights.iter().any(|sight| sight.week.has_served) {
            // With the time of the member that was first, all send one message for the outage.
            let since_ms = sights.iter().filter_map(|sight| sight.state.demanded_ms).min();
            let fall = since_ms.map(|ms| Fall::new(ms, String::new(), Why::Empty));
            self.watch = fall.map(|fall| Box::new(Watch::new(key, &fall, false, false)));
        }
    }

    /// Returns an entry about the milder form, if it is open.
    fn entry(&self, key: &ServiceKey, at_ms: u64, action: Action) -> Option<Entry> {
        let Phase::Open { at_ms: began_ms } = self.phase else { return None };
        Some(Entry { reference: Some(began_ms), ..Entry::new(at_ms, Subject::of_service(Kind::Incident, key), action) })
    }

    fn end(&mut self, key: &ServiceKey, now_ms: u64, ending: Ending) -> Option<Entry> {
        let entry = self.entry(key, now_ms, Action::Ended);
        self.phase = Phase::Waiting;
        self.suspects.clear();
        let entry = entry?;
        let well = match (self.count.usable, self.minimum) {
            (usable, _) if usable < self.size => String::new(),
            (usable, 0) => format!("no more crashes, usable instances: {usable}"),
            (usable, minimum) => format!("usable instances: {usable}, needed: {minimum}"),
        };
        Some(ending.explain(entry, &well, self.count.usable, self.size))
    }

    /// Ends all forms although the service is not well. Only the count and the write-off remain.
    pub(super) fn close(&mut self, key: &ServiceKey, now_ms: u64, ending: Ending, entries: &mut Vec<Entry>) {
        entries.extend(self.watch.take().and_then(|watch| watch.end(now_ms, ending, self.count.usable, self.size)));
        entries.extend(self.end(key, now_ms, ending));
        let Self { count, counted_ms, missing, written_off_ms, minimum, .. } = std::mem::take(self);
        *self = Self { count, counted_ms, missing, written_off_ms, minimum, ..Self::default() };
    }

    /// Accepts the present number of instances. An empty service is not wanted until it has been usable again.
    pub(super) fn write_off(&mut self, at_ms: u64) {
        self.count.accept();
        self.written_off_ms = (self.count.usable == 0).then_some(at_ms);
    }

    /// Moves all forms to the phase `dismissal`. Returns `None` if the service has no incident.
    pub(super) fn dismiss(&mut self, key: &ServiceKey, dismissal: Phase) -> Option<Vec<Entry>> {
        if self.watch.is_none() && self.phase == Phase::Waiting {
            return None;
        }
        let of_outage = self.watch.as_mut().and_then(|watch| watch.enter(dismissal.clone(), 0));
        Some(of_outage.into_iter().chain(self.dismiss_milder(key, dismissal)).collect())
    }

    fn dismiss_milder(&mut self, key: &ServiceKey, dismissal: Phase) -> Option<Entry> {
        let Phase::Dismissed { at_ms, user, address } = dismissal.clone() else { return None };
        let entry = self.entry(key, at_ms, Action::Dismissed);
        self.dismissal = Some(Box::new(dismissal.clone()));
        self.phase = dismissal;
        self.write_off(at_ms);
        Some(Entry { user, address, ..entry? })
    }

    /// Returns the worst form that the service has at present, or an outage that is about to begin.
    pub(super) fn incident(&self, key: &ServiceKey, now: Now) -> Option<Incident> {
        let down = self.watch.as_ref().filter(|watch| watch.is_alarming(self.is_awaited()) && self.count.usable == 0);
        let has_milder = self.is_open() && !down.is_some_and(|watch| watch.phase.is_open());
        let (form, since_ms, ended) = match self.form(now).filter(|_| has_milder) {
            Some(form) => (form, self.since_ms()?, self.first().map(ended)),
            None => (Form::Down { is_outage: down?.phase.is_open() }, down?.loss.at_ms, down?.ended()),
        };
        let of_outage = self.watch.as_ref().filter(|_| !(has_milder && self.phase.is_open()));
        let suspects = of_outage.map_or(&self.suspects, |watch| &watch.suspects).clone();
        Some(Incident { service: key.clone(), form, since_ms, ended, subscribers: self.subscribers.clone(), suspects })
    }

    /// Keeps a jump of the date from beginning or ending an incident.
    pub(super) fn shift(&mut self, jump_ms: i64) {
        self.watch.iter_mut().for_each(|watch| watch.jumped_ms += jump_ms);
        let Falls { marks, unstable, calm_ms } = &mut self.falls;
        let falls = marks.iter_mut().map(|(fall, _)| fall).chain(unstable).chain(&mut self.missing);
        let spans = [&mut self.low_ms, &mut self.whole_ms, &mut self.demanded_ms].into_iter().flatten();
        let moments = [calm_ms, &mut self.patient_ms, &mut self.asked_ms];
        let times = self.count.times_mut().chain(falls.map(|fall| &mut fall.at_ms)).chain(spans).chain(moments);
        times.filter(|ms| **ms > 0).for_each(|ms| *ms = ms.saturating_add_signed(jump_ms));
    }
}

fn ended(fall: &Fall) -> Ended {
    Ended { instance: fall.instance.clone(), cause: fall.cause, rejection: fall.rejection, is_orderly: fall.is_orderly }
}
