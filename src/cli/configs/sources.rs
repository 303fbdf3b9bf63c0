//! Reads the source that the flags name, and finds the namespace that it goes to.

use std::collections::HashSet;

use super::flags::{ConfigsFlags, SourceFlags};
use super::server::Server;
use crate::error::{Error, Result};
use crate::import;
use crate::model::DEFAULT_NAMESPACE;
use crate::model::configuration::Key;
use crate::wire::change_set::{Action, Entry, Options, Origin, Plan, Request};
use crate::wire::source::{Choice, Reach, Source, Wanted};

/// A source that begins like this is a namespace of the server.
const NAMESPACE_PREFIX: &str = "namespace:";

/// Returns what the flags choose. Its namespaces may still be names.
fn choice_of(flags: &ConfigsFlags, source: &SourceFlags) -> Choice {
    let SourceFlags { only, group, from_namespace, dialect, .. } = source.clone();
    Choice { namespace: flags.namespace.clone(), from_namespace, group, only, dialect, is_preload: false }
}

/// Returns the namespace of the server that the source names, if it is one.
fn namespace_in(flags: &SourceFlags) -> Result<Option<&str>> {
    let namespace = flags.source.to_str().and_then(|source| source.strip_prefix(NAMESPACE_PREFIX));
    if namespace.is_some() && (flags.from_namespace.is_some() || flags.group.is_some()) {
        return Err(Error::Input(format!(
            "--from-namespace and --group don't go with {NAMESPACE_PREFIX}; --only chooses"
        )));
    }
    Ok(namespace)
}

/// Reads a file, a folder or another server.
fn read(flags: &ConfigsFlags, source: &SourceFlags, choice: &Choice) -> Result<Source> {
    let choice = choice.clone().checked()?;
    let is_url = |source: &&str| source.starts_with("http://") || source.starts_with("https://");
    let Some(url) = source.source.to_str().filter(is_url) else { return import::of_path(&source.source, &choice) };
    // The same name may stand for another id on that server.
    let other = Server::other(url, source)?;
    let from =
        other.id_of(choice.from_namespace.as_deref().or(flags.namespace.as_deref()).unwrap_or(DEFAULT_NAMESPACE))?;
    let texts = other.source(&from, &choice)?;
    texts.aim(&Choice { namespace: choice.namespace.or(Some(from)), from_namespace: None, ..choice })
}

/// Reads a source for `check`, which only needs the server if that is the source.
pub(super) fn to_check(flags: &ConfigsFlags, source: &SourceFlags) -> Result<Source> {
    let choice = choice_of(flags, source);
    let Some(from) = namespace_in(source)? else { return read(flags, source, &choice) };
    let server = Server::of(flags)?;
    server.source(&server.id_of(from)?, &choice.checked()?)
}

/// Returns the error of the source if it has one, and else that `of_server`.
pub(super) fn first_error(flags: &ConfigsFlags, source: &SourceFlags, of_server: Error) -> Error {
    // Only the server can tell whether a text that is no valid id is a name.
    let may_be_id = flags.namespace.as_deref().is_none_or(|text| Key::namespace_of(text).is_ok());
    match namespace_in(source) {
        Ok(None) if may_be_id => to_check(flags, source).err().unwrap_or(of_server),
        Ok(_) => of_server,
        Err(error) => error,
    }
}

/// Reads a source. If the flag or the folder gives the target by its name, the `choice` gets its id.
fn read_for(server: &Server, flags: &ConfigsFlags, source: &SourceFlags, choice: &mut Choice) -> Result<Source> {
    let as_given = read(flags, source, choice);
    let Some(target) = choice.namespace.clone().or_else(|| as_given.as_ref().ok()?.home.clone()) else {
        return as_given;
    };
    // An id that the source brings along wins over a name too.
    let is_brought = as_given.as_ref().is_ok_and(|one| one.brings_namespace || one.labels.contains_key(&target));
    let id = server.namespaces.id_of(&target, || Ok(is_brought || server.has_configurations(&target)?))?;
    if id == target {
        return as_given;
    }
    choice.namespace = Some(id);
    read(flags, source, choice)
}

pub(super) fn request(
    server: &Server,
    flags: &ConfigsFlags,
    source: &SourceFlags,
    options: Options,
    heeds_git: bool,
) -> Result<Request> {
    let mut choice = Choice { only: server.patterns_with_ids(&source.only)?, ..choice_of(flags, source) };
    let origin = match namespace_in(source)? {
        Some(from) => {
            choice.namespace = choice.namespace.map(|text| server.id_of(&text)).transpose()?;
            Origin::Namespace(server.id_of(from)?)
        }
        None => {
            // What the server doesn't need is not sent.
            let mut source = read_for(server, flags, source, &mut choice)?;
            source.of_applications.clear();
            source.past.clear();
            source.reach.git.retain(|_| heeds_git);
            if !options.prune {
                source.reach = Reach { ignores_all: source.reach.ignores_all, ..Reach::default() };
            }
            Origin::Texts(source.into())
        }
    };
    Ok(Request::new(origin, Choice { dialect: None, from_namespace: None, ..choice }.checked()?, options))
}

/// Returns the entries of a plan that would publish a file which git ignores. Such a file is often one person's own, with
/// their passwords. It isn't skipped, because the server would then keep a stale text without a word.
pub(super) fn ignored_changes<'p>(
    request: &Request,
    plan: &'p mut Plan,
) -> impl Iterator<Item = &'p mut Entry> + use<'p> {
    let texts = if let Origin::Texts(source) = &request.source { &source.texts[..] } else { &[] };
    let ignored: HashSet<String> = texts.iter().filter(|one| one.ignored_by_git.is_some()).map(Wanted::path).collect();
    plan.entries.iter_mut().filter(move |entry| {
        matches!(entry.action, Action::New | Action::Changed)
            && ignored.contains(&format!("{}/{}", entry.group, entry.data_id))
    })
}

pub(super) fn refuse_ignored(entry: &mut Entry) {
    entry.action = Action::Refused;
    entry.reason = Some("git ignores this file; move it out of the directory, or use --publish-ignored".into());
    entry.fields.clear();
    entry.diff = None;
}

pub(super) fn warn_of_ignored(entry: &mut Entry) {
    entry.warnings.push("git ignores this file, so an apply needs --publish-ignored".into());
}
