//! Finds names by a part of them, in any letter case.
//!
//! Names lie all over the memory, and a search mostly waits for it. So the first search copies them into one text, which
//! its owner drops when a name comes or goes.

use crate::model::pattern::Part;

/// Names in lower case, each with what it stands for.
pub(super) struct Lowered<T> {
    text: String,
    /// Where each name ends in `text`.
    ends: Vec<usize>,
    items: Vec<T>,
}

impl<T> Lowered<T> {
    pub(super) fn of<'n>(all: impl Iterator<Item = (&'n str, T)>) -> Self {
        let mut lowered = Self { text: String::new(), ends: Vec::new(), items: Vec::new() };
        for (name, item) in all {
            lowered.text += &name.to_lowercase();
            lowered.ends.push(lowered.text.len());
            lowered.items.push(item);
        }
        lowered
    }

    /// Returns the items whose names have `part`, in their order.
    pub(super) fn containing<'s>(&'s self, part: &'s Part) -> impl Iterator<Item = &'s T> {
        let mut start = 0;
        std::iter::from_fn(move || {
            loop {
                let found = start + part.first_in_lower(self.text.get(start..)?)?;
                let index = self.ends.partition_point(|end| *end <= found);
                let begin = index.checked_sub(1).and_then(|before| self.ends.get(before)).copied().unwrap_or_default();
                start = *self.ends.get(index)?;
                if part.is_in_lower(self.text.get(begin..start)?) {
                    return self.items.get(index);
                }
            }
        })
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_same_names_are_found_as_one_by_one() {
        let names = ["Ab", "ca", "b", "ÄRGER", "aab", "a-b"];
        let lowered = Lowered::of(names.into_iter().map(|name| (name, name)));
        for typed in ["", "ab", "bc", "A*B", "b*a", "är", "b", "x"] {
            let part = Part::new(typed);
            assert!(lowered.containing(&part).eq(names.iter().filter(|name| part.is_in(name))), "{typed}");
        }
    }
}
