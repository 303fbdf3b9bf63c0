//! Lists the versions of a configuration, as the console and `nacre configs history` show them.
//!
//! As in Nacos, a stored entry of the history has the text *before* an update or a removal. People ask what a change has
//! published, so a *version* pairs each change with the text that the following entry has kept, or with the current
//! text. Each variant is followed in the same way. A version has the number of its change.

use std::collections::BTreeMap;
use std::sync::Arc;

use super::{check_readable, hotfixes};
use crate::api::{Admitted, App};
use crate::error::Result;
use crate::model::configuration::{Content, Key, Operation, Revision, Signature};
use crate::wire::change_set;

/// Says where the text of a version is kept.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum Place {
    Current,
    /// It is the variant that the content names.
    Variant,
    /// The entry of the history with this number has kept it.
    History(u64),
}

/// The state of the current text or of one variant after one change.
pub(crate) struct Version {
    pub(crate) number: u64,
    /// It is `None` for a text that was there before the oldest entry of the history.
    pub(crate) change: Option<(Operation, Signature)>,
    /// Whether the change was a rollback or an undo, as far as the kept change sets tell.
    pub(crate) is_rollback: bool,
    /// The name of the variant that has changed, unless it was the current text.
    pub(crate) variant: Option<String>,
    /// It is `None` after a removal.
    pub(crate) text: Option<(Place, Content)>,
}

/// Returns the versions of a key, the newest first.
pub(crate) fn of(app: &App, admitted: &Admitted, key: &Key) -> Result<Vec<Version>> {
    check_readable(app, admitted, key)?;
    let table = app.registry.configurations();
    let present = table.current(key).into_iter().chain(table.variants(key)).map(|one| one.content.clone());
    let message = hotfixes::rollback_of(key);
    let sets = table.change_sets().into_iter().filter(|(_, set)| set.undoes.is_some() || set.message == message);
    Ok(paired(table.history(key), present, &Vec::from_iter(sets.map(|(_, set)| set.revision))))
}

/// `present` has the current text and the variants, and `rollbacks` the numbers of the changes that were rollbacks.
fn paired(
    mut history: Vec<(u64, Arc<Revision>)>,
    present: impl Iterator<Item = Content>,
    rollbacks: &[u64],
) -> Vec<Version> {
    // A deletion or a promotion writes several entries, and those of variants are the newest. People look for the change of
    // the current text, so that one is listed first.
    for command in history.chunk_by_mut(|(_, one), (_, next)| one.by == next.by) {
        command.sort_by_key(|(_, one)| one.content.variant().is_some());
    }
    let mut later = BTreeMap::new();
    for content in present {
        let place = if content.variant().is_some() { Place::Variant } else { Place::Current };
        later.insert(content.variant().map(str::to_owned), (place, content));
    }
    let mut versions = Vec::new();
    for (number, revision) in history {
        let Revision { operation, content, by } = Arc::unwrap_or_clone(revision);
        let variant = content.variant().map(str::to_owned);
        let kept = (Place::History(number), content);
        let text = match operation {
            Operation::Create => later.remove(&variant).or(Some(kept)),
            Operation::Update => later.insert(variant.clone(), kept),
            Operation::Remove => {
                later.insert(variant.clone(), kept);
                None
            }
        };
        let is_rollback = text.is_some() && rollbacks.contains(&number);
        versions.push(Version { number, change: Some((operation, by)), is_rollback, variant, text });
    }
    for ((variant, text), number) in later.into_iter().zip(0..) {
        versions.push(Version { number, change: None, is_rollback: false, variant, text: Some(text) });
    }
    versions
}

/// Like [`of`], in the form of the API. Only a current node says that there are none.
pub(crate) fn listed(app: &App, admitted: &Admitted, key: &Key) -> Result<Vec<change_set::Version>> {
    let versions = of(app, admitted, key)?;
    admitted.vouch(!versions.is_empty())?;
    let list = |Version { number, change, is_rollback, variant, text }| {
        let (operation, by) = change.unzip();
        let word = |operation| match operation {
            _ if is_rollback => "rolled back",
            Operation::Create => "created",
            Operation::Update => "updated",
            Operation::Remove => "deleted",
        };
        change_set::Version {
            version: number,
            change: operation.map(word).map(str::to_owned),
            time_ms: by.as_ref().map(Signature::time_ms),
            user: by.as_ref().and_then(|by| by.user.as_deref()).map(str::to_owned),
            address: by.map(|by| by.address.to_canonical().to_string()),
            variant,
            size: text.as_ref().map(|(_, content)| content.text.size()),
            is_current: matches!(text, Some((Place::Current | Place::Variant, _))),
        }
    };
    Ok(versions.into_iter().map(list).collect())
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::model::Metadata;
    use crate::model::configuration::{Kind, Text};

    /// Returns a content that is recognized by the size of its text.
    fn content(size: usize) -> Content {
        Content { text: Text::of(&vec![b'x'; size]), kind: Kind::Text, details: Metadata::default() }
    }

    #[test]
    fn each_change_is_paired_with_the_text_that_it_published() {
        let by = Signature { time_us: 1, user: None, address: [127, 0, 0, 1].into() };
        let entry = |(number, operation, size)| {
            (number, Arc::new(Revision { operation, content: content(size), by: by.clone() }))
        };
        let history = [
            (9, Operation::Update, 3),
            (8, Operation::Create, 3),
            (7, Operation::Remove, 2),
            (6, Operation::Update, 1),
        ];
        let versions = paired(history.map(entry).into(), [content(4)].into_iter(), &[]);
        let texts: Vec<_> =
            versions.into_iter().map(|one| one.text.map(|(place, one)| (place, one.text.size()))).collect();
        let kept = |number, size| Some((Place::History(number), size));
        assert_eq!(texts, [Some((Place::Current, 4)), kept(9, 3), None, kept(7, 2), kept(6, 1)]);
    }
}
