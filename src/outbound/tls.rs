//! Decides which certificates of other servers are trusted.
//!
//! By default, the authorities are those of the other programs of the machine. The variables `SSL_CERT_FILE` and
//! `SSL_CERT_DIR` replace them, as in OpenSSL.

use std::fs::File;
use std::sync::Arc;

use rustls_native_certs::CertificateResult;
use tokio_rustls::rustls::client::danger::{HandshakeSignatureValid, ServerCertVerified, ServerCertVerifier};
use tokio_rustls::rustls::client::{WebPkiServerVerifier, verify_server_name};
use tokio_rustls::rustls::crypto::aws_lc_rs;
use tokio_rustls::rustls::pki_types::pem::PemObject;
use tokio_rustls::rustls::pki_types::{CertificateDer, ServerName, UnixTime};
use tokio_rustls::rustls::server::ParsedCertificate;
use tokio_rustls::rustls::{
    CertificateError, ClientConfig, ConfigBuilder, DigitallySignedStruct, Error as TlsError, OtherError, RootCertStore,
    SignatureScheme, WantsVerifier,
};
use x509_parser::parse_x509_certificate;
use x509_parser::x509::X509Version;

use crate::error::{Error, Result};
use crate::model::pem;

/// Returns the certificates that the machine trusts.
pub(super) fn of_machine() -> CertificateResult {
    let mut found = rustls_native_certs::load_native_certs();
    // The library misses some certificates of a file that a person has put together.
    if let Some(Ok(text)) = std::env::var_os("SSL_CERT_FILE").map(|path| File::open(path).and_then(pem::read)) {
        let all = CertificateDer::pem_slice_iter(text.as_bytes()).flatten();
        let missed: Vec<_> = all.filter(|one| !found.certs.contains(one)).collect();
        found.certs.extend(missed);
    }
    found
}

/// Returns settings that trust these certificates, or those of the machine if there are none.
pub(crate) fn trusting(certificates: &[CertificateDer<'static>]) -> Result<ClientConfig> {
    let mut found = if certificates.is_empty() { of_machine() } else { Default::default() };
    found.certs.extend_from_slice(certificates);
    let mut roots = RootCertStore::empty();
    roots.add_parsable_certificates(found.certs.iter().cloned());
    let provider = Arc::new(aws_lc_rs::default_provider());
    let usual = WebPkiServerVerifier::builder_with_provider(Arc::new(roots), provider).build();
    let usual = usual.map_err(|_| {
        let cause = found.errors.first().map_or(String::new(), |error| format!(" ({error})"));
        Error::Input(format!("there is no certificate to trust{cause}; name a PEM file in SSL_CERT_FILE"))
    })?;
    let verifier = Arc::new(Verifier { usual, trusted: found.certs, reads_common_name: !certificates.is_empty() });
    Ok(builder()?.dangerous().with_custom_certificate_verifier(verifier).with_no_client_auth())
}

/// Returns settings for a client that never uses TLS, but has to have some. They need no certificates on the machine.
pub(crate) fn trusting_nobody() -> Result<ClientConfig> {
    Ok(builder()?.with_root_certificates(RootCertStore::empty()).with_no_client_auth())
}

pub(super) fn builder() -> Result<ConfigBuilder<ClientConfig, WantsVerifier>> {
    let builder = ClientConfig::builder_with_provider(Arc::new(aws_lc_rs::default_provider()));
    builder.with_safe_default_protocol_versions().map_err(|error| Error::Setup(format!("TLS can't be used: {error}")))
}

/// Verifies certificates as rustls does, with two additions that curl has too.
///
/// A certificate that is itself trusted needs no authority, and may be marked as one, as by `openssl req -x509`. And one
/// without any subjectAltName, as Samba makes it, can be valid for its common name (CN).
#[derive(Debug)]
struct Verifier {
    usual: Arc<WebPkiServerVerifier>,
    trusted: Vec<CertificateDer<'static>>,
    /// An authority's name constraints don't cover the CN, so it only counts if the operator has chosen whom to trust.
    reads_common_name: bool,
}

/// Returns the CN of a certificate that has no subjectAltName.
fn only_name(certificate: &CertificateDer<'_>) -> Option<String> {
    let (_, parsed) = parse_x509_certificate(certificate).ok()?;
    let name = parsed.subject().iter_common_name().last()?.as_str().ok()?;
    parsed.subject_alternative_name().ok()?.is_none().then(|| name.to_owned())
}

/// The refusal of a certificate that is older than X.509 version 3, which rustls can't read.
#[derive(Debug)]
pub(crate) struct NotVersion3;

impl std::fmt::Display for NotVersion3 {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.write_str("the certificate is of X.509 version 1, and version 3 is needed")
    }
}

impl std::error::Error for NotVersion3 {}

impl ServerCertVerifier for Verifier {
    fn verify_server_cert(
        &self,
        certificate: &CertificateDer<'_>,
        intermediates: &[CertificateDer<'_>],
        name: &ServerName<'_>,
        ocsp: &[u8],
        now: UnixTime,
    ) -> Result<ServerCertVerified, TlsError> {
        use CertificateError::{BadSignature, NotValidForNameContext, Other, UnknownIssuer};
        if parse_x509_certificate(certificate).is_ok_and(|(_, parsed)| parsed.version() != X509Version::V3) {
            return Err(Other(OtherError(Arc::new(NotVersion3))).into());
        }
        // rustls checks the dates first, then the authority, and the name last. So each error vouches for the steps before.
        let mut verdict = self.usual.verify_server_cert(certificate, intermediates, name, ocsp, now).map(drop);
        if let Err(TlsError::InvalidCertificate(Other(_) | UnknownIssuer | BadSignature)) = verdict
            && self.trusted.contains(certificate)
        {
            verdict = verify_server_name(&ParsedCertificate::try_from(certificate)?, name);
        }
        if let Err(TlsError::InvalidCertificate(NotValidForNameContext { presented, .. })) = &mut verdict
            && let Some(common) = only_name(certificate).filter(|_| self.reads_common_name)
        {
            if common.eq_ignore_ascii_case(&name.to_str()) {
                return Ok(ServerCertVerified::assertion());
            }
            presented.push(common);
        }
        verdict.map(|()| ServerCertVerified::assertion())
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
