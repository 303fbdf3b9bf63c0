//! Plays shortages, wrong clocks, restarts and publications on one or three members, without real time.
//!
//! The members share one registry, as Raft makes them. The oracle keeps books of its own, and compares the history
//! before and after each step.

use std::collections::{BTreeSet, HashMap};
use std::sync::Arc;
use std::time::Duration;

use fastrand::Rng;
use tempfile::TempDir;

use super::ages::Ages;
use super::rules::{Node, Pruner, Reason, erase};
use crate::api::room::{Disk, Disks, Quota};
use crate::commit::direct::carry_out_agreed;
use crate::error::Result;
use crate::model::Metadata;
use crate::model::command::Command;
use crate::model::configuration::{Condition, ConfigurationChange, Content, Draft, Key, Kind, Signature, Text};
use crate::registry::Registry;
use crate::settings::ConfigurationSettings;
use crate::store::budget::{DiskLimits, Fullness};

const DAY_S: u64 = 86_400;
const SETTINGS: ConfigurationSettings = ConfigurationSettings { quota_bytes: 120_000, history_days: 3 };
/// No entry takes more bytes than this with its text.
const LARGEST: usize = 4_500;

type History = BTreeSet<(Key, u64)>;

struct Member {
    dir: TempDir,
    ages: Ages,
    pruner: Pruner,
    /// The time since its start. It is `None` while the member is down.
    run_s: Option<u64>,
    clock_error_s: i64,
    disk_bytes: u64,
    /// For how long it has really run with each entry.
    had_s: HashMap<(Key, u64), u64>,
}

struct World {
    registry: Arc<Registry>,
    members: Vec<Member>,
    now_s: u64,
    /// How many steps have erased something for the age, the quota and the disk.
    erasures: [usize; 3],
}

impl Node for World {
    fn registry(&self) -> &Arc<Registry> {
        &self.registry
    }

    fn settings(&self) -> &ConfigurationSettings {
        &SETTINGS
    }

    fn quota_bytes(&self) -> usize {
        let present = self.running().map(|member| {
            let fullness = if member.disk_bytes == 0 { Fullness::Tight } else { Fullness::Fits };
            Some(Disk {
                limits: DiskLimits { planned: member.disk_bytes, most: member.disk_bytes, fullness },
                member: None,
            })
        });
        Quota::within(SETTINGS.quota_bytes, &Disks::of_cluster(present.collect(), self.members.len()), 0).bytes
    }

    async fn is_current(&self) -> bool {
        true
    }

    async fn erase(&self, change: ConfigurationChange, _: usize, _: Reason) -> Result<()> {
        carry_out_agreed(&self.registry, Command::Configuration(change), 0).outcome.map(drop)
    }
}

impl World {
    fn new(members: usize) -> Self {
        let member = |_| {
            let dir = tempfile::tempdir().unwrap();
            let (ages, pruner, had_s) = (Ages::new(Some(dir.path().into())), Pruner::default(), HashMap::new());
            Member { dir, ages, pruner, had_s, run_s: Some(0), clock_error_s: 0, disk_bytes: 1 << 30 }
        };
        let members = (0..members).map(member).collect();
        Self { registry: Arc::default(), members, now_s: 20_000 * DAY_S, erasures: [0; 3] }
    }

    fn running(&self) -> impl Iterator<Item = &Member> {
        self.members.iter().filter(|member| member.run_s.is_some())
    }

    fn history(&self) -> History {
        self.registry.configurations().oldest(u64::MAX, usize::MAX).into_iter().collect()
    }

    fn bytes(&self) -> usize {
        self.registry.configurations().usage().bytes
    }

    fn restart(&mut self, at: usize) {
        let member = &mut self.members[at];
        (member.ages, member.pruner) = (Ages::new(Some(member.dir.path().into())), Pruner::default());
        member.run_s = Some(0);
    }

    async fn publish(&mut self, at: usize, size: usize, condition: Condition, rng: &mut Rng) {
        let (text, pieces) = Text::pack(&std::iter::repeat_with(|| rng.alphanumeric()).take(size).collect::<String>());
        let key = Key::new("public", "g", &rng.u8(..5).to_string()).unwrap();
        let drafts = vec![Draft { key, content: Content { text, kind: Kind::Text, details: Metadata::default() } }];
        let time_us =
            self.now_s.saturating_add_signed(self.members[at].clock_error_s) * 1_000_000 + rng.u64(..1_000_000);
        let by = Signature { time_us, user: None, address: [127, 0, 0, 1].into() };
        let (before, added) =
            (self.bytes(), self.registry.configurations().added_by(&drafts, &pieces, &condition, false));
        let change = ConfigurationChange::Publish { pieces, drafts, condition, by };
        carry_out_agreed(&self.registry, Command::Configuration(change), 0);
        let peak = self.bytes();
        self.members[at].pruner.make_room(self, added).await.unwrap();

        let (lost, short) = (peak - self.bytes(), self.running().filter(|one| one.disk_bytes < peak as u64).count());
        if peak > SETTINGS.quota_bytes {
            assert!((SETTINGS.quota_bytes / 10 * 9 - LARGEST..=SETTINGS.quota_bytes).contains(&self.bytes()));
            self.erasures[1] += 1;
        } else if lost > 0 {
            assert!(short * 2 > self.members.len() && peak > before, "{lost} bytes went without a reason");
            assert!(lost <= (peak - before) * 9 / 8 + LARGEST, "{lost} bytes went for {}", peak - before);
            self.erasures[2] += 1;
        }
    }

    /// Lets time pass. Then all running members count, and the `leader` prunes.
    async fn wait(&mut self, seconds: u64, leader: usize) {
        let (before, mut overdue) = (self.history(), Vec::new());
        self.now_s += seconds;
        for (at, member) in self.members.iter_mut().enumerate() {
            let Some(run_s) = &mut member.run_s else { continue };
            *run_s += seconds;
            before.iter().for_each(|entry| *member.had_s.entry(entry.clone()).or_default() += seconds);
            let run_time = || Duration::from_secs(*run_s);
            let found = member.ages.overdue(self.registry.configurations(), run_time, SETTINGS.history_days);
            overdue.extend(found.into_iter().filter(|_| at == leader));
            if member.disk_bytes > 0 {
                member.ages.store_if_due();
            }
        }
        erase(self, &overdue, Reason::Age).await.unwrap();
        self.members[leader].pruner.make_room(self, 0).await.unwrap();
        let after = self.history();
        for entry in before.difference(&after) {
            let had_s = self.members[leader].had_s[entry];
            assert!(had_s >= SETTINGS.history_days * DAY_S, "{entry:?} went after {had_s} s");
        }
        self.erasures[0] += usize::from(before != after);
    }
}

#[tokio::test]
async fn the_history_only_loses_what_the_settings_or_later_publications_account_for() {
    let mut erasures = [0; 3];
    for seed in 0..12 {
        println!("seed {seed}");
        let (mut rng, mut world) = (Rng::with_seed(seed), World::new([1, 3][seed as usize % 2]));
        for _ in 0..800 {
            let at = rng.usize(..world.members.len());
            let member = &mut world.members[at];
            match rng.u8(..100) {
                0..4 => member.disk_bytes = rng.choice([0, 30_000, 70_000, 1 << 30, 1 << 30]).unwrap(),
                4..10 => member.clock_error_s = rng.choice([-19_000, -40, -1, 0, 0, 40]).unwrap() * DAY_S as i64,
                10..12 => member.run_s = None,
                12..20 => world.restart(at),
                20 => std::fs::write(member.dir.path().join("history.ages"), vec![0xff; rng.usize(..99)]).unwrap(),
                21..30 => world.wait(rng.u64(..DAY_S), at).await,
                _ if member.run_s.is_none() => {}
                30..33 => world.publish(at, 4_000, Condition::Skip, &mut rng).await,
                33..36 => world.publish(at, 4_000, Condition::Md5("other".into()), &mut rng).await,
                _ => world.publish(at, rng.usize(10..4_000), Condition::Overwrite, &mut rng).await,
            }
        }
        // Whatever their dates are, all entries go in the end, also on a node that restarts every day.
        world.members[0].disk_bytes = 1 << 30;
        for _ in 0..=SETTINGS.history_days {
            world.restart(0);
            world.wait(DAY_S, 0).await;
        }
        assert_eq!(world.history(), History::new());
        erasures = [0, 1, 2].map(|reason| erasures[reason] + world.erasures[reason]);
    }
    assert!(erasures.iter().all(|steps| *steps > 20), "{erasures:?}");
}

#[tokio::test]
async fn in_a_shortage_many_small_publications_displace_as_much_as_they_add() {
    let (mut rng, mut world) = (Rng::with_seed(1), World::new(1));
    while world.bytes() < 100_000 {
        world.publish(0, 4_000, Condition::Overwrite, &mut rng).await;
    }
    let before = world.bytes();
    world.members[0].disk_bytes = 30_000;
    for _ in 0..50 {
        world.publish(0, 10, Condition::Overwrite, &mut rng).await;
        assert!((before - 2 * LARGEST..=before).contains(&world.bytes()), "{} of {before}", world.bytes());
    }
}
