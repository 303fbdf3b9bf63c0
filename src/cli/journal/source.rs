//! Gets pages and lists for `nacre journal`, from a running node or from a data folder.

use std::path::PathBuf;
use std::time::Duration;

use serde::de::DeserializeOwned;

use super::flags::JournalFlags;
use crate::cli::whereabouts;
use crate::client::endpoint::Endpoint;
use crate::client::namespaces::Namespaces;
use crate::client::{Client, Login};
use crate::error::{Error, Result};
use crate::journal::{Database, Filter, MAX_PAGE, Page, Past, Visible};
use crate::model::ServiceKey;
use crate::model::journal::{Entry, Kind};
use crate::os::clock::wall_now_ms;
use crate::settings::Config;

const TIMEOUT: Duration = Duration::from_secs(10);
/// A running node is at most this many ms ahead of its file.
const WRITE_DELAY_MS: u64 = 400;

pub(super) enum Source {
    Node(Box<Client>),
    Folder(PathBuf),
}

impl Source {
    pub(super) fn of(flags: &JournalFlags) -> Result<Self> {
        let names_folder = flags.home.is_some() || flags.data_dir.is_some();
        let named = if names_folder { None } else { whereabouts::named(flags.server.as_deref()) };
        // Only a node takes a login.
        let server = if flags.username.is_some() { Some(whereabouts::url(named.as_deref(), None)?) } else { named };
        let Some(server) = &server else {
            let configured = || Config::of_home(flags.home.clone()).map(|config| config.data_dir);
            let dir = flags.data_dir.clone().map_or_else(configured, Ok);
            return dir.map(Self::Folder).map_err(|error| Error::Input(error.to_string()));
        };
        let login = Login::of(flags.username.as_deref(), flags.password.as_deref())?;
        let client = Client::find(Endpoint::parse("--server", server, true)?, login, TIMEOUT)?;
        client.log_in()?;
        Ok(Self::Node(Box::new(client)))
    }

    /// If the journal can't be read, the next query says why.
    pub(super) fn namespaces(&self) -> Namespaces {
        match self {
            Self::Node(client) => Namespaces::ask(client),
            Self::Folder(dir) => Namespaces::new(
                Database::open_to_read(dir).ok().and_then(|database| database.labels().ok()).unwrap_or_default(),
            ),
        }
    }

    /// Whether this id of a namespace has entries of these kinds. An empty list allows all.
    pub(super) fn has_entries_in(&self, id: &str, kinds: &[Kind]) -> Result<bool> {
        let filter = Filter { kinds: kinds.to_vec(), namespace: Some(id.to_owned()), ..Filter::default() };
        Ok(!self.latest(&filter, 1)?.entries.is_empty())
    }

    /// Returns the first page, extended by further ones until it has at least `count` entries.
    pub(super) fn latest(&self, filter: &Filter, count: usize) -> Result<Page> {
        let size = count.clamp(1, MAX_PAGE);
        let mut page = self.page(&Filter { size, ..filter.clone() })?;
        while page.entries.len() < count && page.next.is_some() {
            let earlier = self.page(&Filter { size, before: page.next, ..filter.clone() })?;
            page.entries.extend(earlier.entries);
            page.next = earlier.next;
        }
        Ok(page)
    }

    /// Adds the page that follows `filter.after` to `entries`, and moves the filter past it.
    pub(super) fn advance(&self, filter: &mut Filter, entries: &mut Vec<Entry>) -> Result<()> {
        let page = self.page(&Filter { size: MAX_PAGE, ..filter.clone() })?;
        entries.extend(page.entries);
        // A journal that ends earlier than before has been begun anew.
        filter.after = Some(if Some(page.last) < filter.after { 0 } else { page.last });
        Ok(())
    }

    fn page(&self, filter: &Filter) -> Result<Page> {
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

    pub(super) fn past(&self, key: &ServiceKey, at_ms: u64) -> Result<Past> {
        let now_ms = wall_now_ms();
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
        &self,
        path: &str,
        params: &[(&str, Option<String>)],
        read: impl FnOnce(&Database) -> Result<T, String>,
    ) -> Result<T> {
        let client = match self {
            Self::Node(client) => client,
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
        let query = form_urlencoded::Serializer::new(String::new()).extend_pairs(given).finish();
        let place = client.place();
        let reply = client.get(&format!("{path}?{query}"))?;
        let reply = reply.map_err(|fault| Error::Unavailable(format!("{place} gives no answer: {fault}")))?;
        reply.parsed().ok_or_else(|| {
            let text = format!("{place} has answered with {reply}");
            match reply.status() {
                400 => Error::Input(text),
                401 | 403 => Error::Denied(format!("{text}; log in with --username")),
                404 | 501 => Error::Refused(format!("{place} has no journal")),
                _ => Error::Unavailable(text),
            }
        })
    }
}
