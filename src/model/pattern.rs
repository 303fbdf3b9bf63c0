//! Compares names with patterns, as permissions, the choice of configurations and the filters of the console have them.

use memchr::memmem::Finder;

/// Most names have fewer bytes.
const SHORT_BYTES: usize = 96;

/// Whether `pattern` matches the whole `text`. A `*` in the pattern matches any text, and every other character only
/// matches itself.
pub(crate) fn matches(pattern: &str, text: &str) -> bool {
    let (pattern, text) = (pattern.as_bytes(), text.as_bytes());
    let (mut p, mut t) = (0, 0);
    // Where to continue if the match fails later: the positions in `pattern` and `text` after the last `*`. In the next
    // attempt, this `*` matches one more byte of the text.
    let mut retry: Option<(usize, usize)> = None;
    while t < text.len() {
        match pattern.get(p) {
            Some(b'*') => {
                p += 1;
                retry = Some((p, t));
            }
            Some(byte) if Some(byte) == text.get(t) => (p, t) = (p + 1, t + 1),
            _ => match retry {
                Some((after, matched)) => {
                    (p, t) = (after, matched + 1);
                    retry = Some((after, t));
                }
                None => return false,
            },
        }
    }
    pattern.get(p..).is_none_or(|rest| rest.iter().all(|byte| *byte == b'*'))
}

/// What a user has typed into a filter. It matches any part of a text in any letter case, and `*` matches any text.
#[derive(Debug, Clone, Default)]
pub(crate) struct Part {
    /// The texts between the stars, in lower case.
    pieces: Vec<Finder<'static>>,
}

impl Part {
    pub(crate) fn new(typed: &str) -> Self {
        let pieces = typed.split('*').filter(|piece| !piece.is_empty());
        Self { pieces: pieces.map(|piece| Finder::new(&piece.to_lowercase()).into_owned()).collect() }
    }

    pub(crate) fn matches_all(&self) -> bool {
        self.pieces.is_empty()
    }

    /// Whether all typed bytes but the stars pass `test`.
    pub(crate) fn consists_of(&self, test: impl Fn(&u8) -> bool) -> bool {
        self.pieces.iter().flat_map(Finder::needle).all(test)
    }

    pub(crate) fn is_in(&self, text: &str) -> bool {
        if self.matches_all() {
            return true;
        }
        // A filter looks at thousands of names, which are too short to be worth an allocation.
        let mut buffer = [0; SHORT_BYTES];
        let (Some(lower), true) = (buffer.get_mut(..text.len()), text.is_ascii()) else {
            return self.is_in_lower(text.to_lowercase());
        };
        lower.copy_from_slice(text.as_bytes());
        lower.make_ascii_lowercase();
        self.is_in_lower(lower)
    }

    /// Returns the first place in a text in lower case at which a match could begin.
    pub(crate) fn first_in_lower(&self, text: &str) -> Option<usize> {
        self.pieces.first().map_or(Some(0), |piece| piece.find(text.as_bytes()))
    }

    /// Like [`is_in`](Self::is_in), for a text that is in lower case already.
    pub(crate) fn is_in_lower(&self, text: impl AsRef<[u8]>) -> bool {
        self.pieces
            .iter()
            .try_fold(text.as_ref(), |rest, piece| rest.get(piece.find(rest)? + piece.needle().len()..))
            .is_some()
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_filter_matches_its_pieces_in_order() {
        let fits = |typed| Part::new(typed).is_in("Order-Ärger.yaml");
        assert!(["", "*", "order", "ärger", "order*", "*.YAML", "der**ger*ml"].into_iter().all(fits));
        assert!(!["yaml*order", "order_ärger", "order.ärger", "yaml*l", "*.json"].into_iter().any(fits));
    }
}
