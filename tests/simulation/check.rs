//! Plays a schedule of faults, and checks the rules of section 10 in `spec/replication.md` all the time.

use nacre::internals::cluster::{Request, Sync};
use nacre::internals::model::{Facts, InstanceKey};

use crate::client::{Client, Goal, version_of};
use crate::faults::{Fault, Scenario, Schedule};
use crate::node::Node;
use crate::world::{Counts, World};

/// The interval between two checks of all instance lists, in milliseconds.
const LOOK_MS: u64 = 100;
/// Time that nodes need to agree after the last fault, in milliseconds: two rounds of comparisons, and the repairs that
/// follow from them.
const SETTLE_MS: u64 = 12_000;
/// Two nodes know everything of each other when they could reach each other for this long, in milliseconds.
pub(crate) const REACH_MS: u64 = 11_000;
/// An instance must stay listed when a node within reach has heard its client during this time, in milliseconds.
const HEARD_MS: u64 = 17_000;
/// An instance whose client is heard again must be listed within this time, in milliseconds. This is normally one round
/// of comparisons. If a message of that round gets lost, its sender gives up after ten seconds, and the next round
/// repairs the list.
const ROUND_MS: u64 = 16_000;
/// Time in milliseconds after which the instance of a dead client must not be healthy any more.
const UNHEALTHY_MS: u64 = 29_000;
/// Time in milliseconds after which the instance of a dead client must be gone from all nodes.
const GONE_MS: u64 = 44_000;

/// A cluster that starts without data serves clients after this time, in milliseconds.
const READY_MS: u64 = 6_500;
/// While there are no faults, a registration is visible on all nodes within this time, in milliseconds.
const VISIBLE_MS: u64 = 500;
/// The longest time in milliseconds in which a beating client may get no answer. It is the sum of the beat interval,
/// the timeout of the client, and the timeout of the node that forwards the beat.
const UNHEARD_MS: u64 = 10_500;

/// Statistics of one run, or of several runs together.
#[derive(Debug, Clone, Default)]
pub(crate) struct Figures {
    pub(crate) runs: u64,
    pub(crate) registered_again: u64,
    /// The longest time in milliseconds in which no node took a beat of a living client.
    pub(crate) longest_unheard_ms: u64,
}

impl Figures {
    pub(crate) fn add(&mut self, more: &Figures) {
        self.runs += more.runs;
        self.registered_again += more.registered_again;
        self.longest_unheard_ms = self.longest_unheard_ms.max(more.longest_unheard_ms);
    }
}

pub(crate) fn summary(request: &Request) -> String {
    let facts = |facts: &Facts| {
        let texts = facts.instances.iter().map(|fact| {
            let (instance, mark) = (&fact.instance, fact.instance.version.mark);
            let what = if instance.removed { "removed".into() } else { format!("v{}", version_of(instance)) };
            format!("{} {what} mark {mark} age {:?}", fact.key.ip, fact.age_ms)
        });
        texts.collect::<Vec<_>>().join(", ")
    };
    match request {
        Request::Sync(Sync::Change(changed)) => format!("changed: {}", facts(changed)),
        Request::Sync(Sync::Compare { share, .. }) => format!("compare {share:?}"),
        Request::Sync(Sync::Open { buckets, .. }) => format!("open {buckets:?}"),
        Request::Sync(Sync::Repair(services)) => format!("repair {} services", services.len()),
        other => format!("{other:?}"),
    }
}

/// Plays the whole schedule and returns the statistics, or a description of the first violation.
pub(crate) fn play(world: &mut World, schedule: &Schedule) -> Result<Figures, String> {
    let mut figures = Figures { runs: 1, ..Figures::default() };
    register_all(world, schedule)?;
    for (at, fault) in schedule.faults.clone() {
        run_and_check(world, schedule, at, true, &mut figures)?;
        world.apply_fault(&fault);
    }
    run_and_check(
        world,
        schedule,
        schedule.repaired_ms + SETTLE_MS + (schedule.nodes as u64 - 3) * 2_000,
        true,
        &mut figures,
    )?;
    check_soon(world, schedule, &mut figures, |world| {
        check_nodes_agree(world, false).and_then(|()| check_living_are_listed(world))
    })?;
    run_and_check(world, schedule, schedule.repaired_ms + GONE_MS + SETTLE_MS, false, &mut figures)?;
    let before = world.counts.clone();
    run_and_check(world, schedule, world.at + 10_000, false, &mut figures)?;
    check_nodes_agree(world, true)?;
    check_living_are_listed(world)?;
    check_idle_traffic(world, &before)?;
    figures.registered_again = world.clients.iter().map(|client| u64::from(client.again)).sum();
    Ok(figures)
}

/// Lets all clients register before the first fault. Everything must work at once, without needless messages.
fn register_all(world: &mut World, schedule: &Schedule) -> Result<(), String> {
    while world.at < schedule.begins_ms - 1_000 {
        world.run_until(world.at + LOOK_MS);
        let late = |client: &&Client| client.since_ms > READY_MS && world.at - client.since_ms > VISIBLE_MS;
        for client in world.clients.iter().filter(late) {
            if let Some(node) = world.nodes.iter().find(|node| node.is_running() && node.has(&client.key).is_none()) {
                return Err(format!(
                    "{} is not listed on node {} {VISIBLE_MS} ms after its registration",
                    client.key.ip, node.number
                ));
            }
        }
    }
    for client in &mut world.clients {
        client.settled = client.is_live();
        if !client.settled || client.again > 0 {
            return Err(format!(
                "before the first fault, {} is not registered or had to register again",
                client.key.ip
            ));
        }
    }
    let (changes, nodes) = (world.counts.changes, schedule.nodes as u64);
    if changes > (world.clients.len() as u64 + 3) * (nodes - 1) {
        return Err(format!(
            "it took {changes} messages to replicate {} instances to {nodes} nodes",
            world.clients.len()
        ));
    }
    Ok(())
}

/// Lets the time pass until `until` and checks all clients regularly. While `busy` is true, random clients come, change
/// and leave.
fn run_and_check(
    world: &mut World,
    schedule: &Schedule,
    until: u64,
    busy: bool,
    figures: &mut Figures,
) -> Result<(), String> {
    while world.at < until {
        let to = (world.at + LOOK_MS).min(until);
        world.run_until(to);
        if busy && schedule.clients_change && world.at < schedule.repaired_ms && world.rng.u32(0..20) == 0 {
            change_random_client(world, schedule);
        }
        check_clients(world, schedule, figures)?;
    }
    Ok(())
}

/// Checks a condition that may need up to two seconds to become true, because some messages are still on their way.
fn check_soon(
    world: &mut World,
    schedule: &Schedule,
    figures: &mut Figures,
    holds: impl Fn(&World) -> Result<(), String>,
) -> Result<(), String> {
    let until = world.at + 2_000;
    loop {
        match holds(world) {
            Ok(()) => return Ok(()),
            Err(fault) if world.at >= until => {
                return Err(format!("{} ms after the last fault: {fault}", world.at - schedule.repaired_ms));
            }
            Err(_) => run_and_check(world, schedule, world.at + LOOK_MS, false, figures)?,
        }
    }
}

/// Changes what a random client wants: it may die, leave or update its instance, or a new client may come.
fn change_random_client(world: &mut World, schedule: &Schedule) {
    let number = world.rng.usize(0..world.clients.len());
    let client = &world.clients[number];
    let is_scheduled = number == 0 && schedule.scenario == Scenario::Hung;
    if is_scheduled || client.goal != Goal::Up || client.ask.is_some() {
        return;
    }
    let server = world.rng.usize(0..schedule.nodes);
    match world.rng.u32(0..10) {
        0 => world.change_client(number, |client| client.goal = Goal::Dead),
        1 => world.change_client(number, |client| client.goal = Goal::Out),
        2 | 3 => {
            let number = world.clients.len();
            world.add_client(number, schedule.services, server, 100);
        }
        // The client makes this change through another node than the last one.
        4 | 5 => world.change_client(number, |client| (client.version, client.server) = (client.version + 1, server)),
        _ => world.change_client(number, |client| client.version += 1),
    }
}

fn check_clients(world: &mut World, schedule: &Schedule, figures: &mut Figures) -> Result<(), String> {
    if let Some(fault) = world.faults.first() {
        return Err(fault.clone());
    }
    for number in 0..world.clients.len() {
        let client = &world.clients[number];
        match client.goal {
            Goal::Up if client.is_live() => check_living(world, schedule, number, figures)?,
            Goal::Up if schedule.strict && client.settled => {
                return Err(format!("at {}: {} has to register again", world.at, name(world, number)));
            }
            Goal::Up => {}
            Goal::Out => check_deregistered(world, number)?,
            Goal::Dead => check_dead(world, schedule, number)?,
        }
    }
    Ok(())
}

/// Checks that the instance of a living client stays listed while any node within reach has heard the client.
fn check_living(world: &mut World, schedule: &Schedule, number: usize, figures: &mut Figures) -> Result<(), String> {
    let at = world.at;
    let (heard_ms, acked_ms) = (world.clients[number].heard_ms, world.clients[number].acked_ms);
    figures.longest_unheard_ms = figures.longest_unheard_ms.max(at - heard_ms);
    if at - heard_ms > UNHEARD_MS
        && !matches!(
            schedule.scenario,
            Scenario::CrashAll | Scenario::StoreLost | Scenario::StalledDisk | Scenario::Chaos
        )
    {
        return Err(format!("at {at}: no node answers {}", name(world, number)));
    }
    for node in 0..world.nodes.len() {
        let client = &world.clients[number];
        let has = world.nodes[node].has(&client.key).is_some();
        let lacks = world.nodes[node].serves() && !has;
        if lacks && schedule.strict && client.settled {
            return Err(format!("at {at}: node {node} does not list {}, whose client lives", name(world, number)));
        }
        if schedule.scenario == Scenario::CutOff && world.nodes[node].has(&client.key).is_some_and(|one| !one.healthy) {
            return Err(format!("at {at}: {} is unhealthy on node {node}", name(world, number)));
        }
        let knows = |other: usize| {
            let heard_ms = client.heard_on[other];
            let is_told = heard_ms > 0 && heard_ms + VISIBLE_MS <= at;
            is_told && heard_ms + HEARD_MS > at && world.linked_for(node, other) >= REACH_MS
        };
        let should = lacks && at - acked_ms > VISIBLE_MS && (0..world.nodes.len()).any(knows);
        let client = &mut world.clients[number];
        let was_listed = std::mem::replace(&mut client.listed_on[node], has);
        let missing = &mut client.missing_on[node];
        *missing = should.then(|| missing.unwrap_or(at));
        let missing_ms = missing.map_or(0, |since| at - since);
        if should && was_listed || missing_ms > ROUND_MS {
            return Err(format!(
                "at {at}: {} has been missing on node {node} for {missing_ms} ms",
                name(world, number)
            ));
        }
    }
    Ok(())
}

/// Checks that a deregistered instance doesn't come back.
fn check_deregistered(world: &mut World, number: usize) -> Result<(), String> {
    let client = &world.clients[number];
    if client.ended_ms == 0 || client.unsure {
        return Ok(());
    }
    for node in 0..world.nodes.len() {
        let client = &world.clients[number];
        let has = world.nodes[node].has(&client.key).is_some();
        if has && client.gone_on[node] {
            return Err(format!(
                "at {}: {} is listed again on node {node} although it was deregistered",
                world.at,
                name(world, number)
            ));
        }
        let was_listed = client.listed_on[node] && world.nodes[node].is_running();
        let is_removed = world.nodes[node].remembers(&client.key).map_or(was_listed, |instance| instance.removed);
        world.clients[number].listed_on[node] = has;
        if !has && is_removed {
            world.clients[number].gone_on[node] = true;
        }
    }
    Ok(())
}

/// Checks that the instance of a dead client becomes unhealthy and then disappears.
fn check_dead(world: &World, schedule: &Schedule, number: usize) -> Result<(), String> {
    let client = &world.clients[number];
    for node in world.nodes.iter().filter(|node| node.serves()) {
        let Some(instance) = node.has(&client.key) else { continue };
        // A single member that flaps or crashes must not delay the others. So there the time counts from the death and
        // not from the last fault.
        let is_undisturbed = match schedule.scenario {
            Scenario::FlappingMember => true,
            Scenario::CrashOne => {
                !schedule.faults.iter().any(|(_, fault)| matches!(fault, Fault::Start(one) if *one == node.number))
            }
            _ => false,
        };
        let since_ms = if is_undisturbed { client.ended_ms } else { client.ended_ms.max(schedule.repaired_ms) };
        let dead_ms = world.at.saturating_sub(since_ms);
        if dead_ms > GONE_MS || (instance.healthy && dead_ms > UNHEALTHY_MS) {
            let healthy = instance.healthy;
            return Err(format!(
                "{dead_ms} ms after its death, {} is still listed on node {} (healthy: {healthy})",
                name(world, number),
                node.number
            ));
        }
    }
    Ok(())
}

fn name(world: &World, number: usize) -> String {
    format!("client {number} ({})", world.clients[number].key.ip)
}

/// Checks that all nodes have the same instances.
///
/// Without `dead`, this ignores instances that nodes may still remove one after the other: those of dead clients, and
/// those whose removal was lost together with the disk of a node.
fn check_nodes_agree(world: &World, dead: bool) -> Result<(), String> {
    let is_dead = |key: &&InstanceKey| {
        world.clients.iter().any(|client| (client.goal == Goal::Dead || client.unsure) && client.key == **key)
    };
    let running: Vec<&Node> = world.nodes.iter().filter(|node| node.is_running()).collect();
    let content = |node: &Node| {
        let services = node.process.as_ref().unwrap().registry.services();
        let slots = services.iter().flat_map(|service| {
            service.view().slots.into_iter().map(|slot| (slot.key(service.key()), slot.instance())).collect::<Vec<_>>()
        });
        slots.collect::<std::collections::HashMap<_, _>>()
    };
    let first = content(running[0]);
    for node in &running[1..] {
        let other = content(node);
        let keys = first.keys().chain(other.keys()).filter(|key| dead || !is_dead(key));
        if let Some(key) = keys.into_iter().find(|key| first.get(key) != other.get(key)) {
            let (a, b) = (first.get(key), other.get(key));
            let (one, other) = (running[0].number, node.number);
            return Err(format!("nodes {one} and {other} differ in {}: {a:?} and {b:?}", key.ip));
        }
    }
    Ok(())
}

fn check_living_are_listed(world: &World) -> Result<(), String> {
    for client in world.clients.iter().filter(|client| client.is_live()) {
        for node in world.nodes.iter().filter(|node| node.is_running()) {
            match node.has(&client.key) {
                None => {
                    return Err(format!("node {} does not list {}, whose client lives", node.number, client.key.ip));
                }
                Some(instance) if !instance.healthy => {
                    return Err(format!("{} is unhealthy on node {}", client.key.ip, node.number));
                }
                Some(instance) if Some(version_of(&instance)) != client.acked && !client.unsure => {
                    return Err(format!(
                        "{} is {instance:?} on node {}, but version {:?} was acknowledged",
                        client.key.ip, node.number, client.acked
                    ));
                }
                Some(_) => {}
            }
        }
    }
    let lost = world.clients.iter().position(|client| client.goal == Goal::Up && client.acked.is_none());
    lost.map_or(Ok(()), |number| Err(format!("{} is not registered", name(world, number))))
}

/// Checks that in the last ten seconds, the nodes only exchanged reports and comparisons.
fn check_idle_traffic(world: &World, before: &Counts) -> Result<(), String> {
    let running: Vec<&Node> = world.nodes.iter().filter(|node| node.is_running()).collect();
    for node in &running {
        for other in &running {
            let waiting = node.process.as_ref().unwrap().core.waiting(&crate::node::address(other.number));
            if waiting > 0 {
                return Err(format!(
                    "node {} still has {waiting} changes to send to node {}",
                    node.number, other.number
                ));
            }
        }
    }
    let nodes = running.len() as u64;
    let (others, comparisons, reports) = (
        world.counts.others + world.counts.changes - before.others - before.changes,
        world.counts.comparisons - before.comparisons,
        world.counts.reports - before.reports,
    );
    if others > 0 || comparisons > nodes * (nodes - 1) * 3 || reports > nodes * 6 {
        return Err(format!(
            "too much traffic without changes: in 10 s {others} messages, {comparisons} comparisons, {reports} reports"
        ));
    }
    Ok(())
}
