//! Writes the reports of `nacre load`, `nacre drill` and `nacre bench`: text for the terminal, an HTML page and a JSON
//! file.
//!
//! Each of these commands describes its results once, as a [`Report`]. [`Report::publish`] writes the report in all
//! formats that the user has asked for. Texts from a server or from the command line can't send commands to the
//! terminal or add markup to the page. For this purpose, control characters are removed from the text and from the
//! page, and the page also escapes all markup.

pub(crate) mod chart;
mod page;
mod progress;
pub(crate) mod secrets;

use std::io::{self, Write as _};
use std::path::Path;

use indicatif::HumanFloatCount;
use serde::Serialize;

use self::chart::Chart;
pub(crate) use self::progress::Progress;
use crate::error::{Error, Result, steers};
pub(crate) use crate::model::table::Table;
use crate::model::verdict::Verdict;

/// The results of `nacre load`, `nacre drill` or `nacre bench`, in a form that can be written as text and as an HTML
/// page.
#[derive(Debug, Clone, Default)]
pub(crate) struct Report {
    /// The title of the report: what was tested, in a few words.
    pub title: String,
    /// The chart that tells the result at a glance, as a part of the HTML page and as text. It may be empty.
    pub overview: (Chart, String),
    /// The conditions of the test as names and values, such as the machine and the number of connections.
    pub facts: Vec<(&'static str, String)>,
    /// The tables and charts.
    pub sections: Vec<Section>,
    /// Whether the server passed the test. The last line of the text report says `GOOD` or `BAD`.
    pub is_good: bool,
    /// Sentences that explain the result, for example about failed requests or missing instances.
    pub remarks: Vec<String>,
}

/// A section of the report: a table, with charts that only the HTML page shows.
#[derive(Debug, Clone)]
pub(crate) struct Section {
    /// The heading of the section.
    pub heading: String,
    /// Charts above the table. Only the HTML page shows them.
    pub charts: Vec<Chart>,
    /// The results as numbers.
    pub table: Table,
    /// Explanations of the table. Only the HTML page shows them.
    pub notes: &'static [&'static str],
}

impl Report {
    /// Returns the report as text for a terminal.
    pub(crate) fn text(&self) -> String {
        let (_, overview) = &self.overview;
        let mut text = format!("{}\n{overview}", self.title);
        for (name, value) in &self.facts {
            text += &format!("{:<12} {value}\n", format!("{name}:"));
        }
        for section in &self.sections {
            text += &format!("\n{}\n\n{}", section.heading, section.table.text());
        }
        text.push('\n');
        self.remarks.iter().for_each(|remark| text += &format!("{remark}\n"));
        text += if self.is_good { "GOOD\n" } else { "BAD\n" };
        text.lines().map(|line| plain(line) + "\n").collect()
    }

    /// Prints the report and writes the files that the user has asked for. `figures` are the contents of the JSON file.
    /// When the JSON goes to standard output (`-`), the text goes to standard error.
    pub(crate) fn publish(
        &self,
        figures: &impl Serialize,
        json: Option<&Path>,
        html: Option<&Path>,
    ) -> Result<Verdict> {
        let write = |path: &Path, bytes: &[u8]| {
            let written =
                if path == Path::new("-") { io::stdout().write_all(bytes) } else { std::fs::write(path, bytes) };
            written.map_err(|error| Error::Setup(format!("{} can't be written: {error}", path.display())))
        };
        if json == Some(Path::new("-")) {
            // Ignore errors here. The JSON must be written even if standard error is closed.
            let _ = io::stderr().write_all(self.text().as_bytes());
        } else {
            write(Path::new("-"), self.text().as_bytes())?;
        }
        if let Some(path) = json {
            let json = serde_json::to_string_pretty(figures).map_err(|error| Error::Setup(error.to_string()))?;
            write(path, format!("{json}\n").as_bytes())?;
        }
        if let Some(path) = html {
            write(path, page::page(self).as_bytes())?;
        }
        Ok(if self.is_good { Verdict::Good } else { Verdict::Bad })
    }
}

/// Returns `text` with spaces in place of control characters, which could send commands to a terminal. Characters that
/// switch between left-to-right and right-to-left text are replaced too.
pub(crate) fn plain(text: &str) -> String {
    text.replace(|c| steers(c) || matches!(c, '\u{200e}' | '\u{200f}'), " ")
}

/// Formats a number without decimals and with separators, such as `1,234,568`.
pub(crate) fn grouped(number: f64) -> String {
    format!("{:.0}", HumanFloatCount(number))
}

/// Formats a number with the given number of decimals. Returns `-` for a value that is not available (`NaN`).
pub(crate) fn figure(number: f64, decimals: usize) -> String {
    match decimals {
        _ if number.is_nan() => "-".into(),
        0 => grouped(number),
        _ => format!("{number:.decimals$}"),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn numbers_are_grouped() {
        assert_eq!([999.5, -123_456.0].map(grouped), ["1,000", "-123,456"]);
        assert_eq!([figure(f64::NAN, 1), figure(1.25, 1), figure(1e4, 0)], ["-", "1.2", "10,000"]);
    }

    #[test]
    fn texts_from_outside_stay_text() {
        const EVIL: &str = "<script>alert('1')</script>\x1b[2J\u{202e}";
        let mut table = Table::new(&[EVIL]);
        table.row(vec![EVIL.into()]);
        let chart = chart::bar_chart(EVIL, &[(EVIL.into(), 1.0)]);
        let report = Report {
            title: EVIL.into(),
            overview: Default::default(),
            facts: vec![("name", EVIL.into())],
            sections: vec![Section { heading: EVIL.into(), charts: vec![chart], table, notes: &[EVIL] }],
            is_good: false,
            remarks: vec![EVIL.into()],
        };
        let page = page::page(&report);
        assert_eq!(page.matches("&lt;script&gt;alert").count(), 10);
        assert!(!page.contains("<script") && !page.contains(['\x1b', '\u{202e}']), "{page}");
        let text = report.text();
        assert!(!text.contains(['\x1b', '\u{202e}']) && text.ends_with("BAD\n"), "{text}");
    }
}
