//! Describes the configurations of a tool, and remembers which of their texts the server has acknowledged.

use std::fmt::Write as _;

use fastrand::Rng;
use parking_lot::Mutex;

const SECTIONS: &[&str] = &[
    "datasource",
    "redis",
    "kafka",
    "security",
    "gateway",
    "mail",
    "search",
    "storage",
    "scheduler",
    "tracing",
    "payment",
    "inventory",
    "sessions",
    "reports",
    "client",
    "server",
];
const WORDS: &[&str] = &[
    "connect", "read", "write", "idle", "pool", "queue", "batch", "retry", "cache", "worker", "primary", "replica",
    "audit", "upload", "login", "order", "billing", "partner", "export", "archive", "lock", "stream", "index", "proxy",
];

/// What a server has answered to a request for a text.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum Reading {
    /// The intact text of this version.
    Version(u64),
    /// The server says that the configuration doesn't exist.
    NotFound,
    /// A text that the tool has never published for this key. It is damaged, or it belongs to another key.
    Foreign,
}

/// The ways in which an answer can contradict what the server has acknowledged or served before.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum Wrong {
    NotFound,
    Older,
    Foreign,
}

impl Wrong {
    /// Describes the answer in a report.
    pub(crate) fn name(self) -> &'static str {
        match self {
            Self::NotFound => "\"not found\"",
            Self::Older => "an older text",
            Self::Foreign => "a text that was never published",
        }
    }
}

/// The publications of one key.
#[derive(Debug, Clone, Default)]
struct Publications {
    /// The last version that was sent, or 0. The server may have stored it even if it has not acknowledged it.
    sent: u64,
    /// The last version that the server has acknowledged, or 0.
    acknowledged: u64,
    /// The versions whose requests have timed out. The server may carry them out after any later publication.
    timed_out: Vec<u64>,
}

/// The configurations that a tool publishes on the tested server.
#[derive(Debug)]
pub(crate) struct Catalog {
    /// Number of configurations.
    pub(crate) count: u32,
    /// The id of the namespace. It is empty for the public one, because Nacos 1.x takes `public` for another namespace.
    pub(super) tenant: String,
    pub(super) group: String,
    prefix: String,
    text_bytes: usize,
    /// The index is the key.
    publications: Mutex<Vec<Publications>>,
}

impl Catalog {
    /// Describes `count` configurations without publishing them. Each text has `text_bytes` bytes, at least 64.
    pub(crate) fn new(count: u32, prefix: &str, (namespace, group): (&str, &str), text_bytes: u32) -> Self {
        Self {
            count,
            tenant: if namespace == "public" { "" } else { namespace }.to_owned(),
            group: group.to_owned(),
            prefix: prefix.to_owned(),
            text_bytes: text_bytes as usize,
            publications: Mutex::new(vec![Publications::default(); count as usize]),
        }
    }

    /// Returns the name of a configuration. It needs no encoding in a URL.
    pub(crate) fn data_id(&self, key: u32) -> String {
        format!("{}-{key:05}.yaml", self.prefix)
    }

    /// Returns a text that looks like the settings of an application. No two texts are equal, and their random values
    /// keep a server from compressing them better than real ones.
    pub(crate) fn text(&self, key: u32, version: u64) -> String {
        let mut rng = Rng::with_seed(u64::from(key).wrapping_mul(0x9e37_79b9_7f4a_7c15) ^ version.rotate_left(40));
        let size = self.text_bytes.saturating_sub("# 12345678 ".len());
        let mut text = format!("key {key} version {version}\n");
        for number in 1.. {
            let complete = text.len();
            write_section(&mut text, number, &mut rng);
            if text.len() > size {
                // Keep the lines that fit. A comment fills the rest.
                let fitting = text.get(..size).and_then(|text| text.rfind('\n'));
                text.truncate(fitting.map_or(complete, |end| end + 1));
                break;
            }
        }
        if text.len() < size {
            text.push('#');
            text.extend((text.len()..size).map(|_| rng.alphanumeric()));
        }
        format!("# {:08x} {text}", crc32fast::hash(text.as_bytes()))
    }

    /// Finds out which text the server has returned for a key. `None` stands for "not found".
    pub(super) fn reading(&self, key: u32, text: Option<&[u8]>) -> Reading {
        let Some(text) = text else { return Reading::NotFound };
        match parse(text) {
            Some((found, version)) if found == key && version <= self.last_sent(key) => Reading::Version(version),
            _ => Reading::Foreign,
        }
    }

    /// Checks that a reading has at least the version `oldest`. Returns the version that was read.
    pub(crate) fn check(&self, key: u32, reading: Reading, oldest: u64) -> Result<u64, Wrong> {
        match reading {
            Reading::Version(version) if version >= oldest => Ok(version),
            Reading::Version(version) if self.with(key, |all| all.timed_out.contains(&version)) => Ok(version),
            Reading::Version(_) => Err(Wrong::Older),
            Reading::NotFound => Err(Wrong::NotFound),
            Reading::Foreign => Err(Wrong::Foreign),
        }
    }

    /// Returns the last version of a key that the server has acknowledged, or 0.
    pub(crate) fn acknowledged(&self, key: u32) -> u64 {
        self.with(key, |all| all.acknowledged)
    }

    /// Returns the last version of a key that may have reached the server, or 0.
    pub(super) fn last_sent(&self, key: u32) -> u64 {
        self.with(key, |all| all.sent)
    }

    /// Returns the version for the next publication of a key. Call this before the request is sent.
    pub(crate) fn next_version(&self, key: u32) -> u64 {
        self.with(key, |all| {
            all.sent += 1;
            all.sent
        })
    }

    pub(super) fn acknowledge(&self, key: u32, version: u64) {
        self.with(key, |all| all.acknowledged = version);
    }

    pub(super) fn time_out(&self, key: u32, version: u64) {
        self.with(key, |all| all.timed_out.push(version));
    }

    fn with<T: Default>(&self, key: u32, access: impl FnOnce(&mut Publications) -> T) -> T {
        self.publications.lock().get_mut(key as usize).map(access).unwrap_or_default()
    }
}

/// Appends a YAML mapping with a few settings.
fn write_section(text: &mut String, number: u32, rng: &mut Rng) {
    let name = rng.choice(SECTIONS).unwrap_or(&"");
    // Writing to a string never fails.
    let _ = writeln!(text, "{name}-{number}:");
    let first = rng.usize(..WORDS.len());
    for word in WORDS.iter().cycle().skip(first).step_by(5).take(rng.usize(3..8)) {
        let _ = match rng.u8(..7) {
            0 => writeln!(text, "  {word}-timeout: {}ms", 50 * rng.u32(1..400)),
            1 => writeln!(text, "  {word}-enabled: {}", rng.bool()),
            2 => writeln!(text, "  max-{word}-size: {}", rng.u32(1..10_000)),
            3 => writeln!(text, "  {word}-host: 10.{}.{}.{}", rng.u8(..), rng.u8(..), rng.u8(..)),
            4 => writeln!(text, "  {word}-url: https://{name}-{:x}.example.com/v{}", rng.u16(..), rng.u8(1..4)),
            5 => writeln!(text, "  {word}-token: \"{:032x}\"", rng.u128(..)),
            _ => writeln!(text, "  {word}-topic: {name}.{}.{}", rng.choice(WORDS).unwrap_or(&""), rng.u16(..)),
        };
    }
}

/// Returns the key and the version of a text, or `None` if its checksum doesn't fit.
fn parse(text: &[u8]) -> Option<(u32, u64)> {
    let (checksum, rest) = std::str::from_utf8(text).ok()?.strip_prefix("# ")?.split_once(' ')?;
    if u32::from_str_radix(checksum, 16).ok()? != crc32fast::hash(rest.as_bytes()) {
        return None;
    }
    let (key, version) = rest.lines().next()?.strip_prefix("key ")?.split_once(" version ")?;
    Some((key.parse().ok()?, version.parse().ok()?))
}
