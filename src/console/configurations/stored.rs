//! Reads from the use cases what the pages about configurations show, with the rights of the user.

use std::sync::Arc;

use crate::api::configurations::search::{self, Found, Hits, Query};
use crate::api::configurations::versions::{self, Version};
use crate::api::configurations::{self, browse, variants};
use crate::auth::access::Action;
use crate::console::view::View;
use crate::error::Result;
use crate::http::params::Params;
use crate::model::configuration::{Configuration, Key};
use crate::model::{DEFAULT_GROUP, DEFAULT_NAMESPACE};

/// The list links to at most this many deleted configurations.
const MAX_DELETED: usize = 10;

/// Everything that the node has under the key in the address of a page.
pub(super) struct Stored {
    pub(super) key: Key,
    pub(super) current: Option<Arc<Configuration>>,
    /// The variants in the order in which their rules are tried.
    pub(super) variants: Vec<Arc<Configuration>>,
    /// The newest comes first.
    pub(super) versions: Vec<Version>,
    /// The version of the key before all this was read.
    pub(super) seen: u64,
    pub(super) may_write: bool,
}

impl Stored {
    pub(super) fn read(view: &View) -> Result<Self> {
        let (app, admitted, key) = (&view.app, view.admitted()?, key_in(&view.params())?);
        Ok(Self {
            seen: browse::version(app, admitted, &key)?,
            current: browse::current(app, admitted, &key)?,
            variants: variants::all(app, admitted, &key)?,
            versions: versions::of(app, admitted, &key)?,
            may_write: configurations::may(app, admitted, Action::Write, &key),
            key,
        })
    }

    pub(super) fn is_unknown(&self) -> bool {
        self.current.is_none() && self.variants.is_empty() && self.versions.is_empty()
    }

    pub(super) fn variant(&self, name: &str) -> Option<&Configuration> {
        self.variants.iter().map(|one| &**one).find(|one| one.content.variant() == Some(name))
    }

    /// Returns the number of entries in the history.
    pub(super) fn changes(&self) -> usize {
        self.versions.iter().filter(|version| version.change.is_some()).count()
    }
}

/// Returns the key that the parameters of a page name.
pub(super) fn key_in(params: &Params<'_>) -> Result<Key> {
    let group = params.raw("group").filter(|group| !group.is_empty()).unwrap_or(DEFAULT_GROUP);
    let key =
        Key::new(params.optional("namespaceId", DEFAULT_NAMESPACE), group, params.raw("dataId").unwrap_or_default())?;
    Ok(key)
}

/// Finds configurations in the namespace of the page.
pub(super) fn hits(view: &View, query: Query) -> Result<Hits<'_>> {
    search::hits(&view.app, view.admitted()?, &Query { tenant: view.namespace.clone(), ..query })
}

/// Returns the configurations of all namespaces that `query` finds, in the order of their keys.
pub(super) fn anywhere(view: &View, query: Query) -> Result<Vec<Found>> {
    search::search(&view.app, view.admitted()?, &Query { tenant: "*".into(), is_blurred: true, ..query })
}

/// Returns up to `limit` keys that the user may read, those of the open namespace first.
pub(in crate::console) fn first_keys(view: &View, limit: usize) -> Vec<Key> {
    let mut found = hits(view, Query::default()).map(|hits| hits.page(0..limit)).unwrap_or_default();
    let everywhere = Query { tenant: "*".into(), is_blurred: true, ..Query::default() };
    let all = view.admitted().and_then(|admitted| search::hits(&view.app, admitted, &everywhere));
    let first = all.map(|hits| hits.page(0..limit)).unwrap_or_default();
    found.extend(first.into_iter().filter(|(key, _)| key.namespace() != view.namespace));
    found.into_iter().take(limit).map(|(key, _)| key).collect()
}

/// Returns the configurations of the namespace that were deleted last, among those for which `fits` is true.
pub(super) fn deleted(view: &View, fits: impl Fn(&Key) -> bool) -> Vec<Key> {
    let Ok(admitted) = view.admitted() else { return Vec::new() };
    browse::removed(&view.app, admitted, &view.namespace).filter(fits).take(MAX_DELETED).collect()
}

pub(super) fn may_write(view: &View, key: &Key) -> bool {
    view.admitted().is_ok_and(|admitted| configurations::may(&view.app, admitted, Action::Write, key))
}

pub(super) fn may_write_in(view: &View, namespace: &str) -> bool {
    view.admitted().is_ok_and(|admitted| browse::may_write_in(&view.app, admitted, namespace))
}
