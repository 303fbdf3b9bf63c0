//! Prints and reads the health of all instances of a service as a list of texts (`spec/instance-api.md` 5.11). This
//! module also prints a list of the instances whose metadata were changed by a request (`spec/instance-api.md` 5.12).

use std::borrow::Cow;

use serde::Deserialize;

use super::instance::Host;
use super::json::{self, Array};
use super::number;
use crate::error::{Error, Result};
use crate::model::InstanceKey;

/// The address, port and health of an instance.
pub(crate) type Status = (Box<str>, i32, bool);

/// Returns the true health of instances in the form `{"ips":["ip:port_healthy",..]}`. The instance lists for clients
/// can differ from it. They show all instances as healthy if too few are.
pub(crate) fn statuses<'a>(hosts: impl IntoIterator<Item = Host<'a>, IntoIter: Clone>) -> Vec<u8> {
    let status = |host: Host<'_>| format!("{}:{}_{}", host.ip, host.port, host.instance.healthy);
    json::table("ips", Array(hosts.into_iter().map(status)), None)
}

/// Reads an answer of the function `statuses`, which has a text such as `10.0.0.1:80_true` for each instance. The
/// text is split at its last colon and its last underscore, because the address may contain both characters. (Nacos
/// splits at the first ones, which is a bug.)
pub fn parse(body: &[u8]) -> Result<Vec<Status>> {
    #[derive(Deserialize)]
    struct Answer<'a> {
        #[serde(borrow)]
        ips: Vec<Cow<'a, str>>,
    }
    let answer: Answer<'_> = serde_json::from_slice(body)
        .map_err(|fault| Error::Input(format!("the health of the instances is unreadable: {fault}")))?;
    let unreadable = |text| Error::Input(format!("{text} is not the health of an instance"));
    answer.ips.iter().map(|text| status(text).ok_or_else(|| unreadable(text))).collect()
}

/// Reads the address, port and health of an instance from the form `ip:port_healthy`.
fn status(text: &str) -> Option<Status> {
    let (address, healthy) = text.rsplit_once('_')?;
    let (ip, port) = address.rsplit_once(':')?;
    Some((ip.into(), number::integer(port)?, healthy.parse().ok()?))
}

/// Returns the keys of changed instances in the form `{"updated":["KEY:ephemeral","KEY:persist",..]}`. Each key has the
/// form of [`InstanceKey::printed`]. Nacos lists persistent instances first, so the caller must pass them first.
pub(crate) fn updated<'a>(keys: impl IntoIterator<Item = &'a InstanceKey, IntoIter: Clone>) -> Vec<u8> {
    let printed =
        |key: &InstanceKey| format!("{}:{}", key.printed(), if key.ephemeral { "ephemeral" } else { "persist" });
    json::table("updated", Array(keys.into_iter().map(printed)), None)
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::model::{Instance, ServiceKey};

    fn key(ip: &str, port: i32, cluster: &str, ephemeral: bool) -> InstanceKey {
        let service = ServiceKey::new("public", "G@@s");
        InstanceKey { service, cluster: cluster.into(), ip: ip.into(), port, ephemeral }
    }

    #[test]
    fn health_of_all() {
        let up = Instance::default();
        let down = Instance { healthy: false, enabled: false, ..Instance::default() };
        let keys = [key("1.1.1.1", 80, "DEFAULT", true), key("a\"", 0, "C", false)];
        let hosts = [Host::new(&keys[0], &up), Host::new(&keys[1], &down)];
        assert_eq!(String::from_utf8(statuses(hosts)).unwrap(), r#"{"ips":["1.1.1.1:80_true","a\":0_false"]}"#);
        assert_eq!(statuses([]), br#"{"ips":[]}"#);
    }

    #[test]
    fn health_is_read_back() {
        let (up, down) = (Instance::default(), Instance { healthy: false, ..Instance::default() });
        let keys = [key("a_b:c\"", -1, "C", true), key("[::1]", 80, "C", true)];
        let body = statuses([Host::new(&keys[0], &up), Host::new(&keys[1], &down)]);
        assert_eq!(parse(&body), Ok(vec![("a_b:c\"".into(), -1, true), ("[::1]".into(), 80, false)]));
        let captured = br#"{"ips":["10.1.0.1:8080_true","10.1.0.2:8081_false"],"more":{}}"#;
        assert_eq!(parse(captured), Ok(vec![("10.1.0.1".into(), 8080, true), ("10.1.0.2".into(), 8081, false)]));
        assert_eq!(parse(br#"{"ips":[]}"#), Ok(Vec::new()));
        for wrong in [
            "",
            "[]",
            "{}",
            r#"{"ips":null}"#,
            r#"{"ips":[null]}"#,
            r#"{"ips":["a:1"]}"#,
            r#"{"ips":["a_true"]}"#,
            r#"{"ips":["a:x_true"]}"#,
            r#"{"ips":["a:1_yes"]}"#,
        ] {
            assert!(matches!(parse(wrong.as_bytes()), Err(Error::Input(_))), "{wrong}");
        }
    }

    #[test]
    fn what_was_updated() {
        let keys = [key("1.1.1.1", 80, "DEFAULT", true), key("1.1.1.2", 80, "C", false), key("\\x", 0, "C", true)];
        assert_eq!(
            String::from_utf8(updated(&keys)).unwrap(),
            concat!(
                r#"{"updated":["1.1.1.1:80:unknown:DEFAULT:ephemeral","1.1.1.2:80:unknown:C:persist","#,
                r#""\\x:unknown:C:ephemeral"]}"#
            )
        );
        assert_eq!(updated([]), br#"{"updated":[]}"#);
    }
}
