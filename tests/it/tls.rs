//! Clients and members that encrypt their connections (TLS).

mod members;

use std::fs;
use std::os::unix::fs::symlink;
use std::path::Path;
use std::sync::Arc;
use std::time::{Duration, Instant};

use rcgen::CertifiedKey;
use tokio::io::{AsyncReadExt, AsyncWriteExt};
use tokio::net::{TcpSocket, TcpStream};
use tokio::time::{sleep, timeout};
use tokio_rustls::TlsConnector;
use tokio_rustls::client::TlsStream;
use tokio_rustls::rustls::pki_types::{CertificateDer, ServerName};
use tokio_rustls::rustls::{ClientConfig, RootCertStore};

use crate::abilities::lacks_loopback_network;
use crate::cluster::trio::Trio;
use crate::grpc::client::Client;
use crate::program::{execute, nacre};
use crate::server::Server;
use crate::wait::wait_for_condition;

const FILES: &str = "server.ssl.certificate=conf/node.pem\nserver.ssl.certificate-private-key=file:conf/node.key\n";
const READINESS: &str = "/nacos/v1/console/health/readiness";
const LIST: &str = "/nacos/v1/ns/instance/list?serviceName=s";
/// How long to wait for something that has to happen soon.
const PATIENCE: Duration = Duration::from_secs(20);

/// Writes a certificate and its key into the home folder of a node.
fn install(home: &Path, certificate: &str, key: &rcgen::KeyPair) {
    fs::create_dir_all(home.join("conf")).expect("a folder for the configuration");
    fs::write(home.join("conf/node.key"), key.serialize_pem()).expect("a key file");
    fs::write(home.join("conf/node.pem"), certificate).expect("a certificate file");
}

/// Gives a node a self-signed certificate with these parameters and a new key.
fn install_self_signed(home: &Path, params: &rcgen::CertificateParams) {
    let key = rcgen::KeyPair::generate().expect("a key");
    install(home, &params.self_signed(&key).expect("a certificate").pem(), &key);
}

/// Creates a certificate for `localhost`, and writes it and its key into the home folder of a node.
fn certify(home: &Path) -> CertificateDer<'static> {
    let CertifiedKey { cert, signing_key } =
        rcgen::generate_simple_self_signed(["localhost".to_owned()]).expect("a certificate");
    install(home, &cert.pem(), &signing_key);
    cert.der().clone()
}

/// Starts a node with a new certificate. The second value is its port for gRPC.
fn start(properties: &str) -> (Server, u16, CertificateDer<'static>) {
    let mut server = Server::prepared(&[], &format!("{FILES}{properties}"));
    let trusted = certify(&server.home());
    let port = server.enable_grpc();
    server.restart();
    (server, port, trusted)
}

/// Connects with TLS. The client only trusts this certificate, and only speaks this protocol.
async fn connect(
    port: u16,
    trusted: &CertificateDer<'static>,
    protocol: &str,
) -> std::io::Result<TlsStream<TcpStream>> {
    let stream = connect_offering(port, trusted, &[protocol]).await?;
    assert_eq!(stream.get_ref().1.alpn_protocol(), Some(protocol.as_bytes()));
    Ok(stream)
}

async fn connect_offering(
    port: u16,
    trusted: &CertificateDer<'static>,
    protocols: &[&str],
) -> std::io::Result<TlsStream<TcpStream>> {
    let mut roots = RootCertStore::empty();
    roots.add(trusted.clone()).expect("a certificate");
    let provider = Arc::new(nacre::internals::settings::TlsSettings::provider());
    let config = ClientConfig::builder_with_provider(provider).with_safe_default_protocol_versions();
    let mut config = config.expect("versions of TLS").with_root_certificates(roots).with_no_client_auth();
    config.alpn_protocols = protocols.iter().map(|&protocol| protocol.into()).collect();
    let stream = TcpStream::connect(("127.0.0.1", port)).await?;
    let name = ServerName::try_from("localhost").expect("a name");
    TlsConnector::from(Arc::new(config)).connect(name, stream).await
}

/// Sends a GET request with TLS, and returns the whole answer.
async fn get_over_tls(server: &Server, trusted: &CertificateDer<'static>, target: &str) -> std::io::Result<String> {
    let mut stream = connect(server.address().port(), trusted, "http/1.1").await?;
    let request = format!("GET {target} HTTP/1.1\r\nHost: localhost\r\nConnection: close\r\n\r\n");
    stream.write_all(request.as_bytes()).await?;
    let mut answer = String::new();
    stream.read_to_string(&mut answer).await?;
    Ok(answer)
}

#[tokio::test]
async fn clients_with_and_without_tls_use_the_same_ports() {
    let (server, port, trusted) = start("");
    let answer = get_over_tls(&server, &trusted, READINESS).await.expect("an answer");
    assert!(answer.starts_with("HTTP/1.1 200 OK\r\n"), "{answer}");
    assert_eq!(server.client().get(READINESS).expect("an answer").status, 200);
    let links = get_over_tls(&server, &trusted, "/nacos/actuator").await.expect("an answer");
    assert!(links.contains("\"https://localhost/nacos/actuator\""), "{links}");

    let mut encrypted = Client::over(connect(port, &trusted, "h2").await.expect("a connection"), port).await;
    encrypted.introduce("Nacos-Java-Client:v2.5.1").await;
    let mut plain = Client::connect(port).await;
    encrypted.register("s", "10.0.0.1").await;
    assert_eq!(plain.subscribe("s").await, ["10.0.0.1"]);
    plain.register("s", "10.0.0.2").await;
    assert_eq!(encrypted.list("s").await, ["10.0.0.1", "10.0.0.2"]);
}

#[tokio::test]
async fn the_port_for_http_gives_browsers_the_console_and_clients_grpc() {
    let (server, second, trusted) = start("nacre.tls.required=true\n");
    let port = server.address().port();
    for (port, offers, expected) in [(port, &["h2", "http/1.1"][..], "<html"), (second, &["http/1.1"], "port for gRPC")]
    {
        let mut stream = connect_offering(port, &trusted, offers).await.unwrap();
        assert_eq!(stream.get_ref().1.alpn_protocol(), Some(&b"http/1.1"[..]));
        stream.write_all(b"GET /nacos/ HTTP/1.1\r\nHost: localhost\r\nConnection: close\r\n\r\n").await.unwrap();
        let mut answer = String::new();
        stream.read_to_string(&mut answer).await.unwrap();
        assert!(answer.contains(expected), "{answer}");
    }
    for (port, offers) in [(port, &["grpc-exp", "h2"][..]), (port, &[]), (second, &["http/1.1", "h2"]), (second, &[])] {
        let mut client = Client::over(connect_offering(port, &trusted, offers).await.unwrap(), port).await;
        client.introduce("Nacos-Java-Client:v2.5.1").await;
    }
    assert!(refuses_plain_grpc(port).await);
}

async fn refuses_plain_grpc(port: u16) -> bool {
    let mut plain = TcpStream::connect(("127.0.0.1", port)).await.expect("a connection");
    plain.write_all(b"PRI * HTTP/2.0\r\n\r\nSM\r\n\r\n").await.expect("an open connection");
    let ended = timeout(PATIENCE, plain.read(&mut [0; 64])).await.expect("the node closes the connection");
    matches!(ended, Ok(0) | Err(_))
}

#[tokio::test]
async fn a_handshake_that_never_ends_is_cut_and_blocks_nobody() {
    let (server, port, trusted) = start("nacre.http.head-timeout-ms=1000\n");
    for port in [server.address().port(), port] {
        let begin = Instant::now();
        let mut open = Vec::new();
        // A handshake message of 256 bytes of which only the beginning arrives, and a connection without a first byte.
        for sent in [&[22, 3, 1, 1, 0, 1][..], &[22], &[]].repeat(20) {
            let mut stream = TcpStream::connect(("127.0.0.1", port)).await.expect("a connection");
            stream.write_all(sent).await.expect("an open connection");
            open.push(stream);
        }
        let answer = get_over_tls(&server, &trusted, READINESS).await.expect("an answer");
        assert!(answer.starts_with("HTTP/1.1 200 OK\r\n"), "{answer}");
        for mut stream in open {
            let ended = timeout(PATIENCE, stream.read(&mut [0; 64])).await.expect("the node closes the connection");
            assert!(matches!(ended, Ok(0) | Err(_)), "{ended:?}");
        }
        assert!(begin.elapsed() >= Duration::from_secs(1), "closed after {:?}", begin.elapsed());
    }
}

#[tokio::test]
async fn renewed_files_and_the_requirement_of_tls_take_effect_after_sighup() {
    let (server, port, old) = start("");
    let new = certify(&server.home());
    server.signal("HUP");
    let begin = Instant::now();
    while get_over_tls(&server, &new, READINESS).await.is_err() {
        assert!(begin.elapsed() < PATIENCE, "the new certificate is not in use\n{}", server.log());
        sleep(Duration::from_millis(20)).await;
    }
    assert!(get_over_tls(&server, &old, READINESS).await.is_err(), "the old certificate is still in use");

    server.reconfigure(&format!("{FILES}nacre.tls.required=true\n"));
    while server.client().get(LIST).expect("an answer").status != 400 {
        assert!(begin.elapsed() < PATIENCE, "TLS is not required\n{}", server.log());
        sleep(Duration::from_millis(20)).await;
    }
    let refusal = server.client().get(LIST).expect("an answer").text();
    assert!(refusal.contains("https"), "{refusal}");
    assert!(get_over_tls(&server, &new, READINESS).await.expect("an answer").starts_with("HTTP/1.1 200 OK\r\n"));
    assert!(refuses_plain_grpc(port).await);
    connect(port, &new, "h2").await.expect("a connection");
}

#[tokio::test]
async fn members_need_no_tls_even_if_clients_do() {
    if lacks_loopback_network() {
        return;
    }
    let mut trio = Trio::stopped(&format!("{FILES}nacre.tls.required=true\n"));
    for server in &mut trio.servers {
        certify(&server.home());
        server.enable_grpc();
    }
    // This waits until the nodes see each other.
    trio.start_again(&[0, 1, 2]);
    assert!(refuses_plain_grpc(trio.addresses()[0].port()).await, "the address of a member is no excuse for gRPC");
    // Another machine has another address than the members.
    let socket = TcpSocket::new_v4().expect("a socket");
    socket.bind(([127, 0, 0, 2], 0).into()).expect("a free port");
    let mut stream = socket.connect(trio.addresses()[0]).await.expect("a connection");
    stream.write_all(format!("GET {LIST} HTTP/1.1\r\nHost: a\r\n\r\n").as_bytes()).await.expect("a connection");
    let mut answer = String::new();
    timeout(PATIENCE, stream.read_to_string(&mut answer)).await.expect("an answer in time").expect("an answer");
    assert!(answer.starts_with("HTTP/1.1 400 "), "{answer}");
}

#[test]
fn a_wrong_key_file_stops_the_start() {
    let mut server = Server::prepared(&[], FILES);
    certify(&server.home());
    let other = Server::stopped(&[], |home| drop(certify(home)));
    fs::copy(other.home().join("conf/node.key"), server.home().join("conf/node.key")).expect("a copied file");
    server.spawn();
    assert_eq!(server.wait_end(PATIENCE).code(), Some(2));
    let log = server.whole_log();
    let told = "nacre: server.ssl.certificate-private-key=file:conf/node.key (from ";
    assert!(log.starts_with(told) && log.ends_with("the key of the certificate in server.ssl.certificate\n"), "{log}");
    assert_eq!(log.lines().count(), 1, "{log}");
}

#[tokio::test]
async fn probes_need_no_tls_but_open_no_way_for_other_requests() {
    let (server, ..) = start("nacre.tls.required=true\n");
    for (target, status) in [
        (READINESS, 200),
        ("/nacos/v1/console/health/liveness?a=b", 200),
        ("/nacos/actuator/health/liveness", 200),
        ("/nacos/actuator/health/readiness", 200),
        ("/nacos/v3/console/health/readiness", 200),
        ("/v3/console/health/readiness", 200),
        ("/v3/console/core/namespace/list", 400),
        ("/nacos/v2/console/health/readiness", 200),
        ("/nacos/v3/admin/core/state/readiness", 200),
        ("/nacos/v1/console/health/readiness/../../namespaces", 400),
        (LIST, 400),
    ] {
        let mut stream = TcpStream::connect(server.address()).await.expect("a connection");
        let requests = [target, LIST].map(|target| format!("GET {target} HTTP/1.1\r\nHost: localhost\r\n\r\n"));
        stream.write_all(requests.concat().as_bytes()).await.expect("an open connection");
        let mut answers = String::new();
        timeout(PATIENCE, stream.read_to_string(&mut answers)).await.expect("an end in time").expect("an answer");
        assert!(answers.starts_with(&format!("HTTP/1.1 {status} ")), "{target}: {answers}");
        assert_eq!(answers.matches("HTTP/1.1 ").count(), 1, "{target}: {answers}");
    }
}

#[tokio::test]
async fn a_renewed_certificate_needs_no_signal_and_a_bad_one_changes_nothing() {
    let mut server = Server::prepared(&[], FILES);
    let (home, port) = (server.home(), server.enable_grpc());
    // Kubernetes mounts the files as links into a folder that is replaced as a whole.
    let mount = |version: &str| {
        let trusted = certify(&home.join(version));
        symlink(home.join(version).join("conf"), home.join("conf/..next")).expect("a link");
        fs::rename(home.join("conf/..next"), home.join("conf/..data")).expect("a replaced link");
        trusted
    };
    for name in ["node.pem", "node.key"] {
        symlink(format!("..data/{name}"), home.join("conf").join(name)).expect("a link");
    }
    let old = mount("first");
    server.restart();
    let logged = |text| wait_for_condition(PATIENCE, text, || server.log().contains(text));

    let unusable = "-----BEGIN CERTIFICATE-----\nAAAA\n-----END CERTIFICATE-----\n";
    fs::write(home.join("conf/node.pem"), unusable).expect("a certificate file");
    logged("openssl req -x509");
    get_over_tls(&server, &old, LIST).await.expect("the previous certificate");

    let mut expired = rcgen::CertificateParams::default();
    expired.not_after = rcgen::date_time_ymd(2020, 1, 1);
    install_self_signed(&home, &expired);
    logged("has expired; this command makes");
    get_over_tls(&server, &old, LIST).await.expect("the previous certificate");

    let new = mount("second");
    logged("the renewed certificate is now in use");
    get_over_tls(&server, &new, LIST).await.expect("the new certificate for HTTP");
    connect(port, &new, "h2").await.expect("the new certificate for gRPC");
}

#[test]
fn the_tools_accept_https_and_verify_the_certificate() {
    let (mut server, grpc_port, _) = start("nacre.tls.required=true\n");
    let (port, home) = (server.address().port(), server.home());
    let load = |host: &str, trusted: &Path, more: &str| {
        let line = format!("load --server https://{host}:{port} --services 1 --instances 1 {more}");
        execute(nacre().env_clear().env("SSL_CERT_FILE", trusted).args(line.split(' ')))
    };
    let (own, few) = (home.join("conf/node.pem"), "--count 5 --warm-up 0s");
    load("localhost", &own, few).is(0, &["https://localhost:"]);
    load("localhost", &own, &format!("--grpc --grpc-port {grpc_port} --duration 100ms")).is(0, &["GOOD"]);
    load("localhost", &home.join("missing.pem"), few).is(2, &["no certificate to trust"]);
    let stranger = tempfile::tempdir().expect("a folder");
    certify(stranger.path());
    let other = stranger.path().join("conf/node.pem");

    // `openssl req -x509` makes a certificate that is marked as that of an authority.
    let mut marked = rcgen::CertificateParams::new(["localhost".to_owned()]).expect("a name");
    marked.is_ca = rcgen::IsCa::Ca(rcgen::BasicConstraints::Unconstrained);
    for is_marked in [false, true] {
        if is_marked {
            assert!(server.term().success());
            install_self_signed(&home, &marked);
            server.restart();
            load("localhost", &own, few).is(0, &["GOOD"]);
        }
        load("127.0.0.1", &own, few).is(3, &["for another name"]);
        load("localhost", &other, few).is(3, &["is not trusted"]);
    }
}

#[test]
fn the_log_reminds_of_a_certificate_that_expires_soon() {
    let mut server = Server::prepared(&[], FILES);
    let mut params = rcgen::CertificateParams::default();
    params.not_after = (std::time::SystemTime::now() + Duration::from_secs(60 * 3_600)).into();
    install_self_signed(&server.home(), &params);
    server.restart();
    server.wait_for_output("then refuse it days=3");
}
