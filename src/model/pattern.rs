//! Compares names with patterns, as permissions, the choice of configurations and the filters of the console have them.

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
    pieces: Vec<String>,
}

impl Part {
    pub(crate) fn new(typed: &str) -> Self {
        Self { pieces: typed.split('*').filter(|piece| !piece.is_empty()).map(str::to_lowercase).collect() }
    }

    pub(crate) fn matches_all(&self) -> bool {
        self.pieces.is_empty()
    }

    pub(crate) fn is_in(&self, text: &str) -> bool {
        self.matches_all()
            || self
                .pieces
                .iter()
                .try_fold(&*text.to_lowercase(), |rest, piece| Some(rest.split_once(&**piece)?.1))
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
