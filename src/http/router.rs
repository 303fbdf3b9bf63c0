//! Takes each request through the steps that all requests have in common.
//!
//! ```text
//!  request -> find its route -> may requests be served now? -> read the body -> parameters -> login and rights
//!          -> the owner of the service, if that is another node
//!          -> or the handler -> a step to take: answer, wait for a use case ... -> response
//! ```
//!
//! Heartbeats and requests for instance lists never have to wait. They are answered when the future of the request is
//! polled for the first time. Every connection reserves memory for one such future, so the future must be small. Large
//! and rarely used parts are therefore boxed.

use std::collections::HashMap;
use std::net::IpAddr;
use std::sync::Arc;
use std::time::{Duration, Instant};

use bytes::Bytes;
use http_body_util::Full;
use hyper::body::Incoming;
use hyper::header::{CONTENT_TYPE, USER_AGENT};
use hyper::http::request::Parts;
use hyper::{Method, Request, Response, Uri};

use super::answered::Answered;
use super::auth::peer;
use super::body;
use super::call::{Call, Step};
use super::hold::Holds;
use super::long_line::LongQuery;
use super::params::{Params, UNCOUNTED_BYTES};
use super::path::{self, Path};
use super::reply::{Failure, Reply};
use super::routes::{self, Route, left_out};
use super::sources::Sources;
use super::{auth, availability, callers, cors, discovery, forward, like_2};
use crate::api::SLOW_ANSWERS_WAITING;
use crate::api::admit::{Admitted, FORBIDDEN};
use crate::api::answered::Counter;
use crate::api::current::Standing;
use crate::api::{self, App, forwarding};
use crate::auth::access::PEER;
use crate::error::{Error, Refusal, Result};
use crate::model::settings::Switches;
use crate::model::status::ServerStatus;
use crate::net::conn::Conn;
use crate::net::work_queue::{WorkQueue, spare_threads};

/// How many large messages of other members may wait for a thread that decodes or encodes them.
const BULK_WAITING: usize = 16;
/// How many pages of the web console may wait for a thread that builds them. Each client address has at most one page
/// in the queue.
const PAGES_WAITING: usize = 256;

/// The Java client repeats a refused long poll without any pause, so such a refusal waits for this long.
const REFUSAL_PAUSE: Duration = Duration::from_millis(600);
/// In a form, the details of a configuration take up to this many bytes.
const DETAILS_BYTES: usize = 256 << 10;

/// Tools ask for this path to choose their API, and take any version in its answer for Nacos 3. So it is never served
/// beside `/v1`, where a tool that has been using that API would switch by itself. Nacos 3 has it on another port.
const VERSION_PROBE: &str = "/v3/console/server/state";
const PROBE_REFUSAL: &str =
    "this route is not served below the context path; /v3/admin/core/state has the node's state";

/// Answers all HTTP requests to this node.
pub(crate) struct Router {
    app: Arc<App>,
    routes: &'static [Route],
    /// The routes for each path, one for each HTTP method. The number beside a route is its index in the table, under
    /// which its requests are counted.
    paths: HashMap<&'static str, Vec<(usize, &'static Route)>, foldhash::fast::RandomState>,
    polls: Holds,
    sources: Sources,
    /// Runs the decoding and encoding of large messages from and to other members.
    bulk: WorkQueue,
    /// Builds the pages of the web console.
    pages: WorkQueue,
    /// Collects the metrics.
    metrics: WorkQueue,
}

impl Router {
    /// Creates the router for a server that accepts at most `max_connections` connections.
    pub(crate) fn with_routes(routes: &'static [Route], app: Arc<App>, max_connections: usize) -> Self {
        let mut paths: HashMap<&'static str, Vec<_>, _> = HashMap::default();
        for (index, route) in routes.iter().enumerate() {
            paths.entry(&*route.path).or_default().push((index, route));
        }
        let queue = |max_waiting, refusal| WorkQueue::new(spare_threads(), max_waiting, refusal);
        let bulk = queue(BULK_WAITING, "too many members at once, try again later");
        let pages = queue(PAGES_WAITING, "too many pages at once, try again later");
        let metrics = queue(SLOW_ANSWERS_WAITING, "too many requests for metrics at once, try again later");
        Self {
            app,
            routes,
            paths,
            polls: Holds::of(max_connections),
            sources: Sources::default(),
            bulk,
            pages,
            metrics,
        }
    }

    /// Answers one request.
    pub(crate) async fn answer(self: Arc<Self>, request: Request<Incoming>, conn: Arc<Conn>) -> Response<Full<Bytes>> {
        let began = Instant::now();
        let ((mut head, body), ip) = (request.into_parts(), conn.peer().ip());
        peer::note_certificate(&self.app, &mut head.headers, &conn);
        if let Some(host) = peer::moved_host(&self.app, &head.headers, ip) {
            Box::pin(host.look_up()).await;
        }
        let switches = self.app.switches();
        let (index, found) = self.find(&head, &conn, &switches);
        if conn.origin().is_remote() && self.shows_network(index, &head) {
            self.app.note_request(&conn);
        }
        let reply = match found {
            _ if conn.is_failing() => Reply::closed(ServerStatus::Starting.name(), None),
            Ok(route) => self.handle(route, (&head, began), body, &conn, &switches).await,
            Err(reply) => Box::pin(super::core::raft::tell_outsider(&self.app, &head)).await.unwrap_or(reply),
        };
        let reply = if reply.is_bare_refusal() && self.is_below_v3(&head) { reply.in_envelope() } else { reply };
        let mut response = reply.into_response(&head.method, &head.headers);
        cors::permit(&self.app.live.origins(), &head.method, &head.headers, &mut response);
        let answered = Answered { head: &head, conn: &conn, response: &response };
        api::answered::record(&self.app, Counter::Route(index), began, answered);
        response
    }

    /// Whether a request for the route with this index comes from a client or a person. A monitor often runs on the
    /// node's own machine, so its requests arrive even if the network is lost. A kubelet may ask for any path.
    fn shows_network(&self, index: usize, head: &Parts) -> bool {
        let is_kubelet = || head.headers.get(USER_AGENT).is_some_and(|it| it.as_bytes().starts_with(b"kube-probe/"));
        self.routes.get(index).is_some_and(|route| !route.is_for_monitors) && !is_kubelet()
    }

    fn is_below_v3(&self, head: &Parts) -> bool {
        let sent = head.uri.path();
        let below = sent.strip_prefix(routes::context_of(sent, &self.app.context)).unwrap_or_default();
        ["/v3/admin/", "/v3/client/", "/v3/console/"].iter().any(|api| below.starts_with(api))
    }

    /// Finds the route of a request. If the request can be refused without reading its body, returns the refusal
    /// instead. In both cases, also returns the index of the counters for this request in the metrics.
    fn find(&self, head: &Parts, conn: &Conn, switches: &Switches) -> (usize, Result<&'static Route, Reply>) {
        let (method, sent) = (&head.method, head.uri.path());
        let unmatched = || self.app.traffic.unmatched(method);
        let preflight = cors::preflight(&self.app.live.origins(), method, &head.headers);
        if let Some(reply) = preflight.or_else(|| peer::refuse_foreigner(&self.app, sent, &head.headers)) {
            return (unmatched(), Err(reply));
        }
        let context = routes::context_of(sent, &self.app.context);
        // Nearly every request has the exact path of a route, which needs neither decoding nor a check.
        let exact = sent.strip_prefix(context).and_then(|path| self.paths.get_key_value(path));
        let resolved = exact.map_or_else(|| path::resolve(sent, context), |(path, _)| Path::Inside((*path).into()));
        let path = match resolved {
            Path::Inside(path) => path,
            // Nacos 3 has its console at these paths, so bookmarks and health checks ask for them.
            Path::Outside
                if matches!(sent, "/" | "/index.html")
                    && matches!(*method, Method::GET | Method::HEAD | Method::OPTIONS) =>
            {
                // The address is relative, so it also works behind a proxy that adds a prefix.
                return (unmatched(), Err(Reply::redirect(format!(".{context}/"))));
            }
            Path::Outside => return (unmatched(), Err(Reply::not_found(sent))),
            Path::Refused(fault) => return (unmatched(), Err(Reply::bad_path(fault))),
        };
        if path == VERSION_PROBE && context == self.app.context.trim_end_matches('/') {
            return (unmatched(), Err(Reply::left_out(PROBE_REFUSAL)));
        }
        let is_naming = routes::is_at_or_below(&path, "/v1/ns");
        let key = if routes::is_at_or_below(&path, discovery::ROOT) { discovery::ROOT } else { &*path };
        let routes = exact.map(|(_, routes)| routes).or_else(|| self.paths.get(key));
        // The 1.x naming API refuses `HEAD` and `OPTIONS`, as in Nacos.
        let fits = |route: &Route| route.method == *method || (!is_naming && route.also_answers(method));
        let found = routes.and_then(|routes| routes.iter().find(|(_, route)| fits(route)));
        let index = found.map_or_else(unmatched, |(index, _)| *index);
        let route = found.map(|(_, route)| *route);
        if let Some(reply) = route.and_then(|route| callers::refuse(&self.app, route, head, conn)) {
            return (index, Err(reply));
        }
        let ip = conn.peer().ip();
        if availability::matters_for(&path)
            && let Err(reply) = availability::check(&self.app, switches, head, route, ip)
        {
            return (index, Err(reply));
        }
        let allowed = match route {
            Some(route) => self.admit_without_body(route, head, ip).map_or(Ok(route), Err),
            None if is_naming => Err(Reply::no_such_api(method, sent)),
            None if let (Some(routes), &Method::OPTIONS) = (routes, method) => {
                Err(Reply::options(routes.iter().map(|(_, route)| &route.method)))
            }
            None if routes.is_some() && path.starts_with("/v3/client/cs/") => Err(Reply::method_not_allowed(sent)),
            None if routes.is_some() => Err(Reply::wrong_method(method)),
            None => Err(left_out::reason(&path).map_or_else(|| Reply::not_found(sent), Reply::left_out)),
        };
        (index, allowed)
    }

    /// Checks a request before its body is read. Refuses a change that another website may have caused. Also refuses a
    /// request if its route is only for members of the cluster, but the sender is not a member. Returns `None` if the
    /// request isn't refused.
    fn admit_without_body(&self, route: &Route, head: &Parts, ip: IpAddr) -> Option<Reply> {
        let (app, sent) = (&self.app, head.uri.path());
        if route.changes(&head.method) && cors::is_foreign(&app.live, &head.method, &head.headers) {
            return Some(Reply::foreign_page(sent));
        }
        app.auth.refuse_stranger(app, route.access, sent, &head.headers, ip)
    }

    /// Reads the body of a request, and returns the answer. The answer comes from the handler of the route, or from the
    /// node that is responsible for the service.
    async fn handle(
        &self,
        route: &'static Route,
        (head, began): (&Parts, Instant),
        body: Incoming,
        conn: &Conn,
        switches: &Switches,
    ) -> Reply {
        let (body, _turn) = if route.has_source {
            match Box::pin(self.sources.read(body, self.body_limit(route), conn)).await {
                Ok(read) => read,
                Err(refusal) => return refusal,
            }
        } else {
            match body::read(body, self.body_limit(route), conn).await {
                Ok(body) => (body, None),
                Err(error) => return Reply::unread(&error),
            }
        };
        let mut admitted = None;
        let step = self.call_handler(route, (head, began), &body, conn, switches, &mut admitted).await;
        // Writing to the store can take a while. The body is no longer needed for that, so its memory is freed now.
        drop(body);
        let is_forwarded = admitted.as_ref().is_some_and(|pass| pass.forwarded().is_some());
        match step {
            Ok(Step::Answer(reply)) if !is_forwarded && !route.is_long_poll && !is_stale(route, &admitted) => reply,
            step => Box::pin(self.finish(step, conn, &admitted, route, head)).await,
        }
    }

    fn body_limit(&self, route: &Route) -> usize {
        if let Some(factor) = route.text_factor {
            return factor * self.app.live.max_body_bytes() + DETAILS_BYTES;
        }
        let is_from_member = route.access == PEER && self.app.is_member();
        if is_from_member { self.app.live.max_peer_body_bytes() } else { self.app.live.max_body_bytes() }
    }

    async fn call_handler(
        &self,
        route: &'static Route,
        (head, began): (&Parts, Instant),
        body: &Bytes,
        conn: &Conn,
        switches: &Switches,
        admitted: &mut Option<Admitted>,
    ) -> Result<Step> {
        let Parts { method, headers, uri, .. } = head;
        let query = uri.query().or_else(|| head.extensions.get().map(|LongQuery(query)| &**query));
        let content_type = if body.is_empty() { None } else { headers.get(CONTENT_TYPE) };
        let params = Params::read(method, query, content_type, body)?;
        if query.map_or(0, str::len) + body.len() > UNCOUNTED_BYTES {
            conn.keep_body(params.decoded_bytes());
        }
        let (app, path, peer, caller) = (&self.app, uri.path(), conn.peer().ip(), None);
        let from = conn.origin().caller();
        let mut call = Call { app, route, method, path, headers, params, body, switches, peer, from, caller };
        if route.is_for_monitors && route.path == discovery::ROOT {
            discovery::name_namespace(&mut call);
        }
        let is_agreed = route.is_agreed && app.has_group();
        let is_exempt = is_agreed && route.is_ephemeral.is_some_and(|test| test(&call));
        let decision = match auth::admit(&call, route.access) {
            Ok(pass) if !is_agreed => Ok(pass),
            first => {
                let decision = Box::pin(auth::admit_slowly(&call, first, is_agreed && !is_exempt)).await;
                // Every member is as current as can be about ephemeral instances.
                decision.map(|pass| if is_exempt { pass.with_standing(Standing::Current) } else { pass })
            }
        };
        let admitted = match (decision, route.refusal_page) {
            (Ok(pass), _) => admitted.insert(pass.since(began).over(conn)),
            (Err(refusal), Some(page)) => return page(&call, refusal),
            (Err(refusal), None) => {
                super::ns::instance::note_refusal(&call, conn, &refusal);
                return Ok(Step::Answer(refusal));
            }
        };
        call.caller = Some(admitted.clone());
        if route.reads_agreed() && admitted.standing() == Standing::Behind {
            return Err(Standing::Behind.refusal());
        }
        if let Some(reply) = availability::send_away(&call) {
            return Ok(Step::Answer(reply));
        }
        if call.params.garbled.is_some() || call.params.mislabelled.is_some() {
            super::charset::check(&call)?;
        }
        if route.method != Method::GET && !route.has_only_beats() {
            super::aim::check(&call)?;
        }
        if app.is_member() {
            if let Some(reply) = forward::ask_owner(&call, admitted).await? {
                return Ok(Step::Answer(reply));
            }
            // The use case needs the stamp that the request has just got.
            call.caller = Some(admitted.clone());
        }
        if route.is_agreed && route.method != Method::GET { change_agreed(&call) } else { call.handle() }
    }

    /// Carries out `step` and the steps that follow from it, and returns the answer. For example, a step may store a
    /// change. If another node has forwarded the request, the answer also contains the new state of the changed
    /// instances.
    async fn finish(
        &self,
        step: Result<Step>,
        conn: &Conn,
        admitted: &Option<Admitted>,
        route: &Route,
        head: &Parts,
    ) -> Reply {
        let forwarded = admitted.as_ref().and_then(Admitted::forwarded);
        let mut result = self
            .take_steps(step, conn, route, &head.uri)
            .await
            .map_err(|error| forwarding::qualify(admitted.as_ref(), error));
        if is_stale(route, admitted) {
            result = availability::mark_stale(route, result);
        }
        let reply = match (result, forwarded) {
            (Ok(reply), _) => reply,
            // The node that has forwarded the request then handles it, with the same stamp.
            (Err(Error::Storage(_) | Error::Limit(_) | Error::Unavailable(_)), Some(_)) => {
                Reply::misdirected(conn.peer().ip(), head.uri.path())
            }
            (Err(ref error), _) if let Some((Refusal::MissingRight, needed)) = Refusal::with_subject(error) => {
                Reply::forbidden(FORBIDDEN, head.uri.path()).naming_needed_right(needed)
            }
            (Err(error), _) if route.is_wrapped => {
                Reply::failure(Failure::of(&error, (&error).into()), error.message())
            }
            (Err(error), _) if like_2::applies(&self.app, route, &head.headers) => {
                Reply::error_like_2(&error, &route.path)
            }
            (Err(error), _) => Reply::error(&error),
        };
        if route.is_long_poll && reply.is_client_error() {
            tokio::time::sleep(REFUSAL_PAUSE).await;
        }
        match forwarded {
            Some(forwarded) => forward::with_receipt(reply, forwarded.receipt(&self.app)),
            None => reply,
        }
    }

    /// Does what the handler of a request has asked for, until there is an answer for the client.
    async fn take_steps(&self, mut step: Result<Step>, conn: &Conn, route: &Route, uri: &Uri) -> Result<Reply> {
        let request = || (conn.peer().ip(), uri.to_string());
        loop {
            match step? {
                Step::Answer(reply) => return Ok(reply),
                Step::Hold(wait, earlier, reply) => return self.polls.delay(wait, conn, earlier, reply).await,
                Step::Wait(wait) => step = wait.await,
                Step::Bulk(work) => step = self.bulk.run(conn.peer().ip(), work).await.flatten(),
                Step::Draw(work) => step = Box::pin(self.pages.run_or_step_aside(request(), work)).await.flatten(),
                Step::Blocking(work) if route.is_metrics => {
                    step = self.metrics.run(conn.peer().ip(), work).await.flatten()
                }
                Step::Blocking(work) => {
                    step = Box::pin(self.app.slow_answers.run_or_step_aside(request(), work)).await.flatten()
                }
            }
        }
    }
}

/// Calls the handler of a request that may change agreed data. Handlers look up what they change, and a member that is not
/// current may not have it yet.
fn change_agreed(call: &Call<'_>) -> Result<Step> {
    let standing = call.admitted()?.standing();
    match call.handle() {
        step if standing == Standing::Current || call.route.is_always_answered => step,
        Ok(Step::Answer(reply)) => availability::deny_nothing(standing, Ok(reply)).map(Step::Answer),
        Err(error) => availability::deny_nothing(standing, Err(error)).map(Step::Answer),
        step => step,
    }
}

/// Whether the answer comes from the own store of a member that is not current.
fn is_stale(route: &Route, admitted: &Option<Admitted>) -> bool {
    route.is_agreed
        && admitted.as_ref().is_some_and(|pass| pass.standing() != Standing::Current)
        && route.method == Method::GET
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::http::ns::instance;
    use crate::http::world::{LOCALHOST, World};

    /// Returns the size in bytes of the future that `answer` returns.
    fn size_of_future<F>(_answer: impl Fn(Request<Incoming>, Arc<Conn>) -> F) -> usize {
        size_of::<F>()
    }

    #[tokio::test]
    async fn the_metrics_do_not_wait_for_an_export() {
        let mut world = World::of_one();
        Arc::get_mut(&mut world.app).unwrap().actuator.prometheus = true;
        let client = world.serve(LOCALHOST).await;
        let ip = LOCALHOST.parse().unwrap();
        // This work stands for an export that only ends after the metrics have arrived.
        let (end, ended) = std::sync::mpsc::channel::<()>();
        let export = world.app.slow_answers.run(ip, move || ended.recv_timeout(Duration::from_secs(60)));
        let scrape = async {
            let status = client.send("GET /nacos/actuator/prometheus").await.status;
            (status, end.send(()))
        };
        assert_eq!(tokio::join!(biased; export, scrape), (Ok(Ok(())), (200, Ok(()))));
    }

    /// Returns the size in bytes of the future that `finish` returns.
    fn size_of_change<'a, F>(_finish: impl FnOnce(&'a Router, &'a Conn, &'a Route, &'a Parts) -> F) -> usize {
        size_of::<F>()
    }

    #[test]
    fn a_change_needs_little_room_while_it_waits() {
        let step = Ok(Step::Answer(Reply::json("true")));
        let of_router = size_of_change(|router, conn, route, head| router.finish(step, conn, &None, route, head));
        let registration = World::of_one().with_call("serviceName=s&ip=10.0.0.9&port=80", instance::register);
        let Ok(Step::Wait(use_case)) = registration else { panic!("a registration should wait") };
        let bytes = of_router + size_of_val(&*use_case);
        assert!(bytes <= 4096, "{bytes} bytes");
    }

    #[test]
    fn a_connection_needs_little_room_for_an_answer() {
        let router = Arc::new(Router::new(World::of_one().app, 1));
        let bytes = size_of_future(|request, conn| router.clone().answer(request, conn));
        assert!(bytes <= 2048, "{bytes} bytes");
    }
}
