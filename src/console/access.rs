//! Draws the page on which administrators manage users, roles and permissions. A user has roles, and a role has
//! permissions.
//!
//! Every form on this page calls `v1/auth/users`, `v1/auth/roles` or `v1/auth/permissions`. The page only offers what
//! these calls allow. For example, it can't delete an administrator, because the API refuses that.

mod losses;
pub(super) mod steps;

use std::sync::Arc;

use maud::{Markup, html};

use super::form::{Dialog, field, field_values, hidden};
use super::login::{new_password, user_name};
use super::table::{actions_head, paginate, table};
use super::tabs::{Tab, tabs};
use super::view::View;
use super::widgets::{Severity, badge, element_id};
use super::words::{Words, fill};
use super::{Content, configurations};
use crate::api;
use crate::api::accounts::{MAX_NAME_CHARS, outsiders};
use crate::auth::access::WRITE_ACCOUNTS;
use crate::auth::access::is_for_nothing;
use crate::auth::patterns;
use crate::model::DEFAULT_NAMESPACE;
use crate::model::account::ADMIN_ROLE;
use crate::model::settings::User;
use losses::Losses;

/// The actions that a permission may allow, in the notation of the API: read, write, or both.
const ACTIONS: [&str; 3] = ["r", "w", "rw"];

/// The dialog for a permission offers at most this many single configurations.
const MAX_OFFERED: usize = 500;

/// The content of one of the three tabs: users, roles or permissions.
struct Accounts {
    heads: Vec<&'static str>,
    rows: Vec<Markup>,
    footer: Markup,
    /// The text of the button that adds a user, a role or a permission.
    add: &'static str,
    dialogs: Markup,
}

pub(super) fn draw(view: &View) -> Content {
    let words = view.words;
    let tab = |name, title, count, draw| Tab { name, title, count: Some(count), draw };
    let first = tab("", words.users, api::accounts::users(&view.app).len(), users as fn(&View) -> Accounts);
    let others = [
        tab("roles", words.roles, api::accounts::roles(&view.app).len(), roles),
        tab("permissions", words.permissions, api::accounts::permissions(&view.app).len(), permissions),
    ];
    let (draw_tab, links) = tabs(view, &first, &others);
    let Accounts { heads, rows, footer, add, dialogs } = draw_tab(view);
    let heads = html! { @for head in heads { th { (head) } } (actions_head(words)) };
    let main = html! {
        div.head {
            div { h1 { (words.access) } p { (words.access_facts) } }
            @if may_change(view) { button.main type="button" data-opens="add" { (add) } }
        }
        @if !view.app.auth.has_logins() { p.note { (words.accounts_closed) } }
        (links)
        section.card {
            @if rows.is_empty() { div.empty { p { (words.nothing_found) } } }
            @else { (table(heads, html! { @for row in rows { (row) } })) }
            footer { (footer) }
        }
        @if !view.app.auth.is_enabled() { (steps::draw(view)) }
        @if may_change(view) { (dialogs) }
    };
    Content::new(words.access, main)
}

fn may_change(view: &View) -> bool {
    view.may(WRITE_ACCOUNTS)
}

fn users(view: &View) -> Accounts {
    let words = view.words;
    let losses = Losses::of(view);
    let row = |(name, _): &(Arc<str>, User)| {
        let values = field_values([("username", &**name), ("lost", &losses.describe(name, None))]);
        let stays = api::accounts::is_permanent_admin(&view.app, name);
        html! {
            tr id=(element_id(&["user", name])) {
                td.long { (name) }
                td { @for role in api::accounts::roles_of(&view.app, name) { (badge(Severity::Idle, &role)) " " } }
                td.act { @if may_change(view) {
                    @if stays { small { (words.admin_stays) } " " } @else {
                        button.small type="button" data-opens="delete" data-fills=(values) { (words.delete_more) } " "
                    }
                    @if outsiders::may_get_password(&view.app, name, view.user.as_deref()) {
                        button.small type="button" data-opens="password" data-fills=(values) { (words.new_password) }
                    } @else { small { (words.no_password) } }
                } }
            }
        }
    };
    let users = api::accounts::users(&view.app);
    let (shown, footer) = paginate(view, &users);
    Accounts {
        heads: vec![words.user, words.role],
        rows: shown.iter().map(row).collect(),
        footer,
        add: words.new_user,
        dialogs: user_dialogs(view),
    }
}

fn user_dialogs(view: &View) -> Markup {
    let words = view.words;
    let fields = html! {
        (field(words.user, html! { input name="username" autocomplete="off" autocapitalize="none" maxlength=(MAX_NAME_CHARS) required; }, ""))
        (new_password(view, "password"))
        small { (words.new_user_hint) }
    };
    let add = Dialog::new("add", html! { (words.new_user) }, "POST v1/auth/users", fields, words.create);
    let fields = html! { (user_name("")) (new_password(view, "newPassword")) p { (words.tokens_end) } };
    let title = html! { (words.new_password) ": " output name="username" {} };
    let password = Dialog::new("password", title, "PUT v1/auth/users", fields, words.save);
    let fields = html! { (user_name("")) p { (words.delete_user_effect) } (Losses::output()) };
    let title = html! { (words.delete_user) " " output name="username" {} };
    let delete = Dialog::new("delete", title, "DELETE v1/auth/users", fields, words.delete);
    html! { (add.draw(view)) (password.draw(view)) (delete.draw(view)) }
}

fn roles(view: &View) -> Accounts {
    let words = view.words;
    let losses = Losses::of(view);
    let row = |(role, user): &(Arc<str>, Arc<str>)| {
        let values =
            field_values([("role", &**role), ("username", &**user), ("lost", &losses.describe(user, Some(role)))]);
        let is_unconfirmed = api::accounts::is_unconfirmed(&view.app, role, user);
        html! {
            tr id=(element_id(&["role", role, user])) {
                td.long { (role) }
                td.long {
                    (user)
                    @if is_unconfirmed { " " span.mark.bad title=(words.unconfirmed_effect) { (words.unconfirmed) } }
                }
                td.act { @if may_change(view) {
                    @if is_unconfirmed {
                        button.small type="button" data-opens="confirm" data-fills=(values) { (words.confirm_role_more) } " "
                    }
                    @if outsiders::is_from_group(&view.app, role, user) { small { (words.from_group) } }
                    @else if **role == *ADMIN_ROLE && api::accounts::is_permanent_admin(&view.app, user) {
                        small { (words.admin_role_stays) }
                    } @else {
                        button.small type="button" data-opens="unbind" data-fills=(values) { (words.unbind_more) }
                    }
                } }
            }
        }
    };
    let roles = api::accounts::roles(&view.app);
    let (shown, footer) = paginate(view, &roles);
    Accounts {
        heads: vec![words.role, words.user],
        rows: shown.iter().map(row).collect(),
        footer,
        add: words.bind_role,
        dialogs: role_dialogs(view),
    }
}

fn role_dialogs(view: &View) -> Markup {
    let words = view.words;
    let users = api::accounts::users(&view.app);
    let fields = html! {
        (field(words.role, html! { input name="role" list="roles" autocomplete="off" maxlength=(MAX_NAME_CHARS) required; }, words.role_hint))
        (role_suggestions(view))
        (field(words.user, html! { input name="username" list="users" autocomplete="off" required; }, ""))
        (suggestions("users", users.iter().map(|(name, _)| (&**name, ""))))
    };
    let add = Dialog::new("add", html! { (words.bind_role) }, "POST v1/auth/roles", fields, words.bind);
    let fields = html! { (hidden([("role", ""), ("username", "")])) p { (words.unbind_effect) } (Losses::output()) };
    let title = html! { (words.unbind) ": " output name="role" {} ", " output name="username" {} };
    let unbind = Dialog::new("unbind", title, "DELETE v1/auth/roles", fields, words.unbind);
    let fields = html! { (hidden([("role", ""), ("username", "")])) p { (words.unconfirmed_effect) } };
    let title = html! { (words.confirm_role) ": " output name="role" {} ", " output name="username" {} };
    let confirm = Dialog::new("confirm", title, "POST v1/auth/roles", fields, words.confirm_role);
    html! { (add.draw(view)) (unbind.draw(view)) (confirm.draw(view)) }
}

fn permissions(view: &View) -> Accounts {
    let words = view.words;
    let row = |(role, resource, action): &(Arc<str>, Arc<str>, Arc<str>)| {
        html! {
            tr id=(element_id(&["permission", role, resource, action])) {
                td.long { (role) }
                td.long {
                    code { (resource) }
                    @if !patterns::can_match(resource) || is_for_nothing(resource) { " " span.mark.bad title=(words.resource_rule) { (words.matches_nothing) } }
                    @if let Some((id, _)) = resource.split_once(':').filter(|(id, _)| view.labels.shown(id) != *id) {
                        " " span.mark { (view.labels.shown(id)) }
                    }
                }
                td { (action_text(words, action)) }
                td.act { @if may_change(view) {
                    form data-api="DELETE v1/auth/permissions" {
                        (hidden([("role", &**role), ("resource", &**resource), ("action", &**action)]))
                        button.small { (words.delete) }
                    }
                } }
            }
        }
    };
    let permissions = api::accounts::permissions(&view.app);
    let (shown, footer) = paginate(view, &permissions);
    Accounts {
        heads: vec![words.role, words.resource, words.action],
        rows: shown.iter().map(row).collect(),
        footer,
        add: words.new_permission,
        dialogs: permission_dialog(view),
    }
}

fn permission_dialog(view: &View) -> Markup {
    let words = view.words;
    let resource = html! {
        input name="resource" list="resources" autocomplete="off" required pattern=(*patterns::RULE) title=(words.resource_rule);
    };
    let action = html! {
        select name="action" { @for action in ACTIONS { option value=(action) { (action_text(words, action)) } } }
    };
    let fields = html! {
        (field(words.role, html! { input name="role" list="roles" autocomplete="off" required; }, ""))
        (role_suggestions(view))
        (field(words.resource, resource, words.resource_hint))
        (suggestions("resources", resources(view).iter().map(|(pattern, name)| (&**pattern, &**name))))
        (field(words.action, action, ""))
    };
    Dialog::new("add", html! { (words.new_permission) }, "POST v1/auth/permissions", fields, words.add).draw(view)
}

fn action_text<'a>(words: &Words, action: &'a str) -> &'a str {
    match action {
        "r" => words.may_read,
        "w" => words.may_write,
        "rw" => words.may_both,
        other => other,
    }
}

/// Returns the patterns that the dialog offers, with their explanations: four for each namespace, and one for each of
/// the first configurations. The public namespace has an empty name in them, as in the console of Nacos.
fn resources(view: &View) -> Vec<(String, String)> {
    let (words, mut all) = (view.words, Vec::new());
    let scopes = [
        ("*", words.everything_in),
        ("config/*", words.configurations_in),
        ("naming/*", words.services_only_in),
        ("secret/*", words.secrets_in),
    ];
    for (id, name) in view.namespaces() {
        let tenant = if id == DEFAULT_NAMESPACE { "" } else { &id };
        all.extend(scopes.map(|(scope, text)| (format!("{tenant}:*:{scope}"), fill(text, &[&name]))));
    }
    for key in configurations::stored::first_keys(view, MAX_OFFERED) {
        let name = format!("{}/{}/{}", view.labels.shown(key.namespace()), key.group(), key.data_id());
        all.push((format!("{}:{}:config/{}", key.tenant(), key.group(), key.data_id()), name));
    }
    all
}

/// Suggests the roles that users have or groups give, for an input field. The role of the administrators is left out,
/// because it includes every permission and the API can't grant it.
fn role_suggestions(view: &View) -> Markup {
    let mut roles: Vec<Arc<str>> = api::accounts::roles(&view.app).into_iter().map(|(role, _)| role).collect();
    roles.extend(outsiders::roles_of_groups(&view.app));
    roles.retain(|role| **role != *ADMIN_ROLE);
    roles.sort();
    roles.dedup();
    suggestions("roles", roles.iter().map(|role| (&**role, "")))
}

/// Draws a list of values that the browser suggests for an input field, each with an explanation. The field refers to
/// `id` in its attribute `list`.
fn suggestions<'a>(id: &str, values: impl Iterator<Item = (&'a str, &'a str)>) -> Markup {
    html! { datalist id=(id) { @for (value, explanation) in values { option value=(value) { (explanation) } } } }
}

#[cfg(test)]
mod tests;
