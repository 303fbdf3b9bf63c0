//! The use cases of values, which configurations refer to (`model::configuration::value`).
//!
//! ```text
//!  change of a value or a text -> fill and check all that it touches -> command that expects what was checked
//! ```
//!
//! The committer only compares versions, so it needs no key, and a change that has been overtaken is checked again.
//! Each member then fills its own texts (`registry::configurations::filled`).
//!
//! The text of a secret leaves this module in one way only: inside of a filled text, for an application that has the
//! right to it.

pub(crate) mod browse;
pub(crate) mod change;
pub(super) mod check;
pub(super) mod hazards;
pub(crate) mod key_changes;
mod keys;
pub(super) mod outlook;
pub(crate) mod reseal;
pub(super) mod rights;
pub(super) mod troubles;

use std::sync::Arc;

use parking_lot::Mutex;
use tokio::sync::RwLock;

use super::App;
use crate::error::Result;
use crate::model::configuration::reference::{Flaw, Template};
use crate::model::configuration::value::{KeyId, SHARED, Sealed, ValueKey};
use crate::model::configuration::{Content, Key};
use crate::registry::{Configurations, Filler, Used};
use crate::settings::{Config, KeyFile};
use crate::wire::references::{self, Filling};
use crate::wire::syntax;
use crate::wire::values::check_name;
use keys::Keys;

/// What the use cases of values share.
pub(crate) struct Shared {
    keys: Mutex<Arc<Keys>>,
    /// This stays locked while the keys change.
    key_file: Mutex<KeyFile>,
    /// A change of a value takes this alone, and publications with references share it. So a slow check is not
    /// wasted by a change through the same node.
    turn: RwLock<()>,
    locked_out: rights::LockedOut,
    audit: Arc<hazards::Audit>,
}

impl Shared {
    /// Also lets the restored `table` fill its texts.
    pub(super) fn new(config: &Config, table: &Configurations) -> Self {
        let keys = Arc::new(Keys::new(&config.secret_keys.0));
        table.fill_with(keys.clone());
        if let Some(lack) = troubles::lacking_key(table) {
            tracing::warn!("{lack}");
        }
        Self {
            keys: Mutex::new(keys),
            key_file: Mutex::new(config.key_file.clone()),
            turn: RwLock::default(),
            locked_out: rights::LockedOut::default(),
            audit: Arc::default(),
        }
    }

    fn keys(&self) -> Arc<Keys> {
        self.keys.lock().clone()
    }

    pub(super) fn key_ids(&self) -> Box<[KeyId]> {
        self.keys().ids().collect()
    }
}

/// Finds the references in the `source` of `content`. It has none unless it is marked.
fn template_of(key: &Key, content: &Content, source: &str) -> Result<Template, Flaw> {
    let Some(level) = content.level_of_references() else { return Ok(Template::default()) };
    references::read(syntax::language(content.kind, key.data_id()), level, source)
}

impl Filler for Keys {
    fn read(&self, key: &Key, content: &Content, source: &str) -> Result<Template, Flaw> {
        template_of(key, content, source)
    }

    fn fill(&self, template: &Template, source: &str, used: &Used) -> Result<String, Flaw> {
        references::fill(template, source, &|name| filling(template, used, name))
    }

    fn open(&self, key: &ValueKey, sealed: &Sealed) -> Option<String> {
        Keys::open(self, key, sealed)
    }
}

/// Returns what a `name` of the template stands for.
fn filling<'v>(template: &Template, used: &'v Used, name: &str) -> Filling<'v> {
    match template.index_of(name).and_then(|index| used.get(index)?.as_ref()) {
        Some((_, known)) if known.value.is_secret() => Filling::Secret(known.text.as_deref()),
        Some((_, known)) => known.text.as_deref().map_or(Filling::Missing, Filling::Plain),
        None => Filling::Missing,
    }
}

/// Returns the id of the namespace that a request names, which may be [`SHARED`].
fn namespace_of(text: &str) -> Result<&str> {
    Ok(if text == SHARED { SHARED } else { Key::namespace_of(text)? })
}

fn key_of(namespace: &str, name: &str) -> Result<ValueKey> {
    check_name(name)?;
    Ok(ValueKey::new(namespace_of(namespace)?, name))
}

fn table(app: &App) -> &Configurations {
    app.registry.configurations()
}
