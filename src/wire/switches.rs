//! Reads and prints switches, which are settings for the whole cluster (`spec/operator-api.md` 1.6 and 2). Operators
//! can change them while the nodes run.
//!
//! An operator changes one switch by sending its name, such as `distroThreshold`, and its new value as a text. The name
//! `batch` stands for all switches, and its value is a JSON object. [`Switches`] reads and prints this object, and this
//! module checks the values.

use std::collections::BTreeMap;
use std::mem::discriminant;

use serde_json::Value;

use super::bounds::check_row_text;
use super::number;
use crate::error::{Error, Result};
use crate::model::command::{PushLanguage, Switch};
use crate::model::settings::{CheckParams, Switches};
use crate::model::status::ServerStatus;

/// The smallest time in ms that an operator may set for a switch, and the error message of Nacos for a smaller value.
type Minimum = (i64, &'static str);

const PUSH_CACHE: Minimum = (10_000, "min cache time for http or tcp is too small(<10000)");
const CACHE: Minimum = (1_000, "min default cache time  is too small(<1000)");
const SERVICE_STATUS: Minimum = (5_000, "serviceStatusSynchronizationPeriodMillis is too small(<5000)");
/// For `serverStatusSynchronizationPeriodMillis`, Nacos accepts values from 1000 ms, although its error message says
/// 15000.
const SERVER_STATUS: Minimum = (1_000, "serverStatusSynchronizationPeriodMillis is too small(<15000)");
/// Operators can set two limits for the interval between health checks. The lower limit must be at least 500 ms, and
/// the upper limit at least 3000 ms.
const MIN_CHECK_MS: (i32, i32) = (500, 3_000);
/// Operators can block a URL, which is then answered with a fixed HTTP status. These are the allowed statuses. A status
/// below 200 would not end the request.
const FINAL_STATUS_CODES: std::ops::RangeInclusive<i32> = 200..=599;

/// The switches that are shown, and that no request changes.
const FIXED: [&str; 3] = ["enableStandalone", "name", "checksum"];

/// Returns the values of all switches as a JSON object.
pub(crate) fn json(switches: &Switches) -> Vec<u8> {
    super::json::to_vec(switches)
}

/// The switches that Nacos 3 has renamed, each with its earlier name and its new one.
pub(crate) const RENAMED: [(&str, &str); 5] = [
    ("pushJavaVersion", "pushVersionOfJava"),
    ("pushGoVersion", "pushVersionOfGo"),
    ("pushPythonVersion", "pushVersionOfPython"),
    ("pushCVersion", "pushVersionOfC"),
    ("pushCSharpVersion", "pushVersionOfCsharp"),
];

/// Like [`json`], with both names of the [`RENAMED`] switches.
pub(crate) fn json_for_3(switches: &Switches) -> Vec<u8> {
    let mut members: serde_json::Map<_, _> = serde_json::from_slice(&json(switches)).unwrap_or_default();
    for (earlier, new) in RENAMED {
        members.extend(members.get(earlier).cloned().map(|value| (new.to_owned(), value)));
    }
    super::json::to_vec(&members)
}

/// Reads the request to set the switch with the name `entry` to `value`. The name is that of Nacos, or the one that the
/// node shows. The result is `Ok(None)` if no command sets this switch alone, see `with_one`.
///
/// # Errors
/// Returns [`Error::Input`] with the message of Nacos if the value is not allowed. Returns [`Error::Refused`] if Nacos
/// would fail with an exception.
pub fn parse(entry: &str, value: &str) -> Result<Option<Switch>> {
    check_row_text("a switch", value.as_bytes())?;
    let strict = || number::strict_bool(value);
    Ok(Some(match entry {
        "batch" => Switch::All(Box::new(all(value)?)),
        "distroThreshold" => Switch::DistroThreshold(threshold(value)?),
        "clientBeatInterval" => Switch::ClientBeatInterval(long(value)?),
        "pushVersion" => push_version(value)?,
        "pushCacheMillis" | "defaultPushCacheMillis" => Switch::DefaultPushCacheMillis(at_least(PUSH_CACHE, value)?),
        "defaultCacheMillis" => Switch::DefaultCacheMillis(at_least(CACHE, value)?),
        "masters" => Switch::Masters(split(value, ',').map(str::to_owned).collect()),
        "distro" | "distroEnabled" => Switch::DistroEnabled(strict()),
        "check" | "healthCheckEnabled" => Switch::HealthCheckEnabled(strict()),
        "pushEnabled" => Switch::PushEnabled(strict()),
        "serviceStatusSynchronizationPeriodMillis" => {
            Switch::ServiceStatusSynchronizationPeriodMillis(at_least(SERVICE_STATUS, value)?)
        }
        "serverStatusSynchronizationPeriodMillis" => {
            Switch::ServerStatusSynchronizationPeriodMillis(at_least(SERVER_STATUS, value)?)
        }
        "healthCheckTimes" | "checkTimes" => {
            Switch::CheckTimes(number::integer(value).ok_or_else(|| no_number(value))?)
        }
        "disableAddIP" => Switch::DisableAddIp(strict()),
        "sendBeatOnly" => Switch::SendBeatOnly(strict()),
        "limitedUrlMap" if value.is_empty() => Switch::LimitedUrlMap(BTreeMap::new()),
        "limitedUrlMap" => Switch::LimitedUrlMap(limited_urls(value)?),
        "overriddenServerStatus" => Switch::OverriddenServerStatus(status(value)?),
        "defaultInstanceEphemeral" => Switch::DefaultInstanceEphemeral(strict()),
        "distroServerExpiredMillis" => Switch::DistroServerExpiredMillis(long(value)?),
        "lightBeatEnabled" => Switch::LightBeatEnabled(number::word(value)),
        "autoChangeHealthCheckEnabled" => Switch::AutoChangeHealthCheckEnabled(number::word(value)),
        _ => return Ok(None),
    }))
}

/// Returns the command that changes one switch, which has a name that the node shows. Its `value` is JSON, unless the
/// switch is a version. The `present` switches only tell which names and types there are.
pub(crate) fn with_one(present: &Switches, entry: &str, value: &str) -> Result<Switch> {
    let name = RENAMED.iter().find(|(_, new)| *new == entry).map_or(entry, |(earlier, _)| earlier);
    let mut members: serde_json::Map<_, _> = serde_json::from_slice(&json(present)).unwrap_or_default();
    let unchangeable = || Error::Input(format!("no switch '{entry:.100}' can be changed"));
    let member = members.get_mut(name).ok_or_else(unchangeable)?;
    if FIXED.contains(&name) {
        let is_same = member.as_str().map_or_else(|| member.to_string(), str::to_owned) == value;
        return if is_same { Ok(Switch::Named(name.into(), member.to_string())) } else { Err(unchangeable()) };
    }
    *member = if member.is_string() {
        Value::String(version(value)?)
    } else {
        let parsed = serde_json::from_str::<Value>(value).ok().filter(|new| discriminant(new) == discriminant(member));
        parsed.ok_or_else(|| Error::Input(format!("the value of {entry} must be JSON such as {member}")))?
    };
    let switch = Switch::Named(name.into(), member.to_string());
    all(&Value::Object(members).to_string()).map_err(|error| Error::Input(error.message().into()))?;
    Ok(switch)
}

fn no_number(text: &str) -> Error {
    Error::Input(format!("For input string: \"{text}\""))
}

fn input<T>(text: impl Into<String>) -> Result<T> {
    Err(Error::Input(text.into()))
}

fn long(text: &str) -> Result<i64> {
    text.parse().map_err(|_| no_number(text))
}

fn at_least((least, too_small): Minimum, text: &str) -> Result<i64> {
    let value = long(text)?;
    if value < least { input(too_small) } else { Ok(value) }
}

/// Splits a text like `String.split` of Java. Empty parts at the end are dropped, but an empty text gives one empty
/// part.
fn split(text: &str, at: char) -> impl Iterator<Item = &str> {
    let kept = if text.is_empty() { text } else { text.trim_end_matches(at) };
    let none = kept.is_empty() && !text.is_empty();
    kept.split(at).take(if none { 0 } else { usize::MAX })
}

fn threshold(text: &str) -> Result<f32> {
    // Refuse an infinite threshold, because it can't be printed as JSON.
    let value = number::float(text).filter(|value| value.is_finite()).ok_or_else(|| no_number(text))?;
    if value > 0.0 {
        return Ok(value);
    }
    let mut shown = Vec::new();
    number::java_decimal(value, &mut shown);
    input(format!("distroThreshold can not be zero or negative: {}", String::from_utf8_lossy(&shown)))
}

/// Reads a text of the form `LANGUAGE:VERSION`. It names the oldest version of a client library that gets UDP datagrams
/// about changed services.
fn push_version(text: &str) -> Result<Switch> {
    let mut parts = split(text, ':');
    let (Some(language), Some(oldest)) = (parts.next(), parts.next()) else {
        return Err(Error::Refused("pushVersion must be such as java:1.2.3".into()));
    };
    let oldest = version(oldest)?;
    let language = match language {
        "java" => PushLanguage::Java,
        "python" => PushLanguage::Python,
        "go" => PushLanguage::Go,
        "c" => PushLanguage::C,
        _ => return input(format!("unsupported client type: {language}")),
    };
    Ok(Switch::PushVersion(language, oldest))
}

fn version(text: &str) -> Result<String> {
    let digits = |part: &str| !part.is_empty() && part.bytes().all(|b| b.is_ascii_digit());
    if text.split('.').count() != 3 || !text.split('.').all(digits) {
        return input("illegal version, must match: [0-9]+\\.[0-9]+\\.[0-9]+");
    }
    Ok(text.to_owned())
}

/// Reads a text of the form `URL:STATUS,URL:STATUS`. Requests for these URLs are answered with the given HTTP status.
fn limited_urls(text: &str) -> Result<BTreeMap<String, i32>> {
    let mut map = BTreeMap::new();
    for entry in split(text, ',') {
        let mut parts = split(entry, ':');
        let (Some(url), Some(status)) = (parts.next(), parts.next()) else {
            return input("invalid input for limited urls");
        };
        let status = number::integer(status).ok_or_else(|| no_number(status))?;
        check_limited(url, status)?;
        map.insert(url.to_owned(), status);
    }
    Ok(map)
}

fn check_limited(url: &str, status: i32) -> Result<()> {
    if url.is_empty() {
        return input("url can not be empty, url: ");
    }
    if !FINAL_STATUS_CODES.contains(&status) {
        return input(format!("illegal normal status code: {status}"));
    }
    Ok(())
}

/// Reads the status that an operator gives to the node, such as `READ_ONLY`. A blank text or `null` lets the node
/// determine its status itself. An unknown status is refused. Nacos accepts an unknown status, and then can't change
/// its status any more until it is restarted.
fn status(text: &str) -> Result<Option<ServerStatus>> {
    if text == "null" || text.trim().is_empty() {
        return Ok(None);
    }
    let unknown = || Error::Input(format!("unknown server status: {text}"));
    ServerStatus::parse(text).map(Some).ok_or_else(unknown)
}

/// Reads the values of all switches from a JSON object. Missing fields and `null` give the default value, and unknown
/// fields are ignored.
fn all(text: &str) -> Result<Switches> {
    let wrong = |fault: serde_json::Error| Error::Refused(format!("the switches are unreadable: {fault}"));
    let mut members: serde_json::Map<String, Value> = serde_json::from_str(text).map_err(wrong)?;
    members.retain(|_, value| !value.is_null());
    let switches: Switches = serde_json::from_value(Value::Object(members)).map_err(wrong)?;
    for params in [switches.http_health_params, switches.tcp_health_params] {
        check_params(params)?;
    }
    if !switches.mysql_health_params.factor.is_finite() {
        return input("malformed factor");
    }
    if !switches.distro_threshold.is_finite() {
        return input("distroThreshold is not a number");
    }
    for (url, status) in &switches.limited_url_map {
        check_limited(url, *status)?;
    }
    switches.overridden_server_status.as_deref().map_or(Ok(None), status)?;
    Ok(switches)
}

fn check_params(params: CheckParams) -> Result<()> {
    if params.min < MIN_CHECK_MS.0 {
        return input("min check time for http or tcp is too small(<500)");
    }
    if params.max < MIN_CHECK_MS.1 {
        return input("max check time for http or tcp is too small(<3000)");
    }
    if !(0.0..=1.0).contains(&params.factor) {
        return input("malformed factor");
    }
    Ok(())
}

#[cfg(test)]
mod tests;
