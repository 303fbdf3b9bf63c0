//! Lists the routes for configurations.

use super::{Route, delete, get, post, put};
use crate::api::configurations::transfer::BODY_FACTOR;
use crate::auth::access::{ADMIN, LOGGED_IN, OPEN};
use crate::http::v3::configurations::{self as admin, variants};
use crate::http::{cs, v2, v3};
use crate::wire::configuration::Api;

/// The configuration APIs of all versions. Their use cases check the rights for each key.
pub(super) fn configurations() -> Vec<Route> {
    let mixed = |route: Route| Route { is_administration: Some(cs::is_administration), ..route.for_clients() };
    let with_text = |route| Route { text_factor: Some(BODY_FACTOR), ..route };
    let with_source = |route| Route { text_factor: Some(2 * BODY_FACTOR), has_source: true, ..route };
    vec![
        mixed(get("/v1/cs/configs", cs::show, LOGGED_IN)),
        with_text(mixed(post("/v1/cs/configs", cs::publish, LOGGED_IN))),
        mixed(delete("/v1/cs/configs", cs::remove, LOGGED_IN)),
        get("/v1/cs/configs/catalog", cs::catalog, LOGGED_IN),
        Route { is_long_poll: true, ..post("/v1/cs/configs/listener", cs::listen, LOGGED_IN).for_clients() },
        get("/v1/cs/configs/listener", cs::listener::of_key, LOGGED_IN),
        get("/v1/cs/listener", cs::listener::at_address, LOGGED_IN),
        get("/v1/cs/history", cs::history::show, LOGGED_IN),
        get("/v1/cs/history/configs", cs::history::of_namespace, LOGGED_IN),
        get("/v1/cs/history/previous", cs::history::show_previous, LOGGED_IN),
        get("/v1/cs/history/versions", cs::history::versions, LOGGED_IN),
        get("/v1/cs/history/rollback", cs::history::plan_rollback, LOGGED_IN),
        post("/v1/cs/history/rollback", cs::history::roll_back, LOGGED_IN),
        with_text(post("/v1/cs/variants", cs::variants::publish, LOGGED_IN)),
        delete("/v1/cs/variants", cs::variants::end, LOGGED_IN),
        get("/v1/cs/variants/promote", cs::variants::plan_promotion, LOGGED_IN),
        post("/v1/cs/variants/promote", cs::variants::promote, LOGGED_IN),
        get("/v1/cs/variants/reach", cs::variants::reach, LOGGED_IN),
        with_source(post("/v1/cs/plan", cs::change_sets::plan, LOGGED_IN)),
        with_source(post("/v1/cs/change-sets", cs::change_sets::apply, LOGGED_IN)),
        get("/v1/cs/change-sets", cs::change_sets::list, LOGGED_IN),
        post("/v1/cs/source", cs::change_sets::source, LOGGED_IN),
        post("/v1/cs/audience", cs::change_sets::audience, LOGGED_IN),
        with_text(post("/v1/cs/syntax", cs::syntax::check, LOGGED_IN)),
        get("/v1/cs/values", cs::values::list, LOGGED_IN),
        post("/v1/cs/values", cs::values::set, LOGGED_IN),
        delete("/v1/cs/values", cs::values::remove, LOGGED_IN),
        get("/v1/cs/values/filled", cs::values::filled, LOGGED_IN),
        with_text(post("/v1/cs/values/review", cs::values::review, LOGGED_IN)),
        post("/v1/cs/values/undo", cs::values::undo, LOGGED_IN),
        post("/v1/cs/values/reseal", cs::values::reseal, ADMIN),
        get("/v1/cs/health", cs::health, OPEN),
        delete("/v1/cs/doubt", cs::end_doubt, ADMIN),
        get("/v2/cs/config", v2::configuration::read, LOGGED_IN).for_clients().wrapped(),
        with_text(post("/v2/cs/config", v2::configuration::publish, LOGGED_IN).for_clients().wrapped()),
        delete("/v2/cs/config", v2::configuration::remove, LOGGED_IN).for_clients().wrapped(),
        get("/v2/cs/config/searchDetail", cs::search::in_2x, LOGGED_IN).wrapped(),
        get("/v2/cs/history", v2::configuration::revision, LOGGED_IN).wrapped(),
        get("/v2/cs/history/list", v2::configuration::history, LOGGED_IN).wrapped(),
        get("/v2/cs/history/previous", v2::configuration::previous, LOGGED_IN).wrapped(),
        get("/v2/cs/history/configs", |call| v2::configuration::of_namespace(call, Api::V2), LOGGED_IN).wrapped(),
        get("/v3/client/cs/config", v3::configuration, LOGGED_IN).for_clients().wrapped(),
        get("/v3/admin/cs/config", admin::show, LOGGED_IN).wrapped(),
        with_text(post("/v3/admin/cs/config", admin::publish, LOGGED_IN).wrapped()),
        delete("/v3/admin/cs/config", admin::remove, LOGGED_IN).wrapped(),
        delete("/v3/admin/cs/config/batch", admin::remove_by_ids, LOGGED_IN).wrapped(),
        put("/v3/admin/cs/config/metadata", v3::details::change, LOGGED_IN).wrapped(),
        get("/v3/admin/cs/config/export", v3::transfer::export, LOGGED_IN).wrapped(),
        with_text(post("/v3/admin/cs/config/import", v3::transfer::import, LOGGED_IN).wrapped()),
        post("/v3/admin/cs/config/clone", v3::transfer::clone, LOGGED_IN).wrapped(),
        get("/v3/admin/cs/config/list", admin::list, LOGGED_IN).wrapped(),
        get("/v3/admin/cs/config/beta", variants::show_beta, LOGGED_IN).wrapped(),
        delete("/v3/admin/cs/config/beta", variants::end_beta, LOGGED_IN).wrapped(),
        get("/v3/admin/cs/config/gray", variants::show, LOGGED_IN).wrapped(),
        with_text(post("/v3/admin/cs/config/gray", variants::publish, LOGGED_IN).wrapped()),
        delete("/v3/admin/cs/config/gray", variants::end, LOGGED_IN).wrapped(),
        get("/v3/admin/cs/config/listener", admin::listeners_of_key, LOGGED_IN).wrapped(),
        get("/v3/admin/cs/listener", admin::listeners_at_address, LOGGED_IN).wrapped(),
        get("/v3/admin/cs/history", admin::revision, LOGGED_IN).wrapped(),
        get("/v3/admin/cs/history/list", admin::history, LOGGED_IN).wrapped(),
        get("/v3/admin/cs/history/previous", admin::previous, LOGGED_IN).wrapped(),
        get("/v3/admin/cs/history/configs", |call| v2::configuration::of_namespace(call, Api::V3), LOGGED_IN).wrapped(),
        post("/v3/admin/cs/ops/localCache", v3::operator::catch_up, ADMIN).wrapped(),
        put("/v3/admin/cs/ops/log", v3::operator::configurations_log, ADMIN).wrapped(),
    ]
}
