//! Starts and stops a node. This is the only file that knows all parts of the crate.
//!
//! The start follows the flow of the data: restore the stored data into the registry, start the health checks, and
//! compare the data with the other members of the cluster. Only then the node accepts clients, so they never get an
//! incomplete list of instances. The stop happens in the opposite order, and the store is closed last.
//!
//! ```text
//!  bind the port -> restore -> journal -> health -> cluster -> raft -> compare with members -> accept clients
//! ```

mod accounts;
mod address;
mod address_server;
mod backups;
mod cluster;
mod consensus;
mod downtime;
mod figures;
mod files;
mod grpc;
mod late_list;
mod levels;
mod listener;
mod lookup;
mod new_password;
mod preload;
mod reload;
mod restore;
mod tls;
mod token_keys;
mod watch;

use std::sync::Arc;

use cluster::SharedState;
use figures::NodeMetrics;
use files::Files;
use grpc::GrpcServer;
use lookup::MemberLookup;
pub use new_password::{check_user, set_password};
use socket2::Socket;
use tokio::net::TcpListener;
use tokio::runtime::Runtime;
use tokio::signal::unix::Signal;
use tokio::sync::mpsc;

use crate::api::App;
use crate::api::SwitchLookup;
use crate::api::live::LiveSettings;
use crate::api::records::Console;
use crate::api::records::events::Events;
use crate::api::state::NodeState;
use crate::api::{
    Actuator, Collect, age, configurations, fitness, incidents, misses, notifications, room, subscriptions,
};
use crate::cli::serve::{parent, signals, systemd};
use crate::cluster::driver::{Driver, PendingChanges};
use crate::cluster::members::Members;
use crate::cluster::ownership;
use crate::commit::feed::Feed;
use crate::commit::{self, Listener, Started};
use crate::consensus::Consensus;
pub use crate::consensus::{check_format, go_on_alone};
use crate::error::{Error, Result};
use crate::health::checks::reach::Reach;
use crate::health::{self, AskPeers, Health, Inbox, IsOwner};
use crate::http::actuator::MetricsServer;
use crate::http::router::Router;
use crate::model::clock::{AWAKE_START_MS, AwakeClock};
use crate::model::release;
use crate::net::conn::Conn;
use crate::net::server::{Limits, Server};
use crate::push::Push;
use crate::registry::Registry;
use crate::settings::Parsed;
use crate::settings::flags::{PreloadFlags, StartFlags};
use crate::settings::{self, Config, Flags};
use crate::telemetry::performance::{self, Numbers};
use crate::telemetry::process::ProcessMeter;

/// Maximum number of open connections to the separate port for metrics.
const METRICS_CONNECTIONS: usize = 32;

use reload::Reload;

/// Runs a node until the process receives SIGTERM or SIGINT, and then stops it cleanly. After a SIGHUP the
/// configuration is read again, together with the same command-line `flags`.
///
/// # Errors
/// [`Error::Setup`] when the node can't start, for example because the port or the data folder is in use. The text is a
/// single line.
pub fn run(config: Config, flags: Flags) -> Result<()> {
    run_with(config, flags, PreloadFlags::default())
}

/// Like [`run`], but an empty node is first filled with the configurations that `preload` names.
pub fn run_with(config: Config, flags: Flags, preload: PreloadFlags) -> Result<()> {
    run_as(config, flags, StartFlags { preload, ..StartFlags::default() })
}

/// Like [`run`], but the node starts as `start` says. With `--owned`, the whole process ends when its parent does.
pub fn run_as(config: Config, flags: Flags, start: StartFlags) -> Result<()> {
    start.owned.then(parent::follow).transpose()?;
    run_once(config, flags, start, false).map(drop)
}

/// Like [`run_as`], for a caller that can start the process again. Returns true if the node needs that to join a cluster.
#[doc(hidden)]
pub fn run_as_program(config: Config, flags: Flags, start: StartFlags) -> Result<bool> {
    start.owned.then(parent::follow).transpose()?;
    let may_restart = !start.owned && !start.forget_instances;
    run_once(config, flags, start, may_restart)
}

fn run_once(mut config: Config, flags: Flags, start: StartFlags, may_restart: bool) -> Result<bool> {
    let (watch, started_ms, runtime) = (ProcessMeter::start(), restore::wall_now_ms(), runtime()?);
    let (hangups, sockets) = (signals::hangups(&runtime)?, Sockets::bind(&config)?);
    let port = listener::port(&sockets.http).unwrap_or(config.port);
    let (clock, inbox, notes) = (AwakeClock::starting_at(AWAKE_START_MS), Inbox::default(), PendingChanges::default());
    let members = runtime.block_on(cluster::find_members(&mut config, port))?;
    let config = Parsed::new(config)?;
    let (reach, away_ms) = ((check_reach(&config), sockets.files.checks), config.added.waits.member_lost_ms);
    let (registry, push) = (empty_registry(&config), Push::new(clock.clone(), config.push_allow_client_ip.clone()));
    let (events, feed) = (Arc::new(Events::new(registry.clone())), Arc::new(Feed::default()));
    let listeners = (listeners(&config, &inbox, &push, &events, &notes), Some(feed.clone()));
    let started = start_committer(&config, &start, &members, &registry, &clock, listeners)?;
    let journal = restore::start_journal(&config, &registry, &started, feed)?;
    let Started { commit, thread: committer, restored: report, stats: store_stats } = started;
    let restart = restore::finish(&config, &registry, &push, &report, started_ms);
    inbox.note_all(&registry);
    let (state, auth) = (NodeState::with_journal(&config, journal.clone()), accounts::auth(&config)?);
    let console = Arc::new(Console::with_state(restart, events, store_stats, state.clone()));
    let timers = health_options(&config, cluster::is_owner(members.clone(), registry.clone()), &notes);
    let health = Health::start_within(reach, away_ms, registry.clone(), commit.clone(), clock.clone(), inbox, timers)?;
    let shared = SharedState { registry, members, commit, clock };
    let cluster = cluster::prepare(&config, &shared, notes, &report, &runtime)?;
    let group = runtime.block_on(consensus::start(&config, &shared, &report, cluster.as_ref()))?;
    let driver = cluster::start(cluster.as_ref(), &runtime)?;
    let SharedState { registry, members, commit, clock } = shared;
    let (server, grpc_server) = Server::pair(limits(&config), grpc::limits(&config), sockets.files.connections);
    let traffic = Arc::new(crate::console::routes::traffic());
    let metrics = Arc::new(NodeMetrics {
        registry: registry.clone(),
        commit: commit.clone(),
        console: console.clone(),
        state,
        health: health.counters(),
        push: push.clone(),
        traffic: traffic.clone(),
        server: server.clone(),
        grpc_server: grpc_server.clone(),
        clock: clock.clone(),
        process: watch,
        settings: figures::Settings::of(&config),
        members: members.clone(),
        cluster: cluster.clone(),
        group: group.clone(),
        render_lock: Default::default(),
    });
    runtime.spawn(figures::keep_history(metrics.clone()));
    let (switch_lookup, switches) = mpsc::channel(1);
    let app = Arc::new(App {
        registry,
        commit: commit.clone(),
        clock,
        context: config.context_path.clone(),
        members,
        cluster,
        consensus: group.clone(),
        port,
        function_mode: config.function_mode.map(str::to_owned),
        live: live(&config),
        push,
        auth,
        traffic,
        actuator: actuator(&config, metrics),
        console,
        switch_lookup,
    });
    let sender = subscriptions::start_sender(&app, config.bind)?;
    let setup = ServerSetup { config, flags, start, app, server, grpc_server, sockets, switches };
    let served = serve(&runtime, setup, hangups, may_restart);
    leave_cluster(&runtime, driver, group);
    health.stop();
    sender.stop();
    commit.stop();
    let closed = committer.join().unwrap_or_else(|_| Err(Error::Setup("the committer panicked".into())));
    journal.stop();
    // Stop the runtime last, because it handles a second stop signal, which ends the process at once.
    runtime.shutdown_background();
    served.and_then(|restarts| closed.map(|()| restarts)).inspect(|_| tracing::info!("stopped"))
}

/// Reads the stored data into the `registry`, and starts the thread that makes all further changes.
fn start_committer(
    config: &Config,
    start: &StartFlags,
    members: &Members,
    registry: &Arc<Registry>,
    clock: &AwakeClock,
    listeners: (Vec<Listener>, Option<Arc<Feed>>),
) -> Result<Started> {
    let options = (commit_options(config, members), restore::ephemeral(config, start)?);
    restore::check_folder(config)?;
    let display = restore::ProgressDisplay::start();
    commit::start_feeding(registry.clone(), clock.clone(), options, listeners, &|at| display.show(at))
}

/// Returns the filter that decides what is logged.
#[deprecated(note = "use `config.log.filter`")]
pub fn log_directives(config: &Config) -> String {
    config.log.filter.clone()
}

/// Returns the settings for the paths under `/actuator`.
fn actuator(config: &Config, metrics: Arc<NodeMetrics>) -> Actuator {
    let exposes = |name| config.metrics.exposes(name);
    let collect: Collect = Arc::new(move || metrics.page());
    Actuator { info: exposes("info"), prometheus: exposes("prometheus"), collect }
}

/// Returns an empty registry, into which the stored data will be read. In a cluster, the registry also remembers
/// removed instances, so that the other nodes learn of each removal.
fn empty_registry(config: &Config) -> Arc<Registry> {
    let registry = Registry::default();
    if !config.standalone {
        registry.unlisted().keep();
    }
    Arc::new(registry)
}

fn runtime() -> Result<Runtime> {
    // With transparent huge pages, the small heap of every thread takes 2 MiB, which adds 20 MiB to an idle node. The
    // node also works when this call fails.
    #[cfg(target_os = "linux")]
    let _ = rustix::thread::disable_transparent_huge_pages(true);
    let mut builder = tokio::runtime::Builder::new_multi_thread();
    let runtime = builder.enable_all().thread_name("http").on_thread_start(commit::take_outcomes_together).build();
    runtime.map_err(|e| Error::Setup(format!("the runtime can't start: {e}")))
}

/// The ports of a node. No other process can use them any more, but connections are refused until the node listens on
/// them.
struct Sockets {
    /// For clients that use HTTP.
    http: Socket,
    /// For clients that use gRPC. `None` if this is switched off.
    grpc: Option<Socket>,
    /// For metrics. `None` if they are only served on the port for clients.
    metrics: Option<Socket>,
    files: Files,
}

impl Sockets {
    fn bind(config: &Config) -> Result<Self> {
        let (http, grpc) = listener::bind_pair(config)?;
        let metrics = config.metrics.bind.map(|(address, port)| listener::bind(address, port)).transpose()?;
        let files = Files::obtain(config, 1 + usize::from(grpc.is_some()));
        Ok(Self { http, grpc, metrics, files })
    }
}

/// Stops the exchange of data with the other members: first the replication of ephemeral instances and then Raft.
fn leave_cluster(runtime: &Runtime, driver: Option<Driver>, group: Option<Consensus>) {
    if let Some(driver) = driver {
        driver.stop();
    }
    if let Some(group) = group {
        runtime.block_on(group.stop());
    }
}

/// Everything that [`serve`] needs to accept clients and to react to changes of the configuration.
struct ServerSetup {
    config: Parsed,
    flags: Flags,
    start: StartFlags,
    app: Arc<App>,
    server: Server,
    grpc_server: Server,
    sockets: Sockets,
    /// Requests of operators to change the source of the member list. The source is either the file `cluster.conf` or
    /// an address server.
    switches: mpsc::Receiver<SwitchLookup>,
}

/// Serves until the node has to stop. Returns whether it has to start again.
fn serve(runtime: &Runtime, setup: ServerSetup, hangups: Signal, may_restart: bool) -> Result<bool> {
    let ServerSetup { config, flags, start, app, server, grpc_server, sockets, switches } = setup;
    runtime.block_on(async move {
        if let Some(cluster) = &app.cluster {
            cluster::wait_for_comparison(cluster, config.restore.peer_wait_ms).await;
        }
        tls::apply((&config.tls, &config.member_tls), &app, &server, &grpc_server)?;
        server.set_proxies(&config.added.proxies.trusted);
        let (failure, mut restarts) = (preload::run(&start.preload, &app).await?, Ok(false));
        let listener = listener::listen(sockets.http)?;
        let grpc_listener = sockets.grpc.map(listener::listen).transpose()?;
        let metrics_listener = sockets.metrics.map(listener::listen).transpose()?;
        if app.consensus.is_none() {
            accounts::ensure_admin(&config, &app).await?;
        }
        let stop = signals::stop_requested()?;
        let _backups = backups::start(&config, &app)?;
        announce(&listener, &app, &config);
        fitness::start(&app);
        age::start(&app)?;
        tokio::spawn(configurations::prune::run(app.clone(), restore::data_dir(&config)));
        tokio::spawn(downtime::judge(app.clone(), config.restore.max_downtime_ms));
        tokio::spawn(incidents::run(app.clone()));
        tokio::spawn(misses::run(app.clone()));
        tokio::spawn(notifications::run(app.clone()));
        app.console.restart.serve(restore::wall_now_ms());
        if let Some(cluster) = &app.cluster {
            cluster.serve();
        }
        systemd::ready(&systemd::status(&app));
        if start.owned {
            parent::report(app.clone(), &config, grpc_listener.as_ref(), metrics_listener.as_ref());
        }
        if let Some(listener) = metrics_listener {
            let (context, app) = (app.context.clone(), app.clone());
            let collect = Arc::new(move || Ok((app.actuator.collect)()? + &incidents::metrics::page(&app, None)));
            let alone = MetricsServer { context, collect };
            tokio::spawn(serve_metrics(server.clone(), listener, alone));
        }
        tokio::spawn(performance::run(numbers(app.registry.clone(), app.push.clone())));
        tokio::spawn(listener::excuse_silence(app.clone(), [server.clone(), grpc_server.clone()]));
        let max_connections = server.limits().max_connections;
        let watching = tokio::spawn(systemd::watch(app.clone()));
        if let Some(group) = &app.consensus {
            tokio::spawn(consensus::serve_after(group.clone(), config.restore.peer_wait_ms));
            tokio::spawn(consensus::publish_state(group.clone(), app.members.clone()));
            tokio::spawn(accounts::ensure_admin_of_group(config.clone(), app.clone()));
            tokio::spawn(token_keys::share(app.clone(), config.data_dir.clone()));
        }
        let group = app.consensus.clone();
        let member_lookup = MemberLookup::start(&config, app.members.clone(), group.clone())?;
        let named = late_list::names_this_node(Config::clone(&config), app.clone(), member_lookup.latest.subscribe());
        let (http_server, grpc, waits) = (server.clone(), grpc_server.clone(), grpc::waits(&config));
        let reload =
            Reload { flags, config, app: app.clone(), server: http_server, grpc_server: grpc, member_lookup, switches };
        let reloading = tokio::spawn(reload.run(hangups));
        let grpc = grpc_listener.map(|listener| GrpcServer::start(grpc_server, &app, waits, listener));
        let router = Arc::new(Router::new(app, max_connections));
        let answer = move |request, conn: Arc<Conn>| router.clone().answer(request, conn);
        let stop = async {
            restarts = tokio::select! { () = stop => Ok(false), error = failure => Err(error), () = named, if may_restart => Ok(true) };
            if let Some(grpc) = grpc {
                grpc.stop().await;
            }
            if let Some(group) = group {
                group.step_aside().await;
            }
            if restarts == Ok(true) { systemd::reloading() } else { systemd::stopping(server.drain()) }
            reloading.abort();
        };
        let cut = server.run(listener, answer, stop).await;
        watching.abort();
        if cut > 0 {
            tracing::warn!(connections = cut, "connections were closed before their requests were finished");
        }
        restarts
    })
}

/// Serves metrics on a port of their own. When the node stops, this port stays open until the last requests of clients
/// are finished.
async fn serve_metrics(main: Server, listener: TcpListener, alone: MetricsServer) {
    let address = listener.local_addr().map(|address| address.to_string()).unwrap_or_default();
    tracing::info!(address, "metrics are served on a separate port");
    let alone = Arc::new(alone);
    let answer = move |request, _: Arc<Conn>| {
        let alone = alone.clone();
        async move { alone.answer(request).await }
    };
    let limits = Limits { max_connections: METRICS_CONNECTIONS, ..Limits::default() };
    main.with_same_proxies(limits).run(listener, answer, std::future::pending()).await;
}

fn announce(listener: &TcpListener, app: &App, config: &Config) {
    let address = listener.local_addr().map(|address| address.to_string()).unwrap_or_default();
    tracing::info!("this is nacre {}", release::description());
    tracing::info!(
        address,
        context = app.context,
        services = app.registry.service_count(),
        instances = app.registry.instance_count(),
        "Nacos started successfully in {} mode. use embedded storage",
        if app.cluster.is_some() { "cluster" } else { "stand alone" }
    );
    // A node that listens on all addresses names the one by which others know it.
    let host =
        if config.bind.is_some_and(|ip| !ip.is_unspecified()) { address.clone() } else { app.members.own().address() };
    let scheme = if config.tls.certificate.is_some() { "https" } else { "http" };
    let (logins, tls) = (config.logins_in_words(), config.tls_in_words());
    tracing::info!("the console is at {scheme}://{host}{}/ (logins: {logins}; TLS: {tls})", app.context);
    lookup::log_members(&app.members);
    accounts::warn_if_unused(app);
    if app.state().store_settings.durability == settings::Durability::Off {
        tracing::warn!("the durability is off, so configurations are not kept when this node stops");
    } else {
        room::warn_if_small(app, &config.data_dir);
    }
    if app.auth.has_logins() {
        return;
    }
    if !address.starts_with("127.") && !address.starts_with("[::1]") {
        tracing::warn!("authentication is off, so everybody who can reach this address can change the registry");
    }
}

/// Returns a function that reads the numbers for the performance log. The times of pushes (messages about changed
/// services) are -1 when no subscriber has acknowledged a push lately.
fn numbers(registry: Arc<Registry>, push: Push) -> impl Fn() -> Numbers {
    move || {
        let costs = push.costs();
        Numbers {
            services: registry.service_count(),
            instances: registry.instance_count(),
            max_push_ms: costs.max_ms.map_or(-1, |ms| i64::try_from(ms).unwrap_or(i64::MAX)),
            avg_push_ms: costs.avg_ms.map_or(-1, |ms| ms as i64),
        }
    }
}

/// Returns the functions that are called after every change of the data. They inform the health checks, the
/// subscribers, the console and the other members.
fn listeners(
    config: &Config,
    inbox: &Inbox,
    push: &Push,
    events: &Arc<Events>,
    notes: &PendingChanges,
) -> Vec<Listener> {
    let (inbox, push, events, notes) = (inbox.clone(), push.clone(), events.clone(), notes.clone());
    let mut listeners: Vec<Listener> = vec![
        Box::new(move |changes| inbox.note(changes)),
        Box::new(move |changes| push.note(changes)),
        Box::new(move |changes| events.tally(changes)),
    ];
    if !config.standalone {
        listeners.push(Box::new(move |changes| notes.add_all(changes)));
    }
    listeners
}

fn live(config: &Parsed) -> LiveSettings {
    let http = &config.http;
    let live = LiveSettings::new(http.cors_allow_origins.clone(), http.max_body_bytes, http.max_peer_body_bytes);
    live.set_hosts(config.added.guards.hosts.clone());
    live
}

fn limits(config: &Config) -> Limits {
    Limits {
        max_connections: config.http.max_connections,
        max_head_bytes: config.http.max_header_bytes,
        head_timeout_ms: config.http.head_timeout_ms,
        body_timeout_ms: config.http.body_timeout_ms,
        idle_timeout_ms: config.http.idle_timeout_ms,
        drain_ms: config.http.drain_ms,
        ..Limits::default()
    }
}

fn commit_options(config: &Config, members: &Members) -> commit::Options {
    commit::Options {
        store: restore::options(config),
        max_downtime_ms: config.restore.max_downtime_ms,
        node: ownership::hash(&members.own().address()),
        queue_len: config.commit.queue_len,
        batch_rows: config.commit.batch_rows,
        on_failure: match config.store.on_failure {
            settings::OnFailure::Refuse => commit::OnFailure::Refuse,
            settings::OnFailure::Memory => commit::OnFailure::Memory,
        },
    }
}

/// Returns the hosts that health checks may contact.
fn check_reach(config: &Parsed) -> Reach {
    let checks = &config.added.checks;
    Reach { networks: checks.networks.clone(), allows_names: checks.allows_names }
}

fn health_options(config: &Config, is_owner: IsOwner, notes: &PendingChanges) -> health::Options {
    let (naming, notes) = (&config.naming, notes.clone());
    health::Options {
        expire_instance: naming.expire_instance,
        clean_empty: naming.empty_service_clean.then_some((naming.clean_initial_delay_ms, naming.clean_period_ms)),
        is_owner,
        ask: (!config.standalone).then(|| -> AskPeers { Arc::new(move |key| notes.add_silent(key)) }),
    }
}
