//! Handles requests to `/v1/ns/operator`, which show the state of this node and change log levels and switches
//! (`spec/operator-api.md` 1). Clients and probes also ask there whether the node works.

pub(crate) mod members;
pub(crate) mod switches;

use crate::api::{App, services};
use crate::error::{Error, Result};
use crate::http::call::{Call, Step};
use crate::http::cors;
use crate::http::reply::Reply;
use crate::model::restart::RestoreReport;
use crate::model::status::ServerStatus;
use crate::telemetry::{host, levels};
use crate::wire::push as shape;

/// The maximum number of services that are counted on the threads that answer clients. More services are counted on
/// another thread, so that the counting doesn't delay other requests.
const MANY_SERVICES: usize = 512;

/// Handles `GET metrics`: answers with the status of this node, the number of services and instances, and the load of
/// the machine. Clients use this request to check whether a node works.
pub(crate) fn metrics(call: &Call<'_>) -> Result<Step> {
    let (app, status) = (call.app.clone(), call.app.status(call.switches));
    if !app.is_member() || services::count(&app).services <= MANY_SERVICES {
        return metrics_of(&app, status);
    }
    Ok(Step::Blocking(Box::new(move || metrics_of(&app, status))))
}

/// Builds the answer with the metrics of this node.
fn metrics_of(app: &App, status: ServerStatus) -> Result<Step> {
    let (services::Count { services, instances }, owned) = (services::count(app), services::count_owned(app));
    let host = host::read();
    let cpu = host.cpu.map_or_else(|| "\"NaN\"".to_owned(), |share| share.to_string());
    Step::json(format!(
        "{{\"status\":\"{}\",\"serviceCount\":{services},\"instanceCount\":{instances},\"raftNotifyTaskCount\":0,\
         \"responsibleServiceCount\":{},\"responsibleInstanceCount\":{},\
         \"cpu\":{cpu},\"load\":{},\"mem\":{}}}",
        status.name(),
        owned.services,
        owned.instances,
        host.load,
        host.memory
    ))
}

/// Handles `GET restore`: answers what this node restored from its store at the last start. Nacos has no such path.
pub(crate) fn restore(call: &Call<'_>) -> Result<Step> {
    #[derive(serde::Serialize)]
    struct Answer<'a> {
        #[serde(flatten)]
        report: &'a RestoreReport,
        downtime_unknown: bool,
    }
    let report = call.app.console.restart.current_report();
    let answer = serde_json::to_vec(&Answer { report, downtime_unknown: report.is_downtime_unknown() });
    Step::json(answer.map_err(|e| Error::Refused(e.to_string()))?)
}

/// Handles `GET push/state`: answers how many notifications were sent to subscribers and how many of them failed
/// (`spec/push.md` 5). With the parameter `detail`, the answer also contains the notifications that subscribers have
/// not acknowledged yet. With `reset`, this node stops repeating them.
pub(crate) fn push_state(call: &Call<'_>) -> Result<Step> {
    let (detail, reset) = (call.boolean("detail", false)?, call.boolean("reset", false)?);
    if reset && cors::is_foreign(&call.app.live, call.method, call.headers) {
        return Ok(Step::Answer(Reply::foreign_page(call.path)));
    }
    let push = &call.app.push;
    let awaited = detail.then(|| push.awaited());
    let counters = push.counters();
    if reset {
        push.forget_awaited();
    }
    Step::json(shape::state(counters.succeeded(), counters.total, awaited.as_deref(), reset))
}

/// Handles `PUT log`: sets the log level of a part of the program.
pub(crate) fn log(call: &Call<'_>) -> Result<Step> {
    levels::set_naming(call.present("logName")?, call.present("logLevel")?);
    Ok(Step::Answer(Reply::ok()))
}
