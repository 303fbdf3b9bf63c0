//! Updates the members of the cluster when the configured list of members has changed.
//!
//! The list comes from one of two sources: the file `conf/cluster.conf` ([`watch`]) or an address server
//! (`address_server`). A source sends the whole list whenever it has changed, or an error when it can't read the
//! list. An invalid or empty list is ignored. Operators can switch to the other source with a POST request to
//! `/v1/core/cluster/switch/lookup`.

use std::sync::Arc;

use parking_lot::Mutex;
use tokio::sync::mpsc;
use tokio::task::JoinSet;

use super::address_server::AddressServer;
use super::{address, watch};
use crate::cluster::members::Members;
use crate::consensus::Consensus;
use crate::error::{Error, Result};
use crate::model::member::Member;
use crate::os::task::{erased, spawn_blocking};
use crate::settings::{self, Config, Lookup, NamedBy};

/// The result of reading the list of cluster members, either from the file `cluster.conf` or from the address server
/// (an HTTP server).
pub(super) type MemberList = Result<Vec<settings::Member>, String>;

/// Asks the address server for the members and stores them in `config`. Does nothing when no address server is
/// configured.
///
/// # Errors
/// [`Error::Setup`] when the address server returns no members and no earlier list is stored.
pub(super) async fn ask_at_start(config: &mut Config) -> Result<()> {
    if config.named_by == NamedBy::AddressServer {
        config.members = AddressServer::of(config).ask_at_start().await?;
    }
    Ok(())
}

pub(super) fn member(named: &settings::Member) -> Member {
    Member::new(&named.host, named.port)
}

/// Logs a warning when the configured member list doesn't contain this node. The node then adds itself to its own list,
/// but the other members don't know it.
pub(super) fn warn_if_unlisted(own: &Member, named: &[Member], by: &NamedBy) {
    let own = own.address();
    if named.iter().all(|member| member.address() != own) {
        tracing::warn!(
            target: "nacre::cluster",
            "the address {own} of this node is not among the members in {by}, so the other members don't know this \
             node; add it there, or set nacos.server.ip (--ip) to the address in the list"
        );
    }
}

/// Warns if a node runs alone although its list has other entries. It has taken them all for itself, because they are
/// loopback addresses with its own port.
pub(super) fn warn_if_alone(own: &Member, named: &[Member], by: &NamedBy) {
    let mut others: Vec<String> = named.iter().map(Member::address).collect();
    others.retain(|address| *address != own.address() && !own.aliases().contains(address));
    if !others.is_empty() {
        tracing::warn!(
            target: "nacre::cluster",
            "this node is {} and runs alone, although {by} names {}; a loopback address with this node's port is never \
             another member, so give the members on one machine the address 127.0.0.1 and different ports",
            own.address(),
            others.join(" and ")
        );
    }
}

/// Logs the addresses of all members in the same words as Nacos does.
pub(super) fn log_members(members: &Members) {
    let all: Vec<String> = members.listed().iter().map(Member::address).collect();
    tracing::info!(target: "nacre::cluster", "[serverlist] updated to : [{}]", all.join(", "));
}

/// Follows the source of the member list, which is a file or an address server, and applies every new list.
pub(super) struct MemberLookup {
    /// Receives the member list whenever it has changed in the file `cluster.conf` or on the address server. The
    /// channel is closed if the list is fixed, for example by the flag `--member`.
    pub(super) lists: mpsc::Receiver<MemberList>,
    /// The latest list, also on a node that runs alone.
    pub(super) latest: tokio::sync::watch::Sender<Vec<settings::Member>>,
    source: Option<Lookup>,
    members: Arc<Members>,
    group: Option<Consensus>,
    /// The task that finds out which nodes the latest list names.
    resolving: Mutex<JoinSet<()>>,
}

impl MemberLookup {
    /// Starts to follow the source of the member list that is configured. Must be called within the Tokio runtime.
    pub(super) fn start(config: &Config, members: Arc<Members>, group: Option<Consensus>) -> Self {
        let source = config.named_by.lookup();
        let lists = match source {
            Some(Lookup::File) => {
                let in_file = if config.named_by == NamedBy::File { config.members.clone() } else { Vec::new() };
                watch::follow(config.conf_dir(), in_file)
            }
            Some(Lookup::AddressServer) => AddressServer::of(config).follow(config.members.clone()),
            None => mpsc::channel(1).1,
        };
        Self {
            lists,
            latest: tokio::sync::watch::Sender::new(config.members.clone()),
            source,
            members,
            group,
            resolving: Mutex::default(),
        }
    }

    /// Returns a last look at `cluster.conf`, because a script may edit the file and stop the node in the same moment.
    pub(super) fn last_look(&self, config: &Config) -> impl Future<Output = ()> + use<> {
        let path = (config.named_by == NamedBy::File).then(|| config.conf_dir().join("cluster.conf"));
        let members = self.members.clone();
        async move {
            let list = spawn_blocking(move || settings::read_members(&path?).ok()?).await.ok().flatten();
            if let Some(list) = list.filter(|list| !list.is_empty() && !members.is_alone()) {
                members.replace(list.iter().map(member));
            }
        }
    }

    /// Fails if `cluster.conf` has an edit that this node has not taken up, because it has just been made or is invalid.
    pub(super) async fn check_current(&self, config: &Config) -> Result<()> {
        if self.source != Some(Lookup::File) || config.standalone {
            return Ok(());
        }
        let path = config.conf_dir().join("cluster.conf");
        let read = spawn_blocking(move || settings::read_members(&path)).await;
        // Anybody may ask, so the content of the file stays in the log.
        let why = match read.map(|read| read.map(Option::unwrap_or_default)) {
            Ok(Ok(list)) if list.is_empty() || list == config.members => return Ok(()),
            Ok(Ok(_)) => "cluster.conf has changed, and this node has not taken that up yet",
            Ok(Err(_)) | Err(_) => "cluster.conf can't be read; the log says why",
        };
        Err(Error::Unavailable(why.into()))
    }

    /// Changes the source of the member list to `to`, which is the file `cluster.conf` or an address server. Applies
    /// the list that this source has now.
    ///
    /// # Errors
    /// An error when the source can't be read or names no members, or when this node was started alone. The previous
    /// source stays in use then.
    pub(super) async fn switch(&mut self, config: &mut Config, to: Lookup) -> Result<()> {
        if self.source == Some(to) {
            return Ok(());
        }
        if config.standalone {
            return Err(Error::Refused(
                "this node was started alone and can join a cluster only after a restart".into(),
            ));
        }
        let (list, lists) = match to {
            Lookup::File => {
                let list = settings::read_members(&config.conf_dir().join("cluster.conf"))?.unwrap_or_default();
                if list.is_empty() {
                    return Err(Error::Refused("conf/cluster.conf names no members".into()));
                }
                (list.clone(), watch::follow(config.conf_dir(), list))
            }
            Lookup::AddressServer => {
                let server = AddressServer::of(config);
                let list = server.ask_patiently().await?;
                (list.clone(), server.follow(list))
            }
        };
        // This assignment drops the old receiver of member lists. The task that has sent lists to it then
        // ends.
        (self.source, self.lists) = (Some(to), lists);
        self.apply_list(config, Ok(list));
        Ok(())
    }

    /// Applies a new member list and stores it in `config`. Invalid and empty lists are ignored. A node that was
    /// started alone can only join a cluster at its next start, see `late_list`.
    pub(super) fn apply_list(&self, config: &mut Config, list: MemberList) {
        let source = if self.source == Some(Lookup::AddressServer) { NamedBy::AddressServer } else { NamedBy::File };
        let list = match list {
            Ok(list) => list,
            Err(fault) => return tracing::warn!(target: "nacre::cluster", "the members are unchanged: {fault}"),
        };
        let own = self.members.own().address();
        if config.standalone {
            if let Some(other) = list.iter().find(|named| member(named).address() != own && !config.is_own(named)) {
                tracing::warn!(
                    target: "nacre::cluster",
                    "{source} now names {other}, but this node was started alone and can join a cluster only after a \
                     restart"
                );
            } else {
                warn_if_alone(&self.members.own(), &list.iter().map(member).collect::<Vec<_>>(), &source);
            }
            self.latest.send_replace(list);
            return;
        }
        if list.is_empty() {
            tracing::warn!(target: "nacre::cluster", "the members are unchanged, because {source} names no members now");
            self.members.note_empty_list();
            return;
        }
        (config.members, config.named_by) = (list, source);
        self.apply_members(config);
    }

    /// Makes the members in `config` this node's list.
    pub(super) fn apply_members(&self, config: &Config) {
        let named: Vec<Member> = config.members.iter().map(member).collect();
        self.members.replace(named.clone());
        self.latest.send_replace(config.members.clone());
        if let Some(group) = &self.group {
            group.members_changed();
        }
        let is_refused = self.members.refusal().is_some();
        if !is_refused {
            log_members(&self.members);
        }
        let mut resolving = self.resolving.lock();
        // Dropping the task of the previous list ends it.
        *resolving = JoinSet::new();
        match self.group.clone() {
            Some(group) if !self.members.voters().is_empty() => {
                resolving.spawn(erased(resolve(config.clone(), self.members.clone(), group, is_refused)));
            }
            _ => warn_if_unlisted(&self.members.own(), &named, &config.named_by),
        }
    }
}

/// Finds out which nodes the list in `config` names, and only then logs whether it is refused or lacks this node.
async fn resolve(config: Config, members: Arc<Members>, group: Consensus, was_refused: bool) {
    let own = members.own();
    if config.members.iter().all(|named| member(named).address() != own.address()) {
        let found = address::find(&config, own.port).await;
        members.set_own_entry(found.is_listed.then(|| found.own.address()));
        group.resolve_list().await;
    }
    if let Some(refusal) = members.refusal() {
        return tracing::warn!(target: "nacre::cluster", "the members are unchanged, because {refusal}");
    }
    if !members.lists_itself() {
        let (own, list) = (own.address(), &config.named_by);
        tracing::warn!(
            target: "nacre::cluster",
            "the address {own} of this node is not among the members in {list}, so it leaves the cluster if the others agree"
        );
    }
    if was_refused {
        log_members(&members);
    }
}
