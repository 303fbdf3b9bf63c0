//! Answers the question whether this member is fit, for readiness, for gRPC clients and for the console.
//!
//! A member is *fit* if its committer makes progress, it can store, most members are in touch with it, and it is not
//! far behind them in the Raft log. A task collects the signs several times a second, and `judge` decides.
//!
//! An unfit member sends its clients away only if it knows of a better one. Otherwise it goes on serving, because old
//! lists are better than none.

mod judge;

use std::sync::Arc;
use std::sync::atomic::Ordering::Relaxed;
use std::time::Duration;

use super::accounts::lapse;
use super::{App, room};
use crate::cluster::links::{Link, Pulse};
use crate::commit::{compare_clocks, date_ms};
use crate::consensus::Consensus;
use crate::model::journal::{Action, Entry, Kind, Subject};
use crate::model::member::Member;
use crate::os::clock::wall_now_ms;
use crate::os::task::erased;
use judge::{Judge, Signs};
pub(crate) use judge::{Trouble, Unfit};

/// How often the signs are collected, in ms.
const LOOK_MS: u64 = 200;

impl App {
    /// Returns what is wrong with this member, or `None` if it is fit.
    pub(crate) fn unfit(&self) -> Option<Unfit> {
        let judged = self.unfit.read().clone();
        // A client that has just been refused must not find the node ready, so this doesn't wait for the next look.
        let failure = self.commit.status().failure().map(Trouble::Store);
        let has_better = judged.as_ref().is_some_and(|unfit| unfit.has_better);
        failure.map(|trouble| Unfit { trouble, has_better }).or(judged)
    }

    /// Returns why clients have to use another member, if they do.
    pub(super) fn sends_away(&self) -> Option<Trouble> {
        self.cluster.as_ref()?;
        self.unfit.read().as_ref().filter(|unfit| unfit.has_better).map(|unfit| unfit.trouble.clone())
    }

    /// Returns why the member at `address` is not ready, as far as this node knows.
    pub(crate) fn trouble_of(&self, address: &str) -> Option<String> {
        if self.members.own().address() == address {
            return self.own_unready();
        }
        match self.cluster.as_ref()?.peers().links.get(address)? {
            Link::Answers(pulse) => pulse.trouble,
            Link::Refuses { is_ready: false } => Some("it refuses this member; see its own status".to_owned()),
            Link::Foreign { is_ready: false, .. } => Some("it is not in this cluster; see its own status".to_owned()),
            _ => None,
        }
    }

    /// Like [`unready`](Self::unready), but an unfit member counts as ready if it knows of no better one.
    pub(crate) fn unready_as_last_resort(&self) -> Option<String> {
        let is_needed = |unfit: Unfit| !unfit.has_better && unfit.trouble != Trouble::Starting;
        let is_of_no_use = self.obstacle().or_else(|| self.why_no_help_to_group()).is_some();
        let own = self.own_unready().filter(|_| is_of_no_use || !self.unfit().is_some_and(is_needed));
        own.or_else(|| self.missing_set_up())
    }

    /// Returns why the cluster can't store agreed data, if the disks of other members are the cause. This member stays
    /// fit, because it is the best that clients have.
    pub(super) fn cluster_trouble(&self) -> Option<String> {
        let (links, others) = (&self.cluster.as_ref()?.peers().links, self.members.counted());
        let (mut able, mut failed) = (1, Vec::new());
        for address in others.iter().map(|member| member.address()) {
            match links.get(&address) {
                Some(Link::Answers(pulse)) if pulse.cannot_store => failed.push(address),
                Some(Link::Answers(_) | Link::NoPulse) => able += 1,
                _ => able += usize::from(links.detour(&address).is_some()),
            }
        }
        (!failed.is_empty() && able * 2 <= others.len() + 1).then(|| {
            format!("the cluster can't store agreed data, because writes fail on the disks of {}", failed.join(", "))
        })
    }
}

/// Returns what this member tells its peers about itself.
pub(crate) fn pulse(app: &App) -> Pulse {
    let group = app.consensus.as_ref().filter(|group| group.has_leader()).and_then(|group| group.state());
    // The log of a member that has a group of its own says nothing about the others.
    let group = group.filter(|group| group.voters.len() * 2 > app.members.all().len());
    let reaches = app.cluster.as_ref().map(|cluster| cluster.peers().links.reached()).unwrap_or_default();
    let is_behind = match app.unfit().map(|unfit| unfit.trouble) {
        None => app.consensus.as_ref().is_some_and(|group| !group.has_caught_up()),
        Some(trouble) => trouble == Trouble::Behind,
    };
    let pulse = Pulse {
        is_catching_up: is_behind && group.is_some(),
        is_unled: !super::current::is_led(app),
        trouble: app.own_unready(),
        applied: group.and_then(|group| group.applied),
        reaches,
        clock_ms: Some(wall_now_ms()),
        disk: app.commit.budget().limits(),
        is_stalled: app.unfit().is_some_and(|unfit| unfit.trouble == Trouble::Stalled),
        shared: app.registry.shared_addresses(),
        awaits_clients: app.registry.awaits_clients(),
        pending: app.registry.hearing().unchecked.pending_for_pulse(app.clock.now_ms()),
        rejected: app.registry.hearing().rejections.for_pulse(app.clock.now_ms()),
        unchecked: app.registry.hearing().unchecked.for_pulse(app.clock.now_ms()),
        guarded: if lapse::is_newcomer(app) { None } else { Some(app.auth.guarded()) },
        cannot_store: app.commit.status().failure().is_some() || log_failure(app).is_some(),
        secret_keys: app.values.key_ids(),
        ..Pulse::default()
    };
    super::empty::tell(app, pulse)
}

fn log_failure(app: &App) -> Option<Arc<str>> {
    app.consensus.as_ref().and_then(Consensus::log_failure).or_else(|| room::lack_of_member(app))
}

/// Begins to judge this member. Call this before the node answers its first request.
pub(crate) fn start(app: &Arc<App>) {
    if let Some(cluster) = &app.cluster {
        tokio::spawn(erased(Arc::clone(cluster).watch_links()));
    }
    room::compare_disks(app);
    let (app, mut judge) = (Arc::clone(app), Judge::default());
    *app.unfit.write() = judge.look(&signs(&app), 0);
    tokio::spawn(erased(async move {
        // The looks are the clock, so a pause of the whole process counts against nothing.
        for looks in 1..=u64::MAX {
            tokio::time::sleep(Duration::from_millis(LOOK_MS)).await;
            room::compare_disks(&app);
            let signs = signs(&app);
            if let Some(cluster) = &app.cluster {
                compare_clocks(&cluster.peers().links.clocks_ms(), signs.links.len() + 1);
            }
            let has_straggler = signs.links.iter().flatten().filter_map(Link::pulse).any(|pulse| pulse.is_catching_up);
            app.commit.budget().has_straggler.store(has_straggler, Relaxed);
            let unfit = judge.look(&signs, looks * LOOK_MS);
            let is_unreached = unfit.as_ref().is_some_and(|unfit| unfit.trouble == Trouble::Unreached);
            app.consensus.iter().for_each(|group| group.note_unreached(is_unreached));
            let before = std::mem::replace(&mut *app.unfit.write(), unfit.clone());
            let serious = |unfit: Option<Unfit>| Some(unfit?.trouble).filter(|trouble| *trouble != Trouble::Starting);
            let (action, detail) = match (serious(before), serious(unfit)) {
                (None, Some(reason)) => {
                    tracing::warn!(%reason, "this node is not fit");
                    (Action::Unfit, reason.to_string())
                }
                (Some(_), None) => {
                    tracing::info!("this node is fit again");
                    (Action::Fit, String::new())
                }
                _ => continue,
            };
            let entry = Entry { detail, ..Entry::new(date_ms(), Subject::named(Kind::Node, ""), action) };
            app.journal.record(vec![entry], Vec::new());
        }
    }));
}

fn signs(app: &App) -> Signs {
    let link = |address: String| {
        let links = &app.cluster.as_ref()?.peers().links;
        links.get(&address).map(|link| if links.detour(&address).is_some() { Link::Absent } else { link })
    };
    let counted = app.members.counted();
    let is_separate = counted.is_empty();
    let links = if is_separate {
        links_to_other_cluster(app)
    } else {
        counted.iter().map(|member| link(member.address())).collect()
    };
    Signs {
        own: app.members.own().address(),
        failure: app.commit.status().failure(),
        log_failure: log_failure(app),
        turns: app.commit.status().turns(),
        applied: app
            .consensus
            .as_ref()
            .filter(|group| !group.has_objection())
            .map(|group| group.applied_index().unwrap_or_default()),
        is_dismissed: app.consensus.as_ref().is_some_and(Consensus::is_dismissed),
        lacking_keys: if links.is_empty() { Vec::new() } else { super::values::troubles::lacking_keys(app) },
        links,
        is_separate,
    }
}

/// Returns the links to the listed nodes if most of them belong to another cluster, or have not been tried yet. Only the
/// list of the start counts, so that no edit takes a running node from its clients.
fn links_to_other_cluster(app: &App) -> Vec<Option<Link>> {
    let Some(cluster) = &app.cluster else { return Vec::new() };
    let own = app.members.own().address();
    let mut links = Vec::new();
    for address in app.members.listed().iter().map(Member::address).filter(|address| *address != own) {
        let link = cluster.peers().links.get(&address);
        let may_be_foreign = matches!(link, None | Some(Link::Foreign { has_cluster: true, .. }));
        links.push(if may_be_foreign && app.members.was_listed_at_start(&address) { link } else { Some(Link::Absent) });
    }
    let foreign = links.iter().filter(|link| **link != Some(Link::Absent)).count();
    if foreign * 2 > links.len() + 1 { links } else { Vec::new() }
}
