//! Lets clients encrypt their connections to the ports for HTTP and gRPC, and members those to each other.

use std::sync::Arc;
use std::time::Duration;

use crate::api::App;
use crate::cluster::members::Members;
use crate::cluster::tls::MemberTls;
use crate::error::{Error, Result};
use crate::http::routes::context_of;
use crate::net::server::Server;
use crate::net::tls::{Protocol, Tls};
use crate::os::task::spawn_blocking;
use crate::settings::{Config, MemberTlsSettings, TlsSettings, read_tls_again};

/// The certificate and its key are read at this interval. Unlike events of the file system, this notices every way to
/// replace them. Kubernetes, for example, changes a link to their folder.
pub(super) const RENEWAL_INTERVAL: Duration = Duration::from_secs(2);
/// The log reminds of the end of a certificate at this interval, from [`NOTICE_DAYS`] before it.
pub(super) const REMINDER_INTERVAL: Duration = Duration::from_secs(DAY_S);
const NOTICE_DAYS: u64 = 14;
const DAY_S: u64 = 86_400;
/// The health probes, which need no TLS. Their answers contain no data of clients.
const PROBES: [&str; 12] = [
    "/actuator/health",
    "/actuator/health/liveness",
    "/actuator/health/readiness",
    "/v1/console/health/liveness",
    "/v1/console/health/readiness",
    "/v2/console/health/liveness",
    "/v2/console/health/readiness",
    "/v3/admin/core/ops/readiness",
    "/v3/admin/core/state/liveness",
    "/v3/admin/core/state/readiness",
    "/v3/console/health/liveness",
    "/v3/console/health/readiness",
];

/// Returns what encrypts the connections between members, if that is switched on.
pub(super) fn between_members(
    own: &TlsSettings,
    settings: &MemberTlsSettings,
    members: &Arc<Members>,
) -> Result<Option<Arc<MemberTls>>> {
    let Some(own) = own.certificate.clone().filter(|_| !settings.trusted.is_empty()) else { return Ok(None) };
    Ok(Some(Arc::new(MemberTls::new(own, settings.trusted.clone(), settings.is_required, Arc::clone(members))?)))
}

/// Applies the settings about TLS to all connections that are opened from now on. The port for metrics has no TLS.
pub(super) fn apply(
    (own, between): (&TlsSettings, &MemberTlsSettings),
    app: &App,
    http: &Server,
    grpc: &Server,
) -> Result<()> {
    let members = app.cluster.as_ref().map(|_| app.members.clone());
    let member_tls = members.as_ref().map_or(Ok(None), |members| between_members(own, between, members))?;
    let spellings =
        |path: &&str| [&app.context, context_of(path, &app.context)].map(|context| [context, path].concat());
    let probes = PROBES.iter().flat_map(spellings).collect();
    let for_http = Tls::new(own, Protocol::Http, members)?.with_probes(probes).with_member_tls(member_tls.clone());
    grpc.set_tls(Tls::new(own, Protocol::Grpc, None)?);
    http.set_tls(for_http);
    if let Some(cluster) = &app.cluster {
        cluster.peers().set_tls(member_tls);
    }
    Ok(())
}

/// Warns of a certificate that is about to expire. Open connections outlast it, so the damage would come at a later time.
pub(super) fn remind(settings: &TlsSettings) {
    let left = (1..=NOTICE_DAYS).find(|days| settings.has_expired_after(Duration::from_secs(days * DAY_S)));
    if let Some(days) = left {
        tracing::warn!(days, "the certificate expires within days or has expired; clients and members then refuse it");
    }
}

/// Reads the certificates and the key again, and uses them if they have changed. The properties are not read again.
pub(super) async fn renew(config: &mut Config, app: &App, http: &Server, grpc: &Server) -> Result<()> {
    let (settings, home) = (config.settings.clone(), config.home.clone());
    let read = spawn_blocking(move || read_tls_again(&settings, &home)).await;
    let (mut own, between, warnings) =
        read.unwrap_or_else(|_| Err(Error::Setup("reading the certificate panicked".into())))?;
    // What this member trusts is renewed even if its own certificate has expired.
    let fault = own.untimely().inspect(|_| own = config.tls.clone());
    if (&own, &between) != (&config.tls, &config.member_tls) {
        apply((&own, &between), app, http, grpc)?;
        (config.tls, config.member_tls) = (own, between);
        tracing::info!("the renewed certificate is now in use");
        warnings.iter().for_each(|warning| tracing::warn!("{warning}"));
    }
    fault.map_or(Ok(()), |fault| Err(Error::Setup(fault)))
}
