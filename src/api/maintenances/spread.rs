//! Finds out whether all subscribers of some services know that an address is offline, for `nacre offline --wait`.
//!
//! Each member reports on its own subscribers, and on those that it [had before its start](crate::api::former). A member
//! without a process holds the wait up until its clients have had the time to move. A silent one may be cut off with its
//! clients, and so holds it up for good.

use std::collections::HashMap;
use std::net::IpAddr;
use std::sync::Arc;

use serde::{Deserialize, Serialize};

use super::absence;
use crate::api::former::{self, RETURN_TIME};
use crate::api::instances::lists;
use crate::api::inventory::name_of;
use crate::api::survey::{self, Gap, Question, Replies};
use crate::api::{Admitted, App, dns};
use crate::auth::access::{Names, READ, READ_NAMESPACE};
use crate::error::Result;
use crate::model::maintenance::Endpoint;
use crate::model::{ServiceKey, is_app_name};
use crate::push::Recipient;
use crate::registry::{Service, Slot};
use crate::wire::agent::ignores_empty_lists;
use crate::wire::maintenance::Spread;

/// What one member knows of the subscribers of one service.
#[derive(Serialize, Deserialize)]
pub(crate) struct Progress {
    service: ServiceKey,
    is_offered: bool,
    /// The number of subscribers that have a list without the address.
    informed: usize,
    /// The other subscribers.
    lacking: Vec<Recipient>,
    /// The subscribers that are left without a usable instance, and whose libraries ignore that.
    ignoring: Vec<Recipient>,
    /// The subscribers from before the start that are not back. `None` stands for unknown ones.
    awaited: Vec<Option<IpAddr>>,
    /// The TTL of the member's answers by DNS, if it gives any for the service.
    dns_ttl_s: Option<u32>,
    /// Whether the member has the service, and no usable instance of it at another address. One of 0.8.0 doesn't say.
    #[serde(default)]
    lacks_others: bool,
}

impl Progress {
    pub(in crate::api) fn of(app: &App, key: &ServiceKey, endpoint: &Endpoint) -> Self {
        let service = app.registry.find_service(key);
        let is_offered = service
            .as_ref()
            .is_some_and(|service| service.any(|slot| endpoint.covers(slot.ip(), slot.port()) && slot.shown().enabled));
        let all = app.push.recipients(key);
        let awaited = app.former.missing(former::of_service(key), all.iter().map(|one| one.ip));
        let mut verdicts = HashMap::new();
        let mut is_emptied = |clusters: &String| {
            let judge = || service.as_ref().is_some_and(|service| has_lost_all(service, clusters, endpoint));
            *verdicts.entry(clusters.clone()).or_insert_with(judge)
        };
        let heedless = all.iter().filter(|one| ignores_empty_lists(&one.agent, one.is_connected));
        let ignoring = heedless.filter(|one| one.clusters.iter().any(&mut is_emptied)).cloned().collect();
        let (informed, lacking): (Vec<_>, Vec<_>) = all.into_iter().partition(|one| one.has_list);
        let dns_ttl_s = dns::ttl_s(app, key);
        let is_other = |slot: &Arc<Slot>| slot.is_usable() && !endpoint.covers(slot.ip(), slot.port());
        // A member that isn't ready may lack instances, and sends its callers away.
        let lacks_others = service.is_some_and(|service| !service.any(is_other)) && app.unready().is_none();
        let informed = informed.len();
        Self { service: key.clone(), is_offered, informed, lacking, ignoring, awaited, dns_ttl_s, lacks_others }
    }
}

/// Whether these clusters of a service have an instance at `endpoint`, and no usable one.
fn has_lost_all(service: &Service, clusters: &str, endpoint: &Endpoint) -> bool {
    let list = lists::list(service, clusters);
    list.iter().any(|(slot, _)| endpoint.covers(slot.ip(), slot.port()))
        && !list.iter().any(|(slot, _)| slot.is_usable())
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
    for (member, progress) in survey.withdrawals {
        let Progress { service: key, is_offered, informed, lacking, ignoring, awaited, dns_ttl_s, lacks_others } =
            progress;
        spread.dns_ttl_s = spread.dns_ttl_s.max(dns_ttl_s);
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
        let name = |Recipient { ip, app: name, agent, .. }: &Recipient| {
            if may_name && !agent.is_empty() { format!("{} ({agent})", who(name, *ip)) } else { who(name, *ip) }
        };
        spread.behind.extend(lacking.iter().map(|one| format!("{} lacks the new list of {service}", name(one))));
        spread.ignoring_empty_lists.extend(ignoring.iter().map(name));
        spread.behind.extend(awaited.into_iter().map(|ip| match ip {
            Some(ip) => format!("{} has not subscribed to {service} again since {node} started", who("", ip)),
            None => format!("{node} has just started, and subscribers may be missing"),
        }));
        if lacks_others {
            spread.without_others.insert(service.clone());
        }
        if is_offered {
            spread.behind.push(format!("{node} offers the address for {service}"));
            if *member == *own {
                spread.offered.push(service);
            }
        }
    }
    for (member, _) in
        survey.gaps.iter().filter(|(member, gap)| *gap == Gap::Unsupported || absence(app, member) < Some(RETURN_TIME))
    {
        spread.behind.push(format!("the member {member} doesn't name its subscribers"));
    }
    for sentences in [&mut spread.behind, &mut spread.ignoring_empty_lists] {
        sentences.sort_unstable();
        sentences.dedup();
    }
    spread
}
