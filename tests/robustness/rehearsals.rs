//! Plays an operator who saves the data of a single node, and *rehearses* a recovery from them.
//!
//! ```text
//!  copy, perhaps onto the last one -> perhaps damage a file, or merge a backup -+-> verify -> start a node -> read all
//!  export -> import into an empty directory ------------------------------------+
//! ```
//!
//! A copy takes the files in any order, and may be slow. So it meets the faults of the node, and its compactions. The node
//! itself notices nothing of all this.

use std::fs;
use std::net::Ipv4Addr;
use std::path::{Path, PathBuf};
use std::process::Output;
use std::time::Duration;

use fastrand::Rng;
use nacre::internals::measure::command;
use tempfile::TempDir;

use crate::history::{Complaint, Origin, Outcome, Rehearsal, Span};
use crate::readers;
use crate::schedule::pick;
use crate::server::{Server, tested_program};
use crate::stage::{Seat, Stage};
use crate::transports::{Http, PATIENCE};

/// The nodes of rehearsals listen here, so that subscribers can tell their pushes from those of the real node.
const HOST: Ipv4Addr = Ipv4Addr::new(127, 0, 0, 3);
/// Under `nice`, a start may take long.
const START_PATIENCE: Duration = Duration::from_secs(90);

struct Operator<'s> {
    stage: &'s Stage<'s>,
    /// The data directory of the node.
    data: &'s Path,
    /// Creates a node with the same settings.
    prepare: &'s dyn Fn() -> Server,
    rng: Rng,
    /// It holds the backups, and the directory `mirror`, to which all copies go.
    shelf: TempDir,
    /// Whether the mirror has files of a restored node.
    is_mirror_mixed: bool,
    /// When each backup was made.
    backups: Vec<Span>,
}

/// Rehearses until the calm begins, and once more then.
pub(crate) fn operate(stage: &Stage<'_>, data: &Path, prepare: &dyn Fn() -> Server) {
    let shelf = tempfile::tempdir().expect("a temporary folder");
    let rng = Rng::with_seed(stage.schedule.seed.rotate_left(48));
    let mut operator = Operator { stage, data, prepare, rng, shelf, is_mirror_mixed: false, backups: Vec::new() };
    while !stage.is_calm() && stage.wait(operator.rng.u64(2_000..9_000)) {
        let done = if operator.rng.u8(..4) == 0 { operator.restore_backup() } else { operator.use_copy() };
        if let Err(why) = done {
            stage.at(0).complain(stage.now_ms(), Complaint::Broken(why));
        }
    }
}

/// Runs `nacre store`, as the node's own user would in its `home`.
fn store(home: &Path, words: &[&str], paths: &[&Path]) -> Output {
    command(&tested_program())
        .arg("store")
        .args(words)
        .args(paths)
        .current_dir(home)
        .output()
        .expect("the program starts")
}

fn succeed(output: &Output) -> Result<(), String> {
    if output.status.success() { Ok(()) } else { Err(String::from_utf8_lossy(&output.stderr).into_owned()) }
}

/// Returns the entries of a directory by name. It may vanish at any time.
fn entries(dir: &Path) -> Vec<PathBuf> {
    let mut paths: Vec<_> = fs::read_dir(dir).into_iter().flatten().flatten().map(|entry| entry.path()).collect();
    paths.sort();
    paths
}

/// Returns the files below a directory.
pub(crate) fn files(dir: &Path) -> Vec<PathBuf> {
    entries(dir).into_iter().flat_map(|path| if path.is_dir() { files(&path) } else { vec![path] }).collect()
}

/// Whether a file holds a part of the log, or says where that is.
pub(crate) fn is_of_log(file: &Path) -> bool {
    ["db", "CURRENT", "tail"].iter().any(|name| file.ends_with(name))
}

/// Copies a file or a directory as `rsync` does without `--delete`: what vanishes meanwhile is left out.
fn copy(from: &Path, to: &Path) {
    if from.is_dir() {
        fs::create_dir_all(to).expect("a folder");
        entries(from).iter().for_each(|path| copy(path, &to.join(path.file_name().expect("a name"))));
    } else if let Err(error) = fs::copy(from, to) {
        assert_eq!(error.kind(), std::io::ErrorKind::NotFound, "{}", from.display());
    }
}

impl Operator<'_> {
    fn mirror(&self) -> PathBuf {
        self.shelf.path().join("mirror")
    }

    fn backup(&self, number: usize) -> PathBuf {
        self.shelf.path().join(format!("backup-{number}.jsonl"))
    }

    /// Copies the node's directory to the mirror.
    fn take_copy(&mut self) -> Rehearsal {
        let is_fresh = self.rng.u8(..6) == 0 || !self.mirror().exists();
        if is_fresh {
            let _ = fs::remove_dir_all(self.mirror());
            self.is_mirror_mixed = false;
        }
        fs::create_dir_all(self.mirror()).expect("a folder");
        let pause_ms = pick(&mut self.rng, &[0, 0, 400]);
        let from = self.stage.now_ms();
        let mut paths = {
            let _disk = self.stage.disk.lock();
            entries(self.data)
        };
        self.rng.shuffle(&mut paths);
        let mut order = Vec::new();
        for path in paths {
            self.stage.wait(self.rng.u64(..=pause_ms));
            let name = path.file_name().expect("a name");
            let _disk = self.stage.disk.lock();
            copy(&path, &self.mirror().join(name));
            order.push(format!("{} at {}", name.display(), self.stage.now_ms()));
        }
        let origin = if self.is_mirror_mixed { Origin::Spoilt } else { Origin::Copy };
        let place = if is_fresh { "to a new place" } else { "onto the last one" };
        begun(origin, format!("a copy {place}: {}", order.join(", ")), Span::new(from, self.stage.now_ms()))
    }

    fn use_copy(&mut self) -> Result<(), String> {
        let mut rehearsal = self.take_copy();
        let mut server = (self.prepare)();
        let (home, data) = (server.home(), server.home().join("data"));
        copy(&self.mirror(), &data);
        match self.rng.u8(..4) {
            0 => self.harm(&data, &mut rehearsal),
            1 if !self.backups.is_empty() && store(&home, &["verify"], &[&data]).status.success() => {
                let number = self.rng.usize(..self.backups.len());
                succeed(&store(&home, &["import", "--merge"], &[&data, &self.backup(number)]))?;
                rehearsal.merged = Some(self.backups[number]);
                rehearsal.steps.push(format!("a merge of the backup of {:?}", self.backups[number]));
            }
            _ => {}
        }
        self.rehearse(&mut server, rehearsal);
        Ok(())
    }

    /// Damages or removes one file, mostly of the log.
    fn harm(&mut self, data: &Path, rehearsal: &mut Rehearsal) {
        let mut all = files(data);
        let is_any = self.rng.u8(..3) == 0;
        all.retain(|file| if is_any { file.parent() == Some(data) } else { is_of_log(file) });
        let file = &all[self.rng.usize(..all.len())];
        let mut bytes = fs::read(file).expect("a file");
        // The end of a file is often reserved space.
        let at = self.rng.usize(..bytes.iter().rposition(|byte| *byte != 0).unwrap_or(0) + 1);
        let harm = pick(&mut self.rng, &["removal", "cut", "zeros", "flipped bit"]);
        match harm {
            "cut" => bytes.truncate(at),
            "zeros" => bytes.iter_mut().skip(at).take(512).for_each(|byte| *byte = 0),
            _ => bytes.iter_mut().skip(at).take(1).for_each(|byte| *byte ^= 1 << self.rng.u8(..8)),
        }
        if harm == "removal" { fs::remove_file(file) } else { fs::write(file, bytes) }.expect("a spoilt file");
        rehearsal.origin = if file.ends_with("token.key") { Origin::SpoiltKey } else { Origin::Spoilt };
        rehearsal.steps.push(format!("{harm} at byte {at} of {:?}", file.strip_prefix(data).expect("a name")));
    }

    /// Restores a new backup. The restored node may then be copied to the mirror, as a nightly job would do.
    fn restore_backup(&mut self) -> Result<(), String> {
        let file = self.backup(self.backups.len());
        let mut server = (self.prepare)();
        let disk = self.stage.disk.lock();
        let from = self.stage.now_ms();
        succeed(&store(&server.home(), &["export"], &[self.data, &file]))?;
        let taken = Span::new(from, self.stage.now_ms());
        drop(disk);
        self.backups.push(taken);
        succeed(&store(&server.home(), &["import", "data"], &[&file]))?;
        let mut rehearsal = self.rehearse(&mut server, begun(Origin::Backup, "a restored backup".into(), taken));
        if self.rng.bool() {
            copy(&server.home().join("data"), &self.mirror());
            self.is_mirror_mixed = true;
            let mut server = (self.prepare)();
            copy(&self.mirror(), &server.home().join("data"));
            rehearsal.steps.push("a run, and a copy onto the last one".into());
            self.rehearse(&mut server, Rehearsal { origin: Origin::Spoilt, ..rehearsal });
        }
        Ok(())
    }

    /// Verifies the data of `server`, runs it, and records the result.
    fn rehearse(&self, server: &mut Server, mut rehearsal: Rehearsal) -> Rehearsal {
        rehearsal.is_sound = store(&server.home(), &["verify", "data"], &[]).status.success();
        let from = self.stage.now_ms();
        server.move_to(HOST, &["nice"]);
        server.spawn();
        let seat = Seat { http: server.address(), ..self.stage.at(0) };
        let started = server.wait_ready_within(START_PATIENCE);
        let state = started.map(|()| read_state(seat, rehearsal.origin == Origin::SpoiltKey));
        if state.is_ok() {
            server.term();
        }
        server.kill9();
        let log = server.whole_log();
        rehearsal.outcome = match (state, log.lines().find(|line| line.contains("was damaged"))) {
            (Ok(_), Some(report)) => Outcome::Damaged(report.to_owned()),
            (Ok(outcome), None) => outcome,
            (Err(why), _) => Outcome::Failed(why),
        };
        rehearsal.run_ms += self.stage.now_ms() - from;
        self.stage.history.lock().rehearsals.push(rehearsal.clone());
        rehearsal
    }
}

/// Returns a rehearsal whose node has not run yet.
fn begun(origin: Origin, step: String, taken: Span) -> Rehearsal {
    let outcome = Outcome::Failed("no start".into());
    Rehearsal { origin, steps: vec![step], taken, merged: None, is_sound: false, outcome, run_ms: 0 }
}

/// Reads all subjects. The token of the real node must work too, unless its key is lost.
fn read_state(seat: Seat<'_>, needs_login: bool) -> Outcome {
    let token = needs_login.then(|| Http::of_operator(seat, PATIENCE).log_in()).transpose();
    let state = token.and_then(|token| {
        readers::read_all(seat, |seat| {
            token.iter().fold(Http::of_operator(seat, PATIENCE), |http, token| http.with_token(token))
        })
    });
    state.map_or_else(|why| Outcome::Failed(format!("{why:?}")), Outcome::Whole)
}
