use tokio::io::{AsyncReadExt, AsyncWriteExt};
use tokio::net::TcpListener;
use tokio::sync::mpsc;

use super::*;
use crate::health::checks::tests::{check_with, closed_port};
use crate::model::HealthChecker;

async fn check(host: &str, port: i32, path: &str, headers: &str) -> CheckResult {
    check_with(HealthChecker::Http { path: path.into(), headers: headers.into(), expected_code: 200 }, host, port).await
}

/// Starts a server that sends `answer` to every client and closes the connection. Returns its port and the requests
/// that it receives.
async fn scripted(answer: &'static str) -> (i32, mpsc::Receiver<String>) {
    let listener = TcpListener::bind("127.0.0.1:0").await.unwrap();
    let port = listener.local_addr().unwrap().port();
    let (heard, requests) = mpsc::channel(16);
    tokio::spawn(async move {
        while let Ok((mut stream, _)) = listener.accept().await {
            let mut head = Vec::new();
            while !head.ends_with(b"\r\n\r\n") {
                match stream.read_u8().await {
                    Ok(byte) => head.push(byte),
                    Err(_) => break,
                }
            }
            let _ = heard.try_send(String::from_utf8(head).unwrap());
            match answer {
                "hang" => tokio::time::sleep(Duration::from_secs(10)).await,
                answer => stream.write_all(answer.as_bytes()).await.unwrap(),
            }
        }
    });
    (port.into(), requests)
}

async fn result(answer: &'static str) -> CheckResult {
    let (port, _requests) = scripted(answer).await;
    check("127.0.0.1", port, "/", "").await
}

#[tokio::test]
async fn every_result_of_the_http_check() {
    for (answer, expected) in [
        ("HTTP/1.1 503 Busy\r\ncontent-length: 0\r\n\r\n", CheckResult::Busy),
        ("HTTP/1.1 301 Moved\r\nlocation: /x\r\ncontent-length: 0\r\n\r\n", CheckResult::Fail),
        ("HTTP/1.1 302 Found\r\nLocation: http://127.0.0.1/\r\ncontent-length: 0\r\n\r\n", CheckResult::Fail),
        ("HTTP/1.1 303 Other\r\nlocation: /x\r\ncontent-length: 0\r\n\r\n", CheckResult::Fail),
        ("HTTP/1.1 307 Moved\r\nlocation: /x\r\ncontent-length: 0\r\n\r\n", CheckResult::Fail),
        ("HTTP/1.1 302 Found\r\ncontent-length: 0\r\n\r\n", CheckResult::FailNow),
        ("HTTP/1.1 308 Moved\r\nlocation: /x\r\ncontent-length: 0\r\n\r\n", CheckResult::FailNow),
        ("HTTP/1.1 204 Nothing\r\n\r\n", CheckResult::Fail),
        ("HTTP/1.1 404 Not Found\r\ncontent-length: 2\r\n\r\nno", CheckResult::FailNow),
        ("HTTP/1.1 500 Broken\r\ncontent-length: 0\r\n\r\n", CheckResult::FailNow),
        ("HTTP/1.1 201 Made\r\ncontent-length: 0\r\n\r\n", CheckResult::FailNow),
        ("", CheckResult::Fail),
        ("rubbish\r\n\r\n", CheckResult::Fail),
        ("hang", CheckResult::Busy),
    ] {
        assert_eq!(result(answer).await, expected, "{answer}");
    }
    for answer in [
        "HTTP/1.1 200 OK\r\ncontent-length: 2\r\n\r\nok",
        "HTTP/1.1 200 OK\r\ncontent-length: 0\r\n\r\n",
        "HTTP/1.0 200 OK\r\n\r\nuntil the end",
        "HTTP/1.1 200 OK\r\ntransfer-encoding: chunked\r\n\r\n2\r\nok\r\n0\r\n\r\n",
    ] {
        assert!(matches!(result(answer).await, CheckResult::Ok(ms) if ms < 1_000.0), "{answer}");
    }
}

#[tokio::test]
async fn a_refused_connection_and_paths_that_lead_nowhere() {
    assert_eq!(check("127.0.0.1", closed_port().await, "/", "").await, CheckResult::FailNow);
    let (port, mut requests) = scripted("HTTP/1.1 200 OK\r\n\r\n").await;
    for path in ["http://127.0.0.1:1/", "//127.0.0.2/x", "https:/x", "file:///etc/passwd", "http://["] {
        assert_eq!(check("127.0.0.1", port, path, "").await, CheckResult::Fail, "{path}");
    }
    for port in [-1, 65_536] {
        assert_eq!(check("127.0.0.1", port, "/", "").await, CheckResult::Fail);
    }
    assert!(requests.try_recv().is_err(), "nobody was asked");
}

#[tokio::test]
async fn the_request_that_the_instance_receives() {
    let (port, mut requests) = scripted("HTTP/1.1 200 OK\r\n\r\n").await;
    let headers = "x-a: b |x-b:1|broken|x-c:1:2|:v|x-d:|x-b : 2|x e:1|content-length:7|user-agent:me";
    for (path, target) in [
        ("", "/"),
        ("/", "/"),
        ("a/b", "/a/b"),
        ("/x?y=z", "/x?y=z"),
        ("?y", "/?y"),
        ("../../x", "/x"),
        ("/a b", "/a%20b"),
        ("/x#part", "/x"),
    ] {
        assert!(matches!(check("127.0.0.1", port, path, headers).await, CheckResult::Ok(_)), "{path}");
        let request = requests.recv().await.unwrap().to_lowercase();
        let mut lines: Vec<&str> = request.trim_end().lines().collect();
        assert_eq!(lines.remove(0), format!("get {target} http/1.1"));
        lines.sort_unstable();
        let host = format!("host: 127.0.0.1:{port}");
        assert_eq!(
            lines,
            ["connection: close", &host, "user-agent: me", "x-a: b", "x-b: 1", "x-b: 2", "x-c: 1:2", "x-d:"],
            "{path}"
        );
    }
    let _ = check("127.0.0.1", port, "/", "x-env:生产").await;
    assert!(requests.recv().await.unwrap().contains(": 生产\r\n"));
    let _ = check("127.0.0.1", port, "/", "Host: other").await;
    let request = requests.recv().await.unwrap().to_lowercase();
    assert!(request.contains("host: other\r\n") && request.contains("user-agent: vipserver\r\n"), "{request}");
}

#[test]
fn names_and_ports_in_the_request() {
    let host = |host, port| request(host, port, "/", "").map(|r| r.headers()[HOST].to_str().unwrap().to_owned());
    assert_eq!(host("example.org", 80).as_deref(), Some("example.org"));
    assert_eq!(host("example.org", 8080).as_deref(), Some("example.org:8080"));
    assert_eq!(host("::1", 81).as_deref(), Some("[::1]:81"));
    assert_eq!(host("[::1]", 81).as_deref(), Some("[::1]:81"));
    assert_eq!(host("a b", 80), None);
    assert_eq!(host("", 80), None);
}
