//! Answers requests about instances and services (`spec/grpc.md` 5).
//!
//! An ephemeral instance belongs to the connection over which it was registered. A new registration for the same
//! service replaces all instances that this connection had registered for it before. It is one command, so it takes
//! effect wholly or not at all.

use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Duration;

use tokio::net::TcpStream;
use tokio::time::{Instant, timeout_at};

use super::Grpc;
use super::client::Client;
use super::decode::SHORT_BYTES;
use super::frames::Message;
use super::keeper::{self, Pending};
use super::payload::Payload;
use super::requests::{Call, Refusal};
use crate::api::naming;
use crate::api::{self, Admitted, App};
use crate::error::{Error, Result};
use crate::model::lifetime::{ConnectedClient, Lifetime};
use crate::model::{Instance, InstanceKey, ServiceKey, format};
use crate::push::streams::Topic;
use crate::registry::{ListForm, check_cluster_name};
use crate::wire::filter::Filter;
use crate::wire::grpc::{InstanceRecord, success, with_service_info};

/// When a client registers new instances, this node tries to connect to them. It waits at most this long for all of
/// them together.
const CONNECT_WAIT: Duration = Duration::from_millis(100);
/// The largest number of services on one page of a list.
const MAX_PAGE: i32 = 100_000;

impl Grpc {
    /// Registers or removes an ephemeral instance.
    pub(super) async fn register(self: &Arc<Self>, mut call: Call<'_>) -> Result<Payload, Refusal> {
        let record = call.request.instance.take().ok_or_else(no_instance)?;
        match &*call.request.action {
            "registerInstance" => self.replace(&mut call, vec![record]).await?,
            "deregisterInstance" => {
                self.deregister(&call, key_of(&self.app, service_of(&call)?, &record, true)).await?
            }
            action => return Err(unsupported(action).into()),
        }
        Ok(instance_answer(&call))
    }

    /// Registers several instances of a service at once. They replace all instances that the connection had registered
    /// for it.
    pub(super) async fn register_batch(self: &Arc<Self>, mut call: Call<'_>) -> Result<Payload, Refusal> {
        if call.request.action != "batchRegisterInstance" {
            return Err(unsupported(&call.request.action).into());
        }
        let records = call.request.instances.take().unwrap_or_default();
        self.replace(&mut call, records).await?;
        Ok(instance_answer(&call))
    }

    /// Registers or removes a persistent instance, which doesn't belong to the connection.
    pub(super) async fn register_persistent(&self, mut call: Call<'_>) -> Result<Payload, Refusal> {
        let mut record = call.request.instance.take().ok_or_else(no_instance)?;
        let key = key_of(&self.app, service_of(&call)?, &record, false);
        let mut instance = instance_of(&call, &mut record);
        if self.app.members.require_level(format::LAYERS).is_ok() {
            instance.lifetime = Lifetime::Detached;
        } else if !self.app.registry.has_layers() {
            // Members of level 2 would drop the id, and all must store the same.
            instance.id = None;
        }
        let command = match &*call.request.action {
            "registerInstance" => naming::register(&call.admitted, key, instance)?,
            "deregisterInstance" => naming::deregister(&call.admitted, key)?,
            action => return Err(unsupported(action).into()),
        };
        api::change(&self.app, &call.admitted, command, None).await?;
        Ok(instance_answer(&call))
    }

    /// Registers the instances `records`, and removes all others that the same connection had registered for this
    /// service.
    async fn replace(self: &Arc<Self>, call: &mut Call<'_>, records: Vec<InstanceRecord>) -> Result<(), Refusal> {
        let service = service_of(call)?;
        let (mut instances, deadline) = (Vec::with_capacity(records.len()), Instant::now() + CONNECT_WAIT);
        for mut record in records {
            let key = key_of(&self.app, service.clone(), &record, true);
            check_cluster_name(&key.cluster)?;
            let mut instance = naming::registration(&call.admitted, &key, instance_of(call, &mut record))?;
            let is_reachable = self.is_reachable(call.client, &key, deadline).await;
            let (node, return_ms) =
                (self.app.commit.time().node(), self.waits.return_ms.unwrap_or(call.introduction.return_ms));
            let client = ConnectedClient { node, return_ms, is_reachable, registered: None };
            instance.lifetime = Lifetime::Connection(Box::new(client));
            instances.push((key, instance));
        }
        let instances = keeper::by_address(instances)?;
        let enqueue = |command| api::enqueue(&self.app, &call.admitted, command, self.app.commit.time().stamp());
        let begun = self.keeper.lock().register(call.client.number, service, instances, enqueue)?;
        let (pending, outcome) = begun.ok_or_else(Refusal::unregistered)?;
        let (grpc, admitted, memory) = (Arc::clone(self), call.admitted.clone(), call.memory.take());
        // The command stays in the queue if the client cancels its request. So a task of its own sees it through.
        let settled = tokio::spawn(async move {
            let outcome = outcome.await;
            grpc.settle(&admitted, &pending, outcome.is_ok());
            drop(memory);
            outcome
        });
        settled.await.map_err(|_| Refusal::unregistered())??;
        Ok(())
    }

    /// Tells the keeper the outcome of a registration.
    fn settle(&self, admitted: &Admitted, pending: &Pending, has_succeeded: bool) {
        let mut keeper = self.keeper.lock();
        if let Some(removal) = keeper.settle(pending, has_succeeded, self.app.clock.now_ms()) {
            // If the instances can't be removed now, they expire.
            drop(api::enqueue(&self.app, admitted, removal, self.app.commit.time().stamp()));
        }
    }

    /// Removes `named` and all instances that the connection has registered for its service, unless another connection
    /// to any member holds them.
    async fn deregister(self: &Arc<Self>, call: &Call<'_>, named: InstanceKey) -> Result<(), Refusal> {
        naming::check_key(&named)?;
        let keys = self.keeper.lock().deregister(call.client.number, named, self.app.clock.now_ms());
        let mut keys = keys.ok_or_else(Refusal::unregistered)?;
        // The stamp is taken first, so that a registration during the question wins.
        let (grpc, admitted, stamp) = (Arc::clone(self), call.admitted.clone(), self.app.commit.time().stamp());
        // A process that is ending may not wait for the answer.
        let removed = tokio::spawn(async move {
            let held = grpc.held_elsewhere(&keys, true).await;
            keys.retain(|key| !held.contains(key));
            let queued = grpc.keeper.lock().removal(keys).map(|all| api::enqueue(&grpc.app, &admitted, all, stamp));
            match queued {
                Some(outcome) => outcome?.await.map(drop),
                None => Ok(()),
            }
        });
        Ok(removed.await.map_err(|_| Refusal::unregistered())??)
    }

    /// Finds out whether an instance accepts connections. If it does now and refuses them later, its process has ended.
    /// This is only checked when the instance is new. Without an answer before the `deadline`, the keeper goes on
    /// trying.
    ///
    /// This node only connects to the IP address that the client's own connection comes from. Otherwise anybody could
    /// use this node to find open ports on other machines.
    async fn is_reachable(&self, client: &Client, key: &InstanceKey, deadline: Instant) -> bool {
        let known = self
            .app
            .registry
            .find(key)
            .and_then(|slot| slot.with(|known| known.connected_client().map(|client| client.is_reachable)));
        if let Some(known) = known {
            return known;
        }
        let Some(address) = keeper::address(key) else { return false };
        let is_own = address.ip() == client.conn.peer().ip().to_canonical();
        is_own
            && Instant::now() < deadline
            && matches!(timeout_at(deadline, TcpStream::connect(address)).await, Ok(Ok(_)))
    }

    /// Answers with the instances of a service.
    pub(super) fn query(&self, call: &Call<'_>) -> Result<Message, Refusal> {
        Ok(self.list_answer(call, &call.topic(), call.request.healthy_only)?)
    }

    /// Answers with one page of the names of all services in a group.
    pub(super) fn list_services(&self, call: &Call<'_>) -> Result<Message, Refusal> {
        let Call { request, admitted, .. } = call;
        let group = (request.namespace(), request.group());
        // Dubbo asks for page 0 and means the first one.
        let page = (request.page_no.max(1).into(), request.page_size.clamp(0, MAX_PAGE).into());
        let (names, count) = naming::service_names(&self.app, admitted, group, &Filter::All, page)?;
        let fields = BTreeMap::from([
            ("count", serde_json::Value::from(count)),
            ("serviceNames", serde_json::Value::from(names)),
        ]);
        let answer = Message::from(Payload::new(call.answer_kind, success(&request.request_id, fields)));
        Ok(answer.checked(request.namespace(), request.group())?)
    }

    /// Returns an answer with the instances of a service. A service that doesn't exist has none.
    pub(super) fn list_answer(&self, call: &Call<'_>, topic: &Topic, healthy_only: bool) -> Result<Message> {
        let Topic { service, clusters } = topic;
        let list = naming::instances(&self.app, &call.admitted, service, ListForm::Grpc, healthy_only, clusters)?;
        let json = with_service_info(&call.request.request_id, &[]);
        Message::with_list(call.answer_kind, json, list).checked(&service.namespace, &service.name)
    }
}

impl Call<'_> {
    /// Lets `build` make an answer with a list. After a long list, the other connections get their turn before this one
    /// gets its next list.
    pub(super) async fn in_turn(
        &self,
        build: impl FnOnce(&Self) -> Result<Message, Refusal>,
    ) -> Result<Message, Refusal> {
        let turn = Arc::clone(&self.client.list_turn).lock_owned().await;
        if self.client.conn.is_ending() {
            return Err(Refusal::unregistered());
        }
        let answer = build(self);
        if !answer.as_ref().is_ok_and(|answer| answer.len() <= SHORT_BYTES) {
            // The answer itself must not wait, because its memory is only counted once it is being sent.
            tokio::spawn(async move {
                tokio::task::yield_now().await;
                drop(turn);
            });
        }
        answer
    }

    /// Returns the service and the clusters that the request is about.
    pub(super) fn topic(&self) -> Topic {
        Topic { service: self.request.service(), clusters: self.request.wanted_clusters().into() }
    }
}

fn no_instance() -> Error {
    Error::Input("Param 'instance' is required.".into())
}

fn unsupported(action: &str) -> Error {
    Error::Input(format!("Unsupported request type {action}"))
}

/// Returns the answer to a request that has registered or removed instances. It repeats the `type` of the request.
fn instance_answer(call: &Call<'_>) -> Payload {
    let action = BTreeMap::from([("type", &*call.request.action)]);
    Payload::new(call.answer_kind, success(&call.request.request_id, action))
}

fn service_of(call: &Call<'_>) -> Result<ServiceKey> {
    if call.request.plain_service_name().is_empty() {
        return Err(Error::Input("Param 'serviceName' is required.".into()));
    }
    Ok(call.request.service())
}

fn key_of(app: &App, service: ServiceKey, record: &InstanceRecord, ephemeral: bool) -> InstanceKey {
    let (cluster, ip) = (record.cluster().into(), record.ip.as_str().into());
    app.registry.key_for_client(InstanceKey { service, cluster, ip, port: record.port, ephemeral })
}

fn instance_of(call: &Call<'_>, record: &mut InstanceRecord) -> Instance {
    Instance {
        weight: record.weight,
        healthy: record.healthy,
        enabled: record.enabled,
        metadata: Some(record.take_metadata()),
        id: Some(record.instance_id.as_str().into()).filter(|_| !record.instance_id.is_empty()),
        app: call.introduction.app.clone(),
        ..Instance::default()
    }
}
