//! The use cases of the labels of namespaces, which are their names and descriptions.
//!
//! Clients can use a namespace without a label. When a label is removed, its services and configurations stay.
//! A caller only learns of the namespaces in which they have a right, so every read goes through a [`Sight`].

use std::collections::BTreeMap;
use std::sync::Arc;

use super::admit::callers;
use crate::api::{self, Admitted, App};
use crate::auth::Area;
use crate::auth::access::{ADMIN, Names, has_right_in};
use crate::error::{Error, Result};
use crate::model::DEFAULT_NAMESPACE;
use crate::model::command::{Command, LabelChange, LabelText, Outcome};
use crate::model::labels::Labels;
use crate::model::settings::Namespace;
use crate::net::proxy::Caller;

/// The maximum length of the ID of a namespace, in characters.
const MAX_ID_CHARS: usize = 128;
/// The maximum length of the name that consoles show for a namespace, in characters.
const MAX_NAME_CHARS: usize = 128;
/// The maximum length of the description of a namespace, in characters.
const MAX_DESCRIPTION_CHARS: usize = 256;

/// The namespaces as one caller knows them. Any other one seems not to exist, except that the public one seems empty.
pub(crate) struct Sight<'a> {
    app: &'a App,
    is_unlimited: bool,
    user: Option<Arc<str>>,
}

impl<'a> Sight<'a> {
    pub(crate) fn of(app: &'a App, admitted: &Admitted) -> Self {
        let is_unlimited = admitted.would_have(app, ADMIN, || Names::group("*", "*"));
        Self { app, is_unlimited, user: admitted.user().cloned() }
    }

    /// Returns the sight of a visitor of the console, whose request may have been refused.
    pub(crate) fn of_visitor(app: &'a App, from: Caller, user: Option<Arc<str>>) -> Self {
        Self { app, is_unlimited: !callers::needs_login(app, from, Area::Console), user }
    }

    /// Whether the caller has a right in this namespace.
    pub(crate) fn has(&self, id: &str) -> bool {
        self.is_unlimited || self.user.as_ref().is_some_and(|user| has_right_in(self.app.registry.settings(), user, id))
    }

    /// Whether the caller has a right in every namespace, so that totals tell them nothing new.
    pub(crate) fn has_all(&self) -> bool {
        self.has("*")
    }

    /// Whether `id` is the public namespace or one that somebody has created.
    pub(crate) fn exists(&self, id: &str) -> bool {
        id == DEFAULT_NAMESPACE || self.find(id).is_some()
    }

    /// Returns the label of a namespace that somebody has created.
    pub(crate) fn find(&self, id: &str) -> Option<Namespace> {
        if self.has(id) { self.app.registry.settings().namespace(id) } else { None }
    }

    /// Returns the IDs and labels of all namespaces that somebody has created.
    pub(crate) fn all(&self) -> Vec<(Arc<str>, Namespace)> {
        self.app.registry.settings().namespaces().into_iter().filter(|(id, _)| self.has(id)).collect()
    }

    /// Returns the names by which people know the namespaces.
    pub(crate) fn labels(&self) -> Labels {
        self.all().into_iter().map(|(id, label)| (id, label.name)).collect()
    }

    /// Returns the IDs of the namespaces that have configurations, each with their number.
    pub(crate) fn with_configurations(&self) -> BTreeMap<Box<str>, usize> {
        let counts = self.app.registry.configurations().counts().into_iter();
        counts.filter(|(id, _)| self.has(id)).map(|(id, count)| ((*id).into(), count)).collect()
    }

    /// Returns a function that counts the configurations of a namespace. An empty ID stands for the public one.
    pub(crate) fn configuration_counts(&self) -> impl Fn(&str) -> usize + use<> {
        let counts = self.with_configurations();
        move |id| counts.get(if id.is_empty() { DEFAULT_NAMESPACE } else { id }).copied().unwrap_or_default()
    }
}

/// Whether `id` is the public namespace or one that somebody has created, for a use case that checks the rights itself.
pub(crate) fn exists(app: &App, id: &str) -> bool {
    id == DEFAULT_NAMESPACE || app.registry.settings().namespace(id).is_some()
}

/// Creates a label. Returns `false` if the namespace has one already.
pub(crate) async fn create(app: &App, admitted: &Admitted, id: Arc<str>, label: LabelText) -> Result<bool> {
    Ok(api::change(app, admitted, Command::Label(LabelChange::Create(id, label))).await? != Outcome::Exists)
}

/// Replaces a label, if it exists.
pub(crate) async fn rename(app: &App, admitted: &Admitted, id: Arc<str>, label: LabelText) -> Result<()> {
    api::change(app, admitted, Command::Label(LabelChange::Rename(id, label))).await.map(drop)
}

/// Removes a label, if it exists.
pub(crate) async fn remove(app: &App, admitted: &Admitted, id: Arc<str>) -> Result<()> {
    api::change(app, admitted, Command::Label(LabelChange::Remove(id))).await.map(drop)
}

/// Whether `id` has a valid form for the ID of a new namespace. The ID `public` is refused, because it belongs to the
/// default namespace. An empty ID is allowed, because the namespace then gets a random one.
pub(crate) fn is_id(id: &str) -> bool {
    let fits = |byte: u8| byte.is_ascii_alphanumeric() || matches!(byte, b'_' | b'-');
    id.len() <= MAX_ID_CHARS && id != DEFAULT_NAMESPACE && id.bytes().all(fits)
}

/// Returns the ID of a new namespace, which is the `wanted` one or else a random one.
pub(crate) fn new_id(wanted: Option<&str>) -> Result<Arc<str>> {
    match wanted {
        None => Ok(uuid::Uuid::new_v4().to_string().into()),
        Some(id) if is_id(id) => Ok(id.into()),
        Some(_) => Err(Error::Input(format!(
            "the ID of a namespace may have {MAX_ID_CHARS} letters, digits, '_' and '-', and can't be 'public'"
        ))),
    }
}

/// Returns the label with this name and description, unless one of them is too long.
pub(crate) fn label(name: &str, description: Option<&str>) -> Result<LabelText> {
    let too_long = |text: &str, limit| text.chars().nth(limit).is_some();
    if too_long(name, MAX_NAME_CHARS) || description.is_some_and(|text| too_long(text, MAX_DESCRIPTION_CHARS)) {
        return Err(Error::Input(format!(
            "the name of a namespace may have {MAX_NAME_CHARS} characters, and its description {MAX_DESCRIPTION_CHARS}"
        )));
    }
    Ok(LabelText { name: name.to_owned(), description: description.map(str::to_owned) })
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn ids() {
        for id in ["a", "A-b_9", &"x".repeat(128)] {
            assert!(is_id(id), "{id}");
        }
        for id in ["a b", "a.b", "é", "public", &"x".repeat(129)] {
            assert!(!is_id(id), "{id}");
        }
    }
}
