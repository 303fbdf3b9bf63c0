//! Calculates and checks the signatures of tokens, as a plug-in for the crate `jsonwebtoken`. It only supports HMAC.
//! The plug-ins that come with that crate also contain RSA and elliptic curves, which nacre doesn't need.

use hmac::{Hmac, KeyInit, Mac};
use jsonwebtoken::crypto::{CryptoProvider, JwtSigner, JwtVerifier, KeyUtils};
use jsonwebtoken::errors::{self, ErrorKind};
use jsonwebtoken::signature::{Error as SignatureError, Signer, Verifier};
use jsonwebtoken::{Algorithm, AlgorithmFamily, DecodingKey, EncodingKey};
use sha2::{Sha256, Sha384, Sha512};

/// The functions that `jsonwebtoken` calls to sign and to verify a token.
static PROVIDER: CryptoProvider = CryptoProvider {
    signer_factory: |algorithm, key: &EncodingKey| {
        let hmac = HmacSignature::new(*algorithm, key.family(), key.as_bytes())?;
        Ok(Box::new(hmac) as Box<dyn JwtSigner>)
    },
    verifier_factory: |algorithm, key: &DecodingKey| {
        let hmac = HmacSignature::new(*algorithm, key.family(), key.try_get_as_bytes()?)?;
        Ok(Box::new(hmac) as Box<dyn JwtVerifier>)
    },
    key_utils: KeyUtils::new_unimplemented(),
};

/// Makes the crate `jsonwebtoken` sign and verify tokens with the code in this module. This has to happen before the
/// first token is signed or verified. Further calls have no effect.
pub(crate) fn install() {
    // This returns an error if `install` was called before, which does no harm.
    let _ = PROVIDER.install_default();
}

/// A secret key, ready to sign with one of three hash functions.
enum HmacSignature {
    Sha256(Hmac<Sha256>),
    Sha384(Hmac<Sha384>),
    Sha512(Hmac<Sha512>),
}

impl HmacSignature {
    fn new(algorithm: Algorithm, family: AlgorithmFamily, key: &[u8]) -> errors::Result<Self> {
        if family != AlgorithmFamily::Hmac {
            return Err(ErrorKind::InvalidKeyFormat.into());
        }
        let unusable = |_| ErrorKind::InvalidKeyFormat;
        Ok(match algorithm {
            Algorithm::HS256 => HmacSignature::Sha256(Hmac::new_from_slice(key).map_err(unusable)?),
            Algorithm::HS384 => HmacSignature::Sha384(Hmac::new_from_slice(key).map_err(unusable)?),
            Algorithm::HS512 => HmacSignature::Sha512(Hmac::new_from_slice(key).map_err(unusable)?),
            _ => return Err(ErrorKind::InvalidAlgorithm.into()),
        })
    }

    /// Returns the algorithm name that the header of a token contains.
    fn name(&self) -> Algorithm {
        match self {
            HmacSignature::Sha256(_) => Algorithm::HS256,
            HmacSignature::Sha384(_) => Algorithm::HS384,
            HmacSignature::Sha512(_) => Algorithm::HS512,
        }
    }
}

impl Signer<Vec<u8>> for HmacSignature {
    fn try_sign(&self, message: &[u8]) -> Result<Vec<u8>, SignatureError> {
        Ok(match self {
            HmacSignature::Sha256(mac) => mac.clone().chain_update(message).finalize().into_bytes().to_vec(),
            HmacSignature::Sha384(mac) => mac.clone().chain_update(message).finalize().into_bytes().to_vec(),
            HmacSignature::Sha512(mac) => mac.clone().chain_update(message).finalize().into_bytes().to_vec(),
        })
    }
}

impl Verifier<Vec<u8>> for HmacSignature {
    /// Whether `signature` is the right one for `message`. The comparison takes the same time for every wrong
    /// signature, so an attacker can't find out how much of a forged one is right.
    fn verify(&self, message: &[u8], signature: &Vec<u8>) -> Result<(), SignatureError> {
        let verified = match self {
            HmacSignature::Sha256(mac) => mac.clone().chain_update(message).verify_slice(signature),
            HmacSignature::Sha384(mac) => mac.clone().chain_update(message).verify_slice(signature),
            HmacSignature::Sha512(mac) => mac.clone().chain_update(message).verify_slice(signature),
        };
        verified.map_err(|_| SignatureError::new())
    }
}

impl JwtSigner for HmacSignature {
    fn algorithm(&self) -> Algorithm {
        self.name()
    }
}

impl JwtVerifier for HmacSignature {
    fn algorithm(&self) -> Algorithm {
        self.name()
    }
}
