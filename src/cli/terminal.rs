//! Prints tables, facts and JSON for people and scripts.
//!
//! A line has at most [`WIDTH`] columns. Names come from clients, so each character that could steer a terminal is
//! escaped here.

use std::io::{self, Write as _};

use serde::Serialize;
use unicode_width::{UnicodeWidthChar as _, UnicodeWidthStr as _};

use crate::error::{Error, Result, in_shell, one_line, steers};

const WIDTH: usize = 100;
/// The space between two columns.
const GAP: usize = 2;
/// A table that is too wide cuts its later columns down to this width before it touches the names in its first one.
const SHORT_CELL: usize = 24;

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

/// JSON itself only escapes the first 32 characters. All others that steer can only occur within its strings.
pub(super) fn escaped_json(json: &str) -> String {
    let mut safe = String::with_capacity(json.len());
    for c in json.chars() {
        if steers(c) && c != '\n' { safe += &format!("\\u{:04x}", u32::from(c)) } else { safe.push(c) }
    }
    safe
}

/// Returns a name as one argument of a command that the user may paste into a shell.
pub(super) fn argument(name: &str) -> String {
    let is_plain = name.chars().all(|c| c.is_alphanumeric() || ".-_:@".contains(c));
    if is_plain { name.to_owned() } else { in_shell(name) }
}

/// Formats a Unix time in ms in the zone of this machine.
pub(super) fn time(ms: u64) -> String {
    let time = jiff::Timestamp::from_millisecond(ms.cast_signed()).unwrap_or_default();
    time.to_zoned_datetime(jiff::tz::TimeZone::system()).strftime("%Y-%m-%d %H:%M:%S").to_string()
}

/// Returns a table with one line for each row. A cell that doesn't fit loses its middle.
pub(super) fn table<const N: usize>(heads: [&str; N], rows: impl IntoIterator<Item = [String; N]>) -> String {
    let rows = [heads.map(str::to_owned)].into_iter().chain(rows);
    let rows: Vec<_> = rows.map(|cells| cells.map(|cell| one_line(&cell))).collect();
    let mut widths = [0; N];
    for cells in &rows {
        widths.iter_mut().zip(cells).for_each(|(most, cell)| *most = width(cell).clamp(*most, WIDTH));
    }
    while widths.iter().sum::<usize>() + GAP * (N - 1) > WIDTH {
        let spares_first = widths.iter().skip(1).any(|width| *width > SHORT_CELL);
        widths.iter_mut().skip(spares_first.into()).max().into_iter().for_each(|widest| *widest -= 1);
    }
    let mut text = String::new();
    for cells in &rows {
        let line: String = cells.iter().zip(widths).map(|(cell, most)| padded(&cut(cell, most), most + GAP)).collect();
        text.extend([line.trim_end(), "\n"]);
    }
    text
}

/// Returns labels with their values beside them. Each value begins a line, and a long one continues below.
pub(super) fn facts(all: &[(&str, Vec<String>)]) -> String {
    let indent = all.iter().map(|(label, _)| label.len() + GAP).max().unwrap_or_default();
    let mut text = String::new();
    for (label, values) in all {
        let lines = values.iter().flat_map(|value| wrapped(value, WIDTH - indent));
        for (number, line) in lines.enumerate() {
            text.extend([&padded(if number == 0 { label } else { "" }, indent), &line, "\n"]);
        }
    }
    text
}

pub(super) fn sentence(text: &str) -> String {
    wrapped(text, WIDTH).join("\n") + "\n"
}

/// Breaks a text into lines between its words, and indents all but the first.
fn wrapped(text: &str, most: usize) -> Vec<String> {
    let mut lines: Vec<String> = Vec::new();
    for word in one_line(text).split(' ') {
        match lines.last_mut() {
            Some(line) if width(line) + 1 + width(word) <= most => line.extend([" ", word]),
            Some(_) => lines.push(padded("", GAP) + &cut(word, most - GAP)),
            None => lines.push(cut(word, most)),
        }
    }
    lines
}

/// Returns the number of columns that a text takes. Terminals disagree on sequences of emoji, so this is an upper bound.
fn width(text: &str) -> usize {
    text.width().max(text.chars().filter_map(|c| c.width()).sum())
}

fn padded(text: &str, columns: usize) -> String {
    text.to_owned() + &" ".repeat(columns.saturating_sub(width(text)))
}

/// Replaces the middle of a text by an ellipsis if it is too wide. Long names often share their beginning.
fn cut(text: &str, most: usize) -> String {
    if width(text) <= most {
        return text.to_owned();
    }
    let (mut start, mut end, mut rest) = (String::new(), String::new(), text.chars());
    // Some characters have no width, so their number is limited too.
    for turn in 0..2 * most {
        let longer = match if turn % 2 == 0 { rest.next() } else { rest.next_back() } {
            Some(c) if turn % 2 == 0 => (format!("{start}{c}"), end.clone()),
            Some(c) => (start.clone(), format!("{c}{end}")),
            None => break,
        };
        if width(&longer.0) + 1 + width(&longer.1) > most {
            break;
        }
        (start, end) = longer;
    }
    format!("{start}…{end}")
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn columns_are_aligned_by_their_width_on_the_screen() {
        let rows = [["订单", "1"], ["a\x1b[2J", "22"]].map(|cells| cells.map(str::to_owned));
        assert_eq!(table(["NAME", "N"], rows), "NAME        N\n订单        1\na\\u{1b}[2J  22\n");
    }

    #[test]
    fn the_first_column_is_cut_last_and_keeps_both_ends() {
        let row = |name: usize| [format!("a{}z", "-".repeat(name)), "x".repeat(200)];
        assert!(table(["", ""], [row(60)]).contains(&row(60)[0]));
        let text = table(["", ""], [row(200)]);
        assert!(text.starts_with("\na--") && text.contains("-…-") && text.contains("-z  xx"), "{text}");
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
                assert!(line.width() <= WIDTH && !line.contains(steers), "{line:?}");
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
