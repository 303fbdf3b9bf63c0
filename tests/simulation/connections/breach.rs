//! Lists the ways in which a run can break a rule on purpose, to prove that the oracle notices it.

use nacre::internals::model::{Command, Patch};

/// A fault that all nodes of a run have.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum Breach {
    NothingIsPutBack,
    ExpiryEndsTheOverride,
    DeregistrationKeepsTheOverride,
    RegisteredValueIsPinned,
    RemovalIsPutBack,
    UpdateRegisters,
    PortsAreTriedOnce,
    AbsentMembersCountAsPresent,
    DeletionHasNoAge,
    ListsCarryTheTimeOfTheChange,
    ReplacementAsksNobody,
    TakeOverAsksAll,
    HolderTakesTheEnd,
    RefusedEndEndsTheOverride,
    PulsesListNothing,
    ClaimedEndIsTaken,
    UnansweredMeansFree,
    TimersIgnoreClaims,
    PulsesRenewNothing,
    RenewalTravelsAsAge,
    ChecksumCountsAsHearing,
    ReportsGoOn,
}

/// Each breach with the number of the rule that it breaks, and the seed at which the search for a run that notices it begins.
pub(super) const ALL: [(Breach, u8, u64); 22] = [
    (Breach::NothingIsPutBack, 1, 8),
    (Breach::ExpiryEndsTheOverride, 2, 13),
    (Breach::DeregistrationKeepsTheOverride, 2, 2),
    (Breach::RegisteredValueIsPinned, 3, 6),
    (Breach::RemovalIsPutBack, 3, 0),
    (Breach::UpdateRegisters, 4, 0),
    (Breach::PortsAreTriedOnce, 5, 0),
    (Breach::AbsentMembersCountAsPresent, 5, 57),
    (Breach::DeletionHasNoAge, 6, 10),
    (Breach::ListsCarryTheTimeOfTheChange, 7, 15),
    (Breach::ReplacementAsksNobody, 8, 9),
    (Breach::TakeOverAsksAll, 1, 9),
    (Breach::HolderTakesTheEnd, 8, 82),
    (Breach::RefusedEndEndsTheOverride, 2, 284),
    (Breach::PulsesListNothing, 8, 2),
    (Breach::ClaimedEndIsTaken, 8, 82),
    (Breach::UnansweredMeansFree, 8, 105),
    (Breach::TimersIgnoreClaims, 8, 261),
    (Breach::PulsesRenewNothing, 9, 21),
    (Breach::RenewalTravelsAsAge, 5, 20),
    (Breach::ChecksumCountsAsHearing, 5, 20),
    (Breach::ReportsGoOn, 9, 1),
];

/// Returns the command that a node with this breach carries out instead of `command`.
pub(super) fn spoil(breach: Option<Breach>, command: Command) -> Command {
    match (breach, command) {
        (Some(Breach::NothingIsPutBack), Command::PutBack(..)) => Command::Nothing,
        (Some(Breach::ExpiryEndsTheOverride), Command::Expire { key, .. })
        | (Some(Breach::RemovalIsPutBack), Command::Deregister(key)) => {
            Command::Exchange { register: Vec::new(), remove: vec![key] }
        }
        (Some(Breach::DeregistrationKeepsTheOverride), Command::Exchange { mut remove, .. }) if !remove.is_empty() => {
            Command::Deregister(remove.remove(0))
        }
        // The node takes this weight for another one than the registered one, while the oracle rounds it.
        (Some(Breach::RegisteredValueIsPinned), Command::Override(key, patch)) => {
            Command::Override(key, Patch { weight: patch.weight.map(|weight| weight + 1e-9), ..patch })
        }
        (_, command) => command,
    }
}
