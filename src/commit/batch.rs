//! Writes a group of commands to disk together, and then applies them to the registry. Such a group is called a batch.
//!
//! Each command consists of steps, for example "write this row". Either all steps of a command take effect or none of
//! them. Commands take effect in the order in which they arrived, and their rows are on disk in the same order.

use std::sync::Arc;

use super::apply::apply;
use super::feed::{Deed, Recorder};
use super::footprint::Footprint;
use super::ids::NextIds;
use super::logging;
use super::resolve::{Resolved, Source, Step, Visible, resolve};
use super::status::{self, Status};
use super::{Request, Waiter};
use crate::error::{Error, Result};
use crate::model::Row;
use crate::model::command::{Cause, Command, Outcome, SwitchChange};
use crate::model::fact::Stamp;
use crate::model::kind::RowKind;
use crate::model::settings::{Setting, SettingKey};
use crate::registry::{Change, Registry};
use crate::store::{Store, StoreError};

/// Commands whose rows are known, but not stored yet.
#[derive(Default)]
pub(super) struct Batch {
    entries: Vec<Entry>,
    footprint: Footprint,
    pub(super) next_ids: NextIds,
    /// After this batch, all commands up to this position in the Raft log have been carried out. The position is stored
    /// as one more row. `None` if the batch has no commands from the Raft log.
    position: Option<Row>,
    /// Number of rows that the commands in `entries` write to disk.
    row_count: usize,
}

struct Entry {
    /// Name of the command, for the metrics.
    name: &'static str,
    cause: Cause,
    steps: Vec<Step>,
    /// The answer for the caller. If the rows of the command can't be stored, the caller gets an error instead.
    outcome: Result<Outcome>,
    waiter: Option<Waiter>,
    /// Whether the command must fail while the store on disk is broken.
    needs_store: bool,
    /// Whether the command makes a change that neither a client nor the node would repeat after the loss of the disk.
    is_lasting: bool,
    /// The log lines about changes that concern no service. They are written when the change takes effect.
    lines: Vec<logging::SettingLine>,
    deed: Deed,
}

/// The result of writing a batch.
pub(super) enum Stored {
    /// The rows have been stored. The configuration says whether this includes a sync to disk.
    Yes,
    /// The store is broken. Commands fail with this error, except those that may take effect in memory only.
    Refused(Error),
    /// The store is broken, but the configuration allows changes that are only in memory.
    InMemory,
}

/// The results of applying a batch to the registry.
#[derive(Default)]
pub(super) struct Effects {
    /// The changes for the listeners, in the order in which they happened.
    pub(super) changes: Vec<Change>,
    /// Waiting callers with the outcomes of their commands.
    pub(super) answers: Vec<(Waiter, Result<Outcome>)>,
    /// Rows that have taken effect although the store is broken. They must be written later, in this order.
    pub(super) unstored: Vec<Row>,
}

impl Entry {
    fn refusal<'s>(&self, stored: &'s Stored) -> Option<&'s Error> {
        match stored {
            Stored::Refused(error) if self.needs_store => Some(error),
            _ => None,
        }
    }

    fn rows(&self) -> impl Iterator<Item = &Row> {
        self.steps.iter().filter_map(|step| match step {
            Step::Row { row, .. } => Some(row),
            _ => None,
        })
    }

    /// Returns how the command ended. The metrics count commands by these names:
    ///
    /// - `changed`: the command has changed data that are stored on disk, or the health of an instance.
    /// - `unchanged`: there was nothing to change. Commands that only record a heartbeat or create an empty service in
    ///   memory are also counted here.
    /// - `rejected`: the command was not possible, for example because the service is unknown or its guard is unmet.
    /// - `unstored`: the command has failed, because the store on disk is broken.
    fn result(&self, is_refused: bool) -> &'static str {
        match &self.outcome {
            outcome if is_rejected(outcome) => "rejected",
            _ if is_refused => "unstored",
            _ if self.steps.iter().any(|step| matches!(step, Step::Row { .. } | Step::SetHealth { .. })) => "changed",
            _ => "unchanged",
        }
    }
}

fn is_rejected(outcome: &Result<Outcome>) -> bool {
    matches!(outcome, Err(_) | Ok(Outcome::Unmet(_)))
}

/// Whether the command changes switches for debugging, which are not stored.
fn is_for_memory(command: &Command) -> bool {
    matches!(command, Command::Switch(SwitchChange { debug: true, .. }))
}

/// Whether a command changes agreed data, apart from the results of health checks and from what the node cleans up.
fn is_lasting(command: &Command, cause: Cause, steps: &[Step]) -> bool {
    // A publication also writes a row of another kind. A command that only changes the history is the node's own pruning.
    let is_history = |kind| matches!(kind, RowKind::Revisions | RowKind::TextPieces | RowKind::ChangeSets);
    let counts = |kind: RowKind| kind.is_agreed() && !is_history(kind);
    steps.iter().any(|step| matches!(step, Step::Row { row, .. } if counts(RowKind::of(row))))
        && !command.is_observed()
        && cause != Cause::Empty
}

/// Returns `false` if a step must be dropped. That is the case if the step makes an instance unhealthy or removes it
/// because its heartbeats stopped, but a heartbeat has just arrived.
///
/// If no heartbeat has arrived, this function marks the instance in memory. A heartbeat that arrives during the write
/// to disk finds this mark. It then makes the instance healthy again, or the client has to register the instance again.
fn confirm_removal(step: &Step) -> bool {
    match step {
        Step::Row { found, source: Source::Silence { last_beat_ms }, .. } => {
            found.slot.as_ref().is_none_or(|slot| slot.decide_removal(*last_beat_ms))
        }
        Step::Row { row: Row::Instance(_, instance), found, source: Source::Peer { .. } } => {
            // This change comes from another node. If it removes the instance, refuse all heartbeats until the client
            // registers the instance again.
            let is_removal = instance.as_ref().is_none_or(|instance| !instance.is_listed());
            if let Some(slot) = found.slot.as_ref().filter(|_| is_removal) {
                slot.decide_removal(slot.last_beat_ms());
            }
            true
        }
        Step::SetHealth { slot, healthy: false, last_beat_ms, .. } => slot.decide_fading(*last_beat_ms),
        _ => true,
    }
}

impl Batch {
    /// Whether `command` has to wait for the next batch, because it reads or writes data that this one changes.
    pub(super) fn conflicts_with(&self, command: &Command) -> bool {
        !self.entries.is_empty() && self.footprint.conflicts_with(command)
    }

    /// Finds the steps that carry out `request`, and adds them to the batch. `cluster_time` is what this node's cluster
    /// clock shows, and `now_ms` its `AwakeClock`.
    pub(super) fn add(&mut self, request: Request, registry: &Registry, cluster_time: Stamp, now_ms: u64) {
        let visible = Visible::of(&request, registry, &self.next_ids);
        let resolved = resolve(visible, &request.command, request.stamp, now_ms);
        self.push(request, resolved, cluster_time, registry);
    }

    /// Adds a command whose steps are known. `resolved` is an error if the command is not possible.
    pub(super) fn push(
        &mut self,
        request: Request,
        resolved: Result<Resolved>,
        cluster_time: Stamp,
        registry: &Registry,
    ) {
        let updater = super::stamp::node_of_fresh_update(&request, cluster_time);
        let Request { command, stamp, waiter, agreed, author } = request;
        self.footprint.add(&command);
        let command = command.unguarded();
        let cause = Cause::from(command);
        let Resolved { mut steps, outcome } =
            resolved.unwrap_or_else(|error| Resolved { steps: Vec::new(), outcome: Err(error) });
        steps.retain(confirm_removal);
        let request = agreed.is_none().then_some(stamp);
        steps.retain_mut(|step| super::stamp::stamp(step, request, updater, registry));
        steps.iter().for_each(|step| self.next_ids.note(step));
        let lines = if is_rejected(&outcome) { Vec::new() } else { logging::SettingLine::of(command, &steps) };
        self.void_subscriptions(&mut steps, registry);
        let entry = Entry {
            name: status::name(command),
            cause,
            needs_store: agreed.is_none() && !command.is_observed() && !is_for_memory(command),
            is_lasting: is_lasting(command, cause, &steps),
            lines,
            deed: Deed::of(command, author, agreed.is_some()),
            steps,
            outcome,
            waiter,
        };
        self.row_count += entry.rows().count();
        self.entries.push(entry);
        if let Some(position) = agreed {
            // Store the position in the Raft log in the same write as the changes. So after a crash, either both are on
            // disk or neither.
            self.position =
                Some(Row::Setting(SettingKey::RaftPosition, Some(Arc::new(Setting::RaftPosition(position)))));
        }
    }

    /// If one of `steps` takes a right away, lets them begin with the removal of all stored subscriptions.
    fn void_subscriptions(&self, steps: &mut Vec<Step>, registry: &Registry) {
        let ends_rights = |step: &Step| match step {
            Step::Row { row: Row::Setting(key, new), .. } => registry.settings().would_end_rights(key, new.as_deref()),
            _ => false,
        };
        if steps.iter().any(ends_rights) {
            let new = self.rows().filter_map(|row| match row {
                Row::Subscription(key, Some(_)) => Some(key.clone()),
                _ => None,
            });
            let keys = registry.subscriptions().keys().into_iter().chain(new);
            steps.splice(..0, keys.map(|key| Step::row(Row::Subscription(key, None))));
        }
    }

    /// Returns the outcome that the last command has if its rows are stored.
    pub(super) fn last_outcome(&self) -> Result<Outcome> {
        self.entries.last().map_or(Ok(Outcome::Done), |entry| entry.outcome.clone())
    }

    /// Returns the number of commands.
    pub(super) fn len(&self) -> usize {
        self.entries.len()
    }

    /// Iterates over the rows to store, in the order in which they have to be written.
    pub(super) fn rows(&self) -> impl Iterator<Item = &Row> {
        self.entries.iter().flat_map(Entry::rows).chain(&self.position)
    }

    /// Iterates over the steps that [`apply`](Self::apply) will carry out.
    pub(super) fn accepted_steps(&self, stored: &Stored) -> impl Iterator<Item = &Step> {
        self.entries.iter().filter(|entry| entry.refusal(stored).is_none()).flat_map(|entry| &entry.steps)
    }

    /// Lets the commands that need no write succeed although the store is broken. A repeated registration always
    /// does, because it is a sign of life. Others only do if the disk has all rows (`is_complete`). Otherwise, the removal
    /// of an instance that has only expired in memory would succeed, and a restart would bring the instance back.
    pub(super) fn spare_unchanged(&mut self, is_complete: bool) {
        let renews = |step: &Step| matches!(step, Step::Renew(_) | Step::NotifyInstance { renew: true, .. });
        for entry in &mut self.entries {
            if entry.rows().next().is_none() && (is_complete || entry.steps.iter().any(renews)) {
                entry.needs_store = false;
            }
        }
    }

    /// Returns the number of rows to store.
    pub(super) fn row_count(&self) -> usize {
        self.row_count + usize::from(self.position.is_some())
    }

    /// Writes the rows of the batch to disk. If all rows are subscriptions, they are only queued for the next write,
    /// because nobody waits for them. If a subscription gets lost in a power cut, its client subscribes again within
    /// seconds.
    pub(super) fn append_to(&self, store: &mut Store) -> Result<(), StoreError> {
        let can_wait = self.rows().all(|row| matches!(row, Row::Subscription(..)));
        if can_wait { Ok(store.append_later(self.rows())?) } else { store.append(self.rows()) }
    }

    /// Applies the batch to the registry, and counts the results of the commands in `status`.
    ///
    /// If the store is broken, commands that must be stored have no effect, and their callers get an error.
    pub(super) fn apply(
        self,
        registry: &Registry,
        now_ms: u64,
        stored: &Stored,
        status: &Status,
        mut recorder: Option<Recorder<'_>>,
    ) -> Effects {
        let mut effects = Effects::default();
        for entry in self.entries {
            let refusal = entry.refusal(stored);
            status.count_command(entry.name, entry.result(refusal.is_some()));
            let outcome = match refusal {
                Some(error) => entry.outcome.and(Err(error.clone())),
                None => {
                    if !matches!(stored, Stored::Yes) {
                        effects.unstored.extend(entry.rows().cloned());
                    }
                    if entry.is_lasting {
                        status.note_lasting_change(now_ms);
                    }
                    let user = entry.deed.author.as_ref().and_then(|author| author.user.as_deref());
                    let apply = |step| apply(step, entry.cause, user, registry, now_ms);
                    effects.changes.extend(entry.steps.into_iter().filter_map(|step| match &mut recorder {
                        Some(recorder) => recorder.watch(step, &entry.deed, registry, apply),
                        None => apply(step),
                    }));
                    entry.lines.iter().for_each(|line| line.log(user));
                    entry.outcome
                }
            };
            effects.answers.extend(entry.waiter.map(|waiter| (waiter, outcome)));
        }
        if let Some(position) = self.position {
            if !matches!(stored, Stored::Yes) {
                effects.unstored.push(position.clone());
            }
            registry.apply(position, now_ms, false);
        }
        effects
    }
}
