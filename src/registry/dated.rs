//! Puts the time of sending into a list of instances without printing the list again.
//!
//! Clients ignore a list whose field `lastRefTime` is earlier than that of the list they have, which may come from
//! another member. So a list carries the time at which it is sent, however long ago its text was printed. All readers
//! share the text before and after that number, and each of them only gets its own digits.

use core::fmt::NumBuffer;
use std::ops::Range;

use bytes::Bytes;

/// The JSON text that precedes the time. It can't occur within a string, where quotes are escaped.
const FIELD: &[u8] = br#","lastRefTime":"#;
/// A list of up to this many bytes is copied for each reader, so that its message fits into one frame of HTTP/2.
const COPIED_BYTES: usize = 15 << 10;

/// The JSON text of a list of instances, and the time that one reader finds in it.
#[derive(Debug, Clone)]
pub struct DatedList {
    printed: Bytes,
    /// Where the time stands in `printed`. The range is empty if this form of list has no time.
    place: Range<usize>,
    /// The time that replaces the printed one, in Unix ms.
    time_ms: Option<u64>,
}

impl DatedList {
    /// Takes a list with the time that was printed into it.
    pub(crate) fn new(printed: Bytes) -> Self {
        // A key of metadata can have the same name, but its value is never a number.
        let mut numbers = memchr::memmem::rfind_iter(&printed, FIELD).map(|at| {
            let start = at + FIELD.len();
            start..start + printed.iter().skip(start).take_while(|byte| byte.is_ascii_digit()).count()
        });
        let place = numbers.find(|digits| !digits.is_empty()).unwrap_or_default();
        Self { printed, place, time_ms: None }
    }

    /// Returns the same list with another time.
    pub(super) fn at(&self, time_ms: u64) -> Self {
        Self { time_ms: (!self.place.is_empty()).then_some(time_ms), ..self.clone() }
    }

    /// Returns the text with the time at which it was printed.
    pub(crate) fn printed(&self) -> &Bytes {
        &self.printed
    }

    /// Whether the list should be sent in [pieces](Self::pieces) instead of a copy.
    pub(crate) fn is_large(&self) -> bool {
        self.printed.len() > COPIED_BYTES
    }

    /// Returns the text before the time, the time, and the rest. Other readers share the first and the last piece.
    pub(crate) fn pieces(&self) -> [Bytes; 3] {
        let time = self.with_text(|[_, time, _]| Bytes::copy_from_slice(time));
        [self.printed.slice(..self.place.start), time, self.printed.slice(self.place.end..)]
    }

    /// Lends the [pieces](Self::pieces) to `read`, without allocating memory.
    pub(crate) fn with_text<R>(&self, read: impl FnOnce([&[u8]; 3]) -> R) -> R {
        let (rest, after) = self.printed.split_at(self.place.end);
        let (before, printed_time) = rest.split_at(self.place.start);
        let mut buffer = NumBuffer::new();
        read([before, self.time_ms.map_or(printed_time, |time_ms| time_ms.format_into(&mut buffer).as_bytes()), after])
    }

    /// Returns the text in one piece. It is only copied if its time differs from the printed one.
    pub fn joined(self) -> Bytes {
        let printed_time = self.printed.get(self.place.clone());
        let copy = self.with_text(|[before, time, after]| {
            (Some(time) != printed_time).then(|| {
                // `concat` takes three times as long.
                let mut text = Vec::with_capacity(before.len() + time.len() + after.len());
                text.extend_from_slice(before);
                text.extend_from_slice(time);
                text.extend_from_slice(after);
                text
            })
        });
        copy.map_or(self.printed, Bytes::from)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_the_time_of_the_list_is_replaced() {
        let text = |time: u64| format!(r#"{{"a":1,"lastRefTime":{time},"metadata":{{"a":"","lastRefTime":"7"}}}}"#);
        let list = DatedList::new(text(99).into());
        for time in [0, 99, 100, u64::MAX] {
            assert_eq!(list.at(time).joined(), text(time));
            assert_eq!(list.at(time).pieces().concat(), text(time).as_bytes());
            assert_eq!(list.at(time).pieces()[0].as_ptr(), list.printed().as_ptr(), "the text is shared");
        }
        assert_eq!(DatedList::new("[]".into()).at(5).joined(), "[]");
    }
}
