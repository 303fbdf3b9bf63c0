//! Lets the user of a command call a namespace by its name, while requests and files have its id.
//!
//! An id wins over a name, even if nobody has created its namespace and clients merely use it. So the flags of a script
//! keep their meaning. Scripts may also read the output, so it only has names on a terminal, or if the user has given one.

use std::cell::Cell;
use std::collections::BTreeSet;
use std::io::{self, IsTerminal, Write};

use serde_json::Value;

use super::Client;
use crate::error::{Error, Result, one_line};
use crate::model::DEFAULT_NAMESPACE;
use crate::model::labels::Labels;

/// The namespaces of one server.
#[derive(Default)]
pub(crate) struct Namespaces {
    labels: Labels,
    /// The ids of those that have no configurations.
    empty: Vec<String>,
    shows_names: Cell<bool>,
}

impl Namespaces {
    pub(crate) fn new(labels: Labels) -> Self {
        Self { labels, empty: Vec::new(), shows_names: io::stdout().is_terminal().into() }
    }

    /// Asks nacre or Nacos. If the server doesn't tell, ids still work.
    pub(crate) fn ask(client: &Client) -> Self {
        let mut routes = ["/v1/console/namespaces", "/v3/admin/core/namespace/list"].into_iter();
        let list = routes.find_map(|route| client.get(route).ok()?.ok()?.json()?.get("data")?.as_array().cloned());
        Self::of_list(&list.unwrap_or_default())
    }

    fn of_list(list: &[Value]) -> Self {
        let text = |one: &Value, name| Some(one.get(name)?.as_str()?.to_owned()).filter(|text| !text.is_empty());
        let id = |one| text(one, "namespace").unwrap_or_else(|| DEFAULT_NAMESPACE.to_owned());
        let empty = list.iter().filter(|one| one.get("configCount").and_then(Value::as_u64) == Some(0));
        let labels = list.iter().map(|one| (id(one), text(one, "namespaceShowName").unwrap_or_default()));
        Self { empty: empty.map(id).collect(), ..Self::new(labels.collect()) }
    }

    /// Returns the id that `text` stands for. If it is a name, `is_id` has to say whether it is in use as an id too.
    pub(crate) fn id_of(&self, text: &str, is_id: impl FnOnce() -> Result<bool>) -> Result<String> {
        let named = self.labels.named(text);
        if named.is_empty() {
            // Some routes read `*` as all namespaces, so it would pass for a namespace that has data.
            if text == "*" {
                let ids = self.ids().into_iter().take(20).collect::<Vec<_>>().join(", ");
                return Err(Error::Input(format!("`*` is no namespace; name one of {ids}")));
            }
            return Ok(text.to_owned());
        }
        if is_id()? {
            let remark =
                format!("{text} is taken as an id; for the namespace with this name, give {}", named.join(" or "));
            let _ = writeln!(io::stderr(), "nacre: {}", one_line(&remark));
            return Ok(text.to_owned());
        }
        self.shows_names.set(true);
        self.labels.id_of(text).map(str::to_owned).map_err(Error::Input)
    }

    /// Returns the ids of all namespaces, in order.
    pub(crate) fn ids(&self) -> Vec<String> {
        self.labels.ids().collect::<BTreeSet<_>>().into_iter().map(str::to_owned).collect()
    }

    /// Whether several namespaces have this name.
    pub(crate) fn is_ambiguous(&self, name: &str) -> bool {
        self.labels.named(name).len() > 1
    }

    /// Whether the namespace exists, and has no configurations.
    pub(crate) fn is_empty(&self, id: &str) -> bool {
        self.empty.iter().any(|one| one == id)
    }

    pub(crate) fn shown(&self, id: &str) -> String {
        if self.shows_names.get() { self.labels.shown(id) } else { id.to_owned() }
    }
}
