//! Reads from a refusal whether waiting can help, or only another text.

use std::time::SystemTime;

use serde_json::Value;

/// The codes by which DingTalk, WeCom and Feishu say that they are busy, limit the rate, or miss their signature.
const CODES_OF_RECEIVER: [i64; 11] =
    [-1, 130_101, 410_100, 660_026, 310_000, 45_009, 45_033, 11_232, 11_233, 19_021, 429];
/// The words of a rate limit. Chats add new codes, and Feishu's 9499 stands both for that and for a bad request.
const WORDS_OF_RATE: [&str; 14] = [
    "too many request",
    "too many message",
    "too fast",
    "too often",
    "frequen",
    "rate limit",
    "ratelimit",
    "throttl",
    "per minute",
    "try again later",
    "频率",
    "频繁",
    "限流",
    "太快",
];

/// Reads an answer as JSON. Of an object that breaks off, the first field is kept, because chats put their code there.
pub(super) fn fields(body: &str) -> Value {
    let first = || serde_json::from_str(&format!("{}}}", body.split_once(',')?.0)).ok();
    serde_json::from_str(body).ok().or_else(first).unwrap_or_default()
}

/// Whether a refusal speaks of a rate limit. Words of the `sent` message don't count, because the refusal may quote it.
fn is_about_rate(answer: &str, sent: &str) -> bool {
    let [answer, sent] = [answer, sent].map(|text| text.to_lowercase().replace(['_', '-'], " "));
    WORDS_OF_RATE.iter().any(|words| answer.contains(words) && !sent.contains(words))
}

/// What has kept a message from being taken.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum Obstacle {
    /// The receiver is out of reach, busy, or doesn't know the sender.
    Receiver,
    /// The receiver wants no message for this many ms.
    Pause(u64),
    /// The receiver objects to what the message says.
    Content,
    /// The receiver has refused for a reason that nacre doesn't know.
    Unknown,
}

impl Obstacle {
    pub(super) fn of(status: u16, retry_after: Option<&str>, body: &str, sent: &str, now: SystemTime) -> Self {
        let until_date = |text| Some(httpdate::parse_http_date(text).ok()?.duration_since(now).ok()?.as_secs() + 1);
        if let Some(seconds) = retry_after.and_then(|text| text.parse().ok().or_else(|| until_date(text))) {
            return Self::Pause(seconds.saturating_mul(1_000));
        }
        let json = fields(body);
        // JSON may have escaped the words.
        let text = if json.is_null() { body.to_owned() } else { json.to_string() };
        match (status, json.get("errcode").or(json.get("code")).and_then(Value::as_i64)) {
            (_, Some(code)) if CODES_OF_RECEIVER.contains(&code) => Self::Receiver,
            _ if is_about_rate(&text, sent) => Self::Receiver,
            (400, Some(9_499)) => Self::Unknown,
            (400 | 413 | 422 | 451, _) | (_, Some(430_101..=430_104)) => Self::Content,
            // A firewall for web applications refuses a text with 403 or 406.
            (200..300 | 403 | 406, _) => Self::Unknown,
            _ => Self::Receiver,
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_refusal_tells_what_is_in_the_way() {
        for (status, retry_after, body, expected) in [
            (429, Some("30"), "", Obstacle::Pause(30_000)),
            (503, Some("Thu, 01 Jan 1970 00:01:00 GMT"), "", Obstacle::Pause(61_000)),
            (429, Some("soon"), "", Obstacle::Receiver),
            (200, None, r#"{"errcode":430102}"#, Obstacle::Content),
            (413, None, "", Obstacle::Content),
            (400, None, r#"{"code":11232}"#, Obstacle::Receiver),
            (400, None, r#"{"code":9499,"msg":"too many request"}"#, Obstacle::Receiver),
            (400, None, r#"{"code":9499,"msg":"Bad Request"}"#, Obstacle::Unknown),
            (200, None, r#"{"errcode":660026}"#, Obstacle::Receiver),
            (200, None, r#"{"errcode":7,"errmsg":"\u9650\u6d41"}"#, Obstacle::Receiver),
            (403, None, "Rate-Limit exceeded", Obstacle::Receiver),
            (400, None, "forbidden word: throttle.yaml", Obstacle::Content),
            (200, None, r#"{"errcode":7}"#, Obstacle::Unknown),
        ] {
            let found = Obstacle::of(status, retry_after, body, "throttle.yaml updated", SystemTime::UNIX_EPOCH);
            assert_eq!(found, expected, "{status} {body}");
        }
    }
}
