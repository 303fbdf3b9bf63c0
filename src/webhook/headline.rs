//! Sums up a message in its first words, which are all that the preview of a chat shows.

use std::collections::HashMap;

use crate::model::journal::{Action, Ending, Entry, Kind, Why};

/// Returns the entry that matters most. Only the latest one of each subject counts, and bad news come first.
pub(super) fn leading(entries: &[Entry]) -> Option<&Entry> {
    let latest: HashMap<_, _> = entries.iter().enumerate().map(|(index, entry)| (&entry.subject, index)).collect();
    let candidates = entries.iter().enumerate().filter(|(index, entry)| latest.get(&entry.subject) == Some(index));
    candidates.map(|(_, entry)| entry).min_by_key(|entry| (entry.action != Action::Began, entry.subject.kind.rank()))
}

/// Returns the state, the subject and the cause, as in `DOWN: prod/G/pay, its process has ended`.
pub(super) fn of(entry: &Entry) -> String {
    let Entry { subject, action, detail, cause, .. } = entry;
    let names: Vec<_> = subject.names().into_iter().filter(|name| !name.is_empty()).collect();
    let name = names.join("/");
    let cause = cause.map(Why::explained);
    // The details of incidents begin with their form, and end with their subscribers.
    let gist = detail.split(", subscribers").next().unwrap_or_default();
    match (subject.kind, action) {
        (Kind::Outage, Action::Began) => format!("DOWN: {name}, {}", cause.unwrap_or(gist)),
        (Kind::Incident, Action::Began) => {
            let (form, rest) = gist.split_once(' ').unwrap_or_default();
            let cause = entry.notable_cause().map(|cause| format!(", {}", cause.explained())).unwrap_or_default();
            format!("{}: {name} {rest}{cause}", form.to_uppercase())
        }
        (Kind::Trouble, Action::Began) => format!("NODE ALERT: {name}, {detail}"),
        (Kind::Trouble, Action::Ended) => format!("OK: {name}, {detail}"),
        (_, Action::Dismissed) => format!("DISMISSED: {name}"),
        (_, Action::Ended) if Ending::of(entry) != Ending::Well => {
            format!("CLOSED: {name}, {}", cause.unwrap_or(gist))
        }
        // Another form of the incident may go on, so the end of an outage promises less.
        (Kind::Outage, Action::Ended) => format!("OK: {name} is up again"),
        (Kind::Incident, Action::Ended) => format!("OK: {name} is well again"),
        (Kind::Node, Action::Began) => format!("TEST: {detail}"),
        _ => format!("{}: {subject}", action.word().to_uppercase()),
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::model::journal::Subject;

    /// Reads an entry such as `outage pay began death|DETAIL`.
    fn entry(text: &str) -> Entry {
        let (words, detail) = text.split_once('|').unwrap_or((text, ""));
        let words: Vec<_> = words.split(' ').collect();
        let subject = Subject::named(Kind::named(words[0]).unwrap(), words[1]);
        let cause = words.get(3).and_then(|word| Why::named(word));
        Entry { cause, detail: detail.into(), ..Entry::new(0, subject, Action::named(words[2]).unwrap()) }
    }

    #[test]
    fn a_headline_has_the_state_the_subject_and_the_cause_of_what_matters_most() {
        let reduced = "incident pay began silence|reduced from 4 instances to 1 in the last 230 s, subscribers: 0";
        for (entries, expected) in [
            (&["outage pay began death"][..], "DOWN: pay, its process has ended"),
            (
                &["outage pay began|no usable instance for 300 s, subscribers: 1"],
                "DOWN: pay, no usable instance for 300 s",
            ),
            (
                &["outage pay ended", reduced],
                "REDUCED: pay from 4 instances to 1 in the last 230 s, its client was silent",
            ),
            (&["incident pay began request|unstable with 3 losses"], "UNSTABLE: pay with 3 losses"),
            (&["outage pay began death", "outage pay ended"], "OK: pay is up again"),
            (&["outage pay ended", "trouble disk began|it is full"], "NODE ALERT: disk, it is full"),
            (&["configuration a updated", "incident pay ended|no more crashes"], "OK: pay is well again"),
            (&["outage pay ended|the service is muted"], "CLOSED: pay, the service is muted"),
            (&["incident pay ended age"], "CLOSED: pay, a day has passed"),
            (&["outage pay dismissed"], "DISMISSED: pay"),
            (&["configuration a updated"], "UPDATED: configuration a"),
        ] {
            let entries: Vec<_> = entries.iter().map(|text| entry(text)).collect();
            assert_eq!(of(leading(&entries).unwrap()), expected);
        }
    }
}
