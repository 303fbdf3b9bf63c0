//! Draws the page that lists the namespaces.
//!
//! Clients know a namespace by its id. For people, an administrator can add a label, which consists of a name and a
//! description. The registry doesn't need the label, so clients may also use ids without one. The list shows those
//! namespaces too.

use std::collections::HashMap;

use maud::{Markup, html};

use super::Content;
use super::form::{Dialog, field, field_values, hidden};
use super::table::{actions_head, table};
use super::view::{View, in_namespace};
use super::widgets::{PLUS, Severity, badge, icon, number};
use super::words::{Words, fill};
use crate::api::namespaces::is_id;
use crate::auth::access::ADMIN;
use crate::model::DEFAULT_NAMESPACE;

/// The beginning of an API address that checks whether a namespace id is taken. The script `console.js` adds the id at
/// the end. The API answers `true` if a namespace with this id already has a name.
const IS_TAKEN: &str = "v1/console/namespaces?checkNamespaceIdExist=true&customNamespaceId=";

struct Row {
    id: String,
    /// The name and the description that the console shows. They are missing if clients use the namespace, but nobody
    /// has given it a name.
    label: Option<(String, String)>,
    /// The numbers of services, instances and configurations as texts. All are a dash if the user may not read the
    /// namespace.
    services: String,
    instances: String,
    configurations: String,
}

/// Returns a row for each namespace. The public namespace comes first. The other namespaces that have a name follow in
/// order of creation. Namespaces without a name come last, in order of their ids.
fn rows(view: &View) -> Vec<Row> {
    let populated = view.populated();
    let mut counts: HashMap<&str, (usize, usize)> =
        populated.iter().map(|one| (&**one.name(), (one.count(""), one.counts().instances))).collect();
    let configured = view.sight().with_configurations();
    for id in configured.keys() {
        counts.entry(id).or_default();
    }
    let row = |id: &str, label| {
        let (services, instances) = counts.get(id).copied().unwrap_or_default();
        let text = |count| if view.may_look_into(id) { number(count) } else { view.words.unknown.to_owned() };
        let configurations = text(configured.get(id).copied().unwrap_or_default());
        Row { id: id.to_owned(), label, services: text(services), instances: text(instances), configurations }
    };
    let public = (DEFAULT_NAMESPACE.to_owned(), view.words.public_namespace.to_owned());
    let mut rows = vec![row(DEFAULT_NAMESPACE, Some(public))];
    for (id, label) in view.sight().all() {
        rows.push(row(&id, Some((label.name.clone(), label.description.clone().unwrap_or_default()))));
    }
    let mut unlabelled: Vec<&str> = counts.keys().copied().collect();
    unlabelled.retain(|id| view.may_look_into(id) && rows.iter().all(|row| row.id != *id));
    unlabelled.sort_unstable();
    rows.extend(unlabelled.into_iter().map(|id| row(id, None)));
    rows
}

pub(super) fn draw(view: &View) -> Content {
    let words = view.words;
    let rows = rows(view);
    let heads = html! {
        th { (words.name) } th { (words.id) } th { (words.description) } th.num { (words.services) } th.num { (words.instances) }
        th.num { (words.configuration_count) }
        @if view.may(ADMIN) { (actions_head(words)) }
    };
    let main = html! {
        div.head {
            div { h1 { (words.namespaces) } p { (words.namespaces_hint) } }
            @if view.may(ADMIN) { button.main type="button" data-opens="new" { (icon(PLUS)) (words.new_namespace) } }
        }
        section.card {
            (table(heads, html! { @for row in &rows { (draw_row(view, row)) } }))
            footer { (fill(words.all_rows, &[&number(rows.len())])) }
        }
        @if view.may(ADMIN) { (dialogs(view)) }
    };
    Content::new(words.namespaces, main)
}

fn draw_row(view: &View, row: &Row) -> Markup {
    let words = view.words;
    let (name, description) = row.label.as_ref().map(|(name, text)| (&**name, &**text)).unwrap_or_default();
    html! {
        tr id={ "n-" (row.id) } {
            td.long {
                a href=(in_namespace(&row.id, "services", &[])) { @if name.is_empty() { (row.id) } @else { (name) } }
                @if row.label.is_none() { " " (badge(Severity::Idle, words.unnamed)) }
            }
            td.long.id data-label=(words.id) { code { (row.id) } }
            td.long.soft { (description) }
            td.num data-label=(words.services) { (row.services) }
            td.num data-label=(words.instances) { (row.instances) }
            td.num data-label=(words.configuration_count) { (row.configurations) }
            @if view.may(ADMIN) { td.act { (actions(words, row, name, description)) } }
        }
    }
}

fn actions(words: &Words, row: &Row, name: &str, description: &str) -> Markup {
    let values = field_values([
        ("name", name),
        ("namespace", &*row.id),
        ("namespaceId", &row.id),
        ("customNamespaceId", &row.id),
        ("namespaceShowName", name),
        ("namespaceName", ""),
        ("namespaceDesc", description),
        ("services", &row.services),
        ("instances", &row.instances),
        ("configurations", &row.configurations),
    ]);
    let button = |dialog: &str, text: &str| html! { button.small type="button" data-opens=(dialog) data-fills=(values) { (text) } };
    html! {
        @match &row.label {
            // The API can't rename or delete the default namespace.
            Some(_) if row.id == DEFAULT_NAMESPACE => {},
            Some(_) => { (button("rename", words.rename)) " " (button("delete", words.delete)) },
            // Clients may use any text as the id of a namespace. But the API can't store a name for a namespace whose
            // id is too long or contains special characters. So the row of this namespace has no button "Add a name".
            None if !is_id(&row.id) => {},
            None => (button("name", words.name_it)),
        }
    }
}

fn dialogs(view: &View) -> Markup {
    let words = view.words;
    let name = |field_name: &str| {
        field(words.name, html! { input name=(field_name) maxlength="128" required autocomplete="off"; }, "")
    };
    let description =
        || field(words.description, html! { input name="namespaceDesc" maxlength="256" autocomplete="off"; }, "");
    let title = |text: &str| html! { (text) " " output name="namespace" {} };
    // The script chooses the random id, so that a request which the browser repeats creates no second namespace.
    let id = html! {
        input name="customNamespaceId" data-random maxlength="128" pattern="[A-Za-z0-9_\\-]+" autocomplete="off" spellcheck="false"
            title=(words.id_rule) data-asks=(IS_TAKEN) data-taken=(words.id_taken);
    };
    let new = html! { (name("namespaceName")) (field(words.id, id, words.id_hint)) (description()) };
    let rename = html! { (hidden([("namespace", "")])) (name("namespaceShowName")) (description()) };
    let label = html! { input type="hidden" name="customNamespaceId" data-taken=(words.id_taken); (name("namespaceName")) (description()) };
    let delete = html! {
        (hidden([("namespaceId", "")]))
        p { (words.delete_namespace_effect) }
        dl.facts {
            dt { (words.services) } dd { output name="services" {} }
            dt { (words.instances) } dd { output name="instances" {} }
            dt { (words.configuration_count) } dd { output name="configurations" {} }
        }
    };
    let (create, update, remove) =
        ("POST v1/console/namespaces", "PUT v1/console/namespaces", "DELETE v1/console/namespaces");
    html! {
        (Dialog::new("new", html! { (words.new_namespace) }, create, new, words.create).draw(view))
        (Dialog::new("rename", title(words.rename), update, rename, words.save).draw(view))
        (Dialog::new("name", title(words.name_it), create, label, words.save).draw(view))
        (Dialog::new("delete", title(words.delete), remove, delete, words.delete).draw(view))
    }
}

#[cfg(test)]
mod tests {
    use crate::http::world::{BROWSER, World};

    #[tokio::test]
    async fn only_admins_are_offered_changes() {
        let world = World::with_admin();
        world.add_reader("dev:*:*");
        let browser = world.serve(BROWSER).await;
        for (user, may_change) in [("nacos", true), ("reader", false)] {
            let session = browser.logged_in(user).await;
            for (page, api) in [("namespaces", "v1/console/namespaces\""), ("switches", "PUT v1/ns/operator/")] {
                let heard = session.send(&format!("GET /nacos/{page}")).await;
                assert_eq!(heard.status, 200, "{page}");
                assert_eq!(heard.text().contains(api), may_change, "{user} {page}: {}", heard.text());
            }
        }
    }
}
