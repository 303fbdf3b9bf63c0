//! Reads from a refusal whether waiting can help, or only another text.

use std::time::SystemTime;

use serde_json::Value;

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
    pub(super) fn of(status: u16, retry_after: Option<&str>, body: &str, now: SystemTime) -> Self {
        let until_date = |text| Some(httpdate::parse_http_date(text).ok()?.duration_since(now).ok()?.as_secs() + 1);
        if let Some(seconds) = retry_after.and_then(|text| text.parse().ok().or_else(|| until_date(text))) {
            return Self::Pause(seconds.saturating_mul(1_000));
        }
        let json: Value = serde_json::from_str(body).unwrap_or_default();
        match (status, json.get("errcode").or(json.get("code")).and_then(Value::as_i64)) {
            // DingTalk, WeCom and Feishu are busy, limit the rate, or miss their signature.
            (_, Some(-1 | 130_101 | 410_100 | 310_000 | 45_009 | 11_232 | 19_021)) => Self::Receiver,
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
            (200, None, r#"{"errcode":7}"#, Obstacle::Unknown),
        ] {
            assert_eq!(Obstacle::of(status, retry_after, body, SystemTime::UNIX_EPOCH), expected, "{status} {body}");
        }
    }
}
