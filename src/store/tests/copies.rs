//! Tests of folders whose files are from different times, as copies and interrupted removals leave them.

use fastrand::Rng;

use super::compaction::{compact, conclude};
use super::*;
use crate::model::fixtures::user_row;
use crate::model::restart::MAX_DOWNTIME_MS;
use crate::store::datadir::DataDir;
use crate::store::datadir::layout::{RAFT_LOG, TOKEN_KEY};
use crate::store::datadir::tail::{Checkpoint, Tail};
use crate::store::raft_log::{RaftLog, RaftLogUpdate, Snapshot};
use crate::store::tools;

/// A running store, and all that it has held.
struct Life {
    dir: TempDir,
    store: Store,
    content: Content,
    states: Vec<Content>,
}

impl Life {
    fn new() -> Self {
        let (dir, store) = store_with(Durability::Synced, &[]);
        Self { dir, store, content: Content::new(), states: Vec::new() }
    }

    fn write(&mut self, rows: &[Row]) {
        write(&mut self.store, &mut self.content, rows);
        self.states.push(self.content.clone());
    }

    /// Kills the store, and starts it on a copy of its folder.
    fn restart(&mut self) {
        self.start_on(image(self.dir.path()));
    }

    fn start_on(&mut self, dir: TempDir) {
        let opened = open(dir.path());
        assert_eq!(opened.report.damage, None);
        (self.store, self.content, self.dir) = (opened.store, opened.content, dir);
    }

    /// Returns an image from the moment at which the copy is complete, and the older generations are still there.
    fn compact(&mut self) -> TempDir {
        compact(&mut self.store, &mut self.content, |_, _| ());
        let before = image(self.dir.path());
        conclude(&mut self.store, NOW_MS);
        before
    }

    /// Goes on with a backup in an empty folder, whose batches begin with 1 again.
    fn restore(&mut self) {
        let (dir, file) = (tempfile::tempdir().unwrap(), tempfile::NamedTempFile::new().unwrap());
        tools::export_rows(self.content.values().cloned().collect(), file.path()).unwrap();
        tools::import(&job(dir.path()), Some(file.path()), false, MAX_DOWNTIME_MS).unwrap();
        self.start_on(dir);
    }

    /// Has three generations. The second one removes a user of the first.
    fn with_removal() -> Self {
        let mut life = Self::new();
        life.write(&[user_row("leaver", "hash", 1), instance("a", 1, 1.0)]);
        life.restart();
        life.write(&[user_row("leaver", "hash", 1).removal()]);
        life.restart();
        life.write(&[instance("a", 2, 1.0)]);
        life
    }
}

fn remove(path: &Path) {
    fs::remove_dir_all(path).or_else(|_| fs::remove_file(path)).unwrap();
}

/// Makes the tail one of a release that has no list of generations.
fn drop_list(dir: &Path) {
    let checkpoint = Checkpoint { has_list: false, ..wal::last_checkpoint(dir).unwrap() };
    Tail::open(&dir.join("tail"), &checkpoint).unwrap();
}

/// Returns what a start finds, after checking that `verify` says the same, and that the next start finds no damage.
fn verified_start(dir: &Path) -> (Content, Option<String>) {
    let is_sound = tools::verify(&job(dir)).map(|verdict| verdict.is_sound());
    let opened = open(dir);
    assert_eq!(is_sound.unwrap_or(opened.report.created), opened.report.damage.is_none(), "{:?}", opened.report);
    close(opened.store);
    assert_eq!(reopen(dir), (opened.content.clone(), None), "after {:?}", opened.report.damage);
    (opened.content, opened.report.damage)
}

/// A power cut may undo any of the removals, and a second copy to the same place leaves any of the old generations.
#[test]
fn no_leftover_of_a_compaction_brings_a_row_back() {
    let mut life = Life::with_removal();
    let before = life.compact();
    for (kept, has_list) in (0..8).flat_map(|kept| [(kept, true), (kept, false)]) {
        let left = image(life.dir.path());
        for first in (1..=3).filter(|first| kept & (1 << (first - 1)) != 0) {
            let name = format!("store-00000{first}");
            copy_dir(&before.path().join(&name), &left.path().join(&name));
        }
        if !has_list {
            drop_list(left.path());
        }
        assert_eq!(verified_start(left.path()), (life.content.clone(), None), "{:?}", names_in(left.path()));
    }
}

/// Such a release goes on writing, and leaves the list as it is.
#[test]
fn the_list_does_not_count_after_a_release_without_one_has_run() {
    let mut life = Life::with_removal();
    let outdated = fs::read(life.dir.path().join("tail")).unwrap();
    life.compact();
    life.restart();
    life.write(&[instance("a", 3, 1.0)]);
    let left = image(life.dir.path());
    edit(&left.path().join("tail"), |bytes| bytes[1_024..].copy_from_slice(&outdated[1_024..]));
    drop_list(left.path());
    assert_eq!(verified_start(left.path()), (life.content, None));
}

#[test]
fn a_kill_between_the_list_and_current_is_no_damage() {
    let mut life = Life::with_removal();
    let killed = life.compact();
    fs::copy(life.dir.path().join("tail"), killed.path().join("tail")).unwrap();
    assert_eq!(verified_start(killed.path()), (life.content, None));
}

#[test]
fn a_copy_that_has_missed_a_compaction_is_damaged() {
    for has_list in [true, false] {
        let mut life = Life::with_removal();
        life.store.tick(NOW_MS, || 2).unwrap();
        let copy = image(life.dir.path());
        life.compact();
        fs::copy(life.dir.path().join("CURRENT"), copy.path().join("CURRENT")).unwrap();
        if !has_list {
            drop_list(copy.path());
        }
        let bare = image(copy.path());
        (1..=3).for_each(|first| remove(&bare.path().join(format!("store-00000{first}"))));
        assert!(verified_start(bare.path()).1.is_some());
        let (content, damage) = verified_start(copy.path());
        assert!(damage.is_some() && content == life.content, "the older generations have the rows");
    }
}

#[test]
fn a_missing_generation_is_damage_unless_it_was_empty() {
    let (dir, mut store) = store_with(Durability::Written, &[]);
    for (rows, damage) in [(vec![], None), (vec![instance("a", 1, 1.0)], Some("batch 1: missing".to_owned()))] {
        store.append(&rows).unwrap();
        let killed = image(dir.path());
        remove(&killed.path().join("store-000001"));
        assert_eq!(verified_start(killed.path()), (Content::new(), damage));
    }
}

#[test]
fn the_generations_of_another_store_are_not_used() {
    let mut life = Life::with_removal();
    let copy = image(life.dir.path());
    let mut other = Life::new();
    (1..=5).for_each(|port| other.write(&[instance("other", port, 1.0)]));
    copy_dir(other.dir.path(), copy.path());
    assert_eq!(verified_start(copy.path()), (other.content, None));
    assert_eq!(DataDir::at(copy.path()).damaged_generations().len(), 2, "they are kept");

    life.restart();
    copy_dir(&other.dir.path().join("store-000001"), &life.dir.path().join("store-000001"));
    let damage = verified_start(image(life.dir.path()).path()).1;
    assert_eq!(damage.as_deref(), Some("batch 1: store-000001 is from another store"));
}

/// Each name comes from a moment of its own, as in a slow copy, and the copy may land on an older one.
#[test]
fn a_sound_mixture_of_files_is_a_state_that_the_store_once_had() {
    let (mut sound, mut damaged) = (0, 0);
    for seed in 0..std::env::var("STORE_COPY_SEEDS").map_or(4, |seeds| seeds.parse().unwrap()) {
        let mut random = Rng::with_seed(seed);
        let mut life = Life::new();
        life.write(&[instance("last", 1, 0.5)]);
        let mut images = Vec::new();
        for step in 0..24 {
            let row = instance("a", random.i32(0..4), f64::from(step));
            match random.u8(..10) {
                0 | 1 => life.restart(),
                2 => images.push(life.compact()),
                3 => life.restore(),
                4..=6 => life.write(&[row.removal(), instance("last", 1, f64::from(step))]),
                _ => life.write(&[row]),
            }
            images.push(image(life.dir.path()));
        }
        for round in 0..25 {
            let begin = random.usize(..images.len());
            let copy =
                if random.bool() { image(images[random.usize(..=begin)].path()) } else { TempDir::new().unwrap() };
            let end = (begin + random.usize(..5)).min(images.len() - 1);
            for name in names_in(images[begin].path()) {
                let from = images[random.usize(begin..=end)].path().join(&name);
                if from.is_dir() {
                    copy_dir(&from, &copy.path().join(&name));
                } else if from.exists() {
                    fs::copy(from, copy.path().join(&name)).unwrap();
                }
            }
            let (content, damage) = verified_start(copy.path());
            // The store has never been empty in an image, so a copy that has lost everything can't pass.
            let is_true = life.states.contains(&content);
            assert!(damage.is_some() || is_true, "seed {seed}, round {round}: {content:?}");
            *(if damage.is_some() { &mut damaged } else { &mut sound }) += 1;
        }
    }
    assert!(sound > damaged && damaged > 0, "{sound} sound, {damaged} damaged");
}

#[test]
fn a_running_store_writes_its_rows_again_if_any_file_of_its_log_is_gone() {
    if crate::os::skips_without_movable_folders() {
        return;
    }
    let harms: [fn(&Path); 2] = [remove, |path| fs::write(path, "").unwrap()];
    let names = ["store-000001/db", "store-000002/db", "CURRENT", "tail"];
    for (name, harm) in names.into_iter().flat_map(|name| harms.map(|harm| (name, harm))) {
        let mut life = Life::with_removal();
        tick(&mut life.store, NOW_MS);
        harm(&life.dir.path().join(name));
        let error = life.store.tick(NOW_MS + CHECK_INTERVAL_MS, || 2).unwrap_err().to_string();
        assert!(error.contains(&format!("{name} has vanished")), "{error}");
        life.store.start_generation(&mut life.content.values().cloned()).unwrap();
        assert_eq!(after_kill(life.dir.path()), (life.content, None), "{name}");
    }
}

#[test]
fn verify_covers_the_raft_log_and_the_token_key() {
    let life = Life::with_removal();
    let mut raft_log = RaftLog::open(&life.dir.path().join(RAFT_LOG), Durability::Synced, NOW_MS).unwrap();
    raft_log.write(RaftLogUpdate { records: vec![("vote", [7].into())], ..RaftLogUpdate::default() }).unwrap();
    raft_log.save_snapshot(Snapshot { head: vec![1], body: vec![2; 100] }).unwrap();
    token_key::write(&DataDir::at(life.dir.path()), &[3; 32]).unwrap();
    assert!(tools::verify(&job(life.dir.path())).unwrap().is_sound());
    for (name, said) in [
        (format!("{RAFT_LOG}/store-000001/db"), "the Raft log is damaged: batches 1 to 2: missing"),
        (format!("{RAFT_LOG}/snapshot"), "the Raft log is damaged: its snapshot is damaged"),
        (TOKEN_KEY.to_string(), "token.key is unusable"),
    ] {
        let left = image(life.dir.path());
        edit(&left.path().join(name), |bytes| bytes.fill(0));
        let verdict = tools::verify(&job(left.path())).unwrap();
        assert!(!verdict.is_sound() && verdict.to_string().contains(said), "{verdict}");
    }
    let left = image(life.dir.path());
    remove(&left.path().join("lock"));
    fs::create_dir(left.path().join("lock")).unwrap();
    assert!(!tools::verify(&job(left.path())).unwrap().is_sound());
}

#[test]
fn a_damaged_token_key_reaches_no_restored_folder() {
    let life = Life::with_removal();
    fs::write(life.dir.path().join(TOKEN_KEY), "half a key").unwrap();
    let (to, file) = (tempfile::tempdir().unwrap(), tempfile::NamedTempFile::new().unwrap());
    let exported = tools::export(&job(life.dir.path()), Some(file.path()), false).unwrap().to_string();
    assert!(exported.contains("lacks the key"), "{exported}");
    // Releases up to 0.5.0 export whatever the file holds.
    let header = "{\"nacre\":\"export\",\"format\":1,\"rows\":0,\"tokenKey\":\"half a key\"}\n";
    let trailer =
        format!("{{\"nacre\":\"end\",\"rows\":0,\"crc32\":\"{:08x}\"}}\n", crc32fast::hash(header.as_bytes()));
    fs::write(file.path(), [header, &trailer].concat()).unwrap();
    let imported = tools::import(&job(to.path()), Some(file.path()), false, MAX_DOWNTIME_MS).unwrap().to_string();
    assert!(imported.contains("the key in the backup is damaged") && !to.path().join(TOKEN_KEY).exists(), "{imported}");
}
