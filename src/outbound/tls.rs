//! Decides which certificates of other servers are trusted.
//!
//! By default, the authorities are those of the other programs of the machine. The variables `SSL_CERT_FILE` and
//! `SSL_CERT_DIR` replace them, as in OpenSSL.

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

use crate::error::{Error, Result};

/// Returns settings that trust these certificates, or those of the machine if there are none.
pub(crate) fn trusting(certificates: &[CertificateDer<'static>]) -> Result<ClientConfig> {
    let mut found = if certificates.is_empty() { rustls_native_certs::load_native_certs() } else { Default::default() };
    found.certs.extend_from_slice(certificates);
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
pub(crate) fn trusting_nobody() -> Result<ClientConfig> {
    Ok(builder()?.with_root_certificates(RootCertStore::empty()).with_no_client_auth())
}

fn builder() -> Result<ConfigBuilder<ClientConfig, WantsVerifier>> {
    let builder = ClientConfig::builder_with_provider(Arc::new(aws_lc_rs::default_provider()));
    builder.with_safe_default_protocol_versions().map_err(|error| Error::Setup(format!("TLS can't be used: {error}")))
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
