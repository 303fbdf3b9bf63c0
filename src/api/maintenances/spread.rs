//! Finds out whether all subscribers of some services know that an address is offline, for `nacre offline --wait`.
//!
//! Each member reports on its own subscribers, and on those that it [had before its start](crate::api::former). A member
//! that doesn't answer holds the wait up until its clients have had the time to move to another one.

use std::net::IpAddr;

use serde::{Deserialize, Serialize};

use crate::api::former::{self, RETURN_TIME};
use crate::api::inventory::name_of;
use crate::api::survey::{self, Gap, Question, Replies};
use crate::api::{Admitted, App};
use crate::auth::access::{Names, READ, READ_NAMESPACE};
use crate::error::Result;
use crate::model::maintenance::Endpoint;
use crate::model::{ServiceKey, is_app_name};
use crate::push::Recipient;
use crate::wire::agent::ignores_empty_lists;
use crate::wire::maintenance::Spread;

/// What one member knows of the subscribers of one service.
#[derive(Serialize, Deserialize)]
pub(crate) struct Progress {
    service: ServiceKey,
    is_offered: bool,
    /// The number of subscribers that have a list without the address.
    informed: usize,
    /// The other subscribers, and those that would ignore their empty list.
    notable: Vec<Recipient>,
    /// The subscribers from before the start that are not back. `None` stands for unknown ones.
    awaited: Vec<Option<IpAddr>>,
}

impl Progress {
    pub(in crate::api) fn of(app: &App, key: &ServiceKey, endpoint: &Endpoint) -> Self {
        let service = app.registry.find_service(key);
        let is_offered = service
            .as_ref()
            .is_some_and(|service| service.any(|slot| endpoint.covers(slot.ip(), slot.port()) && slot.shown().enabled));
        let is_empty = !service.is_some_and(|service| service.has_usable());
        let mut notable = app.push.recipients(key);
        let awaited = app.former.missing(former::of_service(key), notable.iter().map(|one| one.ip));
        let informed = notable.iter().filter(|one| one.has_list).count();
        notable.retain(|one| !one.has_list || (is_empty && ignores_empty_lists(&one.agent, one.is_connected)));
        Self { service: key.clone(), is_offered, informed, notable, awaited }
    }
}

/// Asks all members about the subscribers of `services`.
pub(crate) async fn ask(app: &App, admitted: &Admitted, services: Vec<ServiceKey>, at: Endpoint) -> Result<Replies> {
    for service in &services {
        admitted.require(app, READ, || Names::of(service))?;
    }
    Ok(survey::ask(app, admitted, Question::Withdrawal(services, at)).await)
}

/// Puts the replies into words. This is slow work.
pub(crate) fn judge(app: &App, admitted: &Admitted, replies: Replies) -> Spread {
    let survey = replies.join(app);
    let own = app.members.own().address();
    let mut spread = Spread::default();
    for (member, Progress { service: key, is_offered, informed, notable, awaited }) in survey.withdrawals {
        let service = name_of(&key);
        let node = if app.is_member() { format!("the member {member}") } else { "the node".to_owned() };
        // The API names subscribers only to users who may read the whole namespace.
        let may_name = admitted.would_have(app, READ_NAMESPACE, || Names::group(&key.namespace, "*"));
        let who = |name: &str, ip: IpAddr| match (may_name, is_app_name(name)) {
            (true, true) => format!("{name} at {ip}"),
            (true, false) => format!("the subscriber at {ip}"),
            (false, _) => "a subscriber".to_owned(),
        };
        spread.subscribers += informed;
        for Recipient { ip, app: name, agent, has_list, is_connected } in notable {
            let library = if agent.is_empty() || !may_name { String::new() } else { format!(" ({agent})") };
            if !has_list {
                spread.behind.push(format!("{}{library} lacks the new list of {service}", who(&name, ip)));
            }
            let is_empty = || !app.registry.find_service(&key).is_some_and(|service| service.has_usable());
            if ignores_empty_lists(&agent, is_connected) && is_empty() {
                spread.ignoring_empty_lists.push(who(&name, ip) + &library);
            }
        }
        spread.behind.extend(awaited.into_iter().map(|ip| match ip {
            Some(ip) => format!("{} has not subscribed to {service} again since {node} started", who("", ip)),
            None => format!("{node} has just started, and subscribers may be missing"),
        }));
        if is_offered {
            spread.behind.push(format!("{node} offers the address for {service}"));
            if *member == *own {
                spread.offered.push(service);
            }
        }
    }
    for (member, _) in survey.gaps.iter().filter(|(member, gap)| *gap == Gap::Unsupported || !is_deserted(app, member))
    {
        spread.behind.push(format!("the member {member} doesn't name its subscribers"));
    }
    for sentences in [&mut spread.behind, &mut spread.ignoring_empty_lists] {
        sentences.sort_unstable();
        sentences.dedup();
    }
    spread
}

/// Whether a member has been lost for so long that its clients have gone to the others.
fn is_deserted(app: &App, member: &str) -> bool {
    let lost = app.cluster.as_ref().and_then(|cluster| cluster.peers().links.lost_for(member));
    lost.is_some_and(|time| time >= RETURN_TIME)
}
