//! Issues and verifies the tokens by which users prove that they have logged in (`spec/auth.md` 3). They are JSON Web
//! Tokens, signed with a secret key.
//!
//! A token contains everything that is needed to verify it, so no node keeps a list of tokens. If all nodes of a
//! cluster have the same key, each of them accepts the tokens that the others have issued, even after a restart.

use serde::{Deserialize, Serialize};

use super::signature;
use crate::error::{Error, Result};

/// The content of a token.
#[derive(Debug, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct Claims {
    /// The name of the user who has logged in.
    #[serde(rename = "sub")]
    pub user: String,
    /// The time at which the token expires, in seconds since 1970.
    #[serde(rename = "exp")]
    pub expires_s: u64,
    /// A digest of the password with which the user logged in to the web console. When the password changes, the digest
    /// no longer matches, and the session ends. It is `None` in tokens that the login API has issued.
    #[serde(rename = "pwd", default, skip_serializing_if = "Option::is_none")]
    pub password: Option<String>,
    /// The id of the console session, which stays when its token is renewed.
    #[serde(rename = "sid", default, skip_serializing_if = "Option::is_none")]
    pub session: Option<String>,
}

/// The content of a token as it is signed.
#[derive(Serialize, Deserialize)]
struct Content {
    sub: String,
    exp: u64,
    /// The digest of the password in a session of the console, see [`Claims::password`].
    #[serde(skip_serializing_if = "Option::is_none")]
    pwd: Option<String>,
    /// The same digest in a token of the login API. It has a name of its own, because only sessions are renewed.
    #[serde(skip_serializing_if = "Option::is_none")]
    pwh: Option<String>,
    #[serde(skip_serializing_if = "Option::is_none")]
    sid: Option<String>,
}

/// Why a token is not accepted.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum TokenError {
    /// The token was valid, but it has expired.
    Expired,
    /// The text is not a token, or its signature is wrong.
    Invalid,
    /// The token was issued for another password than the one that its user has on this node.
    OtherPassword,
}

/// Issues and verifies tokens. All of them are signed with the same secret key.
pub struct Tokens {
    key: Box<[u8]>,
    /// The lifetime of a new token in seconds.
    ttl_s: u64,
}

impl std::fmt::Display for TokenError {
    /// Writes the error message of Nacos.
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.write_str(if *self == TokenError::Invalid { "token invalid!" } else { "token expired!" })
    }
}

impl Tokens {
    /// Takes the secret key, which has at least 32 bytes, and the lifetime of new tokens in seconds. New tokens are
    /// signed with HS256. Tokens that another node has signed with HS384 or HS512 are accepted if the key is long
    /// enough for these algorithms.
    pub fn new(key: &[u8], ttl_s: u64) -> Self {
        Self { key: key.into(), ttl_s }
    }

    /// Returns the lifetime of new tokens in seconds.
    pub(crate) fn ttl_s(&self) -> u64 {
        self.ttl_s
    }

    /// Issues a token for `user`. `now_s` is the current time in seconds since 1970. In a token for the web console,
    /// `password` is a digest of the user's stored password hash. In all other tokens, it is `None`.
    pub fn issue(&self, user: &str, password: Option<String>, now_s: u64) -> Result<String> {
        self.sign(&Content {
            sub: user.to_owned(),
            exp: now_s.saturating_add(self.ttl_s),
            pwd: password,
            pwh: None,
            sid: None,
        })
    }

    /// Issues a token of the console session with this id. It ends at `expires_s`.
    pub(crate) fn issue_session(&self, user: &str, password: String, id: String, expires_s: u64) -> Result<String> {
        self.sign(&Content { sub: user.to_owned(), exp: expires_s, pwd: Some(password), pwh: None, sid: Some(id) })
    }

    /// Issues a token of the login API. It ends at `expires_s`, or when the user no longer has the password with this
    /// digest.
    pub(crate) fn issue_bound(&self, user: &str, password: String, expires_s: u64) -> Result<String> {
        self.sign(&Content { sub: user.to_owned(), exp: expires_s, pwd: None, pwh: Some(password), sid: None })
    }

    fn sign(&self, content: &Content) -> Result<String> {
        let signed = serde_json::to_vec(content).ok().and_then(|json| signature::sign(&self.key, &json));
        signed.ok_or_else(|| Error::Refused("the token could not be signed".into()))
    }

    /// Verifies `token` at the Unix time `now_s`. Returns its content, and the digest of the password that it is bound to.
    pub(crate) fn read(&self, token: &str, now_s: u64) -> Result<(Claims, Option<String>), TokenError> {
        let json = signature::verify(&self.key, token).ok_or(TokenError::Invalid)?;
        let Content { sub, exp, pwd, pwh, sid } = serde_json::from_slice(&json).map_err(|_| TokenError::Invalid)?;
        if exp <= now_s {
            return Err(TokenError::Expired);
        }
        // A session of 0.7.0 has no id, so its end tells it from the user's other ones.
        let session = sid.or_else(|| pwd.as_ref().map(|_| format!("0-{exp}")));
        Ok((Claims { user: sub, expires_s: exp, password: pwd.clone(), session }, pwd.or(pwh)))
    }
}

#[cfg(test)]
mod tests {
    use base64::Engine;
    use base64::engine::general_purpose::URL_SAFE_NO_PAD;
    use hmac::{Hmac, KeyInit, Mac};
    use sha2::{Sha384, Sha512};

    use super::*;

    const KEY: &[u8] = b"0123456789abcdef0123456789abcdef";
    const LONG: &[u8] = &[7; 64];

    fn coded(text: &str) -> String {
        URL_SAFE_NO_PAD.encode(text)
    }

    #[test]
    fn a_token_has_the_members_of_the_reference_and_lives_its_time() {
        let tokens = Tokens::new(KEY, 18_000);
        let token = tokens.issue("nacos", None, 1_000).unwrap();
        let parts: Vec<&str> = token.split('.').collect();
        assert_eq!(parts[0], coded(r#"{"alg":"HS256"}"#));
        assert_eq!(parts[1], coded(r#"{"sub":"nacos","exp":19000}"#));
        assert_eq!(tokens.read(&token, 18_999).unwrap().0.user, "nacos");
        assert_eq!(tokens.read(&token, 19_000), Err(TokenError::Expired));
        assert_eq!(Tokens::new(LONG, 1).read(&token, 1_000), Err(TokenError::Invalid));
    }

    #[test]
    fn anything_forged_is_invalid() {
        let tokens = Tokens::new(KEY, 18_000);
        let token = tokens.issue("nacos", None, 1_000).unwrap();
        let parts: Vec<&str> = token.split('.').collect();
        let other = coded(r#"{"sub":"nacos","exp":29000}"#);
        for forged in [
            String::new(),
            "bad".to_owned(),
            "a.b.c".to_owned(),
            "...".to_owned(),
            format!("{}.{other}.{}", parts[0], parts[2]),
            format!("{}.{}.", parts[0], parts[1]),
            format!("{}.{}", parts[0], parts[1]),
            format!("{token}x"),
            format!("{token}.{}", parts[2]),
            format!("{}.{}.", coded(r#"{"alg":"none"}"#), parts[1]),
            format!("{}.{}.{}", coded(r#"{"alg":"None"}"#), parts[1], parts[2]),
            format!("{}.{}.{}", coded(r#"{"alg":"RS256"}"#), parts[1], parts[2]),
            format!("{}.{}.{}", coded(r#"{"alg":"HS256","jwk":{"kty":"oct","k":"AA"}}"#), parts[1], parts[2]),
        ] {
            assert_eq!(tokens.read(&forged, 1_000), Err(TokenError::Invalid), "{forged}");
        }
    }

    #[test]
    fn longer_hashes_need_longer_keys() {
        let signed = |alg: &str, key: &[u8]| {
            let message = format!("{}.{}", coded(&format!(r#"{{"alg":"{alg}"}}"#)), coded(r#"{"sub":"u","exp":9}"#));
            let mac = match alg {
                "HS384" => Hmac::<Sha384>::new_from_slice(key).unwrap().chain_update(&message).finalize().into_bytes()
                    [..]
                    .to_vec(),
                _ => Hmac::<Sha512>::new_from_slice(key).unwrap().chain_update(&message).finalize().into_bytes()[..]
                    .to_vec(),
            };
            format!("{message}.{}", URL_SAFE_NO_PAD.encode(mac))
        };
        let taken = |alg: &str, key: &[u8]| Tokens::new(key, 1).read(&signed(alg, key), 1).is_ok();
        assert!(taken("HS384", LONG) && taken("HS512", LONG));
        assert!(taken("HS384", &LONG[..48]) && !taken("HS512", &LONG[..48]));
        assert!(!taken("HS384", KEY) && !taken("HS512", KEY));
    }
}
