//! Checks that `nacre bench --only operations` times all that a node offers, or says why not.

use crate::console::routes::ROUTES;
use crate::http::routes::{ALIASES, is_at_or_below};
use crate::measure::bench::operations::assert_coverage;

#[test]
fn every_route_and_request_is_timed_or_omitted_with_a_reason() {
    let is_alias = |method, path: &str| {
        let original = |(original, alias)| is_at_or_below(path, alias).then(|| path.replacen(alias, original, 1));
        let mut originals = ALIASES.into_iter().filter_map(original);
        originals.any(|original| ROUTES.iter().any(|route| route.method == method && route.path == original))
    };
    let routes = ROUTES.iter().filter(|route| !is_alias(&route.method, &route.path));
    let mut offered: Vec<_> = routes.map(|route| format!("{} {}", route.method, route.path)).collect();
    offered.extend(crate::grpc::requests::kinds().map(|kind| format!("grpc {kind}")));
    assert_coverage(&offered, |name| !name.starts_with("nacre "));
}
