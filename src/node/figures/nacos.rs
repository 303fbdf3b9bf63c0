//! Writes the metrics that Nacos also has, under the names that Nacos uses. Metrics of Spring and of the Java virtual
//! machine are filled with the nearest equivalent, because dashboards for Nacos also read them.

use super::NodeMetrics;
use crate::api::App;
use crate::health::checks::params::CheckType;
use crate::push::listeners::Census;
use crate::telemetry::host;
use crate::telemetry::page::Page;
use crate::telemetry::process;

pub(super) fn show(app: &App, metrics: &NodeMetrics, page: &mut Page) {
    let listeners = app.push.listeners().census();
    monitor(app, metrics, &listeners, page);
    page.gauge("nacos_config_subscriber", "Listeners of configurations: v1 for long polls, v2 for gRPC connections.")
        .count(&[("version", "v1")], listeners.long_polls)
        .count(&[("version", "v2")], listeners.connections);
    show_process(app.commit.status().failures(), &metrics.process.read(), page);
}

/// Writes the number of failed writes and the resources that the process uses. Unknown values are left out.
pub(super) fn show_process(failures: u64, seen: &process::ProcessUsage, page: &mut Page) {
    if failures > 0 {
        let mut faults =
            page.counter("nacos_exception_total", "Errors by name; disk counts failed writes of the store.");
        faults.count(&[("module", "naming"), ("name", "disk")], failures);
    }
    machine(seen, page);
    jvm(seen, page);
}

fn monitor(app: &App, metrics: &NodeMetrics, listeners: &Census, page: &mut Page) {
    let registry = &app.registry;
    let (services, instances) = (registry.service_count() as f64, registry.instance_count() as f64);
    let checks = |kind| metrics.health.checks_today(kind) as f64;
    let (max_cost_ms, avg_cost_ms) = super::push_costs_ms(app);
    let pushes = app.push.counters();
    let naming = [
        ("mysqlhealthCheck", checks(CheckType::Mysql)),
        // Nacos 2 has this spelling, and the dashboards only find this one.
        ("mysqlHealthCheck", checks(CheckType::Mysql)),
        ("httpHealthCheck", checks(CheckType::Http)),
        ("tcpHealthCheck", checks(CheckType::Tcp)),
        ("serviceCount", services),
        // Old dashboards show the value `domCount`. Nacos no longer reports it, but nacre does.
        ("domCount", services),
        ("ipCount", instances),
        ("subscriberCount", (app.push.subscription_count() + app.push.streams().count()) as f64),
        ("maxPushCost", max_cost_ms),
        ("avgPushCost", avg_cost_ms),
        ("totalPush", pushes.total as f64),
        ("failedPush", pushes.given_up as f64),
        ("pushPendingTaskCount", app.push.pending_count() as f64),
        ("leaderStatus", leader_status(app)),
    ];
    let configurations = &app.configurations;
    let config = [
        ("getConfig", configurations.reads.today()),
        ("publish", configurations.publications.today()),
        ("longPolling", listeners.long_polls),
        ("configCount", registry.configurations().usage().current as u64),
        ("notifyClientTask", listeners.pending),
        // These are the lengths of two queues, for telling peers and for writing a cache. A node has neither.
        ("notifyTask", 0),
        ("dumpTask", 0),
    ];
    let mut monitor =
        page.gauge("nacos_monitor", "Counters of Nacos. Events count from midnight, and costs are in ms.");
    for (name, value) in naming {
        monitor.put(&[("module", "naming"), ("name", name)], value);
    }
    monitor.count(&[("module", "core"), ("name", "longConnection")], metrics.grpc_server.stats().open as u64);
    for (name, value) in config {
        monitor.count(&[("module", "config"), ("name", name)], value);
    }
}

/// Returns the number by which Nacos names a role in Raft: 1 for the leader, 2 without a leader, and otherwise 0.
fn leader_status(app: &App) -> f64 {
    match &app.consensus {
        Some(group) if !group.has_leader() => 2.0,
        Some(group) if group.state().is_some_and(|state| state.is_leader) => 1.0,
        _ => 0.0,
    }
}

fn machine(seen: &process::ProcessUsage, page: &mut Page) {
    let mut gauge = |name: &str, help: &str, value: Option<f64>| {
        if let Some(value) = value {
            page.gauge(name, help).put(&[], value);
        }
    };
    let number = |value: Option<u64>| value.map(|value| value as f64);
    gauge("system_cpu_usage", "Share of all processors in use, 0 to 1.", seen.system_cpu);
    gauge("process_cpu_usage", "Share of all processors used by this process, 0 to 1.", seen.process_cpu);
    let processors = std::thread::available_parallelism().ok().map(|count| count.get() as f64);
    gauge("system_cpu_count", "Processors that this process may use.", processors);
    gauge("system_load_average_1m", "Load average of the last minute.", Some(host::load_average()));
    gauge("process_uptime_seconds", "Seconds since the start of the process.", Some(seen.uptime_s));
    gauge("process_start_time_seconds", "Unix time of the start.", Some(seen.started_s));
    gauge("process_files_open_files", "File descriptors in use.", number(seen.open_files));
    gauge("process_files_max_files", "Largest number of file descriptors.", number(seen.max_files));
}

/// nacre isn't a Java program, but dashboards for Nacos read the metrics of the Java virtual machine. So nacre reports
/// the memory of its process as the Java heap, and the number of garbage collections is 0.
fn jvm(seen: &process::ProcessUsage, page: &mut Page) {
    let heap: &[(&str, &str)] = &[("area", "heap"), ("id", "process")];
    let memory = [
        ("jvm_memory_used_bytes", "Memory of the process.", seen.memory_bytes),
        ("jvm_memory_committed_bytes", "Memory of the process, including swapped memory.", seen.committed_bytes),
        ("jvm_memory_max_bytes", "Memory limit of the process.", seen.max_memory_bytes),
    ];
    for (name, help, bytes) in memory {
        if let Some(bytes) = bytes {
            page.gauge(name, help).count(heap, bytes);
        }
    }
    let threads = seen.threads.unwrap_or(1);
    page.gauge("jvm_threads_live_threads", "Threads of the process.").count(&[], threads);
    page.gauge("jvm_threads_daemon_threads", "Threads except the first one.").count(&[], threads.saturating_sub(1));
    let pauses: &[(&str, &str)] = &[("action", "none"), ("cause", "none")];
    page.summary("jvm_gc_pause_seconds", "Always 0, because nacre has no garbage collector.").sum(pauses, 0, 0.0);
    page.gauge("jvm_gc_pause_seconds_max", "Always 0, because nacre has no garbage collector.").put(pauses, 0.0);
}
