//! Recognizes clients by the header `User-Agent` (`spec/instance-api.md` 1.4).
//!
//! Some answers depend on the client and its version. A Java client names itself `Nacos-Java-Client:v1.4.2`; the other
//! clients use names of the same form.

/// A client library. It names itself in the header `User-Agent`. The comment of each variant says with which text this
/// header begins.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Hash)]
pub(crate) enum ClientType {
    /// The Java library, `Nacos-Java-Client`.
    Java,
    /// The DNS server of the Nacos project, `Nacos-DNS`.
    Dns,
    /// The C and C++ libraries, `Nacos-C-Client` and `vip-client4cpp`.
    C,
    /// The Go library, `Nacos-Go-Client`.
    Go,
    /// The C# library, `Nacos-CSharp-Client`.
    CSharp,
    /// Any other library. Nacos recognizes a few more names, but treats these libraries like unknown ones.
    Unknown,
}

/// The names of the known client libraries. The header `User-Agent` begins with one of them. No name is a prefix of
/// another, so their order doesn't matter.
const PREFIXES: [(&str, ClientType); 6] = [
    ("Nacos-Java-Client", ClientType::Java),
    ("Nacos-DNS", ClientType::Dns),
    ("Nacos-C-Client", ClientType::C),
    ("vip-client4cpp", ClientType::C),
    ("Nacos-Go-Client", ClientType::Go),
    ("Nacos-CSharp-Client", ClientType::CSharp),
];

/// Whether a character separates the parts of a version.
fn is_separator(byte: &u8) -> bool {
    matches!(byte, b'-' | b'_' | b'.' | b'/' | b';' | b':')
}

/// The version of a client: major, minor and patch number. An unknown version is 0.0.0.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub(crate) struct Version(pub u32, pub u32, pub u32);

impl Version {
    /// Reads a text such as `1.0.12`. A text with fewer than two parts gives 0.0.0.
    pub(crate) fn parse(text: &str) -> Self {
        let mut bytes = text.trim().as_bytes();
        while let Some((_, start)) = bytes.split_last().filter(|(last, _)| is_separator(last)) {
            bytes = start;
        }
        let mut parts = bytes.split(is_separator);
        match (parts.next(), parts.next()) {
            (Some(major), Some(minor)) => {
                Self(leading_number(major), leading_number(minor), parts.next().map_or(0, leading_number))
            }
            _ => Self::default(),
        }
    }
}

/// Reads the digits with which `text` begins, for example 34 from `34rc`. Without any digits the result is 0. A number
/// of more than 32 bits gives `u32::MAX`.
fn leading_number(text: &[u8]) -> u32 {
    let digits = text.iter().map_while(|b| b.is_ascii_digit().then(|| u32::from(b - b'0')));
    digits.fold(0, |number: u32, digit| number.saturating_mul(10).saturating_add(digit))
}

/// The library and the version that a client claims to use. Nobody checks the claim.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Hash)]
pub(crate) struct Agent {
    /// The client library.
    pub client: ClientType,
    /// The version of the client library. It is 0.0.0 for [`ClientType::Unknown`].
    pub version: Version,
}

impl Agent {
    /// Finds out which client library sent a request, and its version. Both are in the header `User-Agent`, or in
    /// `Client-Version` if `User-Agent` is empty. Pass an empty text for a missing header.
    pub(crate) fn parse(user_agent: &str, client_version: &str) -> Self {
        let name = if user_agent.is_empty() { client_version } else { user_agent };
        match PREFIXES.iter().find(|(prefix, _)| name.starts_with(prefix)) {
            Some(&(_, client)) => Self { client, version: version(name) },
            None => Self { client: ClientType::Unknown, version: Version::default() },
        }
    }

    /// Whether this is a Java client of version 1.0.0 or later. For such clients, the names of services contain the
    /// group (`group@@name`), and a PUT request never creates an instance.
    pub(crate) fn is_modern_java(&self) -> bool {
        self.client == ClientType::Java && self.version >= Version(1, 0, 0)
    }
}

/// Finds the version in the `User-Agent` of a client, where it follows the first `:v`. If there is no `:v`, everything
/// after the first character is read as the version, as in Nacos.
fn version(name: &str) -> Version {
    let marked = memchr::memchr_iter(b':', name.as_bytes()).find_map(|at| name.get(at..)?.strip_prefix(":v"));
    Version::parse(marked.or_else(|| name.get(1..)).unwrap_or_default())
}

/// Whether the library with this `User-Agent` keeps its old list of instances by default when it gets an empty one. That
/// for Node.js calls itself the first one for Java, and that for Python only does so over a connection.
pub(crate) fn ignores_empty_lists(agent: &str, is_connected: bool) -> bool {
    let is = |name| agent.starts_with(name);
    is("Nacos-Go-Client")
        || is("Nacos-Rust-Client")
        || (is("Nacos-Python-Client") && is_connected)
        || agent == "Nacos-Java-Client:v1.0.0"
}

#[cfg(test)]
mod tests {
    use proptest::prelude::*;

    use super::*;

    #[test]
    fn clients_and_versions() {
        for (name, client, version) in [
            ("Nacos-Java-Client:v1.4.2", ClientType::Java, Version(1, 4, 2)),
            ("Nacos-Java-Client:v1.4", ClientType::Java, Version(1, 4, 0)),
            ("Nacos-Java-Client:v1.4.8-SNAPSHOT", ClientType::Java, Version(1, 4, 8)),
            ("Nacos-Java-Client:v1.4-SNAPSHOT", ClientType::Java, Version(1, 4, 0)),
            ("Nacos-Java-Client:v0.9.1", ClientType::Java, Version(0, 9, 1)),
            ("Nacos-Java-Client:v1.0.0", ClientType::Java, Version(1, 0, 0)),
            ("Nacos-Java-Client:v12.34rc.5b6:v9.9.9", ClientType::Java, Version(12, 34, 5)),
            ("Nacos-Java-Client:v1", ClientType::Java, Version::default()),
            ("Nacos-Java-Client:v1.", ClientType::Java, Version::default()),
            ("Nacos-Java-Client:vabc", ClientType::Java, Version::default()),
            ("Nacos-Java-Client:v", ClientType::Java, Version::default()),
            ("Nacos-Java-Client", ClientType::Java, Version::default()),
            ("Nacos-Java-Client:1.4.2", ClientType::Java, Version::default()),
            ("Nacos-Java-Client:v.1", ClientType::Java, Version(0, 1, 0)),
            ("Nacos-Java-Client:v99999999999.1", ClientType::Java, Version(u32::MAX, 1, 0)),
            ("Nacos-DNS:v1.0.1", ClientType::Dns, Version(1, 0, 1)),
            ("Nacos-C-Client:v1.1", ClientType::C, Version(1, 1, 0)),
            ("vip-client4cpp:v1.2.3", ClientType::C, Version(1, 2, 3)),
            ("Nacos-SDK-Java:v1.2.3", ClientType::Unknown, Version::default()),
            ("Nacos-Server:v1.4.8", ClientType::Unknown, Version::default()),
            ("unit-nginx:v1.2.3", ClientType::Unknown, Version::default()),
            ("Nacos-Go-Client:v1.0.9", ClientType::Go, Version(1, 0, 9)),
            ("Nacos-CSharp-Client:v0.1.2", ClientType::CSharp, Version(0, 1, 2)),
            ("Nacos-Python-Client:v1.2.3", ClientType::Unknown, Version::default()),
            ("nacos-java-client:v1.4.2", ClientType::Unknown, Version::default()),
            ("curl/8.0", ClientType::Unknown, Version::default()),
            ("", ClientType::Unknown, Version::default()),
        ] {
            assert_eq!(Agent::parse(name, ""), Agent { client, version }, "{name:?}");
        }
    }

    #[test]
    fn client_version_stands_in_for_an_empty_user_agent() {
        assert_eq!(Agent::parse("", "Nacos-Java-Client:v1.4.2").client, ClientType::Java);
        assert_eq!(Agent::parse("curl/8.0", "Nacos-Java-Client:v1.4.2").client, ClientType::Unknown);
    }

    #[test]
    fn modern_java() {
        let modern = |name| Agent::parse(name, "").is_modern_java();
        assert!(modern("Nacos-Java-Client:v1.0.0") && modern("Nacos-Java-Client:v2.0.3"));
        assert!(!modern("Nacos-Java-Client:v0.9.9") && !modern("Nacos-Java-Client:v1") && !modern("Nacos-Java-Client"));
        assert!(!modern("Nacos-SDK-Java:v1.4.2") && !modern("Nacos-Go-Client:v1.0.1"));
    }

    proptest! {
        #[test]
        fn parsing_never_panics(text in any::<String>(), tail in any::<String>()) {
            let _ = (Agent::parse(&text, &tail), Agent::parse(&format!("Nacos-Java-Client{tail}"), ""));
            let _ = (version(&text), version(&format!(":v{text}")));
        }
    }
}
