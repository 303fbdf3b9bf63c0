//! Tests of `nacre offline --wait` and `nacre online --wait`, and of waits just after a start.

use std::fs;
use std::io::{self, Read as _, Write as _};
use std::net::{SocketAddr, TcpListener, TcpStream};
use std::sync::Arc;
use std::sync::atomic::{AtomicUsize, Ordering};
use std::thread;
use std::time::{Duration, Instant};

use serde_json::json;
use tokio::task::spawn_blocking;

use super::{maintenances, offered};
use crate::cluster::trio::Trio;
use crate::every_day::{LASTING, PATIENCE, at, run};
use crate::grpc::client::Client;
use crate::program::Done;
use crate::push::Subscriber;
use crate::requests::{Requests, instance_target};
use crate::server::{Port, Server};
use crate::wait::{wait_for_part, wait_for_value};

const SHORT_WAIT: &str = "--wait --settle 0s --timeout 1s";
const OFFLINE: &str = "offline 127.0.0.2:80 --wait --settle 0s";

fn register_two(server: &Server) {
    ["127.0.0.2", "127.0.0.3"].into_iter().for_each(|ip| server.register("G@@a", ip, 80, LASTING));
}

/// Runs a command while `client` answers the node's requests.
async fn run_answering(server: &Server, line: &'static str, client: &mut Client) -> Done {
    let address = server.address();
    let mut command = spawn_blocking(move || at(address, line));
    loop {
        tokio::select! {
            done = &mut command => return done.unwrap(),
            request = client.receive() => assert!(request.is_some()),
        }
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn offline_waits_until_the_subscribers_of_both_transports_have_confirmed() {
    let (server, port) = Server::with_grpc(&[], "");
    register_two(&server);
    let mut client = Client::connect_lively(port).await;
    client.subscribe("a").await;
    let subscriber = Subscriber::at("127.0.0.1", "Nacos-Java-Client:v1.4.8");
    subscriber.subscribe(&mut server.client(), "G@@a", "127.0.0.1");
    let line = "offline 127.0.0.2:80 --wait --settle 0s --timeout 1s";
    run_answering(&server, line, &mut client).await.is(1, &["shop at 127.0.0.1 (Nacos-Java-Client:v1.4.8) lacks"]);
    assert_eq!(maintenances(&server), ["a 80"]);

    while let Some(pushed) = subscriber.next(Duration::from_millis(200)) {
        subscriber.acknowledge(&pushed);
    }
    subscriber.subscribe(&mut server.client(), "G@@a", "127.0.0.1");
    run_answering(&server, OFFLINE, &mut client).await.is(0, &["has reached 2 subscribers"]);

    server.change("DELETE", "/v1/maintenances?ip=127.0.0.2");
    subscriber.subscribe(&mut server.client(), "G@@a", "127.0.0.1");
    run(&server, &format!("offline 127.0.0.2:80 --until-restart {SHORT_WAIT}")).is(1, &["lacks the new list"]);
    assert!(maintenances(&server).is_empty());
}

#[test]
fn offline_lets_the_settle_time_pass_unless_the_address_is_put_online() {
    let server = Server::start(&[]);
    register_two(&server);
    let began = Instant::now();
    run(&server, "offline 127.0.0.2 --wait --settle 1s").is(0, &["waiting 1 s more"]);
    assert!(began.elapsed() >= Duration::from_secs(1));
    run(&server, "online 127.0.0.2").is(0, &[]);
    let address = server.address();
    let command = thread::spawn(move || at(address, "offline 127.0.0.2 --wait --timeout 3s"));
    wait_for_value(PATIENCE, "the maintenance", 1, || maintenances(&server).len());
    run(&server, "online 127.0.0.2").is(0, &[]);
    command.join().unwrap().is(1, &["public/G/a"]);
}

#[tokio::test(flavor = "multi_thread")]
async fn the_last_instance_needs_force_which_names_the_libraries_that_ignore_empty_lists() {
    let (server, port) = Server::with_grpc(&[], "");
    register_two(&server);
    server.register("G@@only", "127.0.0.2", 80, LASTING);
    let mut client = Client::connect_as(port, "Nacos-Go-Client:v2.3.5").await;
    client.subscribe("only").await;
    for line in [OFFLINE.to_owned(), format!("{OFFLINE} --until-restart")] {
        run(&server, &line).refuses(1, "last usable instance of public/G/only; --force");
    }
    assert_eq!(offered(&server, "a").len(), 2);
    let done = run_answering(&server, "offline 127.0.0.2:80 --wait --settle 0s --force", &mut client).await;
    done.is(0, &["no usable instance is left of public/G/only", "(Nacos-Go-Client:v2.3.5) ignores empty lists"]);
}

#[test]
fn two_deploys_through_two_members_leave_one_instance() {
    let trio = Trio::start("");
    register_two(&trio.servers[0]);
    let [first, second, third] = trio.addresses();
    for _ in 0..10 {
        trio.servers.iter().for_each(|one| wait_for_value(PATIENCE, "both instances", 2, || offered(one, "a").len()));
        let begin = |(member, ip): (SocketAddr, &'static str)| {
            thread::spawn(move || member.ask("POST", &format!("/v1/maintenances?ip={ip}&keepLast=true")).status)
        };
        let mut statuses = [(first, "127.0.0.2"), (second, "127.0.0.3")].map(begin).map(|one| one.join().unwrap());
        statuses.sort_unstable();
        assert_eq!((statuses, maintenances(&trio.servers[2]).len()), ([200, 400], 1));
        for ip in ["127.0.0.2", "127.0.0.3"] {
            third.change("DELETE", &format!("/v1/maintenances?ip={ip}"));
        }
    }
}

#[test]
fn offline_waits_for_the_subscribers_of_other_members_and_for_a_member_that_is_down() {
    let mut trio = Trio::start("");
    register_two(&trio.servers[0]);
    trio.servers.iter().for_each(|one| wait_for_value(PATIENCE, "both instances", 2, || offered(one, "a").len()));
    run(&trio.servers[0], OFFLINE).is(0, &[]);
    run(&trio.servers[1], "online 127.0.0.2").is(0, &[]);
    let subscriber = Subscriber::at("127.0.0.1", "Nacos-Java-Client:v1.4.8");
    subscriber.subscribe(&mut trio.servers[2].client(), "G@@a", "127.0.0.1");
    let line = format!("offline 127.0.0.2:80 {SHORT_WAIT}");
    run(&trio.servers[0], &line).is(1, &["lacks the new list of public/G/a"]);
    trio.kill9(&[2]);
    wait_for_part(PATIENCE, "doesn't name its subscribers", || run(&trio.servers[0], &line).is(1, &[]).err);
}

#[tokio::test(flavor = "multi_thread")]
async fn after_a_start_both_kinds_of_wait_miss_the_former_clients() {
    let (mut server, port) = Server::with_grpc(&[], "");
    register_two(&server);
    server.publish("a.txt", "1");
    let mut client = Client::connect_lively(port).await;
    client.subscribe("a").await;
    let known = json!({"dataId": "a.txt", "group": "G", "md5": "c4ca4238a0b923820dcc509a6f75849b"});
    client.succeed("ConfigBatchListenRequest", json!({"listen": true, "configListenContexts": [known]})).await;
    let file = server.home().join("data/audience.json");
    wait_for_value(PATIENCE, "both clients", 2, || {
        fs::read_to_string(&file).unwrap_or_default().matches("127.").count()
    });
    server.crash();
    server.crash();
    run(&server, &format!("offline 127.0.0.2:80 {SHORT_WAIT}")).is(1, &["has not subscribed to public/G/a again"]);
    let folder = tempfile::tempdir().unwrap();
    fs::create_dir(folder.path().join("G")).unwrap();
    fs::write(folder.path().join("G/a.txt"), "2").unwrap();
    let apply = format!("configs apply {} --yes --wait --timeout 1s", folder.path().display());
    run(&server, &apply).is(1, &["127.0.0.1 has not listened to public/G/a.txt again"]);

    let mut client = Client::connect_lively(port).await;
    client.subscribe("a").await;
    run_answering(&server, "offline 127.0.0.2:80 --wait --settle 0s --timeout 20s", &mut client).await.is(0, &[]);
    server.kill9();
    fs::remove_file(file).unwrap();
    server.restart();
    run(&server, &format!("offline 127.0.0.2:80 {SHORT_WAIT}")).is(1, &["subscribers may be missing"]);
}

#[test]
fn online_ends_each_maintenance_when_its_own_instance_is_back() {
    let server = Server::start(&[]);
    let port = Port::reserve();
    let number = port.number;
    for name in ["G@@back", "G@@killed", "G@@gone"] {
        server.register(name, "127.0.0.1", number, LASTING);
    }
    run(&server, "offline 127.0.0.1").is(0, &[]);
    server.change("DELETE", &instance_target("G@@gone", "127.0.0.1", number, ""));
    let address = server.address();
    let wait_while_beating = || {
        let command = thread::spawn(move || at(address, "online 127.0.0.1 --wait --timeout 3s"));
        while !command.is_finished() {
            server.change("PUT", &format!("/v1/ns/instance/beat?serviceName=G@@back&ip=127.0.0.1&port={number}"));
            thread::sleep(Duration::from_millis(100));
        }
        command.join().unwrap()
    };
    wait_while_beating().is(1, &["refuses connections"]);
    assert_eq!(maintenances(&server).len(), 3);
    let _listener = TcpListener::bind(("127.0.0.1", number)).unwrap();
    wait_while_beating().is(1, &["has given no sign of life", "G/gone is not back: no instance is registered"]);
    assert_eq!(maintenances(&server), ["gone null", "killed null"]);
    assert_eq!((offered(&server, "back").len(), offered(&server, "killed").len()), (1, 0));
}

#[tokio::test(flavor = "multi_thread")]
async fn online_waits_for_a_new_grpc_process_and_for_the_check_of_a_persistent_instance() {
    let (server, grpc_port) = Server::with_grpc(&[], "");
    let port = Port::reserve();
    let instance = json!({"ip": "127.0.0.1", "port": port.number});
    let mut old = Client::connect_lively(grpc_port).await;
    old.register_with("connected", instance.clone()).await;
    server.register("G@@kept", "127.0.0.1", port.number, "ephemeral=false");
    run(&server, "offline 127.0.0.1").is(0, &[]);
    drop(old);
    run(&server, "online 127.0.0.1 --wait --timeout 1s").is(1, &["G/connected is not back", "G/kept is not back"]);
    assert_eq!(maintenances(&server).len(), 2);

    let address = server.address();
    let command = spawn_blocking(move || at(address, "online 127.0.0.1 --wait"));
    let _listener = TcpListener::bind(("127.0.0.1", port.number)).unwrap();
    let mut new = Client::connect_lively(grpc_port).await;
    new.register_with("connected", instance).await;
    command.await.unwrap().is(0, &["connected", "kept"]);
    assert_eq!([offered(&server, "connected").len(), offered(&server, "kept").len()], [1, 1]);
}

#[tokio::test(flavor = "multi_thread")]
async fn a_subscriber_of_one_cluster_is_named_if_it_ignores_its_empty_list() {
    let (server, port) = Server::with_grpc(&[], "");
    for (ip, cluster) in [("127.0.0.2", "east"), ("127.0.0.3", "west"), ("127.0.0.4", "west")] {
        server.register("G@@a", ip, 80, &format!("{LASTING}&clusterName={cluster}"));
    }
    let mut client = Client::connect_as(port, "Nacos-Go-Client:v2.3.5").await;
    let request = json!({"serviceName": "a", "groupName": "G", "subscribe": true, "clusters": "east"});
    client.succeed("SubscribeServiceRequest", request).await;
    assert_eq!(run(&server, "offline 127.0.0.3").is(0, &[]).err, "");
    run_answering(&server, OFFLINE, &mut client).await.is(0, &["ignores empty lists"]);
}

#[test]
fn two_deploys_until_restart_leave_an_instance() {
    let server = Server::start(&[]);
    let address = server.address();
    for _ in 0..10 {
        register_two(&server);
        let deploy =
            |ip| thread::spawn(move || at(address, &format!("offline {ip} --until-restart {SHORT_WAIT}")).code);
        let codes = ["127.0.0.2", "127.0.0.3"].map(deploy).map(|one| one.join().unwrap());
        assert!(codes.contains(&1), "{codes:?}");
        assert_eq!(offered(&server, "a").len(), codes.iter().filter(|code| **code == 1).count());
    }
}

/// Returns an address that leads to `server`. Just before a command looks at its instances for the second time, another
/// deploy takes `127.0.0.3:80` offline.
fn behind_another_deploy(server: SocketAddr) -> SocketAddr {
    let listener = TcpListener::bind("127.0.0.1:0").unwrap();
    let address = listener.local_addr().unwrap();
    let looks = Arc::new(AtomicUsize::new(0));
    let pass_on = move |mut command: TcpStream| {
        let looks = looks.clone();
        let mut node = TcpStream::connect(server).unwrap();
        let [mut from_node, mut to_command] = [&node, &command].map(|end| end.try_clone().unwrap());
        thread::spawn(move || io::copy(&mut from_node, &mut to_command));
        thread::spawn(move || {
            let mut request = [0; 8_192];
            while let Ok(size @ 1..) = command.read(&mut request) {
                if request.starts_with(b"GET /nacos/v1/maintenances/site") && looks.fetch_add(1, Ordering::SeqCst) == 1
                {
                    server.change("PATCH", &instance_target("G@@a", "127.0.0.3", 80, "enabled=false"));
                }
                node.write_all(&request[..size]).unwrap();
            }
        });
    };
    thread::spawn(move || listener.incoming().flatten().for_each(pass_on));
    address
}

#[test]
fn a_deploy_that_has_emptied_a_service_undoes_only_its_own_change() {
    let server = Server::start(&[]);
    server.register("G@@a", "127.0.0.2", 81, LASTING);
    server.register("H@@b", "127.0.0.2", 81, LASTING);
    run(&server, "offline 127.0.0.2:81 --group G --reason disk").is(0, &[]);
    run(&server, "offline 127.0.0.2 --group H --reason disk").is(0, &[]);
    let earlier = server.fetch_json("/v1/maintenances");
    for kind in ["", " --reason deploy", " --until-restart"] {
        register_two(&server);
        let line = format!("offline 127.0.0.2 {SHORT_WAIT}{kind}");
        at(behind_another_deploy(server.address()), &line).refuses(1, "the last usable instance");
        assert_eq!(offered(&server, "a"), ["127.0.0.2:80"]);
        assert_eq!(server.fetch_json("/v1/maintenances"), earlier);
    }
    register_two(&server);
    run(&server, &format!("offline 127.0.0.2 --group H {SHORT_WAIT} --reason deploy")).is(0, &[]);
    assert_eq!(server.fetch_json("/v1/maintenances")[1]["reason"], "deploy");
}

#[test]
fn two_deploys_of_both_kinds_through_two_members_leave_an_instance() {
    let trio = Trio::start("");
    let [first, second, third] = trio.addresses();
    for _ in 0..10 {
        register_two(&trio.servers[0]);
        trio.servers.iter().for_each(|one| wait_for_value(PATIENCE, "both instances", 2, || offered(one, "a").len()));
        let deploy = |(member, rest)| thread::spawn(move || at(member, &format!("offline {rest} {SHORT_WAIT}")));
        let deploys = [(first, "127.0.0.2"), (second, "127.0.0.3 --until-restart")].map(deploy);
        let refused =
            deploys.map(|one| one.join().unwrap()).iter().filter(|done| done.err.contains("last usable")).count();
        assert!(refused > 0);
        trio.servers.iter().for_each(|one| wait_for_value(PATIENCE, "the rest", refused, || offered(one, "a").len()));
        third.change("DELETE", "/v1/maintenances?ip=127.0.0.2");
    }
}

#[test]
fn online_expects_the_former_ports_of_a_machine_unless_the_service_has_a_new_one() {
    let server = Server::start(&[]);
    let ports = [(); 3].map(|()| TcpListener::bind("127.0.0.1:0").unwrap());
    let [first, second, third] = ports.each_ref().map(|port| port.local_addr().unwrap().port());
    [first, second].into_iter().for_each(|port| server.register("G@@a", "127.0.0.1", port, "ephemeral=false"));
    run(&server, "offline 127.0.0.1").is(0, &[]);
    server.change("DELETE", &instance_target("G@@a", "127.0.0.1", second, "ephemeral=false"));
    run(&server, "online 127.0.0.1 --wait --timeout 1s")
        .is(1, &[&format!("no instance is registered at port {second}")]);
    server.register("G@@a", "127.0.0.1", third, "ephemeral=false");
    run(&server, "online 127.0.0.1 --wait").is(0, &[]);
    assert_eq!(offered(&server, "a").len(), 2);
}
