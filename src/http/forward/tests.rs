mod facts;

use super::*;
use crate::auth::Options;
use crate::cluster::members::Members;
use crate::cluster::ownership::Owner;
use crate::cluster::peer::fake::{Does, Fake, answer, nobody};
use crate::http::world::{self, Client, Heard, LOCALHOST};
use crate::model::member::{Member, State};
use crate::model::settings::Switches;
use crate::model::{InstanceKey, Row, ServiceKey};

const OWN: &str = "127.0.0.1:1";
const SENDER: &str = "127.0.0.1:8849";
const JSON: Option<&str> = Some("application/json;charset=UTF-8");

/// A running node of a cluster, and a client of it.
struct World {
    node: world::World,
    client: Client,
}

fn member(address: &str) -> Member {
    let (host, port) = address.rsplit_once(':').unwrap();
    Member::new(host, port.parse().unwrap())
}

/// Returns the key of the instance of `service` that the tests register.
fn key(service: &str) -> InstanceKey {
    let service = ServiceKey::new("public", &format!("DEFAULT_GROUP@@{service}"));
    InstanceKey { service, cluster: "DEFAULT".into(), ip: "10.1.0.1".into(), port: 80, ephemeral: true }
}

/// Returns the URL of that instance.
fn instance_url(service: &str) -> String {
    format!("/v1/ns/instance?serviceName={service}&ip=10.1.0.1&port=80")
}

impl World {
    async fn start(others: &[&str]) -> Self {
        Self::asking(others, false).await
    }

    async fn asking(others: &[&str], login: bool) -> Self {
        let identity = login.then(|| ("X-Identity".to_owned(), "secret".to_owned()));
        let members = Members::new(member(OWN), others.iter().map(|other| member(other)), 3);
        Self::serving(world::World::new(Options { identity, ..world::options(login) }, members, true)).await
    }

    async fn serving(node: world::World) -> Self {
        let client = node.serve(LOCALHOST).await.below("/nacos");
        Self { node, client }
    }

    fn members(&self) -> &Members {
        &self.node.app.members
    }

    /// Returns the name of a service that belongs to the node `owner`.
    fn service(&self, owner: &str) -> String {
        let names = (0..1_000).map(|n| format!("s{n}"));
        let view = self.members().ownership();
        let owns = |name: &String| match view.owner(&format!("DEFAULT_GROUP@@{name}")) {
            Owner::Here => owner == OWN,
            Owner::Peer(peer) => **peer == *owner,
        };
        names.into_iter().find(owns).unwrap()
    }

    /// Makes this node believe that the member at `address` is a nacre node, not a Nacos node.
    fn meet_nacre(&self, address: &str) {
        let extend = crate::model::fixtures::report_of_level(crate::model::format::KNOWN);
        self.members().note_report(address, extend, 1);
    }

    async fn send(&self, method: &str, target: &str, headers: &str) -> Heard {
        self.client.send(&format!("{method} {target}\n{headers}")).await
    }

    async fn send_body(&self, method: &str, target: &str, content_type: &str, body: &str) -> Heard {
        self.client.send_body(&format!("{method} {target}\nContent-Type: {content_type}"), body.as_bytes()).await
    }

    async fn register(&self, service: &str) -> Heard {
        self.send("POST", &instance_url(service), "").await
    }

    fn has(&self, service: &str) -> bool {
        let found = self.node.app.registry.service("public", &format!("DEFAULT_GROUP@@{service}"));
        found.is_some_and(|service| service.find("DEFAULT", "10.1.0.1", 80, true).is_some())
    }
}

/// A running node, its only peer, and the name of a service that the peer owns.
struct Pair {
    world: World,
    fake: Fake,
    service: String,
}

impl Pair {
    async fn with(fake: Fake) -> Self {
        let world = World::start(&[&fake.address]).await;
        let service = world.service(&fake.address);
        Self { world, fake, service }
    }

    /// Starts a pair whose peer gives the same answer to every request.
    async fn saying(status: u16, body: &'static str) -> Self {
        Self::with(Fake::saying(status, body).await).await
    }
}

/// Splits a request into its first line, its sorted headers and its body.
fn parts(request: &str) -> (String, Vec<String>, String) {
    let (head, body) = request.split_once("\r\n\r\n").unwrap();
    let mut lines = head.lines().map(str::to_owned);
    let first = lines.next().unwrap();
    let mut headers: Vec<String> = lines.collect();
    headers.sort();
    (first, headers, body.to_owned())
}

#[tokio::test]
async fn a_beat_is_passed_on_as_the_reference_does() {
    let reply = "{\"clientBeatInterval\":5000,\"code\":10200,\"lightBeatEnabled\":true}";
    let Pair { world, fake, service } = Pair::saying(200, reply).await;
    let form = format!("port=8080&ip=10.1.0.1&beat=%7B%22ip%22%3A%22%E4%BD%A0+%26%22%7D&serviceName={service}");
    let head = "PUT /nacos/v1/ns/instance/beat HTTP/1.1\r\nHost: 127.0.0.1:18301\r\nUser-Agent: Nacos-Java-Client:v1.4.8\r\n\
                Client-Version: Nacos-Java-Client:v1.4.8\r\nAccept-Encoding: identity\r\nRequestId: 7\r\n\
                Connection: close, x-hop\r\nX-Hop: 1\r\nKeep-Alive: timeout=5\r\nTE: trailers\r\n\
                Content-Type: application/x-www-form-urlencoded;charset=GBK\r\n";
    let head = format!("{head}Content-Length: {}\r\n\r\n", form.len());
    let answer = world.client.send_verbatim(&head, form.as_bytes()).await;
    let (first, headers, body) = parts(&fake.asked()[0]);
    assert_eq!(
        first,
        format!(
            "PUT /nacos/v1/ns/instance/beat?port=8080&ip=10.1.0.1&beat=%7B%22ip%22%3A%22%E4%BD%A0%20%26%22%7D\
             &serviceName={service}&encoding=UTF-8&nofix=1 HTTP/1.1"
        )
    );
    assert_eq!(
        headers,
        [
            "accept-charset: UTF-8",
            "accept-encoding: identity",
            "client-version: 1.4.8",
            "content-length: 0",
            "content-type: application/x-www-form-urlencoded;charset=UTF-8",
            "host: 127.0.0.1:18301",
            "nacre-cluster: none",
            "request-source: 127.0.0.1:1",
            "requestid: 7",
            "user-agent: Nacos-Server:1.4.8",
        ]
    );
    assert_eq!(body, "");
    assert_eq!((answer.status, &*answer.text(), answer.header("Content-Type")), (200, reply, JSON));
}

#[tokio::test]
async fn errors_of_the_owner_come_back_as_they_are() {
    let errors =
        [(400, "caused: Param 'ip' is required.;"), (503, "server is DOWNnow, please try again later!"), (403, "no")];
    let chunked = b"HTTP/1.1 403 \r\nTransfer-Encoding: chunked\r\nContent-Type: text/x\r\n\r\n2\r\nno\r\n0\r\n\r\n";
    let says = move |number: usize| match number {
        0 | 1 => answer(errors[number].0, errors[number].1),
        _ => chunked.to_vec(),
    };
    let fake = Fake::start(move |number, _| Does::Says(says(number))).await;
    let Pair { world, fake, service } = Pair::with(fake).await;
    let target = format!("/v1/ns/instance?serviceName={service}");
    for (code, body) in errors {
        let answer = world.send("POST", &target, "").await;
        assert_eq!((answer.status, &*answer.text(), answer.header("Content-Type")), (code, body, JSON));
    }
    assert_eq!(world.members().state(&fake.address), Some(State::Down), "that is how members begin; nothing was noted");
}

#[tokio::test]
async fn what_is_its_own_or_not_for_owners_is_answered_here() {
    let Pair { world, fake, service: foreign } = Pair::saying(200, "ok").await;
    let own = world.service(OWN);
    let answer = world.register(&own).await;
    assert_eq!((answer.status, &*answer.text(), world.has(&own)), (200, "ok", true));
    assert_eq!(answer.header("Content-Type"), Some("text/plain;charset=UTF-8"));
    let target = format!("/v1/ns/instance/list?serviceName={foreign}");
    assert_eq!(world.send("GET", &target, "").await.status, 200);
    let target = format!("/v1/ns/service?serviceName={foreign}");
    assert_eq!(world.send("POST", &target, "").await.status, 200);
    for (method, target) in
        [("POST", "/v1/ns/instance"), ("PUT", "/v1/ns/instance/beat"), ("DELETE", "/v1/ns/instance?ip=1.1.1.1&port=1")]
    {
        let answer = world.send(method, target, "").await;
        assert_eq!((answer.status, &*answer.text()), (400, "caused: Param 'serviceName' is required.;"));
    }
    let answer = world.send("GET", "/v1/ns/api/clientBeat", "").await;
    assert_eq!((answer.status, &*answer.text()), (400, "caused: Param 'dom' is required.;"));
    world.node.set_switches(Switches { distro_enabled: false, ..Switches::default() });
    world.register(&foreign).await;
    assert!(world.has(&foreign), "with the switch off every server owns everything");
    assert_eq!(fake.asked(), [""; 0]);
}

#[tokio::test]
async fn every_listed_route_is_passed_on() {
    let Pair { world, fake, service } = Pair::saying(200, "ok").await;
    let routes = [
        ("POST", "/v1/ns/instance"),
        ("DELETE", "/v1/ns/instance"),
        ("PUT", "/v1/ns/instance"),
        ("PATCH", "/v1/ns/instance/"),
        ("PUT", "/v1/ns/instance/beat"),
        ("PUT", "/v1/ns/instance/metadata/batch"),
        ("DELETE", "/v1/ns/instance/metadata/batch"),
        ("GET", "/v1/ns/api/clientBeat"),
        ("PUT", "/v1/ns/health"),
        ("PUT", "/v1/ns/health/instance"),
        ("PUT", "/v1/ns/api/beat"),
        ("POST", "/v2/ns/instance"),
        ("DELETE", "/v2/ns/instance"),
        ("PUT", "/v2/ns/instance"),
        ("PUT", "/v2/ns/instance/beat"),
        ("PUT", "/v2/ns/health/instance"),
        ("POST", "/v3/client/ns/instance"),
        ("DELETE", "/v3/client/ns/instance"),
    ];
    for (method, path) in routes {
        let answer = world.send(method, &format!("{path}?dom={service}&x=1&x=2&encoding=GBK"), "").await;
        assert_eq!(answer.status, 200, "{method} {path}: {}", answer.text());
    }
    for ((method, path), asked) in routes.iter().zip(fake.asked()) {
        let expected = format!("{method} /nacos{path}?dom={service}&x=1&encoding=UTF-8&nofix=1 HTTP/1.1");
        assert_eq!(parts(&asked).0, expected);
    }
    assert_eq!((fake.asked().len(), fake.connections()), (routes.len(), 1));
}

#[tokio::test]
async fn what_a_member_passed_on_is_never_passed_on_again() {
    let Pair { world, fake, service } = Pair::saying(200, "ok").await;
    let target = instance_url(&service);
    for source in ["", "Request-Source: 10.9.9.9:8848\r\n"] {
        let answer = world.send("POST", &target, &format!("User-Agent: Nacos-Server:1.4.8\r\n{source}")).await;
        answer.assert_has(400, "\"message\":\"receive invalid redirect request from peer 127.0.0.1\"");
    }
    assert!(!world.has(&service));
    let source = format!("User-Agent: Nacos-Server:1.4.8\r\nRequest-Source: {}\r\n", fake.address);
    let answer = world.send("POST", &target, &source).await;
    assert_eq!((answer.status, world.has(&service)), (200, true));
    assert_eq!(fake.asked(), [""; 0]);
}

#[tokio::test]
async fn who_has_no_data_yet_leaves_what_a_server_of_its_kind_passes_on_to_that() {
    let members = Members::new(member(OWN), [member(SENDER)], 3);
    let world = World::serving(world::World::with_data(false, world::options(false), members, true)).await;
    let service = world.service(OWN);
    let target = instance_url(&service);
    let sender = format!("User-Agent: Nacos-Server:1.4.8\r\nRequest-Source: {SENDER}\r\n");
    let answer = world.send("POST", &target, &format!("{sender}Nacre-Client-Agent: x\r\n")).await;
    answer.assert_has(400, "receive invalid redirect request from peer");
    assert!(!world.has(&service));
    // Without the header `Nacre-Client-Agent`, the request comes from a Nacos node, which would pass a refusal on to
    // its client. So this node handles the request, although it doesn't have its data yet.
    let answer = world.send("POST", &target, &sender).await;
    assert_eq!((answer.status, world.has(&service)), (200, true), "{}", answer.text());
}

#[tokio::test]
async fn when_the_owner_is_gone_the_next_one_is_asked() {
    let (gone, fake) = (nobody().await, Fake::saying(200, "ok").await);
    let world = World::start(&[&gone, &fake.address]).await;
    let mut names = (0..1_000).map(|n| format!("s{n}"));
    let view = world.members().ownership();
    // Finds a service that belongs to the stopped node `gone`. Without that node, the service belongs to `next`.
    let mut owned = |next: &str| {
        let is = |view: &crate::cluster::ownership::Ownership, name: &str, owner: &str| {
            let name = format!("DEFAULT_GROUP@@{name}");
            matches!(view.owner(&name), Owner::Peer(peer) if **peer == *owner) || (owner == OWN && view.is_owner(&name))
        };
        let then = crate::cluster::ownership::Ownership::new(OWN.into(), [fake.address.as_str().into()], false);
        names.find(|name| is(&view, name, &gone) && is(&then, name, next)).unwrap()
    };
    let (other, own) = (owned(&fake.address), owned(OWN));
    let answer = world.register(&other).await;
    assert_eq!((answer.status, world.has(&other), fake.asked().len()), (200, false, 1));
    assert_eq!(world.members().state(&gone), Some(State::Down));
    assert!(!world.members().ownership().healthy().iter().any(|one| **one == *gone));
    let answer = world.register(&own).await;
    assert_eq!((answer.status, world.has(&own), fake.asked().len()), (200, true, 1));
}

#[tokio::test]
async fn when_the_owner_fails_the_request_is_handled_here() {
    let fake = Fake::start(|_, _| Does::Ends(b"HTTP/1.1 200".to_vec())).await;
    let Pair { world, fake, service } = Pair::with(fake).await;
    world.members().note_success(&fake.address);
    let answer = world.register(&service).await;
    assert_eq!((answer.status, &*answer.text(), world.has(&service)), (200, "ok", true));
    assert_eq!(world.members().state(&fake.address), Some(State::Suspicious));
    assert!(!world.members().ownership().is_owner(&format!("DEFAULT_GROUP@@{service}")));
    let answer = world.send("DELETE", &instance_url(&service), "").await;
    assert_eq!((answer.status, world.has(&service)), (200, false));
    assert_eq!(fake.asked().len(), 1, "who failed just now is not asked again");
    world.members().note_success(&fake.address);
    world.register(&service).await;
    assert_eq!(fake.asked().len(), 2);
}

#[tokio::test]
async fn an_owner_that_hangs_costs_two_seconds_once() {
    let Pair { world, fake, service } = Pair::with(Fake::start(|_, _| Does::Hangs).await).await;
    world.members().note_success(&fake.address);
    let begun = std::time::Instant::now();
    assert_eq!(world.register(&service).await.status, 200);
    assert!(world.has(&service) && begun.elapsed() >= BOUNDS.total);
    let begun = std::time::Instant::now();
    assert_eq!(world.register(&service).await.status, 200);
    assert!(begun.elapsed() < BOUNDS.total);
}

#[tokio::test]
async fn an_owner_that_thinks_otherwise_leaves_the_request_here() {
    let body = "{\"message\":\"receive invalid redirect request from peer 10.0.0.1\"}";
    let Pair { world, fake, service } = Pair::saying(400, body).await;
    let answer = world.register(&service).await;
    assert_eq!((answer.status, world.has(&service), fake.asked().len()), (200, true, 1));
}

#[tokio::test]
async fn an_owner_that_has_no_such_path_leaves_the_request_here() {
    for status_code in [404, 501] {
        let Pair { world, fake, service } = Pair::saying(status_code, "no such thing here").await;
        let answer = world.register(&service).await;
        assert_eq!((answer.status, world.has(&service), fake.asked().len()), (200, true, 1));
    }
}

#[tokio::test]
async fn no_place_no_passing_on() {
    let Pair { world, fake, service } = Pair::saying(200, "ok").await;
    let peers = world.node.app.cluster.as_ref().unwrap().peers().clone();
    let places: Vec<_> = std::iter::from_fn(|| peers.forward_permit(&fake.address)).collect();
    world.register(&service).await;
    assert_eq!((world.has(&service), fake.asked().len()), (true, 0));
    drop(places);
    world.register(&service).await;
    assert_eq!(fake.asked().len(), 1);
}

#[tokio::test]
async fn bodies_other_than_forms_are_kept_and_large_forms_stay_forms() {
    let Pair { world, fake, service } = Pair::saying(200, "ok").await;
    let target = instance_url(&service);
    world.send_body("PUT", &target, "application/json", "{\"a\":1}").await;
    let (first, headers, body) = parts(&fake.asked()[0]);
    assert!(first.ends_with("&port=80&encoding=UTF-8&nofix=1 HTTP/1.1"), "{first}");
    assert!(headers.contains(&"content-type: application/json".to_owned()), "{headers:?}");
    assert_eq!(body, "{\"a\":1}");
    let form = format!("metadata=k%3D{}", "v".repeat(MAX_QUERY_BYTES));
    world.send_body("PUT", &target, "application/x-www-form-urlencoded", &form).await;
    let (first, headers, body) = parts(&fake.asked()[1]);
    assert_eq!(first, "PUT /nacos/v1/ns/instance HTTP/1.1");
    assert!(
        headers.contains(&"content-type: application/x-www-form-urlencoded;charset=UTF-8".to_owned()),
        "{headers:?}"
    );
    assert_eq!(body, format!("serviceName={service}&ip=10.1.0.1&port=80&{form}&encoding=UTF-8&nofix=1"));
    // A Nacos node ignores a form in the body of a `POST`, so this node handles the request itself. A nacre node reads
    // the form.
    world.send_body("POST", &target, "application/x-www-form-urlencoded", &form).await;
    assert_eq!((fake.asked().len(), world.has(&service)), (2, true));
    world.meet_nacre(&fake.address);
    world.send_body("POST", &target, "application/x-www-form-urlencoded", &form).await;
    assert_eq!(fake.asked().len(), 3);
    assert!(fake.asked()[2].ends_with("&encoding=UTF-8&nofix=1"));
}

#[tokio::test]
async fn an_owner_of_this_kind_hears_who_asks_and_its_words_are_kept() {
    for (label, kept) in [
        ("text/plain;charset=UTF-8", "text/plain;charset=UTF-8"),
        ("application/json", "application/json"),
        ("image/png", "application/json;charset=UTF-8"),
    ] {
        let answer = format!("HTTP/1.1 200 OK\r\nContent-Type: {label}\r\nContent-Length: 2\r\n\r\nok");
        let fake = Fake::start(move |_, _| Does::Says(answer.clone().into_bytes())).await;
        let Pair { world, fake, service } = Pair::with(fake).await;
        let agents = "User-Agent: Nacos-Java-Client:v1.4.8\nNacre-Client-Agent: x";
        let answer = world.send("POST", &instance_url(&service), agents).await;
        assert!(answer.head.to_lowercase().contains("content-type: application/json;charset=utf-8\r\n"), "{answer:?}");
        world.meet_nacre(&fake.address);
        let answer = world.send("POST", &instance_url(&service), agents).await;
        assert_eq!(answer.header("Content-Type"), Some(kept));
        let (_, headers, _) = parts(&fake.asked()[1]);
        let agents: Vec<_> = headers.iter().filter(|header| header.starts_with("nacre-client-agent")).collect();
        assert_eq!(agents, ["nacre-client-agent: Nacos-Java-Client:v1.4.8"]);
    }
}

#[tokio::test]
async fn a_beat_of_an_instance_that_its_new_owner_lacks_is_taken_here() {
    // The router treats all these paths as the route for heartbeats.
    let paths = ["/v1/ns/instance/beat", "/v1/ns/instance/beat/", "/v1/ns/instance/bea%74", "/v1/ns/api/beat"];
    let newer_paths = ["/v3/client/ns/instance"];
    for (method, paths, unknown, good) in [
        ("PUT", &paths[..], "{\"code\":20404}", "\"code\":10200"),
        ("POST", &newer_paths, "{\"code\":21003}", "\"code\":0"),
    ] {
        let Pair { world, fake, service } = Pair::saying(200, unknown).await;
        world.meet_nacre(&fake.address);
        let target = |path: &str| format!("{path}?serviceName={service}&ip=10.1.0.1&port=80&heartBeat=true");
        for path in paths {
            let answer = world.send(method, &target(path), "").await.text();
            assert!(answer.contains(unknown.trim_matches(['{', '}'])), "{path}: nobody has the instance: {answer}");
        }
        world.node.app.registry.apply(Row::Instance(key(&service), Some(Default::default())), 1, false);
        for path in paths {
            let answer = world.send(method, &target(path), "").await.text();
            assert!(answer.contains(good), "{path}: {answer}");
        }
        assert_eq!(fake.asked().len(), 2 * paths.len());
    }
}

#[tokio::test]
async fn many_parameters_are_sent_once_each() {
    let Pair { world, fake, service } = Pair::saying(200, "ok").await;
    let pairs: Vec<String> = (0..100).map(|n| format!("p{}={n}", n % 50)).collect();
    world.send("PUT", &format!("/v1/ns/instance?serviceName={service}&{}", pairs.join("&")), "").await;
    let (first, ..) = parts(&fake.asked()[0]);
    assert!(
        first.contains(&pairs[..50].join("&")) && first.ends_with("&p49=49&encoding=UTF-8&nofix=1 HTTP/1.1"),
        "{first}"
    );
}

#[tokio::test]
async fn only_callers_that_may_are_passed_on_and_then_in_the_name_of_this_server() {
    let fake = Fake::saying(200, "ok").await;
    let world = World::asking(&[&fake.address], true).await;
    let service = world.service(&fake.address);
    let answer = world.register(&service).await;
    assert_eq!((answer.status, fake.asked().len()), (403, 0));
    let answer = world.send("POST", &instance_url(&service), "X-Identity: secret\r\n").await;
    assert_eq!((answer.status, fake.asked().len()), (200, 1));
    assert_eq!(fake.asked()[0].matches("x-identity: secret\r\n").count(), 1);
}
