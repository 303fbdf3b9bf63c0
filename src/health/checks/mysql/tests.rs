use tokio::io::{AsyncReadExt, AsyncWriteExt};
use tokio::net::{TcpListener, TcpStream};

use super::*;
use crate::health::checks::tests::check_with;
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

async fn skip_packet(stream: &mut TcpStream) -> Option<()> {
    let mut head = [0; 4];
    stream.read_exact(&mut head).await.ok()?;
    let mut body = vec![0; u32::from_le_bytes([head[0], head[1], head[2], 0]) as usize];
    stream.read_exact(&mut body).await.ok()?;
    Some(())
}

/// Starts a server that sends the given packets one by one. Before each further packet, it waits for a packet of the
/// client. At the end it stays silent. Returns the port of the server.
async fn scripted(lines: Vec<Vec<u8>>) -> i32 {
    let listener = TcpListener::bind("127.0.0.1:0").await.unwrap();
    let port = listener.local_addr().unwrap().port();
    tokio::spawn(async move {
        let (mut stream, _) = listener.accept().await.unwrap();
        for line in lines {
            stream.write_all(&line).await.unwrap();
            if skip_packet(&mut stream).await.is_none() {
                return;
            }
        }
        tokio::time::sleep(Duration::from_secs(10)).await;
    });
    port.into()
}

async fn result(lines: Vec<Vec<u8>>, command: &str) -> CheckResult {
    check("127.0.0.1", scripted(lines).await, Login { command: Some(command), ..LOGIN }).await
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
    let port = TcpListener::bind("127.0.0.1:0").await.unwrap().local_addr().unwrap().port();
    assert_eq!(check("127.0.0.1", port.into(), LOGIN).await, CheckResult::FailNow);
    assert_eq!(check("127.0.0.1", 70_000, LOGIN).await, CheckResult::Fail);
}
