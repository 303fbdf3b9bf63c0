//! Lets callers read the journal. A caller only sees entries about things that they have the right to read.
//!
//! Reading blocks until the journal's thread has answered, so it is slow work.

use std::sync::Arc;

use super::configurations::unknown;
use super::namespaces::Sight;
use super::{Admitted, App};
use crate::api::accounts::directory::grantees;
use crate::api::values;
use crate::api::values::troubles::{KEY, LOCKED_OUT, MISREAD, UNFILLED};
use crate::auth::access::{Access, Action, LOGGED_IN, Names, READ, READ_ACCOUNTS};
use crate::commit::date_ms;
use crate::error::{Error, Result};
use crate::journal::{Condition, Visible};
pub(crate) use crate::journal::{Filter, Host, Look, MAX_PAGE, Page, Past, Timeline};
use crate::model::ServiceKey;
use crate::model::journal::{self, Entry, Kind, Subject};

pub(crate) fn condition(app: &App) -> Condition {
    app.journal.condition()
}

pub(super) fn may_see(app: &App, admitted: &Admitted, subject: &Subject) -> bool {
    let access = match subject.kind {
        Kind::Instance | Kind::Service | Kind::Outage | Kind::Incident => READ,
        // Only the entry says which of the two was asked for.
        Kind::Miss => {
            let as_kind = |kind| may_see(app, admitted, &Subject { kind, ..subject.clone() });
            return as_kind(Kind::Service) || as_kind(Kind::Configuration);
        }
        Kind::Configuration => Access::Configuration(Action::Read),
        Kind::Account => READ_ACCOUNTS,
        Kind::Trouble if subject.name == grantees::ALERT => READ_ACCOUNTS,
        Kind::Namespace => return Sight::of(app, admitted).has(&subject.namespace),
        Kind::Value => return values::rights::may_know(app, admitted, &subject.namespace, &subject.name),
        Kind::Trouble if [unknown::ALERT, UNFILLED, MISREAD, KEY, LOCKED_OUT].contains(&&*subject.name) => {
            return Sight::of(app, admitted).has_all();
        }
        Kind::Switch | Kind::Node | Kind::Trouble => LOGGED_IN,
    };
    let Subject { namespace, group, name, .. } = subject;
    admitted.would_have(app, access, || Names { namespace, service: format!("{group}@@{name}").into() })
}

/// Refuses a time in the future. One ms is tolerated, because a client may round its clock up.
fn check_past(name: &str, at_ms: u64) -> Result<()> {
    let now_ms = date_ms();
    if at_ms <= now_ms + 1 {
        return Ok(());
    }
    Err(Error::Input(format!(
        "{name}={at_ms} is in the future: the clock of this node shows {now_ms} (Unix time in ms)"
    )))
}

/// Returns one page of the entries that pass `filter`.
pub(crate) fn entries(app: &Arc<App>, admitted: &Admitted, filter: Filter) -> Result<Page> {
    check_past("from", filter.from_ms.unwrap_or_default())?;
    if filter.from_ms.zip(filter.to_ms).is_some_and(|(from_ms, to_ms)| from_ms > to_ms) {
        return Err(Error::Input("from must not be later than to".into()));
    }
    let sees_totals = Sight::of(app, admitted).has_all();
    let (reader, admitted) = (app.clone(), admitted.clone());
    let visible: Visible = Box::new(move |subject| may_see(&reader, &admitted, subject));
    let mut page = app.journal.read(move |database| database.page(&filter, &visible))?;
    if !sees_totals {
        // A start counts the instances of all namespaces.
        let starts = page.entries.iter_mut().filter(|entry| entry.action == journal::Action::Started);
        starts.for_each(|entry| entry.detail.clear());
    }
    Ok(page)
}

/// Returns the number of the change of a configuration that `entry` is about, if the history still has it.
pub(crate) fn revision(app: &App, entry: &Entry) -> Option<u64> {
    let (key, number) = entry.subject.configuration().zip(entry.reference)?;
    app.registry.configurations().revision(&key, number).map(|_| number)
}

/// Returns the list of a service as it was at `at_ms`, or as it is now.
pub(crate) fn past(app: &App, admitted: &Admitted, key: ServiceKey, at_ms: Option<u64>) -> Result<Past> {
    admitted.require(app, READ, || Names::of(&key))?;
    check_past("at", at_ms.unwrap_or_default())?;
    app.journal.read(move |database| database.past(&key, at_ms.unwrap_or(u64::MAX).min(database.until_ms())))
}

/// Returns the changes of a service in the `span_ms` up to `to_ms`, or up to now.
pub(crate) fn timeline(
    app: &App,
    admitted: &Admitted,
    key: ServiceKey,
    span_ms: u64,
    to_ms: Option<u64>,
) -> Result<Timeline> {
    admitted.require(app, READ, || Names::of(&key))?;
    app.journal.read(move |database| {
        let to_ms = to_ms.unwrap_or(u64::MAX).min(database.until_ms());
        database.timeline(&key, to_ms.saturating_sub(span_ms), to_ms)
    })
}
