//! Sends a notification to a receiver over HTTP, and implements `nacre notify test`.
//!
//! The URL of a chat's robot is a secret, so no message of this module contains it. Redirects are not followed. The
//! variables `HTTPS_PROXY`, `NO_PROXY` and `SSL_CERT_FILE` work as in other programs.

mod message;

use std::sync::Arc;
use std::time::Duration;

use serde_json::Value;
use tokio_rustls::rustls::crypto::aws_lc_rs;
use ureq::tls::{Certificate, RootCerts, TlsConfig};
use ureq::{Agent, Proxy};

use crate::config::{AddedSettings, Config, NotifySettings, Receiver};
use crate::error::{Error, Result, one_line};
use crate::model::journal::{Action, Entry, Kind, Subject};
use crate::model::release;

/// A receiver has this long for its whole answer.
const TIMEOUT: Duration = Duration::from_secs(10);
/// No more bytes than this are read of an answer.
const MAX_ANSWER_BYTES: u64 = 64 << 10;
/// At most this many characters of a refusal are shown.
const SHOWN_CHARS: usize = 200;

/// Sends a test message to the receiver that `config` names, and returns a line that says so.
///
/// # Errors
/// [`Error::Input`] if there is no receiver, and [`Error::Unavailable`] if it has not taken the message.
pub fn send_test(config: &Config) -> Result<String> {
    let settings = AddedSettings::of(config)?.notify;
    if settings.url.is_empty() {
        return Err(Error::Input("there is no receiver; name one in the property nacre.notify.url".into()));
    }
    let entry = Entry::new(now_ms(), Subject::named(Kind::Node, "test"), Action::Began);
    let entry = Entry { detail: "this is a test, and nothing is wrong".into(), ..entry };
    let node = format!("{}:{}", config.ip.as_deref().unwrap_or("localhost"), config.port);
    let failed = |reason| Error::Unavailable(format!("the test message was not delivered: {reason}"));
    send(&settings, &node, &[entry]).map_err(failed)?;
    Ok(format!("The receiver has taken a test message in the form {}.", settings.receiver().name()))
}

fn now_ms() -> u64 {
    u64::try_from(jiff::Timestamp::now().as_millisecond()).unwrap_or_default()
}

/// Sends one message about `entries` in the name of `node`, and blocks until it is answered. The error says why the
/// receiver has not taken it.
pub(crate) fn send(settings: &NotifySettings, node: &str, entries: &[Entry]) -> Result<(), String> {
    let message = message::of(settings, node, entries, now_ms());
    let mut request = agent(&settings.url).post(&message.url).content_type("application/json; charset=utf-8");
    for (name, value) in &message.headers {
        request = request.header(*name, value);
    }
    let mut answer = request.send(&message.body).map_err(|error| match error {
        ureq::Error::BadUri(_) | ureq::Error::Http(_) => "the URL is not valid".to_owned(),
        error => shown(&error.to_string(), settings),
    })?;
    let body = answer.body_mut().with_config().limit(MAX_ANSWER_BYTES).read_to_vec();
    let (status, receiver) = (answer.status().as_u16(), settings.receiver());
    let body = match body {
        Ok(body) => String::from_utf8_lossy(&body).into_owned(),
        Err(ureq::Error::BodyExceedsLimit(_)) => String::new(),
        Err(error) => return Err(shown(&error.to_string(), settings)),
    };
    if (200..300).contains(&status) && is_taken(receiver, &body) {
        return Ok(());
    }
    Err(format!("the receiver has answered with status {status}: {}", shown(&body, settings)))
}

fn agent(url: &str) -> Agent {
    let uses_tls = url.get(..6).is_some_and(|start| start.eq_ignore_ascii_case("https:"));
    let found = if uses_tls { rustls_native_certs::load_native_certs().certs } else { Vec::new() };
    let roots: Vec<_> = found.iter().map(|root| Certificate::from_der(root).to_owned()).collect();
    let tls = TlsConfig::builder()
        .unversioned_rustls_crypto_provider(Arc::new(aws_lc_rs::default_provider()))
        .root_certs(RootCerts::new_with_certs(&roots));
    // A proxy can't reach this machine's own addresses.
    let host =
        url.parse::<ureq::http::Uri>().ok().and_then(|url| Some(url.host()?.trim_matches(['[', ']']).to_owned()));
    let is_local =
        host.is_some_and(|host| host == "localhost" || host.parse().is_ok_and(|ip: std::net::IpAddr| ip.is_loopback()));
    let config = Agent::config_builder()
        .tls_config(tls.build())
        .proxy(Proxy::try_from_env().filter(|_| !is_local))
        .timeout_global(Some(TIMEOUT))
        .max_redirects(0)
        .http_status_as_error(false)
        .user_agent(format!("nacre/{}", release::VERSION));
    config.build().into()
}

/// Whether the body of an answer with a good status says that the message was taken. Chats refuse with status 200.
fn is_taken(receiver: Receiver, body: &str) -> bool {
    let json: Value = serde_json::from_str(body).unwrap_or_default();
    let code = |name| json.get(name).and_then(Value::as_i64);
    match receiver {
        Receiver::DingTalk | Receiver::WeCom => code("errcode") == Some(0),
        Receiver::Feishu => code("code").or(code("StatusCode")) == Some(0),
        Receiver::Slack => body.trim() == "ok" || json.get("ok") == Some(&Value::Bool(true)),
        // A chat behind a gateway is not recognized by its host. So its forms of refusal count for any receiver.
        Receiver::Json => {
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
            assert_eq!(is_taken(receiver, body), expected, "{receiver:?} {body}");
        }
    }

    #[test]
    fn a_refusal_does_not_repeat_the_token() {
        let settings = NotifySettings { url: "https://chat.example/hook?key=0123456789".into(), ..Default::default() };
        assert_eq!(shown("no key 0123456789\nat all", &settings), r"no key ***\nat all");
    }
}
