//! The use cases that change configurations.
//!
//! ```text
//!  check -> pack -> reserve the quota -> store pieces, a few at a time -> one command that points at the texts
//! ```
//!
//! Only the last command changes what clients see, so a publication takes effect wholly or not at all. Pieces that it
//! leaves behind are removed by `prune`.

use std::collections::BTreeSet;
use std::net::IpAddr;
use std::sync::Arc;
use std::sync::atomic::{AtomicUsize, Ordering};

use foldhash::HashSet;
use itertools::Itertools as _;
use tokio::time::Instant;

use super::texts::SMALL_BYTES;
use super::{prune, require, shared, variants};
use crate::api::guard::is_overtaken;
use crate::api::room::{self, Quota};
use crate::api::values::{check, hazards};
use crate::api::{self, Admitted, App, Guard, change_with};
use crate::auth::access::{ADMIN, Action, Names};
use crate::error::{Error, Refusal, Result};
use crate::model::Metadata;
use crate::model::command::{Command, Outcome};
use crate::model::configuration::{
    Condition, Configuration, ConfigurationChange, Content, Draft, Key, Kind, NumberedPiece, Signature, Terms, Text,
    detail, origin,
};
use crate::model::guard::Expect;
use crate::registry::Configurations;
use crate::wire::configuration::limits::{self, details_bytes};
use crate::wire::references;

/// The largest number of configurations that one request may change.
pub(crate) const MAX_AT_ONCE: usize = 10_000;
/// The size of the pieces in one command, in bytes. Registrations and Raft's heartbeats wait for such a command.
const PIECES_BYTES: usize = 128 << 10;
/// The size of the names and details of one request, in bytes. With its pieces, they must fit into one Raft entry.
const MAX_DRAFTS_BYTES: usize = 800 << 10;
/// What a draft takes in a command beside its names and details, in bytes.
pub(super) const DRAFT_BYTES: usize = 64;
const MAX_USER_CHARS: usize = 128;

/// The caller who asks for a change.
#[derive(Clone)]
pub(crate) struct Publisher {
    pub(crate) admitted: Admitted,
    /// The address that the connection comes from.
    pub(crate) peer: IpAddr,
    /// The address that the history shows.
    pub(crate) address: IpAddr,
    /// The user that the request names. The history shows it if the caller has no login.
    pub(crate) named_user: Option<String>,
    pub(crate) checks: Checks,
    /// Whether the change only brings back what has been there, as a rollback or an undo does.
    pub(crate) goes_back: bool,
    /// The version of the configuration or value that the caller has been shown. Nothing changes if it has another one by now.
    pub(crate) seen: Option<u64>,
}

/// Says which checks of values and secrets a change has to pass.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(crate) enum Checks {
    All,
    /// It may drop the reference to a secret, and lock listeners out of one.
    Forced,
    /// It may also store texts that can't be filled.
    Preload,
}

/// A text that a caller wants to publish. It is a variant if the details have a rule.
#[derive(Clone)]
pub(crate) struct Publication {
    pub(crate) key: Key,
    pub(crate) text: String,
    pub(crate) kind: Kind,
    pub(crate) details: Metadata,
}

impl Publisher {
    pub(in crate::api) fn signature(&self, app: &App) -> Signature {
        let named = self.named_user.as_deref().map(str::trim).filter(|name| !name.is_empty());
        let named = named.map(|name| name.chars().take(MAX_USER_CHARS).collect::<String>().into());
        let (user, address) = (self.admitted.user().cloned().or(named), self.address.to_canonical());
        // A change only ends the doubt about its key if it is not dated before the damage.
        let time_us = crate::commit::date_us().max(app.registry.configurations().doubt_us().unwrap_or_default());
        Signature { time_us, user, address }
    }

    /// Carries out `change` if `guard` is met, and if its keys are as the caller has seen them.
    pub(in crate::api) fn run(
        &self,
        app: &App,
        mut guard: Guard,
        change: ConfigurationChange,
    ) -> impl Future<Output = Result<Outcome>> {
        if let Some(seen) = self.seen {
            guard.given.splice(..0, change.keys().into_iter().dedup().map(|key| Expect::Version(key.clone(), seen)));
        }
        api::change_if(app, &self.admitted, guard, Command::Configuration(change))
    }
}

/// Expects a key to keep the `current` text that has been read.
pub(in crate::api) fn expect_current(key: &Key, current: Option<&Configuration>) -> Expect {
    Expect::Current(key.clone(), current.map_or(0, Configuration::version))
}

/// Expects a key to keep its present traits. This must be called before they are read.
pub(super) fn expect_traits(app: &App, key: &Key) -> Expect {
    Expect::Traits(key.clone(), app.registry.configurations().traits(key))
}

/// Returns what `condition` expects of a variant, or without a name of the current text.
pub(super) fn expect_md5(condition: &Condition, key: &Key, variant: Option<&str>) -> Option<Expect> {
    let Condition::Md5(md5) = condition else { return None };
    Some(Expect::Md5(key.clone(), variant.map(Box::from), md5.clone()))
}

impl Publication {
    /// Notes that a client library publishes this, so the key belongs to an application. A variant doesn't claim a key.
    pub(crate) fn by_application(self) -> Self {
        let is_variant = detail::RULE.iter().any(|name| self.details.get(name).is_some());
        Self { details: self.details.iter().chain((!is_variant).then_some(origin::MARK)).collect(), ..self }
    }

    pub(super) fn check(&self) -> Result<()> {
        limits::check_text(&self.key, &self.text)?;
        limits::check_as_nacos(&self.details)?;
        limits::check_storable(&self.details)
    }
}

/// Returns the condition of a publication that names `cas_md5`, which may be blank.
pub(crate) fn condition_of(cas_md5: Option<&str>) -> Condition {
    // Anything longer than an MD5 differs from every text, so the rest of it needn't be kept.
    let md5 = cas_md5.map(str::trim).filter(|md5| !md5.is_empty()).map(|md5| md5.chars().take(33).collect());
    md5.map_or(Condition::Overwrite, Condition::Md5)
}

/// Publishes a text.
pub(crate) async fn publish(app: &App, by: &Publisher, publication: Publication, condition: Condition) -> Result<()> {
    require(app, &by.admitted, Action::Write, &publication.key)?;
    publication.check()?;
    let publications: Arc<[Publication]> = Arc::new([publication]);
    change_with(app, || async {
        let guard = Guard::of_read(publications.iter().map(|one| expect_traits(app, &one.key)));
        for publication in &*publications {
            check::require_kept_secrets(app, by, publication).await?;
        }
        let (drafts, pieces) = packed(app, by, publications.clone()).await?;
        check_drafts(&drafts)?;
        let drafts = drafts.into_iter().map(variants::with_name).collect();
        commit(app, by, guard, (drafts, pieces), condition.clone(), None).await.map(drop)
    })
    .await
}

/// Cuts texts into pieces, on another thread unless they are small.
pub(super) async fn packed(
    app: &App,
    by: &Publisher,
    publications: Arc<[Publication]>,
) -> Result<(Vec<Draft>, Vec<NumberedPiece>)> {
    let is_small = publications.iter().map(|one| one.text.len()).sum::<usize>() <= SMALL_BYTES;
    let (registry, refuses_slips) = (app.registry.clone(), hazards::are_refused(app, by));
    let work = move || pack(registry.configurations(), &publications, refuses_slips);
    if is_small { work() } else { shared(app).workers.run(by.peer, work).await? }
}

fn pack(
    table: &Configurations,
    publications: &[Publication],
    refuses_slips: bool,
) -> Result<(Vec<Draft>, Vec<NumberedPiece>)> {
    let (mut drafts, mut pieces, mut packed) = (Vec::new(), Vec::new(), HashSet::default());
    for Publication { key, text, kind, details } in publications {
        let stored_kind = table.kind_under(key, *kind, details);
        if refuses_slips && let Some(flaw) = hazards::slip(table, key, stored_kind, text) {
            return Err(check::refusal(key, &flaw));
        }
        let details = references::marked(details.clone(), stored_kind, key.data_id(), text);
        let (text, its_pieces) = Text::pack(text);
        if packed.insert(text.id) {
            pieces.extend(its_pieces);
        }
        drafts.push(Draft { key: key.clone(), content: Content { text, kind: *kind, details } });
    }
    Ok((drafts, pieces))
}

/// Returns a draft that keeps no detail of the configuration that it replaces.
pub(super) fn copy_of(key: Key, content: &Content) -> Draft {
    let details = [(detail::APP, ""), (detail::TAGS, "")].into_iter().chain(content.details.iter()).collect();
    Draft { key, content: Content { details, ..*content } }
}

/// Stores texts and points keys at them. With `terms`, that is a change set. This reads the traits of the keys, so `guard`
/// has to cover these. An MD5 in `condition` is about the first text.
pub(super) async fn commit(
    app: &App,
    by: &Publisher,
    mut guard: Guard,
    (mut drafts, pieces): (Vec<Draft>, Vec<NumberedPiece>),
    condition: Condition,
    terms: Option<Terms>,
) -> Result<Outcome> {
    let table = app.registry.configurations();
    guard.given.extend(drafts.first().and_then(|first| expect_md5(&condition, &first.key, first.content.variant())));
    let condition = if let Condition::Md5(_) = condition { Condition::Overwrite } else { condition };
    // A key keeps its origin. The command has to say so, because a stored Raft log must replay with the same result.
    for Draft { key, content } in drafts.iter_mut().filter(|draft| draft.content.variant().is_none()) {
        if !content.has_mark() && table.current(key).is_some_and(|current| current.content.has_mark()) {
            *content = content.marked(true);
        }
    }
    // Most readers cut such blanks off. A key that an earlier release has stored with them may still be updated.
    if let Some(Draft { key, .. }) = drafts.iter().find(|one| one.key.has_blanks() && table.current(&one.key).is_none())
    {
        return Err(Error::Input(format!("dataId and group may not begin or end with a blank: '{key}'")));
    }
    let mut approval = None;
    if drafts.iter().any(|draft| check::is_needed(table, draft)) {
        // Other publications needn't carry the state of this check.
        let approved = approval.insert(Box::pin(check::approve(app, by, (&drafts, &pieces), &condition)).await?);
        guard.read.append(&mut approved.read);
    }
    let filled = approval.as_ref().map_or(0, |approval| approval.growth);
    store(app, by, &guard, (&drafts, &pieces), &condition, terms.as_ref(), filled).await
}

/// Carries out a publication that has been checked. Its `filled` texts take this many bytes more of the quota.
async fn store(
    app: &App,
    by: &Publisher,
    guard: &Guard,
    (drafts, pieces): (&[Draft], &[NumberedPiece]),
    condition: &Condition,
    terms: Option<&Terms>,
    filled: usize,
) -> Result<Outcome> {
    let table = app.registry.configurations();
    let complete: HashSet<_> =
        drafts.iter().map(|one| one.content.text).filter(|text| table.is_complete(text)).map(|text| text.id).collect();
    let new: Vec<NumberedPiece> = pieces.iter().filter(|(id, ..)| !complete.contains(id)).cloned().collect();
    let replaces = *condition == Condition::Overwrite;
    let _turn = if store_size(&new) > PIECES_BYTES { Some(shared(app).storing.lock().await) } else { None };
    let removals = terms.map_or(&[][..], |terms| &terms.removals);
    let promise = Promise::make(app, table.growth(drafts, &new, replaces, removals) + filled, store_size(&new))?;
    let unpaid = table.added_by(drafts, &new, condition, terms.is_some()) + filled;
    let mut sender = Sender {
        app,
        by,
        terms,
        guard,
        unpaid,
        grows: promise.bytes > 0,
        patient_until: Instant::now() + room::SHORT_WAIT,
    };
    let mut outcome = sender.send(drafts, &new, condition).await;
    if outcome.as_ref().is_err_and(|error| Refusal::of(error) == Some(Refusal::MissingPiece)) && !pieces.is_empty() {
        // A text that was there has been pruned meanwhile.
        outcome = sender.send(drafts, pieces, condition).await;
    }
    let is_refused = outcome.as_ref().map_or_else(
        |error| error.is_refusal() || is_overtaken(error),
        |outcome| !matches!(outcome, Outcome::Done | Outcome::Applied(_)),
    );
    if is_refused && store_size(&new) > PIECES_BYTES {
        prune::forget(app, new.iter().map(|(id, ..)| *id).collect()).await;
    }
    let outcome = outcome?;
    shared(app).publications.add(match &outcome {
        Outcome::Done | Outcome::Applied(_) => drafts.len(),
        Outcome::Taken(skipped) if *condition == Condition::Skip => drafts.len().saturating_sub(skipped.len()),
        _ => 0,
    });
    // The history gives way afterwards, because a refused publication must change nothing.
    prune::make_room(app, sender.unpaid).await;
    Ok(outcome)
}

pub(super) fn check_drafts(drafts: &[Draft]) -> Result<()> {
    let bytes = |draft: &Draft| DRAFT_BYTES + draft.key.as_str().len() + details_bytes(&draft.content.details);
    if drafts.len() > MAX_AT_ONCE || drafts.iter().map(bytes).sum::<usize>() > MAX_DRAFTS_BYTES {
        return Err(Error::Input(format!(
            "one request may publish {MAX_AT_ONCE} configurations, with {MAX_DRAFTS_BYTES} bytes of names and details"
        )));
    }
    let mut keys = BTreeSet::new();
    match drafts.iter().find(|draft| !keys.insert(&draft.key)) {
        Some(Draft { key, .. }) => Err(Error::Input(format!("the configuration {key} occurs twice"))),
        None => Ok(()),
    }
}

/// Sends the commands of one publication.
struct Sender<'a> {
    app: &'a App,
    by: &'a Publisher,
    terms: Option<&'a Terms>,
    guard: &'a Guard,
    /// The bytes of the publication for which no history has made room yet.
    unpaid: usize,
    grows: bool,
    patient_until: Instant,
}

impl Sender<'_> {
    /// Stores the pieces, and publishes the drafts together with the last of them.
    async fn send(&mut self, drafts: &[Draft], pieces: &[NumberedPiece], condition: &Condition) -> Result<Outcome> {
        let (app, by, mut waiting, mut bytes, mut stored) = (self.app, self.by, Vec::new(), 0, 0);
        for piece in pieces {
            let size = store_size(std::slice::from_ref(piece));
            if bytes + size > PIECES_BYTES {
                room::yield_to_stragglers(app).await;
                self.wait_for_room().await?;
                by.run(app, Guard::default(), ConfigurationChange::Store(std::mem::take(&mut waiting))).await?;
                stored += std::mem::take(&mut bytes);
                // If the disk can't carry the pieces beside the history, the history has to give way beforehand.
                if self.unpaid > 0 && app.registry.configurations().usage().bytes > app.quota().peak_bytes {
                    let paid = self.unpaid.min(std::mem::take(&mut stored));
                    self.unpaid -= paid;
                    prune::make_room(app, paid).await;
                }
            }
            waiting.push(piece.clone());
            bytes += size;
        }
        self.wait_for_room().await?;
        let (pieces, drafts, condition, signature) = (waiting, drafts.to_vec(), condition.clone(), by.signature(app));
        let change = match self.terms.cloned().map(Box::new) {
            Some(terms) if drafts.iter().any(|draft| draft.content.variant().is_some()) => {
                ConfigurationChange::Restore { drafts, by: signature, terms }
            }
            Some(terms) => ConfigurationChange::Apply { pieces, drafts, condition, by: signature, terms },
            None => ConfigurationChange::Publish { pieces, drafts, condition, by: signature },
        };
        by.run(app, self.guard.clone(), change).await
    }

    async fn wait_for_room(&self) -> Result<()> {
        room::wait_for_room(self.app, self.patient_until, self.grows).await
    }
}

/// Returns the size of pieces in a command, in bytes.
fn store_size(pieces: &[NumberedPiece]) -> usize {
    pieces.iter().map(|(id, _, piece)| size_of_val(id) + 8 + piece.size()).sum()
}

/// A part of the quota that a publication under way will take.
pub(in crate::api) struct Promise<'a> {
    all: &'a AtomicUsize,
    bytes: usize,
}

impl<'a> Promise<'a> {
    /// Fails if `bytes` more don't fit into the quota even without any history, or if the disk can't carry the
    /// `new_bytes` of the publication beside the texts that it replaces.
    pub(in crate::api) fn make(app: &'a App, bytes: usize, new_bytes: usize) -> Result<Self> {
        let (all, Quota { bytes: quota, peak_bytes, limited_by }) = (&shared(app).promised_bytes, app.quota());
        let (others, promise) = (all.fetch_add(bytes, Ordering::SeqCst), Self { all, bytes });
        let taken = app.registry.configurations().usage().text_bytes() + others;
        let why = if bytes > 0 && taken + bytes > quota {
            let remedy = match limited_by {
                Some(whose) => format!("make the disk of {whose} larger"),
                None => "raise nacre.configurations.quota-bytes".to_owned(),
            };
            format!(
                "the quota for configurations is full: {taken} of {quota} bytes are taken, and this change needs \
                 {bytes}; remove configurations or {remedy}"
            )
        } else if new_bytes > PIECES_BYTES && taken + new_bytes > peak_bytes {
            format!(
                "the disk can't carry {new_bytes} bytes of new texts beside the old ones; publish less at once, or make it larger"
            )
        } else {
            return Ok(promise);
        };
        app.given_way.publications.fetch_add(1, Ordering::Relaxed);
        Err(Error::Input(why))
    }
}

impl Drop for Promise<'_> {
    fn drop(&mut self) {
        self.all.fetch_sub(self.bytes, Ordering::SeqCst);
    }
}

/// Removes configurations with their variants, if their current texts fit `condition`. It is no error if one doesn't exist.
pub(crate) async fn remove(app: &App, by: &Publisher, keys: BTreeSet<Key>, condition: Condition) -> Result<()> {
    keys.iter().try_for_each(|key| require(app, &by.admitted, Action::Write, key))?;
    let guard =
        Guard { given: keys.iter().filter_map(|key| expect_md5(&condition, key, None)).collect(), read: Vec::new() };
    let removal = || ConfigurationChange::Remove(keys.iter().cloned().collect(), by.signature(app));
    change_with(app, || by.run(app, guard.clone(), removal())).await.map(drop)
}

/// Lets the nodes say "not found" again after a store was damaged. Only an admin may decide that.
pub(crate) async fn end_doubt(app: &App, admitted: &Admitted) -> Result<()> {
    admitted.require(app, ADMIN, || Names::group("*", "*"))?;
    api::change(app, admitted, Command::Configuration(ConfigurationChange::EndDoubt)).await.map(drop)
}
