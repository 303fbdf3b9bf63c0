//! Draws the health check of a persistent instance, and says why it fails.

use maud::{Markup, html};

use crate::api::instances::lists::Slot;
use crate::api::services::Service;
use crate::console::service::instances::last_beat_or_check;
use crate::console::view::View;
use crate::console::widgets::{DATE_AND_TIME, time};
use crate::console::words::{Words, fill};
use crate::model::HealthChecker;
use crate::model::check::Reason;

pub(super) fn draw(view: &View, service: &Service, slot: &Slot) -> Markup {
    let words = view.words;
    let settings = service.cluster(slot.cluster()).and_then(|cluster| cluster.settings);
    let is_checked = settings.is_none_or(|settings| settings.checker != HealthChecker::None);
    let failed = view.survey.failed_check.as_ref().filter(|_| is_checked);
    html! {
        section.card #check {
            header {
                h2 { (words.checker) }
                span.end { a href=(view.service_href(service.key(), "settings")) { (words.settings) } }
            }
            div.in {
                @if let Some((_, check)) = failed { p.note.bad.long { (explain(words, check.reason)) } }
                @else if is_checked { p { (words.no_failed_check) } }
                dl.facts.long {
                    dt { (words.instance_kind) } dd { (last_beat_or_check(view, service, slot).unwrap_or_default()) }
                    @if let Some((member, check)) = failed {
                        dt { (words.last_check) } dd { (time(check.at_ms, DATE_AND_TIME)) }
                        dt { (words.checked_by) } dd { code { (member) } }
                    }
                }
            }
        }
    }
}

fn explain(words: &Words, reason: Reason) -> String {
    match reason {
        Reason::Refused => words.check_refused.into(),
        Reason::Timeout => words.check_timeout.into(),
        Reason::Broken => words.check_broken.into(),
        Reason::BadAddress => words.check_bad_address.into(),
        Reason::BadPath => words.check_bad_path.into(),
        Reason::HttpStatus(status) => fill(words.check_http_status, &[&status]),
        Reason::MysqlError(code) => fill(words.check_mysql_error, &[&code]),
        Reason::MysqlReadOnly => words.check_read_only.into(),
        Reason::NoResources => words.check_no_resources.into(),
        Reason::NotBound => words.check_not_bound.into(),
        Reason::NotAllowed => words.check_not_allowed.into(),
    }
}
