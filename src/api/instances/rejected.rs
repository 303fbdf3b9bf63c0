//! Notes that authentication has rejected the client of an instance (`registry::rejections`).

use super::keeper::Origin;
use super::meant::{Choice, Search};
use crate::api::App;
use crate::model::InstanceKey;
use crate::model::address::ip_of;
use crate::model::rejection::Rejection;
use crate::net::conn::Conn;
use crate::registry::{Service, Slot, digest};

/// Notes a rejected registration or heartbeat for `key` that has come over `conn`. Anybody can send one, so it only
/// counts for an ephemeral instance that exists, and only from that instance's own machine.
pub(crate) fn note(app: &App, conn: &Conn, key: InstanceKey, search: Search, reason: Rejection) {
    let Ok(key) = search.meant(&app.registry, InstanceKey { ephemeral: true, ..key }, Choice::Named) else { return };
    let origin = Origin::new(conn.peer().ip(), conn.origin().is_remote());
    let is_own = |ip| origin.with_interfaces(|| app.interfaces.addresses()).may_probe(ip);
    if app.registry.find(&key).is_some() && ip_of(&key.ip).is_some_and(is_own) {
        app.registry.hearing().rejections.note(digest::of_key(&key), reason, app.clock.now_ms());
    }
}

/// Returns why the client of an instance was rejected, unless it has been heard since.
pub(crate) fn of(app: &App, service: &Service, slot: &Slot) -> Option<Rejection> {
    app.registry.rejection(service, slot)
}
