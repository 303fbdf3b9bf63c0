mod calls;

use std::io::Write as _;
use std::time::Duration;

use flate2::Compression;
use flate2::write::GzEncoder;

use super::fake::{Does, Fake, answer, nobody};
use super::pool::MAX_FORWARDS;
use super::*;
use crate::model::member::Member;

const BOUNDS: Bounds =
    Bounds { connect: Duration::from_secs(2), total: Duration::from_secs(20), max_answer_bytes: 1_000 };

fn peers() -> Peers {
    let identity = Some(("X-Identity".to_owned(), "secret".to_owned()));
    let members = Arc::new(Members::alone(Member::new("10.0.0.1", 8848)));
    Peers::new(PeerOptions { context: "/nacos".into(), members, identity }).unwrap()
}

fn ask() -> Outgoing {
    Outgoing::get("/nacos/x?a=b".into(), BOUNDS)
}

fn ok() -> Does {
    Does::Says(answer(200, "x"))
}

/// Returns a client and a fake member that reacts to its requests in this order. The last reaction is repeated.
async fn scripted(reactions: Vec<Does>) -> (Peers, Fake) {
    (peers(), Fake::start(move |number, _| reactions[number.min(reactions.len() - 1)].clone()).await)
}

#[track_caller]
fn assert_broken(answered: Result<Incoming, Failure>) {
    assert!(matches!(answered, Err(Failure::Broken(_))), "{answered:?}");
}

fn gzip(text: &[u8]) -> Vec<u8> {
    let mut encoder = GzEncoder::new(Vec::new(), Compression::default());
    encoder.write_all(text).unwrap();
    encoder.finish().unwrap()
}

fn labelled(body: &[u8]) -> Vec<u8> {
    let head = format!("HTTP/1.1 200 OK\r\nContent-Encoding: gzip\r\nContent-Length: {}\r\n\r\n", body.len());
    [head.as_bytes(), body].concat()
}

#[tokio::test]
async fn every_request_names_its_sender_and_connections_are_reused() {
    let (peers, fake) = scripted(vec![Does::Says(answer(418, "tea"))]).await;
    for body in ["", "{}"] {
        let answer =
            peers.send(&fake.address, Outgoing::post("/nacos/x?a=b".into(), "application/json", body, BOUNDS)).await;
        let answer = answer.unwrap();
        assert_eq!((answer.status, &*answer.body), (418, &b"tea"[..]));
    }
    assert_eq!(fake.connections(), 1);
    let asked = fake.asked();
    for line in [
        "POST /nacos/x?a=b HTTP/1.1\r\n",
        "user-agent: Nacos-Server:1.4.8\r\n",
        "client-version: 1.4.8\r\n",
        "accept-charset: UTF-8\r\n",
        "request-source: 10.0.0.1:8848\r\n",
        "x-identity: secret\r\n",
        "content-type: application/json\r\n",
        &format!("host: {}\r\n", fake.address),
    ] {
        assert!(asked.iter().all(|request| request.contains(line)), "{line} in {asked:?}");
    }
    assert!(
        asked[0].contains("content-length: 0\r\n") && asked[1].ends_with("content-length: 2\r\n\r\n{}"),
        "{asked:?}"
    );
    peers.set_identity(None).unwrap();
    peers.send(&fake.address, ask()).await.unwrap();
    assert!(!fake.asked()[2].contains("x-identity"));
    assert!(peers.set_identity(Some(("a b".into(), "x".into()))).is_err());
}

#[tokio::test]
async fn a_connection_that_died_while_it_was_kept_is_replaced() {
    let (peers, fake) = scripted(vec![Does::Ends(answer(200, "x"))]).await;
    for _ in 0..3 {
        peers.send(&fake.address, ask()).await.unwrap();
        // Wait until the client can see that the connection is closed.
        tokio::time::sleep(Duration::from_millis(50)).await;
    }
    assert_eq!((fake.connections(), fake.asked().len()), (3, 3), "nothing was sent into a closed connection");
}

#[tokio::test]
async fn a_request_without_answer_on_an_idle_connection_is_repeated_once() {
    let (peers, fake) = scripted(vec![ok(), Does::Ends(Vec::new()), ok(), Does::Ends(Vec::new())]).await;
    peers.send(&fake.address, ask()).await.unwrap();
    peers.send(&fake.address, ask()).await.unwrap();
    assert_eq!((fake.connections(), fake.asked().len()), (2, 3));
    assert_broken(peers.send(&fake.address, ask()).await);
    assert_eq!((fake.connections(), fake.asked().len()), (3, 5), "once, not more");
}

#[tokio::test]
async fn a_request_that_must_not_arrive_twice_is_sent_once() {
    let (peers, fake) = scripted(vec![ok(), Does::Ends(Vec::new()), ok(), Does::Ends(Vec::new())]).await;
    peers.send_once(&fake.address, ask()).await.unwrap();
    assert_broken(peers.send_once(&fake.address, ask()).await);
    assert_eq!((fake.connections(), fake.asked().len()), (1, 2), "it came, and was not answered");
    // If the client sees in time that an idle connection is closed, it sends the request over a new one.
    peers.send_once(&fake.address, ask()).await.unwrap();
    assert_eq!((fake.connections(), fake.asked().len()), (2, 3));
}

#[tokio::test]
async fn an_incomplete_answer_is_an_error_and_the_request_is_not_repeated() {
    let half = b"HTTP/1.1 200 OK\r\nContent-Length: 10\r\n\r\nhalf".to_vec();
    let (peers, fake) = scripted(vec![ok(), Does::Ends(half)]).await;
    peers.send(&fake.address, ask()).await.unwrap();
    assert_broken(peers.send(&fake.address, ask()).await);
    assert_eq!(fake.asked().len(), 2);
}

#[tokio::test]
async fn a_refused_connection_differs_from_other_failures() {
    let peers = peers();
    assert_eq!(peers.send(&nobody().await, ask()).await.unwrap_err(), Failure::Refused);
    // The resolver refuses a name with two dots in a row without asking a name server.
    for nonsense in ["", "no port", "nowhere..invalid:1", "127.0.0.1:99999"] {
        let failure = peers.send(nonsense, ask()).await.unwrap_err();
        assert!(matches!(failure, Failure::Broken(_)), "{nonsense}: {failure}");
    }
    assert_broken(peers.send(&nobody().await, Outgoing::get("no target\r\n".into(), BOUNDS)).await);
    let fake = Fake::start(|_, _| Does::Ends(b"220 mail.example ESMTP\r\n\r\n".to_vec())).await;
    assert_broken(peers.send(&fake.address, ask()).await);
}

#[tokio::test]
async fn a_request_to_the_old_address_of_a_member_is_given_up() {
    let (_, old) = scripted(vec![ok(), Does::Hangs]).await;
    let port = old.address.rsplit_once(':').unwrap().1.parse().unwrap();
    // The name can't be resolved, so the host keeps the address that the test sets.
    let member = Member::new("member..invalid", port);
    let address = member.address();
    let members = Arc::new(Members::new(Member::new("10.0.0.1", 8848), [member], 3));
    let host = members.host(&address).unwrap();
    let peers = Peers::new(PeerOptions { context: "/nacos".into(), members, identity: None }).unwrap();
    host.move_to([127, 0, 0, 1].into());
    peers.send(&address, ask()).await.unwrap();
    let began = Instant::now();
    let moving = async {
        while old.asked().len() < 2 {
            tokio::time::sleep(Duration::from_millis(10)).await;
        }
        host.move_to([127, 0, 0, 9].into());
    };
    let (answered, ()) = tokio::join!(peers.send(&address, ask()), moving);
    assert_eq!(answered.unwrap_err(), Failure::Refused, "it is asked again at the new address, where nobody listens");
    assert!(began.elapsed() < BOUNDS.total / 2, "{:?}", began.elapsed());
    assert_eq!(old.connections(), 1);
}

#[tokio::test]
async fn a_request_and_its_connection_time_out() {
    let (peers, fake) = scripted(vec![ok(), Does::Hangs, ok()]).await;
    peers.send(&fake.address, ask()).await.unwrap();
    let bounds = Bounds { total: Duration::from_millis(50), ..BOUNDS };
    let failure = peers.send(&fake.address, Outgoing { bounds, ..ask() }).await.unwrap_err();
    assert_eq!(failure, Failure::Broken("no answer within 50 ms".into()));
    peers.send(&fake.address, ask()).await.unwrap();
    assert_eq!((fake.connections(), fake.asked().len()), (2, 3));
}

#[tokio::test]
async fn answers_come_in_all_forms() {
    let answers = [
        b"HTTP/1.1 200 OK\r\nTransfer-Encoding: chunked\r\n\r\n3\r\nabc\r\n4\r\ndefg\r\n0\r\n\r\n".to_vec(),
        labelled(&gzip(b"abcdefg")),
        labelled(b"abcdefg"),
        // Without the header for gzip, the body is not decompressed.
        [b"HTTP/1.1 200 OK\r\nContent-Length: 3\r\n\r\n".as_slice(), &[0x1f, 0x8b, 7]].concat(),
        b"HTTP/1.1 304 Not Modified\r\n\r\n".to_vec(),
    ];
    let (peers, fake) = scripted(answers.map(Does::Says).to_vec()).await;
    for _ in 0..3 {
        assert_eq!(peers.send(&fake.address, ask()).await.unwrap().body, "abcdefg");
    }
    assert_eq!(*peers.send(&fake.address, ask()).await.unwrap().body, [0x1f, 0x8b, 7]);
    let empty = peers.send(&fake.address, ask()).await.unwrap();
    assert_eq!((empty.status, empty.body.len()), (304, 0));
    assert_eq!(fake.connections(), 1);
}

#[tokio::test]
async fn answers_are_bounded() {
    let zeros = vec![b'0'; 1_001];
    let answers = [
        b"HTTP/1.1 200 OK\r\nContent-Length: 1001\r\n\r\n".to_vec(),
        [b"HTTP/1.1 200 OK\r\nTransfer-Encoding: chunked\r\n\r\n3e9\r\n".as_slice(), &zeros, b"\r\n"].concat(),
        labelled(&gzip(&zeros)),
        labelled(&gzip(&zeros[1..])),
    ];
    let (peers, fake) = scripted(answers.map(Does::Says).to_vec()).await;
    for _ in 0..3 {
        let failure = peers.send(&fake.address, ask()).await.unwrap_err();
        assert_eq!(failure, Failure::Broken("the answer is larger than 1000 bytes".into()));
    }
    assert_eq!(peers.send(&fake.address, ask()).await.unwrap().body.len(), 1_000);
}

#[tokio::test]
async fn large_answers_are_read_and_unpacked() {
    let text: Vec<u8> = (0..3_000_000).map(|_| fastrand::alphanumeric() as u8).collect();
    let head = format!("HTTP/1.1 200 OK\r\nContent-Length: {}\r\n\r\n", text.len());
    let answers = [[head.as_bytes(), &text].concat(), labelled(&gzip(&text))];
    let (peers, fake) = scripted(answers.map(Does::Says).to_vec()).await;
    for _ in 0..2 {
        let bounds = Bounds { max_answer_bytes: 3_000_000, ..BOUNDS };
        let answer = peers.send(&fake.address, Outgoing { bounds, ..ask() }).await.unwrap();
        assert!(answer.body == text);
    }
    assert_eq!(fake.connections(), 1);
}

#[tokio::test]
async fn forwarded_requests_are_limited_for_each_member_and_in_total() {
    let peers = peers();
    let mut permits: Vec<ForwardPermit> =
        (0..MAX_FORWARDS).map(|_| peers.forward_permit("10.0.0.2:1").unwrap()).collect();
    assert!(peers.forward_permit("10.0.0.2:1").is_none());
    assert!(peers.forward_permit("10.0.0.3:1").is_some());
    permits.pop();
    assert!(peers.forward_permit("10.0.0.2:1").is_some());
    for n in 0..MAX_ALL_FORWARDS / MAX_FORWARDS {
        permits.extend((0..MAX_FORWARDS).map_while(|_| peers.forward_permit(&format!("10.0.1.{n}:1"))));
    }
    assert_eq!(permits.len(), MAX_ALL_FORWARDS);
    assert!(peers.forward_permit("10.0.0.9:1").is_none());
    drop(permits);
    assert!(peers.forward_permit("10.0.0.9:1").is_some());
}

#[tokio::test]
async fn connections_that_nobody_uses_are_closed() {
    let (peers, fake) = scripted(vec![ok()]).await;
    peers.send(&fake.address, ask()).await.unwrap();
    let pool = peers.pool(&fake.address);
    let now = Instant::now();
    assert_eq!(pool.sweep(now), 1);
    assert_eq!(pool.sweep(now + IDLE), 0);
    peers.send(&fake.address, ask()).await.unwrap();
    assert_eq!(fake.connections(), 2);
}

#[tokio::test]
async fn many_at_once_need_no_more_connections_than_there_are_of_them() {
    let fake = Fake::saying(200, "x").await;
    let peers = Arc::new(peers());
    for _ in 0..20 {
        let asking: Vec<_> = (0..10)
            .map(|_| {
                let (peers, to) = (peers.clone(), fake.address.clone());
                tokio::spawn(async move { peers.send(&to, ask()).await.unwrap().body })
            })
            .collect();
        for asked in asking {
            assert_eq!(asked.await.unwrap(), "x");
        }
    }
    assert!(fake.connections() <= 10, "{}", fake.connections());
    assert_eq!(fake.asked().len(), 200);
}
