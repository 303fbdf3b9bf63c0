//! Says how long a node waits for a connected client: for its next message, and for its return after a lost connection.
//!
//! Both times depend on the client's library (`spec/grpc.md` 4.1, 11 and 12).

/// The libraries that send a health check after 5 s of silence and answer a question for a sign of life. Each has the
/// beginning of its version, the time in ms that it takes to connect and register again, and whether it [`retries`].
const KNOWN: [(&str, u32, bool); 4] = [
    ("Nacos-Java-Client", 15_000, true),
    ("Nacos-Go-Client", 15_000, false),
    ("Nacos-Python-Client", 40_000, true),
    ("Nacos-Rust-Client", LONGEST_RETURN_MS, true),
];
/// The time to return for all clients that `KNOWN` doesn't name.
const LONGEST_RETURN_MS: u32 = 75_000;

fn known_return_ms(version: &str) -> Option<u32> {
    KNOWN.iter().find(|(name, ..)| version.starts_with(name)).map(|(_, ms, _)| *ms)
}

/// Returns the time to return in ms for a client with this version, such as `Nacos-Java-Client:v2.5.1`.
pub(crate) fn return_ms(version: &str) -> u32 {
    known_return_ms(version).unwrap_or(LONGEST_RETURN_MS)
}

/// Whether a client with this version repeats a refused registration by itself, without a new connection.
pub(crate) fn retries(version: &str) -> bool {
    KNOWN.iter().any(|(name, _, retries)| version.starts_with(name) && *retries)
}

/// Whether a client with this version is known to reconnect when it is asked to (`spec/grpc.md` 4.2). The one for Go only
/// does so if the request names a server.
pub(crate) fn follows_referral(version: &str, names_server: bool) -> bool {
    version.starts_with("Nacos-Java-Client") || (names_server && version.starts_with("Nacos-Go-Client"))
}

/// A client that stays silent for this many ms loses its connection, as in Nacos. A living client can't answer during a
/// blocking call or a garbage collection, and some libraries are slow to register again.
pub(crate) const MAX_SILENCE_MS: u64 = 25_000;

/// How soon a client gives a sign of life. The slower rhythm is the greater one.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) enum Rhythm {
    /// The client may be asked at any time. This also applies to a connection that has not introduced itself.
    #[default]
    Quick,
    /// The client may be unable to answer, like Hyperf. It is asked no sooner than Nacos would ask it, and until then
    /// its silence means nothing.
    Slow,
}

impl Rhythm {
    /// Returns the rhythm of a client with this version.
    pub(crate) fn of(version: &str) -> Self {
        if known_return_ms(version).is_some() { Self::Quick } else { Self::Slow }
    }

    /// Returns after how many ms without a message the client may be gone, and is asked for a sign of life.
    pub(crate) fn silent_ms(self) -> u64 {
        match self {
            Self::Quick => 8_000,
            Self::Slow => 20_000,
        }
    }

    /// Returns after how many ms without a message the client has left that question unanswered.
    pub(crate) fn overdue_ms(self) -> u64 {
        self.silent_ms() + 2_000
    }
}

/// The number of the node in an instance that `nacre migrate` has copied. Its client was connected to no member.
pub(crate) const NO_NODE: u32 = u32::MAX;
