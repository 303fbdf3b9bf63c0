//! The use cases that import and export archives of configurations.

use super::publish::{MAX_AT_ONCE, Publication, Publisher, publish};
use super::search::Found;
use super::shared;
use super::texts::{self, Form};
use crate::api::App;
use crate::error::{Error, Result};
use crate::model::configuration::{Condition, Key};
use crate::wire::archive::{self, Archive, Packed};

/// The size of all texts of one export in bytes. The archive is built in memory.
const MAX_EXPORT_BYTES: usize = 128 << 20;

/// What an import or a clone has found.
#[derive(Default)]
pub(crate) struct Transfer {
    /// All configurations that were to be published.
    pub(crate) keys: Vec<Key>,
    /// Those among them that the condition has left alone, because they exist already.
    pub(crate) taken: Vec<Key>,
    /// The names of the files that are no configurations.
    pub(crate) unrecognized: Vec<String>,
}

/// Publishes the configurations of an archive in `namespace`, with one command.
pub(crate) async fn import(
    app: &App,
    by: &Publisher,
    namespace: &str,
    bytes: bytes::Bytes,
    condition: Condition,
) -> Result<Transfer> {
    // An unpacked archive takes much more memory than its request, so there is only one at a time.
    let _turn = shared(app).importing.lock().await;
    let read = shared(app).workers.run(by.peer, move || archive::read(&bytes, MAX_AT_ONCE));
    let Archive { configurations, mut unrecognized } = read.await??;
    let mut publications = Vec::new();
    for Packed { group, data_id, kind, details, text } in configurations {
        match Key::new(namespace, &group, &data_id) {
            Ok(key) if !text.trim().is_empty() => {
                publications.push(Publication { key, text, kind, details: details.into_iter().collect() });
            }
            Ok(_) => unrecognized.push(format!("Item is blank: {group}/{data_id}")),
            Err(_) => unrecognized.push(format!("Item has an illegal name: {group}/{data_id}")),
        }
    }
    let keys: Vec<Key> = publications.iter().map(|one| one.key.clone()).collect();
    let taken = if keys.is_empty() { Vec::new() } else { publish(app, by, publications, condition).await? };
    Ok(Transfer { keys, taken, unrecognized })
}

/// Returns an archive of configurations that a search has found. This is slow work.
pub(crate) fn export(app: &App, found: &[Found], is_newer_form: bool) -> Result<Vec<u8>> {
    let contents: Vec<_> = found.iter().map(|(key, configuration)| (key, &configuration.content)).collect();
    if contents.iter().map(|(_, content)| content.text.size()).sum::<usize>() > MAX_EXPORT_BYTES {
        return Err(Error::Input(format!("an export may have {MAX_EXPORT_BYTES} bytes of texts; export it in parts")));
    }
    if let Some((key, _)) =
        contents.iter().find(|(_, content)| !app.registry.configurations().is_complete(&content.text))
    {
        return Err(Error::Input(format!("damage has left {key} incomplete; publish it again or remove it first")));
    }
    archive::write(&contents, is_newer_form, |content| texts::unpack(app, &content.text, Form::Plain))
}
