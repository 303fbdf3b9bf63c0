//! Checks the health of a MySQL server by logging in and running a command (`spec/health.md` 2.6).
//!
//! `mysql_common` has the packets and the login methods. The socket is the check's own, so the server's greeting can
//! decide about TLS. A whole client library needs a second connection for that, and servers block an address that breaks
//! off too many `handshakes`.

mod connection;
mod handshakes;
mod login;
mod tls;

use std::net::SocketAddr;
use std::time::{Duration, Instant};

use mysql_common::constants::Command;
use mysql_common::io::ParseBuf;
use tokio::time::timeout;

use super::result::{CheckResult, Finding};
use super::target;
use crate::model::check::Reason;
use connection::{Connection, END, Fault, OK};
pub(super) use handshakes::Handshakes;
use login::Account;

/// Time limit for the SQL command that the health check runs on the MySQL server.
const COMMAND_LIMIT: Duration = Duration::from_secs(1);
/// The SQL command that operators usually set for the MySQL health check. The answer `ON` means that the server is a
/// replica. The check then fails, because clients want to write to the main server.
const READ_ONLY_QUERY: &str = "show global variables where variable_name='read_only'";

/// Login data for the health check of a MySQL server, and the SQL command that the check runs. `None` has the same
/// meaning as an empty text.
#[derive(Debug, Clone, Copy)]
pub(super) struct Login<'a> {
    pub(super) user: Option<&'a str>,
    pub(super) password: Option<&'a str>,
    pub(super) command: Option<&'a str>,
}

/// Checks the MySQL server at `address`. Each check opens a new connection, whereas Nacos keeps one open.
pub(super) async fn check(address: SocketAddr, login: Login<'_>, handshakes: &Handshakes) -> Finding {
    run(address, login, handshakes).await.unwrap_or_else(|fault| match fault {
        // An error message, for example about a wrong password, makes the instance unhealthy at once.
        Fault::Server(code) => Finding::new(CheckResult::FailNow, Reason::MysqlError(code)),
        Fault::Io(error) => target::result_of(&error, address.is_ipv4()).into(),
        Fault::Timeout => CheckResult::Busy.into(),
        Fault::Tls | Fault::Unreadable => CheckResult::Fail.into(),
    })
}

async fn run(address: SocketAddr, login: Login<'_>, handshakes: &Handshakes) -> Result<Finding, Fault> {
    let (start, command) = (Instant::now(), login.command.unwrap_or_default());
    let [user, password] = [login.user, login.password].map(|text| text.unwrap_or_default().to_owned());
    let mut connection = handshakes.open(Account { server: address, user, password }).await?;
    let answered = timeout(COMMAND_LIMIT, first_row(&mut connection, command)).await.map_err(|_| Fault::Timeout)?;
    let elapsed_ms = start.elapsed().as_secs_f64() * 1_000.0;
    connection.leave().await;
    let row = answered?.unwrap_or_default();
    let mut values = ParseBuf(&row);
    let second = values.checked_eat_lenenc_str().and_then(|_| values.checked_eat_lenenc_str());
    let is_replica = command == READ_ONLY_QUERY && second == Some(b"ON");
    Ok(Finding::new(if is_replica { CheckResult::Fail } else { CheckResult::Ok(elapsed_ms) }, Reason::MysqlReadOnly))
}

/// Runs `command`, and returns its first row. All results are read, because each may end with an error.
async fn first_row(connection: &mut Connection, command: &str) -> Result<Option<Vec<u8>>, Fault> {
    let is_end = |packet: &[u8]| matches!(packet, [END, _, _, _, _]);
    connection.command(Command::COM_QUERY, command).await?;
    let mut first = None;
    loop {
        let mut packet = connection.receive().await?;
        if packet.first() != Some(&OK) {
            // The descriptions of the columns come before the rows.
            while !is_end(&connection.receive().await?) {}
            packet = connection.receive().await?;
            while !is_end(&packet) {
                first.get_or_insert(packet);
                packet = connection.receive().await?;
            }
        }
        if !connection::announces_more(&packet).ok_or(Fault::Unreadable)? {
            return Ok(first);
        }
    }
}

#[cfg(test)]
mod tests;
