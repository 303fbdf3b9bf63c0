//! Connects to an instance so that its health can be checked. When that fails, this module decides whether the instance
//! or this machine is to blame.

use std::io;
use std::net::SocketAddr;
use std::time::Duration;

use tokio::net::TcpStream;
use tokio::time::timeout;

use super::reach::Reach;
use super::result::CheckResult;
use crate::model::address::{bare, ip_of, needs_zone};
use crate::os::network::{has_shortage, is_shortage};

/// Time limit for opening a connection (`spec/health.md` 2.4 to 2.6).
pub(super) const CONNECT_LIMIT: Duration = Duration::from_millis(500);
/// Time limit for resolving a host name. It is long because only a few threads resolve names, and a name may have to
/// wait until one of them is free.
const LOOKUP_LIMIT: Duration = Duration::from_secs(3);

/// Returns the socket address of an instance. `host` is a host name or an IP address in any spelling. If the
/// port is invalid or the host name can't be resolved, the health check ends with the returned error as its result.
/// Returns `None` if `reach` doesn't allow the host.
pub(super) async fn address(host: &str, port: i32, reach: &Reach) -> Result<Option<SocketAddr>, CheckResult> {
    let port = u16::try_from(port).map_err(|_| CheckResult::Fail)?;
    let bare = bare(host);
    match ip_of(host) {
        Some(ip) if !reach.allows(ip) => return Ok(None),
        // The resolver translates the zone to the number of an interface. It may take an unknown zone for a name.
        Some(_) if needs_zone(host) && reach.may_look_up(bare) => {}
        Some(_) if needs_zone(host) => return Ok(None),
        Some(ip) => return Ok(Some(SocketAddr::new(ip, port))),
        None if !reach.may_look_up(bare) => return Ok(None),
        None => {}
    }
    let found = timeout(LOOKUP_LIMIT, tokio::net::lookup_host((bare, port))).await.map_err(|_| CheckResult::Busy)?;
    let mut all: Vec<SocketAddr> = found.map_err(|error| result_of_lookup(&error))?.collect();
    if all.is_empty() {
        return Err(CheckResult::Fail);
    }
    // An IP address is only looked up for its zone, and has been judged above.
    if ip_of(host).is_none() {
        all.retain(|address| reach.allows_for(bare, address.ip()));
    }
    Ok(all.iter().find(|address| address.is_ipv4()).or(all.first()).copied())
}

/// Converts the error of a look-up. A resolver that can't open its files may just say that it doesn't know the name, so
/// this function finds out for itself whether the machine has any left.
fn result_of_lookup(error: &io::Error) -> CheckResult {
    if is_shortage(error) || has_shortage() { CheckResult::Unknown } else { CheckResult::Fail }
}

/// Connects to an instance within the time limit. If that fails, the error is the result of the health check.
pub(super) async fn connect(address: SocketAddr) -> Result<TcpStream, CheckResult> {
    match timeout(CONNECT_LIMIT, TcpStream::connect(address)).await {
        Ok(Ok(stream)) => Ok(stream),
        Ok(Err(error)) => Err(result_of(&error, address.is_ipv4())),
        Err(_) => Err(CheckResult::Busy),
    }
}

/// Converts a connection error to the result of the health check. If the cause is this machine and not the instance,
/// the result is [`CheckResult::Unknown`].
///
/// The error "address not available" is an exception. For an IPv6 address it usually means that this machine has no
/// IPv6 at all. Waiting doesn't help then, so the check has failed.
pub(super) fn result_of(error: &io::Error, ipv4: bool) -> CheckResult {
    match error.kind() {
        io::ErrorKind::ConnectionRefused => CheckResult::FailNow,
        io::ErrorKind::TimedOut => CheckResult::Busy,
        io::ErrorKind::AddrNotAvailable if ipv4 => CheckResult::Unknown,
        _ if is_shortage(error) => CheckResult::Unknown,
        _ => CheckResult::Fail,
    }
}
