//! Tests `nacre::Node`, a node within the process of its caller.

use std::fs;
use std::net::{SocketAddr, TcpListener};
use std::path::Path;
use std::time::Duration;

use nacre::{Durability, Error, Node, Options};
use tokio::sync::Mutex;

use crate::abilities::lacks_proc;
use crate::client::Client;
use crate::server::{free_port, settled};
use crate::wait::wait_until;

/// The tests count the threads of the process, so they take turns.
static TURN: Mutex<()> = Mutex::const_new(());
const THREADS: [&str; 9] = ["http", "commit", "journal", "health", "checks", "push", "cluster", "pauses", "backup"];
const INSTANCE: &str = "/nacos/v1/ns/instance?serviceName=a&ip=127.0.0.1&port=80";

fn add_instance(node: &Node, more: &str) {
    let answer = Client::new(node.address()).send("POST", &format!("{INSTANCE}{more}"), &[], None);
    assert_eq!(answer.unwrap().text(), "ok");
}

fn has_instance(node: &Node) -> bool {
    Client::new(node.address()).get(INSTANCE).unwrap().status == 200
}

/// Checks that no file below `home` is open, and that the threads of all nodes end.
fn assert_nothing_is_left(home: &Path) {
    if lacks_proc() {
        return;
    }
    let entries = |folder| fs::read_dir(folder).unwrap().flatten().map(|entry| entry.path());
    let open = entries("/proc/self/fd").flat_map(fs::read_link).filter(|file| file.starts_with(home));
    assert_eq!(open.collect::<Vec<_>>(), [] as [&Path; 0]);
    // Linux still lists a thread for a moment after it has been joined.
    wait_until(Duration::from_secs(10), "the end of all threads", || {
        let mut names = entries("/proc/self/task").flat_map(|task| fs::read_to_string(task.join("comm")));
        names.find(|name| THREADS.contains(&name.trim())).map_or(Ok(()), Err)
    });
}

#[tokio::test(start_paused = true)]
async fn two_nodes_keep_their_own_instances_and_leave_nothing_behind() {
    let _turn = TURN.lock().await;
    let home = tempfile::tempdir().unwrap();
    let options = |name| Options::new(home.path().join(name)).property("nacre.backup.dir", "backups");
    let one = Node::start(options("one")).await.unwrap();
    let other = Node::start(options("other").durability(Durability::Written)).await.unwrap();
    let address = one.address();
    assert!(address.ip().is_loopback() && one.url() == format!("http://{address}/nacos"));
    add_instance(&one, "");
    let one = one.restart().await.unwrap();
    assert_eq!((one.address(), has_instance(&one), has_instance(&other)), (address, true, false));
    drop(one);
    let one = Node::start(options("one").port(address.port())).await.unwrap();
    assert!(has_instance(&one));
    one.stop().await.unwrap();
    assert!(!has_instance(&Node::start(options("one").forget_instances(true)).await.unwrap()));
    other.stop().await.unwrap();
    assert_nothing_is_left(home.path());
    assert_eq!(tokio::runtime::Handle::current().metrics().num_alive_tasks(), 0);
}

#[tokio::test]
async fn a_failed_start_says_why_and_frees_its_port_and_folder() {
    let _turn = TURN.lock().await;
    let (home, port) = (tempfile::tempdir().unwrap(), free_port());
    let options = Options::new(home.path()).port(port).property("nacre.grpc.port", "off");
    // The node meets this file after it has opened its store.
    fs::create_dir(home.path().join("data")).unwrap();
    fs::write(home.path().join("data/protocol"), "in the way").unwrap();
    for (name, value, reason) in [
        ("server.prot", "1", "did you mean server.port?"),
        ("nacre.store.durability", "safe", "nacre.store.durability=safe (from the options of the node): must be"),
        ("nacos.member.list", "127.0.0.1:1,127.0.0.1:2", "raft"),
    ] {
        let error = Node::start(options.clone().property(name, value)).await.unwrap_err();
        assert!(matches!(&error, Error::Setup(text) if text.contains(reason)), "{error:?}");
        assert_nothing_is_left(home.path());
        TcpListener::bind(("127.0.0.1", port)).unwrap();
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn three_nodes_form_a_cluster() {
    let _turn = TURN.lock().await;
    let home = tempfile::tempdir().unwrap();
    let members = [(); 3].map(|()| SocketAddr::from(([127, 0, 0, 1], free_port())));
    let list = members.map(|member| member.to_string()).join(",");
    let mut nodes = Vec::new();
    for port in members.map(|member| member.port()) {
        let options = Options::new(home.path().join(port.to_string())).port(port).property("nacre.grpc.port", "off");
        nodes.push(Node::start(options.property("nacos.member.list", &list)).await.unwrap());
    }
    settled(&members);
    add_instance(&nodes[0], "&ephemeral=false");
    let last = nodes.pop().unwrap().restart().await.unwrap();
    settled(&members);
    assert!(has_instance(&last));
    drop((nodes, last));
    assert_nothing_is_left(home.path());
}

#[test]
fn a_program_can_name_every_error_and_every_durability() {
    use Error::{Denied, Input, Limit, Refused, Setup, Storage, Unavailable, Undecided};
    for variant in [Input, Refused, Denied, Limit, Storage, Unavailable, Undecided, Setup] {
        let error = variant("why".into());
        assert_eq!((error.message(), &error), ("why", &error.clone()));
        assert!(Box::<dyn std::error::Error + Send + Sync>::from(error).to_string().contains("why"));
    }
    let modes = [Durability::Synced, Durability::Written, Durability::Interval, Durability::Off];
    assert_eq!(modes.map(Durability::as_str), ["synced", "written", "interval", "off"]);
}
