//! Answers the requests about configurations, and tells listeners of changes (`spec/config-service-2x.md` 1).

use std::sync::Arc;
use std::task::{Context, Poll, Waker, ready};

use super::Grpc;
use super::client::Client;
use super::frames::Message;
use super::payload::Payload;
use super::requests::Refusal;
use crate::api::Admitted;
use crate::api::configurations::listen::{self, Cached};
use crate::api::configurations::publish::{self, Checks, Publication, Publisher};
use crate::api::configurations::texts::Form;
use crate::api::configurations::unknown::Own;
use crate::api::configurations::{read, variants};
use crate::api::current::Standing;
use crate::api::kit::recovery;
use crate::error::Result;
use crate::model::configuration::variant::{Reader, TAG_LABEL, name_for_tag};
use crate::model::configuration::{Key, Kind};
use crate::model::tie::Subject;
use crate::push::listeners::Listener;
use crate::wire::answer::Envelope;
use crate::wire::grpc::configuration::{self, Listened, Request};
use crate::wire::grpc::{done, typed_failure};

pub(super) const QUERY: &str = "ConfigQueryRequest";
pub(super) const LISTEN: &str = "ConfigBatchListenRequest";
pub(super) const PUBLISH: &str = "ConfigPublishRequest";
pub(super) const REMOVE: &str = "ConfigRemoveRequest";
/// The error code of Nacos for a configuration that doesn't exist.
const NOT_FOUND: u16 = 300;

/// Whether a connection listens to configurations. Most never do.
pub(super) enum Listening {
    /// The waker is that of the client's stream, which has to look again when the client begins to listen.
    Not(Option<Waker>),
    /// The caller is that of the latest request to listen.
    Yes(Arc<Listener>, Admitted),
}

/// An admitted request about configurations.
pub(super) struct Call<'a> {
    pub(super) client: &'a Client,
    pub(super) id: &'a str,
    pub(super) request: Request,
    pub(super) admitted: Admitted,
    /// The type that the answer must have.
    pub(super) answer_kind: &'static str,
    pub(super) payload: &'a Payload,
}

impl Call<'_> {
    fn key(&self) -> Result<Key> {
        Ok(Key::new(&self.request.tenant, &self.request.group, &self.request.data_id)?)
    }

    fn reader(&self) -> Reader {
        let Reader { address, labels: tag } = Reader::with_tag(self.client.address(), self.payload.header(TAG_LABEL));
        let labels = self.client.labels.get().into_iter().chain([&tag]).flat_map(|labels| labels.iter());
        Reader { address, labels: labels.collect() }
    }

    fn publisher(&self) -> Publisher {
        let (peer, address) = (self.client.conn.peer().ip(), self.client.address());
        let named_user = self.request.addition("src_user").map(str::to_owned);
        Publisher {
            admitted: self.admitted.clone(),
            peer,
            address,
            named_user,
            checks: Checks::All,
            goes_back: false,
            seen: None,
        }
    }

    fn answer(&self, json: Vec<u8>) -> Message {
        Payload::new(self.answer_kind, json).into()
    }
}

impl Client {
    pub(super) fn listener(&self) -> Option<Arc<Listener>> {
        match &*self.listening.lock() {
            Listening::Yes(listener, _) => Some(Arc::clone(listener)),
            Listening::Not(_) => None,
        }
    }
}

impl Grpc {
    /// Answers a request of one of the four types.
    pub(super) async fn answer_configuration(&self, kind: &str, call: Call<'_>) -> Result<Message, Refusal> {
        Ok(match kind {
            QUERY => self.query_text(call).await?,
            LISTEN => self.listen(call)?,
            PUBLISH => self.publish(call).await?,
            _ => self.remove_text(call).await?,
        })
    }

    async fn query_text(&self, call: Call<'_>) -> Result<Message> {
        let (key, client) = (call.key()?, call.client);
        let tag = call.request.tag();
        let listener = client.listener();
        let own = Own::Connection(listener.as_deref());
        let found = read(&self.app, (&call.admitted, call.client.asker()), own, &key, tag, || call.reader())?;
        // What a client reads for a tag says nothing about the text that it listens to.
        let note_read = |md5: &str| {
            recovery::note_answer(&self.app, || Subject::listener(&key));
            client.listener().filter(|_| tag.is_none()).inspect(|listener| listener.note_read(&key, md5));
        };
        let Some(found) = found else {
            note_read("");
            return Ok(call.answer(typed_failure(call.answer_kind, call.id, NOT_FOUND, "config data not exist")));
        };
        let md5 = found.described().content.text.md5.hex();
        if call.admitted.standing() != Standing::Current {
            let was_notified = call.payload.header("notify") == Some("true");
            listen::check_no_way_back(&call.admitted, listener.as_deref(), was_notified, (&key, &md5))?;
        }
        let form = Form::Json(Envelope::default());
        let text = found.load(&self.app, client.conn.peer().ip(), form).await?;
        let message =
            Message::with_text(call.answer_kind, configuration::before_text(call.id, found.described()), text)?;
        note_read(&md5);
        Ok(message)
    }

    fn listen(&self, mut call: Call<'_>) -> Result<Message> {
        let listened = call.request.config_listen_contexts.take().unwrap_or_default();
        listen::check_count(listened.len())?;
        let cached = |Listened { tenant, group, data_id, md5 }| Some((listen::watch(&tenant, &group, &data_id)?, md5));
        let cached: Vec<Cached> = listened.into_iter().filter_map(cached).collect();
        let mut changed = Vec::new();
        if call.request.listens() {
            changed = listen::listen(&self.app, &call.admitted, &self.listener_of(&call), &cached)?;
        } else if let Some(listener) = call.client.listener() {
            listener.remove(cached.iter().map(|(watch, _)| watch));
        }
        Ok(call.answer(configuration::changed(call.id, changed.iter().map(|watch| (watch.tenant(), &watch.key)))))
    }

    fn listener_of(&self, call: &Call<'_>) -> Arc<Listener> {
        let Call { client, admitted, .. } = call;
        let mut listening = client.listening.lock();
        let listener = match &mut *listening {
            Listening::Yes(listener, _) => Arc::clone(listener),
            Listening::Not(waker) => {
                waker.take().into_iter().for_each(Waker::wake);
                let names = client.outbox.client().map_or(["", ""], |info| [info.app(), &*info.agent]);
                Arc::new(listen::open(&self.app, (admitted, client.conn.peer().ip()), call.reader(), names, false))
            }
        };
        *listening = Listening::Yes(Arc::clone(&listener), admitted.clone());
        listener
    }

    async fn publish(&self, mut call: Call<'_>) -> Result<Message> {
        let (key, text, request) = (call.key()?, std::mem::take(&mut call.request.content), &call.request);
        let kind = Kind::named(request.addition("type").unwrap_or_default());
        let publication = Publication { key, text, kind, details: request.details()? }.by_application();
        let condition = publish::condition_of(Some(&request.cas_md5));
        publish::publish(&self.app, &call.publisher(), publication, condition).await?;
        Ok(call.answer(done(call.id)))
    }

    async fn remove_text(&self, call: Call<'_>) -> Result<Message> {
        let condition = publish::condition_of(Some(&call.request.cas_md5));
        match call.request.tag() {
            Some(tag) => {
                variants::end(&self.app, &call.publisher(), call.key()?, &name_for_tag(tag), condition).await?
            }
            None => publish::remove(&self.app, &call.publisher(), [call.key()?].into(), condition).await?,
        }
        Ok(call.answer(done(call.id)))
    }

    /// Returns the next request that tells a client of a changed configuration. A client that can't read it is not
    /// told.
    pub(super) fn poll_change(&self, client: &Client, cx: &Context<'_>) -> Poll<Message> {
        let mut listening = client.listening.lock();
        let Listening::Yes(listener, caller) = &*listening else {
            *listening = Listening::Not(Some(cx.waker().clone()));
            return Poll::Pending;
        };
        loop {
            let (watch, number) = (ready!(listener.poll_due(cx)), client.next_request());
            listener.sent(watch.clone(), number, self.app.clock.now_ms());
            if listen::may_hear(&self.app, client.caller().as_ref().unwrap_or(caller), listener, &watch.key) {
                let json = configuration::notification(&number.to_string(), watch.tenant(), &watch.key);
                return Poll::Ready(Payload::new("ConfigChangeNotifyRequest", json).into());
            }
        }
    }

    /// Sends the notifications again that clients have not answered.
    pub(super) fn repeat_changes(&self, now_ms: u64) {
        let listeners = self.all_clients().into_iter().filter_map(|client| client.listener());
        listeners.for_each(|listener| listener.repeat_unanswered(now_ms));
    }
}
