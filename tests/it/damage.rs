//! Damages the store in many ways. The node must start, report the damage, and never return an instance that was not
//! registered.
//!
//! `NACRE_DAMAGE_ROUNDS` sets the number of damages (default: 20), and `NACRE_DAMAGE_SEED` repeats an earlier run.

use std::collections::BTreeMap;
use std::fs::{self, File};
use std::os::unix::fs::FileExt;
use std::path::{Path, PathBuf};
use std::time::{Duration, Instant};

use tempfile::TempDir;

use fastrand::Rng;

use crate::files::copy_folder;
use crate::population::{
    self, Place, Population, Shape, deregister_slot, list_target, listed, place, register_slot, say, shape,
};
use crate::requests::Requests;
use crate::server::Server;

const ROUNDS: u64 = 20;
const PEOPLE: Population = Population { services: 50, size: 100 };
/// Number of instances that change after the first start, so that later files of the store's log contain something.
const CHANGES: u64 = 400;
const READY_WITHIN: Duration = Duration::from_secs(5);

/// A data folder, and the instances of each service that a node with this folder must list.
struct SavedData {
    name: &'static str,
    folder: TempDir,
    wanted: Vec<BTreeMap<Place, Shape>>,
}

/// Statistics over all damages.
#[derive(Debug, Default)]
struct Tally {
    untouched: u64,
    reported: u64,
    missing_instances: usize,
    stale_instances: usize,
    slowest: Duration,
}

/// Copies the data of a node that doesn't run.
fn save(name: &'static str, server: &Server, wanted: &[BTreeMap<Place, Shape>]) -> SavedData {
    let folder = tempfile::tempdir().expect("a temporary folder");
    copy_folder(&server.home().join("data"), folder.path());
    SavedData { name, folder, wanted: wanted.to_vec() }
}

/// Removes some instances, adds them again, and changes others.
fn change_some(server: &Server, wanted: &mut [BTreeMap<Place, Shape>], round: u64, rng: &mut Rng) {
    let mut client = server.client();
    for _ in 0..CHANGES {
        let (number, slot) = (rng.u64(..PEOPLE.services), rng.u64(..PEOPLE.size));
        let list = &mut wanted[usize::try_from(number).expect("a small number")];
        let answer = if rng.u64(..3) == 0 {
            list.remove(&place(number, slot));
            deregister_slot(&mut client, number, slot)
        } else {
            list.insert(place(number, slot), shape(number, slot, round));
            register_slot(&mut client, number, slot, round)
        };
        assert_eq!(answer.expect("an answer").text(), "ok");
    }
}

/// Creates data folders: after a kill and after a clean stop, with one generation file and with several.
fn create_saved_data(rng: &mut Rng) -> Vec<SavedData> {
    let mut wanted: Vec<_> = (0..PEOPLE.services).map(|number| PEOPLE.wanted(number)).collect();
    let mut server = Server::start(&[]);
    PEOPLE.register(&server);
    server.kill9();
    let mut saved = vec![save("killed at its first run", &server, &wanted)];
    server.restart();
    assert!(server.term().success(), "{}", server.log());
    saved.push(save("stopped", &server, &wanted));
    server.restart();
    change_some(&server, &mut wanted, 1, rng);
    assert!(server.term().success(), "{}", server.log());
    saved.push(save("changed and stopped", &server, &wanted));
    server.restart();
    change_some(&server, &mut wanted, 2, rng);
    server.kill9();
    saved.push(save("changed and killed", &server, &wanted));
    saved
}

/// Chooses a file of the store to damage. This is mostly the log of sled.
fn target(data: &Path, rng: &mut Rng) -> PathBuf {
    let stores = fs::read_dir(data).expect("a data folder").filter_map(|entry| Some(entry.ok()?.path()));
    let store = stores.filter(|path| path.join("db").exists()).max().expect("a store");
    if rng.u64(..100) < 80 {
        return store.join("db");
    }
    let mut files: Vec<PathBuf> = [&store, &data.to_owned()]
        .iter()
        .flat_map(|folder| fs::read_dir(folder).expect("a folder"))
        .filter_map(|entry| Some(entry.ok()?.path()))
        .filter(|path| path.is_file() && !path.ends_with("db") && !path.ends_with("lock"))
        .collect();
    files.sort();
    let chosen = rng.u64(..files.len() as u64);
    files.swap_remove(usize::try_from(chosen).expect("a small number"))
}

/// Damages one file and returns a description of the damage.
fn damage(data: &Path, rng: &mut Rng) -> String {
    let path = target(data, rng);
    let name = path.strip_prefix(data).expect("below the data folder").display().to_string();
    let file = File::options().read(true).write(true).open(&path).expect("a file to damage");
    let length = file.metadata().expect("a length").len();
    if length == 0 {
        fs::remove_file(&path).expect("a file to remove");
        return format!("{name}: removed");
    }
    let at = rng.u64(..length);
    match rng.u64(..5) {
        0 | 1 => {
            let bit = rng.u64(..8);
            let mut byte = [0];
            file.read_exact_at(&mut byte, at).expect("a byte");
            file.write_all_at(&[byte[0] ^ (1 << bit)], at).expect("a byte written");
            format!("{name}: bit {bit} of byte {at} of {length} flipped")
        }
        2 => {
            file.set_len(at).expect("a shorter file");
            format!("{name}: cut from {length} to {at} bytes")
        }
        3 => {
            let from = at / 4_096 * 4_096;
            let bytes = usize::try_from((length - from).min(4_096)).expect("a small number");
            file.write_all_at(&vec![0; bytes], from).expect("zeros written");
            format!("{name}: {bytes} bytes from {from} of {length} zeroed")
        }
        _ => {
            let bytes = usize::try_from((length - at).min(rng.u64(1..4_096))).expect("a small number");
            let noise: Vec<u8> = (0..bytes).map(|_| rng.u8(..)).collect();
            file.write_all_at(&noise, at).expect("noise written");
            format!("{name}: {bytes} bytes of noise at {at} of {length}")
        }
    }
}

/// Counts the instances that are missing, and those that are listed in an earlier state. An instance that never existed
/// in this form fails the test.
fn compare(server: &Server, base: &SavedData) -> (usize, usize) {
    let mut client = server.client();
    let (mut missing, mut stale) = (0, 0);
    for (number, wanted) in (0..).zip(&base.wanted) {
        let listed = listed(&client.get(&list_target(number)).expect("an answer"));
        missing += wanted.keys().filter(|place| !listed.contains_key(*place)).count();
        let slots: BTreeMap<Place, u64> = (0..PEOPLE.size).map(|slot| (place(number, slot), slot)).collect();
        for (place, found) in &listed {
            if wanted.get(place) == Some(found) {
                continue;
            }
            let slot = *slots.get(place).unwrap_or_else(|| panic!("{place:?} was never registered: {found:?}"));
            let once = (0..3).any(|round| shape(number, slot, round) == *found);
            assert!(once, "{place:?} never looked like {found:?}");
            stale += 1;
        }
    }
    (missing, stale)
}

/// Damages a copy of `base` and checks how a node starts with it.
fn round(title: &str, base: &SavedData, rng: &mut Rng, tally: &mut Tally) {
    let mut how = String::new();
    let mut server = Server::stopped(&[], |home| {
        let data = home.join("data");
        copy_folder(base.folder.path(), &data);
        how = damage(&data, rng);
    });
    let title = format!("{title}, {}, {how}", base.name);
    let started = Instant::now();
    server.spawn();
    server.wait_ready().unwrap_or_else(|reason| panic!("{title}: {reason}"));
    let took = started.elapsed();
    assert!(took < READY_WITHIN, "{title}: ready only after {took:?}");
    tally.slowest = tally.slowest.max(took);
    let report = server.restore_report();
    let (missing, stale) = compare(&server, base);
    assert!(server.ended().is_none() && !server.log().contains("' panicked at"), "{title}: {}", server.log());
    if report["damage"].is_null() {
        assert_eq!(
            (missing, stale),
            (0, 0),
            "{title}: {missing} lost and {stale} stale, but no damage was reported: {report}"
        );
        assert_eq!(report["skipped_rows"], 0, "{title}: {report}");
        tally.untouched += 1;
        return;
    }
    tally.reported += 1;
    tally.missing_instances += missing;
    tally.stale_instances += stale;
    server.wait_for_output("the store was damaged");
    if missing + stale > 0 {
        let kept = report["moved_aside"].as_str().unwrap_or_else(|| panic!("{title}: nothing was kept: {report}"));
        assert!(Path::new(kept).join("db").exists(), "{title}: {kept} does not exist");
    }
    // Everything that was rescued must still be there after the next start, which must not report the damage again.
    let mut client = server.client();
    assert_eq!(register_slot(&mut client, 0, 0, 0).expect("an answer").text(), "ok", "{title}: no writes");
    let before = compare(&server, base);
    server.crash();
    let report = server.restore_report();
    assert!(report["damage"].is_null(), "{title}: damaged again: {report}");
    assert_eq!(compare(&server, base), before, "{title}: the next start changed the data");
}

#[test]
fn damage_of_the_store_is_always_reported() {
    let rounds = population::setting("NACRE_DAMAGE_ROUNDS").unwrap_or(ROUNDS);
    let seed = population::setting("NACRE_DAMAGE_SEED").unwrap_or_else(|| fastrand::u64(..1 << 40));
    let mut rng = Rng::with_seed(seed);
    let saved = create_saved_data(&mut rng);
    let mut tally = Tally::default();
    for number in 1..=rounds {
        let base = &saved[usize::try_from(number).expect("a small number") % saved.len()];
        round(&format!("round {number} with NACRE_DAMAGE_SEED={seed}"), base, &mut rng, &mut tally);
    }
    say(&format!(
        "damage test: {rounds} damages (NACRE_DAMAGE_SEED={seed}): {} without effect, {} reported ({} instances missing, {} stale in them), \
         0 undetected, 0 wrong; slowest start {} ms",
        tally.untouched,
        tally.reported,
        tally.missing_instances,
        tally.stale_instances,
        tally.slowest.as_millis()
    ));
}

/// Damages a small file next to the log of a store in the way `change`.
fn spoil(data: &Path, name: &str, change: u64, rng: &mut Rng) {
    let store = data.join(fs::read_to_string(data.join("CURRENT")).expect("a name").trim());
    let path = match name {
        "generating" => store.join("snap.0000000000ABCDEF.generating"),
        "conf" => store.join(name),
        _ => data.join(name),
    };
    let before = fs::read(&path).unwrap_or_else(|_| vec![1; 1_000]);
    match change {
        REMOVED => fs::remove_file(&path),
        EMPTY => fs::write(&path, b""),
        CUT => fs::write(&path, &before[..before.len() / 2]),
        _ => fs::write(&path, before.iter().map(|_| rng.u8(..)).collect::<Vec<_>>()),
    }
    .expect("a spoilt file");
}

const REMOVED: u64 = 0;
const EMPTY: u64 = 1;
const CUT: u64 = 2;
const NOISE: u64 = 3;

/// Damages files that contain no rows. The store must still be complete afterwards.
#[test]
fn damage_of_files_without_rows_loses_nothing() {
    let mut rng = Rng::with_seed(1);
    let wanted: Vec<_> = (0..PEOPLE.services).map(|number| PEOPLE.wanted(number)).collect();
    let mut server = Server::start(&[]);
    PEOPLE.register(&server);
    server.crash();
    server.kill9();
    let base = save("killed twice", &server, &wanted);
    for (name, changes, is_reported) in [
        ("conf", &[REMOVED, EMPTY, CUT, NOISE][..], false),
        ("generating", &[NOISE], false),
        // Without these files, a loss might not be noticed, or an old generation might be taken for the current one.
        ("CURRENT", &[REMOVED, NOISE], true),
        ("tail", &[REMOVED, NOISE], true),
    ] {
        for change in changes {
            let mut server = Server::stopped(&[], |home| {
                copy_folder(base.folder.path(), &home.join("data"));
                spoil(&home.join("data"), name, *change, &mut rng);
            });
            server.spawn();
            server.wait_ready().unwrap_or_else(|reason| panic!("{name}, change {change}: {reason}"));
            let report = server.restore_report();
            assert_eq!(compare(&server, &base), (0, 0), "{name}, change {change}: {report}");
            assert_eq!(!report["damage"].is_null(), is_reported, "{name}, change {change}: {report}");
            assert!(report["moved_aside"].is_null(), "{name}, change {change}: {report}");
        }
    }
}

/// The data folder disappears while the node runs, because somebody cleaned up temporary files or unmounted a volume.
/// The system reports no error for this, so the node has to notice it.
#[test]
fn a_data_folder_that_disappears_is_written_again() {
    let people = Population { services: 3, size: 100 };
    let mut server = Server::start(&[]);
    people.register(&server);
    fs::remove_dir_all(server.home().join("data")).expect("the folder goes");
    // The node must not acknowledge a write that would be lost. The next write notices the missing folder.
    let mut client = server.client();
    let refused = register_slot(&mut client, 0, 0, 1).expect("an answer");
    refused.expect_refusal(500, "vanished");
    server.wait_for_status(READY_WITHIN, "GET", "/v1/console/health/readiness", 200);
    server.crash();
    server.assert_undamaged();
    people.assert_listed(&server);
}
