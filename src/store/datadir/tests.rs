//! Tests of the table of names, and of what a `DataDir` does with each of its rows.

#[cfg(unix)]
use std::io::Write;

use super::layout::{GENERATION, Kind};
use super::*;
#[cfg(unix)]
use crate::store::{Options, Store};

fn example(kind: &Kind) -> Name {
    if kind.name == GENERATION { layout::generation(77) } else { kind.name.with("x") }
}

/// Writes a file as another program would.
fn plant(dir: &Path, name: &Name) {
    fs::create_dir_all(dir.join(name).parent().unwrap()).unwrap();
    fs::write(dir.join(name), "theirs").unwrap();
}

#[cfg(unix)]
fn open_store(dir: &Path) -> Store {
    let (mut store, _) = Store::open(Options::new(dir), 1, &mut drop, &|_| {}).unwrap();
    store.start_generation(&mut std::iter::empty()).unwrap();
    store
}

/// The tests of the program compare used folders with the manual, and so with the table.
#[test]
fn the_manual_lists_the_table() {
    let guide =
        fs::read_to_string(concat!(env!("CARGO_MANIFEST_DIR"), "/src/guide/internals/design.md")).expect("the guide");
    let rows = guide.lines().skip_while(|line| !line.starts_with("| name | content |")).skip(2);
    let listed: Vec<_> = rows.map_while(|row| Some((row.split('`').nth(1)?, row.ends_with("| yes |")))).collect();
    assert_eq!(listed, TABLE.iter().map(|kind| (kind.name.as_str(), kind.is_put_back)).collect::<Vec<_>>());
}

#[test]
fn each_row_finds_its_own_files_and_no_others() {
    let home = tempfile::tempdir().unwrap();
    TABLE.iter().for_each(|kind| plant(home.path(), &example(kind)));
    fs::write(home.path().join("store-notes"), "").unwrap();
    for kind in TABLE {
        assert_eq!(DataDir::at(home.path()).find(kind.name), [example(kind)]);
    }
}

#[test]
#[cfg(unix)]
fn no_method_touches_a_folder_that_has_taken_the_place_of_the_own() {
    let home = tempfile::tempdir().unwrap();
    let dir = DataDir::at(&home.path().join("data"));
    let store = open_store(dir.path());
    let fence_guard = dir.keep_fence();
    drop(store);
    fs::rename(dir.path(), home.path().join("own")).unwrap();
    for kind in TABLE {
        let name = &example(kind);
        plant(dir.path(), name);
        for result in [
            dir.read(name).map(drop),
            dir.create_file(name).map(drop),
            dir.replace(name, |_| Ok(())),
            dir.rename(name, &DRAFT.with(name)),
            dir.remove(name),
            dir.remove_empty_folder(name),
            dir.remove_folder(name),
            dir.move_to(&home.path().join("aside")),
            dir.create_if_missing(),
        ] {
            let error = result.unwrap_err().to_string();
            assert!(error.contains(if kind.marks_store { "another store" } else { "was replaced" }), "{name}: {error}");
        }
        assert_eq!(fs::read(dir.path().join(name)).unwrap(), b"theirs");
        fs::remove_dir_all(dir.path()).unwrap();
    }
    drop(fence_guard);
    dir.create_if_missing().unwrap();
}

#[test]
#[cfg(unix)]
fn an_emptied_folder_gets_what_the_last_change_has_left() {
    type Change = fn(&DataDir, &Name) -> io::Result<()>;
    let changes: [(Change, Option<&str>); 4] = [
        (|dir, name| dir.create_file(name)?.write_all(b"created"), Some("created")),
        (|dir, name| dir.replace(name, |file| file.write_all(b"replaced")), Some("replaced")),
        (|dir, name| dir.create_file(&DRAFT.with(name)).and_then(|_| dir.rename(&DRAFT.with(name), name)), Some("")),
        (DataDir::remove, None),
    ];
    let home = tempfile::tempdir().unwrap();
    let dir = DataDir::at(&home.path().join("data"));
    let mut store = open_store(dir.path());
    let names: Vec<_> = TABLE.iter().filter(|kind| kind.is_put_back).map(|kind| kind.name).collect();
    for (change, left) in changes {
        names.iter().for_each(|name| change(&dir, name).unwrap());
        fs::remove_dir_all(dir.path()).unwrap();
        store.start_generation(&mut std::iter::empty()).unwrap();
        for name in &names {
            assert_eq!(fs::read_to_string(dir.path().join(name)).ok().as_deref(), left, "{name}");
        }
    }
}
