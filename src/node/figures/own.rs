//! Writes the metrics that only nacre has. Their names begin with `nacre_`.

use super::{NodeMetrics, count_instances, flag, load};
use crate::api::App;
use crate::cluster::Cluster;
use crate::cluster::figures::Calls;
use crate::health::checks::params::CheckType;
use crate::http::console::NACOS_VERSION;
use crate::model::format;
use crate::model::member::State;
use crate::model::release::{COMMIT, VERSION};
use crate::store::budget::Fullness;
use crate::telemetry::page::Page;
use crate::wire::member::state_word;

/// Histograms measure time in microseconds, but Prometheus expects seconds. So the values are divided by this number.
const MICROS: f64 = 1e6;

pub(super) fn show(app: &App, metrics: &NodeMetrics, page: &mut Page) {
    let level = format::KNOWN.to_string();
    let build = [("version", VERSION), ("nacos", NACOS_VERSION), ("commit", COMMIT), ("format_level", &level)];
    page.gauge("nacre_build_info", "The release of nacre, and the version of Nacos that it reports to clients.")
        .put(&build, 1.0);
    let is_fit = app.unfit.read().is_none() && app.commit.status().failure().is_none();
    page.gauge("nacre_fit", "1 while the node is ready to serve clients, otherwise 0.").put(&[], flag(is_fit));
    store(app, page);
    disk(app, page);
    restore(app, page);
    backups(app, page);
    commit(app, page);
    http(metrics, page);
    grpc(app, metrics, page);
    dns(app, page);
    push(app, page);
    health(app, metrics, page);
    registry(app, page);
    configurations(app, page);
    cluster(app, page);
    raft(app, page);
}

fn store(app: &App, page: &mut Page) {
    let (stats, settings) = (&app.console.store, &app.store_settings);
    let info: &[(&str, &str)] =
        &[("durability", settings.durability.as_str()), ("on_failure", settings.on_failure.as_str())];
    page.gauge("nacre_store_info", "Settings of the store.").put(info, 1.0);
    let healthy = app.commit.status().failure().is_none();
    page.gauge("nacre_store_healthy", "1 while the store accepts writes, otherwise 0.").put(&[], flag(healthy));
    let rows = app.registry.row_count() as u64;
    page.gauge("nacre_store_rows", "Live rows in the store.").count(&[], rows);
    page.gauge("nacre_store_live_bytes", "Approximate size of the live rows.")
        .count(&[], rows * load(&stats.row_bytes));
    page.gauge("nacre_store_file_bytes", "Size of the log files, which also contain replaced rows.")
        .count(&[], load(&stats.file_bytes));
    page.histogram("nacre_store_batch_rows", "Rows per written batch.").spread(&[], &stats.batches.spread(), 1.0);
    page.histogram("nacre_store_sync_seconds", "Time until a batch is on disk (fdatasync).").spread(
        &[],
        &stats.syncs.spread(),
        MICROS,
    );
    page.counter("nacre_store_failures_total", "Failed writes and syncs.").count(&[], load(&stats.failures));
    page.counter("nacre_store_unstored_rows_total", "Rows that took effect in memory while the store was broken.")
        .count(&[], load(&stats.unstored_rows));
    page.counter("nacre_store_compactions_total", "Completed compactions of the store.")
        .count(&[], load(&stats.compactions));
    page.counter("nacre_store_rebuilds_total", "Recoveries of the store after a failure.")
        .count(&[], load(&stats.rebuilds));
}

fn disk(app: &App, page: &mut Page) {
    let (budget, given_way) = (app.commit.budget(), &app.given_way);
    let survey = budget.survey().unwrap_or_default();
    page.gauge("nacre_disk_capacity_bytes", "The node's own files plus the free space.").count(&[], survey.capacity());
    page.gauge("nacre_disk_used_bytes", "Size of the node's files, by kind: data, or damaged-* files.")
        .count(&[("kind", "data")], survey.used)
        .count(&[("kind", "damaged")], survey.kept);
    page.gauge("nacre_disk_needed_bytes", "The capacity that the node needs without any history.")
        .count(&[], survey.capacity_for(survey.live.texts + survey.live.others) + survey.kept + survey.journal);
    page.gauge("nacre_disk_too_full", "1 while the disk is too full for a compaction, otherwise 0.")
        .put(&[], flag(budget.fullness() != Fullness::Fits));
    page.counter("nacre_disk_removed_damaged_bytes_total", "Always 0, because only an operator removes damaged files.")
        .count(&[], 0);
    page.counter("nacre_disk_given_way_total", "What was removed or refused because of the quota or the disk.")
        .count(&[("what", "history_entries")], load(&given_way.history_entries))
        .count(&[("what", "publications")], load(&given_way.publications))
        .count(&[("what", "registrations")], load(&given_way.registrations));
}

fn configurations(app: &App, page: &mut Page) {
    let (table, listeners) = (app.registry.configurations(), app.push.listeners());
    let (usage, setting) = (table.usage(), app.configurations.settings.quota_bytes);
    let quota = app.quota().bytes;
    page.gauge("nacre_configurations", "Configurations, beta releases, other gray releases and history entries.")
        .count(&[("kind", "current")], usage.current as u64)
        .count(&[("kind", "beta")], usage.betas as u64)
        .count(&[("kind", "variant")], usage.variants as u64)
        .count(&[("kind", "history")], usage.revisions as u64);
    page.gauge("nacre_configuration_bytes", "Size of the configurations as stored. Only history is evicted.")
        .count(&[("kind", "current")], usage.text_bytes() as u64)
        .count(&[("kind", "history")], usage.history_bytes as u64);
    page.gauge("nacre_configuration_quota_bytes", "The quota for all configurations that is in force.")
        .count(&[], quota as u64);
    page.gauge("nacre_configuration_quota_setting_bytes", "The quota that is in force if the disks are large enough.")
        .count(&[], setting as u64);
    page.gauge("nacre_configuration_doubt", "1 while the node may lack configurations after damage, otherwise 0.")
        .put(&[], flag(table.doubt_us().is_some()));
    page.gauge("nacre_configuration_listeners", "Pairs of a listening client and a configuration.")
        .count(&[], listeners.count() as u64);
    page.counter("nacre_configuration_notifications_total", "Changes that were passed to a listener.")
        .count(&[], load(&listeners.notifications));
}

fn backups(app: &App, page: &mut Page) {
    let Some(timer) = app.backups.timer.get() else { return };
    let report = timer.report();
    let (date_ms, bytes) = report.latest.unwrap_or_default();
    page.gauge("nacre_backup_healthy", "0 while a backup has failed or is overdue, otherwise 1.")
        .put(&[], flag(timer.trouble().is_none()));
    page.counter("nacre_backup_failures_total", "Attempts to make a backup that have failed.")
        .count(&[], report.failures);
    page.gauge("nacre_backup_latest_timestamp_seconds", "When the latest backup was made; 0 without one.")
        .count(&[], date_ms / 1_000);
    page.gauge(
        "nacre_backup_verified_timestamp_seconds",
        "When the latest backup was last found to have all data; 0 without one.",
    )
    .count(&[], report.checked_ms.unwrap_or_default() / 1_000);
    page.gauge("nacre_backup_latest_bytes", "Size of the latest backup.").count(&[], bytes);
    page.gauge("nacre_backup_files", "Backups of this data directory that are kept.").count(&[], report.kept as u64);
}

fn restore(app: &App, page: &mut Page) {
    let report = app.console.restart.current_report();
    page.gauge("nacre_restore_rows", "Rows that the last start restored.").count(&[], report.rows);
    page.gauge("nacre_restore_bytes", "Size of the rows that the last start read from the store.")
        .count(&[], report.bytes);
    page.gauge("nacre_restore_seconds", "Duration of the last restore.").put(&[], report.time_ms as f64 / 1e3);
    page.gauge("nacre_restore_skipped_rows", "Rows that the last start could not restore because of damage.")
        .count(&[], report.skipped_rows);
    page.gauge("nacre_restore_damaged", "1 when the last start found damaged or missing data, otherwise 0.")
        .put(&[], flag(report.damage.is_some()));
    if let Some(downtime_ms) = report.downtime_ms {
        page.gauge("nacre_restore_downtime_seconds", "Time that the node was down before the last start.")
            .put(&[], downtime_ms as f64 / 1e3);
    }
}

fn commit(app: &App, page: &mut Page) {
    let status = app.commit.status();
    page.gauge("nacre_commit_queue_length", "Writes that wait in the queue.").count(&[], status.queue_len());
    page.gauge("nacre_commit_queue_capacity", "Largest number of writes in the queue.")
        .count(&[], app.queue_len as u64);
    page.counter("nacre_commit_refused_total", "Writes that were refused because the queue was full.")
        .count(&[], status.refused());
    let mut commands = page.counter("nacre_commit_commands_total", "Writes by kind and result.");
    for (kind, result, count) in status.commands() {
        commands.count(&[("kind", kind), ("result", result)], count);
    }
    drop(commands);
    page.histogram("nacre_commit_batch_commands", "Writes per batch.").spread(&[], &status.batches(), 1.0);
    page.histogram("nacre_commit_wait_seconds", "Time from queueing a write to its answer.").spread(
        &[],
        &status.waits(),
        MICROS,
    );
}

fn http(metrics: &NodeMetrics, page: &mut Page) {
    let stats = metrics.server.stats();
    page.gauge("nacre_http_connections", "Open connections of clients that use HTTP.").count(&[], stats.open as u64);
    page.gauge("nacre_http_connections_max", "Largest number of open connections, for HTTP and for gRPC each.")
        .count(&[], metrics.server.limits().max_connections as u64);
    page.gauge("nacre_http_requests_in_flight", "Requests that are being processed.")
        .count(&[], stats.in_flight as u64);
    page.counter("nacre_http_connections_accepted_total", "Connections accepted.").count(&[], stats.accepted);
    page.counter("nacre_http_connections_cut_total", "Connections closed because of a timeout.")
        .count(&[], stats.reaped);
    page.counter("nacre_http_accept_failures_total", "Connections that could not be accepted.")
        .count(&[], stats.refused);
}

fn grpc(app: &App, metrics: &NodeMetrics, page: &mut Page) {
    let stats = metrics.grpc_server.stats();
    page.gauge("nacre_grpc_connections", "Open connections of clients that use gRPC.").count(&[], stats.open as u64);
    page.counter("nacre_grpc_connections_accepted_total", "Connections accepted for gRPC.").count(&[], stats.accepted);
    page.gauge("nacre_grpc_subscriptions", "Current subscriptions of clients that use gRPC.")
        .count(&[], app.push.streams().count() as u64);
}

fn dns(app: &App, page: &mut Page) {
    let mut queries = page.counter(
        "nacre_dns_queries_total",
        "DNS queries by result: answered, empty, ambiguous, refused, malformed, unready, limited or unknown.",
    );
    for (result, count) in app.dns.counts() {
        queries.count(&[("result", result)], count);
    }
}

fn push(app: &App, page: &mut Page) {
    let counters = app.push.counters();
    page.gauge("nacre_push_subscriptions", "Current subscriptions to pushes by UDP.")
        .count(&[], counters.subscriptions);
    page.counter("nacre_push_subscriptions_refused_total", "Subscriptions refused because of a limit.")
        .count(&[], counters.refused);
    page.gauge("nacre_push_services", "Services with subscriptions.").count(&[], app.push.services_subscribed() as u64);
    page.counter("nacre_push_total", "Pushes to single subscribers since midnight, UDP retries not counted.")
        .count(&[], counters.total);
    page.counter("nacre_push_failed_total", "Pushes since midnight that were never acknowledged.")
        .count(&[], counters.given_up);
    page.gauge("nacre_push_awaited", "Pushes that are waiting for their acknowledgement.").count(&[], counters.awaited);
}

fn health(app: &App, metrics: &NodeMetrics, page: &mut Page) {
    let commands = app.commit.status().commands();
    let mut verdicts = page.counter(
        "nacre_expiry_instances_total",
        "Instances whose health changed because of heartbeats or their absence.",
    );
    for (kind, verdict) in [("turn_unhealthy", "unhealthy"), ("expire", "expired"), ("turn_healthy", "healthy")] {
        let changed = commands.iter().find(|(known, result, _)| *known == kind && *result == "changed");
        verdicts.count(&[("verdict", verdict)], changed.map_or(0, |(.., count)| *count));
    }
    drop(verdicts);
    page.counter("nacre_paused_seconds_total", "Time during which the process was suspended or got no CPU time.")
        .put(&[], metrics.health.paused_ms() as f64 / 1e3);
    let (known, unknown) = app.traffic.beats();
    page.counter("nacre_beats_total", "Heartbeats by the code in their answer. 20404 means an unknown instance.")
        .count(&[("code", "10200")], known)
        .count(&[("code", "20404")], unknown);
    page.counter("nacre_checks_skipped_total", "Health checks that nacre.health.allow-networks has prevented.")
        .count(&[], metrics.health.skipped_checks());
    let mut checks = page.counter("nacre_checks_total", "Health checks of persistent instances.");
    for (kind, name) in [(CheckType::Tcp, "tcp"), (CheckType::Http, "http"), (CheckType::Mysql, "mysql")] {
        checks.count(&[("kind", name)], metrics.health.checks(kind));
    }
}

fn registry(app: &App, page: &mut Page) {
    let counts = count_instances(&app.registry);
    page.gauge("nacre_services", "Number of services.").count(&[], app.registry.service_count() as u64);
    let mut instances = page.gauge("nacre_instances", "Number of instances by type and health.");
    for (ephemeral, [healthy, unhealthy]) in [("true", counts.ephemeral), ("false", counts.persistent)] {
        instances.count(&[("ephemeral", ephemeral), ("healthy", "true")], healthy);
        instances.count(&[("ephemeral", ephemeral), ("healthy", "false")], unhealthy);
    }
}

fn cluster(app: &App, page: &mut Page) {
    members(app, page);
    let Some(cluster) = &app.cluster else { return };
    page.gauge("nacre_cluster_ready", "1 when this node has compared its data with the other members, otherwise 0.")
        .put(&[], flag(cluster.has_started()));
    waiting(cluster, page);
    let all = cluster.peers().figures().all();
    let mut count = |name: &str, help: &str, read: fn(&Calls) -> u64| {
        let mut family = page.counter(name, help);
        for calls in &all {
            family.count(&[("kind", calls.kind)], read(calls));
        }
    };
    count("nacre_cluster_calls_total", "Requests to other members.", |calls| calls.calls);
    count("nacre_cluster_call_failures_total", "Requests to other members that got no answer.", |calls| calls.failures);
    count("nacre_cluster_sent_bytes_total", "Size of the bodies sent to other members.", |calls| calls.sent_bytes);
    count("nacre_cluster_received_bytes_total", "Size of the bodies received from other members.", |calls| {
        calls.received_bytes
    });
}

fn raft(app: &App, page: &mut Page) {
    let Some(group) = &app.consensus else { return };
    let proposals = group.proposals();
    let mut family =
        page.counter("nacre_raft_proposals_total", "Writes that this node has proposed to the Raft group, by result.");
    family.count(&[("result", "agreed")], load(&proposals.agreed));
    family.count(&[("result", "busy")], load(&proposals.busy));
    family.count(&[("result", "leaderless")], load(&proposals.leaderless));
    family.count(&[("result", "undecided")], load(&proposals.undecided));
    drop(family);
    page.gauge(
        "nacre_raft_caught_up",
        "1 when this node has applied all Raft entries from before its start, otherwise 0.",
    )
    .put(&[], flag(group.has_caught_up()));
    // The state is unknown while this node's part of the Raft group restarts after a failure.
    let Some(state) = group.state() else { return };
    page.gauge("nacre_raft_is_leader", "1 when this node is the Raft leader, otherwise 0.")
        .put(&[], flag(state.is_leader && group.has_leader()));
    page.gauge("nacre_raft_has_leader", "1 while persistent data can be changed, otherwise 0.")
        .put(&[], flag(group.has_leader()));
    page.gauge("nacre_raft_term", "Current Raft term.").count(&[], state.term);
    page.gauge("nacre_raft_voters", "Members of the Raft group that vote.").count(&[], state.voters.len() as u64);
    page.gauge("nacre_raft_last_entry", "Index of the last entry in the Raft log.")
        .count(&[], state.last_entry.unwrap_or_default());
    page.gauge("nacre_raft_applied_entry", "Index of the last applied Raft entry.")
        .count(&[], state.applied.unwrap_or_default());
    page.gauge("nacre_raft_snapshot_entry", "Index of the last Raft entry that the snapshot contains.")
        .count(&[], state.snapshot.unwrap_or_default());
}

fn members(app: &App, page: &mut Page) {
    let members = app.members.all();
    let mut family = page
        .gauge("nacre_cluster_members", "Members of the cluster by the state that this node sees, itself included.");
    for state in [State::Up, State::Suspicious, State::Down] {
        let of_state = members.iter().filter(|member| member.state == state).count();
        family.count(&[("state", state_word(state))], of_state as u64);
    }
}

fn waiting(cluster: &Cluster, page: &mut Page) {
    let mut family =
        page.gauge("nacre_cluster_waiting_lists", "Services whose changes still have to be sent to a member.");
    for (address, lists) in cluster.waiting() {
        family.count(&[("member", &address)], lists as u64);
    }
}
