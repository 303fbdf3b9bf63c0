use std::sync::Arc;

use super::*;
use crate::commit::direct;
use crate::health::Inbox;
use crate::model::fact::Stamp;
use crate::model::{InstanceKey, Row, fixtures};

const START_MS: u64 = 100_000;
const IP: &str = "fd00::1";

fn key(service: &str, ip: &str, port: i32) -> InstanceKey {
    InstanceKey { port, ..fixtures::key(service, ip) }
}

#[derive(Debug, Clone, Copy)]
enum Event {
    Register(&'static str),
    NewAt(&'static str, i32),
    Deregister(&'static str),
    /// The service registers another address.
    Move(&'static str),
    /// A peer has heard the client.
    Report(&'static str),
    /// A peer sends a new service whose client nobody has heard.
    Hearsay,
    Timeout(&'static str),
    /// The port has accepted a probe, and the command for that has waited in the queue.
    OpenPort(&'static str),
    Pause,
    FullQueue,
}

/// Restores the services `a` and `b` at one port, and plays each event in its second. Returns the second in which their
/// subscribers are told, and the services that are presumed dead in the end.
fn play(events: &[(u64, Event)], ask: Option<AskPeers>) -> (Option<u64>, String) {
    let (registry, inbox, at_port) = (Registry::default(), Inbox::default(), |name| key(name, IP, 80));
    let row = |key| Row::Instance(key, Some(Arc::default()));
    direct::restore(&registry, [at_port("a"), at_port("b"), key("a", IP, 0)].map(row), START_MS);
    let mut takeovers = Takeovers::new(ask);
    crate::health::ephemeral_of(&registry.listing()).for_each(|placed| takeovers.add_restored(placed));
    let (mut takeovers, mut told) = (takeovers.begin(START_MS), None);
    for second in 0..40 {
        let (now_ms, mut is_full) = (START_MS + second * 1_000, false);
        let stamp = Stamp { time_us: now_ms * 1_000, node: 0 };
        let run = |command| direct::carry_out(&registry, command, stamp, now_ms).changes;
        for (_, event) in events.iter().filter(|(at, _)| *at == second) {
            match *event {
                Event::Register(name) => inbox.note(&run(Command::Register(at_port(name), Instance::default()))),
                Event::NewAt(ip, port) => {
                    inbox.note(&run(Command::Register(key("new", ip, port), Instance::default())))
                }
                Event::Move(name) => inbox.note(&run(Command::Register(key(name, "fd00::7", 80), Instance::default()))),
                Event::Deregister(name) => drop(run(Command::Deregister(at_port(name)))),
                Event::Report(name) => registry.find(&at_port(name)).unwrap().hear(now_ms),
                Event::Hearsay => inbox.note(registry.apply(row(at_port("new")), 0, false).as_slice()),
                Event::Timeout(name) => drop(run(Command::TurnUnhealthy { key: at_port(name), last_beat_ms: 0 })),
                Event::OpenPort(name) => drop(run(Command::Reopen(at_port(name)))),
                Event::Pause => registry.resume(5_000, now_ms),
                Event::FullQueue => is_full = true,
            }
        }
        inbox.take_added().into_iter().for_each(|added| takeovers.note(&registry, added, now_ms));
        takeovers.tick(&registry, now_ms, |command| {
            if !is_full && !run(command).is_empty() {
                told = Some(second);
            }
            !is_full
        });
    }
    assert!(told.is_none() || takeovers.earlier.is_empty() && takeovers.later.is_empty(), "nothing stays in memory");
    assert!(told.is_none() || takeovers.moves.is_empty());
    let is_dead = |slot: Arc<Slot>| slot.is_presumed_dead() && !slot.instance().healthy;
    (told, ["a", "b"].into_iter().filter(|name| registry.find(&at_port(name)).is_some_and(is_dead)).collect())
}

#[test]
fn a_port_is_taken_over_if_no_earlier_service_follows() {
    use Event::*;
    let new = (2, Register("new"));
    for (events, told, dead) in [
        (vec![], None, ""),
        (vec![new], Some(12), "ab"),
        (vec![new, (9, Register("newer"))], Some(12), "ab"),
        (vec![(2, NewAt("FD00:0::1", 80))], Some(12), "ab"),
        (vec![(2, NewAt(IP, 81)), (2, NewAt(IP, 0)), (2, NewAt("fd00::2", 80))], None, ""),
        (vec![new, (11, Register("a"))], None, ""),
        (vec![(1, Register("a")), new], None, ""),
        (vec![(1, Deregister("a")), (2, Register("a")), (20, Register("new"))], None, ""),
        (vec![new, (11, Report("b"))], None, ""),
        (vec![new, (13, Register("a"))], Some(12), "b"),
        (vec![(2, Hearsay)], None, ""),
        (vec![(2, Hearsay), (15, Report("new"))], Some(15), "ab"),
        (vec![new, (5, Timeout("a")), (5, Timeout("b"))], Some(12), "ab"),
        (vec![new, (8, Pause)], Some(12), "ab"),
        (vec![new, (12, FullQueue)], Some(13), "ab"),
        (vec![new, (13, OpenPort("a"))], Some(12), "ab"),
        (vec![(1, Move("a"))], None, ""),
        (vec![(1, Move("a")), (1, Move("b")), new], Some(2), "ab"),
        (vec![new, (4, Move("a")), (5, Move("b"))], Some(5), "ab"),
        (vec![new, (4, Move("a"))], Some(12), "ab"),
        (vec![new, (4, Move("a")), (9, Register("b"))], Some(4), "a"),
        (vec![(1, Register("b")), (1, Move("a")), new], None, ""),
        (vec![(1, Move("a")), (1, Move("b")), (2, Hearsay)], None, ""),
    ] {
        assert_eq!(play(&events, None), (told, dead.to_owned()), "{events:?}");
    }
}

#[test]
fn a_member_asks_its_peers_first() {
    let (new, (sender, asked)) = ((2, Event::Register("new")), std::sync::mpsc::channel());
    let ask: AskPeers = Arc::new(move |key| sender.send(key).unwrap());
    assert_eq!(play(&[new], Some(ask.clone())), (Some(13), "ab".to_owned()));
    assert_eq!(asked.try_iter().count(), 2);
    assert_eq!(
        play(&[new, (2, Event::Move("a")), (2, Event::Move("b"))], Some(ask.clone())),
        (Some(3), "ab".to_owned())
    );
    assert_eq!(play(&[new, (13, Event::Report("a"))], Some(ask)), (None, String::new()));
}
