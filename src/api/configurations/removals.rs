//! Decides which keys `--prune` removes: those that a source lacks although they are its own. This is slow work.

use std::collections::{BTreeSet, HashSet};

use super::may;
use crate::api::{Admitted, App};
use crate::auth::access::Action;
use crate::error::Result;
use crate::model::DEFAULT_NAMESPACE;
use crate::model::configuration::{Key, origin};
use crate::wire::archive::layout;
use crate::wire::change_set::Spared;
use crate::wire::source::ignored::{Git, Ignored};
use crate::wire::source::{Choice, Reach};

/// Returns the chosen keys that are not `named` by the source: those that go, and those that stay. With a group for loose
/// files, only the groups of the source count.
pub(super) fn find(
    app: &App,
    admitted: &Admitted,
    named: &HashSet<Key>,
    reach: &Reach,
    choice: &Choice,
) -> Result<(Vec<Key>, Vec<Spared>)> {
    reach.check_pruning()?;
    let (ignored, git) = (Ignored::new(&reach.ignore)?, Git::new(&reach.git)?);
    let mut namespaces: BTreeSet<&str> = named.iter().map(Key::namespace).collect();
    namespaces.extend(reach.namespaces.iter().map(String::as_str));
    if namespaces.is_empty() {
        namespaces.insert(choice.namespace.as_deref().unwrap_or(DEFAULT_NAMESPACE));
    }
    let groups: HashSet<&str> = named.iter().map(Key::group).chain(choice.group.as_deref()).collect();
    let (mut removed, mut spared) = (Vec::new(), Vec::new());
    for (key, found) in namespaces.into_iter().flat_map(|id| super::search::candidates_of(app, id, choice)) {
        let (group, data_id) = (key.group(), key.data_id());
        let is_chosen = choice.takes_key(&key) && (choice.group.is_none() || groups.contains(group));
        if !is_chosen || named.contains(&key) || !may(app, admitted, Action::Read, &key) {
            continue;
        }
        let path = format!("{group}/{data_id}");
        let reason = if ignored.has(group, data_id) || ignored.has_name(group) && !groups.contains(group) {
            "it is under `ignore` in .metadata.yml".to_owned()
        } else if git.ignores(&path) || choice.group.as_deref() == Some(group) && git.ignores(data_id) {
            ".git/info/exclude or .gitignore names its file".to_owned()
        } else if reach.has_left_out(group, data_id) {
            "the source has it, but it was left out".to_owned()
        } else if layout::path_of(path.as_bytes()).is_none() {
            "files of this name are passed over".to_owned()
        } else if origin::is_of_application(&key, &found.content) && !choice.names_group(&key) {
            format!("it belongs to an application; --only '{path}' removes it")
        } else {
            removed.push(key);
            continue;
        };
        let [namespace, group, data_id] = [key.namespace(), group, data_id].map(str::to_owned);
        spared.push(Spared { namespace, group, data_id, reason });
    }
    Ok((removed, spared))
}
