//! Reads the certificate and the private key with which the node encrypts connections (TLS), and the certificates by which
//! it recognizes other members.
//!
//! All are PEM files. The node reads them together with its other settings. So it doesn't start with a wrong file.
//! A running node reads them again and again, to notice a renewal.

use std::fs::File;
use std::path::Path;
use std::sync::Arc;
use std::time::Duration;

use tokio_rustls::rustls::client::verify_server_cert_signed_by_trust_anchor;
use tokio_rustls::rustls::crypto::{CryptoProvider, aws_lc_rs};
use tokio_rustls::rustls::pki_types::pem::{self, PemObject};
use tokio_rustls::rustls::pki_types::{CertificateDer, PrivateKeyDer, UnixTime};
use tokio_rustls::rustls::server::ParsedCertificate;
use tokio_rustls::rustls::sign::CertifiedKey;
use tokio_rustls::rustls::{CertificateError, Error as TlsError, InconsistentKeys, RootCertStore};

use super::keys::{live, settings};
use super::sources::{Setting, Sources};
use super::value::{self, boolean};
use crate::error::Result;
use crate::model;

/// The property with the file of the certificate.
pub(super) const CERTIFICATE_KEY: &str = "server.ssl.certificate";
const PRIVATE_KEY_KEY: &str = "server.ssl.certificate-private-key";
pub(super) const REQUIRED_KEY: &str = "nacre.tls.required";
pub(super) const MEMBERS_REQUIRED_KEY: &str = "nacre.cluster.tls.required";
const TRUST_KEY: &str = "nacre.cluster.tls.trust";
/// Ends the message about a file that can't be used. Without an extension, OpenSSL may write a certificate of X.509
/// version 1, which rustls refuses.
const ADVICE: &str = "; this command makes a usable certificate and key for the name HOST: \
    openssl req -x509 -newkey rsa:2048 -nodes -days 365 -subj /CN=HOST -addext subjectAltName=DNS:HOST \
    -keyout node.key -out node.pem";

settings! {
    /// The properties about TLS as they are in the configuration. [`TlsSettings`] has the contents of these files.
    pub(super) struct TlsProperties {
        /// File with the certificate, followed by those of the authorities that have signed it; blank for no TLS.
        certificate: String = live(CERTIFICATE_KEY, ""), value::text;
        /// File with the private key of the certificate.
        private_key: String = live(PRIVATE_KEY_KEY, ""), value::text;
        /// Whether connections without TLS are refused.
        is_required: bool = live(REQUIRED_KEY, "false"), boolean;
    }
}

settings! {
    /// The properties about TLS between members. [`MemberTlsSettings`] has the contents of the file.
    pub(super) struct MemberTlsProperties {
        /// File with the certificates of authorities or of members; blank for no TLS between members.
        trust: String = live(TRUST_KEY, ""), value::text;
        is_required: bool = live(MEMBERS_REQUIRED_KEY, "false"), boolean;
    }
}

/// Whether members can or must use TLS with each other.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(crate) struct MemberTlsSettings {
    /// A member must show one of these certificates, or one that they have signed. Without any, members use no TLS.
    pub(crate) trusted: Vec<CertificateDer<'static>>,
    pub(crate) is_required: bool,
}

impl MemberTlsSettings {
    fn read(sources: &mut Sources, home: &Path, own: &TlsSettings) -> Result<Self> {
        let MemberTlsProperties { trust, is_required } = MemberTlsProperties::read(sources)?;
        let trusted = match trust.as_str() {
            "" if is_required => Err("a PEM file, because nacre.cluster.tls.required is true".to_owned()),
            "" => Ok(Vec::new()),
            _ if own.certificate.is_none() => Err(format!("blank, unless {CERTIFICATE_KEY} is set")),
            file => read_trusted(sources, TRUST_KEY, home, file),
        };
        Ok(Self { trusted: trusted.map_err(|allowed| sources.refuse(TRUST_KEY, &allowed))?, is_required })
    }
}

pub(super) type Certificates = Vec<CertificateDer<'static>>;

/// Reads a file with certificates to trust. A relative path begins at the folder `home`.
pub(super) fn read_trusted(sources: &mut Sources, key: &str, home: &Path, file: &str) -> Result<Certificates, String> {
    let all = read_chain(sources, key, &home.join(path(file)))?;
    let (_, unusable) = RootCertStore::empty().add_parsable_certificates(all.iter().cloned());
    if unusable == 0 { Ok(all) } else { Err("a PEM file with certificates, but one is damaged".to_owned()) }
}

/// Reads all properties about TLS and the files that they name. A relative path begins at the folder `home`.
pub(super) fn read(sources: &mut Sources, home: &Path) -> Result<(TlsSettings, MemberTlsSettings)> {
    let own = TlsSettings::read(sources, home)?;
    MemberTlsSettings::read(sources, home, &own).map(|members| (own, members))
}

/// Reads the files that the `settings` of a running node name, and also returns the warnings about them.
pub(crate) fn read_again(settings: &[Setting], home: &Path) -> Result<(TlsSettings, MemberTlsSettings, Vec<String>)> {
    let mut sources = Sources::of(settings);
    let (own, members) = read(&mut sources, home)?;
    Ok((own, members, sources.warnings))
}

/// Whether clients can or must use TLS.
#[derive(Debug, Clone)]
pub struct TlsSettings {
    /// The certificate of the node with its private key. `None` if clients can't use TLS.
    pub certificate: Option<Arc<CertifiedKey>>,
    /// Whether the node refuses connections without TLS.
    pub(crate) is_required: bool,
}

impl PartialEq for TlsSettings {
    /// The private key is not compared, because a certificate only fits one key.
    fn eq(&self, other: &Self) -> bool {
        self.is_required == other.is_required && self.chain() == other.chain()
    }
}

impl TlsSettings {
    /// Returns the library that does the cryptography for TLS.
    pub fn provider() -> CryptoProvider {
        aws_lc_rs::default_provider()
    }

    /// Returns the certificate, followed by those of the authorities that have signed it.
    pub(super) fn chain(&self) -> Option<&[CertificateDer<'static>]> {
        self.certificate.as_ref().map(|certificate| certificate.cert.as_slice())
    }

    /// Returns a message if the certificate has expired or is not valid yet. Clients that don't verify it can still use
    /// it, so that doesn't stop a start.
    pub(crate) fn untimely(&self) -> Option<String> {
        let fault = match self.verdict(Duration::ZERO)? {
            CertificateError::ExpiredContext { .. } => "has expired",
            CertificateError::NotValidYetContext { .. } => "is not valid yet",
            _ => return None,
        };
        Some(format!("the certificate in {CERTIFICATE_KEY} {fault}{ADVICE}"))
    }

    /// Whether the certificate will have expired when this time has passed.
    pub(crate) fn has_expired_after(&self, time: Duration) -> bool {
        matches!(self.verdict(time), Some(CertificateError::ExpiredContext { .. }))
    }

    /// Returns the first fault that a client would find in the certificate after this time.
    fn verdict(&self, time: Duration) -> Option<CertificateError> {
        let certificate = ParsedCertificate::try_from(self.chain()?.first()?).ok()?;
        let then = UnixTime::since_unix_epoch(Duration::from_secs(UnixTime::now().as_secs()) + time);
        // The dates are checked before the signature, so no authority is needed.
        match verify_server_cert_signed_by_trust_anchor(&certificate, &RootCertStore::empty(), &[], then, &[]) {
            Err(TlsError::InvalidCertificate(fault)) => Some(fault),
            _ => None,
        }
    }

    fn read(sources: &mut Sources, home: &Path) -> Result<Self> {
        let TlsProperties { certificate, private_key, is_required } = TlsProperties::read(sources)?;
        if certificate.is_empty() && private_key.is_empty() && !is_required {
            return Ok(Self { certificate: None, is_required });
        }
        let chain = match certificate.as_str() {
            "" => Err("a PEM file, because other properties about TLS are set".to_owned()),
            file => read_chain(sources, CERTIFICATE_KEY, &home.join(path(file))),
        };
        let chain = chain.map_err(|allowed| sources.refuse(CERTIFICATE_KEY, &allowed))?;
        let key = match private_key.as_str() {
            "" => Err("the PEM file with the private key of the certificate".to_owned()),
            file => read_pem(&home.join(path(file)))
                .and_then(|pem| PrivateKeyDer::from_pem_slice(pem.as_bytes()))
                .map_err(|error| format!("a PEM file with a private key without a password, but {}", fault(&error))),
        };
        let key = key.map_err(|allowed| sources.refuse(PRIVATE_KEY_KEY, &allowed))?;
        let certificate = CertifiedKey::from_der(chain, key, &Self::provider()).map_err(|error| match error {
            TlsError::InconsistentKeys(InconsistentKeys::KeyMismatch) => {
                sources.refuse(PRIVATE_KEY_KEY, &format!("the key of the certificate in {CERTIFICATE_KEY}"))
            }
            TlsError::InvalidCertificate(_) => {
                let allowed = "a certificate that TLS can use (X.509 version 3, with a subjectAltName)";
                sources.refuse(CERTIFICATE_KEY, &format!("{allowed}: {error}{ADVICE}"))
            }
            _ => sources.refuse(PRIVATE_KEY_KEY, &format!("a private key that TLS can use: {error}{ADVICE}")),
        })?;
        Ok(Self { certificate: Some(Arc::new(certificate)), is_required })
    }
}

/// Returns the path of a file from the configuration. The Java framework Spring also accepts it as a URL, such as
/// `file:/etc/ssl/node.pem`.
fn path(text: &str) -> &str {
    text.strip_prefix("file://").or_else(|| text.strip_prefix("file:")).unwrap_or(text)
}

/// Reads all certificates of a file. The error text says what is expected, and what is wrong with this file.
fn read_chain(sources: &mut Sources, key: &str, file: &Path) -> Result<Certificates, String> {
    let explain = |error| format!("a PEM file with a certificate, but {}", fault(&error));
    let text = read_pem(file).map_err(explain)?;
    let chain = CertificateDer::pem_slice_iter(text.as_bytes()).collect::<Result<Vec<_>, _>>().map_err(explain)?;
    let meant = model::pem::count_certificates(&text);
    if chain.len() < meant {
        sources.warnings.push(format!(
            "only {} of the {meant} certificates in {key} can be read; each must stand between the lines \
             -----BEGIN CERTIFICATE----- and -----END CERTIFICATE-----",
            chain.len()
        ));
    }
    if chain.is_empty() { Err(explain(pem::Error::NoItemsFound)) } else { Ok(chain) }
}

fn read_pem(file: &Path) -> Result<String, pem::Error> {
    File::open(file).and_then(model::pem::read).map_err(pem::Error::Io)
}

fn fault(error: &pem::Error) -> String {
    match error {
        pem::Error::Io(error) => format!("it can't be read: {error}"),
        pem::Error::NoItemsFound => format!("it has none{ADVICE}"),
        _ => format!("it is damaged{ADVICE}"),
    }
}
