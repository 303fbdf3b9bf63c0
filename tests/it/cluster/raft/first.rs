//! Tests how a single node becomes a cluster of three. The data of the first node must be kept and reach the two new
//! nodes.

use std::fs;
use std::net::SocketAddr;
use std::thread;
use std::time::Duration;

use serde_json::Value;

use super::{PROPERTIES, leader};
use crate::auth;
use crate::client::form;
use crate::cluster::trio::Trio;
use crate::requests::{Requests, instance_target};
use crate::server::name_members;
use crate::wait::{wait_for_value, wait_until};

/// The requests that show all data which must be kept.
const SHOWN: [&str; 9] = [
    "/ns/instance/list?serviceName=kept",
    "/ns/service?serviceName=kept",
    "/ns/service?serviceName=empty",
    "/ns/catalog/instances?serviceName=kept&clusterName=DEFAULT&pageNo=1&pageSize=20",
    "/ns/operator/switches",
    "/console/namespaces",
    "/auth/users?pageNo=1&pageSize=9",
    "/auth/roles?pageNo=1&pageSize=9",
    "/auth/permissions?pageNo=1&pageSize=9",
];
/// Members whose values change from answer to answer.
const VOLATILE: [&str; 4] = ["lastRefTime", "checksum", "lastBeat", "healthy"];
const JOINED: Duration = Duration::from_secs(20);

fn fill(server: SocketAddr) {
    let token = server.log_in("nacos", "nacos");
    let write = |method: &str, path: &str, pairs: &[(&str, &str)]| {
        server.change(method, &format!("/v1{path}?{}&accessToken={token}", form(pairs)));
    };
    write("PUT", "/ns/operator/switches", &[("entry", "healthCheckEnabled"), ("value", "false")]);
    write("PUT", "/ns/operator/switches", &[("entry", "defaultCacheMillis"), ("value", "4321")]);
    for ip in ["10.6.0.1", "10.6.0.2", "10.6.0.3"] {
        let metadata = r#"{"zone":"a"}"#;
        let pairs =
            [("serviceName", "kept"), ("ip", ip), ("port", "80"), ("ephemeral", "false"), ("metadata", metadata)];
        write("POST", "/ns/instance", &pairs);
    }
    let settings = [("serviceName", "kept"), ("protectThreshold", "0.5"), ("metadata", "team=x")];
    write("PUT", "/ns/service", &settings);
    write("POST", "/ns/service", &[("serviceName", "empty"), ("metadata", "a=b")]);
    let namespace = [("customNamespaceId", "dev"), ("namespaceName", "Dev"), ("namespaceDesc", "d")];
    write("POST", "/console/namespaces", &namespace);
    write("POST", "/auth/users", &[("username", "anna"), ("password", "pw")]);
    write("POST", "/auth/roles", &[("role", "dev"), ("username", "anna")]);
    write("POST", "/auth/permissions", &[("role", "dev"), ("resource", "dev:*:*"), ("action", "rw")]);
}

fn drop_volatile(value: &mut Value) {
    match value {
        Value::Object(members) => {
            members.retain(|name, _| !VOLATILE.contains(&name.as_str()));
            members.values_mut().for_each(drop_volatile);
        }
        Value::Array(items) => {
            items.iter_mut().for_each(drop_volatile);
            items.sort_by_key(Value::to_string);
        }
        _ => {}
    }
}

fn shown(server: SocketAddr) -> Result<Vec<Value>, String> {
    let mut all = Vec::new();
    for path in SHOWN {
        let answer = server.exchange("GET", &format!("/v1{path}"), &[], None).map_err(|error| error.to_string())?;
        let answer = answer.require_ok().map_err(|refusal| format!("{path}: {refusal}"))?;
        let mut value = serde_json::from_slice(&answer.body).map_err(|error| format!("{path}: {error}"))?;
        drop_volatile(&mut value);
        all.push(value);
    }
    Ok(all)
}

#[test]
fn a_single_node_keeps_its_data_when_it_becomes_a_cluster_of_three() {
    one_becomes_three(Duration::ZERO);
}

/// The new nodes may have to wait for the old one for a long time.
#[test]
fn a_single_node_that_starts_last_keeps_its_data_in_a_cluster_of_three() {
    one_becomes_three(Duration::from_secs(12));
}

/// The first node has run alone. The two empty nodes start `earlier` than it does.
fn one_becomes_three(earlier: Duration) {
    let mut trio = Trio::stopped(PROPERTIES);
    let addresses = trio.addresses();
    // A new cluster normally begins with node 0, so the old data are on another node.
    let first = 1;
    fs::remove_file(trio.servers[first].home().join("conf/cluster.conf")).expect("a file of members");
    trio.servers[first].configure(&[PROPERTIES, auth::PROPERTIES].concat());
    trio.servers[first].restart();
    fill(addresses[first]);
    assert!(trio.servers[first].term().success());
    // Authentication is turned off, so that the following requests need no token.
    trio.servers[first].configure(&format!("{PROPERTIES}nacos.core.auth.enabled=false\n"));
    trio.servers[first].restart();
    let before = shown(addresses[first]).expect("all of it");
    assert!(trio.servers[first].term().success());
    name_members(&trio.servers[first], &addresses);
    let others = [0, 1, 2].into_iter().filter(|number| *number != first && !earlier.is_zero());
    others.for_each(|number| trio.servers[number].spawn());
    thread::sleep(earlier);
    let late: &[usize] = if earlier.is_zero() { &[0, 1, 2] } else { &[first] };
    trio.start_again(late);
    for address in addresses {
        wait_until(JOINED, "the node has all data", || match shown(address)? {
            now if now == before => Ok(()),
            now => Err(format!("{address} shows {now:#?}, not {before:#?}")),
        });
    }
    // The new nodes must keep the data and accept writes when the first one is gone.
    trio.kill9(&[first]);
    leader(&trio, &[0, 2]);
    addresses[0].change("DELETE", &instance_target("kept", "10.6.0.3", 80, "ephemeral=false"));
    trio.start_again(&[first]);
    // The node lists what it has restored until it has caught up.
    let count = || shown(addresses[first]).map(|all| all[0]["hosts"].as_array().map(Vec::len));
    wait_for_value(JOINED, "the instance that was removed meanwhile is gone", Ok::<_, String>(Some(2)), count);
}
