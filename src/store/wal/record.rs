//! Splits a batch into records for the disk, and checks each record when it is read.
//!
//! A batch is a run of bytes with a number. It is split into *parts* of up to 7,000 bytes, because sled moves much
//! larger values into separate files that it never syncs. Each part becomes one *record*, which is stored as one sled
//! value:
//!
//! ```text
//! FF FE F9 | version u8 | batch u64 | part u16 | parts u16 | length u16 | bytes | crc32 u32      (big endian)
//! ```
//!
//! A record can be found and verified anywhere in sled's file without sled's help. Clients can't forge one: everything
//! that they send is stored as UTF-8, and the first three bytes never occur in UTF-8.

use crate::model::format::Level;

/// Every record begins with these bytes.
pub(in crate::store) const MAGIC: [u8; 3] = [0xFF, 0xFE, 0xF9];
/// Size of the header with which each stored record begins, in bytes.
pub(in crate::store) const HEAD_BYTES: usize = 18;
/// Largest size of a whole record in bytes. sled keeps up to 18 values on a page, and a page must stay below 128 KiB.
pub(in crate::store) const MAX_BYTES: usize = 7_000;

/// The usual number of content bytes in a record. Smaller records waste more of the file. Larger ones take more memory,
/// because sled keeps about two thousand values whatever the size of its cache. They are only used for a batch that
/// would have too many parts.
const CONTENT_BYTES: usize = 3_200;
const CRC_BYTES: usize = 4;
const MAX_CONTENT_BYTES: usize = MAX_BYTES - HEAD_BYTES - CRC_BYTES;

/// The header of a record, which says to which batch the record belongs.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(in crate::store) struct Header {
    /// The format level of the log when the record was written.
    pub(in crate::store) version: Level,
    pub(in crate::store) batch: u64,
    /// A large batch is stored in several parts. This is the position of this part, counted from 0.
    pub(in crate::store) part: u16,
    /// Number of parts in which the whole batch is stored.
    pub(in crate::store) parts: u16,
    /// Number of content bytes in this record.
    pub(in crate::store) length: u16,
}

impl Header {
    /// Reads the header at the beginning of `bytes`. The checksum of the record is not verified.
    pub(in crate::store) fn read(bytes: &[u8]) -> Option<Self> {
        let (head, _) = bytes.split_first_chunk::<HEAD_BYTES>()?;
        let [m1, m2, m3, version, b1, b2, b3, b4, b5, b6, b7, b8, p1, p2, n1, n2, l1, l2] = *head;
        let head = Self {
            version,
            batch: u64::from_be_bytes([b1, b2, b3, b4, b5, b6, b7, b8]),
            part: u16::from_be_bytes([p1, p2]),
            parts: u16::from_be_bytes([n1, n2]),
            length: u16::from_be_bytes([l1, l2]),
        };
        ([m1, m2, m3] == MAGIC && head.part < head.parts).then_some(head)
    }

    /// Returns the size of the whole record, including header and checksum.
    pub(super) fn record_bytes(&self) -> usize {
        HEAD_BYTES + usize::from(self.length) + CRC_BYTES
    }
}

/// Returns the header and the content of the record at the beginning of `bytes`, or `None` if the record is cut off or
/// its checksum is wrong.
pub(in crate::store) fn decode(bytes: &[u8]) -> Option<(Header, &[u8])> {
    let head = Header::read(bytes)?;
    let (body, crc) = bytes.get(..head.record_bytes())?.split_last_chunk::<CRC_BYTES>()?;
    (crc32fast::hash(body) == u32::from_be_bytes(*crc)).then(|| (head, body.get(HEAD_BYTES..).unwrap_or_default()))
}

/// Splits the batch `bytes` into parts of up to 7,000 bytes, and returns their records.
/// Returns `None` for a batch above 457 MB, which would need too many parts.
pub(in crate::store) fn encode(level: Level, batch: u64, bytes: &[u8]) -> Option<Vec<Vec<u8>>> {
    let part_bytes = bytes.len().div_ceil(u16::MAX.into()).clamp(CONTENT_BYTES, MAX_CONTENT_BYTES);
    let parts = u16::try_from(bytes.len().div_ceil(part_bytes).max(1)).ok()?;
    let mut rest = bytes;
    let mut records = Vec::with_capacity(usize::from(parts));
    for part in 0..parts {
        let (content, after) = rest.split_at(rest.len().min(part_bytes));
        let length = u16::try_from(content.len()).ok()?;
        let mut value = Vec::with_capacity(HEAD_BYTES + content.len() + CRC_BYTES);
        value.extend(MAGIC);
        value.push(level);
        value.extend(batch.to_be_bytes());
        value.extend([part, parts, length].iter().flat_map(|number| number.to_be_bytes()));
        value.extend_from_slice(content);
        let crc = crc32fast::hash(&value);
        value.extend(crc.to_be_bytes());
        records.push(value);
        rest = after;
    }
    Some(records)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_batch_of_any_size_is_cut_into_small_records_that_check_themselves() {
        for size in [0, 1, CONTENT_BYTES, CONTENT_BYTES + 1, 100_000] {
            let bytes: Vec<u8> = (0..size).map(|at| at as u8).collect();
            let records = encode(2, 7, &bytes).unwrap();
            let mut whole = Vec::new();
            for (at, value) in records.iter().enumerate() {
                assert!(value.len() <= MAX_BYTES);
                let (head, content) = decode(value).unwrap();
                let parts = (head.batch, usize::from(head.part), usize::from(head.parts));
                assert_eq!(parts, (7, at, records.len()));
                whole.extend_from_slice(content);
            }
            assert_eq!(whole, bytes);
        }
        assert!(encode(2, 1, &vec![0; CONTENT_BYTES * 65_536]).is_some());
        assert!(encode(2, 1, &vec![0; MAX_CONTENT_BYTES * 65_536]).is_none());
    }

    #[test]
    fn a_changed_bit_anywhere_is_seen() {
        let value = encode(2, 7, b"some content").unwrap().remove(0);
        for bit in 0..value.len() * 8 {
            let mut changed = value.clone();
            changed[bit / 8] ^= 1 << (bit % 8);
            assert_eq!(decode(&changed), None, "bit {bit}");
        }
        for length in 0..value.len() {
            assert_eq!(decode(&value[..length]), None, "the first {length} bytes");
        }
    }
}
