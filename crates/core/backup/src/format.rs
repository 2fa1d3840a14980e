//! The format of backup files.
//!
//! ```text
//! drover-backup\n
//! {"format":1,"version":"0.1.0","created_at":"…","argon2id":{…},"ciphertext_bytes":N}\n
//! N bytes     the state as `wire::snapshot`, encrypted; the two lines are the associated data
//! 32 bytes    SHA-256 of all that precedes
//! ```
//!
//! The checksum protects against nobody. It tells a damaged file from a wrong passphrase, which the cipher cannot.
//! Later formats keep both lines with `format`, `version` and `ciphertext_bytes`, and the checksum, so that every version
//! can tell a newer file from a damaged one.

use std::io::Read;

use engine_json::Time;
use ring::digest::{SHA256, SHA256_OUTPUT_LEN, digest};
use serde::{Deserialize, Serialize};

use crate::encryption::{KdfParameters, TAG_BYTES};
use crate::{Backup, OpenError, Passphrase};

pub(crate) const MAGIC: &[u8] = b"drover-backup\n";
/// The format that this version writes.
const FORMAT: u32 = 1;
const HEADER_BYTES_MAX: usize = 4096;
/// The size limit of a file: twice that of the snapshots that managers exchange.
pub const FILE_BYTES_MAX: usize = 2 << 30;
/// The number of bytes by which the kind of a file is recognized.
const SIGNATURE_BYTES: u64 = 512;

/// The fields of the header that all formats have.
#[derive(Deserialize)]
struct CommonHeader {
    format: u32,
    version: String,
    ciphertext_bytes: u64,
}

#[derive(Debug, Serialize, Deserialize)]
struct Header {
    format: u32,
    /// The version of Drover that wrote the file.
    version: String,
    created_at: Time,
    argon2id: KdfParameters,
    ciphertext_bytes: u64,
}

/// The content of a backup file that is complete, has a correct checksum and a format that this version reads.
#[derive(Debug)]
pub struct EncryptedBackup {
    bytes: Vec<u8>,
    header: Header,
    ciphertext_start: usize,
}

impl EncryptedBackup {
    /// Encrypts a backup. The key derivation blocks for a fraction of a second.
    pub fn new(backup: &Backup, passphrase: &Passphrase) -> Self {
        Self::with_parameters(backup, passphrase, KdfParameters::generate())
    }

    /// Encrypts a backup with a key that is fast to derive, and therefore easy to guess.
    #[cfg(any(test, feature = "simulation"))]
    pub fn with_weak_key(backup: &Backup, passphrase: &Passphrase) -> Self {
        let cheapest = KdfParameters { memory_kib: 8, iterations: 1, lanes: 1, salt: "saltsalt".into() };
        Self::with_parameters(backup, passphrase, cheapest)
    }

    pub(crate) fn created_at(&self) -> Time {
        self.header.created_at
    }

    pub(crate) fn with_parameters(backup: &Backup, passphrase: &Passphrase, argon2id: KdfParameters) -> Self {
        let mut state = wire::snapshot::encode(&backup.state);
        let key = argon2id.derive_key(passphrase).expect("our own parameters are valid");
        let Backup { created_at, version, state: _ } = backup;
        let header = Header {
            format: FORMAT,
            version: version.clone(),
            created_at: *created_at,
            argon2id,
            ciphertext_bytes: (state.len() + TAG_BYTES) as u64,
        };
        let json = serde_json::to_vec(&header).expect("the header has only numbers and texts");
        let mut bytes = [MAGIC, &json, b"\n"].concat();
        let ciphertext_start = bytes.len();
        key.encrypt(&bytes, &mut state);
        bytes.reserve_exact(state.len() + SHA256_OUTPUT_LEN);
        bytes.append(&mut state);
        Self { bytes: with_checksum(bytes), header, ciphertext_start }
    }

    /// Reads a backup. Of another kind of file, only the start is read.
    pub fn read(mut input: impl Read) -> Result<Self, OpenError> {
        let mut bytes = Vec::new();
        input.by_ref().take(SIGNATURE_BYTES).read_to_end(&mut bytes)?;
        check_magic(&bytes)?;
        input.take(FILE_BYTES_MAX as u64).read_to_end(&mut bytes)?;
        Self::parse(bytes)
    }

    /// Checks all that can be checked without the passphrase.
    pub fn parse(bytes: Vec<u8>) -> Result<Self, OpenError> {
        check_magic(&bytes)?;
        if bytes.len() > FILE_BYTES_MAX {
            return Err(OpenError::TooLarge);
        }
        let size_bytes = bytes.len() as u64;
        let rest = bytes.get(MAGIC.len()..).unwrap_or_default();
        let Some(length) = rest.iter().take(HEADER_BYTES_MAX).position(|byte| *byte == b'\n') else {
            return Err(match rest.len() < HEADER_BYTES_MAX && rest.is_ascii() {
                true => OpenError::Truncated { size_bytes, expected_bytes: None },
                false => OpenError::Damaged,
            });
        };
        let (json, ciphertext_start) = (&rest[..length], MAGIC.len() + length + 1);
        let common: CommonHeader = serde_json::from_slice(json).map_err(|_| OpenError::Damaged)?;
        let expected = common.ciphertext_bytes.saturating_add((ciphertext_start + SHA256_OUTPUT_LEN) as u64);
        if size_bytes < expected {
            return Err(OpenError::Truncated { size_bytes, expected_bytes: Some(expected) });
        }
        let (content, checksum) = bytes.split_at(bytes.len() - SHA256_OUTPUT_LEN);
        if size_bytes > expected || digest(&SHA256, content).as_ref() != checksum {
            return Err(OpenError::Damaged);
        }
        if common.format > FORMAT {
            let version = common.version.escape_debug().to_string();
            return Err(OpenError::NewerFormat { format: common.format, known: FORMAT, version });
        }
        let header = serde_json::from_slice(json).map_err(|error| OpenError::Header(error.to_string()))?;
        Ok(Self { bytes, header, ciphertext_start })
    }

    /// Decrypts the backup, and decodes every object. The key derivation blocks for a fraction of a second.
    pub fn open(&self, passphrase: &Passphrase) -> Result<Backup, OpenError> {
        let key = self.header.argon2id.derive_key(passphrase)?;
        let content = &self.bytes[..self.bytes.len() - SHA256_OUTPUT_LEN];
        let (header, ciphertext) = content.split_at(self.ciphertext_start);
        let version = self.header.version.clone();
        let state = wire::snapshot::envelope::decode(key.decrypt(header, &mut ciphertext.to_vec())?)
            .map_err(|source| OpenError::State { version: version.clone(), source })?;
        state.cluster().ok_or(OpenError::NoCluster)?;
        Ok(Backup { created_at: self.header.created_at, version, state })
    }

    pub fn as_bytes(&self) -> &[u8] {
        &self.bytes
    }

    pub fn into_bytes(self) -> Vec<u8> {
        self.bytes
    }
}

fn with_checksum(mut content: Vec<u8>) -> Vec<u8> {
    let checksum = digest(&SHA256, &content);
    content.extend_from_slice(checksum.as_ref());
    content
}

/// Refuses other kinds of files, with a hint for those that are likely to be taken for a backup.
fn check_magic(start: &[u8]) -> Result<(), OpenError> {
    let hint = match start {
        [] => return Err(OpenError::Empty),
        _ if start.starts_with(MAGIC) || MAGIC.starts_with(start) => return Ok(()),
        _ if start.starts_with(b"drover-backup\r") => return Err(OpenError::ConvertedLineEndings),
        [0x1f, 0x8b, ..] => ": it is compressed with gzip, so unpack it first",
        _ if start.get(257..262) == Some(b"ustar") => {
            ": it is a tar archive. A copy of the directory `swarm` is restored by extracting it into the data root"
        }
        _ => "",
    };
    Err(OpenError::Foreign { hint })
}

#[cfg(test)]
mod tests {
    use proptest::prelude::*;
    use proptest::test_runner::RngSeed;

    use super::*;
    use crate::samples::{backup, encrypted, passphrase};

    fn open(bytes: &[u8]) -> Result<Backup, OpenError> {
        EncryptedBackup::read(bytes)?.open(&passphrase())
    }

    /// Returns the sample with a replacement in its header, and a correct checksum.
    fn with_header(from: &str, to: &str) -> Vec<u8> {
        let EncryptedBackup { bytes, ciphertext_start, header: _ } = encrypted();
        let (header, ciphertext) = bytes[..bytes.len() - SHA256_OUTPUT_LEN].split_at(ciphertext_start);
        let header = str::from_utf8(header).unwrap();
        assert!(header.contains(from), "{header}");
        with_checksum([header.replace(from, to).as_bytes(), ciphertext].concat())
    }

    #[test]
    fn backup_opens_with_its_passphrase_only() {
        let encrypted = EncryptedBackup::new(&backup(), &passphrase());

        let wrong = encrypted.open(&Passphrase::parse(b"Correct horse").unwrap());

        assert_eq!(open(encrypted.as_bytes()).unwrap(), backup());
        assert!(matches!(wrong, Err(OpenError::WrongPassphrase)), "{wrong:?}");
        assert!(!encrypted.as_bytes().windows(7).any(|bytes| bytes == b"default"), "the cluster's name");
    }

    #[test]
    fn each_backup_has_its_own_salt() {
        assert_ne!(KdfParameters::generate().salt, KdfParameters::generate().salt);
    }

    #[test]
    fn backup_that_ends_early_is_truncated() {
        let bytes = encrypted().into_bytes();

        for length in 1..bytes.len() {
            let result = open(&bytes[..length]);
            assert!(matches!(result, Err(OpenError::Truncated { .. })), "{length}: {result:?}");
        }
    }

    #[test]
    fn damage_is_not_taken_for_a_wrong_passphrase_or_a_newer_format() {
        let bytes = encrypted().into_bytes();

        for index in MAGIC.len()..bytes.len() {
            let mut damaged = bytes.clone();
            damaged[index] ^= 2;
            let result = open(&damaged);
            // The length in the header may be what is damaged.
            assert!(
                matches!(result, Err(OpenError::Damaged | OpenError::Truncated { .. })),
                "{index}: {result:?}"
            );
        }
        assert!(matches!(open(&[&bytes[..], b"\n"].concat()), Err(OpenError::Damaged)));
    }

    #[test]
    fn header_is_authenticated() {
        assert!(matches!(open(&with_header("2026-03", "2027-03")), Err(OpenError::WrongPassphrase)));
    }

    #[test]
    fn newer_format_names_the_version_that_reads_it() {
        let current = format!(r#""format":1,"version":"{}","created_at""#, backup().version);

        let error = open(&with_header(&current, r#""format":2,"version":"7.1.0","other""#)).unwrap_err();

        assert_eq!(
            error.to_string(),
            "the backup has format 2, and this version reads up to 1: use Drover 7.1.0 or later, which wrote it"
        );
    }

    #[test]
    fn key_derivation_of_a_file_is_limited() {
        for (from, to) in [
            (r#""memory_kib":8"#, r#""memory_kib":4000000000"#),
            (r#""memory_kib":8"#, r#""memory_kib":0"#),
            (r#""iterations":1"#, r#""iterations":4000000000"#),
            (r#""lanes":1"#, r#""lanes":4000000000"#),
            (r#""lanes":1"#, r#""lanes":0"#),
            ("saltsalt", ""),
        ] {
            let error = open(&with_header(from, to)).unwrap_err().to_string();
            assert!(error.contains("key derivation"), "{to}: {error}");
        }
    }

    #[test]
    fn other_files_are_named() {
        let tar = [&[0; 257][..], b"ustar"].concat();

        for (bytes, expected) in [
            (&b""[..], "the file is empty"),
            (b"services:\n", "is not a backup made by"),
            (b"\x1f\x8b\x08", "compressed with gzip"),
            (&tar, "it is a tar archive"),
            (b"drover-backup\r\n{", "line endings"),
        ] {
            let error = open(bytes).unwrap_err().to_string();
            assert!(error.contains(expected), "{error}");
        }
        assert!(matches!(EncryptedBackup::read(std::io::repeat(0)), Err(OpenError::Foreign { .. })));
    }

    proptest! {
        #![proptest_config(ProptestConfig { rng_seed: RngSeed::Fixed(1), ..ProptestConfig::default() })]

        #[test]
        fn no_length_or_content_causes_a_panic(length in prop_oneof![0..40u64, any::<u64>()], rest in any::<Vec<u8>>()) {
            let EncryptedBackup { header, .. } = encrypted();
            let json = serde_json::to_vec(&Header { ciphertext_bytes: length, ..header }).unwrap();
            let ciphertext = &rest[..rest.len().min(length as usize)];

            prop_assert!(open(&with_checksum([MAGIC, &json, b"\n", ciphertext].concat())).is_err());
            prop_assert!(open(&[MAGIC, &rest].concat()).is_err());
        }
    }

    #[test]
    fn backup_above_2_gib_is_refused() {
        // Only the first page is written, so that the others take no memory.
        let mut bytes = vec![0; (2 << 30) + 1];
        bytes[..MAGIC.len()].copy_from_slice(MAGIC);

        let result = EncryptedBackup::parse(bytes).map(drop);

        assert!(matches!(result, Err(OpenError::TooLarge)), "{result:?}");
    }
}
