//! Defines the flags of `nacre configs`.

use std::io::{self, IsTerminal as _};
use std::path::PathBuf;
use std::time::Duration;

use clap::ColorChoice;

use crate::cli::remote::{self, ServerFlags};
use crate::model::configuration::Dialect;
use crate::os::process::shows_colours;
use crate::settings::flags::dialect;
use crate::settings::span::span;

/// Text below the help of this command.
pub(crate) const HELP: &str = "\
Examples:
  nacre configs get shop.yaml --group SHOP             print one configuration
  nacre configs history shop.yaml                      list its versions, for a rollback
  nacre configs listeners shop.yaml                    show which clients have its newest content
  nacre configs pull configs --namespace prod          write a namespace to the directory configs
  nacre configs check configs                          find mistakes in names and syntax
  nacre configs diff configs --namespace prod          show what would change
  nacre configs apply configs --namespace prod --wait  change it, and wait for the applications
  nacre configs apply namespace:dev --namespace test   copy one namespace to another
  nacre configs apply config.sql                       load an SQL dump of Nacos, with its namespaces
  nacre configs undo 12                                take a change set back

Exit codes:
  0  check and diff have found nothing, or the command is done
  1  check has found mistakes or diff differences; a plan was declined or outdated; listeners stay behind after --wait;
     there is no such configuration
  2  an error; one line on standard error says what";

/// Flags of `nacre configs`.
#[derive(Debug, Clone, clap::Args)]
pub(crate) struct ConfigsFlags {
    #[command(subcommand)]
    pub(crate) command: ConfigsCommand,
    #[command(flatten)]
    pub(crate) server: ServerFlags,
    /// Name or id of the namespace on the server
    ///
    /// The default is that of the directory, or those of the source, or else public.
    #[arg(long, short = 'n', global = true, value_name = "NAME", value_parser = remote::namespace)]
    pub(crate) namespace: Option<String>,
    /// Ask no question
    #[arg(long, short, global = true)]
    pub(crate) yes: bool,
    /// Print the result as JSON
    #[arg(long, global = true)]
    pub(crate) json: bool,
    /// Print no part of a configuration's content or details, so that secrets stay out of logs
    #[arg(long, global = true, help_heading = "Output")]
    pub(crate) no_texts: bool,
    /// Print content and details even with --yes and without a terminal, where a plan otherwise only has names
    #[arg(long, global = true, conflicts_with = "no_texts", help_heading = "Output")]
    pub(crate) texts: bool,
    /// When to use colours
    #[arg(long, global = true, value_name = "WHEN", default_value_t = ColorChoice::Auto, help_heading = "Output")]
    pub(crate) color: ColorChoice,
}

#[derive(Debug, Clone, clap::Subcommand)]
pub(crate) enum ConfigsCommand {
    /// Print the content of one configuration
    ///
    /// The output has the stored bytes. Only on a terminal are control characters escaped.
    Get {
        #[command(flatten)]
        name: NameFlags,
        /// Print the content with its values, as applications get it, but with secrets masked
        #[arg(long)]
        filled: bool,
    },
    /// List the versions of one configuration, the newest first
    ///
    /// As in the console, a version is the content that a change has published.
    History(NameFlags),
    /// Show the plan, ask, and go back to a version of one configuration
    ///
    /// The type, the description and the tags only come back if they are unset now. A deleted configuration comes back
    /// with its gray releases.
    Rollback {
        #[command(flatten)]
        name: NameFlags,
        /// The version to go back to, as `history` lists it
        version: u64,
        /// Roll back even if a listening application may not read a secret afterwards
        #[arg(long)]
        force: bool,
        #[command(flatten)]
        wait: WaitFlags,
    },
    /// List the listeners of one configuration, and whether they are up to date
    Listeners(NameFlags),
    /// Check the names and the syntax of a source, without a server
    #[command(
        after_help = "A file is exempt from the rules of its language if its item in .metadata.yml has `check: false`."
    )]
    Check(SourceFlags),
    /// Show what an apply would change
    Diff {
        #[command(flatten)]
        source: SourceFlags,
        /// Also show the configurations that the source lacks as removed
        #[arg(long)]
        prune: bool,
        /// With --prune, don't spare the configurations whose files git ignores
        #[arg(long, requires = "prune")]
        no_gitignore: bool,
    },
    /// Show the plan, ask, and make all its changes at once
    Apply {
        #[command(flatten)]
        source: SourceFlags,
        /// Also remove the configurations that the source lacks
        ///
        /// Those stay that .gitignore or `ignore` in .metadata.yml names, and those of applications unless --only names
        /// their group.
        #[arg(long)]
        prune: bool,
        /// With --prune, don't spare the configurations whose files git ignores
        #[arg(long, requires = "prune")]
        no_gitignore: bool,
        /// Also publish files that git ignores, instead of refusing them
        #[arg(long)]
        publish_ignored: bool,
        /// Apply files although their syntax is wrong
        #[arg(long)]
        no_check: bool,
        /// Apply even if a listening application may not read a secret afterwards
        #[arg(long)]
        force: bool,
        #[command(flatten)]
        change: ChangeFlags,
    },
    /// Write the configurations of a namespace to a directory
    ///
    /// Their types, descriptions and tags are written too.
    Pull {
        /// The directory to write
        #[arg(value_name = "DIR")]
        folder: PathBuf,
        /// Only the configurations that match
        ///
        /// A pattern is DATAID, GROUP/DATAID or NAMESPACE/GROUP/DATAID, where * is any text. The flag may be repeated.
        #[arg(long, value_name = "PATTERN")]
        only: Vec<String>,
        /// Also remove the files of configurations that the server lacks
        #[arg(long)]
        prune: bool,
    },
    /// Bring back what a change set has replaced
    Undo {
        /// Number of the change set
        number: u64,
        /// Only the configurations that match
        ///
        /// A pattern is DATAID, GROUP/DATAID or NAMESPACE/GROUP/DATAID, where * is any text. The flag may be repeated.
        #[arg(long, value_name = "PATTERN")]
        only: Vec<String>,
        /// Also undo configurations that were changed again later
        #[arg(long)]
        force: bool,
        #[command(flatten)]
        change: ChangeFlags,
    },
    /// List the change sets, the newest first
    Log,
    /// Do what `log` does, and name the configurations on standard error
    #[command(hide = true)]
    List,
}

/// Names one configuration.
#[derive(Debug, Clone, clap::Args)]
pub(crate) struct NameFlags {
    /// Data id of the configuration, or GROUP/DATA_ID
    #[arg(value_parser = remote::filled)]
    pub(crate) data_id: String,
    /// Group of the configuration [default: DEFAULT_GROUP]
    #[arg(long, value_name = "NAME", value_parser = remote::filled)]
    pub(crate) group: Option<String>,
}

/// Where the wanted texts come from.
#[derive(Debug, Clone, clap::Args)]
pub(crate) struct SourceFlags {
    /// A directory with files GROUP/DATAID, a ZIP file, an SQL dump, a backup, namespace:NAME, or another server's URL
    pub(crate) source: PathBuf,
    /// Only the configurations that match
    ///
    /// A pattern is DATAID, GROUP/DATAID or NAMESPACE/GROUP/DATAID, where * is any text. The flag may be repeated.
    #[arg(long, value_name = "PATTERN")]
    pub(crate) only: Vec<String>,
    /// Group of the files that are not in a group's directory
    #[arg(long, value_name = "NAME", help_heading = "Reading the source")]
    pub(crate) group: Option<String>,
    /// Take only this namespace of a dump, a backup or another server [default for a server: --namespace]
    #[arg(long, value_name = "NAME", value_parser = remote::namespace, help_heading = "Reading the source")]
    pub(crate) from_namespace: Option<String>,
    /// How to read an SQL dump: in `mysql` a backslash begins an escape, and in `standard` it doesn't [default: as the
    /// dump shows]
    #[arg(long, value_name = "NAME", value_parser = dialect, help_heading = "Reading the source")]
    pub(crate) dialect: Option<Dialect>,
    /// User to log in as at the other server
    #[arg(long, value_name = "NAME", help_heading = "Reading the source")]
    pub(crate) from_username: Option<String>,
    /// Password at the other server
    #[arg(long, value_name = "TEXT", env = "NACRE_FROM_PASSWORD", hide_env_values = true)]
    #[arg(help_heading = "Reading the source")]
    pub(crate) from_password: Option<String>,
}

/// Flags of the commands that make a change set.
#[derive(Debug, Clone, clap::Args)]
pub(crate) struct ChangeFlags {
    /// Says what the change set is for
    #[arg(long, short, value_name = "TEXT", default_value = "", hide_default_value = true, allow_hyphen_values = true)]
    pub(crate) message: String,
    #[command(flatten)]
    pub(crate) wait: WaitFlags,
}

/// Flags of the commands that can wait for the listeners of what they change.
#[derive(Debug, Clone, clap::Args)]
pub(crate) struct WaitFlags {
    /// End when all listeners have the new content, or name those that don't
    #[arg(long)]
    pub(crate) wait: bool,
    /// How long --wait waits [default: 30s, and longer for the listeners of a node that has just started]
    #[arg(long, value_name = "SPAN", value_parser = span, requires = "wait")]
    pub(crate) timeout: Option<Duration>,
}

impl ConfigsFlags {
    /// Whether a plan shows content and details. If nobody reads it before it is applied, it only goes into a log, which
    /// would then have passwords that were only ever on the server.
    pub(super) fn shows_texts(&self) -> bool {
        let is_logged = self.yes && !matches!(self.command, ConfigsCommand::Diff { .. }) && !io::stdout().is_terminal();
        self.texts || !self.no_texts && !is_logged
    }

    pub(crate) fn has_colours(&self) -> bool {
        match self.color {
            ColorChoice::Auto => shows_colours(io::stdout()),
            ColorChoice::Always => true,
            ColorChoice::Never => false,
        }
    }
}
