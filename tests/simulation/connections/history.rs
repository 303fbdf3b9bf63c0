//! Records what has really happened in a run. The world writes it, and the oracle reads it.
//!
//! A *tenure* is the time for which one application has an address. It begins with its first client and ends with its
//! last one. All times are in ms, and all numbers are indexes into the lists of [`History`].

use nacre::internals::model::Stamp;

use super::records::{FIELDS, Values};
use super::{ADDRESSES, NEVER};

#[derive(Default)]
pub(super) struct History {
    pub(super) places: [Place; ADDRESSES],
    pub(super) clients: Vec<Client>,
    pub(super) connections: Vec<Connection>,
    pub(super) revisions: Vec<Revision>,
}

/// All that has happened at one address.
#[derive(Default)]
pub(super) struct Place {
    pub(super) is_behind_nat: bool,
    pub(super) tenures: Vec<Tenure>,
    pub(super) connections: Vec<usize>,
    /// The registrations that nodes have carried out, in the order of the requests.
    pub(super) registrations: Vec<Registration>,
    /// What operators have set for each field, in the order of the requests.
    pub(super) edits: [Vec<Edit>; FIELDS.len()],
    pub(super) removals: Vec<Request>,
}

pub(super) struct Tenure {
    pub(super) clients: Vec<usize>,
    /// From when on the port accepts connections.
    pub(super) listens_ms: u64,
    /// The deregistration of the last client, if it was answered before the next tenure began.
    pub(super) farewell: Option<Request>,
}

pub(super) struct Client {
    pub(super) address: usize,
    pub(super) tenure: usize,
    /// Whether the client sends heartbeats over HTTP instead of keeping a connection.
    pub(super) is_beating: bool,
    /// What the client wants to have registered.
    pub(super) revision: usize,
    /// The connection that the client uses.
    pub(super) connection: Option<usize>,
    /// Whether the client has sent its revision since it connected.
    pub(super) has_sent: bool,
    /// When the client next connects, registers or gives a sign of life.
    pub(super) due_ms: u64,
    /// When the client will deregister. Until then it registers nothing.
    pub(super) leaves_ms: u64,
    pub(super) ended_ms: u64,
    pub(super) has_deregistered: bool,
    /// The node that the client uses while that one answers.
    pub(super) favourite: Option<usize>,
}

pub(super) struct Connection {
    pub(super) client: usize,
    pub(super) node: usize,
    pub(super) heard_ms: u64,
    /// When the first registration over this connection took effect.
    pub(super) registered_ms: u64,
    /// When the connection stopped working.
    pub(super) cut_ms: u64,
    /// When the node noticed that. In between, the connection is half-open.
    pub(super) closed_ms: u64,
}

/// One content of a client's registration.
pub(super) struct Revision {
    pub(super) client: usize,
    pub(super) values: Values,
    /// The number of entries in the batch, all for the same address.
    pub(super) entries: usize,
}

/// A request that a node has carried out.
#[derive(Clone, Copy)]
pub(super) struct Request {
    pub(super) stamp: Stamp,
    pub(super) done_ms: u64,
}

pub(super) struct Registration {
    pub(super) request: Request,
    pub(super) revision: usize,
    pub(super) connection: Option<usize>,
}

pub(super) struct Edit {
    pub(super) request: Request,
    /// The tenure of the instance that the operator's node knew.
    pub(super) tenure: usize,
    /// `None` if the field is to follow the client again.
    pub(super) value: Option<u8>,
    /// A reset only has to end what the operator's node knew.
    pub(super) is_binding: bool,
}

impl History {
    pub(super) fn sender(&self, revision: usize) -> &Client {
        &self.clients[self.revisions[revision].client]
    }

    pub(super) fn living(&self, address: usize) -> impl Iterator<Item = usize> {
        let clients = self.places[address].tenures.last().map_or(&[][..], |tenure| &tenure.clients);
        clients.iter().copied().filter(|client| self.clients[*client].ended_ms == NEVER)
    }

    pub(super) fn listens(&self, address: usize, now_ms: u64) -> bool {
        let has_begun = self.places[address].tenures.last().is_some_and(|tenure| tenure.listens_ms <= now_ms);
        has_begun && self.living(address).next().is_some()
    }

    pub(super) fn note_registration(&mut self, registration: Registration) {
        if let Some(connection) = registration.connection.map(|number| &mut self.connections[number]) {
            connection.registered_ms = connection.registered_ms.min(registration.request.done_ms);
        }
        let address = self.sender(registration.revision).address;
        let all = &mut self.places[address].registrations;
        all.push(registration);
        all.sort_by_key(|one| one.request.stamp);
    }

    pub(super) fn note_farewell(&mut self, client: usize, request: Request) {
        let Client { address, tenure, ended_ms, .. } = self.clients[client];
        let [latest] = &mut self.places[address].tenures[tenure..] else { return };
        if latest.clients.iter().all(|other| *other == client || self.clients[*other].ended_ms < ended_ms) {
            latest.farewell = Some(request);
        }
    }
}
