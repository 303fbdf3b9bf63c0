//! Signs and verifies JSON Web Tokens with HMAC, in their compact form `header.content.signature`.
//!
//! The crate `jsonwebtoken` takes its algorithms from one provider for the whole process. Choosing one here, by a call or
//! by a feature, would break the tokens of a program that embeds a node.

use base64::Engine as _;
use base64::engine::general_purpose::URL_SAFE_NO_PAD as BASE64;
use hmac::{Hmac, KeyInit, Mac};
use serde::Deserialize;
use sha2::{Sha256, Sha384, Sha512};

/// Nacos writes no `typ`, and some clients compare the header as a text.
const HEADER: &str = r#"{"alg":"HS256"}"#;

#[derive(Deserialize)]
struct Header {
    alg: String,
}

/// Returns a token with this content, signed with HS256.
pub(super) fn sign(key: &[u8], content: &[u8]) -> Option<String> {
    let message = format!("{}.{}", BASE64.encode(HEADER), BASE64.encode(content));
    let signature = mac::<Hmac<Sha256>>(key, &message)?.finalize().into_bytes();
    Some(format!("{message}.{}", BASE64.encode(signature)))
}

/// Returns the content of a token if its signature is right. The comparison takes the same time for every wrong one.
pub(super) fn verify(key: &[u8], token: &str) -> Option<Vec<u8>> {
    let (message, signature) = token.rsplit_once('.')?;
    let (header, content) = message.split_once('.')?;
    let header: Header = serde_json::from_slice(&BASE64.decode(header).ok()?).ok()?;
    let signature = BASE64.decode(signature).ok()?;
    let verified = match &*header.alg {
        "HS256" => mac::<Hmac<Sha256>>(key, message)?.verify_slice(&signature),
        "HS384" if key.len() >= 48 => mac::<Hmac<Sha384>>(key, message)?.verify_slice(&signature),
        "HS512" if key.len() >= 64 => mac::<Hmac<Sha512>>(key, message)?.verify_slice(&signature),
        _ => return None,
    };
    verified.ok()?;
    BASE64.decode(content).ok()
}

fn mac<M: Mac + KeyInit>(key: &[u8], message: &str) -> Option<M> {
    Some(M::new_from_slice(key).ok()?.chain_update(message))
}
