//! Handles the requests below `/v2/core/loader` and `/v3/admin/core/loader`, which show and move the connections of
//! gRPC clients. The first API answers with bare values, and the second one wraps them.

use std::collections::BTreeMap;
use std::sync::Arc;

use serde_json::{Value, json};

use crate::api::balance::{self, Destination, Load, Open, Order};
use crate::api::survey::Question;
use crate::error::{Error, Result};
use crate::http::call::{Call, Step};
use crate::http::reply::{Failure, Reply};
use crate::http::v2::clients::{api_of, with_survey};
use crate::http::v2::handle;
use crate::model::client::ClientId;
use crate::wire::json;
use crate::wire::v2::Api;

/// By default, a member may have this share more or fewer connections than the average, as in Nacos.
const TOLERANCE: f64 = 0.1;

fn shown(api: Api, value: &Value) -> Reply {
    let body = json::to_vec(value);
    if api == Api::V3 { Reply::success(&body) } else { Reply::json(body) }
}

/// Confirms a change. `/v2` has a `word` for that.
fn done(api: Api, word: &'static str) -> Result<Step> {
    Ok(Step::Answer(if api == Api::V3 { Reply::success(b"null") } else { Reply::text(word) }))
}

/// Returns an optional parameter. The maintainer client of Nacos 3 sends the word `null` for a missing one.
fn optional<'c>(call: &'c Call<'_>, name: &str) -> Option<&'c str> {
    call.params.given(name).filter(|text| *text != "null")
}

fn destination(call: &Call<'_>) -> Result<Option<Destination>> {
    let wrong = || Error::Input("redirectAddress must be HOST:PORT, with the port for HTTP".into());
    optional(call, "redirectAddress").map(|text| Destination::parse(text).ok_or_else(wrong)).transpose()
}

/// Handles `GET current`: answers with the connections of this node, by their ids.
pub(in crate::http) fn current(call: &Call<'_>) -> Result<Step> {
    let (api, app, admitted) = (api_of(call), call.app.clone(), call.admitted()?.clone());
    Ok(Step::Blocking(Box::new(move || {
        let (all, now_ms) = (balance::list(&app, &admitted), app.date_ms());
        let by_id = all.iter().map(|open| (open.id().to_string(), connection(open, now_ms)));
        Ok(Step::Answer(shown(api, &Value::Object(by_id.collect()))))
    })))
}

fn connection(open: &Open, now_ms: u64) -> Value {
    let labels: BTreeMap<_, _> = open.labels.iter().chain([("source", "sdk")]).collect();
    let about = json!({
        "connectType": "GRPC",
        "clientIp": open.reported,
        "remoteIp": open.address.ip(),
        "remotePort": open.address.port(),
        "version": open.agent,
        "connectionId": open.id().to_string(),
        "createTime": open.since_ms,
        "lastActiveTime": now_ms.saturating_sub(open.silent_ms),
        "appName": open.app,
        "labels": labels,
        "sdkSource": true,
        "clusterSource": false,
    });
    json!({"traced": false, "connected": true, "abilityTable": null, "metaInfo": about, "labels": labels})
}

/// Handles `GET cluster`: answers with the number of connections of each member.
pub(in crate::http) fn cluster(call: &Call<'_>) -> Result<Step> {
    let api = api_of(call);
    with_survey(call, Question::Load, true, move |survey| {
        let counts = || survey.loads.iter().map(|(_, load)| load.connections);
        let total: usize = counts().sum();
        let average = total / survey.loads.len().max(1);
        let threshold = average as f64 * (1.0 + TOLERANCE);
        let summary = json!({
            "detail": survey.loads.iter().map(|member| member_load(api, member)).collect::<Value>(),
            "memberCount": survey.loads.len() + survey.gaps.len(),
            "metricsCount": survey.loads.len(),
            "completed": survey.gaps.is_empty(),
            "max": counts().max(),
            "min": counts().min(),
            "avg": average,
            "threshold": if api == Api::V3 { json!(format!("{threshold:?}")) } else { json!(threshold) },
            "total": total,
        });
        shown(api, &summary)
    })
}

fn member_load(api: Api, (address, load): &(Arc<str>, Load)) -> Value {
    let (count, average, cpu) = (load.connections, format!("{:?}", load.average), format!("{:?}", load.cpu));
    if api == Api::V3 {
        return json!({"address": address, "sdkConCount": count, "conCount": count, "load": average, "cpu": cpu});
    }
    let count = count.to_string();
    json!({"address": address, "metric": {"sdkConCount": count, "conCount": count, "load": average, "cpu": cpu}})
}

/// Handles `reloadCurrent`: moves clients away from this node until `count` are left.
pub(in crate::http) fn reload_current(call: &Call<'_>) -> Result<Step> {
    handle(call, &["count"], |call| {
        let wrong = |_| Error::Input("count must be the number of connections that stay, 0 or more".into());
        let keep = call.params.required("count")?.parse().map_err(wrong)?;
        balance::reduce(call.app, call.admitted()?, keep, destination(call)?);
        done(api_of(call), "success")
    })
}

/// Handles `reloadClient`: moves the client with the given `connectionId`.
pub(in crate::http) fn reload_client(call: &Call<'_>) -> Result<Step> {
    handle(call, &["connectionId"], |call| {
        let (api, text, to) = (api_of(call), call.params.required("connectionId")?, destination(call)?);
        let unknown = Step::Answer(Reply::failure(Failure::NotFound, &format!("there is no connection '{text}'")));
        let Some(id) = ClientId::parse(text) else { return Ok(unknown) };
        let (app, admitted) = (call.app.clone(), call.admitted()?.clone());
        Ok(Step::Wait(Box::pin(async move {
            if balance::move_one(&app, &admitted, id, to).await? { done(api, "success") } else { Ok(unknown) }
        })))
    })
}

/// Handles `smartReloadCluster`: spreads the clients evenly over the members.
pub(in crate::http) fn smart_reload(call: &Call<'_>) -> Result<Step> {
    handle(call, &[], |call| {
        // The maintainer client of Nacos 3 uses the second name, and Java allows an `f` after the number.
        let text = optional(call, "loaderFactor").or_else(|| optional(call, "loaderFactorStr"));
        let tolerance = text.map_or(Some(TOLERANCE), |text| text.trim_end_matches(['f', 'F']).parse().ok());
        let wrong = || Error::Input("loaderFactor must be a number from 0 to 1".into());
        let tolerance = tolerance.filter(|share| (0.0..=1.0).contains(share)).ok_or_else(wrong)?;
        let (api, app, admitted) = (api_of(call), call.app.clone(), call.admitted()?.clone());
        Ok(Step::Wait(Box::pin(async move {
            balance::balance(&app, &admitted, tolerance).await?;
            done(api, "Ok")
        })))
    })
}

/// Handles the order of another member, at a path that Nacos doesn't have. Answers how many clients were asked to move.
pub(in crate::http) fn take_order(call: &Call<'_>) -> Result<Step> {
    // Without a cluster, the route may be open to callers who are no administrators.
    if !call.app.is_member() {
        return Err(Error::Refused("this node stands alone".into()));
    }
    let unknown = |_| Error::Input("the body is no order that this node knows".into());
    let order: Order = serde_json::from_slice(call.body).map_err(unknown)?;
    Step::json(json::to_vec(&balance::carry_out(call.app, call.admitted()?, &order)))
}
