//! Lists the routes for the members of a cluster.

use super::{Route, delete, get, post, put};
use crate::api::{accounts, balance, survey};
use crate::auth::access::{ADMIN, LOGGED_IN, OPEN, PEER, PEER_OR_ADMIN};
use crate::cluster::peer::{pulse, relay};
use crate::http::core::{self, loader};
use crate::http::ns::{distro, raft};
use crate::http::v2::member;
use crate::http::v3::operator;

/// Returns the routes for requests between the members of a cluster, and for requests about the members.
pub(super) fn members() -> Vec<Route> {
    vec![
        put("/v1/ns/distro/datum", distro::push, PEER),
        get("/v1/ns/distro/datum", distro::fetch, PEER),
        put("/v1/ns/distro/checksum", distro::checksum, PEER),
        get("/v1/ns/distro/datums", distro::snapshot, PEER),
        post("/v1/ns/raft/vote", raft::stopped, PEER),
        post("/v1/ns/raft/beat", raft::stopped, PEER),
        get("/v1/ns/raft/peer", raft::stopped, PEER),
        put("/v1/ns/raft/datum/reload", raft::stopped, PEER),
        post("/v1/ns/raft/datum", raft::stopped, PEER),
        delete("/v1/ns/raft/datum", raft::stopped, PEER),
        get("/v1/ns/raft/datum", raft::stopped, PEER),
        get("/v1/ns/raft/state", raft::stopped, PEER),
        post("/v1/ns/raft/datum/commit", raft::stopped, PEER),
        delete("/v1/ns/raft/datum/commit", raft::stopped, PEER),
        get("/v1/ns/raft/leader", raft::stopped, PEER),
        get("/v1/ns/raft/listeners", raft::stopped, PEER),
        get("/v1/core/cluster/self", core::cluster::own, OPEN),
        get("/v1/core/cluster/nodes", core::cluster::nodes, OPEN),
        get("/v1/core/cluster/simple/nodes", core::cluster::simple_nodes, OPEN),
        get("/v1/core/cluster/health", core::cluster::health, OPEN),
        get("/v1/core/cluster/settled", core::cluster::settled, OPEN),
        post("/v1/core/cluster/report", core::cluster::report, PEER_OR_ADMIN),
        post("/v1/core/cluster/sync", core::sync::answer, PEER),
        get(pulse::PATH, core::links::pulse, PEER),
        post(relay::PATH, core::links::relay, PEER),
        post(survey::PATH, core::survey::answer, PEER),
        post(balance::PATH, loader::take_order, PEER),
        post(accounts::offers::PATH, core::token_keys::exchange, PEER),
        post("/v1/core/cluster/server/leave", core::cluster::leave, PEER_OR_ADMIN),
        post("/v1/core/cluster/switch/lookup", core::cluster::switch_lookup, PEER_OR_ADMIN),
        put("/v1/core/ops/log", core::ops::log, ADMIN),
        get("/v1/core/ops/idInfo", core::ops::id_info, ADMIN),
        post("/v1/core/ops/raft", core::ops::raft, ADMIN),
        post("/v1/core/raft", core::raft::ask, PEER),
        get("/v2/core/cluster/node/self", member::own, LOGGED_IN).wrapped(),
        get("/v2/core/cluster/node/self/health", member::health, OPEN).wrapped(),
        get("/v2/core/cluster/node/list", member::list, LOGGED_IN).wrapped(),
        get("/v3/admin/core/cluster/node/self", member::own, LOGGED_IN).wrapped(),
        get("/v3/admin/core/cluster/node/list", member::list, LOGGED_IN).wrapped(),
        put("/v3/admin/core/cluster/lookup", operator::switch_lookup, PEER_OR_ADMIN).wrapped(),
        put("/v3/admin/core/ops/log", operator::core_log, ADMIN).wrapped(),
        get("/v3/admin/core/ops/ids", operator::id_generators, ADMIN).wrapped(),
        post("/v3/admin/core/ops/raft", operator::raft, ADMIN).wrapped(),
        get("/v2/core/loader/current", loader::current, ADMIN).wrapped(),
        get("/v2/core/loader/cluster", loader::cluster, ADMIN).wrapped(),
        get("/v2/core/loader/reloadCurrent", loader::reload_current, ADMIN).wrapped().changing(),
        get("/v2/core/loader/reloadClient", loader::reload_client, ADMIN).wrapped().changing(),
        get("/v2/core/loader/smartReloadCluster", loader::smart_reload, ADMIN).wrapped().changing(),
        get("/v3/admin/core/loader/current", loader::current, ADMIN).wrapped(),
        get("/v3/admin/core/loader/cluster", loader::cluster, ADMIN).wrapped(),
        post("/v3/admin/core/loader/reloadCurrent", loader::reload_current, ADMIN).wrapped(),
        post("/v3/admin/core/loader/reloadClient", loader::reload_client, ADMIN).wrapped(),
        post("/v3/admin/core/loader/smartReloadCluster", loader::smart_reload, ADMIN).wrapped(),
    ]
}
