//! Checks the promises of incidents on seeded random stories, on a single node and in a cluster.

use fastrand::Rng;

use super::{Node, play};

/// Plays the story that `write` makes of each seed, and `checks` what each member has told. Each step `pause` is a short
/// wait, and maybe a restart of the nodes.
fn for_each_seed(write: fn(&mut Rng) -> Vec<String>, check: fn(&[String]) -> bool) {
    for seed in 0..30 {
        let rng = &mut Rng::with_seed(seed);
        let story = write(rng).join(", ");
        let mut pause =
            || format!("wait {}, {}", rng.choice([0, 1, 10, 29, 31, 200]).unwrap(), rng.choice(PAUSES).unwrap());
        let steps: Vec<_> = story.split(", ").map(|step| if step == "pause" { pause() } else { step.into() }).collect();
        let mut nodes: Vec<_> = (0..=seed % 2).map(|_| Node::default()).collect();
        play(&mut nodes, &steps.join(", "));
        nodes.iter().for_each(|node| assert!(check(&node.told), "seed {seed}: {}: {:#?}", steps.join(", "), node.told));
    }
}

const PAUSES: [&str; 4] = ["wait 0", "wait 0", "wait 0", "restart"];

#[test]
fn a_wanted_service_that_stays_empty_is_reported_once() {
    let write = |rng: &mut Rng| {
        let size = rng.usize(1..5);
        let mut story = vec![format!("start 1-{size}, wait 1, skip {}", rng.u64(600..2_000_000))];
        let mut events: Vec<_> =
            (1..=size).map(|port| format!("{} {port}", rng.choice(["stop", "kill"]).unwrap())).collect();
        events.push(rng.choice(["subscribe", "need 1"]).unwrap().into());
        events.push(
            rng.choice(["wait 0", "subscribe, pause, unsubscribe", "cut, pause, join", "skip 200000"]).unwrap().into(),
        );
        if rng.bool() {
            story.push("mute pay".into());
            events.push("mute other".into());
        }
        rng.shuffle(&mut events);
        story.extend(events.into_iter().map(|event| event + ", pause"));
        story.push("wait 340".into());
        story.extend((0..rng.u8(..4)).map(|_| format!("pause, skip {}, wait 340", rng.u64(..3_000_000))));
        story
    };
    for_each_seed(write, |told| told.iter().filter(|line| line.contains("outage began")).count() == 1);
}

#[test]
fn a_service_without_young_falls_that_keeps_its_usual_number_is_silent() {
    let write = |rng: &mut Rng| {
        let size = rng.choice([1, 2, 3, 4, 12]).unwrap();
        let mut story = vec![format!("start 1-{size}, need {}, wait 40, skip 90000, wait 1", rng.usize(..=size))];
        story.extend(rng.bool().then(|| "subscribe".to_owned()));
        for turn in 0..4 {
            let old = turn * 100 + 1..=turn * 100 + size;
            let [first, last, new_first, new_last] = [*old.start(), *old.end(), old.start() + 100, old.end() + 100];
            let end = rng.choice(["stop", "kill", "kill"]).unwrap();
            let overlap = rng.choice([0, 70, 3_000, 40_000]).unwrap();
            if rng.bool() {
                // An autoscaler adds instances for some hours.
                story.push(format!("start 900-{}, pause, wait 1, skip {}, wait 1", 900 + 2 * size, 300 + overlap));
                story.extend((900..=900 + 2 * size).map(|port| format!("{end} {port}, wait 6")));
            }
            match rng.u8(..3) {
                0 => story.extend(old.map(|port| format!("start {}, pause, {end} {port}", port + 100))),
                1 if size > 2 => {
                    story.extend(old.map(|port| format!("stop {port}, wait 50, start {}, wait 1", port + 100)))
                }
                _ => story
                    .push(format!("start {new_first}-{new_last}, pause, wait 1, skip {overlap}, {end} {first}-{last}")),
            }
            story.push(format!("pause, wait 130, skip {}, wait 1", rng.u64(300..900_000)));
        }
        story
    };
    for_each_seed(write, <[String]>::is_empty);
}

#[test]
fn a_crash_loop_with_growing_pauses_is_reported_and_gets_no_all_clear() {
    let write = |rng: &mut Rng| {
        let mut story = vec![format!("subscribe, start 10-{}, wait 1, skip 900, wait 1, stop 10", rng.u8(10..14))];
        let mut events = Vec::new();
        let life = rng.u64(2..100);
        for pod in 1..=rng.u8(1..4) {
            let mut at = rng.u64(..90);
            for pause in [10, 20, 40, 80, 160, 300, 300, 300] {
                events.extend([(at, format!("start {pod}")), (at + life, format!("kill {pod}"))]);
                at += life + pause;
            }
        }
        events.sort();
        let waits = events.windows(2).map(|pair| pair[1].0 - pair[0].0).chain([290]);
        story.extend(events.iter().zip(waits).map(|((_, event), wait)| format!("{event}, wait {wait}")));
        story
    };
    for_each_seed(write, |told| !told.is_empty() && told.iter().all(|line| line.contains("began")));
}
