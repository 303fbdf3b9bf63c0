//! Has what the commands about a running node share: their flags, their requests, and the advice for a wrong name.

use std::path::PathBuf;
use std::time::Duration;

use serde::de::DeserializeOwned;

use super::{terminal, whereabouts};
use crate::client::endpoint::{Endpoint, Fault};
use crate::client::namespaces::Namespaces;
use crate::client::{Client, Login, Reply};
use crate::error::{Error, Result};
use crate::model::DEFAULT_NAMESPACE;
use crate::wire::inventory::{Counts, Name, Status};

/// The longest time for one request. A member gives up waiting for its peers well before that.
const TIMEOUT: Duration = Duration::from_secs(15);

/// Says where the server is, and as whom a command logs in.
#[derive(Debug, Clone, clap::Args)]
pub(crate) struct ServerFlags {
    /// URL of the server [env: NACRE_SERVER] [default: http://127.0.0.1:8848]
    ///
    /// Add the context path if it is neither /nacos nor /. In the home directory of a node, the default has its port.
    #[arg(long, global = true, value_name = "URL")]
    server: Option<String>,
    /// Home directory whose settings have the port [env: NACOS_HOME] [default: .]
    #[arg(long, global = true, value_name = "DIR", conflicts_with = "server", hide_short_help = true)]
    home: Option<PathBuf>,
    /// User to log in as
    #[arg(long, global = true, value_name = "NAME", env = "NACRE_USERNAME", help_heading = "Authentication")]
    pub(crate) username: Option<String>,
    /// Password of the user
    ///
    /// In the environment, other users of this machine can't see it.
    #[arg(long, global = true, value_name = "TEXT", env = "NACRE_PASSWORD", hide_env_values = true)]
    #[arg(help_heading = "Authentication")]
    pub(crate) password: Option<String>,
}

impl ServerFlags {
    /// Returns the flag `--home`, for a command that works on the files of a node.
    pub(super) fn local_home(&self) -> Result<Option<PathBuf>> {
        if self.server.is_some() {
            return Err(Error::Input("this command works on the node's own machine; use --home, not --server".into()));
        }
        Ok(self.home.clone())
    }

    pub(super) fn url(&self) -> Result<String> {
        whereabouts::url(self.server.as_deref(), self.home.as_deref())
    }
}

/// The flags of a command about the services of one namespace.
#[derive(Debug, clap::Args)]
pub(super) struct ServiceFlags {
    #[command(flatten)]
    pub(super) server: ServerFlags,
    /// Name or id of the namespace [default: public]
    #[arg(long, short = 'n', value_name = "NAME", value_parser = namespace)]
    pub(super) namespace: Option<String>,
    /// Only this group of services
    #[arg(long, value_name = "NAME", value_parser = filled)]
    pub(super) group: Option<String>,
    /// Print the result as JSON
    #[arg(long)]
    pub(super) json: bool,
}

impl ServiceFlags {
    /// Returns the parameters that select the services, given the id of their namespace.
    pub(super) fn scope<'a>(&'a self, namespace_id: &'a str) -> [(&'a str, &'a str); 2] {
        [("namespaceId", namespace_id), ("groupName", self.group.as_deref().unwrap_or("*"))]
    }

    /// Says in words where the command looks.
    pub(super) fn place(&self) -> String {
        let group = self.group.as_ref().map(|group| format!("the group {group} of ")).unwrap_or_default();
        format!("{group}the namespace {}", self.namespace.as_deref().unwrap_or(DEFAULT_NAMESPACE))
    }
}

/// Refuses a blank name, which is most likely a variable that a script has not set.
pub(super) fn filled(text: &str) -> Result<String, &'static str> {
    if text.trim().is_empty() { Err("it is blank") } else { Ok(text.to_owned()) }
}

pub(super) fn namespace(text: &str) -> Result<String, &'static str> {
    filled(text).map_err(|_| "it is blank; the public namespace is `public`")
}

/// A node that has answered.
pub(super) struct Remote {
    pub(super) client: Client,
}

impl Remote {
    /// Finds the node. The next step is to log in.
    pub(super) fn find(flags: &ServerFlags) -> Result<Self> {
        let login = Login::named("--username", flags.username.as_deref(), flags.password.as_deref())?;
        Ok(Self { client: Client::find(Endpoint::parse("--server", &flags.url()?, true)?, login, TIMEOUT)? })
    }

    /// Logs in, and returns the id of the namespace that `text` names.
    pub(super) fn enter(&self, text: Option<&str>) -> Result<String> {
        self.client.log_in()?;
        let Some(text) = text else { return Ok(DEFAULT_NAMESPACE.to_owned()) };
        Namespaces::ask(&self.client).id_of(text, || {
            let Counts { services, configurations, .. } = self.status(Some(text))?.counts;
            Ok(services + configurations > 0)
        })
    }

    pub(super) fn status(&self, namespace: Option<&str>) -> Result<Status> {
        self.get("/v1/status", &[("namespaceId", namespace.unwrap_or_default())])
    }

    pub(super) fn get<T: DeserializeOwned>(&self, path: &str, params: &[(&str, &str)]) -> Result<T> {
        self.read(self.client.get(&target(path, params))?)
    }

    pub(super) fn read<T: DeserializeOwned>(&self, reply: Result<Reply, Fault>) -> Result<T> {
        let answer = self.accept(reply)?.json().and_then(|json| serde_json::from_value(json).ok());
        answer.ok_or_else(|| Error::Refused(format!("{} doesn't answer like nacre", self.client.place())))
    }

    /// Turns anything but a success into an error.
    pub(super) fn accept(&self, reply: Result<Reply, Fault>) -> Result<Reply> {
        let place = self.client.place();
        let reply = reply.map_err(|fault| Error::Unavailable(format!("{place} gives no answer: {fault}")))?;
        Err(match (reply.status(), self.client.user(), reply.needed_right()) {
            (200, ..) => return Ok(reply),
            (401 | 403, None, _) => {
                Error::Denied(format!("{place} asks for a login; use --username, and set NACRE_PASSWORD"))
            }
            (401 | 403, Some(user), Some(needed)) => {
                Error::Denied(format!("{user} lacks a right at {place}: {needed}"))
            }
            (404 | 410 | 501, ..) => Error::Refused(format!(
                "{place} doesn't know this command; check the path in the URL, and that it is nacre 0.8 or later"
            )),
            (500.., ..) => Error::Unavailable(format!("{place} has answered with {reply}")),
            _ => Error::Refused(format!("{place} has answered with {reply}")),
        })
    }

    /// Asks what exists in place of something that is missing. A server that can't give advice is no further error.
    pub(super) fn near(&self, params: &[(&str, &str)]) -> Option<Name> {
        self.get("/v1/inventory/near", params).ok()?
    }

    /// Returns the end of a sentence that says what exists in place of `asked`, or an empty text. `parameter` says what
    /// kind of name that is, as the route calls it.
    pub(super) fn advice(&self, parameter: &str, asked: &Name) -> String {
        let params =
            [("namespaceId", &*asked.namespace_id), ("groupName", &asked.group_name), (parameter, &asked.name)];
        let Some(found) = self.near(&params) else { return String::new() };
        let mut steps = Vec::new();
        for (flag, old, new) in [
            ("", &asked.name, &found.name),
            ("--group ", &asked.group_name, &found.group_name),
            ("--namespace ", &asked.namespace_id, &found.namespace_id),
        ] {
            if old != new {
                steps.push(format!("{flag}{}", terminal::argument(new)));
            }
        }
        format!(", but {found} exists; use {}", steps.join(" "))
    }
}

pub(super) fn target(path: &str, params: &[(&str, &str)]) -> String {
    format!("{path}?{}", form_urlencoded::Serializer::new(String::new()).extend_pairs(params).finish())
}
