//! Digests, which identify images, layers and blobs.

use std::fmt;
use std::str::FromStr;

use ring::digest::{Context, SHA256, SHA512};
use serde::{Deserialize, Deserializer, Serialize, Serializer};

/// A digest, displayed as `sha256:<64 hex digits>` or `sha512:<128 hex digits>`.
///
/// Content that Drover creates has SHA-256 digests, and only those are used between nodes. SHA-512 occurs in images of
/// other tools.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash, derive_more::Display)]
#[display("{}:{}", self.algorithm(), self.hex())]
pub struct Digest(Hash);

#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash)]
enum Hash {
    Sha256([u8; 32]),
    Sha512([u8; 64]),
}

/// An error of parsing a digest.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
pub enum ParseError {
    #[error("invalid digest {0:?}: expected sha256 followed by a colon and 64 hex digits")]
    Malformed(String),
    /// The algorithm is known, but not implemented.
    #[error("unsupported digest algorithm in {0:?}: use sha256")]
    Unsupported(String),
}

impl Digest {
    /// Computes the SHA-256 digest of a byte slice.
    pub fn of(bytes: &[u8]) -> Self {
        let mut digester = Digester::default();
        digester.update(bytes);
        digester.finish()
    }

    /// Returns the SHA-256 digest with these 32 bytes, or `None` if there are fewer or more.
    pub fn from_bytes(bytes: &[u8]) -> Option<Self> {
        bytes.try_into().ok().map(Hash::Sha256).map(Self)
    }

    /// Parses the 64 lower-case hex digits of a SHA-256 digest.
    pub fn from_hex(text: &str) -> Option<Self> {
        decode_hex(text).map(Hash::Sha256).map(Self)
    }

    /// Parses a digest, and refuses other algorithms than SHA-256.
    pub fn parse_sha256(text: &str) -> Result<Self, ParseError> {
        let digest: Self = text.parse()?;
        if digest.is_sha256() { Ok(digest) } else { Err(ParseError::Unsupported(text.to_owned())) }
    }

    pub fn is_sha256(&self) -> bool {
        matches!(self.0, Hash::Sha256(_))
    }

    /// Returns the name of the algorithm, such as `sha256`.
    pub fn algorithm(&self) -> &'static str {
        match self.0 {
            Hash::Sha256(_) => "sha256",
            Hash::Sha512(_) => "sha512",
        }
    }

    /// Returns a digester with the algorithm of this digest, to verify content.
    pub fn digester(&self) -> Digester {
        match self.0 {
            Hash::Sha256(_) => Digester::default(),
            Hash::Sha512(_) => Digester(Context::new(&SHA512)),
        }
    }

    /// Computes the digest of a byte slice with the algorithm of this digest.
    pub fn recompute(&self, bytes: &[u8]) -> Self {
        let mut digester = self.digester();
        digester.update(bytes);
        digester.finish()
    }

    /// Returns the bytes, without the algorithm.
    pub fn as_bytes(&self) -> &[u8] {
        match &self.0 {
            Hash::Sha256(bytes) => bytes,
            Hash::Sha512(bytes) => bytes,
        }
    }

    /// Returns the hex digits, without the algorithm.
    pub fn hex(&self) -> String {
        hex::encode(self.as_bytes())
    }

    /// Returns the first 12 hex digits, the short form of ids in the CLI.
    pub fn short(&self) -> String {
        format::short_id(&self.hex()).to_owned()
    }
}

/// Computes the digest of a stream; by default with SHA-256.
///
/// Unlike the crate `sha2`, ring uses vector instructions on processors without SHA extensions.
#[derive(Clone)]
pub struct Digester(Context);

impl Default for Digester {
    fn default() -> Self {
        Self(Context::new(&SHA256))
    }
}

impl Digester {
    pub fn update(&mut self, bytes: &[u8]) {
        self.0.update(bytes);
    }

    pub fn finish(self) -> Digest {
        let output = self.0.finish();
        let bytes = output.as_ref();
        let hash = bytes.try_into().map(Hash::Sha256).or_else(|_| bytes.try_into().map(Hash::Sha512));
        Digest(hash.expect("the algorithm is SHA-256 or SHA-512"))
    }
}

impl fmt::Debug for Digester {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_tuple("Digester").field(self.0.algorithm()).finish()
    }
}

fn decode_hex<const N: usize>(text: &str) -> Option<[u8; N]> {
    let mut bytes = [0; N];
    hex::decode_to_slice(text, &mut bytes).ok()?;
    (!text.bytes().any(|byte| byte.is_ascii_uppercase())).then_some(bytes)
}

impl FromStr for Digest {
    type Err = ParseError;

    fn from_str(text: &str) -> Result<Self, ParseError> {
        let hash = match text.split_once(':') {
            Some(("sha256", hex)) => decode_hex(hex).map(Hash::Sha256),
            Some(("sha512", hex)) => decode_hex(hex).map(Hash::Sha512),
            Some(("sha384" | "blake3", _)) => return Err(ParseError::Unsupported(text.to_owned())),
            Some(_) | None => None,
        };
        hash.map(Self).ok_or_else(|| ParseError::Malformed(text.to_owned()))
    }
}

impl fmt::Debug for Digest {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        fmt::Display::fmt(self, f)
    }
}

impl Serialize for Digest {
    fn serialize<S: Serializer>(&self, serializer: S) -> Result<S::Ok, S::Error> {
        serializer.collect_str(self)
    }
}

impl<'de> Deserialize<'de> for Digest {
    fn deserialize<D: Deserializer<'de>>(deserializer: D) -> Result<Self, D::Error> {
        let text = String::deserialize(deserializer)?;
        text.parse().map_err(serde::de::Error::custom)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn digest_round_trips() {
        let digest = Digest::of(b"");

        assert_eq!(
            digest.to_string(),
            "sha256:e3b0c44298fc1c149afbf4c8996fb92427ae41e4649b934ca495991b7852b855"
        );
        assert_eq!(digest.to_string().parse(), Ok(digest));
        assert_eq!(digest.short(), "e3b0c44298fc");
    }

    #[test]
    fn digest_of_a_stream_does_not_depend_on_its_chunks() {
        // The long message of FIPS 180-2, appendix B.3.
        let message = vec![b'a'; 1_000_000];
        let expected = "cdc76e5c9914fb9281a1c7e284d73e67f1809a48a497200e046d39ccc7112cd0";

        for chunk_bytes in [1, 63, 64, 65, message.len()] {
            let mut digester = Digester::default();
            message.chunks(chunk_bytes).for_each(|chunk| digester.update(chunk));

            assert_eq!(digester.finish().hex(), expected, "chunks of {chunk_bytes} bytes");
        }
    }

    #[test]
    fn invalid_digests_are_refused() {
        for text in ["", "sha256", "sha256:", "sha256:zz", &format!("sha256:{}", "A".repeat(64)), "md5:00"] {
            assert!(matches!(text.parse::<Digest>(), Err(ParseError::Malformed(_))), "{text}");
        }
        assert!(matches!("blake3:00".parse::<Digest>(), Err(ParseError::Unsupported(_))));
    }

    #[test]
    fn sha512_digest_verifies_content_with_its_algorithm() {
        let text = "sha512:cf83e1357eefb8bdf1542850d66d8007d620e4050b5715dc83f4a921d36ce9ce\
                    47d0d13c5d85f2b0ff8318d2877eec2f63b931bd47417a81a538327af927da3e";

        let digest: Digest = text.parse().unwrap();

        assert_eq!(digest.to_string(), text);
        assert_eq!(digest.recompute(b""), digest);
        assert_ne!(digest.recompute(b"x"), digest);
        assert!(matches!(Digest::parse_sha256(text), Err(ParseError::Unsupported(_))));
        assert!(matches!(text[..71].parse::<Digest>(), Err(ParseError::Malformed(_))));
    }
}
