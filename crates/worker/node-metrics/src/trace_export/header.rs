//! Headers for a collector, such as its API key.

use std::str::FromStr;

use percent_encoding::percent_decode_str;
use reqwest::header::{HeaderName, HeaderValue};

/// A header of each export. `Debug` omits its value.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Header(pub(super) HeaderName, pub(super) HeaderValue);

/// An error in a header. It does not repeat the text, which may be a credential.
#[derive(Debug, thiserror::Error)]
#[error("a header cannot be used: expected NAME=VALUE, such as api-key=KEY")]
pub struct InvalidHeader;

impl Header {
    /// Parses the format of `OTEL_EXPORTER_OTLP_HEADERS`: percent-encoded headers separated by commas.
    pub fn parse_list(text: &str) -> Result<Vec<Self>, InvalidHeader> {
        let items = text.split(',').filter(|item| !item.trim().is_empty());
        items.map(|item| percent_decode_str(item).decode_utf8().map_err(|_| InvalidHeader)?.parse()).collect()
    }
}

impl FromStr for Header {
    type Err = InvalidHeader;

    fn from_str(text: &str) -> Result<Self, InvalidHeader> {
        let (name, value) = text.split_once('=').ok_or(InvalidHeader)?;
        let mut value: HeaderValue = value.trim().parse().map_err(|_| InvalidHeader)?;
        value.set_sensitive(true);
        Ok(Self(name.trim().parse().map_err(|_| InvalidHeader)?, value))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn lists_are_decoded_and_checked() {
        let headers = Header::parse_list("Authorization=Basic%20a2V5==, team = a%2Cb,").unwrap();

        assert_eq!(headers, ["authorization=Basic a2V5==", "team=a,b"].map(|text| text.parse().unwrap()));
        assert!(!format!("{headers:?}").contains("a2V5"));
        for invalid in ["key", "=a", "a b=c", "a=b%0Ac"] {
            assert!(Header::parse_list(invalid).is_err(), "{invalid}");
        }
    }
}
