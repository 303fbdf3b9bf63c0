//! Tests the judge with histories of a cluster, as `verdicts` does for a single node.

use crate::history::Act::{Beat, Died, GuestLeaves, GuestStays, Put, Read, Remove, Takeover, Update};
use crate::history::Answer::{Done, NotFound, Refused};
use crate::history::Fault::{Cut, GoOnAlone, List, LoseFolder, Mend, Pause, Resume, Settled, Start};
use crate::history::Kind::{Configuration, Persistent};
use crate::history::{
    Act, Complaint, Event, Fault, Group, History, Kind, Node, Setting, Shown, Span, Subject, Transport, View,
};
use crate::judge::Rule::{Goes, Heals, Kept, NoGap, Recovers, StaysGone};
use crate::judge::{Rule, VIEWS_OF_CLIENTS};
use crate::verdicts::{BEATING, DRAIN, KILL, MISSING, THERE, UNHEALTHY, assert_breaks, history_of};

const GRPC: Kind = Kind::Connected { timeout_ms: 14_000, is_probed: false };

/// Events with their times in seconds, and their members.
type Timed<'a, T> = &'a [(u64, usize, T)];
/// The rule that is broken, until which second the client gives signs of life to member 0, and what else has happened.
type Row<'a> = (Option<Rule>, Kind, u64, Timed<'a, Fault>, Timed<'a, Act>);

/// Returns a history that begins with version 1 at member 0, and ends with a removal that all readers see.
fn history(kind: Kind, alive_s: u64, faults: Timed<'_, Fault>, acts: Timed<'_, Act>) -> History {
    let mut acts = [&[(1, 0, Put(1, Done)), (190, 0, Remove(Done))], acts].concat();
    acts.extend((2..alive_s).step_by(2).map(|s| (s, 0, Beat(Done))));
    let count = faults.iter().map(|(_, node, _)| node + 1).fold(3, usize::max);
    let last =
        faults.iter().rev().find_map(|(.., fault)| if let Settled(members) = fault { Some(*members) } else { None });
    acts.extend(
        last.unwrap_or(Group::of(0..3))
            .nodes()
            .flat_map(|node| VIEWS_OF_CLIENTS.map(|view| (199, node, Read(view, None)))),
    );
    acts.sort_by_key(|(s, ..)| *s);
    let event = |(s, node, act): (u64, usize, Act)| Event { span: Span::new(s * 1_000, s * 1_000 + 10), node, act };
    let subjects = vec![Subject {
        kind,
        namespace: String::new(),
        is_healthy: true,
        events: acts.into_iter().map(event).collect(),
    }];
    let mut nodes = vec![Node { faults: vec![(Span::new(0, 10), Start)], complaints: Vec::new() }; 3];
    nodes.resize(count, Node::default());
    for (s, node, fault) in faults {
        nodes[*node].faults.push((Span::new(s * 1_000 + 50, s * 1_000 + 60), *fault));
    }
    history_of(nodes, subjects, 200_000)
}

/// Cuts these ways from the second 20 to the second 70.
fn cut(ways: &[(usize, usize)]) -> Vec<(u64, usize, Fault)> {
    ways.iter().flat_map(|(from, to)| [(20, *from, Cut(*to)), (70, *from, Mend(*to))]).collect()
}

#[test]
fn each_rule_is_broken_unless_an_exception_applies() {
    let apart = &cut(&[(1, 0), (1, 2), (0, 1), (2, 1)])[..];
    let mute = &cut(&[(1, 0), (1, 2)])[..];
    let crashes: Vec<_> = (10..70).step_by(8).flat_map(|s| [(s, 0, KILL), (s + 1, 0, Start)]).collect();
    let wiped = &[(5, 0, KILL), (6, 0, LoseFolder), (7, 0, Start)][..];
    let paused = &[(20, 1, Pause), (40, 1, Resume)][..];
    let visit = |leave_s| {
        [(4, 0, Remove(Done)), (19, 1, MISSING), (22, 0, Put(1, Done)), (leave_s, 0, Remove(Done)), (41, 1, THERE)]
    };
    #[rustfmt::skip]
    let table: &[Row<'_>] = &[
        (Some(Kept), Configuration, 0, &[], &[(4, 0, Put(2, Done)), (7, 1, THERE)]),
        (None, Configuration, 0, &[], &[(4, 0, Put(2, Done)), (5, 1, THERE)]),
        (None, Configuration, 0, apart, &[(30, 0, Put(2, Done)), (84, 1, THERE)]),
        (Some(Kept), Configuration, 0, apart, &[(30, 0, Put(2, Done)), (86, 1, THERE)]),
        (Some(Kept), Configuration, 0, wiped, &[(5, 0, Put(2, Done)), (25, 0, THERE)]),
        (None, BEATING, 0, wiped, &[(5, 0, Put(2, Done)), (25, 0, THERE)]),
        (Some(Kept), GRPC, 99, wiped, &[(5, 0, DRAIN), (25, 1, THERE)]),
        (None, BEATING, 30, apart, &[(30, 1, Remove(Refused(String::new()))), (31, 1, MISSING)]),
        (Some(Heals), BEATING, 99, apart, &[(71, 1, Update(Setting { weight: 2, is_enabled: false }, NotFound)), (73, 0, MISSING)]),
        (Some(Kept), BEATING, 69, apart, &[(69, 0, Remove(Done)), (75, 0, THERE)]),
        (None, BEATING, 69, apart, &[(69, 0, Remove(Done)), (71, 1, Update(Setting::REGISTERED, Done)), (75, 0, THERE)]),
        (None, GRPC, 9, &[], &[(10, 1, Remove(Done)), (11, 1, THERE)]),
        (Some(Kept), GRPC, 9, &[], &[(10, 1, Remove(Done)), (15, 1, THERE)]),
        (Some(Kept), GRPC, 120, apart, &[(5, 0, DRAIN), (31, 1, GuestLeaves), (99, 2, THERE)]),
        (Some(Kept), GRPC, 120, apart, &[(5, 0, DRAIN), (31, 1, GuestLeaves), (33, 1, GuestStays), (99, 2, THERE)]),
        (None, GRPC, 120, apart, &[(20, 1, DRAIN), (31, 1, GuestLeaves), (33, 1, GuestStays), (99, 2, THERE)]),
        (None, GRPC, 120, apart, &[(5, 0, DRAIN), (31, 1, GuestLeaves), (41, 0, Put(1, Done)), (99, 2, THERE)]),

        (Some(NoGap), GRPC, 99, mute, &[(61, 1, MISSING)]),
        (None, GRPC, 99, apart, &[(61, 1, MISSING)]),
        (Some(NoGap), GRPC, 99, apart, &[(31, 1, MISSING)]),
        (Some(NoGap), GRPC, 99, apart, &[(95, 1, MISSING)]),
        (Some(NoGap), GRPC, 99, &[], &[(25, 1, GuestLeaves), (31, 1, MISSING)]),
        (None, GRPC, 99, apart, &[(25, 1, GuestLeaves), (31, 1, MISSING)]),

        (Some(Heals), BEATING, 30, apart, &[(31, 1, Beat(Done)), (32, 1, MISSING)]),
        (Some(Heals), BEATING, 0, apart, &[(69, 0, Put(1, Done)), (71, 1, Beat(Done)), (72, 1, MISSING)]),
        (Some(Heals), BEATING, 99, apart, &[(73, 0, UNHEALTHY)]),
        (None, BEATING, 99, apart, &[(71, 1, Update(Setting::REGISTERED, Done)), (73, 0, UNHEALTHY)]),

        (Some(Goes), GRPC, 9, &[], &[(10, 0, Died), (29, 1, THERE)]),
        (None, GRPC, 9, &crashes, &[(10, 0, Died), (35, 1, THERE)]),
        (Some(Goes), GRPC, 9, &crashes, &[(10, 0, Died), (40, 1, THERE)]),
        (None, GRPC, 9, &crashes, &[(10, 0, Died), (40, 0, THERE)]),

        (Some(StaysGone), GRPC, 9, paused, &[(10, 0, Died), (41, 2, MISSING), (42, 2, THERE)]),
        (Some(StaysGone), GRPC, 0, paused, &visit(23)),
        (None, GRPC, 9, &crashes, &[(10, 0, Died), (44, 0, MISSING), (45, 0, THERE)]),
        (None, GRPC, 51, apart, &[(52, 0, Died), (70, 1, MISSING), (72, 1, THERE)]),
        (None, GRPC, 0, paused, &visit(40)),
    ];
    for (rule, kind, alive_s, faults, acts) in table {
        let history = history(*kind, *alive_s, faults, acts);
        assert_breaks(&history, *rule);
        assert_breaks(&History { old_member: Some(2), ..history }, rule.filter(|rule| *rule == Kept));
    }
}

#[test]
fn a_fault_only_excuses_the_member_that_has_it() {
    let down = &[(20, 2, KILL), (120, 2, Start)][..];
    let no = || Refused(String::new());
    let pushed = |version| Read(View::Pushed(Transport::Grpc), Some(Shown::plain(version)));
    #[rustfmt::skip]
    let table: &[Row<'_>] = &[
        (None, Configuration, 0, down, &[(34, 0, Put(2, no()))]),
        (Some(Recovers), Configuration, 0, down, &[(36, 0, Put(2, no()))]),
        (Some(Recovers), Configuration, 0, down, &[(125, 1, Put(2, no()))]),
        (None, Configuration, 0, down, &[(134, 2, Put(2, no()))]),
        (Some(Recovers), Configuration, 0, down, &[(136, 2, Put(2, no()))]),
        (None, Configuration, 0, &[(20, 2, KILL), (21, 1, KILL), (120, 2, Start), (120, 1, Start)], &[(99, 0, Put(2, no()))]),
        (Some(Goes), GRPC, 49, down, &[(50, 0, Died), (70, 1, THERE)]),
        (Some(Kept), Configuration, 0, down, &[(50, 0, Put(2, Done)), (55, 0, pushed(1))]),
        (Some(Kept), Configuration, 0, down, &[(50, 0, Put(2, Done)), (53, 1, THERE)]),
        (Some(Kept), Configuration, 0, &[], &[(50, 0, Put(2, Done)), (51, 1, pushed(2)), (52, 1, pushed(1))]),
        (Some(NoGap), GRPC, 150, down, &[(50, 1, GuestStays), (61, 1, MISSING)]),
        (Some(Kept), GRPC, 150, down, &[(5, 0, DRAIN), (51, 1, GuestLeaves), (61, 1, THERE)]),
    ];
    for (rule, kind, alive_s, faults, acts) in table {
        assert_breaks(&history(*kind, *alive_s, faults, acts), *rule);
    }
}

#[test]
fn only_an_earlier_release_may_lead_while_nobody_reaches_it() {
    let refused = history(Configuration, 0, &cut(&[(1, 0), (2, 0)]), &[(40, 1, Put(2, Refused(String::new())))]);
    for (old_member, rule) in [(None, Some(Recovers)), (Some(2), Some(Recovers)), (Some(0), None)] {
        assert_breaks(&History { old_member, ..refused.clone() }, rule);
    }
}

#[test]
fn no_edit_of_the_list_excuses_a_loss() {
    let [alone, new, strangers] = [Group::of([0]), Group::of([0, 1, 3]), Group::of([3, 4])];
    let shrunk = &[(20, 0, List(alone)), (60, 1, List(alone)), (61, 2, List(alone)), (65, 0, Settled(alone))][..];
    let replaced = &[(20, 2, List(new)), (21, 0, List(new)), (60, 3, Start), (65, 0, Settled(new))][..];
    let late = &[(20, 3, List(new)), (21, 3, Start), (60, 0, List(new)), (65, 0, Settled(new))][..];
    let ends = [(20, 1, KILL), (20, 2, KILL), (22, 0, KILL), (23, 0, GoOnAlone), (24, 0, Start)];
    let repaired = &[&ends[..], &[(25, 0, Settled(alone)), (30, 1, Start), (30, 2, Start)]].concat();
    let no = || Refused(String::new());
    #[rustfmt::skip]
    let table: &[Row<'_>] = &[
        (Some(Kept), Configuration, 0, shrunk, &[(40, 1, Put(2, Done)), (45, 0, THERE)]),
        (Some(Recovers), Configuration, 0, shrunk, &[(40, 0, Put(2, no()))]),
        (None, Configuration, 0, shrunk, &[(62, 0, Put(2, no())), (70, 1, THERE)]),
        (Some(Recovers), Configuration, 0, shrunk, &[(81, 1, THERE)]),
        (Some(Recovers), Configuration, 0, replaced, &[(40, 2, Put(2, no()))]),
        (None, Configuration, 0, replaced, &[(90, 2, Put(2, no()))]),
        (Some(Kept), Configuration, 0, replaced, &[(61, 3, MISSING)]),
        (None, GRPC, 29, late, &[(30, 0, Died), (61, 3, MISSING), (63, 3, THERE)]),
        (Some(Recovers), Configuration, 0, &[(20, 0, List(strangers))], &[(21, 0, Put(2, no()))]),
        (None, Configuration, 0, repaired, &[(19, 1, Put(2, Done)), (60, 0, THERE)]),
        (Some(Kept), Configuration, 0, repaired, &[(10, 1, Put(2, Done)), (60, 0, THERE)]),
        (Some(Kept), Configuration, 0, repaired, &[(35, 1, Put(2, Done)), (60, 0, THERE)]),
        (Some(Recovers), Configuration, 0, repaired, &[(46, 1, THERE)]),
    ];
    for (rule, kind, alive_s, faults, acts) in table {
        assert_breaks(&history(*kind, *alive_s, faults, acts), *rule);
    }
}

#[test]
fn only_an_unhealthy_registration_may_leave_a_presumption() {
    for (alive_s, is_healthy, rule) in [(20, true, Some(Heals)), (20, false, None), (0, true, None)] {
        let mut restarted =
            history(BEATING, alive_s, &[(5, 1, KILL), (20, 1, Start)], &[(22, 1, Put(2, Done)), (23, 1, MISSING)]);
        restarted.subjects[0].is_healthy = is_healthy;
        assert_breaks(&restarted, rule);
    }
}

#[test]
fn a_second_restart_does_not_undo_a_takeover_that_needed_no_wait() {
    let restarts = [(24, 0, KILL), (25, 0, Start), (28, 0, KILL), (29, 0, Start)];
    for faults in [&restarts[..2], &restarts] {
        let mut swapped = history(GRPC, 24, faults, &[(26, 1, Takeover(Done)), (30, 2, UNHEALTHY)]);
        assert_breaks(&swapped, Some(NoGap));
        // The service registers a new address, which ends the wait.
        swapped.subjects.extend(history(GRPC, 0, &[], &[(2, 0, Remove(Done)), (27, 1, Put(1, Done))]).subjects);
        assert_breaks(&swapped, None);
    }
}

#[test]
fn a_member_shows_the_update_that_it_has_acknowledged() {
    let lagging = history(Persistent, 0, &cut(&[(0, 1), (2, 1)]), &[(24, 1, DRAIN), (25, 1, THERE)]);
    assert_breaks(&lagging, Some(Kept));
    assert_breaks(&History { old_member: Some(2), ..lagging }, None);
}

#[test]
fn all_members_must_recover() {
    for (at_ms, rule) in [(10_000, Some(Recovers)), (110_000, None), (125_000, Some(Recovers))] {
        let mut troubled = history(Configuration, 0, &cut(&[(1, 0), (1, 2)]), &[]);
        for at_ms in [72_000, at_ms] {
            troubled.nodes[1].complaints.push((Span::new(at_ms, at_ms), Complaint::NotReady(String::new())));
        }
        assert_breaks(&troubled, rule);
    }
    let mut unanswered = history(Configuration, 0, &[], &[]);
    unanswered.subjects[0].events.pop();
    assert_breaks(&unanswered, Some(Recovers));
}
