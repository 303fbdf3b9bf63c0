//! Names the refusals that callers tell apart, such as those for which the newer APIs of Nacos have codes of their own.
//!
//! A refusal travels as an [`Error`] with the class and the text of Nacos 1.4. Programs match on that class, and members
//! of format level 2 exchange nothing else. One table makes these errors and recognizes them again.

use std::mem::discriminant;

use super::Error;

/// A reason for which a request doesn't fit the rules or the state of the registry.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum Refusal {
    Weight,
    Metadata,
    UnknownInstance,
    ServiceExists,
    ServiceInUse,
    NoServiceToRead,
    NoServiceToUpdate,
    NoServiceToDelete,
    /// Compare-and-set has found another text.
    Conflict,
    /// The pieces of a text were removed before the command that points at them.
    MissingPiece,
    /// Keys of a plan have changed since it was made.
    OutdatedPlan,
    TooManyVariants,
    UnknownVariant,
    /// The file in which an archive describes its configurations can't be read.
    Manifest,
    /// The user lacks a right, which the text names.
    MissingRight,
    /// A test has told its `--owned` node to refuse registrations.
    ByKit,
    /// Not all members could learn of a maintenance.
    NoMaintenance,
    /// A guarded maintenance would leave these services without a usable instance.
    LastInstance,
    /// Values, or the texts that use them, have changed since a command was checked.
    OutdatedValues,
    /// Other data that a use case has read have changed since.
    Overtaken,
    /// Some members don't know the format level of a command.
    Level,
}

/// A refusal, the class of its error, and the texts before and after the subject.
type Form = (Refusal, fn(String) -> Error, &'static str, &'static str);

const FORMS: [Form; 21] = [
    (Refusal::Weight, Error::Refused, "instance format invalid: The weights range from ", ""),
    (Refusal::Metadata, Error::Refused, "metadata format incorrect:", ""),
    (Refusal::UnknownInstance, Error::Input, "instance not found", ""),
    (Refusal::ServiceExists, Error::Input, "specified service already exists, serviceName : ", ""),
    (Refusal::ServiceInUse, Error::Input, "the service has instances, which must be deregistered first", ""),
    (Refusal::NoServiceToRead, Error::Refused, "service ", " is not found!"),
    (Refusal::NoServiceToUpdate, Error::Refused, "service ", " not found!"),
    (Refusal::NoServiceToDelete, Error::Input, "specified service not exist, serviceName : ", ""),
    (Refusal::Conflict, Error::Refused, "Cas publish fail, server md5 may have changed.", ""),
    (Refusal::MissingPiece, Error::Refused, "a piece of the text is missing; publish it again", ""),
    (Refusal::OutdatedPlan, Error::Input, "nothing was applied, because the plan is outdated: ", ""),
    (Refusal::TooManyVariants, Error::Input, "a configuration may have ", " variants; end or promote one first"),
    (Refusal::UnknownVariant, Error::Input, "the configuration has no variant ", ""),
    (Refusal::Manifest, Error::Input, "the metadata of the archive are invalid: ", ""),
    (Refusal::MissingRight, Error::Denied, "authorization failed! ", " is needed"),
    (Refusal::ByKit, Error::Unavailable, "the test that owns this node holds registrations back until `heal`", ""),
    (Refusal::NoMaintenance, Error::Input, "no maintenance can begin: ", ""),
    (Refusal::LastInstance, Error::Input, "nothing was changed, because this is the last usable instance of ", ""),
    (Refusal::OutdatedValues, Error::Input, "nothing was changed, because others keep changing values; try again", ""),
    (Refusal::Overtaken, Error::Unavailable, "others keep changing ", "; try again later"),
    (Refusal::Level, Error::Refused, "this change needs format level ", ""),
];

impl Refusal {
    /// Returns the error that reports this refusal. `subject` is the name or the value that it is about.
    pub(crate) fn about(self, subject: &str) -> Error {
        match FORMS.iter().find(|(refusal, ..)| *refusal == self) {
            Some((_, class, before, after)) => class([before, subject, after].concat()),
            None => Error::Refused(format!("{self:?}: {subject}")),
        }
    }

    /// Returns the refusal that `error` reports, on whichever member it was made.
    pub(crate) fn of(error: &Error) -> Option<Self> {
        Self::with_subject(error).map(|(refusal, _)| refusal)
    }

    /// Like [`of`](Self::of), and also returns the subject.
    pub(crate) fn with_subject(error: &Error) -> Option<(Self, &str)> {
        let text = error.message();
        // The class has to fit too, but `Input` and `Refused` count as one.
        let is_like =
            |other: Error| discriminant(&other) == discriminant(error) || (other.is_refusal() && error.is_refusal());
        FORMS
            .iter()
            .filter(|(_, class, ..)| is_like(class(String::new())))
            .find_map(|(refusal, _, before, after)| Some((*refusal, text.strip_prefix(before)?.strip_suffix(after)?)))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_subject_cannot_disguise_a_refusal() {
        for (refusal, ..) in FORMS {
            assert_eq!(Refusal::of(&Error::Storage(refusal.about("x").to_string())), None);
            for (other, ..) in FORMS {
                assert_eq!(Refusal::of(&refusal.about(other.about("x").message())), Some(refusal));
            }
        }
    }
}
