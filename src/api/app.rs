//! Gives use cases access to the other parts of this node, such as the registry and the settings.

use std::sync::{Arc, OnceLock, Weak};

use ipnet::IpNet;
use parking_lot::RwLock;
use tokio::sync::{Semaphore, mpsc, oneshot};

use super::accounts::lapse::{self, Lapse};
use super::accounts::{logouts, outsiders};
use super::admit::callers::Callers;
use super::backups::Backups;
use super::configurations;
use super::current::Rounds;
use super::dns;
use super::empty::Beginning;
use super::fitness::Unfit;
use super::former::Former;
use super::kit::recovery::Roll;
use super::live::LiveSettings;
use super::records::Console;
use super::room::{Disks, GivenWay};
use super::survey::MAX_SURVEYS;
use super::survey::clients::Connections;
use super::traffic::Traffic;
use crate::alarms::Alarms;
use crate::auth::Auth;
use crate::cluster::Cluster;
use crate::cluster::members::Members;
use crate::commit::{Author, Commit};
use crate::consensus::Consensus;
use crate::error::Result;
use crate::journal::Journal;
use crate::model::account::ADMIN_ROLE;
use crate::model::clock::AwakeClock;
use crate::model::command::{Command, Outcome};
use crate::model::fact::Stamp;
use crate::model::fault::Faults;
use crate::model::settings::Switches;
use crate::model::status::ServerStatus;
use crate::net::work_queue::{WorkQueue, spare_threads};
use crate::os::network::{Interfaces, own_names};
use crate::push::Push;
use crate::registry::Registry;
use crate::settings::{Config, JournalSettings, Lookup, NamedBy, StoreSettings, V1Like};

/// How many slow requests may wait for a thread, for example searches. Each client address has at most one of them in
/// the queue.
pub(crate) const SLOW_ANSWERS_WAITING: usize = 64;

/// A function that returns the metrics of this node in the text format of Prometheus. It reads files and visits every
/// registered instance. That takes a while, so it must not run on the threads that answer requests.
pub(crate) type Collect = Arc<dyn Fn(&App) -> Result<String> + Send + Sync>;

/// The settings of `/actuator` on the main HTTP port. They say which parts of `/actuator` clients can read.
pub(crate) struct Actuator {
    /// Whether `/actuator/info` shows the version of nacre.
    pub info: bool,
    /// Whether `/actuator/prometheus` shows the metrics.
    pub prometheus: bool,
    /// The function that collects the metrics for `/actuator/prometheus`.
    pub collect: Collect,
}

/// A request about where this node reads the list of cluster members from.
pub(crate) struct SwitchLookup {
    /// Where to read the list of members from now on: the file `cluster.conf` or an address server. `None` keeps the
    /// source, and fails unless the node has taken up what the file has now.
    pub to: Option<Lookup>,
    /// Receives the result of the change. If the node can't read the list of members from the new source, the result is
    /// an error, and the node keeps the old source.
    pub outcome: oneshot::Sender<Result<()>>,
}

/// The parts of this node that use cases work with, and the settings and state that they share.
pub(crate) struct App {
    /// All services and their instances, in memory.
    pub(crate) registry: Arc<Registry>,
    /// Carries out commands, such as the registration of an instance. Every change to the store and the registry goes
    /// through it.
    pub(crate) commit: Commit,
    /// The clock that measures how long ago an instance sent its last heartbeat.
    pub(crate) clock: AwakeClock,
    /// The context path, which all paths of the API begin with, such as `/nacos`. It may be empty.
    pub(crate) context: String,
    /// The members of the cluster, including this node.
    pub(crate) members: Arc<Members>,
    /// Exchanges ephemeral instances (those that are removed when their heartbeats stop) with the other members of the
    /// cluster. `None` if this node runs without a cluster.
    pub(crate) cluster: Option<Arc<Cluster>>,
    /// The Raft group, by which all members agree on persistent data. `None` if this node runs without a cluster.
    pub(crate) consensus: Option<Consensus>,
    /// The HTTP port of this node. Some answers contain it.
    pub(crate) port: u16,
    /// The value of the configuration property `nacos.functionMode`. Some answers contain it.
    pub(crate) function_mode: Option<String>,
    /// Settings of the HTTP API that can change without a restart.
    pub(crate) live: LiveSettings,
    /// Notifies subscribers when the instances of a service change.
    pub(crate) push: Push,
    /// Checks logins and rights.
    pub(crate) auth: Auth,
    pub(crate) callers: Callers,
    pub(crate) dns: dns::Shared,
    /// The patterns of this machine's host names, in lower case.
    pub(crate) own_names: Vec<String>,
    /// Counts the answered requests by route and status, for the metrics.
    pub(crate) traffic: Traffic,
    /// Says which paths below `/actuator` are open to clients, for example the one for the metrics. Also contains the
    /// function that collects the metrics.
    pub(crate) actuator: Actuator,
    /// Data that the web console keeps between requests.
    pub(crate) console: Console,
    /// Asks a background task to read the list of cluster members from another source, for example from an address
    /// server instead of the file `cluster.conf`.
    pub(crate) switch_lookup: mpsc::Sender<SwitchLookup>,
    pub(crate) store_settings: StoreSettings,
    /// The largest number of writes that may wait for the store.
    pub(crate) queue_len: usize,
    /// Whether `nacos.standalone` is set.
    pub(super) is_alone_on_purpose: bool,
    /// Which setting asks for a cluster, if the node runs alone nevertheless.
    pub(super) unmet_cluster: Option<&'static str>,
    pub(crate) v1_like: V1Like,
    /// The networks in which the ports of instances may be tried. An empty list allows all.
    pub(super) allowed_networks: Vec<IpNet>,
    pub(super) interfaces: Interfaces,
    /// The quota, and what else the use cases of configurations share.
    pub(crate) configurations: configurations::Shared,
    pub(super) values: super::values::Shared,
    /// The connected clients. This stays empty on a node without a port for gRPC.
    pub(crate) connections: OnceLock<Weak<dyn Connections>>,
    /// Limits the surveys that ask the other members at the same time.
    pub(super) survey_turns: Arc<Semaphore>,
    /// The latest verdict on this member. `None` while it is fit.
    pub(crate) unfit: RwLock<Option<Unfit>>,
    /// What the disks of the members allow. It is `None` on a node without peers.
    pub(super) disks: RwLock<Option<Disks>>,
    pub(crate) given_way: GivenWay,
    pub(super) rounds: Arc<Rounds>,
    pub(super) searches_of_watches: WorkQueue,
    /// Does the slow work of requests, such as an export or the hashing of a new password.
    pub(crate) slow_answers: WorkQueue,
    pub(crate) journal: Journal,
    pub(crate) journal_settings: JournalSettings,
    pub(crate) outsiders: outsiders::Shared,
    pub(super) lapse: Lapse,
    pub(super) former: Former,
    pub(super) beginning: Beginning,
    pub(super) logouts: logouts::File,
    pub(crate) alarms: Alarms,
    pub(crate) backups: Backups,
    pub(crate) faults: Arc<Faults>,
    /// This stays empty on a node without a kit.
    pub(crate) roll: OnceLock<Roll>,
}

/// The running parts from which an [`App`] is made. Its fields of the same names describe them.
pub(crate) struct AppParts {
    pub(crate) registry: Arc<Registry>,
    pub(crate) commit: Commit,
    pub(crate) clock: AwakeClock,
    pub(crate) members: Arc<Members>,
    pub(crate) cluster: Option<Arc<Cluster>>,
    pub(crate) consensus: Option<Consensus>,
    pub(crate) port: u16,
    pub(crate) push: Push,
    pub(crate) auth: Auth,
    pub(crate) journal: Journal,
    pub(crate) console: Console,
    pub(crate) traffic: Traffic,
    pub(crate) collect: Collect,
    pub(crate) switch_lookup: mpsc::Sender<SwitchLookup>,
}

impl App {
    /// Puts the running `parts` together with the state of the use cases, which begins empty.
    pub(crate) fn new(config: &Config, parts: AppParts) -> Self {
        let http = &config.http;
        let live = LiveSettings::new(http.cors_allow_origins.clone(), http.max_body_bytes, http.max_peer_body_bytes);
        live.set_hosts(config.guards.hosts.clone());
        let alarms = Alarms::default();
        *alarms.notifications.settings.write() = config.notify.0.clone();
        let own_names = own_names(&parts.members.own().ip);
        let unsure_until_ms = dns::unsure_until_ms(&parts.console.restart, parts.clock.now_ms());
        let exposes = |name| config.metrics.exposes(name);
        Self {
            values: super::values::Shared::new(config, parts.registry.configurations()),
            registry: parts.registry,
            commit: parts.commit,
            clock: parts.clock,
            context: config.context_path.clone(),
            members: parts.members,
            cluster: parts.cluster,
            consensus: parts.consensus,
            port: parts.port,
            function_mode: config.function_mode.map(str::to_owned),
            live,
            push: parts.push,
            logouts: logouts::File::restore(config, &parts.auth),
            auth: parts.auth,
            callers: Callers::new(config),
            dns: dns::Shared::new(&config.dns, unsure_until_ms),
            beginning: Beginning::restore(config),
            own_names,
            traffic: parts.traffic,
            actuator: Actuator { info: exposes("info"), prometheus: exposes("prometheus"), collect: parts.collect },
            former: Former::restore(&config.data_dir, parts.console.restart.report.created),
            console: parts.console,
            switch_lookup: parts.switch_lookup,
            store_settings: config.store.clone(),
            queue_len: config.commit.queue_len,
            is_alone_on_purpose: config.named_by == NamedBy::Nobody,
            unmet_cluster: if config.standalone { config.unmet_cluster } else { None },
            v1_like: config.api.v1_like,
            allowed_networks: config.checks.networks.clone(),
            interfaces: Interfaces::default(),
            configurations: configurations::Shared::new(config.configurations.clone()),
            connections: OnceLock::new(),
            survey_turns: Arc::new(Semaphore::new(MAX_SURVEYS)),
            unfit: RwLock::default(),
            disks: RwLock::default(),
            given_way: GivenWay::default(),
            rounds: Arc::default(),
            searches_of_watches: super::watches::queue(),
            slow_answers: WorkQueue::new(
                spare_threads(),
                SLOW_ANSWERS_WAITING,
                "too many slow requests at once, try again later",
            ),
            journal: parts.journal,
            journal_settings: config.journal.clone(),
            outsiders: outsiders::Shared::default(),
            lapse: Lapse::default(),
            alarms,
            backups: Backups::new(config.data_dir.clone()),
            faults: Arc::default(),
            roll: OnceLock::new(),
        }
    }

    /// Returns the switches, which are settings for the whole cluster.
    #[inline]
    pub(crate) fn switches(&self) -> Arc<Switches> {
        self.registry.settings().switches()
    }

    /// Whether this node has other members.
    pub(crate) fn is_member(&self) -> bool {
        self.cluster.is_some()
    }

    /// Whether the changes of agreed data go through Raft, so that this node can be behind.
    pub(crate) fn has_group(&self) -> bool {
        self.consensus.is_some()
    }

    /// Carries out `command`. Some commands, such as changes of persistent instances, need the agreement of all
    /// members. They go through the Raft group. Every other command is carried out on this node alone.
    ///
    /// # Errors
    /// Returns the errors of [`Commit::run`] and [`Consensus::run`].
    pub(crate) async fn run(&self, command: Command) -> Result<Outcome> {
        self.run_stamped(command, None).await
    }

    /// Carries out `command` like [`run`](Self::run), but gives the change this `stamp` if there is one. Commands for
    /// the Raft group ignore it.
    ///
    /// # Errors
    /// Returns the errors of [`Commit::run_stamped`] and [`Consensus::run`].
    pub(crate) async fn run_stamped(&self, command: Command, stamp: Option<Stamp>) -> Result<Outcome> {
        self.run_by(command, stamp, None).await
    }

    /// Like [`run_stamped`](Self::run_stamped), but the log and the journal name the `author`.
    pub(super) async fn run_by(&self, command: Command, stamp: Option<Stamp>, author: Author) -> Result<Outcome> {
        match &self.consensus {
            // This future has several KiB, which every change would have to allocate and copy.
            Some(group) if group.is_agreed(&command) => Box::pin(group.run_by(command, author)).await,
            _ => self.commit.enqueue_by(command, stamp.unwrap_or_else(|| self.commit.time().stamp()), author)?.await,
        }
    }

    /// Returns the date for answers and pages, in milliseconds since 1970. It follows the system clock, unless most
    /// members disagree with that. The time of a list comes from [`push::list::now_ms`](crate::push::list::now_ms).
    pub(crate) fn date_ms(&self) -> u64 {
        crate::commit::date_ms()
    }

    /// Returns the date of a change that has only a stamp, both in ms.
    pub(crate) fn date_of(&self, stamp_ms: u64) -> u64 {
        self.commit.time().date_of(stamp_ms)
    }

    /// Returns the status of this node, such as UP or DOWN (`spec/operator-api.md` 3). If an operator has set a status,
    /// returns that one. Otherwise the node is DOWN while it [can't serve clients yet](Self::obstacle), and UP after
    /// that. A broken store doesn't make the node DOWN, because clients can still read lists and send heartbeats.
    pub(crate) fn status(&self, switches: &Switches) -> ServerStatus {
        self.status_and_obstacle(switches).0
    }

    /// Returns the status of this node, and the reason why it can't serve clients yet, if there is one. Both are from
    /// the same moment.
    pub(crate) fn status_and_obstacle(&self, switches: &Switches) -> (ServerStatus, Option<&'static str>) {
        let obstacle = self.obstacle();
        let set_by_operator = switches.overridden_server_status.as_deref().and_then(ServerStatus::parse);
        let own = if obstacle.is_none() { ServerStatus::Up } else { ServerStatus::Down };
        (set_by_operator.unwrap_or(own), obstacle)
    }

    /// Returns why clients should not be sent to this node now, or `None` when it is ready. The readiness probe,
    /// systemd and the web console show this reason.
    ///
    /// If an operator has set the status to DOWN, the node still counts as ready. Otherwise an orchestrator would take
    /// the node out of service, and the operator could no longer reach it to change the status back.
    pub(crate) fn unready(&self) -> Option<String> {
        self.own_unready().or_else(|| self.cluster_trouble()).or_else(|| self.missing_set_up())
    }

    /// In a new cluster with logins, nobody can do anything before the first administrator exists. Nor can applications
    /// start before the texts of `--preload` are there.
    pub(super) fn missing_set_up(&self) -> Option<String> {
        let is_missing = self.consensus.is_some()
            && self.auth.has_logins()
            && !self.registry.settings().roles().iter().any(|(role, _)| **role == *ADMIN_ROLE);
        is_missing
            .then(|| "the cluster has no administrator yet".to_owned())
            .or_else(|| lapse::obstacle(self).map(str::to_owned))
            .or_else(|| super::configurations::preload::obstacle(self))
    }

    /// Like [`unready`](Self::unready), but only for reasons that lie with this node.
    pub(super) fn own_unready(&self) -> Option<String> {
        let (status, obstacle) = self.status_and_obstacle(&self.registry.settings().switches());
        let unfit = self.unfit().map(|unfit| unfit.trouble.to_string());
        unfit.or_else(|| {
            let reason = obstacle.filter(|_| !status.allows(true)).or_else(|| self.why_no_help_to_group())?;
            Some(self.consensus.as_ref().and_then(Consensus::advice).unwrap_or_else(|| reason.to_owned()))
        })
    }

    /// Returns why this node is no help to its Raft group. An operator who has set `nacos.standalone` doesn't want it to be.
    pub(super) fn why_no_help_to_group(&self) -> Option<&'static str> {
        let group = self.consensus.as_ref().filter(|_| !self.is_alone_on_purpose)?;
        let stranded = "this data folder is a member's, but no other member is listed; list them, or see `nacre store go-on-alone`";
        group.is_stranded().then_some(stranded).or_else(|| group.why_unreliable())
    }

    /// Returns why this node can't serve clients yet, for example because it has no data from the other members.
    /// Without a cluster, this is always `None`, because such a node only accepts connections after it has restored its
    /// data.
    pub(crate) fn obstacle(&self) -> Option<&'static str> {
        let of_cluster = self.cluster.as_ref().and_then(|cluster| cluster.obstacle());
        of_cluster.or_else(|| self.consensus.as_ref().and_then(|group| group.obstacle()))
    }
}
