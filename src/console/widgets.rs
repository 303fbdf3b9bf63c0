//! Draws small parts that many pages use, such as icons, buttons and states. It also formats numbers and times so that
//! they are easy to read.

use maud::{Markup, html};

use super::view::View;
use super::words::{Words, fill};
use crate::api::records::summary::ServiceSummary;
use crate::model::rejection::Rejection;
use crate::model::{ServiceKey, is_app_name};
use crate::os::clock::local_time;
use crate::telemetry::progress::{HumanBytes, HumanCount};

// SVG paths of the icons. Every icon is drawn as lines in a square of 16 by 16 units.
pub(super) const FIND: &str = "M7 11.5a4.5 4.5 0 1 0 0-9 4.5 4.5 0 0 0 0 9zM10.4 10.4l3.3 3.3";
pub(super) const SUN: &str = "M8 11a3 3 0 1 0 0-6 3 3 0 0 0 0 6zM8 1.5v1M8 13.5v1M1.5 8h1M13.5 8h1M3.4 3.4l.7.7M11.9 11.9l.7.7M12.6 3.4l-.7.7M4.1 11.9l-.7.7";
pub(super) const OVERVIEW: &str = "M2.5 2.5h4v6h-4zM9.5 2.5h4v3h-4zM9.5 8.5h4v5h-4zM2.5 11.5h4v2h-4z";
pub(super) const SERVICES: &str = "M8 1.8l5.5 3v6.4L8 14.2l-5.5-3V4.8zM2.7 5L8 8l5.3-3M8 8v6";
pub(super) const ACCESS: &str = "M6 7.5a2.5 2.5 0 1 0 0-5 2.5 2.5 0 0 0 0 5zM1.5 13.5c0-2.5 1.8-4 4.5-4s4.5 1.5 4.5 4M10.5 3a2.3 2.3 0 0 1 0 4.3M12 9.8c1.6.5 2.5 1.8 2.5 3.7";
pub(super) const CLIENTS: &str = "M6 1.8V5M10 1.8V5M3.8 5h8.4v2.5a4.2 4.2 0 0 1-8.4 0zM8 11.7v2.8";
pub(super) const CLUSTER: &str = "M8 5.2a1.7 1.7 0 1 0 0-3.4 1.7 1.7 0 0 0 0 3.4zM3.7 13.7a1.7 1.7 0 1 0 0-3.4 1.7 1.7 0 0 0 0 3.4zM12.3 13.7a1.7 1.7 0 1 0 0-3.4 1.7 1.7 0 0 0 0 3.4zM7.2 5l-2.7 5.4M8.8 5l2.7 5.4M5.4 12h5.2";
pub(super) const CONFIGURATIONS: &str = "M3.5 1.8h6l3 3v9.4h-9zM9.3 2v3h3M5.8 8.2h4.4M5.8 11h4.4";
pub(super) const JOURNAL: &str = "M8 14a6 6 0 1 0 0-12 6 6 0 0 0 0 12zM8 4.7V8l2.3 1.6";
pub(super) const NAMESPACES: &str = "M8 2l6 3-6 3-6-3zM2 8l6 3 6-3M2 11l6 3 6-3";
pub(super) const SWITCHES: &str = "M2 4.5h7M12 4.5h2M2 11.5h2M7 11.5h7M10.5 6a1.5 1.5 0 1 0 0-3 1.5 1.5 0 0 0 0 3zM5.5 13a1.5 1.5 0 1 0 0-3 1.5 1.5 0 0 0 0 3z";

pub(super) const PLUS: &str = "M8 3v10M3 8h10";
pub(super) const RESTART: &str = "M13.5 8a5.5 5.5 0 1 1-1.7-4M13.5 1.8V4.6h-2.8";

/// Creates the id of an HTML element from `parts`, which may contain any text. The parts are encoded, so that two
/// different lists of parts never result in the same id.
pub(super) fn element_id(parts: &[&str]) -> String {
    let encoded = parts.iter().map(|part| form_urlencoded::byte_serialize(part.as_bytes()).collect::<String>());
    encoded.collect::<Vec<_>>().join("/")
}

/// Draws an icon. Screen readers skip it, because the text beside it has the same meaning.
pub(super) fn icon(path: &str) -> Markup {
    html! { svg.icon viewBox="0 0 16 16" aria-hidden="true" { path d=(path) {} } }
}

/// Draws a button that copies `text` to the clipboard.
pub(super) fn copy_button(words: &Words, text: &str) -> Markup {
    html! { button.small type="button" data-copies=(text) data-said=(words.copied) { (words.copy) } }
}

/// Draws a text with a button that copies it.
pub(super) fn copyable(words: &Words, text: &str) -> Markup {
    html! { div.copyable { pre tabindex="0" { (text) } (copy_button(words, text)) } }
}

/// Returns the name of an application, or a dash for the placeholders that libraries and the API use.
pub(super) fn application<'a>(words: &Words, name: &'a str) -> &'a str {
    if is_app_name(name) { name } else { words.unknown }
}

/// Says why the client of an instance was rejected.
pub(super) fn rejected(words: &Words, reason: Rejection) -> &'static str {
    match reason {
        Rejection::Login => words.lacks_login,
        Rejection::Permission => words.lacks_permission,
    }
}

/// How serious a state is. Each severity has a colour and a shape of its own.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum Severity {
    Good,
    Warn,
    Bad,
    /// The state is neither good nor bad. For example, somebody has taken the instance offline.
    Idle,
}

impl Severity {
    pub(super) fn class(self) -> &'static str {
        match self {
            Severity::Good => "good",
            Severity::Warn => "warn",
            Severity::Bad => "bad",
            Severity::Idle => "idle",
        }
    }
}

/// Draws a state as a coloured shape with a word beside it.
pub(super) fn status(severity: Severity, text: &str) -> Markup {
    html! { span.status.(severity.class()) { (text) } }
}

/// Draws a short text in a coloured box, for example beside the name of a service.
pub(super) fn badge(severity: Severity, text: &str) -> Markup {
    html! { span.mark.(severity.class()) { (text) } }
}

/// Draws the namespace of a service if it is not the namespace that the user has chosen for the page.
pub(super) fn namespace_badge(view: &View, key: &ServiceKey) -> Markup {
    html! { @if *key.namespace != *view.namespace { " " (badge(Severity::Idle, &view.labels.shown(&key.namespace))) } }
}

/// Draws the health of a service: a bar with the shares of healthy, unhealthy and offline instances, and the numbers.
/// Instances that are missing from its minimum, or from its `former_size`, count as unhealthy ones.
pub(super) fn health_bar(words: &Words, service: &ServiceSummary, former_size: usize) -> Markup {
    let (serving, offline) = (service.counts.serving, service.counts.offline());
    let all = service.counts.instances.max(service.service.settings().minimum()).max(former_size);
    let unhealthy = all - serving - offline;
    // The braces `{}` give the `rect` element an end tag. Without one, the browser would put the next element inside it
    // and not draw that element.
    let bar = |class: &str, from: usize, width: usize| html! { @if width > 0 { rect.(class) x=(from) width=(width) height="1" {} } };
    html! {
        span.share {
            @if all > 0 {
                svg viewBox={ "0 0 " (all) " 1" } preserveAspectRatio="none" role="img"
                    aria-label=(fill(words.share, &[&serving, &all])) {
                    (bar("good", 0, serving)) (bar("bad", serving, unhealthy)) (bar("idle", serving + unhealthy, offline))
                }
            }
            span {
                (serving) " / " (all)
                @if offline > 0 { " " small { (fill(words.offline_count, &[&offline])) } }
            }
        }
    }
}

/// Formats a number with commas between the thousands.
pub(super) fn number(number: impl TryInto<u64>) -> String {
    HumanCount(number.try_into().unwrap_or(u64::MAX)).to_string()
}

/// Formats a number with two decimals if it is below 1, with one decimal if it is below 10, and otherwise without
/// decimals.
pub(super) fn decimal(value: f64) -> String {
    match value {
        0.0 => "0".to_owned(),
        ..1.0 => format!("{value:.2}"),
        ..10.0 => format!("{value:.1}"),
        _ => number(value.round() as u64),
    }
}

pub(super) fn size(bytes: u64) -> String {
    HumanBytes(bytes).to_string()
}

/// The format for a [`time`] that may be long ago.
pub(super) const DATE_AND_TIME: &str = "%Y-%m-%d %H:%M:%S";

/// Draws a Unix time in ms in the given `format`. The full date appears when the mouse is over the text. The script
/// `console.js` converts both from the time zone of the node to that of the browser.
pub(super) fn time(at_ms: u64, format: &str) -> Markup {
    let at = local_time(at_ms);
    html! {
        time datetime=(at.strftime("%Y-%m-%dT%H:%M:%S%.3f%:z")) data-format=(format) title=(at.strftime(DATE_AND_TIME)) { (at.strftime(format)) }
    }
}

/// Formats a duration in a single unit, such as `34 s` or `3 min`.
pub(super) fn duration(words: &Words, ms: u64) -> String {
    let (number, unit) = match ms {
        0..10_000 => return format!("{}.{} {}", ms / 1_000, ms % 1_000 / 100, words.seconds),
        10_000..120_000 => (ms / 1_000, words.seconds),
        120_000..7_200_000 => (ms / 60_000, words.minutes),
        7_200_000..172_800_000 => (ms / 3_600_000, words.hours),
        _ => (ms / 86_400_000, words.days),
    };
    format!("{number} {unit}")
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::console::words::ENGLISH;

    #[test]
    fn different_parts_give_different_ids() {
        assert_eq!(element_id(&["role", "dev", "ops-anna"]), "role/dev/ops-anna");
        assert_ne!(element_id(&["a/b", "c"]), element_id(&["a", "b/c"]));
    }

    #[test]
    fn small_values_have_decimals() {
        assert_eq!([0.0, 0.314, 2.04, 14.4, 2_479.0].map(decimal), ["0", "0.31", "2.0", "14", "2,479"]);
    }

    #[test]
    fn durations_have_their_largest_unit() {
        let times = [400, 9_999, 34_000, 180_000, 3 * 3_600_000, 5 * 86_400_000];
        assert_eq!(times.map(|ms| duration(&ENGLISH, ms)), ["0.4 s", "9.9 s", "34 s", "3 min", "3 h", "5 d"]);
    }
}
