//! Carries out `nacre values`, which manages the values that configurations refer to, and the key of the secrets among them.

mod key;
mod text;

use serde::de::DeserializeOwned;
use serde_json::{Value, json};

use super::configs::flags::WaitFlags;
use super::remote::{self, Remote, ServerFlags, target};
use super::terminal;
use super::wait::{self, Watch};
use crate::client::Reply;
use crate::client::endpoint::Fault;
use crate::client::namespaces::Namespaces;
use crate::error::{Error, Result};
use crate::model::DEFAULT_NAMESPACE;
use crate::model::configuration::value::SHARED;
use crate::model::plural::counted;
use crate::model::verdict::Verdict;
use crate::wire::json;
use crate::wire::values::{Listed, MASK, Resealed, Set, Setting, State, check_name};

const PATH: &str = "/v1/cs/values";

pub(super) const HELP: &str = "\
A configuration refers to a value as ${nacre.value.NAME}. Applications get the value in its place.

Examples:
  nacre values set db-host db.prod.example -n prod   set a plain value
  nacre values key                                   make the key for secrets, in the node's home directory
  nacre values set db-password --secret -n prod      ask for a secret, or read standard input
  nacre values set region eu-west --shared           set a value for all namespaces
  nacre values undo db-password -n prod              bring the previous text back
  nacre values list -n prod                          list values, also the missing ones

Exit codes:
  0  success
  1  there is no value to remove; a secret can't be resealed; listeners stay behind after --wait
  2  an error";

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
    Set(SetFlags),
    /// Bring back the previous text of a value, also after its removal
    Undo {
        /// Name of the value
        name: String,
        /// Bring back a secret even if a listening application may not read it
        #[arg(long)]
        force: bool,
        #[command(flatten)]
        wait: WaitFlags,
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
    /// Make the key for secrets, in the home directory of a node
    Key {
        /// Append a further key to those that the node has
        #[arg(long)]
        add: bool,
    },
}

#[derive(Debug, clap::Args)]
struct SetFlags {
    /// Name of the value: letters, digits, dots, - and _
    name: String,
    /// Text of the value, or - for standard input [default: standard input]
    ///
    /// From standard input, blanks before line ends are dropped, and so are the last line ends. A new value then needs
    /// --secret or --plain.
    #[arg(allow_negative_numbers = true)]
    text: Option<String>,
    /// Encrypt the value, and never show it
    #[arg(long)]
    secret: bool,
    /// Store the value unencrypted, and show it to readers of configurations
    #[arg(long, conflicts_with = "secret")]
    plain: bool,
    /// Set a secret even if a listening application may not read it
    #[arg(long)]
    force: bool,
    #[command(flatten)]
    wait: WaitFlags,
}

/// The verdict is bad if there is no value to remove, if the node lacks the key of a secret to reseal, or if listeners
/// stay behind.
pub(super) fn run(flags: &ValuesFlags) -> Result<Verdict> {
    let is_for_all = matches!(flags.command, ValuesCommand::Reseal | ValuesCommand::Key { .. });
    if flags.shared && flags.namespace.is_some() {
        return Err(Error::Input("a shared value holds in all namespaces; leave out --shared or --namespace".into()));
    } else if is_for_all && (flags.shared || flags.namespace.is_some()) {
        return Err(Error::Input("this covers the secrets of all namespaces; name none".into()));
    }
    match &flags.command {
        ValuesCommand::Set(set) => Visit::begin(flags)?.set(set),
        ValuesCommand::Undo { name, force, wait } => Visit::begin(flags)?.undo(name, *force, wait),
        ValuesCommand::List => Visit::begin(flags)?.list(),
        ValuesCommand::Remove { name, force } => Visit::begin(flags)?.remove(name, *force),
        ValuesCommand::Reseal => Visit::begin(flags)?.reseal(),
        ValuesCommand::Key { add } => {
            let (file, advice) = key::make(flags.server.local_home()?, *add)?;
            flags.show(&json!({ "file": file.to_string_lossy() }), advice).map(|()| Verdict::Good)
        }
    }
}

impl ValuesFlags {
    fn show(&self, answer: &impl serde::Serialize, text: String) -> Result<()> {
        terminal::print(&if self.json { terminal::json(answer) } else { text })
    }
}

/// A command that has logged in to its server.
struct Visit<'f> {
    flags: &'f ValuesFlags,
    remote: Remote,
    /// The id of the namespace, or `*` for the shared values.
    namespace: String,
    /// What messages call that.
    place: String,
}

impl<'f> Visit<'f> {
    fn begin(flags: &'f ValuesFlags) -> Result<Self> {
        let remote = Remote::find(&flags.server)?;
        let own = remote.enter(flags.namespace.as_deref())?;
        let named = flags.namespace.as_deref().unwrap_or(DEFAULT_NAMESPACE);
        let place = if flags.shared { "all namespaces".to_owned() } else { format!("the namespace {named}") };
        Ok(Self { flags, remote, namespace: if flags.shared { SHARED.to_owned() } else { own }, place })
    }

    fn all(&self) -> Result<Vec<Listed>> {
        read(&self.remote, self.remote.client.get(&target(PATH, &[("namespaceId", &self.namespace)]))?)
    }

    fn target_of(&self, path: &str, name: &str, force: bool) -> String {
        let force = if force { "true" } else { "false" };
        target(path, &[("namespaceId", &self.namespace), ("name", name), ("force", force)])
    }

    /// Returns the hint that the user may be unable to see a value.
    fn scope(&self) -> String {
        self.remote.client.user().map(|user| format!(", as far as {user} may see")).unwrap_or_default()
    }

    fn set(&self, flags: &SetFlags) -> Result<Verdict> {
        let name = &flags.name;
        check_name(name)?;
        let given = flags.text.clone().filter(|text| text != "-");
        let mut secret = flags.secret;
        if flags.plain || given.is_none() && !secret {
            let is_own = |one: &Listed| one.name == *name && (one.kind != State::Shared || self.flags.shared);
            match self.all()?.into_iter().find(is_own).map(|one| one.kind) {
                Some(State::Secret) if flags.plain => {
                    return Err(Error::Input(format!("{name} is a secret, and stays one until it is removed")));
                }
                // It is still sent as a secret if somebody removes it while its text is typed.
                Some(State::Secret) => secret = true,
                None | Some(State::Missing) if !flags.plain => {
                    let (place, scope) = (&self.place, self.scope());
                    return Err(Error::Input(format!(
                        "no value {name} is set in {place}{scope}; check the name and --namespace, or create it with \
                         --secret or --plain"
                    )));
                }
                None | Some(State::Missing | State::Plain | State::Shared) => {}
            }
        }
        let text = given.map_or_else(|| text::ask(name), Ok)?;
        let namespace_id = self.namespace.clone();
        let setting = Setting { namespace_id, name: name.clone(), text, secret, force: flags.force };
        self.change(name, "is set", &flags.wait, || self.remote.client.post_json(PATH, json::to_vec(&setting)))
    }

    fn undo(&self, name: &str, force: bool, wait: &WaitFlags) -> Result<Verdict> {
        let target = self.target_of(&format!("{PATH}/undo"), name, force);
        self.change(name, "has its previous text again", wait, || self.remote.client.post_query(&target))
    }

    /// Lets `send` give a value another text, and reports that with this `verb`.
    fn change(
        &self,
        name: &str,
        verb: &str,
        flags: &WaitFlags,
        send: impl FnOnce() -> Result<Reply, Fault>,
    ) -> Result<Verdict> {
        let remote = &self.remote;
        let audience = |keys: &[String]| read(remote, remote.client.post_json("/v1/cs/audience", json::to_vec(&keys)));
        let mut users = Vec::new();
        let mut watch = None;
        if flags.wait {
            users.extend(self.all()?.into_iter().filter(|one| one.name == name).flat_map(|one| one.used_by));
            watch = Some(Watch::begin(&audience, users.clone())?);
        }
        let set: Set = read(remote, send())?;
        set.warnings.iter().for_each(|warning| terminal::remark(warning));
        warn_of_unknown(remote, &self.namespace, set.configurations);
        let noun = if set.secret { "secret" } else { "value" };
        let count = counted(set.configurations, "configuration");
        let text = terminal::sentence(&format!("The {noun} {name} {verb} in {}, for {count}.", self.place));
        let Some(watch) = watch else { return self.flags.show(&set, text).map(|()| Verdict::Good) };
        if !self.flags.json {
            terminal::print(&text)?;
        }
        let (listeners, mut behind) = watch.finish(flags.timeout);
        if set.configurations > users.len() {
            let unseen = counted(set.configurations - users.len(), "configuration");
            behind.push(format!("the listeners of {unseen} that you may not read are not known"));
        }
        let mut lines = Vec::from_iter(behind.iter().map(|sentence| terminal::sentence(&format!("! {sentence}"))));
        lines.push(terminal::sentence(&wait::summary(listeners, &behind)));
        let Set { secret, configurations, warnings } = set;
        let answer = json!({
            "secret": secret, "configurations": configurations, "warnings": warnings, "listeners": listeners, "behind": behind
        });
        self.flags.show(&answer, lines.concat()).map(|()| Verdict::of(behind.is_empty()))
    }

    fn list(&self) -> Result<Verdict> {
        let all = self.all()?;
        let none = || terminal::sentence(&format!("No value is set in {}{}.", self.place, self.scope()));
        self.flags.show(&all, if all.is_empty() { none() } else { table(&all) }).map(|()| Verdict::Good)
    }

    fn remove(&self, name: &str, force: bool) -> Result<Verdict> {
        let is_removed: bool = read(&self.remote, self.remote.client.delete(&self.target_of(PATH, name, force)))?;
        let text = if is_removed {
            format!("The value {name} is removed from {}.", self.place)
        } else {
            format!("No value {name} is set in {}.", self.place)
        };
        self.flags.show(&Value::from(is_removed), terminal::sentence(&text)).map(|()| Verdict::of(is_removed))
    }

    fn reseal(&self) -> Result<Verdict> {
        let done: Resealed = read(&self.remote, self.remote.client.post_query(&format!("{PATH}/reseal")))?;
        for name in &done.lacking_key {
            terminal::remark(&format!("the node lacks the key of {name}; set it anew"));
        }
        self.flags.show(&done, format!("Resealed {}.\n", counted(done.resealed, "secret")))?;
        Ok(Verdict::of(done.lacking_key.is_empty()))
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
