//! Checks that a command never comes up to a transport. Each use case carries out its own.

use regex::Regex;

use crate::source::{Source, parse, sources};
use crate::{TRANSPORTS, report};

/// Returns the lines of code outside of tests that name the type `Command`.
fn mentions(source: &Source) -> Vec<String> {
    let places = source.idents.iter().filter(|at| at.what == "Command" && !at.test);
    places.map(|at| format!("{}: {}", source.file, source.text.lines().nth(at.line - 1).unwrap().trim())).collect()
}

/// Returns the functions that take an `Admitted`, as use cases do, and return a command.
fn unfinished_use_cases(source: &Source) -> Vec<String> {
    let signature = Regex::new(r"\bfn (\w+)[^{;]*\bAdmitted\b[^{;]*->[^{;]*\bCommand\b").unwrap();
    signature.captures_iter(&source.text).map(|found| format!("{}: {}", source.file, &found[1])).collect()
}

#[test]
fn no_transport_names_a_command() {
    let all = sources("src");
    let found: Vec<String> =
        all.iter().filter(|one| TRANSPORTS.iter().any(|module| one.is_in(module))).flat_map(mentions).collect();
    report(
        "A transport names the type `Command`. Call a use case, or add one (guide/internals/contributing.md).",
        &found,
    );
}

#[test]
fn no_use_case_returns_a_command() {
    let found: Vec<String> =
        sources("src").iter().filter(|one| one.is_in("api")).flat_map(unfinished_use_cases).collect();
    report("A use case returns a command. Let it call `api::change`, and return the result.", &found);
}

#[test]
fn both_rules_find_what_they_forbid() {
    let text = "use a::{b, Command as C};\n// Command\nfn f(_: &Admitted)\n-> Result<Command> {\n\"Command\" }\n\
                #[cfg(test)]\nfn g(_: &Admitted, one: Command) -> Result<()> { Command::Nothing }\n";
    let source = parse("src/a.rs", text);
    assert_eq!(mentions(&source), ["src/a.rs: use a::{b, Command as C};", "src/a.rs: -> Result<Command> {"]);
    assert_eq!(unfinished_use_cases(&source), ["src/a.rs: f"]);
}
