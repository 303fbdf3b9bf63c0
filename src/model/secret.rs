//! Says which names look like those of secrets. The access log, the settings and the reports of tools mask their values.

/// The name of a secret contains one of these words. `identity` is part of the secret that Nacos nodes share.
pub(crate) const WORDS: [&str; 8] =
    ["pass", "pwd", "secret", "token", "key", "credential", "identity", "authorization"];

/// Whether a value with this name may be a password or a key. This errs towards yes, so it is no reason to refuse one.
pub(crate) fn is_secret(name: &str) -> bool {
    // The access log asks this for every parameter, so the name is not copied.
    let has = |word: &[u8]| name.as_bytes().windows(word.len()).any(|part| part.eq_ignore_ascii_case(word));
    WORDS.iter().any(|word| has(word.as_bytes()))
}
