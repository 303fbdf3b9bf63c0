use std::sync::Arc;
use std::sync::atomic::{AtomicUsize, Ordering};
use std::time::Duration;

use tokio::io::BufReader;

use super::answer::{MAX_BODY_BYTES, read_answer};
use super::fake::FakeServer;
use super::*;
use crate::error::Error;
use crate::measure::loadgen::flags::TargetFlags;

#[test]
fn servers_are_read_in_all_usual_notations() {
    for (text, url) in [
        ("127.0.0.1:8848", "http://127.0.0.1:8848/nacos"),
        ("http://127.0.0.1", "http://127.0.0.1:8848/nacos"),
        ("http://127.0.0.1:80/", "http://127.0.0.1:80/nacos"),
        ("http://[::1]:9/a/b/", "http://[::1]:9/a/b"),
    ] {
        assert_eq!(
            Server::parse(text, false).map(|server| format!("http://{}{}", server.host, server.context)).as_deref(),
            Ok(url),
            "{text}"
        );
    }
    for text in ["", "https://127.0.0.1", "http://10.1.2.3:8848", "http://u:p@127.0.0.1", "http://127.0.0.1/?a=b", "::"]
    {
        assert!(Server::parse(text, false).is_err(), "{text}");
    }
    assert!(Server::parse("http://10.1.2.3:8848", true).is_ok());
}

/// Reads an answer that arrives byte by byte. Returns its status, its body, and whether the connection stays open.
async fn read(text: &str) -> Result<(u16, String, bool), Fault> {
    let mut reader = BufReader::with_capacity(1, text.as_bytes());
    let (mut head, mut body) = (Vec::new(), Vec::new());
    let parsed = read_answer(&mut reader, &mut head, &mut body).await?;
    Ok((parsed.status, String::from_utf8(body).unwrap(), parsed.keep_alive))
}

#[tokio::test]
async fn answers_of_every_framing_are_read() {
    for (text, status, body, keep_alive) in [
        ("HTTP/1.1 200 OK\r\ncontent-length: 2\r\n\r\nok", 200, "ok", true),
        (
            "HTTP/1.1 200 \r\nTransfer-Encoding: chunked\r\n\r\n2;x=y\r\nok\r\n3\r\n, a\r\n0\r\nT: 1\r\n\r\n",
            200,
            "ok, a",
            true,
        ),
        ("HTTP/1.1 500 No\r\nConnection: close\r\nContent-Length: 1\r\n\r\nx", 500, "x", false),
        ("HTTP/1.0 200 OK\r\nContent-Length: 1\r\n\r\nx", 200, "x", false),
        ("HTTP/1.0 200 OK\r\nConnection: Keep-Alive\r\nContent-Length: 1\r\n\r\nx", 200, "x", true),
        ("HTTP/1.1 200 OK\r\n\r\nuntil the end", 200, "until the end", false),
        ("HTTP/1.1 304 Not Modified\r\nContent-Length: 9\r\n\r\n", 304, "", true),
    ] {
        assert_eq!(read(text).await, Ok((status, body.to_owned(), keep_alive)), "{text:?}");
    }
}

#[tokio::test]
async fn broken_answers_are_faults() {
    const CHUNKED: &str = "HTTP/1.1 200 OK\r\nTransfer-Encoding: chunked\r\n\r\n";
    for (text, fault) in [
        (String::new(), Fault::Closed),
        ("HTTP/1.1 200 OK\r\nContent-Length: 3\r\n\r\nok".into(), Fault::Closed),
        (format!("{CHUNKED}2\r\nok\r\n"), Fault::Closed),
        ("SSH-2.0-x\r\n\r\n".into(), Fault::Malformed("this is not an HTTP answer")),
        ("HTTP/1.1 200 OK\r\nContent-Length: -1\r\n\r\n".into(), Fault::Malformed("the length is not a number")),
        (
            "HTTP/1.1 200 OK\r\nTransfer-Encoding: gzip\r\n\r\n".into(),
            Fault::Malformed("the transfer encoding is unknown"),
        ),
        (format!("{CHUNKED}+2\r\n"), Fault::Malformed("a chunk has no valid size")),
        (format!("{CHUNKED}1\r\nokk"), Fault::Malformed("a chunk is longer than its size")),
        (format!("{CHUNKED}fffffffffffffff\r\n"), Fault::TooLarge),
        (format!("HTTP/1.1 200 OK\r\nContent-Length: {}\r\n\r\n", MAX_BODY_BYTES + 1), Fault::TooLarge),
        (format!("HTTP/1.1 200 OK\r\nX: {}", "x".repeat(70_000)), Fault::TooLarge),
    ] {
        assert_eq!(read(&text).await, Err(fault), "{text:.100?}");
    }
}

#[tokio::test]
async fn a_connection_that_the_server_closes_is_opened_again() {
    let requests = Arc::new(AtomicUsize::new(0));
    let counter = Arc::clone(&requests);
    let server = FakeServer::start(move |_| {
        // The server closes the connection twice: once after it announced that (as Tomcat does), and once without any
        // answer.
        match counter.fetch_add(1, Ordering::Relaxed) {
            1 => "HTTP/1.1 200 OK\r\nConnection: close\r\nContent-Length: 1\r\n\r\nb".into(),
            3 => String::new(),
            _ => FakeServer::ok("a"),
        }
    })
    .await;
    let mut connection = Connection::new(&server.session(), Duration::from_secs(20));
    for body in ["a", "b", "a", "a", "a"] {
        let answer = connection.send(&Request::get("/")).await.expect("an answer");
        assert_eq!((answer.status, answer.body), (200, body.as_bytes()));
    }
    assert_eq!(requests.load(Ordering::Relaxed), 6, "one request was sent twice");
}

#[tokio::test]
async fn a_missing_answer_is_a_fault() {
    let server = FakeServer::start(|_| "HTTP/1.1 200 OK\r\nContent-Length: 5\r\n\r\nok".into()).await;
    let mut connection = Connection::new(&server.session(), Duration::from_millis(50));
    assert_eq!(connection.send(&Request::get("/")).await, Err(Fault::Timeout));
    let listener = std::net::TcpListener::bind("127.0.0.1:0").unwrap();
    let server = Server::parse(&listener.local_addr().unwrap().to_string(), false).unwrap();
    drop(listener);
    let mut connection = Connection::new(&Session::anonymous(server), Duration::from_secs(20));
    let refused = connection.send(&Request::get("/")).await;
    assert_eq!(refused, Err(Fault::Unreachable(std::io::ErrorKind::ConnectionRefused)));
}

#[tokio::test]
async fn the_token_of_a_login_is_sent_with_every_request() {
    let server = FakeServer::start(|request| {
        if request.starts_with("POST /nacos/v1/auth/users/login HTTP/1.1\r\n")
            && request.ends_with("username=a%26b&password=p")
        {
            FakeServer::ok(r#"{"accessToken":"t.o.k","tokenTtl":18000,"globalAdmin":true}"#)
        } else if request.contains("\r\nAuthorization: Bearer t.o.k\r\n") {
            FakeServer::ok("in")
        } else {
            "HTTP/1.1 403 Forbidden\r\nContent-Length: 13\r\n\r\nunknown user!".into()
        }
    })
    .await;
    let session = |username: &str, password: &str| {
        let (username, password) = (Some(username.to_owned()), Some(password.to_owned()));
        Session::from_flags(&TargetFlags { server: server.url(), username, password, ..TargetFlags::default() })
    };
    let good = session("a&b", "p").unwrap();
    good.log_in().await.expect("a login");
    let mut connection = Connection::new(&good, Duration::from_secs(20));
    assert_eq!(connection.send(&Request::get("/")).await.map(|answer| answer.body), Ok(&b"in"[..]));
    let rejected = session("a", "wrong").unwrap().log_in().await;
    assert!(matches!(rejected, Err(Error::Denied(_))));
}
