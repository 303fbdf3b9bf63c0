//! Decodes percent escapes such as `%2F` in paths, queries and forms.

/// The parts of a query are so short that a call of `memchr` for each costs more than the search itself. So the searches
/// here test the bytes of one `u64` at a time.
const WORD: usize = size_of::<u64>();

/// Returns the first bytes of `raw`. If it is too short, they are padded with `&`, so that a search stops at its end.
#[inline(always)]
fn first_word(raw: &[u8]) -> [u8; WORD] {
    let padded = || raw.iter().rfold(u64::from_le_bytes([b'&'; WORD]), |word, byte| word << 8 | u64::from(*byte));
    raw.first_chunk().copied().unwrap_or_else(|| padded().to_le_bytes())
}

/// Returns how many bytes at the start of `word` are no [delimiter](find_delimiter).
#[inline(always)]
fn plain_bytes(word: [u8; WORD]) -> usize {
    const ONES: u64 = u64::from_le_bytes([1; WORD]);
    let word = u64::from_le_bytes(word);
    // A subtraction sets the top bit of a byte that is too small. Its borrow can also mark later bytes,
    // which does no harm, because only the first mark counts.
    let is_low = word.wrapping_sub((u64::from(b'+') + 1) * ONES);
    let is_equals = (word ^ (u64::from(b'=') * ONES)).wrapping_sub(ONES);
    ((is_low | is_equals) & !word & (0x80 * ONES)).trailing_zeros() as usize / 8
}

/// Returns the index of the next *delimiter* at or after `at`, or the length of `raw`. Delimiters are `=` and all bytes up
/// to `+`, which include `%` and `&`.
#[inline(always)]
pub(super) fn find_delimiter(raw: &[u8], mut at: usize) -> usize {
    loop {
        let plain = plain_bytes(first_word(raw.get(at..).unwrap_or_default()));
        if plain < WORD {
            return at + plain;
        }
        at += WORD;
    }
}

/// Replaces each escape `%XX` in `raw` by the byte with this hexadecimal value. If `plus_is_blank` is set, also
/// replaces each `+` by a blank. Returns `None` if an escape is invalid, such as `%4` or `%zz`.
pub(super) fn unescape(mut raw: &[u8], plus_is_blank: bool) -> Option<Vec<u8>> {
    let mut bytes = Vec::with_capacity(raw.len() + WORD);
    loop {
        let (byte, rest) = match raw {
            [] => return Some(bytes),
            [b'%', high, low, rest @ ..] => (hex(*high)? << 4 | hex(*low)?, rest),
            [b'%', ..] => return None,
            [b'+', rest @ ..] if plus_is_blank => (b' ', rest),
            [byte @ (..=b'+' | b'='), rest @ ..] => (*byte, rest),
            _ => {
                // Copying a whole word and cutting it is cheaper than a copy of variable length.
                let word = first_word(raw);
                let (plain, length) = (plain_bytes(word), bytes.len());
                bytes.extend_from_slice(&word);
                bytes.truncate(length + plain);
                raw = raw.get(plain..)?;
                continue;
            }
        };
        bytes.push(byte);
        raw = rest;
    }
}

#[inline(always)]
fn hex(digit: u8) -> Option<u8> {
    match digit {
        b'0'..=b'9' => Some(digit - b'0'),
        b'a'..=b'f' => Some(digit - b'a' + 10),
        b'A'..=b'F' => Some(digit - b'A' + 10),
        _ => None,
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn every_delimiter_is_found_at_every_place_and_beside_every_byte() {
        for (length, other) in (1..20).flat_map(|length| (0..=255).map(move |other| (length, other))) {
            for (at, delimiter) in (0..length).zip(b"%+&=".iter().cycle().skip(other.into())) {
                let mut raw = vec![other; length];
                raw[at] = *delimiter;
                for from in 0..=length {
                    let expected = (from..length).find(|at| raw[*at] <= b'+' || raw[*at] == b'=');
                    assert_eq!(find_delimiter(&raw, from), expected.unwrap_or(length), "{raw:?}");
                }
            }
        }
    }

    #[test]
    fn any_bytes_are_decoded_as_a_library_does() {
        let mut rng = fastrand::Rng::with_seed(1);
        for _ in 0..2_000 {
            let parts = [&b"%41"[..], b"%fF", b"%25", b"+", b"&", b"=", b" ", b"\0", b"\xff", b"a", b"seven.."];
            let raw: Vec<u8> = (0..rng.u8(..12)).flat_map(|_| parts[rng.usize(..parts.len())]).copied().collect();
            assert_eq!(unescape(&raw, false), Some(percent_encoding::percent_decode(&raw).collect()));
        }
    }

    #[test]
    fn escapes() {
        let cases: [(&str, bool, Option<&str>); 11] = [
            ("", true, Some("")),
            ("a%40%40b", true, Some("a@@b")),
            ("a+b%2Bc%2bd", true, Some("a b+c+d")),
            ("a+b", false, Some("a+b")),
            ("%25%32%35", true, Some("%25")),
            ("%E4%bd%A0", true, Some("\u{4f60}")),
            ("%", true, None),
            ("%4", true, None),
            ("%4g", true, None),
            ("a%zzb", true, None),
            ("%+1", true, None),
        ];
        for (raw, plus, expected) in cases {
            let found = unescape(raw.as_bytes(), plus);
            assert_eq!(found.as_deref(), expected.map(str::as_bytes), "{raw}");
        }
    }
}
