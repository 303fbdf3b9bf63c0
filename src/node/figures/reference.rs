//! Checks that `src/guide/reference.md` describes all properties and metrics. If the variable `RENEW_GUIDE` is set, the
//! test writes the tables instead.
//!
//! The tables of metrics are made from the page that a node serves. That page leaves out a metric without values, so the
//! node of this test has a value for each. A search through the source files proves that none was forgotten.

use std::collections::BTreeMap;
use std::fs;
use std::path::Path;
use std::pin::Pin;
use std::time::Duration;

use bytes::Bytes;
use regex::Regex;

use super::*;
use crate::api::incidents;
use crate::backup;
use crate::cluster::message::Failure;
use crate::consensus::{Consensus, Options, Transport};
use crate::http::world::World;
use crate::model::Durability;
use crate::model::command::Command;
use crate::model::configuration::Signature;
use crate::model::maintenance::{Endpoint, Maintenance, MaintenanceKey};
use crate::model::restart::{Restart, RestoreReport};
use crate::model::{Instance, InstanceKey, Row, ServiceKey};
use crate::net::server::Limits;
use crate::settings;
use crate::settings::generated::{cell, check_guide, table_head, with_part};
use crate::telemetry::process::ProcessUsage;

/// What the page of metrics says about one of them.
#[derive(Default)]
struct Metric<'a> {
    kind: &'a str,
    help: &'a str,
    labels: Vec<&'a str>,
}

/// A network that delivers nothing.
struct Unplugged;

impl Transport for Unplugged {
    fn send(&self, _: &str, _: Bytes) -> Pin<Box<dyn Future<Output = Result<Bytes, Failure>> + Send>> {
        Box::pin(std::future::pending())
    }
}

/// Returns a member of a cluster that has been restarted, and makes backups.
async fn member() -> World {
    let mut world = World::of_three();
    let app = Arc::get_mut(&mut world.app).unwrap();
    let report = RestoreReport { downtime_ms: Some(1), ..RestoreReport::default() };
    app.console.restart = Restart::new(report, <_>::default(), 1);
    let backups = backup::Options { dir: "".into(), data_dir: None, every_ms: None, keep: 1 };
    app.backups.timer.get_or_init(|| backup::Timer::new(backups, app.commit.clone(), app.clock.clone()));
    let options = Options { durability: Durability::Off, ..Options::new("") };
    let (apply, network) = (Arc::new(app.commit.clone()), Arc::new(Unplugged));
    let group = Consensus::start(Arc::default(), options, apply, app.registry.clone(), app.members.clone(), network);
    app.consensus = group.await.unwrap();
    world
}

/// Returns a page with a value for every metric. Some metrics are on it twice.
async fn full_page() -> String {
    let world = member().await;
    let service = ServiceKey::new("public", "g@@s");
    let by = Signature { time_us: 1, user: None, address: [127, 0, 0, 1].into() };
    let maintenance = Arc::new(Maintenance { by, reason: String::new(), ports: Vec::new() });
    let place = MaintenanceKey { service: service.clone(), endpoint: Endpoint::new("10.0.0.2", None) };
    world.app.registry.apply(Row::Maintenance(place, Some(maintenance)), 0, false);
    let key = InstanceKey { service, cluster: "c".into(), ip: "10.0.0.1".into(), port: 80, ephemeral: true };
    world.app.commit.run(Command::Register(key, Instance::default())).await.unwrap();
    world.app.dns.settings.write().is_enabled = true;
    world.app.traffic.note(0, 200, Duration::ZERO);
    world.app.traffic.note_grpc("InstanceRequest", None, Duration::ZERO);
    // Which of these values a node knows depends on its machine.
    let usage = ProcessUsage {
        system_cpu: Some(0.0),
        process_cpu: Some(0.0),
        memory_bytes: Some(0),
        committed_bytes: Some(0),
        max_memory_bytes: Some(0),
        open_files: Some(0),
        max_files: Some(0),
        ..ProcessUsage::default()
    };
    let mut process = Page::default();
    nacos::show_process(1, &usage, &mut process);
    let metrics = NodeMetrics {
        health: Arc::default(),
        server: Server::alone(Limits::default()),
        grpc_server: Server::alone(Limits::default()),
        process: ProcessMeter::start(),
        render_lock: Mutex::default(),
    };
    [metrics.page(&world.app).unwrap(), incidents::metrics::page(&world.app, None), process.text()].concat()
}

fn parse(page: &str) -> BTreeMap<&str, Metric<'_>> {
    let label = Regex::new(r#"[{,]([A-Za-z0-9_]+)=""#).unwrap();
    let mut metrics = BTreeMap::<&str, Metric<'_>>::new();
    for family in page.split("# HELP ").skip(1) {
        let mut lines = family.lines();
        let (name, help) = lines.next().unwrap().split_once(' ').unwrap();
        let metric = metrics.entry(name).or_default();
        metric.help = help;
        metric.kind = lines.next().unwrap().rsplit(' ').next().unwrap();
        for found in lines.flat_map(|line| label.captures_iter(line)) {
            let (_, [label]) = found.extract();
            // Every histogram has the label `le`.
            if label != "le" && !metric.labels.contains(&label) {
                metric.labels.push(label);
            }
        }
    }
    metrics
}

/// Adds the names of the metrics that the source files in `folder` declare. A declaration is a name and a help text in a
/// file that writes to a [`Page`].
fn find_declared(folder: &Path, declaration: &Regex, names: &mut Vec<String>) {
    for path in fs::read_dir(folder).unwrap().map(|entry| entry.unwrap().path()) {
        if path.is_dir() {
            find_declared(&path, declaration, names);
        } else if path.extension().is_some_and(|extension| extension == "rs") {
            let source = fs::read_to_string(&path).unwrap();
            if source.contains("telemetry::page") {
                names.extend(declaration.captures_iter(&source).map(|found| found[1].to_owned()));
            }
        }
    }
}

fn table(metrics: &BTreeMap<&str, Metric<'_>>, is_own: bool) -> String {
    let mut text = table_head(&["metric", "type", "meaning"]);
    for (name, Metric { kind, help, labels }) in metrics {
        if name.starts_with("nacre_") == is_own {
            let labels = if labels.is_empty() { String::new() } else { format!("{{{}}}", labels.join(",")) };
            text += &format!("| `{name}{labels}` | {kind} | {} |\n", cell(help));
        }
    }
    text
}

#[tokio::test]
async fn the_reference_has_every_property_and_metric() {
    let page = full_page().await;
    let metrics = parse(&page);
    let declaration = Regex::new(r#""([a-z]+(?:_[a-z0-9]+)+)",[ \n]*"[A-Z0-9]"#).unwrap();
    let mut declared = Vec::new();
    find_declared(&Path::new(env!("CARGO_MANIFEST_DIR")).join("src"), &declaration, &mut declared);
    assert!(declared.len() > 100, "the search through the source files is broken: {declared:?}");
    declared.retain(|name| !metrics.contains_key(name.as_str()));
    assert!(declared.is_empty(), "let `full_page` give these metrics a value: {declared:?}");
    check_guide("reference.md", "figures::reference", |guide| {
        let guide = with_part(&settings::reference::renew(guide), "own metrics", &table(&metrics, true));
        with_part(&guide, "metrics of Nacos", &table(&metrics, false))
    });
}
