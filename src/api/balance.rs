//! Spreads the connections of clients over the members of a cluster.
//!
//! A client stays with the member that it has connected to, so after a rolling restart the last member has none. An
//! operator can have clients *moved*: their node asks them to reconnect. It closes no connection, so a client that
//! ignores the request just stays. The instances of a moving client wait for it as after any lost connection, and
//! lists don't change.
//!
//! ```text
//!  balance: survey (the load of each member) -> plan -> an Order for each member that has too many
//! ```

use std::fmt;
use std::net::{IpAddr, SocketAddr};
use std::time::Duration;

use bytes::Bytes;
use serde::{Deserialize, Serialize};

use super::survey::clients::connections;
use super::survey::{self, Question};
use super::{Admitted, App};
use crate::cluster::message::Failure;
use crate::cluster::peer::{Bounds, Outgoing};
use crate::error::{Error, Result};
use crate::model::Metadata;
use crate::model::client::ClientId;
use crate::model::return_time::follows_referral;
use crate::telemetry::host;
use crate::wire::json;

/// The path at which a member takes an [`Order`].
pub(crate) const PATH: &str = "/v1/core/cluster/move-clients";
/// How long a member has to take an order.
const WAIT: Duration = Duration::from_secs(2);
/// The longest host name that DNS allows.
const MAX_HOST_BYTES: usize = 253;

/// An open connection of a client that has introduced itself.
pub(crate) struct Open {
    /// The number of the connection within this process.
    pub(crate) number: u64,
    pub(crate) address: SocketAddr,
    /// The address that the client has reported itself.
    pub(crate) reported: IpAddr,
    pub(crate) app: String,
    /// Name and version of the client's library.
    pub(crate) agent: String,
    pub(crate) labels: Metadata,
    /// When the connection was opened, in Unix ms.
    pub(crate) since_ms: u64,
    /// The time since the client's latest message, in ms.
    pub(crate) silent_ms: u64,
}

impl Open {
    pub(crate) fn id(&self) -> ClientId {
        ClientId::Connection { address: self.address, since_ms: self.since_ms }
    }
}

/// The server to which clients are sent. The port is the one for HTTP.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct Destination {
    pub(crate) host: String,
    pub(crate) port: u16,
}

impl Destination {
    /// Reads `HOST:PORT`.
    pub(crate) fn parse(text: &str) -> Option<Self> {
        let (host, port) = text.rsplit_once(':')?;
        let is_of_host = |char: char| char.is_ascii_alphanumeric() || ".-_:[]".contains(char);
        let is_host = (1..=MAX_HOST_BYTES).contains(&host.len()) && host.chars().all(is_of_host);
        Some(Self { host: host.into(), port: port.parse().ok()? }).filter(|parsed| is_host && parsed.port > 0)
    }
}

impl fmt::Display for Destination {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{}:{}", self.host, self.port)
    }
}

/// The clients that a node has to move. Without a destination, a client takes the next server in its own list.
#[derive(Debug, PartialEq, Serialize, Deserialize)]
pub(crate) enum Order {
    One(ClientId, Option<Destination>),
    /// So many clients go to each destination.
    Many(Vec<(usize, Option<Destination>)>),
}

/// How busy a member is.
#[derive(Debug, Clone, Serialize, Deserialize)]
pub(crate) struct Load {
    pub(crate) connections: usize,
    /// The load average of its machine, or -1 if that is unknown.
    pub(crate) average: f32,
    /// The share of its machine's processor time that is in use, from 0 to 1.
    pub(crate) cpu: f32,
    /// Whether it accepts further clients.
    pub(crate) is_ready: bool,
}

impl Load {
    pub(super) fn of(app: &App) -> Self {
        let (machine, all) = (host::read(), connections(app));
        let is_ready = all.is_some() && app.own_unready().is_none();
        let connections = all.map_or(0, |all| all.open().len());
        Self { connections, average: machine.load, cpu: machine.cpu.unwrap_or_default(), is_ready }
    }
}

/// Returns the connections of this node.
pub(crate) fn list(app: &App, _: &Admitted) -> Vec<Open> {
    connections(app).map(|all| all.open()).unwrap_or_default()
}

/// Asks the clients of this node to move that `order` means. Returns how many it has asked.
pub(crate) fn carry_out(app: &App, admitted: &Admitted, order: &Order) -> usize {
    let Some(transport) = connections(app) else { return 0 };
    let (mut open, mut asked) = (transport.open(), 0);
    let mut refer = |chosen: &[Open], to: &Option<Destination>| {
        chosen.iter().for_each(|one| transport.refer(one.number, to.as_ref()));
        asked += chosen.len();
        if !chosen.is_empty() {
            let (user, to) = (admitted.user().map(|user| &**user), to.as_ref().map(Destination::to_string));
            tracing::info!(clients = chosen.len(), to, user, "gRPC clients are asked to move");
        }
    };
    match order {
        Order::One(id, to) => {
            open.retain(|one| one.id() == *id);
            refer(&open, to);
        }
        Order::Many(groups) => {
            for (count, to) in groups {
                // Clients that will follow are chosen first, and of those the youngest, so they come last here.
                open.sort_by_key(|one| (follows_referral(&one.agent, to.is_some()), one.number));
                refer(&open.split_off(open.len().saturating_sub(*count)), to);
            }
        }
    }
    asked
}

/// Moves clients away from this node until `keep` are left.
pub(crate) fn reduce(app: &App, admitted: &Admitted, keep: usize, to: Option<Destination>) {
    let count = list(app, admitted).len().saturating_sub(keep);
    carry_out(app, admitted, &Order::Many(vec![(count, to)]));
}

/// Moves one client, whichever member it is connected to. Returns false if no member has it.
pub(crate) async fn move_one(app: &App, admitted: &Admitted, id: ClientId, to: Option<Destination>) -> Result<bool> {
    let order = Order::One(id, to);
    if carry_out(app, admitted, &order) > 0 {
        return Ok(true);
    }
    let mut failure = None;
    for member in app.members.others().iter().filter(|member| member.is_nacre()) {
        match send(app, &member.address(), &order).await {
            Ok(0) => {}
            Ok(_) => return Ok(true),
            Err(error) => failure = Some(error),
        }
    }
    failure.map_or(Ok(false), Err)
}

/// Moves clients until every ready member has the average number of connections, give or take the share `tolerance`.
/// Members that don't report their loads are left out.
pub(crate) async fn balance(app: &App, admitted: &Admitted, tolerance: f64) -> Result<()> {
    let mut loads = survey::ask(app, admitted, Question::Load).await.join(app).loads;
    loads.retain(|(_, load)| load.is_ready);
    let counts: Vec<_> = loads.iter().map(|(_, load)| load.connections).collect();
    let (own, mut result) = (app.members.own().address(), Ok(()));
    for ((member, _), leaving) in loads.iter().zip(plan(counts, tolerance)) {
        let groups = loads.iter().zip(leaving).filter(|(_, count)| *count > 0);
        let groups: Vec<_> = groups.map(|((to, _), count)| (count, destination(app, to))).collect();
        if **member == own {
            carry_out(app, admitted, &Order::Many(groups));
        } else if !groups.is_empty() {
            result = result.and(send(app, member, &Order::Many(groups)).await.map(drop));
        }
    }
    result
}

/// Returns how many clients each member sends to each other one. `counts` has their numbers of connections.
fn plan(mut counts: Vec<usize>, tolerance: f64) -> Vec<Vec<usize>> {
    let mut moves = vec![vec![0; counts.len()]; counts.len()];
    let average = counts.iter().sum::<usize>() as f64 / counts.len() as f64;
    let is_off = |count: usize| (count as f64 - average).abs() > average * tolerance;
    loop {
        let all = || counts.iter().copied().enumerate();
        let ends = all().max_by_key(|(_, count)| *count).zip(all().min_by_key(|(_, count)| *count));
        let Some(((from, most), (to, fewest))) = ends else { return moves };
        if most < fewest + 2 || !(is_off(most) || is_off(fewest)) {
            return moves;
        }
        counts.get_mut(from).into_iter().for_each(|count| *count -= 1);
        counts.get_mut(to).into_iter().for_each(|count| *count += 1);
        moves.get_mut(from).and_then(|row| row.get_mut(to)).into_iter().for_each(|count| *count += 1);
    }
}

/// Returns the name under which clients are sent to a member. Libraries look only for the host in their own lists, so
/// a member that shares its host with another one can't be named.
fn destination(app: &App, address: &str) -> Option<Destination> {
    let named = Destination::parse(address)?;
    let on_host = app.members.all().into_iter().filter_map(|member| Destination::parse(&member.address()));
    (on_host.filter(|other| other.host == named.host).count() == 1).then_some(named)
}

/// Gives a peer an order. Returns how many clients it has asked.
async fn send(app: &App, address: &str, order: &Order) -> Result<usize> {
    let Some(peers) = app.cluster.as_ref().map(|cluster| cluster.peers()) else { return Ok(0) };
    let (body, bounds) =
        (Bytes::from(json::to_vec(order)), Bounds { connect: WAIT, total: WAIT, max_answer_bytes: 4_096 });
    let request = Outgoing::post([peers.context(), PATH].concat(), "application/json", body, bounds);
    let failed = |why: String| Error::Unavailable(format!("the member {address} has moved no clients: {why}"));
    match peers.send(address, request).await {
        Ok(answer) if answer.is_good() => {
            serde_json::from_slice(&answer.body).map_err(|error| failed(error.to_string()))
        }
        Ok(answer) if answer.is_not_there() => Err(failed("it doesn't know this request".into())),
        Ok(answer) => Err(failed(answer.text())),
        // No process runs there, so no client is connected there either.
        Err(Failure::Refused) => Ok(0),
        Err(failure) => Err(failed(failure.to_string())),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_plan_brings_all_members_near_the_average() {
        let cases: [(&[usize], f64, &[usize]); 7] = [
            (&[150, 150, 0], 0.1, &[105, 105, 90]),
            (&[300, 0, 0], 0.0, &[100, 100, 100]),
            (&[109, 100, 91], 0.1, &[109, 100, 91]),
            (&[2, 1, 1], 0.0, &[2, 1, 1]),
            (&[3, 0, 0], 0.1, &[1, 1, 1]),
            (&[7], 0.1, &[7]),
            (&[], 0.1, &[]),
        ];
        for (before, tolerance, expected) in cases {
            let moves = plan(before.to_vec(), tolerance);
            let arriving = |member: usize| moves.iter().map(|row| row[member]).sum::<usize>();
            let after = |member: usize| before[member] + arriving(member) - moves[member].iter().sum::<usize>();
            assert_eq!((0..before.len()).map(after).collect::<Vec<_>>(), expected, "{before:?}");
        }
    }

    #[test]
    fn a_destination_is_a_host_with_a_port() {
        for text in ["10.0.0.1:8848", "nacre-1.nacre:80", "[::1]:8848"] {
            assert_eq!(Destination::parse(text).unwrap().to_string(), text);
        }
        for text in ["10.0.0.1", ":8848", "a:0", "a:70000", "http://a:8848", "a b:1", "a:1,b:2"] {
            assert_eq!(Destination::parse(text), None, "{text}");
        }
    }
}
