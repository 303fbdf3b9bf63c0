//! Rules for the source code that the compiler doesn't check. Each rule is one test, and its message says what to do.
//!
//! The tables at the top define which module may use which others.

#![allow(
    clippy::unwrap_used,
    clippy::expect_used,
    clippy::indexing_slicing,
    clippy::print_stdout,
    clippy::print_stderr,
    reason = "all of it is test code; clippy.toml only knows functions marked as tests"
)]

#[path = "tidy/citations.rs"]
mod citations;
#[path = "tidy/commands.rs"]
mod commands;
#[path = "tidy/conf.rs"]
mod conf;
#[path = "tidy/data_folder.rs"]
mod data_folder;
#[path = "tidy/error_texts.rs"]
mod error_texts;
#[path = "tidy/manual.rs"]
mod manual;
#[path = "tidy/permissions.rs"]
mod permissions;
#[path = "tidy/source.rs"]
mod source;
#[path = "tidy/systems.rs"]
mod systems;
#[path = "tidy/timing.rs"]
mod timing;

use std::collections::BTreeSet;

use regex::Regex;
use source::{Source, files, sources, starts_with, text};

/// The modules that each module may import. The longest name that fits a file counts. `model`, `error`, `os` and the
/// file's own top-level module are always allowed.
/// An entry like `a::b` only allows this part of a module. Test code may also import everything that the
/// allowed modules may import themselves.
const MAY_IMPORT: &[(&str, &[&str])] = &[
    ("model", &[]),
    ("error", &[]),
    ("os", &[]),
    ("wire", &[]),
    ("settings", &[]),
    ("telemetry", &["settings"]),
    ("registry", &[]),
    ("store", &["telemetry", "wire::checker", "wire::datum", "wire::metadata", "wire::selector"]),
    ("commit", &["store", "registry", "telemetry"]),
    ("health", &["registry", "commit", "telemetry"]),
    ("push", &["registry", "commit", "wire"]),
    ("cluster", &["registry", "commit", "wire", "push::list", "store::budget", "store::codec"]),
    ("consensus", &["commit", "registry", "store", "cluster::members", "cluster::message", "telemetry::slow"]),
    ("journal", &["registry", "commit", "store::budget", "store::datadir", "store::Ending"]),
    ("backup", &["store", "commit", "consensus"]),
    ("outbound", &[]),
    ("webhook", &["settings", "outbound"]),
    ("alarms", &["settings", "telemetry::targets", "registry", "commit", "push", "journal", "webhook"]),
    ("import", &["wire", "store::tools"]),
    ("net", &["settings", "cluster::members", "cluster::tls"]),
    ("auth", &["net", "registry"]),
    ("outside", &["auth", "outbound", "registry", "settings"]),
    (
        "api",
        &[
            "outside",
            "auth",
            "net",
            "wire",
            "settings",
            "telemetry",
            "registry",
            "commit",
            "push",
            "cluster",
            "consensus",
            "journal",
            "backup",
            "import",
            "store::budget",
            "store::datadir",
            "alarms",
        ],
    ),
    ("http", &["api", "auth", "outside", "net", "wire", "settings", "telemetry", "registry", "push", "cluster"]),
    ("grpc", &["api", "auth", "net", "wire", "telemetry", "push"]),
    ("dns", &["api", "net", "wire"]),
    ("console", &["http", "api", "auth", "wire", "settings", "telemetry"]),
    (
        "node",
        &[
            "wire",
            "settings",
            "telemetry",
            "registry",
            "store",
            "commit",
            "health",
            "push",
            "cluster",
            "consensus",
            "journal",
            "backup",
            "import",
            "alarms",
            "net",
            "auth",
            "api",
            "console",
            "http",
            "grpc",
            "dns",
        ],
    ),
    ("client", &["outbound"]),
    // The tools that measure a server share next to nothing with it.
    ("measure", &["client", "settings::span"]),
    ("measure::loadgen", &["client::endpoint", "grpc::payload", "outbound"]),
    ("measure::bench", &["settings::span", "grpc::payload"]),
    ("cli", &["measure", "settings", "webhook", "store::tools"]),
    ("cli::store", &["settings", "node", "telemetry", "backup", "store::tools"]),
    ("cli::user", &["settings", "node", "auth", "outside", "registry", "store::tools"]),
    ("cli::serve", &["settings", "node", "telemetry", "api::App", "store::Progress", "store::tools"]),
    (
        "cli::migrate",
        &["client", "settings", "wire", "registry", "store::datadir", "store::tools", "telemetry::progress"],
    ),
    ("cli::configs", &["client", "settings", "wire", "import"]),
    ("cli::remote", &["client", "wire::inventory"]),
    ("cli::values", &["client", "settings", "wire"]),
    ("cli::wait", &["wire::change_set"]),
    ("cli::status", &["wire::inventory"]),
    ("cli::services", &["wire::inventory"]),
    ("cli::site", &["client", "wire"]),
    ("cli::offline", &["settings::span", "wire"]),
    ("cli::online", &["settings::span", "wire"]),
    ("cli::journal", &["client", "settings", "journal"]),
    (
        "internals",
        &[
            "measure",
            "console",
            "http",
            "grpc",
            "api",
            "auth",
            "health",
            "push",
            "cluster",
            "consensus",
            "commit",
            "store",
            "registry",
            "wire",
            "settings",
        ],
    ),
    ("main", &["run_cli"]),
    ("build", &[]),
    ("guide", &[]),
    ("lib", &[]),
];

/// Crates that only certain modules may use.
const CRATE_USERS: &[(&str, &[&str])] = &[
    ("sled", &["store::wal::sled"]),
    ("bincode", &["store::codec"]),
    (
        "hyper",
        &[
            "auth",
            "api::traffic",
            "console",
            "http",
            "grpc",
            "cluster::peer",
            "health::checks::http",
            "settings::members",
            "measure",
            "client",
        ],
    ),
    ("hyper_util", &["http", "grpc", "cluster::peer", "health::checks::http", "measure"]),
    ("http_body_util", &["http", "cluster::peer", "health::checks::http", "measure::bench"]),
    (
        "tokio_rustls",
        &[
            "settings::tls",
            "net::tls",
            "net::greeting",
            "cluster::tls",
            "health::checks::mysql",
            "client::endpoint::tls",
            "measure::loadgen::client::transport",
            "outbound",
            "outside",
        ],
    ),
    ("ldap3", &["outside::directory", "settings::outside"]),
    ("proxy_header", &["net::proxy"]),
    ("tonic", &["grpc", "measure::loadgen::client"]),
    ("h2", &["measure::loadgen::client"]),
    ("prost", &["grpc"]),
    ("hickory_proto", &["dns", "wire::dns", "node::dns::tests", "measure::bench::operations"]),
    ("mio", &["dns::udp"]),
    ("quinn_udp", &["dns::udp"]),
    ("mysql_common", &["health::checks::mysql"]),
    ("url", &["health::checks::http", "settings::journal", "settings::outside", "settings::value"]),
    ("similar", &["api::configurations::diff"]),
    ("rusqlite", &["journal"]),
    ("reqwest", &["outbound", "outside::provider", "webhook", "client"]),
    ("hdrhistogram", &["measure::loadgen"]),
    ("httparse", &["measure::loadgen::client"]),
    ("rustix", &["os"]),
    ("signal_hook", &["os"]),
    ("rlimit", &["os::process"]),
    ("winapi_util", &["os"]),
    ("fs4", &["os"]),
    ("filedescriptor", &["os::locks"]),
    ("clap", &["cli", "measure", "settings::flags"]),
    ("clap_complete", &["cli"]),
    ("unicode_width", &["cli::terminal"]),
    ("comfy_table", &["cli::terminal", "model::table"]),
    ("clap_mangen", &["cli::man"]),
    ("sd_notify", &["os::systemd"]),
    ("java_properties", &["settings"]),
    ("notify", &["node::watch"]),
    ("indicatif", &["telemetry::progress", "measure::loadgen"]),
    ("openraft", &["consensus"]),
    ("maud", &["console", "measure::loadgen::report"]),
];

/// The only modules that choose an HTTP status. The second list has modules that read the statuses of other servers.
const STATUS_CHOOSERS: &[&str] =
    &["http::reply", "http::server", "net::tls", "api::traffic", "http::body", "grpc::stream"];
const STATUS_READERS: &[&str] = &["measure::loadgen", "cluster::peer", "health"];

/// The modules that translate requests. They reach the state of the node only through `api`.
const TRANSPORTS: &[&str] = &["http", "grpc", "dns", "console"];
const BEHIND_API: &[&str] = &["registry", "commit", "cluster", "consensus"];
/// The routes between members.
const MAY_PASS_API: &[&str] = &[
    "http::auth::peer",
    "http::core::links",
    "http::core::raft",
    "http::core::sync",
    "http::ns::distro",
    "http::ns::service::status",
    "http::routes::members",
];

const FILE_LINES: usize = 600;
const FUNCTION_LINES: usize = 80;
const VAGUE_NAMES: &[&str] = &["util", "utils", "common", "misc", "helper", "helpers", "manager"];

/// Fails with the list of violations, if there are any. The text `rule` says what to do about them.
fn report(rule: &str, faults: &[String]) {
    assert!(faults.is_empty(), "\n{rule}\n  {}\n", faults.join("\n  "));
}

/// The modules that `module` may import, or `None` if the table has no row for it.
fn allowed_imports(module: &str) -> Option<&'static [&'static str]> {
    MAY_IMPORT.iter().find(|(name, _)| *name == module).map(|(_, modules)| *modules)
}

/// The name of the row of [`MAY_IMPORT`] that applies to `source`.
fn row_of(source: &Source) -> &str {
    let names = MAY_IMPORT.iter().map(|(name, _)| *name);
    names.filter(|name| source.is_in(name)).max_by_key(|name| name.len()).unwrap_or(source.top_module())
}

fn may_import(module: &str, path: &[String], test: bool) -> bool {
    let mut allowed: BTreeSet<&str> = ["model", "error", "os", module.split("::").next().unwrap_or(module)].into();
    let mut queue: Vec<&str> = allowed_imports(module).unwrap_or_default().to_vec();
    while let Some(next) = queue.pop() {
        if allowed.insert(next) && test {
            let module = next.split("::").next().unwrap_or(next);
            allowed.insert(module);
            queue.extend(allowed_imports(module).unwrap_or_default());
        }
    }
    // These modules are at the bottom.
    match module {
        "model" | "os" | "lib" => allowed = [module].into(),
        "error" => allowed = [module, "os"].into(),
        "registry" | "wire" => _ = allowed.remove("os"),
        _ => {}
    }
    allowed.iter().any(|prefix| starts_with(path, prefix))
}

#[test]
fn modules_import_only_what_the_table_allows() {
    let mut faults = Vec::new();
    for source in sources("src") {
        let module = row_of(&source);
        if allowed_imports(module).is_none() {
            faults.push(format!("{}: the module `{module}` has no row in the table", source.file));
            continue;
        }
        for at in source.inner.iter().filter(|at| !at.what.is_empty()) {
            if !may_import(module, &at.what, at.test) {
                faults.push(format!("{}:{}: {module} may not use crate::{}", source.file, at.line, at.what.join("::")));
            }
        }
    }
    report(
        "A module imports one that it must not use. Move the code to the module where it belongs, or let node.rs pass the \
         value in. A new top-level module needs a row in MAY_IMPORT (tests/tidy.rs).",
        &faults,
    );
}

/// Returns the line and the text of each place at which `source` reaches past `api`.
fn passes_api(source: &Source) -> Vec<(usize, String)> {
    let parts = BEHIND_API.join("|");
    let pattern = format!(r"\bapp\s*\.\s*(?:{parts}|run|run_stamped)\b|\bApp \{{[^}}]*\b(?:{parts})\b[^}}]*\.\.");
    let pattern = Regex::new(&pattern).expect("a valid expression");
    let is_code = |line: usize| source.idents.iter().any(|at| at.line == line && !at.test);
    let places = pattern.find_iter(&source.text).map(|found| {
        (source.text[..found.start()].matches('\n').count() + 1, found.as_str().split_whitespace().collect::<String>())
    });
    let is_behind = |path: &[String]| BEHIND_API.iter().any(|module| starts_with(path, module));
    let imports = source.inner.iter().filter(|at| !at.test && is_behind(&at.what));
    places.filter(|(line, _)| is_code(*line)).chain(imports.map(|at| (at.line, at.what.join("::")))).collect()
}

#[test]
fn transports_only_call_use_cases() {
    let mut faults = Vec::new();
    for source in sources("src") {
        let is_in = |modules: &[&str]| modules.iter().any(|module| source.is_in(module));
        if is_in(TRANSPORTS) && !is_in(MAY_PASS_API) {
            faults.extend(passes_api(&source).iter().map(|(line, what)| format!("{}:{line}: {what}", source.file)));
        }
    }
    report("A transport reaches past `api`. Call a use case, or add one (guide/internals/contributing.md).", &faults);
    let text = "use crate::registry::Slot;\nfn a() { call.app\n.commit.x(); key.cluster; }\nfn b() { app.run(one) }\n\
                fn c() { let App { cluster, .. } = app; }\n// app.consensus\n#[cfg(test)]\nfn d() { app.registry }\n";
    let lines: Vec<usize> = passes_api(&source::parse("src/http/a.rs", text)).iter().map(|(line, _)| *line).collect();
    assert_eq!(lines, [2, 4, 5, 1]);
}

#[test]
fn crates_stay_in_their_modules() {
    let mut faults = Vec::new();
    for source in sources("src") {
        for at in &source.outer {
            let Some((name, modules)) = CRATE_USERS.iter().find(|(name, _)| *name == at.what[0]) else { continue };
            if !modules.iter().any(|module| source.is_in(module)) {
                faults.push(format!("{}:{}: {name} may only be used in {}", source.file, at.line, modules.join(", ")));
            }
        }
    }
    report(
        "A module uses a crate that only other modules may use. Use what those modules offer, or add the missing function there.",
        &faults,
    );
}

#[test]
fn pure_modules_do_no_io_and_read_no_clock() {
    let mut faults = Vec::new();
    for source in sources("src") {
        let pure = ["registry", "model", "wire"].iter().any(|module| source.is_in(module));
        let wheel = ["health::wheel", "health::checks::schedule", "health::checks::result"]
            .iter()
            .any(|module| source.is_in(module));
        if !pure && !wheel {
            continue;
        }
        let mut fault = |line: usize, what: &str| faults.push(format!("{}:{line}: {what}", source.file));
        for at in &source.idents {
            let clock = matches!(at.what.as_str(), "Instant" | "SystemTime" | "jiff");
            let waits = matches!(at.what.as_str(), "async" | "await" | "tokio");
            if clock || (pure && waits) {
                fault(at.line, &at.what);
            }
        }
        for at in &source.outer {
            // The traits of `std::io` also write to memory, so they are allowed.
            let io = ["std::fs", "std::net", "std::thread"].iter().any(|path| starts_with(&at.what, path));
            if (pure && io) || starts_with(&at.what, "tokio::time") || at.what.last().is_some_and(|last| last == "now")
            {
                fault(at.line, &at.what.join("::"));
            }
        }
    }
    report(
        "The registry, model, wire, the health wheel and the schedule of checks are pure. Pass the time as a parameter, and \
         leave files, sockets and waiting to the callers.",
        &faults,
    );
}

#[test]
fn files_and_functions_stay_small() {
    let mut faults = Vec::new();
    for source in sources("src") {
        let lines = source.text.lines().count();
        if lines > FILE_LINES {
            faults.push(format!("{}: {lines} lines, at most {FILE_LINES}", source.file));
        }
        for function in source.functions.iter().filter(|function| function.lines > FUNCTION_LINES) {
            let (file, line, name) = (&source.file, function.line, &function.name);
            faults.push(format!("{file}:{line}: fn {name} has {} lines, at most {FUNCTION_LINES}", function.lines));
        }
    }
    report(
        "This is too long to read at once. Split a file by topic and a function by step. Tests can go to a `tests` submodule.",
        &faults,
    );
}

#[test]
fn one_let_binds_one_thing_in_the_core() {
    let packed =
        Regex::new(r"(?m)(?:\blet |^ +)\([^=;\n]*,[^=;\n]*\) =\s+\(|(?:^ +|\bfn .*)\(\w+(?:, \w+)+\): \(").unwrap();
    let mut faults = Vec::new();
    for source in sources("src") {
        if ["commit", "registry", "store::wal", "cluster::core"].iter().any(|module| source.is_in(module)) {
            let lines = packed.find_iter(&source.text).map(|found| source.text[..found.end()].lines().count());
            faults.extend(lines.map(|line| format!("{}:{line}", source.file)));
        }
    }
    let examples = [
        "let (a, mut b) = (1, 2);",
        "  (a.b, c) =\n (1, 2);",
        "fn f((a, b): (u8, u8))",
        "let (a, b): (A, B) = pair();",
    ];
    assert_eq!(examples.map(|text| packed.is_match(text)), [true, true, true, false]);
    // A test may give the cases of its table as tuples.
    faults.retain(|fault| !fault.contains("/tests"));
    report("A tuple packs unrelated values. Give each its own `let` or parameter.", &faults);
}

#[test]
fn nothing_has_a_vague_name() {
    let vague = |name: &str| name.to_lowercase().split(['_', '-', '.']).any(|word| VAGUE_NAMES.contains(&word));
    let mut faults: Vec<String> = ["src", "tests", "benches"]
        .iter()
        .flat_map(|folder| files(folder))
        .filter(|file| file.split('/').any(vague))
        .collect();
    for source in sources("src") {
        for module in
            source.modules.iter().filter(|module| module.inline && module.path.last().is_some_and(|name| vague(name)))
        {
            faults.push(format!("{}:{}: mod {}", source.file, module.line, module.path.join("::")));
        }
    }
    report(&format!("Use a name that says what the file or module contains, and none of {VAGUE_NAMES:?}."), &faults);
}

#[test]
fn nothing_is_left_unfinished() {
    let mut faults = Vec::new();
    for source in ["src", "tests", "benches"].iter().flat_map(|folder| sources(folder)) {
        for at in source.macros.iter().filter(|at| matches!(at.what.as_str(), "todo" | "unimplemented" | "dbg")) {
            faults.push(format!("{}:{}: {}!", source.file, at.line, at.what));
        }
        for at in &source.attributes {
            let mut words = at.what.split(' ');
            let ignored = match words.next() {
                Some("ignore") => true,
                Some("cfg_attr") => words.any(|word| word == "ignore"),
                _ => false,
            };
            if ignored {
                faults.push(format!("{}:{}: #[{}]", source.file, at.line, at.what));
            }
        }
    }
    report("Stubs, ignored tests and debug output are not allowed. Finish or delete them.", &faults);
}

#[test]
fn no_file_contains_an_absolute_path_of_a_machine() {
    let path = Regex::new(r"(?:^|[^\w.}/-])/(?:root|work|home|Users)/[\w.]").expect("a valid expression");
    let mut faults = Vec::new();
    let loose = ["README.md", "Cargo.toml", "clippy.toml", "rustfmt.toml", ".gitignore"].map(str::to_owned);
    for file in
        ["src", "tests", "benches", "conf", ".ci", ".github"].iter().flat_map(|folder| files(folder)).chain(loose)
    {
        let Some(text) = text(&file) else { continue };
        // This is the home folder in the container image of Nacos, on every machine.
        let text = text.replace("/home/nacos", "");
        for (number, line) in text.lines().enumerate().filter(|(_, line)| path.is_match(line)) {
            faults.push(format!("{file}:{}: {}", number + 1, line.trim().chars().take(120).collect::<String>()));
        }
    }
    report(
        "A file contains the absolute path of a home or work folder. Use a relative path or an environment variable.",
        &faults,
    );
}

#[test]
fn every_public_module_has_documentation() {
    let all = sources("src");
    let mut faults = Vec::new();
    for source in &all {
        for module in source.modules.iter().filter(|module| module.public && !module.test) {
            let file = |source: &&Source| source.module == module.path && source.file != "src/main.rs";
            let documented =
                if module.inline { module.documented } else { all.iter().find(file).is_none_or(|s| s.documented) };
            if !documented {
                faults.push(format!("{}:{}: pub mod {}", source.file, module.line, module.path.join("::")));
            }
        }
    }
    report(
        "A public module has no documentation. Begin its file with `//!` and explain what it is and how it works.",
        &faults,
    );
}

#[test]
fn http_statuses_are_chosen_in_one_place() {
    let line = Regex::new(r"HTTP/1\.\d [1-5]\d\d|^.?[45]\d\d [A-Z]").expect("a valid expression");
    let number = Regex::new(r"^(?:4[0-3]\d|50\d)(?:u16)?$").expect("a valid expression");
    let mut faults = Vec::new();
    for source in sources("src") {
        let is_in = |modules: &[&str]| modules.iter().any(|module| source.is_in(module));
        if is_in(STATUS_CHOOSERS) || is_in(STATUS_READERS) {
            continue;
        }
        for at in source.idents.iter().filter(|at| at.what == "StatusCode" && !at.test) {
            faults.push(format!("{}:{}: StatusCode", source.file, at.line));
        }
        for at in source.literals.iter().filter(|at| !at.test) {
            let picked = line.is_match(&at.what) || (source.is_in("http") && number.is_match(&at.what));
            if picked {
                faults.push(format!("{}:{}: {}", source.file, at.line, at.what));
            }
        }
    }
    report(
        &format!(
            "Return an Error of the right class. Only these modules choose the HTTP status: {}.",
            STATUS_CHOOSERS.join(", ")
        ),
        &faults,
    );
}

/// The first command in the first code block after a heading with the word "test".
fn test_command(readme: &str) -> Option<String> {
    let mut lines = readme.lines();
    lines.find(|line| line.starts_with('#') && line.to_lowercase().contains("test"))?;
    lines.find(|line| line.trim_start().starts_with("```"))?;
    let command = |line: &&str| !line.trim().is_empty() && !line.trim_start().starts_with('#');
    let line = lines.take_while(|line| !line.trim_start().starts_with("```")).find(command)?;
    Some(line.trim().trim_start_matches("$ ").to_owned())
}

/// The commands of a script, without those that only prepare the shell or print something.
fn commands(script: &str) -> Vec<&str> {
    let set_up = ["#", "set ", "cd ", "echo ", "printf "];
    script
        .lines()
        .map(str::trim)
        .filter(|line| !line.is_empty() && !set_up.iter().any(|s| line.starts_with(s)))
        .collect()
}

#[test]
fn ci_runs_the_test_command_of_the_readme() {
    let Some(readme) = text("README.md") else {
        println!("there is no README.md to compare with");
        return;
    };
    let command =
        test_command(&readme).expect("README.md needs a heading with `Test` and a fenced block with the command");
    let script = text(".ci/run").expect(".ci/run is missing: it calls the README's test command");
    assert_eq!(
        commands(&script),
        [command.as_str()],
        "\n.ci/run must call the README's test command and nothing else\n"
    );
}

#[test]
fn the_source_parser_finds_everything_that_the_rules_check() {
    let source = source::parse(
        "src/a/b.rs",
        "//! Docs with crate::doc::x.\n\
         use crate::{c, d::{self, e as f}};\nuse super::g;\n// crate::comment::x\n\
         fn one() { let _ = \"crate::text::x\"; ::sled::open(crate::h::i()); x.await; a != b; log::warn!(\"\") }\n\
         #[cfg(test)]\nmod tests { use super::super::j; #[tokio::test]\nasync fn t() {\n} }\nuse sled as s;\n",
    );
    let inner: Vec<(String, bool)> = source.inner.iter().map(|at| (at.what.join("::"), at.test)).collect();
    let want = [("c", false), ("d", false), ("d::e", false), ("a::g", false), ("h::i", false), ("a::j", true)];
    assert_eq!(inner, want.map(|(path, test)| (path.to_owned(), test)));
    let outer: Vec<String> = source.outer.iter().map(|at| at.what.join("::")).collect();
    assert_eq!(outer, ["sled::open", "log::warn", "tokio::test", "sled"]);
    assert_eq!(source.macros.iter().map(|at| at.what.as_str()).collect::<Vec<_>>(), ["warn"]);
    assert_eq!(
        source.functions.iter().map(|f| (f.name.as_str(), f.line, f.lines)).collect::<Vec<_>>(),
        [("one", 5, 1), ("t", 8, 2)]
    );
    assert!(source.documented && source.idents.iter().any(|at| at.what == "await" && at.line == 5));
    assert_eq!(commands("#!/bin/x\nset -eu\n\necho hi\nbash tests/run\n"), ["bash tests/run"]);
    assert_eq!(
        test_command("# a\n## Test it\n```sh\n# all\n$ bash tests/run\n```\n").as_deref(),
        Some("bash tests/run")
    );
}
