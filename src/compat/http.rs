//! Keeps the released items of `http` that its handlers don't use, because they call the use cases in `api`.

use std::sync::Arc;

use crate::auth::access::{Access, Refusal};
use crate::error::Result;
use crate::http::call::{RequestedService, Step};
use crate::http::params::Params;
use crate::http::reply::{Failure, Reply};
use crate::model::command::Command;
use crate::registry::{Registry, Service, Settings};

/// The maximum size of a form that a client may send, in bytes. `spec/instance-api.md` 1.1 asks for at least 8 MiB.
pub const MAX_FORM_BYTES: usize = 8 << 20;

/// The answer that is sent after a command has been carried out.
pub enum Then {
    /// Send this fixed answer.
    Answer(Reply),
    /// Send the list of the instances that the command has changed.
    Updated,
    /// Answer `true` if the command has created something, and `false` if that existed already.
    Made,
    /// Answer `ok` in the form of Nacos 2.x. If the command is refused for a reason without a code of its own,
    /// answer with this failure.
    Confirm(Failure),
}

impl Step {
    /// Returns the step that carries out `command` and then answers `ok`.
    #[doc(hidden)]
    pub fn write(command: Command) -> Result<Step> {
        Ok(Step::Write(command, Then::Answer(Reply::ok())))
    }
}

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
