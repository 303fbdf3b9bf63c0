//! Starts and stops the server for clients that use gRPC.

use std::sync::Arc;

use tokio::sync::oneshot;
use tokio::task::JoinHandle;

use crate::api::App;
use crate::api::instances::connected::Waits;
use crate::grpc::Grpc;
use crate::net::entrances::Entrances;
use crate::net::server::{Limits, Server};
use crate::os::task::erased;
use crate::settings::Config;

/// Returns the limits for clients that use gRPC. As many of them can connect as clients that use HTTP.
pub(super) fn limits(config: &Config) -> Limits {
    Limits {
        max_connections: config.http.max_connections,
        // A client has this time for the TLS handshake and to introduce itself. After that, it may keep its connection
        // open without a time limit.
        head_timeout_ms: config.http.head_timeout_ms,
        ..Limits::default()
    }
}

/// Returns how long instances and overrides wait for their clients.
pub(super) fn waits(config: &Config) -> Waits {
    Waits { return_ms: config.waits.return_ms, override_ms: config.waits.override_ms }
}

/// The running server for clients that use gRPC.
pub(super) struct GrpcServer {
    stop: oneshot::Sender<()>,
    serving: JoinHandle<usize>,
    /// The tasks that check whether clients are alive, and that send new lists to subscribers.
    background: [JoinHandle<()>; 2],
}

impl GrpcServer {
    /// Starts to serve the connections of `entrances`.
    pub(super) fn start(server: Server, app: &Arc<App>, waits: Waits, entrances: Entrances) -> Self {
        let grpc = Arc::new(Grpc::waiting(Arc::clone(app), waits));
        app.connections.get_or_init(|| Arc::<Grpc>::downgrade(&grpc));
        let background =
            [tokio::spawn(erased(Arc::clone(&grpc).watch())), tokio::spawn(erased(Arc::clone(&grpc).notify()))];
        let (stop, stopped) = oneshot::channel();
        let serving = tokio::spawn(erased(async move {
            let serve = move |stream, conn| Arc::clone(&grpc).serve(stream, conn);
            let stopped = async { drop(stopped.await) };
            server.run_behind(entrances, serve, stopped).await
        }));
        Self { stop, serving, background }
    }

    /// Closes all connections. Their instances stay registered, because the clients return after the restart.
    pub(super) async fn stop(self) {
        self.background.iter().for_each(JoinHandle::abort);
        // Sending only fails if the server has already ended. Then there is nothing to do.
        let _ = self.stop.send(());
        if self.serving.await.is_err() {
            tracing::error!("the server for gRPC has panicked");
        }
    }
}
