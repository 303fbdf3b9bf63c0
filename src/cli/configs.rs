//! Carries out `nacre configs`, which shows, checks, compares, applies, pulls, undoes and rolls back configurations.
//!
//! The command reads its source, and the server makes the plan (`api::configurations::change_sets`). An apply sends the
//! same request once more, with the tokens of the plan that it has shown.

mod check;
pub(crate) mod flags;
mod get;
mod history;
mod listeners;
mod name;
mod pull;
mod screen;
mod server;
mod sources;

use serde_json::json;

use crate::cli::configs::flags::{ChangeFlags, ConfigsCommand, ConfigsFlags, WaitFlags};
use crate::cli::wait::Watch;
use crate::error::{Error, Refusal, Result};
use crate::model::DEFAULT_NAMESPACE;
use crate::model::plural::counted;
use crate::model::verdict::Verdict;
use crate::wire::archive::layout;
use crate::wire::change_set::{Action, Listed, Options, Origin, Plan, Request};
use crate::wire::source::{Choice, Source};
use screen::Screen;
use server::Server;

/// How many configurations of a namespace `list` names. The answer has their content too, so it could be large.
const NAMES_SHOWN: usize = 20;

/// Runs a subcommand. The verdict is bad if `check` or `diff` finds something, if a named configuration is
/// missing, if somebody declines or overtakes a plan, or if listeners stay behind.
///
/// # Errors
/// The flags or the source are wrong, a key is refused, or the server can't be used.
pub(crate) fn run(flags: &ConfigsFlags) -> Result<Verdict> {
    let mut screen = Screen::new(flags.json, flags.has_colours());
    let options = Options { diffs: flags.shows_texts(), ..Options::default() };
    match &flags.command {
        ConfigsCommand::Get { name, filled } => get::run(flags, name, *filled),
        ConfigsCommand::History(name) => history::list(flags, name),
        ConfigsCommand::Rollback { name, version, force, wait } => {
            history::roll_back(flags, name, *version, *force, wait, &mut screen)
        }
        ConfigsCommand::Listeners(name) => listeners::run(flags, name),
        ConfigsCommand::Check(source) => check::run(sources::to_check(flags, source)?, &mut screen),
        ConfigsCommand::Diff { source, prune, no_gitignore } => {
            let options = Options { prune: *prune, read_only: true, ..options };
            let server = connect(flags, &mut screen).map_err(|error| sources::first_error(flags, source, error))?;
            let request = sources::request(&server, flags, source, options, !no_gitignore)?;
            let mut plan = server.plan(&request)?;
            sources::ignored_changes(&request, &mut plan).for_each(sources::warn_of_ignored);
            screen.plan(&plan);
            let (verdict, refusals) = (Verdict::of(plan.changes_nothing()), check_refusals(&plan));
            screen.result(plan, false, json!({}));
            refusals.map(|()| verdict)
        }
        ConfigsCommand::Apply { source, prune, no_gitignore, publish_ignored, no_check, force, change } => {
            let message = change.message.clone();
            let options = Options { prune: *prune, strict: !no_check, force: *force, message, ..options };
            let server = connect(flags, &mut screen).map_err(|error| sources::first_error(flags, source, error))?;
            let request = sources::request(&server, flags, source, options, !no_gitignore)?;
            let mut plan = server.plan(&request)?;
            if !publish_ignored {
                sources::ignored_changes(&request, &mut plan).for_each(sources::refuse_ignored);
            }
            apply(&server, flags, (request, plan), change, &mut screen)
        }
        ConfigsCommand::Undo { number, only, force, change } => {
            let server = connect(flags, &mut screen)?;
            let namespace = flags.namespace.as_deref().map(|text| server.id_in_change_sets(text)).transpose()?;
            let choice = Choice { namespace, only: server.patterns_with_ids(only)?, ..Choice::default() };
            let options = Options { force: *force, message: change.message.clone(), ..options };
            let request = Request::new(Origin::Undo(*number), choice, options);
            let plan = server.plan(&request)?;
            apply(&server, flags, (request, plan), change, &mut screen)
        }
        ConfigsCommand::Pull { folder, only, prune } => {
            let folder = pull::Folder::open(folder)?;
            let server = connect(flags, &mut screen)?;
            let namespace =
                server.id_of(flags.namespace.as_deref().or(folder.namespace()).unwrap_or(DEFAULT_NAMESPACE))?;
            let choice = Choice {
                namespace: Some(namespace.clone()),
                only: server.patterns_with_ids(only)?,
                ..Choice::default()
            }
            .checked()?;
            let mut source = match server.source(&namespace, &choice) {
                // An empty namespace can begin a folder. It never empties one, because the server may be the wrong one.
                Err(Error::Input(_)) if server.namespaces.is_empty(&namespace) && !folder.has_items() => {
                    Source::default()
                }
                source => source?,
            };
            if flags.namespace.is_none() && folder.has_empty_manifest() {
                source.note_gap(layout::EMPTY_MANIFEST);
            }
            pull::run(&source, &folder, (&choice, *prune), flags.yes, &mut screen)
        }
        ConfigsCommand::Log | ConfigsCommand::List => {
            let server = connect(flags, &mut screen)?;
            let namespace = flags.namespace.as_deref().map(|text| server.id_in_change_sets(text)).transpose()?;
            let sets: Vec<Listed> = server.change_sets(namespace.as_deref())?;
            screen.change_sets(&sets);
            if matches!(flags.command, ConfigsCommand::List) {
                name_configurations(&server, namespace, &screen);
            }
            Ok(Verdict::Good)
        }
    }
}

/// Logs in to the server, and gives the screen its names of namespaces.
fn connect(flags: &ConfigsFlags, screen: &mut Screen) -> Result<Server> {
    Server::of(flags).inspect(|server| screen.namespaces = server.namespaces.clone())
}

/// Names the first configurations of one namespace, or of all. Scripts read the change sets that `list` prints, so these
/// lines go to standard error, and a namespace that can't be read is no failure.
fn name_configurations(server: &Server, namespace: Option<String>, screen: &Screen) {
    for id in namespace.map_or_else(|| server.namespaces.ids(), |id| vec![id]) {
        let shown = server.namespaces.shown(&id);
        match server.first_names(&id, NAMES_SHOWN) {
            Ok((_, 0)) => {}
            Ok((names, total)) => {
                screen.remark(&format!("the namespace {shown} has {}:", counted(total, "configuration")));
                names.iter().for_each(|name| screen.item(name));
                if total > names.len() {
                    screen.item(&format!("and {} more", total - names.len()));
                }
            }
            Err(error) => screen.remark(&format!("the namespace {shown} can't be read: {}", error.message())),
        }
    }
    screen.remark("the console shows all configurations, and `nacre configs pull DIR` writes them to files");
}

fn check_refusals(plan: &Plan) -> Result<()> {
    let Some(first) = plan.entries.iter().find_map(|entry| entry.refusal()) else { return Ok(()) };
    let others = plan.count(Action::Refused) - 1;
    let more = if others > 0 { format!(" (and {others} more)") } else { String::new() };
    Err(Error::Input(format!("nothing was applied: {first}{more}")))
}

fn apply(
    server: &Server,
    flags: &ConfigsFlags,
    (mut request, plan): (Request, Plan),
    change: &ChangeFlags,
    screen: &mut Screen,
) -> Result<Verdict> {
    carry_out(server, flags, plan, &change.wait, screen, |plan| {
        request.options.seen = Some(plan.entries.iter().map(|entry| entry.token.clone()).collect());
        Ok(server.apply(&request)?.change_set)
    })
}

/// Returns the keys that `plan` changes. If there are none, an earlier run may have given up its wait, so all keys count.
fn watched_keys(plan: &Plan) -> Vec<String> {
    let watched = plan.entries.iter().filter(|entry| entry.action != Action::Unchanged || plan.changes_nothing());
    let mut keys: Vec<String> = watched.map(|entry| entry.name()).collect();
    keys.dedup();
    keys
}

/// Shows a plan, asks, and lets `send` make its changes. That returns the number of the change set, if it knows one.
fn carry_out(
    server: &Server,
    flags: &ConfigsFlags,
    mut plan: Plan,
    wait: &WaitFlags,
    screen: &mut Screen,
    send: impl FnOnce(&Plan) -> Result<Option<u64>>,
) -> Result<Verdict> {
    screen.asks(!flags.yes && !plan.changes_nothing());
    screen.plan(&plan);
    if let Err(error) = check_refusals(&plan) {
        screen.result(plan, false, json!({}));
        return Err(error);
    }
    let changes = !plan.changes_nothing();
    if changes && !flags.yes && !screen.confirm("Apply this plan?")? {
        screen.remark("nothing was applied");
        screen.result(plan, false, json!({}));
        return Ok(Verdict::Bad);
    }
    let audience = |keys: &[String]| server.audience(keys);
    let watch = wait.wait.then(|| Watch::begin(&audience, watched_keys(&plan))).transpose()?;
    if changes {
        match send(&plan) {
            Ok(change_set) => plan.change_set = change_set,
            Err(error) if Refusal::of(&error) == Some(Refusal::OutdatedPlan) => {
                screen.remark(error.message());
                screen.result(plan, false, json!({ "conflict": error.message() }));
                return Ok(Verdict::Bad);
            }
            Err(error) => return Err(error),
        }
        screen.applied(plan.change_set);
    }
    let Some(watch) = watch else {
        screen.result(plan, changes, json!({}));
        return Ok(Verdict::Good);
    };
    let (count, behind) = watch.finish(wait.timeout);
    screen.listeners(count, &behind);
    screen.result(plan, changes, json!({ "listeners": count, "behind": behind }));
    Ok(Verdict::of(behind.is_empty()))
}
