//! Knows which numbers the instances of a service use as their ids.
//!
//! A new instance that asks for a `snowflake` id gets the smallest free number. The used numbers are kept as runs of
//! consecutive ones, so finding it takes one search in a tree, and a service without gaps needs a single entry.

use std::collections::BTreeMap;

use crate::model::Instance;

/// The numbers in use, for persistent and for ephemeral instances. Most services have none, and then this takes the
/// room of one pointer.
#[derive(Default)]
pub(super) struct Numbers(Option<Box<(Runs, Runs)>>);

impl Numbers {
    /// Notes that an instance has changed from `before` to `after`. `None` stands for a missing instance.
    pub(super) fn note(&mut self, ephemeral: bool, before: Option<&Instance>, after: Option<&Instance>) {
        let before = before.and_then(Instance::number_id);
        let after = after.and_then(Instance::number_id);
        if before == after {
            return;
        }
        let kinds = self.0.get_or_insert_default();
        let runs = if ephemeral { &mut kinds.1 } else { &mut kinds.0 };
        before.into_iter().for_each(|number| runs.remove(number));
        after.into_iter().for_each(|number| runs.insert(number));
    }

    /// Returns the smallest free number that is not below `from`.
    pub(super) fn free(&self, ephemeral: bool, from: u64) -> u64 {
        let runs = self.0.as_deref().map(|kinds| if ephemeral { &kinds.1 } else { &kinds.0 });
        runs.and_then(|runs| runs.around(from)).map_or(from, |(_, end)| end)
    }
}

/// A set of numbers in which a number can occur several times.
#[derive(Default)]
struct Runs {
    /// The first number of each run, and the free number that follows the run.
    ends: BTreeMap<u64, u64>,
    /// How many further instances have a number. Two members can hand out the same one at the same time.
    repeats: BTreeMap<u64, usize>,
}

impl Runs {
    /// Returns the start and the end of the run that contains `number`.
    fn around(&self, number: u64) -> Option<(u64, u64)> {
        let (start, end) = self.ends.range(..=number).next_back()?;
        (number < *end).then_some((*start, *end))
    }

    fn insert(&mut self, number: u64) {
        if self.around(number).is_some() {
            *self.repeats.entry(number).or_default() += 1;
            return;
        }
        let previous = number.checked_sub(1).and_then(|previous| self.around(previous));
        let end = self.ends.remove(&(number + 1)).unwrap_or(number + 1);
        self.ends.insert(previous.map_or(number, |(start, _)| start), end);
    }

    fn remove(&mut self, number: u64) {
        if let Some(repeats) = self.repeats.remove(&number) {
            self.repeats.extend((repeats > 1).then_some((number, repeats - 1)));
        } else if let Some((start, end)) = self.around(number) {
            self.ends.remove(&start);
            self.ends.extend([(start, number), (number + 1, end)].into_iter().filter(|(start, end)| start < end));
        }
    }
}

#[cfg(test)]
mod tests {
    use proptest::collection::vec;
    use proptest::option;
    use proptest::prelude::*;

    use super::*;

    fn instance(id: Option<u64>) -> Option<Instance> {
        id.map(|id| Instance { id: Some(id.to_string().into()), ..Instance::default() })
    }

    proptest! {
        #[test]
        fn the_free_number_is_the_one_that_a_search_finds(changes in vec((0..12_usize, option::of(0..8_u64)), 0..60)) {
            let mut numbers = Numbers::default();
            let mut ids = [None; 12];
            for (place, id) in changes {
                let before = std::mem::replace(&mut ids[place], id);
                numbers.note(true, instance(before).as_ref(), instance(id).as_ref());
                for from in 0..9 {
                    prop_assert_eq!(Some(numbers.free(true, from)), (from..9).find(|id| !ids.contains(&Some(*id))));
                    prop_assert_eq!(numbers.free(false, from), from);
                }
            }
        }
    }
}
