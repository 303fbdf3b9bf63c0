//! Answers requests for subscriptions, and builds the lists that subscribers get on their streams.

use std::sync::Arc;

use super::Grpc;
use super::client::Client;
use super::payload::Payload;
use super::requests::{Call, Refusal};
use crate::api::{naming, subscriptions};
use crate::push::streams::Topic;
use crate::registry::ListForm;
use crate::wire::grpc::{notification, with_service_info};

impl Grpc {
    /// Subscribes a client to a service, or ends its subscription. Both are answered with the instances of the service.
    pub(super) fn subscribe(&self, call: &Call<'_>) -> Result<Payload, Refusal> {
        let Call { request, client, .. } = call;
        let topic = call.topic();
        if request.subscribe {
            subscriptions::subscribe(&self.app, &call.admitted, &client.outbox, &topic)?;
        } else {
            subscriptions::unsubscribe(&self.app, &call.admitted, &client.outbox, &topic)?;
        }
        let info = self.service_info(&call.admitted, &topic, false);
        Ok(Payload::new(call.answer_kind, with_service_info(&request.request_id, &info)))
    }

    /// Closes the connections that have subscribed before logins were required, and have shown none since. They would
    /// never get a list again. Their clients connect again and repeat their subscriptions with their tokens.
    pub(super) fn close_anonymous_subscribers(&self) {
        if !self.app.auth.is_enabled() {
            return;
        }
        for client in self.all_clients() {
            if client.outbox.has_subscriptions() && client.caller().is_none() {
                tracing::info!(peer = %client.conn.peer(), "a subscriber has shown no login; its connection is closed");
                client.conn.close();
            }
        }
    }

    /// Builds the message that tells a client which instances a service has now. Also notes that the client has to
    /// acknowledge it. Returns `None` if the list is not to be sent.
    pub(super) fn notification(&self, client: &Client, topic: &Arc<Topic>) -> Option<Payload> {
        if !subscriptions::admit_list(&self.app, client.caller().as_ref(), &client.outbox, topic) {
            return None;
        }
        let number = client.next_request();
        self.app.push.streams().sent(&client.outbox, topic, number, self.app.clock.now_ms());
        let info = naming::service_info(&self.app, &topic.service, ListForm::Grpc, false, &topic.clusters);
        Some(Payload::new("NotifySubscriberRequest", notification(&number.to_string(), &info)))
    }
}
