//! Handles requests to `/prometheus`, by which Prometheus finds all instances (`http_sd_configs`). Nacos has this path
//! since version 2.2.
//!
//! The path can restrict the answer to one namespace and one service name:
//! `/prometheus/namespaceId/dev/service/orders`. If several groups have a service with this name, the answer contains
//! all of them.

use std::hint::black_box;
use std::sync::Arc;

use super::call::{Call, Step};
use super::path::{self, Path};
use super::reply::Reply;
use crate::api::services::Namespace;
use crate::api::{App, services};
use crate::error::{Error, Result};
use crate::model::Instance;
use crate::wire::{answer, targets};

/// The path at which Prometheus gets the list of instances. Requests for all paths below this one also go to [`show`].
pub(crate) const ROOT: &str = "/prometheus";
/// The size of the largest answer in bytes. This list has no pages, so it needs room for a million instances.
const MAX_BYTES: usize = 4 * answer::MAX_BYTES;
/// Few instances take more bytes in the answer.
const USUAL_BYTES: usize = 512;

/// The instances that a request asks for.
#[derive(Debug, Default, PartialEq, Eq)]
struct Scope {
    /// The namespace of the services, or `None` for all namespaces.
    namespace: Option<String>,
    /// The name of a service, such as `orders`. Services with this name are found in all groups. `None` stands for all
    /// services.
    service: Option<String>,
}

/// Handles `GET /prometheus` and all paths below it.
pub(crate) fn show(call: &Call<'_>) -> Result<Step> {
    let Path::Inside(path) = path::resolve(call.path, &call.app.context) else {
        return Ok(Step::Answer(Reply::not_found(call.path)));
    };
    let Some(mut scope) = Scope::parse(&path) else {
        return Ok(Step::Answer(Reply::not_found(call.path)));
    };
    // The rights of the caller were checked for the namespace in the parameter. So the path must not name another one.
    if let Some(given) = call.params.given("namespaceId")
        && scope.namespace.get_or_insert_with(|| given.to_owned()) != given
    {
        return Err(Error::Input("the path and the parameter 'namespaceId' name different namespaces".into()));
    }
    let app = call.app.clone();
    Ok(Step::Blocking(Box::new(move || Step::json(print(&app, &scope)?))))
}

/// Adds the namespace in the path of a request to its parameters, from which the check of the rights reads it.
pub(super) fn name_namespace(call: &mut Call<'_>) {
    if let Path::Inside(path) = path::resolve(call.path, &call.app.context)
        && let Some(Scope { namespace: Some(namespace), .. }) = Scope::parse(&path)
    {
        call.params.pairs.push(("namespaceId".into(), namespace.into()));
    }
}

impl Scope {
    /// Parses the path of a request. Returns `None` if the path is unknown.
    fn parse(path: &str) -> Option<Self> {
        // The last part is the name of a service, which may contain slashes.
        let parts: Vec<&str> = path.strip_prefix(ROOT)?.splitn(5, '/').skip(1).collect();
        let (namespace, service) = match parts[..] {
            [] => (None, None),
            ["namespaceId", namespace] => (Some(namespace), None),
            ["namespaceId", namespace, "service", service] => (Some(namespace), Some(service)),
            _ => return None,
        };
        Some(Self { namespace: namespace.map(str::to_owned), service: service.map(str::to_owned) })
    }
}

/// Returns the JSON array of all instances in `scope`. As in Nacos, this includes unhealthy and disabled ones, but
/// none that is presumed dead. Each is printed at once, because a list of a million instances would need much memory.
fn print(app: &App, scope: &Scope) -> Result<Vec<u8>> {
    let namespaces = services::namespaces(app, scope.namespace.as_deref());
    let of = |namespace: &Arc<Namespace>| {
        scope.service.as_ref().map_or_else(|| namespace.services(), |name| namespace.named(name))
    };
    let (mut out, mut printer) = (b"[".to_vec(), targets::Printer::default());
    let services: Vec<_> = namespaces.iter().flat_map(of).collect();
    // Memory that is reserved and never written costs nothing, but growing would copy the answer again and again.
    out.reserve(services.iter().map(|service| service.len() * USUAL_BYTES).sum::<usize>().min(MAX_BYTES));
    for service in services {
        let slots = service.slots();
        // This short loop only touches each address and its metadata, so that the processor fetches them all at once.
        let has_pair = |known: &Instance| known.metadata.as_ref().is_some_and(|all| all.iter().next().is_some());
        black_box(slots.iter().filter(|slot| slot.ip().starts_with('1') & slot.with(has_pair)).count());
        for slot in slots {
            slot.with_for_clients(|instance| {
                if out.len() > 1 {
                    out.push(b',');
                }
                let place = (service.key(), &**slot.cluster());
                printer.write(place, (slot.ip(), slot.port()), instance.metadata.as_ref(), &mut out);
            });
            answer::check(out.len(), MAX_BYTES)?;
        }
    }
    out.push(b']');
    Ok(out)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn paths_name_a_namespace_and_a_service() {
        let scope = |namespace: Option<&str>, service: Option<&str>| {
            Some(Scope { namespace: namespace.map(str::to_owned), service: service.map(str::to_owned) })
        };
        for (path, expected) in [
            ("/prometheus", scope(None, None)),
            ("/prometheus/namespaceId/dev", scope(Some("dev"), None)),
            ("/prometheus/namespaceId/dev/service/a b", scope(Some("dev"), Some("a b"))),
            ("/prometheus/namespaceId", None),
            ("/prometheus/dev", None),
            ("/prometheus/namespaceId/dev/service", None),
        ] {
            assert_eq!(Scope::parse(path), expected, "{path}");
        }
    }
}
