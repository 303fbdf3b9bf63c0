//! Defines the interface between the router and the handlers. A handler gets one request with its parameters, a
//! [`Call`]. It returns a [`Step`], which says what the router has to do next.

use std::borrow::Cow;
use std::net::IpAddr;
use std::pin::Pin;
use std::sync::Arc;
use std::time::Duration;

use bytes::Bytes;
use hyper::Method;
use hyper::header::{HeaderMap, HeaderName, USER_AGENT};

use super::like_2;
use super::params::Params;
use super::reply::Reply;
use super::routes::{Heartbeats, Route};
use crate::api::Admitted;
use crate::api::App;
use crate::api::instances::{Dialect, Search};
use crate::api::misses::Asker;
use crate::api::services::check_format;
use crate::api::services::{self, Service};
use crate::error::{Error, Result};
use crate::model::settings::Switches;
use crate::model::{DEFAULT_CLUSTER, DEFAULT_GROUP, DEFAULT_NAMESPACE, GROUP_SEPARATOR, ServiceKey, group_end, joined};
use crate::net::proxy::Caller;
use crate::wire::agent::Agent;
use crate::wire::number;

const CLIENT_VERSION: HeaderName = HeaderName::from_static("client-version");
/// A header that a nacre node adds to a request that it forwards. It contains the `User-Agent` header of the client.
pub(super) const CLIENT_AGENT: HeaderName = HeaderName::from_static("nacre-client-agent");

/// A request with its parameters, as a handler receives it.
pub(crate) struct Call<'a> {
    /// The registry and the other parts of this node that handlers use.
    pub app: &'a Arc<App>,
    /// The row in the table of routes that matches the request.
    pub route: &'static Route,
    /// The HTTP method of the request.
    pub method: &'a Method,
    /// The path as the client sent it, with the context path (such as `/nacos`) and without the query.
    pub path: &'a str,
    /// The headers of the request.
    pub headers: &'a HeaderMap,
    /// The parameters of the request, from the query and from a form in the body.
    pub params: Params<'a>,
    /// The body of the request. If the body is a form, `params` contains its fields.
    pub body: &'a Bytes,
    /// The switches that were in force when the request arrived.
    pub switches: &'a Switches,
    /// The IP address of the client. Behind a proxy that is not trusted, this is the address of the proxy.
    pub peer: IpAddr,
    /// The machine of the client, as far as that is proven. It decides whether a login is needed.
    pub from: Caller,
    /// The proof that the request has been admitted. The router gives it to every handler, but not to a refusal page.
    pub caller: Option<Admitted>,
}

/// What the router has to do next to answer a request. A handler returns the first step. Some steps return another step
/// when they are done.
pub(crate) enum Step {
    /// Send this answer to the client.
    Answer(Reply),
    /// Run this slow closure on a worker thread. The closure returns another step, which the router carries out next.
    Blocking(Work),
    /// Run this closure on a worker thread. It builds a page of the web console.
    Draw(Work),
    /// Run this closure on a worker thread. It decodes a large message from another member of the cluster, or encodes
    /// one.
    Bulk(Work),
    /// Wait for this future. It returns another step, which the router carries out next.
    Wait(Pin<Box<dyn Future<Output = Result<Step>> + Send>>),
    /// Send the answer that this future returns. If that takes longer than this time, or if the server stops before,
    /// send the other answer.
    Hold(Duration, Pin<Box<dyn Future<Output = Result<Reply>> + Send>>, Reply),
}

/// A slow closure that must not run on the threads of the async runtime. It returns what the router has to do next.
pub(crate) type Work = Box<dyn FnOnce() -> Result<Step> + Send>;

/// A function that handles the requests of one route.
pub(crate) type Handler = fn(&Call<'_>) -> Result<Step>;

impl Step {
    /// Makes the router answer with this JSON text.
    pub(crate) fn json(body: impl Into<Bytes>) -> Result<Step> {
        Ok(Step::Answer(Reply::json(body)))
    }
}

/// The name of the service that a request is about. The service itself may not exist.
pub(crate) struct RequestedService<'a> {
    /// The namespace of the service. It is `public` if the request names none.
    pub namespace: &'a str,
    /// The name of the service with its group, in the form `group@@name`.
    pub name: Cow<'a, str>,
}

impl RequestedService<'_> {
    /// Returns the key under which the registry stores the service.
    pub(crate) fn key(&self) -> ServiceKey {
        ServiceKey::new(self.namespace, &self.name)
    }
}

impl<'a> Call<'a> {
    /// Returns the proof that every use case asks for.
    #[inline]
    pub(crate) fn admitted(&self) -> Result<&Admitted> {
        self.caller.as_ref().ok_or_else(|| Error::Denied("the request has not been admitted".into()))
    }

    /// Returns the name of the user who has logged in.
    pub(crate) fn user(&self) -> Option<&Arc<str>> {
        self.caller.as_ref()?.user()
    }

    /// Returns the service that the request names, if it exists.
    #[inline]
    pub(crate) fn find(&self, named: &RequestedService<'_>) -> Result<Option<Arc<Service>>> {
        self.admitted().map(|_| services::find(self.app, named.namespace, &named.name))
    }

    /// Describes the client for a miss. The two halves of a client library name their application in different ways.
    pub(crate) fn asker(&self) -> Asker<'_> {
        let header = || self.headers.get("client-appname")?.to_str().ok();
        Asker { address: self.peer, app: self.params.given("app").or_else(header).unwrap_or_default() }
    }

    /// Whether the request goes to `/v1`, and the operator wants that to answer like Nacos 2.
    #[inline]
    pub(crate) fn is_like_2(&self) -> bool {
        like_2::applies(self.app, self.route, self.headers)
    }

    /// Calls the handler of the route.
    #[inline]
    pub(super) fn handle(&self) -> Result<Step> {
        match self.route.handler_like_2 {
            Some(handler) if self.is_like_2() => handler(self),
            _ => (self.route.handler)(self),
        }
    }

    /// Returns the rules of the handlers of `/v1/ns`. The newer APIs call them too, always with those of Nacos 1.4.
    pub(super) fn dialect(&self) -> Dialect {
        if self.is_like_2() { Dialect::Nacos2 } else { Dialect::Nacos1 }
    }

    /// Returns where a read looks for the instance that it names.
    #[inline]
    pub(super) fn search(&self) -> Search {
        // Only the routes below `/v2` and `/v3` wrap their answers. `dialect` counts them as those of Nacos 1.4.
        if self.route.is_wrapped { Search::ByAddress } else { Search::of(self.dialect()) }
    }

    /// Returns the type and version of the client software, such as the Java client 1.4.2 (`spec/instance-api.md` 1.4).
    pub(crate) fn agent(&self) -> Agent {
        // If another node has forwarded the request, this header contains the `User-Agent` of the client.
        if let Some(agent) = self.app.is_member().then(|| self.headers.get(CLIENT_AGENT)).flatten() {
            return Agent::parse(agent.to_str().unwrap_or_default(), "");
        }
        Agent::parse(self.agent_text(), "")
    }

    /// Whether the request is a heartbeat of an instance.
    pub(crate) fn is_beat(&self) -> bool {
        match self.route.heartbeats {
            Heartbeats::None => false,
            Heartbeats::All => true,
            Heartbeats::Marked => self.word("heartBeat") == Some(true),
        }
    }

    /// Returns the name and version of the software that has sent the request, such as `Nacos-Java-Client:v1.4.2`. If
    /// another node has forwarded the request, this is the software of that node, not of the client.
    pub(crate) fn agent_text(&self) -> &str {
        agent_text(self.headers)
    }

    /// Whether a client library of Nacos has sent the request, and not a script or a browser.
    pub(super) fn is_from_sdk(&self) -> bool {
        let agent = rare_header(self.headers, &CLIENT_AGENT).unwrap_or_else(|| self.agent_text());
        let begins = |start: &str| agent.get(..start.len()).is_some_and(|first| first.eq_ignore_ascii_case(start));
        begins("nacos-") && !begins("nacos-server")
    }

    /// Returns the parameter `namespaceId`. If it is missing, returns the default namespace `public`.
    pub(crate) fn namespace(&self) -> &str {
        namespace(&self.params)
    }

    /// Returns the service that is named by the parameters `serviceName` (or `dom`) and `groupName`.
    ///
    /// # Errors
    /// Returns [`Error::Input`] when the name is missing or doesn't have the form `group@@name`.
    pub(crate) fn service(&self) -> Result<RequestedService<'_>> {
        let named = self.service_unchecked()?;
        check_format(&named.name)?;
        Ok(named)
    }

    /// Returns the service that the parameters name, like [`service`](Self::service), but doesn't check the form of the
    /// name.
    ///
    /// # Errors
    /// Returns [`Error::Input`] when the name is missing.
    pub(crate) fn service_unchecked(&self) -> Result<RequestedService<'_>> {
        let name = grouped_name(&self.params).ok_or_else(|| Error::Input("Param 'serviceName' is required.".into()))?;
        Ok(RequestedService { namespace: self.namespace(), name })
    }

    /// Returns the value of a parameter that must be present but may be empty. Blanks at its ends are kept.
    ///
    /// # Errors
    /// Returns [`Error::Refused`] when the parameter is missing.
    pub(crate) fn present(&self, name: &str) -> Result<&str> {
        self.params.raw(name).ok_or_else(|| missing(name, "String"))
    }

    /// Returns a boolean parameter, or `default` if the parameter is missing. `spec/operator-api.md` lists the accepted
    /// words under *boolean*.
    ///
    /// # Errors
    /// Returns [`Error::Refused`] when the value is not one of these words.
    pub(crate) fn boolean(&self, name: &str, default: bool) -> Result<bool> {
        let Some(text) = self.params.get(name) else { return Ok(default) };
        number::switch_word(text).ok_or_else(|| Error::Refused(format!("Invalid boolean value [{text}]")))
    }

    /// Returns the service that the parameter `dom` names. Very old clients use this parameter. They know no groups, so
    /// the service is always in the default group, even if the name contains `@@`.
    ///
    /// # Errors
    /// Returns [`Error::Input`] when the parameter is missing.
    pub(crate) fn dom(&self) -> Result<RequestedService<'_>> {
        let name = grouped_dom(&self.params).ok_or_else(|| Error::Input("Param 'dom' is required.".into()))?;
        Ok(RequestedService { namespace: self.namespace(), name })
    }

    /// Returns the name of the cluster that a request is about. In Nacos, the instances of a service are divided into
    /// named clusters. The name is in the parameter `clusterName` or `cluster`. If both are missing, it is `DEFAULT`.
    pub(crate) fn cluster(&self) -> &str {
        self.named_cluster().unwrap_or(DEFAULT_CLUSTER)
    }

    pub(super) fn named_cluster(&self) -> Option<&str> {
        self.params.given("clusterName").or_else(|| self.params.given("cluster"))
    }

    /// Returns the parameter `ip`, the address of an instance.
    ///
    /// # Errors
    /// Returns [`Error::Input`] when the parameter is missing or blank.
    pub(crate) fn ip(&self) -> Result<&str> {
        self.params.given("ip").ok_or_else(|| Error::Input("Param 'ip' is required.".into()))
    }

    /// Returns an integer parameter that the request must have.
    ///
    /// # Errors
    /// Returns [`Error::Input`] when the parameter is missing or not a number.
    pub(crate) fn integer(&self, name: &str) -> Result<i32> {
        let text = self.params.required(name)?;
        number::integer(text).ok_or_else(|| not_a_number(text))
    }

    /// Returns an integer parameter, or `default` if the parameter is missing.
    ///
    /// # Errors
    /// Returns [`Error::Input`] when the value is not a number.
    #[inline]
    pub(crate) fn integer_or(&self, name: &str, default: i32) -> Result<i32> {
        self.params.given(name).map_or(Ok(default), |text| number::integer(text).ok_or_else(|| not_a_number(text)))
    }

    /// Returns a decimal parameter, or `None` if the parameter is missing.
    ///
    /// # Errors
    /// Returns [`Error::Input`] when the value is not a number.
    pub(crate) fn decimal(&self, name: &str) -> Result<Option<f64>> {
        let parse = |text| number::decimal(text).ok_or_else(|| not_a_number(text));
        self.params.given(name).map(parse).transpose()
    }

    /// Returns a boolean parameter, or `None` if the parameter is missing. The words `true`, `on`, `yes`, `y` and `t`
    /// count as `true`, and any other value counts as `false`. Below `/v2` and `/v3`, `1` is `true` too.
    pub(crate) fn word(&self, name: &str) -> Option<bool> {
        self.params.given(name).map(|text| number::word(text) || self.route.is_wrapped && text == "1")
    }
}

/// Returns the parameter `namespaceId`. If it is missing, returns the default namespace `public`.
pub(super) fn namespace<'p>(params: &'p Params<'_>) -> &'p str {
    params.optional("namespaceId", DEFAULT_NAMESPACE)
}

/// Returns the parameter `groupName`. If it is missing, returns the default group.
pub(super) fn group<'p>(params: &'p Params<'_>) -> &'p str {
    params.optional("groupName", DEFAULT_GROUP)
}

/// Returns the service name from the parameter `dom`, in the form `DEFAULT_GROUP@@name`. Very old clients send this
/// parameter, see [`Call::dom`].
pub(super) fn grouped_dom(params: &Params<'_>) -> Option<Cow<'static, str>> {
    params.given("dom").map(|dom| [DEFAULT_GROUP, GROUP_SEPARATOR, dom].concat().into())
}

/// Returns the name of the service in the form `group@@name`, or `None` if the request names no service. The name comes
/// from the parameters `serviceName`, `dom` and `groupName`, by the rules of `spec/instance-api.md` 1, step 4. The
/// result may still be invalid, because this function doesn't check it.
pub(crate) fn grouped_name<'p>(params: &'p Params<'_>) -> Option<Cow<'p, str>> {
    let given = |name| params.given(name);
    let Some(name) = given("serviceName").or_else(|| given("dom")) else {
        let blank = params.raw("serviceName").is_some_and(|text| !text.is_empty());
        return blank.then_some(Cow::Borrowed(""));
    };
    if group_end(name).is_some() {
        return Some(Cow::Borrowed(name));
    }
    let group = params.raw("groupName").filter(|text| !is_blank(text)).unwrap_or(DEFAULT_GROUP);
    let group = group.trim_start_matches(|c| c <= ' ');
    Some(Cow::Owned(joined([group, GROUP_SEPARATOR, name])))
}

/// Returns the header `User-Agent`, or the header `Client-Version` if `User-Agent` is missing. Clients and nodes name
/// their software there, for example `Nacos-Java-Client:v1.4.2`.
pub(super) fn agent_text(headers: &HeaderMap) -> &str {
    let text = headers.get(USER_AGENT).and_then(|value| value.to_str().ok()).unwrap_or_default();
    if !text.is_empty() {
        return text;
    }
    rare_header(headers, &CLIENT_VERSION).unwrap_or_default()
}

/// Returns a header whose name is no standard one. Hashing it takes longer than comparing it with the few names of a request.
fn rare_header<'h>(headers: &'h HeaderMap, wanted: &HeaderName) -> Option<&'h str> {
    headers.iter().find(|(name, _)| *name == wanted)?.1.to_str().ok()
}

fn is_blank(text: &str) -> bool {
    text.trim().is_empty()
}

/// Returns the error for a missing parameter. Its message is the same as in Spring, the web framework of Nacos. `kind`
/// is the Java type of the parameter, such as `String`.
pub(crate) fn missing(name: &str, kind: &str) -> Error {
    Error::Refused(format!("Required request parameter '{name}' for method parameter type {kind} is not present"))
}

/// Returns the error for a parameter that should be a number. Its message is the same as in Nacos.
pub(crate) fn not_a_number(text: &str) -> Error {
    Error::Input(format!("For input string: \"{text}\""))
}
