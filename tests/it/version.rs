//! Tests that the program names its release, and that the build script finds the right commit.

use std::fs;
use std::path::Path;
use std::process::Command;

use regex::Regex;

use crate::abilities::report_skipped;
use crate::logs::wait_for_line;
use crate::metrics::{OPENED, Page};
use crate::program::{execute, nacre, succeed};
use crate::requests::Requests;
use crate::server::Server;

#[test]
fn the_flag_the_log_the_console_and_a_metric_name_the_same_release() {
    let line = succeed(nacre().arg("--version"));
    let form = Regex::new(r"^nacre (\S+) \(commit ([0-9a-f]{7}(?:-modified)?|unknown), format level (\d+)\)\n$");
    let (_, [version, commit, level]) = form.unwrap().captures(&line).expect(&line).extract();
    assert_eq!(version, env!("CARGO_PKG_VERSION"));

    let server = Server::configured(&[], OPENED);
    wait_for_line(&server, "nacos", &[line.trim()]);
    let labels = format!(r#"commit="{commit}",format_level="{level}",nacos="1.4.8",version="{version}""#);
    assert_eq!(Page::of(&server).get(&format!("nacre_build_info{{{labels}}}")), 1.0);
    let page = server.fetch("/").text();
    assert!(page.contains(&format!("nacre {version}<br>commit {commit}<br>format level {level}<br>")), "{page}");
    assert!(!page.contains("1.4.8"), "{page}");

    // Clients choose their behaviour by this version.
    assert!(server.fetch("/v1/console/server/state").text().contains(r#""version":"1.4.8""#));
}

#[test]
fn the_kits_have_the_version_of_the_program() {
    let read = |file: &str| fs::read_to_string(Path::new(env!("CARGO_MANIFEST_DIR")).join(file)).expect(file);
    let version = env!("CARGO_PKG_VERSION");
    assert!(read("src/kits/python/pyproject.toml").contains(&format!("\nversion = \"{version}\"")));
    for folder in ["src/kits/java", "src/kits/example", "tests/kits/junit", "tests/kits/spring"] {
        let manifest: String = read(&format!("{folder}/pom.xml")).split_whitespace().collect();
        assert!(manifest.contains(&format!("nacre-junit</artifactId><version>{version}<")), "{folder}");
    }
}

fn lacks_git() -> bool {
    let is_missing = Command::new("git").arg("--version").output().is_err();
    if is_missing {
        report_skipped("git is missing");
    }
    is_missing
}

fn git_in(folder: &Path, line: &str) -> String {
    let settings = "-c user.name=test -c user.email=test@example.com -c commit.gpgsign=false";
    succeed(Command::new("git").current_dir(folder).args(settings.split(' ')).args(line.split(' ')))
}

#[test]
fn the_build_script_names_a_commit_only_if_the_sources_come_from_it() {
    if lacks_git() {
        return;
    }
    let folder = tempfile::tempdir().expect("a folder");
    let (script, outer) = (folder.path().join("script"), folder.path().join("outer"));
    let source = concat!(env!("CARGO_MANIFEST_DIR"), "/src/build.rs");
    succeed(Command::new("rustc").args(["--edition=2024", source, "-o"]).arg(&script));
    let instructions = |folder: &Path, variables: &[(&str, &str)]| {
        let mut command = Command::new(&script);
        command.current_dir(folder).env_remove("SOURCE_COMMIT").env("PROFILE", "release");
        let output = command.envs(variables.iter().copied()).output().expect("the script starts");
        String::from_utf8_lossy(&output.stdout).into_owned()
    };
    let build = |folder: &Path, variables: &[(&str, &str)]| {
        instructions(folder, variables).split_once("BUILT_FROM_COMMIT=").map(|(_, commit)| commit.trim().to_owned())
    };
    let git = |line: &str| git_in(&outer, line);
    let inner = outer.join("unpacked");
    fs::create_dir_all(&inner).unwrap();
    fs::write(outer.join("Cargo.toml"), "first").unwrap();
    assert_eq!(build(&outer, &[]).unwrap(), "unknown");

    for line in ["init", "add Cargo.toml", "commit -m first"] {
        git(line);
    }
    let commit = &git("rev-parse HEAD")[..7];
    assert_eq!(build(&outer, &[]).unwrap(), commit);
    assert_eq!(build(&inner, &[]).unwrap(), "unknown", "the commit of another repository");
    assert_eq!(build(&outer, &[("PATH", "/missing")]).unwrap(), "unknown");
    assert_eq!(build(&inner, &[("SOURCE_COMMIT", "0123456789abcdef")]).unwrap(), "0123456");
    assert_eq!(build(&inner, &[("SOURCE_COMMIT", "the main branch")]), None);

    let watches_no_file = "cargo::rerun-if-env-changed=SOURCE_COMMIT\ncargo::rustc-env=BUILT_FROM_COMMIT=unknown\n";
    assert_eq!(instructions(&outer, &[("PROFILE", "debug")]), watches_no_file);
    assert_eq!(build(&outer, &[("PROFILE", "debug"), ("SOURCE_COMMIT", "0123456")]).unwrap(), "0123456");

    fs::write(outer.join("Cargo.toml"), "second").unwrap();
    assert_eq!(build(&outer, &[]).unwrap(), format!("{commit}-modified"));
}

/// Cargo builds a small program with the real build script.
#[test]
fn a_commit_or_a_source_rebuilds_a_release_but_the_manual_and_the_kits_do_not() {
    if lacks_git() {
        return;
    }
    let folder = tempfile::tempdir().expect("a folder");
    let root = folder.path();
    let write = |name: &str, text: &str| {
        fs::create_dir_all(root.join(name).parent().unwrap()).unwrap();
        fs::write(root.join(name), text).unwrap();
    };
    let cargo = |line: &str| {
        let mut command = Command::new(env!("CARGO"));
        command.current_dir(root).env_remove("SOURCE_COMMIT").env("CARGO_TARGET_DIR", "target");
        execute(command.args(["--offline", "--color=never"]).args(line.split(' '))).is(0, &[])
    };
    // Returns whether cargo has compiled the program, and the commit that it names.
    let build = || {
        let done = cargo("run --release");
        (done.err.contains("Compiling"), done.out)
    };
    let commit = || {
        git_in(root, "add src conf Cargo.toml Cargo.lock");
        git_in(root, "commit -m next");
        git_in(root, "rev-parse HEAD")[..7].to_owned()
    };
    write("Cargo.toml", "[package]\nname = 'small'\nedition = '2024'\nbuild = 'src/build.rs'\n[workspace]\n");
    write("src/build.rs", include_str!("../../src/build.rs"));
    write("src/main.rs", r#"fn main() { print!(env!("BUILT_FROM_COMMIT")) }"#);
    for name in ["conf/application.properties", "src/guide/a.md", "src/kits/python/a.py", "src/console/a.css"] {
        write(name, "first");
    }
    cargo("generate-lockfile");
    git_in(root, "init");
    let first = commit();
    assert_eq!(build(), (true, first.clone()));

    for name in ["src/guide/a.md", "src/guide/new.md", "src/kits/python/a.py", "src/kits/java/new.xml"] {
        write(name, "second");
    }
    assert_eq!(build(), (false, first.clone()));
    write("src/console/a.css", "second");
    assert_eq!(build(), (true, format!("{first}-modified")));
    write("src/console/a.css", "first");
    assert_eq!(build(), (true, first), "the manual and the kits still differ from the commit");
    let second = commit();
    assert_eq!(build(), (true, second));
}
