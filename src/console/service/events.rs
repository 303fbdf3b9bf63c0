//! Draws the tab with the last events of a service.

use std::sync::Arc;

use maud::{Markup, html};

use crate::console::event_list;
use crate::console::view::View;
use crate::registry::Service;

pub(super) fn draw(view: &View, service: &Arc<Service>) -> Markup {
    let mut events = view.console().events.entries();
    events.retain(|entry| entry.event.service == *service.key());
    html! {
        section.card {
            @if events.is_empty() { div.empty { p { (view.words.no_events) } } } @else { (event_list::draw(view, &event_list::groups(&events))) }
        }
    }
}
