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
use data_encoding::HEXLOWER;
use hmac::{Hmac, KeyInit, Mac};
use jiff::tz::TimeZone;
use serde_json::json;
use sha2::{Digest, Sha256};

use super::headline;
use crate::error::one_line;
use crate::model::journal::{Entry, Subject};
use crate::model::labels::Labels;
use crate::os::clock::timestamp;
use crate::settings::{NotifySettings, Receiver};

/// A text has no more bytes than this, which is what the strictest chat takes.
const MAX_TEXT_BYTES: usize = 2_000;
/// A text names at most this many entries, each in a line of its own.
const MAX_LINES: usize = 10;
/// An entry is cut off after this many characters.
const MAX_LINE_CHARS: usize = 450;
/// No name in a text has more characters than this.
const MAX_NAME_CHARS: usize = 80;
/// The names in a link take no more bytes than this, so that the text has room.
const MAX_QUERY_BYTES: usize = 300;
/// The entries in the JSON for any receiver take no more bytes than this. Many servers refuse more than 100 KB.
const MAX_ENTRIES_BYTES: usize = 60_000;

/// How much a message tells of its entries.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
pub(crate) enum Telling {
    #[default]
    Whole,
    /// It has no link to the console, because a chat may have refused that.
    Unlinked,
    /// It only counts them, and has no text of users.
    Counts,
}

/// What one message is about.
#[derive(Default)]
pub(crate) struct Notification {
    /// The address of the sender.
    pub(crate) node: String,
    pub(crate) entries: Vec<Entry>,
    pub(crate) telling: Telling,
    pub(crate) labels: Labels,
}

pub(super) struct Message {
    pub(super) url: String,
    pub(super) headers: Vec<(&'static str, String)>,
    pub(super) body: String,
}

/// Builds the message that is sent at `now_ms`.
pub(super) fn of(settings: &NotifySettings, notification: &Notification, now_ms: u64) -> Message {
    let Notification { node, entries, telling, .. } = notification;
    let link = link(&settings.console_url, entries).filter(|_| *telling == Telling::Whole);
    let (mut url, mut headers, text) = (settings.url.clone(), Vec::new(), text(notification, link));
    let (secret, seconds) = (Some(&*settings.secret).filter(|secret| !secret.is_empty()), now_ms / 1_000);
    let receiver = settings.receiver();
    let body = match receiver {
        Receiver::Json => {
            let mut bytes = 0;
            let fits = |entry: &&Entry| {
                bytes += serde_json::to_vec(entry).map_or(0, |json| json.len());
                bytes <= MAX_ENTRIES_BYTES && *telling != Telling::Counts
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
        let id = format!("msg_{:.24}", HEXLOWER.encode(&Sha256::digest(&body)));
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

/// Returns the page of the `console` for these entries: the timeline if all are about one service, or else the overview.
fn link(console: &str, entries: &[Entry]) -> Option<String> {
    let first = &entries.first().filter(|_| !console.is_empty())?.subject;
    let Subject { namespace, group, name, .. } = first;
    let names = [("namespaceId", &**namespace), ("groupName", group), ("serviceName", name), ("part", "timeline")];
    let query = form_urlencoded::Serializer::new(String::new()).extend_pairs(names).finish().replace('*', "%2A");
    let is_one = first.service().is_some() && entries.iter().all(|entry| entry.subject.service() == first.service());
    Some(if is_one && query.len() <= MAX_QUERY_BYTES {
        format!("{console}service?{query}")
    } else {
        console.to_owned()
    })
}

/// Returns the text for people. It begins with `nacre`, so that a robot can have that as its keyword.
fn text(Notification { node, entries, telling, labels }: &Notification, link: Option<String>) -> String {
    let link = link.map(|link| format!("\n{link}")).unwrap_or_default();
    let mut text = format!("nacre {}", harmless(node));
    if let Some(leading) = headline::leading(entries).filter(|_| *telling != Telling::Counts) {
        let headline = harmless(&headline::of(&as_shown(leading, labels)));
        text = format!("nacre {headline}\nfrom {}", harmless(node));
    }
    if entries.len() > 1 || *telling == Telling::Counts {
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
    for entry in entries.iter().take(MAX_LINES).map(|entry| as_shown(entry, labels)) {
        let time = timestamp(entry.time_ms);
        let line = format!(
            "\n{} {}",
            time.to_zoned_datetime(TimeZone::system()).strftime("%m-%d %H:%M:%S %Z"),
            harmless(&entry.to_string())
        );
        if text.len() + line.len() + link.len() > MAX_TEXT_BYTES {
            break;
        }
        text += &line;
        shown += 1;
    }
    if shown < entries.len() { format!("{text}\n… and {} more{link}", entries.len() - shown) } else { text + &link }
}

/// Returns an entry with the names of its namespaces, and with no long name.
fn as_shown(entry: &Entry, labels: &Labels) -> Entry {
    let mut entry = entry.clone();
    for subject in entry.subjects_mut() {
        subject.namespace = labels.shown(&subject.namespace);
    }
    for name in [&mut entry.subject.namespace, &mut entry.subject.group, &mut entry.subject.name] {
        *name = shortened(name, MAX_NAME_CHARS);
    }
    entry
}

/// Returns a text of at most `max_chars` characters. A longer one ends with an ellipsis, if possible after a whole word.
fn shortened(text: &str, max_chars: usize) -> String {
    if text.chars().count() <= max_chars {
        return text.to_owned();
    }
    let start: String = text.chars().take(max_chars - 1).collect();
    match start.rsplit_once(' ') {
        Some((words, _)) if 2 * words.len() > start.len() => format!("{words} …"),
        _ => start + "…",
    }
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
    shortened(&one_line(text), MAX_LINE_CHARS)
        .replace("://", "：//")
        .replace("www.", "www．")
        .chars()
        .map(twin)
        .collect()
}

#[cfg(test)]
mod tests {
    use serde_json::Value;

    use super::*;
    use crate::model::journal::{Action, Kind};

    fn message(url: &str, name: &str, count: usize) -> (Message, Value) {
        let settings = NotifySettings { url: url.into(), secret: "SECret".into(), ..Default::default() };
        let entries = vec![Entry::new(0, Subject::named(Kind::Outage, name), Action::Began); count];
        let message =
            of(&settings, &Notification { node: "n:1".into(), entries, ..Default::default() }, 1_700_000_000_000);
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
        let text = body["text"]["content"].as_str().unwrap();
        assert!(body["msgtype"] == "text" && text.starts_with("nacre DOWN: s") && text.ends_with("outage s began"));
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
    fn a_text_names_the_namespace_and_ends_with_a_link() {
        let settings = NotifySettings { console_url: "http://c/nacos/".into(), ..Default::default() };
        let long = "服".repeat(500);
        for (names, telling, end) in [
            (
                &["@a *"; 2][..],
                Telling::Whole,
                "/service?namespaceId=7f&groupName=G&serviceName=%40a+%2A&part=timeline",
            ),
            (&["a", "b"], Telling::Whole, "outage ＠prod/G/b began\nhttp://c/nacos/"),
            (&[&*long; 20], Telling::Whole, " more\nhttp://c/nacos/"),
            (&["a"], Telling::Unlinked, "outage ＠prod/G/a began"),
        ] {
            let subject =
                |name| Subject { namespace: "7f".into(), group: "G".into(), ..Subject::named(Kind::Outage, name) };
            let entries = names.iter().map(|name| Entry::new(0, subject(name), Action::Began)).collect();
            let labels = Labels::from_iter([("7f", "@prod")]);
            let message = of(&settings, &Notification { entries, telling, labels, ..Default::default() }, 0);
            let body: Value = serde_json::from_str(&message.body).unwrap();
            let text = body["text"].as_str().unwrap();
            assert!(text.ends_with(end) && text.len() <= 2_048 && body["entries"][0]["namespaceId"] == "7f", "{text}");
        }
    }

    #[test]
    fn a_cut_is_marked_and_spares_words() {
        for (text, expected) in
            [("ten chars.", "ten chars."), ("one two three", "one two …"), ("a verylongname", "a verylon…")]
        {
            assert_eq!(shortened(text, 10), expected);
        }
    }

    #[test]
    fn names_mention_nobody_and_a_storm_fits_every_chat() {
        let name = "@all <at user_id=\"all\"></at> <!channel> *b* [a](http://x) &lt;\n服务".repeat(20);
        let (_, body) = message("https://qyapi.weixin.qq.com/cgi-bin/webhook/send?key=t", &name, 500);
        let text = body["text"]["content"].as_str().unwrap();
        assert!(text.len() <= 2_048 && text.contains("\nfrom n:1: 500 × outage began\n"), "{text}");
        assert!(
            !text.contains(['@', '<', '>', '*', '[', '&']) && !text.contains("://") && text.ends_with(" more"),
            "{text}"
        );
    }
}
