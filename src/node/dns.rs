//! Binds the ports for DNS, and starts and stops the threads that answer there.

#[cfg(test)]
mod tests;

use std::io;
use std::sync::Arc;
use std::thread;

use socket2::Socket;
use tokio::runtime::Builder;
use tokio::sync::oneshot;

use super::listener;
use crate::api::App;
use crate::dns::{self, Datagrams};
use crate::error::{Error, Result};
use crate::net::server::{Limits, Server};
use crate::settings::Config;
use crate::settings::dns::PORT_KEY;

/// The system keeps about this many bytes of unread answers for a connection. The next one counts against the budget.
const QUEUE_BYTES: usize = 64 << 10;

/// The sockets for UDP and TCP, which have the same port. Datagrams wait in the queue of the system until the node serves.
pub(super) struct DnsSockets {
    udp: Socket,
    tcp: Socket,
    max_connections: usize,
}

impl DnsSockets {
    pub(super) fn bind(config: &Config, max_connections: usize) -> Result<Self> {
        let (tcp, udp) =
            listener::bind_with_udp(config.dns.bind.or(config.bind), config.dns.port).map_err(|error| {
                Error::Setup(format!("{error}; {PORT_KEY} sets another port for DNS, and mDNS often has 5353"))
            })?;
        // If this fails, the system keeps more unread answers, and nothing else changes.
        let _ = tcp.set_send_buffer_size(QUEUE_BYTES);
        Ok(Self { udp, tcp, max_connections })
    }
}

/// The running server for DNS.
pub(super) struct DnsServer {
    stop: oneshot::Sender<()>,
    thread: thread::JoinHandle<()>,
}

impl DnsServer {
    /// Starts to answer. The connections share the proxies and the memory of `main`. The thread drops `alive` when it ends.
    pub(super) fn start(
        sockets: DnsSockets,
        app: &Arc<App>,
        main: &Server,
        alive: oneshot::Sender<()>,
    ) -> Result<Self> {
        let failed = |error: io::Error| Error::Setup(format!("the server for DNS can't start: {error}"));
        let DnsSockets { udp, tcp, max_connections } = sockets;
        // The runtime runs TCP on the thread below, and only starts one thread of its own, for UDP.
        let runtime = Builder::new_current_thread().enable_all().thread_name("dns-udp").build().map_err(failed)?;
        let datagrams = Datagrams::new(udp).map_err(failed)?;
        let listener = {
            let _inside = runtime.enter();
            listener::listen(tcp)?
        };
        let address = listener.local_addr().map_err(failed)?.to_string();
        tracing::info!(address, "DNS answers for the names below {}", app.dns.settings.read().suffix);
        let server = main.beside(Limits { max_connections, ..Limits::default() });
        let serving = dns::serve(app.clone(), datagrams, listener, server);
        let (stop, stopped) = oneshot::channel();
        let run = move || {
            let _alive = alive;
            runtime.block_on(futures_util::future::select(Box::pin(serving), stopped));
        };
        Ok(Self { stop, thread: thread::Builder::new().name("dns-tcp".into()).spawn(run).map_err(failed)? })
    }

    /// Closes the ports and all connections. No answer is waited for, because an asker repeats its query.
    pub(super) fn stop(self) {
        drop(self.stop);
        if self.thread.join().is_err() {
            tracing::error!("the server for DNS has panicked");
        }
    }
}
