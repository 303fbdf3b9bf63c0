//! Writes the access log, which has one line for each request. The lines have the same format as in Nacos
//! (`spec/configuration.md` 7).
//!
//! ```text
//! 127.0.0.1 - - [21/Nov/2026:23:32:23 +0000] "GET /nacos/v1/ns/instance/list HTTP/1.1" 200 65 2 curl/7.88.1 -
//! client         time                         request                                 status bytes ms agent source
//! ```
//!
//! Queries can contain passwords, tokens and texts, so secret values are replaced by `***`. Scripts often forget to
//! escape a `&` in such a value, whose rest then looks like further parameters. So those are hidden too, except for the
//! ones that say what the request is about.
//!
//! Writing a line must be cheap, because it happens for every request. Therefore each thread reuses one buffer for its
//! lines, and formats the time only once a second.

use std::borrow::Cow;
use std::cell::RefCell;
use std::io::Write as _;
use std::net::IpAddr;
use std::sync::OnceLock;
use std::time::Instant;

use jiff::Timestamp;
use jiff::tz::TimeZone;
use percent_encoding::percent_decode_str;
use tracing_appender::non_blocking::NonBlocking;

use super::writer::ACCESS;
use crate::model::secret::is_secret;
use crate::os::clock::wall_now;

/// Query parameters that are secret whatever their names say. `content` is the text of a configuration, which often contains
/// passwords. The others are patterns to look for in such texts.
const TEXTS: &[&str] = &["content", "text", "config_detail", "configdetail"];
/// Query parameters that only sound secret.
const HARMLESS: &[&str] = &["key", "keys", "keyword"];
/// Names of query parameters that say what a request is about. Only these are shown behind a secret.
const SUBJECTS: [&str; 8] =
    ["dataId", "group", "groupName", "tenant", "namespaceId", "serviceName", "clusterName", "username"];
/// The query parameter with the settings of a health check, which can contain secrets.
const CHECKER: &str = "healthchecker";
/// The secret settings of a health check: the password of a MYSQL check, and the headers and the path of an HTTP check.
const CHECKER_SECRETS: [&str; 3] = ["pwd", "headers", "path"];
/// Maximum number of bytes that the log shows of a path with its query.
const MAX_TARGET_BYTES: usize = 2 << 10;
/// Maximum number of bytes that the log shows of a header.
const MAX_HEADER_BYTES: usize = 256;

/// The queue of lines for the access log. It is only set while the access log is on.
static QUEUE: OnceLock<NonBlocking> = OnceLock::new();

/// Turns the access log on.
pub(super) fn install(queue: NonBlocking) {
    // This can't fail. Logging is started only once, so there is no queue yet.
    let _ = QUEUE.set(queue);
}

/// A request that has been answered, with everything that its log line shows.
#[derive(Debug, Clone, Copy)]
pub(crate) struct Request<'a> {
    /// Address of the client.
    pub peer: IpAddr,
    /// HTTP method, such as `GET`.
    pub method: &'a str,
    /// Path and query as the client sent them.
    pub target: &'a str,
    /// Protocol, such as `HTTP/1.1`.
    pub version: &'a str,
    /// The header `User-Agent`.
    pub agent: Option<&'a [u8]>,
    /// The header `Request-Source`.
    pub source: Option<&'a [u8]>,
    /// Status of the answer.
    pub status: u16,
    /// Size of the answer's body in bytes.
    pub bytes: u64,
}

/// Returns whether the access log is on.
pub(crate) fn is_on() -> bool {
    QUEUE.get().is_some()
}

/// Logs a request that arrived at `begun` and has just been answered.
pub(crate) fn log(request: &Request<'_>, begun: Instant) {
    thread_local! {
        static BUFFER: RefCell<(Vec<u8>, LineStart)> = RefCell::default();
    }
    let Some(queue) = QUEUE.get() else { return };
    let second = wall_now().as_secs() as i64;
    BUFFER.with_borrow_mut(|(line, start)| {
        line.clear();
        line.push(ACCESS);
        line.extend_from_slice(start.get(request.peer, second).as_bytes());
        write_request(request, begun.elapsed().as_millis(), line);
        // This never fails. When the queue is full, it drops the line and counts it as lost.
        let _ = queue.clone().write_all(line);
    });
}

/// Returns the path and query of a request in a form that is safe to log: without secrets, escaped and of limited
/// length.
pub(crate) fn shown(target: &str) -> String {
    let mut line = Vec::new();
    write_target(target, &mut line);
    String::from_utf8_lossy(&line).into_owned()
}

/// The beginning of a log line, with the client's address and the time. It is kept, because the next line often begins
/// with the same address and the same second.
#[derive(Default)]
struct LineStart {
    made_for: Option<(IpAddr, i64)>,
    text: String,
}

impl LineStart {
    fn get(&mut self, peer: IpAddr, second: i64) -> &str {
        if self.made_for != Some((peer, second)) {
            self.text = line_start(peer, second, TimeZone::system());
            self.made_for = Some((peer, second));
        }
        &self.text
    }
}

fn line_start(peer: IpAddr, second: i64, zone: TimeZone) -> String {
    let time = Timestamp::from_second(second).unwrap_or_default().to_zoned_datetime(zone);
    format!("{} - - [{}] \"", peer.to_canonical(), time.strftime("%d/%b/%Y:%H:%M:%S %z"))
}

/// Appends the second part of a log line, which follows after the client's address and the time.
fn write_request(request: &Request<'_>, ms: u128, line: &mut Vec<u8>) {
    line.extend_from_slice(request.method.as_bytes());
    line.push(b' ');
    write_target(request.target, line);
    // Writing into a vector never fails.
    let _ = match request.bytes {
        0 => write!(line, " {}\" {} - {ms} ", request.version, request.status),
        bytes => write!(line, " {}\" {} {bytes} {ms} ", request.version, request.status),
    };
    write_escaped(request.agent.filter(|agent| !agent.is_empty()).unwrap_or(b"-"), MAX_HEADER_BYTES, line);
    line.push(b' ');
    write_escaped(request.source.filter(|source| !source.is_empty()).unwrap_or(b"-"), MAX_HEADER_BYTES, line);
    line.push(b'\n');
}

/// Appends the path and the query to a log line, with `***` in place of secrets.
fn write_target(target: &str, line: &mut Vec<u8>) {
    let end = line.len() + MAX_TARGET_BYTES;
    let (path, query) = target.split_once('?').unwrap_or((target, ""));
    write_escaped(path.as_bytes(), MAX_TARGET_BYTES, line);
    let (mut separator, mut is_behind_secret, mut is_hiding) = (b'?', false, false);
    // Only the first value of a parameter counts, so a repeated one is no subject.
    let mut subjects = SUBJECTS.map(Some);
    for pair in query.split('&').filter(|pair| !pair.is_empty()) {
        let (name, value) = pair.split_once('=').unwrap_or(("", ""));
        let secrecy = Secrecy::of(name, value);
        let is_subject = subjects.iter_mut().any(|subject| subject.take_if(|subject| *subject == name).is_some());
        let is_rest = is_behind_secret && !is_subject;
        is_behind_secret |= secrecy == Secrecy::Text;
        if std::mem::replace(&mut is_hiding, is_rest) && is_rest {
            continue;
        }
        line.push(std::mem::replace(&mut separator, b'&'));
        let max_bytes = end.saturating_sub(line.len());
        if max_bytes == 0 {
            return line.extend_from_slice(b"...");
        } else if is_rest {
            line.extend_from_slice(b"***");
        } else if secrecy == Secrecy::None || value.is_empty() {
            write_escaped(pair.as_bytes(), max_bytes, line);
        } else {
            write_escaped(name.as_bytes(), max_bytes, line);
            line.extend_from_slice(b"=***");
        }
    }
}

/// Says how much of a query must not be logged because of one parameter.
#[derive(Clone, Copy, PartialEq, Eq)]
enum Secrecy {
    None,
    /// The value is secret, and contains no `&`.
    Token,
    /// The value is secret, and it may go on behind the next `&`.
    Text,
}

impl Secrecy {
    fn of(name: &str, value: &str) -> Self {
        let name = decoded(name).trim().to_ascii_lowercase();
        if name.ends_with("token") || name == "code" {
            Self::Token
        } else if TEXTS.contains(&&*name)
            || (is_secret(&name) && !HARMLESS.contains(&&*name))
            || (name == CHECKER && is_secret_checker(value))
        {
            Self::Text
        } else {
            Self::None
        }
    }
}

fn is_secret_checker(value: &str) -> bool {
    let value = decoded(value).to_ascii_lowercase();
    // In JSON, a backslash can begin an escaped letter and so hide the name of a secret setting.
    CHECKER_SECRETS.iter().any(|secret| value.contains(secret)) || value.contains('\\')
}

/// Decodes a name or a value of a query, in which `%41` stands for `A` and `+` for a space.
fn decoded(text: &str) -> Cow<'_, str> {
    if !text.contains(['%', '+']) {
        return text.into();
    }
    percent_decode_str(&text.replace('+', " ")).decode_utf8_lossy().into_owned().into()
}

/// Appends at most `max_bytes` of `text` to a log line. Escapes quotes and control characters, because they could forge
/// parts of the log or send commands to a terminal.
fn write_escaped(text: &[u8], max_bytes: usize, line: &mut Vec<u8>) {
    let shown = text.get(..max_bytes).unwrap_or(text);
    if shown.iter().all(|byte| matches!(byte, b' '..=b'~') && !matches!(byte, b'"' | b'\\')) {
        line.extend_from_slice(shown);
    } else {
        line.extend(shown.escape_ascii());
    }
    if shown.len() < text.len() {
        line.extend_from_slice(b"...");
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const REQUEST: Request<'_> = Request {
        peer: IpAddr::V4(std::net::Ipv4Addr::LOCALHOST),
        method: "GET",
        target: "/nacos/v1/core/cluster/simple/nodes",
        version: "HTTP/1.1",
        agent: Some(b"curl/7.88.1"),
        source: None,
        status: 200,
        bytes: 65,
    };

    fn line_of(request: &Request<'_>) -> String {
        let mut line = line_start(request.peer, 1_795_303_943, TimeZone::UTC).into_bytes();
        write_request(request, 2, &mut line);
        String::from_utf8(line).unwrap()
    }

    fn shown_target(target: &str) -> String {
        let line = line_of(&Request { target, ..REQUEST });
        line.split_once("\"GET ").unwrap().1.split_once(" HTTP/1.1\" 200 65 2 ").unwrap().0.to_owned()
    }

    #[test]
    fn lines_have_the_format_of_nacos() {
        let want = "127.0.0.1 - - [21/Nov/2026:23:32:23 +0000] \"GET /nacos/v1/core/cluster/simple/nodes HTTP/1.1\" 200 65 2 \
                    curl/7.88.1 -\n";
        assert_eq!(line_of(&REQUEST), want);
        let peer = "::ffff:10.0.0.1".parse().unwrap();
        let line = line_of(&Request { peer, agent: None, source: Some(b"Nacos-Server"), bytes: 0, ..REQUEST });
        assert!(line.starts_with("10.0.0.1 - - [") && line.ends_with("\" 200 - 2 - Nacos-Server\n"), "{line}");
    }

    #[test]
    fn secrets_are_hidden_however_they_are_spelled() {
        assert_eq!(shown_target("/a?accessToken=abc&x=1"), "/a?accessToken=***&x=1");
        assert_eq!(shown_target("/a?keyword=1&db.PASSWORD=abc"), "/a?keyword=1&db.PASSWORD=***");
        assert_eq!(shown_target("/a?access%54oken=abc&+password=x"), "/a?access%54oken=***&+password=***");
        assert_eq!(shown_target("/a?token=a=b"), "/a?token=***");
        assert_eq!(shown_target("/a?key=1&token&password="), "/a?key=1&token&password=");
        let checker = "/c?healthChecker=%7B%22type%22:%22MYSQL%22,%22p%77d%22:%22geheim%22%7D";
        assert_eq!(shown_target(checker), "/c?healthChecker=***");
        assert_eq!(shown_target(r"/c?healthChecker={%22p\u0077d%22:%22geheim%22}"), "/c?healthChecker=***");
        for member in ["%22headers%22:%22Cookie:geheim%22", "%22path%22:%22/up?key=geheim%22"] {
            assert_eq!(
                shown_target(&format!("/c?healthChecker={{%22type%22:%22HTTP%22,{member}}}")),
                "/c?healthChecker=***"
            );
        }
        assert_eq!(shown_target("/a?dataId=x&content=geheim"), "/a?dataId=x&content=***");
        assert_eq!(shown_target("/c?healthChecker={'type':'TCP'}"), "/c?healthChecker={'type':'TCP'}");
    }

    #[test]
    fn the_rest_of_a_secret_behind_an_unescaped_ampersand_is_hidden() {
        for (sent, shown) in [
            ("content=jdbc:h?a=1&key=geheim&geheim&dataId=x&group=G", "content=***&***&dataId=x&group=G"),
            ("group=G&content=dubbo://h?a=1&group=geheim&pwd=geheim", "group=G&content=***&***"),
            ("content=&geheim", "content=&***"),
            ("configDetail=a&geheim&accessToken=a&geheim", "configDetail=***&***"),
            ("username=u&password=a&geheim", "username=u&password=***&***"),
            ("healthChecker={%22path%22:%22/?a&geheim%22}&serviceName=s", "healthChecker=***&***&serviceName=s"),
        ] {
            assert_eq!(shown_target(&format!("/a?{sent}")), format!("/a?{shown}"));
        }
    }

    #[test]
    fn control_characters_and_quotes_are_escaped() {
        assert_eq!(shown_target("/a?b=\"é\\"), r#"/a?b=\"\xc3\xa9\\"#);
        let line = line_of(&Request { agent: Some(b"a\n127.0.0.1 \x1b[31m\t\x7f\xff"), ..REQUEST });
        assert_eq!(line.lines().count(), 1);
        assert!(line.ends_with("a\\n127.0.0.1 \\x1b[31m\\t\\x7f\\xff -\n"), "{line}");
    }

    #[test]
    fn long_targets_and_headers_are_cut() {
        let long = format!("/a?metadata={}&password=abc", "x".repeat(20_000));
        let line = shown_target(&long);
        assert!(line.len() < MAX_TARGET_BYTES + 20 && line.ends_with("..."), "{}", line.len());
        let many = format!("/a?{}", "b&".repeat(20_000));
        assert!(shown_target(&many).len() < MAX_TARGET_BYTES + 20);
        let agent = [b'a'; 10_000];
        assert!(line_of(&Request { agent: Some(&agent), ..REQUEST }).len() < 500);
    }
}
