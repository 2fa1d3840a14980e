//! Encryption at rest with AES-256-GCM: one data key per directory, one key per file derived with HKDF, one
//! random nonce per frame.

use std::path::Path;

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
const KEY_FILE: &str = "data.key";
/// The file with the key that replaces it, until no file uses the former one.
const NEXT_KEY_FILE: &str = "data-next.key";
/// The files of a manager's directory that are read and written through its key store.
pub const KEY_FILES: [&str; 2] = [KEY_FILE, NEXT_KEY_FILE];

/// The data key of a directory.
#[derive(Clone)]
pub(crate) struct DataKey {
    /// The key of new files.
    current: [u8; KEY_BYTES],
    /// The key that is being replaced, which files may still use.
    former: Option<[u8; KEY_BYTES]>,
}

/// Which data key a file uses.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum KeyVersion {
    Current,
    Former,
}

impl DataKey {
    /// Reads the data key of a directory, or generates it if the directory is empty.
    pub fn open(dir: &Directory, key_store: &KeyStore, has_content: bool) -> Result<Self, Error> {
        let path = dir.path.join(KEY_FILE);
        if !dir.exists(&path)? {
            if has_content {
                let what = "is missing, and the log cannot be decrypted without it: restore it".into();
                return Err(Error::Unsuitable { path, what });
            }
            generate_key(key_store, &path)?;
        }
        let key = read_key(dir, key_store, &path)?;
        let next_path = dir.path.join(NEXT_KEY_FILE);
        if !dir.exists(&next_path)? {
            return Ok(Self { current: key, former: None });
        }
        Ok(Self { current: read_key(dir, key_store, &next_path)?, former: Some(key) })
    }

    /// Returns `true` if files may use a former key.
    pub fn has_former(&self) -> bool {
        self.former.is_some()
    }

    /// Stores a new key, and keeps the present one for reading. There must be no former key.
    pub fn add_next(&mut self, dir: &Directory, key_store: &KeyStore) -> Result<(), Error> {
        let next = generate_key(key_store, &dir.path.join(NEXT_KEY_FILE))?;
        *self = Self { current: next, former: Some(self.current) };
        Ok(())
    }

    /// Removes the former key, which no file may use any more.
    pub fn remove_former(&mut self, dir: &Directory, key_store: &KeyStore) -> Result<(), Error> {
        // An earlier attempt may have renamed a file without making that durable.
        dir.sync()?;
        // Unlike a rename, this can be repeated after an error with an unknown outcome.
        let path = dir.path.join(KEY_FILE);
        key_store.write(&path, &self.current).map_err(Error::io("write", &path))?;
        dir.remove(&dir.path.join(NEXT_KEY_FILE))?;
        dir.sync()?;
        self.former = None;
        Ok(())
    }

    /// Derives the key of a new file with this salt in its header.
    pub fn for_file(&self, salt: &[u8; SALT_BYTES]) -> FileKey {
        derive(&self.current, salt)
    }

    /// Derives the key of an existing file: the one that `decrypts` accepts, or else that of a new file.
    pub fn for_existing_file(
        &self,
        salt: &[u8; SALT_BYTES],
        decrypts: impl Fn(&FileKey) -> bool,
    ) -> (FileKey, KeyVersion) {
        let former = self.former.filter(|former| *former != self.current).map(|former| derive(&former, salt));
        match former.filter(decrypts) {
            Some(key) => (key, KeyVersion::Former),
            None => (self.for_file(salt), KeyVersion::Current),
        }
    }
}

fn generate_key(key_store: &KeyStore, path: &Path) -> Result<[u8; KEY_BYTES], Error> {
    let mut bytes = [0; KEY_BYTES];
    fill(&mut bytes);
    key_store.write(path, &bytes).map_err(Error::io("write", path))?;
    Ok(bytes)
}

fn read_key(dir: &Directory, key_store: &KeyStore, path: &Path) -> Result<[u8; KEY_BYTES], Error> {
    let mode = dir.file_system.metadata(path).map_err(Error::io("inspect", path))?.mode;
    if mode & 0o077 != 0 {
        let what =
            "is readable by others: chmod 600 it, and consider what it protected as compromised".into();
        return Err(Error::Unsuitable { path: path.to_owned(), what });
    }
    let bytes = key_store.read(path).map_err(Error::io("read", path))?;
    let length = bytes.len();
    bytes.try_into().map_err(|_| Error::damaged(path, format!("{length} bytes, not {KEY_BYTES}")))
}

fn derive(data_key: &[u8; KEY_BYTES], salt: &[u8; SALT_BYTES]) -> FileKey {
    let (key, purpose) = (Prk::new_less_safe(HKDF_SHA256, data_key), [b"drover log".as_slice(), salt]);
    let okm = key.expand(&purpose, &AES_256_GCM).expect("the output is one key long");
    FileKey(LessSafeKey::new(UnboundKey::from(okm)))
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
        fill(&mut nonce);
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
