//! Encrypts the connections between members, and lets both ends check each other's certificates.
//!
//! Members use the port of the clients. They ask for a protocol of their own in the handshake (ALPN), so only they are
//! asked for certificates. It is HTTP/1.1 after one byte, with which the accepting member says that it has accepted the
//! other one's certificate.
//!
//! One rule holds for both ends: a certificate is among the trusted ones itself, or one of them has signed it for the
//! member's host. So members need no special certificates for clients.

use std::collections::HashMap;
use std::fmt;
use std::sync::Arc;

use parking_lot::Mutex;
use tokio::io::{self, AsyncReadExt, AsyncWriteExt};
use tokio::net::TcpStream;
use tokio_rustls::rustls::client::danger::{HandshakeSignatureValid, ServerCertVerified, ServerCertVerifier};
use tokio_rustls::rustls::client::{verify_server_cert_signed_by_trust_anchor, verify_server_name};
use tokio_rustls::rustls::crypto::{self, WebPkiSupportedAlgorithms, aws_lc_rs};
use tokio_rustls::rustls::pki_types::{CertificateDer, ServerName, UnixTime};
use tokio_rustls::rustls::server::ParsedCertificate;
use tokio_rustls::rustls::server::danger::{ClientCertVerified, ClientCertVerifier};
use tokio_rustls::rustls::sign::{CertifiedKey, SingleCertAndKey};
use tokio_rustls::rustls::version::TLS13;
use tokio_rustls::rustls::{
    AlertDescription, CertificateError, ClientConfig, DigitallySignedStruct, DistinguishedName, Error as TlsError,
    RootCertStore, ServerConfig, SignatureScheme,
};
use tokio_rustls::{StartHandshake, TlsConnector, client, server};

use super::members::Members;
use crate::error::{Error, Result};
use crate::model::address::bare;

const PROTOCOL: &[u8] = b"nacre-member";
const ACCEPTED: u8 = b'+';

/// The certificate of this member, and those that it trusts.
pub(crate) struct MemberTls {
    accepting: Arc<ServerConfig>,
    connector: TlsConnector,
    /// Whether this member exchanges nothing with members that use no TLS.
    pub(crate) is_required: bool,
    /// What the log has last said about the connections to each member.
    told: Mutex<HashMap<Box<str>, String>>,
}

impl MemberTls {
    /// # Errors
    /// [`Error::Setup`] when rustls refuses the settings.
    pub(crate) fn new(
        own: Arc<CertifiedKey>,
        trusted: Vec<CertificateDer<'static>>,
        is_required: bool,
        members: Arc<Members>,
    ) -> Result<Self> {
        let unusable = |error| Error::Setup(format!("TLS can't be used between members: {error}"));
        let (provider, own) = (Arc::new(aws_lc_rs::default_provider()), Arc::new(SingleCertAndKey::from(own)));
        let (mut authorities, algorithms) = (RootCertStore::empty(), provider.signature_verification_algorithms);
        authorities.add_parsable_certificates(trusted.iter().cloned());
        let rule = Arc::new(Rule { trusted, authorities, algorithms, members });

        let accepting = ServerConfig::builder_with_provider(provider.clone()).with_protocol_versions(&[&TLS13]);
        let mut accepting =
            accepting.map_err(unusable)?.with_client_cert_verifier(rule.clone()).with_cert_resolver(own.clone());
        // A resumed session would skip the check of the certificates.
        (accepting.alpn_protocols, accepting.send_tls13_tickets) = (vec![PROTOCOL.to_vec()], 0);

        let connecting = ClientConfig::builder_with_provider(provider).with_protocol_versions(&[&TLS13]);
        let mut connecting = connecting
            .map_err(unusable)?
            .dangerous()
            .with_custom_certificate_verifier(rule)
            .with_client_cert_resolver(own);
        connecting.alpn_protocols = vec![PROTOCOL.to_vec()];
        let connector = Arc::new(connecting).into();
        Ok(Self { accepting: Arc::new(accepting), connector, is_required, told: Mutex::default() })
    }

    /// Whether a member has begun this handshake.
    pub(crate) fn is_wanted(start: &StartHandshake<TcpStream>) -> bool {
        start.client_hello().alpn().is_some_and(|mut protocols| protocols.any(|protocol| protocol == PROTOCOL))
    }

    /// Completes a handshake that another member has begun.
    pub(crate) async fn accept(&self, start: StartHandshake<TcpStream>) -> io::Result<server::TlsStream<TcpStream>> {
        let mut stream = start.into_stream(Arc::clone(&self.accepting)).await?;
        stream.write_u8(ACCEPTED).await?;
        stream.flush().await?;
        Ok(stream)
    }

    /// Encrypts a new connection to the member at `address`. Returns `None` if the member plainly answers that it uses no
    /// TLS, and if that is allowed. A wrong certificate is always an error.
    pub(super) async fn connect(
        &self,
        address: &str,
        stream: TcpStream,
    ) -> io::Result<Option<client::TlsStream<TcpStream>>> {
        let name = server_name(address.rsplit_once(':').map_or(address, |(host, _)| host));
        let name = name.ok_or_else(|| io::Error::other("the member's host is no valid name for a certificate"))?;
        let handshake = async {
            let mut stream = self.connector.connect(name, stream).await?;
            stream.read_u8().await.map(|_| stream)
        };
        let error = match handshake.await {
            Ok(stream) => {
                if self.is_news(address, "") {
                    tracing::info!(member = address, "the connections to a member are encrypted");
                }
                return Ok(Some(stream));
            }
            Err(error) => error,
        };
        let (fault, has_no_tls) = match error.get_ref().and_then(|cause| cause.downcast_ref()) {
            Some(TlsError::InvalidMessage(_) | TlsError::AlertReceived(AlertDescription::NoApplicationProtocol)) => {
                ("it uses no TLS between members; set nacre.cluster.tls.trust there".to_owned(), true)
            }
            Some(TlsError::AlertReceived(alert)) => {
                (format!("it refuses the certificate of this node ({alert:?})"), false)
            }
            // The texts about an expired certificate contain the current time.
            Some(TlsError::InvalidCertificate(CertificateError::ExpiredContext { .. })) => {
                ("its certificate has expired".to_owned(), false)
            }
            Some(TlsError::InvalidCertificate(CertificateError::NotValidYetContext { .. })) => {
                ("its certificate is not valid yet".to_owned(), false)
            }
            // The library has no name of its own for this fault.
            Some(other) if other.to_string().contains("CaUsedAsEndEntity") => (
                "its certificate is that of an authority (CA:TRUE), but not in nacre.cluster.tls.trust".to_owned(),
                false,
            ),
            Some(other) => {
                (format!("its certificate doesn't fit nacre.cluster.tls.trust or its host ({other})"), false)
            }
            None => return Err(error),
        };
        let goes_on = has_no_tls && !self.is_required;
        if self.is_news(address, &fault) {
            let result = if goes_on { "gets its data unencrypted" } else { "can't be reached" };
            tracing::warn!(member = address, "a member {result}, because {fault}");
        }
        if goes_on { Ok(None) } else { Err(io::Error::other(fault)) }
    }

    fn is_news(&self, address: &str, state: &str) -> bool {
        self.told.lock().insert(address.into(), state.to_owned()).is_none_or(|before| before != state)
    }
}

fn server_name(host: &str) -> Option<ServerName<'static>> {
    ServerName::try_from(bare(host).to_owned()).ok()
}

/// Decides whether a certificate is that of a member.
struct Rule {
    trusted: Vec<CertificateDer<'static>>,
    authorities: RootCertStore,
    algorithms: WebPkiSupportedAlgorithms,
    members: Arc<Members>,
}

impl fmt::Debug for Rule {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("Rule").finish_non_exhaustive()
    }
}

impl Rule {
    /// Checks a certificate, which `signers` accompany, for one of the `hosts`.
    fn check(
        &self,
        (shown, signers): (&CertificateDer<'_>, &[CertificateDer<'_>]),
        hosts: &[ServerName<'_>],
        now: UnixTime,
    ) -> Result<(), TlsError> {
        if self.trusted.iter().any(|trusted| trusted == shown) {
            return Ok(());
        }
        let shown = ParsedCertificate::try_from(shown)?;
        verify_server_cert_signed_by_trust_anchor(&shown, &self.authorities, signers, now, self.algorithms.all)?;
        let verdicts = hosts.iter().map(|host| verify_server_name(&shown, host));
        verdicts.reduce(Result::or).unwrap_or(Err(CertificateError::NotValidForName.into()))
    }
}

/// Implements what the two traits for verifiers have in common: the proof that the other end has the private key.
macro_rules! verify_signatures {
    () => {
        fn verify_tls12_signature(
            &self,
            message: &[u8],
            shown: &CertificateDer<'_>,
            signature: &DigitallySignedStruct,
        ) -> Result<HandshakeSignatureValid, TlsError> {
            crypto::verify_tls12_signature(message, shown, signature, &self.algorithms)
        }

        fn verify_tls13_signature(
            &self,
            message: &[u8],
            shown: &CertificateDer<'_>,
            signature: &DigitallySignedStruct,
        ) -> Result<HandshakeSignatureValid, TlsError> {
            crypto::verify_tls13_signature(message, shown, signature, &self.algorithms)
        }

        fn supported_verify_schemes(&self) -> Vec<SignatureScheme> {
            self.algorithms.supported_schemes()
        }
    };
}

impl ServerCertVerifier for Rule {
    fn verify_server_cert(
        &self,
        shown: &CertificateDer<'_>,
        signers: &[CertificateDer<'_>],
        host: &ServerName<'_>,
        _ocsp: &[u8],
        now: UnixTime,
    ) -> Result<ServerCertVerified, TlsError> {
        self.check((shown, signers), std::slice::from_ref(host), now).map(|()| ServerCertVerified::assertion())
    }

    verify_signatures!();
}

impl ClientCertVerifier for Rule {
    fn root_hint_subjects(&self) -> &[DistinguishedName] {
        &[]
    }

    fn verify_client_cert(
        &self,
        shown: &CertificateDer<'_>,
        signers: &[CertificateDer<'_>],
        now: UnixTime,
    ) -> Result<ClientCertVerified, TlsError> {
        let hosts: Vec<_> = self.members.others().iter().filter_map(|member| server_name(&member.ip)).collect();
        self.check((shown, signers), &hosts, now).map(|()| ClientCertVerified::assertion())
    }

    verify_signatures!();
}
