//! Sends requests over gRPC for a tool itself, and not for one of its simulated applications.

use std::sync::Arc;
use std::time::Duration;

use super::client::{GrpcConnection, GrpcFault, Session};
use super::fleet::{Fleet, RequestKind};
use crate::os::task::erased;

/// A server that is still starting may accept connections but refuse all requests. This pause between the attempts
/// keeps them from slowing the server down.
const START_PAUSE: Duration = Duration::from_millis(50);
/// Longest time to wait for an answer, as in the Java client.
const TIMEOUT: Duration = Duration::from_secs(3);

/// A connection for requests about the fleet of a tool. It is opened by the first request, and again when it was lost.
pub(crate) struct FleetConnection {
    session: Arc<Session>,
    fleet: Arc<Fleet>,
    open: Option<GrpcConnection>,
}

impl FleetConnection {
    /// Prepares a connection without opening it.
    pub(crate) fn new(session: &Arc<Session>, fleet: &Arc<Fleet>) -> Self {
        Self { session: Arc::clone(session), fleet: Arc::clone(fleet), open: None }
    }

    /// Returns whether the last request has left the connection open.
    pub(crate) fn is_open(&self) -> bool {
        self.open.is_some()
    }

    /// Sends a request and returns the content of the answer. The parameters are those of [`Fleet::grpc_text`]. If
    /// the connection was lost since the last request, the request is sent once more over a new one.
    pub(crate) async fn send(&mut self, kind: RequestKind, number: u32) -> Result<Vec<u8>, GrpcFault> {
        let was_open = self.is_open();
        match self.try_send(kind, number).await {
            Err(_) if was_open && !self.is_open() => self.try_send(kind, number).await,
            result => result,
        }
    }

    async fn try_send(&mut self, kind: RequestKind, number: u32) -> Result<Vec<u8>, GrpcFault> {
        let connection = match self.open.take() {
            Some(connection) => connection,
            None => connect(&self.session, TIMEOUT).await?,
        };
        let answer = connection.send_payload(self.fleet.grpc_payload(kind, number)).await;
        if !answer.as_ref().is_err_and(GrpcFault::loses_connection) {
            self.open = Some(connection);
        }
        answer.map(|answer| answer.json().to_vec())
    }
}

/// Opens a connection on which every request may take up to `timeout`.
pub(crate) async fn connect(session: &Arc<Session>, timeout: Duration) -> Result<GrpcConnection, GrpcFault> {
    let opened = GrpcConnection::open_for(session, "naming", timeout).await;
    if matches!(opened, Err(GrpcFault::Refused { .. })) {
        tokio::time::sleep(START_PAUSE).await;
    }
    let (connection, mut stream) = opened?;
    // The server asks silent clients whether they are alive. This task answers until the connection ends.
    tokio::spawn(erased(async move { while stream.receive().await.is_ok() {} }));
    Ok(connection)
}
