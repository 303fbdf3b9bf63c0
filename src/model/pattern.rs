//! Compares names with patterns, as permissions and the choice of configurations have them.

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
