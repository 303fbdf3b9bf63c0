//! Tests what happens when the process is paused for longer than the expiry time. Instances whose clients are alive
//! must not suffer.

use std::collections::BTreeMap;
use std::thread;
use std::time::{Duration, Instant};

use crate::client::{Client, form};
use crate::population::{is_beat_ok, listed, say};
use crate::requests::Requests;
use crate::server::Server;

const METADATA: &str = r#"{"preserved.heart.beat.timeout":"1000","preserved.ip.delete.timeout":"2000"}"#;
const LIST: &str = "/nacos/v1/ns/instance/list?serviceName=paused";
const LIVING: u64 = 4;
/// The port of the instance whose client dies.
const DEAD: u64 = LIVING;
const BEAT_EVERY: Duration = Duration::from_millis(300);
/// If this machine delayed a beat for longer than this, the result of the run says nothing.
const LONGEST_GAP: Duration = Duration::from_millis(700);
const PAUSE: Duration = Duration::from_millis(3_000);
/// The dead instance must expire within this time. It consists of the expiry time, one second of grace, and some time
/// for a busy machine.
const WATCH: Duration = Duration::from_millis(4_000);
const ATTEMPTS: usize = 4;

fn keep_alive(client: &mut Client, port: u64) {
    let answer = client.ask("PUT", &format!("/v1/ns/instance/beat?serviceName=paused&ip=10.0.0.1&port={port}"));
    assert!(is_beat_ok(&answer), "a beat of {port}: {}", answer.text());
}

/// The health of all instances by port.
fn health(client: &mut Client) -> BTreeMap<u64, bool> {
    let answer = client.get(LIST).expect("an answer");
    listed(&answer).into_iter().map(|((_, port), shape)| (port, shape.healthy)).collect()
}

/// Sends beats for all living instances for some time, and checks the list in between. Returns when the dead instance
/// disappeared. The error means that this machine was too busy to send the beats in time.
fn send_beats(
    client: &mut Client,
    since: Instant,
    time: Duration,
    dead_too: bool,
) -> Result<Option<Duration>, Duration> {
    let (mut last, mut missed) = (Instant::now(), None);
    (0..LIVING).for_each(|port| keep_alive(client, port));
    while since.elapsed() < time {
        let seen = health(client);
        let gap = last.elapsed();
        if gap > LONGEST_GAP {
            return Err(gap);
        }
        for port in 0..LIVING {
            let healthy = seen.get(&port);
            assert_eq!(
                healthy,
                Some(&true),
                "{port} sends beats, but after {:?} the list is {seen:?}",
                since.elapsed()
            );
        }
        if !seen.contains_key(&DEAD) {
            missed.get_or_insert(since.elapsed());
        }
        if last.elapsed() >= BEAT_EVERY {
            last = Instant::now();
            (0..LIVING + u64::from(dead_too)).for_each(|port| keep_alive(client, port));
        }
        thread::sleep(Duration::from_millis(30));
    }
    Ok(missed)
}

/// Pauses the process and returns when the dead instance disappeared afterwards.
fn scenario() -> Result<Option<Duration>, Duration> {
    let mut server = Server::start(&[]);
    let mut client = server.client();
    let metadata = form(&[("metadata", METADATA)]);
    (0..=DEAD).for_each(|port| client.register("paused", "10.0.0.1", port as u16, &metadata));
    let missed = send_beats(&mut client, Instant::now(), Duration::from_millis(1_000), true)?;
    assert_eq!(missed, None, "it still beat");
    server.signal("STOP");
    thread::sleep(PAUSE);
    let resumed = Instant::now();
    server.signal("CONT");
    let seen = health(&mut client);
    assert_eq!(seen.len() as u64, LIVING + 1, "right after the pause: {seen:?}");
    let missed = send_beats(&mut client, resumed, WATCH, false)?;
    assert!(server.ended().is_none(), "{}", server.log());
    server.wait_for_output("the process was paused");
    Ok(missed)
}

#[test]
fn living_instances_survive_a_pause_of_the_node() {
    for _ in 0..ATTEMPTS {
        match scenario() {
            Ok(missed) => {
                let missed = missed.expect("the one that died leaves");
                // Up to 300 ms without a beat before the pause and 500 ms of the pause itself count as silence.
                assert!(missed > Duration::from_millis(900), "the one that died left after {missed:?} already");
                say(&format!("pause test: paused {PAUSE:?}; the living stay, the one that died left {missed:?} after"));
                return;
            }
            Err(gap) => say(&format!("pause test: this machine kept the client waiting for {gap:?}; again")),
        }
    }
    panic!("this machine was too busy {ATTEMPTS} times");
}
