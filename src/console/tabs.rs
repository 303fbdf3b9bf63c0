//! Draws the tabs that divide a page into parts. The URL parameter `part` says which tab is open.

use maud::{Markup, html};

use super::view::View;
use super::widgets::{Severity, badge, number};

/// A tab of a page. `D` is the function that draws its content.
pub(super) struct Tab<D> {
    /// The tab is open if the URL parameter `part` has this value. The first tab has an empty name, and is open if the
    /// parameter is missing.
    pub(super) name: &'static str,
    pub(super) title: &'static str,
    /// The number of rows that the tab contains. It is shown beside the title.
    pub(super) count: Option<usize>,
    pub(super) draw: D,
}

/// Returns two values: the function that draws the content of the open tab, and the HTML with the links to all tabs.
pub(super) fn tabs<D: Copy>(view: &View, first: &Tab<D>, others: &[Tab<D>]) -> (D, Markup) {
    let params = view.params();
    // Bookmarks may have the former name of the timeline.
    let part = params.given("part").map(|part| if part == "events" { "timeline" } else { part }).unwrap_or_default();
    let open = others.iter().find(|tab| tab.name == part).unwrap_or(first);
    let links = html! {
        nav.tabs aria-label=(view.words.sections) {
            @for tab in [first].into_iter().chain(others) {
                a href=(view.here(&[("part", tab.name), ("page", "")])) aria-current=[(tab.name == open.name).then_some("page")] {
                    (tab.title) @if let Some(count) = tab.count { " " (badge(Severity::Idle, &number(count))) }
                }
            }
        }
    };
    (open.draw, links)
}
