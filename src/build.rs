//! The build script. It finds out from which commit the program is built, for `model::release`.
//!
//! The variable `SOURCE_COMMIT` names the commit where git can't, as in the build of an image. With neither, the commit
//! is `unknown`. A debug build doesn't ask git, because every commit would then rebuild the crate and all of its tests.

#![allow(clippy::print_stdout, reason = "cargo reads the instructions of a build script from standard output")]

use std::path::Path;
use std::process::Command;
use std::{env, fs};

/// The program is made of these files. If they differ from the commit, its name gets the suffix `-modified`.
const SOURCES: [&str; 4] = ["src", "conf/application.properties", "Cargo.toml", "Cargo.lock"];
/// The manual and the kits are no part of the program, so an edit of them must not rebuild it.
const EXCLUDED: [&str; 2] = ["src/guide", "src/kits"];
/// The number of hexadecimal digits that are shown of a commit.
const DIGITS: usize = 7;

fn main() -> Result<(), String> {
    println!("cargo::rerun-if-env-changed=SOURCE_COMMIT");
    let commit = match env::var("SOURCE_COMMIT") {
        Ok(given) if !given.is_empty() => {
            shorten(&given).ok_or(format!("SOURCE_COMMIT={given} is not the hash of a commit"))?.to_owned()
        }
        _ => checked_out().unwrap_or_else(|| "unknown".to_owned()),
    };
    // `cargo run` also passes this variable to the node, which would take a name with `NACRE_` for a setting.
    println!("cargo::rustc-env=BUILT_FROM_COMMIT={commit}");
    Ok(())
}

fn shorten(hash: &str) -> Option<&str> {
    hash.get(..DIGITS).filter(|_| hash.bytes().all(|byte| byte.is_ascii_hexdigit()))
}

/// Returns the commit that git has checked out, and has cargo run this script again when it changes. A debug
/// build gets `None`, and watches no file.
fn checked_out() -> Option<String> {
    if env::var("PROFILE").is_ok_and(|profile| profile == "debug") {
        return None;
    }
    for path in SOURCES {
        watch(Path::new(path));
    }
    // Sources that were unpacked inside of another repository must not take the commit of that one.
    if !Path::new(".git").exists() {
        return None;
    }
    // A checkout changes `HEAD`, and a commit changes the branch and the reflog. Cargo would always run the script again
    // if one of the watched files were missing.
    let branch = git(&["symbolic-ref", "--quiet", "HEAD"]);
    for name in ["HEAD", "logs/HEAD"].into_iter().chain(branch.as_deref()) {
        if let Some(path) = git(&["rev-parse", "--git-path", name]).filter(|path| Path::new(path).exists()) {
            println!("cargo::rerun-if-changed={path}");
        }
    }
    let hash = git(&["rev-parse", "HEAD"])?;
    let exclusions = EXCLUDED.map(|path| format!(":(exclude){path}"));
    let mut status = vec!["--no-optional-locks", "status", "--porcelain", "--"];
    status.extend(SOURCES);
    status.extend(exclusions.iter().map(String::as_str));
    let changes = git(&status)?;
    Some(format!("{}{}", shorten(&hash)?, if changes.is_empty() { "" } else { "-modified" }))
}

/// Has cargo run this script again when a source in `path` changes. Cargo watches all that is below a folder, so one with
/// an excluded part is watched entry by entry. That misses a new module in `src`, but not the edit that declares it.
fn watch(path: &Path) {
    if EXCLUDED.iter().any(|excluded| path == Path::new(excluded)) {
        return;
    }
    if EXCLUDED.iter().any(|excluded| Path::new(excluded).starts_with(path))
        && let Ok(entries) = fs::read_dir(path)
    {
        entries.flatten().for_each(|entry| watch(&entry.path()));
    } else {
        println!("cargo::rerun-if-changed={}", path.display());
    }
}

/// Returns the output of a command of git, or `None` if git is missing or fails.
fn git(arguments: &[&str]) -> Option<String> {
    let output = Command::new("git").args(arguments).output().ok().filter(|output| output.status.success())?;
    Some(String::from_utf8_lossy(&output.stdout).trim().to_owned())
}
