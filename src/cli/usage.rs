//! Shapes the help of all commands, and explains a command line that is wrong.
//!
//! `-h` has to fit one screen. So it only shows the flags that have no heading, each with the first paragraph of its
//! comment. `--help` adds the groups of other flags, and the examples.

use std::process::ExitCode;

use clap::Command;
use clap::error::{ContextKind, ContextValue, ErrorKind};

use super::exit::{FAILED, MISCONFIGURED, fail};

/// Commands that other servers have, each with the way in which nacre does that job.
const GUESSES: [(&str, &str); 6] = [
    ("start", "`nacre` or `nacre serve` runs a node in the foreground"),
    ("stop", "Ctrl-C or SIGTERM stops a node, and so does `systemctl stop nacre` for the service"),
    ("restart", "stop the node with Ctrl-C or SIGTERM and run `nacre` again, or use `systemctl restart nacre`"),
    (
        "reload",
        "SIGHUP reloads the settings: `kill -HUP $(cat data/lock)` in the node's home, or `systemctl reload nacre`",
    ),
    ("backup", "`nacre store export backup.jsonl` makes a backup, also while the node runs"),
    ("restore", "`nacre store restore` puts the latest backup in the place of a stopped node's data"),
];

/// Leaves the flags under a heading out of `-h`, in `command` and all its subcommands.
pub(super) fn shorten(command: Command) -> Command {
    command.mut_subcommands(shorten).mut_args(|flag| {
        let is_grouped = flag.get_help_heading().is_some();
        flag.hide_short_help(is_grouped)
    })
}

/// Handles a command line of `program` that leads to no command. An error takes a single line.
pub(super) fn explain(error: &clap::Error, program: Command) -> ExitCode {
    match error.kind() {
        ErrorKind::DisplayHelp | ErrorKind::DisplayVersion if error.print().is_err() => ExitCode::from(FAILED),
        ErrorKind::DisplayHelp | ErrorKind::DisplayVersion => ExitCode::SUCCESS,
        ErrorKind::DisplayHelpOnMissingArgumentOrSubcommand => {
            // If standard error can't be written, the exit code alone has to say that something is missing.
            let _ = error.print();
            ExitCode::from(MISCONFIGURED)
        }
        _ => {
            let text = advice_on_guess(error).unwrap_or_else(|| in_one_line(&error.to_string()));
            fail(MISCONFIGURED, &format!("{text} (see {} --help)", typed_command(program)))
        }
    }
}

fn advice_on_guess(error: &clap::Error) -> Option<String> {
    let ContextValue::String(typed) = error.get(ContextKind::InvalidSubcommand)? else { return None };
    let (_, advice) = GUESSES.iter().find(|(guess, _)| guess == typed)?;
    Some(format!("unrecognized subcommand '{typed}'; {advice}"))
}

/// Joins the lines of an error of clap, up to its usage. The lines of a paragraph are a text and a list.
fn in_one_line(rendered: &str) -> String {
    let paragraphs = rendered.trim_start_matches("error: ").split("\n\n");
    let mut parts = Vec::new();
    for paragraph in paragraphs.take_while(|text| !text.starts_with("Usage:") && !text.starts_with("For more")) {
        let mut lines = paragraph.lines().map(str::trim);
        let text = lines.next().unwrap_or_default();
        parts.push(format!("{text} {}", lines.collect::<Vec<_>>().join(", ")).trim_end().to_owned());
    }
    parts.join("; ")
}

/// Returns the valid beginning of the command line, such as `nacre configs pull`.
fn typed_command(program: Command) -> String {
    let given = program.ignore_errors(true).try_get_matches().unwrap_or_default();
    let levels = std::iter::successors(Some(("nacre", &given)), |(_, level)| level.subcommand());
    levels.map(|(name, _)| name).collect::<Vec<_>>().join(" ")
}
