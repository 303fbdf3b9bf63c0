//! Builds the HTTP client for a receiver of notifications or an identity provider. It follows no redirect, and uses the
//! proxy that reqwest finds in the environment.

use std::error::Error;

use reqwest::Url;
use reqwest::blocking::Client;
use reqwest::redirect::Policy;
use tokio_rustls::rustls::{ClientConfig, RootCertStore};

use super::tls;
use crate::model::{address, release};

/// Returns a client for `url` that trusts the authorities of this machine.
pub(crate) fn to(url: &str) -> Result<Client, Box<dyn Error>> {
    let mut roots = RootCertStore::empty();
    roots.add_parsable_certificates(tls::of_machine().certs);
    Ok(with_tls(&Url::parse(url)?, tls::builder()?.with_root_certificates(roots).with_no_client_auth())?)
}

pub(crate) fn with_tls(url: &Url, tls: ClientConfig) -> reqwest::Result<Client> {
    let builder = Client::builder()
        .tls_backend_preconfigured(tls)
        .redirect(Policy::none())
        .user_agent(format!("nacre/{}", release::VERSION));
    // A proxy can't reach this machine's own addresses.
    let host = url.host_str().unwrap_or_default();
    let is_loopback = host == "localhost" || address::ip_of(host).is_some_and(|ip| ip.is_loopback());
    if is_loopback { builder.no_proxy().build() } else { builder.build() }
}
