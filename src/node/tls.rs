//! Lets clients encrypt their connections to the ports for HTTP and gRPC.

use crate::api::App;
use crate::config::Config;
use crate::error::Result;
use crate::net::server::Server;
use crate::net::tls::{Protocol, Tls};

/// Applies the settings about TLS to all connections that are accepted from now on. The port for metrics has no TLS.
///
/// The members of a cluster send each other their data to the port for HTTP, without TLS. They can do so even if
/// clients must use TLS.
pub(super) fn apply(config: &Config, app: &App, http: &Server, grpc: &Server) -> Result<()> {
    let members = app.cluster.as_ref().map(|_| app.members.clone());
    let for_http = Tls::new(&config.tls, Protocol::Http, members)?;
    grpc.set_tls(Tls::new(&config.tls, Protocol::Grpc, None)?);
    http.set_tls(for_http);
    Ok(())
}
