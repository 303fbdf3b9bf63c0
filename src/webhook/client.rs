//! Builds the HTTP client for a receiver. It follows no redirect, and reads the variables for proxies as curl does.

use std::error::Error;
use std::net::IpAddr;
use std::sync::Arc;

use reqwest::blocking::Client;
use reqwest::redirect::Policy;
use reqwest::{NoProxy, Proxy, Url};
use tokio_rustls::rustls::crypto::aws_lc_rs;
use tokio_rustls::rustls::{ClientConfig, RootCertStore};

use crate::model::release;

/// Returns a client for `url`. `variable` reads the environment.
pub(super) fn to(url: &str, variable: impl Fn(&str) -> Option<String>) -> Result<Client, Box<dyn Error>> {
    let url = Url::parse(url)?;
    let (proxy, mut roots) = (proxy(&url, variable)?, RootCertStore::empty());
    if url.scheme() == "https" || proxy.is_some() {
        roots.add_parsable_certificates(rustls_native_certs::load_native_certs().certs);
    }
    let tls = ClientConfig::builder_with_provider(Arc::new(aws_lc_rs::default_provider()))
        .with_safe_default_protocol_versions()?
        .with_root_certificates(roots)
        .with_no_client_auth();
    let builder = Client::builder()
        .tls_backend_preconfigured(tls)
        .redirect(Policy::none())
        .user_agent(format!("nacre/{}", release::VERSION));
    Ok(match proxy {
        Some(proxy) => builder.proxy(proxy).build()?,
        None => builder.no_proxy().build()?,
    })
}

fn proxy(url: &Url, variable: impl Fn(&str) -> Option<String>) -> Result<Option<Proxy>, String> {
    let first = |names: &[&'static str]| {
        names.iter().find_map(|name| Some((*name, variable(name).filter(|value| !value.is_empty())?)))
    };
    let own = if url.scheme() == "https" { first(&["https_proxy", "HTTPS_PROXY"]) } else { first(&["http_proxy"]) };
    let Some((name, address)) = own.or_else(|| first(&["all_proxy", "ALL_PROXY"])) else { return Ok(None) };
    let (_, exceptions) = first(&["no_proxy", "NO_PROXY"]).unwrap_or_default();
    // A proxy can't reach this machine's own addresses.
    let host = url.host_str().unwrap_or_default().trim_matches(['[', ']']);
    if exceptions.trim() == "*" || host == "localhost" || host.parse().is_ok_and(|ip: IpAddr| ip.is_loopback()) {
        return Ok(None);
    }
    // The library would go around a proxy whose scheme it doesn't know.
    let (scheme, rest) = address.split_once("://").unwrap_or(("http", &address));
    let is_known = ["http", "https", "socks4", "socks4a", "socks5", "socks5h"].contains(&&*scheme.to_lowercase());
    let proxy = Proxy::all(format!("{scheme}://{rest}")).ok().filter(|_| is_known);
    let proxy = proxy.ok_or_else(|| format!("the variable {name} is not the address of a proxy"))?;
    Ok(Some(proxy.no_proxy(NoProxy::from_string(&exceptions.to_lowercase().replace(char::is_whitespace, ",")))))
}

#[cfg(test)]
mod tests {
    use std::io::{BufRead, BufReader};
    use std::net::TcpListener;

    use super::*;

    #[test]
    fn the_variables_choose_the_way_as_in_curl() {
        // One socket is both the proxy and the receiver. The address 0.0.0.0 leads to it, and is not exempt as loopback.
        let listener = TcpListener::bind("127.0.0.1:0").unwrap();
        let address = listener.local_addr().unwrap();
        let (direct, forwarded, tunnel) = ("POST /hook", "POST http://0.0.0.0:", "CONNECT 0.0.0.0:");
        for (start, variables, expected) in [
            ("http://0.0.0.0", "HTTPS_PROXY=@;HTTP_PROXY=@", direct),
            ("http://0.0.0.0", "http_proxy=http://@/", forwarded),
            ("http://0.0.0.0", "http_proxy=;ALL_PROXY=@", forwarded),
            ("http://0.0.0.0", "http_proxy=@;NO_PROXY=localhost,0.0.0.0/24", direct),
            ("http://0.0.0.0", "http_proxy=@;NO_PROXY=localhost, 0.0.0.0", direct),
            ("http://0.0.0.0", "http_proxy=@;no_proxy=*", direct),
            ("http://0.0.0.0", "http_proxy=@;no_proxy=other;NO_PROXY=*", forwarded),
            ("http://127.0.0.1", "http_proxy=@", direct),
            ("https://0.0.0.0", "https_proxy=@;HTTPS_PROXY=ftp://@", tunnel),
        ] {
            let variable = |name: &str| {
                let value = variables.split(';').find_map(|one| one.strip_prefix(name)?.strip_prefix('='))?;
                Some(value.replace('@', &address.to_string()))
            };
            let url = format!("{start}:{}/hook", address.port());
            let request = to(&url, variable).unwrap().post(&url);
            std::thread::spawn(move || request.send());
            let line = BufReader::new(listener.accept().unwrap().0).lines().next().unwrap().unwrap();
            assert!(line.starts_with(expected), "{variables}: {line}");
        }
        let error = to("http://0.0.0.0/", |_| Some("ftp://me:secret@proxy".into())).unwrap_err();
        assert_eq!(error.to_string(), "the variable http_proxy is not the address of a proxy");
    }
}
