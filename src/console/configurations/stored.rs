//! Reads from the use cases what the pages about configurations show, with the rights of the user.

use std::sync::Arc;

use crate::api::configurations::search::{self, Found, Query};
use crate::api::configurations::{self, browse, variants};
use crate::auth::access::Action;
use crate::console::view::View;
use crate::error::Result;
use crate::http::params::Params;
use crate::model::configuration::{Configuration, Key, Revision};
use crate::model::pattern::Part;
use crate::model::{DEFAULT_GROUP, DEFAULT_NAMESPACE};

/// The list links to at most this many deleted configurations.
const MAX_DELETED: usize = 10;

/// Everything that the node has under the key in the address of a page.
pub(super) struct Stored {
    pub(super) key: Key,
    pub(super) current: Option<Arc<Configuration>>,
    /// The variants in the order in which their rules are tried.
    pub(super) variants: Vec<Arc<Configuration>>,
    /// The entries with their numbers, the newest first.
    pub(super) history: Vec<(u64, Arc<Revision>)>,
    pub(super) may_write: bool,
}

impl Stored {
    pub(super) fn read(view: &View) -> Result<Self> {
        let (app, admitted, key) = (&view.app, view.admitted()?, key_in(&view.params())?);
        Ok(Self {
            current: browse::current(app, admitted, &key)?,
            variants: variants::all(app, admitted, &key)?,
            history: configurations::history(app, admitted, &key)?,
            may_write: configurations::may(app, admitted, Action::Write, &key),
            key,
        })
    }

    pub(super) fn is_unknown(&self) -> bool {
        self.current.is_none() && self.variants.is_empty() && self.history.is_empty()
    }

    pub(super) fn variant(&self, name: &str) -> Option<&Configuration> {
        self.variants.iter().map(|one| &**one).find(|one| one.content.variant() == Some(name))
    }

    /// Returns the MD5 of the current text. It is empty if there is none.
    pub(super) fn md5(&self) -> String {
        self.current.as_ref().map(|current| current.content.text.md5.hex()).unwrap_or_default()
    }
}

/// Returns the key that the parameters of a page name.
pub(super) fn key_in(params: &Params<'_>) -> Result<Key> {
    let group = params.raw("group").filter(|group| !group.is_empty()).unwrap_or(DEFAULT_GROUP);
    let key =
        Key::new(params.optional("namespaceId", DEFAULT_NAMESPACE), group, params.raw("dataId").unwrap_or_default())?;
    Ok(key)
}

/// Returns the configurations of the namespace whose text contains `part`, in the order of their keys.
pub(super) fn containing(view: &View, part: &str) -> Result<Vec<Found>> {
    let text_part = Part::new(part);
    search::search(
        &view.app,
        view.admitted()?,
        &Query { tenant: view.namespace.clone(), text_part, ..Query::default() },
    )
}

/// Returns the keys that the user may read, in all namespaces. A node that serves no configurations has none.
pub(in crate::console) fn everywhere(view: &View) -> Vec<Key> {
    let query = Query { tenant: "*".into(), is_blurred: true, ..Query::default() };
    let found = view.admitted().and_then(|admitted| search::search(&view.app, admitted, &query));
    found.unwrap_or_default().into_iter().map(|(key, _)| key).collect()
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
