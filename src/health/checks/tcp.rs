//! Checks the health of an instance by opening a TCP connection to it (`spec/health.md` 2.4).

use std::net::SocketAddr;
use std::time::Instant;

use super::result::CheckResult;
use super::target;

/// Opens a TCP connection to the instance at `address` and closes it again.
pub(super) async fn check(address: SocketAddr) -> CheckResult {
    let connected = async {
        let start = Instant::now();
        target::connect(address).await?;
        Ok(CheckResult::Ok(start.elapsed().as_secs_f64() * 1_000.0))
    };
    connected.await.unwrap_or_else(|result| result)
}
