//! Checks that a test with an upper limit on real time runs in the quiet lane, where no other test can make it late.
//!
//! A *limit* is an assertion that a measured time is below some value, or a wait that gives up after less than
//! [`PATIENCE_S`]. A wait with more patience only keeps a test from hanging. A test in paused time may have any limit.
//! The rule follows calls within a file, so a limit must stand in the file of its test.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::LazyLock;

use regex::Regex;

use crate::report;
use crate::source::{Function, Source, parse, sources, text};

const QUIET: &str = "tests/runner/quiet.txt";
/// A wait that gives up after this many seconds or more is no limit.
const PATIENCE_S: f64 = 10.0;

fn pattern(text: &str) -> Regex {
    Regex::new(&text.replace(r"\w", "[A-Za-z0-9_]").replace(r"\b", r"(?-u:\b)")).expect("a valid expression")
}

static LITERAL: LazyLock<Regex> = LazyLock::new(|| pattern(r"Duration::from_(secs|millis)\(([0-9_]+)\)"));
static CONSTANT: LazyLock<Regex> = LazyLock::new(|| pattern(r"const (\w+): Duration = ([^;]+);"));
static WORD: LazyLock<Regex> = LazyLock::new(|| pattern(r"\w+"));
static MEASURED: LazyLock<Regex> = LazyLock::new(|| pattern(r"let (\w+) = [^;{]*\.elapsed\(\)[^;{]*;"));
static ASSERTION: LazyLock<Regex> = LazyLock::new(|| pattern(r#"(?m)^( *)assert!\(\s*((?s).*?)(?:,\s*"|\);)"#));
static BELOW: LazyLock<Regex> = LazyLock::new(|| pattern(r"(\S+) <=? (\S+)|\.\.\S+\.contains\(&(\S+)"));
static WAIT: LazyLock<Regex> = LazyLock::new(|| pattern(r"wait_(?:until|for_\w+)\(\s*([^,]+),"));
static DEADLINE: LazyLock<Regex> = LazyLock::new(|| pattern(r"let (\w+) = \S*Instant::now\(\) \+ ([^;]+);"));

/// The durations that a file has given names to.
struct Constants<'a>(BTreeMap<&'a str, &'a str>);

impl Constants<'_> {
    /// The length of a duration that is written as a literal or as one of these constants.
    fn seconds(&self, written: &str) -> Option<f64> {
        let named = WORD.find(written).and_then(|name| self.0.get(name.as_str()));
        let found = LITERAL.captures(named.copied().unwrap_or(written))?;
        let number: f64 = found[2].replace('_', "").parse().ok()?;
        Some(if &found[1] == "secs" { number } else { number / 1e3 })
    }

    fn is_short(&self, written: &str) -> bool {
        self.seconds(written).is_some_and(|seconds| seconds < PATIENCE_S)
    }
}

/// Whether the statement that follows `before` and has this indentation lies in a `loop` or a `while`.
fn is_in_wait(before: &str, mut indentation: usize) -> bool {
    for line in before.lines().rev().filter(|line| !line.trim().is_empty() && line.trim() != "{") {
        let (words, own) = (line.trim_start(), line.len() - line.trim_start().len());
        if own < indentation {
            if words.starts_with("while ") || words.ends_with("loop {") {
                return true;
            }
            indentation = own;
        }
    }
    false
}

/// Whether the text of a function has a limit.
fn has_limit(body: &str, constants: &Constants<'_>) -> bool {
    let measured: Vec<String> = MEASURED.captures_iter(body).map(|found| found[1].to_owned()).collect();
    let is_measured = |operand: &str| {
        let mut words = WORD.find_iter(operand).map(|word| word.as_str());
        words.any(|word| matches!(word, "elapsed" | "took" | "took_ms") || measured.iter().any(|name| name == word))
    };
    let asserts_limit = ASSERTION.captures_iter(body).any(|assertion| {
        let is_wait = is_in_wait(&body[..assertion.get(0).expect("a match").start()], assertion[1].len());
        BELOW.captures_iter(&assertion[2]).any(|below| match (below.get(1), below.get(2)) {
            (Some(left), Some(right)) if left.as_str().ends_with("Instant::now()") => {
                let mut deadlines = DEADLINE.captures_iter(body);
                !is_wait || deadlines.any(|deadline| &deadline[1] == right.as_str() && constants.is_short(&deadline[2]))
            }
            (Some(_), Some(right)) if is_wait => constants.is_short(right.as_str()),
            (Some(left), Some(right)) => is_measured(left.as_str()) || constants.seconds(right.as_str()).is_some(),
            _ => is_measured(&below[3]),
        })
    });
    asserts_limit || WAIT.captures_iter(body).any(|wait| constants.is_short(&wait[1]))
}

/// Returns the functions whose text has some trait, and all that call one of them.
fn with_callers<'a>(bodies: &[(&'a Function, String)], has_trait: impl Fn(&str) -> bool) -> BTreeSet<&'a str> {
    let mut names: BTreeSet<&str> = BTreeSet::new();
    names.extend(bodies.iter().filter(|(_, body)| has_trait(body)).map(|(one, _)| one.name.as_str()));
    while let Some((caller, _)) = bodies.iter().find(|(one, body)| {
        !names.contains(one.name.as_str()) && names.iter().any(|name| pattern(&format!(r"\b{name}\(")).is_match(body))
    }) {
        names.insert(&caller.name);
    }
    names
}

/// Returns the tests of a file that have a limit on real time, and the functions with one that other files can call.
fn limited(source: &Source) -> BTreeSet<&str> {
    let lines: Vec<&str> = source.text.lines().collect();
    let constants = CONSTANT.captures_iter(&source.text).map(|found| found.extract().1);
    let constants = Constants(constants.map(|[name, value]| (name, value)).collect());
    let is_test_code =
        |line| !source.file.starts_with("src/") || source.idents.iter().any(|at| at.line == line && at.test);
    let functions = source.functions.iter().filter(|function| is_test_code(function.line));
    let bodies: Vec<_> = functions.map(|one| (one, lines[one.line - 1..][..one.lines].join("\n"))).collect();
    let names = with_callers(&bodies, |body| has_limit(body, &constants));
    let paused = with_callers(&bodies, |body| body.contains("time::pause()"));
    let counts = |line: usize| {
        let attributes = lines[..line - 1].iter().rev().take_while(|line| line.trim_start().starts_with("#["));
        let attributes: String = attributes.copied().collect();
        let is_test = attributes.contains("#[test]") || attributes.contains("#[tokio::test");
        (is_test && !attributes.contains("start_paused = true")) || lines[line - 1].trim_start().starts_with("pub")
    };
    let is_real = |name: &str| names.contains(name) && !paused.contains(name);
    let reached = bodies.iter().filter(|(one, _)| is_real(&one.name) && counts(one.line));
    reached.map(|(one, _)| one.name.as_str()).collect()
}

#[test]
fn tests_with_limits_on_real_time_run_alone() {
    let list = text(QUIET).expect("the list of the quiet lane");
    let quiet: BTreeSet<&str> = list.lines().filter(|line| !line.is_empty() && !line.starts_with('#')).collect();
    let all: Vec<Source> = ["src", "tests"].into_iter().flat_map(sources).collect();
    let mut faults = Vec::new();
    for source in all.iter().filter(|source| source.file != file!()) {
        let loud = limited(source).into_iter().filter(|name| !quiet.contains(name));
        faults.extend(loud.map(|name| format!("{}: {name}", source.file)));
    }
    report(
        &format!(
            "A busy machine would fail this limit on real time. Use paused time or a benchmark, or add the test to {QUIET}."
        ),
        &faults,
    );
    let count = |name: &str| all.iter().flat_map(|source| &source.functions).filter(|one| one.name == name).count();
    let is_guide = |name: &str| text(&format!("src/guide/{name}")).is_some();
    let unclear: Vec<String> =
        quiet.into_iter().filter(|name| count(name) != 1 && !is_guide(name)).map(str::to_owned).collect();
    report(&format!("Each line of {QUIET} must name exactly one test, or a guide."), &unclear);
}

#[test]
fn limits_are_told_from_waits() {
    let cases = [
        ("assert!(began.elapsed() < LONG);", true),
        ("assert!(began.elapsed() > SHORT);", false),
        ("assert!(times[94] <= Duration::from_secs(1), \"slow\");", true),
        ("let ms = began.elapsed().as_millis();\n    assert!((5..9).contains(&ms));", true),
        ("assert!(count < 3 && (5..9).contains(&size), \"{:?}\", began.elapsed() < SHORT);", false),
        ("while is_on() {\n        assert!(began.elapsed() < LONG);\n    }", false),
        ("while is_on() {\n        assert!(began.elapsed() < SHORT);\n    }", true),
        ("let end = Instant::now() + SHORT;\n    loop {\n        assert!(Instant::now() < end);\n    }", true),
        ("let end = Instant::now() + LONG;\n    loop {\n        assert!(Instant::now() < end);\n    }", false),
        ("tokio::time::pause();\n    assert!(began.elapsed() < LONG);", false),
        ("wait_until(LONG, \"it\", probe);", false),
        ("wait_until(Duration::from_millis(2_000), \"it\", probe);", true),
    ];
    let constants = "const SHORT: Duration = Duration::from_secs(2);\nconst LONG: Duration = Duration::from_secs(20);";
    for (body, is_limit) in cases {
        let tests =
            "#[test]\nfn real() { step(); }\n#[tokio::test(start_paused = true)]\nasync fn paused() { step(); }";
        let source = parse("tests/a.rs", &format!("{constants}\nfn step() {{\n    {body}\n}}\n{tests}\n"));
        assert_eq!(Vec::from_iter(limited(&source)), if is_limit { vec!["real"] } else { vec![] }, "{body}");
    }
}
