//! Checks that the files in `conf` and the workflows agree with each other. `tests/containers` has the checks that need Helm or
//! actionlint.

use regex::Regex;
use yaml_rust2::{Yaml, YamlLoader};

use crate::report;
use crate::source::{files, text};

#[test]
fn the_readme_of_conf_names_every_file() {
    let readme = text("conf/README.md").expect("the README of conf");
    let is_named = |file: &String| {
        let entry = file.split_inclusive('/').nth(1).expect("a name below conf");
        entry == "README.md" || entry == "__pycache__/" || readme.contains(&format!("`{entry}`"))
    };
    let faults: Vec<String> = files("conf").into_iter().filter(|file| !is_named(file)).collect();
    report("conf/README.md doesn't say what a file is for.", &faults);
}

#[test]
fn the_chart_has_the_current_alerts() {
    assert!(text("conf/chart/alerts.yml") == text("conf/alerts.yml"), "copy conf/alerts.yml to conf/chart");
}

#[test]
fn the_chart_and_the_manifest_have_the_current_version() {
    for (file, before) in
        [("chart/Chart.yaml", "version: "), ("chart/Chart.yaml", "appVersion: "), ("kubernetes.yaml", "/nacre:")]
    {
        let line = format!("{before}{}\n", env!("CARGO_PKG_VERSION"));
        assert!(text(&format!("conf/{file}")).expect(file).contains(&line), "conf/{file} lacks {line}");
    }
}

/// Returns the first group of each match in a file.
fn found(pattern: &str, file: &str) -> Vec<String> {
    let pattern = Regex::new(pattern).expect("a valid expression");
    pattern.captures_iter(&text(file).expect(file)).map(|found| found[1].to_owned()).collect()
}

#[test]
fn the_workflows_pin_their_actions_and_their_compiler() {
    let pinned = Regex::new(r"^\./|@[0-9a-f]{40}$").expect("a valid expression");
    for file in files(".github/workflows") {
        let loose: Vec<String> = found(r"uses: (\S+)", &file).into_iter().filter(|it| !pinned.is_match(it)).collect();
        report(&format!("{file} must name each action by the hash of a commit."), &loose);
        assert_eq!(found(r"rustup default (\S+)", &file), [env!("CARGO_PKG_RUST_VERSION")], "{file}");
    }
}

#[test]
fn only_the_last_job_writes_and_only_after_each_platform_has_passed() {
    const FILE: &str = ".github/workflows/release.yml";
    let workflow = YamlLoader::load_from_str(&text(FILE).expect(FILE)).expect("valid YAML").remove(0);
    let publish = &workflow["jobs"]["publish"];
    let needs: Vec<_> = publish["needs"].as_vec().expect("a list").iter().filter_map(Yaml::as_str).collect();
    assert_eq!(needs, ["test", "smoke-test"]);
    assert_eq!(found(r"platform: ([\w-]+)", FILE), found(r#"(?m)^    "([\w-]+)": "\w+-\w+-"#, "conf/cross"));

    let granted = publish["permissions"].as_hash().expect("a map").len();
    let writes: usize = files(".github/workflows").iter().map(|file| found(r": (write)", file).len()).sum();
    assert_eq!(writes, granted, "only the job `publish` may write");
}
