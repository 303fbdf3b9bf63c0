//! Starts this node's part in the cluster: finds the members and starts the replication between them.

use std::sync::Arc;
use std::time::Duration;

use tokio::runtime::Handle;

use super::lookup::{self, member, warn_if_unlisted};
use super::{accounts, address};
use crate::cluster::core::Settings;
use crate::cluster::driver::{Driver, PendingChanges};
use crate::cluster::members::Members;
use crate::cluster::peer::{PeerOptions, Peers};
use crate::cluster::{Cluster, Parts};
use crate::commit::Commit;
use crate::error::{Error, Result};
use crate::health::IsOwner;
use crate::model::Durability;
use crate::model::clock::AwakeClock;
use crate::model::member::Member;
use crate::os::task::erased;
use crate::registry::Registry;
use crate::settings::{self, Config, NamedBy, WAYS_OUT};
use crate::store::RestoreReport;
use crate::store::datadir::DataDir;

/// Before a starting node accepts clients, it compares its data with another member. It checks at this interval whether
/// the comparison is finished.
const CHECK_INTERVAL: Duration = Duration::from_millis(5);

/// Fails if a node without a store is meant for a cluster, and knows no members. Each replica would otherwise become a
/// registry of its own. A node with a store goes on, because clients depend on it.
pub(crate) fn check_members(config: &Config) -> Result<()> {
    let has_store = || config.store.durability != Durability::Off && DataDir::at(&config.data_dir).was_used();
    match config.unmet_cluster {
        Some(sign) if !has_store() => Err(Error::Setup(format!("{sign}, but nothing names its members; {WAYS_OUT}"))),
        Some(_) | None => Ok(()),
    }
}

/// Creates the empty registry, which remembers removals if the node has peers, or former ones that may return.
pub(super) fn new_registry(config: &Config) -> Registry {
    if !config.standalone {
        Registry::of_member()
    } else if config.store.durability != Durability::Off && crate::consensus::is_repaired(&config.data_dir) {
        Registry::of_survivor()
    } else {
        Registry::default()
    }
}

/// Finds the members of the cluster and this node's address among them. `port` is the port on which this node listens.
/// If neither its list nor its stored group has another member, `config.standalone` is set, and the node runs alone until
/// it is restarted.
///
/// # Errors
/// [`Error::Setup`] when an address server is configured and returns no member list.
pub(super) async fn find_members(config: &mut Config, port: u16) -> Result<Arc<Members>> {
    lookup::ask_at_start(config).await?;
    let mut found = address::find(config, port).await;
    let has_empty_list = config.members.is_empty();
    let own_entry = found.is_listed.then(|| found.own.address());
    let mut stored = Vec::new();
    if !found.has_peers(config) && config.named_by != NamedBy::Nobody && config.store.durability != Durability::Off {
        (found, stored) = recall_members(config, port).await.unwrap_or((found, stored));
    }
    config.standalone = stored.is_empty() && (config.standalone || !found.has_peers(config));
    let (own, named) = (found.own, config.members.iter().map(member).collect::<Vec<Member>>());
    if !found.twins.is_empty() {
        let (own, twins, list) = (own.address(), found.twins.join(" and "), &config.named_by);
        tracing::warn!(
            "this node is {own}, but {list} also names it as {twins}; keep one entry, the same on all members"
        );
    }
    if config.standalone {
        lookup::warn_if_alone(&own, &named, &config.named_by);
        return Ok(Arc::new(Members::alone(own)));
    }
    if own_entry.is_none() {
        warn_if_unlisted(&own, &named, &config.named_by);
    }
    let members = Members::new(own, named.iter().chain(&stored).cloned(), config.cluster.max_failures);
    members.set_voters(stored.iter().map(Member::address).collect());
    members.set_own_entry(own_entry);
    members.replace(named);
    if has_empty_list {
        members.note_empty_list();
    }
    Ok(Arc::new(members))
}

/// Returns this node and the members of its stored Raft group, if that has others. They also fill an empty list. A copy of
/// the folder at another address gets none, so that it leaves the cluster alone.
async fn recall_members(config: &mut Config, port: u16) -> Option<(address::Found, Vec<Member>)> {
    let (own, all) = crate::consensus::stored_group(&config.data_dir)?;
    let stored = settings::parse_members(all.join(",").as_bytes()).ok().filter(|stored| stored.len() > 1)?;
    let recalled = Config { members: stored.clone(), ..config.clone() };
    let mut found = address::find(if config.members.is_empty() { &recalled } else { config }, port).await;
    if found.is_listed && found.own.address() != own {
        // The list may name this machine in another way than the group does.
        found = address::find(&recalled, port).await;
    }
    if found.own.address() != own {
        return None;
    }
    tracing::warn!("{} names no other member, so this node uses those that its data folder knows", config.named_by);
    if config.members.is_empty() {
        *config = recalled;
    }
    Some((found, stored.iter().map(member).collect()))
}

/// Returns a function that says whether this node owns a service. If the switch `distroEnabled` is off, every node
/// counts as the owner.
pub(super) fn is_owner(members: Arc<Members>, registry: Arc<Registry>) -> IsOwner {
    Arc::new(move |name| !registry.settings().switches().distro_enabled || members.ownership().is_owner(name))
}

/// What all parts of a node share: the registry, the member list, the clock, and `commit`, through which all changes
/// go.
#[derive(Clone)]
pub(super) struct SharedState {
    pub(super) registry: Arc<Registry>,
    pub(super) members: Arc<Members>,
    pub(super) commit: Commit,
    pub(super) clock: AwakeClock,
}

/// Prepares the replication of ephemeral instances. Returns `None` when this node runs alone.
///
/// # Errors
/// [`Error::Setup`] when an HTTP header can't contain
/// the address of this node or the configured server identity.
pub(super) fn prepare(
    config: &Config,
    shared: &SharedState,
    notes: PendingChanges,
    report: &RestoreReport,
    runtime: &Handle,
) -> Result<Option<Arc<Cluster>>> {
    if config.standalone {
        return Ok(None);
    }
    let peers = Peers::new(PeerOptions {
        context: config.context_path.clone(),
        members: shared.members.clone(),
        identity: accounts::identity(config),
    })?;
    peers.set_tls(super::tls::between_members(&config.tls, &config.member_tls, &shared.members)?);
    // A damaged store may lack many instances, and an empty one has never had any. The node then waits for the data of
    // the other members.
    let usable =
        shared.registry.row_count() > 0 && report.damage.is_none() && config.store.durability != Durability::Off;
    if config.store.durability != Durability::Off {
        runtime.spawn(erased(super::levels::restore(config.data_dir.clone(), shared.members.clone())));
    }
    let shared = shared.clone();
    let cluster = Arc::new(Cluster::new(Parts {
        settings: settings(config),
        members: shared.members,
        registry: shared.registry,
        commit: shared.commit,
        clock: shared.clock,
        peers: Arc::new(peers),
        changes: notes,
        has_data: usable,
    }));
    Ok(Some(cluster))
}

/// Starts the replication. Its messages name the identity of the cluster, so the Raft log must be open.
pub(super) fn start(cluster: Option<&Arc<Cluster>>, runtime: &Handle) -> Result<Option<Driver>> {
    cluster.map(|cluster| Driver::start(cluster.clone(), runtime.clone())).transpose()
}

fn settings(config: &Config) -> Settings {
    let settings = &config.cluster;
    Settings {
        dispatch_ms: settings.dispatch_ms,
        batch_keys: settings.batch_keys,
        retry_ms: settings.sync_retry_ms,
        verify_ms: settings.verify_interval_ms,
        ..Settings::default()
    }
}

/// Waits until this node has compared its data with another member, but at most `wait_ms` milliseconds. After the
/// comparison, the first clients get lists of instances that are as complete as on the other members.
pub(super) async fn wait_for_comparison(cluster: &Cluster, wait_ms: u64) {
    let until = tokio::time::Instant::now() + Duration::from_millis(wait_ms);
    while !cluster.has_started() && tokio::time::Instant::now() < until {
        tokio::time::sleep(CHECK_INTERVAL).await;
    }
    let (compared, has_data) = (cluster.has_started(), cluster.obstacle().is_none());
    tracing::info!(target: "nacre::cluster", compared, has_data, "this node begins to accept clients");
}

#[cfg(test)]
mod tests {
    use std::fs;

    use super::*;
    use crate::settings::Flags;

    /// Loads a configuration with `flags` and with `file` as the content of cluster.conf. The returned folder is
    /// deleted when it is dropped.
    fn config(flags: Flags, file: &str) -> (Config, tempfile::TempDir) {
        let home = tempfile::tempdir().unwrap();
        fs::create_dir(home.path().join("conf")).unwrap();
        fs::write(home.path().join("conf/cluster.conf"), file).unwrap();
        let flags = Flags { home: Some(home.path().to_owned()), ..flags };
        (Config::load(&flags, []).unwrap(), home)
    }

    async fn joined(flags: Flags, file: &str) -> (Vec<String>, bool) {
        let (mut config, _home) = config(flags, file);
        let members = find_members(&mut config, 8848).await.unwrap();
        assert_eq!(members.is_alone(), config.standalone);
        let all = members.all().into_iter().map(|member| member.address().trim_end_matches(":8848").to_owned());
        (all.collect(), config.standalone)
    }

    #[tokio::test]
    async fn who_takes_part() {
        let ip = |text: &str| Flags { ip: Some(text.into()), ..Flags::default() };
        let names = |names: &[&str]| names.iter().map(|name| (*name).to_owned()).collect::<Vec<_>>();
        assert_eq!(joined(ip("10.0.0.1"), "10.0.0.2\n10.0.0.1").await, (names(&["10.0.0.1", "10.0.0.2"]), false));
        assert_eq!(joined(ip("10.0.0.1"), "10.0.0.2").await, (names(&["10.0.0.1", "10.0.0.2"]), false));
        assert_eq!(joined(ip("10.0.0.1"), "10.0.0.1").await, (names(&["10.0.0.1"]), true));
        assert_eq!(joined(ip("10.0.0.1"), "").await, (names(&["10.0.0.1"]), true));
        let twice = "127.0.0.8\n127.0.0.9\n10.255.0.1";
        assert_eq!(joined(Flags::default(), twice).await, (names(&["10.255.0.1", "127.0.0.8"]), false));
        assert_eq!(
            joined(ip("10.255.0.1"), "127.0.0.8,10.255.0.1,10.255.0.2").await.0.len(),
            3,
            "a wrong --ip hides no member"
        );
        // The only address in the member list is 127.0.0.8. It belongs to this machine, so the node recognizes itself.
        // There is no other member, and the node runs alone.
        assert_eq!(joined(Flags::default(), "127.0.0.8\n").await, (names(&["127.0.0.8"]), true));
        assert_eq!(
            joined(Flags::default(), "127.0.0.8\n10.255.0.1").await,
            (names(&["10.255.0.1", "127.0.0.8"]), false)
        );
    }
}
