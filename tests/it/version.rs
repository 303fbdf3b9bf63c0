//! Tests that the program names its release, and that the build script finds the right commit.

use std::fs;
use std::path::Path;
use std::process::Command;

use regex::Regex;

use crate::abilities::report_skipped;
use crate::logs::wait_for_line;
use crate::metrics::{OPENED, Page};
use crate::program::{nacre, succeed};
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

#[test]
fn the_build_script_names_a_commit_only_if_the_sources_come_from_it() {
    if Command::new("git").arg("--version").output().is_err() {
        return report_skipped("git is missing");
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
    let git = |line: &str| {
        let settings = "-c user.name=test -c user.email=test@example.com -c commit.gpgsign=false";
        succeed(Command::new("git").current_dir(&outer).args(settings.split(' ')).args(line.split(' ')))
    };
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
