//! Prints what `nacre configs` has to say, and asks its questions.
//!
//! Results go to standard output, as lines or as one JSON value. Remarks and questions go to standard error. No control
//! character of a name or a text reaches the terminal.

use std::io::{self, Write};
use std::rc::Rc;

use serde::Serialize;
use serde_json::{Value, json};

use crate::cli::terminal;
use crate::client::namespaces::Namespaces;
use crate::error::{Result, one_line};
use crate::wire::change_set::{Action, Entry, Field, Listed, Plan, Spared};

const RED: &str = "\x1b[31m";
const GREEN: &str = "\x1b[32m";
const YELLOW: &str = "\x1b[33m";
const CYAN: &str = "\x1b[36m";
const RESET: &str = "\x1b[0m";
/// The actions of a plan, each with its word and its mark.
const ACTIONS: [(Action, &str, char); 5] = [
    (Action::New, "new", '+'),
    (Action::Changed, "changed", '~'),
    (Action::Removed, "removed", '-'),
    (Action::Unchanged, "unchanged", '='),
    (Action::Refused, "refused", '!'),
];

pub(super) struct Screen {
    pub(super) namespaces: Rc<Namespaces>,
    is_json: bool,
    has_colours: bool,
    /// Whether a question will follow. Somebody has to see what it is about, even if the result is JSON.
    will_ask: bool,
}

impl Screen {
    pub(super) fn new(is_json: bool, has_colours: bool) -> Self {
        Self { namespaces: Rc::default(), is_json, has_colours, will_ask: false }
    }

    pub(super) fn asks(&mut self, will_ask: bool) {
        self.will_ask = will_ask;
    }

    /// A reader such as `head` may close the pipe. The exit code still says what has happened.
    fn coloured(&self, colour: &str, text: &str) {
        let text = text.split('\t').map(one_line).collect::<Vec<_>>().join("\t");
        let line = if self.has_colours && !colour.is_empty() { format!("{colour}{text}{RESET}") } else { text };
        let _ = match (self.is_json, self.will_ask) {
            (false, _) => writeln!(io::stdout(), "{line}"),
            (true, true) => writeln!(io::stderr(), "{line}"),
            (true, false) => Ok(()),
        };
    }

    pub(super) fn line(&self, text: &str) {
        self.coloured("", text);
    }

    pub(super) fn marked(&self, mark: char, text: &str) {
        let colour = match mark {
            '+' => GREEN,
            '~' => YELLOW,
            _ => RED,
        };
        self.coloured(colour, &format!("{mark} {text}"));
    }

    pub(super) fn remark(&self, text: &str) {
        let _ = writeln!(io::stderr(), "nacre: {}", one_line(text));
    }

    /// Prints an item of the list that a remark has announced.
    pub(super) fn item(&self, text: &str) {
        let _ = writeln!(io::stderr(), "  {}", one_line(text));
    }

    pub(super) fn json(&self, value: &impl Serialize) {
        if self.is_json {
            let _ = terminal::print(&terminal::json(value));
        }
    }

    pub(super) fn confirm(&mut self, question: &str) -> Result<bool> {
        self.will_ask = false;
        terminal::confirm(question)
    }

    pub(super) fn plan(&self, plan: &Plan) {
        plan.remarks.iter().for_each(|remark| self.remark(remark));
        plan.new_namespaces.iter().for_each(|id| self.marked('+', &format!("namespace {id}")));
        plan.entries.iter().filter(|entry| entry.action != Action::Unchanged).for_each(|entry| self.entry(entry));
        for Spared { namespace, group, data_id, reason } in &plan.spared {
            self.line(&format!("= {}/{group}/{data_id} is spared: {reason}", self.namespaces.shown(namespace)));
        }
        let shown = ACTIONS.iter().filter(|(action, ..)| *action != Action::Refused || plan.count(*action) > 0);
        let counts: Vec<String> = shown.map(|(action, word, _)| format!("{} {word}", plan.count(*action))).collect();
        self.line(&format!("Plan: {}.", counts.join(", ")));
    }

    fn entry(&self, entry: &Entry) {
        let mark = ACTIONS.iter().find(|(action, ..)| *action == entry.action).map_or(' ', |(.., mark)| *mark);
        let namespace = self.namespaces.shown(&entry.namespace);
        let variant = entry.variant.as_ref().map(|name| format!(", gray release {name}")).unwrap_or_default();
        self.marked(mark, &format!("{namespace}/{}/{}{variant}", entry.group, entry.data_id));
        entry.refusal().iter().for_each(|refusal| self.coloured(RED, &format!("  refused: {refusal}")));
        entry.warnings.iter().for_each(|warning| self.coloured(YELLOW, &format!("  warning: {warning}")));
        for Field { name, before, after } in &entry.fields {
            let values = before.as_ref().zip(after.as_ref()).map(|(before, after)| format!("{before:?} -> {after:?}"));
            self.line(&format!("  {name}: {}", values.as_deref().unwrap_or("changed")));
        }
        for line in entry.diff.iter().flat_map(|diff| diff.split_terminator('\n')) {
            let colour = [('+', GREEN), ('-', RED), ('@', CYAN)].into_iter().find(|(mark, _)| line.starts_with(*mark));
            self.coloured(colour.map_or("", |(_, colour)| colour), &format!("  {line}"));
        }
    }

    pub(super) fn applied(&self, change_set: Option<u64>) {
        match change_set {
            Some(number) => {
                self.line(&format!("Applied as change set {number}. `nacre configs undo {number}` takes it back."))
            }
            None => self.line("Applied."),
        }
    }

    pub(super) fn listeners(&self, count: usize, behind: &[String]) {
        behind.iter().for_each(|sentence| self.marked('!', sentence));
        self.line(&crate::cli::wait::summary(count, behind));
    }

    /// Prints the JSON for a plan, with the members of `more`.
    pub(super) fn result(&self, mut plan: Plan, is_applied: bool, more: Value) {
        if !self.is_json {
            return;
        }
        // A token is made from the text, so it could confirm a guess at a secret.
        plan.entries.iter_mut().for_each(|entry| entry.token.clear());
        let summary: serde_json::Map<_, _> =
            ACTIONS.iter().map(|(action, word, _)| ((*word).to_owned(), plan.count(*action).into())).collect();
        let parts = [json!(plan), json!({ "summary": summary, "applied": is_applied }), more];
        self.json(&parts.iter().filter_map(Value::as_object).flatten().collect::<std::collections::BTreeMap<_, _>>());
    }

    pub(super) fn change_sets(&self, sets: &[Listed]) {
        for Listed { number, time_ms, user, address, message, undoes, namespaces, new, changed, removed } in sets {
            let time = terminal::time(*time_ms);
            let (author, undoes) =
                (user.as_ref().unwrap_or(address), undoes.map(|undone| format!("undoes {undone}  ")));
            let namespaces = namespaces.iter().map(|id| self.namespaces.shown(id)).collect::<Vec<_>>().join(",");
            let undoes = undoes.unwrap_or_default();
            self.line(
                format!("{number}  {time}  {author}  {namespaces}  +{new} ~{changed} -{removed}  {undoes}{message}")
                    .trim_end(),
            );
        }
        if sets.is_empty() {
            self.line("There are no change sets.");
        }
        self.json(&sets);
    }
}
