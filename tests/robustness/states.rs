//! Judges rehearsals by the rule *never lies*: what `verify` calls sound starts with one whole state that the node once
//! had, and everything else is reported as damage.

use crate::case::Case;
use crate::history::{Origin, Outcome, Rehearsal, Shown, Span};
use crate::timeline::{Timeline, UNNOTED_MS};

/// The files of a node hold every change after which it could write for this many ms, whatever has happened since.
const STORED_MS: u64 = 3_000;

/// The reason for a breach, and the subject that shows it best.
type Lie = (Option<usize>, String);

pub(crate) fn check(cases: &[Case<'_>], rehearsal: &Rehearsal) -> Result<(), Lie> {
    let Rehearsal { origin, is_sound, outcome, .. } = rehearsal;
    let timeline = &cases[0].network.nodes[0];
    let is_exact = *origin == Origin::Copy && timeline.is_at_rest(rehearsal.taken);
    let why = match (is_sound, outcome) {
        (true, Outcome::Whole(state)) => return is_whole(cases, rehearsal, state, is_exact),
        (true, _) => format!("verify calls it sound, but the start says {outcome:?}"),
        (false, _) if is_exact || *origin == Origin::Backup => "a faithful copy counts as damaged".to_owned(),
        (false, Outcome::Damaged(words)) if words.contains("passwords") => return Ok(()),
        (false, Outcome::Failed(_)) if *origin == Origin::SpoiltKey => return Ok(()),
        (false, _) => format!("verify finds damage, but the start says {outcome:?}"),
    };
    Err((None, why))
}

/// Returns one moment for each state that the node may have had in this time.
fn moments(cases: &[Case<'_>], time: Span) -> Vec<Span> {
    let edges = cases.iter().flat_map(|case| &case.deeds).flat_map(|deed| [deed.span.from, deed.span.to]);
    let all = edges.filter(|at_ms| (time.from..time.to).contains(at_ms)).chain([time.from, time.to]);
    all.map(|at_ms| Span::new(at_ms, at_ms)).collect()
}

/// Returns the time from which the state of a copy or a backup may be.
fn reach(timeline: &Timeline<'_>, taken: Span) -> Span {
    Span::new(timeline.stored_until(taken.from, STORED_MS), taken.to)
}

fn may_show(case: &Case<'_>, moment: Span, shown: Option<Shown>, maintenances: &[bool]) -> bool {
    case.existence(0, moment).contains(&shown.is_some())
        && shown.is_none_or(|shown| {
            case.versions(0, moment).contains(&shown.version)
                && case.shown_settings(0, moment, maintenances).contains(&shown.setting)
        })
}

/// Checks that there is one moment at which the node had `state`, or two of them if a backup was merged.
fn is_whole(cases: &[Case<'_>], rehearsal: &Rehearsal, state: &[Option<Shown>], is_exact: bool) -> Result<(), Lie> {
    let Rehearsal { taken, merged, run_ms, .. } = *rehearsal;
    let timeline = &cases[0].network.nodes[0];
    let copied = moments(cases, if is_exact { taken } else { reach(timeline, taken) });
    let backed_up =
        merged.map_or(vec![None], |made| moments(cases, reach(timeline, made)).into_iter().map(Some).collect());
    // The age of a backup is a difference of dates, and the copy may have one from after a step of the clock.
    let is_old = merged.is_some_and(|made| {
        timeline.is_long_ago(made.to, timeline.stored_until(taken.from, STORED_MS + UNNOTED_MS))
            && !timeline.goes_back(Span::new(made.to, taken.to))
    });
    let fits = |subject: usize, copy: Span, backup: Option<Span>| {
        let (case, shown) = (&cases[subject], state[subject]);
        let is_ephemeral = case.subject.kind.is_ephemeral();
        // The node of the rehearsal probes ports and counts timeouts too.
        let may_have_gone = case.is_probed() || case.timeouts_ms().is_some_and(|(_, timeout_ms)| run_ms >= timeout_ms);
        // A merge adds the maintenances of the backup, and ends none.
        let added = backup.map_or(vec![false], |backup| case.maintenances(0, backup));
        let own = case.maintenances(0, copy);
        let maintenances: Vec<_> = own.iter().flat_map(|own| added.iter().map(move |added| own | added)).collect();
        let may_show = |moment, shown| may_show(case, moment, shown, &maintenances);
        match backup.filter(|_| !(is_ephemeral && is_old)) {
            _ if shown.is_none() && may_have_gone => true,
            None => may_show(copy, shown),
            Some(backup) if is_ephemeral => may_show(backup, shown) || may_show(copy, shown),
            Some(backup) if shown.is_some() && may_show(backup, shown) => true,
            Some(backup) => may_show(backup, None) && may_show(copy, shown),
        }
    };
    let mut closest = Vec::from_iter(0..cases.len());
    for (copy, backup) in copied.iter().rev().flat_map(|copy| backed_up.iter().rev().map(|backup| (*copy, *backup))) {
        let misfits: Vec<_> =
            (0..cases.len()).filter(|subject| !fits(*subject, copy, backup)).take(closest.len()).collect();
        if misfits.is_empty() {
            return Ok(());
        }
        if misfits.len() < closest.len() {
            closest = misfits;
        }
    }
    Err((Some(closest[0]), format!("the node never had this state, with {:?}", state[closest[0]])))
}
