//! Tests of authentication and authorization. `routes` checks who may use which route, and `holes` covers known
//! vulnerabilities.

mod bounds;
mod callers;
mod fleets;
mod growth;
mod holes;
mod lapses;
mod logouts;
mod needs;
mod outages;
mod outsiders;
mod passwords;
mod routes;
mod starts;
mod strangers;
mod subjects;
mod subscribers;
mod transports;
mod users;

use serde_json::Value;

use crate::client::{Answer, encode};
use crate::requests::{Pairs, Requests};
use crate::server::Server;

/// The key and the identity are only used by tests. The recorded cases contain tokens that were signed with this key.
pub(crate) const PROPERTIES: &str = "\
nacos.core.auth.enabled=true
nacos.core.auth.system.type=nacos
nacos.core.auth.default.token.secret.key=bmFjb3MtY29uZm9ybWFuY2UtdGVzdC1zZWNyZXQta2V5LTAxMjM0NTY3ODk=
nacos.core.auth.default.token.expire.seconds=18000
nacos.core.auth.enable.userAgentAuthWhite=false
nacos.core.auth.server.identity.key=conformance-identity
nacos.core.auth.server.identity.value=conformance-value
nacre.auth.admin.password=nacos
";

/// A token of the user `nacos` that expired in 2020.
pub(crate) const EXPIRED: &str =
    "eyJhbGciOiJIUzI1NiJ9.eyJzdWIiOiJuYWNvcyIsImV4cCI6MTYwMDAwMDAwMH0.BAcXQF0tacAXgeqF0ujUyfDmUP90lzGsjwq9Xj-mmZM";
/// A token that is valid until 2100, but was signed with another key.
pub(crate) const FORGED: &str =
    "eyJhbGciOiJIUzI1NiJ9.eyJzdWIiOiJuYWNvcyIsImV4cCI6NDEwMjQ0NDgwMH0.p6Xh6d8HHzkfGRdhwCzG6RSDhaJilBE2ajYN-hH2QIY";
/// A token that is valid until 2100, but has no signature.
pub(crate) const UNSIGNED: &str = "eyJhbGciOiJub25lIn0.eyJzdWIiOiJuYWNvcyIsImV4cCI6NDEwMjQ0NDgwMH0.";

/// A node that requires a login, together with a token of its administrator.
pub(crate) struct Site {
    pub(crate) server: Server,
    pub(crate) admin: String,
}

impl Site {
    pub(crate) fn start() -> Self {
        Self::start_with(PROPERTIES, &[])
    }

    pub(crate) fn start_with(properties: &str, flags: &[&str]) -> Self {
        Self::of(Server::configured(flags, properties))
    }

    /// Logs in to a running node as the administrator.
    pub(crate) fn of(server: Server) -> Self {
        let admin = server.log_in("nacos", "nacos");
        Self { server, admin }
    }

    /// Sends one request with a token.
    pub(crate) fn by(&self, token: &str, method: &str, target: &str) -> Answer {
        self.ask_with(method, target, &[("Authorization", &format!("Bearer {token}"))])
    }

    /// Sends a request as the administrator. The request must succeed.
    pub(crate) fn manage(&self, method: &str, target: &str) -> Answer {
        self.by(&self.admin, method, target).expect_ok(&format!("{method} {target}"))
    }

    /// Like [`manage`](Self::manage), but returns the JSON in the answer.
    fn admin(&self, method: &str, target: &str) -> Value {
        self.manage(method, target).json()
    }

    /// Creates a user and returns a token of this user. If there are permissions, the user gets them through a role of
    /// the same name.
    pub(crate) fn user(&self, name: &str, password: &str, permissions: &[(&str, &str)]) -> String {
        self.admin("POST", &format!("/v1/auth/users?username={name}&password={password}"));
        if !permissions.is_empty() {
            self.admin("POST", &format!("/v1/auth/roles?role={name}&username={name}"));
        }
        for (resource, action) in permissions {
            let resource = encode(resource);
            self.admin("POST", &format!("/v1/auth/permissions?role={name}&resource={resource}&action={action}"));
        }
        self.log_in(name, password)
    }
}

/// These requests carry no token.
impl Requests for &Site {
    fn exchange(self, method: &str, target: &str, headers: &Pairs<'_>, body: Option<&[u8]>) -> std::io::Result<Answer> {
        self.server.exchange(method, target, headers, body)
    }
}

/// Returns the message of a refusal, or `None` if the request was authorized.
fn refusal(answer: &Answer) -> Option<String> {
    if answer.status != 403 || answer.body.is_empty() || answer.header("Content-Type") != Some("application/json") {
        return None;
    }
    let object = answer.json();
    (object["error"] == "Forbidden").then(|| object["message"].as_str().expect("a message").to_owned())
}
