//! Prints the JSON in the UDP datagrams for subscribers, and reads the acknowledgements (`spec/push.md`). This module
//! also prints the JSON of two HTTP answers: the list of subscribers and the counters of sent datagrams.

use serde::{Deserialize, Serialize};

use super::json::{self, Array};

/// Returns the first part of the datagram that tells a subscriber about a changed service. `list` is the [list of
/// instances](super::list) as JSON. Only the number of the datagram and a closing brace are missing.
///
/// Several subscribers get the same datagram with different numbers. So the first part can be compressed once for all
/// of them.
pub(crate) fn datagram_head(list: &str) -> Vec<u8> {
    let mut out = Vec::with_capacity(list.len() + list.len() / 4 + 64);
    out.extend_from_slice(br#"{"type":"dom","data":"#);
    json::write(list, &mut out);
    out.extend_from_slice(br#","lastRefTime":"#);
    out
}

/// Returns the last part of a datagram, which consists of its number and the closing brace.
pub(crate) fn datagram_tail(number: i64) -> Vec<u8> {
    format!("{number}}}").into_bytes()
}

/// Reads an acknowledgement, and returns the number of the datagram that the subscriber acknowledges. Java and Go
/// clients send the number as a text, and Node.js clients as a number. Returns `None` if the message is no
/// acknowledgement.
pub(crate) fn acknowledged(datagram: &[u8]) -> Option<i64> {
    let ack: serde_json::Value = serde_json::from_slice(datagram).ok()?;
    let number = ack.get("lastRefTime")?;
    number.as_i64().or_else(|| number.as_str()?.parse().ok())
}

/// A subscriber, as the API shows it.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct Subscriber {
    /// The address that the client named when it subscribed.
    pub ip: String,
    /// The UDP port to which the client gets its datagrams.
    pub port: u16,
    /// The header `User-Agent` that the client sent when it subscribed.
    pub agent: String,
    /// The name of the client's application, or an empty text if the client named none.
    pub app: String,
    /// The name of the service with its group (`group@@name`).
    pub service: String,
}

/// Returns one page of the subscribers in a namespace as JSON (`spec/service-api.md` 2.7). `count` is the number of
/// subscribers on all pages. The page names the members whose subscribers are unknown, if there are any. Nacos 2 also
/// shows the port and the clusters of a subscriber, of which the clusters are always empty here.
pub(crate) fn subscribers(
    missing_members: &[&str],
    namespace: &str,
    page: &[Subscriber],
    count: usize,
    is_like_2: bool,
) -> Vec<u8> {
    #[derive(Serialize)]
    #[serde(rename_all = "camelCase")]
    struct Page<'a, T> {
        subscribers: T,
        count: usize,
        #[serde(skip_serializing_if = "<[_]>::is_empty")]
        missing_members: &'a [&'a str],
    }
    #[derive(Serialize)]
    #[serde(rename_all = "camelCase")]
    struct SubscriberJson<'a> {
        addr_str: String,
        agent: &'a str,
        app: &'a str,
        ip: &'a str,
        namespace_id: &'a str,
        service_name: &'a str,
        #[serde(skip_serializing_if = "Option::is_none")]
        port: Option<u16>,
        #[serde(skip_serializing_if = "Option::is_none")]
        cluster: Option<&'a str>,
    }
    let subscribers = page.iter().map(|subscriber| SubscriberJson {
        addr_str: format!("{}:{}", subscriber.ip, subscriber.port),
        agent: &subscriber.agent,
        app: &subscriber.app,
        ip: &subscriber.ip,
        namespace_id: namespace,
        service_name: &subscriber.service,
        port: is_like_2.then_some(subscriber.port),
        cluster: is_like_2.then_some(""),
    });
    json::to_vec(&Page { subscribers: Array(subscribers), count, missing_members })
}

/// Returns counters of all sent datagrams as JSON (`spec/push.md` 5). `awaiting` holds the contents of the
/// unacknowledged datagrams, if the request asked for them. `reset` says whether the request has cleared the list of
/// unacknowledged datagrams.
pub(crate) fn state(succeeded: u64, total: u64, awaiting: Option<&[String]>, reset: bool) -> Vec<u8> {
    #[derive(Serialize)]
    struct State<'a> {
        succeed: u64,
        total: u64,
        ratio: Ratio,
        #[serde(skip_serializing_if = "Option::is_none")]
        data: Option<&'a [String]>,
        reset: bool,
    }
    /// The share of datagrams that were acknowledged. If none was sent, Nacos prints the integer `0` instead of `0.0`.
    #[derive(Serialize)]
    #[serde(untagged)]
    enum Ratio {
        NoPushes(u8),
        Succeeded(f32),
    }
    let ratio = if total == 0 { Ratio::NoPushes(0) } else { Ratio::Succeeded(succeeded as f32 / total as f32) };
    json::to_vec(&State { succeed: succeeded, total, ratio, data: awaiting, reset })
}

#[cfg(test)]
mod tests {
    use proptest::prelude::*;

    use super::*;
    use crate::wire::tests::json_text;

    #[test]
    fn a_datagram_holds_a_list_as_text() {
        assert_eq!(
            json_text([datagram_head(r#"{"dom":"a\"b"}"#), datagram_tail(1_702_622_686_968)].concat()),
            r#"{"type":"dom","data":"{\"dom\":\"a\\\"b\"}","lastRefTime":1702622686968}"#
        );
    }

    #[test]
    fn acknowledgements_of_all_clients() {
        for ack in [
            r#"{"type": "push-ack", "lastRefTime":"123", "data":""}"#,
            r#"{"data":"","lastRefTime":"123","type":"push-ack"}"#,
            r#"{"type":"push-ack","lastRefTime":123,"data":""}"#,
            r#"{"lastRefTime":123,"more":[{}]}"#,
            r#"{"type":"unknown-ack","lastRefTime":"123"}"#,
        ] {
            assert_eq!(acknowledged(ack.as_bytes()), Some(123), "{ack}");
        }
        for other in ["", "not json", "123", "[]", "{}", r#"{"lastRefTime":null}"#, r#"{"lastRefTime":"x"}"#] {
            assert_eq!(acknowledged(other.as_bytes()), None, "{other}");
        }
    }

    #[test]
    fn subscribers_in_their_shape() {
        let one = Subscriber {
            ip: "127.0.0.1".into(),
            port: 5555,
            agent: "Nacos-Java-Client:v1.4.8".into(),
            app: String::new(),
            service: "DEFAULT_GROUP@@a".into(),
        };
        assert_eq!(
            json_text(subscribers(&[], "public", &[one], 7, false)),
            concat!(
                r#"{"subscribers":[{"addrStr":"127.0.0.1:5555","agent":"Nacos-Java-Client:v1.4.8","app":"","#,
                r#""ip":"127.0.0.1","namespaceId":"public","serviceName":"DEFAULT_GROUP@@a"}],"count":7}"#
            )
        );
        assert_eq!(json_text(subscribers(&[], "x", &[], 0, false)), r#"{"subscribers":[],"count":0}"#);
    }

    #[test]
    fn states() {
        assert_eq!(json_text(state(0, 0, None, true)), r#"{"succeed":0,"total":0,"ratio":0,"reset":true}"#);
        assert_eq!(
            json_text(state(90, 149, Some(&["{}".into()]), false)),
            r#"{"succeed":90,"total":149,"ratio":0.60402685,"data":["{}"],"reset":false}"#
        );
    }

    proptest! {
        #[test]
        fn no_datagram_disturbs_the_receiver(bytes in any::<Vec<u8>>()) {
            let _ = acknowledged(&bytes);
        }
    }
}
