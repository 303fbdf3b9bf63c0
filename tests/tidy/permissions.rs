//! Checks that the tables of `tests/tidy.rs` only allow what the code does. A permission that nobody uses would let the
//! next change add an import unnoticed.

use crate::source::{sources, starts_with};
use crate::{CRATE_ROOMS, MAY_IMPORT, MAY_PASS_API, passes_api, report};

#[test]
fn every_permission_is_used() {
    let (all, mut faults) = (sources("src"), Vec::new());
    for (room, allowed) in MAY_IMPORT {
        let own = || all.iter().filter(|source| source.room() == *room);
        if own().next().is_none() {
            faults.push(format!("MAY_IMPORT: there is no module {room}"));
        }
        let is_imported =
            |path: &str| own().flat_map(|source| &source.inner).any(|at| !at.test && starts_with(&at.what, path));
        let unused = allowed.iter().filter(|path| !is_imported(path));
        faults.extend(unused.map(|path| format!("MAY_IMPORT: {room} doesn't import {path}")));
    }
    for (name, rooms) in CRATE_ROOMS {
        let users = || all.iter().filter(|source| source.outer.iter().any(|at| at.what[0] == *name));
        let unused = rooms.iter().filter(|room| !users().any(|source| source.is_in(room)));
        faults.extend(unused.map(|room| format!("CRATE_ROOMS: {room} doesn't use {name}")));
    }
    for room in MAY_PASS_API {
        if !all.iter().any(|source| source.is_in(room) && !passes_api(source).is_empty()) {
            faults.push(format!("MAY_PASS_API: {room} only calls use cases"));
        }
    }
    report("Remove this permission from its table in tests/tidy.rs.", &faults);
}
