//! Carries out `nacre configs`, which checks, compares, applies, pulls and undoes configurations.
//!
//! The command reads its source, and the server makes the plan (`api::configurations::change_sets`). An apply sends the
//! same request once more, with the tokens of the plan that it has shown.

mod check;
pub(crate) mod flags;
mod pull;
mod screen;
mod server;
mod wait;

use std::io;

use serde_json::json;

use crate::cli::configs::flags::{ChangeFlags, ConfigsCommand, ConfigsFlags, SourceFlags};
use crate::cli::exit::Verdict;
use crate::error::{Error, Refusal, Result};
use crate::import;
use crate::model::DEFAULT_NAMESPACE;
use crate::wire::archive::layout;
use crate::wire::change_set::{Action, Listed, Options, Origin, Plan, Request};
use crate::wire::source::{Choice, Reach, Source};
use screen::Screen;
use server::Server;

/// A source that begins like this is a namespace of the server.
const NAMESPACE_PREFIX: &str = "namespace:";

/// Runs a subcommand. The verdict is bad if `check` or `diff` finds something, if somebody declines or overtakes an
/// apply, or if listeners stay behind.
///
/// # Errors
/// The flags or the source are wrong, a key is refused, or the server can't be used.
pub fn run(flags: &ConfigsFlags) -> Result<Verdict> {
    let mut screen = Screen::new(flags.json, flags.has_colours(crate::os::process::shows_colours(&io::stdout())));
    let options = Options { diffs: !flags.no_texts, ..Options::default() };
    match &flags.command {
        ConfigsCommand::Check(source) => {
            let choice = choice_of(flags, source)?;
            let source = match namespace_in(source)? {
                Some(from) => Server::of(flags)?.source(from, &choice)?,
                None => read(source, &choice)?,
            };
            check::run(source, &mut screen)
        }
        ConfigsCommand::Diff { source, prune, no_gitignore } => {
            let options = Options { prune: *prune, read_only: true, ..options };
            let mut request = request_of(flags, source, options, !no_gitignore)?;
            let plan = Server::of(flags)?.plan(&mut request)?;
            screen.plan(&plan);
            let (verdict, refusals) = (verdict_of(plan.changes_nothing()), check_refusals(&plan));
            screen.result(plan, false, json!({}));
            refusals.map(|()| verdict)
        }
        ConfigsCommand::Apply { source, prune, no_gitignore, no_check, change } => {
            let options = Options { prune: *prune, strict: !no_check, ..options };
            let request = request_of(flags, source, options, !no_gitignore)?;
            apply(flags, request, change, &mut screen)
        }
        ConfigsCommand::Undo { number, only, force, change } => {
            let choice = Choice { namespace: flags.namespace.clone(), only: only.clone(), ..Choice::default() };
            let request = Request::new(Origin::Undo(*number), choice, Options { force: *force, ..options });
            apply(flags, request, change, &mut screen)
        }
        ConfigsCommand::Pull { folder, only, prune } => {
            let folder = pull::Folder::open(folder)?;
            let namespace = flags.namespace.as_deref().or(folder.namespace()).unwrap_or(DEFAULT_NAMESPACE);
            let choice =
                Choice { namespace: Some(namespace.to_owned()), only: only.clone(), ..Choice::default() }.checked()?;
            let mut source = Server::of(flags)?.source(namespace, &choice)?;
            if flags.namespace.is_none() && folder.has_empty_manifest() {
                source.note_gap(layout::EMPTY_MANIFEST);
            }
            pull::run(&source, &folder, (&choice, *prune), flags.yes, &mut screen)
        }
        ConfigsCommand::Log => {
            let sets: Vec<Listed> = Server::of(flags)?.change_sets(flags.namespace.as_deref())?;
            screen.change_sets(&sets);
            Ok(Verdict::Good)
        }
    }
}

fn verdict_of(is_good: bool) -> Verdict {
    if is_good { Verdict::Good } else { Verdict::Bad }
}

fn choice_of(flags: &ConfigsFlags, source: &SourceFlags) -> Result<Choice> {
    let SourceFlags { only, group, from_namespace, dialect, .. } = source.clone();
    Choice { namespace: flags.namespace.clone(), from_namespace, group, only, dialect, is_preload: false }.checked()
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
fn read(flags: &SourceFlags, choice: &Choice) -> Result<Source> {
    let is_url = |source: &&str| source.starts_with("http://") || source.starts_with("https://");
    let Some(url) = flags.source.to_str().filter(is_url) else { return import::of_path(&flags.source, choice) };
    let from = choice.from_namespace.as_deref().or(choice.namespace.as_deref()).unwrap_or(DEFAULT_NAMESPACE);
    let source = Server::other(url, flags)?.source(from, choice)?;
    let namespace = Some(choice.namespace.clone().unwrap_or_else(|| from.to_owned()));
    source.aim(&Choice { namespace, from_namespace: None, ..choice.clone() })
}

fn request_of(flags: &ConfigsFlags, source: &SourceFlags, options: Options, heeds_git: bool) -> Result<Request> {
    let choice = choice_of(flags, source)?;
    let origin = match namespace_in(source)? {
        Some(from) => Origin::Namespace(from.to_owned()),
        None => {
            // What the server doesn't need is not sent, because release 0.2 would refuse it.
            let mut source = read(source, &choice)?;
            source.of_applications.clear();
            source.past.clear();
            source.reach.git.retain(|_| heeds_git);
            if !options.prune {
                source.reach = Reach { ignores_all: source.reach.ignores_all, ..Reach::default() };
            }
            Origin::Texts(source.into())
        }
    };
    Ok(Request::new(origin, Choice { dialect: None, ..choice }, options))
}

fn check_refusals(plan: &Plan) -> Result<()> {
    let Some(first) = plan.entries.iter().find_map(|entry| entry.refusal()) else { return Ok(()) };
    let others = plan.count(Action::Refused) - 1;
    let more = if others > 0 { format!(" (and {others} more)") } else { String::new() };
    Err(Error::Input(format!("nothing was applied: {first}{more}")))
}

fn apply(flags: &ConfigsFlags, mut request: Request, change: &ChangeFlags, screen: &mut Screen) -> Result<Verdict> {
    request.options.message.clone_from(&change.message);
    let server = Server::of(flags)?;
    let mut plan = server.plan(&mut request)?;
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
    let watch = change.wait.then(|| wait::Watch::begin(&server, &plan)).transpose()?;
    if changes {
        request.options.seen = Some(plan.entries.iter().map(|entry| entry.token.clone()).collect());
        match server.apply(&request) {
            Ok(applied) => plan.change_set = applied.change_set,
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
    let (count, behind) = watch.finish(change.timeout);
    screen.listeners(count, &behind);
    screen.result(plan, changes, json!({ "listeners": count, "behind": behind }));
    Ok(verdict_of(behind.is_empty()))
}
