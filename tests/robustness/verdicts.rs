//! Tests the judge: for each rule, histories that break it, and similar ones that an exception excuses.

use serde_json::json;

use crate::history::Act::{
    Beat, Died, Launched, Maintain, Put, Reachable, Read, Reloaded, Remove, Takeover, Unheard, Unlinked, Update,
    Vanished,
};
use crate::history::Answer::{Done, Lost, NotFound, Refused};
use crate::history::Durability::{Interval, Synced, Written};
use crate::history::Fault::{
    Admit, BlockedStart, Clock, FailedStart, FillDisk, FreeDisk, LoseFile, Pause, Plug, Reject, Resume, Start, Unplug,
};
use crate::history::Kind::{Configuration, Persistent};
use crate::history::{
    Act, Complaint, Durability, End, Event, Fault, History, Kind, Node, Setting, Shown, Span, Subject, Transport, View,
};
use crate::judge::Rule::{Goes, Heals, Kept, NoGap, Recovers, StaysGone};
use crate::judge::{Rule, VIEWS_OF_CLIENTS, judge};
use crate::readers::{read_text, sort_hosts};
use crate::schedule::Schedule;
use crate::tally::Tally;
use crate::writers::text_of;

pub(crate) const BEATING: Kind = Kind::Beating { unhealthy_ms: 15_000, timeout_ms: 30_000 };
const PROBED: Kind = Kind::Connected { timeout_ms: 15_000, is_probed: true };
const UNPROBED: Kind = Kind::Connected { timeout_ms: 15_000, is_probed: false };
pub(crate) const KILL: Fault = Fault::End(End::Kill);
const CUT: Fault = Fault::End(End::PowerCut);
const STOP: Fault = Fault::End(End::Stop);
const LIST: View = View::Query(Transport::Http);
pub(crate) const THERE: Act = Read(LIST, Some(Shown::plain(1)));
pub(crate) const UNHEALTHY: Act = Read(LIST, Some(Shown { is_healthy: false, ..Shown::plain(1) }));
pub(crate) const MISSING: Act = Read(LIST, None);
const ON_RECORD: Act = Read(View::Catalog, Some(Shown { is_healthy: false, ..Shown::plain(1) }));
const PUSHED: Act = Read(View::Pushed(Transport::Grpc), Some(Shown::plain(1)));
pub(crate) const DRAIN: Act = Update(Setting { weight: 2, is_enabled: false }, Done);

/// Events with their times in seconds.
pub(crate) type Timed<'a, T> = &'a [(u64, T)];
/// The rule that is broken, and what has happened.
type Row<'a> = (Option<Rule>, Kind, Timed<'a, Fault>, Timed<'a, Act>);

/// Returns a history that begins with a start and version 1, and ends with a removal that all readers see. In each
/// second, the acts come before the faults, but a lost answer ends after them.
pub(crate) fn history(kind: Kind, faults: Timed<'_, Fault>, acts: Timed<'_, Act>) -> History {
    let ending = VIEWS_OF_CLIENTS.map(|view| (99, Read(view, None)));
    let acts = [&[(1, Put(1, Done))], acts, &[(90, Remove(Done))], &ending].concat();
    let event = |(s, act): (u64, Act)| {
        let length_ms = if act.answer() == Some(&Lost) { 100 } else { 10 };
        Event { span: Span::new(s * 1_000, s * 1_000 + length_ms), node: 0, act }
    };
    let events = acts.into_iter().map(event).collect();
    let faults =
        [(0, Start)].iter().chain(faults).map(|(s, fault)| (Span::new(s * 1_000 + 50, s * 1_000 + 60), *fault));
    let subjects = vec![Subject { kind, namespace: String::new(), is_healthy: true, events }];
    let nodes = vec![Node { faults: faults.collect(), complaints: Vec::new() }];
    history_of(nodes, subjects, 100_000)
}

/// Returns the history of a busy machine, on which the clients begin after a second.
pub(crate) fn history_of(nodes: Vec<Node>, subjects: Vec<Subject>, end_ms: u64) -> History {
    let rehearsals = Vec::new();
    History {
        durability: Synced,
        old_member: None,
        nodes,
        subjects,
        rehearsals,
        slack_ms: 500,
        begin_ms: 1_000,
        end_ms,
    }
}

#[track_caller]
pub(crate) fn assert_breaks(history: &History, rule: Option<Rule>) {
    let broken: Vec<_> = judge(history).iter().map(|breach| breach.rule).collect();
    assert_eq!(broken, Vec::from_iter(rule), "\n{}", history.story(Some(0), history.end_ms));
}

#[test]
fn each_rule_is_broken_unless_an_exception_applies() {
    let no = || Refused(String::new());
    #[rustfmt::skip]
    let table: &[Row<'_>] = &[
        (Some(Kept), Configuration, &[(5, KILL), (6, Start)], &[(4, Put(2, Done)), (7, THERE)]),
        (None, Configuration, &[(5, KILL), (6, Start)], &[(5, Put(2, Lost)), (7, THERE)]),
        (Some(Kept), Configuration, &[(3, FillDisk)], &[(4, Remove(no())), (5, MISSING)]),
        (Some(Kept), Configuration, &[], &[(4, Put(2, Done)), (8, PUSHED)]),
        (None, Configuration, &[], &[(4, Put(2, Done)), (6, PUSHED)]),
        (Some(Kept), Persistent, &[(5, STOP), (50, Start)], &[(51, MISSING)]),
        (Some(Kept), BEATING, &[], &[(4, Remove(Done)), (5, THERE)]),
        (Some(Kept), BEATING, &[(5, KILL), (50, Start)], &[(51, Beat(NotFound))]),
        (None, BEATING, &[], &[(51, Beat(NotFound))]),
        (Some(Kept), PROBED, &[], &[(2, DRAIN), (4, Put(1, Done)), (5, THERE)]),
        (None, PROBED, &[], &[(2, DRAIN), (3, Died), (4, Put(1, Done)), (5, THERE)]),
        (Some(Heals), PROBED, &[], &[(2, DRAIN), (5, Beat(Done)), (6, Died), (12, Launched), (13, Put(1, Done)), (14, MISSING)]),
        (None, PROBED, &[], &[(2, DRAIN), (5, Beat(Done)), (6, Died), (7, Launched), (13, Put(1, Done)), (14, MISSING)]),
        (None, UNPROBED, &[], &[(2, DRAIN), (3, Died), (4, Put(1, Done)), (5, THERE)]),
        (Some(Kept), PROBED, &[], &[(2, Maintain(true, Done)), (3, Died), (4, Put(1, Done)), (5, THERE)]),
        (Some(Kept), BEATING, &[(3, KILL), (4, Start)], &[(2, Maintain(true, Done)), (5, Put(1, Done)), (6, THERE)]),
        (None, BEATING, &[], &[(2, Maintain(true, Done)), (5, Put(1, Done)), (6, MISSING)]),
        (Some(Heals), BEATING, &[], &[(2, Maintain(true, Done)), (3, Maintain(false, Done)), (5, Beat(Done)), (6, MISSING)]),
        (Some(Kept), PROBED, &[], &[(2, DRAIN), (3, Maintain(true, Done)), (4, Maintain(false, Done)), (5, THERE)]),
        (Some(Kept), Configuration, &[], &[(4, Remove(NotFound))]),
        (Some(Kept), Configuration, &[], &[(4, Read(LIST, Some(read_text("1 with other words"))))]),
        (None, Configuration, &[], &[(4, Read(LIST, Some(read_text(&text_of(1)))))]),
        (None, BEATING, &[], &[(2, DRAIN), (3, MISSING), (4, Put(1, Done)), (5, THERE)]),

        (Some(NoGap), BEATING, &[(5, KILL), (14, Start)], &[(15, MISSING)]),
        (Some(NoGap), PROBED, &[(5, KILL), (6, Start)], &[(7, UNHEALTHY)]),
        (None, BEATING, &[(5, KILL), (16, Start)], &[(17, MISSING)]),
        (None, BEATING, &[(5, KILL), (6, Clock(600)), (7, Start)], &[(8, MISSING)]),
        (Some(NoGap), BEATING, &[(2, Clock(600)), (6, KILL), (7, Start)], &[(8, MISSING)]),
        (None, BEATING, &[(5, Pause), (20, KILL), (21, Start)], &[(22, MISSING)]),
        (Some(NoGap), BEATING, &[(5, Pause), (20, STOP), (21, Start)], &[(22, MISSING)]),
        (Some(NoGap), BEATING, &[(5, Pause), (19, Resume), (20, KILL), (21, Start)], &[(22, MISSING)]),
        (Some(NoGap), BEATING, &[(2, FillDisk), (3, STOP), (4, Start), (16, STOP), (17, Start)], &[(18, MISSING)]),
        (Some(NoGap), BEATING, &[(5, KILL), (20, Start), (21, KILL), (22, Start)], &[(21, Beat(Done)), (23, MISSING)]),
        (None, BEATING, &[(5, KILL), (6, Start)], &[(7, Takeover(Done)), (18, MISSING)]),
        (Some(NoGap), BEATING, &[(5, KILL), (6, Start)], &[(7, Takeover(Done)), (9, MISSING)]),
        (None, BEATING, &[(5, KILL), (6, Start), (8, Pause), (10, Resume)], &[(7, Takeover(Done)), (18, MISSING)]),
        (Some(NoGap), BEATING, &[(5, KILL), (6, Start), (8, Pause), (10, Resume)], &[(7, Takeover(Done)), (17, MISSING)]),

        (Some(Heals), BEATING, &[(5, KILL), (20, Start)], &[(21, Beat(Done)), (22, MISSING)]),
        (Some(Heals), BEATING, &[], &[(20, Beat(Done)), (21, UNHEALTHY)]),
        (Some(Heals), BEATING, &[], &[(2, UNHEALTHY)]),
        (None, BEATING, &[], &[(20, Put(1, Done)), (21, UNHEALTHY)]),
        (Some(Heals), BEATING, &[(3, FillDisk)], &[(4, Beat(no()))]),
        (Some(Heals), PROBED, &[(3, FillDisk)], &[(4, Put(1, no()))]),
        (None, PROBED, &[(3, FillDisk)], &[(4, Put(2, no()))]),

        (Some(Goes), BEATING, &[], &[(19, THERE)]),
        (None, BEATING, &[], &[(19, UNHEALTHY)]),
        (Some(Goes), BEATING, &[], &[(34, UNHEALTHY)]),
        (None, BEATING, &[(10, KILL), (11, Start)], &[(24, THERE)]),
        (Some(Goes), BEATING, &[], &[(10, Update(Setting::REGISTERED, Done)), (19, THERE)]),
        (None, BEATING, &[(5, Pause), (30, Resume)], &[(34, THERE)]),
        (Some(Goes), BEATING, &[(5, KILL), (20, Start)], &[(21, THERE)]),
        (Some(Goes), BEATING, &[(5, KILL), (12, BlockedStart), (20, Start)], &[(21, THERE)]),
        (None, BEATING, &[(5, KILL), (12, FailedStart(9)), (13, KILL), (20, Start)], &[(21, THERE)]),
        (None, BEATING, &[(5, KILL), (6, Clock(-600)), (20, Start)], &[(21, THERE)]),
        (Some(Goes), BEATING, &[(5, KILL), (6, Start)], &[(7, Takeover(Done)), (19, THERE)]),
        (None, BEATING, &[(5, KILL), (6, Start)], &[(7, Takeover(Done)), (8, Beat(Done)), (19, THERE)]),
        (Some(Goes), BEATING, &[(5, KILL), (6, Start)], &[(7, Takeover(Done)), (8, Update(Setting::REGISTERED, Done)), (19, THERE)]),
        (Some(Goes), PROBED, &[], &[(5, Beat(Done)), (6, Died), (8, THERE)]),
        (None, PROBED, &[], &[(5, Beat(Done)), (6, Died), (7, Launched), (8, THERE)]),
        (Some(Goes), PROBED, &[(6, KILL), (8, Start)], &[(5, Beat(Done)), (7, Died), (10, THERE)]),
        (None, PROBED, &[(6, KILL), (8, Start)], &[(5, Beat(Done)), (7, Died), (13, ON_RECORD)]),
        (Some(Goes), PROBED, &[(6, KILL), (8, Start)], &[(5, Beat(Done)), (7, Died), (14, ON_RECORD)]),

        (Some(StaysGone), BEATING, &[(5, STOP), (20, Start), (24, KILL), (25, Start)], &[(21, MISSING), (26, THERE)]),
        (Some(StaysGone), BEATING, &[(5, STOP), (20, Start), (21, KILL), (25, Start)], &[(21, MISSING), (26, THERE)]),
        (Some(StaysGone), BEATING, &[(17, KILL), (18, Start)], &[(17, UNHEALTHY), (19, THERE)]),
        (None, BEATING, &[(17, KILL), (18, Start)], &[(17, UNHEALTHY), (19, Beat(Done)), (20, THERE)]),
        (None, BEATING, &[(5, STOP), (20, Start)], &[(21, MISSING), (25, Beat(Done)), (26, THERE)]),
        (Some(StaysGone), BEATING, &[(40, KILL), (41, Start)], &[(33, MISSING), (42, THERE)]),
        (Some(StaysGone), BEATING, &[(9, FillDisk), (40, KILL), (41, Start)], &[(33, MISSING), (42, THERE)]),
        (None, BEATING, &[(9, FillDisk), (40, KILL), (41, Start)], &[(33, MISSING), (42, UNHEALTHY)]),
        (Some(StaysGone), BEATING, &[(4, FillDisk), (5, STOP), (20, Start), (24, KILL), (25, Start)], &[(21, MISSING), (26, THERE)]),

        (Some(Recovers), Configuration, &[(3, FillDisk), (5, FreeDisk)], &[(9, Put(2, no()))]),
        (None, Configuration, &[(3, FillDisk), (5, FreeDisk)], &[(6, Put(2, no()))]),
        (Some(Recovers), Configuration, &[(3, LoseFile)], &[(9, Put(2, no()))]),
        (Some(Recovers), Configuration, &[], &[(4, Put(2, Lost))]),
        (Some(Recovers), Configuration, &[], &[(4, Put(2, NotFound))]),
        (Some(Recovers), BEATING, &[], &[(4, Update(Setting::REGISTERED, Lost))]),
        (None, Configuration, &[(5, KILL), (6, Start)], &[(7, Put(2, Lost))]),
        (Some(Recovers), Configuration, &[(5, KILL), (6, Start)], &[(7, Put(2, Lost)), (8, Put(2, Lost))]),
    ];
    for (rule, kind, faults, acts) in table {
        assert_breaks(&history(*kind, faults, acts), *rule);
    }
}

#[test]
fn a_dead_machine_goes_and_a_lost_network_takes_nothing() {
    let dies = |s, read| [(9, Beat(Done)), (10, Vanished), (s, read)];
    let waits = |s, read| [(9, Beat(Done)), (10, Unheard), (s, read)];
    #[rustfmt::skip]
    let table: &[Row<'_>] = &[
        (None, PROBED, &[], &dies(26, THERE)),
        (Some(Goes), PROBED, &[], &dies(27, THERE)),
        (None, UNPROBED, &[], &dies(36, THERE)),
        (Some(Goes), UNPROBED, &[], &dies(37, THERE)),
        (None, PROBED, &[], &dies(52, UNHEALTHY)),
        (Some(Goes), PROBED, &[], &dies(53, UNHEALTHY)),
        (None, PROBED, &[(11, Unplug)], &dies(42, THERE)),
        (Some(Goes), PROBED, &[(11, Unplug)], &dies(43, THERE)),
        (None, PROBED, &[(11, Unplug), (29, Plug)], &dies(47, THERE)),
        (Some(Goes), PROBED, &[(11, Unplug), (29, Plug)], &dies(48, THERE)),
        (Some(Heals), PROBED, &[(29, Plug)], &waits(28, MISSING)),
        (Some(Heals), BEATING, &[(29, Plug)], &waits(28, UNHEALTHY)),
        (None, PROBED, &[(24, Plug)], &waits(28, MISSING)),
        (None, PROBED, &[], &waits(31, MISSING)),
        (Some(NoGap), PROBED, &[(11, KILL), (12, Start)], &waits(28, MISSING)),
        (None, PROBED, &[(11, KILL), (12, Start)], &waits(33, MISSING)),
    ];
    for (rule, kind, faults, acts) in table {
        assert_breaks(&history(*kind, faults, acts), *rule);
    }
}

#[test]
fn a_harmless_event_excuses_nothing_after_its_end() {
    const PYTHON: Kind = Kind::Connected { timeout_ms: 40_000, is_probed: true };
    const BEHIND_NAT: Kind = Kind::Connected { timeout_ms: 40_000, is_probed: false };
    let blip = |end_s, reads: Timed<'_, Act>| {
        let mut acts = [&[(9, Beat(Done)), (10, Unlinked), (end_s, Reachable)], reads].concat();
        acts.sort_by_key(|(s, _)| *s);
        acts
    };
    #[rustfmt::skip]
    let table: &[Row<'_>] = &[
        (Some(Heals), PYTHON, &[], &blip(26, &[(22, MISSING)])),
        (Some(Goes), PYTHON, &[], &blip(30, &[(28, THERE)])),
        (None, PYTHON, &[], &blip(26, &[(25, MISSING), (31, MISSING), (32, THERE)])),
        (Some(Heals), PYTHON, &[], &blip(26, &[(32, MISSING)])),
        (Some(Heals), PYTHON, &[], &blip(15, &[(25, MISSING)])),
        (None, BEHIND_NAT, &[], &blip(36, &[(45, MISSING)])),
        (Some(StaysGone), BEHIND_NAT, &[], &blip(36, &[(35, MISSING), (45, THERE)])),
        (Some(StaysGone), PYTHON, &[], &blip(36, &[(25, MISSING), (26, THERE)])),
        (Some(NoGap), PYTHON, &[(27, KILL), (28, Start)], &blip(30, &[(36, MISSING)])),
        (None, PYTHON, &[(27, KILL), (28, Reject), (29, Start), (33, Admit)], &blip(27, &[(36, MISSING)])),
        (Some(NoGap), PYTHON, &[(5, KILL), (6, Reject), (7, Start), (9, Admit)], &[(8, MISSING)]),
        (None, PYTHON, &[(5, KILL), (6, Start)], &[(8, Reloaded), (9, MISSING), (14, THERE)]),
        (Some(NoGap), PYTHON, &[(5, KILL), (6, Start)], &[(8, Reloaded), (14, MISSING)]),
        (Some(Kept), PYTHON, &[(5, KILL), (6, Start)], &[(8, Reloaded), (9, Read(View::Catalog, None))]),
        (Some(Kept), PYTHON, &[(5, KILL), (6, Start)], &[(2, DRAIN), (8, Reloaded), (15, Put(1, Done)), (16, THERE)]),
    ];
    for (rule, kind, faults, acts) in table {
        assert_breaks(&history(*kind, faults, acts), *rule);
    }
}

#[test]
fn a_takeover_needs_no_wait_if_the_service_has_a_new_address() {
    for (is_address_new, read, rule) in
        [(true, MISSING, None), (true, THERE, Some(Goes)), (false, MISSING, Some(NoGap)), (false, THERE, None)]
    {
        let mut swapped = history(BEATING, &[(5, KILL), (6, Start)], &[(7, Takeover(Done)), (10, read)]);
        let removal = if is_address_new { &[(2, Remove(Done))][..] } else { &[] };
        swapped.subjects.extend(history(BEATING, &[], &[removal, &[(8, Put(1, Done))]].concat()).subjects);
        assert_breaks(&swapped, rule);
    }
}

#[test]
fn each_durability_mode_may_only_lose_its_window() {
    let table: &[(Durability, Timed<'_, Fault>, bool)] = &[
        (Synced, &[(5, CUT)], false),
        (Written, &[(5, KILL)], false),
        (Written, &[(6, CUT)], true),
        (Written, &[(7, CUT)], false),
        (Interval, &[(5, STOP)], false),
        (Interval, &[(5, KILL)], true),
        (Interval, &[(6, CUT)], false),
        (Interval, &[(5, Pause), (8, KILL)], true),
        (Interval, &[(5, FillDisk), (8, STOP)], true),
        (Interval, &[(3, FillDisk), (8, STOP)], false),
    ];
    for (durability, faults, may_lose) in table {
        let lossy = history(Configuration, &[faults, &[(9, Start)][..]].concat(), &[(5, Put(2, Done)), (10, THERE)]);
        assert_breaks(&History { durability: *durability, ..lossy }, (!may_lose).then_some(Kept));
    }
}

#[test]
fn the_judge_only_allows_the_slack_that_was_measured() {
    let mut lossy = history(Configuration, &[(5, KILL), (9, Start)], &[(5, Put(2, Done)), (10, THERE)]);
    lossy.nodes[0].faults[1].0 = Span::new(5_560, 5_570);
    for (slack_ms, rule) in [(50, Some(Kept)), (500, None)] {
        assert_breaks(&History { durability: Interval, slack_ms, ..lossy.clone() }, rule);
    }
}

#[test]
fn an_answer_must_come_in_time_unless_the_node_is_paused() {
    for (faults, rule) in [([(5, KILL), (6, Start)], Some(Recovers)), ([(7, Pause), (80, Resume)], None)] {
        let mut late = history(Configuration, &faults, &[(7, Put(2, Done))]);
        late.subjects[0].events[1].span.to = 81_000;
        assert_breaks(&late, rule);
    }
}

#[test]
fn a_list_has_each_host_once_and_no_unknown_one() {
    let host = |port: u16| json!({"ip": "127.0.0.1", "port": port, "weight": 1.0});
    for (ports, rule) in [(&[1][..], None), (&[1, 1], Some(Kept)), (&[1, 2], Some(Kept))] {
        let mut listed = history(Persistent, &[], &[]);
        let stray = sort_hosts(&ports.iter().copied().map(host).collect(), &[([127, 0, 0, 1], 1).into()]).err();
        listed.nodes[0].complaints.extend(stray.map(|stray| (Span::new(2_000, 2_000), stray)));
        assert_breaks(&listed, rule);
    }
}

#[test]
fn a_batch_fails_if_it_has_proved_too_little() {
    let full = || Tally {
        passed: 10,
        changes: 1,
        maintenances: 1,
        compactions: 1,
        refusals_on_full_disk: 1,
        ..Tally::default()
    };
    assert_eq!(full().fault(), None);
    assert_eq!(Tally { passed: 1, compactions: 0, ..full() }.fault(), None);
    for weak in [
        Tally { changes: 0, ..full() },
        Tally { maintenances: 0, ..full() },
        Tally { compactions: 0, ..full() },
        Tally { refusals_on_full_disk: 0, ..full() },
        Tally { rehearsals: Some((0, 9)), ..full() },
        Tally { isolations: Some(0), ..full() },
        Tally { closed_ports: Some(0), ..full() },
        Tally { starved: (0..11).collect(), ..full() },
    ] {
        assert!(weak.fault().is_some(), "{weak:?}");
    }
}

#[test]
fn a_node_must_recover_for_all_readers() {
    let sound = history(Persistent, &[(3, FillDisk), (5, FreeDisk)], &[]);
    for (at_ms, complaint, rule) in [
        (4_000, Complaint::NotReady(String::new()), None),
        (9_000, Complaint::NotReady(String::new()), Some(Recovers)),
        (4_000, Complaint::RefusedRead(String::new()), Some(Recovers)),
        (4_000, Complaint::Unreachable, Some(Recovers)),
        (4_000, Complaint::Broken(String::new()), Some(Recovers)),
    ] {
        let mut troubled = sound.clone();
        troubled.nodes[0].complaints.push((Span::new(at_ms, at_ms), complaint));
        assert_breaks(&troubled, rule);
    }
    let mut unanswered = sound.clone();
    unanswered.subjects[0].events.pop();
    assert_breaks(&unanswered, Some(Recovers));

    let mut split = sound;
    split.subjects[0].events[1].act = Remove(Lost);
    split.subjects[0].events[5].act = PUSHED;
    assert_breaks(&split, Some(Recovers));
}

#[test]
fn a_seed_always_gives_the_same_schedule() {
    assert_eq!(Schedule::of(7), Schedule::of(7));
    assert_eq!(Schedule::of_cluster(7), Schedule::of_cluster(7));
    assert_ne!(Schedule::of(7).faults, Schedule::of(8).faults);
}
