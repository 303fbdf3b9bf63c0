//! Answers requests about instances and services (`spec/grpc.md` 5).

use std::sync::Arc;

use super::Grpc;
use super::client::Client;
use super::decode::SHORT_BYTES;
use super::frames::Message;
use super::payload::Payload;
use super::requests::{Call, Refusal};
use crate::api::accounts::directory::claim::Claim;
use crate::api::admit::Denial;
use crate::api::instances::connected::{Done, Link};
use crate::api::instances::lists::{self, ListForm};
use crate::api::instances::{self, Dialect, Request, Search, beats, rejected};
use crate::api::services;
use crate::auth::token::TokenError;
use crate::error::{Error, Result};
use crate::model::command::Patch;
use crate::model::{InstanceKey, ServiceKey};
use crate::push::streams::Topic;
use crate::wire::filter::Filter;
use crate::wire::grpc::head::Head;
use crate::wire::grpc::{self as messages, InstanceRecord, success, with_service_info};
use crate::wire::json::Fields;

/// The largest number of services on one page of a list.
const MAX_PAGE: i32 = 100_000;
/// A rejected registration is only decoded up to this size, because anybody can send one.
const MAX_REJECTED_BYTES: usize = 256 << 10;

impl Grpc {
    /// Registers or removes an ephemeral instance.
    pub(super) async fn register(self: &Arc<Self>, mut call: Call<'_>) -> Result<Payload, Refusal> {
        let record = call.request.instance.take().ok_or_else(no_instance)?;
        match &*call.request.action {
            "registerInstance" => self.replace(&mut call, vec![record]).await?,
            "deregisterInstance" => {
                let key = key_of(service_of(&call)?, &record, true);
                in_time(self.instances.deregister(&call.admitted, call.link(), key).await?)?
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
        let record = call.request.instance.take().ok_or_else(no_instance)?;
        let request = request_of(&call, service_of(&call)?, record, false);
        match &*call.request.action {
            "registerInstance" => instances::register(&self.app, &call.admitted, request).await?,
            "deregisterInstance" => instances::deregister(&self.app, &call.admitted, request).await?,
            action => return Err(unsupported(action).into()),
        }
        Ok(instance_answer(&call))
    }

    /// Registers the instances `records`, and removes all others that the same connection had registered for this
    /// service.
    async fn replace(self: &Arc<Self>, call: &mut Call<'_>, records: Vec<InstanceRecord>) -> Result<(), Refusal> {
        let (service, memory) = (service_of(call)?, call.memory.take());
        let (call, of_each) = (&*call, service.clone());
        let requests = records.into_iter().map(move |record| request_of(call, of_each.clone(), record, true));
        in_time(self.instances.register(&call.admitted, call.link(), (service, requests), memory).await?)
    }

    /// Notes a request that was not admitted. A registration with an expired token may be an unchecked heartbeat, because
    /// a client that has connected again repeats its registrations every few seconds until they succeed.
    pub(super) async fn note_denial(&self, client: &Client, payload: &Payload, head: &Head, denial: &Denial) {
        if let Some(token) = denial.rejection().and(payload.header("accessToken")) {
            crate::api::empty::note_refused(&self.app, token);
        }
        let is_registration = matches!(&*head.request.action, "registerInstance" | "batchRegisterInstance");
        let (Some(reason), Ok(bytes), true) = (denial.rejection(), head.decoded_bytes(""), is_registration) else {
            return;
        };
        let pausable = if *denial == Denial::Token(TokenError::Expired) {
            Claim::ExpiredToken(payload.header("accessToken").unwrap_or_default()).on(&self.app, head.request.service())
        } else {
            None
        };
        if pausable.is_none() && bytes > MAX_REJECTED_BYTES {
            return;
        }
        let Ok((request, _memory)) = self.decode_request(client, payload, bytes, messages::Request::read).await else {
            return;
        };
        for record in request.instance.iter().chain(request.instances.iter().flatten()) {
            let key = key_of(request.service(), record, true);
            if let Some(service) = &pausable
                && let Some(pause) =
                    beats::pause(&self.app, service, (&key.cluster, &key.ip, key.port), Search::InCluster)
            {
                pause.keep();
            }
            rejected::note(&self.app, &client.conn, key, Search::InCluster, reason);
        }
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
        let (names, count) = services::names(&self.app, admitted, group, &Filter::All, page)?;
        let fields = Fields([
            ("count", serde_json::Value::from(count)),
            ("message", serde_json::Value::from("success")),
            ("serviceNames", serde_json::Value::from(names)),
        ]);
        let answer = Message::from(Payload::new(call.answer_kind, success(&request.request_id, fields)));
        Ok(answer.checked(request.namespace(), request.group())?)
    }

    /// Returns an answer with the instances of a service. A service that doesn't exist has none.
    pub(super) fn list_answer(&self, call: &Call<'_>, topic: &Topic, healthy_only: bool) -> Result<Message> {
        let Topic { service, clusters } = topic;
        let list = lists::since_2x(
            &self.app,
            (&call.admitted, || call.client.asker()),
            service,
            ListForm::Grpc,
            healthy_only,
            clusters,
        )?;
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

    fn link(&self) -> Link {
        let Client { number, ref conn, .. } = **self.client;
        Link {
            number,
            ip: conn.peer().ip(),
            is_remote: conn.origin().is_remote(),
            return_ms: self.introduction.return_ms,
        }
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
    let action = Fields([("type", &*call.request.action)]);
    Payload::new(call.answer_kind, success(&call.request.request_id, action))
}

fn service_of(call: &Call<'_>) -> Result<ServiceKey> {
    if call.request.plain_service_name().is_empty() {
        return Err(Error::Input("Param 'serviceName' is required.".into()));
    }
    Ok(call.request.service())
}

fn in_time(done: Done) -> Result<(), Refusal> {
    if done == Done::Yes { Ok(()) } else { Err(Refusal::unregistered()) }
}

fn key_of(service: ServiceKey, record: &InstanceRecord, ephemeral: bool) -> InstanceKey {
    InstanceKey {
        service,
        cluster: record.cluster().into(),
        ip: record.ip.as_str().into(),
        port: record.port,
        ephemeral,
    }
}

fn request_of(call: &Call<'_>, service: ServiceKey, mut record: InstanceRecord, ephemeral: bool) -> Request {
    let named = Patch {
        weight: Some(record.weight),
        healthy: Some(record.healthy),
        enabled: Some(record.enabled),
        metadata: Some(Some(record.take_metadata())),
        app: call.introduction.app.clone(),
    };
    let id = if record.instance_id.is_empty() { None } else { Some(record.instance_id.as_str().into()) };
    Request { id, ..Request::new(key_of(service, &record, ephemeral), Dialect::Connection).naming(named).of_library() }
}
