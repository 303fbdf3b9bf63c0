//! Sums up a message in its first words, which are all that the preview of a chat shows.

use std::collections::HashMap;

use crate::model::journal::{Action, Entry, Kind, Why};

/// A headline drops its last clauses until it has no more characters than this. It always keeps its subject.
const MAX_CHARS: usize = 160;

/// Returns the entry that matters most. Only the latest one of each subject counts, and bad news come first.
pub(super) fn leading(entries: &[Entry]) -> Option<&Entry> {
    let latest: HashMap<_, _> = entries.iter().enumerate().map(|(index, entry)| (&entry.subject, index)).collect();
    let candidates = entries.iter().enumerate().filter(|(index, entry)| latest.get(&entry.subject) == Some(index));
    let rank = |entry: &&Entry| (entry.action != Action::Began, !entry.is_closure(), entry.subject.kind.rank());
    candidates.map(|(_, entry)| entry).min_by_key(rank)
}

/// Returns the state, the subject and the cause, as in `DOWN: prod/G/pay, its process has ended`.
pub(super) fn of(entry: &Entry) -> String {
    let names: Vec<_> = entry.subject.names().into_iter().filter(|name| !name.is_empty()).collect();
    let name = names.join("/");
    let mut headline = in_full(entry, &name);
    let kept = headline.find(&name).map_or(0, |start| start + name.len());
    // Advice follows a semicolon, and half of it would mislead.
    for marks in [&["; "][..], &[", ", ": "]] {
        while headline.chars().count() > MAX_CHARS
            && let Some(end) = marks.iter().filter_map(|mark| headline.rfind(mark)).filter(|end| *end >= kept).max()
        {
            headline.truncate(end);
        }
    }
    headline
}

fn in_full(entry: &Entry, name: &str) -> String {
    let Entry { subject, action, detail, cause, .. } = entry;
    // The details of incidents begin with their form, and end with their subscribers.
    let gist = detail.split(", subscribers").next().unwrap_or_default();
    let after_comma = |text: &str| if text.is_empty() { String::new() } else { format!(", {text}") };
    let exact = entry.exact_reason();
    let reason = after_comma(exact.or(cause.map(Why::explained)).unwrap_or(gist));
    match (subject.kind, action) {
        (Kind::Outage, Action::Began) => format!("DOWN: {name}{reason}"),
        (Kind::Incident, Action::Began) => {
            let (form, rest) = gist.split_once(' ').unwrap_or_default();
            let cause = after_comma(exact.or(entry.notable_cause().map(Why::explained)).unwrap_or_default());
            format!("{}: {name} {rest}{cause}", form.to_uppercase())
        }
        (Kind::Trouble, Action::Began) => format!("NODE ALERT: {name}{reason}"),
        (_, Action::Dismissed) => format!("DISMISSED: {name}"),
        (kind, Action::Ended) if entry.is_closure() => match (entry.remainder(), cause) {
            (None, _) => format!("CLOSED: {name}{reason}"),
            (Some(left), Some(_)) => format!("CLOSED: {name} with {left}{reason}"),
            (Some(left), None) if kind == Kind::Outage => format!("CLOSED: {name} is up again with {left}"),
            (Some(left), None) => format!("CLOSED: {name} with {left}"),
        },
        (Kind::Trouble, Action::Ended) => format!("OK: {name}{reason}"),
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
            (
                &[
                    "outage pay began silence|no usable instance for 30 s, its client was rejected for lack of a permission",
                ],
                "DOWN: pay, its client was rejected for lack of a permission",
            ),
            (&["incident pay began request|unstable with 3 losses"], "UNSTABLE: pay with 3 losses"),
            (&["outage pay began death", "outage pay ended"], "OK: pay is up again"),
            (&["outage pay ended", "trouble disk began|it is full"], "NODE ALERT: disk, it is full"),
            (&["configuration a updated", "incident pay ended|no more crashes"], "OK: pay is well again"),
            (&["outage pay ended|the service is muted"], "CLOSED: pay, the service is muted"),
            (&["incident pay ended age"], "CLOSED: pay, a day has passed"),
            (&["incident pay ended|closed with 0 of 2 instances"], "CLOSED: pay with 0 of 2 instances"),
            (
                &["outage pay ended|an instance is usable again after 9 s, closed with 1 of 4 instances"],
                "CLOSED: pay is up again with 1 of 4 instances",
            ),
            (
                &["outage cart ended", "outage pay ended age|closed with 0 of 1 instance"],
                "CLOSED: pay with 0 of 1 instance, a day has passed",
            ),
            (
                &["trouble backup ended|h:1: the feature is switched off"],
                "CLOSED: backup, h:1: the feature is switched off",
            ),
            (&["trouble disk ended|it has space"], "OK: disk, it has space"),
            (&["trouble journal ended"], "OK: journal"),
            (&["outage pay dismissed"], "DISMISSED: pay"),
            (&["configuration a updated"], "UPDATED: configuration a"),
        ] {
            let entries: Vec<_> = entries.iter().map(|text| entry(text)).collect();
            assert_eq!(of(leading(&entries).unwrap()), expected);
        }
    }

    #[test]
    fn a_long_headline_drops_whole_clauses_and_keeps_its_subject() {
        // Each `#` stands for a long word.
        for (text, expected) in [
            (
                "trouble disk began|h:1: it is full; free space, or run nacre --home #",
                "NODE ALERT: disk, h:1: it is full",
            ),
            ("trouble backup began|h:1: it has failed: /# is missing", "NODE ALERT: backup, h:1: it has failed"),
            ("trouble backup began|the backup to /# has failed", "NODE ALERT: backup"),
            ("outage a,#, began death", "DOWN: a,#,"),
            ("incident # ended|closed with 1 of 4 instances", "CLOSED: # with 1 of 4 instances"),
        ] {
            let word = "服".repeat(MAX_CHARS - 5);
            assert_eq!(of(&entry(&text.replace('#', &word))), expected.replace('#', &word));
        }
    }
}
