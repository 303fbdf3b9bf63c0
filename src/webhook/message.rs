//! Builds the request for one notification in the form of its receiver.
//!
//! | receiver | form | signature, with HMAC-SHA256 |
//! |---|---|---|
//! | any | JSON with the entries | headers of Standard Webhooks |
//! | DingTalk | `msgtype: text` | of `ms\nsecret` with the secret, in the URL |
//! | Feishu | `msg_type: text` | of nothing with the key `seconds\nsecret`, in the body |
//! | WeCom | `msgtype: text`, at most 2,048 bytes | none |
//! | Slack | `text` without `mrkdwn` | none |
//!
//! Plain text can still mention people, by `@all` or `<at>`, and chats turn addresses into links. So the characters
//! that begin such things are replaced by their full-width twins, which look alike and mean nothing.

use std::collections::BTreeMap;

use base64::Engine as _;
use base64::engine::general_purpose::STANDARD;
use hmac::{Hmac, KeyInit, Mac};
use jiff::Timestamp;
use jiff::tz::TimeZone;
use serde_json::json;
use sha2::{Digest, Sha256};

use crate::error::one_line;
use crate::model::journal::Entry;
use crate::settings::{NotifySettings, Receiver};

/// A text has no more bytes than this, which is what the strictest chat takes.
const MAX_TEXT_BYTES: usize = 2_000;
/// A text names at most this many entries, each in a line of its own.
const MAX_LINES: usize = 10;
/// An entry is cut off after this many characters.
const MAX_LINE_CHARS: usize = 450;
/// No name in a text has more characters than this.
const MAX_NAME_CHARS: usize = 80;
/// The entries in the JSON for any receiver take no more bytes than this. Many servers refuse more than 100 KB.
const MAX_ENTRIES_BYTES: usize = 60_000;

/// How much a message tells of its entries.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum Telling {
    Whole,
    /// It only counts them, and has no text of users.
    Counts,
}

pub(super) struct Message {
    pub(super) url: String,
    pub(super) headers: Vec<(&'static str, String)>,
    pub(super) body: String,
}

/// Builds the message about `entries` that `node` sends at `now_ms`.
pub(super) fn of(
    settings: &NotifySettings,
    node: &str,
    (entries, telling): (&[Entry], Telling),
    now_ms: u64,
) -> Message {
    let (mut url, mut headers, text) = (settings.url.clone(), Vec::new(), text(node, entries, telling));
    let (secret, seconds) = (Some(&*settings.secret).filter(|secret| !secret.is_empty()), now_ms / 1_000);
    let receiver = settings.receiver();
    let body = match receiver {
        Receiver::Json => {
            let mut bytes = 0;
            let fits = |entry: &&Entry| {
                bytes += serde_json::to_vec(entry).map_or(0, |json| json.len());
                bytes <= MAX_ENTRIES_BYTES && telling == Telling::Whole
            };
            let listed: Vec<_> = entries.iter().take_while(fits).collect();
            json!({ "node": node, "text": text, "count": entries.len(), "entries": listed })
        }
        Receiver::DingTalk => {
            if let Some(secret) = secret {
                let sign = signature(secret.as_bytes(), &format!("{now_ms}\n{secret}"));
                let sign: String = form_urlencoded::byte_serialize(sign.as_bytes()).collect();
                url = format!("{url}{}timestamp={now_ms}&sign={sign}", if url.contains('?') { '&' } else { '?' });
            }
            json!({ "msgtype": "text", "text": { "content": text } })
        }
        Receiver::Feishu => match secret.map(|secret| signature(format!("{seconds}\n{secret}").as_bytes(), "")) {
            Some(sign) => json!({ "timestamp": seconds.to_string(), "sign": sign, "msg_type": "text", "content": { "text": text } }),
            None => json!({ "msg_type": "text", "content": { "text": text } }),
        },
        Receiver::WeCom => json!({ "msgtype": "text", "text": { "content": text } }),
        Receiver::Slack => json!({ "text": text, "mrkdwn": false, "unfurl_links": false, "unfurl_media": false }),
    }
    .to_string();
    if receiver == Receiver::Json {
        let id = format!(
            "msg_{}",
            Sha256::digest(&body).iter().take(12).map(|byte| format!("{byte:02x}")).collect::<String>()
        );
        if let Some(secret) = secret {
            let decoded = secret.strip_prefix("whsec_").and_then(|key| STANDARD.decode(key).ok());
            let sign = signature(decoded.as_deref().unwrap_or(secret.as_bytes()), &format!("{id}.{seconds}.{body}"));
            headers.push(("webhook-signature", format!("v1,{sign}")));
        }
        headers.extend([("webhook-id", id), ("webhook-timestamp", seconds.to_string())]);
    }
    Message { url, headers, body }
}

fn signature(key: &[u8], text: &str) -> String {
    // HMAC takes a key of any length.
    let mac = Hmac::<Sha256>::new_from_slice(key).map(|mac| mac.chain_update(text).finalize().into_bytes());
    mac.map(|bytes| STANDARD.encode(bytes)).unwrap_or_default()
}

/// Returns the text for people. It begins with `nacre`, so that a robot can have that as its keyword.
fn text(node: &str, entries: &[Entry], telling: Telling) -> String {
    let mut text = format!("nacre {}", harmless(node));
    if entries.len() > 1 || telling == Telling::Counts {
        let mut counts = BTreeMap::new();
        for entry in entries {
            *counts.entry((entry.subject.kind.rank(), entry.subject.kind, entry.action)).or_insert(0) += 1;
        }
        let counts: Vec<_> = counts
            .iter()
            .map(|((_, kind, action), count)| format!("{count} × {} {}", kind.word(), action.word()))
            .collect();
        text = format!("{text}: {}", counts.join(", "));
    }
    if let (Telling::Counts, Some(first)) = (telling, entries.first()) {
        return format!("{text}\nThe full text was refused. The journal has it, as entry {}.", first.id);
    }
    let mut shown = 0;
    for mut entry in entries.iter().take(MAX_LINES).cloned() {
        for name in [&mut entry.subject.namespace, &mut entry.subject.group, &mut entry.subject.name] {
            *name = format!("{name:.MAX_NAME_CHARS$}");
        }
        let time =
            i64::try_from(entry.time_ms).ok().and_then(|ms| Timestamp::from_millisecond(ms).ok()).unwrap_or_default();
        let line = format!(
            "\n{} {}",
            time.to_zoned(TimeZone::system()).strftime("%m-%d %H:%M:%S %Z"),
            harmless(&entry.to_string())
        );
        if text.len() + line.len() > MAX_TEXT_BYTES {
            break;
        }
        text += &line;
        shown += 1;
    }
    if shown < entries.len() { format!("{text}\n… and {} more", entries.len() - shown) } else { text }
}

/// Returns a text from users on one line, in a form that mentions nobody and formats nothing.
fn harmless(text: &str) -> String {
    let twin = |c: char| match c {
        '@' | '<' | '>' | '&' | '*' | '`' | '~' | '[' | ']' | '#' | '|' => {
            char::from_u32(c as u32 + 0xFEE0).unwrap_or(' ')
        }
        '\u{2028}'..='\u{202E}' | '\u{2066}'..='\u{2069}' => ' ',
        c => c,
    };
    one_line(text).replace("://", "：//").replace("www.", "www．").chars().take(MAX_LINE_CHARS).map(twin).collect()
}

#[cfg(test)]
mod tests {
    use serde_json::Value;

    use super::*;
    use crate::model::journal::{Action, Kind, Subject};

    fn message(url: &str, name: &str, count: usize) -> (Message, Value) {
        let settings = NotifySettings { url: url.into(), secret: "SECret".into(), ..Default::default() };
        let entries = vec![Entry::new(0, Subject::named(Kind::Outage, name), Action::Began); count];
        let message = of(&settings, "n:1", (&entries, Telling::Whole), 1_700_000_000_000);
        let body = serde_json::from_str(&message.body).unwrap();
        (message, body)
    }

    #[test]
    fn each_receiver_gets_its_form_and_its_signature() {
        // The signatures were computed with the module hmac of Python.
        let (dingtalk, body) = message("https://oapi.dingtalk.com/robot/send?access_token=t", "s", 1);
        assert!(
            dingtalk.url.ends_with(
                "?access_token=t&timestamp=1700000000000&sign=F55vlsAdc0a3mVDx%2F8L2Nr6l%2Bp28jgN7eSHFXdvW9I4%3D"
            ),
            "{}",
            dingtalk.url
        );
        assert!(body["msgtype"] == "text" && body["text"]["content"].as_str().unwrap().ends_with("outage s began"));
        let (_, body) = message("https://open.feishu.cn/open-apis/bot/v2/hook/t", "s", 1);
        assert_eq!(
            (&body["timestamp"], &body["sign"]),
            (&json!("1700000000"), &json!("5iSV9Pr3uPe5co6u1yZRRkYDEYGNySKiq4yfM953e9A="))
        );
        assert!(body["msg_type"] == "text" && body["content"]["text"].is_string());
        assert_eq!(message("https://hooks.slack.com/services/t", "s", 1).1["mrkdwn"], false);
        let (any, body) = message("http://localhost/", "s", 2);
        assert_eq!((&body["count"], &body["entries"][1]["name"], any.headers.len()), (&json!(2), &json!("s"), 3));
    }

    #[test]
    fn the_json_for_a_storm_counts_all_entries_and_stays_small() {
        let (message, body) = message("http://localhost/", "s", 5_000);
        assert!(message.body.len() < 64_000 && body["count"] == 5_000 && body["entries"][200].is_object());
    }

    #[test]
    fn names_mention_nobody_and_a_storm_fits_every_chat() {
        let name = "@all <at user_id=\"all\"></at> <!channel> *b* [a](http://x) &lt;\n服务".repeat(20);
        let (_, body) = message("https://qyapi.weixin.qq.com/cgi-bin/webhook/send?key=t", &name, 500);
        let text = body["text"]["content"].as_str().unwrap();
        assert!(text.len() <= 2_048 && text.starts_with("nacre n:1: 500 × outage began\n"), "{text}");
        assert!(
            !text.contains(['@', '<', '>', '*', '[', '&']) && !text.contains("://") && text.ends_with(" more"),
            "{text}"
        );
    }
}
