//! Replays the recorded conversations of tests/conformance/ with the real binary. There is one test for each folder.
//! The cases of tests/conformance-auth/ need a node with authentication.

use std::fs;
use std::net::SocketAddr;
use std::path::{Path, PathBuf};
use std::sync::atomic::{AtomicUsize, Ordering};
use std::thread;

use crate::abilities::lacks_proc;
use crate::auth::PROPERTIES;
use crate::replay::{Case, replay};
use crate::server::Server;

/// Number of cases that run at the same time. They spend most of their time waiting.
const THREADS: usize = 8;

/// Cases that are expected to fail, with the reason. If one of them passes, it must be removed from this list.
const LATER: &[(&str, &str)] = &[];

/// Cases of tests/conformance-auth/ that are expected to fail.
const LATER_WITH_AUTH: &[(&str, &str)] = &[];

fn root() -> PathBuf {
    Path::new(env!("CARGO_MANIFEST_DIR")).join("tests/conformance")
}

fn root_with_auth() -> PathBuf {
    Path::new(env!("CARGO_MANIFEST_DIR")).join("tests/conformance-auth")
}

/// Reads the cases of a folder. Their names are like `folder/case`.
fn cases(root: &Path, folder: &str) -> Vec<(String, Case)> {
    let mut cases: Vec<(String, Case)> = fs::read_dir(root.join(folder))
        .expect("a folder of cases")
        .map(|entry| {
            let file = entry.expect("a readable folder").path();
            let name = format!("{folder}/{}", file.file_stem().expect("a file name").to_string_lossy());
            let text = fs::read_to_string(&file).expect("UTF-8 text");
            let case = serde_json::from_str(&text).unwrap_or_else(|error| panic!("{name}: {error}"));
            (name, case)
        })
        .collect();
    // This answer contains the use of the processors, which a node only finds in /proc.
    cases.retain(|(name, _)| name != "operator/metrics" || !lacks_proc());
    cases.sort_by(|a, b| a.0.cmp(&b.0));
    cases
}

/// Returns a message if the outcome of a case is not the expected one.
fn verdict(later: &[(&str, &str)], name: &str, outcome: Result<(), String>) -> Option<String> {
    let later = later.iter().find(|(case, _)| *case == name);
    match (later, outcome) {
        (None, Ok(())) => None,
        (None, Err(reason)) => Some(format!("{name}: {reason}")),
        (Some((_, why)), Err(reason)) => {
            println!("later  {name}: {why} ({reason})");
            None
        }
        (Some(_), Ok(())) => Some(format!("{name}: holds now: take it out of LATER")),
    }
}

fn folder(name: &str) {
    replay_all(&root(), name, &Server::start(&[]), LATER);
}

pub(crate) fn replay_all(root: &Path, name: &str, server: &Server, later: &[(&str, &str)]) {
    let cases = cases(root, name);
    assert!(!cases.is_empty(), "no case in {name}");
    let faults = faults(&cases, server.address(), later, THREADS);
    assert!(
        faults.is_empty(),
        "{} of {} recorded cases of {name} failed:
        {}",
        faults.len(),
        cases.len(),
        faults.join("\n")
    );
}

/// All cases that were recorded without authentication.
pub(crate) fn all_cases() -> Vec<(String, Case)> {
    cases_below(&root())
}

fn cases_below(root: &Path) -> Vec<(String, Case)> {
    let folders = fs::read_dir(root).expect("the recorded cases").map(|entry| entry.expect("a readable folder").path());
    let folders = folders.filter(|folder| folder.is_dir());
    folders.flat_map(|folder| cases(root, &folder.file_name().expect("a name").to_string_lossy())).collect()
}

/// Replays `cases` with the node at `address`. Returns a message for each failure.
pub(crate) fn faults(
    cases: &[(String, Case)],
    address: SocketAddr,
    later: &[(&str, &str)],
    threads: usize,
) -> Vec<String> {
    let (alone, together): (Vec<_>, Vec<_>) = cases.iter().partition(|(_, case)| case.alone);
    let next = AtomicUsize::new(0);
    let worker = || {
        let mut faults = Vec::new();
        while let Some((name, case)) = together.get(next.fetch_add(1, Ordering::Relaxed)) {
            faults.extend(verdict(later, name, replay(address, case)));
        }
        faults
    };
    let mut faults: Vec<String> = thread::scope(|scope| {
        let workers: Vec<_> = (0..threads).map(|_| scope.spawn(worker)).collect();
        workers.into_iter().flat_map(|worker| worker.join().expect("a worker does not panic")).collect()
    });
    for (name, case) in alone {
        faults.extend(verdict(later, name, replay(address, case)));
    }
    faults.sort();
    for fault in &faults {
        println!("FAIL  {fault}");
    }
    faults
}

#[test]
fn with_authentication() {
    replay_all(&root_with_auth(), "auth", &Server::configured(&[], PROPERTIES), LATER_WITH_AUTH);
    let names: Vec<String> = cases(&root_with_auth(), "auth").into_iter().map(|(name, _)| name).collect();
    assert!(LATER_WITH_AUTH.iter().all(|(case, _)| names.iter().any(|name| name == case)), "LATER names no case");
}

#[test]
fn configurations() {
    let root = Path::new(env!("CARGO_MANIFEST_DIR")).join("tests/conformance-config");
    let cases = cases_below(&root);
    assert!(cases.len() >= 68, "{} cases", cases.len());
    let faults = faults(&cases, Server::start(&[]).address(), &[], THREADS);
    // This difference is intended: Nacos acknowledges that name, and then nobody can read the text.
    let is_intended = |fault: &str| fault.contains("a blank around the dataId") && fault.contains("400");
    assert!(matches!(&faults[..], [fault] if is_intended(fault)), "{faults:#?}");
}

#[test]
fn console_and_core_of_nacos_2() {
    let (root, server) = (Path::new(env!("CARGO_MANIFEST_DIR")).join("tests/conformance-v2"), Server::start(&[]));
    for folder in ["console", "core"] {
        replay_all(&root, folder, &server, &[]);
    }
}

/// The cases of tests/conformance-v3/ whose last read or refusal differs, each with that step and words of its failure.
const DIFFERENCES_FROM_3: [(&str, &str); 3] = [
    // Nacos 1.4 and earlier releases take names such as `R&D`, so programs may rely on that.
    ("core/namespace-errors: step 4", "400"),
    // Nacos passes over `healthyOnly=true`. A program that sends it must not get dead instances.
    ("ns/client-unhealthy: step 4", "2 items"),
    // An instance without a connection doesn't record which keys it has registered. An update must not remove those, so it
    // removes none.
    ("ns/instance-partial-metadata: step 5", "canary"),
];

#[test]
fn nacos_3() {
    let cases = cases_below(&Path::new(env!("CARGO_MANIFEST_DIR")).join("tests/conformance-v3"));
    // A case comes through a proxy.
    let server = Server::configured(&[], "nacos.core.auth.enabled=false\n");
    let faults = faults(&cases, server.address(), &[], THREADS);
    let is_intended =
        |(fault, (step, words)): (&String, (&str, &str))| fault.starts_with(step) && fault.contains(words);
    assert!(
        faults.len() == DIFFERENCES_FROM_3.len() && faults.iter().zip(DIFFERENCES_FROM_3).all(is_intended),
        "{faults:#?}"
    );
}

macro_rules! folders {
    ($($name:ident),*) => {
        $(#[test]
        fn $name() {
            folder(stringify!($name));
        })*

        #[test]
        fn every_recorded_case_is_replayed() {
            let mut folders: Vec<String> = fs::read_dir(root())
                .expect("the recorded cases")
                .map(|entry| entry.expect("a readable folder"))
                .filter(|entry| entry.path().is_dir())
                .map(|entry| entry.file_name().to_string_lossy().into_owned())
                .collect();
            folders.sort();
            let mut tests = vec![$(stringify!($name)),*];
            tests.sort_unstable();
            assert_eq!(folders, tests, "a folder needs a test of its name");
            let names: Vec<String> = folders.iter().flat_map(|folder| cases(&root(), folder)).map(|(name, _)| name).collect();
            for (name, why) in LATER {
                assert!(names.iter().any(|case| case == name), "LATER names {name}, which does not exist");
                assert!(!why.is_empty(), "LATER gives no reason for {name}");
            }
        }
    };
}

folders!(
    auth, beat, catalog, console, core, errors, health, instance, legacy, list, metadata, namespace, operator, service
);
