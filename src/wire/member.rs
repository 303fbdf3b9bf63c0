//! Prints and reads the members of a cluster as JSON (`spec/members.md` 2 and 4, `spec/operator-api.md` 5).
//!
//! Each member sends *reports* to the others, in which it describes itself. A report has fixed fields for the address
//! and an object `extendInfo` for everything else. Other versions of Nacos and plugins may add entries to this object.
//! Nacre keeps entries that it doesn't know, and shows them to operators.

use std::collections::BTreeMap;

use serde::{Deserialize, Serialize};
use serde_json::Value;
use serde_json::value::RawValue;

use super::bounds::check_row_text;
use super::json;
use crate::error::{Error, Result};
use crate::model::member::{Extend, Member, State};

/// Maximum size in bytes of the object `extendInfo` that a member sends about itself.
const MAX_EXTEND_BYTES: usize = 64 * 1024;
/// Maximum number of entries in the object `extendInfo` that a member sends about itself.
const MAX_EXTEND_ENTRIES: usize = 64;
/// A member may send a report about itself without the object `extendInfo`. Nacos then assumes these entries. (The
/// misspelled `unknow` comes from Nacos.)
const DEFAULT_OTHERS: [(&str, &str); 3] = [("adWeight", "\"0\""), ("site", "\"unknow\""), ("weight", "\"1\"")];
/// Other members answer requests with a JSON object. These values of its field `code` mean success.
const SUCCESS_CODES: [i64; 2] = [0, 200];

/// A member of the cluster, as it is printed in JSON.
#[derive(Serialize)]
#[serde(rename_all = "camelCase")]
struct MemberJson<'a> {
    ip: &'a str,
    port: u16,
    state: &'static str,
    extend_info: BTreeMap<&'a str, Value>,
    address: String,
    fail_access_cnt: u32,
}

/// Appends a member as JSON. If the member is this node, `version` is the version of Nacos whose API nacre offers. For
/// other members it is `None`, and the version from their last report is used.
pub(crate) fn write(member: &Member, version: Option<&str>, out: &mut Vec<u8>) {
    let known = &member.extend;
    let parsed = |json: &String| serde_json::from_str(json).unwrap_or_default();
    let mut extend_info: BTreeMap<&str, Value> =
        known.others.iter().map(|(name, json)| (name.as_str(), parsed(json))).collect();
    let raft_port = known.raft_port.clone().unwrap_or_else(|| member.raft_port().to_string());
    extend_info.insert("raftPort", raft_port.into());
    extend_info.extend(known.refreshed_ms.map(|ms| ("lastRefreshTime", ms.into())));
    extend_info.extend(known.nacre.map(|version| ("nacre", version.to_string().into())));
    extend_info.extend(known.raft_meta.as_ref().map(|json| ("raftMetaData", parsed(json))));
    extend_info.extend(version.or(known.version.as_deref()).map(|version| ("version", version.into())));
    let shown = MemberJson {
        ip: &member.ip,
        port: member.port,
        state: state_word(member.state),
        extend_info,
        address: member.address(),
        fail_access_cnt: member.failures,
    };
    json::write(&shown, out);
}

/// The names of the states of a cluster member in the Nacos API.
const STATES: [(&str, State); 5] = [
    ("STARTING", State::Starting),
    ("UP", State::Up),
    ("SUSPICIOUS", State::Suspicious),
    ("DOWN", State::Down),
    ("ISOLATION", State::Isolation),
];

/// Returns the name of a cluster member's state in the Nacos API, for example `SUSPICIOUS`.
pub(crate) fn state_word(state: State) -> &'static str {
    STATES.iter().find(|(_, known)| *known == state).map_or("", |(word, _)| word)
}

/// Returns the state that has this name in the Nacos API.
pub(crate) fn state_named(word: &str) -> Option<State> {
    STATES.iter().find(|(known, _)| *known == word).map(|(_, state)| *state)
}

/// A report, in which a member describes itself.
#[derive(Deserialize)]
#[serde(rename_all = "camelCase")]
struct Report<'a> {
    ip: Option<String>,
    port: Option<i32>,
    address: Option<String>,
    state: Option<String>,
    #[serde(borrow)]
    extend_info: Option<&'a RawValue>,
    fail_access_cnt: Option<f64>,
}

impl Report<'_> {
    /// Returns the member that the report describes, or `None` if the report lacks an address or a port. If the field
    /// `address` contradicts `ip` and `port`, `address` is used.
    fn member(self) -> Result<Option<Member>> {
        let given = |text: Option<String>| text.filter(|text| !text.trim().is_empty());
        let port = self.port.and_then(|port| u16::try_from(port).ok());
        let (Some(_), Some(port), Some(address)) = (given(self.ip), port, given(self.address)) else {
            return Ok(None);
        };
        // An IPv6 address without a port also contains colons. It ends with a bracket, so don't split it.
        let host_and_port = address.rsplit_once(':').filter(|_| !address.ends_with(']'));
        let host_and_port = host_and_port.and_then(|(host, port)| Some((host, port.parse().ok()?)));
        let (host, port) = host_and_port.unwrap_or((&address, port));
        let word = self.state.as_deref().unwrap_or("UP");
        let state = state_named(word).ok_or_else(|| unreadable(format!("its state is {word}")))?;
        Ok(Some(Member {
            state,
            failures: self.fail_access_cnt.unwrap_or_default() as u32,
            extend: extend_of(self.extend_info.map(RawValue::get))?,
            ..Member::new(host, port)
        }))
    }
}

/// Reads the JSON object `extendInfo`, in which a cluster member describes itself. If the member hasn't sent this
/// object, the result contains the default values of Nacos.
fn extend_of(json: Option<&str>) -> Result<Extend> {
    let Some(json) = json else {
        let others = DEFAULT_OTHERS.map(|(name, value)| (name.to_owned(), value.to_owned())).into();
        return Ok(Extend { others, ..Extend::default() });
    };
    if json.len() > MAX_EXTEND_BYTES {
        return Err(unreadable(format!("its extendInfo of {} bytes exceeds {MAX_EXTEND_BYTES} bytes", json.len())));
    }
    let mut entries: BTreeMap<String, Value> = serde_json::from_str(json).map_err(unreadable)?;
    if entries.len() > MAX_EXTEND_ENTRIES {
        return Err(unreadable(format!("its extendInfo has more than {MAX_EXTEND_ENTRIES} entries")));
    }
    let raft_meta = entries.remove("raftMetaData").filter(|value| !value.is_null());
    let mut text = |name| entries.remove(name).and_then(scalar_text);
    Ok(Extend {
        refreshed_ms: text("lastRefreshTime").and_then(|ms| ms.parse().ok()),
        raft_port: text("raftPort"),
        version: text("version"),
        nacre: text("nacre").and_then(|version| version.parse().ok()),
        raft_meta: raft_meta.map(|value| value.to_string()),
        others: entries.into_iter().map(|(name, value)| (name, value.to_string())).collect(),
    })
}

/// Converts a JSON string, number or boolean to a text.
fn scalar_text(value: Value) -> Option<String> {
    match value {
        Value::String(text) => Some(text),
        Value::Number(_) | Value::Bool(_) => Some(value.to_string()),
        Value::Null | Value::Array(_) | Value::Object(_) => None,
    }
}

fn unreadable(fault: impl std::fmt::Display) -> Error {
    Error::Refused(format!("the report of a member is unreadable: {fault}"))
}

/// Reads the report of a member. A report that lacks an address or port gives `Ok(None)`.
pub(crate) fn report(body: &[u8]) -> Result<Option<Member>> {
    serde_json::from_slice::<Report<'_>>(body).map_err(unreadable)?.member()
}

/// The answer of another member to a request under `/v1/core`. The JSON data are inside an object with a status code,
/// see [`wrapped`](super::wrapped).
#[derive(Deserialize)]
struct Answer<'a> {
    code: i64,
    message: Option<String>,
    #[serde(borrow)]
    data: Option<&'a RawValue>,
}

/// Returns the data in the answer of another member. The answer also contains a status code. If this code reports a
/// failure, the result is an error.
fn unwrapped(body: &[u8]) -> Result<Option<&str>> {
    let unreadable = |fault| Error::Refused(format!("the answer of a member is unreadable: {fault}"));
    let answer: Answer<'_> = serde_json::from_slice(body).map_err(unreadable)?;
    if SUCCESS_CODES.contains(&answer.code) {
        return Ok(answer.data.map(RawValue::get));
    }
    Err(Error::Refused(format!("code {}: {}", answer.code, answer.message.unwrap_or_default())))
}

/// Reads the answer to a request for `core/cluster/self`, in which a member describes itself.
pub(crate) fn own(body: &[u8]) -> Result<Member> {
    let incomplete = || Error::Refused("the answer contains no complete member".into());
    report(unwrapped(body)?.ok_or_else(incomplete)?.as_bytes())?.ok_or_else(incomplete)
}

/// Reads the answer to a report that this node has sent to another member. The result is true if that member has this
/// node in its list of members.
pub(crate) fn report_answer(body: &[u8]) -> Result<bool> {
    Ok(matches!(unwrapped(body)?, Some("true" | "\"true\"")))
}

/// Appends a JSON array of addresses.
pub(crate) fn write_addresses(addresses: &[String], out: &mut Vec<u8>) {
    json::write(addresses, out);
}

/// Reads a JSON array of addresses.
pub(crate) fn addresses(body: &[u8]) -> Result<Vec<String>> {
    check_row_text("a list of addresses", body)?;
    serde_json::from_slice(body)
        .map_err(|fault| Error::Refused(format!("the list of addresses is unreadable: {fault}")))
}

#[cfg(test)]
mod tests;
