//! Decides what the answer of a directory changes in the stored record of its user.
//!
//! Tokens belong to an entry, and not to its name. If the name leads to an entry with another id, that is either a new
//! person, or the same one on a second server or in a restored directory. Only a login with that entry's password hands
//! the user over to it. The tokens stay if that is also the password of the earlier entry, and if they gain no role.

use super::Person;
use crate::auth::digest;
use crate::model::account::outsider::{Entry, Outsider};

/// Returns the entry that the record belongs to, unless that is the person's own.
pub(crate) fn other_entry<'r>(record: &'r Outsider, person: &Person) -> Option<&'r Entry> {
    record.entry.as_ref().filter(|entry| entry.id != person.subject)
}

/// Returns the record after `person` has shown their password. The tokens of another person end. `is_confirmed` says
/// whether the earlier entry is known to have had the same password.
pub(crate) fn after_login(mut record: Outsider, person: &Person, is_confirmed: bool) -> Outsider {
    // A record without roles is that of a leaver. If another member has noticed that, this one still remembers the password.
    let is_same_person =
        |earlier: &Entry| is_confirmed && record.roles.is_some() && person.roles.is_subset(&earlier.roles);
    if other_entry(&record, person).is_some_and(|earlier| !is_same_person(earlier)) {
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
        Some(earlier) => Outsider { roles: Some(&earlier.roles & &person.roles), ..record },
        None => after_login(record, person, false),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn person(id: &str, roles: &str) -> Person {
        Person { name: "ann".into(), subject: digest(id), roles: roles.split_whitespace().map(str::to_owned).collect() }
    }

    #[test]
    fn a_new_id_keeps_the_tokens_with_the_same_password_and_no_further_role() {
        let first = after_login(Outsider::read("!outside salt \tmember").unwrap(), &person("first", "a b"), false);
        let gone = after_review(first.clone(), None);
        let reviewed = after_review(first.clone(), Some(&person("second", "a b admin")));
        for (record, roles, is_confirmed, keeps_tokens) in [
            (&first, "a b", true, true),
            (&first, "a", true, true),
            (&first, "a b", false, false),
            (&first, "a admin", true, false),
            (&gone, "a b", true, false),
            (&reviewed, "a b", true, true),
            (&reviewed, "a b admin", true, false),
        ] {
            let second = person("second", roles);
            let after = after_login(record.clone(), &second, is_confirmed);
            assert_eq!(after.salt == "salt", keeps_tokens, "{record:?}, {roles}, {is_confirmed}");
            assert_eq!((other_entry(&after, &second), after.roles.as_ref()), (None, Some(&second.roles)));
        }
    }

    #[test]
    fn another_entry_gives_earlier_tokens_no_role_and_only_its_login_ends_them() {
        let without_id = Outsider::read("!outside salt \tmember\ta").unwrap();
        assert_eq!(after_login(without_id.clone(), &person("first", "a"), false).salt, "salt");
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
        let second = after_login(record.clone(), &person("second", "a b admin"), false);
        assert_eq!(second.shown_roles(), "[a admin b]");
        assert!(!record.loses_nothing_in(&second));
        assert_ne!(after_login(second, &person("first", "a"), false).salt, "salt", "ended tokens don't come back");
    }
}
