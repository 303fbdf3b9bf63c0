//! Lets clients encrypt their connections to the ports for HTTP and gRPC.

use std::time::Duration;

use crate::api::App;
use crate::config::{Config, TlsSettings};
use crate::error::{Error, Result};
use crate::net::server::Server;
use crate::net::tls::{Protocol, Tls};

/// The certificate and its key are read at this interval. Unlike events of the file system, this notices every way to
/// replace them. Kubernetes, for example, changes a link to their folder.
pub(super) const RENEWAL_INTERVAL: Duration = Duration::from_secs(2);
/// The health probes, which need no TLS. Their answers contain no data of clients.
const PROBES: [&str; 6] = [
    "/v1/console/health/liveness",
    "/v1/console/health/readiness",
    "/v2/console/health/liveness",
    "/v2/console/health/readiness",
    "/v3/admin/core/state/liveness",
    "/v3/admin/core/state/readiness",
];

/// Applies the settings about TLS to all connections that are accepted from now on. The port for metrics has no TLS.
///
/// The members of a cluster send each other their data to the port for HTTP, without TLS. They can do so even if
/// clients must use TLS.
pub(super) fn apply(settings: &TlsSettings, context_path: &str, app: &App, http: &Server, grpc: &Server) -> Result<()> {
    let members = app.cluster.as_ref().map(|_| app.members.clone());
    let probes = PROBES.iter().map(|path| format!("{context_path}{path}")).collect();
    let for_http = Tls::new(settings, Protocol::Http, members)?.with_probes(probes);
    grpc.set_tls(Tls::new(settings, Protocol::Grpc, None)?);
    http.set_tls(for_http);
    Ok(())
}

/// Reads the certificate and its key again, and uses them if they have changed. The properties are not read again.
pub(super) async fn renew(config: &mut Config, app: &App, http: &Server, grpc: &Server) -> Result<()> {
    let (settings, home) = (config.settings.clone(), config.home.clone());
    let read = tokio::task::spawn_blocking(move || TlsSettings::read_again(&settings, &home)).await;
    let found = read.unwrap_or_else(|_| Err(Error::Setup("reading the certificate panicked".into())))?;
    if let Some(fault) = found.untimely() {
        return Err(Error::Setup(fault));
    }
    if found != config.tls {
        apply(&found, &config.context_path, app, http, grpc)?;
        config.tls = found;
        tracing::info!("the renewed certificate is now in use");
    }
    Ok(())
}
