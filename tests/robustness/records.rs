//! Writes and reads what only operators see: a namespace, the settings of a service, a gray release, and accounts.
//!
//! The first three hold the number of their version. An account only exists or not, so it always has the version 1.

use serde_json::Value;

use crate::history::{Answer, Record, Shown};
use crate::transports::{Failure, Http, PASSWORD, Reply, if_found, parse};

const NAMESPACES: &str = "/console/namespaces";
const NAMESPACE: &str = "team";

type Pairs = Vec<(&'static str, String)>;

fn pairs(texts: &[(&'static str, &str)]) -> Pairs {
    texts.iter().map(|(name, value)| (*name, (*value).to_owned())).collect()
}

pub(crate) fn is_account(record: Record) -> bool {
    matches!(record, Record::User | Record::Role | Record::Permission)
}

/// Returns the route of a record, and the parameters that name it. The first of them tells an account from others.
fn place(record: Record) -> (&'static str, Pairs) {
    match record {
        Record::Namespace => (NAMESPACES, pairs(&[("namespaceId", NAMESPACE)])),
        Record::ServiceSettings => ("/ns/service", pairs(&[("serviceName", "G@@tuned")])),
        Record::GrayRelease => ("/cs/configs", pairs(&[("dataId", "gray"), ("group", "G"), ("beta", "true")])),
        Record::User => ("/auth/users", pairs(&[("username", "leaver")])),
        Record::Role => ("/auth/roles", pairs(&[("role", "on-call"), ("username", "stayer")])),
        Record::Permission => ("/auth/permissions", pairs(&[("resource", ":*:*"), ("role", "staff"), ("action", "r")])),
    }
}

/// Creates the user that gets the role, and the role that gets the permission.
pub(crate) fn set_up(http: &mut Http) -> Reply<String> {
    http.call("POST", "/auth/users", &pairs(&[("username", "stayer"), ("password", PASSWORD)]))?;
    http.call("POST", "/auth/roles", &pairs(&[("username", "stayer"), ("role", "staff")]))
}

/// Creates the record or replaces it.
pub(crate) fn put(mut http: Http, record: Record, version: u32) -> Reply<()> {
    let (path, mut named) = place(record);
    let version = version.to_string();
    let reply = match record {
        Record::Namespace => {
            match http.call("POST", path, &pairs(&[("customNamespaceId", NAMESPACE), ("namespaceName", &version)])) {
                Ok(is_new) if is_new == "false" => {
                    http.call("PUT", path, &pairs(&[("namespace", NAMESPACE), ("namespaceShowName", &version)]))
                }
                reply => reply,
            }
        }
        Record::ServiceSettings => {
            named.extend(pairs(&[("protectThreshold", "0"), ("metadata", &format!("version={version}"))]));
            if_found(http.call("PUT", path, &named))?.map_or_else(|| http.call("POST", path, &named), Ok)
        }
        Record::GrayRelease => {
            named.push(("content", version));
            http.with("betaIps", "127.0.0.9").call("POST", path, &named)
        }
        Record::User | Record::Role | Record::Permission => {
            named.push(("password", PASSWORD.into()));
            http.call("POST", path, &named)
        }
    };
    match reply {
        Err(Failure::Sent(Answer::Refused(why))) if record == Record::User && why.contains("already exist") => Ok(()),
        reply => reply.map(drop),
    }
}

pub(crate) fn remove(mut http: Http, record: Record) -> Reply<()> {
    let (path, named) = place(record);
    http.call("DELETE", path, &named).map(drop)
}

pub(crate) fn read(http: &mut Http, record: Record) -> Reply<Option<Shown>> {
    let (path, named) = place(record);
    let page = pairs(&[("pageNo", "1"), ("pageSize", "9")]);
    let Some(text) = if_found(http.call("GET", path, if is_account(record) { &page } else { &named }))? else {
        return Ok(None);
    };
    let answer = parse(&text);
    let find = |list: &Value, field: &str, name: &str| {
        list.as_array().expect("a list").iter().find(|one| one[field] == name).cloned()
    };
    let version = match record {
        Record::Namespace => find(&answer["data"], "namespace", NAMESPACE).map(|one| one["namespaceShowName"].clone()),
        Record::ServiceSettings => Some(answer["metadata"]["version"].clone()),
        Record::GrayRelease => answer["data"].get("content").cloned(),
        Record::User | Record::Role | Record::Permission => {
            find(&answer["pageItems"], named[0].0, &named[0].1).map(|_| "1".into())
        }
    };
    Ok(version.map(|version| Shown::plain(version.as_str().and_then(|text| text.parse().ok()).unwrap_or(u32::MAX))))
}
