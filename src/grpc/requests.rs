//! Answers the requests that clients send over gRPC. This module does what all requests need, such as the check of the
//! client's rights. Then it calls the function for the type of the request.

use std::net::SocketAddr;
use std::sync::Arc;
use std::time::Instant;

use super::Grpc;
use super::answered::Answered;
use super::client::{Client, Introduction};
use super::configuration::{self, LISTEN, PUBLISH, QUERY, REMOVE};
use super::frames::Message;
use super::payload::Payload;
use super::watches::{WATCH_CONFIGURATIONS, WATCH_SERVICES};
use crate::api;
use crate::api::admit::{self, Admitted, Credentials, Denial, Need, callers};
use crate::auth::Area;
use crate::auth::access::{Access, LOGGED_IN, Names, READ, READ_GROUP, Target, WRITE};
use crate::error::{self, Error};
use crate::model::client::ClientId;
use crate::model::watch::Kind;
use crate::net::budget::Charge;
use crate::net::proxy::Caller;
use crate::wire::grpc::head::Head;
use crate::wire::grpc::{self as messages, Request, done, failure, success};
use crate::wire::json::Fields;

/// The code for errors that have no code of their own. It is also the `resultCode` of nearly every refusal.
pub(super) const FAILED: u16 = 500;

/// The code for a missing login or right.
const DENIED: u16 = 403;

/// The types of requests that have to be admitted, each with the type of its answer and the rights that it needs. The
/// use cases of configurations and of watches check the rights for each name.
const KINDS: [(&str, &str, Access); 12] = [
    ("InstanceRequest", "InstanceResponse", WRITE),
    ("BatchInstanceRequest", "BatchInstanceResponse", WRITE),
    ("PersistentInstanceRequest", "InstanceResponse", WRITE),
    ("ServiceQueryRequest", "QueryServiceResponse", READ),
    ("SubscribeServiceRequest", "SubscribeServiceResponse", READ),
    ("ServiceListRequest", "ServiceListResponse", READ_GROUP),
    (QUERY, "ConfigQueryResponse", LOGGED_IN),
    (LISTEN, "ConfigChangeBatchListenResponse", LOGGED_IN),
    (PUBLISH, "ConfigPublishResponse", LOGGED_IN),
    (REMOVE, "ConfigRemoveResponse", LOGGED_IN),
    (WATCH_SERVICES, "NamingFuzzyWatchResponse", LOGGED_IN),
    (WATCH_CONFIGURATIONS, "ConfigFuzzyWatchResponse", LOGGED_IN),
];

/// The features of Nacos 3 that nacre lacks, each with the words by which the types of its requests are known.
const LEFT_OUT: [(&str, &[&str]); 2] = [
    ("distributed locks", &["LockOperation"]),
    ("registry for AI tools (MCP servers, agents and prompts)", &["Mcp", "AgentCard", "AgentEndpoint", "Prompt"]),
];

/// Returns the type of the answer to a request of the type `kind`, and the rights that the request needs.
fn look_up(kind: &str) -> Option<(&'static str, Access)> {
    KINDS.iter().find(|(known, ..)| *known == kind).map(|(_, answer, access)| (*answer, *access))
}

/// Returns the types of requests that this node answers.
pub(crate) fn kinds() -> impl Iterator<Item = &'static str> {
    KINDS.iter().map(|(known, ..)| *known).chain(["ServerCheckRequest", "HealthCheckRequest"])
}

/// Returns the name of such a type.
pub(super) fn known_kind(kind: &str) -> Option<&'static str> {
    kinds().find(|known| *known == kind)
}

/// Whether the client would hide a denial of the usual type from its application. The one for Go then returns an empty list
/// or `false`, without an error.
fn is_silent_at_denials(client: &Client, kind: &str) -> bool {
    !kind.starts_with("Config") && client.outbox.client().is_some_and(|info| info.agent.starts_with("Nacos-Go-Client"))
}

/// The reason why a request is refused. What a client does then depends on the code (`spec/grpc.md` 4.3).
#[derive(Debug, Clone, PartialEq, Eq)]
pub(super) struct Refusal {
    code: u16,
    message: String,
    cause: Option<error::Refusal>,
    /// Whether the answer must have the general type, whatever the request is.
    is_general: bool,
}

impl Refusal {
    pub(super) fn new(code: u16, message: &str) -> Self {
        Self { code, message: message.to_owned(), cause: None, is_general: false }
    }

    /// The node can't answer yet. Clients try another node or ask again.
    fn not_ready(message: &str) -> Self {
        Self::new(300, message)
    }

    /// The client hasn't introduced itself, or its connection has ended. Clients then connect again and repeat their
    /// registrations.
    pub(super) fn unregistered() -> Self {
        Self::new(301, "Connection is unregistered.")
    }

    fn unknown_type(kind: &str) -> Self {
        let message = match LEFT_OUT.iter().find(|(_, words)| words.iter().any(|word| kind.contains(word))) {
            Some((feature, _)) => format!("nacre has no {feature}, so it refuses the request {kind}"),
            None => format!("nacre has no handler for the request {kind}"),
        };
        Self::new(302, &message)
    }

    pub(super) fn unreadable() -> Self {
        Self::new(502, "the request is no JSON object with the expected fields")
    }

    /// Returns the answer that reports this error for a request of the type `kind`.
    fn into_answer(self, kind: &str, request_id: &str) -> Payload {
        // Clients of configurations read the code from an answer of the usual type. But if this node can't answer a
        // reader, the general type makes every client keep its text and try again.
        let is_typed = match kind {
            _ if self.is_general => false,
            QUERY | LISTEN => matches!(self.code, 400 | DENIED),
            PUBLISH | REMOVE => matches!(self.code, 400 | DENIED | FAILED | 503),
            // After the general type, a Java client would give up its connection with everything else that it carries.
            WATCH_SERVICES | WATCH_CONFIGURATIONS => self.code != 301,
            // Such a refusal must let subscribers in. After an `ErrorResponse`, the Python client takes its connection for
            // broken, and doesn't repeat its subscriptions.
            _ if self.cause == Some(error::Refusal::ByKit) => true,
            // A Java client logs in again after a denial, but only if the answer has the type that it expects.
            _ => self.code == DENIED,
        };
        if let Some((answer, _)) = look_up(kind).filter(|_| is_typed) {
            return Payload::new(answer, messages::typed_failure(answer, request_id, self.code, &self.message));
        }
        let result_code = if self.code == 400 { self.code } else { FAILED };
        Payload::new("ErrorResponse", failure(request_id, result_code, self.code, &self.message))
    }
}

impl From<Error> for Refusal {
    fn from(error: Error) -> Self {
        let cause = error::Refusal::of(&error);
        let code = match &error {
            _ if cause == Some(error::Refusal::Conflict) => FAILED,
            Error::Input(_) | Error::Refused(_) => 400,
            Error::Denied(_) => DENIED,
            Error::Limit(_) => 503,
            Error::Storage(_) | Error::Unavailable(_) | Error::Undecided(_) | Error::Setup(_) => FAILED,
        };
        Self { cause, ..Self::new(code, error.message()) }
    }
}

impl From<Denial> for Refusal {
    fn from(denial: Denial) -> Self {
        if matches!(denial, Denial::Closed(_) | Denial::Unfit(_)) {
            Self::not_ready(&denial.message())
        } else {
            Error::from(denial).into()
        }
    }
}

/// An admitted request of a client that has introduced itself.
pub(super) struct Call<'a> {
    pub(super) client: &'a Arc<Client>,
    pub(super) introduction: &'a Introduction,
    pub(super) request: Request,
    pub(super) admitted: Admitted,
    /// The type that the answer must have.
    pub(super) answer_kind: &'static str,
    /// The memory that is reserved for the decoded request. A small request has none.
    pub(super) memory: Option<Charge>,
}

impl Grpc {
    /// Answers one request.
    pub(super) async fn answer(self: &Arc<Self>, client: &Arc<Client>, payload: &Payload) -> Message {
        self.hear(client);
        let begun = Instant::now();
        let (result, id) = match self.decode_head(client, payload).await {
            Ok(head) => (self.answer_type(client, payload, &head, begun).await, head.request.request_id),
            Err(refusal) => (Err(refusal), String::new()),
        };
        let (answer, refusal) = match result {
            Ok(answer) => (answer, None),
            Err(refusal) => (refusal.clone().into_answer(payload.kind(), &id).into(), Some(refusal)),
        };
        let refusal = refusal.as_ref().map(|refusal| (refusal.code, &*refusal.message));
        Answered { client, request: Some(payload), refusal, bytes: answer.len() }.record(&self.app, begun);
        answer
    }

    async fn answer_type(
        self: &Arc<Self>,
        client: &Arc<Client>,
        payload: &Payload,
        head: &Head,
        begun: Instant,
    ) -> Result<Message, Refusal> {
        let (kind, request) = (payload.kind(), &head.request);
        if client.conn.is_failing() {
            return Err(Refusal::not_ready("Server is starting,please try later."));
        }
        if kind == "ServerCheckRequest" {
            // The answer names the connection by the client's address.
            client.note_reported(payload);
            return self.check_server(client, request).map(Message::from);
        }
        let Some(introduction) = client.introduction().await else {
            // A Python client that gets the code 301 for a health check keeps its connection and never repeats its
            // registrations. After the code 500, it connects again.
            return Err(if kind == "HealthCheckRequest" {
                Refusal::new(FAILED, "Connection is unregistered.")
            } else {
                Refusal::unregistered()
            });
        };
        if kind == "HealthCheckRequest" {
            admit::check_fit(&self.app).map_err(|denial| Refusal::new(FAILED, &denial.message()))?;
            return Ok(Payload::new("HealthCheckResponse", done(&request.request_id)).into());
        }
        Box::pin(self.answer_work(client, introduction, payload, head, begun)).await
    }

    /// Answers a request that has to be admitted. Its future is large, and so are those of changes. They are in boxes,
    /// so that a health check or a query doesn't copy their memory.
    async fn answer_work(
        self: &Arc<Self>,
        client: &Arc<Client>,
        introduction: &Introduction,
        payload: &Payload,
        head: &Head,
        begun: Instant,
    ) -> Result<Message, Refusal> {
        let (kind, request) = (payload.kind(), &head.request);
        // The connection of a refused machine is accepted, because an application only shows why a request has failed.
        let caller = client.conn.origin().caller();
        let verdict = callers::verdict(&self.app, caller);
        client.note_verdict(verdict);
        let told = |denial: Denial| Refusal { is_general: is_silent_at_denials(client, kind), ..denial.into() };
        callers::check(&self.app, caller, verdict).map_err(told)?;
        let (answer_kind, access) = look_up(kind).ok_or_else(|| Refusal::unknown_type(kind))?;
        let is_watch = matches!(kind, WATCH_SERVICES | WATCH_CONFIGURATIONS);
        let is_agreed = is_watch
            || matches!(kind, QUERY | LISTEN | PUBLISH | REMOVE | "PersistentInstanceRequest" | "ServiceListRequest");
        let decide = || self.admit(caller, access, payload, request);
        let decision = match decide() {
            decision if !admit::needs_leader(&self.app, &decision, is_agreed) => decision,
            _ => Box::pin(admit::as_current(&self.app, decide)).await?,
        };
        let admitted = match decision {
            Ok(admitted) => admitted.at(client.conn.peer().ip()),
            Err(denial) => {
                Box::pin(self.note_denial(client, payload, head, &denial)).await;
                let denial = callers::explain(&self.app, caller, Area::Clients, denial);
                return Err(if matches!(denial, Denial::Foreign(_)) { told(denial) } else { denial.into() });
            }
        };
        client.note_caller(&admitted);
        client.note_app(payload);
        let admitted = admitted.since(begun);
        let decoded_bytes = head.decoded_bytes(introduction.app.as_deref().unwrap_or_default())?;
        if matches!(kind, QUERY | LISTEN | PUBLISH | REMOVE) {
            let read = messages::configuration::Request::read;
            let (whole, _memory) = self.decode_request(client, payload, decoded_bytes, read).await?;
            let id = &request.request_id;
            let call = configuration::Call { client, id, request: whole, admitted, answer_kind, payload };
            return Box::pin(self.answer_configuration(kind, call)).await;
        }
        if is_watch {
            let read = messages::watch::Request::read;
            let (whole, _memory) = self.decode_request(client, payload, decoded_bytes, read).await?;
            let kind = if kind == WATCH_SERVICES { Kind::Services } else { Kind::Configurations };
            Box::pin(self.answer_watch(client, &admitted, kind, whole)).await?;
            return Ok(Payload::new(answer_kind, done(&request.request_id)).into());
        }
        let _turn = if kind == "BatchInstanceRequest" { Some(client.batch_turn.lock().await) } else { None };
        let (request, memory) = self.decode_request(client, payload, decoded_bytes, Request::read).await?;
        let call = Call { client, introduction, request, admitted, answer_kind, memory };
        Ok(match kind {
            "InstanceRequest" => Box::pin(self.register(call)).await?.into(),
            "BatchInstanceRequest" => Box::pin(self.register_batch(call)).await?.into(),
            "PersistentInstanceRequest" => Box::pin(self.register_persistent(call)).await?.into(),
            "ServiceQueryRequest" => call.in_turn(|call| self.query(call)).await?,
            "SubscribeServiceRequest" => call.in_turn(|call| self.subscribe(call)).await?,
            "ServiceListRequest" => call.in_turn(|call| self.list_services(call)).await?,
            _ => return Err(Refusal::unknown_type(kind)),
        })
    }

    /// Answers the first request of a client, with which it asks whether this node accepts clients.
    ///
    /// As long as this node refuses all requests about instances, it refuses this one too. The client then asks again,
    /// or asks another node. If it connected now, its registration would be refused, and Go clients try only once.
    fn check_server(&self, client: &Client, request: &Request) -> Result<Payload, Refusal> {
        admit::admit_connection(&self.app)?;
        let peer = client.conn.peer();
        let address = SocketAddr::new(peer.ip().to_canonical(), peer.port());
        let id = ClientId::Connection { address, since_ms: client.since_ms }.to_string();
        let fields = Fields([
            ("connectionId", serde_json::Value::from(id)),
            ("supportAbilityNegotiation", serde_json::Value::from(true)),
        ]);
        Ok(Payload::new("ServerCheckResponse", success(&request.request_id, fields)))
    }

    fn admit(&self, from: Caller, access: Access, payload: &Payload, request: &Request) -> Result<Admitted, Denial> {
        let status = if let Access::Naming(action, _) = access { Some(action) } else { None };
        let service = request.service();
        let names = |target| match target {
            Target::Group => Names::group(request.namespace(), request.group()),
            _ => Names::of(&service),
        };
        let credentials = || Credentials::of_token(payload.header("accessToken"));
        api::admit(&self.app, Need { status, from, area: Area::Clients, access }, credentials, names)
    }
}
