//! Passphrases, as users type them and as editors save them.

use std::fmt;
use std::fs::File;
use std::io::Read;
use std::path::Path;

use base64::Engine as _;
use base64::engine::general_purpose::STANDARD;
use text_file::BYTE_ORDER_MARK;

use crate::PassphraseError;

/// A passphrase without a byte order mark, surrounding white space and carriage returns before line feeds.
///
/// These rules are part of the format: a passphrase that opens a backup must do so in every later version.
#[derive(Clone, PartialEq, Eq)]
pub struct Passphrase(String);

impl Passphrase {
    /// The size limit of the input.
    pub const BYTES_MAX: usize = 4096;
    /// The header with the passphrase in requests of the Engine API.
    pub const HEADER: &str = "X-Backup-Passphrase";

    /// Parses text in UTF-8, or in UTF-16 with a byte order mark, which Windows PowerShell writes.
    pub fn parse(bytes: &[u8]) -> Result<Self, PassphraseError> {
        if bytes.len() > Self::BYTES_MAX {
            return Err(PassphraseError::TooLong);
        }
        let text = text_file::decode_with_null(bytes).ok_or(PassphraseError::NotText)?;
        let text =
            text.trim_matches(|character: char| character.is_whitespace() || character == BYTE_ORDER_MARK);
        if text.is_empty() {
            return Err(PassphraseError::Empty);
        }
        let lines: Vec<&str> = text.split('\n').map(|line| line.trim_end_matches('\r')).collect();
        Ok(Self(lines.join("\n")))
    }

    /// Reads a file, which may be a pipe.
    pub fn read(path: &Path) -> Result<Self, PassphraseError> {
        let mut bytes = Vec::new();
        File::open(path)?.take(Self::BYTES_MAX as u64 + 1).read_to_end(&mut bytes)?;
        Self::parse(&bytes)
    }

    /// Parses the value of [`HEADER`](Self::HEADER).
    pub fn from_header(value: &[u8]) -> Result<Self, PassphraseError> {
        Self::parse(&STANDARD.decode(value).map_err(|_| PassphraseError::NotBase64)?)
    }

    /// Returns the value of [`HEADER`](Self::HEADER).
    pub fn to_header(&self) -> String {
        STANDARD.encode(&self.0)
    }

    /// Returns the text.
    pub fn as_str(&self) -> &str {
        &self.0
    }

    pub(crate) fn as_bytes(&self) -> &[u8] {
        self.0.as_bytes()
    }
}

/// Omits the text, so that it cannot be logged.
impl fmt::Debug for Passphrase {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("Passphrase")
    }
}

#[cfg(test)]
mod tests {
    use proptest::prelude::*;
    use proptest::test_runner::RngSeed;

    use super::*;

    #[test]
    fn way_of_saving_a_passphrase_does_not_change_it() {
        let utf16 = |bytes: fn(u16) -> [u8; 2]| "\u{feff}grün 7\r\n".encode_utf16().flat_map(bytes).collect();
        let texts = ["grün 7", "grün 7\n", "grün 7\r\n", "\u{feff}grün 7\r\n\r\n", " grün 7 \n"];
        let files =
            texts.map(Vec::from).into_iter().chain([utf16(u16::to_le_bytes), utf16(u16::to_be_bytes)]);

        for file in files {
            assert_eq!(Passphrase::parse(&file).unwrap().0, "grün 7", "{file:?}");
        }
    }

    #[test]
    fn all_lines_of_a_file_count() {
        assert_eq!(Passphrase::parse(b"first\r\nsecond\r\n").unwrap().0, "first\nsecond");
    }

    #[test]
    fn unusual_characters_stay_part_of_a_passphrase() {
        for text in ["a\0b\0", "a\u{fffd}", "a\u{feff}b"] {
            let file = format!("\u{feff}\u{feff}{text}\n\u{feff}");

            assert_eq!(Passphrase::parse(file.as_bytes()).unwrap().0, text);
        }
    }

    #[test]
    fn unsuitable_input_is_named() {
        let message = |bytes: &[u8]| Passphrase::parse(bytes).unwrap_err().to_string();

        assert_eq!(message("\u{feff} \r\n".as_bytes()), "the passphrase is empty");
        assert!(message(b"gr\xfcn").contains("not text in UTF-8"));
        assert!(message(b"\xff\xfea").contains("not text in UTF-8"));
        assert!(matches!(Passphrase::read(Path::new("/dev/zero")), Err(PassphraseError::TooLong)));
    }

    proptest! {
        #![proptest_config(ProptestConfig { rng_seed: RngSeed::Fixed(1), ..ProptestConfig::default() })]

        /// The client and the daemon both parse it.
        #[test]
        fn passphrase_passes_the_api_unchanged(text in "[a\u{e9} \t\r\n\u{feff}]{0,12}") {
            if let Ok(passphrase) = Passphrase::parse(text.as_bytes()) {
                let received = Passphrase::from_header(passphrase.to_header().as_bytes()).unwrap();
                prop_assert_eq!(received.0, passphrase.0);
            }
        }
    }
}
