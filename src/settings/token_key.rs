//! Turns the configured key for login tokens into the same bytes as Nacos does, so that its tokens stay valid.
//!
//! All versions of Nacos decode the text as Base64, and accept much that is none: they drop other characters at both
//! ends, such as quotes, and the bits that fill no byte. If a character in between is not of Base64, Nacos 2.0 and 2.1
//! take the text itself as the key. The other versions issue no tokens then, so one rule serves all of them.

use base64::Engine;
use base64::engine::general_purpose::STANDARD;

/// Minimum length of a key in bytes.
const MIN_BYTES: usize = 32;
/// The keys in the manuals and files of Nacos. Everybody can create valid tokens with them.
const PUBLIC: [&str; 2] = [
    "SecretKey012345678901234567890123456789012345678901234567890123456789",
    "VGhpc0lzTXlDdXN0b21TZWNyZXRLZXkwMTIzNDU2Nzg=",
];
/// The beginning of many keys in tutorials, as a text or in Base64.
const TUTORIAL: &str = "SecretKey0123456789";

/// Returns the bytes of a key. The error text says which keys are allowed.
pub(super) fn parse(text: &str) -> Result<Vec<u8>, String> {
    let key = decode(text).unwrap_or_else(|| text.as_bytes().to_vec());
    if key.len() < MIN_BYTES {
        return Err(format!("Base64 of at least {MIN_BYTES} bytes, for example from `openssl rand -base64 32`"));
    }
    Ok(key)
}

/// Whether this is a key from the manuals of Nacos, however it was spelled.
pub(super) fn is_public(key: &[u8]) -> bool {
    PUBLIC.iter().any(|public| decode(public).is_some_and(|public| public == key))
}

/// Whether a text is a valid key that not everybody knows.
pub(super) fn is_good(text: &str) -> bool {
    parse(text).is_ok_and(|key| !is_public(&key))
}

/// Returns what makes a key weaker than it looks.
pub(super) fn weakness(text: &str, key: &[u8]) -> Option<&'static str> {
    if text.contains(TUTORIAL) || key.starts_with(TUTORIAL.as_bytes()) {
        return Some("is derived from the key in Nacos' manual; whoever guesses it can log in as anybody");
    }
    decode(text).is_none().then_some("is not Base64, so its text is the key, as in Nacos 2.0 and 2.1")
}

fn decode(text: &str) -> Option<Vec<u8>> {
    let text = text.trim_matches(|c: char| !c.is_ascii_alphanumeric() && !"+/=".contains(c)).replace("\r\n", "");
    let padding = text.bytes().rev().take(2).take_while(|byte| *byte == b'=').count();
    let length = (text.len() * 6 / 8).saturating_sub(padding);
    // Nacos reads `=` as six zero bits wherever it stands, and that is the meaning of `A`.
    let whole_groups = text.replace('=', "A") + &"A".repeat(text.len().next_multiple_of(4) - text.len());
    let mut key = STANDARD.decode(whole_groups).ok()?;
    key.truncate(length);
    Some(key)
}
