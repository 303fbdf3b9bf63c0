//! Checks the two promises of incidents on seeded random stories.

use fastrand::Rng;

use super::Node;

const SEEDS: u64 = 60;

/// Plays a story, and returns all that was told. Each step `pause` is a short wait, and maybe a restart of the node.
fn play(story: &[String], rng: &mut Rng) -> (Vec<String>, String) {
    let mut node = Node::default();
    let mut steps = Vec::new();
    for step in story.iter().flat_map(|line| line.split(", ")) {
        if step == "pause" {
            steps.push(format!("wait {}", rng.choice([0, 1, 10, 29, 31, 200]).unwrap()));
            steps.extend((rng.u8(..4) == 0).then(|| "restart".to_owned()));
        } else {
            steps.push(step.to_owned());
        }
    }
    steps.iter().for_each(|step| node.step(step));
    (node.told, steps.join(", "))
}

#[test]
fn a_wanted_service_that_stays_empty_is_reported_once() {
    for seed in 0..SEEDS {
        let rng = &mut Rng::with_seed(seed);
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
        let outages = |told: &[String]| told.iter().filter(|line| line.contains("outage began")).count();
        let (told, steps) = play(&story, &mut rng.clone());
        assert_eq!(outages(&told), 1, "seed {seed}: {steps}: {told:#?}");
        story.extend((0..3).map(|_| format!("pause, skip {}, wait 340", rng.clone().u64(..3_000_000))));
        let (told, steps) = play(&story, rng);
        assert_eq!(outages(&told), 1, "seed {seed}: {steps}: {told:#?}");
    }
}

#[test]
fn a_service_that_always_has_its_usual_number_is_never_reported() {
    for seed in 0..SEEDS {
        let rng = &mut Rng::with_seed(seed);
        let size = rng.choice([1, 2, 3, 4, 30]).unwrap();
        let mut story = vec![format!("start 1-{size}, need {}", rng.usize(..=size))];
        story.extend(rng.bool().then(|| "subscribe".to_owned()));
        for turn in 0..4 {
            let old = turn * size + 1..=turn * size + size;
            story.push(format!("wait 40, skip {}, wait 1", rng.u64(4_000..900_000)));
            if rng.u8(..3) == 0 {
                story.extend(old.map(|port| format!("start {}, pause, stop {port}", port + size)));
            } else {
                let (first, last) = old.into_inner();
                story.push(format!(
                    "start {}-{}, pause, skip {}",
                    first + size,
                    last + size,
                    rng.choice([0, 70, 3_000]).unwrap()
                ));
                story
                    .push(format!("{} {first}-{last}, pause, wait 130", rng.choice(["stop", "kill", "kill"]).unwrap()));
            }
        }
        let (told, steps) = play(&story, rng);
        assert!(told.is_empty(), "seed {seed}: {steps}: {told:#?}");
    }
}
