//! Encryption with a passphrase: Argon2id (RFC 9106) derives a key for ChaCha20-Poly1305 (RFC 8439).

use argon2::{Algorithm, Argon2, Params, Version};
use base64::Engine as _;
use base64::engine::general_purpose::STANDARD;
use ring::aead::{Aad, CHACHA20_POLY1305, LessSafeKey, NONCE_LEN, Nonce, UnboundKey};
use serde::{Deserialize, Serialize};

use crate::{OpenError, Passphrase};

/// The size of the authentication tag at the end of a ciphertext.
pub(crate) const TAG_BYTES: usize = 16;
const KEY_BYTES: usize = 32;
/// The limits of the parameters in a file, which are used before anything is authenticated.
const MEMORY_KIB_MAX: u32 = 256 << 10;
const ITERATIONS_MAX: u32 = 16;
const LANES_MAX: u32 = 16;

/// The parameters of Argon2id.
#[derive(Debug, Clone, Serialize, Deserialize)]
pub(crate) struct KdfParameters {
    pub memory_kib: u32,
    pub iterations: u32,
    pub lanes: u32,
    /// The bytes of this text are the salt.
    pub salt: String,
}

impl KdfParameters {
    /// Returns the second recommendation of RFC 9106 with a random salt. The first one needs 2 GiB.
    pub fn generate() -> Self {
        Self {
            memory_kib: 64 << 10,
            iterations: 3,
            lanes: 4,
            salt: STANDARD.encode(rand::random::<[u8; 18]>()),
        }
    }

    pub fn derive_key(&self, passphrase: &Passphrase) -> Result<Key, OpenError> {
        let Self { memory_kib, iterations, lanes, ref salt } = *self;
        if memory_kib > MEMORY_KIB_MAX || iterations > ITERATIONS_MAX || lanes > LANES_MAX {
            return Err(OpenError::Header(format!(
                "its key derivation asks for {memory_kib} KiB, {iterations} iterations and {lanes} lanes, and the \
                 limits are {MEMORY_KIB_MAX}, {ITERATIONS_MAX} and {LANES_MAX}"
            )));
        }
        let invalid = |error: argon2::Error| OpenError::Header(format!("key derivation: {error}"));
        let parameters = Params::new(memory_kib, iterations, lanes, Some(KEY_BYTES)).map_err(invalid)?;
        let mut blocks = vec![argon2::Block::default(); parameters.block_count()];
        let mut key = [0; KEY_BYTES];
        Argon2::new(Algorithm::Argon2id, Version::V0x13, parameters)
            .hash_password_into_with_memory(passphrase.as_bytes(), salt.as_bytes(), &mut key, &mut blocks)
            .map_err(invalid)?;
        let key = UnboundKey::new(&CHACHA20_POLY1305, &key).expect("the key has the length of the cipher");
        Ok(Key(LessSafeKey::new(key)))
    }
}

/// The key of one backup. Its salt is random and it encrypts once, so that the nonce can be constant.
pub(crate) struct Key(LessSafeKey);

impl Key {
    /// Encrypts in place, and appends the tag, which also authenticates the header.
    pub fn encrypt(self, header: &[u8], plaintext: &mut Vec<u8>) {
        self.0
            .seal_in_place_append_tag(nonce(), Aad::from(header), plaintext)
            .expect("the state is smaller than the cipher's limit of 256 GiB");
    }

    /// Decrypts in place, and returns the plaintext.
    pub fn decrypt<'a>(self, header: &[u8], ciphertext: &'a mut [u8]) -> Result<&'a [u8], OpenError> {
        let plaintext = self.0.open_in_place(nonce(), Aad::from(header), ciphertext);
        Ok(plaintext.map_err(|_| OpenError::WrongPassphrase)?)
    }
}

fn nonce() -> Nonce {
    Nonce::assume_unique_for_key([0; NONCE_LEN])
}
