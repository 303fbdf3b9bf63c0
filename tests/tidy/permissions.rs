//! Checks that the tables of `tests/tidy.rs` only allow what the code does. A permission that nobody uses would let the
//! next change add an import unnoticed.

use crate::source::{sources, starts_with};
use crate::{CRATE_USERS, MAY_IMPORT, MAY_PASS_API, passes_api, report, row_of};

#[test]
fn every_permission_is_used() {
    let (all, mut faults) = (sources("src"), Vec::new());
    for (module, allowed) in MAY_IMPORT {
        let own = || all.iter().filter(|source| row_of(source) == *module);
        if own().next().is_none() {
            faults.push(format!("MAY_IMPORT: there is no module {module}"));
        }
        let is_imported =
            |path: &str| own().flat_map(|source| &source.inner).any(|at| !at.test && starts_with(&at.what, path));
        let unused = allowed.iter().filter(|path| !is_imported(path));
        faults.extend(unused.map(|path| format!("MAY_IMPORT: {module} doesn't import {path}")));
    }
    for (name, modules) in CRATE_USERS {
        let users = || all.iter().filter(|source| source.outer.iter().any(|at| at.what[0] == *name));
        let unused = modules.iter().filter(|module| !users().any(|source| source.is_in(module)));
        faults.extend(unused.map(|module| format!("CRATE_USERS: {module} doesn't use {name}")));
    }
    for module in MAY_PASS_API {
        if !all.iter().any(|source| source.is_in(module) && !passes_api(source).is_empty()) {
            faults.push(format!("MAY_PASS_API: {module} only calls use cases"));
        }
    }
    report("Remove this permission from its table in tests/tidy.rs.", &faults);
}
