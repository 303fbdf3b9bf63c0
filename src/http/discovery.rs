//! Handles requests to `/prometheus`, by which Prometheus finds all instances (`http_sd_configs`). Nacos has this path
//! since version 2.2.
//!
//! The path can restrict the answer to one namespace and one service name:
//! `/prometheus/namespaceId/dev/service/orders`. If several groups have a service with this name, the answer contains
//! all of them.

use super::call::{Call, Step};
use super::path::{self, Path};
use super::reply::Reply;
use crate::api::{App, services};
use crate::error::{Error, Result};
use crate::model::plain_name;
use crate::wire::{answer, targets};

/// The path at which Prometheus gets the list of instances. Requests for all paths below this one also go to [`show`].
pub(crate) const ROOT: &str = "/prometheus";
/// The size of the largest answer in bytes. This list has no pages, so it needs room for a million instances.
const MAX_BYTES: usize = 4 * answer::MAX_BYTES;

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
    let in_service = |name: &str| scope.service.as_deref().is_none_or(|wanted| wanted == plain_name(name));
    let namespaces = services::namespaces(app, scope.namespace.as_deref()).into_iter();
    let services = namespaces.flat_map(|namespace| namespace.services());
    let services = services.filter(|service| in_service(&service.key().name));
    let slots = services.flat_map(|service| service.slots().into_iter().map(move |slot| (service.clone(), slot)));
    let mut out = b"[".to_vec();
    for (service, slot) in slots {
        let Some(instance) = slot.for_clients() else { continue };
        if out.len() > 1 {
            out.push(b',');
        }
        let (place, address) = ((service.key(), &**slot.cluster()), (slot.ip(), slot.port()));
        targets::write_of(place, address, instance.metadata.as_ref(), &mut out);
        answer::check(out.len(), MAX_BYTES)?;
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
