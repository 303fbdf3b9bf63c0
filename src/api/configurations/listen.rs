//! The use cases of clients that listen to configurations, and of operators who want to know who does.
//!
//! A listener names its keys first and compares afterwards, so it misses no change. Only a current member tells of a
//! difference, because any other may have the older text.

use std::net::IpAddr;

use serde::{Deserialize, Serialize};

use super::{check_serving, may, require, unknown};
use crate::api::admit::callers;
use crate::api::current::{self, Standing};
use crate::api::kit::recovery::{self, WaitingPoll};
use crate::api::survey::{self, Question, Replies};
use crate::api::values::rights;
use crate::api::{Admitted, App, former};
use crate::auth::access::Action;
use crate::error::{Error, Result, one_line};
use crate::model::Metadata;
use crate::model::configuration::Key;
use crate::model::configuration::variant::Reader;
use crate::push::listeners::{Identity, Listener, MAX_KEYS, Watch, too_many_keys};
use crate::registry::Visible;

/// Clients choose the names of their application and library. Longer ones are cut after this number of characters.
const MAX_NAME_CHARS: usize = 200;

/// A key with the MD5 of the text that a client has under it. The MD5 is empty if the client has none.
pub(crate) type Cached = (Watch, String);

/// Creates a listener without any keys. `names` are those of the client's application and library.
pub(crate) fn open(
    app: &App,
    (admitted, peer): (&Admitted, IpAddr),
    reader: Reader,
    names: [&str; 2],
    is_poll: bool,
) -> Listener {
    let [application, agent] = names.map(|name| name.chars().take(MAX_NAME_CHARS).collect::<String>().into());
    let peer = crate::net::connections::network_of(peer);
    let reader = Reader { address: reader.address.to_canonical(), ..reader };
    app.push.listeners().open(Identity {
        peer,
        reader,
        app: application,
        agent,
        user: admitted.user().cloned(),
        is_poll,
    })
}

/// Fails if one request names more keys than a listener may have.
pub(crate) fn check_count(keys: usize) -> Result<()> {
    if keys > MAX_KEYS { Err(too_many_keys()) } else { Ok(()) }
}

/// Adds keys to a listener, and returns those under which the client has to read another text.
pub(crate) fn listen(app: &App, admitted: &Admitted, listener: &Listener, cached: &[Cached]) -> Result<Vec<Watch>> {
    cached.iter().try_for_each(|(watch, _)| require(app, admitted, Action::Read, &watch.key))?;
    check_serving(app, admitted)?;
    listener.add(cached)?;
    app.former.arrival.notify_one();
    outdated(app, (admitted, listener), admitted.standing(), cached.iter())
}

/// Like [`listen`], for a long poll. It has to [`wait`] next if nothing has changed.
pub(crate) fn poll(app: &App, admitted: &Admitted, listener: &Listener, cached: &[Cached]) -> Result<Vec<Watch>> {
    listen(app, admitted, listener, cached).inspect(|_| recovery::note_poll(app, keys(cached)))
}

fn keys(cached: &[Cached]) -> impl Iterator<Item = &Key> {
    cached.iter().map(|(watch, _)| &watch.key)
}

/// Waits until the client has to read another text under some of the keys that it has `cached`, and returns these.
pub(crate) async fn wait(app: &App, admitted: &Admitted, listener: &Listener, cached: &[Cached]) -> Result<Vec<Watch>> {
    let _waiting = WaitingPoll::begin(app, keys(cached));
    loop {
        let due = listener.due().await;
        let standing = current::standing(app).await;
        callers::check_again(app, admitted)?;
        let changed =
            outdated(app, (admitted, listener), standing, cached.iter().filter(|(watch, _)| due.contains(watch)))?;
        changed.iter().try_for_each(|watch| require(app, admitted, Action::Read, &watch.key))?;
        if !changed.is_empty() {
            recovery::note_poll(app, keys(cached));
            return Ok(changed);
        }
    }
}

/// Returns the keys under which this node has another text than the client, unless the client's may be the later one.
fn outdated<'h>(
    app: &App,
    (admitted, listener): (&Admitted, &Listener),
    standing: Standing,
    cached: impl Iterator<Item = &'h Cached>,
) -> Result<Vec<Watch>> {
    let table = app.registry.configurations();
    let is_outdated = |(watch, md5): &&Cached| match table.visible(&watch.key, || &listener.identity().reader) {
        Some(found) if !can_read(app, admitted, &watch.key, &found) || found.is_had_as(md5) => false,
        // The client couldn't read an incomplete text, and would ask again without a pause.
        Some(found) if !table.is_complete(&found.source().content.text) => false,
        // After damage, only the history shows that the client's text is an earlier one.
        Some(found) => {
            let had = |variant| table.has_had(&watch.key, variant, md5);
            let variant = found.source().content.variant();
            // A variant takes the place of the current text, so its readers may have that.
            let had_current = || had(None) || table.current(&watch.key).is_some_and(|one| one.content.text.md5.is(md5));
            !table.doubts(&watch.key) || md5.is_empty() || had(variant) || variant.is_some() && had_current()
        }
        None if md5.is_empty() || table.doubts(&watch.key) => false,
        // A member that is behind can't tell an unknown key from one that it hasn't received yet. It counts the key as
        // outdated, so that the client is sent to another member.
        None if table.accounts_for(&watch.key, md5) || standing != Standing::Current => true,
        None => {
            unknown::note(app, &watch.key, md5);
            false
        }
    };
    let outdated: Vec<Watch> = cached.filter(is_outdated).map(|(watch, _)| watch.clone()).collect();
    // After an error the client asks again, maybe another member.
    if outdated.is_empty() || standing == Standing::Current { Ok(outdated) } else { Err(standing.refusal()) }
}

/// Whether a text is filled, and the caller has the right to its secrets. Otherwise its listener hears nothing of it.
#[inline]
fn can_read(app: &App, admitted: &Admitted, key: &Key, text: &Visible) -> bool {
    rights::lets_hear(app, admitted, key, text) && text.delivered().is_ok()
}

/// Whether a listener is told that a key has changed. It isn't if it couldn't read what is there now.
pub(crate) fn may_hear(app: &App, admitted: &Admitted, listener: &Listener, key: &Key) -> bool {
    let found = || app.registry.configurations().visible(key, || &listener.identity().reader);
    may(app, admitted, Action::Read, key) && found().is_none_or(|found| can_read(app, admitted, key, &found))
}

/// Fails if the stale text with this `md5` could lead a listener back from the one that it has. A client that
/// `was_notified` of a change may have just come from another member. This node then doesn't know which text it has.
pub(crate) fn check_no_way_back(
    admitted: &Admitted,
    listener: Option<&Listener>,
    was_notified: bool,
    (key, md5): (&Key, &str),
) -> Result<()> {
    let may_have_other = was_notified || listener.is_some_and(|listener| listener.has(key, |cached| cached != md5));
    if may_have_other { admitted.require_current() } else { Ok(()) }
}

/// Returns the key that a client listens to, or `None` if no configuration can have this name. Libraries check no names
/// when they listen, and all other keys of the application come in the same request.
pub(crate) fn watch(tenant: &str, group: &str, data_id: &str) -> Option<Watch> {
    let log = |error: &Error| {
        tracing::info!(reason = one_line(error.message()), "a client listens to a name that can't exist")
    };
    Watch::new(tenant, group, data_id).inspect_err(log).ok()
}

/// One client that listens to one key.
#[derive(Debug, Clone, Serialize, Deserialize)]
pub(crate) struct Listening {
    pub(crate) key: Key,
    pub(crate) address: IpAddr,
    pub(crate) app: String,
    /// Name and version of the client's library.
    pub(crate) agent: String,
    /// The MD5 of the text that the client has. It is empty if the client has none, or if it might help to guess a secret.
    pub(crate) md5: String,
    /// Whether that is the text that the client would read now.
    pub(crate) is_current: bool,
    #[serde(default)]
    pub(crate) labels: Metadata,
    #[serde(default)]
    pub(crate) user: Option<String>,
    /// Whether the client has a text whose MD5 is left out.
    #[serde(default)]
    pub(crate) has_hidden_text: bool,
    /// The version of the values with which its member has filled the text. A member of 0.8.0 doesn't say.
    #[serde(default)]
    pub(crate) values_version: Option<u64>,
}

impl Listening {
    /// Whether the client has the text that it would read at this node, which may be ahead of the one that it listens to.
    pub(crate) fn has_newest(&self, app: &App) -> bool {
        match app.registry.configurations().visible(&self.key, || self.reader()) {
            // The MD5 that stands for a text with secrets is the same whatever its values are.
            Some(found) => {
                let has_values = self.values_version.is_none_or(|version| version == found.values_version());
                found.listed().md5.is(&self.md5) && (found.secrets().is_empty() || has_values)
            }
            None => self.md5.is_empty() && !self.has_hidden_text,
        }
    }

    pub(crate) fn reader(&self) -> Reader {
        Reader { address: self.address, labels: self.labels.clone() }
    }
}

/// Asks all members who listens to a key.
pub(crate) async fn ask_who_listens(app: &App, admitted: &Admitted, key: Key) -> Result<Replies> {
    require(app, admitted, Action::Read, &key)?;
    Ok(survey::ask(app, admitted, Question::Listeners(key)).await)
}

/// Returns the listeners of a key on this node.
pub(in crate::api) fn describe(app: &App, key: &Key) -> Vec<Listening> {
    app.push.listeners().describe(key, |identity, md5| listening(app, identity, key, md5))
}

/// Returns what the clients at an address listen to on this node.
pub(in crate::api) fn describe_at(app: &App, address: IpAddr) -> Vec<Listening> {
    let mut all = Vec::new();
    for listener in app.push.listeners().all(|identity| identity.reader.address == address.to_canonical()) {
        all.extend(listener.cached().iter().map(|(key, md5)| listening(app, listener.identity(), key, md5)));
    }
    all
}

fn listening(app: &App, identity: &Identity, key: &Key, md5: &str) -> Listening {
    let values_version =
        app.registry.configurations().visible(key, || &identity.reader).map(|one| one.values_version());
    let shown = shown_md5(app, identity, key, md5);
    Listening {
        values_version,
        key: key.clone(),
        address: identity.reader.address,
        labels: identity.reader.labels.clone(),
        app: identity.app.to_string(),
        agent: identity.agent.to_string(),
        user: identity.user.as_deref().map(str::to_owned),
        has_hidden_text: shown.is_none(),
        md5: shown.unwrap_or_default(),
        is_current: is_current(app, identity, key, md5),
    }
}

/// Returns what people see in the place of a listener's `md5`. That of a text with a secret would help to guess it. An
/// earlier filled text is gone, so it may have had one.
fn shown_md5(app: &App, identity: &Identity, key: &Key, md5: &str) -> Option<String> {
    let table = app.registry.configurations();
    match table.visible(key, || &identity.reader) {
        Some(found) if found.is_had_as(md5) => Some(found.listed().md5.hex()),
        _ if !md5.is_empty() && table.has_had_references(key) => None,
        _ => Some(md5.to_owned()),
    }
}

/// Returns the listeners of a key that this node had before its start and misses, beside those that are `present`.
pub(in crate::api) fn awaited(app: &App, key: &Key, present: &[Listening]) -> Vec<(Key, Option<IpAddr>)> {
    let missing = app.former.missing(former::of_configuration(key), present.iter().map(|one| one.address));
    missing.into_iter().map(|address| (key.clone(), address)).collect()
}

/// Whether the text with this `md5` is the one that a listener would read now.
pub(crate) fn is_current(app: &App, identity: &Identity, key: &Key, md5: &str) -> bool {
    let visible = app.registry.configurations().visible(key, || &identity.reader);
    visible.map_or(md5.is_empty(), |found| found.is_had_as(md5))
}
