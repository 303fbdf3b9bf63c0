//! Answers that come from kept counts and indexes follow every change, and large answers keep to their limits.

use serde_json::{Value, json};

use crate::every_day::{LASTING, run};
use crate::grpc::client::Client;
use crate::newer_naming::data;
use crate::requests::Requests;
use crate::server::Server;

fn page(server: &Server, path: &str) -> String {
    server.fetch(path).expect_ok(path).text()
}

#[test]
fn what_is_found_by_address_follows_changes_and_restarts() {
    let mut server = Server::start(&[]);
    let look = |server: &Server| {
        let metrics = data(&server.fetch("/v3/admin/ns/ops/metrics?onlyStatus=false"));
        let there = server.fetch("/v1/inventory/instances?groupName=*&ip=127.0.0.2").json();
        let status = server.fetch("/v1/status").json();
        json!([metrics["clientCount"], there.as_array().unwrap().len(), status["counts"]["usableInstances"]])
    };
    assert_eq!(look(&server), json!([0, 0, 0]));
    server.register("orders", "127.0.0.2", 80, LASTING);
    server.register("stock", "127.0.0.2", 80, LASTING);
    server.register("stock", "127.0.0.2", 80, &format!("{LASTING}&namespaceId=dev"));
    server.register("stock", "::ffff:127.0.0.2", 81, &format!("{LASTING}&app=Shop"));
    server.register("stock", "127.0.0.10", 80, LASTING);
    assert_eq!(look(&server), json!([3, 3, 5]));
    let machines = |filter: &str| page(&server, &format!("/clients?filter={filter}")).matches("clients?ip=").count();
    assert_eq!(["", "ORDERS", "shop", "0.1", "nobody"].map(machines), [2, 1, 1, 1, 0]);

    server.register("later", "127.0.0.10", 80, &format!("{LASTING}&enabled=false"));
    assert_eq!(machines("later"), 1);
    server.ask_line("DELETE /v1/ns/instance?serviceName=orders&ip=127.0.0.2&port=80").expect_ok("removal");
    server.ask_line("POST /v1/maintenances?ip=127.0.0.2&port=80").expect_ok("maintenance");
    assert_eq!(look(&server), json!([3, 2, 3]));
    server.term_and_restart();
    assert_eq!(look(&server), json!([3, 2, 3]));
}

#[test]
fn configurations_are_found_by_name_whenever_they_were_published() {
    let server = Server::start(&[]);
    let change = |method: &str, group: &str, data_id: &str| {
        let request = format!("{method} /v1/cs/configs?group={group}&dataId={data_id}&content=a");
        server.ask_line(&request).expect_ok(&request);
    };
    let found = |query: &str| {
        let page = server.fetch(&format!("/v1/cs/configs?pageNo=1&pageSize=3&{query}")).json();
        let names = |one: &Value| format!("{}/{}", one["group"].as_str().unwrap(), one["dataId"].as_str().unwrap());
        (
            page["totalCount"].as_u64().unwrap(),
            page["pageItems"].as_array().unwrap().iter().map(names).collect::<Vec<_>>().join(" "),
        )
    };
    change("POST", "H", "a_b");
    assert_eq!(found("search=accurate&group=&dataId=a_b"), (1, "H/a_b".into()));
    for (group, data_id) in [("G", "a_b"), ("G", "A_b"), ("G", "axb"), ("G2", "a_bc"), ("F", "z")] {
        change("POST", group, data_id);
    }
    change("DELETE", "H", "a_b");
    assert_eq!(found("search=accurate&group=&dataId=a_b"), (1, "G/a_b".into()));
    assert_eq!(found("search=blur&group=&dataId=a_b"), (2, "G/a_b G/axb".into()));
    assert_eq!(found("search=blur&group=G*&dataId=*c"), (1, "G2/a_bc".into()));
    assert_eq!(found("search=accurate&group=G&dataId="), (3, "G/A_b G/a_b G/axb".into()));
    assert_eq!(found("search=blur&group=&dataId="), (5, "F/z G/A_b G/a_b".into()));
    let filtered = |typed: &str| page(&server, &format!("/configurations?dataId={typed}")).contains(">a_bc</a>");
    assert_eq!(["_BC", "G2", "a*c"].map(filtered), [true, false, true]);
    change("POST", "G", "later");
    assert_eq!(found("search=blur&group=&dataId=*ate*"), (1, "G/later".into()));
    change("DELETE", "G", "later");
    for (sort, expected) in
        [("name", ["A_b", "a_b", "a_bc", "axb", "z"]), ("-name", ["z", "axb", "a_bc", "a_b", "A_b"])]
    {
        let html = page(&server, &format!("/configurations?sort={sort}"));
        assert!(expected.map(|name| html.find(&format!(">{name}</a>")).unwrap()).is_sorted(), "{sort}");
    }
}

#[test]
fn the_pages_of_sorted_services_follow_each_other() {
    let server = Server::start(&["--durability", "off"]);
    let group = |number: &u32| number % 3;
    for number in 100..220 {
        server.register(&format!("G{}@@s{number}", group(&number)), "127.0.0.2", 80, LASTING);
    }
    let by_name: Vec<u32> = (100..220).collect();
    let mut by_group = by_name.clone();
    by_group.sort_by_key(group);
    for (column, expected) in [("name", by_name), ("group", by_group.clone()), ("subscribers", by_group)] {
        let shown = |sign: &str| {
            let html = [1, 2, 9].map(|at| page(&server, &format!("/services?sort={sign}{column}&page={at}"))).concat();
            html.split("\">s").filter_map(|rest| rest.split_once("</a>")?.0.parse().ok()).collect::<Vec<u32>>()
        };
        assert_eq!(shown(""), expected, "{column}");
        assert!(shown("-").iter().eq(expected.iter().rev()), "{column}");
    }
}

#[test]
fn the_inventory_refuses_an_answer_that_is_too_large() {
    let server = Server::start(&["--durability", "off"]);
    // JSON takes six bytes for each of these characters.
    let metadata = json!({"preserved.ip.delete.timeout": "900000", "a": "\u{1}".repeat(60_000)}).to_string();
    for port in (1..=190).map(|port: u16| port.to_string()) {
        let form = [("serviceName", "orders"), ("ip", "127.0.0.2"), ("port", &port), ("metadata", &metadata)];
        server.try_post_form("/v1/ns/instance", &form, &[]).unwrap().expect_ok(&port);
    }
    for command in ["services orders", "offline 127.0.0.2"] {
        let done = run(&server, command);
        assert!(done.err.contains("ask for less at a time"), "{command}: {}", done.err);
    }
    assert!(run(&server, "offline 127.0.0.2:7").out.contains("127.0.0.2:7"));
}

#[tokio::test(flavor = "multi_thread")]
async fn a_crowded_machine_says_what_its_row_leaves_out_and_shows_what_is_sought() {
    let (server, port) = Server::with_grpc(&[], "");
    let mut clients = Vec::new();
    for number in 0..53 {
        let mut client = Client::connect(port).await;
        client.subscribe(&format!("stock-{number:02}")).await;
        clients.push(client);
    }
    assert!(page(&server, "/clients").contains("Connections not shown here: 3"));
    assert!(page(&server, "/clients?filter=stock-52").contains("<li>stock-52"));
    assert!(page(&server, "/clients?ip=127.0.0.1&size=100").contains("stock-52"));
}

#[tokio::test(flavor = "multi_thread")]
async fn the_page_of_a_crowded_machine_leads_to_all_its_connections_in_the_namespace() {
    let (server, port) = Server::with_grpc(&[], "");
    let mut clients = Vec::new();
    for number in 100..340 {
        let mut client = Client::connect(port).await;
        let namespace = if number < 220 { "dev" } else { "public" };
        let request = json!({"namespace": namespace, "serviceName": format!("s{number}"), "subscribe": true});
        client.succeed("SubscribeServiceRequest", request).await;
        clients.push(client);
    }
    assert!(page(&server, "/clients").contains("<li>s220"), "the connections of `dev` take no room");
    let [first, second] = ["", "&skip=100"].map(|skip| page(&server, &format!("/clients?ip=127.0.0.1&size=200{skip}")));
    let shown =
        |html: &str| html.split("\"long\">s").filter_map(|rest| rest.get(..3)?.parse().ok()).collect::<Vec<u32>>();
    assert_eq!([shown(&first), shown(&second)], [Vec::from_iter(220..320), Vec::from_iter(320..340)]);
    assert!(first.contains("skip=100\">Connections not shown here: 20<") && !first.contains("Older connections"));
    assert!(second.contains("skip=0\">Older connections: 100<") && !second.contains("not shown"));
}
