//! Prints tables, facts and JSON for people and scripts.
//!
//! A line has at most [`WIDTH`] columns. Names come from clients, so each character that could steer a terminal is
//! escaped here.

use std::io::{self, Write as _};

use comfy_table::presets::NOTHING;
use comfy_table::{ColumnConstraint, Row, Table, Width};
use serde::Serialize;

use crate::error::{Error, Result, escaped_json, in_shell, one_line};
use crate::os::clock::local_time;

const WIDTH: u16 = 100;
/// The space between two columns.
const GAP: u16 = 2;
/// A table that is too wide cuts its later columns down to this width before it touches the names in its first one.
const SHORT_CELL: u16 = 24;

/// Escapes a text of several lines, but keeps its tabs and line ends.
pub(super) fn escaped_lines(text: &str) -> String {
    text.lines().map(|line| line.split('\t').map(one_line).collect::<Vec<_>>().join("\t") + "\n").collect()
}

/// Writes to standard output. A reader such as `head` closes the pipe when it has seen enough, which is no error.
pub(super) fn print(text: &str) -> Result<()> {
    let mut out = io::stdout().lock();
    match out.write_all(text.as_bytes()).and_then(|()| out.flush()) {
        Err(error) if error.kind() != io::ErrorKind::BrokenPipe => {
            Err(Error::Setup(format!("the output can't be written: {error}")))
        }
        _ => Ok(()),
    }
}

/// Writes one line to standard error. If that fails, the exit code alone has to tell.
pub(super) fn remark(text: &str) {
    let _ = writeln!(io::stderr().lock(), "nacre: {}", one_line(text));
}

/// Asks a question that only `yes` or `y` affirms.
pub(super) fn confirm(question: &str) -> Result<bool> {
    let _ = write!(io::stderr(), "{question} [y/N] ");
    let mut answer = String::new();
    match io::stdin().read_line(&mut answer) {
        Ok(1..) => Ok(["y", "yes"].contains(&&*answer.trim().to_lowercase())),
        Ok(0) | Err(_) => {
            let _ = writeln!(io::stderr());
            Err(Error::Input("nothing was changed, because nobody has answered; --yes asks no question".into()))
        }
    }
}

pub(super) fn json(value: &impl Serialize) -> String {
    escaped_json(&serde_json::to_string_pretty(value).unwrap_or_default()) + "\n"
}

/// Returns a name as one argument of a command that the user may paste into a shell.
pub(super) fn argument(name: &str) -> String {
    let is_plain = name.chars().all(|c| c.is_alphanumeric() || ".-_:@".contains(c));
    if is_plain { name.to_owned() } else { in_shell(name) }
}

/// Formats a Unix time in ms in the zone of this machine.
pub(super) fn time(ms: u64) -> String {
    local_time(ms).strftime("%Y-%m-%d %H:%M:%S").to_string()
}

/// Returns a table with one line for each row. A cell that doesn't fit loses its end.
pub(super) fn table<const N: usize>(heads: [&str; N], rows: impl IntoIterator<Item = [String; N]>) -> String {
    let mut table = Table::new();
    // The library cuts a cell at its delimiter, a space by default. No cell has a line break, so each fills its column.
    table.set_delimiter('\n').set_truncation_indicator("…");
    for cells in [heads.map(str::to_owned)].into_iter().chain(rows) {
        let mut row = Row::from(cells.map(|cell| one_line(&cell)));
        row.max_height(1);
        table.add_row(row);
    }
    let mut widths: Vec<u16> = table.column_max_content_widths().iter().map(|width| WIDTH.min(*width)).collect();
    while widths.iter().map(|width| width + GAP).sum::<u16>() > WIDTH + GAP {
        let spares_first = widths.iter().skip(1).any(|width| *width > SHORT_CELL);
        widths.iter_mut().skip(spares_first.into()).max().into_iter().for_each(|widest| *widest -= 1);
    }
    drawn(table, &widths)
}

/// Draws a table without borders, whose columns have these widths.
fn drawn(mut table: Table, widths: &[u16]) -> String {
    for (column, width) in table.load_style(NOTHING).column_iter_mut().zip(widths) {
        column.set_padding((0, GAP)).set_constraint(ColumnConstraint::Absolute(Width::Fixed(width + GAP)));
    }
    table.trim_fmt() + "\n"
}

/// Returns labels with their values beside them. Each value begins a line, and a long one continues below.
pub(super) fn facts(all: &[(&str, Vec<String>)]) -> String {
    let indent = all.iter().map(|(label, _)| label.len() as u16 + GAP).max().unwrap_or_default();
    let mut text = String::new();
    for (label, values) in all {
        let lines: String = values.iter().map(|value| wrapped(value, WIDTH - indent)).collect();
        for (number, line) in lines.lines().enumerate() {
            text += &format!("{:1$}{line}\n", if number == 0 { label } else { "" }, indent.into());
        }
    }
    text
}

pub(super) fn sentence(text: &str) -> String {
    wrapped(text, WIDTH)
}

/// Breaks a text into lines between its words, and indents all but the first by [`GAP`]. A table of one cell does the
/// work, because it measures emoji and Chinese characters as [`table`] does.
fn wrapped(text: &str, most: u16) -> String {
    let mut table = Table::new();
    table.add_row([one_line(text)]);
    drawn(table, &[most - GAP]).trim_end().replace('\n', "\n  ") + "\n"
}

/// Formats a length of time.
pub(super) fn span(ms: u64) -> String {
    match ms / 1_000 {
        ..120 => format!("{:.1} s", ms as f64 / 1e3),
        seconds @ ..7_200 => format!("{} min", seconds / 60),
        seconds => format!("{} h", seconds / 3_600),
    }
}

#[cfg(test)]
mod tests {
    use unicode_width::UnicodeWidthStr as _;

    use super::*;
    use crate::error::steers;

    #[test]
    fn columns_are_aligned_by_their_width_on_the_screen() {
        let rows = [["订单", "1"], ["a\x1b[2J", "22"]].map(|cells| cells.map(str::to_owned));
        assert_eq!(table(["NAME", "N"], rows), "NAME        N\n订单        1\na\\u{1b}[2J  22\n");
    }

    #[test]
    fn the_first_column_is_cut_last() {
        let row = |name: usize| [format!("a{}z", "-".repeat(name)), "x".repeat(200)];
        assert!(table(["", ""], [row(60)]).contains(&row(60)[0]));
        let text = table(["", ""], [row(200)]);
        assert!(text.starts_with("\na--") && text.contains("-…  xx") && text.ends_with("x…\n"), "{text}");
    }

    #[test]
    fn no_text_steers_the_terminal_or_exceeds_its_width() {
        let pieces = ["a", " ", "服", "\x1b]0;", "\u{9b}", "\u{202e}", "\n", "\r", "\u{301}", "❤\u{fe0f}", "word,word"];
        let mut random = fastrand::Rng::with_seed(1);
        for _ in 0..200 {
            let mut any = || (0..random.usize(..150)).filter_map(|_| random.choice(pieces)).collect::<String>();
            let name = any();
            let all =
                [table(["A", "B", "C"], [[any(), any(), any()]]), facts(&[("Label", vec![any()])]), sentence(&name)];
            for line in all.concat().lines() {
                assert!(line.width() <= WIDTH.into() && !line.contains(steers), "{line:?}");
            }
            assert!(!json(&name).trim_end().contains(steers));
            assert_eq!(serde_json::from_str::<String>(&json(&name)).unwrap(), name);
        }
    }

    #[test]
    fn a_text_of_several_lines_keeps_its_form() {
        assert_eq!(escaped_lines("a:\r\n\tb\rc\x1b[1m"), "a:\n\tb\\rc\\u{1b}[1m\n");
    }
}
