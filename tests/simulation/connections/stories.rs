//! Plays named stories about three members and a shared address. The oracle judges each step of them too.

use fastrand::Rng;
use nacre::internals::registry::Registry;

use super::breach::Breach;
use super::history::Tenure;
use super::records::ENABLED;
use super::world::World;
use super::{ADDRESSES, NEVER};

/// The address of the stories.
const SHARED: usize = 0;

/// Three members, and the ones that have lacked the address in some step.
struct Story {
    world: World,
    gaps: [bool; 3],
}

impl Story {
    /// Lets a client at each of `nodes` register the address, in this order. A client's number is its place there.
    fn new(seed: u64, breach: Option<Breach>, nodes: &[usize]) -> Self {
        let mut world = World::with_nodes(3, Rng::with_seed(seed), breach, true);
        for place in &mut world.history.places[..ADDRESSES] {
            place.tenures.push(Tenure { clients: Vec::new(), listens_ms: 0, farewell: None });
        }
        let mut story = Self { world, gaps: [false; 3] };
        nodes.iter().for_each(|node| story.join(*node));
        story.gaps = [false; 3];
        story
    }

    fn join(&mut self, node: usize) {
        let client = self.world.add_client(SHARED, false);
        let history = &mut self.world.history;
        history.clients[client].favourite = Some(node);
        history.revisions[history.clients[client].revision].values[ENABLED] = 1;
        self.pass(3);
    }

    fn pass(&mut self, seconds: u64) {
        let gaps = &mut self.gaps;
        self.world.advance(seconds * 1_000, |world| {
            (0..3).for_each(|node| gaps[node] |= world.nodes[node].shown[SHARED].is_none());
        });
    }

    fn cut(&mut self, node: usize, seconds: u64) {
        self.world.nodes[node].apart_until = self.world.now_ms + seconds * 1_000;
    }

    /// Returns the client that each member shows.
    fn clients(&self) -> [Option<usize>; 3] {
        [0, 1, 2].map(|node| Some(self.world.history.revisions[self.world.nodes[node].shown[SHARED]?.revision].client))
    }

    fn is_drained(&self) -> bool {
        self.world.nodes.iter().all(|node| node.shown[SHARED].is_some_and(|shown| shown.values[ENABLED] == 0))
    }
}

/// Plays a story with several timings. It must hold in each of them, and in none with the `breach`.
fn tell(breach: Breach, nodes: &[usize], holds: impl Fn(&mut Story) -> bool) {
    for seed in 0..10 {
        let mut story = Story::new(seed, None, nodes);
        let has_held = holds(&mut story);
        let violation = story.world.violation.map(|one| one.text);
        assert!(
            has_held && violation.is_none(),
            "seed {seed}: {violation:?}\n{}",
            story.world.trace.unwrap().join("\n")
        );
        let mut story = Story::new(seed, Some(breach), nodes);
        assert!(!holds(&mut story) || story.world.violation.is_some(), "seed {seed} doesn't notice {breach:?}");
    }
}

#[test]
fn a_replacement_spares_the_address_of_another_client() {
    tell(Breach::ReplacementAsksNobody, &[1, 0], |story| {
        assert!(story.world.replace(1));
        story.pass(10);
        story.clients() == [Some(0); 3] && story.gaps == [false; 3]
    });
}

#[test]
fn of_three_clients_the_latest_leaves_and_another_shows() {
    tell(Breach::TakeOverAsksAll, &[0, 1, 2], |story| {
        story.world.leave(2);
        story.pass(10);
        let [first, ..] = story.clients();
        matches!(first, Some(0 | 1)) && story.clients() == [first; 3] && story.gaps == [false; 3]
    });
}

#[test]
fn the_majority_keeps_an_address_that_has_ended_behind_a_cut() {
    for breach in [Breach::HolderTakesTheEnd, Breach::ClaimedEndIsTaken] {
        tell(breach, &[0], |story| {
            story.cut(0, 16);
            story.pass(8);
            story.join(1);
            story.world.leave(0);
            story.pass(20);
            story.clients() == [Some(1); 3] && story.gaps == [true, false, false]
        });
    }
}

#[test]
fn a_drain_survives_a_refused_end() {
    // The operator uses the member that is cut off, the holder, or the third member.
    for operator in 0..3 {
        tell(Breach::RefusedEndEndsTheOverride, &[1, 0], |story| {
            story.cut(0, 16);
            story.pass(8);
            story.world.update(operator, SHARED, ENABLED, 0);
            story.pass(1);
            story.world.leave(1);
            story.pass(20);
            story.is_drained() && story.clients() == [Some(0); 3]
        });
    }
}

#[test]
fn an_operators_removal_survives_a_refused_end() {
    tell(Breach::HolderTakesTheEnd, &[1, 0], |story| {
        story.world.remove(2, SHARED);
        story.pass(1);
        story.cut(0, 16);
        story.pass(8);
        story.world.leave(1);
        story.pass(30);
        story.clients() == [None; 3]
    });
}

#[test]
fn a_claimant_that_does_not_answer_keeps_the_address() {
    for breach in [Breach::UnansweredMeansFree, Breach::PulsesListNothing, Breach::TimersIgnoreClaims] {
        tell(breach, &[1, 0], |story| {
            story.pass(12);
            story.world.nodes[0].deaf_until = story.world.now_ms + 40_000;
            story.world.leave(1);
            story.pass(55);
            story.clients() == [Some(0); 3] && story.gaps == [false; 3]
        });
    }
}

#[test]
fn after_a_long_rest_the_client_of_a_lost_member_has_its_whole_time() {
    tell(Breach::PulsesRenewNothing, &[0], |story| {
        story.pass(200);
        story.cut(0, 1_000);
        story.pass(175);
        let has_stayed = story.gaps == [false; 3];
        // The oracle doesn't know the end of this wait.
        story.world.history.connections[0].registered_ms = NEVER;
        story.world.history.places[SHARED].registrations.clear();
        story.pass(10);
        has_stayed && story.clients() == [Some(0), None, None]
    });
}

#[test]
fn a_half_open_connection_behind_a_pause_brings_nothing_back() {
    let mut story = Story::new(0, None, &[2, 0]);
    // The first client is gone, but its member takes the connection for open throughout.
    story.world.history.connections[0].cut_ms = story.world.now_ms;
    story.world.history.clients[0].connection = None;
    story.world.end(0);
    assert!(story.world.replace(1));
    story.pass(1);
    story.world.nodes[2].stalls_until = story.world.now_ms + 25_000;
    story.pass(24);
    for _ in 0..10 {
        assert_eq!(story.clients()[..2], [None; 2]);
        story.pass(1);
    }
    assert_eq!(story.clients(), [None; 3]);
    assert_eq!(story.world.violation.map(|one| one.text), None);
}

#[test]
fn a_restarted_member_hears_of_idle_clients() {
    let mut story = Story::new(0, None, &[0]);
    story.pass(30);
    story.world.crash(2, story.world.now_ms + 2_000);
    story.world.advance(2_250, |_| {});
    let unheard = |registry: &Registry| registry.services().iter().map(|one| registry.unheard_in(one)).sum::<usize>();
    assert_eq!(unheard(&story.world.nodes[2].registry), 1);
    story.pass(10);
    assert_eq!(unheard(&story.world.nodes[2].registry), 0);
    story.pass(30);
    assert_eq!(story.world.violation.map(|one| one.text), None);
}
