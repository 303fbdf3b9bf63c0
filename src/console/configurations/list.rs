//! Draws the page that lists and searches the configurations of a namespace. Its other tabs have modules of their own.

use std::ops::Range;

use maud::{Markup, html};

use super::{author, change_sets, compare, contents, found, href, refusal, stored, transfer, values, words};
use crate::api;
use crate::api::configurations::search::{Found, Hits, Query};
use crate::console::table::{Sorting, actions_head, filters, open_rows, search_field, table};
use crate::console::view::View;
use crate::console::widgets::{DATE_AND_TIME, PLUS, Severity, badge, element_id, icon, number, size, time};
use crate::console::words::fill;
use crate::console::{Content, messages};
use crate::model::configuration::{Configuration, Key, detail};
use crate::model::pattern::Part;

/// The URL parameters that filter the list. The access log hides the value of a parameter named `content`.
const FILTERS: [&str; 5] = ["dataId", "group", detail::APP, detail::TAGS, "content"];

pub(in crate::console) fn draw(view: &View) -> Content {
    match view.params().optional("part", "") {
        compare::PART => compare::draw(view),
        change_sets::PART => change_sets::draw(view),
        values::PART => values::draw(view),
        contents::PART => contents::draw(view),
        _ => list(view),
    }
}

/// Draws the tabs. Their links drop the filters of the open one, which mean nothing to the others.
pub(super) fn tabs(view: &View, open: &str) -> Markup {
    let own = words::of(view);
    let parts = [
        ("", own.list),
        (compare::PART, own.compare),
        (change_sets::PART, own.change_sets),
        (values::PART, own.values),
    ];
    html! {
        nav.tabs aria-label=(view.words.sections) {
            @for (part, title) in parts {
                a href=(view.href("configurations", (!part.is_empty()).then_some(("part", part)).as_slice()))
                    aria-current=[(part == open).then_some("page")] { (title) }
            }
        }
    }
}

fn list(view: &View) -> Content {
    let (words, own, params) = (view.words, words::of(view), view.params());
    let [data_id, group, app, tags, content] = FILTERS.map(|name| params.optional(name, ""));
    let total = match stored::hits(view, Query::default()) {
        Ok(all) => all.len(),
        Err(error) => return refusal(view, &error),
    };
    let found = stored::hits(view, query([data_id, group, app, tags], content));
    let fault = found.as_ref().err().map(|error| messages::explain(view, error.message()));
    let found = found.unwrap_or(Hits::Some(Vec::new()));
    let [of_id, of_group] = [data_id, group].map(Part::new);
    let fits = |key: &Key| of_id.is_in(key.data_id()) && of_group.is_in(key.group());
    let is_by_key = [app, tags, content].iter().all(|filter| filter.is_empty());
    let sorting = Sorting::read(view, "name");
    let (rows, footer) = open_rows(view, found.len());
    let shown = &sorted(found, &sorting, rows);
    let may_create = stored::may_write_in(view, &view.namespace);
    let fields = html! {
        (search_field(view, "dataId", 22, own.data_id_contains))
        (search_field(view, "group", 16, words.group))
        (search_field(view, detail::APP, 14, words.application))
        (search_field(view, detail::TAGS, 14, own.tags))
        (search_field(view, "content", 22, own.text_contains))
        noscript { button { (words.show) } }
    };
    let main = html! {
        div.head {
            div { h1 { (words.configurations) } p.long { (fill(own.count_in, &[&number(total), &view.namespace_name()])) } }
            div.row {
                @if total > 0 { button #exports type="button" data-opens="export-all" { (own.export_all) } }
                @if may_create {
                    button #imports type="button" data-opens="import" { (own.import) }
                    a.button.main #creates href=(view.href("editor", &[])) { (icon(PLUS)) (own.new) }
                }
            }
        }
        (tabs(view, ""))
        (filters(view, &FILTERS, fields))
        @if let Some(fault) = fault { p.note.bad #fault { (fault) } }
        @if shown.is_empty() && group.is_empty() && is_by_key { (found::draw(view, data_id)) }
        @if !content.is_empty() { (contents::offer(view, content)) } @else if !data_id.is_empty() { (contents::offer(view, data_id)) }
        // A search in the texts unpacks all of them, so it isn't repeated every two seconds.
        section.card.configurations #list data-still[!content.is_empty()] {
            @if shown.is_empty() { (nothing_found(view, total == 0)) }
            @else {
                (rows_table(view, &sorting, shown))
                footer.ticked-only #batch-actions {
                    span { (own.ticked) }
                    button.small type="button" data-opens="export" { (own.export) }
                    @if !transfer::targets(view).is_empty() { button.small type="button" data-opens="clone" { (own.clone) } }
                    @if may_create { button.small type="button" data-opens="delete" { (words.delete_more) } }
                }
                footer { (footer) }
            }
        }
        @if is_by_key { (deleted(view, &stored::deleted(view, fits))) }
        (transfer::list_dialogs(view, may_create))
    };
    Content::new(words.configurations, main)
}

fn split_tags(text: &str) -> impl Iterator<Item = &str> {
    text.split(',').map(str::trim).filter(|tag| !tag.is_empty())
}

/// Returns the query for what the user has typed into the filters.
fn query(names: [&str; 4], content: &str) -> Query {
    let [data_id, group, app, tags] = names;
    let [id_part, of_group, of_app] = [data_id, group, app].map(Part::new);
    let of_tags: Vec<_> = split_tags(tags).map(Part::new).collect();
    let test = move |key: &Key, stored: &crate::model::configuration::Content| {
        let detail = |name| stored.detail(name).unwrap_or_default();
        // As in Nacos, one of several tags is enough.
        let has_tag = || split_tags(detail(detail::TAGS)).any(|tag| of_tags.iter().any(|part| part.is_in(tag)));
        of_group.is_in(key.group())
            && (of_app.matches_all() || of_app.is_in(detail(detail::APP)))
            && (of_tags.is_empty() || has_tag())
    };
    let mut query = Query { id_part, text_part: Part::new(content), ..Query::default() };
    if [group, app, tags].iter().any(|name| !name.is_empty()) {
        query.test = Some(Box::new(test));
    }
    query
}

/// Returns the `rows` in the order of the chosen column. Rows with equal values stay in the order of their keys.
fn sorted(found: Hits<'_>, sorting: &Sorting, rows: Range<usize>) -> Vec<Found> {
    let total = found.len();
    let rows =
        if sorting.is_descending { total.saturating_sub(rows.end)..total.saturating_sub(rows.start) } else { rows };
    let by = |found: Hits<'_>, value: fn(&Configuration) -> u64| {
        let mut all = found.page(0..usize::MAX);
        all.sort_by_cached_key(|(_, one)| value(one));
        Hits::Some(all)
    };
    let mut shown = match &*sorting.column {
        "group" => found.page(rows),
        "size" => by(found, |one| one.content.text.size() as u64).page(rows),
        "published" => by(found, |one| one.modified.time_us).page(rows),
        _ => found.page_by_name(rows),
    };
    if sorting.is_descending {
        shown.reverse();
    }
    shown
}

fn rows_table(view: &View, sorting: &Sorting, rows: &[Found]) -> Markup {
    let (words, own) = (view.words, words::of(view));
    let head = |column, text, class| sorting.head(view, column, text, class);
    let heads = html! {
        th.tick { input type="checkbox" data-switches="all" aria-label=(words.select_all); }
        (head("name", own.data_id, "")) (head("group", words.group, "")) th { (own.kind) } th { (words.application) }
        (head("size", own.size, "num")) (head("published", own.published, "")) (actions_head(words))
    };
    table(heads, html! { @for (key, configuration) in rows { (row(view, key, configuration)) } })
}

fn row(view: &View, key: &Key, Configuration { content, modified, .. }: &Configuration) -> Markup {
    let own = words::of(view);
    html! {
        tr id=(element_id(&["configuration", key.as_str()])) {
            td.tick {
                input type="checkbox" name="each" value=(key.id()) data-name=(key.data_id())
                    aria-label=(fill(own.select, &[&key.data_id()]));
            }
            td.long.name {
                a href=(href(view, "configuration", key, &[])) { (key.data_id()) }
                @for name in api::configurations::variants::names(&view.app, key) { " " (badge(Severity::Warn, &name)) }
                @for tag in split_tags(content.detail(detail::TAGS).unwrap_or_default()) { " " (badge(Severity::Idle, tag)) }
                @if let Some(description) = content.detail(detail::DESCRIPTION) { small { (description) } }
            }
            td.group { small { (key.group()) } }
            td { (badge(Severity::Idle, content.kind.name())) }
            td data-label=(view.words.application) { (content.detail(detail::APP).unwrap_or(view.words.unknown)) }
            td.num { (size(content.text.size() as u64)) }
            td.when.soft { (time(modified.time_ms(), DATE_AND_TIME)) " " small title=(own.published_by) { (author(modified)) } }
            td.act {
                @if stored::may_write(view, key) { a.button.small href=(href(view, "editor", key, &[])) { (view.words.edit) } " " }
                a.button.small href=(href(view, "configuration", key, &[("part", "history")])) { (own.history) }
            }
        }
    }
}

fn nothing_found(view: &View, is_empty: bool) -> Markup {
    let (words, own) = (view.words, words::of(view));
    html! {
        div.empty {
            h2 { (words.nothing_found) }
            p { @if is_empty { (own.none_yet) } @else { (own.no_match) } }
            @if !is_empty { p { a href=(view.href("configurations", &[])) { (own.show_all) } } }
        }
    }
}

/// Links to the configurations that were deleted last, because nothing else leads to their history.
fn deleted(view: &View, keys: &[Key]) -> Markup {
    html! {
        @if !keys.is_empty() {
            p.soft.long #deleted {
                (words::of(view).recently_deleted)
                @for (at, key) in keys.iter().enumerate() {
                    @if at > 0 { "," } " "
                    a href=(href(view, "configuration", key, &[("part", "history")])) title=(key.group()) { (key.data_id()) }
                }
            }
        }
    }
}
