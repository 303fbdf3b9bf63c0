//! Tests of the help, and of the answers to a wrong command line.

use super::{home_with, nacre, quiet_success, refusal, stdout};

#[test]
fn help_explains_flags_examples_and_exit_codes() {
    let home = home_with("");
    for arguments in [&["--help"][..], &["serve", "--help"], &["help", "serve"]] {
        let text = quiet_success(nacre(home.path(), arguments, &[]));
        for word in ["--home", "--durability", "--member", "--check-config", "Examples:", "Exit codes:", "NACOS_HOME"] {
            assert!(text.contains(word), "{arguments:?}: {word}");
        }
    }
}

#[test]
fn completions_and_the_manual_page_know_the_flags() {
    let home = home_with("");
    for (arguments, word) in [
        (&["completions", "bash"][..], "--durability"),
        (&["completions", "zsh"], "--durability"),
        (&["completions", "fish"], "durability"),
        (&["man"], "\\-\\-durability"),
    ] {
        let text = quiet_success(nacre(home.path(), arguments, &[]));
        assert!(text.contains(word) && text.contains("nacre"), "{arguments:?}");
    }
    assert!(refusal(&nacre(home.path(), &["completions", "cmd"], &[]), 2).contains("'cmd'"));
}

#[test]
fn the_short_flag_for_the_version_prints_only_that_of_the_package() {
    let home = home_with("");
    let output = nacre(home.path(), &["-V"], &[]);
    assert_eq!((output.status.code(), stdout(&output)), (Some(0), concat!("nacre ", env!("CARGO_PKG_VERSION"), "\n")));
}

#[test]
fn wrong_usage_prints_one_line_and_exits_with_2() {
    let home = home_with("");
    let run = |arguments: &[&str]| nacre(home.path(), arguments, &[]);
    let typed = run(&["--prot", "1"]);
    let line = refusal(&typed, 2);
    assert!(line.contains("'--prot'") && line.contains("'--port'") && line.ends_with("(see nacre --help)"), "{line}");
    assert!(refusal(&run(&["sreve"]), 2).contains("'sreve'"));
    assert!(refusal(&run(&["--port"]), 2).contains("--port <N>"));
    assert!(refusal(&run(&["--port", "1", "--port", "2"]), 2).contains("--port <N>"));
    assert!(refusal(&run(&["--bad\nflag"]), 2).contains("see nacre --help"));
}

#[test]
fn the_short_help_of_every_command_fits_one_screen_and_the_flags_for_tests_come_last() {
    let home = home_with("");
    let mut waiting = vec![String::new()];
    let mut seen = 0;
    while let Some(command) = waiting.pop() {
        let arguments: Vec<_> = command.split_whitespace().chain(["-h"]).collect();
        let short = quiet_success(nacre(home.path(), &arguments, &[]));
        assert!(short.lines().count() <= 32, "{short}");
        let listed = short
            .lines()
            .skip_while(|line| *line != "Commands:")
            .skip(1)
            .map_while(|line| line.split_whitespace().next());
        waiting.extend(listed.filter(|name| *name != "help").map(|name| format!("{command} {name}")));
        seen += 1;
    }
    assert!(seen >= 29, "{seen}");
    let long = quiet_success(nacre(home.path(), &["--help"], &[]));
    let (_, last_group) = long.split_once("\nExamples:").unwrap().0.rsplit_once(":\n      --").unwrap();
    assert!(last_group.starts_with("owned") && long.contains("\nCluster:\n"), "{long}");
}

#[test]
fn a_wrong_command_line_gets_advice_and_the_help_of_its_command() {
    let home = home_with("");
    for (line, said, help) in [
        ("drill", "were not provided: --start <CMD> (", "nacre drill"),
        ("configs --server x pull", "were not provided: <DIR> (", "nacre configs pull"),
        ("store verify --jsn", "'--jsn' found; tip: a similar argument exists: '--json' (", "nacre store verify"),
        ("load --server x --scenario fast", "'--scenario <SCENARIO>' [possible values: register, ", "nacre load"),
        ("load --server x --listeners 1", "--listeners can't be used with", "nacre load"),
        ("--home store --prot 1", "'--prot'", "nacre"),
        ("start --port 1", "`nacre serve`", "nacre"),
        ("stop", "SIGTERM", "nacre"),
        ("reload", "`kill -HUP $(cat data/lock)`", "nacre"),
        ("backup", "`nacre store export backup.jsonl`", "nacre"),
        ("restore x", "`nacre store restore`", "nacre"),
        ("store restore x --empty", "cannot be used with", "nacre store restore"),
    ] {
        let output = nacre(home.path(), &line.split(' ').collect::<Vec<_>>(), &[]);
        let text = refusal(&output, 2);
        assert!(text.contains(said) && text.ends_with(&format!("(see {help} --help)")), "{line}: {text}");
    }
    let bare = nacre(home.path(), &["store"], &[]);
    assert!(bare.status.code() == Some(2) && String::from_utf8_lossy(&bare.stderr).contains("  verify  "), "{bare:?}");
}
