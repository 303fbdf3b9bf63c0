//! Tests with simulated servers that misbehave in ways in which nacre doesn't.

use std::collections::{BTreeSet, HashMap};
use std::sync::Arc;
use std::time::Duration;

use parking_lot::Mutex;
use serde_json::json;

use super::notifications::{self, Plan};
use super::*;
use crate::measure::loadgen::client::Session;
use crate::measure::loadgen::client::fake::FakeServer;
use crate::measure::loadgen::client::fake_grpc::FakeGrpcServer;
use crate::measure::loadgen::generator::{Settings, Until};
use crate::measure::loadgen::report::Progress;

const LONG: Duration = Duration::from_secs(60);

fn generator(session: Arc<Session>, count: u32) -> ConfigGenerator {
    let catalog = Arc::new(Catalog::new(count, "p", ("public", "G"), 100));
    let settings = Settings { connections: 2, threads: 1, timeout: LONG, seed: 1 };
    ConfigGenerator { session, catalog, settings, stop: Arc::default() }
}

fn refusal(status: u16) -> String {
    format!("HTTP/1.1 {status} No\r\nContent-Length: 0\r\n\r\n")
}

/// Starts a server that acknowledges all publications and answers all long polls without a change, once the listener
/// has a text. `read` chooses the answer to a read from the name of the configuration and all its texts so far.
async fn server(read: impl Fn(&str, &[String]) -> String + Send + Sync + 'static) -> FakeServer {
    let texts = Mutex::new(HashMap::<String, Vec<String>>::new());
    FakeServer::start(move |request| {
        let (head, body) = request.split_once("\r\n\r\n").unwrap();
        let form: HashMap<_, _> = form_urlencoded::parse(body.as_bytes()).collect();
        if let Some(entry) = form.get("Listening-Configs") {
            return FakeServer::ok(if entry.ends_with("\u{2}\u{1}") { "changed%02G%01\n" } else { "" });
        }
        let name = head.split_once("dataId=").unwrap().1.split_once('&').unwrap().0;
        let mut texts = texts.lock();
        let texts = texts.entry(name.to_owned()).or_default();
        texts.extend(form.get("content").map(|text| text.to_string()));
        if head.starts_with("GET") { read(name, texts) } else { FakeServer::ok("true") }
    })
    .await
}

#[test]
fn texts_are_distinct_and_have_the_chosen_size() {
    for bytes in [64, 65, 100, 1_024, 50_000] {
        let catalog = Catalog::new(20, "p", ("public", "G"), bytes);
        let mut texts = BTreeSet::new();
        for key in (0..20).chain(0..20) {
            let version = catalog.next_version(key);
            let text = catalog.text(key, version);
            assert_eq!(text.len(), bytes as usize, "{text}");
            assert_eq!(catalog.reading(key, Some(text.as_bytes())), Reading::Version(version));
            assert!(texts.insert(text));
        }
    }
}

#[test]
fn only_intact_texts_that_were_sent_are_recognized() {
    let catalog = Catalog::new(2, "p", ("public", "G"), 1_024);
    let text = catalog.text(0, catalog.next_version(0));
    let others = [text.replace('\n', "\r\n"), text[..1_023].into(), catalog.text(1, 1), catalog.text(0, 2), "".into()];
    for other in others {
        assert_eq!(catalog.reading(0, Some(other.as_bytes())), Reading::Foreign, "{other}");
    }
    assert_eq!(catalog.reading(0, None), Reading::NotFound);
    assert_eq!(catalog.check(0, Reading::Version(1), 2), Err(Wrong::Older));
    catalog.time_out(0, 1);
    assert_eq!(catalog.check(0, Reading::Version(1), 2), Ok(1), "the server may have carried it out late");
}

#[test]
fn a_listener_names_its_text_by_the_md5_in_hex() {
    assert_eq!([client::md5(Some(b"a")), client::md5(None)], ["0cc175b9c0f1b6a831c399e269772661", ""]);
}

#[tokio::test]
async fn the_verification_waits_for_a_server_that_serves_new_texts_late() {
    let reads = Mutex::new(0);
    let server = server(move |_, texts| {
        let mut reads = reads.lock();
        *reads += 1;
        match *reads {
            1 => refusal(404),
            2 => FakeServer::ok(&texts[0]),
            3 => refusal(409),
            _ => FakeServer::ok(&texts[1]),
        }
    })
    .await;
    let generator = generator(server.session(), 1);
    for _ in 0..2 {
        generator.publish_all().await.unwrap();
    }
    assert_eq!(generator.verify(LONG).await, TextVerification { acknowledged: 1, ..TextVerification::default() });
}

#[tokio::test]
async fn lost_older_and_damaged_texts_are_found() {
    let server = server(|name, texts| match name {
        "p-00000.yaml" => refusal(404),
        "p-00001.yaml" => FakeServer::ok(&texts[0]),
        "p-00002.yaml" => FakeServer::ok(&texts[1][1..]),
        "p-00003.yaml" => refusal(503),
        _ => FakeServer::ok(&texts[1]),
    })
    .await;
    let generator = generator(server.session(), 5);
    for _ in 0..2 {
        generator.publish_all().await.unwrap();
    }
    let found = generator.verify(Duration::ZERO).await;
    assert_eq!([found.acknowledged, found.missing, found.older, found.foreign, found.unread], [5, 1, 1, 1, 1]);
    assert!(found.sentence().contains("p-00001.yaml: an older text"), "{}", found.sentence());

    let measure = move || generator.measure(ConfigRequest::Read, Until::Count(200).into(), &Progress::new());
    let (stats, wrong) = tokio::task::spawn_blocking(measure).await.unwrap().unwrap();
    let refused = stats.faults.iter().find(|fault| fault.fault == "status 503").unwrap().count;
    assert_eq!((stats.faults.len(), stats.total().good + wrong + refused), (4, 200));
}

#[tokio::test]
async fn listeners_that_are_never_notified_have_missed_the_publications() {
    let server = server(|_, texts| FakeServer::ok(texts.last().unwrap())).await;
    let generator = generator(server.session(), 1);
    generator.publish_all().await.unwrap();
    let plan =
        Plan { listeners: 3, until: Until::Count(2), wait: Duration::from_millis(10), read_delay: Duration::ZERO };
    let found = notifications::measure(&generator, plan, &Progress::new()).await.unwrap();
    assert!(!found.is_good());
    assert_eq!(found.remarks(), ["6 times, a listener did not get an acknowledged text in time."]);
}

#[tokio::test]
async fn grpc_requests_have_the_fields_of_the_java_client() {
    let requests = Arc::new(Mutex::new(Vec::new()));
    let seen = Arc::clone(&requests);
    let server = FakeGrpcServer::start(Vec::new(), move |kind, content| {
        seen.lock().push((kind.to_owned(), content.clone()));
        match kind {
            "ConfigQueryRequest" => json!({"resultCode": 500, "errorCode": 300, "message": "config data not exist"}),
            _ => json!({"resultCode": 200, "changedConfigs": []}),
        }
    })
    .await;
    let generator = generator(server.session(), 1);
    let mut client = generator.client();
    assert_eq!(client.publish(0).await, Ok(100));
    assert_eq!(client.read(0).await, Ok(Reading::NotFound));
    assert_eq!(client.differs(0, "abc").await, Ok(false));
    assert_eq!(client.remove(0).await, Ok(()));
    let name = json!({"headers": {}, "module": "config", "dataId": "p-00000.yaml", "group": "G", "tenant": ""});
    let mut publication = name.clone();
    publication["content"] = generator.catalog.text(0, 1).into();
    publication["additionMap"] = json!({"type": "yaml"});
    let contexts = json!([{"dataId": "p-00000.yaml", "group": "G", "tenant": "", "md5": "abc"}]);
    let listening = json!({"headers": {}, "module": "config", "listen": true, "configListenContexts": contexts});
    let expected = [
        ("ConfigPublishRequest", publication),
        ("ConfigQueryRequest", name.clone()),
        ("ConfigBatchListenRequest", listening),
        ("ConfigRemoveRequest", name),
    ];
    assert_eq!(*requests.lock(), expected.map(|(kind, content)| (kind.to_owned(), content)));
}
