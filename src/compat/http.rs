//! Keeps the released items of `http` that its handlers don't use, because they call the use cases in `api`.

use std::sync::Arc;

use hyper::StatusCode;

use crate::api::admit::{Credentials, Need};
use crate::api::{self, App};
use crate::auth::access::{Access, Refusal};
use crate::auth::{Area, Auth};
use crate::error::Result;
use crate::http::auth::{admit, refusal, try_password};
use crate::http::call::{Call, Caller, RequestedService, Step};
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

impl Auth {
    /// Finds out which user or node sends a request. Refuses the request if that caller lacks the rights `access`.
    pub async fn admit(&self, call: &Call<'_>, access: Access) -> Result<Caller, Reply> {
        self.refuse_stranger(call.app, access, call.path, call.headers, call.peer).map_or(Ok(()), Err)?;
        let admitted =
            try_password(call, access, admit(call, access)).await?.map_err(|denial| refusal(call, &denial))?;
        let other = if admitted.is_member() { Caller::Peer } else { Caller::Anybody };
        Ok(admitted.user().cloned().map_or(other, Caller::User))
    }

    /// Checks whether a client with `token` has the rights `access` for a request with these parameters.
    pub fn check(&self, app: &App, token: Option<&str>, access: Access, params: &Params<'_>) -> Result<()> {
        if self.is_enabled() {
            let need = Need { status: None, area: Area::Clients, access };
            api::admit(app, need, || Credentials::of_token(token), |target| target.names(params))?;
        }
        Ok(())
    }
}

impl<'a> Params<'a> {
    /// Creates parameters from pairs of names and values.
    pub fn of_pairs<const N: usize>(pairs: [(&'a str, &'a str); N]) -> Self {
        Self { pairs: pairs.into_iter().map(|(name, value)| (name.into(), value.into())).collect(), garbled: None }
    }
}

impl Reply {
    /// Refuses to store a configuration, with a status after which clients don't repeat the request.
    #[doc(hidden)]
    pub fn no_config_service() -> Self {
        Self::caused(StatusCode::NOT_IMPLEMENTED, "this server is a service registry, it stores no configuration")
    }
}
