//! Tests incidents and their notifications, with a receiver on the loopback interface.

use std::collections::HashSet;
use std::process::Command;
use std::sync::atomic::AtomicBool;
use std::sync::atomic::Ordering::Relaxed;
use std::sync::{Arc, Mutex};
use std::time::Duration;

use base64::Engine as _;
use hmac::{Hmac, KeyInit, Mac};
use serde_json::Value;

use super::{KEEP, PATIENCE, entries, lines, run, wait_for_lines};
use crate::auth::{PROPERTIES, Site};
use crate::cluster::trio::Trio;
use crate::metrics::OPENED;
use crate::program::{execute, nacre, succeed};
use crate::receiver::{CLOSE, ReceivedRequest, reply, serve};
use crate::requests::Requests;
use crate::server::Server;
use crate::wait::{wait_for_count, wait_for_part, wait_for_value, wait_until};

/// An instance with these metadata is gone a second after its registration.
const DYING: &str =
    "metadata=preserved.heart.beat.interval=500,preserved.heart.beat.timeout=1000,preserved.ip.delete.timeout=1000";

/// Takes notifications, or refuses them with status 200 as chats do.
#[derive(Clone, Default)]
struct Receiver {
    url: String,
    refuses: Arc<AtomicBool>,
    /// The body of each request, and whether it was taken.
    requests: Arc<Mutex<Vec<(Value, bool)>>>,
}

impl Receiver {
    fn start() -> Self {
        let receiver = Self::default();
        let shared = receiver.clone();
        let address = serve(move |request| shared.answer(request));
        Self { url: format!("http://{address}/hook"), ..receiver }
    }

    fn answer(&self, request: &ReceivedRequest) -> Option<String> {
        let [id, time, signature] =
            ["id", "timestamp", "signature"].map(|name| request.header(&format!("webhook-{name}")).expect(name));
        let signed = format!("{id}.{time}.{}", String::from_utf8_lossy(&request.body));
        let mac = Hmac::<sha2::Sha256>::new_from_slice(b"key").unwrap().chain_update(signed).finalize().into_bytes();
        let is_signed = signature == format!("v1,{}", base64::engine::general_purpose::STANDARD.encode(mac));
        let is_taken = is_signed && !self.refuses.load(Relaxed);
        self.requests.lock().unwrap().push((serde_json::from_slice(&request.body).ok()?, is_taken));
        Some(reply(200, CLOSE, &format!("{{\"errcode\":{}}}", u8::from(!is_taken))))
    }

    fn properties(&self, outage_ms: u64) -> String {
        format!(
            "{OPENED}\nnacre.journal.outage-ms={outage_ms}\nnacre.notify.url={}\nnacre.notify.secret=key\n",
            self.url
        )
    }

    /// Returns the entries of each message that was taken.
    fn taken(&self) -> Vec<Vec<String>> {
        let requests = self.requests.lock().unwrap();
        let taken = requests.iter().filter(|(_, is_taken)| *is_taken);
        taken.map(|(body, _)| lines(body["entries"].as_array().unwrap(), "kind name action")).collect()
    }

    fn wait_for(&self, line: &str) {
        wait_until(2 * PATIENCE, line, || {
            let taken = self.taken();
            if taken.concat().iter().any(|one| one == line) { Ok(()) } else { Err(format!("{taken:?}")) }
        });
    }

    fn wait_for_refusals(&self, count: usize) {
        let refused = || self.requests.lock().unwrap().iter().filter(|(_, is_taken)| !is_taken).count();
        wait_for_count(2 * PATIENCE, "refused attempts", count, refused);
    }
}

/// Registers two instances that die together. A single short-lived one would be a job.
fn register_dying_pair(server: &Server, service: &str, metadata: &str) {
    server.register(service, "10.0.0.1", 80, KEEP);
    server.register(service, "10.0.0.2", 80, metadata);
    server.register(service, "10.0.0.1", 80, metadata);
}

#[test]
fn an_outage_is_shown_and_sent_once_and_outlasts_a_restart() {
    let receiver = Receiver::start();
    let mut server = Server::configured(&[], &receiver.properties(2_000));
    let home = server.home().display().to_string();
    receiver.refuses.store(true, Relaxed);
    for service in ["retired", "needed"] {
        server.register(service, "10.0.0.1", 80, KEEP);
    }
    subscribe(&server, "needed");
    for service in ["retired", "needed"] {
        server.change("DELETE", &format!("/v1/ns/instance?serviceName={service}&ip=10.0.0.1&port=80"));
    }
    wait_for_lines(&server, "kind=outage", "name action cause", &["needed began request"]);
    let overview = server.fetch("/").text();
    assert!(overview.contains("No usable instance since") && !overview.contains("All services are well"), "{overview}");
    server.register("job", "10.0.0.1", 80, DYING);
    register_dying_pair(&server, "dead", DYING);
    let began = ["needed began request", "dead began silence"];
    wait_for_lines(&server, "kind=outage", "name action cause", &began);
    let metrics = server.fetch("/actuator/prometheus").text();
    assert!(
        metrics.contains(r#"nacre_service_outage{namespace_id="public",group="DEFAULT_GROUP",service_name="dead""#),
        "{metrics}"
    );
    receiver.wait_for_refusals(2);
    run(&["notify", "test", "--home", &home]).is(1, &["errcode"]);

    server.kill9();
    receiver.refuses.store(false, Relaxed);
    server.restart();
    receiver.wait_for("outage dead began");
    server.register("dead", "10.0.0.1", 80, KEEP);
    server.change("DELETE", "/v1/journal/outage?serviceName=needed");
    assert_eq!(server.ask("DELETE", "/v1/journal/outage?serviceName=retired").status, 400);
    receiver.wait_for("outage dead ended");
    receiver.wait_for("outage needed dismissed");
    assert_eq!(receiver.taken()[0], ["outage needed began", "outage dead began"]);
    assert_eq!(receiver.taken().concat().len(), 4);
    assert!(server.fetch("/").text().contains("All services are well"));
    run(&["notify", "test", "--home", &home]).is(0, &[]);
}

#[test]
fn instances_that_die_while_the_node_is_down_are_an_outage_and_those_that_return_are_none() {
    let mut server = Server::configured(&[], "nacre.journal.outage-ms=1000\nnacre.restore.max-downtime-ms=0");
    for service in ["dead", "alive"] {
        [80, 81].into_iter().for_each(|port| server.register(service, "10.0.0.1", port, KEEP));
    }
    server.term();
    std::thread::sleep(Duration::from_millis(20));
    server.restart();
    // Applications have ten times the wait before an outage to start.
    std::thread::sleep(Duration::from_secs(3));
    server.change("PUT", "/v1/ns/instance/beat?serviceName=alive&ip=10.0.0.1&port=80");
    wait_for_lines(&server, "kind=outage", "name action cause", &["dead began downtime"]);
}

#[test]
fn a_node_reports_its_own_crash_loop_and_then_that_it_is_well() {
    let receiver = Receiver::start();
    let mut server = Server::configured(&[], &(receiver.properties(1_000) + "nacre.incidents.unstable-ms=20000"));
    for end in [Server::term_and_restart as fn(&mut Server); 3].into_iter().chain([Server::crash as _; 3]) {
        std::thread::sleep(Duration::from_millis(1_500));
        assert_eq!(entries(&server, "kind=trouble"), [] as [Value; 0]);
        end(&mut server);
    }
    receiver.wait_for("trouble crashes ended");
    let requests = receiver.requests.lock().unwrap();
    let texts: Vec<_> = requests.iter().map(|(body, _)| body["text"].as_str().unwrap()).collect();
    assert!(texts.len() == 2 && texts[0].starts_with("nacre NODE ALERT: crashes, "), "{texts:?}");
    assert!(texts[1].starts_with("nacre OK: ") && texts[1].ends_with("the node has stopped crashing"), "{texts:?}");
}

fn with_stored_incidents(name: &str) -> Server {
    let archive = format!("{}/tests/upgrade/data/incidents/{name}.tar.gz", env!("CARGO_MANIFEST_DIR"));
    let mut server = Server::stopped(&[], |home| {
        succeed(Command::new("tar").args(["-xzf", &archive, "-C"]).arg(home));
    });
    server.configure(
        "nacre.journal.outage-ms=1000\nnacre.incidents.unstable-ms=1000\nnacre.journal.retention-days=36500",
    );
    server.restart();
    server
}

/// The program of commit c934824e was killed during the outage of a service whose four instances had deregistered.
#[test]
fn a_stored_incident_keeps_the_usual_number_that_it_began_with() {
    let server = with_stored_incidents("sized");
    server.register("down", "127.0.0.1", 1, KEEP);
    wait_for_part(PATIENCE, "closed with 1 of 4 instances", || {
        lines(&entries(&server, "kind=outage"), "detail").concat()
    });
}

/// Each program was killed with three open incidents. The first has the memos of 0.5.0, and is that of commit 46568dbc.
/// The second is that of commit 5d288f2a.
#[test]
fn stored_incidents_go_on_and_end() {
    for name in ["earlier", "killed"] {
        let mut server = with_stored_incidents(name);
        for (service, port) in [("down", 1), ("down", 2), ("unstable", 1), ("unstable", 2), ("reduced", 1)] {
            server.register(service, "127.0.0.1", port, KEEP);
        }
        // Entries are in the order of their dates, and this machine's clock may be behind that of the archive.
        let wait_for_end = |server: &Server, service: &str| {
            let query = format!("kind=outage,incident&serviceName={service}");
            wait_for_part(PATIENCE, "ended", || lines(&entries(server, &query), "action").concat());
        };
        ["down", "unstable"].into_iter().for_each(|service| wait_for_end(&server, service));
        assert!(server.fetch("/").text().contains("Only 1 of 2 instances"), "{name}");
        server.crash();
        [1, 2].into_iter().for_each(|port| server.register("reduced", "127.0.0.1", port, KEEP));
        wait_for_end(&server, "reduced");
        let all = entries(&server, "kind=outage,incident");
        let references: HashSet<_> = all.iter().map(|entry| (&entry["name"], &entry["reference"])).collect();
        assert_eq!((all.len(), references.len()), (6, 3), "{name}: {all:#?}");
    }
}

#[test]
fn a_member_that_gets_no_answers_begins_no_outage() {
    let trio = Trio::start("nacre.journal.outage-ms=10000");
    register_dying_pair(&trio.servers[2], "elsewhere", &DYING.replace("delete.timeout=1000", "delete.timeout=3000"));
    trio.servers[..2].iter().for_each(|server| server.signal("STOP"));
    // This takes longer than the outage would.
    let troubles = || lines(&entries(&trio.servers[2], "kind=trouble&name=unfit"), "action");
    wait_for_value(2 * PATIENCE, "a trouble", ["began"], troubles);
    let outages = entries(&trio.servers[2], "kind=outage");
    trio.servers[..2].iter().for_each(|server| server.signal("CONT"));
    assert_eq!(outages, [] as [Value; 0]);
}

#[test]
fn a_cluster_sends_an_outage_once_although_its_sender_dies_and_none_for_a_rolling_restart() {
    let receiver = Receiver::start();
    let mut trio = Trio::start(&receiver.properties(15_000));
    trio.servers[0].register("steady", "10.0.0.1", 80, KEEP);
    receiver.refuses.store(true, Relaxed);
    register_dying_pair(&trio.servers[1], "dead", DYING);
    receiver.wait_for_refusals(1);
    let sender = receiver.requests.lock().unwrap()[0].0["node"].as_str().unwrap().to_owned();
    let sender = trio.addresses().iter().position(|address| address.to_string() == sender).unwrap();
    trio.kill9(&[sender]);
    receiver.refuses.store(false, Relaxed);
    receiver.wait_for("outage dead began");
    trio.start_again(&[sender]);
    for member in 0..3 {
        trio.servers[member].term();
        trio.start_again(&[member]);
    }
    trio.servers[2].change("DELETE", "/v1/journal/outage?serviceName=dead");
    receiver.wait_for("outage dead dismissed");
    for server in &trio.servers {
        wait_for_lines(server, "kind=outage", "name action", &["dead began", "dead dismissed"]);
        wait_until(PATIENCE, "nothing waits", || {
            let metrics = server.fetch("/actuator/prometheus").text();
            let line = metrics.lines().find(|line| line.starts_with("nacre_notifications_waiting")).unwrap();
            if line.ends_with(" 0") || line.ends_with(" 0.0") { Ok(()) } else { Err(line.to_owned()) }
        });
        assert_eq!(entries(server, "kind=trouble"), [] as [Value; 0]);
    }
    assert_eq!(receiver.taken().concat(), ["outage dead began", "outage dead dismissed"]);
}

/// Lets 127.0.0.1 listen to a configuration for a moment. `query` may have a token.
fn listen(server: &Server, data_id: &str, query: &str) {
    server.change("POST", &format!("/v1/cs/configs/listener?Listening-Configs={data_id}%02G%02%01&{query}"));
}

#[test]
fn a_cluster_tells_of_a_crash_loop_once_with_its_suspect_until_the_service_is_deleted() {
    let receiver = Receiver::start();
    let trio = Trio::start(&receiver.properties(2_000));
    trio.servers[0].register("pay", "10.0.0.1", 80, KEEP);
    for data_id in ["pay.yaml", "unheard.yaml"] {
        trio.servers[2].change("POST", &format!("/v1/cs/configs?dataId={data_id}&group=G&content=a"));
    }
    listen(&trio.servers[2], "pay.yaml", "");
    for server in &trio.servers {
        server.register("pay", "127.0.0.1", 1, DYING);
        // Each crash is a moment of its own.
        std::thread::sleep(Duration::from_secs(6));
    }
    receiver.wait_for("incident pay began");
    let text = receiver.requests.lock().unwrap()[0].0["text"].to_string();
    assert!(
        text.contains("s after configuration public/G/pay.yaml was published") && !text.contains("unheard"),
        "{text}"
    );
    trio.servers.iter().for_each(|server| wait_for_lines(server, "kind=incident", "action", &["began"]));
    trio.servers[1].change("DELETE", "/v1/ns/service?serviceName=pay");
    trio.servers.iter().for_each(|server| wait_for_lines(server, "kind=incident", "action", &["began", "ended"]));
    receiver.wait_for("incident pay ended");
    assert_eq!(receiver.taken(), [["incident pay began"], ["incident pay ended"]]);
}

#[test]
fn suspects_outlast_a_restart_and_need_the_right_to_read_them() {
    let mut site =
        Site::start_with(&format!("{PROPERTIES}\nnacre.journal.outage-ms=1000\nnacre.incidents.reduced-ms=1000"), &[]);
    let ann = site.user("ann", "secret-password", &[("dev:*:*", "r")]);
    let admin = format!("accessToken={}", site.admin);
    site.server.change("POST", &format!("/v1/cs/configs?dataId=hidden&group=G&content=a&{admin}"));
    listen(&site.server, "hidden", &admin);
    for (port, life) in [(1, KEEP), (2, DYING)] {
        site.server.register("s", "127.0.0.1", port, &format!("namespaceId=dev&{life}&{admin}"));
    }
    wait_for_lines(&site.server, &format!("kind=incident&{admin}"), "action", &["began"]);
    site.server.crash();
    for (token, may_see) in [(&site.admin, true), (&ann, false)] {
        for page in ["/v1/journal?kind=incident", "/service?namespaceId=dev&serviceName=s"] {
            wait_until(PATIENCE, page, || {
                let text = site.by(token, "GET", page).text();
                let is_named = text.contains(r#""name":"hidden""#) || text.contains(">hidden<");
                if text.contains("reduced") && is_named == may_see { Ok(()) } else { Err(text) }
            });
        }
    }
}

#[test]
fn a_cluster_tells_once_of_a_service_below_its_minimum_in_a_namespace_that_is_chosen_by_name() {
    let receiver = Receiver::start();
    let chosen = "nacre.notify.namespaces=Shop\nnacre.incidents.mute=Shop/muted\nnacre.notify.console-url=http://c/nacos\n\
         nacre.notify.kinds=incident";
    let trio = Trio::start(&format!("{}nacre.incidents.reduced-ms=2000\n{chosen}", receiver.properties(2_000)));
    let server = &trio.servers[0];
    server.change("POST", "/v1/console/namespaces?customNamespaceId=7f&namespaceName=Shop");
    let service = |name, minimum| format!("/v1/ns/service?serviceName={name}&metadata=nacre.min-instances={minimum}");
    for wrong in ["two", "-1", "1.5"] {
        assert_eq!(server.ask("POST", &service("cart", wrong)).status, 400, "{wrong}");
    }
    for name in ["elsewhere", "muted&namespaceId=7f", "cart&namespaceId=7f"] {
        server.change("POST", &service(name, "1"));
    }
    receiver.wait_for("incident cart began");
    let text = receiver.requests.lock().unwrap()[0].0["text"].to_string();
    assert!(text.contains("incident Shop/DEFAULT_GROUP/cart began: reduced to 0 of 1 needed"), "{text}");
    assert!(text.contains("http://c/nacos/service?namespaceId=7f&"), "{text}");
    trio.servers[1].register("cart", "10.0.0.1", 80, &format!("namespaceId=7f&{KEEP}"));
    receiver.wait_for("incident cart ended");
    assert_eq!(receiver.taken(), [["incident cart began"], ["incident cart ended"]]);
}

#[test]
fn a_message_says_that_the_provider_has_left_the_chosen_namespace() {
    let receiver = Receiver::start();
    let server = Server::configured(&[], &(receiver.properties(3_000) + "nacre.notify.namespaces=prod"));
    server.change("POST", "/v1/ns/service?namespaceId=prod&serviceName=stock&metadata=nacre.min-instances=1");
    server.register("stock", "10.0.0.1", 80, &format!("namespaceId=prod&{DYING}"));
    let last_action = || lines(&entries(&server, "kind=instance"), "action").pop().unwrap_or_default();
    wait_for_value(PATIENCE, "the expiry", "expired", last_action);
    server.register("stock", "10.0.0.1", 80, KEEP);
    receiver.wait_for("outage stock began");
    let text = receiver.requests.lock().unwrap()[0].0["text"].to_string();
    assert!(text.contains("its provider seems to have moved to service public/DEFAULT_GROUP/stock"), "{text}");
}

fn subscribe(server: &Server, service: &str) {
    let route = format!("/v1/ns/instance/list?serviceName={service}&udpPort=9&clientIP=127.0.0.1&app=shop");
    assert_eq!(server.ask_with("GET", &route, &[("User-Agent", "Nacos-Java-Client:v1.4.2")]).status, 200);
}

/// Lets a service have two instances, so that it is no job, and deregisters them.
fn run_and_shut_down(server: &Server, service: &str) {
    [1, 2].into_iter().for_each(|port| server.register(service, "10.0.0.1", port, KEEP));
    wait_for_lines(server, &format!("kind=instance&serviceName={service}"), "action", &["registered"; 2]);
    for port in [1, 2] {
        server.change("DELETE", &format!("/v1/ns/instance?serviceName={service}&ip=10.0.0.1&port={port}"));
    }
}

/// Keeps subscribing to the `services` until the journal has this many entries about outages.
fn subscribe_until(server: &Server, services: &[&str], count: usize) {
    wait_for_count(3 * PATIENCE, "outages", count, || {
        services.iter().for_each(|service| subscribe(server, service));
        entries(server, "kind=outage").len()
    });
}

#[test]
fn a_service_that_is_missing_after_a_restart_is_down_unless_it_was_dismissed() {
    let mut server = Server::configured(&[], "nacre.journal.outage-ms=1000");
    run_and_shut_down(&server, "missing");
    subscribe(&server, "dismissed");
    run_and_shut_down(&server, "dismissed");
    subscribe_until(&server, &["dismissed"], 1);
    server.change("DELETE", "/v1/journal/outage?serviceName=dismissed");
    subscribe_until(&server, &[], 2);
    server.kill9();
    server.restart();
    subscribe_until(&server, &["unknown", "dismissed", "missing"], 3);
    wait_for_lines(&server, "kind=outage", "name action", &["dismissed began", "dismissed dismissed", "missing began"]);
    assert!(server.fetch("/").text().contains("No usable instance. Expected since"));
}

#[test]
fn all_members_take_over_the_outage_that_one_has_found_by_the_state() {
    let receiver = Receiver::start();
    let trio = Trio::start(&(receiver.properties(1_000) + "nacre.notify.kinds=outage"));
    run_and_shut_down(&trio.servers[0], "missing");
    // When a later loss has become an outage, the members have dropped the first one.
    register_dying_pair(&trio.servers[0], "later", DYING);
    receiver.wait_for("outage later began");
    subscribe_until(&trio.servers[1], &["missing"], 2);
    receiver.wait_for("outage missing began");
    let wait_for_all = |actions: &[&str]| {
        trio.servers
            .iter()
            .for_each(|server| wait_for_lines(server, "kind=outage&serviceName=missing", "action", actions));
    };
    wait_for_all(&["began"]);
    trio.servers[2].change("DELETE", "/v1/journal/outage?serviceName=missing");
    wait_for_all(&["began", "dismissed"]);
    receiver.wait_for("outage missing dismissed");
    assert_eq!(receiver.taken().concat(), ["outage later began", "outage missing began", "outage missing dismissed"]);
}

#[test]
fn a_notification_goes_the_one_way_that_the_variables_name() {
    // One socket is both the proxy and the receiver. The address 0.0.0.0 leads to it, and is not exempt as loopback.
    let seen = Arc::new(Mutex::new(Vec::new()));
    let lines = Arc::clone(&seen);
    let address = serve(move |request| {
        lines.lock().unwrap().push(format!("{} {}", request.method, request.target));
        Some(reply(502, CLOSE, ""))
    });
    let (direct, forwarded, tunnel) = ("POST /hook", "POST http://0.0.0.0:", "CONNECT 0.0.0.0:");
    for (start, variables, expected) in [
        ("http://0.0.0.0", "HTTP_PROXY=@", forwarded),
        ("http://0.0.0.0", "http_proxy=http://@/", forwarded),
        ("http://0.0.0.0", "HTTPS_PROXY=@", direct),
        ("http://0.0.0.0", "ALL_PROXY=@", forwarded),
        ("http://0.0.0.0", "http_proxy=@;NO_PROXY=localhost, 0.0.0.0/24", direct),
        ("http://0.0.0.0", "http_proxy=@;no_proxy=*", direct),
        ("http://127.0.0.1", "http_proxy=@", direct),
        ("http://localhost", "ALL_PROXY=@", direct),
        ("https://0.0.0.0", "https_proxy=@", tunnel),
    ] {
        let home = tempfile::tempdir().unwrap();
        let url = format!("nacre.notify.url={start}:{}/hook", address.port());
        std::fs::create_dir(home.path().join("conf")).unwrap();
        std::fs::write(home.path().join("conf/application.properties"), url).unwrap();
        let variables = variables.replace('@', &address.to_string());
        let mut command = nacre();
        command.env_clear().envs(variables.split(';').filter_map(|one| one.split_once('=')));
        execute(command.args(["notify", "test", "--home"]).arg(home.path())).is(1, &["not delivered"]);
        let seen = std::mem::take(&mut *seen.lock().unwrap());
        assert!(seen.len() == 1 && seen[0].starts_with(expected), "{variables}: {seen:?}");
    }
}
