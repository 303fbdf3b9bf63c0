//! Handles the long polls by which clients learn of changed configurations, and the questions who is listening
//! (`spec/config-service.md` 3).

use std::collections::BTreeMap;
use std::time::Duration;

use hyper::header::{HeaderName, HeaderValue};
use percent_encoding::percent_decode_str;
use serde_json::json;

use super::{header, key, reader, wait};
use crate::api::App;
use crate::api::configurations::listen::{self, Cached, Listening};
use crate::api::configurations::may;
use crate::api::survey::{self, Question, Replies, Survey};
use crate::auth::access::Action;
use crate::error::{Error, Result};
use crate::http::call::{Call, Step, not_a_number};
use crate::http::reply::Reply;
use crate::http::v2;
use crate::model::address::ip_of;
use crate::model::configuration::Key;
use crate::push::listeners::Watch;
use crate::wire::configuration::{self, Api, malformed_listener};

const TIMEOUT: HeaderName = HeaderName::from_static("long-pulling-timeout");
const NO_WAITING: HeaderName = HeaderName::from_static("long-pulling-timeout-no-hangup");
const APPLICATION: HeaderName = HeaderName::from_static("client-appname");

/// A client says how long it wants to wait for a changed configuration. The answer is sent this much earlier, so that
/// it arrives before the client gives up. Nacos uses the same value.
const EARLIER_BY: Duration = Duration::from_micros(500_000);
/// The minimum time that a client waits, even if it asks for less. Nacos uses the same value.
const SHORTEST_WAIT: Duration = Duration::from_secs(10);
/// The maximum time that a client waits, even if it asks for more.
const LONGEST_WAIT: Duration = Duration::from_secs(60);

/// Handles `POST /v1/cs/configs/listener`: answers with the keys whose texts differ from those that the client has. If
/// there are none, the answer waits for a change, and is empty when the client's time is over.
pub(crate) fn listen(call: &Call<'_>) -> Result<Step> {
    let cached = cached(call)?;
    let asked = header(call, TIMEOUT).map(waiting_time).transpose()?;
    let may_wait = header(call, NO_WAITING) != Some("true");
    let names = [header(call, APPLICATION).unwrap_or_default(), call.agent_text()];
    let listener = listen::open(call.app, (call.admitted()?, call.peer), reader(call), names, true);
    wait(call, |app, by| async move {
        let changed = listen::poll(&app, &by.admitted, &listener, &cached)?;
        Ok(match asked {
            None => Step::Answer(in_header(&changed)),
            Some(time) if may_wait && changed.is_empty() => {
                let later = async move {
                    listen::wait(&app, &by.admitted, &listener, &cached).await.map(|keys| in_body(&keys))
                };
                Step::Hold(time, Box::pin(later), in_body(&[]))
            }
            Some(_) => Step::Answer(in_body(&changed)),
        })
    })
}

fn cached(call: &Call<'_>) -> Result<Vec<Cached>> {
    let list = call.params.raw("Listening-Configs").filter(|list| !list.trim().is_empty());
    // Nacos decodes the list a second time, and some clients rely on that.
    let list = percent_decode_str(list.ok_or_else(malformed_listener)?).decode_utf8_lossy();
    let mut cached = Vec::new();
    for (before, entry) in configuration::listened(&list).enumerate() {
        let [tenant, group, data_id, md5] = entry?;
        listen::check_count(before + 1)?;
        cached.extend(listen::watch(tenant, group.trim(), data_id.trim()).map(|watch| (watch, md5.to_owned())));
    }
    Ok(cached)
}

fn waiting_time(asked: &str) -> Result<Duration> {
    let asked_ms: i64 = asked.parse().map_err(|_| not_a_number(asked))?;
    let asked = Duration::from_millis(u64::try_from(asked_ms).unwrap_or_default());
    Ok(asked.saturating_sub(EARLIER_BY).clamp(SHORTEST_WAIT, LONGEST_WAIT))
}

fn printed(changed: &[Watch]) -> String {
    configuration::changed(changed.iter().map(|watch| (watch.tenant(), &watch.key)))
}

fn in_body(changed: &[Watch]) -> Reply {
    Reply::json(if changed.is_empty() { String::new() } else { printed(changed) + "\n" }).never_stored()
}

/// Answers a client that is too old for long polls.
fn in_header(changed: &[Watch]) -> Reply {
    let value = HeaderValue::try_from(printed(changed)).unwrap_or(HeaderValue::from_static(""));
    in_body(&[]).with_header((HeaderName::from_static("probe-modify-response-new"), value))
}

/// Handles `GET /v1/cs/configs/listener`.
pub(in crate::http) fn of_key(call: &Call<'_>) -> Result<Step> {
    list_of_key(call, Api::V1, key(call)?)
}

/// Answers with the addresses that listen to a key, and the MD5 of the text that each has.
pub(in crate::http) fn list_of_key(call: &Call<'_>, api: Api, key: Key) -> Result<Step> {
    let listing = Listing::of(call, api, "config")?;
    wait(call, |app, by| async move {
        let replies = listen::ask_who_listens(&app, &by.admitted, key).await?;
        Ok(Step::Blocking(Box::new(move || listing.answer(&app, replies, |one| Some(one.address.to_string())))))
    })
}

/// Handles `GET /v1/cs/listener`, which is about one namespace, or with `all=true` about all.
pub(in crate::http) fn at_address(call: &Call<'_>) -> Result<Step> {
    let tenant = call.params.given("tenant");
    let namespace = Key::namespace_of(tenant.unwrap_or_default())?;
    let is_everywhere = tenant.is_none() && call.boolean("all", false)?;
    list_at_address(call, Api::V1, (!is_everywhere).then_some(namespace))
}

/// Answers with the keys that the clients at the address `ip` listen to, in one `namespace` or in all. Keys that the
/// caller may not read are left out.
pub(in crate::http) fn list_at_address(call: &Call<'_>, api: Api, namespace: Option<&str>) -> Result<Step> {
    let address = ip_of(call.present("ip")?.trim()).ok_or_else(|| Error::Input("ip must be an IP address".into()))?;
    let (listing, namespace) = (Listing::of(call, api, "ip")?, namespace.map(str::to_owned));
    wait(call, |app, by| async move {
        let replies = survey::ask(&app, &by.admitted, Question::ListenersAt(address)).await;
        Ok(Step::Blocking(Box::new(move || {
            listing.answer(&app, replies, |Listening { key, .. }| {
                let is_shown = namespace.as_ref().is_none_or(|name| key.namespace() == name)
                    && may(&app, &by.admitted, Action::Read, key);
                let tenant = if api == Api::V3 { key.namespace() } else { key.tenant() };
                is_shown.then(|| [key.data_id(), key.group(), tenant].join("+").trim_end_matches('+').to_owned())
            })
        })))
    })
}

/// How a request wants listeners to be listed.
struct Listing {
    api: Api,
    /// The word of Nacos 3.x for what the request has named.
    query_type: &'static str,
    /// Whether the listeners of the other members are listed too.
    is_of_cluster: bool,
}

impl Listing {
    fn of(call: &Call<'_>, api: Api, query_type: &'static str) -> Result<Self> {
        Ok(Self { api, query_type, is_of_cluster: api != Api::V3 || call.boolean("aggregation", true)? })
    }

    /// Answers with the MD5 of each listener under the name that `name` gives it. Of several listeners with one name,
    /// an outdated one is shown.
    fn answer(self, app: &App, replies: Replies, name: impl Fn(&Listening) -> Option<String>) -> Result<Step> {
        let (Survey { mut listeners, gaps, .. }, own) = (replies.join(app), app.members.own().address());
        listeners.retain(|(member, _)| self.is_of_cluster || **member == own);
        listeners.sort_by_key(|(_, one)| !one.is_current);
        let md5s: BTreeMap<String, &str> =
            listeners.iter().filter_map(|(_, one)| Some((name(one)?, &*one.md5))).collect();
        let mut answer = if self.api == Api::V3 {
            json!({"queryType": self.query_type, "listenersStatus": md5s})
        } else {
            json!({"collectStatus": 200, "lisentersGroupkeyStatus": md5s})
        };
        if let Some(fields) = answer.as_object_mut().filter(|_| self.is_of_cluster && !gaps.is_empty()) {
            fields.insert("missingMembers".into(), gaps.iter().map(|(member, _)| &**member).collect());
        }
        let answer = answer.to_string();
        if self.api == Api::V3 { v2::answer(answer.as_bytes()) } else { Step::json(answer) }
    }
}
