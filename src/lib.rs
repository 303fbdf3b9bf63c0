//! nacre is a service registry and configuration service that Nacos clients from 1.0 to 3.x use unchanged. Unlike Nacos,
//! it still has its instances after a restart.
//!
//! Most people run the program `nacre`, and the [`guide`] is its manual. This library runs the same server within a Rust
//! program or test: a [`Node`] starts with its [`Options`], and an [`Error`] says why it can't.
//!
//! ```
//! use nacre::{Node, Options};
//!
//! # #[tokio::main(flavor = "current_thread")]
//! # async fn main() -> Result<(), Box<dyn std::error::Error>> {
//! let home = tempfile::tempdir()?;
//! let node = Node::start(Options::new(home.path())).await?;
//!
//! // Give `node.address()` to any Nacos client. This example speaks HTTP itself.
//! let http = reqwest::Client::builder().no_proxy().pool_max_idle_per_host(0).build()?;
//! let instance = format!("{}/v1/ns/instance?serviceName=orders&ip=127.0.0.1&port=8080", node.url());
//! http.post(&instance).send().await?.error_for_status()?;
//!
//! let node = node.restart().await?;
//! assert_eq!(http.get(&instance).send().await?.status(), 200);
//! node.stop().await?;
//! # Ok(())
//! # }
//! ```
//!
//! Later releases keep what this documentation shows: these three types and [`Durability`]. Everything else is internal,
//! and can change in any release. Contributors get its documentation from `cargo internals`, and begin at the module `map`.

/// # The map of the code
///
/// nacre is a server that every Nacos client from 1.0 to 3.x can use unchanged. Clients register their *instances* (an
/// IP address and a port) under the name of a service, and other clients ask for the instances of that service.
/// Ephemeral instances only stay registered while their clients give signs of life. Clients of Nacos 1.x use HTTP and
/// send heartbeats (*beats*). Clients of Nacos 2.x and 3.x use gRPC and keep a connection open.
///
/// Nacos keeps ephemeral instances in memory only. nacre appends every change to a write-ahead log on sled *before* the
/// change takes effect. A starting node restores that log, and only then asks its Distro peers. So it still has every
/// instance that it had acknowledged, and its first answer is complete.
///
/// Clients also publish, read and listen to *configurations*, which are texts. They take the same way as persistent
/// instances: `api::configurations` makes a command, a cluster agrees on it, and `commit` stores it. An import, a clone, a
/// rollback or `nacre configs apply` changes several of them with one command, which becomes a *change set*. Beside its
/// text for all clients, a configuration can have *variants* for some of them (`model::configuration::variant`).
///
/// | nacre is used to | begin at |
/// |---|---|
/// | serve a small deployment | [`node`], and the five files below |
/// | test how applications get through a restart | `node::kit` and `api::kit`, which the kits in `src/kits` talk to |
/// | measure what persistence costs | [`measure`] |
///
/// ## Five files to read first
/// [`guide::design`] defines their words.
/// 1. `src/registry.rs`: the data in memory.
/// 2. `src/commit.rs`: the one thread that changes them. It logs a change, applies it, and answers.
/// 3. `src/store/wal.rs`: the write-ahead log, and which of its batches count after a crash.
/// 4. `src/commit/restore.rs`: how a start fills the registry from that log.
/// 5. `src/cluster/core/start.rs`: when a member has to wait for the data of its peers.
///
/// ## Where the parts of Nacos are
/// | class of Nacos 1.4 | its job | here |
/// |---|---|---|
/// | `DataStore`, `ServiceManager` | hold the instances | [`registry`] in memory, and [`store`] on disk |
/// | `DistroConsistencyServiceImpl` | applies a change, and tells the listeners | [`commit`] |
/// | `DistroMapper` | chooses the member that owns a service | [`cluster::ownership`] |
/// | `DistroFilter` | forwards a request to that owner | `api::forwarding` |
/// | `DistroProtocol` | sends changes to the peers | `cluster::core::outbox` |
/// | `DistroVerifyTask` | compares checksums with the peers | `cluster::core::round` |
/// | `DistroLoadDataTask` | loads a peer's snapshot at a start | `commit::restore` first, then `cluster::core::start` |
/// | `DistroController` | answers the peers | `http::core::sync`, and `http::ns::distro` for Nacos nodes |
/// | `ServerMemberManager` | knows the members | [`cluster::members`] |
/// | `ClientBeatCheckTask` | expires silent instances | `health::expiry` |
/// | `PushService` | tells subscribers of changes | [`push`] |
/// | `JRaftProtocol` | replicates persistent data | [`consensus`], with `store::raft_log` |
///
/// ## Why nacre reads sled's files itself
/// sled writes the log (`store::wal::sled`), but never opens it again. When sled opens a damaged file, it panics or loses
/// rows silently, and it overwrites what it doesn't understand (`spec/reliability.md` 0.4). So each record has its own
/// magic number, batch number and checksum, and `store::wal::reader` searches the files for them. Damage then costs only
/// the batches that it has hit, and tools can read the log of a running node.
///
/// ## Flow of the data
/// ```text
///  request:    client -> net -> http, grpc or dns (decode) -> api::admit -> use case in api -> the same (encode)
///  read:       api -> registry -> answer
///  write:      api, health checks, cluster -> commit -> store (append, sync) -> registry (apply) -> answer
///                                                                                  |
///                                                                                Change -> health: timers for beats
///                                                                                       -> push -> subscribers, listeners
///                                                                                       -> cluster -> other nodes
///                                                                                       -> journal, alarms
///  beat:       api -> registry (one atomic operation, never the disk)
///  connected:  grpc -> api -> registry (a beat every 5 s for each instance that a connection holds)
///  subscribe:  api -> push -> answer
///                      |
///                    commit -> store (HTTP only; later, without a sync of its own)
/// ```
///
/// Four examples show how the modules work together.
///
/// ### An ephemeral instance is registered through a node that doesn't own its service
/// 1. `http::forward` asks `api::forwarding`, which finds that another node owns the service. The request gets a
///    *stamp*, the current time of the cluster clock (`commit::ClusterTime`). Of two changes, the one with the later
///    stamp wins, on every node and in whatever order they arrive.
/// 2. `api::forwarding` sends the request and its stamp to the owner.
/// 3. On the owner, `commit` turns the request into a row, stores the row, applies it to the registry and acknowledges
///    the request. If the owner already knows a later change of the instance, the request changes nothing.
/// 4. The owner's answer contains a *fact*: the new state of the instance with its stamp. The first node merges the
///    fact into its own data before it answers the client. So the client finds its change on the node that it uses.
/// 5. The owner sends the fact to all other members, by default within 100 ms. If this message gets lost, the nodes
///    find the difference when they next compare their data (`cluster::core::round`).
/// 6. If the owner can't be reached or can't store anything, the first node does steps 3 and 5 itself, with the same
///    stamp. The owner may still carry out the request later. Because of the equal stamp, this changes nothing.
///
/// ### An ephemeral instance is registered over gRPC
/// 1. `grpc` passes the request on to `api::instances::connected`, which notes that the instance belongs to the
///    connection of this client. The request is not forwarded to the owner of the service.
/// 2. `commit` stores the instance and applies it to the registry. `cluster` sends it to all other members.
/// 3. `push` decides which subscribers need the new list. Those that use gRPC get it through their connections, and the
///    others get it by UDP.
/// 4. While the client is connected, `api::instances::keeper` records a beat for the instance every 5 s and puts it
///    back if it is missing. What operators change lies on top of the registration and never replaces it
///    (`model::parts`). The other members hear nothing of these beats, and count this node's pulses (`registry::leases`).
/// 5. When the connection ends, the instance stays registered for a while, unless its port shows that the process has
///    ended. The client connects to any node and repeats its registration. So no subscriber gets a new list.
///
/// ### A node restarts
/// 1. `commit::restore` replays the log into the registry. An ephemeral instance counts as healthy, unless the downtime
///    was long or a single node has noted otherwise. Its client gets the full timeout to send a beat or to connect again.
/// 2. `cluster` compares the data of this node with every member that it can reach. Both sides merge the differences.
/// 3. A node with a store waits at most a second for the first comparison, and then serves its clients. One without data
///    is only ready when a member has sent some, or when all have said that they have none, as in a new cluster.
/// 4. `health` removes an instance if no node has received a beat from its client within the timeout. If some node did
///    receive one, that node reverses the removal.
///
/// ### A persistent instance is registered
/// 1. `api` creates the same command as for an ephemeral instance. A single node passes it to `commit`. The members of a
///    cluster have to agree on it, so there it goes to `consensus`.
/// 2. The leader of the Raft group appends the command to its log, and so do the followers. The command is agreed on
///    when a majority has it on disk.
/// 3. Every node then passes the command to its own `commit`, together with its index in the Raft log.
/// 4. The node that received the request answers when it has carried out the command itself.
///
/// ## Modules, in reading order
/// | module | purpose |
/// |---|---|
/// | [`model`] | data types that all modules share: keys, instances, configurations, settings, commands, rows |
/// | [`error`] | the error type; its variants say what the caller can do |
/// | [`os`] | all that differs between Linux, macOS and Windows: files, locks, rights, processes, signals |
/// | [`registry`] | the state in memory: applies rows and answers queries, without I/O and without a clock |
/// | [`store`] | the state on disk: the write-ahead log, the Raft log, the disk budget, and the owner of the data folder |
/// | [`commit`] | the write path: every change of the store and the registry goes through it |
/// | [`health`] | removes instances whose beats are missing, and checks persistent instances actively |
/// | [`push`] | remembers subscribers of services, listeners of configurations and watchers of patterns, and tells them of changes |
/// | [`cluster`] | Distro: the members, the owner of each service, and the replication of ephemeral instances |
/// | [`consensus`] | the replication of persistent instances, configurations, settings and users with Raft |
/// | [`journal`] | what has happened: entries, and the past lists of services, in SQLite |
/// | [`alarms`] | finds incidents of services, troubles of the node and misses of clients, and has them reported |
/// | [`backup`] | writes, verifies and rotates the backups of a running node, and finds the one to restore |
/// | [`webhook`] | sends a notification to a chat or to any other receiver |
/// | [`wire`] | translates between Nacos' text formats and the types in `model` |
/// | [`import`] | reads the folders, archives, SQL dumps and backups from which change sets are made |
/// | [`net`] | listeners, proxies, TLS, connections, and the memory and threads that they share |
/// | [`auth`] | tokens, passwords and rights |
/// | [`outside`] | asks a directory (LDAP) or an identity provider (OpenID Connect) who somebody is |
/// | [`outbound`] | the proxies and the trusted certificates for connections to other servers |
/// | [`api`] | admits each request, and has one function for each use case; it knows no transport |
/// | [`http`] | translates the HTTP APIs of Nacos to the use cases |
/// | [`grpc`] | translates the gRPC API of Nacos 2.x and 3.x to the use cases |
/// | [`dns`] | translates queries by DNS to the use case that finds a service by its name |
/// | [`console`] | the web pages |
/// | [`settings`] | reads flags, environment variables and the files in `conf/` |
/// | [`telemetry`] | logs and metrics |
/// | [`node`] | starts and stops all parts in the right order; [`Node`] does that within another program |
/// | [`client`] | how the commands talk to a server: its URL, the login, whole lists |
/// | [`measure`] | tests and measures nacre or Nacos from outside: `load`, `drill`, `bench`, and their load generator |
/// | [`cli`] | the program: reads the command line, and has one module for each of the other commands |
/// | [`internals`] | no code, but the items that nacre's own tests, benchmarks and fuzzers import |
/// | [`guide`] | no code, but guides for people who run nacre |
/// | `src/kits` | no Rust, but the [kits](guide::kits) for pytest and JUnit, which run the program, and an example |
///
/// ## What is always true
/// [`guide::design`] has the promises behind these rules, and their reasons.
///
/// - A change is only visible and acknowledged after it is as durable as the configuration demands. While the store is
///   broken, what the node observes itself or has from other members still takes effect, and is stored later.
/// - A use case takes a value that only `api::admit` makes, so no transport can leave out the check.
/// - A transport has no command, and reaches the registry, the committer and the cluster only through `api`. The routes
///   between members are the exception. [`guide::contributing`] shows how to add to each layer.
/// - A member that is not fit says so, and sends its clients away if it knows of a fit one (`api::fitness`).
/// - In a running node, only `commit` applies rows to the registry or appends them to the store.
/// - A running node changes files in its data folder only through `store::datadir`, and only while that folder is its own.
/// - A beat never touches the disk. A list that many clients ask for in the same way is built only once for each state
///   of its service.
/// - An instance never expires because of a time during which this process didn't run. It doesn't expire either while
///   another node within reach receives its beats or is connected to its client.
/// - An older change never replaces a later one. No instance is removed merely because another node doesn't mention it.
/// - Data of every earlier release are read. Data of a later one stop the start and stay untouched (`model::format`).
/// - A member works beside those of the previous release, and refuses one below format level 5.
/// - Only a current node tells a listener of a change, or says that agreed data don't exist (`api::current`).
/// - The node only grows while its disk has room for the next compaction (`store::budget`).
/// - The journal holds up no request, and says so where it doesn't know the past (`journal`).
/// - Damaged data are always reported, and kept until an operator removes them.
///
/// The test `tests/tidy.rs` checks which module may import which, and limits the size of files and functions.
///
/// Many comments name a page such as `spec/push.md`. These pages describe how Nacos and its clients behave. They are
/// in `src/guide/internals/spec/`, and a number after the name is that of a section.
mod map {}

mod alarms;
mod api;
mod auth;
mod backup;
mod cli;
mod client;
mod cluster;
mod commit;
mod consensus;
mod console;
mod dns;
mod error;
mod grpc;
pub mod guide;
mod health;
mod http;
mod import;
#[doc(hidden)]
pub mod internals;
mod journal;
mod measure;
mod model;
mod net;
mod node;
mod os;
mod outbound;
mod outside;
mod push;
mod registry;
mod settings;
mod store;
mod telemetry;
mod webhook;
mod wire;

#[doc(hidden)]
pub use cli::run as run_cli;
pub use error::Error;
pub use model::Durability;
pub use node::{Node, Options};
