//! Compares the registry, the store and the committer with a simple model of them: a plain map.
//!
//! Each test case is a random sequence of steps: single commands, commands that end up in one batch, beats, clean stops
//! and kills. After every step, each command must have got the answer that the model gives. The registry must also hold
//! exactly what the model holds: all instances with their properties and the time of their last beat, all settings,
//! clusters and counts, and the rows that have to be stored.
//!
//! `PROPTEST_CASES=2000 cargo test --release --test model` runs more cases than the default.

#![allow(
    clippy::unwrap_used,
    clippy::expect_used,
    clippy::indexing_slicing,
    reason = "all of it is test code; clippy.toml only knows functions marked as tests"
)]

#[path = "model/reference.rs"]
mod reference;
#[path = "model/steps.rs"]
mod steps;
#[path = "model/system.rs"]
mod system;

use std::collections::BTreeSet;

use nacre::internals::model::{Command, Outcome, Row, ServiceKey, ServiceSettings};
use nacre::internals::registry::Registry;
use nacre::{Durability, Error};
use proptest::prelude::*;
use proptest::test_runner::TestCaseResult;
use reference::{Answer, Reference};
use steps::{Op, Step};
use system::System;

/// Number of test cases of each property, unless `PROPTEST_CASES` is set.
const CASES: u32 = 64;

fn cases() -> ProptestConfig {
    let cases = std::env::var("PROPTEST_CASES").ok().and_then(|text| text.parse().ok()).unwrap_or(CASES);
    ProptestConfig { cases, failure_persistence: None, ..ProptestConfig::default() }
}

/// A service that no random command names. A change of this service keeps the committer busy while the commands of the
/// next batch are sent.
fn busy_service() -> ServiceKey {
    ServiceKey::new("busy", "g@@busy")
}

/// Whether a client would see the same answer. Only the class of an error is compared when the API doesn't define its
/// text.
fn is_same_answer(expected: &Answer, actual: &Result<Outcome, Error>) -> bool {
    match (expected, actual) {
        (Answer::Done, Ok(Outcome::Done)) => true,
        (Answer::Updated(expected), Ok(Outcome::Updated(actual))) => {
            // Persistent instances come first. Apart from that, any order is right, but no key may be there twice.
            let named: BTreeSet<_> = actual.iter().cloned().collect();
            actual.is_sorted_by_key(|key| key.ephemeral) && named.len() == actual.len() && named == *expected
        }
        (Answer::Unmet(expected), Ok(Outcome::Unmet(actual))) => expected == actual,
        (Answer::Input(expected), Err(Error::Input(actual))) => expected == actual,
        (Answer::Refused(expected), Err(Error::Refused(actual))) => expected.as_ref().is_none_or(|text| text == actual),
        (Answer::TooLarge, Err(Error::Input(_) | Error::Limit(_))) => true,
        _ => false,
    }
}

/// The running system, and the model that it is compared with.
struct Comparison {
    system: System,
    reference: Reference,
}

impl Comparison {
    fn new(durability: Durability, batch_rows: usize) -> Self {
        let system = System::start(durability, batch_rows);
        let mut comparison = Self { system, reference: Reference::default() };
        let command = Command::CreateService(busy_service(), ServiceSettings::default());
        comparison.compare(vec![command.clone()], vec![comparison.system.run(command)]).unwrap();
        comparison
    }

    /// Builds the command of an operation. Operations about silent instances need the last beat *before* the step.
    fn command(&self, op: Op) -> Command {
        match op {
            Op::Plain(command) => command,
            Op::TurnUnhealthy { key, stale } => {
                Command::TurnUnhealthy { last_beat_ms: self.reference.last_beat_ms(&key).saturating_sub(stale), key }
            }
            Op::Expire { key, stale } => {
                Command::Expire { last_beat_ms: self.reference.last_beat_ms(&key).saturating_sub(stale), key }
            }
        }
    }

    fn compare(&mut self, commands: Vec<Command>, answers: Vec<Result<Outcome, Error>>) -> TestCaseResult {
        prop_assert_eq!(commands.len(), answers.len());
        for (command, answer) in commands.iter().zip(answers) {
            let expected = self.reference.apply(command, self.system.now_ms());
            prop_assert!(
                is_same_answer(&expected, &answer),
                "{command:?}\n  expected {expected:?}\n  answered {answer:?}"
            );
        }
        Ok(())
    }

    fn step(&mut self, step: Step) -> TestCaseResult {
        self.system.advance();
        match step {
            Step::One(op) => {
                let command = self.command(op);
                let answer = self.system.run(command.clone());
                self.compare(vec![command], vec![answer])?;
            }
            Step::OneBatch(ops) => {
                let first = Command::UpdateService(busy_service(), ServiceSettings::default());
                let commands: Vec<_> = ops.into_iter().map(|op| self.command(op)).collect();
                let answers = self.system.run_in_one_batch(first, commands.clone());
                self.compare(commands, answers)?;
            }
            Step::Beat(key) => {
                let found = self.system.registry().find(&key).inspect(|slot| slot.touch(self.system.now_ms()));
                prop_assert_eq!(found.is_some(), self.reference.beat(&key, self.system.now_ms()));
            }
            Step::Restart { kill } => {
                let report = self.system.restart(kill);
                match self.system.durability() {
                    Durability::Off => self.reference = Reference::default(),
                    _ => self.reference.restart(),
                }
                prop_assert_eq!((report.damage, report.skipped_rows), (None, 0));
                prop_assert_eq!(report.rows as usize, self.reference.rows().len());
                if self.system.durability() == Durability::Off {
                    let command = Command::CreateService(busy_service(), ServiceSettings::default());
                    let answer = self.system.run(command.clone());
                    self.compare(vec![command], vec![answer])?;
                }
            }
        }
        self.check()
    }

    fn check(&self) -> TestCaseResult {
        let registry = self.system.registry();
        prop_assert_eq!(&Reference::of(registry), &self.reference);
        prop_assert_eq!(Reference::rows_of(registry), self.reference.rows());
        prop_assert_eq!(registry.row_count(), self.reference.rows().len());
        prop_assert_eq!(registry.service_count(), self.reference.service_count());
        prop_assert_eq!(registry.instance_count(), self.reference.instance_count());
        prop_assert_eq!(self.system.failure(), None);
        Ok(())
    }
}

fn durabilities() -> impl Strategy<Value = Durability> {
    prop_oneof![
        4 => Just(Durability::Written),
        4 => Just(Durability::Synced),
        2 => Just(Durability::Interval),
        1 => Just(Durability::Off),
    ]
}

proptest! {
    #![proptest_config(cases())]

    #[test]
    fn the_registry_matches_the_model_after_every_step_and_restart(
        durability in durabilities(),
        batch_rows in prop_oneof![1 => 1..4_usize, 3 => Just(1_000)],
        steps in steps::steps(),
    ) {
        let mut comparison = Comparison::new(durability, batch_rows);
        for step in steps {
            comparison.step(step)?;
        }
        comparison.step(Step::Restart { kill: true })?;
        comparison.step(Step::Restart { kill: false })?;
    }

    #[test]
    fn independent_rows_can_be_applied_in_any_order((before, rows, shuffled) in steps::independent_rows()) {
        let applied = |rows: &[(Row, bool)]| {
            let registry = Registry::default();
            for row in &before {
                registry.apply(row.clone(), 1, true);
            }
            let changed = rows.iter().filter(|(row, renew)| registry.apply(row.clone(), 2, *renew).is_some()).count();
            let counts = (registry.service_count(), registry.instance_count());
            (Reference::of(&registry), Reference::rows_of(&registry), counts, changed)
        };
        prop_assert_eq!(applied(&rows), applied(&shuffled));
    }
}
