//! Runs random operations on a store and compares it with a model.
//!
//! The model remembers the content after every operation. After a kill, a power cut or a restart, the store must
//! contain one of these states. It must not be older than the last state that was acknowledged as durable, and the
//! store must report no damage.

use fastrand::Rng;

use super::failure::FAULTS;
use super::*;

/// Environment variables for long runs: the number of runs and the seed of the first one.
const RUNS: &str = "STORE_MODEL_RUNS";
const SEED: &str = "STORE_MODEL_SEED";

/// A power cut keeps or loses data in blocks of this many bytes.
const BLOCK_BYTES: usize = 4096;

struct Run {
    random: Rng,
    seed: u64,
    dir: tempfile::TempDir,
    options: Options,
    store: Option<Store>,
    now_ms: u64,
    large: bool,
    /// The content of the store after each operation since the last durable state.
    states: Vec<Content>,
    /// Index into `states` of the oldest state in which the store may be after its process was killed.
    killed: usize,
    marks: [u64; 2],
    /// The keys that a running compaction hasn't copied yet.
    copied: Option<std::vec::IntoIter<RowKey>>,
}

impl Run {
    fn new(seed: u64) -> Self {
        let mut random = Rng::with_seed(seed);
        let modes = [Durability::Synced, Durability::Synced, Durability::Interval, Durability::Written];
        let durability = random.choice(modes).unwrap();
        let dir = tempfile::tempdir().unwrap();
        let min = random.choice([0, 1 << 20]).unwrap();
        let options = Options { compact_min_bytes: min, compact_factor: 1, ..options(dir.path(), durability) };
        let large = random.u8(..4) == 0;
        let store = open_with(options.clone()).unwrap().store;
        let states = vec![Content::new()];
        Self {
            random,
            seed,
            dir,
            options,
            store: Some(store),
            now_ms: NOW_MS,
            large,
            states,
            killed: 0,
            marks: [0; 2],
            copied: None,
        }
    }

    fn store(&mut self) -> &mut Store {
        self.store.as_mut().unwrap()
    }

    fn content(&self) -> &Content {
        self.states.last().unwrap()
    }

    fn row(&mut self) -> Row {
        let service = format!("s{}", self.random.u8(..6));
        let port = self.random.i32(0..60);
        let Row::Instance(key, one) = instance(&service, port, self.random.f64()) else { unreachable!() };
        if self.random.u8(..10) < 3 {
            return Row::Instance(key, None);
        }
        let size = match self.random.u8(..20) {
            0 => self.random.usize(..64_000),
            1..10 if self.large => self.random.usize(..40_000),
            _ => self.random.usize(..200),
        };
        let mut one = (*one.unwrap()).clone();
        one.metadata = Some([("x", "y".repeat(size).as_str())].into_iter().collect());
        Row::Instance(key, Some(Arc::new(one)))
    }

    fn rows(&mut self) -> Vec<Row> {
        let many = if self.random.u8(..25) == 0 { self.random.usize(50..1600) } else { self.random.usize(1..6) };
        if many < 6 {
            return (0..many).map(|_| self.row()).collect();
        }
        let weight = self.random.f64();
        (0..many).map(|at| instance("many", i32::try_from(at % 700).unwrap(), weight)).collect()
    }

    /// Adds the state after writing `rows` to the model.
    fn stored(&mut self, rows: &[Row]) {
        let mut content = self.content().clone();
        apply(&mut content, rows);
        self.states.push(content);
    }

    /// Forgets older states if the last operation has made the content durable, because the store can't return to them.
    fn settle(&mut self, is_handed_over: bool) {
        let stats = self.store().stats();
        let marks = [stats.syncs.spread().count(), count(&stats.rebuilds)];
        if marks != self.marks {
            self.durable();
            self.marks = marks;
        } else if is_handed_over {
            self.killed = self.states.len() - 1;
        }
    }

    fn durable(&mut self) {
        self.states.drain(..self.states.len() - 1);
        self.killed = 0;
    }

    fn append(&mut self, later: bool) {
        let rows = self.rows();
        if later {
            self.store().append_later(&rows).unwrap()
        } else {
            self.store().append(&rows).unwrap()
        }
        self.stored(&rows);
        let is_handed_over = !later && self.options.durability != Durability::Interval;
        self.settle(is_handed_over);
    }

    fn tick(&mut self) {
        self.now_ms += self.random.choice([10, 100, 300, 1_100, 61_000]).unwrap();
        let now_ms = self.now_ms;
        tick(self.store(), now_ms);
        self.settle(self.options.durability != Durability::Interval);
        self.compact();
    }

    /// Performs the next step of a compaction, as a running node does.
    fn compact(&mut self) {
        let content = self.content().clone();
        if self.copied.is_none() {
            if !self.store().is_compaction_due(|| content.len() as u64) {
                return;
            }
            self.copied = Some(content.keys().cloned().collect::<Vec<_>>().into_iter());
        }
        let mut keys = self.copied.take().unwrap();
        let is_end = self.store().compact(&mut keys.by_ref().filter_map(|key| content.get(&key).cloned())).unwrap();
        self.copied = (!is_end).then_some(keys);
        self.settle(true);
    }

    /// Opens the store in `dir` and checks that it contains one of the states from index `first` on.
    fn check(&self, dir: &Path, first: usize, what: &str) -> (Store, Content) {
        let seed = self.seed;
        let Opened { store, report, content } = open_with(Options { dir: dir.into(), ..self.options.clone() }).unwrap();
        assert_eq!(report.damage, None, "seed {seed}: {what}");
        let found = self.states[first..].contains(&content);
        let (rows, last) = (content.len(), self.content().len());
        assert!(!versions(&content).contains(&Version::default()), "seed {seed}: {what}");
        assert!(found, "seed {seed}: {what}: {rows} rows are no state of {} up to {last} rows", self.states.len());
        (store, content)
    }

    fn reopen(&mut self) {
        close(self.store.take().unwrap());
        self.durable();
        let (store, _) = self.check(self.dir.path(), 0, "closed");
        self.goes_on(store);
    }

    fn goes_on(&mut self, store: Store) {
        self.store = Some(store);
        self.copied = None;
        self.marks = [0; 2];
    }

    fn kill(&mut self) {
        let left = image(self.dir.path());
        let (store, content) = self.check(left.path(), self.killed, "killed");
        if self.random.bool() {
            drop(self.store.take());
            self.options.dir = left.path().into();
            self.dir = left;
            self.states = vec![content];
            self.killed = 0;
            self.goes_on(store);
        }
    }

    /// Simulates a power cut. After the last sync, only some of the written blocks have reached the disk, in any order.
    fn cut_power(&mut self) {
        if self.options.durability == Durability::Written {
            return;
        }
        let before = image(self.dir.path());
        let first_states = self.states.clone();
        let (generations, syncs) = (names_in(before.path()), self.marks);
        let mut since = Vec::new();
        for _ in 0..self.random.usize(1..4) {
            match self.random.u8(..4) {
                0 => self.tick(),
                1 => self.append(false),
                _ => self.append(true),
            }
            since.push(self.content().clone());
            if self.marks != syncs {
                break;
            }
        }
        if names_in(self.dir.path()) != generations {
            return;
        }
        let states = std::mem::replace(&mut self.states, [first_states, since].concat());
        let name = generations.iter().rfind(|name| name.starts_with("store-")).unwrap();
        for _ in 0..3 {
            let left = image(self.dir.path());
            let db = left.path().join(name).join("db");
            let old = fs::read(before.path().join(name).join("db")).unwrap();
            let new = fs::read(&db).unwrap();
            fs::write(&db, self.mixed(&old, &new)).unwrap();
            if self.marks != syncs || self.random.bool() {
                fs::copy(before.path().join("tail"), left.path().join("tail")).unwrap();
            }
            self.check(left.path(), 0, "power cut");
        }
        self.states = states;
    }

    fn mixed(&mut self, old: &[u8], new: &[u8]) -> Vec<u8> {
        let odds = self.random.f64();
        let mut mixed = new.to_vec();
        if self.random.bool() {
            mixed.truncate(self.random.usize(old.len()..=new.len().max(old.len())));
        }
        for (at, block) in mixed.chunks_mut(BLOCK_BYTES).enumerate() {
            if self.random.f64() < odds {
                let there = old.get(at * BLOCK_BYTES..).unwrap_or_default();
                let there = there.iter().copied().chain(std::iter::repeat(0));
                block.iter_mut().zip(there).for_each(|(to, from)| *to = from);
            }
        }
        mixed
    }

    /// Makes a write or a sync fail, writes some rows that can't be refused, and lets the store recover. Sometimes the
    /// first attempt to recover fails too.
    fn fail(&mut self) {
        let (_, fail) = FAULTS[usize::from(self.random.bool())];
        fail(self.store());
        let rows = self.rows();
        let is_refused = self.store().append(&rows).is_err();
        if !is_refused {
            self.stored(&rows);
            // The rows still wait in memory, so the failure only shows at the next tick.
            let now_ms = self.now_ms + 1000;
            let _ = self.store().tick(now_ms, || 0);
        }
        let observed = self.rows();
        self.store().append_later(&observed).unwrap();
        self.stored(&observed);
        if self.random.bool() {
            refuse_new(self.dir.path(), true);
            let content = self.content().clone();
            self.store().start_generation(&mut content.values().cloned()).unwrap_err();
            refuse_new(self.dir.path(), false);
        }
        let content = self.content().clone();
        self.store().start_generation(&mut content.values().cloned()).unwrap();
        self.copied = None;
        self.durable();
        self.settle(true);
    }

    fn step(&mut self) {
        match self.random.u8(..100) {
            0..50 => self.append(false),
            50..70 => self.append(true),
            70..90 => self.tick(),
            90..93 => self.reopen(),
            93..96 => self.kill(),
            96..98 => self.cut_power(),
            _ => self.fail(),
        }
    }
}

#[test]
fn whatever_happens_what_is_found_was_stored() {
    let of = |name: &str, default| std::env::var(name).ok().map_or(default, |text| text.parse().unwrap());
    let first: u64 = of(SEED, 1);
    for seed in first..first + of(RUNS, 4) {
        let mut run = Run::new(seed);
        (0..150).for_each(|_| run.step());
        run.reopen();
    }
}
