//! Reads the heartbeats that clients send every few seconds for their instances, and prints the answers
//! (`spec/instance-api.md` 5.8).
//!
//! A *full* heartbeat describes the whole instance. So a node that doesn't know the instance can register it. A *light*
//! heartbeat has no such description; only the parameters of the request name the instance.

use std::borrow::Cow;
use std::sync::LazyLock;

use bytes::Bytes;
use serde::{Deserialize, Serialize};

use super::bounds::check_row_text;
use super::{json, lenient, metadata};
use crate::error::{Error, Result};
use crate::model::{DEFAULT_BEAT_INTERVAL_MS, Metadata};

/// A full heartbeat, which describes the whole instance. Clients also send other fields, such as the name of the
/// service. Nacos doesn't use them.
#[derive(Debug, Clone, PartialEq, Deserialize)]
#[serde(default)]
pub struct Beat<'a> {
    /// The address of the instance, or an empty text if the heartbeat doesn't name it. Such a heartbeat must not
    /// register an instance.
    #[serde(borrow, deserialize_with = "lenient::or_default")]
    pub ip: Cow<'a, str>,
    /// The port of the instance, or 0 if the heartbeat doesn't name it.
    #[serde(deserialize_with = "lenient::or_default")]
    pub port: i32,
    /// The cluster of the instance. If this text is blank or missing, the parameter `clusterName` of the request is
    /// used instead.
    #[serde(borrow, deserialize_with = "lenient::or_default")]
    pub cluster: Cow<'a, str>,
    /// The weight as the client sent it, or 0 if it is missing. It may be negative, too large or infinite, but never
    /// NaN.
    #[serde(deserialize_with = "lenient::or_default")]
    pub weight: f64,
    /// Whether the instance is ephemeral, that is, removed when its heartbeats stop. This is true if the field is
    /// missing.
    #[serde(deserialize_with = "lenient::or_true")]
    pub ephemeral: bool,
    /// The metadata of the instance, or `None` if the heartbeat has none.
    #[serde(deserialize_with = "metadata::read")]
    pub metadata: Option<Metadata>,
}

impl Default for Beat<'_> {
    fn default() -> Self {
        Self { ip: "".into(), port: 0, cluster: "".into(), weight: 0.0, ephemeral: true, metadata: None }
    }
}

/// Reads the parameter `beat`. The result is `Ok(None)` for a light heartbeat, which has a blank text or the JSON value
/// `null`.
pub fn parse(text: &str) -> Result<Option<Beat<'_>>> {
    if text.trim().is_empty() || lenient::is_null(text) {
        return Ok(None);
    }
    check_row_text("a beat", text.as_bytes())?;
    // Nacos prints the name of a Java class instead of `beat`, and adds details about the cause at the end.
    let unreadable = || Error::Refused("errCode: 101, errMsg: Nacos deserialize for class [beat] failed.  ".into());
    lenient::object(text).map(Some).ok_or_else(unreadable)
}

/// The answer to a heartbeat.
#[derive(Serialize)]
#[serde(rename_all = "camelCase")]
struct Answer {
    /// Milliseconds that the client has to wait before it sends the next heartbeat.
    client_beat_interval: u64,
    code: u16,
    /// Whether the client may send light heartbeats from now on. They don't describe the instance, so they are shorter.
    #[serde(skip_serializing_if = "Option::is_none")]
    light_beat_enabled: Option<bool>,
}

/// Returns the answer to a heartbeat for a registered instance. It asks the client to send the next one after
/// `interval_ms` milliseconds.
pub(crate) fn beat_answer(interval_ms: u64, light_enabled: bool) -> Bytes {
    // Nearly all answers are the same. Printing each of them would take about 4 % of the time for a heartbeat.
    static USUAL: LazyLock<Bytes> = LazyLock::new(|| print_beat_answer(DEFAULT_BEAT_INTERVAL_MS, true));
    if (interval_ms, light_enabled) == (DEFAULT_BEAT_INTERVAL_MS, true) {
        return USUAL.clone();
    }
    print_beat_answer(interval_ms, light_enabled)
}

fn print_beat_answer(interval_ms: u64, light_enabled: bool) -> Bytes {
    let answer = Answer { client_beat_interval: interval_ms, code: 10_200, light_beat_enabled: Some(light_enabled) };
    json::to_vec(&answer).into()
}

/// Returns the answer to a heartbeat for an unknown instance. The code 20404 makes the client register the instance
/// again. In the API of Nacos 2.x, it also says whether light heartbeats are allowed.
pub(crate) fn unknown_answer(interval_ms: u64, light_beat_enabled: Option<bool>) -> Bytes {
    json::to_vec(&Answer { client_beat_interval: interval_ms, code: 20_404, light_beat_enabled }).into()
}

#[cfg(test)]
mod tests {
    use proptest::prelude::*;

    use super::*;

    fn full(text: &str) -> Beat<'_> {
        parse(text).unwrap().unwrap()
    }

    #[test]
    fn a_beat_of_the_java_client() {
        let beat = full(
            r#"{"ip":"1.1.1.1","port":80,"weight":2.5,"metadata":{"a":"1"},"cluster":"DEFAULT","serviceName":"G@@s",
               "scheduled":true,"period":5000,"stopped":false,"future":{"x":[1]}}"#,
        );
        let metadata = Some([("a", "1")].into_iter().collect());
        let cluster = "DEFAULT".into();
        assert_eq!(beat, Beat { ip: "1.1.1.1".into(), port: 80, cluster, weight: 2.5, ephemeral: true, metadata });
        assert!(matches!((beat.ip, beat.cluster), (Cow::Borrowed(_), Cow::Borrowed(_))));
    }

    #[test]
    fn scalars_stand_in_for_each_other() {
        let beat =
            full(r#"{"ip": "1.1.1.1", "port": "81", "weight": "5", "metadata": {"n": 1, "t": true, "z": null}}"#);
        assert_eq!((beat.port, beat.weight), (81, 5.0));
        assert_eq!(beat.metadata, Some([("n", "1"), ("t", "true")].into_iter().collect()));
        assert!(!full(r#"{"ephemeral":false}"#).ephemeral);
        assert!(!full(r#"{"ephemeral":"false"}"#).ephemeral);
        assert_eq!(full(r#"{"ip":5}"#).ip, "5");
        assert_eq!(full(r#"{"weight":20000}"#).weight, 20000.0);
        assert_eq!(full(r#"{"weight":-1}"#).weight, -1.0);
    }

    #[test]
    fn what_is_missing_or_null_is_the_default() {
        for text in [
            "{}",
            r#"{"ip":null,"port":null,"cluster":null,"weight":null,"ephemeral":null,"metadata":null}"#,
            r#"{"IP":"1.1.1.1","Port":80,"load":"not a number"}"#,
            "{} trailing",
        ] {
            assert_eq!(full(text), Beat::default(), "{text}");
        }
    }

    #[test]
    fn light_beats() {
        for text in ["", " ", "null", " null\n"] {
            assert_eq!(parse(text), Ok(None), "{text:?}");
        }
    }

    #[test]
    fn unreadable_beats() {
        for text in [
            "{",
            "[]",
            "1",
            "\"a\"",
            "nonsense",
            "nullx",
            r#"{"ip":"1.1.1.1","port":"x"}"#,
            r#"{"port":4294967296}"#,
            r#"{"port":true}"#,
            r#"{"ip":{}}"#,
            r#"{"weight":"NaN"}"#,
            r#"{"ephemeral":"maybe"}"#,
            r#"{"metadata":"a=1"}"#,
            r#"{"metadata":{"a":{}}}"#,
            r#"{"metadata":[]}"#,
        ] {
            let shown = format!("caused: {};", parse(text).unwrap_err());
            assert!(shown.starts_with("caused: errCode: 101, errMsg: Nacos deserialize for class ["), "{text}");
            assert!(shown.ends_with("] failed.  ;"), "{text}");
            assert!(matches!(parse(text), Err(Error::Refused(_))));
        }
    }

    #[test]
    fn answers() {
        assert_eq!(beat_answer(5000, true), r#"{"clientBeatInterval":5000,"code":10200,"lightBeatEnabled":true}"#);
        assert_eq!(beat_answer(0, true), r#"{"clientBeatInterval":0,"code":10200,"lightBeatEnabled":true}"#);
        assert_eq!(beat_answer(2500, false), r#"{"clientBeatInterval":2500,"code":10200,"lightBeatEnabled":false}"#);
        assert_eq!(unknown_answer(5000, None), r#"{"clientBeatInterval":5000,"code":20404}"#);
        assert_eq!(unknown_answer(4000, None), r#"{"clientBeatInterval":4000,"code":20404}"#);
    }

    proptest! {
        #[test]
        fn parsing_never_panics(
            text in any::<String>(),
            name in "ip|port|cluster|weight|ephemeral|metadata",
            value in "[{}\\[\\]\",:a1 \\\\unltrefs.-]{0,20}",
        ) {
            let near = format!("{{\"{name}\":{value}}}");
            let _ = (parse(&text), parse(&near));
        }
    }
}
