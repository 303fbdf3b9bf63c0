//! Finds the settings with which DNS serves nothing, or less than the operator has meant.

use std::fmt::Display;
use std::net::{IpAddr, Ipv4Addr, Ipv6Addr};

use crate::api::App;
use crate::error::{Error, Result};
use crate::model::DEFAULT_NAMESPACE;
use crate::model::address::is_within;
use crate::model::plural::some_of;
use crate::settings::Config;
use crate::settings::dns::{DnsSettings, NAMESPACES_KEY, NETWORKS_KEY};

#[derive(Default)]
pub(super) struct Faults {
    /// Why nobody can get an answer.
    uselessness: Option<String>,
    /// The served namespaces that have not existed yet. One that only has ephemeral instances may come and go.
    unseen: Vec<String>,
}

impl Faults {
    /// Judges the `dns` settings that are in effect beside those of `config`.
    pub(super) fn of(dns: &DnsSettings, config: &Config) -> Self {
        let served = dns.served(config.auth.enabled).filter(|_| dns.is_enabled);
        Self { uselessness: why_useless(dns, config), unseen: served.map(str::to_owned).collect() }
    }
}

fn why_useless(dns: &DnsSettings, config: &Config) -> Option<String> {
    let own: [IpAddr; 2] = [Ipv4Addr::LOCALHOST.into(), Ipv6Addr::LOCALHOST.into()];
    let admits_loopback = dns.networks.is_empty()
        || dns.networks.iter().any(|network| network.addr().is_loopback())
        || own.iter().any(|ip| is_within(&dns.networks, *ip))
        || !config.proxies.trusted.is_empty();
    if !dns.is_enabled {
        None
    } else if dns.served(config.auth.enabled).next().is_none() {
        Some(format!("DNS has no login, so with authentication it finds no service until {NAMESPACES_KEY} is set"))
    } else if dns.bind.or(config.bind).is_some_and(|ip| ip.is_loopback()) && !admits_loopback {
        Some(format!("DNS only listens on loopback, which {NETWORKS_KEY} leaves out"))
    } else {
        None
    }
}

/// Fails if DNS would serve nothing after a reload of `config`, unless that is so already.
pub(crate) fn check_reload(app: &App, config: &Config) -> Result<()> {
    let (namespaces, networks) = (config.dns.namespaces.clone(), config.dns.networks.clone());
    let dns = DnsSettings { namespaces, networks, ..app.dns.settings.read().clone() };
    let is_unknown = |id: &str| !exists(app, id);
    let mistyped = || {
        let has_lists = super::namespaces(app, &app.dns.settings.read()).any(|id| app.registry.namespace(id).is_some());
        let ids = Vec::from_iter(dns.served(config.auth.enabled));
        (dns.is_enabled && has_lists && ids.iter().copied().all(is_unknown)).then(|| without_namespace(&ids))
    };
    let new = why_useless(&dns, config).or_else(mistyped).filter(|_| app.dns.faults.lock().uselessness.is_none());
    new.map_or(Ok(()), |why| Err(Error::Setup(why)))
}

pub(super) fn exists(app: &App, id: &str) -> bool {
    let registry = &app.registry;
    id == DEFAULT_NAMESPACE
        || registry.namespace(id).is_some()
        || registry.settings().namespace(id).is_some()
        || registry.configurations().counts().contains_key(id)
}

fn without_namespace(ids: &[impl Display]) -> String {
    format!("DNS is set to serve {}, but no namespace has that id", some_of(ids))
}

/// Returns the text of the node alert, if there is a reason for one.
pub(in crate::api) fn trouble(app: &App) -> Option<String> {
    let has_data = app.obstacle().is_none() && app.consensus.as_ref().is_none_or(|group| group.has_caught_up());
    let mut faults = app.dns.faults.lock();
    faults.unseen.retain(|id| !exists(app, id));
    let unseen = (has_data && !faults.unseen.is_empty()).then(|| without_namespace(&faults.unseen));
    faults.uselessness.clone().or(unseen)
}
