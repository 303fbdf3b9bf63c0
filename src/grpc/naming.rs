//! Answers requests about instances and services (`spec/grpc.md` 5).
//!
//! An ephemeral instance belongs to the connection over which it was registered. A new registration for the same
//! service replaces all instances that this connection had registered for it before.

use std::collections::BTreeMap;
use std::time::Duration;

use tokio::net::TcpStream;
use tokio::time::{Instant, timeout_at};

use super::Grpc;
use super::client::Client;
use super::holders::Holders;
use super::payload::Payload;
use super::requests::{Call, Refusal};
use crate::api::naming;
use crate::api::{self, Admitted};
use crate::error::{Error, Result};
use crate::model::command::Command;
use crate::model::lifetime::{ConnectedClient, Lifetime};
use crate::model::{Instance, InstanceKey};
use crate::push::streams::Topic;
use crate::registry::{ListForm, check_cluster_name};
use crate::wire::filter::Filter;
use crate::wire::grpc::{InstanceRecord, success, with_service_info};

/// When a client registers new instances, this node tries to connect to them. It waits at most this long for all of
/// them together.
const CONNECT_WAIT: Duration = Duration::from_millis(100);
/// The largest number of instances in a batch. All of them wait in the queue of the module `commit` at the same time,
/// and there must be room for the requests of other clients.
const MAX_BATCH: usize = 5_000;
/// The largest number of services on one page of a list.
const MAX_PAGE: i32 = 100_000;

impl Grpc {
    /// Registers or removes an ephemeral instance.
    pub(super) async fn register(&self, mut call: Call<'_>) -> Result<Payload, Refusal> {
        let record = call.request.instance.take().ok_or_else(no_instance)?;
        match &*call.request.action {
            "registerInstance" => self.replace(&call, vec![record]).await?,
            "deregisterInstance" => {
                let named = key_of(&call, &record, true)?;
                naming::check_key(&named)?;
                self.carry_out(&call.admitted, |holders| holders.deregister(call.client.number, named)).await?;
            }
            action => return Err(unsupported(action).into()),
        }
        Ok(instance_answer(&call))
    }

    /// Registers several instances of a service at once. They replace all instances that the connection had registered
    /// for it.
    pub(super) async fn register_batch(&self, mut call: Call<'_>) -> Result<Payload, Refusal> {
        if call.request.action != "batchRegisterInstance" {
            return Err(unsupported(&call.request.action).into());
        }
        let records = call.request.instances.take().unwrap_or_default();
        if records.len() > MAX_BATCH {
            return Err(Error::Input(format!("a batch may have {MAX_BATCH} instances")).into());
        }
        let _turn = call.client.batch_turn.lock().await;
        self.replace(&call, records).await?;
        Ok(instance_answer(&call))
    }

    /// Registers or removes a persistent instance, which doesn't belong to the connection.
    pub(super) async fn register_persistent(&self, mut call: Call<'_>) -> Result<Payload, Refusal> {
        let mut record = call.request.instance.take().ok_or_else(no_instance)?;
        let key = key_of(&call, &record, false)?;
        let command = match &*call.request.action {
            "registerInstance" => naming::register(&call.admitted, key, instance_of(&call, &mut record))?,
            "deregisterInstance" => naming::deregister(&call.admitted, key)?,
            action => return Err(unsupported(action).into()),
        };
        api::change(&self.app, &call.admitted, command, None).await?;
        Ok(instance_answer(&call))
    }

    /// Registers the instances `records`, and removes all others that the same connection had registered for this
    /// service.
    async fn replace(&self, call: &Call<'_>, records: Vec<InstanceRecord>) -> Result<(), Refusal> {
        let (mut instances, deadline) = (Vec::with_capacity(records.len()), Instant::now() + CONNECT_WAIT);
        for mut record in records {
            let key = key_of(call, &record, true)?;
            // Refuse an invalid request now, before it replaces the earlier registration in `holders`.
            check_cluster_name(&key.cluster)?;
            let mut instance = naming::registration(&call.admitted, &key, instance_of(call, &mut record))?;
            let is_reachable = self.is_reachable(call.client, &key, deadline).await;
            let (node, return_ms) = (self.app.commit.time().node(), call.introduction.return_ms);
            let client = ConnectedClient { node, return_ms, is_reachable, registered: None };
            instance.lifetime = Lifetime::Connection(Box::new(client));
            instances.push((key, instance));
        }
        let service = call.request.service();
        let (connection, mut number) = (call.client.number, 0);
        let register = |holders: &mut Holders| {
            let (registration, commands) = holders.register(connection, &service, instances)?;
            number = registration;
            Some(commands)
        };
        self.carry_out(&call.admitted, register).await?;
        self.carry_out(&call.admitted, |holders| Some(holders.remove_earlier(connection, &service, number))).await
    }

    /// Changes `holders`, and carries out the commands that `change` returns. They are added to the queue while
    /// `holders` is locked. So they take effect in the order in which `holders` has changed.
    async fn carry_out(
        &self,
        admitted: &Admitted,
        change: impl FnOnce(&mut Holders) -> Option<Vec<Command>>,
    ) -> Result<(), Refusal> {
        let (gone, outcomes) = {
            let mut holders = self.holders.lock();
            let commands = change(&mut holders).ok_or_else(Refusal::unregistered)?;
            let gone: Vec<InstanceKey> = commands.iter().filter_map(removed_by).cloned().collect();
            let enqueue = |command| api::enqueue(&self.app, admitted, command);
            (gone, commands.into_iter().map(enqueue).collect::<Result<Vec<_>>>())
        };
        let result = async {
            for outcome in outcomes? {
                outcome.await?;
            }
            Ok(())
        };
        result.await.inspect_err(|_: &Error| {
            // `holders` has already forgotten the instances that had to be removed. Make them orphans, so that the
            // client can still deregister them if it repeats its request. Otherwise they expire.
            let (mut holders, now_ms) = (self.holders.lock(), self.app.clock.now_ms());
            gone.into_iter().for_each(|key| holders.add_orphan(key, now_ms));
        })?;
        Ok(())
    }

    /// Finds out whether an instance accepts connections. If it does now and refuses them later, its process has ended.
    /// This is only checked when the instance is new. Without an answer before the `deadline`, it counts as one that
    /// accepts none.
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
        let Some(address) = super::liveness::address(key) else { return false };
        let is_own = address.ip() == client.conn.peer().ip().to_canonical();
        is_own && matches!(timeout_at(deadline, TcpStream::connect(address)).await, Ok(Ok(_)))
    }

    /// Answers with the instances of a service.
    pub(super) fn query(&self, call: &Call<'_>) -> Payload {
        let Call { request, .. } = call;
        let info = self.service_info(&call.admitted, &call.topic(), request.healthy_only);
        Payload::new(call.answer_kind, with_service_info(&request.request_id, &info))
    }

    /// Answers with one page of the names of all services in a group.
    pub(super) fn list_services(&self, call: &Call<'_>) -> Result<Payload, Refusal> {
        let Call { request, admitted, .. } = call;
        let group = (request.namespace(), request.group());
        // Dubbo asks for page 0 and means the first one.
        let page = (request.page_no.max(1).into(), request.page_size.clamp(0, MAX_PAGE).into());
        let (names, count) = naming::service_names(&self.app, admitted, group, &Filter::All, page)?;
        let fields = BTreeMap::from([
            ("count", serde_json::Value::from(count)),
            ("serviceNames", serde_json::Value::from(names)),
        ]);
        Ok(Payload::new(call.answer_kind, success(&request.request_id, fields)))
    }

    /// Returns the instances of a service as JSON. A service that doesn't exist has none.
    pub(super) fn service_info(&self, admitted: &Admitted, topic: &Topic, healthy_only: bool) -> bytes::Bytes {
        naming::instances(&self.app, admitted, &topic.service, ListForm::Grpc, healthy_only, &topic.clusters)
    }
}

impl Call<'_> {
    /// Returns the service and the clusters that the request is about.
    pub(super) fn topic(&self) -> Topic {
        Topic { service: self.request.service(), clusters: self.request.wanted_clusters().into() }
    }
}

/// Returns the instance that a command removes, if it removes one.
fn removed_by(command: &Command) -> Option<&InstanceKey> {
    match command {
        Command::Deregister(key) => Some(key),
        _ => None,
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

fn key_of(call: &Call<'_>, record: &InstanceRecord, ephemeral: bool) -> Result<InstanceKey> {
    let service = call.request.service();
    if call.request.plain_service_name().is_empty() {
        return Err(Error::Input("Param 'serviceName' is required.".into()));
    }
    let (cluster, ip) = (record.cluster().into(), record.ip.as_str().into());
    Ok(InstanceKey { service, cluster, ip, port: record.port, ephemeral })
}

fn instance_of(call: &Call<'_>, record: &mut InstanceRecord) -> Instance {
    Instance {
        weight: record.weight,
        healthy: record.healthy,
        enabled: record.enabled,
        metadata: Some(record.take_metadata()),
        app: call.introduction.app.clone(),
        ..Instance::default()
    }
}
