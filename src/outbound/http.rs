//! Builds the HTTP clients for a receiver of notifications or an identity provider. They follow no redirect.
//!
//! A proxy that curl would use is the only way. Programs disagree about `HTTP_PROXY` in capitals and about the variable of
//! the other scheme. With only one of those, a message has two ways.

use std::error::Error;
use std::net::IpAddr;
use std::sync::Arc;

use reqwest::blocking::Client;
use reqwest::redirect::Policy;
use reqwest::{NoProxy, Proxy, Url};
use tokio_rustls::rustls::crypto::aws_lc_rs;
use tokio_rustls::rustls::{ClientConfig, RootCertStore};

use crate::model::{pattern, release};

/// Returns a client for each way to `url`, in the order in which they are tried. `variable` reads the environment.
pub(crate) fn to(url: &str, variable: impl Fn(&str) -> Option<String>) -> Result<Vec<Client>, Box<dyn Error>> {
    let url = Url::parse(url)?;
    let (ways, mut roots) = (ways(&url, variable)?, RootCertStore::empty());
    if url.scheme() == "https" || ways.iter().any(Option::is_some) {
        roots.add_parsable_certificates(super::tls::of_machine().certs);
    }
    let tls = ClientConfig::builder_with_provider(Arc::new(aws_lc_rs::default_provider()))
        .with_safe_default_protocol_versions()?
        .with_root_certificates(roots)
        .with_no_client_auth();
    Ok(ways.into_iter().map(|way| client(way, tls.clone())).collect::<Result<_, _>>()?)
}

/// Returns a client for the first way to `url`, for requests that must not be repeated.
pub(crate) fn likeliest(url: &Url, tls: ClientConfig) -> Result<Client, Box<dyn Error>> {
    Ok(client(ways(url, |name| std::env::var(name).ok())?.into_iter().next().flatten(), tls)?)
}

fn client(way: Option<Proxy>, tls: ClientConfig) -> reqwest::Result<Client> {
    let builder = Client::builder()
        .tls_backend_preconfigured(tls)
        .redirect(Policy::none())
        .user_agent(format!("nacre/{}", release::VERSION));
    match way {
        Some(proxy) => builder.proxy(proxy).build(),
        None => builder.no_proxy().build(),
    }
}

/// Returns the ways to `url` in the order in which they are tried. `None` is the direct one.
fn ways(url: &Url, variable: impl Fn(&str) -> Option<String>) -> Result<Vec<Option<Proxy>>, String> {
    let first = |names: &[&'static str]| {
        names.iter().find_map(|name| Some((*name, variable(name).filter(|value| !value.is_empty())?)))
    };
    let exceptions = first(&["no_proxy", "NO_PROXY"]).unwrap_or_default().1.to_lowercase();
    let exceptions = exceptions.replace(char::is_whitespace, ",");
    if is_exempt(url.host_str().unwrap_or_default().trim_matches(['[', ']']), &exceptions) {
        return Ok(vec![None]);
    }
    let proxy = |(name, address): (&str, String)| {
        // The library would go around a proxy whose scheme it doesn't know.
        let (scheme, rest) = address.split_once("://").unwrap_or(("http", &address));
        let is_known = ["http", "https", "socks4", "socks4a", "socks5", "socks5h"].contains(&&*scheme.to_lowercase());
        let proxy = Proxy::all(format!("{scheme}://{rest}")).ok().filter(|_| is_known);
        let proxy = proxy.ok_or_else(|| format!("the variable {name} is not the address of a proxy"))?;
        Ok(proxy.no_proxy(NoProxy::from_string(&exceptions)))
    };
    let is_https = url.scheme() == "https";
    let own = if is_https { first(&["https_proxy", "HTTPS_PROXY"]) } else { first(&["http_proxy"]) };
    if let Some(certain) = own.or_else(|| first(&["all_proxy", "ALL_PROXY"])) {
        return proxy(certain).map(|proxy| vec![Some(proxy)]);
    }
    let other = first(&["HTTP_PROXY", "http_proxy", "HTTPS_PROXY", "https_proxy"]);
    let is_for_scheme = !is_https && other.as_ref().is_some_and(|(name, _)| *name == "HTTP_PROXY");
    Ok(match other.and_then(|other| proxy(other).ok()) {
        None => vec![None],
        Some(proxy) if is_for_scheme => vec![Some(proxy), None],
        Some(proxy) => vec![None, Some(proxy)],
    })
}

/// Whether `host` gets no proxy for a reason that the library doesn't know. `exceptions` is the list `no_proxy`.
fn is_exempt(host: &str, exceptions: &str) -> bool {
    let names = |entry: &str| match entry.ends_with('.') {
        true => host.starts_with(entry),
        false => entry.contains('*') && pattern::matches(entry, host),
    };
    // A proxy can't reach this machine's own addresses.
    host == "localhost" || host.parse().is_ok_and(|ip: IpAddr| ip.is_loopback()) || exceptions.split(',').any(names)
}

#[cfg(test)]
mod tests {
    use std::io::{BufRead, BufReader};
    use std::net::TcpListener;

    use super::*;

    #[test]
    fn the_variables_choose_the_ways() {
        // One socket is both the proxy and the receiver. The address 0.0.0.0 leads to it, and is not exempt as loopback.
        let listener = TcpListener::bind("127.0.0.1:0").unwrap();
        let address = listener.local_addr().unwrap();
        let (direct, forwarded, tunnel) = ("POST /hook", "POST http://0.0.0.0:", "CONNECT 0.0.0.0:");
        for (start, variables, expected) in [
            ("http://0.0.0.0", "HTTPS_PROXY=@;HTTP_PROXY=@", &[forwarded, direct][..]),
            ("http://0.0.0.0", "HTTPS_PROXY=@", &[direct, forwarded]),
            ("http://0.0.0.0", "HTTP_PROXY=ftp://@", &[direct]),
            ("http://0.0.0.0", "http_proxy=http://@/", &[forwarded]),
            ("http://0.0.0.0", "http_proxy=;ALL_PROXY=@", &[forwarded]),
            ("http://0.0.0.0", "http_proxy=@;NO_PROXY=localhost,0.0.0.0/24", &[direct]),
            ("http://0.0.0.0", "http_proxy=@;NO_PROXY=localhost, 0.0.0.0", &[direct]),
            ("http://0.0.0.0", "http_proxy=@;no_proxy=*", &[direct]),
            ("http://0.0.0.0", "HTTP_PROXY=@;no_proxy=other, 0.0.*", &[direct]),
            ("http://0.0.0.0", "http_proxy=@;no_proxy=0.0.", &[direct]),
            ("http://0.0.0.0", "http_proxy=@;no_proxy=0.1.*,*.corp.test,", &[forwarded]),
            ("http://0.0.0.0", "http_proxy=@;no_proxy=other;NO_PROXY=*", &[forwarded]),
            ("http://127.0.0.1", "http_proxy=@", &[direct]),
            ("https://0.0.0.0", "https_proxy=@;HTTPS_PROXY=ftp://@", &[tunnel]),
        ] {
            let variable = |name: &str| {
                let value = variables.split(';').find_map(|one| one.strip_prefix(name)?.strip_prefix('='))?;
                Some(value.replace('@', &address.to_string()))
            };
            let url = format!("{start}:{}/hook", address.port());
            let clients = to(&url, variable).unwrap();
            assert_eq!(clients.len(), expected.len(), "{variables}");
            for (client, expected) in clients.iter().zip(expected) {
                let request = client.post(&url);
                std::thread::spawn(move || request.send());
                let line = BufReader::new(listener.accept().unwrap().0).lines().next().unwrap().unwrap();
                assert!(line.starts_with(expected), "{variables}: {line}");
            }
        }
        assert!(is_exempt("chat.corp.test", "*.corp.test") && !is_exempt("chat.corp.test.example", "*.corp.test"));
        let error = to("http://0.0.0.0/", |_| Some("ftp://me:secret@proxy".into())).unwrap_err();
        assert_eq!(error.to_string(), "the variable http_proxy is not the address of a proxy");
    }
}
