//! Applies changes of the configuration while the node runs.
//!
//! A [`Reloader`] has the configuration read again. Settings that can change without a restart
//! ([`Key::is_live`](settings::Key::is_live)) take effect together. If one of them is invalid, all of them keep their old
//! values. The list of members also changes without that, whenever its [source](super::lookup) has a new list.
//! So does the certificate, whenever its files have been renewed.

use std::sync::Arc;
use std::time::Duration;

use tokio::sync::{mpsc, oneshot};
use tokio::time::MissedTickBehavior;

use super::lookup::MemberLookup;
use super::{access, accounts, grpc, listener, new_password, tls};
use crate::api::App;
use crate::api::SwitchLookup;
use crate::api::accounts::lapse;
use crate::api::values::key_changes;
use crate::error::{Error, Result};
use crate::net::server::Server;
use crate::os::task::spawn_blocking;
use crate::settings::{self, Config, Diff};
use crate::telemetry;

/// A member with an empty store looks at this interval which areas its peers guard.
const NEWCOMER_PAUSE: Duration = Duration::from_millis(20);

type Read = Box<dyn FnOnce() -> Result<Config> + Send>;
type Request = (Read, oneshot::Sender<Result<Diff>>);

/// Lets whoever runs a node give it a new configuration.
pub(crate) struct Reloader(pub(super) mpsc::Sender<Request>);

impl Reloader {
    /// Applies the configuration that `read` returns, and says what has changed.
    pub(crate) async fn reload(&self, read: impl FnOnce() -> Result<Config> + Send + 'static) -> Result<Diff> {
        let (reply, answer) = oneshot::channel();
        // If the request can't be sent, `reply` is dropped with it.
        let _ = self.0.send((Box::new(read), reply)).await;
        answer.await.unwrap_or_else(|_| Err(Error::Unavailable("the node is stopping".into())))
    }
}

/// All parts of the node that have settings which can change while it runs.
pub(super) struct Reload {
    /// The settings that are currently in effect.
    pub(super) config: Config,
    pub(super) app: Arc<App>,
    pub(super) server: Server,
    pub(super) grpc_server: Server,
    pub(super) member_lookup: MemberLookup,
    /// Requests of operators to change the source of the member list. The source is either the file `cluster.conf` or
    /// an address server.
    pub(super) switches: mpsc::Receiver<SwitchLookup>,
}

impl Reload {
    /// Reloads the configuration at each request, and applies every new list of members and every new certificate.
    pub(super) async fn run(mut self, mut requests: mpsc::Receiver<Request>) {
        let mut renewals = tokio::time::interval(tls::RENEWAL_INTERVAL);
        renewals.set_missed_tick_behavior(MissedTickBehavior::Delay);
        let (mut last_fault, mut reminders) = (None, tokio::time::interval(tls::REMINDER_INTERVAL));
        reminders.set_missed_tick_behavior(MissedTickBehavior::Delay);
        loop {
            tokio::select! {
                Some((read, reply)) = requests.recv() => {
                    // A refused reload may have made a token key, which the next start would take for a trace of logins.
                    let reloaded = self.reload(read).await.inspect_err(|_| lapse::follow(&self.app, &self.config));
                    drop(reply.send(reloaded));
                }
                Some(list) = self.member_lookup.lists.recv() => self.member_lookup.apply_list(&mut self.config, list),
                Some(SwitchLookup { to, outcome }) = self.switches.recv() => {
                    // Sending fails when the operator's request has been cancelled, which doesn't matter here.
                    let _ = outcome.send(match to {
                        Some(to) => self.member_lookup.switch(&mut self.config, to).await,
                        None => self.member_lookup.check_current(&self.config).await,
                    });
                }
                _ = renewals.tick(), if self.config.tls.certificate.is_some() => self.renew(&mut last_fault).await,
                _ = reminders.tick(), if self.config.tls.certificate.is_some() => tls::remind(&self.config.tls),
                () = tokio::time::sleep(NEWCOMER_PAUSE), if lapse::is_newcomer(&self.app) => self.follow_peers(),
                else => return,
            }
        }
    }

    /// Lets a member that has started with an empty store guard what its peers guard, once it knows that.
    fn follow_peers(&mut self) {
        let Some(areas) = lapse::areas_of_peers(&self.app) else { return };
        let mut config = self.config.clone();
        if lapse::keep(&mut config, areas) {
            if let Err(error) = accounts::options(&config).and_then(|auth| accounts::apply(&config, auth, &self.app)) {
                return tracing::error!(%error, "this new member can't switch on the authentication that its peers have");
            }
            tracing::warn!(
                "authentication is {} as at the peers, although no setting asks for it",
                config.logins_in_words()
            );
            if config.auth.identity.is_none() {
                tracing::error!("{}", access::NO_IDENTITY);
            }
            self.config = config;
        }
        lapse::set_newcomer(&self.app, false);
    }

    /// Uses a renewed certificate. A fault is only logged if it differs from that of the last attempt.
    async fn renew(&mut self, last_fault: &mut Option<String>) {
        let renewed = tls::renew(&mut self.config, &self.app, &self.server, &self.grpc_server).await;
        let fault = renewed.err().map(|error| error.to_string());
        if fault != *last_fault
            && let Some(fault) = &fault
        {
            tracing::warn!("the previous certificate stays in use: {fault}");
        }
        *last_fault = fault;
    }

    async fn reload(&mut self, read: Read) -> Result<Diff> {
        let app = self.app.clone();
        let read = move || {
            let mut config = read()?;
            let warning = access::keep(&mut config, app.auth.guarded());
            config.warnings.extend(warning);
            access::check_decision(&config)?;
            access::Lacks::of_config(&config).check(&access::hosts_of_peers(&app.members))?;
            access::check_password(&config, app.registry.settings())?;
            crate::api::dns::check_reload(&app, &config)?;
            let auth = accounts::options(&config)?;
            let servers = accounts::servers(&config)?;
            Ok((config, auth, servers))
        };
        let read = spawn_blocking(read).await;
        let (new, auth, servers) =
            read.unwrap_or_else(|_| Err(Error::Setup("reading the configuration panicked".into())))?;
        for warning in &new.warnings {
            tracing::warn!("{warning}");
        }
        let found = settings::diff(&self.config, &new);
        if found.live.is_empty() {
            // The node may have found a key by itself, which has gone since.
            key_changes::follow(&self.app, &new);
            // The trusted certificates may be new even if no property is.
            *self.app.outsiders.servers.write() = servers;
            new_password::apply(&new, &self.app).await;
            return Ok(found);
        }
        // The steps that can fail come first. If one of them fails, the settings in the steps after it keep their old
        // values.
        accounts::ensure_admin(&new, &self.app).await?;
        telemetry::levels::set_filter(&new.log.filter)?;
        accounts::apply(&new, auth, &self.app)?;
        *self.app.outsiders.servers.write() = servers;
        accounts::warn_if_unused(&self.app);
        crate::api::dns::follow(&self.app, &new);
        key_changes::follow(&self.app, &new);
        self.app.live.set_hosts(new.guards.hosts.clone());
        if let Some(cluster) = &self.app.cluster {
            cluster.peers().set_identity(accounts::identity(&new))?;
        }
        // New settings end the connections between members, and an expired certificate allows no new ones.
        if (&new.tls, &new.member_tls) != (&self.config.tls, &self.config.member_tls) {
            tls::apply((&new.tls, &new.member_tls), &self.app, &self.server, &self.grpc_server)?;
        }
        self.server.set_proxies(&new.proxies.trusted);
        let http = &new.http;
        self.app.live.set(http.cors_allow_origins.clone(), http.max_body_bytes, http.max_peer_body_bytes);
        self.app.push.set_allow_client_ip(new.push_allow_client_ip.clone());
        *self.app.alarms.notifications.settings.write() = new.notify.0.clone();
        self.server.set_limits(listener::limits(&new));
        self.grpc_server.set_limits(grpc::limits(&new));
        self.config.take_live(new);
        if found.live.contains(&settings::MEMBERS_KEY) {
            self.member_lookup.apply_members(&self.config);
        }
        Ok(found)
    }
}
