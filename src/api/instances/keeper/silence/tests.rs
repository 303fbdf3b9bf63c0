use std::sync::Arc;

use super::super::{Contacts, by_address};
use super::*;
use crate::commit::direct;
use crate::model::Instance;
use crate::model::fact::{Stamp, Version};
use crate::model::fixtures::{instance_row, key};
use crate::model::lifetime::{ConnectedClient, Lifetime};
use crate::model::parts::Parts;
use crate::registry::Cut;

/// The client's last message comes at this time.
const HEARD_MS: u64 = 1_000_000;
const SERVICES: [&str; 3] = ["g@@a", "g@@b", "g@@c"];

/// A process that has registered three services at one port, over the connection 1.
struct Provider {
    keeper: Keeper,
    rhythm: Rhythm,
    port: Port,
    heard_ms: u64,
    now_ms: u64,
    probes: usize,
}

impl Provider {
    /// `port` is `None` if the node has never found it open.
    fn new(rhythm: Rhythm, port: Option<Port>) -> Self {
        let mut keeper = Keeper::new(Arc::default(), 60_000, HEARD_MS);
        keeper.open(1, [10, 0, 0, 2].into());
        keeper.set_rhythm(1, rhythm);
        let client = ConnectedClient { node: 0, return_ms: 40_000, is_reachable: port.is_some(), registered: None };
        let sent = Instance { lifetime: Lifetime::Connection(Box::new(client)), ..Instance::default() };
        for key in SERVICES.map(|name| key(name, "10.0.0.1")) {
            let batch = by_address(vec![(key.clone(), sent.clone())]).unwrap();
            let (pending, command) = keeper.register(1, key.service, batch, Ok).unwrap().unwrap();
            direct::carry_out(&keeper.registry, command, Stamp { time_us: 1, node: 0 }, HEARD_MS).outcome.unwrap();
            keeper.settle(&pending, true, HEARD_MS);
        }
        Self { keeper, rhythm, port: port.unwrap_or(Port::Unknown), heard_ms: HEARD_MS, now_ms: HEARD_MS, probes: 0 }
    }

    /// Plays the transport and the committer for 100 ms. Returns whether clients get the instances.
    fn tick(&mut self) -> bool {
        self.now_ms += 100;
        let silent_ms = self.now_ms - self.heard_ms;
        if silent_ms >= self.rhythm.overdue_ms() {
            self.keeper.note_overdue(&[(1, self.heard_ms)].into(), 0);
        }
        if silent_ms == MAX_SILENCE_MS {
            self.keeper.close(1, self.now_ms);
        }
        let mut tasks = self.keeper.tick(self.now_ms, &Contacts::default(), &|_| self.heard_ms);
        // A probe is often faster than the committer.
        tasks.sort_by_key(|task| !matches!(task, Task::Probe(_)));
        for task in tasks {
            match task {
                Task::Run(command) => {
                    drop(direct::carry_out(&self.keeper.registry, *command, Stamp::default(), self.now_ms))
                }
                Task::Probe(probe) if probe.orphan.is_none() => {
                    self.probes += 1;
                    self.keeper.probed(probe, self.port, self.now_ms);
                }
                Task::Probe(probe) => self.keeper.probed(probe, self.port, self.now_ms),
                _ => {}
            }
        }
        let slots = SERVICES.map(|name| self.keeper.registry.find(&key(name, "10.0.0.1")).unwrap());
        let offered = slots.iter().filter_map(|slot| slot.for_clients()).count();
        assert!(offered % SERVICES.len() == 0, "{offered} are offered after {silent_ms} ms");
        offered > 0
    }

    /// Adds an instance that sends heartbeats, and tells the keeper as the module `health` does.
    fn add(&self, key: InstanceKey, is_of_library: bool) {
        let version = if is_of_library { Version::of_client(Stamp::default()) } else { Version::default() };
        let registry = &self.keeper.registry;
        registry.apply(instance_row(key.clone(), Instance { version, ..Instance::default() }), self.now_ms, true);
        let Lookup { service, slot } = registry.look_up(&key);
        registry.hearing().newcomers.note(&service.unwrap(), &slot.unwrap());
    }

    /// Returns the second of the silence in which clients lose the instances, if that is within `seconds` from now.
    fn lost_within(&mut self, seconds: u64) -> Option<u64> {
        (0..seconds * 10).any(|_| !self.tick()).then(|| (self.now_ms - self.heard_ms) / 1_000)
    }
}

#[test]
fn the_port_and_the_rhythm_decide_when_callers_lose_a_silent_client() {
    let cases = [
        (Some(Port::Silent), Some(15), Some(25)),
        (Some(Port::Refused), Some(15), Some(25)),
        (Some(Port::Unknown), Some(25), Some(25)),
        (None, Some(25), Some(25)),
        (Some(Port::Open), None, None),
    ];
    for (port, quick, slow) in cases {
        let lost = [Rhythm::Quick, Rhythm::Slow].map(|rhythm| Provider::new(rhythm, port).lost_within(60));
        assert_eq!(lost, [quick, slow], "{port:?}");
    }
}

#[test]
fn the_end_of_the_connection_does_not_delay_a_presumption_that_it_overtakes() {
    let mut provider = Provider::new(Rhythm::Quick, None);
    assert_eq!(provider.lost_within(24), None);
    provider.now_ms = HEARD_MS + MAX_SILENCE_MS + 50;
    let tasks = provider.keeper.tick(provider.now_ms, &Contacts::default(), &|_| HEARD_MS);
    provider.keeper.close(1, provider.now_ms);
    let commands: Vec<_> =
        tasks.into_iter().filter_map(|task| if let Task::Run(it) = task { Some(*it) } else { None }).collect();
    assert_eq!(commands.len(), SERVICES.len());
    for command in commands {
        direct::carry_out(&provider.keeper.registry, command, Stamp::default(), provider.now_ms).outcome.unwrap();
    }
    assert!(!provider.tick());
}

#[test]
fn a_busy_process_gets_one_probe_for_each_silence() {
    let mut provider = Provider::new(Rhythm::Quick, Some(Port::Open));
    assert_eq!((provider.lost_within(20), provider.probes), (None, 1));
    provider.heard_ms = provider.now_ms;
    provider.port = Port::Silent;
    assert_eq!(provider.lost_within(20), Some(15));
}

#[test]
fn a_sign_of_life_heals_at_once() {
    let mut provider = Provider::new(Rhythm::Quick, Some(Port::Silent));
    assert_eq!(provider.lost_within(20), Some(15));
    provider.heard_ms = provider.now_ms;
    assert!(provider.tick());
    assert_eq!(provider.lost_within(20), Some(15));
}

#[test]
fn an_open_port_ends_the_presumption_for_one_more_timeout() {
    // The link returns in this second. The node has ended the connection after 25 s, unless the client has done so.
    for (second, does_client_close) in [(17, false), (17, true), (24, false), (30, false)] {
        let mut provider = Provider::new(Rhythm::Quick, Some(Port::Silent));
        assert_eq!(provider.lost_within(20), Some(15));
        while provider.now_ms < HEARD_MS + second * 1_000 {
            assert!(!provider.tick());
        }
        provider.port = Port::Open;
        if does_client_close {
            provider.keeper.close(1, provider.now_ms);
        }
        assert!((0..25).any(|_| provider.tick()), "{second}");
        let healed_ms = provider.now_ms;
        assert_eq!(provider.lost_within(60), None, "{second}");
        let last_beat_ms = provider.keeper.registry.find(&key(SERVICES[0], "10.0.0.1")).unwrap().last_beat_ms();
        let closed_ms = if does_client_close { 0 } else { HEARD_MS + MAX_SILENCE_MS };
        assert!(last_beat_ms.abs_diff(healed_ms.max(closed_ms)) <= 100, "{second}: later probes are no signs of life");
    }
}

#[test]
fn a_new_tenant_of_the_port_brings_no_dead_instance_back() {
    // The port opens before or after the end of the connection, and the tenant registers before the next probe or after it.
    let times = (18_000..20_000).chain(30_000..31_000).step_by(100);
    for (open_ms, lag) in times.flat_map(|open_ms| [(open_ms, 0), (open_ms, 30)]) {
        let mut provider = Provider::new(Rhythm::Quick, Some(Port::Silent));
        assert_eq!(provider.lost_within(20), Some(15));
        while provider.now_ms < HEARD_MS + open_ms {
            provider.tick();
        }
        provider.port = Port::Open;
        assert_eq!((0..lag).filter(|_| provider.tick()).count() > 0, lag > 0);
        provider.add(key("g@@tenant", "10.0.0.1"), true);
        assert!((0..30).all(|_| !provider.tick()), "{open_ms}, {lag}");
        assert!(provider.keeper.vacancies.is_empty());
        // The service may also have been a further one of the same process, whose next message heals the others.
        provider.heard_ms = provider.now_ms;
        assert_eq!(provider.tick(), provider.keeper.connections.contains_key(&1), "{open_ms}, {lag}");
    }
}

#[test]
fn a_newcomer_only_counts_at_the_port_of_a_client_that_is_still_silent() {
    let tenant = key("g@@tenant", "10.0.0.1");
    let cases = [
        ("another address", key("g@@tenant", "10.0.0.9"), true, false),
        ("another port", InstanceKey { port: 81, ..tenant.clone() }, true, false),
        ("an operator's registration", tenant.clone(), false, false),
        ("the client is back", tenant, true, true),
    ];
    for (name, newcomer, is_of_library, is_back) in cases {
        let mut provider = Provider::new(Rhythm::Quick, Some(Port::Silent));
        assert_eq!(provider.lost_within(20), Some(15));
        provider.port = Port::Open;
        assert!((0..25).any(|_| provider.tick()), "{name}");
        if is_back {
            provider.heard_ms = provider.now_ms;
        }
        provider.add(newcomer, is_of_library);
        assert_eq!(provider.lost_within(5), None, "{name}");
    }
}

#[test]
fn an_open_port_says_nothing_about_a_restored_instance() {
    let mut provider = Provider::new(Rhythm::Quick, Some(Port::Open));
    provider.keeper.close(1, HEARD_MS);
    for key in SERVICES.map(|name| key(name, "10.0.0.1")) {
        let presume = Command::Presume { key, last_beat_ms: HEARD_MS, cause: Presumption::Restored };
        direct::carry_out(&provider.keeper.registry, presume, Stamp::default(), HEARD_MS).outcome.unwrap();
    }
    assert!((0..300).all(|_| !provider.tick()));
}

#[test]
fn some_silences_prove_nothing() {
    type Cause = fn(&mut Keeper);
    let causes: [(&str, Cause); 4] = [
        ("the client ends its connection", |keeper| keeper.close(1, HEARD_MS + 12_000)),
        ("the user has set the time to return", |keeper| keeper.silences.is_patient = true),
        ("the member was cut off", |keeper| {
            keeper.registry.hearing().note_cut(Cut { since_ms: 0, until_ms: HEARD_MS + 20_000 })
        }),
        ("the node could not hear", |keeper| keeper.registry.hearing().excuse(HEARD_MS + 12_000)),
    ];
    for (name, cause) in causes {
        let mut provider = Provider::new(Rhythm::Quick, Some(Port::Silent));
        assert_eq!(provider.lost_within(12), None);
        cause(&mut provider.keeper);
        assert_eq!(provider.lost_within(39), None, "{name}");
    }
}

#[test]
fn a_member_leaves_an_instance_to_the_peer_that_its_row_names() {
    for (is_member, expected) in [(true, None), (false, Some(15))] {
        let mut provider = Provider::new(Rhythm::Quick, Some(Port::Silent));
        for key in SERVICES.map(|name| key(name, "10.0.0.1")) {
            let mut parts = Parts::of(&provider.keeper.registry.fact(&key).unwrap()).unwrap();
            parts.client.node = 7;
            provider.keeper.registry.apply(instance_row(key, parts.into_instance()), HEARD_MS, false);
        }
        if is_member {
            provider.keeper.registry.unlisted().keep();
        }
        assert_eq!(provider.lost_within(30), expected);
    }
}

#[test]
fn one_living_holder_is_enough() {
    let mut provider = Provider::new(Rhythm::Quick, Some(Port::Silent));
    provider.keeper.open(2, [10, 0, 0, 2].into());
    for key in SERVICES.map(|name| key(name, "10.0.0.1")) {
        let sent = (*provider.keeper.registry.fact(&key).unwrap()).clone();
        provider.keeper.register(2, key.service.clone(), vec![(key, sent)], Ok).unwrap();
    }
    assert_eq!((provider.lost_within(60), provider.probes), (None, 0));
}

#[test]
fn nothing_of_a_silence_is_kept_for_ever() {
    for port in [Port::Open, Port::Silent] {
        let mut provider = Provider::new(Rhythm::Quick, Some(port));
        (0..600).for_each(|_| _ = provider.tick());
        assert!(provider.keeper.silences.instances.is_empty() && provider.keeper.silences.ports.is_empty(), "{port:?}");
    }
}
