//! Answers requests for subscriptions, and builds the lists that subscribers get on their streams.

use std::sync::Arc;

use super::Grpc;
use super::client::Client;
use super::payload::Payload;
use super::requests::{Call, Refusal};
use crate::api::naming::{self, check_format};
use crate::error::Error;
use crate::push::streams::Topic;
use crate::registry::ListForm;
use crate::wire::grpc::{notification, with_service_info};

/// The maximum length of all names in a subscription together, in bytes.
const MAX_TOPIC_BYTES: usize = 2048;

impl Grpc {
    /// Subscribes a client to a service, or ends its subscription. Both are answered with the instances of the service.
    pub(super) fn subscribe(&self, call: &Call<'_>) -> Result<Payload, Refusal> {
        let Call { request, client, .. } = call;
        check_format(&request.service().name)?;
        let (topic, streams) = (call.topic(), self.app.push.streams());
        if !request.subscribe {
            streams.unsubscribe(&client.outbox, &topic);
        } else if topic.service.namespace.len() + topic.service.name.len() + topic.clusters.len() > MAX_TOPIC_BYTES {
            return Err(Error::Input(format!("the names may have {MAX_TOPIC_BYTES} bytes together")).into());
        } else if !streams.subscribe(&client.outbox, topic.clone(), self.app.clock.now_ms()) {
            return Err(Error::Limit("too many subscriptions".into()).into());
        }
        let info = self.service_info(&call.admitted, &topic, false);
        Ok(Payload::new(call.answer_kind, with_service_info(&request.request_id, &info)))
    }

    /// Builds the message that tells a client which instances a service has now. Also notes that the client has to
    /// acknowledge it. Returns `None` if the list is not to be sent.
    pub(super) fn notification(&self, client: &Client, topic: &Arc<Topic>) -> Option<Payload> {
        let number = client.next_request();
        self.app.push.streams().sent(&client.outbox, topic, number, self.app.clock.now_ms());
        let info = naming::service_info(&self.app, &topic.service, ListForm::Grpc, false, &topic.clusters);
        Some(Payload::new("NotifySubscriberRequest", notification(&number.to_string(), &info)))
    }
}
