//! Draws the page on which operators change the switches and the log levels. Those whose value differs from the default
//! come first.

use maud::{Markup, html};
use serde_json::{Map, Value};

use super::Content;
use super::form::{Dialog, field, field_values, hidden};
use super::table::{actions_head, table};
use super::view::View;
use super::words::Text;
use crate::auth::access::{ADMIN, WRITE_SWITCHES};
use crate::model::settings;
use crate::telemetry::levels::{self, Logger};
use crate::wire::switches as api;

const LEVELS: [&str; 6] = ["OFF", "ERROR", "WARN", "INFO", "DEBUG", "TRACE"];

/// A switch that has an effect in nacre.
struct Switch {
    /// The name of the switch in the answer of `GET v1/ns/operator/switches`.
    name: &'static str,
    /// The name by which `PUT v1/ns/operator/switches` changes this setting. An empty name means that the API can only
    /// change this setting together with all others. The console then shows no edit button for the setting.
    entry: &'static str,
    /// A text in front of the value in a `PUT` request, such as `java:`. It is empty for most switches.
    prefix: &'static str,
    meaning: Text,
}

const fn switch(name: &'static str, entry: &'static str, meaning: Text) -> Switch {
    Switch { name, entry, prefix: "", meaning }
}

/// Describes a setting that contains a version of a client library. The node sends notifications about changed services
/// only to clients with this version or a later one.
const fn version(name: &'static str, prefix: &'static str) -> Switch {
    Switch { name, entry: "pushVersion", prefix, meaning: |words| words.switch_push_version }
}

/// The switches that have an effect in nacre. The API has further switches without any effect. They exist because tools
/// for Nacos expect them.
const SWITCHES: &[Switch] = &[
    switch("healthCheckEnabled", "check", |words| words.switch_health_check),
    switch("pushEnabled", "pushEnabled", |words| words.switch_push),
    switch("overriddenServerStatus", "overriddenServerStatus", |words| words.switch_status),
    switch("distroEnabled", "distro", |words| words.switch_distro),
    switch("defaultInstanceEphemeral", "defaultInstanceEphemeral", |words| words.switch_ephemeral),
    switch("clientBeatInterval", "clientBeatInterval", |words| words.switch_beat_interval),
    switch("lightBeatEnabled", "lightBeatEnabled", |words| words.switch_light_beat),
    switch("defaultPushCacheMillis", "pushCacheMillis", |words| words.switch_push_cache),
    switch("defaultCacheMillis", "defaultCacheMillis", |words| words.switch_cache),
    switch("limitedUrlMap", "limitedUrlMap", |words| words.switch_limited_urls),
    switch("checkTimes", "healthCheckTimes", |words| words.switch_check_times),
    switch("tcpHealthParams", "", |words| words.switch_check_pause),
    switch("httpHealthParams", "", |words| words.switch_check_pause),
    switch("mysqlHealthParams", "", |words| words.switch_check_pause),
    switch("healthCheckWhiteList", "", |words| words.switch_white_list),
    version("pushJavaVersion", "java:"),
    version("pushGoVersion", "go:"),
    version("pushPythonVersion", "python:"),
    version("pushCVersion", "c:"),
    switch("pushCSharpVersion", "", |words| words.switch_push_version),
];

/// The answer of `GET v1/ns/operator/switches` is a JSON object with all settings. These two members of the object are
/// not settings, but its own name and checksum.
const NOT_SWITCHES: [&str; 2] = ["name", "checksum"];

/// Returns the names and values of all settings as `GET v1/ns/operator/switches` returns them.
fn values(switches: &settings::Switches) -> Map<String, Value> {
    let json = api::json(switches);
    serde_json::from_slice(&json).unwrap_or_default()
}

pub(super) fn draw(view: &View) -> Content {
    let words = view.words;
    let now = values(&view.app.switches());
    let defaults = values(&settings::Switches::default());
    let is_changed = |name: &str| now.get(name) != defaults.get(name);
    let shown_value = |of: &Map<String, Value>, name: &str| match text(of.get(name).unwrap_or(&Value::Null)) {
        value if value.is_empty() => words.unknown.to_owned(),
        // The blanks allow the browser to break a long list into several lines.
        value => value.replace(',', ", "),
    };
    let mut shown: Vec<&Switch> = SWITCHES.iter().collect();
    shown.sort_by_key(|one| !is_changed(one.name));
    let has_effect = |name: &str| SWITCHES.iter().any(|one| one.name == name);
    let idle = now.keys().filter(|name| !has_effect(name) && !NOT_SWITCHES.contains(&name.as_str()));
    let heads = html! { th { (words.name) } th { (words.meaning) } th { (words.value) } th { (words.default_value) } (actions_head(words)) };
    let rows = html! {
        @for one in &shown {
            tr id={ "w-" (one.name) } {
                td { code { (one.name) } @if is_changed(one.name) { " " span.mark.blue { (words.changed_mark) } } }
                td { ((one.meaning)(words)) }
                td data-label=(words.value) { code { (shown_value(&now, one.name)) } }
                td.soft data-label=(words.default_value) { code { (shown_value(&defaults, one.name)) } }
                @if view.may(WRITE_SWITCHES) { td.act { @if !one.entry.is_empty() { (edit_button(view, one, now.get(one.name))) } } }
            }
        }
    };
    let idle_heads = html! { th { (words.name) } th { (words.value) } th { (words.default_value) } };
    let idle_rows = html! {
        @for name in idle { tr { td { code { (name) } } td data-label=(words.value) { code { (shown_value(&now, name)) } } td.soft data-label=(words.default_value) { code { (shown_value(&defaults, name)) } } } }
    };
    let main = html! {
        div.head {
            div { h1 { (words.switches) } p { (words.switches_hint) } }
            @if view.may(WRITE_SWITCHES) && shown.iter().any(|one| is_changed(one.name)) { (reset(view)) }
        }
        section.card { (table(heads, rows)) }
        details.card #idle {
            summary { (words.switches_idle) }
            p.in { (words.switches_idle_hint) }
            (table(idle_heads, idle_rows))
        }
        (log_levels(view))
    };
    Content::new(words.switches, main)
}

/// Formats the value of a setting in the notation of `PUT v1/ns/operator/switches`. For example, a list is written as
/// `a,b` and a map as `a:1,b:2`.
fn text(value: &Value) -> String {
    match value {
        Value::Null => String::new(),
        Value::String(text) => text.clone(),
        Value::Array(all) => all.iter().map(text).collect::<Vec<_>>().join(","),
        Value::Object(pairs) => {
            pairs.iter().map(|(name, value)| format!("{name}:{}", text(value))).collect::<Vec<_>>().join(",")
        }
        Value::Bool(_) | Value::Number(_) => value.to_string(),
    }
}

/// Draws the button "Edit" of a setting, and the dialog in which the user changes the setting's value.
fn edit_button(view: &View, switch: &Switch, value: Option<&Value>) -> Markup {
    let words = view.words;
    // The switch `overriddenServerStatus` may be empty. Clients then see the real state of the node. Other switches
    // always need a value.
    let may_be_empty = switch.entry == "overriddenServerStatus";
    let control = match value {
        Some(Value::Bool(is_on)) => html! {
            select name="value" { @for choice in [true, false] { option value=(choice) selected[choice == *is_on] { (choice) } } }
        },
        other => html! {
            input name="value" value={ (switch.prefix) (other.map(text).unwrap_or_default()) } required[!may_be_empty] autocomplete="off" spellcheck="false";
        },
    };
    let fields = html! {
        (hidden([("entry", switch.entry)]))
        (field(words.value, control, (switch.meaning)(words)))
    };
    let dialog = format!("switch-{}", switch.name);
    html! {
        button.small type="button" data-opens=(dialog) { (words.edit) }
        (Dialog::new(&dialog, html! { (switch.name) }, "PUT v1/ns/operator/switches", fields, words.save).draw(view))
    }
}

/// Draws the button and the dialog that reset all switches to their defaults.
fn reset(view: &View) -> Markup {
    let words = view.words;
    let fields = html! {
        (hidden([("entry", "batch"), ("value", "{}")]))
        p { (words.reset_effect) }
    };
    let title = html! { (words.reset_switches) };
    html! {
        button type="button" data-opens="reset" { (words.reset_more) }
        (Dialog::new("reset", title, "PUT v1/ns/operator/switches", fields, words.reset_switches).draw(view))
    }
}

fn log_levels(view: &View) -> Markup {
    let words = view.words;
    let heads =
        html! { th { (words.logger) } th { (words.log_targets) } th { (words.log_level) } (actions_head(words)) };
    let rows = html! {
        @for logger in levels::naming() { (log_row(view, &logger, "log-naming")) }
        @for logger in levels::core() { (log_row(view, &logger, "log-core")) }
    };
    html! {
        section.card {
            header { h2 { (words.log_levels) } span.soft { (words.log_levels_hint) } }
            (table(heads, rows))
        }
        @if view.may(ADMIN) {
            (log_dialog(view, "log-naming", "PUT v1/ns/operator/log"))
            (log_dialog(view, "log-core", "PUT v1/core/ops/log"))
        }
    }
}

fn log_row(view: &View, logger: &Logger, dialog: &str) -> Markup {
    let (words, level) = (view.words, logger.level.as_deref());
    let values = field_values([("logName", logger.name), ("logger", logger.name)]);
    html! {
        tr id={ "l-" (logger.name) } {
            td { code { (logger.name) } }
            td.soft { @for target in logger.targets { code { (target) } " " } }
            td data-label=(words.log_level) { (level.unwrap_or(words.as_configured)) @if level.is_some() { " " span.mark.blue { (words.changed_mark) } } }
            @if view.may(ADMIN) {
                td.act { button.small type="button" data-opens=(dialog) data-fills=(values) { (words.edit) } }
            }
        }
    }
}

fn log_dialog(view: &View, id: &str, api: &str) -> Markup {
    let words = view.words;
    let levels =
        html! { select name="logLevel" { @for level in LEVELS { option selected[level == "DEBUG"] { (level) } } } };
    let fields = html! { (hidden([("logName", "")])) (field(words.log_level, levels, words.log_levels_hint)) };
    Dialog::new(id, html! { output name="logger" {} }, api, fields, words.save).draw(view)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn every_switch_is_one_of_the_api_and_can_be_set_to_what_is_shown() {
        let defaults = values(&settings::Switches::default());
        for one in SWITCHES {
            let value = defaults.get(one.name).unwrap_or_else(|| panic!("{} is not a switch", one.name));
            if !one.entry.is_empty() {
                let change = format!("{}{}", one.prefix, text(value));
                assert!(api::parse(one.entry, &change).is_ok(), "{}: {change}", one.name);
            }
        }
    }

    #[test]
    fn values_have_the_notation_of_put_requests() {
        let json =
            serde_json::json!({ "a": null, "b": "UP", "c": 0.7, "d": { "/x": 429, "/y": 503 }, "e": ["s", "t"] });
        let texts: Vec<String> = json.as_object().unwrap().values().map(text).collect();
        assert_eq!(texts, ["", "UP", "0.7", "/x:429,/y:503", "s,t"]);
    }
}
