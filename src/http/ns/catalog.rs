//! Handles requests to `/v1/ns/catalog`, from which the console of Nacos gets its tables of services and instances
//! (`spec/service-api.md` 4).

mod services;

pub(crate) use services::services;
pub(in crate::http) use services::{in_full, matching, summary};

use std::collections::HashSet;
use std::ops::Range;

use super::argument;
use super::service::not_found;
use crate::api::instances::lists::last_beat_ms;
use crate::error::{Error, Result};
use crate::http::call::{Call, Step};
use crate::push::list::{host, with_further_entries};
use crate::wire::answer::check_hosts;
use crate::wire::catalog::{self as shape, CheckTimes, ClusterPart, Listed};

/// Handles `GET catalog/service`: answers with the settings of a service and of its clusters.
pub(crate) fn service(call: &Call<'_>) -> Result<Step> {
    let named = argument::service(call)?;
    let service = call.find(&named)?.ok_or_else(|| not_found(&named))?;
    let view = service.view();
    let populated: HashSet<&str> = view.slots.iter().map(|slot| &**slot.cluster()).collect();
    let clusters = view.clusters.iter().map(|(name, settings)| ClusterPart {
        name,
        settings,
        empty: !populated.contains(&**name),
    });
    Step::json(shape::service(service.key(), &view.settings, clusters))
}

/// Handles `GET catalog/instances`: answers with one page of the instances of a cluster. All persistent instances come
/// before the ephemeral ones. Both kinds are sorted by IP address and port.
pub(crate) fn instances(call: &Call<'_>) -> Result<Step> {
    let named = argument::service(call)?;
    let cluster = argument::text(call, "clusterName")?;
    let (page_no, page_size) = (argument::integer(call, "pageNo")?, argument::integer(call, "pageSize")?);
    let service = call.find(&named)?.ok_or_else(|| not_found(&named))?;
    if service.cluster(cluster).is_none() {
        return Err(Error::Refused(format!("cluster {cluster} is not found!")));
    }
    let mut slots = service.slots();
    slots.retain(|slot| **slot.cluster() == *cluster);
    slots.sort_unstable_by(|a, b| (a.is_ephemeral(), a.ip(), a.port()).cmp(&(b.is_ephemeral(), b.ip(), b.port())));
    let all = with_further_entries(slots.iter().map(|slot| (slot.clone(), slot.shown())).collect());
    let shown = all.get(cut(page_no.into(), page_size.into(), all.len())?).unwrap_or_default();
    check_hosts(0, &named.name, shown.iter().map(host))?;
    let listed =
        shown.iter().map(|one| Listed { host: host(one), last_beat_ms: last_beat_ms(call.app, &service, &one.0) });
    Step::json(shape::instances(&named.name, listed, all.len()))
}

/// Returns the indexes of the instances that belong on page `page_no`, out of `count` instances. The first page has the
/// number 1. Pages with a smaller number are empty.
pub(in crate::http) fn cut(page_no: i64, page_size: i64, count: usize) -> Result<Range<usize>> {
    if page_size < 0 {
        return Err(Error::Input(format!("pageSize must not be negative: {page_size}")));
    }
    let within = |at: i64| usize::try_from(at).unwrap_or_default().min(count);
    Ok(within((page_no - 1) * page_size)..within(page_no * page_size))
}

/// The duration in ms that is shown for the health checks of a cluster, if this node has checked none of its instances.
/// Nacos shows a random number between 2000 and 6999 instead.
const UNCHECKED_MS: i64 = 2_000;

/// Handles `GET catalog/rt/service`: answers how long the health checks by this node take in each cluster of a service.
pub(crate) fn response_times(call: &Call<'_>) -> Result<Step> {
    let named = call.service_unchecked()?;
    let unknown = || Error::Input("request service doesn't exist".into());
    let service = call.find(&named)?.ok_or_else(unknown)?;
    let clusters = service.clusters();
    let times = clusters.iter().map(|cluster| {
        let (best_ms, worst_ms) = cluster.times.range_ms();
        let normalized_ms = cluster.times.smoothed_ms().unwrap_or(UNCHECKED_MS);
        CheckTimes { cluster: &cluster.name, best_ms, worst_ms, normalized_ms }
    });
    Step::json(shape::check_times(times))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn pages_of_instances() {
        assert_eq!((cut(1, 2, 3), cut(2, 2, 3)), (Ok(0..2), Ok(2..3)));
        assert_eq!((cut(3, 2, 3), cut(9, 2, 3)), (Ok(3..3), Ok(3..3)));
        assert_eq!((cut(0, 2, 3), cut(-5, 2, 3)), (Ok(0..0), Ok(0..0)));
        assert_eq!(cut(1, 0, 3), Ok(0..0));
        assert!(cut(1, -1, 3).is_err() && cut(1, -1, 0).is_err());
        let far = i64::from(i32::MAX);
        assert_eq!((cut(far, far, 3), cut(-far, far, 3)), (Ok(3..3), Ok(0..0)));
    }
}
