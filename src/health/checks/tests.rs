use std::io;
use std::net::SocketAddr;
use std::time::Instant;

use socket2::{Domain, Socket, Type};
use tokio::io::AsyncReadExt;
use tokio::net::TcpListener;

use super::*;
use crate::model::fixtures::{instance_row, key_at};
use crate::model::{ClusterSettings, Instance, InstanceKey};
use crate::registry::{Change, Registry};

/// Returns a port that neither accepts nor refuses connections while the returned sockets exist.
fn hanging() -> (Vec<Socket>, i32) {
    let any: SocketAddr = "127.0.0.1:0".parse().unwrap();
    let listener = Socket::new(Domain::IPV4, Type::STREAM, None).unwrap();
    listener.bind(&any.into()).unwrap();
    listener.listen(0).unwrap();
    let address = listener.local_addr().unwrap();
    let mut sockets = vec![listener];
    for _ in 0..4 {
        let waiting = Socket::new(Domain::IPV4, Type::STREAM, None).unwrap();
        waiting.set_nonblocking(true).unwrap();
        let _ = waiting.connect(&address);
        sockets.push(waiting);
    }
    std::thread::sleep(Duration::from_millis(50));
    (sockets, address.as_socket().unwrap().port().into())
}

fn job(port: i32, settings: Option<ClusterSettings>, kind: CheckType) -> Job {
    job_at("127.0.0.1", port, settings, kind)
}

fn job_at(host: &str, port: i32, settings: Option<ClusterSettings>, kind: CheckType) -> Job {
    let row = instance_row(InstanceKey { port, ephemeral: false, ..key_at(host) }, Instance::default());
    let Some(Change::Put { slot, .. }) = Registry::default().apply(row, 0, true) else { panic!("not put") };
    Job { number: 1, slot, kind, settings: settings.map(Arc::new) }
}

async fn check(job: &Job) -> CheckResult {
    super::check(job, &Reach::default(), &Handshakes::new(0)).await.unwrap().result
}

/// Checks an instance at its own port, with all networks allowed.
pub(super) async fn check_with(checker: HealthChecker, host: &str, port: i32) -> CheckResult {
    let kind = match checker {
        HealthChecker::Http { .. } => CheckType::Http,
        HealthChecker::Mysql { .. } => CheckType::Mysql,
        _ => CheckType::Tcp,
    };
    let settings = ClusterSettings { checker, use_instance_port: true, ..ClusterSettings::default() };
    check(&job_at(host, port, Some(settings), kind)).await
}

pub(super) async fn closed_port() -> i32 {
    TcpListener::bind("127.0.0.1:0").await.unwrap().local_addr().unwrap().port().into()
}

#[tokio::test]
async fn every_result_of_the_tcp_check() {
    let listener = TcpListener::bind("127.0.0.1:0").await.unwrap();
    let open = i32::from(listener.local_addr().unwrap().port());
    for host in ["127.0.0.1", "localhost"] {
        assert!(
            matches!(check_with(HealthChecker::Tcp, host, open).await, CheckResult::Ok(ms) if ms < 500.0),
            "{host}"
        );
        let (mut peer, _) = listener.accept().await.unwrap();
        let closed = tokio::time::timeout(Duration::from_millis(400), peer.read(&mut [0; 8])).await;
        assert_eq!(closed.expect("closed at once").unwrap(), 0, "nothing is sent");
    }
    assert_eq!(check_with(HealthChecker::Tcp, "127.0.0.1", closed_port().await).await, CheckResult::FailNow);
    let (_sockets, port) = hanging();
    let start = Instant::now();
    assert_eq!(check_with(HealthChecker::Tcp, "127.0.0.1", port).await, CheckResult::Busy);
    assert!((450..2_000).contains(&start.elapsed().as_millis()), "{:?}", start.elapsed());
    // The resolver refuses a name with two dots in a row without asking a name server.
    for (host, port) in [("nowhere..invalid", 80), ("", 80), ("a b..c", 80), ("127.0.0.1", -1), ("127.0.0.1", 65_536)] {
        let found = check_with(HealthChecker::Tcp, host, port).await;
        assert!(matches!(found, CheckResult::Fail | CheckResult::Busy), "{host:?}:{port} {found:?}");
    }
}

#[tokio::test]
async fn addresses() {
    for (host, found) in [
        ("10.0.0.1", Ok("10.0.0.1:80")),
        ("::1", Ok("[::1]:80")),
        ("[::1]", Ok("[::1]:80")),
        ("[::1..", Err(CheckResult::Fail)),
    ] {
        let expected = found.map(|text| Some(text.parse().unwrap()));
        assert_eq!(target::address(host, 80, &Reach::default()).await, expected, "{host}");
    }
    assert_eq!(target::address("10.0.0.1", 65_536, &Reach::default()).await, Err(CheckResult::Fail));
}

#[tokio::test]
async fn only_a_name_of_this_machine_may_lead_inwards() {
    let own = Reach { own_names: vec!["node.example".into()], ..Reach::default() };
    assert!(["LocalHost", "Node.example."].iter().all(|name| own.allows_for(name, [127, 0, 1, 1].into())));
    // The resolver reads this name as 127.0.0.1.
    assert_eq!(target::address("0x7f000001", 80, &own).await, Ok(None));
    for (ip, is_allowed) in
        [("10.0.0.1", true), ("127.0.0.9", false), ("169.254.0.9", false), ("::ffff:127.0.0.1", false), ("::", false)]
    {
        assert_eq!(own.allows_for("web.example", ip.parse().unwrap()), is_allowed, "{ip}");
    }
}

#[tokio::test]
async fn only_allowed_hosts_have_an_address() {
    for (network, allows_names, host, is_allowed) in [
        ("127.0.0.0/30", false, "127.0.0.3", Ok(true)),
        ("127.0.0.0/30", false, "127.0.0.4", Ok(false)),
        ("127.0.0.0/30", false, "[::1]", Ok(false)),
        ("127.0.0.0/30", false, "::ffff:127.0.0.1", Ok(true)),
        ("::/0", false, "::ffff:127.0.0.1", Ok(false)),
        ("127.0.0.0/30", false, "localhost", Ok(true)),
        ("127.0.0.4/30", true, "localhost", Ok(false)),
        // The failure shows that the name was looked up.
        ("127.0.0.0/30", true, "nowhere..invalid", Err(CheckResult::Fail)),
        ("127.0.0.0/30", false, "nowhere..invalid", Ok(false)),
    ] {
        let reach = Reach { networks: vec![network.parse().unwrap()], allows_names, ..Reach::default() };
        let found = target::address(host, 80, &reach).await;
        assert_eq!(found.map(|address| address.is_some()), is_allowed, "{host} with {reach:?}");
    }
}

#[test]
fn missing_resources_do_not_make_an_instance_unhealthy() {
    if crate::os::skips_without_linux() {
        return;
    }
    let of = |number| target::result_of(&io::Error::from_raw_os_error(number), true);
    // The numbers stand for EMFILE, ENFILE, ENOBUFS, ENOMEM and EADDRNOTAVAIL.
    assert_eq!([24, 23, 105, 12, 99].map(of), [CheckResult::Unknown; 5]);
    assert_eq!(target::result_of(&io::Error::from_raw_os_error(99), false), CheckResult::Fail, "no IPv6 here");
    // The numbers stand for ECONNREFUSED, ETIMEDOUT, ENETUNREACH, EHOSTUNREACH and EINVAL.
    let expected = [CheckResult::FailNow, CheckResult::Busy, CheckResult::Fail, CheckResult::Fail, CheckResult::Fail];
    assert_eq!([111, 110, 101, 113, 22].map(of), expected);
}

#[tokio::test]
async fn the_port_of_the_cluster_or_of_the_instance() {
    let listener = TcpListener::bind("127.0.0.1:0").await.unwrap();
    let (open, closed) = (i32::from(listener.local_addr().unwrap().port()), closed_port().await);
    let http = HealthChecker::Http { path: "/".into(), headers: String::new(), expected_code: 200 };
    let mysql = HealthChecker::Mysql { user: None, pwd: None, cmd: None };
    let settings = |checker: &HealthChecker, check_port, use_instance_port| {
        let checker = checker.clone();
        Some(ClusterSettings { checker, check_port, use_instance_port, ..ClusterSettings::default() })
    };
    assert!(matches!(check(&job(open, None, CheckType::Tcp)).await, CheckResult::Ok(_)));
    let tcp = HealthChecker::Tcp;
    assert!(matches!(check(&job(closed, settings(&tcp, open, false), CheckType::Tcp)).await, CheckResult::Ok(_)));
    assert!(matches!(check(&job(open, settings(&tcp, closed, true), CheckType::Tcp)).await, CheckResult::Ok(_)));
    assert_eq!(check(&job(open, settings(&tcp, closed, false), CheckType::Tcp)).await, CheckResult::FailNow);
    assert_eq!(check(&job(open, settings(&http, closed, false), CheckType::Http)).await, CheckResult::FailNow);
    // A MySQL check always uses the port of the instance, even if the settings name another port. The server at this
    // port sends no greeting, so the check times out.
    assert_eq!(check(&job(open, settings(&mysql, closed, false), CheckType::Mysql)).await, CheckResult::Busy);
    assert_eq!(check(&job(closed, settings(&mysql, open, false), CheckType::Mysql)).await, CheckResult::FailNow);
}
