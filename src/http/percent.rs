//! Decodes percent escapes such as `%2F` in paths, queries and forms.

/// Calls `visit` with the position and the value of each `%`, `+`, `&` and `=` in `raw`, from left to right. It also gets
/// a few other bytes that are rare in a query. If it returns `None`, so does this function, at once.
///
/// The parts of a query are so short that a call of `memchr` for each costs more than the search itself. So this function
/// tests eight bytes at a time, in a single pass.
#[inline(always)]
pub(super) fn each_delimiter(raw: &[u8], mut visit: impl FnMut(usize, u8) -> Option<()>) -> Option<()> {
    const ONES: u64 = u64::from_le_bytes([1; 8]);
    let (words, rest) = raw.as_chunks();
    let last = rest.iter().rfold(u64::MAX, |word, byte| word << 8 | u64::from(*byte));
    for index in 0..=words.len() {
        let word = words.get(index).map_or(last, |bytes| u64::from_le_bytes(*bytes));
        // Without their top bits, no byte of a sum carries into the next. Each sum sets the top bit of a usual byte.
        let low = word & (0x7f * ONES);
        let is_above_plus = low + (0x7f - u64::from(b'+')) * ONES;
        let is_no_equals = (low ^ (u64::from(b'=') * ONES)) + 0x7f * ONES;
        let mut found = !(is_above_plus & is_no_equals | word) & (0x80 * ONES);
        while found != 0 {
            let byte = found.trailing_zeros() / 8;
            visit(8 * index + byte as usize, (word >> (8 * byte)) as u8)?;
            found &= found - 1;
        }
    }
    Some(())
}

/// Replaces each escape `%XX` in `raw` by the byte with this hexadecimal value. If `plus_is_blank` is set, also
/// replaces each `+` by a blank. Returns `None` if an escape is invalid, such as `%4` or `%zz`.
pub(super) fn unescape(raw: &[u8], plus_is_blank: bool) -> Option<Vec<u8>> {
    let mut bytes = Vec::with_capacity(raw.len());
    let mut done = 0;
    each_delimiter(raw, |at, delimiter| {
        let (byte, length) = match delimiter {
            b'%' => (hex(*raw.get(at + 1)?)? << 4 | hex(*raw.get(at + 2)?)?, 3),
            b'+' if plus_is_blank => (b' ', 1),
            _ => return Some(()),
        };
        if done < at {
            bytes.extend_from_slice(raw.get(done..at)?);
        }
        bytes.push(byte);
        done = at + length;
        Some(())
    })?;
    bytes.extend_from_slice(raw.get(done..)?);
    Some(bytes)
}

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
                let mut found = Vec::new();
                each_delimiter(&raw, |at, byte| {
                    found.push((at, byte));
                    Some(())
                });
                let expected = raw.iter().copied().enumerate().filter(|(_, byte)| *byte <= b'+' || *byte == b'=');
                assert_eq!(found, expected.collect::<Vec<_>>());
            }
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
