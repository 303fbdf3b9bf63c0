//! Reads the text of a value that is not on the command line.

use std::io::{self, IsTerminal as _};

use crate::error::{Error, Result};
use crate::model::configuration::value::MAX_VALUE_BYTES;
use crate::model::encoding;

/// Reads the text of a value from a person, or from a pipe or a file. A terminal never shows it, because the value may
/// be a secret even without `--secret`.
pub(super) fn ask(name: &str) -> Result<String> {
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
