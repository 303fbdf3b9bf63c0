//! Decides whether a query by DNS gets an answer.
//!
//! DNS has no login, so only the address of the asker counts. Anybody can forge that of a datagram. So a query tells
//! `registry::hearing` nothing, whether it is admitted or refused.

use std::net::IpAddr;

use super::callers::Verdict;
use super::{Admitted, Closed, Denial, Who, callers, check_status};
use crate::api::App;
use crate::api::accounts::lapse;
use crate::api::current::Standing;
use crate::auth::Area;
use crate::auth::access::Action;
use crate::cluster::links::Link;
use crate::model::address::is_within;
use crate::model::member::Member;
use crate::model::status::ServerStatus;
use crate::net::proxy::Caller;
use crate::settings::dns::NETWORKS_KEY;

/// Admits a query if its sender `ip` may ask, and if this node is ready or the best that the asker can get.
pub(crate) fn admit(app: &App, ip: IpAddr) -> Result<Admitted, Denial> {
    if !may_ask(app, ip) {
        let refusal = format!("DNS refuses {ip}; {NETWORKS_KEY} names the networks that may ask");
        app.dns.refusals.warn(app, refusal.clone());
        return Err(Denial::Foreign(refusal));
    }
    let obstacle = lapse::obstacle(app);
    if obstacle.is_some() || !app.faults.now().serves() {
        return Err(Denial::Closed(Closed { status: ServerStatus::Down, obstacle }));
    }
    check_status(app, &app.switches(), Action::Read).map_err(Denial::Closed)?;
    if leaves_it_to_peers(app) {
        return Err(Denial::Closed(Closed { status: ServerStatus::Down, obstacle: None }));
    }
    Ok(Admitted::new(Who::Anybody, Caller::At(ip), Area::Clients, Standing::Unsure))
}

/// Whether this is a member that isn't ready, while another one may be. A resolver only asks the next name server after
/// silence, and never finds out that an answer is outdated.
fn leaves_it_to_peers(app: &App) -> bool {
    let Some(cluster) = &app.cluster else { return false };
    let is_out = |peer: &Member| match cluster.peers().links.get(&peer.address()) {
        Some(Link::Answers(pulse)) => pulse.trouble.is_some(),
        Some(Link::Refuses { is_ready } | Link::Foreign { is_ready, .. }) => !is_ready,
        Some(Link::Absent) => true,
        None | Some(Link::Silent | Link::NoPulse | Link::Outdated) => false,
    };
    (app.unfit().is_some() || app.why_no_help_to_group().is_some())
        && (app.sends_away().is_some() || !app.members.counted().iter().all(is_out))
}

fn may_ask(app: &App, ip: IpAddr) -> bool {
    let caller = Caller::At(ip);
    let settings = app.dns.settings.read();
    if !settings.networks.is_empty() {
        return is_within(&settings.networks, ip);
    }
    if app.auth.guards(Area::Clients) {
        return callers::is_local(app, caller);
    }
    let is_served = callers::verdict(app, caller) == Verdict::Served;
    if !is_served {
        callers::report(app, caller);
    }
    is_served
}
