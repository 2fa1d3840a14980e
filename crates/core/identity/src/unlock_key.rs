//! The unlock key of managers in a cluster with autolock.

use std::fmt;
use std::str::FromStr;

use base64::Engine;
use base64::engine::general_purpose::STANDARD_NO_PAD;
use ring::aead::{AES_256_GCM, Aad, LessSafeKey, NONCE_LEN, Nonce, UnboundKey};

const PREFIX: &str = "SWMKEY-1-";
const KEY_BYTES: usize = 32;

/// The key with which managers are unlocked after a restart, in Swarm's format: `SWMKEY-1-` and 43
/// characters.
#[derive(Clone, PartialEq, Eq)]
pub struct UnlockKey([u8; KEY_BYTES]);

/// An error returned when parsing an [`UnlockKey`].
#[derive(Debug, Clone, Copy, PartialEq, Eq, thiserror::Error)]
#[error("invalid key: an unlock key must be {PREFIX} followed by 43 characters")]
pub struct InvalidUnlockKey;

impl UnlockKey {
    pub fn generate() -> Self {
        Self(rand::random())
    }

    /// Returns a digest that identifies the key without revealing it.
    pub fn digest(&self) -> Vec<u8> {
        let input = [b"drover unlock key".as_slice(), &self.0].concat();
        ring::digest::digest(&ring::digest::SHA256, &input).as_ref().to_vec()
    }

    /// Encrypts data with AES-256-GCM.
    pub(crate) fn encrypt(&self, plaintext: &[u8]) -> Vec<u8> {
        let nonce: [u8; NONCE_LEN] = rand::random();
        let mut encrypted = plaintext.to_vec();
        self.cipher()
            .seal_in_place_append_tag(Nonce::assume_unique_for_key(nonce), Aad::empty(), &mut encrypted)
            .expect("a key file is far below the cipher's 64 GiB");
        [nonce.as_slice(), &encrypted].concat()
    }

    /// Decrypts data, or returns `None` if it was encrypted with another key.
    pub(crate) fn decrypt(&self, encrypted: &[u8]) -> Option<Vec<u8>> {
        let (nonce, rest) = encrypted.split_first_chunk::<NONCE_LEN>()?;
        let mut buffer = rest.to_vec();
        let nonce = Nonce::assume_unique_for_key(*nonce);
        let length = self.cipher().open_in_place(nonce, Aad::empty(), &mut buffer).ok()?.len();
        buffer.truncate(length);
        Some(buffer)
    }

    fn cipher(&self) -> LessSafeKey {
        LessSafeKey::new(UnboundKey::new(&AES_256_GCM, &self.0).expect("the key has the cipher's length"))
    }
}

impl fmt::Display for UnlockKey {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{PREFIX}{}", STANDARD_NO_PAD.encode(self.0))
    }
}

/// Omits the key, so that it cannot be logged.
impl fmt::Debug for UnlockKey {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("UnlockKey")
    }
}

impl FromStr for UnlockKey {
    type Err = InvalidUnlockKey;

    fn from_str(text: &str) -> Result<Self, InvalidUnlockKey> {
        let digits = text.strip_prefix(PREFIX).ok_or(InvalidUnlockKey)?;
        let bytes = STANDARD_NO_PAD.decode(digits).map_err(|_| InvalidUnlockKey)?;
        bytes.try_into().map(Self).map_err(|_| InvalidUnlockKey)
    }
}
