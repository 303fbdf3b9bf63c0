//! Tests of the log files: what they contain, how long they are kept, and that clients can't forge lines.

use std::collections::BTreeMap;
use std::fs;
use std::time::Duration;

use regex::Regex;

use crate::client::{Client, encode, form};
use crate::push::{JAVA, Subscriber};
use crate::requests::Requests;
use crate::server::Server;
use crate::wait::{wait_for_condition, wait_for_ok};

/// Turns on the access log.
pub(crate) const ACCESS: &str = "server.tomcat.accesslog.enabled=true\n";
const WAIT: Duration = Duration::from_secs(20);

/// The contents of all log files by file name.
pub(crate) fn log_files(server: &Server) -> BTreeMap<String, String> {
    let Ok(folder) = fs::read_dir(server.home().join("logs")) else { return BTreeMap::new() };
    let read = |entry: fs::DirEntry| {
        let text = String::from_utf8_lossy(&fs::read(entry.path()).expect("a log file")).into_owned();
        (entry.file_name().into_string().expect("a plain name"), text)
    };
    folder.map(|entry| read(entry.expect("an entry"))).collect()
}

/// The content of the log file with this name, or an empty text if it doesn't exist.
fn log(server: &Server, name: &str) -> String {
    log_files(server).remove(&format!("{name}.log")).unwrap_or_default()
}

/// The whole access log.
fn access_log(server: &Server) -> String {
    log_files(server).into_iter().filter(|(name, _)| name.starts_with("access_log.")).map(|(_, text)| text).collect()
}

/// Waits for a line that contains all `parts` in a log whose name begins with `name`. Returns the number of such lines.
pub(crate) fn wait_for_line(server: &Server, name: &str, parts: &[&str]) -> usize {
    wait_for_ok(WAIT, &format!("{parts:?} in {name}"), || {
        let files = log_files(server).into_iter().filter(|(file, _)| file.starts_with(name));
        let text: String = files.map(|(_, text)| text).collect();
        let count = text.lines().filter(|line| parts.iter().all(|part| line.contains(part))).count();
        if count > 0 { Ok(count) } else { Err(text) }
    })
}

#[test]
fn changes_are_logged_in_the_files_and_words_of_nacos() {
    let mut server = Server::configured(
        &[],
        "nacos.naming.empty-service.clean.initial-delay-ms=10\nnacos.naming.empty-service.clean.period-time-ms=200\n",
    );
    let mut client = server.client();
    let silent = "preserved.heart.beat.timeout=600,preserved.ip.delete.timeout=8000";
    client.register("orders", "10.0.0.1", 80, &form(&[("metadata", silent)]));
    let has = |name: &str, words: &str| log(&server, name).contains(words);
    wait_for_condition(WAIT, "an unhealthy instance", || has("naming-event", "{IP-DISABLED}"));
    let beat = [("serviceName", "orders"), ("ip", "10.0.0.1"), ("port", "80")];
    assert_eq!(client.call("PUT", "/v1/ns/instance/beat", &beat).status, 200);
    wait_for_condition(WAIT, "a healthy instance", || has("naming-event", "{IP-ENABLED}"));
    wait_for_condition(WAIT, "the end of the service", || has("naming-server", "services are automatically cleaned"));
    assert_eq!(client.call("POST", "/v1/ns/instance", &[("serviceName", "orders")]).status, 400);
    assert!(server.term().success(), "{}", server.log());

    let place = "namespace: public, service: DEFAULT_GROUP@@orders";
    for (name, words) in [
        ("nacos", "Nacos started successfully in stand alone mode. use embedded storage"),
        ("nacos", "INFO stopped"),
        ("nacos-cluster", "[serverlist] updated to : ["),
        ("naming-event", &format!("[IP-UPDATED] {{IP-NEW}} {place}, ip: 10.0.0.1:80@DEFAULT")),
        ("naming-event", &format!("{{IP-DISABLED}} {place}, ip: 10.0.0.1:80@DEFAULT, no beat came")),
        ("naming-event", &format!("{{IP-ENABLED}} {place}, ip: 10.0.0.1:80@DEFAULT, a beat came")),
        ("naming-event", &format!("[IP-UPDATED] {{IP-DEAD}} {place}, ip: 10.0.0.1:80@DEFAULT")),
        ("naming-server", &format!("[NEW-SERVICE] {place}")),
        ("naming-server", &format!("[AUTO-DELETE-IP] {place}, ip: 10.0.0.1:80@DEFAULT")),
        ("naming-server", &format!("[DEAD-SERVICE] {place}")),
        ("naming-server", "POST /nacos/v1/ns/instance?serviceName=orders from 127.0.0.1 answered 400: caused: "),
    ] {
        assert!(log(&server, name).contains(words), "{words} is not in {name}.log:\n{}", log(&server, name));
    }
    let line = Regex::new(r"^\d{4}-\d\d-\d\d \d\d:\d\d:\d\d,\d{3} (ERROR|WARN|INFO) \S").expect("an expression");
    for (name, text) in log_files(&server).iter().filter(|(name, _)| !name.starts_with("access_log.")) {
        assert!(
            text.ends_with("\n\n") && text.trim_end().split("\n\n").all(|one| line.is_match(one)),
            "{name}:\n{text}"
        );
    }
    assert!(!server.log().contains("IP-DISABLED"), "changes are not for the console:\n{}", server.log());
}

#[test]
fn the_access_log_has_the_format_of_nacos() {
    let mut server = Server::configured(&[], ACCESS);
    let mut client = server.client();
    let nodes = client.ask_with("GET", "/v1/core/cluster/simple/nodes", &[("User-Agent", "curl/7.88.1")]);
    let source = [("User-Agent", "Nacos-Java-Client:v1.4.2"), ("Request-Source", "Naming é\t\"x")];
    client.ask_with("GET", "/v1/ns/instance/list?serviceName=a&accessToken=geheim&password=geheim", &source);
    let forged = format!("/v1/ns/instance?serviceName={}&ip=1.1.1.1&port=1", encode("a\n1.1.1.1 - - \u{1b}[31m"));
    assert_eq!(client.ask("POST", &forged).status, 400);
    assert!(server.term().success(), "{}", server.log());
    let log = access_log(&server);
    let start = r"(?m)^127\.0\.0\.1 - - \[\d\d/[A-Z][a-z]{2}/\d{4}:\d\d:\d\d:\d\d [+-]\d{4}\] ";
    let bytes = nodes.body.len();
    for line in [
        format!(r#""GET /nacos/v1/core/cluster/simple/nodes HTTP/1\.1" 200 {bytes} \d+ curl/7\.88\.1 -$"#),
        r#""GET \S+\?serviceName=a&accessToken=\*\*\*&password=\*\*\* HTTP/1\.1" 200 \d+ \d+ Nacos-Java-Client:v1\.4\.2 Naming \\xc3\\xa9\\t\\"x$"#.to_owned(),
        r#""POST /nacos/v1/ns/instance\?serviceName=a%0A\S+ HTTP/1\.1" 400 \d+ \d+ - -$"#.to_owned(),
    ] {
        assert!(Regex::new(&format!("{start}{line}")).expect("an expression").is_match(&log), "{line}\n{log}");
    }
    for (name, text) in log_files(&server) {
        assert!(!text.contains('\u{1b}') && !text.contains("geheim"), "{name}: {text}");
        let forged = text.lines().filter(|line| line.starts_with("1.1.1.1")).count();
        assert_eq!(forged, 0, "{name}: {text}");
    }
}

#[test]
fn log_files_are_rotated_and_old_ones_deleted() {
    let properties = format!("{ACCESS}nacre.log.max-file-bytes=4KB\nnacre.log.access-max-total-bytes=32KB\n");
    let mut server = Server::prepared(&[], &properties);
    let logs = server.home().join("logs");
    fs::create_dir(&logs).expect("a folder for logs");
    for name in ["nacos.log.2020-01-01.0", "access_log.2020-01-01.log", "notes.log.2020-01-01.0"] {
        fs::write(logs.join(name), "old\n").expect("an old file");
    }
    server.restart();
    let mut client = server.client();
    for number in 0..600 {
        client.fetch(&format!("/v1/ns/instance/list?serviceName=service-{number}"));
        if number % 100 == 99 {
            // Lines are written in groups. This pause is longer than a line may wait, so that there are several groups.
            std::thread::sleep(Duration::from_millis(120));
        }
    }
    assert!(server.term().success(), "{}", server.log());
    let files = log_files(&server);
    assert!(files.contains_key("notes.log.2020-01-01.0") && !files.contains_key("nacos.log.2020-01-01.0"));
    let access: Vec<(&String, usize)> = files
        .iter()
        .filter(|(name, _)| name.starts_with("access_log."))
        .map(|(name, text)| (name, text.len()))
        .collect();
    let name = Regex::new(r"^access_log\.\d{4}-\d\d-\d\d\.log(\.\d+)?$").expect("an expression");
    assert!(access.iter().all(|(file, bytes)| name.is_match(file) && *bytes <= 4096), "{access:?}");
    let total: usize = access.iter().map(|(_, bytes)| bytes).sum();
    assert!((16 << 10..=32 << 10).contains(&total), "{access:?}");
    let log = access_log(&server);
    assert!(log.contains("serviceName=service-599 ") && !log.contains("serviceName=service-1 "), "the oldest go first");
    assert!(log.lines().all(|line| line.starts_with("127.0.0.1 - - [") && line.ends_with(" - -")), "{log}");
}

#[test]
fn levels_of_log_files_can_be_changed_live() {
    let mut server = Server::start(&[]);
    let mut client = server.client();
    let subscriber = Subscriber::at("127.0.0.1", JAVA);
    let port = subscriber.port().to_string();
    let query = form(&[("serviceName", "orders"), ("udpPort", &port), ("clientIP", "127.0.0.1")]);
    let list = format!("/v1/ns/instance/list?{query}");
    let change = |client: &mut Client, name: &str| {
        client.ask_with("GET", &list, &[("User-Agent", JAVA)]);
        client.register("orders", "10.0.0.1", 80, &form(&[("metadata", name)]));
        subscriber.next(WAIT).expect("a datagram");
    };
    change(&mut client, "number=1");
    client.call_ok("PUT", "/v1/ns/operator/log", &[("logName", "naming-push"), ("logLevel", "DEBUG")]);
    assert_eq!(log(&server, "naming-push"), "");
    change(&mut client, "number=2");
    wait_for_condition(WAIT, "the push in its log", || {
        log(&server, "naming-push").contains("DEBUG pushed to=127.0.0.1:")
    });
    client.call_ok("PUT", "/v1/ns/operator/log", &[("logName", "naming-event"), ("logLevel", "OFF")]);
    let before = log(&server, "naming-event");
    change(&mut client, "number=3");
    assert!(server.term().success(), "{}", server.log());
    assert_eq!(log(&server, "naming-event").matches("[IP-UPDATED]").count(), 2, "{before}");
}

#[test]
fn the_node_runs_without_a_writable_log_folder() {
    let mut server = Server::start_with(&[], |home| fs::write(home.join("logs"), "").expect("a file in the way"));
    let mut client = server.client();
    for _ in 0..100 {
        client.register("orders", "10.0.0.1", 80, "metadata=");
    }
    assert!(server.term().success(), "{}", server.log());
    assert_eq!(server.whole_log().matches("log files can't be written").count(), 1, "{}", server.log());
}

#[test]
fn log_files_can_be_turned_off() {
    let mut server = Server::configured(&[], "nacre.log.files=false\n");
    server.register("orders", "10.0.0.1", 80, "metadata=");
    assert!(server.term().success(), "{}", server.log());
    assert!(!server.home().join("logs").exists());
    assert!(server.log().contains("[IP-UPDATED] {IP-NEW}"), "the console has it all:\n{}", server.log());
    let mut server = Server::configured(&["--log-format", "json"], "");
    server.register("orders", "10.0.0.1", 80, "metadata=");
    assert!(server.term().success(), "{}", server.log());
    assert_eq!(access_log(&server), "");
    let line: serde_json::Value = serde_json::from_str(&log(&server, "naming-event")).expect("JSON");
    assert!(line["message"].as_str().is_some_and(|text| text.starts_with("[IP-UPDATED]")), "{line}");
}

#[test]
fn standard_error_has_the_local_time_in_both_formats() {
    for (zone, format, ending) in [("CST-8", "text", "+08:00"), ("CST-8", "json", "+08:00"), ("UTC0", "text", "Z")] {
        let mut server = Server::stopped(&[], |_| {});
        server.set_variable("TZ", zone);
        server.set_variable("NACRE_LOG_FORMAT", format);
        let before = jiff::Timestamp::now();
        server.restart();
        assert!(server.term().success());
        let log = server.whole_log();
        let time = log.trim_start_matches(r#"{"timestamp":""#).split([' ', '"']).next().unwrap();
        assert!(time.ends_with(ending) && (before..jiff::Timestamp::now()).contains(&time.parse().unwrap()), "{log}");
    }
}

#[test]
fn a_filter_finds_an_outage_by_its_target_and_by_its_alias() {
    for target in ["nacre::api", "nacre::alarms"] {
        let mut server = Server::stopped(&[], |_| {});
        server.set_variable("RUST_LOG", &format!("error,nacre::node=info,{target}=warn"));
        server.configure("nacre.journal.outage-ms=1000");
        server.restart();
        server.change("POST", "/v1/ns/service?serviceName=orders&metadata=nacre.min-instances=1");
        let brief = "preserved.heart.beat.interval=500,preserved.heart.beat.timeout=1000";
        server.change("POST", &format!("/v1/ns/instance?serviceName=orders&ip=127.0.0.1&port=1&metadata={brief}"));
        server.wait_for_output("nacre::api::incidents: outage");
        wait_for_line(&server, "naming-server", &["outage", "orders"]);
    }
}
