//! Draws tables with many rows, which the user can filter, sort and read page by page.
//!
//! Everything that a user chooses is a parameter in the address of the page. A table therefore looks the same after a
//! reload, and a colleague who opens the address sees the same rows.

use std::ops::Range;

use maud::{Markup, html};

use super::form::hidden;
use super::view::View;
use super::widgets::number;
use super::words::{Words, fill};

/// The page sizes that the user can choose from, in rows. The first one is the default.
const SIZES: [usize; 3] = [50, 100, 200];

/// Returns the rows that belong to the open page of the table. It also returns the footer, whose links lead to the
/// other rows.
pub(super) fn paginate<'r, T>(view: &View, rows: &'r [T]) -> (&'r [T], Markup) {
    paginate_first(view, rows, rows.len())
}

/// Like [`paginate`], for a table of `total` rows of which only the [first ones](needed_rows) are at hand.
pub(super) fn paginate_first<'r, T>(view: &View, rows: &'r [T], total: usize) -> (&'r [T], Markup) {
    let (shown, footer) = open_rows(view, total);
    (rows.get(shown.start..shown.end.min(rows.len())).unwrap_or_default(), footer)
}

/// Returns the indexes of the rows on the open page of a table of `total` rows, and its footer.
pub(super) fn open_rows(view: &View, total: usize) -> (Range<usize>, Markup) {
    let paging = Paging::read(view);
    (paging.range(total), paging.footer(view, total))
}

/// Returns the number of rows up to the end of the open page.
pub(super) fn needed_rows(view: &View) -> usize {
    let Paging { page, size } = Paging::read(view);
    page.saturating_mul(size)
}

/// The parameters `page` and `size` of a table.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
struct Paging {
    /// The number of the page, starting at 1.
    page: usize,
    /// Rows per page, one of [`SIZES`].
    size: usize,
}

impl Paging {
    fn read(view: &View) -> Self {
        let params = view.params();
        let given = |name| params.given(name).and_then(|text| text.parse().ok());
        let size = given("size").filter(|size| SIZES.contains(size)).unwrap_or(SIZES[0]);
        Self { page: given("page").unwrap_or(1).max(1), size }
    }

    fn last_page(self, rows: usize) -> usize {
        rows.div_ceil(self.size).max(1)
    }

    /// Returns the indexes of the rows to show. When the table has become shorter and the page no longer exists, the
    /// last page is shown instead.
    fn range(self, rows: usize) -> Range<usize> {
        let start = (self.page.min(self.last_page(rows)) - 1) * self.size;
        start..(start + self.size).min(rows)
    }

    fn footer(self, view: &View, rows: usize) -> Markup {
        let (words, shown, last) = (view.words, self.range(rows), self.last_page(rows));
        if rows <= SIZES[0] {
            return html! { span { (fill(words.all_rows, &[&number(rows)])) } };
        }
        let page = self.page.min(last);
        let near = (page.saturating_sub(2).max(1)..=(page + 2).min(last)).filter(|near| *near != 1 && *near != last);
        let link = |to: usize, text: &str, name: &str| {
            let current = (to == page && name.is_empty()).then_some("page");
            let name = (!name.is_empty()).then_some(name);
            html! { a.button href=(view.here(&[("page", &to.to_string())])) aria-current=[current] aria-label=[name] { (text) } " " }
        };
        let sizes = SIZES.map(|size| (size.to_string(), html! { (size) }));
        html! {
            span { (fill(words.rows_of, &[&number(shown.start + 1), &number(shown.end), &number(rows)])) }
            (choice(view, words.rows_per_page, "size", &self.size.to_string(), sizes))
            nav.end aria-label=(words.list_pages) {
                @if page > 1 { (link(page - 1, "‹", words.previous)) }
                (link(1, "1", ""))
                @if page > 4 { span { "…" } " " }
                @for near in near { (link(near, &near.to_string(), "")) }
                @if page + 3 < last { span { "…" } " " }
                @if last > 1 { (link(last, &last.to_string(), "")) }
                @if page < last { (link(page + 1, "›", words.next)) }
            }
        }
    }
}

/// Draws a group of links from which the user chooses the value of a URL parameter. `name` is the name of this
/// parameter, and `current` is its value now. `options` contains the value and the text of each link.
pub(super) fn choice(
    view: &View,
    label: &str,
    name: &str,
    current: &str,
    options: impl IntoIterator<Item = (impl AsRef<str>, Markup)>,
) -> Markup {
    html! {
        div.pick role="group" aria-label=(label) {
            @for (value, text) in options {
                a href=(view.here(&[(name, value.as_ref()), ("page", "")])) aria-current=[(value.as_ref() == current).then_some("true")] { (text) }
            }
        }
    }
}

/// Draws a form whose `fields` filter a table. The script `console.js` writes their values into the URL of the page
/// while the user types. `names` lists the names of these fields. All other URL parameters stay as they are.
pub(super) fn filters(view: &View, names: &[&str], fields: Markup) -> Markup {
    let params = view.params();
    let kept = params.iter().filter(|(name, _)| *name != "page" && !names.contains(name));
    html! {
        form #filters .row role="search" aria-label=(view.words.filter) { (hidden(kept)) (fields) }
    }
}

/// Draws the text field of a [filter form](filters) in which the user enters a part of a name or an address.
pub(super) fn search_field(view: &View, name: &str, size: usize, label: &str) -> Markup {
    let params = view.params();
    html! {
        input type="search" name=(name) size=(size) value=(params.given(name).unwrap_or_default()) aria-label=(label)
            placeholder=(label) title=(view.words.pattern_hint);
    }
}

/// Draws a table. On a phone, each row becomes a few lines, and the heads are gone. So a cell that doesn't explain itself
/// needs the attribute `data-label`.
pub(super) fn table(heads: Markup, rows: Markup) -> Markup {
    html! { div.wide { table { thead { tr { (heads) } } tbody { (rows) } } } }
}

/// Draws the head of the column that contains the buttons of each row. The text is invisible, but screen readers read
/// it out.
pub(super) fn actions_head(words: &Words) -> Markup {
    html! { th { span.unseen { (words.actions) } } }
}

/// The column by which a table is sorted, and the direction.
pub(super) struct Sorting {
    pub(super) column: String,
    pub(super) is_descending: bool,
}

impl Sorting {
    /// Reads the parameter `sort`: the name of a column, with a minus in front of it for descending order.
    pub(super) fn read(view: &View, default: &str) -> Self {
        let params = view.params();
        let sort = params.optional("sort", default);
        let column = sort.trim_start_matches('-');
        Self { column: column.to_owned(), is_descending: column != sort }
    }

    /// Draws the head of a column as a link that sorts the table by this column. On the column by which the table is
    /// sorted already, the link reverses the order.
    pub(super) fn head(&self, view: &View, column: &str, text: &str, class: &str) -> Markup {
        let is_current = self.column == column;
        let order = if self.is_descending { "descending" } else { "ascending" };
        let next = if is_current && !self.is_descending { format!("-{column}") } else { column.to_owned() };
        html! {
            th class=(class) aria-sort=[is_current.then_some(order)] {
                a href=(view.here(&[("sort", &next), ("page", "")])) { (text) }
            }
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_page_beyond_the_last_one_is_the_last_one() {
        let range = |page, rows| Paging { page, size: 50 }.range(rows);
        assert_eq!((range(1, 120), range(3, 120), range(9, 120)), (0..50, 100..120, 100..120));
        assert_eq!((range(1, 0), range(7, 50)), (0..0, 0..50));
    }
}
