//! Carries the requests of one connection of the load generator, over HTTP or gRPC.
//!
//! Over gRPC, an instance belongs to the connection that has registered it. So these connections stay open from one
//! load test to the next. If one is lost, the next request opens a new one and first registers its instances again, as
//! real clients do. Before that, it looks in the lists whether the server has forgotten them.

use std::sync::Arc;
use std::time::Duration;

use super::engine::Failure;
use crate::grpc::payload::Payload;
use crate::measure::loadgen::client::{Connection, Fault, GrpcConnection, GrpcFault, Request, Session};
use crate::measure::loadgen::fleet::{Fleet, RequestKind};
use crate::measure::loadgen::fleet_connection::connect;
use crate::measure::loadgen::lists::{InstanceList, ListedInstances};
use crate::measure::loadgen::workload::Step;

/// One connection of the load generator.
pub(super) enum Link {
    /// The connection, and a buffer for its requests.
    Http(Connection, Request),
    Grpc(GrpcLink),
}

/// The content of a successful answer. Otherwise the failure, and whether the server may have received the request.
pub(super) type Reply<'a> = Result<&'a [u8], (Failure, bool)>;

impl Link {
    /// Sends the request of a step.
    pub(super) async fn send(&mut self, fleet: &Fleet, step: Step) -> Reply<'_> {
        match self {
            Self::Http(connection, request) => {
                fleet.write_request(step.kind, step.number, request);
                let answer = connection.send(request).await.map_err(|fault| (fault.into(), fault.may_have_arrived()));
                Failure::unless_ok(answer?).map_err(|failure| (failure, true))
            }
            Self::Grpc(link) => link.send(fleet, step).await,
        }
    }
}

/// A connection over gRPC.
pub(super) struct GrpcLink {
    session: Arc<Session>,
    timeout: Duration,
    /// `None` after the connection was lost.
    open: Option<GrpcConnection>,
    /// The result of the last request, or the reason why the connection could not be opened again.
    last: Result<Payload, GrpcFault>,
}

impl GrpcLink {
    /// Opens a connection. Every request may take up to `timeout`.
    pub(super) async fn open(session: Arc<Session>, timeout: Duration) -> Result<Self, GrpcFault> {
        let open = Some(connect(&session, timeout).await?);
        Ok(Self { session, timeout, open, last: Ok(Payload::default()) })
    }

    pub(super) fn is_open(&self) -> bool {
        self.open.is_some()
    }

    /// Tries to open a new connection and to register `instances` on it. Returns how many of them the server had lost.
    pub(super) async fn reopen(&mut self, fleet: &Fleet, instances: Vec<u32>) -> u64 {
        let mut forgotten = 0;
        let reopened = async {
            let connection = connect(&self.session, self.timeout).await?;
            for instance in instances {
                let service = instance % fleet.services.max(1);
                let answer = exchange(&connection, fleet, RequestKind::List, service).await?;
                let list = InstanceList::from_grpc(answer.json());
                let listed = list.map(|list| ListedInstances::new(fleet, service, &list)).unwrap_or_default();
                forgotten += u64::from(!listed.numbers.contains(&instance));
                exchange(&connection, fleet, RequestKind::Register, instance).await?;
            }
            Ok(connection)
        };
        match reopened.await {
            Ok(connection) => self.open = Some(connection),
            Err(fault) => self.last = Err(fault),
        }
        forgotten
    }

    async fn send(&mut self, fleet: &Fleet, step: Step) -> Reply<'_> {
        let Some(connection) = &self.open else {
            let why = self.last.as_ref().err().map(ToString::to_string).unwrap_or_default();
            return Err((Failure::NoAnswer("not connected".into(), why), false));
        };
        self.last = exchange(connection, fleet, step.kind, step.number).await;
        self.last.as_ref().map(Payload::json).map_err(|fault| {
            let failure = match fault.clone().into() {
                Failure::NoAnswer(why, _) => Failure::NoAnswer(Fault::Closed.to_string(), why),
                other => other,
            };
            // After a timeout the connection stays open, because its end would remove all its instances.
            self.open.take_if(|_| failure != Failure::Timeout && fault.loses_connection());
            (failure, true)
        })
    }
}

async fn exchange(over: &GrpcConnection, fleet: &Fleet, kind: RequestKind, number: u32) -> Result<Payload, GrpcFault> {
    over.send_payload(fleet.grpc_payload(kind, number)).await
}
