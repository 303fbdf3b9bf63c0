use std::time::Duration;

use tokio::io::AsyncWriteExt;
use tokio::net::TcpListener;
use tokio::time::sleep;

use super::*;
use crate::net::conn::Conn;
use crate::net::greeting::Greeting;

fn origin(from: &str) -> Origin {
    let proxies = Arc::<Proxies>::default();
    proxies.set(&["10.0.0.0/24".parse().unwrap()]);
    Origin::new(SocketAddr::new(from.parse().unwrap(), 5), &proxies)
}

fn client_after(origin: &Origin, lines: &[&str]) -> String {
    origin.note_request(lines.iter().map(|_| FORWARDED_FOR), || lines.iter().map(|line| line.as_bytes()));
    origin.client().ip().to_canonical().to_string()
}

#[test]
fn the_last_untrusted_address_of_each_request_counts() {
    let origin = origin("::ffff:10.0.0.1");
    for (lines, client) in [
        (&["1.1.1.1"][..], "1.1.1.1"),
        (&[], "10.0.0.1"),
        (&["6.6.6.6, 1.1.1.1 ,10.0.0.2"], "1.1.1.1"),
        (&["6.6.6.6", "1.1.1.1", "10.0.0.2"], "1.1.1.1"),
        (&["10.0.0.3, 10.0.0.2"], "10.0.0.3"),
        (&["6.6.6.6, unknown"], "10.0.0.1"),
        (&["6.6.6.6,, 10.0.0.2"], "10.0.0.2"),
        (&["1.1.1.1:4711"], "1.1.1.1"),
        (&["[fd00::1]:4711"], "fd00::1"),
        (&["::ffff:1.1.1.1"], "1.1.1.1"),
    ] {
        assert_eq!(client_after(&origin, lines), client, "{lines:?}");
    }
}

#[test]
fn only_a_trusted_proxy_names_the_caller_and_its_loopback_is_its_own() {
    let proxies = Arc::<Proxies>::default();
    proxies.set(&["10.0.0.0/24", "127.0.0.2/32"].map(|network| network.parse().unwrap()));
    for (from, header, value, expected) in [
        ("127.0.0.1", "accept", "", "this machine"),
        ("::ffff:127.0.0.6", "accept", "", "127.0.0.6"),
        ("127.0.0.1", FORWARDED_FOR, "127.0.0.1", "a caller behind the proxy 127.0.0.1"),
        ("127.0.0.1", "forwarded", "for=1.1.1.1", "a caller behind the proxy 127.0.0.1"),
        ("127.0.0.2", "x-real-ip", "1.1.1.1", "a caller behind the proxy 127.0.0.2"),
        ("127.0.0.2", FORWARDED_FOR, "unknown", "a caller behind the proxy 127.0.0.2"),
        ("127.0.0.2", FORWARDED_FOR, "127.0.0.1", "this machine"),
        ("127.0.0.2", FORWARDED_FOR, "127.0.0.1, 1.1.1.1", "1.1.1.1"),
        ("127.0.0.2", FORWARDED_FOR, "127.0.0.1, 127.0.0.2, 10.0.0.3", "10.0.0.3"),
        ("10.0.0.1", FORWARDED_FOR, "127.0.0.1", "10.0.0.1"),
        ("10.0.0.1", "accept", "", "10.0.0.1"),
    ] {
        let socket = SocketAddr::new(from.parse().unwrap(), 5);
        let origin = Origin::new(socket, &proxies);
        let origin = if from.starts_with("10.") { origin.of_other_machine() } else { origin };
        origin.note_reported([127, 0, 0, 1].into());
        origin.note_request([header].into_iter(), || (header == FORWARDED_FOR).then_some(value.as_bytes()).into_iter());
        assert_eq!(origin.caller().to_string(), expected, "{from} {header}: {value}");
    }
}

#[test]
fn a_reported_address_counts_last_and_a_stranger_is_never_believed() {
    let (trusted, stranger) = (origin("10.0.0.1"), origin("10.0.1.1"));
    for reported in ["2.2.2.2", "3.3.3.3"] {
        [&trusted, &stranger].iter().for_each(|origin| origin.note_reported(reported.parse().unwrap()));
    }
    assert_eq!([client_after(&trusted, &["1.1.1.1"]), client_after(&trusted, &[])], ["1.1.1.1", "2.2.2.2"]);
    assert_eq!(client_after(&stranger, &["1.1.1.1"]), "10.0.1.1");
}

/// Sends these pieces one by one. Returns the client's address and the bytes that are left for the protocol.
async fn opened(pieces: Vec<Vec<u8>>) -> io::Result<(String, Vec<u8>)> {
    let listener = TcpListener::bind("127.0.0.1:0").await?;
    let mut sender = TcpStream::connect(listener.local_addr()?).await?;
    sender.set_nodelay(true)?;
    tokio::spawn(async move {
        for piece in pieces {
            let _ = sender.write_all(&piece).await;
            sleep(Duration::from_millis(1)).await;
        }
    });
    let (mut stream, origin, mut rest) = (listener.accept().await?.0, origin("10.0.0.1"), Vec::new());
    if Greeting::of_plain(&stream, &Conn::for_test()).await == Greeting::Proxy {
        origin.take_header(&mut stream).await?;
    }
    stream.read_to_end(&mut rest).await?;
    origin.note_reported([2, 2, 2, 2].into());
    Ok((origin.client().to_string(), rest))
}

#[tokio::test]
async fn a_header_is_taken_in_whatever_pieces_it_arrives() {
    let version_2 = |command: u8, padding: u16| {
        let (start, addresses) = (b"\r\n\r\n\0\r\nQUIT\n", [1, 1, 1, 1, 9, 9, 9, 9, 0, 80, 0, 90]);
        [start, &[command, 0x11][..], &(12 + padding).to_be_bytes(), &addresses, &vec![0; padding.into()]].concat()
    };
    for (header, client) in [
        (b"PROXY TCP4 1.1.1.1 9.9.9.9 80 90\r\n".to_vec(), "1.1.1.1:80"),
        (b"PROXY TCP6 fd00::1 fd00::9 80 90\r\n".to_vec(), "[fd00::1]:80"),
        (b"PROXY UNKNOWN\r\n".to_vec(), "2.2.2.2:5"),
        (version_2(0x21, 0), "1.1.1.1:80"),
        (version_2(0x21, 600), "1.1.1.1:80"),
        (version_2(0x20, 0), "2.2.2.2:5"),
        (Vec::new(), "2.2.2.2:5"),
    ] {
        let sent = [&header[..], b"PRI *"].concat();
        for size in [1 + sent.len() / 50, sent.len()] {
            let found = opened(sent.chunks(size).map(<[u8]>::to_vec).collect()).await.unwrap();
            assert_eq!(found, (client.to_owned(), b"PRI *".to_vec()), "{header:?} in pieces of {size}");
        }
    }
}

#[tokio::test]
async fn a_connection_that_ends_within_a_signature_has_no_header() {
    assert_eq!(opened(vec![b"PRO".to_vec()]).await.unwrap().1, b"PRO");
}

#[tokio::test]
async fn a_wrong_or_unfinished_header_is_an_error() {
    let endless = format!("PROXY TCP4 {}", "1".repeat(200));
    for header in ["PROXY TCP4 a b c d\r\nGET", "PROXY TCP4 1.1.1.1 9.9", &endless, "\r\n\r\n\0 is not the signature"] {
        assert_eq!(opened(vec![header.into()]).await.unwrap_err().kind(), io::ErrorKind::InvalidData, "{header:?}");
    }
}
