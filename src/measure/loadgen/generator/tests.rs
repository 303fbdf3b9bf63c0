use std::collections::BTreeMap;
use std::sync::atomic::Ordering;
use std::thread;

use parking_lot::Mutex;

use super::*;
use crate::measure::load::flags::Scenario;
use crate::measure::loadgen::client::fake::FakeServer;
use crate::measure::loadgen::fleet::RequestKind;
use crate::measure::loadgen::lists::verify;

const SETTINGS: Settings = Settings { connections: 4, threads: 2, timeout: Duration::from_secs(20), seed: 1 };

/// Simulates a registry server. It acknowledges the registration of the instance `forgotten`, but doesn't keep it.
fn registry(forgotten: Option<u32>) -> impl Fn(&str) -> String + Send + Sync {
    let known: Mutex<BTreeMap<String, String>> = Mutex::default();
    move |request| {
        let parameter = |name: &str| {
            let rest = request.split_once(name).map_or("", |(_, rest)| rest);
            rest.split(['&', ' ']).next().unwrap_or_default().to_owned()
        };
        let (service, ip) = (parameter("serviceName="), parameter("&ip="));
        let mut known = known.lock();
        if request.starts_with("POST ") {
            if forgotten.is_none_or(|instance| ip != format!("10.0.0.{instance}")) {
                known.insert(ip, service);
            }
            FakeServer::ok("ok")
        } else if request.starts_with("DELETE ") {
            known.remove(&ip);
            FakeServer::ok("ok")
        } else if request.starts_with("PUT ") {
            let code = if known.contains_key(&ip) { 10_200 } else { 20_404 };
            FakeServer::ok(&format!(r#"{{"code":{code},"lightBeatEnabled":true}}"#))
        } else {
            let host = |ip: &String| format!(r#"{{"instanceId":"x","ip":"{ip}","port":8080,"healthy":true}}"#);
            let hosts: Vec<_> = known.iter().filter(|(_, s)| **s == service).map(|(ip, _)| host(ip)).collect();
            FakeServer::ok(&format!(r#"{{"hosts":[{}]}}"#, hosts.join(",")))
        }
    }
}

async fn generator(forgotten: Option<u32>) -> (FakeServer, Arc<Session>, Generator) {
    let server = FakeServer::start(registry(forgotten)).await;
    let session = server.session();
    let generator = Generator::new(&session, fleet(), SETTINGS, &Arc::default());
    (server, session, generator)
}

fn fleet() -> Fleet {
    Fleet::new(4, 12, "p", ("public", "G"), None)
}

async fn run(mut generator: Generator, load: Load) -> (Generator, LoadStats) {
    let run = move || {
        let stats = generator.run(load, &mut |_| {}).unwrap();
        (generator, stats)
    };
    tokio::task::spawn_blocking(run).await.unwrap()
}

#[tokio::test]
async fn a_fleet_is_registered_used_and_deregistered() {
    let (_server, session, generator) = generator(None).await;
    let (generator, stats) = run(generator, Load::new(Workload::RegisterAll, Until::Done)).await;
    assert_eq!((stats.total().good, stats.fault_count()), (12, 0), "{:?}", stats.faults);
    assert_eq!(generator.expected, [Expected::Registered; 12]);
    for scenario in [Scenario::List, Scenario::BeatFull, Scenario::BeatLight, Scenario::Register] {
        let load = Load::new(Workload::Scenario(scenario), Until::Count(50));
        let (_, stats) = run(Generator::new(&session, fleet(), SETTINGS, &Arc::default()), load).await;
        assert_eq!((stats.total().good, stats.fault_count()), (50, 0), "{scenario:?}: {:?}", stats.faults);
    }
    let (generator, stats) = run(generator, Load::new(Workload::DeregisterAll, Until::Done)).await;
    assert_eq!((stats.total().good, &generator.expected[..]), (12, &[Expected::Deregistered; 12][..]));
    assert!(verify(&session, &generator.fleet, &generator.expected, Duration::ZERO).await.is_good());
}

#[tokio::test]
async fn an_instance_that_the_server_loses_is_found() {
    let (_server, session, generator) = generator(Some(5)).await;
    let (generator, stats) = run(generator, Load::new(Workload::RegisterAll, Until::Done)).await;
    assert_eq!(stats.fault_count(), 0, "the server acknowledges what it does not keep");
    let found = verify(&session, &generator.fleet, &generator.expected, Duration::ZERO).await;
    assert_eq!((found.missing, &found.examples[..]), (1, &["missing: instance 5 of p-00001".to_owned()][..]));
    let (_, stats) = run(generator, Load::new(Workload::Scenario(Scenario::BeatLight), Until::Count(60))).await;
    assert!(stats.forgotten > 0 && stats.faults[0].fault == "code 20404", "{:?}", stats.faults);
}

#[tokio::test]
async fn churn_is_accounted_for_to_the_last_request() {
    let (_server, session, generator) = generator(None).await;
    let (generator, stats) = run(generator, Load::new(Workload::Scenario(Scenario::Churn), Until::Count(500))).await;
    let good = |kind| stats.requests[&kind].good;
    let (registered, deregistered) = (good(RequestKind::Register), good(RequestKind::Deregister));
    assert!(registered > deregistered && registered + deregistered == 500, "{registered} {deregistered}");
    let found = verify(&session, &generator.fleet, &generator.expected, Duration::ZERO).await;
    assert!(found.is_good() && found.registered > 0 && found.deregistered > 0, "{found:?}");
    // Every request of a further load is a real change too.
    let (generator, stats) = run(generator, Load::new(Workload::Scenario(Scenario::Churn), Until::Count(500))).await;
    let added = registered + stats.requests[&RequestKind::Register].good;
    let left = verify(&session, &generator.fleet, &generator.expected, Duration::ZERO).await.registered;
    assert_eq!(left, added - (1_000 - added));
}

#[tokio::test]
async fn an_open_loop_keeps_its_rate() {
    let (_server, _session, generator) = generator(None).await;
    let (workload, until) = (Workload::Scenario(Scenario::Register), Until::After(Duration::from_millis(500)));
    let load = Load { workload, until, warm_up: Duration::from_millis(100), rate: Some(400.0) };
    let (_, stats) = run(generator, load).await;
    assert_eq!(stats.total().good + stats.fault_count(), 200);
    assert!(stats.seconds() >= 0.49, "{}", stats.seconds());
}

/// One answer takes 300 ms, so the requests that are due in the meantime are late.
#[tokio::test]
async fn a_slow_answer_shows_in_all_requests_that_were_due_meanwhile() {
    let requests = std::sync::atomic::AtomicU32::new(0);
    let server = FakeServer::start(move |_| {
        if requests.fetch_add(1, Ordering::Relaxed) == 10 {
            thread::sleep(Duration::from_millis(300));
        }
        FakeServer::ok("ok")
    })
    .await;
    let settings = Settings { connections: 1, threads: 1, ..SETTINGS };
    let generator = Generator::new(&server.session(), fleet(), settings, &Arc::default());
    let (workload, until) = (Workload::Scenario(Scenario::Register), Until::Count(100));
    let (_, stats) = run(generator, Load { workload, until, warm_up: Duration::ZERO, rate: Some(200.0) }).await;
    // 60 of the 100 requests were due while the server didn't answer. They waited for 150 ms on average.
    let latency = stats.total().latencies.summary();
    assert!(latency.p50_ms > 10.0 && latency.p90_ms > 150.0 && latency.max_ms >= 300.0, "{latency:?}");
}

#[tokio::test]
async fn a_stopped_load_ends_at_once() {
    let (_server, session, _) = generator(None).await;
    let generator = Generator::new(&session, fleet(), SETTINGS, &Arc::new(true.into()));
    let (workload, until) = (Workload::Scenario(Scenario::Mixed), Until::After(Duration::from_secs(600)));
    let load = Load { workload, until, warm_up: Duration::ZERO, rate: Some(1.0) };
    assert_eq!(run(generator, load).await.1.total().good, 0);
}
