//! Sends the requests of `nacre configs` to a server.

use std::rc::Rc;
use std::time::Duration;

use serde::Serialize;
use serde::de::DeserializeOwned;
use serde_json::Value;

use super::flags::{ConfigsFlags, SourceFlags};
use crate::cli::migrate;
use crate::cli::remote::{self, Remote, ServerFlags};
use crate::client::endpoint::{Endpoint, Fault, encoded};
use crate::client::namespaces::Namespaces;
use crate::client::reader;
use crate::client::{Client, Login, Reply};
use crate::error::{Error, Result};
use crate::wire::change_set::{Audience, Listed, Plan, Request};
use crate::wire::json;
use crate::wire::source::{Choice, Source, patterns};

/// The longest time for one request. The largest change set has to reach the disks of a cluster in it.
const TIMEOUT: Duration = Duration::from_secs(300);
/// The size of the largest request that a server takes by default, in bytes.
const USUAL_BODY_BYTES: usize = 48 << 20;
const ROLLBACK: &str = "/v1/cs/history/rollback";

pub(super) struct Server {
    pub(super) namespaces: Rc<Namespaces>,
    client: Client,
    url: String,
    login: Option<Login>,
    /// The flag that names the user.
    user_flag: &'static str,
}

impl Server {
    /// Logs in to the server of `--server`.
    pub(super) fn of(flags: &ConfigsFlags) -> Result<Self> {
        let ServerFlags { username, password, .. } = &flags.server;
        Self::open(["--server", "--username"], &flags.server.url()?, username, password)
    }

    /// Logs in to a server that is a source. It never gets the password of the target.
    pub(super) fn other(url: &str, flags: &SourceFlags) -> Result<Self> {
        Self::open(["the source", "--from-username"], url, &flags.from_username, &flags.from_password)
    }

    /// Goes on with a server that has been found and entered.
    pub(super) fn entered(flags: &ConfigsFlags, Remote { client }: Remote) -> Result<Self> {
        let namespaces = Namespaces::ask(&client).into();
        Ok(Self { namespaces, client, url: flags.server.url()?, login: None, user_flag: "--username" })
    }

    fn open(
        [flag, user_flag]: [&'static str; 2],
        url: &str,
        user: &Option<String>,
        password: &Option<String>,
    ) -> Result<Self> {
        let login = Login::named(user_flag, user.as_deref(), password.as_deref())?;
        let client = Client::find(Endpoint::parse(flag, url, true)?, login.clone(), TIMEOUT)?;
        client.log_in()?;
        Ok(Self { namespaces: Namespaces::ask(&client).into(), client, url: url.to_owned(), login, user_flag })
    }

    /// Returns the id of the namespace with this name or id.
    pub(super) fn id_of(&self, text: &str) -> Result<String> {
        self.namespaces.id_of(text, || self.has_configurations(text))
    }

    /// Whether the user may read a configuration in the namespace with this id.
    pub(super) fn has_configurations(&self, id: &str) -> Result<bool> {
        Ok(self.first_names(id, 1)?.1 > 0)
    }

    /// Returns `GROUP/DATAID` of up to `count` configurations that the user may read in a namespace, and their total.
    pub(super) fn first_names(&self, id: &str, count: usize) -> Result<(Vec<String>, usize)> {
        let query = format!("search=accurate&dataId=&group=&pageNo=1&pageSize={count}&tenant={}", encoded(id));
        let page: Value = match self.client.get(&format!("/v1/cs/configs?{query}"))? {
            Ok(reply) if reply.is_denied() || reply.is_bad_request() || lacks_route(&reply) => Value::Null,
            reply => self.read(reply)?,
        };
        let items = page.get("pageItems").and_then(Value::as_array).into_iter().flatten();
        let names = items.map(|item| format!("{}/{}", reader::text(item, "group"), reader::text(item, "dataId")));
        Ok((names.collect(), page.get("totalCount").and_then(Value::as_u64).unwrap_or_default() as usize))
    }

    /// Like [`id_of`](Self::id_of), for the commands about the past. An emptied namespace may still have change sets,
    /// and `*` stands for those of all.
    pub(super) fn id_in_change_sets(&self, text: &str) -> Result<String> {
        if text == "*" {
            return Ok(text.to_owned());
        }
        let has_it = |set: &Listed| set.namespaces.iter().any(|id| id == text);
        self.namespaces.id_of(text, || Ok(self.has_configurations(text)? || self.change_sets(None)?.iter().any(has_it)))
    }

    /// Adds a pattern with the id for each one that begins with the name of a namespace.
    pub(super) fn patterns_with_ids(&self, only: &[String]) -> Result<Vec<String>> {
        let mut all = only.to_vec();
        for (text, rest) in only.iter().map(|pattern| patterns::split(pattern)).filter(|(text, _)| !text.contains('*'))
        {
            let id = self.id_of(text)?;
            all.extend((id != text).then(|| format!("{id}/{rest}")));
        }
        Ok(all)
    }

    pub(super) fn plan(&self, request: &Request) -> Result<Plan> {
        let body = json::to_vec(request);
        let is_large = body.len() > USUAL_BODY_BYTES;
        match self.client.post_json("/v1/cs/plan", body) {
            // The server doesn't read the rest of a body that it refuses.
            Err(Fault::Closed) if is_large => Err(self.too_large()),
            reply => self.read(reply),
        }
    }

    fn too_large(&self) -> Error {
        Error::Input(format!("the source is too large for {}; take it in parts with --only", self.client.place()))
    }

    pub(super) fn apply(&self, request: &Request) -> Result<Plan> {
        self.change(|| self.post("/v1/cs/change-sets", request), "log")
    }

    /// Asks for the plan of a rollback with these parameters.
    pub(super) fn plan_rollback(&self, params: &[(&str, &str)]) -> Result<Plan> {
        self.read(self.client.get(&remote::target(ROLLBACK, params))?)
    }

    pub(super) fn roll_back(&self, params: &[(&str, &str)]) -> Result<()> {
        self.change::<bool>(|| self.client.post_query(&remote::target(ROLLBACK, params)), "history").map(drop)
    }

    /// Sends a change. If its answer is lost, the error names the `subcommand` that tells whether it was made.
    fn change<T: DeserializeOwned>(&self, send: impl FnOnce() -> Result<Reply, Fault>, subcommand: &str) -> Result<T> {
        // The token may have expired while the plan was being read.
        self.client.log_in()?;
        let reply = send();
        let may_have_arrived = reply.as_ref().err().is_none_or(|fault| fault.may_have_arrived());
        self.read(reply).map_err(|error| match error {
            Error::Unavailable(why) if may_have_arrived => Error::Undecided(format!(
                "{why}; the change set may have been applied all the same; `nacre configs {subcommand}` shows it then"
            )),
            error => error,
        })
    }

    pub(super) fn change_sets(&self, namespace: Option<&str>) -> Result<Vec<Listed>> {
        self.read(self.client.get(&format!("/v1/cs/change-sets?namespace={}", encoded(namespace.unwrap_or("*"))))?)
    }

    pub(super) fn audience(&self, keys: &[String]) -> Result<Audience> {
        self.read(self.post("/v1/cs/audience", &keys))
    }

    /// Reads the configurations of a namespace that are `chosen`. The server may be a Nacos.
    pub(super) fn source(&self, namespace: &str, chosen: &Choice) -> Result<Source> {
        // The namespace in a pattern is that of the target, which this server may not be.
        let only = chosen.only.iter().map(|pattern| patterns::split(pattern).1.to_owned()).collect();
        let choice = Choice { namespace: Some(namespace.to_owned()), only, ..Choice::default() }.checked()?;
        // A server of 0.8.0 only names the keys of applications if it is asked for their origins.
        let mut source: Source = match self.post("/v1/cs/source?origins=true&past=true", &choice) {
            Ok(reply) if lacks_route(&reply) => migrate::read_namespace(&self.url, self.login.clone(), &choice),
            reply => self.read(reply),
        }?;
        source.texts.retain(|one| chosen.takes(&one.group, &one.data_id));
        Ok(source)
    }

    fn post(&self, path: &str, body: &impl Serialize) -> Result<Reply, Fault> {
        self.client.post_json(path, json::to_vec(body))
    }

    fn read<T: DeserializeOwned>(&self, reply: Result<Reply, Fault>) -> Result<T> {
        let place = self.client.place();
        let reply = reply.map_err(|fault| Error::Unavailable(format!("{place} gives no answer: {fault}")))?;
        if reply.is_ok() {
            return reply.parsed().ok_or_else(|| Error::Unavailable(format!("{place} doesn't answer like nacre")));
        }
        Err(match reply.status() {
            _ if lacks_route(&reply) => Error::Refused(format!(
                "{place} has no change sets; check the path in the URL, and that it is nacre 0.8 or later"
            )),
            400 => Error::Input(reply.reason()),
            401 | 403 if self.client.user().is_none() => {
                Error::Denied(format!("{place} asks for a login ({reply}); use {}", self.user_flag))
            }
            401 | 403 => Error::Denied(reply.reason()),
            413 => self.too_large(),
            _ => Error::Unavailable(format!(
                "{place} has answered with status {}: {:.300}",
                reply.status(),
                reply.reason()
            )),
        })
    }
}

fn lacks_route(reply: &Reply) -> bool {
    reply.is_missing() || reply.status() == 501
}
