//! Opens connections to the tested server, with TLS if its URL begins with `https://`.
//!
//! The tools trust the same authorities as other programs of the machine. The variables `SSL_CERT_FILE` and
//! `SSL_CERT_DIR` replace them, as in OpenSSL.

use std::io;
use std::net::SocketAddr;
use std::sync::Arc;

use tokio::io::{AsyncRead, AsyncWrite};
use tokio::net::TcpStream;
use tokio_rustls::TlsConnector;
use tokio_rustls::rustls::client::danger::{HandshakeSignatureValid, ServerCertVerified, ServerCertVerifier};
use tokio_rustls::rustls::client::{WebPkiServerVerifier, verify_server_name};
use tokio_rustls::rustls::crypto::aws_lc_rs;
use tokio_rustls::rustls::pki_types::{CertificateDer, ServerName, UnixTime};
use tokio_rustls::rustls::server::ParsedCertificate;
use tokio_rustls::rustls::{
    CertificateError, ClientConfig, DigitallySignedStruct, Error as TlsError, RootCertStore, SignatureScheme,
};

use super::Fault;
use crate::error::{Error, Result};

/// The name of HTTP/1.1 in a TLS handshake.
pub(super) const HTTP_1: &[u8] = b"http/1.1";
/// The name of HTTP/2 in a TLS handshake.
pub(super) const HTTP_2: &[u8] = b"h2";

/// An open connection, with or without TLS.
pub(super) trait Stream: AsyncRead + AsyncWrite + Send + Sync + Unpin {}

impl<T: AsyncRead + AsyncWrite + Send + Sync + Unpin> Stream for T {}

/// What a client needs to open connections with TLS to one server.
#[derive(Clone)]
pub(super) struct Tls {
    connector: TlsConnector,
    /// The name that the certificate of the server must have.
    name: ServerName<'static>,
}

impl Tls {
    /// Reads the trusted certificates, for connections to the server with this name or IP address.
    pub(super) fn new(host: &str) -> Result<Self> {
        let name = ServerName::try_from(host.to_owned());
        let name = name.map_err(|_| Error::Input(format!("{host} is no name that a certificate can have")))?;
        let found = rustls_native_certs::load_native_certs();
        let mut roots = RootCertStore::empty();
        roots.add_parsable_certificates(found.certs.iter().cloned());
        let provider = Arc::new(aws_lc_rs::default_provider());
        let usual = WebPkiServerVerifier::builder_with_provider(Arc::new(roots), Arc::clone(&provider)).build();
        let usual = usual.map_err(|_| {
            let cause = found.errors.first().map_or(String::new(), |error| format!(" ({error})"));
            Error::Input(format!("there is no certificate to trust{cause}; name a PEM file in SSL_CERT_FILE"))
        })?;
        let config = ClientConfig::builder_with_provider(provider).with_safe_default_protocol_versions();
        let config = config.map_err(|error| Error::Setup(format!("TLS can't be used: {error}")))?;
        let verifier = Arc::new(Verifier { usual, trusted: found.certs });
        let config = config.dangerous().with_custom_certificate_verifier(verifier).with_no_client_auth();
        Ok(Self { connector: TlsConnector::from(Arc::new(config)), name })
    }
}

/// Connects to `address` in order to speak `protocol`, which is [`HTTP_1`] or [`HTTP_2`].
pub(super) async fn connect(address: SocketAddr, tls: Option<&Tls>, protocol: &[u8]) -> Result<Box<dyn Stream>, Fault> {
    let stream = TcpStream::connect(address).await.map_err(|error| Fault::Unreachable(error.kind()))?;
    // Without this option (`TCP_NODELAY`), small requests are delayed. An error can be ignored, because the connection
    // works without the option.
    let _ = stream.set_nodelay(true);
    let Some(Tls { connector, name }) = tls else { return Ok(Box::new(stream)) };
    // The state of a handshake is large. It is in a box, so that the many simulated clients without TLS stay small.
    let handshake = Box::pin(connector.with_alpn(vec![protocol.to_vec()]).connect(name.clone(), stream));
    Ok(Box::new(handshake.await.map_err(|error| fault_of(&error))?))
}

/// Explains why a handshake has failed.
fn fault_of(error: &io::Error) -> Fault {
    use CertificateError::{ExpiredContext, NotValidForName, NotValidForNameContext, NotValidYetContext};
    let Some(error) = error.get_ref().and_then(|inner| inner.downcast_ref::<TlsError>()) else {
        return Fault::Unreachable(error.kind());
    };
    Fault::Tls(match error {
        TlsError::InvalidCertificate(NotValidForName | NotValidForNameContext { .. }) => {
            "the certificate of the server is for another name"
        }
        TlsError::InvalidCertificate(ExpiredContext { .. }) => "the certificate of the server has expired",
        TlsError::InvalidCertificate(NotValidYetContext { .. }) => "the certificate of the server is not valid yet",
        TlsError::InvalidCertificate(_) => {
            "the certificate of the server is not trusted; name it or its authority in SSL_CERT_FILE"
        }
        TlsError::InvalidMessage(_) => "the server doesn't use TLS; try http://",
        _ => "the server and this tool can't agree on a form of TLS",
    })
}

/// Verifies certificates as rustls does, with one addition.
///
/// `openssl req -x509` marks a self-signed certificate as that of an authority, and rustls refuses such a certificate
/// from a server. curl and Java accept it if this very certificate is trusted, and so does this verifier.
#[derive(Debug)]
struct Verifier {
    usual: Arc<WebPkiServerVerifier>,
    trusted: Vec<CertificateDer<'static>>,
}

impl ServerCertVerifier for Verifier {
    fn verify_server_cert(
        &self,
        certificate: &CertificateDer<'_>,
        intermediates: &[CertificateDer<'_>],
        name: &ServerName<'_>,
        ocsp: &[u8],
        now: UnixTime,
    ) -> Result<ServerCertVerified, TlsError> {
        match self.usual.verify_server_cert(certificate, intermediates, name, ocsp, now) {
            // The dates are checked before the mark of an authority, and have errors of their own.
            Err(TlsError::InvalidCertificate(CertificateError::Other(_))) if self.trusted.contains(certificate) => {
                verify_server_name(&ParsedCertificate::try_from(certificate)?, name)?;
                Ok(ServerCertVerified::assertion())
            }
            verdict => verdict,
        }
    }

    fn verify_tls12_signature(
        &self,
        message: &[u8],
        certificate: &CertificateDer<'_>,
        signature: &DigitallySignedStruct,
    ) -> Result<HandshakeSignatureValid, TlsError> {
        self.usual.verify_tls12_signature(message, certificate, signature)
    }

    fn verify_tls13_signature(
        &self,
        message: &[u8],
        certificate: &CertificateDer<'_>,
        signature: &DigitallySignedStruct,
    ) -> Result<HandshakeSignatureValid, TlsError> {
        self.usual.verify_tls13_signature(message, certificate, signature)
    }

    fn supported_verify_schemes(&self) -> Vec<SignatureScheme> {
        self.usual.supported_verify_schemes()
    }
}
