//! Verifies the ID token of an identity provider (OpenID Connect Core 1.0, 3.1.3.7).
//!
//! aws-lc checks the signature. The crate `jsonwebtoken` is not used for the reason that `auth::signature` gives. A key
//! only ever comes from the provider's key set, never from the token, and no algorithm with a shared secret counts.

use aws_lc_rs::signature::{
    self as lc, RsaParameters, RsaPublicKeyComponents, UnparsedPublicKey, VerificationAlgorithm,
};
use base64::Engine;
use base64::engine::general_purpose::URL_SAFE_NO_PAD as BASE64;
use serde_json::Value;

use super::claims::{text, texts};
use super::{Cause, Failure, listed};
use crate::settings::outside::{CLIENT_KEY, ISSUER_KEY};

/// The clocks of this node and of the provider may differ by this many seconds.
const LEEWAY_S: f64 = 60.0;

/// What a token has to say.
pub(super) struct Expected<'a> {
    pub(super) issuer: &'a str,
    pub(super) client: &'a str,
    pub(super) nonce: &'a str,
    /// The algorithms that the provider has announced.
    pub(super) algorithms: &'a [String],
    pub(super) now_s: u64,
}

enum Algorithm {
    Rsa(&'static RsaParameters),
    /// The name of the curve in a key, and the algorithm.
    Curve(&'static str, &'static dyn VerificationAlgorithm),
}

impl Algorithm {
    fn named(name: &str) -> Option<Self> {
        Some(match name {
            "RS256" => Self::Rsa(&lc::RSA_PKCS1_2048_8192_SHA256),
            "RS384" => Self::Rsa(&lc::RSA_PKCS1_2048_8192_SHA384),
            "RS512" => Self::Rsa(&lc::RSA_PKCS1_2048_8192_SHA512),
            "PS256" => Self::Rsa(&lc::RSA_PSS_2048_8192_SHA256),
            "PS384" => Self::Rsa(&lc::RSA_PSS_2048_8192_SHA384),
            "PS512" => Self::Rsa(&lc::RSA_PSS_2048_8192_SHA512),
            "ES256" => Self::Curve("P-256", &lc::ECDSA_P256_SHA256_FIXED),
            "ES384" => Self::Curve("P-384", &lc::ECDSA_P384_SHA384_FIXED),
            "ES512" => Self::Curve("P-521", &lc::ECDSA_P521_SHA512_FIXED),
            "EdDSA" | "Ed25519" => Self::Curve("Ed25519", &lc::ED25519),
            _ => return None,
        })
    }

    fn verify(&self, key: &Value, message: &[u8], signature: &[u8]) -> Option<()> {
        let part = |name| BASE64.decode(text(key, name)?.trim_end_matches('=')).ok();
        // Some providers write a sign byte before a number.
        let number = |name| Some(part(name)?.into_iter().skip_while(|byte| *byte == 0).collect::<Vec<_>>());
        match (self, text(key, "kty")?) {
            (Self::Rsa(parameters), "RSA") => {
                RsaPublicKeyComponents { n: number("n")?, e: number("e")? }.verify(parameters, message, signature).ok()
            }
            (Self::Curve(curve, algorithm), kind) if text(key, "crv") == Some(curve) => {
                let point = if kind == "EC" { [vec![4], part("x")?, part("y")?].concat() } else { part("x")? };
                UnparsedPublicKey::new(*algorithm, point).verify(message, signature).ok()
            }
            _ => None,
        }
    }
}

/// Returns the claims of a token that one of `keys` has signed for this login.
pub(super) fn verify(token: &str, keys: &[Value], expected: &Expected<'_>) -> Result<Value, Failure> {
    let malformed = || Cause::Refused.at("ID token", "it is no signed JWT", "switch the encryption of ID tokens off");
    let bytes = |part: &str| BASE64.decode(part).map_err(|_| malformed());
    let json = |part| serde_json::from_slice::<Value>(&bytes(part)?).map_err(|_| malformed());
    let (message, signature) = token.rsplit_once('.').ok_or_else(malformed)?;
    let (header, claims) = message.split_once('.').ok_or_else(malformed)?;
    let header = json(header)?;
    let claims = json(claims)?;
    let signature = bytes(signature)?;

    let name = text(&header, "alg").unwrap_or_default();
    let is_announced = expected.algorithms.is_empty() || expected.algorithms.iter().any(|known| known == name);
    let Some(algorithm) = Algorithm::named(name).filter(|_| is_announced && header.get("crit").is_none()) else {
        let reason = format!("the ID token is signed with {name}, which is not accepted");
        return Err(Cause::Refused.at("algorithm", reason, "let the provider sign this client's tokens with RS256"));
    };
    let is_meant = |key: &&Value| {
        text(key, "use").is_none_or(|purpose| purpose == "sig")
            && text(key, "alg").is_none_or(|own| own == name)
            && text(&header, "kid").is_none_or(|id| text(key, "kid") == Some(id))
    };
    if !keys.iter().filter(is_meant).any(|key| algorithm.verify(key, message.as_bytes(), &signature).is_some()) {
        let remedy = "the provider has to publish the key at its jwks_uri, and an RSA key needs 2048 bits";
        return Err(Cause::Refused.at("signature", "no key of the provider fits the ID token", remedy));
    }
    check_claims(&claims, expected).map(|()| claims)
}

fn check_claims(claims: &Value, expected: &Expected<'_>) -> Result<(), Failure> {
    let refuse = |step, reason: &str, remedy: &str| Err(Cause::Refused.at(step, reason, remedy));
    let issuer = text(claims, "iss").unwrap_or("nobody");
    if issuer != expected.issuer {
        let remedy = format!("browsers and nacre have to reach the provider under the same address, {ISSUER_KEY}");
        return refuse("issuer", &format!("the ID token is from {issuer}, not from {}", expected.issuer), &remedy);
    }
    let audience = claims.get("aud").filter(|value| !value.is_object()).map(texts).unwrap_or_default();
    let is_party = text(claims, "azp").map_or(audience.len() == 1, |party| party == expected.client);
    if !is_party || !audience.contains(&expected.client) {
        let reason = format!("the ID token was not issued to {}; it is for: {}", expected.client, listed(audience));
        return refuse("audience", &reason, &format!("check {CLIENT_KEY}, and the audience at the provider"));
    }
    let ahead_s = |name| claims.get(name).and_then(Value::as_f64).map(|time| time - expected.now_s as f64);
    let is_early = ["nbf", "iat"].into_iter().filter_map(ahead_s).any(|seconds| seconds > LEEWAY_S);
    if is_early || ahead_s("exp").is_none_or(|seconds| seconds <= -LEEWAY_S) {
        return refuse("time", "the ID token has expired or is not valid yet", "compare the clocks of both machines");
    }
    if text(claims, "nonce") != Some(expected.nonce) {
        return refuse("nonce", "the ID token belongs to another login", "log in again");
    }
    if text(claims, "sub").is_none() {
        return refuse("subject", "the ID token names nobody", "let the provider add the claim sub");
    }
    Ok(())
}

#[cfg(test)]
mod tests {
    use aws_lc_rs::signature::{Ed25519KeyPair, KeyPair};
    use serde_json::json;

    use super::*;

    /// Returns the step at which a token with this header and these changed claims fails. The provider has key 1.
    fn refusal(header: &Value, changes: &Value, signer: u8) -> Option<&'static str> {
        let pair = |seed| Ed25519KeyPair::from_seed_unchecked(&[seed; 32]).unwrap();
        let mut claims = json!({ "iss": "https://a", "aud": "nacre", "exp": 1_100, "nonce": "n", "sub": "1" });
        claims.as_object_mut().unwrap().extend(changes.as_object().unwrap().clone());
        let message = [header, &claims].map(|part| BASE64.encode(part.to_string())).join(".");
        let token = format!("{message}.{}", BASE64.encode(pair(signer).sign(message.as_bytes())));
        let key = json!({ "kty": "OKP", "crv": "Ed25519", "kid": "k", "x": BASE64.encode(pair(1).public_key()) });
        let algorithms = &["EdDSA", "RS256", "HS256", "none"].map(String::from);
        let expected = Expected { issuer: "https://a", client: "nacre", nonce: "n", algorithms, now_s: 1_000 };
        verify(&token, &[key], &expected).err().map(|failure| failure.step)
    }

    #[test]
    fn a_token_of_another_issuer_audience_time_or_login_is_refused() {
        for (changes, step) in [
            (json!({}), None),
            (json!({ "aud": ["nacre", "b"], "azp": "nacre", "exp": 950, "iat": 1_050 }), None),
            (json!({ "iss": "https://a/" }), Some("issuer")),
            (json!({ "iss": null }), Some("issuer")),
            (json!({ "aud": "b" }), Some("audience")),
            (json!({ "aud": "b", "azp": "nacre" }), Some("audience")),
            (json!({ "aud": ["nacre", "b"] }), Some("audience")),
            (json!({ "azp": "b" }), Some("audience")),
            (json!({ "exp": 940 }), Some("time")),
            (json!({ "exp": null }), Some("time")),
            (json!({ "nbf": 1_061 }), Some("time")),
            (json!({ "nonce": "m" }), Some("nonce")),
            (json!({ "nonce": null }), Some("nonce")),
            (json!({ "sub": "" }), Some("subject")),
        ] {
            assert_eq!(refusal(&json!({ "alg": "EdDSA" }), &changes, 1), step, "{changes}");
        }
    }

    #[test]
    fn a_token_of_another_algorithm_or_key_is_refused() {
        for (header, signer, step) in [
            (json!({ "alg": "EdDSA", "kid": "k" }), 1, None),
            (json!({ "alg": "EdDSA", "kid": "k" }), 2, Some("signature")),
            (json!({ "alg": "EdDSA", "kid": "other" }), 1, Some("signature")),
            (json!({ "alg": "RS256" }), 1, Some("signature")),
            (json!({ "alg": "Ed25519" }), 1, Some("algorithm")),
            (json!({ "alg": "HS256" }), 1, Some("algorithm")),
            (json!({ "alg": "none" }), 1, Some("algorithm")),
            (json!({ "alg": "EdDSA", "crit": ["b64"] }), 1, Some("algorithm")),
        ] {
            assert_eq!(refusal(&header, &json!({}), signer), step, "{header}");
        }
    }
}
