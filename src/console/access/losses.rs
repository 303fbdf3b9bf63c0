//! Finds the permissions that are deleted together with the last user of their role, so that a dialog can name them.

use std::collections::BTreeMap;
use std::sync::Arc;

use maud::{Markup, html};

use super::action_text;
use crate::api;
use crate::console::view::View;
use crate::console::words::{Words, fill};

/// A dialog names at most this many permissions.
const MAX_NAMED: usize = 20;

/// The permissions that depend on one user.
pub(super) struct Losses {
    words: &'static Words,
    /// For each user, the role and the description of each permission.
    by_user: BTreeMap<Arc<str>, Vec<(Arc<str>, String)>>,
}

impl Losses {
    pub(super) fn of(view: &View) -> Self {
        let mut users = BTreeMap::<_, Vec<_>>::new();
        for (role, user) in api::accounts::roles(&view.app) {
            users.entry(role).or_default().push(user);
        }
        let mut by_user = BTreeMap::<_, Vec<_>>::new();
        for (role, resource, action) in api::accounts::permissions(&view.app) {
            if let Some([only]) = users.get(&role).map(Vec::as_slice) {
                let line = format!("{role}: {resource} ({})", action_text(view.words, &action));
                by_user.entry(only.clone()).or_default().push((role, line));
            }
        }
        Self { words: view.words, by_user }
    }

    /// Says what is deleted if `user` loses one `role`, or all. The text is empty if no permission is.
    pub(super) fn describe(&self, user: &str, role: Option<&str>) -> String {
        let all = self.by_user.get(user).into_iter().flatten();
        let lost: Vec<&str> =
            all.filter(|(its, _)| role.is_none_or(|role| **its == *role)).map(|(_, line)| &**line).collect();
        if lost.is_empty() {
            return String::new();
        }
        let mut lines = vec![self.words.permissions_go.to_owned()];
        lines.extend(lost.iter().take(MAX_NAMED).map(|line| (*line).to_owned()));
        if lost.len() > MAX_NAMED {
            lines.push(fill(self.words.and_more, &[&(lost.len() - MAX_NAMED)]));
        }
        lines.join("\n")
    }

    /// Draws the element that shows the text of [`describe`](Self::describe).
    pub(super) fn output() -> Markup {
        html! { output.note.bad.verbatim name="lost" {} }
    }
}
