use std::sync::Arc;

use tokio::io::{AsyncRead, AsyncReadExt, AsyncWrite, AsyncWriteExt};
use tokio::net::TcpListener;
use tokio_rustls::TlsAcceptor;
use tokio_rustls::rustls::ServerConfig;
use tokio_rustls::rustls::crypto::aws_lc_rs;
use tokio_rustls::rustls::pki_types::PrivateKeyDer;

use super::*;
use crate::health::checks::tests::{check_with, closed_port};
use crate::model::HealthChecker;

async fn check(host: &str, port: i32, login: Login<'_>) -> CheckResult {
    let [user, pwd, cmd] = [login.user, login.password, login.command].map(|text| text.map(Into::into));
    check_with(HealthChecker::Mysql { user, pwd, cmd }, host, port).await
}

const LOGIN: Login<'_> = Login { user: Some("u"), password: Some("p"), command: Some("select 1") };

/// Returns a packet of the MySQL protocol: length, sequence number and body.
fn packet(number: u8, body: &[u8]) -> Vec<u8> {
    let mut packet = (body.len() as u32).to_le_bytes()[..3].to_vec();
    packet.push(number);
    packet.extend_from_slice(body);
    packet
}

/// Returns the greeting of a MySQL server with protocol version 10 and the login method `mysql_native_password`.
fn greeting() -> Vec<u8> {
    let mut body = b"\x0a8.0.0\0\x01\0\0\0saltsalt\0".to_vec();
    // Capabilities (protocol 4.1, plugins, secure connection), character set, status and length of the salt.
    body.extend_from_slice(&[0x00, 0x82, 0x21, 0x02, 0x00, 0x08, 0x00, 21]);
    body.extend_from_slice(&[0; 10]);
    body.extend_from_slice(b"saltsaltsalt\0mysql_native_password\0");
    packet(0, &body)
}

fn sql_error(number: u8) -> Vec<u8> {
    packet(number, b"\xff\x15\x04#28000no")
}

fn done(number: u8) -> Vec<u8> {
    packet(number, &[0, 0, 0, 2, 0, 0, 0])
}

/// Returns the packet that describes a text column with this name.
fn column(number: u8, name: &str) -> Vec<u8> {
    let mut body = b"\x03def\0\0\0".to_vec();
    body.push(name.len() as u8);
    body.extend_from_slice(name.as_bytes());
    body.extend_from_slice(&[0, 0x0c, 0x21, 0, 0, 1, 0, 0, 0xfd, 0, 0, 0, 0, 0]);
    packet(number, &body)
}

fn read_only(value: &str) -> Vec<u8> {
    let end = [0xfe, 0, 0, 2, 0];
    let mut row = b"\x09read_only".to_vec();
    row.push(value.len() as u8);
    row.extend_from_slice(value.as_bytes());
    let columns = [packet(1, &[2]), column(2, "Variable_name"), column(3, "Value"), packet(4, &end)];
    [columns.concat(), packet(5, &row), packet(6, &end)].concat()
}

async fn skip_packet(stream: &mut (impl AsyncRead + Unpin)) -> Option<Vec<u8>> {
    let mut head = [0; 4];
    stream.read_exact(&mut head).await.ok()?;
    let mut body = vec![0; u32::from_le_bytes([head[0], head[1], head[2], 0]) as usize];
    stream.read_exact(&mut body).await.ok()?;
    Some(body)
}

/// Runs `command` against a server that sends the `lines` one by one and then stays silent.
async fn result(lines: Vec<Vec<u8>>, command: &str) -> CheckResult {
    let server = async |listener: TcpListener| {
        let (mut stream, _) = listener.accept().await.unwrap();
        converse(&mut stream, &lines).await;
        // The stream is returned, so that the connection stays open until the check has ended.
        stream
    };
    against(Login { command: Some(command), ..LOGIN }, server).await.0
}

#[tokio::test]
async fn a_command_that_is_answered() {
    let answered = |rows| vec![greeting(), done(2), rows];
    assert!(matches!(result(answered(done(1)), "do 1").await, CheckResult::Ok(ms) if ms < 1_000.0));
    assert!(matches!(result(answered(read_only("OFF")), READ_ONLY_QUERY).await, CheckResult::Ok(_)));
    assert_eq!(result(answered(read_only("ON")), READ_ONLY_QUERY).await, CheckResult::Fail);
    let other = READ_ONLY_QUERY.to_uppercase();
    assert!(matches!(result(answered(read_only("ON")), &other).await, CheckResult::Ok(_)), "only for the exact text");
}

#[tokio::test]
async fn sql_errors_at_login_and_in_the_command() {
    assert_eq!(result(vec![sql_error(0)], "select 1").await, CheckResult::FailNow);
    assert_eq!(result(vec![greeting(), sql_error(2)], "select 1").await, CheckResult::FailNow);
    assert_eq!(result(vec![greeting(), done(2), sql_error(1)], "select 1").await, CheckResult::FailNow);
}

#[tokio::test]
async fn results_for_servers_that_are_not_mysql() {
    assert_eq!(result(vec![], "select 1").await, CheckResult::Busy, "no greeting");
    assert_eq!(result(vec![greeting(), done(2)], "select 1").await, CheckResult::Busy, "no answer");
    assert_eq!(result(vec![packet(0, b"SSH-2.0-rubbish\r\n")], "select 1").await, CheckResult::Fail);
    assert_eq!(result(vec![vec![0xff; 64]], "select 1").await, CheckResult::Fail, "more than is taken");
    assert_eq!(check("127.0.0.1", closed_port().await, LOGIN).await, CheckResult::FailNow);
    assert_eq!(check("127.0.0.1", 70_000, LOGIN).await, CheckResult::Fail);
}

/// Sends each of the `lines`, and returns the client's answers until it closes the connection.
async fn converse(stream: &mut (impl AsyncRead + AsyncWrite + Unpin), lines: &[Vec<u8>]) -> Vec<Vec<u8>> {
    let mut answers = Vec::new();
    for line in lines {
        stream.write_all(line).await.unwrap();
        answers.extend(timeout(Duration::from_secs(20), skip_packet(stream)).await.expect("an answer or the end"));
    }
    answers
}

/// Runs a check against `server`, and returns the results of both.
async fn against<T>(login: Login<'_>, server: impl AsyncFnOnce(TcpListener) -> T) -> (CheckResult, T) {
    let listener = TcpListener::bind("127.0.0.1:0").await.unwrap();
    let port = listener.local_addr().unwrap().port();
    tokio::join!(check("127.0.0.1", port.into(), login), server(listener))
}

async fn dialogue(lines: &[Vec<u8>]) -> (CheckResult, Vec<Vec<u8>>) {
    against(LOGIN, async |listener| converse(&mut listener.accept().await.unwrap().0, lines).await).await
}

fn switch(number: u8, method: &str, nonce: &[u8]) -> Vec<u8> {
    packet(number, &[b"\xfe", method.as_bytes(), b"\0", nonce].concat())
}

fn greeting_with_tls() -> Vec<u8> {
    greeting().into_iter().map(|byte| if byte == 0x82 { 0x8a } else { byte }).collect()
}

#[tokio::test]
async fn ed25519_signs_the_whole_nonce_even_if_it_ends_with_zero() {
    let (result, answers) = dialogue(&[greeting(), switch(2, "client_ed25519", &[0; 32]), done(4), done(1)]).await;
    assert!(matches!(result, CheckResult::Ok(_)));
    let (_, others) = dialogue(&[greeting(), switch(2, "client_ed25519", &[1; 32]), done(4), done(1)]).await;
    assert!(answers[1].len() == 64 && answers[1] != others[1]);
}

#[tokio::test]
async fn a_method_that_reveals_the_password_or_takes_too_long_is_refused() {
    let salt = |factor: u8| packet(4, &[&[1, b'P', factor][..], &[7; 18]].concat());
    let (result, answers) = dialogue(&[greeting(), switch(2, "parsec", &[1; 32]), salt(0), done(6), done(1)]).await;
    assert!(matches!(result, CheckResult::Ok(_)) && answers[2].len() == 96);
    assert_eq!(dialogue(&[greeting(), switch(2, "parsec", &[1; 32]), salt(20)]).await.0, CheckResult::FailNow);
    let (result, answers) = dialogue(&[greeting(), switch(2, "mysql_clear_password", &[])]).await;
    assert_eq!((result, answers.len()), (CheckResult::FailNow, 1));
}

#[tokio::test]
async fn a_result_that_never_ends_leaves_no_connection_open() {
    let rows = read_only("OFF");
    let (result, answers) = dialogue(&[greeting(), done(2), rows[..rows.len() - 9].to_vec()]).await;
    assert_eq!((result, answers.len()), (CheckResult::Busy, 2));
}

#[tokio::test]
async fn an_error_in_a_later_statement_counts() {
    let answer = [packet(1, &[0, 0, 0, 10, 0, 0, 0]), sql_error(2)].concat();
    assert_eq!(dialogue(&[greeting(), done(2), answer]).await.0, CheckResult::FailNow);
}

#[tokio::test]
async fn tls_is_used_if_the_server_offers_it() {
    let made = rcgen::generate_simple_self_signed(["another.name".to_owned()]).unwrap();
    let key = PrivateKeyDer::try_from(made.signing_key.serialize_der()).unwrap();
    let builder = ServerConfig::builder_with_provider(aws_lc_rs::default_provider().into());
    let config = builder
        .with_safe_default_protocol_versions()
        .unwrap()
        .with_no_client_auth()
        .with_single_cert(vec![made.cert.der().clone()], key);
    let (result, answers) = against(LOGIN, async |listener| {
        let (mut plain, _) = listener.accept().await.unwrap();
        converse(&mut plain, &[greeting_with_tls()]).await;
        let mut stream = TlsAcceptor::from(Arc::new(config.unwrap())).accept(plain).await.unwrap();
        let lines = [vec![], switch(3, "caching_sha2_password", &[1; 20]), packet(5, &[1, 4]), done(7), done(1)];
        converse(&mut stream, &lines).await
    })
    .await;
    assert!(matches!(result, CheckResult::Ok(_)) && answers[2] == b"p\0", "{result:?}");
}

#[tokio::test]
async fn a_server_whose_tls_is_too_old_is_checked_without_it() {
    let (result, _) = against(LOGIN, async |listener| {
        converse(&mut listener.accept().await.unwrap().0, &[greeting_with_tls()]).await;
        converse(&mut listener.accept().await.unwrap().0, &[greeting_with_tls(), done(2), done(1)]).await
    })
    .await;
    assert!(matches!(result, CheckResult::Ok(_)), "{result:?}");
}

/// Runs three checks of one node against `server`, and returns the results of both.
async fn thrice<T>(server: impl AsyncFnOnce(&TcpListener) -> T) -> (Vec<CheckResult>, T) {
    let listener = TcpListener::bind("127.0.0.1:0").await.unwrap();
    let handshakes = Handshakes::new(1);
    let once = async || super::check(listener.local_addr().unwrap(), LOGIN, &handshakes).await.result;
    tokio::join!(async { vec![once().await, once().await, once().await] }, server(&listener))
}

#[tokio::test]
async fn a_wrong_password_does_not_repeat_a_failed_tls_handshake() {
    let (results, ()) = thrice(async |listener| {
        converse(&mut listener.accept().await.unwrap().0, &[greeting_with_tls()]).await;
        for _ in 0..3 {
            let answers = converse(&mut listener.accept().await.unwrap().0, &[greeting_with_tls(), sql_error(2)]).await;
            assert_eq!(answers[0][1] & 8, 0, "the client has asked for TLS");
        }
    })
    .await;
    assert_eq!(results, [CheckResult::FailNow; 3]);
}

#[tokio::test]
async fn a_slow_login_is_completed_after_its_check_and_no_other_begins() {
    let (results, answers) = thrice(async |listener| {
        let (mut stream, _) = listener.accept().await.unwrap();
        assert!(timeout(Duration::from_secs(2), listener.accept()).await.is_err());
        converse(&mut stream, &[greeting(), done(2)]).await
    })
    .await;
    assert_eq!((results, answers.last()), (vec![CheckResult::Busy; 3], Some(&vec![Command::COM_QUIT as u8])));
}
