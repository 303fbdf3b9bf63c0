//! Limits the size of an answer as it is encoded.
//!
//! The size of the data says little about that of an answer. JSON takes six bytes for a control character, and a list
//! repeats the name of its service for each instance. So an answer is counted first, and one that is too large is
//! refused before it takes any memory. Once an answer exists, `net::budget` counts it until it has been sent.

use std::io;

use serde::Serialize;

use super::instance::Host;
use super::{json, wrapped};
use crate::error::{Error, Result};
use crate::model::ID_GENERATOR_KEY;

/// The size of the largest answer in bytes. Every single text fits, even if it consists of control characters.
pub(crate) const MAX_BYTES: usize = 64 << 20;
/// What the names of the fields, the numbers and the flags of an instance take in a list, in bytes.
const HOST_BYTES: usize = 320;
/// The most bytes that JSON takes for one byte of a text.
const MAX_ESCAPE_BYTES: usize = 6;

/// The JSON that surrounds the data of an answer. The default is none.
#[derive(Clone, Default, PartialEq, Eq, Hash)]
pub(crate) struct Envelope {
    before: Vec<u8>,
    /// The number of objects that `before` leaves open.
    depth: usize,
}

impl Envelope {
    /// Returns the envelope of a [`wrapped::object`].
    pub(crate) fn wrapped(code: u32, message: &str) -> Self {
        let mut before = wrapped::object(code, Some(message), b"");
        before.pop();
        Self { before, depth: 1 }
    }

    /// Returns the envelope of a successful answer in the APIs of Nacos 2.x and 3.x.
    pub(crate) fn success() -> Self {
        Self::wrapped(0, "success")
    }

    /// Puts the data into a further object. `start` is that object up to the value of its last field.
    pub(crate) fn within(mut self, start: &[u8]) -> Self {
        self.before.extend_from_slice(start);
        Self { depth: self.depth + 1, ..self }
    }

    /// Returns the answer with these data. It takes no more memory than it has bytes.
    pub(crate) fn print(&self, data: &(impl Serialize + ?Sized)) -> Result<Vec<u8>> {
        let mut counter = Counter(self.before.len() + self.depth);
        // The counter fails as soon as the limit is exceeded, which the next line reports.
        let _ = json::write_to(data, &mut counter);
        check(counter.0, MAX_BYTES)?;
        Ok(self.write(data, counter.0))
    }

    /// Like [`print`](Self::print), for a text that is too short to be worth the counting.
    pub(crate) fn print_short(&self, text: &str) -> Vec<u8> {
        self.write(text, self.before.len() + text.len() + text.len() / 8 + 16)
    }

    fn write(&self, data: &(impl Serialize + ?Sized), expected_bytes: usize) -> Vec<u8> {
        let mut out = Vec::with_capacity(expected_bytes);
        out.extend_from_slice(&self.before);
        json::write(data, &mut out);
        out.extend(std::iter::repeat_n(b'}', self.depth));
        out
    }
}

/// Returns an answer without an envelope.
pub(crate) fn print(data: &(impl Serialize + ?Sized)) -> Result<Vec<u8>> {
    Envelope::default().print(data)
}

/// Counts the bytes that are written to it.
struct Counter(usize);

impl io::Write for Counter {
    fn write(&mut self, bytes: &[u8]) -> io::Result<usize> {
        self.0 += bytes.len();
        if self.0 > MAX_BYTES { Err(io::ErrorKind::FileTooLarge.into()) } else { Ok(bytes.len()) }
    }

    fn flush(&mut self) -> io::Result<()> {
        Ok(())
    }
}

/// Fails if an answer of this size is larger than `max_bytes`.
pub(crate) fn check(bytes: usize, max_bytes: usize) -> Result<()> {
    if bytes > max_bytes {
        return Err(Error::Input(format!("an answer may have {max_bytes} bytes as JSON; ask for less at a time")));
    }
    Ok(())
}

/// Fails if these instances of a service don't fit into an answer that has `bytes` already. Lists are printed after every
/// change, so this only estimates the fields of fixed size, and only reads the texts if their length could matter.
pub(crate) fn check_hosts<'h>(
    bytes: usize,
    service: &str,
    hosts: impl Iterator<Item = Host<'h>> + Clone,
) -> Result<()> {
    let total = |size: fn(&str) -> usize| {
        let of_host = |Host { cluster, ip, instance, .. }: Host<'_>| {
            // The usual id of an instance repeats its names.
            let names = 2 * (size(service) + size(cluster) + size(ip));
            let own = [&instance.id, &instance.app].into_iter().flatten().map(|text| size(text));
            let pairs = instance.metadata.iter().flat_map(|metadata| metadata.iter());
            let pairs = pairs.map(|(key, value)| size(key) + size(value) + r#""":"","#.len());
            // A list for gRPC repeats this value as a field.
            let generator = instance.metadata.as_ref().and_then(|metadata| metadata.get(ID_GENERATOR_KEY));
            HOST_BYTES + names + generator.map_or(0, size) + own.chain(pairs).sum::<usize>()
        };
        check(bytes + hosts.clone().map(of_host).sum::<usize>(), MAX_BYTES)
    };
    total(|text| MAX_ESCAPE_BYTES * text.len()).or_else(|_| total(escaped_bytes))
}

/// Returns the size of a text within a JSON string.
fn escaped_bytes(text: &str) -> usize {
    let of_byte = |byte| match byte {
        b'"' | b'\\' | b'\x08' | b'\x0c' | b'\n' | b'\r' | b'\t' => 2,
        ..b' ' => MAX_ESCAPE_BYTES,
        _ => 1,
    };
    text.bytes().map(of_byte).sum()
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::model::Instance;
    use crate::wire::instance::write_host;

    #[test]
    fn an_answer_takes_exactly_its_size() {
        let answer = Envelope::success().within(br#"{"content":"#).print("a\u{1}").unwrap();
        assert_eq!(answer, br#"{"code":0,"message":"success","data":{"content":"a\u0001"}}"#);
        assert_eq!(answer.capacity(), answer.len());
    }

    #[test]
    fn instances_count_as_they_are_printed() {
        let text: String = ('\0'..'\u{100}').collect();
        assert_eq!(escaped_bytes(&text) + 2, json::to_vec(&text).len());
        let instance = Instance { metadata: Some([(&*text, &*text)].into_iter().collect()), ..Instance::default() };
        let host = Host { cluster: "DEFAULT", ip: "10.0.0.1", port: 80, ephemeral: true, instance: &instance };
        let mut printed = Vec::new();
        write_host(&host, "G@@s", "G@@s", true, &mut printed);
        let fits = |room: usize| check_hosts(MAX_BYTES - room, "G@@s", [host].into_iter()).is_ok();
        assert!(!fits(printed.len() - 1) && fits(printed.len() + HOST_BYTES));
    }
}
