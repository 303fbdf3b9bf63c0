//! Reads `table.txt`. Each line that is not empty or a comment has one of these forms:
//!
//! | line | meaning |
//! |---|---|
//! | `[INTERFACE]` | begins a table of the report |
//! | `set NAME=VALUE` | an environment variable of the node |
//! | `define NAME TEXT` | later steps get `TEXT` for `{NAME}` |
//! | `prepare STEP` | runs once, and is not timed |
//! | `omit METHODS PATH: REASON` | a route that is not timed, where `*` stands for any text; also `omit grpc TYPE` and `omit nacre WORDS` |
//! | `LABEL: STEP ; STEP` | an operation, with any number of steps and an optional label in lower case |
//!
//! [`Step`] has the forms of steps. In them, `{server}` is the URL of the node, and `{n}` a number that is new in each run.

use crate::error::{Error, Result};

const TEXT: &str = include_str!("table.txt");

pub(super) enum Line {
    Set(&'static str, &'static str),
    Define(&'static str, &'static str),
    Prepare(&'static str),
    /// What is left out, without the reason.
    Omit(
        #[cfg_attr(not(test), expect(dead_code, reason = "only the test of the table's coverage reads it"))]
        &'static str,
    ),
    Time(Operation),
}

/// Steps that are timed together.
pub(super) struct Operation {
    pub(super) interface: &'static str,
    label: Option<&'static str>,
    pub(super) steps: Vec<&'static str>,
}

pub(super) enum Step<'t> {
    /// `[STATUS] METHOD TARGET [header NAME:VALUE]... [form TEXT | json TEXT | upload]`
    Http(Request<'t>),
    /// `grpc TYPE JSON`
    Grpc(&'t str, &'t str),
    /// `dns TYPE NAME` or `dns-tcp TYPE NAME`
    Dns { over_tcp: bool, kind: &'t str, name: &'t str },
    /// `nacre WORDS` runs in the home folder of the node.
    Command(&'t str),
    /// `write FILE TEXT` writes below that folder, with a line end for each `\n`.
    Write(&'t str, &'t str),
    /// `keep NAME REGEX` defines `{NAME}` as the first group of a match in the previous answer.
    Keep(&'t str, &'t str),
}

pub(super) struct Request<'t> {
    /// Without a status, the answer must be a success.
    pub(super) status: Option<u16>,
    pub(super) method: &'t str,
    /// The path behind the context path, and the query.
    pub(super) target: &'t str,
    pub(super) headers: Vec<(&'t str, &'t str)>,
    pub(super) body: Body<'t>,
}

pub(super) enum Body<'t> {
    None,
    /// The content type and the text.
    Text(&'static str, &'t str),
    /// A form with the archive that was downloaded last.
    Upload,
}

fn malformed(text: &str) -> Error {
    Error::Setup(format!("the table of operations has a mistake in `{text}`"))
}

/// Returns the first word and the rest.
fn word(text: &str) -> (&str, &str) {
    text.split_once(' ').unwrap_or((text, ""))
}

pub(super) fn read() -> Result<Vec<Line>> {
    let (mut lines, mut interface) = (Vec::new(), "");
    for line in TEXT.lines().filter(|line| !line.is_empty() && !line.starts_with('#')) {
        if let Some(name) = line.strip_circumfix('[', ']') {
            interface = name;
            continue;
        }
        let split = |text: &'static str, separator| text.split_once(separator).ok_or_else(|| malformed(line));
        lines.push(match word(line) {
            ("set", rest) => split(rest, "=").map(|(name, value)| Line::Set(name, value))?,
            ("define", rest) => split(rest, " ").map(|(name, text)| Line::Define(name, text))?,
            ("prepare", step) => Line::Prepare(step),
            ("omit", rest) => Line::Omit(split(rest, ": ")?.0),
            _ => Line::Time(Operation::parse(interface, line)),
        });
    }
    Ok(lines)
}

impl Operation {
    fn parse(interface: &'static str, line: &'static str) -> Self {
        let (label, steps) = match line.split_once(": ") {
            Some((label, steps)) if label.chars().all(|c| c.is_ascii_lowercase() || c == ' ') => (Some(label), steps),
            _ => (None, line),
        };
        Self { interface, label, steps: steps.split(" ; ").collect() }
    }

    /// Returns the name of the first step, with the label.
    pub(super) fn name(&self) -> String {
        let first =
            self.steps.first().and_then(|step| Step::parse(step).ok()).map(|step| step.name()).unwrap_or_default();
        self.label.map_or_else(|| first.clone(), |label| format!("{first} ({label})"))
    }

    pub(super) fn asks_node(&self) -> bool {
        self.steps.iter().any(|step| !step.starts_with("nacre ") || step.contains("{server}"))
    }
}

impl<'t> Step<'t> {
    pub(super) fn parse(text: &'t str) -> Result<Self> {
        let (first, rest) = word(text);
        let (second, last) = word(rest);
        Ok(match first {
            "grpc" => Self::Grpc(second, last),
            "dns" | "dns-tcp" => Self::Dns { over_tcp: first == "dns-tcp", kind: second, name: last },
            "nacre" => Self::Command(rest),
            "write" => Self::Write(second, last),
            "keep" => Self::Keep(second, last),
            _ => Self::Http(Request::parse(text).ok_or_else(|| malformed(text))?),
        })
    }

    /// Returns what the step asks for, without its parameters.
    pub(super) fn name(&self) -> String {
        match self {
            Self::Http(Request { method, target, .. }) => {
                format!("{method} {}", target.split('?').next().unwrap_or(target))
            }
            Self::Grpc(kind, _) => format!("grpc {kind}"),
            Self::Dns { kind, .. } => format!("dns {kind}"),
            Self::Command(words) => {
                let is_word = |word: &&str| {
                    word.starts_with(|c: char| c.is_ascii_lowercase()) && !word.contains(char::is_numeric)
                };
                format!("nacre {}", words.split(' ').take_while(is_word).take(2).collect::<Vec<_>>().join(" "))
            }
            Self::Write(..) | Self::Keep(..) => String::new(),
        }
    }
}

impl<'t> Request<'t> {
    fn parse(text: &'t str) -> Option<Self> {
        let status = word(text).0.parse().ok();
        let (method, rest) = word(if status.is_some() { word(text).1 } else { text });
        let ((target, mut rest), mut headers) = (word(rest), Vec::new());
        let body = loop {
            match word(rest) {
                ("header", more) => {
                    let header;
                    (header, rest) = word(more);
                    headers.push(header.split_once(':')?);
                }
                ("form", text) => break Body::Text("application/x-www-form-urlencoded", text),
                ("json", text) => break Body::Text("application/json", text),
                ("upload", "") => break Body::Upload,
                ("", "") => break Body::None,
                _ => return None,
            }
        };
        Some(Self { status, method, target, headers, body })
    }
}
