//! Sends a notification to a receiver over HTTP.
//!
//! The URL of a chat's robot is a secret, so no message of this module contains it.

mod headline;
mod message;
mod refusal;

use std::error::Error as StdError;
use std::io::Read as _;
use std::time::{Duration, SystemTime};

use reqwest::header::{CONTENT_TYPE, RETRY_AFTER};
use serde_json::Value;

use crate::error::{Error, Result, one_line};
use crate::model::journal::{Action, Entry, Kind, Subject};
use crate::os::clock::wall_now_ms;
use crate::outbound;
use crate::settings::{Config, NotifySettings, Receiver};
pub(crate) use message::{Notification, Telling};
pub(crate) use refusal::Obstacle;

/// A receiver has this long for its whole answer.
const TIMEOUT: Duration = Duration::from_secs(10);
/// No more bytes than this are read of an answer.
const MAX_ANSWER_BYTES: u64 = 64 << 10;
/// At most this many characters of a refusal are shown.
const SHOWN_CHARS: usize = 200;

/// Why the receiver has not taken a message.
pub(crate) struct Failure {
    pub(crate) reason: String,
    pub(crate) obstacle: Obstacle,
}

/// Sends a test message to the receiver that `config` names, and returns a line that says so.
///
/// # Errors
/// [`Error::Input`] if there is no receiver, and [`Error::Unavailable`] if it has not taken the message.
pub(crate) fn send_test(config: &Config) -> Result<String> {
    let settings = config.notify.0.clone();
    if settings.url.is_empty() {
        return Err(Error::Input("there is no receiver; name one in the property nacre.notify.url".into()));
    }
    let entry = Entry::new(wall_now_ms(), Subject::named(Kind::Node, "test"), Action::Began);
    let entry = Entry { detail: "this is a test, and nothing is wrong".into(), ..entry };
    let node = format!("{}:{}", config.ip.as_deref().unwrap_or("localhost"), config.port);
    let failed = |Failure { reason, .. }| Error::Unavailable(format!("the test message was not delivered: {reason}"));
    send(&settings, &Notification { node, entries: vec![entry], ..Notification::default() }).map_err(failed)?;
    Ok(format!("The receiver has taken a test message in the form {}.", settings.receiver().name()))
}

/// Sends one message, and blocks until it is answered.
pub(crate) fn send(settings: &NotifySettings, notification: &Notification) -> Result<(), Failure> {
    let failed = |error: &dyn StdError| {
        // Only the innermost error says what has happened, and the outer ones repeat the URL.
        let cause = std::iter::successors(error.source(), |error| (*error).source()).last().unwrap_or(error);
        Failure { reason: shown(&cause.to_string(), settings), obstacle: Obstacle::Receiver }
    };
    let message = message::of(settings, notification, wall_now_ms());
    let client = outbound::http::to(&settings.url).map_err(|error| failed(&*error))?;
    let mut request =
        client.post(&message.url).timeout(TIMEOUT).header(CONTENT_TYPE, "application/json; charset=utf-8");
    for (name, value) in &message.headers {
        request = request.header(*name, value);
    }
    let mut answer = request.body(message.body.clone()).send().map_err(|error| failed(&error.without_url()))?;
    let mut body = Vec::new();
    // The status has come, so an answer that breaks off or never ends is judged by its beginning.
    let is_cut = answer.by_ref().take(MAX_ANSWER_BYTES).read_to_end(&mut body).is_err();
    let (status, body) = (answer.status().as_u16(), String::from_utf8_lossy(&body));
    if (200..300).contains(&status) && is_taken(settings.receiver(), &body, is_cut) {
        return Ok(());
    }
    let retry_after = answer.headers().get(RETRY_AFTER).and_then(|value| value.to_str().ok());
    Err(Failure {
        reason: format!("the receiver has answered with status {status}: {}", shown(&body, settings)),
        obstacle: Obstacle::of(status, retry_after, &body, &message.body, SystemTime::now()),
    })
}

/// Whether the body of an answer with a good status says that the message was taken. Chats refuse with status 200.
/// A chat has to confirm the message in a complete answer. Any other answer counts unless it shows a refusal.
fn is_taken(receiver: Receiver, body: &str, is_cut: bool) -> bool {
    // Without a length in its head, an answer can break off unnoticed.
    let is_cut = is_cut || serde_json::from_str::<Value>(body).is_err_and(|error| error.is_eof());
    let json = refusal::fields(body);
    let code = |name| json.get(name).and_then(Value::as_i64);
    match receiver {
        Receiver::DingTalk | Receiver::WeCom if !is_cut => code("errcode") == Some(0),
        Receiver::Feishu if !is_cut => code("code").or(code("StatusCode")) == Some(0),
        Receiver::Slack if !is_cut => body.trim() == "ok" || json.get("ok") == Some(&Value::Bool(true)),
        // A chat behind a gateway is not recognized by its host. So its forms of refusal count for any receiver.
        _ => {
            let has_code =
                code("errcode").or(code("code")).is_some_and(|code| code != 0 && !(200..300).contains(&code));
            !has_code && json.get("ok") != Some(&Value::Bool(false))
        }
    }
}

/// Returns the beginning of a foreign text on one line, without the parts of the URL that it may repeat.
fn shown(text: &str, settings: &NotifySettings) -> String {
    let path = settings.url.splitn(4, '/').nth(3).unwrap_or_default();
    let secrets = path.split(['/', '?', '&', '=']).chain([&*settings.secret]).filter(|part| part.len() >= 8);
    let text = secrets.fold(text.to_owned(), |text, secret| text.replace(secret, "***"));
    one_line(text.trim()).chars().take(SHOWN_CHARS).collect()
}

#[cfg(test)]
mod tests {
    use std::io::Write as _;
    use std::net::{Shutdown, TcpListener};

    use super::*;

    #[test]
    fn an_error_in_a_good_answer_is_a_failure() {
        let cases = [
            (Receiver::DingTalk, r#"{"errcode":0,"errmsg":"ok"}"#, true),
            (Receiver::DingTalk, r#"{"errcode":310000,"errmsg":"sign not match"}"#, false),
            (Receiver::WeCom, r#"{"errcode":45009}"#, false),
            (Receiver::WeCom, "<html>log in to the network</html>", false),
            (Receiver::Feishu, r#"{"code":0,"msg":"success"}"#, true),
            (Receiver::Feishu, r#"{"StatusCode":0}"#, true),
            (Receiver::Feishu, r#"{"code":19021,"StatusCode":0}"#, false),
            (Receiver::Slack, "ok", true),
            (Receiver::Slack, "no_service", false),
            (Receiver::Json, "", true),
            (Receiver::Json, r#"{"code":200}"#, true),
            (Receiver::Json, r#"{"errcode":300001}"#, false),
            (Receiver::Json, r#"{"ok":false}"#, false),
        ];
        for (receiver, body, expected) in cases {
            assert_eq!(is_taken(receiver, body, false), expected, "{receiver:?} {body}");
        }
    }

    #[test]
    fn an_answer_that_breaks_off_is_judged_by_its_beginning() {
        for (format, head, body, expected) in [
            (Receiver::Json, "200 OK\r\nContent-Length: 99", "thank", None),
            (Receiver::Json, "202 Accepted\r\nTransfer-Encoding: chunked", "2\r\nok\r\n", None),
            (Receiver::Slack, "200 OK\r\nContent-Length: 2", "o", None),
            (Receiver::Feishu, "200 OK", r#"{"code":0,"ms"#, None),
            (Receiver::WeCom, "200 OK\r\nContent-Length: 99", "", None),
            (Receiver::WeCom, "200 OK\r\nContent-Length: 99", r#"{"errcode":45009,"err"#, Some(Obstacle::Receiver)),
            (Receiver::Json, "429 Busy\r\nRetry-After: 7\r\nContent-Length: 99", "", Some(Obstacle::Pause(7_000))),
        ] {
            let listener = TcpListener::bind("127.0.0.1:0").unwrap();
            let url = format!("http://{}/", listener.local_addr().unwrap());
            std::thread::spawn(move || {
                let (mut stream, _) = listener.accept()?;
                stream.read_exact(&mut [0])?;
                write!(stream, "HTTP/1.1 {head}\r\n\r\n{body}")?;
                stream.shutdown(Shutdown::Write)?;
                stream.read_to_end(&mut Vec::new())
            });
            let settings = NotifySettings { url, format: Some(format), ..Default::default() };
            let failure = send(&settings, &Notification::default()).err();
            assert_eq!(failure.map(|failure| failure.obstacle), expected, "{head} {body}");
        }
    }

    #[test]
    fn a_refusal_does_not_repeat_the_token() {
        let settings = NotifySettings { url: "https://chat.example/hook?key=0123456789".into(), ..Default::default() };
        assert_eq!(shown("no key 0123456789\nat all", &settings), r"no key ***\nat all");
    }
}
