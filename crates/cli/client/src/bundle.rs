//! The credentials of a user as one line, for a variable of a pipeline.

use std::str::FromStr;

use base64::Engine as _;
use base64::engine::general_purpose::URL_SAFE_NO_PAD;
use serde::{Deserialize, Serialize};

use crate::TlsIdentity;

/// Names the version of the encoding, and lets secret scanners find a bundle.
const PREFIX: &str = "drover1.";

/// Everything that a client needs to reach a cluster as a user: the value of `DROVER_CREDENTIALS`.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct Bundle {
    /// The managers, as `HOST:PORT`.
    pub addresses: Vec<String>,
    pub tls: TlsIdentity,
}

/// An error in parsing a bundle. It does not contain the text, which is secret.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
#[error(
    "the credentials are empty or incomplete: expected the line that `drover user create --bundle` prints"
)]
pub struct InvalidBundle;

impl Bundle {
    /// Returns one line that needs no quotes.
    pub fn encode(&self) -> String {
        let json = serde_json::to_vec(self).expect("a bundle consists of strings");
        format!("{PREFIX}{}", URL_SAFE_NO_PAD.encode(json))
    }

    /// Returns the addresses as `tcp://HOST:PORT`.
    pub fn urls(&self) -> Vec<String> {
        self.addresses.iter().map(|address| format!("tcp://{address}")).collect()
    }
}

impl FromStr for Bundle {
    type Err = InvalidBundle;

    fn from_str(text: &str) -> Result<Self, InvalidBundle> {
        // Copying from a terminal may add line breaks.
        let text: String = text.split_whitespace().collect();
        let json = text.strip_prefix(PREFIX).and_then(|encoded| URL_SAFE_NO_PAD.decode(encoded).ok());
        json.and_then(|json| serde_json::from_slice(&json).ok()).ok_or(InvalidBundle)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn bundle_is_one_word_and_has_to_be_complete() {
        let tls = TlsIdentity { ca: "a\nb".into(), certificate: "c".into(), key: "secret".into() };
        let bundle = Bundle { addresses: vec!["m1:2376".into()], tls };

        let line = bundle.encode();

        assert!(line.chars().all(|c| c.is_ascii_alphanumeric() || "._-".contains(c)));
        assert!(!format!("{bundle:?}").contains("secret"));
        assert_eq!(format!("{line}\r\n").parse::<Bundle>(), Ok(bundle));
        assert_eq!(line[..line.len() - 4].parse::<Bundle>(), Err(InvalidBundle));
    }
}
