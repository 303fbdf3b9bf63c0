//! Finds the patterns that match a name, in a time that hardly depends on the number of patterns.
//!
//! Each pattern is filed in a trie under the literal of its group or of its name. A search walks the trie from each
//! position of a name, and compares the name only with the patterns that it meets. A node of the trie is known by the
//! hash of its path, so two paths may share one. That only costs a needless comparison.

use std::hash::BuildHasher;
use std::sync::Arc;

use foldhash::fast::RandomState;
use hashbrown::HashMap;

use crate::model::watch::{Kind, Part, Pattern, Split};

/// A path has at most this many bytes of a literal.
const MAX_DEPTH: usize = 64;
/// The steps of a path that are not text. UTF-8 never has these bytes.
const AT_START: u8 = 0xfd;
const ANYWHERE: u8 = 0xfe;
const AT_END: u8 = 0xff;

/// A set of patterns, each with a value.
pub(super) struct Index<T> {
    /// Each pattern with the number of the part under which it is filed.
    patterns: HashMap<Arc<Pattern>, (usize, T), RandomState>,
    nodes: HashMap<u64, Node, RandomState>,
}

#[derive(Default)]
struct Node {
    /// How many paths lead through this node or end at it.
    paths: usize,
    filed: Vec<Arc<Pattern>>,
}

impl<T> Default for Index<T> {
    fn default() -> Self {
        Self { patterns: HashMap::default(), nodes: HashMap::default() }
    }
}

fn step(node: u64, byte: u8) -> u64 {
    (node ^ u64::from(byte)).wrapping_mul(0x9e37_79b9_7f4a_7c15).rotate_left(23)
}

impl<T: Default> Index<T> {
    pub(super) fn is_empty(&self) -> bool {
        self.patterns.is_empty()
    }

    pub(super) fn get_mut(&mut self, pattern: &Pattern) -> Option<&mut T> {
        self.patterns.get_mut(pattern).map(|(_, value)| value)
    }

    /// Adds a pattern unless it is there, and returns its value.
    pub(super) fn add(&mut self, pattern: &Arc<Pattern>) -> &mut T {
        let mut part = 0;
        if !self.patterns.contains_key(pattern) {
            part = self.best_part(pattern);
            let path = self.path(pattern, part);
            path.iter().for_each(|node| self.nodes.entry(*node).or_default().paths += 1);
            if let Some(end) = path.last().and_then(|end| self.nodes.get_mut(end)) {
                end.filed.push(Arc::clone(pattern));
            }
        }
        &mut self.patterns.entry(Arc::clone(pattern)).or_insert_with(|| (part, T::default())).1
    }

    pub(super) fn remove(&mut self, pattern: &Pattern) {
        let Some((part, _)) = self.patterns.remove(pattern) else { return };
        let path = self.path(pattern, part);
        if let Some(end) = path.last().and_then(|end| self.nodes.get_mut(end)) {
            end.filed.retain(|other| **other != *pattern);
        }
        for hash in path {
            let Some(node) = self.nodes.get_mut(&hash) else { continue };
            node.paths -= 1;
            if node.paths == 0 {
                self.nodes.remove(&hash);
            }
        }
    }

    /// Returns the patterns that match `name`, with their values.
    pub(super) fn matching(&self, name: Split<'_>) -> impl Iterator<Item = (&Arc<Pattern>, &T)> {
        let mut met = Vec::new();
        for (part, text) in name.parts.into_iter().enumerate() {
            let root = self.root(name.kind, name.namespace, part);
            self.walk(root, AT_START, text.as_bytes(), &mut met);
            let anywhere = step(root, ANYWHERE);
            let Some(node) = self.nodes.get(&anywhere) else { continue };
            met.push(node);
            let mut rest = text.as_bytes();
            while let [first, after @ ..] = rest {
                self.walk(anywhere, *first, after, &mut met);
                rest = after;
            }
        }
        // A literal may occur in a name several times.
        met.sort_unstable_by_key(|node| std::ptr::from_ref(*node));
        met.dedup_by_key(|node| std::ptr::from_ref(*node));
        let found = met.into_iter().flat_map(|node| &node.filed).filter(move |pattern| pattern.matches(name));
        found.filter_map(|pattern| Some((pattern, &self.patterns.get(pattern)?.1)))
    }

    /// Takes the steps `first`, `rest` and [`AT_END`] as far as the trie goes, and adds the nodes with patterns to `met`.
    fn walk<'i>(&'i self, from: u64, first: u8, mut rest: &[u8], met: &mut Vec<&'i Node>) {
        let (mut hash, mut is_over) = (step(from, first), false);
        while let Some(node) = self.nodes.get(&hash) {
            if !node.filed.is_empty() {
                met.push(node);
            }
            match rest {
                [byte, after @ ..] => (hash, rest) = (step(hash, *byte), after),
                [] if is_over => return,
                [] => (hash, is_over) = (step(hash, AT_END), true),
            }
        }
    }

    /// Chooses the part that shares its node with fewer patterns, because many have the same group or the same name.
    /// A lone star is the last choice, because every search meets it.
    fn best_part(&self, pattern: &Pattern) -> usize {
        let crowd =
            |part| self.path(pattern, part).last().and_then(|end| self.nodes.get(end)).map(|end| end.filed.len());
        let [group, name] = &pattern.parts;
        usize::from((name.literal.is_empty(), crowd(1)) <= (group.literal.is_empty(), crowd(0)))
    }

    fn root(&self, kind: Kind, namespace: &str, part: usize) -> u64 {
        self.nodes.hasher().hash_one((kind, namespace, part))
    }

    /// Returns the nodes on the way to the literal of one part of a pattern.
    fn path(&self, pattern: &Pattern, part: usize) -> Vec<u64> {
        let Some(Part { literal, is_at_start, is_at_end }) = pattern.parts.get(part) else { return Vec::new() };
        let mut steps = vec![if *is_at_start { AT_START } else { ANYWHERE }];
        steps.extend(literal.bytes().chain(is_at_end.then_some(AT_END)).take(MAX_DEPTH));
        let mut hash = self.root(pattern.kind, &pattern.namespace, part);
        let advance = |byte| {
            hash = step(hash, byte);
            hash
        };
        steps.into_iter().map(advance).collect()
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::model::ServiceKey;

    #[test]
    fn the_index_finds_what_a_comparison_with_every_pattern_finds() {
        let long = "ab".repeat(MAX_DEPTH);
        let words = ["a", "b", "ab", "ba", "aba", "äb", &long, &long[1..]];
        let forms = |word: &&str| [(*word).to_owned(), format!("{word}*"), format!("*{word}"), format!("*{word}*")];
        let parts: Vec<String> = words.iter().flat_map(forms).chain(["*".into()]).collect();
        let texts = parts.iter().flat_map(|group| parts.iter().map(move |name| format!("n>>{group}>>{name}")));
        let mut patterns: Vec<_> = texts.map(|text| Arc::new(Pattern::read(Kind::Services, &text).unwrap())).collect();
        patterns.sort();
        let mut index = Index::<()>::default();
        for pattern in &patterns {
            index.add(pattern);
        }
        while !patterns.is_empty() {
            for (group, name) in words.iter().flat_map(|group| words.map(|name| (group, name))) {
                let key = ServiceKey::new("n", &format!("{group}@@{name}"));
                let split = Split::of_service(&key).unwrap();
                let mut found: Vec<_> = index.matching(split).map(|(pattern, _)| pattern).collect();
                found.sort();
                assert_eq!(found, patterns.iter().filter(|pattern| pattern.matches(split)).collect::<Vec<_>>());
            }
            patterns.split_off(patterns.len() / 2).iter().for_each(|pattern| index.remove(pattern));
        }
        assert!(index.is_empty() && index.nodes.is_empty());
    }
}
