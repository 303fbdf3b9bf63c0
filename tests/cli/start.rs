//! Tests of the first moments of a node: what it says, and how a signal ends it.

use std::io::{BufRead as _, BufReader};
use std::net::TcpListener;
use std::process::{Command, Stdio};
use std::time::{Duration, Instant};
use std::{fs, thread};

use super::{command, home_with};
use crate::abilities::skip;

#[test]
fn a_start_says_first_what_the_user_needs() {
    for (flags, authentication) in [(&[][..], "authentication is off"), (&["--auth"], "authentication is on")] {
        let home = home_with("");
        let mut node = command(home.path(), &["--bind", "127.0.0.1", "--port", "0"]);
        let mut node = node.args(flags).stdout(Stdio::null()).stderr(Stdio::piped()).spawn().unwrap();
        let lines = BufReader::new(node.stderr.take().unwrap()).lines().map_while(Result::ok);
        let lines: Vec<_> = lines.take_while(|line| !line.contains("can connect by gRPC")).collect();
        node.kill().and_then(|()| node.wait()).unwrap();
        let places = [
            concat!("this is nacre ", env!("CARGO_PKG_VERSION")),
            "restored services=0 instances=0 configurations=0 ",
            "the console is at http://127.0.0.1:",
            authentication,
            "Nacos started successfully in stand alone mode. use embedded storage",
        ]
        .map(|text| {
            assert_eq!(lines.iter().filter(|line| line.contains(text)).count(), 1, "{text}: {lines:#?}");
            lines.iter().position(|line| line.contains(text))
        });
        assert!(places[0] == Some(0) && places.is_sorted(), "{lines:#?}");
    }
}

#[test]
fn sigterm_ends_the_first_process_of_a_container_also_during_its_start() {
    let unshare = ["--map-root-user", "--pid", "--fork", "--kill-child"];
    if !Command::new("unshare").args(unshare).arg("true").output().is_ok_and(|output| output.status.success()) {
        return skip("this test", "no namespace for processes can be made");
    }
    // An address server that never answers holds up the start, as a large store would.
    let silent = TcpListener::bind("127.0.0.1:0").unwrap();
    let stuck = format!(
        "nacos.core.member.lookup.type=address-server\naddress.server.domain=127.0.0.1\naddress.server.port={}\n",
        silent.local_addr().unwrap().port()
    );
    for (properties, awaited, code) in [(&*stuck, "this is nacre", 143), ("", "Nacos started", 0)] {
        let home = home_with(properties);
        let mut container = Command::new("unshare");
        container.args(unshare).args([env!("CARGO_BIN_EXE_nacre"), "--bind", "127.0.0.1", "--port", "0"]);
        let mut container = container.current_dir(home.path()).stderr(Stdio::piped()).spawn().unwrap();
        let mut lines = BufReader::new(container.stderr.take().unwrap()).lines().map_while(Result::ok);
        assert!(lines.any(|line| line.contains(awaited)));
        let node = fs::read_to_string(format!("/proc/{0}/task/{0}/children", container.id())).unwrap();
        assert!(Command::new("sh").args(["-c", &format!("kill {node}")]).status().unwrap().success());
        let limit = Instant::now() + Duration::from_secs(30);
        while container.try_wait().unwrap().is_none() && Instant::now() < limit {
            thread::sleep(Duration::from_millis(20));
        }
        assert_eq!(container.kill().and_then(|()| container.wait()).unwrap().code(), Some(code), "{awaited}");
    }
}
