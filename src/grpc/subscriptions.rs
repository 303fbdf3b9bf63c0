//! Answers requests for subscriptions, and builds the lists that subscribers get on their streams.

use std::sync::Arc;

use super::Grpc;
use super::client::Client;
use super::frames::Message;
use super::payload::Payload;
use super::requests::{Call, Refusal};
use crate::api::instances::lists::{self, ListForm};
use crate::api::subscriptions;
use crate::push::streams::Topic;
use crate::wire::grpc::{done, notification};

impl Grpc {
    /// Subscribes a client to a service, or ends its subscription. Both are answered with the instances of the service.
    pub(super) fn subscribe(&self, call: &Call<'_>) -> Result<Message, Refusal> {
        let Call { request, client, .. } = call;
        let topic = call.topic();
        if request.subscribe {
            subscriptions::subscribe(&self.app, &call.admitted, &client.outbox, &topic)?;
        } else {
            subscriptions::unsubscribe(&self.app, &call.admitted, &client.outbox, &topic)?;
        }
        match self.list_answer(call, &topic, false) {
            Ok(answer) => Ok(answer),
            // The subscription has ended, and the client doesn't need the list that is too large.
            Err(_) if !request.subscribe => Ok(Payload::new(call.answer_kind, done(&request.request_id)).into()),
            Err(error) => {
                subscriptions::unsubscribe(&self.app, &call.admitted, &client.outbox, &topic)?;
                Err(error.into())
            }
        }
    }

    /// Closes the connections that have subscribed or watched before logins were required, and have shown none since.
    /// They would never hear of a change again. Their clients connect again and repeat their requests with their tokens.
    pub(super) fn close_anonymous_subscribers(&self) {
        if !self.app.auth.is_enabled() {
            return;
        }
        for client in self.all_clients() {
            if (client.outbox.has_subscriptions() || client.watches().is_some()) && client.caller().is_none() {
                tracing::info!(peer = %client.conn.peer(), "a subscriber has shown no login; its connection is closed");
                client.conn.close();
            }
        }
    }

    /// Builds the message that tells a client which instances a service has now. Also notes that the client has to
    /// acknowledge it. Returns `None` if the list is not to be sent.
    pub(super) fn notification(&self, client: &Client, topic: &Arc<Topic>) -> Option<Message> {
        if !subscriptions::admit_list(&self.app, client.caller().as_ref(), &client.outbox, topic) {
            return None;
        }
        let number = client.next_request();
        let list = lists::dated_list(&self.app, &topic.service, ListForm::Grpc, false, &topic.clusters).ok()?;
        let message = Message::with_list("NotifySubscriberRequest", notification(&number.to_string(), &[]), list);
        let message = message.checked(&topic.service.namespace, &topic.service.name).ok()?;
        self.app.push.streams().sent(&client.outbox, topic, number, self.app.clock.now_ms());
        Some(message)
    }
}
