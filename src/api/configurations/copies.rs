//! The use case that copies configurations into a namespace, which Nacos calls cloning.

use std::sync::Arc;

use super::publish::{Publisher, copy_of, expect_current, expect_traits};
use super::transfer::{Transfer, apply_without_plan};
use super::{hotfixes, require, search, work};
use crate::api::{Admitted, App, Guard, change_with};
use crate::auth::access::Action;
use crate::error::Result;
use crate::model::configuration::{Condition, Draft, Key, Terms};
use crate::model::guard::Expect;
use crate::wire::configuration::Original;

/// Returns the copies of configurations in `namespace`, each with the guard of its original. Unknown numbers are left out,
/// and so are those outside of the namespace `source`, if there is one. This is slow work.
pub(super) fn find(
    app: &App,
    admitted: &Admitted,
    source: Option<&str>,
    namespace: &str,
    originals: &[Original],
) -> Result<(Vec<Draft>, Vec<Expect>)> {
    admitted.require_current()?;
    let found = search::by_ids(app, admitted, Action::Read, source, originals.iter().map(|original| original.id))?;
    let mut drafts = Vec::new();
    let mut read = Vec::new();
    for Original { id, group, data_id } in originals {
        let Some((key, configuration)) = found.get(id) else { continue };
        read.push(expect_current(key, Some(configuration)));
        let [group, data_id] =
            [group, data_id].map(|name| name.as_deref().map(str::trim).filter(|one| !one.is_empty()));
        let key = Key::new(namespace, group.unwrap_or(key.group()), data_id.unwrap_or(key.data_id()))?;
        require(app, admitted, Action::Write, &key)?;
        drafts.push(copy_of(key, &configuration.content.marked(false)));
    }
    Ok((drafts, read))
}

/// Publishes the copies that [`find`] returns, as one change set.
pub(crate) async fn publish(
    app: &Arc<App>,
    by: &Publisher,
    (source, namespace): (Option<String>, String),
    originals: Vec<Original>,
    condition: Condition,
) -> Result<Transfer> {
    let request = Arc::new((source, namespace, originals));
    change_with(app, || async {
        let (node, admitted, request) = (Arc::clone(app), by.admitted.clone(), request.clone());
        let search = move || {
            let (source, namespace, originals) = &*request;
            find(&node, &admitted, source.as_deref(), namespace, originals)
        };
        let (drafts, mut read) = work(app, by.peer, search).await??;
        read.extend(drafts.iter().map(|draft| expect_traits(app, &draft.key)));
        let terms = Terms { message: hotfixes::CLONE.into(), ..Terms::default() };
        apply_without_plan(app, by, Guard::of_read(read), (drafts, Vec::new()), condition.clone(), terms).await
    })
    .await
}
