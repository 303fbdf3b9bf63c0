//! Explains to the user of a command why TLS has failed.

use std::io;

use tokio_rustls::rustls::{CertificateError, Error as TlsError};

use super::Fault;

/// Explains why a handshake has failed.
pub(crate) fn fault_of(error: &io::Error) -> Fault {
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
