//! Lists the ways in which a run can break a rule on purpose, to prove that the oracle notices it.

use nacre::model::command::{Command, Patch};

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

/// Each breach with the number of the rule that it breaks.
pub(super) const ALL: [(Breach, u8); 22] = [
    (Breach::NothingIsPutBack, 1),
    (Breach::ExpiryEndsTheOverride, 2),
    (Breach::DeregistrationKeepsTheOverride, 2),
    (Breach::RegisteredValueIsPinned, 3),
    (Breach::RemovalIsPutBack, 3),
    (Breach::UpdateRegisters, 4),
    (Breach::PortsAreTriedOnce, 5),
    (Breach::AbsentMembersCountAsPresent, 5),
    (Breach::DeletionHasNoAge, 6),
    (Breach::ListsCarryTheTimeOfTheChange, 7),
    (Breach::ReplacementAsksNobody, 8),
    (Breach::TakeOverAsksAll, 1),
    (Breach::HolderTakesTheEnd, 8),
    (Breach::RefusedEndEndsTheOverride, 2),
    (Breach::PulsesListNothing, 8),
    (Breach::ClaimedEndIsTaken, 8),
    (Breach::UnansweredMeansFree, 8),
    (Breach::TimersIgnoreClaims, 8),
    (Breach::PulsesRenewNothing, 9),
    (Breach::RenewalTravelsAsAge, 5),
    (Breach::ChecksumCountsAsHearing, 5),
    (Breach::ReportsGoOn, 9),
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
