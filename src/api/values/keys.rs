//! Encrypts and decrypts secrets with AES-256-GCM.
//!
//! The key of the cipher and the id of a key are HMAC-SHA256 of two fixed words under the configured bytes. Each secret
//! has a random nonce, and is bound to its namespace and name, so it can't be moved to a name that somebody else may read.

use std::sync::Arc;

use aws_lc_rs::aead::{AES_256_GCM, Aad, LessSafeKey, NONCE_LEN, Nonce, UnboundKey};
use aws_lc_rs::hmac;

use crate::error::{Error, Result};
use crate::model::configuration::Piece;
use crate::model::configuration::value::{KeyId, Sealed, ValueKey, key_id};

/// The keys of this node.
pub(super) struct Keys {
    /// Those of the settings. The first one encrypts.
    configured: Vec<Cipher>,
    /// Those that have left the settings since the start. They still decrypt, so that their secrets can be resealed.
    retired: Vec<Cipher>,
}

type Cipher = (KeyId, Arc<LessSafeKey>);

impl Keys {
    pub(super) fn new(configured: &[Vec<u8>]) -> Self {
        let derive = |bytes: &Vec<u8>| {
            let key = hmac::Key::new(hmac::HMAC_SHA256, bytes);
            let cipher = UnboundKey::new(&AES_256_GCM, hmac::sign(&key, b"nacre secrets cipher").as_ref()).ok()?;
            Some((key_id(bytes)?, Arc::new(LessSafeKey::new(cipher))))
        };
        Self { configured: configured.iter().filter_map(derive).collect(), retired: Vec::new() }
    }

    /// Returns the keys of new settings, with the others of these as retired ones.
    pub(super) fn followed_by(&self, configured: &[Vec<u8>]) -> Self {
        let new = Self::new(configured);
        Self { retired: self.all().filter(|(id, _)| !new.has(*id)).cloned().collect(), ..new }
    }

    fn all(&self) -> impl Iterator<Item = &Cipher> {
        self.configured.iter().chain(&self.retired)
    }

    /// Returns the ids of the keys in the settings.
    pub(super) fn ids(&self) -> impl Iterator<Item = KeyId> {
        self.configured.iter().map(|(id, _)| *id)
    }

    /// Whether the settings have this key.
    pub(super) fn has(&self, id: KeyId) -> bool {
        self.ids().any(|own| own == id)
    }

    pub(super) fn seal(&self, name: &ValueKey, text: &str) -> Result<Sealed> {
        let failed = || Error::Unavailable("the secret can't be encrypted".into());
        let (id, cipher) = self.configured.first().ok_or_else(failed)?;
        let (mut nonce, mut bytes) = ([0; NONCE_LEN], text.as_bytes().to_vec());
        getrandom::fill(&mut nonce).map_err(|_| failed())?;
        let bound = Aad::from(name.as_str());
        cipher
            .seal_in_place_append_tag(Nonce::assume_unique_for_key(nonce), bound, &mut bytes)
            .map_err(|_| failed())?;
        Ok(Sealed { key: *id, bytes: Piece::from([&nonce[..], &bytes].concat()) })
    }

    pub(super) fn open(&self, name: &ValueKey, sealed: &Sealed) -> Option<String> {
        let (_, cipher) = self.all().find(|(id, _)| *id == sealed.key)?;
        let (nonce, rest) = sealed.bytes.as_ref().split_first_chunk::<NONCE_LEN>()?;
        let mut bytes = rest.to_vec();
        let text =
            cipher.open_in_place(Nonce::assume_unique_for_key(*nonce), Aad::from(name.as_str()), &mut bytes).ok()?;
        String::from_utf8(text.to_vec()).ok()
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_secret_only_opens_with_its_key_and_under_its_name() {
        let (old, new, name) = (vec![1; 32], vec![2; 48], ValueKey::new("prod", "password"));
        let sealed = Keys::new(std::slice::from_ref(&old)).seal(&name, "é\n").unwrap();
        let both = Keys::new(&[new.clone(), old]);
        assert_eq!(both.open(&name, &sealed).unwrap(), "é\n");
        assert_eq!(both.open(&ValueKey::new("dev", "password"), &sealed), None);
        assert_eq!(both.open(&ValueKey::new("prod", "other"), &sealed), None);
        assert_eq!(Keys::new(&[new]).open(&name, &sealed), None);
        assert_ne!(both.seal(&name, "é\n").unwrap(), both.seal(&name, "é\n").unwrap());
    }
}
