use super::*;
use crate::console::words::ENGLISH;
use crate::http::world::{LOCALHOST, World};
use crate::model::restart::RestoredCounts;

/// The report of a store that existed before the start and was not damaged.
fn report() -> RestoreReport {
    RestoreReport {
        rows: 9,
        time_ms: 110,
        last_alive_ms: Some(10_000),
        complete_ms: Some(10_000),
        downtime_ms: Some(2_000),
        ..RestoreReport::default()
    }
}

#[test]
fn every_start_has_its_headline() {
    let headline = |report: &RestoreReport, durability, peer: Option<&str>| {
        Outcome::of(report, durability, peer.map(Into::into)).headline(&ENGLISH, "2.4 s")
    };
    let synced = |report: RestoreReport| headline(&report, Durability::Synced, None);
    assert_eq!(synced(report()), "Back after 2.4 s, with nothing lost");
    let created = RestoreReport { created: true, ..RestoreReport::default() };
    assert_eq!(synced(created.clone()), "First start: nothing to bring back");
    let damaged = RestoreReport { damage: Some("a batch".into()), ..report() };
    assert_eq!(synced(damaged.clone()), "Back after 2.4 s, but the store was damaged");
    let lossy = RestoreReport { skipped_rows: 12, ..damaged };
    assert_eq!(synced(lossy), "Back after 2.4 s, but 12 records were damaged");
    let long = RestoreReport { unhealthy_until_beat: 3, ..report() };
    assert_eq!(synced(long), "Back after 2.4 s: instances wait for their clients");
    let incomplete = RestoreReport { complete_ms: Some(9_000), ..report() };
    assert_eq!(synced(incomplete), "Back after 2.4 s, but the store had failed before");
    assert_eq!(headline(&created, Durability::Off, None), "Nothing is stored: a restart forgets everything");
    assert_eq!(headline(&created, Durability::Synced, Some("10.0.1.22:8848")), "The data came from 10.0.1.22:8848");
    let compared = headline(&report(), Durability::Synced, Some("10.0.1.22:8848"));
    assert_eq!(compared, "Back after 2.4 s, with nothing lost", "it had data of its own");
}

#[test]
fn the_timeline_shows_what_was_recorded() {
    let restart = Restart::new(report(), RestoredCounts::default(), 12_300);
    restart.serve(12_450);
    let text = timeline(&ENGLISH, &restart).into_string();
    assert!(text.contains("<b>2.3 s later</b>") && text.contains("<b>110 ms</b>"), "{text}");
    assert!(text.contains(":12.450</time>") && text.contains("9 records restored"), "{text}");
    assert_eq!(downtime(&ENGLISH, &restart), "2.4 s");
    let unset = Restart::new(RestoreReport { downtime_ms: None, ..report() }, RestoredCounts::default(), 9_000);
    assert_eq!(downtime(&ENGLISH, &unset), "an unknown time");
    unset.correct(7_500, 0);
    assert_eq!(downtime(&ENGLISH, &unset), "7.5 s");
    let set_back = Restart::new(report(), RestoredCounts::default(), 9_000);
    let text = timeline(&ENGLISH, &set_back).into_string();
    assert!(!text.contains("later") && text.contains(":09.000</time>"), "the clock went back: {text}");
}

#[tokio::test]
async fn the_page_is_there_in_both_languages() {
    let world = World::of_one();
    let browser = world.serve(LOCALHOST).await;
    let text = browser.send("GET /nacos/restart").await.text();
    assert!(text.contains(&format!("kill -9 {}", std::process::id())), "{text}");
    assert!(text.contains("data-restored=\"First start: nothing to bring back\""), "{text}");
    let text = browser.send("GET /nacos/restart\nAccept-Language: zh").await.text();
    assert!(text.contains("首次启动：没有需要恢复的数据"), "{text}");
}
