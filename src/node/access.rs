//! Refuses the settings with which nobody could use a node, or with which anybody could.
//!
//! | the node | needs |
//! |---|---|
//! | has a setting with which Nacos demands TLS or certificates | what nacre has in its place, or a decision against it |
//! | has `nacre.auth.require-decision`, as in the image | a setting that lets other machines in |
//! | has a peer on another machine | the same, because a client may turn to any member |
//! | has peers and authentication | a server identity, because an address proves nothing |
//! | has authentication, and the admin's password is `nacos` | another password, or the operator's consent |

use std::net::ToSocketAddrs as _;

use super::new_password;
use crate::api::App;
use crate::api::accounts::lapse;
use crate::auth::password;
use crate::cluster::members::Members;
use crate::error::{Error, Result};
use crate::model::account::{ADMIN_ROLE, ADMIN_USER, DEFAULT_PASSWORD};
use crate::model::address::bare;
use crate::net::proxy::is_own_address;
use crate::os::network::Interfaces;
use crate::registry::Settings;
use crate::settings::auth::{ALLOW_PUBLIC_KEY, ENABLED_KEY, WAYS_TO_DECIDE};
use crate::settings::{Config, Secret};

pub(super) const NO_IDENTITY: &str = "a member with authentication needs a server identity: give all members the same \
    nacos.core.auth.server.identity.key and nacos.core.auth.server.identity.value, and set \
    nacre.cluster.check-peers=false until all of them have it";

/// What a node lacks to be a member.
#[derive(Clone, Copy)]
pub(super) struct Lacks {
    decision: bool,
    identity: bool,
}

impl Lacks {
    pub(super) fn of_config(config: &Config) -> Self {
        Self {
            decision: config.serves_no_other_machine(),
            identity: config.has_logins() && config.auth.identity.is_none(),
        }
    }

    pub(super) fn of_running(app: &App) -> Self {
        let identity = app.auth.has_logins() && app.auth.policy().identity.is_none();
        Self { decision: app.callers.are_all_local(), identity }
    }

    /// Fails if a node with peers at these `hosts` can't do without it. This may wait for DNS.
    pub(super) fn check(self, hosts: &[String]) -> Result<()> {
        if self.identity && !hosts.is_empty() {
            return Err(Error::Setup(NO_IDENTITY.into()));
        }
        match hosts.iter().find(|host| self.decision && !is_this_machine(host)) {
            Some(host) => Err(Error::Setup(format!(
                "the member {host} is on another machine, but no setting lets other machines call this node; {WAYS_TO_DECIDE}"
            ))),
            None => Ok(()),
        }
    }
}

/// A name that DNS doesn't know yet is that of another machine.
fn is_this_machine(host: &str) -> bool {
    let interfaces = Interfaces::default();
    let found = (bare(host), 0).to_socket_addrs();
    found.is_ok_and(|mut all| all.any(|address| is_own_address(address.ip(), || interfaces.addresses())))
}

/// Adds the authentication that the data directory has had to `config`, and checks all that doesn't depend on the members
/// or the users.
pub(crate) fn complete(config: &mut Config) -> Result<()> {
    let stored = lapse::stored(config);
    let warning = keep(config, stored);
    config.warnings.extend(warning);
    check_decision(config)
}

/// Works like [`lapse::keep`], and returns a warning if that has changed anything.
pub(super) fn keep(config: &mut Config, areas: u8) -> Option<String> {
    if !lapse::keep(config, areas) {
        return None;
    }
    Some(format!("authentication stays on, although no setting asks for it; only {ENABLED_KEY}=false ends it"))
}

pub(super) fn check_decision(config: &Config) -> Result<()> {
    if config.guards.requires_decision && config.serves_no_other_machine() {
        return Err(Error::Setup(format!("no setting says who may call this node; {WAYS_TO_DECIDE}")));
    }
    config.check_demands()
}

/// Checks the listed members without starting the node. A single entry may be the node itself.
pub(crate) fn check_list(config: &Config) -> Result<()> {
    if config.members.len() < 2 { Ok(()) } else { Lacks::of_config(config).check(&listed_hosts(config)) }
}

pub(super) fn hosts_of_peers(members: &Members) -> Vec<String> {
    members.others().iter().map(|peer| peer.ip.to_string()).collect()
}

pub(super) fn listed_hosts(config: &Config) -> Vec<String> {
    config.members.iter().filter(|member| !config.is_own(member)).map(|member| member.host.clone()).collect()
}

/// Fails if the admin would get a password that is too long, or has the one that everybody knows while nothing replaces or
/// allows it. The node never chooses another one by itself, because that would end all tokens of this user.
pub(super) fn check_password(config: &Config, settings: &Settings) -> Result<()> {
    let is_covered = !config.has_logins() || config.auth.allows_public || config.auth.admin_password.is_some();
    let is_public =
        || settings.user(ADMIN_USER).is_some_and(|user| password::fits(DEFAULT_PASSWORD, &user.password_hash));
    if let Some(Secret(given)) = &config.auth.admin_password
        && let Err(error) = password::check_length(given)
        && config.has_logins()
        && (!settings.is_granted(ADMIN_ROLE) || is_public())
    {
        return Err(Error::Setup(format!("nacre.auth.admin.password: {}", error.message())));
    }
    if is_covered || !is_public() || new_password::waiting_hash(&config.data_dir, ADMIN_USER).is_some() {
        return Ok(());
    }
    Err(Error::Setup(format!(
        "the user {ADMIN_USER} has the password of Nacos' manual, which everybody knows; set a new one in \
         NACRE_AUTH_ADMIN_PASSWORD, which ends this user's tokens, or keep it with {ALLOW_PUBLIC_KEY}=true"
    )))
}
