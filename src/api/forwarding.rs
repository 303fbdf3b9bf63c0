//! Decides which member handles a request about an instance, and takes it there (`spec/distro.md` 5).
//!
//! ```text
//!  client -> this node: gives the request a stamp -> owner: applies the request, unless it knows a later change
//!  client <- this node: stores the resulting fact <- owner: sends its answer and the resulting fact
//! ```
//!
//! A *stamp* is the time of a change: of two changes, the one with the later stamp wins. A *fact* is the resulting
//! state of an instance with its stamp. This node stores the fact before it answers, so that the client finds its own
//! change here.
//!
//! If the owner can't be reached or can't store anything, this node applies the request itself, with the same stamp.
//! The owner may still apply it later. That changes nothing, because both changes have the same stamp.
//!
//! The transport describes a [`Request`], asks for its [`destination`], and encodes and decodes for [`forward`].

use std::sync::Arc;
use std::time::Duration;

use bytes::Bytes;
use parking_lot::Mutex;

use super::{Admitted, App, age, instances};
use crate::cluster::encoding;
use crate::cluster::message::Failure;
use crate::cluster::ownership::Owner;
pub(crate) use crate::cluster::peer::query::Query;
pub(crate) use crate::cluster::peer::{Bounds, Incoming, Outgoing, REQUEST_SOURCE};
use crate::consensus::Consensus;
use crate::error::{Error, Result};
use crate::model::command::Facts;
use crate::model::fact::Stamp;
use crate::model::member::State;
use crate::model::settings::Switches;
use crate::model::{InstanceKey, ServiceKey};

/// A node that sends or receives a forwarded request may first have to apply more entries of the Raft log. It waits for
/// that at most this long, and then goes on with the request anyway.
const SETTLE: Duration = Duration::from_millis(600);

/// A request of a kind that the owner of its service usually handles.
pub(crate) struct Request<'a> {
    pub(crate) namespace: &'a str,
    /// The name in the form `group@@name`.
    pub(crate) service: &'a str,
    pub(crate) purpose: Purpose,
    /// Whether the request can only mean a persistent instance.
    pub(crate) is_persistent: bool,
    /// The node that says it has forwarded the request. It is `None` for the request of a client.
    pub(crate) sender: Option<Sender<'a>>,
}

#[derive(Clone, Copy, PartialEq, Eq)]
pub(crate) enum Purpose {
    Beat,
    Registration,
    /// An update or a removal.
    Change,
}

/// What a forwarded request says about the node that has sent it. A client could forge all but the `marks`.
pub(crate) struct Sender<'a> {
    pub(crate) address: Option<&'a str>,
    pub(crate) is_nacre: bool,
    /// These are only given if the sender has proven to be a member.
    pub(crate) marks: Option<Marks>,
}

/// What one nacre node adds to a request that it forwards to another.
#[derive(Clone, Copy)]
pub(crate) struct Marks {
    /// The time at which the sender received the request from the client.
    pub(crate) stamp: Option<Stamp>,
    /// The last entry of the Raft log that the sender has applied. The client may have seen its effect there, so the
    /// owner applies it before it answers.
    pub(crate) applied_index: Option<u64>,
}

/// What a nacre node adds to its answer to a forwarded request.
pub(crate) struct Receipt {
    /// The encoded state of the instances that the request has changed.
    pub(crate) facts: Bytes,
    /// The last entry of the Raft log that the owner has applied.
    pub(crate) applied_index: Option<u64>,
    /// Whether the change has gone through the Raft log. The sender then only shows it once it reaches `applied_index`.
    pub(crate) is_agreed: bool,
}

/// Says which node handles a request.
pub(crate) enum Destination {
    Here,
    Owner,
    /// This node refuses the forwarded request, so its sender handles it.
    Sender,
}

/// Collects the instances that a forwarded request is about, for its [`Receipt`]. All clones share one list, so the
/// sender also learns their state if the use case fails.
#[derive(Debug, Clone)]
pub(crate) struct Forwarded(Arc<(ServiceKey, Mutex<Effects>)>);

#[derive(Debug, Default)]
struct Effects {
    instances: Vec<InstanceKey>,
    is_agreed: bool,
}

impl PartialEq for Forwarded {
    fn eq(&self, other: &Self) -> bool {
        Arc::ptr_eq(&self.0, &other.0)
    }
}

impl Eq for Forwarded {}

impl Forwarded {
    pub(super) fn note(&self, keys: &[InstanceKey]) {
        let (_, effects) = &*self.0;
        effects.lock().instances.extend_from_slice(keys);
    }

    pub(super) fn note_agreement(&self) {
        let (_, effects) = &*self.0;
        effects.lock().is_agreed = true;
    }

    pub(crate) fn receipt(&self, app: &App) -> Receipt {
        let (service, effects) = &*self.0;
        let effects = effects.lock();
        let facts = app.cluster.as_ref().map(|cluster| cluster.facts(service, &effects.instances)).unwrap_or_default();
        // If the encoding fails, the sender gets the changes a little later by replication.
        let facts = encoding::encode(app.commit.time(), &facts).unwrap_or_default();
        Receipt { facts: facts.into(), applied_index: applied_index(app), is_agreed: effects.is_agreed }
    }
}

impl Request<'_> {
    /// Returns the marks, if a member that is known to be a nacre node has forwarded the request.
    fn marks(&self, app: &App) -> Option<Marks> {
        let sender = self.sender.as_ref()?;
        sender.marks.filter(|_| sender.address.is_some_and(|address| app.members.is_nacre(address)))
    }

    /// Whether the sender says that it is a nacre node, but has not reported itself since this node's start. Its marks don't
    /// count yet, so it would get no receipt, and its client would miss its own change there.
    fn has_unreported_sender(&self, app: &App) -> bool {
        let has_reported = |address| app.members.is_nacre(address) || app.members.is_nacos(address);
        self.sender.as_ref().is_some_and(|sender| sender.is_nacre && !sender.address.is_some_and(has_reported))
    }

    /// Returns the Raft group, if both nodes must have applied the same entries of its log for this request.
    fn shared_log<'a>(&self, app: &'a App) -> Option<&'a Consensus> {
        app.consensus.as_ref().filter(|_| match self.purpose {
            // A deletion of the service that the owner applies late spares the instances that were registered after it.
            // So a registration needn't wait for that entry.
            Purpose::Beat | Purpose::Registration => false,
            Purpose::Change => true,
        })
    }
}

fn applied_index(app: &App) -> Option<u64> {
    app.consensus.as_ref()?.applied_index()
}

/// Asks the peers about the ephemeral instance that an operator's request is about to change. `instance` returns what
/// the request names.
pub(crate) async fn refresh(app: &App, _: &Admitted, instance: impl FnOnce() -> Option<instances::Request>) {
    if let Some(cluster) = &app.cluster
        && let Some(Ok(key)) = instance().map(|named| instances::ephemeral_key(app, named))
    {
        cluster.refresh(key).await;
    }
}

/// Notes the arrival of a request in `admitted`, and decides which node handles it. `instance` returns the one instance
/// that the request names, and is only called if that matters.
pub(crate) async fn destination(
    app: &App,
    admitted: &mut Admitted,
    switches: &Switches,
    request: &Request<'_>,
    instance: impl FnOnce() -> Option<instances::Request>,
) -> Destination {
    if let Some(index) = arrive(app, admitted, request)
        && let Some(group) = request.shared_log(app)
        && group.applied_index().is_none_or(|own| own < index)
    {
        if !group.has_caught_up() {
            // The sender has the later data, and handles the request sooner than this node could get them.
            return Destination::Sender;
        }
        Box::pin(group.wait_for(index, SETTLE)).await;
    }
    let Some(cluster) = app.cluster.as_ref().filter(|_| switches.distro_enabled) else { return Destination::Here };
    if cluster.obstacle().is_some() && request.sender.as_ref().is_some_and(|sender| sender.is_nacre) {
        // This node has not loaded its data yet. If it handled a heartbeat now, it would register the instance again
        // and lose the changes that an operator has made to it.
        return Destination::Sender;
    }
    if request.has_unreported_sender(app) {
        return Destination::Sender;
    }
    // Any member can send a change to the Raft log. And the owner may not know the instance of a connected client yet,
    // because such clients register through any node.
    let is_connected = |named| instances::ephemeral_key(app, named).is_ok_and(|key| app.registry.is_connected(&key));
    if cluster.members().ownership().is_owner(request.service)
        || (request.is_persistent && app.has_group())
        || (request.purpose != Purpose::Beat && instance().is_some_and(is_connected))
    {
        return Destination::Here;
    }
    match &request.sender {
        None => Destination::Owner,
        // Members may disagree on the owner for a moment, so a request is forwarded at most once.
        Some(Sender { address: Some(address), .. }) if cluster.members().state(address).is_some() => Destination::Here,
        Some(_) => Destination::Sender,
    }
}

/// Gives a request its stamp. Returns the last entry of the Raft log that its sender has applied.
fn arrive(app: &App, admitted: &mut Admitted, request: &Request<'_>) -> Option<u64> {
    let (time, marks) = (app.commit.time(), request.marks(app));
    let given = marks.and_then(|marks| marks.stamp).inspect(|stamp| time.see(stamp.time_us));
    let service = || ServiceKey::new(request.namespace, request.service);
    let forwarded = marks.map(|_| Forwarded(Arc::new((service(), Mutex::default()))));
    admitted.set_arrival(given.unwrap_or_else(|| time.stamp()), forwarded);
    marks?.applied_index
}

/// Sends a request to the owner of its service, and returns the answer for the client. Returns `None` if this node has
/// to handle the request itself, which `encode` and `decode` can demand too.
///
/// `lacking` is the instance of a heartbeat, if this node doesn't list it. `encode` gets no marks for a Nacos node, and
/// `decode` is told whether the answer is that of a nacre node.
pub(crate) async fn forward<T>(
    app: &App,
    admitted: &mut Admitted,
    request: &Request<'_>,
    lacking: Option<InstanceKey>,
    encode: impl Fn(Option<Marks>) -> Option<Outgoing>,
    decode: impl FnOnce(Incoming, bool) -> (Option<T>, Option<Receipt>),
) -> Result<Option<T>> {
    let Some((answer, owner, is_nacre)) = send(app, admitted, request.service, encode).await else { return Ok(None) };
    let (answer, receipt) = decode(answer, is_nacre);
    let (Some(receipt), Some(cluster)) = (receipt, &app.cluster) else { return Ok(answer) };
    if let (Some(_), Some(group), Some(index)) = (&answer, &app.consensus, receipt.applied_index) {
        if receipt.is_agreed {
            Box::pin(group.show_forwarded(index)).await?;
        } else if request.shared_log(app).is_some() {
            group.wait_for(index, SETTLE).await;
        }
    }
    // An owner that leaves a request to this node may have made the change, and failed to tell a majority.
    if let Ok(facts) = encoding::decode::<Facts>(app.commit.time(), &receipt.facts)
        && (answer.is_some() || !facts.instances.is_empty())
    {
        // An error here only means that this node has not stored the change yet.
        let _ = cluster.merge(&owner, facts).await;
    }
    if let Some(key) = lacking.filter(|key| answer.is_some() && app.registry.find(key).is_none()) {
        Box::pin(cluster.adopt(&owner, key)).await;
    }
    Ok(answer)
}

/// Returns the error that the client gets if this node has failed to handle a request itself. An owner whose answer was
/// lost may have known the instance, so a refusal would wrongly say that nothing has changed.
pub(crate) fn qualify(admitted: Option<&Admitted>, error: Error) -> Error {
    if admitted.is_some_and(Admitted::has_lost_answer) && error.is_refusal() {
        let warning = "the owner of the service hasn't answered, so the change may have taken effect";
        return Error::Unavailable(format!("{warning}; this member says: {}", error.message()));
    }
    error
}

/// Returns the answer of the member that owns `service`, its address, and whether it is a nacre node.
async fn send(
    app: &App,
    admitted: &mut Admitted,
    service: &str,
    encode: impl Fn(Option<Marks>) -> Option<Outgoing>,
) -> Option<(Incoming, Arc<str>, bool)> {
    let cluster = app.cluster.as_ref()?;
    let (members, peers) = (cluster.members(), cluster.peers());
    // If the owner refuses the connection, this node marks it as DOWN, and another member becomes the owner. The next
    // round of this loop then tries the new owner.
    for _ in 0..members.ownership().healthy().len() {
        // The owner can't tell that a request has waited here through a pause.
        if age::is_old(app, admitted) {
            return None;
        }
        let view = members.ownership();
        let Owner::Peer(owner) = view.owner(service) else { return None };
        if members.state(owner) == Some(State::Suspicious) || peers.links.is_to_avoid(owner) {
            return None;
        }
        let (heard, is_nacre) = (members.heard(owner), members.is_nacre(owner));
        // A voter that has not reported itself yet would be taken for a Nacos node, and send no receipt.
        if !is_nacre && members.voters().contains(&**owner) {
            return None;
        }
        let permit = peers.forward_permit(owner)?;
        let outgoing = encode(is_nacre.then(|| Marks { stamp: admitted.stamp(), applied_index: applied_index(app) }))?;
        let failure = match peers.forward(permit, outgoing).await {
            Ok(answer) => return Some((answer, owner.clone(), is_nacre)),
            Err(failure) => failure,
        };
        tracing::debug!(to = &**owner, service, %failure, "could not forward a request to the owner of its service");
        if failure != Failure::Refused {
            admitted.note_lost_answer();
            members.note_failure(owner, app.clock.now_ms());
            return None;
        }
        members.note_refusal(owner, heard, app.clock.now_ms());
    }
    None
}
