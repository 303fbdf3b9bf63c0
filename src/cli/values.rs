//! Carries out `nacre values`, which sets, lists, removes and reseals the values that configurations refer to.

use std::io::{self, IsTerminal as _};

use serde::de::DeserializeOwned;
use serde_json::Value;

use super::remote::{self, Remote, ServerFlags, target};
use super::terminal;
use crate::client::Reply;
use crate::client::endpoint::Fault;
use crate::client::namespaces::Namespaces;
use crate::error::{Error, Result};
use crate::model::configuration::value::{MAX_VALUE_BYTES, SHARED};
use crate::model::plural::counted;
use crate::model::verdict::Verdict;
use crate::model::{DEFAULT_NAMESPACE, encoding};
use crate::wire::json;
use crate::wire::values::{Listed, MASK, Resealed, Set, Setting, State, check_name};

const PATH: &str = "/v1/cs/values";

pub(super) const HELP: &str = "\
A configuration refers to a value as ${nacre.value.NAME}. Applications get the value in its place.

Examples:
  nacre values set db-host db.prod.example -n prod   set a plain value
  nacre values set db-password --secret -n prod      ask for a secret, or read standard input
  nacre values set region eu-west --shared           set a value for all namespaces
  nacre values list -n prod                          list values, also the missing ones

Exit codes: 0 on success, 1 if there is no value to remove or a secret can't be resealed, 2 for an error.";

/// Flags of `nacre values`.
#[derive(Debug, clap::Args)]
pub(super) struct ValuesFlags {
    #[command(subcommand)]
    command: ValuesCommand,
    #[command(flatten)]
    server: ServerFlags,
    /// Name or id of the namespace [default: public]
    #[arg(long, short = 'n', global = true, value_name = "NAME", value_parser = remote::namespace)]
    namespace: Option<String>,
    /// Use the shared values, which hold in all namespaces
    #[arg(long, global = true)]
    shared: bool,
    /// Print the result as JSON
    #[arg(long, global = true)]
    json: bool,
}

#[derive(Debug, clap::Subcommand)]
enum ValuesCommand {
    /// Set a value, and send it to the applications that use it
    Set {
        /// Name of the value: letters, digits, -, _ and .
        name: String,
        /// Text of the value [default: standard input, without blanks before line ends, and without the last line ends]
        #[arg(allow_negative_numbers = true)]
        text: Option<String>,
        /// Encrypt the value, and never show it
        #[arg(long)]
        secret: bool,
        /// Set a secret even if a listening application may not read it
        #[arg(long)]
        force: bool,
    },
    /// List the values of a namespace, with the configurations that use them
    List,
    /// Remove a value that no configuration uses
    Remove {
        /// Name of the value
        name: String,
        /// Remove a value in use if a shared one takes its place
        #[arg(long)]
        force: bool,
    },
    /// Encrypt all secrets with the node's first key
    Reseal,
}

/// The verdict is bad if there is no value to remove, or if the node lacks the key of a secret to reseal.
pub(super) fn run(flags: &ValuesFlags) -> Result<Verdict> {
    let is_reseal = matches!(flags.command, ValuesCommand::Reseal);
    if flags.shared && flags.namespace.is_some() {
        return Err(Error::Input("a shared value holds in all namespaces; leave out --shared or --namespace".into()));
    } else if is_reseal && (flags.shared || flags.namespace.is_some()) {
        return Err(Error::Input("reseal covers the secrets of all namespaces; name none".into()));
    }
    let remote = Remote::find(&flags.server)?;
    let own = remote.enter(flags.namespace.as_deref())?;
    let namespace = if flags.shared { SHARED } else { &own };
    let named = flags.namespace.as_deref().unwrap_or(DEFAULT_NAMESPACE);
    let place = if flags.shared { "all namespaces".to_owned() } else { format!("the namespace {named}") };
    let show = |answer: String, text: String| terminal::print(&if flags.json { answer } else { text });
    match &flags.command {
        ValuesCommand::Set { name, text, secret, force } => {
            check_name(name)?;
            let text = text.clone().map_or_else(|| ask(name), Ok)?;
            let setting =
                Setting { namespace_id: namespace.into(), name: name.clone(), text, secret: *secret, force: *force };
            let set: Set = read(&remote, remote.client.post_json(PATH, json::to_vec(&setting)))?;
            set.warnings.iter().for_each(|warning| terminal::remark(warning));
            warn_of_unknown(&remote, namespace, set.configurations);
            let (noun, users) =
                (if set.secret { "secret" } else { "value" }, counted(set.configurations, "configuration"));
            show(
                terminal::json(&set),
                terminal::sentence(&format!("The {noun} {name} is set in {place}, for {users}.")),
            )?;
            Ok(Verdict::Good)
        }
        ValuesCommand::List => {
            let all: Vec<Listed> = read(&remote, remote.client.get(&target(PATH, &[("namespaceId", namespace)]))?)?;
            let scope = remote.client.user().map(|user| format!(", as far as {user} may see")).unwrap_or_default();
            let none = || terminal::sentence(&format!("No value is set in {place}{scope}."));
            let text = if all.is_empty() { none() } else { table(&all) };
            show(terminal::json(&all), text).map(|()| Verdict::Good)
        }
        ValuesCommand::Remove { name, force } => {
            let params = [("namespaceId", namespace), ("name", name), ("force", if *force { "true" } else { "false" })];
            let is_removed: bool = read(&remote, remote.client.delete(&target(PATH, &params)))?;
            let text = if is_removed {
                format!("The value {name} is removed from {place}.")
            } else {
                format!("No value {name} is set in {place}.")
            };
            show(terminal::json(&Value::from(is_removed)), terminal::sentence(&text)).map(|()| Verdict::of(is_removed))
        }
        ValuesCommand::Reseal => {
            let done: Resealed = read(&remote, remote.client.post_query(&format!("{PATH}/reseal")))?;
            done.lacking_key
                .iter()
                .for_each(|name| terminal::remark(&format!("the node lacks the key of {name}; set it anew")));
            show(terminal::json(&done), format!("Resealed {}.\n", counted(done.resealed, "secret")))?;
            Ok(Verdict::of(done.lacking_key.is_empty()))
        }
    }
}

/// Clients can use a namespace that nobody has created, but more often its name is mistyped.
fn warn_of_unknown(remote: &Remote, namespace: &str, users: usize) {
    if users > 0 || [SHARED, DEFAULT_NAMESPACE].contains(&namespace) {
        return;
    }
    let known = Namespaces::ask(&remote.client).ids();
    if !known.is_empty() && !known.iter().any(|id| id == namespace) {
        terminal::remark(&format!("nobody has created the namespace {namespace}; check its spelling"));
    }
}

/// Reads the text of a value from a person, or from a pipe or a file. A terminal never shows it, because the value may
/// be a secret even without `--secret`.
fn ask(name: &str) -> Result<String> {
    let unread = |error: io::Error| Error::Input(format!("the text can't be read from standard input: {error}"));
    let text = if io::stdin().is_terminal() {
        let terminal = console::Term::stderr();
        terminal
            .write_str(&format!("Text of {name} (not shown): "))
            .and_then(|()| terminal.read_secure_line())
            .map_err(unread)?
    } else {
        // The server names the limit. UTF-16 takes twice as many bytes.
        without_blank_ends(encoding::read_text(io::stdin().lock(), 4 * MAX_VALUE_BYTES as u64).map_err(unread)?)
    };
    if text.is_empty() {
        return Err(Error::Input("standard input has no text; for an empty value, give '' after the name".into()));
    }
    Ok(text)
}

/// Undoes what an editor or `echo` adds to a text. Input without any line end, as from `printf`, stays as it is.
fn without_blank_ends(saved: String) -> String {
    if !saved.contains(['\r', '\n']) {
        return saved;
    }
    let saved = saved.replace("\r\n", "\n");
    let lines: Vec<&str> = saved.split(['\r', '\n']).map(|line| line.trim_end_matches([' ', '\t'])).collect();
    lines.join("\n").trim_end_matches('\n').to_owned()
}

fn read<T: DeserializeOwned>(remote: &Remote, reply: Result<Reply, Fault>) -> Result<T> {
    match reply {
        Ok(reply) if reply.is_bad_request() => Err(Error::Input(reply.reason())),
        reply => remote.read(reply),
    }
}

fn table(all: &[Listed]) -> String {
    let row = |one: &Listed| {
        let (kind, text) = match one.kind {
            State::Plain => ("plain", one.text.as_deref()),
            State::Shared if one.overridden => ("shared, overridden", one.text.as_deref()),
            State::Shared => ("shared", one.text.as_deref()),
            State::Secret if one.lacks_key => ("secret, no key", Some(MASK)),
            State::Secret => ("secret", Some(MASK)),
            State::Missing => ("missing", None),
        };
        let users = match &one.used_by[..] {
            [] => "-".to_owned(),
            [only] => only.clone(),
            several => counted(several.len(), "configuration"),
        };
        let changed = one.time_ms.map_or_else(|| "-".to_owned(), terminal::time);
        [one.name.clone(), kind.to_owned(), text.unwrap_or("-").to_owned(), changed, users]
    };
    terminal::table(["NAME", "KIND", "TEXT", "CHANGED", "USED BY"], all.iter().map(row))
}
