//! The use cases that import and export archives of configurations.

use std::collections::{BTreeMap, HashSet};

use super::publish::{
    MAX_AT_ONCE, Publication, Publisher, check_drafts, commit, expect_current, expect_traits, packed,
};
use super::search::Found;
use super::texts::{self, Form};
use super::{hotfixes, keep, plan, require, shared};
use crate::api::{App, Guard, change_with};
use crate::auth::access::Action;
use crate::error::{Error, Result};
use crate::import;
use crate::model::command::{LabelText, Outcome};
use crate::model::configuration::{Condition, Content, Draft, Key, Kind, NumberedPiece, Terms};
use crate::model::{DEFAULT_NAMESPACE, Metadata};
use crate::wire::archive::{self, Archive, MAX_UNPACKED_BYTES, Packed};
use crate::wire::dump;
use crate::wire::source::Choice;

/// A request that carries texts or an archive may be this many times as large as `nacre.http.max-body-bytes`, because a
/// byte can take three in a form.
pub(crate) const BODY_FACTOR: usize = 3;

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

/// Publishes the configurations of an archive or an SQL dump in `namespace`, as one change set. A configuration keeps
/// the type and the details that the file doesn't name.
pub(crate) async fn import(
    app: &App,
    by: &Publisher,
    namespace: &str,
    bytes: bytes::Bytes,
    condition: Condition,
) -> Result<Transfer> {
    // An unpacked archive takes much more memory than its request, so there is only one at a time.
    let _turn = shared(app).importing.lock().await;
    by.admitted.require_current()?;
    change_with(app, || try_to_import(app, by, namespace.to_owned(), bytes.clone(), condition.clone())).await
}

async fn try_to_import(
    app: &App,
    by: &Publisher,
    namespace: String,
    bytes: bytes::Bytes,
    condition: Condition,
) -> Result<Transfer> {
    let is_dump = !bytes.starts_with(b"PK") && dump::is_dump(&bytes);
    let work = move || if is_dump { read_dump(&namespace, &bytes) } else { read_checked(&namespace, &bytes) };
    let (files, unrecognized, labels) = shared(app).workers.run(by.peer, work).await??;
    if files.is_empty() {
        return Ok(Transfer { unrecognized, ..Transfer::default() });
    }
    files.iter().try_for_each(|(file, _)| require(app, &by.admitted, Action::Write, &file.key))?;
    let used = files.iter().map(|(file, _)| file.key.namespace()).collect();
    let labels = plan::missing_labels(app, &by.admitted, labels, used)?;
    let (publications, names_kind): (Vec<_>, Vec<_>) = files.into_iter().unzip();
    let (mut drafts, pieces) = packed(app, by, publications.into()).await?;
    let mut guard = Guard::default();
    for (Draft { key, content }, names_kind) in drafts.iter_mut().zip(names_kind) {
        if condition != Condition::Overwrite {
            guard.read.push(expect_traits(app, key));
            continue;
        }
        let before = app.registry.configurations().current(key);
        guard.read.push(expect_current(key, before.as_deref()));
        if let Some(before) = before {
            content.details = keep::unnamed(Some(&before.content), content.text, content.details.iter());
            content.kind = if names_kind { content.kind } else { before.content.kind };
        }
    }
    let terms = Terms { message: hotfixes::IMPORT.into(), labels, ..Terms::default() };
    Ok(Transfer { unrecognized, ..apply_without_plan(app, by, guard, (drafts, pieces), condition, terms).await? })
}

/// Makes a change set whose plan nobody has seen, so `condition` decides about existing keys.
pub(super) async fn apply_without_plan(
    app: &App,
    by: &Publisher,
    guard: Guard,
    (drafts, pieces): (Vec<Draft>, Vec<NumberedPiece>),
    condition: Condition,
    terms: Terms,
) -> Result<Transfer> {
    let mut transfer = Transfer { keys: drafts.iter().map(|draft| draft.key.clone()).collect(), ..Transfer::default() };
    check_drafts(&drafts)?;
    if !drafts.is_empty()
        && let Outcome::Taken(taken) = commit(app, by, guard, (drafts, pieces), condition, Some(terms)).await?
    {
        transfer.taken = taken;
    }
    Ok(transfer)
}

/// A text of a file, and whether the file names its type. Otherwise it has the type that its name suggests.
type File = (Publication, bool);

fn file_of(key: Key, text: String, kind: Option<Kind>, details: Metadata) -> File {
    (Publication { kind: kind.unwrap_or_else(|| Kind::of_file(key.data_id())), key, text, details }, kind.is_some())
}

/// The texts of a file, sentences about what it leaves out, and its namespaces.
type Contents = (Vec<File>, Vec<String>, BTreeMap<String, LabelText>);

fn read_checked(namespace: &str, bytes: &[u8]) -> Result<Contents> {
    let (publications, unrecognized) = read(namespace, bytes)?;
    publications.iter().try_for_each(|(publication, _)| publication.check())?;
    Ok((publications, unrecognized, BTreeMap::new()))
}

/// A request can't leave its namespace out, so the public one stands for those that the dump names.
fn read_dump(namespace: &str, bytes: &[u8]) -> Result<Contents> {
    let choice =
        Choice { namespace: (namespace != DEFAULT_NAMESPACE).then(|| namespace.to_owned()), ..Choice::default() };
    let source = import::of_files(vec![("the dump".into(), bytes.to_vec())], &choice)?;
    let mut publications = Vec::new();
    for wanted in source.texts {
        let key = wanted.key().map_err(|error| Error::Input(format!("{}: {error}", wanted.place)))?;
        publications.push(file_of(key, wanted.text, wanted.kind, wanted.details.into_iter().collect()));
    }
    Ok((publications, source.remarks, source.labels))
}

/// Returns what an archive would publish in `namespace`, and the names of the files that are no configurations.
fn read(namespace: &str, bytes: &[u8]) -> Result<(Vec<File>, Vec<String>)> {
    let Archive { configurations, mut unrecognized } = archive::read(bytes, MAX_AT_ONCE)?;
    let mut publications = Vec::new();
    let mut named: HashSet<_> = configurations.iter().map(|one| (one.group.clone(), one.data_id.clone())).collect();
    for Packed { group, data_id, kind, details, text } in configurations {
        // Earlier releases have stored names with blanks at their ends, which readers cut off.
        let trimmed = (group.trim().to_owned(), data_id.trim().to_owned());
        match Key::new(namespace, &trimmed.0, &trimmed.1) {
            Ok(_) if (&group, &data_id) != (&trimmed.0, &trimmed.1) && !named.insert(trimmed.clone()) => {
                unrecognized.push(format!("Item differs from another only by blanks: {group}/{data_id}"));
            }
            Ok(key) if !text.trim().is_empty() => {
                publications.push(file_of(key, text, kind, details.into_iter().collect()));
            }
            Ok(_) => unrecognized.push(format!("Item is blank: {group}/{data_id}")),
            Err(_) => unrecognized.push(format!("Item has an illegal name: {group}/{data_id}")),
        }
    }
    Ok((publications, unrecognized))
}

/// Returns an archive of configurations that a search has found. This is slow work.
///
/// # Errors
/// [`Error::Input`] if an import would refuse the archive or leave out a text that clients can read.
pub(crate) fn export(app: &App, found: &[Found], is_newer_form: bool) -> Result<Vec<u8>> {
    let contents: Vec<_> = found.iter().map(|(key, configuration)| (key, &configuration.content)).collect();
    if let Some((key, _)) =
        contents.iter().find(|(_, content)| !app.registry.configurations().is_complete(&content.text))
    {
        return Err(Error::Input(format!("damage has left {key} incomplete; publish it again or remove it first")));
    }
    let max_bytes = BODY_FACTOR * app.live.max_body_bytes();
    write(&contents, is_newer_form, max_bytes, |content| texts::unpack(app, &content.text, Form::Plain))
}

/// Writes an archive of at most `max_bytes` that an import takes whole.
fn write(
    contents: &[(&Key, &Content)],
    is_newer_form: bool,
    max_bytes: usize,
    text: impl Fn(&Content) -> Result<Vec<u8>>,
) -> Result<Vec<u8>> {
    let in_parts = |why: &str| {
        Error::Input(format!(
            "this export could not be imported again: {why}. Export it in parts: choose them with the parameters group \
             and dataId, which take patterns with *, or tick rows in the console. `nacre store export` saves everything"
        ))
    };
    // The archive is built in memory, so the limits that need no archive come first.
    let text_bytes: usize = contents.iter().map(|(_, content)| content.text.size()).sum();
    if contents.len() > MAX_AT_ONCE || text_bytes > MAX_UNPACKED_BYTES {
        let limits = format!("{MAX_AT_ONCE} configurations and {MAX_UNPACKED_BYTES} bytes of texts");
        return Err(in_parts(&format!("an archive may have {limits}, not {} and {text_bytes}", contents.len())));
    }
    let bytes = archive::write(contents, is_newer_form, text)?;
    if bytes.len() > max_bytes {
        return Err(in_parts(&format!("an archive may have {max_bytes} bytes, not {}", bytes.len())));
    }
    try_import(contents, &bytes).map_err(|error| in_parts(error.message()))?;
    Ok(bytes)
}

/// Takes the archive of `contents` through the checks of an import, so that no limit of the import is known twice.
fn try_import(contents: &[(&Key, &Content)], bytes: &[u8]) -> Result<()> {
    let Some((first, Content { text, .. })) = contents.first() else { return Ok(()) };
    let mut drafts = Vec::new();
    for (publication, _) in read(first.namespace(), bytes)?.0 {
        publication.check().map_err(|error| Error::Input(format!("{}: {error}", publication.key)))?;
        // The size of a draft doesn't depend on its text.
        let Publication { key, kind, details, .. } = publication;
        drafts.push(Draft { key, content: Content { text: *text, kind, details } });
    }
    check_drafts(&drafts)?;
    let names: HashSet<_> = drafts.iter().map(|Draft { key, .. }| (key.group(), key.data_id())).collect();
    match contents.iter().find(|(key, _)| !names.contains(&(key.group().trim(), key.data_id().trim()))) {
        Some((key, _)) => Err(Error::Input(format!("an import would leave out {key}"))),
        None => Ok(()),
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::model::configuration::{MAX_TEXT_BYTES, Text, detail};

    #[test]
    fn an_export_that_an_import_would_not_take_whole_is_refused() {
        let numbered = |count| (0..count).map(|number| format!("n{number}")).collect::<Vec<_>>();
        let (long, large) = ("配".repeat(128), "a".repeat(MAX_TEXT_BYTES));
        let cases = [
            (numbered(MAX_AT_ONCE + 1), "a", "", usize::MAX, "may have 10000 configurations"),
            (numbered(9), &large, "", usize::MAX, "67108864 bytes of texts"),
            (numbered(9), "a", "", 500, "may have 500 bytes"),
            (numbered(1_000), "a", &long, usize::MAX, "bytes of names and details"),
            (numbered(1), "a", &"d".repeat(129), usize::MAX, "public/G/n0: too long"),
            (vec!["a".into(), "Thumbs.db".into()], "a", "", usize::MAX, "leave out public/G/Thumbs.db"),
        ];
        for (names, text, detail, max_bytes, said) in cases {
            let keys: Vec<_> = names.iter().map(|name| Key::new("", "G", name).unwrap()).collect();
            let details = [(detail::APP, detail), (detail::DESCRIPTION, detail)].into_iter().collect();
            let content = Content { text: Text::of(text.as_bytes()), kind: Kind::Text, details };
            let contents: Vec<_> = keys.iter().map(|key| (key, &content)).collect();
            let refusal = write(&contents, true, max_bytes, |_| Ok(text.into())).map(drop).unwrap_err();
            assert!(refusal.message().contains(said) && refusal.message().contains("in parts"), "{refusal}");
        }
    }
}
