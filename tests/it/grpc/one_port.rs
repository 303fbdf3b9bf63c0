//! gRPC at the port for HTTP, and HTTP at the port for gRPC.

use std::io::{Read, Write};
use std::net::SocketAddr;
use std::time::Duration;

use hyper::client::conn::http2;
use hyper_util::rt::{TokioExecutor, TokioIo};
use serde_json::json;
use tokio::io::AsyncWriteExt;
use tokio::net::TcpStream;

use super::client::Client;
use crate::requests::{Requests, read_rest, send_raw};
use crate::server::Server;
use crate::wait::wait_for_part;

const PATIENCE: Duration = Duration::from_secs(20);
const PREFACE: &str = "PRI * HTTP/2.0\r\n\r\nSM\r\n\r\n";

#[tokio::test]
async fn clients_of_both_ports_are_alike() {
    let (mut server, second) = Server::with_grpc(&[], "management.endpoints.web.exposure.include=*");
    let (mut one, mut other) = (Client::connect(server.address().port()).await, Client::connect(second).await);
    assert_eq!(one.subscribe("s").await, [""; 0]);
    other.register("s", "10.0.0.1").await;
    assert_eq!(one.next_list_not_of_size(0).await, ["10.0.0.1"]);
    one.register("s", "10.0.0.2").await;
    assert_eq!(other.list("s").await, ["10.0.0.1", "10.0.0.2"]);
    let clients = server.fetch_json("/v2/ns/client/list");
    assert_eq!(clients["data"].as_array().map(Vec::len), Some(2), "{clients}");
    wait_for_part(PATIENCE, "nacre_grpc_connections 2", || server.fetch("/actuator/prometheus").text());
    assert!(server.term().success());
    assert!(!server.whole_log().contains("connections were closed before"), "{}", server.log());
}

#[tokio::test]
async fn a_login_is_needed_there_too() {
    let (server, _) = Server::with_grpc(&["--auth"], "nacre.auth.admin.password=river-lamp-seven");
    let mut client = Client::connect(server.address().port()).await;
    assert_eq!(client.fail("ServiceQueryRequest", json!({"serviceName": "s"})).await, 403);
    client.log_in(&server.ask("POST", "/v1/auth/login?username=nacos&password=river-lamp-seven").token());
    client.register("s", "10.0.0.1").await;
}

#[tokio::test]
async fn its_clients_leave_the_places_for_http_free() {
    let (server, _) = Server::with_grpc(&[], "server.tomcat.max-connections=16");
    let mut clients = Vec::new();
    for _ in 0..16 {
        clients.push(Client::connect(server.address().port()).await);
    }
    assert_eq!(server.fetch("/v1/console/health/readiness").status, 200);
    for client in &mut clients {
        assert_eq!(client.list("s").await, [""; 0]);
    }
}

#[tokio::test]
async fn the_client_of_a_proxy_keeps_its_address() {
    let (server, _) = Server::with_grpc(&[], "nacre.trusted-proxies=127.0.0.1");
    let mut stream = TcpStream::connect(server.address()).await.unwrap();
    stream.write_all(b"PROXY TCP4 10.1.2.3 127.0.0.1 4711 8848\r\n").await.unwrap();
    let mut client = Client::over(stream, server.address().port()).await;
    client.introduce("Nacos-Java-Client:v2.5.1").await;
    assert!(server.fetch("/v2/ns/client/list").text().contains("10.1.2.3_4711"));
}

#[test]
fn a_preface_may_come_in_pieces() {
    let (server, _) = Server::with_grpc(&[], "");
    let mut stream = send_raw(server.address(), Some(PATIENCE), "");
    stream.set_nodelay(true).unwrap();
    for byte in PREFACE.bytes() {
        stream.write_all(&[byte]).unwrap();
        std::thread::sleep(Duration::from_millis(10));
    }
    let mut frame = [0; 9];
    stream.read_exact(&mut frame).unwrap();
    assert_eq!(frame[3], 4, "the first frame has the settings");
}

#[tokio::test]
async fn the_second_port_can_be_left_out_and_off_means_no_grpc() {
    let mut server = Server::start(&[]);
    let address = server.address();
    assert_eq!(read_rest(send_raw(address, Some(PATIENCE), PREFACE)), "");
    server.set_variable("NACRE_GRPC_PORT", &address.port().to_string());
    server.term_and_restart();
    Client::connect(address.port()).await.register("s", "10.0.0.1").await;
}

#[tokio::test]
async fn a_request_for_a_page_at_the_port_for_grpc_is_told_so() {
    let (_server, port) = Server::with_grpc(&[], "");
    let address = SocketAddr::from(([127, 0, 0, 1], port));
    let large = "x".repeat(200_000);
    for request in
        ["GET /nacos/ HTTP/1.1\r\n\r\n", &format!("POST / HTTP/1.1\r\nContent-Length: 200000\r\n\r\n{large}")]
    {
        let answer = read_rest(send_raw(address, Some(PATIENCE), request));
        assert!(answer.starts_with("HTTP/1.1 400") && answer.contains("port for gRPC"), "{answer}");
    }
}

#[tokio::test]
async fn only_grpc_gets_the_status_200_over_http_2() {
    let (server, second) = Server::with_grpc(&[], "");
    let publication = "/nacos/v1/cs/configs?dataId=a&group=G&content=1";
    for port in [server.address().port(), second] {
        let stream = TokioIo::new(TcpStream::connect(("127.0.0.1", port)).await.unwrap());
        let (mut sender, connection) = http2::handshake(TokioExecutor::new(), stream).await.unwrap();
        tokio::spawn(connection);
        for path in [publication, "/Request/request", "/BiRequestStream/requestBiStream"] {
            for (method, content_type, status) in [
                ("GET", None, 400),
                ("DELETE", None, 400),
                ("PUT", Some("application/grpc"), 400),
                ("POST", None, 415),
                ("POST", Some("application/x-www-form-urlencoded"), 415),
                ("POST", Some("application/grpc-web"), 415),
                ("POST", Some("application/grpc+proto"), 200),
            ] {
                let mut request = hyper::Request::builder().method(method).uri(format!("http://127.0.0.1{path}"));
                if let Some(content_type) = content_type {
                    request = request.header("content-type", content_type);
                }
                let answer = sender.send_request(request.body(String::new()).unwrap()).await.unwrap();
                assert_eq!(answer.status(), status, "{method} {path} {content_type:?}");
            }
        }
    }
}
