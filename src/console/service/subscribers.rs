//! Draws the tab with the subscribers of a service, the clients that the node notifies when the list of instances
//! changes.

use std::sync::Arc;

use maud::{Markup, html};

use crate::console::table::{paginate, table};
use crate::console::view::View;
use crate::console::widgets::number;
use crate::registry::Service;
use crate::wire::push::Subscriber;

pub(super) fn of(view: &View, service: &Service) -> Vec<Subscriber> {
    let key = service.key();
    // The search `push.subscribers` also finds services whose names only contain the given name. For the service
    // `orders`, it also returns the subscribers of `old-orders`. Remove these.
    let mut found = view.app.push.subscribers(&key.namespace, key.group(), key.plain_name());
    found.retain(|one| one.service == *key.name);
    found
}

pub(super) fn draw(view: &View, service: &Arc<Service>) -> Markup {
    let words = view.words;
    let all = of(view, service);
    let (shown, footer) = paginate(view, &all);
    let heads = html! { th { (words.address) } th { (words.client) } th { (words.application) } };
    let rows =
        html! { @for one in shown { tr { td.mono { (one.ip) ":" (one.port) } td { (one.agent) } td { (one.app) } } } };
    html! {
        section.card {
            @if shown.is_empty() { div.empty { h2 { (number(0_u64)) " " (words.subscribers) } p { (words.no_subscribers) } } }
            @else { (table(heads, rows)) footer { (footer) } }
        }
    }
}
