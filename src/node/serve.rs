//! Lets a node whose parts have started accept clients, and starts the tasks that run beside the requests.

use std::net::{Ipv4Addr, SocketAddr};
use std::sync::Arc;
use std::time::Duration;

use futures_util::FutureExt as _;
use futures_util::future::{BoxFuture, select};
use tokio::net::TcpListener;
use tokio::sync::{mpsc, oneshot};
use tokio::task::JoinHandle;

use super::dns::{DnsServer, DnsSockets};
use super::grpc::{self, GrpcServer};
use super::lookup::{self, MemberLookup};
use super::reload::{Reload, Reloader};
use super::{Controls, Parts, accounts, backups, consensus, downtime, late_list, listener, restore, token_keys};
use crate::alarms;
use crate::api::accounts::{directory, lapse};
use crate::api::admit::callers;
use crate::api::{App, SwitchLookup, age, configurations, empty, fitness, former, incidents, room};
use crate::error::{Error, Result};
use crate::http::actuator::MetricsServer;
use crate::http::router::Router;
use crate::model::Durability;
use crate::net::conn::Conn;
use crate::net::entrances::Entrances;
use crate::net::server::{Limits, Server};
use crate::os::clock::wall_now_ms;
use crate::os::task::erased;
use crate::push::Push;
use crate::registry::Registry;
use crate::settings::{Config, GrpcPort};
use crate::telemetry::performance::{self, Numbers};

/// Maximum number of open connections to the separate port for metrics.
const METRICS_CONNECTIONS: usize = 32;

/// A node whose ports are open, but which has not accepted a client yet.
pub(crate) struct Opened {
    pub(super) config: Config,
    pub(super) app: Arc<App>,
    pub(super) server: Server,
    pub(super) grpc_server: Server,
    pub(super) http: TcpListener,
    pub(super) grpc: Option<TcpListener>,
    pub(super) metrics: Option<TcpListener>,
    pub(super) dns: Option<DnsSockets>,
    /// Requests of operators to change the source of the member list.
    pub(super) switches: mpsc::Receiver<SwitchLookup>,
    pub(super) failure: BoxFuture<'static, Error>,
}

/// What whoever runs a node can know of it, and do with it, while it serves.
pub(crate) struct Serving {
    pub(crate) app: Arc<App>,
    pub(crate) addresses: Addresses,
    pub(crate) reloader: Reloader,
    /// Returns how long a stop would now wait for the requests in progress.
    pub(crate) drain: Box<dyn Fn() -> Duration>,
    /// Ends if a member can't be filled by `--preload`, or if a thread that accepts clients has panicked.
    pub(crate) failure: BoxFuture<'static, Error>,
    /// Ends when the node has to start again to become the member that its list names.
    pub(crate) listed: BoxFuture<'static, ()>,
}

/// Where a program on this machine reaches a node.
#[derive(Debug)]
pub(crate) struct Addresses {
    pub(crate) http: SocketAddr,
    pub(crate) url: String,
    pub(crate) grpc_port: Option<u16>,
    pub(crate) metrics_port: Option<u16>,
}

impl Opened {
    /// Lets a kit make the node fail. Without this call, nobody can.
    pub(crate) fn controls(&self) -> Controls {
        Controls::new(&self.app, &self.server, &self.grpc_server)
    }

    fn addresses(&self) -> Addresses {
        let port_of = |listener: &Option<TcpListener>| Some(listener.as_ref()?.local_addr().ok()?.port());
        let ip = self.config.bind.filter(|ip| !ip.is_unspecified()).unwrap_or(Ipv4Addr::LOCALHOST.into());
        let http = SocketAddr::new(ip, self.app.port);
        let url = format!("{}://{http}{}", scheme(&self.config), self.app.context);
        let grpc_port = (self.config.grpc_port != GrpcPort::Off).then(|| port_of(&self.grpc).unwrap_or(http.port()));
        Addresses { http, url, grpc_port, metrics_port: port_of(&self.metrics) }
    }
}

impl Parts {
    /// Accepts clients until [`Parts::close_ports`].
    pub(crate) fn serve(&mut self, opened: Opened) -> Result<Serving> {
        let runtime = self.runtime().clone();
        let _inside = runtime.enter();
        let addresses = opened.addresses();
        let Opened { config, app, server, grpc_server, http, grpc, metrics, dns, switches, failure } = opened;
        self.backups = backups::start(&config, &app)?;
        let failure = match dns {
            Some(sockets) => {
                let (alive, ended) = oneshot::channel();
                self.dns = Some(DnsServer::start(sockets, &app, &server, alive)?);
                or_end(failure, ended, "the node no longer answers DNS")
            }
            None => failure,
        };
        announce(&http, &app, &config);
        start_tasks(&config, &app)?;
        tokio::spawn(erased(listener::excuse_silence(app.clone(), [server.clone(), grpc_server.clone()])));
        if let Some(listener) = metrics {
            tokio::spawn(erased(serve_metrics(server.clone(), listener, app.clone())));
        }
        let member_lookup = MemberLookup::start(&config, app.members.clone(), self.group.clone());
        let listed = late_list::names_this_node(Config::clone(&config), app.clone(), member_lookup.latest.subscribe());
        let grpc = addresses.grpc_port.map(|_| {
            let address = grpc.as_ref().unwrap_or(&http).local_addr().map(|own| own.to_string()).unwrap_or_default();
            tracing::info!(address, "clients of Nacos 2.x and 3.x can connect by gRPC");
            let entrances = Entrances { listener: grpc, handover: Some(server.hand_over_grpc()) };
            GrpcServer::start(grpc_server.clone(), &app, grpc::waits(&config), entrances)
        });
        let router = Arc::new(Router::new(app.clone(), server.limits().max_connections));
        let read_list = member_lookup.last_look(&config);
        let (reloads, requests) = mpsc::channel(1);
        let reload = Reload { config, app: app.clone(), server: server.clone(), grpc_server, member_lookup, switches };
        let reloading = tokio::spawn(erased(reload.run(requests)));
        let (close, closing) = oneshot::channel();
        let group = self.group.clone();
        let registry = app.registry.clone();
        let is_kept = app.store_settings.durability != Durability::Off;
        let audience = if is_kept { Some(tokio::spawn(erased(former::keep(app.clone())))) } else { None };
        let leave = async move {
            let _ = closing.await;
            audience.iter().for_each(JoinHandle::abort);
            registry.machines().note_stop();
            if let Some(grpc) = grpc {
                grpc.stop().await;
            }
            if let Some(group) = group {
                read_list.await;
                group.step_aside().await;
            }
            reloading.abort();
        };
        let accepting = accept(server.clone(), http, router, leave);
        // Connections are accepted on a thread of their own, so that they don't wait behind the requests of others.
        let handle = runtime.clone();
        let (is_accepting, ended) = oneshot::channel::<()>();
        let thread = runtime.spawn_blocking(move || {
            let _is_accepting = is_accepting;
            handle.block_on(accepting);
        });
        self.ports = Some((close, thread));
        let failure = or_end(failure, ended, "the node no longer accepts clients");
        let drain = Box::new(move || server.drain());
        Ok(Serving { app, addresses, reloader: Reloader(reloads), drain, failure, listed: listed.boxed() })
    }
}

/// Lets `failure` also end when a thread drops the sender of `ended`.
fn or_end(
    failure: BoxFuture<'static, Error>,
    ended: oneshot::Receiver<()>,
    text: &'static str,
) -> BoxFuture<'static, Error> {
    select(failure, ended.map(|_| Error::Setup(text.into()))).map(|first| first.factor_first().0).boxed()
}

/// Starts the tasks that need nothing but `app`, and tells the other parts that the node serves.
fn start_tasks(config: &Config, app: &Arc<App>) -> Result<()> {
    fitness::start(app);
    empty::start(app);
    age::start(app)?;
    tokio::spawn(erased(configurations::prune::run(app.clone(), restore::data_dir(config))));
    tokio::spawn(erased(downtime::judge(app.clone(), config.restore.max_downtime_ms)));
    lapse::follow(app, config);
    app.registry.hearing().refusals.set_limit(app.clock.now_ms().saturating_add(config.restore.max_downtime_ms));
    callers::follow(app, config);
    crate::api::dns::follow(app, config);
    tokio::spawn(erased(directory::review::run(app.clone())));
    tokio::spawn(erased(alarms::incidents::run(app.clone())));
    tokio::spawn(erased(alarms::misses::run(app.clone())));
    tokio::spawn(erased(alarms::notifications::run(app.clone())));
    app.commit.end_downtime();
    app.console.restart.serve(wall_now_ms());
    if let Some(cluster) = &app.cluster {
        cluster.serve();
    }
    tokio::spawn(erased(performance::run(numbers(app.registry.clone(), app.push.clone()))));
    if let Some(group) = &app.consensus {
        tokio::spawn(erased(consensus::serve_after(group.clone(), app.members.clone(), config.restore.peer_wait_ms)));
        tokio::spawn(erased(consensus::publish_state(group.clone(), app.members.clone())));
        tokio::spawn(erased(accounts::ensure_admin_of_group(config.clone(), app.clone())));
        tokio::spawn(erased(token_keys::share(app.clone(), config.data_dir.clone())));
    }
    Ok(())
}

/// Answers clients over HTTP until `leave` has ended and their requests are finished.
async fn accept(server: Server, listener: TcpListener, router: Arc<Router>, leave: impl Future<Output = ()>) {
    let answer = move |request, conn: Arc<Conn>| router.clone().answer(request, conn);
    let cut = server.run(listener, answer, leave).await;
    if cut > 0 {
        tracing::warn!(connections = cut, "connections were closed before their requests were finished");
    }
}

/// Serves metrics on a port of their own. When the node stops, this port stays open until the last requests of clients
/// are finished.
async fn serve_metrics(main: Server, listener: TcpListener, app: Arc<App>) {
    let address = listener.local_addr().map(|address| address.to_string()).unwrap_or_default();
    tracing::info!(address, "metrics are served on a separate port");
    let context = app.context.clone();
    let collect = Arc::new(move || Ok((app.actuator.collect)(&app)? + &incidents::metrics::page(&app, None)));
    let alone = Arc::new(MetricsServer { context, collect });
    let answer = move |request, _: Arc<Conn>| {
        let alone = alone.clone();
        async move { alone.answer(request).await }
    };
    let limits = Limits { max_connections: METRICS_CONNECTIONS, ..Limits::default() };
    main.with_same_proxies(limits).run(listener, answer, std::future::pending()).await;
}

fn scheme(config: &Config) -> &'static str {
    if config.tls.certificate.is_some() { "https" } else { "http" }
}

/// Logs what a user needs first, and then the lines for which scripts of Nacos wait.
fn announce(listener: &TcpListener, app: &App, config: &Config) {
    let address = listener.local_addr().map(|address| address.to_string()).unwrap_or_default();
    // A node that listens on all addresses names the one by which others know it.
    let host =
        if config.bind.is_some_and(|ip| !ip.is_unspecified()) { address.clone() } else { app.members.own().address() };
    tracing::info!("the console is at {}://{host}{}/ (TLS: {})", scheme(config), app.context, config.tls_in_words());
    if config.is_bounded() && !config.auth.enabled {
        let (logins, callers) = (config.logins_in_words(), config.callers_in_words());
        tracing::info!("authentication is {logins}, and the node serves {callers}");
    } else if app.auth.has_logins() || address.starts_with("127.") || address.starts_with("[::1]") {
        tracing::info!("authentication is {}", config.logins_in_words());
    } else {
        tracing::warn!(
            "authentication is off, so everybody who can reach this address can change the registry, and read, change and \
             delete configurations"
        );
    }
    accounts::warn_if_unused(app);
    if app.store_settings.durability == Durability::Off {
        tracing::warn!("the durability is off, so configurations are not kept when this node stops");
    } else {
        room::warn_if_small(app, &config.data_dir);
    }
    tracing::info!(
        address,
        context = app.context,
        services = app.registry.service_count(),
        instances = app.registry.instance_count(),
        "Nacos started successfully in {} mode. use embedded storage",
        if app.cluster.is_some() { "cluster" } else { "stand alone" }
    );
    lookup::log_members(&app.members);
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
