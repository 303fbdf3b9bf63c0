//! Decides from a series of looks whether a member is fit. It reads no clock.
//!
//! A trouble has to last a while before it counts, and a member has to be free of it for a while before it is fit
//! again. That time doubles with each relapse, so a fault that comes and goes doesn't move the clients back and forth.

use std::fmt;
use std::sync::Arc;

use crate::cluster::links::Link;
use crate::consensus::DISMISSED;
use crate::model::configuration::value::KeyId;
use crate::model::member::OUTDATED;

/// How long the committer may stand still, and how long most members may be out of touch, in ms.
const PATIENCE_MS: u64 = 5_000;
/// How long a member may lack an entry of the Raft log that another has applied, in ms.
const BEHIND_MS: u64 = 8_000;
/// The shortest and the longest time without trouble after which a member is fit again, in ms.
const CALM_MS: (u64, u64) = (5_000, 40_000);
/// A trouble within this many ms after a recovery is a relapse.
const RELAPSE_MS: u64 = 20_000;

/// Why a member is not fit.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(crate) enum Trouble {
    Store(Arc<str>),
    RaftLog(Arc<str>),
    Stalled,
    Behind,
    Dismissed,
    Refused,
    /// The peers that run are outdated, so this member refuses them.
    Outdated,
    Foreign,
    /// This node is a cluster of its own, and was started to join another one.
    Separate,
    CutOff,
    Unreached,
    /// Another member has the key of a secret, and this one doesn't.
    SecretKey,
    Starting,
}

impl fmt::Display for Trouble {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(match self {
            Self::Store(reason) => return write!(f, "the store takes no writes: {reason}"),
            Self::RaftLog(reason) => return write!(f, "the Raft log can't be written: {reason}"),
            Self::Stalled => "changes make no progress; the disk may hang",
            Self::Behind => "this member is behind the others in the Raft log",
            Self::Dismissed => DISMISSED,
            Self::Refused => "the other members refuse this one; check their member lists, DNS and the server identity",
            Self::Outdated => return write!(f, "another member {OUTDATED}"),
            Self::Foreign => "most listed members are of another cluster than this data folder; check it, and DNS",
            Self::Separate => {
                "most listed nodes belong to another cluster; correct the list, or to join them, stop this node and run \
                 `nacre store restore --empty`"
            }
            Self::CutOff => "most members don't answer this one",
            Self::Unreached => "the other members can't reach this one",
            Self::SecretKey => "this member lacks a key for secrets that another has; give it the same keys",
            Self::Starting => "this member is not in touch with the others yet",
        })
    }
}

/// The verdict on a member that is not fit.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(crate) struct Unfit {
    pub(crate) trouble: Trouble,
    /// Whether the member knows that another one can serve its clients.
    pub(crate) has_better: bool,
}

/// What one look has found.
pub(super) struct Signs {
    /// The address of this member.
    pub(super) own: String,
    /// Why the store can't be written, and why the Raft log can't.
    pub(super) failure: Option<Arc<str>>,
    pub(super) log_failure: Option<Arc<str>>,
    /// A counter that grows while the committer works.
    pub(super) turns: u64,
    /// The last applied entry of the Raft log. `None` without Raft.
    pub(super) applied: Option<u64>,
    /// Whether the cluster has gone on without this node.
    pub(super) is_dismissed: bool,
    /// The link to each peer that counts, if it has been tried. A peer behind a detour counts as absent, because neither
    /// has data that this member misses.
    pub(super) links: Vec<Option<Link>>,
    /// Whether no peer counts, so that the links are those to the listed nodes of another cluster.
    pub(super) is_separate: bool,
    /// The keys that stored secrets need, and this member lacks.
    pub(super) lacking_keys: Vec<KeyId>,
}

impl Signs {
    fn are_most(&self, is_meant: impl Fn(Option<&Link>) -> bool) -> bool {
        self.links.iter().filter(|link| is_meant(link.as_ref())).count() * 2 > self.links.len() + 1
    }

    fn is_among_strangers(&self) -> bool {
        self.are_most(|link| matches!(link, Some(Link::Foreign { .. })))
    }

    fn is_unanswered(&self) -> bool {
        !self.links.is_empty() && self.links.iter().flatten().all(|link| matches!(link, Link::Silent | Link::Absent))
    }

    fn out_of_touch(&self) -> Option<Trouble> {
        let links = || self.links.iter().flatten();
        let reaches_us =
            |link: &Link| *link == Link::NoPulse || link.pulse().is_some_and(|pulse| pulse.reaches.contains(&self.own));
        let is_reached = links().any(reaches_us);
        if self.is_among_strangers() {
            Some(if self.is_separate { Trouble::Separate } else { Trouble::Foreign })
        } else if !is_reached && links().any(|link| *link == Link::Outdated) {
            Some(Trouble::Outdated)
        } else if !is_reached && links().any(|link| matches!(link, Link::Refuses { .. })) {
            Some(Trouble::Refused)
        } else if self.are_most(|link| {
            matches!(link, None | Some(Link::Silent | Link::Refuses { .. } | Link::Foreign { .. } | Link::Outdated))
        }) {
            Some(Trouble::CutOff)
        } else {
            (!is_reached && links().any(|link| link.pulse().is_some())).then_some(Trouble::Unreached)
        }
    }

    fn lacks_key_of_peer(&self) -> bool {
        let pulses = self.links.iter().flatten().filter_map(Link::pulse);
        pulses.flat_map(|pulse| &pulse.secret_keys).any(|id| self.lacking_keys.contains(id))
    }

    fn has_better(&self) -> bool {
        let is_fit = |link: &Link| {
            matches!(link, Link::NoPulse | Link::Refuses { is_ready: true })
                || (*link == Link::Outdated && self.are_most(|link| link == Some(&Link::Outdated)))
                || (matches!(link, Link::Foreign { is_ready: true, .. }) && self.is_among_strangers())
                || link.pulse().is_some_and(|pulse| pulse.trouble.is_none())
        };
        self.is_dismissed || self.links.iter().flatten().any(is_fit)
    }
}

/// What has to be remembered between two looks. Times are in ms since the first one.
#[derive(Default)]
pub(super) struct Judge {
    /// The counter of the committer, and since when it has had this value.
    turns: (u64, u64),
    /// An entry of the Raft log that this member lacks, and since when a peer is known to have it.
    lacks: Option<(u64, u64)>,
    /// When the member was last in touch with the others.
    in_touch_ms: Option<u64>,
    /// When most members last gave no answer.
    cut_off_ms: Option<u64>,
    /// The latest trouble, and when it was last seen.
    latest: Option<(Trouble, u64)>,
    calm_ms: u64,
}

impl Judge {
    pub(super) fn look(&mut self, signs: &Signs, now_ms: u64) -> Option<Unfit> {
        // A firewall may reject connections at one moment and drop them at the next, so only an answer ends a cut.
        let was_cut_off = matches!(&self.latest, Some((Trouble::CutOff, seen_ms)) if now_ms < seen_ms + self.calm_ms);
        let stays_cut_off = was_cut_off && signs.is_unanswered();
        let found = self.trouble(signs, now_ms).or(stays_cut_off.then_some(Trouble::CutOff));
        if signs.links.is_empty() || found == Some(Trouble::Starting) {
            // Nobody else can serve, so the end of a failure counts at once, see `App::unfit`.
            let found = found.filter(|trouble| !matches!(trouble, Trouble::Store(_)));
            return found.map(|trouble| Unfit { trouble, has_better: false });
        }
        if let Some(trouble) = found {
            self.calm_ms = match self.latest.as_ref().map(|(_, seen_ms)| now_ms - seen_ms) {
                Some(calm_ms) if calm_ms <= self.calm_ms => self.calm_ms,
                Some(calm_ms) if calm_ms <= self.calm_ms + RELAPSE_MS => (self.calm_ms * 2).min(CALM_MS.1),
                Some(_) | None => CALM_MS.0,
            };
            self.latest = Some((trouble, now_ms));
        }
        let (trouble, _) = self.latest.clone().filter(|(_, seen_ms)| now_ms < seen_ms + self.calm_ms)?;
        // Clients that have stayed through a partition are not sent away at the moment at which it ends.
        Some(Unfit { has_better: signs.has_better() && trouble != Trouble::CutOff, trouble })
    }

    fn trouble(&mut self, signs: &Signs, now_ms: u64) -> Option<Trouble> {
        if self.turns.0 != signs.turns {
            self.turns = (signs.turns, now_ms);
        }
        let ahead = signs.links.iter().flatten().filter_map(|link| link.pulse()?.applied).max();
        let is_lacking =
            |(index, _): &(u64, u64)| ahead >= Some(*index) && signs.applied.is_some_and(|own| own < *index);
        self.lacks = self.lacks.filter(is_lacking).or(ahead.map(|index| (index, now_ms)).filter(is_lacking));
        let out_of_touch = signs.out_of_touch();
        if out_of_touch.is_none() {
            self.in_touch_ms = Some(now_ms);
        } else if out_of_touch == Some(Trouble::CutOff) && !signs.links.contains(&None) {
            self.cut_off_ms = Some(now_ms);
        }

        if signs.is_dismissed {
            Some(Trouble::Dismissed)
        } else if let Some(reason) = &signs.failure {
            Some(Trouble::Store(reason.clone()))
        } else if let Some(reason) = &signs.log_failure {
            Some(Trouble::RaftLog(reason.clone()))
        } else if now_ms >= self.turns.1 + PATIENCE_MS {
            Some(Trouble::Stalled)
        } else if now_ms >= self.in_touch_ms.unwrap_or_default() + PATIENCE_MS {
            // When a partition ends, one direction is noticed first. That is no new trouble.
            let was_cut_off = self.cut_off_ms.is_some_and(|seen_ms| now_ms < seen_ms + PATIENCE_MS);
            if was_cut_off { Some(Trouble::CutOff) } else { out_of_touch }
        } else if self.in_touch_ms.is_none() {
            Some(Trouble::Starting)
        } else if signs.lacks_key_of_peer() {
            Some(Trouble::SecretKey)
        } else {
            self.lacks.filter(|(_, since_ms)| now_ms >= since_ms + BEHIND_MS).map(|_| Trouble::Behind)
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::cluster::links::Pulse;

    fn peer(trouble: Option<&str>, applied: u64, reaches: &str) -> Link {
        let (trouble, reaches) = (trouble.map(Into::into), vec![reaches.into()]);
        Link::Answers(Pulse { trouble, applied: Some(applied), reaches, ..Pulse::default() })
    }

    fn refuses(is_ready: bool) -> Link {
        Link::Refuses { is_ready }
    }

    /// Returns the verdict of each second. `change` gets the second and the signs of a sound cluster.
    fn verdicts(seconds: u64, change: impl Fn(u64, &mut Signs)) -> Vec<Option<Unfit>> {
        let mut judge = Judge::default();
        let look = |second| {
            let links = vec![Some(peer(None, second + 2, "me")); 2];
            let mut signs = Signs {
                own: "me".into(),
                failure: None,
                log_failure: None,
                turns: second,
                applied: Some(second),
                is_dismissed: false,
                lacking_keys: Vec::new(),
                is_separate: false,
                links,
            };
            change(second, &mut signs);
            judge.look(&signs, second * 1_000)
        };
        (0..seconds).map(look).collect()
    }

    #[test]
    fn the_links_decide_about_the_trouble_and_about_the_clients() {
        let cases = [
            ([Link::Absent, Link::Absent], None),
            ([Link::Silent, Link::NoPulse], None),
            ([Link::Outdated, Link::Outdated], Some((Trouble::Outdated, true))),
            ([Link::Outdated, Link::Absent], Some((Trouble::Outdated, false))),
            ([Link::Outdated, peer(None, 0, "me")], None),
            ([Link::Absent, Link::Foreign { is_ready: true, has_cluster: true }], None),
            (
                [true, false].map(|is_ready| Link::Foreign { is_ready, has_cluster: true }),
                Some((Trouble::Foreign, true)),
            ),
            ([refuses(true), peer(None, 0, "me")], None),
            ([Link::Silent, Link::Silent], Some((Trouble::CutOff, false))),
            ([refuses(false), refuses(false)], Some((Trouble::Refused, false))),
            ([refuses(true), refuses(true)], Some((Trouble::Refused, true))),
            ([Link::Absent, peer(None, 0, "third")], Some((Trouble::Unreached, true))),
            ([Link::Absent, peer(None, 99, "me")], Some((Trouble::Behind, true))),
            ([Link::Absent, peer(Some("full"), 99, "me")], Some((Trouble::Behind, false))),
        ];
        for (links, expected) in cases {
            let last = verdicts(10, |_, signs| signs.links = links.clone().map(Some).into()).pop().unwrap();
            assert_eq!(last.map(|unfit| (unfit.trouble, unfit.has_better)), expected, "{links:?}");
        }
    }

    #[test]
    fn a_cut_ends_with_an_answer_and_not_with_refused_connections() {
        let verdicts = verdicts(60, |second, signs| match second {
            0..10 => signs.links.fill(Some(Link::Silent)),
            10..50 => signs.links.fill(Some(Link::Absent)),
            _ => {}
        });
        assert!(verdicts[10..50].iter().all(Option::is_some) && verdicts[59].is_none());
    }

    #[test]
    fn a_short_stall_and_a_small_lag_do_not_count() {
        assert!(verdicts(60, |second, signs| signs.turns = second / 4).iter().all(Option::is_none));
        assert_eq!(verdicts(6, |_, signs| signs.turns = 0)[5].as_ref().unwrap().trouble, Trouble::Stalled);
    }

    #[test]
    fn a_member_is_not_fit_before_it_has_been_in_touch() {
        assert!(verdicts(20, |_, signs| signs.links = vec![Some(refuses(true)); 2]).iter().all(Option::is_some));
    }

    #[test]
    fn a_fault_that_comes_and_goes_keeps_the_member_unfit() {
        let all =
            verdicts(200, |second, signs| signs.failure = (second % 8 == 0 && second < 160).then(|| "full".into()));
        assert!(all[8..160].iter().all(Option::is_some));
        assert_eq!(all[170], None);
    }
}
