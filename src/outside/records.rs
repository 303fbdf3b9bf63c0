//! Decides what the answer of a directory changes in the stored record of its user.
//!
//! Tokens belong to an entry, and not to its name. If the name leads to an entry with another id, that is either a new
//! person or the same one in a restored directory. Only a login with that entry's password hands the user over to it.

use super::Person;
use crate::auth::digest;
use crate::model::account::outsider::{Entry, Outsider};

/// Returns the entry that the record belongs to, unless that is the person's own.
pub(crate) fn other_entry<'r>(record: &'r Outsider, person: &Person) -> Option<&'r Entry> {
    record.entry.as_ref().filter(|entry| entry.id != person.subject)
}

/// Returns the record after `person` has shown their password. The tokens of another entry end.
pub(crate) fn after_login(mut record: Outsider, person: &Person) -> Outsider {
    if other_entry(&record, person).is_some() {
        // The new salt is not random, so that two members agree on it.
        record.salt = digest(&format!("{} {}", record.salt, person.subject));
    }
    let entry = Entry { id: person.subject.clone(), roles: person.roles.clone() };
    Outsider { roles: Some(person.roles.clone()), entry: Some(entry), ..record }
}

/// Returns the record after a search for its name has found `person`, or nobody. No token ends.
pub(crate) fn after_review(record: Outsider, person: Option<&Person>) -> Outsider {
    let Some(person) = person else { return Outsider { roles: None, ..record } };
    match other_entry(&record, person) {
        Some(owner) => Outsider { roles: Some(&owner.roles & &person.roles), ..record },
        None => after_login(record, person),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn another_entry_gives_earlier_tokens_no_role_and_only_its_login_ends_them() {
        let person = |id: &str, roles: &str| Person {
            name: "ann".into(),
            subject: digest(id),
            roles: roles.split_whitespace().map(str::to_owned).collect(),
        };
        let without_id = Outsider::read("!outside salt \tmember\ta").unwrap();
        assert_eq!(after_login(without_id.clone(), &person("first", "a")).salt, "salt");
        let mut record = without_id;
        for (found, roles) in [
            (Some(person("first", "a b")), "[a b]"),
            (None, "gone"),
            (Some(person("second", "")), "[]"),
            (Some(person("second", "a b admin")), "[a b]"),
        ] {
            record = Outsider::read(&after_review(record, found.as_ref()).stored().0).unwrap();
            assert_eq!((&*record.salt, &*record.shown_roles()), ("salt", roles));
        }
        let second = after_login(record.clone(), &person("second", "a b admin"));
        assert_eq!(second.shown_roles(), "[a admin b]");
        assert!(!record.loses_nothing_in(&second));
        assert_ne!(after_login(second, &person("first", "a")).salt, "salt", "ended tokens don't come back");
    }
}
