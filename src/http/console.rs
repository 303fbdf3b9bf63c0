//! Handles requests to `/v1/console`, by which health probes and the console of Nacos ask for the state of this node
//! (`spec/operator-api.md` 6).

pub(crate) mod namespaces;

use super::call::{Call, Step};
use super::reply::Reply;
use crate::error::Result;
use crate::wire::json;

/// The version of Nacos whose API nacre implements. When a client or the console of Nacos asks for the version of the
/// server, nacre answers with this one.
pub(crate) const NACOS_VERSION: &str = "1.4.8";

/// Handles `GET /v1/console/health/liveness`: answers `OK` as long as the process can answer at all. [`readiness`] says
/// whether the node is ready for clients.
pub(crate) fn liveness(_: &Call<'_>) -> Result<Step> {
    Ok(Step::Answer(Reply::text("OK")))
}

/// Handles `GET /v1/console/health/readiness`: answers `OK` if this node is ready for clients, and otherwise with
/// status 500 and the [reason](crate::api::App::unready). A Nacos node answers `OK` even while it still refuses
/// clients.
pub(crate) fn readiness(call: &Call<'_>) -> Result<Step> {
    Ok(Step::Answer(match unready(call)? {
        None => Reply::text("OK"),
        Some(reason) => Reply::not_ready(&format!("Naming is not in readiness: {reason}")),
    }))
}

/// Returns why this node fails a readiness probe, if it does.
pub(super) fn unready(call: &Call<'_>) -> Result<Option<String>> {
    Ok(if call.boolean("lastResort", false)? { call.app.unready_as_last_resort() } else { call.app.unready() })
}

/// Returns the word by which Nacos says whether a node belongs to a cluster.
pub(super) fn startup_mode(call: &Call<'_>) -> &'static str {
    if !call.app.is_member() { "standalone" } else { "cluster" }
}

/// Handles `GET /v1/console/server/state`: answers with the version, and says whether this node belongs to a cluster.
pub(crate) fn state(call: &Call<'_>) -> Result<Step> {
    let alone = startup_mode(call);
    let mut body = format!("{{\"version\":\"{NACOS_VERSION}\",\"standalone_mode\":\"{alone}\",\"function_mode\":");
    let mut mode = Vec::new();
    match &call.app.function_mode {
        Some(name) => json::string(name, &mut mode),
        None => mode.extend_from_slice(b"null"),
    }
    body.push_str(&String::from_utf8_lossy(&mode));
    body.push('}');
    Step::json(body)
}

#[cfg(test)]
mod tests {
    use crate::http::world::{LOCALHOST, World};
    use crate::model::settings::Switches;

    #[tokio::test]
    async fn a_node_is_ready_when_it_serves_clients() {
        let without_data = World::without_data(["10.0.0.2", "10.0.0.3"]);
        let waits = "Naming is not in readiness: Distro protocol is not initialized";
        // A node without data is not ready, unless an operator sets its status to UP. With the status DOWN, a node
        // refuses clients, but a ready node stays ready. Otherwise the operator could no longer reach the node to
        // change the status back.
        for (world, said, readiness, list) in [
            (&without_data, None, (500, waits), 503),
            (&without_data, Some("DOWN"), (500, waits), 503),
            (&without_data, Some("UP"), (200, "OK"), 200),
            (&World::of_three(), None, (200, "OK"), 200),
            (&World::of_three(), Some("DOWN"), (200, "OK"), 503),
            (&World::of_one(), None, (200, "OK"), 200),
        ] {
            world.set_switches(Switches { overridden_server_status: said.map(str::to_owned), ..Switches::default() });
            let client = world.serve(LOCALHOST).await.below("/nacos/v1/");
            let probe = client.send("GET console/health/readiness").await;
            assert_eq!((probe.status, probe.text().as_str()), readiness, "{said:?}");
            assert_eq!(client.send("GET ns/instance/list?serviceName=s").await.status, list, "{said:?}");
            assert_eq!(client.send("GET console/health/liveness").await.status, 200);
        }
    }

    #[tokio::test]
    async fn the_probes_of_nacos_3_tell_a_living_node_from_a_ready_one() {
        let ready = World::of_one();
        let waiting = World::without_data(["10.0.0.2", "10.0.0.3"]);
        for (world, path, status, text) in [
            (&ready, "actuator/health/readiness", 200, r#"{"status":"UP"}"#),
            (&waiting, "actuator/health/readiness", 503, r#"{"status":"OUT_OF_SERVICE"}"#),
            (&waiting, "actuator/health/liveness", 200, r#"{"status":"UP"}"#),
            (&ready, "v3/console/health/readiness", 200, r#""data":"ok""#),
            (&waiting, "v3/console/health/readiness", 500, "not initialized"),
            (&waiting, "v3/console/health/liveness", 200, r#""data":"ok""#),
        ] {
            let probe = world.serve(LOCALHOST).await.below("/nacos/").send(&format!("GET {path}")).await;
            assert_eq!(probe.status, status, "{path}");
            assert!(probe.text().contains(text), "{path}: {}", probe.text());
        }
    }
}
