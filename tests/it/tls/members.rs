//! TLS between the members of a cluster.

use std::io::{Read, Write};
use std::net::{Shutdown, SocketAddr, TcpListener, TcpStream};
use std::sync::{Mutex, Weak};
use std::thread;

use rcgen::{BasicConstraints, CertificateParams, CertifiedIssuer, ExtendedKeyUsagePurpose, IsCa, KeyPair};

use super::*;
use crate::abilities::lacks_loopback_network;
use crate::cluster::trio::owned_by;
use crate::requests::Requests;
use crate::wait::{wait_for_count, wait_for_part};

const TRUST: &str = "nacre.cluster.tls.trust=conf/trust.pem\n";
const REQUIRED: &str = "nacre.cluster.tls.required=true\n";

type Authority = CertifiedIssuer<'static, KeyPair>;
type Capture = Mutex<Vec<u8>>;

fn authority() -> Authority {
    let mut params = CertificateParams::new([]).unwrap();
    params.is_ca = IsCa::Ca(BasicConstraints::Unconstrained);
    CertifiedIssuer::self_signed(params, KeyPair::generate().unwrap()).unwrap()
}

/// Gives a node a certificate for `host` that is only meant for servers, as most authorities issue them.
fn issue(server: &Server, authority: &Authority, host: &str) {
    let (mut params, key) = (CertificateParams::new([host.to_owned()]).unwrap(), KeyPair::generate().unwrap());
    params.extended_key_usages = vec![ExtendedKeyUsagePurpose::ServerAuth];
    install(&server.home(), &params.signed_by(&key, authority).unwrap().pem(), &key);
}

fn certified(properties: &str, authority: &Authority) -> Trio {
    let trio = Trio::stopped(&format!("{FILES}{properties}"));
    for server in &trio.servers {
        issue(server, authority, "127.0.0.1");
        fs::write(server.home().join("conf/trust.pem"), authority.pem()).unwrap();
    }
    trio
}

/// Passes the connections to `known` on to `hidden`, and records their bytes for as long as `capture` exists.
fn tap(known: SocketAddr, hidden: SocketAddr, capture: Weak<Capture>) {
    let copy = move |mut from: TcpStream, mut to: TcpStream, capture: Weak<Capture>| {
        let mut space = vec![0; 1 << 16];
        while let (Ok(length @ 1..), Some(capture)) = (from.read(&mut space), capture.upgrade()) {
            capture.lock().unwrap().extend(&space[..length]);
            let _ = to.write_all(&space[..length]);
        }
        let _ = to.shutdown(Shutdown::Both);
    };
    let listener = TcpListener::bind(known).unwrap();
    thread::spawn(move || {
        for front in listener.incoming().map_while(Result::ok).take_while(|_| capture.strong_count() > 0) {
            let Ok(back) = TcpStream::connect(hidden) else { continue };
            for (from, to) in [(&front, &back), (&back, &front)] {
                let (from, to, capture) = (from.try_clone().unwrap(), to.try_clone().unwrap(), capture.clone());
                from.set_nodelay(true).unwrap();
                thread::spawn(move || copy(from, to, capture));
            }
        }
    });
}

/// Publishes `text` and registers it as metadata through each of these nodes, and waits until all of them have both.
fn spread(servers: &[Server], text: &str) {
    let until_done = |server: &Server, request: &str, wanted: &str| {
        wait_for_part(PATIENCE, wanted, || server.ask_line(request).text());
    };
    for (number, server) in servers.iter().enumerate() {
        let (key, service) = (format!("dataId=n{number}&group=G"), owned_by((number + 1) % 3, 3, "s"));
        until_done(server, &format!("POST /v1/cs/configs?{key}&content={text}"), "true");
        until_done(
            server,
            &format!("POST /v1/ns/instance?serviceName={service}&ip=::1&port=1&metadata=a={text}"),
            "ok",
        );
        for other in servers {
            until_done(other, &format!("GET /v1/cs/configs?{key}"), text);
            until_done(other, &format!("GET /v1/ns/instance/list?serviceName={service}"), text);
        }
    }
}

fn wait_for_lines(server: &Server, text: &str, count: usize) {
    wait_for_count(PATIENCE, text, count, || server.whole_log().matches(text).count());
}

#[test]
fn members_switch_to_tls_one_by_one_and_then_no_text_can_be_captured() {
    if lacks_loopback_network() {
        return;
    }
    let (mut trio, capture) = (certified("", &authority()), Arc::<Capture>::default());
    // This member begins without a certificate.
    trio.servers[2].configure("");
    for number in 0..3 {
        let known = trio.servers[number].address();
        trio.hide(number);
        trio.servers[number].set_variable("NACOS_SERVER_IP", "127.0.0.1");
        tap(known, trio.servers[number].address(), Arc::downgrade(&capture));
    }
    trio.servers.iter_mut().for_each(Server::spawn);
    let is_captured = |servers: &[Server], text: &str| {
        spread(servers, text);
        capture.lock().unwrap().windows(text.len()).any(|part| part == text.as_bytes())
    };
    trio.servers.iter_mut().for_each(|server| server.wait_ready().unwrap());
    for (number, server) in trio.servers.iter().enumerate() {
        assert!(is_captured(&trio.servers, &format!("before-member-{number}")));
        server.reconfigure(&format!("{FILES}{TRUST}"));
        wait_for_lines(server, "gets its data unencrypted", 2 - number);
    }
    trio.servers.iter().for_each(|server| wait_for_lines(server, "to a member are encrypted", 2));
    // The last connections without TLS end within 2 s.
    thread::sleep(Duration::from_secs(2));
    assert!(!is_captured(&trio.servers, "with-optional-tls"));

    for server in &trio.servers {
        server.reconfigure(&format!("{FILES}{TRUST}{REQUIRED}"));
        wait_for_lines(server, "changed settings are now in effect", 2);
        for request in ["GET /v1/core/cluster/pulse", "POST /v1/core/cluster/server/leave"] {
            server.ask_line(request).expect_refusal(403, "cluster.tls.required");
        }
    }
    // A member that has lost its data gets all of them again.
    trio.kill9(&[2]);
    fs::remove_dir_all(trio.servers[2].home().join("data")).unwrap();
    capture.lock().unwrap().clear();
    trio.servers[2].restart();
    assert!(!is_captured(&trio.servers, "with-required-tls") && !is_captured(&[], "with-optional-tls"));
    assert!(capture.lock().unwrap().len() > 10_000);
}

#[test]
fn a_member_with_a_wrong_certificate_gets_nothing_until_it_is_replaced() {
    let (right, wrong) = (authority(), authority());
    let mut trio = certified(TRUST, &right).started();
    trio.kill9(&[2]);
    for (round, (authority, host)) in [(&wrong, "127.0.0.1"), (&right, "other.example")].into_iter().enumerate() {
        issue(&trio.servers[2], authority, host);
        trio.servers[2].restart_without_peers();
        wait_for_lines(&trio.servers[0], "its certificate doesn't fit", round + 1);
        wait_for_lines(&trio.servers[2], "it refuses the certificate of this node", 2 * round + 2);
        spread(&trio.servers[..2], "secret");
        assert_eq!(trio.servers[2].fetch("/v1/cs/configs?dataId=n0&group=G").status, 503);
        trio.kill9(&[2]);
    }
    trio.servers[2].restart_without_peers();
    issue(&trio.servers[2], &right, "127.0.0.1");
    trio.settled();
    spread(&trio.servers, "shared");
}

#[test]
fn members_may_share_one_self_signed_certificate_and_send_nothing_to_one_without_tls() {
    let shared = authority();
    let mut trio = Trio::stopped(&format!("{FILES}nacre.cluster.tls.trust=conf/node.pem\n{REQUIRED}"));
    for server in &trio.servers {
        install(&server.home(), &shared.pem(), shared.key());
    }
    trio.start_again(&[0, 1, 2]);
    trio.kill9(&[2]);
    trio.servers[2].configure("");
    trio.servers[2].restart_without_peers();
    wait_for_lines(&trio.servers[0], "can't be reached, because it uses no TLS", 1);
    spread(&trio.servers[..2], "secret");
    assert_eq!(trio.servers[2].fetch("/v1/cs/configs?dataId=n0&group=G").status, 503);
}

#[test]
fn a_summary_says_whether_members_use_tls() {
    let trio = certified(TRUST, &authority());
    let flags = nacre::internals::settings::Flags { home: Some(trio.servers[0].home()), ..Default::default() };
    let config = nacre::internals::settings::Config::load(&flags, []).unwrap();
    assert_eq!(config.summary().last().unwrap(), "TLS: optional, and optional between members");
}

#[test]
fn settings_that_cannot_work_stop_the_start() {
    for (properties, told) in [
        (TRUST.to_owned(), "unless server.ssl.certificate is set"),
        (format!("{FILES}{REQUIRED}"), "because nacre.cluster.tls.required is true"),
        (format!("{FILES}{TRUST}"), "it can't be read"),
        (format!("{FILES}nacre.cluster.tls.trust=conf/node.key\n"), "it has none"),
    ] {
        let mut server = Server::prepared(&[], &properties);
        certify(&server.home());
        server.spawn();
        assert_eq!(server.wait_end(PATIENCE).code(), Some(2));
        assert!(server.log().contains("nacre.cluster.tls.trust=") && server.log().contains(told), "{}", server.log());
    }
}
