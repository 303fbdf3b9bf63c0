//! Compares the journal's lists of the past with those that the node had really served.

use std::thread::sleep;
use std::time::Duration;

use serde_json::{Value, json};

use super::{KEEP, PATIENCE, entries, lines, now_ms, run};
use crate::grpc::client::Client;
use crate::requests::Requests;
use crate::server::Server;
use crate::wait::{wait_for_part, wait_for_value, wait_until};

const SERVICES: usize = 3;

/// Returns what the list of Nacos 2 and that of the journal both say about each instance.
fn hosts(list: &Value) -> Vec<String> {
    let fields = ["ip", "port", "clusterName", "weight", "ephemeral", "metadata"];
    let host = |host: &Value| fields.map(|field| host[field].to_string()).join(" ");
    let mut hosts: Vec<_> = list["hosts"].as_array().unwrap_or_else(|| panic!("{list}")).iter().map(host).collect();
    hosts.sort();
    hosts
}

fn served(server: &Server, service: &str) -> Vec<String> {
    hosts(&server.fetch(&format!("/v1/ns/instance/list?serviceName={service}")).json())
}

fn random_change(server: &Server, rng: &mut fastrand::Rng) {
    let (service, host) = (rng.usize(..SERVICES), rng.u8(1..6));
    // Services that shared a port would take it over from each other after a restart.
    let place = format!("serviceName=s{service}&ip=127.0.0.{host}&port={}", 9 + service);
    let named = format!("/v1/ns/instance?{place}&ephemeral={}", host != 1);
    // Some of these are refused, because the instance or the service is not there.
    match rng.u8(..20) {
        0..8 => server.ask("POST", &format!("{named}&weight={}&{KEEP},v={}", rng.u8(1..4), rng.u8(..3))),
        8..13 => server.ask("DELETE", &named),
        13..19 => server.ask("PATCH", &format!("{named}&enabled={}", rng.bool())),
        _ => server.ask("DELETE", &format!("/v1/ns/service?serviceName=s{service}")),
    };
}

#[test]
fn the_list_of_any_moment_is_the_one_that_was_served_or_a_gap() {
    let seed = std::env::var("JOURNAL_SEED").map_or(1, |seed| seed.parse().unwrap());
    let (mut server, mut rng) = (Server::start(&["--durability", "written"]), fastrand::Rng::with_seed(seed));
    // The times in which nothing changed, each with the lists, and those from a kill to the next start.
    let (mut quiet, mut downtimes) = (Vec::new(), Vec::new());
    for life in 0..6 {
        for _ in 0..120 {
            random_change(&server, &mut rng);
            let (from_ms, lists) = (now_ms(), [0, 1, 2].map(|service| served(&server, &format!("s{service}"))));
            sleep(Duration::from_millis(rng.u64(2..25)));
            quiet.push((from_ms..now_ms(), lists));
        }
        let killed_ms = now_ms();
        if life == 3 {
            assert!(server.term().success())
        } else {
            server.kill9()
        }
        server.restart();
        downtimes.push((killed_ms, now_ms()));
    }
    let mut known = 0;
    for _ in 0..1_000 {
        let ((span, lists), service) = (&quiet[rng.usize(..quiet.len())], rng.usize(..SERVICES));
        let at_ms = rng.u64(span.clone());
        let past = server.fetch(&format!("/v1/journal/instances?serviceName=s{service}&at={at_ms}")).json();
        if let Some((from_ms, to_ms)) = past["gap"]["fromMs"].as_u64().zip(past["gap"]["toMs"].as_u64()) {
            let is_short =
                downtimes.iter().any(|(killed_ms, back_ms)| from_ms + 1_000 >= *killed_ms && to_ms <= *back_ms);
            assert!(is_short && (from_ms..to_ms).contains(&at_ms), "seed {seed}: {past} at {at_ms} with {downtimes:?}");
        } else {
            assert_eq!(hosts(&past), lists[service], "seed {seed}: s{service} at {at_ms}");
            known += 1;
        }
    }
    assert!(known > 500, "only {known} lists were known");
    let list_at = |time_ms: u64| server.fetch(&format!("/v1/journal/instances?serviceName=s0&at={time_ms}"));
    list_at(downtimes[0].0 + 1).expect_refusal(404, "has a gap");
    list_at(now_ms() + 60_000).expect_refusal(400, "in the future");
}

#[test]
fn a_flood_makes_a_gap_in_its_service_and_hides_no_change_of_an_operator() {
    let (server, port) = Server::with_grpc(&["--durability", "written"], "");
    for service in ["G@@flooded", "calm"] {
        server.register(service, "10.0.0.1", 1, KEEP);
    }
    let runtime = tokio::runtime::Runtime::new().unwrap();
    let mut client = runtime.block_on(Client::connect_lively(port));
    let mut rounds = 0..;
    // On a busy machine, single requests would stay below the rate of a flood.
    wait_for_part(4 * PATIENCE, "\"flood\"", || {
        for round in rounds.by_ref().take(30) {
            let instance = |port| json!({"ip": "10.0.1.1", "port": port, "metadata": {"n": round.to_string()}});
            runtime.block_on(client.register_batch("flooded", &(1..=500).map(instance).collect::<Vec<_>>()));
        }
        server.fetch("/v1/journal/instances?serviceName=G@@flooded").text()
    });
    server.change("PATCH", "/v1/ns/instance?serviceName=G@@flooded&ip=10.0.0.1&port=1&weight=3");
    server.register("calm", "10.0.0.2", 1, KEEP);
    let during_ms = now_ms();
    let calm = server.fetch(&format!("/v1/journal/instances?serviceName=calm&at={during_ms}")).json();
    assert_eq!(hosts(&calm), served(&server, "calm"));
    assert!(
        lines(&entries(&server, "serviceName=flooded"), "action detail").contains(&"updated weight: 1 → 3".to_owned())
    );
    wait_until(PATIENCE, "the gap ends with the present list", || {
        let now = server.fetch("/v1/journal/instances?serviceName=G@@flooded").json();
        if now["gap"].is_null() && hosts(&now) == served(&server, "G@@flooded") { Ok(()) } else { Err(now.to_string()) }
    });
}

#[test]
fn a_rush_over_many_services_reaches_the_files_without_a_query() {
    let server = Server::start(&["--durability", "written"]);
    let load = "load --scenario churn --services 50 --instances 20 --count 6000 --warm-up 0s --keep --server";
    run(&load.split(' ').chain([&*server.address().to_string()]).collect::<Vec<_>>()).printed();
    let at_ms = now_ms().to_string();
    let home = server.home().display().to_string();
    let names = server.fetch("/v1/ns/service/list?pageNo=1&pageSize=50").json();
    let mut compared = 0;
    for name in names["doms"].as_array().unwrap().iter().step_by(5).map(|name| name.as_str().unwrap()) {
        let list = served(&server, name);
        compared += list.len();
        wait_for_value(PATIENCE, "the list in the files", Ok(list), || {
            let done = run(&["journal", "--home", &home, "--json", "--service", name, "--at", &at_ms]);
            if done.code == 0 { Ok(hosts(&serde_json::from_str(&done.out).unwrap())) } else { Err(done.err) }
        });
    }
    assert!(compared > 0);
}
