//! Deliberately broken rules. A test breaks one rule at a time and checks that the simulation notices it. The rules are
//! broken by the simulation, not in the code that it runs.

use std::sync::Arc;

use nacre::internals::model::{Command, Instance};
use nacre::internals::registry::Registry;

use crate::faults::Scenario;

/// The broken rule of a run.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum BrokenRule {
    None,
    /// Of two changes, the one with the earlier stamp wins.
    EarlierStampWins,
    /// Nodes forget removed and expired instances at once.
    TombstonesAreForgotten,
    /// An expiry counts as a removal and gets a new stamp.
    ExpiryIsARemoval,
    /// A node removes the instances that a peer doesn't mention.
    AbsenceRemoves,
    /// No node can undo an expiry by another node, even when it has heard the client.
    ExpiryIsFinal,
    /// When a node receives data about an instance, it assumes that the client was heard at this moment.
    FactsCountAsHeard,
    /// Stamps contain the time of the node's wall clock.
    StampsFromTheWallClock,
    /// Messages between nodes don't contain the cluster time.
    MessagesCarryNoTime,
    /// A starting node doesn't remember how far the cluster time was ahead of its wall clock.
    StoreForgetsClusterTime,
    /// A forwarded request gets its stamp from the owner, when it arrives there.
    OwnerStampsForwards,
    /// Nodes don't repair instances that differ.
    NoRepair,
    /// Nodes don't ask their peers before they expire an instance.
    NoQuestions,
    /// When the owner doesn't know an instance, the node that forwarded the beat doesn't look at its own copy.
    OwnCopyIsIgnored,
    /// Only the owner of a service expires its instances.
    OnlyOwnersExpire,
    /// A node without data tells its peers that it has the same data as they.
    EmptyNodesAnswer,
    /// A node without data answers clients.
    EmptyNodesServe,
    /// Nodes replicate the changes that they have received from peers.
    ChangesAreEchoed,
    /// A node that was paused counts the pause as silence of its clients.
    PausesCountAsSilence,
    /// A starting node counts the time before its start as silence of its clients.
    SilenceCountsAcrossRestarts,
    /// A node refuses a request when it can't reach the owner.
    NoFallbackWithoutOwner,
    /// Nodes don't replicate their changes.
    ChangesAreNotReplicated,
    /// A node carries out the requests that have waited through its pause.
    RequestsHaveNoAge,
    /// A node that is cut off takes its silent peers for stopped, and judges all clients as usual.
    CutsAreNotNoticed,
}

/// Every broken rule, with a type of faults that reveals it.
pub(crate) const ALL: [(BrokenRule, Scenario); 23] = [
    (BrokenRule::RequestsHaveNoAge, Scenario::Hung),
    (BrokenRule::CutsAreNotNoticed, Scenario::CutOff),
    (BrokenRule::EarlierStampWins, Scenario::CrashOne),
    (BrokenRule::TombstonesAreForgotten, Scenario::Partition),
    (BrokenRule::ExpiryIsARemoval, Scenario::Partition),
    (BrokenRule::AbsenceRemoves, Scenario::Partition),
    (BrokenRule::ExpiryIsFinal, Scenario::OneWay),
    (BrokenRule::FactsCountAsHeard, Scenario::Flapping),
    (BrokenRule::StampsFromTheWallClock, Scenario::CrashOne),
    (BrokenRule::MessagesCarryNoTime, Scenario::CrashOne),
    (BrokenRule::StoreForgetsClusterTime, Scenario::Chaos),
    (BrokenRule::OwnerStampsForwards, Scenario::Hung),
    (BrokenRule::NoRepair, Scenario::Partition),
    (BrokenRule::NoQuestions, Scenario::OneWay),
    (BrokenRule::OwnCopyIsIgnored, Scenario::Partition),
    (BrokenRule::OnlyOwnersExpire, Scenario::CrashOne),
    (BrokenRule::EmptyNodesAnswer, Scenario::StoreLost),
    (BrokenRule::EmptyNodesServe, Scenario::StoreLost),
    (BrokenRule::ChangesAreEchoed, Scenario::CrashOne),
    (BrokenRule::PausesCountAsSilence, Scenario::Hung),
    (BrokenRule::SilenceCountsAcrossRestarts, Scenario::CrashAll),
    (BrokenRule::NoFallbackWithoutOwner, Scenario::Hung),
    (BrokenRule::ChangesAreNotReplicated, Scenario::CrashOne),
];

/// Changes a command to what it would be if the rule were broken.
pub(crate) fn spoil(broken_rule: BrokenRule, command: &mut Command, registry: &Registry) {
    if let (BrokenRule::ExpiryIsARemoval, Command::Expire { key, .. }) = (broken_rule, &*command) {
        *command = Command::Deregister(key.clone());
        return;
    }
    let Command::Merge(facts) = command else { return };
    match broken_rule {
        BrokenRule::EarlierStampWins => facts.instances.retain_mut(|fact| {
            let Some(mine) = registry.fact(&fact.key) else { return true };
            let (theirs, mine) = (fact.instance.version, mine.version);
            if theirs < mine {
                let mut instance = Instance::clone(&fact.instance);
                instance.version.stamp = mine.stamp.successor();
                fact.instance = Arc::new(instance);
            }
            theirs < mine
        }),
        BrokenRule::ExpiryIsFinal => {
            for fact in facts.instances.iter_mut().filter(|fact| fact.instance.version.is_expired()) {
                let mut instance = Instance::clone(&fact.instance);
                // An expiry is undone by a higher mark, and no mark is higher than this one.
                instance.version.mark = u32::MAX;
                fact.instance = Arc::new(instance);
            }
        }
        BrokenRule::FactsCountAsHeard => facts.instances.iter_mut().for_each(|fact| fact.age_ms = Some(0)),
        _ => {}
    }
}
