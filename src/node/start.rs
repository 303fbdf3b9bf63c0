//! Starts the parts of a node, up to the moment at which it could accept clients.

use std::sync::Arc;

use futures_util::FutureExt as _;
use tokio::sync::mpsc;

use super::cluster::{self, SharedState};
use super::figures::{self, NodeMetrics};
use super::listener::{self, Sockets};
use super::serve::Opened;
use super::{Parts, access, accounts, consensus, grpc, preload, restore, tls};
use crate::api::accounts::lapse;
use crate::api::accounts::outsiders::Servers;
use crate::api::records::Console;
use crate::api::records::events::Events;
use crate::api::{App, AppParts, SwitchLookup, subscriptions};
use crate::auth::Auth;
use crate::cluster::driver::PendingChanges;
use crate::cluster::members::Members;
use crate::cluster::{Cluster, ownership};
use crate::commit::feed::Feed;
use crate::commit::{self, Followers, Listener};
use crate::error::Result;
use crate::health::checks::reach::Reach;
use crate::health::counters::HealthCounters;
use crate::health::{self, AskPeers, Health, Inbox};
use crate::journal::{self, Journal};
use crate::model::clock::{AWAKE_START_MS, AwakeClock};
use crate::net::server::Server;
use crate::os::clock::wall_now_ms;
use crate::os::network::own_names;
use crate::os::task::erased;
use crate::push::Push;
use crate::registry::Registry;
use crate::settings::Config;
use crate::settings::flags::StartFlags;
use crate::store::Progress;
use crate::store::tools::settle_restore;
use crate::telemetry::process::ProcessMeter;

/// A node that has read its stored data.
struct Restored {
    shared: SharedState,
    audience: Audience,
    console: Console,
    journal: Journal,
    servers: Servers,
    auth: Auth,
}

/// The parts that are told of every change of the data.
struct Audience {
    health: Inbox,
    push: Push,
    console: Arc<Events>,
    peers: PendingChanges,
}

/// What has been started around the restored data, and the use cases need to know.
struct Surroundings {
    port: u16,
    health: Arc<HealthCounters>,
    cluster: Option<Arc<Cluster>>,
    server: Server,
    grpc_server: Server,
    switch_lookup: mpsc::Sender<SwitchLookup>,
}

impl Parts {
    /// Starts all parts, and opens the ports. Clients get no answer before [`Parts::serve`]. `progress` hears how far
    /// the stored data have been read, and is dropped then. It is boxed so that this function is compiled only once.
    pub(crate) fn open(
        &mut self,
        mut config: Config,
        start: &StartFlags,
        progress: Box<dyn Fn(Progress)>,
    ) -> Result<Opened> {
        let process = ProcessMeter::start();
        let started_ms = wall_now_ms();
        settle_restore(&config.data_dir)?;
        access::complete(&mut config)?;
        cluster::check_members(&config)?;
        let sockets = Sockets::bind(&config)?;
        let port = listener::port(&sockets.http).unwrap_or(config.port);
        let members = self.runtime.block_on(cluster::find_members(&mut config, port))?;
        access::Lacks::of_config(&config).check(&access::hosts_of_peers(&members))?;
        let restored = self.restore(&config, start, members, started_ms, progress)?;
        let is_newcomer = !config.standalone && restored.shared.registry.row_count() == 0;
        let health = self.check_health(&config, &restored, sockets.files.checks)?;
        let cluster = self.join_cluster(&config, &restored)?;
        let (server, grpc_server) =
            Server::pair(listener::limits(&config), grpc::limits(&config), sockets.files.connections);
        let (switch_lookup, switches) = mpsc::channel(1);
        let around = Surroundings { port, health, cluster, server, grpc_server, switch_lookup };
        let app = self.assemble(&config, restored, &around, process);
        lapse::set_newcomer(&app, is_newcomer);
        self.sender = Some(subscriptions::start_sender(&app, config.bind)?);
        let Surroundings { server, grpc_server, .. } = around;
        self.runtime.block_on(async {
            if let Some(cluster) = &app.cluster {
                cluster::wait_for_comparison(cluster, config.restore.peer_wait_ms).await;
            }
            tls::apply((&config.tls, &config.member_tls), &app, &server, &grpc_server)?;
            server.set_proxies(&config.proxies.trusted);
            let failure = preload::run(&start.preload, &app).await?.boxed();
            let http = listener::listen(sockets.http)?;
            let grpc = sockets.grpc.map(listener::listen).transpose()?;
            let metrics = sockets.metrics.map(listener::listen).transpose()?;
            if app.consensus.is_none() {
                accounts::ensure_admin(&config, &app).await?;
            }
            Ok(Opened { config, app, server, grpc_server, http, grpc, metrics, dns: sockets.dns, switches, failure })
        })
    }

    /// Reads the stored data into a new registry, and starts the committer and the journal.
    fn restore(
        &mut self,
        config: &Config,
        start: &StartFlags,
        members: Arc<Members>,
        started_ms: u64,
        progress: Box<dyn Fn(Progress)>,
    ) -> Result<Restored> {
        let clock = AwakeClock::starting_at(AWAKE_START_MS);
        let registry = Arc::new(cluster::new_registry(config));
        let audience = Audience {
            health: Inbox::default(),
            push: Push::new(clock.clone(), config.push_allow_client_ip.clone()),
            console: Arc::new(Events::new(registry.clone())),
            peers: PendingChanges::default(),
        };
        let feed = Arc::new(Feed::default());
        let options = commit_options(config, &members);
        let ephemeral = restore::ephemeral(config, start)?;
        restore::check_folder(config)?;
        let (to_journal, contents) = std::sync::mpsc::sync_channel(1);
        let inbox = audience.health.clone();
        let read_restored = Box::new(move |registry: &Registry| {
            let listing = Arc::new(registry.listing());
            inbox.note_restored(listing.clone());
            // Nobody receives this if the start has failed meanwhile.
            let _ = to_journal.send(journal::Contents::of(registry, listing));
        });
        let followers = Followers { listeners: audience.listeners(config), feed: Some(feed.clone()), read_restored };
        let started =
            commit::start_with_followers(registry.clone(), clock.clone(), options, ephemeral, followers, &progress)?;
        drop(progress);
        restore::note_origin(config, &started.restored);
        let journal = restore::start_journal(config, &registry, &started, feed, contents);
        self.committer = Some((started.commit.clone(), started.thread));
        let journal = self.journal.insert(journal?).clone();
        access::check_password(config, registry.settings())?;
        let restart = restore::finish(config, &registry, &audience.push, &started.restored, started_ms);
        let console = Console::new(restart, audience.console.clone(), started.stats);
        let servers = accounts::servers(config)?;
        let shared = SharedState { registry, members, commit: started.commit, clock };
        Ok(Restored { shared, audience, console, journal, servers, auth: accounts::auth(config)? })
    }

    /// Starts the timers for beats, and the active checks, of which at most `checks` run at a time.
    fn check_health(&mut self, config: &Config, restored: &Restored, checks: usize) -> Result<Arc<HealthCounters>> {
        let SharedState { registry, members, commit, clock } = restored.shared.clone();
        let naming = &config.naming;
        let peers = restored.audience.peers.clone();
        let options = health::Options {
            expire_instance: naming.expire_instance,
            clean_empty: naming.empty_service_clean.then_some((naming.clean_initial_delay_ms, naming.clean_period_ms)),
            is_owner: cluster::is_owner(members, registry.clone()),
            ask: (!config.standalone).then(|| -> AskPeers { Arc::new(move |key| peers.add_silent(key)) }),
        };
        let allowed = &config.checks;
        let own_names = own_names(&restored.shared.members.own().ip);
        let reach = Reach { networks: allowed.networks.clone(), allows_names: allowed.allows_names, own_names };
        let longest_ms = config.restore.max_downtime_ms;
        let isolation = (config.standalone && allowed.detects_isolation && longest_ms > 0)
            .then(|| health::isolation::Watch::new(&registry, reach.clone(), longest_ms));
        let patience = health::Patience { away_ms: config.waits.member_lost_ms, isolation };
        let inbox = restored.audience.health.clone();
        let health = Health::start((reach, checks), patience, registry, commit, clock, inbox, options)?;
        Ok(self.health.insert(health).counters())
    }

    /// Starts Raft and the replication of ephemeral instances. The result is `None` if the node runs alone.
    fn join_cluster(&mut self, config: &Config, restored: &Restored) -> Result<Option<Arc<Cluster>>> {
        let Restored { shared, audience, console, .. } = restored;
        let report = &console.restart.report;
        let cluster = cluster::prepare(config, shared, audience.peers.clone(), report, self.runtime())?;
        self.group = self.runtime.block_on(consensus::start(config, shared, report, cluster.as_ref()))?;
        self.driver = cluster::start(cluster.as_ref(), self.runtime())?;
        Ok(cluster)
    }

    /// Puts together all that the use cases work with, and the metrics of all parts.
    fn assemble(&self, config: &Config, restored: Restored, around: &Surroundings, process: ProcessMeter) -> Arc<App> {
        let SharedState { registry, members, commit, clock } = restored.shared;
        let metrics = Arc::new(NodeMetrics {
            health: around.health.clone(),
            server: around.server.clone(),
            grpc_server: around.grpc_server.clone(),
            process,
            render_lock: Default::default(),
        });
        let collected = metrics.clone();
        let parts = AppParts {
            registry,
            commit,
            clock,
            members,
            cluster: around.cluster.clone(),
            consensus: self.group.clone(),
            port: around.port,
            push: restored.audience.push,
            auth: restored.auth,
            journal: restored.journal,
            console: restored.console,
            traffic: crate::http::routes::traffic(&crate::console::routes::ROUTES),
            collect: Arc::new(move |app| collected.page(app)),
            switch_lookup: around.switch_lookup.clone(),
        };
        let app = Arc::new(App::new(config, parts));
        *app.outsiders.servers.write() = restored.servers;
        self.runtime.spawn(erased(figures::keep_history(app.clone(), metrics)));
        app
    }
}

impl Audience {
    /// Returns the functions that the committer calls after every change.
    fn listeners(&self, config: &Config) -> Vec<Listener> {
        let (health, push, console, peers) =
            (self.health.clone(), self.push.clone(), self.console.clone(), self.peers.clone());
        let mut listeners: Vec<Listener> = vec![
            Box::new(move |changes| health.note(changes)),
            Box::new(move |changes| push.note(changes)),
            Box::new(move |changes| console.record(changes)),
        ];
        if !config.standalone {
            listeners.push(Box::new(move |changes| peers.add_all(changes)));
        }
        listeners
    }
}

fn commit_options(config: &Config, members: &Members) -> commit::Options {
    commit::Options {
        store: restore::options(config),
        max_downtime_ms: config.restore.max_downtime_ms,
        node: ownership::hash(&members.own().address()),
        queue_len: config.commit.queue_len,
        batch_rows: config.commit.batch_rows,
        on_failure: config.store.on_failure,
    }
}
