//! Tests with data of a later format level.

use super::*;
use crate::model::format::KNOWN;

fn assert_refused_and_untouched(dir: &Path) {
    let files =
        || (names_in(dir), ["store-000001/db", "tail", "CURRENT"].map(|name| fs::read(dir.join(name)).unwrap()));
    let before = files();
    for result in [open_with(Options::new(dir)).map(drop), crate::store::tools::verify(&job(dir)).map(drop)] {
        assert!(matches!(&result, Err(Error::Setup(text)) if text.contains("use a later nacre")), "{result:?}");
    }
    assert!(files() == before);
}

#[test]
fn a_row_of_an_unknown_kind_is_no_damage_but_stops_the_start() {
    // The first row is an unknown variant of `Row`, and the second one is an unknown setting.
    for (row, is_acknowledged) in [([99, 0], true), ([3, 99], true), ([99, 0], false)] {
        let (dir, mut store) = store_with(Durability::Synced, &[]);
        let mut batch = Vec::new();
        codec::push(&mut batch, &instance("a", 1, 1.0)).unwrap();
        batch.extend([0, 0, 0, 2, 0, 0, 0, 2].iter().chain(&row));
        let log = &mut store.disk.as_mut().unwrap().log;
        log.append([batch.as_slice()]).unwrap();
        if is_acknowledged { log.sync() } else { log.flush() }.unwrap();
        assert_refused_and_untouched(image(dir.path()).path());
    }
}

#[test]
fn a_log_whose_level_was_raised_stops_the_start() {
    let (dir, mut store) = store_with(Durability::Synced, &[instance("a", 1, 1.0)]);
    store.disk.as_mut().unwrap().log.raise_level(KNOWN + 1);
    store.append(&[instance("a", 2, 1.0)]).unwrap();
    assert_refused_and_untouched(image(dir.path()).path());
}
