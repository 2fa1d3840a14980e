//! The JSON records of the data root.
//!
//! A record names the oldest version that can read it in the top-level field `format_version`. Records of versions 1
//! and 2 have no such field, since the releases of that time refuse unknown fields in some of them.

use serde::Deserialize;
use serde::de::{DeserializeOwned, Error as _};

use crate::{FormatVersion, NewerFormat};

#[derive(Deserialize)]
struct Header {
    format_version: u32,
}

/// Returns an error if a record requires a later release. Invalid JSON is left to the reader of the record.
pub fn check(text: &[u8]) -> Result<(), NewerFormat> {
    match serde_json::from_slice(text) {
        Ok(Header { format_version }) => FormatVersion::new(format_version).check().map(drop),
        Err(_) => Ok(()),
    }
}

/// Parses a record, unless it requires a later release.
pub fn parse<T: DeserializeOwned>(text: &[u8]) -> serde_json::Result<T> {
    check(text).map_err(serde_json::Error::custom)?;
    serde_json::from_slice(text)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[derive(Debug, Deserialize)]
    struct Named {
        name: String,
    }

    #[test]
    fn only_records_of_later_versions_are_refused() {
        let read = |text: &str| parse::<Named>(text.as_bytes()).map(|record| record.name);

        assert_eq!(read(r#"{"name": "a"}"#).unwrap(), "a");
        assert_eq!(read(r#"{"name": "a", "format_version": 2, "optional": 1}"#).unwrap(), "a");
        for later in [r#"{"name": "a", "format_version": 99}"#, r#"{"names": [], "format_version": 99}"#] {
            let message = read(later).unwrap_err().to_string();
            assert!(
                message.contains("requires format version 99") && message.contains("upgrade"),
                "{message}"
            );
        }
        assert!(read("{").unwrap_err().is_eof());
    }
}
