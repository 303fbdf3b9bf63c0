//! Draws the configurations of all namespaces whose text contains what the user has searched for.

use maud::{Markup, html};

use super::{author, breadcrumbs, href_of, refusal, stored, words};
use crate::api::configurations::search::Found;
use crate::api::configurations::search::Query;
use crate::console::Content;
use crate::console::table::{filters, paginate, search_field, table};
use crate::console::view::View;
use crate::console::widgets::{DATE_AND_TIME, element_id, number, time};
use crate::console::words::fill;
use crate::model::pattern::Part;

/// The name of this part in the address of the page.
pub(super) const PART: &str = "contents";

/// Draws the link to this search. A search unpacks all texts, so other pages only offer it.
pub(in crate::console) fn offer(view: &View, sought: &str) -> Markup {
    let href = view.href("configurations", &[("part", PART), ("content", sought)]);
    html! { p.long #search-contents { a href=(href) { (fill(words::of(view).search_contents, &[&sought])) } } }
}

pub(super) fn draw(view: &View) -> Content {
    let own = words::of(view);
    let params = view.params();
    let sought = params.given("content");
    let found = match sought
        .map(|sought| stored::anywhere(view, Query { text_part: Part::new(sought), ..Query::default() }))
        .transpose()
    {
        Ok(found) => found.unwrap_or_default(),
        Err(error) => return refusal(view, &error),
    };
    let (shown, footer) = paginate(view, &found);
    let heads =
        html! { th { (own.data_id) } th { (view.words.namespace) } th { (view.words.group) } th { (own.published) } };
    let main = html! {
        div.head { div {
            (breadcrumbs(view, None)) h1 { (own.contents) }
            @if sought.is_some() { p { (fill(own.contents_found, &[&number(found.len())])) } }
        } }
        (filters(view, &["content"], search_field(view, "content", 40, own.text_contains)))
        section.card #contents data-still {
            @if shown.is_empty() { div.empty { h2 { (view.words.nothing_found) } p { (own.contents_hint) } } }
            @else { (table(heads, html! { @for one in shown { (row(view, one)) } })) footer { (footer) } }
        }
    };
    Content::new(own.contents, main)
}

fn row(view: &View, (key, one): &Found) -> Markup {
    html! {
        tr id=(element_id(&["configuration", key.as_str()])) {
            td.long.name { a href=(href_of("configuration", key, &[])) { (key.data_id()) } }
            td.long { (view.labels.shown(key.namespace())) }
            td.long { small { (key.group()) } }
            td.when.soft { (time(one.modified.time_ms(), DATE_AND_TIME)) " " small { (author(&one.modified)) } }
        }
    }
}
