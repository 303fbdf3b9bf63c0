//! The use cases that only the console needs. They tell people what this node has, even where it is in doubt, because an
//! operator needs that to repair a damage.

use std::sync::Arc;

use itertools::Itertools;

use super::search::{Found, Query, search};
use super::{check_readable, may, reads_all};
use crate::api::{Admitted, App};
use crate::auth::access::{Access, Action, Names, is_for_nothing, is_for_secrets, matches};
use crate::error::Result;
use crate::model::DEFAULT_NAMESPACE;
use crate::model::configuration::{Configuration, Key};

/// Returns the current text of a key, as far as this node knows.
pub(crate) fn current(app: &App, admitted: &Admitted, key: &Key) -> Result<Option<Arc<Configuration>>> {
    check_readable(app, admitted, key)?;
    Ok(app.registry.configurations().current(key))
}

/// Returns the version of a key, by which a change can say what its author has seen. It has to be read before all that is
/// shown, so that a change in between makes it outdated.
pub(crate) fn version(app: &App, admitted: &Admitted, key: &Key) -> Result<u64> {
    check_readable(app, admitted, key)?;
    Ok(app.registry.configurations().version(key))
}

/// Returns the removed configurations of a namespace that the caller may read, the latest first. This is slow work.
pub(crate) fn removed(app: &App, admitted: &Admitted, namespace: &str) -> impl Iterator<Item = Key> {
    app.registry.configurations().removed(namespace).into_iter().filter(|key| may(app, admitted, Action::Read, key))
}

/// What two namespaces have under one group and data id.
pub(crate) type Pair = [Option<Found>; 2];

/// Pairs the configurations of two namespaces. A name that the caller may read in only one of them is left out, and the
/// number of such names is returned too. This is slow work.
pub(crate) fn compare(app: &App, admitted: &Admitted, namespaces: [&str; 2]) -> Result<(Vec<Pair>, usize)> {
    fn name((key, _): &Found) -> Option<&str> {
        Some(key.as_str().split_once('/')?.1)
    }
    let list = |namespace: &str| search(app, admitted, &Query { tenant: namespace.into(), ..Query::default() });
    let joined = list(namespaces[0])?.into_iter().merge_join_by(list(namespaces[1])?, |a, b| name(a).cmp(&name(b)));
    let mut pairs: Vec<Pair> = joined.map(|pair| pair.left_and_right().into()).collect();
    let [here, there] = namespaces.map(|namespace| (namespace, reads_all(app, admitted, namespace)));
    let may_read_in = |(namespace, reads_all): (&str, bool), key: &Key| {
        let twin = || Key::new(namespace, key.group(), key.data_id());
        reads_all || twin().is_ok_and(|twin| may(app, admitted, Action::Read, &twin))
    };
    let total = pairs.len();
    pairs.retain(|pair| match pair {
        [Some((key, _)), None] => may_read_in(there, key),
        [None, Some((key, _))] => may_read_in(here, key),
        _ => true,
    });
    let left_out = total - pairs.len();
    Ok((pairs, left_out))
}

/// Whether the caller may be able to change some configuration of a namespace. It only decides which buttons are shown.
pub(crate) fn may_write_in(app: &App, admitted: &Admitted, namespace: &str) -> bool {
    if admitted.would_have(app, Access::Configuration(Action::Write), || Names::group(namespace, "*")) {
        return true;
    }
    let permits = |pattern: &str, actions: &str| {
        let namespaces = pattern.split(':').next().filter(|part| !part.is_empty()).unwrap_or(DEFAULT_NAMESPACE);
        actions.contains('w')
            && matches(namespaces, namespace)
            && !pattern.contains(":naming/")
            && !is_for_secrets(pattern)
            && !is_for_nothing(pattern)
    };
    let settings = app.registry.settings();
    admitted
        .user()
        .is_some_and(|user| settings.roles_of(user).iter().any(|role| settings.any_permission(role, permits)))
}
