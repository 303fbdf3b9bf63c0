//! Logs in to a MySQL or MariaDB server, with TLS if it offers that.

use std::net::SocketAddr;

use mysql_common::collations::CollationId;
use mysql_common::constants::CapabilityFlags as Can;
use mysql_common::io::ParseBuf;
use mysql_common::packets::{AuthPlugin, HandshakePacket, HandshakeResponse, SslRequest};

use super::connection::{Connection, Fault, MAX_PACKET, OK, encoded};

/// The first byte of a packet that belongs to the login method.
const MORE: u8 = 1;
/// The first byte of a packet that asks for another login method.
const SWITCH: u8 = 0xfe;
/// In `caching_sha2_password`, the client asks for the server's public key with this byte.
const SEND_KEY: u8 = 2;
/// In the same method, the server says whether the hash was enough.
const HASH_IS_KNOWN: u8 = 3;
const SEND_PASSWORD: u8 = 4;
/// The code by which MySQL says that a client lacks the login method.
const UNSUPPORTED_METHOD: u16 = 1251;
/// A server may ask for this many rounds of hashing. More would hold up all other checks.
const MAX_ROUNDS: u32 = 8_192;
/// A server's public key has at most this many bytes, for the same reason.
const MAX_KEY_BYTES: usize = 1_024;
/// The usual key of 2,048 bits encrypts this many bytes. The library panics at more.
const MAX_SEALED_BYTES: usize = 214;

/// A user of one server.
#[derive(Clone, PartialEq, Eq, Hash)]
pub(super) struct Account {
    pub(super) server: SocketAddr,
    pub(super) user: String,
    pub(super) password: String,
}

/// Makes a new connection ready for a command.
pub(super) async fn run(mut connection: Connection, account: &Account, tries_tls: bool) -> Result<Connection, Fault> {
    let tls = if tries_tls { Can::CLIENT_SSL } else { Can::empty() };
    let packet = connection.receive().await?;
    let greeting: HandshakePacket<'_> = ParseBuf(&packet).parse(())?;
    let wanted = Can::CLIENT_PROTOCOL_41
        | Can::CLIENT_LONG_PASSWORD
        | Can::CLIENT_SECURE_CONNECTION
        | Can::CLIENT_PLUGIN_AUTH
        | Can::CLIENT_TRANSACTIONS
        | Can::CLIENT_MULTI_STATEMENTS
        | Can::CLIENT_MULTI_RESULTS;
    let shared = greeting.capabilities() & (wanted | tls);
    if shared.contains(Can::CLIENT_SSL) {
        connection.send(&encoded(&SslRequest::new(shared, MAX_PACKET, CollationId::UTF8MB4_GENERAL_CI as u8))).await?;
        connection = connection.encrypt(account.server).await?;
    }
    let is_sha2 = greeting.auth_plugin() == Some(AuthPlugin::CachingSha2Password);
    let method = if is_sha2 { AuthPlugin::CachingSha2Password } else { AuthPlugin::MysqlNativePassword };
    let challenge = Challenge { method, nonce: greeting.nonce(), password: &account.password };
    let response = HandshakeResponse::new(
        Some(challenge.proof()),
        greeting.server_version_parsed().unwrap_or_default(),
        Some(account.user.as_bytes()),
        None::<&[u8]>,
        Some(challenge.method.clone()),
        shared,
        None,
        MAX_PACKET,
    );
    connection.send(&encoded(&response)).await?;
    challenge.finish(&mut connection).await?;
    Ok(connection)
}

/// The way in which the server wants the password to be proven.
struct Challenge<'a> {
    method: AuthPlugin<'static>,
    nonce: Vec<u8>,
    password: &'a str,
}

impl Challenge<'_> {
    fn proof(&self) -> Vec<u8> {
        self.method.gen_data(Some(self.password), &self.nonce).map(|proof| proof.to_vec()).unwrap_or_default()
    }

    /// Answers the server until it accepts or refuses the login.
    async fn finish(mut self, connection: &mut Connection) -> Result<(), Fault> {
        use AuthPlugin::{CachingSha2Password as Sha2, MariadbParsec};
        let whole = [self.password.as_bytes(), &[0]].concat();
        loop {
            let answer = match (&*connection.receive().await?, &self.method) {
                ([OK, ..], _) => return Ok(()),
                ([SWITCH, request @ ..], _) => self.switch(request)?,
                ([MORE, HASH_IS_KNOWN], Sha2) => continue,
                ([MORE, SEND_PASSWORD], Sha2) if connection.is_encrypted => whole.clone(),
                ([MORE, SEND_PASSWORD], Sha2) => vec![SEND_KEY],
                ([MORE, key @ ..], Sha2) if key.len() <= MAX_KEY_BYTES && whole.len() <= MAX_SEALED_BYTES => {
                    let masked: Vec<u8> = whole.iter().zip(self.nonce.iter().cycle()).map(|(a, b)| a ^ b).collect();
                    mysql_common::crypto::encrypt(&masked, key)
                }
                ([MORE, salt @ ..] | salt, MariadbParsec { .. }) => {
                    self.method.read_add_data(salt).ok_or(Fault::Unreadable)?;
                    if matches!(self.method, MariadbParsec { iterations, .. } if iterations > MAX_ROUNDS) {
                        return Err(Fault::Server(UNSUPPORTED_METHOD));
                    }
                    self.proof()
                }
                _ => return Err(Fault::Unreadable),
            };
            connection.send(&answer).await?;
            // Proofs take time, and the time limit can only act between them.
            tokio::task::yield_now().await;
        }
    }

    /// Changes to the method that `request` names, and returns the first answer in it.
    fn switch(&mut self, request: &[u8]) -> Result<Vec<u8>, Fault> {
        // The library's parser drops a final zero, which one in 256 nonces of MariaDB's methods has by chance.
        let mut parts = request.splitn(2, |byte| *byte == 0);
        self.method = AuthPlugin::from_bytes(parts.next().unwrap_or_default()).into_owned();
        self.nonce = parts.next().unwrap_or_default().to_vec();
        match self.method {
            AuthPlugin::MysqlNativePassword | AuthPlugin::CachingSha2Password => self.nonce.truncate(20),
            AuthPlugin::Ed25519 => {}
            // An empty packet asks for the salt.
            AuthPlugin::MariadbParsec { .. } => return Ok(Vec::new()),
            _ => return Err(Fault::Server(UNSUPPORTED_METHOD)),
        }
        Ok(self.proof())
    }
}
