//! Draws the configurations that the search box at the top has found.

use maud::{Markup, html};

use super::{href_of, stored, words};
use crate::api::configurations::search::Query;
use crate::console::view::View;
use crate::console::widgets::{Severity, badge, number};
use crate::console::words::fill;
use crate::model::pattern::Part;

/// At most this many configurations are named.
const MAX_SHOWN: usize = 10;

/// Links to the configurations of all namespaces whose data id contains `sought`, those of the open namespace first.
pub(in crate::console) fn draw(view: &View, sought: &str) -> Markup {
    if sought.is_empty() {
        return html! {};
    }
    let own = words::of(view);
    let query = Query { id_part: Part::new(sought), ..Query::default() };
    let mut found: Vec<_> = stored::anywhere(view, query).into_iter().flatten().map(|(key, _)| key).collect();
    found.sort_by_key(|key| key.namespace() != view.namespace);
    let here = found.partition_point(|key| key.namespace() == view.namespace);
    html! {
        @if !found.is_empty() {
            section.card #found {
                header {
                    h2 { (own.found) } (badge(Severity::Idle, &number(found.len())))
                    @if here > MAX_SHOWN {
                        a.end href=(view.href("configurations", &[("dataId", sought)])) { (fill(own.found_here, &[&number(here)])) }
                    }
                }
                ul.in {
                    @for key in found.iter().take(MAX_SHOWN) {
                        li.long {
                            a href=(href_of("configuration", key, &[])) { (key.data_id()) } " "
                            small { (view.labels.shown(key.namespace())) " / " (key.group()) }
                        }
                    }
                    @if found.len() > MAX_SHOWN { li.soft { (fill(own.more, &[&number(found.len() - MAX_SHOWN)])) } }
                }
            }
        }
    }
}
