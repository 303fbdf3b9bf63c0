//! Tests that each durability mode loses no more than it says, and that such a loss is no damage.

use super::*;

#[test]
fn a_power_cut_that_only_spares_the_tail_is_no_damage() {
    for durability in [Durability::Written, Durability::Interval] {
        let synced = instances("a", 0..3, 1.0);
        let (dir, mut store) = store_with(durability, &synced);
        tick(&mut store, NOW_MS + 1_000);
        let left = image(dir.path());
        store.append(&instances("b", 0..2_000, 1.0)).unwrap();
        fs::copy(dir.path().join("tail"), left.path().join("tail")).unwrap();
        assert_eq!(after_kill(left.path()), (content_of(&synced), None), "{durability:?}");

        tick(&mut store, NOW_MS + 2_000);
        fs::copy(dir.path().join("tail"), left.path().join("tail")).unwrap();
        assert!(after_kill(left.path()).1.is_some(), "the loss of a synced batch is damage with {durability:?}");
    }
}

#[test]
fn later_changes_do_not_put_off_the_sync_of_an_earlier_one() {
    for (durability, interval_ms, period_ms) in
        [(Durability::Interval, 10, 10), (Durability::Interval, 150, 150), (Durability::Written, 100, 1_000)]
    {
        let (_dir, mut store) = tuned_store(|options| Options { durability, interval_ms, ..options });
        assert_eq!(store.sync_due_ms(), None, "an idle store needs no wake-up");
        for (port, after_ms) in [(1, 1), (2, period_ms - 1)] {
            store.append(&[instance("a", port, 1.0)]).unwrap();
            tick(&mut store, NOW_MS + after_ms);
            assert_eq!(store.sync_due_ms(), Some(NOW_MS + period_ms));
        }
        tick(&mut store, NOW_MS + period_ms);
        assert!(store.is_synced(), "{durability:?}, {interval_ms}");
    }
}

#[test]
fn a_start_knows_how_the_last_run_has_ended() {
    let (dir, mut store) = store_with(Durability::Synced, &[]);
    tick(&mut store, NOW_MS);
    // A copy has no liveness mark, like a folder in a new container.
    let left = image(dir.path());
    for _ in 0..2 {
        assert_eq!(open(left.path()).store.last_ending(), Ending::Vanished, "also after a start that noted nothing");
    }
    close(store);
    assert_eq!(open(dir.path()).store.last_ending(), Ending::Closed);
}
