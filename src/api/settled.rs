//! Answers whether the cluster is *settled*, as this member sees it.
//!
//! A member is ready as soon as it serves clients and votes. At that time, its peers may still take it for starting and
//! keep requests from it, or may not vote themselves. A cluster is settled when all of that is over, so that it
//! works as it will go on working, and can spare a member. A rolling restart waits for this, and so does every test.

use super::App;
use crate::cluster::links::Link;
use crate::model::member::{Member, OUTDATED, State};

/// What this member knows of one of its peers.
struct Peer {
    member: Member,
    link: Option<Link>,
    votes: bool,
}

/// Like [`unsettled`], for a script that may have edited `cluster.conf` a moment ago.
pub(crate) async fn unsettled_after_edits(app: &App) -> Option<String> {
    let reason = unsettled(app);
    if reason.is_some() || !app.is_member() {
        return reason;
    }
    match super::members::ask_lookup(app, None).await {
        // The node may have taken the edit up meanwhile.
        Ok(()) => unsettled(app),
        Err(error) => Some(error.message().to_owned()),
    }
}

/// Returns the first reason why the cluster is not settled, or `None` if it is. A single node only has to be ready.
pub(crate) fn unsettled(app: &App) -> Option<String> {
    if let Some(reason) = app.unready() {
        return Some(reason);
    }
    let (cluster, group) = (app.cluster.as_ref()?, app.consensus.as_ref()?);
    let Some(state) = group.state().filter(|_| super::current::is_led(app)) else {
        return Some("the Raft group has no leader".to_owned());
    };
    let (own, others) = (app.members.own().address(), app.members.others());
    if !state.voters.contains(&own) {
        return Some("this node doesn't vote yet".to_owned());
    }
    if let Some(refusal) = app.members.refusal() {
        return Some(refusal);
    }
    let listed = app.members.listed();
    if let Some(gone) = state.voters.iter().find(|voter| listed.iter().all(|member| member.address() != **voter)) {
        return Some(format!("{gone} still votes, but is no member"));
    }
    if !group.has_caught_up() || !cluster.has_started() {
        return Some("this node is still catching up".to_owned());
    }
    others.into_iter().find_map(|member| {
        let address = member.address();
        let peer = Peer { link: cluster.peers().links.get(&address), votes: state.voters.contains(&address), member };
        peer.lack(&own, state.applied).map(|lack| format!("{address} {lack}"))
    })
}

impl Peer {
    /// Returns what keeps this peer from being settled. This member has the address `own`, and has applied the Raft log
    /// up to `applied`.
    fn lack(&self, own: &str, applied: Option<u64>) -> Option<&'static str> {
        if self.member.is_outdated() {
            return Some(OUTDATED);
        }
        if self.member.state != State::Up {
            return Some("is not up");
        }
        // A Nacos node takes no part in Raft, and has no pulse.
        if self.member.is_nacos() {
            return None;
        }
        if !self.member.is_nacre() {
            return Some("has not reported its format level");
        }
        if !self.votes {
            return Some("doesn't vote yet");
        }
        match &self.link {
            Some(Link::Answers(pulse)) if pulse.trouble.is_some() => Some("is not ready"),
            Some(Link::Answers(pulse)) if !pulse.reaches.iter().any(|one| one == own) => {
                Some("doesn't reach this node")
            }
            Some(Link::Answers(pulse)) if pulse.applied > applied => Some("is ahead of this node in the Raft log"),
            Some(Link::Answers(_)) => None,
            Some(Link::Foreign { .. }) => Some("is not of this cluster"),
            None | Some(Link::Absent | Link::Silent | Link::Refuses { .. } | Link::NoPulse | Link::Outdated) => {
                Some("doesn't answer this node")
            }
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::cluster::links::Pulse;
    use crate::model::fixtures::report_of_level;
    use crate::model::format::FLOOR;
    use crate::model::member::Extend;

    fn pulse(peer: &mut Peer) -> &mut Pulse {
        match &mut peer.link {
            Some(Link::Answers(pulse)) => pulse,
            other => panic!("{other:?}"),
        }
    }

    #[test]
    fn each_lack_of_a_peer_is_named() {
        type Change = fn(&mut Peer);
        let cases: [(Change, Option<&str>); 11] = [
            (|_| {}, None),
            (|peer| peer.link = Some(Link::NoPulse), Some("doesn't answer this node")),
            (|peer| pulse(peer).applied = Some(6), None),
            (|peer| peer.member.state = State::Suspicious, Some("is not up")),
            (|peer| peer.member.extend.nacre = None, Some("has not reported its format level")),
            (|peer| peer.member.extend = report_of_level(FLOOR - 1), Some(OUTDATED)),
            (|peer| peer.votes = false, Some("doesn't vote yet")),
            (|peer| peer.link = Some(Link::Silent), Some("doesn't answer this node")),
            (|peer| pulse(peer).trouble = Some("starting".into()), Some("is not ready")),
            (|peer| pulse(peer).reaches.clear(), Some("doesn't reach this node")),
            (|peer| pulse(peer).applied = Some(8), Some("is ahead of this node in the Raft log")),
        ];
        for (change, lack) in cases {
            let mut member = Member::new("10.0.0.2", 8848);
            member.extend = Extend { version: None, ..report_of_level(FLOOR) };
            let pulse = Pulse { applied: Some(7), reaches: vec!["own".into()], ..Pulse::default() };
            let mut peer = Peer { member, link: Some(Link::Answers(pulse)), votes: true };
            change(&mut peer);
            assert_eq!(peer.lack("own", Some(7)), lack);
        }
    }
}
