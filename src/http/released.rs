//! Keeps the released methods of this module that take a part of the registry. Handlers ask `api` instead.

use std::sync::Arc;

use super::call::RequestedService;
use super::params::Params;
use crate::auth::access::{Access, Refusal};
use crate::registry::{Registry, Service, Settings};

impl RequestedService<'_> {
    /// Looks the service up in the registry. Returns `None` if it doesn't exist.
    pub fn find(&self, registry: &Registry) -> Option<Arc<Service>> {
        registry.service(self.namespace, &self.name)
    }
}

impl Access {
    /// Decides whether `user` may send a request with the parameters `params` to a route that needs the rights `self`.
    pub fn decide(self, settings: &Settings, user: &str, params: &Params<'_>) -> Result<(), Refusal> {
        self.check(settings, user, |target| target.names(params))
    }
}
