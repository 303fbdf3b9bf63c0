//! Gets pages and lists for `nacre journal`, from a running node or from a data folder.

use std::path::PathBuf;
use std::sync::Arc;
use std::time::Duration;

use serde::de::DeserializeOwned;
use tokio::runtime::Runtime;

use crate::cli::journal::flags::JournalFlags;
use crate::cli::loadgen::client::{Connection, Request, Session};
use crate::cli::loadgen::flags::TargetFlags;
use crate::error::{Error, Result};
use crate::journal::{Database, Filter, Page, Past, Visible};
use crate::model::ServiceKey;
use crate::settings::Config;

const TIMEOUT: Duration = Duration::from_secs(10);
/// A running node is at most this many ms ahead of its file.
const WRITE_DELAY_MS: u64 = 400;

pub(super) enum Source {
    Node(Box<(Runtime, Arc<Session>, Connection)>),
    Folder(PathBuf),
}

impl Source {
    pub(super) fn of(flags: &JournalFlags) -> Result<Self> {
        let Some(server) = flags.server.clone() else {
            let configured = || Config::of_home(flags.home.clone()).map(|config| config.data_dir);
            let dir = flags.data_dir.clone().map_or_else(configured, Ok);
            return dir.map(Self::Folder).map_err(|error| Error::Input(error.to_string()));
        };
        let (username, password) = (flags.username.clone(), flags.password.clone());
        let session =
            Session::from_flags(&TargetFlags { server, username, password, allow_remote: true, ..Default::default() })?;
        let runtime = crate::cli::loadgen::runtime(1)?;
        runtime.block_on(session.log_in())?;
        let connection = Connection::new(&session, TIMEOUT);
        Ok(Self::Node(Box::new((runtime, session, connection))))
    }

    pub(super) fn page(&mut self, filter: &Filter) -> Result<Page> {
        let everything: Visible = Box::new(|_| true);
        let kinds: Vec<_> = filter.kinds.iter().map(|kind| kind.word()).collect();
        let params = [
            ("kind", (!kinds.is_empty()).then(|| kinds.join(","))),
            ("namespaceId", filter.namespace.clone()),
            ("groupName", filter.group.clone()),
            ("serviceName", filter.exact_name.clone()),
            ("name", filter.name.clone()),
            ("user", filter.user.clone()),
            ("from", filter.from_ms.map(|ms| ms.to_string())),
            ("to", filter.to_ms.map(|ms| ms.to_string())),
            ("before", filter.before.map(|id| id.to_string())),
            ("after", filter.after.map(|id| id.to_string())),
            ("pageSize", Some(filter.size.to_string())),
        ];
        self.get("/v1/journal", &params, |database| {
            database.page(filter, &everything).map_err(|error| error.to_string())
        })
    }

    pub(super) fn past(&mut self, key: &ServiceKey, at_ms: u64) -> Result<Past> {
        let now_ms = jiff::Timestamp::now().as_millisecond().unsigned_abs();
        if matches!(self, Self::Folder(_)) {
            std::thread::sleep(Duration::from_millis((at_ms + WRITE_DELAY_MS).saturating_sub(now_ms)));
        }
        let params = [("namespaceId", &*key.namespace), ("serviceName", &key.name), ("at", &at_ms.to_string())];
        let params = params.map(|(name, value)| (name, Some(value.to_owned())));
        self.get("/v1/journal/instances", &params, |database| {
            database.past(key, at_ms).map_err(|error| error.to_string())
        })
    }

    /// Asks the route at `path` of a node, or lets `read` ask the file.
    fn get<T: DeserializeOwned>(
        &mut self,
        path: &str,
        params: &[(&str, Option<String>)],
        read: impl FnOnce(&Database) -> Result<T, String>,
    ) -> Result<T> {
        let (runtime, session, connection) = match self {
            Self::Node(node) => &mut **node,
            Self::Folder(dir) => {
                let result =
                    Database::open_to_read(dir).map_err(|error| error.to_string()).and_then(|database| read(&database));
                let advice = "name the folder with --home or --data-dir, or the node with --server";
                let failed = |error| {
                    Error::Unavailable(format!("the journal in {} can't be read: {error}; {advice}", dir.display()))
                };
                return result.map_err(failed);
            }
        };
        let given = params.iter().filter_map(|(name, value)| Some((name, value.as_ref()?)));
        let request = Request::get(format!(
            "{path}?{}",
            form_urlencoded::Serializer::new(String::new()).extend_pairs(given).finish()
        ));
        let answer = runtime.block_on(connection.send(&request));
        let answer = answer.map_err(|fault| Error::Unavailable(format!("{}: {fault}", session.url())))?;
        serde_json::from_slice(answer.body).map_err(|_| {
            let body = String::from_utf8_lossy(answer.body);
            let text = format!("{} has answered with status {}: {body:.300}", session.url(), answer.status);
            match answer.status {
                400 => Error::Input(text),
                403 => Error::Denied(format!("{text}; log in with --username")),
                404 | 501 => Error::Refused(format!("{} has no journal", session.url())),
                _ => Error::Unavailable(text),
            }
        })
    }
}
