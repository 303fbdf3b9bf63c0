//! Finds the node that a command talks to.
//!
//! The first of these counts: `--server`, `--home`, `NACRE_SERVER`, the settings of the home in `NACOS_HOME` or in the
//! current directory, and the default port. The current directory is only a home if a node has run there, because an
//! application may have a `conf/application.properties` or a `SERVER_PORT` of its own.

use std::env;
use std::net::{IpAddr, Ipv4Addr};
use std::path::{Path, PathBuf};

use super::terminal;
use crate::error::{Error, Result};
use crate::model::address::with_port;
use crate::settings::Config;
use crate::store::tools::has_store;

const DEFAULT_URL: &str = "http://127.0.0.1:8848";

/// Returns the URL in `--server`, or else that in `NACRE_SERVER`.
pub(super) fn named(server: Option<&str>) -> Option<String> {
    server.map(str::to_owned).or_else(|| env::var("NACRE_SERVER").ok())
}

/// Returns the URL of the node, given the flags `--server` and `--home`.
pub(super) fn url(server: Option<&str>, home: Option<&Path>) -> Result<String> {
    if let (None, Some(home)) = (server, home) {
        return of_home(home);
    }
    if let Some(url) = named(server) {
        return Ok(url);
    }
    let is_named = env::var_os("NACOS_HOME").is_some_and(|home| !home.is_empty());
    match Config::of_home(None) {
        Ok(config) if is_named || has_store(&config.data_dir) => return Ok(of_settings(&config)),
        // The files of a service are often closed to other users, who can still reach its port.
        Err(error) if is_named || has_store(Path::new("data")) => {
            terminal::remark(&format!("asking {DEFAULT_URL}, because the settings can't be read: {}", error.message()));
        }
        Ok(_) | Err(_) => {}
    }
    Ok(DEFAULT_URL.to_owned())
}

fn of_home(home: &Path) -> Result<String> {
    if !home.is_dir() {
        return Err(Error::Input(format!("--home {}: there is no such directory", home.display())));
    }
    let config = Config::of_home(Some(PathBuf::from(home))).map_err(|error| Error::Input(error.message().into()))?;
    Ok(of_settings(&config))
}

fn of_settings(Config { bind, port, context_path, tls, .. }: &Config) -> String {
    let ip = bind.filter(|ip| !ip.is_unspecified()).unwrap_or(IpAddr::V4(Ipv4Addr::LOCALHOST));
    // A certificate is more likely to have the name than the address.
    let host = if tls.is_required && ip == Ipv4Addr::LOCALHOST { "localhost".to_owned() } else { ip.to_string() };
    let scheme = if tls.is_required { "https" } else { "http" };
    format!("{scheme}://{}{context_path}", with_port(&host, (*port).into()))
}
