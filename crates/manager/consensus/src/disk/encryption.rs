//! Encryption at rest with AES-256-GCM: one data key per directory, one key per file derived with HKDF, one
//! random nonce per frame.

use identity::KeyStore;
use ring::aead::{AES_256_GCM, Aad, LessSafeKey, NONCE_LEN, Nonce, UnboundKey};
use ring::hkdf::{HKDF_SHA256, Prk};
use ring::rand::{SecureRandom, SystemRandom};

use super::Error;
use super::file::Directory;

/// The size of the random salt in a file's header, from which the key of the file is derived.
pub(crate) const SALT_BYTES: usize = 32;
/// The size that encryption adds to the plaintext: the nonce before it and the tag after it.
pub(crate) const OVERHEAD_BYTES: usize = NONCE_LEN + 16;

const KEY_BYTES: usize = 32;
/// The file with the data key in a manager's directory.
pub const KEY_FILE: &str = "data.key";

/// The data key of a directory.
#[derive(Clone)]
pub(crate) struct DataKey(Prk);

impl DataKey {
    /// Reads the data key of a directory, or generates it if the directory is empty.
    pub fn open(dir: &Directory, key_store: &KeyStore, has_content: bool) -> Result<Self, Error> {
        let path = dir.path.join(KEY_FILE);
        if !dir.exists(&path)? {
            if has_content {
                let what = "is gone, and what it encrypted cannot be read without it: put it back".into();
                return Err(Error::Unsuitable { path, what });
            }
            let mut bytes = [0; KEY_BYTES];
            fill(&mut bytes);
            key_store.write(&path, &bytes).map_err(Error::io("write", &path))?;
        }
        let mode = dir.file_system.metadata(&path).map_err(Error::io("inspect", &path))?.mode;
        if mode & 0o077 != 0 {
            let what =
                "is readable by others: chmod 600 it, and consider what it protected as compromised".into();
            return Err(Error::Unsuitable { path, what });
        }
        let bytes = key_store.read(&path).map_err(Error::io("read", &path))?;
        if bytes.len() != KEY_BYTES {
            return Err(Error::damaged(&path, format!("{} bytes, not {KEY_BYTES}", bytes.len())));
        }
        Ok(Self(Prk::new_less_safe(HKDF_SHA256, &bytes)))
    }

    /// Derives the key of the file with this salt in its header.
    pub fn for_file(&self, salt: &[u8; SALT_BYTES]) -> FileKey {
        let purpose = [b"drover log".as_slice(), salt];
        let okm = self.0.expand(&purpose, &AES_256_GCM).expect("the output is one key long");
        FileKey(LessSafeKey::new(UnboundKey::from(okm)))
    }
}

/// Fills a buffer with random bytes from the operating system.
pub(crate) fn fill(bytes: &mut [u8]) {
    SystemRandom::new().fill(bytes).expect("the kernel gives random bytes to every process");
}

/// The key of one file.
pub(crate) struct FileKey(LessSafeKey);

impl FileKey {
    /// Encrypts a frame and appends nonce, ciphertext and tag to `out`. The tag authenticates the sequence
    /// number too, so that frames cannot be reordered.
    pub fn seal(&self, sequence: u64, plain: &[u8], output: &mut Vec<u8>) {
        let mut nonce = [0; NONCE_LEN];
        if !mutant::is_active("constant-nonce") {
            fill(&mut nonce);
        }
        output.extend_from_slice(&nonce);
        let start = output.len();
        output.extend_from_slice(plain);
        let tag = self
            .0
            .seal_in_place_separate_tag(
                Nonce::assume_unique_for_key(nonce),
                Aad::from(sequence.to_le_bytes()),
                &mut output[start..],
            )
            .expect("a frame is far below the cipher's 64 GiB");
        output.extend_from_slice(tag.as_ref());
    }

    /// Decrypts a frame, or returns `None` if it was not encrypted with this key and sequence number.
    pub fn open(&self, sequence: u64, ciphertext: &[u8]) -> Option<Vec<u8>> {
        let (nonce, rest) = ciphertext.split_first_chunk::<NONCE_LEN>()?;
        let mut buffer = rest.to_vec();
        let plain = self
            .0
            .open_in_place(
                Nonce::assume_unique_for_key(*nonce),
                Aad::from(sequence.to_le_bytes()),
                &mut buffer,
            )
            .ok()?
            .len();
        buffer.truncate(plain);
        Some(buffer)
    }
}
