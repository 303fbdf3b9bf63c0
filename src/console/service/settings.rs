//! Draws the tab with the settings of a service and of its clusters. It also draws the dialogs that change them or
//! delete the service.

use std::sync::Arc;

use maud::{Markup, html};

use crate::api::services::Service;
use crate::console::form::{Dialog, field, hidden, metadata_field, service_fields};
use crate::console::table::paginate;
use crate::console::view::View;
use crate::console::widgets::number;
use crate::console::words::fill;
use crate::model::{ClusterSettings, HealthChecker, Metadata, Selector, ServiceSettings, minimum};

pub(super) fn draw(view: &View, service: &Arc<Service>) -> Markup {
    let (words, settings) = (view.words, service.settings());
    let threshold = settings.protect_threshold;
    let effect = match threshold {
        0.0 => words.threshold_none.to_owned(),
        _ => fill(words.threshold_effect, &[&threshold, &((f64::from(threshold) * 1000.0).round() / 10.0)]),
    };
    let selector = match &settings.selector {
        Selector::None => words.none,
        Selector::Label { expression, .. } => expression,
    };
    let clusters = service.clusters();
    let (shown, footer) = paginate(view, &clusters);
    html! {
        section.card {
            header { h2 { (words.service) } @if view.may_write() { span.end { (edit_button(view, "settings")) } } }
            dl.facts.in {
                dt { (words.threshold) } dd { (effect) }
                dt { (words.minimum) } dd { @match settings.minimum() { 0 => (words.none), count => (number(count)) } }
                dt { (words.selector) } dd { (selector) }
                dt { (words.metadata) } dd { (metadata_tags(view, &settings.metadata)) }
            }
        }
        @if view.may_write() { (service_dialog(view, service, &settings)) }
        @for (number, cluster) in shown.iter().enumerate() {
            @let stored = cluster.settings.clone().unwrap_or_default();
            @let settings = ClusterSettings { checker: stored.checker.masked(), metadata: stored.shown_metadata(), ..*stored };
            (cluster_card(view, service, &cluster.name, &settings, &format!("cluster-{number}")))
        }
        @if shown.len() < clusters.len() { section.card { footer { (footer) } } }
    }
}

fn edit_button(view: &View, dialog: &str) -> Markup {
    html! { button.small type="button" data-opens=(dialog) { (view.words.edit) } }
}

fn service_dialog(view: &View, service: &Service, settings: &ServiceSettings) -> Markup {
    let words = view.words;
    let threshold = html! { input type="number" name="protectThreshold" value=(settings.protect_threshold) min="0" max="1" step="any" required; };
    let needed = html! { input type="number" data-metadata=(minimum::KEY) value=[settings.metadata.get(minimum::KEY).map(str::trim)] min="0" max=(minimum::MAX); };
    let others: Metadata = settings.metadata.iter().filter(|(name, _)| *name != minimum::KEY).collect();
    let fields = html! {
        (service_fields(service.key()))
        (field(words.threshold, threshold, words.threshold_hint))
        (field(words.minimum, needed, words.minimum_hint))
        (field(words.metadata, metadata_field(&others), words.lines_hint))
    };
    Dialog::new("settings", html! { (words.edit_service) }, "PUT v1/ns/service", fields, words.save).draw(view)
}

fn cluster_card(view: &View, service: &Service, name: &str, settings: &ClusterSettings, dialog: &str) -> Markup {
    let words = view.words;
    let checker = match &settings.checker {
        HealthChecker::Tcp => "TCP".to_owned(),
        HealthChecker::Http { path, headers, expected_code: 0 | 200 } => format!("HTTP {path} {headers}"),
        HealthChecker::Http { path, headers, expected_code } => format!("HTTP {path} {headers} → {expected_code}"),
        // The password of the MySQL user is never shown.
        HealthChecker::Mysql { user, cmd, .. } => {
            format!("MySQL {} {}", user.as_deref().unwrap_or_default(), cmd.as_deref().unwrap_or_default())
        }
        HealthChecker::None => words.no_check.to_owned(),
    };
    html! {
        section.card {
            header { h2 { (fill(words.edit_cluster, &[&name])) } @if view.may_write() { span.end { (edit_button(view, dialog)) } } }
            dl.facts.in {
                dt { (words.checker) } dd { (checker) }
                dt { (words.check_port) } dd { @if settings.use_instance_port { (words.own_port) } @else { (settings.check_port) } }
                dt { (words.metadata) } dd { (metadata_tags(view, &settings.metadata)) }
            }
        }
        @if view.may_write() { (cluster_dialog(view, service, name, settings, dialog)) }
    }
}

/// The masked settings of a health checker as values of form fields. Fields that the checker doesn't have are empty.
#[derive(Default)]
struct CheckFields<'a> {
    kind: &'a str,
    path: &'a str,
    headers: &'a str,
    expected_code: i32,
    user: &'a str,
    password: &'a str,
    command: &'a str,
}

impl<'a> CheckFields<'a> {
    fn of(checker: &'a HealthChecker) -> Self {
        match checker {
            HealthChecker::Tcp => Self { kind: "TCP", ..Self::default() },
            HealthChecker::Http { path, headers, expected_code } => {
                Self { kind: "HTTP", path, headers, expected_code: *expected_code, ..Self::default() }
            }
            HealthChecker::Mysql { user, pwd, cmd } => Self {
                kind: "MYSQL",
                user: user.as_deref().unwrap_or_default(),
                password: pwd.as_deref().unwrap_or_default(),
                command: cmd.as_deref().unwrap_or_default(),
                ..Self::default()
            },
            HealthChecker::None => Self { kind: "NONE", ..Self::default() },
        }
    }
}

fn cluster_dialog(view: &View, service: &Service, name: &str, settings: &ClusterSettings, dialog: &str) -> Markup {
    let (words, check) = (view.words, CheckFields::of(&settings.checker));
    let text =
        |name: &str, value: &str| html! { input name={ "healthChecker." (name) } value=(value) autocomplete="off"; };
    let kinds = html! {
        select name="healthChecker.type" { @for kind in ["TCP", "HTTP", "MYSQL", "NONE"] { option selected[kind == check.kind] { (kind) } } }
    };
    let own_port = html! {
        select name="useInstancePort4Check" {
            option value="true" selected[settings.use_instance_port] { (words.own_port) }
            option value="false" selected[!settings.use_instance_port] { (words.check_port) }
        }
    };
    let expected = if check.expected_code == 0 { 200 } else { check.expected_code };
    let status = html! { input type="number" name="healthChecker.expectedResponseCode" value=(expected) min="200" max="599" required; };
    let password =
        html! { input type="password" name="healthChecker.pwd" value=(check.password) autocomplete="new-password"; };
    let fields = html! {
        (service_fields(service.key()))
        (hidden([("clusterName", name)]))
        (field(words.checker, kinds, ""))
        (field(words.path, text("path", check.path), ""))
        (field(words.headers, text("headers", check.headers), words.headers_hint))
        (field(words.expected_status, status, ""))
        (field(words.mysql_user, text("user", check.user), ""))
        (field(words.mysql_password, password, ""))
        (field(words.mysql_command, text("cmd", check.command), ""))
        (field(words.use_own_port, own_port, ""))
        (field(words.check_port, html! { input type="number" name="checkPort" value=(settings.check_port) min="1" max="65535" required; }, ""))
        (field(words.metadata, metadata_field(&settings.metadata), words.lines_hint))
    };
    let title = html! { (fill(words.edit_cluster, &[&name])) };
    Dialog::new(dialog, title, "PUT v1/ns/cluster", fields, words.save).draw(view)
}

/// Draws the button that deletes the service, and a dialog that explains the effect.
pub(super) fn deletion(view: &View, service: &Service) -> Markup {
    let (words, key, count) = (view.words, service.key(), service.len());
    let effect = match count {
        0 => words.delete_empty.to_owned(),
        _ if service.has_persistent() => words.delete_persistent.to_owned(),
        _ => fill(words.delete_effect, &[&number(count)]),
    };
    let title = html! { (fill(words.delete_service, &[&key.plain_name()])) };
    let fields = html! { (service_fields(key)) p { (effect) } };
    let then = Some(view.href("services", &[]));
    html! {
        button type="button" data-opens="delete" { (words.delete_more) }
        (Dialog { then, ..Dialog::new("delete", title, "DELETE v1/ns/service", fields, words.delete) }.draw(view))
    }
}

fn metadata_tags(view: &View, metadata: &Metadata) -> Markup {
    html! {
        @if metadata.is_empty() { (view.words.none) }
        @else { div.tags { @for (name, value) in metadata.iter() { code { b { (name) "=" } (value) } } } }
    }
}
