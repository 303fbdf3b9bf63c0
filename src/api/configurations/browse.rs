//! The use cases that only the console needs. They tell people what this node has, even where it is in doubt, because an
//! operator needs that to repair a damage.

use std::sync::Arc;

use super::{check_readable, may};
use crate::api::{Admitted, App};
use crate::auth::access::{Access, Action, Names, matches};
use crate::error::Result;
use crate::model::DEFAULT_NAMESPACE;
use crate::model::configuration::{Configuration, Key};

/// Returns the current text of a key, as far as this node knows.
pub(crate) fn current(app: &App, admitted: &Admitted, key: &Key) -> Result<Option<Arc<Configuration>>> {
    check_readable(app, admitted, key)?;
    Ok(app.registry.configurations().current(key))
}

/// Returns the removed configurations of a namespace that the caller may read, the latest first. This is slow work.
pub(crate) fn removed(app: &App, admitted: &Admitted, namespace: &str) -> impl Iterator<Item = Key> {
    app.registry.configurations().removed(namespace).into_iter().filter(|key| may(app, admitted, Action::Read, key))
}

/// Whether the caller may be able to change some configuration of a namespace. It only decides which buttons are shown.
pub(crate) fn may_write_in(app: &App, admitted: &Admitted, namespace: &str) -> bool {
    if admitted.would_have(app, Access::Configuration(Action::Write), || Names::group(namespace, "*")) {
        return true;
    }
    let permits = |pattern: &str, actions: &str| {
        let namespaces = pattern.split(':').next().filter(|part| !part.is_empty()).unwrap_or(DEFAULT_NAMESPACE);
        actions.contains('w') && matches(namespaces, namespace) && !pattern.contains(":naming/")
    };
    let settings = app.registry.settings();
    admitted
        .user()
        .is_some_and(|user| settings.roles_of(user).iter().any(|role| settings.any_permission(role, permits)))
}
