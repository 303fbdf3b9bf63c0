//! Finds in the parameters of an HTTP request what [`crate::auth::access`] needs to decide about it.

use hyper::Method;

use crate::auth::access::{Access, Action, Names, Target};
use crate::http::call::{group, grouped_dom, grouped_name, namespace};
use crate::http::params::Params;
use crate::wire::number::switch_word;

impl Access {
    /// Whether everybody may send a request with these parameters, even without a login.
    pub(super) fn is_open_for(self, params: &Params<'_>) -> bool {
        match self {
            Access::Open => true,
            Access::OpenWithout(names) => {
                names.iter().all(|name| params.get(name).is_none_or(|text| switch_word(text) == Some(false)))
            }
            _ => false,
        }
    }

    /// Whether a request with this method may change something. The method alone doesn't decide this, because old
    /// clients register instances with `GET`. Routes that are open to everybody, such as the login, never count as
    /// changes.
    pub(crate) fn changes(self, method: &Method) -> bool {
        match self {
            Access::Open | Access::OpenWithout(_) => false,
            Access::Naming(action, _) | Access::Fixed(action, _) | Access::Accounts(action) => action == Action::Write,
            Access::Configuration(action) | Access::Secret(action) => action == Action::Write,
            Access::LoggedIn
            | Access::EachService
            | Access::Own
            | Access::Admin
            | Access::Peer
            | Access::PeerOrAdmin => !matches!(*method, Method::GET | Method::HEAD),
        }
    }
}

impl Target {
    /// Reads the names with the same functions as the handlers. A request that names no service needs permission for
    /// all services of the namespace.
    pub(crate) fn names<'p>(self, params: &'p Params<'_>) -> Names<'p> {
        let namespace = namespace(params);
        let service = match self {
            Target::Scope if params.given("serviceName").is_none() => {
                return Names::group(namespace, params.given("groupName").unwrap_or("*"));
            }
            Target::Service | Target::Scope => grouped_name(params),
            Target::Dom => grouped_dom(params),
            Target::Namespace => None,
            Target::Group => return Names::group(namespace, group(params)),
            Target::Everything => return Names::group(params.given("namespaceId").unwrap_or("*"), "*"),
        };
        match service.filter(|name| !name.is_empty()) {
            Some(service) => Names { namespace, service },
            None => Names::group(namespace, "*"),
        }
    }
}

#[cfg(test)]
mod tests;
