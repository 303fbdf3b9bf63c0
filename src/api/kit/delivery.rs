//! Finds out whether clients have what this node has, so that a test doesn't check its application too early.
//!
//! A subscriber has a list when it has acknowledged the push, or has asked for the list over HTTP. A listener has a
//! configuration when it has read it. Nothing forces a client to do so, which is why the kit only waits for a limited
//! time, and goes on in any case.
//!
//! The Java library then calls the application, and listens with the new MD5 when that call has returned. So it has a
//! configuration only then. The library for Go doesn't wait for its call, and that for Python doesn't listen again.

use std::time::Duration;

use serde::{Deserialize, Serialize};

use super::{configuration_key, instances_of, recovery, service_key};
use crate::api::App;
use crate::error::{Error, Result};
use crate::model::fault::Fault;
use crate::model::tie::Subject;
use crate::wire::agent::{Agent, ClientType};

/// How long a sound client may need. A list waits up to a second for its push.
const LIMIT: Duration = Duration::from_secs(3);
/// Libraries may call the application from another thread, and not wait for that before they acknowledge. This time is
/// left for the call. It also lets a change arrive that was between two threads of this node.
const CALLBACK_TIME: Duration = Duration::from_millis(200);

/// The argument of the verb `delivered`. Without a name, it means all services and configurations.
#[derive(Deserialize)]
#[serde(rename_all = "camelCase", deny_unknown_fields)]
pub(crate) struct Scope {
    service: Option<String>,
    data_id: Option<String>,
    group: Option<String>,
    namespace: Option<String>,
    /// The number of usable instances that the list must have. A member may not have heard of a change yet.
    count: Option<usize>,
}

/// The answer to the verb `delivered`.
#[derive(Serialize)]
#[serde(rename_all = "camelCase")]
pub(crate) struct Delivery {
    delivered: bool,
    /// How long the kit should go on asking.
    limit_ms: u128,
}

/// Says whether all subscribers and listeners of this node have the latest lists and configurations in `scope`.
pub(crate) async fn check(app: &App, scope: &Scope) -> Result<Delivery> {
    let mut receipts = scope.receipts(app)?;
    if !receipts.is_empty() && !receipts.contains(&false) {
        tokio::time::sleep(CALLBACK_TIME).await;
        receipts = scope.receipts(app)?;
    }
    let limit = match app.faults.now() {
        Fault::None | Fault::Fail => LIMIT,
        Fault::Slow(delay) => LIMIT + delay,
        Fault::Hang | Fault::Cut => Duration::ZERO,
    };
    Ok(Delivery { delivered: !receipts.contains(&false), limit_ms: limit.as_millis() })
}

impl Scope {
    fn subject(&self) -> Result<Option<Subject>> {
        let Self { group, namespace, .. } = self;
        match (&self.service, &self.data_id, self.count) {
            (Some(name), None, _) => Ok(Some(Subject::subscriber(&service_key(namespace, group, name)?))),
            (None, Some(name), None) => Ok(Some(Subject::listener(&configuration_key(namespace, group, name)?))),
            (None, None, None) if group.is_none() && namespace.is_none() => Ok(None),
            _ => Err(Error::Input("delivered takes a service with an optional count, a dataId, or {}".into())),
        }
    }

    /// Says for each service with subscribers, and for each listener or watcher, whether it has the latest state.
    fn receipts(&self, app: &App) -> Result<Vec<bool>> {
        let mut receipts = Vec::new();
        for (service, _) in app.push.counts() {
            let usable = || instances_of(app, &service).iter().filter(|one| one.is_usable()).count();
            let has_list = self.count.is_none_or(|count| count == usable()) && app.push.has_delivered(&service);
            receipts.push((Subject::subscriber(&service), has_list));
        }
        let readers = recovery::ties(app).into_iter().filter(|tie| tie.subject.instance_key().is_none());
        receipts.extend(readers.map(|tie| (tie.subject, !tie.is_outdated)));
        let readings = app.push.listeners().unconfirmed_readings(LIMIT).into_iter();
        let in_callback = readings.filter(|(_, agent)| Agent::parse(agent, "").client == ClientType::Java);
        receipts.extend(in_callback.map(|(key, _)| (Subject::listener(&key), false)));
        if let Some(wanted) = self.subject()? {
            receipts.retain(|(subject, _)| *subject == wanted);
        }
        Ok(receipts.iter().map(|(subject, has_it)| *has_it && !recovery::is_answer_late(app, subject)).collect())
    }
}
