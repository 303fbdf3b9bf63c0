//! Answers requests for subscriptions, and pushes lists to the subscribers on their streams.

use std::sync::Arc;
use std::time::Duration;

use tokio::task::yield_now;
use tokio::time::timeout;

use super::Grpc;
use super::client::Client;
use super::frames::Message;
use super::payload::Payload;
use super::requests::{Call, FAILED, Refusal};
use crate::api::admit::callers;
use crate::api::instances::lists::{self, DatedList, ListForm};
use crate::api::subscriptions;
use crate::auth::Area;
use crate::push::streams::Topic;
use crate::wire::agent::Agent;
use crate::wire::grpc::{done, notification, typed_failure};

/// How often this node looks for lists that it has to send to subscribers. Only lists that can't be sent at once have
/// to wait for this.
const NOTIFY_TICK: Duration = Duration::from_millis(50);
/// Replaces [`NOTIFY_TICK`] while no list waits. It is shorter than any wait of a list, so it delays none.
const IDLE_NOTIFY_TICK: Duration = Duration::from_millis(400);
/// While memory is short, subscribers wait for each other to share a list of at least this many bytes.
const SHARED_BYTES: usize = 128 << 10;

impl Grpc {
    /// Sends new lists to subscribers when they are due. This function never returns.
    pub(crate) async fn notify(self: Arc<Self>) {
        let streams = self.app.push.streams();
        loop {
            // When a service has changed, don't wait for the whole tick, because the first change is sent at once.
            let pause = if streams.is_idle() { IDLE_NOTIFY_TICK } else { NOTIFY_TICK };
            let _ = timeout(pause, streams.service_changed()).await;
            // An operator can switch all notifications off. They come later then.
            if self.app.switches().push_enabled {
                streams.tick(self.app.clock.now_ms());
                for round in streams.begin_rounds(self.app.clock.now_ms()) {
                    let list = self.latest_list(&round.topic);
                    round.hand_out(list.as_ref());
                    yield_now().await;
                }
            }
        }
    }

    /// Subscribes a client to a service, or ends its subscription. Both are answered with the instances of the service.
    pub(super) fn subscribe(&self, call: &Call<'_>) -> Result<Message, Refusal> {
        let Call { request, client, .. } = call;
        let topic = call.topic();
        if request.subscribe {
            let agent = || client.outbox.client().map(|info| Agent::parse(&info.agent, ""));
            // After the general type, the client would repeat the request at once, while its caller waits.
            if let Err(error) = subscriptions::check_is_known(&self.app, &topic.service, agent) {
                let failure = typed_failure(call.answer_kind, &request.request_id, FAILED, error.message());
                return Ok(Payload::new(call.answer_kind, failure).into());
            }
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
        if !self.app.auth.has_logins() {
            return;
        }
        for client in self.all_clients() {
            if (client.outbox.has_subscriptions() || client.watches().is_some())
                && client.caller().is_none()
                && callers::needs_login(&self.app, client.conn.origin().caller(), Area::Clients)
            {
                tracing::info!(peer = %client.conn.peer(), "a subscriber has shown no login; its connection is closed");
                client.conn.close();
            }
        }
    }

    fn latest_list(&self, topic: &Topic) -> Option<DatedList> {
        lists::dated_list(&self.app, &topic.service, ListForm::Grpc, false, &topic.clusters).ok()
    }

    /// Returns the list for a client, unless it is large and memory is short. The client then waits for a round.
    fn list_for(&self, client: &Client, topic: &Arc<Topic>) -> Option<DatedList> {
        let (streams, is_short) = (self.app.push.streams(), client.conn.budget().is_short());
        if !is_short || !streams.is_held(topic) {
            let list = self.latest_list(topic)?;
            if !is_short || list.printed().len() < SHARED_BYTES {
                return Some(list);
            }
        }
        streams.hold(&client.outbox, topic);
        None
    }

    /// Builds the message that tells a client which instances a service has now, or had when a round has `printed` them.
    /// Also notes that the client has to acknowledge it. Returns `None` if the list is not to be sent.
    pub(super) fn notification(
        &self,
        client: &Client,
        topic: &Arc<Topic>,
        printed: Option<DatedList>,
    ) -> Option<Message> {
        if !subscriptions::admit_list(
            &self.app,
            client.caller().as_ref(),
            client.conn.origin().caller(),
            &client.outbox,
            topic,
        ) {
            return None;
        }
        let list = printed.or_else(|| self.list_for(client, topic))?;
        let number = client.next_request();
        let message = Message::with_list("NotifySubscriberRequest", notification(&number.to_string(), &[]), list);
        let message = message.checked(&topic.service.namespace, &topic.service.name).ok()?;
        self.app.push.streams().sent(&client.outbox, topic, number, self.app.clock.now_ms());
        Some(message)
    }
}
