//! Says how long the instance of a connected client waits for it after a lost connection.
//!
//! Some clients take longer than others to connect and register again (`spec/grpc.md` 11 and 12).

/// The time in ms for each client. The text is the beginning of the client's version.
const RETURN_MS: [(&str, u32); 3] =
    [("Nacos-Java-Client", 15_000), ("Nacos-Go-Client", 15_000), ("Nacos-Python-Client", 40_000)];
/// The same time for all clients that `RETURN_MS` doesn't name.
const LONGEST_RETURN_MS: u32 = 75_000;

/// Returns the time in ms for a client with this version, such as `Nacos-Java-Client:v2.5.1`.
pub(crate) fn return_ms(version: &str) -> u32 {
    RETURN_MS.iter().find(|(name, _)| version.starts_with(name)).map_or(LONGEST_RETURN_MS, |(_, ms)| *ms)
}

/// The number of the node in an instance that `nacre migrate` has copied. Its client was connected to no member.
pub(crate) const NO_NODE: u32 = u32::MAX;
