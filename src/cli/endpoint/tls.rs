//! Decides which certificates of servers the commands trust.
//!
//! They trust the same authorities as other programs of the machine. The variables `SSL_CERT_FILE` and
//! `SSL_CERT_DIR` replace them, as in OpenSSL.

use std::io;
use std::sync::Arc;

use tokio_rustls::rustls::client::danger::{HandshakeSignatureValid, ServerCertVerified, ServerCertVerifier};
use tokio_rustls::rustls::client::{WebPkiServerVerifier, verify_server_name};
use tokio_rustls::rustls::crypto::aws_lc_rs;
use tokio_rustls::rustls::pki_types::{CertificateDer, ServerName, UnixTime};
use tokio_rustls::rustls::server::ParsedCertificate;
use tokio_rustls::rustls::{
    CertificateError, ClientConfig, ConfigBuilder, DigitallySignedStruct, Error as TlsError, RootCertStore,
    SignatureScheme, WantsVerifier,
};

use super::Fault;
use crate::error::{Error, Result};

/// Reads the trusted certificates.
pub(in crate::cli) fn config() -> Result<ClientConfig> {
    let found = rustls_native_certs::load_native_certs();
    let mut roots = RootCertStore::empty();
    roots.add_parsable_certificates(found.certs.iter().cloned());
    let provider = Arc::new(aws_lc_rs::default_provider());
    let usual = WebPkiServerVerifier::builder_with_provider(Arc::new(roots), provider).build();
    let usual = usual.map_err(|_| {
        let cause = found.errors.first().map_or(String::new(), |error| format!(" ({error})"));
        Error::Input(format!("there is no certificate to trust{cause}; name a PEM file in SSL_CERT_FILE"))
    })?;
    let verifier = Arc::new(Verifier { usual, trusted: found.certs });
    Ok(builder()?.dangerous().with_custom_certificate_verifier(verifier).with_no_client_auth())
}

/// Returns settings for a client that never uses TLS, but has to have some. They need no certificates on the machine.
pub(in crate::cli) fn trusting_nobody() -> Result<ClientConfig> {
    Ok(builder()?.with_root_certificates(RootCertStore::empty()).with_no_client_auth())
}

fn builder() -> Result<ConfigBuilder<ClientConfig, WantsVerifier>> {
    let builder = ClientConfig::builder_with_provider(Arc::new(aws_lc_rs::default_provider()));
    builder.with_safe_default_protocol_versions().map_err(|error| Error::Setup(format!("TLS can't be used: {error}")))
}

/// Explains why a handshake has failed.
pub(in crate::cli) fn fault_of(error: &io::Error) -> Fault {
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
