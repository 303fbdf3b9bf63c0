//! Carries out each update on a bare registry, and compares the instances at its address with a table.

use super::*;
use crate::commit::direct;
use crate::model::Metadata;
use crate::model::fact::Stamp;
use crate::model::lifetime::{ConnectedClient, Lifetime};

/// The columns of the tables. `None` is a registration.
const COLUMNS: [(Dialect, Option<Verb>); 5] = [
    (Dialect::Nacos1, Some(Verb::Put)),
    (Dialect::Nacos1, Some(Verb::Patch)),
    (Dialect::Nacos2, Some(Verb::Put)),
    (Dialect::Nacos3, Some(Verb::Put)),
    (Dialect::Nacos1, None),
];

/// The instance had the weight 3 and the key `a`, and was disabled. A cell has weight, state and keys.
const WEIGHT_5: &str = "
    nothing                    | 5 on -  | refused | refused | refused | 5 on -
    nothing, neighbour         | refused | refused | refused | refused | 5 on -
    beats                      | 5 off a | 5 off a | 5 off a | 5 off a | 5 on -
    beats, neighbour           | 5 off a | 5 off a | 5 off a | 5 off a | 5 on -
    connected                  | 5 off a | 5 off a | 5 off a | 5 off a | 5 on -
    persistent                 | 5 off a | 5 off a | 5 off a | 5 off a | 3 off a, 5 on -
    persistent, named          | 5 off a | 5 off a | 5 off a | 5 off a | 5 on -
    persistent, named, neighbour | 5 off a | 5 off a | 5 off a | 5 off a | 5 on -
    detached, named            | 5 off a | 5 off a | 5 off a | 5 off a | 5 on -";

const KEY_B: &str = "
    beats                      | 3 off b  | 3 off b  | 3 off ab | 3 off ab | 1 on b
    connected                  | 3 off ab | 3 off ab | 3 off ab | 3 off ab | 1 on b
    persistent                 | 3 off ab | 3 off b  | 3 off ab | 3 off ab | 3 off a, 1 on b
    persistent, named          | 3 off b  | 3 off b  | 3 off ab | 3 off ab | 1 on b
    persistent, named, neighbour | 3 off ab | 3 off b | 3 off ab | 3 off ab | 1 on b
    detached, named            | 3 off ab | 3 off ab | 3 off ab | 3 off ab | 1 on b";

fn key(ip: &str, ephemeral: bool) -> InstanceKey {
    InstanceKey { ephemeral, ..crate::model::fixtures::key("G@@s", ip) }
}

fn with_key(name: &str) -> Patch {
    Patch { metadata: Some(Some([(name, "1")].into_iter().collect())), ..Patch::default() }
}

fn run(registry: &Registry, command: Command, time_us: u64) {
    direct::carry_out(registry, command, Stamp { time_us, node: 1 }, 1).outcome.unwrap();
}

fn registry_with(row: &str) -> Registry {
    let registry = Registry::default();
    let client = ConnectedClient { node: 1, return_ms: 1, is_reachable: false, registered: None };
    let connected = Lifetime::Connection(Box::new(client));
    if row.contains("neighbour") {
        let neighbour = Instance { lifetime: connected.clone(), ..Instance::default() };
        run(&registry, Command::Register(key("10.0.0.2", true), neighbour), 1);
    }
    let (ephemeral, lifetime) = match row.split(',').next().unwrap() {
        "nothing" => return registry,
        "beats" => (true, Lifetime::default()),
        "connected" => (true, connected),
        "persistent" => (false, Lifetime::default()),
        _ => (false, Lifetime::Detached),
    };
    let metadata = with_key("a").metadata.unwrap();
    let instance = Instance { weight: 3.0, enabled: false, metadata, lifetime, ..Instance::default() };
    run(&registry, Command::Register(key("10.0.0.1", ephemeral), instance), 2);
    registry
}

fn shown(registry: &Registry) -> String {
    let show = |instance: &Instance| {
        let keys: String = instance.metadata.iter().flat_map(Metadata::iter).map(|(key, _)| key).collect();
        let state = if instance.enabled { "on" } else { "off" };
        format!("{} {state} {}", instance.weight, if keys.is_empty() { "-" } else { &keys })
    };
    let found = [false, true].into_iter().filter_map(|kind| registry.find(&key("10.0.0.1", kind)));
    found.map(|slot| slot.with(show)).collect::<Vec<_>>().join(", ")
}

#[test]
fn each_dialect_does_what_its_scripts_expect() {
    for (table, wish) in [(WEIGHT_5, Patch { weight: Some(5.0), ..Patch::default() }), (KEY_B, with_key("b"))] {
        for line in table.lines().skip(1) {
            let cells: Vec<&str> = line.split('|').map(str::trim).collect();
            let (row, names_kind) = (cells[0], cells[0].contains("named"));
            let result = |(dialect, verb): (Dialect, Option<Verb>)| {
                let registry = registry_with(row);
                let request = Request { names_kind, ..Request::new(key("10.0.0.1", !names_kind), dialect) };
                let command = match (request.naming(wish.clone()), verb) {
                    (request, Some(verb)) => request.update(&registry, verb),
                    (request, None) => request.registration(&registry, 1),
                };
                command.map(|command| run(&registry, command, 3)).map_or("refused".into(), |()| shown(&registry))
            };
            assert_eq!(COLUMNS.map(result), cells[1..], "{row} with {wish:?}");
        }
    }
}

#[test]
fn two_updates_that_were_decided_at_once_keep_both_keys() {
    for row in ["beats", "connected", "persistent", "detached"] {
        let registry = registry_with(row);
        let add = |name| Request::new(key("10.0.0.1", true), Dialect::Nacos2).naming(with_key(name));
        let [first, second] = ["b", "c"].map(|name| add(name).update(&registry, Verb::Put).unwrap());
        run(&registry, first, 3);
        run(&registry, second, 4);
        assert_eq!(shown(&registry), "3 off abc", "{row}");
    }
}

#[test]
fn an_update_that_names_the_ephemeral_instance_spares_the_persistent_one() {
    for dialect in [Dialect::Nacos2, Dialect::Nacos3] {
        let registry = registry_with("beats");
        run(&registry, Command::Register(key("10.0.0.1", false), Instance::default()), 3);
        let named = Patch { weight: Some(5.0), ..with_key("b") };
        let request = Request { names_kind: true, ..Request::new(key("10.0.0.1", true), dialect) }.naming(named);
        run(&registry, request.update(&registry, Verb::Put).unwrap(), 4);
        assert_eq!(shown(&registry), "1 on -, 5 off ab");
    }
}

#[test]
fn the_keys_of_an_update_for_nacos_3_replace_those_of_earlier_updates() {
    let registry = registry_with("connected");
    let weight = Patch { weight: Some(5.0), ..Patch::default() };
    let none = Patch { metadata: Some(Some(Metadata::default())), ..Patch::default() };
    let steps = [(with_key("b"), "3 off ab"), (weight, "5 off ab"), (with_key("c"), "5 off ac"), (none, "5 off a")];
    for ((wish, expected), time_us) in steps.into_iter().zip(3..) {
        let request = Request::new(key("10.0.0.1", true), Dialect::Nacos3).naming(wish);
        run(&registry, request.update(&registry, Verb::Put).unwrap(), time_us);
        assert_eq!(shown(&registry), expected);
    }
}
