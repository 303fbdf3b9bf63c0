//! Logs in to a MySQL or MariaDB server, with TLS if it offers that.

use std::net::SocketAddr;

use mysql_common::auth::plugins::{AuthProc, ChallengeResponsePlugin as _, Context};
use mysql_common::collations::CollationId;
use mysql_common::constants::CapabilityFlags as Can;
use mysql_common::io::ParseBuf;
use mysql_common::packets::{AuthPlugin, HandshakePacket, HandshakeResponse, SslRequest};

use super::connection::{Connection, Fault, MAX_PACKET, OK, encoded};

/// The first byte of a packet that belongs to the login method.
const MORE: u8 = 1;
/// The first byte of a packet that asks for another login method.
const SWITCH: u8 = 0xfe;
/// The methods of MySQL use this many bytes of a nonce.
const NONCE_BYTES: usize = 20;
/// The code by which MySQL says that a client lacks the login method.
const UNSUPPORTED_METHOD: u16 = 1251;
/// A server's public key has at most this many bytes. A larger one would hold up all other checks.
const MAX_KEY_BYTES: usize = 1_024;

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
    let proof = Proof { password: &account.password, nonce: greeting.nonce(), is_encrypted: connection.is_encrypted };
    let (challenge, answer) = Challenge::begin(&method, proof)?;
    let response = HandshakeResponse::new(
        Some(answer),
        greeting.server_version_parsed().unwrap_or_default(),
        Some(account.user.as_bytes()),
        None::<&[u8]>,
        Some(method),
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
    method: AuthProc,
    proof: Proof<'a>,
}

/// What a login method needs for its answers.
#[derive(Clone)]
struct Proof<'a> {
    password: &'a str,
    nonce: Vec<u8>,
    is_encrypted: bool,
}

impl Context for Proof<'_> {
    fn pass(&self) -> &[u8] {
        self.password.as_bytes()
    }

    fn is_ipc_transport(&self) -> bool {
        false
    }

    fn is_tls_transport(&self) -> bool {
        self.is_encrypted
    }

    fn scramble(&self) -> &[u8] {
        &self.nonce
    }

    fn server_key_pem(&self) -> Option<&[u8]> {
        None
    }
}

impl<'a> Challenge<'a> {
    /// Begins a login with `method`, and returns its first answer too. Methods that reveal the password are refused.
    fn begin(method: &AuthPlugin<'_>, mut proof: Proof<'a>) -> Result<(Self, Vec<u8>), Fault> {
        match method {
            AuthPlugin::MysqlNativePassword | AuthPlugin::CachingSha2Password => proof.nonce.truncate(NONCE_BYTES),
            AuthPlugin::Ed25519 | AuthPlugin::Parsec => {}
            _ => return Err(Fault::Server(UNSUPPORTED_METHOD)),
        }
        let nonce = proof.nonce.clone();
        let mut challenge = Self { method: AuthProc::init(method).map_err(|_| Fault::Unreadable)?, proof };
        let answer = challenge.answer(&nonce)?.unwrap_or_default();
        Ok((challenge, answer))
    }

    fn answer(&mut self, data: &[u8]) -> Result<Option<Vec<u8>>, Fault> {
        match self.method.run(self.proof.clone(), data) {
            Ok(response) => Ok(response.data().map(<[u8]>::to_vec)),
            // The library refuses so many rounds of hashing that they would hold up all other checks.
            Err(_) if matches!(self.method, AuthProc::Parsec(_)) => Err(Fault::Server(UNSUPPORTED_METHOD)),
            Err(_) => Err(Fault::Unreadable),
        }
    }

    /// Answers the server until it accepts or refuses the login.
    async fn finish(mut self, connection: &mut Connection) -> Result<(), Fault> {
        loop {
            let answer = match (&*connection.receive().await?, &self.method) {
                ([OK, ..], _) => return Ok(()),
                ([SWITCH, request @ ..], _) => Some(self.switch(request)?),
                ([MORE, data @ ..], _) if data.len() <= MAX_KEY_BYTES => self.answer(data)?,
                (salt, AuthProc::Parsec(_)) => self.answer(salt)?,
                _ => return Err(Fault::Unreadable),
            };
            if let Some(answer) = answer {
                connection.send(&answer).await?;
            }
            // Proofs take time, and the time limit can only act between them.
            tokio::task::yield_now().await;
        }
    }

    /// Changes to the method that `request` names, and returns the first answer in it.
    fn switch(&mut self, request: &[u8]) -> Result<Vec<u8>, Fault> {
        // The library's parser drops a final zero, which one in 256 nonces of MariaDB's methods has by chance.
        let mut parts = request.splitn(2, |byte| *byte == 0);
        let method = AuthPlugin::from_bytes(parts.next().unwrap_or_default());
        let nonce = parts.next().unwrap_or_default().to_vec();
        let (challenge, answer) = Self::begin(&method, Proof { nonce, ..self.proof.clone() })?;
        *self = challenge;
        Ok(answer)
    }
}
